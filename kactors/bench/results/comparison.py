"""Statistical comparison of benchmark results: whether two sets differ by more than noise.

Results of separate commands are compared with the Mann-Whitney U test, which compares the ranks of
all measurements and so needs no assumption about the distribution of the noise. Alternating rounds
of one command are compared in pairs (`Ratio`), because a pair shares the load of the machine.

Source: Mann and Whitney, "On a Test of Whether one of Two Random Variables is Stochastically Larger
than the Other", 1947; golang.org/x/perf/cmd/benchstat uses the same test.
"""

from bisect import bisect_left, bisect_right
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from math import comb, cos, exp, log, pi, sin, sqrt, tan
from pathlib import Path
from statistics import fmean, median, stdev
from typing import Any, Final

import attrs

from kactors.bench.errors import BenchError

#: The significance level for a difference.
_BELIEVED: Final = 0.05
#: Rounds on each side that are needed to distinguish a difference from noise.
ROUNDS_ENOUGH: Final = 4
#: Alternating rounds that usually show a difference of 20% in the CPU time of two executables.
PAIRS_ENOUGH: Final = 6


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
        before, now = _levels(self.before, self.now)
        return now / before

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
    #: The name of the figure in the JSON, which stays when its label is reworded.
    key: str = attrs.field(default="", eq=False)

    @property
    def differs(self) -> bool:
        """Whether the difference is statistically significant."""
        return chance_of(self.before, self.now) <= _BELIEVED

    def regressed(self, tolerance: float = 0.0) -> bool:
        """Return whether the figure is significantly worse, by more than a share of its level."""
        before, now = _levels(self.before, self.now)
        loss = before - now if self.more_is_better else now - before
        return loss > tolerance * before and self.differs

    def __str__(self) -> str:
        """Return both levels, and what to make of their difference."""
        before, now = _levels(self.before, self.now)
        if self.differs:
            verdict = "worse" if self.regressed() else "better" if before != now else "changed"
            verdict = (
                f"{abs(now / before - 1):.1%} {verdict}" if before and now != before else verdict
            )
        elif before == now:
            verdict = "the same"
        elif can_differ(len(self.before), len(self.now)):
            verdict = "no difference beyond noise"
        else:
            verdict = f"may be noise: compare {ROUNDS_ENOUGH} rounds with {ROUNDS_ENOUGH}"
        digits = ".2g" if 0 < max(before, now) < 1 else ",.1f"
        return f"{self.figure}: {before:{digits}} before, {now:{digits}} now ({verdict})"

    def as_json(self) -> dict[str, Any]:
        """Return the comparison as plain data."""
        before, now = _levels(self.before, self.now)
        return {
            "figure": self.figure,
            "before": before,
            "now": now,
            "significant": self.differs,
            "worse": self.regressed(),
        }


def _levels(before: Sequence[float], now: Sequence[float]) -> tuple[float, float]:
    """Return the means, unless outliers turn them against a difference that the ranks show.

    Then return the medians.

    Example:
        >>> _levels([10, 11, 9, 10, 10, 11, 9, 50], [12] * 8)
        (10.0, 12.0)
    """
    means = fmean(before), fmean(now)
    rise = sum((new > old) - (new < old) for old in before for new in now)
    if rise * (means[1] - means[0]) > 0 or chance_of(before, now) > _BELIEVED:
        return means
    return median(before), median(now)


