"""Joins the events of Google's cluster traces to runs of tasks and changes of machines.

The events of one task may be in several files, and those of 2019 are in no order, so they are
sorted in a temporary file.

Source: github.com/google/cluster-data, the schema of 2011 and clusterdata_trace_format_v3.proto.
"""

from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from itertools import groupby
from operator import itemgetter
from tempfile import TemporaryFile
from typing import ClassVar, Final

from kactors.bench.traces.readers.converters import ROWS, Converter, Row, number_in
from kactors.bench.traces.readers.spool import SortedRecords
from kactors.evidence.notice import Notice

#: Events after the end of the trace have the largest time that fits into 64 bits.
_AFTER_THE_END_US: Final = 2**62
#: Borg has no limit like the 110 pods of a kubelet.
_TASKS_OF_A_MACHINE: Final = "10000"
_ENDS: Final = ("EVICT", "FAIL", "FINISH", "KILL", "LOST")
_UPDATES: Final = ("UPDATE_PENDING", "UPDATE_RUNNING")
#: What is most likely to happen next in each state; it orders events that have the same time.
_NEXT: Final = {
    "dead": ("SUBMIT", "SCHEDULE", *_ENDS),
    "pending": ("SCHEDULE", *_ENDS, "SUBMIT"),
    "running": (*_ENDS, "SUBMIT", "SCHEDULE"),
}

#: The time and the type of an event, and the cells of its `VALUES`.
_Event = tuple[int, str, tuple[str, ...]]


