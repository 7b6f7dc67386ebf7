"""Aims the crashes and pauses of a store at the moments at which they do most harm."""

from collections.abc import Sequence
from functools import partial
from itertools import cycle
from typing import Final

import attrs

from kactors.actors import World
from kactors.faults import (
    At,
    Bounce,
    Delay,
    FaultPlan,
    For,
    Pause,
    Point,
    ProbeHit,
    Reboot,
    StalledDisk,
    Stop,
    When,
)
from kactors.faults.fault import Fault
from kactors.faults.points import Operation, Points
from kactors.faults.roles import FOLLOWER, LEADER
from kactors.runtime import Random
from kactors.transport.latency import Constant

#: The probe that a client hits when a write is acknowledged.
ACKNOWLEDGEMENT: Final = "acknowledgement"
#: The probe that a member hits before each change of its disk, once it has been restarted.
_RECOVERY: Final = "recovery-of-{}"
#: A member is down for this long after a power failure in its recovery.
_DOWN_S: Final = 0.5
#: The share of the leader's pauses after which the messages of its peers are late.
_LATE_ANSWERS: Final = 0.5
#: For how long before a pause they are held, and how long after it they arrive, as shares of it.
_LEADS: Final = (0.002, 0.02, 0.08)
_LAGS: Final = (0.01, 0.05, 0.2, 0.3)


def aimed(
    chance: Random, crashes: Sequence[Fault], members: Sequence[str], *, writes: int, pause_s: float
) -> tuple[Fault, ...]:
    """Return faults that begin together as they are, or, if they are crashes, mostly aimed.

    Args:
        writes: the number of writes that are acknowledged in a run without faults.
        pause_s: the mean time between two of them.
    """
    first = crashes[0]
    if not isinstance(first, Bounce | Reboot) or len({crash.kind for crash in crashes}) > 1:
        return tuple(crashes)
    assert isinstance(first.start, At), "faults are drawn with a time"
    aim = chance.choice(("time", "acknowledgement", "sync", "stalled disk", "recovery"))
    if aim == "acknowledgement":
        # Other faults keep about half of the writes from being acknowledged.
        start = When(ProbeHit(ACKNOWLEDGEMENT), 1 + chance.below(max(1, writes // 2)))
        return tuple(attrs.evolve(crash, start=start) for crash in crashes)
    victim = first.host if first.host in members else chance.choice(members)
    if aim == "sync":
        # An answer that was sent before its sync is still on its way. Some stores sync seldom.
        number = 1 + chance.below(chance.choice((8, max(1, writes // 2))))
        start = When(Point("sync", victim), number)
        if len(crashes) == 1:
            return (attrs.evolve(first, host=victim, start=start),)
        return tuple(attrs.evolve(crash, start=start) for crash in crashes)
    if aim == "stalled disk":
        # What is acknowledged meanwhile cannot be on the disk.
        stall_s = round(pause_s * chance.choice((3, 10)), 3)
        end = For(round(stall_s + 0.001, 3))
        later = At(round(first.start.seconds + stall_s, 3))
        stalls = (StalledDisk(crash.hosts()[0], start=first.start, end=end) for crash in crashes)
        return (*stalls, *(attrs.evolve(crash, start=later) for crash in crashes))
    if aim == "recovery" and isinstance(first, Bounce):
        # The first changes of a recovery are the delicate ones, so small numbers are likelier.
        number = 1 + chance.below(chance.choice((4, 12, 40)))
        start = When(ProbeHit(_RECOVERY.format(victim)), number)
        return (Bounce(victim, start=start, end=For(_DOWN_S)), *crashes)
    return tuple(crashes)


def late_answers(chance: Random, pause: Fault, size: int) -> tuple[Fault, ...]:
    """Return, for some pauses of the leader, delays that hold its peers' messages until later.

    The leader then wakes with requests in flight, and hears of its successor only after the answers
    to these. Meanwhile, clients can ask it.

    Args:
        size: the number of members.
    """
    is_of_leader = isinstance(pause, Pause | Stop) and pause.host == LEADER
    if not is_of_leader or not chance.chance(_LATE_ANSWERS):
        return ()
    assert isinstance(pause.start, At), "faults are drawn with a time"
    assert isinstance(pause.end, For), "and with a duration"
    seconds = pause.end.seconds
    lead_s = min(pause.start.seconds, seconds * chance.choice(_LEADS))
    start, end = At(round(pause.start.seconds - lead_s, 3)), For(round(seconds / 2, 3))
    delays = []
    for number, lag in zip(range(1, size), cycle(chance.sample(_LAGS, len(_LAGS)))):
        latency = Constant(round(lead_s + seconds * (1 + lag), 3))
        delays.append(
            Delay(f"{FOLLOWER}:{number}", LEADER, latency, one_way=True, start=start, end=end)
        )
    return tuple(delays)


def announce_recoveries(world: World, plan: FaultPlan) -> None:
    """Let restarted members hit their probe, if a fault waits for it."""
    awaited = {trigger for fault in plan for trigger in fault.triggers()}
    lives = {
        name: host.machine.incarnation
        for name, host in world.hosts.items()
        if ProbeHit(_RECOVERY.format(name)) in awaited
    }
    if not lives or (probes := world.probes) is None:
        return
    points = Points.of(world)

    def hit(name: str) -> None:
        probes.sometimes(_RECOVERY.format(name))

    def announce(operation: Operation) -> None:
        name = operation.host
        is_watched = operation.channel == "disk" and name in lives
        if is_watched and world.hosts[name].machine.incarnation > lives[name]:
            points.due.append(partial(hit, name))

    points.listeners.append(announce)
