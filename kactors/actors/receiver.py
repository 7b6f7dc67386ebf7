"""The receiver of one life of a host: finds the actor for each envelope, and refuses the rest."""

from __future__ import annotations

from collections.abc import Callable, Container
from typing import Final

from kactors.actors.cell import Cell
from kactors.actors.ending import CellState
from kactors.actors.errors import (
    HOST_SHUTTING_DOWN,
    NoSuchActorError,
    NotRunningError,
    RequestCycleError,
    RequestError,
    UnhandledError,
    UnreadableError,
)
from kactors.actors.handlers import HandlerKind
from kactors.actors.peers import Peer, Peers
from kactors.actors.reference import parse_address
from kactors.actors.system_messages import CycleProbe
from kactors.actors.turns import IN_TURN, first_probe, next_probes
from kactors.transport.envelope import Envelope, Kind
from kactors.wire import WireError, encode, tag_of
from kactors.wire.sharing import decode_shared
lazy from kactors.actors.system import System

_HANDLER_KINDS: Final = {
    Kind.REQUEST: HandlerKind.SERVES,
    Kind.STREAM_OPEN: HandlerKind.STREAMS,
}
_STREAM_KINDS: Final = tuple(
    kind for kind in Kind if kind.name.startswith("STREAM") and kind is not Kind.STREAM_OPEN
)

# Looked up once: a member of an enumeration costs more than all else in a line.
_HANDLES, _SERVES, _LEAVE = HandlerKind.HANDLES, HandlerKind.SERVES, Kind.STREAM_LEAVE


