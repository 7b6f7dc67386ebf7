"""Usage of an object, as ResourceQuotas count it.

Source: ``pkg/quota/v1/evaluator/core`` of Kubernetes, ``pkg/quota/v1/generic`` of k8s.io/apiserver.
"""

from collections.abc import Callable, Iterable, Mapping
from typing import Any, Final

from kactors.api.objects import Object, field
from kactors.api.pods import has_pod_resources, is_native, is_terminal, total_quantities
from kactors.api.qos import qos_class
from kactors.api.quantity import Quantity, parse_quantity
from kactors.api.times import parse_time
from kactors.api.volume_binding import class_of

Usage = dict[str, Quantity]

IGNORED: Final = frozenset({("", "bindings"), ("", "events"), ("events.k8s.io", "events")})
"""Resources, each with its group, that no quota counts."""

_ONE: Final = parse_quantity("1")
_ZERO: Final = parse_quantity("0")
_SECOND: Final = 10**9

_ALIASES: Final = frozenset({"configmaps", "replicationcontrollers", "resourcequotas", "secrets"})
"""Resources that are counted by their plain names, too."""

_COMPUTE: Final = ("cpu", "memory", "ephemeral-storage")
_OF_PODS: Final = frozenset(
    {"pods", "count/pods"}
    | {f"{part}{name}" for part in ("", "requests.", "limits.") for name in _COMPUTE}
)
_OF_SERVICES: Final = frozenset(
    {"services", "count/services", "services.nodeports", "services.loadbalancers"}
)
_OF_CLAIMS: Final = ("persistentvolumeclaims", "requests.storage")
_REQUIRED: Final = frozenset(
    f"{part}{name}" for part in ("", "requests.", "limits.") for name in ("cpu", "memory")
)
"""Resources that each container must request or limit if a quota counts them, as upstream."""

_STORAGE_CLASS: Final = ".storageclass.storage.k8s.io/"
_DEVICE_CLASS: Final = ".deviceclass.resource.k8s.io/devices"
_IMPLICIT: Final = "requests.deviceclass.resource.kubernetes.io/"
_MOST_DEVICES: Final = 32
"""Maximum number of devices for a claim that asks for all."""


def _count_name(group: str, plural: str) -> str:
    return f"count/{plural}.{group}" if group else f"count/{plural}"


def counted_names(group: str, plural: str, names: Iterable[str]) -> list[str]:
    """Return the names in a quota that count objects of a resource.

    Source: ``MatchingResources`` of each evaluator.
    """
    match (group, plural):
        case ("", "pods"):
            return [name for name in names if name in _OF_PODS or _is_extended(name)]
        case ("", "services"):
            return [name for name in names if name in _OF_SERVICES]
        case ("", "persistentvolumeclaims"):
            ends = tuple(f"{_STORAGE_CLASS}{claim}" for claim in _OF_CLAIMS)
            plain = {_count_name(group, plural), *_OF_CLAIMS}
            return [name for name in names if name in plain or name.endswith(ends)]
        case ("resource.k8s.io", "resourceclaims"):
            count = _count_name(group, plural)
            return [name for name in names if name == count or name.endswith(_DEVICE_CLASS)]
    wanted = {_count_name(group, plural), plural if not group and plural in _ALIASES else ""}
    return [name for name in names if name in wanted]


def _is_extended(name: str) -> bool:
    """Return whether a quota's name refers to huge pages or extended resources."""
    if name.startswith(("hugepages-", "requests.hugepages-", _IMPLICIT)):
        return True
    return name.startswith("requests.") and not is_native(name)


def usage_of(group: str, plural: str, obj: Object, *, now_ns: int = 0) -> Usage:
    """Return the usage of an object, by the names in quotas.

    Args:
        group: the group of the object's resource.
        plural: the resource's name.
        now_ns: the time, in nanoseconds since 1970. A terminating pod only counts as an object
            after its grace period.
    """
    usage = {_count_name(group, plural): _ONE}
    match (group, plural):
        case ("", "pods"):
            until = counts_until(obj)
            if until is None or now_ns <= until:
                usage |= _pod_usage(obj)
        case ("", "services"):
            usage |= _service_usage(obj)
        case ("", "persistentvolumeclaims"):
            usage |= _claim_usage(obj)
        case ("resource.k8s.io", "resourceclaims"):
            usage |= _device_usage(obj)
        case ("", _) if plural in _ALIASES:
            usage[plural] = _ONE
    return usage


