"""Parsing of request bodies into API objects.

Source: ``staging/src/k8s.io/apiserver/pkg/endpoints/handlers/create.go`` of Kubernetes.
"""

from collections.abc import Sequence
from typing import Final

from kactors.api.codec import decode_request
from kactors.api.errors import BadRequest, Invalid, RequestEntityTooLarge
from kactors.api.field_errors import invalid
from kactors.api.meta import name_of
from kactors.api.objects import Object, field
from kactors.api.registry import REGISTRY
from kactors.api.resource import Resource, Structure
from kactors.api.schema import conform

#: Upstream's ``MaxRequestBodyBytes``.
BODY_BYTES_MAX: Final = 3 << 20


def check_size(body: bytes) -> None:
    """Raise `RequestEntityTooLarge` if a request body is too large."""
    if len(body) > BODY_BYTES_MAX:
        raise RequestEntityTooLarge(f"limit is {BODY_BYTES_MAX}")


def read_body(body: bytes) -> Object:
    """Parse a request body; return an empty object if there is no body.

    Raises:
        RequestEntityTooLarge: the body is too large.
        BadRequest: the body is not an object.
    """
    check_size(body)
    return decode_request(body) if body else {}


def object_in(body: bytes, resource: Resource, *, validation: str, warnings: list[str]) -> Object:
    """Parse a request body as an object of a resource, and check it against the schema.

    Args:
        resource: the resource whose kind is expected.
        validation: how to treat unknown fields: Ignore, Warn or Strict.
        warnings: a list to which warnings for the client are added.

    Raises:
        BadRequest: the object has another kind, a field of a wrong type, or a forbidden unknown
            field.
    """
    return sent_object(
        read_body(body),
        resource.kind,
        resource.api_version,
        resource.structure or resource.schema,
        minor=resource.minor,
        validation=validation,
        warnings=warnings,
    )


def sent_object(
    obj: Object,
    kind: str,
    api_version: str,
    schema: str | Structure,
    *,
    minor: int,
    validation: str,
    warnings: list[str],
) -> Object:
    """Return a complete object from a client, checked against its schema; see `object_in`.

    Source: ``handlers/create.go``, `transformDecodeError`.
    """
    found_version, found_kind = obj.get("apiVersion") or api_version, obj.get("kind") or kind
    is_other = found_kind == kind and found_version != api_version
    exists = (
        not isinstance(schema, str)
        or REGISTRY.find_kind(str(found_version), kind) is not None
        or is_known_version(str(found_version), kind)
    )
    group, _, version = str(found_version).rpartition("/")
    handled = f'{found_kind} in version "{version}" cannot be handled as a {kind}'
    if is_other and exists:
        if not isinstance(schema, str) and group == api_version.rpartition("/")[0]:
            try:
                _report(schema.unknown_in(version, obj), validation, warnings)
            except BadRequest as problem:
                raise BadRequest(f"{handled}: {problem}") from problem
        raise BadRequest(
            f"the API version in the data ({found_version}) does not match the expected API "
            f"version ({api_version})"
        )
    if is_other:
        raise BadRequest(f"{handled}: {unregistered(str(found_version), kind)}")
    if found_kind != kind and not isinstance(schema, str):
        faults = [invalid("kind", found_kind, f"must be {kind}"), *schema.broken_rules(obj)]
        group = api_version.rpartition("/")[0]
        raise Invalid(str(found_kind), name_of(obj), faults, group=group)
    if found_kind != kind:
        wanted = f"{api_version}/{kind}"
        why = other_kind_text(str(found_version), str(found_kind), wanted)
        raise BadRequest(f"{handled}: {why}")
    try:
        return shaped(
            obj, kind, api_version, schema, minor=minor, validation=validation, warnings=warnings
        )
    except BadRequest as problem:
        raise BadRequest(f"{handled}: {problem}") from problem


def other_kind_text(api_version: str, kind: str, wanted: str) -> str:
    """Return the error message for an object of an unexpected kind.

    Args:
        wanted: the expected version and kind, as in ``apps/v1/Deployment``.
    """
    actual = REGISTRY.find_kind(api_version, kind)
    if actual is None:
        return unregistered(api_version, kind)
    package = wanted.partition(".")[0].partition("/")[0] if wanted.count("/") > 1 else "core"
    name = wanted.rpartition("/")[2]
    return f"converting ({actual.version}.{kind}) to ({package}.{name}): unknown conversion"


def unregistered(api_version: str, kind: str) -> str:
    """Return the error message for an unknown kind."""
    return f'no kind "{kind}" is registered for version "{api_version}" in scheme "kactors"'


