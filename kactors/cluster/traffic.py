"""Clients that call a Service regularly, and the record of their calls.

Each client is an actor on a node, or outside of the cluster. It calls a Service by name at a
constant rate, even while earlier calls have no response yet. Each call looks up the name at
CoreDNS, connects through the table of the client's node and the network, and reaches the container
that listens there. The record of calls has a limited size, however long the run.
"""

from collections import deque
from collections.abc import Callable
from enum import Enum
from heapq import heappop, heappush
from itertools import count
from math import inf
from typing import Final

import attrs

from kactors.actors import Actor, RequestError
from kactors.actors.supervision import above
from kactors.api.names import is_ip
from kactors.cluster.addresses import DNS_IP
from kactors.interpreter import classes
from kactors.node.errors import (
    ConnectionRefused,
    ConnectionTimedOut,
    LookupFailed,
    NoSuchName,
    ProbeErrored,
)
from kactors.runtime import Event, current_time, move_on_after, sleep
from kactors.wire import evolve
lazy from kactors.node.dns.resolver import Dialer, ResolvConf
lazy from kactors.node.ingress.controller import Fetch
lazy from kactors.node.machine import Life, NodeMachine
lazy from kactors.node.program_routes import NodeRouter
lazy from kactors.node.proxy.dataplane import Attempt, Connection, DataPlane, Underlay
lazy from kactors.node.runtime.port_probes import probe_port
lazy from kactors.transport.streams import network_of
lazy from kactors.transport.streams.sim.network import SimStreamNetwork


@classes.frozen
class Gap:
    """The longest time during which one client received no answer.

    Attributes:
        seconds: the seconds from the beginning of its first call without an answer to the next
            answer. If
            every call was answered, the longest that one took.
        begin_s: when that first call began.
    """

    seconds: float = 0.0
    source: str = ""
    begin_s: float = 0.0


class GapMeter:
    """Measures the longest time without an answer.

    Args:
        pause_s: the time without calls after which a client counts as stopped, which ends its gap.

    Attributes:
        longest: the longest gap so far.
        unanswered: the number of unanswered calls of each client, by its name.
    """

    def __init__(self, pause_s: float = inf) -> None:
        self.longest = Gap()
        self.unanswered: dict[str, int] = {}
        self._pause_s = pause_s
        self._open: dict[str, float] = {}
        self._latest: dict[str, float] = {}

    def add(self, source: str, begin_s: float, end_s: float, *, answered: bool) -> None:
        """Add a call; the calls of one client must be added in the order of their start."""
        if begin_s - self._latest.get(source, begin_s) > self._pause_s:
            self._open.pop(source, None)
        self._latest[source] = end_s
        if answered:
            since_s = self._open.pop(source, begin_s)
        else:
            since_s = self._open.setdefault(source, begin_s)
            self.unanswered[source] = self.unanswered.get(source, 0) + 1
        if end_s - since_s > self.longest.seconds:
            self.longest = Gap(end_s - since_s, source, since_s)


_WINDOW_SECONDS: Final = 10.0
_LULL_PERIODS: Final = 10


class CallOutcome(Enum):
    """The outcome of a call."""

    SERVED = "served"
    MISROUTED = "misrouted"
    """Answered by an unrelated pod, which has inherited the address of an endpoint."""
    REFUSED = "refused"
    TIMED_OUT = "timed out"
    NO_SUCH_HOST = "no such host"
    LOOKUP_FAILED = "lookup failed"
    """No DNS server has answered."""
    FAILED = "failed"
    """The pod has accepted the connection, but not answered its HTTP request successfully."""


def service_named(name: str, namespace: str = "default") -> str:
    """Return ``namespace/name`` of the Service that a client calls; empty for an address."""
    if not is_ip(name.strip("[]")):  # which returns the objections
        return ""
    service, _, rest = name.partition(".")
    return f"{rest.partition('.')[0] or namespace}/{service}"


@classes.frozen(kw_only=True)
class TrafficTarget:
    """The Service that clients call, with the period and the timeout of the calls.

    Attributes:
        name: the name as a program would use it: ``web``, ``web.default``, in full with a dot at
            its end;
            or an address.
        port: the port to call.
        protocol: TCP, UDP or SCTP.
        period_seconds: the mean time between two calls of each client; it varies by up to 50%.
        timeout_seconds: the timeout of one call, from looking up the name until it is answered.
        namespace: the namespace of the clients, in which short names are resolved first.
        from_pods: a prefix of ``namespace/name``: the node's pods that match it take turns as the
            client. If it is empty, the nodes themselves call.
        host: the host of an HTTP request, if the name or address is that of an Ingress controller.
        page: the path of an HTTP GET that the pod has to answer; without it none is sent.
        keep_alive: whether the connection of a served call is used again, if it has no page.
    """

    name: str
    port: int = 80
    protocol: str = "TCP"
    period_seconds: float = attrs.field(default=1.0, validator=above(0))
    timeout_seconds: float = attrs.field(default=2.0, validator=above(0))
    namespace: str = "default"
    from_pods: str = ""
    host: str = ""
    path: str = "/"
    page: str = ""
    keep_alive: bool = False

    def __attrs_post_init__(self) -> None:
        if self.keep_alive and (self.protocol != "TCP" or self.host or self.page):
            raise ValueError(
                "only TCP calls without a path or an HTTP host can be kept alive: leave out "
                "keep_alive"
            )


