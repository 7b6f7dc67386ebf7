"""The watches of one member, and the progress of each.

Theory of operation
===================

A committed transaction is matched once, by key and by range, against all `EventBuffer` objects.
Each buffer with matching events receives one batch. A `Watcher` reads batches at its own pace with
`Watcher.poll`: from its buffer if that reaches back far enough, else from the store's log, in small
steps, until it has caught up. So a slow watcher loses no event and delays no other. Only if its
next events were compacted does it end, and report the compact revision.

All events up to the revision in a response's header were delivered: events are delivered in order,
whole revisions at a time, and progress is reported only when no event is left to deliver.

Source: ``server/storage/mvcc/watchable_store.go`` of etcd, whose synced, unsynced and victim groups
are replaced by a comparison of two revisions here.
"""

from collections.abc import Callable, Iterator, Sequence

from kactors.etcd.errors import Compacted, EmptyWatchRange
from kactors.etcd.key_range import KeyRange
from kactors.etcd.messages.kv import Header
from kactors.etcd.messages.watch import Event, Watch, WatchResponse
from kactors.etcd.mvcc.event_buffer import Batch, EventBuffer, WatchSpec, batch_of, event_of
from kactors.etcd.mvcc.kvstore import Change, Mvcc
from kactors.etcd.mvcc.range_index import RangeIndex
from kactors.interpreter import classes
from kactors.wire.construct import maker

#: A response holds about this many bytes of events, unless one revision has more.
RESPONSE_BYTES_MAX = 1 << 20

_make_response = maker(WatchResponse)


@classes.frozen(kw_only=True)
class WatchLimits:
    """The limits on watches.

    Attributes:
        feed_events_max: the maximum number of events in an event buffer.
        scan_max: the maximum number of changes in the log that one `Watcher.poll` examines.
        response_events_max: the maximum number of events in a response; a single revision may
            exceed it.
        response_bytes_max: the maximum size of a response; a single revision may exceed it.
    """

    feed_events_max: int = 1024
    scan_max: int = 1024
    response_events_max: int = 1000
    response_bytes_max: int = RESPONSE_BYTES_MAX


class Watcher:
    """One watch and its progress; created by `Watchers.create`.

    Attributes:
        id: the ID of the watch in its responses.
        buffer: the event buffer that it reads from.
        next_revision: all events before this revision were delivered.
        canceled: whether the watch has ended.
    """

    def __init__(
        self, watchers: "Watchers", buffer: EventBuffer, watch_id: int, start: int
    ) -> None:
        self._watchers = watchers
        self.id = watch_id
        self.buffer = buffer
        self.next_revision = start
        self._quiet_until = 0
        self.canceled = False

    @property
    def synced(self) -> bool:
        """True if all past events were delivered."""
        return (
            self.next_revision >= self.buffer.since
            and self.next_revision > self.buffer.last_revision
        )

    def poll(self, last_revision: int = 0) -> WatchResponse | None:
        """Return the next events, or None if this step has found none.

        Call this until the watch is `synced`, and again whenever its buffer has received events.

        Args:
            last_revision: leaves later events for later calls; 0 for no limit.
        """
        mvcc = self._watchers.mvcc
        if self.canceled:
            return None
        if self.next_revision >= self.buffer.since:
            batches, upto = self.buffer.after(self.next_revision), mvcc.revision
        # The compact revision itself can still be watched, and must show a deletion that happened
        # at it (https://github.com/etcd-io/etcd/issues/18089).
        elif (start := max(self.next_revision, self._quiet_until)) >= mvcc.compacted:
            batches, upto = _from_log(mvcc, self.buffer.spec, start, self._watchers.limits.scan_max)
        else:
            return self._compacted(mvcc.compacted)
        if 0 < last_revision < upto:
            upto = last_revision
            batches = [batch for batch in batches if batch.revision <= upto]
        taken = self._fitting(batches)
        if len(taken) < len(batches):
            upto = batches[len(taken)].revision - 1
        self.next_revision = max(self.next_revision, upto + 1)
        if not taken:
            return None
        header = self._watchers.header(upto)
        return _make_response(
            header, self.id, False, False, 0, "", False, _concatenate_events(taken)
        )

    def note_compaction(self) -> None:
        """Remember up to which revision there is nothing to deliver.

        An idle watch is not polled, so ``next_revision`` grows old. If its buffer then overflows,
        the log can no longer show that the watch has missed nothing.
        """
        if self.next_revision >= self.buffer.since:
            pending = self.buffer.after(self.next_revision)
            self._quiet_until = pending[0].revision if pending else self._watchers.mvcc.revision + 1

    def progress(self) -> WatchResponse | None:
        """Return a progress response; None if the watch is behind, or has not reached its start."""
        revision = self._watchers.mvcc.revision
        # A client resumes from the reported revision, so progress that overtakes events would lose
        # them (https://github.com/etcd-io/etcd/issues/15220).
        if self.canceled or not self.synced or self.next_revision > revision + 1:
            return None
        self.next_revision = revision + 1
        return WatchResponse(self._watchers.header(revision), self.id)

    def _fitting(self, batches: Sequence[Batch]) -> Sequence[Batch]:
        """Return as many batches as fit into one response, but at least one."""
        if len(batches) <= 1:
            return batches
        limits = self._watchers.limits
        events = size = 0
        for index, batch in enumerate(batches):
            events += len(batch.events)
            size += batch.size_bytes
            is_too_much = events > limits.response_events_max or size > limits.response_bytes_max
            if index and is_too_much:
                return batches[:index]
        return batches

    def _compacted(self, revision: int) -> WatchResponse:
        """Cancel the watcher, and return the response that reports the compaction."""
        self._watchers.cancel(self)
        return WatchResponse(
            self._watchers.header(self._watchers.mvcc.revision),
            self.id,
            canceled=True,
            compact_revision=revision,
            cancel_reason=str(Compacted(revision)),
        )


