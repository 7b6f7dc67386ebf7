"""The admission of a pod by the kubelet of its node.

The scheduler's decision may be based on outdated data. A pod that does not fit on the node is
*rejected*: it fails, and its controller creates another one.

Source: kubernetes pkg/kubelet/lifecycle/predicate.go.
"""

from collections.abc import Iterable, Mapping
from typing import Final

from kactors.api.meta import annotations_of, labels_of, name_of
from kactors.api.objects import Object, field
from kactors.api.placement import NO_EXECUTE, RequiredNodeAffinity, find_untolerated
from kactors.api.pods import amount_of, host_ports, is_native, ports_conflict
from kactors.interpreter import classes
from kactors.node.pods.containers import every_container, pod_requests
from kactors.node.runtime.cri import ALL_FEATURES, RuntimeFeatures

#: Messages of the scheduler's plugins of the same names.
_PREDICATES: Final = {
    "NodeAffinity": "node(s) didn't match Pod's node affinity/selector",
    "NodePorts": "node(s) didn't have free ports for the requested pod ports",
    "TaintToleration": "node(s) had taints that the pod didn't tolerate",
}
_STRICT: Final = "Strict"
_UNCONFINED: Final = "unconfined"
_APPARMOR: Final = "container.apparmor.security.beta.kubernetes.io/"
_SOURCE: Final = "kubernetes.io/config.source"
_OS_LABEL: Final = "kubernetes.io/os"
_FIRST: Final = ("pods", "cpu", "memory", "ephemeral-storage")
"""The resources that are compared before others."""


@classes.frozen
class Rejection:
    """The reason for a rejection, for the event and the status of the pod."""

    reason: str
    message: str


def admit(
    pod: Object,
    node: Object,
    others: Iterable[Object],
    allocatable: Mapping[str, str],
    features: RuntimeFeatures = ALL_FEATURES,
) -> Rejection | None:
    """Return why ``node`` rejects ``pod``, or ``None`` if it is admitted.

    Args:
        node: the Node, with its labels, name and taints.
        others: the admitted pods of the node that have not ended.
        features: the features of the node's container runtime.
    """
    used = list(others)
    # The checks are in upstream's order, because only the first reason is reported.
    system = labels_of(node).get(_OS_LABEL, "linux")
    if labels_of(pod).get(_OS_LABEL, system) != system:
        message = "Failed to admit pod as the `kubernetes.io/os` label doesn't match node label"
        return Rejection("PodOSSelectorNodeLabelDoesNotMatch", message)
    if field(pod, "spec", "os", "name", default=system) != system:
        message = "Failed to admit pod as the OS field doesn't match node OS"
        return Rejection("PodOSNotSupported", message)
    strict = field(pod, "spec", "securityContext", "supplementalGroupsPolicy") == _STRICT
    if strict and not features.strict_groups:
        message = f"SupplementalGroupsPolicy={_STRICT} is not supported in this node"
        return Rejection("SupplementalGroupsPolicyNotSupported", message)
    for name, (asked, taken, capacity) in _shortages(pod, used, allocatable).items():
        return Rejection(
            f"OutOf{name}",
            f"Node didn't have enough resource: {name}, requested: "
            f"{asked}, used: {taken}, capacity: {capacity}",
        )
    if not RequiredNodeAffinity.of_pod(pod).matches(labels_of(node), name_of(node)):
        return _predicate_rejection("NodeAffinity")
    ports = host_ports(pod["spec"])
    if any(
        ports_conflict(wanted, taken)
        for wanted in ports
        for other in used
        for taken in host_ports(other["spec"])
    ):
        return _predicate_rejection("NodePorts")
    tolerations = pod["spec"].get("tolerations") or ()
    taints = ((node.get("spec") or {}).get("taints")) or ()
    # Only NoExecute counts here: NoSchedule is the scheduler's matter, and a pod with nodeName may
    # ignore it. Static pods are exempt, as upstream.
    if not _is_static(pod) and find_untolerated(taints, tolerations, _is_no_execute) is not None:
        return _predicate_rejection("TaintToleration")
    if features.without_apparmor and _requires_apparmor(pod):
        return Rejection("AppArmor", f"Cannot enforce AppArmor: {features.without_apparmor}")
    return None


def _requires_apparmor(pod: Object) -> bool:
    """Return whether a pod or one of its containers asks for an AppArmor profile.

    Source: ``isRequired`` in kubernetes pkg/security/apparmor/helpers.go.
    """
    profiles = (
        field(owner, "securityContext", "appArmorProfile", "type", default=_UNCONFINED)
        for owner in (pod["spec"], *every_container(pod))
    )
    older = (text for name, text in annotations_of(pod).items() if name.startswith(_APPARMOR))
    return any(profile.lower() != _UNCONFINED for profile in (*profiles, *older))


def missing_for(
    pod: Object, others: Iterable[Object], allocatable: Mapping[str, str]
) -> dict[str, int]:
    """Return the missing amount of each resource for a pod."""
    shortages = _shortages(pod, list(others), allocatable)
    return {name: asked + taken - capacity for name, (asked, taken, capacity) in shortages.items()}


def _is_static(pod: Object) -> bool:
    """Return whether a pod is static, created from a manifest on the node."""
    return annotations_of(pod).get(_SOURCE, "api") != "api"


def _is_no_execute(taint: Object) -> bool:
    return taint.get("effect") == NO_EXECUTE


def _predicate_rejection(name: str) -> Rejection:
    return Rejection(name, f"Predicate {name} failed: {_PREDICATES[name]}")


def _shortages(
    pod: Object, others: list[Object], allocatable: Mapping[str, str]
) -> dict[str, tuple[int, int, int]]:
    """Return for each insufficient resource the requested, used and total amounts.

    Resources that the node has never reported are ignored, because they may be managed elsewhere.
    So are those for which the scheduler has allocated devices through a ResourceClaim.
    """
    requests = pod_requests(pod)
    mappings = field(pod, "status", "extendedResourceClaimStatus", "requestMappings", default=())
    claimed = {mapping.get("resourceName") for mapping in mappings}
    further = [name for name in requests if name not in _FIRST and name not in claimed]
    asked = {
        name: requests.get(name, 0)
        for name in (*_FIRST, *sorted(further))
        if is_native(name) or name in allocatable
    }
    asked["pods"] = 1
    used: dict[str, int] = {"pods": len(others)}
    for other in others:
        for name, amount in pod_requests(other).items():
            used[name] = used.get(name, 0) + amount
    capacities = {name: amount_of(name, allocatable.get(name, 0)) for name in asked}
    return {
        name: (asked[name], used.get(name, 0), capacities[name])
        for name in asked
        if asked[name] and used.get(name, 0) + asked[name] > capacities[name]
    }
