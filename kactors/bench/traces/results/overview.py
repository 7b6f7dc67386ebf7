"""Sums up a trace before its replay, so that a wrong column or unit is seen at once."""

from collections import Counter
from typing import Any, Final

import attrs

from kactors.bench.notices import distortion
from kactors.bench.traces.cells import GIB, is_in_bytes
from kactors.bench.traces.events import SECOND, NodeChange, PodArrival, RowCount, Trace
from kactors.bench.traces.results.oversized_gangs import OversizedGangs
from kactors.console.plain_text import counted
from kactors.evidence.notice import Notice
from kactors.scheduler.node_info import NodeFacts
from kactors.scheduler.requirements import requirements_of
from kactors.scheduler.resources import Resources

_SPANS: Final = (("days", 86400), ("hours", 3600), ("minutes", 60))


@attrs.frozen(kw_only=True)
class Overview:
    """The totals and the offered load of a trace. Amounts are in cores, bytes and pieces.

    The window of a replay depends on its policy. These figures refer to the part that all share:
    the window of a replay in which no pod waits.

    Attributes:
        formats: each file, with the format in which it was read.
        nodes, capacity: the most that exists at one time.
        span_s: the time from the first arrival to the last one.
        requests: the sum over all pods.
        offered_load: the sum of request times duration, divided by the capacity over `load_span_s`,
            to whose end a pod without a duration counts. It is None if the divisor is 0.
        load_span_s: `Trace.until_ns` if pods run until then, and otherwise `span_s`.
        pods_by_priority: the number of pods with each priority.
        later_changes: the number of times that a node is added, resized or removed afterwards.
        has_recorded_waits: whether the trace says how long any pod has waited.
        inflated: whether inflation replaces the times, so that the text leaves them out.
        rows: what became of the rows of the files; None for a generated workload.
        warnings: what is known to go wrong under every policy.
    """

    formats: tuple[tuple[str, str], ...]
    jobs: int
    pods: int
    nodes: int
    span_s: float
    requests: dict[str, float]
    capacity: dict[str, float]
    offered_load: dict[str, float | None]
    pods_by_priority: dict[str, int]
    load_span_s: float = 0.0
    later_changes: int = 0
    has_recorded_waits: bool = False
    inflated: bool = False
    warnings: tuple[Notice, ...] = ()
    rows: RowCount | None = None

    def as_json(self) -> dict[str, Any]:
        """Return the overview as plain data."""
        formats = [{"file": file, "format": title} for file, title in self.formats]
        others = ("later_changes", "has_recorded_waits", "inflated", "warnings", "rows")
        return {**attrs.asdict(self, filter=attrs.filters.exclude(*others)), "formats": formats}

    def __str__(self) -> str:
        files: dict[str, list[str]] = {}
        for file, title in self.formats:
            files.setdefault(title, []).append(file)
        lines = [
            f"Read {names[0] if len(names) == 1 else f'{len(names):,} files'} as {title}."
            for title, names in files.items()
        ]
        if self.rows:
            lines.append(str(self.rows))
        when = f"over {_span(self.span_s)}" if self.span_s else "at once"
        jobs = f"{counted(self.jobs, 'job')} with {counted(self.pods, 'pod')}"
        nodes = counted(self.nodes, "node")
        arrive = "arrives" if self.jobs == 1 else "arrive"
        lines.append(
            f"Before inflation, the trace has {jobs}, and {nodes}."
            if self.inflated
            else f"{jobs} {arrive} {when}, on {nodes}."
        )
        over = f"over {_span(self.load_span_s)}"
        for name, requested in self.requests.items():
            load = None if self.inflated else self.offered_load[name]
            if requested:
                lines.append(
                    f"  {name}: {_amount(name, requested)} requested in all, capacity "
                    f"{_amount(name, self.capacity[name])}"
                    + ("" if load is None else f", offered load {_number(100 * load)}% {over}")
                )
        if self.later_changes:
            lines.append(
                f"This leaves out {counted(self.later_changes, 'later change')} of nodes, which "
                "a replay applies only if it still has pods."
            )
        return "\n".join(lines)


def _number(value: float) -> str:
    decimals = 0 if value >= 100 else 1 if value >= 1 else 4
    text = f"{value:,.{decimals}f}"
    return text.rstrip("0").rstrip(".") if decimals else text


def _span(seconds: float) -> str:
    unit, length = next((pair for pair in _SPANS if seconds >= 2 * pair[1]), ("s", 1))
    return f"{_number(seconds / length)} {unit}"


def _amount(name: str, amount: float) -> str:
    if is_in_bytes(name):
        return f"{_number(amount / GIB)} GiB"
    if name == "cpu":
        return f"{_number(amount)} {'core' if amount == 1 else 'cores'}"
    return _number(amount)


