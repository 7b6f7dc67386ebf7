"""Fault plans: what is done to a world in one run, as a value."""

from collections.abc import Iterable, Iterator
from difflib import get_close_matches
from itertools import pairwise
from typing import TYPE_CHECKING, Any

import attrs

from kactors.actors.world import World
from kactors.actors.world_host import zones_of
from kactors.faults.errors import InvalidFaultError, UnknownHostError
from kactors.faults.fault import SYMBOL, Fault
from kactors.faults.when import ActorDied, ActorStarted, At, For, Messages, Point, matches
from kactors.faults.zones import Zones, with_own_names, without_zones
from kactors.interpreter import classes

if TYPE_CHECKING:
    from kactors.actors.live_world import LiveWorld
    from kactors.faults.injector import Injector

_LATER = 1 << 62


def sort_key(fault: Fault) -> tuple[int, str]:
    """Return a key that sorts faults by start time, triggered ones last."""
    return (fault.start.ns if isinstance(fault.start, At) else _LATER, repr(fault))


def _sorted_faults(faults: Any) -> Any:
    listed = tuple(faults)
    for fault in listed:
        if not isinstance(fault, Fault):
            raise InvalidFaultError(f"{fault!r} is not a fault: a plan consists of faults")
    return tuple(sorted(listed, key=sort_key))


@classes.frozen(repr=False)
class FaultPlan:
    """Faults in their canonical order: plans with the same faults are equal.

    A plan does nothing until it is passed to `kactors.actors.World.inject` or to a scenario. Each
    fault is checked when it is created, and raises `InvalidFaultError` if a value is out of range,
    or if it needs an end and has neither ``end`` nor ``forever=True``. The names of hosts are
    checked when the plan is used.

    Example:
        >>> from kactors.faults import At, Crash, Cut, For
        >>> plan = FaultPlan((Crash("b", start=At(2)), Cut("a", "b", start=At(1), end=For(3))))
        >>> plan
        FaultPlan((Cut('a', 'b', start=At(1), end=For(3)), Crash('b', start=At(2))))
        >>> plan.without(0).hosts()
        ('b',)
    """

    faults: tuple[Fault, ...] = attrs.field(default=(), converter=_sorted_faults)

    def __repr__(self) -> str:
        return f"FaultPlan({self.faults!r})" if self.faults else "FaultPlan()"

    def __len__(self) -> int:
        return len(self.faults)

    def __iter__(self) -> Iterator[Fault]:
        return iter(self.faults)

    def __add__(self, other: "FaultPlan") -> "FaultPlan":
        return FaultPlan(self.faults + other.faults)

    def hosts(self) -> tuple[str, ...]:
        """Return the hosts that the faults name, each once, in order of appearance."""
        return tuple(dict.fromkeys(name for fault in self.faults for name in fault.hosts()))

    def injected_into(self, world: "World | LiveWorld") -> "Injector":
        """Inject the faults into a world, with times relative to now.

        Equivalent to `World.inject`, which is easier to read.

        Raises:
            UnknownHostError: the world has no host or role that is named.
        """
        from kactors.faults.injector import Injector
        from kactors.faults.worlds import LiveTarget, SimTarget

        zones = zones_of(world.hosts)
        plan = self
        if isinstance(world, World):
            plan = FaultPlan(
                with_own_names(fault, lambda name: name if name in zones else world.host_name(name))
                for fault in self
            )
        plan.of_hosts(zones).check((*world.hosts, *zones))
        target = SimTarget(world) if isinstance(world, World) else LiveTarget(world)
        injector = Injector(target, plan, recorder=world.recorder)
        injector.start()
        return injector

    def of_hosts(self, zones: Zones) -> "FaultPlan":
        """Return the plan with the hosts of each zone that it names; see `kactors.faults.zones`."""
        return FaultPlan(tuple(part for fault in self for part in without_zones(fault, zones)))

    def without(self, *indices: int) -> "FaultPlan":
        """Return the plan without the faults at these indexes."""
        gone = {range(len(self.faults))[index] for index in indices}
        return FaultPlan(tuple(f for n, f in enumerate(self.faults) if n not in gone))

    def replaced(self, index: int, fault: Fault) -> "FaultPlan":
        """Return the plan with another fault at this index; its order may change."""
        index = range(len(self.faults))[index]
        return FaultPlan((*self.faults[:index], fault, *self.faults[index + 1 :]))

    def parts(self, count: int) -> tuple["FaultPlan", ...]:
        """Split the plan into this many parts of nearly equal size, none of them empty.

        Delta debugging tests each part alone, and then the plan without that part (`complement`).
        """
        count = min(count, len(self.faults))
        edges = [len(self.faults) * n // count for n in range(count + 1)] if count else [0]
        return tuple(FaultPlan(self.faults[begin:end]) for begin, end in pairwise(edges))

    def complement(self, part: "FaultPlan") -> "FaultPlan":
        """Return the plan without the faults of ``part``, each removed once."""
        left = list(self.faults)
        for fault in part.faults:
            left.remove(fault)
        return FaultPlan(tuple(left))

    def milder(self) -> Iterator["FaultPlan"]:
        """Yield plans in which one fault lasts half as long, but at least a second."""
        for index, fault in enumerate(self.faults):
            if isinstance(fault.end, For) and fault.end.seconds > 1:
                shorter = attrs.evolve(fault, end=For(max(1.0, fault.end.seconds / 2)))
                yield self.replaced(index, shorter)

    def check(self, hosts: Iterable[str]) -> None:
        """Raise an error if the plan names a host that is not among these hosts.

        Names such as ``@leader`` are resolved by the world.

        Raises:
            UnknownHostError: it has not; the message names the host, and similar names.
        """
        known = tuple(hosts)
        for index, fault in enumerate(self.faults):
            for name in fault.hosts():
                if not name.startswith(SYMBOL) and name not in known:
                    raise _unknown_host_error(index, fault, name, known)
            for pattern in _address_patterns(fault):
                of_host = pattern.partition("/")[0]
                if not (
                    of_host in fault.named_roles() or any(matches(of_host, one) for one in known)
                ):
                    raise _unknown_host_error(index, fault, pattern, known)

    def to_python(self) -> str:
        """Return the plan as source code, one fault per line."""
        if not self.faults:
            return "FaultPlan()"
        return "\n".join(["FaultPlan((", *(f"    {fault!r}," for fault in self.faults), "))"])


def _address_patterns(fault: Fault) -> Iterator[str]:
    """Yield the patterns for addresses in a fault and in its triggers."""
    parts: list[object] = [getattr(fault, field.name) for field in attrs.fields(type(fault))]
    parts += fault.triggers()
    for part in parts:
        if isinstance(part, Messages):
            yield part.source
            yield part.target
        elif isinstance(part, (ActorStarted, ActorDied)):
            yield part.address
        elif isinstance(part, Point):
            yield part.host
            yield part.peer


def _unknown_host_error(
    index: int, fault: Fault, name: str, known: tuple[str, ...]
) -> UnknownHostError:
    near = get_close_matches(name.partition("/")[0], known, n=3, cutoff=0.5) or known[:10]
    return UnknownHostError(
        f"fault {index}, {fault!r}, names {name!r}, and there is no such host: "
        f"did you mean {' or '.join(map(repr, near)) or 'to add hosts first'}?"
    )
