"""The guide to traces does what it says."""

import json
import re
import shlex
import sys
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
    monkeypatch.setattr(sys, "path", [*sys.path])
    (trace,) = re.findall(r"```text\n(.*?)```", GUIDE.read_text(), re.DOTALL)
    Path("jobs.csv").write_text(trace)


def test_the_plugin_of_the_guide_runs():
    plugin, _, comparison = Sybil(parsers=[PythonCodeBlockParser()]).parse(GUIDE).examples()

    plugin.evaluate()
    comparison.evaluate()

    assert len(plugin.parsed.splitlines()) <= 10
    assert "assert" in comparison.parsed


def test_the_guides_shortest_job_first_runs_the_short_job_first():
    _, code, _ = Sybil(parsers=[PythonCodeBlockParser()]).parse(GUIDE).examples()
    Path("shortest_plugin.py").write_text(code.parsed)
    Path("jobs.csv").write_text("arrival,duration,gpu\n0,10,8\n1,100,8\n2,1,8\n")
    policies = ("--policy=default", "--policy=shortest_plugin:ShortestFirst")

    result = run("--trace=jobs.csv", "--nodes=1", *policies, "--json=-")

    assert [it["waiting_s"]["max"] for it in json.loads(result.stdout)["policies"]] == [108, 10]


def test_the_commands_of_the_guide_run():
    commands = re.findall(r"^\$ kactors bench scheduler (.*)", GUIDE.read_text(), re.MULTILINE)

    results = [run(*shlex.split(command)) for command in commands if "pods.json" not in command]

    assert [result.exit_code for result in results] == [0] * 4
    assert "max 1.83 h 0 s" in " ".join(results[0].stdout.split())
