"""A client for an etcd cluster, for actors and for programs.

It finds the leader, retries requests where that is safe, and raises `OutcomeUnknown` if a write
may or may not have been applied. See `kactors.etcd.client.session` for the rules.
"""

from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from typing import Self

import attrs

from kactors.actors.request import Request
from kactors.actors.requester import Requester
from kactors.etcd.client.session import Session
from kactors.etcd.client.watch import ClientWatch
from kactors.etcd.errors import LeaseNotFound
from kactors.etcd.key_range import read_range
from kactors.etcd.member_url import DEFAULT_TIMEOUT, MemberUrl
from kactors.etcd.messages import (
    Compact,
    CompactResponse,
    DeleteRange,
    DeleteRangeResponse,
    KeyValue,
    LeaseGrant,
    LeaseGrantResponse,
    LeaseKeepAlive,
    LeaseKeepAliveResponse,
    LeaseRevoke,
    LeaseRevokeResponse,
    LeaseTimeToLive,
    LeaseTimeToLiveResponse,
    Member,
    MemberAdd,
    MemberAddResponse,
    MemberList,
    MemberPromote,
    MemberRemove,
    MembersResponse,
    MemberUpdate,
    MoveLeader,
    MoveLeaderResponse,
    Put,
    PutResponse,
    Range,
    RangeResponse,
    Snapshot,
    Status,
    StatusResponse,
    Txn,
    TxnResponse,
    Txns,
    Watch,
)
from kactors.etcd.messages.kv import Compare, CompareResult, CompareTarget, Operation
from kactors.etcd.server.txn import is_read_only
from kactors.interpreter import classes
from kactors.runtime import current_time, sleep
from kactors.transport.envelope import Address
from kactors.wire.sharing import encode_shared
lazy from kactors.etcd.client.recording import History

#: Seconds that one member may take before a read is repeated elsewhere.
DEFAULT_ATTEMPT_TIMEOUT = 1.5


