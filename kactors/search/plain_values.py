"""Schedules of any class as plain values for JSON, and back.

Each value that JSON lacks becomes an object with one of the keys in `_COLLECTIONS`, or with
``class``. Only classes of data are created again: those of attrs, dataclasses, named tuples and
enumerations.
"""

import dataclasses
from collections.abc import Callable, Mapping
from enum import Enum
from functools import reduce
from importlib import import_module
from pathlib import Path
from pkgutil import resolve_name
from types import ModuleType
from typing import Any, Final

import attrs

from kactors.faults import FaultPlan
from kactors.faults.text import from_plain, to_plain

_COLLECTIONS: Final[Mapping[str, Callable[[Any], Any]]] = {
    "list": list,
    "set": set,
    "frozenset": frozenset,
    "dict": dict,
    "bytes": bytes,
}
_RAFT: Final = "kactors.testing.raft"
#: The modules that files of 0.2 name, with the present places of their classes.
_MODULES_OF_0_2: Final = {
    f"{_RAFT}.knobs": f"{_RAFT}.schedules.knobs",
    f"{_RAFT}.schedule": f"{_RAFT}.schedules.schedule",
}
#: The classes whose fields differ between the releases, each with a function that takes any.
_READERS: Final = {
    f"{_RAFT}.schedules.schedule:Kind": f"{_RAFT}.saved_schedule:saved_kind",
    f"{_RAFT}.schedules.schedule:Schedule": f"{_RAFT}.saved_schedule:schedule_without_texts",
}


def as_plain(value: Any, home: ModuleType) -> Any:
    """Return a value as data for JSON.

    Args:
        home: the module of the subject. Its classes are written without it, because a script has
            another name when it is imported.

    Raises:
        TypeError: the value has a part that is not data, such as a function.
    """
    cls = type(value)
    if value is None or cls in {bool, int, float, str}:
        return value
    if cls is tuple:
        return [as_plain(part, home) for part in value]
    if cls in _COLLECTIONS.values():
        parts = [as_plain(part, home) for part in (value.items() if cls is dict else value)]
        return {cls.__name__: sorted(parts, key=repr) if cls in {set, frozenset} else parts}
    if isinstance(value, Path):
        return {"path": str(value)}
    if isinstance(value, FaultPlan):
        return {"plan": to_plain(value)}
    arguments = _arguments_of(cls)
    if arguments is None or "<locals>" in cls.__qualname__:
        raise TypeError(f"{cls.__qualname__} is not a data class at the top level of a module")
    module = "" if import_module(cls.__module__) is home else cls.__module__
    fields = {argument: as_plain(getattr(value, name), home) for argument, name in arguments}
    return {"class": f"{module}:{cls.__qualname__}", "fields": fields}


def from_plain_value(plain: Any, home: ModuleType) -> Any:
    """Return the value that `as_plain` has described; malformed data raises any exception."""
    if isinstance(plain, list):
        return tuple(from_plain_value(part, home) for part in plain)
    if not isinstance(plain, dict):
        return plain
    if "class" not in plain:
        ((kind, content),) = plain.items()
        if kind in _COLLECTIONS:
            return _COLLECTIONS[kind](from_plain_value(content, home))
        return Path(content) if kind == "path" else from_plain(plain["plan"])
    create = _constructor_of(plain["class"], home)
    return create(**{key: from_plain_value(field, home) for key, field in plain["fields"].items()})


def _constructor_of(saved_name: str, home: ModuleType) -> Callable[..., Any]:
    """Return the function that creates an instance of a class from its saved fields."""
    module, _, name = saved_name.partition(":")
    module = _MODULES_OF_0_2.get(module, module)
    if reader := _READERS.get(f"{module}:{name}"):
        read: Callable[..., Any] = resolve_name(reader)
        return read
    cls: Any = reduce(getattr, name.split("."), import_module(module) if module else home)
    if not isinstance(cls, type) or _arguments_of(cls) is None:
        raise TypeError(f"{saved_name} is not a data class")
    return cls


def _arguments_of(cls: type) -> list[tuple[str, str]] | None:
    """Return the arguments of a class of data, each with its attribute; None for other classes."""
    if issubclass(cls, Enum):
        return [("value", "value")]
    if attrs.has(cls):
        return [(field.alias, field.name) for field in attrs.fields(cls) if field.init]
    if dataclasses.is_dataclass(cls):
        return [(field.name, field.name) for field in dataclasses.fields(cls) if field.init]
    if issubclass(cls, tuple) and hasattr(cls, "_fields"):
        return [(name, name) for name in cls._fields]
    return None
