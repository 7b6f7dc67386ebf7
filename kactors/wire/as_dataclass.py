"""Makes the idioms of dataclasses work in messages, which type checkers take for dataclasses.

Messages are attrs classes. The functions of `dataclasses` read the fields from a *shadow*: a real
dataclass that is made when it is first asked for.
"""

import dataclasses
import inspect
import re
import warnings
from collections.abc import Callable
from contextlib import suppress
from functools import cache, wraps
from typing import Any, Final

import attrs

from kactors.interpreter import classes
from kactors.wire.errors import DeclarationError
from kactors.wire.records import attrs_default, constant_default, copy_mutable, is_built_in

#: An annotation that is not a field; it is a string under ``from __future__ import annotations``.
_PSEUDO_FIELD: Final = re.compile(r"(?:\w+\.)?(KW_ONLY|InitVar)\b")


def define(cls: Any, **options: Any) -> Any:
    """Return an attrs class that also behaves as a dataclass; the options are those of attrs.

    Raises:
        DeclarationError: the class uses an idiom that a message cannot have.
    """
    own = _undo_dataclass(cls) if "__dataclass_params__" in vars(cls) else None
    _refuse_constructor(cls)
    if own is None:
        _refuse_dataclass_bases(cls)
    elif options.get("kw_only") and not all(cls.__dataclass_fields__[name].kw_only for name in own):
        warnings.warn(f"{cls.__qualname__} ignores kw_only: give it to @dataclass", stacklevel=3)
    if hasattr(cls, "__post_init__"):
        if getattr(cls, "__attrs_post_init__", call_post_init) is not call_post_init:
            raise DeclarationError(
                f"{cls.__qualname__} has both __post_init__ and __attrs_post_init__: keep one"
            )
        cls.__attrs_post_init__ = call_post_init
    cls = (classes if is_built_in(cls) else attrs).define(
        cls, these=own, field_transformer=_translate_fields, **options
    )
    cls.__dataclass_fields__ = _SHADOW_FIELDS
    cls.__dataclass_params__ = _SHADOW_PARAMETERS
    aliases = {field.name: field.alias for field in attrs.fields(cls) if field.name != field.alias}
    if aliases:
        cls.__init__ = _accepting_names(cls.__init__, aliases)
    return cls


def call_post_init(message: Any) -> None:
    """Stand for ``__post_init__`` under the name that attrs calls."""
    message.__post_init__()


def construct_as_sent(cls: Any, /, **values: Any) -> Any:
    """Make a received message: ``__post_init__`` may reject it, but not change it a second time."""
    message = cls(**{key: copy_mutable(value) for key, value in values.items()})
    for field in attrs.fields(cls):
        if field.alias in values and field.converter is None:
            object.__setattr__(message, field.name, values[field.alias])
    return message


def construct_as_stored(cls: Any, /, **values: Any) -> Any:
    """Make a stored message, which must stay readable whatever ``__post_init__`` says of it now."""
    if issubclass(cls, Exception):
        return construct_as_sent(cls, **values)
    if len(values) < len(attrs.fields(cls)):
        with suppress(Exception):  # it may compute the fields that were added since
            return construct_as_sent(cls, **values)
    message = object.__new__(cls)
    for field in attrs.fields(cls):
        if field.alias in values:
            value = values[field.alias]
        else:
            default = attrs_default(field)
            value = field.default.factory(message) if default is None else default.make()
        object.__setattr__(message, field.name, value)
    return message


def _undo_dataclass(cls: Any) -> dict[str, Any]:
    """Remove the methods of ``@dataclass`` that attrs makes itself; return the class's fields."""
    if not (cls.__dataclass_params__.frozen or issubclass(cls, Exception)):
        raise DeclarationError(
            f"{cls.__qualname__} is a mutable dataclass, but messages are frozen: remove "
            "@dataclass, or give it frozen=True"
        )
    for name in ("__init__", "__setattr__", "__delattr__"):
        code = getattr(vars(cls).get(name), "__code__", None)
        if code is not None and code.co_filename == "<string>":  # generated, and not the user's
            delattr(cls, name)
    fields = dataclasses.fields(cls)
    inherited = {field.name for field in getattr(cls, "__attrs_attrs__", ())}
    inherited -= inspect.get_annotations(cls).keys()
    for field in cls.__dataclass_fields__.values():
        _refuse_init_var(cls, field.name, field.type)
    return {f.name: attrs.field(default=f) for f in fields if f.name not in inherited}


