"""A member of a shared store, as an actor: etcd's messages without Raft and without a disk."""

from math import inf
from typing import Any

from kactors import __version__
from kactors.actors.handlers import serves
from kactors.actors.pending_reply import PendingReply
from kactors.api import costs
from kactors.cluster.fast_etcd.shared_store import SharedStore, StoreAccess
from kactors.cluster.fast_etcd.watches import LaggingWatches
from kactors.etcd.errors import NoLeader
from kactors.etcd.lease.keeper import ClearFirst
from kactors.etcd.lease.service import LeaseService
from kactors.etcd.messages.cluster import MemberList, MemberListResponse
from kactors.etcd.messages.kv import DeleteRange, Put, Range, RangeResponse, Txn
from kactors.etcd.messages.lease import (
    LeaseCheckpoint,
    LeaseKeepAlive,
    LeaseKeepAliveResponse,
    LeaseTimeToLive,
    LeaseTimeToLiveResponse,
)
from kactors.etcd.messages.maintenance import Alarm, AlarmResponse, Status, StatusResponse
from kactors.etcd.server.alarms import cost_bytes
from kactors.etcd.server.config import MemberConfig
from kactors.etcd.server.kv_service import KvService
from kactors.etcd.server.member_base import Written
from kactors.etcd.server.store import Store
from kactors.raft.configuration import Configuration
from kactors.raft.role import Role
from kactors.raft.status import Status as RaftStatus
from kactors.runtime import sleep, sleep_forever
from kactors.runtime.clock import NANOSECONDS
from kactors.wire import evolve


