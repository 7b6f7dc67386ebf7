"""One connected socket, plain or under TLS: bytes in, bytes out, and how it can break.

Every failure is raised as a `ConnectionEnded`. Writing never waits: `push` queues bytes, `flush`
writes as much as the kernel accepts, and `wait_writable` waits until it accepts more.
"""

import errno
import socket
from typing import Any, Final, NamedTuple

import msgpack

from kactors.runtime.live.backend import current_backend
from kactors.transport.errors import (
    ConnectionEnded,
    EndOfStream,
    FrameTooLarge,
    HandshakeTimeout,
    MalformedFrame,
    NotKactors,
    PeerReset,
    PeerSilent,
    SourceMismatch,
    VersionMismatch,
    WrongHost,
)
from kactors.transport.framing import FrameDecoder, address_fault, frame, unpack
from kactors.transport.tls import TlsSession

READ_BYTES = 64 * 1024
"""The maximum size of one read; it bounds the time that one peer takes from the others."""


def ended_by(error: OSError) -> ConnectionEnded:
    """Convert an error of the operating system to a `ConnectionEnded`."""
    if error.errno == errno.ETIMEDOUT:
        return PeerSilent(f"the peer's kernel has stopped answering: {error}")
    return PeerReset(f"the connection is broken: {error}")


class Channel:
    """A connected non-blocking socket, with an optional TLS session.

    Attributes:
        written_bytes: the number of bytes that the kernel has accepted so far.
    """

    __slots__ = ("_session", "_socket", "_unsent", "_watch", "written_bytes")

    def __init__(self, connected: socket.socket, session: TlsSession | None = None) -> None:
        connected.setblocking(False)
        self._socket = connected
        self._watch = current_backend().watch(connected)
        self._session = session
        self._unsent: bytes | memoryview = b""
        self.written_bytes = 0

    async def secure(self) -> tuple[str, ...] | None:
        """Run the TLS handshake; return the peer's certified hosts, or None without TLS.

        Raises:
            CertificateRefused, TlsFailed, EndOfStream, PeerReset: the end of the connection.
        """
        session = self._session
        if session is None:
            return None
        data = b""
        try:
            while not session.handshake(data):
                await self._flush_tls_output(session)
                data = await self._receive_some()
        finally:
            # On failure this holds the alert, which gives the peer the reason.
            self._unsent = bytes(self._unsent) + session.outgoing()
            self.flush()
        return session.peer_hosts()

    async def _flush_tls_output(self, session: TlsSession) -> None:
        self._unsent = bytes(self._unsent) + session.outgoing()
        while not self.flush():
            await self.wait_writable()

    async def _receive_some(self) -> bytes:
        try:
            data = await self._watch.receive(READ_BYTES)
        except OSError as error:
            raise ended_by(error) from error
        if not data:
            raise EndOfStream("the peer closed the connection without a goodbye")
        return data

    async def receive(self) -> bytes:
        """Wait for bytes from the peer and return them; at least one.

        Raises:
            CertificateRefused, TlsFailed, EndOfStream, PeerReset: the end of the connection.
        """
        session = self._session
        if session is None:
            return await self._receive_some()
        data = b""  # first of all, what came together with the end of the handshake
        while True:
            plain = session.decrypt(data)
            if out := session.outgoing():  # TLS answers by itself, to a key update for instance
                self._unsent = bytes(self._unsent) + out
                self.flush()
            if plain:
                return plain
            data = await self._receive_some()

    def push(self, data: bytes) -> None:
        """Queue data for the peer; allowed only after `flush` has returned True."""
        assert not self._unsent, "push before all that came earlier was flushed"
        if self._session is not None:
            self._session.encrypt(data)
            data = self._session.outgoing()
        self._unsent = data

    def flush(self) -> bool:
        """Pass data to the kernel as far as it accepts them; return whether nothing is left.

        Raises:
            PeerReset, PeerSilent: the connection is broken.
        """
        unsent = self._unsent
        while unsent:
            try:
                count = self._socket.send(unsent)
            except BlockingIOError:
                return False
            except OSError as error:
                raise ended_by(error) from error
            self.written_bytes += count
            unsent = self._unsent = b"" if count == len(unsent) else memoryview(unsent)[count:]
        return True

    @property
    def blocked(self) -> bool:
        """True if pushed data has not been accepted by the kernel yet."""
        return bool(self._unsent)

    async def wait_writable(self) -> None:
        """Wait until the socket is writable."""
        await self._watch.wait_writable()

    async def send(self, data: bytes) -> None:
        """Push ``data`` and wait until the kernel has all of it.

        Raises:
            PeerReset, PeerSilent: the connection is broken.
        """
        self.push(data)
        while not self.flush():
            await self.wait_writable()

    def close(self) -> None:
        """Close the socket; closing twice does nothing."""
        self._watch.close()


MAGIC: Final = "kactors"
VERSION: Final = 1
HELLO_BYTES_MAX: Final = 4096
"""The bound of a hello's body, also of later versions; a peer is trusted with no more before it."""


_FIELDS_MAX: Final = 32  # of later versions, whose hellos must still be readable up to the version
_INTEGER_MAX: Final = 2**63 - 1


