"""The gRPC front end of an etcd member, through which etcdctl and other real clients connect.

A member (`kactors.etcd.server.member`) is an actor that understands only kactors' own messages. The
front end is a second actor on the same host, which listens at the member's client URLs. Each
service module of this package (`kv`, `watch` and so on) provides gRPC methods that translate a call
into messages, and a `Backend` sends these to the member.

As in etcd, the same port also serves plain HTTP *pages*: ``/health``, ``/version`` and
``/metrics``. They are available over HTTP/1.1 and HTTP/2, whereas gRPC always uses HTTP/2. The
first bytes of a connection show which protocol the client speaks.
"""

from collections import deque
from collections.abc import Callable
from typing import Final

from cryptography import x509
from cryptography.x509.oid import NameOID

from kactors.actors.actor import Actor
from kactors.etcd.grpc import auth, cluster, election, http, kv, lease, lock, maintenance, watch
from kactors.etcd.grpc.backend import Backend
from kactors.etcd.grpc.config import ClientUrl, FrontConfig
from kactors.etcd.grpc.http import Pages
from kactors.runtime import sleep
from kactors.transport.envelope import Address
from kactors.transport.grpc import GrpcServer, Method
from kactors.transport.http.server import HttpConnection, HttpLimits
from kactors.transport.http2.carrier import ENDINGS
from kactors.transport.http2.frames import PREFACE, LatePings
from kactors.transport.streams.base import BegunStream, ByteStream, StreamError
from kactors.transport.streams.functions import listen

_LISTEN_RETRY_SECONDS: Final = 1.0
#: The HTTP/2 preface begins with ``PRI``, and no method of HTTP/1.1 does.
_PROTOCOL_BYTES: Final = 3
_PAGE_LIMITS: Final = HttpLimits(head_bytes=1 << 16, body_bytes=1 << 16)


class EtcdFront(Actor):
    """Serves etcd clients over gRPC, by forwarding their requests to one member.

    Args:
        config: the member's name, the URLs to listen at, and the limits.
        log: called with messages for the administrator.

    Attributes:
        bugs: the latest 100 unexpected exceptions. Each has ended only one call or connection, and
            is kept here so that tests can detect it.
    """

    def __init__(self, config: FrontConfig, *, log: Callable[[str], None] | None = None) -> None:
        self.config = config
        self.bugs: deque[Exception] = deque(maxlen=100)
        self._log = log or _ignore
        self._connection_count = 0

    async def on_start(self) -> None:
        """Start to listen."""
        config = self.config
        member = Address(self.host.name, config.member)
        backend = Backend(
            self,
            member,
            seconds=config.request_seconds,
            progress_seconds=config.progress_seconds,
        )
        services = (kv, watch, lease, cluster, maintenance, auth, lock, election, http)
        methods: dict[str, Method] = {}  # by the path of the gRPC method
        for service in services:
            methods.update(service.methods(backend))
        self._pages = Pages(self, member)
        self._server = GrpcServer(methods, on_bug=self._record_bug, pages=self._pages.answer)
        # Clients in Go ping after nearly every answer. Acknowledging each ping at once costs a
        # quarter of the leader's time under `etcdctl check perf`, so `LatePings` delays that.
        self._server.pings = LatePings()
        self.start_soon(self._server.pings.run, name="pings")
        for url in config.urls:
            self.start_soon(self._serve_at, url, name=f"clients at {url}")

    async def _serve_at(self, url: ClientUrl) -> None:
        """Accept clients at one URL, and close connections beyond ``config.clients_max``.

        Listening is retried until it succeeds, because the address may still be in use.
        """
        tls = self.config.tls if url.scheme == "https" else None
        logged = False  # Only the first failure is logged.
        while True:
            try:
                listener = await listen(url.port, host=url.host, tls=tls)
                break
            except StreamError as problem:
                if not logged:
                    logged = True
                    self._log(f"clients of etcd cannot be served at {url} yet: {problem}")
                await sleep(_LISTEN_RETRY_SECONDS)
        self._log(f"clients of etcd are served at {url}")
        try:
            while True:
                stream = await listener.accept()
                if self._connection_count < self.config.clients_max:
                    self._connection_count += 1
                    self.start_soon(self._serve, stream, name="client of etcd")
                else:
                    await stream.aclose()
        finally:
            await listener.aclose()

    async def _serve(self, stream: ByteStream) -> None:
        """Serve one client connection, by HTTP/2 or HTTP/1.1."""
        try:
            await stream.do_handshake()
            # With client certificates, a call without a token is made as the certificate's user.
            user = _common_name_of(stream.certificate) if self.config.users_by_certificate else ""
            first = await stream.receive_some()
            while first and len(first) < _PROTOCOL_BYTES:
                more = await stream.receive_some()
                if not more:  # The client has closed the connection.
                    break
                first += more
            if first[:_PROTOCOL_BYTES] != PREFACE[:_PROTOCOL_BYTES]:
                # The HTTP/1.1 server must read the bytes that were consumed above, too.
                whole_stream = BegunStream(stream, first)
                wall_ns = self.host.clock.wall_ns
                await HttpConnection(whole_stream, self._pages.serve, _PAGE_LIMITS, wall_ns).run()
                return
            # The result is empty unless the client has violated the protocol.
            reason = await self._server.serve(stream, peer=stream.peer, user=user, first=first)
            if reason:
                self._log(f"{stream.peer} was cut off: {reason}")
        except ENDINGS as problem:  # The client has gone, or the network has failed.
            self._log(f"{stream.peer}: {problem}")
        except Exception as bug:  # noqa: BLE001 - one client must not end the others
            self._record_bug(bug)
        finally:
            self._connection_count -= 1

    def _record_bug(self, bug: Exception) -> None:
        self.bugs.append(bug)
        self._log(f"a client's request has met a bug: {type(bug).__name__}: {bug}")


def _common_name_of(certificate: bytes | None) -> str:
    """Return the common name in a certificate, which etcd uses as the user name."""
    if certificate is None:
        return ""
    names = x509.load_der_x509_certificate(certificate).subject.get_attributes_for_oid(
        NameOID.COMMON_NAME
    )
    return str(names[0].value) if names else ""


def _ignore(_: object) -> None:
    """Do nothing; the default of an optional callback."""
