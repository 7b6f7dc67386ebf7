"""Validation of CertificateSigningRequests.

Source: kubernetes pkg/apis/certificates/validation/validation.go; pkg/apis/certificates/helpers.go,
``ParseCSR``; pkg/apis/core/validation, ``ValidateSignerName``.
"""

import base64
import binascii
import re
from collections.abc import Callable, Sequence
from typing import Final

lazy from cryptography import x509
lazy from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
lazy from cryptography.hazmat.primitives.asymmetric import ec, rsa
lazy from cryptography.hazmat.primitives.asymmetric.padding import PKCS1v15
lazy from cryptography.hazmat.primitives.hashes import SHA1

from kactors.api.features import validated_with
from kactors.api.field_errors import (
    FieldError,
    duplicate,
    forbidden,
    invalid,
    not_supported,
    required,
    too_long,
)
from kactors.api.names import Faults, is_dns1123_label, is_dns1123_subdomain
from kactors.api.objects import Object, field
from kactors.api.validation import rules as k8s
from kactors.errors import KactorsError

_USAGES: Final = (
    "any", "cert sign", "client auth", "code signing", "content commitment", "crl sign",
    "data encipherment", "decipher only", "digital signature", "email protection", "encipher only",
    "ipsec end system", "ipsec tunnel", "ipsec user", "key agreement", "key encipherment",
    "microsoft sgc", "netscape sgc", "ocsp signing", "s/mime", "server auth", "signing",
    "timestamping",
)  # fmt: skip
_DECISIONS: Final = ("Approved", "Denied")
_FINAL: Final = (*_DECISIONS, "Failed")
_LEGACY: Final = "kubernetes.io/legacy-unknown"
_CONDITIONS: Final = "status.conditions"
_LONGEST_DOMAIN: Final = 253
_LONGEST_SIGNER: Final = 253 + 1 + 253 + 1 + 63
_BLOCK: Final = re.compile(
    r"-----BEGIN ([^-\n]*)-----\s*+((?:(?!-----BEGIN ).)*?)-----END \1-----", re.DOTALL
)


def validate_signing_request(request: Object, old: Object | None = None) -> list[FieldError]:
    """Return the errors in a CertificateSigningRequest; invalid old values are accepted."""
    spec: Object = request.get("spec") or {}
    former: Object = (old or {}).get("spec") or {}
    errors = []
    try:
        parse_certificate_request(request)
    except MalformedCertificateRequest as problem:
        errors.append(invalid("spec.request", spec.get("request"), str(problem)))
    usages = former.get("usages") or ()
    errors += _SIGNING_SPEC(
        spec,
        "spec",
        any_usage=any(usage not in _USAGES for usage in usages),
        repeated_usages=len(set(usages)) < len(usages),
        legacy_signer=former.get("signerName") == _LEGACY,
    )
    return errors + _status(request, old)


def validate_signer_name(name: str, path: str) -> list[FieldError]:
    """Return the errors in the name of a signer, such as ``example.com/signer``."""
    if not name:
        return [required(path)]
    domain, slash, rest = name.partition("/")
    if not slash or "/" in rest:
        detail = "must be a fully qualified domain and path of the form 'example.com/signer-name'"
        return [invalid(path, name, detail)]
    errors = [too_long(path, _LONGEST_DOMAIN)] if len(domain) > _LONGEST_DOMAIN else []
    labels = domain.split(".")
    errors += _labels(labels, domain, path, is_dns1123_label)
    if len(labels) < 2:
        detail = "should be a domain with at least two segments separated by dots"
        errors.append(invalid(path, domain, detail))
    errors += _labels(rest.split("."), rest, path, is_dns1123_subdomain)
    return [*errors, too_long(path, _LONGEST_SIGNER)] if len(name) > _LONGEST_SIGNER else errors


def _labels(
    labels: Sequence[str], text: str, path: str, check: Callable[[str], Faults]
) -> list[FieldError]:
    """Return the errors of the first invalid label of a domain name."""
    for label in labels:
        if faults := check(label):
            return [invalid(path, text, f'validating label "{label}": {fault}') for fault in faults]
    return []


_NOT_LEGACY: Final = k8s.satisfies(
    _LEGACY.__ne__, "the legacy signerName is not allowed via this API version"
)
_SIGNING_SPEC: Final = k8s.table(
    k8s.required(
        "usages",
        k8s.unless("any_usage", k8s.items(k8s.enum(*_USAGES))),
        k8s.unless("repeated_usages", k8s.items(k8s.unique())),
    ),
    k8s.text(
        "signerName", k8s.first(k8s.unless("legacy_signer", _NOT_LEGACY), validate_signer_name)
    ),
    k8s.pointer(
        "expirationSeconds",
        k8s.minimum(600, "may not specify a duration less than 600 seconds (10 minutes)"),
    ),
)


def _conditions_of(request: Object | None) -> Sequence[Object]:
    conditions: Sequence[Object] = ((request or {}).get("status") or {}).get("conditions") or ()
    return conditions


def _status(request: Object, old: Object | None) -> list[FieldError]:
    """Return the errors in the conditions and the certificate."""
    before = [condition.get("type") or "" for condition in _conditions_of(old)]
    both = all(kind in before for kind in _DECISIONS)
    kinds: list[str] = []
    errors = []
    for index, condition in enumerate(_conditions_of(request)):
        path, kind = f"{_CONDITIONS}[{index}]", condition.get("type") or ""
        if not kind and "" not in before:
            errors.append(required(f"{path}.type"))
        status = condition.get("status") or ""
        valid = ("True",) if kind in _FINAL else ("False", "True", "Unknown")
        if not status:
            errors.append(required(f"{path}.status"))
        elif status not in valid:
            errors.append(not_supported(f"{path}.status", status, valid))
        opposite = {"Approved": "Denied", "Denied": "Approved"}.get(kind)
        if opposite in kinds and not both:
            errors.append(_approved_and_denied(kind))
        if kind in kinds and len(set(before)) == len(before):
            errors.append(duplicate(f"{path}.type", kind))
        kinds.append(kind)
    certificate, former = _issued_certificate(request), _issued_certificate(old)
    may_be_faulty = certificate == former or _certificate_fault(former)
    if not may_be_faulty and (fault := _certificate_fault(certificate)):
        errors.append(invalid("status.certificate", "<certificate data>", fault))
    return errors