def added(total: Usage, usage: Usage) -> Usage:
    """Return the sum of two usages."""
    return total | {
        name: total[name] + amount if name in total else amount for name, amount in usage.items()
    }


# -- pods ----------------------------------------------------------------------------------------


def counts_until(pod: Object) -> int | None:
    """Return until when a quota counts a pod, in nanoseconds since 1970; None for no end.

    That is infinity, unless the pod has ended or is being deleted: a pod that is stuck on a dead
    node must not prevent the creation of its successor.

    Source: ``QuotaV1Pod``.
    """
    if is_terminal(pod):
        return -1
    deleted = field(pod, "metadata", "deletionTimestamp")
    grace = field(pod, "metadata", "deletionGracePeriodSeconds")
    if deleted is None or grace is None:
        return None
    return parse_time(deleted) + int(grace) * _SECOND


def _pod_usage(pod: Object) -> Usage:
    usage: Usage = {"pods": _ONE}
    for part in ("requests", "limits"):
        for name, amount in total_quantities(pod, part).items():
            if name in _COMPUTE:
                usage[f"{part}.{name}"] = amount
                if part == "requests":
                    usage[name] = amount
            elif part == "requests":
                if name.startswith("hugepages-"):
                    usage[name] = amount
                usage[f"requests.{name}"] = amount
    return usage


def missing_resources(pod: Object, hard: Iterable[str]) -> str:
    """Return the quota's resources for which containers lack requests or limits; empty if none.

    If a pod has requests or limits itself, its containers need none.

    Source: ``podEvaluator.Constraints``.
    """
    if has_pod_resources(pod):
        return ""
    lacking: dict[str, list[str]] = {}
    for name in sorted(_REQUIRED.intersection(hard)):
        part, _, resource = name.rpartition(".") if "." in name else ("requests", "", name)
        for kind in ("containers", "initContainers"):
            for container in field(pod, "spec", kind, default=()):
                if resource not in field(container, "resources", part, default={}):
                    lacking.setdefault(name, []).append(container["name"])
    return "; ".join(f"{name} for: {','.join(sorted(names))}" for name, names in lacking.items())


# -- other resources -----------------------------------------------------------------------------


def _service_usage(service: Object) -> Usage:
    kind = field(service, "spec", "type")
    ports = field(service, "spec", "ports", default=())
    if kind == "LoadBalancer" and (
        field(service, "spec", "allocateLoadBalancerNodePorts") is False
    ):
        ports = [port for port in ports if port.get("nodePort")]
    balanced, exposed = kind == "LoadBalancer", kind in {"LoadBalancer", "NodePort"}
    return {
        "services": _ONE,
        "services.loadbalancers": _ONE if balanced else _ZERO,
        "services.nodeports": parse_quantity(len(ports)) if exposed else _ZERO,
    }


def _claim_usage(claim: Object) -> Usage:
    storage = field(claim, "spec", "resources", "requests", "storage")
    name = class_of(claim)
    usage: Usage = {"persistentvolumeclaims": _ONE}
    if storage is not None:
        most = parse_quantity(storage)
        allocated = field(claim, "status", "allocatedResources", "storage")
        if allocated is not None:
            most = max(most, parse_quantity(allocated))
        usage["requests.storage"] = Quantity(most.value() * _SECOND, most.format)
    if name:
        usage |= {f"{name}{_STORAGE_CLASS}{resource}": amount for resource, amount in usage.items()}
    return usage


def _device_usage(claim: Object) -> Usage:
    """Return the maximum number of devices of each class that a claim may get."""
    total: Usage = {}
    for request in field(claim, "spec", "devices", "requests", default=()):
        most: Usage = {}
        for choice in request.get("firstAvailable") or (request.get("exactly"),):
            if choice is None:
                continue
            name = f"{choice.get('deviceClassName', '')}{_DEVICE_CLASS}"
            mode = choice.get("allocationMode")
            count = {"ExactCount": choice.get("count") or 0, "All": _MOST_DEVICES}.get(mode, 0)
            if name not in most or most[name] < parse_quantity(count):
                most[name] = parse_quantity(count)
        total = added(total, most)
    return total


