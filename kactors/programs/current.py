"""The running program, from which patched functions get its time, random numbers and host."""

from __future__ import annotations

from _thread import _local
from collections.abc import Callable
from contextvars import Context
from types import FrameType
from typing import NamedTuple

from kactors.runtime.frames import calling
lazy from kactors.programs.processes.thread import ProgramThread


class TracedFrame(NamedTuple):
    """A running line of the user's code in a Python that runs as an executable.

    Attributes:
        file: its path on the real machine.
    """

    file: str
    line: int
    function: str


class _Current(_local):
    """The running thread of a program; None while other code runs.

    Each thread of the operating system has its own values, so that other threads, of a library or
    another test, do not count as part of the program.

    Attributes:
        turn: counts how often a thread has begun to run, or has stopped to wait.
        preparing: whether modules are being imported for programs that start later.
        simulates_locks: whether new locks are for programs, although none is running.
        traced_frames: the user's frames, from the outermost, at the system call of an executable
            that is being carried out; empty at other times, and while no one listens to points.
    """

    thread: ProgramThread | None = None
    turn = 0
    preparing = False
    simulates_locks = False
    traced_frames: tuple[TracedFrame, ...] = ()


current = _Current()


def is_switching(frame: FrameType | None) -> bool:
    """Return whether a frame enters or leaves a program, which an exception would leave half done.

    The program's own frames are those of another greenlet, so they do not lead to this one.
    """
    return any(caller.f_code.co_qualname == "ProgramThread._switch" for caller in calling(frame))


def outside_of_programs[T](function: Callable[[], T]) -> T:
    """Call a function with the real clock and files, from a handler that interrupts any code."""
    thread, current.thread = current.thread, None
    try:
        return Context().run(function)
    finally:
        current.thread = thread
