"""InterPodAffinity for all nodes at once, with counts that are reused for similar pods.

Pods are counted in two ways: those that match a term of the incoming pod, and those with terms that
may match the incoming pod. The latter are counted by their `Requirements`, because all pods with
the same object have the same terms.
"""

from collections.abc import Callable, Iterator, Sequence
from functools import partial
from typing import Any, Final

import attrs
import numpy as np
from numpy.typing import NDArray

from kactors.api.labels import NOTHING
from kactors.scheduler.cache import Cache
from kactors.scheduler.label_index import SelectorIndex
from kactors.scheduler.node_info import NodeInfo
from kactors.scheduler.plugins.inter_pod_affinity import AffinityFilterState, InterPodAffinity
from kactors.scheduler.pod_info import PodInfo
from kactors.scheduler.requirements import AffinityTerm, Requirements
from kactors.scheduler.vector.columns import Rearrangement, Rows
from kactors.scheduler.vector.profile import VectorProfile
from kactors.scheduler.vector.spread import SpreadTopology
from kactors.scheduler.vector.topology import DomainCounts, RowCounts

Mask = NDArray[np.bool_]


@attrs.frozen(eq=False)
class _Held:
    """An affinity term of pods on nodes.

    Attributes:
        holders: these pods; all of one kind.
        term: about other pods.
        weight: the weight in scores; None for the plugin's weight of required affinity.
        away: whether it is a required anti-affinity, which has no influence on scores.
    """

    holders: Requirements
    term: AffinityTerm
    weight: int | None = None
    away: bool = False


@attrs.frozen(eq=False)
class _Meant:
    """The pods that a set of affinity terms selects, with their nodes."""

    means: Callable[[PodInfo], bool]
    counts: RowCounts

    def count(self, node: NodeInfo) -> int:
        """Return the number of selected pods on a node."""
        return sum(1 for pod in node.pods.values() if self.means(pod))


