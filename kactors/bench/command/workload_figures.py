"""The figures of workloads and their explanations, which the text and the page share."""

from collections.abc import Callable, Iterator, Sequence
from itertools import groupby
from math import inf
from statistics import fmean, stdev
from typing import Final, NamedTuple

from kactors.bench.results.comparison import PAIRS_ENOUGH, Ratio
from kactors.bench.results.histogram import Histogram
from kactors.bench.results.record import (
    ALGORITHM_LATENCY,
    ATTEMPT_LATENCY,
    CONTROL_PLANE,
    LIVE,
    METER,
    SCHEDULER,
    Series,
    WorkloadRecord,
)
from kactors.bench.results.rounds import Earlier, Rounds
from kactors.bench.workloads.thresholds import ALGORITHM, threshold_of

_OVER: Final = "beyond its buckets"
_TIME_UNITS: Final = ((1.0, " s"), (1e-3, " ms"), (1e-6, " µs"))
#: The difference in CPU time that `PAIRS_ENOUGH` rounds are meant to show.
_NOTABLE: Final = 1.2
_METERS: Final = {
    ALGORITHM: "the scheduling algorithm alone",
    "end-to-end": "a simulated control plane",
    LIVE: "live",
}
_PARTS: Final = {SCHEDULER: "scheduler", CONTROL_PLANE: "control plane", METER: "benchmark client"}
_EXTENSION_POINT: Final = "scheduler_framework_extension_point_duration_seconds"
_LATENCIES: Final = {
    ATTEMPT_LATENCY: "attempt with binding",
    ALGORITHM_LATENCY: "choosing a node",
    Series(_EXTENSION_POINT, (("extension_point", "Filter"),)): "Filter plugins",
    Series(_EXTENSION_POINT, (("extension_point", "Score"),)): "Score plugins",
    Series(_EXTENSION_POINT, (("extension_point", "PostFilter"),)): "PostFilter plugins",
    Series(_EXTENSION_POINT, (("extension_point", "Bind"),)): "Bind plugins",
    Series("scheduler_pod_scheduling_sli_duration_seconds"): "from queue to binding",
}


def number(values: Sequence[float], scale: float = 1.0, unit: str = "") -> str:
    """Return the mean of values with three or more digits, and the standard deviation of several.

    Example:
        >>> number([5490.2]), number([1.0, 1.5])
        ('5,490', '1.25 ± 0.35')
    """
    mean = fmean(values) / scale
    decimals = sum(0 < mean < limit for limit in (99.95, 9.995, 0.9995))
    spread = f" ± {stdev(values) / scale:,.{decimals}f}" if len(values) > 1 else ""
    return f"{mean:,.{decimals}f}{spread}{unit}"


def duration(seconds: Sequence[float]) -> str:
    """Return durations as `number` does, in the unit that suits their mean."""
    mean = fmean(seconds)
    return number(seconds, *next((unit for unit in _TIME_UNITS if mean >= unit[0]), (1e-6, " µs")))


def _count(values: Sequence[float]) -> str:
    return f"{values[0]:,.0f}" if min(values) == max(values) else number(values)


class Figure(NamedTuple):
    """One result of one round; ``show`` formats the values of all rounds."""

    label: str
    value: float
    show: Callable[[Sequence[float]], str] = number


def latencies(record: WorkloadRecord) -> dict[Series, str]:
    """Return the names of those histograms of an executable that give an overview."""
    histograms = record.scheduler.histograms if record.scheduler else {}
    known = {series: name for series, name in _LATENCIES.items() if series in histograms}
    return known or {
        series: series.metric.replace("_", " ").rpartition(" ")[0]
        for series in histograms
        if not series.labels
    }


def _figures(record: WorkloadRecord) -> Iterator[Figure]:
    """Yield the figures of a round; those that were not measured are 0."""
    assert record.throughput is not None, "only rounds with a result have figures"
    yield Figure("pods", record.throughput.count, _count)
    if record.meter == LIVE:
        yield from _live_figures(record, record.throughput.count)
        return
    rate, baseline = record.pods_per_cpu_second, record.baseline
    yield Figure("pods per second", record.throughput.buckets()["Average"])
    yield Figure("pods per CPU second", rate)
    if baseline is not None and baseline.rate and rate and record.meter == ALGORITHM:
        yield Figure("pods per CPU second in plain form", baseline.rate)
        yield Figure("speed-up over the plain form", rate / baseline.rate)
    elif baseline is not None and rate:
        yield Figure("bare writes to etcd per CPU second", baseline.rate)
        yield Figure("cost of a pod, in bare writes", baseline.rate / rate)


def _live_figures(record: WorkloadRecord, pods: int) -> Iterator[Figure]:
    yield Figure("pods per second", record.rate)
    yield Figure("  until the last Event", record.rate_with_events)
    yield _p99("creation to binding", record.waits)
    for part, seconds in record.cpu_times.items():
        yield Figure(f"CPU per pod: {_PARTS[part]}", seconds / pods, duration)
    if (usage := record.scheduler) is None:
        return
    memory = usage.memory_bytes or 0
    yield Figure("scheduler's peak memory", memory, lambda sizes: number(sizes, 2**20, " MiB"))
    for series, name in latencies(record).items():
        histogram = usage.histograms[series]
        yield Figure(f"{name}, mean", histogram.total / histogram.count, duration)
        if series in {ATTEMPT_LATENCY, ALGORITHM_LATENCY}:
            yield _p99(name, histogram)


