"""The generator of random schedules, for hunts and for hypothesis.

Every choice is a call of `Rng.below`, whose result 0 is always the mildest. The rules that proved
to be important for Raft apply here, too: the length is chosen first, each run has only some kinds
of faults, knobs have extreme values, and faults are aimed at roles (``@leader``) instead of hosts.

All schedules are *recoverable*: a quorum always keeps its disks, no clock runs faster than leases
allow, and no disk loses writes that it has acknowledged.
"""

from collections.abc import Callable, Sequence
from typing import Any, Final

from kactors.faults import (
    At,
    Bounce,
    Bridge,
    ClockDrift,
    ClockJump,
    Clog,
    Crash,
    Cut,
    Delay,
    Delivered,
    Direction,
    DiskFull,
    DiskReadError,
    DiskSyncError,
    DiskWriteError,
    Duplicate,
    Exponential,
    FaultPlan,
    For,
    Isolate,
    Kill,
    KillActor,
    LoseDisk,
    Loss,
    Partition,
    Pause,
    Reorder,
    Restart,
    Ring,
    SlowDisk,
    StalledDisk,
    Throttle,
    TornWrite,
    When,
)
from kactors.faults.fault import Fault
from kactors.faults.shapes import flapping_link, rolling_bounce, swizzle_clog
from kactors.testing.etcd.knobs import Knobs
from kactors.testing.etcd.schedule import Schedule, Work, Worker
from kactors.testing.raft.adapters.protocol import Rng
from kactors.testing.raft.schedules.storm import random_choice

_LENGTHS: Final = (0, 2, 4, 8, 8, 16)
_SECONDS: Final = (1, 0.3, 2, 4, 0.1, 8)
_AIMS: Final = ("@leader", "@f1", "@leader", "@behind", "@old")


