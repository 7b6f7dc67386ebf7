"""In-place resizes: allocated resources, and whether requested changes are possible.

Source: kubernetes pkg/kubelet/allocation/allocation_manager.go (canResizePod,
sortPendingResizes),
pkg/kubelet/status/status_manager.go (SetPodResizePendingCondition),
pkg/kubelet/kuberuntime/kuberuntime_manager.go (computePodResizeAction, validatePodResizeAction).
"""

import json
from collections.abc import Iterable, Mapping
from typing import Final

from kactors.api.meta import generation_of, get_condition
from kactors.api.objects import Object
from kactors.api.pods import all_containers, amount_of, has_pod_resources, total_requests
from kactors.api.qos import qos_class
from kactors.interpreter import classes

#: Stands for the pod as a whole among the names of its containers.
POD: Final = ""
PENDING: Final = "PodResizePending"
IN_PROGRESS: Final = "PodResizeInProgress"
RESIZE_CONDITIONS: Final = (PENDING, IN_PROGRESS)
DEFERRED: Final = "Deferred"
ERROR: Final = "Error"
_RESIZABLE: Final = ("cpu", "memory")

Allocation = Mapping[str, Object]
"""The resources of containers by name, and of the pod as a whole, as the node has taken them."""


@classes.frozen
class PendingResize:
    """The reason why requested resources are not allocated.

    Attributes:
        reason: ``Deferred``, since the node has too few resources.
        message: which resource is lacking.
    """

    reason: str
    message: str


def resources_of(pod: Object) -> dict[str, Object]:
    """Return the requested resources of a pod's containers, and its own if it has any."""
    own = {POD: pod["spec"]["resources"]} if has_pod_resources(pod) else {}
    return own | {
        container["name"]: container.get("resources") or {} for container in all_containers(pod)
    }


def allocated_pod(pod: Object, allocation: Allocation) -> Object:
    """Return a pod with its allocated resources in place of the requested ones."""
    if not allocation or resources_of(pod) == allocation:
        return pod
    spec = dict(pod["spec"])
    for part in ("initContainers", "containers"):
        if part in spec:
            spec[part] = [
                {
                    **container,
                    "resources": allocation.get(
                        container["name"], container.get("resources") or {}
                    ),
                }
                for container in spec[part] or ()
            ]
    if POD in allocation:
        spec["resources"] = allocation[POD]
    return {**pod, "spec": spec}


def allocation_in(status: Object, wanted: Allocation) -> dict[str, Object]:
    """Return the allocated resources in a status; those in ``wanted`` if it contains none."""
    allocation = dict(wanted)
    for name in ("initContainerStatuses", "containerStatuses"):
        for container in status.get(name) or ():
            if container["name"] in allocation and "resources" in container:
                allocation[container["name"]] = container["resources"]
    if POD in allocation and "resources" in status:
        allocation[POD] = status["resources"]
    return allocation


def add_allocation(
    status: Object,
    allocation: Allocation,
    actual: Allocation,
    reports: Mapping[str, Object],
    old: Object,
    now: str,
) -> None:
    """Add the allocated resources and the state of a resize to a pod's new status.

    Args:
        status: the pod's status, which is changed.
        actual: the resources that the containers have.
        reports: the reason and message of each condition of a resize, by its type.
        old: the previously reported status.
        now: the time, in the format of the API.
    """
    for name in ("initContainerStatuses", "containerStatuses"):
        for container in status.get(name) or ():
            resources = allocation.get(container["name"]) or {}
            if (
                resources or "containerID" in container
            ):  # apiservers see by it that a node can resize
                container["resources"] = actual.get(container["name"]) or {}
            if requests := resources.get("requests"):
                container["allocatedResources"] = requests
    if POD in allocation:
        status["resources"] = actual[POD]
        if requests := allocation[POD].get("requests"):
            status["allocatedResources"] = requests
    conditions = [
        condition
        for condition in status["conditions"]
        if condition["type"] not in RESIZE_CONDITIONS
    ]
    for kind, why in reports.items():
        before = get_condition({"status": old}, kind) or {}
        condition = {
            "type": kind,
            "status": "True",
            **why,
            "lastTransitionTime": before.get("lastTransitionTime") or now,
        }
        if generation := status.get("observedGeneration"):
            condition["observedGeneration"] = generation
        conditions.append(condition)
    status["conditions"] = conditions


