"""A result as an HTML page: the answer, the table and the timeline first, the findings below."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from html import escape
from itertools import groupby
from typing import Final

from kactors.console.html_page import html_page
from kactors.resilience.diagnosis.findings import Finding
from kactors.resilience.report import wording
from kactors.resilience.report.result import Result
from kactors.resilience.runs.events import ALL_EVENTS, BEGIN_S
from kactors.resilience.runs.impact import Impact, Second
from kactors.scenario.report.markup import (
    VERDICT_MARKS,
    WIDTH,
    heading,
    key,
    plot,
    rect,
    row,
    tag,
    text_at,
)
from kactors.scenario.report.style import STYLE
from kactors.scenario.report.summary import draw_explanation

_LANE: Final = 22
#: More rows than these would push the timeline off the first screen, so the rest is folded.
_ROWS_OPEN: Final = 10
_TICKS_S: Final = (1, 2, 5, 10, 20, 30, 60, 120, 300, 600, 1800)
_HEADS: Final = {
    "rollout": "Rollout", "bad-rollout": "Bad rollout", "drain": "Drain", "drain-all": "Drain all",
    "node-loss": "Node lost", "zone-loss": "Zone lost", "control-plane": "Control plane lost",
    "helm-upgrade": "Helm upgrade", "helm-rollback": "Helm rollback",
}  # fmt: skip
_STYLE: Final = """
body { max-width: 1280px; } h1 { font-size: 21px; font-weight: 600; overflow-wrap: anywhere; }
h2 { text-transform: none; letter-spacing: 0; font-size: 14px; }
.cells { overflow-x: auto; margin-top: 10px; }
.cells table { width: 100%; }
.cells th, .cells td { padding: 2px 8px; text-align: right; white-space: nowrap; }
.cells tr > :first-child { max-width: 240px; text-align: left; padding-left: 0; overflow: hidden;
  text-overflow: ellipsis; }
.cells td { color: var(--soft); border-left: 3px solid var(--page); }
.cells td span { display: inline-block; width: 54px; }
.cells td.found { background: var(--bad-band); color: var(--bad); font-weight: 600; }
.cells td.accepted { background: var(--warn-band); color: var(--warn); }
.cells a { color: inherit; text-decoration: none; display: block; }
.name { width: 240px; overflow: hidden; text-overflow: ellipsis; white-space: nowrap; }
.lanes { min-width: 900px; } .axis .plot { background: none; }
.outage { fill: var(--bad); } .key .outage { background: var(--bad); }
.pods { fill: var(--pale); } .key .pods { background: var(--pale); }
.calls { fill: var(--orange); } .key .calls { background: var(--orange); }
.card { margin: 10px 0; padding: 8px 14px; border-left: 4px solid var(--bad);
  background: var(--band); border-radius: 4px; overflow-wrap: anywhere; }
