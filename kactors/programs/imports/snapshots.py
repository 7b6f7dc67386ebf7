"""A snapshot of the objects that an import has created, which puts them back into that state.

Theory of operation
===================

The garbage collector lists what each object refers to, in C and for every type. So an object has
changed if that list has, and to check that takes a hundredth of the time of another import.
Containers, classes, functions, closures and attributes are put back. State that is not a reference,
such as that of a lock or a counter, is compared separately.

A change that cannot be undone spoils the snapshot, and its modules are then not used again.
"""

import _abc  # type: ignore[import-not-found]
import _thread
import ctypes
import gc
import io
import logging
import sys
import types
from abc import ABCMeta
from collections import OrderedDict, deque
from collections.abc import Callable, Collection, Iterable, Iterator
from contextlib import suppress
from functools import cache
from itertools import chain, compress, count, filterfalse, repeat
from operator import attrgetter, length_hint, not_
from random import Random
from types import CellType, FunctionType, MemberDescriptorType, ModuleType
from typing import Any, Final, NamedTuple
from weakref import ReferenceType

_ABSENT = sentinel("_ABSENT")
_CACHED_FUNCTION: Final[Any] = type(cache(len))
#: These lead to no state of a library. The last one has the caches of ``isinstance``.
LEAVES: Final = frozenset(
    {str, bytes, int, float, bool, types.NoneType, types.CodeType, MemberDescriptorType}
    | {types.GetSetDescriptorType, ReferenceType, type(vars(Collection)["_abc_impl"])}
)
_IMMUTABLE: Final = frozenset(
    {tuple, frozenset, property, types.UnionType, types.GenericAlias, types.MethodType}
)
_OF_FUNCTIONS: Final = (
    "__code__",
    "__defaults__",
    "__kwdefaults__",
    "__annotations__",
    "__doc__",
    "__name__",
    "__qualname__",
    "__module__",
    "__dict__",
)
#: A bounded cache refers to the key, the result and the type of each of its entries.
_OF_CACHE_ENTRY: Final = 3
_POINTER: Final = ctypes.sizeof(ctypes.c_void_p)
#: The number of objects that are compared in one call.
_GROUP: Final = 128
#: The number of times that finalizers may change again what was put back.
_ROUNDS: Final = 4


class _Kind(NamedTuple):
    """The functions that save the references of a type's objects, and put them back."""

    save: Callable[[Any], Any]
    put_back: Callable[[Any, Any], object]


