"""A live cluster with the interface of a simulated one, for running scenarios.

The runner is ordinary blocking code in a separate thread, while the cluster's clients and the
control over its hosts are trio tasks in the main thread. This module contains all calls between the
two.
"""

from collections.abc import Awaitable, Callable, Iterable
from types import SimpleNamespace
from typing import Any

import attrs
import trio  # noqa: TID251 - live-only module

from kactors.actors.requester import HostRequester
from kactors.actors.world_host import WorldHost
from kactors.api.objects import field
from kactors.client.config import ClientConfig
from kactors.client.rest import Client
from kactors.cluster.addresses import ADMIN_HOST
from kactors.cluster.live.containers.services import loopback_of, port_of
from kactors.cluster.live.control import HostControl
from kactors.cluster.topology import Topology
from kactors.cluster.traffic import Call, CallOutcome, Traffic, TrafficTarget, service_named
from kactors.runtime.clock import NANOSECONDS
from kactors.runtime.live import LiveHost
from kactors.runtime.probes import Probes
from kactors.runtime.sim.unhandled import UnhandledErrors
from kactors.scenario.live.observer import LiveObserver, LiveTruth
from kactors.transport.http.client import ResponseParser
from kactors.transport.http.messages import MalformedMessage, encode_head


class MainThread:
    """Calls functions in trio's thread from other threads; must be created in trio's."""

    def __init__(self) -> None:
        self._token = trio.lowlevel.current_trio_token()

    def call[ResultT](self, function: Callable[..., ResultT], *args: Any) -> ResultT:
        """Call a function in trio's thread; return its result."""
        try:
            trio.lowlevel.current_task()
        except RuntimeError:
            return trio.from_thread.run_sync(function, *args, trio_token=self._token)
        return function(*args)

    def wait[ResultT](self, function: Callable[..., Awaitable[ResultT]], *args: Any) -> ResultT:
        """Run an async function in trio's thread; must be called from another thread."""
        return trio.from_thread.run(function, *args, trio_token=self._token)


@attrs.define(eq=False)
class _Machine:
    """A host, as observers see it."""

    name: str
    zone: str
    control: HostControl
    on_change: list[Callable[[str], None]] = attrs.field(factory=list)

    @property
    def up(self) -> bool:
        return self.control.up(self.name)

    @property
    def paused(self) -> bool:
        return self.control.paused(self.name)


@attrs.define(eq=False)
class _Outside:
    """The administrator's host, whose tasks run in this process."""

    host: LiveHost
    main: MainThread
    zone: str = ""
    up: bool = True
    on_change: list[Callable[[str], None]] = attrs.field(factory=list)

    def spawn(self, function: Any, *args: Any, name: str | None = None) -> None:
        self.main.call(lambda: self.host.spawn(function, *args, name=name))


class _World:
    """The clock of a live cluster, with the interface of a simulated world."""

    def __init__(self, cluster: "LiveCluster", hosts: dict[str, Any], seed: int) -> None:
        self.hosts = {name: SimpleNamespace(machine=machine) for name, machine in hosts.items()}
        self.probes = Probes(seed, buggify=False)
        self.recorder = None
        # Modelled load and simulated connections exist only in simulated clusters.
        self.hardware: dict[str, Any] = {}
        self.network = SimpleNamespace(digest=SimpleNamespace(hexdigest=str, events=0), tcp=None)
        self.simulation = SimpleNamespace(kernel=self, limits_met=(), unhandled=UnhandledErrors())
        self._cluster = cluster

    @property
    def now_ns(self) -> int:
        """The time for all records."""
        return self._cluster.host.clock.monotonic_ns()

    @property
    def time(self) -> float:
        """The time in seconds."""
        return self.now_ns / NANOSECONDS

    def run_for(self, seconds: float) -> None:
        """Wait, and update the observer."""
        self._cluster.main.wait(self._cluster.pass_time, seconds)

    def reseed(self, seed: int) -> None:
        """Do nothing, because real time has no seed."""