class Hello(NamedTuple):
    """The first message on a connection, which names the sender and its target.

    The dialler sends its hello first, and the other host replies. The first two fields, magic and
    version, keep their places in every version of the protocol, so that hosts of different versions
    can both report why the connection ends.

    Attributes:
        incarnation: the number of the sender's life.
        target: the host that it is meant for.
    """

    host: str
    incarnation: int
    target: str


def encode_hello(hello: Hello, *, version: int = VERSION) -> bytes:
    """Encode a hello as a frame; other protocol versions are only for tests."""
    body: bytes = msgpack.packb((MAGIC, version, *hello))
    return frame(body)


def next_hello(decoder: FrameDecoder) -> Hello | None:
    """Return the first hello in ``decoder``; None until all of its bytes were fed.

    Raises:
        NotKactors: the first bytes are no hello.
        VersionMismatch: the peer speaks another version.
    """
    try:
        body = decoder.next_body()
        fields = None if body is None else unpack(body, fields_max=_FIELDS_MAX)
    except (FrameTooLarge, MalformedFrame) as error:
        raise NotKactors(f"the peer began with something that is no hello: {error}") from error
    return None if body is None else _parse_hello(fields)


def _parse_hello(fields: Any) -> Hello:
    if not (isinstance(fields, tuple) and len(fields) >= 2 and fields[0] == MAGIC):
        raise NotKactors(f"a hello begins with {MAGIC!r} and a version, not {fields!r:.80}")
    version = fields[1]
    if type(version) is not int or version != VERSION:
        raise VersionMismatch(
            f"the peer speaks version {version!r:.20} of the protocol, this host version "
            f"{VERSION}: run releases on both that share a version"
        )
    if len(fields) != 5:
        raise NotKactors(f"a hello of version {VERSION} has 5 fields, this one {len(fields)}")
    _, _, host, incarnation, target = fields
    for name in (host, target):
        if (fault := address_fault((name, "*"))) is not None:
            raise NotKactors(f"a hello names a host badly: {fault}")
    if type(incarnation) is not int or not 0 <= incarnation <= _INTEGER_MAX:
        raise NotKactors(f"an incarnation is 0 to {_INTEGER_MAX}, not {incarnation!r:.80}")
    return Hello(host, incarnation, target)


class Handshake(NamedTuple):
    """The result of a handshake.

    After the TLS handshake the dialler sends its hello and receives the other side's; the accepter
    does it the other way round. Under TLS, both trust the certificate and nothing else.

    Attributes:
        hello: the peer's hello, verified.
        decoder: holds what the peer sent after its hello.
    """

    hello: Hello
    decoder: FrameDecoder


async def introduce(
    channel: Channel, me: Hello, *, seconds: float, frame_bytes_max: int
) -> Handshake:
    """Run the handshake as the side that has connected to ``me.target``.

    Raises:
        ConnectionEnded: the handshake failed; the class gives the reason.
    """
    with current_backend().cancel_scope(seconds):
        certified = await channel.secure()
        if certified is not None and me.target not in certified:
            raise WrongHost(
                f"dialled {me.target!r}, found a certificate that names {list(certified)}: "
                "correct the address book or the certificate"
            )
        await channel.send(encode_hello(me))
        heard = await _receive_hello(channel, frame_bytes_max)
        if heard.hello.host != me.target:
            raise WrongHost(
                f"dialled {me.target!r}, found {heard.hello.host!r}: correct the address book"
            )
        return heard
    raise HandshakeTimeout(f"{me.target!r} was not done with the handshake within {seconds} s")


async def welcome(
    channel: Channel, host: str, incarnation: int, *, seconds: float, frame_bytes_max: int
) -> Handshake:
    """Run the handshake as ``host``, the side that has accepted the connection.

    Raises:
        ConnectionEnded: the handshake failed; the class gives the reason.
    """
    with current_backend().cancel_scope(seconds):
        certified = await channel.secure()
        try:
            heard = await _receive_hello(channel, frame_bytes_max)
        except VersionMismatch:
            # Our hello shows a peer of another version why the connection ends.
            await channel.send(encode_hello(Hello(host, incarnation, "*")))
            raise
        await channel.send(encode_hello(Hello(host, incarnation, heard.hello.host)))
        if certified is not None and heard.hello.host not in certified:
            raise SourceMismatch(
                f"the peer says that it is {heard.hello.host!r}, its certificate names "
                f"{list(certified)}"
            )
        if heard.hello.target != host:
            raise WrongHost(
                f"{heard.hello.host!r} dialled {heard.hello.target!r} and found {host!r}: "
                "its address book is wrong"
            )
        return heard
    raise HandshakeTimeout(f"the one who dialled was not done with the handshake in {seconds} s")


async def _receive_hello(channel: Channel, frame_bytes_max: int) -> Handshake:
    decoder = FrameDecoder(frame_bytes_max=HELLO_BYTES_MAX)
    while (hello := next_hello(decoder)) is None:
        decoder.feed(await channel.receive())
    decoder.frame_bytes_max = frame_bytes_max
    return Handshake(hello, decoder)