def _p99(name: str, histogram: Histogram) -> Figure:
    """Return the 99th percentile, which is infinite if it lies above the last bucket."""
    value = inf if histogram.exceeds_buckets(0.99) else histogram.quantile(0.99)
    return Figure(f"{name}, p99", value, lambda all_s: _OVER if inf in all_s else duration(all_s))


def by_workload(results: Sequence[Rounds]) -> list[list[Rounds]]:
    """Return the results of each workload, of which there is one for each executable."""
    return [list(group) for _, group in groupby(results, lambda result: result.workload.title)]


def title(results: Sequence[Rounds]) -> str:
    """Return the name of a workload, with the way in which it was measured."""
    return f"{results[0].workload.title} ({_METERS[results[0].typical.meter]})"


def rows(results: Sequence[Rounds]) -> list[list[str]]:
    """Return the label of each figure of a workload, followed by one cell for each executable."""
    cells: dict[str, list[str]] = {}
    for column, result in enumerate(results):
        by_label: dict[str, list[Figure]] = {}
        for record in result.measured:
            for figure in _figures(record):
                by_label.setdefault(figure.label, []).append(figure)
        for label, figures in by_label.items():
            if any(values := [figure.value for figure in figures]):
                cells.setdefault(label, ["-"] * len(results))[column] = figures[0].show(values)
    return [[label, *texts] for label, texts in cells.items()]


def findings(results: Sequence[Rounds], earlier: Earlier) -> Iterator[str]:
    """Yield what the figures of a workload mean: comparisons, bottlenecks and the threshold."""
    first, *others = results
    for other in others:
        cost, rate = other.ratios(first).values()
        yield f"{other.scheduler} compared with {first.scheduler}:"
        yield f"  own CPU time per pod: {cost}"
        yield f"  pods per second: {rate}"
        if _is_undecided(cost):
            more = max(PAIRS_ENOUGH, min(2 * cost.rounds, 20))
            yield (
                f"  This does not rule out a difference of {_NOTABLE - 1:.0%} in CPU time: use "
                f"--rounds {more}, more pods or a quieter machine."
            )
    yield from _bottlenecks([record for result in results for record in result.measured])
    if threshold := threshold_of(first.workload, first.typical.meter):
        selector = first.workload.selector
        yield (
            f"The workload's threshold for the {selector.bucket} of {selector.metric} is "
            f"{threshold:,g}. Upstream sets thresholds for a real API server on its CI machines, "
            "so they are limits to pass, and not results to compare with."
        )
    for result in results if earlier else ():
        yield result.compared_in_words(earlier)
        if (change := result.cost_compared(earlier)) is not None:
            yield f"  {change}"


def _is_undecided(ratio: Ratio) -> bool:
    if ratio.interval is None:
        return ratio.estimate is not None
    return (
        not ratio.differs and not 1 / _NOTABLE < ratio.interval[0] <= ratio.interval[1] < _NOTABLE
    )


def _bottlenecks(records: Sequence[WorkloadRecord]) -> Iterator[str]:
    for part in (CONTROL_PLANE, METER):
        limited = [record for record in records if record.bottleneck == part]
        if not limited:
            continue
        busy = fmean(record.busy_shares[part] for record in limited)
        runs = f" in {len(limited)} of {len(records)} runs" if len(records) > 1 else ""
        text = f"The {_PARTS[part]} was the bottleneck{runs}: it used {busy:.0%} of a core"
        if limited[0].scheduler is None:
            yield f"{text}. The cluster may be faster than these figures show."
        else:
            own = fmean(record.busy_shares[SCHEDULER] for record in limited)
            yield (
                f"{text}, and the scheduler was busy for {own:.0%} of the time. So judge the "
                "scheduler by its own CPU time, and not by pods per second or by latencies that "
                "include the binding."
            )
    if unclear := [record for record in records if record.scheduler and not record.bottleneck]:
        runs = f" in {len(unclear)} of {len(records)} runs" if len(records) > 1 else ""
        own = fmean(record.busy_shares.get(SCHEDULER, 0.0) for record in unclear)
        yield (
            f"No part was clearly the bottleneck{runs}. The scheduler was busy for only {own:.0%} "
            "of the time, so pods per second do not show its speed. It waited for the cluster, its "
            "own timers or rate limit, or a free core."
        )


def explanations(results: Sequence[Rounds]) -> Iterator[str]:
    """Yield the notes that hold for all workloads."""
    records = [record for result in results for record in result.measured]
    if not records:
        return
    if rounds := max(len(result.measured) for result in results) - 1:
        yield f"Figures are the mean ± the standard deviation of {rounds + 1} rounds."
    has_baseline = any(record.baseline for record in records)
    if records[0].meter == ALGORITHM:
        yield (
            "No API server takes part, so these rates are not comparable with those of a real "
            "scheduler or with upstream's thresholds; --meter live measures such rates."
        )
        if has_baseline:
            yield (
                "The plain form is the same scheduler without numpy: it calls its plugins for one "
                "node at a time. It is measured on a few pods in the same run, so the speed-up "
                "depends little on the machine."
            )
    elif records[0].meter != LIVE:
        yield (
            "The simulation has no TLS, HTTP or real disk, so these rates are not comparable with "
            "those of a real cluster. Bare writes go to the same etcd without an API server, in "
            "the same run, so the cost of a pod in them depends little on the machine."
        )
    elif not any(CONTROL_PLANE in record.cpu_times for record in records):
        yield "For the CPU time of the control plane, name its processes with --pid."
    if any(map(latencies, records)):
        yield (
            "The latencies below the memory are from the scheduler's /metrics, for the measured "
            "pods only. Means are exact; p99, the 99th percentile, is estimated from buckets."
        )
