"""The certificates and the Secrets of the stand-in for cert-manager.

Source: cert-manager's documentation of Certificates and Issuers, and its
internal/controller/certificates/policies/policies.go (NewTriggerPolicyChain).
"""

import json
from base64 import b64decode, b64encode
from contextlib import suppress
from datetime import UTC, datetime
from hashlib import sha256
from ipaddress import ip_address
from typing import Any, Final

import attrs
from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.asymmetric.rsa import RSAPrivateKey
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    NoEncryption,
    PrivateFormat,
    load_pem_private_key,
)
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from kactors.api.meta import annotations_of, labels_of, name_of, uid_of
from kactors.api.objects import Object, field
from kactors.controllers.certificates.authority import key_from_seed

GROUP: Final = "cert-manager.io"
VALID_FROM: Final = datetime(2020, 1, 2, tzinfo=UTC)
VALID_UNTIL: Final = datetime(2118, 1, 1, tzinfo=UTC)
#: Records what was issued and which keys came from the template. cert-manager has its
#: CertificateRequests and the Secret's managed fields for that.
_RECORD: Final = "kactors.dev/issued"
_NOT_IN_CERTIFICATE: Final = ("additionalOutputFormats", "renewBefore", "secretTemplate")
_SUBJECT: Final = {
    "organizations": NameOID.ORGANIZATION_NAME,
    "organizationalUnits": NameOID.ORGANIZATIONAL_UNIT_NAME,
    "localities": NameOID.LOCALITY_NAME,
    "provinces": NameOID.STATE_OR_PROVINCE_NAME,
}
_USAGES: Final = {
    "server auth": ExtendedKeyUsageOID.SERVER_AUTH,
    "client auth": ExtendedKeyUsageOID.CLIENT_AUTH,
}
_NAME_MAX: Final = 64


@attrs.frozen
class Signer:
    """A CA certificate with its key, and the root that clients trust, as PEM."""

    certificate: x509.Certificate
    key: Any
    root: bytes

    @classmethod
    def of_secret(cls, secret: Object) -> "Signer | None":
        """Return the CA in a Secret; None if it has none whose signatures repeat in a replay."""
        with suppress(ValueError, TypeError, UnsupportedAlgorithm):
            pem, key = file_of(secret, "tls.crt"), file_of(secret, "tls.key")
            private = load_pem_private_key(key, None)
            if isinstance(private, Ed25519PrivateKey | RSAPrivateKey):
                root = file_of(secret, "ca.crt") or pem
                return cls(x509.load_pem_x509_certificate(pem), private, root)
        return None


def file_of(secret: Object | None, name: str) -> bytes:
    """Return one value of a Secret; empty if there is none."""
    return b64decode(field(secret or {}, "data", name) or "")


def wanted_secret(certificate: Object, secret: Object, signer: Signer | None) -> Object:
    """Return a Secret as a Certificate asks for it; its other keys, labels and annotations stay.

    Args:
        signer: None for a certificate that signs itself.
    """
    spec = certificate["spec"]
    issued = {key: value for key, value in spec.items() if key not in _NOT_IN_CERTIFICATE}
    digest = sha256(json.dumps(issued, sort_keys=True).encode()).hexdigest()[:16]
    record: Object = {}
    with suppress(ValueError, TypeError):
        record = dict(json.loads(annotations_of(secret).get(_RECORD, "{}")))
    files = {name: file_of(secret, name) for name in ("ca.crt", "tls.crt", "tls.key")}
    if record.get("spec") != digest or record.get("files") != _digest_of(files):
        files = _issue(certificate, digest, signer)
    template = spec.get("secretTemplate") or {}
    record_now = {"spec": digest, "files": _digest_of(files)} | {
        part: sorted(template.get(part) or ()) for part in ("labels", "annotations")
    }
    metadata = dict(secret["metadata"])
    for part, present in (("labels", labels_of(secret)), ("annotations", annotations_of(secret))):
        kept = {key: text for key, text in present.items() if key not in record.get(part, ())}
        metadata[part] = {**kept, **(template.get(part) or {})}
    metadata["labels"]["controller.cert-manager.io/fao"] = "true"
    metadata["annotations"] |= {**_annotations(certificate), _RECORD: json.dumps(record_now)}
    formats = [entry.get("type") for entry in spec.get("additionalOutputFormats") or ()]
    if "CombinedPEM" in formats:
        files["tls-combined.pem"] = files["tls.key"] + b"\n" + files["tls.crt"]
    if "DER" in formats:
        files["key.der"] = b64decode(b"".join(files["tls.key"].splitlines()[1:-1]))
    others = (secret.get("data") or {}).items()
    data = {name: text for name, text in others if name not in {"tls-combined.pem", "key.der"}}
    data |= {name: b64encode(content).decode() for name, content in files.items()}
    return {**secret, "metadata": metadata, "data": data}


