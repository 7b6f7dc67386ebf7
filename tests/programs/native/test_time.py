"""An executable sees virtual time and the seed's chance, and repeats to the byte."""

import shutil
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

import pytest

from kactors.actors import World
from kactors.forks.forked_process import in_copy
from tests.programs.native.conftest import Compile, Run


@pytest.mark.slow
def test_a_day_passes_in_no_time(run: Run, c_program: Compile) -> None:
    """Clocks, sleeps, timers, alarms, signals, pipes, children and what they execute."""
    begun = time.process_time()

    program = run(str(c_program("threads")), seconds=100_000)

    said = program.output.splitlines()
    assert program.exits[0].status == 3
    assert said[0] == "/opt/threads/threads, process 2 of 0"
    assert sum(line.startswith("thread ") for line in said) == 12
    assert [line.split(" at ")[0] for line in said if line.startswith("timer")] == ["timer 1"] * 2
    assert "signals 24, 900 s left" in said
    assert "poll 0 after a second" in said
    assert any(line.startswith("executed") and line.endswith("by 2") for line in said)
    assert any(line.startswith("child 6 ended with 7") for line in said)
    assert program.process.unheld == []
    assert program.exits[0].at > 86_400
    assert time.process_time() - begun < 10


def test_the_seed_decides_everything(run: Run, c_program: Compile, tmp_path: Path) -> None:
    """The output and all system calls, also in another folder and beside busy loops."""
    first = run(str(c_program("threads")), seconds=100_000)
    moved = tmp_path / "a longer path" / "threads"
    moved.parent.mkdir()
    shutil.copy(c_program("threads"), moved)
    busy = [subprocess.Popen([sys.executable, "-c", "while True: pass"]) for _ in range(3)]
    try:
        again = run(f"'{moved}'", seconds=100_000)
    finally:
        for process in busy:
            process.kill()
            process.wait()
    other = run(str(c_program("threads")), seconds=100_000, seed=2)

    assert again.output == first.output
    assert again.process.calls == first.process.calls
    assert other.output != first.output


@pytest.mark.slow
def test_a_copy_of_the_world_goes_on_alike(c_program: Compile) -> None:
    """Also from the middle of a life: programs are brought to the same point again."""

    def rest(world: World, program: Any) -> str:
        world.run_for(100.0)
        world.crash("a")
        world.hosts["a"].machine.restart()
        world.run_until(lambda: bool(program.exits), timeout=100_000)
        return f"{program.process.calls.hex()} {program.output}"

    with World(seed=1) as world:
        program = world.add_host("a").run_program(str(c_program("threads")))
        world.run_for(50.0)
        copies = [in_copy(lambda: rest(world, program)) for _ in range(2)]
        said = rest(world, program)

    assert copies == [said, said]
    assert "the end" in said


def test_only_the_housekeeping_of_a_jvm_rests_and_only_at_fast(c_program: Compile) -> None:
    def wakings(name: str, *, fast: bool) -> int:
        with World(seed=1) as world:
            host = world.add_host("a")
            world.simulation.hosts["a"].rests_housekeeping = fast
            program = host.run_program(f"{c_program('periodic')} '{name}'")
            world.run_until(lambda: bool(program.exits), timeout=20)
            return int(program.output)

    assert wakings("VM Periodic Task Thread", fast=True) <= 11
    assert wakings("VM Periodic Task Thread", fast=False) >= 180
    assert wakings("worker", fast=True) >= 180