@attrs.frozen
class Ratio:
    """The ratio of a figure in two sets of paired rounds, with its confidence interval.

    The estimate is the geometric mean of the ratios of the rounds, and the interval is Student's
    t-interval for their logarithms. A busy machine multiplies times rather than adding to them,
    and with logarithms the verdict does not depend on which set comes first.

    Attributes:
        estimate: second divided by first; None if no round has both figures.
        interval: the 95% confidence interval of the estimate; None with fewer than two rounds.
        rounds: the number of rounds that have both figures.

    Example:
        >>> print(Ratio.of([1.0, 2.0, 1.5], [1.2, 2.5, 1.8]))
        1.22 times as much (95% confidence interval 1.15 to 1.29)
    """

    estimate: float | None
    interval: tuple[float, float] | None
    rounds: int

    @classmethod
    def of(cls, first: Sequence[float], second: Sequence[float]) -> "Ratio":
        """Compare the figures of the same rounds; a round in which one is 0 is left out."""
        logs = [log(b / a) for a, b in zip(first, second, strict=True) if a > 0 and b > 0]
        if len(logs) < 2:
            return cls(exp(logs[0]) if logs else None, None, len(logs))
        mean = fmean(logs)
        margin = _critical_t(len(logs) - 1) * stdev(logs) / sqrt(len(logs))
        return cls(exp(mean), (exp(mean - margin), exp(mean + margin)), len(logs))

    @property
    def differs(self) -> bool:
        """Whether the difference is statistically significant: the interval does not contain 1."""
        return self.interval is not None and not self.interval[0] <= 1 <= self.interval[1]

    def __str__(self) -> str:
        """Return the estimate, and how far it can be trusted."""
        if self.estimate is None:
            return "not measured"
        estimate = f"{self.estimate:,.2f} times as much"
        if self.interval is None:
            return f"{estimate} (one round, so this may be noise)"
        interval = "95% confidence interval {:,.2f} to {:,.2f}".format(*self.interval)
        if self.differs:
            return f"{estimate} ({interval})"
        return f"no difference beyond noise ({estimate}, {interval})"

    def as_json(self) -> dict[str, Any]:
        """Return the comparison as plain data."""
        low, high = self.interval or (None, None)
        return {
            "estimate": self.estimate,
            "low": low,
            "high": high,
            "rounds": self.rounds,
            "significant": self.differs,
        }


def _critical_t(degrees: int) -> float:
    """Return the bound within which Student's t lies with a probability of 95%.

    This is the finite series for whole degrees of freedom, solved by bisection; SciPy would be a
    large dependency for one number.

    Example:
        >>> [round(_critical_t(degrees), 3) for degrees in (1, 2, 5, 30)]
        [12.706, 4.303, 2.571, 2.042]
    """
    odd = degrees % 2
    low, high = 0.0, pi / 2
    for _ in range(50):
        angle = (low + high) / 2
        total, term = 0.0, cos(angle) if odd else 1.0
        for power in range(odd, degrees - 1, 2):
            total += term
            term *= cos(angle) ** 2 * (power + 1) / (power + 2)
        within = (angle + sin(angle) * total) * 2 / pi if odd else sin(angle) * total
        low, high = (angle, high) if within < 1 - _BELIEVED else (low, angle)
    return sqrt(degrees) * tan(low)


def require_same_setup(file: Path, before: Mapping[str, Any], now: Mapping[str, Any]) -> None:
    """Refuse a baseline of another experiment; only the facts that both have are compared.

    Raises:
        BenchError: a fact differs.
    """
    shared = (name for name in now if name in before)
    differences = [text for name in shared for text in _differences(name, before[name], now[name])]
    if differences:
        raise BenchError(
            f"{file} is of another experiment: use its options, or record the baseline again. "
            f"These differ: {'; '.join(differences)}"
        )


def _differences(name: str, before: object, now: object) -> Iterator[str]:
    if isinstance(before, dict) and isinstance(now, dict):
        for key in before | now:
            yield from _differences(f"{name} {key}", before.get(key), now.get(key))
    elif before != now:
        yield f"{name}: {_fact_text(before)} before, {_fact_text(now)} now"


def _fact_text(value: object) -> str:
    if isinstance(value, bool):
        return "on" if value else "off"
    if isinstance(value, int | float):
        return f"{value:,}".removesuffix(".0")
    return "none" if value is None else str(value)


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
