"""The base of every fault, and the interfaces between faults and the world that they change.

A fault is a frozen value with a start and, if it lasts, an end. Its class declares everything about
it: its fields, its effect on a world, and whether it is possible in a live cluster.
"""

from collections import Counter
from collections.abc import Callable, Collection
from typing import Any, ClassVar, Protocol, Self

import attrs

from kactors.faults.checks import Field, as_call, check_flag, refuse
from kactors.faults.errors import InvalidFaultError
from kactors.faults.when import At, End, For, Start, Trigger, Until, When
from kactors.interpreter import classes
from kactors.runtime.clock import Clock
from kactors.runtime.probes import Probes
from kactors.storage.disk_faults import DiskFaults
from kactors.transport.envelope import Address
from kactors.transport.hooks import MessageHooks
from kactors.transport.link import LinkRules
lazy from kactors.actors.live_world import LiveWorld
lazy from kactors.actors.world import World
lazy from kactors.faults.injector import Injector
lazy from kactors.faults.plan import FaultPlan
lazy from kactors.faults.points import Points

# -- the world, as faults see it -----------------------------------------------------------------


class FaultyDisk(Protocol):
    """A disk that fails on command; `kactors.storage.sim_disk.SimDisk` is one."""

    faults: DiskFaults
    felt: Counter[str]

    @property
    def used_bytes(self) -> int:
        """The size of all files together."""
        ...

    def wipe(self) -> None:
        """Delete all files."""
        ...


class FaultTarget(Protocol):
    """A world, simulated or live.

    A method that a world does not support raises `UnsupportedFaultError`.
    """

    @property
    def rules(self) -> LinkRules:
        """The rules for messages on links."""
        ...

    @property
    def hooks(self) -> MessageHooks:
        """The hooks on single messages."""
        ...

    @property
    def probes(self) -> Probes | None:
        """The probes of this run, if they are on."""
        ...

    @property
    def on_actor_started(self) -> list[Callable[[Address], None]]:
        """Called after an actor started, for the first time or again."""
        ...

    @property
    def on_actor_died(self) -> list[Callable[[Address], None]]:
        """Called after an actor ended, for whatever reason but its host's crash."""
        ...

    def hosts(self) -> tuple[str, ...]:
        """Return the names of all hosts."""
        ...

    def resolve(self, symbol: str) -> str | None:
        """Return the host that plays a part such as ``@leader`` now, if one does."""
        ...

    def now_ns(self) -> int:
        """Return true time."""
        ...

    def call_at(self, true_ns: int, callback: Callable[[Any], None], argument: Any, /) -> object:
        """Call ``callback(argument)`` at an instant of true time."""
        ...

    def up(self, host: str) -> bool:
        """Return whether a host runs."""
        ...

    def incarnation(self, host: str) -> int:
        """Return the number of a host's present incarnation."""
        ...

    def activity(self, host: str) -> int:
        """Return a counter of the work of a host's tasks in this incarnation."""
        ...

    def crash(self, host: str, *, power: bool) -> None:
        """Crash a host; a power failure also discards what its disk has not synced."""
        ...

    def restart(self, host: str) -> None:
        """Restart a host that is down."""
        ...

    def pause(self, host: str) -> None:
        """Freeze a host."""
        ...

    def stop(self, host: str) -> None:
        """Stop the processes of a host, but not its kernel; `resume` continues them."""
        ...

    def resume(self, host: str) -> None:
        """Resume a paused host; do nothing if it is not paused."""
        ...

    def reset(self, ones: Collection[str], others: Collection[str]) -> bool:
        """Reset the TCP connections between groups of hosts; return whether there were any."""
        ...

    def points(self) -> "Points":
        """Return the source of the trigger `Point`."""
        ...

    def kill_actor(self, address: Address) -> bool:
        """End an actor as if it had failed; return whether it existed."""
        ...

    def stop_actor(self, address: Address) -> bool:
        """Kill an actor and keep it down, also if its host restarts; return whether it exists."""
        ...

    def start_actor(self, address: Address) -> None:
        """Let an actor start that `stop_actor` has kept down."""
        ...

    def service_of(self, fault: Any) -> Any:
        """Return the `FaultyService` that a fault concerns; ``None`` if there is none."""
        ...

    def clock(self, host: str) -> Clock:
        """Return a host's clock, to be read and to jump."""
        ...

    def set_drift(self, host: str, drift_ppm: int) -> None:
        """Set the drift of a host's clock, which also affects its timers."""
        ...

    def disk(self, host: str) -> FaultyDisk | None:
        """Return a host's disk, if it is one that can fail on command."""
        ...


