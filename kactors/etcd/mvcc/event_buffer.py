"""The event buffer: recent events for the keys of one watch, shared by all equal watches.

A write is matched against buffers instead of watches, so its cost does not grow with the number of
watches of the same range. Each watch records the revision that it has delivered, and reads the
later events from the buffer. The size of a buffer is limited: a watch that falls behind its oldest
event reads from the store's log instead, which is slower, but loses no event.
"""

from bisect import bisect_left
from collections.abc import Sequence
from typing import Final, NamedTuple

from kactors.etcd.key_range import KeyRange
from kactors.etcd.messages.kv import KeyValue
from kactors.etcd.messages.watch import Event, EventType
from kactors.etcd.mvcc.kvstore import Change
from kactors.wire import maker

_make_event: Final = maker(Event)


class WatchSpec(NamedTuple):
    """The keys and event types of a watch; equal watches share an event buffer."""

    keys: KeyRange
    no_put: bool = False
    no_delete: bool = False
    prev_kv: bool = False

    def wants(self, kv: KeyValue) -> bool:
        """Return whether the watch includes events of this type; the key is not checked."""
        return not (self.no_put if kv.version else self.no_delete)


class Batch(NamedTuple):
    """The events of one revision."""

    revision: int
    events: tuple[Event, ...]
    size_bytes: int


def event_of(change: Change, *, prev_kv: bool) -> Event:
    """Return the event for a change, optionally with the previous version."""
    kv, previous = change
    kind = EventType.PUT if kv.version else EventType.DELETE
    return _make_event(kind, kv, previous if prev_kv else None)


def batch_of(revision: int, events: Sequence[Event]) -> Batch:
    """Return the batch of all events at one revision."""
    size_bytes = _event_bytes(events[0]) if len(events) == 1 else sum(map(_event_bytes, events))
    return Batch(revision, tuple(events), size_bytes)


def _event_bytes(event: Event) -> int:
    kv, before = event.kv, event.prev_kv
    size = len(kv.key) + len(kv.value) + 64
    return size if before is None else size + len(before.key) + len(before.value)


class EventBuffer:
    """The recent events for one `WatchSpec`.

    Attributes:
        spec: the keys and event types.
        since: the buffer contains every event from this revision on.
        watching: the number of watches that use the buffer.
    """

    def __init__(self, spec: WatchSpec, since: int, events_max: int) -> None:
        self.spec = spec
        self.since = since
        self.watching = 0
        self._events_max = events_max
        self._batches: list[Batch] = []
        self._events = 0

    @property
    def last_revision(self) -> int:
        """The revision of the latest event; 0 if the buffer is empty."""
        return self._batches[-1].revision if self._batches else 0

    def add(self, batch: Batch) -> None:
        """Add the events of a new revision."""
        self._batches.append(batch)
        self._events += len(batch.events)
        if self._events > self._events_max:
            self._forget()

    def after(self, revision: int) -> list[Batch]:
        """Return the batches from ``revision`` on, which must not be before ``since``."""
        batches = self._batches
        if not batches or revision > batches[-1][0]:
            return []
        if len(batches) > 1 and revision > batches[-2][0]:  # as for most watchers
            return batches[-1:]
        # A tuple sorts before those that go on where it ends: no key function is needed.
        return batches[bisect_left(batches, (revision,)) :]

    def reset(self, since: int) -> None:
        """Clear the buffer; it then contains all events from ``since`` on."""
        self._batches = []
        self._events = 0
        self.since = since

    def _forget(self) -> None:
        """Remove the older half of the events, which is cheaper than removing them one by one."""
        count = 0
        while self._events > self._events_max // 2 and count < len(self._batches):
            self._events -= len(self._batches[count].events)
            count += 1
        self.since = self._batches[count - 1].revision + 1
        del self._batches[:count]
