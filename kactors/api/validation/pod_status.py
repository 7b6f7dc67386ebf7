"""The rules of the status of pods.

Source: kubernetes pkg/apis/core/validation/validation.go, ``ValidatePodStatusUpdate``.
"""

from collections.abc import Sequence
from typing import Final

from kactors.api.features import validated_with
from kactors.api.field_errors import FieldError, duplicate, forbidden, invalid
from kactors.api.names import is_qualified_name
from kactors.api.objects import Object, field
from kactors.api.pods import could_restart_all, should_restart
from kactors.api.validation import rules as k8s
from kactors.api.validation.addresses import is_dual_stack, validate_address
from kactors.api.validation.common import faulty
from kactors.api.validation.metadata import immutable
from kactors.api.validation.pod import validate_annotation_changes
from kactors.api.validation.security import USER_OR_GROUP_ID

_OF_THE_SYSTEM: Final = ("PodScheduled", "Ready", "Initialized")
_STATUSES: Final = ("containerStatuses", "initContainerStatuses", "ephemeralContainerStatuses")
_SPECS: Final = ("containers", "initContainers", "ephemeralContainers")
_GENERATION: Final = k8s.optional(
    "observedGeneration", k8s.minimum(0, "must be a non-negative integer")
)


def validate_pod_status_update(new: Object, old: Object) -> list[FieldError]:
    """Return the errors in a change of a pod's status."""
    after: Object = new.get("status") or {}
    before: Object = old.get("status") or {}
    errors = validate_annotation_changes(new, old)
    errors += _conditions(after.get("conditions") or ())
    node = after.get("nominatedNodeName")
    if node and node != before.get("nominatedNodeName"):
        field_path = "status.nominatedNodeName"
        errors += k8s.DNS_SUBDOMAIN(node, field_path)
        if field(old, "spec", "nodeName"):
            detail = "may not be set on pods that are already bound to a node"
            errors.append(forbidden(field_path, detail))
    if (after.get("observedGeneration") or 0) < 0:
        errors += _GENERATION(after, "status")
    errors += immutable(after.get("qosClass"), before.get("qosClass"), "status.qosClass")
    errors += _revivals(after, before, old)
    spec: Object = new.get("spec") or {}
    if "resourceClaimStatuses" in after or "extendedResourceClaimStatus" in after:
        errors += _CLAIMS(after, "status", spec=spec)
    for name, alone in (("podIPs", "podIP"), ("hostIPs", "hostIP")):
        if after.get(name) != before.get(name) or after.get(alone) != before.get(alone):
            errors += _check_addresses(after, before, name, alone)
    return errors + _containers(after, spec)


def _conditions(conditions: Sequence[Object]) -> list[FieldError]:
    """Check the conditions in plain code, since each status report of each pod has five."""
    errors = []
    for index, condition in enumerate(conditions):
        if (condition.get("observedGeneration") or 0) < 0:
            errors += _GENERATION(condition, f"status.conditions[{index}]")
        kind = condition.get("type") or ""
        if kind not in _OF_THE_SYSTEM and (faults := is_qualified_name(kind)):
            errors += faulty(f"status.conditions[{index}].Type", kind, faults)
    return errors


def _revivals(after: Object, before: Object, pod: Object) -> list[FieldError]:
    """Return errors for containers that have ended for good, but are reported as running."""
    errors: list[FieldError] = []
    detail = "may not be transitioned to non-terminated state"
    for name, part in zip(_STATUSES, _SPECS, strict=True):
        statuses = before.get(name)
        if not statuses or (part != _SPECS[2] and could_restart_all(pod)):
            continue
        known = {
            container.get("name"): container for container in field(pod, "spec", part, default=())
        }
        now = {status.get("name"): status for status in reversed(after.get(name) or ())}
        for index, status in enumerate(statuses):
            ended = field(status, "state", "terminated")
            other = now.get(status.get("name"))
            if ended is None or other is None or field(other, "state", "terminated") is not None:
                continue
            container = known.get(status.get("name"))
            if (
                part == _SPECS[2]
                or container is None
                or not should_restart(pod, container, ended.get("exitCode") or 0)
            ):
                errors.append(forbidden(f"status.{name}[{index}].state", detail))
    return errors


def _check_claim_exists(name: str, path: str, spec: Object) -> list[FieldError]:
    if any(claim.get("name") == name for claim in spec.get("resourceClaims") or ()):
        return []
    return [invalid(path, name, "must match the name of an entry in `spec.resourceClaims`")]


def _check_request_mappings(
    mappings: Sequence[Object], path: str, spec: Object
) -> list[FieldError]:
    errors = []
    containers = {
        container.get("name"): container
        for name in ("initContainers", "containers")
        for container in spec.get(name) or ()
    }
    seen: list[tuple[str, ...]] = []
    names = ("containerName", "resourceName", "requestName")
    for index, mapping in enumerate(mappings):
        field_path = f"{path}[{index}]"
        container, resource, request = key = tuple(mapping.get(name) or "" for name in names)
        if container not in containers:
            detail = (
                "must match the name of an entry in spec.initContainers.name or "
                "spec.containers.name"
            )
            errors.append(invalid(f"{field_path}.containerName", container, detail))
        elif resource not in field(containers[container], "resources", "requests", default={}):
            detail = (
                "must match the extended resource name of an entry in "
                "spec.initContainers.resources.requests or spec.containers.resources.requests"
            )
            errors.append(invalid(f"{field_path}.resourceName", resource, detail))
        errors += k8s.DNS_LABEL(request, "status.extendedResourceClaimStatus.requestName")
        if key in seen:
            errors += [duplicate(f"{field_path}.{name}", mapping.get(name) or "") for name in names]
        seen.append(key)
    return errors


