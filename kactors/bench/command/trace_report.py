"""The HTML report of ``kactors bench scheduler --trace``: the figures, and plots over time."""

from collections.abc import Iterator, Sequence
from functools import reduce
from html import escape
from itertools import groupby
from operator import getitem
from typing import Final, NamedTuple

from kactors.bench.command.trace_figures import (
    cell_text,
    column_names,
    figure_table,
    figure_text,
    remarks,
    workload_text,
)
from kactors.bench.traces.results.comparing import Comparison
from kactors.scenario.report.markup import WIDTH, heading, key, path, plot, row, tag, text_at
from kactors.scenario.report.style import CAMPAIGN_PAGE, STYLE

_COLORS: Final = ("blue", "orange", "green", "pink", "red", "sky", "down", "grey")
#: Policies often agree for a long time, so later lines have gaps that show the earlier ones.
_DASHES: Final = ("none", "7 3", "2 3")
_STYLE: Final = (
    STYLE
    + "".join(
        f".line.c{index} {{ stroke: var(--{color}); stroke-dasharray: {_DASHES[index % 3]}; }} "
        f".key .c{index} {{ background: var(--{color}); }}\n"
        for index, color in enumerate(_COLORS)
    )
    + """h1 { overflow-wrap: anywhere; } .row { margin-bottom: 8px; }
.figures { display: flex; flex-wrap: wrap; gap: 4px 36px; align-items: flex-start; }
.figures th.number { text-align: right; } .figures tbody th { font-weight: 400; }
.figures thead th:first-child { font-weight: 600; text-transform: uppercase; }
.legend .key { font-size: 13px; } .axis .plot { background: none; }
.plot svg { overflow: hidden; }
"""
)
_HEIGHT: Final = 120
_MARGIN: Final = 3
_TICKS: Final = 5
_COUNTS: Final = {"pending": "waiting", "running": "running", "nodes_used": "nodes in use"}


class _Line(NamedTuple):
    """The means of a quantity in one round of a policy, in intervals with these ends."""

    policy: int
    ends: Sequence[float]
    values: Sequence[float]


def draw_trace_report(comparison: Comparison) -> str:
    """Return the page as self-contained HTML."""
    trace, problems = comparison.trace, list(comparison.problems())
    verdict, look = "✓ all results are valid", "good"
    if problems:
        verdict, look = "✗ invalid results", "bad"
    elif not comparison.complete:
        verdict, look = "○ incomplete", "unsure"
    title = escape(workload_text(comparison))
    head = tag("h1", f"{tag('span', verdict, class_='verdict')} {title}")
    head += tag("p", escape(trace.title), class_="facts")
    head += "".join(
        tag("p", escape(line), class_="facts") for line in str(comparison.overview()).splitlines()
    )
    if warnings := [*trace.notes, *comparison.warnings()]:
        head += tag("ul", "".join(tag("li", escape(text)) for text in warnings), class_="warnings")
    wrong = "".join(tag("li", tag("b", escape(problem))) for problem in problems)
    tables = tag("div", "".join(_tables(comparison)), class_="clients figures")
    return CAMPAIGN_PAGE.substitute(
        title=escape(f"kactors bench scheduler: {trace.title}"),
        style=_STYLE,
        head=tag("header", head, class_=look),
        failures=tag("ol", wrong, class_="violations") if problems else "",
        clients=tables + "".join(tag("p", escape(text)) for text in remarks(comparison)),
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


def _plots(comparison: Comparison) -> Iterator[str]:
    trace, inflation = comparison.trace, comparison.inflation
    series = [
        (index, result["series"])
        for index, outcome in enumerate(comparison.outcomes)
        for result in outcome.results
    ]

    def lines(*keys: str) -> list[_Line]:
        return [_Line(index, it["end_s"], reduce(getitem, keys, it)) for index, it in series]

    names = (key(_look(index), name) for index, name in enumerate(column_names(comparison)))
    rounds = " Each round is one line." * (len(series) > len(comparison.outcomes))
    legend = tag("p", "".join(names) + rounds, class_="legend")
    axis = _axis(max(curves["end_s"][-1] for _, curves in series), inflated=bool(inflation))
    if inflation:
        resource = inflation.resource_in(trace)
        free = [
            line._replace(values=[1 - share for share in line.values])
            for line in lines("utilization", resource)
        ]
        # The lines begin at 100 %, and differ only near their ends.
        top = min(2 * max(line.values[-1] for line in free), 1.0) or 1.0
        yield heading("The share of the capacity that is not allocated") + legend
        yield _plot(resource, free, "share", top, 2 * _HEIGHT) + axis
    yield heading("Pods and nodes") + legend
    for name, label in _COUNTS.items():
        yield _plot(label, lines(name), "")
    yield axis
    for section, title in (
        ("utilization", "Utilization: the requested share of the capacity"),
        ("fragmentation", "Fragmentation: the share of the free amount that a pod cannot use"),
    ):
        yield heading(title) + legend
        for resource in trace.resources:
            yield _plot(resource, lines(section, resource), "share")
        yield axis


def _look(index: int) -> str:
    return f"c{index % len(_COLORS)}"


def _axis(last_s: float, *, inflated: bool) -> str:
    ticks = []
    for tick in range(_TICKS + 1):
        at_s = last_s * tick / _TICKS
        text = f"{at_s:.4g} %" if inflated else figure_text(at_s, "s")
        ticks.append(text_at(WIDTH * tick / _TICKS, 0, text, "soft", before=tick == _TICKS))
    return row("demand" if inflated else "virtual time", plot(18, (), ticks), look="axis")


def _plot(
    label: str, lines: Sequence[_Line], unit: str, top: float = 0.0, height: int = _HEIGHT
) -> str:
    """Return a plot whose lines go through the middles of their intervals, up to ``top``."""
    last_s = max(line.ends[-1] for line in lines) or 1.0
    top = top or max(max(line.values) for line in lines)
    shapes = []
    for index, times, values in lines:
        middles = [(start + end) / 2 for start, end in zip([0.0, *times], times, strict=False)]
        points = zip(
            [0.0, *middles, times[-1] or last_s], [values[0], *values, values[-1]], strict=True
        )
        data = "L".join(
            f"{WIDTH * at_s / last_s:.1f} "
            f"{_MARGIN + (height - 2 * _MARGIN) * (1 - value / (top or 1)):.1f}"
            for at_s, value in points
        )
        shapes.append(path(f"M{data}", f"line {_look(index)}"))
    scale = [text_at(0, height - 19, "0", "tick")]
    scale += [text_at(0, 0, figure_text(top, unit), "tick")] if top else []
    return row(label, plot(height, shapes, scale))
