"""Envelopes that travel as over TCP: in order, once, and late instead of lost (ADR 52).

Theory of operation
===================

A `MessageFlow` is one direction of a connection. It exists only while it has messages that have met
a rule, so healthy links pay nothing. The simulation knows at once whether a packet is lost. The
message then waits for the next retransmission, and all later ones of its connection wait behind it.
If one of those gets through and is acknowledged before the first timeout, the gap is filled at
once, as by a fast retransmit. A flow also stops at the first timeout without an acknowledgement,
so that a cut in one direction soon blocks both.

Programs give a silent connection up, and what waited in it is lost. They then connect again and
again by their own rules, so messages are lost until the cut ends, and pass at once after that.

A host that is paused with its kernel loses packets, too. Its own programs cannot give up meanwhile,
so their servers back off further, until the health check of the resumed client fails.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from enum import Enum, auto
from functools import partial
from typing import Final, NamedTuple

from kactors.runtime.clock import NANOSECONDS
from kactors.transport.envelope import Address, Envelope, Kind
from kactors.transport.link import Link
from kactors.transport.link_rule import OVERHEAD_BYTES, OwnedRule
from kactors.transport.retransmission import pauses_ns, transit_ns
from kactors.transport.streams.sim.flow import PACKET_BYTES
lazy from kactors.transport.sim import Route, SimNetwork

#: Links key their random streams by the kind of a message; this is that of packets without data.
_CONTROL: Final = 70
#: The number of packets that may follow a lost one; congestion windows are small on lossy links.
_WINDOW: Final = 3
#: The messages by which streams look after themselves. A real connection with idle watches sends
#: nothing, so they must not make it back off during a cut. Streams repeat them anyway.
_UPKEEP: Final = frozenset(
    {
        Kind.STREAM_OPEN,
        Kind.STREAM_HEARTBEAT,
        Kind.STREAM_CREDIT,
        Kind.STREAM_RESEND,
        Kind.STREAM_LEAVE,
        Kind.STREAM_CONFIRM,
    }
)
#: The messages of the end that has opened a connection, and that gives it up.
_FROM_CLIENT: Final = frozenset({Kind.SEND, Kind.REQUEST, Kind.CANCEL})
#: Source: apimachinery ``pkg/util/net/http.go``, `pingTimeoutSeconds`.
_PING_TIMEOUT_NS: Final = 15 * NANOSECONDS


class Carriage(Enum):
    """The way in which a message would cross a real network."""

    SHARED = auto()
    """On the one connection between its two programs."""
    OWN = auto()
    """On an open connection that carries only this request or stream."""
    FRESH = auto()
    """Likewise, but after a handshake."""
    REDIAL = auto()
    """As the SYN of a program that has given up its shared connection; it repeats this itself."""
    DATAGRAM = auto()
    """By UDP."""
    EXEMPT = auto()
    """Within a packet for which another message has met the rules already."""


CarriageOf = Callable[[Envelope], tuple[Carriage, float]]
"""Returns a message's carriage, and the seconds after which a silent connection is given up."""


class _Queued(NamedTuple):
    """A message with its number in the trace."""

    envelope: Envelope
    trace_id: int
    sent_ns: int


def _program_of(actor: Address) -> Address:
    return Address(actor.host, actor.name.partition("/")[0])


