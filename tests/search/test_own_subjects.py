"""Hunts in subjects that users write in unexpected ways."""

from pathlib import Path

import pytest
from click.testing import CliRunner

from kactors.cli.main import main
from kactors.forks.forked_process import in_copy
from kactors.search.runner import Group, Runner
from kactors.search.workers import JobResult

SUBJECTS = """
import dataclasses
from types import SimpleNamespace
from kactors.search import Subject, items_of

@dataclasses.dataclass(frozen=True)
class Steps:
    steps: tuple

class Bare(Subject):
    parts = (items_of("steps"),)
    def draw(self, seed, number): return Steps((1, 2))
    def run(self, steps): return SimpleNamespace(schedule=steps, violation=AssertionError())

class Short(Bare):
    def run(self, steps): raise EOFError("too short")

def variant():
    return type("Unnamed", (Bare,), {})

Made = variant()
"""


@pytest.fixture
def file(tmp_path, monkeypatch, jobs_here):
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(tmp_path)
    Path("odd_subjects.py").write_text(SUBJECTS)
    return "odd_subjects.py"


@pytest.mark.parametrize("name", ["Bare", "Made"])
def test_a_violation_without_a_text_fails_and_its_dataclass_is_shrunk(file, name):
    done = CliRunner().invoke(main, ["hunt", f"{file}:{name}", "--runs=1"], catch_exceptions=False)

    assert (done.exit_code, done.stdout[:33]) == (1, "AssertionError()\nSteps(steps=())\n")


def test_a_replay_takes_another_file_without_the_name_of_the_subject(file):
    CliRunner().invoke(main, ["hunt", f"{file}:Bare", "--runs=1"], catch_exceptions=False)
    Path("odd_fixed.py").write_text(SUBJECTS.replace("AssertionError()", "None"))

    (replay,) = Path("replays").glob("[!.]*")
    assert (
        CliRunner().invoke(main, ["replay", str(replay), "--subject=odd_fixed.py"]).exit_code == 0
    )


def test_the_end_of_a_file_in_a_subject_is_not_taken_for_ctrl_d(file):
    assert "too short" in CliRunner().invoke(main, ["hunt", f"{file}:Short"]).stderr


class Lost(Exception):
    """An exception that `pickle` alone cannot create again."""

    def __init__(self, key, value):
        super().__init__(f"{key} has lost {value}")


class Refused(ConnectionError):
    """An error of the system, whose text `pickle` alone would wrap a second time."""

    def __init__(self, host):
        super().__init__(f"{host} refuses")


@pytest.mark.live
@pytest.mark.parametrize("error", [EOFError("too short"), Lost("x", 1), Refused("m1")])
def test_the_exception_of_a_copy_arrives_unchanged(error):
    def fail():
        raise error

    with pytest.raises(type(error), match=f"^{error}\n"):
        in_copy(fail)


def test_a_lost_run_stays_missing_if_the_time_ends_before_its_second_try(monkeypatch):
    runner, results = Runner(), iter([None, None, 0])

    def run_series(_function, series, *_):
        for number, _ in enumerate(series):
            if (result := next(results)) is not None:
                runner.until = 0
            yield JobResult(number, result, "was killed")

    monkeypatch.setattr("kactors.search.runner.run_series", run_series)
    groups = [Group("toy", (), (seed,)) for seed in (0, 1)]
    runner.make_runs(range, groups, lambda _: None, kind=int)

    assert runner.lost == [(groups[1], 1)]