_CLAIM_STATUS: Final = k8s.table(
    k8s.text("name", k8s.using(_check_claim_exists, "spec"), k8s.unique()),
    k8s.pointer("resourceClaimName", k8s.DNS_SUBDOMAIN),
)
_EXTENDED_CLAIM_STATUS: Final = k8s.table(
    k8s.required(
        "requestMappings",
        k8s.using(_check_request_mappings, "spec"),
        detail="at least one request mapping is required",
    ),
    k8s.required("resourceClaimName", k8s.DNS_SUBDOMAIN),
)
_CLAIMS: Final = k8s.table(
    k8s.items_of("resourceClaimStatuses", _CLAIM_STATUS),
    k8s.pointer("extendedResourceClaimStatus", _EXTENDED_CLAIM_STATUS),
)


def _check_addresses(after: Object, before: Object, name: str, alone: str) -> list[FieldError]:
    addresses = [entry.get("ip") or "" for entry in after.get(name) or ()]
    known = [entry.get("ip") for entry in before.get(name) or ()]
    path = f"status.{name}"
    errors = []
    if name == "hostIPs" and addresses and addresses[0] != (after.get(alone) or ""):
        errors.append(invalid(f"{path}[0].ip", addresses[0], "must be equal to `hostIP`"))
    for index, address in enumerate(addresses):
        errors += validate_address(address, f"{path}[{index}]", known)
    shown = [{"IP": address} for address in addresses]
    if len(addresses) > 1 and (len(addresses) > 2 or not is_dual_stack(addresses)):
        errors.append(invalid(path, shown, "may specify no more than one IP for each IP family"))
    if name == "podIPs" and addresses[:1] == [""] and validated_with("PodStatusValidation"):
        detail = "podIP and podIPs must either both be set or both be unset"
        errors.append(invalid(path, shown, detail))
    return errors


_LINUX_USER: Final = k8s.table(
    k8s.optional(
        "uid", k8s.since("PodStatusValidation", k8s.between(0, 2**32 - 1), USER_OR_GROUP_ID)
    ),
    k8s.optional("gid", USER_OR_GROUP_ID),
    k8s.items_of("supplementalGroups", USER_OR_GROUP_ID),
)
_NOT_ON_WINDOWS: Final = k8s.forbidden("cannot be set for a windows pod")
_RESOURCE_HEALTH: Final = k8s.items(
    k8s.text("health", k8s.enum("Healthy", "Unhealthy", "Unknown")),
    k8s.pointer("message", k8s.not_empty("must be non-empty if specified"), k8s.max_length(1024)),
    k8s.text("resourceID", k8s.unique()),
)


def _containers(status: Object, spec: Object) -> list[FieldError]:
    """Return the errors in the users and resource health in container statuses."""
    errors: list[FieldError] = []
    check_user = _NOT_ON_WINDOWS if (spec.get("os") or {}).get("name") == "windows" else _LINUX_USER
    for name in _STATUSES:
        for index, container_status in enumerate(status.get(name) or ()):
            if (user := (container_status.get("user") or {}).get("linux")) is not None:
                errors += check_user(user, f"status.{name}[{index}].user.linux")
    for name, part in zip(_STATUSES, _SPECS, strict=True):
        for index, container_status in enumerate(status.get(name) or ()):
            if not (resources := container_status.get("allocatedResourcesStatus")):
                continue
            field_path = f"status.{name}[{index}].allocatedResourcesStatus"
            if part == "ephemeralContainers":
                errors.append(forbidden(field_path, "must not be specified in container status"))
                continue
            by_name = {
                container.get("name"): container for container in reversed(spec.get(part) or ())
            }
            container = by_name.get(container_status.get("name"))
            for position, resource in enumerate(resources):
                inner = f"{field_path}[{position}]"
                if container is not None:
                    errors += _requested(resource.get("name") or "", f"{inner}.name", container)
                errors += _RESOURCE_HEALTH(resource.get("resources") or (), f"{inner}.resources")
    return errors


def _requested(name: str, path: str, container: Object) -> list[FieldError]:
    """Return an error if a container has not asked for an allocated resource."""
    wanted: Object = container.get("resources") or {}
    if name.startswith("claim:"):
        known = [
            "/".join(filter(None, (f"claim:{claim.get('name')}", claim.get("request"))))
            for claim in wanted.get("claims") or ()
        ]
        detail = (
            "must match one of the container's resource claims in a format "
            "'claim:<claimName>/<request>' or 'claim:<claimName>' if request is empty"
        )
    else:
        known = list(wanted.get("requests") or ())
        detail = "must match one of the container's resource requests"
    return [] if name in known else [invalid(path, name, detail)]
