"""The store that all members share, and the way of a read or a write into it.

A write is applied when a quorum would have acknowledged it. Until then it is *uncommitted*, as in
Raft: if the leader regains its quorum, the write is applied late; if another member is elected, the
write is applied only if it had reached that member. Its client is told `LeaderChanged` then, or
nothing, so it cannot know the outcome.

Reading the one store is always linearizable. A read still waits until its member would have heard
from a leader with a quorum, so that it fails when it would fail with real members.
"""

from collections import deque
from typing import Any, Final, NamedTuple, Protocol

from kactors.actors.world import World
from kactors.cluster.fast_etcd.quorum import Quorum, Seat
from kactors.etcd.errors import EtcdError, LeaderChanged, NoLeader, NotLeader
from kactors.etcd.lease.keeper import EXPIRED_PER_ENTRY, Expiry
from kactors.etcd.messages.cluster import Member
from kactors.etcd.messages.lease import LeaseCheckpoint, LeaseExpire
from kactors.etcd.server.config import MemberConfig
from kactors.etcd.server.store import Command, Store
from kactors.etcd.server.upkeep import SCRUBBED_PER_TURN
from kactors.replication.applier import Proposer
from kactors.replication.reads import Reader
from kactors.runtime import Waiter, waiter
from kactors.runtime.random import stream
from kactors.runtime.sim.host import SimHost
from kactors.runtime.sim.task import Entry
from kactors.storage.disk_faults import DiskOperation, SsdLatency

#: Requests and watches of a member without a leader fail after this many election timeouts.
_LEADERLESS_ELECTIONS: Final = 2


class MemberCallbacks(Protocol):
    """The callbacks of the shared store to a member's actor, which must not wait."""

    def applied(self, writes: int, size_bytes: int) -> None:
        """Called when the member has learned of committed writes."""

    def leaderless(self) -> None:
        """Called at each tick once the member has been without a leader for too long."""


class _Write(NamedTuple):
    """An uncommitted write, numbered in the order of submission."""

    number: int
    command: Command
    size_bytes: int
    proposer: Proposer | None
    access: "StoreAccess"


class StoreAccess:
    """One member's access to the shared store, for one life; a `MemberLog`.

    Attributes:
        orphans: wait for writes that this member has accepted, and that a later leader has decided.
        readers: the reads that wait for a leader with a quorum, each with the time of its arrival.
        led_ns: when this member last knew a leader.
        counted: the numbers of writes and of their bytes that the member has been told of.
    """

    def __init__(self, shared: "SharedStore", seat: Seat, member: MemberCallbacks) -> None:
        self.shared = shared
        self.seat = seat
        self.member = member
        self.orphans: list[Proposer] = []
        self.readers: list[tuple[int, Reader]] = []
        self.led_ns = shared.kernel.now_ns
        self.counted = (shared.store.applied_index, shared.applied_bytes)

    def leads(self) -> bool:
        """Return whether this member believes that it is the leader."""
        return self.seat.leader is self.seat

    def not_leader(self) -> EtcdError:
        """Return the error for a request that requires the leader."""
        leader = self.seat.leader
        return NoLeader() if leader is None else NotLeader(leader.id)

    def submit(self, data: bytes, entered: Any, proposer: Proposer) -> None:
        """Propose a write; see `kactors.replication.driver.Driver.submit`."""
        if not self.leads():
            raise self.not_leader()
        self.shared.submit(self, entered, len(data), proposer)

    async def propose(self, data: bytes, entered: Any) -> Any:
        """Propose a write, and return its result; raises an `EtcdError` if that is one."""
        pending: Waiter[Any] = waiter()
        self.submit(data, entered, pending)
        outcome = await pending.wait()
        if isinstance(outcome, EtcdError):
            raise outcome
        return outcome

    def read_when_current(self, reader: Reader) -> None:
        """Wake ``reader`` once a leader with a quorum would have confirmed the read."""
        self.shared.confirm(self, self.shared.kernel.now_ns, reader)

    async def read_barrier(self) -> None:
        """Wait as `read_when_current`. Raises: `NoLeader`, after two election timeouts."""
        pending: Waiter[bool] = waiter()
        self.read_when_current(pending)
        if not await pending.wait():
            raise NoLeader


def _usual_sync_ns(world: World) -> int:
    """Return the time that a write waits for the disks of a world."""
    latency = world.disk_latency
    if isinstance(latency, SsdLatency):
        return latency.sync_min_ns + latency.sync_extra_ns_mean
    return latency.draw_ns(DiskOperation.SYNC, 0, stream(world.seed, "sync of the shared store"))


