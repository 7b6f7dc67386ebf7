"""The simulated network: every link of a simulated world, and the messages on them.

Theory of operation
===================

`SimTransport.send` gets the delay from the link and schedules the arrival of the message. The
link's rules (`kactors.transport.link`) may drop, delay, copy or hold it. If the receiving host is
paused at the arrival, it gets the message when it resumes; if it is down or unknown, the message is
lost. So is what a host sends to another in one turn beyond the room of the live transports' queues.

A message that was sent before a link was cut still arrives. If the receiver has restarted since,
the incarnation in the envelope shows that the message was meant for its earlier life.

In a cluster, `kactors.transport.message_flows` repeats what a link drops, as TCP does.

If the link's timing varies, an answer within a host is handed over at once, as in the live world.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from functools import partial
from operator import itemgetter
from typing import Any, Final, Protocol

from kactors.evidence.digest import Digest
from kactors.evidence.trace import Level, Recorder, Value
from kactors.runtime.host import Host
from kactors.runtime.interface import Nursery
from kactors.runtime.sim.timing import Timing
from kactors.transport.envelope import Deliver, Envelope, Kind, LifeOver
from kactors.transport.hooks import Hook, MessageHooks, Verdict, ask_hooks
from kactors.transport.link import HELD, LatencyOf, Link, LinkRules
from kactors.transport.losses import BURST_BYTES_MAX, BURST_MAX
from kactors.transport.streams.sim.network import SimStreamNetwork
from kactors.transport.streams.sim.tcp_stack import TcpNetwork
lazy from kactors.transport.message_flows import MessageFlows

_REQUEST: Final = int(Kind.REQUEST)
_ANSWERS: Final = frozenset({Kind.REPLY, Kind.FAILURE})
_Step = Callable[[Envelope, int], None]  # takes a message and its number in the trace


class EventScheduler(Protocol):
    """The part of a kernel that the network needs."""

    @property
    def now_ns(self) -> int:
        """The true time, in nanoseconds."""
        ...

    @property
    def sequence(self) -> int:
        """The number of events scheduled so far, which is part of the digest."""
        ...

    @property
    def steps(self) -> int:
        """A counter that grows whenever the tasks that were ready have had their turn."""
        ...

    def call_at(self, true_ns: int, callback: Callable[[Any], None], argument: Any, /) -> object:
        """Call ``callback(argument)`` at an instant of true time."""
        ...


class NetworkHost(Host, Protocol):
    """The part of a host that the network needs."""

    on_crash: list[Callable[[], None]]
    on_pause: list[Callable[[], None]]

    def when_resumed(self, hook: Callable[[], None], /) -> None:
        """Call ``hook`` once when the host resumes; a crash forgets it."""
        ...


class Port:
    """The port at which the messages to one host arrive.

    Attributes:
        host: the host; None if it does not exist yet.
        deliver: takes messages while the host listens.
        received: the number of messages that it took.
        refuse: takes the messages that are lost because the host does not listen.
        backlog: the arrivals that wait for the host. After a `Stop`, they still do so for a moment
            when the host has resumed, and later messages must queue behind them.
    """

    __slots__ = ("backlog", "deliver", "host", "name", "received", "refuse")

    def __init__(self, name: str) -> None:
        self.name = name
        self.host: NetworkHost | None = None
        self.deliver: Deliver | None = None
        self.refuse: Deliver | None = None
        self.received = 0
        self.backlog: list[tuple[bool, Callable[[], None]]] = []

    @property
    def absence(self) -> str:
        """The reason why messages are not accepted; empty if they are."""
        if self.deliver is not None:
            return ""
        if self.host is None:
            return "no such host"
        return "not listening" if self.host.up else "host down"

    def keep(self, host: NetworkHost, arrival: Callable[[], None], *, is_new: bool) -> None:
        """Call ``arrival`` when the host resumes, after earlier ones.

        Args:
            is_new: False if the message comes from the hooks, and so arrived before the pause.
        """
        if not self.backlog:
            host.when_resumed(self._deliver_held)
        self.backlog.append((is_new, arrival))

    def forget(self) -> None:
        """Discard the postponed arrivals and stop listening, because the host has crashed."""
        self.backlog.clear()
        self.deliver = self.refuse = None

    def _deliver_held(self) -> None:
        arrivals, self.backlog = self.backlog, []
        for _, arrival in sorted(arrivals, key=itemgetter(0)):
            arrival()


class Route:
    """The route from one host to another.

    `SimTransport.send` and `arrive` are the fast path of a message; the other methods are used if
    rules, hooks, a trace or the state of the host matter.

    Attributes:
        back: the link that acknowledgements take; in a world without them, ``link`` itself.
    """

    __slots__ = (
        "_burst",
        "_network",
        "_scheduler",
        "_source",
        "_under_way",
        "back",
        "link",
        "port",
        "sent",
        "turn",
    )

    def __init__(self, network: SimNetwork, link: Link, source: Port, port: Port) -> None:
        self._network = network
        self._scheduler = network.scheduler
        self._source = source
        self.link = link
        self.back = link if network.flows is None else network.rules.link(link.target, link.source)
        self.port = port
        self.sent = 0
        self.turn = -1  # in which the latest message was sent
        self._under_way = 0  # messages of a host to itself
        self._burst = (-1, 0, 0)  # a turn with several messages, their number and their bytes

    @property
    def is_sender_frozen(self) -> bool:
        """True if the sending host is paused with its kernel."""
        return self._network.tcp.stack(self.link.source).paused

    @property
    def is_receiver_frozen(self) -> bool:
        """True if the receiving host is paused with its kernel."""
        host = self.port.host
        return host is not None and host.paused and self._network.tcp.stack(host.name).paused

    def has_room(self, envelope: Envelope) -> bool:
        """Count a further message of the present turn; return whether a live queue takes it."""
        turn, count, size = self._burst
        if turn != self.turn:
            turn, count, size = self.turn, 1, 0
        size += len(envelope.payload)
        if count >= BURST_MAX or size > BURST_BYTES_MAX:
            self._drop_envelope("queue full", envelope, 0)
            return False
        self._burst = (turn, count + 1, size)
        return True

    def send(self, envelope: Envelope) -> None:
        """Send a message with all checks, traces and link rules."""
        network = self._network
        flow = network.next_flow()
        if network.recorder is not None:
            self._trace_envelope(network.recorder, self._source.host, "send", envelope, flow)
        if network.on_send:
            self._pass_hooks("sent", self._send_over_link, envelope, flow, [])
        else:
            self._send_over_link(envelope, flow)

    def _send_over_link(self, envelope: Envelope, flow: int, *, through_clog: bool = False) -> None:
        link, flows = self.link, self._network.flows
        if (
            flows is not None
            and (link.rules or link.flows or self.back.rules or self.is_receiver_frozen)
            and self.port is not self._source
            and (through_clog or not link.clogged)
            and flows.take(self, envelope, flow)
        ):
            return
        now_ns = self._scheduler.now_ns
        size = len(envelope.payload)
        delays = self.link.judge(now_ns, envelope.kind, size, through_clog=through_clog)
        if delays is HELD:
            go_on = partial(self._send_over_link, envelope, flow, through_clog=True)
            self._network.hold(envelope, "clogged", link, go_on)
            return
        if not delays:
            self.trace_loss("lost", envelope, flow)
        arrive: Deliver = self.arrive
        if self.link.timing is not None and self.port is self._source:
            is_first = not (self._under_way or self.link.rules) and self.link.shortcut_ns < now_ns
            if is_first and envelope.kind in _ANSWERS:  # a live host hands it over at once, too
                self._arrive_with_hooks(envelope, flow)
                return
            self._under_way += len(delays)
            arrive = partial(self._arrive_within_host, flow=flow)
        elif self._network.recorder is not None:
            arrive = partial(self._arrive_with_hooks, flow=flow)
        for delay_ns in delays:
            self._scheduler.call_at(now_ns + delay_ns, arrive, envelope)

    def _arrive_within_host(self, envelope: Envelope, flow: int) -> None:
        if not self._absent(envelope, flow, self._arrive_within_host):
            self._under_way -= 1
            self._arrive_with_hooks(envelope, flow)

    def arrive(self, envelope: Envelope) -> None:
        """Hand a message to its receiver, if that listens."""
        network = self._network
        port = self.port
        deliver = port.deliver
        if (
            deliver is None
            or network.on_deliver
            or network.on_delivered
            or network.recorder is not None
            or port.backlog
            or port.host.paused  # type: ignore[union-attr]  # a port that listens has a host
        ):
            self._arrive_with_hooks(envelope)
            return
        scheduler = self._scheduler
        _, source, _, target, _, _, _, _, payload = envelope
        network.digest.add(
            scheduler.now_ns, scheduler.sequence, source, target, payload, brief=True
        )
        port.received += 1
        deliver(envelope)

    def arrive_as(self, envelope: Envelope, flow: int) -> None:
        """Let a message arrive from a shortcut or a flow, with its number in the trace."""
        self._arrive_with_hooks(envelope, flow)

    def trace_sending(self, envelope: Envelope) -> int:
        """Record that a message leaves on a shortcut; return its number in the trace."""
        flow, recorder = self._network.next_flow(), self._network.recorder
        if recorder is not None:
            self._trace_envelope(recorder, self._source.host, "send", envelope, flow)
        return flow

    def trace_delivery(self, envelope: Envelope, flow: int) -> None:
        """Record that a message has arrived over a shortcut."""
        if self._network.recorder is not None:
            self._trace_envelope(self._network.recorder, self.port.host, "deliver", envelope, flow)

    def _arrive_with_hooks(self, envelope: Envelope, flow: int = 0) -> None:
        if not self._absent(envelope, flow, self._arrive_with_hooks):
            self._pass_hooks("arrived", self._deliver_to_host, envelope, flow, [])

    def _pass_hooks(
        self, stage: str, go_on: _Step, envelope: Envelope, flow: int, asked: list[Hook]
    ) -> None:
        hooks = self._network.on_send if stage == "sent" else self._network.on_deliver
        verdict = ask_hooks(hooks, envelope, asked)
        if verdict is Verdict.PASS:
            go_on(envelope, flow)
        elif verdict is Verdict.DROP:
            self._drop_envelope("dropped", envelope, flow)
        else:
            resume = partial(self._pass_hooks, stage, go_on, envelope, flow, asked)
            self._network.hold(envelope, stage, self.link, resume)

    def _deliver_to_host(self, envelope: Envelope, flow: int) -> None:
        # Asked again: a hook may have crashed or paused the host meanwhile.
        if self._absent(envelope, flow, self._deliver_to_host):
            return
        network, scheduler, port = self._network, self._scheduler, self.port
        assert port.deliver is not None, f"{port.name} was asked whether it listens"
        network.digest.add(
            scheduler.now_ns,
            scheduler.sequence,
            envelope.source,
            envelope.target,
            envelope.payload,
            brief=True,
        )
        if network.recorder is not None:
            self._trace_envelope(network.recorder, port.host, "deliver", envelope, flow)
        port.received += 1
        port.deliver(envelope)
        for hook in tuple(network.on_delivered):
            hook(envelope)

    def _absent(self, envelope: Envelope, flow: int, again: _Step) -> bool:
        """Lose the message if nothing listens; keep it for ``again`` if the host is paused."""
        port = self.port
        if port.deliver is None:
            self._drop_envelope(port.absence, envelope, flow)
            if port.refuse is not None:
                port.refuse(envelope)
            return True
        if port.host is not None and (port.host.paused or port.backlog):
            is_new = again != self._deliver_to_host
            port.keep(port.host, partial(again, envelope, flow), is_new=is_new)
            return True
        return False

    def _drop_envelope(self, reason: str, envelope: Envelope, flow: int) -> None:
        self.link.lose(reason)
        self.trace_loss(reason, envelope, flow)

    def trace_loss(self, reason: str, envelope: Envelope, flow: int) -> None:
        """Record that a message will never arrive."""
        recorder = self._network.recorder
        if recorder is not None:
            self._trace_envelope(recorder, self._source.host, "lost", envelope, flow, reason=reason)

    def _trace_envelope(
        self,
        recorder: Recorder,
        host: NetworkHost | None,
        kind: str,
        envelope: Envelope,
        flow: int,
        **more: Value,
    ) -> None:
        if host is None or not recorder.wants(kind, Level.DETAIL):
            return
        describe = self._network.describe
        recorder.record(
            host,
            envelope.target.name if kind == "deliver" else envelope.source.name,
            kind,
            Level.DETAIL,
            flow=flow,
            source=str(envelope.source),
            target=str(envelope.target),
            kind=int(envelope.kind),
            id=envelope.id,
            size=len(envelope.payload),
            message=describe(envelope.payload) if describe and envelope.payload else "",
            **more,
        )


class SimNetwork(MessageHooks):
    """The network of one simulated world.

    Args:
        scheduler: the kernel.
        seed: the seed of the world; keys all chance.
        latency_of: the latency between two hosts.
        digest: takes every delivery into account.
        recorder: records every message; may be None.
        timing: the kernel's; ideal by default.

    Attributes:
        rules: the rules of the links, by which faults affect messages.
        flows: if set before the first host is added, messages travel as over TCP.
        describe: names a payload in the trace.
        tcp: the streams of bytes of this world, and the names of its hosts.
    """

    def __init__(
        self,
        scheduler: EventScheduler,
        seed: int,
        *,
        latency_of: LatencyOf | None = None,
        digest: Digest | None = None,
        recorder: Recorder | None = None,
        timing: Timing | None = None,
    ) -> None:
        super().__init__(lambda: scheduler.now_ns)
        self.scheduler = scheduler
        self.rules = LinkRules(seed, latency_of, timing)
        self.rules.on_change.append(self.release_clogged)
        self.digest = digest or Digest()
        self.tcp = TcpNetwork(scheduler, self.rules, self.digest)
        self.recorder = recorder
        self.describe: Callable[[bytes], str] | None = None
        self._ports: dict[str, Port] = {}
        self.flows: MessageFlows | None = None
        self._traced = 0

    def transport(self, host: NetworkHost) -> SimTransport:
        """Return a transport for one life of a host."""
        port = self.port(host.name)
        if port.host is not host:
            port.host = host
            host.on_crash.append(port.forget)
            host.on_crash.append(partial(self._close_flows, host.name))
        return SimTransport(self, port)

    def _close_flows(self, host: str) -> None:
        if self.flows is not None:
            self.flows.close(host)

    def streams(self, host: NetworkHost) -> SimStreamNetwork:
        """Return a host's network for byte streams; its `stack` must be notified of crashes."""
        return SimStreamNetwork(self.tcp.add(host))

    def port(self, name: str) -> Port:
        """Return the port of a host, even if there is no such host."""
        port = self._ports.get(name)
        if port is None:
            # Messages may be sent to a host that is added only later.
            port = self._ports[name] = Port(name)
        return port

    def next_flow(self) -> int:
        """Return a number that names a message in the trace, from its sending to its end."""
        self._traced += 1
        return self._traced


