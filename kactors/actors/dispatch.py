"""Dispatch: gives an arrived message to its handler, with one class for each kind of handler.

A plain handler is called directly on the arrival of a message, without a task, because it cannot
wait. If it raises an exception, this life of the actor fails as if a task had failed. An ``async``
handler runs as a task in the nursery of the actor's life, unless the request is answered later,
through its `PendingReply`.
"""

from __future__ import annotations

import math
from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping
from functools import partial
from types import CoroutineType
from typing import Any, Final

from kactors.actors.actor import Actor
from kactors.actors.errors import ACTOR_ENDING, HandlerError, OverloadedError, StreamBrokenError
from kactors.actors.handlers import Handler, HandlerKind, is_handler
from kactors.actors.peers import Peer
from kactors.actors.pending_reply import (
    Deferred,
    DeferredReply,
    DirectReply,
    PendingReply,
    encode_failure,
    report_handler_error,
)
from kactors.actors.stream_writer import StreamKey, StreamWriter
from kactors.actors.system_messages import SYSTEM
from kactors.actors.turns import in_turn, outside_of_turn
from kactors.runtime import CancelScope
from kactors.runtime.clock import NANOSECONDS
from kactors.transport.envelope import Address, Envelope
from kactors.wire import tag_of
lazy from kactors.actors.life import Life


class BoundHandler(ABC):
    """A handler bound to one life's instance, for one type of message.

    Attributes:
        kind: whether it returns nothing, a reply or a stream.
        life: the life of the actor that serves.
        method: the handler itself.
        shortcut: serves the requests that come over `kactors.actors.shortcuts`, once there is one.
    """

    __slots__ = (
        "_admit",
        "_sender",
        "is_async",
        "kind",
        "life",
        "method",
        "name",
        "received",
        "shortcut",
        "wants_sender",
    )

    def __init__(self, life: Life, handler: Handler) -> None:
        self.kind = handler.kind.answers_with
        self.is_async = handler.is_async
        self.received = 0
        self.shortcut: Any = None
        self.life = life
        self._sender = life.system.sender
        self.name = handler.method
        self.method: Callable[..., Any] = getattr(life.actor, handler.method)
        self.wants_sender = handler.wants_sender
        actor_class = type(life.actor)
        overridden = actor_class.admit is not Actor.admit and not is_handler(actor_class, "admit")
        self._admit = life.actor.admit if overridden else None

    @property
    def has_admission(self) -> bool:
        """True if the actor checks each request before its handler gets it."""
        return self._admit is not None

    def admitted(self, message: object, envelope: Envelope) -> bool:
        """Return whether the actor admits a request; if not, the refusal was sent."""
        if self._admit is None:
            return True
        try:
            self.life.call(self._admit, message, envelope.source)
        except Exception as error:  # noqa: BLE001 - the supervisor gets it, unless it travels
            payload, declared = encode_failure(self.life.cell, error)
            self._sender.fail(envelope, payload)
            if not declared:
                self.life.fail(error)
            return False
        return True

    @abstractmethod
    def take(self, message: object, envelope: Envelope, peer: Peer | None, /) -> None:
        """Accept a message that has arrived; never waits, never raises.

        Args:
            message: the decoded message.
            peer: the requester's host, unless the message is one way.
        """


class PlainMessages(BoundHandler):
    """A plain handler of one-way messages."""

    __slots__ = ()

    def take(self, message: object, envelope: Envelope, _peer: Peer | None, /) -> None:
        """Call the handler at once if no other message is before this one, else queue it."""
        life = self.life
        if not life.mailbox.idle:
            life.queue(self, message, envelope)
            return
        try:
            life.call(self.handle, message, envelope.source)
        except Exception as error:  # noqa: BLE001 - the supervisor gets it, whatever it is
            life.fail(error)

    def handle(self, message: object, sender: Address) -> None:
        """Call the actor's handler with the message."""
        result = self.method(message, sender) if self.wants_sender else self.method(message)
        if result is not None and type(result) is CoroutineType:
            result.close()
            raise HandlerError(
                f"the plain handler {self.name} of {self.life.address} returns a coroutine, which "
                "would never run: make the handler and the wrappers of its decorators async"
            )


class AsyncMessages(BoundHandler):
    """A handler of one-way messages that may wait; the others wait for it."""

    __slots__ = ()

    def take(self, message: object, envelope: Envelope, _peer: Peer | None, /) -> None:
        """Queue the message."""
        self.life.queue(self, message, envelope)

    async def handle(self, message: object, sender: Address) -> None:
        """Call the actor's handler with the message."""
        await (self.method(message, sender) if self.wants_sender else self.method(message))


class PlainRequests(BoundHandler):
    """A plain handler of requests."""

    __slots__ = ()

    def take(self, message: object, envelope: Envelope, _peer: Peer | None, /) -> None:
        """Call the handler, and reply with its result or its exception."""
        life = self.life
        call = life.call
        if self._admit is not None and not self.admitted(message, envelope):
            return
        try:
            if self.wants_sender:
                answer = call(self.method, message, envelope.source)
            else:
                answer = call(self.method, message)
            self._sender.reply(envelope, answer)
        except Exception as error:  # noqa: BLE001 - the supervisor gets it, unless it travels
            payload, declared = encode_failure(life.cell, error)
            self._sender.fail(envelope, payload)
            if not declared:
                life.fail(error)


