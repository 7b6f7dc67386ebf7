"""asyncio's transport over a simulated connection."""

from __future__ import annotations

import asyncio
import errno
from contextvars import Context, copy_context
from typing import TYPE_CHECKING, Any, Final

from kactors.programs.network.resolver import peer_address, socket_address
from kactors.programs.network.sockets import SimulatedSocket, resets
from kactors.transport.streams.base import (
    AddressInUse,
    ConnectionRefused,
    ConnectionReset,
    ConnectionTimedOut,
    StreamError,
)

if TYPE_CHECKING:
    from kactors.programs.network.network_loop import NetworkLoop
    from kactors.programs.network.server import ProgramServer
    from kactors.transport.streams.sim.endpoint import Endpoint

READ_BYTES: Final = 262_144
"""The size of asyncio's reads."""

HIGH_WATER: Final = 65_536

_ERRORS: Final[dict[type[StreamError], tuple[type[OSError], int, str]]] = {
    ConnectionRefused: (ConnectionRefusedError, errno.ECONNREFUSED, "Connection refused"),
    ConnectionReset: (ConnectionResetError, errno.ECONNRESET, "Connection reset by peer"),
    ConnectionTimedOut: (TimeoutError, errno.ETIMEDOUT, "Connection timed out"),
    AddressInUse: (OSError, errno.EADDRINUSE, "Address already in use"),
}


def system_error(error: StreamError) -> OSError:
    """Return the `OSError` that a real socket would raise, with its error number."""
    kind, number, text = _ERRORS.get(type(error), (OSError, errno.EIO, str(error)))
    return kind(number, text)


