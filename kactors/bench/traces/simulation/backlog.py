"""Keeps pods that lack room out of the scheduler's queue until a node may have room for them.

Kubernetes tries every such pod again whenever any pod ends, so a replay of a full cluster would
take time in proportion to the ends times the waiting pods. Nearly all of these attempts fail. The
backlog leaves out those that must fail, and returns the other pods in the order of the queue.
"""

from collections import Counter
from collections.abc import Hashable, Sequence
from typing import Any, Final

import attrs
from sortedcontainers import SortedDict

from kactors.bench.traces.gpu_sharing import GpuShare
from kactors.scheduler.core import SchedulerCore
from kactors.scheduler.framework.framework import Framework
from kactors.scheduler.node_info import NodeInfo
from kactors.scheduler.pod_info import PodInfo
from kactors.scheduler.queue.nominator import QueuedPod
from kactors.scheduler.resources import Resources

#: Filters that give another answer for a node only after it has changed or lost a pod.
_LOCAL_FILTERS: Final = frozenset(
    {"NodeAffinity", "NodePorts", "NodeResourcesFit", "NodeUnschedulable", "TaintToleration"}
) | {GpuShare.name}
_KNOWN_POST_FILTERS: Final = frozenset({"DefaultPreemption", "DynamicResources"})
#: Counting the room of so many nodes costs about as much as an attempt for one pod.
_NODES_PER_ATTEMPT: Final = 50

#: The place of a pod in the queue: the key of the QueueSort plugin, and the UID.
_Place = tuple[tuple[Any, ...], str]
#: The amounts that a node has left: CPU, memory, pods, and the others by name.
_Room = tuple[int, int, int, dict[str, int]]


@attrs.define(eq=False)
class _Line:
    """Waiting pods for which the filters give the same answers.

    Attributes:
        least: what each of the pods requests at least.
        minimum: the number of pods that must fit together.
        entries: in the order of the queue, the pods that return together, with the time of their
            arrival: a single pod, or the waiting members of a gang.
        first: the first key of `entries`.
    """

    key: Hashable
    priority: int
    least: Resources
    minimum: int
    first: _Place
    entries: "SortedDict[_Place, tuple[Sequence[PodInfo], int]]" = attrs.field(factory=SortedDict)


class Backlog:
    """The pods that were taken out of a scheduler's queue."""

    def __init__(self, core: SchedulerCore) -> None:
        self._core = core
        self._usable = all(
            _is_predictable(framework, profile.plugin_args.get("NodeResourcesFit") or {})
            for framework, profile in zip(
                core.frameworks.values(), core.config.profiles, strict=True
            )
        )
        self._sort = next(iter(core.frameworks.values())).plugins.queue_sort[0]
        self._lines: dict[Hashable, _Line] = {}
        self._places: dict[str, tuple[_Line, _Place]] = {}
        self._freed: dict[str, None] = {}
        self._hopeful: dict[Hashable, _Line] = {}
        self._stale = False

    def hold(self, queued: Sequence[QueuedPod], arrived_ns: int) -> None:
        """Take a pod, or a gang's pods, out of the queue if only more room on a node can help."""
        pods = sorted((entry.pod for entry in queued), key=lambda pod: pod.uid)
        gangs = self._core.frameworks[pods[0].needs.scheduler_name].gangs
        minimum = 0 if gangs is None else gangs.minimum(pods[0])
        key = _line_key(pods, minimum)
        reasons = frozenset[str]().union(*(entry.rejected_by for entry in queued))
        if not self._usable or key is None or not reasons - {"GangScheduling"} <= _LOCAL_FILTERS:
            return
        first = QueuedPod(pods[0], added_ns=arrived_ns, timestamp_ns=arrived_ns)
        place = (self._sort.sort_key(first), pods[0].uid)
        priority = max(pod.priority for pod in pods)
        line = _Line(key, priority, _least(pods), min(minimum, len(pods)), place)
        # Unequal pods may fit in another order, so only a lack of room proves that they must fail.
        if any(pod.needs is not pods[0].needs for pod in pods) and self._may_fit(line, {}):
            return
        line = self._lines.setdefault(key, line)
        line.entries[place] = (pods, arrived_ns)
        line.first = min(line.first, place)
        self._hopeful.pop(key, None)
        for pod in pods:
            self._core.queue.delete(pod.uid)
            self._places[pod.uid] = (line, place)

    def give_back(self, uid: str) -> None:
        """Return a pod to the queue, with the rest of its gang; no error if it is not here."""
        if uid in self._places:
            self._release(*self._places[uid])

    def freed(self, node: str) -> None:
        """Record that a node is new, has changed, or has lost a pod or a nomination."""
        if self._lines:
            self._freed[node] = None
            self._stale = True

    def release_next(self) -> str:
        """Return the first pod that may fit now to the queue; return its UID, or an empty text."""
        if self._stale:
            self._hopeful, self._stale = dict(self._lines), False
        if self._hopeful:
            snapshot = self._core.cache.snapshot()
            nodes = [node for name in self._freed if (node := snapshot.get(name)) is not None]
            rooms: dict[int, list[_Room]] = {}
            for key, line in list(self._hopeful.items()):
                if line.priority not in rooms:
                    rooms[line.priority] = [_room(node, line.priority) for node in nodes]
                if not _have_room(rooms[line.priority], line.least, 1):
                    del self._hopeful[key]
        all_rooms: dict[int, list[_Room]] = {}
        for line in sorted(self._hopeful.values(), key=lambda line: line.first):
            if self._may_fit(line, all_rooms):
                uid = line.first[1]
                self._release(line, line.first)
                return uid
            del self._hopeful[line.key]
        self._freed = {}
        return ""

    def _may_fit(self, line: _Line, rooms: dict[int, list[_Room]]) -> bool:
        """Return False if the whole cluster lacks room for a gang; ``rooms`` is a cache."""
        nodes = self._core.cache.snapshot().nodes
        if line.minimum <= 1 or len(nodes) > _NODES_PER_ATTEMPT * line.minimum:
            return True
        if line.priority not in rooms:
            rooms[line.priority] = [_room(node, line.priority) for node in nodes]
        return _have_room(rooms[line.priority], line.least, line.minimum)

    def _release(self, line: _Line, place: _Place) -> None:
        pods, arrived_ns = line.entries.pop(place)
        if line.entries:
            line.first = line.entries.peekitem(0)[0]
        else:
            del self._lines[line.key]
            self._hopeful.pop(line.key, None)
        for pod in pods:
            del self._places[pod.uid]
            self._core.queue.add(pod, arrived_ns)


