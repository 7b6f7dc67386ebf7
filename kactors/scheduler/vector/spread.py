"""PodTopologySpread for all nodes at once, with counts that are reused for similar pods."""

from collections.abc import Iterator, Sequence
from typing import Final

import numpy as np
from numpy.typing import NDArray

from kactors.scheduler.cache import Cache
from kactors.scheduler.label_index import SelectorIndex
from kactors.scheduler.node_info import NodeInfo
from kactors.scheduler.plugins.pod_topology_spread import (
    FilterState,
    PodTopologySpread,
    SpreadRule,
    ValueCounts,
    topology_weight,
)
from kactors.scheduler.pod_info import PodInfo
from kactors.scheduler.requirements import HOSTNAME
from kactors.scheduler.vector.columns import Rearrangement, Rows
from kactors.scheduler.vector.node_masks import NodeMasks
from kactors.scheduler.vector.topology import DomainCounts, MatchCounts, TopologyColumn

Mask = NDArray[np.bool_]
#: Why a node will not do, by number.
OBJECTIONS: Final = (None, PodTopologySpread.NO_DOMAIN, PodTopologySpread.CROWDED)


class SpreadTopology:
    """The topology columns and counts that several signatures share.

    Columns and masks are valid until nodes are added or removed, or change in the respective
    labels; counts stay valid.

    Attributes:
        nodes: the node of each row.
        masks: the masks of nodes that suit parts of a pod's spec.
    """

    def __init__(self, nodes: Sequence[NodeInfo], cache: Cache) -> None:
        self.nodes = nodes
        self._cache = cache
        self._columns: dict[str, TopologyColumn] = {}
        self.masks = NodeMasks(nodes, self.column)
        self._matches: dict[tuple[str, object], MatchCounts] = {}
        self._selectors: SelectorIndex[MatchCounts] = SelectorIndex()

    def column(self, key: str) -> TopologyColumn:
        """Return the domains of a topology key."""
        column = self._columns.get(key)
        if column is None:
            column = self._columns[key] = TopologyColumn(key, self.nodes)
        return column

    def matches(self, namespace: str, rule: SpreadRule) -> MatchCounts:
        """Return the number of pods that match a constraint, for each row."""
        key = (namespace, rule.selector)
        matches = self._matches.get(key)
        if matches is None:
            matches = self._matches[key] = MatchCounts(
                namespace,
                rule.selector,
                len(self.nodes),
                self._cache.candidates((namespace,), rule.selector),
            )
            self._selectors.add((namespace,), rule.selector, matches)
        return matches

    def changed(self, node: NodeInfo) -> "SpreadTopology":
        """Return a topology with the same counts after a change of one node's labels."""
        other = SpreadTopology(self.nodes, self._cache)
        other._matches, other._selectors = self._matches, self._selectors
        other._columns = {key: column.changed(node) for key, column in self._columns.items()}
        other.masks.taints = self.masks.taints.changed(node) if self.masks.taints else None
        return other

    def rebuilt(self, change: Rearrangement) -> "SpreadTopology":
        """Return a topology with the same counts after nodes were added, removed or changed."""
        other = SpreadTopology(change.nodes, self._cache)
        other._matches, other._selectors = self._matches, self._selectors
        other._columns = {key: column.rearranged(change) for key, column in self._columns.items()}
        if self.masks.taints is not None:
            other.masks.taints = self.masks.taints.rearranged(change)
        for matches in self._matches.values():
            matches.rearrange(change, matches.count)
        return other

    def change(self, pod: PodInfo, row: int, sign: int) -> None:
        """Record that a pod was added to or removed from a row."""
        for matches in self._selectors.around(pod.namespace, pod.labels):
            matches.change(pod, row, sign)

    def __len__(self) -> int:
        """Return the number of selectors whose pods are counted."""
        return len(self._matches)


