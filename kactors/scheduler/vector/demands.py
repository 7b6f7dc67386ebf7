"""Volumes and devices for all nodes at once; few pods need these filters.

If a plugin can compute its result for all rows at once, that is cached. Otherwise its filter is
called for the rows that the scheduler checks.
"""

from collections.abc import Callable, Sequence
from typing import Final

import attrs
import numpy as np
from numpy.typing import ArrayLike, NDArray

from kactors.scheduler.cache import Cache
from kactors.scheduler.cluster_view import ClusterView
from kactors.scheduler.errors import CycleError
from kactors.scheduler.framework.cycle_state import CycleState
from kactors.scheduler.framework.framework import Framework
from kactors.scheduler.framework.plugin import (
    Code,
    FilterPlugin,
    NodeRestriction,
    PreFilterPlugin,
    Status,
)
from kactors.scheduler.node_info import NodeInfo
from kactors.scheduler.plugins.dynamic_resources import DeviceClaims, DynamicResources
from kactors.scheduler.plugins.node_volume_limits import NodeVolumeLimits, attached, requires_driver
from kactors.scheduler.plugins.volume_binding import VolumeBinding, VolumeClaims
from kactors.scheduler.plugins.volume_restrictions import VolumeRestrictions
from kactors.scheduler.plugins.volume_zone import (
    STABLE_NAMES,
    TOPOLOGY_LABELS,
    VolumeTopologies,
    VolumeZone,
)
from kactors.scheduler.pod_info import PodInfo
from kactors.scheduler.vector.columns import (
    UNKNOWN,
    Columns,
    Floats,
    Rearrangement,
    RowAnswers,
    Rows,
)
from kactors.scheduler.vector.node_masks import SelectorMasks
from kactors.scheduler.vector.spread import SpreadTopology
from kactors.scheduler.vector.volumes import Attachments, volume_places

#: Plugins whose filter most pods skip.
DEMANDING: Final = (
    DynamicResources,
    NodeVolumeLimits,
    VolumeBinding,
    VolumeRestrictions,
    VolumeZone,
)
Demand = tuple[FilterPlugin, RowAnswers]


def passes(
    plugin: FilterPlugin, state: CycleState, pod: PodInfo, nodes: Sequence[NodeInfo], row: int
) -> bool:
    """Return whether a plugin's filter accepts the node of a row.

    Raises:
        CycleError: the filter has returned an error.
    """
    status = plugin.filter(state, pod, nodes[row])
    if status is not None and not status.rejected:
        raise CycleError(f'running "{plugin.name}" filter plugin: {status.message}')
    return status is None


def has_demands(pod: PodInfo) -> bool:
    """Return whether a pod has volumes, claims, or resources that may be devices."""
    return (
        pod.volumes is not None
        or bool(pod.needs.requests.scalars)
        or bool(pod.counted.get("resourceClaims"))
    )


@attrs.frozen(eq=False)
class _Likeness:
    """Groups of nodes with equivalent devices.

    Attributes:
        numbers: the number for each row; `UNKNOWN` until it is found out.
        known: the number of each value.
    """

    numbers: NDArray[np.int64]
    known: dict[object, int] = attrs.field(factory=dict)


