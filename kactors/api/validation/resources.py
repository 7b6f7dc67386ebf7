"""Validation of resource names, amounts, requests and limits, of containers and of pods."""

from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Final

from kactors.api.field_errors import (
    FieldError,
    FieldErrorType,
    duplicate,
    forbidden,
    invalid,
    not_supported,
    required,
)
from kactors.api.names import is_qualified_name
from kactors.api.objects import Object
from kactors.api.pods import Amounts, is_native, total_requests
from kactors.api.quantity import Quantity, parse_quantity
from kactors.api.validation import rules as k8s
from kactors.api.validation.common import faulty

_OF_CONTAINERS: Final = ("cpu", "memory", "ephemeral-storage")
_COUNTED: Final = (
    "pods",
    "resourcequotas",
    "services",
    "replicationcontrollers",
    "secrets",
    "configmaps",
    "persistentvolumeclaims",
    "services.nodeports",
    "services.loadbalancers",
)
_OF_QUOTAS: Final = frozenset({
    *_OF_CONTAINERS, *_COUNTED, "requests.cpu", "requests.memory", "requests.storage",
    "requests.ephemeral-storage", "limits.cpu", "limits.memory", "limits.ephemeral-storage",
})  # fmt: skip
_STANDARD: Final = _OF_QUOTAS | {"storage"}
_EXACT: Final = {"cpu", "memory", "ephemeral-storage", "storage"}
"""Native resources of which there may be a part of a unit."""


def is_huge(name: str) -> bool:
    """Return whether a resource is a size of huge pages."""
    return name.startswith("hugepages-")


def _is_extended(name: str) -> bool:
    """Return whether a resource is an extended resource."""
    if is_native(name) or name.startswith("requests."):
        return False
    return not is_qualified_name(f"requests.{name}")


def is_quota_resource(name: str) -> bool:
    """Return whether a resource name without a domain is valid in quotas."""
    return name in _OF_QUOTAS or name.startswith(("hugepages-", "requests.hugepages-"))


def may_be_overcommitted(name: str) -> bool:
    """Return whether limits may exceed requests; not for huge pages and extended resources."""
    return is_native(name) and not name.startswith("hugepages-")


def validate_resource_name(name: str, path: str) -> list[FieldError]:
    """Return the errors in the name of a resource."""
    if faults := is_qualified_name(name):
        return faulty(path, name, faults)
    if "/" in name or name in _STANDARD or name.startswith(("hugepages-", "requests.hugepages-")):
        return []
    return [invalid(path, name, "must be a standard resource type or fully qualified")]


def validate_container_resource(name: str, path: str) -> list[FieldError]:
    """Return the errors in a resource name in a container's requests or limits."""
    if name in _OF_CONTAINERS:  # as most are
        return []
    errors = validate_resource_name(name, path)
    if "/" not in name:
        if not is_huge(name):
            errors.append(invalid(path, name, "must be a standard resource for containers"))
    elif not is_native(name) and not _is_extended(name):
        errors.append(invalid(path, name, "doesn't follow extended resource name standard"))
    return errors


def validate_pod_resource(name: str, path: str) -> list[FieldError]:
    """Return the errors in a resource name in pod-level requests or limits."""
    if name in {"cpu", "memory"}:
        return []
    errors = validate_resource_name(name, path)
    if errors or is_huge(name):
        return errors
    return [not_supported(path, name, ("cpu", "hugepages-", "memory"))]


def validate_amount(name: str, text: str, path: str) -> list[FieldError]:
    """Return the errors in an amount of a resource."""
    amount = parse_quantity(text)
    errors = []
    if amount.nanos < 0:
        errors.append(invalid(path, text, "must be greater than or equal to 0"))
    if name in _EXACT or not amount.milli_value() % 1000:
        return errors
    if name in _COUNTED or _is_extended(name):
        errors.append(invalid(path, text, "must be an integer"))
    return errors


def _undivided(name: str, text: str) -> bool:
    """Return whether an amount of huge pages is not a multiple of the page size."""
    try:
        size = parse_quantity(name.removeprefix("hugepages-"))
    except ValueError:
        return True
    return size.nanos <= 0 or bool(
        size.milli_value() % 1000 or _remainder(parse_quantity(text), size)
    )


def _remainder(amount: Quantity, size: Quantity) -> int:
    return amount.value() % size.value()