# -- effects -------------------------------------------------------------------------------------


class Effect[FaultT: "Fault"]:
    """The effect of one fault on a world.

    Args:
        target: the world.
        fault: the fault, with names of hosts instead of symbols.
        owner: the name of this fault in its world; no other fault has it.
        overlaps: the faults of the world that affect the same hosts.
    """

    def __init__(
        self, target: FaultTarget, fault: FaultT, owner: str, overlaps: "Overlaps"
    ) -> None:
        self._target = target
        self._fault = fault
        self._owner = owner
        self._overlaps = overlaps
        self._felt = False

    @property
    def owner(self) -> str:
        """The name of this fault in its world."""
        return self._owner

    def begin(self) -> bool:
        """Begin the effect; return False if its target does not exist."""
        raise NotImplementedError

    def end(self) -> None:
        """Undo the effect of a lasting fault; do nothing for an instantaneous one."""

    def heal(self, core: Collection[str] | None) -> None:
        """Undo all remaining effects of a fault that has begun, even an instantaneous one.

        Args:
            core: the hosts to heal; effects on other hosts stay. None means every host.
        """
        if core is None or all(host in core for host in self._fault.hosts()):
            self.end()

    def felt(self) -> bool:
        """Return whether the fault has made a difference so far."""
        return self._felt


_NO_CHANGE = sentinel("_NO_CHANGE")


class Overlap[T, B]:
    """The changes that several faults of one sort make to the same hosts at the same time.

    Args:
        baseline: returns the state of a host before the first of these faults.
    """

    def __init__(self, baseline: Callable[[str], B]) -> None:
        self._read_baseline = baseline
        self._baselines: dict[str, B] = {}
        self._changes: dict[str, dict[str, T]] = {}

    def add(self, host: str, owner: str, value: T) -> None:
        """Add the change of a fault, which is named by its owner."""
        changes = self._changes.setdefault(host, {})
        if not changes:
            self._baselines[host] = self._read_baseline(host)
        changes[owner] = value

    def remove(self, host: str, owner: str) -> bool:
        """Remove the change of a fault; return whether there was one."""
        return self._changes.get(host, {}).pop(owner, _NO_CHANGE) is not _NO_CHANGE

    def baseline(self, host: str) -> B:
        """Return the state of a host without any fault."""
        return self._baselines[host]

    def values(self, host: str) -> tuple[T, ...]:
        """Return all changes to a host, the earliest first."""
        return tuple(self._changes.get(host, {}).values())


class Overlaps:
    """The overlaps of all plans in one world, one for each kind of effect."""

    def __init__(self) -> None:
        self._overlaps: dict[type, Overlap[Any, Any]] = {}
        #: Hosts with an incarnation after which the end of a fault must not restart them.
        self.switched_off: set[tuple[str, int]] = set()
        self._owners: Counter[str] = Counter()

    def unique_owner(self, name: str) -> str:
        """Return the name that a fault has in its plan, with a number if another plan used it."""
        self._owners[name] += 1
        return name if self._owners[name] == 1 else f"{name} ({self._owners[name]})"

    def of(self, effect: type, baseline: Callable[[str], Any]) -> Overlap[Any, Any]:
        """Return the overlap of a kind of effect; ``baseline`` is used if it is the first."""
        return self._overlaps.setdefault(effect, Overlap(baseline))


# -- faults --------------------------------------------------------------------------------------

KINDS: dict[str, type["Fault"]] = {}
"""The kinds of faults that have been loaded, by their names."""

KIND_MODULES = tuple(
    f"kactors.faults.{name}"
    for name in ("host", "disk", "message", "network", "services", "pod_network")
)
"""The modules that define kinds of faults, in the order in which these are listed."""


def kind_of_fault[FaultT: "Fault"](kind: type[FaultT]) -> type[FaultT]:
    """Add a class to the kinds of faults that plans in text form, storms and commands know."""
    KINDS[kind.__name__] = kind
    return kind


SYMBOL = "@"
"""Begins the name of a part that a host plays, such as ``@leader``, which the world resolves."""

PEER = "@peer:"
"""Begins the name of the host that has last sent a message to another, such as ``@peer:n1``."""


def _check_start(instance: object, field: Field, value: object) -> None:
    if not isinstance(value, (At, When)):
        raise refuse(instance, field, value, "give At(seconds) or When(trigger)")


