"""Answers the lookups of pycares, and so of aiodns, from the simulated resolver.

aiohttp uses aiodns whenever that is installed, so its programs have not chosen a library in C.
"""

import socket
from collections.abc import Callable
from types import ModuleType, SimpleNamespace
from typing import Any, Final

from kactors.programs.errors import NotSimulated, or_as_executable
from kactors.programs.patches.replacing import for_all_code
lazy from kactors.programs.processes.thread import ProgramThread

_ARES_ENOTFOUND: Final = 4
_ARES_NI_NUMERICHOST: Final = 2
Callback = Callable[[Any, int | None], None]


class _Channel:
    """Stands for a `pycares.Channel` of version 4 or 5, and answers at once."""

    def __init__(self, thread: "ProgramThread", _kind: type, *_: Any, **options: Any) -> None:
        self._process = thread.process
        self.servers = options.get("servers") or []

    def _refuse(self, what: str) -> NotSimulated:
        return NotSimulated(
            f"{self._process!r} {what} with pycares, which is written in C and would reach real "
            f"addresses: use `getaddrinfo` and the default servers{or_as_executable(self._process)}"
        )

    def __getattr__(self, name: str) -> Any:
        raise AttributeError(name) if name.startswith("_") else self._refuse(f"uses `{name}`")

    def _answer(self, callback: Callback, look_up: Callable[[], dict[str, Any]]) -> None:
        if self.servers:
            raise self._refuse("asks a name server of its own")
        try:
            result = SimpleNamespace(**look_up())
        except socket.gaierror:
            callback(None, _ARES_ENOTFOUND)
        else:
            callback(result, None)

    def getaddrinfo(self, host: str, port: Any, callback: Callback, **hints: int) -> None:
        def look_up() -> dict[str, Any]:
            hints.pop("flags", None)  # those of c-ares have other numbers
            nodes = [
                SimpleNamespace(
                    ttl=0, flags=0, family=family, socktype=kind, protocol=protocol, addr=address
                )
                for family, kind, protocol, _, found in socket.getaddrinfo(host, port, **hints)
                for address in [(str(found[0]).encode(), *found[1:])]
            ]
            return {"cnames": [], "nodes": nodes}

        self._answer(callback, look_up)

    def gethostbyname(self, name: str, family: int, callback: Callback) -> None:
        def look_up() -> dict[str, Any]:
            addresses = [info[4][0] for info in socket.getaddrinfo(name, None, family)]
            return {"name": name, "aliases": [], "addresses": addresses}

        self._answer(callback, look_up)

    def gethostbyaddr(self, addr: str, callback: Callback) -> None:
        fields = ("name", "aliases", "addresses")
        self._answer(callback, lambda: dict(zip(fields, socket.gethostbyaddr(addr), strict=True)))

    def getnameinfo(self, address: Any, flags: int, callback: Callback) -> None:
        def look_up() -> dict[str, Any]:
            numeric = flags & _ARES_NI_NUMERICHOST
            node, service = socket.getnameinfo(address, socket.NI_NUMERICHOST if numeric else 0)
            return {"node": node, "service": service}

        self._answer(callback, look_up)

    def close(self) -> None:
        """Do nothing, because no lookup is ever pending."""

    cancel = reinit = close


def simulate_channels(pycares: ModuleType) -> None:
    """Give programs a simulated channel whenever they create one."""
    if (channel := getattr(pycares, "Channel", None)) is not None:
        create = for_all_code(lambda kind, *_, **__: object.__new__(kind), _Channel)
        channel.__new__ = staticmethod(create)
