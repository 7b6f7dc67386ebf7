"""Conversion of changed objects to cluster events for plugins.

Sources: kubernetes pkg/scheduler/framework/events.go (``PodSchedulingPropertiesChange``,
``NodeSchedulingPropertiesChange``), pkg/scheduler/backend/queue.
"""

from collections import deque
from collections.abc import Iterator

from kactors.scheduler.framework.cluster_event import (
    Action,
    ClusterEvent,
    EventResource,
)
from kactors.scheduler.node_info import NodeFacts
from kactors.scheduler.pod_info import PodInfo
from kactors.scheduler.record import record

ASSIGNED_POD_ADD = ClusterEvent(EventResource.ASSIGNED_POD, Action.ADD, "AssignedPodAdd")
ASSIGNED_POD_DELETE = ClusterEvent(EventResource.ASSIGNED_POD, Action.DELETE, "AssignedPodDelete")
NODE_ADD = ClusterEvent(EventResource.NODE, Action.ADD, "NodeAdd")
NODE_DELETE = ClusterEvent(EventResource.NODE, Action.DELETE, "NodeDelete")
UNSCHEDULED_POD_ADD = ClusterEvent(
    EventResource.UNSCHEDULABLE_POD, Action.ADD, "UnschedulablePodAdd"
)


#: May help any pod whatsoever.
EVERYTHING = ClusterEvent(EventResource.WILDCARD, Action.UPDATE, "Everything")


def changes_of_pod(
    old: PodInfo, new: PodInfo, resource: EventResource = EventResource.TARGET_POD
) -> list[ClusterEvent]:
    """Return the events for a change of a pod.

    Args:
        old: the previous state.
        new: the new state.
        resource: the kind of pod in the events: one in the queue, or one on a node.
    """
    actions = []
    if old.labels != new.labels:
        actions.append(Action.UPDATE_POD_LABEL)
    if old.needs is not new.needs:
        before, after = old.needs.requests, new.needs.requests
        if (
            after.cpu_milli < before.cpu_milli
            or after.memory_bytes < before.memory_bytes
            or after.ephemeral_bytes < before.ephemeral_bytes
            or any(after.get(name) < before.scalars[name] for name in before.scalars)
        ):
            actions.append(Action.UPDATE_POD_SCALE_DOWN)
        if old.needs.tolerations != new.needs.tolerations:
            actions.append(Action.UPDATE_POD_TOLERATION)
        if old.needs.gates and not new.needs.gates:
            actions.append(Action.UPDATE_POD_SCHEDULING_GATES_ELIMINATED)
    if new.counted.get("resourceClaims") and _generated(old) != _generated(new):
        actions.append(Action.UPDATE_POD_GENERATED_RESOURCE_CLAIM)
    if not actions:
        actions.append(Action.UPDATE)
    return [ClusterEvent(resource, action, f"{resource}{action.name}") for action in actions]


def _generated(pod: PodInfo) -> object:
    """Return the names of the ResourceClaims generated for a pod."""
    return (pod.pod.get("status") or {}).get("resourceClaimStatuses")


def change_of_object(kind: str, old: object | None, new: object | None) -> ClusterEvent | None:
    """Return the event for a change of another object; None if no plugin subscribes to it."""
    if kind not in _KINDS:
        return None
    action = Action.DELETE if new is None else Action.ADD if old is None else Action.UPDATE
    return ClusterEvent(_KINDS[kind], action, f"{kind}{action.name}")


_KINDS = {
    resource.value: resource
    for resource in (
        EventResource.COMPOSITE_POD_GROUP,
        EventResource.CSI_DRIVER,
        EventResource.CSI_NODE,
        EventResource.CSI_STORAGE_CAPACITY,
        EventResource.DEVICE_CLASS,
        EventResource.DEVICE_TAINT_RULE,
        EventResource.PERSISTENT_VOLUME,
        EventResource.PERSISTENT_VOLUME_CLAIM,
        EventResource.POD_GROUP,
        EventResource.RESOURCE_CLAIM,
        EventResource.RESOURCE_SLICE,
        EventResource.STORAGE_CLASS,
        EventResource.VOLUME_ATTACHMENT,
    )
}


def changes_of_node(old: NodeFacts, new: NodeFacts) -> list[ClusterEvent]:
    """Return the events for a change of a node; empty if no plugin subscribes to them."""
    actions = []
    if old.unschedulable != new.unschedulable or old.taints != new.taints:
        actions.append(Action.UPDATE_NODE_TAINT)
    if old.allocatable != new.allocatable:
        actions.append(Action.UPDATE_NODE_ALLOCATABLE)
    if old.labels != new.labels:
        actions.append(Action.UPDATE_NODE_LABEL)
    if old.images != new.images or _conditions(old) != _conditions(new):
        actions.append(Action.UPDATE_NODE_CONDITION)
    if old.node["metadata"].get("annotations") != new.node["metadata"].get("annotations"):
        actions.append(Action.UPDATE_NODE_ANNOTATION)
    if old.features != new.features:
        actions.append(Action.UPDATE_NODE_DECLARED_FEATURE)
    return [ClusterEvent(EventResource.NODE, action, f"Node{action.name}") for action in actions]


def _conditions(facts: NodeFacts) -> dict[str, str]:
    """Return the node's conditions without their timestamps, which each heartbeat changes."""
    status = facts.node.get("status") or {}
    return {condition["type"]: condition["status"] for condition in status.get("conditions") or ()}


@record(eq=False)
class Happening:
    """A cluster event with the old and the new object.

    Attributes:
        event: the kind of event.
        old, new: the object before and after.
        only_for: uid of the pod that it is about; empty if it is for all.
    """

    event: ClusterEvent
    old: object = None
    new: object = None
    only_for: str = ""


class InFlight:
    """The pods that are being scheduled, with all events since the beginning of their attempt.

    An event that would have moved a pod back into the queue must not be lost because the pod is
    just being tried: it is kept, and looked at if the attempt fails.

    Source: kubernetes pkg/scheduler/backend/queue/active_queue.go (``inFlightEvents``).
    """

    def __init__(self) -> None:
        # Pods in the order in which they were popped, each with the number of the first event
        # after that: the first entry is the smallest, so events before it can go.
        self._since: dict[str, int] = {}
        self._events: deque[Happening] = deque()
        self._first = 0

    def __len__(self) -> int:
        return len(self._since)

    def __contains__(self, uid: object) -> bool:
        return uid in self._since

    def add(self, uid: str) -> None:
        """Record that the scheduling of a pod begins."""
        assert uid not in self._since, f"pod {uid} was popped twice"
        self._since[uid] = self._first + len(self._events)

    def happened(self, happening: Happening) -> None:
        """Store an event for all pods that are being scheduled."""
        if self._since:
            self._events.append(happening)

    def events_for(self, uid: str) -> Iterator[Happening]:
        """Yield the events since the attempt for a pod began."""
        since = self._since.get(uid)
        if since is None:
            return
        for index in range(since - self._first, len(self._events)):
            happening = self._events[index]
            if happening.only_for in {"", uid}:
                yield happening

    def done(self, uid: str) -> None:
        """Record that the scheduling of a pod has ended; no error if it is unknown."""
        if self._since.pop(uid, None) is None:
            return
        needed = next(iter(self._since.values()), self._first + len(self._events))
        while self._first < needed:
            self._events.popleft()
            self._first += 1
