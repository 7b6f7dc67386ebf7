"""The rules of PodCertificateRequests, and of the volume sources with certificates.

Source: kubernetes pkg/apis/certificates/validation/validation.go,
``ValidatePodCertificateRequestCreate``, ``ValidatePodCertificateRequestStatusUpdate``;
pkg/apis/core/validation/validation.go, ``validateProjectionSources``.
"""

from base64 import b64decode
from collections.abc import Iterator
from typing import Final

lazy from cryptography import x509
lazy from cryptography.exceptions import UnsupportedAlgorithm
lazy from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa

from kactors.api.field_errors import OMITTED, FieldError, invalid, not_supported, required, too_long
from kactors.api.names import is_qualified_name
from kactors.api.objects import Object, field
from kactors.api.schema.types import as_internal
from kactors.api.times import parse_time
from kactors.api.validation import rules as k8s
from kactors.api.validation.certificates import validate_signer_name
from kactors.api.validation.common import faulty, shown_selector, validate_label_selector
from kactors.api.validation.metadata import CONDITIONS
from kactors.api.validation.trust_bundles import is_bundle_name, pem_blocks

OUTCOMES: Final = ("Issued", "Denied", "Failed")
"""The conditions of a request, of which it gets one for good."""
CREDENTIAL_PATHS: Final = ("credentialBundlePath", "keyPath", "certificateChainPath")
_KEY_TYPES: Final = ("RSA3072", "RSA4096", "ECDSAP256", "ECDSAP384", "ECDSAP521", "ED25519")
_STUB, _CHAIN = "spec.stubPKCS10Request", "status.certificateChain"
_HOUR, _DAY = 3600, 86400
_SECOND_NS: Final = 10**9
_LONGEST_STUB, _LONGEST_CHAIN, _ANNOTATION_BYTES = 10240, 102400, 262144


def _longest_lifetime(signer: str) -> int:
    """Return the seconds for which a signer's certificates may be valid."""
    is_built_in = f".{signer.partition('/')[0]}".endswith(".kubernetes.io")
    return _DAY if is_built_in else 91 * _DAY


def _check_user_annotations(annotations: Object, path: str) -> list[FieldError]:
    errors = []
    for key in map(str.lower, annotations):
        errors += faulty(path, key, is_qualified_name(key)) if key else [required(path)]
        if key and key.count("/") != 1 and not is_qualified_name(key):
            errors.append(
                invalid(path, key, 'must be a domain-prefixed key (such as "acme.io/foo")')
            )
    size = sum(len(f"{key}{text}".encode()) for key, text in annotations.items())
    return [*errors, too_long(path, _ANNOTATION_BYTES)] if size > _ANNOTATION_BYTES else errors


def validate_bundle_source(source: Object, path: str) -> list[FieldError]:
    """Return the errors in the choice of ClusterTrustBundles in a projected volume."""
    name, signer, selector = (source.get(key) for key in ("name", "signerName", "labelSelector"))
    if name is not None and signer is not None:
        shown = as_internal("core.ClusterTrustBundleProjection", source)
        return [invalid(path, shown, "only one of name and signerName may be used")]
    if signer is not None:
        errors = [] if signer else [required(f"{path}.signerName", "must be a valid signer name")]
        errors += validate_signer_name(signer, f"{path}.signerName")
        return errors + validate_label_selector(selector, f"{path}.labelSelector")
    if name is None:
        return [required(path, "either name or signerName must be specified")]
    errors = [] if name else [required(f"{path}.name", "must be a valid object name")]
    for fault in is_bundle_name(name, name.rpartition(":")[0].replace(":", "/")):
        errors.append(invalid(f"{path}.name", name, f"not a valid clustertrustbundlename: {fault}"))
    if selector is not None:
        detail = "labelSelector must be unset if name is specified"
        errors.append(invalid(f"{path}.labelSelector", shown_selector(selector), detail))
    return errors


def validate_certificate_source(source: Object, path: str) -> list[FieldError]:
    """Return the errors in a pod's certificate in a projected volume, beside its files."""
    signer = source.get("signerName") or ""
    errors = validate_signer_name(signer, f"{path}.signerName")
    errors += _check_user_annotations(
        source.get("userAnnotations") or {}, f"{path}.userAnnotations"
    )
    errors += k8s.text("keyType", k8s.enum(*_KEY_TYPES))(source, path)
    seconds, longest = source.get("maxExpirationSeconds", _HOUR), _longest_lifetime(signer)
    if not _HOUR <= seconds <= longest:
        bound = f">= {_HOUR}" if seconds < _HOUR else f"<= {longest}"
        detail = f"if provided, maxExpirationSeconds must be {bound}"
        errors.append(invalid(f"{path}.maxExpirationSeconds", seconds, detail))
    if not any(map(source.get, CREDENTIAL_PATHS)):
        detail = "specify at least one of credentialBundlePath, keyPath, and certificateChainPath"
        errors.append(required(path, detail))
    return errors


