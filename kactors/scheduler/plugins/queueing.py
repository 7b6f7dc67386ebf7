"""SchedulingGates, PrioritySort and DefaultBinder."""

from collections.abc import Sequence
from typing import Any

from kactors.scheduler.effects import BindPod, Effect, PodName
from kactors.scheduler.framework.cluster_event import (
    Action,
    ClusterEvent,
    EventResource,
    Hint,
    PluginEvent,
)
from kactors.scheduler.framework.cycle_state import CycleState
from kactors.scheduler.framework.plugin import (
    BindPlugin,
    Code,
    PreEnqueuePlugin,
    QueueSortPlugin,
    Status,
)
from kactors.scheduler.pod_info import PodInfo
lazy from kactors.scheduler.queue.nominator import QueuedPod


class SchedulingGates(PreEnqueuePlugin):
    """Keeps pods out of the queue until all of their scheduling gates are removed."""

    name = "SchedulingGates"

    def pre_enqueue(self, pod: PodInfo, /) -> Status | None:
        """Reject pods with scheduling gates."""
        gates = pod.needs.gates
        if not gates:
            return None
        reason = f"waiting for scheduling gates: [{' '.join(gates)}]"
        return Status(Code.UNSCHEDULABLE_AND_UNRESOLVABLE, (reason,), self.name)

    def events_to_register(self) -> Sequence[PluginEvent]:
        """Subscribe to the removal of scheduling gates."""
        event = ClusterEvent(EventResource.POD, Action.UPDATE_POD_SCHEDULING_GATES_ELIMINATED)
        return (PluginEvent(event, _hint_after_gates_removed),)


def _hint_after_gates_removed(pod: PodInfo, _old: object, new: object) -> Hint:
    if not isinstance(new, PodInfo) or new.uid != pod.uid:
        return Hint.SKIP
    return Hint.SKIP if new.needs.gates else Hint.QUEUE


class PrioritySort(QueueSortPlugin):
    """Orders pods by priority, then by the time at which they were queued.

    Source: kubernetes pkg/scheduler/framework/plugins/queuesort/priority_sort.go.
    """

    name = "PrioritySort"

    def sort_key(self, queued: "QueuedPod", /) -> tuple[Any, ...]:
        """Return a key that sorts pods by priority, then by their time in the queue."""
        return (-queued.pod.needs.priority, queued.timestamp_ns)


class DefaultBinder(BindPlugin):
    """Binds a pod by a request to the API server.

    Source: kubernetes pkg/scheduler/framework/plugins/defaultbinder/default_binder.go.
    """

    name = "DefaultBinder"

    def bind(self, _state: CycleState, pod: PodInfo, node: str, /) -> Sequence[Effect] | Status:
        """Return the effect that binds the pod."""
        return (BindPod(PodName(pod.namespace, pod.name, pod.uid), node),)