class MessageFlows:
    """The flows of a world whose messages travel as over TCP."""

    def __init__(self, network: SimNetwork, carriage_of: CarriageOf) -> None:
        self.scheduler = network.scheduler
        self._carriage_of = carriage_of
        self._by_host: dict[str, dict[tuple[Address, Address, int], MessageFlow]] = {}
        self._cut_at_ns: dict[OwnedRule, int] = {}
        network.rules.on_change.append(self._note_cuts)

    def take(self, route: Route, envelope: Envelope, trace_id: int) -> bool:
        """Carry a message; return False if it is left to its link, like a datagram."""
        carriage, patience = self._carriage_of(envelope)
        if carriage is Carriage.DATAGRAM:
            return False
        now_ns = self.scheduler.now_ns
        if carriage is Carriage.EXEMPT:
            arrival_ns = route.link.arrival_ns(now_ns, envelope.kind, ordered=False)
            self.scheduler.call_at(arrival_ns, lambda _: route.arrive_as(envelope, trace_id), None)
            return True
        patience_ns, is_shared = round(patience * NANOSECONDS), carriage is Carriage.SHARED
        source, target = _program_of(envelope.source), _program_of(envelope.target)
        if carriage is Carriage.REDIAL:
            self._give_up(source, target.host)
            return False
        key = (source, target, 0 if is_shared else envelope.id)
        flow = self.find(key)
        if (cut_ns := self.cut_since_ns(route)) is not None:
            is_given_up = is_shared and now_ns >= cut_ns + patience_ns
            if is_given_up or (envelope.kind in _UPKEEP and flow is not None):
                # Drawn only so that the fault counts as having had an effect.
                transit_ns(route.link if route.link.is_cut else route.back, now_ns, _CONTROL)
                route.trace_loss("lost", envelope, trace_id)
                return True
            if envelope.kind in _UPKEEP:
                return False
        if flow is None:
            if envelope.kind in _UPKEEP and route.is_receiver_frozen:
                return False
            flow = MessageFlow(self, key, route, carriage, patience_ns)
            route.link.flows += 1
            route.back.flows += 1
            for host in (source.host, target.host):
                self._by_host.setdefault(host, {})[key] = flow
        flow.send(_Queued(envelope, trace_id, now_ns))
        return True

    def _give_up(self, client: Address, host: str) -> None:
        """Close a program's connections to a host, if a cut has made them back off."""
        for flow in tuple(self._by_host.get(client.host, {}).values()):
            ends = flow.key[:2]
            if flow.has_met_cut and client in ends and any(end.host == host for end in ends):
                flow.close()

    def find(self, key: tuple[Address, Address, int]) -> MessageFlow | None:
        """Return the flow with a `MessageFlow.key`, if it has anything to carry."""
        return self._by_host.get(key[0].host, {}).get(key)

    def forget(self, flow: MessageFlow) -> None:
        """Remove a flow that has nothing left to carry."""
        flow.route.link.flows -= 1
        flow.route.back.flows -= 1
        for program in flow.key[:2]:
            del self._by_host[program.host][flow.key]

    def reset(self, host: str, is_parted: Callable[[str], bool]) -> bool:
        """Close a host's connections with some others; return whether there were any."""
        flows = self._by_host.get(host, {}).values()
        chosen = [flow for flow in flows if any(is_parted(end.host) for end in flow.key[:2])]
        for flow in chosen:
            flow.close()
        return bool(chosen)

    def close(self, host: str) -> None:
        """Close all connections of a host."""
        self.reset(host, lambda _: True)

    def on_died(self, actor: Address) -> None:
        """Spare the successor of a program the backoff of its connections.

        Nothing is discarded: the kernel still repeats what a program has sent before its end, and
        refuses what arrives for it.
        """
        for flow in self._by_host.get(actor.host, {}).values():
            if actor in flow.key[:2]:
                flow.restart_backoff()

    def cut_since_ns(self, route: Route) -> int | None:
        """Return since when either direction of a route has been cut; None if neither is."""
        return min((*self._note_cuts(route.link), *self._note_cuts(route.back)), default=None)

    def _note_cuts(self, link: Link) -> list[int]:
        """Return the times at which the cuts of a link were first seen."""
        return [
            self._cut_at_ns.setdefault(applied.setting, self.scheduler.now_ns)
            for applied in link.rules
            if applied.setting.rule.loses_all
        ]


