"""OpenAPI documents in protobuf format.

kubectl requests the v2 document only in this format, if the v3 documents lack a kind. Without
it, kubectl applies nothing from a file that contains an object of that kind.

Source: https://github.com/google/gnostic, openapiv2/OpenAPIv2.proto and openapiv3/OpenAPIv3.proto.
"""

import json
import struct
from collections.abc import Callable, Iterable, Mapping
from typing import Any, Final

from kactors.api.objects import Object
from kactors.wire.varint import varint

Write = Callable[[Any], bytes]


def _part(number: int, data: bytes) -> bytes:
    """Encode a length-delimited field: a string or a message."""
    return varint(number << 3 | 2) + varint(len(data)) + data


def _text_writer(number: int) -> Write:
    return lambda value: _part(number, str(value).encode())


def _texts_writer(number: int) -> Write:
    return lambda values: b"".join(_part(number, str(value).encode()) for value in values)


def _int_writer(number: int) -> Write:
    return lambda value: varint(number << 3) + varint(int(value))


def _double_writer(number: int) -> Write:
    return lambda value: varint(number << 3 | 1) + struct.pack("<d", value)


def _any(value: Any) -> bytes:
    """Encode an ``Any`` message, whose value is YAML; JSON is valid YAML."""
    return _part(2, json.dumps(value, separators=(",", ":")).encode())


def _named(number: int, items: Iterable[tuple[str, bytes]]) -> bytes:
    """Encode a map as a list of name-value pairs."""
    return b"".join(
        _part(number, _part(1, name.encode()) + _part(2, value)) for name, value in items
    )


def _message(value: Object, fields: Mapping[str, Write], extensions: int) -> bytes:
    """Encode the known fields of an object; names that begin with ``x-`` become extensions."""
    known = b"".join(fields[key](item) for key, item in value.items() if key in fields)
    others = ((key, _any(item)) for key, item in value.items() if key.startswith("x-"))
    return known + _named(extensions, others)


def _encode_schema(schema: Object) -> bytes:
    if "$ref" in schema:  # what else stands beside a reference is ignored
        return _part(1, schema["$ref"].encode()) + _text_writer(4)(schema.get("description", ""))
    return _message(schema, _SCHEMA, 31)


def _encode_additional(value: Any) -> bytes:
    inner = _int_writer(2)(value) if isinstance(value, bool) else _part(1, _encode_schema(value))
    return _part(21, inner)


_SCHEMA: Final[Mapping[str, Write]] = {
    "format": _text_writer(2),
    "title": _text_writer(3),
    "description": _text_writer(4),
    "default": lambda value: _part(5, _any(value)),
    "multipleOf": _double_writer(6),
    "maximum": _double_writer(7),
    "exclusiveMaximum": _int_writer(8),
    "minimum": _double_writer(9),
    "exclusiveMinimum": _int_writer(10),
    "maxLength": _int_writer(11),
    "minLength": _int_writer(12),
    "pattern": _text_writer(13),
    "maxItems": _int_writer(14),
    "minItems": _int_writer(15),
    "uniqueItems": _int_writer(16),
    "maxProperties": _int_writer(17),
    "minProperties": _int_writer(18),
    "required": _texts_writer(19),
    "enum": lambda values: b"".join(_part(20, _any(value)) for value in values),
    "additionalProperties": _encode_additional,
    "type": lambda value: _part(22, _text_writer(1)(value)),
    "items": lambda value: _part(23, _part(1, _encode_schema(value))),
    "properties": lambda value: _part(25, _encode_schemas(value)),
}


def _encode_schemas(schemas: Mapping[str, Object]) -> bytes:
    return _named(1, ((name, _encode_schema(schema)) for name, schema in schemas.items()))


