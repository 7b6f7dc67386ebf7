"""The contract between the Raft core and its driver: what to do, and in which order.

Theory of operation
===================

The core never does I/O. After events the driver takes a `Ready` and does, in this order:

0. *At once, even before anything is written*: send ``messages_now`` (appends and
   heartbeats of a leader need no promise of the leader's own disk: thesis, 10.2.1), and
   read the snapshot chunks that ``chunk_requests`` ask for.
1. *Persist*: write received ``chunks`` to the pending snapshot file; write ``hard_state``,
   then ``snapshot`` (the chunks so far are now the whole: put the file in place and drop
   the log), then ``entries``, which replace whatever the log holds from their first
   index on. If ``must_sync``, wait until all of it is durable.
2. *Send* ``messages``: they depend on what was just persisted.
3. *Apply* ``snapshot``, then ``committed``, in this order, each exactly once; all of it
   is already durable. Answer ``read_states`` when their index is applied.

Steps 1 to 3 of several `Ready` may overlap only in this sense: writes happen in the order
of ``number``, the messages of number *n* leave after all writes up to *n* are durable, and
entries are applied in order. `Raft.persisted` and `Raft.applied` report progress, and the
core steps on meanwhile. A driver that finishes each before the next calls `Raft.advance`.

``hard_state`` must come before ``entries``: a member that holds the entry of one change
of the configuration must know that the change before it is committed.
"""

from typing import Any

from kactors.interpreter import classes
from kactors.raft.configuration import Configuration
from kactors.raft.messages import Entry, Message, SnapshotMetadata
from kactors.raft.role import Role
from kactors.wire import message


@message("raft.hard_state")
class HardState:
    """The state that a member must persist: its loss could elect two leaders in one term.

    Attributes:
        commit_index: lets a restarted member apply entries at once; it may be written without a
            sync.
        recovering: whether the storage was lost, see `kactors.raft.recovery`.
        disk: 0 for a storage with which the cluster began; else a number that no earlier storage
            of this member had.
    """

    term: int = 0
    vote: int | None = None
    commit_index: int = 0
    recovering: bool = False
    disk: int = 0


@classes.frozen
class SoftState:
    """The volatile state, which need not be persisted: the member's role and its leader."""

    role: Role
    leader: int | None


@classes.frozen
class ReadState:
    """A confirmed read: the one requested with ``context`` may be answered at ``index``."""

    index: int
    context: Any


@classes.frozen
class ChunkRequest:
    """A request to read bytes of a snapshot, to be answered with `Raft.send_chunk`."""

    to: int
    snapshot: SnapshotMetadata
    offset: int
    size_bytes: int


@classes.frozen
class Chunk:
    """Received bytes of a snapshot, to be written; ``offset`` 0 begins a new file."""

    snapshot: SnapshotMetadata
    offset: int
    data: bytes


@classes.frozen(weakref_slot=False)
class Ready:
    """The work for the driver; the module's description gives the order.

    Attributes:
        number: identifies this `Ready` for `Raft.persisted`, which covers all earlier ones too.
        hard_state: the state to persist; ``None`` if unchanged.
        entries: the entries to persist.
        snapshot: the completely received snapshot to install.
        chunks: the parts of a received snapshot to write.
        must_sync: whether the writes must be durable before ``messages`` leave.
        messages: ``(member, message)`` to send after persisting.
        messages_now: ``(member, message)`` to send without waiting for anything.
        chunk_requests: snapshot bytes to read for other members.
        committed: entries to apply.
        read_states: reads that may be answered once their index is applied.
        reads_dropped: contexts of reads that will never be answered; request them again.
        soft_state: role and leader; ``None`` if unchanged.
        configuration: the active configuration; ``None`` if unchanged.
    """

    number: int
    hard_state: HardState | None = None
    entries: tuple[Entry, ...] = ()
    snapshot: SnapshotMetadata | None = None
    chunks: tuple[Chunk, ...] = ()
    must_sync: bool = False
    messages: tuple[tuple[int, Message], ...] = ()
    messages_now: tuple[tuple[int, Message], ...] = ()
    chunk_requests: tuple[ChunkRequest, ...] = ()
    committed: tuple[Entry, ...] = ()
    read_states: tuple[ReadState, ...] = ()
    reads_dropped: tuple[Any, ...] = ()
    soft_state: SoftState | None = None
    configuration: Configuration | None = None

    @property
    def writes(self) -> bool:
        """True if there is anything to persist."""
        return bool(
            self.entries or self.hard_state is not None or self.snapshot is not None or self.chunks
        )
