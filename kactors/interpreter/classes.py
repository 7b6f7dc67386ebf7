"""The decorators of attrs, with ``==``, ``hash`` and ``repr`` generated at their first call.

attrs compiles these methods when a class is defined, but a run calls hardly one in thirty. Here a
class gets stubs instead. A stub lets attrs generate the method for a twin with the same fields, and
is replaced by it. Modules that every cluster loads use these decorators; see ADR 16.
"""

from functools import partial
from typing import TYPE_CHECKING, Any, Final

import attrs

__all__ = ["define", "frozen"]

_COMPARISON: Final = frozenset({"__eq__", "__ne__", "__hash__"})
_COMPARISON_OPTIONS: Final = frozenset({"eq", "order", "unsafe_hash", "cache_hash"})


def _define(cls: Any = None, /, **options: Any) -> Any:
    """Do what `attrs.define` does. Whatever an option or the class decides is left to attrs."""
    if cls is None:
        return partial(_define, **options)
    stubs = []
    if "repr" not in options and "__repr__" not in vars(cls):
        options["repr"] = False
        stubs.append("__repr__")
    is_frozen = options.get("frozen")
    if (
        _COMPARISON_OPTIONS.isdisjoint(options)
        and _COMPARISON.isdisjoint(vars(cls))
        and cls.__ne__ is object.__ne__
        and (is_frozen or cls.__setattr__ is object.__setattr__)  # or a base may be frozen
        and not issubclass(cls, BaseException)
    ):
        options["eq"] = False
        stubs += ["__eq__", "__hash__"] if is_frozen else ["__eq__"]
        cls.__hash__ = None
    cls = attrs.define(cls, **options)
    for name in stubs:
        _add_stub(cls, name)
    return cls


def _add_stub(cls: Any, name: str) -> None:
    method: Any = None

    def stub(*arguments: Any) -> Any:
        nonlocal method
        method = method or _generate(cls, name)
        if vars(cls).get(name) is stub:  # or somebody has wrapped it
            setattr(cls, name, method)
        return method(*arguments)

    setattr(cls, name, stub)


def _generate(cls: Any, name: str) -> Any:
    """Return one method as attrs would have generated it for a class."""
    twin = attrs.define(
        type(cls.__name__, (), {"__module__": cls.__module__, "__qualname__": cls.__qualname__}),
        these={
            one.name: attrs.field(init=False, repr=one.repr, eq=one.eq_key or one.eq, hash=one.hash)
            for one in attrs.fields(cls)
        },
        slots=False,
        repr=name == "__repr__",
        eq=name == "__eq__",
        unsafe_hash=name == "__hash__",
    )
    return vars(twin)[name]


if TYPE_CHECKING:
    from attrs import define, frozen
else:
    define = _define
    frozen = partial(_define, frozen=True)