_UID: Final = k8s.table(k8s.satisfies(bool, "must not be empty"), k8s.max_length(128))
_REQUEST: Final = k8s.table(
    k8s.text("signerName", validate_signer_name),
    k8s.optional("unverifiedUserAnnotations", _check_user_annotations),
    k8s.text("podName", k8s.DNS_SUBDOMAIN),
    k8s.text("podUID", _UID),
    k8s.text("serviceAccountName", k8s.DNS_SUBDOMAIN),
    k8s.text("serviceAccountUID", _UID),
    k8s.text("nodeName", k8s.DNS_SUBDOMAIN),
    k8s.text("nodeUID", _UID),
)


def validate_request(request: Object) -> list[FieldError]:
    """Return the errors in a new PodCertificateRequest."""
    spec: Object = request.get("spec") or {}
    signer = spec.get("signerName") or ""
    errors = _REQUEST(spec, "spec")
    seconds, longest = spec["maxExpirationSeconds"], _longest_lifetime(signer)
    if not _HOUR <= seconds <= longest:
        detail = f"must be in the range [{_HOUR}, {longest}]"
        errors.append(invalid("spec.maxExpirationSeconds", seconds, detail))
    stub_error = _stub_error(b64decode(spec.get("stubPKCS10Request") or ""))
    return errors if stub_error is None else [*errors, stub_error]


def _stub_error(stub: bytes) -> FieldError | None:
    if not stub:
        detail = (
            "exactly one of (stubPKCS10Request) or (pkixPublicKey, proofOfPossession) must be set"
        )
        return invalid("spec", OMITTED, detail)
    if len(stub) > _LONGEST_STUB:
        return too_long(_STUB, _LONGEST_STUB)
    try:
        request = x509.load_der_x509_csr(stub)
        key, is_signed = request.public_key(), request.is_signature_valid
    except ValueError, UnsupportedAlgorithm, x509.InvalidVersion:
        return invalid(_STUB, OMITTED, "must be a valid PKCS#10 CSR")
    return _key_error(key) or (None if is_signed else invalid(_STUB, OMITTED, "invalid signature"))


def _key_error(key: object) -> FieldError | None:
    match key:
        case ec.EllipticCurvePublicKey() if key.key_size not in {256, 384, 521}:
            detail = "elliptic public keys must use curve P256, P384, or P521"
            return invalid(_STUB, f"curve P-{key.key_size}", detail)
        case rsa.RSAPublicKey() if key.key_size not in {3072, 4096}:
            detail = "RSA keys must have modulus size 3072 or 4096"
            return invalid(_STUB, f"{key.key_size}-bit modulus", detail)
        case ec.EllipticCurvePublicKey() | rsa.RSAPublicKey() | ed25519.Ed25519PublicKey():
            return None
    detail = "unknown public key type; supported types are Ed25519, ECDSA, and RSA"
    return invalid(_STUB, OMITTED, detail)


def validate_request_update(new: Object, old: Object) -> list[FieldError]:
    """Return an error if the spec of a PodCertificateRequest has changed."""
    if new.get("spec") == old.get("spec"):
        return []
    shown = as_internal("certificates.PodCertificateRequestSpec", new.get("spec") or {})
    return [invalid("spec", shown, "field is immutable")]


def outcome_of(request: Object) -> str:
    """Return one of `OUTCOMES`, or an empty string while a request is pending."""
    conditions = field(request, "status", "conditions", default=())
    return str(conditions[0].get("type", "")) if conditions else ""


def validate_request_status(new: Object, old: Object) -> list[FieldError]:
    """Return the errors in a signer's answer to a PodCertificateRequest."""
    status: Object = new.get("status") or {}
    conditions = status.get("conditions") or ()
    errors = [*_check_outcomes(conditions), *CONDITIONS(conditions, "status.conditions")]
    if errors or status == (old.get("status") or {}):
        return errors
    if outcome_of(old):
        detail = "immutable after PodCertificateRequest is issued, denied, or failed"
    elif not conditions:
        detail = 'status is immutable unless transitioning to "Issued", "Denied", or "Failed"'
    elif outcome_of(new) == "Issued":
        return _check_issued_chain(status, old["spec"])
    elif len(status) == 1:
        return []
    else:
        detail = (
            "non-condition status fields must be empty when denying or failing the "
            "PodCertificateRequest"
        )
    return [invalid("status", OMITTED, detail)]


