"""Garbage collection while programs run: only at fixed virtual times, to be reproducible.

Libraries close forgotten connections when their objects are collected. When Python does that by
itself depends on all allocations of the whole test run.
"""

import gc
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from typing import Final

from kactors.interpreter.garbage import paused_collector
from kactors.runtime import sleep

COLLECT_SECONDS: Final = 60.0
_SURVIVORS_MAX: Final = 5_000
"""Several times the objects of a new world."""


class _Garbage:
    """The number of running programs, and the pause of the garbage collector that they share."""

    programs = 0
    series = 0  # the number of open `series_of_worlds`
    pause = ExitStack()
    blocks = 0  # of memory, after the latest collection of everything


def _collect_if_grown() -> None:
    """Collect the garbage of earlier worlds if the memory has grown by a quarter.

    Python would not, in a process that runs one short world after the other: it starts counting
    again whenever objects are exempted.
    """
    blocks = sys.getallocatedblocks()
    if _Garbage.blocks and blocks > _Garbage.blocks * 5 // 4:
        gc.collect()
        _Garbage.blocks = sys.getallocatedblocks()
    elif not _Garbage.blocks or blocks < _Garbage.blocks:
        _Garbage.blocks = blocks


def _exempt_old_objects() -> None:
    if gc.isenabled():
        _collect_if_grown()
    gc.freeze()


def _collect_previous_world() -> None:
    gc.collect()
    if len(gc.get_objects()) > _SURVIVORS_MAX:  # such as modules, which a run has imported
        gc.freeze()


def accept_growth() -> None:
    """Let the present size of the memory cause no collection, because its objects are to stay."""
    _Garbage.blocks = sys.getallocatedblocks()


@contextmanager
def own_garbage() -> Iterator[None]:
    """Disable automatic garbage collection, and exempt objects that are older than the programs."""
    if not _Garbage.programs:
        if _Garbage.series:
            _collect_previous_world()
        else:
            _exempt_old_objects()
        _Garbage.pause.enter_context(paused_collector())
    _Garbage.programs += 1
    try:
        yield
    finally:
        _Garbage.programs -= 1
        if not _Garbage.programs:
            if not _Garbage.series:
                gc.unfreeze()
            _Garbage.pause.close()


@contextmanager
def series_of_worlds() -> Iterator[None]:
    """Exempt the present objects once for many short worlds, each of which is then collected soon.

    Otherwise each world is exempted with them, and only a search of the whole memory frees it.
    """
    if not (_Garbage.programs or _Garbage.series):
        _exempt_old_objects()
    _Garbage.series += 1
    try:
        yield
    finally:
        _Garbage.series -= 1
        if not (_Garbage.programs or _Garbage.series):
            gc.unfreeze()


async def collect_now_and_then() -> None:
    """Collect garbage at fixed virtual times."""
    while True:
        await sleep(COLLECT_SECONDS)
        if _Garbage.programs:
            gc.collect()
