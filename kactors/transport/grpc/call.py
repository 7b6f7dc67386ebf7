"""The server's side of one call."""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence
from math import ceil, inf
from struct import Struct
from typing import Final

from kactors.runtime import CancelScope, Waiter, checkpoint, waiter
from kactors.transport.grpc.status import OK_TRAILERS, GrpcError, StatusCode, trailers_of
from kactors.transport.http2.frames import ErrorCode
from kactors.transport.http2.headers import Headers, encode_headers
from kactors.transport.http2.stream import AnswerTemplate, Stream
lazy from kactors.transport.grpc.server import Method, Session

_HEAD: Final = encode_headers([(":status", "200"), ("content-type", "application/grpc")])
_ANSWER: Final = AnswerTemplate(_HEAD, OK_TRAILERS)


class Call:
    """The server's side of one gRPC call.

    A method with one response calls `answer` or `refuse`, possibly later. A streaming method uses
    `receive` and `send`, and its call ends when it returns. If the client has disconnected, or the
    deadline has passed, further messages are dropped.

    Attributes:
        metadata: the client's headers.
        peer: the address of the client.
        user: the name in the client's certificate; empty without one.
        deadline: the deadline on the host's monotonic clock; infinity if the client sets none.
        scope: cancelled when the call is over before the method that streams.
        session: the client's connection.
    """

    __slots__ = (
        "_began",
        "_ended",
        "_held",
        "_messages",
        "_method",
        "_reader",
        "_receiving",
        "_stream",
        "_window",
        "deadline",
        "metadata",
        "scope",
        "session",
    )

    def __init__(
        self, session: Session, stream: Stream, method: Method, metadata: Headers, deadline: float
    ) -> None:
        self.session = session
        self._stream = stream
        self._method = method
        self._reader: MessageReader | None = None
        self._messages: deque[bytes] = deque()
        self._receiving: Waiter[None] | None = None
        self._window = SendWindow()
        self._held = 0  # bytes of messages that are not taken yet
        self._ended = False  # nothing more comes
        self._began = False  # headers were sent
        self.metadata = metadata
        self.deadline = deadline
        self.scope: CancelScope | None = None

    def __repr__(self) -> str:
        return f"<call {self.metadata.get(':path')}, stream {self._stream.id}>"

    @property
    def peer(self) -> str:
        """The address of the client."""
        return self.session.peer

    @property
    def user(self) -> str:
        """The name in the client's certificate."""
        return self.session.user

    @property
    def is_open(self) -> bool:
        """True if the client still waits."""
        return self._stream.is_open

    # -- one answer ---------------------------------------------------------------------

    def answer(self, message: bytes) -> None:
        """Answer with one message, and end the call."""
        session = self.session
        if session.connection.waiting_bytes > session.limits.unread_bytes:
            self.refuse(StatusCode.RESOURCE_EXHAUSTED, "earlier answers have not been read")
        elif self._stream.is_open:
            self._close()
            self._stream.answer(_ANSWER, framed(message))

    def refuse(self, code: int, text: str) -> None:
        """End the call with an error."""
        if self._stream.is_open:
            self._close()
            trailers = trailers_of(code, text)
            if self._began:
                self._stream.end(encode_headers(trailers))
            else:
                head = [(":status", "200"), ("content-type", "application/grpc"), *trailers]
                self._stream.send_headers(encode_headers(head), end=True)
                self.session.connection.finish(self._stream)

    # -- streams ------------------------------------------------------------------------

    async def receive(self) -> bytes | None:
        """Return the client's next message; None when it sends no more."""
        if self._messages:
            await checkpoint()
        while not self._messages:
            if self._ended:
                return None
            receiving = self._receiving = waiter()
            await receiving.wait()
        message = self._messages.popleft()
        self._hold(-len(message))
        return message

    async def send(self, message: bytes) -> None:
        """Send a message; wait while too much data is unsent."""
        self.push(message)
        await self._window.wait(self._stream)

    def push(self, message: bytes) -> bool:
        """Send a message without waiting; return False if `room` has to be awaited before more."""
        stream = self._stream
        if stream.is_open:
            self.begin()
            stream.send_data(framed(message))
        return self._window.has_room(stream)

    async def room(self) -> None:
        """Wait until a slow client has read enough for more to be sent."""
        await self._window.wait(self._stream)

    async def send_pieces(self, pieces: Sequence[bytes]) -> None:
        """Send one message that is too large to be joined; no other message comes in between."""
        stream = self._stream
        if stream.is_open:
            self.begin()
            stream.send_data(HEAD.pack(0, sum(map(len, pieces))))
            for piece in pieces:
                stream.send_data(piece)
        await self._window.wait(self._stream)

    def begin(self) -> None:
        """Send the response headers, so that the client knows that its call was accepted."""
        if not self._began and self._stream.is_open:
            self._began = True
            self._stream.send_headers(_HEAD)

    def finish(self) -> None:
        """End a streaming call successfully."""
        if self._stream.is_open:
            self.begin()
            self._close()
            self._stream.end(OK_TRAILERS)

    # -- events of the client -----------------------------------------------------------

    def on_headers(self, headers: Headers, *, ended: bool) -> None:
        """Handle trailers, which a gRPC client does not send."""
        del headers
        if ended:
            self.on_data(b"", ended=True)

    def on_data(self, data: bytes, *, ended: bool) -> None:
        """Handle a piece of the client's messages."""
        if self._stream.local_ended:
            return  # the call's status only waits for the client's window
        reader = self._reader
        if reader is None:
            reader = self._reader = MessageReader(self.session.limits.message_bytes)
        before = reader.held
        self._ended = ended
        try:
            messages = reader.feed(data) if data else []
        except GrpcError as error:
            self._abort(error.code, error.text)
            return
        if ended and (unfinished := reader.error_at_end()):
            self._abort(unfinished.code, unfinished.text)
            return
        self._dispatch_messages(messages, ended=ended)
        more = reader.held - before
        if more:
            self._hold(more)

    def _dispatch_messages(self, messages: list[bytes], *, ended: bool) -> None:
        """Pass messages to the method; an invalid one ends only this call."""
        try:
            self._method.take(self, messages, ended=ended)
        except GrpcError as error:
            self.refuse(error.code, error.text)
        except Exception as bug:  # noqa: BLE001 - one call must not end the others
            self.session.report(self, bug)

    def keep(self, messages: list[bytes]) -> None:
        """Buffer messages until they are received."""
        self._messages += messages
        self._hold(sum(map(len, messages)))
        if messages or self._ended:
            receiving, self._receiving = self._receiving, None
            if receiving is not None:
                receiving.wake(None)

    def take_kept(self) -> list[bytes]:
        """Remove and return the buffered messages."""
        messages = list(self._messages)
        self._messages.clear()
        return messages

    def on_reset(self, code: int) -> None:
        """Handle a client that has gone or has cancelled the call."""
        del code
        self._close()
        if self.scope is not None:
            self.scope.cancel("the client has left")

    def on_room(self) -> None:
        """Wake the senders that wait for buffer space."""
        self._window.wake()

    def expire(self) -> None:
        """End the call because its deadline has passed."""
        self._abort(StatusCode.DEADLINE_EXCEEDED, "context deadline exceeded")

    def _abort(self, code: int, text: str) -> None:
        """End the call with an error, and cancel its method."""
        self.refuse(code, text)
        if self.scope is not None:
            self.scope.cancel(text)

    def _hold(self, more: int) -> None:
        """Count the bytes that are buffered for this call; refuse it above the limit."""
        if not self._stream.is_open:
            return  # `_close` has released them all
        self._held += more
        session = self.session
        session.held_bytes += more
        if more > 0 and session.held_bytes > session.limits.held_bytes:
            self._abort(StatusCode.RESOURCE_EXHAUSTED, "too much is sent at one time")
            self._stream.reset(ErrorCode.ENHANCE_YOUR_CALM)

    def _close(self) -> None:
        """Release what the session has stored for this call."""
        if self._held:
            self.session.held_bytes -= self._held
            self._held = 0
        if self.deadline != inf:
            self.session.forget(self)
        self.on_room()


