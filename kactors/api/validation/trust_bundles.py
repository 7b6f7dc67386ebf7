"""The rules of ClusterTrustBundles, and the PEM blocks of which they consist.

Source: kubernetes pkg/apis/certificates/validation/validation.go, ``ValidateClusterTrustBundle``;
pkg/apis/core/validation/names.go.
"""

import binascii
import re
from base64 import b64decode
from typing import Final, NamedTuple

lazy from cryptography import x509

from kactors.api.field_errors import FieldError, invalid, too_long
from kactors.api.names import Faults, is_dns1123_subdomain
from kactors.api.objects import Object, field
from kactors.api.validation.certificates import validate_signer_name
from kactors.api.validation.metadata import immutable

_LONGEST_BUNDLE: Final = 1024 * 1024
_PATH: Final = "spec.trustBundle"
#: The body stops at a line of dashes, so that many beginnings without an end take linear time.
_BLOCK: Final = re.compile(
    r"^-----BEGIN ([^-\n]*)-----[ \t\r]*\n((?:(?!-----)[^\n]*\n)*)-----END \1-----", re.MULTILINE
)


class PemBlock(NamedTuple):
    """One block of a PEM text, such as a certificate."""

    type: str
    has_headers: bool
    content: bytes

    def certificate(self) -> "x509.Certificate | None":
        """Return the content as a certificate, or None if it is not one."""
        try:
            certificate = x509.load_der_x509_certificate(self.content)
            list(certificate.extensions)  # which are parsed lazily
        except ValueError, x509.InvalidVersion, x509.DuplicateExtension:
            return None
        return certificate


def pem_blocks(text: str) -> list[PemBlock]:
    """Return the well-formed blocks of a text; Go skips everything else, too."""
    blocks = []
    for block_type, body in _BLOCK.findall(text):
        lines = [line for line in body.splitlines() if ":" not in line]
        try:
            content = b64decode("".join("".join(lines).split()), validate=True)
        except binascii.Error, ValueError:
            continue
        blocks.append(PemBlock(block_type, ":" in body, content))
    return blocks


def is_bundle_name(name: str, signer: str) -> Faults:
    """Return the faults of a bundle's name, which begins with that of its signer."""
    if not signer:
        if ":" in name:
            return ('ClusterTrustBundle without signer name must not have ":" in its name',)
        return is_dns1123_subdomain(name)
    prefix = f"{signer.replace('/', ':')}:"
    if not name.startswith(prefix):
        return (f"ClusterTrustBundle for signerName {signer} must be named with prefix {prefix}",)
    return is_dns1123_subdomain(name.removeprefix(prefix))


def validate_trust_bundle(bundle: Object, old: Object | None = None) -> list[FieldError]:
    """Return the errors in a ClusterTrustBundle, or with its change."""
    signer = field(bundle, "spec", "signerName", default="")
    errors = validate_signer_name(signer, "spec.signerName") if signer else []
    anchors = field(bundle, "spec", "trustBundle", default="")
    if old is None or anchors != field(old, "spec", "trustBundle"):
        errors += _check_anchors(anchors)
    if old is not None:
        errors += immutable(signer, field(old, "spec", "signerName"), "spec.signerName")
    return errors


def _check_anchors(text: str) -> list[FieldError]:
    if len(text.encode()) > _LONGEST_BUNDLE:
        return [too_long(_PATH, _LONGEST_BUNDLE)]
    faults = []
    positions: dict[bytes, list[str]] = {}
    for index, block in enumerate(pem_blocks(text)):
        if fault := _anchor_fault(block):
            faults.append(f"entry {index} {fault}")
        positions.setdefault(block.content, []).append(str(index))
    if not positions:
        faults = ["at least one trust anchor must be provided"]
    faults = faults or [
        f"duplicate trust anchor (indices [{' '.join(indices)}])"
        for indices in positions.values()
        if len(indices) > 1
    ]
    return [invalid(_PATH, "<value omitted>", fault) for fault in faults]


def _anchor_fault(block: PemBlock) -> str:
    if block.type != "CERTIFICATE":
        return f"has bad block type: {block.type}"
    if block.has_headers:
        return "has PEM block headers"
    certificate = block.certificate()
    if certificate is None:
        return "does not parse as X.509"
    is_authority = any(
        isinstance(extension.value, x509.BasicConstraints) and extension.value.ca
        for extension in certificate.extensions
    )
    return "" if is_authority else "does not have the CA bit set"
