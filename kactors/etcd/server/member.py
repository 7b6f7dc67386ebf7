"""One member of an etcd cluster, as an actor.

Theory of operation
===================

The member actor opens its disk (`startup`), connects its parts, and carries messages between them
and the other members. The parts do the work: the `Driver` runs Raft, the `Applier` changes the
store, `LeaseKeeper`, `WatchServer` and `Upkeep` react to applied entries. The services, which are
base classes of the member, handle the requests of clients.

A member acknowledges nothing that a crash of its host may lose. When its disk fails it ends, and
its host's process with it (`MEMBER_POLICY`): it is unknown then what the disk holds.
"""

from collections.abc import Sequence
from contextlib import suppress
from typing import Final

from kactors.actors.errors import RequestError
from kactors.actors.handlers import handles, serves
from kactors.actors.supervision import RestartPolicy
from kactors.api import costs
from kactors.etcd.auth.service import AuthService
from kactors.etcd.client_errors import MemberRemoved
from kactors.etcd.driver.driver import Driver, MemberStorage
from kactors.etcd.errors import EtcdError, MemberNotFound
from kactors.etcd.lease.keeper import LeaseKeeper
from kactors.etcd.lease.service import LeaseService
from kactors.etcd.member_url import MemberUrl
from kactors.etcd.messages.cluster import Member, MembersResponse
from kactors.etcd.messages.maintenance import HashKV, HashKVResponse
from kactors.etcd.server.applier import Applier, MemberUpdated
from kactors.etcd.server.kv_service import KvService
from kactors.etcd.server.maintenance_service import MaintenanceService, compare_hashes
from kactors.etcd.server.member_base import Parts
from kactors.etcd.server.membership import (
    HasStarted,
    MemoryLost,
    PeerMessages,
    Publish,
    Started,
)
from kactors.etcd.server.reconfiguration import Reconfiguration
from kactors.etcd.server.startup import open_storage
from kactors.etcd.server.upkeep import Upkeep
from kactors.etcd.server.watch_server import WatchServer
from kactors.raft.config import Config, Rng
from kactors.raft.core import Raft
from kactors.raft.messages import Message
from kactors.replication.config import SnapshotPolicy
from kactors.replication.peer_batcher import batches
from kactors.runtime import open_nursery, sleep
from kactors.transport.envelope import Address
from kactors.wire import maker

#: A member that fails takes its host's process along; its supervisor starts it again.
MEMBER_POLICY: Final = RestartPolicy(intensity=0)

_APPLYING_BYTES_MAX: Final = 1 << 20
#: Entries on their way to one member that it has not acknowledged.
_INFLIGHT_BYTES_MAX: Final = 8 << 20
_PUBLISH_SECONDS: Final = 2.0
_REMOVED_SECONDS: Final = 1.0
_make_mail: Final = maker(PeerMessages)


