"""Tests of the file from which an interrupted hunt goes on."""

from pathlib import Path

import pytest

from kactors.search.campaign import Run
from kactors.search.journal import Journal, JournalError


@pytest.fixture
def scenario(tmp_path: Path) -> str:
    """Write the file of a scenario; a journal only looks at its text."""
    path = tmp_path / "tiny.py"
    path.write_text("SCENARIO = None\n")
    return str(path)


def run_of(seed: int) -> Run:
    """Return a finished run."""
    texts = dict.fromkeys(("signature", "text", "replay", "source", "digest"), "")
    return Run(scenario="tiny", seed=seed, virtual_s=1, wall_s=1, faults={}, probes={}, **texts)


def test_finished_runs_are_found_again(tmp_path: Path, scenario: str) -> None:
    """Also behind a line at which the command was killed, and after Notepad has saved the file."""
    path = tmp_path / "runs.jsonl"
    Journal(path, Run).add((scenario,), 1, run_of(1))
    with path.open("a") as file:
        file.write('{"of": "12')
    Journal(path, Run).add((scenario,), 2, run_of(2))
    path.write_bytes(b"\xef\xbb\xbf" + path.read_bytes().replace(b"\n", b"\r\n"))

    journal = Journal(path, Run)

    assert [journal.find((scenario,), seed) is not None for seed in (1, 2, 3)] == [
        True,
        True,
        False,
    ]


@pytest.mark.parametrize(
    "content",
    [
        b"kind: Pod\n", b"{}\n", b'{"a": 1}\n', b"[1]\n", b"\xff\xfe{\x00", b"notes",
        b'{"of": 1}\n', b'{"of": "a", "seed": 1}\n', b"\x89PNG",
    ],
)  # fmt: skip
def test_another_file_is_refused_and_left_as_it_is(tmp_path: Path, content: bytes) -> None:
    path = tmp_path / "notes"
    path.write_bytes(content)

    with pytest.raises(JournalError, match="give --resume a file that it has written"):
        Journal(path, Run)

    assert path.read_bytes() == content


def test_an_empty_file_is_a_journal_without_runs(tmp_path: Path) -> None:
    """``mktemp`` makes such a file."""
    path = tmp_path / "new"
    path.touch()
    assert Journal(path, Run).runs == {}
