"""The ways between the hosts of a simulated world, and whether a shortcut may be taken on them."""

from __future__ import annotations

from collections.abc import Collection
from typing import Any, Final, Protocol

from kactors.actors.large_messages import LARGE_LIMITS
from kactors.transport.envelope import Envelope
from kactors.transport.sim import Route, SimNetwork
from kactors.wire import REGISTRY, decode, encode
from kactors.wire.sharing import can_be_shared, is_separate
from kactors.wire.tables import Memo
lazy from kactors.actors.world_host import WorldHost
lazy from kactors.runtime.sim import Simulation

#: A request gets its timers only if it is still unanswered at the end of such an interval.
SWEEP_NS: Final = 200_000_000


#: Whether the objects of a class take shortcuts: never, always, or if their ``body`` is small.
NEVER, ALWAYS, IF_SMALL = range(3)


def _fitness_of(cls: type) -> int:
    if not can_be_shared(cls):
        return NEVER
    if not hasattr(cls, "body"):
        return ALWAYS
    shapes = {field.name: str(field.shape) for field in REGISTRY.layout(cls).fields}
    return IF_SMALL if shapes.get("body") == "bytes" else NEVER  # it enters the digest as bytes


FITNESS: Final = Memo(_fitness_of)


class World(Protocol):
    """The protocol of a world with shortcuts; `kactors.actors.world.World` implements it."""

    simulation: Simulation
    network: SimNetwork
    hosts: dict[str, WorldHost]


class UntimedRequest(Protocol):
    """A request that has no timers yet."""

    def set_timers(self) -> None:
        """Give it its timers, unless it has been answered."""


class Way:
    """The way from one host to another.

    Attributes:
        back: the opposite way.
        world_host: the host at its end.
    """

    __slots__ = ("_kernel", "_network", "back", "link", "machine", "route", "world_host")

    def __init__(self, world: World, source: str, target: str) -> None:
        network = self._network = world.network
        self._kernel = world.simulation.kernel
        self.link = network.rules.link(source, target)
        self.route = Route(network, self.link, network.port(source), network.port(target))
        self.world_host = world.hosts[target]
        self.machine = world.simulation.hosts[target]
        self.back: Way = self

    def is_open(self) -> bool:
        """Return whether neither direction has a rule or a backlog, and the other host listens."""
        return (
            not (self.link.rules or self.back.link.rules or self.link.flows) and self.is_received()
        )

    def is_received(self) -> bool:
        """Return whether a message that arrives now goes straight to the host's actors."""
        network, port = self._network, self.route.port
        if port.deliver is None or self.machine.paused or port.backlog:
            return False
        if network.on_deliver or network.on_send or network.on_delivered:
            return not network.is_hooked(self.link.source, self.link.target)
        return True

    def carry(self, header: Envelope, message: object, arrive: Any, argument: object) -> int:
        """Call ``arrive(argument)`` when a message would arrive; return its number in the trace.

        Args:
            header: the envelope of the message, without a payload.
        """
        link, kernel = self.link, self._kernel
        link.shortcut_ns = arrival_ns = link.arrival_ns(kernel.now_ns, header.kind)
        kernel.call_at(arrival_ns, arrive, argument)
        if self._network.recorder is None:
            return 0
        return self.route.trace_sending(sealed(header, message))

    def hand_over(self, header: Envelope, message: Any, flow: int) -> Any:
        """Record the arrival of a message in the digest and the trace; return it for its receiver.

        Of its content only an object in the field ``body`` enters the digest.
        """
        kernel, network = self._kernel, self._network
        body = getattr(message, "body", b"")
        network.digest.add(
            kernel.now_ns, kernel.sequence, header.source, header.target, body, brief=True
        )
        self.route.port.received += 1
        if flow:
            self.route.trace_delivery(sealed(header, message), flow)
        if is_separate():
            return decode(encode(message, LARGE_LIMITS), None, LARGE_LIMITS)
        return message


def sealed(header: Envelope, message: object) -> Envelope:
    """Return the ordinary envelope of a message."""
    return header._replace(payload=encode(message, LARGE_LIMITS))


class Shortcuts:
    """The shortcuts of one world.

    Args:
        messages: the classes of requests and of requests for streams that may take shortcuts.
            Nobody may change them or their answers, because sender and receiver share them.
            Plain answers and messages that hold records take the ordinary way. Fields are not
            checked, and of their sizes only that of ``body`` is known.

    Attributes:
        recent: the requests since the last sweep, which have no timers.
    """

    def __init__(self, world: World, messages: Collection[type]) -> None:
        self.messages = frozenset(cls for cls in messages if FITNESS[cls] != NEVER)
        self.kernel = world.simulation.kernel
        self.recent: list[UntimedRequest] = []
        self._world = world
        self._ways: dict[str, dict[str, Way]] = {}

    def ways_from(self, source: str) -> dict[str, Way]:
        """Return the ways of a host that were used so far, by target; `way` adds to them."""
        return self._ways.setdefault(source, {})

    def way(self, source: str, target: str) -> Way | None:
        """Return the way between two hosts; None if a name is unknown, or is an alias."""
        way = self.ways_from(source).get(target)
        if way is None and source in self._world.hosts and target in self._world.hosts:
            way = self._ways[source][target] = Way(self._world, source, target)
            if source != target:
                way.back = self.ways_from(target)[source] = Way(self._world, target, source)
                way.back.back = way
        return way

    def start_sweep(self) -> None:
        """Give the requests in `recent` their timers a little later, unless they are answered."""
        self.kernel.call_at(self.kernel.now_ns + SWEEP_NS, self._sweep, None)

    def _sweep(self, _: None) -> None:
        calls, self.recent = self.recent, []
        for call in calls:
            call.set_timers()