class LaterRequests(BoundHandler):
    """A plain handler of requests that are answered later, through their `PendingReply`."""

    __slots__ = ()

    def take(self, message: object, envelope: Envelope, _peer: Peer | None, /) -> None:
        """Call the handler, unless too many requests are being served."""
        life = self.life
        if self._admit is not None and not self.admitted(message, envelope):
            return
        if not life.begin_serving(envelope):
            return
        reply: PendingReply[Any] = PendingReply(life, envelope)
        try:
            life.call(self.method, message, reply)
        except Exception as error:  # noqa: BLE001 - the supervisor gets it, unless it travels
            report_handler_error(life, reply, error)

    def take_directly(self, message: object, reply: DirectReply) -> None:
        """Serve a request from an actor on this host, which was not encoded."""
        life = self.life
        self.received += 1
        refusal = life.overloaded()
        life.serving += 1
        if refusal is not None:
            tag = tag_of(type(message))
            life.system.dead_letters.add("overloaded", life.address, tag, is_silent=False)
            reply.refuse(refusal)
            return
        try:
            if self._admit is not None:
                life.call(self._admit, message, reply.source)
            life.call(self.method, message, reply)
        except Exception as error:  # noqa: BLE001 - the supervisor gets it, unless it travels
            report_handler_error(life, reply, error)


class AsyncRequests(BoundHandler):
    """An async handler of requests, run in one task per request."""

    __slots__ = ()

    def take(self, message: object, envelope: Envelope, peer: Peer | None, /) -> None:
        """Serve the request until it is cancelled, unless too many are being served."""
        assert peer is not None, "a request has a requester"
        if (scope := self.accept(message, envelope, peer)) is not None:
            serve = self._serve_in_turn if envelope.number else self.serve
            self.life.start_task(serve, message, envelope, peer, scope, name=self.name)

    def accept(self, message: object, envelope: Envelope, peer: Peer) -> CancelScope | None:
        """Return the scope in which to `serve` a request; None if it was refused."""
        life = self.life
        if self._admit is not None and not self.admitted(message, envelope):
            return None
        if not life.begin_serving(envelope):
            return None
        left_ns = envelope.deadline_ns
        deadline = math.inf if left_ns < 0 else life.system.now() + left_ns / NANOSECONDS
        scope = life.runtime.cancel_scope(deadline=deadline, shield=False)
        peer.serving[envelope.id] = scope
        life.scopes[scope] = None
        return scope

    async def _serve_in_turn(
        self, message: object, envelope: Envelope, peer: Peer, scope: CancelScope
    ) -> None:
        turn = peer.turns[envelope.id] = {}
        try:
            await in_turn(turn, self.serve(message, envelope, peer, scope))
        finally:
            del peer.turns[envelope.id]

    async def serve(
        self, message: object, envelope: Envelope, peer: Peer, scope: CancelScope
    ) -> None:
        """Run the handler of a request and send its answer."""
        life = self.life
        answered = is_deferred = False
        try:
            with scope:
                if self.wants_sender:
                    answer = await self.method(message, envelope.source)
                else:
                    answer = await self.method(message)
            if not life.is_cut_off:
                if not scope.cancelled_caught and not (is_deferred := type(answer) is Deferred):
                    self._sender.reply(envelope, answer)
                answered = True
        except Exception as error:
            answered = True
            payload, declared = encode_failure(life.cell, error)
            self._sender.fail(envelope, payload)
            if not declared:
                raise
        finally:
            del life.scopes[scope]
            if not is_deferred:
                life.end_serving()
                peer.serving.pop(envelope.id, None)
            if not answered:
                life.report_interruption(partial(self._sender.fail, envelope))
        if is_deferred:
            reply = DeferredReply(life, envelope, peer.serving)
            try:
                answer.take(reply)
            except Exception as error:  # noqa: BLE001 - the supervisor gets it, unless it travels
                report_handler_error(life, reply, error)


class Streams(BoundHandler):
    """A handler of streams, run in one task per stream."""

    __slots__ = ()

    def take(self, message: object, envelope: Envelope, peer: Peer | None, /) -> None:
        """Open the stream, unless too many are being served."""
        life = self.life
        if not (self.admitted(message, envelope) and life.begin_serving(envelope)):
            assert peer is not None, "a stream has a reader"
            peer.seen.forget(envelope.id)  # if the refusal is lost, the request is repeated
            return
        stream_writer = life.system.streams.stream_writer(
            StreamKey(envelope.source.host, envelope.source_incarnation, envelope.id),
            envelope.target,
            envelope.source,
            life.runtime.cancel_scope(deadline=math.inf, shield=False),
            window=envelope.number,
        )
        life.streaming += 1
        life.start_task(self._serve, message, stream_writer, name=self.name)

    async def _serve(self, message: object, stream_writer: StreamWriter[Any]) -> None:
        """Run the handler of a stream; fail the stream if the actor stops first."""
        life = self.life
        ended = False
        try:
            with stream_writer.scope:
                await self.method(message, stream_writer)
            stream_writer.end()
            ended = True
        except Exception as error:
            ended = True
            if stream_writer.broken and isinstance(error, StreamBrokenError):
                return  # the reader has gone, and the handler has noticed
            payload, declared = encode_failure(life.cell, error)
            stream_writer.fail(payload)
            if not declared:
                raise
        finally:
            life.streaming -= 1
            life.end_serving()
            if not ended:
                life.report_interruption(stream_writer.fail)


