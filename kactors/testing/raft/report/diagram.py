"""Draws a failure as an HTML page, with roles and messages over time.

Each member has a lane, whose colour is the term, and whose height is the role (highest for a
leader, hatched for a candidate); a gap is downtime. Slanted lines are messages, dashed if they were
lost; granted votes are bold. Time is not to scale: idle periods are compressed, and busy ones
stretched. The page has no scripts and no external files, and supports light and dark mode.
"""

from collections.abc import Sequence
from html import escape
from string import Template

import attrs

from kactors.checking.raft_view import MemberView, Role, Vote
from kactors.console.html_page import BASE_STYLE, html_page
from kactors.testing.raft.adapters.protocol import Implementation
from kactors.testing.raft.report.transcript import describe_view, transcript
from kactors.testing.raft.simulation.recorder import RecordedStep, Recorder

#: Height of a lane, and where the first one begins.
LANE = 74
_TOP = 96
_LEFT = 16
#: A happening takes between these many pixels, a millisecond ``_SCALE`` of them.
_NARROWEST, _WIDEST, _SCALE = 5.0, 42.0, 0.8
#: A drawing that is narrower is stretched, up to ``_STRETCH`` times.
_NARROW, _STRETCH = 960.0, 3.0
#: Room at the right, for the names of the last faults.
_RIGHT = 110


@attrs.frozen
class Stretch:
    """A period in which a member had one role in one term."""

    member: int
    begin: float
    end: float
    view: MemberView


@attrs.frozen
class Arrow:
    """A message; ``end`` is ``None`` if it never arrived."""

    source: int
    target: int
    begin: float
    end: float | None
    message: object


@attrs.frozen
class Mark:
    """An event of one member, or a general one (member 0)."""

    member: int
    at: float
    kind: str
    text: str


@attrs.frozen
class DiagramLayout:
    """The elements of a drawing.

    Attributes:
        lanes: ``{member: vertical middle}``.
        left_out: earlier happenings that are not drawn.
    """

    lanes: dict[int, float]
    stretches: list[Stretch]
    arrows: list[Arrow]
    marks: list[Mark]
    width: float
    height: float
    left_out: int


def lay_out(recorder: Recorder, most: int) -> DiagramLayout:
    """Return the layout for the last ``most`` events of a run."""
    happenings = list(recorder.happenings)
    shown = happenings[-most:]
    places, width = _event_positions(shown)
    members = sorted({happening.member for happening in happenings if happening.member})
    lanes = {member: _TOP + LANE * (row + 0.5) for row, member in enumerate(members)}
    return DiagramLayout(
        lanes=lanes,
        stretches=_role_stretches(happenings, places, width),
        arrows=_message_arrows(shown, places),
        marks=[
            Mark(happening.member, places[count], happening.kind, str(happening.detail))
            for count, happening in enumerate(shown)
            if happening.kind in ("start", "stop", "fault", "violation")
        ],
        width=max(_NARROW, width + _RIGHT),
        height=_TOP + LANE * len(members) + 40,
        left_out=recorder.dropped + len(happenings) - len(shown),
    )


def _event_positions(shown: Sequence[RecordedStep]) -> tuple[list[float], float]:
    """Return the horizontal position of each event."""
    places: list[float] = []
    at = float(_LEFT)
    before_ns = shown[0].at_ns if shown else 0
    for happening in shown:
        gap_ms = (happening.at_ns - before_ns) / 1e6
        if gap_ms > 0:
            at += min(_WIDEST, max(_NARROWEST, gap_ms * _SCALE))
        before_ns = happening.at_ns
        places.append(at)
    factor = max(1.0, min(_STRETCH, _NARROW / at))
    return [_LEFT + (x - _LEFT) * factor for x in places], _LEFT + (at - _LEFT) * factor


def _role_stretches(
    happenings: Sequence[RecordedStep], places: Sequence[float], width: float
) -> list[Stretch]:
    """Return the periods that reach into the last events, whose positions are ``places``."""
    present: dict[int, Stretch] = {}
    stretches: list[Stretch] = []
    for count, event in enumerate(happenings, len(places) - len(happenings)):
        if event.kind not in ("view", "stop"):
            continue
        at = places[count] if count >= 0 else _LEFT
        if (stretch := present.get(event.member)) is not None:
            if event.kind == "view" and _drawn_state(event.detail) == _drawn_state(stretch.view):
                continue  # a longer log is no new period
            if count >= 0:
                stretches.append(attrs.evolve(stretch, end=at))
            del present[event.member]
        if event.kind == "view":
            present[event.member] = Stretch(event.member, at, width, event.detail)
    return stretches + [present[member] for member in sorted(present)]


def _drawn_state(view: MemberView) -> tuple[object, ...]:
    """Return the fields of a view whose change begins a new period in the drawing."""
    return view.role, view.term, view.vote, view.commit_index


