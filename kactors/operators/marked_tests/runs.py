"""Output, temporary folders and cores for runs in copies of pytest's process."""

import fcntl
import os
import tempfile
from collections.abc import Generator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Any, Final

import pytest

from kactors.system import platforms

#: The parent's captures, which its copies neither use nor close.
_ABANDONED: Final[list[Any]] = []


def prepare_for_copies(item: pytest.Item) -> None:
    """Create the base folder of ``tmp_path``; a copy that did so would delete the others' files."""
    if (temporary_paths := getattr(item.config, "_tmp_path_factory", None)) is not None:
        temporary_paths.getbasetemp()


def detach_copy(item: pytest.Item) -> None:
    """Keep a copy from reporting, from ending the parent's fixtures, and from using its capture."""
    item.config.hook.pytest_runtest_logreport._hookimpls.clear()
    for finalizers, _ in item.session._setupstate.stack.values():
        finalizers.clear()
    capture: Any = item.config.pluginmanager.getplugin("capturemanager")
    if capture is not None and capture._global_capturing is not None:
        _ABANDONED.append(capture._global_capturing)
        capture._global_capturing = None
        capture.start_global_capturing()
        capture.suspend_global_capture(in_=False)


@contextmanager
def reserved_cores(jobs: int | None = None) -> Generator[int]:
    """Reserve the cores that no other worker of pytest-xdist uses; yield their number.

    So a single test uses all cores, and each of many concurrent tests gets at least one. The locks
    belong to this process alone, so they are released even if it dies.

    Args:
        jobs: the number of cores for all workers together; by default the usable ones.
    """
    cores, run = jobs or platforms.usable_cores(), os.environ.get("PYTEST_XDIST_TESTRUNUID")
    if not run:
        yield cores
        return
    folder, reserved = Path(tempfile.gettempdir(), f"kactors-cores-{run}"), 0
    folder.mkdir(mode=0o700, exist_ok=True)
    with ExitStack() as locks:
        for number in range(cores):
            file = locks.enter_context((folder / str(number)).open("ab"))
            with suppress(OSError):
                fcntl.lockf(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
                reserved += 1
        yield max(1, reserved)