def _check_end(instance: object, field: Field, value: object) -> None:
    if value is not None and not isinstance(value, (For, Until, When)):
        raise refuse(instance, field, value, "give For(seconds), Until(seconds) or When(trigger)")


@classes.frozen(repr=False)
class Fault:
    """The base class of faults: failures that kactors injects, such as a crash or a partition.

    Attributes:
        start: when the fault begins, `At` or `When`.
        end: the end; None for faults without a duration, and for permanent ones.
        forever: True to confirm that a fault with a duration is meant to have no end.
    """

    lasting: ClassVar[bool] = True
    """True if the fault lasts until its end; False if it happens at one instant."""

    stops_host: ClassVar[bool] = False
    """True if its effect is that a host was down or stood still, whatever ran there."""

    live: ClassVar[bool] = False
    """True if a cluster in real time can have the fault, too."""

    effect: ClassVar[type[Effect[Any]]]
    """Applies the fault to a world, and undoes it."""

    start: Start = attrs.field(kw_only=True, validator=_check_start)
    end: End | None = attrs.field(default=None, kw_only=True, validator=_check_end)
    forever: bool = attrs.field(default=False, kw_only=True, validator=check_flag)

    def __attrs_post_init__(self) -> None:
        if not self.lasting:
            if self.end is not None or self.forever:
                raise InvalidFaultError(f"{self!r} happens at once: give no end, and not forever")
        elif self.end is None and not self.forever:
            raise InvalidFaultError(
                f"{self!r} has no end: give end=For(seconds), Until(seconds) or When(trigger), or "
                "set forever=True"
            )
        elif self.end is not None and self.forever:
            raise InvalidFaultError(f"{self!r} has an end and lasts forever: give one of them")
        if (
            isinstance(self.start, At)
            and isinstance(self.end, Until)
            and self.end.ns <= self.start.ns
        ):
            raise InvalidFaultError(
                f"{self!r} ends before it begins: give an Until later than At, or For"
            )

    def __repr__(self) -> str:
        return as_call(self)

    @property
    def kind(self) -> str:
        """The name under which faults of this sort are counted."""
        return type(self).__name__

    @property
    def key(self) -> str:
        """The fault's name in a plan, and the key of its random stream.

        The end is not part of it, so that shortening a fault does not change its random numbers.
        """
        return repr(attrs.evolve(self, end=None, forever=self.lasting))

    def hosts(self) -> tuple[str, ...]:
        """Return the hosts that the fault names, each of them once, in order."""
        names: list[str] = []

        def note(name: str) -> str:
            """Collect a host name."""
            names.append(name)
            return name

        self._map_names(note)
        return tuple(dict.fromkeys(names))

    def named_roles(self) -> tuple[str, ...]:
        """Return the roles among its hosts, and in its patterns of senders and receivers."""
        messages = getattr(self, "messages", None)
        patterns = (
            (messages.source, messages.target) if messages else (getattr(self, "writer", ""),)
        )
        names = (*self.hosts(), *(pattern.partition("/")[0] for pattern in patterns))
        return tuple(name for name in names if name.startswith(SYMBOL))

    def triggers(self) -> tuple[Trigger, ...]:
        """Return the events that begin and end the fault; none if times do."""
        return tuple(when.trigger for when in (self.start, self.end) if isinstance(when, When))

    def injected_into(self, world: "World | LiveWorld") -> "Injector":
        """Inject the fault into a world; see `World.inject`."""
        return FaultPlan((self,)).injected_into(world)

    def resolved(self, resolve: Callable[[str], str]) -> Self:
        """Return the fault with each host name replaced by ``resolve(name)``."""
        return attrs.evolve(self, **self._map_names(resolve))

    def _map_names(self, function: Callable[[str], str]) -> dict[str, Any]:
        """Apply ``function`` to each name of a host; return the fields that hold them."""
        changed: dict[str, Any] = {}
        for field in attrs.fields(type(self)):
            value = getattr(self, field.name)
            match field.metadata.get("names"):
                case "host" if isinstance(value, str):
                    changed[field.name] = value if value == "*" else function(value)
                case "host" | "hosts":
                    changed[field.name] = tuple(function(name) for name in value)
                case "groups":
                    changed[field.name] = tuple(
                        tuple(function(name) for name in group) for group in value
                    )
                case "address":
                    host, _, name = value.partition("/")
                    changed[field.name] = f"{function(host)}/{name}"
        return changed
