"""The watchdog: interrupts a task that runs for too long without awaiting.

In a single-threaded simulation only a signal can interrupt an endless loop. The timer measures the
CPU time of this process. It can only end a run, so it cannot change the results of
others.
"""

from __future__ import annotations

import signal
import sys
from collections.abc import Generator
from contextlib import contextmanager
from types import FrameType
from typing import Any, ClassVar, NoReturn

from kactors.runtime.frames import calling, is_users, place
from kactors.runtime.sim.errors import NeverAwaitsError
lazy from kactors.runtime.sim.kernel import Kernel


class StepTooLong(BaseException):
    """Raised in a task step that takes too long; ``except Exception`` does not catch it."""


class Interrupter:
    """Raises errors from a signal handler, so that even a loop around a bare ``except`` ends.

    Attributes:
        raised: the first of these errors.
        pending: the latest error of any open instance, if it has to end the whole simulation.
    """

    raised: BaseException | None = None
    pending: ClassVar[BaseException | None] = None

    def __init__(self) -> None:
        self._trace_before = sys.gettrace()  # the interrupted code may have one of its own

    def interrupt(self, error: BaseException, frame: FrameType | None) -> NoReturn:
        """Raise an error; if an earlier one was caught, also within the user's ``except`` clause.

        Args:
            frame: the frame that the signal has interrupted.
        """

        def raise_again(_frame: FrameType, event: str, _argument: object) -> Any:
            if event == "line":
                raise error  # which also makes Python stop tracing
            return raise_again

        if isinstance(error, KeyboardInterrupt | StepTooLong):
            Interrupter.pending = error
        if self.raised is None:
            self.raised = error
        else:
            for caller in filter(is_users, calling(frame)):
                caller.f_trace = raise_again
                sys.settrace(lambda *_: None)
        raise error

    def close(self) -> None:
        """Let the code that follows run undisturbed."""
        if self.raised is not None:
            Interrupter.pending = None
            sys.settrace(self._trace_before)


@contextmanager
def watchdog(kernel: Kernel, step_seconds_max: float) -> Generator[None]:
    """Raise `NeverAwaitsError` in a task step that takes longer than ``step_seconds_max``.

    Has no effect outside of the main thread, where Python delivers no signals.
    """
    interval = min(step_seconds_max / 4, 1e8)  # the timer does not take infinity
    report: NeverAwaitsError | None = None
    interrupter = Interrupter()
    seen: tuple[object, int] = (None, 0)  # the step at the last look, and how often it was found

    def look(_signal: int, frame: FrameType | None) -> None:
        """Raise `StepTooLong` if one step has run for too long."""
        nonlocal seen, report
        # The counter is the same for a whole batch, and for events that schedule no others.
        step = (kernel.work_done(), kernel.task, kernel.queued)
        ticks = seen[1] if kernel.task is not None and step == seen[0] else 0
        seen = (step, ticks + 1)
        if ticks >= 4:
            task, where = kernel.running(), place(calling(frame))
            report = NeverAwaitsError(repr(task), step_seconds_max, where, task.host.name)
            interrupter.interrupt(StepTooLong(), frame)

    try:
        before = signal.signal(signal.SIGVTALRM, look)
    except ValueError:
        yield
        return
    timer = signal.setitimer(signal.ITIMER_VIRTUAL, interval, interval)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_VIRTUAL, *timer)
        signal.signal(signal.SIGVTALRM, before)
        interrupter.close()
        if report is not None:  # whatever has become of `StepTooLong`: a task may keep it
            raise report from None
