"""The state that programs leave in the packages that they share.

A copy is kept of each container that a package's modules lead to. A comparison then finds:

- code of a program, such as a listener or a replaced function, and a counter or a setting of a
  module or a class. These are put back when the last program has ended. Until then the programs
  meet each other's changes, which gives a warning;
- a list that has grown, a flag, the attribute of an object, and a random generator. Other
  state of the package may depend on these, so they stay, and give a warning;
- anything else, which is taken for a cache.
"""

import gc
import pickle
import sys
from collections import deque
from collections.abc import Collection, Iterable, Iterator
from contextlib import contextmanager, suppress
from functools import partial
from itertools import count
from operator import is_
from random import Random
from types import CellType, FunctionType, MethodType, ModuleType
from typing import Any, Final, NamedTuple
from weakref import WeakKeyDictionary, WeakSet, WeakValueDictionary

from kactors.evidence.notice import Notice
from kactors.programs.errors import AS_EXECUTABLE
from kactors.runtime.frames import is_users_module

_ABSENT = sentinel("_ABSENT")
_NO_ATTRIBUTES: Final[dict[str, Any]] = {}
_COLLECTIONS: Final = (list, deque, set)
_PLAIN: Final = (bool, int, float, str, bytes)
_WRAPPERS: Final = (tuple, partial, MethodType, CellType, staticmethod, classmethod, property)
_HOLDERS: Final = ("weakref", "_weakrefset", "collections", "types")
"""The modules of the standard library whose objects only hold others."""
_STATELESS: Final = (".models.", ".model.")
_SAME_IN_EACH_LIFE: Final = "._classes"
"""The registry of protobuf, which gives each import of a generated module the same classes."""
_DEPTH: Final = 5


class _Change(NamedTuple):
    """A changed entry of a dictionary or a class, or an item that a collection has gained."""

    place: str
    container: Any
    key: Any
    old: Any
    new: Any


class _Package:
    """The containers of a shared package, and their changes since the first program began."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.changes: list[_Change] = []
        self.is_importing = False
        self._copies: list[tuple[str, Any, Any, list[Any], list[Any]]] = []
        self._opaque: dict[int, tuple[str, Any, object]] = {}
        self._seen: dict[int, object] = {}
        self._unpatched: dict[tuple[int, str], object] = {}

    def watch(self, roots: Iterable[tuple[str, Any]]) -> None:
        """Copy the containers that some objects lead to, without leaving the package."""
        pending, seen = list(roots), self._seen
        of_python = set(map(id, vars(sys).values()))
        while pending:
            place, value = pending.pop()
            kind = type(value)
            if (
                kind is FunctionType
                or kind in _PLAIN
                or id(value) in seen
                or id(value) in of_python
            ):
                continue
            seen[id(value)] = value
            if issubclass(kind, dict) or (issubclass(kind, type) and self._owns(value)):
                entries = vars(value) if issubclass(kind, type) else dict.copy(value)
                view = dict.values(value) if issubclass(kind, dict) else entries.values()
                self._copies.append((place, value, view, list(entries), list(view)))
                pending += [
                    (f"{place}.{key}" if type(key) is str else place, item)
                    for key, item in entries.items()
                    if not _is_special(key)
                ]
            elif kind in _COLLECTIONS:
                self._copies.append((place, value, value, [], list(value)))
                pending += [(place, item) for item in value]
            elif kind in (WeakKeyDictionary, WeakSet, WeakValueDictionary):
                pending.append((place, value.data))  # the other attributes are bookkeeping
            elif (state := self._state_in_c(value)) is not None:
                self._opaque[id(value)] = (place, value, state)
            elif kind is tuple or self._owns(kind) or kind.__module__ in _HOLDERS:
                pending.append((place, _attributes_of(value)))
                pending += [(place, item) for item in gc.get_referents(value)]

    def _owns(self, kind: type) -> bool:
        return str(getattr(kind, "__module__", "")).partition(".")[0] == self.name

    def _state_in_c(self, value: Any) -> object:
        """Return the state of a counter, or of a random generator such as numpy's; else None."""
        kind = type(value)
        if kind is count:
            return repr(value)
        if kind is Random:
            return hash(value.getstate())
        if self._owns(kind) and "get_state" in vars(kind):
            with suppress(Exception):
                return pickle.dumps(value.get_state())
        return None

    def compare(self) -> list[_Change]:
        """Return the changes since the last comparison."""
        changes: list[_Change] = []
        for place, container, view, keys, values in self._copies:
            if len(view) == len(values) and all(map(is_, view, values, strict=False)):
                continue
            if view is container:
                # A list that only exchanges its items is a cache.
                added = len(view) - len(values)
                known = set(map(id, values))
                new = [item for item in view if id(item) not in known] or list(view)[len(values) :]
                changes += [
                    _Change(place, container, None, _ABSENT, item) for item in new if added > 0
                ]
            else:
                now = dict(vars(container)) if isinstance(container, type) else dict.copy(container)
                before = dict(zip(keys, values, strict=True))
                changes += [
                    _Change(f"{place}.{key}" if type(key) is str else place, container, key, *pair)
                    for key in before | now
                    if not is_(*(pair := (before.get(key, _ABSENT), now.get(key, _ABSENT))))
                    and not _is_special(key)
                ]
                keys[:] = now
            values[:] = view
        return changes

    def compare_generators(self) -> list[_Change]:
        """Return the counters and random generators that were used since the last comparison."""
        changes = []
        for number, (place, value, old) in self._opaque.items():
            if (state := self._state_in_c(value)) != old:
                self._opaque[number] = (place, value, state)
                changes.append(_Change(place, None, None, old, state))
        return changes

    def collect(self) -> None:
        """Add the changes of programs; a return to the value before a patch is the test's own."""
        self.changes += [
            change
            for change in self.compare()
            if self._unpatched.get((id(change.container), change.key), self) is not change.new
        ]

    def accept(self, *, as_patches: bool = False) -> None:
        """Take the present state for the one that programs begin with."""
        changes = self.compare()
        for change in filter(_is_global, changes if as_patches else ()):
            self._unpatched.setdefault((id(change.container), change.key), change.old)
        self.watch((change.place, change.new) for change in changes)


