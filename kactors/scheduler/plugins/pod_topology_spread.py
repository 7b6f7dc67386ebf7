"""PodTopologySpread: distributes similar pods evenly over topology domains such as zones.

Sources: kubernetes pkg/scheduler/framework/plugins/podtopologyspread (``common.go``,
``filtering.go``, ``scoring.go``, ``plugin.go``).
"""

import math
from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from kactors.api.labels import NOTHING, LabelSelector
from kactors.api.objects import Object
from kactors.api.placement import find_untolerated
from kactors.interpreter import classes
from kactors.scheduler.cluster_view import ClusterView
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
from kactors.scheduler.requirements import (
    HOSTNAME,
    SYSTEM_DEFAULTS,
    SpreadConstraint,
    constraints_of,
)

# Topology spread constraints with the selectors that they have for one pod.
#
# Source: kubernetes pkg/scheduler/framework/plugins/podtopologyspread/common.go.


@classes.frozen(eq=False)
class SpreadRule:
    """A topology spread constraint as it applies to one pod.

    Attributes:
        constraint: the parsed constraint.
        selector: the selector of the counted pods.
    """

    constraint: SpreadConstraint
    selector: LabelSelector

    def includes(self, pod: PodInfo, node: NodeInfo) -> bool:
        """Return whether pods on a node are counted, according to the node inclusion policies."""
        constraint, facts = self.constraint, node.known
        if constraint.honour_affinity and not pod.needs.required_nodes.matches(
            facts.labels, facts.name
        ):
            return False
        return not (
            constraint.honour_taints
            and find_untolerated(facts.taints, pod.needs.tolerations) is not None
        )

    def counts(self, pod: PodInfo) -> bool:
        """Return whether a pod in the same namespace is counted."""
        selector = self.selector
        return not (pod.terminating or selector.everything) and selector.matches(pod.labels)

    def count(self, node: NodeInfo, namespace: str) -> int:
        """Return the number of counted pods on a node; 0 for an empty selector."""
        if not node.pods or self.selector.everything:
            return 0
        return sum(
            1 for pod in node.pods.values() if pod.namespace == namespace and self.counts(pod)
        )


def rules_of(
    pod: PodInfo, defaults: Sequence[SpreadConstraint], view: ClusterView, *, hard: bool
) -> tuple[SpreadRule, ...]:
    """Return a pod's own hard or soft constraints, or the defaults if it has no constraints."""
    own = pod.needs.spread
    if own:
        return tuple(
            SpreadRule(constraint, constraint.selector_for(pod.labels))
            for constraint in own
            if constraint.hard is hard
        )
    wanted = [default for default in defaults if default.hard is hard]
    if not wanted:
        return ()
    selector = view.default_selector(pod)
    return (
        ()
        if selector is NOTHING
        else tuple(SpreadRule(constraint, selector) for constraint in wanted)
    )


_SKIP = Status(Code.SKIP)
_PRE_FILTER: Final = "PreFilterPodTopologySpread"
_PRE_SCORE: Final = "PreScorePodTopologySpread"