class SimTransport:
    """Carries the envelopes of one life of a simulated host; see `SimNetwork.transport`."""

    def __init__(self, network: SimNetwork, port: Port) -> None:
        self._network = network
        self._port = port
        self._scheduler = network.scheduler
        self._call_at = network.scheduler.call_at
        self._deliver: Deliver | None = None
        self._closed = False
        self._routes: dict[str, Route] = {}
        self._open_routes = self._routes  # none after closing, so that `send` needs no other check
        self._dropped: Counter[str] = Counter()

    async def start(self, deliver: Deliver, nursery: Nursery) -> None:
        """Begin to listen; ``nursery`` is not needed, because the kernel delivers messages."""
        del nursery
        self._deliver = self._port.deliver = deliver

    def send(self, envelope: Envelope) -> None:
        """Queue an envelope for delivery."""
        route = self._open_routes.get(envelope.target.host)
        if route is None:
            if self._closed:
                self._dropped["closed"] += 1
                return
            route = self._open_route(envelope.target.host)
        route.sent += 1
        kind = envelope.kind
        if kind <= _REQUEST:  # answers and events are limited by what was asked for
            turn = self._scheduler.now_ns + self._scheduler.steps
            if turn != route.turn:
                route.turn = turn
            elif not route.has_room(envelope):
                return
        link = route.link
        network = self._network
        is_within_host = link.timing and route.port is self._port
        host = route.port.host
        is_troubled = link.rules or link.flows or route.back.rules or (host and host.paused)
        if is_troubled or is_within_host or network.on_send or network.recorder is not None:
            route.send(envelope)
            return
        self._call_at(link.arrival_ns(self._scheduler.now_ns, kind), route.arrive, envelope)

    def watch_lives(self, tell: LifeOver) -> None:
        """Do nothing: simulated hosts go down like those that lose power, without notice."""

    def statistics(self) -> dict[str, int]:
        """Return counters: ``sent``, ``received``, ``dropped: <reason>``.

        Losses and received messages are counted over all lives of the host.
        """
        dropped = Counter(self._dropped)
        for route in self._routes.values():
            dropped.update(route.link.lost)
        return {
            "sent": sum(route.sent for route in self._routes.values()),
            "received": self._port.received,
            **{f"dropped: {reason}": count for reason, count in sorted(dropped.items())},
        }

    async def aclose(self, *, drain_seconds: float = 0.0) -> None:
        """Stop listening; sent envelopes are already in transit."""
        del drain_seconds
        self._closed = True
        self._open_routes = {}
        # The host's next life may be listening already.
        if self._port.deliver is self._deliver:
            self._port.deliver = None

    def _open_route(self, target: str) -> Route:
        network = self._network
        host = target if target in network._ports else network.tcp.names.host(target)
        link = network.rules.link(self._port.name, host)
        route = self._routes[target] = Route(network, link, self._port, network.port(host))
        return route
