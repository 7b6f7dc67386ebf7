"""Counts the room that nodes have for waiting pods, which is much cheaper than an attempt."""

import sys
from bisect import bisect_left
from collections import Counter
from collections.abc import Callable, Sequence
from math import inf
from typing import Final, Self

import attrs

from kactors.bench.traces.gpu_sharing import GPU_MILLI, WHOLE, GpuShare
from kactors.bench.traces.simulation.gang_ports import has_gang_port
from kactors.bench.traces.simulation.size_tree import Size
from kactors.scheduler.cache import Cache
from kactors.scheduler.framework.cycle_state import CycleState
from kactors.scheduler.framework.framework import Framework
from kactors.scheduler.node_info import NodeInfo
from kactors.scheduler.plugins.default_preemption import preemption_of
from kactors.scheduler.pod_info import PodInfo

#: Filters whose answer for a node does not depend on a pod's requests, or on other nodes.
SIZELESS_FILTERS: Final = frozenset(
    {"NodeAffinity", "NodePorts", "NodeUnschedulable", "TaintToleration"}
)
#: Counting the room of so many nodes costs about as much as an attempt for one pod.
_NODES_PER_ATTEMPT: Final = 50
_STORAGE: Final = "ephemeral-storage"

#: What a node has left: pods, the resources of a `Kind`, and the thousandths of each shared GPU.
_Room = tuple[int, tuple[int, ...], tuple[int, ...]]


@attrs.frozen(cache_hash=True)
class Kind:
    """Pods, or gangs, that differ only in their size.

    Attributes:
        constraints: all that `SIZELESS_FILTERS` read of a pod; None if the pods differ in it.
        apart: whether each pod needs a node of its own.
        sample: one of the pods.
    """

    framework: Framework
    resources: tuple[str, ...]
    preempts: bool
    constraints: object
    apart: bool
    sample: PodInfo = attrs.field(eq=False)

    @classmethod
    def of(cls, pods: Sequence[PodInfo], framework: Framework) -> Self:
        """Return the kind of a pod, or of the pods of a gang."""
        needs = pods[0].needs
        apart = all(has_gang_port(pod.needs.host_ports) for pod in pods)
        constraints = {
            (variant.required_nodes, repr(variant.tolerations), () if apart else variant.host_ports)
            for variant in dict.fromkeys(pod.needs for pod in pods)
        }
        return cls(
            framework,
            ("cpu", "memory", _STORAGE, *needs.requests.scalars),
            preemption_of(framework) is not None and any(pod.needs.preempts for pod in pods),
            constraints.pop() if len(constraints) == 1 else None,
            apart,
            pods[0],
        )

    def size_of(self, pods: Sequence[PodInfo], minimum: int) -> Size:
        """Return the negated priority, how many pods must fit, and what each requests at least."""
        variants = dict.fromkeys(pod.needs for pod in pods)
        return (
            -max(needs.priority for needs in variants),
            min(minimum, len(pods)),
            *(min(needs.requests.get(name) for needs in variants) for name in self.resources),
        )


class RoomCounts:
    """The number of nodes with each room for one kind of pods, kept from one change to the next."""

    def __init__(self) -> None:
        self._version = (-1, -1)
        self._position = 0
        self._rooms: dict[NodeInfo, _Room] = {}
        self._counts: Counter[_Room] = Counter()

    def updated(self, cache: Cache, room_of: Callable[[NodeInfo], _Room]) -> Counter[_Room]:
        """Return the counts; only nodes that have changed since the last call are looked at."""
        snapshot = cache.snapshot()
        if self._version != (version := (cache.forgotten, snapshot.epoch)):
            self._version, self._position = version, len(cache.changes)
            self._rooms = {node: room_of(node) for node in snapshot.nodes}
            self._counts = Counter(self._rooms.values())
        changed = (change.node for change in cache.changes[self._position :])
        for node in dict.fromkeys(node for node in changed if node in self._rooms):
            old, self._rooms[node] = self._rooms[node], room_of(node)
            self._counts[self._rooms[node]] += 1
            self._counts[old] -= 1
            if not self._counts[old]:
                del self._counts[old]
        self._position = len(cache.changes)
        return self._counts


