"""Readers of pod specs: total resources, restart policies, host ports and claims."""

import re
from collections.abc import Callable, Iterator, Mapping
from typing import Final, Protocol, Self

from kactors.api.meta import labels_of, name_of, namespace_of, owner_of_controller
from kactors.api.objects import Object, field
from kactors.api.quantity import Quantity, milli_value, parse_quantity, value

Amounts = dict[str, int]
Quantities = dict[str, Quantity]


class _Amount(Protocol):
    """An amount that can be added and compared: a number or a quantity."""

    def __add__(self, other: Self, /) -> Self: ...

    def __lt__(self, other: Self, /) -> bool: ...


def amount_of(resource: str, text: str | int) -> int:
    """Convert a quantity to an integer: millicores for cpu, units (bytes) for everything else."""
    return milli_value(text) if resource == "cpu" else value(text)


def amounts_of(quantities: Mapping[str, str]) -> Amounts:
    """Convert quantities to integers; see `amount_of`."""
    return {name: amount_of(name, text) for name, text in quantities.items()}


def container_requests(container: Object) -> Amounts:
    """Return the requests of one container."""
    return amounts_of((container.get("resources") or {}).get("requests") or {})


def is_native(resource: str) -> bool:
    """Return whether a resource is built into Kubernetes, rather than an extended resource.

    Source: kubernetes pkg/apis/core/v1/helper/helpers.go (IsNativeResource).
    """
    return "/" not in resource or "kubernetes.io/" in resource


def is_pod_level(resource: str) -> bool:
    """Return whether a resource can be requested at pod level."""
    return resource in {"cpu", "memory"} or resource.startswith("hugepages-")


def has_pod_resources(pod: Object) -> bool:
    """Return whether a pod has requests or limits at pod level."""
    parts = (field(pod, "spec", "resources", part, default={}) for part in ("requests", "limits"))
    return any(is_pod_level(name) for part in parts for name in part)


def total_requests(spec: Object, of: Callable[[Object], Amounts] = container_requests) -> Amounts:
    """Return a pod's requests: those of its containers or of the pod itself, and the overhead.

    Requests of the pod itself replace the sums over its containers.

    Args:
        of: returns the requests of one container.
    """
    total = _of_containers(spec, of)
    for name, text in ((spec.get("resources") or {}).get("requests") or {}).items():
        if is_pod_level(name):
            total[name] = amount_of(name, text)
    _add(total, amounts_of(spec.get("overhead") or {}))
    return total


def total_quantities(pod: Object, part: str) -> Quantities:
    """Return a pod's exact requests or limits; see `total_requests`.

    For a pod that is being resized, the largest of three totals counts: its present one, the one
    that the node has reserved, and the requested one unless that is infeasible.

    Args:
        part: ``requests`` or ``limits``.
    """
    spec: Object = pod.get("spec") or {}
    total: Quantities = {}
    for quantities_of in _resize_stages(pod, part):
        _raise_to_maximum(total, _of_containers(spec, quantities_of))
    for name, text in field(spec, "resources", part, default={}).items():
        if is_pod_level(name):
            total[name] = parse_quantity(text)
    for name, text in (spec.get("overhead") or {}).items():
        overhead = parse_quantity(text)
        if part == "requests" or (name in total and total[name].nanos):
            total[name] = total[name] + overhead if name in total else overhead
    return total


def _of_containers[AmountT: _Amount](
    spec: Object, of: Callable[[Object], dict[str, AmountT]]
) -> dict[str, AmountT]:
    """Return the combined requests of a pod's containers, including init containers.

    Init containers run one after the other, each beside the sidecars that were started before it.
    So the pod needs the largest sum of these steps, or the sum of its containers and sidecars if
    that is larger.
    """
    running: dict[str, AmountT] = {}
    for container in spec.get("containers") or ():
        _add(running, of(container))
    sidecars: dict[str, AmountT] = {}
    largest: dict[str, AmountT] = {}
    for container in spec.get("initContainers") or ():
        amounts = of(container)
        if container.get("restartPolicy") == "Always":
            _add(sidecars, amounts)
            moment = dict(sidecars)
        else:
            moment = dict(sidecars)
            _add(moment, amounts)
        _raise_to_maximum(largest, moment)
    _add(running, sidecars)
    _raise_to_maximum(running, largest)
    return running


def _resize_stages(pod: Object, part: str) -> list[Callable[[Object], Quantities]]:
    """Return functions for a container's requested, reserved and present requests or limits.

    Source: component-helpers resource/helpers.go, ``AggregateContainerRequests``.
    """
    status: Object = pod.get("status") or {}
    statuses = {
        container_status.get("name"): container_status
        for kind in ("containerStatuses", "initContainerStatuses")
        for container_status in status.get(kind) or ()
        if "resources" in container_status or "allocatedResources" in container_status
    }
    infeasible = any(
        condition.get("type") == "PodResizePending" and condition.get("reason") == "Infeasible"
        for condition in status.get("conditions") or ()
    )

    def requested_amounts(container: Object) -> Quantities:
        return (
            {} if infeasible else _parse_quantities(field(container, "resources", part, default={}))
        )

    def reserved_amounts(container: Object) -> Quantities:
        texts = field(statuses, container.get("name") or "", "allocatedResources")
        return (
            _parse_quantities(texts)
            if texts and part == "requests"
            else requested_amounts(container)
        )

    def present_amounts(container: Object) -> Quantities:
        texts = field(statuses, container.get("name") or "", "resources", part)
        return _parse_quantities(texts) if texts else reserved_amounts(container)

    return (
        [requested_amounts, reserved_amounts, present_amounts] if statuses else [requested_amounts]
    )


