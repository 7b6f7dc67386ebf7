"""The two sides of a call, as states that the blocking and the asynchronous interface wait for.

Source: ``doc/PROTOCOL-HTTP2.md`` of grpc/grpc.
"""

from __future__ import annotations

import math
from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from functools import lru_cache
from typing import Any, Final, NamedTuple

from kactors.programs.grpcio.engine import Engine, Link, Queue, Timer
from kactors.programs.grpcio.settings import Metadatum, decode_metadata, encode_metadata
from kactors.transport.grpc.call import MessageReader, format_timeout, framed, parse_timeout
from kactors.transport.grpc.status import (
    CODES_OF_RESETS,
    OK_TRAILERS,
    GrpcError,
    StatusCode,
    error_in,
    trailers_of,
)
from kactors.transport.http2.frames import ConnectionClosed, ErrorCode
from kactors.transport.http2.headers import Headers, encode_headers
from kactors.transport.http2.stream import Stream
lazy from kactors.programs.grpcio.channels import Channel

_RESPONSE: Final = encode_headers([(":status", "200"), ("content-type", "application/grpc")])
_CODES_OF_HTTP: Final = {
    "400": StatusCode.INTERNAL,
    "401": StatusCode.UNAUTHENTICATED,
    "403": StatusCode.PERMISSION_DENIED,
    "404": StatusCode.UNIMPLEMENTED,
    **dict.fromkeys(("429", "502", "503", "504"), StatusCode.UNAVAILABLE),
}
_DETAILS_MAX: Final = 16 * 1024
_NEVER: Final = 1e9
"""A timeout of so many seconds is none."""
_DEADLINE_MAX: Final = 2**63 / 1e9
"""In the original on x86-64, the nanoseconds of a later deadline overflow into the past."""
#: A sender pauses after each burst of messages. Computing takes no virtual time, so an endless
#: stream would otherwise fill the whole window before its cancellation can arrive.
_BURST_MESSAGES, _BURST_SECONDS = 32, 0.001


class Status(NamedTuple):
    """The outcome of a call."""

    code: int
    details: str
    metadata: tuple[Metadatum, ...] = ()

    @property
    def debug_text(self) -> str:
        """The text that grpcio calls the debug error string."""
        return f"{StatusCode(self.code).name}:{self.details}" if self.code else ""


INVALID_METADATA: Final = Status(StatusCode.INTERNAL, "Invalid metadata")


