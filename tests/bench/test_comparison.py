"""Comparisons: a difference is believed if it is more than noise."""

from itertools import combinations

import numpy as np
import pytest

from kactors.bench.results.comparison import Change, RateComparison, Ratio, chance_of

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


def test_a_change_of_small_figures_shows_their_digits() -> None:
    change = Change("wait", (0.01,) * 4, (0.04,) * 4, more_is_better=False)

    assert str(change) == "wait: 0.01 before, 0.04 now (300.0% worse)"


def test_the_chance_is_that_of_all_orders() -> None:
    before, now = [1.0, 2.0, 2.0, 5.0], [2.0, 6.0, 7.0]
    pooled = [*before, *now]
    ranks = [sum(o < rate for o in pooled) + (pooled.count(rate) + 1) / 2 for rate in pooled]
    sums = [sum(ranks[i] for i in chosen) for chosen in combinations(range(7), 3)]
    distance = abs(sum(ranks[4:]) - 12)

    expected = sum(abs(total - 12) >= distance for total in sums) / len(sums)

    assert chance_of(before, now) == pytest.approx(expected)


@pytest.mark.slow
@pytest.mark.parametrize("rounds", [2, 3, pytest.param(6, marks=pytest.mark.nightly)])
def test_the_interval_of_a_ratio_contains_the_truth_in_95_of_100_tries(rounds):
    noise = np.random.default_rng(rounds).lognormal(0, 0.1, (600, 2, rounds))
    intervals = [Ratio.of(first, 1.2 * second).interval for first, second in noise]
    assert 0.92 < sum(low <= 1.2 <= high for low, high in intervals) / 600 < 0.98


def test_a_ratio_ignores_load_that_both_sides_of_a_round_share():
    first, second = [1.0, 3.0, 2.0, 5.0], [1.21, 3.57, 2.4, 6.05]
    assert Ratio.of(first, second).differs
    assert Ratio.of(second, first).estimate == pytest.approx(1 / Ratio.of(first, second).estimate)
    assert str(Ratio.of(first, [1.1, 2.8, 2.1, 4.9])).startswith("no difference beyond noise")


def test_a_ratio_of_one_round_or_of_none_claims_no_difference():
    assert str(Ratio.of([1.0, 0.0], [2.0, 1.0])) == (
        "2.00 times as much (one round, so this may be noise)"
    )
    assert str(Ratio.of([0.0], [1.0])) == "not measured"
    assert Ratio.of([1.0], [2.0]).as_json() == {
        "estimate": 2.0, "low": None, "high": None, "rounds": 1, "significant": False,
    }  # fmt: skip


def test_one_slow_round_does_not_reverse_a_significant_difference() -> None:
    with_outlier = (100.0, 101.0, 99.0, 100.5, 99.5, 102.0, 98.0, 300.0)
    higher = (120.0, 121.0, 119.0, 120.5, 119.5, 122.0, 118.0, 123.0)

    rise = Change("time", with_outlier, higher, more_is_better=False)
    fall = Change("time", higher, with_outlier, more_is_better=False)

    assert str(rise) == "time: 100.2 before, 120.2 now (20.0% worse)"
    assert (rise.regressed(0.1), rise.regressed(0.3), fall.regressed()) == (True, False, False)
    assert (rise.as_json()["before"], rise.as_json()["now"]) == (100.25, 120.25)
    assert RateComparison(with_outlier, higher).verdict == "20.0% faster"
