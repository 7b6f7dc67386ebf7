"""A cluster's own certificate authority, and the PEM files of its hosts.

A directory contains ``ca.crt`` and, where certificates are issued, ``authority/ca.key``; each host
adds ``<host>.crt`` and ``<host>.key``. Only the owner of a key file can read it. The present time
is an argument.
"""

import ipaddress
from collections.abc import Sequence
from contextlib import suppress
from datetime import datetime, timedelta
from pathlib import Path
from typing import Final

import attrs
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from kactors.console.git_ignore import make_ignored_folder
from kactors.console.safe_output import NewFile, replace_file, replace_files
from kactors.transport.errors import CertificateExpiredError, CertificateFileError, TlsError
from kactors.transport.framing import HOST_LENGTH_MAX
from kactors.transport.tls import load_certificates, load_key

CA_CERTIFICATE: Final = "ca.crt"
#: The key has a subdirectory, which ``kubectl create secret --from-file DIRECTORY`` leaves out.
CA_KEY: Final = Path("authority", "ca.key")
CA_LIFETIME: Final = timedelta(days=3650)
HOST_LIFETIME: Final = timedelta(days=365)
LOOPBACK: Final = ("127.0.0.1", "::1")

BACKDATED: Final = timedelta(minutes=5)
"""The time by which a certificate's validity begins before its issue, because clocks differ."""

_COMMON_NAME_LENGTH_MAX: Final = 64  # of X.509; what counts are the alternative names anyway
_CERTIFICATE_MODE: Final = 0o644
_KEY_MODE: Final = 0o600
_KEY_DIRECTORY_MODE: Final = 0o700


@attrs.frozen
class Credentials:
    """The certificate and the private key of a host.

    Attributes:
        host: the host that the certificate names.
        certificate_pem: the certificate, which may be shown to any host.
        key_pem: the key for the host alone; PKCS #8, not encrypted.
        ca_pem: the certificate of the authority that issued it, and any others to trust.
    """

    host: str
    certificate_pem: bytes
    key_pem: bytes = attrs.field(repr=False)
    ca_pem: bytes

    def save(self, directory: Path) -> None:
        """Write ``ca.crt``, ``<host>.crt`` and ``<host>.key``, replacing what is there."""
        if f"{self.host.lower()}.key" == CA_KEY.name:
            raise TlsError(
                f"{CA_KEY.name} is the authority's key: choose another name for the host"
            )
        make_ignored_folder(directory)
        replace_files(
            [
                NewFile(directory / CA_CERTIFICATE, self.ca_pem, _CERTIFICATE_MODE),
                NewFile(directory / f"{self.host}.crt", self.certificate_pem, _CERTIFICATE_MODE),
                NewFile(directory / f"{self.host}.key", self.key_pem, _KEY_MODE),
            ]
        )


def key_file(directory: Path) -> Path:
    """Return the file of the authority's key, which may also lie beside the certificates."""
    beside = directory / CA_KEY.name
    return beside if beside.exists() and not (directory / CA_KEY).exists() else directory / CA_KEY


def set_key_apart(directory: Path) -> bool:
    """Move an authority's key from beside the certificates to `CA_KEY`; return whether it moved.

    Raises:
        CertificateFileError: there is a key in both places.
    """
    beside, apart = directory / CA_KEY.name, directory / CA_KEY
    if not beside.exists():
        return False
    if apart.exists():
        raise CertificateFileError(
            f"{beside} would get into a Secret that is made from {directory}: remove it, "
            f"because the authority's key is {apart}"
        )
    make_ignored_folder(apart.parent, _KEY_DIRECTORY_MODE)
    if beside.is_symlink():  # a relative link would lead nowhere from its new folder
        apart.symlink_to(beside.resolve())
        beside.unlink()
    else:
        beside.rename(apart)
    return True


def _load_signing_key(
    directory: Path, certificate: x509.Certificate | None
) -> ec.EllipticCurvePrivateKey:
    path = key_file(directory)
    key = load_key(path, belongs_to=certificate)
    if not isinstance(key, ec.EllipticCurvePrivateKey):
        raise CertificateFileError(
            f"{path} holds a {type(key).__name__}, this authority signs with "
            "elliptic curves: keep using the tool that made the key"
        )
    return key


