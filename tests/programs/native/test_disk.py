"""The files of an executable are its host's disk, with what disks do to them."""

from collections.abc import Iterator
from typing import Any

import pytest

from kactors.actors import World
from tests.programs.native.conftest import Compile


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
