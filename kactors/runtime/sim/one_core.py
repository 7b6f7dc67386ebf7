"""Keeps a simulation and the processes that take turns with it on one core, on Linux.

A simulation, the tracer of an executable and that executable never run at the same time: each wakes
the next one and waits. Linux would wake it on another core, which takes an interrupt and finds cold
caches, and these switches are most of the time that an idle program costs.

Nothing of a run depends on the core. The simulation is tied to it only while its kernel runs, and
lets go for a moment twice a second, so that Linux can still spread several over the cores.
"""

import os
from contextlib import suppress
from time import monotonic  # noqa: TID251 - it decides about cores, which no run can see
from typing import Final

from kactors.system import platforms

_STAY_SECONDS: Final = 0.5


class _Tie:
    #: The core of this thread while it is tied to one, and the cores that it had before.
    core: int | None = None
    allowed: set[int] = set()  # noqa: RUF012 - there is one in a process
    #: When it lets go next.
    until = 0.0


def stay_on_core() -> int | None:
    """Tie this thread to its core, and return that; None if it is free for the next switch."""
    if (now := monotonic()) >= _Tie.until:
        _Tie.until = now + _STAY_SECONDS
        leave_core()
    elif _Tie.core is None:
        with suppress(OSError, ValueError):  # a sandbox may forbid it, and the run is only slower
            _Tie.allowed, core = platforms.allowed_cores(), platforms.present_core()
            platforms.allow_cores(0, {core})
            _Tie.core = core
    return _Tie.core


def leave_core() -> None:
    """Give this thread its cores back, if it is tied to one."""
    if _Tie.core is not None:
        _Tie.core = None
        with suppress(OSError):
            platforms.allow_cores(0, _Tie.allowed)


if platforms.IS_LINUX:
    os.register_at_fork(after_in_child=leave_core)
