"""A world goes on from another seed: what was is common, what comes is that seed's own."""

import asyncio
from contextlib import suppress

import pytest

from kactors.actors import Actor, LiveWorld, RestartPolicy, World
from kactors.actors.errors import PolicyError
from kactors.actors.system import System
from kactors.evidence.digest import Digest
from kactors.faults import At, Crash
from kactors.programs import ProgramError
from kactors.runtime import sleep_forever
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


def test_a_host_is_limited_by_its_alias() -> None:
    with World() as world:
        world.add_host("a", aliases=["db"])
        world.limit("db", 1, 2**30)
        assert list(world.hardware) == ["a"]


def test_the_error_for_an_unknown_host_names_the_known_ones() -> None:
    with pytest.raises(KeyError, match="there is no host 'c': choose one of a, b"):
        small_world().crash("c")


def test_a_world_ends_only_once() -> None:
    ends: list[bool] = []
    with World() as world:
        world.on_end.append(ends.append)
        world.close()
    assert ends == [False]


@pytest.mark.slow
def test_a_supervisor_that_gives_up_does_not_excuse_a_failed_program() -> None:
    async def main() -> None:
        await asyncio.sleep(60)
        raise ValueError("planted")

    world = small_world()
    world.hosts["a"].run_program(main)
    serve(world, policy=RestartPolicy(intensity=0))
    world.hosts["b"].system.kill("server", "planted")
    world.run_for(61)

    assert world.given_up
    with pytest.raises(ProgramError):
        world.close()


def test_a_program_does_not_take_the_name_of_one_that_still_stops() -> None:
    async def main() -> None:
        await asyncio.sleep(60)

    with small_world() as world:
        host = world.hosts["a"]
        host.undeploy(host.run_program(main).name)
        assert host.run_program(main).name == "main-2"


def test_an_actor_with_the_name_of_an_undeployed_process_is_no_process() -> None:
    world = small_world()
    world.hosts["b"].deploy_process(Actor, "server")
    world.hosts["b"].undeploy("server")
    world.run_for(1)

    assert not serve(world).last.life.cell.is_in_process


def test_a_call_on_a_host_that_is_down_names_the_remedy() -> None:
    world = small_world()
    world.crash("a")
    with pytest.raises(AssertionError, match="'a' is down: restart it before it can run a task"):
        world.call("a", lambda system: system.ref("b/server").request(Ask(1)))


@pytest.mark.parametrize("has_loop", [False, True])
@pytest.mark.parametrize("own_call", ["", "crash", "restart"])
def test_the_cleanup_of_a_crashed_host_deletes_no_file(has_loop: bool, own_call: str) -> None:
    class Locker(Actor):
        uses_asyncio = has_loop

        async def on_start(self) -> None:
            if world.hosts["a"].machine.incarnation > first_life:
                return
            await disk.open("lock", create=True)
            await disk.sync_directory()
            try:
                if own_call:
                    getattr(world.hosts["a"].machine, own_call)()
                await sleep_forever()
            finally:
                await disk.delete("lock")
                deletions.append(world.time)

    disk, deletions = SimDisk(), []
    with World() as world:
        world.add_host("a", disk=disk).deploy(Locker, "locker")
        first_life = world.hosts["a"].machine.incarnation
        world.run_for(1)
        world.crash("a")

        assert drive(disk.list()) == ("lock",)
        assert not deletions


def test_a_path_is_refused_as_the_disk_of_a_live_host(tmp_path):
    for path in (tmp_path, str(tmp_path)):
        with pytest.raises(PolicyError, match="LiveDisk"):
            LiveWorld().add_host("a", disk=path)


@pytest.mark.parametrize(
    ("arguments", "words"),
    [
        ((Actor(), "i"), r"an instance of Actor, .*: write deploy\(Actor, 'i'\), or .*lambda"),
        (("i", Actor), "swapped: give the actor's class first, and then its name 'i'"),
        ((None, "i"), "has got None: give an actor's class, or a function"),
    ],
)
def test_deploy_refuses_what_cannot_create_an_actor(arguments, words) -> None:
    with World() as world, pytest.raises(TypeError, match=words):
        world.add_host("a").deploy(*arguments)


def test_a_list_of_faults_is_referred_to_a_plan() -> None:
    with World() as world, pytest.raises(AttributeError, match=r"write inject\(FaultPlan\("):
        world.inject([Crash("a", start=At(1))])


def test_a_duration_with_a_unit_is_refused() -> None:
    with World() as world, pytest.raises(TypeError, match="'5s': give a number of seconds"):
        world.run_for("5s")


@pytest.mark.parametrize(("option", "meant"), [("env", "environment"), ("cwd", "directory")])
def test_an_option_of_subprocess_is_referred_to_that_of_run_program(option, meant) -> None:
    with World() as world, pytest.raises(TypeError, match=f"'{option}': write {meant}="):
        world.add_host("a").run_program(sleep_forever, **{option: ""})
