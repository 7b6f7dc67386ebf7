"""The attempts of a sweep's workload and hosts to reach a service, and which have succeeded."""

from __future__ import annotations

import re
from itertools import dropwhile
from typing import Final, NamedTuple

from kactors.console.plain_text import listed
from kactors.faults.points import Operation, Points
from kactors.testing.sweeps.timeline import CLIENT
from kactors.transport.endpoint import join_endpoint
from kactors.transport.envelope import Address, Envelope
from kactors.transport.streams.base import ConnectionRefused
from kactors.transport.streams.sim.ports import is_loopback
lazy from kactors.actors import World
lazy from kactors.transport.streams.sim.endpoint import Endpoint
lazy from kactors.transport.streams.sim.tcp_stack import TcpStack

_STATUS: Final = re.compile(rb"HTTP/1\.\d (?!100)(\d{3})")
_HTTP_ERRORS: Final = 400
_WRITE: Final = re.compile(rb"(POST|PUT|PATCH|DELETE) \S")
#: These redirections ask for the same request at another place, so it has not been carried out.
_ELSEWHERE: Final = (307, 308)
_NOT_FOUND: Final = 404


class _Write(NamedTuple):
    """A request of HTTP whose method writes, with the status of its answer."""

    method: str
    target: str
    status: int

    @property
    def is_accepted(self) -> bool:
        return self.status < _HTTP_ERRORS and self.status not in _ELSEWHERE

    @property
    def deletes_nothing(self) -> bool:
        return self.method == "DELETE" and self.status == _NOT_FOUND


class Attempts:
    """Notes the names, connections, datagrams and actors that the client tries, until `stop`.

    A workload catches the errors that faults cause, and so also those of a wrong address or of a
    broken service. The services' own activity then gives the sweep its points, and every check
    passes.
    """

    def __init__(self, world: World) -> None:
        self._world = world
        self._connections: dict[Endpoint, None] = {}
        self._targets: set[str] = set()
        #: The lowest status of HTTP that each connection has brought.
        self._statuses: dict[Endpoint, int] = {}
        #: The method of the write whose answer each connection waits for.
        self._methods: dict[Endpoint, str] = {}
        self._writes: list[_Write] = []
        self._has_delivered = self._is_stopped = False
        #: Where the client's last datagram has just arrived, and how many were received before.
        self._arrival: tuple[TcpStack, int] | None = None
        Points.of(world).listeners.append(self._note_operation)
        world.network.tcp.on_unknown_name.append(self._note_unknown_name)

    def stop(self) -> None:
        """Ignore what follows, because the check may have other addresses than the workload."""
        self._note_reception()
        self._is_stopped = True

    @property
    def is_idle(self) -> bool:
        """True if the workload has tried nothing, for example because its library refused a URL."""
        return not (self._targets or self._connections or self._has_delivered)

    def unreached(self) -> tuple[str, ...]:
        """Return all that the workload has tried, unless it has reached something."""
        self._note_reception()
        errors = {end: status for end, status in self._statuses.items() if status >= _HTTP_ERRORS}
        if self._has_delivered or any(e.opened and e not in errors for e in self._connections):
            return ()
        if errors:
            answers = (f"{end.target}, which answered {status}" for end, status in errors.items())
            return tuple(sorted(set(answers)))
        return tuple(sorted(self._targets | {end.target for end in self._connections}))

    def refused_writes(self) -> tuple[str, ...]:
        """Describe each method of HTTP that writes, and whose requests were all refused."""
        accepted = {write.method for write in self._writes if write.is_accepted}
        writes = self._writes
        if accepted:  # a workload may begin by deleting what does not exist yet
            writes = list(dropwhile(lambda write: write.deletes_nothing, writes))
        answers: dict[str, set[str]] = {}
        for method, target, status in writes:
            if method not in accepted:
                answers.setdefault(method, set()).add(f"{target} answered {status}")
        return tuple(f"each {method} ({listed(sorted(seen))})" for method, seen in answers.items())

    def _note_unknown_name(self, host: str, name: str) -> None:
        if host == CLIENT and not self._is_stopped:
            self._targets.add(f"the unknown host {name}")

    def _note_operation(self, operation: Operation) -> None:
        kind, host, peer, subject, channel, endpoint = operation
        if self._is_stopped:
            return
        self._note_reception()
        if kind == "delivery" and peer == CLIENT and channel == "udp":
            stack = self._world.network.tcp.stack(host)
            self._arrival = stack, stack.datagrams
        elif kind == "delivery" and endpoint is not None and host == CLIENT != peer:
            if isinstance(subject, bytes) and (line := _STATUS.match(subject)):
                self._note_status(endpoint, int(line[1]))
        elif kind == "delivery" and endpoint is not None and peer == CLIENT:
            self._connections[endpoint.peer] = None  # the setup may have opened it
            if isinstance(subject, bytes) and (line := _WRITE.match(subject)):
                self._methods[endpoint.peer] = line[1].decode()
        elif kind == "delivery" and peer == CLIENT:
            self._has_delivered |= not isinstance(subject, Envelope) or self._exists(subject.target)
        elif kind == "connect" and host == CLIENT:
            endpoints = self._world.network.tcp.stack(CLIENT).endpoints
            self._connections.update((end, None) for end in endpoints if not end.opened)
        elif kind == "send" and host == CLIENT and peer != CLIENT:
            if isinstance(subject, Envelope):
                self._targets.add(f"the actor {subject.target}")
            elif channel == "udp":
                self._targets.add(f"{peer} over UDP")

    def _note_status(self, end: Endpoint, status: int) -> None:
        self._statuses[end] = min(status, self._statuses.get(end, status))
        if method := self._methods.pop(end, ""):
            self._writes.append(_Write(method, end.target, status))

    def _note_reception(self) -> None:
        """Find out whether a socket has taken the datagram, which is known only after its point."""
        if self._arrival is not None:
            (stack, received), self._arrival = self._arrival, None
            self._has_delivered |= stack.datagrams > received

    def _exists(self, actor: Address) -> bool:
        """Return whether a host has an actor, or the parent that starts it on demand."""
        system = self._world.hosts[actor.host].system
        parent = actor.name.rpartition("/")[0]
        return actor.name in system.cells or parent in system.receiver.on_demand


