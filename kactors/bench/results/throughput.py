"""The scheduling throughput, sampled as upstream does.

The number of newly scheduled pods is sampled once per second. The first sample with pods
only starts the clock. A second without pods extends the next sample, which then covers both.

Source: kubernetes test/integration/scheduler_perf/util.go (``throughputCollector``).
"""

from array import array
from math import ceil
from typing import Final

from kactors.bench.results.histogram import PERCENTILES

_SECOND: Final = 1_000_000_000


class Throughput:
    """The times at which pods were scheduled.

    Args:
        began_ns: the start time.

    Attributes:
        count: the number of pods so far.
        began_ns, ended_ns: the start time, and when the latest pod was scheduled.
        times: when each pod was scheduled.
    """

    def __init__(self, began_ns: int) -> None:
        self.count = 0
        self.began_ns = self.ended_ns = began_ns
        self.times = array("q")
        self._samples: list[float] = []
        self._next_ns = began_ns + _SECOND
        self._sampled: int | None = None
        self._empty = 0

    def scheduled(self, now_ns: int) -> None:
        """Add a pod."""
        while now_ns >= self._next_ns:
            self._take_sample()
            self._next_ns += _SECOND
        self.count += 1
        self.ended_ns = now_ns
        self.times.append(now_ns)

    def _take_sample(self) -> None:
        if self._sampled is None:
            self._sampled = self.count or None
            return
        new = self.count - self._sampled
        if not new:
            self._empty += 1
            return
        intervals = self._empty + 1
        self._samples += [new / intervals] * intervals
        self._sampled, self._empty = self.count, 0

    @property
    def seconds(self) -> float:
        """The time until the latest pod was scheduled."""
        return (self.ended_ns - self.began_ns) / 1e9

    @property
    def overall(self) -> float:
        """The average number of pods per second."""
        return self.count / self.seconds if self.seconds else 0.0

    def over_time(self, parts: int) -> list[float]:
        """Return the pods per second in each of several equal parts of the time."""
        counts = [0] * parts
        span = max(self.ended_ns - self.began_ns, 1)
        for time in self.times:
            counts[min((time - self.began_ns) * parts // span, parts - 1)] += 1
        return [count * parts * 1e9 / span for count in counts]

    @property
    def samples(self) -> list[float]:
        """The samples in ascending order; if the run was too short for any, its average."""
        if self._samples:
            return sorted(self._samples)
        return [self.overall] if self.count else []

    def buckets(self) -> dict[str, float]:
        """Return the average and percentiles as buckets of a data item; empty without pods."""
        samples = self.samples
        if not samples:
            return {}
        data = {
            f"Perc{percentile}": samples[ceil(len(samples) * percentile / 100) - 1]
            for percentile in PERCENTILES
        }
        return {"Average": sum(samples) / len(samples), **data}