#: The fields of all parameters but those in a body.
_PARAMETER: Final[Mapping[str, Write]] = {
    "required": _int_writer(1), "in": _text_writer(2), "description": _text_writer(3),
    "name": _text_writer(4),
}  # fmt: skip
_TYPED: Final = {"type": _text_writer(5), "format": _text_writer(6), "uniqueItems": _int_writer(19)}
_TYPED_LATER: Final = {
    "type": _text_writer(6),
    "format": _text_writer(7),
    "uniqueItems": _int_writer(20),
}
#: The message of a parameter, its fields, and the number of its extensions, by ``in``.
_PLACES: Final = {
    "header": (1, {**_PARAMETER, **_TYPED}, 22),
    "formData": (2, {**_PARAMETER, **_TYPED_LATER}, 23),
    "query": (3, {**_PARAMETER, **_TYPED_LATER}, 23),
    "path": (4, {**_PARAMETER, **_TYPED}, 22),
}
_IN_BODY: Final[Mapping[str, Write]] = {
    "description": _text_writer(1), "name": _text_writer(2), "in": _text_writer(3),
    "required": _int_writer(4),
    "schema": lambda value: _part(5, _encode_schema(value)),
}  # fmt: skip


def _parameter(value: Object) -> bytes:
    """Encode a parameter, or a reference to one."""
    if "$ref" in value:
        return _part(2, _text_writer(1)(value["$ref"]))
    if value.get("in") == "body":
        return _part(1, _part(1, _message(value, _IN_BODY, 6)))
    number, fields, extensions = _PLACES[value["in"]]
    return _part(1, _part(2, _part(number, _message(value, fields, extensions))))


def _parameters_writer(number: int) -> Write:
    return lambda values: b"".join(_part(number, _parameter(value)) for value in values)


_ANSWER: Final[Mapping[str, Write]] = {
    "description": _text_writer(1),
    "schema": lambda value: _part(2, _part(1, _encode_schema(value))),
}


def _encode_responses(responses: Mapping[str, Object]) -> bytes:
    answers = (
        (code, _part(1, _message(response, _ANSWER, 5)))
        for code, response in responses.items()
        if not code.startswith("x-")
    )
    return _part(9, _named(1, answers))


_OPERATION: Final[Mapping[str, Write]] = {
    "tags": _texts_writer(1),
    "summary": _text_writer(2),
    "description": _text_writer(3),
    "operationId": _text_writer(5),
    "produces": _texts_writer(6),
    "consumes": _texts_writer(7),
    "parameters": _parameters_writer(8),
    "responses": _encode_responses,
}


def _operation_writer(number: int) -> Write:
    return lambda value: _part(number, _message(value, _OPERATION, 13))


_PATH: Final = {
    "get": _operation_writer(2),
    "put": _operation_writer(3),
    "post": _operation_writer(4),
    "delete": _operation_writer(5),
    "patch": _operation_writer(8),
    "parameters": _parameters_writer(9),
}


def v2_to_protobuf(document: Object) -> bytes:
    """Encode an OpenAPI v2 document as a message ``openapi.v2.Document``."""
    info = {"title": _text_writer(1), "version": _text_writer(2)}
    paths = (
        (name, _message(path_item, _PATH, 10))
        for name, path_item in (document.get("paths") or {}).items()
    )
    return b"".join(
        (
            _text_writer(1)(document["swagger"]),
            _part(2, _message(document.get("info") or {}, info, 7)),
            _part(8, _named(2, paths)),
            _part(9, _encode_schemas(document.get("definitions") or {})),
        )
    )


# -- version 3 ----------------------------------------------------------------------------------


def _or_reference(write: Write) -> Write:
    """Return an encoder for a message with either an object (field 1) or a reference (2)."""

    def encode_or_reference(value: Object) -> bytes:
        if "$ref" not in value:
            return _part(1, write(value))
        about = _text_writer(3)(value["description"]) if "description" in value else b""
        return _part(2, _text_writer(1)(value["$ref"]) + about)

    return encode_or_reference


def _nested_writer(number: int, write: Write) -> Write:
    return lambda value: _part(number, write(value))


def _list_writer(number: int, write: Write) -> Write:
    return lambda values: b"".join(_part(number, write(value)) for value in values)


def _map(number: int, write: Write) -> Write:
    """Return an encoder for a map in a separate message."""
    return lambda items: _part(
        number, _named(1, ((key, write(item)) for key, item in items.items()))
    )


def _default(value: Any) -> bytes:
    """Encode a default value; objects and lists are not supported by the message."""
    if isinstance(value, bool):
        return _part(33, _int_writer(2)(value))
    if isinstance(value, int | float):
        return _part(33, _double_writer(1)(value))
    return _part(33, _text_writer(3)(value)) if isinstance(value, str) else b""


_schema_or_reference: Final = _or_reference(lambda schema: _message(schema, _SCHEMA3, 36))


