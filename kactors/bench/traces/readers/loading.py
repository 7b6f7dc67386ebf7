"""Loads a workload trace for ``kactors bench --trace``: reads its files, checks and sorts them.

A *trace* records when the pods of a real cluster arrived, what they requested, and which nodes
there were. The benchmark replays it to compare schedulers. Each row of a file becomes an `Entry`:
either a `Submission` of one or several equal pods, or a `NodeChange`.

A trace may be larger than memory, so entries are kept in a `Spool`: a temporary file that takes
them in any order, and returns them sorted by time. `load_trace` makes two passes:

1. `Reading` parses all files into a first spool. After that, the sizes of all nodes and the time of
   the first pod are known.
2. The sorted entries go into a second spool, from which each replay reads. On the way, duplicate
   jobs are merged, times are shifted to begin at 0, `Machine` divides jobs that are larger than a
   node into pods, and `Window` cuts the trace at the user's limits.

`Notes` collects the warnings about one file. `RowCount` counts the rows that are replayed, and
those that are left out, so that the report can account for every row.
"""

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
from kactors.evidence.notice import Notice

#: The number of entries between two reports of progress.
_PROGRESS_INTERVAL: Final = 1024


def read_events(file: Path, notes: Notes, priorities: Mapping[str, int]) -> Iterator[Entry]:
    """Yield the entries of a file, in any order.

    Raises:
        TraceError: the file cannot be read, or is invalid.
    """
    with Reading(Formats(), priorities) as reading:
        yield from reading.events(file, notes)
        yield from reading.rest()  # the entries that are complete only after the last file