class SpreadCounts:
    """The hard or soft constraints of pods with equal requirements, with their counts."""

    def __init__(
        self,
        pod: PodInfo,
        rules: Sequence[SpreadRule],
        topology: SpreadTopology,
        *,
        require_all: bool,
    ) -> None:
        """Prepare the counts of a pod's constraints.

        Args:
            topology: the shared columns and counts.
            require_all: whether to exclude nodes that lack one of the topology keys.
        """
        self.rules = tuple(rules)
        self._matches = [topology.matches(pod.namespace, rule) for rule in rules]
        columns = [topology.column(rule.constraint.topology_key) for rule in rules]
        self._all_keys: Mask | None = None
        if require_all and not all(column.complete for column in columns):
            self._all_keys = np.logical_and.reduce([column.domain > 0 for column in columns])
        self._domains = [
            DomainCounts(column, matches, self._included(pod, rule, topology))
            for rule, column, matches in zip(rules, columns, self._matches, strict=True)
        ]
        self._own: dict[tuple[tuple[str, str], ...], tuple[int, ...]] = {}

    def _included(self, pod: PodInfo, rule: SpreadRule, topology: SpreadTopology) -> Mask:
        """Return the rows whose pods are counted for a constraint."""
        mask = np.ones(len(topology.nodes), bool) if self._all_keys is None else self._all_keys
        if rule.constraint.honour_affinity:
            mask = mask & topology.masks.selected(pod)
        if rule.constraint.honour_taints:
            mask = mask & topology.masks.tolerated(pod)
        return mask

    # -- hard constraints ------------------------------------------------------------------

    def feasible(self, pod: PodInfo, feasible: Mask) -> Mask:
        """Return which of the feasible rows remain."""
        own = self._own_matches(pod)
        result = feasible
        for rule, domains, own_count in zip(self.rules, self._domains, own, strict=True):
            domains.refresh()
            constraint = rule.constraint
            least = domains.least(constraint.min_domains)
            open_domains = domains.counts <= constraint.max_skew - own_count + least
            open_domains[0] = False
            if not open_domains[1:].all() or not domains.column.complete:
                result = result & open_domains[domains.column.domain]
        return result

    def objections(self, pod: PodInfo) -> NDArray[np.int8]:
        """Return for each row the index of the plugin's objection in `OBJECTIONS`; 0 for none."""
        reasons: NDArray[np.int8] | None = None
        own = self._own_matches(pod)
        for rule, domains, own_count in zip(self.rules, self._domains, own, strict=True):
            domains.refresh()
            constraint, domain = rule.constraint, domains.column.domain
            limit = constraint.max_skew - own_count + domains.least(constraint.min_domains)
            by_domain = np.where(domains.counts > limit, 2, 0).astype(np.int8)
            by_domain[0] = 1
            reasons = (
                by_domain[domain]
                if reasons is None
                else np.where(reasons == 0, by_domain[domain], reasons)
            )
        assert reasons is not None, "constraints without a constraint"
        return reasons

    def constraints(self, pod: PodInfo) -> Iterator[tuple[SpreadRule, DomainCounts, int]]:
        """Yield each constraint with its counts, and 1 if it also selects the pod itself."""
        yield from zip(self.rules, self._domains, self._own_matches(pod), strict=True)

    def filter_state(self) -> FilterState:
        """Return the counts as the plain plugin's PreFilter would compute them."""
        return FilterState(self.rules, [ValueCounts(domain.by_value()) for domain in self._domains])

    def _own_matches(self, pod: PodInfo) -> tuple[int, ...]:
        key = tuple(pod.labels.items())
        matches = self._own.get(key)
        if matches is None:
            if len(self._own) >= 1000:
                self._own.clear()
            matches = self._own[key] = tuple(
                int(rule.selector.matches(pod.labels)) for rule in self.rules
            )
        return matches

    # -- soft constraints ------------------------------------------------------------------

    def scores(self, rows: Rows | slice) -> NDArray[np.int64]:
        """Return the normalised scores of the feasible rows."""
        scored: Mask | None = None
        if self._all_keys is not None:
            scored = self._all_keys[rows]
            if scored.all():
                scored = None
        raw = self._raw_scores(rows, scored)
        if scored is None:
            return _normalised_scores(raw)
        result = np.zeros(len(raw), np.int64)
        if scored.any():
            result[scored] = _normalised_scores(raw[scored])
        return result

    def _raw_scores(self, rows: Rows | slice, scored: Mask | None) -> NDArray[np.int64]:
        total: NDArray[np.float64] | None = None
        for rule, matches, domains in zip(self.rules, self._matches, self._domains, strict=True):
            constraint = rule.constraint
            domain = domains.column.domain[rows]
            seen = domain if scored is None else domain[scored]
            if constraint.topology_key == HOSTNAME:
                size = len(seen)
                counts = matches.per_row[rows]
            else:
                domains.refresh()
                flags = np.zeros(domains.column.size, bool)
                flags[seen] = True
                size = int(np.count_nonzero(flags))
                counts = domains.counts[domain]
                if blank := domains.column.blank:  # nodes without the label belong to it too
                    size -= bool(flags[0] and flags[blank])
                    counts[domain == blank] += domains.counts[0]
            score = np.multiply(counts, topology_weight(size), dtype=np.float64)
            score += constraint.max_skew - 1
            if not domains.column.complete:
                score[domain == 0] = 0.0
            if total is None:
                total = score
            else:
                total += score
        assert total is not None, "constraints without a constraint"
        whole = np.floor(total)
        whole += total - whole >= 0.5
        return whole.astype(np.int64)


def _normalised_scores(raw: NDArray[np.int64]) -> NDArray[np.int64]:
    largest = int(raw.max())
    if largest == 0:
        return np.full(len(raw), 100, np.int64)
    return 100 * (largest + int(raw.min()) - raw) // largest
