"""Node pressure: scarce resources, and the order in which pods are evicted.

Source: kubernetes pkg/kubelet/eviction/helpers.go (rankMemoryPressure, rankDiskPressureFunc,
evictionMessage), defaults_linux.go, eviction_manager.go (Admit).
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Final

from kactors.api.meta import name_of
from kactors.api.objects import Object, field
from kactors.api.placement import NO_SCHEDULE, tolerates
from kactors.api.pods import (
    Amounts,
    all_containers,
    amount_of,
    has_pod_resources,
    total_quantities,
    total_requests,
)
from kactors.api.qos import qos_class
from kactors.api.quantity import Format, Quantity, value
from kactors.interpreter import classes
from kactors.node.pods.admission import Rejection
from kactors.node.pods.containers import is_sidecar, pod_requests
from kactors.node.pods.status import PodFailure

MEMORY: Final = "memory"
DISK: Final = "ephemeral-storage"
EVICTED: Final = "Evicted"
CONDITIONS: Final[Mapping[str, str]] = {MEMORY: "MemoryPressure", DISK: "DiskPressure"}


#: Images are on the node's only disk, so that both limits are for the same bytes.
_SIGNALS: Final = {MEMORY: ("memory.available",), DISK: ("nodefs.available", "imagefs.available")}
SYSTEM_CRITICAL: Final = 2_000_000_000
_MEMORY_TAINT: Final[Object] = {"key": "node.kubernetes.io/memory-pressure", "effect": NO_SCHEDULE}
_NOT_ON_DISK: Final = ("persistentVolumeClaim", "ephemeral", "secret", "projected", "downwardAPI")
_STATIC: Final = "kubernetes.io/config.source"


Usage = Mapping[str, int]
"""The bytes that each container of a pod uses of a resource, by its name."""


@classes.frozen
class Shortage:
    """A resource whose available amount is below its threshold.

    Attributes:
        resource: `MEMORY` or `DISK`.
        threshold: the required amount, as a quantity.
        available: bytes.
    """

    resource: str
    threshold: str
    available: int


def shortage_of(
    resource: str, thresholds: Mapping[str, str], capacity: int, used: int
) -> Shortage | None:
    """Return the shortage of a resource; ``None`` if enough is available.

    Args:
        resource: `MEMORY` or `DISK`.
        thresholds: the minimum available amounts by signal, such as ``memory.available``, as
            quantities or percentages.
        capacity: the capacity in bytes.
        used: the used amount in bytes.
    """
    available = max(0, capacity - used)
    for signal in _SIGNALS[resource] if capacity else ():  # a node may not say what it has
        if (text := thresholds.get(signal)) is None:
            continue
        percent = text.endswith("%")
        wanted = int(capacity * float(text[:-1]) / 100) if percent else value(text)
        if available < wanted:
            return Shortage(resource, _bytes_text(wanted), available)
    return None


def _excess(pod: Object, resource: str, usage: Usage) -> int:
    """Return the usage of a pod above its request; source: ``GetResourceRequest``."""
    spec: Object = pod["spec"]
    if has_pod_resources(pod):
        spec = {**spec, "containers": [], "initContainers": []}
    requested = total_requests({**spec, "overhead": None}).get(resource, 0)
    if requested:
        requested += amount_of(resource, (spec.get("overhead") or {}).get(resource, 0))
    return sum(usage.values()) - requested


def rank(
    pods: Iterable[Object], resource: str, usage_of: Callable[[Object], Usage]
) -> list[Object]:
    """Return the pods in the order of eviction.

    Pods that use more than they have requested come first; among these, those with a lower
    priority, and then those with the largest excess.
    """

    def sort_key(pod: Object) -> tuple[bool, int, int]:
        excess = _excess(pod, resource, usage_of(pod))
        return excess <= 0, field(pod, "spec", "priority", default=0) or 0, -excess

    return sorted(pods, key=sort_key)


def message_of(shortage: Shortage, pod: Object, usage: Usage) -> str:
    """Return the message for an evicted pod."""
    resource, available = shortage.resource, _bytes_text(shortage.available)
    text = (
        f"The node was low on resource: {resource}. "
        f"Threshold quantity: {shortage.threshold}, available: {available}. "
    )
    own = ((pod["spec"].get("resources") or {}).get("requests") or {}).get(resource)
    if resource == MEMORY and own is not None:
        together = _bytes_text(sum(usage.values()))
        text += (
            f"Pod {name_of(pod)} was using {together}, request is {own}, has larger consumption of "
            f"{resource}. "
        )
    containers = {container["name"]: container for container in all_containers(pod)}
    for name, used in usage.items():  # ephemeral containers can request nothing, and are not named
        if name not in containers:
            continue
        requests = (containers[name].get("resources") or {}).get("requests") or {}
        if used > amount_of(resource, requests.get(resource, 0)):
            text += (
                f"Container {name} was using {_bytes_text(used)}, request is "
                f"{requests.get(resource, 0)}, has larger consumption of {resource}. "
            )
    return text


def on_disk(pod: Object, written: Mapping[str, int]) -> int:
    """Return the disk usage of a pod's volumes in bytes; source: ``localVolumeNames``."""
    elsewhere = {
        volume["name"]
        for volume in pod["spec"].get("volumes") or ()
        if (volume.get("emptyDir") or {}).get("medium") == "Memory" or volume.keys() & _NOT_ON_DISK
    }
    return sum(size for name, size in written.items() if name not in elsewhere)