class FastMember(KvService, LeaseService):
    """Serves keys, watches and leases from a `SharedStore`, with the services of a real member.

    It does not handle requests for authentication, maintenance or changes of the membership.
    Deploy it with `kactors.etcd.server.member.MEMBER_POLICY`.
    """

    def __init__(self, config: MemberConfig, shared: SharedStore) -> None:
        super().__init__(config)
        self._shared = shared
        self._access: StoreAccess | None = None

    async def on_start(self) -> None:
        """Join the shared store."""
        self.process = self.host.hardware.start_process(self.name)
        access = self._access = self._shared.join(self.host.name, self)
        self._watches = LaggingWatches(self.store, access.seat, self.config)
        self.applied(0, 0)
        self.start_soon(self._live, name="member")

    async def _live(self) -> None:
        try:
            await sleep_forever()
        finally:
            if self.host.up:  # the quorum itself notices a crash
                self._shared.quorum.leave(self.driver.seat)

    async def on_stop(self) -> None:
        """Transfer the leadership."""
        self._shared.quorum.hand_over(self.driver.seat)

    # What the services use --------------------------------------------------------------------

    @property
    def driver(self) -> StoreAccess:
        """The access to the shared store. Raises: `NoLeader`, before the member has started."""
        if self._access is None:
            raise NoLeader
        return self._access

    @property
    def store(self) -> Store:
        """The shared store."""
        return self._shared.store

    @property
    def watches(self) -> LaggingWatches:
        """The watches of this member."""
        return self._watches

    async def wait_scrubbed(self) -> None:
        """Return at once, because compacted data is removed with the compaction."""

    def read_range(self, request: Range) -> RangeResponse:
        """Read keys; a member that lags answers a serializable read from its own past."""
        revision, mvcc = self.driver.seat.revision, self.store.mvcc
        if request.revision > 0 or not mvcc.compacted <= revision < mvcc.revision:
            return super().read_range(request)
        answer = super().read_range(evolve(request, revision=revision))
        return evolve(answer, header=self.store.header(revision))

    def write_after_work(self, reply: PendingReply[Any], request: Put | DeleteRange | Txn) -> None:
        """See `KvService.write_after_work`; a small request that came unencoded stays so."""
        access, size_bytes = self.driver, cost_bytes(request)
        config, seconds = self.config, costs.ETCD_WRITE + size_bytes * costs.ETCD_WRITE_BYTE
        if (
            access.leads()
            and 2 * size_bytes < config.request_bytes_max
            and self.store.mvcc.file_bytes + size_bytes <= (config.quota_bytes or inf)
            and self.process.try_work(seconds, "writes of etcd")
        ):
            self._shared.submit(access, request, size_bytes, Written(reply, access))
        else:
            super().write_after_work(reply, request)

    def lease_chance_key(self) -> tuple[int, int]:
        """Return the term and the position of the log."""
        return self.driver.seat.term, self.store.applied_index

    # Callbacks of the shared store ------------------------------------------------------------

    def applied(self, writes: int, size_bytes: int) -> None:
        """Serve the watches, and charge the work and the memory of a real member."""
        store, process = self._shared.store, self.process
        self._watches.follow()
        if self.driver.leads():
            for listener in self.on_applied:
                listener(store)
        elif writes:  # the leader has charged them as requests
            seconds = writes * costs.ETCD_WRITE + size_bytes * costs.ETCD_WRITE_BYTE
            process.charge(seconds, "writes of etcd")
        process.resize(costs.ETCD_BYTES + store.mvcc.size_bytes, "its database")

    def leaderless(self) -> None:
        """End all watches."""
        self._watches.end_all()

    # Requests ---------------------------------------------------------------------------------

    @serves
    def status(self, _request: Status) -> StatusResponse:
        """Return the status of this member."""
        store, seat = self.store, self.driver.seat
        return StatusResponse(
            evolve(store.header(seat.revision), member_id=seat.id),
            __version__,
            db_size=store.mvcc.file_bytes,
            db_size_in_use=store.mvcc.size_bytes,
            leader=0 if seat.leader is None else seat.leader.id,
            raft_index=store.applied_index,
            raft_term=seat.term,
            raft_applied_index=store.applied_index,
            db_size_quota=self.config.quota_bytes,
            compact_revision=store.mvcc.compacted,
            watches=len(self._watches),
        )

    @serves
    async def member_list(self, request: MemberList) -> MemberListResponse:
        """Return the members of the cluster."""
        if request.linearizable:
            await self.driver.read_barrier()
        store = self.store
        return MemberListResponse(store.header(store.mvcc.revision), store.membership.members)

    @serves
    async def alarm(self, request: Alarm) -> AlarmResponse:
        """List, raise or disarm alarms."""
        answer = await self.write(request)
        assert isinstance(answer, AlarmResponse), f"{answer} answers an alarm"
        return answer

    @serves
    async def lease_keep_alive(self, request: LeaseKeepAlive) -> LeaseKeepAliveResponse:
        """Renew a lease."""
        shared = self._shared
        while True:
            await self._confirm_leadership()
            if shared.is_changing(request.id):  # as in `LeaseKeeper.keep_alive`
                await sleep(self.config.tick_seconds)
                continue
            renewed = shared.expiry.renew(request.id, shared.kernel.now_ns)
            if not isinstance(renewed, ClearFirst):
                header = self.store.header(self.store.mvcc.revision)
                return LeaseKeepAliveResponse(header, request.id, renewed.ttl if renewed else 0)
            await self.write(LeaseCheckpoint((renewed.checkpoint,)))

    @serves
    async def lease_time_to_live(self, request: LeaseTimeToLive) -> LeaseTimeToLiveResponse:
        """Return the remaining time of a lease."""
        await self._confirm_leadership()
        store, shared = self.store, self._shared
        header, lease = store.header(store.mvcc.revision), store.lessor.get(request.id)
        left_ns = shared.expiry.remaining_ns(request.id, shared.kernel.now_ns)
        if lease is None or left_ns is None:
            return LeaseTimeToLiveResponse(header, request.id, -1)
        keys = tuple(sorted(lease.keys)) if request.keys else ()
        return LeaseTimeToLiveResponse(header, request.id, left_ns // NANOSECONDS, lease.ttl, keys)

    async def _confirm_leadership(self) -> None:
        driver = self.driver
        if driver.leads():
            await driver.read_barrier()
        if not driver.leads():
            raise driver.not_leader()

    # What tests and scenarios look at ---------------------------------------------------------

    @property
    def leads(self) -> bool:
        """True if this member believes that it is the leader."""
        return self._access is not None and self._access.leads()

    @property
    def raft_status(self) -> RaftStatus | None:
        """The role and the term of this member; its revision stands for all positions of a log."""
        if self._access is None:
            return None
        seat, seats = self._access.seat, self._shared.quorum.seats.values()
        return RaftStatus(
            member=seat.id,
            role=Role.LEADER if self.leads else Role.FOLLOWER,
            term=seat.term,
            vote=None,
            leader=None if seat.leader is None else seat.leader.id,
            transferee=None,
            recovering=False,
            first_index=1,
            last_index=seat.revision,
            durable_index=seat.revision,
            commit_index=seat.revision,
            applied_index=seat.revision,
            uncommitted_bytes=0,
            configuration=Configuration(tuple(sorted(other.id for other in seats))),
            progress={},
        )
