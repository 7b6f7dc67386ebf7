"""The channels for a command in a container (stdin, stdout, stderr), over WebSocket or SPDY.

Source: ``staging/src/k8s.io/apimachinery/pkg/util/remotecommand/constants.go`` and
``staging/src/k8s.io/cri-streaming/pkg/streaming/remotecommand/websocket.go`` of Kubernetes.
"""

import base64
import binascii
from typing import Final, Protocol

import orjson

from kactors.api.objects import Object
from kactors.runtime import Event, Nursery, SendChannel, move_on_after, open_channel
from kactors.transport.http.messages import Request
from kactors.transport.http.server import Exchange
from kactors.transport.http.spdy import SpdySession, SpdyStream
from kactors.transport.http.websocket import (
    WebSocket,
    accept_websocket,
    is_websocket,
    protocols_of,
)
from kactors.transport.streams import StreamBroken

STDIN, STDOUT, STDERR, ERROR, RESIZE = range(5)
#: Says that a channel has ended; the channel's number follows.
_ENDED: Final = 255
_NAMES: Final = {
    "stdin": STDIN,
    "stdout": STDOUT,
    "stderr": STDERR,
    "error": ERROR,
    "resize": RESIZE,
}
#: The WebSocket subprotocols; clients that offer none get the oldest.
_WEBSOCKET: Final = (
    "",
    "channel.k8s.io",
    "base64.channel.k8s.io",
    "v4.channel.k8s.io",
    "v4.base64.channel.k8s.io",
    "v5.channel.k8s.io",
)
_SPDY: Final = ("v5.channel.k8s.io", "v4.channel.k8s.io")
_WAITING_MAX: Final = 64
#: The kubelet's ``StreamCreationTimeout``.
_CREATION_SECONDS: Final = 30.0


class Channels(Protocol):
    """Bidirectional byte streams, identified by numbers."""

    async def receive(self) -> tuple[int, bytes] | None:
        """Return a channel and its next bytes, or ``None`` after all channels are closed.

        Empty bytes mean that one channel has ended.
        """
        ...

    async def send(self, channel: int, data: bytes) -> None:
        """Send bytes on a channel."""
        ...

    async def begin(self, channel: int) -> None:
        """Signal to the client that its command is running."""
        ...

    async def report(self, status: Object) -> None:
        """Send the client a ``Status`` with the result of its command."""
        ...

    async def close(self) -> None:
        """Close all channels."""
        ...


async def open_channels(exchange: Exchange, nursery: Nursery, wanted: int) -> Channels | None:
    """Negotiate a protocol with the client; return ``None`` if no supported one is offered.

    Args:
        exchange: the HTTP request.
        nursery: runs the tasks that serve the channels.
        wanted: the number of channels that the client will open.

    Raises:
        StreamBroken: the client did not open the channels.
    """
    request = exchange.request
    if is_websocket(request):
        offered = protocols_of(request) or [""]
        protocol = next((name for name in offered if name in _WEBSOCKET), None)
        if protocol is None:
            return None
        return _WebSocketChannels(await accept_websocket(exchange, protocol), protocol)
    protocol = _spdy_protocol(request)
    if not protocol:
        return None
    header = (b"x-stream-protocol-version", protocol.encode())
    stream = await exchange.upgrade("SPDY/3.1", (header,))
    channels = _SpdyChannels(SpdySession(stream.receive_some, stream.send_all))
    nursery.start_soon(channels.serve, nursery, wanted)
    with move_on_after(_CREATION_SECONDS):
        await channels.complete.wait()
        return channels
    raise StreamBroken(f"{stream.peer} has not opened its streams in {_CREATION_SECONDS:g} s")


def _spdy_protocol(request: Request) -> str:
    if not request.header(b"upgrade").lower().startswith("spdy/3.1"):
        return ""
    offered = ",".join(request.values(b"x-stream-protocol-version"))
    names = [name.strip() for name in offered.split(",")]
    return next((name for name in _SPDY if name in names), "")


class _WebSocketChannels:
    """Channels over WebSocket: each message begins with the channel's number.

    In the base64 variants of the protocol, that is a digit.
    """

    def __init__(self, socket: WebSocket, protocol: str) -> None:
        self._socket = socket
        self._base64 = "base64" in protocol
        self._ends = protocol.startswith("v5.")
        self._structured = protocol.startswith("v")

    async def receive(self) -> tuple[int, bytes] | None:
        while (message := await self._socket.receive()) is not None:
            if self._ends and message[:1] == bytes([_ENDED]) and len(message) > 1:
                return message[1], b""
            if len(message) < 2:
                continue
            if not self._base64:
                return message[0], message[1:]
            try:
                return message[0] - ord("0"), base64.b64decode(message[1:])
            except binascii.Error:
                continue  # upstream leaves out what it cannot read
        return None

    async def send(self, channel: int, data: bytes) -> None:
        if self._base64:
            await self._socket.send_text(f"{channel}{base64.b64encode(data).decode()}")
        else:
            await self._socket.send(bytes([channel]) + data)

    async def begin(self, channel: int) -> None:
        """Announce a channel with an empty message."""
        await self.send(channel, b"")

    async def report(self, status: Object) -> None:
        """Send the command's final status on the error channel."""
        if self._structured:
            await self.send(ERROR, orjson.dumps(status))
        elif status["status"] != "Success":
            await self.send(ERROR, str(status["message"]).encode())

    async def close(self) -> None:
        await self._socket.close()


class _SpdyChannels:
    """Channels over SPDY streams, identified by the header ``streamtype``."""

    def __init__(self, session: SpdySession) -> None:
        self.complete = Event()
        self._session = session
        self._streams: dict[int, SpdyStream] = {}
        self._put, self._got = open_channel[tuple[int, bytes] | None](_WAITING_MAX)

    async def serve(self, nursery: Nursery, wanted: int) -> None:
        """Accept the streams that the client opens."""
        while (stream := await self._session.accept()) is not None:
            number = _NAMES.get(stream.headers.get("streamtype", ""))
            if number is None:
                continue
            self._streams[number] = stream
            if number in {STDIN, RESIZE}:
                nursery.start_soon(self._read, number, stream, self._put)
            if len(self._streams) >= wanted:
                self.complete.set()
        self.complete.set()
        await self._put.send(None)

    @staticmethod
    async def _read(
        number: int, stream: SpdyStream, put: SendChannel[tuple[int, bytes] | None]
    ) -> None:
        """Pass the data of one stream to the shared queue; empty data marks its end."""
        while data := await stream.receive():
            await put.send((number, data))
        await put.send((number, b""))

    async def receive(self) -> tuple[int, bytes] | None:
        return await self._got.receive()

    async def send(self, channel: int, data: bytes) -> None:
        if (stream := self._streams.get(channel)) is not None:
            await stream.send(data)

    async def begin(self, channel: int) -> None:
        """Do nothing, because the accepted streams already signal the start."""

    async def report(self, status: Object) -> None:
        """Send the command's final status on the error channel."""
        await self.send(ERROR, orjson.dumps(status))

    async def close(self) -> None:
        for stream in self._streams.values():
            await stream.end()
