"""Cleanup of coroutines that will never run again, after a crash of their host.

A crash must discard a host's memory without running its cleanup code. But Python always runs it:
closing a coroutine raises `GeneratorExit` where it waits, and executes its ``finally`` blocks. So
these run in isolation: every checkpoint raises, shields have no effect, nurseries start no tasks,
and events that they schedule are cancelled. Their changes of objects in memory cannot be undone,
but these belong to the crashed host.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator, Callable
from typing import Any

from kactors.runtime.interface import current
from kactors.runtime.sim.cancel import CrashedScope
from kactors.runtime.sim.errors import Cancelled
from kactors.runtime.sim.task import Task
from kactors.runtime.sim.watchdog import StepTooLong
lazy from kactors.runtime.sim.kernel import Kernel

CLOSINGS_MAX = 100
"""The maximum number of attempts to close a coroutine that awaits foreign objects meanwhile."""


def kill(task: Task) -> None:
    """Stop a task permanently; its coroutine must be closed later."""
    if task.waiter is not None:
        task.waiter.give_up()
    task.unpark()
    task.done = task.stopped = True
    task.scope = CrashedScope(task.host.kernel)


def clean_up(task: Task) -> None:
    """Close the coroutine of a killed task, without any effect of its ``finally`` blocks."""
    try:
        _run_aside(task.host.kernel, task, lambda: _force_close(task), discard=True)
    except KeyboardInterrupt, SystemExit, StepTooLong:
        raise
    except BaseException:  # noqa: BLE001, S110 - errors of a crashed host have no effect
        pass


def close_generator(kernel: Kernel, generator: AsyncGenerator[Any, Any]) -> None:
    """Close an async generator that was not exhausted; its ``finally`` blocks cannot wait.

    Python calls this when the last reference is deleted, where nothing can be awaited. To clean up
    properly, use ``async with contextlib.aclosing(...)``. See
    https://github.com/python-trio/trio/issues/265.
    """
    running = kernel.task
    if running is None:
        return
    closing: Any = generator.aclose()
    closer = Task(closing, "a dropped generator", running.host, running.scope, running.owner, 0)
    kill(closer)
    try:
        _run_aside(kernel, closer, lambda: closing.send(None), discard=kernel.discarding)
    except StopIteration, Cancelled:
        pass
    except Exception:
        if not running.done:
            raise  # a bug in its cleanup code; Python reports it


def _run_aside(kernel: Kernel, task: Task, work: Callable[[], object], *, discard: bool) -> None:
    running, kernel.task = kernel.task, task
    before = current.use(kernel)  # another world may be running, or none
    discarding, kernel.discarding = kernel.discarding, discard
    try:
        work()
    finally:
        current.use(before)
        kernel.task = running
        kernel.discarding = discarding


def _force_close(task: Task) -> None:
    for _ in range(CLOSINGS_MAX):
        try:
            task.coroutine.close()
        except RuntimeError as error:  # it has awaited something that is not ours
            if "ignored GeneratorExit" not in str(error):
                raise
        else:
            return
    # Python closes it once more when it is freed, and only here can it wait.
    task.coroutine = task.send = None  # type: ignore[assignment]  # a killed task never runs
