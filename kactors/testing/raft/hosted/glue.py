"""The user's module that connects a Raft to the harness, and the calls of its functions."""

import asyncio
import dis
import inspect
import re
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping
from concurrent.futures import Future
from contextlib import suppress
from importlib import import_module
from pathlib import Path
from pkgutil import iter_modules
from typing import Any, Final, NamedTuple

from kactors.programs.imports.module_space import is_private
from kactors.testing.raft.errors import HarnessError
lazy from kactors.programs.processes.process import Process

#: Member ``n`` has this port plus ``n``.
PORTS_FROM: Final = 7000
#: The folder of each member, on its own disk.
FOLDER: Final = "/var/lib/raft"
#: The parts of a member's state that ``STATE`` can point to.
PARTS: Final = ("role", "term", "vote", "log", "commit_index", "first_index")
#: Of a fixed length, so that a command is found in any encoding, whatever follows it.
_COMMAND: Final = re.compile(r"cmd(\d{6})")
_DEPTH_MAX: Final = 6
_SIGNATURES: Final = {
    "start": ((3,), "start(address, peers, folder)"),
    "submit": ((2, 3), "submit(member, command) or submit(member, key, value)"),
    "read": ((2,), "read(member, key)"),
}


class BadGlue(HarnessError):
    """The module that starts the members cannot be used; the message says what to change."""


class Address(NamedTuple):
    """The address of a member, which ``str`` writes as ``127.0.0.1:7001``.

    Members share the loopback address, as if they ran on one machine. Those that need a host of
    their own use `name`.
    """

    host: str
    port: int

    @classmethod
    def of(cls, member: int) -> "Address":
        """Return the address of the member with this number."""
        return cls("127.0.0.1", PORTS_FROM + member)

    @property
    def number(self) -> int:
        """The number of the member, from 1."""
        return self.port - PORTS_FROM

    @property
    def name(self) -> str:
        """The name of the member's host, such as ``node1``."""
        return f"node{self.number}"

    def __str__(self) -> str:
        return f"{self.host}:{self.port}"


class Glue:
    """One member's copy of the user's module; only the member's own threads may create it.

    Raises:
        BadGlue: a function is missing, or has other parameters.
    """

    def __init__(self, name: str) -> None:
        path = list(sys.path)
        module = import_module(name)
        self._folders = tuple(str(Path(one).absolute()) for one in sys.path if one not in path)
        functions: dict[str, Any] = {name: getattr(module, name, None) for name in _SIGNATURES}
        self.start, self.submit, self.read = functions.values()
        self.pointers: Mapping[str, Any] = getattr(module, "STATE", {})
        self.election_timeout: float | None = getattr(module, "ELECTION_TIMEOUT", None)
        for function, (counts, form) in _SIGNATURES.items():
            value = functions[function]
            if (value is not None or function != "read") and not _count(value, counts):
                raise BadGlue(f"{name} needs a function {form}")
        self.has_keys = _count(self.submit, (3,) if self.read else (2, 3)) == 3
        self.takes_rpc = "rpc" in inspect.signature(self.start).parameters
        self.takes_answer = "answer" in inspect.signature(self.submit).parameters
        if self.read is not None and not self.has_keys:
            raise BadGlue(f"{name} has read(), so it needs a function submit(member, key, value)")
        if not isinstance(self.pointers, Mapping) or self.pointers.keys() - set(PARTS):
            raise BadGlue(f"STATE in {name} has to be a dictionary with keys of {', '.join(PARTS)}")
        timeout = self.election_timeout
        if timeout is not None and not (isinstance(timeout, int | float) and 0 < timeout < 3600):
            raise BadGlue(f"ELECTION_TIMEOUT in {name} has to be a number of seconds")

    def uses_peers(self) -> bool:
        """Return False if ``start`` is a function that never reads its second parameter."""
        if not inspect.isfunction(self.start) or (code := self.start.__code__).co_argcount < 2:
            return True
        name = code.co_varnames[1]
        loads = (one.argval for one in dis.get_instructions(code) if "LOAD_FAST" in one.opname)
        return name in code.co_cellvars or any(
            name in (names if isinstance(names, tuple) else (names,)) for names in loads
        )

    def shadowed(self) -> tuple[str, ...]:
        """Return the packages on the module's own search path that were loaded from elsewhere."""
        return tuple(
            name
            for _, name, _ in iter_modules(self._folders)
            if not is_private(name)
            and (file := getattr(sys.modules.get(name), "__file__", None))
            and not file.startswith(self._folders)
        )


