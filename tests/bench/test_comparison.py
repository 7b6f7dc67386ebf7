"""Comparisons: a difference is believed if it is more than noise."""

from itertools import combinations

import pytest

from kactors.bench.comparison import RateComparison, chance_of

SLOW = (100.0, 104.0, 98.0, 101.0)
FAST = (120.0, 118.0, 125.0, 121.0)


@pytest.mark.parametrize(
    ("before", "now", "says"),
    [
        (SLOW, FAST, "20.1% faster"),
        (FAST, SLOW, "16.7% slower"),
        (SLOW, SLOW, "no difference beyond noise"),
        (SLOW, (99.0, 105.0, 97.0, 103.0), "no difference beyond noise"),
        ((100.0,), (150.0,), "50.0% faster, or noise: compare 4 rounds with 4"),
        ((100.0, 101.0), (90.0, 91.0), "10.0% slower, or noise: compare 4 rounds with 4"),
    ],
)
def test_the_verdict(before: tuple[float, ...], now: tuple[float, ...], says: str) -> None:
    """Too few rounds are named as such."""
    assert RateComparison(before, now).verdict == says


def test_the_chance_is_that_of_all_orders() -> None:
    before, now = [1.0, 2.0, 2.0, 5.0], [2.0, 6.0, 7.0]
    pooled = [*before, *now]
    ranks = [sum(o < rate for o in pooled) + (pooled.count(rate) + 1) / 2 for rate in pooled]
    sums = [sum(ranks[i] for i in chosen) for chosen in combinations(range(7), 3)]
    distance = abs(sum(ranks[4:]) - 12)

    expected = sum(abs(total - 12) >= distance for total in sums) / len(sums)

    assert chance_of(before, now) == pytest.approx(expected)