class PodTopologySpread(PreFilterPlugin, FilterPlugin, PreScorePlugin, ScorePlugin):
    """Rejects nodes that would violate hard constraints, and scores soft ones.

    Attributes:
        defaults: the constraints of pods that have none of their own.
        system_defaults: whether these are upstream's.
    """

    name = "PodTopologySpread"

    CROWDED: Final = Status(
        Code.UNSCHEDULABLE, ("node(s) didn't match pod topology spread constraints",), name
    )
    NO_DOMAIN: Final = Status(
        Code.UNSCHEDULABLE_AND_UNRESOLVABLE,
        ("node(s) didn't match pod topology spread constraints (missing required label)",),
        name,
    )

    def __init__(self, args: Object | None, handle: Handle) -> None:
        args = args or {}
        self.system_defaults = (args.get("defaultingType") or "System") == "System"
        self.defaults = (
            SYSTEM_DEFAULTS
            if self.system_defaults
            else constraints_of({"topologySpreadConstraints": args.get("defaultConstraints")})
        )
        self._has_hard_defaults = any(default.hard for default in self.defaults)
        self._has_soft_defaults = any(not default.hard for default in self.defaults)
        self._handle = handle

    @property
    def view(self) -> ClusterView:
        """The objects from which default constraints take their selectors."""
        return self._handle.view

    def has_defaults(self, *, hard: bool) -> bool:
        """Return whether there are hard, or soft, default constraints."""
        return self._has_hard_defaults if hard else self._has_soft_defaults

    def rules(self, pod: PodInfo, *, hard: bool) -> tuple[SpreadRule, ...]:
        """Return the hard, or soft, constraints that apply to a pod."""
        return rules_of(pod, self.defaults, self.view, hard=hard)

    def requires_all_keys(self, pod: PodInfo) -> bool:
        """Return whether nodes without one of the topology keys are excluded from scoring.

        They need not if only the system's default constraints apply: in a cluster without zones,
        hosts still count.
        """
        return bool(pod.needs.spread) or not self.system_defaults

    # -- filtering -------------------------------------------------------------------------

    def pre_filter(
        self, state: CycleState, pod: PodInfo, nodes: Sequence[NodeInfo], /
    ) -> Status | None:
        """Count the matching pods in each domain; return Skip without hard constraints."""
        if state.shortcut is not None:
            make = state.shortcut.spread_state(pod)
            if make is None:
                return _SKIP
            state.write_later(_PRE_FILTER, make)
            return None
        rules = self.rules(pod, hard=True)
        if not rules:
            return _SKIP
        counts = [ValueCounts() for _ in rules]
        for node in nodes:
            labels = node.known.labels
            if not _has_all_keys(labels, rules):
                continue
            for rule, counted in zip(rules, counts, strict=True):
                if rule.includes(pod, node):
                    domain = labels[rule.constraint.topology_key]
                    counted.add(domain, rule.count(node, pod.namespace))
        state.write(_PRE_FILTER, FilterState(rules, counts))
        return None

    def add_pod(self, state: CycleState, pod: PodInfo, added: PodInfo, node: NodeInfo, /) -> None:
        """Add a pod to the counts again, because it is not preempted after all."""
        self._update_counts(state, pod, added, node, 1)

    def remove_pod(
        self, state: CycleState, pod: PodInfo, removed: PodInfo, node: NodeInfo, /
    ) -> None:
        """Remove a pod that may be preempted from the counts."""
        self._update_counts(state, pod, removed, node, -1)

    def _update_counts(
        self, state: CycleState, pod: PodInfo, other: PodInfo, node: NodeInfo, sign: int
    ) -> None:
        filtering = state.read(_PRE_FILTER, FilterState)
        labels = node.known.labels
        if other.namespace != pod.namespace or not _has_all_keys(labels, filtering.rules):
            return
        for rule, counted in zip(filtering.rules, filtering.counts, strict=True):
            if rule.selector.matches(other.labels) and rule.includes(pod, node):
                counted.add(labels[rule.constraint.topology_key], sign)

    def filter(self, state: CycleState, pod: PodInfo, node: NodeInfo, /) -> Status | None:
        """Reject the node if the skew of a domain would exceed the maximum."""
        filtering = state.read(_PRE_FILTER, FilterState)
        labels = node.known.labels
        for rule, counted in zip(filtering.rules, filtering.counts, strict=True):
            constraint = rule.constraint
            domain = labels.get(constraint.topology_key)
            if domain is None:
                return self.NO_DOMAIN
            own = 1 if rule.selector.matches(pod.labels) else 0
            least = counted.least(constraint.min_domains)
            if counted.get(domain) + own - least > constraint.max_skew:
                return self.CROWDED
        return None

    # -- scoring ---------------------------------------------------------------------------

    def pre_score(
        self, state: CycleState, pod: PodInfo, nodes: Sequence[NodeInfo], /
    ) -> Status | None:
        """Count the matching pods in the domains of feasible nodes; Skip if nothing is scored."""
        rules = self.rules(pod, hard=False)
        if not rules:
            return _SKIP
        require_all = self.requires_all_keys(pod)
        scoring = ScoreState(rules)
        for node in nodes:
            labels = node.known.labels
            if require_all and not _has_all_keys(labels, rules):
                scoring.ignored.add(node.name)
            else:
                scoring.see(labels)
        hosts = len(nodes) - len(scoring.ignored)
        scoring.weights = [
            topology_weight(hosts if rule.constraint.topology_key == HOSTNAME else len(domains))
            for rule, domains in zip(rules, scoring.counts, strict=True)
        ]
        for node in self._handle.snapshot.nodes:
            labels = node.known.labels
            if require_all and not _has_all_keys(labels, rules):
                continue
            for rule, domains in zip(rules, scoring.counts, strict=True):
                domain = labels.get(rule.constraint.topology_key, "")
                if domain in domains and rule.includes(pod, node):
                    domains[domain] += rule.count(node, pod.namespace)
        state.write(_PRE_SCORE, scoring)
        return None

    def score(self, state: CycleState, pod: PodInfo, node: NodeInfo, /) -> int:
        """Return the number of matching pods in the node's domains, weighted; less is better."""
        scoring = state.read(_PRE_SCORE, ScoreState)
        if node.name in scoring.ignored:
            return 0
        labels = node.known.labels
        score = 0.0
        for rule, domains, weight in zip(
            scoring.rules, scoring.counts, scoring.weights, strict=True
        ):
            constraint = rule.constraint
            domain = labels.get(constraint.topology_key)
            if domain is None:
                continue
            if constraint.topology_key == HOSTNAME:
                count = rule.count(node, pod.namespace)
            else:
                count = domains[domain]
            score += count * weight + (constraint.max_skew - 1)
        return nearest(score)

    def normalize_scores(
        self, state: CycleState, _pod: PodInfo, nodes: Sequence[NodeInfo], scores: list[int], /
    ) -> list[int]:
        """Scale the scores so that the fewest pods give 100; excluded nodes get 0."""
        ignored = state.read(_PRE_SCORE, ScoreState).ignored
        seen = [
            score for node, score in zip(nodes, scores, strict=True) if node.name not in ignored
        ]
        largest, smallest = max(seen, default=0), min(seen, default=0)
        return [
            0
            if node.name in ignored
            else MAX_NODE_SCORE
            if largest == 0
            else MAX_NODE_SCORE * (largest + smallest - score) // largest
            for node, score in zip(nodes, scores, strict=True)
        ]

    # -- hints -----------------------------------------------------------------------------

    def events_to_register(self) -> Sequence[PluginEvent]:
        """Subscribe to changes of pods and of nodes."""
        pods = Action.ADD | Action.UPDATE_POD_LABEL | Action.UPDATE_POD_TOLERATION | Action.DELETE
        nodes = Action.ADD | Action.DELETE | Action.UPDATE_NODE_LABEL | Action.UPDATE_NODE_TAINT
        return (
            PluginEvent(ClusterEvent(EventResource.POD, pods), self._after_pod),
            PluginEvent(ClusterEvent(EventResource.NODE, nodes), self._after_node),
        )

    def _after_pod(self, pod: PodInfo, old: object, new: object) -> Hint:
        """Queue the pod if a counted pod was added or removed, or a change affects the counts."""
        was = old if isinstance(old, PodInfo) else None
        is_now = new if isinstance(new, PodInfo) else None
        if any(version is not None and not _is_involved(version, pod) for version in (was, is_now)):
            return Hint.SKIP
        rules = self.rules(pod, hard=True)
        if was is None or is_now is None:
            known_pod = was or is_now
            counted = known_pod is not None and any(
                rule.selector.matches(known_pod.labels) for rule in rules
            )
            return Hint.QUEUE if counted else Hint.SKIP
        heeds_taints = any(rule.constraint.honour_taints for rule in rules)
        if (
            is_now.uid == pod.uid
            and heeds_taints
            and was.needs.tolerations != is_now.needs.tolerations
        ):
            return Hint.QUEUE
        changed = was.labels != is_now.labels and any(
            rule.selector.matches(was.labels) != rule.selector.matches(is_now.labels)
            for rule in rules
        )
        return Hint.QUEUE if changed else Hint.SKIP

    def _after_node(self, pod: PodInfo, old: object, new: object) -> Hint:
        """Queue the pod if a node with all topology keys was added, removed or relabelled."""
        rules = self.rules(pod, hard=True)
        was = old if isinstance(old, NodeFacts) and _has_all_keys(old.labels, rules) else None
        is_now = new if isinstance(new, NodeFacts) and _has_all_keys(new.labels, rules) else None
        if was is None or is_now is None:
            return Hint.SKIP if was is is_now else Hint.QUEUE
        changed = was.taints != is_now.taints or any(
            was.labels[rule.constraint.topology_key] != is_now.labels[rule.constraint.topology_key]
            for rule in rules
        )
        return Hint.QUEUE if changed else Hint.SKIP


