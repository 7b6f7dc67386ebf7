"""A live host's clocks, based on those of the machine."""

import time  # noqa: TID251 - live-only module: the wall clock of the machine

from kactors.runtime.clock import NANOSECONDS, Clock
from kactors.runtime.live.backend import current_backend


class LiveClock(Clock):
    """The clocks of one live host; must be created on a running event loop.

    Monotonic time equals the loop's, so that deadlines need no conversion unless the clock is given
    a drift. Wall time is the machine's, including its corrections, plus the jumps and the drift
    that this host was given.
    """

    __slots__ = ()

    def __init__(self, *, drift_ppm: int = 0) -> None:
        now = current_backend().clock()
        super().__init__(lambda: round(now() * NANOSECONDS), offset_ns=0, drift_ppm=drift_ppm)

    @property
    def offset_ns(self) -> int:
        """Wall time minus monotonic time."""
        return self.wall_ns() - self.monotonic_ns()

    def wall_ns(self) -> int:
        """Return the wall time, in nanoseconds since the epoch."""
        if not self.skewed:
            return time.time_ns() + self.jumped_ns
        true_ns = self._true_ns()
        return time.time_ns() + self.jumped_ns + self.local_ns(true_ns) - true_ns

    def jump(self, by_ns: int) -> None:
        """Change the wall clock by ``by_ns``, which may be negative."""
        self.jumped_ns += by_ns

    def loop_deadline(self, deadline: float) -> float:
        """Convert this clock's monotonic time to the loop's, in seconds."""
        if not self.skewed or abs(deadline) == float("inf"):
            return deadline
        return self.true_ns_of(round(deadline * NANOSECONDS)) / NANOSECONDS

    def loop_seconds(self, seconds: float) -> float:
        """Return how much of the loop's time passes during the next ``seconds`` of this clock."""
        now_ns = self._true_ns()
        deadline = self.local_ns(now_ns) / NANOSECONDS + seconds
        return self.loop_deadline(deadline) - now_ns / NANOSECONDS

    def local_deadline(self, deadline: float) -> float:
        """Convert the loop's time to this clock's monotonic time, in seconds."""
        if not self.skewed or abs(deadline) == float("inf"):
            return deadline
        return self.local_ns(round(deadline * NANOSECONDS)) / NANOSECONDS
