"""The generator of decoders, which convert unpacked msgpack values to objects.

For ``class Put: key: bytes; lease: int = 0`` under the tag ``put`` it reads about so::

    def decode(raw, depth):
        if depth < 1:
            raise TooDeep("Put")
        try:
            _, f_key, f_lease = raw
        except ValueError:
            return other_length(raw, depth)
        blank = Twin()
        blank.key = f_key if type(f_key) is bytes else malformed(f_key)
        blank.lease = f_lease if type(f_lease) is int else malformed(f_lease)
        blank.__class__ = Put
        return blank

The caller has seen that ``raw`` is a list and that the tag is right. A shorter list gets
a decoder of its own, made when the first one comes: it leaves the missing fields to the
constructor's defaults. What a longer list has too much is skipped.
"""

from collections.abc import Iterable
from functools import partial
from typing import Any, NoReturn

from msgpack import ExtType

from kactors.wire.as_dataclass import call_post_init, construct_as_sent, construct_as_stored
from kactors.wire.construct import only_sets_fields, twin_of
from kactors.wire.errors import Malformed, WireError
from kactors.wire.exact import heeding_defaults, kept_or_malformed
from kactors.wire.expressions import ExpressionWriter
from kactors.wire.layout import Field, Layout
from kactors.wire.plain import described, malformed
from kactors.wire.records import is_record
from kactors.wire.shapes import (
    Choice,
    Extended,
    Message,
    Scalar,
    Shape,
    Struct,
    Union,
)
from kactors.wire.source import Source
from kactors.wire.tables import Decoder, Tables

#: The Python type that `msgpack` makes of each kind.
_UNPACKED = {
    "bool": "bool",
    "int": "int",
    "float": "float",
    "str": "str",
    "bin": "bytes",
    "array": "list",
    "map": "dict",
}


def compile_decoder(layout: Layout, tables: Tables) -> Decoder:
    """Generate the decoder of one class."""
    shorter: dict[int, Decoder] = {}

    def other_length(raw: list[Any], depth: int) -> Any:
        field_count = len(raw) - layout.head
        if field_count > len(layout.fields):
            return full(raw[: layout.head + len(layout.fields)], depth)
        if field_count < layout.required:
            field = layout.fields[max(field_count, 0)]
            raise Malformed(f"{field.path} is missing and has no default: the bytes are cut short")
        if field_count not in shorter:
            shorter[field_count] = _DecoderWriter(
                layout, field_count, tables, other_length
            ).compile()
        return shorter[field_count](raw, depth)

    full = _DecoderWriter(layout, len(layout.fields), tables, other_length).compile()
    return heeding_defaults(layout, full, strict=tables.strict) if tables.exact else full


def field_decoders(layout: Layout, tables: Tables) -> dict[str, Decoder]:
    """Generate a decoder for each field of a class."""
    return _DecoderWriter(layout, len(layout.fields), tables, None).field_converters(layout)