class EtcdMember(KvService, AuthService, LeaseService, MaintenanceService):
    """One etcd member: serves clients, and replicates the log with other members.

    Deploy it with `MEMBER_POLICY`.
    """

    _addresses: dict[int, Address]
    _leaderless_ticks = 0
    #: Whether the cluster was there before what this member's disk holds; None while that is not
    #: known, and for good if the disk was not empty.
    _joins: bool | None = None

    # Living -----------------------------------------------------------------------------------

    async def on_start(self) -> None:
        """Open the disk and start all parts; requests are refused until then."""
        self.process = self.host.hardware.start_process(self.name)
        self._charged = (0, 0)
        self._addresses = {}
        self._record_member_addresses(self.config.members())
        self.start_soon(self._live, name="member")

    async def _live(self) -> None:
        """Open the storage, and run the member's tasks."""
        storage = await open_storage(self, self.config, self._log, self._note_empty_disk)
        parts = self._put_together(storage)
        self._parts = parts
        self._members_changed()
        self._notify_applied()
        head = storage.head
        self._log(
            f"member {head.member_id:x} of cluster {head.cluster_id:x}, start {head.boot}: "
            f"log [{storage.log.first_index}, {storage.log.last_index}]"
        )
        async with open_nursery() as nursery:
            nursery.start_soon(parts.driver.run, name="driver")
            nursery.start_soon(parts.leases.run, name="leases")
            nursery.start_soon(parts.watches.run, name="watches")
            nursery.start_soon(parts.upkeep.run, name="upkeep")
            nursery.start_soon(self._publish, name="publish")
            if self.config.preallocate:
                nursery.start_soon(storage.wal.keep_prepared, name="segments")
            if self.config.corruption_seconds:
                nursery.start_soon(self._look_for_corruption, name="corruption")

    def _put_together(self, storage: MemberStorage) -> Parts:
        """Build the member's components on the opened storage."""
        config, head = self.config, storage.head
        store = storage.store
        store.cluster_id, store.member_id = head.cluster_id, head.member_id
        raft = Raft(
            Config(
                member=head.member_id,
                boot=head.boot,
                chance=self._election_random,
                joining=True,  # whether a blank disk may be was decided when it was prepared
                election_ticks=config.election_ticks,
                heartbeat_ticks=config.heartbeat_ticks,
                max_applying_bytes=_APPLYING_BYTES_MAX,
                max_inflight_bytes=_INFLIGHT_BYTES_MAX,
                snapshot_chunk_bytes=config.snapshot_chunk_bytes,
                forward_proposals=False,
            ),
            storage.log,
            applied_index=store.applied_index,
        )
        driver = Driver(raft, storage, Applier(store), self, tick_seconds=config.tick_seconds)
        return Parts(
            store,
            driver,
            LeaseKeeper(driver, self.write, config.expiry, extend_seconds=config.election_seconds),
            WatchServer(
                store,
                progress_seconds=config.progress_seconds,
                events_max=config.watch_events_max,
                watches_max=config.watches_max,
            ),
            Reconfiguration(
                driver, self.enter, token=config.token, learners_max=config.learners_max
            ),
            Upkeep(
                driver,
                SnapshotPolicy(
                    entries=config.snapshot_entries,
                    size_bytes=config.snapshot_bytes,
                    catch_up_entries=config.catch_up_entries,
                    catch_up_bytes=config.catch_up_bytes,
                ),
                self._log,
            ),
        )

    def _election_random(self, term: int, attempt: int) -> Rng:
        return self.random("election", term, attempt)

    async def on_stop(self) -> None:
        """Transfer the leadership, write pending data and close the disk."""
        if self._parts is None:
            return
        driver = self._parts.driver
        if driver.hand_over():
            # No more messages are received; those already sent need a moment to leave.
            await sleep(self.config.tick_seconds / 2)
        await driver.close()

    # Callbacks of the driver ------------------------------------------------------------------

    def send_to_member(self, member: int, messages: Sequence[Message]) -> None:
        """Send Raft messages to another member."""
        address = self._addresses.get(member)
        if address is not None:
            head = self.parts.driver.storage.head
            for part in batches(messages) if len(messages) > 1 else (tuple(messages),):
                self.send(address, _make_mail(head.cluster_id, head.member_id, member, part))

    def role_changed(self) -> None:
        """Log the new leader."""
        raft = self.parts.driver.raft
        self.parts.leases.follow()
        leader = "no member" if raft.leader is None else f"{raft.leader:x}"
        self._log(f"{raft.role.value} in term {raft.term}, led by {leader}")

    def applied(self) -> None:
        """Notify all services that entries were applied."""
        parts = self.parts
        parts.leases.follow()
        parts.watches.follow()
        parts.upkeep.follow()
        self._notify_applied()
        if parts.driver.applier.members_changed:
            self._members_changed()
        if self.process.limited:
            self._charge_applied()

    def _charge_applied(self) -> None:
        """Charge the size of the store, and the writes that a follower has applied.

        The leader has charged them as requests.
        """
        driver, store = self.parts.driver, self.parts.store
        index, size = self._charged
        self._charged = store.applied_index, driver.applier.applied_bytes
        if index and not driver.leads():
            seconds = (store.applied_index - index) * costs.ETCD_WRITE
            seconds += (driver.applier.applied_bytes - size) * costs.ETCD_WRITE_BYTE
            self.process.charge(seconds, "writes of etcd")
        self.process.resize(costs.ETCD_BYTES + store.mvcc.size_bytes, "its database")

    def _notify_applied(self) -> None:
        for listener in self.on_applied:
            listener(self.parts.store)

    def ticked(self) -> None:
        """Check for expired leases, and end all watches if there is no leader for too long.

        While the disk hangs, another member should lead. In etcd the same happens because its
        main loop, which also sends heartbeats, blocks with the disk.
        """
        parts = self.parts
        parts.leases.tick()
        if parts.driver.disk_hangs():
            parts.driver.hand_over()
        if parts.driver.raft.leader is not None:
            self._leaderless_ticks = 0
            return
        self._leaderless_ticks += 1
        if self._leaderless_ticks >= 2 * self.config.election_ticks:
            parts.watches.end_all()  # again and again: also those that have come since

    def _members_changed(self) -> None:
        """Update the addresses of all members; stop permanently if this one was removed."""
        parts = self.parts
        parts.driver.applier.members_changed = False
        membership = parts.store.membership
        me = parts.driver.raft.member
        # A state from before this member was added may have an old address of the leader, which
        # would then get no answers, and so never send the new one.
        if membership.get(me) is not None:
            self._record_member_addresses(membership.members)
        for member in membership.removed:
            self._addresses.pop(member, None)
        if me in membership.removed:
            self.start_soon(self._end_as_removed, me, name="removed")

    async def _end_as_removed(self, me: int) -> None:
        """End after a delay, as in etcd.

        A leader must still tell the others that its removal is committed. Otherwise the last member
        of two would wait for its vote for ever.
        """
        self._log("the cluster has removed this member: it ends")
        await sleep(_REMOVED_SECONDS)
        raise MemberRemoved(
            f"member {me:x} was removed from the cluster: empty its disk and add it anew"
        )

    def _is_member(self, host: str) -> bool:
        return any(address.host == host for address in self._addresses.values())

    def _record_member_addresses(self, members: Sequence[Member]) -> None:
        for member in members:
            if member.peer_urls:
                url = MemberUrl.parse(member.peer_urls[0])
                self._addresses[member.id] = url.address
                if url.host != self.host.name:
                    self._learn(url)

    # Messages of other members ----------------------------------------------------------------

    @handles
    def on_peer_messages(self, batch: PeerMessages, sender: Address) -> None:
        """Process Raft messages for this member, after checking their sender.

        Raises:
            LogLost: the disk has lost entries that this member had acknowledged; it stops.
        """
        if self._parts is None:
            return
        driver = self._parts.driver
        head = driver.storage.head
        if (batch.cluster_id, batch.target) != (head.cluster_id, head.member_id):
            return
        known = self._addresses.get(batch.sender)
        if known is None and batch.sender not in self._parts.store.membership.removed:
            # Until it has the log, a member that joins knows no member that was replaced.
            known = self._addresses[batch.sender] = sender
        if known is not None and known.host != sender.host:
            return
        driver.step(batch.messages, batch.sender)

    def _note_empty_disk(self, joins: bool) -> None:
        self._joins = joins

    @serves
    def on_has_started(self, request: HasStarted) -> Started:
        """Return whether this member knows that another one has run before.

        Raises:
            MemoryLost: this member is joining, or recovering from a lost disk, so it does not know.
            NoLeader: this member's disk is not open yet.
        """
        if self._joins:
            raise MemoryLost
        if self._parts is None and self._joins is False:
            return Started(started=False)
        parts = self.parts
        if parts.driver.raft.recovering:
            raise MemoryLost
        membership = parts.store.membership
        member = membership.get(request.member_id)
        removed = request.member_id in membership.removed
        return Started(removed or (member is not None and bool(member.client_urls)))

    @serves
    async def on_publish(self, request: Publish) -> MembersResponse:
        """Propose the published name and URLs of a member, as leader."""
        answer = await self.enter(MemberUpdated(request.member))
        assert isinstance(answer, MembersResponse), f"{answer} answers an update"
        return answer

    async def _publish(self) -> None:
        """Publish this member's name and client URLs after its start."""
        while True:
            driver = self.parts.driver
            raft = driver.raft
            known = self.parts.store.membership.get(raft.member)
            url = self.config.url
            me = Member(raft.member, self.config.name, (url,), (url, *self.config.client_urls))
            if known is not None and (known.name, known.client_urls) == (me.name, me.client_urls):
                return
            leader = None if raft.leader is None else self._addresses.get(raft.leader)
            if known is not None and leader is not None:
                with suppress(RequestError, EtcdError):  # then it is asked again
                    await self.request(leader, Publish(me), timeout=_PUBLISH_SECONDS)
            await sleep(self.config.tick_seconds)

    async def _look_for_corruption(self) -> None:
        """Compare the members' hashes at regular intervals, as leader."""
        while True:
            await sleep(self.config.corruption_seconds)
            parts = self.parts
            if not parts.driver.leads():
                continue
            peers = [m.id for m in parts.store.membership.members if m.id != parts.store.member_id]
            try:
                differing = await compare_hashes(parts.store, peers, self._ask_hash, self.write)
            except EtcdError:
                continue
            for peer in differing:
                self._log(f"member {peer:x} holds other data: alarm CORRUPT")

    async def _ask_hash(self, peer: int, request: HashKV) -> HashKVResponse:
        if peer not in self._addresses:  # removed while the others were asked
            raise MemberNotFound
        return await self.request(self._addresses[peer], request, timeout=_PUBLISH_SECONDS)
