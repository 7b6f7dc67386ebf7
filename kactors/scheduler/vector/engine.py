"""The arrays of the vector form, which are derived from the scheduler's cache."""

from collections.abc import Sequence
from typing import Any, Final

import attrs

from kactors.api.labels import NOTHING
from kactors.scheduler.cache import Cache, CacheChange
from kactors.scheduler.node_info import ClusterSnapshot, NodeFacts, NodeInfo
from kactors.scheduler.plugins.pod_topology_spread import PodTopologySpread
from kactors.scheduler.pod_info import PodInfo
from kactors.scheduler.vector.affinity import AffinityCounts, AffinityPlan
from kactors.scheduler.vector.columns import Columns, Rearrangement
from kactors.scheduler.vector.demands import Demands
from kactors.scheduler.vector.pod_arrays import PodArrays
from kactors.scheduler.vector.profile import VectorProfile
from kactors.scheduler.vector.signature import Signature
from kactors.scheduler.vector.spread import SpreadCounts, SpreadTopology


class Engine:
    """The columns, masks and counts for the nodes of a snapshot.

    The results of a signature are updated when they are used: after one pod was placed, that
    affects one row. When nodes are added or removed, rows are moved, and only new ones are
    computed.

    Attributes:
        columns: amounts by row.
        topology: domains by row.
        demands: volumes and devices.
        pods: the pods on nodes, and nominated to them.
    """

    #: Maximum cached signatures and counts; the cache is cleared beyond it.
    KEPT_MAX: Final = 256
    #: Maximum signatures that are kept when rows are reordered.
    REARRANGED_MAX: Final = 32

    def __init__(self, cache: Cache) -> None:
        self._cache = cache
        self._position = 0
        self._affinity: AffinityCounts | None = None
        self._spreads: dict[tuple[Any, ...], SpreadCounts | None] = {}
        self.demands = Demands(cache)
        self.pods = PodArrays(cache)
        self._epoch = -1
        self._begin(cache.snapshot())

    def refresh(self, snapshot: ClusterSnapshot) -> None:
        """Apply all changes of the cache since the last call."""
        cache = self._cache
        if cache.forgotten != self._forgotten:
            self._begin(snapshot)
            return
        fresh: dict[int, None] = {}
        if snapshot.epoch != self._epoch:
            fresh = self._rearrange(snapshot)
        changes = cache.changes
        if len(changes) > self._position:
            for position in range(self._position, len(changes)):
                self._note(changes[position], fresh)
            self._position = len(changes)

    def signature(self, pod: PodInfo, profile: VectorProfile) -> Signature:
        """Return the feasible rows and scores for a pod, as far as the node alone decides."""
        extended = self._extended(pod, profile) if pod.needs.requests.scalars else ()
        key = (pod.needs.on_node, extended, profile)
        signature = self._signatures.get(key)
        changes = self._cache.changes
        if signature is None:
            if len(self._signatures) >= self.KEPT_MAX:
                self._signatures.clear()
            alike = _with_extended(pod, extended)
            masks = self.topology.masks
            signature = Signature(
                alike, profile, self._nodes, self.columns, self._image_version, masks
            )
            self._signatures[key] = signature
        elif signature.position != len(changes):
            signature.catch_up(changes)
        signature.position = len(changes)
        if signature.image_version != self._image_version:
            signature.see_images(self._image_version)
        return signature

    def _extended(self, pod: PodInfo, profile: VectorProfile) -> tuple[tuple[str, int, bool], ...]:
        """Return the pod's extended resources, with their amounts, and whether they are devices.

        Devices are ignored if no node offers them as extended resources, because DynamicResources
        checks them.
        """
        fit, amounts = profile.fit_filter, []
        for name, amount in pod.needs.requests.scalars.items():
            is_device = fit is not None and fit.is_device(name)
            if not is_device or name in profile.scored or self.columns.scalar(name)[0].any():
                amounts.append((name, amount, is_device))
        return tuple(amounts)

    def spread(
        self, pod: PodInfo, plugin: PodTopologySpread | None, *, hard: bool
    ) -> SpreadCounts | None:
        """Return the hard or soft spread constraints with their counts; None if a pod has none."""
        if plugin is None:
            return None
        needs = pod.needs
        constraints_key: Any
        if needs.spread:
            constraints_key = tuple(
                pod.labels.get(key)
                for constraint in needs.spread
                for key in constraint.match_label_keys
            )
        elif plugin.has_defaults(hard=hard):
            constraints_key = plugin.view.default_selector(pod)
            if constraints_key is NOTHING:
                return None
        else:
            return None
        key = (plugin, hard, needs, pod.namespace, constraints_key)
        if key in self._spreads:
            return self._spreads[key]
        if len(self._spreads) >= self.KEPT_MAX:
            self.topology = SpreadTopology(self._nodes, self._cache)
            self._affinity = None
            self._spreads = {}
        rules = plugin.rules(pod, hard=hard)
        counts = None
        if rules:
            require_all = hard or plugin.requires_all_keys(pod)
            counts = SpreadCounts(pod, rules, self.topology, require_all=require_all)
        self._spreads[key] = counts
        return counts

    def affinity(self, pod: PodInfo, profile: VectorProfile) -> AffinityPlan | None:
        """Return the affinity plan for a pod; None if no term applies."""
        if not (pod.needs.has_affinity or self._cache.affinity_nodes):
            return None
        plugin = profile.pods_plugin
        if plugin is None:
            return None
        counts = self._affinity
        if counts is None or counts.namespace_version != plugin.namespace_version:
            counts = self._affinity = AffinityCounts.of(
                self.topology, self._cache, plugin.namespace_version
            )
        key = (profile, pod.needs, pod.namespace, tuple(pod.labels.items()))
        plan = counts.plans.get(key)
        if plan is None or not plan.is_current(pod, counts):
            if len(counts.plans) >= self.KEPT_MAX:
                counts.forget()
            plan = counts.plans[key] = AffinityPlan(pod, profile, plugin, counts)
        return plan

    # -- below -----------------------------------------------------------------------------

    def _begin(self, snapshot: ClusterSnapshot) -> None:
        """Create all arrays from the cache."""
        self._forgotten = self._cache.forgotten
        if snapshot.epoch != self._epoch:
            self.pods = PodArrays(self._cache)
        self._epoch = snapshot.epoch
        self._position = len(self._cache.changes)
        self._nodes: Sequence[NodeInfo] = snapshot.nodes
        self._facts: list[NodeFacts] = [node.known for node in snapshot.nodes]
        self.columns = Columns(snapshot.nodes)
        self._signatures: dict[tuple[object, ...], Signature] = {}
        self._image_version = 0
        self.topology = SpreadTopology(snapshot.nodes, self._cache)
        self._affinity = None
        self._spreads = {}
        self.demands.begin(snapshot.nodes)

    def _rearrange(self, snapshot: ClusterSnapshot) -> dict[int, None]:
        """Keep the results for nodes that still exist; return the rows of the others."""
        change = Rearrangement.of(self._nodes, self._facts, snapshot.nodes)
        if 2 * len(change.fresh) >= len(snapshot):
            self._begin(snapshot)
            return {}
        self._epoch = snapshot.epoch
        self._nodes = snapshot.nodes
        self._facts = [node.known for node in snapshot.nodes]
        self._image_version += 1
        self.columns = self.columns.rearranged(change)
        if len(self._signatures) > self.REARRANGED_MAX:
            self._signatures.clear()
        for signature in self._signatures.values():
            signature.rearrange(change, self.columns)
        self.topology = self.topology.rebuilt(change)
        self._spreads = {}
        if self._affinity is not None:
            self._affinity = self._affinity.rebuilt(self.topology, change)
        self.demands.rearrange(change)
        self.pods.rearrange(change)
        return change.fresh

    def _note(self, change: CacheChange, fresh: dict[int, None]) -> None:
        """Apply one change of the cache, unless the row is in ``fresh``."""
        row = change.node.row
        if row < 0 or row in fresh:
            return
        self.columns.touch(row)
        if change.pod is not None:
            if change.pod.volumes is not None:
                self.demands.touch(row)
            if self.demands.kept_scores:
                self.demands.forget_scores(row)
            self.pods.touch(row)
            self.topology.change(change.pod, row, change.sign)
            if self._affinity is not None:
                self._affinity.change(change.pod, row, change.sign)
            return
        self.demands.forget(row)
        self.columns.refresh()
        old, new = self._facts[row], change.node.known
        self._facts[row] = new
        if old.images != new.images:
            self.columns.read_images(row)
            self._image_version += 1
        if _looks(old) != _looks(new):
            self.topology = self.topology.changed(change.node)
            self._spreads = {}
            if self._affinity is not None:
                self._affinity = self._affinity.rebuilt(self.topology, None)


def _looks(facts: NodeFacts) -> tuple[object, ...]:
    """Return the properties of a node on which masks and columns depend."""
    return facts.labels, facts.taints, facts.unschedulable, facts.features


def _with_extended(pod: PodInfo, extended: Sequence[tuple[str, int, bool]]) -> PodInfo:
    """Return a pod that only requests these extended resources."""
    requests = pod.needs.requests
    if len(extended) == len(requests.scalars):
        return pod
    fewer = attrs.evolve(requests, scalars={name: amount for name, amount, _ in extended})
    return attrs.evolve(pod, needs=attrs.evolve(pod.needs, requests=fewer))
