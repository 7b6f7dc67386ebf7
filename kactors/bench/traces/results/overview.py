"""Sums up a trace before its replay, so that a wrong column or unit is seen at once."""

from collections import Counter
from typing import Any, Final

import attrs

from kactors.bench.traces.cells import GIB, is_in_bytes
from kactors.bench.traces.events import SECOND, NodeChange, PodArrival, Trace, gang_of
from kactors.scheduler.node_info import NodeFacts
from kactors.scheduler.requirements import requirements_of
from kactors.scheduler.resources import Resources

_SPANS: Final = (("days", 86400), ("hours", 3600), ("minutes", 60))


@attrs.frozen(kw_only=True)
class Overview:
    """The totals and the offered load of a trace. Amounts are in cores, bytes and pieces.

    Attributes:
        formats: each file, with the format in which it was read.
        jobs: the number of gangs, and of pods outside gangs.
        nodes, capacity: the most that exists at one time.
        span_s: the time from the first arrival to the last one.
        requests: the sum over all pods.
        offered_load: the sum of request times duration, divided by the capacity over the span. A
            pod without a duration counts until the last arrival. It is None if the span or the
            capacity is 0.
        pods_by_priority: the number of pods with each priority.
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

    def as_json(self) -> dict[str, Any]:
        """Return the overview as plain data."""
        formats = [{"file": file, "format": title} for file, title in self.formats]
        return {**attrs.asdict(self), "formats": formats}

    def __str__(self) -> str:
        files: dict[str, list[str]] = {}
        for file, title in self.formats:
            files.setdefault(title, []).append(file)
        lines = [
            f"Read {names[0] if len(names) == 1 else f'{len(names):,} files'} as {title}."
            for title, names in files.items()
        ]
        when = f"over {_span(self.span_s)}" if self.span_s else "at once"
        lines.append(
            f"{_counted(self.jobs, 'job')} with {_counted(self.pods, 'pod')} "
            f"arrive{'s' * (self.jobs == 1)} {when}, on {_counted(self.nodes, 'node')}."
        )
        for name, requested in self.requests.items():
            load = self.offered_load[name]
            if requested:
                lines.append(
                    f"  {name}: {_amount(name, requested)} requested in all, capacity "
                    f"{_amount(name, self.capacity[name])}"
                    + ("" if load is None else f", offered load {_number(100 * load)}%")
                )
        return "\n".join(lines)


def _counted(count: int, noun: str) -> str:
    return f"{count:,} {noun}{'s' * (count != 1)}"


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
    return _number(amount) + (f" core{'s' * (amount != 1)}" if name == "cpu" else "")


class _Sums:
    """The sums over the events so far, by resource; work is an amount times nanoseconds."""

    def __init__(self, resources: tuple[str, ...]) -> None:
        self.resources = resources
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
        self._gangs: set[tuple[str, str]] = set()

    def add_node(self, change: NodeChange) -> None:
        if change.action not in {"put", "remove"}:
            return
        if self._at_last_arrival is None:
            self._at_last_arrival = self._capacity.copy(), self._capacity_since.copy()
        old, new = self._nodes.pop(change.name, Resources()), Resources()
        if change.node is not None:
            new = self._nodes[change.name] = NodeFacts.of(change.node).allocatable
        self.most_nodes = max(self.most_nodes, len(self._nodes))
        for name in self.resources:
            added = new.get(name) - old.get(name)
            self._capacity[name] += added
            self._capacity_since[name] += added * change.at_ns
            self.most[name] = max(self.most[name], self._capacity[name])

    def add_pod(self, arrival: PodArrival) -> None:
        self.pods += 1
        self.priorities[arrival.pod["spec"].get("priority") or 0] += 1
        self.span_ns, self._at_last_arrival = arrival.at_ns, None
        if not arrival.gang_size:
            self.jobs += 1
        elif (gang := gang_of(arrival.pod)) not in self._gangs:
            self.jobs += 1
            self._gangs.add(gang)
        requests = requirements_of(
            arrival.pod["spec"], arrival.pod["metadata"]["namespace"]
        ).requests
        ends = [ns for ns in (arrival.duration_ns, arrival.lifetime_ns) if ns is not None]
        length_ns = min(ends, default=-arrival.at_ns)
        for name in self.resources:
            if amount := requests.get(name):
                self.requests[name] += amount
                self.work[name] += amount * length_ns
                if not ends:
                    self._endless[name] += amount

    def load(self, name: str) -> float | None:
        capacity, since = self._at_last_arrival or (self._capacity, self._capacity_since)
        available = capacity[name] * self.span_ns - since[name]
        work = self.work[name] + self._endless[name] * self.span_ns
        return work / available if available else None


def overview(trace: Trace) -> Overview:
    """Return the overview of the part of a trace that is replayed."""
    sums = _Sums(trace.resources)
    for event in trace.events():
        if trace.until_ns is not None and event.at_ns > trace.until_ns:
            break
        if isinstance(event, PodArrival):
            sums.add_pod(event)
        else:
            sums.add_node(event)

    def amounts(counts: Counter[str]) -> dict[str, float]:
        return {
            name: counts[name] / 1000 if name == "cpu" else counts[name] for name in trace.resources
        }

    return Overview(
        formats=trace.formats,
        jobs=sums.jobs,
        pods=sums.pods,
        nodes=sums.most_nodes,
        span_s=sums.span_ns / SECOND,
        requests=amounts(sums.requests),
        capacity=amounts(sums.most),
        offered_load={name: sums.load(name) for name in trace.resources},
        pods_by_priority={str(key): count for key, count in sorted(sums.priorities.items())},
    )
