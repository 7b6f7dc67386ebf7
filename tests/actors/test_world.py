"""A world goes on from another seed: what was is common, what comes is that seed's own."""

from contextlib import suppress

import pytest

from kactors.actors import World
from kactors.actors.system import System
from kactors.evidence.digest import Digest
from kactors.storage.sim_disk import SimDisk
from tests.actors.cast import Ask, serve, small_world
from tests.storage.driver import drive


def told(seeds: tuple[int, ...]) -> tuple[list[int], int]:
    """Ask for half a second with each seed; return the times of all deliveries, and the middle."""
    digest = Digest(keep=(0, 10_000))
    world = World(seeds[0], timing="ideal", digest=digest)
    for name in ("a", "b"):
        world.add_host(name)
    serve(world)

    async def asker(system: System) -> None:
        for number in range(100):
            await system.ref("b/server").request(Ask(number), timeout=1.0)

    middle = 0
    for seed in seeds:
        middle = digest.events
        world.reseed(seed)
        world.call("a", asker)
    return [event.time_ns for event in digest.kept], middle


def test_runs_part_where_they_are_reseeded() -> None:
    """They have one past, and each its own latencies from there; a seed repeats its own."""
    one, middle = told((1, 2))
    other, _ = told((1, 3))

    assert one[:middle] == other[:middle]
    assert not set(one[middle:]) & set(other[middle:])
    assert told((1, 2))[0] == one


def test_hosts_and_disks_draw_what_they_would_draw_in_a_world_of_the_new_seed() -> None:
    """Earlier draws make no difference."""

    def drawn(world: World) -> tuple[float, list[bool]]:
        machine = world.hosts["a"].machine
        assert isinstance(machine.disk, SimDisk)
        return machine.random("x").random(), failures(machine.disk)

    world = small_world(seed=1)
    before = drawn(world)
    world.reseed(2)

    assert drawn(world) == drawn(small_world(seed=2)) != before
    assert world.seed == 2


def failures(disk: SimDisk) -> list[bool]:
    """Tell which of many reads fail on a disk where every other does."""
    disk.faults.read_error_per_million = 500_000
    failed = []
    for _ in range(64):
        before = disk.felt["read_error"]
        with suppress(OSError):
            drive(disk.list())
        failed.append(disk.felt["read_error"] > before)
    return failed


@pytest.mark.parametrize("error", [KeyboardInterrupt, SystemExit])
def test_a_call_raises_what_ends_the_run(error: type[BaseException]) -> None:
    async def end(_: System) -> None:
        raise error

    with small_world(seed=1) as world, pytest.raises(error):
        world.call("a", end)
