"""Faults of links: partitions, and links that delay, lose, repeat or limit messages.

Each consists of rules for links, which `kactors.transport.link` applies. They act on packets. A
message of a plain actor is one packet; in a simulated cluster all but UDP travels as over TCP.
"""

from abc import abstractmethod
from enum import Enum
from typing import ClassVar

import attrs

from kactors.faults.checks import (
    GROUPS,
    HOST,
    HOSTS,
    Field,
    as_tuple,
    check_end_of_link,
    check_flag,
    check_groups,
    check_host,
    check_hosts,
    check_probability,
    check_seconds,
    check_size,
    is_number,
    refuse,
)
from kactors.faults.errors import InvalidFaultError
from kactors.faults.fault import Effect, Fault, kind_of_fault
from kactors.faults.network_fault import DirectedRule, NetworkFault
from kactors.transport.latency import LATENCIES, Latency
from kactors.transport.link import ANY, LinkRule

CUT = LinkRule(cut=True)


def _check_ends(fault: "LinkFault | Reset") -> None:
    """Refuse a single host at both ends; a group at both ends means the links within it."""
    is_group = fault.source == ANY or (isinstance(fault.source, tuple) and len(fault.source) > 1)
    if fault.source == fault.target and not is_group:
        raise InvalidFaultError(
            f"{fault!r}: a host has no link to itself: name two hosts, or list several at both ends"
        )


@attrs.frozen(repr=False)
class LinkFault(NetworkFault):
    """A fault of the links between two hosts, or between one and all.

    Attributes:
        source: a host, several, or ``*`` for every host.
        target: a host, several, or ``*`` for every host.
        one_way: only messages from source to target meet it.
    """

    source: str | tuple[str, ...] = attrs.field(
        converter=as_tuple, validator=check_end_of_link, metadata=HOST
    )
    target: str | tuple[str, ...] = attrs.field(
        converter=as_tuple, validator=check_end_of_link, metadata=HOST
    )
    one_way: bool = attrs.field(default=False, kw_only=True, validator=check_flag)

    def __attrs_post_init__(self) -> None:
        super().__attrs_post_init__()
        _check_ends(self)

    @property
    @abstractmethod
    def rule(self) -> LinkRule:
        """The link rule of the fault."""

    @property
    def rules(self) -> tuple[DirectedRule, ...]:
        """The rule for one direction, or for both."""
        there: DirectedRule = (self.source, self.target, self.rule)
        if self.one_way or self.source == self.target:
            return (there,)
        return (there, (self.target, self.source, self.rule))


@kind_of_fault
@attrs.frozen(repr=False)
class Cut(LinkFault):
    """Two hosts cannot reach each other, in both directions or in one.

    Tests failure detection: which hosts consider which others dead, and why. TCP stalls in both
    directions, and goes on at its next retransmission after the cut, unless it was given up.

    Both hosts keep running, and a sender gets no error: a request across the cut waits for its
    timeout.

    Raises:
        InvalidFaultError: both ends are the same host, or the fault has neither ``end`` nor
            ``forever=True``.

    Example:
        >>> from kactors.actors import DeadlineExceededError, Inspect, World
        >>> from kactors.faults import At, Cut, For
        >>> async def reaches_b(system):
        ...     try:
        ...         await system.ref("b/system").request(Inspect(), timeout=5)
        ...     except DeadlineExceededError:
        ...         return False
        ...     return True
        >>> with World() as world:
        ...     hosts = [world.add_host(name) for name in ("a", "b", "c")]
        ...     injector = world.inject(Cut("a", "b", start=At(0), end=For(60)))
        ...     world.call("a", reaches_b), world.call("c", reaches_b)
        (False, True)
    """

    @property
    def rule(self) -> LinkRule:
        """The link rule of the fault."""
        return CUT


def check_latency(instance: object, field: Field, value: object) -> None:
    """Accept a distribution of latencies."""
    if not isinstance(value, LATENCIES):
        names = ", ".join(kind.__name__ for kind in LATENCIES)
        raise refuse(instance, field, value, f"give a distribution in seconds, one of {names}")


@kind_of_fault
@attrs.frozen(repr=False)
class Delay(LinkFault):
    """Packets between two hosts take longer; a new connection needs a round trip more."""

    latency: Latency = attrs.field(validator=check_latency)

    @property
    def rule(self) -> LinkRule:
        """The link rule of the fault."""
        return LinkRule(latency=self.latency)


