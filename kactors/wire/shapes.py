"""The shapes of fields, parsed from annotations.

Each shape has *kinds*: the msgpack types by which a reader recognises it. Two shapes of one union
must not have a kind in common.
"""

import sys
import types
import typing
from collections.abc import Callable, Iterable
from enum import Enum, Flag
from typing import Any, Literal, NewType, TypeAlias

import attrs

from kactors.wire.errors import UnsupportedField

#: The msgpack type that carries each Python scalar.
SCALAR_KINDS: dict[type, str] = {
    bool: "bool",
    int: "int",
    float: "float",
    str: "str",
    bytes: "bin",
}


@attrs.frozen
class Nothing:
    """The shape of fields that hold only ``None``."""

    @property
    def kinds(self) -> tuple[str, ...]:
        """The msgpack types of this shape: nil."""
        return ("nil",)

    def __str__(self) -> str:
        return "None"


@attrs.frozen
class Scalar:
    """A ``bool``, ``int``, ``float``, ``str`` or ``bytes``."""

    type: type

    @property
    def kinds(self) -> tuple[str, ...]:
        """The msgpack type of the scalar."""
        return (SCALAR_KINDS[self.type],)

    def __str__(self) -> str:
        return self.type.__name__


@attrs.frozen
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


@attrs.frozen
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


@attrs.frozen
class Sequence:
    """A sequence of elements with the same shape.

    Attributes:
        container: ``list``, ``tuple`` or ``frozenset``.
    """

    container: type
    element: "Shape"

    @property
    def kinds(self) -> tuple[str, ...]:
        """An array; frozensets are sorted by their encoded elements."""
        return ("array",)

    def __str__(self) -> str:
        more = ", ..." if self.container is tuple else ""
        return f"{self.container.__name__}[{self.element}{more}]"


@attrs.frozen
class FixedTuple:
    """A tuple with one shape for each position."""

    elements: "tuple[Shape, ...]"

    @property
    def kinds(self) -> tuple[str, ...]:
        """The msgpack types of this shape: arrays."""
        return ("array",)

    def __str__(self) -> str:
        return f"tuple[{', '.join(map(str, self.elements)) or '()'}]"


@attrs.frozen
class Mapping:
    """A ``dict``: a map if its keys are str or bytes, else an array ``[key, value, key, ...]``."""

    key: "Shape"
    value: "Shape"

    @property
    def by_map(self) -> bool:
        """True if msgpack readers accept the keys in a map."""
        return set(self.key.kinds) <= {"str", "bin"}

    @property
    def kinds(self) -> tuple[str, ...]:
        """A map or an array."""
        return ("map",) if self.by_map else ("array",)

    def __str__(self) -> str:
        return f"dict[{self.key}, {self.value}]"


@attrs.frozen
class RecordShape:
    """A NamedTuple, encoded as the array of its fields."""

    cls: type

    @property
    def kinds(self) -> tuple[str, ...]:
        """The msgpack types of this shape: arrays."""
        return ("array",)

    def __str__(self) -> str:
        return self.cls.__qualname__


@attrs.frozen
class Message:
    """A message of one of the classes ``bases``, encoded with its tag."""

    bases: tuple[type, ...]

    @property
    def kinds(self) -> tuple[str, ...]:
        """An array, which can be distinguished from other messages, but not from other arrays."""
        return ("array",)

    def __str__(self) -> str:
        return " | ".join(base.__qualname__ for base in self.bases)


@attrs.frozen
class Plain:
    """``Any``: JSON values and bytes; the keys of dicts are strings."""

    @property
    def kinds(self) -> tuple[str, ...]:
        """The msgpack types of this shape: all."""
        return ("nil", *SCALAR_KINDS.values(), "array", "map")

    def __str__(self) -> str:
        return "Any"


@attrs.frozen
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
    | Message
    | Plain
    | Union
)


