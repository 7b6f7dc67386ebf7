"""Lets the pods of a trace share GPUs: a pod gets whole ones, or a part of a single one.

Pods and nodes count thousandths of a GPU in one extended resource, so the built-in plugins check
and score the totals of a node. `GpuShare` keeps track of its single devices.

Source: Weng et al., "Beware of Fragmentation: Scheduling GPU-Sharing Workloads with Fragmentation
Gradient Descent", USENIX ATC 2023.
"""

import abc
from collections.abc import Iterator
from typing import Any, ClassVar, Final

import attrs
import numpy as np
from numpy.typing import NDArray

from kactors.api.objects import Object, replaced
from kactors.api.quantity import value
from kactors.bench.settings import ReplayPlugin
from kactors.bench.traces.events import GPU, ROUNDED_UP, Event, PodArrival, Trace, TraceError
from kactors.scheduler.cache import Cache
from kactors.scheduler.framework.cycle_state import CycleState
from kactors.scheduler.framework.plugin import ReservePlugin, Status
from kactors.scheduler.node_info import NodeInfo
from kactors.scheduler.pod_info import PodInfo
from kactors.scheduler.requirements import Requirements
from kactors.scheduler.vector.plugin import NodeArrays, VectorFilterPlugin, VectorScorePlugin

#: The resource that replaces ``nvidia.com/gpu`` when GPUs are shared: thousandths of a GPU.
GPU_MILLI: Final = "kactors.dev/gpu-milli"
WHOLE: Final = 1000
#: The devices of all nodes are one array, which is as wide as the largest node.
_GPUS_MAX: Final = 1024
#: The number of scores that a plugin may have cached.
_CACHED_MAX: Final = 4_000_000

#: The free thousandths of GPUs, with one row for each node; 0 where a node has fewer GPUs.
Gpus = NDArray[np.int64]


def share_gpus(trace: Trace) -> Trace:
    """Return a trace whose pods share GPUs; they and the nodes have ``kactors.dev/gpu-milli``.

    Raises:
        TraceError: the trace has no GPUs.
    """
    if GPU not in trace.resources:
        raise TraceError(f"{trace.title}: there are no GPUs to share: nothing has {GPU}")
    return attrs.evolve(
        trace,
        events=lambda: _shared_events(trace.events()),
        resources=tuple(dict.fromkeys(GPU_MILLI if it == GPU else it for it in trace.resources)),
        shares_gpus=True,
        notes=tuple(note for note in trace.notes if ROUNDED_UP not in note),
    )


def _shared_events(events: Iterator[Event]) -> Iterator[Event]:
    for event in events:
        if isinstance(event, PodArrival):
            spec = {**event.pod["spec"]}
            for part in filter(spec.get, ("containers", "initContainers")):
                spec[part] = [
                    _with_thousandths(container, "resources", event.gpu_share or WHOLE)
                    for container in spec[part]
                ]
            yield event._replace(pod={**event.pod, "spec": spec})
        elif event.node is None:
            yield event
        else:
            yield event._replace(node=_with_thousandths(event.node, "status", WHOLE))


def _with_thousandths(obj: Object, key: str, each: int) -> Object:
    """Return a container or a node whose lists of resources have ``each`` for each GPU."""
    for part in ("requests", "limits", "capacity", "allocatable"):
        amounts = {**((obj.get(key) or {}).get(part) or {})}
        if GPU in amounts:
            amounts[GPU_MILLI] = str(each * value(amounts.pop(GPU)))
            obj = replaced(obj, amounts, key, part)
    return obj


def _fits(gpus: Gpus, wanted: int) -> Any:
    if wanted < WHOLE:
        return gpus.max(axis=-1, initial=0) >= wanted
    return (gpus == WHOLE).sum(axis=-1) * WHOLE >= wanted


