"""The backend of the gRPC front end: forwards calls to a member, and returns the responses.

Theory of operation
===================

Every request goes to the member on the front end's host. If only the leader can serve it, the
member refuses it and names the leader, and the front end sends it there, as etcd's members do among
themselves. The client receives the response after the local member has applied the request, too, so
that it can read its own writes there. While there is no leader and the request was certainly not
executed, it is repeated, until etcd's own request timeout. A response after the timeout is dropped.
"""

import math
from typing import Final

from kactors.actors.actor import Actor
from kactors.actors.request import Request, StreamRequest
from kactors.actors.stream_reader import StreamReader
from kactors.errors import KactorsError
from kactors.etcd.auth.service import asker_name
from kactors.etcd.client_errors import BadUrl
from kactors.etcd.errors import NotLeader, RequestTimedOut, TooManyRequests
from kactors.etcd.grpc.forwarded_call import (
    NOTHING_WAS_DONE,
    Encode,
    ForwardedCall,
    TooLarge,
    answer_from,
)
from kactors.etcd.grpc.messages import grpc_error
from kactors.etcd.grpc.watch_hub import WatchHub
from kactors.etcd.member_url import MemberUrl
from kactors.etcd.messages.cluster import MemberList
from kactors.etcd.messages.maintenance import AwaitApplied
from kactors.runtime import current_time, sleep
from kactors.transport.envelope import Address
from kactors.transport.grpc import Call

#: Requests of all clients together that may wait for the member; etcd refuses at as many.
_WAITING_MAX: Final = 5_000
_PAUSE_SECONDS: Final = 0.1
_LOOK_SECONDS: Final = 0.25
_TOKEN_MAX: Final = 512


class Backend:
    """Sends the requests of one front end to its member.

    Args:
        member: the address of the member on the same host.
        seconds: the timeout of a request.
        progress_seconds: the interval between progress notifications of a watch.

    Attributes:
        hubs: the watch hubs, by whether their events contain previous values.
    """

    def __init__(
        self, actor: Actor, member: Address, *, seconds: float, progress_seconds: float = 600.0
    ) -> None:
        self.hubs = {
            prev_kv: WatchHub(actor, member, prev_kv=prev_kv, progress_seconds=progress_seconds)
            for prev_kv in (False, True)
        }
        self.actor = actor
        self.member = member
        self.seconds = seconds
        #: The number of timeout checks so far, which serves requests as a cheap clock.
        self.looks = 0
        self._looks_max = math.ceil(seconds / _LOOK_SECONDS) + 1
        self._waiting: dict[ForwardedCall, None] = {}
        self._keeps_time = False
        self._members: dict[int, Address] = {}
        host, front = actor.address
        self._anonymous = Address(host, asker_name(front, user="", token=""))

    def ask[AnswerT](
        self,
        call: Call,
        message: Request[AnswerT],
        encode: Encode,
        *,
        forward: bool = True,
        directly: bool = False,
        too_large: TooLarge | None = None,
    ) -> None:
        """Forward a call to the member, without waiting; the response is sent later.

        Args:
            call: the client's call.
            forward: whether to send the request to the leader if this member cannot serve it.
            directly: whether the member limits the size of the response; see `Actor.request_later`.
            too_large: called if the response exceeds the maximum message size, to answer in another
                way.
        """
        if len(self._waiting) >= _WAITING_MAX:
            raise grpc_error(TooManyRequests())
        due = self.looks + self._looks_max
        asked = ForwardedCall(self, call, message, encode, forward, directly, too_large, due)
        self._waiting[asked] = None
        asked.send(self.member)
        if not self._keeps_time:
            # One task counts the timeouts of all calls, which is cheaper than a timer for each.
            self._keeps_time = True
            self.actor.start_soon(self._keep_time, name="time of requests")

    def source(self, call: Call) -> Address:
        """Return the sender name for a client's requests; see `kactors.etcd.auth.service`."""
        token = call.metadata.get("token") or call.metadata.get("authorization")
        if token is None and not call.user:
            return self._anonymous
        host, front = self.actor.address
        token = (token or "").removeprefix("Bearer ")[:_TOKEN_MAX]
        return Address(host, asker_name(front, user=call.user, token=token))

    async def request[AnswerT](
        self,
        call: Call,
        message: Request[AnswerT],
        *,
        forward: bool = True,
        is_write: bool = True,
    ) -> AnswerT:
        """Send a request to the member, or the leader if necessary, and wait for the response.

        Args:
            call: the client's call.
            forward: whether to send the request to the leader if this member cannot serve it.
            is_write: whether to wait until the local member has applied the write.

        Raises:
            GrpcError: the request was refused, or has timed out.
        """
        due = current_time() + self.seconds
        target, source = self.member, self.source(call)
        asking = self.actor.life.system.outgoing
        while True:
            try:
                left = max(0.0, due - current_time())
                answer = await asking.request(source, target, message, timeout=left)
                if target == self.member or not is_write:
                    return answer
                return await self._applied_here(answer, due)
            except NOTHING_WAS_DONE as refusal:
                if not forward:
                    raise grpc_error(refusal) from refusal
                if current_time() + _PAUSE_SECONDS >= due:
                    raise grpc_error(RequestTimedOut()) from refusal
                target = await self.leader(refusal) or self.member
            except KactorsError as error:
                raise grpc_error(error) from error

    async def _applied_here[AnswerT](self, answer: AnswerT, due: float) -> AnswerT:
        """Return another member's response after the local member has caught up with it."""
        index = answer.header.applied_index  # type: ignore[attr-defined] # as in `answer_from`
        try:
            left = max(0.0, due - current_time())
            own = await self.actor.request(self.member, AwaitApplied(index), timeout=left)
        except KactorsError as error:
            raise grpc_error(RequestTimedOut()) from error
        return answer_from(own, answer)

    def open_stream[EventT](
        self, call: Call, message: StreamRequest[EventT]
    ) -> StreamReader[EventT]:
        """Open a stream from the member on behalf of a client."""
        asking = self.actor.life.system.outgoing
        return asking.open_stream(self.source(call), self.member, message)

    def known_leader(self, refusal: Exception) -> Address | None:
        """Return the address of the leader that a refusal names, or None if it is unknown."""
        hint = refusal.leader_hint if isinstance(refusal, NotLeader) else 0
        leader = self._members.get(hint)
        return None if leader == self.member else leader

    async def leader(self, refusal: Exception) -> Address | None:
        """Return the leader's address, as named by a refusal; wait briefly if it names none."""
        hint = refusal.leader_hint if isinstance(refusal, NotLeader) else 0
        if hint and hint not in self._members:
            await self._learn()
        if hint not in self._members:
            await sleep(_PAUSE_SECONDS)
        return self._members.get(hint)

    async def _learn(self) -> None:
        """Request the addresses of the other members."""
        try:
            answer = await self.actor.request(self.member, MemberList(linearizable=False))
        except KactorsError:
            return
        for member in answer.members:
            for url in member.peer_urls[:1]:
                try:
                    self._members[member.id] = MemberUrl.parse(url).address
                except BadUrl:
                    continue

    def settle(self, asked: ForwardedCall) -> None:
        """Remove a completed request."""
        self._waiting.pop(asked, None)

    async def _keep_time(self) -> None:
        """Answer requests that have timed out, for as long as any are pending."""
        while self._waiting:
            await sleep(_LOOK_SECONDS)
            self.looks += 1
            for asked in tuple(self._waiting):
                if asked.due > self.looks:
                    break  # all may take the same time, and they are in their order
                asked.give_up()
        self._keeps_time = False
