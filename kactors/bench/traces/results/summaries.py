"""Summaries of any number of measurements in bounded memory: percentiles, and curves over time."""

from collections.abc import Callable, Sequence
from math import ceil, log
from typing import Final

PERCENTILES: Final = (50, 90, 95, 99)
_GROWTH: Final = 1.02
_LOG_GROWTH: Final = log(_GROWTH)


class Sketch:
    """The distribution of values that are not negative; percentiles are within 1 % of the truth.

    `kactors.bench.results.histogram.Histogram` has Prometheus' buckets, each twice as wide as the
    one before, which would hide most differences between two policies.

    Source: Masson, Rim and Lee, "DDSketch", VLDB 2019.

    Attributes:
        count, total, largest: exact.
    """

    def __init__(self) -> None:
        self.count = 0
        self.total = 0.0
        self.largest = 0.0
        self._counts: dict[int, int] = {}

    def add(self, value: float) -> None:
        """Add a value."""
        self.count += 1
        if value > 0:
            self.total += value
            self.largest = max(self.largest, value)
            bucket = ceil(log(value) / _LOG_GROWTH)
            self._counts[bucket] = self._counts.get(bucket, 0) + 1

    @property
    def mean(self) -> float:
        """The mean of the values; 0 if there are none."""
        return self.total / self.count if self.count else 0.0

    def without(self, part: "Sketch") -> "Sketch":
        """Return the values that another sketch of some of them lacks; `largest` stays."""
        rest = Sketch()
        rest.count, rest.total = self.count - part.count, max(self.total - part.total, 0.0)
        rest.largest = self.largest
        rest._counts = {key: it - part._counts.get(key, 0) for key, it in self._counts.items()}
        return rest

    def percentile(self, percent: float) -> float:
        """Return the smallest value that this share of all values does not exceed; 0 if empty."""
        above = self.count - ceil(self.count * percent / 100)
        for bucket in sorted(self._counts, reverse=True):
            above -= self._counts[bucket]
            if above < 0:
                return min(2 * _GROWTH**bucket / (_GROWTH + 1), self.largest)
        return 0.0

    def summary(self) -> dict[str, float]:
        """Return the count, the mean, the percentiles and the maximum."""
        return {
            "count": self.count,
            "mean": self.mean,
            **{f"p{percent}": self.percentile(percent) for percent in PERCENTILES},
            "max": self.largest,
        }


class Curves:
    """The means of some quantities in intervals of equal length, which grow with the time.

    Args:
        span_ns: the expected length of the whole time.
        levels: the current values of quantities that are averaged exactly; the caller changes them.
        sample: returns quantities that are too expensive for that. It is called in the middle of
            each interval.
    """

    #: When there are this many intervals, neighbors are merged.
    INTERVALS_MAX: Final = 400

    def __init__(
        self, span_ns: int, levels: Sequence[int], sample: Callable[[], Sequence[float]]
    ) -> None:
        self._width_ns = max(2 * span_ns // self.INTERVALS_MAX, 1_000_000)
        self._levels = levels
        self._sample = sample
        self._now_ns = 0
        self._closed: list[list[float]] = []
        self._areas = [0] * len(levels)
        self._sampled: Sequence[float] | None = None

    def advance(self, now_ns: int) -> None:
        """Record that nothing has changed between the last call and this time."""
        current: Sequence[float] | None = None
        while self._now_ns < now_ns:
            end_ns = (len(self._closed) + 1) * self._width_ns
            until_ns = min(now_ns, end_ns)
            passed_ns, self._now_ns = until_ns - self._now_ns, until_ns
            self._areas = [
                area + level * passed_ns
                for area, level in zip(self._areas, self._levels, strict=True)
            ]
            if self._sampled is None and until_ns >= end_ns - self._width_ns // 2:
                self._sampled = current = current or self._sample()
            if until_ns == end_ns:
                self._close()

    def _means(self, length_ns: int) -> list[float]:
        return [*(area / length_ns for area in self._areas), *(self._sampled or self._sample())]

    def _close(self) -> None:
        self._closed.append(self._means(self._width_ns))
        self._areas, self._sampled = [0] * len(self._areas), None
        if len(self._closed) == self.INTERVALS_MAX:
            self._width_ns *= 2
            self._closed = [
                [(first + second) / 2 for first, second in zip(*pair, strict=True)]
                for pair in zip(self._closed[::2], self._closed[1::2], strict=True)
            ]

    def intervals(self) -> list[tuple[int, list[float]]]:
        """Return the end of each interval with its means: those of the levels, then the samples.

        If no time has passed, the only interval has the current values.
        """
        if not self._now_ns:
            return [(0, [*self._levels, *self._sample()])]
        intervals = [
            (number * self._width_ns, means) for number, means in enumerate(self._closed, 1)
        ]
        if rest_ns := self._now_ns - len(self._closed) * self._width_ns:
            intervals.append((self._now_ns, self._means(rest_ns)))
        return intervals
