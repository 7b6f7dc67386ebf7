"""CertificateSigningRequest, ClusterTrustBundle and PodCertificateRequest.

Source: kubernetes pkg/registry/certificates/*/strategy.go.
"""

from functools import partial

from kactors.api.field_errors import FieldError
from kactors.api.kinds.entry import served
from kactors.api.objects import Object, field
from kactors.api.resource import text_at
from kactors.api.strategy import Rules, Strategy
from kactors.api.validation.certificates import (
    validate_approval,
    validate_signing_request,
    validate_signing_request_update,
    validate_signing_status,
)
from kactors.api.validation.metadata import validate_object_meta, validate_standard_finalizers
from kactors.api.validation.pod_certificates import (
    validate_request,
    validate_request_status,
    validate_request_update,
)
from kactors.api.validation.trust_bundles import is_bundle_name, validate_trust_bundle


def _accept_any_name(name: str) -> tuple[str, ...]:
    del name
    return ()


class CertificateSigningRequestStrategy(Strategy):
    """The rules of CertificateSigningRequests, with which users request certificates."""

    rules = Rules(
        validate_signing_request,
        validate_signing_request_update,
        validate_signing_status,
        name=_accept_any_name,
        any_prefix=True,
        rechecked=("metadata", "change"),
        status_rechecked=("metadata", "change"),
    )
    namespaced = False

    def prepare_for_update(self, new: Object, old: Object) -> None:
        """Restore the spec as well: it holds the requesting user and the request."""
        super().prepare_for_update(new, old)
        new["spec"] = old.get("spec") or {}

    def prepare_for_status_update(self, new: Object, old: Object) -> None:
        """Restore the decision, which only an approval changes."""
        super().prepare_for_status_update(new, old)
        conditions = field(new, "status", "conditions") or []
        for before in field(old, "status", "conditions") or ():
            for at, condition in enumerate(conditions):
                if condition.get("type") == before.get("type") in {"Approved", "Denied"}:
                    conditions[at] = dict(before)

    def prepare_for_subresource_update(self, name: str, new: Object, old: Object) -> None:
        """Restore all fields but the conditions, which contain the approval."""
        del name
        conditions = (new.get("status") or {}).get("conditions")
        super().prepare_for_status_update(new, old)
        new["status"] = {**(old.get("status") or {}), "conditions": conditions}
        if not conditions:
            del new["status"]["conditions"]

    def set_times(self, new: Object, old: Object, now: str) -> None:
        """Set the times at which conditions were updated and changed."""
        known = {
            condition.get("type"): condition
            for condition in (old.get("status") or {}).get("conditions") or ()
        }
        for condition in (new.get("status") or {}).get("conditions") or ():
            before = known.get(condition.get("type")) or {}
            condition["lastUpdateTime"] = condition.get("lastUpdateTime") or now
            is_same = before.get("status") == condition.get("status")
            since = before.get("lastTransitionTime") if is_same else None
            condition["lastTransitionTime"] = condition.get("lastTransitionTime") or since or now

    def set_requester(self, obj: Object, requester: Object) -> None:
        """Store the requesting user in the spec."""
        spec = obj.setdefault("spec", {})
        for name in ("username", "uid", "groups", "extra"):
            spec.pop(name, None)
        spec.update({name: value for name, value in requester.items() if value})

    def validate_subresource_update(self, name: str, new: Object, old: Object) -> list[FieldError]:
        """Return the errors in an approval."""
        del name
        errors = self.validate_meta_update(new, old, self.rules.status_rechecked)
        return errors + validate_approval(new, old)


CERTIFICATE_SIGNING_REQUEST = served(
    "certificates.k8s.io/v1 certificatesigningrequests",
    CertificateSigningRequestStrategy(),
    short_names=("csr",),
    field_labels={"spec.signerName": text_at("spec", "signerName")},
)


def _validate_bundle(bundle: Object, old: Object | None = None) -> list[FieldError]:
    is_name = partial(is_bundle_name, signer=field(bundle, "spec", "signerName", default=""))
    errors = validate_object_meta(bundle, is_name, namespaced=False, any_prefix=True)
    errors += validate_standard_finalizers(bundle["metadata"], "metadata")
    return errors + validate_trust_bundle(bundle, old)


class ClusterTrustBundleStrategy(Strategy):
    """The rules of ClusterTrustBundles, which hold the certificates of authorities."""

    # The rule for names depends on the signer, so `_validate_bundle` checks the metadata.
    rules = Rules(_validate_bundle, _validate_bundle, name=None)
    namespaced = False
    has_status = False
    allow_unconditional_update = False


CLUSTER_TRUST_BUNDLE = served(
    "certificates.k8s.io/v1 clustertrustbundles",
    ClusterTrustBundleStrategy(),
    field_labels={"spec.signerName": text_at("spec", "signerName")},
)


class PodCertificateRequestStrategy(Strategy):
    """The rules of PodCertificateRequests, with which kubelets request certificates for pods."""

    rules = Rules(validate_request, validate_request_update, validate_request_status)
    allow_unconditional_update = False
    status_leaves_metadata = True

    def default(self, obj: Object) -> None:
        """Set a lifetime of one day."""
        obj.setdefault("spec", {}).setdefault("maxExpirationSeconds", 86400)


POD_CERTIFICATE_REQUEST = served(
    "certificates.k8s.io/v1 podcertificaterequests",
    PodCertificateRequestStrategy(),
    field_labels={
        f"spec.{name}": text_at("spec", name) for name in ("signerName", "podName", "nodeName")
    },
)
