"""The controllers of CertificateSigningRequests: approving, signing and cleaning.

Source: kubernetes pkg/controller/certificates: approver/sarapprove.go, signer/signer.go,
cleaner/cleaner.go.
"""

from base64 import b64decode, b64encode
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from hashlib import blake2b
from typing import ClassVar, Final

from cryptography import x509
from cryptography.x509.oid import NameOID

from kactors.api.errors import Forbidden, NotFound
from kactors.api.meta import creation_time_of, get_condition, is_true, name_of, namespace_of, uid_of
from kactors.api.objects import Object, field, replaced
from kactors.api.times import format_time, parse_time
from kactors.api.validation.certificates import (
    MalformedCertificateRequest,
    parse_certificate_request,
)
from kactors.client.errors import TerminalError
from kactors.client.rate_limiter import RateLimiter, default_controller_rate_limiter
from kactors.client.resources import GroupVersionResource
from kactors.controllers.certificates.authority import SigningAuthority, alternative_names
from kactors.controllers.object_controller import ObjectController
from kactors.controllers.pods import SECOND

# Rules of the signers that upstream has built in: the subjects and usages that they accept.
#
# Source: kubernetes pkg/apis/certificates/helpers.go,
# pkg/controller/certificates/signer/signer.go, approver/sarapprove.go.


KUBELET_CLIENT: Final = "kubernetes.io/kube-apiserver-client-kubelet"
_NODES: Final = "system:nodes"
_NODE: Final = "system:node:"
_CLIENT: Final = frozenset({"digital signature", "key encipherment", "client auth"})
_SERVER: Final = frozenset({"digital signature", "key encipherment", "server auth"})


def _subject_values(
    request: x509.CertificateSigningRequest, kind: x509.ObjectIdentifier
) -> list[str]:
    return [str(attribute.value) for attribute in request.subject.get_attributes_for_oid(kind)]


def _common_name(request: x509.CertificateSigningRequest) -> str:
    return next(iter(_subject_values(request, NameOID.COMMON_NAME)), "")


def _fault_of_usages(usages: Sequence[str], wanted: frozenset[str]) -> str:
    """Return a message unless these are the wanted usages; ``key encipherment`` is optional."""
    fits = {*usages, "key encipherment"} == wanted
    return "" if fits else f"usages did not match [{' '.join(sorted(wanted))}]"


def _fault_of_node(request: x509.CertificateSigningRequest) -> str:
    if _subject_values(request, NameOID.ORGANIZATION_NAME) != [_NODES]:
        return f"subject organization is not {_NODES}"
    if not _common_name(request).startswith(_NODE):
        return f"subject common name does not begin with {_NODE}"
    return ""


def _fault_of_kubelet_client(request: x509.CertificateSigningRequest, usages: Sequence[str]) -> str:
    if fault := _fault_of_node(request):
        return fault
    for kind, name in (
        (x509.DNSName, "DNS"),
        (x509.RFC822Name, "Email"),
        (x509.IPAddress, "IP"),
        (x509.UniformResourceIdentifier, "URI"),
    ):
        if any(isinstance(name, kind) for name in alternative_names(request)):
            return f"{name} subjectAltNames are not allowed"
    return _fault_of_usages(usages, _CLIENT)


def _fault_of_kubelet_serving(
    request: x509.CertificateSigningRequest, usages: Sequence[str]
) -> str:
    if fault := _fault_of_node(request):
        return fault
    names = alternative_names(request)
    if not any(isinstance(name, x509.DNSName | x509.IPAddress) for name in names):
        return "DNS or IP subjectAltName is required"
    if any(isinstance(name, x509.RFC822Name) for name in names):
        return "Email subjectAltNames are not allowed"
    if any(isinstance(name, x509.UniformResourceIdentifier) for name in names):
        return "URI subjectAltNames are not allowed"
    return _fault_of_usages(usages, _SERVER)


def _fault_of_client(_: x509.CertificateSigningRequest, usages: Sequence[str]) -> str:
    if invalid := [usage for usage in usages if usage not in _CLIENT]:
        return f"invalid usage for client certificate: {invalid[0]}"
    fits = "client auth" in usages
    return "" if fits else "missing required usage for client certificate: client auth"


