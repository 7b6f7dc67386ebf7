"""The lease keeper of one member: as leader, it renews leases and revokes expired ones.

It also writes the remaining times of leases to the log. `Expiry` ensures that no lease expires too
early; `LeaseKeeper` connects it to the member's clock, log and leadership.
"""

import heapq
from collections.abc import Awaitable, Callable
from typing import Final

from kactors.etcd.driver.driver import Driver
from kactors.etcd.errors import EtcdError
from kactors.etcd.lease.lessor import Lease, Lessor
from kactors.etcd.messages.lease import (
    Checkpoint,
    LeaseCheckpoint,
    LeaseExpire,
    LeaseKeepAlive,
    LeaseKeepAliveResponse,
    LeaseTimeToLive,
    LeaseTimeToLiveResponse,
)
from kactors.etcd.server.store import Command
from kactors.interpreter import classes
from kactors.replication.wakeup import Wakeup
from kactors.runtime import current_time_ns, sleep
from kactors.runtime.clock import NANOSECONDS

_SECOND = 1_000_000_000
_MILLION = 1_000_000


@classes.frozen(kw_only=True)
class ExpiryConfig:
    """The timing of leases.

    Attributes:
        drift_ppm_max: the maximum rate error of a member's clock, in parts per million. NTP
            corrects a clock by 500 at most.
        retry_ns: the delay after which an expired lease that still exists is reported again.
        checkpoint_interval_ns: the interval at which the remaining time of a long lease is written
            to the log.
        checkpoints_max: the maximum number of remaining times in one log entry.
    """

    drift_ppm_max: int = 500
    retry_ns: int = 3 * _SECOND
    checkpoint_interval_ns: int = 300 * _SECOND
    checkpoints_max: int = 1000


@classes.frozen
class Renewed:
    """The lease was renewed for ``ttl`` seconds."""

    ttl: int


@classes.frozen
class ClearFirst:
    """The renewal must wait until ``checkpoint`` is committed and applied: rule 4."""

    checkpoint: Checkpoint


