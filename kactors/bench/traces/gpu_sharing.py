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
from kactors.bench.traces.events import GPU, Event, PodArrival, Trace, TraceError
from kactors.scheduler.framework.cycle_state import CycleState, Handle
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
        raise TraceError(
            f"{trace.title}: there are no GPUs to share: nothing has {GPU}; leave out --share-gpus"
        )
    return attrs.evolve(
        trace,
        events=lambda: _shared_events(trace.events()),
        resources=tuple(dict.fromkeys(GPU_MILLI if it == GPU else it for it in trace.resources)),
        shares_gpus=True,
        notes=tuple(note for note in trace.notes if note.code != "gpu-share-rounded"),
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


def _with_thousandths(obj: Object, key: str, per_gpu: int) -> Object:
    """Return a container or a node whose lists of resources have ``per_gpu`` for each GPU."""
    for part in ("requests", "limits", "capacity", "allocatable"):
        amounts = {**((obj.get(key) or {}).get(part) or {})}
        if GPU in amounts:
            amounts[GPU_MILLI] = str(per_gpu * value(amounts.pop(GPU)))
            obj = replaced(obj, amounts, key, part)
    return obj


def _fits(gpus: Gpus, wanted: int) -> Any:
    if wanted < WHOLE:
        return gpus.max(axis=-1, initial=0) >= wanted
    return (gpus == WHOLE).sum(axis=-1) * WHOLE >= wanted


class GpuShare(VectorFilterPlugin, ReservePlugin):
    """Rejects nodes whose single GPUs lack room, and chooses the GPU for a share.

    Attributes:
        devices: the index of the GPU of each pod that has a share, by its UID.
        scorer: the plugin that prefers some GPUs; of equally good ones the fullest is taken.
        gpus, versions: for each row of the cluster its GPUs, and a number that grows when the node
            changes; see `refresh`.
    """

    name = "GpuShare"
    reason = "node(s) had no single GPU with room"

    def __init__(self, _args: Object, handle: Handle) -> None:
        self.devices: dict[str, int] = {}
        self.scorer: GpuScorePlugin | None = None
        self.gpus: Gpus = np.zeros((0, 0), np.int64)
        self.versions = np.zeros(0, np.int64)
        self._handle = handle
        self._generation = (-1, -1)
        self._position = self._version = 0

    def filter(self, _state: CycleState, pod: PodInfo, node: NodeInfo, /) -> Status | None:
        """Check one node, from which preemption may have taken pods."""
        wanted = pod.needs.requests.get(GPU_MILLI)
        return None if _fits(self.free_gpus(node), wanted) else self.rejection

    def filter_nodes(
        self, _state: CycleState, pod: PodInfo, nodes: NodeArrays, /
    ) -> NDArray[np.bool_]:
        """Check nodes of the cluster."""
        self.refresh()
        return np.asarray(_fits(self.gpus[nodes.rows], pod.needs.requests.get(GPU_MILLI)))

    def reserve(self, _state: CycleState, pod: PodInfo, node: str, /) -> None:
        """Choose the GPU for a share. Whole GPUs are alike, so it is enough to count them."""
        info, wanted = self._handle.snapshot.get(node), pod.needs.requests.get(GPU_MILLI)
        if info is None or not 0 < wanted < WHOLE:
            return
        info = info.clone()
        info.remove(pod.uid)
        gpus = self.free_gpus(info)
        devices = np.flatnonzero(gpus >= wanted)
        scores = np.zeros(len(devices))
        if self.scorer is not None:
            scores = _score_placements(self.scorer, pod, NodeArrays.of([info]), gpus[None])[1]
        # A victim of preemption must not take the GPU that it has left for another pod.
        for other in self._handle.nominator.pods_of(node):
            if other.priority >= pod.priority and other.uid != pod.uid:
                info.add(other)
        is_promised = self.free_gpus(info)[devices] < wanted
        self.devices[pod.uid] = int(devices[np.lexsort((gpus[devices], -scores, is_promised))[0]])

    def unreserve(self, _state: CycleState, pod: PodInfo, _node: str, /) -> None:
        """Free the GPU of a pod that is not bound after all."""
        self.devices.pop(pod.uid, None)

    def pod_left(self, pod: PodInfo, _node: str, /) -> None:
        """Free the GPU of a pod."""
        self.devices.pop(pod.uid, None)

    def free_gpus(self, node: NodeInfo) -> Gpus:
        """Return the free thousandths of each GPU of one node.

        Raises:
            TraceError: the node has too many GPUs.
        """
        count = node.known.allocatable.get(GPU_MILLI) // WHOLE
        if count > _GPUS_MAX:
            raise TraceError(
                f"node {node.name} has {count:,} GPUs; at most {_GPUS_MAX} are shared: correct "
                "its size, or leave out --share-gpus"
            )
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

    def refresh(self) -> None:
        """Bring `gpus` and `versions` up to date."""
        cache, snapshot = self._handle.cache, self._handle.snapshot
        if self._generation == (snapshot.epoch, cache.forgotten):
            changed = [change.node for change in cache.changes[self._position :]]
        else:
            self._generation, changed = (snapshot.epoch, cache.forgotten), snapshot.nodes
            self.gpus = np.zeros((len(snapshot), 0), np.int64)
            self.versions = np.zeros(len(snapshot), np.int64)
        self._position, self._version = len(cache.changes), self._version + 1
        for node in changed:
            if node.row >= 0:
                gpus = self.free_gpus(node)
                if (missing := len(gpus) - self.gpus.shape[1]) > 0:
                    self.gpus = np.pad(self.gpus, ((0, 0), (0, missing)))
                self.gpus[node.row] = 0
                self.gpus[node.row, : len(gpus)] = gpus
                self.versions[node.row] = self._version


class GpuScorePlugin(VectorScorePlugin, ReplayPlugin):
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

    def attach_gpus(self, share: GpuShare) -> None:
        """Join a scheduler; the replay calls this, so that subclasses can have any constructor."""
        share.scorer, self.__share = self, share
        self.__cached: dict[Requirements, tuple[NDArray[np.float64], NDArray[np.int64]]] = {}

    def score(self, _state: CycleState, pod: PodInfo, node: NodeInfo, /) -> int:
        """Return the score of one node."""
        gpus = self.__share.free_gpus(node)[None]
        return int(_best_scores(self, pod, NodeArrays.of([node]), gpus)[0])

    def score_nodes(self, _state: CycleState, pod: PodInfo, nodes: NodeArrays, /) -> NDArray[Any]:
        """Return the scores of nodes of the cluster."""
        share, cached = self.__share, self.__cached
        share.refresh()
        if not self.caches_scores:
            return _best_scores(self, pod, nodes, share.gpus[nodes.rows])
        count = len(share.versions)
        if pod.needs not in cached or len(cached[pod.needs][0]) != count:
            if len(cached) * count > _CACHED_MAX:
                cached.clear()
            cached[pod.needs] = np.zeros(count), np.zeros(count, np.int64)
        scores, versions = cached[pod.needs]
        stale = nodes[versions[nodes.rows] != share.versions[nodes.rows]]
        if len(stale):
            scores[stale.rows] = _best_scores(self, pod, stale, share.gpus[stale.rows])
            versions[stale.rows] = share.versions[stale.rows]
        return scores[nodes.rows]


def _score_placements(
    plugin: GpuScorePlugin, pod: PodInfo, nodes: NodeArrays, gpus: Gpus
) -> tuple[NDArray[np.intp], NDArray[np.float64]]:
    """Return the index of the node and the score of each way to place a pod."""
    wanted = pod.needs.requests.get(GPU_MILLI)
    if 0 < wanted < WHOLE:
        rows, devices = np.nonzero(gpus >= wanted)
        after = gpus[rows]
        after[np.arange(len(rows)), devices] -= wanted
    else:
        rows, idle = np.arange(len(gpus)), gpus == WHOLE
        after = np.where(idle & (idle.cumsum(axis=1) * WHOLE <= wanted), 0, gpus)
    scores = plugin.score_gpus(pod, nodes[rows], gpus[rows], after)
    return rows, np.broadcast_to(scores, len(rows)).astype(np.float64)


def _best_scores(
    plugin: GpuScorePlugin, pod: PodInfo, nodes: NodeArrays, gpus: Gpus
) -> NDArray[np.float64]:
    rows, scores = _score_placements(plugin, pod, nodes, gpus)
    return np.maximum.reduceat(scores, np.searchsorted(rows, np.arange(len(nodes))))
