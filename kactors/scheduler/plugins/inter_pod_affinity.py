"""InterPodAffinity: places pods near to or away from other pods.

Sources: kubernetes pkg/scheduler/framework/plugins/interpodaffinity (``filtering.go``,
``scoring.go``, ``plugin.go``).
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from kactors.api.objects import Object
from kactors.scheduler.framework.cluster_event import (
    Action,
    ClusterEvent,
    EventResource,
    Hint,
    PluginEvent,
)
from kactors.scheduler.framework.cycle_state import CycleState, Handle
from kactors.scheduler.framework.plugin import (
    MAX_NODE_SCORE,
    Code,
    FilterPlugin,
    PreFilterPlugin,
    PreScorePlugin,
    ScorePlugin,
    Status,
)
from kactors.scheduler.node_info import NodeFacts, NodeInfo
from kactors.scheduler.pod_info import PodInfo
from kactors.scheduler.requirements import AffinityTerm, WeightedTerm

PairCounts = dict[tuple[str, str], int]
"""The number of pods by topology pair (key and value of a node label); no zeros."""


class AffinityFilterState:
    """The counts that PreFilter prepares for the filter.

    Attributes:
        existing: pods that keep the incoming one away from a topology pair.
        affinity: pods that match the incoming one's affinity terms.
        anti_affinity: pods that match its anti-affinity terms.
    """

    __slots__ = ("affinity", "anti_affinity", "existing")

    def __init__(self) -> None:
        self.existing: PairCounts = {}
        self.affinity: PairCounts = {}
        self.anti_affinity: PairCounts = {}

    def clone(self) -> "AffinityFilterState":
        """Return a copy whose counts may change."""
        other = AffinityFilterState()
        other.existing = dict(self.existing)
        other.affinity = dict(self.affinity)
        other.anti_affinity = dict(self.anti_affinity)
        return other

    @staticmethod
    def count(counts: PairCounts, term: AffinityTerm, node: NodeInfo, sign: int) -> None:
        """Add a pod on a node to the count of one term."""
        value = node.known.labels.get(term.topology_key)
        if value is None:
            return
        pair = (term.topology_key, value)
        number = counts.get(pair, 0) + sign
        if number:
            counts[pair] = number
        else:
            del counts[pair]

    def existing_keys(self) -> dict[str, None]:
        """Return the topology keys in `existing`."""
        return dict.fromkeys(key for key, _ in self.existing)


class AffinityScoreState:
    """The weights that PreScore prepares for the scores.

    Attributes:
        weights: the weights by topology key, then by value.
    """

    __slots__ = ("weights",)

    def __init__(self) -> None:
        self.weights: dict[str, dict[str, int]] = {}

    def add(self, key: str, value: str, weight: int) -> None:
        """Add to the weight of a topology pair."""
        by_value = self.weights.setdefault(key, {})
        by_value[value] = by_value.get(value, 0) + weight


_SKIP = Status(Code.SKIP)
_PRE_FILTER: Final = "PreFilterInterPodAffinity"
_PRE_SCORE: Final = "PreScoreInterPodAffinity"


class InterPodAffinity(PreFilterPlugin, FilterPlugin, PreScorePlugin, ScorePlugin):
    """Rejects and scores nodes by the pods in the same topology domains.

    Attributes:
        hard_weight: the weight of required affinities of existing pods in scores.
        ignore_existing: whether existing pods' preferences do not count for pods that have none.
    """

    name = "InterPodAffinity"

    AFFINITY: Final = Status(
        Code.UNSCHEDULABLE_AND_UNRESOLVABLE, ("node(s) didn't match pod affinity rules",), name
    )
    ANTI_AFFINITY: Final = Status(
        Code.UNSCHEDULABLE, ("node(s) didn't match pod anti-affinity rules",), name
    )
    EXISTING: Final = Status(
        Code.UNSCHEDULABLE,
        ("node(s) didn't satisfy existing pods anti-affinity rules",),
        name,
    )

    def __init__(self, args: Object | None, handle: Handle) -> None:
        args = args or {}
        weight = args.get("hardPodAffinityWeight")
        self.hard_weight: int = 1 if weight is None else weight
        self.ignore_existing = bool(args.get("ignorePreferredTermsOfExistingPods"))
        self._handle = handle

    # -- filtering -------------------------------------------------------------------------

    def pre_filter(
        self, state: CycleState, pod: PodInfo, nodes: Sequence[NodeInfo], /
    ) -> Status | None:
        """Count the pods that affinity terms select, by topology pair; Skip if no term applies."""
        if state.shortcut is not None:
            make = state.shortcut.affinity_state(pod)
            if make is None:
                return _SKIP
            state.write_later(_PRE_FILTER, make)
            return None
        needs = pod.needs
        filtering = AffinityFilterState()
        for node in self._handle.cache.anti_affinity_nodes.values():
            for existing in node.pods_with_required_anti_affinity.values():
                self._count_existing(filtering, pod, existing, node, 1)
        for node in nodes if needs.affinity or needs.anti_affinity else ():
            for existing in node.pods.values():
                self._count_incoming(filtering, pod, existing, node, 1)
        if not (needs.affinity or needs.anti_affinity or filtering.existing):
            return _SKIP
        state.write(_PRE_FILTER, filtering)
        return None

    def add_pod(self, state: CycleState, pod: PodInfo, added: PodInfo, node: NodeInfo, /) -> None:
        """Add a pod to the counts."""
        self._update_counts(state, pod, added, node, 1)

    def remove_pod(
        self, state: CycleState, pod: PodInfo, removed: PodInfo, node: NodeInfo, /
    ) -> None:
        """Remove a pod from the counts."""
        self._update_counts(state, pod, removed, node, -1)

    def _update_counts(
        self, state: CycleState, pod: PodInfo, other: PodInfo, node: NodeInfo, sign: int
    ) -> None:
        filtering = state.read(_PRE_FILTER, AffinityFilterState)
        self._count_existing(filtering, pod, other, node, sign)
        self._count_incoming(filtering, pod, other, node, sign)

    def _count_existing(
        self,
        filtering: AffinityFilterState,
        pod: PodInfo,
        existing: PodInfo,
        node: NodeInfo,
        sign: int,
    ) -> None:
        """Count the anti-affinity terms of an existing pod that select the incoming one."""
        for term in existing.needs.anti_affinity:
            if self.means(term, pod):
                filtering.count(filtering.existing, term, node, sign)

    def _count_incoming(
        self,
        filtering: AffinityFilterState,
        pod: PodInfo,
        existing: PodInfo,
        node: NodeInfo,
        sign: int,
    ) -> None:
        """Count an existing pod that the incoming pod's terms select.

        For affinity, a pod counts only if it matches *all* terms.
        """
        needs = pod.needs
        if needs.affinity and all(self.means(term, existing) for term in needs.affinity):
            for term in needs.affinity:
                filtering.count(filtering.affinity, term, node, sign)
        for term in needs.anti_affinity:
            if self.means(term, existing):
                filtering.count(filtering.anti_affinity, term, node, sign)

    def filter(self, state: CycleState, pod: PodInfo, node: NodeInfo, /) -> Status | None:
        """Reject the node if affinity or anti-affinity terms are not satisfied."""
        filtering = state.read(_PRE_FILTER, AffinityFilterState)
        labels = node.known.labels
        if not self._satisfies_affinity(filtering, pod, labels):
            return self.AFFINITY
        for term in pod.needs.anti_affinity:
            value = labels.get(term.topology_key)
            if value is not None and filtering.anti_affinity.get((term.topology_key, value)):
                return self.ANTI_AFFINITY
        if any((key, labels.get(key)) in filtering.existing for key in filtering.existing_keys()):
            return self.EXISTING
        return None

    def _satisfies_affinity(
        self, filtering: AffinityFilterState, pod: PodInfo, labels: Mapping[str, str]
    ) -> bool:
        terms = pod.needs.affinity
        near = True
        for term in terms:
            value = labels.get(term.topology_key)
            if value is None:
                return False
            if not filtering.affinity.get((term.topology_key, value)):
                near = False
        if near:
            return True
        # The first pod of a group with affinity to itself has no matching pod yet.
        return not filtering.affinity and all(self.means(term, pod) for term in terms)

    # -- scoring ---------------------------------------------------------------------------

    def pre_score(
        self, state: CycleState, pod: PodInfo, _nodes: Sequence[NodeInfo], /
    ) -> Status | None:
        """Compute the weight of each topology pair; return Skip if no preferences apply."""
        needs = pod.needs
        prefers = bool(needs.preferred_affinity or needs.preferred_anti_affinity)
        if self.ignore_existing and not prefers:
            return _SKIP
        scoring = AffinityScoreState()
        nodes = self._handle.snapshot.nodes
        for node in nodes if prefers else self._handle.cache.affinity_nodes.values():
            pods = node.pods if prefers else node.pods_with_affinity
            for existing in pods.values():
                self._weigh(scoring, pod, existing, node.known.labels)
        if not scoring.weights:
            return _SKIP
        state.write(_PRE_SCORE, scoring)
        return None

    def _weigh(
        self,
        scoring: AffinityScoreState,
        pod: PodInfo,
        existing: PodInfo,
        labels: Mapping[str, str],
    ) -> None:
        """Add the preferences that an existing pod contributes."""
        needs, existing_needs = pod.needs, existing.needs
        required = (WeightedTerm(self.hard_weight, term) for term in existing_needs.affinity)
        self._add_term_scores(scoring, needs.preferred_affinity, existing, labels, 1)
        self._add_term_scores(scoring, needs.preferred_anti_affinity, existing, labels, -1)
        if self.hard_weight:
            self._add_term_scores(scoring, required, pod, labels, 1)
        self._add_term_scores(scoring, existing_needs.preferred_affinity, pod, labels, 1)
        self._add_term_scores(scoring, existing_needs.preferred_anti_affinity, pod, labels, -1)

    def _add_term_scores(
        self,
        scoring: AffinityScoreState,
        terms: Iterable[WeightedTerm],
        meant: PodInfo,
        labels: Mapping[str, str],
        sign: int,
    ) -> None:
        for term in terms:
            value = labels.get(term.term.topology_key)
            if value is not None and self.means(term.term, meant):
                scoring.add(term.term.topology_key, value, sign * term.weight)

    def score(self, state: CycleState, _pod: PodInfo, node: NodeInfo, /) -> int:
        """Return the sum of the weights of the node's topology pairs."""
        labels = node.known.labels
        weights = state.read(_PRE_SCORE, AffinityScoreState).weights
        return sum(
            by_value.get(labels[key], 0) for key, by_value in weights.items() if key in labels
        )

    def normalize_scores(
        self, _state: CycleState, _pod: PodInfo, _nodes: Sequence[NodeInfo], scores: list[int], /
    ) -> list[int]:
        """Scale the sums so that the largest becomes 100 and the smallest 0; 0 if all are equal."""
        largest, smallest = max(scores), min(scores)
        width = largest - smallest
        if not width:
            return [0] * len(scores)
        return [int(MAX_NODE_SCORE * ((score - smallest) / width)) for score in scores]

    # -- hints -----------------------------------------------------------------------------

    def events_to_register(self) -> Sequence[PluginEvent]:
        """Subscribe to changes of pods, and of nodes, which form the topology domains."""
        pods = Action.ADD | Action.UPDATE_POD_LABEL | Action.DELETE
        nodes = Action.ADD | Action.UPDATE_NODE_LABEL
        return (
            PluginEvent(ClusterEvent(EventResource.POD, pods), self._after_pod),
            PluginEvent(ClusterEvent(EventResource.NODE, nodes), _after_node),
        )

    def _after_pod(self, pod: PodInfo, old: object, new: object) -> Hint:
        """Queue the pod if a pod was added that it needs, or one removed that it avoids."""
        was = old if isinstance(old, PodInfo) else None
        is_now = new if isinstance(new, PodInfo) else None
        if was is not None and is_now is not None and is_now.uid == pod.uid:
            return Hint.QUEUE
        if any(version is not None and not version.has_place for version in (was, is_now)):
            return Hint.SKIP
        near, apart = pod.needs.affinity, pod.needs.anti_affinity
        # One pod must match all terms of affinity, but each term of anti-affinity counts alone.
        avoided = [term for term in apart if was is not None and self.means(term, was)]
        if is_now is not None:
            comes = self._means_all(near, is_now) and not self._means_all(near, was)
            goes = not all(self.means(term, is_now) for term in avoided)
            return Hint.QUEUE if comes or goes else Hint.SKIP
        theirs = () if was is None else was.needs.anti_affinity
        kept_away = any(self.means(term, pod) for term in theirs)
        return Hint.QUEUE if kept_away or avoided else Hint.SKIP

    def _means_all(self, terms: Sequence[AffinityTerm], pod: PodInfo | None) -> bool:
        """Return whether there are terms, and all of them select a pod."""
        return pod is not None and bool(terms) and all(self.means(term, pod) for term in terms)

    @property
    def namespace_version(self) -> int:
        """A number that changes whenever the labels of a namespace may have changed."""
        return self._handle.view.namespace_version

    def means(self, term: AffinityTerm, pod: PodInfo) -> bool:
        """Return whether a term selects a pod."""
        return term.matches(pod.namespace, pod.labels, self._handle.view.namespace_labels)


def _after_node(pod: PodInfo, old: object, new: object) -> Hint:
    """Queue the pod if a change of a node's topology labels may satisfy its terms."""
    if not isinstance(new, NodeFacts):
        return Hint.SKIP
    if not isinstance(old, NodeFacts):
        comes = any(term.topology_key in new.labels for term in pod.needs.affinity)
        return Hint.QUEUE if comes or pod.needs.anti_affinity else Hint.SKIP
    moved = [
        (term, old.labels.get(term.topology_key), new.labels.get(term.topology_key))
        for term in (*pod.needs.affinity, *pod.needs.anti_affinity)
    ]
    near = len(pod.needs.affinity)
    comes = any(after not in {None, before} for _, before, after in moved[:near])
    leaves = any(before not in {None, after} for _, before, after in moved[near:])
    return Hint.QUEUE if comes or leaves else Hint.SKIP
