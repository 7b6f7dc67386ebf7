"""Histograms and quantiles, computed as Prometheus does.

Source: kubernetes staging/src/k8s.io/component-base/metrics/testutil/metrics.go,
prometheus ``promql/quantile.go``.
"""

from bisect import bisect_left
from collections.abc import Mapping, Sequence
from itertools import pairwise
from math import inf
from typing import Final, Self

#: The percentiles that perfdash shows.
PERCENTILES: Final = (50, 90, 95, 99)
#: Upstream's smallest bucket for an attempt is a millisecond, in which twenty of ours have room.
_BOUNDS: Final = tuple(1e-6 * 2**power for power in range(30))
#: Buckets that are 1% wide, from a microsecond to more than an hour.
FINE_BOUNDS: Final = tuple(1e-6 * 1.01**power for power in range(2250))


class Histogram:
    """A histogram of durations in seconds.

    Args:
        bounds: the upper bounds of the buckets, ascending; by default powers of two from a
            microsecond on.

    Attributes:
        count: the number of durations.
        total: the sum of all durations.
    """

    def __init__(self, bounds: Sequence[float] = _BOUNDS) -> None:
        self.count = 0
        self.total = 0.0
        self._bounds = tuple(bounds)
        self._counts = [0] * (len(self._bounds) + 1)

    @classmethod
    def of_buckets(cls, counts: Mapping[float, int], total: float) -> Self:
        """Return the histogram with these cumulative counts by upper bound, including infinity."""
        histogram = cls(sorted(bound for bound in counts if bound < inf))
        cumulative = [0, *(counts[bound] for bound in histogram._bounds), counts[inf]]
        histogram._counts = [count - below for below, count in pairwise(cumulative)]
        histogram.count, histogram.total = counts[inf], total
        return histogram

    def observe(self, seconds: float) -> None:
        """Add a duration."""
        self.count += 1
        self.total += seconds
        self._counts[bisect_left(self._bounds, seconds)] += 1

    def quantile(self, part: float) -> float:
        """Return a quantile, interpolated linearly within its bucket.

        Durations above the last bound count as that bound. Returns 0 if the histogram is empty.
        """
        rank = part * self.count
        below = 0
        start = 0.0
        for bound, here in zip(self._bounds, self._counts, strict=False):
            if here and below + here >= rank:
                return start + (bound - start) * (rank - below) / here
            below += here
            start = bound
        return start if self.count else 0.0

    def exceeds_buckets(self, part: float) -> bool:
        """Return whether a quantile lies above the last bound, so that only that is known."""
        return self.count - self._counts[-1] < part * self.count

    def milliseconds(self) -> dict[str, float]:
        """Return percentiles and the average in milliseconds, as the buckets of a data item."""
        buckets = {
            f"Perc{percentile}": self.quantile(percentile / 100) * 1000
            for percentile in PERCENTILES
        }
        buckets["Average"] = self.total / self.count * 1000 if self.count else 0.0
        return buckets
