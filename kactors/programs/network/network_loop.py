"""The part of asyncio's event loop that uses the simulated network."""

from __future__ import annotations

import asyncio
import selectors
import socket
import ssl
from asyncio import base_events, selector_events, sslproto
from collections.abc import Callable
from contextvars import Context, copy_context
from typing import TYPE_CHECKING, Any, Final
from weakref import WeakValueDictionary

from kactors.programs.current import current
from kactors.programs.errors import NotSimulated
from kactors.programs.network.resolver import addresses_of, resolve
from kactors.programs.network.server import ProgramServer
from kactors.programs.network.sockets import LINGER, linger_of
from kactors.programs.network.transport import AsyncioTransport
from kactors.programs.network.wires import ListeningWire, Wire
from kactors.transport.streams.base import StreamError
from kactors.transport.streams.sim.endpoint import Backlog

if TYPE_CHECKING:
    from kactors.programs.processes.process import Process
    from kactors.transport.streams.sim.endpoint import Endpoint


_AS_EXECUTABLE: Final = "or run the program as an executable, as in `env python3 service.py`"


class _Selector(selectors.PollSelector):
    """The sockets that a loop watches; the loop itself does the waiting."""

    def __init__(self, loop: NetworkLoop) -> None:
        super().__init__()
        self._loop = loop

    def register(self, fileobj: Any, events: int, data: Any = None) -> selectors.SelectorKey:
        """Watch a socket of the simulated network."""
        descriptor = fileobj if isinstance(fileobj, int) else fileobj.fileno()
        if self._loop.process.wires.find(descriptor) is None:
            raise NotSimulated(
                f"a loop on a simulated host cannot wait for descriptor {descriptor}, which is no "
                f"bound or connected socket: use streams, {_AS_EXECUTABLE}"
            )
        return super().register(fileobj, events, data)

    def select(self, timeout: float | None = None) -> list[Any]:
        """Return the sockets that are ready, after waiting if there are none."""
        if not self.get_map():
            return self._loop.select(timeout)
        wires = self._loop.process.wires
        wires.pump()
        is_ready = bool(super().select(0))
        with wires.waking(current.thread):
            self._loop.select(0 if is_ready else timeout)
        wires.pump()
        return super().select(0)