class _DecoderWriter(ExpressionWriter):
    """Generates a decoder for arrays with the first ``count`` fields."""

    def __init__(
        self, layout: Layout, count: int, tables: Tables, other_length: Decoder | None
    ) -> None:
        cls = layout.cls
        missing = len(layout.fields) - count
        title = f"decode {cls.__module__}.{cls.__qualname__}"
        if missing:
            title += f" without {missing}"
        source = Source(title)
        otherwise = kept_or_malformed if tables.exact else malformed
        super().__init__(source, tables, tables.decoders, tables.record_decoders, otherwise)
        self._layout = layout
        self._fields = layout.fields[:count]
        self._other_length = source.name("other_length", other_length)
        self._cls = source.name("cls", cls)

    def compile(self) -> Decoder:
        """Generate and compile the decoder of the message class."""
        places = ["_"] * self._layout.head + [f"f_{field.name}" for field in self._fields]
        lines = self.opening("decode(raw, depth)", self._layout.cls.__qualname__)
        lines += self._unpacking_lines(places)
        whole = len(self._fields) == len(self._layout.fields)
        twin = twin_of(self._layout.cls) if whole and self._layout.tag is not None else None
        lines += self._slot_filling_lines(twin) if twin is not None else self._constructor_lines()
        return self._source.function("decode", lines)

    def _unpacking_lines(self, places: list[str]) -> list[str]:
        return [
            "    try:",
            f"        [{', '.join(places)}] = raw",
            "    except ValueError:",
            f"        return {self._other_length}(raw, depth)",
        ]

    def _slot_filling_lines(self, twin: type) -> list[str]:
        lines = [f"    blank = {self._source.name('Twin', twin)}()"]
        lines += [
            f"    blank.{field.name} = {self._field_expression(field)}" for field in self._fields
        ]
        return [*lines, f"    blank.__class__ = {self._cls}", "    return blank"]

    def _constructor_lines(self) -> list[str]:
        cls, construct = self._layout.cls, self._cls
        if checks := getattr(cls, "__attrs_post_init__", None) is call_post_init:
            make = construct_as_stored if self._tables.exact else construct_as_sent
            construct = self._source.name("construct", partial(make, cls))
        arguments = (
            f"{field.argument}={self._field_expression(field)}"
            if field.keyword or checks
            else self._field_expression(field)
            for field in sorted(self._fields, key=lambda field: field.keyword)
        )
        call = f"return {construct}({', '.join(arguments)})"
        if self._layout.tag is None or only_sets_fields(self._layout.cls):
            return [f"    {call}"]
        # A value that a validator or a converter rejects came from outside.
        own_errors = self._source.name("ours", (WireError, RecursionError))
        refused = self._source.name("refused", partial(_raise_rejected, self._layout.cls))
        return [
            "    try:",
            f"        {call}",
            f"    except {own_errors}:",
            "        raise",
            "    except Exception as error:",
            f"        {refused}(error)",
        ]

    def _field_expression(self, field: Field) -> str:
        return self.expression(field.shape, f"f_{field.name}", 1, field.path)

    def _scalar(self, shape: Scalar, x: str, field_path: str) -> str:
        """Return the source of an expression that decodes a scalar."""
        return self._if(x, self._has_type(shape, x), shape, x, field_path)

    def _choice(self, shape: Choice, x: str, field_path: str) -> str:
        """Return the source of an expression that decodes one choice."""
        members = self._source.name("members", {member.value: member for member in shape.enum})
        right = f"{self._has_type(shape, x)} and {x} in {members}"
        return self._if(f"{members}[{x}]", right, shape, x, field_path)

    def _extension(self, shape: Extended, x: str, field_path: str) -> str:
        decode = self._source.name("extension", partial(shape.extension.decode, field_path))
        return f"{decode}({x}.data)"

    def _is_message(self, cls: type, x: str) -> tuple[str, str]:
        tag = repr(self._tables.tags[cls])
        return tag, f"type({x}) is list and {x} and {x}[0] == {tag}"

    @staticmethod
    def _convert_any(
        tables: Tables, shape: Message, field_path: str, value: Any, depth: int
    ) -> Any:
        if type(value) is not list or not value or type(value[0]) is not str:
            malformed(field_path, str(shape), value)
        decoder = tables.decoders[value[0]]
        cls = tables.classes[value[0]]
        if not issubclass(cls, shape.bases):
            raise Malformed(f"{field_path} must be {shape}, found {cls.__qualname__}")
        return decoder(value, depth)

    def _choices(self, shape: Union, members: list[Shape], x: str) -> Iterable[tuple[Shape, str]]:
        del shape
        records = [member for member in members if isinstance(member, Struct) and not member.by_map]
        for member in reversed(members):
            if member not in records:
                yield member, self._has_type(member, x)
        for record in records:  # before other arrays; only here does the name of a class matter
            name = record.cls.__name__.encode()
            yield record, f"{self._has_type(record, x)} and {x}[0].data == {name!r}"

    def _has_type(self, shape: Shape, x: str) -> str:
        if isinstance(shape, Extended):
            extension = self._source.name("ExtType", ExtType)
            return f"type({x}) is {extension} and {x}.code == {shape.extension.code}"
        if isinstance(shape, Struct) and not shape.by_map:
            return f"{self._source.name('is_record', is_record)}({x})"
        return f"type({x}) is {_UNPACKED[shape.kinds[0]]}"

    def _is_too_deep(self, right: str, x: str, depth: int) -> str:
        del right
        return f"depth < {depth} and isinstance({x}, (list, dict))"

    def _sequence(self, container: type, elements: str, field_path: str) -> str:
        if container is tuple:
            return f"tuple({elements})"
        if container in (set, frozenset):
            distinct = self._source.name("distinct", partial(_to_set, container, field_path))
            return f"{distinct}({elements})"
        return elements

    def _mapping(self, container: type, items: str) -> str:
        return f"frozendict({items})" if container is frozendict else items

    def _flat_mapping(self, pair: str, names: str, x: str, field_path: str) -> tuple[str, str]:
        mapping = self._source.name("mapping", partial(_to_unique_mapping, field_path))
        text = f"{mapping}([{pair} for {names} in zip({x}[::2], {x}[1::2])])"
        return text, f" and len({x}) % 2 == 0"


def _raise_rejected(cls: type, error: Exception) -> NoReturn:
    raise Malformed(f"{cls.__qualname__} does not accept what was received: {error}") from error


def _to_set(container: type, field_path: str, elements: list[Any]) -> Any:
    try:
        distinct = container(elements)
    except TypeError as error:
        raise Malformed(f"{field_path} holds something that has no hash: {error}") from error
    if len(distinct) != len(elements):
        raise Malformed(f"{field_path} holds an element twice")
    return distinct


def _to_unique_mapping(field_path: str, pairs: Iterable[tuple[Any, Any]]) -> dict[Any, Any]:
    mapping: dict[Any, Any] = {}
    for key, value in pairs:
        try:
            if key in mapping:
                raise Malformed(f"{field_path} holds the key {described(key)} twice")
        except TypeError as error:
            raise Malformed(f"{field_path} holds a key that has no hash: {error}") from error
        mapping[key] = value
    return mapping
