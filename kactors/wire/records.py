"""Records: dataclasses, attrs classes, pydantic models and NamedTuples, with fields by name.

A record is the array ``[name, {field: value}, fields at their defaults, fields that are not set]``.
The third item tells a strict reader which unknown fields it may skip; the last is pydantic's. As
with `copy` and `pickle`, the constructor does not run again: it might change the values.
"""

import dataclasses
import sys
import typing
import warnings
from collections.abc import Callable, Mapping
from copy import copy, deepcopy
from decimal import Decimal
from functools import cache, cached_property
from types import MemberDescriptorType
from typing import Any, Final

import attrs
from msgpack import ExtType

from kactors.interpreter import classes
from kactors.wire.errors import EncodeError, Malformed, UnknownField, UnresolvedName
from kactors.wire.extensions import RECORD
from kactors.wire.plain import LEAVES

_EMPTY: Final = (list, dict, frozendict, set, frozenset, tuple)


@classes.frozen
class Default:
    """The default of a field: a value, or a function without arguments that makes one."""

    value: object = None
    factory: Callable[[], object] | None = None
    converter: Callable[[Any], object] | None = None

    def make(self) -> object:
        """Return the value for a field that is missing."""
        value = self.value if self.factory is None else self.factory()
        return value if self.converter is None else self.converter(value)

    def matches(self, value: object) -> bool:
        """Return whether a value is the default; factories that may have effects are not asked."""
        if self.factory is not None:
            return self.factory in _EMPTY and type(value) is self.factory and not value
        if value is self.value:
            return True
        if type(value) is not type(self.value):
            return False
        if isinstance(value, float | Decimal):  # -0.0 is equal to 0.0, and a signalling NaN raises
            return str(value) == str(self.value)
        return type(value).__hash__ is not None and value == self.value


class Record:
    """Takes the objects of a dataclass or an attrs class apart, and builds them.

    Attributes:
        defaults: for each field its default; None if it has none.
    """

    def __init__(self, cls: Any, defaults: Mapping[str, Default | None]) -> None:
        self.cls = cls
        self.defaults = defaults
        hash_code = getattr(cls.__hash__, "__code__", None)  # without slots, only this tells
        self._caches_hash = "_attrs_cached_hash" in (*dir(cls), *getattr(hash_code, "co_names", ()))
        self._other_slots = [
            name
            for base in cls.__mro__
            if "__attrs_attrs__" not in vars(base)  # the other slots of attrs are caches
            for name, slot in vars(base).items()
            if type(slot) is MemberDescriptorType and name not in defaults and name[:2] != "__"
        ]

    def encode(self, name: str, value: Any, convert: Callable[[str, Any], Any]) -> list[Any]:
        """Return the array of an object, with each field as ``convert(field, value)`` gives it.

        Raises:
            EncodeError: the object holds more or less than its fields.
        """
        if others := self._other_attributes(value):
            raise EncodeError(
                f"a {self.cls.__qualname__} has the attribute {others[0]}, which is not a field "
                "and would be lost: declare it as a field, or make it a property"
            )
        for slot in self._other_slots:
            if hasattr(value, slot):
                problem = f"the slot {self.cls.__qualname__}.{slot} is not encoded"
                warnings.warn(f"{problem}: make it a field, unless it is a cache", stacklevel=1)
        fields, at_default = {}, []
        for field, default in self.defaults.items():
            try:
                part = getattr(value, field)
            except AttributeError:
                raise EncodeError(f"{self.cls.__qualname__}.{field} has no value") from None
            fields[field] = convert(field, part)
            if default is not None and default.matches(part):
                at_default.append(field)
        return [ExtType(RECORD, name.encode()), fields, at_default, self._unset_fields(value)]

    def decode(self, raw: list[Any], convert: Callable[[str, Any], Any], *, strict: bool) -> Any:
        """Return the object of an array.

        Raises:
            Malformed: a field without a default is missing, or the array is damaged.
            UnknownField: ``strict`` is set, and an unknown field has not its default.
        """
        name = self.cls.__qualname__
        if [type(item) for item in raw[1:]] != [dict, list, list]:
            raise Malformed(f"the fields of a {name} are damaged")
        _, fields, at_default, unset = raw
        if strict and any(key not in self.defaults and key not in at_default for key in fields):
            raise UnknownField(name)
        values = {}
        for field, default in self.defaults.items():
            if field in fields:
                values[field] = convert(field, fields[field])
            elif default is not None:
                values[field] = default.make()
            else:
                raise Malformed(f"{name}.{field} is missing and has no default")
        try:
            return self._build(
                values, {key for key in values if key in fields and key not in unset}
            )
        except Exception as error:
            raise Malformed(f"{name} does not accept what was received: {error}") from error

    def _other_attributes(self, value: Any) -> list[str]:
        return [
            key
            for key in getattr(value, "__dict__", ())
            if key not in self.defaults
            and key not in ("__orig_class__", "__pydantic_private__", "_attrs_cached_hash")
            and not isinstance(getattr(self.cls, key, None), cached_property)
        ]

    def _unset_fields(self, value: Any) -> list[str]:
        del value
        return []

    def _build(self, values: dict[str, Any], given: set[str]) -> Any:
        del given
        if issubclass(self.cls, tuple):
            return tuple.__new__(self.cls, values.values())
        blank = object.__new__(self.cls)
        if self._caches_hash:
            values["_attrs_cached_hash"] = None
        for field, value in values.items():
            object.__setattr__(blank, field, value)
        return blank