class SharedStore:
    """The one store of a simulated cluster at the level of detail ``fast``.

    Args:
        config: the settings of any member.

    Attributes:
        expiry: the schedule of leases, in true time.
        applied_bytes: the size of all writes so far.
    """

    def __init__(self, world: World, config: MemberConfig) -> None:
        self.kernel = world.simulation.kernel
        self.quorum = Quorum(world, config, self)
        self.store = Store(cluster_id=config.cluster_id())
        for member in config.members():
            urls = member.peer_urls
            self.store.membership.put(Member(member.id, member.name, urls, urls))
        self.expiry = Expiry(self.store.lessor, config.expiry)
        self.applied_bytes = 0
        self._sync_ns = _usual_sync_ns(world)
        self._hosts = world.simulation.hosts
        self._accesses: dict[Seat, StoreAccess] = {}
        self._uncommitted: deque[_Write] = deque()
        self._writes = 0
        self._lease_timer: Entry | None = None

    def join(self, host: str, member: MemberCallbacks) -> StoreAccess:
        """Return the access of a member that has started."""
        seat = self.quorum.seats[host]
        access = self._accesses[seat] = StoreAccess(self, seat, member)
        machine: SimHost = self._hosts[host]
        self.quorum.join(seat, machine)
        return access

    def _is_live(self, access: StoreAccess) -> bool:
        return self._accesses[access.seat] is access and access.seat.runs

    # -- writes ------------------------------------------------------------------------------

    def submit(
        self, access: StoreAccess, command: Command, size_bytes: int, proposer: Proposer | None
    ) -> None:
        """Accept a write at a member that believes that it leads."""
        quorum, seat = self.quorum, access.seat
        if seat is not quorum.leader:
            if proposer is not None:
                access.orphans.append(proposer)
            return
        self._writes = seat.received = self._writes + 1
        self._uncommitted.append(_Write(self._writes, command, size_bytes, proposer, access))
        self._replicate(seat, size_bytes)

    def _replicate(self, leader: Seat, size_bytes: int) -> None:
        """Schedule the commit of all uncommitted writes; without a quorum, a tick tries again."""
        delay_ns = self.quorum.replicate_ns(leader, size_bytes)
        if delay_ns is not None:
            at_ns = self.kernel.now_ns + delay_ns + self._sync_ns
            self.kernel.call_at(at_ns, self._commit, (leader.term, leader.received))

    def _commit(self, position: tuple[int, int]) -> None:
        """Apply the writes up to a number, unless their leader is gone or paused."""
        term, number = position
        leader, writes = self.quorum.leader, self._uncommitted
        if leader is None or leader.term != term or not leader.runs:
            return
        if not (writes and writes[0].number <= number):
            return  # a later write was acknowledged first
        while writes and writes[0].number <= number:
            write = writes.popleft()
            outcome = self._apply(write, term)
            if write.proposer is not None:
                write.proposer.wake(outcome)
        self._publish(leader)

    def _apply(self, write: _Write, term: int) -> object:
        self.applied_bytes += write.size_bytes
        return self.store.apply(self.store.applied_index + 1, term, write.command)

    def _publish(self, leader: Seat) -> None:
        """Tell the leader of new revisions now, and its followers when they would learn of them."""
        quorum, mvcc = self.quorum, self.store.mvcc
        self._learn((leader, mvcc.revision))
        for follower in quorum.seats.values():
            if follower.leader is leader and follower is not leader:
                delay_ns = quorum.one_way_ns(leader, follower)
                if delay_ns is not None:
                    self.reached(follower, delay_ns)
        while not mvcc.scrubbed:
            mvcc.scrub(SCRUBBED_PER_TURN)
        self.follow_leases()

    def _learn(self, news: tuple[Seat, int]) -> None:
        seat, revision = news
        if seat.runs:
            seat.revision = max(seat.revision, revision)
            access = self._accesses[seat]
            writes, size_bytes = access.counted
            access.counted = index, applied_bytes = self.store.applied_index, self.applied_bytes
            access.member.applied(index - writes, applied_bytes - size_bytes)

    # -- reads -------------------------------------------------------------------------------

    def confirm(self, access: StoreAccess, since_ns: int, reader: Reader) -> None:
        """Wake a reader after a round of heartbeats; without a quorum, a tick tries again."""
        quorum, seat = self.quorum, access.seat
        leader = quorum.leader
        if leader is not None and seat.leader is leader and leader.runs:
            delays = [quorum.replicate_ns(leader)]
            if seat is not leader:
                delays += quorum.one_way_ns(seat, leader), quorum.one_way_ns(leader, seat)
            if None not in delays:
                at_ns = self.kernel.now_ns + sum(filter(None, delays))
                self.kernel.call_at(at_ns, self._read, (access, since_ns, reader))
                return
        access.readers.append((since_ns, reader))

    def _read(self, read: tuple[StoreAccess, int, Reader]) -> None:
        access, since_ns, reader = read
        if not self._is_live(access):
            access.readers.append((since_ns, reader))
            return
        if access.seat.revision < self.store.mvcc.revision:
            self._learn((access.seat, self.store.mvcc.revision))  # a member reads what it applied
        reader.wake(True)

    # -- callbacks of the quorum -------------------------------------------------------------

    def elected(self, leader: Seat) -> None:
        """Apply the uncommitted writes that have reached a new leader, and drop the others."""
        while self._uncommitted:
            write = self._uncommitted.popleft()
            if write.number <= leader.received:
                self._apply(write, leader.term - 1)
            if write.proposer is not None:
                write.access.orphans.append(write.proposer)
        # Like the empty entry that opens a term, this outranks what deposed leaders have received.
        self._writes = leader.received = self._writes + 1
        self.store.skip(self.store.applied_index + 1, leader.term)
        self.store.member_id = leader.id
        self.expiry.promote(self.kernel.now_ns, extend_ns=self.quorum.election_ns)
        self._publish(leader)

    def reached(self, follower: Seat, delay_ns: int) -> None:
        """Let a follower learn the present revision after a delay."""
        revision = self.store.mvcc.revision
        if follower.revision < revision:
            self.kernel.call_at(self.kernel.now_ns + delay_ns, self._learn, (follower, revision))

    def ticked(self) -> bool:
        """Repeat or give up the requests that wait; return whether some still do."""
        leader, waiting = self.quorum.leader, False
        if leader is not None and leader.runs and self._uncommitted:
            self._replicate(leader, self._uncommitted[-1].size_bytes)
        for access in self._accesses.values():
            if access.seat.runs:
                self._look_after(access)
                waiting |= bool(access.readers or access.orphans)
        return waiting

    def _look_after(self, access: StoreAccess) -> None:
        seat, now_ns = access.seat, self.kernel.now_ns
        patience_ns = _LEADERLESS_ELECTIONS * self.quorum.election_ns
        if seat.leader is not None:
            access.led_ns = now_ns
        is_leaderless = now_ns - access.led_ns >= patience_ns
        if is_leaderless:
            access.member.leaderless()
            self._orphan_writes(access)
        if is_leaderless or (seat.leader is not None and seat.leader is self.quorum.leader):
            orphans, access.orphans = access.orphans, []
            for proposer in orphans:
                proposer.wake(LeaderChanged())
        readers, access.readers = access.readers, []
        for since_ns, reader in readers:
            if now_ns - since_ns >= patience_ns:
                reader.wake(False)
            else:
                self.confirm(access, since_ns, reader)

    def _orphan_writes(self, access: StoreAccess) -> None:
        """Stop waiting for a former leader's writes, which a later leader may still commit."""
        for place, write in enumerate(tuple(self._uncommitted)):
            if write.access is access and write.proposer is not None:
                access.orphans.append(write.proposer)
                self._uncommitted[place] = write._replace(proposer=None)

    # -- leases ------------------------------------------------------------------------------

    def is_changing(self, lease: int) -> bool:
        """Return whether the expiry or a checkpoint of a lease is not committed yet."""
        for write in self._uncommitted:
            match write.command:
                case LeaseExpire(ids=ids) if lease in ids:
                    return True
                case LeaseCheckpoint(checkpoints=due) if any(one.id == lease for one in due):
                    return True
        return False

    def follow_leases(self) -> None:
        """Set the timer for the lease that is due next."""
        self.expiry.follow(self.kernel.now_ns)
        due_ns, timer = self.expiry.next_ns(), self._lease_timer
        if due_ns is not None and (timer is None or due_ns < timer[0]):
            if timer is not None:
                self.kernel.call_off(timer)
            self._lease_timer = self.kernel.call_at(due_ns, self._expire_leases, None)

    def _expire_leases(self, _: None) -> None:
        leader, now_ns = self.quorum.leader, self.kernel.now_ns
        if leader is None or not leader.runs:
            retry_ns = now_ns + self.quorum.election_ns
            self._lease_timer = self.kernel.call_at(retry_ns, self._expire_leases, None)
            return
        self._lease_timer = None
        access = self._accesses[leader]
        if expired := self.expiry.expired(now_ns, most=EXPIRED_PER_ENTRY):
            self.submit(access, LeaseExpire(expired, leader.term), 0, None)
        if checkpoints := self.expiry.checkpoints(now_ns):
            self.submit(access, LeaseCheckpoint(checkpoints), 0, None)
        self.follow_leases()
