"""The top of a run's page: the tables of goals and workloads, and the findings."""

from collections.abc import Iterable, Sequence
from html import escape
from typing import Final

from kactors.scenario.report.answer import (
    FindingGroup,
    disturbances_of,
    findings_of,
    goal_timing,
    workloads_of,
)
from kactors.scenario.report.availability import availability_table
from kactors.scenario.report.logs import draw_tails
from kactors.scenario.report.markup import table, tag
from kactors.scenario.runner.outcome import Outcome
from kactors.scenario.why.pods import Explanation

#: The mark and the CSS class of each result of a goal, in the order of the table.
_RESULTS: Final = {
    "no": ("✗ failed", "failed"), "not judged": ("○ not judged", "soft"), "yes": ("✓ held", "held"),
}  # fmt: skip


def summary_tables(outcome: Outcome) -> str:
    """Return the tables of availability, workloads and goals side by side; empty without any."""
    timeline = outcome.timeline
    blocks = (availability_table(timeline.availability) + _workloads(outcome), _goals(outcome))
    columns = "".join(tag("div", block) for block in blocks if block)
    return tag("section", columns, class_="summary") + "\n" if columns else ""


def _goals(outcome: Outcome) -> str:
    disturbances = disturbances_of(outcome.timeline)
    rows = [
        tag("th", escape(goal.name), scope="row")
        + tag("td", mark, class_=f"result {look}")
        + tag("td", escape(goal_timing(goal, disturbances)))
        for standing, (mark, look) in _RESULTS.items()
        for goal in outcome.goals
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
        new = [why for why in violation.why if why not in explained]
        explained += new
        note = tag("small", escape(f"{outcome.finding_of(violation).id}, {violation.at_s:.6g} s"))
        parts += [tag("p", tag("b", escape(violation.text)) + note), explanation_list(new)]
    parts.append(draw_tails(group.violations[0].logs))
    return tag("details", tag("summary", escape(group.headline)) + "".join(parts))


def explanation_list(explanations: Iterable[Explanation]) -> str:
    """Return explanations with their causes in order."""
    return "".join(map(_explanation, explanations))


def _explanation(explanation: Explanation) -> str:
    causes = [
        tag(
            "li",
            tag("time", "" if cause.at_s is None else _time_text(cause.at_s))
            + tag("span", escape(cause.text), title=f"from: {cause.source}"),
        )
        for cause in explanation.causes
    ]
    remedy = tag("p", "To do: " + escape(explanation.remedy)) if explanation.remedy else ""
    listed = tag("ol", "".join(causes)) if causes else ""
    return tag("div", tag("p", escape(explanation.text)) + listed + remedy, class_="why")


def _time_text(at_s: float) -> str:
    return f"{at_s:.1f} s" if at_s >= 0 else "at first"


def pod_section(explanations: Sequence[Explanation]) -> str:
    """Return an expandable list of pods that ended, restarted or did not run; empty without any."""
    if not explanations:
        return ""
    count = len({explanation.pod for explanation in explanations})
    summary = f"Why {count} {'pod' if count == 1 else 'pods'} ended, restarted or did not run"
    return tag(
        "details", tag("summary", summary) + explanation_list(explanations), class_="plan pods"
    )
