"""Volume filters for all nodes at once: accessible volumes, and attachment limits."""

from collections import Counter
from collections.abc import Sequence
from typing import Final

import numpy as np
from numpy.typing import NDArray

from kactors.api.labels import LabelSelector
from kactors.api.meta import annotations_of, name_of
from kactors.api.objects import Object
from kactors.api.quantity import value
from kactors.api.volume_binding import SELECTED_NODE, class_of
from kactors.scheduler.cache import Cache
from kactors.scheduler.cluster_view import ClusterView
from kactors.scheduler.node_info import NodeInfo
from kactors.scheduler.plugins.node_volume_limits import attached, limits_of, still_attached
from kactors.scheduler.plugins.volume_binding import (
    PodClaims,
    affinity_of,
    has_provisioner,
    size_of,
)
from kactors.scheduler.pod_info import PodInfo
from kactors.scheduler.vector.columns import UNKNOWN, RowAnswers
from kactors.scheduler.vector.node_masks import SelectorMasks

Mask = NDArray[np.bool_]


def volume_places(
    claims: PodClaims, view: ClusterView, nodes: Sequence[NodeInfo], masks: SelectorMasks
) -> RowAnswers:
    """Return the result of VolumeBinding for each row.

    If a claim could get one of several existing volumes, the plugin has to decide.
    """
    count = len(nodes)
    reasons = np.zeros(count, np.int64)
    for number, claim in enumerate(claims.bound, 1):
        volume = view.get("PersistentVolume", "", claim["spec"]["volumeName"])
        selector = None if volume is None else affinity_of(volume)
        if volume is None:
            reasons[reasons == 0] = number
        elif selector is not None:
            reasons[(reasons == 0) & ~masks.of(selector)] = number
    if any(claims.volumes) or any(
        SELECTED_NODE in annotations_of(claim) for claim in claims.delayed
    ):
        return RowAnswers(np.where(reasons == 0, UNKNOWN, 0).astype(np.int8))
    missing = np.zeros(count, np.int64)
    for number, claim in enumerate(claims.delayed):
        allowed, space = _can_be_made(claim, view, masks, count)
        missing[(missing == 0) & ~allowed] = 2 * number + 1
        missing[(missing == 0) & ~space] = 2 * number + 2
    reasons = reasons * (2 * len(claims.delayed) + 1) + missing
    return RowAnswers(reasons == 0, reasons)


def _can_be_made(
    claim: Object, view: ClusterView, masks: SelectorMasks, count: int
) -> tuple[Mask, Mask]:
    """Return where a class can provision volumes, and where its driver has enough capacity."""
    everywhere, nowhere = np.ones(count, bool), np.zeros(count, bool)
    storage_class = view.get("StorageClass", "", class_of(claim))
    if storage_class is None or not has_provisioner(storage_class):
        return nowhere, everywhere
    allowed, space = everywhere, everywhere
    topologies = storage_class.get("allowedTopologies") or ()
    if topologies:
        allowed = nowhere.copy()
        for term in topologies:
            fits = everywhere.copy()
            for expression in term.get("matchLabelExpressions") or ():
                fits &= masks.among(expression["key"], expression["values"])
            allowed |= fits
    driver, size = view.get("CSIDriver", "", storage_class["provisioner"]), size_of(claim)
    if driver is not None and driver["spec"].get("storageCapacity") and size:
        space = nowhere.copy()
        for capacity in view.all_of("CSIStorageCapacity"):
            most = capacity.get("maximumVolumeSize") or capacity.get("capacity")
            topology = capacity.get("nodeTopology")
            if (
                capacity.get("storageClassName") == name_of(storage_class)
                and most is not None
                and value(most) >= size
                and topology is not None
            ):
                selector = LabelSelector.from_object(topology)
                space |= nowhere if selector.nothing else masks.all_of(selector.requirements)
    return allowed, space


_NO_LIMIT: Final = 2**31
Volume = tuple[str, str]


