"""Rendering of failed checks as self-contained HTML pages without scripts.

For a history that is not linearizable, the page shows one lane for each client, with a bar from the
call to the return of each operation. Numbered dots show the longest valid order, and the operation
that does not fit into it is marked. For transactions, the page shows each anomaly with a diagram of
its cycle.
"""

from html import escape
from math import cos, pi, sin
from string import Template
from typing import Final

from kactors.checking.isolation import Isolation
from kactors.checking.layout import LANE, Bar, Layout, lay_out
from kactors.checking.linearizability import Check, Failure, Verdict
from kactors.checking.transactions import Anomaly
from kactors.console.html_page import BASE_STYLE, html_page
from kactors.console.plain_text import counted

#: Maximum operations drawn (those that end last), and maximum listed.
MOST_DRAWN = 160
MOST_LISTED = 40
_BAR = LANE - 12


def draw(check: Check, *, title: str) -> str:
    """Return the HTML page for a linearizability check; ``title`` is the name of the history."""
    body = _draw_failure(check.failure) if check.failure is not None else _NOTHING
    tone = "bad" if check.verdict is Verdict.NOT_LINEARIZABLE else "plain"
    head = (
        f"<h1><span class={tone}>{escape(check.verdict)}</span></h1>\n"
        f"<p class=facts>{escape(title)} · {escape(_summary_line(check))}</p>\n"
    )
    return html_page(f"{check.verdict}: {title}", head + body, BASE_STYLE + _HISTORY_STYLE)


def _summary_line(check: Check) -> str:
    facts = [
        f"operations: {check.operations:,}",
        f"independent parts: {check.parts:,}",
        f"steps of search: {check.steps:,}",
    ]
    if check.undecided:
        facts.append(f"parts not decided within the budget: {check.undecided:,}")
    return " · ".join(facts)


def _draw_failure(failure: Failure) -> str:
    layout = lay_out(failure, MOST_DRAWN)
    left_out = ""
    if layout.left_out == 1:
        left_out = "<p class=note>1 earlier operation is not drawn.</p>"
    elif layout.left_out:
        left_out = f"<p class=note>{layout.left_out:,} earlier operations are not drawn.</p>"
    return _FAILURE.substitute(
        blocked=escape(f"{failure.blocked.action} → {failure.blocked.answer}"),
        client=escape(failure.blocked.client),
        state=escape(failure.state),
        operations=counted(len(failure.linearization), "operation"),
        until=f"{failure.until_ns:,}",
        left_out=left_out,
        lanes=_draw_lane_names(layout),
        drawing=_draw_timeline(layout, failure),
        rows=_table_rows(failure),
        tail=f": the last {MOST_LISTED}" if len(failure.linearization) > MOST_LISTED else "",
    )


def _draw_lane_names(layout: Layout) -> str:
    names = "".join(
        f'<text x="8" y="{(lane.top + lane.bottom) / 2 + 1:.0f}">{escape(lane.client)}</text>'
        for lane in layout.lanes
    )
    longest = max(len(lane.client) for lane in layout.lanes)
    width = min(220, 24 + 8 * longest)
    return f'<svg class=names width="{width}" height="{layout.height:.0f}">{names}</svg>'


def _draw_timeline(layout: Layout, failure: Failure) -> str:
    height = layout.height
    bands = "".join(
        f'<rect class=band x="0" y="{lane.top - 4:.0f}" width="{layout.width:.0f}"'
        f' height="{lane.bottom - lane.top + 2:.0f}"/>'
        for lane in layout.lanes
    )
    bars = "".join(_draw_bar(bar, failure) for bar in layout.bars)
    placed = sorted((bar for bar in layout.bars if bar.rank), key=lambda bar: bar.rank)
    points = " ".join(f"{bar.dot:.1f},{bar.top + _BAR:.1f}" for bar in placed)
    dots = "".join(_draw_linearization_point(bar) for bar in placed)
    return (
        f'<svg width="{layout.width:.0f}" height="{height:.0f}" role="img"'
        f' aria-label="operations by client">{bands}'
        f'<line class=until x1="{layout.until:.1f}" x2="{layout.until:.1f}" y1="18"'
        f' y2="{height:.0f}"/>'
        f'<text class=until x="{layout.until - 6:.1f}" y="22" text-anchor="end">'
        f"no order explains this</text>"
        f"{bars}<polyline points='{points}'/>{dots}</svg>"
    )


