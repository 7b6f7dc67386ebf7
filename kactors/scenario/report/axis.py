"""The time axis of a report."""

from collections.abc import Iterator, Mapping, Sequence

from kactors.interpreter import classes
from kactors.scenario.report.markup import WIDTH, plot, rect, row, svg, tag, text_at
from kactors.scenario.runner.timeline import FaultSpan, Timeline

#: Steps between marks that people can count by, in seconds.
_STEPS = (1, 2, 5, 10, 20, 30, 60, 120, 300, 600, 1200, 1800, 3600, 7200, 14400, 36000, 86400)
_MOST_MARKS = 13
#: The part of the cluster's start that is shown: seconds, or a share of the rest of the run.
_SHOWN_S, _SHOWN = 5.0, 0.15
#: Units that a mark's text takes.
_TEXT = 40.0


@classes.frozen
class Axis:
    """The range of scenario time, from left to right."""

    begin_s: float
    end_s: float

    @classmethod
    def of(cls, timeline: Timeline) -> "Axis":
        """Return the axis for a timeline, at least one second long.

        If the cluster's start took long, only its end is shown, to leave room for the faults.
        """
        times = [*timeline.phases.values(), *(sample.at_s for sample in timeline.samples)]
        begin_s, end_s = min(times, default=0.0), max(times, default=0.0)
        if "chaos" in timeline.phases:
            begin_s = max(begin_s, -max(_SHOWN_S, _SHOWN * end_s))
        return cls(begin_s, max(end_s, begin_s + 1.0))

    def shows(self, at_s: float) -> bool:
        """Return whether a time is on the axis."""
        return self.begin_s <= at_s <= self.end_s

    def x(self, at_s: float | None) -> float:
        """Return the horizontal position of a time; None stands for the end."""
        if at_s is None:
            return WIDTH
        share = (at_s - self.begin_s) / (self.end_s - self.begin_s)
        return min(max(share, 0.0), 1.0) * WIDTH

    def marks(self) -> Iterator[int]:
        """Yield evenly spaced round times."""
        length = self.end_s - self.begin_s
        step = next((step for step in _STEPS if length / step <= _MOST_MARKS), _STEPS[-1])
        at_s = -int(-self.begin_s // step) * step
        while at_s <= self.end_s:
            yield at_s
            at_s += step


def axis_row(axis: Axis, phases: Mapping[str, float], *, faults: bool = True) -> str:
    """Return the row with the phases and times.

    Args:
        phases: the beginning of each phase by name.
        faults: whether the run has faults; otherwise the chaos phase has another name.
    """
    names = [name for name in phases if name != "end"]
    shapes, texts = [], []
    for number, name in enumerate(names):
        left = axis.x(phases[name])
        following = names[number + 1] if number + 1 < len(names) else "end"
        right = axis.x(phases.get(following))
        begins = f"from {phases[name]:.6g} s" if phases[name] >= 0 else "until time 0"
        shapes.append(rect(left, right, 0, 18, f"phase p{number % 3}", begins))
        if right - left > _TEXT:
            shown = "running" if name == "chaos" and not faults else name
            texts.append(text_at(left + 4, 1, shown, "strong", title=begins))
    for at_s in axis.marks():
        x = axis.x(at_s)
        if at_s >= 0 and x < WIDTH - _TEXT:
            texts.append(text_at(x + 2, 20, f"{at_s} s", "soft"))
    return row("phases", plot(36, shapes, texts), look="axis")


def overlay(
    axis: Axis, faults: Sequence[FaultSpan], phases: Mapping[str, float], broken: Sequence[float]
) -> str:
    """Return the overlay for all rows: shaded faults, time marks and violations.

    Args:
        faults: the periods to shade.
        phases: the beginning of each phase, marked by a line.
    """
    shapes = [
        rect(axis.x(begin), axis.x(end), 0, 100, "shade") for begin, end in _union(axis, faults)
    ]
    shapes += [_vertical_line(axis.x(at_s), "mark") for at_s in axis.marks()]
    shapes += [
        _vertical_line(axis.x(at_s), "border") for name, at_s in phases.items() if name != "end"
    ]
    shapes += [_vertical_line(min(axis.x(at_s), WIDTH - 1), "finding") for at_s in broken]
    span = {"data_begin": f"{axis.begin_s:g}", "data_end": f"{axis.end_s:g}"}
    return tag("div", svg(100, shapes), class_="overlay", id="overlay", **span)


def _vertical_line(x: float, look: str) -> str:
    return tag("line", x1=x, x2=x, y1=0, y2=100, class_=look)


def _union(axis: Axis, faults: Sequence[FaultSpan]) -> list[tuple[float, float]]:
    """Return the periods with at least one active fault."""
    periods: list[tuple[float, float]] = []
    for fault in sorted(faults, key=lambda fault: fault.begin_s):
        begin_s, end_s = fault.begin_s, axis.end_s if fault.end_s is None else fault.end_s
        if periods and begin_s <= periods[-1][1]:
            begin_s, earlier_end_s = periods.pop()
            end_s = max(end_s, earlier_end_s)
        periods.append((begin_s, end_s))
    return periods
