"""The service of a member for keys and watches."""

from collections.abc import Callable
from functools import partial
from typing import Any, Final

from kactors.actors.errors import AnswerTooLargeError, UnreadableError
from kactors.actors.handlers import serves, serves_later, streams
from kactors.actors.pending_reply import PendingReply
from kactors.actors.stream_writer import StreamWriter
from kactors.api import costs
from kactors.etcd.errors import EtcdError, NoLeader
from kactors.etcd.key_range import has_pages
from kactors.etcd.messages.kv import (
    Compact,
    CompactResponse,
    DeleteRange,
    DeleteRangeResponse,
    Operation,
    Put,
    PutResponse,
    Range,
    RangeResponse,
    Txn,
    TxnResponse,
    Txns,
    TxnsResponse,
)
from kactors.etcd.messages.watch import Watch, WatchProgress, WatchResponse
from kactors.etcd.mvcc.watch_stream import NO_WATCH_ID
from kactors.etcd.server.member_base import MemberBase
from kactors.etcd.server.txn import is_read_only, is_serializable
from kactors.etcd.server.validation import validate
from kactors.interpreter import classes
from kactors.transport.envelope import Address
from kactors.wire.errors import WireError
from kactors.wire.sharing import decode_shared

#: What the answer to a range may cost, in bytes; each key counts for some hundred more, for that is
#: the time that it takes.
RANGE_COST_MAX: Final = 64 << 20
#: The same for a client that reads the rest in pages (`kactors.etcd.key_range`): heartbeats wait
#: while an answer is encoded, and on a busy machine 64 MiB take longer than an election timeout.
PAGE_COST_MAX: Final = 16 << 20
_KEY_COST: Final = 512
#: Responses with at most this many keys are never too large.
_FEW: Final = 32
_READS: Final = "reads of etcd"
_WRITES: Final = "writes of etcd"


def _response_cost(answer: RangeResponse) -> int:
    return sum([_KEY_COST + len(kv.key) + len(kv.value) for kv in answer.kvs])


class KvService(MemberBase):
    """Handles ranges, puts, deletions, transactions, compaction and watches.

    Every handler may raise an `EtcdError`.
    """

    @serves_later
    def range(self, request: Range, reply: PendingReply[RangeResponse]) -> None:
        """Read keys; the result is linearizable unless the request is ``serializable``."""
        self._validate_request(request)
        if request.serializable:
            self.answer_read(reply, self.read_range(request))
        else:
            self.driver.read_when_current(_Reader(reply, request, self))

    def read_range(self, request: Range) -> RangeResponse:
        """Read keys from the member's own state.

        Raises:
            AnswerTooLargeError: the response is so large that encoding it would delay other
                requests.
        """
        answer = self.store.range(request)
        few, cost_max = (1, PAGE_COST_MAX) if has_pages(request) else (_FEW, RANGE_COST_MAX)
        if len(answer.kvs) > few and (cost := _response_cost(answer)) > cost_max:
            raise AnswerTooLargeError(str(self.address), cost, cost_max)
        return answer

    @serves_later
    def put(self, request: Put, reply: PendingReply[PutResponse]) -> None:
        """Write a key."""
        self._validate_request(request)
        self.write_after_work(reply, request)

    @serves_later
    def delete_range(self, request: DeleteRange, reply: PendingReply[DeleteRangeResponse]) -> None:
        """Delete keys."""
        self._validate_request(request)
        self.write_after_work(reply, request)

    @serves_later
    def txn(self, request: Txn, reply: PendingReply[TxnResponse]) -> None:
        """Execute a transaction; one that only reads is not written to the log."""
        self._validate_request(request)
        if not is_read_only(request):
            self.write_after_work(reply, request)
        elif is_serializable(request):
            reply.answer(self.store.read_txn(request))
        else:
            self.driver.read_when_current(_Reader(reply, request, self))

    @serves_later
    def txns(self, request: Txns, reply: PendingReply[TxnsResponse]) -> None:
        """Execute several transactions in order."""
        commands = [self._txn_in(data) for data in request.txns]
        for command in commands:
            self.admit(command, reply.source)
            self._validate_request(command)
        if commands:
            self.write_all_for(reply, request.txns, commands)
            self.process.charge(len(commands) * costs.ETCD_WRITE, _WRITES)
        else:
            reply.answer(TxnsResponse(()))

    def _txn_in(self, data: bytes) -> Txn:
        """Decode a transaction.

        Raises:
            UnreadableError: ``data`` is not an encoded transaction.
        """
        try:
            request = decode_shared(data)
        except WireError as problem:
            raise UnreadableError(str(self.address), str(problem)) from problem
        if not isinstance(request, Txn):
            raise UnreadableError(str(self.address), f"{type(request).__name__} is no Txn")
        return request

    @serves
    async def compact(self, request: Compact) -> CompactResponse:
        """Discard the history before a revision."""
        answer = await self.write(request)
        assert isinstance(answer, CompactResponse), f"{answer} answers a compaction"
        if request.physical:
            await self.wait_scrubbed()
        return answer

    @streams
    async def on_watch(self, request: Watch, out: StreamWriter[WatchResponse]) -> None:
        """Serve a watch."""
        await self.watches.serve(request, out)

    @serves
    def watch_progress(self, _request: WatchProgress, sender: Address) -> WatchResponse:
        """Send a progress response on each watch of the client."""
        self.watches.want_progress(sender)
        store = self.store
        return WatchResponse(store.header(store.mvcc.revision), NO_WATCH_ID)

    def answer_read(self, reply: PendingReply[RangeResponse], answer: RangeResponse) -> None:
        """Send the keys of a range after the CPU time that reading them takes."""
        seconds = costs.ETCD_READ + len(answer.kvs) * costs.ETCD_KEY
        if self.process.try_work(seconds, _READS):
            reply.answer(answer)
        else:
            self.start_soon(self._work_then, seconds, _READS, reply, lambda: reply.answer(answer))

    def write_after_work(self, reply: PendingReply[Any], request: Put | DeleteRange | Txn) -> None:
        """Write a request to the log after the CPU time that it takes."""
        if self.process.limited:
            seconds = costs.ETCD_WRITE + len(reply.payload or b"") * costs.ETCD_WRITE_BYTE
            if not self.process.try_work(seconds, _WRITES):
                write = partial(self.write_for, reply, request)
                self.start_soon(self._work_then, seconds, _WRITES, reply, write)
                return
        self.write_for(reply, request)

    async def _work_then(
        self, seconds: float, purpose: str, reply: PendingReply[Any], step: Callable[[], None]
    ) -> None:
        """Use CPU time, then run ``step``; pass its error to the requester."""
        await self.process.work(seconds, purpose)
        try:
            step()
        except EtcdError as error:
            reply.refuse(error)

    def _validate_request(self, request: Operation) -> None:
        validate(request, txn_ops_max=self.config.txn_ops_max)


@classes.frozen(eq=False)
class _Reader:
    """A read that waits until its member is up to date."""

    reply: PendingReply[Any]
    request: Range | Txn
    member: KvService

    def wake(self, may_read: bool) -> None:
        """Read the keys and respond, or report that there is no leader."""
        if not may_read:
            self.reply.refuse(NoLeader())
            return
        try:
            member, request = self.member, self.request
            member.check_rights(request, self.reply.source)
            if isinstance(request, Range):
                member.answer_read(self.reply, member.read_range(request))
            else:
                self.reply.answer(member.store.read_txn(request))
        except (EtcdError, AnswerTooLargeError) as error:
            self.reply.refuse(error)
