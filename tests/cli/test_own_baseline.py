"""A check that has not passed does not renew its own baseline, in any command that has one."""

import shlex
import sys
from pathlib import Path
from typing import NamedTuple

import pytest
from click.testing import CliRunner

from kactors.cli.main import main
from tests.cli.commands import COMMANDS
from tests.cli.test_earlier_files import SCENARIO, WEB
from tests.resilience.small_cluster import small_cluster

SLOW_PLUGIN = """from kactors.cluster import ScorePlugin
class Slow(ScorePlugin):
    name = "Slow"
    def score(self, state, pod, node):
        return min(sum(range(10**6)), 1)
"""
#: If the controller crashes, the second pod comes late.
SCALED = SCENARIO.replace("chaos: 2s", "chaos: 6s\nscript: [{scale: web, replicas: 2, at: 1s}]")
FILES = {
    "good/web/web.yaml": WEB.replace("spec:\n", "spec:\n  replicas: 2\n", 1),
    "bad/web/web.yaml": WEB,
    "good.yaml": SCALED,
    "bad.yaml": SCALED + "goals: [{always: {running: web, pods: 2}, after: 4s}]",
    "jobs.csv": "arrival,duration,cpu,gpu,replicas\n0,2h,4,1,2\n9,1h,4,8,1\n",
    "slow.py": SLOW_PLUGIN,
}


class Row(NamedTuple):
    """A command, and the arguments with which it writes the baseline and with which it fails."""

    command: str
    options: str
    before: str
    worse: str


ROWS = {
    "chart": Row("run", "--event drain --no-fixes -j1", "good/web", "bad/web"),
    "repository": Row("run", "--all --event drain --no-fixes -j1", "good", "bad"),
    "operator": Row(
        "perturb",
        "--controller deployment-controller --fault crash --runs 1 -j1",
        "good.yaml",
        "bad.yaml",
    ),
    "benchmark": Row(
        "bench scheduler",
        "--nodes 2 --pods 2 --rounds 4",
        "",
        "--plugin slow.py --fail-on-regression",
    ),
    "trace": Row(
        "bench scheduler",
        "--nodes 2 --trace jobs.csv --rounds 4",
        "--policy p=bin-packing",
        "--policy p=default --fail-on-regression",
    ),
}


@pytest.fixture(autouse=True)
def _in_project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", [*sys.path])
    for name, text in FILES.items():
        Path(name).parent.mkdir(parents=True, exist_ok=True)
        Path(name).write_text(text)


def call(row: Row, arguments: str):
    words = shlex.split(f"{row.command} {row.options} {arguments}")
    return CliRunner().invoke(main, words, catch_exceptions=False)


def test_each_command_with_a_baseline_has_a_row():
    with_baseline = {
        name
        for name, command in COMMANDS.items()
        if any(option.name == "baseline" for option in command.params)
    }

    assert with_baseline == {row.command for row in ROWS.values()}


@pytest.mark.slow
@pytest.mark.usefixtures("young_garbage_only")
@pytest.mark.parametrize("row", ROWS.values(), ids=ROWS)
@small_cluster()
def test_a_failure_keeps_its_baseline_until_it_is_accepted_on_purpose(row):
    baseline = Path("baseline.json")
    call(row, f"{row.before} --json {baseline}")
    before = baseline.read_text()
    Path("link.json").symlink_to(baseline)

    failed = call(row, f"{row.worse} --baseline {baseline} --json good/../link.json")

    assert failed.exit_code == 1, failed.output
    assert "is kept" in failed.stderr
    assert baseline.read_text() == before

    call(row, f"{row.worse.removesuffix('--fail-on-regression')} --json {baseline}")
    assert baseline.read_text() != before


@pytest.mark.slow
@small_cluster()
def test_a_pass_renews_its_baseline_and_an_inconclusive_check_does_not():
    row, baseline = ROWS["chart"], Path("baseline.json")
    call(row, f"{row.worse} --json {baseline}")
    before = baseline.read_text()
    again = f"{row.worse} --seed 1 --baseline {baseline} --json {baseline}"

    assert call(row, f"{again} --strict --accept=gone").exit_code == 3
    assert baseline.read_text() == before

    assert call(row, again).exit_code == 0
    assert baseline.read_text() != before


def test_no_other_result_replaces_a_baseline():
    row, baseline = ROWS["trace"], Path("baseline.json")
    baseline.write_text("{}")
    Path("link").hardlink_to(baseline)

    done = call(row, f"--baseline {baseline} --report link")

    assert (done.exit_code, baseline.read_text()) == (2, "{}")
    assert "would replace" in done.stderr