class Rooms:
    """The room for one kind of pods, as long as the cluster does not change.

    Args:
        freed: the nodes that may have more room than at the last attempt.
        waiting: the number of different sizes that wait, for each of which an attempt may be saved.
        counts: those of earlier searches for the same kind.
    """

    def __init__(
        self,
        kind: Kind,
        freed: Sequence[NodeInfo] = (),
        waiting: int = 1,
        counts: RoomCounts | None = None,
    ) -> None:
        self._counts = counts
        self._nodes_per_pod = _NODES_PER_ATTEMPT * waiting
        self._kind = kind
        self._freed = freed
        self._handle = handle = kind.framework.handle
        self._lowest = min(handle.cache.priorities, default=inf) if kind.preempts else inf
        nominated = (
            pod for node in handle.nominator.highest for pod in handle.nominator.pods_of(node)
        )
        # The room is the same for all priorities between two of these.
        self._priorities = sorted((*handle.cache.priorities, *(pod.priority for pod in nominated)))
        self._known: dict[tuple[bool, int], Counter[_Room]] = {}

    def may_fit(self, size: Size) -> bool:
        """Return False if an attempt must fail again."""
        return self._suffice(self._freed, size, 1) and self.may_fit_together(size)

    def may_fit_together(self, size: Size) -> bool:
        """Return False if the whole cluster lacks room for a gang."""
        if (minimum := size[1]) <= 1:
            return True
        nodes = self._handle.snapshot.nodes
        return len(nodes) > self._nodes_per_pod * minimum or self._suffice(nodes, size, minimum)

    def _suffice(self, nodes: Sequence[NodeInfo], size: Size, count: int) -> bool:
        """Return whether some nodes have room for a number of equal pods."""
        priority, requests = -size[0], size[2:]
        key = (nodes is self._freed, bisect_left(self._priorities, priority))
        if key not in self._known:
            self._known[key] = self._count(nodes, priority)
        for (pods, amounts, gpus), alike in self._known[key].items():
            slots = pods
            for left, wanted in zip(amounts, requests, strict=True):
                if wanted and left < slots * wanted:
                    slots = left // wanted
            if gpus and slots > 0:
                slots = min(slots, _shares(gpus, requests[self._kind.resources.index(GPU_MILLI)]))
            if slots > 0 and (count := count - slots * alike) <= 0:
                return True
        return False

    def _count(self, nodes: Sequence[NodeInfo], priority: int) -> Counter[_Room]:
        depends_on_priority = priority > self._lowest or self._handle.nominator.highest
        if self._counts is None or nodes is self._freed or depends_on_priority:
            return Counter(self._room(node, priority) for node in nodes)
        return self._counts.updated(self._handle.cache, lambda node: self._room(node, priority))

    def _room(self, node: NodeInfo, priority: int) -> _Room:
        """Return what a node has left for a pod of some priority, without its possible victims."""
        kind, there, nominator = self._kind, node.known.allocatable, self._handle.nominator
        if priority > self._lowest or node.name in nominator.highest:
            running, node = node.pods.values(), node.clone()
            for pod in running if kind.preempts else ():
                if pod.priority < priority:
                    node.remove(pod.uid)
            for pod in nominator.pods_of(node.name):
                if pod.priority >= priority:
                    node.add(pod)
        slots = there.pods - len(node.pods)
        amounts = [
            there.cpu_milli - node.cpu_milli,
            there.memory_bytes - node.memory_bytes,
            there.ephemeral_bytes - node.ephemeral_bytes,
        ]
        for name in kind.resources[3:]:
            amounts += [there.scalars.get(name, 0) - node.scalars.get(name, 0)]
        gpus, state = (), CycleState()
        for plugin in kind.framework.plugins.filter:
            if kind.apart and plugin.name == "NodePorts":
                slots = min(slots, 1)
            elif plugin.name in SIZELESS_FILTERS:
                if kind.constraints and plugin.filter(state, kind.sample, node):
                    slots = 0
            elif GPU_MILLI in kind.resources and isinstance(plugin, GpuShare):
                gpus = plugin.free_gpus(node).tolist()
        return slots, tuple(amounts), tuple(gpus)


def _shares(gpus: Sequence[int], wanted: int) -> int:
    """Return for how many equal requests the single GPUs of a node have room."""
    if wanted < WHOLE:
        return sum(free // wanted if wanted else sys.maxsize for free in gpus)
    return gpus.count(WHOLE) * WHOLE // wanted