class MessageFlow:
    """One direction of one connection; see the module's description.

    Attributes:
        key: the two programs, and the number of the request if the connection is its own.
        has_met_cut: whether the connection is shared, and its latest backoff began in a cut.
    """

    def __init__(
        self,
        flows: MessageFlows,
        key: tuple[Address, Address, int],
        route: Route,
        carriage: Carriage,
        patience_ns: int,
    ) -> None:
        self.key = key
        self.route = route
        self.has_met_cut = False
        self._flows = flows
        self._scheduler = flows.scheduler
        self._carriage = carriage
        self._patience_ns = patience_ns
        self._waiting: deque[_Queued] = deque()
        self._in_flight = 0
        self._horizon_ns = route.link.horizon_ns
        self._timer: object | None = None  # identifies the only timer that still counts
        self._failures = 0  # since the last progress
        self._lacks_only_ack = False  # all that was sent has got through
        self._pauses = pauses_ns()
        self._give_up_ns = 0

    @property
    def _has_window(self) -> bool:
        """False after the probe and the first timeout, when only one packet may be under way."""
        return self._failures <= 2

    @property
    def _is_unheard(self) -> bool:
        """True while packets are lost because their receiver is frozen."""
        return self._carriage is Carriage.SHARED and self.route.is_receiver_frozen

    def send(self, message: _Queued) -> None:
        """Send a message, after those that wait."""
        self._waiting.append(message)
        if self._timer is None or (self._lacks_only_ack and self._has_window):
            self._transmit()
        elif (round_trip_ns := self._report_of_gap_ns(1)) is not None:
            self._transmit(round_trip_ns)

    def close(self) -> None:
        """Discard the messages that wait."""
        while self._waiting:
            envelope, trace_id, _ = self._waiting.popleft()
            self.route.trace_loss("lost", envelope, trace_id)
        self._settle()

    def restart_backoff(self) -> None:
        """Go on with the shortest pause, as a new connection would."""
        if self._timer is not None:
            self._timer, self._failures = None, 0
            self._back_off()

    def _transmit(self, lead_ns: int = 0) -> None:
        """Send the waiting messages after ``lead_ns``, until one has to wait for a timeout."""
        route, now_ns = self.route, self._scheduler.now_ns
        if self._carriage is Carriage.FRESH:
            if (handshake_ns := self._round_trip_ns()) is None:
                self._back_off()
                return
            self._carriage, self._failures, lead_ns = Carriage.OWN, 0, handshake_ns
        while self._waiting:
            count, size = self._next_packet()
            delay_ns = transit_ns(route.link, now_ns, self._waiting[0].envelope.kind, size)
            if self._is_unheard:
                delay_ns = None
            self._lacks_only_ack = delay_ns is not None
            if delay_ns is None:
                if (report_ns := self._report_of_gap_ns(len(self._waiting) - count)) is None:
                    self._back_off()
                    return
                lead_ns += report_ns
                continue
            for _ in range(count):
                self._let_arrive(self._waiting.popleft(), now_ns + lead_ns + delay_ns)
            if transit_ns(route.back, now_ns, _CONTROL) is not None:
                self._note_progress()
            elif not (self._waiting and self._has_window):
                self._back_off()
                return
        self._settle()

    def _next_packet(self) -> tuple[int, int]:
        """Return the number and the size of the waiting messages that share the next packet."""
        count = size = 0
        for message in self._waiting:
            more = len(message.envelope.payload)
            if count and size + more + count * OVERHEAD_BYTES > PACKET_BYTES:
                break
            count, size = count + 1, size + more
        return count, size

    def _round_trip_ns(self) -> int | None:
        if self._is_unheard:
            return None
        now_ns = self._scheduler.now_ns
        there_ns = transit_ns(self.route.link, now_ns, _CONTROL)
        back_ns = None if there_ns is None else transit_ns(self.route.back, now_ns, _CONTROL)
        return None if there_ns is None or back_ns is None else there_ns + back_ns

    def _report_of_gap_ns(self, later_packets: int) -> int | None:
        """Return the time until the acknowledgement of a later packet reveals a loss, if ever."""
        if self._has_window and self._carriage is not Carriage.FRESH:
            for _ in range(min(later_packets, _WINDOW)):
                if (round_trip_ns := self._round_trip_ns()) is not None:
                    return round_trip_ns
        return None

    def _note_progress(self) -> None:
        self._timer, self._failures, self._lacks_only_ack = None, 0, False

    def _on_acknowledgement(self) -> None:
        self._note_progress()
        self._transmit()

    def _back_off(self) -> None:
        if self._timer is not None:
            return
        now_ns = self._scheduler.now_ns
        if not self._failures:
            self._pauses = pauses_ns(is_syn=self._carriage is Carriage.FRESH)
            is_shared = self._carriage is Carriage.SHARED
            cut_ns = self._flows.cut_since_ns(self.route) if is_shared else None
            self.has_met_cut = cut_ns is not None
            self._give_up_ns = (now_ns if cut_ns is None else cut_ns) + self._patience_ns
        self._failures += 1
        self._timer = object()
        due_ns, host = now_ns + next(self._pauses), self.route.port.host
        is_server = self._waiting and self._waiting[0].envelope.kind not in _FROM_CLIENT
        if is_server and host is not None and self._is_unheard:
            self._give_up_ns = due_ns + self._patience_ns
            host.when_resumed(partial(self._retry_after_ping, self._timer))
        due_ns = max(now_ns, min(due_ns, self._give_up_ns))
        self._scheduler.call_at(due_ns, self._on_timeout, self._timer)

    def _retry_after_ping(self, timer: object) -> None:
        """End the backoff when a client that has just resumed would connect anew."""
        self._scheduler.call_at(self._scheduler.now_ns + _PING_TIMEOUT_NS, self._on_timeout, timer)

    def _on_timeout(self, timer: object) -> None:
        if timer is not self._timer:
            return
        self._timer = None
        if self._scheduler.now_ns >= self._give_up_ns:
            self.close()
        elif self.route.link.clogged or self.route.is_sender_frozen:
            self._back_off()
        elif not self._lacks_only_ack:
            self._transmit()
        elif self._round_trip_ns() is None:
            self._back_off()
        else:
            self._on_acknowledgement()

    def _let_arrive(self, message: _Queued, arrival_ns: int) -> None:
        envelope = message.envelope
        if envelope.deadline_ns > 0 and (waited_ns := self._scheduler.now_ns - message.sent_ns):
            # A client that has run out of time has put its cancellation right behind the request.
            left_ns = max(0, envelope.deadline_ns - waited_ns)
            message = message._replace(envelope=envelope._replace(deadline_ns=left_ns))
        self._in_flight += 1
        self._horizon_ns = max(arrival_ns, self._horizon_ns + 1)
        self._scheduler.call_at(self._horizon_ns, self._on_arrival, message)

    def _on_arrival(self, message: _Queued) -> None:
        self._in_flight -= 1
        if self._timer is None:
            self._settle()
        source, target, number = self.key
        opposite = self._flows.find((target, source, number))
        if opposite is not None and opposite._lacks_only_ack:  # every packet acknowledges
            opposite._on_acknowledgement()
        self.route.arrive_as(message.envelope, message.trace_id)

    def _settle(self) -> None:
        """Stop repeating, as nothing waits."""
        self._note_progress()
        if not self._in_flight:
            self._flows.forget(self)
