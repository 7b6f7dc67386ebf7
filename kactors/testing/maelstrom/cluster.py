"""The simulated cluster of a test, with each node, client and service on its own host."""

from __future__ import annotations

import time  # noqa: TID251 - without the tracer, processes need real time to pass
from collections import deque
from functools import partial
from typing import Final

from kactors.actors import Address, World
from kactors.evidence.acceptance import Acceptance
from kactors.evidence.notice import Notice
from kactors.faults.vocabulary import add_roles, damaged_hosts
from kactors.runtime import Event
from kactors.testing.maelstrom.clients import Clients
from kactors.testing.maelstrom.nemesis import draw_faults
from kactors.testing.maelstrom.node import Node
from kactors.testing.maelstrom.process import (
    NodeProcess,
    RealTimeProcess,
    TracedProcess,
    why_no_tracer,
)
from kactors.testing.maelstrom.services import SERVICES, ServiceActor
from kactors.transport.latency import Constant, Exponential, Latency, Uniform
from kactors.transport.link import LinkRule
lazy from kactors.faults.injector import Injector
lazy from kactors.testing.maelstrom.settings import Settings
lazy from kactors.testing.maelstrom.workloads.workload import Workload

_CLIENTS: Final = "clients"
_ACTOR: Final = "maelstrom"
#: Minimum latency of messages, so that they have an order.
_LEAST_S: Final = 0.000_01
#: Messages for each node by which the leader is guessed.
_RECENT: Final = 4


class Cluster:
    """The actors of one test.

    Args:
        workload: the operations of the clients.

    Attributes:
        starter: the client that initialises them.
        ready: set once all have answered.
        failures: the first failure of a node with each id.
        ended_early: whether one of them has ended the run.
        exited: the nodes whose process has ended by itself.
        over: whether the run has ended.
        injector: counts the faults, once they have begun.
        between_nodes: the number of messages between nodes.
        have_talked: whether a node has sent a message to another one.
        served_ns: the true times at which operations of clients have succeeded.
        real_time: whether the tracer is unavailable, so that programs have the machine's clocks.
    """

    starter: Final = "c0"

    def __init__(self, settings: Settings, workload: Workload) -> None:
        self.nodes = settings.nodes
        self.failures: dict[str, Notice] = {}
        self.ended_early = False
        self.exited: set[str] = set()
        self.over = False
        self.injector: Injector | None = None
        self.between_nodes = 0
        self.have_talked = False
        self.served_ns: list[int] = []
        self._senders: deque[str] = deque(maxlen=_RECENT * len(self.nodes))
        self.real_time = bool(why_no_tracer())
        self._settings = settings
        self._waiting = set(self.nodes)
        self._real_start = time.monotonic()
        self.world = World(settings.seed, timing=settings.timing, latency_of=self._latency_of)
        if settings.latency_ms and settings.latency_dist != "constant":
            # Maelstrom's network is unordered: a message does not wait for a slower, earlier one.
            hosts = (*self.nodes, *SERVICES)
            self.world.network.rules.set(_ACTOR, hosts, hosts, LinkRule(reorder=1.0, spread=0.0))
        self.ready = Event()
        self.processes: list[NodeProcess] = []
        process_type = RealTimeProcess if self.real_time else TracedProcess
        for name in self.nodes:
            host = self.world.add_host(name)
            machine = self.world.simulation.hosts[name]
            process = process_type(machine, settings.command, settings.folder / name)
            self.processes.append(process)
            host.deploy(partial(Node, self, process), _ACTOR)
        for name, make in SERVICES.items():
            self.world.add_host(name).deploy(partial(ServiceActor, make), _ACTOR)
        self.clients = Clients(self, workload, settings)
        self.world.add_host(_CLIENTS).deploy(lambda: self.clients, _ACTOR)
        add_roles(self.world.roles, self.nodes, leader=self._leader, last_acknowledger=self._last)

    def run(self) -> None:
        """Run until the end of the test, or until a node fails."""
        limit = self._settings.time_limit + 120.0
        events = 0
        while not self.world.run_until(self._is_over, timeout=limit):
            if events == len(self.clients.history):  # long logs take long to read
                text = f"the clients have done nothing for {limit:g} s of virtual time"
                self.fail(Notice("clients-stalled", text))
            events = len(self.clients.history)

    def close(self) -> None:
        """Stop all processes."""
        for process in self.processes:
            process.close()
        self.world.close()

    def address(self, name: str) -> Address | None:
        """Return the actor that handles messages to a node, service or client."""
        if name in self.nodes or name in SERVICES:
            return Address(name, _ACTOR)
        return Address(_CLIENTS, _ACTOR) if name in self.clients.names else None

    def count(self, source: str, target: str) -> None:
        """Count a message of a node."""
        if target in self.nodes:
            self.between_nodes += 1
            self.have_talked |= source != target
            self._senders.append(source)

    def count_success(self) -> None:
        """Record that an operation of a client has succeeded."""
        self.served_ns.append(self.world.simulation.kernel.now_ns)

    def has_broken_disk(self, name: str) -> bool:
        """Return whether a fault has made a node's disk fail, or has damaged its data."""
        spans = () if self.injector is None else self.injector.spans()
        return name in damaged_hosts(span.fault for span in spans)

    def _leader(self) -> str:
        """Return the node that has recently sent most to others; the protocol names no leader."""
        return max(self.nodes, key=self._senders.count)

    def _last(self) -> str:
        """Return the node that has most recently acknowledged an operation."""
        return self.clients.last_acknowledger or self.nodes[0]

    def initialised(self, name: str) -> None:
        """Record that a node has answered its first message."""
        self._waiting.discard(name)
        if not self._waiting:
            self.ready.set()

    def fail(self, finding: Notice, *, can_go_on: bool = False) -> None:
        """Record a failure; it ends the run, unless that can go on and the failure is accepted."""
        if self.ended_early:
            return
        self.failures.setdefault(finding.id, finding)
        if not (can_go_on and Acceptance.of(self._settings.accepted).accepts(finding)):
            self.ended_early = self.over = True

    def end(self) -> None:
        """End the run regularly."""
        self.over = True

    def begin_faults(self) -> None:
        """Start the faults."""
        settings = self._settings
        plan, times = settings.plan, (settings.time_limit, settings.nemesis_interval)
        if plan is None:
            plan = draw_faults(settings.nemesis, self.nodes, settings.seed, *times)
        self.injector = self.world.inject(plan)

    def end_faults(self) -> None:
        """End all faults, and restart all hosts."""
        assert self.injector is not None
        self.injector.heal()

    def _is_over(self) -> bool:
        """Return whether the run has ended; in real time, after the real clock has caught up."""
        if self.real_time:
            time.sleep(max(0.0, self._real_start + self.world.time - time.monotonic()))
        return self.over

    def _latency_of(self, source: str, target: str) -> Latency:
        """Return no latency for clients, because it would hide anomalies."""
        mean = self._settings.latency_ms / 1000
        if _CLIENTS in {source, target} or not mean:
            return Constant(_LEAST_S)
        match self._settings.latency_dist:
            case "uniform":
                return Uniform(_LEAST_S, 2 * mean + _LEAST_S)
            case "exponential":
                return Exponential(mean + _LEAST_S, _LEAST_S)
            case _:
                return Constant(mean)
