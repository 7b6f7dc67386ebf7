"""The adapter for `kactors.raft`."""

import zlib
from collections import deque
from collections.abc import Callable, Sequence
from typing import Any, Final, TypeAlias

import attrs

from kactors.checking.raft_view import Ack, MemberView, Promise, Role, Vote
from kactors.raft import (
    Action,
    AppendEntriesReply,
    Chunk,
    ChunkRequest,
    ConfChange,
    Config,
    Configuration,
    Entry,
    HardState,
    Incoming,
    MemberChange,
    MemoryLog,
    Message,
    Raft,
    RaftError,
    ReadMode,
    Ready,
    RequestVote,
    RequestVoteReply,
    SnapshotMetadata,
    Transition,
)
from kactors.raft import Role as CoreRole
from kactors.raft.describe import describe
from kactors.testing.raft.adapters import our_meanings
from kactors.testing.raft.adapters.protocol import (
    Capability,
    Change,
    Command,
    Members,
    Output,
    Seat,
)
from kactors.testing.raft.adapters.traits import Trait

_ROLES: Final = {
    CoreRole.FOLLOWER: Role.FOLLOWER,
    CoreRole.PRE_CANDIDATE: Role.CANDIDATE,
    CoreRole.CANDIDATE: Role.CANDIDATE,
    CoreRole.LEADER: Role.LEADER,
}
_PROMISING: Final = frozenset({AppendEntriesReply, RequestVoteReply, RequestVote})
_TRANSITIONS: Final = (Transition.AUTO, Transition.IMPLICIT, Transition.EXPLICIT)


@attrs.frozen
class _Installed:
    """A record: a complete snapshot replaces the log."""

    snapshot: SnapshotMetadata


@attrs.frozen
class _OwnSnapshot:
    """A record: a snapshot of the state machine, which allows entries to be compacted."""

    snapshot: SnapshotMetadata
    data: bytes
    compact_to: int


_Record: TypeAlias = HardState | Entry | Chunk | _Installed | _OwnSnapshot


class OurStorage:
    """The disk of a member: the log, the latest snapshot, and an incomplete one."""

    def __init__(self, log: MemoryLog) -> None:
        self.log = log
        self.data: tuple[SnapshotMetadata, bytes] | None = None
        self.pending: tuple[SnapshotMetadata, bytes] | None = None

    def write(self, record: _Record) -> None:
        """Write one record."""
        match record:
            case Entry():
                self.log.append((record,))
            case HardState():
                self.log.hard_state = record
            case Chunk(snapshot=snapshot, offset=offset, data=data):
                before = self.pending[1] if offset and self.pending is not None else b""
                assert len(before) == offset, f"a chunk at {offset} follows {len(before)} bytes"
                self.pending = (snapshot, before + data)
            case _Installed(snapshot=snapshot):
                assert self.pending is not None, "a snapshot without bytes"
                assert self.pending[0] == snapshot, "the bytes of another snapshot"
                self.data, self.pending = self.pending, None
                self.log.install(snapshot)
            case _OwnSnapshot(snapshot=snapshot, data=data, compact_to=compact_to):
                if snapshot.index > self.log.snapshot.index:
                    self.data = (snapshot, data)
                    self.log.note_snapshot(snapshot)
                    self.log.compact(compact_to)

    @property
    def term(self) -> int:
        """The term on disk."""
        return self.log.hard_state.term

    @property
    def vote(self) -> int | None:
        """The vote on disk."""
        return self.log.hard_state.vote

    @property
    def commit_index(self) -> int:
        """The commit index on disk."""
        return self.log.hard_state.commit_index

    @property
    def last_index(self) -> int:
        """The last entry on disk."""
        return self.log.last_index

    def entry(self, index: int) -> tuple[int, Any] | None:
        """Return the term and the payload of an entry on disk."""
        log = self.log
        if not log.first_index <= index <= log.last_index:
            return None
        entry = log.entries(index, index + 1)[0]
        return entry.term, entry.change or entry.data

    @property
    def snapshot(self) -> tuple[int, bytes] | None:
        """The initial snapshot of the state machine; empty for a new cluster."""
        index = self.log.snapshot.index
        return (index, b"" if self.data is None else self.data[1]) if index else None

    def snapshot_metadata(self) -> tuple[int, Members]:
        """Return the term and the configuration of the latest snapshot."""
        stored = self.log.snapshot.configuration
        return self.log.snapshot.term, Members(
            stored.voters, stored.outgoing, stored.learners, stored.learners_next, stored.auto_leave
        )

    def corrupt(self) -> bool:
        """Discard the incomplete snapshot as damaged; return whether there was one."""
        damaged, self.pending = self.pending, None
        return damaged is not None

    def bytes_of(self, snapshot: SnapshotMetadata) -> bytes | None:
        """Return the bytes of ``snapshot`` if it is the latest one."""
        if self.data is None:
            return b"" if snapshot == self.log.snapshot else None
        return self.data[1] if self.data[0] == snapshot else None


