"""The HTML report of ``kactors bench scheduler --report``."""

from collections.abc import Iterator, Sequence
from html import escape
from math import log10
from typing import Final

from kactors.bench.command import workload_figures as figures
from kactors.bench.command.line_chart import CHART_STYLE, Axis, Line, line_chart, time_axis
from kactors.bench.notices import remedies
from kactors.bench.results.comparison import RateComparison, Ratio
from kactors.bench.results.histogram import PERCENTILES, Histogram
from kactors.bench.results.plugin_times import PluginTimes
from kactors.bench.results.record import CPU_PER_POD, WorkloadRecord
from kactors.bench.results.rounds import Earlier, Rounds
from kactors.bench.results.throughput import Throughput
from kactors.evidence.verdict import Judgement
from kactors.scenario.report.markup import WIDTH, heading, key, plot, rect, row, table, tag, text_at
from kactors.scenario.report.style import CAMPAIGN_PAGE, STYLE

_STYLE: Final = (
    STYLE
    + CHART_STYLE
    + """.name { width: 290px; }
h3 { margin: 22px 0 6px; overflow-wrap: anywhere; } table { margin-bottom: 8px; }
p { max-width: 100ch; } tbody th { font-weight: 400; }
"""
)
#: The entries of the legend, by the CSS class of their shapes.
_KEYS: Final = {
    "p50": "from the median (p50) to the 99th percentile, on a logarithmic scale",
    "p99": "the 90th, 95th and 99th percentile",
    "served": "time in a plugin",
    "open": "earlier rounds",
    "kept": "one round",
    "paused": "95% confidence interval of the ratio; the red line is 1, or no difference",
}
_HEIGHT: Final = 22
_PARTS: Final = 60
_PLUGINS_MAX: Final = 15
#: Latencies in milliseconds, as powers of ten: a microsecond to a hundred seconds.
_POWERS: Final = (-3, 5)


def draw_report(results: Sequence[Rounds], earlier: Earlier, judgement: Judgement) -> str:
    """Return the page as self-contained HTML.

    Args:
        results: the results by workload.
        earlier: the rates to compare with; may be empty.
    """
    groups = figures.by_workload(results)
    held = f"{len(groups)} workloads" if len(groups) != 1 else results[0].workload.title
    facts = "".join(tag("p", escape(it), class_="facts") for it in figures.explanations(results))
    drawn = "".join(line for group in groups for line in _draw_workload(group, earlier))
    # Users' text cannot look like an attribute, because its quotation marks are escaped.
    keys = [key(look, text) for look, text in _KEYS.items() if f'class="{look}"' in drawn]
    return CAMPAIGN_PAGE.substitute(
        verdict_parts(held, facts, judgement),
        title=escape(f"kactors bench scheduler: {held}"),
        style=_STYLE,
        clients="",
        rows=drawn,
        legend=tag("p", "".join(keys), class_="legend"),
    )


def verdict_parts(title: str, facts: str, judgement: Judgement) -> dict[str, str]:
    """Return the header of a page, in which ``facts`` is markup, and its list of failures."""
    mark, look = {
        "held": ("✓", "good"),
        "inconclusive": ("○", "unsure"),
        "violated": ("✗", "bad"),
    }[judgement.verdict]
    verdict = f"{mark} {judgement.verdict}"
    if warnings := "".join(tag("li", escape(line.strip())) for line in judgement.warning_lines()):
        facts += tag("ul", warnings, class_="warnings")
    head = tag("h1", f"{tag('span', verdict, class_='verdict')} {escape(title)}")
    wrong = "".join(tag("li", tag("b", escape(finding.with_id))) for finding in judgement.findings)
    failures = tag("ol", wrong, class_="violations") if wrong else ""
    failures += "".join(tag("p", escape(remedy)) for remedy in remedies(judgement.findings))
    return {"head": tag("header", head + facts, class_=look), "failures": failures}


def _draw_workload(results: Sequence[Rounds], earlier: Earlier) -> Iterator[str]:
    if not any(result.measured for result in results):
        yield tag("h3", escape(f"{results[0].workload.title}: nothing was measured"))
        return
    yield tag("h3", escape(figures.title(results)))
    names = [result.scheduler or "result" for result in results]
    cells = [
        tag("th", escape(label), scope="row")
        + "".join(tag("td", escape(text), class_="number") for text in texts)
        for label, *texts in figures.rows(results)
    ]
    yield table(["", *names], cells, names)
    yield from (tag("p", escape(text)) for text in figures.findings(results, earlier))
    if len(results) > 1:
        yield from _draw_costs(results)
    for result in results:
        if result.measured:
            run = "the round with the median rate" if len(result.measured) > 1 else "the run"
            yield heading(f"{result.scheduler}: {run}" if result.scheduler else run)
            yield from _draw_run(result.typical)
        if (comparison := result.compared(earlier)) is not None:
            yield _draw_comparison(comparison)


