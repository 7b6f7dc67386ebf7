"""Charts of numbers over time: nodes, pods, API clients and Service calls."""

from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import groupby
from math import ceil, log10

import attrs

from kactors.interpreter import classes
from kactors.scenario.report.answer import workloads_of
from kactors.scenario.report.axis import Axis
from kactors.scenario.report.charts import areas, columns, decades, lines, top_of
from kactors.scenario.report.markup import (
    WIDTH,
    heading,
    key,
    not_drawn,
    plot,
    rect,
    row,
    tag,
    text_at,
)
from kactors.scenario.runner.timeline import ApiSample, MasterSample, Sample

_MOST = 360
#: Maximum workloads that get a row; those that lacked pods for the longest time come first.
_WORKLOADS_MAX = 15


@classes.frozen
class Stretch:
    """Consecutive seconds that are drawn as one.

    Attributes:
        end_s: scenario time at its end.
        seconds: the duration.
        last: the sample at its end.
        nodes_ready: the lowest number of ready nodes.
        pods: the pods in the second with the fewest ready ones.
        calls: the sums of all calls by Service and outcome.
        api: the sums of all API requests, with the highest latencies; None without API clients.
        masters: the highest use of each master.
        load: the same as ``api`` for each load.
    """

    end_s: float
    seconds: float
    last: Sample
    nodes_ready: int
    pods: dict[str, int]
    calls: dict[str, Counter[str]]
    api: ApiSample | None
    masters: dict[str, MasterSample] = attrs.field(factory=dict)
    load: dict[str, ApiSample | None] = attrs.field(factory=dict)