_packages: Final[dict[str, _Package]] = {}
caches: Final[set[tuple[int, str]]] = set()
"""The variables that `kactors.programs.patches.caches` resets, with their owners' addresses."""


def _is_special(key: object) -> bool:
    return type(key) is str and key.startswith("__") and key.endswith("__")


def _attributes_of(value: object) -> Any:
    """Return the same as `vars`, but without running code of a proxy or a lazy module."""
    try:
        return object.__getattribute__(value, "__dict__")
    except AttributeError, TypeError:
        return _NO_ATTRIBUTES


def _package_of(module: str) -> _Package:
    top = module.partition(".")[0]
    return _packages.get(top) or _packages.setdefault(top, _Package(top))


def _roots(names: Iterable[str]) -> Iterator[tuple[str, Any]]:
    for name in names:
        module = sys.modules.get(name)
        is_module = issubclass(type(module), ModuleType)  # a stub may be any object
        if is_module and not any(part in name for part in _STATELESS):
            yield name, _attributes_of(module)


def begin(modules: Iterable[str]) -> None:
    """Take note of the state of shared modules, which the test may have patched deliberately."""
    for package in _packages.values():
        package.accept(as_patches=True)
    for name, namespace in _roots(modules):
        if id(namespace) not in (package := _package_of(name))._seen:
            package.watch([(name, namespace)])


def note_generators(*, by_programs: bool) -> None:
    """Take note of who has used generators since the last call; test plugins often seed them."""
    for package in _packages.values():
        if package._opaque and (changes := package.compare_generators()) and by_programs:
            package.changes += changes


@contextmanager
def importing(module: str) -> Iterator[None]:
    """Import a shared module; it stays, and so must what it registers with its package."""
    package = _package_of(module)
    if package.is_importing:
        yield
        return
    package.collect()
    package.changes += package.compare_generators()
    package.is_importing, before = True, set(sys.modules)
    try:
        yield
    finally:
        package.is_importing = False
        package.accept()
        package.compare_generators()
        new = (name for name in tuple(sys.modules) if name not in before or name == module)
        package.watch(_roots(name for name in new if name.partition(".")[0] == package.name))


