"""The interface of byte streams, in both worlds."""

import ssl
from typing import Protocol

from kactors.runtime.errors import BrokenResourceError, ClosedResourceError
from kactors.transport.errors import TransportError

MAX_BYTES = 65_536
"""The most that `ByteStream.receive_some` returns, unless asked for more."""


class ByteStream(Protocol):
    """A connection: bytes in order, both ways. One task may send while another receives.

    Attributes:
        peer: address of the other side, for messages.
        certificate: the other side's certificate (DER), once a TLS handshake has shown one.
        alpn: the protocol that a TLS handshake has agreed on, such as ``h2``.
    """

    @property
    def peer(self) -> str:
        """Address of the other side, for messages."""
        ...

    @property
    def certificate(self) -> bytes | None:
        """The other side's certificate (DER), once a TLS handshake has shown one."""
        ...

    @property
    def alpn(self) -> str | None:
        """The protocol that a TLS handshake has agreed on, such as ``h2``."""
        ...

    async def do_handshake(self) -> None:
        """Complete the TLS handshake, if any; the first send or receive does so too.

        Raises:
            TlsHandshakeFailed: the two sides do not agree.
        """
        ...

    async def send_all(self, data: bytes) -> None:
        """Send ``data``; wait while the other side does not keep up.

        When this returns, the data has not necessarily arrived. If it raises an error or is
        cancelled, any part of the data may have been sent, and you cannot find out which, so close
        the stream.

        Raises:
            StreamBroken: the connection was reset, or nothing has arrived for too long.
            StreamClosed: this side has closed.
            StreamBusy: another task is waiting to send. Under TLS, senders take turns instead.
        """
        ...

    async def receive_some(self, max_bytes: int | None = None) -> bytes:
        """Return what has arrived, at least one byte; ``b""`` once the other side has ended.

        If the call is cancelled, no data is lost.

        Raises:
            StreamBroken: the connection was reset, or nothing has arrived for too long.
            StreamClosed: this side has closed.
            StreamBusy: another task is waiting to receive.
        """
        ...

    async def send_eof(self) -> None:
        """Close the sending direction; the other side may keep sending."""
        ...

    async def aclose(self) -> None:
        """Close the stream; data that was sent is still delivered."""
        ...


class Listener(Protocol):
    """Accepts the connections to one port."""

    @property
    def port(self) -> int:
        """The bound port, even if port 0 was requested."""
        ...

    async def accept(self) -> ByteStream:
        """Wait for a connection; its TLS handshake happens with its first use.

        Raises:
            StreamClosed: the listener was closed.
        """
        ...

    async def aclose(self) -> None:
        """Stop listening; connections that were accepted go on."""
        ...


class StreamNetwork(Protocol):
    """The network of one host, as far as streams are concerned."""

    async def connect(
        self,
        host: str,
        port: int,
        *,
        tls: ssl.SSLContext | None = None,
        server_name: str | None = None,
    ) -> ByteStream:
        """Open a connection.

        Args:
            host: a name or an address.
            tls: a client's context, for a connection under TLS.
            server_name: the name that the certificate must contain; by default ``host``.

        Raises:
            ConnectionRefused: nothing listens at the port.
            ConnectionTimedOut: there is no answer.
            HostNotFound: the name means nothing.
            TlsHandshakeFailed: the two sides do not agree.
        """
        ...

    async def listen(
        self, port: int, *, host: str | None = None, tls: ssl.SSLContext | None = None
    ) -> Listener:
        """Start listening on ``port``.

        Args:
            port: 0 for any that is free.
            host: the address to listen at. By default a live host listens at 127.0.0.1 only, and a
                simulated one at all of its addresses.
            tls: a server's context, for connections under TLS.

        Raises:
            AddressInUse: something listens there.
            HostNotFound: the address is not this host's.
        """
        ...


class StreamError(TransportError):
    """Base of the errors of streams, listeners and networks; never raised itself.

    Each error is also the built-in one that code written for sockets expects.
    """


class HostNotFound(StreamError):
    """A name does not resolve, or an address is not this host's."""


class AddressInUse(StreamError):
    """Something listens at the address already."""


class PortNotAllowed(StreamError):
    """The operating system does not let this user listen there."""


class ConnectionRefused(StreamError, ConnectionRefusedError):
    """The other host is there, and nothing listens at the port."""


class HostUnreachable(StreamError):
    """There is no route to the address."""


class StreamBroken(StreamError, BrokenResourceError):
    """A connection that was open has ended without being closed; never raised itself."""


class ConnectionReset(StreamBroken, ConnectionResetError):
    """The other side knows nothing of the connection, or does not want its bytes."""


class ConnectionTimedOut(StreamBroken, TimeoutError):
    """The other side has not responded for too long."""


class StreamClosed(StreamError, ClosedResourceError):
    """The caller has used a stream, a sending half or a listener that it had closed."""


class StreamBusy(StreamError):
    """Two tasks send, or receive, on one stream at the same time."""


class TlsHandshakeFailed(StreamError):
    """The two sides do not agree on TLS, or one does not accept the other's certificate."""


class WrappedStream:
    """A `ByteStream` that passes each call to another one; subclasses change some of them."""

    def __init__(self, stream: ByteStream) -> None:
        self._stream = stream

    @property
    def peer(self) -> str:
        """The address of the other end."""
        return self._stream.peer

    @property
    def certificate(self) -> bytes | None:
        """The certificate that the other end has shown."""
        return self._stream.certificate

    @property
    def alpn(self) -> str | None:
        """The protocol agreed on under TLS."""
        return self._stream.alpn

    async def do_handshake(self) -> None:
        """Finish TLS's handshake."""
        await self._stream.do_handshake()

    async def send_all(self, data: bytes) -> None:
        """Send bytes; wait while the other side reads too slowly."""
        await self._stream.send_all(data)

    async def receive_some(self, max_bytes: int | None = None) -> bytes:
        """Return the next bytes."""
        return await self._stream.receive_some(max_bytes)

    async def send_eof(self) -> None:
        """End the sending direction; the peer reads the end of the stream."""
        await self._stream.send_eof()

    async def aclose(self) -> None:
        """Close the connection."""
        await self._stream.aclose()


class BegunStream(WrappedStream):
    """A `ByteStream` whose first bytes were read to detect the protocol, and are returned again.

    Args:
        stream: the connection.
    """

    def __init__(self, stream: ByteStream, first: bytes) -> None:
        super().__init__(stream)
        self._first = first

    async def receive_some(self, max_bytes: int | None = None) -> bytes:
        """Return the next bytes: first those that were read before."""
        if self._first:
            most = max_bytes or len(self._first)
            first, self._first = self._first[:most], self._first[most:]
            return first
        return await super().receive_some(max_bytes)
