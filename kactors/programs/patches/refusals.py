"""Calls that would leave the simulated world, and raise an error with an alternative.

Clients written in C open real sockets themselves. Their modules are patched as soon as they are
loaded.
"""

import inspect
import os
import socket
import subprocess
import sys
from collections.abc import Callable, Iterator
from importlib.machinery import ModuleSpec
from types import ModuleType
from typing import TYPE_CHECKING, Any, Final

from kactors.programs.errors import NotSimulated
from kactors.programs.patches.replacing import Replacement, for_programs, replacements_in

if TYPE_CHECKING:
    from kactors.programs.thread import ProgramThread


_DATAGRAMS: Final = "only TCP is simulated: use a protocol over TCP"
_PROCESSES: Final = (
    "a real process would run outside of the simulated world: run the other program on the host, "
    "too, with `run_program`"
)


def _unsupported_function(name: str, instead: str) -> Callable[..., Any]:
    def raise_not_simulated(thread: "ProgramThread", *_: Any, **__: Any) -> Any:
        raise NotSimulated(f"{thread.process!r} calls {name}: {instead}")

    return raise_not_simulated


def _refuse_functions(
    owner: Any, prefix: str, names: tuple[str, ...], instead: str
) -> Iterator[Replacement]:
    yield from replacements_in(
        owner, {name: _unsupported_function(f"{prefix}{name}", instead) for name in names}
    )


def replacements() -> Iterator[Replacement]:
    """Yield replacements that raise `NotSimulated`."""
    names = ("sendto", "recvfrom", "recvfrom_into", "recvmsg")
    yield from _refuse_functions(socket.socket, "socket.", names, _DATAGRAMS)
    yield from _refuse_functions(subprocess.Popen, "subprocess.Popen.", ("__init__",), _PROCESSES)
    processes = ("system", "fork", "forkpty", "posix_spawn", "posix_spawnp", "execv", "execve")
    yield from _refuse_functions(os, "os.", processes, _PROCESSES)


_CHANNELS: Final = ("insecure_channel", "secure_channel", "server")
_INSTEAD: Final = {
    "psycopg2": (("connect",), "asyncpg or pg8000"),
    "psycopg.generators": (("connect", "connect_start"), "asyncpg or pg8000"),
    "grpc": (_CHANNELS, "grpclib"),
    "grpc.aio": (_CHANNELS, "grpclib"),
    "confluent_kafka": (("Producer", "Consumer"), "aiokafka"),
}
"""For each module, the names that open connections, and the library to use instead."""


class _Finder:
    """An import finder for clients that are written in C."""

    def find_spec(self, name: str, path: Any = None, target: Any = None) -> ModuleSpec | None:
        """Return the specification of such a module; None for others."""
        if name not in _INSTEAD:
            return None
        for finder in sys.meta_path:
            spec = None if finder is self else finder.find_spec(name, path, target)
            if spec is not None:
                _change_when_loaded(spec.loader)
                return spec
        return None


def _change_when_loaded(loader: Any) -> None:
    load = loader.exec_module

    def load_and_change(module: ModuleType) -> None:
        load(module)
        _refuse_connections(module)

    loader.exec_module = load_and_change


def _refuse_connections(module: ModuleType) -> None:
    """Replace the connecting functions of a module by ones that raise an error for programs."""
    names, instead = _INSTEAD[module.__name__]
    for name in names:
        original: Any = getattr(module, name, None)
        full_name = f"{module.__name__}.{name}"
        if inspect.isclass(original):
            members = {
                "__init__": _refusing_in_programs(vars(original)["__init__"], full_name, instead)
            }
            setattr(module, name, type(name, (original,), members))
        elif original is not None:
            setattr(module, name, _refusing_in_programs(original, full_name, instead))


def _refusing_in_programs(original: Any, name: str, instead: str) -> Any:
    def raise_not_simulated(thread: "ProgramThread", *_: Any, **__: Any) -> Any:
        raise NotSimulated(
            f"{thread.process!r} calls {name}, which is written in C and would reach real "
            f"addresses: use {instead}"
        )

    return for_programs(original, raise_not_simulated)


def refuse_clients_in_c() -> None:
    """Change imported clients that are written in C, and others on import."""
    for name in _INSTEAD:
        if name in sys.modules:
            _refuse_connections(sys.modules[name])
    sys.meta_path.insert(0, _Finder())
