"""The gRPC front end of a member, as an actor."""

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
from kactors.transport.grpc import GrpcServer
from kactors.transport.http.server import HttpConnection, HttpLimits
from kactors.transport.http2.carrier import ENDINGS
from kactors.transport.http2.frames import PREFACE, LatePings
from kactors.transport.streams.base import BegunStream, ByteStream, StreamError
from kactors.transport.streams.functions import listen

_RETRY_SECONDS: Final = 1.0
#: Bytes needed to distinguish the HTTP/2 preface from an HTTP/1.1 request.
_TELLING_BYTES: Final = 3
_PAGE_LIMITS: Final = HttpLimits(head_bytes=1 << 16, body_bytes=1 << 16)


class EtcdFront(Actor):
    """Serves etcd clients over gRPC, by forwarding their requests to one member.

    Args:
        log: called with messages for the administrator.

    Attributes:
        bugs: the latest 100 unexpected exceptions that have ended a call or a connection.
    """

    def __init__(self, config: FrontConfig, *, log: Callable[[str], None] | None = None) -> None:
        self.config = config
        self.bugs: deque[Exception] = deque(maxlen=100)
        self._log = log or _ignore
        self._clients = 0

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
        methods = dict(pair for service in services for pair in service.methods(backend))
        self._pages = Pages(self, member)
        self._server = GrpcServer(methods, on_bug=self._note_bug, pages=self._pages.answer)
        # Clients in Go ping after nearly every answer. Answering each at once took a quarter of the
        # leader's time under `etcdctl check perf`.
        self._server.pings = LatePings()
        self.start_soon(self._server.pings.run, name="pings")
        for url in config.urls:
            self.start_soon(self._serve_at, url, name=f"clients at {url}")

    async def _serve_at(self, url: ClientUrl) -> None:
        """Accept clients at one URL; retry while the address is in use."""
        tls = self.config.tls if url.scheme == "https" else None
        logged = False
        while True:
            try:
                listener = await listen(url.port, host=url.host, tls=tls)
                break
            except StreamError as problem:
                if not logged:
                    logged = True
                    self._log(f"clients of etcd cannot be served at {url} yet: {problem}")
                await sleep(_RETRY_SECONDS)
        self._log(f"clients of etcd are served at {url}")
        try:
            while True:
                stream = await listener.accept()
                if self._clients < self.config.clients_max:
                    self._clients += 1
                    self.start_soon(self._serve, stream, name="client of etcd")
                else:
                    await stream.aclose()
        finally:
            await listener.aclose()

    async def _serve(self, stream: ByteStream) -> None:
        """Serve one client connection, by HTTP/2 or HTTP/1.1."""
        try:
            await stream.do_handshake()
            user = _name_in(stream.certificate) if self.config.users_by_certificate else ""
            first = await stream.receive_some()
            while first and len(first) < _TELLING_BYTES:
                first += (more := await stream.receive_some())
                if not more:
                    break
            if first[:_TELLING_BYTES] != PREFACE[:_TELLING_BYTES]:
                begun = BegunStream(stream, first)
                wall_ns = self.host.clock.wall_ns
                await HttpConnection(begun, self._pages.serve, _PAGE_LIMITS, wall_ns).run()
                return
            why = await self._server.serve(stream, peer=stream.peer, user=user, first=first)
            if why:
                self._log(f"{stream.peer} was cut off: {why}")
        except ENDINGS as problem:
            self._log(f"{stream.peer}: {problem}")
        except Exception as bug:  # noqa: BLE001 - one client must not end the others
            self._note_bug(bug)
        finally:
            self._clients -= 1

    def _note_bug(self, bug: Exception) -> None:
        self.bugs.append(bug)
        self._log(f"a client was failed: {type(bug).__name__}: {bug}")


def _name_in(certificate: bytes | None) -> str:
    """Return the common name in a certificate, which etcd uses as the user name."""
    if certificate is None:
        return ""
    names = x509.load_der_x509_certificate(certificate).subject.get_attributes_for_oid(
        NameOID.COMMON_NAME
    )
    return str(names[0].value) if names else ""


def _ignore(_: object) -> None:
    """Do nothing; the default of an optional callback."""
