"""The common algorithm of locks and elections: the client with the oldest key under a prefix wins.

The name of a key contains the lease of its owner, with which it expires. A waiting client watches
only the key before its own, so that a release wakes one client and not all.

Source: ``client/v3/concurrency`` of etcd, whose clients use the same keys.
"""

from __future__ import annotations

from collections.abc import Sequence
from types import TracebackType
from typing import Final, Self

import attrs

from kactors.actors.request import Request
from kactors.actors.stream_reader import StreamReader
from kactors.errors import KactorsError
from kactors.etcd.errors import NoLeader
from kactors.etcd.grpc.backend import Backend
from kactors.etcd.grpc.messages import Message, grpc_error, parse
from kactors.etcd.key_range import prefix_end
from kactors.etcd.messages.kv import (
    Compare,
    CompareResult,
    CompareTarget,
    DeleteRange,
    Header,
    KeyValue,
    Operation,
    Put,
    Range,
    RangeResponse,
    SortOrder,
    SortTarget,
    Txn,
    TxnResponse,
)
from kactors.etcd.messages.lease import LeaseGrant
from kactors.etcd.messages.watch import Event, Watch, WatchResponse
from kactors.runtime import EndOfChannel, move_on_after, sleep
from kactors.transport.grpc import Call, GrpcError, StatusCode

#: Time to live of the lease granted to callers without one.
_TTL_SECONDS: Final = 60
_PAUSE_SECONDS: Final = 0.2
#: Timeout for deleting the key of a caller that has left; after that, its lease removes it.
_REMOVAL_SECONDS: Final = 5.0


async def only_message(call: Call, kind: type[Message]) -> Message:
    """Return the single message of a unary call."""
    data = await call.receive()
    if data is None:
        raise GrpcError(StatusCode.INTERNAL, "this method takes one message, not 0")
    return parse(kind, data)


def refusal(text: str) -> GrpcError:
    """Return an error with the code that etcd uses for all errors of these services."""
    return GrpcError(StatusCode.UNKNOWN, text)


@attrs.frozen
class Turn:
    """The key of a caller that holds the lock or leads.

    Attributes:
        revision: the revision at which it was created.
        header: the header of the response with which the caller's turn began.
    """

    key: bytes
    revision: int
    header: Header


