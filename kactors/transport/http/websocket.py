"""WebSockets, on the side that accepts them; wsproto makes the frames.

Source: RFC 6455.
"""

from collections import deque
from contextlib import suppress
from typing import Final

from wsproto.connection import Connection, ConnectionState, ConnectionType
from wsproto.events import BytesMessage, CloseConnection, Event, Ping, TextMessage
from wsproto.utilities import LocalProtocolError, RemoteProtocolError, generate_accept_token

from kactors.runtime import Lock
from kactors.transport.http.messages import Request
from kactors.transport.http.server import Exchange
from kactors.transport.streams import ByteStream

#: Names the protocols that a client offers, and the one that its server has chosen.
PROTOCOL_HEADER: Final = b"sec-websocket-protocol"
#: Maximum bytes of a reassembled message; ``DefaultMaxPayloadBytes`` of Go's x/net/websocket.
_MESSAGE_MAX: Final = 32 << 20


def is_websocket(request: Request) -> bool:
    """Return whether a request asks for an upgrade to WebSocket."""
    wants = "upgrade" in request.header(b"connection").lower()
    return wants and request.header(b"upgrade").lower() == "websocket"


def protocols_of(request: Request) -> list[str]:
    """Return the WebSocket subprotocols that a client offers, the preferred one first."""
    offered = ",".join(request.values(PROTOCOL_HEADER))
    return [name for name in (part.strip() for part in offered.split(",")) if name]


async def accept_websocket(exchange: Exchange, protocol: str) -> "WebSocket":
    """Accept an upgrade to WebSocket with the subprotocol ``protocol``."""
    key = exchange.request.header(b"sec-websocket-key").encode("latin-1")
    headers = [(b"sec-websocket-accept", generate_accept_token(key))]
    if protocol:
        headers.append((PROTOCOL_HEADER, protocol.encode("latin-1")))
    return WebSocket(await exchange.upgrade("websocket", headers))


class WebSocket:
    """A WebSocket connection. Several tasks may send while one receives.

    Args:
        stream: the connection, from the first frame on.
    """

    def __init__(self, stream: ByteStream) -> None:
        self._stream = stream
        self._sending = Lock()
        self._frames = Connection(ConnectionType.SERVER)
        self._messages: deque[bytes] = deque()
        self._part = bytearray()
        self._over = False

    async def receive(self) -> bytes | None:
        """Return the next message, text as UTF-8; ``None`` when the other side has ended."""
        while not self._messages and not self._over:
            data = await self._stream.receive_some()
            try:
                self._frames.receive_data(data or None)
                for event in self._frames.events():
                    await self._on_event(event)
            except RemoteProtocolError:
                self._over = True
        return self._messages.popleft() if self._messages else None

    async def _on_event(self, event: object) -> None:
        match event:
            case BytesMessage(data=data) | TextMessage(data=data):
                self._part += data.encode() if isinstance(data, str) else data
                if len(self._part) > _MESSAGE_MAX:
                    await self.close(1009, "the message is too large")
                elif event.message_finished:
                    self._messages.append(bytes(self._part))
                    self._part.clear()
            case Ping():
                await self._send_event(event.response())
            case CloseConnection():  # wsproto also reports an invalid frame in this way
                await self.close(event.code, event.reason or "")

    async def send(self, data: bytes) -> None:
        """Send a binary message; do nothing once either side has closed."""
        await self._send_event(BytesMessage(data=data))

    async def send_text(self, text: str) -> None:
        """Send a text message; do nothing once either side has closed."""
        await self._send_event(TextMessage(data=text))

    async def close(self, code: int = 1000, reason: str = "") -> None:
        """Close the connection with a code and a reason."""
        self._over = True
        if self._frames.state is not ConnectionState.CLOSED:
            await self._send_event(CloseConnection(code=code, reason=reason))

    async def _send_event(self, event: Event) -> None:
        async with self._sending:
            with suppress(LocalProtocolError):  # either side has closed
                await self._stream.send_all(self._frames.send(event))
