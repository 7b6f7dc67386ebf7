"""Waiters of the simulated world, on which all other waiting operations are built."""

from __future__ import annotations

import types
from collections.abc import Generator
from math import floor
from typing import Any

from kactors.runtime.sim.cancel import NEVER_SECONDS
from kactors.runtime.sim.errors import Cancelled, SimulationError
from kactors.runtime.sim.task import Task
lazy from kactors.runtime.sim.kernel import Kernel

_NOTHING = sentinel("_NOTHING")
_GIVEN_UP = sentinel("_GIVEN_UP")


class SimWaiter:
    """A value that one task waits for, and that any task can provide once."""

    __slots__ = ("_kernel", "_value", "task")

    def __init__(self, kernel: Kernel) -> None:
        self._kernel = kernel
        self._value: Any = _NOTHING
        self.task: Task | None = None

    def wake(self, value: Any) -> bool:
        """Provide the value; return whether it was accepted, as only the first can be."""
        if self._value is not _NOTHING:
            return False
        self._value = value
        task = self.task
        if task is not None:
            if task.entry is not None:
                task.unpark()
            else:  # the same, written out: most wait without a deadline
                task.waiter = self.task = None
            self._kernel.ready.append(task)
        return True

    def give_up(self) -> None:
        """Accept no value any more, because the waiting task was cancelled."""
        if self._value is _NOTHING:
            self._value = _GIVEN_UP

    @types.coroutine
    def wait(self) -> Generator[None, None, Any]:
        """Wait for the value and return it. Only one task may call this, and only once."""
        task = self._kernel.task or self._kernel.running()
        if task.scope.cancelled:
            raise Cancelled
        while self._value is _NOTHING:  # the timer of a `move_deadline` does not end this wait
            self.task = task
            task.waiter = self
            yield
        return self._value

    @types.coroutine
    def wait_for(self, seconds: float, late: Any) -> Generator[None, None, Any]:
        """Return the value, or ``late`` if there is none within ``seconds``.

        Raises:
            ValueError: ``seconds`` is negative or not a number.
            SimulationError: a simulated program would have to wait.
        """
        kernel = self._kernel
        task = kernel.task or kernel.running()
        if task.scope.cancelled:
            raise Cancelled
        if not seconds >= 0:
            raise ValueError(f"a wait takes a number of seconds from 0 on, not {seconds!r}")
        if self._value is _NOTHING:
            if seconds < NEVER_SECONDS:
                task.entry = kernel.after_local(task, floor(seconds * 1e9 + 0.5) or seconds > 0.0)
            self.task = task
            task.waiter = self
            yield
            if self._value is _NOTHING:
                # A program's own loop resumes a bare `yield` at once, before the time is up.
                if task.is_in_program and seconds:
                    raise SimulationError(
                        "a program, or a test without the parameter `system`, cannot wait for an "
                        "actor or in `Waiter.wait_for`: send requests from an actor or with "
                        "`world.call`, and use asyncio's timeouts"
                    )
                self._value = late
        return self._value

    def move_deadline(self, seconds: float) -> None:
        """End the running `wait_for` after ``seconds`` from now; do nothing if none is running."""
        task, kernel = self.task, self._kernel
        if task is None:
            return
        if task.entry is not None:
            kernel.call_off(task.entry)
            task.entry = None
        if seconds < NEVER_SECONDS:
            span_ns = max(1, floor(seconds * 1e9 + 0.5))
            task.entry = kernel.after_local(task, span_ns)
