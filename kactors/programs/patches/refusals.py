"""Calls that would leave the simulated world, and raise an error with an alternative.

Clients written in C open real sockets themselves. Their modules are patched as soon as they are
loaded.
"""

import _posixsubprocess
import _thread
import os
import select
import selectors
import socket
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from functools import partial
from types import ModuleType
from typing import Any, Final

from kactors.programs.errors import NotSimulated, or_as_executable
from kactors.programs.patches.c_ares import simulate_channels
from kactors.programs.patches.importing import when_imported
from kactors.programs.patches.replacing import (
    Replacement,
    for_all_code,
    for_plain_code,
    for_programs,
    replace,
    replacements_in,
)
from kactors.programs.patches.trio_runs import simulate_trio
from kactors.programs.plain_code import NEEDS_LOOP
lazy from kactors.programs.grpcio.replacements import install
lazy from kactors.programs.processes.thread import ProgramThread

_NO_RECVMSG: Final = "ancillary data is not simulated: use `recv` or `recvfrom`"
_THREADS: Final = "a real thread would run outside of the simulated world: use `threading.Thread`"
_INTERPRETERS: Final = "another interpreter would run outside of the simulated world: use threads"
_TIMERS: Final = "a timer of the kernel would run in real time: use `loop.call_later`"
_CLOCK: Final = "that would set the clock of the real machine: use the fault `ClockJump`"
_ROOT: Final = "all hosts share one real process: leave this call out in simulations"
_NAMESPACES: Final = "that would reach the real machine: leave this call out in simulations"
_PROCESSES: Final = "a real process would run outside of the simulated world: use threads"
_POOLS: Final = "the pools of multiprocessing are not simulated: use a `ThreadPoolExecutor`"
_ZMQ: Final = "it is written in C and would reach real addresses: use sockets or asyncio"

_NOT_FOR_EXECUTABLES: Final = (_CLOCK, _NAMESPACES, NEEDS_LOOP)


def _unsupported_function(name: str, instead: str) -> Callable[..., Any]:
    def raise_not_simulated(thread: "ProgramThread", *_: Any, **__: Any) -> Any:
        way_out = "" if instead in _NOT_FOR_EXECUTABLES else or_as_executable(thread.process)
        raise NotSimulated(f"{thread.process!r} calls {name}: {instead}{way_out}")

    return raise_not_simulated


def _refuse_functions(
    owner: Any, prefix: str, names: tuple[str, ...], instead: str, dispatch: Any = for_all_code
) -> Iterator[Replacement]:
    functions = {name: _unsupported_function(f"{prefix}{name}", instead) for name in names}
    yield from replacements_in(owner, functions, dispatch)


def replacements() -> Iterator[Replacement]:
    """Yield replacements that raise `NotSimulated`."""
    yield from _refuse_functions(socket.socket, "socket.", ("recvmsg",), _NO_RECVMSG)
    yield from _refuse_functions(subprocess.Popen, "subprocess.Popen.", ("__init__",), _PROCESSES)
    processes = ("system", "fork", "forkpty", "posix_spawn", "posix_spawnp", "execv", "execve")
    yield from _refuse_functions(os, "os.", processes, _PROCESSES)
    yield from _refuse_functions(_posixsubprocess, "", ("fork_exec",), _PROCESSES)
    yield from _refuse_functions(_thread, "_thread.", ("start_joinable_thread",), _THREADS)
    yield from _refuse_functions(os, "os.", ("timerfd_create",), _TIMERS)
    yield from _refuse_functions(os, "os.", ("setns", "unshare"), _NAMESPACES)
    yield from _refuse_functions(os, "os.", ("chroot",), _ROOT)
    yield from _refuse_functions(time, "time.", ("clock_settime", "clock_settime_ns"), _CLOCK)
    # Programs have simulated forms of these.
    lookups = ("getaddrinfo", "getnameinfo", "gethostbyname", "gethostbyname_ex", "gethostbyaddr")
    for owner, functions in (
        (threading.Thread, ("start",)),
        (_thread, ("start_new_thread", "start_new")),
        (threading.Condition, ("wait",)),
        (socket.socket, ("connect", "connect_ex", "bind", "listen", "accept")),
        (socket.socket, ("sendto", "recvfrom", "recvfrom_into")),
        (socket, lookups),
        (select, ("select",)),
        (selectors.DefaultSelector, ("select",)),
    ):
        prefix = f"{owner.__name__}."
        yield from _refuse_functions(owner, prefix, functions, NEEDS_LOOP, for_plain_code)


