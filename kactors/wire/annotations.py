"""The parser of annotations, which gives the shapes of fields or says what to write instead."""

import sys
import types
import typing
from collections.abc import Callable, Iterable
from enum import Enum, Flag
from typing import Annotated, Any, Final, Literal, NewType, TypeVar

import attrs

from kactors.interpreter import classes
from kactors.wire.errors import UnsupportedField
from kactors.wire.extensions import SCALARS, members_of
from kactors.wire.records import is_typeddict, record_of
from kactors.wire.shapes import (
    SCALAR_KINDS,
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
    unhashable_part,
)

_INSTEAD: dict[object, str] = {
    list: "give the type of its items, as in list[int]",
    tuple: "give the type of its items, as in tuple[int, ...]",
    dict: "give the type of its items, as in dict[str, int]; what JSON could hold is Any",
    frozendict: "give the type of its items, as in frozendict[str, int]",
    frozenset: "give the type of its items, as in frozenset[str]",
    set: "give the type of its items, as in set[str]",
    memoryview: "use bytes",
    complex: "use tuple[float, float]",
}


#: An alias that mentions itself is parsed no deeper than this.
_NESTING_MAX = 50


@classes.frozen
class Parser:
    """Parses the annotation of one field.

    Attributes:
        path: the field, as ``Class.field``, for errors.
        is_message: whether a class is registered.
        variables: the shapes for the type variables of the field's class.
    """

    path: str
    is_message: Callable[[type], bool]
    variables: dict[object, Shape] = attrs.Factory(dict)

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
        elif isinstance(annotation, typing.TypeAliasType):  # `type X = ...`
            shape = self.parse(annotation.__value__, deeper)
        elif origin in (Annotated, Final):
            shape = self.parse(arguments[0], deeper)
        elif origin in (typing.Union, types.UnionType):
            members = [self.parse(argument, deeper) for argument in _join_literals(arguments)]
            shape = self._build_union(annotation, members)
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
        if isinstance(annotation, TypeVar) and annotation in self.variables:
            return self.variables[annotation]
        raise self._unsupported_error(annotation, "use a class, a union or a container of these")

    def _parse_class(self, cls: type) -> Shape:
        if cls in SCALAR_KINDS:
            return Scalar(cls)
        if cls in SCALARS:
            return Extended(cls, SCALARS[cls])
        if cls in _INSTEAD:
            raise self._unsupported_error(cls, _INSTEAD[cls])
        if issubclass(cls, Enum):
            return self._parse_enum(cls)
        if issubclass(cls, tuple) and hasattr(cls, "_fields"):
            return RecordShape(cls)
        if cls is object or self.is_message(cls) or issubclass(cls, BaseException):
            return Message((cls,))
        if _is_marker(cls):  # a dataclass with slots and no fields may be meant in either way
            return Union((Struct(cls), Message((cls,)))) if record_of(cls) else Message((cls,))
        if is_typeddict(cls) or record_of(cls):
            return Struct(cls)
        raise self._unsupported_error(
            cls,
            "use int, float, bool, str, bytes, a class of datetime, UUID, Decimal, an Enum, a "
            "NamedTuple, a TypedDict, a dataclass, attrs class or pydantic model without __del__, "
            "a @message class, or for any message of a family a base class with `__slots__ = ()` "
            "and nothing else",
        )

    def _parse_generic(
        self, annotation: object, origin: object, arguments: tuple[Any, ...], deeper: int
    ) -> Shape:
        if not arguments and isinstance(origin, type):  # as in a bare ``typing.List``
            return self._parse_class(origin)
        if origin is list or origin is set or origin is frozenset:
            element = self.parse(arguments[0], deeper)
            return Sequence(
                origin, element if origin is list else self._require_hashable(annotation, element)
            )
        if origin is tuple and len(arguments) == 2 and arguments[1] is Ellipsis:
            return Sequence(tuple, self.parse(arguments[0], deeper))
        if origin is tuple:
            return FixedTuple(tuple(self.parse(argument, deeper) for argument in arguments))
        if origin is dict or origin is frozendict:
            key, value = (self.parse(argument, deeper) for argument in arguments)
            return Mapping(self._require_hashable(annotation, key), value, origin)
        if isinstance(origin, type) and origin.__module__ != "collections.abc":
            shape = self._parse_class(origin)
            if isinstance(shape, Struct):
                return Struct(origin, tuple(self.parse(part, deeper) for part in arguments))
            return shape
        raise self._unsupported_error(
            annotation, "use list, tuple, dict, frozendict, set or frozenset"
        )

    def _parse_enum(self, enum: type[Enum]) -> Shape:
        values = [member.value for member in enum]
        scalars = {type(value) for value in values}
        if issubclass(enum, Flag) or scalars not in ({int}, {str}):
            if not enum.__members__:
                raise self._unsupported_error(enum, "use an enumeration that has members")
            return Extended(enum, members_of(enum))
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
        if Plain() in shapes and Nothing() in shapes:
            shapes.remove(Nothing())  # Any includes None
        carried: dict[str, Shape] = {}
        for shape in shapes:
            for kind in shape.kinds:
                if (other := carried.setdefault(kind, shape)) is not shape:
                    raise self._unsupported_error(
                        annotation,
                        f"{other} and {shape} are both a msgpack {kind}, and a reader could not "
                        f"tell which is meant; wrap one of them in a @message class",
                    )
        if len(shapes) > 1 and Plain() in shapes:
            raise self._unsupported_error(annotation, "Any cannot be part of a union")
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


def _join_literals(members: tuple[Any, ...]) -> list[Any]:
    """Return the members of a union, with the values of all literals in each literal."""
    literals = tuple(member for member in members if typing.get_origin(member) is Literal)
    return [Literal[literals] if member in literals else member for member in members]


def _is_marker(cls: type) -> bool:
    """Return whether ``cls`` is a marker: a base class without fields.

    Classes of the standard library (``Hashable``, ``Sized``, ...) do not represent messages.
    """
    stateless = cls.__basicsize__ == object.__basicsize__ and cls.__dictoffset__ == 0
    return stateless and cls.__module__.partition(".")[0] not in sys.stdlib_module_names
