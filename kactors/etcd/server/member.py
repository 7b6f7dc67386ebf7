"""One member of an etcd cluster, as an actor.

The member opens its disk (`open_storage`), builds its *parts*, and carries Raft messages between
them and the other members. The parts do the work:

* `Raft` is the consensus algorithm, without any I/O. The `Driver` runs it: it ticks its clock,
  writes its log to the disk, and calls the methods under "Callbacks of the driver" below.
* The `Applier` applies committed entries to the store, which holds the keys, the leases and the
  list of members.
* `LeaseKeeper` expires leases, `WatchServer` sends watch events, and `Upkeep` takes snapshots and
  truncates the log. Each has a method ``follow``, which brings it up to date with the store.
* `Reconfiguration` adds and removes members.

Clients' requests are handled by the *services*, which are the base classes of `EtcdMember`. Their
common base, `MemberBase`, provides ``config`` and ``parts``, and the methods ``write`` (for
commands) and ``enter`` (for changes of members), which append to the log and wait for the result.
In this module, `handles` marks the handler of a one-way message, and `serves` that of a request.

A member acknowledges nothing that a crash of its host may lose. When its disk fails it stops, and
so does its host's process (`MEMBER_POLICY`), because the contents of the disk are then unknown.

A member with an empty disk is either new or has lost its data. In the second case it must not vote,
because it has forgotten its earlier votes and entries. To find out, it asks the others whether it
has run before (`HasStarted`). They know, because each member *publishes* its client URLs in the
replicated list of members after its start.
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

#: A failed member is not restarted within its process. The process ends, and is started again.
MEMBER_POLICY: Final = RestartPolicy(intensity=0)

#: The maximum size of the committed entries that are being applied at one time.
_APPLYING_BYTES_MAX: Final = 1 << 20
#: The maximum size of the entries that were sent to one follower and are not acknowledged yet.
_INFLIGHT_BYTES_MAX: Final = 8 << 20
#: The timeout of a request to another member.
_PEER_TIMEOUT_SECONDS: Final = 2.0
#: The time for which a member keeps running after it was removed from the cluster.
_STOP_DELAY_SECONDS: Final = 1.0
#: A faster constructor of `PeerMessages`, which is needed for every Raft message.
_make_peer_messages: Final = maker(PeerMessages)


class EtcdMember(KvService, AuthService, LeaseService, MaintenanceService):
    """One etcd member: serves clients, and replicates the log with other members.

    Deploy it with `MEMBER_POLICY`.
    """

    #: The addresses of the members, by member ID.
    _addresses: dict[int, Address]
    #: The number of consecutive ticks without a known leader.
    _leaderless_ticks = 0
    #: Set only if the member starts with an empty disk: True once it knows that the cluster exists
    #: already, and False while it may be founding the cluster. Otherwise it stays None.
    _cluster_existed: bool | None = None

    # Start and stop ---------------------------------------------------------------------------

    async def on_start(self) -> None:
        """Open the disk and start all parts; requests are refused until then."""
        self.process = self.host.hardware.start_process(self.name)
        self._charged_index = 0  # see `_charge_applied`
        self._charged_bytes = 0
        self._addresses = {}
        self._record_member_addresses(self.config.members())
        self.start_soon(self._run, name="member")

    async def _run(self) -> None:
        """Open the storage, and run the member's tasks."""
        storage = await open_storage(self, self.config, self._log, self._note_empty_disk)
        parts = self._put_together(storage)
        self._parts = parts
        self._members_changed()
        self._notify_applied()
        head = storage.head  # the IDs on the disk, and the number of this start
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
                # Allocates the next file of the write-ahead log in advance.
                nursery.start_soon(storage.wal.keep_prepared, name="segments")
            if self.config.corruption_seconds:
                nursery.start_soon(self._check_for_corruption, name="corruption")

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
                # This permits an empty log. `open_storage` has already dealt with an empty disk.
                joining=True,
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
        """Return the random numbers for one election timeout; the seed of a run fixes them."""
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
            # `batches` limits the size of a network message. A single message skips that work.
            groups = batches(messages) if len(messages) > 1 else (tuple(messages),)
            for part in groups:
                self.send(
                    address, _make_peer_messages(head.cluster_id, head.member_id, member, part)
                )

    def role_changed(self) -> None:
        """Notify the lease keeper that the role or the leader has changed, and log it."""
        raft = self.parts.driver.raft
        self.parts.leases.follow()
        leader = "no member" if raft.leader is None else f"{raft.leader:x}"
        self._log(f"{raft.role.value} in term {raft.term}, led by {leader}")

    def applied(self) -> None:
        """Bring all parts up to date after entries were applied to the store."""
        parts = self.parts
        parts.leases.follow()
        parts.watches.follow()
        parts.upkeep.follow()
        self._notify_applied()
        if parts.driver.applier.members_changed:
            self._members_changed()
        if self.process.limited:  # Only simulated hosts with limits account for CPU and memory.
            self._charge_applied()

    def _charge_applied(self) -> None:
        """Charge the simulated host for the store's memory, and for a follower's new writes.

        A leader pays for the CPU time of a write when it handles the request.
        """
        driver, store = self.parts.driver, self.parts.store
        previous_index, previous_bytes = self._charged_index, self._charged_bytes
        self._charged_index = store.applied_index
        self._charged_bytes = driver.applier.applied_bytes
        # The first call only sets the baseline, since the store has entries from before the start.
        if previous_index and not driver.leads():
            seconds = (self._charged_index - previous_index) * costs.ETCD_WRITE
            seconds += (self._charged_bytes - previous_bytes) * costs.ETCD_WRITE_BYTE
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
            # Clients then resume their watches at a member that has a leader. This is repeated at
            # each tick, to end the watches that were opened since.
            parts.watches.end_all()

    def _members_changed(self) -> None:
        """Update the addresses of all members; stop permanently if this one was removed."""
        parts = self.parts
        parts.driver.applier.members_changed = False
        membership = parts.store.membership
        own_id = parts.driver.raft.member
        # While this member replays the log from before it was added, the list may have an old
        # address of the leader. Replies would go there, so the leader would never send the rest.
        if membership.get(own_id) is not None:
            self._record_member_addresses(membership.members)
        for member in membership.removed:
            self._addresses.pop(member, None)
        if own_id in membership.removed:
            self.start_soon(self._end_as_removed, own_id, name="removed")

    async def _end_as_removed(self, own_id: int) -> None:
        """End after a delay, as in etcd.

        A leader must still tell the others that its removal is committed. Otherwise the last member
        of two would wait for its vote for ever.
        """
        self._log("the cluster has removed this member: it ends")
        await sleep(_STOP_DELAY_SECONDS)
        raise MemberRemoved(
            f"member {own_id:x} was removed from the cluster: empty its disk and add it again"
        )

    def _is_member(self, host: str) -> bool:
        """Return whether a member runs on a host; `AuthService` trusts such senders."""
        return any(address.host == host for address in self._addresses.values())

    def _record_member_addresses(self, members: Sequence[Member]) -> None:
        for member in members:
            if member.peer_urls:
                url = MemberUrl.parse(member.peer_urls[0])
                self._addresses[member.id] = url.address
                if url.host != self.host.name:
                    self._learn(url)  # tells the host's transport where the peer is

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
            return  # The messages are for another cluster, or for an earlier member on this host.
        known = self._addresses.get(batch.sender)
        if known is None and batch.sender not in self._parts.store.membership.removed:
            # A member learns of new peers from the log, which such a peer may be sending to it.
            known = self._addresses[batch.sender] = sender
        if known is not None and known.host != sender.host:
            return  # The sender uses the ID of a member on another host.
        driver.step(batch.messages, batch.sender)

    def _note_empty_disk(self, cluster_existed: bool) -> None:
        self._cluster_existed = cluster_existed

    @serves
    def on_has_started(self, request: HasStarted) -> Started:
        """Answer whether a member with an empty disk has run before.

        Raises:
            MemoryLost: this member cannot know, because it is joining or has lost its own disk.
            NoLeader: this member's disk is not open yet.
        """
        if self._cluster_existed:
            raise MemoryLost
        if self._parts is None and self._cluster_existed is False:
            # Founding members wait for each other's answers, so this one cannot wait for its parts.
            return Started(started=False)
        parts = self.parts
        if parts.driver.raft.recovering:
            raise MemoryLost
        membership = parts.store.membership
        member = membership.get(request.member_id)
        removed = request.member_id in membership.removed
        has_published = member is not None and bool(member.client_urls)
        return Started(started=removed or has_published)

    @serves
    async def on_publish(self, request: Publish) -> MembersResponse:
        """Propose the published name and URLs of a member, as leader."""
        answer = await self.enter(MemberUpdated(request.member))
        assert isinstance(answer, MembersResponse), f"{answer} answers an update"
        return answer

    async def _publish(self) -> None:
        """Ask the leader to record this member's name and client URLs, until the store has them."""
        while True:
            driver = self.parts.driver
            raft = driver.raft
            stored = self.parts.store.membership.get(raft.member)
            url = self.config.url
            published = Member(
                raft.member, self.config.name, (url,), (url, *self.config.client_urls)
            )
            if (
                stored is not None
                and stored.name == published.name
                and stored.client_urls == published.client_urls
            ):
                return
            leader = None if raft.leader is None else self._addresses.get(raft.leader)
            if stored is not None and leader is not None:
                with suppress(RequestError, EtcdError):  # The loop tries again.
                    await self.request(leader, Publish(published), timeout=_PEER_TIMEOUT_SECONDS)
            await sleep(self.config.tick_seconds)

    async def _check_for_corruption(self) -> None:
        """As leader, compare the members' hashes at intervals; a mismatch sets an alarm."""
        while True:
            await sleep(self.config.corruption_seconds)
            parts = self.parts
            if not parts.driver.leads():
                continue
            members = parts.store.membership.members
            peers = [member.id for member in members if member.id != parts.store.member_id]
            try:
                differing = await compare_hashes(parts.store, peers, self._request_hash, self.write)
            except EtcdError:
                continue
            for peer in differing:
                self._log(f"member {peer:x} holds other data: alarm CORRUPT")

    async def _request_hash(self, peer: int, request: HashKV) -> HashKVResponse:
        if peer not in self._addresses:  # It was removed during the comparison.
            raise MemberNotFound
        return await self.request(self._addresses[peer], request, timeout=_PEER_TIMEOUT_SECONDS)
