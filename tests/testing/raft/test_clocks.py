"""The wall clock jumps and the monotonic one does not, so only the latter can measure a lease."""

import time  # noqa: TID251 - read by a class under test

import pytest

from kactors.checking.raft_violations import Invariant
from kactors.testing.raft import AIMED, Kind, Knobs, RaftFault, Schedule, hunt, run
from kactors.testing.raft.simulation.injector import Injector
from kactors.testing.raft.simulation.world import World
from tests.testing.raft.serving_rafts import READS, Leasing, MonotonicLease, adapter

pytestmark = pytest.mark.slow

SECOND = 10**9
LEASES = Knobs(lease_reads=True, load_ms=50)
MONOTONIC = adapter(Leasing, capabilities=READS, monotonic_leases=True)


class WallLeasing(Leasing):
    """An adapter's member whose lease is on the wall clock."""

    def now(self):
        return self.seat.wall_ns()


class WallLease(MonotonicLease):
    """A plain class whose lease is on the wall clock."""

    def lease_clock(self):
        return time.time()


class TickLeasing(Leasing):
    """Its lease counts ticks."""

    ticks = 0

    def tick(self):
        self.ticks += 1
        super().tick()

    def now(self):
        return self.ticks * self.seat.knobs.tick_ms * 10**6


@pytest.mark.parametrize(("kind", "step_s"), [(Kind.CLOCK_JUMP, 1), (Kind.CLOCK_BACK, -2)])
def test_with_leases_a_step_moves_only_the_wall_clock(kind, step_s):
    world = World(adapter(TickLeasing, capabilities=READS), LEASES, seed=1)
    world.begin()
    world.run_for(4 * SECOND)
    member = world.leader().core
    seat = member.seat
    ticks, monotonic_ns, wall_ns = member.ticks, seat.monotonic_ns(), seat.wall_ns()

    assert Injector(world).inject(RaftFault(kind, span_ms=2000))
    world.run_for(SECOND)

    assert (member.ticks - ticks, seat.monotonic_ns() - monotonic_ns) == (10, SECOND)
    assert seat.wall_ns() - wall_ns == (1 + step_s) * SECOND
    world.leader().heal()
    assert seat.wall_ns() - wall_ns == (1 + max(0, step_s)) * SECOND


@pytest.mark.parametrize(
    ("wrong", "right"),
    [(adapter(WallLeasing, capabilities=READS), MONOTONIC), (WallLease, MonotonicLease)],
)
def test_a_lease_on_the_wall_clock_is_found(wrong, right):
    faults = (
        RaftFault(Kind.ISOLATE, span_ms=6000),
        RaftFault(Kind.CLOCK_BACK, span_ms=1000, pick=1),
    )
    schedule = Schedule(knobs=LEASES, faults=faults, warm_up_ms=5000, wind_down_ms=6000)

    assert run(schedule, wrong).violation.invariant == Invariant.LINEARIZABLE_READ
    assert run(schedule, right).violation is None


def test_only_a_lease_on_the_monotonic_clock_survives_a_stop():
    faults = (
        RaftFault(Kind.STOP, span_ms=5000),
        RaftFault(Kind.CLOG, span_ms=6000, pick=1),
        RaftFault(Kind.READS, after_ms=4500),
    )
    schedules = [
        Schedule(knobs=LEASES, faults=faults, warm_up_ms=5000, wind_down_ms=2000, seed=seed)
        for seed in range(8)
    ]
    counting = adapter(TickLeasing, capabilities=READS, monotonic_leases=True)
    found = next(filter(lambda it: it.violation, (run(one, counting) for one in schedules)))

    assert found.violation.invariant == Invariant.LINEARIZABLE_READ
    for right in (MONOTONIC, MonotonicLease):
        outcome = run(found.schedule, right)
        assert outcome.violation is None
        assert outcome.tally.counts[Kind.STOP].felt


def test_a_hunt_aims_at_the_clock_of_a_lease():
    found = hunt(0, range(1, 300, 2), adapter(WallLeasing, capabilities=READS), AIMED).found

    assert found.violation.invariant == Invariant.LINEARIZABLE_READ
    assert run(found.schedule, MONOTONIC).violation is None
