"""The histograms of an executable's ``/metrics``, and the port at which it serves them."""

import math

import numpy as np
import pytest

from kactors.bench.command.workload_figures import _p99
from kactors.bench.errors import BenchError
from kactors.bench.meters.external import ExternalScheduler
from kactors.bench.meters.live.metrics import histograms_between, parse_metrics
from kactors.bench.results.histogram import Histogram
from kactors.bench.results.record import Series

KUBE_FLAGS = frozenset({"secure-port", "bind-address", "authorization-always-allow-paths"})
VOLCANO_FLAGS = frozenset({"listen-address", "enable-metrics"})


def exposition(name, profile, counts, total):
    labels = f'profile="{profile}",result="scheduled"'
    buckets = zip(("1", "2", "+Inf"), counts, strict=True)
    return "".join(
        [
            f"# TYPE {name} histogram\n",
            *(f'{name}_bucket{{{labels},le="{bound}"}} {count}\n' for bound, count in buckets),
            f"{name}_sum{{{labels}}} {total}\n{name}_count{{{labels}}} {counts[-1]}\n",
        ]
    )


@pytest.mark.parametrize(
    ("name", "unit"), [("scheduler_x_seconds", 1), ("volcano_x_milliseconds", 0.001)]
)
def test_a_histogram_has_what_all_profiles_have_added_between_two_readings(name, unit):
    unchanged = exposition("scheduler_idle_seconds", "a", (1, 1, 1), 0.5)
    before = unchanged + exposition(name, "a", (100, 100, 100), 50)
    after = unchanged + exposition(name, "a", (100, 103, 103), 54.5)
    after += exposition(name, "b", (0, 1, 1), 1.5) + exposition("go_gc_seconds", "a", (1, 1, 1), 1)

    ((series, histogram),) = histograms_between(parse_metrics(before), parse_metrics(after)).items()

    assert series == Series(name, (("result", "scheduled"),))
    assert (histogram.count, histogram.total) == (4, pytest.approx(6 * unit))
    assert histogram.quantile(0.5) == pytest.approx(1.5 * unit)


def test_damaged_metrics_give_histograms_or_an_error():
    chance, refused = np.random.default_rng(0), 0
    for _ in range(500):
        text = list(exposition("scheduler_x_seconds", "a", (1, 2, 3), 4))
        for place in chance.integers(len(text), size=3):
            text[place] = chance.choice([*'{}",= \n\\-e9', "", "NaN", "Inf"])
        try:
            histograms = histograms_between(({}, {}), parse_metrics("".join(text)))
        except BenchError:
            refused += 1
        else:
            assert all(found.milliseconds() and found.count > 0 for found in histograms.values())
    assert 0 < refused < 500


@pytest.mark.parametrize(
    ("flags", "given", "port", "added"),
    [
        (KUBE_FLAGS, (), 4000, "--bind-address=127.0.0.1"),
        (KUBE_FLAGS, ("--secure-port=5000",), 5000, "--bind-address=127.0.0.1"),
        (KUBE_FLAGS, ("--bind-address=0.0.0.0",), None, "--secure-port=0"),
        (KUBE_FLAGS, ("--secure-port=0",), None, "--secure-port=0"),
        (VOLCANO_FLAGS, (), 4000, "--listen-address=127.0.0.1:4000"),
        (VOLCANO_FLAGS, ("--listen-address=:8080",), None, "--listen-address=:8080"),
    ],
)
def test_metrics_are_served_only_on_the_loopback_interface(flags, given, port, added):
    scheduler = ExternalScheduler(name="s", words=("s", *given), known_flags=flags)

    metrics = scheduler.metrics_port(4000)

    assert (metrics and metrics.number) == port
    assert added in scheduler.command("/k", "/c", metrics)


def test_a_quantile_above_the_last_bucket_is_known_to_be_only_a_bound():
    reading = parse_metrics(exposition("scheduler_x_seconds", "a", (0, 6, 10), 99))

    (histogram,) = histograms_between(({}, {}), reading).values()

    assert (histogram.exceeds_buckets(0.5), histogram.exceeds_buckets(0.99)) == (False, True)


def test_a_percentile_above_the_last_bucket_is_not_shown_as_its_bound():
    slow, quick = (
        _p99("attempt", Histogram.of_buckets({2.0: count, math.inf: 10}, 9.0)) for count in (0, 10)
    )

    assert slow.show([quick.value, slow.value]) == "beyond its buckets"
    assert quick.show([quick.value]) == "1.98 s"