.card.brief { border-color: var(--warn); padding: 2px 14px; margin: 4px 0; }
.card h3 { margin: 0; font-size: 15px; } .card pre { background: var(--page); margin: 6px 0; }
.card .why { margin: 0; } .notes { margin: 4px 0; padding-left: 20px; overflow-wrap: anywhere; }
"""


def draw(result: Result) -> str:
    """Return the page, which needs no other file and no script."""
    judgement = result.judgement
    mark, look = VERDICT_MARKS[judgement.verdict]
    verdict = tag("span", f"{mark} {judgement.verdict}", class_="verdict")
    facts = escape(f"{result.name} · {wording.conditions(result)}")
    if judgement.warnings:
        facts += " · " + tag("a", f"not tested: {len(judgement.warnings)}", href="#untested")
    reason = (
        tag("p", escape(f"Inconclusive, because {judgement.reason}.")) if judgement.reason else ""
    )
    head = (
        tag("h1", f"{verdict} {escape(wording.answer(result))}")
        + reason
        + tag("p", facts, class_="facts")
    )
    assumed = list(wording.new_assumptions(result))
    parts = (
        tag("header", head, class_=look),
        heading(wording.NEWLY_ASSUMED) + _list(assumed) if assumed else "",
        _table(result) if result.workloads else "",
        *_timelines(result),
        *_findings(result),
        *_notes(result),
    )
    return html_page(f"{result.name}: {judgement.verdict}", "\n".join(parts), STYLE + _STYLE)


def _fold(summary: str, content: str) -> str:
    return tag("details", tag("summary", escape(summary)) + content, class_="fold")


# -- the table -------------------------------------------------------------------------------------


def _table(result: Result) -> str:
    labels = _worst_first(result)
    events = "".join(tag("th", _HEADS[e], title=ALL_EVENTS[e]) for e in result.trial.columns)
    head = tag("thead", tag("tr", tag("th", "Workload") + events))

    def table(part: Sequence[str]) -> str:
        rows = "".join(_table_row(result, label) for label in part)
        return tag("div", tag("table", head + tag("tbody", rows)), class_="cells")

    rest = labels[_ROWS_OPEN:]
    more = _fold(f"{len(rest)} more workloads", table(rest)) if rest else ""
    return (
        table(labels[:_ROWS_OPEN]) + more + tag("p", escape(wording.legend(result)), class_="quiet")
    )


def _worst_first(result: Result) -> list[str]:
    labels = [workload.label for workload in result.workloads]
    if len(labels) <= _ROWS_OPEN:
        return labels
    troubled = (finding.workload for finding in result.findings if finding.workload in labels)
    return list(dict.fromkeys((*troubled, *labels)))


def _table_row(result: Result, label: str) -> str:
    impacts, cells = result.trial.row(label), [tag("th", escape(label), title=label)]
    for event in result.trial.columns:
        if event not in impacts:
            cells.append(tag("td", "not tested"))
            continue
        impact, findings = impacts[event], result.marks_in(label, event)
        text = wording.outage_text(impact) + tag("span", wording.share_text(impact))
        title = (
            f"{wording.capitalized(impact.description)}: {impact.lost} of {impact.calls} calls lost"
        )
        look = "accepted" if impact.outage_s or findings else ""
        fails = any(result.fails(finding) and not finding.is_brief for finding in findings)
        if fails or (label, event) in result.failing_cells:
            look = "found"
        if findings:
            text = tag("a", text, href=f"#finding-{result.number_of(findings[0])}")
        cells.append(tag("td", text, class_=look, title=title))
    return tag("tr", "".join(cells))


# -- timelines -------------------------------------------------------------------------------------


def _timelines(result: Result) -> Iterator[str]:
    """Yield the timeline of the worst run, and those of the others folded away."""
    # The rollback after a failed upgrade is a run that has measured nothing.
    runs = [(event, impacts) for event, impacts in result.trial.runs if impacts]
    if not runs:
        return
    worst = max(runs, key=lambda run: _harm(run[1].values()))
    keys = (
        key("pods", "pods that serve")
        + key("outage", "outage")
        + key("calls", "share of calls lost")
    )
    yield heading(f"The worst event: {worst[0].description}")
    yield _lanes(result, worst[1]) + tag("div", keys, class_="keys")
    others = (
        heading(event.description) + _lanes(result, impacts)
        for event, impacts in runs
        if event is not worst[0]
    )
    yield _fold("The timelines of the other events", "".join(others))


def _harm(impacts: Iterable[Impact]) -> list[int]:
    """Orders runs. One with an outage that never ends is often short, as it is given up early."""
    parts = ((i.unending, i.outage_s, bool(i.stuck), i.lost) for i in impacts)
    return [sum(part) for part in zip(*parts, strict=True)]


def _lanes(result: Result, impacts: Mapping[str, Impact]) -> str:
    length = max(len(impact.seconds) for impact in impacts.values())
    lanes = [
        row(label, _lane(impacts[label], length), title=label)
        for label in _worst_first(result)
        if label in impacts
    ]
    step = next((step for step in _TICKS_S if length / step <= 12), _TICKS_S[-1])
    times = range(0, int(0.96 * length - BEGIN_S), step)
    ticks = (text_at((at + BEGIN_S) / length * WIDTH, 0, f"{at} s", "soft") for at in times)
    drawn = row("", plot(16, (), ticks), look="axis") + "".join(lanes)
    return tag("div", tag("div", drawn, class_="lanes"), class_="scroll")


def _lane(impact: Impact, length: int) -> str:
    scale = WIDTH / length
    most = max(1, *(second.serving for second in impact.seconds))
    shapes, texts, end = [], [], 0
    for serving, span in groupby(None if s.down else s.serving for s in impact.seconds):
        begin, end = end, end + len(list(span))
        when = f"from {begin - BEGIN_S:g} to {end - BEGIN_S:g} s"
        if serving is None:
            shapes.append(rect(begin * scale, end * scale, 0, _LANE, "outage", f"outage {when}"))
            if (end - begin) * scale > 110:
                stays = impact.unending and end == length
                text = "stays down" if stays else f"down for {end - begin} s"
                texts.append(text_at(begin * scale + 4, 3, text, "in-down"))
        else:
            top = _LANE * (1 - serving / most)
            shapes.append(
                rect(begin * scale, end * scale, top, _LANE, "pods", f"{serving} serving {when}")
            )
    shapes += _lost_calls(impact.seconds, scale)
    return plot(_LANE, shapes, texts)


def _lost_calls(seconds: Sequence[Second], scale: float) -> Iterator[str]:
    # A second of a long run has two calls, whose share would only flicker.
    width = max(1, len(seconds) // 40)
    for begin in range(0, len(seconds), width):
        part = seconds[begin : begin + width]
        calls, lost = sum(second.calls for second in part), sum(second.lost for second in part)
        if lost and not any(second.down for second in part):
            top, title = min(_LANE * (1 - lost / calls), _LANE - 3), f"{lost} of {calls} calls lost"
            yield rect(begin * scale, (begin + width) * scale, top, _LANE, "calls", title)


# -- findings and notes ----------------------------------------------------------------------------


def _findings(result: Result) -> Iterator[str]:
    if result.findings or result.regressions or result.remarked_findings:
        yield heading("Findings, worst first")
        yield from (tag("p", escape(sentence)) for sentence in wording.regressions(result))
        yield from (_card(result, number, group) for number, group in enumerate(result.groups, 1))
        for label, text in wording.remarked_findings(result):
            sentence = f"{tag('b', f'{label.capitalize()}:')} {escape(text)}"
            yield tag("section", tag("p", sentence), class_="card")
        yield tag("p", escape(wording.outlook(result)))
    if values := wording.values_file(result):
        yield heading("The values of all fixes") + tag("pre", escape(values))


def _card(result: Result, number: int, group: Sequence[Finding]) -> str:
    impact = group[0].impacts[0]
    caveats = tag("span", escape(wording.caveats(result, group)), class_="soft")
    title = f"{number}. {wording.heading(group)}"
    parts = [
        _list((*wording.effects(group), *wording.id_lines(group))),
        tag("p", f"{tag('b', escape(wording.fix_text(result, group)))} {caveats}"),
    ]
    if explanation := draw_explanation(impact.explanation):
        parts.append(_fold(f"What happens in {impact.description}", explanation))
    if patch := wording.patch_text(result, group):
        parts.append(_fold("The fix", tag("pre", escape(patch))))
    content, look = tag("h3", escape(title)) + "".join(parts), "card"
    if group[0].is_brief:
        content, look = _fold(title, "".join(parts)), "card brief"
    return tag("section", content, class_=look, id=f"finding-{number}")


def _notes(result: Result) -> Iterator[str]:
    yield heading("Assumptions") + _list(result.assumptions)
    if warnings := [warning.with_kind for warning in result.warnings]:
        yield tag("section", heading("Not tested") + _list(warnings), id="untested")
    if accepted := [warning.with_id for warning in result.judgement.accepted_warnings]:
        yield heading("Accepted gaps and warnings") + _list(accepted)


def _list(sentences: Iterable[str]) -> str:
    return tag("ul", "".join(tag("li", escape(sentence)) for sentence in sentences), class_="notes")