class Receiver:
    """Dispatches the transport's envelopes to the actors of one system.

    Attributes:
        peers: the requests of other hosts.
        on_demand: by the name of an actor, a function that may start a child of it for which a
            message has arrived.
    """

    def __init__(self, system: System) -> None:
        self.peers = Peers(system.streams.on_new_life)
        self.on_demand: dict[str, Callable[[str], None]] = {}
        self._system = system
        self._incarnation = system.incarnation
        self._cells = system.cells
        self._pending = system.outgoing.pending
        self._find_peer = self.peers.find
        self._dead_letters = system.dead_letters
        self._ways: dict[int, Callable[[Envelope], None]] = {
            Kind.SEND: self._on_send,
            Kind.REQUEST: self._on_request,
            Kind.REPLY: self._on_answer,
            Kind.FAILURE: self._on_answer,
            Kind.CANCEL: self._on_cancel,
            Kind.STREAM_OPEN: self._on_open,
            **dict.fromkeys(_STREAM_KINDS, self._on_stream),
        }

    def deliver(self, envelope: Envelope) -> None:
        """Dispatch one envelope; never waits, never raises."""
        meant = envelope.target_incarnation
        if meant and meant != self._incarnation:
            self._dead_letters.add_envelope("for an earlier life", envelope)
            # The refusal has no number: this life reuses the numbers, and its own stream would end.
            self._system.streams.refuse_for_earlier_life(envelope)
            return
        way = self._ways.get(envelope.kind)
        if way is None:
            self._dead_letters.add_envelope("of an unknown kind", envelope)
        else:
            way(envelope)

    def close_to_all_but(self, hosts: Container[str]) -> None:
        """Refuse further requests of other hosts than these."""

        def on_request(envelope: Envelope) -> None:
            peer = self._find_peer(envelope.source.host, envelope.source_incarnation)
            if peer is None or envelope.source.host in hosts:
                self._on_request(envelope)
            elif not peer.seen.is_copy(envelope.id):  # the original may have been executed
                error = NotRunningError(str(envelope.target), HOST_SHUTTING_DOWN)
                self._refuse(envelope, error.state, error)

        self._ways[Kind.REQUEST] = on_request

    # -- by kind ------------------------------------------------------------------------

    def _on_send(self, envelope: Envelope) -> None:
        self._dispatch(envelope, _HANDLES, None)

    def _on_request(self, envelope: Envelope) -> None:
        peer = self._find_peer(envelope.source.host, envelope.source_incarnation)
        if peer is None:
            self._dead_letters.add_envelope("from an earlier life", envelope)
        elif peer.seen.is_copy(envelope.id):
            self._dead_letters.add_envelope("copy of a request", envelope)
        elif envelope.deadline_ns == 0:
            self._dead_letters.add_envelope("too late", envelope)
        else:
            self._dispatch(envelope, _SERVES, peer)

    def _on_answer(self, envelope: Envelope) -> None:
        waiter, asked = self._pending.get(envelope.id, (None, None))
        if waiter is None or asked != envelope.source:
            self._dead_letters.add_envelope("answer that nobody waits for", envelope)
        else:
            waiter.wake(envelope)

    def _on_cancel(self, envelope: Envelope) -> None:
        peer = self._find_peer(envelope.source.host, envelope.source_incarnation)
        if peer is None:
            return
        peer.seen.is_copy(envelope.id)  # should it have overtaken its request
        peer.early.pop(envelope.id, None)
        scope = peer.serving.get(envelope.id)
        if scope is not None:
            scope.cancel("the asker is gone")

    def _on_open(self, envelope: Envelope) -> None:
        peer = self._find_peer(envelope.source.host, envelope.source_incarnation)
        if peer is None:
            self._dead_letters.add_envelope("from an earlier life", envelope)
        elif envelope.id in peer.early:
            pass  # asked for once more while the actor starts
        elif not peer.seen.is_copy(envelope.id):
            self._dispatch(envelope, HandlerKind.STREAMS, peer)
        else:
            self._system.streams.deliver(envelope)

    def _on_stream(self, envelope: Envelope) -> None:
        peer = self._find_peer(envelope.source.host, envelope.source_incarnation)
        if peer is None:
            self._dead_letters.add_envelope("from an earlier life", envelope)
            return
        if envelope.kind == _LEAVE:
            peer.seen.is_copy(envelope.id)  # should it have overtaken the asking
            peer.early.pop(envelope.id, None)
        self._system.streams.deliver(envelope)

    # -- to the actor -------------------------------------------------------------------

    def deliver_message(self, envelope: Envelope) -> RequestError | None:
        """Dispatch a one-way message; return why no actor has taken it."""
        return self._dispatch(envelope, _HANDLES, None)

    def _dispatch(
        self, envelope: Envelope, kind: HandlerKind, peer: Peer | None
    ) -> RequestError | None:
        """Decode a message and give it to the handler of its actor, or return its refusal."""
        address = envelope.target
        cell = self._cells.get(address.name)
        if cell is None and (cell := self._started_on_demand(address.name)) is None:
            return self._refuse(envelope, "no such actor", NoSuchActorError(str(address)))
        if cell.handlers is None:
            return self._postpone(envelope, cell, peer)
        try:
            message = decode_shared(envelope.payload)
        except WireError as error:
            return self._refuse(envelope, "unreadable", UnreadableError(str(address), str(error)))
        bound = cell.handlers.get(type(message))
        if bound is None or bound.kind is not kind:
            if cell.state is CellState.ENDING:
                return self._postpone(envelope, cell, peer)
            tag = tag_of(type(message))
            return self._refuse(envelope, "unhandled", UnhandledError(str(address), tag))
        if not bound.life.mailbox.idle and bound.life.has_failed:  # an idle life notices it at once
            cell.end_running()
            return self._postpone(envelope, cell, peer)
        bound.received += 1
        bound.take(message, envelope, peer)
        return None

    def _started_on_demand(self, name: str) -> Cell | None:
        parent, _, child = name.rpartition("/")
        if (start := self.on_demand.get(parent)) is not None:
            start(child)
        return self._cells.get(name)

    def _postpone(self, envelope: Envelope, cell: Cell, peer: Peer | None) -> RequestError | None:
        """Buffer an envelope for an actor that is starting, or return its refusal."""
        problem = cell.postpone(envelope)
        if problem:
            return self._refuse(envelope, problem, self._not_running(envelope, problem))
        if peer is not None:
            peer.early[envelope.id] = None
            self.look_for_cycle(envelope)
        return None

    def deliver_early(self, envelope: Envelope, since_ns: int) -> None:
        """Deliver a message that has waited for its actor to start."""
        if envelope.kind == Kind.SEND:
            self._on_send(envelope)
        elif still_wanted := self.after_waiting(envelope, since_ns):
            request, peer = still_wanted
            self._dispatch(request, _HANDLER_KINDS[Kind(envelope.kind)], peer)

    def after_waiting(self, envelope: Envelope, since_ns: int) -> tuple[Envelope, Peer] | None:
        """Return a waiting request with the time that it has left, unless it is not wanted now."""
        peer = self._still_wanted(envelope)
        if peer is None:
            return None
        if envelope.deadline_ns >= 0:
            waited_ns = self._system.host.clock.monotonic_ns() - since_ns
            if waited_ns >= envelope.deadline_ns:
                self._dead_letters.add_envelope("too late", envelope)
                return None
            *head, deadline_ns, payload = envelope  # `_replace` is several times slower
            envelope = tuple.__new__(Envelope, (*head, deadline_ns - waited_ns, payload))
        return envelope, peer

    def refuse_early(
        self, envelope: Envelope, problem: str, error: RequestError | None = None
    ) -> None:
        """Refuse a message that has waited in vain for an actor in the state ``problem``."""
        if envelope.kind == Kind.SEND or self._still_wanted(envelope) is not None:
            self._refuse(envelope, problem, error or self._not_running(envelope, problem))

    def _not_running(self, envelope: Envelope, state: str) -> NotRunningError:
        cell = self._cells.get(envelope.target.name)
        is_down = cell is not None and cell.state is not CellState.STARTING
        return NotRunningError(
            str(envelope.target), state, cell.restarts if cell and is_down else None
        )

    def look_for_cycle(self, envelope: Envelope) -> None:
        """Find out whether a message that waits for a busy actor closes a cycle of requests."""
        if envelope.kind == Kind.REQUEST and envelope.number == IN_TURN:
            self.follow_probe(first_probe(envelope))

    def follow_probe(self, probe: CycleProbe) -> None:
        """Refuse the last request of a probe if it is also the first, or else pass the probe on."""
        *earlier, last = probe.path
        source, target, number = parse_address(last.source), parse_address(last.target), last.number
        peer = self._find_peer(source.host, last.incarnation)
        cell = self._cells.get(target.name)
        if peer is None or cell is None or cell.life is None:
            return
        if earlier and earlier[0] == last:
            if number in peer.early:
                cycle = RequestCycleError(tuple(request.target for request in probe.path))
                request = Envelope(
                    Kind.REQUEST, source, last.incarnation, target, 0, number, 0, -1, b""
                )
                self.refuse_early(request, "cycle of requests", cycle)
        elif number in peer.early or number in peer.serving:
            turn = peer.turns.get(number) or cell.life.turn or {}
            for guard, longer in next_probes(probe, turn, self._incarnation):
                self._system.outgoing.send(target, guard, longer)

    def _still_wanted(self, envelope: Envelope) -> Peer | None:
        """Return the requester's host; None if the request was cancelled or the host is gone."""
        peer = self._find_peer(envelope.source.host, envelope.source_incarnation)
        if peer is None or envelope.id not in peer.early:
            self._dead_letters.add_envelope("cancelled before it was served", envelope)
            return None
        del peer.early[envelope.id]
        return peer

    def _refuse(self, envelope: Envelope, reason: str, error: RequestError) -> RequestError:
        """Record an undeliverable envelope, answer a request with ``error``, and return that."""
        self._dead_letters.add_envelope(reason, envelope)
        if envelope.kind == Kind.SEND:
            return error
        if envelope.kind == Kind.STREAM_OPEN:
            # If the refusal is lost, the stream is asked for again, and refused again.
            peer = self._find_peer(envelope.source.host, envelope.source_incarnation)
            if peer is not None:
                peer.seen.forget(envelope.id)
        self._system.sender.fail(envelope, encode(error))
        return error