class Watchers:
    """All watches of a member.

    Attributes:
        mvcc: the watched store.
        header: returns a response header for a revision.
        limits: see `WatchLimits`.
    """

    def __init__(
        self,
        mvcc: Mvcc,
        header: Callable[[int], Header],
        limits: WatchLimits | None = None,
    ) -> None:
        self.mvcc = mvcc
        self.header = header
        self.limits = WatchLimits() if limits is None else limits
        self._buffers: dict[WatchSpec, EventBuffer] = {}
        self._by_range: RangeIndex[EventBuffer] = RangeIndex()
        self._watchers: dict[Watcher, None] = {}
        self._touched: dict[EventBuffer, None] = {}

    def __len__(self) -> int:
        return len(self._watchers)

    def create(self, request: Watch, watch_id: int = 0) -> Watcher:
        """Create a watch.

        Raises:
            Compacted: the start revision is negative.
            EmptyWatchRange: the range contains no keys.
        """
        # etcd reports a negative revision as compacted, also before the first compaction.
        if request.start_revision < 0:
            raise Compacted(self.mvcc.compacted)
        keys = KeyRange.of(request.key or b"\0", request.range_end)
        if keys.empty:
            raise EmptyWatchRange
        spec = WatchSpec(keys, request.no_put, request.no_delete, request.prev_kv)
        buffer = self._buffers.get(spec)
        if buffer is None:
            buffer = self._add_buffer(spec)
        buffer.watching += 1
        start = request.start_revision if request.start_revision > 0 else self.mvcc.revision + 1
        if start < self.mvcc.compacted:
            start = 1  # before every buffer: that of an equal watch may still have the events
        watcher = Watcher(self, buffer, watch_id, start)
        self._watchers[watcher] = None
        return watcher

    def cancel(self, watcher: Watcher) -> None:
        """Cancel a watch; no error if it has already ended."""
        if watcher.canceled:
            return
        watcher.canceled = True
        del self._watchers[watcher]
        watcher.buffer.watching -= 1
        if not watcher.buffer.watching:
            self._remove_buffer(watcher.buffer)

    def notify(self, changes: Sequence[Change]) -> None:
        """Add the changes of one committed transaction to the event buffers that match."""
        if not self._buffers:
            return
        if len(changes) == 1:
            self._notify_of_one(changes[0])
        else:
            self._notify_of_many(changes)

    def _notify_of_one(self, change: Change) -> None:
        """Do the same as `_notify_of_many` for a single change, but faster."""
        kv = change.kv
        buffers = self._by_range.at(kv.key)
        if not buffers:
            return
        batches: dict[bool, Batch] = {}
        for buffer in buffers:
            spec = buffer.spec
            if spec.wants(kv):
                batch = batches.get(spec.prev_kv)
                if batch is None:
                    event = event_of(change, prev_kv=spec.prev_kv)
                    batch = batches[spec.prev_kv] = batch_of(self.mvcc.revision, [event])
                buffer.add(batch)
                self._touched[buffer] = None

    def _notify_of_many(self, changes: Sequence[Change]) -> None:
        events: dict[EventBuffer, list[Event]] = {}
        for change in changes:
            kv = change.kv
            by_prev_kv: dict[bool, Event] = {}
            for buffer in self._by_range.at(kv.key):
                spec = buffer.spec
                if spec.wants(kv):
                    event = by_prev_kv.get(spec.prev_kv)
                    if event is None:
                        event = by_prev_kv[spec.prev_kv] = event_of(change, prev_kv=spec.prev_kv)
                    events.setdefault(buffer, []).append(event)
        for buffer, wanted in events.items():
            buffer.add(batch_of(self.mvcc.revision, wanted))
            self._touched[buffer] = None

    def note_compaction(self) -> None:
        """Tell all watches that the store was compacted."""
        for watcher in self._watchers:
            watcher.note_compaction()

    def take_touched(self) -> tuple[EventBuffer, ...]:
        """Return the buffers that have received events since the last call.

        The caller must wake their watchers.
        """
        touched = tuple(self._touched)
        self._touched.clear()
        return touched

    def replace(self, mvcc: Mvcc) -> None:
        """Continue with another store, which was loaded from a newer snapshot.

        Each watch reads the missing events from the new store's log, unless they were compacted.
        """
        for watcher in self._watchers:
            if watcher.synced:
                watcher.next_revision = max(watcher.next_revision, self.mvcc.revision + 1)
        self.mvcc = mvcc
        for buffer in self._buffers.values():
            buffer.reset(mvcc.revision + 1)
            self._touched[buffer] = None

    def _add_buffer(self, spec: WatchSpec) -> EventBuffer:
        buffer = EventBuffer(spec, self.mvcc.revision + 1, self.limits.feed_events_max)
        self._buffers[spec] = buffer
        self._by_range.add(spec.keys, buffer)
        return buffer

    def _remove_buffer(self, buffer: EventBuffer) -> None:
        del self._buffers[buffer.spec]
        self._by_range.remove(buffer.spec.keys, buffer)
        self._touched.pop(buffer, None)


