"""The part of asyncio's event loop that uses the simulated network."""

from __future__ import annotations

import select
import selectors
import sys
from abc import ABC, abstractmethod
from asyncio import base_events, unix_events
from socket import AF_UNIX
from typing import Any, Final
from weakref import WeakValueDictionary

from kactors.programs.current import current
from kactors.programs.errors import NotSimulated, ProgramError, or_as_executable
from kactors.programs.network.new_sockets import simulate_descriptor
from kactors.programs.network.resolver import name_info
from kactors.programs.network.sockets import READABLE, WRITABLE, Socket
from kactors.programs.network.unix import check_own_files
lazy from kactors.programs.processes.process import Process

_WRITABLE_OR_ENDED: Final = WRITABLE | select.POLLHUP


class _Selector(selectors.SelectSelector):
    """The sockets that a loop watches; the loop itself does the waiting."""

    def __init__(self, loop: NetworkLoop) -> None:
        super().__init__()
        self._loop = loop
        self._numbers: dict[Socket, list[int]] = {}
        # In the order of their events, because the numbers of descriptors differ from run to run.
        self._candidates: dict[Socket, None] = {}
        self._sockets: dict[int, Socket] = {}

    def register(self, fileobj: Any, events: int, data: Any = None) -> selectors.SelectorKey:
        """Watch a socket of the simulated network."""
        number = fileobj if isinstance(fileobj, int) else fileobj.fileno()
        if (socket := simulate_descriptor(self._loop.process, number)) is None:
            raise NotSimulated(
                f"a loop on a simulated host cannot wait for descriptor {number}, which is no "
                "socket of the program: use streams" + or_as_executable(self._loop.process)
            )
        key = super().register(fileobj, events, data)
        self._sockets[number] = socket
        self._numbers.setdefault(socket, []).append(number)
        socket.watchers[self._on_change] = self._candidates[socket] = None
        return key

    def unregister(self, fileobj: Any) -> selectors.SelectorKey:
        """Stop watching a socket."""
        key = super().unregister(fileobj)
        socket = self._sockets.pop(key.fd)
        self._numbers[socket].remove(key.fd)
        if not self._numbers[socket]:
            del self._numbers[socket]
            socket.watchers.pop(self._on_change, None)
        return key

    def _on_change(self, socket: Socket) -> None:
        self._candidates[socket] = None
        self._loop._write_to_self()

    def select(self, timeout: float | None = None) -> list[Any]:
        """Return the sockets that are ready, after waiting if there are none."""
        candidates = self._candidates
        self._loop.select(0 if timeout == 0 or (candidates and self._ready()) else timeout)
        return self._ready() if candidates else []

    def _ready(self) -> list[Any]:
        ready: list[Any] = []
        for socket in [*self._candidates]:
            is_idle, flags = True, socket.events() if socket.descriptors else 0
            events = selectors.EVENT_READ if flags & READABLE else 0
            if flags & _WRITABLE_OR_ENDED:
                events |= selectors.EVENT_WRITE
            for number in self._numbers.get(socket, ()):
                key = self._fd_to_key[number]  # type: ignore[attr-defined]  # private, but fast
                if wanted := events & key.events:
                    ready.append((key, wanted))
                    is_idle = False
            if is_idle and not (socket.is_pair and socket in self._numbers):
                del self._candidates[socket]
        return ready


class _AddressInfo(tuple[Any, ...]):
    """An address of a server; `create_server` binds them in the order of a set."""

    __slots__ = ()

    def __hash__(self) -> int:
        return 0


