"""Keeps pods that lack room out of the scheduler's queue until a node may have room for them.

Kubernetes tries every such pod again whenever any pod ends, so a replay of a full cluster would
take time in proportion to the ends times the waiting pods. Nearly all of these attempts fail. The
backlog leaves out those that must fail, and returns the other pods in the order of the queue.
"""

from collections import Counter, defaultdict
from collections.abc import Hashable, Sequence
from typing import Any, Final

import attrs
from sortedcontainers import SortedDict

from kactors.bench.traces.gpu_sharing import GpuShare
from kactors.bench.traces.simulation.retry_order import Place, RetryOrder
from kactors.bench.traces.simulation.rooms import SIZELESS_FILTERS, Kind, RoomCounts, Rooms
from kactors.bench.traces.simulation.size_tree import Size, SizeTree
from kactors.scheduler.core import SchedulerCore
from kactors.scheduler.framework.framework import Framework
from kactors.scheduler.pod_info import PodInfo
from kactors.scheduler.queue.nominator import QueuedPod

#: Filters that give another answer for a node only after it has changed or lost a pod.
_LOCAL_FILTERS: Final = SIZELESS_FILTERS | {"NodeResourcesFit", GpuShare.name}
_KNOWN_POST_FILTERS: Final = frozenset({"DefaultPreemption", "DynamicResources"})


@attrs.define(eq=False)
class _Line:
    """Waiting pods for which the filters give the same answers.

    Attributes:
        entries: in the order of the queue, the pods that return together, with the time of their
            arrival: a single pod, or the waiting members of a gang.
        first: the first key of `entries`.
    """

    key: Hashable
    kind: Kind
    size: Size
    first: Place
    entries: "SortedDict[Place, tuple[Sequence[PodInfo], int]]" = attrs.field(factory=SortedDict)


class Backlog:
    """The pods that were taken out of a scheduler's queue."""

    def __init__(self, core: SchedulerCore, order: RetryOrder) -> None:
        self._core = core
        self._usable = all(
            _is_predictable(framework, profile.plugin_args.get("NodeResourcesFit") or {})
            for framework, profile in zip(
                core.frameworks.values(), core.config.profiles, strict=True
            )
        )
        self._order = order
        self._lines: dict[Hashable, _Line] = {}
        self._places: dict[str, tuple[_Line, Place]] = {}
        self._freed: dict[str, None] = {}
        self._trees: dict[Kind, SizeTree[_Line]] = {}
        self._counts: defaultdict[Kind, RoomCounts] = defaultdict(RoomCounts)
        # Lines that have failed since the last change stay out of the trees until the next one.
        self._failed: dict[_Line, None] = {}
        self._stale = False

    def hold(self, queued: Sequence[QueuedPod], arrived_ns: int) -> None:
        """Take a pod, or a gang's pods, out of the queue if only more room on a node can help."""
        pods = sorted((entry.pod for entry in queued), key=lambda pod: pod.uid)
        framework = self._core.frameworks[pods[0].needs.scheduler_name]
        minimum = 0 if framework.gangs is None else framework.gangs.minimum(pods[0])
        key = _line_key(pods, minimum)
        reasons = frozenset[str]().union(*(entry.rejected_by for entry in queued))
        if not self._usable or key is None or not reasons - {"GangScheduling"} <= _LOCAL_FILTERS:
            return
        place = self._order.place_of(pods[0])
        if (line := self._lines.get(key)) is None:
            kind = Kind.of(pods, framework)
            line = _Line(key, kind, kind.size_of(pods, minimum), place)
        # Unequal pods may fit in another order, so only a lack of room proves that they must fail.
        are_unequal = any(pod.needs is not pods[0].needs for pod in pods)
        if are_unequal and Rooms(line.kind).may_fit_together(line.size):
            return
        self._lines[key] = line
        line.entries[place] = (pods, arrived_ns)
        if len(line.entries) == 1 or place < line.first or self._freed:
            line.first = min(line.first, place)
            self._remove_from_tree(line)
            self._failed[line] = None
        for pod in pods:
            self._core.queue.delete(pod.uid)
            self._places[pod.uid] = (line, place)

    def reorder(self, uid: str) -> None:
        """Move a pod, with its gang, to its new place; no error if it is not here."""
        if uid not in self._places or self._places[uid][1][-1] != uid:
            return  # A gang moves with its first member.
        line, old = self._places[uid]
        pods, _ = entry = line.entries.pop(old)
        place = self._order.place_of(pods[0])
        line.entries[place] = entry
        self._places.update((pod.uid, (line, place)) for pod in pods)
        self._note_first(line)

    def _note_first(self, line: _Line) -> None:
        line.first = line.entries.peekitem(0)[0]
        if line not in self._failed:
            self._trees[line.kind].add(line, line.size, line.first)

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
        if not self._freed:
            return ""
        if self._stale:
            for line in self._failed:
                self._trees.setdefault(line.kind, SizeTree()).add(line, line.size, line.first)
            self._failed, self._stale = {}, False
        snapshot = self._core.cache.snapshot()
        nodes = [node for name in self._freed if (node := snapshot.get(name)) is not None]
        firsts = (
            tree.first(Rooms(kind, nodes, len(tree), self._counts[kind]).may_fit)
            for kind, tree in self._trees.items()
        )
        best = min(filter(None, firsts), key=lambda line: line.first, default=None)
        if best is None:
            self._freed = {}
            return ""
        uid = best.first[-1]
        self._release(best, best.first)
        return uid

    def _remove_from_tree(self, line: _Line) -> None:
        if (tree := self._trees.get(line.kind)) is not None:
            tree.discard(line)
            if not tree:
                del self._trees[line.kind]
                self._counts.pop(line.kind, None)

    def _release(self, line: _Line, place: Place) -> None:
        pods, arrived_ns = line.entries.pop(place)
        if line.entries:
            self._note_first(line)
        else:
            del self._lines[line.key]
            self._failed.pop(line, None)
            self._remove_from_tree(line)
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
