"""A gRPC client over one stream of bytes, in either world."""

from __future__ import annotations

from collections import deque
from collections.abc import AsyncIterator, Iterable
from contextlib import asynccontextmanager, nullcontext
from typing import Final, Self

from kactors.runtime import TooSlowError, Waiter, checkpoint, fail_after, open_nursery, waiter
from kactors.transport.grpc.call import MessageReader, SendWindow, format_timeout, framed
from kactors.transport.grpc.status import (
    CODES_OF_RESETS,
    GrpcError,
    StatusCode,
    error_in,
)
from kactors.transport.http2.carrier import ByteStream, Carrier
from kactors.transport.http2.connection import Http2Connection
from kactors.transport.http2.frames import ConnectionClosed, Http2Limits
from kactors.transport.http2.headers import Headers, encode_headers
from kactors.transport.http2.stream import Stream

Metadata = Iterable[tuple[str, str]]

_MESSAGE_BYTES_MAX: Final = 2**31 - 1


class ClientCall:
    """The client's side of one call; leaving its ``async with`` block cancels it."""

    def __init__(self) -> None:
        self._stream: Stream | None = None
        self._reader = MessageReader(_MESSAGE_BYTES_MAX)
        self._messages: deque[bytes] = deque()
        self._waiting: Waiter[None] | None = None
        self._window = SendWindow()
        self._over = False
        self._error: GrpcError | None = None

    def begin(self, stream: Stream) -> None:
        """Attach the stream that was opened for this call."""
        self._stream = stream

    @property
    def stream(self) -> Stream:
        """The HTTP/2 stream of the call."""
        assert self._stream is not None, "the client begins a call"
        return self._stream

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        self.cancel()

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> bytes:
        message = await self.receive()
        if message is None:
            raise StopAsyncIteration
        return message

    async def send(self, message: bytes) -> None:
        """Send a message; wait while too much data is unsent.

        Raises:
            GrpcError: the call is over.
        """
        stream = self.stream
        try:
            stream.send_data(framed(message))
        except ConnectionClosed:
            raise self._error or GrpcError(StatusCode.UNKNOWN, "the call is over") from None
        await self._window.wait(stream)

    def end(self) -> None:
        """End the client's half of the stream."""
        if self.stream.is_open:
            self.stream.end()

    def cancel(self) -> None:
        """Cancel the call at the server."""
        if not self._over:
            self._end_call(GrpcError(StatusCode.CANCELLED, "the call was cancelled"))
            self.stream.reset()

    async def receive(self) -> bytes | None:
        """Return the server's next message; None after the last.

        Raises:
            GrpcError: the call was refused, or has failed.
        """
        if self._messages:
            await checkpoint()
        while not self._messages:
            if self._over:
                if self._error is not None:
                    raise self._error
                return None
            waiting = self._waiting = waiter()
            await waiting.wait()
        return self._messages.popleft()

    # -- events of the server -----------------------------------------------------------

    def on_headers(self, headers: Headers, *, ended: bool) -> None:
        """Handle headers or trailers from the server."""
        status = headers.get(":status", "200")
        if status != "200":
            self._end_call(GrpcError(StatusCode.UNKNOWN, f"the server answers with HTTP {status}"))
            self.stream.reset()
        elif ended:
            self._end_call(error_in(headers) or self._reader.error_at_end())
            if not self.stream.local_ended:
                self.stream.reset()  # the server does not want the rest

    def on_data(self, data: bytes, *, ended: bool) -> None:
        """Handle data from the server."""
        try:
            self._messages += self._reader.feed(data)
        except GrpcError as error:
            self._end_call(error)
            self.stream.reset()
        if ended:
            self._end_call(GrpcError(StatusCode.INTERNAL, "the server ended without a status"))
        self._wake_receiver()

    def on_reset(self, code: int) -> None:
        """Handle the failure of the call."""
        status = CODES_OF_RESETS.get(code, StatusCode.INTERNAL)
        self._end_call(GrpcError(status, "the connection or the call was broken off"))

    def on_room(self) -> None:
        """Wake the senders that wait for buffer space."""
        self._window.wake()

    def _end_call(self, error: GrpcError | None) -> None:
        if not self._over:
            self._over, self._error = True, error
            self._wake_receiver()
            self.on_room()

    def _wake_receiver(self) -> None:
        waiting, self._waiting = self._waiting, None
        if waiting is not None:
            waiting.wake(None)


class GrpcClient:
    """Calls the methods of one server; made by `connected`.

    Args:
        connection: the protocol below.
        metadata: sent with every call.
    """

    def __init__(self, connection: Http2Connection, authority: str, metadata: Metadata) -> None:
        self._connection = connection
        self._authority = authority
        self._metadata = tuple(metadata)

    @classmethod
    @asynccontextmanager
    async def connected(
        cls, stream: ByteStream, *, authority: str = "localhost", metadata: Metadata = ()
    ) -> AsyncIterator[Self]:
        """Return a context with a gRPC client on a stream."""
        connection = Http2Connection(limits=Http2Limits(stream_window=16 * 2**20))
        failure: Exception | None = None
        async with open_nursery() as nursery:
            nursery.start_soon(Carrier(stream, connection).run, name="gRPC client")
            try:
                yield cls(connection, authority, metadata)
            except Exception as error:  # noqa: BLE001 - it leaves as it came, and not in a group
                failure = error
            nursery.cancel_scope.cancel("the client is done")
        if failure is not None:
            raise failure

    def open(
        self, path: str, *, metadata: Metadata = (), timeout: float | None = None
    ) -> ClientCall:
        """Begin a call; use it with ``async with``.

        Raises:
            GrpcError: the connection has ended.
        """
        headers = [
            (":method", "POST"),
            (":scheme", "http"),
            (":path", path),
            (":authority", self._authority),
            ("content-type", "application/grpc"),
            ("te", "trailers"),
            *self._metadata,
            *metadata,
        ]
        if timeout is not None:
            headers.append(("grpc-timeout", format_timeout(timeout)))
        call = ClientCall()
        try:
            call.begin(self._connection.open(encode_headers(headers), call))
        except ConnectionClosed as closed:
            raise GrpcError(StatusCode.UNAVAILABLE, str(closed)) from closed
        return call

    async def call(
        self, path: str, message: bytes, *, metadata: Metadata = (), timeout: float | None = None
    ) -> bytes:
        """Send one message and return the answer.

        Raises:
            GrpcError: the call was refused, or has failed; see its code.
        """
        async with self.open(path, metadata=metadata, timeout=timeout) as call:
            try:
                with nullcontext() if timeout is None else fail_after(timeout):
                    return await self._unary_exchange(call, message)
            except TooSlowError as slow:
                raise GrpcError(StatusCode.DEADLINE_EXCEEDED, str(slow)) from slow

    @staticmethod
    async def _unary_exchange(call: ClientCall, message: bytes) -> bytes:
        await call.send(message)
        call.end()
        answer = await call.receive()
        if answer is None:
            raise GrpcError(StatusCode.INTERNAL, "the server has ended the call without an answer")
        await call.receive()
        return answer