def _concatenate_events(batches: Sequence[Batch]) -> tuple[Event, ...]:
    if len(batches) == 1:
        return batches[0].events
    return tuple([event for batch in batches for event in batch.events])


def _from_log(mvcc: Mvcc, spec: WatchSpec, revision: int, scan_max: int) -> tuple[list[Batch], int]:
    """Read matching events from the log, beginning at ``revision``.

    Returns:
        The batches, and the revision up to which they are complete.
    """
    begin = mvcc.position(revision)
    end = begin + scan_max
    upto = mvcc.revision
    if end < len(mvcc.log):
        # Whole revisions only; a transaction that is longer than a scan is read whole.
        last = mvcc.log[end].kv.mod_revision
        first = mvcc.log[begin].kv.mod_revision
        upto = last - 1 if last > first else first
        end = mvcc.position(upto + 1)
    return list(_batches(spec, mvcc.log[begin:end], mvcc.compacted)), upto


def _batches(spec: WatchSpec, changes: Sequence[Change], compacted: int) -> Iterator[Batch]:
    """Yield the matching events, one batch for each revision."""
    events: list[Event] = []
    revision = 0
    for change in changes:
        kv = change.kv
        if kv.key not in spec.keys or not spec.wants(kv):
            continue
        if kv.mod_revision != revision and events:
            yield batch_of(revision, events)
            events = []
        revision = kv.mod_revision
        # The version before the compact revision may be gone, here or on another member.
        events.append(event_of(change, prev_kv=spec.prev_kv and revision > compacted))
    if events:
        yield batch_of(revision, events)
