"""Sorts events by time in a temporary file, so that a trace need not fit into memory."""

import os
from collections.abc import Iterator
from heapq import merge
from operator import itemgetter
from typing import IO, Any, Final

import msgpack

from kactors.bench.traces.events import Event, NodeChange, PodArrival

_READ_BYTES: Final = 1 << 14


class Spool:
    """Events in any order, which can be read in the order of their times, any number of times.

    At equal times nodes come before pods; otherwise the order of `add` is kept.

    Args:
        file: an empty file to keep the events in.
    """

    #: The number of events that are sorted in memory.
    RUN_EVENTS = 20_000

    def __init__(self, file: IO[bytes]) -> None:
        self._file = file
        self._unsorted: list[tuple[int, bool, bytes]] = []
        self._runs: list[tuple[int, int]] = []

    def add(self, event: Event) -> None:
        """Add an event."""
        is_pod = isinstance(event, PodArrival)
        self._unsorted.append((event.at_ns, is_pod, msgpack.packb((event[0], is_pod, *event[1:]))))
        if len(self._unsorted) >= self.RUN_EVENTS:
            self.flush()

    def flush(self) -> None:
        """Write the events that were added; this must precede the reading."""
        start = self._file.tell()
        self._unsorted.sort(key=itemgetter(0, 1))
        self._file.writelines(packed for *_, packed in self._unsorted)
        self._file.flush()
        self._runs.append((start, self._file.tell()))
        self._unsorted = []

    def __iter__(self) -> Iterator[Event]:
        runs = [self._read(start, end) for start, end in self._runs]
        for at_ns, is_pod, *rest in merge(*runs, key=itemgetter(0, 1)):
            yield PodArrival(at_ns, *rest) if is_pod else NodeChange(at_ns, *rest)

    def _read(self, start: int, end: int) -> Iterator[Any]:
        unpacker = msgpack.Unpacker(read_size=_READ_BYTES, strict_map_key=False)
        for offset in range(start, end, _READ_BYTES):
            unpacker.feed(os.pread(self._file.fileno(), min(_READ_BYTES, end - offset), offset))
            yield from unpacker
