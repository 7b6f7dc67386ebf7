"""The settings of Python's garbage collector: its thresholds, and pauses.

This lies below `kactors.runtime`, which the start of a command must not import. See ADR 16.
"""

import atexit
import gc
import sys
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager
from typing import Final

#: New containers between two collections. A simulated world holds millions for long, and hardly any
#: of its garbage is cyclic. Looking for it takes an eighth of the time of a cluster with hundreds
#: of pods at Python's own 700, and still 3 % of a short run at 50,000. A command has the same
#: number, because with fewer the end of each simulation would cause a collection.
_ALLOCATIONS: Final = 400_000
#: A store and its caches are almost free of cycles, and a look at all objects holds up all answers:
#: with Python's own 700, 10 and 10, the slowest of a hundred puts takes ten times as long.
_SERVER_THRESHOLDS: Final = (50_000, 50, 100)
_BENCHMARK_THRESHOLDS: Final = (50_000, 20, 1000)
_MANY_MODULES: Final = 100


def collect_rarely() -> None:
    """Collect less often in a server process, and exclude all objects that exist already."""
    gc.freeze()
    gc.set_threshold(*_SERVER_THRESHOLDS)


def collect_rarely_in_command() -> None:
    """Collect as rarely as a simulation does, and not at all when the process ends."""
    gc.set_threshold(_ALLOCATIONS)
    # Taking a cluster apart object by object at the exit would be 3 % of a short run.
    atexit.unregister(gc.freeze)
    atexit.register(gc.freeze)


@contextmanager
def restored_thresholds(*meanwhile: int) -> Iterator[None]:
    """Restore the thresholds at the end of the context, which may have its own."""
    before = gc.get_threshold()
    gc.set_threshold(*(meanwhile or before))
    try:
        yield
    finally:
        gc.set_threshold(*before)


def rare_collections() -> AbstractContextManager[None]:
    """Return a context in which the collector runs less often, unless it is disabled.

    The end of the context may cause a collection, so use one context around many short runs.
    """
    allocations = gc.get_threshold()[0]
    return restored_thresholds(allocations and max(allocations, _ALLOCATIONS))


@contextmanager
def paused_collector() -> Iterator[None]:
    """Collect only on request while the context is open."""
    was_enabled = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if was_enabled:
            gc.enable()


@contextmanager
def loading_modules() -> Iterator[None]:
    """Pause the collector; after many imports, exclude all objects from later collections.

    Modules live until the process ends, and searching them once takes a tenth of a command's start.
    """
    before = len(sys.modules)
    with paused_collector():
        try:
            yield
        finally:
            if len(sys.modules) - before >= _MANY_MODULES:
                gc.freeze()


@contextmanager
def frozen_heap() -> Iterator[None]:
    """Exclude existing objects from collections during a benchmark.

    A cluster of thousands of nodes has a million permanent objects; traversing them repeatedly
    takes a sixth of the time.
    """
    gc.collect()
    gc.freeze()
    try:
        with restored_thresholds(*_BENCHMARK_THRESHOLDS):
            yield
    finally:
        gc.unfreeze()