class _Draw:
    """Draws the targets and times of faults."""

    def __init__(self, rng: Rng, knobs: Knobs, seconds: float) -> None:
        self.rng = rng
        self.members = tuple(knobs.member_hosts)
        self._seconds = seconds
        self._knobs = knobs

    def pick[T](self, choices: Sequence[T]) -> T:
        return random_choice(self.rng, choices)

    def at(self) -> At:
        """Draw a start time."""
        return At(round(self.rng.below(1000) / 1000 * self._seconds * 0.9, 3))

    def lasting(self) -> For:
        """Draw a duration."""
        return For(float(self.pick(_SECONDS)))

    def period(self) -> dict[str, Any]:
        """Draw the start and the end of a fault."""
        return {"start": self.at(), "end": self.lasting()}

    def host(self) -> str:
        """Draw a member, by name or by role."""
        aim = self.pick(_AIMS)
        return self.members[0] if len(self.members) == 1 else aim

    def link(self) -> tuple[str, str]:
        """Draw the two ends of a link."""
        if len(self.members) == 1:
            return ("c", "m1")
        return self.pick((("@leader", "@f1"), ("@f1", "@leader"), ("c", "@leader"), ("c", "@f1")))

    def slowness(self) -> int:
        """Return a factor that slows down syncs to some seconds at most."""
        return self.pick((5, 40) if self._knobs.sync_ms else (100, 4000))

    def drift(self) -> int:
        """Return a clock drift within the limit for leases, or slower than any real clock."""
        return self.pick((self._knobs.drift_ppm * 9 // 10, -400, -20_000))

    def leader_cut_off(self, start: At | When, end: For) -> Partition:
        """Return a partition between the leader and all followers."""
        followers = tuple(f"@f{number}" for number in range(1, len(self.members)))
        return Partition((("@leader",), followers), start=start, end=end)


Maker = Callable[[_Draw], tuple[Fault, ...]]


def _draw_total_bounce(draw: _Draw) -> tuple[Fault, ...]:
    start = draw.at()
    return tuple(Bounce(name, start=start, end=draw.lasting()) for name in draw.members)


def _leader_alone(draw: _Draw) -> tuple[Fault, ...]:
    """Disconnect the leader from all members, but not from clients."""
    if len(draw.members) < 2:
        return ()
    return (draw.leader_cut_off(**draw.period()),)


def _old_leader_returns(draw: _Draw) -> tuple[Fault, ...]:
    """Disconnect the leader until there is a new one, then that one, so that the first returns."""
    if len(draw.members) < 2:
        return ()
    start = draw.at().seconds
    return tuple(draw.leader_cut_off(At(round(start + gap, 3)), For(2.5)) for gap in (0.0, 2.6))


def _rotate_leaders(draw: _Draw) -> tuple[Fault, ...]:
    """Disconnect the present leader several times, so that an earlier one is elected again."""
    if len(draw.members) < 2:
        return ()
    span = draw.pick((2.5, 2.0, 3.5))
    return tuple(
        draw.leader_cut_off(At(round(0.5 + turn * (span + 0.3), 3)), For(span)) for turn in range(4)
    )


def _cut_at_handover(draw: _Draw) -> tuple[Fault, ...]:
    """Disconnect a leader during its transfer of leadership."""
    if len(draw.members) < 2:
        return ()
    start_trigger = When(
        Delivered("etcd.move_leader"),
        occurrence=1 + draw.rng.below(3),
        delay=draw.pick((0.0, 0.001, 0.02)),
    )
    return (draw.leader_cut_off(start_trigger, For(3.0)),)


def _conflict_and_bounce(draw: _Draw) -> tuple[Fault, ...]:
    """Create conflicting entries on a disconnected leader, and cut the power when it rejoins."""
    if len(draw.members) < 3:
        return ()
    start = draw.at().seconds
    return (
        draw.leader_cut_off(At(start), For(2.5)),
        Bounce("@old", start=At(round(start + 3.5 + draw.rng.below(10) / 10, 3)), end=For(0.3)),
    )


def _draw_bridge(draw: _Draw) -> tuple[Fault, ...]:
    names = draw.members
    if len(names) < 3:
        return ()
    middle = (len(names) - 1) // 2
    left, right = names[:middle], names[middle + 1 :]
    return (Bridge(left, (names[middle],), right, **draw.period()),)


def _draw_ring(draw: _Draw) -> tuple[Fault, ...]:
    if len(draw.members) < 4:  # a ring of three cuts no link
        return ()
    return (Ring(draw.members, **draw.period()),)


def _draw_torn_write(draw: _Draw) -> tuple[Fault, ...]:
    name, start = draw.pick(draw.members), draw.at()
    return (
        SlowDisk(name, draw.slowness(), start=start, end=For(3.0)),
        TornWrite(name, start=start, end=For(3.0)),
        Bounce(name, start=At(round(start.seconds + 0.5, 3)), end=For(0.5)),
    )


def _draw_crash(draw: _Draw) -> tuple[Fault, ...]:
    name, start = draw.pick(draw.members), draw.at()
    later = At(round(start.seconds + draw.lasting().seconds, 3))
    return (Crash(name, start=start), Restart(name, start=later))


def _lose_disk(draw: _Draw) -> tuple[Fault, ...]:
    """Delete the disk of one member, always the same, late enough that others know it."""
    if len(draw.members) < 3:
        return ()
    return (LoseDisk("m1", start=At(3 + draw.at().seconds), end=For(1.0)),)


def _draw_cut(draw: _Draw) -> tuple[Fault, ...]:
    one_way = draw.rng.below(2) == 1
    return (Cut(*draw.link(), **draw.period(), one_way=one_way),)


def _draw_flapping(draw: _Draw) -> tuple[Fault, ...]:
    source, target = draw.link()
    return flapping_link(source, target, at=draw.at().seconds, times=4, down=0.4, up=0.3)


#: One maker for each sort of trouble.
FAULTS: Final[tuple[Maker, ...]] = (
    lambda draw: (Bounce(draw.host(), **draw.period()),),
    lambda draw: (Kill(draw.host(), **draw.period()),),
    lambda draw: (Pause(draw.host(), **draw.period()),),
    lambda draw: (Isolate(draw.host(), direction=draw.pick(tuple(Direction)), **draw.period()),),
    _leader_alone,
    _old_leader_returns,
    _rotate_leaders,
    _cut_at_handover,
    _conflict_and_bounce,
    _draw_total_bounce,
    _draw_cut,
    _draw_flapping,
    _draw_bridge,
    _draw_ring,
    _draw_torn_write,
    _draw_crash,
    _lose_disk,
    lambda draw: (Loss("*", "*", draw.pick((0.05, 0.3)), **draw.period()),),
    lambda draw: (Duplicate("*", "*", 0.3, spread=draw.pick((0.01, 3.0)), **draw.period()),),
    lambda draw: (Reorder("*", "*", 0.3, spread=draw.pick((0.01, 1.0)), **draw.period()),),
    lambda draw: (Delay(*draw.link(), Exponential(draw.pick((0.05, 0.5))), **draw.period()),),
    lambda draw: (Clog(*draw.link(), **draw.period()),),
    lambda draw: (Throttle(*draw.link(), 2000.0, **draw.period()),),
    lambda draw: swizzle_clog(
        draw.rng, draw.members, at=draw.at().seconds, seconds=draw.lasting().seconds
    ),
    lambda draw: rolling_bounce(
        draw.rng, draw.members, at=draw.at().seconds, down=0.3, up=draw.pick((0.2, 2.0))
    ),
    lambda draw: (SlowDisk(draw.host(), draw.slowness(), **draw.period()),),
    lambda draw: (StalledDisk(draw.host(), **draw.period()),),
    lambda draw: (DiskSyncError(draw.host(), **draw.period()),),
    lambda draw: (DiskWriteError(draw.host(), 0.2, **draw.period()),),
    lambda draw: (
        DiskReadError(draw.host(), 0.5, **draw.period()),
        Bounce(draw.host(), start=draw.at(), end=For(0.2)),
    ),
    lambda draw: (DiskFull(draw.host(), 1000, **draw.period()),),
    lambda draw: (KillActor(f"{draw.host()}/etcd", start=draw.at()),),
    lambda draw: (ClockDrift(draw.host(), draw.drift(), **draw.period()),),
    lambda draw: (ClockJump(draw.host(), draw.pick((3600.0, -3600.0)), start=draw.at()),),
)


#: The patterns that affect leaders and clocks, on which leases and reads depend.
_OF_LEADERS: Final = (_leader_alone, _rotate_leaders, _cut_at_handover, _old_leader_returns)


def storm(rng: Rng) -> Schedule:
    """Return a random schedule; one in four concentrates on leases and leader changes."""
    about_leases = rng.below(4) == 3
    length = random_choice(rng, _LENGTHS)
    knobs = _draw_knobs(rng)
    chaos_ms = (12_000, 8000) if about_leases else (5000, 3000, 8000, 12_000)
    seconds = random_choice(rng, chaos_ms) / 1000
    works = (_draw_lease_works if about_leases else _draw_works)(rng)
    draw = _Draw(rng, knobs, seconds)
    share = (4, 2, 8)[rng.below(3)]
    offered = _OF_LEADERS if about_leases else FAULTS
    makers = [maker for maker in offered if rng.below(8) < share] or list(offered)
    faults: list[Fault] = []
    while len(faults) < length:
        faults.extend(draw.pick(makers)(draw) or FAULTS[0](draw))
    return Schedule(
        knobs=knobs,
        workers=tuple(_draw_worker(rng, work, knobs) for work in works),
        plan=FaultPlan(_with_one_slow_disk(faults)),
        chaos_ms=round(seconds * 1000),
        seed=rng.below(1 << 32),
        timing="stalls",
    )


def _with_one_slow_disk(faults: Sequence[Fault]) -> tuple[Fault, ...]:
    """Remove all slow disks but the first, because several together stop all progress."""
    slow = [fault for fault in faults if isinstance(fault, SlowDisk)]
    return tuple(fault for fault in faults if fault not in slow[1:])


def _draw_knobs(rng: Rng) -> Knobs:
    return Knobs(
        members=random_choice(rng, (3, 3, 3, 5, 3, 2, 1, 4)),
        keys=random_choice(rng, (3, 1, 6)),
        election_ticks=random_choice(rng, (10, 10, 4)),
        snapshot_entries=random_choice(rng, (10_000, 5, 20, 60)),
        catch_up_entries=random_choice(rng, (5_000, 0, 3, 20)),
        chunk_bytes=random_choice(rng, (256 * 1024, 300, 2000)),
        segment_bytes=random_choice(rng, (64_000_000, 4096, 20_000)),
        progress_ms=random_choice(rng, (600_000, 200, 1000)),
        checkpoint_ms=random_choice(rng, (300_000, 500, 1500)),
        drift_ppm=random_choice(rng, (500, 100_000)),
        feed_events=random_choice(rng, (1024, 2, 8)),
        scan_changes=random_choice(rng, (1024, 1, 5)),
        response_events=random_choice(rng, (1000, 1, 3)),
        latency_ms=random_choice(rng, (0, 0, 5, 50)),
        sync_ms=random_choice(rng, (0, 0, 5, 60)),
    )


def _draw_works(rng: Rng) -> list[Work]:
    """Return two writers, a watch and a few other clients."""
    chosen = [Work.WRITE, Work.WRITE, (Work.WATCH, Work.SLOW_WATCH)[rng.below(2)]]
    mixed = (Work.WRITE, Work.READ, Work.TXN, Work.WATCH, Work.LEASE, Work.COMPACT, Work.MOVE)
    more = (*mixed, Work.READ, Work.SLOW_WATCH, Work.LEASE)
    return chosen + [random_choice(rng, more) for _ in range(rng.below(7))]


def _draw_lease_works(rng: Rng) -> list[Work]:
    """Return clients with many leases, and one that transfers leadership."""
    return [Work.WRITE, *[Work.LEASE] * (4 + rng.below(4)), *[Work.MOVE] * rng.below(2)]


def _draw_worker(rng: Rng, work: Work, knobs: Knobs) -> Worker:
    paces = (200, 50, 1000) if work not in {Work.MOVE, Work.COMPACT} else (1000, 400, 3000)
    homes = {Work.READ, Work.WATCH, Work.SLOW_WATCH}
    return Worker(
        work,
        pace_ms=random_choice(rng, paces),
        home=rng.below(knobs.members + 1) if work in homes else 0,
        pick=rng.below(256),
    )
