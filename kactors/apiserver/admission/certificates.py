"""Admission of certificates and their requests: rights on signers, and forbidden subjects.

A write to ``certificatesigningrequests/approval`` or ``/status`` also needs the verb ``approve`` or
``sign`` on the resource ``signers``, for the name of the signer or for its whole domain
(``example.com/*``). Without that, users could issue themselves the certificates of other users.

Source: ``plugin/pkg/admission/certificates`` of Kubernetes.
"""

from typing import ClassVar, Final

from kactors.api.errors import Invalid
from kactors.api.field_errors import forbidden, invalid
from kactors.api.objects import field
from kactors.api.times import parse_time
from kactors.api.validation.certificates import (
    MalformedCertificateRequest,
    parse_certificate_request,
)
from kactors.apiserver.admission.plugin import AdmissionRequest, Operation, Plugin
from kactors.apiserver.authentication.user import SYSTEM_PRIVILEGED, User
from kactors.apiserver.authorization.attributes import Attributes

GROUP: Final = "certificates.k8s.io"
REQUESTS: Final = "certificatesigningrequests"
CLIENT_SIGNER: Final = "kubernetes.io/kube-apiserver-client"
_SKEW_NS: Final = 300 * 10**9


class _SignerRights(Plugin):
    """Base of the plugins that require a right on the signer."""

    operations: ClassVar[tuple[Operation, ...]] = (Operation.UPDATE,)
    verb: ClassVar[str]

    def _concerns(self, request: AdmissionRequest) -> bool:
        """Return whether the request requires the right on the signer."""
        del request
        return True

    async def validate(self, request: AdmissionRequest) -> None:
        """Refuse the request if its user lacks the right on the signer.

        Raises:
            Forbidden: the user lacks the right.
        """
        if not self._concerns(request):
            return
        signer = field(request.existing, "spec", "signerName", default="")
        if not self._may_use_signer(request.user, signer):
            raise request.refusal(
                f'user not permitted to {self.verb} requests with signerName "{signer}"'
            )

    def _may_use_signer(self, user: User, signer: str) -> bool:
        names = (signer, f"{signer.partition('/')[0]}/*")
        return any(
            self.backend.authorizer.allows(Attributes(user, self.verb, GROUP, "signers", name=name))
            for name in names
        )


class CertificateApproval(_SignerRights):
    """Requires the verb ``approve`` on the signer for approvals."""

    resources = frozenset({f"{REQUESTS}.{GROUP}/approval"})
    verb = "approve"


class CertificateSigning(_SignerRights):
    """Requires the verb ``sign`` on the signer for certificates and conditions."""

    resources = frozenset({f"{REQUESTS}.{GROUP}/status"})
    verb = "sign"

    def _concerns(self, request: AdmissionRequest) -> bool:
        """Return whether the request changes the certificate or the conditions."""
        return any(
            (field(request.new, "status", name) or None)
            != (field(request.existing, "status", name) or None)
            for name in ("certificate", "conditions")
        )


class ClusterTrustBundleAttest(_SignerRights):
    """Requires the verb ``attest`` on the signer of a ClusterTrustBundle."""

    operations = (Operation.CREATE, Operation.UPDATE)
    resources = frozenset({f"clustertrustbundles.{GROUP}"})
    verb = "attest"

    async def validate(self, request: AdmissionRequest) -> None:
        """Refuse a bundle for a signer on which the user lacks the right.

        Raises:
            Forbidden: the user lacks the right.
        """
        signer = field(request.new, "spec", "signerName")
        # The garbage collector and storage migrations have no rights on signers.
        is_upkeep = request.operation is Operation.UPDATE and all(
            field(request.new, *path) == field(request.existing, *path)
            for path in (("spec",), ("metadata", "labels"), ("metadata", "annotations"))
        )
        if signer and not is_upkeep and not self._may_use_signer(request.user, signer):
            raise request.refusal(f'user not permitted to attest for signerName "{signer}"')


class PodCertificateSigning(_SignerRights):
    """Checks the answers to PodCertificateRequests that need the user and the time.

    Upstream does this in the strategy, so the errors are those of validation.

    Source: kubernetes pkg/registry/certificates/podcertificaterequest/strategy.go.
    """

    resources = frozenset({f"podcertificaterequests.{GROUP}/status"})
    verb = "sign"

    async def validate(self, request: AdmissionRequest) -> None:
        """Refuse a status that is not from the signer, or a certificate that does not begin now.

        Raises:
            Invalid: the user lacks the right, or the time is wrong.
        """
        if request.new.get("status") == request.existing.get("status"):
            return
        signer, start = request.new["spec"]["signerName"], field(request.new, "status", "notBefore")
        if start and abs(parse_time(start) - self.backend.wall_ns()) >= _SKEW_NS:
            detail = "must be set to within 5 minutes of kube-apiserver's current time"
            error = invalid("status.notBefore", start, detail)
        elif not self._may_use_signer(request.user, signer):
            detail = f'User "{request.user.name}" is not permitted to "sign" for signer "{signer}"'
            error = forbidden("spec.signerName", detail)
        else:
            return
        raise Invalid(request.resource.kind, request.name, [error], group=GROUP)


class CertificateSubjectRestriction(Plugin):
    """Refuses requests for client certificates of ``system:masters``."""

    resources = frozenset({f"{REQUESTS}.{GROUP}"})

    async def validate(self, request: AdmissionRequest) -> None:
        """Refuse a request for a client certificate in the group ``system:masters``.

        Raises:
            Forbidden: the subject is in that group, or the certificate request cannot be parsed.
        """
        if field(request.new, "spec", "signerName") != CLIENT_SIGNER:
            return
        try:
            subject = parse_certificate_request(request.new).subject
        except MalformedCertificateRequest as problem:
            raise request.refusal(f"failed to parse CSR: {problem}") from problem
        groups = [
            attribute.value for attribute in subject if attribute.oid.dotted_string == "2.5.4.10"
        ]
        if SYSTEM_PRIVILEGED in groups:
            raise request.refusal(
                f"use of {CLIENT_SIGNER} signer with {SYSTEM_PRIVILEGED} group is not allowed"
            )
