"""Servers of asyncio programs on simulated hosts."""

from __future__ import annotations

import asyncio
import socket
import ssl
from collections.abc import Callable
from contextvars import copy_context
from typing import TYPE_CHECKING, Any, Final

from kactors.programs.network.resolver import socket_address
from kactors.programs.network.sockets import SimulatedSocket
from kactors.programs.network.transport import AsyncioTransport

if TYPE_CHECKING:
    from kactors.programs.network.network_loop import NetworkLoop
    from kactors.transport.streams.sim.endpoint import Backlog

# Not by the version of Python, because patch releases have changed this.
_CANCELLING_CLOSES_CLIENTS: Final = (
    "close_clients" in asyncio.Server.serve_forever.__code__.co_names
)


class ProgramServer(asyncio.AbstractServer):
    """A server that creates a protocol for each connection.

    Args:
        backlog: the queue of incoming connections.
        context: the TLS context; None without TLS.
        timeouts: the timeouts for TLS.
        given: the program's own listening socket, which is closed with the server.
    """

    def __init__(
        self,
        loop: NetworkLoop,
        backlog: Backlog,
        factory: Callable[[], Any],
        context: ssl.SSLContext | None,
        timeouts: dict[str, float | None],
        given: socket.socket | None = None,
    ) -> None:
        self._loop = loop
        self._backlog: Backlog | None = backlog
        self._factory = factory
        self._ssl = context
        self._timeouts = timeouts
        self._given = given
        self._serving = False
        self._open: dict[AsyncioTransport, None] = {}
        self._waiters: list[asyncio.Future[None]] = []
        self._forever: asyncio.Future[None] | None = None
        stack = backlog.stack
        address = "127.0.0.1" if backlog.local else stack.network.names.address(stack.name)
        self._sockets = (SimulatedSocket(socket_address(address, backlog.port)),)

    @property
    def sockets(self) -> tuple[SimulatedSocket, ...]:
        """The sockets with the server's addresses."""
        return () if self._backlog is None else self._sockets

    def get_loop(self) -> asyncio.AbstractEventLoop:
        """Return the loop."""
        return self._loop

    def is_serving(self) -> bool:
        """Return whether the server accepts connections."""
        return self._serving

    async def start_serving(self) -> None:
        """Start to accept connections."""
        if not self._serving and self._backlog is not None:
            self._serving = True
            context = copy_context()
            self._backlog.changed = lambda: self._loop.call_from_outside(
                self._accept_pending, context
            )
            self._accept_pending()

    def _accept_pending(self) -> None:
        while self._backlog is not None and (endpoint := self._backlog.next()) is not None:
            self._loop.process.owns(endpoint)
            protocol = self._factory()
            if self._ssl is not None:
                protocol = self._loop.secure(
                    protocol, self._ssl, server_side=True, **self._timeouts
                )
            AsyncioTransport(self._loop, endpoint, protocol, server=self)

    def attach(self, transport: AsyncioTransport) -> None:
        """Remember a new connection."""
        self._open[transport] = None

    def detach(self, transport: AsyncioTransport) -> None:
        """Forget a connection that has ended."""
        del self._open[transport]
        self._wake_close_waiters()

    def _wake_close_waiters(self) -> None:
        if self._backlog is None and not self._open:
            for waiter in self._waiters:
                if not waiter.done():
                    waiter.set_result(None)
            self._waiters.clear()

    def close(self) -> None:
        """Stop accepting connections; open ones continue."""
        if self._backlog is not None:
            self._backlog.close()
            self._backlog = None
            if self._given is not None:
                self._given.close()
            self._serving = False
            if self._forever is not None and not self._forever.done():
                self._forever.cancel()
            self._wake_close_waiters()

    if hasattr(asyncio.Server, "close_clients"):  # libraries test for it

        def close_clients(self) -> None:
            """Close all connections, once what was written to them has been sent."""
            for transport in self._open:
                transport.close()

        def abort_clients(self) -> None:
            """Close all connections immediately."""
            for transport in self._open:
                transport.abort()

    async def wait_closed(self) -> None:
        """Wait until the server is closed and all connections have ended."""
        if self._backlog is not None or self._open:
            waiter = self._loop.create_future()
            self._waiters.append(waiter)
            await waiter

    async def serve_forever(self) -> None:
        """Accept connections until cancelled."""
        await self.start_serving()
        self._forever = self._loop.create_future()
        try:
            await self._forever
        except asyncio.CancelledError:
            self.close()
            if _CANCELLING_CLOSES_CLIENTS:
                self.close_clients()
                await self.wait_closed()
            raise
        finally:
            self._forever = None