class EtcdClient:
    """A client for one etcd cluster.

    Every method raises an `EtcdError` if the cluster refuses the request, and `ClusterUnavailable`
    if it was certainly not executed. Writes raise `OutcomeUnknown` if that is unknown.

    Args:
        requester: sends the requests: an actor, or a `HostRequester`.
        endpoints: the addresses of some or all members.
        timeout: the timeout of a call in seconds, including retries.
        attempt_timeout: the timeout of one attempt to read from a member, in seconds.
        learn: called with the addresses of further members, to add them to a transport's address
            book.
        history: records the operations of this client on single keys.
        name: the name of this client in the history.
        is_down: returns whether a host is known to be off; no request waits for its member.
    """

    def __init__(
        self,
        requester: Requester,
        endpoints: Sequence[Address],
        *,
        timeout: float = DEFAULT_TIMEOUT,
        attempt_timeout: float = DEFAULT_ATTEMPT_TIMEOUT,
        learn: Callable[[MemberUrl], None] | None = None,
        history: "History | None" = None,
        name: str = "client",
        is_down: Callable[[str], bool] | None = None,
    ) -> None:
        self.session = Session(
            requester,
            endpoints,
            timeout=timeout,
            attempt_timeout=attempt_timeout,
            learn=learn,
            is_down=is_down,
        )
        self._history = history
        self._name = name

    @classmethod
    def sharing(
        cls, other: "EtcdClient", *, history: "History | None" = None, name: str = "client"
    ) -> Self:
        """Return a client with another name that shares this one's session."""
        client = cls.__new__(cls)
        client.session, client._history, client._name = other.session, history, name
        return client

    async def _await_and_record[AnswerT](
        self, request: Request[AnswerT], work: Awaitable[AnswerT]
    ) -> AnswerT:
        if self._history is None:
            return await work
        return await self._history.record(self._name, request, work)

    # Keys -------------------------------------------------------------------------------------

    async def put(
        self, key: bytes, value: bytes, *, lease: int = 0, prev_kv: bool = False
    ) -> PutResponse:
        """Write a key."""
        request = Put(key, value, lease, prev_kv)
        return await self._await_and_record(request, self.session.write(request))

    async def range(self, request: Range) -> RangeResponse:
        """Read keys, in several pages of one revision if the response would be too large."""
        return await self._await_and_record(request, read_range(request, self.session.read))

    async def get(self, key: bytes, *, serializable: bool = False) -> KeyValue | None:
        """Read one key; return None if it does not exist."""
        answer = await self.range(Range(key, serializable=serializable))
        return answer.kvs[0] if answer.kvs else None

    async def delete(
        self, key: bytes, range_end: bytes = b"", *, prev_kv: bool = False
    ) -> DeleteRangeResponse:
        """Delete a key, or all keys of a range."""
        request = DeleteRange(key, range_end, prev_kv)
        return await self._await_and_record(request, self.session.write(request))

    async def txn(self, request: Txn) -> TxnResponse:
        """Execute a transaction; `Conditions` helps to build one."""
        if is_read_only(request):
            return await self.session.read(request)
        return await self.session.write(request)

    async def txns(self, requests: Sequence[Txn]) -> tuple[TxnResponse | None, ...]:
        """Execute several writing transactions in order, each independently, with one request.

        Returns:
            The response to each transaction. None for one that was refused, for instance because
            its lease has expired: `txn` would raise the reason.

        Raises: as `txn`; if the result of one transaction is unknown, all are treated as unknown.
        """
        answer = await self.session.write(Txns(tuple(map(encode_shared, requests))))
        return answer.responses

    async def compact(self, revision: int, *, physical: bool = False) -> CompactResponse:
        """Discard the history of keys before ``revision``."""
        return await self.session.write(Compact(revision, physical))

    def watch(self, request: Watch) -> ClientWatch:
        """Watch keys; the watch continues with another member if one fails."""
        return ClientWatch(self.session, request)

    # Leases -----------------------------------------------------------------------------------

    async def grant(self, ttl: int, lease: int = 0) -> LeaseGrantResponse:
        """Grant a lease with a time to live of ``ttl`` seconds."""
        return await self.session.write(LeaseGrant(ttl, lease))

    async def revoke(self, lease: int) -> LeaseRevokeResponse:
        """Revoke a lease and delete its keys."""
        return await self.session.write(LeaseRevoke(lease))

    async def keep_alive_once(self, lease: int) -> LeaseKeepAliveResponse:
        """Reset a lease to its full time to live.

        Raises:
            LeaseNotFound: the lease does not exist or has expired.
        """
        answer = await self.session.read_from_leader(LeaseKeepAlive(lease))
        if not answer.ttl:
            raise LeaseNotFound
        return answer

    async def keep_alive(self, lease: int) -> AsyncIterator[LeaseKeepAliveResponse]:
        """Renew a lease for as long as the iteration continues, three times per time to live.

        Raises:
            LeaseNotFound: the lease has expired.
            ClusterUnavailable: no member has responded within the timeout of a call.
        """
        while True:
            began = current_time()
            answer = await self.keep_alive_once(lease)
            yield answer
            await sleep(max(0.0, began + answer.ttl / 3 - current_time()))

    async def time_to_live(self, lease: int, *, keys: bool = False) -> LeaseTimeToLiveResponse:
        """Return the remaining time of a lease."""
        return await self.session.read_from_leader(LeaseTimeToLive(lease, keys))

    # The cluster ------------------------------------------------------------------------------

    async def members(self) -> tuple[Member, ...]:
        """Return the members of the cluster."""
        return (await self.session.read(MemberList())).members

    async def member_add(self, *urls: str) -> MemberAddResponse:
        """Add a learner. Start it afterwards, configured as joining, and then promote it."""
        return await self.session.write(MemberAdd(urls, is_learner=True))

    async def member_promote(self, member: int) -> MembersResponse:
        """Promote a learner to a voting member."""
        return await self.session.write(MemberPromote(member))

    async def member_remove(self, member: int) -> MembersResponse:
        """Remove a member permanently."""
        return await self.session.write(MemberRemove(member))

    async def member_update(self, member: int, *urls: str) -> MembersResponse:
        """Change the addresses of a member."""
        return await self.session.write(MemberUpdate(member, urls))

    async def move_leader(self, member: int) -> MoveLeaderResponse:
        """Transfer leadership to ``member``."""
        return await self.session.write(MoveLeader(member))

    async def status(self, endpoint: Address) -> StatusResponse:
        """Return the status of one member.

        Raises:
            RequestError: the member has not responded.
        """
        return await self.session.ask_one(endpoint, Status())

    async def snapshot(self, endpoint: Address) -> AsyncIterator[bytes]:
        """Download a snapshot of one member's store, in pieces."""
        async with self.session.open_stream(endpoint, Snapshot()) as stream:
            async for piece in stream:
                yield piece.blob