def _message_arrows(shown: Sequence[RecordedStep], places: Sequence[float]) -> list[Arrow]:
    arrows: list[Arrow] = []
    lost: dict[int, Arrow] = {}
    begins: dict[int, float] = {}
    for event, at in zip(shown, places, strict=True):
        if event.kind == "send":
            begins[event.number] = at
            lost[event.number] = Arrow(event.member, event.peer, at, None, event.detail)
        elif event.kind == "receive":
            lost.pop(event.number, None)
            begin = begins.get(event.number, _LEFT)
            arrows.append(Arrow(event.peer, event.member, begin, at, event.detail))
    return [*arrows, *lost.values()]


#: Maximum events that are drawn; more would slow down a browser.
MOST_DRAWN = 1200
#: Width of a letter of a lane's labels, and a little more.
_LETTER = 6.4
#: Terms that can be distinguished by colour.
_COLOURS = 8
_HEIGHT = {Role.LEADER: 22, Role.CANDIDATE: 14, Role.FOLLOWER: 8}


def draw(
    recorder: Recorder,
    implementation: Implementation,
    *,
    title: str,
    schedule: str,
    details: Sequence[str] = (),
) -> str:
    """Return the HTML page.

    Args:
        implementation: describes the messages.
        title: the violation.
        schedule: the Python code that reproduces the failure.
        details: paragraphs that explain it, such as a traceback.
    """
    layout = lay_out(recorder, MOST_DRAWN)
    left_out = ""
    if layout.left_out == 1:
        left_out = "1 earlier event is not drawn. "
    elif layout.left_out:
        left_out = f"{layout.left_out:,} earlier events are not drawn. "
    body = _BODY.substitute(
        title=escape(title),
        details="".join(f"<pre>{escape(paragraph)}</pre>\n" for paragraph in details),
        name=escape(implementation.name),
        left_out=left_out,
        names=_draw_member_names(layout),
        drawing=_draw_timeline(layout, implementation),
        schedule=escape(schedule),
        transcript=escape(transcript(recorder, implementation, most_lines=400)),
    )
    return html_page(title, body, BASE_STYLE + _STYLE)


def _draw_member_names(layout: DiagramLayout) -> str:
    names = "".join(
        f'<text x="10" y="{middle + 5:.0f}">member {member}</text>'
        for member, middle in layout.lanes.items()
    )
    return f'<svg width="92" height="{layout.height:.0f}">{names}</svg>'


def _draw_timeline(layout: DiagramLayout, implementation: Implementation) -> str:
    lanes = "".join(
        f'<line class=lane x1="0" x2="{layout.width:.0f}" y1="{middle:.0f}" y2="{middle:.0f}"/>'
        for middle in layout.lanes.values()
    )
    return (
        f'<svg width="{layout.width:.0f}" height="{layout.height:.0f}">'
        "<defs><pattern id=hatch width=6 height=6 patternUnits=userSpaceOnUse "
        'patternTransform="rotate(45)"><rect class=stripe width=3 height=6 /></pattern></defs>'
        + lanes
        + "".join(_draw_stretch(stretch, layout, implementation) for stretch in layout.stretches)
        + "".join(_draw_arrow(arrow, layout, implementation) for arrow in layout.arrows)
        + "".join(_draw_mark(mark, layout) for mark in layout.marks)
        + "</svg>"
    )


def _draw_stretch(stretch: Stretch, layout: DiagramLayout, implementation: Implementation) -> str:
    view = stretch.view
    height = _HEIGHT[view.role]
    top = layout.lanes[stretch.member] - height / 2
    width = max(1.0, stretch.end - stretch.begin)
    box = f'x="{stretch.begin:.1f}" y="{top:.1f}" width="{width:.1f}" height="{height}"'
    hatch = f'<rect {box} fill="url(#hatch)"/>' if view.role is Role.CANDIDATE else ""
    name = f"{'leader ' if view.role is Role.LEADER else ''}t{view.term}"
    if "commit_index" not in getattr(implementation, "unobserved", ()):
        name += f" c{view.commit_index}"
    label = ""
    if width > _LETTER * len(name):
        label = f'<text class=term x="{stretch.begin + 3:.1f}" y="{top - 3:.1f}">{name}</text>'
    title = escape(f"member {stretch.member}: {describe_view(view, implementation)}")
    return (
        f'<g><title>{title}</title><rect class="t{view.term % _COLOURS}" {box}/>{hatch}</g>{label}'
    )