@kind_of_fault
@attrs.frozen(repr=False)
class Loss(LinkFault):
    """A share of the packets between two hosts is lost.

    TCP repeats them, so a simulated cluster's requests, watches and calls are late. DNS queries and
    the messages of plain actors are lost. `Drop` loses messages in a cluster, too.
    """

    probability: float = attrs.field(validator=check_probability)

    @property
    def rule(self) -> LinkRule:
        """The link rule of the fault."""
        return LinkRule(loss=self.probability)


@kind_of_fault
@attrs.frozen(repr=False)
class Duplicate(LinkFault):
    """A share of the packets between two hosts arrives twice.

    TCP discards the copies, so only UDP and plain actors see them.

    Attributes:
        probability: the probability of a second copy.
        spread: up to how many seconds later it arrives.
    """

    probability: float = attrs.field(validator=check_probability)
    spread: float = attrs.field(default=0.01, kw_only=True, validator=check_seconds)

    @property
    def rule(self) -> LinkRule:
        """The link rule of the fault."""
        return LinkRule(duplicate=self.probability, spread=self.spread)


@kind_of_fault
@attrs.frozen(repr=False)
class Reorder(LinkFault):
    """A share of the packets between two hosts arrives after later ones.

    TCP restores the order of each connection, so only UDP and plain actors see another.

    Attributes:
        probability: the probability of being overtaken.
        spread: up to how many seconds late such a message is.
    """

    probability: float = attrs.field(validator=check_probability)
    spread: float = attrs.field(default=0.01, kw_only=True, validator=check_seconds)

    @property
    def rule(self) -> LinkRule:
        """The link rule of the fault."""
        return LinkRule(reorder=self.probability, spread=self.spread)


def check_rate(instance: object, field: Field, value: object) -> None:
    """Accept bytes per second above 0."""
    if not is_number(value) or value <= 0:  # type: ignore[operator]  # it is a number
        remedy = "give bytes per second above 0, or cut or clog the link"
        raise refuse(instance, field, value, remedy)


@kind_of_fault
@attrs.frozen(repr=False)
class Throttle(LinkFault):
    """The link between two hosts has a limited bandwidth.

    Attributes:
        bytes_per_second: the capacity of the link.
        backlog_bytes: the maximum size of the queue; further packets are lost.
    """

    bytes_per_second: float = attrs.field(validator=check_rate)
    backlog_bytes: int = attrs.field(default=1 << 24, kw_only=True, validator=check_size)

    @property
    def rule(self) -> LinkRule:
        """The link rule of the fault."""
        return LinkRule(throughput=self.bytes_per_second, backlog_bytes=self.backlog_bytes)


@kind_of_fault
@attrs.frozen(repr=False)
class Clog(LinkFault):
    """Messages between two hosts are delayed until the fault ends.

    Finds programs that act on late, outdated messages.
    """

    @property
    def rule(self) -> LinkRule:
        """The link rule of the fault."""
        return LinkRule(clog=True)


class _Resetting(Effect["Reset"]):
    """Resets the connections that are open."""

    def begin(self) -> bool:
        """Reset them, if there are any."""
        ones, others = (
            self._target.hosts() if end == ANY else (end,) if isinstance(end, str) else end
            for end in (self._fault.source, self._fault.target)
        )
        self._felt = self._target.reset(ones, others)
        return True


@kind_of_fault
@attrs.frozen(repr=False)
class Reset(Fault):
    """The open TCP connections between two hosts are reset, as by a restart of a load balancer.

    Data on their way are lost, and new connections work. In a cluster, watches break, requests
    fail, and kept-alive calls connect again. Plain actors are not affected.

    Attributes:
        source: a host, several, or ``*`` for every host.
        target: a host, several, or ``*`` for every host.
    """

    lasting: ClassVar[bool] = False
    effect = _Resetting

    source: str | tuple[str, ...] = attrs.field(
        converter=as_tuple, validator=check_end_of_link, metadata=HOST
    )
    target: str | tuple[str, ...] = attrs.field(
        converter=as_tuple, validator=check_end_of_link, metadata=HOST
    )

    def __attrs_post_init__(self) -> None:
        super().__attrs_post_init__()
        _check_ends(self)


# -- partitions ----------------------------------------------------------------------------------


class Direction(Enum):
    """The direction in which an isolated host is cut off."""

    BOTH = "both"
    IN = "in"
    OUT = "out"

    def __repr__(self) -> str:
        return f"Direction.{self.name}"


def check_direction(instance: object, field: Field, value: object) -> None:
    """Accept a `Direction`."""
    if not isinstance(value, Direction):
        raise refuse(instance, field, value, "give 'both', 'in' or 'out'")


