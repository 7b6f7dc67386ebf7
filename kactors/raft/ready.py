"""The contract between the Raft core and its driver: what to do, and in which order.

The *core* (`kactors.raft.core.Raft`) is the algorithm of one *member* of a Raft cluster, and never
does I/O. The *driver* is the code around it that owns the disk, the network and the replicated
state machine. The driver passes events to the core, such as messages and ticks of the clock. The
core collects the resulting work and returns it as a `Ready`, as in etcd's Raft library. Members are
identified by integers. A snapshot is sent to a member that is far behind in pieces, called
*chunks*.

The driver handles each `Ready` in this order:

0. *At once, even before anything is written*: send ``messages_now``, and read the snapshot chunks
   that ``chunk_requests`` ask for. These messages claim nothing about this member's disk. For
   example, a leader may send entries while it writes them itself (Ongaro's thesis, 10.2.1).
1. *Persist*: append the received ``chunks`` to the file of the incoming snapshot. Then write
   ``hard_state``. Then, if there is a ``snapshot``, that file is complete: put it in place and drop
   the log. Then write ``entries``, which replace whatever the log holds from their first index on.
   If ``must_sync``, wait until all of it is durable.
2. *Send* ``messages``. They report what was just persisted, such as a vote or new entries.
3. *Apply* ``snapshot`` and then ``committed`` to the state machine, each exactly once. All of it is
   already durable. Answer each of ``read_states`` when its index is applied.

A simple driver finishes one `Ready`, calls `Raft.advance`, and takes the next. A faster one passes
further events to the core while the disk is busy, and reports its progress with `Raft.persisted`
and `Raft.applied`. It must keep three rules: writes happen in the order of ``number``; the
``messages`` of number *n* leave after all writes up to *n* are durable; and entries are applied in
order.

``hard_state``, which has the commit index, must be written before ``entries``. The reason concerns
changes of the *configuration* (the set of members): a member that has the entry of one change on
its disk must also know, after a crash, that the change before it is committed.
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
        term: the latest term that the member has seen.
        vote: the member for which it has voted in that term, if any.
        commit_index: lets a restarted member apply entries at once; it may be written without a
            sync.
        recovering: whether the member has started with an empty storage, and must not vote yet
            because it may have forgotten earlier votes; see `kactors.raft.recovery`.
        disk: identifies the storage, so that a leader can tell when it was replaced. It is 0 for a
            storage with which the cluster began, and otherwise a number that no earlier storage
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
    """The permission to answer a linearizable read that was requested with `Raft.read_index`.

    Attributes:
        index: the read may be answered once the entries up to this index are applied.
        context: the value that the driver has passed with the request, to identify the read.
    """

    index: int
    context: Any


@classes.frozen
class ChunkRequest:
    """A request to read bytes of a snapshot, to be answered with `Raft.send_chunk`.

    Attributes:
        to: the member to which the bytes will be sent.
        snapshot: identifies the snapshot on this member's disk.
        offset: the position of the first byte to read.
        size_bytes: the number of bytes to read, unless the snapshot ends earlier.
    """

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


# A `Ready` is created for nearly every event. Without weak references it can be built by the fast
# constructor `kactors.wire.maker`.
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
        soft_state: the new role and leader; ``None`` if unchanged.
        configuration: the new set of members; ``None`` if unchanged.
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