class Call(ABC):
    """The state that both sides of a call have.

    Attributes:
        metadata: the initial metadata of the other side, once they have arrived.
        messages: those that have arrived, and were not read.
        status: the outcome, once the call is over.
        watchers: called after each change; one that returns True is removed.
        is_reading: whether a read waits for its message.
        is_writing: whether a write of `grpc.aio` has not returned yet.
    """

    side = ""

    def __init__(self, engine: Engine, options: dict[str, Any]) -> None:
        self.engine = engine
        self.metadata: tuple[Metadatum, ...] | None = None
        self.status: Status | None = None
        self.watchers: list[Callable[[], bool]] = []
        self.is_reading = self.is_writing = False
        self._options = options
        self._link: Link | None = None
        self._stream: Stream | None = None
        self._reader = MessageReader(2**32)
        self.messages: deque[bytes] = deque()
        self._is_input_over = self._is_pausing = False
        self._sent = self._changes = 0
        self._timer = Timer()

    def watch(self, watcher: Callable[[], bool]) -> None:
        """Call a function now and after each change, until it returns True; send all output."""
        self.watchers.append(watcher)
        self._changed()
        self.engine.flush()

    def _changed(self) -> None:
        self._changes += 1
        if self._changes > 1:  # a watcher has caused it, so the loop below goes on
            return
        try:
            while self._changes:
                self._changes = 1
                self.watchers = [watcher for watcher in self.watchers if not watcher()]
                self._changes -= 1
        finally:
            self._changes = 0

    def _set_timeout(self, seconds: float) -> None:
        if seconds < _NEVER:
            self._timer = self.engine.after(seconds, self._expire)

    def _expire(self) -> None:
        self.cancel(StatusCode.DEADLINE_EXCEEDED, "Deadline Exceeded")

    @abstractmethod
    def cancel(self, code: int, details: str) -> None:
        """End the call at once, and drop the messages that were not read."""

    def _end(self, status: Status) -> None:
        if self.status is None:
            self.status, self._timer.action = status, None
            self._is_input_over = True
            self.messages.clear()
            if self._stream is not None and not self._link_has_stream():
                del self._stream.owner  # or the cycle would keep the call until a collection
            self._changed()

    def _encode(self, metadata: Any) -> bytes:
        """Return metadata as headers; end the call if they have a character that is not allowed."""
        if (headers := encode_metadata(self.engine, metadata)) is None:
            self.cancel(INVALID_METADATA.code, INVALID_METADATA.details)
        return headers or b""

    def _link_has_stream(self) -> bool:
        return bool(self._link and self._stream and self._link.http.has(self._stream))

    # -- messages ------------------------------------------------------------------------

    def _fits(self, message: bytes, direction: str, verb: str) -> bool:
        limit = self._options[f"grpc.max_{direction}_message_length"]
        if 0 <= limit < len(message):
            text = f"{self.side}: {verb} message larger than max ({len(message)} vs. {limit})"
            self.cancel(StatusCode.RESOURCE_EXHAUSTED, text)
            return False
        return True

    def send(self, message: bytes) -> None:
        """Send a message; `is_sent` tells when the next one may follow."""
        if self.status is None and self._fits(message, "send", "Sent"):
            if self._stream is not None and self._stream.is_open:
                self._stream.send_data(framed(message))
            self._sent += 1
            if not self._sent % _BURST_MESSAGES:
                self._is_pausing = True
                self.engine.after(_BURST_SECONDS, self._end_pause)

    def _end_pause(self) -> None:
        self._is_pausing = False
        self._changed()

    def is_blocked(self) -> bool:
        """Return whether output waits for the other side to read."""
        return self._stream is not None and self._stream.waiting_bytes > 0

    def is_sent(self) -> bool:
        """Return whether the connection has taken all output, or the call is over."""
        stream = self._stream
        is_taken = stream is not None and not (stream.waiting_bytes or self._is_pausing)
        return is_taken or self.status is not None

    def can_receive(self) -> bool:
        """Return whether a message has arrived, or none can."""
        return bool(self.messages) or self._is_input_over

    def receive(self) -> bytes | None:
        """Remove and return the next message; None after the last."""
        self.is_reading = False
        if not self.messages:
            return None
        message = self.messages.popleft()
        if not self._fits(message, "receive", "Received"):
            return None
        if not self.messages:
            self._on_all_read()
        return message

    def _on_all_read(self) -> None:
        if self._stream is not None:
            self._stream.is_paused = False
            self._stream.give_credit()

    def is_over(self) -> bool:
        """Return whether the call has its status."""
        return self.status is not None

    def _take_data(self, data: bytes) -> None:
        if self.status is not None or self._stream is None:
            return
        try:
            self.messages += self._reader.feed(data)
        except GrpcError as error:
            self.engine.warn("grpc-compression", "a peer with gRPC's compression")
            self.cancel(error.code, error.text)
        self._stream.is_paused = bool(self.messages)

    def on_room(self) -> None:
        """Handle that all output was sent."""
        if self.watchers:
            self._changed()


@lru_cache(maxsize=256)
def _request_headers(method: str, authority: str, agent: str) -> bytes:
    return encode_headers(
        [
            *((":method", "POST"), (":scheme", "http"), (":path", method)),
            *((":authority", authority), ("content-type", "application/grpc"), ("te", "trailers")),
            ("user-agent", agent),
        ]
    )