def _is_involved(other: PodInfo, pod: PodInfo) -> bool:
    """Return whether a change of ``other`` may affect the constraints of ``pod``."""
    return other.uid == pod.uid or (other.has_place and other.namespace == pod.namespace)


def _has_all_keys(labels: Mapping[str, str], rules: Iterable[SpreadRule]) -> bool:
    return all(rule.constraint.topology_key in labels for rule in rules)


def topology_weight(domains: int) -> float:
    """Return the weight of a constraint, which grows with the number of its domains."""
    return math.log(domains + 2)


def nearest(score: float) -> int:
    """Round half away from zero; ``score`` must not be negative."""
    whole = int(score)
    return whole + 1 if score - whole >= 0.5 else whole


class ValueCounts:
    """The number of matching pods in each domain, and the minimum."""

    __slots__ = ("_by_domain", "_least")

    def __init__(self, by_domain: Mapping[str, int] | None = None) -> None:
        self._by_domain = dict(by_domain or {})
        self._least: int | None = None

    def add(self, domain: str, count: int) -> None:
        """Add to the count of a domain, and create it if necessary, even with 0."""
        self._by_domain[domain] = self._by_domain.get(domain, 0) + count
        self._least = None

    def get(self, domain: str) -> int:
        """Return the count of a domain."""
        return self._by_domain.get(domain, 0)

    def least(self, min_domains: int) -> int:
        """Return the smallest count; 0 if there are fewer than ``min_domains``."""
        if len(self._by_domain) < min_domains:
            return 0
        if self._least is None:
            self._least = min(self._by_domain.values())
        return self._least

    def copy(self) -> "ValueCounts":
        """Return a copy."""
        return ValueCounts(self._by_domain)


