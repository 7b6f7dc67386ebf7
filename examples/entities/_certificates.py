"""The certificates of the simulated bank. Everybody knows their key, so never deploy them.

Those of `kactors certs` would not do: a simulation begins on 1 January 2026, and a run repeats only
if its input is the same to the last byte.
"""

from datetime import UTC, datetime

from cryptography import x509
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat


def certificate_secret(name: str, hosts: list[str]) -> dict[str, object]:
    """Return a Secret in which one self-signed certificate is the authority's and each host's."""
    key = Ed25519PrivateKey.from_private_bytes(bytes(32))
    subject = x509.Name.from_rfc4514_string("CN=simulation")
    certificate = (
        x509.CertificateBuilder(subject, subject, key.public_key(), serial_number=1)
        .not_valid_before(datetime(2025, 1, 1, tzinfo=UTC))
        .not_valid_after(datetime(2026, 2, 1, tzinfo=UTC))
        .add_extension(x509.SubjectAlternativeName(map(x509.DNSName, hosts)), critical=False)
        .sign(key, None)
    )
    public = certificate.public_bytes(Encoding.PEM).decode()
    private = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()).decode()
    files = {"ca.crt": public}
    for host in hosts:
        files |= {f"{host}.crt": public, f"{host}.key": private}
    return {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": files}
