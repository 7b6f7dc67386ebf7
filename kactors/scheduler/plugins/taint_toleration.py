"""TaintToleration: taints keep pods away; those that only prefer to, by the score.

Source: kubernetes pkg/scheduler/framework/plugins/tainttoleration/taint_toleration.go.
"""

from collections.abc import Iterable, Sequence
from typing import Final

from kactors.api.objects import Object
from kactors.api.placement import (
    PREFER_NO_SCHEDULE,
    find_untolerated,
    tolerates,
)
from kactors.interpreter import classes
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
    PreScorePlugin,
    ScorePlugin,
    Status,
)
from kactors.scheduler.node_info import NodeFacts, NodeInfo
from kactors.scheduler.plugins.node_affinity import normalised
from kactors.scheduler.pod_info import PodInfo


@classes.frozen
class _PreScore:
    tolerations: tuple[Object, ...]


class TaintToleration(FilterPlugin, PreScorePlugin, ScorePlugin):
    """Rejects nodes with untolerated taints; scores by untolerated PreferNoSchedule taints."""

    name = "TaintToleration"

    REFUSED: Final = Status(
        Code.UNSCHEDULABLE_AND_UNRESOLVABLE, ("node(s) had untolerated taint(s)",), name
    )

    def filter(self, _state: CycleState, pod: PodInfo, node: NodeInfo, /) -> Status | None:
        """Reject the node for its first untolerated taint with effect NoSchedule or NoExecute."""
        taint = find_untolerated(node.known.taints, pod.needs.tolerations)
        return None if taint is None else self.REFUSED

    def pre_score(
        self, state: CycleState, pod: PodInfo, _nodes: Sequence[NodeInfo], /
    ) -> Status | None:
        """Select the tolerations that apply to PreferNoSchedule taints."""
        state.write(self.name, _PreScore(soft_tolerations(pod)))
        return None

    def score(self, state: CycleState, _pod: PodInfo, node: NodeInfo, /) -> int:
        """Return the number of untolerated PreferNoSchedule taints."""
        return intolerable_count(node.known.taints, state.read(self.name, _PreScore).tolerations)

    def normalize_scores(
        self, _state: CycleState, _pod: PodInfo, _nodes: Sequence[NodeInfo], scores: list[int], /
    ) -> list[int]:
        """Give the node with the fewest untolerated taints the highest score."""
        return normalised(scores, reverse=True)

    def events_to_register(self) -> Sequence[PluginEvent]:
        """Subscribe to new nodes, changed taints and added tolerations."""
        node = ClusterEvent(EventResource.NODE, Action.ADD | Action.UPDATE_NODE_TAINT)
        pod = ClusterEvent(EventResource.POD, Action.UPDATE_POD_TOLERATION)
        return (PluginEvent(node, _after_node), PluginEvent(pod, _hint_after_pod_change))


def soft_tolerations(pod: PodInfo) -> tuple[Object, ...]:
    """Return the tolerations that apply to PreferNoSchedule taints."""
    return tuple(
        toleration
        for toleration in pod.needs.tolerations
        if not toleration.get("effect") or toleration["effect"] == PREFER_NO_SCHEDULE
    )


def intolerable_count(taints: Iterable[Object], tolerations: Sequence[Object]) -> int:
    """Return the number of untolerated PreferNoSchedule taints."""
    return sum(
        1
        for taint in taints
        if taint.get("effect") == PREFER_NO_SCHEDULE
        and not any(tolerates(toleration, taint) for toleration in tolerations)
    )


def _after_node(pod: PodInfo, old: object, new: object) -> Hint:
    """Queue the pod if it tolerates the node's changed taints."""
    if not isinstance(new, NodeFacts):
        return Hint.SKIP
    tolerations = pod.needs.tolerations
    was_tainted = not isinstance(old, NodeFacts) or (
        find_untolerated(old.taints, tolerations) is not None
    )
    is_tainted = find_untolerated(new.taints, tolerations) is not None
    return Hint.QUEUE if was_tainted and not is_tainted else Hint.SKIP


def _hint_after_pod_change(pod: PodInfo, _old: object, new: object) -> Hint:
    return Hint.QUEUE if isinstance(new, PodInfo) and new.uid == pod.uid else Hint.SKIP
