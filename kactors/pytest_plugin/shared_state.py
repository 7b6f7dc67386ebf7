"""Notices when a run of a test changes objects that the next run would meet."""

import gc
import sys
from collections.abc import Callable, Iterable
from functools import lru_cache
from types import FrameType, FunctionType, ModuleType
from typing import Any, Final

from kactors.programs.imports.snapshots import LEAVES, addresses_in, hidden_state_reader
from kactors.runtime.frames import is_users_module

#: The objects of these packages change in every run, and are no state of a test.
_TOOLS: Final = frozenset(
    {"_frozen_importlib", "_pytest", "kactors", "logging", "pluggy", "pytest", "typing"}
)
_ENDS: Final = frozenset(map(id, (*LEAVES, FrameType)))  # a metaclass may define no hash


class SharedState:
    """Objects, and what they referred to at the latest call of `watch`.

    It compares as `kactors.programs.imports.snapshots` does, but puts nothing back.
    """

    def __init__(self) -> None:
        self._seen: dict[int, object] = {id(one): one for one in (sys.modules, __builtins__)}
        self._objects: list[Any] = []
        self._referents: list[Any] = []
        self._hidden: list[tuple[Callable[[Any], object], Any]] = []
        self._readings: list[object] = []

    def watch(self, roots: Iterable[object]) -> None:
        """Accept all changes so far, and add what some objects lead to."""
        pending = [root for root in roots if id(root) not in self._seen]
        if self.has_changed():
            pending += gc.get_referents(*self._objects)
        elif not pending:
            return
        while pending:
            one = pending.pop()
            if id(type(one)) in _ENDS or id(one) in self._seen:
                continue
            self._seen[id(one)] = one
            if type(one) is FunctionType:  # not its globals, which may be those of a library
                pending += one.__closure__, one.__defaults__, one.__kwdefaults__, vars(one)
            elif _is_state(one):
                self._objects.append(one)
                pending += gc.get_referents(one)
                if (read := hidden_state_reader(one)) is not None:
                    self._hidden.append((read, one))
        self._referents = gc.get_referents(*self._objects)
        self._readings = [read(one) for read, one in self._hidden]

    def has_changed(self) -> bool:
        """Return whether any of the objects has changed."""
        referents = gc.get_referents(*self._objects)
        if addresses_in(referents) != addresses_in(self._referents):
            return True
        return [read(one) for read, one in self._hidden] != self._readings


def _is_state(one: object) -> bool:
    kind = type(one)
    if issubclass(kind, type):  # `isinstance` would ask a proxy for its class
        module = sys.modules.get(str(vars(one).get("__module__")))
        return module is not None and _is_users(module)
    package = str(vars(kind).get("__module__")).partition(".")[0]
    return not issubclass(kind, ModuleType) and package not in _TOOLS


def _is_users(module: object) -> bool:
    return (
        type(module) is ModuleType and "__file__" in vars(module) and is_users_module(vars(module))
    )


def users_modules() -> list[ModuleType]:
    """Return the loaded modules that are not of kactors, Python or an installed package."""
    return _users_modules(tuple(map(id, sys.modules.values())))


@lru_cache(maxsize=1)
def _users_modules(_loaded: tuple[int, ...]) -> list[ModuleType]:
    return list(filter(_is_users, tuple(sys.modules.values())))