@classes.frozen
class Call:
    """The record of one call: its time, its end and its outcome.

    Attributes:
        began_s: true time, in seconds.
        seconds: the seconds that it took.
        source: the node, or the pod as ``namespace/name``.
        name: the name that was called.
        service: ``namespace/name``, if it went through a Service's address.
        pod: ``namespace/name`` of the pod that answered; empty if none did.
        attempt: its route, and what has stopped it.
    """

    began_s: float
    seconds: float
    source: str
    name: str
    outcome: CallOutcome
    service: str = ""
    pod: str = ""
    pod_uid: str = ""
    node: str = ""
    attempt: "Attempt | None" = None


@classes.define
class Window:
    """The number of calls that began within ten seconds, by outcome."""

    began_s: float
    counts: dict[CallOutcome, int] = attrs.field(factory=dict)


type Behind = Callable[[Connection], bool]
"""Tells whether the answering pod is really behind the called Service."""


class Traffic:
    """The record of all calls to one Service.

    Args:
        now: returns the true time in seconds.
        keep: the number of recent calls, and of recent failures, to keep.

    Attributes:
        counts: calls, by outcome.
        served_by: calls that were served, by the uid of the pod; of the latest pods.
        failures: the latest calls that were not served.
        windows: counts for each ten seconds of the run, of the latest ``keep``.
        seconds: the seconds that all calls took together.
        slowest: seconds that the slowest served call took.
        stopped: clients make no further calls.
        lull: if there is one, clients make only a tenth of their calls until it is set.
    """

    def __init__(
        self, target: TrafficTarget, now: Callable[[], float], behind: Behind, keep: int = 10_000
    ) -> None:
        self.target = target
        self.now = now
        self.behind = behind
        self.counts: dict[CallOutcome, int] = dict.fromkeys(CallOutcome, 0)
        self.served_by: dict[str, int] = {}
        self.failures: deque[Call] = deque(maxlen=keep)
        self.latest: deque[Call] = deque(maxlen=keep)
        self.windows: deque[Window] = deque(maxlen=keep)
        self.seconds = 0.0
        self.slowest = 0.0
        self.stopped = False
        self.lull: Event | None = None
        self._keep = keep
        self._joint: Traffic | None = None
        self._begun: dict[int, float] = {}
        self._tickets = count()
        # Between two calls of a client there is at most one and a half of the period.
        self._gaps = GapMeter(inf if target.from_pods else 2 * target.period_seconds)
        self._undecided: list[tuple[float, int, Call]] = []

    @property
    def calls(self) -> int:
        """The number of finished calls."""
        return sum(self.counts.values())

    def stop(self) -> None:
        """Stop the calls of all clients permanently."""
        self.stopped = True

    def begin(self) -> int:
        """Record the start of a call; return the ticket for `end`."""
        ticket = next(self._tickets)
        self._begun[ticket] = self.now()
        return ticket

    def end(self, ticket: int) -> None:
        """Record the end of a call, even if it was lost with its host."""
        self._begun.pop(ticket, None)

    @property
    def decided_s(self) -> float:
        """The true time up to which the outcomes of all calls are known.

        Of calls that began later, only the fast ones are recorded, which would distort the result.
        """
        now_s = self.now()
        oldest_s = next(iter(self._begun.values()), now_s)
        return max(oldest_s, now_s - self.target.timeout_seconds)  # a paused host's take longer

    def record(self, call: Call) -> None:
        """Record a finished call."""
        if self._joint is not None:
            self._joint.record(call)
        self.counts[call.outcome] += 1
        self.seconds += call.seconds
        self.latest.append(call)
        heappush(self._undecided, (call.began_s, self.calls, call))
        self._measure(self.decided_s)
        window = self._window(call.began_s)
        window.counts[call.outcome] = window.counts.get(call.outcome, 0) + 1
        if call.outcome is not CallOutcome.SERVED:
            self.failures.append(call)
            return
        self.slowest = max(self.slowest, call.seconds)
        self.served_by[call.pod_uid] = self.served_by.pop(call.pod_uid, 0) + 1
        if len(self.served_by) > self._keep:
            del self.served_by[next(iter(self.served_by))]

    def gaps(self) -> GapMeter:
        """Return the longest gap, and the clients without answers."""
        self._measure(inf)
        return self._gaps

    def _measure(self, until_s: float) -> None:
        """Add the calls that began before ``until_s`` to the measurement."""
        while self._undecided and self._undecided[0][0] <= until_s:
            _, _, call = heappop(self._undecided)
            served = call.outcome is CallOutcome.SERVED
            self._gaps.add(call.source, call.began_s, call.began_s + call.seconds, answered=served)

    def _window(self, began_s: float) -> Window:
        """Return the ten-second window of a time; the oldest one if it was dropped."""
        start = began_s - began_s % _WINDOW_SECONDS
        later = 0
        for window in reversed(self.windows):
            if window.began_s == start:
                return window
            if window.began_s < start:
                break
            later += 1
        if later == self._keep:
            return self.windows[0]
        if len(self.windows) == self._keep:
            self.windows.popleft()
        self.windows.insert(len(self.windows) - later, window := Window(start))
        return window


