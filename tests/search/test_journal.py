"""Tests of the file from which an interrupted hunt goes on."""

import json
import os
import shutil
import subprocess
import sys
from contextlib import suppress
from pathlib import Path
from tempfile import TemporaryFile

import pytest

from kactors.search.inputs import inputs_so_far, recording
from kactors.search.journal import Journal, JournalError
from kactors.search.run_summary import Run


def opened(path: Path, notes: list[str] | None = None, options: str = "") -> Journal[Run]:
    """Return a journal that adds its messages to a list."""
    return Journal(path, Run, options, ([] if notes is None else notes).append)


def run_of(seed: int) -> Run:
    """Return a finished run."""
    texts = dict.fromkeys(("signature", "text", "replay", "source", "digest"), "")
    return Run(scenario="tiny", seed=seed, virtual_s=1, wall_s=1, faults={}, probes={}, **texts)


def test_finished_runs_are_found_again(tmp_path: Path) -> None:
    """Also behind a line at which the command was killed, and after Notepad has saved the file."""
    path = tmp_path / "runs.jsonl"
    opened(path).add(("tiny",), 1, run_of(1), ())
    with path.open("a") as file:
        file.write('{"of": "12')
    opened(path).add(("tiny",), 2, run_of(2), ())
    path.write_bytes(b"\xef\xbb\xbf" + path.read_bytes().replace(b"\n", b"\r\n"))

    journal = opened(path)

    assert [journal.find(("tiny",), seed) for seed in (1, 2, 3)] == [run_of(1), run_of(2), None]
    assert journal.find(("other",), 1) is None
    assert opened(path, options="lean").find(("tiny",), 1) is None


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
        opened(path)

    assert path.read_bytes() == content


def test_a_count_among_the_sums_stays_an_integer(tmp_path: Path) -> None:
    run = Run(scenario="tiny", seed=0, signature="", sums={"writes": 4})
    opened(tmp_path / "runs").add((), 0, run, ())
    assert repr(opened(tmp_path / "runs").find((), 0)) == repr(run)


def test_an_empty_file_is_a_journal_without_runs(tmp_path: Path) -> None:
    """``mktemp`` makes such a file."""
    path = tmp_path / "new"
    path.touch()
    assert opened(path).find((), 0) is None


@pytest.mark.parametrize(
    "text",
    [
        '{"of": "ab", "number": 0, "scenario": "tiny", "seed": 0, "signature": ""}\n',
        '{"format": "kactors perturb 1", "campaign": "ab"}\n["key", 1]\n["cut off',
    ],
)
def test_a_file_that_names_no_inputs_is_continued_with_a_note(tmp_path: Path, text: str) -> None:
    path, notes = tmp_path / "runs.jsonl", list[str]()
    path.write_text(text)

    opened(path, notes).add((), 0, run_of(0), ())

    assert "does not say what they have read" in notes[0]
    assert opened(path).find((), 0) == run_of(0)


def start(*command: str) -> None:
    """Start a program, whose file need not be executable."""
    with suppress(OSError):
        subprocess.run(command, check=False)


def load_image() -> None:
    """Load a folder as an image, which opens none of its files."""
    from kactors.images.loading import load_images

    load_images("root")


def list_after_a_program() -> None:
    """List a folder through the functions that a simulated program leaves behind."""
    from kactors.programs.patches import files

    files.install()
    list(Path("app").iterdir())


FILES = (
    "app/web.yaml", "chart/Chart.yaml", "chart/templates/web.yaml", "base/kustomization.yaml",
    "base/web.yaml", "prod/kustomization.yaml", "root/bin/web", "node", "main.js", "library.js",
    "helm", "kubectl", "notes.txt", "site-packages/node/core.py",
)  # fmt: skip


@pytest.mark.slow
@pytest.mark.own_copy  # an audit hook cannot be removed
@pytest.mark.parametrize(
    ("read", "edited"),
    [
        (lambda: Path("app/web.yaml").read_text(), "app/web.yaml"),
        (lambda: list(Path("app").iterdir()), "app/new.yaml"),
        (list_after_a_program, "app/new.yaml"),
        (lambda: Path("optional.txt").read_text(), "optional.txt"),
        (lambda: Path("site-packages/node/core.py").read_text(), "site-packages/node/core.py"),
        (lambda: Path("marker").is_file(), "marker"),
        (lambda: list(Path("extras").glob("*.txt")), "extras/new.txt"),
        (lambda: "TOY_SIZE" in os.environ, "$TOY_SIZE"),
        (lambda: start("./helm", "version"), "$PATH"),
        (lambda: None, "$PYTHONPATH"),
        (lambda: start("./helm", "template", "chart"), "chart/templates/web.yaml"),
        (lambda: start("./helm", "template", "chart"), "helm"),
        (lambda: start("./kubectl", "kustomize", "prod"), "base/web.yaml"),
        (lambda: start("./node", "main.js", "."), "library.js"),
        pytest.param(load_image, "root/bin/web", marks=pytest.mark.kubernetes),
    ],
)
def test_a_run_is_current_until_one_of_its_inputs_changes(tmp_path, monkeypatch, read, edited):
    for name in FILES:
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text("resources: [../base]")
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(tmp_path / "site-packages")
    monkeypatch.syspath_prepend(tmp_path)  # with the script "node", as in a folder bin
    path, notes = Path("runs.jsonl"), []
    with recording():
        with suppress(FileNotFoundError):
            read()
        TemporaryFile(dir=tmp_path).close()  # which opens the folder for writing
        Path("notes.txt").write_text("an output")
        Path("notes.txt").read_text()
        names = {
            name
            for name in inputs_so_far()
            if str(tmp_path) in name or name.startswith(("V", "Pnode"))
        }
    opened(path).add((), 0, run_of(0), names)

    Path("notes.txt").write_text("another output")
    monkeypatch.setenv("UNREAD", "edited")
    assert opened(path).find((), 0) == run_of(0)
    if edited.startswith("$"):
        monkeypatch.setenv(edited[1:], "edited")
    else:
        Path(edited).parent.mkdir(exist_ok=True)
        Path(edited).write_text("edited")
    assert opened(path, notes).find((), 0) is None
    assert "are made again, because of a change in" in notes[0]


@pytest.mark.slow
@pytest.mark.live
def test_a_hunt_notices_the_data_that_an_imported_module_reads(tmp_path: Path) -> None:
    """A copy of the project resumes as well, and looks at its own files."""
    first, second = tmp_path / "first", tmp_path / "second"
    first.mkdir()
    (first / "violation.txt").write_text("")
    (first / "helper.py").write_text("VIOLATION = open('violation.txt').read() or None")
    (first / "toy.py").write_text(
        "from types import SimpleNamespace\nimport helper\nfrom kactors.search import Subject\n"
        "class Toy(Subject):\n"
        "    def draw(self, seed, number): return number\n"
        "    def run(self, n): return SimpleNamespace(schedule=n, violation=helper.VIOLATION)\n"
    )

    def hunt(folder: Path) -> tuple[int, str]:
        command = [sys.executable, "-m", "kactors", "hunt", "toy.py", "--runs=1", "--resume=j"]
        done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
        return done.returncode, done.stderr

    assert hunt(first)[0] == 0
    assert "Pkactors" in json.loads((first / "j").read_text())["inputs"]
    shutil.copytree(first, second)
    assert "cannot see a new file" in hunt(second)[1]
    (second / "violation.txt").write_text("broken")
    status, messages = hunt(second)
    assert (status, "because of a change in violation.txt." in messages) == (1, True)
