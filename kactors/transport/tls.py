"""Mutual TLS: trusted hosts, the own certificate, and the records themselves.

A session without I/O (`TlsSession`) is used like a plain socket, can write without waiting if the
kernel has room, and costs about half as much CPU time as a stream wrapper.
"""

from __future__ import annotations

import ssl
from collections.abc import Mapping
from contextlib import suppress
from datetime import datetime
from pathlib import Path
from typing import Any, Final

import attrs
lazy from cryptography import x509
lazy from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
lazy from cryptography.hazmat.primitives.asymmetric.types import PrivateKeyTypes
lazy from cryptography.hazmat.primitives.serialization import load_pem_private_key

from kactors.transport.errors import (
    CertificateExpiredError,
    CertificateFileError,
    CertificateMismatchError,
    CertificateRefused,
    ConnectionEnded,
    EndOfStream,
    TlsError,
    TlsFailed,
)

HOST_URI: Final = "kactors://"
"""The scheme of a subject alternative name that names a host by URI."""


_READ_BYTES: Final = 256 * 1024


def _check_context(
    instance: object, attribute: attrs.Attribute[ssl.SSLContext], value: object
) -> None:
    del instance
    if not isinstance(value, ssl.SSLContext):
        raise TlsError(f"the {attribute.name} side is an ssl.SSLContext, not {value!r:.80}")
    if value.verify_mode is not ssl.CERT_REQUIRED:
        raise TlsError(
            f"the {attribute.name} side must ask its peer for a certificate: "
            "set verify_mode to ssl.CERT_REQUIRED"
        )
    if value.minimum_version < ssl.TLSVersion.TLSv1_3:
        raise TlsError(
            f"the {attribute.name} side must insist on TLS 1.3: "
            "set minimum_version to ssl.TLSVersion.TLSv1_3"
        )


@attrs.frozen
class TlsConfig:
    """The TLS contexts of one host, as a client and as a server.

    Both contexts must contain the host's certificate, and require TLS 1.3 and the peer's
    certificate.

    Raises:
        TlsError: a certificate or key is invalid.
    """

    client: ssl.SSLContext = attrs.field(validator=_check_context)
    server: ssl.SSLContext = attrs.field(validator=_check_context)

    def session(self, *, server_side: bool) -> TlsSession:
        """Begin the TLS side of one connection."""
        return TlsSession(self.server if server_side else self.client, server_side=server_side)


def empty_contexts() -> TlsConfig:
    """Return TLS contexts with the required settings, but without certificates."""
    client = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    # `certified_hosts` is compared instead, in both directions alike: it takes no
    # wildcards, and knows the names that are URIs.
    client.check_hostname = False
    server = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    for context in (client, server):
        context.minimum_version = ssl.TLSVersion.TLSv1_3
        context.verify_mode = ssl.CERT_REQUIRED
    # Tickets would only serve to resume sessions, which we never do.
    server.num_tickets = 0
    return TlsConfig(client, server)


def certified_hosts(certificate: Mapping[str, Any]) -> tuple[str, ...]:
    """Return the hosts that a peer's certificate names.

    Args:
        certificate: a certificate in the form of `ssl.SSLSocket.getpeercert`.

    Returns:
        Its subject alternative names of the forms ``DNS:<host>`` and
        ``URI:kactors://<host>``, in the certificate's order.
    """
    hosts: list[str] = []
    for kind, name in certificate.get("subjectAltName", ()):
        if kind == "DNS":
            hosts.append(name)
        elif kind == "URI" and name.startswith(HOST_URI):
            hosts.append(name.removeprefix(HOST_URI))
    return tuple(hosts)


