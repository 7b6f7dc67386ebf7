"""NodeUnschedulable: cordoned nodes take only pods that tolerate it.

Source: kubernetes pkg/scheduler/framework/plugins/nodeunschedulable/node_unschedulable.go.
"""

from collections.abc import Sequence
from typing import Final

from kactors.api.objects import Object
from kactors.api.placement import tolerates
from kactors.scheduler.framework.cluster_event import (
    Action,
    ClusterEvent,
    EventResource,
    Hint,
    PluginEvent,
)
from kactors.scheduler.framework.cycle_state import CycleState
from kactors.scheduler.framework.plugin import (
    Code,
    FilterPlugin,
    Status,
)
from kactors.scheduler.node_info import NodeFacts, NodeInfo
from kactors.scheduler.pod_info import PodInfo

TAINT: Final[Object] = {"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule"}


class NodeUnschedulable(FilterPlugin):
    """Rejects cordoned nodes, unless the pod tolerates them."""

    name = "NodeUnschedulable"

    REFUSED: Final = Status(
        Code.UNSCHEDULABLE_AND_UNRESOLVABLE, ("node(s) were unschedulable",), name
    )

    def filter(self, _state: CycleState, pod: PodInfo, node: NodeInfo, /) -> Status | None:
        """Reject the node if it is cordoned and the pod does not tolerate that."""
        if not node.known.unschedulable or tolerates_cordon(pod):
            return None
        return self.REFUSED

    def events_to_register(self) -> Sequence[PluginEvent]:
        """Subscribe to new and uncordoned nodes, and to added tolerations."""
        node = ClusterEvent(EventResource.NODE, Action.ADD | Action.UPDATE_NODE_TAINT)
        pod = ClusterEvent(EventResource.POD, Action.UPDATE_POD_TOLERATION)
        return (PluginEvent(node, _after_uncordon), PluginEvent(pod, _hint_after_new_tolerations))


def tolerates_cordon(pod: PodInfo) -> bool:
    """Return whether a pod may run on cordoned nodes."""
    return any(tolerates(toleration, TAINT) for toleration in pod.needs.tolerations)


def _after_uncordon(_pod: PodInfo, old: object, new: object) -> Hint:
    """Queue the pod if the node is new and schedulable, or was uncordoned."""
    if not isinstance(new, NodeFacts) or new.unschedulable:
        return Hint.SKIP
    was_closed = not isinstance(old, NodeFacts) or old.unschedulable
    return Hint.QUEUE if was_closed else Hint.SKIP


def _hint_after_new_tolerations(pod: PodInfo, _old: object, new: object) -> Hint:
    if not isinstance(new, PodInfo) or new.uid != pod.uid:
        return Hint.SKIP
    return Hint.QUEUE if tolerates_cordon(new) else Hint.SKIP
