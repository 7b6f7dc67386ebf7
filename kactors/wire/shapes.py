"""The shapes of fields, which `kactors.wire.annotations` parses.

Each shape has *kinds*: the msgpack types by which a reader recognises it. Two shapes of one union
must not have a kind in common.
"""

from collections.abc import Iterator
from enum import Enum
from typing import TypeAlias

import attrs

from kactors.interpreter import classes
from kactors.wire.extensions import Extension
from kactors.wire.records import is_typeddict

#: The msgpack type that carries each Python scalar.
SCALAR_KINDS: dict[type, str] = {
    bool: "bool",
    int: "int",
    float: "float",
    str: "str",
    bytes: "bin",
}


@classes.frozen
class Nothing:
    """The shape of fields that hold only ``None``."""

    @property
    def kinds(self) -> tuple[str, ...]:
        """The msgpack types of this shape: nil."""
        return ("nil",)

    def __str__(self) -> str:
        return "None"


@classes.frozen
class Scalar:
    """A ``bool``, ``int``, ``float``, ``str`` or ``bytes``."""

    type: type

    @property
    def kinds(self) -> tuple[str, ...]:
        """The msgpack type of the scalar."""
        return (SCALAR_KINDS[self.type],)

    def __str__(self) -> str:
        return self.type.__name__


@classes.frozen
class Choice:
    """A member of an enumeration, encoded by its value."""

    enum: type[Enum]
    scalar: type

    @property
    def kinds(self) -> tuple[str, ...]:
        """The msgpack type of the values."""
        return (SCALAR_KINDS[self.scalar],)

    def __str__(self) -> str:
        return self.enum.__qualname__


@classes.frozen
class Constant:
    """A ``Literal``, whose values have the same type.

    Attributes:
        values: the values, in the order written.
    """

    scalar: type
    values: tuple[bool | int | str | bytes, ...]

    @property
    def kinds(self) -> tuple[str, ...]:
        """The msgpack type of the values."""
        return (SCALAR_KINDS[self.scalar],)

    def __str__(self) -> str:
        return f"Literal[{', '.join(map(repr, self.values))}]"


@classes.frozen
class Sequence:
    """A sequence of elements with the same shape.

    Attributes:
        container: ``list``, ``tuple``, ``set`` or ``frozenset``.
    """

    container: type
    element: "Shape"

    @property
    def kinds(self) -> tuple[str, ...]:
        """An array; sets are sorted by their encoded elements."""
        return ("array",)

    def __str__(self) -> str:
        more = ", ..." if self.container is tuple else ""
        return f"{self.container.__name__}[{self.element}{more}]"


@classes.frozen
class FixedTuple:
    """A tuple with one shape for each position."""

    elements: "tuple[Shape, ...]"

    @property
    def kinds(self) -> tuple[str, ...]:
        """The msgpack types of this shape: arrays."""
        return ("array",)

    def __str__(self) -> str:
        return f"tuple[{', '.join(map(str, self.elements)) or '()'}]"


@classes.frozen
class Mapping:
    """A mapping: a map if its keys are str or bytes, else an array ``[key, value, key, ...]``.

    Attributes:
        container: ``dict`` or ``frozendict``, which have the same bytes.
    """

    key: "Shape"
    value: "Shape"
    container: type = dict

    @property
    def by_map(self) -> bool:
        """True if msgpack readers accept the keys in a map."""
        return set(self.key.kinds) <= {"str", "bin"}

    @property
    def kinds(self) -> tuple[str, ...]:
        """A map or an array."""
        return ("map",) if self.by_map else ("array",)

    def __str__(self) -> str:
        return f"{self.container.__name__}[{self.key}, {self.value}]"


@classes.frozen
class RecordShape:
    """A NamedTuple, encoded as the array of its fields."""

    cls: type

    @property
    def kinds(self) -> tuple[str, ...]:
        """The msgpack types of this shape: arrays."""
        return ("array",)

    def __str__(self) -> str:
        return self.cls.__qualname__


