"""The HTML report of ``kactors bench scheduler --report``."""

from collections.abc import Iterator, Sequence
from html import escape
from math import log10
from typing import Final

from kactors.bench.comparison import RateComparison
from kactors.bench.histogram import PERCENTILES, Histogram
from kactors.bench.plugin_times import PluginTimes
from kactors.bench.record import LIVE
from kactors.bench.rounds import Earlier, Rounds
from kactors.bench.throughput import Throughput
from kactors.scenario.report.charts import columns
from kactors.scenario.report.markup import WIDTH, heading, key, plot, rect, row, tag, text_at
from kactors.scenario.report.style import CAMPAIGN_PAGE, STYLE

_STYLE: Final = STYLE + ".name { width: 290px; }\n"
_HEIGHT: Final = 22
_TALL: Final = 110
_PARTS: Final = 60
_PLUGINS_MAX: Final = 15
#: Latencies in milliseconds, as powers of ten: a microsecond to a hundred seconds.
_POWERS: Final = (-3, 5)


def draw_report(results: Sequence[Rounds], earlier: Earlier, problems: Sequence[str]) -> str:
    """Return the page as self-contained HTML.

    Args:
        results: the results by workload.
        earlier: the rates to compare with; may be empty.
        problems: the errors in the results.
    """
    held = f"{len(results)} workloads" if len(results) != 1 else results[0].workload.title
    verdict = "✗ invalid results" if problems else "✓ all results are valid"
    head = tag("h1", tag("span", verdict, class_="verdict") + " " + escape(held))
    facts = "Pods per second of CPU time, which other programs on the machine influence little."
    if any(result.typical.meter == LIVE for result in results):
        facts = "Pods per second of real time, from the first creation to the last binding."
    head += tag("p", facts, class_="facts")
    wrong = "".join(tag("li", tag("b", escape(problem))) for problem in problems)
    keys = (
        key("running", "pods scheduled"),
        key("p50", "from the 50th to the 99th percentile, on a logarithmic scale"),
        key("served", "time in a plugin"),
        key("open", "earlier rounds"),
        key("kept", "these rounds"),
    )
    return CAMPAIGN_PAGE.substitute(
        title=escape(f"kactors bench scheduler: {held}"),
        style=_STYLE,
        head=tag("header", head, class_="bad" if problems else "good"),
        failures=tag("ol", wrong, class_="violations") if problems else "",
        clients="",
        rows="".join(line for result in results for line in _draw_workload(result, earlier)),
        legend=tag("p", "".join(keys), class_="legend"),
    )


def _draw_workload(result: Rounds, earlier: Earlier) -> Iterator[str]:
    record, rates = result.typical, result.rates
    throughput = record.throughput
    if throughput is None or not throughput.count:
        yield heading(f"{result.workload.title}: nothing was measured")
        return
    facts = [f"{throughput.count:,} pods", f"{record.rate:,.0f} per second"]
    if record.workload.threshold is not None:
        facts.append(f"CI threshold: {record.workload.threshold:,.0f}")
    if len(rates) > 1:
        facts.append(f"{len(rates)} rounds, {min(rates):,.0f} to {max(rates):,.0f}")
    yield heading(f"{result.workload.title} · {record.meter} · {' · '.join(facts)}")
    yield _draw_throughput(throughput)
    for name, histogram in sorted(record.attempts.items()):
        yield _draw_latency(f"scheduling attempt: {name}", histogram)
    if record.waits.count:
        yield _draw_latency("from creation to binding", record.waits)
    comparison = result.compared(earlier)
    if comparison is not None:
        yield _draw_comparison(comparison)
    if record.profile is not None:
        yield from _draw_plugin_times(record.profile)


def _draw_throughput(throughput: Throughput) -> str:
    rates = throughput.over_time(_PARTS)
    most = max(rates)
    ends = [WIDTH * (number + 1) / _PARTS for number in range(_PARTS)]
    texts = [
        text_at(0, 0, f"{most:,.0f} pods/s", "tick"),
        text_at(0, _TALL - 15, "0 s", "tick"),
        text_at(WIDTH, _TALL - 15, f"{throughput.seconds:,.2f} s", "tick", before=True),
    ]
    drawn = plot(_TALL, columns(ends, [("running", rates)], most, _TALL), texts)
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
        f"P{percentile} {milliseconds[f'Perc{percentile}']:,.3g}" for percentile in PERCENTILES
    )
    text = f"{values} ms · {histogram.count:,} times"
    return row(name, plot(_HEIGHT, shapes, [text_at(WIDTH, 3, text, "chip", before=True)]))


def _log_scale_x(milliseconds: float) -> float:
    low, high = _POWERS
    return WIDTH * (log10(max(milliseconds, 10.0**low)) - low) / (high - low)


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
    most = max((seconds for *_, seconds in plugin_rows), default=1.0)
    for point, plugin, calls, seconds in plugin_rows[:_PLUGINS_MAX]:
        bar = rect(0, WIDTH * 0.7 * seconds / most, 2, _HEIGHT - 2, "served")
        text = f"{seconds:,.3f} s · {seconds / total:.0%} · {calls:,} calls"
        shown = plot(_HEIGHT, [bar], [text_at(WIDTH, 3, text, "chip", before=True)])
        yield row(f"{point}: {plugin}", shown)
