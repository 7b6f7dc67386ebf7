"""Errors of the transports, and the reasons for which connections end.

`ConnectionEnded` and its subclasses are raised and caught inside a transport. Each end is counted
in `Transport.statistics` as ``closed: <reason>``, or as ``failed: <reason>`` if the connection was
never established, and no caller gets the exception.
"""

from typing import ClassVar

from kactors.errors import KactorsError


class TransportError(KactorsError):
    """Base of the errors of transports; never raised itself."""


class InvalidEnvelopeError(TransportError, ValueError):
    """The caller has passed an envelope that no peer would accept."""


class EndpointError(TransportError, ValueError):
    """An endpoint is malformed, or its address cannot be used."""


class TlsError(TransportError):
    """A certificate, a key or a TLS context cannot be used as it is."""


class CertificateFileError(TlsError):
    """A PEM file is missing, unreadable, or holds something else."""


class CertificateExpiredError(TlsError):
    """A certificate is not valid at the time given: not yet, or it has expired."""


class CertificateMismatchError(TlsError):
    """A certificate does not belong to the host, the key or the authority given."""


class ConnectionEnded(TransportError):
    """A connection has ended; never raised itself.

    Attributes:
        reason: the few words under which the end is counted.
    """

    reason: ClassVar[str]


class Misconfigured(ConnectionEnded):
    """An end that another attempt would meet, too, and that is logged; never raised itself."""


class FrameTooLarge(Misconfigured):
    """A frame announces more bytes than are allowed."""

    reason = "frame too large"


class MalformedFrame(ConnectionEnded):
    """A frame is not a msgpack array of an envelope's fields, each in its range."""

    reason = "malformed frame"


class NotKactors(Misconfigured):
    """The first bytes are not a hello: the peer is another program."""

    reason = "not kactors"


class VersionMismatch(Misconfigured):
    """The peer speaks another version of the protocol."""

    reason = "version mismatch"


class WrongHost(Misconfigured):
    """Another host answered than the one that was dialled."""

    reason = "wrong host"


class SourceMismatch(Misconfigured):
    """A hello or a frame claims to come from another host than its connection does."""

    reason = "source mismatch"


class TargetMismatch(ConnectionEnded):
    """A frame is meant for another host."""

    reason = "target mismatch"


class CertificateRefused(Misconfigured):
    """One side does not accept the other's certificate."""

    reason = "certificate refused"


class TlsFailed(Misconfigured):
    """The TLS protocol broke down for another reason than a certificate."""

    reason = "tls failed"


class OtherUser(Misconfigured):
    """The process at the other end of a unix socket belongs to another user."""

    reason = "other user"


class Unreachable(ConnectionEnded):
    """Nothing answers at the peer's endpoint."""

    reason = "unreachable"


class NoListener(Unreachable):
    """The operating system of the peer's endpoint says that no process listens there."""


class HandshakeTimeout(ConnectionEnded):
    """The peer did not complete the TLS handshake and the hello in time."""

    reason = "handshake timeout"


class EndOfStream(ConnectionEnded):
    """The peer closed without a goodbye."""

    reason = "end of stream"


class Goodbye(ConnectionEnded):
    """The peer has announced an orderly shutdown."""

    reason = "goodbye"


class PeerReset(ConnectionEnded):
    """The operating system reports the connection as broken."""

    reason = "reset"


class PeerSilent(ConnectionEnded):
    """The peer has not answered pings for too long: the connection is half-open."""

    reason = "silent"


class PeerStalled(ConnectionEnded):
    """The peer has not read any pending data for too long."""

    reason = "stalled"


class TooManyConnections(Misconfigured):
    """As many connections as are allowed are open already."""

    reason = "too many connections"


class EndpointChanged(ConnectionEnded):
    """The peer's endpoint in the address book has changed."""

    reason = "endpoint changed"


class TransportClosed(ConnectionEnded):
    """The connection ended because this side has closed it."""

    reason = "closed"
