"""Statistical comparison of benchmark results: whether two sets differ by more than noise.

The Mann-Whitney U test compares the ranks of all measurements, so it needs no assumption about the
distribution of the noise.

Source: Mann and Whitney, "On a Test of Whether one of Two Random Variables is Stochastically Larger
than the Other", 1947; golang.org/x/perf/cmd/benchstat uses the same test.
"""

from bisect import bisect_left, bisect_right
from collections import Counter
from collections.abc import Sequence
from math import comb
from statistics import fmean
from typing import Any, Final

import attrs

#: The significance level for a difference.
_BELIEVED: Final = 0.05
#: Rounds on each side that are needed to distinguish a difference from noise.
ROUNDS_ENOUGH: Final = 4


@attrs.frozen
class RateComparison:
    """The throughput of earlier and of new runs.

    Attributes:
        before, now: pods per second of CPU time; neither is empty.
    """

    before: tuple[float, ...]
    now: tuple[float, ...]

    @property
    def ratio(self) -> float:
        """The ratio of the new rate to the old one."""
        return (sum(self.now) / len(self.now)) / (sum(self.before) / len(self.before))

    @property
    def differs(self) -> bool:
        """Return whether the difference is statistically significant."""
        return chance_of(self.before, self.now) <= _BELIEVED

    @property
    def verdict(self) -> str:
        """A sentence about the difference."""
        change = f"{abs(self.ratio - 1):.1%} {'faster' if self.ratio >= 1 else 'slower'}"
        if self.differs:
            return change
        if not can_differ(len(self.before), len(self.now)):
            return f"{change}, or noise: compare {ROUNDS_ENOUGH} rounds with {ROUNDS_ENOUGH}"
        return "no difference beyond noise"


@attrs.frozen
class Change:
    """The values of one figure in earlier and in new runs; neither is empty."""

    figure: str
    before: tuple[float, ...]
    now: tuple[float, ...]
    more_is_better: bool = True

    @property
    def differs(self) -> bool:
        """Whether the difference is statistically significant."""
        return chance_of(self.before, self.now) <= _BELIEVED

    def regressed(self, tolerance: float = 0.0) -> bool:
        """Return whether the figure is significantly worse, by more than a share of its mean."""
        before, now = fmean(self.before), fmean(self.now)
        loss = before - now if self.more_is_better else now - before
        return loss > tolerance * before and self.differs

    def __str__(self) -> str:
        """Return both means, and what to make of their difference."""
        before, now = fmean(self.before), fmean(self.now)
        if self.differs:
            verdict = "worse" if self.regressed() else "better"
            verdict = f"{abs(now / before - 1):.1%} {verdict}" if before else verdict
        elif before == now:
            verdict = "the same"
        elif can_differ(len(self.before), len(self.now)):
            verdict = "no difference beyond noise"
        else:
            verdict = f"may be noise: compare {ROUNDS_ENOUGH} rounds with {ROUNDS_ENOUGH}"
        return f"{self.figure}: {before:,.1f} before, {now:,.1f} now ({verdict})"

    def as_json(self) -> dict[str, Any]:
        """Return the comparison as plain data."""
        return {
            "figure": self.figure,
            "before": fmean(self.before),
            "now": fmean(self.now),
            "significant": self.differs,
            "worse": self.regressed(),
        }


def can_differ(before: int, now: int) -> bool:
    """Return whether any difference between these numbers of rounds can be significant."""
    return 2 / comb(before + now, now) <= _BELIEVED


def chance_of(before: Sequence[float], now: Sequence[float]) -> float:
    """Return the probability (p-value) of ranks at least as uneven if nothing has changed.

    Example:
        >>> chance_of([1, 2, 3, 4], [5, 6, 7, 8]) == 2 / 70
        True
    """
    ordered = sorted((*before, *now))
    # Twice the rank, so that those of equal measurements are whole numbers.
    ranks = {
        value: bisect_left(ordered, value) + 1 + bisect_right(ordered, value) for value in ordered
    }
    sums: list[Counter[int]] = [Counter({0: 1}), *(Counter[int]() for _ in now)]
    for sample in ordered:
        for size in range(len(now), 0, -1):
            for total, ways in sums[size - 1].items():
                sums[size][total + ranks[sample]] += ways
    middle = len(now) * (len(ordered) + 1)
    distance = abs(sum(ranks[value] for value in now) - middle)
    uneven = sum(ways for total, ways in sums[-1].items() if abs(total - middle) >= distance)
    return uneven / comb(len(ordered), len(now))