def thin(samples: Sequence[Sample], most: int = _MOST) -> list[Stretch]:
    """Group samples into at most ``most`` stretches of equal length.

    The worst values are kept: the highest latencies, and the lowest numbers of nodes and pods.
    """
    size = -(-len(samples) // most) or 1
    groups = [samples[at : at + size] for at in range(0, len(samples), size)]
    stretches = []
    before_s = samples[0].at_s - 1.0 if samples else 0.0
    for group in groups:
        stretches.append(_merge_samples(group, group[-1].at_s - before_s))
        before_s = group[-1].at_s
    return stretches


def _merge_samples(samples: Sequence[Sample], seconds: float) -> Stretch:
    calls: dict[str, Counter[str]] = {}
    for sample in samples:
        for service, outcomes in sample.calls.items():
            calls.setdefault(service, Counter()).update(outcomes)
    return Stretch(
        end_s=samples[-1].at_s,
        seconds=seconds,
        last=samples[-1],
        nodes_ready=min(sample.nodes_ready for sample in samples),
        pods=min(samples, key=lambda sample: sample.pods.get("Ready", 0)).pods,
        calls=calls,
        api=_merge_api_samples([sample.api for sample in samples if sample.api is not None]),
        masters={
            name: MasterSample(
                max(sample.masters[name].cpu for sample in samples),
                max(sample.masters[name].memory_gib for sample in samples),
            )
            for name in samples[-1].masters
        },
        load={
            name: _merge_api_samples(
                [sample.load[name] for sample in samples if name in sample.load]
            )
            for name in samples[-1].load
        },
    )


def _merge_api_samples(samples: Sequence[ApiSample]) -> ApiSample | None:
    if not samples:
        return None
    return ApiSample(
        done=sum(sample.done for sample in samples),
        failed=sum(sample.failed for sample in samples),
        unknown=sum(sample.unknown for sample in samples),
        p50_ms=max((one.p50_ms for one in samples if one.p50_ms is not None), default=None),
        p99_ms=max((one.p99_ms for one in samples if one.p99_ms is not None), default=None),
    )


#: Class and name of each phase that a pod may be in, from the bottom.
_PHASES = (
    ("ready", "ready"),
    ("running", "running, not ready"),
    ("pending", "pending"),
    ("succeeded", "succeeded"),
    ("lost", "failed or unknown"),
)
#: Class of each outcome of a call, from the bottom.
_CALLS = {
    "served": "served",
    "misrouted": "misrouted",
    "refused": "refused",
    "timed out": "timeout",
    "no such host": "nohost",
    "lookup failed": "lookup",
    "failed": "lost",
}


def series_rows(axis: Axis, stretches: Sequence[Stretch]) -> Iterator[str]:
    """Yield a row for each kind of number in the run."""
    if not stretches:
        return
    ends = [axis.x(stretch.end_s) for stretch in stretches]
    # What is counted at an instant is taken for true until the next one; what has ended within a
    # stretch is drawn upon it.
    until = [*ends[1:], WIDTH]
    yield _nodes_row(until, stretches)
    yield _pods_row(until, stretches)
    if any(stretch.api is not None for stretch in stretches):
        samples = [stretch.api for stretch in stretches]
        yield latency_row("API latency", ends, samples)
        yield requests_row("API operations", ends, stretches, samples)
    for service in sorted({service for stretch in stretches for service in stretch.calls}):
        yield _calls_row(ends, stretches, service)


@classes.frozen
class _Period:
    """A period in which a workload had the same numbers of ready and desired pods."""

    begin_s: float
    end_s: float
    ready: int
    desired: int

    @property
    def look(self) -> str:
        """The CSS class of the period."""
        return "ready" if self.ready >= self.desired else "pending" if self.ready else "lost"


def workload_rows(axis: Axis, samples: Sequence[Sample]) -> Iterator[str]:
    """Yield a row for each of the user's workloads, which shows when it lacked ready pods."""
    periods: dict[str, list[_Period]] = {}
    changes = [next(group) for _, group in groupby(samples, lambda sample: sample.workloads)]
    for sample, end_s in zip(
        changes, [*(later.at_s for later in changes[1:]), axis.end_s], strict=False
    ):
        for name, counts in sample.workloads.items():
            own, begin_s = periods.setdefault(name, []), sample.at_s
            if own and (own[-1].end_s, own[-1].ready, own[-1].desired) == (begin_s, *counts):
                begin_s = own.pop().begin_s
            own.append(_Period(begin_s, end_s, *counts))
    if not periods:
        return
    yield heading("Workloads")
    names = sorted(periods, key=lambda name: (_seconds_in(periods[name], "ready"), name))
    down_s = {result.name: result.down_s for result in workloads_of(samples)}
    for name in names[:_WORKLOADS_MAX]:
        yield _workload_row(axis, name, periods[name], down_s.get(name, 0))
    if len(names) > _WORKLOADS_MAX:
        text = not_drawn(len(names) - _WORKLOADS_MAX, "more workload")
        yield row("…", plot(20, (), [text_at(4, 2, text, "soft")]))


def _seconds_in(periods: Sequence[_Period], look: str) -> float:
    """Return the time from scenario time 0 on that a workload was in a state."""
    return sum(
        max(period.end_s, 0.0) - max(period.begin_s, 0.0)
        for period in periods
        if period.look == look
    )


def _workload_row(axis: Axis, name: str, periods: Sequence[_Period], down_s: int) -> str:
    shapes, texts = [], []
    for period in periods:
        left, right = axis.x(period.begin_s), axis.x(period.end_s)
        text = f"{period.ready} of {period.desired} ready"
        title = f"{text}, {period.begin_s:.6g} s to {period.end_s:.6g} s"
        shapes.append(rect(left, right, 3, 17, f"area {period.look}", title))
        if right - left > 10 * len(text):
            texts.append(text_at(left + 5, 2, text, "on" if period.look != "pending" else "strong"))
    kind, _, workload = name.partition(" ")
    details = tag("small", f"no ready pod for {down_s} s" if down_s else kind)
    return row(workload, plot(20, shapes, texts), details=details, title=name)


def _nodes_row(ends: Sequence[float], stretches: Sequence[Stretch]) -> str:
    values = [float(stretch.nodes_ready) for stretch in stretches]
    most = top_of(values)
    shapes = areas(ends, [("area ready", values)], most, 36)
    return row("nodes ready", plot(36, shapes, [_scale_label(most)]))


def _pods_row(ends: Sequence[float], stretches: Sequence[Stretch]) -> str:
    pods = [Counter(stretch.pods) for stretch in stretches]
    values = {
        "ready": [counts["Ready"] for counts in pods],
        "running": [max(0, counts["Running"] - counts["Ready"]) for counts in pods],
        "pending": [counts["Pending"] for counts in pods],
        "succeeded": [counts["Succeeded"] for counts in pods],
        "lost": [counts["Failed"] + counts["Unknown"] for counts in pods],
    }
    most = top_of(sum(layer) for layer in zip(*values.values(), strict=True))
    shapes = areas(ends, [(f"area {look}", values[look]) for look, _ in _PHASES], most, 110)
    keys = [key(look, name) for look, name in _PHASES if any(values[look])]
    return row("pods", plot(110, shapes, [_scale_label(most)]), details=_draw_legend_keys(keys))


def latency_row(name: str, ends: Sequence[float], samples: Sequence[ApiSample | None]) -> str:
    """Return a chart of the latencies of requests, with one sample for each stretch."""
    p50 = [None if sample is None else sample.p50_ms for sample in samples]
    p99 = [None if sample is None else sample.p99_ms for sample in samples]
    known = [value for value in (*p50, *p99) if value]
    high = max(1, ceil(log10(max(known, default=10.0))))
    low = min(high - 1, int(log10(max(1.0, min(known, default=1.0)))))
    shapes = lines(ends, [("line p99", p99), ("line p50", p50)], (low, high), 88)
    keys = _draw_legend_keys([key("p50", "median"), key("p99", "99th percentile")])
    return row(name, plot(88, shapes, decades((low, high), 88, "ms")), details=keys)


def requests_row(
    name: str,
    ends: Sequence[float],
    stretches: Sequence[Stretch],
    samples: Sequence[ApiSample | None],
) -> str:
    """Return a chart of requests a second by their result, with one sample for each stretch."""
    values = {
        look: [
            getattr(sample, count) / stretch.seconds if sample else 0.0
            for sample, stretch in zip(samples, stretches, strict=True)
        ]
        for look, count in (("done", "done"), ("refused", "failed"), ("unknown", "unknown"))
    }
    names = {"done": "answered", "refused": "failed", "unknown": "unknown to the client"}
    return _stacked_columns_row(name, ends, values, names)


def _calls_row(ends: Sequence[float], stretches: Sequence[Stretch], service: str) -> str:
    calls = [(stretch.calls.get(service, Counter()), stretch.seconds) for stretch in stretches]
    values = {
        look: [counts[name] / seconds for counts, seconds in calls] for name, look in _CALLS.items()
    }
    names = {look: name for name, look in _CALLS.items()}
    return _stacked_columns_row(f"calls of {service}", ends, values, names)


def _stacked_columns_row(
    name: str,
    ends: Sequence[float],
    values: dict[str, list[float]],
    names: dict[str, str],
) -> str:
    most = top_of(sum(layer) for layer in zip(*values.values(), strict=True))
    shapes = columns(ends, [(f"area {look}", series) for look, series in values.items()], most, 70)
    keys = [key(look, names[look]) for look in values if any(values[look])]
    texts = [_scale_label(most, "/s")]
    return row(name, plot(70, shapes, texts), details=_draw_legend_keys(keys))


def _scale_label(most: int, unit: str = "") -> str:
    return text_at(0, 0, f"{most:,}{unit}", "tick")


def _draw_legend_keys(keys: Sequence[str]) -> str:
    return tag("div", "".join(keys), class_="keys")
