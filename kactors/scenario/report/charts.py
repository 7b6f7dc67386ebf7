"""Charts over time: stacked areas, stacked columns, and lines on a logarithmic scale."""

from collections.abc import Iterable, Sequence
from math import ceil, log10

from kactors.scenario.report.markup import path, text_at

#: The end position of a value, and the value.
Point = tuple[float, float]


def areas(
    ends: Sequence[float], layers: Sequence[tuple[str, Sequence[float]]], most: float, height: float
) -> list[str]:
    """Return stacked areas.

    Args:
        ends: the end time of each value, which is also the start of the next.
        layers: the CSS class and the values of each layer.
        most: the sum at the top of the chart.
        height: the height of the chart.
    """
    base = [0.0] * len(ends)
    shapes = []
    for look, values in layers:
        upper = [below + value for below, value in zip(base, values, strict=True)]
        if any(values):
            above = _steps(ends, [height * (1 - value / most) for value in upper])
            below = _steps(ends, [height * (1 - value / most) for value in base])
            shapes.append(
                path(f"M{_svg_path_points(above)}L{_svg_path_points(reversed(below))}Z", look)
            )
        base = upper
    return shapes


def _steps(ends: Sequence[float], heights: Sequence[float]) -> list[Point]:
    """Return the corners of a step function, without redundant ones."""
    corners: list[Point] = []
    left = 0.0
    for right, y in zip(ends, heights, strict=True):
        if corners and corners[-1][1] == y:
            corners[-1] = (right, y)
        else:
            corners += [(left, y), (right, y)]
        left = right
    return corners


def _svg_path_points(corners: Iterable[Point]) -> str:
    return "L".join(f"{_coord(x)} {_coord(y)}" for x, y in corners)


def _coord(value: float) -> str:
    return f"{value:.1f}".removesuffix(".0")


def columns(
    ends: Sequence[float], layers: Sequence[tuple[str, Sequence[float]]], most: float, height: float
) -> list[str]:
    """Return stacked columns, one path for each layer; for the arguments see `areas`."""
    base = [0.0] * len(ends)
    shapes = []
    for look, values in layers:
        left, boxes = 0.0, []
        for number, (right, value) in enumerate(zip(ends, values, strict=True)):
            if value:
                bottom = height * (1 - base[number] / most)
                # What happened at all is seen, however much else there was.
                tall = max(height * value / most, 1.5)
                wide = max(right - left - 0.4, 0.6)
                boxes.append(
                    f"M{_coord(left)} {_coord(bottom)}h{_coord(wide)}v{_coord(-tall)}"
                    f"h{_coord(-wide)}z"
                )
            base[number] += value
            left = right
        if boxes:
            shapes.append(path("".join(boxes), look))
    return shapes


def lines(
    ends: Sequence[float],
    layers: Sequence[tuple[str, Sequence[float | None]]],
    powers: tuple[int, int],
    height: float,
) -> list[str]:
    """Return lines on a logarithmic scale, interrupted where values are missing.

    Args:
        ends: the time of each value.
        layers: the CSS class and the values of each line.
        powers: the powers of ten at the bottom and at the top.
        height: the height of the chart.
    """
    low, high = powers
    shapes = []
    for look, values in layers:
        data, joined = "", False
        for x, value in zip(ends, values, strict=True):
            if value is None:
                joined = False
                continue
            share = (log10(max(value, 10.0**low)) - low) / (high - low)
            y = height * (1 - min(share, 1.0))
            # A point of its own is a short line.
            data += f"{'L' if joined else 'M'}{_coord(x)} {_coord(y)}" + ("" if joined else "h1")
            joined = True
        if data:
            shapes.append(path(data, look))
    return shapes


def decades(powers: tuple[int, int], height: float, unit: str) -> list[str]:
    """Return the labels of powers of ten for the vertical axis."""
    low, high = powers
    # Names are some 15 pixels high.
    every = -(-15 * (high - low) // int(height))
    return [
        text_at(
            0,
            min(max(height * (1 - (power - low) / (high - low)) - 7, 0), height - 14),
            f"{10**power:,} {unit}",
            "tick",
        )
        for power in range(low, high + 1, every)
    ]


def top_of(values: Iterable[float]) -> int:
    """Return the maximum of a scale, an integer from 1 on."""
    return max(1, ceil(max(values, default=0)))
