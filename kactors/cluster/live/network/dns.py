"""The DNS server on each node, at the address of the DNS Service."""

import socket
from typing import Any, Final

import trio  # noqa: TID251 - live-only module

from kactors.client.config import ClientConfig
from kactors.node.dns.server import DnsServer
from kactors.node.dns.wire import PacketServer
from kactors.runtime import sleep
from kactors.transport.streams import ByteStream, StreamError, accept_all, network_of

NODE_DNS: Final = "dns"
_PORT: Final = 53
_PACKET_MAX: Final = 65_535
_AGAIN_SECONDS: Final = 1.0


class NodeDns(DnsServer):
    """Answers DNS queries of one node's containers, over UDP and TCP.

    Args:
        client: the client for the apiservers.
        address: the address to listen at.
        zone: the cluster domain.
    """

    def __init__(self, client: ClientConfig, address: str, zone: str = "cluster.local") -> None:
        super().__init__(client, zone)
        self._address = address
        self._packets = PacketServer(self.query, zone)

    async def on_start(self) -> None:
        """Start the informers and the listeners."""
        await super().on_start()
        self.start_soon(self._serve_datagrams, name="DNS over UDP")
        self.start_soon(self._serve_streams, name="DNS over TCP")

    async def _serve_datagrams(self) -> None:
        family = socket.AF_INET6 if ":" in self._address else socket.AF_INET
        with trio.socket.socket(family, socket.SOCK_DGRAM) as udp:
            await udp.bind((self._address, _PORT))
            while True:
                packet, sender = await udp.recvfrom(_PACKET_MAX)
                self.start_soon(self._reply, udp, packet, sender, name="DNS question")

    async def _reply(self, udp: trio.socket.SocketType, packet: bytes, sender: Any) -> None:
        """Answer one DNS query that came by UDP."""
        answer = await self._packets.answer(packet, datagram=True)
        if answer:
            try:
                await udp.sendto(answer, sender)
            except OSError:
                return  # the client has gone, and asks again if it has not

    async def _serve_streams(self) -> None:
        while True:
            try:
                listener = await network_of(self.host).listen(_PORT, host=self._address)
                await accept_all(listener, self._connected)
            except StreamError:
                await sleep(_AGAIN_SECONDS)

    def _connected(self, stream: ByteStream) -> None:
        """Start a task that serves a TCP connection."""
        self.start_soon(self._packets.serve, stream, name="DNS connection")
