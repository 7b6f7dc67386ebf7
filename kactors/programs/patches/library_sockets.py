"""Notices when any library in C reaches for the real network while programs are alive, on Linux.

In a program's thread the call fails, and the library's caller gets `NotSimulated`. A library's own
thread may as well work for the test, so its call is let through, with a warning.
"""

from __future__ import annotations

import ctypes
import errno
import os
import re
import socket
import sys
from functools import partial
from types import FrameType
from typing import Final

from kactors.evidence.notice import Notice
from kactors.programs.current import current
from kactors.programs.errors import AS_EXECUTABLE, NotSimulated, or_as_executable
from kactors.programs.patches import linking
lazy from kactors.programs.processes.process import Process

_FAILURES: Final = {
    **dict.fromkeys(("connect", "bind", "sendto", "sendmsg"), -1),
    "getaddrinfo": socket.EAI_FAIL,
    "gethostbyname": 0,
}
"""The watched functions, with the result of a failure. Not ``socket``: it only probes, often."""

_LOADERS: Final = re.compile(r"^$|/libpython3|/lib-dynload/|/_cffi_backend")
"""Python's own files, whose sockets are simulated, and cffi. They call ``dlsym`` for each library
that they have loaded, before they use it."""
_OF_SYSTEM: Final = re.compile(r"/lib(c|pthread|resolv|nsl|uuid|[atm]san|nss_\w+)[.-]")
"""These ask the machine's daemons for the names of users and the like."""
_OF_GRPCIO: Final = "/cygrpc."
"""Programs get a simulated core, so the real one works only for the test."""
_FAMILIES: Final = (socket.AF_INET, socket.AF_INET6, socket.AF_UNIX)

_alive: Final[dict[Process, None]] = {}
_gates: Final[dict[tuple[str, str], linking.Gate]] = {}
"""By the path of the calling library, and the name of the function."""
_redirected: Final[dict[linking.Library, list[tuple[linking.Gate, int]]]] = {}
"""The slots of each library that has been searched, with their gates."""


def watch(process: Process) -> None:
    """Watch all libraries until a process has ended."""
    if not linking.IS_AVAILABLE:
        return
    is_first = not _alive
    _alive[process] = None
    if not _redirected or any(one.words.passed for key, one in _gates.items() if "dlsym" in key):
        _redirect()
    thread = linking.this_thread() if _gates else 0
    for (_, function), gate in _gates.items():
        gate.words.owner = thread
        if is_first or function == "dlsym":
            gate.words.passed = 0


def report(process: Process) -> None:
    """Warn of the calls that the threads of libraries have made."""
    for (path, function), gate in _gates.items():
        if gate.words.passed and function != "dlsym" and process in _alive:
            gate.words.passed = 0
            _warn(
                process,
                f"A thread of {path.rpartition('/')[2]} has used the real network while a program "
                f"ran. If the program uses that library, run the program {AS_EXECUTABLE}.",
            )


def end(process: Process) -> None:
    """Stop watching for a process."""
    report(process)
    _alive.pop(process, None)
    for gate in () if _alive else _gates.values():
        gate.words.owner = 0


def _warn(process: Process, text: str) -> None:
    warn = process.files.host.report if process.files.host else process.host.report_limit
    warn(Notice("not-simulated", text, feature="sockets-in-c"))


def _redirect() -> None:
    try:
        for library in linking.libraries():
            if _redirected.get(library) != []:
                with library.held() as is_loaded:
                    if is_loaded:
                        _redirect_calls_of(library)
    except OSError as error:
        _redirected.clear()
        for process in _alive:
            _warn(
                process,
                f"Libraries in C may reach the real network unnoticed ({error}). If the program "
                f"uses one, run it {AS_EXECUTABLE}.",
            )


def _redirect_calls_of(library: linking.Library) -> None:
    # Another file may have been loaded under the same name, and at the same address.
    if library in _redirected and all(gate.is_in(slot) for gate, slot in _redirected[library]):
        return
    path, slots = os.fsdecode(library.path), []
    if not _OF_SYSTEM.search(path) and _OF_GRPCIO not in path:
        wanted = ("dlsym",) if _LOADERS.search(path) else _FAILURES
        slots = [(_gate(path, name), slot) for name, slot in library.slots() if name in wanted]
    for gate, slot in slots:
        gate.put_into(slot)
    _redirected[library] = slots


def _gate(path: str, function: str) -> linking.Gate:
    if (path, function) not in _gates:
        handler = _look_up if function == "dlsym" else partial(_call, path, function)
        gate = linking.Gate(linking.address_of(function.encode()), handler)
        gate.words.owner = linking.this_thread()
        _gates[path, function] = gate
    return _gates[path, function]


def _look_up(handle: int, symbol: int, *_: int) -> int | None:
    """Watch new libraries, and the functions that ctypes and cffi take from the C library."""
    _redirect()
    name = ctypes.string_at(symbol)
    function = os.fsdecode(name)
    if function in _FAILURES and linking.address_of(name, handle) == linking.address_of(name):
        return _gate("ctypes or cffi", function).address
    return None


def _call(path: str, function: str, *arguments: int) -> int | None:
    if current.thread is None or not _names_a_peer(function, arguments):
        return None
    process = current.thread.process
    _refuse_on_return(
        sys._getframe(2),
        f"{process!r} calls `{function}` in C through {path.rpartition('/')[2]}, which would "
        f"reach real addresses: use a client in Python{or_as_executable(process)}",
    )
    ctypes.set_errno(errno.EPERM)
    return _FAILURES[function]


def _refuse_on_return(caller: FrameType, text: str) -> None:
    """Raise an error once a frame goes on; within the library, it would leave its locks held."""
    instruction = caller.f_lasti

    def refuse(frame: FrameType, event: str, function: object) -> None:
        name = getattr(function, "__name__", "") if event == "c_call" else frame.f_code.co_name
        if name == "__exit__" and event in {"call", "c_call"}:
            return  # it releases a lock
        if frame is caller or (frame.f_back is caller and caller.f_lasti != instruction):
            sys.setprofile(None)
            raise NotSimulated(text)

    sys.setprofile(refuse)


def _names_a_peer(function: str, arguments: tuple[int, ...]) -> bool:
    """Return False for calls on a connected pair, and for questions to the kernel by netlink."""
    if function.startswith("get"):
        return True
    address = arguments[4 if function == "sendto" else 1]
    if address and function == "sendmsg":
        address = ctypes.c_size_t.from_address(address).value  # msg_name
    return bool(address) and ctypes.c_ushort.from_address(address).value in _FAMILIES
