"""The attempts of a sweep's workload to reach a service, and whether any has succeeded."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Final

from kactors.faults.points import Operation, Points
from kactors.testing.sweeps.timeline import CLIENT
from kactors.transport.envelope import Address, Envelope

if TYPE_CHECKING:
    from kactors.actors import World
    from kactors.transport.streams.sim.endpoint import Endpoint
    from kactors.transport.streams.sim.tcp_stack import TcpStack

_STATUS: Final = re.compile(rb"HTTP/1\.\d (?!100)(\d{3})")
_HTTP_ERRORS: Final = 400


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
                status = int(line[1])
                self._statuses[endpoint] = min(status, self._statuses.get(endpoint, status))
        elif kind == "delivery" and endpoint is not None and peer == CLIENT:
            self._connections[endpoint.peer] = None  # the setup may have opened it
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
