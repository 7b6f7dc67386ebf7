"""In pytest, a sweep takes the options of the command line, and its failure can be replayed."""

import os
import re
import shlex
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.slow

TEST = """
from functools import partial
from kactors.testing import sweep
from tests.testing.sweeps import ledger

def test_ledger(monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    {before}
    sweep(partial(ledger.setup, {bug!r}), ledger.workload, ledger.check, second_faults=False)
"""
EARLIER = "sweep(partial(ledger.setup, ''), lambda: ledger.ask('list'), second_faults=False)"


def run(folder, module, *words):
    return subprocess.run(
        [sys.executable, "-m", module, *words],
        cwd=folder,
        env=os.environ | {"PYTHONPATH": str(Path(__file__).parents[2])},
        capture_output=True,
        text=True,
        check=False,
    )


def test_a_failure_has_no_frame_of_kactors_and_both_commands_repeat_its_own_sweep(tmp_path):
    (tmp_path / "test_it.py").write_text(TEST.format(bug="early answer", before=EARLIER))

    output = run(tmp_path, "pytest", "-q", "--kactors-fault=kill").stdout

    assert "kactors/" not in output.replace(".kactors/", "")
    sentence = re.search(r"ledger was killed .* the check failed", output)[0]
    for label in ("Again", "Replay"):
        again = run(tmp_path, *shlex.split(re.search(rf"{label}: +(.*)", output)[1]))
        assert again.returncode == 1
        assert sentence in again.stdout
    known = re.search(r"--kactors-accept (\S+)", output)[1]
    accepted = run(tmp_path, *shlex.split(re.search("Replay: (.*)", output)[1]), "--accept", known)
    assert accepted.returncode == 0
    assert "matches no" not in accepted.stdout


def test_the_summary_says_what_was_tested_and_a_pass_needs_the_core(tmp_path):
    (tmp_path / "test_it.py").write_text(TEST.format(bug="", before=""))

    done = run(tmp_path, "pytest", "-q", "--kactors-runs=6")

    assert "The sweep tried 6 of the 48 faults that fit 14 points, with only 6 of" in done.stdout
    assert done.returncode == 3