def validate_resources(
    resources: Object,
    path: str,
    claims: Collection[str] = (),
    any_huge_pages: bool = False,
    *,
    check: Callable[[str, str], list[FieldError]] = validate_container_resource,
) -> list[FieldError]:
    """Return the errors in requests and limits.

    Args:
        resources: the resources of a container or, at pod level, of a pod.
        claims: the names of the pod's resource claims.
        check: returns the errors in a resource name.
        any_huge_pages: accept amounts of huge pages that are not a multiple of the page size.
    """
    if not resources:
        return []
    limits: Object = resources.get("limits") or {}
    requests: Object = resources.get("requests") or {}
    errors: list[FieldError] = []
    for kind, amounts in (("limits", limits), ("requests", requests)):
        for name, text in amounts.items():
            field_path = f"{path}.{kind}[{name}]"
            errors += check(name, field_path) + validate_amount(name, text, field_path)
            if kind == "requests":
                errors += _within(name, text, limits.get(name), path)
            if is_huge(name) and not any_huge_pages and _undivided(name, text):
                detail = f"{text} is not positive integer multiple of {name}"
                errors.append(invalid(field_path, text, detail))
    names = {**limits, **requests}
    if any(map(is_huge, names)) and "cpu" not in names and "memory" not in names:
        errors.append(forbidden(path, "HugePages require cpu or memory"))
    return errors + _claims(resources.get("claims") or (), claims, f"{path}.claims")


def _within(name: str, text: str, limit: str | None, path: str) -> list[FieldError]:
    """Return the errors in a request compared to its limit."""
    overcommitted = may_be_overcommitted(name)
    if limit is None:
        detail = "Limit must be set for non overcommitable resources"
        return [] if overcommitted else [required(f"{path}.limits", detail)]
    if text == limit:
        return []
    amount, most = parse_quantity(text), parse_quantity(limit)
    field_path = f"{path}.requests"
    if not overcommitted and amount != most:
        return [invalid(field_path, text, f"must be equal to {name} limit of {limit}")]
    if most < amount:
        return [invalid(field_path, text, f"must be less than or equal to {name} limit of {limit}")]
    return []


def _claims(claims: Sequence[Object], known: Collection[str], path: str) -> list[FieldError]:
    """Return the errors in the claims that a container uses."""
    errors: list[FieldError] = []
    taken: list[str] = []
    for index, claim in enumerate(claims):
        field_path, name = f"{path}[{index}]", claim.get("name") or ""
        if not name:
            errors.append(required(field_path))
            continue
        if name in taken:
            errors.append(duplicate(field_path, name))
        else:
            key = name
            if request := claim.get("request"):
                errors += k8s.DNS_LABEL(request, f"{field_path}.request")
                key = f"{name}/{request}"
            if key in taken:
                errors.append(duplicate(field_path, key))
            elif key == name:
                errors += [
                    duplicate(field_path, name) for other in taken if other.startswith(f"{name}/")
                ]
            taken.append(key)
        if name not in known:
            detail = "must be one of the names in pod.spec.resourceClaims"
            detail += f": {', '.join(sorted(known))}" if known else " which is empty"
            errors.append(FieldError(FieldErrorType.NOT_FOUND, field_path, name, detail))
    return errors


def validate_pod_resources(
    resources: Object, path: str, spec: Object, claims: Collection[str]
) -> list[FieldError]:
    """Return the errors in pod-level resources, also compared to those of the containers.

    Source: kubernetes pkg/apis/core/validation/validation.go, ``validatePodResources``.

    Args:
        claims: the names of the pod's resource claims.
    """
    if (spec.get("os") or {}).get("name") == "windows":
        return [forbidden(path, "may not be set for a windows pod")]
    errors = []
    if resources.get("claims") is not None:
        detail = "claims may not be set for Resources at pod-level"
        errors.append(forbidden(f"{path}.claims", detail))
    errors += validate_resources(resources, path, claims, check=validate_pod_resource)
    requests: Object = resources.get("requests") or {}
    limits: Object = resources.get("limits") or {}
    for kind, amounts in (("requests", requests), ("limits", limits)):
        for name, total in _totals(spec, kind).items():
            text = amounts.get(name)
            if text is None or (kind == "limits" and not is_huge(name)):
                continue
            if parse_quantity(text) < total:
                detail = f"must be greater than or equal to aggregate container {kind} of {total}"
                errors.append(invalid(f"{path}.{kind}[{name}]", text, detail))
    for index, container in enumerate(spec.get("containers") or ()):
        for name, text in ((container.get("resources") or {}).get("limits") or {}).items():
            most = limits.get(name)
            if most is not None and parse_quantity(most) < parse_quantity(text):
                field = f"{path}.containers[{index}][{name}].limits"
                detail = f"must be less than or equal to pod limits of {most}"
                errors.append(invalid(field, text, detail))
    return errors


def _totals(spec: Object, kind: str) -> Mapping[str, Quantity]:
    """Return the total resources of the containers, at the time when they need most."""
    amounts = {name: spec.get(name) or () for name in ("containers", "initContainers")}
    written = {
        name: parse_quantity(text)
        for containers in amounts.values()
        for container in containers
        for name, text in ((container.get("resources") or {}).get(kind) or {}).items()
    }
    totals = total_requests(amounts, _amounts_of(kind))
    return {name: Quantity(nanos, written[name].format) for name, nanos in totals.items()}


def _amounts_of(kind: str) -> Callable[[Object], Amounts]:
    def container_amounts(container: Object) -> Amounts:
        quantities = (container.get("resources") or {}).get(kind) or {}
        return {name: parse_quantity(text).nanos for name, text in quantities.items()}

    return container_amounts
