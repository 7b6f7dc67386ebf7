"""The service of a member for maintenance and membership."""

from collections.abc import Awaitable, Callable, Iterable
from hashlib import blake2b

from kactors import __version__
from kactors.actors.errors import RequestError
from kactors.actors.handlers import serves, serves_later, streams
from kactors.actors.pending_reply import PendingReply
from kactors.actors.stream_writer import StreamWriter
from kactors.etcd.errors import BadLeaderTransferee, EtcdError, NoLeader, RequestTimedOut
from kactors.etcd.key_range import KeyRange
from kactors.etcd.messages.cluster import (
    MemberAdd,
    MemberAddResponse,
    MemberList,
    MemberListResponse,
    MemberPromote,
    MemberRemove,
    MembersResponse,
    MemberUpdate,
)
from kactors.etcd.messages.kv import Header
from kactors.etcd.messages.maintenance import (
    Alarm,
    AlarmAction,
    AlarmResponse,
    AlarmType,
    AwaitApplied,
    Defragment,
    DefragmentResponse,
    Hash,
    HashKV,
    HashKVResponse,
    HashResponse,
    MoveLeader,
    MoveLeaderResponse,
    Snapshot,
    SnapshotResponse,
    Status,
    StatusResponse,
)
from kactors.etcd.server.member_base import MemberBase
from kactors.etcd.server.snapshot import dump
from kactors.etcd.server.store import Command, Store
from kactors.interpreter import classes
from kactors.raft.errors import TransferRefused
from kactors.runtime import checkpoint, current_time, sleep
lazy from kactors.etcd.bolt.snapshots import etcd_file_pieces


@classes.frozen(eq=False)
class _Applied:
    """A request that waits until its member has applied a log entry."""

    reply: PendingReply[Header]
    store: Store

    def wake(self, may_read: bool) -> None:
        """Respond with the header of this member."""
        if may_read:
            self.reply.answer(self.store.header(self.store.mvcc.revision))
        else:
            self.reply.refuse(NoLeader())


