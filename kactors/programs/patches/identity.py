"""The identity of programs: host names, addresses and process numbers."""

import os
import platform
import socket
import ssl
from collections.abc import Iterator
from types import ModuleType
from typing import Any, Final
from weakref import WeakSet

from kactors.programs.files.open_files import on_machine
from kactors.programs.network.resolver import addresses_of, name_at, name_info, resolve
from kactors.programs.patches.caches import note_callers
from kactors.programs.patches.importing import when_imported
from kactors.programs.patches.replacing import Replacement, for_programs, replacements_in
lazy from kactors.programs.processes.thread import ProgramThread

knowing_number: Final[WeakSet[Any]] = WeakSet()
"""The processes that have called `os.getpid`."""


def _getpid(thread: "ProgramThread") -> int:
    knowing_number.add(thread.process)
    note_callers(thread.process.host)
    return thread.process.number


def _getppid(_: "ProgramThread") -> int:
    return 1


def _ignore_environment_change(_thread: "ProgramThread", *_arguments: Any) -> None:
    """Leave the real environment alone, because `os.environ` belongs to the program."""


def _gethostname(thread: "ProgramThread") -> str:
    note_callers(thread.process.host)
    return thread.process.host.hostname


def _uname(thread: "ProgramThread") -> os.uname_result:
    with on_machine():
        system, _, *rest = os.uname()
    return os.uname_result((system, _gethostname(thread), *rest))


def _platform_uname(thread: "ProgramThread") -> platform.uname_result:
    """Do without the original, which keeps its first answer for all hosts and the test."""
    return platform.uname_result(*_uname(thread))


def _getaddrinfo(
    thread: "ProgramThread", host: Any, port: Any, *rest: Any, **options: Any
) -> list[Any]:
    return resolve(thread.process, host, port, *rest, **options)


def _gethostbyname(thread: "ProgramThread", host: str) -> str:
    if ":" in host:
        raise socket.gaierror(socket.EAI_ADDRFAMILY, "Address family for hostname not supported")
    return addresses_of(thread.process, host or "0")[0]


def _gethostbyname_ex(thread: "ProgramThread", host: str) -> tuple[str, list[str], list[str]]:
    addresses = addresses_of(thread.process, host)
    return name_at(thread.process, addresses[0]), [], addresses


def _getfqdn(thread: "ProgramThread", name: str = "") -> str:
    return _gethostname(thread) if name in {"", "0.0.0.0", "::"} else name  # noqa: S104 - not bound


def _getnameinfo(thread: "ProgramThread", address: Any, flags: int = 0) -> tuple[str, str]:
    return name_info(thread.process, address, flags)


_real_number: Final = os.getpid


def _let_psutil_read_simulator(psutil: ModuleType) -> None:
    owner = psutil.Process
    make = owner.__init__

    def init_with_real_pid(thread: "ProgramThread", instance: Any, pid: int | None = None) -> None:
        make(instance, _real_number() if pid in (None, thread.process.number) else pid)

    owner.__init__ = for_programs(make, init_with_real_pid)


def replacements() -> Iterator[Replacement]:
    """Yield replacements for names, addresses and process numbers."""
    when_imported("psutil", _let_psutil_read_simulator)
    yield from replacements_in(platform, {"uname": _platform_uname})
    yield from replacements_in(
        os,
        {
            "getpid": _getpid,
            "getpgrp": _getpid,
            "getppid": _getppid,
            "uname": _uname,
            "_clearenv": _ignore_environment_change,
            "putenv": _ignore_environment_change,
            "reload_environ": _ignore_environment_change,
            "unsetenv": _ignore_environment_change,
        },
    )
    yield from replacements_in(
        socket,
        {
            "gethostname": _gethostname,
            "getfqdn": _getfqdn,
            "getaddrinfo": _getaddrinfo,
            "getnameinfo": _getnameinfo,
            "gethostbyname": _gethostbyname,
            "gethostbyname_ex": _gethostbyname_ex,
            "gethostbyaddr": _gethostbyname_ex,
        },
    )
    yield from replacements_in(ssl, {"RAND_bytes": lambda _, size: os.urandom(size)})