class Expiry:
    """The expiry schedule of leases at one member; inactive until `promote`.

    Only the leader lets leases expire. Times are arguments, in nanoseconds of its monotonic clock.
    A lease must never end *early by true time*: before ``ttl`` seconds have passed since a client
    sent the last keep-alive that was answered. Five rules ensure this:

    1. *Drift.* A fast clock measures ``ttl`` seconds too soon. With a bound on the drift of a good
       clock, the wait is ``ttl * (1 + drift)`` by the local one. Ending late is allowed.
    2. *Confirmed answers.* A leader that has been replaced without knowing it must not answer
       keep-alives. So the driver first confirms the leadership, with a ReadIndex round that began
       after the keep-alive was received, and then calls `renew`. The next leader is elected after
       that round, and begins to count later still.
    3. *Promotion.* A new leader does not know when each lease was last kept alive. It counts anew:
       all of ``ttl``, or the checkpointed remainder, plus ``extend_ns``, from a moment at which it
       has applied everything up to the first entry of its own term.
    4. *Checkpoints.* A checkpointed remainder is wrong as soon as the lease is kept alive. So
       `renew` refuses while there is one, and returns a checkpoint with remainder 0. The driver
       commits and applies that, and calls `renew` again. Only then is the client answered.
       It does not call `renew` while a checkpoint of the lease is proposed and not yet applied.
    5. *Terms.* An expiry is proposed as `LeaseExpire` with the term in which it was noticed. The
       store drops it if the entry has another term, so an old leader's late proposals are harmless.

    Source: ``lessor.go`` of etcd. There an old leader that was blocked in a sync revoked leases
    that the new one had renewed: https://github.com/etcd-io/etcd/issues/15247,
    https://github.com/etcd-io/etcd/issues/12528.

    Attributes:
        primary: whether this member decides when leases expire.
    """

    def __init__(self, lessor: Lessor, config: ExpiryConfig | None = None) -> None:
        self._lessor = lessor
        self._config = ExpiryConfig() if config is None else config
        self.primary = False
        #: lease -> when it ends.
        self._ends: dict[int, int] = {}
        self._reports = _Schedule()
        self._writings = _Schedule()

    def promote(self, now_ns: int, *, extend_ns: int) -> None:
        """Activate the schedule, after the first entry of the leader's own term was applied.

        Args:
            now_ns: the current time.
            extend_ns: the extra time for every lease: an election timeout.
        """
        self.demote()
        self.follow(now_ns)
        self.primary = True
        for lease in self._lessor:
            seconds = lease.remaining_ttl or lease.ttl
            self._count_down(lease, now_ns + self._stretched(seconds) + extend_ns)
            self._plan_checkpoint(lease, now_ns)

    def demote(self) -> None:
        """Deactivate the schedule; no lease expires until a member is promoted."""
        self.primary = False
        self._ends.clear()
        self._reports = _Schedule()
        self._writings = _Schedule()

    def follow(self, now_ns: int) -> None:
        """Update the schedule with granted and revoked leases; call this after every apply."""
        granted, ended = self._lessor.take_news()
        for name in ended:
            self._ends.pop(name, None)
            self._reports.drop(name)
            self._writings.drop(name)
        for lease in granted:
            if self.primary and self._lessor.get(lease.id) is lease:
                self._count_down(lease, now_ns + self._stretched(lease.ttl))
                self._plan_checkpoint(lease, now_ns)

    def renew(self, lease: int, now_ns: int) -> Renewed | ClearFirst | None:
        """Renew a lease, after this member has confirmed its leadership: rule 2.

        Returns:
            `Renewed` if the client can be answered, `ClearFirst` if a checkpoint must be written
            first, None if the lease does not exist or has expired.
        """
        assert self.primary, "only the primary renews: pass the request on to the leader"
        held = self._lessor.get(lease)
        if held is None or self._ends[lease] <= now_ns:
            return None
        if held.remaining_ttl:
            return ClearFirst(Checkpoint(lease, 0))
        self._count_down(held, now_ns + self._stretched(held.ttl))
        return Renewed(held.ttl)

    def remaining_ns(self, lease: int, now_ns: int) -> int | None:
        """Return the remaining time of a lease, 0 if expired; None if inactive or unknown."""
        end = self._ends.get(lease)
        stretch = _MILLION + self._config.drift_ppm_max  # which is not promised to the client
        return None if end is None else max(0, end - now_ns) * _MILLION // stretch

    def expired(self, now_ns: int, *, most: int) -> tuple[int, ...]:
        """Return expired leases, for a `LeaseExpire`.

        A lease that still exists after ``retry_ns`` is returned again.
        """
        leases: list[int] = []
        while len(leases) < most and (lease := self._reports.take(now_ns)) is not None:
            leases.append(lease)
            self._reports.set(lease, now_ns + self._config.retry_ns)
        return tuple(leases)

    def checkpoints(self, now_ns: int) -> tuple[Checkpoint, ...]:
        """Return the remaining times that are due to be written, for a `LeaseCheckpoint`."""
        checkpoints: list[Checkpoint] = []
        while len(checkpoints) < self._config.checkpoints_max:
            name = self._writings.take(now_ns)
            if name is None:
                break
            lease = self._lessor.get(name)
            assert lease is not None, f"lease {name} ended, and `follow` was not called"
            # Upwards, so that the remainder is never shorter than what is really left.
            remaining_ttl = -((now_ns - self._ends[name]) // _SECOND)
            if 0 < remaining_ttl < lease.ttl:
                checkpoints.append(Checkpoint(name, remaining_ttl))
            self._plan_checkpoint(lease, now_ns)
        return tuple(checkpoints)

    def next_ns(self) -> int | None:
        """Return when to call `expired` and `checkpoints` next; None if no lease is scheduled.

        The time may be too early, but never too late.
        """
        ends, remainders = self._reports.next_ns(), self._writings.next_ns()
        if ends is None or remainders is None:
            return ends if remainders is None else remainders
        return min(ends, remainders)

    def _count_down(self, lease: Lease, end_ns: int) -> None:
        self._ends[lease.id] = end_ns
        self._reports.set(lease.id, end_ns)

    def _plan_checkpoint(self, lease: Lease, now_ns: int) -> None:
        interval_ns = self._config.checkpoint_interval_ns
        if lease.ttl * _SECOND > interval_ns:
            self._writings.set(lease.id, now_ns + interval_ns)

    def _stretched(self, seconds: int) -> int:
        """Return the local time after which at least ``seconds`` of true time have passed."""
        return seconds * _SECOND + -(-seconds * _SECOND * self._config.drift_ppm_max // _MILLION)


class _Schedule:
    """A priority queue of leases, with at most one time for each."""

    def __init__(self) -> None:
        self._due: dict[int, int] = {}
        #: (when, lease); an entry that is not in ``_due`` is outdated.
        self._heap: list[tuple[int, int]] = []

    def set(self, lease: int, due_ns: int) -> None:
        self._due[lease] = due_ns
        heapq.heappush(self._heap, (due_ns, lease))
        if len(self._heap) > 64 + 4 * len(self._due):
            self._heap = sorted((due, name) for name, due in self._due.items())

    def drop(self, lease: int) -> None:
        self._due.pop(lease, None)

    def take(self, now_ns: int) -> int | None:
        """Remove and return the most overdue lease; None if none is due."""
        while self._heap and self._heap[0][0] <= now_ns:
            due_ns, lease = heapq.heappop(self._heap)
            if self._due.get(lease) == due_ns:
                del self._due[lease]
                return lease
        return None

    def next_ns(self) -> int | None:
        return self._heap[0][0] if self._heap else None


#: Leases that one entry of the log ends.
EXPIRED_PER_ENTRY: Final = 500


Write = Callable[[Command], Awaitable[object]]
"""Enters a command into the log and returns its answer; raises an `EtcdError` if refused."""


class LeaseKeeper:
    """Renews and expires the leases of one member's store.

    Args:
        driver: the member's Raft driver.
        write: writes a command to the log.
        config: the timing of leases.
        extend_seconds: the extra time for every lease after a change of leader.
    """

    def __init__(
        self, driver: Driver, write: Write, config: ExpiryConfig, *, extend_seconds: float
    ) -> None:
        self._driver = driver
        self._store = driver.applier.store
        self._write = write
        self._expiry = Expiry(self._store.lessor, config)
        self._extend_ns = round(extend_seconds * NANOSECONDS)
        self._promoted_term = 0
        self._ticks = Wakeup()
        self._being_checkpointed: set[int] = set()

    def follow(self) -> None:
        """Update the schedule after entries were applied or the leader has changed."""
        raft = self._driver.raft
        if not self._driver.leads():
            if self._expiry.primary:
                self._expiry.demote()
        elif self._promoted_term != raft.term and raft.log.applied_index >= raft.opening_index:
            self._promoted_term = raft.term
            self._expiry.promote(current_time_ns(), extend_ns=self._extend_ns)
        self._expiry.follow(current_time_ns())

    def tick(self) -> None:
        """Wake `run` if a lease is due."""
        if self._expiry.primary and self._is_due(current_time_ns()):
            self._ticks.set()

    def _is_due(self, now_ns: int) -> bool:
        due_ns = self._expiry.next_ns()
        return due_ns is not None and due_ns <= now_ns

    async def run(self) -> None:
        """Revoke expired leases and write remaining times, until cancelled."""
        while True:
            await self._ticks.wait()
            now = current_time_ns()
            if not (self._expiry.primary and self._is_due(now)):
                continue
            expired = self._expiry.expired(now, most=EXPIRED_PER_ENTRY)
            try:
                if expired:
                    await self._write(LeaseExpire(expired, self._driver.raft.term))
                if checkpoints := self._expiry.checkpoints(current_time_ns()):
                    self._being_checkpointed.update(checkpoint.id for checkpoint in checkpoints)
                    await self._write(LeaseCheckpoint(checkpoints))
            except EtcdError:
                continue  # another member leads; what is due there comes up again here if need be
            finally:
                self._being_checkpointed.clear()

    # Requests ---------------------------------------------------------------------------------

    async def keep_alive(self, request: LeaseKeepAlive) -> LeaseKeepAliveResponse:
        """Renew a lease, after confirming that this member leads.

        Raises:
            NotLeader, NoLeader: this member does not lead; the lease was not renewed.
        """
        while True:
            await self._confirm()
            waits = request.id in self._being_checkpointed
            renewed = None if waits else self._expiry.renew(request.id, current_time_ns())
            match renewed:
                case Renewed():
                    return self._keep_alive_response(request.id, renewed.ttl)
                case None if request.id in self._store.lessor:
                    # An expiry is final only when it is applied: a new leader would count anew.
                    await sleep(self._driver.tick_seconds)
                case None:
                    return self._keep_alive_response(request.id, 0)
                case ClearFirst():
                    await self._write(LeaseCheckpoint((renewed.checkpoint,)))

    def _keep_alive_response(self, lease: int, ttl: int) -> LeaseKeepAliveResponse:
        store = self._store
        return LeaseKeepAliveResponse(store.header(store.mvcc.revision), lease, ttl)

    async def time_to_live(self, request: LeaseTimeToLive) -> LeaseTimeToLiveResponse:
        """Return the remaining time of a lease.

        Raises:
            NotLeader, NoLeader: this member does not lead.
        """
        await self._confirm()
        store = self._store
        lease = store.lessor.get(request.id)
        left_ns = self._expiry.remaining_ns(request.id, current_time_ns())
        header = store.header(store.mvcc.revision)
        if lease is None or left_ns is None:
            return LeaseTimeToLiveResponse(header, request.id, -1)
        keys = tuple(sorted(lease.keys)) if request.keys else ()
        return LeaseTimeToLiveResponse(header, request.id, left_ns // NANOSECONDS, lease.ttl, keys)

    async def _confirm(self) -> None:
        """Confirm that this member still leads, and that the schedule is active.

        Raises:
            NotLeader, NoLeader: this member does not lead.
        """
        driver = self._driver
        if not driver.leads():
            raise driver.not_leader()
        await driver.read_barrier()
        while driver.leads() and not self._expiry.primary:
            await sleep(driver.raft.config.heartbeat_ticks * driver.tick_seconds)
        if not driver.leads():
            raise driver.not_leader()
