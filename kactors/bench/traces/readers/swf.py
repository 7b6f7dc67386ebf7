"""The parts of the Standard Workload Format that a mapping cannot express.

Source: www.cs.huji.ac.il/labs/parallel/workload/swf.html, version 2.2.
"""

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from decimal import Decimal
from tempfile import TemporaryFile
from typing import Final

from kactors.api.objects import Object
from kactors.bench.traces.events import make_node
from kactors.bench.traces.readers.converters import NOTES, ROWS, SHIFT, Converter, Row, number_in
from kactors.bench.traces.readers.jobs import PODS_MAX
from kactors.bench.traces.readers.spool import SortedRecords

#: The statuses of the parts of a job that was swapped out or checkpointed.
_PARTIAL: Final = (2, 3, 4)
_CANCELLED: Final = 5
_HEADER: Final = re.compile(r"\s*;\s*(\w+)\s*:\s*(\d{1,10})\b")

#: The rows of the parts of a job, of which some may be equal.
_Parts = Counter[tuple[tuple[str, str], ...]]


class SwfConverter(Converter):
    """Joins the partial executions of a job, and reads the start and the size of the machine."""

    SPANS_FILES = True

    def begin(self) -> None:
        """Prepare for the first file."""
        self._whole = SortedRecords(self.stack.enter_context(TemporaryFile(prefix="kactors-")))  # noqa: SIM115 - the stack closes it
        self._partial: dict[str, dict[int, _Parts]] = {}
        self._machines: set[tuple[int, int]] = set()
        self._first_start = 0

    def begin_file(self, head: Sequence[str]) -> None:
        """Read the header."""
        header = {found[1].lower(): int(found[2]) for found in map(_HEADER.match, head) if found}
        if processors := header.get("maxprocs") or header.get("maxnodes"):
            self._machines.add((processors, min(header.get("maxnodes") or 1, processors)))
        start = header.get("unixstarttime") or self._first_start
        self._first_start = self._first_start or start
        self._shift = str(start - self._first_start)
        if start != self._first_start:
            text = (
                f"its UnixStartTime shifts its jobs by {self._shift} seconds; check that the "
                "files are meant to be replayed together"
            )
            self.notes.assume("start-time", text)

    def rows(self, row: Row, line: int) -> Iterable[Row]:
        """Return the row of a whole job that has run, and keep that of a part."""
        if len(row) < len(self.names):
            raise ValueError(f"this row has {len(row)} fields instead of {len(self.names)}")
        row[SHIFT], job = self._shift, f"{self._shift}/{row['job_number']}"
        status = number_in(row, "status") if row.get("status") else None
        if status in _PARTIAL:
            for name in ("submit_time", "run_time"):
                number_in(row, name)  # fails now, with a line
            # `rest` takes back those that no row of a whole job replaces.
            self.notes.rows.left_out["partial-execution"] += 1
            files = self._partial.setdefault(job, {})
            files.setdefault(self.notes.index, Counter())[tuple(row.items())] += 1
            return ()
        self._whole.add((job, self.notes.index, row.get("submit_time")))
        if (
            status == _CANCELLED
            and row["run_time"] == "0"
            and row["allocated_processors"] in {"0", "-1"}
        ):
            self.notes.skip(
                "never-started",
                "a job that never started was ignored; this is normal, and needs no action",
                line,
            )
            return ()
        return (row,)

    def rest(self) -> Iterator[Row]:
        """Yield the jobs that have parts, but no row that sums them up."""
        self._whole.flush()
        for job, file, submit_time in self._whole if self._partial else ():
            if files := self._partial.get(job):
                times = {dict(part)["submit_time"] for parts in files.values() for part in parts}
                # Another log has other jobs with the same numbers.
                if file in files or submit_time in times or times == {"-1"}:
                    del self._partial[job]
        for files in self._partial.values():
            distinct: _Parts = Counter()
            for of_file in files.values():
                distinct |= of_file
            parts = [dict(part) for part in distinct.elements()]
            submitted = [part for part in parts if number_in(part, "submit_time") >= 0] or parts
            first = min(
                submitted, key=lambda part: (number_in(part, "submit_time"), part["status"])
            )
            seconds = sum(max(number_in(part, "run_time"), Decimal(0)) for part in parts)
            note = (
                "partial-executions: the partial executions of a job count as one run; this "
                "needs no action"
            )
            self.notes.rows.left_out["partial-execution"] -= len(parts)
            yield {**first, "run_time": f"{seconds:f}", NOTES: note, ROWS: str(len(parts))}

    def spare_nodes(self) -> Iterator[Object]:
        """Yield MaxNodes nodes that have MaxProcs processors in all, the larger ones first."""
        processors, count = max(self._machines, default=(0, 0))
        if not 0 < count <= PODS_MAX:
            return
        header = "the header" if len(self._machines) == 1 else "the header with the largest machine"
        text = (
            f"{header} gives the nodes: {count:,}, with {processors:,} processors in all; to use "
            "others, give --nodes and --node-size"
        )
        self.notes.assume("nodes-of-header", text)
        cores, larger = divmod(processors, count)
        for number in range(count):
            yield make_node(f"node-{number}", (("cpu", 1000 * (cores + (number < larger))),))