class AffinityCounts:
    """The counts for the affinity terms of all pods; valid as long as the topology's columns.

    Arrays are created only for groups of pods that some plan refers to.

    Attributes:
        topology: domains.
        namespace_version: the version of the namespaces whose labels went into the
            counts.
        plans: the prepared data of incoming pods.
        kinds: the number of kinds of pods with terms so far.
        everywhere: a mask of all rows.
    """

    def __init__(self, topology: SpreadTopology, cache: Cache, namespace_version: int) -> None:
        self.topology = topology
        self.namespace_version = namespace_version
        self.plans: dict[tuple[Any, ...], AffinityPlan] = {}
        self.kinds = 0
        self._cache = cache
        self._known: dict[Requirements, None] = {}
        self._held: SelectorIndex[_Held] = SelectorIndex()
        self._holders: dict[Requirements, RowCounts] = {}
        self._meant: dict[tuple[AffinityTerm, ...], _Meant] = {}
        self._selectors: SelectorIndex[_Meant] = SelectorIndex()
        self._domains: dict[tuple[RowCounts, str], DomainCounts] = {}
        self.everywhere = np.ones(len(topology.nodes), bool)

    @classmethod
    def of(cls, topology: SpreadTopology, cache: Cache, namespace_version: int) -> "AffinityCounts":
        """Create the counts from the terms of all pods on nodes."""
        counts = cls(topology, cache, namespace_version)
        for needs in cache.holders:
            counts._see(needs)
        return counts

    def rebuilt(self, topology: SpreadTopology, change: Rearrangement | None) -> "AffinityCounts":
        """Return the counts after a change of the rows or domains."""
        other = AffinityCounts(topology, self._cache, self.namespace_version)
        other.kinds, other._known, other._held = self.kinds, self._known, self._held
        other._holders = self._holders
        other._meant, other._selectors = self._meant, self._selectors
        if change is not None:
            for needs, counts in self._holders.items():
                counts.rearrange(change, partial(self._count_holders, needs))
            for meant in self._meant.values():
                meant.counts.rearrange(change, meant.count)
            for row in change.fresh:
                # Pods can be on a node before it is known, and no later event announces their
                # terms.
                for pod in change.nodes[row].pods_with_affinity.values():
                    other._see(pod.needs)
        return other

    def forget(self) -> None:
        """Discard all plans with their arrays."""
        self.plans = {}
        self._holders = {}
        self._meant = {}
        self._selectors = SelectorIndex()
        self._domains = {}

    def change(self, pod: PodInfo, row: int, sign: int) -> None:
        """Update the counts after a pod was added to or removed from a row."""
        if pod.needs.has_affinity:
            self._see(pod.needs)
            counts = self._holders.get(pod.needs)
            if counts is not None:
                counts.add(row, sign)
        for meant in self._selectors.around(pod.namespace, pod.labels):
            if meant.means(pod):
                meant.counts.add(row, sign)

    def _see(self, needs: Requirements) -> None:
        """Add the terms of pods with these requirements to the index, unless they are known."""
        if needs in self._known:
            return
        self._known[needs] = None
        self.kinds += 1
        for held in _terms_of(needs):
            self._held.add(namespaces_of(held.term), held.term.selector, held)

    def held(self, pod: PodInfo) -> list[_Held]:
        """Return the terms of pods on nodes that may select a pod."""
        return self._held.matching(pod.namespace, pod.labels)

    def domains(self, counts: RowCounts, key: str) -> DomainCounts:
        """Return counts by topology domain."""
        domains = self._domains.get((counts, key))
        if domains is None:
            column = self.topology.column(key)
            domains = self._domains[counts, key] = DomainCounts(column, counts, self.everywhere)
        return domains

    def holders(self, needs: Requirements) -> RowCounts:
        """Return the number of pods with these requirements on each row."""
        holders = self._holders.get(needs)
        if holders is None:
            rows = [0] * len(self.topology.nodes)
            for node, count in self._cache.holders.get(needs, {}).items():
                if node.row >= 0:
                    rows[node.row] = count
            holders = self._holders[needs] = RowCounts(rows)
        return holders

    def _count_holders(self, needs: Requirements, node: NodeInfo) -> int:
        return self._cache.holders.get(needs, {}).get(node, 0)

    def meant(self, terms: Sequence[AffinityTerm], plugin: InterPodAffinity) -> RowCounts:
        """Return the number of pods on each row that all of these terms select."""
        key = tuple(terms)
        meant = self._meant.get(key)
        if meant is None:

            def means(pod: PodInfo) -> bool:
                """Return whether a pod matches all terms."""
                return all(plugin.means(term, pod) for term in key)

            rows = [0] * len(self.topology.nodes)
            namespaces, selector = namespaces_of(key[0]), key[0].selector
            for pod, node in self._cache.candidates(namespaces, selector):
                if node.row >= 0 and means(pod):
                    rows[node.row] += 1
            meant = self._meant[key] = _Meant(means, RowCounts(rows))
            self._selectors.add(namespaces, selector, meant)
        return meant.counts


#: Why a node will not do, by number.
OBJECTIONS: Final = (
    None,
    InterPodAffinity.AFFINITY,
    InterPodAffinity.ANTI_AFFINITY,
    InterPodAffinity.EXISTING,
)