def _draw_bar(bar: Bar, failure: Failure) -> str:
    kinds = ["bar"]
    if bar.operation is failure.blocked:
        kinds.append("blocked")
    elif not bar.rank:
        kinds.append("unplaced")
    if bar.open_ended:
        kinds.append("open")
    width = max(4.0, bar.right - bar.left)
    return (
        f'<g class="{" ".join(kinds)}"><title>{escape(str(bar.operation))}</title>'
        f'<rect x="{bar.left:.1f}" y="{bar.top:.1f}" width="{width:.1f}" height="{_BAR}" rx="4"/>'
        f'<text x="{bar.left + 6:.1f}" y="{bar.top + _BAR / 2 + 4:.1f}">{escape(bar.label)}</text>'
        f"</g>"
    )


def _draw_linearization_point(bar: Bar) -> str:
    y = bar.top + _BAR
    return (
        f"<g class=dot><title>{bar.rank}. {escape(str(bar.operation))}</title>"
        f'<circle cx="{bar.dot:.1f}" cy="{y:.1f}" r="3.2"/>'
        f'<text x="{bar.dot + 5:.1f}" y="{y + 9:.1f}">{bar.rank}</text></g>'
    )


def _table_rows(failure: Failure) -> str:
    first = max(0, len(failure.linearization) - MOST_LISTED)
    rows = [
        f"<tr><td>{number}<td>{escape(op.client)}<td>{escape(str(op.action))}"
        f"<td>{escape(op.answer)}<td>{escape(state)}"
        for number, (op, state) in enumerate(
            zip(failure.linearization, failure.states[1:], strict=True), start=1
        )
        if number > first
    ]
    op = failure.blocked
    rows.append(
        f"<tr class=blocked><td>✗<td>{escape(op.client)}<td>{escape(str(op.action))}"
        f"<td>{escape(op.answer)}<td>has no place here or before"
    )
    return "\n".join(rows)


_NOTHING = "<p>There is no failure to draw.</p>"

_FAILURE = Template("""
<p><strong class=blockedtext>$client: $blocked</strong> cannot be placed. After the longest order
found ($operations) <strong>$state</strong>, and no other order explains what had been
answered by $until ns either.</p>
$left_out
<div class=frame>$lanes<div class=scroll>$drawing</div></div>
<p class=legend><span class="key placed"></span>in the order, at its dot
<span class="key unplaced"></span>not needed: still pending, or without a known outcome
<span class="key blocked"></span>cannot be placed. A dashed end means no return yet. The axis is the
order of calls and returns, not to scale; rest the pointer on a bar for its times.</p>
<h2>The longest order$tail</h2>
<table><thead><tr><th>#<th>client<th>operation<th>answer<th>state after it</thead><tbody>
$rows
</tbody></table>
""")

_HISTORY_STYLE: Final = """
:root { --bar: #cfe0f7; --bar-edge: #7ba3d6; --dot: #164a8b; }
@media (prefers-color-scheme: dark) {
  :root { --bar: #25405f; --bar-edge: #5183bd; --dot: #a8cdff; } }
.facts, .note, .legend { color: var(--soft); font-size: 13px; margin: 0 0 14px; }
.bad, .blockedtext { color: var(--bad); }
.frame { display: flex; border: 1px solid var(--rule); border-radius: 6px; overflow: hidden; }
.names { flex: none; border-right: 1px solid var(--rule); }
/* From right to left, so that a long drawing opens at its end, where the failure is. */
.scroll { overflow-x: auto; flex: 1; direction: rtl; }
.scroll svg { direction: ltr; margin: 0 auto 0 6px; }
svg { display: block; } svg text { fill: var(--ink); font: 11px ui-monospace, monospace; }
.names text { font-weight: 600; font-size: 12px; }
.band { fill: var(--band); }
.bar rect { fill: var(--bar); stroke: var(--bar-edge); }
.unplaced rect { fill: var(--rule); stroke: var(--grey); }
.blocked rect { fill: var(--bad-band); stroke: var(--bad); stroke-width: 2; }
.open rect { stroke-dasharray: 4 3; }
polyline { fill: none; stroke: var(--dot); stroke-opacity: .45; stroke-width: 1.2; }
.dot circle { fill: var(--dot); }
.dot text { fill: var(--dot); font-size: 9px; }
line.until { stroke: var(--bad); stroke-dasharray: 2 4; }
text.until { fill: var(--bad); }
.key { display: inline-block; width: 22px; height: 10px; border-radius: 3px; border: 1px solid;
  margin: 0 4px 0 12px; } .key:first-child { margin-left: 0; }
.key.placed { background: var(--bar); border-color: var(--bar-edge); }
.key.unplaced { background: var(--rule); border-color: var(--grey); }
.key.blocked { background: var(--bad-band); border-color: var(--bad); }
table { font: 12px ui-monospace, monospace; }
th, td { text-align: left; padding: 3px 14px 3px 0; border-bottom: 1px solid var(--rule); }
th { color: var(--soft); font-weight: 600; } tr.blocked td { color: var(--bad); }
"""
_CYCLE_STYLE: Final = """
body { max-width: 64em; } svg { max-width: 100%; } text { text-anchor: middle; fill: var(--ink); }
circle { fill: var(--band); stroke: var(--soft); } line { stroke: var(--bad); stroke-width: 1.5; }
marker path { fill: var(--bad); }
"""
_SIZE: Final = 420
_RADIUS: Final = 24


