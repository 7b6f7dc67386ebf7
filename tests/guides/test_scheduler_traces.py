"""The guide to traces does what it says."""

import re
import shlex
from pathlib import Path

import pytest
from sybil import Sybil
from sybil.parsers.markdown import PythonCodeBlockParser

from tests.cli.test_bench import run

pytestmark = pytest.mark.usefixtures("young_garbage_only")

GUIDE = Path(__file__).parents[2] / "docs" / "guides" / "scheduler_traces.md"


@pytest.fixture(autouse=True)
def _in_folder_with_trace(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (trace,) = re.findall(r"```text\n(.*?)```", GUIDE.read_text(), re.DOTALL)
    Path("jobs.csv").write_text(trace)


def test_the_plugin_of_the_guide_runs():
    plugin, comparison = Sybil(parsers=[PythonCodeBlockParser()]).parse(GUIDE).examples()

    plugin.evaluate()
    comparison.evaluate()

    assert len(plugin.parsed.splitlines()) <= 10
    assert "assert" in comparison.parsed


def test_the_commands_of_the_guide_run():
    commands = re.findall(r"^\$ kactors bench scheduler (.*)", GUIDE.read_text(), re.MULTILINE)

    results = [run(*shlex.split(command)) for command in commands if "pods.json" not in command]

    assert [result.exit_code for result in results] == [0] * 4
    assert "max 1.83 h 0 s" in " ".join(results[0].stdout.split())
