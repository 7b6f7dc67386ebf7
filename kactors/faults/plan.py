"""A fault plan: the immutable list of the faults to inject into one run.

A *world* is the set of hosts on which a test runs, simulated (`World`) or real (`LiveWorld`). A
*fault*, such as a crash or a cut link, starts at a time (`At`) or on a *trigger*, which is an event
such as a message being sent. It names its targets in one of these ways:

* by the name of a host, or by an alias of that name;
* by a zone, which stands for all hosts in it;
* by a *role* such as ``@leader``, which stands for the host that has it when the fault starts;
* by a pattern for the addresses of actors, ``host/name``, which may have wildcards.

A plan only describes faults; `kactors.faults.injector` applies them. Since it is a plain value, it
can be compared, printed as source code, and *shrunk*: after a failure, a search tries smaller plans
to find the few faults that cause it. `FaultPlan.without`, `FaultPlan.replaced`, `FaultPlan.parts`,
`FaultPlan.complement` and `FaultPlan.milder` return such plans.
"""

from collections.abc import Iterable, Iterator
from difflib import get_close_matches
from itertools import pairwise
from typing import Any

import attrs

from kactors.actors.world_host import zones_of
from kactors.faults.errors import InvalidFaultError, UnknownHostError
from kactors.faults.fault import SYMBOL, Fault
from kactors.faults.when import ActorDied, ActorStarted, At, For, Messages, Point, matches
from kactors.faults.zones import Zones, with_own_names, without_zones
from kactors.interpreter import classes
lazy from kactors.actors.live_world import LiveWorld
lazy from kactors.actors.world import World
lazy from kactors.faults.injector import Injector
lazy from kactors.faults.worlds import LiveTarget, SimTarget

#: The sort position of a fault that starts on a trigger, whose time is not known in advance.
_AFTER_ALL_TIMES_NS = 1 << 62


def sort_key(fault: Fault) -> tuple[int, str]:
    """Return a key that sorts faults by start time, triggered ones last."""
    start_ns = fault.start.ns if isinstance(fault.start, At) else _AFTER_ALL_TIMES_NS
    # The text breaks ties, so that the order in which a user has listed faults does not matter.
    return (start_ns, repr(fault))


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
        zones = zones_of(world.hosts)
        plan = self
        if isinstance(world, World):
            # Hosts of a simulated world may have aliases, and the injector needs their real names.
            def without_alias(name: str) -> str:
                return name if name in zones else world.host_name(name)

            plan = FaultPlan(with_own_names(fault, without_alias) for fault in self)
        # Only the check uses the hosts that the zones have now. The injector gets the zones
        # themselves, because further hosts may join them before a fault starts.
        plan.of_hosts(zones).check((*world.hosts, *zones))
        target = SimTarget(world) if isinstance(world, World) else LiveTarget(world)
        injector = Injector(target, plan, recorder=world.recorder)
        injector.start()
        return injector

    def of_hosts(self, zones: Zones) -> "FaultPlan":
        """Return the plan with each zone replaced by its hosts; see `kactors.faults.zones`."""
        faults: list[Fault] = []
        for fault in self:
            faults += without_zones(fault, zones)  # the crash of a zone is one crash for each host
        return FaultPlan(tuple(faults))

    def without(self, *indices: int) -> "FaultPlan":
        """Return the plan without the faults at these indexes."""
        removed = {self._position(index) for index in indices}
        kept = [fault for index, fault in enumerate(self.faults) if index not in removed]
        return FaultPlan(tuple(kept))

    def replaced(self, index: int, fault: Fault) -> "FaultPlan":
        """Return the plan with another fault at this index; its order may change."""
        index = self._position(index)
        return FaultPlan((*self.faults[:index], fault, *self.faults[index + 1 :]))

    def _position(self, index: int) -> int:
        """Convert a negative index as a list does, and raise `IndexError` if it is out of range."""
        return range(len(self.faults))[index]

    def parts(self, count: int) -> tuple["FaultPlan", ...]:
        """Split the plan into this many parts of nearly equal size, none of them empty.

        Delta debugging tests each part alone, and then the plan without that part (`complement`).
        """
        count = min(count, len(self.faults))
        if count == 0:
            return ()
        edges = [len(self.faults) * number // count for number in range(count + 1)]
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
            UnknownHostError: a host is unknown; the message names it, and similar names.
        """
        known = tuple(hosts)
        for index, fault in enumerate(self.faults):
            for name in fault.hosts():
                is_role = name.startswith(SYMBOL)
                if not is_role and name not in known:
                    raise _unknown_host_error(index, fault, name, known)
            for pattern in _address_patterns(fault):
                # The actor's part is not checked, because actors may start at any later time.
                host_pattern = pattern.partition("/")[0]
                if host_pattern in fault.named_roles():
                    continue
                if not any(matches(host_pattern, host) for host in known):
                    raise _unknown_host_error(index, fault, pattern, known)

    def to_python(self) -> str:
        """Return the plan as source code, one fault per line."""
        if not self.faults:
            return "FaultPlan()"
        return "\n".join(["FaultPlan((", *(f"    {fault!r}," for fault in self.faults), "))"])


def _address_patterns(fault: Fault) -> Iterator[str]:
    """Yield the patterns for addresses in a fault and in its triggers."""
    # Each class of faults has its own fields, so patterns are found by their types.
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
    """Return an error that suggests similar names, or else the first few hosts."""
    suggestions = get_close_matches(name.partition("/")[0], known, n=3, cutoff=0.5)
    if not suggestions:
        suggestions = list(known[:10])
    guess = " or ".join(map(repr, suggestions)) if suggestions else "to add hosts first"
    return UnknownHostError(
        f"fault {index}, {fault!r}, names {name!r}, and there is no such host: "
        f"did you mean {guess}?"
    )