class AsyncioTransport(asyncio.Transport):
    """An asyncio transport for a simulated connection.

    Args:
        endpoint: one side of an open connection.
        waiter: a future to be completed once the protocol knows its transport.
        extra: further answers of `get_extra_info`.
        server: the server that has accepted the connection, if one has.
        context: the context in which the network calls the protocol; by default the caller's.
    """

    _start_tls_compatible = True

    def __init__(
        self,
        loop: NetworkLoop,
        endpoint: Endpoint,
        protocol: Any,
        waiter: Any = None,
        extra: dict[str, Any] | None = None,
        server: ProgramServer | None = None,
        context: Context | None = None,
    ) -> None:
        names = endpoint.stack.network.names
        local = socket_address(names.address(endpoint.stack.name), endpoint.port)
        remote = peer_address(endpoint)
        self._socket = SimulatedSocket(local, remote, endpoint)
        known = {"peername": remote, "sockname": local, "socket": self._socket}
        super().__init__(known | (extra or {}))
        self._loop = loop
        self._endpoint = endpoint
        self._server = server
        self._context = copy_context() if context is None else context
        self._buffer = bytearray()
        self._high, self._low = HIGH_WATER, HIGH_WATER // 4
        self._reading = True
        self._protocol_waits = self._closing = self._lost = self._ending = False
        self._seen_end = self._pumping = False
        self.set_protocol(protocol)
        if server is not None:
            server.attach(self)
        endpoint.changed = self._schedule_pump
        loop.call_soon(protocol.connection_made, self)
        loop.call_soon(self._pump)
        if waiter is not None:
            loop.call_soon(lambda: waiter.done() or waiter.set_result(None))

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {self._endpoint} - {self._endpoint.peer}>"

    # -- events of the network -----------------------------------------------------------

    def _schedule_pump(self) -> None:
        if not self._pumping:
            self._pumping = True
            self._loop.call_from_outside(self._pump, self._context)

    def _pump(self) -> None:
        """Move received bytes to the protocol and written bytes to the connection."""
        self._pumping = False
        if self._lost:
            return
        self._flush_buffer()
        while self._reading and not self._closing:
            data = self._endpoint.pull(READ_BYTES)
            if not data:
                break
            self._deliver_to_protocol(data)
        if not self._endpoint.unread:
            self._look_for_the_end()

    def _look_for_the_end(self) -> None:
        """Notify the protocol of the end of the stream, once all data has been delivered."""
        if self._endpoint.error is not None:
            self._close_connection(system_error(self._endpoint.error))
        elif self._endpoint.ended and self.is_reading() and not self._seen_end:
            self._seen_end = True
            if not self._protocol.eof_received():
                self.close()

    def _deliver_to_protocol(self, data: bytes) -> None:
        protocol: Any = self._protocol
        if not isinstance(protocol, asyncio.BufferedProtocol):
            protocol.data_received(data)
            return
        rest = memoryview(data)
        while rest:
            buffer: Any = protocol.get_buffer(len(rest))
            size = min(len(buffer), len(rest))
            buffer[:size] = rest[:size]
            rest = rest[size:]
            protocol.buffer_updated(size)

    def _flush_buffer(self) -> None:
        if self._endpoint.error is not None:
            return
        if self._buffer:
            del self._buffer[: self._endpoint.push(memoryview(self._buffer))]
            if self._protocol_waits and len(self._buffer) <= self._low:
                self._protocol_waits = False
                self._protocol.resume_writing()
        if not self._buffer:
            if self._ending:
                self._endpoint.end()
            if self._closing:
                self._close_connection(None)

    def _close_connection(self, error: BaseException | None) -> None:
        """End the connection; the protocol is notified in the event loop's next iteration."""
        if self._lost:
            return
        self._lost = self._closing = True
        self._loop.process.disowns(self._endpoint)
        if resets(self._socket.linger):
            self._endpoint.abort()
        self._endpoint.close()
        if not self._loop.is_closed():  # else it is garbage that closes
            self._loop.call_soon(self._call_connection_lost, error)

    def _call_connection_lost(self, exc: BaseException | None) -> None:
        try:
            self._protocol.connection_lost(exc)
        finally:
            if self._server is not None:
                self._server.detach(self)

    # -- methods for protocols -----------------------------------------------------------

    def set_protocol(self, protocol: Any) -> None:
        """Set the protocol that receives further data."""
        self._protocol = protocol

    def get_protocol(self) -> Any:
        """Return the protocol."""
        return self._protocol

    def is_reading(self) -> bool:
        """Return whether the protocol currently receives data."""
        return self._reading and not self._closing

    def pause_reading(self) -> None:
        """Stop delivering data to the protocol; with full buffers, the other side waits too."""
        self._reading = False

    def resume_reading(self) -> None:
        """Deliver the data that has arrived, and further data as it arrives."""
        if not self._reading:
            self._reading = True
            self._loop.call_soon(self._pump)

    def write(self, data: Any) -> None:
        """Send some bytes, or buffer them until there is room."""
        if self._ending:
            raise RuntimeError("Cannot call write() after write_eof()")
        if self._lost or not data:
            return
        if not self._buffer and self._endpoint.error is None:
            data = memoryview(data).cast("B")
            data = data[self._endpoint.push(data) :]
        self._buffer += data
        if len(self._buffer) > self._high and not self._protocol_waits:
            self._protocol_waits = True
            self._protocol.pause_writing()

    def write_eof(self) -> None:
        """Close the writing half once everything has been sent."""
        if not self._ending and not self._closing:
            self._ending = True
            self._flush_buffer()

    def can_write_eof(self) -> bool:
        """Return True."""
        return True

    def get_write_buffer_size(self) -> int:
        """Return how many bytes are still buffered here."""
        return len(self._buffer)

    def get_write_buffer_limits(self) -> tuple[int, int]:
        """Return the buffer's low and high water marks, at which writing resumes and pauses."""
        return self._low, self._high

    def set_write_buffer_limits(self, high: int | None = None, low: int | None = None) -> None:
        """Set the buffer's high and low water marks."""
        if high is None:
            high = HIGH_WATER if low is None else 4 * low
        if low is None:
            low = high // 4
        if not high >= low >= 0:
            raise ValueError(f"high ({high!r}) must be >= low ({low!r}) must be >= 0")
        self._high, self._low = high, low

    def is_closing(self) -> bool:
        """Return whether the transport is closed, or about to be."""
        return self._closing or self._endpoint.closed

    def close(self) -> None:
        """Close once everything has been sent."""
        if not self._closing:
            self._closing = True
            if not self._buffer:
                self._close_connection(None)

    def abort(self) -> None:
        """Close immediately, and drop the buffer; as on Linux, that alone causes no reset."""
        self._force_close(None)

    def _force_close(self, exc: BaseException | None) -> None:
        """Abort, and tell the protocol why; asyncio's TLS calls this method by its name."""
        if not self._lost:
            self._buffer.clear()
            self._close_connection(exc)
