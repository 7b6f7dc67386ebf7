"""Runs commands as real processes in the folder of a user's project."""

import os
import shlex
import signal
import subprocess
import sys
import time  # noqa: TID251 - real processes
import xml.etree.ElementTree as ET
from contextlib import chdir, suppress
from pathlib import Path
from unittest.mock import patch

import attrs
from click.testing import CliRunner

from kactors.cli.main import main
from tests.cli.contract.columns import Column
from tests.cli.contract.users_code import DATA

_MINIMAL_RAFT = Path(__file__).parents[3] / "docs/guides/minimal_raft.py"
_PATIENCE_S = 120
#: The statements `on_import` and `at_work` stand in the lines 3 and 4.
_HEAD = """#!{python} -S
import atexit, os, sys, time
{on_import}
def at_work(): {at_work}
BUG, LONG = {bug}, {long}
def wait_for_signal():
    open("at_work", "w").close()
    while not os.path.exists("signalled"):
        time.sleep(0.01)
"""
#: Without this, a command that runs no code of the user could end before it gets its signal.
_WAITS_IN_WORKERS = """
from kactors.cli.main import main
os.register_at_fork(after_in_child=at_work)
main()
"""
PYTEST_OPTIONS = {
    "--junit": "--junitxml",
    "--max-time": "--kactors-max-time",
    "--replays": "--kactors-replays",
    "--accept": "--kactors-accept",
}


@attrs.frozen
class Ended:
    """A command that has ended."""

    status: int
    out: str
    err: str
    folder: Path

    def expect(self, *statuses: int) -> None:
        """Assert that it has one of these statuses, and has printed no traceback of kactors."""
        assert self.status in statuses, self.out + self.err
        assert "Traceback" not in self.err, self.err

    @property
    def junit_is_red(self) -> bool:
        """Whether a CI system would show its JUnit file as failed."""
        tree = ET.parse(self.folder / "junit.xml")
        return any(element.tag in {"failure", "error"} for element in tree.iter())


def write_project(
    folder: Path,
    column: Column,
    options: str = "",
    *,
    spelling: str = "mine.py",
    on_import: str = "",
    at_work: str = "pass",
    bug: bool = False,
    long: bool = False,
) -> str:
    """Write the files of a project, and return the command line of a column."""
    head = _HEAD.format(
        python=sys.executable, on_import=on_import, at_work=at_work, bug=bug, long=long
    )
    file = Path(spelling).with_name("mine.py")
    code = {file: head + column.code, file.with_name("minimal_raft.py"): _MINIMAL_RAFT.read_text()}
    for name, text in (DATA | code).items():
        (folder / name).parent.mkdir(exist_ok=True)
        (folder / name).write_text(text)
    (folder / file).chmod(0o755)
    if column.name == "pytest":
        options = shlex.join(PYTEST_OPTIONS.get(word, word) for word in shlex.split(options))
    line = column.line.format(shlex.quote(spelling))
    size = column.long if long else column.short
    return f"{line} {size} {options}"


def run_in(folder: Path, column: Column, options: str = "", *, stop: int = 0, **project) -> Ended:
    """Write a project, and run a column's command in it; ``stop`` is a signal for it."""
    line = write_project(folder, column, options, **project)
    if stop and not column.code:
        with (folder / "mine.py").open("a") as file:
            file.write(_WAITS_IN_WORKERS)
        line = line.replace("kactors", "python mine.py", 1)
    return execute(line, folder, stop)


def refused_in(folder: Path, column: Column, options: str = "", **project) -> Ended:
    """Like `run_in`, but in this process, which is cheaper for a command that runs nothing."""
    line = write_project(folder, column, options, **project)
    program, *words = shlex.split(line)
    if program != "kactors":
        return execute(line, folder)
    with chdir(folder), patch.object(sys, "path", [str(folder), *sys.path]):
        sys.modules.pop("mine", None)  # that of another test
        result = CliRunner().invoke(main, words, catch_exceptions=False)
    return Ended(result.exit_code, result.stdout, result.stderr, folder)


def execute(line: str, folder: Path, stop: int = 0) -> Ended:
    """Run a command line, and send it a signal once it is at work."""
    program, *words = shlex.split(line)
    module = [] if program == "python" else ["-m", program]
    with subprocess.Popen(
        [sys.executable, *module, *words],
        cwd=folder,
        env=os.environ | {"PYTHONUNBUFFERED": ""},  # buffers decide where a print ends up
        text=True,
        start_new_session=True,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        # A shell starts background jobs, such as this suite may be, with Ctrl-C ignored.
        preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),  # noqa: PLW1509 - it takes no locks
    ) as process:
        try:
            if stop:
                _wait_for_work(process, folder)
                # A terminal signals the whole group, and a CI system only the command.
                (os.killpg if stop == signal.SIGINT else os.kill)(process.pid, stop)
                (folder / "signalled").touch()
            out, err = process.communicate(timeout=_PATIENCE_S)
        finally:
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGKILL)
    return Ended(process.returncode, out, err, folder)


def _wait_for_work(process: subprocess.Popen, folder: Path) -> None:
    """Wait for the file of the user's code."""
    deadline = time.monotonic() + _PATIENCE_S
    while not (folder / "at_work").exists():
        assert time.monotonic() < deadline, "the command has not begun its work"
        with suppress(subprocess.TimeoutExpired):
            output = process.communicate(timeout=0.02)
            raise AssertionError(f"the command has ended before the signal: {output}")