class OurMember:
    """A `Raft` with the state of its driver."""

    def __init__(self, seat: Seat) -> None:
        storage: OurStorage = seat.storage
        self._storage = storage
        pending = storage.pending
        partial = None if pending is None else Incoming(pending[0], len(pending[1]))
        #: The pending snapshot as far as it was handed over, which may not be durable yet.
        self._incoming = b"" if pending is None else pending[1]
        self._own: _OwnSnapshot | None = None
        self._number = 0
        self._taken: deque[tuple[int, int]] = deque()
        self.raft = Raft(
            config_of(seat),
            storage.log,
            applied_index=seat.applied_index,
            partial=partial,
            observe=seat.observe,
        )
        self.tick = self.raft.tick
        self.applied = self.raft.applied

    def receive(self, sender: int, message: Message) -> None:
        """Process a message."""
        self.raft.step(message, sender)

    def propose(self, data: bytes) -> bool:
        """Propose a command."""
        return _is_taken(self.raft.propose, data)

    def read(self, context: Any) -> bool:
        """Request a linearizable read."""
        return _is_taken(self.raft.read_index, context)

    def change(self, change: Change) -> bool:
        """Propose a change of the configuration."""
        changes = (
            *(MemberChange(Action.ADD_VOTER, member) for member in change.voters),
            *(MemberChange(Action.ADD_LEARNER, member) for member in change.learners),
            *(MemberChange(Action.REMOVE, member) for member in change.removed),
        )
        wanted = ConfChange(changes, _TRANSITIONS[change.style])
        return _is_taken(self.raft.propose_conf_change, wanted)

    def transfer(self, to: int) -> bool:
        """Transfer leadership."""
        return _is_taken(self.raft.transfer_leadership, to)

    def propose_many(self, commands: Sequence[bytes]) -> bool:
        """Propose several commands at once."""
        return _is_taken(self.raft.propose_many, commands)

    def campaign(self) -> None:
        """Campaign now."""
        self.raft.campaign()

    def forget_leader(self) -> None:
        """Stop protecting the leader."""
        self.raft.forget_leader()

    def report_unreachable(self, member: int) -> None:
        """Report that messages to a member are probably lost."""
        self.raft.report_unreachable(member)

    def compact(self, index: int, data: bytes, keep: int) -> None:
        """Store a snapshot of the state machine."""
        snapshot = self.raft.snapshot_metadata(
            index, size_bytes=len(data), checksum=zlib.crc32(data)
        )
        if snapshot is not None:
            self._own = _OwnSnapshot(snapshot, data, index - keep)

    def output(self) -> Output | None:
        """Return the next output."""
        ready = self.raft.ready()
        if ready is None and self._own is None:
            return None
        self._number += 1
        records: tuple[Any, ...] = ()
        if self._own is not None:
            records, self._own = (self._own,), None
        if ready is None:
            return Output(self._number, records, sync=True)
        self._taken.append((self._number, ready.number))
        own = bool(records)
        if ready.writes:
            records += self._records(ready)
        for request in ready.chunk_requests:
            self._answer_chunk_request(request)
        snapshot = None
        if ready.snapshot is not None:
            snapshot = (ready.snapshot.index, self._incoming)
            self._incoming = b""
        return Output(
            self._number,
            records,
            ready.must_sync or own,
            ready.messages_now,
            ready.messages,
            snapshot,
            tuple([Command(entry.index, entry.term, entry.data) for entry in ready.committed]),
            tuple([(state.context, state.index) for state in ready.read_states]),
            ready.reads_dropped,
        )

    def _records(self, ready: Ready) -> tuple[Any, ...]:
        """Return the records to write, in the required order."""
        records: list[Any] = list(ready.chunks)
        for chunk in ready.chunks:
            self._incoming = self._incoming + chunk.data if chunk.offset else chunk.data
        if ready.hard_state is not None:
            records.append(ready.hard_state)
        if ready.snapshot is not None:
            records.append(_Installed(ready.snapshot))
        records.extend(ready.entries)
        return tuple(records)

    def _answer_chunk_request(self, request: ChunkRequest) -> None:
        data = self._storage.bytes_of(request.snapshot)
        if data is None:
            self.raft.chunk_unavailable(request)
            return
        self.raft.send_chunk(request, data[request.offset : request.offset + request.size_bytes])

    def persisted(self, number: int) -> None:
        """Record that all outputs up to ``number`` are durable."""
        taken = self._taken
        last = 0
        while taken and taken[0][0] <= number:
            last = taken.popleft()[1]
        if last:
            self.raft.persisted(last)

    def view(self) -> MemberView:
        """Return the present state of this member."""
        raft = self.raft
        log, active = raft.log, raft.membership.active
        return MemberView(
            _ROLES[raft.role],
            raft.term,
            raft.vote,
            log.commit_index,
            log.first_index,
            log.last_index,
            log.last_term,
            active.voters,
            active.outgoing,
            active.learners,
            raft.recovering,
        )

    def entry(self, index: int) -> tuple[int, Any] | None:
        """Return the term and the payload of an entry."""
        log = self.raft.log
        if not log.first_index <= index <= log.last_index:
            return None
        entry = log.entry(index)
        return entry.term, entry.change or entry.data


