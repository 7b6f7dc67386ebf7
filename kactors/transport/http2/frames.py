"""The bytes of HTTP/2's frames.

Source: RFC 9113, sections 4 and 6; RFC 9113, section 7.
"""

from __future__ import annotations

from enum import IntEnum
from struct import Struct
from typing import Final

import attrs

from kactors.runtime import Waiter, sleep, waiter
from kactors.transport.errors import TransportError
lazy from kactors.transport.http2.connection import Http2Connection

PREFACE: Final = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
"""The connection preface, which a client sends before its first frame."""


HEAD: Final = Struct(">BHBBI")
"""Length (8 and 16 bits), type, flags and stream of a frame."""
HEAD_BYTES: Final = HEAD.size


DATA: Final = 0
HEADERS: Final = 1
PRIORITY: Final = 2
RST_STREAM: Final = 3
SETTINGS: Final = 4
PUSH_PROMISE: Final = 5
PING: Final = 6
GOAWAY: Final = 7
WINDOW_UPDATE: Final = 8
CONTINUATION: Final = 9


ACK: Final = 0x1
END_STREAM: Final = 0x1
END_HEADERS: Final = 0x4
PADDED: Final = 0x8
PRIORITIZED: Final = 0x20


ENABLE_PUSH: Final = 2
MAX_CONCURRENT_STREAMS: Final = 3
INITIAL_WINDOW_SIZE: Final = 4
MAX_FRAME_SIZE: Final = 5
MAX_HEADER_LIST_SIZE: Final = 6


FRAME_BYTES_MAX: Final = 16_384
"""The largest payload that every peer takes, and that is taken here."""
WINDOW_MAX: Final = 2**31 - 1
DEFAULT_WINDOW: Final = 65_535


U32: Final = Struct(">I")
SETTING: Final = Struct(">HI")


def frame(kind: int, flags: int, stream: int, payload: bytes | memoryview = b"") -> bytes:
    """Return the bytes of a frame."""
    size = len(payload)
    return HEAD.pack(size >> 16, size & 0xFFFF, kind, flags, stream) + payload


def settings_frame(settings: dict[int, int]) -> bytes:
    """Return a frame that announces settings."""
    payload = b"".join([SETTING.pack(name, value) for name, value in settings.items()])
    return frame(SETTINGS, 0, 0, payload)


def header_frames(stream: int, block: bytes, *, end_stream: bool) -> bytes:
    """Return a compressed header block in as many frames as it needs."""
    flags = END_STREAM if end_stream else 0
    if len(block) <= FRAME_BYTES_MAX:
        return frame(HEADERS, flags | END_HEADERS, stream, block)
    pieces = [block[at : at + FRAME_BYTES_MAX] for at in range(0, len(block), FRAME_BYTES_MAX)]
    frames = [frame(HEADERS, flags, stream, pieces[0])]
    frames += [frame(CONTINUATION, 0, stream, piece) for piece in pieces[1:-1]]
    return b"".join([*frames, frame(CONTINUATION, END_HEADERS, stream, pieces[-1])])


def unpadded(payload: bytes) -> bytes:
    """Return a payload without its padding.

    Raises:
        ConnectionFault: there is more padding than payload.
    """
    if not payload or payload[0] >= len(payload):
        raise protocol_fault("more padding than payload")
    return payload[1 : len(payload) - payload[0]]


class ErrorCode(IntEnum):
    """Reasons for the end of a stream or a connection."""

    NO_ERROR = 0
    PROTOCOL_ERROR = 1
    INTERNAL_ERROR = 2
    FLOW_CONTROL_ERROR = 3
    SETTINGS_TIMEOUT = 4
    STREAM_CLOSED = 5
    FRAME_SIZE_ERROR = 6
    REFUSED_STREAM = 7
    CANCEL = 8
    COMPRESSION_ERROR = 9
    CONNECT_ERROR = 10
    ENHANCE_YOUR_CALM = 11
    INADEQUATE_SECURITY = 12
    HTTP_1_1_REQUIRED = 13


CONNECTION_LOST: Final = -1
"""The code with which streams end if their connection is lost; no peer can send it."""


class ConnectionFault(TransportError):
    """A peer has violated the protocol, which ends its connection.

    Attributes:
        code: the reason that the peer gets.
    """

    def __init__(self, code: ErrorCode, problem: str) -> None:
        super().__init__(f"{code.name}: {problem}")
        self.code = code


class ConnectionClosed(TransportError):
    """The connection has ended, and nothing more can be sent over it."""


def protocol_fault(problem: str) -> ConnectionFault:
    """Return the error for a peer that has violated the protocol."""
    return ConnectionFault(ErrorCode.PROTOCOL_ERROR, problem)


@attrs.frozen
class Http2Limits:
    """The limits that an HTTP/2 connection enforces on its peer.

    Attributes:
        streams: the streams that the peer may have open at one time.
        stream_window: bytes that a stream may receive before it is given more room.
        connection_window: the same, for all streams together.
        resets: streams that a peer may break off before they are answered, beyond as many as
            were answered; a peer that only makes work is cut off.
    """

    streams: int = 10_000
    stream_window: int = 4 * 2**20
    connection_window: int = 16 * 2**20
    resets: int = 1_000


ACK_SECONDS: Final = 0.25
"""The time between two rounds of answers; no client takes a connection for dead so soon."""


LITTLE_BYTES: Final = 16 * 1024
"""The most that a server may have sent since the last answer for the next one to wait."""


class LatePings:
    """The connections that owe answers to pings.

    Clients of gRPC in Go send a ping after nearly every answer, to estimate how much data may be on
    its way. While only little is, the estimate changes nothing, and each ping costs as much as a
    request. The next ping is not sent before the last was answered. So these answers wait for a
    while, unless much data is sent.

    Source: ``internal/transport/bdp_estimator.go`` of grpc-go.
    """

    def __init__(self) -> None:
        self._owing: dict[Http2Connection, None] = {}
        self._idle: Waiter[None] | None = None

    def add(self, connection: Http2Connection) -> None:
        """Answer the pings of a connection in the next round."""
        self._owing[connection] = None
        idle, self._idle = self._idle, None
        if idle is not None:
            idle.wake(None)

    def remove(self, connection: Http2Connection) -> None:
        """Forget a connection that has ended."""
        self._owing.pop(connection, None)

    async def run(self) -> None:
        """Answer pings after a delay, until cancelled."""
        while True:
            if not self._owing:
                idle = self._idle = waiter()
                await idle.wait()
            await sleep(ACK_SECONDS)
            owing, self._owing = self._owing, {}
            for connection in owing:
                connection.answer_pings()