def _refuse_constructor(cls: type) -> None:
    for name in ("__init__", "__new__"):
        if name in vars(cls):
            raise DeclarationError(
                f"{cls.__qualname__} has its own {name}, but a message is made from its fields "
                f"alone: use defaults, or a classmethod that computes them"
            )


def _refuse_dataclass_bases(cls: type) -> None:
    for base in cls.__mro__[1:]:
        if type(vars(base).get("__dataclass_fields__")) is dict and dataclasses.fields(base):
            missing = {field.name for field in dataclasses.fields(base)}
            missing -= {field.name for field in getattr(cls, "__attrs_attrs__", ())}
            if missing - inspect.get_annotations(cls).keys():
                raise DeclarationError(
                    f"{cls.__qualname__} would not get the fields of the dataclass "
                    f"{base.__qualname__}: declare that with @message too, or put "
                    f"@dataclass(frozen=True) below the @message of {cls.__qualname__}"
                )


def _pseudo_field(annotation: object) -> str | None:
    if isinstance(annotation, str):
        found = _PSEUDO_FIELD.match(annotation)
        return found[1] if found else None
    if annotation is dataclasses.InitVar or type(annotation) is dataclasses.InitVar:
        return "InitVar"
    return "KW_ONLY" if annotation is dataclasses.KW_ONLY else None


def _refuse_init_var(cls: type, name: str, annotation: object) -> None:
    if _pseudo_field(annotation) == "InitVar":
        raise DeclarationError(
            f"{cls.__qualname__}.{name} is an InitVar, but a message is made from its fields "
            "alone: use a classmethod that computes them"
        )


def _translate_fields(cls: type, attributes: list[Any]) -> list[Any]:
    """Return the fields for attrs, with `dataclasses.field` and ``KW_ONLY`` in its own terms."""
    fields, keywords = [], False
    for attribute in attributes:
        if _pseudo_field(attribute.type) == "KW_ONLY":
            keywords = True
            continue
        _refuse_init_var(cls, attribute.name, attribute.type)
        field = attribute.evolve(kw_only=True) if keywords else attribute
        if isinstance(field.default, dataclasses.Field):
            field = _from_data_field(field, field.default)
        if field.default is not attrs.NOTHING and not _is_factory(field.default):
            factory = constant_default(field.default).factory
            field = field if factory is None else field.evolve(default=attrs.Factory(factory))
        fields.append(field)
    return fields


def _is_factory(default: object) -> bool:
    return isinstance(default, attrs.Factory)  # type: ignore[arg-type] # typed as a function


def _from_data_field(attribute: Any, field: "dataclasses.Field[Any]") -> Any:
    default = attrs.NOTHING if field.default is dataclasses.MISSING else field.default
    if field.default_factory is not dataclasses.MISSING:
        default = attrs.Factory(field.default_factory)
    return attribute.evolve(
        default=default,
        type=attribute.type or field.type,
        init=field.init,
        repr=field.repr,
        eq=field.compare,
        hash=field.hash,
        metadata=field.metadata,
        kw_only=attribute.kw_only if field.kw_only is dataclasses.MISSING else field.kw_only,
    )


def _accepting_names(init: Callable[..., None], aliases: dict[str, str]) -> Callable[..., None]:
    """Return a constructor that takes ``_secret=`` as dataclasses do, beside attrs' ``secret=``."""

    @wraps(init)
    def construct(self: object, /, *values: object, **named: object) -> None:
        # The first spelling wins: `evolve` and `replace` append the old value under the other one.
        init(self, *values, **{aliases.get(name, name): named[name] for name in reversed(named)})

    return construct


@cache
def _shadow_of(cls: Any) -> type:
    fields = []
    for field in attrs.fields(cls):
        options = {"repr": bool(field.repr), "compare": field.eq, "kw_only": field.kw_only}
        if (default := attrs_default(field)) is not None:
            by_value = default.factory is None
            options |= (
                {"default": default.value} if by_value else {"default_factory": default.factory}
            )
        fields.append(
            (field.name, field.type, dataclasses.field(metadata=field.metadata, **options))
        )
    frozen = not issubclass(cls, Exception)
    return dataclasses.make_dataclass(cls.__name__, fields, init=False, frozen=frozen)


class _FromShadow:
    """An attribute of a class that is read from its shadow."""

    def __init__(self, name: str) -> None:
        self._name = name

    def __get__(self, _: object, cls: Any) -> Any:
        return getattr(_shadow_of(cls), self._name)


_SHADOW_FIELDS: Final = _FromShadow("__dataclass_fields__")
_SHADOW_PARAMETERS: Final = _FromShadow("__dataclass_params__")
