"""The generation of expressions, shared by encoders and decoders.

The code for each shape is one expression over the name of a value, so that shapes can be nested.
Encoders and decoders traverse the same shapes, but differ in how they recognise and convert a
value.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable
from functools import partial
from typing import Any, NoReturn

from kactors.wire.errors import TooDeep
from kactors.wire.layout import Layout
from kactors.wire.plain import PLAIN, checked_plain
from kactors.wire.shapes import (
    Choice,
    Constant,
    Extended,
    FixedTuple,
    Mapping,
    Message,
    Nothing,
    Plain,
    RecordShape,
    Scalar,
    Sequence,
    Shape,
    Struct,
    Union,
)
from kactors.wire.source import Source
from kactors.wire.tables import Tables

Refuse = Callable[[str, str, object], Any]
"""Raises an error, given the field's path, its declared type, and the actual value.

In the variant of `kactors.wire.exact` it may return the value that was meant instead.
"""


class ExpressionWriter(ABC):
    """Generates the expressions of one function; ``level`` is the nesting depth of a value.

    Args:
        tables: the tables for lookups at run time.
        messages: the functions for messages, by class or tag.
        records: the functions for NamedTuples.
        refuse: raises the error for a value that does not match its declaration.
    """

    def __init__(
        self, source: Source, tables: Tables, messages: object, records: object, refuse: Refuse
    ) -> None:
        self._source = source
        self._refusal = refuse
        self._tables = tables
        self._messages = source.name("messages", messages)
        self._records = source.name("records", records)

    def opening(self, signature: str, location: str) -> list[str]:
        """Return the first lines of a function whose last parameter is ``depth``."""
        too_deep = self._source.name("too_deep", partial(_raise_too_deep, location))
        return [f"def {signature}:", "    if depth < 1:", f"        {too_deep}()"]

    def field_converters(self, layout: Layout) -> dict[str, Callable[[Any, int], Any]]:
        """Generate a function ``(value, depth)`` for each field, by its name."""
        lines = ["def converters():", "    return {"]
        lines += [
            f"        {field.name!r}: lambda x, depth: "
            f"{self.expression(field.shape, 'x', 2, field.path)},"
            for field in layout.fields
        ]
        return dict(self._source.function("converters", [*lines, "    }"])())

    def expression(self, shape: Shape, x: str, level: int, location: str) -> str:
        """Return an expression that converts the variable ``x``."""
        match shape:
            case Nothing():
                text = self._if("None", f"{x} is None", shape, x, location)
            case Scalar():
                text = self._scalar(shape, x, location)
            case Choice():
                text = self._choice(shape, x, location)
            case Constant(scalar, values):
                name = self._source.name("values", values)
                right = f"type({x}) is {scalar.__name__} and {x} in {name}"
                text = self._if(x, right, shape, x, location)
            case Plain():
                fail = partial(self._refusal, location, PLAIN)
                check = partial(checked_plain, fail, location, self._tables.strict)
                plain = self._source.name("plain", check)
                text = f"{plain}({x}, depth - {level})"
            case Extended():
                converted = self._extension(shape, x, location)
                text = self._if(converted, self._has_type(shape, x), shape, x, location)
            case RecordShape(cls) | Struct(cls):
                name = self._source.name("record", shape if isinstance(shape, Struct) else cls)
                converted = f"{self._records}[{name}]({x}, depth - {level})"
                text = self._if(converted, self._has_type(shape, x), shape, x, location)
            case Message():
                text = self._message_expression(shape, x, level, location)
            case Union():
                text = self._union_expression(shape, x, level, location)
            case Sequence() | FixedTuple() | Mapping():
                text = self._container_expression(shape, x, level, location)
        return text

    def _if(self, text: str, right: str, shape: Shape, x: str, field_path: str) -> str:
        """Return a conditional expression: ``text`` if ``right`` is true, else an error."""
        return f"({text} if {right} else {self._refusal_name(shape, field_path)}({x}))"

    def _refusal_name(self, shape: Shape, field_path: str) -> str:
        return self._source.name("refuse", partial(self._refusal, field_path, str(shape)))

    def _message_expression(self, shape: Message, x: str, level: int, field_path: str) -> str:
        slow = f"{self._any_converter_name(shape, field_path)}({x}, depth - {level})"
        if self._tables.only_tag(shape.bases) is None:
            return slow
        key, right = self._is_message(shape.bases[0], x)
        return f"({self._messages}[{key}]({x}, depth - {level}) if {right} else {slow})"

    def _many_messages(self, shape: Message, x: str, level: int, field_path: str) -> str:
        """Return the expression for a list of messages, optimised for equal classes."""
        any_of = self._any_converter_name(shape, field_path)
        v, e, d = f"v{level}", f"e{level}", f"d{level}"
        key, right = self._is_message(shape.bases[0], v)
        element = f"{e}({v}, {d}) if {right} else {any_of}({v}, {d})"
        once = f"for {e}, {d} in (({self._messages}[{key}], depth - {level}),)"
        return f"[{element} {once} for {v} in {x}]"

    def _any_converter_name(self, shape: Message, field_path: str) -> str:
        return self._source.name(
            "any_of", partial(self._convert_any, self._tables, shape, field_path)
        )

    def _union_expression(self, shape: Union, x: str, level: int, field_path: str) -> str:
        members = [member for member in shape.members if member != Nothing()]
        if len(members) == 1:
            text = self.expression(members[0], x, level, field_path)
        else:
            text = f"{self._refusal_name(shape, field_path)}({x})"
            for member, right in self._choices(shape, members, x):
                text = f"({self.expression(member, x, level, field_path)} if {right} else {text})"
        return f"(None if {x} is None else {text})" if len(members) < len(shape.members) else text

    def _container_expression(
        self, shape: Sequence | FixedTuple | Mapping, x: str, level: int, field_path: str
    ) -> str:
        inside, v, k = f"{field_path}[]", f"v{level}", f"k{level}"
        deeper, length = level + 1, ""
        match shape:
            case Sequence(container, element):
                if isinstance(element, Message) and self._tables.only_tag(element.bases):
                    text = self._many_messages(element, x, deeper, inside)
                else:
                    text = f"[{self.expression(element, v, deeper, inside)} for {v} in {x}]"
                text = self._sequence(container, text, field_path)
            case FixedTuple(elements):
                parts = (
                    self.expression(element, f"{x}[{index}]", deeper, f"{field_path}[{index}]")
                    + ","
                    for index, element in enumerate(elements)
                )
                text, length = f"({' '.join(parts)})", f" and len({x}) == {len(elements)}"
            case Mapping(key, value, container):
                keys = self.expression(key, k, deeper, inside)
                values = self.expression(value, v, deeper, inside)
                if shape.by_map:
                    text = f"{{{keys}: {values} for {k}, {v} in {x}.items()}}"
                else:
                    text, length = self._flat_mapping(
                        f"({keys}, {values})", f"{k}, {v}", x, field_path
                    )
                text = self._mapping(container, text)
        right = self._has_type(shape, x) + length
        name = self._source.name(
            "refuse", partial(_refuse_container, self._refusal, field_path, shape)
        )
        refused = f"{name}({x}, {self._is_too_deep(right, x, deeper)})"
        return f"({text} if {right} and depth >= {deeper} else {refused})"

    # -- one direction ---------------------------------------------------------------------

    @abstractmethod
    def _scalar(self, shape: Scalar, x: str, field_path: str) -> str:
        """Return the expression for a scalar."""

    @abstractmethod
    def _choice(self, shape: Choice, x: str, field_path: str) -> str:
        """Return the expression for an enumeration member."""

    @abstractmethod
    def _extension(self, shape: Extended, x: str, field_path: str) -> str:
        """Return the expression for a value of an extension type."""

    @abstractmethod
    def _is_message(self, cls: type, x: str) -> tuple[str, str]:
        """Return the expression for the class or tag of ``x``, and the condition for a message."""

    @staticmethod
    @abstractmethod
    def _convert_any(
        tables: Tables, shape: Message, field_path: str, value: Any, depth: int
    ) -> Any:
        """Convert a message of any registered subclass of ``shape.bases``."""

    @abstractmethod
    def _choices(self, shape: Union, members: list[Shape], x: str) -> Iterable[tuple[Shape, str]]:
        """Return the members of a union with the conditions that select them, last first."""

    @abstractmethod
    def _has_type(self, shape: Shape, x: str) -> str:
        """Return a condition: ``x`` has the Python type of the shape."""

    @abstractmethod
    def _is_too_deep(self, right: str, x: str, depth: int) -> str:
        """Return a condition: ``x`` was rejected only because of its depth."""

    @abstractmethod
    def _sequence(self, container: type, elements: str, field_path: str) -> str:
        """Return the expression for a sequence, from that for the list of its elements."""

    @abstractmethod
    def _mapping(self, container: type, items: str) -> str:
        """Return the expression for a mapping, from that for its converted items."""

    @abstractmethod
    def _flat_mapping(self, pair: str, names: str, x: str, field_path: str) -> tuple[str, str]:
        """Return the expression for a dict encoded as an array, and a condition for its length."""


def _refuse_container(
    refuse: Refuse, field_path: str, shape: Shape, value: object, too_deep: bool
) -> Any:
    if too_deep:
        raise TooDeep(field_path)
    return refuse(field_path, str(shape), value)


def _raise_too_deep(field_path: str) -> NoReturn:
    raise TooDeep(field_path)
