"""Jobs for the tests of workers. Each worker imports this module, so it must not import pytest."""

import os
import signal
import subprocess
import sys
import time  # noqa: TID251 - waits for another real process
from collections.abc import Callable, Generator, Iterator, Sequence
from functools import partial
from pathlib import Path
from typing import Any

from kactors.forks.forked_process import Death, in_copy
from kactors.search.dask_workers import Workers
from kactors.search.workers import JobResult, run_series


def run_jobs[T](
    function: Callable[..., T], jobs: Sequence[tuple[Any, ...]], processes: Workers
) -> Generator[JobResult[T]]:
    """Run each job in a process of its own."""
    yield from run_series(_alone, [((function, job), 1) for job in jobs], processes)


def _alone[T](function: Callable[..., T], arguments: tuple[Any, ...]) -> tuple[T]:
    return (function(*arguments),)


def double(number: int) -> int:
    """Do what is asked."""
    return 2 * number


def fail(text: str) -> None:
    """Raise what is asked."""
    raise ValueError(text)


def die(how: int) -> None:
    """End this process: by a signal, or with a status if it is negative."""
    if how < 0:
        os._exit(-how)
    os.kill(os.getpid(), how)


def linger(directory: str) -> None:
    """Leave the number of this process in a file, and stay."""
    # The file appears with its content: this process is killed as soon as it exists.
    Path(directory, "pid.new").write_text(str(os.getpid()))
    Path(directory, "pid.new").rename(Path(directory, "pid"))
    signal.pause()


def linger_or_double(directory: str, number: int) -> int:
    """Stay, or wait until another stays and do what is asked."""
    if number < 0:
        linger(directory)
    while not Path(directory, "pid").exists():
        time.sleep(0.01)
    return 2 * number


def several(*numbers: int) -> Iterator[int | Death]:
    """Double each number; at 0 a copy of this process dies, and below 0 the process itself."""
    for number in numbers:
        if number < 0:
            os.kill(os.getpid(), signal.SIGKILL)
        yield 2 * number if number else in_copy(lambda: os._exit(3))


def linger_in_a_copy(directory: str) -> Iterator[int | Death]:
    """Do one job, and stay in a copy of this process."""
    yield 1
    yield in_copy(partial(linger_or_double, directory, -1))


def output_of(name: str) -> str:
    """Return what a Python file prints."""
    return subprocess.check_output([sys.executable, name], text=True)


def files_beside(name: str) -> dict[str, str]:
    """Return the texts of the files in the folder of a file, by their names."""
    return {file.name: file.read_text() for file in Path(name).parent.iterdir()}


def workload_and_place(path):
    from kactors.scenario.loader import load

    folder = Path(path).parent / "app"
    return load(Path(path)).scenario.workload[0]["metadata"]["name"], folder.is_symlink()
