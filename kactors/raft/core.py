"""The Raft algorithm for one member of a cluster, as a state machine without I/O.

This is the *core*, designed like etcd's Raft library. The code around it, the *driver*, owns the
clock, the disk and the network. Nothing here reads a clock or uses unseeded random numbers, so the
same events always have the same results. Time is counted in *ticks*, and members are identified by
integers. "The paper" is Ongaro and Ousterhout's In Search of an Understandable Consensus Algorithm.

An event is a message (`Raft.step`), a tick (`Raft.tick`), a request (`Raft.propose`,
`Raft.read_index`, ...) or the driver's report of progress (`Raft.persisted`, `Raft.applied`). It
changes the state at once and does nothing else. The resulting messages and writes are collected
until the driver takes them with `Raft.ready`. A message is processed in two steps:

1. *Term*. As a rule, a newer term makes this member a follower in that term, and a message of an
   older term goes no further. `kactors.raft.election` has the exceptions, such as pre-votes.
2. *Handler*. `kactors.raft.handlers.HANDLERS` maps (role, message type) to the function that
   handles it. Every pair is listed, also those that mean "ignore" and those that cannot
   happen, so the table is the specification and a test checks that it is total.

This module has the state and the entry points. The rules are in one module for each topic:
`election`, `check_quorum`, `replication`, `membership`, `snapshot`, `read_index`, `transfer` and
`recovery`. They are functions that take a `Raft` and change its attributes.

Three terms go beyond the paper:

* With ``check_quorum``, a member *protects* its leader: while it has recently heard from one, it
  ignores candidates.
* A leader can therefore hold a *lease*, a time in which no other can be elected. If so configured,
  it answers reads during that time without asking a quorum.
* A member is *recovering* if it has started with an empty disk. It may have forgotten its votes,
  so it receives the log but counts in no quorum until that is safe again.
"""

from collections import deque
from collections.abc import Sequence
from typing import Any

from kactors.raft import (
    election,
    membership,
    read_index,
    recovery,
    replication,
    snapshot,
    trace,
    transfer,
)
from kactors.raft.config import Config, ReadMode
from kactors.raft.configuration import ConfChange
from kactors.raft.errors import NotLeader
from kactors.raft.handlers import HANDLERS
from kactors.raft.log import RaftLog
from kactors.raft.membership import Membership
from kactors.raft.messages import Message, Propose, SnapshotMetadata
from kactors.raft.progress import Inflights, Progress, ProgressState
from kactors.raft.read_index import Reads
from kactors.raft.ready import ChunkRequest, Ready
from kactors.raft.ready_builder import ReadyBuilder
from kactors.raft.role import Role
from kactors.raft.status import Status, status_of
from kactors.raft.storage import LogStorage