HEAD: Final = Struct(">BI")
"""The header of a message: the compression flag and the length."""


def framed(message: bytes) -> bytes:
    """Return a message prefixed with its length."""
    return HEAD.pack(0, len(message)) + message


def whole_message(data: bytes, bytes_max: int) -> bytes | None:
    """Return the message if ``data`` is exactly one message of permitted size, as is usual."""
    if len(data) < HEAD.size:
        return None
    compressed, size = HEAD.unpack_from(data)
    if compressed or not size == len(data) - HEAD.size <= bytes_max:
        return None
    return data[HEAD.size :]


class MessageReader:
    """Cuts a stream of data into messages.

    Args:
        bytes_max: the maximum size of one message.
    """

    __slots__ = ("_buffer", "_bytes_max")

    def __init__(self, bytes_max: int) -> None:
        self._bytes_max = bytes_max
        self._buffer = bytearray()

    @property
    def held(self) -> int:
        """The number of buffered bytes of an incomplete message."""
        return len(self._buffer)

    def error_at_end(self) -> GrpcError | None:
        """Return the error of data that end here, if that is within a message."""
        return GrpcError(StatusCode.INTERNAL, "a message is cut short") if self._buffer else None

    def feed(self, data: bytes) -> list[bytes]:
        """Add data; return the messages that are now complete.

        Raises:
            GrpcError: a message is compressed, or too long.
        """
        buffer = self._buffer
        if not buffer:
            message = whole_message(data, self._bytes_max)
            if message is not None:
                return [message]
        buffer += data
        messages: list[bytes] = []
        at = 0
        while len(buffer) - at >= HEAD.size:
            compressed, size = HEAD.unpack_from(buffer, at)
            if compressed:
                raise GrpcError(
                    StatusCode.UNIMPLEMENTED, "grpc: compressed messages are not supported"
                )
            if size > self._bytes_max:
                raise GrpcError(
                    StatusCode.RESOURCE_EXHAUSTED,
                    f"grpc: received message larger than max ({size} vs. {self._bytes_max})",
                )
            after = at + HEAD.size + size
            if after > len(buffer):
                break
            messages.append(bytes(buffer[at + HEAD.size : after]))
            at = after
        del buffer[:at]
        return messages


