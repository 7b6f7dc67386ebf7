"""The running program, from which patched functions get its time, random numbers and host."""

from __future__ import annotations

from _thread import _local
from collections.abc import Callable
from contextvars import Context
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from kactors.programs.thread import ProgramThread


class _Current(_local):
    """The running thread of a program; None while other code runs.

    Each thread of the operating system has its own values, so that other threads, of a library or
    another test, do not count as part of the program.

    Attributes:
        turn: counts how often a thread has begun to run, or has stopped to wait.
        preparing: whether modules are being imported for programs that start later.
    """

    thread: ProgramThread | None = None
    turn = 0
    preparing = False


current = _Current()


def outside_of_programs(function: Callable[[], object]) -> None:
    """Call a function with the real clock and files, from a handler that interrupts any code."""
    thread, current.thread = current.thread, None
    try:
        Context().run(function)
    finally:
        current.thread = thread