_POSTGRESQL: Final = "asyncpg or pg8000"
_HTTP: Final = "httpx or aiohttp"
_INSTEAD: Final = {
    "psycopg2": ("connect", _POSTGRESQL),
    "psycopg.generators": ("connect connect_start", _POSTGRESQL),
    "psycopg.connection": ("connect", _POSTGRESQL),  # before 3.2
    "MySQLdb.connections": ("Connection.__init__", "PyMySQL"),
    "mariadb.connections": ("Connection.__init__", "PyMySQL"),
    "pymssql._mssql": ("connect", "python-tds"),
    "pyodbc": ("connect", "a driver in Python"),
    "oracledb": ("init_oracle_client", "its thin mode"),
    "cassandra.io.libevreactor": ("LibevConnection.__init__", "its `AsyncioConnection`"),
    "confluent_kafka": ("Producer.__init__ Consumer.__init__", "aiokafka"),
    "confluent_kafka.admin": ("AdminClient.__init__", "aiokafka"),
    "pylibmc.client": ("Client.__init__", "pymemcache"),
    "ldap.ldapobject": ("SimpleLDAPObject.__init__", "ldap3"),
    "pycurl": ("Curl.perform Curl.perform_rb Curl.perform_rs CurlMulti.add_handle", _HTTP),
    "curl_cffi.curl": ("Curl.perform", _HTTP),
    "curl_cffi.aio": ("AsyncCurl.add_handle", _HTTP),
    "granian.server.common": ("AbstractServer.__init__", "uvicorn"),
    "gevent.monkey": ("patch_all", "threads or asyncio"),
}
"""For each module, the functions that open connections, and the library to use instead.

On Linux, `library_sockets` notices all others, but knows no alternative, and for a library's own
threads it only warns.
"""


def _refuse_connections(module: ModuleType) -> None:
    """Replace the connecting functions of a module by ones that raise an error for programs."""
    paths, instead = _INSTEAD[module.__name__]
    for path in paths.split():
        kind, _, name = path.rpartition(".")
        owner: Any = getattr(module, kind, None) if kind else module
        if owner is None or not hasattr(owner, name):  # in another version
            continue
        called = f"{module.__name__}.{path.removesuffix('.__init__')}"
        why = "which is written in C and would reach real addresses"
        refuse = _unsupported_function(f"{called}, {why}", f"use {instead}")
        refusing = for_all_code(getattr(owner, name), refuse)
        try:
            setattr(owner, name, refusing)
        except TypeError:  # a class in C
            setattr(module, kind, type(kind, (owner,), {name: refusing}))


def _refuse_method(kind: str, method: str, instead: str, dispatch: Any, module: ModuleType) -> None:
    owner = getattr(module, kind)
    for _, _, refusing in _refuse_functions(owner, f"{kind}.", (method,), instead, dispatch):
        setattr(owner, method, refusing)


def _refuse_interpreters(module: ModuleType) -> None:
    refusing = _refuse_functions(module, "interpreters.", ("create",), _INTERPRETERS)
    replace(list(refusing), in_place=False)
    for method in ("exec", "call", "call_in_thread"):
        _refuse_method("Interpreter", method, _INTERPRETERS, for_all_code, module)


def unknown_grpcio(module: ModuleType, problem: str) -> NotSimulated:
    """Return the error for a release of grpcio whose private interface is not the expected one."""
    return NotSimulated(
        f"grpcio {getattr(module, '__version__', '')} cannot be simulated, because {problem}: "
        "install a release that is known to work, with `pip install 'grpcio>=1.66,<1.87'`"
    )


def _replace_core_of_grpcio(module: ModuleType) -> None:
    if not hasattr(module, "_cython"):  # it is a user's module of that name
        return
    try:
        install()
    except (AttributeError, ImportError) as error:
        problem = f"its core has another interface ({error})"

        def refuse(*_: Any, **__: Any) -> None:
            raise unknown_grpcio(module, problem)

        functions = dict.fromkeys(("insecure_channel", "secure_channel", "server"), refuse)
        for owner in (module, getattr(module, "aio", None)):
            replace(list(replacements_in(owner, functions, for_all_code)), in_place=False)


def _explain_clashes_of_protobuf(module: ModuleType) -> None:
    pool = type(module.Default())
    add_file = pool.AddSerializedFile

    def add_or_explain(thread: "ProgramThread", self: object, file: bytes) -> Any:
        try:
            return add_file(self, file)
        except TypeError as error:
            if self is not module.Default() or "duplicate" not in str(error):
                raise
            raise NotSimulated(
                f"{thread.process!r} loads a .proto file that clashes with an earlier one "
                f"({error}). All simulated programs and runs share protobuf's descriptors: give "
                f"the files different names and packages{or_as_executable(thread.process)}"
            ) from None

    pool.AddSerializedFile = for_programs(add_file, add_or_explain)


def refuse_in_libraries() -> None:
    """Change the modules that would leave the simulation: now, or when they are imported."""
    for name in _INSTEAD:
        when_imported(name, _refuse_connections)
    when_imported("pycares", simulate_channels)
    when_imported("grpc", _replace_core_of_grpcio)
    when_imported("google.protobuf.descriptor_pool", _explain_clashes_of_protobuf)
    when_imported("trio._core._run", simulate_trio)
    when_imported("concurrent.interpreters", _refuse_interpreters)
    # The workers of a pool that was created outside of the simulation may be running already.
    for name, kind, method, instead, dispatch in (
        ("multiprocessing.process", "BaseProcess", "start", _PROCESSES, for_all_code),
        ("multiprocessing.pool", "Pool", "_check_running", _POOLS, for_all_code),
        ("concurrent.futures.process", "ProcessPoolExecutor", "submit", _PROCESSES, for_all_code),
        ("concurrent.futures.thread", "ThreadPoolExecutor", "submit", NEEDS_LOOP, for_plain_code),
        (
            "concurrent.futures.interpreter",
            "InterpreterPoolExecutor",
            "submit",
            _INTERPRETERS,
            for_all_code,
        ),
        ("zmq.sugar.context", "Context", "socket", _ZMQ, for_all_code),
    ):
        when_imported(name, partial(_refuse_method, kind, method, instead, dispatch))