class Demands:
    """Cached filter results for volumes and devices.

    Args:
        cache: the scheduler's cache.

    Attributes:
        attachments: the volumes on nodes; None until NodeVolumeLimits has checked a pod.
        kept_scores: the results of `scores` by row; NaN where they are unknown.
    """

    #: Maximum cached kinds of claims; the cache is cleared beyond it.
    KEPT_MAX: Final = 64

    def __init__(self, cache: Cache) -> None:
        self._cache = cache
        self._nodes: Sequence[NodeInfo] = ()
        self.attachments: Attachments | None = None
        self._alike: dict[DynamicResources, _Likeness] = {}
        self._devices: dict[tuple[DynamicResources, bytes, tuple[str, ...]], RowAnswers] = {}
        self._counts: dict[tuple[DynamicResources, str], Floats] = {}  # see `device_counts`
        self.kept_scores: dict[tuple[object, ...], Floats] = {}

    def begin(self, nodes: Sequence[NodeInfo]) -> None:
        """Replace the list of nodes, and discard all results."""
        self._nodes = nodes
        self.attachments = None
        self._alike = {}
        self._devices = {}
        self._counts = {}
        self.kept_scores = {}

    def rearrange(self, change: Rearrangement) -> None:
        """Move the results to the new rows of their nodes."""
        self._nodes = change.nodes
        self._counts = {}
        self.kept_scores = {}
        self.attachments = None
        for plugin, alike in self._alike.items():
            numbers = alike.numbers[change.take]
            numbers[[*change.fresh]] = UNKNOWN
            self._alike[plugin] = _Likeness(numbers, alike.known)
        for answers in self._devices.values():
            answers.rearrange(change)

    def touch(self, row: int) -> None:
        """Record that a pod with volumes was added to or removed from a row."""
        if self.attachments is not None:
            self.attachments.touch(row)

    def forget(self, row: int) -> None:
        """Record that a node has changed."""
        for answers in self._devices.values():
            answers.forget(row)
        for counts in self._counts.values():
            counts[0, row] = UNKNOWN
        self.forget_scores(row)

    def forget_scores(self, row: int | slice) -> None:
        """Record that the pods or the devices of a row have changed."""
        for scores in self.kept_scores.values():
            scores[row] = np.nan

    def of(
        self,
        plugins: Sequence[PreFilterPlugin],
        framework: Framework,
        state: CycleState,
        pod: PodInfo,
        topology: SpreadTopology,
        columns: Columns,
    ) -> list[Demand] | None:
        """Return the results of those plugins that do not skip the pod.

        None if one of them rejects the pod for all nodes, or selects nodes: then the plugins
        themselves provide the reason. None, too, for the rare rules that have no vector form.
        """
        demands: list[Demand] = []
        for plugin in plugins:
            answer: NodeRestriction | Status | None = plugin.pre_filter(state, pod, self._nodes)
            if answer is None:
                assert isinstance(plugin, FilterPlugin), "all of them are"
                if plugin not in framework.plugins.filter:
                    return None
                if _lacks_vector_form(plugin, framework.handle.view, state, pod):
                    return None
                answers = self._plugin_answers(framework, state, pod, plugin, topology, columns)
                demands.append((plugin, answers))
            elif not (isinstance(answer, Status) and answer.code is Code.SKIP):
                return None
        return demands

    def _plugin_answers(
        self,
        framework: Framework,
        state: CycleState,
        pod: PodInfo,
        plugin: PreFilterPlugin,
        topology: SpreadTopology,
        columns: Columns,
    ) -> RowAnswers:
        count = len(self._nodes)
        match plugin:
            case VolumeZone():
                zones = _zones(state.read(plugin.name, VolumeTopologies), topology)
                return RowAnswers(zones, np.zeros(count, np.int64))
            case VolumeBinding():
                claims = state.read(plugin.name, VolumeClaims).claims
                masks = topology.masks.selectors
                return volume_places(claims, framework.handle.view, self._nodes, masks)
            case VolumeRestrictions():
                return _disks(plugin.is_in_use(state), pod, self._nodes)
            case NodeVolumeLimits():
                known = self.attachments
                if known is None or not known.is_for(self._nodes):
                    view = framework.handle.view
                    known = self.attachments = Attachments(self._cache, view, self._nodes)
                return known.answers(pod)
            case DynamicResources():
                devices = state.read(plugin.name, DeviceClaims)
                return self._claims(devices, plugin, columns, topology.masks.selectors)
            case _:
                return RowAnswers.unknown(count)

    def _claims(
        self,
        device_claims: DeviceClaims,
        plugin: DynamicResources,
        columns: Columns,
        masks: SelectorMasks,
    ) -> RowAnswers:
        """Return the rows on which devices for the claims can be allocated."""
        if device_claims.ready:
            return _ready(device_claims, len(self._nodes), masks)
        if touched := plugin.inventory.take_touched():
            self._forget(plugin, touched)
        # What a resource is called matters only where nodes have it without devices.
        offered = tuple(name for name in device_claims.extended if columns.scalar(name)[0].any())
        key = (plugin, device_claims.kind, offered)
        answers = self._devices.get(key)
        if answers is None:
            if len(self._devices) >= self.KEPT_MAX:
                self._devices.clear()
            count = len(self._nodes)
            answers = self._devices[key] = RowAnswers.unknown(count, np.zeros(count, np.int64))
        answers.alike = self.alike(plugin, device_claims)
        return answers

    def scores(
        self,
        plugin: DynamicResources,
        kind: tuple[object, ...],
        rows: Rows,
        compute: Callable[[Rows], ArrayLike],
    ) -> NDArray[np.int64]:
        """Return scores that depend only on a node, its pods and its devices.

        Args:
            kind: equal for pods with equal scores.
            compute: returns the scores of the rows that have changed.
        """
        if touched := plugin.inventory.take_touched():
            self._forget(plugin, touched)
        key = (plugin, *kind)
        scores = self.kept_scores.get(key)
        if scores is None:
            if len(self.kept_scores) >= self.KEPT_MAX:
                self.kept_scores.clear()
            scores = self.kept_scores[key] = np.full(len(self._nodes), np.nan)
        unknown = rows[np.isnan(scores[rows])]
        if len(unknown):
            scores[unknown] = compute(unknown)
        return scores[rows].astype(np.int64)

    def device_counts(
        self, plugin: DynamicResources, resource: str, rows: Rows
    ) -> tuple[Floats, Floats]:
        """Return `DynamicResources.count_devices` for some rows; only changed ones are counted."""
        plugin.inventory.refresh()
        if touched := plugin.inventory.take_touched():
            self._forget(plugin, touched)
        counts = self._counts.get((plugin, resource))
        if counts is None:
            counts = self._counts[plugin, resource] = np.full((2, len(self._nodes)), UNKNOWN, float)
        for row in rows[counts[0, rows] == UNKNOWN].tolist():
            counts[:, row] = plugin.count_devices(resource, self._nodes[row])
        return counts[0, rows], counts[1, rows]

    def alike(self, plugin: DynamicResources, claims: DeviceClaims) -> NDArray[np.int64] | None:
        """Number the rows so that rows with equivalent free devices have equal numbers.

        None if more than a node's own devices decides about the claims.
        """
        if claims.extended or plugin.inventory.has_shared:
            return None
        known = self._alike.get(plugin)
        if known is None:
            numbers = np.full(len(self._nodes), UNKNOWN, np.int64)
            known = self._alike[plugin] = _Likeness(numbers)
        numbers = known.numbers
        for row in (numbers == UNKNOWN).nonzero()[0].tolist():
            name = self._nodes[row].name
            key = plugin.inventory.likeness(name)
            alone = name if key is None else key  # not the row, which another node may get
            numbers[row] = known.known.setdefault(alone, len(known.known))
        return numbers

    def _forget(self, plugin: DynamicResources, touched: dict[str, None]) -> None:
        """Discard the results for rows whose devices have changed."""
        snapshot = self._cache.snapshot()
        nodes = [snapshot.get(name) for name in touched if name]
        rows = [node.row for node in nodes if node is not None and node.row >= 0]
        if "" in touched:
            self._alike.pop(plugin, None)
        alike = self._alike.get(plugin)
        for row in (slice(None),) if "" in touched else rows:
            self.forget_scores(row)
            for counts in self._counts.values():
                counts[0, row] = UNKNOWN
            if alike is not None:
                alike.numbers[row] = UNKNOWN
            for key, answers in self._devices.items():
                if key[0] is plugin:
                    answers.forget(row)


