"""The generator of encoders, which convert objects to values for msgpack.

For ``class Put: key: bytes; entries: list[Entry]`` under the tag ``put`` it reads about so::

    def encode(message, depth):
        if depth < 1:
            raise TooDeep("Put")
        f_key = message.key
        f_entries = message.entries
        return (
            "put",
            (f_key if type(f_key) is bytes else as_bytes(f_key)),
            ([... for v2 in f_entries] if type(f_entries) is list and depth >= 2 else ...),
        )

Types are checked here already: a mistake is found where it was made, and not by its reader.
"""

from collections.abc import Callable, Iterable
from functools import partial
from typing import Any, Final

from msgpack import Packer

from kactors.wire.errors import EncodeError, TooDeep, WireError
from kactors.wire.exact import keep_type, noting_defaults
from kactors.wire.expressions import ExpressionWriter
from kactors.wire.layout import Layout
from kactors.wire.plain import COERCE, refuse
from kactors.wire.shapes import (
    Choice,
    Constant,
    Extended,
    Mapping,
    Message,
    RecordShape,
    Scalar,
    Sequence,
    Shape,
    Struct,
    Union,
)
from kactors.wire.source import Source
from kactors.wire.tables import Encoder, Tables

#: Packs whatever an encoder returned. A packer holds no state between calls but its buffer.
pack: Final[Callable[[object], bytes]] = Packer().pack


def compile_encoder(layout: Layout, tables: Tables) -> Encoder:
    """Generate the encoder of one class."""
    encoder = _EncoderWriter(layout, tables).compile()
    return noting_defaults(layout, encoder) if tables.exact else encoder


def field_encoders(layout: Layout, tables: Tables) -> dict[str, Encoder]:
    """Generate an encoder for each field of a class."""
    return _EncoderWriter(layout, tables).field_converters(layout)


class _EncoderWriter(ExpressionWriter):
    """Generates the encoder of one class."""

    def __init__(self, layout: Layout, tables: Tables) -> None:
        source = Source(f"encode {layout.cls.__module__}.{layout.cls.__qualname__}")
        super().__init__(source, tables, tables.encoders, tables.record_encoders, refuse)
        self._layout = layout

    def compile(self) -> Encoder:
        """Generate and compile the encoder of the message class."""
        layout = self._layout
        lines = self.opening("encode(message, depth)", layout.cls.__qualname__)
        lines += [f"    f_{field.name} = message.{field.name}" for field in layout.fields]
        lines.append("    return (")
        if layout.tag is not None:
            lines.append(f"        {layout.tag!r},")
        lines += [
            f"        {self.expression(field.shape, f'f_{field.name}', 1, field.path)},"
            for field in layout.fields
        ]
        lines.append("    )")
        return self._source.function("encode", lines)

    def _scalar(self, shape: Scalar, x: str, field_path: str) -> str:
        """Return the source of an expression that encodes a scalar."""
        convert = COERCE[shape.type]
        if self._tables.strict:
            convert = partial(keep_type, convert)
        coerce = self._source.name("as", partial(convert, field_path))
        return f"({x} if type({x}) is {shape.type.__name__} else {coerce}({x}))"

    def _choice(self, shape: Choice, x: str, field_path: str) -> str:
        """Return the source of an expression that encodes one choice."""
        right = self._has_type(shape, x)
        if shape.enum._missing_.__module__ != "enum":  # it may make members that no reader knows
            right += f" and {x} in {self._source.name('members', tuple(shape.enum))}"
        return self._if(f"{x}._value_", right, shape, x, field_path)

    def _extension(self, shape: Extended, x: str, field_path: str) -> str:
        del field_path
        return f"{self._source.name('extension', shape.extension.encode)}({x})"

    def _is_message(self, cls: type, x: str) -> tuple[str, str]:
        name = self._source.name("message", cls)
        return name, f"type({x}) is {name}"

    @staticmethod
    def _convert_any(
        tables: Tables, shape: Message, field_path: str, value: Any, depth: int
    ) -> Any:
        if type(value) not in tables.tags or not isinstance(value, shape.bases):
            refuse(field_path, f"a registered message that is a {shape}", value)
        return tables.encoders[type(value)](value, depth)

    def _choices(self, shape: Union, members: list[Shape], x: str) -> Iterable[tuple[Shape, str]]:
        # Enumerations first and bool before int: their members are instances of int and str too.
        for member in sorted(members, key=_union_precedence, reverse=True):
            yield member, self._holds(member, shape, x)

    def _holds(self, member: Shape, union: Union, x: str) -> str:
        """Return a condition that selects ``member`` of a union for ``x``."""
        match member:
            case Scalar(scalar) if scalar is float and Scalar(int) not in union.members:
                return f"isinstance({x}, (float, int))"
            case Scalar(scalar) | Constant(scalar):
                return f"isinstance({x}, {scalar.__name__})"
            case Message(bases):
                return f"isinstance({x}, {self._source.name('bases', bases)})"
            case _:
                return self._has_type(member, x)

    def _has_type(self, shape: Shape, x: str) -> str:
        match shape:
            case Struct() if shape.by_map:
                name = "dict"
            case Choice(cls) | RecordShape(cls) | Struct(cls) | Extended(cls):
                name = self._source.name("cls", cls)
            case Sequence(container) | Mapping(_, _, container):
                name = container.__name__
            case _:
                name = "tuple"
        if name == "dict" and not self._tables.strict:  # it comes back as a dict
            return f"(type({x}) is dict or type({x}) is frozendict)"
        return f"type({x}) is {name}"

    def _is_too_deep(self, right: str, x: str, depth: int) -> str:
        del x, depth
        return right

    def _sequence(self, container: type, elements: str, field_path: str) -> str:
        del field_path
        if container not in (set, frozenset):
            return elements
        return f"sorted({elements}, key={self._source.name('pack', pack)})"

    def _mapping(self, container: type, items: str) -> str:
        del container
        return items

    def _flat_mapping(self, pair: str, names: str, x: str, field_path: str) -> tuple[str, str]:
        del field_path
        return f"[y for {names} in {x}.items() for y in {pair}]", ""


def _union_precedence(shape: Shape) -> int:
    match shape:
        case Choice() | Extended():
            return 1
        case Scalar(scalar) | Constant(scalar) if scalar is bool:
            return 2
        case Message():
            return 4
        case _:
            return 3


#: The errors of msgpack for an encoder's result, and of Python for endless recursion.
FAILURES: Final = (ValueError, OverflowError, RecursionError)


def unpackable(location: str, error: Exception) -> WireError:
    """Return the `WireError` for one of `FAILURES`."""
    if isinstance(error, RecursionError) or "recursion limit" in str(error):
        return TooDeep(location)
    if isinstance(error, OverflowError):
        return EncodeError(f"{location} holds an integer beyond 64 bits: send it as str or bytes")
    if isinstance(error, UnicodeEncodeError):
        return EncodeError(f"{location} holds text that is not Unicode ({error}): send it as bytes")
    return EncodeError(f"{location} cannot be packed: {error}")