def _draw_arrow(arrow: Arrow, layout: DiagramLayout, implementation: Implementation) -> str:
    if arrow.source not in layout.lanes or arrow.target not in layout.lanes:
        return ""
    kind = type(arrow.message).__name__
    promises = implementation.promises(arrow.source, arrow.target, arrow.message)
    voted = any(
        isinstance(promise, Vote) and promise.candidate == arrow.target for promise in promises
    )
    look = "vote" if voted else "beat" if kind.startswith("Heartbeat") else "message"
    y1, y2 = layout.lanes[arrow.source], layout.lanes[arrow.target]
    x1, x2 = arrow.begin, arrow.end
    if x2 is None:
        look += " lost"
        x2, y2 = x1 + 12, y1 + (14 if y2 > y1 else -14)
    text = f"{arrow.source} to {arrow.target}: {implementation.describe(arrow.message)}"
    end = f'<circle class="{look}" cx="{x2:.1f}" cy="{y2:.1f}" r="2"/>'
    return (
        f'<g><title>{escape(text)}</title><line class="{look}" x1="{x1:.1f}" y1="{y1:.1f}" '
        f'x2="{x2:.1f}" y2="{y2:.1f}"/>{end}</g>'
    )


def _draw_mark(mark: Mark, layout: DiagramLayout) -> str:
    bottom = layout.height - 26
    title = f"<title>{escape(mark.text)}</title>"
    if mark.kind == "violation":
        middle = layout.lanes.get(mark.member, 60.0)
        return (
            f'<g>{title}<line class=violation x1="{mark.at:.1f}" x2="{mark.at:.1f}" y1="40" '
            f'y2="{bottom:.0f}"/><circle class=violation cx="{mark.at:.1f}" cy="{middle:.0f}" '
            f'r="{LANE / 4:.0f}"/>{_violation_label(mark, layout)}</g>'
        )
    if mark.kind == "fault":
        name = escape(mark.text.partition("Kind.")[2].partition(",")[0].rstrip(")").lower())
        return (
            f'<g>{title}<line class=fault x1="{mark.at:.1f}" x2="{mark.at:.1f}" y1="64" '
            f'y2="{bottom:.0f}"/><text class=fault transform="translate({mark.at:.1f},60) '
            f'rotate(-28)">{name.replace("_", "-")}</text></g>'
        )
    y = layout.lanes.get(mark.member, 0.0)
    sign = "✕" if mark.kind == "stop" else "▸"
    return f'<g>{title}<text class=life x="{mark.at - 5:.1f}" y="{y + 5:.1f}">{sign}</text></g>'


def _violation_label(mark: Mark, layout: DiagramLayout) -> str:
    """Return the label of the violation."""
    left = mark.at > layout.width / 2
    x, anchor = (mark.at - 6, "end") if left else (mark.at + 6, "start")
    name = escape(mark.text.rpartition("Violated: ")[2].rstrip("."))
    y = layout.height - 12
    return f'<text class=violation x="{x:.1f}" y="{y:.0f}" text-anchor={anchor}>{name}</text>'


_STYLE = """:root { --message: #8a94a6; --vote: #7a3fb5; }
@media (prefers-color-scheme: dark) { :root { --message: #71809a; --vote: #c79bff; } }
h1 { font-size: 20px; color: var(--bad); max-width: 70rem; }
p { color: var(--soft); max-width: 70rem; }
.chart { display: flex; border: 1px solid var(--rule); border-radius: 6px; }
.chart > div { overflow-x: auto; border-left: 1px solid var(--rule); flex: 1;
  direction: rtl; /* a page opens where it broke: at the right end */ }
svg { display: block; flex: none; direction: ltr; margin: 0 auto 0 0; }
svg text { fill: var(--ink); font-size: 13px; }
text.term { font-size: 10px; fill: var(--soft); } text.fault { font-size: 11px; fill: var(--soft); }
.lane { stroke: var(--rule); } .stripe { fill: var(--page); opacity: .55; }
.t0 { fill: #4c78a8 } .t1 { fill: #f28e2b } .t2 { fill: #59a14f } .t3 { fill: #b07aa1 }
.t4 { fill: #76b7b2 } .t5 { fill: #d4a72c } .t6 { fill: #9c755f } .t7 { fill: #ff9da7 }
line.message, line.beat { stroke: var(--message); } line.beat { opacity: .35; }
circle.message { fill: var(--message); } circle.beat { fill: var(--message); opacity: .35; }
line.vote { stroke: var(--vote); stroke-width: 2.5; } circle.vote { fill: var(--vote); }
line.lost { stroke-dasharray: 3 3; } circle.lost { fill: none; stroke: var(--bad); }
line.fault { stroke: var(--soft); stroke-dasharray: 1 5; } text.life { fill: var(--bad); }
text.violation { fill: var(--bad); }
line.violation { stroke: var(--bad); stroke-width: 2; }
circle.violation { stroke: var(--bad); stroke-width: 3; fill: none; }
"""
_BODY = Template("""<h1>$title</h1>
$details<p>$name. ${left_out}Time runs to the right and is not to scale: order is kept, silence is
shortened. The colour of a lane is the term; leaders are tall, candidates hatched; ✕ is downtime.
Bold lines are votes granted, dashed stubs are messages that never arrived. The red line is where
the property broke. Point at anything to read it.</p>
<div class=chart>$names<div>$drawing</div></div>
<h2>The schedule</h2><pre>$schedule</pre>
<h2>The transcript</h2><pre>$transcript</pre>""")
