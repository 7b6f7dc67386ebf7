"""Encoding of responses in protobuf format, for clients that accept no other.

Most of these clients also accept JSON, which is faster to encode here. Custom resources have no
protobuf format.

Source: ``staging/src/k8s.io/apimachinery/pkg/runtime/serializer/protobuf`` of Kubernetes.
"""

import struct
from base64 import b64decode
from collections.abc import Callable
from functools import cache
from typing import Any, Final

import orjson

from kactors.api.errors import NotAcceptable
from kactors.api.objects import Object
from kactors.api.registry import REGISTRY
from kactors.api.times import parse_time
from kactors.apiserver.http.protobuf_fields import numbers, types_of

_MAGIC: Final = b"k8s\0"
_VARINT, _FIXED64, _BYTES = 0, 1, 2
_SECOND: Final = 10**9
_WITHOUT: Final = ("application/json", "application/yaml")

Write = Callable[[Any], bytes]
"""Makes the bytes of a value, without the key and the length before them."""


def encode_protobuf(obj: Object) -> bytes:
    """Encode an object, a list or a ``Status``.

    Raises:
        NotAcceptable: the kind has no protobuf format.
    """
    api_version, kind = str(obj.get("apiVersion", "")), str(obj.get("kind", ""))
    about = _encode_field(1, _BYTES, api_version.encode()) + _encode_field(2, _BYTES, kind.encode())
    raw = _message(_name_of(api_version, kind))(obj)
    empty = _encode_field(3, _BYTES, b"") + _encode_field(
        4, _BYTES, b""
    )  # encoding and type of what is raw
    return _MAGIC + _encode_field(1, _BYTES, about) + _encode_field(2, _BYTES, raw) + empty


def encode_event(kind: str, obj: Object) -> bytes:
    """Encode a watch event, preceded by its length."""
    raw = _encode_field(1, _BYTES, encode_protobuf(obj))
    event = _encode_field(1, _BYTES, kind.encode()) + _encode_field(2, _BYTES, raw)
    return struct.pack(">I", len(event)) + event


def _name_of(api_version: str, kind: str) -> str:
    """Return the name of the protobuf message for a kind; raises as `encode_protobuf`."""
    group, _, version = api_version.rpartition("/")
    resource = REGISTRY.find_kind(api_version, kind)
    names = (
        "" if resource is None else resource.schema,
        f"meta.v1.{kind}",
        f"{group.partition('.')[0] or 'core'}.{version}.{kind}",
    )
    for name in names:
        if name in numbers():
            return name
    types = ", ".join(_WITHOUT)
    raise NotAcceptable(f"only the following media types are accepted: {types}")


# -- the wire -----------------------------------------------------------------------------------


def _encode_varint(value: int) -> bytes:
    value &= (1 << 64) - 1
    encoded = bytearray()
    while value > 127:
        encoded.append(value & 127 | 128)
        value >>= 7
    encoded.append(value)
    return bytes(encoded)


def _encode_field(number: int, kind: int, data: bytes) -> bytes:
    key = _encode_varint(number << 3 | kind)
    return key + _encode_varint(len(data)) + data if kind == _BYTES else key + data


# -- messages -----------------------------------------------------------------------------------


@cache
def _message(name: str, within: str = "") -> Write:
    """Return an encoder for a message.

    Args:
        within: the definition that contains the message's fields, if it is another one.
    """
    steps: list[tuple[str, Callable[[Any], bytes]]] | None = None

    def write(value: Any) -> bytes:
        """Encode a message."""
        nonlocal steps
        if steps is None:
            steps = _steps(name, within or name)  # not before: messages contain each other
        pieces = []
        for field, step in steps:
            field_value = value if not field else value.get(field)
            if field_value is not None:
                pieces.append(step(field_value))
        return b"".join(pieces)

    return write


def _steps(name: str, structure: str) -> list[tuple[str, Callable[[Any], bytes]]]:
    """Return an encoder for each field of a message, with the field's JSON name."""
    types = types_of(name, structure)
    steps: list[tuple[str, Callable[[Any], bytes]]] = []
    for digits, written in numbers().get(name, {}).items():  # a message may have no fields
        number = int(digits)
        if written.startswith("@"):
            inner = _message(written[1:], structure)
            steps.append(("", _field_writer(number, _BYTES, inner)))
            continue
        field, _, message = written.rstrip("?").partition("@")
        if field not in types:
            continue
        kind = types[field]
        if message:
            steps.append((field, _field_writer(number, _BYTES, _SPECIAL[message])))
        elif kind[0] in "[{":
            steps.append((field, _many(number, kind)))
        else:
            steps.append((field, _field_writer(number, *_writer(kind))))
    return steps


