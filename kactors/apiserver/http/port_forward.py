"""Port forwarding: several connections to ports of a pod over one client connection.

For each of them, clients open two SPDY streams, one for data and one for errors. The SPDY session
runs directly on the connection, or within a WebSocket. Clients without SPDY specify the ports in
the query, and use two WebSocket channels for each.

Source: ``staging/src/k8s.io/kubelet/pkg/cri/streaming/portforward`` of Kubernetes.
"""

from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Final, Protocol

import attrs

from kactors.actors.actor import Actor
from kactors.actors.errors import RequestError
from kactors.api.errors import BadRequest
from kactors.api.kubelet_requests import INPUT_BYTES, Input, PortForward
from kactors.runtime import BrokenResourceError, open_channel, open_nursery
from kactors.transport.envelope import Address
from kactors.transport.http.messages import Response
from kactors.transport.http.server import Exchange
from kactors.transport.http.spdy import SpdySession, SpdyStream
from kactors.transport.http.websocket import WebSocket, accept_websocket, protocols_of

_PROTOCOL: Final = "portforward.k8s.io"
_TUNNEL: Final = f"SPDY/3.1+{_PROTOCOL}"
_CHANNELS: Final = "v4.channel.k8s.io"
_WAITING_MAX: Final = 64


async def forward_ports(
    actor: Actor,
    new_session: Callable[[], str],
    exchange: Exchange,
    kubelet: Address,
    uid: str,
    ports: Sequence[str],
) -> Response | None:
    """Forward the connections that a client opens to ports of a pod.

    Args:
        actor: sends requests to the kubelet.
        new_session: returns a unique name for each connection.
        exchange: the client's request.
        kubelet: the address of the kubelet on the pod's node.
        ports: the ports in the query, for clients without SPDY; some may be joined with commas.

    Raises:
        BadRequest: the client offers no supported protocol.
    """
    if _CHANNELS in protocols_of(exchange.request):
        await _forward_channels(actor, new_session, exchange, kubelet, uid, ports)
        return None
    spdy = await _spdy(exchange)
    pairs: dict[str, dict[str, SpdyStream]] = {}
    async with open_nursery() as nursery:
        while (stream := await spdy.accept()) is not None:
            request = stream.headers.get("requestid", "")
            pair = pairs.setdefault(request, {})
            pair[stream.headers.get("streamtype", "")] = stream
            if {"data", "error"} <= pair.keys():
                del pairs[request]
                port = stream.headers.get("port", "")
                ask = PortForward(new_session(), uid, int(port) if port.isdecimal() else 0)
                connection = _Connection(actor, kubelet, ask, pair["data"], pair["error"])
                nursery.start_soon(connection.run)
        nursery.cancel_scope.cancel()
    return None


async def _forward_channels(
    actor: Actor,
    new_session: Callable[[], str],
    exchange: Exchange,
    kubelet: Address,
    uid: str,
    port_lists: Sequence[str],
) -> None:
    """Forward the ports in a query, each on two WebSocket channels.

    Source: ``websocket.go`` there.
    """
    ports = [port for port_list in port_lists for port in port_list.split(",")]
    if not ports or not all(port.isdecimal() and 0 < int(port) < 1 << 16 for port in ports):
        raise BadRequest("the query must have numbers of ports")
    socket = await accept_websocket(exchange, _CHANNELS)
    channels = [_Channel(socket, number) for number in range(2 * len(ports))]

    async def forward_all() -> None:
        """Serve the ports, then close the WebSocket: nothing else tells the client of their end."""
        async with open_nursery() as connections:
            for port, data, error in zip(ports, channels[::2], channels[1::2], strict=True):
                for channel in (data, error):
                    await channel.send(int(port).to_bytes(2, "little"))
                ask = PortForward(new_session(), uid, int(port))
                connections.start_soon(_Connection(actor, kubelet, ask, data, error).run)
        await socket.close()
        nursery.cancel_scope.cancel()

    async with open_nursery() as nursery:
        nursery.start_soon(forward_all)
        while (message := await socket.receive()) is not None:
            if message and message[0] < len(channels):
                await channels[message[0]].take(message[1:])
        nursery.cancel_scope.cancel()


class _Stream(Protocol):
    """One bidirectional stream of a client: a `SpdyStream` or a WebSocket channel."""

    async def send(self, data: bytes) -> None:
        """Send bytes."""

    async def receive(self) -> bytes:
        """Return the next bytes; empty at the end of the stream."""
        ...

    async def end(self) -> None:
        """Close the sending direction."""

    def ignore(self) -> None:
        """Discard all further input."""


class _Channel:
    """One channel of a WebSocket; see `_Stream`."""

    def __init__(self, socket: WebSocket, number: int) -> None:
        self._socket = socket
        self._prefix = bytes([number])
        self._put, self._got = open_channel[bytes](_WAITING_MAX)

    async def take(self, data: bytes) -> None:
        """Add bytes that were received from the client."""
        with suppress(BrokenResourceError):  # after `ignore`
            for start in range(0, len(data), INPUT_BYTES):
                await self._put.send(data[start : start + INPUT_BYTES])

    async def send(self, data: bytes) -> None:
        if data:
            await self._socket.send(self._prefix + data)

    async def receive(self) -> bytes:
        return await self._got.receive()

    async def end(self) -> None:
        """Do nothing, because a WebSocket channel cannot be closed separately."""

    def ignore(self) -> None:
        """Discard further data of this channel."""
        self._got.close()


async def _spdy(exchange: Exchange) -> SpdySession:
    """Start a SPDY session with the client, directly or within a WebSocket."""
    request = exchange.request
    if request.header(b"upgrade").lower() == "websocket":
        if _TUNNEL not in protocols_of(request):
            raise BadRequest(f"the WebSocket protocol {_TUNNEL} is wanted here")
        socket = await accept_websocket(exchange, _TUNNEL)

        async def receive() -> bytes:
            while (message := await socket.receive()) is not None:
                if message:
                    return message
            return b""

        return SpdySession(receive, socket.send)
    if not request.header(b"upgrade").lower().startswith("spdy/3.1"):
        raise BadRequest("upgrade to a WebSocket, or to SPDY/3.1")
    header = (b"x-stream-protocol-version", _PROTOCOL.encode())
    stream = await exchange.upgrade("SPDY/3.1", (header,))
    return SpdySession(stream.receive_some, stream.send_all)


@attrs.frozen
class _Connection:
    """One connection to a port of the pod."""

    actor: Actor
    kubelet: Address
    ask: PortForward
    data: _Stream
    error: _Stream

    async def run(self) -> None:
        """Forward bytes in both directions until either side closes the connection."""
        problem = ""
        async with open_nursery() as nursery:
            async with self.actor.open_stream(self.kubelet, self.ask) as events:
                nursery.start_soon(self._upwards)
                try:
                    async for event in events:
                        problem = event.problem
                        await self.data.send(event.data)
                except RequestError as trouble:
                    problem = str(trouble)
            nursery.cancel_scope.cancel()
        if problem:
            await self.error.send(problem.encode())
        await self.error.end()
        await self.data.end()
        self.data.ignore()

    async def _upwards(self) -> None:
        """Forward the client's data to the kubelet until either side closes."""
        while True:
            data = await self.data.receive()
            try:
                taken = await self.actor.request(
                    self.kubelet, Input(self.ask.session, data), timeout=60.0
                )
            except RequestError:
                return
            if not data or not taken.open:
                return
