"""Export of traces in Chrome's trace event format, which https://ui.perfetto.dev can open.

A host is shown as a process, an actor on it as a thread. Messages are arrows from sender to
receiver. Faults, pauses and the incarnations of a host are spans; all other records are instants.
Perfetto drops a span that partly overlaps another of its thread, so faults that are active together
get different threads.

Source: "Trace Event Format", the document that Chromium's about:tracing refers to.
"""

import json
from collections.abc import Iterable, Iterator
from itertools import count
from typing import Any, TextIO

from kactors.evidence.trace import Level, Record

SPANS: dict[str, str] = {"fault begins": "fault", "pause": "paused", "crash": "down"}
"""The records that begin a span, with the span's name."""

ENDS: dict[str, tuple[str, ...]] = {
    "fault ends": ("fault begins",),
    "resume": ("pause",),
    "crash": ("pause",),
    "restart": ("crash",),
}
"""The records that end spans, with the records that began them."""

_ARROWS = {"send": "s", "deliver": "f", "lost": "f"}

# A slice of no length carries no arrow in Perfetto, and a longer one could overlap the next.
_MESSAGE_US = 0.001


class ChromeTrace:
    """Converts trace records to events one by one.

    Processes and threads are numbered in the order of their first record. Process 1 is the world,
    which contains the faults.
    """

    def __init__(self) -> None:
        self._processes: dict[str, int] = {}
        self._threads: dict[tuple[str, str], int] = {}
        #: The spans without an end, by the host, the actor and the kind of their first record.
        self._open: dict[tuple[str, str, str], dict[str, Any]] = {}
        self._last_us = 0.0

    def events(self, records: Iterable[Record]) -> Iterator[dict[str, Any]]:
        """Yield the events of a trace; spans without an end last until the final record."""
        for record in records:
            yield from self._trace_events(record)
        for event in self._open.values():
            yield {**event, "dur": self._last_us - event["ts"]}
        self._open.clear()

    def _trace_events(self, record: Record) -> Iterator[dict[str, Any]]:
        microseconds = self._last_us = record.true_ns / 1000
        if record.what in ("fault begins", "fault ends"):
            record = record._replace(actor=self._lane_of(record))
        process, thread, names = self._track_of(record)
        yield from names
        here: dict[str, Any] = {"ts": microseconds, "pid": process, "tid": thread}
        facts = {
            "local_s": record.local_ns / 1e9,
            "incarnation": record.incarnation,
            **record.fields,
        }
        ended = [
            self._open.pop((record.host, record.actor, event), None)
            for event in ENDS.get(record.what, ())
        ]
        for event in filter(None, ended):
            yield {**event, "dur": microseconds - event["ts"]}
        if record.what in SPANS:
            title = str(record.fields.get("kind", SPANS[record.what]))
            span = {"ph": "X", "cat": "span", "name": title, **here, "args": facts}
            self._open[record.host, record.actor, record.what] = span
        elif any(ended):
            return
        elif record.what in _ARROWS and "flow" in record.fields:
            yield from self._message(record, here, facts)
        else:
            scope = "g" if record.level >= Level.FAULT else "t"
            yield {
                "ph": "i",
                "cat": "event",
                "name": record.what,
                "s": scope,
                **here,
                "args": facts,
            }

    def _lane_of(self, record: Record) -> str:
        """Return the name of the thread of a fault that ends, or else that of a free one."""
        if record.what == "fault ends":
            for (_, lane, _), span in self._open.items():
                if span["args"].get("owner") == record.fields.get("owner"):
                    return lane
        lanes = (f"faults {number}" for number in count(1))
        return next(lane for lane in lanes if (record.host, lane, "fault begins") not in self._open)

    def _message(
        self, record: Record, here: dict[str, Any], facts: dict[str, Any]
    ) -> Iterator[dict[str, Any]]:
        """Yield a short slice, and one end of the message's arrow."""
        message = str(record.fields.get("message") or "message")
        name = f"{record.what} {message}"
        yield {"ph": "X", "cat": "message", "name": name, **here, "dur": _MESSAGE_US, "args": facts}
        arrow = {"ph": _ARROWS[record.what], "cat": "message", "name": message, **here}
        arrow["id"] = record.fields["flow"]
        if arrow["ph"] == "f":
            arrow["bp"] = "e"  # bind to the slice around it, not to the next one
        yield arrow

    def _track_of(self, record: Record) -> tuple[int, int, list[dict[str, Any]]]:
        """Return the process and thread of a record, and naming events for new ones."""
        names: list[dict[str, Any]] = []
        if not self._processes:
            self._processes[""] = 1
            names.append(_metadata_event("process_name", 1, 0, "the world"))
        process = self._processes.get(record.host)
        if process is None:
            process = self._processes[record.host] = len(self._processes) + 1
            names.append(_metadata_event("process_name", process, 0, record.host))
        key = (record.host, record.actor)
        thread = self._threads.get(key)
        if thread is None:
            thread = self._threads[key] = len(self._threads) + 1
            names.append(
                _metadata_event("thread_name", process, thread, record.actor or "the host itself")
            )
        return process, thread, names


def _metadata_event(kind: str, process: int, thread: int, name: str) -> dict[str, Any]:
    return {"ph": "M", "name": kind, "pid": process, "tid": thread, "args": {"name": name}}


def write_chrome(records: Iterable[Record], file: TextIO) -> None:
    """Write a trace as a JSON document, one event at a time."""
    file.write('{"displayTimeUnit":"ms","traceEvents":[')
    between = "\n"
    for event in ChromeTrace().events(records):
        file.write(between + json.dumps(event, separators=(",", ":")))
        between = ",\n"
    file.write("\n]}\n")
