"""The log as the core sees it: the durable part in storage, the rest in memory.

::

    compacted | first_index ...................... last_index
              | storage ........ | unstable ...............
                                 ^ offset      ^ handed

``unstable[i]`` has index ``offset + i``. Entries below ``handed`` were given to the driver
to persist. ``offset`` may be below the end of what is in storage: then the next write
replaces a tail there. ``offset - 1`` is the last index that this member may acknowledge.

A write that is under way can be overtaken by a conflict: its entries are replaced before
it is acknowledged, perhaps by entries equal to an even earlier write. So an
acknowledgement must not be judged by index and term (the ABA problem). Each write under
way carries the last index it still *vouches for*, and replacing entries lowers that.
"""

from collections import deque
from collections.abc import Sequence

from kactors.raft.messages import Entry, SnapshotMetadata, entry_bytes
from kactors.raft.storage import LogStorage


class Write:
    """One `Ready` that is being written to disk.

    Attributes:
        number: the number of the `Ready`.
        vouches_for: the log is durable up to this index when the write is acknowledged.
        snapshot: the snapshot that this write installs.
        vote_term: the term in which this write makes the member's own vote durable, or 0.
    """

    __slots__ = ("number", "snapshot", "vote_term", "vouches_for")

    def __init__(
        self, number: int, vouches_for: int, snapshot: SnapshotMetadata | None, vote_term: int
    ) -> None:
        self.number = number
        self.vouches_for = vouches_for
        self.snapshot = snapshot
        self.vote_term = vote_term