def _check_outcomes(conditions: list[Object] | tuple[()]) -> Iterator[FieldError]:
    has_outcome = False
    for index, condition in enumerate(conditions):
        # The dot before the index is upstream's.
        path, outcome = f"status.conditions.[{index}]", condition.get("type") or ""
        if outcome not in OUTCOMES:
            yield not_supported(f"{path}.type", outcome, OUTCOMES)
            continue
        if has_outcome:
            detail = 'There may be at most one condition with type "Issued", "Denied", or "Failed"'
            yield invalid(f"{path}.type", outcome, detail)
        has_outcome = True
        yield from k8s.text("status", k8s.enum("True"))(condition, path)


def _check_issued_chain(status: Object, spec: Object) -> list[FieldError]:
    chain = status.get("certificateChain") or ""
    if len(chain.encode()) > _LONGEST_CHAIN:
        return [too_long(_CHAIN, _LONGEST_CHAIN)]
    blocks = pem_blocks(chain)
    leaf = blocks[0].certificate() if blocks else None
    wanted_key = x509.load_der_x509_csr(b64decode(spec["stubPKCS10Request"])).public_key()
    if not blocks:
        fault = "issued certificate chain must contain at least one certificate"
    elif any(block.type != "CERTIFICATE" for block in blocks):
        fault = "issued certificate chain must consist entirely of CERTIFICATE PEM blocks"
    elif leaf is None:
        fault = "leaf certificate does not parse as valid X.509"
    elif not _has_key(leaf, wanted_key):
        fault = "leaf certificate was not issued to the requested public key"
    elif any(block.certificate() is None for block in blocks[1:]):
        fault = "intermediate certificate does not parse as valid X.509"
    else:
        return [*_check_dns_names(leaf), *_times(status, leaf, spec["maxExpirationSeconds"])]
    return [invalid(_CHAIN, chain, fault)]


def _has_key(certificate: "x509.Certificate", key: object) -> bool:
    try:
        return certificate.public_key() == key
    except ValueError, UnsupportedAlgorithm:
        return False


def _check_dns_names(leaf: "x509.Certificate") -> Iterator[FieldError]:
    for extension in leaf.extensions:
        if isinstance(extension.value, x509.SubjectAlternativeName):
            for name in extension.value.get_values_for_type(x509.DNSName):
                if not name:
                    yield invalid(_CHAIN, name, "leaf certificate should not contain empty DNSName")
                if ".." in name:
                    yield invalid(
                        _CHAIN, name, "leaf certificate's DNSName should not contain '..'"
                    )
                if name.strip(".") != name:
                    detail = "leaf certificate's DNSName should not start or end with '.'"
                    yield invalid(_CHAIN, name, detail)


def _times(status: Object, leaf: "x509.Certificate", longest: int) -> list[FieldError]:
    """Return the missing times of an issued certificate, or else the first wrong one."""
    consistent = "must be present and consistent with the issued certificate"
    in_range = "must be present and in the range [notbefore+10min, notafter-10min]"
    details = {"notBefore": consistent, "notAfter": consistent, "beginRefreshAt": in_range}
    if missing := [name for name in details if name not in status]:
        return [required(f"status.{name}", details[name]) for name in missing]
    start, end, refresh = (parse_time(status[name]) // _SECOND_NS for name in details)
    encoded = "must be set to the {} time encoded in the leaf certificate"
    lifetime = "leaf certificate lifetime must be"
    for name, is_wrong, detail in (
        ("notBefore", start != leaf.not_valid_before_utc.timestamp(), encoded.format("NotBefore")),
        ("notAfter", end != leaf.not_valid_after_utc.timestamp(), encoded.format("NotAfter")),
        ("", end - start < _HOUR, f"{lifetime} >= 1 hour"),
        ("", end - start > longest, f"{lifetime} <= spec.maxExpirationSeconds ({longest})"),
        (
            "beginRefreshAt",
            refresh < start + 600,
            "must be at least 10 minutes after status.notBefore",
        ),
        (
            "beginRefreshAt",
            refresh > end - 600,
            "must be at least 10 minutes before status.notAfter",
        ),
    ):
        if is_wrong and name:
            return [invalid(f"status.{name}", status[name], detail)]
        if is_wrong:
            return [invalid(_CHAIN, (end - start) * _SECOND_NS, detail)]
    return []
