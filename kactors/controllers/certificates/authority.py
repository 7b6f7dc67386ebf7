"""The certificate authority that signs CertificateSigningRequests.

Source: kubernetes pkg/controller/certificates/authority/authority.go, policies.go.
"""

from collections.abc import Iterable
from datetime import UTC, datetime, timedelta
from hashlib import blake2b
from typing import Final

import attrs
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric.ec import EllipticCurvePrivateKey
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from kactors.interpreter import classes

BACKDATED: Final = timedelta(minutes=5)
_SHORT_LIVED: Final = timedelta(hours=8)
_BEGIN: Final = datetime(2020, 1, 1, tzinfo=UTC)
_END: Final = datetime(2120, 1, 1, tzinfo=UTC)
_EXTENDED: Final = {
    "client auth": ExtendedKeyUsageOID.CLIENT_AUTH,
    "server auth": ExtendedKeyUsageOID.SERVER_AUTH,
}


@classes.frozen
class SigningAuthority:
    """A CA certificate with its private key."""

    certificate: x509.Certificate
    key: Ed25519PrivateKey | EllipticCurvePrivateKey = attrs.field(repr=False)

    @classmethod
    def from_seed(cls, seed: int) -> "SigningAuthority":
        """Return the authority whose key is derived from a seed, for simulated clusters."""
        key = key_from_seed("certificate authority", seed)
        name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "kubernetes")])
        builder = (
            x509.CertificateBuilder()
            .subject_name(name)
            .issuer_name(name)
            .public_key(key.public_key())
            .serial_number(1)
            .not_valid_before(_BEGIN)
            .not_valid_after(_END)
            .add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
            # Python's ssl refuses authorities without these two.
            .add_extension(_key_usage(["cert sign", "crl sign"]), critical=True)
            .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), False)
        )
        return cls(builder.sign(key, None), key)

    @property
    def pem(self) -> str:
        """The CA certificate."""
        return self.certificate.public_bytes(Encoding.PEM).decode()

    def sign(
        self,
        request: x509.CertificateSigningRequest,
        usages: Iterable[str],
        *,
        serial: int,
        now: datetime,
        lifetime: timedelta,
    ) -> str:
        """Return a certificate for a request, as PEM.

        Only its DNS names and IP addresses become alternative names: other kinds would make it
        valid for a host in the cluster's own transport.
        """
        names = [
            name
            for name in alternative_names(request)
            if isinstance(name, x509.DNSName | x509.IPAddress)
        ]
        usages = list(usages)
        counted_from = now if lifetime < _SHORT_LIVED else now - BACKDATED
        end = min(counted_from + lifetime, self.certificate.not_valid_after_utc)
        builder = (
            x509.CertificateBuilder()
            .subject_name(request.subject)
            .issuer_name(self.certificate.subject)
            .public_key(request.public_key())
            .serial_number(serial)
            .not_valid_before(now - BACKDATED)
            .not_valid_after(end)
            .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
            .add_extension(
                x509.AuthorityKeyIdentifier.from_issuer_public_key(self.key.public_key()),
                critical=False,
            )
        )
        if {"digital signature", "key encipherment"} & set(usages):  # without a bit it is invalid
            builder = builder.add_extension(_key_usage(usages), critical=True)
        if extended := [_EXTENDED[usage] for usage in usages if usage in _EXTENDED]:
            builder = builder.add_extension(x509.ExtendedKeyUsage(extended), critical=False)
        if names:
            builder = builder.add_extension(x509.SubjectAlternativeName(names), critical=False)
        if isinstance(self.key, Ed25519PrivateKey):
            certificate = builder.sign(self.key, None)
        else:
            certificate = builder.sign(self.key, hashes.SHA256())
        return certificate.public_bytes(Encoding.PEM).decode()


def key_from_seed(name: str, seed: int) -> Ed25519PrivateKey:
    """Return the private key derived from a name and a seed, for simulated clusters."""
    raw = blake2b(f"kactors {name} {seed}".encode(), digest_size=32).digest()
    return Ed25519PrivateKey.from_private_bytes(raw)


def alternative_names(request: x509.CertificateSigningRequest) -> Iterable[x509.GeneralName]:
    """Return the subject alternative names of a request."""
    try:
        extension = request.extensions.get_extension_for_class(x509.SubjectAlternativeName)
    except x509.ExtensionNotFound:
        return ()
    return extension.value


def _key_usage(usages: Iterable[str]) -> x509.KeyUsage:
    return x509.KeyUsage(
        digital_signature="digital signature" in usages,
        key_encipherment="key encipherment" in usages,
        content_commitment=False,
        data_encipherment=False,
        key_agreement=False,
        key_cert_sign="cert sign" in usages,
        crl_sign="crl sign" in usages,
        encipher_only=False,
        decipher_only=False,
    )
