"""Jobs in processes: results, exceptions, deaths, and the end."""

import os
import signal
import subprocess
import sys
import time  # noqa: TID251 - looks whether real processes are gone
from contextlib import closing, suppress
from pathlib import Path

import pytest

from kactors.forks.waiting_copy import CopyServer, leave_copy
from kactors.search.workers import JobResult, run_series
from tests.search.jobs import (
    die,
    double,
    fail,
    linger_in_a_copy,
    linger_or_double,
    run_jobs,
    several,
)

pytestmark = [pytest.mark.slow, pytest.mark.live]


def wait_for_end(directory: Path) -> None:
    """Wait until the process that lingers has ended, whether or not it was reaped."""
    stat = Path("/proc", (directory / "pid").read_text(), "stat")
    with suppress(FileNotFoundError, ProcessLookupError):
        while ") Z " not in stat.read_text():
            time.sleep(0.01)


def test_every_job_is_done() -> None:
    """More jobs than processes; each result says whose it is."""
    outcomes = list(run_jobs(double, [(number,) for number in range(5)], 2))

    assert sorted(outcomes, key=lambda done: done.number) == [
        JobResult(number, 2 * number) for number in range(5)
    ]


def test_no_jobs_are_done_at_once() -> None:
    assert list(run_jobs(double, [], 2)) == []


def test_an_exception_comes_with_its_place() -> None:
    """The caller gets what was raised, and reads where."""
    with pytest.raises(ValueError, match="on purpose") as caught:
        list(run_jobs(fail, [("on purpose",)], 1))

    assert "in fail" in caught.value.__notes__[0]


@pytest.mark.parametrize(
    ("how", "death"),
    [
        (signal.SIGKILL, "was killed by SIGKILL"),
        (signal.SIGRTMIN + 1, f"was killed by signal {signal.SIGRTMIN + 1}"),
        (-3, "ended with status 3"),
    ],
)
def test_a_death_concerns_one_job(how: int, death: str) -> None:
    """The other workers go on after any death of one."""
    dead, alive = run_jobs(die, [(int(how),), (0,)], 1)

    assert dead == JobResult(0, None, death)
    assert alive == JobResult(1, None)


def test_who_stops_asking_leaves_nobody_behind(tmp_path: Path) -> None:
    """Closing the iterator ends the workers that still run."""
    jobs = [(str(tmp_path), -1), (str(tmp_path), 4)]
    with closing(run_jobs(linger_or_double, jobs, 2)) as outcomes:
        first = next(outcomes)

    assert first == JobResult(1, 8)
    with pytest.raises(ProcessLookupError):
        os.kill(int((tmp_path / "pid").read_text()), 0)


def test_a_series_has_one_process_and_an_answer_for_each_job() -> None:
    outcomes = list(run_series(several, [((1, 0, 3), 3), ((4,), 1)], 2))

    assert sorted(outcomes, key=lambda done: done.number) == [
        JobResult(0, 2), JobResult(1, None, "ended with status 3"), JobResult(2, 6), JobResult(3, 8)
    ]  # fmt: skip


def test_the_death_of_a_series_concerns_what_is_left_of_it() -> None:
    """Results that were already sent are kept."""
    outcomes = list(run_series(several, [((1, -1, 3), 3), ((4,), 1)], 1))

    why = "was killed by SIGKILL"
    assert outcomes == [
        JobResult(0, 2),
        JobResult(1, None, why),
        JobResult(2, None, why),
        JobResult(3, 8),
    ]


def test_copies_end_with_who_made_them(tmp_path: Path) -> None:
    """Closing the iterator ends a worker's copy, too."""
    with closing(run_series(linger_in_a_copy, [((str(tmp_path),), 2)], 1)) as outcomes:
        assert next(outcomes) == JobResult(0, 1)
        while not (tmp_path / "pid").exists() or not (tmp_path / "pid").read_text():
            time.sleep(0.01)

    wait_for_end(tmp_path)


