"""NodeDeclaredFeatures: a pod that needs a feature runs where the kubelet declares it.

Source: kubernetes pkg/scheduler/framework/plugins/nodedeclaredfeatures/nodedeclaredfeatures.go.
"""

from collections.abc import Sequence
from typing import Final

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
    PreFilterPlugin,
    Status,
)
from kactors.scheduler.node_info import NodeFacts, NodeInfo
from kactors.scheduler.pod_info import PodInfo

_SKIP = Status(Code.SKIP)


class NodeDeclaredFeatures(PreFilterPlugin, FilterPlugin):
    """Rejects nodes that lack a feature which the pod needs."""

    name = "NodeDeclaredFeatures"

    REFUSED: Final = Status(
        Code.UNSCHEDULABLE_AND_UNRESOLVABLE,
        ("node(s) didn't match Pod's required features",),
        name,
    )

    def pre_filter(
        self, _state: CycleState, pod: PodInfo, _nodes: Sequence[NodeInfo], /
    ) -> Status | None:
        """Return Skip for pods that require no feature."""
        return None if pod.needs.features else _SKIP

    def filter(self, _state: CycleState, pod: PodInfo, node: NodeInfo, /) -> Status | None:
        """Reject the node unless it declares all required features."""
        return None if pod.needs.features <= node.known.features else self.REFUSED

    def events_to_register(self) -> Sequence[PluginEvent]:
        """Subscribe to new nodes, and to changes of declared and of required features."""
        node = ClusterEvent(EventResource.NODE, Action.ADD | Action.UPDATE_NODE_DECLARED_FEATURE)
        pod = ClusterEvent(EventResource.POD, Action.UPDATE)
        return (
            PluginEvent(node, _hint_after_new_features),
            PluginEvent(pod, _hint_after_new_needs),
        )


def _hint_after_new_features(_pod: PodInfo, old: object, new: object) -> Hint:
    same = (
        isinstance(old, NodeFacts) and isinstance(new, NodeFacts) and old.features == new.features
    )
    return Hint.SKIP if same else Hint.QUEUE


def _hint_after_new_needs(pod: PodInfo, old: object, new: object) -> Hint:
    if not isinstance(old, PodInfo) or not isinstance(new, PodInfo) or new.uid != pod.uid:
        return Hint.SKIP
    return Hint.SKIP if old.needs.features == new.needs.features else Hint.QUEUE