class Authority:
    """A certificate authority (CA) that issues the certificates of one cluster's hosts.

    Keys are on the curve P-256, which every TLS 1.3 peer must know.
    """

    def __init__(self, certificate: x509.Certificate, key: ec.EllipticCurvePrivateKey) -> None:
        self._certificate = certificate
        self._key = key
        #: The certificates by which hosts verify each other: its own, and any others in ``ca.crt``.
        self.certificate_pem = _certificate_pem(certificate)

    @classmethod
    def create(
        cls,
        name: str,
        *,
        now: datetime,
        lifetime: timedelta = CA_LIFETIME,
        key: ec.EllipticCurvePrivateKey | None = None,
    ) -> "Authority":
        """Create a certificate authority with a new key.

        Args:
            name: the name of the cluster, for operators.
            now: an aware time.
            lifetime: the lifetime from ``now`` on.
            key: the key that it signs with; by default a new one.
        """
        if not name:
            raise TlsError("the authority's name is empty: give it that of the cluster")
        key = key or ec.generate_private_key(ec.SECP256R1())
        subject = _x509_name(name)
        certificate = (
            _certificate_builder(subject, subject, key.public_key(), now=now, lifetime=lifetime)
            .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
            .add_extension(_key_usage(for_authority=True), critical=True)
            .sign(key, hashes.SHA256())
        )
        return cls(certificate, key)

    @classmethod
    def ensure(cls, directory: Path, name: str, *, now: datetime) -> "Authority":
        """Load the CA from a directory; create it, or its certificate, if missing.

        If a program is killed in `save`, there may be a key without its certificate. A new
        certificate for the same key is valid for everything that the key has signed.

        Raises:
            CertificateFileError, CertificateMismatchError: the files are of no use.
        """
        if (directory / CA_CERTIFICATE).exists():
            return cls.load(directory)
        if key_file(directory).exists():
            authority = cls.create(name, now=now, key=_load_signing_key(directory, None))
            replace_file(
                directory / CA_CERTIFICATE, authority.certificate_pem, mode=_CERTIFICATE_MODE
            )
            return authority
        authority = cls.create(name, now=now)
        authority.save(directory)
        return authority

    @classmethod
    def load(cls, directory: Path) -> "Authority":
        """Return the CA that `save` wrote.

        Raises:
            CertificateFileError: a file is missing or holds something else.
            CertificateMismatchError: the key is not the certificate's.
        """
        trusted = load_certificates(directory / CA_CERTIFICATE)
        authority = cls(trusted[0], _load_signing_key(directory, trusted[0]))
        authority.certificate_pem = b"".join(map(_certificate_pem, trusted))
        return authority

    def save(self, directory: Path) -> None:
        """Write ``ca.crt`` and ``authority/ca.key``; the key allows impersonating any host.

        Raises:
            FileExistsError: there is an authority already; its hosts would be cut off.
        """
        for path in (directory / CA_CERTIFICATE, key_file(directory)):
            if path.exists():
                raise FileExistsError(f"{path} exists: remove it if no host needs it any more")
        make_ignored_folder(directory)
        make_ignored_folder(directory / CA_KEY.parent, _KEY_DIRECTORY_MODE)
        replace_file(directory / CA_KEY, private_key_pem(self._key), mode=_KEY_MODE)
        replace_file(directory / CA_CERTIFICATE, self.certificate_pem, mode=_CERTIFICATE_MODE)

    def issue(
        self,
        host: str,
        *,
        now: datetime,
        lifetime: timedelta = HOST_LIFETIME,
        addresses: Sequence[str] = LOOPBACK,
        names: Sequence[str] = (),
        organizations: Sequence[str] = (),
    ) -> Credentials:
        """Issue a key and a certificate for ``host``, as server and as client.

        Args:
            host: becomes a subject alternative name ``DNS:<host>``.
            now: an aware time.
            lifetime: the lifetime from ``now`` on; cut where the authority's own ends.
            addresses: further alternative names, for programs that check IP addresses.
            names: further alternative names.
            organizations: parts of the subject; Kubernetes reads them as the user's groups.

        Raises:
            TlsError: the host's name cannot stand in a certificate.
        """
        key = ec.generate_private_key(ec.SECP256R1())
        certificate = self._sign(
            host,
            key.public_key(),
            now=now,
            lifetime=lifetime,
            addresses=addresses,
            names=names,
            organizations=organizations,
        )
        return Credentials(
            host, _certificate_pem(certificate), private_key_pem(key), self.certificate_pem
        )

    def certify(self, host: str, request_pem: bytes, *, now: datetime) -> bytes:
        """Issue a certificate for a host's own key; return it in PEM.

        Only the key is taken from the request, which also proves that the host has the private key.

        Args:
            host: see `issue`.
            request_pem: a certificate request (PKCS #10).
            now: an aware time.

        Raises:
            TlsError: the request is malformed, or not signed with its own key.
        """
        try:
            request = x509.load_pem_x509_csr(request_pem)
        except ValueError as problem:
            raise TlsError(f"the certificate request of {host} is malformed") from problem
        key = request.public_key()
        if not request.is_signature_valid or not isinstance(key, ec.EllipticCurvePublicKey):
            raise TlsError(
                f"the certificate request of {host} proves no key of P-256: make another"
            )
        return _certificate_pem(self._sign(host, key, now=now))

    def _sign(
        self,
        host: str,
        key: ec.EllipticCurvePublicKey,
        *,
        now: datetime,
        lifetime: timedelta = HOST_LIFETIME,
        addresses: Sequence[str] = LOOPBACK,
        names: Sequence[str] = (),
        organizations: Sequence[str] = (),
    ) -> x509.Certificate:
        """Return the certificate of a host's key; arguments as for `issue`."""
        _check_host(host)
        end = self._certificate.not_valid_after_utc
        if end < now:
            raise CertificateExpiredError(f"the authority has expired at {end}: create a new one")
        lifetime = min(lifetime, end - now)
        alternatives: list[x509.GeneralName] = [x509.DNSName(name) for name in (host, *names)]
        alternatives += [x509.IPAddress(ipaddress.ip_address(address)) for address in addresses]
        uses = x509.ExtendedKeyUsage(
            [ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH]
        )
        issuer = x509.AuthorityKeyIdentifier.from_issuer_public_key(self._key.public_key())
        with suppress(x509.ExtensionNotFound):  # other tools derive the identifier in other ways
            own = self._certificate.extensions.get_extension_for_class(x509.SubjectKeyIdentifier)
            issuer = x509.AuthorityKeyIdentifier.from_issuer_subject_key_identifier(own.value)
        return (
            _certificate_builder(
                _x509_name(host, organizations),
                self._certificate.subject,
                key,
                now=now,
                lifetime=lifetime,
            )
            .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
            .add_extension(_key_usage(for_authority=False), critical=True)
            .add_extension(x509.SubjectAlternativeName(alternatives), critical=False)
            .add_extension(uses, critical=False)
            .add_extension(issuer, critical=False)
            .sign(self._key, hashes.SHA256())
        )


