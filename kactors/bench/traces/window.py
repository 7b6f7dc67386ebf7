"""Cuts a workload at ``--pods`` and ``--until``, and makes a trace of the part before the cut."""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from typing import Final

from kactors.api.objects import replaced
from kactors.bench.notices import distortion
from kactors.bench.traces.events import (
    GPU,
    NODES_MAX,
    WHOLE_GANG,
    Amounts,
    Event,
    NodeChange,
    PodArrival,
    Trace,
    TraceError,
    gang_of,
)
from kactors.bench.traces.submissions import Entry, Submission
from kactors.evidence.notice import Notice
from kactors.scheduler.node_info import NodeFacts
from kactors.scheduler.requirements import requirements_of
from kactors.scheduler.resources import Resources, is_extended

_CUT_GANGS_SHOWN: Final = 5


def amounts_of(resources: Resources) -> Amounts:
    """Return the amounts that are not 0, without the number of pods."""
    names = ("cpu", "memory", "ephemeral-storage", *resources.scalars)
    return tuple((name, amount) for name in names if (amount := resources.get(name)))


class Window:
    """The part of a workload that is replayed.

    Args:
        pods, until_ns: the most pods, and the latest time; None for no limit.

    Attributes:
        requested: the largest amount of each resource that one pod requests.
        rows_beyond: the number of rows of files that come after the limits.
    """

    def __init__(self, pods: int | None, until_ns: int | None) -> None:
        self._most_pods = pods
        self._until_ns = until_ns
        self._pods = self._span_ns = self.rows_beyond = 0
        self._has_gangs = False
        self.requested: Counter[str] = Counter()
        self._offered: Counter[str] = Counter()
        self._nodes: set[str] = set()
        # A node that is added after the last arrival may come when the replay is over.
        self._early_nodes = self._early_resources = 0
        # The pods of the gangs that may consist of several submissions.
        self._gangs: Counter[tuple[str, str]] = Counter()
        self._left_out: Counter[tuple[str, str]] = Counter()
        # The numbers of the first and the last pod of each gang that a limit of pods may cut.
        self._ranges: dict[tuple[str, str], tuple[int, int]] = {}
        self._pods_seen = 0

    def cut(self, entries: Iterable[Entry], source: Iterable[Entry] = ()) -> Iterator[Entry]:
        """Yield and count the entries within the window; they are sorted by time, from 0 on.

        Args:
            source: the iterator from which ``entries`` are made. After the latest time its rest
                is only counted, so that it causes no warning and no error.

        Raises:
            TraceError: there are too many nodes at one time.
        """
        present: set[str] = set()
        for entry in entries:
            if self._until_ns is not None and entry.at_ns > self._until_ns:
                self.rows_beyond += entry.rows + sum(later.rows for later in source)
                return
            if isinstance(entry, NodeChange):
                if entry.node is not None:
                    self._nodes.add(entry.name)
                    _raise(self._offered, NodeFacts.of(entry.node).allocatable)
                    present.add(entry.name)
                elif entry.action == "remove":
                    present.discard(entry.name)
                if len(present) > NODES_MAX:
                    raise TraceError(
                        f"the trace has too many nodes: the limit is {NODES_MAX:,}; use a part of "
                        "the cluster"
                    )
                yield entry
                continue
            room = self._most_pods - self._pods if self._most_pods else entry.replicas
            left_out = max(entry.replicas - room, 0)
            if self._most_pods and entry.arrival.gang_size:
                self._follow_gang(entry, left_out)
            self._pods_seen += entry.replicas
            if room:
                self._count(entry, entry.replicas - left_out)
                yield entry._replace(left_out=left_out)
            else:
                self.rows_beyond += entry.rows

    def _follow_gang(self, members: Submission, left_out: int) -> None:
        """Record where the pods of a gang are, and how many of them the limit cuts off."""
        gang = _named_gang(members.arrival)
        key = gang or ("", members.arrival.pod["metadata"]["name"])
        is_cut = bool(left_out) and (left_out < members.replicas or gang in self._gangs)
        if is_cut:
            self._left_out[key] += left_out
        if gang or is_cut:
            first = self._ranges[key][0] if key in self._ranges else self._pods_seen + 1
            self._ranges[key] = first, self._pods_seen + members.replicas

    def _nearest_limits(self) -> str:
        """Return the nearest numbers of pods below and above the limit that cut no gang."""
        below = above = 0
        # The ranges are in the order of their first pods, and those that overlap count as one.
        for first, last in self._ranges.values():
            if first > max(above, self._pods):
                break
            if first > above:
                below = first - 1
            above = max(above, last)
        return f"{below} or {above}" if below else str(above)

    def _count(self, submission: Submission, pods: int) -> None:
        arrival, largest = submission.arrival, next(submission.pods())
        self._pods += pods
        self._span_ns = arrival.at_ns
        self._early_nodes, self._early_resources = len(self._nodes), len(self._offered)
        self._has_gangs |= bool(arrival.gang_size)
        needs = requirements_of(largest["spec"], largest["metadata"]["namespace"])
        _raise(self.requested, needs.requests)
        if gang := _named_gang(arrival):
            self._gangs[gang] += pods

    def trace(self, title: str, entries: Callable[[], Iterable[Entry]]) -> Trace:
        """Return the trace; ``entries`` returns what `cut` has yielded, with the sizes of jobs."""
        devices = filter(is_extended, [*self._offered][: self._early_resources])
        return Trace(
            title=title,
            events=lambda: self._events(entries()),
            pods=self._pods,
            nodes=self._early_nodes or len(self._nodes),
            span_ns=self._span_ns,
            until_ns=self._until_ns,
            resources=("cpu", "memory", *sorted({*self.requested, *devices} - {"cpu", "memory"})),
            has_gangs=self._has_gangs,
            notes=tuple(self._notes()),
        )

    def _notes(self) -> Iterator[Notice]:
        for name, most in sorted(self.requested.items()):
            if not self._offered[name]:
                text = (
                    f"pods request {name}, which no node has, so they are never scheduled: add it "
                    "to --node-size or to the list of nodes"
                )
                yield distortion(f"no-node-has-{name}", text)
            elif most > self._offered[name]:
                field = "gpu" if name == GPU else name
                yield distortion(
                    f"too-much-{name}",
                    f"some pods request more {name} than any node has, so they are never "
                    "scheduled: use larger nodes, or give the unit of a table's column and mark "
                    f"the totals of jobs, as in --column {field}=COLUMN[:UNIT]:per-job",
                )
        for (_, name), count in self._left_out.most_common(_CUT_GANGS_SHOWN):
            yield distortion(
                "cut-gang",
                f"--pods leaves out {count:,} of the pods of the gang {name}: "
                f"--pods {self._nearest_limits()} cuts no gang",
            )

    def _events(self, entries: Iterable[Entry]) -> Iterator[Event]:
        serial = 0
        for entry in entries:
            if isinstance(entry, NodeChange):
                yield entry
            elif entry.replicas == 1 and not (entry.arrival.gang_size or entry.arrival.job):
                yield entry.arrival
            else:
                serial += 1
                arrival = self._with_sizes(entry, serial)
                for pod in entry._replace(arrival=arrival).pods():
                    yield arrival._replace(pod=pod)

    def _with_sizes(self, submission: Submission, serial: int) -> PodArrival:
        """Return the template with the names and the sizes of its gang and its job."""
        arrival, members = submission.arrival, 1
        pod, size, job = arrival.pod, arrival.gang_size, ""
        if size:
            gang = _named_gang(arrival)
            members = self._gangs[gang] if gang else submission.replicas - submission.left_out
            if size == WHOLE_GANG:
                size = members
            elif submission.left_out or gang in self._left_out:
                size = min(size, members)  # it must not wait for pods that never come
            if not gang:
                group = {"podGroupName": f"{pod['metadata']['name']}-job{serial}"}
                pod = replaced(pod, group, "spec", "schedulingGroup")
            job = "/".join(("gang", *gang_of(pod)))
        if arrival.job:
            job, members = f"job/{arrival.job}", arrival.job_size
        job = job if members > 1 else ""
        return arrival._replace(pod=pod, gang_size=size, job=job, job_size=members)


def _named_gang(arrival: PodArrival) -> tuple[str, str] | None:
    return gang_of(arrival.pod) if "schedulingGroup" in arrival.pod["spec"] else None


def _raise(most: Counter[str], resources: Resources) -> None:
    for name, amount in amounts_of(resources):
        most[name] = max(most[name], amount)
