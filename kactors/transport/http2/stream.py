"""One stream of an HTTP/2 connection: a request and its answer."""

from __future__ import annotations

from collections import deque
from typing import Protocol

from kactors.transport.http2.frames import (
    DATA,
    END_STREAM,
    FRAME_BYTES_MAX,
    HEAD,
    RST_STREAM,
    U32,
    WINDOW_UPDATE,
    ConnectionClosed,
    ErrorCode,
    frame,
    header_frames,
)
from kactors.transport.http2.headers import Headers
lazy from kactors.transport.http2.connection import Http2Connection


class StreamOwner(Protocol):
    """Handles the events of one stream. No method waits, and none raises."""

    def on_headers(self, headers: Headers, *, ended: bool) -> None:
        """Handle headers, or trailers if they follow data."""
        ...

    def on_data(self, data: bytes, *, ended: bool) -> None:
        """Handle a piece of the body."""
        ...

    def on_reset(self, code: int) -> None:
        """Handle an early end of the stream: nothing more is received or sent."""
        ...

    def on_room(self) -> None:
        """Handle that all data given to the stream have been sent."""
        ...


class AnswerTemplate:
    """Headers and trailers that many answers have in common, compressed by `encode_headers`."""

    __slots__ = ("_after", "_before", "head", "trailers")

    def __init__(self, head: bytes, trailers: bytes) -> None:
        self.head = head
        self.trailers = trailers
        # Without the stream's number, which differs from answer to answer.
        self._before = header_frames(0, head, end_stream=False)[:5]
        self._after = header_frames(0, trailers, end_stream=True)[:5]

    def frames(self, number: int, body: bytes) -> bytes:
        """Return a whole answer, whose body fits into one frame."""
        name = U32.pack(number)
        size = HEAD.pack(0, len(body), DATA, 0, number)
        return b"".join(
            (self._before, name, self.head, size, body, self._after, name, self.trailers)
        )


class Stream:
    """An HTTP/2 stream.

    Data that exceeds the peer's flow-control windows waits in the stream.

    Attributes:
        id: odd for requests.
        owner: takes what comes; set before anything does.
        waiting_bytes: the number of bytes that wait for the peer's windows.
        window: the number of bytes that this stream may still send.
        credit: the number of bytes that the peer may still send.
        has_sent_headers: whether this side has begun its message with `send_headers`.
        is_paused: whether the peer gets no more credit, because the owner has unread data.
        local_ended: whether the sending side ends after the waiting data.
        remote_ended: whether the peer has ended its side.
    """

    __slots__ = (
        "_connection",
        "_full_credit",
        "_last",
        "_waiting",
        "credit",
        "has_sent_headers",
        "id",
        "is_paused",
        "local_ended",
        "owner",
        "remote_ended",
        "waiting_bytes",
        "window",
    )

    owner: StreamOwner

    def __init__(self, connection: Http2Connection, number: int, window: int, credit: int) -> None:
        self._connection = connection
        self.id = number
        self.window = window
        self.credit = self._full_credit = credit
        self.is_paused = self.has_sent_headers = False
        self.waiting_bytes = 0
        self.local_ended = False
        self.remote_ended = False
        self._waiting: deque[bytes | memoryview] = deque()
        self._last: bytes | None = None  # the frames that end the stream, after all data

    def send_headers(self, block: bytes, *, end: bool = False) -> None:
        """Send headers, compressed by `encode_headers`."""
        self._check_open()
        self._connection.write(header_frames(self.id, block, end_stream=end))
        self.has_sent_headers = True
        self.local_ended = end

    def send_data(self, data: bytes) -> None:
        """Send data as soon as the peer allows it."""
        self._check_open()
        if data:
            self._waiting.append(data)
            self.waiting_bytes += len(data)
            self._connection.waiting_bytes += len(data)
            self.flush()

    def end(self, trailers: bytes | None = None) -> None:
        """End the stream after all data, with optional trailers."""
        self._check_open()
        self.local_ended = True
        if trailers is None:
            self._last = frame(DATA, END_STREAM, self.id)
        else:
            self._last = header_frames(self.id, trailers, end_stream=True)
        self.flush()

    def answer(self, template: AnswerTemplate, body: bytes) -> None:
        """Send a whole answer: headers, data and trailers."""
        size = len(body)
        connection = self._connection
        if size <= self.window and size <= connection.window and size <= FRAME_BYTES_MAX:
            self._check_open()
            self.local_ended = True
            connection.window -= size
            connection.write(template.frames(self.id, body))
            connection.finish(self)
        else:
            self.send_headers(template.head)
            self.send_data(body)
            self.end(template.trailers)

    def give_credit(self) -> None:
        """Restore the peer's window if it has used half of it, unless the stream is paused."""
        full = self._full_credit
        is_due = self.credit < full // 2 and not (self.is_paused or self.remote_ended)
        if is_due and self._connection.has(self):
            more, self.credit = full - self.credit, full
            self._connection.write(frame(WINDOW_UPDATE, 0, self.id, U32.pack(more)))

    def reset(self, code: ErrorCode = ErrorCode.CANCEL) -> None:
        """End the stream at once, in both directions; harmless if it has ended."""
        if self._connection.forget(self):
            self._connection.write(frame(RST_STREAM, 0, self.id, U32.pack(code)))

    @property
    def is_open(self) -> bool:
        """True if anything can be sent."""
        return not self.local_ended and self._connection.has(self)

    def flush(self) -> None:
        """Send as much as the windows allow, and the end of the stream after all data."""
        connection, waiting = self._connection, self._waiting
        while waiting:
            room = min(self.window, connection.window, FRAME_BYTES_MAX)
            if room <= 0:
                if self.window > 0:
                    connection.wait_for_window(self)
                return
            data = waiting.popleft()
            if len(data) > room:
                view = memoryview(data)  # bytes would be copied again with every frame
                waiting.appendleft(view[room:])
                data = view[:room]
            size = len(data)
            self.window -= size
            connection.window -= size
            self.waiting_bytes -= size
            connection.waiting_bytes -= size
            connection.write(frame(DATA, 0, self.id, data))
        if self._last is not None:
            last, self._last = self._last, None
            connection.write(last)
            connection.finish(self)
        else:
            self.owner.on_room()

    def drop(self) -> None:
        """Discard unsent data: the stream is over."""
        self._connection.waiting_bytes -= self.waiting_bytes
        self.waiting_bytes = 0
        self._waiting.clear()
        self._last = None

    def _check_open(self) -> None:
        if not self.is_open:
            raise ConnectionClosed(f"stream {self.id} has ended: nothing can be sent on it")
