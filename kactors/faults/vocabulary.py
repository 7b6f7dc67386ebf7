"""The named faults of a replicated group, which stores, Maelstrom's nodes and storms draw from.

Each name stands for a function that turns the members and a period into faults. The first member
is the target, and the others follow in random order. Members may be roles, so that a fault strikes
whichever member leads when it begins. The names are those of `kactors.faults.names`.
"""

from collections.abc import Callable, Iterable, Mapping, MutableMapping, Sequence
from functools import partial
from typing import Any, Final

import attrs

from kactors.faults import disk, host, network
from kactors.faults.fault import Fault
from kactors.faults.roles import FOLLOWER, LEADER
from kactors.faults.shapes import Chance, shuffled
from kactors.faults.when import At, For
from kactors.transport.latency import Constant

LAST_ACKNOWLEDGER: Final = "@last-acknowledger"
#: For each target, the role of the other members: ``@follower:1``, ``@follower:2`` and so on.
_OTHERS: Final = {LEADER: FOLLOWER, LAST_ACKNOWLEDGER: "@other"}
#: Seconds for which a member is down when a fault only restarts it.
_RESTART_S: Final = 0.1
_DAMAGING: Final = (
    disk.BitRot,
    disk.DiskFull,
    disk.DiskReadError,
    disk.DiskSyncError,
    disk.DiskWriteError,
    disk.LoseDisk,
    disk.LostWrite,
    disk.MisdirectedWrite,
    disk.TornWrite,
)

Faults = tuple[Fault, ...]


@attrs.frozen
class Strike:
    """The members that a fault strikes, and its period.

    Attributes:
        chance: draws the strength of the fault.
        members: all members, beginning with the target.
        start_s: when it begins.
        seconds: how long it lasts.
    """

    chance: Chance
    members: tuple[str, ...]
    start_s: float
    seconds: float

    @property
    def target(self) -> str:
        """The member at which the fault is aimed."""
        return self.members[0]

    @property
    def period(self) -> dict[str, Any]:
        """The start and the end, as arguments of a fault."""
        return {"start": At(self.start_s), "end": For(self.seconds)}

    def pick(self, *strengths: float) -> Any:
        """Return one of the arguments at random."""
        return strengths[self.chance.below(len(strengths))]

    def restart(self, kind: type[host.HostFault], after_s: float) -> Fault:
        """Return a short downtime of the target, some seconds after the start."""
        return kind(self.target, start=At(round(self.start_s + after_s, 3)), end=For(_RESTART_S))


@attrs.frozen
class FaultKind:
    """A named fault.

    Attributes:
        draw: returns its faults.
        least_members: the size of the smallest group in which it is possible.
        damages: whether the target may lose data or be unable to start. Few systems promise to
            survive that, so it is never a default, and it strikes only one member in a run.
    """

    draw: Callable[[Strike], Faults]
    least_members: int = 1
    damages: bool = False


def _of_target(kind: Callable[..., Fault], *arguments: Any) -> Callable[[Strike], Faults]:
    return lambda strike: (kind(strike.target, *arguments, **strike.period),)


def _bounce_all(strike: Strike) -> Faults:
    return tuple(host.Bounce(member, **strike.period) for member in strike.members)


