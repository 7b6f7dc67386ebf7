"""Loads a trace from files, checks it as a whole, and sorts its events."""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from itertools import chain
from pathlib import Path
from tempfile import TemporaryFile
from typing import Final

import attrs

from kactors.api.objects import Object
from kactors.bench.notices import assumption, omission
from kactors.bench.progress import Progress, silent
from kactors.bench.traces.events import (
    START,
    Amounts,
    NodeChange,
    Notes,
    RowCount,
    Trace,
    TraceError,
    initial_nodes,
)
from kactors.bench.traces.readers.formats import Formats
from kactors.bench.traces.readers.job_sizes import JobSizes
from kactors.bench.traces.readers.jobs import Machine, size_of
from kactors.bench.traces.readers.reading import Reading
from kactors.bench.traces.readers.repeats import without_repeats
from kactors.bench.traces.readers.spool import Spool
from kactors.bench.traces.submissions import Entry, Submission
from kactors.bench.traces.window import Window
from kactors.console.plain_text import listed

_TURN: Final = 1024


def read_events(file: Path, notes: Notes, priorities: Mapping[str, int]) -> Iterator[Entry]:
    """Yield the entries of a file, in any order.

    Raises:
        TraceError: the file cannot be read, or is invalid.
    """
    with Reading(Formats(), priorities) as reading:
        yield from reading.events(file, notes)
        yield from reading.rest()


@attrs.define
class _Contents:
    """The entries of all files.

    Attributes:
        spans: the first and the last arrival in each file that has pods.
        sizes: the capacities of the nodes.
        listed: how often each name occurs among the nodes that exist from the start.
    """

    spool: Spool
    spans: dict[int, tuple[int, int]] = attrs.field(factory=dict)
    sizes: dict[Amounts, None] = attrs.field(factory=dict)
    listed: Counter[str] = attrs.field(factory=Counter)

    def add(self, entries: Iterable[Entry], progress: Progress = silent) -> None:
        pods = 0
        for number, entry in enumerate(entries):
            self.spool.add(entry)
            if isinstance(entry, Submission):
                times = (entry.at_ns, *self.spans.get(entry.origin.file, ()))
                self.spans[entry.origin.file] = min(times), max(times)
                pods += entry.replicas or 1
            elif entry.node is not None:
                self.sizes[size_of(entry.node)] = None
                self.listed[entry.name] += entry.at_ns == START
            if not number % _TURN:
                progress(pods)
        self.spool.flush()

    def in_order(self, speedup: float, rows: RowCount) -> Iterator[Entry]:
        """Yield each entry once, with times from the first arrival on."""
        first_ns, _ = min(self.spans.values())
        for entry in without_repeats(self.spool, self.spans, rows):
            at_ns = max(entry.at_ns - first_ns, 0)
            at_ns = at_ns if speedup == 1 else round(at_ns / speedup)
            if isinstance(entry, NodeChange):
                yield entry._replace(at_ns=at_ns)
            else:
                yield entry._replace(arrival=entry.arrival._replace(at_ns=at_ns))


@contextmanager
def load_trace(
    files: Sequence[Path],
    *,
    nodes: Sequence[Object] = (),
    priorities: Mapping[str, int] | None = None,
    pods: int | None = None,
    until_ns: int | None = None,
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
        until_ns: the time after the first arrival at which it ends, with ``speedup`` applied.
        speedup: the factor by which events follow each other faster; pods run as long as before.
        progress: called now and then with the number of pods that were read.
        trace_format: the name of a built-in format, or the path of a file that maps columns.
        columns: the meanings of columns, such as ``cpu=req_cpu:millicores``.

    Raises:
        TraceError: a file or a mapping is invalid, there are no nodes, or no pod requests anything.
    """
    by_name = {name.lower(): value for name, value in (priorities or {}).items()}
    rows = RowCount()
    notes = [Notes(str(file), index, rows) for index, file in enumerate(files)]
    title, window = " + ".join(file.name for file in files), Window(pods, until_ns)
    with TemporaryFile(prefix="kactors-trace-") as scratch:
        replayed, job_sizes = Spool(scratch), JobSizes(scratch)
        with _spool() as spool, Reading(Formats(trace_format, columns), by_name) as reading:
            contents, readers = _Contents(spool), map(reading.events, files, notes)
            contents.add(chain(initial_nodes(nodes), *readers, reading.rest()), progress)
            if not contents.spans:
                message = f"{title}: there are no pods: add a file with pods, or use --generate"
                skipped = (note for note in chain(*notes) if note.code == "record-skipped")
                raise TraceError(". ".join([message, *skipped]))
            stated = [] if contents.sizes else reading.spare_nodes()
            contents.add(initial_nodes(stated))
            machine = Machine(contents.sizes, stated, is_batch=reading.is_batch)
            entries = contents.in_order(speedup, rows)
            for entry in window.cut(machine.fitted(entries), source=entries):
                replayed.add(entry)
                rows.replayed += entry.rows
                if isinstance(entry, Submission):
                    job_sizes.add(entry)
                    for note in entry.origin.notes:
                        notes[entry.origin.file].add(note, entry.origin.line)
            replayed.flush()
            job_sizes.flush()
        rows.left_out["beyond-limit"] = window.rows_beyond
        rows.left_out = +rows.left_out
        if not window.requested:
            raise TraceError(
                f"{title}: no pod requests anything, so every scheduler would look the same: add "
                "requests, or name their column, as in --column cpu=COLUMN"
            )
        if not contents.sizes:
            raise TraceError(
                f"{title}: there are no nodes: add a list of nodes with another --trace, or use "
                "--nodes with --node-size, or --cluster"
            )
        unused = [
            omission(
                f"priority-{name}",
                f"--priority {name} has no effect, because no row has this name as its priority: "
                "if an ignored column has it, add --column priority=COLUMN",
            )
            for name in priorities or ()
            if not reading.has_priority(name)
        ]
        if twice := [name for name, count in contents.listed.items() if count > 1]:
            text = f"of a node that is given twice, the last counts: {listed(twice)}"
            unused.append(assumption("repeated-node", text))
        trace = window.trace(title, lambda: job_sizes.filled_in(replayed))
        yield attrs.evolve(
            trace,
            rows=rows,
            speedup=speedup,
            is_batch=reading.is_batch,
            notes=(*chain.from_iterable(notes), *unused, *sorted(machine.notes), *trace.notes),
            formats=tuple(zip(map(str, files), (note.format for note in notes), strict=True)),
        )


@contextmanager
def _spool() -> Iterator[Spool]:
    """Yield an empty spool, and explain the failures of all spools in the context."""
    try:
        with TemporaryFile(prefix="kactors-trace-") as scratch:
            yield Spool(scratch)
    except OSError as problem:
        raise TraceError(
            f"the sorted trace cannot be written: {problem.strerror}: set TMPDIR elsewhere"
        ) from problem
    except (OverflowError, UnicodeError) as problem:
        raise TraceError(f"a pod or a node has an impossible value: {problem}") from problem