def _is_predictable(framework: Framework, fit_args: dict[str, Any]) -> bool:
    """Return whether a pod needs room for all its requests, and only lower priorities make way."""
    plugins = framework.plugins
    return (
        any(plugin.name == "NodeResourcesFit" for plugin in plugins.filter)
        and not (fit_args.get("ignoredResources") or fit_args.get("ignoredResourceGroups"))
        and all(plugin.name in _KNOWN_POST_FILTERS for plugin in plugins.post_filter)
    )


def _line_key(pods: Sequence[PodInfo], minimum: int) -> Hashable | None:
    """Return what pods have in common that fail together; None if other nodes matter to them."""
    kinds = Counter(pod.needs for pod in pods)
    if any(needs.has_affinity or needs.spread for needs in kinds):
        return None
    return tuple(kinds.items()), tuple(pods[0].labels.items()), minimum


def _room(node: NodeInfo, priority: int) -> _Room:
    """Return what a node would have left without the pods below a priority."""
    there = node.known.allocatable
    cpu, memory = there.cpu_milli - node.cpu_milli, there.memory_bytes - node.memory_bytes
    slots = there.pods - len(node.pods)
    others = {name: amount - node.scalars.get(name, 0) for name, amount in there.scalars.items()}
    for pod in node.pods.values():
        if pod.needs.priority < priority:
            requests = pod.needs.requests
            cpu, memory, slots = cpu + requests.cpu_milli, memory + requests.memory_bytes, slots + 1
            for name, amount in requests.scalars.items():
                others[name] = others.get(name, 0) + amount
    return max(cpu, 0), max(memory, 0), slots, others


def _least(pods: Sequence[PodInfo]) -> Resources:
    """Return the smallest request of each resource."""
    sizes = [needs.requests for needs in dict.fromkeys(pod.needs for pod in pods)]
    scalars = {name: min(size.get(name) for size in sizes) for name in sizes[0].scalars}
    return Resources(
        cpu_milli=min(size.cpu_milli for size in sizes),
        memory_bytes=min(size.memory_bytes for size in sizes),
        scalars={name: amount for name, amount in scalars.items() if amount},
    )


def _have_room(rooms: Sequence[_Room], requests: Resources, count: int) -> bool:
    """Return whether some nodes have room for a number of equal pods."""
    for cpu, memory, pods, others in rooms:
        slots = pods
        if requests.cpu_milli:
            slots = min(slots, cpu // requests.cpu_milli)
        if requests.memory_bytes:
            slots = min(slots, memory // requests.memory_bytes)
        for name, amount in requests.scalars.items():
            slots = min(slots, others.get(name, 0) // amount)
        if (count := count - max(slots, 0)) <= 0:
            return True
    return False
