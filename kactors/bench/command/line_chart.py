"""Charts with round ticks, whose lines differ in dashes and marks as well as in colour."""

from bisect import bisect_left
from collections.abc import Iterable, Iterator, Mapping, Sequence
from html import escape
from math import ceil, floor, log10
from typing import Final, NamedTuple

from kactors.scenario.report.markup import path, tag

_COLORS: Final = ("blue", "red", "green", "down", "pink", "orange", "sky", "grey")
#: Policies often agree for a long time, so later lines have gaps that show the earlier ones.
_DASHES: Final = ("none", "7 3", "2 3", "9 3 2 3")
#: A circle, a square, a triangle, a diamond and a cross, each around the current point.
_MARKS: Final = (
    "m-4 0a4 4 0 1 0 8 0a4 4 0 1 0-8 0",
    "m-3.5-3.5h7v7h-7z",
    "m0-5 4.5 8h-9z",
    "m0-5 5 5-5 5-5-5z",
    "m-4-4 8 8m0-8-8 8",
)
_MARKS_PER_LINE: Final = 5
_STEPS_MAX: Final = 7
#: Errors of rounding must not add or drop a tick.
_SLACK: Final = 1e-9
_LEFT, _TOP, _RIGHT, _BOTTOM = 64, 28, 20, 42
#: The width and the most characters of the labels of bars, and the height of a bar.
_LABELS, _LABEL_MAX, _BAR = 220, 30, 13
#: The mean width of a character in a note, rounded up.
_NOTE_CHARACTER: Final = 7
_TIME_UNITS: Final = ((86400, "days"), (3600, "hours"), (60, "minutes"), (1, "s"), (1e-3, "ms"))

CHART_STYLE: Final = (
    "".join(f".c{index} {{ stroke: var(--{color}); }}\n" for index, color in enumerate(_COLORS))
    + """.chart { max-width: 100%; overflow: visible; break-inside: avoid; font-size: 13px; }
.chart text { fill: var(--ink); } .chart .label { font-weight: 600; }
.chart .note { font-size: 12px; } .chart .note.bad { fill: var(--bad); font-weight: 600; }
.grid { stroke: var(--rule); } .axes { fill: none; stroke: var(--ink); }
.marks { fill: var(--page); stroke-width: 1.4; } .faint { opacity: .25; stroke-width: .8; }
.key svg { margin-right: 5px; }
"""
)

Point = tuple[float, float]


class Axis(NamedTuple):
    """The range of an axis; ticks show values divided by ``unit``, at least ``least`` apart."""

    label: str
    high: float
    unit: float = 1.0
    low: float = 0.0
    least: float = 0.0

    @property
    def step(self) -> float:
        """The distance between ticks: 1, 2 or 5 times a power of ten, in units."""
        wanted = max((self.high - self.low) / self.unit / _STEPS_MAX, self.least) or 1.0
        wanted *= 1 - _SLACK
        power = 10.0 ** floor(log10(wanted))
        return next(factor * power for factor in (1, 2, 5, 10) if factor * power >= wanted)

    def rounded(self) -> "Axis":
        """Return the axis, widened so that it ends with a tick."""
        step = self.step * self.unit
        high = max(ceil(self.high / step - _SLACK), 1) * step
        return self._replace(high=high, least=self.step)

    def ticks(self) -> list[tuple[float, str]]:
        """Return the value and the text of each tick.

        Example:
            >>> [text for _, text in Axis("demand", 130).ticks()]
            ['0', '20', '40', '60', '80', '100', '120']
        """
        step = self.step * self.unit
        numbers = range(ceil(self.low / step - _SLACK), floor(self.high / step + _SLACK) + 1)
        return [(number * step, f"{number * self.step:,.10g}") for number in numbers]

    def share(self, value: float) -> float:
        """Return the position of a value, from 0 to 1."""
        return (value - self.low) / (self.high - self.low)


class Line(NamedTuple):
    """Points from left to right; ``number`` chooses the look."""

    number: int
    points: Sequence[Point]
    faint: bool = False


class Bar(NamedTuple):
    """The length of a bar, if it has one, and a note that follows it, in red if it is bad."""

    value: float | None
    note: str = ""
    is_bad: bool = False


def time_axis(label: str, seconds: float) -> Axis:
    """Return an axis from 0 to a time, in a unit that suits it."""
    unit, name = next((pair for pair in _TIME_UNITS if seconds >= 3 * pair[0]), _TIME_UNITS[-1])
    return Axis(f"{label} ({name})", seconds or unit, unit)


def line_key(number: int, text: str) -> str:
    """Return a legend entry that looks like a line."""
    sample = _stroke(number, [(0, 7), (44, 7)], [(22, 7)])
    return tag("span", tag("svg", sample, width=44, height=14) + escape(text), class_="key")


