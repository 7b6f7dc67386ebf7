"""Plain values: JSON values and bytes."""

import gc
from collections.abc import Callable, Mapping
from types import NoneType
from typing import Any, Final, NoReturn

from kactors.wire.errors import EncodeError, Malformed, TooDeep

Fail = Callable[[object], NoReturn]
"""Raises the error that suits the caller, about the value given."""


#: The description of plain values in error messages.
PLAIN: Final = "None, bool, int, float, str, bytes, or a list or a dict with str keys of these"


#: The types of plain values, beside lists and dicts with keys of type ``str``.
LEAVES: Final = frozenset({NoneType, bool, int, float, str, bytes})


#: The first bytes of msgpack's arrays and maps, and of its bytes and extension types.
_CONTAINERS: Final = bytes([*range(0x80, 0xA0), *range(0xDC, 0xE0)])
_UNUSUAL: Final = bytes([*range(0xC4, 0xCA), *range(0xD4, 0xD9)])
_ORDINARY: Final = bytes(sorted({*range(256)} - {*_CONTAINERS, *_UNUSUAL}))
_TO_UNUSUAL: Final = bytes.maketrans(_UNUSUAL, b"!" * len(_UNUSUAL))


def checked_plain(fail: Fail, location: str, exact: bool, value: Any, depth: int) -> Any:
    """Return ``value`` if it is plain, with at most ``depth`` nested lists and dicts.

    Types must match exactly, because subclasses and tuples would be decoded as other types. Only
    a frozendict may stand for a dict, unless ``exact`` is set.

    Raises:
        TooDeep: the nesting is deeper than permitted.
    """
    if type(value) not in LEAVES:
        _check_plain(fail, location, value, depth, exact)
    return value


def _check_plain(fail: Fail, field_path: str, value: Any, depth: int, exact: bool) -> None:
    if depth < 1:
        raise TooDeep(field_path)
    if type(value) is dict:
        for key, child in value.items():
            if type(key) is not str:
                fail(key)
            if type(child) is not str and type(child) not in LEAVES:
                _check_plain(fail, field_path, child, depth - 1, exact)
    elif type(value) is list:
        for child in value:
            if type(child) is not str and type(child) not in LEAVES:
                _check_plain(fail, field_path, child, depth - 1, exact)
    elif type(value) is frozendict and not exact:
        _check_plain(fail, field_path, dict(value), depth, exact)
    else:
        fail(value)


def surely_plain(value: Any, data: bytes, depth: int) -> bool:
    """Return True if a value, whose encoding is ``data``, is certainly plain and not too deep.

    Data that msgpack has decoded is plain except for extension types and keys of type ``bytes``.
    Its nesting is limited by the number of bytes that can begin an array or a map. Counting such
    bytes takes a tenth of the time of traversing the value. Bytes, and text in some scripts,
    contain them too; then the value is traversed.
    """
    telling = data.translate(_TO_UNUSUAL, _ORDINARY)
    if b"!" in telling:
        return False
    if len(telling) <= depth:
        return True
    # A wide value, such as an EndpointSlice. The collector lists a whole level of it in one call.
    level = [value]
    return any(not (level := gc.get_referents(*level)) for _ in range(depth))


def described(value: object) -> str:
    """Return the type of ``value``, with the value itself if it is short."""
    kind = type(value).__qualname__
    if isinstance(value, str | bytes):
        return f"{kind} {value[:40]!r}" + ("..." if len(value) > 40 else "")
    if isinstance(value, bool | float) or (isinstance(value, int) and value.bit_length() <= 64):
        return f"{kind} {value!r}"
    return "None" if value is None else kind


def refuse(location: str, expected: str, value: object) -> NoReturn:
    """Raise the `EncodeError` for a value that does not match its declaration."""
    raise EncodeError(f"{location} must be {expected}, found {described(value)}")


def malformed(location: str, expected: str, actual: object) -> NoReturn:
    """Raise the `Malformed` for a received value that does not match its declaration."""
    raise Malformed(f"{location} must be {expected}, found {described(actual)}")


def _as_bool(field_path: str, value: object) -> NoReturn:
    refuse(field_path, "bool", value)


def _as_int(field_path: str, value: object) -> int:
    """Accept a member of an ``IntEnum`` as an int, but not a bool."""
    if not isinstance(value, int) or isinstance(value, bool):
        refuse(field_path, "int", value)
    return int(value)


def _as_float(field_path: str, value: object) -> float:
    """Accept an int as a float."""
    if not isinstance(value, float | int) or isinstance(value, bool):
        refuse(field_path, "float", value)
    try:
        return float(value)
    except OverflowError:
        refuse(field_path, "float", value)


def _as_str(field_path: str, value: object) -> str:
    """Accept a member of a ``StrEnum`` as a str."""
    if not isinstance(value, str):
        refuse(field_path, "str", value)
    return str.__str__(value)


def _as_bytes(field_path: str, value: object) -> NoReturn:
    refuse(field_path, "bytes", value)


#: By declared type: returns the value as exactly that type, or raises `EncodeError`.
COERCE: Final[Mapping[type, Callable[[str, object], object]]] = {
    bool: _as_bool,
    int: _as_int,
    float: _as_float,
    str: _as_str,
    bytes: _as_bytes,
}
