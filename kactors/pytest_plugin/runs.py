"""Runs of one test in parallel, each in a copy of this process."""

import fcntl
import os
import signal
import tempfile
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from multiprocessing.connection import wait
from pathlib import Path
from typing import Any, Final

import pytest

from kactors import platforms
from kactors.errors import KactorsError
from kactors.forks.forked_process import Copy, Death
from kactors.operators.scripted.schedule import Replay
from kactors.pytest_plugin.run import Run

_PAUSE_S: Final = 0.05
#: The parent's captures, which its copies neither use nor close.
_ABANDONED: Final[list[Any]] = []


def leave_signals_to_parent() -> None:
    """Ignore SIGTERM to the whole process group: the parent process ends its copies.

    The signal has a handler that does nothing, because child processes would inherit an ignored
    signal.
    """
    signal.signal(signal.SIGTERM, lambda *_: None)


def in_fresh_copy(item: pytest.Item, function: Callable[[], Run]) -> Copy[Run]:
    """Start a run in a copy of this process, with its own capture of output."""

    def run_in_child() -> Run:
        leave_signals_to_parent()
        capture: Any = item.config.pluginmanager.getplugin("capturemanager")
        if capture is not None and capture._global_capturing is not None:
            # The files behind it are the parent's, which other copies write to as well.
            _ABANDONED.append(capture._global_capturing)
            capture._global_capturing = None
            capture.start_global_capturing()
            capture.suspend_global_capture(in_=False)
        return function()

    # The first use of `tmp_path` recreates the base folder, which would delete other copies' files.
    if (temporary_paths := getattr(item.config, "_tmp_path_factory", None)) is not None:
        temporary_paths.getbasetemp()
    return Copy(run_in_child)


def result_of(copy: Copy[Run], replay: Replay) -> Run:
    """Return the outcome of a run.

    Raises:
        KactorsError: its process has died.
    """
    result = copy.result()
    if isinstance(result, Death):
        raise KactorsError(f"the process of the run with seed {replay} {result.why}")
    return result


def first_failure(
    replays: Iterable[Replay],
    begin: Callable[[Replay], Copy[Run]],
    done: Callable[[Run], None] = lambda _: None,
) -> Run:
    """Execute runs until one fails or is skipped; return the first such run in the given order.

    Args:
        replays: the runs in their order, at least one.
        begin: starts a run in a copy of this process.
        done: called with each run that has ended.

    Returns:
        It, or the last run if all held.
    """
    cores = Cores()
    running: dict[Any, tuple[int, Replay, Copy[Run], int]] = {}
    waiting: Iterator[tuple[int, Replay]] = enumerate(replays)
    failure: tuple[int, Run] | None = None
    last: Run | None = None
    more = True
    try:
        while True:
            while more and failure is None and (core := cores.take()) is not None:
                following = next(waiting, None)
                if following is None:
                    more = False
                    cores.give_back(core)
                    break
                copy = begin(following[1])
                running[copy.pipe] = (*following, copy, core)
            if not running and (failure is not None or not more):
                assert last is not None, "there is at least one run"
                return last if failure is None else failure[1]
            for pipe in wait(list(running), _PAUSE_S if more and failure is None else None):
                number, replay, copy, core = running.pop(pipe)
                cores.give_back(core)
                last = result_of(copy, replay)
                done(last)
                if (last.signature or last.ended) and (failure is None or number < failure[0]):
                    failure = (number, last)
            if failure is not None:  # a run before it may still fail
                for pipe, (number, _, copy, core) in list(running.items()):
                    if number > failure[0]:
                        del running[pipe]
                        cores.give_back(core)
                        copy.kill()
    finally:
        for _, _, copy, _ in running.values():
            with suppress(OSError):
                copy.kill()


class Cores:
    """Allots CPU cores to runs, among all workers of pytest-xdist.

    So a single test uses all cores, and many parallel tests do not use more. If a worker dies, its
    cores are released.
    """

    def __init__(self) -> None:
        self._free = list(range(platforms.usable_cores()))
        self._held: dict[int, int] = {}
        run = os.environ.get("PYTEST_XDIST_TESTRUNUID")
        self._folder = Path(tempfile.gettempdir(), f"kactors-cores-{run}") if run else None
        if self._folder is not None:
            self._folder.mkdir(mode=0o700, exist_ok=True)

    def take(self) -> int | None:
        """Reserve a free core; return its number, or ``None`` if all are in use."""
        for number in self._free:
            if self._folder is not None:
                file = os.open(self._folder / str(number), os.O_RDWR | os.O_CREAT, 0o600)
                try:
                    # Belongs to this process alone, and not to its copies.
                    fcntl.lockf(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
                except OSError:
                    os.close(file)
                    continue
                self._held[number] = file
            self._free.remove(number)
            return number
        return None

    def give_back(self, number: int) -> None:
        """Release a core."""
        self._free.append(number)
        file = self._held.pop(number, None)
        if file is not None:
            os.close(file)