def _draw_run(record: WorkloadRecord) -> Iterator[str]:
    if record.throughput is not None:
        yield _draw_throughput(record.throughput)
    for name, histogram in sorted(record.attempts.items()):
        yield _draw_latency(f"scheduling attempt: {name}", histogram)
    if record.waits.count:
        yield _draw_latency("from creation to binding", record.waits)
    if record.scheduler is not None:
        for series, name in figures.latencies(record).items():
            yield _draw_latency(f"/metrics: {name}", record.scheduler.histograms[series])
    if record.profile is not None:
        yield from _draw_plugin_times(record.profile)


def _draw_costs(results: Sequence[Rounds]) -> Iterator[str]:
    """Draw the own CPU time of each executable in each round, and its ratio to the first one's."""
    costs = [[run.scheduler_cpu_per_pod for run in result.measured] for result in results]
    if not (most := max(max(values, default=0.0) for values in costs)):
        return
    yield heading("own CPU time per pod in each round")
    for result, values in zip(results, costs, strict=True):
        if values:
            places = (WIDTH * 0.7 * value / most for value in values)
            shapes = [rect(x - 2, x + 2, 3, _HEIGHT - 3, "kept") for x in places]
            text = text_at(WIDTH, 3, figures.duration(values), "chip", before=True)
            yield row(result.scheduler, plot(_HEIGHT, shapes, [text]))
    for result in results[1:]:
        name = f"{result.scheduler} divided by {results[0].scheduler}"
        yield _draw_ratio(name, result.ratios(results[0])[CPU_PER_POD])


def _draw_ratio(name: str, ratio: Ratio) -> str:
    if ratio.interval is None:
        return ""
    reach = max(log10(2), *(abs(log10(bound)) for bound in ratio.interval))
    low, high, one = (WIDTH * 0.35 * (1 + log10(x) / reach) for x in (*ratio.interval, 1))
    shapes = [rect(low, high, 6, _HEIGHT - 6, "paused"), rect(one, one, 0, _HEIGHT, "finding")]
    text = "{:,.2f} to {:,.2f}".format(*ratio.interval)
    return row(name, plot(_HEIGHT, shapes, [text_at(WIDTH, 3, text, "chip", before=True)]))


def _draw_throughput(throughput: Throughput) -> str:
    rates = throughput.over_time(_PARTS)
    part_s = throughput.seconds / _PARTS
    steps = [(part_s * (at + side), rate) for at, rate in enumerate(rates) for side in (0, 1)]
    axes = time_axis("time", throughput.seconds), Axis("pods/s", max(rates))
    drawn = line_chart([Line(0, steps)], *axes, 560, 190)
    return row("pods per second, over time", drawn)


def _draw_latency(name: str, histogram: Histogram) -> str:
    milliseconds = histogram.milliseconds()
    low, high = (
        _log_scale_x(milliseconds[f"Perc{percentile}"])
        for percentile in (PERCENTILES[0], PERCENTILES[-1])
    )
    shapes = [rect(low, high, 3, _HEIGHT - 3, "p50")]
    shapes += [
        rect(_log_scale_x(milliseconds[f"Perc{percentile}"]), 0, 1, _HEIGHT - 1, "p99")
        for percentile in PERCENTILES[1:]
    ]
    values = " · ".join(
        f"p{percentile} {'over ' if histogram.exceeds_buckets(percentile / 100) else ''}"
        + figures.duration([histogram.quantile(percentile / 100)])
        for percentile in (PERCENTILES[0], PERCENTILES[-1])
    )
    text = f"{values} · {histogram.count:,} times"
    return row(name, plot(_HEIGHT, shapes, [text_at(WIDTH, 3, text, "chip", before=True)]))


def _log_scale_x(milliseconds: float) -> float:
    low, high = _POWERS
    power = min(log10(max(milliseconds, 10.0**low)), high)
    return WIDTH * 0.7 * (power - low) / (high - low)  # the text is on the right


def _draw_comparison(comparison: RateComparison) -> str:
    most = max(*comparison.before, *comparison.now)
    shapes = [
        rect(WIDTH * 0.7 * rate / most - 3, WIDTH * 0.7 * rate / most + 3, top, top + 9, look)
        for rates, top, look in ((comparison.before, 1, "open"), (comparison.now, 12, "kept"))
        for rate in rates
    ]
    worse = comparison.differs and comparison.ratio < 1
    look = "bad chip" if worse else "chip"
    texts = [text_at(WIDTH, 3, comparison.verdict, look, before=True)]
    return row("compared with earlier rounds", plot(_HEIGHT, shapes, texts))


def _draw_plugin_times(times: PluginTimes) -> Iterator[str]:
    plugin_rows = list(times.rows())
    total = sum(seconds for *_, seconds in plugin_rows) or 1.0
    most = max((seconds for *_, seconds in plugin_rows), default=0.0) or 1.0
    for point, plugin, calls, seconds in plugin_rows[:_PLUGINS_MAX]:
        bar = rect(0, WIDTH * 0.7 * seconds / most, 2, _HEIGHT - 2, "served")
        text = f"{figures.duration([seconds])} · {seconds / total:.0%} · {calls:,} calls"
        shown = plot(_HEIGHT, [bar], [text_at(WIDTH, 3, text, "chip", before=True)])
        yield row(f"{point}: {plugin}", shown)
