"""Sets of threads, futures and tasks, and maps of protobuf, whose order depends on addresses."""

import asyncio
import threading
from asyncio import selector_events
from collections.abc import Callable, Iterable, Iterator, MutableMapping
from concurrent import futures
from functools import partial, wraps
from typing import Any, Final
from weakref import WeakKeyDictionary, WeakSet

from kactors.programs.current import current
from kactors.programs.patches.importing import when_imported
from kactors.programs.patches.in_place import allow_changes
from kactors.programs.patches.replacing import Replacement, for_programs, replacements_in
lazy from kactors.programs.processes.thread import ProgramThread

_as_completed, _all_tasks = asyncio.as_completed, asyncio.all_tasks
_note_generator: Final[Any] = vars(asyncio.BaseEventLoop)["_asyncgen_firstiter_hook"]
_address: Final = object.__hash__


class _Ordered(set[Any]):
    """A set that iterates in the order of reproducible hashes."""

    def __iter__(self) -> Iterator[Any]:
        return iter(sorted(set.__iter__(self), key=hash))


def _sorted_coroutines(_: "ProgramThread", fs: Iterable[Any], **options: Any) -> Any:
    """Sort a set of coroutines by their names and arguments."""
    if isinstance(fs, set | frozenset):
        fs = sorted(fs, key=_sort_key)
    return _as_completed(list(map(asyncio.ensure_future, dict.fromkeys(fs))), **options)


def _sort_key(coroutine: Any) -> tuple[str, str]:
    frame = getattr(coroutine, "cr_frame", None)
    if frame is None:
        return "", f"{hash(coroutine):020}" if asyncio.isfuture(coroutine) else ""
    known = [(name, repr(value)) for name, value in frame.f_locals.items()]
    simple = sorted((name, text) for name, text in known if " at 0x" not in text)
    return coroutine.__qualname__, repr(simple)


def _tasks_in_order(_: "ProgramThread", loop: Any = None) -> Any:
    return _Ordered(sorted(_all_tasks(loop), key=hash))  # copies keep the order of collisions


class WeakList(WeakKeyDictionary[Any, None]):
    """A `WeakSet` that iterates in the order of insertion."""

    def add(self, item: object) -> None:
        """Add an item."""
        self[item] = None

    def discard(self, item: object) -> None:
        """Remove an item if it is there."""
        self.pop(item, None)


def _note_generator_in_order(_: "ProgramThread", loop: Any, generator: object) -> None:
    """Let a loop close its asynchronous generators, which cannot be given hashes, in order."""
    if isinstance(loop._asyncgens, WeakSet):
        loop._asyncgens = WeakList()
    _note_generator(loop, generator)


def _numbering(initialize: Callable[..., None]) -> Callable[..., None]:
    """Number objects at their creation, because older ones may be in sets already."""

    @wraps(initialize)
    def number_and_initialize(self: Any, *arguments: Any, **options: Any) -> None:
        if (thread := current.thread) is not None:
            vars(self).setdefault("_hash_in_program", thread.process.next_hash())
        initialize(self, *arguments, **options)

    return number_and_initialize


def _hash_by_number(self: Any) -> int:
    # A subclass may put itself into a set before it calls ``__init__``.
    number: int = vars(self).setdefault("_hash_in_program", _address(self))
    return number


def _hash_by_loop(future: Any) -> int:
    """Return the hash of a future or a task that was not created through its loop."""
    is_loop = issubclass(type(future._loop), asyncio.BaseEventLoop)  # a mock has all attributes
    if not (is_loop and hasattr(future._loop, "next_hash")):
        return _address(future)
    if not hasattr(future, "_hash"):
        future._hash = future._loop.next_hash()
    number: int = future._hash
    return number


def _sorted_keys(original: Any, _: "ProgramThread", container: object) -> Iterator[Any]:
    return iter(sorted(original(container)))


def _serialize_sorted(original: Any, _: "ProgramThread", message: object, **options: Any) -> Any:
    return original(message, **options | {"deterministic": True})


def _sort_maps_of_protobuf(extension: Any) -> None:
    """Let programs read and write the entries of a map in the order of their keys."""
    kinds: list[Any] = [*object.__subclasses__(), *MutableMapping.__subclasses__()]
    for kind in kinds:  # the extension does not export these classes
        if kind.__name__.endswith("MapContainer") and kind.__module__ == extension.__name__:
            kind.__iter__ = for_programs(kind.__iter__, partial(_sorted_keys, kind.__iter__))
    for name in ("SerializeToString", "SerializePartialToString"):
        original = getattr(extension.Message, name)
        sorting = for_programs(original, partial(_serialize_sorted, original))
        setattr(extension.Message, name, sorting)


def replacements() -> Iterator[Replacement]:
    """Yield replacements for hashes, and for the functions of sets of tasks."""
    for kind in (threading.Thread, futures.Future, selector_events._SelectorTransport):  # type: ignore[attr-defined]  # private, so not in the stubs
        yield kind, "__init__", _numbering(kind.__init__)
        yield kind, "__hash__", _hash_by_number
    when_imported("google._upb._message", _sort_maps_of_protobuf)
    allow_changes(asyncio.Future)
    yield asyncio.Future, "__hash__", _hash_by_loop
    vars(futures._base)["id"] = hash  # by which `wait` orders the locks of futures
    yield from replacements_in(
        asyncio.BaseEventLoop, {"_asyncgen_firstiter_hook": _note_generator_in_order}
    )
    yield from replacements_in(
        asyncio, {"as_completed": _sorted_coroutines, "all_tasks": _tasks_in_order}
    )
    yield from replacements_in(
        asyncio.tasks, {"as_completed": _sorted_coroutines, "all_tasks": _tasks_in_order}
    )
