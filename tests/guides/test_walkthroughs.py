"""The guides for beginners print what they show."""

import re
import shlex
from pathlib import Path

import pytest
from click.testing import CliRunner

from kactors.cli.main import main
from tests.guides.programs import GUIDES, ROOT


@pytest.fixture(autouse=True)
def _in_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def blocks(guide, language):
    text = (GUIDES / guide).read_text(encoding="utf-8")
    return re.findall(rf"^```{language}\n(.*?)^```", text, re.DOTALL | re.MULTILINE)


def assert_prints_what_is_shown(block):
    """Run the command in the first line; ``...`` in the other lines stands for any text."""
    command, _, shown = block.partition("\n")
    printed = CliRunner().invoke(main, shlex.split(command)[2:], catch_exceptions=False).output
    assert shown
    assert re.search(".*".join(map(re.escape, re.split(r"\.\.\.\n?", shown))), printed, re.DOTALL)


def test_the_first_scenario_fails_is_replayed_and_passes_with_two_replicas():
    (scenario,) = blocks("first_steps.md", "yaml")
    run, replay, fixed, *_ = blocks("first_steps.md", "console")
    Path("node-down.yaml").write_text(scenario)
    assert_prints_what_is_shown(run)
    assert_prints_what_is_shown(replay)
    Path("node-down.yaml").write_text(scenario.replace("replicas: 1", "replicas: 2"))
    assert_prints_what_is_shown(fixed)


def test_the_scenario_of_the_readme_fails_as_shown():
    example = (ROOT / "examples/node-down.yaml").read_text()
    Path("examples").symlink_to(ROOT / "examples")

    assert blocks(ROOT / "README.md", "yaml") == blocks("first_steps.md", "yaml") == [example]
    assert_prints_what_is_shown(blocks(ROOT / "README.md", "console")[2])


@pytest.mark.slow
def test_the_failed_run_is_replayed_explained_and_shrunk():
    Path("shop.py").write_text(blocks("failed_run.md", "python")[0])
    commands = blocks("failed_run.md", "console")
    assert len(commands) == 4
    for command in commands:
        assert_prints_what_is_shown(command)


def test_the_regression_test_passes_with_the_fix_and_fails_without():
    names = {}
    exec("\n".join(blocks("failed_run.md", "python")), names)
    regression_test = names["test_the_shop_survives_the_loss_of_a_node"]
    regression_test()

    names["FIXED"] = names["attrs"].evolve(names["FIXED"], workload=names["SCENARIO"].workload)
    with pytest.raises(AssertionError):
        regression_test()
