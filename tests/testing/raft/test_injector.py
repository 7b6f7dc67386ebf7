"""Every kind of fault comes to pass, is felt, and ends."""

import pytest

from kactors.testing.raft import OURS, Kind, Knobs, RaftFault, Target
from kactors.testing.raft.checks.recovery_phase import run_recovery_phase
from kactors.testing.raft.schedules.schedule import Calm
from kactors.testing.raft.simulation.injector import Injector
from kactors.testing.raft.simulation.world import World

pytestmark = pytest.mark.slow

MS = 1_000_000
#: Faults of the network as a whole, and a wish that waits for somebody to hear it.
NOBODYS = (
    *(Kind.LOSS, Kind.DUPLICATE, Kind.PARTITION, Kind.BRIDGE, Kind.RING, Kind.SWIZZLE_CLOG),
    Kind.CHANGE,
)


def world_of(*, lease_reads: bool = False, drain_ms: int = 0, load_ms: int = 50) -> World:
    """Return a cluster that has a leader and some entries."""
    knobs = Knobs(members=5, load_ms=load_ms, sync_ms=5, lease_reads=lease_reads, drain_ms=drain_ms)
    world = World(OURS, knobs, seed=4)
    world.begin()
    world.run_for(4000 * MS)
    return world


@pytest.mark.parametrize("kind", list(Kind), ids=lambda kind: kind.name.lower())
def test_every_kind_is_felt_and_survived(kind: Kind) -> None:
    """It happens to a cluster at work, makes a difference, and the cluster serves again."""
    # Only a write of several records can be torn.
    world = world_of(drain_ms=200) if kind is Kind.TORN_WRITE else world_of(load_ms=200)
    injector = Injector(world)

    for pick in (0, 3) if kind is Kind.ANY_CHANGE else (0, 1):
        if kind is Kind.DROP:
            world.clients.write(world.leader())
        injector.inject(RaftFault(kind, Target.LEADER, span_ms=1500, pick=pick))
        world.run_for(2500 * MS)
    run_recovery_phase(world, Calm.ALL)
    world.count_effects()

    count = world.tally.counts[kind]
    assert count.armed == 2
    assert count.fired >= 1
    assert count.felt >= 1
    assert kind not in world.tally.silent


def test_every_target_finds_somebody() -> None:
    world = world_of()
    injector = Injector(world)

    for target in Target:
        victim = injector.victim(RaftFault(Kind.REBOOT, target, pick=3))

        assert victim is not None, target
        leader = world.leader()
        assert (victim is leader) == (target is Target.LEADER) or target is Target.ANY, target


def test_nobody_is_meant_when_nobody_runs() -> None:
    """A fault without a victim does not fire; a change waits for somebody to ask."""
    world = world_of()
    injector = Injector(world)
    for process in world.processes.values():
        process.crash(power=True)

    for kind in Kind:
        if kind is not Kind.HEAL:  # which would start everybody
            assert injector.inject(RaftFault(kind, span_ms=100)) == (kind in NOBODYS), kind


def test_a_second_disk_is_not_lost_before_the_first_is_back() -> None:
    world = world_of()
    injector = Injector(world)

    assert injector.inject(RaftFault(Kind.LOSE_DISK, Target.MOST_BEHIND, span_ms=500))
    assert not injector.inject(RaftFault(Kind.LOSE_DISK, Target.LEADER, span_ms=500))
    world.run_for(15_000 * MS)

    assert not world.wiped
    assert injector.inject(RaftFault(Kind.LOSE_DISK, Target.LEADER, span_ms=500))


def test_a_change_waits_for_a_leader() -> None:
    """The operator's change is proposed when there is a leader."""
    world = world_of()
    injector = Injector(world)
    for process in world.processes.values():
        process.crash(power=True)

    assert injector.inject(RaftFault(Kind.CHANGE))
    assert world.changes == 0
    for process in world.processes.values():
        process.start()
    world.run_for(8000 * MS)
    world.count_effects()

    assert world.changes == 1
    assert world.tally.counts[Kind.CHANGE].felt == 1


def test_a_change_does_not_wait_for_ever_nor_into_the_calm() -> None:
    """After eight timeouts it is given up; when faults end, at once."""
    for rest in (False, True):
        world = world_of()
        injector = Injector(world)
        for process in list(world.processes.values()):
            process.crash(power=True)
        injector.inject(RaftFault(Kind.CHANGE))
        if not rest:
            world.run_for(9000 * MS)
        for process in list(world.processes.values()):
            process.start()
        world.resting = rest
        world.run_for(8000 * MS)

        assert world.leader() is not None
        assert world.changes == 0