class MaintenanceService(MemberBase):
    """Handles status, alarms, hashes, snapshots, and changes of members.

    Every handler may raise an `EtcdError`.
    """

    @serves
    def status(self, _request: Status) -> StatusResponse:
        """Return the status of this member."""
        parts = self.parts
        store, raft = parts.store, parts.driver.raft
        return StatusResponse(
            store.header(store.mvcc.revision),
            __version__,
            db_size=store.mvcc.file_bytes,
            db_size_in_use=store.mvcc.size_bytes,
            leader=raft.leader or 0,
            raft_index=raft.log.last_index,
            raft_term=raft.term,
            raft_applied_index=store.applied_index,
            errors=self._status_errors(),
            is_learner=not raft.membership.active.is_voter(raft.member),
            db_size_quota=self.config.quota_bytes,
            raft_committed_index=raft.log.commit_index,
            proposals=len(parts.driver.applier.pending),
            compact_revision=store.mvcc.compacted,
            keys=store.mvcc.count(KeyRange(b"", None)),
            watches=len(parts.watches),
        )

    @serves_later
    def await_applied(self, request: AwaitApplied, reply: PendingReply[Header]) -> None:
        """Respond after this member has applied an entry that another member has applied."""
        waiting = _Applied(reply, self.store)
        if self.store.applied_index >= request.index:
            waiting.wake(True)
        else:
            self.parts.driver.reads.register_at(request.index, waiting)

    def _status_errors(self) -> tuple[str, ...]:
        raft = self.parts.driver.raft
        errors = [
            f"memberID:{alarm.member_id} alarm:{alarm.alarm.name}"
            for alarm in self.store.alarms.active
        ]
        if raft.leader is None:
            errors.append("etcdserver: no leader")
        if raft.recovering:
            errors.append("this member lost its disk and has no vote: remove, add and promote it")
        return tuple(errors)

    @serves
    async def alarm(self, request: Alarm) -> AlarmResponse:
        """List, raise or disarm alarms."""
        if request.action is AlarmAction.GET:
            await self.parts.driver.read_barrier()
            store = self.store
            return AlarmResponse(store.header(store.mvcc.revision), store.alarms.handle(request))
        answer = await self.write(request)
        assert isinstance(answer, AlarmResponse), f"{answer} answers an alarm"
        return answer

    @serves
    async def hash(self, _request: Hash) -> HashResponse:
        """Return a hash of this member's whole store, computed from its snapshot."""
        store = self.store
        header = store.header(store.mvcc.revision)
        digest = blake2b(digest_size=8)
        for piece in dump(store):
            digest.update(piece)
            await checkpoint()  # others have their turn, however much there is
        return HashResponse(header, int.from_bytes(digest.digest(), "big"))

    @serves
    def hash_kv(self, request: HashKV) -> HashKVResponse:
        """Return a hash of the keys and their history up to a revision."""
        return hash_kv(self.store, request)

    @streams
    async def snapshot(self, request: Snapshot, out: StreamWriter[SnapshotResponse]) -> None:
        """Send a snapshot of this member's store."""
        store = self.store
        header = store.header(store.mvcc.revision)
        if request.for_etcd:
            async for left, piece in etcd_file_pieces(store):
                await out.send(SnapshotResponse(header, left, piece, __version__))
            return
        pieces: list[bytes] = []
        for piece in dump(store):
            pieces.append(piece)
            await checkpoint()
        left = sum(map(len, pieces))
        for piece in pieces:
            left -= len(piece)
            await out.send(SnapshotResponse(header, left, piece, __version__))

    @serves
    async def defragment(self, _request: Defragment) -> DefragmentResponse:
        """Remove compacted data from the store and the log."""
        parts = self.parts
        await parts.upkeep.wait_scrubbed()
        await parts.upkeep.snapshot()
        parts.store.mvcc.defragment()
        return DefragmentResponse(parts.store.header(parts.store.mvcc.revision))

    @serves
    async def move_leader(self, request: MoveLeader) -> MoveLeaderResponse:
        """Transfer the leadership; respond after the other member leads."""
        driver = self.parts.driver
        raft = driver.raft
        if not driver.leads():
            raise driver.not_leader()
        try:
            raft.transfer_leadership(request.target_id)
        except TransferRefused as refused:
            raise BadLeaderTransferee from refused
        driver.wake()
        end = current_time() + 2 * self.config.election_seconds
        while raft.leader != request.target_id:
            if current_time() >= end:
                raise RequestTimedOut
            await sleep(self.config.tick_seconds)
        return MoveLeaderResponse(self.store.header(self.store.mvcc.revision))

    # Members ----------------------------------------------------------------------------------

    @serves
    async def member_list(self, request: MemberList) -> MemberListResponse:
        """Return the members of the cluster."""
        if request.linearizable:
            await self.parts.driver.read_barrier()
        store = self.store
        return MemberListResponse(store.header(store.mvcc.revision), store.membership.members)

    @serves
    async def member_add(self, request: MemberAdd) -> MemberAddResponse:
        """Add a member as a learner; see `kactors.etcd.server.reconfiguration`."""
        return await self.parts.reconfiguration.add(request)

    @serves
    async def member_remove(self, request: MemberRemove) -> MembersResponse:
        """Remove a member permanently."""
        return await self.parts.reconfiguration.remove(request)

    @serves
    async def member_promote(self, request: MemberPromote) -> MembersResponse:
        """Promote a learner to a voting member."""
        return await self.parts.reconfiguration.promote(request)

    @serves
    async def member_update(self, request: MemberUpdate) -> MembersResponse:
        """Change the addresses of a member."""
        return await self.parts.reconfiguration.update(request)


AskPeer = Callable[[int, HashKV], Awaitable[HashKVResponse]]
"""Asks another member for its hash."""
Write = Callable[[Command], Awaitable[object]]
"""Enters a command into the log."""


def hash_kv(store: Store, request: HashKV) -> HashKVResponse:
    """Return the hash of the keys and their history up to a revision.

    Raises:
        FutureRevision, Compacted: this member cannot read the revision.
    """
    mvcc = store.mvcc
    revision = request.revision or mvcc.revision
    number = mvcc.hash_at(revision)
    header = store.header(mvcc.revision)
    return HashKVResponse(header, number, mvcc.compacted, revision)


async def compare_hashes(
    store: Store, peers: Iterable[int], ask: AskPeer, write: Write
) -> tuple[int, ...]:
    """Compare the hashes of all members, and activate an alarm for each that differs.

    Two members that have the same revisions and compacted up to the same one must have the same
    hash. If they do not, the cluster refuses writes (alarm CORRUPT) until an operator disarms it.

    Source: ``server/etcdserver/corrupt.go`` of etcd.

    Args:
        store: the store of this member, which is the leader.
        peers: the other members.
        ask: sends a request to one of them.
        write: writes an alarm to the log.

    Returns:
        The members that differ. Members that do not respond or have another revision are ignored.

    Raises:
        EtcdError: an alarm could not be activated.
    """
    own_hash = hash_kv(store, HashKV())
    differing: list[int] = []
    for peer in peers:
        try:
            peer_hash = await ask(peer, HashKV(own_hash.hash_revision))
        except RequestError, EtcdError:
            continue
        comparable = (peer_hash.compact_revision, peer_hash.hash_revision) == (
            own_hash.compact_revision,
            own_hash.hash_revision,
        )
        if comparable and peer_hash.hash != own_hash.hash:
            differing.append(peer)
    for peer in differing:
        await write(Alarm(AlarmAction.ACTIVATE, peer, AlarmType.CORRUPT))
    return tuple(differing)
