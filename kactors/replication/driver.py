"""The driver of a Raft core: connects it to the disk, the network and the state machine.

The *core* (`kactors.raft.core.Raft`) is the algorithm of one *member* of a Raft group, without I/O.
It takes events, and returns the resulting work as a `Ready`: messages to send, data to write and
entries to apply, in the order that `kactors.raft.ready` prescribes. The driver does that work. Both
kactors' etcd and the replicas of users' state machines use it, through
`kactors.replication.driver_interface`. To *sync* is to wait until writes are durable (fsync).

Each event enters the core synchronously, in the task that brings it. A *turn* (`Driver._turn`) then
does all the work that needs no waiting. It passes new proposals and reads to the core, takes every
`Ready`, sends the messages that need no sync, applies committed entries, and queues the writes.
`Driver.run` has five tasks:

* The *clock* ticks the core, and runs a turn after each tick.
* The *pump* runs a turn when it is woken, so that proposals and reads that arrive together share
  one. Messages of other members usually get their turn at once.
* The *writer* makes everything in the queue durable with one sync, reports that to the core, and
  sends the messages that had to wait for it. Entries that arrive meanwhile share the next sync.
* The *chunk reader* reads pieces of the snapshot for members that are far behind.
* The *batcher* sends the messages that `PeerBatcher` has held back in order to combine them.

There is a fast path for light load. If the latest writes had a single entry each, the next entry
will probably have no other to share its sync with, and switching tasks only costs time. So its turn
runs at once, and syncs the entry itself if the disk is fast.

A failure of the disk, or of anything else here, ends all tasks: the member stops rather than
acknowledge entries that it may lose. A disk that does not respond is no failure yet, but its member
should not lead: see `Driver.disk_hangs`.
"""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Any, Final

from kactors.interpreter import classes
from kactors.raft.configuration import ConfChange
from kactors.raft.core import Raft
from kactors.raft.errors import DropReason, ProposalDropped
from kactors.raft.messages import Message
from kactors.raft.progress import ProgressState
from kactors.raft.ready import ChunkRequest, Ready
from kactors.raft.role import Role
from kactors.replication.applier import Applier, PendingProposal, Proposer
from kactors.replication.driver_interface import DriverCallbacks, DriverErrors
from kactors.replication.membership import is_active
from kactors.replication.peer_batcher import PeerBatcher
from kactors.replication.reads import Reader, Reads
from kactors.replication.storage import Installed, ReplicaStorage
from kactors.replication.wakeup import Wakeup
from kactors.runtime import Waiter, current_time, open_nursery, sleep_until, waiter
from kactors.runtime.errors import ClosedResourceError
from kactors.storage.errors import WalBrokenError
from kactors.wire import maker

#: After applying so many entries, a turn ends so that other tasks can run.
_APPLIED_PER_TURN = 2000
#: After this many single-entry writes, the next is expected to be a single entry, too.
_SINGLE_WRITES: Final = 4
#: An entry that arrives so soon after a write on the fast path was waiting during that write.
_CONCURRENT_SECONDS: Final = 0.0001
#: A probe is an append by which a leader finds out where a member's log ends. One with so many
#: entries is worth a switch of tasks to send it only once.
_LONG_PROBE_ENTRIES: Final = 16
#: A proposal that comes so soon after another waits for those that follow it, and goes with them;
#: one that comes alone goes at once, which spares a switch of tasks.
BURST_SECONDS: Final = 0.0002


@classes.frozen(weakref_slot=False)
class _Proposal:
    """A proposed log entry that has not been passed to the core yet; see `Driver.submit`."""

    data: bytes
    entered: object
    proposer: Proposer


# Faster constructors, which take all fields by position; these run for each proposal.
_make_pending: Final = maker(PendingProposal)
_make_proposal: Final = maker(_Proposal)