class Raft:
    """One member of a Raft cluster, without I/O, clock or random numbers of its own.

    The attributes may be read by any code and are written only by this package.

    Attributes:
        term, vote: the persistent state of the paper's Figure 2.
        role, leader: ``leader`` is ``None`` while none is known.
        recovering: the member is in no quorum, see `kactors.raft.recovery`.
        disk: identifies the storage, see `kactors.raft.ready.HardState`.
        log: entries, and how far they are durable, committed and applied.
        membership: the configuration in effect.
        now: ticks since this start.
        elapsed: ticks since the leader's last message, or since a vote.
        timeout: the random election timeout; a campaign starts when ``elapsed`` reaches it.
        attempt: the number of election timeouts that were drawn earlier in this term.
        votes: ``{voter: granted}`` of the present campaign.
        progress: ``{member: Progress}`` while leading, this member included.
        others: the members to replicate to, while leading.
        disks_of_removed: the last known storage of each member that was removed under this
            leader and may be added again, as ``{member: (disk, round)}``, so that a late
            acknowledgement from a disk that it has lost is recognized; see `Progress`.
        opening_index: the index of the empty entry with which the leader began its term.
        transferee: the member that leadership is handed to.
        lease_forfeited: this leader has told another member to campaign at once (`TimeoutNow`).
            Members vote for that one despite their leader, so no lease is safe in this term.
    """

    __slots__ = (
        "attempt",
        "config",
        "disk",
        "disks_of_removed",
        "elapsed",
        "heartbeat_elapsed",
        "incoming",
        "leader",
        "lease_forfeited",
        "log",
        "member",
        "membership",
        "now",
        "observe",
        "opening_index",
        "others",
        "progress",
        "reads",
        "ready_builder",
        "recovered_by",
        "recovering",
        "recovery_elapsed",
        "role",
        "storage",
        "term",
        "timeout",
        "transfer_elapsed",
        "transferee",
        "uncommitted",
        "vote",
        "votes",
    )

    def __init__(
        self,
        config: Config,
        storage: LogStorage,
        *,
        applied_index: int = 0,
        partial: snapshot.Incoming | None = None,
        observe: trace.Observer | None = None,
    ) -> None:
        """Start a member from its storage.

        Args:
            storage: the durable log, read now and whenever older entries are needed.
            applied_index: the last entry that the state machine has applied already.
            partial: a partly received snapshot, whose bytes before ``offset`` are durable.
            observe: called with each `kactors.raft.trace.TraceEvent`.

        Raises:
            StorageLost: the storage lacks this member's earlier votes and acknowledgements.
        """
        self.config = config
        self.storage = storage
        self.member = config.member
        self.observe = observe
        hard_state = storage.hard_state
        self.term = hard_state.term
        self.vote = hard_state.vote
        self.recovering = hard_state.recovering or recovery.is_blank(config, storage)
        self.disk = hard_state.disk
        if self.recovering and not self.disk:
            # A new storage needs a new number, and `boot` differs at each start of the member.
            self.disk = config.boot
        #: While recovering: the index that the leader has named, which this member must have
        #: committed before its recovery can end.
        self.recovered_by: int | None = None
        #: While recovering: counts ticks, to repeat the request for that index.
        self.recovery_elapsed = 0
        self.role = Role.FOLLOWER
        self.leader: int | None = None
        self.now = 0
        self.attempt = -1  # `become_follower` below draws the first timeout, which makes it 0
        self.elapsed = 0
        self.timeout = 0
        self.votes: dict[int, bool] = {}
        self.progress: dict[int, Progress] = {}
        self.others: tuple[int, ...] = ()
        #: The linearizable reads that wait for their confirmation.
        self.reads = Reads(config.boot)
        #: The snapshot that is being received from the leader, if any.
        self.incoming = partial
        self.opening_index = 0
        self.log = RaftLog(storage, max_applying_bytes=config.max_applying_bytes)
        self.membership = Membership(storage.snapshot.index, storage.snapshot.configuration)
        #: Collects the messages and other work for the next `Ready`.
        self.ready_builder = ReadyBuilder(hard_state)
        # This also creates the attributes that only a leader uses.
        self.leave_leadership()
        if observe is not None:
            trace.init_state(self)
        # Restore the commit index and the configuration from the stored log.
        recovery.recall(self, hard_state, applied_index)
        election.become_follower(self, self.term, None)

    # Events

    def step(self, message: Message, sender: int) -> None:
        """Handle a message of another member.

        Raises:
            LogLost: this member lost entries that it acknowledged, and must stop.
        """
        if self.observe is not None:
            trace.received(self, message, sender)
        if message.term != self.term:
            if message.term > self.term:
                is_admitted = election.admit_newer_term(self, message, sender)
            else:
                is_admitted = election.admit_older_term(self, message, sender)
            if not is_admitted:
                return
        HANDLERS[self.role, type(message)](self, message, sender)

    def tick(self) -> None:
        """Count one tick of the driver's clock."""
        self.now += 1
        if self.role is Role.LEADER:
            replication.tick(self)
        else:
            election.tick(self)
        if self.recovering:
            recovery.tick(self)

    def persisted(self, number: int) -> None:
        """Record that the writes of all `Ready` up to ``number`` are durable."""
        # A candidate counts its own vote only once that is durable. `vote_term` is the term of such
        # a vote among these writes, or 0.
        vote_term = self.log.end_writes(number)
        election.count_own_vote(self, vote_term)
        if self.role is Role.LEADER:
            replication.note_durable(self)
        elif self.recovering:
            # The end of a recovery may have waited for these writes.
            recovery.consider(self)

    def applied(self, index: int) -> None:
        """Record that the state machine has applied everything up to ``index``."""
        self.log.applied_to(index)

    def advance(self, ready: Ready) -> None:
        """Record that everything in ``ready`` has been persisted, sent and applied."""
        self.persisted(ready.number)
        if ready.committed:
            self.applied(ready.committed[-1].index)
        elif ready.snapshot is not None:
            self.applied(ready.snapshot.index)

    # Requests

    def campaign(self) -> None:
        """Start a campaign now, as after an election timeout.

        The member stops protecting its leader, so this is not safe while that leader has a lease.
        """
        if self.role is not Role.LEADER and election.promotable(self):
            election.campaign(self)

    def propose(self, data: bytes) -> int | None:
        """Append a command to the replicated log.

        Returns:
            The index at which it commits if this term's leader stays; ``None`` if it was
            passed on to the leader, which may lose it.

        Raises:
            ProposalDropped: the proposal was not accepted; a `NotLeader` names the leader.
        """
        return self.propose_many((data,))

    def propose_many(self, proposals: Sequence[bytes]) -> int | None:
        """Append several commands, either all or none.

        Returns:
            As `propose`, for the last command.
        """
        if self.role is Role.LEADER:
            return replication.propose(self, proposals)
        if self.leader is None or not self.config.forward_proposals:
            raise NotLeader(self.member, self.term, leader_hint=self.leader)
        self.send(self.leader, Propose(self.term, tuple(proposals)))
        return None

    def propose_conf_change(self, change: ConfChange) -> int:
        """Append a configuration change as leader, and return its index.

        Raises:
            ProposalDropped: this member is not the leader, or is transferring leadership.
            ConfChangeRefused: the change is invalid; its ``reason`` names the rule.
        """
        return membership.propose(self, change)

    def read_index(self, context: Any) -> None:
        """Request a read index for a linearizable read; a later `ReadState` returns it.

        If the answer is lost or the leader changes, ``context`` comes back in
        ``Ready.reads_dropped`` or not at all: ask again after an election timeout.

        Raises:
            ReadDropped: no leader is known, or too many reads wait.
        """
        read_index.ask(self, context)

    def transfer_leadership(self, to: int) -> None:
        """Transfer leadership to the member ``to``; naming the leader itself aborts a transfer.

        Raises:
            NotLeader: no leader is known.
            TransferRefused: ``to`` is no voter.
        """
        transfer.ask(self, to)

    def forget_leader(self) -> None:
        """Stop protecting the leader, so that another member may win an election at once.

        A driver calls this when it knows that the leader is down. Leases depend on that protection,
        so this has no effect if reads use leases.
        """
        if self.role is Role.FOLLOWER and self.config.read_mode is not ReadMode.LEASE:
            self.leader = None

    def report_unreachable(self, member: int) -> None:
        """Record that messages to ``member`` are probably lost."""
        progress = self.progress.get(member)
        if progress is not None and progress.state is ProgressState.REPLICATE:
            # Stop streaming entries, and send one message at a time until the member answers.
            progress.become_probe()

    def send_chunk(self, request: ChunkRequest, data: bytes) -> None:
        """Answer a `ChunkRequest` with the bytes of the snapshot that it asks for.

        ``data`` is shorter than requested only at the end of the snapshot.
        """
        snapshot.send_chunk(self, request, data)

    def wants_chunk(self, request: ChunkRequest) -> bool:
        """Return whether the answer to a `ChunkRequest` is still needed.

        A driver asks before it reads the disk.
        """
        return snapshot.wanted_by(self, request) is not None

    def chunk_unavailable(self, request: ChunkRequest) -> None:
        """Report that the snapshot of a `ChunkRequest` cannot be read."""
        snapshot.give_up(self, request)

    def snapshot_metadata(
        self, index: int, *, size_bytes: int = 0, checksum: int = 0
    ) -> SnapshotMetadata | None:
        """Return the metadata for a snapshot that the state machine has taken at ``index``.

        Returns ``None`` if the snapshot is useless: the log is already compacted beyond ``index``,
        or a leader's snapshot is about to replace everything.
        """
        assert index <= self.log.applied_index, (
            f"a snapshot at {index} was asked for, {self.log.applied_index} is applied"
        )
        term = self.log.term(index)
        if term is None:
            return None
        configuration = self.membership.at(index)
        return SnapshotMetadata(index, term, configuration, size_bytes, checksum)

    # The contract with the driver

    def ready(self) -> Ready | None:
        """Return the driver's next work, or ``None`` if there is none. See `Ready`."""
        if self.role is Role.LEADER:
            # A leader creates its messages only here, so that all reads and proposals since the
            # last `Ready` share them.
            if self.reads.waiting:
                read_index.flush(self)
            replication.flush(self)
        return self.ready_builder.take(self)

    def status(self) -> Status:
        """Return the present status of this member."""
        return status_of(self)

    # For the modules of this package only

    def send(self, to: int, message: Message) -> None:
        """Send a message that does not depend on this member's disk."""
        self.ready_builder.now.append((to, message))
        if self.observe is not None:
            trace.sent(self, to, message)

    def promise(self, to: int, message: Message) -> None:
        """Send a message, such as a vote, only after the state that it reports is durable."""
        self.ready_builder.promises.append((to, message))
        if self.observe is not None:
            trace.sent(self, to, message)

    def enter_leadership(self) -> None:
        """Start tracking the progress of all members; their match indexes are still unknown."""
        members = self.membership.active.members
        self.progress = {member: self.new_progress() for member in members}
        self.others = tuple(member for member in members if member != self.member)
        own = self.progress[self.member]
        # Not the last index: a leader counts for the quorum only with what is on its own disk.
        own.acknowledge(self.log.durable_index)
        own.become_replicate()

    def leave_leadership(self) -> None:
        """Discard the state that only a leader has."""
        self.progress = {}
        self.others = ()
        self.disks_of_removed: dict[int, tuple[int | None, int]] = {}
        #: The ticks since the last heartbeat.
        self.heartbeat_elapsed = 0
        self.transferee: int | None = None
        #: The ticks since the transfer began; it is given up after an election timeout.
        self.transfer_elapsed = 0
        self.lease_forfeited = False
        self.uncommitted = Uncommitted(self.config.max_uncommitted_bytes)

    def new_progress(self) -> Progress:
        """Return the initial progress of a member that the leader did not track before."""
        config = self.config
        # Flow control: limits the appends that the member has not acknowledged yet.
        inflights = Inflights(
            count_max=config.max_inflight_messages, bytes_max=config.max_inflight_bytes
        )
        return Progress(next_index=self.log.last_index + 1, inflights=inflights, now=self.now)


class Uncommitted:
    """The total size of the proposals that this leader has appended and not committed.

    A leader refuses proposals beyond a limit, so that its log cannot grow without bounds while it
    has no quorum. Entries of earlier leaders are never counted, so their commit does not reduce the
    total.
    """

    __slots__ = ("_batches", "_limit", "bytes")

    def __init__(self, limit: int) -> None:
        self.bytes = 0
        self._limit = limit
        #: (last index, bytes) of each batch, ascending.
        self._batches: deque[tuple[int, int]] = deque()

    def fits(self, size_bytes: int) -> bool:
        """Return whether a proposal of this size may be accepted.

        An empty proposal always is, and one of any size if no other is uncommitted.
        """
        return not size_bytes or not self.bytes or self.bytes + size_bytes <= self._limit

    def add(self, last_index: int, size_bytes: int) -> None:
        """Count a batch of proposals that ends at ``last_index``."""
        if size_bytes:
            self._batches.append((last_index, size_bytes))
            self.bytes += size_bytes

    def free_to(self, index: int) -> None:
        """Subtract the batches that end at or before ``index``."""
        batches = self._batches
        while batches:
            last_index, size_bytes = batches[0]
            if last_index > index:
                break
            batches.popleft()
            self.bytes -= size_bytes