def unhashable_part(shape: Shape) -> Shape | None:
    """Return the first part of ``shape`` that is not hashable; ``None`` if there is none.

    Messages are not, because most contain unhashable fields. A NamedTuple is not checked: one with
    a list cannot be in a set in the first place.
    """
    match shape:
        case Plain() | Mapping() | Message():
            return shape
        case Sequence():
            return shape if shape.container is list else unhashable_part(shape.element)
        case FixedTuple():
            return _first_unhashable(shape.elements)
        case Union():
            return _first_unhashable(shape.members)
        case _:
            return None


def _first_unhashable(shapes: tuple[Shape, ...]) -> Shape | None:
    return next((part for shape in shapes if (part := unhashable_part(shape)) is not None), None)


_INSTEAD: dict[object, str] = {
    list: "give the type of its items, as in list[int]",
    tuple: "give the type of its items, as in tuple[int, ...]",
    dict: "give the type of its items, as in dict[str, int]; what JSON could hold is Any",
    frozenset: "give the type of its items, as in frozenset[str]",
    set: "messages are frozen, use frozenset[X]",
    bytearray: "use bytes",
    memoryview: "use bytes",
    complex: "use tuple[float, float]",
}


#: An alias that mentions itself is parsed no deeper than this.
_NESTING_MAX = 50


