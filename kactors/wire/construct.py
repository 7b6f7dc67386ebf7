"""Fast construction of frozen objects.

The ``__init__`` of a frozen attrs class calls ``object.__setattr__`` for every field, which would
take more than half of the time to decode a small message. A *twin* has the same bases and the same
slots, but is mutable: its fields are set first, and then its class is changed to the real one.
Python allows that if both classes have the same memory layout.
"""

from collections.abc import Callable
from typing import Any, Generic

import attrs

from kactors.wire.source import Source


def maker[T](cls: type[T]) -> Callable[..., T]:
    """Return a function that creates objects of a class faster than its constructor.

    It takes the values of all fields by position, without defaults. This is for code that creates
    thousands of objects per second, and for classes with slots and without weak references.
    """
    twin = twin_of(cls)
    if twin is None:
        return cls
    source = Source(f"make {cls.__module__}.{cls.__qualname__}")
    names = [field.name for field in attrs.fields(cls)]  # type: ignore[arg-type]
    lines = [f"def make({', '.join(names)}):", f"    blank = {source.name('Twin', twin)}()"]
    lines += [f"    blank.{name} = {name}" for name in names]
    lines += [f"    blank.__class__ = {source.name('cls', cls)}", "    return blank"]
    make: Callable[..., Any] = source.function("make", lines)
    return make


def twin_of(cls: type) -> type | None:
    """Return a mutable class with the same layout; ``None`` if the constructor is required.

    That is so if the constructor does more than setting the fields, and for unusual classes in
    which the twin could be noticed.
    """
    if not only_sets_fields(cls) or _watches_subclasses(cls):
        return None
    namespace = {
        "__orig_bases__": cls.__dict__.get("__orig_bases__", cls.__bases__),
        "__slots__": cls.__dict__.get("__slots__", ()),
        "__init__": object.__init__,
        "__setattr__": object.__setattr__,
        "__module__": cls.__module__,
        "__qualname__": cls.__qualname__,
        "__doc__": f"A `{cls.__qualname__}` that may still be written to.",
    }
    try:
        twin = type(cls.__name__, cls.__bases__, namespace)
        twin().__class__ = cls
    except TypeError:
        return None
    return twin


def only_sets_fields(cls: type) -> bool:
    """True if the constructor of an attrs class only sets fields."""
    hooks = ("__attrs_pre_init__", "__attrs_post_init__")
    if any(hasattr(cls, hook) for hook in hooks):
        return False
    return all(
        attribute.validator is None and attribute.converter is None
        for attribute in attrs.fields(cls)
    )


def _watches_subclasses(cls: type) -> bool:
    ordinary = (object, Generic)
    bases = [base for base in cls.__mro__[1:] if base not in ordinary]
    return (
        type(cls) is not type
        or issubclass(cls, BaseException)
        or any("__init_subclass__" in vars(base) for base in bases)
    )