class Wrapped(BoundHandler):
    """A handler of any kind in a serial or ordered actor, or on a host with an observer."""

    __slots__ = ("_inner", "_is_ordered", "_takes_turn")

    def __init__(self, life: Life, handler: Handler) -> None:
        super().__init__(life, handler)
        self._inner = _CLASSES[handler.kind, handler.is_async](life, handler)
        actor = life.actor
        self._is_ordered = _keeps_order(actor) and self.kind is not HandlerKind.HANDLES
        self._takes_turn = actor.serial is True and type(self._inner) is AsyncRequests

    def take(self, message: object, envelope: Envelope, peer: Peer | None, /) -> None:
        """Pass the message on, or let a request wait behind the messages in the mailbox."""
        inner, life = self._inner, self.life
        if life.system.observation is not None:
            inner = life.system.observation.observed(inner, message, envelope)
        if self._is_ordered and peer is not None and (self._takes_turn or not life.mailbox.idle):
            peer.early[envelope.id] = None
            life.queue(QueuedRequest(inner, envelope, peer), message, envelope)
            if life.turn:
                life.system.receiver.look_for_cycle(envelope)
        else:
            inner.take(message, envelope, peer)


class QueuedRequest:
    """A request in an ordered mailbox, or in that of a serial actor."""

    __slots__ = ("_bound", "_envelope", "_peer", "_since_ns", "_system")

    def __init__(self, bound: BoundHandler, envelope: Envelope, peer: Peer) -> None:
        self._peer = peer
        self._bound = bound
        self._envelope = envelope
        self._system = bound.life.system
        self._since_ns = self._system.host.clock.monotonic_ns()

    @property
    def is_abandoned(self) -> bool:
        """True if the sender has stopped waiting."""
        waited_ns = self._system.host.clock.monotonic_ns() - self._since_ns
        envelope = self._envelope
        return envelope.id not in self._peer.early or 0 <= envelope.deadline_ns <= waited_ns

    def handle(self, message: object, _sender: Address) -> None:
        """Begin to serve the request, unless its sender has stopped waiting."""
        if self._bound.life.refuses_requests:
            self.refuse(ACTOR_ENDING)
        elif request := self._system.receiver.after_waiting(self._envelope, self._since_ns):
            self._bound.take(message, *request)

    async def serve(self, message: object, sender: Address) -> None:
        """Do the same as `handle`, and wait until an async handler of requests has answered."""
        bound = self._bound
        if bound.life.refuses_requests or not isinstance(bound, AsyncRequests):
            outside_of_turn(bound.life.call, self.handle, message, sender)
            return
        request = self._system.receiver.after_waiting(self._envelope, self._since_ns)
        if request and (scope := bound.accept(message, *request)) is not None:
            await bound.serve(message, *request, scope)

    def refuse(self, state: str) -> None:
        """Tell the sender that the request is not executed."""
        actor, error = self._bound.life.actor, None
        if state == "overloaded" and actor.serial is True:
            error = OverloadedError(str(self._envelope.target), actor.mailbox.capacity)
        self._system.receiver.refuse_early(self._envelope, state, error)


def _keeps_order(actor: Actor) -> bool:
    # Not any true value: an actor may have an attribute of this name for a serial number.
    return actor.serial is True or actor.mailbox.ordered


_CLASSES: Final[Mapping[tuple[HandlerKind, bool], type[BoundHandler]]] = {
    (HandlerKind.HANDLES, False): PlainMessages,
    (HandlerKind.HANDLES, True): AsyncMessages,
    (HandlerKind.SERVES, False): PlainRequests,
    (HandlerKind.SERVES, True): AsyncRequests,
    (HandlerKind.SERVES_LATER, False): LaterRequests,
    (HandlerKind.STREAMS, True): Streams,
}


def bind(life: Life, handlers: Mapping[type, Handler]) -> dict[type, BoundHandler]:
    """Bind an actor class's handlers to the instance of one life."""
    is_observed = life.system.observation is not None and life.address.name != SYSTEM
    if is_observed or _keeps_order(life.actor):
        return {message_type: Wrapped(life, handler) for message_type, handler in handlers.items()}
    return {
        message_type: _CLASSES[handler.kind, handler.is_async](life, handler)
        for message_type, handler in handlers.items()
    }