def _encode_additional_v3(value: Any) -> bytes:
    inner = (
        _int_writer(2)(value) if isinstance(value, bool) else _part(1, _schema_or_reference(value))
    )
    return _part(32, inner)


_SCHEMA3: Final[Mapping[str, Write]] = {
    "nullable": _int_writer(1),
    "readOnly": _int_writer(3),
    "writeOnly": _int_writer(4),
    "example": _nested_writer(7, _any),
    "deprecated": _int_writer(8),
    "title": _text_writer(9),
    "multipleOf": _double_writer(10),
    "maximum": _double_writer(11),
    "exclusiveMaximum": _int_writer(12),
    "minimum": _double_writer(13),
    "exclusiveMinimum": _int_writer(14),
    "maxLength": _int_writer(15),
    "minLength": _int_writer(16),
    "pattern": _text_writer(17),
    "maxItems": _int_writer(18),
    "minItems": _int_writer(19),
    "uniqueItems": _int_writer(20),
    "maxProperties": _int_writer(21),
    "minProperties": _int_writer(22),
    "required": _texts_writer(23),
    "enum": _list_writer(24, _any),
    "type": _text_writer(25),
    "allOf": _list_writer(26, _schema_or_reference),
    "oneOf": _list_writer(27, _schema_or_reference),
    "anyOf": _list_writer(28, _schema_or_reference),
    "not": _nested_writer(29, lambda schema: _message(schema, _SCHEMA3, 36)),
    "items": _nested_writer(30, _nested_writer(1, _schema_or_reference)),
    "properties": _map(31, _schema_or_reference),
    "additionalProperties": _encode_additional_v3,
    "default": _default,
    "description": _text_writer(34),
    "format": _text_writer(35),
}


def _content(number: int) -> Write:
    """Return an encoder for the schemas of a body by media type."""
    schema = {"schema": _nested_writer(1, _schema_or_reference)}
    return _map(number, lambda value: _message(value, schema, 5))


_PARAMETER3: Final[Mapping[str, Write]] = {
    "name": _text_writer(1),
    "in": _text_writer(2),
    "description": _text_writer(3),
    "required": _int_writer(4),
    "schema": _nested_writer(10, _schema_or_reference),
}
_parameter3: Final = _or_reference(lambda value: _message(value, _PARAMETER3, 14))
_BODY3: Final[Mapping[str, Write]] = {
    "description": _text_writer(1),
    "content": _content(2),
    "required": _int_writer(3),
}
_ANSWER3: Final[Mapping[str, Write]] = {"description": _text_writer(1), "content": _content(3)}
_answer3: Final = _or_reference(lambda value: _message(value, _ANSWER3, 5))
_OPERATION3: Final[Mapping[str, Write]] = {
    "tags": _texts_writer(1),
    "description": _text_writer(3),
    "operationId": _text_writer(5),
    "parameters": _list_writer(6, _parameter3),
    "requestBody": _nested_writer(7, _or_reference(lambda value: _message(value, _BODY3, 4))),
    "responses": _nested_writer(
        8,
        lambda responses: _named(
            2, ((code, _answer3(response)) for code, response in responses.items())
        ),
    ),
}


def _operation_writer_v3(number: int) -> Write:
    return _nested_writer(number, lambda value: _message(value, _OPERATION3, 13))


_PATH3: Final[Mapping[str, Write]] = {
    "get": _operation_writer_v3(4),
    "put": _operation_writer_v3(5),
    "post": _operation_writer_v3(6),
    "delete": _operation_writer_v3(7),
    "patch": _operation_writer_v3(10),
    "parameters": _list_writer(13, _parameter3),
}


def v3_to_protobuf(document: Object) -> bytes:
    """Encode an OpenAPI v3 document as a message ``openapi.v3.Document``."""
    info = {"title": _text_writer(1), "version": _text_writer(6)}
    schemas = (document.get("components") or {}).get("schemas") or {}
    paths = (
        (name, _message(path_item, _PATH3, 14))
        for name, path_item in (document.get("paths") or {}).items()
    )
    return b"".join(
        (
            _text_writer(1)(document["openapi"]),
            _part(2, _message(document.get("info") or {}, info, 7)),
            _part(4, _named(1, paths)),
            _part(5, _map(1, _schema_or_reference)(schemas)),
        )
    )