class JointTraffic(Traffic):
    """The common record of several groups of clients that call one Service in different ways."""

    def __init__(self, *parts: Traffic) -> None:
        slowest = max(parts, key=lambda part: part.target.timeout_seconds)
        super().__init__(slowest.target, slowest.now, slowest.behind)
        self._parts = parts
        for part in parts:
            part._joint = self

    def stop(self) -> None:
        """See `Traffic.stop`."""
        super().stop()
        for part in self._parts:
            part.stop()

    @property
    def decided_s(self) -> float:
        """See `Traffic.decided_s`."""
        return min(part.decided_s for part in self._parts)

    def gaps(self) -> GapMeter:
        """See `Traffic.gaps`; an answer to one group does not end the gap of another."""
        joint = super().gaps()
        gaps = (part.gaps().longest for part in self._parts)
        joint.longest = max(gaps, key=lambda gap: gap.seconds)
        return joint


class TrafficClient(Actor):
    """Calls a Service regularly from one host.

    Args:
        traffic: the record, with the Service to call.
        underlay: the routes between nodes.
        dns_server: the address of the DNS Service.
        public_address: for a client outside, returns the address of a Service's load balancer.
    """

    def __init__(
        self,
        traffic: Traffic,
        node: str,
        machine: NodeMachine,
        underlay: Underlay,
        dns_server: str = DNS_IP,
        public_address: Callable[[str], str] | None = None,
    ) -> None:
        self._public_address = public_address
        self._traffic = traffic
        self._node = node
        self._machine = machine
        self._underlay = underlay
        self._conf = ResolvConf.cluster_first(dns_server, traffic.target.namespace)
        self._turn = 0
        #: The connections that are kept alive and not in use, by the client's address. Each has
        #: the node that received its first packet.
        self._idle: dict[str, list[tuple[Connection, str]]] = {}
        self._life: Life

    async def on_start(self) -> None:
        """Start the calls."""
        self._life = self._machine.enter(self.host)
        self._chance = self.random("calls")
        self._plane = DataPlane(
            node=self._node,
            node_ip=self._machine.node_ip,
            second_ip="".join(self._machine.node_ips[1:]),
            life=self._life,
            requester=self,
            underlay=self._underlay,
            random=self.random("endpoints"),
        )
        self.start_soon(self._keep_calling, name="traffic")

    async def _keep_calling(self) -> None:
        period = self._traffic.target.period_seconds
        await sleep(period * self._chance.random())
        while not self._traffic.stopped:
            source = self._next_source()
            if source is not None:
                self.start_soon(self._call, *source, name="call")
            pause = period * (0.5 + self._chance.random())
            if (lull := self._traffic.lull) is not None:
                with move_on_after(_LULL_PERIODS * pause):
                    await lull.wait()
                pause = period * self._chance.random()  # or all clients would resume in step
            await sleep(pause)

    def _next_source(self) -> tuple[str, str] | None:
        """Return the next client and its address; ``None`` if there is none."""
        prefix = self._traffic.target.from_pods
        if not prefix:
            return self._node, self._machine.node_ip
        callers = [
            (name, sandbox.ip)
            for sandbox in self._life.runtime.sandboxes()
            if sandbox.ready and (name := f"{sandbox.namespace}/{sandbox.name}").startswith(prefix)
        ]
        self._turn += 1
        return callers[self._turn % len(callers)] if callers else None

    async def _call(self, source: str, ip: str) -> None:
        """Call the target once, and record the outcome."""
        traffic, target = self._traffic, self._traffic.target
        began, began_s = current_time(), traffic.now()
        outcome, connection = CallOutcome.TIMED_OUT, None
        dialer = Dialer(self._plane, self, self._conf, self._chance, ip)
        ticket = traffic.begin()
        try:
            with move_on_after(target.timeout_seconds):
                outcome, connection = await self._connect_once(dialer, target, ip)
        finally:
            traffic.end(ticket)
        if target.keep_alive and connection is not None and outcome is CallOutcome.SERVED:
            self._idle.setdefault(ip, []).append((connection, dialer.attempt.host))
        took_s, attempt = current_time() - began, dialer.attempt
        answered = ("", "", "", "")
        if connection is not None:
            end = connection.end
            answered = (connection.service, f"{end.namespace}/{end.pod}", end.pod_uid, end.node)
        traffic.record(Call(began_s, took_s, source, target.name, outcome, *answered, attempt))

    async def _connect_once(
        self, dialer: Dialer, target: TrafficTarget, ip: str
    ) -> tuple[CallOutcome, Connection | None]:
        try:
            kept = await self._kept_connection(dialer, target, ip) if target.keep_alive else None
            connection = kept or await self._new_connection(dialer, target)
        except NoSuchName:
            return CallOutcome.NO_SUCH_HOST, None
        except LookupFailed:
            return CallOutcome.LOOKUP_FAILED, None
        except ConnectionRefused:
            return CallOutcome.REFUSED, None
        except ConnectionTimedOut:
            return CallOutcome.TIMED_OUT, None
        if target.host:
            return await self._fetch(connection, target)
        astray = not kept and not self._traffic.behind(connection)
        if target.page and not astray:
            dialer.attempt.problem = await self._get(connection, target, ip)
            if dialer.attempt.problem:
                return CallOutcome.FAILED, connection
        return (CallOutcome.MISROUTED if astray else CallOutcome.SERVED), connection

    async def _new_connection(self, dialer: Dialer, target: TrafficTarget) -> Connection:
        """Connect to the target; from outside of the cluster, through its load balancer."""
        name, service = target.name, ""
        if self._public_address and (service := service_named(name, target.namespace)):
            name = self._public_address(service)
            if not name:
                raise NoSuchName(f"{service} has no load balancer")
        connection = await dialer.connect(
            name, target.port, protocol=target.protocol, seconds=target.timeout_seconds
        )
        return attrs.evolve(connection, service=service) if service else connection

    async def _kept_connection(
        self, dialer: Dialer, target: TrafficTarget, ip: str
    ) -> Connection | None:
        """Return the idle connection that was used last, of those that are still open."""
        while idle := self._idle.get(ip):
            connection, entry = idle.pop()
            if entry != connection.end.node:
                # That node forwards every packet, so the call times out unless it answers.
                first_hop = attrs.evolve(connection, end=evolve(connection.end, node=entry))
                await self._plane.is_open(first_hop, ip, target.timeout_seconds, dialer.attempt)
            if await self._plane.is_open(connection, ip, target.timeout_seconds, dialer.attempt):
                dialer.attempt.host = entry
                return connection
        return None

    async def _get(self, connection: Connection, target: TrafficTarget, ip: str) -> str:
        """Request the page from the pod that has answered; return the problem, if there is one."""
        headers = [
            {"name": "Host", "value": target.name},
            {"name": "User-Agent", "value": "kactors"},
        ]
        request = {
            "httpGet": {"port": connection.port, "path": target.page, "httpHeaders": headers}
        }
        network, seconds = network_of(self.host), target.timeout_seconds
        if isinstance(network, SimStreamNetwork):
            # NetworkPolicies have to see the calling pod, and not its node.
            pod, networks = self._life.runtime.sandbox_at(ip), self._life.runtime.networks
            network = SimStreamNetwork(networks.target(pod) if pod else network.stack)
            # A load balancer or a node port would choose another pod for a second connection.
            router = network.stack.network.stack(connection.end.node).router
            if isinstance(router, NodeRouter) and (route := router.route_to(connection.end)):
                network.routes[connection.ip, connection.port] = route
        try:
            problem = await probe_port(network, connection.ip, (), request, seconds, body_max=inf)
        except ProbeErrored as error:
            return str(error)
        return problem.removeprefix("HTTP probe failed with ")

    async def _fetch(
        self, connection: Connection, target: TrafficTarget
    ) -> tuple[CallOutcome, Connection | None]:
        """Send a request to an Ingress controller; return the outcome and the connection."""
        program, seconds = connection.end.program, target.timeout_seconds
        if program is None:
            return CallOutcome.MISROUTED, connection
        try:
            asked = Fetch(target.host, target.path, seconds)
            answer = await self.request(program, asked, timeout=seconds)
        except RequestError:
            return CallOutcome.TIMED_OUT, None
        if (end := answer.end) is None:
            return CallOutcome.REFUSED, None
        reached = Connection(answer.ip, answer.port, answer.service, end, meant_uid=end.meant_uid)
        return (
            CallOutcome.SERVED if self._traffic.behind(reached) else CallOutcome.MISROUTED
        ), reached
