"""Offers our control plane to a scheduler over HTTP/2, as a real API server does.

Our API server speaks HTTP/1.1. Over that, client-go opens a connection for nearly every concurrent
request, and the TLS handshakes would be much of the CPU time that is reported as the scheduler's
own, the more so the slower the control plane answers. The relay passes requests on with the
credentials that they have, and adds none.
"""

import json
from contextlib import AsyncExitStack, suppress
from pathlib import Path
from typing import Final

from kactors.bench.meters.external import LOOPBACK
from kactors.bench.meters.live.kubeconfig import Endpoint
from kactors.cluster.live.data_directory import DataDirectory
from kactors.cluster.live.identities import https_context
from kactors.runtime import Nursery, Semaphore, cancel_scope, current_host, open_nursery
from kactors.transport.http.client import HttpClient
from kactors.transport.http2.carrier import ENDINGS, Carrier
from kactors.transport.http2.connection import Http2Connection
from kactors.transport.http2.frames import ErrorCode
from kactors.transport.http2.headers import Headers, encode_headers
from kactors.transport.http2.stream import Stream
from kactors.transport.streams import ByteStream, accept_all, network_of

#: Requests at a time that wait for the API server to begin its answer; each has a connection.
_CONCURRENT: Final = 32
#: Headers that belong to one connection, and are not passed on.
_OWN_HEADERS: Final = frozenset({"connection", "keep-alive", "transfer-encoding", "content-length"})


class Relay:
    """A port of the loopback interface that leads to the API server of ``kactors up``."""

    def __init__(self, data: DataDirectory, server: Endpoint) -> None:
        self._data = data
        self._server = server
        self._idle: list[HttpClient] = []
        self._turns = Semaphore(_CONCURRENT)

    async def start(self, nursery: Nursery, kubeconfig: Path) -> None:
        """Serve until the nursery is cancelled, and write a kubeconfig that leads here."""
        tls = https_context(self._data.pki)
        tls.set_alpn_protocols(["h2", "http/1.1"])
        listener = await network_of(current_host()).listen(0, host=LOOPBACK, tls=tls)
        config = json.loads(self._data.kubeconfig.read_text(encoding="utf-8"))
        for entry in config["clusters"]:
            entry["cluster"]["server"] = f"https://{LOOPBACK}:{listener.port}"
        kubeconfig.write_text(json.dumps(config), encoding="utf-8")
        nursery.start_soon(accept_all, listener, lambda peer: nursery.start_soon(self._serve, peer))

    async def aclose(self) -> None:
        """Close the connections to the API server."""
        for client in self._idle:
            await client.aclose()

    async def _serve(self, peer: ByteStream) -> None:
        try:
            with suppress(*ENDINGS):
                await peer.do_handshake()
                await (self._serve_http2 if peer.alpn == "h2" else self._pass_through)(peer)
        finally:
            await peer.aclose()

    async def _pass_through(self, peer: ByteStream) -> None:
        """Copy the bytes of a client that speaks HTTP/1.1 itself."""

        async def copy(source: ByteStream, sink: ByteStream) -> None:
            with suppress(*ENDINGS):
                while data := await source.receive_some():
                    await sink.send_all(data)
            nursery.cancel_scope.cancel()

        to = self._server
        server = await network_of(current_host()).connect(to.host, to.port, tls=to.tls)
        try:
            async with open_nursery() as nursery:
                nursery.start_soon(copy, peer, server)
                nursery.start_soon(copy, server, peer)
        finally:
            await server.aclose()

    async def _serve_http2(self, peer: ByteStream) -> None:
        async with open_nursery() as nursery:
            connection = Http2Connection(
                lambda stream, headers: _Request(stream, headers, self, nursery)
            )
            await Carrier(peer, connection).run()
            nursery.cancel_scope.cancel()

    async def forward(self, stream: Stream, headers: Headers, body: bytes) -> None:
        """Send a request to the API server, and its answer to the stream as it comes."""
        passed = [
            (name.encode(), value.encode())
            for name, value in headers.items()
            if not name.startswith(":") and name not in _OWN_HEADERS
        ]
        method, path, to = headers.get(":method", ""), headers.get(":path", ""), self._server
        async with AsyncExitStack() as stack:
            async with self._turns:  # a watch keeps its connection, but not its turn
                network = network_of(current_host())
                idle = self._idle
                client = idle.pop() if idle else HttpClient(network, to.host, to.port, tls=to.tls)
                stack.callback(idle.append, client)
                request = client.open(method, path, headers=passed, body=body)
                answer = await stack.enter_async_context(request)
            head = ((name.decode(), value.decode("latin-1")) for name, value in answer.headers)
            kept = [(name, value) for name, value in head if name not in _OWN_HEADERS]
            stream.send_headers(encode_headers([(":status", str(answer.status)), *kept]))
            while data := await answer.read():
                stream.send_data(data)
            stream.end()


class _Request:
    """The `StreamOwner` of one request, which is forwarded when it is complete."""

    def __init__(self, stream: Stream, headers: Headers, relay: Relay, nursery: Nursery) -> None:
        self._stream = stream
        self._headers = headers
        self._relay = relay
        self._nursery = nursery
        self._body: list[bytes] = []
        self._scope = cancel_scope()

    def on_headers(self, headers: Headers, *, ended: bool) -> None:
        del headers
        self.on_data(b"", ended=ended)

    def on_data(self, data: bytes, *, ended: bool) -> None:
        self._body.append(data)
        if ended:
            self._nursery.start_soon(self._forward)

    def on_reset(self, code: int) -> None:
        del code
        self._scope.cancel()

    def on_room(self) -> None:
        """Do nothing: an answer waits in memory for a scheduler that reads slowly."""

    async def _forward(self) -> None:
        with self._scope:
            try:
                await self._relay.forward(self._stream, self._headers, b"".join(self._body))
            except ENDINGS:
                self._stream.reset(ErrorCode.INTERNAL_ERROR)