def pending_resize(
    pod: Object, others: Iterable[Object], allocatable: Mapping[str, str]
) -> PendingResize | None:
    """Return why a pod cannot get its requested resources; ``None`` if it can.

    Args:
        others: the other pods of the node, with their allocated resources.
    """
    asked = total_requests(pod["spec"])
    capacity = {name: amount_of(name, allocatable.get(name, "0")) for name in _RESIZABLE}
    used = dict.fromkeys(_RESIZABLE, 0)
    for other in others:
        requests = total_requests(other["spec"])
        for name in _RESIZABLE:
            used[name] += requests.get(name, 0)
    for name in _RESIZABLE:
        if asked.get(name) and asked[name] + used[name] > capacity[name]:
            text = f"requested: {asked[name]}, used: {used[name]}, capacity: {capacity[name]}"
            return PendingResize(DEFERRED, f"Node didn't have enough resource: {name}, {text}")
    return None


def resize_order(pod: Object, allocated: Object, status: Object) -> tuple[object, ...]:
    """Return the key by which pending resizes get a node's room; those that need none are first."""
    asked, has = total_requests(pod["spec"]), total_requests(allocated["spec"])
    grows = any(asked.get(name, 0) > has.get(name, 0) for name in _RESIZABLE)
    since = (get_condition({"status": status}, PENDING) or {}).get("lastTransitionTime") or ""
    priority = pod["spec"].get("priority") or 0
    return grows, -priority, qos_class(pod) != "Guaranteed", not since, since


def resize_message(beginning: str, pod: Object, error: str = "") -> str:
    """Return the message for an event about a resize, including the requested resources.

    Source: kubernetes pkg/kubelet/events/resize.go (podResizeMessage).
    """
    summary: Object = {}
    for part in ("initContainers", "containers"):
        if containers := pod["spec"].get(part):
            summary[part] = [
                {
                    "name": container["name"],
                    "resources": _limits_and_requests(container.get("resources") or {}),
                }
                for container in containers
            ]
    summary["generation"] = generation_of(pod)
    if error:
        summary["error"] = error
    return f"{beginning}: {json.dumps(summary, separators=(',', ':'))}"


def _limits_and_requests(resources: Object) -> Object:
    return {name: resources[name] for name in ("limits", "requests") if resources.get(name)}


def memory_in_use(pod: Object, before: Allocation, usage: Mapping[str, int]) -> str:
    """Return why memory limits of running containers cannot be lowered; empty if they can.

    Args:
        pod: the pod with its allocated resources.
        before: the resources that its containers have.
        usage: bytes that the running ones use, by name. Those that restart for new resources do
            not matter.

    Source: ``validateMemoryResizeAction``.
    """
    problems = []
    restarting = [
        container["name"]
        for container in all_containers(pod)
        if needs_restart(container, before.get(container["name"]) or {})
    ]
    used = {POD: sum(usage.values()), **usage}
    for name, wanted in resources_of(pod).items():
        limits = [
            (resources.get("limits") or {}).get("memory")
            for resources in (wanted, before.get(name) or {})
        ]
        if limits[0] is None or name not in used or name in restarting:
            continue
        limit = amount_of("memory", limits[0])
        lower = limits[1] is None or limit < amount_of("memory", limits[1])
        if lower and used[name] >= limit:
            subject = f'container "{name}"' if name else "pod"
            problems.append(
                f"attempting to set {subject} memory limit ({limit}) below current usage "
                f"({used[name]})"
            )
    if not problems:
        return ""
    text = problems[0] if len(problems) == 1 else f"[{', '.join(problems)}]"
    return f"cannot decrease memory limits: {text}"


def with_pod_limits(resources: Object, of_pod: Object | None) -> Object:
    """Return a container's resources, with the pod's limits where it has none of its own.

    Source: kubernetes pkg/kubelet/kuberuntime/kuberuntime_manager.go
    (containerResourcesFromRequirements).
    """
    if not (limits := (of_pod or {}).get("limits")):
        return resources
    return {**resources, "limits": {**limits, **(resources.get("limits") or {})}}


def resized(before: Object | None, after: Object) -> set[str]:
    """Return the resources whose request or limit is another amount."""

    def amount(resources: Object | None, kind: str, name: str) -> int:
        return amount_of(name, ((resources or {}).get(kind) or {}).get(name, 0))

    return {
        name
        for name in _RESIZABLE
        for kind in ("requests", "limits")
        if amount(before, kind, name) != amount(after, kind, name)
    }


def needs_restart(container: Object, before: Object) -> bool:
    """Return whether a container must be restarted for its new resources."""
    changed = resized(before, container.get("resources") or {})
    return any(
        policy["resourceName"] in changed and policy["restartPolicy"] == "RestartContainer"
        for policy in container.get("resizePolicy") or ()
    )
