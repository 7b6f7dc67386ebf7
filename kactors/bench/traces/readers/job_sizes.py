"""Counts the pods of jobs that have several rows, of which a trace may have millions."""

from collections.abc import Iterable, Iterator
from itertools import count, groupby
from operator import itemgetter
from typing import IO

from kactors.bench.traces.readers.spool import SortedRecords
from kactors.bench.traces.submissions import Entry, Submission


class JobSizes:
    """The sizes of the jobs that submissions name, which are kept in a file."""

    def __init__(self, file: IO[bytes]) -> None:
        self._by_job, self._by_place = SortedRecords(file), SortedRecords(file)
        self._places = count()

    def add(self, submission: Submission) -> None:
        """Count the pods of the next submission."""
        if job := submission.arrival.job:
            self._by_job.add((job, next(self._places), submission.replicas - submission.left_out))

    def flush(self) -> None:
        """Add up the pods of each job; this must precede `filled_in`."""
        self._by_job.flush()
        for _, records in groupby(self._by_job, itemgetter(0)):
            pods_at = {place: pods for _, place, pods in records}
            size = sum(pods_at.values())
            for place in pods_at:
                self._by_place.add((place, size))
        self._by_place.flush()

    def filled_in(self, entries: Iterable[Entry]) -> Iterator[Entry]:
        """Yield entries with the sizes of their jobs; their submissions are those of `add`."""
        sizes = (size for _, size in self._by_place)
        for entry in entries:
            if isinstance(entry, Submission) and entry.arrival.job:
                yield entry._replace(arrival=entry.arrival._replace(job_size=next(sizes)))
            else:
                yield entry