class FilterState:
    """The counts that PreFilter prepares for the filter.

    Attributes:
        rules: the hard constraints.
        counts: for each of them the counts, by domain.
    """

    def __init__(self, rules: tuple[SpreadRule, ...], counts: list[ValueCounts]) -> None:
        self.rules = rules
        self.counts = counts

    def clone(self) -> "FilterState":
        """Return a copy whose counts may change."""
        return FilterState(self.rules, [count.copy() for count in self.counts])


class ScoreState:
    """The weights that PreScore prepares for the scores.

    Attributes:
        rules: the soft constraints.
        counts: for each of them the counts, the domains of feasible nodes; none for hosts, which
            are counted
            when they are scored.
        ignored: names of nodes that are not scored.
        weights: the weights of each constraint.
    """

    def __init__(self, rules: tuple[SpreadRule, ...]) -> None:
        self.rules = rules
        self.counts: list[dict[str, int]] = [{} for _ in rules]
        self.ignored: set[str] = set()
        self.weights: list[float] = []

    def see(self, labels: Mapping[str, str]) -> None:
        """Add the domains of a feasible node; a missing label counts as the domain ''."""
        for rule, domains in zip(self.rules, self.counts, strict=True):
            key = rule.constraint.topology_key
            if key != HOSTNAME:
                domains.setdefault(labels.get(key, ""), 0)
