"""TLS on a stream of bytes, in both worlds.

OpenSSL performs the handshake and encrypts; only the transport of the bytes is simulated.
"""

import ssl
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

from kactors.runtime import Lock, cancel_scope, checkpoint_if_cancelled, current_host, move_on_after
from kactors.transport.streams.base import (
    MAX_BYTES,
    BegunStream,
    ByteStream,
    ConnectionReset,
    Listener,
    StreamBroken,
    StreamClosed,
    StreamError,
    TlsHandshakeFailed,
    WrappedStream,
)

_CLOSE_NOTIFY_SECONDS = 1.0
_HANDSHAKE = 0x16
"""The first byte of a TLS connection, and of no request of HTTP."""

#: OpenSSL's ``X509_V_FLAG_NO_CHECK_TIME``. It would read the machine's clock, so `TlsStream` checks
#: the times of a context with this flag.
BY_HOST_CLOCK: Final = 0x200000
#: Virtual time begins in the past. A certificate that begins so much later was issued by the
#: machine's clock, outside of the simulation, and its times say nothing here.
_ISSUED_ELSEWHERE_SECONDS: Final = 30 * 86_400


def repeatable_server_context(pem: bytes) -> ssl.SSLContext:
    """Return a server's context for simulations, from an Ed25519 key and its certificate.

    OpenSSL's random numbers do not depend on the seed. So that runs are repeatable nevertheless,
    the length of messages must not depend on them: signatures use Ed25519, and the key exchange
    X25519.
    """
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    with TemporaryDirectory(prefix="kactors-") as directory:  # OpenSSL takes files alone
        file = Path(directory, "server.pem")
        file.write_bytes(pem)
        context.load_cert_chain(file)
    context.set_ecdh_curve("X25519")
    context.num_tickets = 0
    return context


async def connect_tls(raw: ByteStream, context: ssl.SSLContext, server_name: str) -> "TlsStream":
    """Start TLS on a connection as its client; close the connection if that fails.

    Raises:
        TlsHandshakeFailed: the two sides do not agree.
    """
    try:
        stream = TlsStream(raw, context, server_name=server_name)
        await stream.do_handshake()
    except BaseException:
        await raw.aclose()
        raise
    return stream