def _check_host(host: str) -> None:
    labels = host.split(".")
    if not (
        host.isascii()
        and 0 < len(host) <= HOST_LENGTH_MAX
        and all(
            0 < len(label) <= 63 and label.replace("-", "").replace("_", "").isalnum()
            for label in labels
        )
    ):
        raise TlsError(
            f"a certified host's name is of ASCII letters, digits, '-', '_' and dots between "
            f"parts of at most 63 characters, not {host!r:.80}: choose such a name"
        )


def _x509_name(text: str, organizations: Sequence[str] = ()) -> x509.Name:
    parts = [
        x509.NameAttribute(NameOID.ORGANIZATION_NAME, organization)
        for organization in organizations
    ]
    name = text.encode()[:_COMMON_NAME_LENGTH_MAX].decode(errors="ignore")
    return x509.Name([*parts, x509.NameAttribute(NameOID.COMMON_NAME, name)])


def _certificate_builder(
    subject: x509.Name,
    issuer: x509.Name,
    key: ec.EllipticCurvePublicKey,
    *,
    now: datetime,
    lifetime: timedelta,
) -> x509.CertificateBuilder:
    if now.tzinfo is None:
        raise TlsError("now must be an aware time: say in which time zone")
    return (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(issuer)
        .public_key(key)
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - BACKDATED)
        .not_valid_after(now + lifetime)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key), critical=False)
    )


def _key_usage(*, for_authority: bool) -> x509.KeyUsage:
    return x509.KeyUsage(
        digital_signature=not for_authority,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        key_cert_sign=for_authority,
        crl_sign=for_authority,
        encipher_only=False,
        decipher_only=False,
    )


def _certificate_pem(certificate: x509.Certificate) -> bytes:
    return certificate.public_bytes(serialization.Encoding.PEM)


def private_key_pem(key: ec.EllipticCurvePrivateKey) -> bytes:
    """Return a private key as unencrypted PEM."""
    return key.private_bytes(
        serialization.Encoding.PEM,
        serialization.PrivateFormat.PKCS8,
        serialization.NoEncryption(),
    )
