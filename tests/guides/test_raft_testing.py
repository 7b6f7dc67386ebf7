"""The guides to testing one's own Raft do what they say."""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
from sybil import Sybil
from sybil.parsers.markdown import PythonCodeBlockParser

from tests.guides.programs import GUIDES, TUTORIAL, load, with_diffs

GUIDE = GUIDES / "raft_in_pytest.md"


def assert_prints(block: str, folder: Path, *, status: int) -> None:
    """Run the command in the first line; ``...`` in the other lines stands for any text."""
    command, _, shown = block.partition("\n")
    result = subprocess.run(
        [sys.executable, "-m", *command.split()[1:]],
        cwd=folder,
        env=os.environ | {"PYTHONHASHSEED": "0"},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
    )
    pattern = ".*".join(map(re.escape, re.split(r"\.\.\.\n?", shown)))
    assert re.match(pattern, result.stdout, re.DOTALL), result.stdout
    assert result.returncode == status


@pytest.mark.slow
@pytest.mark.nightly
def test_the_tutorials_raft_loses_a_write_until_it_syncs_its_folder(tmp_path: Path) -> None:
    page = (TUTORIAL / "raft_testing.md").read_text(encoding="utf-8")
    hunt, replay, fixed = re.findall(r"```console\n(.*?)```", page, re.DOTALL)
    source = (GUIDES / "tcp_raft.py").read_text(encoding="utf-8")
    broken = source.replace("        os.fsync(folder)\n", "")
    shutil.copy(GUIDES / "tcp_raft_hunt.py", tmp_path)

    (tmp_path / "tcp_raft.py").write_text(broken)
    assert_prints(hunt, tmp_path, status=1)
    assert_prints(replay, tmp_path, status=1)

    (tmp_path / "tcp_raft.py").write_text(with_diffs(broken, page))
    assert_prints(fixed, tmp_path, status=0)


@pytest.mark.slow
def test_every_block_runs_and_prints_what_is_shown(capsys: Any) -> None:
    """In order, each after those before it; the failure it shows is the one it prints."""
    load("minimal_raft")
    document = Sybil(parsers=[PythonCodeBlockParser()]).parse(GUIDE)
    examples = list(document.examples())

    for example in examples:
        example.evaluate()

    assert len(examples) == 5
    printed = capsys.readouterr().out.splitlines()
    block = re.search(r"```text\n(.*?)```", GUIDE.read_text(encoding="utf-8"), re.DOTALL)
    assert block is not None
    shown = [line for line in block[1].splitlines() if line.strip() != "..."]
    places = [printed.index(line) for line in shown]
    assert len(shown) > 15
    assert places == sorted(places)
    assert document.namespace["FOUND"] == document.namespace["smallest"]


def test_the_blocks_about_the_specification_run_on_their_own(capsys: Any) -> None:
    page = GUIDES / "raft_specification.md"
    examples = list(Sybil(parsers=[PythonCodeBlockParser()]).parse(page).examples())

    for example in examples:
        example.evaluate()

    assert len(examples) == 2
    assert f"```text\n{capsys.readouterr().out}```" in page.read_text(encoding="utf-8")