class _Model(Record):
    """A pydantic model."""

    def _other_attributes(self, value: Any) -> list[str]:
        others = [*super()._other_attributes(value), *(value.model_extra or ())]
        if private := value.__pydantic_private__:
            fields = {key: part for key, part in vars(value).items() if key in self.defaults}
            fresh = self._build(copy_mutable(fields), set()).__pydantic_private__
            others += [key for key in private if key not in fresh or fresh[key] != private[key]]
        return others

    def _unset_fields(self, value: Any) -> list[str]:
        return [field for field in self.defaults if field not in value.model_fields_set]

    def _build(self, values: dict[str, Any], given: set[str]) -> Any:
        # `model_construct` would let `model_post_init` change or reject the values a second time.
        model = self.cls.__new__(self.cls)
        object.__setattr__(model, "__pydantic_fields_set__", given)
        if not self.cls.__pydantic_root_model__:
            allows_extra = self.cls.model_config.get("extra") == "allow"
            object.__setattr__(model, "__pydantic_extra__", {} if allows_extra else None)
            object.__setattr__(model, "__pydantic_private__", None)
        if self.cls.__private_attributes__ or self._other_slots:  # only that method sets them
            copies = copy_mutable(values)
            vars(model).update(values)
            model.model_post_init(None)
            # An unchanged value is kept, because a private attribute may refer to its parts.
            values |= {key: part for key, part in copies.items() if part != values[key]}
        vars(model).update(values)
        return model


def copy_mutable(value: Any) -> Any:
    """Copy the containers and mutable records in a value; `deepcopy` would be much slower."""
    kind: Any = type(value)
    if kind in (list, tuple):
        return kind(value if LEAVES.issuperset(map(type, value)) else map(copy_mutable, value))
    if kind is dict:
        return {key: copy_mutable(part) for key, part in value.items()}
    if kind is frozendict:
        return frozendict(copy_mutable(dict(value)))
    if kind.__hash__ is not None or isinstance(value, Exception):
        return value
    duplicate, record = copy(value), record_of(kind)
    for field in record.defaults if record else ():
        object.__setattr__(duplicate, field, copy_mutable(getattr(value, field)))
    return duplicate


def is_record(raw: Any) -> bool:
    """Return whether what msgpack has unpacked is the array of a record."""
    return type(raw) is list and bool(raw) and type(raw[0]) is ExtType and raw[0].code == RECORD