class _Sums:
    """The sums over the events so far, by resource; work is an amount times nanoseconds."""

    def __init__(self, trace: Trace) -> None:
        self.resources = trace.resources
        self.has_recorded_waits = False
        self.oversized = OversizedGangs(trace.resources)
        # The changes of nodes after `_end_ns`, at which the pods so far end if none waits.
        self.later: list[NodeChange] = []
        self._end_ns = 0
        self._until_ns = trace.until_ns
        self.pods = self.jobs = self.most_nodes = self.span_ns = 0
        self.requests: Counter[str] = Counter()
        self.priorities: Counter[int] = Counter()
        self.work: Counter[str] = Counter()
        self.most: Counter[str] = Counter()
        # What pods without an end request, what nodes have, and the same weighted by the time at
        # which it came. Their integrals up to any later time follow from these.
        self._endless: Counter[str] = Counter()
        self._capacity: Counter[str] = Counter()
        self._capacity_since: Counter[str] = Counter()
        self._at_last_arrival: tuple[Counter[str], Counter[str]] | None = None
        self._nodes: dict[str, Resources] = {}
        self._pods_to_come: dict[str, int] = {}

    def add_node(self, change: NodeChange) -> None:
        if change.action not in {"put", "remove"}:
            return
        if change.node is not None:
            self.oversized.add_node(change.name, NodeFacts.of(change.node).allocatable)
        self.later.append(change)
        if change.at_ns <= self._end_ns or self._is_awaited(change):
            self.extend(change.at_ns)

    def _is_awaited(self, change: NodeChange) -> bool:
        """Return whether a node is the first with a resource that pods have requested."""
        lacking = [name for name in self.requests if not self.most[name]]
        node = change.node
        return node is not None and any(map(NodeFacts.of(node).allocatable.get, lacking))

    def extend(self, end_ns: int) -> None:
        """Let the window last at least until a time, and count the changes of nodes so far."""
        self._end_ns = max(self._end_ns, end_ns)
        for change in self.later:
            self._change_node(change)
        self.later.clear()

    def _change_node(self, change: NodeChange) -> None:
        if self._at_last_arrival is None:
            self._at_last_arrival = self._capacity.copy(), self._capacity_since.copy()
        old, new = self._nodes.pop(change.name, Resources()), Resources()
        if change.node is not None:
            new = self._nodes[change.name] = NodeFacts.of(change.node).allocatable
        if not self.pods:  # a node that is removed before the first pod arrives does not count
            self.most_nodes, self.most = 0, Counter()
        self.most_nodes = max(self.most_nodes, len(self._nodes))
        for name in self.resources:
            added = new.get(name) - old.get(name)
            self._capacity[name] += added
            self._capacity_since[name] += added * change.at_ns
            self.most[name] = max(self.most[name], self._capacity[name])

    def add_pod(self, arrival: PodArrival) -> None:
        left_ns = None if self._until_ns is None else self._until_ns - arrival.at_ns
        ends = [ns for ns in (arrival.duration_ns, arrival.lifetime_ns, left_ns) if ns is not None]
        self.extend(arrival.at_ns + min(ends, default=0))
        self.pods += 1
        self.has_recorded_waits |= arrival.recorded_wait_ns is not None
        self.priorities[arrival.pod["spec"].get("priority") or 0] += 1
        self.span_ns, self._at_last_arrival = arrival.at_ns, None
        self.jobs += arrival.job not in self._pods_to_come
        if arrival.job and (to_come := self._pods_to_come.pop(arrival.job, arrival.job_size) - 1):
            self._pods_to_come[arrival.job] = to_come
        requests = requirements_of(
            arrival.pod["spec"], arrival.pod["metadata"]["namespace"]
        ).requests
        self.oversized.add_pod(arrival, requests, ends_job=arrival.job not in self._pods_to_come)
        length_ns = min(ends, default=-arrival.at_ns)
        for name in self.resources:
            if amount := requests.get(name):
                self.requests[name] += amount
                self.work[name] += amount * length_ns
                if not ends:
                    self._endless[name] += amount

    @property
    def load_span_ns(self) -> int:
        # The time in which the cluster only empties would hide an overload.
        return self._end_ns if self._end_ns == self._until_ns else self.span_ns

    def load(self, name: str) -> float | None:
        capacity, since = self._capacity, self._capacity_since
        if self._at_last_arrival and self.load_span_ns == self.span_ns:
            capacity, since = self._at_last_arrival
        available = capacity[name] * self.load_span_ns - since[name]
        work = self.work[name] + self._endless[name] * self.span_ns
        return work / available if available else None


def overview(trace: Trace, *, inflated: bool = False) -> Overview:
    """Return the overview of the part of a trace that is replayed, or is about to be inflated."""
    sums = _Sums(trace)
    for event in trace.events():
        if trace.until_ns is not None and event.at_ns > trace.until_ns:
            break
        if isinstance(event, PodArrival):
            sums.add_pod(event)
        else:
            sums.add_node(event)
    if inflated:  # which takes the late nodes too
        sums.extend(0)

    def amounts(counts: Counter[str]) -> dict[str, float]:
        return {
            name: counts[name] / 1000 if name == "cpu" else counts[name] for name in trace.resources
        }

    oversized = sums.oversized.count()
    warning = distortion(
        "oversized-gang",
        f"the whole cluster is too small for {counted(oversized, 'gang')}, which can never start: "
        "use more or larger nodes",
    )
    return Overview(
        formats=trace.formats,
        rows=trace.rows,
        jobs=sums.jobs,
        pods=sums.pods,
        nodes=sums.most_nodes,
        span_s=sums.span_ns / SECOND,
        requests=amounts(sums.requests),
        capacity=amounts(sums.most),
        offered_load={name: sums.load(name) for name in trace.resources},
        pods_by_priority={str(key): count for key, count in sorted(sums.priorities.items())},
        load_span_s=sums.load_span_ns / SECOND,
        later_changes=len(sums.later),
        has_recorded_waits=sums.has_recorded_waits,
        inflated=inflated,
        warnings=(warning,) if oversized else (),
    )