class ClientCall(Call):
    """The client's side of a call.

    Args:
        deadline: a time of the wall clock.

    Attributes:
        waits_for_ready: whether the call outlasts failed attempts to connect.
        outcome: the server's status, which counts when all messages were read.
        queue: the queue that gets its events, in the blocking interface.
    """

    side = "CLIENT"

    def __init__(self, channel: Channel, method: bytes, deadline: float | None) -> None:
        super().__init__(channel.engine, channel.options)
        self.waits_for_ready = False
        self.queue: Queue | None = None
        self._channel, self._method = channel, method.decode()
        self._headers = b""
        self._request = b""
        self._unsent: list[bytes] = []
        self._is_output_over = False
        self.outcome: Status | None = None
        if deadline is not None and not deadline < _DEADLINE_MAX:
            deadline = 0
        seconds = math.inf if deadline is None else deadline - self.engine.wall_time()
        self._due = self.engine.process.monotonic() + seconds

    def start(self, metadata: Any, *, wait_for_ready: bool, request: bytes | None = None) -> None:
        """Send the headers as soon as the channel has a connection.

        Args:
            request: the only request of the call, which is sent with the headers. If it is too
                large, the server does not even get them.
        """
        self._headers, self._request = self._encode(metadata), request or b""
        self.waits_for_ready = wait_for_ready
        if (seconds := self._due - self.engine.process.monotonic()) <= 1e-6:
            self._expire()
        elif self.status is None:
            self._set_timeout(seconds)
            self._channel.add(self)
        if request is not None:
            self.send(request)

    def open(self, link: Link) -> None:
        """Begin the stream, and send what has waited for it."""
        if not self._fits(self._request, "send", "Sent"):
            return
        channel = self._channel
        headers = _request_headers(self._method, channel.authority, channel.agent)
        if (seconds := self._due - self.engine.process.monotonic()) < _NEVER:
            # In whole milliseconds, so that the server has usually decoded the same block before.
            timeout = format_timeout(math.ceil(seconds * 1000 - 0.001) / 1000)
            headers += encode_headers([("grpc-timeout", timeout)])
        try:
            self._stream = stream = link.http.open(headers + self._headers, self)
        except ConnectionClosed as error:
            self.engine.warn_of_missing(
                "grpc-queued-calls", "exceeds a server's limit of calls", "would queue the call"
            )
            self.cancel(StatusCode.UNAVAILABLE, str(error))
            return
        self._link, link.queue = link, self.queue
        while self._unsent:
            self.send(self._unsent.pop(0))
        if self._is_output_over and stream.is_open:
            stream.end()
        self._changed()

    def send(self, message: bytes) -> None:
        """Send a message; as in the original, its size is checked only on a connection."""
        if self._stream is None:
            self._unsent.append(message)
        else:
            super().send(message)

    def end_output(self) -> None:
        """End the client's half of the call."""
        self._is_output_over = True
        if self._stream is not None and self._stream.is_open:
            self._stream.end()

    def has_metadata(self) -> bool:
        """Return whether the server's initial metadata have arrived, or cannot."""
        return self.metadata is not None or self._is_input_over

    def cancel(self, code: int, details: str) -> None:
        """End the call at once, and drop the messages that were not read."""
        self._end(Status(int(code), details))

    def _end(self, status: Status) -> None:
        if self._stream is not None:
            self._stream.reset()
        self._channel.remove(self)
        super()._end(status)

    def _conclude(self, outcome: Status) -> None:
        self.outcome, self._is_input_over = outcome, True
        if self._stream is not None and self._stream.remote_ended and self._link is not None:
            if self._stream.local_ended and not self._stream.waiting_bytes:
                self._link.http.forget(self._stream)
            self._stream.reset()  # the server does not want the rest
        if self.messages:
            self._changed()
        else:
            self._end(outcome)

    def _on_all_read(self) -> None:
        if self.outcome is None:
            super()._on_all_read()
        else:
            self._end(self.outcome)

    def on_headers(self, headers: Headers, *, ended: bool) -> None:
        """Handle the server's initial metadata, or its status."""
        if (http := headers.get(":status", "200")) != "200" and "grpc-status" not in headers:
            code = _CODES_OF_HTTP.get(http, StatusCode.UNKNOWN)
            self.cancel(code, f"Received http2 header with status: {http}")
        elif ended:
            error = error_in(headers) or GrpcError(StatusCode.OK, "")
            metadata = decode_metadata(self.engine, headers)
            self._conclude(Status(int(error.code), error.text, metadata))
        else:
            self.metadata = decode_metadata(self.engine, headers)
            self._changed()

    def on_data(self, data: bytes, *, ended: bool) -> None:
        """Handle a piece of the server's messages."""
        self._take_data(data)
        if ended:
            self._conclude(Status(int(StatusCode.UNKNOWN), "Stream removed"))
        self._changed()

    def on_reset(self, code: int) -> None:
        """Handle the end of the stream or of its connection."""
        if self._link is not None and self._link.problem:
            self.cancel(StatusCode.UNAVAILABLE, self._link.problem)
        else:
            if code == ErrorCode.REFUSED_STREAM:
                self.engine.warn_of_missing(
                    "grpc-retries", "makes a call that a server refuses", "would retry it"
                )
            codes: dict[Any, StatusCode] = CODES_OF_RESETS
            text = f"Received RST_STREAM with error code {int(code)}"
            self.cancel(codes.get(code, StatusCode.INTERNAL), text)