@classes.frozen(cache_hash=True)
class Struct:
    """A class whose fields are encoded by name: a record, or a ``TypedDict``, which is a map.

    Attributes:
        arguments: the shapes for its type variables.
    """

    cls: type
    arguments: "tuple[Shape, ...]" = ()

    @property
    def by_map(self) -> bool:
        """True for a ``TypedDict``."""
        return is_typeddict(self.cls)

    @property
    def kinds(self) -> tuple[str, ...]:
        """A map, or an array that is known by the name at its start."""
        return ("map",) if self.by_map else (f"array named {self.cls.__name__}",)

    def __str__(self) -> str:
        arguments = ", ".join(map(str, self.arguments))
        return self.cls.__qualname__ + (f"[{arguments}]" if arguments else "")


@classes.frozen
class Extended:
    """A class whose values are encoded as an extension type, such as ``datetime``."""

    cls: type
    extension: Extension = attrs.field(eq=False)

    @property
    def kinds(self) -> tuple[str, ...]:
        """The extension type."""
        return (f"extension {self.extension.code}",)

    def __str__(self) -> str:
        return self.cls.__qualname__


@classes.frozen
class Message:
    """A message of one of the classes ``bases``, encoded with its tag."""

    bases: tuple[type, ...]

    @property
    def kinds(self) -> tuple[str, ...]:
        """An array, which can be distinguished from other messages, but not from other arrays."""
        return ("array",)

    def __str__(self) -> str:
        return " | ".join(base.__qualname__ for base in self.bases)


@classes.frozen
class Plain:
    """``Any``: JSON values and bytes; the keys of dicts are strings."""

    @property
    def kinds(self) -> tuple[str, ...]:
        """The msgpack types of this shape: all."""
        return ("nil", *SCALAR_KINDS.values(), "array", "map")

    def __str__(self) -> str:
        return "Any"


@classes.frozen
class Union:
    """One of several shapes with different msgpack types."""

    members: "tuple[Shape, ...]"

    @property
    def kinds(self) -> tuple[str, ...]:
        """The msgpack types of all members."""
        return tuple(kind for member in self.members for kind in member.kinds)

    def __str__(self) -> str:
        return " | ".join(map(str, self.members))


Shape: TypeAlias = (
    Nothing
    | Scalar
    | Choice
    | Constant
    | Sequence
    | FixedTuple
    | Mapping
    | RecordShape
    | Struct
    | Extended
    | Message
    | Plain
    | Union
)


def parts_of(shape: Shape) -> Iterator[Shape]:
    """Yield a shape and those in it, but not the fields of classes."""
    yield shape
    match shape:
        case Sequence(_, element):
            yield from parts_of(element)
        case Mapping(key, value):
            yield from (*parts_of(key), *parts_of(value))
        case FixedTuple(inner) | Union(inner):
            for part in inner:
                yield from parts_of(part)


def unhashable_part(shape: Shape) -> Shape | None:
    """Return the first part of ``shape`` that is not hashable; ``None`` if there is none.

    Messages are not, because most contain unhashable fields. A NamedTuple is not checked: one with
    a list cannot be in a set in the first place.
    """
    match shape:
        case Plain() | Message():
            return shape
        case Mapping():
            return shape if shape.container is dict else unhashable_part(shape.value)
        case Struct(cls) | Extended(cls) if getattr(cls, "__hash__", None) is None:
            return shape
        case Sequence():
            return shape if shape.container in (list, set) else unhashable_part(shape.element)
        case FixedTuple():
            return _first_unhashable(shape.elements)
        case Union():
            return _first_unhashable(shape.members)
        case _:
            return None


def _first_unhashable(shapes: tuple[Shape, ...]) -> Shape | None:
    return next((part for shape in shapes if (part := unhashable_part(shape)) is not None), None)
