"""A gRPC call whose response from a member is pending."""

from collections.abc import Awaitable, Callable, Iterator
from typing import Any, Final

import attrs

from kactors.actors.errors import AnswerTooLargeError, RequestError
from kactors.actors.request import Request
from kactors.errors import KactorsError
from kactors.etcd.auth.errors import AuthOldRevision
from kactors.etcd.errors import NoLeader, NotLeader, RequestTimedOut
from kactors.etcd.grpc.messages import grpc_error
from kactors.etcd.messages.kv import Header
from kactors.etcd.messages.maintenance import AwaitApplied
from kactors.runtime import checkpoint
from kactors.transport.envelope import Address
from kactors.transport.grpc import Call
from kactors.wire import evolve
lazy from kactors.etcd.grpc.backend import Backend

TooLarge = Callable[[Call, Any, AnswerTooLargeError], Awaitable[None]]
"""Answers a call whose request the member has refused because of the answer's size."""

Encode = Callable[[Any], bytes | Iterator[bytes]]
"""Makes the bytes of an answer; in pieces if all at one time would delay other requests."""

ANSWER_BYTES_MAX: Final = 512 << 20
"""The longest answer that is made of pieces; etcd's own bound is 2 GiB."""

#: Temporary refusals, after which the same request may be sent again.
NOTHING_WAS_DONE: Final = (NotLeader, NoLeader, AuthOldRevision)


def answer_from[AnswerT](own: Header, answer: AnswerT) -> AnswerT:
    """Return a response of another member with the header fields of the forwarding member."""
    header: Header = answer.header  # type: ignore[attr-defined] # every answer of a member has one
    return evolve(answer, header=evolve(header, member_id=own.member_id))


@attrs.define(eq=False)
class ForwardedCall:
    """A gRPC call that was forwarded to a member.

    Attributes:
        call: the client's call.
        encode: encodes the response.
        forward: whether to send the request to the leader if the member cannot serve it.
        directly: see `Actor.request_later`.
        too_large: called if the response exceeds the maximum message size, to answer in another
            way.
        due: the value of `Backend.looks` at which the call times out.
        number: the number of the pending request, to withdraw it.
        elsewhere: whether the request was sent to another member than the local one.
    """

    backend: "Backend"
    call: Call
    message: Request[Any]
    encode: Encode
    forward: bool
    directly: bool
    too_large: TooLarge | None
    due: int
    number: int = 0
    elsewhere: bool = False

    @property
    def _is_in_time(self) -> bool:
        return self.backend.looks < self.due

    def send(self, target: Address) -> None:
        """Send the request to ``target``."""
        backend = self.backend
        source = backend.source(self.call)
        self.elsewhere = target != backend.member
        try:
            self.number = backend.actor.request_later(
                target, self.message, self.take, source=source, directly=self.directly
            )
        except RequestError as error:
            self.refuse(error)

    def take(self, answer: object) -> None:
        """Return a response to the client, or try another member."""
        if not isinstance(answer, Exception):
            if self.elsewhere:
                self._await_own_member(answer)
            else:
                self._send_answer(answer)
        elif self.forward and isinstance(answer, NOTHING_WAS_DONE) and self.call.is_open:
            if isinstance(answer, NoLeader) and self.call.metadata.get("hasleader") == "true":
                self.refuse(answer)
            elif (leader := self.backend.known_leader(answer)) is not None and self._is_in_time:
                self.send(leader)
            else:
                self.backend.actor.start_soon(self._go_on, answer, name="forwarding")
        elif self.too_large is not None and isinstance(answer, AnswerTooLargeError):
            self.backend.settle(self)
            answering = self._answer_in_pieces
            self.backend.actor.start_soon(answering, self.too_large, answer, name="pieces")
        else:
            self.refuse(answer)

    def _send_answer(self, answer: Any) -> None:
        self.backend.settle(self)
        data = self.encode(answer)
        if isinstance(data, bytes):
            self.call.answer(data)
        else:
            self.backend.actor.start_soon(self._answer_slowly, data, name="pieces")

    def _await_own_member(self, answer: Any) -> None:
        """Answer after the local member has applied what another member has executed.

        So a client can read its own writes at the member that it is connected to.
        """

        def take(own: Header | Exception) -> None:
            if isinstance(own, Exception):
                self.refuse(RequestTimedOut())  # the request was carried out, as far as is known
            else:
                self._send_answer(answer_from(own, answer))

        backend = self.backend
        self.number = backend.actor.request_later(
            backend.member, AwaitApplied(answer.header.applied_index), take, directly=self.directly
        )

    async def _answer_slowly(self, pieces: Iterator[bytes]) -> None:
        """Send a large response in one message, and let other tasks run between its pieces."""
        encoded: list[bytes] = []
        size = 0
        for piece in pieces:
            encoded.append(piece)
            size += len(piece)
            if size > ANSWER_BYTES_MAX:
                self.refuse(AnswerTooLargeError(str(self.backend.member), size, ANSWER_BYTES_MAX))
            if not self.call.is_open:
                return
            await checkpoint()
        await self.call.send_pieces(encoded)
        self.call.finish()

    async def _answer_in_pieces(self, too_large: TooLarge, problem: AnswerTooLargeError) -> None:
        try:
            await too_large(self.call, self.message, problem)
        except KactorsError as error:
            self.refuse(error)

    async def _go_on(self, refusal: Exception) -> None:
        """Send the call again, to the leader if it is known, unless it is too late."""
        target = await self.backend.leader(refusal)
        if self.call.is_open and self._is_in_time:
            self.send(target or self.backend.member)
        else:
            self.give_up()

    def refuse(self, error: Exception) -> None:
        """Return an error to the client."""
        self.backend.settle(self)
        status = grpc_error(error)
        self.call.refuse(status.code, status.text)

    def give_up(self) -> None:
        """Return a timeout error to the client."""
        self.backend.actor.withdraw(self.number)
        self.refuse(RequestTimedOut())
