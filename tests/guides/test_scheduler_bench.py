"""The pages about the scheduler's benchmark do what they say."""

import re
import shlex
import sys
from pathlib import Path

import pytest
from sybil import Sybil
from sybil.parsers.markdown import PythonCodeBlockParser

from tests.cli.test_bench import run
from tests.guides.programs import ROOT

pytestmark = pytest.mark.usefixtures("young_garbage_only")

TUTORIAL = ROOT / "docs" / "tutorial" / "scheduler_bench.md"
REFERENCE = ROOT / "docs" / "reference" / "scheduler_bench.md"


@pytest.mark.slow
def test_every_block_of_the_reference_runs() -> None:
    """The blocks assert their own claims."""
    document = Sybil(parsers=[PythonCodeBlockParser()]).parse(REFERENCE)
    examples = list(document.examples())

    for example in examples:
        example.evaluate()

    assert len(examples) == 1
    assert all("assert" in example.parsed for example in examples)


@pytest.mark.nightly
def test_the_tutorials_plugin_is_a_regression_and_faster_when_vectorized(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", [*sys.path])
    text = TUTORIAL.read_text()
    for name, code in re.findall(r"`(\w+\.py)`:\n\n```python\n(.*?)```", text, re.DOTALL):
        Path(name).write_text(code)
    commands = re.findall(r"^\$ kactors bench scheduler (.*)", text, re.MULTILINE)

    results = [run(*shlex.split(command), "--nodes=100", "--pods=1000") for command in commands]

    assert [result.exit_code for result in results] == [0, 1, 0, 0]
    _, plain, profile, vectorized = (result.stdout for result in results)
    assert "% slower" in plain
    assert "score: PreferIdle" in profile
    assert pods_per_cpu_second(vectorized) > pods_per_cpu_second(plain)


def pods_per_cpu_second(output):
    return int(re.findall(r"pods per CPU second +([\d,]+)", output)[0].replace(",", ""))