def _placements(gpus: Gpus, wanted: int) -> tuple[NDArray[np.intp], NDArray[np.intp], Gpus]:
    """Return for each way to place a pod the row, the GPU if it is shared, and what is left."""
    if 0 < wanted < WHOLE:
        rows, devices = np.nonzero(gpus >= wanted)
        after = gpus[rows]
        after[np.arange(len(rows)), devices] -= wanted
        return rows, devices, after
    rows, idle = np.arange(len(gpus)), gpus == WHOLE
    return rows, rows, np.where(idle & (idle.cumsum(axis=1) * WHOLE <= wanted), 0, gpus)


class GpuShare(VectorFilterPlugin, ReservePlugin):
    """Rejects nodes whose single GPUs lack room, and puts a share on the fullest GPU with room.

    Attributes:
        devices: the index of the GPU of each pod that has a share, by its UID.
    """

    name: ClassVar[str] = "GpuShare"
    reason = "node(s) had no single GPU with room"

    def attach(self, cache: Cache) -> None:
        """Begin to follow a scheduler; this is no constructor, so that subclasses need no call."""
        self.devices: dict[str, int] = {}
        self._cache = cache
        self._generation = (-1, -1)

    def filter(self, _state: CycleState, pod: PodInfo, node: NodeInfo, /) -> Status | None:
        """Check one node, from which preemption may have taken pods."""
        wanted = pod.needs.requests.get(GPU_MILLI)
        return None if _fits(self._free_gpus(node), wanted) else self.rejection

    def filter_nodes(
        self, _state: CycleState, pod: PodInfo, nodes: NodeArrays, /
    ) -> NDArray[np.bool_]:
        """Check nodes of the cluster."""
        self._refresh()
        return np.asarray(_fits(self._gpus[nodes.rows], pod.needs.requests.get(GPU_MILLI)))

    def reserve(self, _state: CycleState, pod: PodInfo, node: str, /) -> None:
        """Choose the GPU for a share. Whole GPUs are alike, so it is enough to count them."""
        info = self._cache.snapshot().get(node)
        if info is not None and 0 < pod.needs.requests.get(GPU_MILLI) < WHOLE:
            without = info.clone()
            without.remove(pod.uid)
            gpus = self._free_gpus(without)
            devices, scores = self._score_devices(pod, without, gpus)
            self.devices[pod.uid] = int(devices[np.lexsort((gpus[devices], -scores))[0]])

    def unreserve(self, _state: CycleState, pod: PodInfo, _node: str, /) -> None:
        """Free the GPU of a pod that is not bound after all."""
        self.devices.pop(pod.uid, None)

    def release(self, pod: PodInfo, _node: str, /) -> None:
        """Free the GPU of a pod that has left."""
        self.devices.pop(pod.uid, None)

    def _score_devices(
        self, pod: PodInfo, _node: NodeInfo, gpus: Gpus, /
    ) -> tuple[NDArray[np.intp], NDArray[np.float64]]:
        devices = np.flatnonzero(gpus >= pod.needs.requests.get(GPU_MILLI))
        return devices, np.zeros(len(devices))

    def _free_gpus(self, node: NodeInfo) -> Gpus:
        count = node.known.allocatable.get(GPU_MILLI) // WHOLE
        if count > _GPUS_MAX:
            raise TraceError(f"node {node.name} has {count:,} GPUs; at most {_GPUS_MAX} are shared")
        gpus, others = [WHOLE] * count, []
        for uid, pod in node.pods.items():
            wanted = pod.needs.requests.get(GPU_MILLI)
            if self.devices.get(uid, count) < count:
                gpus[self.devices[uid]] -= wanted
            elif wanted:
                # Whole GPUs, and the shares of nominated pods and of GPUs that were removed.
                others += [min(wanted, WHOLE)] * max(wanted // WHOLE, 1)
        for wanted in sorted(others, reverse=True):
            fullest = min((free for free in gpus if free >= wanted), default=None)
            if fullest is None:
                return np.zeros(count, np.int64)
            gpus[gpus.index(fullest)] -= wanted
        return np.array(gpus, np.int64)

    def _refresh(self) -> None:
        """Bring the array of all GPUs up to date, and count the changes of each row."""
        cache, snapshot = self._cache, self._cache.snapshot()
        if self._generation == (snapshot.epoch, cache.forgotten):
            changed = [change.node for change in cache.changes[self._position :]]
        else:
            self._generation, changed = (snapshot.epoch, cache.forgotten), snapshot.nodes
            self._gpus: Gpus = np.zeros((len(snapshot), 0), np.int64)
            self._versions = np.zeros(len(snapshot), np.int64)
            self._scores: dict[Requirements, tuple[NDArray[np.float64], NDArray[np.int64]]] = {}
        self._position: int = len(cache.changes)
        for node in changed:
            if node.row >= 0:
                gpus = self._free_gpus(node)
                if (missing := len(gpus) - self._gpus.shape[1]) > 0:
                    self._gpus = np.pad(self._gpus, ((0, 0), (0, missing)))
                self._gpus[node.row] = 0
                self._gpus[node.row, : len(gpus)] = gpus
                self._versions[node.row] += 1


class GpuScorePlugin(GpuShare, VectorScorePlugin, ReplayPlugin):
    """A plugin that chooses both the node and the GPU of a pod, in a trace that shares GPUs."""

    #: True if a score depends only on the pod's spec and on the node, so that it can be reused.
    caches_scores: ClassVar[bool] = False

    @abc.abstractmethod
    def score_gpus(
        self, pod: PodInfo, nodes: NodeArrays, before: Gpus, after: Gpus, /
    ) -> NDArray[Any]:
        """Return a score from 0 to 100 for each way to place a pod.

        A node appears once for each of its GPUs that has room for the pod's share, and gets the
        best of these scores, without its fraction. Of equally good GPUs the fullest is taken.

        Args:
            nodes: the node of each placement, without the pod.
            before, after: the free thousandths of the GPUs of that node, without and with the pod.
                They have one row for each placement, which may be padded with zeros.
        """

    def score(self, _state: CycleState, pod: PodInfo, node: NodeInfo, /) -> int:
        """Return the score of one node."""
        return int(self._score_devices(pod, node, self._free_gpus(node))[1].max())

    def score_nodes(self, _state: CycleState, pod: PodInfo, nodes: NodeArrays, /) -> NDArray[Any]:
        """Return the scores of nodes of the cluster."""
        self._refresh()
        if not self.caches_scores:
            return self._best(pod, nodes)
        count = len(self._versions)
        if pod.needs not in self._scores:
            if len(self._scores) * count > _CACHED_MAX:
                self._scores.clear()
            self._scores[pod.needs] = np.zeros(count), np.zeros(count, np.int64)
        scores, versions = self._scores[pod.needs]
        stale = nodes[versions[nodes.rows] != self._versions[nodes.rows]]
        if len(stale):
            scores[stale.rows] = self._best(pod, stale)
            versions[stale.rows] = self._versions[stale.rows]
        return scores[nodes.rows]

    def _best(self, pod: PodInfo, nodes: NodeArrays) -> NDArray[np.float64]:
        rows, _, scores = self._score_placements(pod, nodes, self._gpus[nodes.rows])
        return np.maximum.reduceat(scores, np.searchsorted(rows, np.arange(len(nodes))))

    def _score_devices(
        self, pod: PodInfo, node: NodeInfo, gpus: Gpus, /
    ) -> tuple[NDArray[np.intp], NDArray[np.float64]]:
        return self._score_placements(pod, NodeArrays.of([node]), gpus[None])[1:]

    def _score_placements(
        self, pod: PodInfo, nodes: NodeArrays, gpus: Gpus
    ) -> tuple[NDArray[np.intp], NDArray[np.intp], NDArray[np.float64]]:
        rows, devices, after = _placements(gpus, pod.needs.requests.get(GPU_MILLI))
        scores = self.score_gpus(pod, nodes[rows], gpus[rows], after)
        return rows, devices, np.broadcast_to(scores, len(rows)).astype(np.float64)
