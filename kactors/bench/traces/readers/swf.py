"""The parts of the Standard Workload Format that a mapping cannot express.

Source: www.cs.huji.ac.il/labs/parallel/workload/swf.html, version 2.2.
"""

import re
from collections.abc import Iterable, Iterator
from decimal import Decimal
from math import ceil
from typing import Final

from kactors.api.objects import Object
from kactors.bench.traces import cells
from kactors.bench.traces.events import make_node
from kactors.bench.traces.readers.converters import Converter, Row, number_in
from kactors.bench.traces.readers.jobs import PODS_MAX

#: The statuses of the parts of a job that was swapped out or checkpointed.
_PARTIAL: Final = (2, 3, 4)
_SIZE: Final = re.compile(r"\s*;\s*(MaxNodes|MaxProcs)\s*:\s*(\d{1,9})\b", re.IGNORECASE)


class SwfConverter(Converter):
    """Joins the partial executions of a job, and reads the size of the machine."""

    def begin(self) -> None:
        """Prepare for the first row."""
        self._whole: set[str] = set()
        self._partial: dict[str, Row] = {}
        self._most_memory = Decimal(0)

    def rows(self, row: Row, line: int) -> Iterable[Row]:
        """Return the row of a whole job, and keep that of a part."""
        if len(row) < len(self.names):
            raise ValueError(f"this row has {len(row)} fields instead of {len(self.names)}")
        job = row["job_number"]
        if row.get("requested_memory"):
            self._most_memory = max(self._most_memory, number_in(row, "requested_memory"))
        if not row.get("status") or number_in(row, "status") not in _PARTIAL:
            self._whole.add(job)
            return (row,)
        self.notes.add("the partial executions of a job count as one run", line)
        seconds = max(number_in(row, "run_time"), Decimal(0))
        if job in self._partial:
            seconds += number_in(self._partial[job], "run_time")
        self._partial.setdefault(job, row)["run_time"] = f"{seconds:f}"
        return ()

    def rest(self) -> Iterable[Row]:
        """Return the jobs that have parts, but no row that sums them up."""
        return (row for job, row in self._partial.items() if job not in self._whole)

    def spare_nodes(self) -> Iterator[Object]:
        """Yield the nodes of MaxNodes and MaxProcs, with enough memory for every job."""
        sizes = {found[1].lower(): int(found[2]) for found in map(_SIZE.match, self.head) if found}
        processors = sizes.get("maxprocs") or sizes.get("maxnodes", 0)
        count = min(sizes.get("maxnodes") or 1, processors)
        if not 0 < count <= PODS_MAX:
            return
        cores = ceil(processors / count)
        memory = ceil(cells.bounded(self._most_memory * cells.KIB * cores, "requested_memory"))
        self.notes.add(
            f"the header gives the nodes: {count:,} with {cores:,} processors each, and with "
            "enough memory for every job"
        )
        for number in range(count):
            capacity = (("cpu", 1000 * cores), ("memory", memory), ("pods", max(cores, 110)))
            yield make_node(f"node-{number}", capacity)
