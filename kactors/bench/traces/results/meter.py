"""Collects the results of one replay, whichever scheduler places the pods."""

from collections import Counter, defaultdict
from collections.abc import Callable, Sequence
from functools import cache
from typing import Any, Final, NamedTuple

import attrs
import numpy as np
from numpy.typing import NDArray

from kactors.api.placement import RequiredNodeAffinity, find_untolerated
from kactors.bench.clock import thread_cpu_ns
from kactors.bench.notices import invalid_placement
from kactors.bench.traces.events import SECOND, Trace
from kactors.bench.traces.gpu_sharing import GPU_MILLI, WHOLE
from kactors.bench.traces.results.causes import POD_LIMIT
from kactors.bench.traces.results.fragmentation import SharedGpus, fragmentation
from kactors.bench.traces.results.job_figures import JobFigures
from kactors.bench.traces.results.summaries import Curves, Sketch
from kactors.evidence.notice import Notice
from kactors.scheduler.node_info import NodeFacts
from kactors.scheduler.plugins.node_unschedulable import TAINT as CORDON
from kactors.scheduler.requirements import Requirements
from kactors.scheduler.resources import Resources

#: The amounts of the trace's resources, in their order.
Size = tuple[int, ...]

#: The fates of a pod: it ran to its end or was deleted while it ran; it was deleted while it
#: waited; it still runs at the end; it still waits at the end.
FATES: Final = ("finished", "withdrawn", "running", "pending")
_COUNTS: Final = ("pending", "running", "nodes_used")
_PENDING, _RUNNING, _NODES_USED = range(len(_COUNTS))
_SIZES_MAX: Final = 2048
_PROBLEMS_MAX: Final = 10


class PodRecord(NamedTuple):
    """The record of one pod. Times are virtual seconds, and None for what has not happened.

    Attributes:
        fate: ``finished``, ``withdrawn`` while it waited, or ``running`` or ``pending`` at the end.
        node, start_s: those of its latest start.
        evictions: how often it was preempted, or lost its node.
        waiting_s: the sum of its waits; None if it never had a node.
        requests: the amounts of the trace's resources, in millicores, bytes and pieces.
        job: the key of its job; empty if the pod is a job by itself.
        recorded_wait_s: its wait according to the trace.
    """

    namespace: str
    name: str
    gang: str
    priority: int
    fate: str
    node: str
    evictions: int
    arrival_s: float
    start_s: float | None
    end_s: float | None
    waiting_s: float | None
    requests: Size
    job: str = ""
    recorded_wait_s: float | None = None


@attrs.define
class _Priority:
    """The results of the pods with one priority."""

    waits: Sketch = attrs.field(factory=Sketch)
    never_scheduled: int = 0
    preemptions: int = 0


@attrs.define
class _Node:
    """A node.

    Attributes:
        shared_gpus: the free thousandths of each GPU that has shares on it.
        closed: whether it is closed to pods, by the number of their selectors and tolerations.
        freed_ns, room_before: when a pod last left it, and its `room` until then.
    """

    facts: NodeFacts
    capacity: Size
    free: list[int]
    pods: int = 0
    shared_gpus: dict[int, int] = attrs.field(factory=dict)
    closed: dict[int, bool] = attrs.field(factory=dict)
    freed_ns: int = -1
    room_before: Size = ()

    def is_closed(self, number: int, needs: Requirements) -> bool:
        """Return `repels`, which is remembered by the number of a pod's constraints."""
        if number not in self.closed:
            self.closed[number] = self.repels(needs)
        return self.closed[number]

    def repels(self, needs: Requirements) -> bool:
        """Return whether labels, taints or a cordon keep a pod away."""
        facts = self.facts
        taints = (*facts.taints, CORDON) if facts.unschedulable else facts.taints
        return (
            not needs.required_nodes.matches(facts.labels, facts.name)
            or find_untolerated(taints, needs.tolerations) is not None
        )

    def room(self, gpu_column: int | None) -> Size:
        """Return the largest amounts that one pod can get, and the free places for pods."""
        room = [*self.free, self.facts.allocatable.pods - self.pods]
        if gpu_column is not None and (parts := self.shared_gpus.values()):
            room[gpu_column] = max(room[gpu_column] - sum(parts), *parts)
        return tuple(room)


