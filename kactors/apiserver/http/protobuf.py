"""Decoding of API objects in protobuf format.

Source: ``staging/src/k8s.io/apimachinery/pkg/runtime/serializer/protobuf`` of Kubernetes.
"""

import struct
from base64 import b64encode
from collections.abc import Callable, Iterator
from functools import cache
from typing import Any, Final, NamedTuple

import orjson

from kactors.api.errors import BadRequest, UnknownKind
from kactors.api.objects import Object
from kactors.api.registry import REGISTRY
from kactors.api.times import format_micro_time, format_time
from kactors.apiserver.http.protobuf_fields import numbers, types_of
from kactors.wire import DEFAULT_LIMITS

_MAGIC: Final = b"k8s\0"
_VARINT, _FIXED64, _BYTES, _FIXED32 = 0, 1, 2, 5

Wire = int | bytes
Read = Callable[[Wire, int], Any]
"""Decodes a wire value; the second argument is the nesting depth."""


class _Bad(ValueError):
    """A message is malformed."""


class _FieldReader(NamedTuple):
    """The decoder of one message field.

    Attributes:
        name: the field's name in JSON; empty if its own fields are inlined.
        read: decodes the value, or one item of a list or map.
        many: ``[`` for a list, ``{`` for a map, empty for a single value.
        drops_zero: whether JSON omits the field if it is zero.
    """

    name: str
    read: Read
    many: str
    drops_zero: bool


def decode_protobuf(body: bytes) -> Object:
    """Decode an API object.

    Raises:
        BadRequest: the message is malformed, or has an unknown kind.
    """
    if not body.startswith(_MAGIC):
        raise BadRequest("the body of the request is not protobuf: it lacks the prefix 'k8s\\0'")
    try:
        outer = {number: value for number, _, value in _fields(body[len(_MAGIC) :])}
        about = {number: _read_text(value, 0) for number, _, value in _fields(_some(outer.get(1)))}
        api_version, kind = about.get(1, ""), about.get(2, "")
        obj = _message(_name_of(api_version, kind))(_some(outer.get(2)), 0)
    except (_Bad, UnicodeDecodeError, struct.error, orjson.JSONDecodeError) as problem:
        raise BadRequest(f"the body of the request is no protobuf: {problem}") from problem
    return {"apiVersion": api_version, "kind": kind, **obj}


def _name_of(api_version: str, kind: str) -> str:
    """Return the name of the protobuf message for a kind.

    Raises:
        BadRequest: the kind is unknown.
    """
    group, _, version = api_version.rpartition("/")
    resource = REGISTRY.find_kind(api_version, kind)
    if resource is not None:
        name = resource.schema
    elif f"meta.v1.{kind}" in numbers():  # such as DeleteOptions, which each group has
        name = f"meta.v1.{kind}"
    else:
        name = f"{group.partition('.')[0] or 'core'}.{version}.{kind}"
    if name not in numbers():
        raise BadRequest(f'no kind "{kind}" is registered for version "{api_version}"')
    return name


# -- the wire -----------------------------------------------------------------------------------


def _some(value: Wire | None) -> bytes:
    """Return the value of a field as bytes; empty if it is absent."""
    if isinstance(value, int):
        raise _Bad("a number stands where bytes should")
    return value or b""


def _fields(data: bytes) -> Iterator[tuple[int, int, Wire]]:
    """Yield the number, wire type and value of each field in a message."""
    offset, end = 0, len(data)
    while offset < end:
        key, offset = _read_varint(data, offset)
        kind = key & 7
        if kind == _VARINT:
            value, offset = _read_varint(data, offset)
            yield key >> 3, kind, value
            continue
        if kind == _BYTES:
            size, offset = _read_varint(data, offset)
        elif kind in {_FIXED64, _FIXED32}:
            size = 8 if kind == _FIXED64 else 4
        else:
            raise _Bad(f"there is no wire type {kind}")
        if offset + size > end:
            raise _Bad("a field is longer than what contains it")
        yield key >> 3, kind, data[offset : offset + size]
        offset += size


def _read_varint(data: bytes, offset: int) -> tuple[int, int]:
    value = shift = 0
    while shift < 70:
        if offset >= len(data):
            raise _Bad("it ends within a number")
        byte = data[offset]
        offset += 1
        value |= (byte & 127) << shift
        if byte < 128:
            return value & (1 << 64) - 1, offset
        shift += 7
    raise _Bad("a number is too long")


# -- messages -----------------------------------------------------------------------------------


@cache
def _message(name: str, within: str = "") -> Callable[[Wire, int], Object]:
    """Return a decoder for a message.

    Args:
        within: the definition with the message's fields, if JSON inlines them into it.
    """
    steps = None

    def decode_message(value: Wire, depth: int) -> Object:
        nonlocal steps
        if steps is None:
            steps = _field_readers(name, within or name)  # not before: messages contain each other
        if depth > DEFAULT_LIMITS.depth:
            raise _Bad("it is too deep")
        obj: Object = {}
        for number, _, encoded in _fields(_some(value)):
            step = steps.get(number)
            if step is None:
                continue
            decoded = step.read(encoded, depth + 1)
            if not step.name:
                obj |= decoded
            elif step.many == "[":
                obj.setdefault(step.name, []).append(decoded)
            elif step.many == "{":
                obj.setdefault(step.name, {})[decoded[0]] = decoded[1]
            elif decoded is not None and (decoded or not step.drops_zero or decoded == {}):
                obj[step.name] = decoded
        return obj

    return decode_message