def _count(function: Any, counts: Iterable[int]) -> int:
    """Return the first of some numbers of arguments that a function takes; 0 if it takes none."""
    if not callable(function):
        return 0
    is_required = [
        parameter.default is parameter.empty
        for name, parameter in inspect.signature(function).parameters.items()
        if parameter.kind in (parameter.POSITIONAL_ONLY, parameter.POSITIONAL_OR_KEYWORD)
        and name not in {"rpc", "answer"}
    ]
    return next((count for count in counts if sum(is_required) <= count <= len(is_required)), 0)


def command_text(number: int) -> str:
    """Return a command, or the value of a key, that every protocol can carry."""
    return f"cmd{number:06}"


def commands_in(value: Any) -> tuple[int, ...]:
    """Return the numbers of the commands in a log entry or in an answer."""
    numbers = (int(number) for text in _texts(value, 0) for number in _COMMAND.findall(text))
    return tuple(dict.fromkeys(numbers))


def _texts(value: Any, depth: int) -> Iterator[str]:
    if isinstance(value, str):
        yield value
    elif isinstance(value, bytes | bytearray):
        yield value.decode("latin-1")
    elif hasattr(value, "SerializeToString"):  # protobuf has no attributes to look at
        yield from _texts(value.SerializeToString(), depth)
    elif depth < _DEPTH_MAX and not isinstance(value, int | float | None):
        for name, part in fields_of(value).items():
            # A reference to the member, or to the entry before, would lead to other commands.
            if not (depth and hasattr(part, "__dict__") and len(fields_of(part)) > 8):
                yield from _texts(name, depth + 1)
                yield from _texts(part, depth + 1)


def fields_of(value: Any) -> Mapping[Any, Any]:
    """Return the items of a container, or the attributes of an object."""
    if isinstance(value, Mapping):
        return value
    if isinstance(value, list | tuple):
        return dict(zip(getattr(value, "_fields", range(len(value))), value, strict=True))
    if inspect.ismodule(value) or inspect.isroutine(value) or isinstance(value, type):
        return {}
    slots = (name for kind in type(value).__mro__ for name in getattr(kind, "__slots__", ()))
    fields = {name: getattr(value, name, None) for name in slots if name != "__dict__"}
    # Not `getattr`, because a proxy would answer with a remote method.
    with suppress(AttributeError):
        fields.update(object.__getattribute__(value, "__dict__"))
    return fields


def call_in(
    process: "Process",
    loop: asyncio.AbstractEventLoop | None,
    function: Callable[[], Any],
    done: Callable[[Any], None],
) -> None:
    """Call a function in a process: on its event loop if one is given, and else in a new thread.

    Args:
        done: gets the result or the exception, after an awaitable or a future has ended.
    """

    def settle(get: Callable[[], Any]) -> None:
        try:
            result = get()
        except (Exception, asyncio.CancelledError) as error:  # noqa: BLE001 - it is the answer
            result = error
        if isinstance(result, Future):
            result.add_done_callback(lambda future: settle(future.result))
        elif inspect.isawaitable(result):
            running = loop or next((one for one in process.loops if one.is_running()), None)
            if running is None:
                settle(lambda: asyncio.run(_awaited(result)))
            else:
                settle(lambda: asyncio.run_coroutine_threadsafe(_awaited(result), running))
        elif not process.dead:
            done(result)

    if loop is None:
        process.start_thread(lambda: settle(function))
    else:
        loop.call_soon_threadsafe(settle, function)


async def _awaited(awaitable: Any) -> Any:
    return await awaitable