def _bounce_majority(strike: Strike) -> Faults:
    return _bounce_all(strike)[: len(strike.members) // 2 + 1]


def _partition(strike: Strike) -> Faults:
    """Put the target into the smaller half; clients still reach both halves."""
    size = 1 + strike.chance.below(len(strike.members) // 2)
    halves = (strike.members[:size], strike.members[size:])
    return (network.Partition(halves, **strike.period),)


def _mute(strike: Strike) -> Faults:
    groups = ((strike.target,), strike.members[1:])
    return (network.Partition(groups, one_way=True, **strike.period),)


def _deaf(strike: Strike) -> Faults:
    groups = (strike.members[1:], (strike.target,))
    return (network.Partition(groups, one_way=True, **strike.period),)


def _cut_link(strike: Strike) -> Faults:
    return (network.Cut(*strike.members[:2], **strike.period),)


def _bridge(strike: Strike) -> Faults:
    """Put the target on one side, so that the other side hears of it only through the bridge."""
    *sides, middle = strike.members
    half = len(sides) // 2
    return (network.Bridge(tuple(sides[:half]), (middle,), tuple(sides[half:]), **strike.period),)


def _ring(strike: Strike) -> Faults:
    return (network.Ring(strike.members, **strike.period),)


def _slow_link(strike: Strike) -> Faults:
    latency = Constant(strike.pick(0.01, 0.05, 0.1, 0.2, 0.4, 0.8))
    return (network.Delay(strike.target, "*", latency, **strike.period),)


def _clock_jump(sign: int, strike: Strike) -> Faults:
    seconds = sign * strike.pick(0.5, 2.0, 10.0, 60.0)
    return (host.ClockJump(strike.target, seconds, start=At(strike.start_s)),)


def _drift(strike: Strike) -> Faults:
    ppm = strike.pick(-100_000, -1000, 1000, 100_000)
    return (host.ClockDrift(strike.target, ppm, **strike.period),)


def _slow_disk(strike: Strike) -> Faults:
    return (disk.SlowDisk(strike.target, strike.pick(10, 100, 500), **strike.period),)


def _torn_write(strike: Strike) -> Faults:
    """Cut the power while the disk is so slow that a write is nearly always under way."""
    return (
        disk.TornWrite(strike.target, **strike.period),
        disk.SlowDisk(strike.target, 500, **strike.period),
        strike.restart(host.Bounce, strike.seconds / 2),
    )


def _disk_error(strike: Strike) -> Faults:
    """Let writes or syncs fail, and then restart the member, which may have given up."""
    kind = (disk.DiskWriteError, disk.DiskSyncError)[strike.chance.below(2)]
    error = kind(strike.target, strike.pick(0.1, 0.5, 1.0), **strike.period)
    return error, strike.restart(host.Reboot, strike.seconds)


def _corruption(strike: Strike) -> Faults:
    """Damage what a member reads, and restart it, because few read their files while they run."""
    rot = disk.BitRot(strike.target, strike.pick(0.1, 0.5, 1.0), **strike.period)
    return rot, strike.restart(host.Reboot, 0.0)


VOCABULARY: Final[Mapping[str, FaultKind]] = {
    "reboot": FaultKind(_of_target(host.Reboot)),
    "bounce": FaultKind(_of_target(host.Bounce)),
    "bounce-majority": FaultKind(_bounce_majority),
    "bounce-all": FaultKind(_bounce_all),
    "pause": FaultKind(_of_target(host.Pause)),
    "stop": FaultKind(_of_target(host.Stop)),
    "partition": FaultKind(_partition, least_members=2),
    "bridge": FaultKind(_bridge, least_members=3),
    "ring": FaultKind(_ring, least_members=3),
    "isolate": FaultKind(_of_target(network.Isolate), least_members=2),
    "deaf": FaultKind(_deaf, least_members=2),
    "mute": FaultKind(_mute, least_members=2),
    "cut": FaultKind(_cut_link, least_members=2),
    "delay": FaultKind(_slow_link),
    "clock-jump": FaultKind(partial(_clock_jump, 1)),
    "clock-back": FaultKind(partial(_clock_jump, -1)),
    "clock-drift": FaultKind(_drift),
    "slow-disk": FaultKind(_slow_disk),
    "stalled-disk": FaultKind(_of_target(disk.StalledDisk)),
    "torn-write": FaultKind(_torn_write, damages=True),
    "disk-error": FaultKind(_disk_error, damages=True),
    "bit-rot": FaultKind(_corruption, damages=True),
    "lose-disk": FaultKind(_of_target(disk.LoseDisk), damages=True),
}
"""The faults of a replicated group, by their names."""


def draw_named_fault(
    name: str,
    chance: Chance,
    members: Sequence[str],
    start_s: float,
    seconds: float,
    *,
    victim: str,
) -> Faults:
    """Return the faults of a name; two in three are aimed at a role, the rest at any member.

    The world needs the roles of `add_roles`. A group that is too small for the name gets no faults.

    Args:
        name: one of `VOCABULARY`.
        chance: draws the target and the strength.
        members: the names of the hosts.
        start_s: when the faults begin.
        seconds: how long they last.
        victim: the one member whose data may be damaged in this run.
    """
    kind = VOCABULARY[name]
    if len(members) < kind.least_members:
        return ()
    aim = (LEADER, LEADER, LEADER, LAST_ACKNOWLEDGER, None, None)[chance.below(6)]
    if kind.damages:
        struck: tuple[str, ...] = (victim,)
    elif aim is None or name == "bounce-all":
        struck = shuffled(chance, members)
    else:
        others = [f"{_OTHERS[aim]}:{number}" for number in range(1, len(members))]
        struck = (aim, *shuffled(chance, others))
    return kind.draw(Strike(chance, struck, start_s, seconds))


def add_roles(
    roles: MutableMapping[str, Callable[..., str | None]],
    members: Sequence[str],
    *,
    leader: Callable[[], str],
    last_acknowledger: Callable[[], str],
) -> None:
    """Give a world the roles at which `draw_named_fault` aims.

    Args:
        roles: the roles of the world.
        members: the names of the hosts.
        leader: returns the member that leads now, or has led last.
        last_acknowledger: returns the member that has most recently acknowledged a write.
    """

    def other_than(target: Callable[[], str], number: str = "1") -> str | None:
        others = [member for member in members if member != target()]
        return {str(place): member for place, member in enumerate(others, 1)}.get(number)

    for role, target in ((LEADER, leader), (LAST_ACKNOWLEDGER, last_acknowledger)):
        roles[role] = target
        roles[_OTHERS[role]] = partial(other_than, target)


def damaged_hosts(faults: Iterable[Fault]) -> tuple[str, ...]:
    """Return the hosts whose programs are right to end, because their disk failed or lost data."""
    return tuple(fault.host for fault in faults if isinstance(fault, _DAMAGING))