def _parse_quantities(texts: Mapping[str, str]) -> Quantities:
    return {name: parse_quantity(text) for name, text in texts.items()}


def _add[AmountT: _Amount](total: dict[str, AmountT], amounts: Mapping[str, AmountT]) -> None:
    """Add amounts of resources to ``total``."""
    for name, amount in amounts.items():
        total[name] = total[name] + amount if name in total else amount


def _raise_to_maximum[AmountT: _Amount](
    total: dict[str, AmountT], amounts: Mapping[str, AmountT]
) -> None:
    for name, amount in amounts.items():
        if name not in total or total[name] < amount:
            total[name] = amount


RESTART_ALL: Final = "RestartAllContainers"


def all_containers(pod: Object) -> list[Object]:
    """Return the init containers and the containers of a pod."""
    spec = pod.get("spec") or {}
    return [*(spec.get("initContainers") or ()), *(spec.get("containers") or ())]


def is_terminal(pod: Object) -> bool:
    """Return whether a pod's containers have ended and will not be started again."""
    return field(pod, "status", "phase") in {"Succeeded", "Failed"}


def restart_policy(pod: Object) -> str:
    """Return ``Always``, ``OnFailure`` or ``Never``."""
    return (pod.get("spec") or {}).get("restartPolicy") or "Always"


def should_restart(pod: Object, container: Object, exit_code: int) -> bool:
    """Return whether a container that ended with ``exit_code`` is restarted.

    The container's own restart policy takes precedence over that of the pod, and the first of its
    matching restart rules over both.

    Kubelets start containers by it, and apiservers refuse a status that says otherwise.

    Source: kubernetes pkg/api/v1/pod/util.go, ``ContainerShouldRestart``,
    ``FindMatchingContainerRestartRule``, ``AllContainersCouldRestart``.
    """
    if matching_action(container, exit_code):
        return True
    policy = container.get("restartPolicy") or restart_policy(pod)
    return policy == "Always" or (policy == "OnFailure" and exit_code != 0)


def matching_action(container: Object, exit_code: int) -> str:
    """Return the action of the first restart rule that matches an exit code; empty if none."""
    if container.get("restartPolicy") is not None:
        for rule in container.get("restartPolicyRules") or ():
            codes = rule.get("exitCodes") or {}
            listed = exit_code in (codes.get("values") or ())
            if listed == (codes.get("operator") == "In"):
                return rule.get("action") or "Restart"
    return ""


def could_restart_all(pod: Object) -> bool:
    """Return whether the exit of one container may restart the whole pod."""
    for container in all_containers(pod):
        for rule in container.get("restartPolicyRules") or ():
            if rule.get("action") == RESTART_ALL:
                return True
    return False


HostPort = tuple[str, str, int]
"""Protocol, address of the node, port."""


#: The name of every address; nothing is bound here.
ANY_ADDRESS = "0.0.0.0"  # noqa: S104 - compared, never bound


def host_ports(spec: Object) -> tuple[HostPort, ...]:
    """Return the host ports of all containers and sidecars.

    One function for the scheduler, which avoids such a node, and the kubelet, which rejects such a
    pod.

    Source: kubernetes pkg/scheduler/util/utils.go (GetHostPorts), staging/src/k8s.io/kube-scheduler
    framework/types.go (HostPortInfo.CheckConflict).
    """
    sidecars = (
        container
        for container in spec.get("initContainers") or ()
        if container.get("restartPolicy") == "Always"
    )
    return tuple(
        (port.get("protocol") or "TCP", port.get("hostIP") or ANY_ADDRESS, port["hostPort"])
        for container in (*sidecars, *(spec.get("containers") or ()))
        for port in container.get("ports") or ()
        if port.get("hostPort")
    )


def ports_conflict(port: HostPort, other: HostPort) -> bool:
    """Return whether pods with these host ports cannot run on the same node."""
    (protocol, address, number), (other_protocol, other_address, other_number) = port, other
    if protocol != other_protocol or number != other_number:
        return False
    return address == other_address or ANY_ADDRESS in (address, other_address)


def workload_of(pod: Object) -> str:
    """Return the kind and name of a pod's workload, which are the same for all of its pods."""
    owner = owner_of_controller(pod) or {"kind": "Pod", "name": name_of(pod)}
    kind, name = owner["kind"], owner["name"]
    if kind == "ReplicaSet" and (revision := labels_of(pod).get("pod-template-hash")):
        kind, name = "Deployment", name.removesuffix(f"-{revision}")
    elif kind == "Job" and (scheduled := re.fullmatch(r"(.+)-[0-9]{8}", name)):
        kind, name = "CronJob", scheduled[1]  # its Jobs are named after their minute
    return f"{kind} {namespace_of(pod)}/{name}"


def claim_names(pod: Object) -> Iterator[tuple[str, str]]:
    """Yield the names of a pod's claims: in its spec, and that of the ResourceClaim."""
    for status in field(pod, "status", "resourceClaimStatuses", default=()):
        yield status["name"], status.get("resourceClaimName") or ""
    for claim in field(pod, "spec", "resourceClaims", default=()):
        if name := claim.get("resourceClaimName"):
            yield claim["name"], name


def used_claims(pod: Object) -> list[str]:
    """Return the names of all ResourceClaims of a pod, including that for extended resources."""
    extended = field(pod, "status", "extendedResourceClaimStatus", "resourceClaimName")
    return [name for _, name in claim_names(pod) if name] + ([extended] if extended else [])