@attrs.define
class _Contents:
    """The result of the first pass: the entries of all files, and facts about them.

    Attributes:
        spool: holds the entries.
        arrival_spans: the times of the first and the last pod of each file, by the file's index.
            Files without pods are missing.
        node_sizes: the different capacities of nodes; a dict serves as an ordered set.
        initial_node_names: how often each name occurs among the nodes that exist from the start.
    """

    spool: Spool
    arrival_spans: dict[int, tuple[int, int]] = attrs.field(factory=dict)
    node_sizes: dict[Amounts, None] = attrs.field(factory=dict)
    initial_node_names: Counter[str] = attrs.field(factory=Counter)

    def add(self, entries: Iterable[Entry], progress: Progress = silent) -> None:
        """Store entries, and report the number of their pods now and then."""
        pods = 0
        for number, entry in enumerate(entries):
            self.spool.add(entry)
            if isinstance(entry, Submission):
                times = (entry.at_ns, *self.arrival_spans.get(entry.origin.file, ()))
                self.arrival_spans[entry.origin.file] = min(times), max(times)
                pods += entry.replicas or 1  # it is 0 until the job has been divided into pods
            elif entry.node is not None:
                self.node_sizes[size_of(entry.node)] = None
                self.initial_node_names[entry.name] += int(entry.at_ns == START)
            if number % _PROGRESS_INTERVAL == 0:
                progress(pods)
        self.spool.flush()

    def in_order(self, speedup: float, rows: RowCount) -> Iterator[Entry]:
        """Yield the entries by time and without duplicates; the first pod arrives at time 0."""
        first_ns, _ = min(self.arrival_spans.values())
        for entry in without_repeats(self.spool, self.arrival_spans, rows):
            at_ns = max(entry.at_ns - first_ns, 0)  # nodes may be older than the first pod
            if speedup != 1:  # a division would round large integers
                at_ns = round(at_ns / speedup)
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
    """Read and check all files, and provide them as one trace, which is valid within the context.

    Args:
        files: the files with pods and nodes, in any order.
        nodes: further nodes, which exist from the start.
        priorities: the priorities for names in the priority column of CSV files.
        pods: the number of pods after which the trace ends; None for all.
        until_ns: the time after the first pod at which the trace ends, with ``speedup`` applied.
        speedup: the factor by which events follow each other faster; pods run as long as before.
        progress: called now and then with the number of pods that were read.
        trace_format: the name of a built-in format, or the path of a file that maps columns.
        columns: the meanings of columns, such as ``cpu=req_cpu:millicores``.

    Raises:
        TraceError: a file or a mapping is invalid, there are no nodes, or no pod requests anything.
    """
    lowercase_priorities = {name.lower(): value for name, value in (priorities or {}).items()}
    rows = RowCount()
    notes = [Notes(str(file), index, rows) for index, file in enumerate(files)]
    title = " + ".join(file.name for file in files)
    window = Window(pods, until_ns)
    with TemporaryFile(prefix="kactors-trace-") as scratch:
        # These two share a file, which must outlive the first pass. `JobSizes` counts the pods of
        # jobs that have several rows, which is known only after their last row.
        replayed, job_sizes = Spool(scratch), JobSizes(scratch)
        with (
            _spool() as spool,
            Reading(Formats(trace_format, columns), lowercase_priorities) as reading,
        ):
            # The first pass.
            contents = _Contents(spool)
            readers = map(reading.events, files, notes, strict=True)
            contents.add(chain(initial_nodes(nodes), *readers, reading.rest()), progress)
            if not contents.arrival_spans:
                message = f"{title}: there are no pods: add a file with pods, or use --generate"
                skipped = (note for note in chain(*notes) if note.code == "record-skipped")
                raise TraceError(". ".join([message, *skipped]))
            # Without a list of nodes, use those that a file mentions, as in the header of a log.
            stated_nodes = [] if contents.node_sizes else reading.spare_nodes()
            contents.add(initial_nodes(stated_nodes))

            # The second pass.
            machine = Machine(contents.node_sizes, stated_nodes, is_batch=reading.is_batch)
            entries = contents.in_order(speedup, rows)
            for entry in window.cut(machine.fitted(entries), source=entries):
                replayed.add(entry)
                rows.replayed += entry.rows
                if isinstance(entry, Submission):
                    job_sizes.add(entry)
                    # Warnings about a row count only if the row is replayed.
                    for note in entry.origin.notes:
                        notes[entry.origin.file].add(note, entry.origin.line)
            replayed.flush()
            job_sizes.flush()
        rows.left_out["beyond-limit"] = window.rows_beyond
        rows.left_out = +rows.left_out  # this drops the counts that are 0
        if not window.requested:
            raise TraceError(
                f"{title}: no pod requests anything, so every scheduler would look the same: add "
                "requests, or name their column, as in --column cpu=COLUMN"
            )
        if not contents.node_sizes:
            raise TraceError(
                f"{title}: there are no nodes: add a list of nodes with another --trace, or use "
                "--nodes with --node-size, or --cluster"
            )
        ignored = _ignored_input(reading, contents, priorities or {})
        trace = window.trace(title, lambda: job_sizes.filled_in(replayed))
        yield attrs.evolve(
            trace,
            rows=rows,
            speedup=speedup,
            is_batch=reading.is_batch,
            notes=(*chain.from_iterable(notes), *ignored, *sorted(machine.notes), *trace.notes),
            formats=tuple(zip(map(str, files), (note.format for note in notes), strict=True)),
        )


def _ignored_input(
    reading: Reading, contents: _Contents, priorities: Mapping[str, int]
) -> list[Notice]:
    """Return the warnings about priorities and nodes that were given, but have no effect."""
    warnings = []
    for name in priorities:
        if not reading.has_priority(name):
            text = (
                f"--priority {name} has no effect, because no row has this name as its priority: "
                "if an ignored column has it, add --column priority=COLUMN"
            )
            warnings.append(omission(f"priority-{name}", text))
    if repeated := [name for name, count in contents.initial_node_names.items() if count > 1]:
        text = (
            "if a node is given more than once, only the last entry counts; give each node its "
            f"own name: {listed(repeated)}"
        )
        warnings.append(assumption("repeated-node", text))
    return warnings


@contextmanager
def _spool() -> Iterator[Spool]:
    """Provide an empty spool; within the context, errors of any spool become `TraceError`."""
    try:
        with TemporaryFile(prefix="kactors-trace-") as scratch:
            yield Spool(scratch)
    except OSError as problem:
        raise TraceError(
            f"the sorted trace cannot be written: {problem.strerror}: set TMPDIR elsewhere"
        ) from problem
    except (OverflowError, UnicodeError) as problem:
        raise TraceError(
            f"a pod or a node has an impossible value: {problem}; check the amounts, the times "
            "and their units"
        ) from problem