def over_volume_limit(pod: Object, written: Mapping[str, int]) -> str:
    """Return the message if a pod exceeds the size limit of an ``emptyDir``; empty otherwise.

    Args:
        written: the bytes in its volumes, by name.
    """
    for volume in pod["spec"].get("volumes") or ():
        limit = (volume.get("emptyDir") or {}).get("sizeLimit")
        if limit is not None and 0 < value(limit) < written.get(volume["name"], 0):
            return f'Usage of EmptyDir volume "{volume["name"]}" exceeds the limit "{limit}". '
    return ""


def over_limit(pod: Object, usage: Usage, in_volumes: int = 0) -> str:
    """Return the message if a pod exceeds its limits on ephemeral storage; empty otherwise.

    Args:
        usage: the bytes written by its containers.
        in_volumes: the bytes in its volumes.

    Source: ``podEphemeralStorageLimitEviction``, ``containerEphemeralStorageLimitEviction``.
    """
    most = total_quantities(pod, "limits").get(DISK)
    if most is not None and most.value() < sum(usage.values()) + in_volumes:
        return f"Pod ephemeral local storage usage exceeds the total limit of containers {most}. "
    sidecars = filter(is_sidecar, pod["spec"].get("initContainers") or ())
    for container in (*(pod["spec"].get("containers") or ()), *sidecars):
        limit = ((container.get("resources") or {}).get("limits") or {}).get(DISK)
        if limit is not None and usage.get(container["name"], 0) > value(limit):
            name = container["name"]
            return f'Container {name} exceeded its local ephemeral storage limit "{limit}". '
    return ""


def is_critical(pod: Object) -> bool:
    """Return whether a pod is protected from eviction: it is static, or has a system priority.

    Source: kubernetes pkg/kubelet/types/pod_update.go (IsCriticalPod).
    """
    source = (pod["metadata"].get("annotations") or {}).get(_STATIC, "api")
    return source != "api" or (field(pod, "spec", "priority", default=0) or 0) >= SYSTEM_CRITICAL


def admit_under(pressure: Sequence[str], pod: Object) -> Rejection | None:
    """Return why a node with these pressure conditions rejects a pod; ``None`` if it does not.

    If only memory is short, pods with a memory request are admitted.
    """
    if not pressure or is_critical(pod):
        return None
    if tuple(pressure) == (CONDITIONS[MEMORY],):
        if qos_class(pod) != "BestEffort":
            return None
        if any(
            tolerates(toleration, _MEMORY_TAINT)
            for toleration in pod["spec"].get("tolerations") or ()
        ):
            return None
    return Rejection(EVICTED, f"The node had condition: [{' '.join(pressure)}]. ")


def _bytes_text(amount: int) -> str:
    return str(Quantity(amount * 10**9, Format.BINARY))


PREEMPTED: Final = PodFailure(
    "Preempting", "Preempted in order to admit critical pod", disruption=True
)


#: QoS classes, the last to be evicted first: their share depends on what the others free.
_CLASSES: Final = ("Guaranteed", "Burstable", "BestEffort")


def pods_to_preempt(
    pod: Object, others: Iterable[Object], missing: Mapping[str, int]
) -> list[Object]:
    """Return the pods to preempt for a critical one; empty if that would not make enough room.

    As few as possible go, and those that count least: best-effort pods rather than burstable ones,
    and these rather than guaranteed ones; among pods that free equally much, those with the
    smallest requests.

    Source: kubernetes pkg/kubelet/preemption/preemption.go, pkg/kubelet/types/pod_update.go.

    Args:
        others: the running pods of the node.
        missing: the missing amounts of resources, by name.
    """
    by_class: dict[str, list[Object]] = {name: [] for name in _CLASSES}
    for other_pod in others:
        if _may_preempt(pod, other_pod):
            by_class[qos_class(other_pod)].append(other_pod)
    if _still_missing(missing, [candidate for pods in by_class.values() for candidate in pods]):
        return []
    chosen: list[Object] = []
    for index, name in enumerate(_CLASSES):
        less = [candidate for other in _CLASSES[index + 1 :] for candidate in by_class[other]]
        chosen += _closest_matches(by_class[name], _still_missing(missing, [*less, *chosen]))
    return chosen


def _may_preempt(pod: Object, other: Object) -> bool:
    if is_critical(pod) and not is_critical(other):
        return True
    priority, other_priority = (
        field(compared, "spec", "priority", default=None) for compared in (pod, other)
    )
    return priority is not None and other_priority is not None and bool(priority > other_priority)


def _requests_with_pod_count(pod: Object) -> Amounts:
    return {**pod_requests(pod), "pods": 1}


def _still_missing(missing: Mapping[str, int], ended: Iterable[Object]) -> Amounts:
    """Return the amounts still missing after some pods have ended."""
    left = dict(missing)
    for requests in map(_requests_with_pod_count, ended):
        left = {name: amount - requests.get(name, 0) for name, amount in left.items()}
    return {name: amount for name, amount in left.items() if amount > 0}


def _closest_matches(pods: list[Object], missing: Mapping[str, int]) -> list[Object]:
    """Return pods that free the missing amounts, each time the closest match."""

    def sort_key(pod: Object) -> tuple[float, int, int]:
        requests = _requests_with_pod_count(pod)
        shares = (max(0.0, 1 - requests.get(name, 0) / amount) for name, amount in missing.items())
        return sum(share**2 for share in shares), requests.get("memory", 0), requests.get("cpu", 0)

    left, victims = list(pods), list[Object]()
    while missing:
        best = min(left, key=sort_key)
        left.remove(best)
        victims.append(best)
        missing = _still_missing(missing, [best])
    return victims
