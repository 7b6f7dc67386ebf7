"""Random numbers and identifiers of programs, from their own random stream."""

import os
import random
import uuid
from collections.abc import Callable, Iterator
from functools import partial
from inspect import unwrap
from types import FunctionType, ModuleType
from typing import Any, Final
from weakref import WeakKeyDictionary, WeakSet

from kactors.programs.current import current
from kactors.programs.patches.caches import note_callers, shared_import
from kactors.programs.patches.importing import when_imported
from kactors.programs.patches.replacing import Replacement, for_all_code, replacements_in
from kactors.runtime.random import stream
lazy from kactors.programs.processes.thread import ProgramThread

_random_module: Any = random

_of_modules: Final[dict[str, random.Random]] = {}
"""The streams of modules that are imported once, in whichever run comes first."""
_of_callers: Final[WeakKeyDictionary[Any, dict[str, random.Random]]] = WeakKeyDictionary()
_seeded: Final[WeakSet[Any]] = WeakSet()
"""The processes that have set or read the state of `random`, which then holds for all its users."""


def _chance_of(thread: "ProgramThread", *, may_be_seeded: bool = False) -> random.Random:
    """Return the stream for the calling code.

    Each function of a library has its own, and so has one that may keep its result. Whether that
    draws a number may depend on earlier runs, and must not shift the numbers of other code.
    """
    if name := shared_import():
        return _of_modules.get(name) or _of_modules.setdefault(name, stream(0, name))
    process = thread.process
    caller = note_callers(process.host)
    # A program's own seed must not decide `os.urandom`, or its hosts would draw the same UUIDs.
    if may_be_seeded if process in _seeded else not caller:
        return process.random
    streams = _of_callers.setdefault(process, {})
    if caller not in streams:
        streams[caller] = process.host.random(repr(process), caller)
    return streams[caller]


def _simulated_method(name: str) -> Callable[..., Any]:
    def method_of_thread(thread: "ProgramThread", *arguments: Any, **options: Any) -> Any:
        if name in {"seed", "getstate", "setstate"}:
            _seeded.add(thread.process)
        return getattr(_chance_of(thread, may_be_seeded=True), name)(*arguments, **options)

    return method_of_thread


def _simulated_urandom(thread: "ProgramThread", size: int, flags: int = 0) -> bytes:
    del flags
    return _chance_of(thread).randbytes(size)


def _simulated_seed(
    thread: "ProgramThread", generator: random.Random, a: Any = None, version: int = 2
) -> None:
    if a is None:
        chance = _chance_of(thread)
        a = (thread.process.seeds if chance is thread.process.random else chance).getrandbits(64)
    _original_seed(generator, a, version)


_original_seed = random.Random.seed
_uuid_variables: Final[WeakKeyDictionary[random.Random, dict[str, Any]]] = WeakKeyDictionary()
_UUID_CODE: Final = {
    name: unwrap(getattr(uuid, name)).__code__
    for name in ("uuid1", "uuid6", "uuid7")
    if hasattr(uuid, name)
}


def _own_uuid(name: str, thread: "ProgramThread", *arguments: int) -> Any:
    """Call a function of `uuid` with the process's own copy of the module's variables.

    They hold the latest timestamp, which must not be that of another host or run.
    """
    chance = thread.process.random
    if chance not in _uuid_variables:
        fresh = {key: None for key in vars(uuid) if key.startswith("_last_timestamp")}
        _uuid_variables[chance] = vars(uuid) | fresh
    return FunctionType(_UUID_CODE[name], _uuid_variables[chance])(*arguments)


def _uuid_of_node(
    name: str, thread: "ProgramThread", node: int | None = None, clock_seq: int | None = None
) -> Any:
    chance = _chance_of(thread)
    return _own_uuid(
        name,
        thread,
        chance.getrandbits(48) if node is None else node,
        chance.getrandbits(14) if clock_seq is None else clock_seq,
    )


def _hardware_address(thread: "ProgramThread") -> int:
    return stream(0, thread.process.host.name).getrandbits(40)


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
        when_imported(name, _replace_defaults_of_writer)


def _replace_defaults_of_writer(module: ModuleType) -> None:
    if (writer := getattr(module, "WebSocketWriter", None)) is None:
        return
    make: Any = writer.__init__
    for key, value in (make.__kwdefaults__ or {}).items():
        make.__kwdefaults__[key] = _per_process_generator(value)
    make.__defaults__ = tuple(_per_process_generator(value) for value in make.__defaults__ or ())


def _per_process_generator(default: Any) -> Any:
    return _OwnChance(default) if isinstance(default, random.Random) else default


def redirect_shared_generator() -> None:
    """Let stored methods, as in ``partial(random.randint, 1, 6)``, draw from the replacements."""
    shared = _random_module._inst
    shared.random, shared.getrandbits = random.random, random.getrandbits


def replacements() -> Iterator[Replacement]:
    """Yield replacements for random numbers and identifiers."""
    shared = _random_module._inst
    for name, function in tuple(vars(random).items()):
        if getattr(function, "__self__", None) is shared:
            yield random, name, for_all_code(function, _simulated_method(name))
    yield from replacements_in(
        os, dict.fromkeys(("urandom", "getrandom"), _simulated_urandom), for_all_code
    )
    yield from replacements_in(random.Random, {"seed": _simulated_seed}, for_all_code)
    yield from replacements_in(uuid, {"getnode": _hardware_address}, for_all_code)
    for name in _UUID_CODE:
        simulated = partial(_own_uuid if name == "uuid7" else _uuid_of_node, name)
        yield from replacements_in(uuid, {name: simulated}, for_all_code)