class NetworkLoop(unix_events._UnixSelectorEventLoop, ABC):
    """An event loop with the names and the sockets of a simulated host.

    Its servers and transports are asyncio's own.
    """

    def __init__(self, process: Process) -> None:
        base_events.BaseEventLoop.__init__(self)  # the other bases would open a real socket pair
        self.process = process
        self._selector = _Selector(self)
        self._unix_server_sockets: dict[Any, int] = {}
        self._transports: WeakValueDictionary[int, Any] = WeakValueDictionary()

    @abstractmethod
    def select(self, timeout: float | None) -> list[Any]:
        """Wait for a timer or an external event."""

    @abstractmethod
    def _write_to_self(self) -> None:
        """End the wait of `select`."""

    # -- names ---------------------------------------------------------------------------

    async def getaddrinfo(self, host: Any, port: Any, **options: Any) -> Any:
        """Return the addresses of a host of the simulated world."""
        # By way of the real module, as in asyncio, so that a test's mock of that function answers.
        given = [options.get(name, 0) for name in ("family", "type", "proto", "flags")]
        return sys.modules["socket"].getaddrinfo(host, port, *given)

    async def getnameinfo(self, sockaddr: Any, flags: int = 0) -> tuple[str, str]:
        """Return the host with an address."""
        return name_info(self.process, sockaddr, flags)

    # -- connections ---------------------------------------------------------------------

    def _check_program_runs(self) -> None:
        """Precede each `connect` and `bind`, which would be real outside of a program's thread."""
        if current.thread is None or self.process.dead:
            raise ProgramError(f"{self!r} can only open sockets while its program runs")

    async def sock_connect(self, sock: Any, address: Any) -> None:
        """Connect a socket to an address."""
        self._check_program_runs()
        await super().sock_connect(sock, address)

    def _check_may_bind(self, path: Any) -> None:
        """Precede the `bind` of a Unix socket, before which asyncio deletes the file."""
        self._check_program_runs()
        if path:
            check_own_files(self.process.sockets, path)

    async def create_unix_server(
        self, protocol_factory: Any, path: Any = None, **options: Any
    ) -> Any:
        """Listen at a Unix socket."""
        self._check_may_bind(path)
        return await super().create_unix_server(protocol_factory, path, **options)

    async def create_datagram_endpoint(
        self, protocol_factory: Any, local_addr: Any = None, remote_addr: Any = None, **options: Any
    ) -> Any:
        """Open a socket for datagrams."""
        if options.get("family") == AF_UNIX:
            self._check_may_bind(local_addr)
        return await super().create_datagram_endpoint(
            protocol_factory, local_addr, remote_addr, **options
        )

    async def _ensure_resolved(self, *arguments: Any, **options: Any) -> Any:
        self._check_program_runs()
        return await super()._ensure_resolved(*arguments, **options)  # type: ignore[misc]  # private, so not in the stubs

    async def _create_server_getaddrinfo(self, *arguments: Any, **options: Any) -> Any:
        infos = await super()._create_server_getaddrinfo(*arguments, **options)  # type: ignore[misc]  # private, so not in the stubs
        return [_AddressInfo(info) for info in infos]

    def forget_transports(self) -> None:
        """Make the transports of a dead process inert, so that their finalizers do not warn."""
        for transport in tuple(self._transports.values()):
            transport._sock, transport._closing = None, True
            transport._conn_lost += 1
            if secured := getattr(transport.get_protocol(), "_app_transport", None):  # of TLS
                secured._closed = True


def _unsupported_method(name: str, instead: str) -> Any:
    def raise_not_simulated(self: NetworkLoop, *_: Any, **__: Any) -> Any:
        raise NotSimulated(
            f"loop.{name} does not exist on simulated hosts: {instead}"
            + or_as_executable(self.process)
        )

    return raise_not_simulated


_NO_FILES: Final = "there are no pipes to wait for; use streams or `create_connection`"
_NO_PROCESSES: Final = "run the other program on the host, too, with `run_program`"
for _name, _instead in {
    "connect_read_pipe": _NO_FILES,
    "connect_write_pipe": _NO_FILES,
    "subprocess_exec": _NO_PROCESSES,
    "subprocess_shell": _NO_PROCESSES,
}.items():
    setattr(NetworkLoop, _name, _unsupported_method(_name, _instead))
