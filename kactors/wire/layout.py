"""The layout of encoded messages: the order and shapes of fields."""

import inspect
import typing
from collections.abc import Callable, Iterator, Mapping

import attrs

from kactors.interpreter import classes
from kactors.wire.annotations import Parser
from kactors.wire.errors import DeclarationError, UnsupportedField
from kactors.wire.records import Default, attrs_default, field_types, is_model, record_of
from kactors.wire.shapes import RecordShape, Shape, Struct, parts_of


@classes.frozen
class Field:
    """One field of a message or of a NamedTuple.

    Attributes:
        name: the name of the attribute.
        argument: the name of the constructor's argument.
        keyword: whether the constructor takes it by name only.
        default: the default as text; ``None`` for a required field.
        fallback: the default itself, if it is known without an object.
        shape: the shape of its value.
        path: ``Class.field``, for errors.
    """

    name: str
    argument: str
    keyword: bool
    default: str | None
    fallback: Default | None
    shape: Shape
    path: str


@classes.frozen
class Layout:
    """The layout of a class: ``[tag, field, ...]``, without the tag for a NamedTuple.

    Attributes:
        tag: its tag, ``None`` for a NamedTuple.
        fields: the fields in wire order, which is the order of declaration, base classes first.
    """

    cls: type
    tag: str | None
    fields: tuple[Field, ...]

    @property
    def head(self) -> int:
        """The number of items before the first field."""
        return 0 if self.tag is None else 1

    @property
    def required(self) -> int:
        """The minimum number of fields, up to the last one without a default."""
        needed = (index for index, field in enumerate(self.fields, 1) if field.default is None)
        return max(needed, default=0)

    def __str__(self) -> str:
        fields = ", ".join(
            f"{field.name}: {field.shape}"
            + ("" if field.default is None else f" = {field.default}")
            for field in self.fields
        )
        return f"({fields})" if self.tag is None else f"{self.tag}({fields})"


def message_layout(cls: type, tag: str, is_message: Callable[[type], bool]) -> Layout:
    """Return the layout of an attrs class.

    Raises:
        DeclarationError: a field has no wire form, or a name in an annotation means nothing.
    """
    hints = field_types(cls)
    fields: list[Field] = []
    for attribute in attrs.fields(cls):
        field_path = f"{cls.__qualname__}.{attribute.name}"
        if not attribute.init:
            raise DeclarationError(
                f"{field_path} has init=False, but a message is made from its fields alone: "
                "make it a property"
            )
        if attribute.name not in hints:
            raise UnsupportedField(
                field_path, found="not at all", instead="annotate it with its type"
            )
        fields.append(
            Field(
                name=attribute.name,
                argument=attribute.alias or attribute.name,
                keyword=bool(attribute.kw_only),
                default=_describe_default(attribute.default),
                fallback=attrs_default(attribute),
                shape=Parser(field_path, is_message).parse(hints[attribute.name]),
                path=field_path,
            )
        )
    return Layout(cls, tag, tuple(fields))


def record_layout(cls: type, is_message: Callable[[type], bool]) -> Layout:
    """Return the layout of a NamedTuple.

    Raises:
        DeclarationError: a field has no wire form, or a name in an annotation means nothing.
    """
    hints = field_types(cls)
    names: tuple[str, ...] = getattr(cls, "_fields")  # noqa: B009 - known to tuples with names only
    defaults: Mapping[str, object] = getattr(cls, "_field_defaults")  # noqa: B009 - as above
    fields: list[Field] = []
    for name in names:
        field_path = f"{cls.__qualname__}.{name}"
        if name not in hints:
            raise UnsupportedField(field_path, found="not at all", instead="use typing.NamedTuple")
        fields.append(
            Field(
                name=name,
                argument=name,
                keyword=False,
                default=repr(defaults[name]) if name in defaults else None,
                fallback=Default(defaults[name]) if name in defaults else None,
                shape=Parser(field_path, is_message).parse(hints[name]),
                path=field_path,
            )
        )
    return Layout(cls, None, tuple(fields))


def struct_layout(struct: Struct, is_message: Callable[[type], bool]) -> Layout:
    """Return the fields of a record or a TypedDict, of which only names and shapes count.

    Raises:
        DeclarationError: a field has no wire form, or a name in an annotation means nothing.
    """
    cls, hints = struct.cls, field_types(struct.cls)
    record = record_of(cls)
    variables = _variables_by_field(cls, struct.arguments, is_message)
    fields: list[Field] = []
    for name in hints if record is None else record.defaults:
        path = f"{cls.__qualname__}.{name}"
        if name not in hints:
            raise UnsupportedField(path, found="not at all", instead="annotate it with its type")
        shape = Parser(path, is_message, variables.get(name, {})).parse(hints[name])
        fields.append(Field(name, name, True, None, None, shape, path))
    return Layout(cls, None, tuple(fields))


def _variables_by_field(
    cls: type, arguments: tuple[Shape, ...], is_message: Callable[[type], bool]
) -> dict[str, dict[object, Shape]]:
    """Return for each field what the type variables mean in the class that declares it."""
    own = dict(zip(getattr(cls, "__parameters__", ()), arguments, strict=False))
    parser = Parser(f"a base of {cls.__qualname__}", is_message, own)
    variables: dict[str, dict[object, Shape]] = {}
    for base in reversed(vars(cls).get("__orig_bases__", cls.__bases__)):
        origin = typing.get_origin(base) or base
        if isinstance(origin, type) and record_of(origin) and not is_model(origin):
            given = tuple(map(parser.parse, typing.get_args(base)))
            variables |= _variables_by_field(origin, given, is_message)
    return variables | dict.fromkeys(inspect.get_annotations(cls), own)


def inner_layouts(layout: Layout, is_message: Callable[[type], bool]) -> Iterator[Layout]:
    """Yield a layout and those of the records, NamedTuples and TypedDicts in it, at any depth.

    Raises:
        DeclarationError: a field has no wire form, or a name in an annotation means nothing.
    """
    layouts = [layout]
    seen: set[Shape] = set()
    for outer in layouts:
        yield outer
        for part in (part for field in outer.fields for part in parts_of(field.shape)):
            # A generic class may mention itself with ever longer arguments.
            if isinstance(part, Struct | RecordShape) and part not in seen and len(seen) < 200:
                seen.add(part)
                layouts.append(
                    struct_layout(part, is_message)
                    if isinstance(part, Struct)
                    else record_layout(part.cls, is_message)
                )


def _describe_default(default: object) -> str | None:
    if default is attrs.NOTHING:
        return None
    if isinstance(default, attrs.Factory):  # type: ignore[arg-type] # typed as a function
        factory = default.factory  # type: ignore[attr-defined] # as above
        return f"{getattr(factory, '__qualname__', factory)}()"
    return repr(default)