#: Leaves copies and workers behind unless they end with it; its argument says what it starts.
PARENT = """
import sys
from pathlib import Path
from tests.search.jobs import linger, linger_in_a_copy
from kactors.search.workers import run_series
from kactors.forks.forked_process import in_copy
if __name__ == "__main__":
    folder = sys.argv[2]
    match sys.argv[1]:
        case "copy of a worker":
            list(run_series(linger_in_a_copy, [((folder,), 2)], 1))
        case "copy":
            in_copy(lambda: linger(folder))
        case "interpreter":
            from kactors.scenario.campaigns.verify import RunConditions, fingerprints
            file = Path(folder, "lingers.py")
            file.write_text(f"from tests.search.jobs import linger; linger({folder!r})")
            fingerprints(file, 0, [RunConditions(hash_seed=1)])
"""


@pytest.mark.parametrize(
    "what", ["copy of a worker", "copy", pytest.param("interpreter", marks=pytest.mark.kubernetes)]
)
def test_what_a_command_starts_ends_with_it(tmp_path: Path, what: str) -> None:
    program = tmp_path / "parent.py"
    program.write_text(PARENT)
    root = Path(__file__).parents[2]
    command = [sys.executable, str(program), what, str(tmp_path)]
    with subprocess.Popen(command, env={**os.environ, "PYTHONPATH": str(root)}) as parent:
        while not (tmp_path / "pid").exists() or not (tmp_path / "pid").read_text():
            assert parent.poll() is None, "it has ended by itself"
            time.sleep(0.01)
        parent.kill()

    wait_for_end(tmp_path)


class _TwoParts(Exception):
    def __init__(self, first: str, second: str) -> None:
        super().__init__(f"{first} {second}")


def test_a_waiting_copy_passes_on_an_exception_with_a_constructor_of_its_own() -> None:
    def fail(word: str) -> None:
        raise _TwoParts(word, "failure")

    with CopyServer() as server:
        leave_copy(server.address, None, fail)
        (copy,) = server.accept()
        for word in ("first", "second"):
            with pytest.raises(_TwoParts, match=f"{word} failure"):
                copy.call(word)


_INTERRUPTED = """
import multiprocessing.forkserver, os, signal
from kactors.forks.forked_process import in_copy
from kactors.search.workers import run_series

def press_after(owner, name):
    function = getattr(owner, name)
    def call(*arguments):
        setattr(owner, name, function)
        result = function(*arguments)
        signal.raise_signal(signal.SIGINT)
        return result
    setattr(owner, name, call)

def hang(**options):
    list(run_series(signal.pause, [((), 1)], 1, **options))

signal.signal(signal.SIGINT, signal.default_int_handler)
try:
    {}
except KeyboardInterrupt:
    print(multiprocessing.active_children())
"""
_MOMENTS = {
    "the fork server imports": "hang(preload=['presses'])",
    "a worker lacks its job": (
        "press_after(multiprocessing.forkserver, 'connect_to_new_process'); hang()"
    ),
    "a fork has no handlers": "press_after(os, 'fork'); hang(forks=True)",
    "a copy has no owner": (
        "press_after(multiprocessing.process.BaseProcess, 'start'); in_copy(signal.pause)"
    ),
    "the first worker is killed": (
        "jobs = run_series(eval, [(('[1]',), 2), (('__import__(\"signal\").pause()',), 1)], 2); "
        "next(jobs); press_after(multiprocessing.process.BaseProcess, 'kill'); jobs.close()"
    ),
}


@pytest.mark.parametrize("moment", _MOMENTS)
def test_ctrl_c_leaves_no_traceback_and_no_process(moment: str, tmp_path: Path) -> None:
    (tmp_path / "presses.py").write_text("import os, signal; os.killpg(0, signal.SIGINT)")

    ended = subprocess.run(
        [sys.executable, "-c", _INTERRUPTED.format(_MOMENTS[moment])],
        cwd=tmp_path, start_new_session=True, capture_output=True, text=True, check=False,
        timeout=120,
    )  # fmt: skip

    assert (ended.stdout, ended.stderr) == ("[]\n", "")