class TlsSession:
    """The TLS state of one connection, without I/O.

    After each call, `outgoing` contains the bytes to be sent.
    """

    __slots__ = ("_incoming", "_object", "_outgoing")

    def __init__(self, context: ssl.SSLContext, *, server_side: bool) -> None:
        self._incoming = ssl.MemoryBIO()
        self._outgoing = ssl.MemoryBIO()
        self._object = context.wrap_bio(self._incoming, self._outgoing, server_side=server_side)

    def handshake(self, data: bytes = b"") -> bool:
        """Process bytes of the peer; return whether the handshake is done.

        Raises:
            CertificateRefused: one side does not accept the other's certificate.
            TlsFailed: the peer does not speak TLS, or not ours.
        """
        self._incoming.write(data)
        try:
            self._object.do_handshake()
        except ssl.SSLWantReadError:
            return False
        except ssl.SSLError as error:
            raise _convert_ssl_error(error) from error
        return True

    def decrypt(self, data: bytes) -> bytes:
        """Take the peer's bytes and return the decrypted data of all complete records.

        Raises:
            CertificateRefused: the peer does not accept our certificate, which it reports late.
            EndOfStream: the peer has closed.
            TlsFailed: the bytes are not what the peer can have sent.
        """
        self._incoming.write(data)
        parts: list[bytes] = []
        try:
            # Asking before reading spares the exception that a read too many raises.
            while self._incoming.pending or self._object.pending():
                part = self._object.read(_READ_BYTES)
                if not part:
                    if parts:
                        break  # the socket's own end comes next
                    raise EndOfStream("the peer closed its TLS session")
                parts.append(part)
        except ssl.SSLWantReadError:
            pass
        except ssl.SSLError as error:
            raise _convert_ssl_error(error) from error
        return b"".join(parts)

    def encrypt(self, data: bytes) -> None:
        """Encrypt bytes, and add them to `outgoing`."""
        view = memoryview(data)
        while view:
            view = view[self._object.write(view) :]

    def outgoing(self) -> bytes:
        """Remove the bytes that are to be sent, and return them."""
        return self._outgoing.read()

    def peer_hosts(self) -> tuple[str, ...]:
        """Return the hosts that the peer's certificate names; call it after the handshake."""
        certificate = self._object.getpeercert()
        return certified_hosts(certificate or {})


def _convert_ssl_error(error: ssl.SSLError) -> ConnectionEnded:
    """Convert ``error`` to a `ConnectionEnded`; certificate alerts come from the peer."""
    if isinstance(error, ssl.SSLCertVerificationError):
        return CertificateRefused(f"the peer's certificate is not valid: {error.verify_message}")
    reason = error.reason or str(error)
    if "ALERT" in reason and ("CERTIFICATE" in reason or "UNKNOWN_CA" in reason):
        return CertificateRefused(f"the peer does not accept our certificate: {reason}")
    return TlsFailed(f"TLS broke down: {reason}")


def load_tls(directory: Path, host: str, *, now: datetime) -> TlsConfig:
    """Load a host's TLS configuration from ``ca.crt``, ``<host>.crt`` and ``<host>.key``.

    OpenSSL's own errors about a wrong file come late and are vague. The errors of these checks name
    the file, its content, and the remedy. TLS itself still verifies the certificates.

    Args:
        directory: the directory with the files.
        host: the host that the certificate must name.
        now: an aware time, at which the certificates must be valid.

    Raises:
        CertificateFileError: a file is missing, unreadable, or holds something else.
        CertificateExpiredError: a certificate is not valid at ``now``.
        CertificateMismatchError: the files do not belong together, or not to ``host``.
    """
    return tls_from_files(
        ca=directory / "ca.crt",
        certificate=directory / f"{host}.crt",
        key=directory / f"{host}.key",
        host=host,
        now=now,
    )


