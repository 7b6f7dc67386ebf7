"""The HTML report of ``kactors bench scheduler --trace``: the figures, and plots over time."""

from collections.abc import Iterable, Iterator, Sequence
from functools import reduce
from html import escape
from itertools import groupby, starmap
from operator import getitem
from statistics import fmean
from typing import Final

from kactors.bench.command.line_chart import (
    CHART_STYLE,
    Axis,
    Bar,
    Line,
    Point,
    bar_chart,
    line_chart,
    line_key,
    time_axis,
)
from kactors.bench.command.report import verdict_parts
from kactors.bench.command.trace_figures import (
    cell_text,
    column_names,
    figure_table,
    shown_classes,
    workload_text,
)
from kactors.bench.command.trace_remarks import remarks
from kactors.bench.traces.gpu_sharing import GPU_MILLI
from kactors.bench.traces.results.comparing import Comparison, Outcome
from kactors.evidence.verdict import Judgement
from kactors.scenario.report.markup import heading, tag
from kactors.scenario.report.style import CAMPAIGN_PAGE, STYLE

_STYLE: Final = (
    STYLE
    + CHART_STYLE
    + """h1 { overflow-wrap: anywhere; } main { min-width: 0; } h2 { width: auto; }
section, table { break-inside: avoid; }
.figures { display: flex; flex-wrap: wrap; gap: 14px 36px; align-items: flex-start; }
.figures th.number { text-align: right; } .figures tbody th { font-weight: 400; }
.figures thead th:first-child { font-weight: 600; text-transform: uppercase; }
.legend { margin-top: 4px; display: flex; flex-wrap: wrap; gap: 0 8px; }
.legend .key { font-size: 13px; color: var(--ink); }
"""
)
_COUNTS: Final = {
    "pending": "waiting pods",
    "running": "running pods",
    "nodes_used": "nodes in use",
}
_PERCENT: Final = 0.01


def draw_trace_report(comparison: Comparison, judgement: Judgement) -> str:
    """Return the page as self-contained HTML."""
    trace = comparison.trace
    lines = (trace.title, *str(comparison.overview()).splitlines())
    facts = "".join(tag("p", escape(line), class_="facts") for line in lines)
    tables = tag("div", "".join(_tables(comparison)), class_="clients figures")
    tables += "".join(tag("p", escape(text)) for text in remarks(comparison))
    return CAMPAIGN_PAGE.substitute(
        verdict_parts(workload_text(comparison), facts, judgement),
        title=escape(f"kactors bench scheduler: {trace.title}"),
        style=_STYLE,
        clients=_unallocated(comparison) + _who_waits(comparison) + tables,
        rows="".join(_plots(comparison)) if comparison.outcomes else "",
        legend="",
    )


def _tables(comparison: Comparison) -> Iterator[str]:
    names = "".join(tag("th", escape(name), class_="number") for name in column_names(comparison))
    figures = figure_table(comparison, brief=True)
    for section, members in groupby(figures, lambda figure: figure.section):
        rows = []
        for figure in members:
            texts = (cell_text(values, figure.unit) for values in figures[figure])
            cells = "".join(tag("td", text, class_="number") for text in texts)
            rows.append(tag("tr", tag("th", escape(figure.name), scope="row") + cells))
        header = tag("thead", tag("tr", tag("th", escape(section)) + names))
        yield tag("table", header + tag("tbody", "".join(rows)))


def _unallocated(comparison: Comparison) -> str:
    """Return the main plot of an inflated workload, and nothing for another."""
    if not comparison.inflation or not comparison.outcomes:
        return ""
    resource = comparison.inflation.resource_in(comparison.trace)
    lines = [
        line._replace(points=[(demand, 1 - share) for demand, share in line.points])
        for line in _lines(comparison, "utilization", resource)
    ]
    # The lines begin at 100 %, and differ only near their ends.
    top = min(max(1.5 * max(line.points[-1][1] for line in lines), 0.1), 1.0)
    y = Axis(f"unallocated {_name(resource)} (%)", top, _PERCENT).rounded()
    # No more can be allocated than is demanded, so no line is in sight before this.
    x = _horizontal(comparison)._replace(low=100 * (1 - y.high))
    title = "The share of the capacity that is not allocated"
    return _section(comparison, title, [line_chart(lines, x, y, 680, 380)])


