"""The canonical form of a value, which is the same for equal values in every process.

A form consists of texts, lists and dictionaries with text keys, so JSON with sorted keys encodes
it, and two forms show where they differ. Values that Python calls equal have one form: the order of
a set or a dictionary does not count, nor whether parts are shared, and ``1``, ``1.0`` and ``True``
are one number. Unlike in Python, NaN equals NaN, all kinds of sequences are alike, and every field
of a dataclass counts, since a snapshot stores them all.
"""

import dataclasses
import json
from collections import OrderedDict, deque
from collections.abc import Iterator
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum
from functools import lru_cache
from hashlib import blake2b
from itertools import zip_longest
from typing import Any, Final
from uuid import UUID  # noqa: TID251 - only the type

import attrs

from kactors.wire import EncodeError, tag_of

Form = str | list["Form"] | dict[str, "Form"]

#: A longer text is represented by its hash, and each such length counts as one value.
_TEXT_MAX: Final = 256
_DIGITS_MAX: Final = 1000
_SHOWN_MAX: Final = 200
_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
_REQUIRED = sentinel("_REQUIRED")

to_text: Final = json.JSONEncoder(sort_keys=True, check_circular=False).encode


class TooLargeError(Exception):
    """A value has more parts than may be looked at."""


class Canonicalizer:
    """Computes canonical forms; an object that it has met before keeps the form that it got then.

    Args:
        values_max: the number of values after which `form` raises `TooLargeError`.

    Attributes:
        values: the number of values so far.
        complete: false once an object was met that does not show its content, such as a connection.
        set_sizes: the sizes of the sets so far.
        unordered: the lengths of the sequences whose order does not count.
    """

    def __init__(self, values_max: int) -> None:
        self._values_max = values_max
        self._met: dict[int, tuple[Form, int, object]] = {}  # the object keeps its ID in use
        self.values = 0
        self.complete = True
        self.set_sizes: set[int] = set()
        self.unordered: set[int] | range = range(0)

    def form(self, value: Any) -> Form:
        """Return the canonical form of a value.

        Raises:
            TooLargeError, RecursionError: the value is too large, or too deeply nested.
        """
        self.values += 1
        if self.values > self._values_max:
            raise TooLargeError
        kind = type(value)
        if (kind is str and len(value) <= _TEXT_MAX) or (kind is int and value.bit_length() < 64):
            return repr(value)
        if kind not in (list, tuple, dict, set) and (text := self._scalar(value)):
            return text
        met = self._met.get(id(value))
        if met is None:
            before = self.values
            self._met[id(value)] = ("a cycle", 0, value)
            form = self._container(value)
            self._met[id(value)] = (form, self.values - before, value)
        else:
            form, count, _ = met
            self.values += count  # the text repeats it
            if self.values > self._values_max:
                raise TooLargeError
        return form

    def _text(self, value: object) -> str:
        form = self.form(value)
        return form if isinstance(form, str) else to_text(form)

    def _scalar(self, value: object) -> str:
        """Return the form of a value that has no parts, and an empty text for others."""
        if isinstance(value, int | float | Decimal):
            return _number(value)
        if isinstance(value, str | bytes | bytearray):
            self.values += len(value) // _TEXT_MAX
            text = repr(str.__str__(value) if isinstance(value, str) else bytes(value))
            if len(value) <= _TEXT_MAX:
                return text
            return f"{text[:40]}... with the hash {digest(text.encode()).hex()}"
        if isinstance(value, time):
            value = datetime.combine(_EPOCH, value)
        if isinstance(value, datetime) and value.utcoffset() is not None:
            return f"{value - _EPOCH} after 1970 UTC"
        if value is None or isinstance(value, date | timedelta | UUID):
            return str(value)
        if isinstance(value, type):
            return value.__name__
        return "a lock" if type(value).__module__ in ("_thread", "threading") else ""

    def _container(self, value: Any) -> Form:
        if isinstance(value, list | tuple | deque):
            items = [self.form(item) for item in value]
            # An upgrade may add fields to a named tuple, as to the classes in `_object`.
            for default in reversed(getattr(value, "_field_defaults", {}).values()):
                if items[-1] != self.form(default):
                    break
                items.pop()
            return sorted(items, key=to_text) if len(items) in self.unordered else items
        if isinstance(value, OrderedDict):
            return [[self.form(key), self.form(item)] for key, item in value.items()]
        if isinstance(value, dict | frozendict):
            return {f"[{self._text(key)}]": self.form(item) for key, item in value.items()}
        if isinstance(value, set | frozenset):
            self.set_sizes.add(len(value))
            return {f"{{{self._text(item)}}}": "a member" for item in value}
        return self._object(value)

    def _object(self, value: Any) -> Form:
        kind: type = type(value)
        if isinstance(value, Enum):
            return f"{kind.__name__}({self._text(value.value)})"
        form: dict[str, Form] = {".__class__": _name_of(kind)}
        if (defaults := _defaults(kind)) is not None:
            fields = {name: getattr(value, name, None) for name in defaults}
            fields |= getattr(value, "__pydantic_extra__", None) or {}
            for name, item in fields.items():
                # Fields at their defaults are left out, so that an upgrade may add one.
                default, part = defaults.get(name, _REQUIRED), self.form(item)
                if default is _REQUIRED or part != self.form(default):
                    form[f".{name}"] = part
            return form
        try:
            parts = value.__reduce_ex__(2)  # as `copy` and `pickle` see the object
        except Exception:  # noqa: BLE001 - each class refuses in its own way
            self.complete = False
            return form
        for position, part in enumerate(parts[1:]):
            if position == 1 and isinstance(part, dict):  # usually the object's attributes
                form |= {f".{name}": self.form(item) for name, item in part.items()}
            else:
                form[f".{position}"] = self.form(list(part) if isinstance(part, Iterator) else part)
        return form