class AffinityPlan:
    """The effect of affinity terms on pods with equal requirements and labels.

    Attributes:
        plugin: the plugin whose answers these are.
        terms: the terms of required affinity.
        near: for each of them, the places of the pods that all of them select.
        away: the terms of anti-affinity, with the pods that they mean.
        kept_away: pods with terms of anti-affinity that mean this one.
        is_first_of_its_kind: whether the terms of affinity mean the pod itself.
    """

    def __init__(
        self,
        pod: PodInfo,
        profile: VectorProfile,
        plugin: InterPodAffinity,
        counts: AffinityCounts,
    ) -> None:
        held = counts.held(pod)
        self._everywhere = counts.everywhere
        self._kinds, self._held_count = counts.kinds, len(held)
        needs = pod.needs
        self.plugin, self.terms = plugin, needs.affinity
        self.away = [
            (counts.domains(counts.meant([term], plugin), term.topology_key), term)
            for term in needs.anti_affinity
        ]
        self.kept_away: list[tuple[DomainCounts, Requirements]] = []
        self.near: list[DomainCounts] = []
        if needs.affinity:
            meant = counts.meant(needs.affinity, plugin)
            self.near = [counts.domains(meant, term.topology_key) for term in needs.affinity]
        self.is_first_of_its_kind = all(plugin.means(term, pod) for term in needs.affinity)
        self._weights: list[tuple[DomainCounts, int]] = []
        prefers = bool(needs.preferred_affinity or needs.preferred_anti_affinity)
        for terms, sign in ((needs.preferred_affinity, 1), (needs.preferred_anti_affinity, -1)):
            for term in terms:
                meant = counts.meant([term.term], plugin)
                domains = counts.domains(meant, term.term.topology_key)
                self._weights.append((domains, sign * term.weight))
        scored = profile.pods_score is not None and (prefers or not plugin.ignore_existing)
        for theirs in held:
            weight = plugin.hard_weight if theirs.weight is None else theirs.weight
            matters = theirs.away or (scored and weight)
            if not matters or not plugin.means(theirs.term, pod):
                continue
            domains = counts.domains(counts.holders(theirs.holders), theirs.term.topology_key)
            if theirs.away:
                self.kept_away.append((domains, theirs.holders))
            else:
                self._weights.append((domains, weight))

    def is_current(self, pod: PodInfo, counts: AffinityCounts) -> bool:
        """Return whether the plan is still complete: no new terms may select these pods."""
        if self._kinds != counts.kinds:
            if len(counts.held(pod)) != self._held_count:
                return False
            self._kinds = counts.kinds
        return True

    def feasible(self, feasible: Mask) -> Mask:
        """Return which of the feasible rows satisfy all terms."""
        result = feasible
        for domains, _ in (*self.away, *self.kept_away):
            taken = domains.taken()
            if taken.any():
                result = result & ~taken[domains.column.domain]
        near = self._near_enough()
        return result if near is None else result & near

    def objections(self) -> NDArray[np.int8]:
        """Return for each row the index of the rejection in `OBJECTIONS`; 0 for none."""
        reasons = np.zeros(len(self._everywhere), np.int8)
        for number, rules in ((3, self.kept_away), (2, self.away)):
            for domains, _ in rules:
                reasons[domains.taken()[domains.column.domain]] = number
        near = self._near_enough()
        if near is not None:
            reasons[~near] = 1
        return reasons

    def _near_enough(self) -> Mask | None:
        """Return the rows that satisfy the required affinity; None if there is none."""
        if not self.near:
            return None
        anybody, near, with_keys = False, self._everywhere, self._everywhere
        for domains in self.near:
            there = domains.taken()
            anybody = anybody or bool(there.any())
            near = near & there[domains.column.domain]
            if not domains.column.complete:
                with_keys = with_keys & (domains.column.domain > 0)
        # The first pod of a group with affinity to itself has no matching pod yet.
        return with_keys if not anybody and self.is_first_of_its_kind else near

    def filter_state(self) -> AffinityFilterState:
        """Return the state that the plugin's PreFilter would compute."""
        state = AffinityFilterState()
        for pairs, all_domains in (
            (state.existing, [domains for domains, _ in self.kept_away]),
            (state.affinity, self.near),
            (state.anti_affinity, [domains for domains, _ in self.away]),
        ):
            for domains in all_domains:
                key = domains.column.key
                for value, count in domains.by_value().items():
                    if count:
                        pairs[key, value] = pairs.get((key, value), 0) + count
        return state

    def matters(self) -> bool:
        """Return whether any term applies; otherwise PreFilter returns Skip."""
        return bool(self.near or self.away) or any(
            domains.taken().any() for domains, _ in self.kept_away
        )

    def scores(self, rows: Rows | slice) -> NDArray[np.int64] | int:
        """Return the normalised scores of the feasible rows; 0 if all are 0."""
        raw: NDArray[np.int64] | None = None
        for domains, weight in self._weights:
            domains.refresh()
            domain = domains.column.domain[rows]
            part = weight * domains.counts[domain]
            if not domains.column.complete:
                part[domain == 0] = 0
            raw = part if raw is None else raw + part
        if raw is None:
            return 0
        smallest = int(raw.min())
        width = int(raw.max()) - smallest
        if not width:
            return 0
        return np.trunc(100.0 * ((raw - smallest) / width)).astype(np.int64)


def _terms_of(needs: Requirements) -> Iterator[_Held]:
    """Yield all affinity terms of pods with these requirements."""
    for term in needs.anti_affinity:
        yield _Held(needs, term, away=True)
    for term in needs.affinity:
        yield _Held(needs, term)
    for weighted in needs.preferred_affinity:
        yield _Held(needs, weighted.term, weighted.weight)
    for weighted in needs.preferred_anti_affinity:
        yield _Held(needs, weighted.term, -weighted.weight)


def namespaces_of(term: AffinityTerm) -> tuple[str, ...] | None:
    """Return the namespaces that a term selects; None if that depends on namespace labels."""
    return term.namespaces if term.namespace_selector is NOTHING else None