def _is_taken(ask: Callable[[Any], object], request: Any) -> bool:
    """Call a method of the core; return False if it refuses."""
    try:
        ask(request)
    except RaftError:
        return False
    return True


def config_of(seat: Seat) -> Config:
    """Return the settings of a member."""
    knobs = seat.knobs
    return Config(
        member=seat.member,
        boot=seat.boot,
        chance=seat.chance,
        joining=seat.joining,
        election_ticks=knobs.election_ticks,
        heartbeat_ticks=knobs.heartbeat_ticks,
        pre_vote=knobs.pre_vote,
        check_quorum=knobs.check_quorum,
        read_mode=ReadMode.LEASE if knobs.lease_reads else ReadMode.QUORUM,
        max_append_entries=knobs.append_entries,
        max_append_bytes=knobs.append_bytes,
        max_inflight_messages=knobs.inflight,
        max_inflight_bytes=knobs.inflight_bytes,
        max_uncommitted_bytes=knobs.uncommitted_bytes,
        max_applying_bytes=knobs.applying_bytes,
        snapshot_chunk_bytes=knobs.chunk_bytes,
        snapshot_window=knobs.chunk_window,
        forward_proposals=knobs.forward,
        max_pending_reads=knobs.pending_reads,
    )


class Ours:
    """The implementation in `kactors.raft`."""

    name = "kactors.raft"
    capabilities = frozenset(Capability)
    traits = frozenset(Trait)
    meaning = staticmethod(our_meanings.meaning)
    change_in = staticmethod(our_meanings.change_in)

    def bootstrap(self, member: int, voters: tuple[int, ...]) -> OurStorage:
        """Return the disk of an initial member."""
        del member  # initial members are alike
        return OurStorage(MemoryLog.bootstrap(Configuration(voters=voters)))

    def empty(self, member: int) -> OurStorage:
        """Return an empty disk."""
        del member
        return OurStorage(MemoryLog())

    def start(self, seat: Seat) -> OurMember:
        """Start a member."""
        return OurMember(seat)

    def promises(self, sender: int, to: int, message: Any) -> tuple[Promise, ...]:
        """Return the vote or acknowledgement in ``message``."""
        if type(message) not in _PROMISING:
            return ()
        match message:
            case AppendEntriesReply(term=term, success=True, index=index):
                return (Ack(term, index),)
            case RequestVoteReply(term=term, granted=True):
                return (Vote(term, to),)
            case RequestVote(term=term):
                return (Vote(term, sender),)
        return ()

    def describe(self, message: Any) -> str:
        """Return a one-line description of ``message``."""
        return describe(message)


#: The adapter for kactors' own Raft, which is tested by default.
OURS = Ours()
