"""The command that misleads a controller."""

import json
import os
from pathlib import Path

import pytest
from click.testing import CliRunner

from kactors.cli.main import main
from kactors.scenario import Scenario
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.loader import load
from kactors.scenario.replay import replay_source
from tests.scenario.tiny import QUICK_LINES

pytestmark = pytest.mark.slow


def test_an_interrupted_search_reports_the_runs_until_then(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    runs = []

    def interrupt(*arguments: object) -> None:
        runs.append(arguments)
        raise KeyboardInterrupt

    monkeypatch.setattr("kactors.operators.command._Progress.after_plan", interrupt)
    path = tmp_path / "tiny.py"
    path.write_text(QUICK_LINES)
    command = ["perturb", str(path), "--controller", "deployment-controller", "--json", "-"]
    done = CliRunner().invoke(main, command, catch_exceptions=False)

    assert (done.exit_code, len(runs)) == (3, 1)
    assert "Interrupted" in done.stderr
    assert json.loads(done.stdout)["complete"] is False


def test_workers_elsewhere_are_refused_at_once(tmp_path: Path) -> None:
    """Its runs continue from a cluster in this process, which a Dask worker does not have."""
    path = tmp_path / "tiny.py"
    path.write_text(QUICK_LINES)
    command = ["perturb", str(path), "--controller", "deployment-controller"]
    done = CliRunner().invoke(main, [*command, "--engine", "dask://127.0.0.1:1"])

    assert done.exit_code == 2
    assert "continue from one cluster on this machine" in done.stderr


@pytest.mark.parametrize(
    ("options", "tested"),
    [(["--program", "python -m this"], "python -m this"), (["--controller", "getcwd"], os.getcwd)],
)
def test_a_replay_file_has_the_program_that_was_tested(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, options: list[str], tested: object
) -> None:
    """Whether it is a command line or a function, it alone must not enter a busy loop."""

    def keep(scenario: Scenario, *_: object, **__: object) -> None:
        (tmp_path / "replay.py").write_text(replay_source(load(path), scenario, 0))
        raise InvalidScenario("seen")

    monkeypatch.setattr("kactors.operators.command.perturb", keep)
    path = tmp_path / "tiny.py"
    programs = "    programs=(os.getcwd,),\n    chaos_s"
    path.write_text("import os\n" + QUICK_LINES.replace("    chaos_s", programs))
    CliRunner().invoke(main, ["perturb", str(path), *options])

    replayed = load(tmp_path / "replay.py").scenario
    assert [one.program for one in replayed.programs if one.must_pause] == [tested]


def test_a_cpu_time_of_zero_is_a_limit(monkeypatch):
    def stop(_target, _folder, runner, **_):
        raise InvalidScenario(f"late: {runner.left_s <= 0}")

    monkeypatch.setattr("kactors.cli.operators.perturb.run_campaign", stop)
    done = CliRunner().invoke(main, ["perturb", "lifecycle", "--controller=x", "--max-cpu-time=0"])

    assert "late: True" in done.stderr