_UNITS: Final = {"H": 3600.0, "M": 60.0, "S": 1.0, "m": 1e-3, "u": 1e-6, "n": 1e-9}
_DIGITS_MAX: Final = 8


def parse_timeout(text: str | None) -> float:
    """Parse a ``grpc-timeout`` header; return seconds, or infinity without a limit.

    Raises:
        ValueError: the text is not a timeout.
    """
    if text is None:
        return inf
    digits, unit = text[:-1], text[-1:]
    if unit not in _UNITS or not (digits.isascii() and digits.isdigit()):
        raise ValueError(f"{text!r} is no timeout: write at most eight digits and one of HMSmun")
    if len(digits) > _DIGITS_MAX:
        raise ValueError(f"{text!r} has more than eight digits")
    return int(digits) * _UNITS[unit]


def format_timeout(seconds: float) -> str:
    """Write seconds, rounded up, in the finest unit that has room for them."""
    for unit, size in (("n", 1e-9), ("u", 1e-6), ("m", 1e-3), ("S", 1.0), ("M", 60.0)):
        number = -(-max(0.0, seconds) // size)
        if number < 10**_DIGITS_MAX:
            return f"{int(number)}{unit}"
    return f"{ceil(min(10**_DIGITS_MAX - 1, seconds / 3600.0))}H"


#: Unsent bytes for a slow reader above which a sender waits.
_UNSENT_BYTES: Final = 64 * 1024


class SendWindow:
    """The senders of one call that wait for buffer space."""

    __slots__ = ("_waiting",)

    def __init__(self) -> None:
        self._waiting: list[Waiter[None]] = []  # several tasks may send

    @staticmethod
    def has_room(stream: Stream) -> bool:
        """Return whether the unsent data of a stream are below the limit."""
        return stream.waiting_bytes <= _UNSENT_BYTES

    async def wait(self, stream: Stream) -> None:
        """Wait until the unsent data of a stream are below the limit; senders take turns."""
        while not self.has_room(stream):
            sending: Waiter[None] = waiter()
            self._waiting.append(sending)
            await sending.wait()
        await checkpoint()

    def wake(self) -> None:
        """Let waiting senders check again."""
        if self._waiting:
            waiting, self._waiting = self._waiting, []
            for sending in waiting:
                sending.wake(None)