@attrs.frozen
class Parser:
    """Parses the annotation of one field.

    Attributes:
        path: the field, as ``Class.field``, for errors.
        is_message: whether a class is registered.
    """

    path: str
    is_message: Callable[[type], bool]

    def parse(self, annotation: object, nesting: int = 0) -> Shape:
        """Return the shape of an annotation with resolved forward references.

        Raises:
            UnsupportedField: the type cannot be encoded.
        """
        if nesting > _NESTING_MAX:
            raise self._unsupported_error(
                annotation, "it contains itself, use Any or a message class"
            )
        deeper = nesting + 1
        origin, arguments = typing.get_origin(annotation), typing.get_args(annotation)
        if isinstance(annotation, NewType):
            shape = self.parse(annotation.__supertype__, deeper)
        elif type(annotation).__name__ == "TypeAliasType":  # `type X = ...`, Python 3.12
            shape = self.parse(getattr(annotation, "__value__", None), deeper)
        elif origin in (typing.Union, types.UnionType):
            shape = self._build_union(
                annotation, [self.parse(argument, deeper) for argument in arguments]
            )
        elif origin is Literal:
            shape = self._parse_literal(annotation, arguments)
        elif origin is not None and annotation != tuple[()]:
            shape = self._parse_generic(annotation, origin, arguments, deeper)
        else:
            shape = self._parse_non_generic(annotation)
        return shape

    def _parse_non_generic(self, annotation: object) -> Shape:
        if annotation is None or annotation is types.NoneType:
            return Nothing()
        if annotation is Any:
            return Plain()
        if annotation == tuple[()]:
            return FixedTuple(())
        if isinstance(annotation, type):
            return self._parse_class(annotation)
        raise self._unsupported_error(annotation, "use a class, a union or a container of these")

    def _parse_class(self, cls: type) -> Shape:
        if cls in SCALAR_KINDS:
            return Scalar(cls)
        if cls in _INSTEAD:
            raise self._unsupported_error(cls, _INSTEAD[cls])
        if issubclass(cls, Enum):
            return self._parse_enum(cls)
        if issubclass(cls, tuple) and hasattr(cls, "_fields"):
            return RecordShape(cls)
        if (
            cls is object
            or self.is_message(cls)
            or issubclass(cls, BaseException)
            or _is_marker(cls)
        ):
            return Message((cls,))
        if attrs.has(cls):
            raise self._unsupported_error(cls, "decorate that class with @message")
        raise self._unsupported_error(
            cls,
            "use int, float, bool, str, bytes, an Enum, a NamedTuple, a @message class, or for any "
            "message of a family a base class with `__slots__ = ()` and nothing else",
        )

    def _parse_generic(
        self, annotation: object, origin: object, arguments: tuple[Any, ...], deeper: int
    ) -> Shape:
        if origin is list or origin is frozenset:
            element = self.parse(arguments[0], deeper)
            return Sequence(
                origin, element if origin is list else self._require_hashable(annotation, element)
            )
        if origin is tuple and len(arguments) == 2 and arguments[1] is Ellipsis:
            return Sequence(tuple, self.parse(arguments[0], deeper))
        if origin is tuple:
            return FixedTuple(tuple(self.parse(argument, deeper) for argument in arguments))
        if origin is dict:
            key, value = (self.parse(argument, deeper) for argument in arguments)
            return Mapping(self._require_hashable(annotation, key), value)
        if origin is set:
            raise self._unsupported_error(annotation, _INSTEAD[set])
        if isinstance(origin, type) and origin.__module__ != "collections.abc":
            return self._parse_class(origin)
        raise self._unsupported_error(annotation, "use list, tuple, dict or frozenset")

    def _parse_enum(self, enum: type[Enum]) -> Shape:
        values = [member.value for member in enum]
        scalars = {type(value) for value in values}
        if issubclass(enum, Flag):
            raise self._unsupported_error(enum, "flags combine into values without a name, use int")
        if scalars not in ({int}, {str}):
            raise self._unsupported_error(
                enum, "the values of its members must be all int or all str"
            )
        return Choice(enum, type(values[0]))

    def _parse_literal(self, annotation: object, values: tuple[Any, ...]) -> Shape:
        shapes: list[Shape] = [
            Constant(scalar, of_type)
            for scalar in (bool, int, str, bytes)
            if (of_type := tuple(value for value in values if type(value) is scalar))
        ]
        if None in values:
            shapes.append(Nothing())
        if any(isinstance(value, Enum) for value in values):
            raise self._unsupported_error(annotation, "use the enumeration itself")
        return self._build_union(annotation, shapes)

    def _build_union(self, annotation: object, members: Iterable[Shape]) -> Shape:
        shapes: list[Shape] = []
        bases: list[type] = []
        for member in members:
            for shape in member.members if isinstance(member, Union) else (member,):
                if isinstance(shape, Message):
                    bases += shape.bases
                elif shape not in shapes:
                    shapes.append(shape)
        if bases:
            shapes.append(Message(tuple(dict.fromkeys(bases))))
        carried: dict[str, Shape] = {}
        for shape in shapes:
            for kind in shape.kinds:
                if (other := carried.setdefault(kind, shape)) is not shape:
                    raise self._unsupported_error(
                        annotation,
                        f"{other} and {shape} are both a msgpack {kind}, and a reader could not "
                        f"tell which is meant; wrap one of them in a @message class",
                    )
        return shapes[0] if len(shapes) == 1 else Union(tuple(shapes))

    def _require_hashable(self, annotation: object, shape: Shape) -> Shape:
        if (part := unhashable_part(shape)) is not None:
            raise self._unsupported_error(
                annotation, f"{part} has no hash; use scalars, tuples or NamedTuples of them"
            )
        return shape

    def _unsupported_error(self, annotation: object, instead: str) -> UnsupportedField:
        plain = isinstance(annotation, type) and not typing.get_args(annotation)
        name = str(getattr(annotation, "__qualname__", annotation) if plain else annotation)
        return UnsupportedField(self.path, found=name, instead=instead)


def _is_marker(cls: type) -> bool:
    """Return whether ``cls`` is a marker: a base class without fields.

    Classes of the standard library (``Hashable``, ``Sized``, ...) do not represent messages.
    """
    stateless = cls.__basicsize__ == object.__basicsize__ and cls.__dictoffset__ == 0
    return stateless and cls.__module__.partition(".")[0] not in sys.stdlib_module_names