def review(own: Collection[str], *, is_alone: bool, undo: bool) -> list[Notice]:
    """Return a warning for each package with changes that other lives or programs will meet.

    Args:
        own: the names of the programs' own modules.
        is_alone: whether only one program has run at a time.
        undo: whether the last program has ended, so that their code can be taken out.
    """
    warnings = []
    for package in _packages.values():
        package.collect()
        places = [change.place for change in package.changes if _lasts(change, own, is_alone)]
        if places:
            text = (
                f"{package.name} cannot be imported afresh, so other programs and later runs "
                f"see a program's change of {min(places)}, and runs may not repeat: run the "
                f"program {AS_EXECUTABLE}."
            )
            warnings.append(Notice("may-not-repeat", text, package=package.name))
        if undo:
            for change in reversed(package.changes):
                if _is_code(change, own) or _is_setting(change):
                    _undo(change)
            if package.changes:
                package.changes.clear()
                package.compare()
    return warnings


def has_code_of(own: Collection[str]) -> bool:
    """Return whether programs with some modules have left code in a shared package."""
    for package in _packages.values():
        package.collect()
    changes = (change for package in _packages.values() for change in package.changes)
    return any(_is_code(change, own) for change in changes)


def _lasts(change: _Change, own: Collection[str], is_alone: bool) -> bool:
    if type(change.container) in _COLLECTIONS and id(change.new) not in map(id, change.container):
        return False
    if change.place.startswith("google.protobuf.") and change.place.endswith(_SAME_IN_EACH_LIFE):
        return False
    if _is_code(change, own):
        # No other program has the key of an entry in a cache of classes.
        return not is_alone and _leads_to(own, change.new) and not _leads_to(own, change.key)
    if (id(change.container), change.key) in caches or (is_alone and _is_setting(change)):
        return False
    return type(change.container) in {list, deque} or _is_plain(change)


def _is_plain(change: _Change) -> bool:
    return type(change.old) in _PLAIN and type(change.new) in _PLAIN and change.old != change.new


def _is_global(change: _Change) -> bool:
    owner = change.container
    return isinstance(owner, type) or (isinstance(owner, dict) and "__spec__" in owner)


def _is_setting(change: _Change) -> bool:
    return _is_global(change) and _is_plain(change) and type(change.old) is not bool


def _is_code(change: _Change, own: Collection[str]) -> bool:
    is_patch = _is_global(change) and callable(change.old) and not is_stand_in(change.old)
    return is_patch or _leads_to(own, change.new) or _leads_to(own, change.key)


def is_stand_in(value: Any) -> bool:
    """Return whether a value in a library is a test's mock or function, which the test removes."""
    kind = type(value)
    if kind is FunctionType:
        return is_users_module(value.__globals__)
    return kind.__module__ == "unittest.mock"


def _leads_to(own: Collection[str], value: Any, depth: int = _DEPTH) -> bool:
    """Return whether a value is or wraps a function, a class or an object of a program."""
    kind = type(value)
    if kind is FunctionType:
        if value.__globals__.get("__name__") in own:
            return True
        parts = value.__closure__ or ()
    elif str(getattr(value if issubclass(kind, type) else kind, "__module__", "")) in own:
        return True
    elif kind in _WRAPPERS or kind in _COLLECTIONS or kind is dict:
        parts = gc.get_referents(value)
    elif str(kind.__module__).partition(".")[0] in _packages:
        # Such as a listener; not all attributes, which would lead everywhere.
        attributes = _attributes_of(value).values()
        parts = [part for part in attributes if type(part) in {FunctionType, MethodType, partial}]
    else:
        return False
    return depth > 0 and any(_leads_to(own, part, depth - 1) for part in parts)


def _undo(change: _Change) -> None:
    _, container, key, old, new = change
    with suppress(Exception):  # it may be gone already
        if type(container) in _COLLECTIONS:
            container.remove(new)
        elif isinstance(container, type):
            delattr(container, key) if old is _ABSENT else setattr(container, key, old)
        elif old is _ABSENT:
            del container[key]
        else:
            container[key] = old