class RaftLog:
    """The log of one member, with its durable, committed and applied positions.

    Attributes:
        last_index: the index of the last entry, durable or not.
        commit_index: the index of the last committed entry.
        applying_index: the index of the last entry that was handed out for applying.
        applied_index: the index of the last applied entry.
        snapshot: a leader's snapshot that is not durable yet.
        change_indexes: uncommitted entries that change the configuration, ascending.
    """

    __slots__ = (
        "_applying",
        "_applying_bytes",
        "_max_applying_bytes",
        "_snapshot_handed",
        "_storage",
        "_writes",
        "applied_index",
        "applying_index",
        "change_indexes",
        "commit_index",
        "handed",
        "last_index",
        "offset",
        "snapshot",
        "unstable",
    )

    def __init__(self, storage: LogStorage, *, max_applying_bytes: int) -> None:
        self._storage = storage
        self.last_index = storage.last_index
        self.commit_index = storage.snapshot.index
        self.applying_index = storage.snapshot.index
        self.applied_index = storage.snapshot.index
        self.unstable: list[Entry] = []
        self.offset = self.last_index + 1
        self.handed = self.offset
        self.snapshot: SnapshotMetadata | None = None
        self._snapshot_handed = False
        self.change_indexes: deque[int] = deque()
        self._writes: deque[Write] = deque()
        #: (last index, bytes) of each batch that is being applied.
        self._applying: deque[tuple[int, int]] = deque()
        self._applying_bytes = 0
        self._max_applying_bytes = max_applying_bytes

    # Reading

    @property
    def first_index(self) -> int:
        """The index of the first entry that is not compacted."""
        return self.snapshot.index + 1 if self.snapshot is not None else self._storage.first_index

    @property
    def durable_index(self) -> int:
        """The last index that this member may acknowledge."""
        return self.offset - 1

    @property
    def durable_commit_index(self) -> int:
        """The last index that is committed and that this member may acknowledge."""
        return min(self.commit_index, self.offset - 1)

    @property
    def last_term(self) -> int:
        """The term of the last entry."""
        if self.unstable:
            return self.unstable[-1].term
        term = self.term(self.last_index)
        assert term is not None, f"the last entry, {self.last_index}, has no term"
        return term

    def term(self, index: int) -> int | None:
        """Return the term of the entry at ``index``, or ``None`` if the log does not contain it."""
        position = index - self.offset
        if position >= 0:
            return self.unstable[position].term if position < len(self.unstable) else None
        if self.snapshot is not None:
            return self.snapshot.term if index == self.snapshot.index else None
        return self._storage.term(index)

    @property
    def commit_term(self) -> int:
        """The term of the last committed entry, or 0 if there is none."""
        return self.term(self.commit_index) or 0

    def matches(self, index: int, term: int) -> bool:
        """Return whether the log contains an entry with this index and term."""
        return self.term(index) == term

    def is_current(self, last_index: int, last_term: int) -> bool:
        """Return whether a log with this last entry is at least as up-to-date as this one.

        Source: paper, section 5.4.1.
        """
        return (last_term, last_index) >= (self.last_term, self.last_index)

    def read(self, low: int, *, max_bytes: int, max_entries: int) -> tuple[tuple[Entry, ...], int]:
        """Return entries from ``low`` on, at least one, and their total size in bytes.

        ``low`` must be in ``[first_index, last_index]``.
        """
        high = min(self.last_index + 1, low + max_entries)
        entries = self._entries_between(low, high)
        size = 0
        for count, entry in enumerate(entries):
            entry_size = entry_bytes(entry)
            if count and size + entry_size > max_bytes:
                return tuple(entries[:count]), size
            size += entry_size
        return tuple(entries), size

    def entry(self, index: int) -> Entry:
        """Return the entry at ``index``, which must exist."""
        return self._entries_between(index, index + 1)[0]

    def _entries_between(self, low: int, high: int) -> Sequence[Entry]:
        offset = self.offset
        if low >= offset:
            return self.unstable[low - offset : high - offset]
        durable = self._storage.entries(low, min(high, offset))
        return durable if high <= offset else [*durable, *self.unstable[: high - offset]]

    def meeting_point(self, index: int, term: int) -> tuple[int, int]:
        """Return the last ``(index, term)`` of this log at which it may agree with another log.

        Neither value exceeds its argument; an unknown term is returned as 0. Both sides of
        a conflict use this, so that a probe skips a whole term (paper, end of section 5.3).
        """
        while index > 0:
            own_term = self.term(index)
            if own_term is None:
                return index, 0
            if own_term <= term:
                return index, own_term
            index -= 1
        return 0, 0

    # Writing

    def append(self, entries: Sequence[Entry]) -> None:
        """Append ``entries``, replacing all existing entries from their first index on."""
        first = entries[0].index
        assert first > self.commit_index, (
            f"entry {first} would replace a committed one: {self.commit_index} is committed"
        )
        if first <= self.last_index:
            self._truncate(first)
        self.unstable.extend(entries)
        self.last_index = first + len(entries) - 1
        for entry in entries:
            if entry.change is not None:
                self.change_indexes.append(entry.index)

    def _truncate(self, first: int) -> None:
        """Remove all entries from index ``first`` on."""
        if first <= self.offset:
            self.unstable.clear()
            self.offset = first
        else:
            del self.unstable[first - self.offset :]
        self.handed = min(self.handed, first)
        self._distrust_writes(first - 1)
        while self.change_indexes and self.change_indexes[-1] >= first:
            self.change_indexes.pop()

    def _distrust_writes(self, last_index: int) -> None:
        """Limit what pending writes can make durable to ``last_index``."""
        for write in self._writes:
            write.vouches_for = min(write.vouches_for, last_index)

    def after_match(self, entries: Sequence[Entry]) -> Sequence[Entry]:
        """Return ``entries`` from the first one that this log lacks or contradicts.

        An old or repeated append contains only entries that the log has. Then nothing may be
        truncated (paper, section 5.3, and Figure 2, step 3 of AppendEntries).
        """
        if not entries or entries[0].index == self.last_index + 1:
            return entries
        for count, entry in enumerate(entries):
            if not self.matches(entry.index, entry.term):
                return entries[count:]
        return ()

    def commit_to(self, index: int) -> None:
        """Raise the commit index; it never falls."""
        if index <= self.commit_index:
            return
        assert index <= self.last_index, (
            f"{index} is to be committed, but the log ends at {self.last_index}"
        )
        self.commit_index = index

    def restore(self, snapshot: SnapshotMetadata) -> None:
        """Replace the whole log with ``snapshot``."""
        self.snapshot = snapshot
        self._snapshot_handed = False
        self.unstable.clear()
        self.offset = self.handed = snapshot.index + 1
        self.last_index = self.commit_index = self.applying_index = snapshot.index
        self.change_indexes.clear()
        # Writes under way belong to the replaced log, and make nothing of the new one durable.
        self._distrust_writes(0)

    # The driver's progress

    @property
    def has_unwritten_snapshot(self) -> bool:
        """True if a received snapshot waits to be persisted."""
        return self.snapshot is not None and not self._snapshot_handed

    def begin_write(
        self, number: int, vote_term: int
    ) -> tuple[tuple[Entry, ...], SnapshotMetadata | None]:
        """Return the entries and the snapshot to persist, as write ``number``."""
        entries = tuple(self.unstable[self.handed - self.offset :])
        snapshot = None if self._snapshot_handed else self.snapshot
        self.handed = self.last_index + 1
        self._snapshot_handed = True
        self._writes.append(Write(number, self.last_index, snapshot, vote_term))
        return entries, snapshot

    def end_writes(self, number: int) -> int:
        """Record that all writes up to ``number`` are durable.

        Returns:
            The last term in which one of them made the member's own vote durable, or 0.
        """
        vote_term = 0
        writes = self._writes
        while writes and writes[0].number <= number:
            write = writes.popleft()
            vote_term = write.vote_term or vote_term
            if write.snapshot is not None and write.snapshot is self.snapshot:
                self.snapshot = None
            self._mark_durable_to(write.vouches_for)
        return vote_term

    def _mark_durable_to(self, index: int) -> None:
        if index >= self.offset:
            del self.unstable[: index + 1 - self.offset]
            self.offset = index + 1

    @property
    def has_committed(self) -> bool:
        """True if committed entries can be handed out for applying."""
        applying = self.applying_index
        return applying < self.commit_index and applying < self.offset - 1 and self.snapshot is None

    def take_committed(self) -> tuple[Entry, ...]:
        """Return the next committed, durable entries to apply, within the limit on their size."""
        # Committed is not enough: a write that is applied and answered before it is on this
        # member's disk could be lost in a crash (https://github.com/etcd-io/etcd/issues/14370).
        high = self.durable_commit_index
        if self.applying_index >= high or self.snapshot is not None:
            return ()
        low = self.applying_index + 1
        room = self._max_applying_bytes - self._applying_bytes
        if room <= 0 and self._applying:
            return ()
        entries, size = self.read(low, max_bytes=room, max_entries=high + 1 - low)
        if size > room and self._applying:
            return ()
        self.applying_index = entries[-1].index
        self._applying.append((self.applying_index, size))
        self._applying_bytes += size
        return entries

    def resume_applying(self, index: int) -> None:
        """Set the applied index after a restart."""
        self.applied_index = max(self.applied_index, index)
        self.applying_index = self.applied_index

    def applied_to(self, index: int) -> None:
        """Record that all entries up to ``index`` are applied."""
        assert index <= self.applying_index, (
            f"{index} is said to be applied, only {self.applying_index} was handed out"
        )
        self.applied_index = max(self.applied_index, index)
        while self._applying:
            last_index, size_bytes = self._applying[0]
            if last_index > index:
                break
            self._applying.popleft()
            self._applying_bytes -= size_bytes