def line_chart(lines: Sequence[Line], x: Axis, y: Axis, width: int = 520, height: int = 220) -> str:
    """Return a chart as SVG; lines are cut off where they leave the axes."""
    wide, tall = width - _LEFT - _RIGHT, height - _TOP - _BOTTOM
    y = y.rounded()
    parts = [
        tag("text", escape(y.label), x=4, y=15, class_="label"),
        _text(x.label, _LEFT + wide / 2, height - 7, "middle"),
    ]
    for value, text in x.ticks():
        left = _LEFT + wide * x.share(value)
        parts += [path(f"M{left:.1f} {_TOP}v{tall + 4}", "grid")]
        parts += [_text(text, left, _TOP + tall + 18, "middle")]
    for value, text in y.ticks():
        top = _TOP + tall * (1 - y.share(value))
        parts += [path(f"M{_LEFT - 4} {top:.1f}h{wide + 4}", "grid")]
        parts += [_text(text, _LEFT - 7, top + 4, "end")]
    parts.append(path(f"M{_LEFT} {_TOP}v{tall}h{wide}", "axes"))
    # The inner drawing clips the lines, and leaves room for marks on the edges that none crosses.
    above = 0 if any(value > y.high * 1.001 for line in lines for _, value in line.points) else 6
    strokes = "".join(_strokes(lines, x, y, wide, tall))
    shown = above + tall + 6
    box = {"width": wide, "height": shown, "viewBox": f"0 {-above} {wide} {shown}"}
    parts.append(tag("svg", strokes, title="", x=_LEFT, y=_TOP - above, **box))
    whole = f"0 0 {width} {height}"
    return tag("svg", "".join(parts), class_="chart", width=width, viewBox=whole)


def bar_chart(rows: Mapping[str, Sequence[Bar]], x: Axis, wide: int = 440) -> str:
    """Return a chart in which each bar of a row has the look of the line with the same number."""
    x, width = x.rounded(), _LABELS + wide + _RIGHT
    parts, top = [], 6
    for label, values in rows.items():
        name = label if len(label) <= _LABEL_MAX else f"{label[: _LABEL_MAX - 1]}…"
        parts.append(_text(name, _LABELS - 10, top + _BAR * len(values) / 2 + 4, "end"))
        for number, (value, note, is_bad) in enumerate(values):
            level, right = top + _BAR * (number + 0.5), _LABELS + wide * x.share(value or 0)
            if value is not None:
                parts.append(_stroke(number, [(_LABELS, level), (right, level)], [(right, level)]))
            if note:
                look = "note bad" if is_bad else "note"
                parts.append(tag("text", escape(note), x=right + 10, y=level + 4, class_=look))
                width = max(width, ceil(right) + 10 + _NOTE_CHARACTER * len(note))
        top += _BAR * len(values) + 10
    grid = [path(f"M{_LABELS} 0v{top}h{wide}", "axes")]
    for value, text in x.ticks():
        left = _LABELS + wide * x.share(value)
        grid[:0] = [path(f"M{left:.1f} 0v{top + 4}", "grid"), _text(text, left, top + 18, "middle")]
    parts.append(_text(x.label, _LABELS + wide / 2, top + _BOTTOM - 7, "middle"))
    whole = f"0 0 {width} {top + _BOTTOM}"
    return tag("svg", "".join(grid + parts), class_="chart", width=width, viewBox=whole)


def _strokes(lines: Sequence[Line], x: Axis, y: Axis, wide: int, tall: int) -> Iterator[str]:
    count = len({line.number for line in lines})
    for number, values, faint in sorted(lines, key=lambda line: not line.faint):
        points = [(wide * x.share(at), tall * (1 - y.share(value))) for at, value in values]
        if faint:
            yield path(_through(points), f"line faint c{number % len(_COLORS)}")
            continue
        # Each line has its marks at other places, so that equal lines do not hide each other.
        shift, gap = (number + 0.5) / count, wide / _MARKS_PER_LINE
        places = (bisect_left(points, (gap * (at + shift), 0.0)) for at in range(_MARKS_PER_LINE))
        marks = [points[place] for place in places if place < len(points) and count > 1]
        yield _stroke(number, points, marks)


def _stroke(number: int, points: Iterable[Point], marks: Iterable[Point]) -> str:
    color, dashes = f"c{number % len(_COLORS)}", _DASHES[number % len(_DASHES)]
    shapes = "".join(_through([point]) + _MARKS[number % len(_MARKS)] for point in marks)
    line = tag("path", d=_through(points), class_=f"line {color}", stroke_dasharray=dashes)
    return line + path(shapes, f"marks {color}")


def _through(points: Iterable[Point]) -> str:
    return "M" + "L".join(f"{x:.1f} {y:.1f}" for x, y in points)


def _text(text: str, x: float, y: float, anchor: str) -> str:
    return tag("text", escape(text), x=x, y=y, text_anchor=anchor)