class Snapshot:
    """The state of all new objects that some modules lead to.

    Args:
        roots: further objects that the import has filled.
        older: the result of `gc.get_objects` before the import.

    Attributes:
        objects: those that it restores.
        is_spoiled: whether a change could not be undone.
    """

    def __init__(
        self, modules: Collection[ModuleType], roots: Iterable[object], older: Iterable[object]
    ) -> None:
        self.is_spoiled = False
        self.objects = objects = list(_created(modules, roots, older))
        keys = list(map(id, map(type, objects)))  # a metaclass may define no hash
        kinds = dict(zip(keys, objects, strict=True))
        readers = {key: hidden_state_reader(one) for key, one in kinds.items()}
        pairs = list(zip(keys, objects, strict=True))
        self._hidden = [(one, read, read(one)) for key, one in pairs if (read := readers[key])]
        self._kinds = {key: _kind_of(type(one)) for key, one in kinds.items()}
        self._saved = [self._kinds[key].save(one) for key, one in pairs]
        # The order of a set depends on how it was filled, so refill it now, as a restore will.
        for one, saved in zip(objects, self._saved, strict=True):
            if issubclass(type(one), set):
                _refill(set, one, saved[0])
        # The dictionary of a class has to be changed through the class, which caches its entries.
        classes = [one for one in objects if issubclass(type(one), type)]
        self._classes = {id(gc.get_referents(vars(one))[0]): one for one in classes}
        # A class of a dead process that something keeps alive would show in `__subclasses__`.
        self._hidden.append((classes, _subclasses, _subclasses(classes)))
        self._referents = list(map(gc.get_referents, objects))
        # With marks in between, or an item could move from one list to the next unnoticed.
        marked = [*chain.from_iterable(zip(objects, repeat((_ABSENT,))))]
        groups = (marked[start : start + 2 * _GROUP] for start in range(0, len(marked), 2 * _GROUP))
        self._groups = [(group, addresses_in(gc.get_referents(*group))) for group in groups]
        # The references show neither the names in a dictionary nor which slots are empty.
        tables = [one for one in objects if type(one) is dict and one]
        self._hidden.append((tables, _last_keys, _last_keys(tables)))
        for one, saved in zip(objects, self._saved, strict=True):
            if len(saved) > 1 and type(one) is not FunctionType and id(_ABSENT) in map(id, saved):
                self._hidden.append((one, self._empty_slots, self._empty_slots(one)))
        self._changed_before: set[int] = set()

    def collect_and_restore(self) -> None:
        """Collect the garbage of a process that has used the modules, and undo all its changes.

        Taking an object out of a library may run its finalizer, which may change the library again.
        The usual changes are undone first, so that one comparison of everything is mostly enough.
        """
        changed = sorted(self._changed_before)
        for _ in range(_ROUNDS):
            self._put_back(changed)
            gc.collect()
            if not (changed := list(self._changed())):
                break
            self._changed_before.update(changed)
        self.is_spoiled = bool(changed) or any(
            read(one) != state for one, read, state in self._hidden
        )

    def _changed(self) -> Iterator[int]:
        for start, (group, addresses) in zip(count(step=_GROUP), self._groups):
            if addresses_in(gc.get_referents(*group)) != addresses:
                yield from filter(self._has_changed, range(start, start + len(group) // 2))

    def _empty_slots(self, one: Any) -> list[bool]:
        return [value is _ABSENT for value in self._kinds[id(type(one))].save(one)]

    def _has_changed(self, index: int) -> bool:
        referents = gc.get_referents(self.objects[index])
        return addresses_in(referents) != addresses_in(self._referents[index])

    def _put_back(self, indexes: Iterable[int]) -> None:
        kept = []  # no finalizer may meet a container that is half filled
        for index in filter(self._has_changed, indexes):
            one, saved = self.objects[index], self._saved[index]
            kept.append(gc.get_referents(one))
            with suppress(Exception):  # the next comparison shows it
                if id(one) in self._classes:
                    _put_class_back(self._classes[id(one)], saved[0])
                else:
                    self._kinds[id(type(one))].put_back(one, saved)


def addresses_in(items: list[Any]) -> bytes:
    """Return the array of pointers in a list.

    To compare the lists themselves would take equal objects for the same, and a loop over their
    items would double the time of a comparison.
    """
    array = ctypes.c_void_p.from_address(id(items) + list.__basicsize__ - 2 * _POINTER)
    return ctypes.string_at(array, len(items) * _POINTER)


def _subclasses(classes: list[type]) -> list[type]:
    return [*chain.from_iterable(map(type.__subclasses__, classes))]


def _last_keys(tables: list[dict[Any, Any]]) -> bytes:
    """Return the addresses of the last keys; if a key takes the place of another, it comes last."""
    return addresses_in(list(map(next, map(reversed, tables))))


def _created(
    modules: Collection[ModuleType], roots: Iterable[object], older: Iterable[object]
) -> Iterator[Any]:
    """Yield the mutable objects of an import, in a form in which reading does not change them."""
    pending: list[Any] = [*modules, *roots]
    new = set(map(id, gc.get_objects())).difference(map(id, older)).union(map(id, pending))
    # Shared modules and loggers may be new, too. And the collector does not list a dictionary of
    # texts, so the age of that is unknown.
    own, seen = set(map(id, modules)), set(map(id, logging.root.manager.loggerDict.values()))
    for module in tuple(sys.modules.values()):
        if id(module) not in own and issubclass(type(module), ModuleType):
            variables = _attributes(module)
            seen.update(map(id, (module, variables, *variables.values())))
    seen -= own
    leaves, immutable = set(map(id, LEAVES)), set(map(id, _IMMUTABLE))
    while pending:
        # Level by level, so that most objects are dropped without a step of Python.
        is_leaf = map(leaves.__contains__, map(id, map(type, pending)))
        pending = list(compress(pending, map(not_, is_leaf)))
        level, opened, pending = dict(zip(map(id, pending), pending, strict=True)), [], []
        owned: list[Any] = []
        for key in filterfalse(seen.__contains__, level):
            one = level[key]
            kind = type(one)
            is_class = issubclass(kind, type)  # `isinstance` would ask a proxy for its class
            if key not in new and (is_class or gc.is_tracked(one)):
                continue
            # Python creates these dictionaries only when they are asked for.
            if kind is FunctionType:
                owned += one.__dict__, one.__annotations__
            elif kind.__dictoffset__ and not is_class:
                owned.append(_attributes(one))
            if kind is _CACHED_FUNCTION and (size := one.cache_info()).maxsize is not None:
                # Only the entries, which come first; the dictionary has to agree with a list in C.
                pending += gc.get_referents(one)[: _OF_CACHE_ENTRY * size.currsize]
            else:
                opened.append(one)
            if id(kind) not in immutable:
                yield one
        seen.update(level)
        new.update(map(id, owned))
        pending += owned + gc.get_referents(*opened)


def _attributes(one: object) -> Any:
    try:
        return object.__getattribute__(one, "__dict__")
    except Exception:  # noqa: BLE001 - a proxy may have a property of that name
        return {}


def _kind_of(kind: type) -> _Kind:
    if kind is FunctionType:
        return _Kind(attrgetter(*_OF_FUNCTIONS), _put_function_back)
    if kind is _CACHED_FUNCTION:
        return _Kind(lambda _: (), lambda function, _: function.cache_clear())
    if kind is dict:  # half of all objects
        return _Kind(lambda one: (one.copy(),), lambda one, saved: _refill(dict, one, saved[0]))
    bases = (OrderedDict, dict, list, set, deque)
    base: Any = next((base for base in bases if issubclass(kind, base)), None)
    owners = (vars(owner) for owner in kind.__mro__ if "__slots__" in vars(owner))
    values = (value for own in owners for value in own.values())
    slots: list[Any] = [value for value in values if type(value) is MemberDescriptorType]
    slots += [vars(CellType)["cell_contents"]] if kind is CellType else []
    if not issubclass(kind, type):  # `threading.local` exchanges its whole dictionary
        places = (vars(owner).get("__dict__") for owner in kind.__mro__)
        slots += [place for place in places if type(place) is types.GetSetDescriptorType][:1]

    def save(one: Any) -> tuple[Any, ...]:
        content = base and (
            dict(base.items(one)) if issubclass(base, dict) else [*base.__iter__(one)]
        )
        return (content, *[_value_in(slot, one) for slot in slots]) if slots else (content,)

    def put_back(one: Any, saved: tuple[Any, ...]) -> None:
        if base is not None:
            _refill(base, one, saved[0])
        for slot, value in zip(slots, saved[1:], strict=True):
            if _value_in(slot, one) is not value:
                slot.__delete__(one) if value is _ABSENT else slot.__set__(one, value)

    return _Kind(save, put_back)


def _value_in(slot: Any, owner: object) -> object:
    try:
        return slot.__get__(owner)
    except AttributeError, ValueError:  # the second for a cell
        return _ABSENT


def _refill(base: Any, container: Any, content: Any) -> None:
    base.clear(container)
    if base is OrderedDict:  # whose `update` would call the methods of a subclass
        for key, value in content.items():
            base.__setitem__(container, key, value)
    else:
        (base.update if base in (dict, set) else base.extend)(container, content)


def _put_class_back(kind: type, entries: dict[str, Any]) -> None:
    for name in vars(kind).keys() - entries.keys():
        type.__delattr__(kind, name)
    for name, value in entries.items():
        if vars(kind).get(name, _ABSENT) is not value:
            type.__setattr__(kind, name, value)


def _put_function_back(function: FunctionType, values: tuple[Any, ...]) -> None:
    for name, value in zip(_OF_FUNCTIONS, values, strict=True):
        setattr(function, name, value)


def hidden_state_reader(one: Any) -> Callable[[Any], object] | None:
    """Return a function that gives the state of such objects that is not in their references."""
    kind = type(one)
    if issubclass(kind, ABCMeta):
        return lambda abstract: _abc._get_dump(abstract)[0]  # the registered classes
    if kind is count:
        return repr
    if kind is types.GeneratorType:
        return lambda generator: generator.gi_frame and generator.gi_frame.f_lasti
    if issubclass(kind, Random):
        return Random.getstate
    if kind is _thread.LockType:
        return _thread.LockType.locked
    if issubclass(kind, io.StringIO | io.BytesIO):
        return lambda file: file.closed or (file.tell(), file.getvalue())
    if kind.__module__ == "builtins" and hasattr(kind, "__length_hint__"):
        return length_hint
    with suppress(TypeError, ValueError, BufferError), memoryview(one):
        return lambda buffer: memoryview(buffer).tobytes()
    return None
