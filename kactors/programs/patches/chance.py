"""Random numbers and identifiers of programs, from their own random stream.

Sets of asyncio are iterated in the order of creation, and not of memory addresses.
"""

import asyncio
import os
import random
import sys
import uuid
from collections.abc import Callable, Iterable, Iterator
from typing import TYPE_CHECKING, Any, Final

from kactors.programs.current import current
from kactors.programs.patches.replacing import Replacement, for_programs, replacements_in

if TYPE_CHECKING:
    from kactors.programs.thread import ProgramThread


_random_module: Any = random
_uuid_module: Any = uuid


_for_modules: Final = random.Random(0)  # noqa: S311 - no secrets
"""Serves modules while they are imported.

That happens once in a process of the machine, in whichever run comes first; the numbers of its
programs must not depend on it.
"""


def _chance_of(thread: "ProgramThread") -> random.Random:
    """Return the random stream of a program, or that for modules during an import."""
    frame = sys._getframe(2)
    while frame.f_back is not None:
        code = frame.f_code
        if code.co_name == "_load_unlocked" and "importlib" in code.co_filename:
            return _for_modules
        frame = frame.f_back
    return thread.process.random


def _simulated_method(name: str) -> Callable[..., Any]:
    def method_of_thread(thread: "ProgramThread", *arguments: Any, **options: Any) -> Any:
        return getattr(_chance_of(thread), name)(*arguments, **options)

    return method_of_thread


def _simulated_urandom(thread: "ProgramThread", size: int) -> bytes:
    return _chance_of(thread).randbytes(size)


def _simulated_seed(
    thread: "ProgramThread", generator: random.Random, a: Any = None, version: int = 2
) -> None:
    if a is None:
        chance = _chance_of(thread)
        a = (chance if chance is _for_modules else thread.process.seeds).getrandbits(64)
    _original_seed(generator, a, version)


_original_seed = random.Random.seed
_original_uuid1 = uuid.uuid1


def _simulated_uuid1(
    thread: "ProgramThread", node: int | None = None, clock_seq: int | None = None
) -> uuid.UUID:
    _uuid_module._last_timestamp = None  # kept by the module, over all runs
    chance = _chance_of(thread)
    return _original_uuid1(
        chance.getrandbits(48) if node is None else node,
        chance.getrandbits(14) if clock_seq is None else clock_seq,
    )


class _OwnChance:
    """A replacement for a random generator that a library shares among its users."""

    def __init__(self, original: random.Random) -> None:
        self._original = original

    def __getattr__(self, name: str) -> Any:
        thread = current.thread
        return getattr(self._original if thread is None else thread.process.random, name)


def replace_defaults() -> None:
    """Replace generators in default arguments, such as that of aiohttp's WebSocket writer."""
    for name in ("aiohttp._websocket.writer", "aiohttp.http_websocket"):
        writer = getattr(sys.modules.get(name), "WebSocketWriter", None)
        if writer is None:
            continue
        make: Any = writer.__init__
        for key, value in (make.__kwdefaults__ or {}).items():
            make.__kwdefaults__[key] = _per_process_generator(value)
        make.__defaults__ = tuple(
            _per_process_generator(value) for value in make.__defaults__ or ()
        )


def _per_process_generator(default: Any) -> Any:
    return _OwnChance(default) if isinstance(default, random.Random) else default


_as_completed, _all_tasks = asyncio.as_completed, asyncio.all_tasks


class _Ordered(set[Any]):
    """A set that iterates in the order of reproducible hashes."""

    def __iter__(self) -> Iterator[Any]:
        return iter(sorted(set.__iter__(self), key=hash))


def _sorted_coroutines(_: "ProgramThread", fs: Iterable[Any], **options: Any) -> Any:
    """Sort a set of coroutines by their names and arguments."""
    if isinstance(fs, set | frozenset):
        fs = sorted(fs, key=_sort_key)
    return _as_completed([asyncio.ensure_future(awaitable) for awaitable in fs], **options)


def _sort_key(coroutine: Any) -> tuple[str, str]:
    frame = getattr(coroutine, "cr_frame", None)
    if frame is None:
        return "", f"{hash(coroutine):020}" if asyncio.isfuture(coroutine) else ""
    known = [(name, repr(value)) for name, value in frame.f_locals.items()]
    simple = sorted((name, text) for name, text in known if " at 0x" not in text)
    return coroutine.__qualname__, repr(simple)


def _tasks_in_order(_: "ProgramThread", loop: Any = None) -> Any:
    return _Ordered(_all_tasks(loop))


def replacements() -> Iterator[Replacement]:
    """Yield replacements for random numbers, identifiers and the order of sets."""
    shared = _random_module._inst
    for name, function in tuple(vars(random).items()):
        if getattr(function, "__self__", None) is shared:
            yield random, name, for_programs(function, _simulated_method(name))
    yield from replacements_in(os, {"urandom": _simulated_urandom})
    yield from replacements_in(random.Random, {"seed": _simulated_seed})
    yield from replacements_in(uuid, {"uuid1": _simulated_uuid1})
    yield from replacements_in(
        asyncio, {"as_completed": _sorted_coroutines, "all_tasks": _tasks_in_order}
    )
    yield from replacements_in(
        asyncio.tasks, {"as_completed": _sorted_coroutines, "all_tasks": _tasks_in_order}
    )
