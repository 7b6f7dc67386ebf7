"""NodeAffinity: a pod runs on the nodes that it selects."""

from collections.abc import Sequence
from typing import Final

from kactors.api.objects import Object
from kactors.api.placement import (
    PreferredSchedulingTerms,
    RequiredNodeAffinity,
)
from kactors.scheduler.framework.cluster_event import (
    Action,
    ClusterEvent,
    EventResource,
    Hint,
    PluginEvent,
)
from kactors.scheduler.framework.cycle_state import CycleState
from kactors.scheduler.framework.plugin import (
    MAX_NODE_SCORE,
    Code,
    FilterPlugin,
    NodeRestriction,
    PreFilterPlugin,
    PreScorePlugin,
    ScorePlugin,
    Status,
)
from kactors.scheduler.node_info import NodeFacts, NodeInfo
from kactors.scheduler.pod_info import PodInfo

_SKIP = Status(Code.SKIP)


class NodeAffinity(PreFilterPlugin, FilterPlugin, PreScorePlugin, ScorePlugin):
    """Rejects nodes that the pod's node selector and affinity exclude, and scores preferences.

    Attributes:
        added: ``addedAffinity``, which every pod of the profile has besides its own.
    """

    name = "NodeAffinity"

    REFUSED: Final = Status(
        Code.UNSCHEDULABLE_AND_UNRESOLVABLE,
        ("node(s) didn't match Pod's node affinity/selector",),
        name,
    )
    NOT_ADDED: Final = Status(
        Code.UNSCHEDULABLE_AND_UNRESOLVABLE,
        ("node(s) didn't match scheduler-enforced node affinity",),
        name,
    )
    CONFLICT: Final = Status(
        Code.UNSCHEDULABLE_AND_UNRESOLVABLE, ("pod affinity terms conflict",), name
    )

    def __init__(self, args: Object | None = None) -> None:
        as_pod = {"spec": {"affinity": {"nodeAffinity": (args or {}).get("addedAffinity")}}}
        self.added = RequiredNodeAffinity.of_pod(as_pod)
        self.added_preferences = PreferredSchedulingTerms.of_pod(as_pod)

    def pre_filter(
        self, _state: CycleState, pod: PodInfo, _nodes: Sequence[NodeInfo], /
    ) -> NodeRestriction | Status | None:
        """Return Skip without any requirement; restrict the nodes if all terms name some."""
        required = pod.needs.required_nodes
        if required.selector is None and required.labels.everything and not self.has_added:
            return _SKIP
        names = pinned_nodes(required)
        if names is None:
            return None
        return NodeRestriction(names) if names else self.CONFLICT

    def filter(self, _state: CycleState, pod: PodInfo, node: NodeInfo, /) -> Status | None:
        """Reject the node if the profile or the pod excludes it."""
        facts = node.known
        if self.has_added and not self.added.matches(facts.labels, facts.name):
            return self.NOT_ADDED
        if not pod.needs.required_nodes.matches(facts.labels, facts.name):
            return self.REFUSED
        return None

    @property
    def has_added(self) -> bool:
        """Return whether the profile adds a node affinity to all pods."""
        return self.added.selector is not None

    def pre_score(
        self, _state: CycleState, pod: PodInfo, _nodes: Sequence[NodeInfo], /
    ) -> Status | None:
        """Return Skip if the pod has no preferred node affinity, or an error if it is malformed."""
        if pod.needs.preferred_nodes.terms or self.added_preferences.terms:
            error = pod.needs.preferred_nodes.error
            return Status(Code.ERROR, (error,), self.name) if error else None
        return _SKIP

    def score(self, _state: CycleState, pod: PodInfo, node: NodeInfo, /) -> int:
        """Sum the weights of the preferences that the node meets."""
        facts = node.known
        return self.added_preferences.score(
            facts.labels, facts.name
        ) + pod.needs.preferred_nodes.score(facts.labels, facts.name)

    def normalize_scores(
        self, _state: CycleState, _pod: PodInfo, _nodes: Sequence[NodeInfo], scores: list[int], /
    ) -> list[int]:
        """Scale the scores so that the largest becomes 100."""
        return normalised(scores)

    def events_to_register(self) -> Sequence[PluginEvent]:
        """Subscribe to new nodes and changes of their labels."""
        node = ClusterEvent(EventResource.NODE, Action.ADD | Action.UPDATE_NODE_LABEL)
        return (PluginEvent(node, self._after_node),)

    def _after_node(self, pod: PodInfo, old: object, new: object) -> Hint:
        """Queue the pod if the node matches now and did not before."""
        if not isinstance(new, NodeFacts) or not self._matches_node(pod, new):
            return Hint.SKIP
        required = pod.needs.required_nodes
        was = isinstance(old, NodeFacts) and required.matches(old.labels, old.name)
        return Hint.SKIP if was else Hint.QUEUE

    def _matches_node(self, pod: PodInfo, facts: NodeFacts) -> bool:
        if self.has_added and not self.added.matches(facts.labels, facts.name):
            return False
        return pod.needs.required_nodes.matches(facts.labels, facts.name)


def pinned_nodes(required: RequiredNodeAffinity) -> frozenset[str] | None:
    """Return the nodes that a pod names, if each of its terms names some; otherwise None.

    The pods of a DaemonSet have such a requirement, so only one node has to be checked for each of
    them.
    """
    if required.selector is None or not required.selector.terms:
        return None
    names: frozenset[str] = frozenset()
    for term in required.selector.terms:
        of_term: frozenset[str] | None = None
        for requirement in term.names:
            if requirement.operator == "in":
                values = frozenset(requirement.values)
                of_term = values if of_term is None else of_term & values
        if of_term is None:
            return None
        names |= of_term
    return names


# Normalises counts to scores.
#
# Source: kubernetes pkg/scheduler/framework/plugins/helper/normalize_score.go.
def normalised(scores: list[int], *, reverse: bool = False) -> list[int]:
    """Scale so that the largest becomes 100; with ``reverse``, so that it becomes 0.

    Example:
        >>> normalised([1, 3]), normalised([1, 3], reverse=True), normalised([0, 0], reverse=True)
        ([33, 100], [67, 0], [100, 100])
    """
    largest = max(scores, default=0)
    if largest == 0:
        return [MAX_NODE_SCORE] * len(scores) if reverse else scores
    scaled = [MAX_NODE_SCORE * score // largest for score in scores]
    return [MAX_NODE_SCORE - score for score in scaled] if reverse else scaled
