"""A host's clocks, which can differ from true time by an offset, jumps and drift."""

from collections.abc import Callable
from math import floor

NANOSECONDS = 1_000_000_000
MILLION = 1_000_000

EXACT_SECONDS = 9.0e6
"""Up to here, 104 days, a double holds nanoseconds exactly."""


def first_ns_at(seconds: float) -> int:
    """Return the first time in nanoseconds that is not before ``seconds`` after conversion.

    Raises:
        ValueError: ``seconds`` is not a number.
        OverflowError: ``seconds`` is infinite.
    """
    if abs(seconds) < EXACT_SECONDS:
        ns = floor(seconds * 1e9)
    else:
        numerator, denominator = seconds.as_integer_ratio()
        ns = numerator * NANOSECONDS // denominator
    return ns if ns / NANOSECONDS >= seconds else ns + 1


class Clock:
    """The monotonic and the wall clock of one host, in integer nanoseconds.

    The monotonic clock never goes back and runs at ``1 + drift_ppm / 1e6`` times the rate of true
    time. The wall clock is the monotonic one plus an offset, which can change in either direction.

    Args:
        true_ns: returns true time.
        offset_ns: the initial difference between wall and monotonic time.
        drift_ppm: the rate error in parts per million; negative if the clock is slow.
    """

    __slots__ = (
        "_anchor_local_ns",
        "_anchor_true_ns",
        "_drift_ppm",
        "_offset_ns",
        "_true_ns",
        "jumped_ns",
        "on_jump",
        "skewed",
    )

    def __init__(
        self, true_ns: Callable[[], int], *, offset_ns: int = 0, drift_ppm: int = 0
    ) -> None:
        self._true_ns = true_ns
        self._offset_ns = offset_ns
        self._drift_ppm = int(drift_ppm)
        self._anchor_true_ns = self._anchor_local_ns = true_ns()
        #: Whether monotonic time differs, or may come to differ, from true time.
        self.skewed = drift_ppm != 0
        #: The sum of all jumps. Unlike the offset of a live clock, it does not vary between them.
        self.jumped_ns = 0
        #: Called after each jump of the wall clock.
        self.on_jump: list[Callable[[], None]] = []

    @property
    def drift_ppm(self) -> int:
        """The rate error in parts per million; negative if the clock is slow."""
        return self._drift_ppm

    @property
    def offset_ns(self) -> int:
        """Wall time minus monotonic time."""
        return self._offset_ns

    def monotonic_ns(self) -> int:
        """Return the monotonic time, which never goes back, in nanoseconds."""
        true_ns = self._true_ns()
        return self.local_ns(true_ns) if self.skewed else true_ns

    def wall_ns(self) -> int:
        """Return the wall time, in nanoseconds since the epoch."""
        return self.monotonic_ns() + self._offset_ns

    def jump(self, by_ns: int) -> None:
        """Change the wall clock by ``by_ns``, which may be negative."""
        self._offset_ns += by_ns
        self.jumped_ns += by_ns
        for callback in self.on_jump:
            callback()

    def skip(self, by_ns: int) -> None:
        """Put both clocks forward, on a host that has no timers yet."""
        self.set_drift(self._drift_ppm)
        self._anchor_local_ns += by_ns

    def set_drift(self, drift_ppm: int) -> None:
        """Change the rate error of both clocks; their present values do not change.

        Raises:
            ValueError: the clocks would stop or run backwards.
        """
        if drift_ppm <= -MILLION:
            raise ValueError(f"a drift of {drift_ppm} ppm stops the clock; more than {-MILLION}")
        true = self._true_ns()
        self._anchor_local_ns = self.local_ns(true)
        self._anchor_true_ns = true
        self._drift_ppm = int(drift_ppm)
        self.skewed = True

    def local_ns(self, true_ns: int) -> int:
        """Convert true time to this clock's monotonic time."""
        if not self.skewed:
            return true_ns
        elapsed = true_ns - self._anchor_true_ns
        return self._anchor_local_ns + elapsed * (MILLION + self._drift_ppm) // MILLION

    def true_ns_of(self, local_ns: int) -> int:
        """Return the earliest true time at which `monotonic_ns` is ``local_ns``."""
        if not self.skewed:
            return local_ns
        elapsed = local_ns - self._anchor_local_ns
        return self._anchor_true_ns - (-elapsed * MILLION // (MILLION + self._drift_ppm))
