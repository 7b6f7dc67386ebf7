"""The guides for beginners print what they show."""

import re
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from click.testing import CliRunner

from kactors.cli.main import main
from tests.guides.programs import ROOT, TUTORIAL

FIRST_STEPS = TUTORIAL / "first_steps.md"
SCENARIOS = TUTORIAL / "scenarios.md"
CHARTS = TUTORIAL / "charts.md"


@pytest.fixture(autouse=True)
def _in_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def blocks(page, language):
    text = page.read_text(encoding="utf-8")
    return re.findall(rf"^```{language}\n(.*?)^```", text, re.DOTALL | re.MULTILINE)


def assert_prints_what_is_shown(block):
    """Run the command in the first line; ``...`` in the other lines stands for any text."""
    command, _, shown = block.partition("\n")
    printed = CliRunner().invoke(main, shlex.split(command)[2:], catch_exceptions=False).output
    assert shown
    assert re.search(".*".join(map(re.escape, re.split(r"\.\.\.\n?", shown))), printed, re.DOTALL)


@pytest.mark.slow
def test_the_first_scenario_fails_is_explained_and_passes_with_two_replicas():
    scenario, _ = blocks(FIRST_STEPS, "yaml")
    run, replay, why, _, fixed = blocks(FIRST_STEPS, "console")
    Path("node-down.yaml").write_text(scenario)
    for command in (run, replay, why):
        assert_prints_what_is_shown(command)
    Path("node-down.yaml").write_text(scenario.replace("replicas: 1", "replicas: 2"))
    assert_prints_what_is_shown(fixed)


def test_the_scenario_of_the_readme_fails_as_shown():
    example = (ROOT / "examples/node-down.yaml").read_text()
    Path("examples").symlink_to(ROOT / "examples")

    assert blocks(FIRST_STEPS, "yaml")[:1] == [example]
    assert_prints_what_is_shown(blocks(ROOT / "README.md", "console")[2])


def test_the_actors_of_the_readme_run():
    (program,) = blocks(ROOT / "README.md", "python")

    subprocess.run([sys.executable, "-W", "error", "-c", program], check=True)


@pytest.mark.nightly
def test_shrinking_removes_the_faults_that_the_guide_adds():
    scenario, faults = blocks(FIRST_STEPS, "yaml")
    Path("node-down.yaml").write_text(scenario.replace("\ngoals:", f"\n{faults}goals:"))

    assert_prints_what_is_shown(blocks(FIRST_STEPS, "console")[3])

    assert re.findall(r"bounce|loss|pause", Path("small.yaml").read_text()) == ["bounce"]


@pytest.mark.nightly
def test_a_hunt_finds_the_lost_call_that_one_run_misses_and_a_longer_hook_prevents():
    manifests, scenario, _ = blocks(SCENARIOS, "yaml")
    run, hunt, fixed, _ = blocks(SCENARIOS, "console")
    Path("shop.yaml").write_text(manifests)
    Path("rollout.yaml").write_text(scenario)
    assert_prints_what_is_shown(run)
    assert_prints_what_is_shown(hunt)
    Path("shop.yaml").write_text(manifests.replace("seconds: 5", "seconds: 25"))
    assert_prints_what_is_shown(fixed)


@pytest.mark.slow
def test_the_further_steps_faults_and_goals_of_the_tutorial_hold():
    manifests, scenario, parts = blocks(SCENARIOS, "yaml")
    Path("shop.yaml").write_text(manifests)
    Path("own.yaml").write_text(re.sub(r"(?s)script:.*(?=chaos:)", parts, scenario))

    result = CliRunner().invoke(main, ["run", "own.yaml", "--strict"])

    assert result.exit_code == 0, result.output


@pytest.mark.nightly
@pytest.mark.skipif(not shutil.which("kubectl"), reason="needs kubectl")
def test_the_chart_check_fails_as_shown_and_passes_with_its_patches():
    Path("web.yaml").write_text(blocks(CHARTS, "yaml")[0])
    for command in blocks(CHARTS, "console")[:2]:
        assert_prints_what_is_shown(command)