SIGNERS: Final[Mapping[str, Callable[[x509.CertificateSigningRequest, Sequence[str]], str]]] = {
    "kubernetes.io/kubelet-serving": _fault_of_kubelet_serving,
    KUBELET_CLIENT: _fault_of_kubelet_client,
    "kubernetes.io/kube-apiserver-client": _fault_of_client,
    "kubernetes.io/legacy-unknown": lambda *_: "",
}
"""By the signer's name, a function that returns why it does not sign a request."""


def fault_of(signing: Object, request: x509.CertificateSigningRequest) -> str:
    """Return why a built-in signer rejects a request; empty if it does not."""
    return SIGNERS[signing["spec"]["signerName"]](request, signing["spec"]["usages"])


def is_client_of_node(signing: Object, request: x509.CertificateSigningRequest) -> bool:
    """Return whether a request is for a kubelet's client certificate."""
    spec: Object = signing["spec"]
    return spec["signerName"] == KUBELET_CLIENT and not fault_of(signing, request)


def is_own_client_of_node(signing: Object, request: x509.CertificateSigningRequest) -> bool:
    """Return whether a kubelet renews its own certificate."""
    is_own_request = signing["spec"].get("username") == _common_name(request)
    return is_own_request and is_client_of_node(signing, request)


REQUESTS: Final = "certificatesigningrequests"
REVIEWS: Final = GroupVersionResource("authorization.k8s.io", "v1", "subjectaccessreviews")
YEAR: Final = timedelta(days=365)
SHORTEST: Final = timedelta(seconds=600)
_HOUR: Final = 3600.0
_RECOGNIZED: Final[
    tuple[tuple[Callable[[Object, x509.CertificateSigningRequest], bool], str, str], ...]
] = (
    (is_own_client_of_node, "selfnodeclient", "self kubelet client"),
    (is_client_of_node, "nodeclient", "kubelet client"),
)


def _parse_request(signing: Object) -> x509.CertificateSigningRequest:
    try:
        return parse_certificate_request(signing)
    except MalformedCertificateRequest as problem:
        raise TerminalError(f"spec.request: {problem}") from problem


def _true_condition(kind: str, reason: str, message: str, now: str) -> Object:
    return {
        "type": kind,
        "status": "True",
        "reason": reason,
        "message": message,
        "lastUpdateTime": now,
        "lastTransitionTime": now,
    }


class _Certificates(ObjectController):
    """Base of the controllers of CertificateSigningRequests.

    Source: kubernetes pkg/controller/certificates/certificate_controller.go.
    """

    def rate_limiter(self) -> RateLimiter[str]:
        """Return a rate limiter with delays from 0.2 seconds on."""
        return default_controller_rate_limiter(0.2)


class ApprovingController(_Certificates):
    """Approves kubelet client certificates if the requester has the necessary permission."""

    def setup(self) -> None:
        """Watch CertificateSigningRequests."""
        self.requests = self.reconciles(REQUESTS).lister

    async def reconcile(self, key: str) -> float | None:
        """Approve a request if it is for a kubelet."""
        signing = self.requests.get(key)
        if signing is None or field(signing, "status", "certificate"):
            return None
        if get_condition(signing, "Approved") or get_condition(signing, "Denied"):
            return None
        request = _parse_request(signing)
        for recognizes, right, description in _RECOGNIZED:
            if recognizes(signing, request) and await self._is_requester_allowed(signing, right):
                message = f"Auto approving {description} certificate after SubjectAccessReview."
                now = format_time(self.now_ns())
                approval = _true_condition("Approved", "AutoApproved", message, now)
                conditions = [*field(signing, "status", "conditions", default=()), approval]
                approved = replaced(signing, conditions, "status", "conditions")
                await self.client.resource(REQUESTS).update(approved, subresource="approval")
                return None
        if is_client_of_node(signing, request):  # it is retried, for the permission may yet come
            raise Forbidden(REQUESTS, key, "its requester may not have a kubelet's certificate")
        return None

    async def _is_requester_allowed(self, signing: Object, right: str) -> bool:
        spec: Object = signing["spec"]
        review = {
            "apiVersion": "authorization.k8s.io/v1",
            "kind": "SubjectAccessReview",
            "spec": {
                "user": spec.get("username", ""),
                "groups": spec.get("groups") or [],
                "resourceAttributes": {
                    "group": "certificates.k8s.io",
                    "resource": REQUESTS,
                    "subresource": right,
                    "verb": "create",
                },
            },
        }
        answer = await self.client.resource(REVIEWS).create(review)
        return bool(field(answer, "status", "allowed"))


