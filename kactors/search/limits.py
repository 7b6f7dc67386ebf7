"""The limits of a search on real time and CPU time, which also hold within a run."""

import os
import signal
from collections.abc import Iterator
from contextlib import contextmanager
from math import inf
from threading import current_thread, main_thread  # noqa: TID251 - only it receives signals
from time import monotonic  # noqa: TID251 - how long a search takes, which no run sees
from types import FrameType
from typing import Final

from kactors.interpreter import classes
from kactors.system import platforms
lazy from kactors.programs.current import is_switching, outside_of_programs
lazy from kactors.runtime.sim.watchdog import Interrupter

#: The time after a limit in which the work that is under way can still finish.
GRACE_S: Final = 3.0
#: The same for a budget, which is only meant to keep further runs from beginning.
BUDGET_GRACE_S: Final = 120.0
#: The time between two looks at the limits.
_LOOK_S: Final = 0.5
#: The same, if the last one has come at a moment at which nothing may be raised.
_SOON_S: Final = 0.01
#: Code under test may catch `TimeUp`. It is raised again after this, which suffices to clean up.
_AGAIN_S: Final = 5.0


class TimeUp(KeyboardInterrupt):
    """A limit has ended the work. Like Ctrl-C, it passes through simulations and ends workers."""


def family_cpu_s() -> float:
    """Return the CPU time of this process and of all that it has started."""
    # Processes that still run are not among the finished children.
    _, *running = platforms.with_descendants([os.getpid()]).values()
    return sum(os.times()[:4]) + sum(one.cpu_seconds + one.children_seconds for one in running)


@classes.define(kw_only=True)
class Limits:
    """The time that a search may take.

    Attributes:
        until: when no further run begins, by the clock of `monotonic`.
        until_cpu_s: the same, by `family_cpu_s`.
        grace_s: the time that work gets after a limit, or after its own start if that is later.
    """

    until: float = inf
    until_cpu_s: float = inf
    grace_s: float = GRACE_S

    @property
    def left_s(self) -> float:
        """The real time or the CPU time that is left, whichever is less."""
        cpu_left_s = self.until_cpu_s - family_cpu_s() if self.until_cpu_s < inf else inf
        return min(self.until - monotonic(), cpu_left_s)

    def limit(self, wall_s: float | None = None, cpu_s: float | None = None) -> None:
        """Allow at most this real time and this CPU time from now on."""
        if wall_s is not None:
            self.until = min(self.until, monotonic() + wall_s)
        if cpu_s is not None:
            self.until_cpu_s = min(self.until_cpu_s, family_cpu_s() + cpu_s)

    def is_late(self) -> bool:
        """Return whether a limit has passed."""
        return self.left_s < 0

    @contextmanager
    def enforced(self) -> Iterator[None]:
        """Interrupt the code in the context if it goes on after a limit; only in a main thread.

        Raises:
            TimeUp: raised at the present position of the code, and again at the end if the code has
                caught it, because its result is then not to be trusted.
        """
        if min(self.until, self.until_cpu_s) == inf or current_thread() is not main_thread():
            yield
            return
        overdrawn_s, interrupter = min(self.left_s, 0) - self.grace_s, Interrupter()
        # Resolved now, because the handler may interrupt the import of their own module.
        call_outside, is_in_switch = outside_of_programs, is_switching

        def look(frame: FrameType | None) -> None:
            is_over = self.left_s < overdrawn_s
            if is_over and is_in_switch(frame):
                signal.setitimer(signal.ITIMER_REAL, _SOON_S, _LOOK_S)
                return
            signal.setitimer(signal.ITIMER_REAL, _AGAIN_S if is_over else _LOOK_S, _LOOK_S)
            if is_over:
                interrupter.interrupt(TimeUp(), frame)

        handler = signal.signal(signal.SIGALRM, lambda _, frame: call_outside(lambda: look(frame)))
        # With an interval, because `setitimer` is ignored while a program is being killed.
        first_s = min(_LOOK_S, max(self.until - monotonic(), 0) + self.grace_s + _SOON_S)
        timer = signal.setitimer(signal.ITIMER_REAL, first_s, _LOOK_S)
        try:
            yield
        finally:
            signal.setitimer(signal.ITIMER_REAL, *timer)
            signal.signal(signal.SIGALRM, handler)
            interrupter.close()
            if interrupter.raised is not None:
                raise interrupter.raised from None
