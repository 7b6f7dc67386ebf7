"""Loads a trace from files, checks it as a whole, and sorts its events."""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from itertools import chain, islice
from pathlib import Path
from tempfile import TemporaryFile
from typing import Final

import attrs

from kactors.api.objects import Object
from kactors.bench.progress import Progress, silent
from kactors.bench.traces.events import (
    DIVISIBLE,
    START,
    WHOLE_GANG,
    Amounts,
    Event,
    NodeChange,
    Notes,
    PodArrival,
    Trace,
    TraceError,
    gang_of,
    initial_nodes,
)
from kactors.bench.traces.readers.formats import Formats
from kactors.bench.traces.readers.jobs import amounts_of, divided
from kactors.bench.traces.readers.reading import Reading
from kactors.bench.traces.readers.spool import Spool
from kactors.scheduler.node_info import NodeFacts
from kactors.scheduler.requirements import requirements_of
from kactors.scheduler.resources import is_extended

_TURN: Final = 1024
_CUT_GANGS_SHOWN: Final = 5


def read_events(file: Path, notes: Notes, priorities: Mapping[str, int]) -> Iterator[Event]:
    """Yield the events of a file, in any order.

    Raises:
        TraceError: the file cannot be read, or is invalid.
    """
    with Reading(Formats(), priorities) as reading:
        yield from reading.events(file, notes)
        yield from reading.rest()


@attrs.define
class Census:
    """A summary of the events of a trace.

    Attributes:
        first_ns, last_ns: the arrival of the first pod, and the time of the last event.
        requested, offered: the resources that any pod requests, and that any node has.
        gangs: the number of pods in the gangs whose size is not given.
        sizes: the number of nodes with each capacity.
        most_requested, most_offered: the largest amount of one pod, and of one node.
    """

    pods: int = 0
    nodes: set[str] = attrs.field(factory=set)
    first_ns: int = -START
    last_ns: int = START
    requested: set[str] = attrs.field(factory=set)
    offered: set[str] = attrs.field(factory=set)
    has_gangs: bool = False
    gangs: Counter[tuple[str, str]] = attrs.field(factory=Counter)
    sizes: Counter[Amounts] = attrs.field(factory=Counter)
    most_requested: Counter[str] = attrs.field(factory=Counter)
    most_offered: Counter[str] = attrs.field(factory=Counter)

    def count(self, event: Event) -> None:
        """Add an event."""
        self.last_ns = max(self.last_ns, event.at_ns)
        if isinstance(event, NodeChange):
            if event.node is not None:
                capacity = amounts_of(NodeFacts.of(event.node).allocatable)
                self.sizes[capacity] += event.name not in self.nodes
                self.nodes.add(event.name)
                _raise(capacity, self.offered, self.most_offered)
            return
        self.pods += 1
        self.first_ns = min(self.first_ns, event.at_ns)
        needs = requirements_of(event.pod["spec"], event.pod["metadata"]["namespace"])
        _raise(amounts_of(needs.requests), self.requested, self.most_requested)
        self.has_gangs |= bool(event.gang_size)
        if event.gang_size == WHOLE_GANG:
            self.gangs[gang_of(event.pod)] += 1

    def resources(self) -> tuple[str, ...]:
        """Return the resources to measure: CPU, memory, devices, and all that pods request."""
        others = self.requested | set(filter(is_extended, self.offered))
        return ("cpu", "memory", *sorted(others - {"cpu", "memory"}))

    def notes(self) -> list[str]:
        """Return warnings about resources that are requested in vain."""
        return [
            f"pods request {name}, which no node has, so they are never scheduled"
            for name in sorted(self.requested - self.offered)
        ] + [
            f"some pods request more {name} than any node has, so they are never scheduled: use "
            "larger nodes, or mark the totals of jobs as in --column gpu=COLUMN:per-job"
            for name, most in sorted(self.most_offered.items())
            if self.most_requested[name] > most
        ]


def _raise(amounts: Amounts, names: set[str], most: Counter[str]) -> None:
    for name, amount in amounts:
        if amount > most[name]:
            names.add(name)
            most[name] = amount


