"""The durable part of the log: the interface that the core reads, and a copy in memory.

The core only reads: `LogStorage`. The driver writes the content of each `Ready` to its disk and to
this view. `MemoryLog` is such a view, with constant-time access.
"""

from collections.abc import Sequence
from typing import Protocol

import attrs

from kactors.interpreter import classes
from kactors.raft.configuration import Configuration
from kactors.raft.messages import Entry, SnapshotMetadata
from kactors.raft.ready import HardState, Ready

#: A new cluster agrees on its configuration as if it were the first entry of term 1.
BOOTSTRAP_INDEX = 1
BOOTSTRAP_TERM = 1

_NO_STATE = HardState()
_NO_SNAPSHOT = SnapshotMetadata(0, 0, Configuration())


class LogStorage(Protocol):
    """Read access to the durable entries ``[first_index, last_index]`` and the hard state.

    ``term(first_index - 1)`` is known although that entry is compacted: appends are
    matched against it.
    """

    @property
    def hard_state(self) -> HardState:
        """The hard state that was saved last."""

    @property
    def snapshot(self) -> SnapshotMetadata:
        """The latest snapshot; ``snapshot.index >= first_index - 1``."""

    @property
    def first_index(self) -> int:
        """The index of the first entry that is not compacted."""

    @property
    def last_index(self) -> int:
        """The index of the last entry; ``first_index - 1`` if there is none."""

    def term(self, index: int) -> int | None:
        """Return the term of the entry at ``index``, or ``None`` if it does not exist."""

    def entries(self, low: int, high: int) -> Sequence[Entry]:
        """Return the entries in ``[low, high)``, which must all exist."""


@classes.define(eq=False)
class MemoryLog:
    """A `LogStorage` in memory; the driver applies each `Ready` to it with `save`.

    Attributes:
        hard_state: the hard state that was saved last.
        snapshot: the latest snapshot.
    """

    hard_state: HardState = _NO_STATE
    snapshot: SnapshotMetadata = _NO_SNAPSHOT
    #: The position before the first entry: (index, term). It is read so often that a named tuple
    #: costs a run of the Raft harness 0.4 % more instructions.
    _base: tuple[int, int] = (0, 0)
    #: ``_entries[i]`` has index ``first_index + i``.
    _entries: list[Entry] = attrs.field(factory=list)

    @classmethod
    def bootstrap(cls, configuration: Configuration) -> "MemoryLog":
        """Return the storage for an initial member of a new cluster.

        Every initial member must be given the same configuration, and only once. A member whose
        storage was lost must join instead.
        """
        snapshot = SnapshotMetadata(BOOTSTRAP_INDEX, BOOTSTRAP_TERM, configuration)
        return cls(
            hard_state=HardState(term=BOOTSTRAP_TERM, commit_index=BOOTSTRAP_INDEX),
            snapshot=snapshot,
            base=(snapshot.index, snapshot.term),
        )

    @property
    def first_index(self) -> int:
        """The index of the first entry that is not compacted."""
        base_index, _ = self._base
        return base_index + 1

    @property
    def last_index(self) -> int:
        """The index of the last entry; ``first_index - 1`` if there is none."""
        base_index, _ = self._base
        return base_index + len(self._entries)

    def term(self, index: int) -> int | None:
        """Return the term of the entry at ``index``, or ``None`` if it does not exist."""
        base_index, base_term = self._base
        position = index - base_index - 1
        if position >= 0:
            return self._entries[position].term if position < len(self._entries) else None
        return base_term if position == -1 else None

    def entries(self, low: int, high: int) -> list[Entry]:
        """Return the entries in ``[low, high)``, which must all exist."""
        assert self.first_index <= low <= high <= self.last_index + 1, (
            f"entries [{low}, {high}) were asked for, "
            f"[{self.first_index}, {self.last_index}] are there"
        )
        first = self.first_index
        return self._entries[low - first : high - first]

    def save(self, ready: Ready) -> None:
        """Apply all writes of a `Ready`, in the order of the contract."""
        if ready.hard_state is not None:
            self.hard_state = ready.hard_state
        if ready.snapshot is not None:
            self.install(ready.snapshot)
        if ready.entries:
            self.append(ready.entries)

    def append(self, entries: Sequence[Entry]) -> None:
        """Write ``entries``, replacing all existing entries from their first index on."""
        keep = entries[0].index - self.first_index
        assert 0 <= keep <= len(self._entries), (
            f"entry {entries[0].index} does not continue a log that ends at {self.last_index}"
        )
        del self._entries[keep:]
        self._entries.extend(entries)

    def install(self, snapshot: SnapshotMetadata) -> None:
        """Replace the log with a leader's snapshot."""
        self.snapshot = snapshot
        self._base = (snapshot.index, snapshot.term)
        self._entries = []

    def note_snapshot(self, snapshot: SnapshotMetadata) -> None:
        """Record a complete and durable snapshot of this member's state machine.

        Ignored if a leader has meanwhile installed a newer one.
        """
        if snapshot.index >= self.snapshot.index:
            self.snapshot = snapshot

    def compact(self, index: int) -> None:
        """Drop the entries up to ``index``, which the snapshot covers.

        Raises:
            ValueError: a snapshot does not cover ``index``.
        """
        if index > self.snapshot.index:
            raise ValueError(
                f"cannot compact to {index}: the latest snapshot covers {self.snapshot.index}, "
                "make a newer one first"
            )
        if index < self.first_index:
            return
        term = self.term(index)
        assert term is not None, f"entry {index} is beyond the end of the log"
        base_index, _ = self._base
        del self._entries[: index - base_index]
        self._base = (index, term)