# -- scopes --------------------------------------------------------------------------------------


def in_scope(quota: Object, group: str, plural: str, obj: Object) -> bool:
    """Return whether an object matches all scopes of a quota.

    Source: ``Matches``, ``podMatchesScopeFunc``, ``pvcMatchesScopeFunc``.
    """
    scopes = scopes_of(quota)
    return len(matching_scopes(scopes, group, plural, obj)) == len(scopes)


def scopes_of(quota: Object) -> list[Object]:
    """Return the scopes of a quota as selectors."""
    plain = field(quota, "spec", "scopes", default=())
    selectors = [{"scopeName": name, "operator": "Exists"} for name in plain]
    return selectors + list(field(quota, "spec", "scopeSelector", "matchExpressions", default=()))


def matching_scopes(scopes: Iterable[Object], group: str, plural: str, obj: Object) -> list[Object]:
    """Return the scopes that an object matches; source: ``MatchingScopes``."""
    fits = {
        ("", "pods"): _scope_matches_pod,
        ("", "persistentvolumeclaims"): _scope_matches_claim,
    }.get((group, plural))
    if fits is None:
        return []
    return [
        scope
        for scope in scopes
        if fits(scope["scopeName"], scope["operator"], scope.get("values") or (), obj)
    ]


def _scope_matches_claim(name: str, operator: str, values: Any, claim: Object) -> bool:
    return name == "VolumeAttributesClass" and _selects(operator, values, _attributes(claim))


def _scope_matches_pod(name: str, operator: str, values: Any, pod: Object) -> bool:
    if name == "PriorityClass":
        priority_class = field(pod, "spec", "priorityClassName", default="")
        return _selects(operator, values, [priority_class] if priority_class else [])
    check = _POD_SCOPES.get(name)
    return check is not None and check(pod)


def _selects(operator: str, values: Any, names: list[str]) -> bool:
    """Return whether the operator and values of a scope select any of these names, or none."""
    match operator:
        case "In":
            return any(name in values for name in names)
        case "NotIn":
            return not names or any(name not in values for name in names)
        case "Exists":
            return bool(names)
    return not names


def _attributes(claim: Object) -> list[str]:
    """Return the VolumeAttributesClasses that a claim requests, has, or is changing to."""
    names = (
        field(claim, "spec", "volumeAttributesClassName"),
        field(claim, "status", "currentVolumeAttributesClassName"),
        field(claim, "status", "modifyVolumeStatus", "targetVolumeAttributesClassName"),
    )
    return list(dict.fromkeys(name for name in names if name))


def is_terminating(pod: Object) -> bool:
    """Return whether a pod has the scope ``Terminating``: it has a deadline."""
    seconds = field(pod, "spec", "activeDeadlineSeconds")
    return seconds is not None and seconds >= 0


def _reaches_out(pod: Object) -> bool:
    """Return whether a pod has affinity or anti-affinity terms for other namespaces."""
    affinity = field(pod, "spec", "affinity", default={})
    for kind in ("podAffinity", "podAntiAffinity"):
        rules = affinity.get(kind) or {}
        terms = list(rules.get("requiredDuringSchedulingIgnoredDuringExecution") or ())
        terms += [
            weighted.get("podAffinityTerm") or {}
            for weighted in rules.get("preferredDuringSchedulingIgnoredDuringExecution") or ()
        ]
        if any(
            term.get("namespaces") or term.get("namespaceSelector") is not None for term in terms
        ):
            return True
    return False


_POD_SCOPES: Final[Mapping[str, Callable[[Object], bool]]] = {
    "Terminating": is_terminating,
    "NotTerminating": lambda pod: not is_terminating(pod),
    "BestEffort": lambda pod: qos_class(pod) == "BestEffort",
    "NotBestEffort": lambda pod: qos_class(pod) != "BestEffort",
    "CrossNamespacePodAffinity": _reaches_out,
}