def _issued_certificate(request: Object | None) -> str:
    certificate: str = ((request or {}).get("status") or {}).get("certificate") or ""
    return certificate


def _certificate_fault(certificate: str) -> str:
    """Return the error in an issued certificate; empty if there is none."""
    if not certificate:
        return ""
    blocks = _BLOCK.findall(base64.b64decode(certificate).decode("latin-1"))
    if not blocks:
        return "must contain at least one CERTIFICATE PEM block"
    for kind, body in blocks:
        if kind != "CERTIFICATE":
            return f'only CERTIFICATE PEM blocks are allowed, found "{kind}"'
        if ":" in body:
            return "no PEM block headers are permitted"
        try:
            x509.load_der_x509_certificate(base64.b64decode(body))
        except ValueError:
            return "x509: malformed certificate"
    return ""


def _changes(new: Object, old: Object, *, approval: bool, signing: bool) -> list[FieldError]:
    """Return errors for changes of the status that this subresource may not make."""
    errors = []
    by_kind = {
        kind: [
            [condition for condition in _conditions_of(request) if condition.get("type") == kind]
            for request in (new, old)
        ]
        for kind in _FINAL
    }
    errors += [
        forbidden(_CONDITIONS, f'updates may not remove a condition of type "{kind}"')
        for kind, (after, before) in by_kind.items()
        if len(after) < len(before)
    ]
    for kind in () if approval else _DECISIONS:
        after, before = by_kind[kind]
        if len(after) > len(before):
            detail = f'updates may not add a condition of type "{kind}"'
            errors.append(forbidden(_CONDITIONS, detail))
    if _issued_certificate(new) != _issued_certificate(old):
        if not signing:
            detail = "updates may not set certificate content"
            errors.append(forbidden("status.certificate", detail))
        elif _issued_certificate(old):
            detail = "updates may not modify existing certificate content"
            errors.append(forbidden("status.certificate", detail))
    return errors


def validate_signing_request_update(new: Object, old: Object) -> list[FieldError]:
    """Return the errors in a change of the metadata of a request."""
    errors = validate_signing_request(new, old)
    return errors + _changes(new, old, approval=False, signing=False)


def validate_signing_status(new: Object, old: Object) -> list[FieldError]:
    """Return the errors in what a signer has written."""
    errors = validate_signing_request(new, old)
    return errors + _changes(new, old, approval=False, signing=True)


def validate_approval(new: Object, old: Object) -> list[FieldError]:
    """Return the errors in an approval or a denial."""
    errors = validate_signing_request(new, old)
    return errors + _changes(new, old, approval=True, signing=False)


_BEGIN: Final = b"-----BEGIN CERTIFICATE REQUEST-----"


class MalformedCertificateRequest(KactorsError, ValueError):
    """``spec.request`` is not a certificate request signed with its own key."""


def parse_certificate_request(signing: Object) -> "x509.CertificateSigningRequest":
    """Return the request in a CertificateSigningRequest.

    Raises:
        MalformedCertificateRequest: the request is malformed, or was signed with another key.
    """
    try:
        text = base64.b64decode(field(signing, "spec", "request", default=""))
    except binascii.Error, ValueError:
        text = b""
    first_block = re.search(rb"^-----BEGIN ", text, re.MULTILINE)  # other text may precede it
    if first_block is None or not text.startswith(_BEGIN, first_block.start()):
        raise MalformedCertificateRequest("PEM block type must be CERTIFICATE REQUEST")
    try:
        request = x509.load_pem_x509_csr(text)
        valid = _is_signature_valid(request)
        list(request.subject)
        list(request.extensions)
    except (ValueError, TypeError, UnsupportedAlgorithm, x509.DuplicateExtension) as problem:
        raise MalformedCertificateRequest(f"cannot be parsed: {problem}") from problem
    if not valid:
        raise MalformedCertificateRequest("the signature is not the key's")
    return request


def _is_signature_valid(request: "x509.CertificateSigningRequest") -> bool:
    """Return whether a request is signed with its own key; SHA-1 is allowed, as in Go."""
    key = request.public_key()
    if not isinstance(request.signature_hash_algorithm, SHA1):
        return request.is_signature_valid
    signature, signed = request.signature, request.tbs_certrequest_bytes
    try:
        if isinstance(key, rsa.RSAPublicKey):
            key.verify(signature, signed, PKCS1v15(), SHA1())  # noqa: S303 - as it was signed
        elif isinstance(key, ec.EllipticCurvePublicKey):
            key.verify(signature, signed, ec.ECDSA(SHA1()))  # noqa: S303 - as it was signed
        else:
            return False
    except InvalidSignature:
        return False
    return True


def _approved_and_denied(second: str) -> FieldError:
    if not validated_with("DeclarativeMessages"):
        return invalid(_CONDITIONS, second, "Approved and Denied conditions are mutually exclusive")
    approved, denied = (f'conditions[{{"type": "{kind}"}}]' for kind in ("Approved", "Denied"))
    detail = f"must specify at most one of: `{approved}`, `{denied}`"
    return invalid(_CONDITIONS, f"{{{approved}, {denied}}}", detail)