class SigningController(_Certificates):
    """Signs approved requests for the built-in signers.

    Attributes:
        authority: signs; without one, requests stay as they are.
    """

    authority: ClassVar[SigningAuthority | None] = None

    def setup(self) -> None:
        """Watch CertificateSigningRequests."""
        self.requests = self.reconciles(REQUESTS).lister

    async def reconcile(self, key: str) -> float | None:
        """Sign one request."""
        signing, authority = self.requests.get(key), self.authority
        if signing is None or authority is None or field(signing, "status", "certificate"):
            return None
        spec: Object = signing["spec"]
        settled = not is_true(signing, "Approved") or is_true(signing, "Failed")
        if settled or spec["signerName"] not in SIGNERS:
            return None
        request, now_ns = _parse_request(signing), self.now_ns()
        status: Object = dict(signing["status"])
        if fault := fault_of(signing, request):
            failure = _true_condition(
                "Failed", "SignerValidationFailure", fault, format_time(now_ns)
            )
            status["conditions"] = [*status["conditions"], failure]
        else:
            seconds = spec.get("expirationSeconds")
            wanted = YEAR if seconds is None else timedelta(seconds=seconds)
            certificate = authority.sign(
                request,
                spec["usages"],
                serial=int.from_bytes(blake2b(uid_of(signing).encode(), digest_size=15).digest()),
                now=datetime.fromtimestamp(now_ns // SECOND, UTC),
                lifetime=max(SHORTEST, min(YEAR, wanted)),
            )
            status["certificate"] = b64encode(certificate.encode()).decode()
        await self.write_status(REQUESTS, signing, status)
        return None


def expires_in(signing: Object, now_ns: int) -> float:
    """Return the seconds until a request can be deleted; not positive if it can be now.

    Requests that wait for a decision or a certificate are kept for a day, others for an hour, and
    none longer than its certificate is valid.
    """
    created_ns = creation_time_of(signing)
    ends = [] if field(signing, "status", "conditions") else [created_ns + 24 * 3600 * SECOND]
    certificate = field(signing, "status", "certificate")
    for kind in ("Approved", "Denied", "Failed"):
        condition = get_condition(signing, kind)
        if condition is None:
            continue
        since = condition.get("lastUpdateTime")
        hours = 24 if kind == "Approved" and not certificate else 1
        ends.append((parse_time(since) if since else created_ns) + hours * 3600 * SECOND)
    if certificate:
        end = x509.load_pem_x509_certificate(b64decode(certificate)).not_valid_after_utc
        ends.append(int(end.timestamp()) * SECOND)
    return (min(ends) - now_ns) / SECOND if ends else 24 * _HOUR


class CleanerController(ObjectController):
    """Deletes old CertificateSigningRequests."""

    def setup(self) -> None:
        """Watch CertificateSigningRequests."""
        self.requests = self.reconciles(REQUESTS).lister

    async def reconcile(self, key: str) -> float | None:
        """Delete a request if it is old enough; otherwise return the seconds until then."""
        signing = self.requests.get(key)
        if signing is None:
            return None
        if (wait := expires_in(signing, self.now_ns())) > 0:
            return min(wait, _HOUR)
        options = {"preconditions": {"uid": uid_of(signing)}}
        try:
            await self.client.resource(REQUESTS).delete(name_of(signing), options=options)
        except NotFound:
            return None
        return None


class PodCertificateRequestCleaner(ObjectController):
    """Deletes PodCertificateRequests after 15 minutes, whether they were answered or not.

    Source: kubernetes pkg/controller/certificates/cleaner/pcrcleaner.go.
    """

    workers: ClassVar[int] = 1

    def setup(self) -> None:
        """Watch the requests."""
        self.requests = self.reconciles("podcertificaterequests").lister

    async def reconcile(self, key: str) -> float | None:
        """Delete a request if it is old enough; otherwise return the seconds until then."""
        request = self.requests.get_by_key(key)
        if request is None:
            return None
        age = (self.now_ns() - parse_time(request["metadata"]["creationTimestamp"])) / SECOND
        if age < _HOUR / 4:
            return _HOUR / 4 - age
        options = {"preconditions": {"uid": uid_of(request)}}
        with suppress(NotFound):
            await self.client.resource("podcertificaterequests").delete(
                name_of(request), namespace_of(request), options=options
            )
        return None
