"""Sorts records and events in a temporary file, so that a trace need not fit into memory."""

import os
from collections.abc import Iterator, Sequence
from heapq import merge
from operator import itemgetter
from typing import IO, Any, Final

import msgpack

from kactors.bench.traces.events import NodeChange, PodArrival
from kactors.bench.traces.submissions import Entry, Origin, Submission
from kactors.evidence.notice import Notice

_READ_BYTES: Final = 1 << 14


class SortedRecords:
    """Records in any order, which can be read sorted by their first two values, repeatedly.

    Where those are equal, the order of `add` is kept.

    Args:
        file: the file to which the records are appended; several instances may share it.
    """

    #: The number of records that are sorted in memory.
    RUN_RECORDS = 20_000

    def __init__(self, file: IO[bytes]) -> None:
        self._file = file
        self._unsorted: list[tuple[Any, Any, bytes]] = []
        self._runs: list[tuple[int, int]] = []

    def add(self, record: Sequence[Any]) -> None:
        """Add a record."""
        self._unsorted.append((record[0], record[1], msgpack.packb(record)))
        if len(self._unsorted) >= self.RUN_RECORDS:
            self.flush()

    def flush(self) -> None:
        """Write the records that were added; this must precede the reading."""
        start = self._file.tell()
        self._unsorted.sort(key=itemgetter(0, 1))
        self._file.writelines(packed for *_, packed in self._unsorted)
        self._file.flush()
        self._runs.append((start, self._file.tell()))
        self._unsorted = []

    def __iter__(self) -> Iterator[Any]:
        return merge(*(self._read(start, end) for start, end in self._runs), key=itemgetter(0, 1))

    def _read(self, start: int, end: int) -> Iterator[Any]:
        unpacker = msgpack.Unpacker(read_size=_READ_BYTES, strict_map_key=False)
        for offset in range(start, end, _READ_BYTES):
            unpacker.feed(os.pread(self._file.fileno(), min(_READ_BYTES, end - offset), offset))
            yield from unpacker


class Spool:
    """Entries in any order, which can be read in the order of their times, with nodes first."""

    def __init__(self, file: IO[bytes]) -> None:
        self._records = SortedRecords(file)
        self.flush = self._records.flush
        self._notes: dict[str, Notice] = {}  # the file keeps only their texts

    def add(self, entry: Entry) -> None:
        """Add an entry."""
        for note in entry.origin.notes if isinstance(entry, Submission) else ():
            self._notes[note] = note
        self._records.add((entry.at_ns, isinstance(entry, Submission), entry))

    def __iter__(self) -> Iterator[Entry]:
        for _, has_pods, values in self._records:
            if not has_pods:
                yield NodeChange(*values)
                continue
            arrival, source, count, amounts, totals, *rest = values
            file, line, identity, is_named, texts, rows = source
            notes = tuple([self._notes[text] for text in texts])
            origin = Origin(file, line, tuple(identity), is_named, notes, rows)
            requests = tuple(map(tuple, amounts))
            yield Submission(PodArrival(*arrival), origin, count, requests, tuple(totals), *rest)