class ServerCall(Call):
    """The server's side of a call.

    Attributes:
        deadline: a time of the wall clock; None if the client has set none.
        is_cancelled: whether the call has ended before the server's program gave it a status.
        has_sent_metadata: whether the initial metadata were sent.
    """

    side = "SERVER"

    def __init__(
        self, engine: Engine, options: dict[str, Any], link: Link, stream: Stream, headers: Headers
    ) -> None:
        super().__init__(engine, options)
        self._link, self._stream = link, stream
        self.method = headers.get(":path", "")
        self.host = headers.get(":authority", "")
        self.peer = ""
        self.metadata = decode_metadata(engine, headers)
        self.is_cancelled = self.has_sent_metadata = False
        self.deadline: float | None = None
        with suppress(ValueError):
            if (seconds := parse_timeout(headers.get("grpc-timeout"))) < math.inf:
                self.deadline = engine.wall_time() + seconds
                self._set_timeout(seconds)

    def send_metadata(self, metadata: Any = None) -> None:
        """Send the initial metadata, unless that was done before."""
        if not self.has_sent_metadata:
            headers = _RESPONSE + self._encode(metadata)
            self.has_sent_metadata = True
            if self._stream is not None and self._stream.is_open:
                self._stream.send_headers(headers)

    def finish(self, code: int, details: str | bytes, metadata: Any = None) -> None:
        """End the call with a status."""
        text = details.decode(errors="replace") if isinstance(details, bytes) else details
        trailers = encode_headers(trailers_of(code, text, _DETAILS_MAX)) if code else OK_TRAILERS
        trailers += self._encode(metadata)
        self.send_metadata()
        if self._stream is not None and self._stream.is_open:
            self._stream.end(trailers)
        self._end(Status(code, text))

    def cancel(self, code: int = StatusCode.CANCELLED, details: str = "CANCELLED") -> None:
        """End the call at once, and drop the messages that were not read."""
        if self.status is None and self._stream is not None:
            self.is_cancelled = True
            if self._stream.waiting_bytes:
                self._stream.reset(ErrorCode.CANCEL)
            self.finish(code, details)

    def on_headers(self, headers: Headers, *, ended: bool) -> None:
        """Handle trailers, which clients of gRPC do not send."""
        del headers
        self.on_data(b"", ended=ended)

    def on_data(self, data: bytes, *, ended: bool) -> None:
        """Handle a piece of the client's messages."""
        self._take_data(data)
        self._is_input_over |= ended
        self.on_room()

    def on_reset(self, code: int) -> None:
        """Handle a client that has cancelled the call or has gone."""
        del code
        self.cancel()