class Driver[StoreT, ResultT, ErrorT: Exception]:
    """Runs the Raft core of one member; see the module's description.

    Attributes:
        storage: the log and the snapshots on disk.
        applier: applies committed entries to the state machine.
        reads: the waiting linearizable reads.
        tick_seconds: the interval between ticks of the Raft clock.
    """

    def __init__(
        self,
        raft: Raft,
        storage: ReplicaStorage[Any],
        applier: Applier[StoreT, ResultT],
        callbacks: DriverCallbacks,
        *,
        tick_seconds: float,
        errors: DriverErrors[ErrorT],
    ) -> None:
        self.raft = raft
        self.storage = storage
        self.applier = applier
        self.reads = Reads(raft, retry_ticks=raft.config.election_ticks)
        self._callbacks = callbacks
        self._errors = errors
        self.tick_seconds = tick_seconds
        self._proposals: list[_Proposal] = []
        #: The writer's queue, in the order of the core.
        self._unwritten: list[Ready] = []
        self._writing = False
        #: The tick at which the writer began its present write.
        self._writing_since = 0
        #: The number of the writer's latest writes in a row that had at most one entry.
        self._single_writes = 0
        #: The chunk reader's queue; an ordered set, so that a repeated request is read only once.
        self._chunks: dict[ChunkRequest, None] = {}
        self._batcher = PeerBatcher(callbacks.send_to_member)
        self._pump = Wakeup()
        self._writer = Wakeup()
        self._chunk_reader = Wakeup()
        #: The last tick at which this member led, or had no proposal waiting.
        self._led_until = 0
        #: The last term in which this member has led.
        self._led_term = 0
        #: The times of the last proposal and of the last write on the fast path.
        self._submitted_at = self._wrote_at = -BURST_SECONDS
        self._closing = False

    # Methods for the owner --------------------------------------------------------------------

    def leads(self) -> bool:
        """True if this member believes that it is the leader."""
        return self.raft.role is Role.LEADER

    def disk_hangs(self) -> bool:
        """True if a write to the disk has taken longer than an election timeout.

        A leader applies only entries on its own disk, so it cannot respond to writes then. But its
        heartbeats do not need the disk, so no other member would ever take over.
        """
        waited = self.raft.now - self._writing_since
        return self._writing and waited >= self.raft.config.election_ticks

    def not_leader(self) -> ErrorT:
        """Return the error for a request that requires the leader."""
        return self._errors.not_leader(self.raft.leader)

    def hand_over(self) -> bool:
        """Transfer the leadership, if this member leads, to an active voter with the longest log.

        Returns:
            Whether this member leads and there is such a voter.
        """
        raft = self.raft
        voters = [
            voter
            for voter in raft.membership.active.voters
            if voter != raft.member and voter in raft.progress
        ]
        if not (self.leads() and voters):
            return False
        active = [voter for voter in voters if is_active(raft, voter)]
        if active:
            voters = active
        raft.transfer_leadership(max(voters, key=lambda voter: raft.progress[voter].match_index))
        self.wake()
        return True

    def step(self, messages: Sequence[Message], sender: int) -> None:
        """Pass messages of another member to the core, and process the results.

        Raises:
            LogLost: the disk has lost entries that this member had acknowledged; it must stop.
        """
        gets_long_probes = self._gets_long_probes(sender)
        for message in messages:
            self.raft.step(message, sender)
        if gets_long_probes:
            # A member that reconnects answers all the messages that were queued for it. Let the
            # answers share a turn, because each turn would send it another probe of up to 1 MiB.
            self._pump.set()
        else:
            self._turn()

    def _gets_long_probes(self, member: int) -> bool:
        """Return whether this leader is probing a member that lacks many entries."""
        progress = self.raft.progress.get(member)
        if progress is None or progress.state is not ProgressState.PROBE:
            return False
        return self.raft.log.last_index - progress.next_index >= _LONG_PROBE_ENTRIES

    def wake(self) -> None:
        """Schedule a turn, after the owner has passed an event to the core itself."""
        self._pump.set()

    async def propose(self, data: bytes, entered: object) -> ResultT:
        """Propose a log entry, and return its result after it is applied.

        Args:
            data: ``entered`` in encoded form.
            entered: the command.

        Raises:
            Exception: one of `DriverErrors`, or the entry's result if that is an error.
        """
        pending: Waiter[ResultT | None] = waiter()
        self.submit(data, entered, pending)
        return self._unwrap_outcome(await pending.wait())

    def submit(self, data: bytes, entered: object, proposer: Proposer) -> None:
        """Propose a log entry, and pass its result to ``proposer``.

        Args:
            data: ``entered`` in encoded form.
            entered: the command.
            proposer: woken with the response, with an error (see `propose`), or with None if
                another leader's entry was committed instead.

        Raises:
            Exception: `not_leader`, if this member does not lead; the entry was not appended.
        """
        if not self.leads():
            raise self.not_leader()
        self._proposals.append(_make_proposal(data, entered, proposer))
        if self._single_writes < _SINGLE_WRITES:
            self._pump.set()  # further proposals are expected, and share one append
            return
        if current_time() - self._submitted_at < BURST_SECONDS:
            self._pump.set()
        else:
            self._turn()
        self._submitted_at = current_time()  # the turn may have synced, and others waited for it

    async def change_configuration(self, change: ConfChange) -> ResultT:
        """Propose a change of the cluster's members; return the result after it is applied.

        Raises:
            ConfChangeRefused: the change is invalid and was not appended; see its ``reason``.
            Exception: one of `DriverErrors`.
        """
        pending: Waiter[ResultT | None] = waiter()
        self._fail_overwritten_proposals()
        try:
            index = self.raft.propose_conf_change(change)
        except ProposalDropped as dropped:
            raise self._error_for_dropped(dropped) from dropped
        self.applier.pending[index] = PendingProposal(self.raft.term, None, pending)
        self._pump.set()
        return self._unwrap_outcome(await pending.wait())

    async def read_barrier(self) -> None:
        """Wait until this member has applied everything that was committed before the call.

        Raises:
            Exception: `DriverErrors.not_leader`, if there was no leader for two election timeouts.
        """
        pending: Waiter[bool] = waiter()
        self.read_when_current(pending)
        if not await pending.wait():
            raise self._errors.not_leader(None)

    def read_when_current(self, reader: Reader) -> None:
        """Wake ``reader`` once this member has applied everything committed before the call."""
        self.reads.register(reader)
        self._pump.set()

    def _unwrap_outcome(self, outcome: ResultT | None) -> ResultT:
        """Return the result that a proposer was woken with, or raise its error."""
        if outcome is None:
            # Another leader's entry is committed in its place: it never will be.
            raise self.not_leader()
        if isinstance(outcome, Exception):
            raise outcome
        return outcome

    def _error_for_dropped(self, dropped: ProposalDropped) -> ErrorT:
        if dropped.reason is DropReason.UNCOMMITTED_LIMIT:
            return self._errors.overloaded()
        # While leadership is handed over, the leader takes nothing and names no leader.
        return self._errors.not_leader(None) if self.leads() else self.not_leader()

    # The tasks --------------------------------------------------------------------------------

    async def run(self) -> None:
        """Run the driver until cancelled.

        Raises:
            BaseExceptionGroup: the disk has failed, or an unexpected error has occurred.
        """
        async with open_nursery() as nursery:
            nursery.start_soon(self._run_pump)
            nursery.start_soon(self._run_writer)
            nursery.start_soon(self._run_chunk_reader)
            nursery.start_soon(self._run_clock)
            # In a simulation, a task's name decides its order among simultaneous ones. This name
            # must stay, or recorded runs could not be repeated.
            nursery.start_soon(self._batcher.run, name="PeerMail.run")

    @contextmanager
    def until_closed(self) -> Iterator[None]:
        """Suppress the errors that a block gets because `close` has closed the files."""
        try:
            yield
        except ClosedResourceError, WalBrokenError:
            if not self._closing:
                raise

    async def close(self) -> None:
        """Write all pending data and close the disk."""
        self._closing = True
        await self.storage.close()

    async def _run_clock(self) -> None:
        due = current_time()
        while True:
            due += self.tick_seconds
            await sleep_until(due)
            # Ticks that were missed in a pause are made up at once, before any message is handled:
            # otherwise a lease on reads would outlast its time.
            while True:
                self.raft.tick()
                if due + self.tick_seconds > current_time():
                    break
                due += self.tick_seconds
            self.reads.tick()
            self._fail_old_proposals()
            self._callbacks.ticked()
            self._turn()

    def _fail_old_proposals(self) -> None:
        """Fail pending proposals after two election timeouts without being the leader."""
        raft = self.raft
        if self.leads() or not self.applier.pending:
            self._led_until = raft.now
        elif raft.now - self._led_until >= 2 * raft.config.election_ticks:
            self.applier.fail_pending(self._errors.leader_changed())

    def _fail_overwritten_proposals(self) -> None:
        """Fail the proposals of an earlier term that the log of this new leader no longer has."""
        # New proposals would take their indexes, and their proposers would wait forever.
        raft = self.raft
        if raft.term != self._led_term and self.leads():
            self._led_term = raft.term
            self.applier.fail_pending(self._errors.leader_changed(), after=raft.opening_index)

    async def _run_pump(self) -> None:
        while True:
            await self._pump.wait()
            self._turn()

    def _turn(self) -> None:
        """Process all events that have arrived, without waiting."""
        raft, reads = self.raft, self.reads
        if raft.term != self._led_term:
            self._fail_overwritten_proposals()
        if self._proposals:
            self._propose()
        if reads.new:  # reads for which the core has not been asked yet
            reads.ask()
        applied = 0
        while applied < _APPLIED_PER_TURN and (ready := raft.ready()) is not None:
            self._take(ready)
            # A leader's entries are sent already, so its clients' answers come before its own
            # write. A follower writes first, because the leader waits for that.
            if raft.role is Role.LEADER:
                self._follow_up(ready)
                durable = self._write_now()
            else:
                durable = self._write_now()
                self._follow_up(ready)
            applied += len(ready.committed)
            if not (durable or raft.log.has_committed):
                break  # nothing has changed in the core, so it has no further `Ready`
        if reads.answers:  # reads that only wait for their index to be applied
            reads.release(raft.log.applied_index)
        if applied:
            self._callbacks.applied()
        if applied >= _APPLIED_PER_TURN:
            self._pump.set()  # there may be more, after other tasks have had their turn
        if self._batcher.leaving:
            self._batcher.flush()

    def _propose(self) -> None:
        """Pass all new proposals to the core in one call."""
        proposals, self._proposals = self._proposals, []
        try:
            last = self.raft.propose_many([proposal.data for proposal in proposals])
        except ProposalDropped as dropped:
            for proposal in proposals:
                proposal.proposer.wake(self._error_for_dropped(dropped))
            return
        assert last is not None, "a core that does not forward proposals appends them"
        # The entries have consecutive indexes up to `last`. The applier wakes their proposers.
        pending, term = self.applier.pending, self.raft.term
        for index, proposal in enumerate(proposals, last - len(proposals) + 1):
            pending[index] = _make_pending(term, proposal.entered, proposal.proposer)

    def _take(self, ready: Ready) -> None:
        """Do the part of a `Ready` that needs no disk, and queue the rest for writing."""
        if ready.messages_now:
            self._batcher.put(ready.messages_now)
        if ready.chunk_requests:
            self._chunks.update(dict.fromkeys(ready.chunk_requests))
            self._chunk_reader.set()
        if ready.writes or ready.messages:
            # Even a `Ready` that needs no sync waits behind earlier ones: its messages may confirm
            # what those write.
            if ready.must_sync or ready.chunks or self._writing or self._unwritten:
                self._unwritten.append(ready)
            else:
                # At most the commit index has changed, which can be written later.
                self.storage.note(ready)
                self.raft.persisted(ready.number)
                self._batcher.put(ready.messages)

    def _write_now(self) -> bool:
        """Write queued data immediately if that is faster; otherwise wake the writer task.

        Returns:
            Whether the data is durable and was reported to the core.
        """
        queued = self._unwritten
        if not queued:
            return False
        if (
            len(queued) == 1
            and not (self._writing or self._closing)
            and self._single_writes >= _SINGLE_WRITES
            and len(queued[0].entries) == 1
        ):
            # A sync on the fast path blocks the process, so concurrent entries arrive one by one
            # and look single. Leave the fast path then, or each would get a sync of its own.
            if current_time() - self._wrote_at < _CONCURRENT_SECONDS:
                self._single_writes = 0
            elif self._write_single(queued[0]):
                return True
        self._writer.set()
        return False

    def _write_single(self, ready: Ready) -> bool:
        """Write the only queued `Ready` if the disk can sync immediately; return whether it did."""
        if not self.storage.wal.quick(0):  # the write-ahead log is busy, or the disk is slow
            return False
        # Sent before the sync, which blocks this process, so that followers write meanwhile.
        self._batcher.flush()
        if not self.storage.write_now(ready):
            return False
        self._unwritten.clear()
        self._wrote_at = current_time()
        self.raft.persisted(ready.number)
        self._batcher.put(ready.messages)
        self._batcher.flush()
        return True

    def _follow_up(self, ready: Ready) -> None:
        """Apply the committed entries of a `Ready`, and pass on its reads and its new role."""
        if ready.committed:
            self.applier.apply(ready.committed)
            self.raft.applied(ready.committed[-1].index)
        for state in ready.read_states:
            self.reads.answered(state)
        for context in ready.reads_dropped:
            self.reads.dropped(context)
        if ready.soft_state is not None:
            self._callbacks.role_changed()

    async def _run_writer(self) -> None:
        with self.until_closed():
            while True:
                await self._writer.wait()
                while self._unwritten and not self._closing:
                    batch, self._unwritten = self._unwritten, []
                    self._writing, self._writing_since = True, self.raft.now
                    installed = await self.storage.write(batch)
                    self._writing = False
                    if sum([len(ready.entries) for ready in batch]) <= 1:
                        self._single_writes += 1
                    else:
                        self._single_writes = 0
                    # `installed` has the leader's snapshots that this batch has completed. The core
                    # must hear that they are durable before it hears that they are applied.
                    for installation in installed:
                        self._install(installation)
                    self.raft.persisted(batch[-1].number)
                    for installation in installed:
                        self.raft.applied(installation.snapshot.index)
                    for ready in batch:
                        self._batcher.put(ready.messages)
                    if installed:
                        self._callbacks.applied()
                    self._turn()

    def _install(self, installation: Installed[Any]) -> None:
        """Replace the state with a leader's snapshot."""
        self.applier.adopt(installation.store)
        # The snapshot does not say whether this member's own proposals are in it.
        self.applier.fail_pending(self._errors.leader_changed(), upto=installation.snapshot.index)

    async def _run_chunk_reader(self) -> None:
        while True:
            await self._chunk_reader.wait()
            while self._chunks:
                request = next(iter(self._chunks))
                del self._chunks[request]
                # Requests can pile up faster than the disk reads, so skip the outdated ones.
                if not self.raft.wants_chunk(request):
                    continue
                data = await self.storage.read_snapshot(
                    request.snapshot.index, request.offset, request.size_bytes
                )
                if data is None:
                    self.raft.chunk_unavailable(request)
                    self._callbacks.applied()  # a new snapshot may be due
                else:
                    self.raft.send_chunk(request, data)
                self._pump.set()