class Refusal(NamedTuple):
    """The connections of a caller to a port of a host, which were all refused.

    Attributes:
        target: the host and the port, as errors name them.
        reason: the state of that host at the last attempt.
    """

    caller: str
    host: str
    port: int
    target: str
    reason: str


class Contacts:
    """Notes which hosts deal with each other, and which are refused, until `stop`.

    A service with a wrong address of its database may still answer some requests, and both its
    attempts and the database's own work are points. So all hosts get faults that test nothing.

    Attributes:
        refusals: after `stop`, those of callers that had no connection to the same target.
        unused_servers: after `stop`, the hosts that listen, but have dealt with nobody.
    """

    def __init__(self, world: World) -> None:
        self.refusals: tuple[Refusal, ...] = ()
        self.unused_servers: tuple[str, ...] = ()
        self._world, self._tcp = world, world.network.tcp
        self._active: set[str] = set()
        self._refused: dict[tuple[str, str], Refusal] = {}
        self._dialed: list[Endpoint] = []
        self._earlier = [end for host in world.hosts for end in self._tcp.stack(host).endpoints]
        Points.of(world).listeners.append(self._note_operation)
        self._tcp.on_failure.append(self._note_failure)

    def stop(self) -> None:
        """Judge what has happened so far, because the check's own contacts get no faults."""
        Points.of(self._world).listeners.remove(self._note_operation)
        self._tcp.on_failure.remove(self._note_failure)
        opened = [end for end in self._dialed if end.opened]
        reached = {_way_of(end) for end in (*self._earlier, *opened) if end.opened}
        self.refusals = tuple(one for way, one in self._refused.items() if way not in reached)
        active = self._active | {side.stack.host_name for end in opened for side in (end, end.peer)}
        self.unused_servers = tuple(
            host
            for host in self._world.hosts
            if host not in active and _listening(self._tcp.stack(host))
        )

    def _note_operation(self, operation: Operation) -> None:
        if operation.kind == "delivery":
            self._active.update((operation.host, operation.peer))
        elif operation.kind == "connect" and operation.endpoint is not None:
            self._dialed.append(operation.endpoint)

    def _note_failure(self, end: Endpoint) -> None:
        if isinstance(end.error, ConnectionRefused):
            caller, side = end.stack.host_name, end.peer
            self._refused[_way_of(end)] = Refusal(
                caller, side.stack.host_name, side.port, end.target, self._state_of(side)
            )

    def _state_of(self, side: Endpoint) -> str:
        """Return what is known about why the server's side of a connection has no listener."""
        server = side.stack
        facts = [f"nothing listens on {server.name}"]
        if addresses := _listening(server):
            facts = [f"{server.name} listens only on {listed(addresses)}"]
        is_local = any(is_loopback(binding.address) for binding in server.ports.at(side.port))
        if is_local and side.peer.stack is not server:
            facts.append("no other host can reach a loopback address")
        host = self._world.hosts.get(server.name)
        for program in host.programs if host else ():
            # A look at `exits` would tell the world that the test has expected them.
            if program.unnoticed is not None:
                facts.append(f"{program.name} has exited with status {program.unnoticed.status}")
        return ", and ".join(facts)


def _way_of(end: Endpoint) -> tuple[str, str]:
    """Return a caller and its target, without the address: ``localhost`` may be ``::1`` first."""
    return end.stack.name, end.target


def _listening(stack: TcpStack) -> list[str]:
    """Return the addresses and ports at which a host accepts connections."""
    bindings = (binding for binding in stack.ports if binding.receiver is not None)
    return [join_endpoint(binding.address or "*", binding.port) for binding in bindings]