def _number(value: float | Decimal) -> str:
    if isinstance(value, Decimal):
        if value.is_nan():
            return "nan"
        if value.is_finite() and value != float(value):
            if value.adjusted() < _DIGITS_MAX and value == value.to_integral_value():
                return _number(int(value))
            digits, _, exponent = f"{value:e}".partition("e")
            return f"Decimal({digits.rstrip('0').rstrip('.')}e{exponent})"
        value = float(value)
    if not isinstance(value, int) and not value.is_integer():
        return float.__repr__(value)
    whole = int(value)
    return repr(whole) if whole.bit_length() < _DIGITS_MAX else hex(whole)


@lru_cache(maxsize=256)
def _name_of(kind: type) -> str:
    try:
        return tag_of(kind)
    except EncodeError:
        return kind.__name__


@lru_cache(maxsize=256)
def _defaults(kind: Any) -> dict[str, object] | None:
    """Return the fields of a class, with their defaults; None if it declares none."""
    if attrs.has(kind):
        return {
            field.name: _default(field.default, getattr(field.default, "factory", None))
            for field in attrs.fields(kind)
        }
    if dataclasses.is_dataclass(kind):
        fields = {field.name: field for field in dataclasses.fields(kind)}
    elif hasattr(kind, "__pydantic_validator__"):
        fields = kind.model_fields
    else:
        return None
    return {name: _default(field.default, field.default_factory) for name, field in fields.items()}


def _default(default: object, factory: Any) -> object:
    if factory in (list, dict, frozendict, set, frozenset, tuple, deque):
        return factory()
    if callable(factory) or default is attrs.NOTHING or default is dataclasses.MISSING:
        return _REQUIRED
    return _REQUIRED if type(default).__name__ == "PydanticUndefinedType" else default


def digest(data: bytes) -> bytes:
    """Return a hash of 128 bits."""
    return blake2b(data, digest_size=16).digest()


def first_difference(place: str, one: Form | None, other: Form | None) -> tuple[str, str, str]:
    """Return the first place at which two forms differ, and what each of them has there."""
    if isinstance(one, list) and isinstance(other, list):
        for position, (left, right) in enumerate(zip_longest(one, other)):
            if left != right:
                return first_difference(f"{place}[{position}]", left, right)
    if isinstance(one, dict) and isinstance(other, dict):
        for key in sorted(one | other):
            if one.get(key) != other.get(key):
                return first_difference(place + key, one.get(key), other.get(key))
    return place, _shown(one), _shown(other)


def _shown(form: Form | None) -> str:
    if form is None:
        return "absent or the default"
    return (form if isinstance(form, str) else to_text(form).replace('"', ""))[:_SHOWN_MAX]