@contextmanager
def load_trace(
    files: Sequence[Path],
    *,
    nodes: Sequence[Object] = (),
    priorities: Mapping[str, int] | None = None,
    pods: int | None = None,
    speedup: float = 1.0,
    progress: Progress = silent,
    trace_format: str | None = None,
    columns: Sequence[str] = (),
) -> Iterator[Trace]:
    """Read and check all files, and yield their events as one trace, which begins with a pod.

    Args:
        nodes: further nodes, which exist from the start.
        priorities: the priorities for names in the priority column of CSV files.
        pods: the number of pods after which the trace ends; None for all.
        speedup: the factor by which events follow each other faster; pods run as long as before.
        progress: called now and then with the number of pods that were read.
        trace_format: the name of a built-in format, or the path of a file that maps columns.
        columns: the meanings of columns, such as ``cpu=req_cpu:millicores``.

    Raises:
        TraceError: a file or a mapping is invalid, there are no nodes, or no pod requests anything.
    """
    by_name = {name.lower(): value for name, value in (priorities or {}).items()}
    notes = [Notes(str(file)) for file in files]
    census = Census()
    with TemporaryFile(prefix="kactors-trace-") as scratch:
        spool = Spool(scratch)
        try:
            with Reading(Formats(trace_format, columns), by_name) as reading:
                readers = map(reading.events, files, notes)
                events = chain(initial_nodes(nodes), chain.from_iterable(readers), reading.rest())
                for event in _with_divided_jobs(events, reading, census, progress):
                    spool.add(event)
                    census.count(event)
            spool.flush()
        except OSError as problem:
            raise TraceError(
                f"the sorted trace cannot be written: {problem.strerror}: set TMPDIR elsewhere"
            ) from problem
        except (OverflowError, UnicodeError) as problem:
            raise TraceError(f"a pod or a node has an impossible value: {problem}") from problem
        title = " + ".join(file.name for file in files)
        if not census.pods:
            message = f"{title}: there are no pods: add a file with pods, or use --generate"
            skipped = (note for note in chain.from_iterable(notes) if "was ignored" in note)
            raise TraceError(". ".join([message, *skipped]))
        if not census.requested:
            raise TraceError(
                f"{title}: no pod requests anything, so every scheduler would look the same: add "
                "requests, or name their column, as in --column cpu=COLUMN"
            )
        if not census.nodes:
            raise TraceError(
                f"{title}: there are no nodes: add a list of nodes with another --trace, or use "
                "--nodes with --node-size, or --cluster"
            )
        count = min(census.pods, pods or census.pods)
        share = count / census.pods
        unused = [
            f"--priority {name} has no effect, because no row has this name as its priority"
            for name in priorities or ()
            if not reading.has_priority(name)
        ]
        yield Trace(
            title=title,
            events=lambda: _adjusted(spool, census, count, speedup),
            pods=count,
            nodes=len(census.nodes),
            span_ns=int((census.last_ns - census.first_ns) / speedup * share),
            resources=census.resources(),
            has_gangs=census.has_gangs,
            notes=(*chain.from_iterable(notes), *unused, *_notes_on_first(spool, census, count)),
            formats=tuple(zip(map(str, files), (note.format for note in notes), strict=True)),
        )


def _notes_on_first(events: Iterable[Event], whole: Census, pods: int) -> list[str]:
    """Return the warnings about the pods that are replayed, which may be only the first ones."""
    if pods == whole.pods:
        return whole.notes()
    first = Census(offered=whole.offered, most_offered=whole.most_offered)
    arrivals = (event for event in events if isinstance(event, PodArrival))
    gangs = set()
    for arrival in islice(arrivals, pods):
        first.count(arrival)
        if arrival.gang_size:
            gangs.add(gang_of(arrival.pod))
    later = (gang_of(arrival.pod) for arrival in (arrivals if gangs else ()) if arrival.gang_size)
    return first.notes() + [
        f"--pods leaves out {count:,} of the pods of the gang {name}: choose another number"
        for (_, name), count in Counter(filter(gangs.__contains__, later)).most_common(
            _CUT_GANGS_SHOWN
        )
    ]


def _with_divided_jobs(
    events: Iterable[Event], reading: Reading, census: Census, progress: Progress
) -> Iterator[Event]:
    """Yield the events; jobs that may be divided come last, when the census has all nodes."""
    pods = 0
    with TemporaryFile(prefix="kactors-trace-") as scratch:
        jobs = Spool(scratch)
        for event in events:
            pods += isinstance(event, PodArrival)
            if not pods % _TURN:
                progress(pods)
            if isinstance(event, PodArrival) and event.gang_size == DIVISIBLE:
                jobs.add(event)
            else:
                yield event
        if not census.nodes:
            yield from initial_nodes(reading.spare_nodes())
        jobs.flush()
        yield from divided((job for job in jobs if isinstance(job, PodArrival)), census.sizes)


def _adjusted(
    events: Iterable[Event], census: Census, pods: int, speedup: float
) -> Iterator[Event]:
    """Yield the events with times from 0 on, and with the sizes of all gangs."""
    is_cut, gang, room = pods < census.pods, None, pods
    for event in events:
        at_ns = max(event.at_ns - census.first_ns, 0)
        at_ns = at_ns if speedup == 1 else round(at_ns / speedup)
        if isinstance(event, NodeChange):
            yield event._replace(at_ns=at_ns)
        elif (pods := pods - 1) >= 0:
            size = event.gang_size
            size = census.gangs[gang_of(event.pod)] if size == WHOLE_GANG else size
            if is_cut and size:  # the last gang must not wait for pods that never come
                if gang != gang_of(event.pod):
                    gang, room = gang_of(event.pod), pods + 1
                size = min(size, room)
            yield event._replace(at_ns=at_ns, gang_size=size)