def draw_cycles(isolation: Isolation, title: str) -> str:
    """Return the HTML page for the anomalies in a history of transactions."""
    strongest = isolation.strongest or "none"
    parts = [f"<p>{isolation.transactions:,} transactions; strongest level: {strongest}</p>"]
    for anomaly in isolation.anomalies:
        parts.append(f"<h2>{escape(anomaly.name)}</h2><p>This breaks {escape(anomaly.breaks)}.</p>")
        if anomaly.cycle:
            parts.append(_draw_cycle(anomaly))
        parts.append(f"<pre>{escape(anomaly.text)}</pre>")
    return html_page(title, f"<h1>{escape(title)}</h1>{''.join(parts)}", BASE_STYLE + _CYCLE_STYLE)


def _draw_cycle(anomaly: Anomaly) -> str:
    """Return a diagram of a cycle: its transactions on a circle, connected by arrows."""
    count = len(anomaly.cycle)
    middle, far = _SIZE / 2, _SIZE / 2 - 2 * _RADIUS
    places = [
        (middle + far * sin(2 * pi * number / count), middle - far * cos(2 * pi * number / count))
        for number in range(count)
    ]
    drawn = []
    for number, (_, dependency) in enumerate(anomaly.cycle):
        (x, y), (to_x, to_y) = places[number], places[(number + 1) % count]
        length = max(1.0, ((to_x - x) ** 2 + (to_y - y) ** 2) ** 0.5)
        along_x, along_y = (to_x - x) / length, (to_y - y) / length
        side_x, side_y = -8 * along_y, 8 * along_x  # the two arrows of a pair lie side by side
        begin = x + _RADIUS * along_x + side_x, y + _RADIUS * along_y + side_y
        end = to_x - _RADIUS * along_x + side_x, to_y - _RADIUS * along_y + side_y
        drawn.append(
            f'<line x1="{begin[0]:.0f}" y1="{begin[1]:.0f}" x2="{end[0]:.0f}" y2="{end[1]:.0f}" '
            f'marker-end="url(#tip)"><title>{escape(dependency.why)}</title></line>'
            f'<text x="{(begin[0] + end[0]) / 2 + 2 * side_x:.0f}" '
            f'y="{(begin[1] + end[1]) / 2 + 2 * side_y:.0f}">{dependency.kind}</text>'
        )
    for (x, y), (transaction, _) in zip(places, anomaly.cycle, strict=True):
        drawn.append(
            f'<circle cx="{x:.0f}" cy="{y:.0f}" r="{_RADIUS}">'
            f"<title>{escape(str(transaction))}</title>"
            f'</circle><text x="{x:.0f}" y="{y + 5:.0f}">T{transaction.number}</text>'
        )
    tip = (
        '<defs><marker id="tip" viewBox="0 0 8 8" refX="7" refY="4" markerWidth="8" '
        'markerHeight="8" orient="auto"><path d="M0 0L8 4L0 8z"/></marker></defs>'
    )
    return f'<svg viewBox="0 0 {_SIZE} {_SIZE}" width="{_SIZE}">{tip}{"".join(drawn)}</svg>'