def _lacks_vector_form(
    plugin: FilterPlugin, view: ClusterView, state: CycleState, pod: PodInfo
) -> bool:
    """Return whether free storage is scored for a pod, or it needs drivers on the node."""
    if isinstance(plugin, NodeVolumeLimits):
        return any(requires_driver(view, driver) for driver, _ in attached(pod, view))
    return isinstance(plugin, VolumeBinding) and plugin.has_scores(state)


def _disks(in_use: bool, pod: PodInfo, nodes: Sequence[NodeInfo]) -> RowAnswers:
    """Return the results of VolumeRestrictions, unknown where a node must be checked."""
    answers = np.full(len(nodes), not in_use, np.int8)
    if pod.volumes is None or not pod.volumes.disks:
        return RowAnswers(answers, np.zeros(len(nodes), np.int64))
    answers[[bool(node.pods_with_volumes) for node in nodes]] = UNKNOWN
    return RowAnswers(answers)


def _ready(device_claims: DeviceClaims, count: int, masks: SelectorMasks) -> RowAnswers:
    """Return the rows from which allocated devices are accessible, unknown if claims are open."""
    reasons = np.zeros(count, np.int64)
    for number, selector in enumerate(device_claims.places, 1):
        if selector is not None:
            reasons[(reasons == 0) & ~masks.of(selector)] = number
    good = UNKNOWN if device_claims.waiting or device_claims.extended else 1
    return RowAnswers(np.where(reasons == 0, good, 0).astype(np.int8), reasons)


def _zones(topologies: VolumeTopologies, topology: SpreadTopology) -> NDArray[np.bool_]:
    """Return the results of VolumeZone for each row."""
    columns = {key: topology.column(key) for key in TOPOLOGY_LABELS}
    named = np.logical_or.reduce([column.domain > 0 for column in columns.values()])
    mask = np.ones(len(topology.nodes), bool)
    for key, values in topologies.pairs:
        fits = columns[key].among(sorted(values))
        later = STABLE_NAMES.get(key)
        if later is not None:
            fits = np.where(columns[key].domain > 0, fits, columns[later].among(sorted(values)))
        mask &= fits
    allowed: NDArray[np.bool_] = ~named | mask
    return allowed