def _field_writer(number: int, kind: int, write: Write) -> Callable[[Any], bytes]:
    return lambda value: _encode_field(number, kind, write(value))


def _many(number: int, kind: str) -> Callable[[Any], bytes]:
    """Return an encoder for a list or map, which writes one field for each item."""
    wire, write = _writer(kind[1:])
    if kind[0] == "[":
        return lambda value: b"".join(_encode_field(number, wire, write(item)) for item in value)

    def entries(value: Any) -> bytes:
        """Encode the entries of a map, sorted by key."""
        return b"".join(
            _encode_field(
                number,
                _BYTES,
                _encode_field(1, _BYTES, key.encode()) + _encode_field(2, wire, write(item)),
            )
            for key, item in sorted(value.items())
        )

    return entries


def _writer(kind: str) -> tuple[int, Write]:
    """Return the wire type and an encoder for a type; see `kactors.api.schema.types`."""
    if kind[0] == "@":
        return _BYTES, _message(kind[1:])
    if kind[0] == "[":  # within a list or a map, protobuf needs a message around it
        return _BYTES, _many(1, kind)
    return _WRITERS[kind]


# -- values -------------------------------------------------------------------------------------


def _encode_text(value: Any) -> bytes:
    return str(value).encode()


def _encode_time(value: Any) -> bytes:
    seconds, nanos = divmod(parse_time(value), _SECOND)
    return _encode_field(1, _VARINT, _encode_varint(seconds)) + _encode_field(
        2, _VARINT, _encode_varint(nanos)
    )


def _int_or_text(value: Any) -> bytes:
    text, number = (str(value), 0) if isinstance(value, str) else ("", int(value))
    return (
        _encode_field(1, _VARINT, _encode_varint(isinstance(value, str)))
        + _encode_field(2, _VARINT, _encode_varint(number))
        + _encode_field(3, _BYTES, text.encode())
    )


_WRITERS: Final[dict[str, tuple[int, Write]]] = {
    "s": (_BYTES, _encode_text),
    "i": (_VARINT, _encode_varint),
    "l": (_VARINT, _encode_varint),
    "f": (_FIXED64, lambda value: struct.pack("<d", value)),
    "b": (_VARINT, _encode_varint),
    "y": (_BYTES, b64decode),
    "q": (_BYTES, lambda value: _encode_field(1, _BYTES, _encode_text(value))),
    "t": (_BYTES, _encode_time),
    "u": (_BYTES, _encode_time),
    "x": (_BYTES, _int_or_text),
    "*": (_BYTES, lambda value: _encode_field(1, _BYTES, orjson.dumps(value))),
}
_SCHEMA: Final = "apiextensions.v1.JSONSchemaProps"


def _schemas(value: Any) -> bytes:
    """Encode one JSON schema or a list of them."""
    if isinstance(value, list):
        return b"".join(_encode_field(2, _BYTES, _message(_SCHEMA)(item)) for item in value)
    return _encode_field(1, _BYTES, _message(_SCHEMA)(value))


def _schema_or_bool(value: Any) -> bytes:
    if isinstance(value, bool):
        return _encode_field(1, _VARINT, _encode_varint(value))
    return _encode_field(1, _VARINT, _encode_varint(1)) + _encode_field(
        2, _BYTES, _message(_SCHEMA)(value)
    )


def _schema_or_texts(value: Any) -> bytes:
    if isinstance(value, list):
        return b"".join(_encode_field(2, _BYTES, _encode_text(item)) for item in value)
    return _encode_field(1, _BYTES, _message(_SCHEMA)(value))


#: Fields that JSON writes in several ways.
_SPECIAL: Final[dict[str, Write]] = {
    "apiextensions.v1.JSONSchemaPropsOrArray": _schemas,
    "apiextensions.v1.JSONSchemaPropsOrBool": _schema_or_bool,
    "apiextensions.v1.JSONSchemaPropsOrStringArray": _schema_or_texts,
}
