"""Draws timelines above each other, as SVG: a lane for each pod, and for each Service's calls."""

from collections.abc import Iterator, Mapping, Sequence
from html import escape
from itertools import pairwise
from typing import Final

from kactors.scenario import Scenario
from tools.real_cluster.milestones import Run
from tools.real_cluster.scenarios import period_of
from tools.real_cluster.timeline import API, Row

_LEFT: Final = 190
_WIDTH: Final = 700
_LANE: Final = 14
_COLOURS: Final = {
    "fault": "#e8e8e8",
    "not ready": "#e69f00",
    "ready": "#009e73",
    "terminating": "#56b4e9",
    "lost call": "#d55e00",
    "new leader": "#000000",
}

#: The begin and the end of a bar in seconds, and a key of the colours.
Bar = tuple[float, float, str]


def _lanes(rows: Sequence[Row]) -> Iterator[tuple[str, list[Bar]]]:
    """Yield the label and the bars of each lane."""
    run, pods = Run(rows), dict[str, list[Row]]()
    for name in ("kube-controller-manager", "kube-scheduler"):
        changes = run.milestones.get(f"{name} gets a new leader", ())
        yield name, [(change.at, change.at, "new leader") for change in changes]
    for row in rows:
        if row["kind"] == "pod":
            states = pods.setdefault(row["name"], [])
            states.append({**({} if row.get("new") else states[-1]), **row})
    for states in sorted(pods.values(), key=lambda states: (states[0]["app"], -states[-1]["t"])):
        bars = []
        for state, following in pairwise([*states, {"t": run.header["seconds"]}]):
            readiness = "ready" if state.get("ready") == "True" else "not ready"
            if not state.get("gone"):
                kind = "terminating" if state.get("deleting") else readiness
                bars.append((max(0, state["t"]), following["t"], kind))
        yield f"pod of {states[0]['app']}", bars
    for service, times in sorted(run.lost.items()):
        label = "reads of the API" if service == API else f"calls to {service}"
        yield label, [(at, at, "lost call") for at in times]


def _text(x: float, y: float, text: str, attributes: str = "") -> str:
    return f'<text x="{x:.0f}" y="{y:.0f}" {attributes}>{escape(text)}</text>'


def _rectangle(x: float, y: float, width: float, height: float, kind: str) -> str:
    size = f'width="{max(1.5, width):.1f}" height="{height}"'
    return f'<rect x="{x:.1f}" y="{y}" {size} fill="{_COLOURS[kind]}"/>'


def picture(scenario: Scenario, timelines: Mapping[str, Sequence[Row]]) -> str:
    """Return the picture of some timelines of a scenario, by their titles."""
    scale, y, parts = _WIDTH / scenario.chaos_s, 10, []
    for title, rows in timelines.items():
        lanes = list(_lanes(rows))
        parts.append(_text(10, y + _LANE, title, 'font-weight="bold"'))
        y += _LANE + 6
        for begin_s, end_s in map(period_of, scenario.plan):
            width = (min(end_s, scenario.chaos_s) - begin_s) * scale
            parts.append(_rectangle(_LEFT + begin_s * scale, y, width, len(lanes) * _LANE, "fault"))
        for label, bars in lanes:
            parts.append(_text(_LEFT - 8, y + _LANE - 4, label, 'text-anchor="end"'))
            parts += (
                _rectangle(_LEFT + begin * scale, y + 2, (end - begin) * scale, _LANE - 4, kind)
                for begin, end, kind in bars
            )
            y += _LANE
    for second in range(0, int(scenario.chaos_s) + 1, 20):
        parts.append(_text(_LEFT + second * scale, y + 16, f"{second} s", 'text-anchor="middle"'))
    for number, kind in enumerate(_COLOURS):
        x = _LEFT + 115 * number
        parts += _rectangle(x, y + 30, 10, 10, kind), _text(x + 15, y + 39, kind)
    size = f'width="{_LEFT + _WIDTH + 20}" height="{y + 50}"'
    return (
        f'<svg xmlns="http://www.w3.org/2000/svg" {size} font-family="sans-serif" font-size="12">\n'
        f'<rect {size} fill="white"/>\n' + "\n".join(parts) + "\n</svg>\n"
    )