def to_direction(value: object) -> object:
    """Convert ``in``, ``out`` and ``both``; return other values unchanged."""
    values = {direction.value: direction for direction in Direction}
    return values.get(value, value) if isinstance(value, str) else value


@kind_of_fault
@attrs.frozen(repr=False)
class Isolate(NetworkFault):
    """One host is cut off from all others, in both directions or in one.

    Finds errors of a leader that does not know that it was replaced.
    """

    host: str = attrs.field(validator=check_host, metadata=HOST)
    direction: Direction = attrs.field(
        default=Direction.BOTH, converter=to_direction, validator=check_direction
    )

    @property
    def rules(self) -> tuple[DirectedRule, ...]:
        """The link rules that make up the fault, with their senders and receivers."""
        inwards: DirectedRule = (ANY, self.host, CUT)
        outwards: DirectedRule = (self.host, ANY, CUT)
        match self.direction:
            case Direction.IN:
                return (inwards,)
            case Direction.OUT:
                return (outwards,)
            case Direction.BOTH:
                return (inwards, outwards)


@kind_of_fault
@attrs.frozen(repr=False)
class Partition(NetworkFault):
    """Groups of hosts cannot reach each other; hosts in no group reach all others.

    Attributes:
        groups: the groups of hosts.
        one_way: messages still pass from later groups to earlier ones.
    """

    groups: tuple[tuple[str, ...], ...] = attrs.field(
        converter=as_tuple, validator=check_groups, metadata=GROUPS
    )
    one_way: bool = attrs.field(default=False, kw_only=True, validator=check_flag)

    @property
    def rules(self) -> tuple[DirectedRule, ...]:
        """The link rules that make up the fault, with their senders and receivers."""
        return tuple(
            (source, target, CUT)
            for index, source in enumerate(self.groups)
            for other, target in enumerate(self.groups)
            if index < other or (index > other and not self.one_way)
        )


@kind_of_fault
@attrs.frozen(repr=False)
class Bridge(NetworkFault):
    """Two groups of hosts are connected only through the hosts between them.

    Tests elections in which only the hosts in the middle reach both sides.
    Source: Jepsen, ``nemesis/bridge``.

    Attributes:
        left: hosts of one side.
        bridge: hosts that reach both sides.
        right: hosts of the other side.
    """

    left: tuple[str, ...] = attrs.field(converter=as_tuple, validator=check_hosts, metadata=HOSTS)
    bridge: tuple[str, ...] = attrs.field(converter=as_tuple, validator=check_hosts, metadata=HOSTS)
    right: tuple[str, ...] = attrs.field(converter=as_tuple, validator=check_hosts, metadata=HOSTS)

    def __attrs_post_init__(self) -> None:
        super().__attrs_post_init__()
        names = (*self.left, *self.bridge, *self.right)
        if len(set(names)) != len(names):
            raise InvalidFaultError(f"{self!r}: a host is on both sides: name it only once")

    @property
    def rules(self) -> tuple[DirectedRule, ...]:
        """The link rules that make up the fault, with their senders and receivers."""
        return ((self.left, self.right, CUT), (self.right, self.left, CUT))


@kind_of_fault
@attrs.frozen(repr=False)
class Ring(NetworkFault):
    """Every host is connected to a majority, but no two hosts to the same one.

    The hosts form a ring; each receives messages from its neighbours, up to a bare majority
    including itself. If a symmetric majority is impossible, it also receives from one more host on
    the right. Source: Jepsen, ``nemesis/majorities-ring``.
    """

    members: tuple[str, ...] = attrs.field(
        converter=as_tuple, validator=check_hosts, metadata=HOSTS
    )

    def __attrs_post_init__(self) -> None:
        super().__attrs_post_init__()
        if len(self.members) < 3:
            raise InvalidFaultError(f"{self!r}: a ring needs at least 3 hosts: name more")

    def heard_by(self, member: str) -> tuple[str, ...]:
        """Return the members that a member hears besides itself."""
        count = len(self.members)
        others = count // 2
        own = self.members.index(member)
        offsets = range(-(others // 2), others - others // 2 + 1)
        return tuple(self.members[(own + offset) % count] for offset in offsets if offset)

    @property
    def rules(self) -> tuple[DirectedRule, ...]:
        """The link rules that make up the fault, with their senders and receivers."""
        rules: list[DirectedRule] = []
        for member in self.members:
            heard = (member, *self.heard_by(member))
            deaf_to = tuple(other for other in self.members if other not in heard)
            rules.append((deaf_to, member, CUT))
        return tuple(rules)