def _digest_of(files: dict[str, bytes]) -> str:
    return sha256(files["tls.crt"] + files["tls.key"]).hexdigest()[:16]


def _annotations(certificate: Object) -> dict[str, str]:
    spec = certificate["spec"]
    issuer = spec.get("issuerRef") or {}
    lists = {"alt-names": "dnsNames", "ip-sans": "ipAddresses", "uri-sans": "uris"}
    values = {name: ",".join(map(str, spec.get(key) or ())) for name, key in lists.items()}
    values |= {"common-name": spec.get("commonName", ""), "certificate-name": name_of(certificate)}
    values |= {f"issuer-{key}": issuer.get(key, "") for key in ("name", "kind", "group")}
    return {f"{GROUP}/{name}": str(value) for name, value in values.items()}


def _alternative_names(spec: Object) -> list[x509.GeneralName]:
    makers: dict[str, Any] = {
        "dnsNames": x509.DNSName,
        "ipAddresses": lambda text: x509.IPAddress(ip_address(text)),
        "uris": x509.UniformResourceIdentifier,
        "emailAddresses": x509.RFC822Name,
    }
    names = []
    for key, make in makers.items():
        for text in spec.get(key) or ():
            with suppress(ValueError):  # cert-manager's webhook would have refused it
                names.append(make(str(text)))
    return names


def _subject(certificate: Object) -> x509.Name:
    spec = certificate["spec"]
    parts = [
        (oid, text) for key, oid in _SUBJECT.items() for text in field(spec, "subject", key) or ()
    ]
    parts.append((NameOID.COMMON_NAME, spec.get("commonName") or name_of(certificate)))
    texts = ((oid, str(text).encode()[:_NAME_MAX].decode(errors="ignore")) for oid, text in parts)
    return x509.Name([x509.NameAttribute(oid, text) for oid, text in texts if text])


def _issue(certificate: Object, digest: str, signer: Signer | None) -> dict[str, bytes]:
    """Return the files of a Certificate's Secret, which follow from its uid and its spec."""
    spec, identity = certificate["spec"], f"{uid_of(certificate)} {digest}"
    key, subject, is_ca = key_from_seed(identity, -1), _subject(certificate), bool(spec.get("isCA"))
    signing_key = signer.key if signer else key
    unused = ("content_commitment", "key_encipherment", "data_encipherment", "key_agreement")
    flags = dict.fromkeys((*unused, "encipher_only", "decipher_only"), False)
    usage = x509.KeyUsage(digital_signature=True, key_cert_sign=is_ca, crl_sign=is_ca, **flags)
    builder = (
        x509.CertificateBuilder(
            issuer_name=signer.certificate.subject if signer else subject,
            subject_name=subject,
            public_key=key.public_key(),
            # Of fixed length, because the sizes of messages decide their timing.
            serial_number=1 << 64 | int.from_bytes(sha256(identity.encode()).digest()[:8]),
            not_valid_before=VALID_FROM.replace(tzinfo=None),
            not_valid_after=VALID_UNTIL.replace(tzinfo=None),
        )
        .add_extension(x509.BasicConstraints(ca=is_ca, path_length=None), critical=True)
        .add_extension(usage, critical=True)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
        .add_extension(
            x509.AuthorityKeyIdentifier.from_issuer_public_key(signing_key.public_key()),
            critical=False,
        )
    )
    if usages := [_USAGES[name] for name in spec.get("usages") or () if name in _USAGES]:
        builder = builder.add_extension(x509.ExtendedKeyUsage(usages), critical=False)
    if names := _alternative_names(spec):
        builder = builder.add_extension(x509.SubjectAlternativeName(names), critical=False)
    algorithm = hashes.SHA256() if isinstance(signing_key, RSAPrivateKey) else None
    pem = builder.sign(signing_key, algorithm).public_bytes(Encoding.PEM)
    is_intermediate = signer and signer.certificate.subject != signer.certificate.issuer
    chain = signer.certificate.public_bytes(Encoding.PEM) if signer and is_intermediate else b""
    return {
        "ca.crt": signer.root if signer else pem,
        "tls.crt": pem + chain,
        "tls.key": key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()),
    }
