"""The files of an executable are its host's disk, with what disks do to them."""

import shlex
from collections.abc import Iterator
from typing import Any

import pytest

from kactors.actors import World
from tests.programs.native.conftest import Compile, Run, needs_namespaces


@pytest.fixture
def host(c_program: Compile) -> Iterator[Any]:
    """Yield a function that gives the program another life and returns what it says."""
    with World(seed=5) as world:
        found = world.add_host("a")
        program = found.run_program(str(c_program("disk")))

        def live(*, power: bool | None = None) -> str:
            if power is not None:
                world.crash("a", power=power)
                found.machine.restart()
            world.run_for(10.0)
            return str(program.output.splitlines()[-1])

        live.faults = found.machine.disk.faults  # type: ignore[attr-defined]
        live.world = world  # type: ignore[attr-defined]
        yield live


def test_a_killed_process_leaves_its_writes(host: Any) -> None:
    absent = "No such file or directory"
    assert host() == f"life: synced={absent} unsynced={absent} renamed={absent} quick"
    assert host(power=False) == "life: synced=s-------- unsynced=u renamed=n quick"


@pytest.mark.slow
def test_a_power_failure_takes_back_what_was_not_synced(host: Any) -> None:
    """Of each file a beginning of the writes stays, as the seed says, and all that was synced."""
    host()
    seen = {host(power=True).split(" unsynced")[0] for _ in range(12)}

    assert all(life.startswith("life: synced=s") for life in seen)
    assert len({life.count("-") for life in seen}) > 2


def test_full_slow_and_broken_disks(host: Any) -> None:
    host.faults.slowdown = 10_000
    assert host().endswith("slow")
    host.faults.slowdown = 1

    host.faults.capacity_bytes = 0
    assert "error=No space left on device" in host(power=False)
    host.faults.capacity_bytes = None

    host.faults.write_error_per_million = 1_000_000
    assert "error=Input/output error" in host(power=False)
    host.faults.heal()

    host.faults.stalled = True
    before = host(power=False)
    host.faults.stalled = False
    host.world.run_for(1.0)
    assert host() != before


@pytest.mark.slow
def test_synchronous_writes_survive_a_power_failure(c_program: Compile) -> None:
    """Those of files opened with O_DSYNC, of pwritev2 and of io_submit."""
    with World(seed=5) as world:
        found = world.add_host("a")
        program = found.run_program(str(c_program("synchronous")))
        for _ in range(6):
            world.run_for(1.0)
            world.crash("a")
            found.machine.restart()
        world.run_for(1.0)

        assert program.output.split() == ["0", "3", "6", "9", "12", "15", "18"]
        assert not program.process.unheld


@pytest.mark.slow
@pytest.mark.parametrize(
    ("script", "fits"),
    [
        ("fill a; fill b", False),
        ("fill a; fill a", True),
        ("fill a; rm a; fill b", True),
        ("fill a; ln a link; rm a; fill b", False),
        ("fill a; touch empty; mv empty a; fill b", True),
        ("fill a; truncate -s 0 a; fill b", True),
        ("fallocate -l 64K a; fill b", False),
        ("fallocate -l 64K a; fill a conv=notrunc", True),
        ("touch a; fallocate -n -l 64K a; fill b", False),
        ("touch a; fallocate -n -l 64K a; fill b; fill a conv=notrunc", True),
        ("touch a; fallocate -n -l 64K a; rm a; fill b", True),
        ("fallocate -l 64K a; truncate -s 0 a; fill b; fill a conv=notrunc", False),
        ("truncate -s 1M a; fallocate -l 64K a; fill a conv=notrunc", True),
        ("fallocate -o 64K -l 64K a; fill a conv=notrunc", False),
        ("truncate -s 1M b; fill a; fill b conv=notrunc", False),
        ("fill a; test $(stat -f -c %a/%b .) = 0/26214400", True),
        ("fill a; echo >> a; fill /dev/shm/b", True),
    ],
)
@needs_namespaces
def test_files_take_and_give_back_the_free_space(script: str, fits: bool) -> None:
    prelude = "cd /srv; fill() { dd if=/dev/zero of=$1 $2 bs=64K count=1 status=none; }"
    with World(seed=1) as world:
        host = world.add_host("a")
        host.machine.disk.faults.capacity_bytes = 65537
        program = host.run_program(f"sh -c {shlex.quote(f'{prelude}; {script}; echo $?')}")
        world.run_for(1.0)

        assert program.output.split()[-1] == ("0" if fits else "1")


@pytest.mark.parametrize(("command", "status"), [("fallocate -l", "0"), ("truncate -s", "1")])
@needs_namespaces
def test_a_prepared_file_has_the_space_that_it_had(command: str, status: str) -> None:
    with World(seed=1) as world:
        host = world.add_host("a")
        host.prepare_disk(f"{command} 64K /srv/log")
        host.machine.disk.faults.capacity_bytes = 0
        program = host.run_program("sh -c 'echo entry 1<> /srv/log; echo $?'")
        world.run_for(1.0)

        assert program.output.split()[-1] == status


def test_a_long_listing_outlasts_many_others(run: Run) -> None:
    code = """if True:
        import os
        os.chdir("/srv")
        for number in range(300):
            os.mkdir(f"{number:0200}")
        for entry in os.scandir():
            os.rmdir(entry)
            for _ in range(4 * (int(entry.name) < 140)):
                os.listdir("/var")
                os.dup(1)
        print(os.listdir())
    """

    assert run(f"env python3 -S -c {shlex.quote(code)}").output == "[]\n"
