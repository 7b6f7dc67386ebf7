"""The HTML report of ``kactors bench scheduler --trace``: the figures, and plots over time."""

from collections.abc import Iterator, Sequence
from html import escape
from itertools import groupby
from typing import Final

from kactors.bench.traces.comparing import Comparison
from kactors.bench_command.trace_figures import column_names, figure_table, figure_text, remarks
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
"""
)
_HEIGHT: Final = 120
_MARGIN: Final = 3
_TICKS: Final = 5
_COUNTS: Final = {"pending": "waiting", "running": "running", "nodes_used": "nodes in use"}


def draw_trace_report(comparison: Comparison) -> str:
    """Return the page as self-contained HTML."""
    trace, problems = comparison.trace, list(comparison.problems())
    verdict, look = "✓ all results are valid", "good"
    if problems:
        verdict, look = "✗ invalid results", "bad"
    elif not comparison.complete:
        verdict, look = "○ incomplete", "unsure"
    title = f"{trace.pods:,} pods on {trace.nodes:,} nodes"
    head = tag("h1", f"{tag('span', verdict, class_='verdict')} {title}")
    head += tag("p", escape(trace.title), class_="facts")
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
            texts = (figure_text(value, figure.unit) for value in figures[figure])
            cells = "".join(tag("td", text, class_="number") for text in texts)
            rows.append(tag("tr", tag("th", escape(figure.name), scope="row") + cells))
        header = tag("thead", tag("tr", tag("th", escape(section)) + names))
        yield tag("table", header + tag("tbody", "".join(rows)))


def _plots(comparison: Comparison) -> Iterator[str]:
    series = [outcome.results[0]["series"] for outcome in comparison.outcomes]
    ends = [curves["end_s"] for curves in series]
    last_s = max(times[-1] for times in ends)
    keys = (key(_look(index), name) for index, name in enumerate(column_names(comparison)))
    legend = tag("p", "".join(keys), class_="legend")
    axis = _axis(last_s)
    yield heading("Pods and nodes") + legend
    for name, label in _COUNTS.items():
        yield _plot(label, ends, [curves[name] for curves in series], "")
    yield axis
    for section, title in (
        ("utilization", "Utilization: the requested share of the capacity"),
        ("fragmentation", "Fragmentation: the share of the free amount where a pod does not fit"),
    ):
        yield heading(title) + legend
        for resource in comparison.trace.resources:
            yield _plot(resource, ends, [curves[section][resource] for curves in series], "share")
        yield axis


def _look(index: int) -> str:
    return f"c{index % len(_COLORS)}"


def _axis(last_s: float) -> str:
    ticks = [
        text_at(
            WIDTH * tick / _TICKS,
            0,
            figure_text(last_s * tick / _TICKS, "s"),
            "soft",
            before=tick == _TICKS,
        )
        for tick in range(_TICKS + 1)
    ]
    return row("virtual time", plot(18, (), ticks), look="axis")


def _plot(
    label: str, ends: Sequence[Sequence[float]], curves: Sequence[Sequence[float]], unit: str
) -> str:
    """Return a plot with one line for each policy, through the middles of its intervals."""
    last_s = max(times[-1] for times in ends) or 1.0
    top = max(max(values) for values in curves)
    shapes = []
    for index, (times, values) in enumerate(zip(ends, curves, strict=True)):
        middles = [(start + end) / 2 for start, end in zip([0.0, *times], times, strict=False)]
        points = zip(
            [0.0, *middles, times[-1] or last_s], [values[0], *values, values[-1]], strict=True
        )
        data = "L".join(
            f"{WIDTH * at_s / last_s:.1f} "
            f"{_MARGIN + (_HEIGHT - 2 * _MARGIN) * (1 - value / (top or 1)):.1f}"
            for at_s, value in points
        )
        shapes.append(path(f"M{data}", f"line {_look(index)}"))
    scale = [text_at(0, _HEIGHT - 19, "0", "tick")]
    scale += [text_at(0, 0, figure_text(top, unit), "tick")] if top else []
    return row(label, plot(_HEIGHT, shapes, scale))