class LiveCluster:
    """A live cluster; see `kactors.cluster.simulated.SimulatedCluster`.

    Args:
        outside: a host of this process for clients.
        nursery: runs the callers of Services.

    Attributes:
        host: this process' own.
        main: calls functions in trio's thread.
        truth: the stored objects.
        observer: the observer of the components.
    """

    def __init__(
        self,
        topology: Topology,
        control: HostControl,
        outside: WorldHost,
        config: ClientConfig,
        nursery: trio.Nursery,
        seed: int,
    ) -> None:
        machine: Any = outside.machine
        self.topology = topology
        self.control = control
        self.host: LiveHost = machine
        self.main = MainThread()
        self._outside = outside
        self._config = config
        self._nursery = nursery
        self._next = 0.0
        zones = {name: zone for zone in topology.zones for name in topology.hosts_in(zone)}
        names = (*topology.master_names, *topology.node_names)
        hosts: dict[str, Any] = {name: _Machine(name, zones[name], control) for name in names}
        self.world = _World(self, {**hosts, ADMIN_HOST: _Outside(machine, self.main)}, seed)
        self.truth = LiveTruth(lambda: self.world.now_ns)
        self.observer = LiveObserver(self.truth, machine.clock.monotonic_ns, control.up)
        control.on_change.append(self._on_host_event)

    def _on_host_event(self, host: str, event: str) -> None:
        if event == "crash":
            self.observer.forget(host)
        for listener in self.world.hosts[host].machine.on_change:
            listener(event)

    async def pass_time(self, seconds: float) -> None:
        """Wait until the next update of the observer, and execute it."""
        self._next = max(self._next, trio.current_time() - seconds) + seconds
        await trio.sleep_until(self._next)
        await self.observer.look(self.requester, self.topology.node_names)

    @property
    def requester(self) -> HostRequester:
        """Sends requests from outside of the cluster."""
        return HostRequester(self._outside.system, "scenario")

    def client(self, **config: Any) -> Client:
        """Return a new client with all permissions."""
        return Client.connect(self.requester, attrs.evolve(self._config, **config))

    def add_traffic(self, target: TrafficTarget, hosts: Iterable[str] | None = None) -> Traffic:
        """Start clients that call a Service; return the record of their calls."""
        traffic = Traffic(target, lambda: self.world.time, lambda _: True)
        names = self.topology.node_names if hosts is None else tuple(hosts)
        for name in names:
            self.main.call(self._nursery.start_soon, call_service, traffic, name, self.truth)
        return traffic


async def call_service(traffic: Traffic, source: str, truth: LiveTruth) -> None:
    """Call a Service repeatedly until cancelled.

    Args:
        traffic: the record, with the Service to call.
        source: only labels the calls, which all reach the Service through the first node.
        truth: provides the Service's address.
    """
    async with trio.open_nursery() as nursery:
        while not traffic.stopped:
            nursery.start_soon(_call, traffic, source, truth)
            await trio.sleep(traffic.target.period_seconds)


async def _call(traffic: Traffic, source: str, truth: LiveTruth) -> None:
    """Call the traffic's target once, and record the outcome."""
    target, began_s = traffic.target, traffic.now()
    outcome, ticket = CallOutcome.TIMED_OUT, traffic.begin()
    key = service_named(target.name, target.namespace)
    ip = field(truth.get("services", *key.partition("/")[::2]) or {}, "spec", "clusterIP")
    try:
        with trio.move_on_after(target.timeout_seconds):
            outcome = await _ask(ip, target.port, target.page) if ip else CallOutcome.NO_SUCH_HOST
    finally:
        traffic.end(ticket)
    traffic.record(Call(began_s, traffic.now() - began_s, source, target.name, outcome, key))


async def _ask(ip: str, port: int, page: str) -> CallOutcome:
    """Send one request; return its outcome. Without a page, any answer counts, not only HTTP."""
    request = encode_head(f"GET {page or '/'} HTTP/1.0".encode(), [(b"connection", b"close")])
    response = ResponseParser()
    try:
        async with await trio.open_tcp_stream(loopback_of(ip), port_of(port)) as stream:
            await stream.send_all(request)
            async for data in stream:
                if not page:
                    return CallOutcome.SERVED
                response.feed(bytes(data))
                if response.begun:
                    is_success = 200 <= response.status < 400
                    return CallOutcome.SERVED if is_success else CallOutcome.FAILED
    except MalformedMessage:
        return CallOutcome.FAILED
    except OSError, trio.BrokenResourceError:
        pass
    return CallOutcome.REFUSED