class Meter:
    """The results of a replay so far.

    A `Player` reports pods and nodes. The code that runs the scheduler sets the attributes, as far
    as it can measure them.

    All results refer to one window. It begins with the first arrival, and ends when a pod last
    arrives, starts or ends, or at `Trace.until_ns` if pods exist until then.

    Attributes:
        window_ns: the end of the window so far.
        jobs: the figures of jobs.
        attempts: the CPU time of each scheduling attempt, in seconds.
        cpu_seconds: the CPU time of the replay, without `overhead_ns`.
        scheduler_cpu_seconds: the part of it that an executable has used; None for a policy.
        memory_bytes: the largest size of the scheduler's data; None if it is unknown.
        overhead_ns: the CPU time spent on expensive measurements.
        complete: whether the replay has reached the end of the trace.
        problems: descriptions of invalid results.
        notes: warnings about this replay.
        detail: the level of detail of the simulated API server; None for a replay without one.
        ties: the rule by which one of several best nodes was chosen; None for an executable.
        queue_sort: the plugin that has ordered the waiting pods; None for an executable.
        on_pod: called once for each pod, when it leaves or the replay ends.
    """

    def __init__(self, trace: Trace) -> None:
        self.attempts = Sketch()
        self.cpu_seconds = 0.0
        self.scheduler_cpu_seconds: float | None = None
        self.memory_bytes: int | None = None
        self.overhead_ns = 0
        self.complete = False
        self.problems: list[Notice] = []
        self.notes: list[Notice] = []
        self.detail: str | None = None
        self.ties: str | None = None
        self.queue_sort: str | None = None
        self.on_pod: Callable[[PodRecord], None] | None = None
        self.arrived = self.window_ns = 0
        self.jobs = JobFigures()
        self._until_ns = trace.until_ns
        self._most_nodes = 0
        self._largest: Size = (0,) * len(trace.resources)
        self._last_freed = ""
        # These changes of nodes count only if the window grows beyond them.
        self._later: list[tuple[int, str, NodeFacts | None]] = []
        self._gpu_column = trace.resources.index(GPU_MILLI) if trace.shares_gpus else None
        self._resources = trace.resources
        self._bindings = self._displaced = self._now_ns = self._last_end_ns = 0
        self._fates = dict.fromkeys(FATES, 0)
        self._waits = Sketch()
        self._priorities: defaultdict[int, _Priority] = defaultdict(_Priority)
        self._nodes: dict[str, _Node] = {}
        # The number of pods by their size, followed by the number of their constraints.
        self._sizes: Counter[tuple[int, ...]] = Counter()
        self._numbers: dict[tuple[RequiredNodeAffinity, str], int] = {}
        self._constraints: dict[int, Requirements] = {}
        # The counts, then the requested amount of each resource, then its capacity.
        self._levels = [0] * (len(_COUNTS) + 2 * len(trace.resources))
        self._curves = Curves(trace.span_ns, self._levels, self._fragmentation)

    def size_of(self, amounts: Resources) -> Size:
        """Return the amounts of the resources that are measured."""
        return tuple(map(amounts.get, self._resources))

    def advance(self, now_ns: int) -> None:
        """Let virtual time pass; all other calls happen at the latest time."""
        self._now_ns = now_ns

    def close_window(self) -> None:
        """Decide the end of the window, when the replay has ended or is interrupted."""
        has_pods = self._levels[_PENDING] or self._levels[_RUNNING]
        if self.complete and has_pods and self._until_ns is not None:
            self._now_ns = self._until_ns
            self.extend_window()

    def extend_window(self) -> None:
        """Let the window reach the present, and count the changes of nodes until then."""
        if self._now_ns > self.window_ns:
            later, self._later = self._later, []
            for at_ns, name, facts in later:
                self._curves.advance(at_ns)
                self._change_node(name, facts)
            self._curves.advance(self._now_ns)
            self.window_ns = self._now_ns

    def problem(self, rule: str, text: str) -> None:
        """Record an invalid result; only the first few are kept, and the first of each rule."""
        finding = invalid_placement(rule, f"at {self._now_ns / SECOND:,.0f} s: {text}")
        is_new = all(finding.fields != known.fields for known in self.problems)
        if is_new or len(self.problems) < _PROBLEMS_MAX:
            self.problems.append(finding)

    def node_changed(self, name: str, facts: NodeFacts | None) -> None:
        """Record a new or changed node, or the removal of an empty one."""
        if self._now_ns > self.window_ns:
            self._later.append((self._now_ns, name, facts))
        else:
            self._change_node(name, facts)

    def _change_node(self, name: str, facts: NodeFacts | None) -> None:
        capacity = nothing = (0,) * len(self._resources)
        if facts is not None:
            capacity = self.size_of(facts.allocatable)
            self._nodes.setdefault(name, _Node(facts, nothing, [*nothing]))
            self._largest = tuple(map(max, self._largest, capacity, strict=True))
        node = self._nodes[name]
        for column, (old, new) in enumerate(zip(node.capacity, capacity, strict=True)):
            node.free[column] += new - old
            self._levels[len(_COUNTS) + len(nothing) + column] += new - old
        if facts is None:
            del self._nodes[name]
        else:
            node.facts, node.capacity, node.closed = facts, capacity, {}
            self._last_freed = name
        # A node that is removed before the first pod arrives is not in the window.
        self._most_nodes = max(self._most_nodes if self.arrived else 0, len(self._nodes))

    def pod_arrived(self, size: Size, needs: Requirements) -> None:
        """Record a new pod."""
        self.extend_window()
        self.arrived += 1
        self._levels[_PENDING] += 1
        key = (needs.required_nodes, repr(needs.tolerations))
        number = self._numbers.setdefault(key, self.arrived)
        self._constraints.setdefault(number, needs)
        self._sizes[*size, number] += 1
        if len(self._sizes) > _SIZES_MAX:
            self._sizes = Counter(dict(self._sizes.most_common(_SIZES_MAX // 2)))
            for node in self._nodes.values():
                node.closed.clear()
            self._constraints = {kind[-1]: self._constraints[kind[-1]] for kind in self._sizes}
            self._numbers = {
                key: at for key, at in self._numbers.items() if at in self._constraints
            }

    def pod_started(self, name: str, size: Size, node_name: str, gpu: int | None = None) -> None:
        """Record that a pod got a node, and perhaps a share of a GPU; check that it has room."""
        self._bindings += 1
        node = self._move(size, node_name, gpu, 1)
        if (column := self._gpu_column) is not None and size[column]:
            shared = node.shared_gpus.values()
            # The shares of a GPU that was removed still count against the node's total.
            has_all = max(node.shared_gpus, default=0) * WHOLE < node.capacity[column]
            if min(shared, default=0) < 0 or (has_all and node.free[column] < sum(shared)):
                self.problem(
                    "gpu-share",
                    f"pod {name} was bound to {node_name}, where no single GPU has room",
                )
        if min(node.free) < 0:
            for resource, amount, free in zip(self._resources, size, node.free, strict=True):
                if amount and free < 0:
                    self.problem(
                        "capacity", f"pod {name} was bound to {node_name}, which lacks {resource}"
                    )

    def lacked(self, size: Size, node_name: str) -> list[str]:
        """Return what a node lacked for a pod until now, if other pods have just left it."""
        node = self._nodes[node_name]
        return self._lacks(node, size) if node.freed_ns == self._now_ns else []

    def still_lacked(self, size: Size, needs: Requirements) -> list[str]:
        """Return what the node that last changed or lost a pod lacks for one that may use it.

        One node is a sample; looking at all would make the cost of a pod grow with the cluster.
        """
        node = self._nodes.get(self._last_freed)
        return [] if node is None or node.repels(needs) else self._lacks(node, size)

    def lacking_for_two(self, size: Size) -> tuple[str, ...]:
        """Return the resources that nodes have, but none so far enough for two such pods."""
        amounts = zip(self._resources, size, self._largest, strict=True)
        return tuple(sorted(name for name, wanted, most in amounts if 0 < most < 2 * wanted))

    def _lacks(self, node: _Node, size: Size) -> list[str]:
        room = node.room_before if node.freed_ns == self.window_ns else node.room(self._gpu_column)
        amounts = zip((*self._resources, POD_LIMIT), (*size, 1), room, strict=True)
        return [name for name, wanted, free in amounts if wanted > max(free, 0)]

    def pod_stopped(self, size: Size, node_name: str, gpu: int | None = None) -> None:
        """Record that a pod has left its node; it counts as pending until `pod_left`."""
        self._move(size, node_name, gpu, -1)

    def pod_evicted(self, priority: int, *, preempted: bool) -> None:
        """Record that a pod was preempted, or that its node was removed."""
        self.extend_window()
        if preempted:
            self._priorities[priority].preemptions += 1
        else:
            self._displaced += 1

    def pod_left(self, fate: str, priority: int, waited_ns: int | None) -> None:
        """Record the fate of a pod, with its whole waiting time; None if it never had a node."""
        self._fates[fate] += 1
        if fate in FATES[:2]:  # the others are reported after the end, and stay in the curves
            self.extend_window()
            self._levels[_PENDING] -= 1
        if fate == "finished":
            self._last_end_ns = self._now_ns
        of_priority = self._priorities[priority]
        if waited_ns is None:
            of_priority.never_scheduled += 1
        else:
            self._waits.add(waited_ns / SECOND)
            of_priority.waits.add(waited_ns / SECOND)

    def _move(self, size: Size, node_name: str, gpu: int | None, sign: int) -> _Node:
        self.extend_window()
        node, levels = self._nodes[node_name], self._levels
        if sign < 0 and node.freed_ns != self._now_ns:
            node.freed_ns, self._last_freed = self._now_ns, node_name
            node.room_before = node.room(self._gpu_column)
        levels[_PENDING] -= sign
        levels[_RUNNING] += sign
        levels[_NODES_USED] += bool(node.pods + sign) - bool(node.pods)
        node.pods += sign
        for column, amount in enumerate(size):
            node.free[column] -= sign * amount
            levels[len(_COUNTS) + column] += sign * amount
        if gpu is not None and self._gpu_column is not None:
            free = node.shared_gpus.pop(gpu, WHOLE) - sign * size[self._gpu_column]
            if free != WHOLE:
                node.shared_gpus[gpu] = free
        return node

    def _fragmentation(self) -> list[float]:
        began_ns = thread_cpu_ns()
        free = [node.free for node in self._nodes.values()]
        gpus = None
        if self._gpu_column is not None:
            parts = [node.shared_gpus.values() for node in self._nodes.values()]
            gpus = SharedGpus(self._gpu_column, WHOLE, parts)

        @cache
        def closed_nodes(number: int) -> NDArray[np.bool_]:
            needs = self._constraints[number]
            return np.array([node.is_closed(number, needs) for node in self._nodes.values()], bool)

        shares = fragmentation(free, self._sizes, len(self._resources), gpus, closed_nodes)
        self.overhead_ns += thread_cpu_ns() - began_ns
        return shares

    def result(self) -> dict[str, Any]:
        """Return all results as plain data; see docs/reference/scheduler_traces.md."""
        intervals = self._curves.intervals()
        ends = [end_ns / SECOND for end_ns, _ in intervals]
        columns = [list(column) for column in zip(*(means for _, means in intervals), strict=True)]
        count = len(self._resources)
        used, capacity, shares = (
            dict(zip(self._resources, columns[start : start + count], strict=True))
            for start in range(len(_COUNTS), len(columns), count)
        )
        window_s = self.window_ns / SECOND
        priorities = sorted(self._priorities.items(), reverse=True)
        return {
            "complete": self.complete,
            "problems": self.problems,
            "notes": self.notes,
            "detail": self.detail,
            "ties": self.ties,
            "queue": self.queue_sort and {"sort": self.queue_sort, "retries": "backoff"},
            "window_s": window_s,
            "nodes": self._most_nodes,
            "jobs": self.jobs.result(),
            "pods": {"arrived": self.arrived, **self._fates},
            "never_scheduled": sum(group.never_scheduled for _, group in priorities),
            "preemptions": sum(group.preemptions for _, group in priorities),
            "displaced": self._displaced,
            "makespan_s": self._last_end_ns / SECOND,
            "finished_per_hour": _ratio(3600 * self._fates["finished"], window_s),
            "waiting_s": self._waits.summary(),
            "priorities": [
                {
                    "priority": priority,
                    "waiting_s": group.waits.summary(),
                    "never_scheduled": group.never_scheduled,
                    "preemptions": group.preemptions,
                }
                for priority, group in priorities
            ],
            "nodes_used": _mean(ends, columns[_NODES_USED]),
            "utilization": {
                name: _ratio(_mean(ends, used[name]), _mean(ends, capacity[name])) for name in used
            },
            "final_utilization": {
                name: _ratio(*self._levels[len(_COUNTS) + column :: count])
                for column, name in enumerate(self._resources)
            },
            "final_fragmentation": dict(zip(self._resources, self._fragmentation(), strict=True)),
            "fragmentation": {name: _mean(ends, shares[name]) for name in shares},
            "cpu_seconds": self.cpu_seconds,
            "pods_per_cpu_second": _ratio(self._bindings, self.cpu_seconds),
            "scheduler_cpu_seconds": self.scheduler_cpu_seconds,
            "scheduler_cpu_seconds_per_pod": (
                self.scheduler_cpu_seconds and _ratio(self.scheduler_cpu_seconds, self.arrived)
            ),
            "attempt_s": self.attempts.summary(),
            "memory_bytes": self.memory_bytes,
            "series": {
                "end_s": ends,
                **dict(zip(_COUNTS, columns, strict=False)),
                "utilization": {
                    name: [*map(_ratio, used[name], capacity[name], strict=True)] for name in used
                },
                "fragmentation": shares,
            },
        }


def _ratio(part: float, whole: float) -> float:
    return part / whole if whole else 0.0


def _mean(ends: Sequence[float], values: Sequence[float]) -> float:
    """Return the mean over time of the values of intervals with these ends."""
    if not ends[-1]:
        return values[-1]
    spans = zip([0.0, *ends], ends, values, strict=False)
    return sum((end - start) * value for start, end, value in spans) / ends[-1]