class TlsStream:
    """A stream under TLS; see `ByteStream`.

    Args:
        raw: carries the records.
        context: this side's certificates, and its requirements for the other's.
        server_name: the name that the server's certificate must contain; None on the server's side.
    """

    def __init__(
        self, raw: ByteStream, context: ssl.SSLContext, *, server_name: str | None = None
    ) -> None:
        self._raw = raw
        self._send_nowait: Callable[[bytes], int] | None = getattr(raw, "send_nowait", None)
        self._incoming, self._outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self._tls = context.wrap_bio(
            self._incoming,
            self._outgoing,
            server_side=server_name is None,
            server_hostname=server_name,
        )
        self._handshake, self._sending = Lock(), Lock()
        self._agreed = self._sent_eof = self._closed = False
        self._is_torn = False  # whether a record may have been sent in part
        self._decrypted = ssl.MemoryBIO()  # what `_send_close_notify` has saved
        self._certificate: bytes | None = None
        self._failure: StreamError | None = None

    def __repr__(self) -> str:
        return f"<TLS on {self._raw!r}>"

    @property
    def peer(self) -> str:
        """Address of the other side."""
        return self._raw.peer

    @property
    def certificate(self) -> bytes | None:
        """The other side's certificate (DER), if it has shown one."""
        return self._certificate

    @property
    def alpn(self) -> str | None:
        """The protocol that the handshake has agreed on."""
        return self._tls.selected_alpn_protocol() if self._agreed else None

    async def do_handshake(self) -> None:
        """Finish the handshake; see `ByteStream.do_handshake`."""
        if self._agreed:
            return
        async with self._handshake:
            if self._failure is not None:
                raise self._failure
            # If another task has just done it, OpenSSL does nothing.
            try:
                await self._drive(self._tls.do_handshake)
                # Session tickets wait for the first data. A client that only sends would leave
                # them unread, so that its closing would reset the connection and lose data.
                if not (self._tls.server_side and self._tls.version() == "TLSv1.3"):
                    await self._flush_handshake()
            except ssl.SSLError as error:
                with suppress(StreamBroken):  # the other side need not wait for the alert
                    await self._flush_handshake()
                self._failure = TlsHandshakeFailed(
                    f"no TLS with {self.peer}: {_openssl_error_text(error)}"
                )
                raise self._failure from error
            if self._tls.context.verify_flags & BY_HOST_CLOCK and (why := self._wrong_time()):
                self._failure = TlsHandshakeFailed(f"no TLS with {self.peer}: {why}")
                raise self._failure
            self._certificate = self._tls.getpeercert(binary_form=True)
            self._agreed = True

    def _wrong_time(self) -> str:
        """Return why a certificate of the other side is not valid by the host's clock, if so."""
        host_now = current_host().clock.wall_ns() / 1e9
        # The public method returns bytes, from which the dates would have to be parsed.
        for certificate in self._tls._sslobj.get_verified_chain() or ():  # type: ignore[attr-defined]
            info = certificate.get_info()
            begin, end = (ssl.cert_time_to_seconds(info[key]) for key in ("notBefore", "notAfter"))
            if begin > host_now + _ISSUED_ELSEWHERE_SECONDS:
                continue
            if not begin <= host_now <= end:
                limit = (
                    f"before {info['notBefore']}"
                    if host_now < begin
                    else f"after {info['notAfter']}"
                )
                return f"x509: certificate has expired or is not yet valid: current time is {limit}"
        return ""

    async def send_all(self, data: bytes) -> None:
        """Encrypt and send ``data``; see `ByteStream.send_all`."""
        await self.do_handshake()
        rest = memoryview(data)
        if not rest:
            await self._raw.send_all(b"")
            return
        async with self._sending:
            if self._sent_eof or self._closed:
                raise StreamClosed(f"{self!r} was closed for sending")
            while rest:
                try:
                    rest = rest[self._tls.write(rest[:MAX_BYTES]) :]
                except ssl.SSLError as problem:  # a read has met an alert or a bad record
                    raise ConnectionReset(f"the TLS connection has ended: {problem}") from problem
                if not rest or self._outgoing.pending >= MAX_BYTES:
                    await self._send_records()

    async def receive_some(self, max_bytes: int | None = None) -> bytes:
        """Return what has arrived and could be decrypted; see `ByteStream.receive_some`.

        The end of the connection without TLS's close_notify counts as well, because HTTP clients
        omit it.
        """
        await self.do_handshake()
        await checkpoint_if_cancelled()
        if self._closed:
            raise StreamClosed(f"{self!r} was closed")
        if self._decrypted.pending:
            return self._decrypted.read(max_bytes or MAX_BYTES)
        try:
            return await self._drive(lambda: self._tls.read(max_bytes or MAX_BYTES))
        except ssl.SSLEOFError, ssl.SSLZeroReturnError:
            return b""
        except ssl.SSLError as error:
            raise TlsHandshakeFailed(
                f"no TLS with {self.peer}: {_openssl_error_text(error)}"
            ) from error

    async def send_eof(self) -> None:
        """End this side's half: first send TLS's close_notify, then end the connection's half."""
        await self.do_handshake()
        await self._send_close_notify()
        await self._raw.send_eof()

    async def aclose(self) -> None:
        """Send TLS's close_notify, if the other side takes it, and close."""
        try:
            if self._agreed:
                with move_on_after(_CLOSE_NOTIFY_SECONDS):
                    await self._send_close_notify()
        except StreamError:
            pass
        finally:
            self._closed = True
            await self._raw.aclose()

    async def _drive[T](self, step: Callable[[], T]) -> T:
        """Repeat ``step``, exchanging bytes with the other side, until it needs no more."""
        while True:
            delayed = self._outgoing.pending if self._agreed else 0
            try:
                return step()
            except ssl.SSLWantReadError:
                # A sender takes the bytes along. It may be waiting until this task has read.
                if self._outgoing.pending > delayed and not self._sending.locked():
                    await self._flush_handshake()
            if not (data := await self._raw.receive_some()):
                raise ssl.SSLEOFError  # if OpenSSL were told, it would refuse to send, too
            self._incoming.write(data)

    async def _flush_handshake(self) -> None:
        """Send the few bytes of a handshake, which a server's cancelled receiver must not lose."""
        if self._outgoing.pending:
            async with self._sending:
                # A client's timeout has to end its send, which may wait in a tunnel.
                with cancel_scope(shield=self._tls.server_side and not self._agreed):
                    await checkpoint_if_cancelled()
                    await self._send_records()

    async def _send_records(self) -> None:
        """Send the bytes that OpenSSL has produced; the caller holds the lock for sending."""
        while records := self._outgoing.read():
            if self._is_torn:
                raise ConnectionReset(f"a send to {self.peer} failed or was cancelled: reconnect")
            # The lock has let other tasks run; between the pieces of a long send, `send_all` does.
            if self._send_nowait is not None and len(records) < MAX_BYTES:
                records = records[self._send_nowait(records) :]
            if records:
                self._is_torn = True
                await self._raw.send_all(records)
                self._is_torn = False

    async def _send_close_notify(self) -> None:
        async with self._sending:
            self._sent_eof = True
            # `unwrap` would discard unread data in search of the other side's close_notify.
            unread = self._incoming.read()
            with suppress(ssl.SSLError):  # that has not come yet, and need not
                self._decrypted.write(self._tls.read(self._tls.pending()))
                self._tls.unwrap()
            self._incoming.write(unread)
            await self._send_records()


class OptionalTlsStream(WrappedStream):
    """A server's side of a connection that is under TLS if its client begins with a handshake.

    Args:
        context: returns the server's context; called for clients that want TLS.
    """

    def __init__(self, raw: ByteStream, context: Callable[[], ssl.SSLContext]) -> None:
        super().__init__(raw)
        self._context: Callable[[], ssl.SSLContext] | None = context

    async def receive_some(self, max_bytes: int | None = None) -> bytes:
        """Return what has arrived; see `ByteStream.receive_some`."""
        data = await self._stream.receive_some(max_bytes)
        if self._context is None or not data:
            return data
        context, self._context = self._context, None
        if data[0] != _HANDSHAKE:
            return data
        self._stream = TlsStream(BegunStream(self._stream, data), context())
        return await self._stream.receive_some(max_bytes)


class TlsListener:
    """Accepts connections, and starts TLS on them as the server."""

    def __init__(self, raw: Listener, context: ssl.SSLContext) -> None:
        self._raw = raw
        self._context = context

    @property
    def port(self) -> int:
        """The bound port."""
        return self._raw.port

    async def accept(self) -> ByteStream:
        """Wait for a connection; see `Listener.accept`."""
        return TlsStream(await self._raw.accept(), self._context)

    async def aclose(self) -> None:
        """Stop listening."""
        await self._raw.aclose()


def _openssl_error_text(error: ssl.SSLError) -> str:
    """Return the text of an OpenSSL error."""
    if isinstance(error, ssl.SSLCertVerificationError):
        return f"its certificate is not accepted: {error.verify_message}"
    if isinstance(error, ssl.SSLEOFError):
        return "it has closed the connection instead of finishing the handshake"
    return (error.reason or str(error)).replace("_", " ").lower()