def _who_waits(comparison: Comparison) -> str:
    """Return the plot of the mean wait of each class of jobs, if there are several."""
    if comparison.inflation:
        return ""
    names = shown_classes(comparison)
    rows = {name: [_bar(outcome, name) for outcome in comparison.outcomes] for name in names}
    bars = [bar for row in rows.values() for bar in row]
    if not any(bar.value or bar.note for bar in bars):
        return ""
    longest = max(bar.value or 0 for bar in bars)
    chart = bar_chart(rows, time_axis("mean wait of the jobs that started", longest or 60))
    return _section(comparison, "Who waits", [chart], has_rounds=False)


def _bar(outcome: Outcome, name: str) -> Bar:
    """Return the mean wait of a class, with what the jobs that started do not show."""
    classes = (it for result in outcome.results for it in result["jobs"]["classes"])
    rounds = [it for it in classes if it["name"] == name]
    notes = []
    if starves := any(it["starves"] for it in rounds):
        notes.append("starves" if all(it["starves"] for it in rounds) else "starves in some rounds")
    if any(counts := {it["never_started"] for it in rounds}):
        most = f"up to {max(counts):,}" if len(counts) > 1 else f"{max(counts):,}"
        notes.append(f"{most} of {rounds[0]['arrived']:,} never started")
    means = [it["waiting_s"]["mean"] for it in rounds if it["waiting_s"]["count"]]
    return Bar(fmean(means) if means else None, "; ".join(notes), is_bad=starves)


def _plots(comparison: Comparison) -> Iterator[str]:
    def chart(y: Axis, *keys: str) -> str:
        lines = list(_lines(comparison, *keys))
        top = max(value for line in lines for _, value in line.points)
        return line_chart(lines, _horizontal(comparison), y._replace(high=top or y.high))

    counts = (chart(Axis(label, 1, least=1), name) for name, label in _COUNTS.items())
    yield _section(comparison, "Pods and nodes", counts)
    requested = [name for name, amount in comparison.overview().requests.items() if amount]
    for section, title in (
        ("utilization", "Utilization: the requested share of the capacity"),
        ("fragmentation", "Fragmentation: the share of the free amount that a pod cannot use"),
    ):
        charts = [chart(Axis(f"{_name(it)} (%)", 1, _PERCENT), section, it) for it in requested]
        yield _section(comparison, title, charts) if charts else ""


def _name(resource: str) -> str:
    return "GPUs" if resource == GPU_MILLI else resource


def _section(
    comparison: Comparison, title: str, charts: Iterable[str], *, has_rounds: bool = True
) -> str:
    legend = "".join(starmap(line_key, enumerate(column_names(comparison))))
    if has_rounds and any(len(outcome.results) > 1 for outcome in comparison.outcomes):
        strong = "means" if comparison.inflation else "the first round"
        legend += tag("span", f"Strong lines are {strong}, faint ones all rounds.", class_="soft")
    return tag("section", heading(title) + tag("p", legend, class_="legend") + "".join(charts))


def _horizontal(comparison: Comparison) -> Axis:
    if inflation := comparison.inflation:
        name = _name(inflation.resource_in(comparison.trace))
        return Axis(f"demand for {name} (% of the capacity)", inflation.percent or 1.0)
    ends = (result["window_s"] for outcome in comparison.outcomes for result in outcome.results)
    return time_axis("virtual time", max(ends))


def _lines(comparison: Comparison, *keys: str) -> Iterator[Line]:
    """Yield a series of each policy, and faintly that of each round if there are several."""
    for number, outcome in enumerate(comparison.outcomes):
        series = [result["series"] for result in outcome.results]
        rounds = [(curves["end_s"], reduce(getitem, keys, curves)) for curves in series]
        if len(rounds) > 1:
            yield from (Line(number, _points(*curve), faint=True) for curve in rounds)
        ends, values = rounds[0]
        if comparison.inflation:  # only then do all rounds have the same intervals
            values = [*map(fmean, zip(*(means for _, means in rounds), strict=True))]
        yield Line(number, _points(ends, values, _horizontal(comparison).high))


def _points(ends: Sequence[float], values: Sequence[float], high: float = 0.0) -> list[Point]:
    """Return the middles of intervals; in a window without length, the value holds to ``high``."""
    middles = [(start + end) / 2 for start, end in zip([0.0, *ends], ends, strict=False)]
    return [(0.0, values[0]), *zip(middles, values, strict=True), (ends[-1] or high, values[-1])]
