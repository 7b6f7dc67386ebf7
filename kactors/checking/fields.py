"""Accessors for the JSON fields in a line of a history, which validate their types."""

import base64
import binascii
import json
from collections.abc import Iterable
from typing import TypeAlias

from kactors.checking.actions import Key, Result, TxnResult, Value

Json: TypeAlias = "str | int | float | bool | list[Json] | dict[str, Json] | None"

_TIME_BOUND = 1 << 63
_SHOWN = 60


class FieldFault(Exception):
    """An error in a line, with its remedy; the caller adds the line number."""

    def __init__(self, problem: str, remedy: str) -> None:
        super().__init__(problem)
        self.problem = problem
        self.remedy = remedy


def decode(line: str) -> dict[str, Json]:
    """Parse a line as a JSON object.

    Raises:
        FieldFault: the line is not a JSON object.
    """
    try:
        decoded = json.loads(line)
    except json.JSONDecodeError as error:
        location = f"at column {error.colno}" if error.lineno == 1 else "past its end"
        raise FieldFault(
            f"not JSON: {error.msg.lower().removesuffix(' at')} {location}",
            "write one JSON object on each line",
        ) from None
    except ValueError, RecursionError:
        raise FieldFault(
            "a number is too long, or values are nested too deeply",
            "write one operation on each line",
        ) from None
    if not isinstance(decoded, dict):
        raise FieldFault(f"JSON, but {show(decoded)}", "write one JSON object on each line")
    return decoded


def show(item: Json) -> str:
    """Return a value as abbreviated JSON for error messages."""
    text = json.dumps(item, default=str)
    return text if len(text) <= _SHOWN else text[: _SHOWN - 3] + "..."


def _require_valid_unicode(text: str, name: str) -> str:
    try:
        text.encode()
    except UnicodeEncodeError:
        raise FieldFault(
            f"{name} holds half of a surrogate pair", 'write bytes as {"base64": "..."}'
        ) from None
    return text


def client(line: dict[str, Json]) -> str:
    """Return the name of the client; a number is converted to text."""
    client = line.get("client")
    if isinstance(client, bool) or not isinstance(client, str | int):
        raise FieldFault(f"'client' is {show(client)}", "name the client by a string or an integer")
    return _require_valid_unicode(str(client), "'client'")


def time(line: dict[str, Json], name: str) -> int:
    """Return a time in nanoseconds."""
    number = line.get(name)
    if isinstance(number, bool) or not isinstance(number, int) or not 0 <= number < _TIME_BOUND:
        actual = f"is {show(number)}" if name in line else "is missing"
        raise FieldFault(
            f"'{name}' {actual}", "give the time in nanoseconds, an integer from 0 to 2**63"
        )
    return number


def optional_count(line: dict[str, Json], name: str) -> int | None:
    """Return an optional number, or None."""
    number = line.get(name)
    if number is None or (type(number) is int and 0 <= number < _TIME_BOUND):
        return number
    raise FieldFault(f"'{name}' is {show(number)}", "write an integer from 0 to 2**63")


def flag(line: dict[str, Json], name: str) -> bool:
    """Return an optional boolean; False by default."""
    flag = line.get(name, False)
    if not isinstance(flag, bool):
        raise FieldFault(f"'{name}' is {show(flag)}", "write true or false")
    return flag


def text(line: dict[str, Json], name: str) -> str:
    """Return a string."""
    content = line.get(name)
    if not isinstance(content, str):
        raise FieldFault(f"'{name}' is {show(content)}", "write a string")
    return _require_valid_unicode(content, f"'{name}'")


def objects(line: dict[str, Json], name: str) -> list[dict[str, Json]]:
    """Return an optional list of objects; empty by default."""
    field_value = [] if line.get(name) is None else line[name]
    if isinstance(field_value, list):
        items = [item for item in field_value if isinstance(item, dict)]
        if len(items) == len(field_value):
            return items
    raise FieldFault(f"'{name}' is {show(field_value)}", "write a list of objects")


def key(line: dict[str, Json]) -> Key:
    """Return the key of an operation."""
    raw_key = line.get("key")
    if not isinstance(raw_key, str | dict):
        actual = f"is {show(raw_key)}" if "key" in line else "is missing"
        raise FieldFault(f"'key' {actual}", 'write a string or {"base64": "..."}')
    held = value(raw_key, "'key'")
    assert isinstance(held, str | bytes)
    return held


def present(raw: Json, name: str) -> Value:
    """Return a value, which must not be null."""
    held = value(raw, name)
    if held is None:
        raise FieldFault(f"{name} is null", "give a value; to remove a key write a delete")
    return held


def value(raw: Json, name: str) -> Value | None:
    """Return a value; None if it is null."""
    match raw:
        case None:
            return None
        case str():
            return _require_valid_unicode(raw, name)
        case int() if not isinstance(raw, bool):
            return raw
        case {"base64": str(encoded), **others} if not others:
            try:
                return base64.b64decode(encoded, validate=True)
            except binascii.Error, ValueError:
                raise FieldFault(f"{name} is not base64", "encode the bytes with padding") from None
        case _:
            raise FieldFault(
                f"{name} is {show(raw)}", 'write a string, an integer or {"base64": "..."}'
            )


def no_value(line: dict[str, Json]) -> None:
    """Raise an error if a value is present where none is allowed, unless it equals the result."""
    raw_value = line.get("value")
    if raw_value is not None and raw_value != line.get("result"):
        raise FieldFault(
            f"a {line.get('op')} has the value {show(raw_value)}",
            "leave it null: what was read belongs in 'result'",
        )


def plain(answers: Iterable[Result]) -> Iterable[Value | None]:
    """Return the results of a transaction's actions, which must be plain values."""
    for answer in answers:
        assert not isinstance(answer, TxnResult)
        yield answer


def scalar(held: Value | None) -> Json:
    """Convert a value or key to JSON; bytes become ``{"base64": "..."}``."""
    return {"base64": base64.b64encode(held).decode()} if isinstance(held, bytes) else held
