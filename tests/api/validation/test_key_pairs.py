"""Tests of `kactors.api.validation.core`."""

import datetime as dt

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa

from kactors.api.validation.config_maps_and_secrets import find_key_pair_fault

OWN, OTHER = (ec.derive_private_key(number, ec.SECP256R1()) for number in (7, 8))


def pem(key: ec.EllipticCurvePrivateKey | rsa.RSAPrivateKey) -> bytes:
    """Return a private key as a Secret has it."""
    return key.private_bytes(
        serialization.Encoding.PEM,
        serialization.PrivateFormat.TraditionalOpenSSL,
        serialization.NoEncryption(),
    )


def certificate() -> bytes:
    """Return a certificate of the first key."""
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "a")])
    day = dt.datetime(2020, 1, 1, tzinfo=dt.UTC)
    builder = x509.CertificateBuilder(name, name, OWN.public_key(), 1, day, day)
    return builder.sign(OWN, hashes.SHA256()).public_bytes(serialization.Encoding.PEM)


def test_a_certificate_belongs_to_one_key() -> None:
    """Each way not to be a pair has the text that Go gives it."""
    mine, other = certificate(), rsa.generate_private_key(65537, 2048)
    broken = b"-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----\n"
    encrypted = broken.replace(b"AAAA", b"Proc-Type: 4,ENCRYPTED\n\nAAAA")
    unknown_curve = broken.replace(b"AAAA", b"MBICAQEEAQegCgYIKoEcz1UBgi0=")
    for first, second, fault in (
        (mine, pem(OWN), ""),
        (mine, pem(OTHER), "tls: private key does not match public key"),
        (mine, pem(other), "tls: private key type does not match public key type"),
        (mine, broken, "tls: failed to parse private key"),
        (mine, encrypted, "tls: failed to parse private key"),
        (mine, unknown_curve, "tls: failed to parse private key"),
        (mine, mine, "tls: found a certificate rather than a key in the PEM for the private key"),
        (mine, b"x", "tls: failed to find any PEM data in key input"),
        (b"", b"", "tls: failed to find any PEM data in certificate input"),
        (pem(OWN), mine, ("tls: failed to find certificate PEM data in certificate input, but did "
                         "find a private key; PEM inputs may have been switched")),
    ):  # fmt: skip
        assert find_key_pair_fault(first, second) == fault
