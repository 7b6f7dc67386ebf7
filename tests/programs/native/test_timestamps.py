"""The three times of a file move as on Linux, but in virtual time."""

import os
import shlex
import subprocess
from pathlib import Path

import pytest

from kactors.actors import World
from tests.programs.native.conftest import Compile, Run

pytestmark = pytest.mark.slow


def test_the_table_of_calls_is_true_of_linux(c_program: Compile, tmp_path: Path) -> None:
    kind = subprocess.run(["stat", "-fc%T", tmp_path], capture_output=True, text=True, check=True)
    if not kind.stdout.startswith("ext") or not os.statvfs(tmp_path).f_flag & os.ST_RELATIME:
        pytest.skip("needs ext4 with relatime")
    command = [c_program("timestamps"), tmp_path]
    done = subprocess.run(command, capture_output=True, text=True, check=False)

    assert done.returncode == 0, done.stdout


@pytest.mark.parametrize("folder", ["/tmp", "."])
def test_each_call_moves_the_times_that_linux_moves(
    run: Run, c_program: Compile, folder: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    program = run(f"{c_program('timestamps')} {folder}")
    lines = program.output.splitlines()

    assert [line for line in lines if "DIFFERS" in line] == []
    assert {"fchmod_unlinked f:c", "look"} <= set(lines)
    assert program.process.unheld == []


def _times_over_a_crash() -> list[list[float]]:
    script = (
        "cd /var/lib; show() { stat -c '%.9X %.9Y %.9Z' file; }; "
        "if [ -e file ]; then show; sleep 90000; cat file; show; "
        "else touch file; sleep 5; chmod 600 file; sleep 5; cat file; sync; show; fi; sleep 999999"
    )
    with World(seed=1) as world:
        program = world.add_host("a").run_program(f"sh -c {shlex.quote(script)}")
        world.run_for(20.0)
        world.crash("a")
        world.hosts["a"].machine.restart()
        world.run_for(100_000.0)
        return [list(map(float, line.split())) for line in program.output.splitlines()]


def test_times_survive_a_crash_and_repeat() -> None:
    before, after, next_day = times = _times_over_a_crash()
    accessed, modified, changed = before

    assert (round(changed - modified), round(accessed - modified)) == (5, 10)
    assert after == before
    assert next_day[0] > accessed + 86_400
    assert next_day[1:] == before[1:]
    assert _times_over_a_crash() == times
