"""The pages about traces do what they say."""

import json
import re
import shlex
import shutil
import sys
from pathlib import Path

import pytest
from sybil import Sybil
from sybil.parsers.markdown import PythonCodeBlockParser

from tests.cli.test_bench import run
from tests.guides.programs import GUIDES, ROOT

pytestmark = pytest.mark.usefixtures("young_garbage_only")

TUTORIAL = ROOT / "docs" / "tutorial" / "scheduler_traces.md"
REFERENCE = ROOT / "docs" / "reference" / "scheduler_traces.md"
PLUGINS = GUIDES / "scheduler_plugins.md"
GPUS = GUIDES / "shared_gpus.md"


@pytest.fixture(autouse=True)
def _in_folder_with_trace(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", [*sys.path])
    (trace,) = re.findall(r"```text\n(.*?)```", TUTORIAL.read_text(), re.DOTALL)
    Path("jobs.csv").write_text(trace)


def test_the_plugin_of_the_guide_runs():
    plugin, _, comparison = Sybil(parsers=[PythonCodeBlockParser()]).parse(PLUGINS).examples()

    plugin.evaluate()
    comparison.evaluate()

    assert len(plugin.parsed.splitlines()) <= 10
    assert "assert" in comparison.parsed


@pytest.mark.slow
def test_the_guides_shortest_job_first_runs_the_short_job_first():
    _, code, *_ = Sybil(parsers=[PythonCodeBlockParser()]).parse(PLUGINS).examples()
    Path("shortest_plugin.py").write_text(code.parsed)
    Path("jobs.csv").write_text("arrival,duration,gpu\n0,10,8\n1,100,8\n2,1,8\n")
    policies = ("--policy=default", "--policy=shortest_plugin:ShortestFirst")

    result = run("--trace=jobs.csv", "--nodes=1", *policies, "--json=-")

    assert [it["waiting_s"]["max"] for it in json.loads(result.stdout)["policies"]] == [108, 10]


@pytest.mark.slow
def test_the_commands_of_the_reference_run():
    commands = re.findall(r"^\$ kactors bench scheduler (.*)", REFERENCE.read_text(), re.MULTILINE)

    results = [run(*shlex.split(command)) for command in commands]

    assert [result.exit_code for result in results] == [0] * 3


@pytest.mark.slow
def test_the_tutorials_job_waits_unless_pods_are_packed():
    text = TUTORIAL.read_text()
    failure, fix = re.findall(r"\$ kactors bench scheduler (.*?)\n(.*?)```", text, re.DOTALL)

    for command, shown in (failure, fix):
        result = run(*shlex.split(command))
        printed = " ".join(result.output.split())
        assert result.exit_code == 0
        for part in shown.split("..."):
            assert " ".join(part.split()) in printed

    assert "max 1.83 h 0 s" in printed
    rows = [line.split(",") for line in Path("pods.csv").read_text().splitlines()]
    assert "\n".join(f"{row[3]},{row[7]},{row[12]}" for row in rows) in text


@pytest.mark.slow
def test_the_plugin_for_shared_gpus_runs():
    (example,) = Sybil(parsers=[PythonCodeBlockParser()]).parse(GPUS).examples()

    example.evaluate()

    assert "assert" in example.parsed


@pytest.mark.nightly
def test_random_placement_allocates_least_with_the_command_of_the_guide():
    shutil.copytree(ROOT / "examples" / "gpu_sharing", ".", dirs_exist_ok=True)
    (command,) = re.findall(
        r"\$ kactors bench scheduler (--trace openb.*?)```", GPUS.read_text(), re.DOTALL
    )
    Path("openb_pod_list_default.csv").write_text("cpu,gpu,count\n2,0.3,3\n4,0.6,1\n8,2,2\n")
    Path("openb_node_list_gpu_node.csv").write_text("node,cpu,gpu,count\nn,32,4,4\n")

    result = run(*shlex.split(command.replace("\\\n", "")), "--json=-")

    random, best_fit, fgd = (
        policy["summary"]["final_utilization.kactors.dev/gpu-milli"]["mean"]
        for policy in json.loads(result.stdout)["policies"]
    )
    assert random < min(best_fit, fgd)
