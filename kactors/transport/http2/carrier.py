"""The I/O of an HTTP/2 connection: moves bytes between a stream and the protocol."""

from collections.abc import Callable
from contextlib import suppress
from math import inf
from typing import Final, Protocol

from kactors.errors import KactorsError
from kactors.runtime import (
    BrokenResourceError,
    CancelScope,
    ClosedResourceError,
    Waiter,
    current_time,
    move_on_after,
    open_nursery,
    waiter,
)
from kactors.runtime.interface import current
from kactors.transport.http2.connection import Http2Connection
from kactors.transport.http2.frames import ConnectionFault

_READ_BYTES: Final = 256 * 1024
#: Unsent bytes above which a server stops reading. A client reads on, lest both wait.
_UNSENT_BYTES_MAX: Final = 4 * 2**20
#: Seconds to send the last frames of a connection.
_FAREWELL_SECONDS: Final = 1.0
#: Output within this time after other output is buffered, and sent with the next.
_BURST_SECONDS: Final = 0.0005

ENDINGS: Final = (KactorsError, BrokenResourceError, ClosedResourceError, OSError)
"""The errors of a stream whose other end, or the way to it, is gone."""


class ByteStream(Protocol):
    """A connection that carries bytes in both directions."""

    async def send_all(self, data: bytes) -> None:
        """Send bytes; return when there is room for more."""
        ...

    async def receive_some(self, max_bytes: int | None = None) -> bytes:
        """Return the received bytes; empty once the peer has ended its half."""
        ...

    async def aclose(self) -> None:
        """End the connection."""
        ...


class Carrier:
    """Moves bytes between a byte stream and an HTTP/2 connection.

    Args:
        stream: the connection below.
        connection: the protocol.
    """

    def __init__(self, stream: ByteStream, connection: Http2Connection) -> None:
        self._stream = stream
        self._connection = connection
        self._wakes_writer: Waiter[None] | None = None
        self._wakes_reader: Waiter[None] | None = None
        #: Sends without a change of tasks, where the stream can.
        self._send_nowait: Callable[[bytes], int] | None = getattr(stream, "send_nowait", None)
        self._sent_at = -inf
        connection.on_output = self._on_output

    async def run(self, first: bytes = b"") -> str:
        """Move bytes until the connection ends; return the error, or an empty string.

        Args:
            first: the bytes that were read from the stream before.
        """
        why = ""
        try:
            async with open_nursery() as nursery:
                nursery.start_soon(self._write, nursery.cancel_scope, name="HTTP/2 writer")
                why = await self._read(first)
                nursery.cancel_scope.cancel("the connection has ended")
            if why:
                with move_on_after(_FAREWELL_SECONDS), suppress(*ENDINGS):
                    await self._flush()
        finally:
            self._connection.lose()
            with move_on_after(_FAREWELL_SECONDS, shield=True):
                await self._stream.aclose()
        return why

    async def _read(self, first: bytes) -> str:
        """Feed received data to the connection until it ends; return the protocol error, if any."""
        stream, connection = self._stream, self._connection
        try:
            while data := first or await stream.receive_some(_READ_BYTES):
                first = b""
                connection.feed(data)
                while connection.out_bytes > _UNSENT_BYTES_MAX and connection.is_server:
                    waiting = self._wakes_reader = waiter()
                    await waiting.wait()
        except ConnectionFault as fault:
            return str(fault)
        except ENDINGS:
            pass
        return ""

    async def _write(self, scope: CancelScope) -> None:
        """Send the connection's output whenever there is some."""
        connection = self._connection
        while True:
            if not connection.out:
                waiting = self._wakes_writer = waiter()
                await waiting.wait()
            try:
                await self._flush()
            except ENDINGS:
                scope.cancel("the connection is lost")
                return

    async def _flush(self) -> None:
        connection = self._connection
        while connection.out:
            await self._stream.send_all(connection.take_output())
            reader, self._wakes_reader = self._wakes_reader, None
            if reader is not None:
                reader.wake(None)

    def _on_output(self) -> None:
        """Send output: at once, or in one write at the end of the current batch."""
        if self._wakes_writer is None:
            return  # it will look
        if self._send_nowait is not None:
            batch = current.runtime.batch
            if batch.depth:
                batch.at_end(self._send_batch)
                return
            now = current_time()
            alone, self._sent_at = now - self._sent_at > _BURST_SECONDS, now
            if alone and self._send_now(self._send_nowait):
                return
        self._wake_writer()

    def _send_batch(self) -> None:
        """Send all output of a batch that has ended."""
        send = self._send_nowait
        if self._connection.out and not (send is not None and self._send_now(send)):
            self._wake_writer()

    def _send_now(self, send: Callable[[bytes], int]) -> bool:
        """Send output without waiting; return whether all of it was sent."""
        data = self._connection.take_output()
        sent = send(data)
        if sent == len(data):
            return True
        self._connection.put_back(data[sent:])
        return False

    def _wake_writer(self) -> None:
        writer, self._wakes_writer = self._wakes_writer, None
        if writer is not None:
            writer.wake(None)