class Attachments:
    """The attached volumes and the free attachments of each node.

    Args:
        cache: the scheduler's cache, with the pods that use volumes.
        view: provides claims, volumes and CSINodes.
        nodes: the node of each row.

    Attributes:
        room: for each driver with limits, the free attachments of each row.
    """

    def __init__(self, cache: Cache, view: ClusterView, nodes: Sequence[NodeInfo]) -> None:
        self._cache = cache
        self._view = view
        self._nodes = nodes
        self._forgotten = view.forgotten
        self._position = len(view.changes)
        self._there: list[dict[Volume, None]] = [{} for _ in nodes]
        self._counts: list[Counter[str]] = [Counter() for _ in nodes]
        self._holders: dict[Volume, dict[int, None]] = {}
        self.room: dict[str, NDArray[np.int64]] = {}
        self._limits: list[dict[str, int]] = [{} for _ in nodes]
        self._dirty: dict[int, None] = {}
        for row, node in enumerate(nodes):
            self._read_limits(row)
            if node.pods_with_volumes or view.attachments_to(node.name):
                self._dirty[row] = None

    def touch(self, row: int) -> None:
        """Record that a pod with volumes was added to or removed from a row."""
        self._dirty[row] = None

    def is_for(self, nodes: Sequence[NodeInfo]) -> bool:
        """Return whether the counts are still valid for these nodes."""
        return nodes is self._nodes and self._view.forgotten == self._forgotten

    def answers(self, pod: PodInfo) -> RowAnswers:
        """Return the nodes to which a pod's volumes can be attached."""
        self._apply_changes()
        fits = np.ones(len(self._nodes), np.int8)
        if self.room:
            new = dict.fromkeys(attached(pod, self._view))
            for driver, count in Counter(driver for driver, _ in new).items():
                if driver in self.room:
                    fits &= self.room[driver] >= count
            for volume in new:
                for row in self._holders.get(volume, ()):
                    if self._limits[row]:
                        fits[row] = UNKNOWN  # it is there already, and does not count again
        return RowAnswers(fits, np.zeros(len(self._nodes), np.int64))

    # -- keeping up ------------------------------------------------------------------------

    def _apply_changes(self) -> None:
        changes = self._view.changes
        for position in range(self._position, len(changes)):
            kind, obj = changes[position]
            if kind == "PersistentVolumeClaim":
                metadata = obj["metadata"]
                self._claim_changed(f"{metadata.get('namespace', '')}/{metadata['name']}")
            elif kind == "PersistentVolume":
                claim = obj["spec"].get("claimRef") or {}
                self._claim_changed(f"{claim.get('namespace', '')}/{claim.get('name', '')}")
                for node in self._view.nodes_with(obj["metadata"]["name"]):
                    self._mark_node_dirty(node)
            elif kind == "VolumeAttachment":
                self._mark_node_dirty(obj["spec"].get("nodeName") or "")
            elif kind == "CSINode":
                self._node_changed(obj["metadata"]["name"])
            elif kind == "StorageClass":
                self._dirty.update(
                    (row, None) for row, node in enumerate(self._nodes) if node.pods_with_volumes
                )
        self._position = len(changes)
        for row in self._dirty:
            self._read_row(row)
        self._dirty = {}

    def _claim_changed(self, key: str) -> None:
        for pod in self._cache.claims.get(key, {}).values():
            self._mark_node_dirty(pod.node_name)

    def _node_changed(self, name: str) -> None:
        row = self._mark_node_dirty(name)
        if row is not None:
            self._read_limits(row)

    def _mark_node_dirty(self, name: str) -> int | None:
        node = self._cache.snapshot().get(name)
        if node is None or node.row < 0:
            return None
        self._dirty[node.row] = None
        return node.row

    def _read_limits(self, row: int) -> None:
        storage = self._view.get("CSINode", "", self._nodes[row].name)
        for driver in self._limits[row]:
            self.room[driver][row] = _NO_LIMIT
        self._limits[row] = dict(limits_of(storage))
        for driver, limit in self._limits[row].items():
            if driver not in self.room:
                self.room[driver] = np.full(len(self._nodes), _NO_LIMIT, np.int64)
            self.room[driver][row] = limit - self._counts[row][driver]

    def _read_row(self, row: int) -> None:
        """Count the volumes of one node again."""
        node = self._nodes[row]
        storage = self._view.get("CSINode", "", node.name)
        there: dict[Volume, None] = {}
        for pod in node.pods_with_volumes.values():
            there.update(dict.fromkeys(attached(pod, self._view, storage is not None)))
        before = self._there[row]
        for volume in before:
            if volume not in there:
                rows = self._holders[volume]
                del rows[row]
                if not rows:
                    del self._holders[volume]
        for volume in there:
            self._holders.setdefault(volume, {})[row] = None
        self._there[row] = there
        leftover = dict.fromkeys(still_attached(self._view, node.name))
        counts = self._counts[row] = Counter(driver for driver, _ in {**there, **leftover})
        for driver, limit in self._limits[row].items():
            self.room[driver][row] = limit - counts[driver]