def _field_readers(name: str, structure: str) -> dict[int, _FieldReader]:
    try:
        types = types_of(name, structure)
    except UnknownKind as problem:
        raise _Bad(f"{structure} is not known") from problem
    steps = {}
    for number, written in numbers().get(name, {}).items():  # a message may have no fields
        if written.startswith("@"):
            inner = _message(written[1:], structure)
            steps[int(number)] = _FieldReader("", inner, "", drops_zero=False)
            continue
        field, _, message = written.rstrip("?").partition("@")
        if field not in types:
            continue
        kind = types[field]
        many = kind[0] if kind[0] in "[{" and not message else ""
        read = _SPECIAL[message] if message else _reader(kind[1:] if many else kind)
        if many == "{":
            read = _entry(read, kind[1:])
        steps[int(number)] = _FieldReader(field, read, many, written.endswith("?"))
    return steps


def _reader(kind: str) -> Read:
    """Return a decoder for a type; see `kactors.api.schema.types`."""
    if kind[0] == "@":
        return _message(kind[1:])
    if kind[0] == "[":  # within a list or a map, protobuf needs a message around it
        return _list_reader(_reader(kind[1:]))
    return _READERS[kind]


def _list_reader(read: Read) -> Read:
    def decode_items(value: Wire, depth: int) -> list[Any]:
        return [
            read(encoded, depth + 1) for number, _, encoded in _fields(_some(value)) if number == 1
        ]

    return decode_items


def _entry(read: Read, kind: str) -> Read:
    """Return a decoder for map entries, in which a zero value may be absent."""
    zero: Wire = 0 if kind[0] in "ilb" else b""

    def decode_entry(value: Wire, depth: int) -> tuple[str, Any]:
        parts = {number: encoded for number, _, encoded in _fields(_some(value))}
        return _read_text(parts.get(1, b""), depth), read(parts.get(2, zero), depth + 1)

    return decode_entry


# -- values -------------------------------------------------------------------------------------


def _read_text(value: Wire, _depth: int) -> str:
    return _some(value).decode()


def _read_int(value: Wire, _depth: int) -> int:
    if not isinstance(value, int):
        raise _Bad("bytes stand where a number should")
    return value - (1 << 64) if value >> 63 else value


def _read_bool(value: Wire, depth: int) -> bool:
    return bool(_read_int(value, depth))


def _read_float(value: Wire, _depth: int) -> float:
    double: float = struct.unpack("<d", _some(value))[0]
    return double


def _read_bytes(value: Wire, _depth: int) -> str:
    return b64encode(_some(value)).decode()


def _fields_by_number(value: Wire) -> dict[int, Wire]:
    return {number: encoded for number, _, encoded in _fields(_some(value))}


def _read_quantity(value: Wire, depth: int) -> str:
    return _read_text(_fields_by_number(value).get(1, b""), depth) or "0"


def _read_nanoseconds(value: Wire, depth: int) -> int | None:
    parts = _fields_by_number(value)
    if not parts:
        return None
    return _read_int(parts.get(1, 0), depth) * 10**9 + _read_int(parts.get(2, 0), depth)


def _read_time(value: Wire, depth: int) -> str | None:
    time_ns = _read_nanoseconds(value, depth)
    return None if time_ns is None else _format_time_checked(format_time, time_ns)


def _read_micro_time(value: Wire, depth: int) -> str | None:
    time_ns = _read_nanoseconds(value, depth)
    return None if time_ns is None else _format_time_checked(format_micro_time, time_ns)


def _format_time_checked(write: Callable[[int], str], nanoseconds: int) -> str:
    try:
        return write(nanoseconds)
    except (OverflowError, ValueError) as problem:
        raise _Bad(f"no such time: {problem}") from problem


def _int_or_text(value: Wire, depth: int) -> int | str:
    parts = _fields_by_number(value)
    if _read_int(parts.get(1, 0), depth):
        return _read_text(parts.get(3, b""), depth)
    return _read_int(parts.get(2, 0), depth)


def _read_raw_json(value: Wire, _depth: int) -> Any:
    raw = _some(_fields_by_number(value).get(1))
    return orjson.loads(raw) if raw else None


_READERS: Final[dict[str, Read]] = {
    "s": _read_text,
    "i": _read_int,
    "l": _read_int,
    "f": _read_float,
    "b": _read_bool,
    "y": _read_bytes,
    "q": _read_quantity,
    "t": _read_time,
    "u": _read_micro_time,
    "x": _int_or_text,
    "*": _read_raw_json,
}
_SCHEMA: Final = "apiextensions.v1.JSONSchemaProps"


def _schema_or_list(value: Wire, depth: int) -> Any:
    parts = [(number, encoded) for number, _, encoded in _fields(_some(value))]
    schemas = [_message(_SCHEMA)(encoded, depth + 1) for _, encoded in parts]
    return schemas[0] if parts and parts[0][0] == 1 else schemas


def _schema_or_bool(value: Wire, depth: int) -> Any:
    parts = _fields_by_number(value)
    return (
        _message(_SCHEMA)(parts[2], depth + 1) if 2 in parts else _read_bool(parts.get(1, 0), depth)
    )


def _schema_or_texts(value: Wire, depth: int) -> Any:
    parts = [(number, encoded) for number, _, encoded in _fields(_some(value))]
    if parts and parts[0][0] == 1:
        return _message(_SCHEMA)(parts[0][1], depth + 1)
    return [_read_text(encoded, depth) for _, encoded in parts]


#: Fields that JSON writes in several ways.
_SPECIAL: Final[dict[str, Read]] = {
    "apiextensions.v1.JSONSchemaPropsOrArray": _schema_or_list,
    "apiextensions.v1.JSONSchemaPropsOrBool": _schema_or_bool,
    "apiextensions.v1.JSONSchemaPropsOrStringArray": _schema_or_texts,
}