class Turns:
    """The keys under one prefix, as seen by one client's call.

    Args:
        backend: sends requests to the member.
        call: the client's call.
        name: the prefix without its trailing slash.
    """

    def __init__(self, backend: Backend, call: Call, name: bytes) -> None:
        self._backend = backend
        self._call = call
        self.prefix = name + b"/"
        self._end = prefix_end(self.prefix)

    async def ask[AnswerT](self, request: Request[AnswerT]) -> AnswerT:
        """Send a request to the cluster.

        Raises:
            GrpcError: the request was refused.
        """
        try:
            return await self._backend.request(self._call, request)
        except GrpcError as error:
            raise refusal(error.text) from error

    async def lease(self, lease: int) -> int:
        """Return the caller's lease, or a new one if it has none."""
        return lease or (await self.ask(LeaseGrant(_TTL_SECONDS))).id

    async def take(self, lease: int, value: bytes = b"") -> Turn:
        """Create the caller's key and wait until it is the oldest.

        Raises:
            GrpcError: a request was refused, or the key was deleted while waiting.
        """
        key = self.prefix + b"%x" % lease
        oldest = self._range_by_creation(SortOrder.ASCEND)
        absent = Compare(key, CompareTarget.CREATE, CompareResult.EQUAL, 0)
        answer = await self.ask(
            Txn((absent,), (Put(key, value, lease), oldest), (Range(key), oldest))
        )
        revision = answer.header.revision
        if not answer.succeeded:
            (own_key,) = _kvs_of_response(answer, 0)
            revision = own_key.create_revision
            if own_key.value != value:
                await self.proclaim(key, revision, lease, value)
        holders = _kvs_of_response(answer, 1)
        if holders and holders[0].create_revision < revision:
            return Turn(key, revision, await self._wait(key, revision))
        return Turn(key, revision, answer.header)

    async def proclaim(self, key: bytes, revision: int, lease: int, value: bytes) -> Header:
        """Change the value of a caller's key.

        Raises:
            GrpcError: the key created at ``revision`` no longer exists.
        """
        answer = await self._change_if_same_revision(key, revision, Put(key, value, lease))
        if not answer.succeeded:
            raise refusal("election: not leader")
        return answer.header

    async def resign(self, key: bytes, revision: int) -> Header:
        """Delete a caller's key if it is still the one created at ``revision``."""
        return (await self._change_if_same_revision(key, revision, DeleteRange(key))).header

    async def _change_if_same_revision(
        self, key: bytes, revision: int, change: Operation
    ) -> TxnResponse:
        same = Compare(key, CompareTarget.CREATE, CompareResult.EQUAL, revision)
        return await self.ask(Txn((same,), (change,)))

    async def oldest(self) -> RangeResponse:
        """Return the oldest key, whose owner holds the lock or leads."""
        return await self.ask(self._range_by_creation(SortOrder.ASCEND))

    def _range_by_creation(self, order: SortOrder, *, created_until: int = 0) -> Range:
        return Range(
            self.prefix,
            self._end,
            limit=1,
            sort_order=order,
            sort_target=SortTarget.CREATE,
            max_create_revision=created_until,
        )

    async def _wait(self, key: bytes, revision: int) -> Header:
        """Wait until all older keys are deleted; delete the own key if the client disconnects."""
        waits = True
        before = self._range_by_creation(SortOrder.DESCEND, created_until=revision - 1)
        try:
            while (response := await self.ask(before)).kvs:
                await self._deleted(response.kvs[0].key, response.header.revision)
            still = await self.ask(Range(key))
            waits = False
        finally:
            if waits:
                with move_on_after(_REMOVAL_SECONDS, shield=True):
                    await self.resign(key, revision)
        if not still.kvs:
            raise refusal("mutex: session is expired")
        return still.header

    async def _deleted(self, key: bytes, revision: int) -> None:
        """Wait until a key that existed at ``revision`` may have been deleted."""
        async with self.events(Watch(key, start_revision=revision + 1, no_put=True)) as events:
            await events.next()

    def events(self, watch: Watch) -> Events:
        """Start a watch; use the result with ``async with``."""
        return Events(self._backend.open_stream(self._call, watch))

    def watch_all(self, revision: int) -> Events:
        """Watch all keys under the prefix, from ``revision`` on."""
        return self.events(Watch(self.prefix, self._end, start_revision=revision))


class Events:
    """The events of one watch, for callers that read the keys again when the watch ends.

    Args:
        stream: the member's stream of responses.
    """

    def __init__(self, stream: StreamReader[WatchResponse]) -> None:
        self._stream = stream

    async def __aenter__(self) -> Self:
        await self._stream.__aenter__()
        return self

    async def __aexit__(
        self,
        exc_type: type[BaseException] | None,
        exc: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        await self._stream.__aexit__(exc_type, exc, traceback)

    async def next(self) -> Sequence[Event]:
        """Return the next events; empty if the watch has ended.

        Raises:
            GrpcError: the client may not watch the keys, or the member has stopped.
        """
        try:
            while True:
                response = await self._stream.receive()
                if response.events:
                    return response.events
                if response.canceled:
                    break
        except EndOfChannel:
            return ()
        except NoLeader:
            await sleep(_PAUSE_SECONDS)
            return ()
        except KactorsError as error:
            raise refusal(grpc_error(error).text) from error
        if response.cancel_reason and not response.compact_revision:
            raise refusal(response.cancel_reason)
        return ()


def _kvs_of_response(answer: TxnResponse, index: int) -> tuple[KeyValue, ...]:
    response = answer.responses[index]
    return response.kvs if isinstance(response, RangeResponse) else ()