def shaped(
    obj: Object,
    kind: str,
    api_version: str,
    schema: str | Structure,
    *,
    minor: int,
    validation: str,
    warnings: list[str],
) -> Object:
    """Return an object without the fields that its kind does not have.

    Raises:
        BadRequest: a field has a wrong type, or is unknown and ``validation`` is Strict.
    """
    named = {**obj, "kind": kind, "apiVersion": api_version}
    conformed = conform(schema, named, minor) if isinstance(schema, str) else schema.conform(named)
    _report(conformed.unknown, validation, warnings)
    shaped_object = conformed.obj
    shaped_object.setdefault("metadata", {})
    if field(obj, "metadata", "managedFields") == []:
        shaped_object["metadata"][
            "managedFields"
        ] = []  # this is not the same as nothing, but gives it up
    return shaped_object


def _report(paths: Sequence[str], validation: str, warnings: list[str]) -> None:
    """Add warnings for unknown fields, or raise `BadRequest`, depending on ``validation``."""
    if not paths or validation == "Ignore":
        return
    unknown = [f'unknown field "{path}"' for path in paths]
    if validation == "Strict":
        raise BadRequest(f"strict decoding error: {', '.join(unknown)}")
    warnings += unknown


_KINDS: Final = {
    "admissionregistration.k8s.io/v1alpha1": "ValidatingAdmissionPolicy "
    "ValidatingAdmissionPolicyBinding MutatingAdmissionPolicy MutatingAdmissionPolicyBinding",
    "admissionregistration.k8s.io/v1beta1": "ValidatingWebhookConfiguration "
    "MutatingWebhookConfiguration ValidatingAdmissionPolicy ValidatingAdmissionPolicyBinding "
    "MutatingAdmissionPolicy MutatingAdmissionPolicyBinding",
    "apps/v1beta1": "Deployment Scale StatefulSet ControllerRevision",
    "apps/v1beta2": "Deployment Scale StatefulSet DaemonSet ReplicaSet ControllerRevision",
    "authentication.k8s.io/v1alpha1": "SelfSubjectReview",
    "authentication.k8s.io/v1beta1": "SelfSubjectReview TokenReview",
    "authorization.k8s.io/v1beta1": "SelfSubjectRulesReview SelfSubjectAccessReview "
    "SubjectAccessReview LocalSubjectAccessReview",
    "batch/v1beta1": "CronJob",
    "certificates.k8s.io/v1beta1": "CertificateSigningRequest",
    "coordination.k8s.io/v1beta1": "Lease",
    "discovery.k8s.io/v1beta1": "EndpointSlice",
    "events.k8s.io/v1beta1": "Event",
    "extensions/v1beta1": "Deployment Scale DaemonSet Ingress ReplicaSet NetworkPolicy",
    "flowcontrol.apiserver.k8s.io/v1beta1": "FlowSchema PriorityLevelConfiguration",
    "flowcontrol.apiserver.k8s.io/v1beta2": "FlowSchema PriorityLevelConfiguration",
    "flowcontrol.apiserver.k8s.io/v1beta3": "FlowSchema PriorityLevelConfiguration",
    "networking.k8s.io/v1beta1": "Ingress IngressClass IPAddress ServiceCIDR",
    "node.k8s.io/v1alpha1": "RuntimeClass",
    "node.k8s.io/v1beta1": "RuntimeClass",
    "policy/v1beta1": "PodDisruptionBudget Eviction",
    "rbac.authorization.k8s.io/v1alpha1": "Role RoleBinding ClusterRole ClusterRoleBinding",
    "rbac.authorization.k8s.io/v1beta1": "Role RoleBinding ClusterRole ClusterRoleBinding",
    "resource.k8s.io/v1beta1": "DeviceClass ResourceClaim ResourceClaimTemplate ResourceSlice",
    "resource.k8s.io/v1beta2": "DeviceClass ResourceClaim ResourceClaimTemplate ResourceSlice",
    "scheduling.k8s.io/v1beta1": "PriorityClass",
    "storage.k8s.io/v1alpha1": "VolumeAttachment CSIStorageCapacity VolumeAttributesClass",
    "storage.k8s.io/v1beta1": "StorageClass VolumeAttachment CSIDriver CSINode CSIStorageCapacity "
    "VolumeAttributesClass",
}


def is_known_version(api_version: str, kind: str) -> bool:
    """Return whether a kind exists upstream in a version that is not served here.

    Source: ``register.go`` in the folders of staging/src/k8s.io/api of Kubernetes.
    """
    return kind in _KINDS.get(api_version, "").split()
