"""The guide to shared GPUs does what it says."""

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

pytestmark = pytest.mark.usefixtures("young_garbage_only")

ROOT = Path(__file__).parents[2]
GUIDE = ROOT / "docs" / "guides" / "gpu_sharing.md"


@pytest.fixture(autouse=True)
def _in_copy_of_example(tmp_path, monkeypatch):
    monkeypatch.chdir(shutil.copytree(ROOT / "examples" / "gpu_sharing", tmp_path / "example"))
    monkeypatch.setattr(sys, "path", [*sys.path])


def test_the_plugin_of_the_guide_runs():
    (example,) = Sybil(parsers=[PythonCodeBlockParser()]).parse(GUIDE).examples()

    example.evaluate()

    assert "assert" in example.parsed


def test_random_placement_allocates_least_with_the_command_of_the_guide():
    (command,) = re.findall(r"\$ kactors bench scheduler (.*?)```", GUIDE.read_text(), re.DOTALL)
    Path("openb_pod_list_default.csv").write_text("cpu,gpu,count\n2,0.3,3\n4,0.6,1\n8,2,2\n")
    Path("openb_node_list_gpu_node.csv").write_text("node,cpu,gpu,count\nn,32,4,4\n")

    result = run(*shlex.split(command.replace("\\\n", "")), "--json=-")

    random, best_fit, fgd = (
        policy["summary"]["final_utilization.kactors.dev/gpu-milli"]["mean"]
        for policy in json.loads(result.stdout)["policies"]
    )
    assert random < min(best_fit, fgd)
