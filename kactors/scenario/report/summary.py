"""The top of a run's page: the tables of goals and workloads, and the findings."""

from collections.abc import Sequence
from html import escape
from typing import Final

from kactors.console.plain_text import counted
from kactors.scenario.report.answer import (
    FindingGroup,
    findings_of,
    goal_timings,
    workloads_of,
)
from kactors.scenario.report.availability import availability_table
from kactors.scenario.report.logs import draw_tails
from kactors.scenario.report.markup import table, tag
from kactors.scenario.runner.outcome import Outcome
from kactors.scenario.why.explanation import Explanation, Row
from kactors.scenario.why.pods import PodFate

#: The mark and the CSS class of each result of a goal, in the order of the table.
_RESULTS: Final = {
    "no": ("✗ failed", "failed"),
    "not judged": ("○ not judged", "soft"),
    "yes": ("✓ held", "held"),
}


def summary_tables(outcome: Outcome) -> str:
    """Return the tables of availability, workloads and goals side by side; empty without any."""
    timeline = outcome.timeline
    blocks = (availability_table(timeline.availability) + _workloads(outcome), _goals(outcome))
    columns = "".join(tag("div", block) for block in blocks if block)
    return tag("section", columns, class_="summary") + "\n" if columns else ""


def _goals(outcome: Outcome) -> str:
    timings = goal_timings(outcome)
    rows = [
        tag("th", escape(goal.name), scope="row")
        + tag("td", mark, class_=f"result {look}")
        + tag("td", escape(timing))
        for standing, (mark, look) in _RESULTS.items()
        for goal, timing in zip(outcome.goals, timings, strict=True)
        if goal.standing == standing
    ]
    return table(("goal", "result", "when"), rows)


def _workloads(outcome: Outcome) -> str:
    rows = [
        tag("th", escape(row.name), scope="row")
        + tag("td", f"{row.ready} of {row.desired}", class_="number")
        + tag("td", str(row.fewest), class_="number")
        + tag("td", f"{row.down_s} s", class_="number failed" if row.down_s else "number")
        for row in workloads_of(outcome.timeline.samples)
    ]
    headings = ("workload", "ready at the end", "fewest ready", "without a ready pod")
    return table(headings, rows, numbers=headings[1:])


def finding_list(outcome: Outcome) -> str:
    """Return one line for each cause, which unfolds to its violations and their explanations."""
    items = "".join(tag("li", _finding(outcome, group)) for group in findings_of(outcome))
    return tag("ol", items, class_="violations") + "\n" if items else ""


def _finding(outcome: Outcome, group: FindingGroup) -> str:
    explained: list[Explanation] = []
    parts = []
    for violation in group.violations:
        note = tag("small", escape(f"{outcome.finding_of(violation).id}, {violation.at_s:.6g} s"))
        is_told = len(group.violations) == 1 and group.headline.endswith(violation.text)
        parts.append(tag("p", note if is_told else tag("b", escape(violation.text)) + note))
        if violation.explanation not in explained:
            explained.append(violation.explanation)
            parts.append(draw_explanation(violation.explanation))
    parts.append(draw_tails(group.violations[0].logs))
    return tag("details", tag("summary", escape(group.headline)) + "".join(parts), open="open")


def draw_explanation(explanation: Explanation) -> str:
    """Return the three parts of an explanation; empty if nothing is known."""
    parts = [
        tag("dt", heading) + tag("dd", tag("ol", "".join(_row(row, heading) for row in rows)))
        for heading, rows in explanation.parts().items()
    ]
    return tag("dl", "".join(parts), class_="why") if parts else ""


def _row(row: Row, heading: str) -> str:
    place = f" {tag('code', escape(row.place))}" if row.place else ""
    text = tag("span", escape(row.text) + place)
    if heading == "Trigger":
        return tag("li", tag("time", _time_text(row.at_s)) + text)
    return tag("li", text, style=f"margin-left: {row.depth}em")


def _time_text(at_s: float | None) -> str:
    if at_s is None:
        return ""
    return f"{at_s:.1f} s" if at_s >= 0 else "at first"


def pod_section(fates: Sequence[PodFate]) -> str:
    """Return an expandable list of pods that ended, restarted or did not run; empty without any."""
    if not fates:
        return ""
    count = len({fate.pod for fate in fates})
    summary = f"Why {counted(count, 'pod')} ended, restarted or did not run"
    items = (tag("p", escape(fate.text)) + draw_explanation(fate.explanation) for fate in fates)
    return tag("details", tag("summary", summary) + "".join(items), class_="plan pods")
