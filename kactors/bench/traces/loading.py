"""Loads a trace from files, whose formats are recognized by their content."""

import io
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from itertools import chain
from pathlib import Path
from tempfile import TemporaryFile
from typing import Final

import attrs

from kactors.api.objects import Object
from kactors.bench.progress import Progress, silent
from kactors.bench.traces.events import (
    START,
    WHOLE_GANG,
    Event,
    NodeChange,
    Notes,
    Trace,
    TraceError,
    gang_of,
    initial_nodes,
)
from kactors.bench.traces.files import open_source
from kactors.bench.traces.recording import Recording, json_values
from kactors.bench.traces.simkube import SimKubeTrace, is_packed_trace, unpacked_parts
from kactors.bench.traces.spool import Spool
from kactors.bench.traces.table import read_table
from kactors.scheduler.node_info import NodeFacts
from kactors.scheduler.requirements import requirements_of
from kactors.scheduler.resources import Resources, is_extended

_TURN: Final = 1024


def read_events(file: Path, notes: Notes, priorities: Mapping[str, int]) -> Iterator[Event]:
    """Yield the events of a file, in any order.

    Raises:
        TraceError: the file cannot be read, or is invalid.
    """
    with open_source(file) as source:
        name = str(file)
        start = source.head.decode(source.encoding, "replace").lstrip()
        if is_packed_trace(source.head):
            yield from SimKubeTrace(name, notes).events(unpacked_parts(io.BufferedReader(source)))
        elif not start:
            raise TraceError(f"{file}: the file is empty")
        elif start.startswith(("{", "[")):
            values = json_values(source.text(), name, notes)
            first = next(values, None)
            if first is None:
                raise TraceError(f"{file}:1: the first JSON value is invalid or cut off")
            if isinstance(first[1], dict) and "events" in first[1]:
                parts = sorted(first[1].items(), key=lambda part: part[0] == "events")
                yield from SimKubeTrace(name, notes).events(parts)
            else:
                yield from Recording(name, notes).events(chain([first], values))
        elif start.startswith(("apiVersion:", "---")):
            raise TraceError(
                f"{file}: this is YAML: record with `-o json`, or give a dump with --cluster"
            )
        else:
            yield from read_table(source.text(), name, notes, priorities)


@attrs.define
class Census:
    """A summary of the events of a trace.

    Attributes:
        first_ns, last_ns: the arrival of the first pod, and the time of the last event.
        requested, offered: the resources that any pod requests, and that any node has.
        gangs: the number of pods in the gangs whose size is not given.
    """

    pods: int = 0
    nodes: set[str] = attrs.field(factory=set)
    first_ns: int = -START
    last_ns: int = START
    requested: set[str] = attrs.field(factory=set)
    offered: set[str] = attrs.field(factory=set)
    has_gangs: bool = False
    gangs: Counter[tuple[str, str]] = attrs.field(factory=Counter)

    def count(self, event: Event) -> None:
        """Add an event."""
        self.last_ns = max(self.last_ns, event.at_ns)
        if isinstance(event, NodeChange):
            if event.node is not None:
                self.nodes.add(event.name)
                self.offered.update(_names(NodeFacts.of(event.node).allocatable))
            return
        self.pods += 1
        self.first_ns = min(self.first_ns, event.at_ns)
        needs = requirements_of(event.pod["spec"], event.pod["metadata"]["namespace"])
        self.requested.update(_names(needs.requests))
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
        ]


def _names(amounts: Resources) -> Iterator[str]:
    yield from filter(amounts.get, ("cpu", "memory", "ephemeral-storage"))
    yield from amounts.scalars


@contextmanager
def load_trace(
    files: Sequence[Path],
    *,
    nodes: Sequence[Object] = (),
    priorities: Mapping[str, int] | None = None,
    pods: int | None = None,
    speedup: float = 1.0,
    progress: Progress = silent,
) -> Iterator[Trace]:
    """Read and check all files, and yield their events as one trace, which begins with a pod.

    Args:
        nodes: further nodes, which exist from the start.
        priorities: the priorities for names in the priority column of CSV files.
        pods: the number of pods after which the trace ends; None for all.
        speedup: the factor by which events follow each other faster; pods run as long as before.
        progress: called now and then with the number of pods that were read.

    Raises:
        TraceError: a file is invalid, or there are no pods or no nodes.
    """
    by_name = {name.lower(): value for name, value in (priorities or {}).items()}
    notes = [Notes(str(file)) for file in files]
    census = Census()
    with TemporaryFile(prefix="kactors-trace-") as scratch:
        spool = Spool(scratch)
        readers = (read_events(*pair, by_name) for pair in zip(files, notes, strict=True))
        try:
            for event in chain(initial_nodes(nodes), chain.from_iterable(readers)):
                spool.add(event)
                census.count(event)
                if not census.pods % _TURN:
                    progress(census.pods)
            spool.flush()
        except OSError as problem:
            raise TraceError(
                f"the sorted trace cannot be written: {problem.strerror}: set TMPDIR elsewhere"
            ) from problem
        except (OverflowError, UnicodeError) as problem:
            raise TraceError(f"a pod or a node has an impossible value: {problem}") from problem
        title = " + ".join(file.name for file in files)
        if not census.pods:
            raise TraceError(f"{title}: there are no pods: add a file with pods, or use --generate")
        if not census.nodes:
            raise TraceError(
                f"{title}: there are no nodes: add a list of nodes with another --trace, or use "
                "--nodes with --node-size, or --cluster"
            )
        count = min(census.pods, pods or census.pods)
        share = count / census.pods
        yield Trace(
            title=title,
            events=lambda: _adjusted(spool, census, count, speedup),
            pods=count,
            nodes=len(census.nodes),
            span_ns=int((census.last_ns - census.first_ns) / speedup * share),
            resources=census.resources(),
            has_gangs=census.has_gangs,
            notes=(*chain.from_iterable(notes), *census.notes()),
            formats=tuple(zip(map(str, files), (note.format for note in notes), strict=True)),
        )


def _adjusted(
    events: Iterable[Event], census: Census, pods: int, speedup: float
) -> Iterator[Event]:
    """Yield the events with times from 0 on, and with the sizes of all gangs."""
    for event in events:
        at_ns = max(event.at_ns - census.first_ns, 0)
        at_ns = at_ns if speedup == 1 else round(at_ns / speedup)
        if isinstance(event, NodeChange):
            yield event._replace(at_ns=at_ns)
        elif (pods := pods - 1) >= 0:
            size = event.gang_size
            size = census.gangs[gang_of(event.pod)] if size == WHOLE_GANG else size
            yield event._replace(at_ns=at_ns, gang_size=size)