def is_model(cls: type) -> bool:
    """Return whether a class is a model of pydantic 2, without importing that."""
    base = getattr(sys.modules.get("pydantic.main"), "BaseModel", None)
    return base is not None and issubclass(cls, base) and hasattr(base, "model_construct")


def is_typeddict(cls: object) -> bool:
    """Return whether a class is a ``TypedDict``, also one of ``typing_extensions``."""
    return isinstance(cls, type) and issubclass(cls, dict) and hasattr(cls, "__required_keys__")


def required_keys(cls: Any) -> list[str]:
    """Return the keys that a ``TypedDict`` must have; it cannot tell itself if they are strings."""
    hints = typing.get_type_hints(cls, include_extras=True)
    marks = {
        key: typing.get_origin(hint.__origin__ if hasattr(hint, "__metadata__") else hint)
        for key, hint in hints.items()
    }
    return [
        key
        for key, mark in marks.items()
        if mark is typing.Required
        or (key in cls.__required_keys__ and mark is not typing.NotRequired)
    ]


def _record_of(cls: Any) -> Record | None:
    if hasattr(cls, "__del__"):  # it owns something, and a sender would choose what it releases
        return None
    if issubclass(cls, tuple) and hasattr(cls, "_fields"):
        known = getattr(cls, "_field_defaults", {})
        return Record(
            cls, {key: Default(known[key]) if key in known else None for key in cls._fields}
        )
    if is_model(cls):
        return _Model(cls, {key: _model_default(field) for key, field in cls.model_fields.items()})
    if cls.__new__ is not object.__new__:  # a list or an exception has more than its fields
        return None
    if attrs.has(cls):
        return Record(cls, {field.name: attrs_default(field) for field in attrs.fields(cls)})
    if dataclasses.is_dataclass(cls):
        return Record(cls, {field.name: _data_default(field) for field in dataclasses.fields(cls)})
    return None


#: Returns the `Record` of a class; None if it is of another kind.
record_of: Final[Callable[[type], Record | None]] = cache(_record_of)


def field_types(cls: Any) -> dict[str, Any]:
    """Return the annotations of a class's fields, and perhaps of other attributes.

    Raises:
        UnresolvedName: a name in one of them means nothing, or nothing yet.
    """
    try:
        if is_model(cls):
            cls.model_rebuild()  # which does nothing unless names were missing before
            return {name: field.annotation for name, field in cls.model_fields.items()}
        return typing.get_type_hints(cls)
    except NameError as error:
        raise UnresolvedName(cls.__qualname__, cls.__module__, reason=str(error)) from error


def attrs_default(field: Any) -> Default | None:
    """Return the default of a field of an attrs class, unless it depends on the other fields."""
    default = field.default
    converter = None if isinstance(field.converter, attrs.Converter) else field.converter
    if isinstance(default, attrs.Factory):  # type: ignore[arg-type] # typed as a function
        return None if default.takes_self else Default(None, default.factory, converter)
    return None if default is attrs.NOTHING else Default(default, None, converter)


def _data_default(field: "dataclasses.Field[Any]") -> Default | None:
    if type(field.default).__module__ == "pydantic.fields":  # in a dataclass of pydantic
        return _model_default(field.default)
    if field.default_factory is not dataclasses.MISSING:
        return Default(factory=field.default_factory)
    return None if field.default is dataclasses.MISSING else Default(field.default)


def _model_default(field: Any) -> Default | None:
    if field.is_required() or getattr(field, "default_factory_takes_validated_data", False):
        return None
    if field.default_factory is not None:
        return Default(factory=field.default_factory)
    return constant_default(field.default)


def constant_default(value: object) -> Default:
    """Return the default for a value; every object gets its own copy of one that is mutable."""
    try:
        hash(value)
    except TypeError:
        is_empty = type(value) in _EMPTY and not value
        return Default(factory=type(value) if is_empty else lambda: deepcopy(value))
    return Default(value)


def is_built_in(cls: type) -> bool:
    """Return whether a class is one of kactors, whose declaration the tests have checked."""
    return cls.__module__.startswith("kactors.")