class _Histories(Converter, ABC):
    """Sorts events by their subject and their time."""

    SPANS_FILES = True
    #: The columns that identify the subject, that with the type, and those that are passed on.
    KEY: ClassVar[tuple[str, ...]]
    TYPE: ClassVar[str]
    VALUES: ClassVar[tuple[str, ...]]
    #: The types of events, in the order of their numbers.
    TYPES: ClassVar[tuple[str, ...]]

    def begin(self) -> None:
        self._records = SortedRecords(self.stack.enter_context(TemporaryFile(prefix="kactors-")))  # noqa: SIM115 - the stack closes it

    def rows(self, row: Row, line: int) -> Iterable[Row]:  # noqa: ARG002 - errors get the line
        kind, time_us = row.get(self.TYPE, "").upper(), number_in(row, "time")
        if kind not in self.TYPES:
            number = number_in(row, self.TYPE)
            if number not in range(len(self.TYPES)):
                raise ValueError(f"column {self.TYPE}: {kind!r} is not a type of event")
            kind = self.TYPES[int(number)]
        if time_us < 0 or not all(map(row.get, self.KEY)):
            raise ValueError(f"an event needs a time and {' and '.join(self.KEY)}")
        for name in filter(row.get, self.VALUES):
            if name != "user":
                number_in(row, name)  # fails now, with a line
        if time_us < _AFTER_THE_END_US:
            key = "-".join(_identifier(row, name) for name in self.KEY)
            values = [row.get(name, "") for name in self.VALUES]
            # With the length in front, task 2 comes before task 10.
            self._records.add(((len(key), key), int(time_us), kind, values, self.notes.index))
        else:
            self.notes.rows.left_out["after-the-end"] += 1
        return ()

    def rest(self) -> Iterator[Row]:
        self._records.flush()
        for (_, key), records in groupby(self._records, itemgetter(0)):
            events: list[_Event] = []
            for _, simultaneous in groupby(records, itemgetter(1)):
                found = [
                    ((time, kind, tuple(cells)), file)
                    for _, time, kind, cells, file in simultaneous
                ]
                events += self._without_copies(found) if len(found) > 1 else [found[0][0]]
            yield from self.of_history(key, events)

    def _without_copies(self, found: Sequence[tuple[_Event, int]]) -> Iterator[_Event]:
        """Yield the distinct ones of simultaneous events, which are given with their files."""
        # A task may be scheduled, evicted and scheduled again at one time, so the equal events of
        # one file are copies only as far as all of them repeat.
        left: Counter[_Event] = Counter()
        for _, of_file in groupby(found, itemgetter(1)):
            counts = Counter(event for event, _ in of_file)
            copies = min(counts.values())
            left |= Counter({event: count // copies for event, count in counts.items()})
        for event, _ in found:
            if left[event]:
                left[event] -= 1
                yield event
            else:
                text = (
                    "an event that is recorded more than once counts as one; check that the "
                    "files are meant to overlap"
                )
                self.notes.add(Notice("records-merged", text))
                self.notes.rows.left_out["repeated"] += 1

    @abstractmethod
    def of_history(self, key: str, events: Sequence[_Event]) -> Iterator[Row]:
        """Yield the rows for all events of one subject."""

    def given(self, values: Sequence[str]) -> Row:
        """Return the values that an event has."""
        return {name: text for name, text in zip(self.VALUES, values, strict=True) if text}


def _identifier(row: Row, name: str) -> str:
    text = row[name]
    if text.isdecimal():
        return text
    if "e" in text.lower():  # different tasks would become one
        raise ValueError(f"column {name}: a spreadsheet has rounded {text!r}: use the original")
    return str(int(number_in(row, name)))


class Tasks2011(_Histories):
    """Makes one row of each run of a task, from its submission to its end."""

    KEY = ("job_id", "task_index")
    TYPE = "event_type"
    VALUES: ClassVar[tuple[str, ...]] = ("priority", "cpu_request", "memory_request", "user")
    TYPES: ClassVar[tuple[str, ...]] = ("SUBMIT", "SCHEDULE", *_ENDS, *_UPDATES)

    def of_history(self, key: str, events: Sequence[_Event]) -> Iterator[Row]:
        """Yield the runs of a task, each with the requests that it had when it was scheduled."""
        run: Row = {}
        runs = submitted_us = 0
        for time_us, simultaneous in groupby(events, itemgetter(0)):
            waiting = list(simultaneous)
            while waiting:
                state = "running" if "scheduled" in run else "pending" if run else "dead"
                _, kind, values = waiting.pop(_most_likely(waiting, state))
                if not run and kind in _ENDS:
                    text = (
                        "the end of a task whose beginning is missing was ignored; add the "
                        "earlier files to include it"
                    )
                    self.notes.lose("no-beginning", text)
                    continue
                if not run:
                    runs += 1
                    run = {"task": key if runs == 1 else f"{key}-run{runs}"}
                    run["submitted"] = str(time_us)
                    run["job"] = key.partition("-")[0] if runs == 1 else ""
                    # The time 0 stands for any time before the trace, so the wait is not known.
                    submitted_us = time_us if kind == "SUBMIT" else 0
                given = self.given(values)
                run = {**given, **run} if state == "running" else {**run, **given}
                run[ROWS] = str(int(run.get(ROWS, 0)) + 1)
                if kind in {"SCHEDULE", "UPDATE_RUNNING"}:
                    run.setdefault("scheduled", str(time_us))
                    is_known = submitted_us and kind == "SCHEDULE"
                    run.setdefault("waited", str(time_us - submitted_us) if is_known else "")
                elif kind in _ENDS:
                    yield {**run, "ended": str(time_us)}
                    run = {}
        if run:
            yield run


def _most_likely(events: Sequence[_Event], state: str) -> int:
    """Return the index of the event that comes first among some with the same time."""
    order = _NEXT[state]
    # An update must not begin a run, and counts for the run that ends at the same time.
    other = len(order) if state == "dead" else -1
    ranks = [order.index(kind) if kind in order else other for _, kind, _ in events[:16]]
    return ranks.index(min(ranks))


class Tasks2019(Tasks2011):
    """Makes one row of each run of a task or of an alloc instance."""

    KEY = ("collection_id", "instance_index")
    TYPE = "type"
    VALUES = ("priority", "resource_request_cpus", "resource_request_memory")
    TYPES = ("SUBMIT", "QUEUE", "ENABLE", "SCHEDULE", *_ENDS, *_UPDATES)

    def rows(self, row: Row, line: int) -> Iterable[Row]:
        """Keep an event, unless its task uses resources that an alloc instance has reserved."""
        if row.get("alloc_collection_id") and number_in(row, "alloc_collection_id"):
            text = (
                "an event of a task within an alloc was ignored; the alloc is a pod, so no "
                "action is needed"
            )
            self.notes.skip("task-in-alloc", text, line)
            return ()
        return super().rows(row, line)


class Machines2011(_Histories):
    """Makes one row of each change of a machine whose capacity is known."""

    KEY = ("machine_id",)
    TYPE = "event_type"
    VALUES = ("cpus", "memory")
    TYPES: ClassVar[tuple[str, ...]] = ("ADD", "REMOVE", "UPDATE")

    def of_history(self, key: str, events: Sequence[_Event]) -> Iterator[Row]:
        """Yield the changes of a machine."""
        # The event that adds a machine may lack its capacity, which a later one has.
        capacity: Row = {}
        for _, _, values in reversed(events):
            capacity.update(self.given(values))
        if len(capacity) < len(self.VALUES):
            self.notes.lose(
                "no-capacity",
                "a machine without a capacity was ignored; add its capacity to have it replayed",
                rows=len(events),
            )
            return
        exists = was_removed = False
        for time_us, kind, values in events:
            capacity.update(self.given(values))
            row = {"machine_id": key, "time": str(time_us), "pods": _TASKS_OF_A_MACHINE, **capacity}
            was_removed |= kind == "REMOVE"
            if exists or kind == "ADD" or not was_removed:
                exists = kind != "REMOVE"
                yield {**row, "change": "add-node" if exists else "remove-node"}
            else:
                self.notes.rows.left_out["no-change"] += 1


class Machines2019(Machines2011):
    """Makes one row of each change of a machine whose capacity is known."""

    TYPE = "type"
    VALUES = ("capacity_cpus", "capacity_memory")
    TYPES = ("EVENT_TYPE_UNKNOWN", "ADD", "REMOVE", "UPDATE")
