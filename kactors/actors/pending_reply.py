"""A pending reply: lets a handler answer a request later, without a task."""

from collections.abc import Callable, MutableMapping
from typing import Any, Protocol

from kactors.actors.errors import (
    ActorFailedError,
    AnswerTooLargeError,
    as_own_error,
    text_of,
    travels,
)
from kactors.actors.system_messages import SYSTEM
from kactors.transport.envelope import Address, Envelope
from kactors.wire import WireError, decode, encode
lazy from kactors.actors.sender import Sender


class Supervised(Protocol):
    """The protocol of a supervised actor; `kactors.actors.cell.Cell` implements it."""

    address: Address

    def note_end(self, error: BaseException | None) -> bool | None:
        """Record that the present life fails; return whether the actor is restarted."""

    def encode_end(self) -> bytes:
        """Encode the error for a request that the end of the present life has interrupted."""


class ServingLife(Protocol):
    """The protocol of a life that owes replies; `kactors.actors.life.Life` implements it."""

    sender: "Sender"
    owed: dict[PendingReply[Any], None]

    @property
    def cell(self) -> Supervised:
        """The actor of which this is a life."""

    def end_serving(self) -> None:
        """Count one request less."""

    def fail(self, error: Exception) -> None:
        """Make the actor fail."""


class PendingReply[AnswerT]:
    """The handle for a deferred reply; see `kactors.actors.handlers.serves_later`.

    Only the first answer or refusal counts; later ones are ignored, and so is one after the actor
    has stopped or restarted. If the actor ends first, the request fails. The answer to a cancelled
    request, or to a host that is down, is dropped.
    """

    __slots__ = ("_life", "_request")

    def __init__(self, life: ServingLife, request: Envelope) -> None:
        self._life = life
        self._request = request
        life.owed[self] = None

    def __repr__(self) -> str:
        return f"<pending reply to {self._request.source}, request {self._request.id}>"

    @property
    def source(self) -> Address:
        """The address of the actor that sent the request."""
        return self._request.source

    @property
    def payload(self) -> bytes | None:
        """The encoded request; None if it was never encoded."""
        return self._request.payload

    def answer(self, answer: AnswerT) -> None:
        """Send the answer, or an error if there is no room for it.

        Raises:
            WireError: the answer cannot be encoded; the request remains pending.
        """
        if self in self._life.owed:
            try:
                self._send_answer(answer)
            except AnswerTooLargeError as error:
                self.refuse(error)

    def _send_answer(self, answer: AnswerT) -> None:
        """Send the answer to a request that is still pending; raises as `Sender.reply`."""
        sender = self._life.sender
        payload = sender.encode_answer(self._request, answer)
        self._mark_answered()
        sender.reply_encoded(self._request, payload)

    def refuse(self, error: Exception) -> None:
        """Reply with an error; an undeclared error also makes the actor fail."""
        life = self._life
        if self in life.owed:
            payload, declared = encode_failure(life.cell, error)
            self._send_failure(payload)
            if not declared:
                life.fail(error)

    def stop(self) -> None:
        """Reply with the error that the actor has ended."""
        if self in self._life.owed:
            self._send_failure(self._life.cell.encode_end())

    def _send_failure(self, payload: bytes) -> None:
        self._mark_answered()
        self._life.sender.fail(self._request, payload)

    def _mark_answered(self) -> None:
        del self._life.owed[self]
        self._life.end_serving()


class Deferred:
    """The result of an async handler that ends its turn now, and answers later.

    Args:
        take: called at once with the `PendingReply`, unless the actor's stop has cut it off.
    """

    __slots__ = ("take",)

    def __init__(self, take: Callable[[PendingReply[Any]], object]) -> None:
        self.take = take


class DeferredReply(PendingReply[Any]):
    """The reply to a `Deferred` request, which stays in its peer's ``serving`` until it is sent."""

    __slots__ = ("_serving",)

    def __init__(self, life: ServingLife, request: Envelope, serving: dict[int, Any]) -> None:
        super().__init__(life, request)
        self._serving = serving

    def _mark_answered(self) -> None:
        self._serving.pop(self._request.id, None)
        super()._mark_answered()


class DirectReply(PendingReply[Any]):
    """The handle for the reply to an unencoded request; see `PendingReply`.

    It is also the object on which the requester waits for that answer.

    Args:
        life: the life of the actor that serves the request.
        source: the address of the actor that sent the request.
        pending: the requests of this host that have no answer yet.
        take: takes the answer or the error.
    """

    __slots__ = ("_number", "_pending", "_source", "_take")

    def __init__(
        self,
        life: ServingLife,
        source: Address,
        pending: MutableMapping[int, Any],
        number: int,
        take: Callable[[Any], None],
    ) -> None:
        self._life = life
        self._source = source
        self._pending = pending
        self._number = number
        self._take = take
        life.owed[self] = None

    def __repr__(self) -> str:
        return f"<direct reply to {self._source}, request {self._number}>"

    @property
    def source(self) -> Address:
        """The address of the actor that sent the request."""
        return self._source

    @property
    def payload(self) -> None:
        """None, because the request was not encoded."""

    def answer(self, answer: object) -> None:
        """Pass the reply to the requester, without encoding it."""
        life = self._life
        if life.owed.pop(self, self) is None:
            life.end_serving()
            if self._pending.pop(self._number, None) is not None:
                self._take(answer)

    def _send_failure(self, payload: bytes) -> None:
        # Errors are encoded even here: the requester must get one that it has not raised.
        self.answer(decode(payload))

    def wake(self, answer: Envelope | None, /) -> bool:
        """Accept an error that did not come from the serving actor."""
        if answer is not None:
            self.answer(decode(answer.payload))
        return answer is not None


def report_handler_error(life: ServingLife, reply: PendingReply[Any], error: Exception) -> None:
    """Refuse a request whose handler has raised; an undeclared error counts after a reply too."""
    if reply in life.owed:
        reply.refuse(error)
    elif not travels(error):
        life.fail(error)


def encode_failure(actor: Supervised, error: Exception) -> tuple[bytes, bool]:
    """Encode a handler's error; also return whether it is declared for the wire."""
    address, note = actor.address, ""
    if travels(error):
        try:
            # The system actor passes on refusals on purpose, for `Ref.enqueue`.
            own = error if address.name == SYSTEM else as_own_error(str(address), error)
            return encode(own), True
        except WireError as problem:  # a field of it holds something else than declared
            note = f" (it cannot be sent: {text_of(problem)})"
    restarts = actor.note_end(error)
    return encode(ActorFailedError(str(address), text_of(error) + note, restarts)), False
