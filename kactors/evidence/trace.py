"""Structured traces: records of the events on each host, with true and local time.

Components that record events hold ``recorder: Recorder | None`` and check ``if recorder is not
None`` first, so that a run without a trace costs nothing.
"""

import json
from collections import deque
from collections.abc import Callable, Iterable, Mapping
from enum import IntEnum
from typing import NamedTuple, Protocol, TextIO

from kactors.evidence.errors import WindowError

Value = str | int | float | bool | None
"""The type of a record's fields."""


class Level(IntEnum):
    """The importance of a trace record."""

    DETAIL = 10
    """Single messages and steps."""

    EVENT = 20
    """Changes of the state of an actor or a host."""

    FAULT = 30
    """Faults and other deliberate changes of the world."""


class Record(NamedTuple):
    """One event in a trace.

    Attributes:
        sequence: the number of the record in the run, including those that were not stored.
        true_ns: the true time.
        local_ns: the time of the host's monotonic clock.
        host: the name of the host; empty for events of the whole world.
        actor: the name of the actor; empty for the host itself.
        what: the kind of event, such as ``deliver``, ``crash`` or ``elected``.
        level: the importance, a `Level`.
        fields: additional data.
    """

    sequence: int
    true_ns: int
    local_ns: int
    host: str
    incarnation: int
    actor: str
    what: str
    level: int
    fields: Mapping[str, Value]


class ReadableClock(Protocol):
    """The interface of a clock that a recorder reads."""

    def monotonic_ns(self) -> int:
        """Return the monotonic time in nanoseconds."""
        ...


class Observed(Protocol):
    """The attributes of a host that a recorder stores."""

    @property
    def name(self) -> str:
        """The name, unique in its world."""
        ...

    @property
    def incarnation(self) -> int:
        """The number of the current incarnation, from 1."""
        ...

    @property
    def clock(self) -> ReadableClock:
        """The clock of the host."""
        ...


class Recorder:
    """Stores trace records in memory.

    Args:
        now_ns: returns true time.
        capacity: the maximum number of records; the oldest ones are discarded and counted.
        level: the minimum level of stored records.
        kinds: the kinds of events to store; empty for all.

    Raises:
        WindowError: ``capacity`` is not positive.
    """

    def __init__(
        self,
        now_ns: Callable[[], int],
        *,
        capacity: int | None = None,
        level: int = Level.DETAIL,
        kinds: Iterable[str] | None = None,
    ) -> None:
        if capacity is not None and capacity < 1:
            raise WindowError(f"a trace of {capacity} records: keep at least 1, or trace nothing")
        self.records: deque[Record] = deque(maxlen=capacity)
        self.forgotten = 0
        self._now_ns = now_ns
        self._capacity = capacity
        self._level = level
        self._kinds = None if kinds is None else frozenset(kinds)
        self._sequence = 0

    def wants(self, event: str, level: int = Level.EVENT) -> bool:
        """Return whether records of this kind and level are stored."""
        return level >= self._level and (self._kinds is None or event in self._kinds)

    def record(
        self, host: Observed, actor: str, event: str, level: int = Level.EVENT, **fields: Value
    ) -> None:
        """Record an event of an actor, at the current time."""
        local_ns = host.clock.monotonic_ns()
        self._append_record(local_ns, host.name, host.incarnation, actor, event, level, fields)

    def record_world(self, event: str, level: int = Level.EVENT, **fields: Value) -> None:
        """Record an event of the whole world; its local time is the true time."""
        self._append_record(self._now_ns(), "", 0, "", event, level, fields)

    def _append_record(
        self,
        local_ns: int,
        host: str,
        incarnation: int,
        actor: str,
        event: str,
        level: int,
        fields: Mapping[str, Value],
    ) -> None:
        self._sequence = sequence = self._sequence + 1
        if not self.wants(event, level):
            return
        if len(self.records) == self._capacity:
            self.forgotten += 1
        self.records.append(
            Record(
                sequence, self._now_ns(), local_ns, host, incarnation, actor, event, level, fields
            )
        )


def write_lines(records: Iterable[Record], file: TextIO) -> None:
    """Write trace records as lines of JSON."""
    for record in records:
        file.write(json.dumps(record._asdict(), separators=(",", ":")))
        file.write("\n")