class NetworkLoop(selector_events.BaseSelectorEventLoop):
    """An event loop with the names and the sockets of a simulated host."""

    def __init__(self, process: Process) -> None:
        base_events.BaseEventLoop.__init__(self)  # the direct base would open a real socket pair
        self.process = process
        self._selector = _Selector(self)
        self._transports: WeakValueDictionary[int, Any] = WeakValueDictionary()
        self._connected: dict[Any, Endpoint] = {}

    def select(self, timeout: float | None) -> list[Any]:
        """Wait for a timer or an external event."""
        raise NotImplementedError

    def call_from_outside(self, callback: Callable[[], object], context: Context) -> None:
        """Call ``callback()`` in the next iteration; for events of the simulated network."""
        if not self.is_closed():
            self.call_soon_threadsafe(callback, context=context)

    # -- names ---------------------------------------------------------------------------

    async def getaddrinfo(self, host: Any, port: Any, **options: Any) -> Any:
        """Return the addresses of a host of the simulated world."""
        return resolve(self.process, host, port, **options)

    async def getnameinfo(
        self,
        sockaddr: Any,
        flags: int = 0,  # noqa: ARG002 - names are names
    ) -> tuple[str, str]:
        """Return the host with an address."""
        host, port = sockaddr[:2]
        return self.process.stack.network.names.host(host), str(port)

    # -- connections ---------------------------------------------------------------------

    async def sock_connect(self, sock: Any, address: Any) -> None:
        """Open a simulated connection; the real socket remains unused."""
        if sock.type == socket.SOCK_DGRAM:
            sock.connect(address)
            return
        stack = self.process.stack
        try:
            endpoint = stack.dial(addresses_of(self.process, address[0])[0], address[1])
        except StreamError as error:
            raise socket.gaierror(socket.EAI_NONAME, str(error)) from error
        self.process.owns(endpoint)
        opened = self.create_future()
        context = copy_context()

        def on_endpoint_changed() -> None:
            if (endpoint.opened or endpoint.error is not None) and not opened.done():
                opened.set_result(None)

        endpoint.changed = lambda: self.call_from_outside(on_endpoint_changed, context)
        try:
            await opened
        except BaseException:
            self._close_endpoint(endpoint)
            raise
        if endpoint.error is not None:
            self._close_endpoint(endpoint)
            raise _as_system_error(endpoint.error)
        self._connected[sock] = endpoint

    def _wired(self, sock: Any) -> Any:
        """Let a socket carry its connection itself, because no transport has taken that over."""
        if (endpoint := self._connected.pop(sock, None)) is not None:
            Wire(self.process, endpoint, sock.fileno())
            sock.setblocking(False)
        return sock

    async def sock_recv(self, sock: Any, n: int) -> bytes:
        """Receive from a socket."""
        return await super().sock_recv(self._wired(sock), n)

    async def sock_recv_into(self, sock: Any, buf: Any) -> int:
        """Receive from a socket into a buffer."""
        return await super().sock_recv_into(self._wired(sock), buf)

    async def sock_sendall(self, sock: Any, data: Any) -> None:
        """Send data on a socket."""
        await super().sock_sendall(self._wired(sock), data)

    def _make_datagram_transport(self, sock: Any, *arguments: Any, **options: Any) -> Any:
        self.process.wires.of_datagrams(self.process, sock)
        return super()._make_datagram_transport(sock, *arguments, **options)  # type: ignore[misc]  # private, so not in the stubs

    def _close_endpoint(self, endpoint: Endpoint) -> None:
        self.process.disowns(endpoint)
        endpoint.close()

    def _make_socket_transport(
        self,
        sock: Any,
        protocol: Any,
        waiter: Any = None,
        *,
        extra: Any = None,
        server: Any = None,
        context: Context | None = None,
    ) -> Any:
        endpoint = self._connected.pop(sock, None)
        if endpoint is None:
            raise NotSimulated(
                f"{sock!r} was not connected by the loop: connect it with `loop.sock_connect`, or "
                "give host and port to `create_connection`"
            )
        transport = AsyncioTransport(self, endpoint, protocol, waiter, extra, server, context)
        transport.get_extra_info("socket").setsockopt(*LINGER, linger_of(sock))
        sock.close()
        return transport

    def _make_ssl_transport(
        self,
        rawsock: Any,
        protocol: Any,
        sslcontext: ssl.SSLContext,
        waiter: Any = None,
        **options: Any,
    ) -> Any:
        of_transport = {name: options.pop(name, None) for name in ("extra", "server", "context")}
        secured = self.secure(protocol, sslcontext, waiter, **options)
        self._make_socket_transport(rawsock, secured, **of_transport)
        return secured._app_transport

    def secure(
        self, protocol: Any, context: ssl.SSLContext, waiter: Any = None, **options: Any
    ) -> Any:
        """Add asyncio's own TLS layer between a protocol and its transport."""
        make: Any = sslproto.SSLProtocol
        return make(self, protocol, context, waiter, **options)

    async def create_server(  # type: ignore[override]
        self,
        protocol_factory: Callable[[], Any],
        host: Any = None,
        port: int | None = None,
        *,
        ssl: ssl.SSLContext | None = None,
        start_serving: bool = True,
        ssl_handshake_timeout: float | None = None,
        ssl_shutdown_timeout: float | None = None,
        **options: Any,
    ) -> ProgramServer:
        """Listen at a port of the host; options for real sockets are ignored."""
        sock = options.get("sock")
        backlog = self._listen(host, port) if sock is None else self._take_over(sock)
        timeouts = {
            "ssl_handshake_timeout": ssl_handshake_timeout,
            "ssl_shutdown_timeout": ssl_shutdown_timeout,
        }
        server = ProgramServer(self, backlog, protocol_factory, ssl, timeouts, sock)
        if start_serving:
            await server.start_serving()
            await asyncio.sleep(0)
        return server

    def _listen(self, host: Any, port: int | None) -> Backlog:
        hosts = [host] if host is None or isinstance(host, str) else list(host)
        local = all(host in {"localhost", "127.0.0.1", "::1"} for host in hosts)
        try:
            backlog = Backlog(self.process.stack, int(port or 0), local=local)
        except StreamError as error:
            raise _as_system_error(error) from error
        self.process.listens(backlog)
        return backlog

    def _take_over(self, sock: socket.socket) -> Backlog:
        wire = self.process.wires.find(sock.fileno())
        if not isinstance(wire, ListeningWire):
            raise NotSimulated(
                f"{sock!r} was not bound by this program, or is a duplicate: give host and port, "
                f"{_AS_EXECUTABLE}"
            )
        return wire.hand_over()


def _unsupported_method(name: str, instead: str) -> Any:
    def raise_not_simulated(*_: Any, **__: Any) -> Any:
        raise NotSimulated(
            f"loop.{name} does not exist on simulated hosts: {instead}, {_AS_EXECUTABLE}"
        )

    return raise_not_simulated


_NO_FILES: Final = "there are no pipes to wait for; use streams or `create_connection`"
_NO_UNIX: Final = "only TCP and UDP are simulated; use `create_connection`"
_NO_PROCESSES: Final = "run the other program on the host, too, with `run_program`"
for _name, _instead in {
    "connect_read_pipe": _NO_FILES,
    "connect_write_pipe": _NO_FILES,
    "create_unix_connection": _NO_UNIX,
    "create_unix_server": _NO_UNIX,
    "subprocess_exec": _NO_PROCESSES,
    "subprocess_shell": _NO_PROCESSES,
}.items():
    setattr(NetworkLoop, _name, _unsupported_method(_name, _instead))


def _as_system_error(error: StreamError) -> OSError:
    """Return the equivalent `OSError` with an error number."""
    from kactors.programs.network.transport import system_error

    return system_error(error)
