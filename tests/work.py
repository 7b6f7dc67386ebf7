"""Measures of work that do not depend on the speed of the machine."""

import ctypes
import signal
import sys
import time  # noqa: TID251 - the unit is measured in processor time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import Context
from functools import partial
from typing import Any

_UNIT_STEPS = 1_000_000
_LOOP_SECONDS = 0.03

#: Sends the signal of the kernel's watchdog, as if a quarter of its limit had passed. A short limit
#: would not do, because a program begins with a collection of the garbage of earlier tests. It
#: calls C, because Python's functions are simulated in programs.
tick_of_the_watchdog = partial(ctypes.CDLL(None)["raise"], signal.SIGVTALRM)


def lines_executed(function: Callable[[], object]) -> int:
    """Call a function, and count the lines of Python that it executes."""
    lines = 0

    def count(_frame: Any, event: str, _argument: Any) -> Any:
        nonlocal lines
        lines += event == "line"
        return count

    before = sys.gettrace()
    sys.settrace(count)
    try:
        function()
    finally:
        sys.settrace(before)
    return lines


def _cpu_seconds() -> float:
    """Return the real processor time, also within a simulation."""
    return Context().run(time.process_time)


@contextmanager
def costs_less_than(units: float, label: str) -> Iterator[None]:
    """Fail if the block takes more processor time than so many million steps of a loop.

    This is for work that is done in C, where lines cannot be counted.
    """
    began = _cpu_seconds()
    yield
    ended = _cpu_seconds()
    # While a simulation's watchdog is armed, this clock moves in ticks of some milliseconds.
    steps = 0
    while (loop_s := _cpu_seconds() - ended) < _LOOP_SECONDS:
        for _ in range(_UNIT_STEPS // 10):
            steps += 1
    cost = (ended - began) / (loop_s * _UNIT_STEPS / steps)
    assert cost < units, f"{label} costs {cost:.0f} units"
