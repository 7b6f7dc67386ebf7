"""The guide to operators finds what it says, with the operator that it builds."""

import subprocess
import sys
from pathlib import Path

import pytest

from tests.guides.programs import GUIDES, ROOT
from tests.programs.native.conftest import Compile

pytestmark = pytest.mark.slow


def test_a_crash_after_a_write_doubles_a_secret(go_program: Compile, tmp_path: Path) -> None:
    manager = go_program(GUIDES / "operators" / "native" / "main.go")
    guide = (GUIDES / "operators.md").read_text()
    scenario = GUIDES / "operators" / "native" / "claims.py"
    options = ("--program", str(manager), "--fault", "crash", "--replays", str(tmp_path))
    command = (sys.executable, "-m", "kactors", "perturb", str(scenario), *options)

    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)

    said = guide.partition("--fault crash\n...\n")[2].partition("```")[0].splitlines()
    assert len(said) == 5
    for line in said[1:]:
        assert line in done.stdout, done.stderr[-2000:]