@classes.frozen
class Subject:
    """A property of a key, or of every key in a range, for comparison in a transaction."""

    target: CompareTarget
    key: bytes
    range_end: bytes = b""

    def equals(self, operand: bytes | int) -> Compare:
        """Return the condition that the property equals ``operand``."""
        return self._build_compare(CompareResult.EQUAL, operand)

    def differs(self, operand: bytes | int) -> Compare:
        """Return the condition that the property differs from ``operand``."""
        return self._build_compare(CompareResult.NOT_EQUAL, operand)

    def greater(self, operand: bytes | int) -> Compare:
        """Return the condition that the property is greater than ``operand``."""
        return self._build_compare(CompareResult.GREATER, operand)

    def less(self, operand: bytes | int) -> Compare:
        """Return the condition that the property is less than ``operand``."""
        return self._build_compare(CompareResult.LESS, operand)

    def _build_compare(self, result: CompareResult, operand: bytes | int) -> Compare:
        return Compare(self.key, self.target, result, operand, self.range_end)


def value(key: bytes, range_end: bytes = b"") -> Subject:
    """Return the value of a key."""
    return Subject(CompareTarget.VALUE, key, range_end)


def version(key: bytes, range_end: bytes = b"") -> Subject:
    """Return how often a key was written since its creation; 0 if it does not exist."""
    return Subject(CompareTarget.VERSION, key, range_end)


def create_revision(key: bytes, range_end: bytes = b"") -> Subject:
    """Return the revision at which a key was created; 0 if it does not exist."""
    return Subject(CompareTarget.CREATE, key, range_end)


def mod_revision(key: bytes, range_end: bytes = b"") -> Subject:
    """Return the revision at which a key was last written; 0 if it does not exist."""
    return Subject(CompareTarget.MOD, key, range_end)


def lease(key: bytes, range_end: bytes = b"") -> Subject:
    """Return the lease that a key is attached to; 0 for none."""
    return Subject(CompareTarget.LEASE, key, range_end)


@classes.frozen
class Conditions:
    """A builder for transactions: *when* all conditions hold, *then* do this, *otherwise* that."""

    compare: tuple[Compare, ...] = ()
    success: tuple[Operation, ...] = ()
    failure: tuple[Operation, ...] = ()

    def when(self, *compare: Compare) -> Self:
        """Add conditions."""
        return attrs.evolve(self, compare=self.compare + compare)

    def then(self, *operations: Operation) -> Self:
        """Add operations to execute if all conditions hold."""
        return attrs.evolve(self, success=self.success + operations)

    def otherwise(self, *operations: Operation) -> Self:
        """Add operations to execute if a condition does not hold."""
        return attrs.evolve(self, failure=self.failure + operations)

    def txn(self) -> Txn:
        """Return the transaction."""
        return Txn(self.compare, self.success, self.failure)