def tls_from_files(
    *, ca: Path, certificate: Path, key: Path, host: str, now: datetime
) -> TlsConfig:
    """Load a host's TLS configuration from three PEM files; see `load_tls`.

    The certificate's file may contain intermediate certificates after the host's own; then only TLS
    itself checks the chain up to the authority.

    Raises:
        CertificateFileError: a file is missing, unreadable, or holds something else.
        CertificateExpiredError: a certificate is not valid at ``now``.
        CertificateMismatchError: the files do not belong together, or not to ``host``.
    """
    authorities = load_certificates(ca)
    chain = load_certificates(certificate)
    own = chain[0]
    load_key(key, belongs_to=own)
    if len(authorities) == 1:  # of several, some may have expired
        _check_time(ca, authorities[0], now)
    _check_time(certificate, own, now)
    if len(chain) == 1:
        _check_issuer(certificate, own, ca, authorities)
    _check_host(certificate, own, host)
    config = empty_contexts()
    try:
        for context in (config.client, config.server):
            context.load_verify_locations(cafile=ca)
            context.load_cert_chain(certificate, key)
    except ssl.SSLError as error:
        raise CertificateFileError(
            f"OpenSSL refuses {certificate} and {key}: {error}; issue them again"
        ) from error
    return config


def load_certificate(path: Path) -> x509.Certificate:
    """Return the first certificate in a PEM file.

    Raises:
        CertificateFileError: the file is missing, unreadable, or holds something else.
    """
    return load_certificates(path)[0]


def load_key(path: Path, *, belongs_to: x509.Certificate | None) -> PrivateKeyTypes:
    """Return the private key in a PEM file; it must belong to the certificate, if one is given.

    Raises:
        CertificateFileError: the file is missing, unreadable, or holds something else.
        CertificateMismatchError: the key does not belong to the certificate.
    """
    try:
        key = load_pem_private_key(_read_certificate_file(path), password=None)
    except (ValueError, TypeError, UnsupportedAlgorithm) as error:
        raise CertificateFileError(
            f"{path} holds no private key in PEM without a password: {error}"
        ) from error
    if belongs_to is not None and key.public_key() != belongs_to.public_key():
        raise CertificateMismatchError(
            f"{path} is not the key of the certificate of "
            f"{belongs_to.subject.rfc4514_string()}: issue both together again"
        )
    return key


def load_certificates(path: Path) -> list[x509.Certificate]:
    """Return all certificates in a PEM file; see `load_certificate`."""
    try:
        return x509.load_pem_x509_certificates(_read_certificate_file(path))
    except ValueError as error:
        raise CertificateFileError(f"{path} holds no certificate in PEM: {error}") from error


def _read_certificate_file(path: Path) -> bytes:
    try:
        return path.read_bytes()
    except OSError as error:
        raise CertificateFileError(
            f"cannot read {path}: {error.strerror}; issue the host's certificate there, or "
            "say where it is"
        ) from error


def _check_time(path: Path, certificate: x509.Certificate, now: datetime) -> None:
    begin, end = certificate.not_valid_before_utc, certificate.not_valid_after_utc
    if not begin <= now <= end:
        problem = "not valid yet" if now < begin else "no longer valid"
        raise CertificateExpiredError(
            f"the certificate in {path} is {problem} at {now.isoformat()}: it holds from "
            f"{begin.isoformat()} to {end.isoformat()}; issue it again, or set the clock"
        )


def _check_issuer(
    path: Path, certificate: x509.Certificate, ca: Path, authorities: list[x509.Certificate]
) -> None:
    for authority in authorities:
        with suppress(ValueError, TypeError, InvalidSignature):
            certificate.verify_directly_issued_by(authority)
            return
    raise CertificateMismatchError(
        f"the certificate in {path} was not issued by the authority in {ca}: take both "
        "from the same cluster"
    )


def _check_host(path: Path, certificate: x509.Certificate, host: str) -> None:
    names: list[str] = []
    try:
        extension = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName)
    except x509.ExtensionNotFound:
        pass
    else:
        names += extension.value.get_values_for_type(x509.DNSName)
        names += extension.value.get_values_for_type(x509.UniformResourceIdentifier)
    if host not in names and f"{HOST_URI}{host}" not in names:
        raise CertificateMismatchError(
            f"the certificate in {path} names {names}, not {host!r}: issue one for this host"
        )
