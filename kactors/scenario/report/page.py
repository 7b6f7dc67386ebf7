"""The HTML page of a run: the answer, tables, findings, and rows on a common time axis."""

import json
from collections.abc import Sequence
from html import escape
from typing import Final

from kactors.cluster.topology import Machine
from kactors.scenario.report.answer import answer_of, findings_of
from kactors.scenario.report.axis import Axis, axis_row, overlay
from kactors.scenario.report.lanes import (
    event_rows,
    fault_rows,
    goal_rows,
    host_rows,
    leader_rows,
    step_row,
    violation_row,
)
from kactors.scenario.report.load import load_rows
from kactors.scenario.report.logs import log_list, log_rows
from kactors.scenario.report.markup import WIDTH, heading, key, tag, verdict_header
from kactors.scenario.report.series import Stretch, series_rows, thin, workload_rows
from kactors.scenario.report.style import PAGE, SCRIPT, STYLE
from kactors.scenario.report.summary import finding_list, pod_section, summary_tables
from kactors.scenario.runner.event_list import RunEvent, events_of
from kactors.scenario.runner.outcome import Outcome


def draw(outcome: Outcome) -> str:
    """Return the page as self-contained HTML, equal for equal outcomes."""
    axis, stretches, shades = _frame(outcome)
    return PAGE.substitute(
        title=escape(f"{outcome.scenario.name}, seed {outcome.seed}: {outcome.verdict}"),
        style=STYLE,
        script=SCRIPT,
        head=_draw_header(outcome),
        tables=summary_tables(outcome),
        violations=finding_list(outcome),
        facts=_draw_facts(outcome),
        events=_event_list(axis, events_of(outcome)),
        overlay=shades,
        rows="".join((*_chart_rows(outcome, axis, stretches), *log_rows(axis, outcome.logs))),
        logs=log_list(axis, outcome.logs),
        legend=_draw_legend(),
        pods=pod_section((*outcome.explanations, *outcome.pods)),
        plan=escape(_draw_storm(outcome)),
        readout=readout(axis, stretches),
    )


def draw_chart(outcome: Outcome) -> str:
    """Return only the chart, for pages that show a run in progress."""
    axis, stretches, shades = _frame(outcome)
    data = tag("script", readout(axis, stretches), type="application/json", id="data")
    return shades + "".join(_chart_rows(outcome, axis, stretches)) + data


def _frame(outcome: Outcome) -> tuple[Axis, list[Stretch], str]:
    """Return what all rows have in common: the axis, the stretches on it, and the overlay."""
    timeline, broken = outcome.timeline, [violation.at_s for violation in outcome.violations]
    axis = Axis.of(timeline)
    stretches = thin([sample for sample in timeline.samples if axis.shows(sample.at_s)])
    return axis, stretches, overlay(axis, timeline.faults, timeline.phases, broken)


def _chart_rows(outcome: Outcome, axis: Axis, stretches: Sequence[Stretch]) -> list[str]:
    timeline, scenario = outcome.timeline, outcome.scenario
    rows = [axis_row(axis, timeline.phases, faults=bool(timeline.faults or scenario.plan))]
    if outcome.new_violations:
        rows.append(violation_row(axis, [group.violations[0] for group in findings_of(outcome)]))
    rows.append(heading("Faults and commands"))
    rows += fault_rows(axis, timeline.faults)
    if timeline.steps:
        rows.append(step_row(axis, timeline.steps))
    samples = [sample for sample in timeline.samples if axis.shows(sample.at_s)]
    rows += workload_rows(axis, samples)
    if outcome.goals:
        rows += [heading("Goals"), *goal_rows(axis, scenario.goals, outcome)]
    rows += event_rows(axis, samples)
    masters = scenario.topology.master_names
    rows += [heading("Hosts"), *host_rows(axis, timeline, masters)]
    rows += [heading("Leaders"), *leader_rows(axis, timeline)]
    rows += [heading("Cluster and clients"), *series_rows(axis, stretches)]
    rows += load_rows(axis, stretches, timeline, scenario.topology.master_machine or Machine())
    return rows


def _draw_header(outcome: Outcome) -> str:
    about = tag("p", escape(outcome.summary), class_="about") if outcome.about else ""
    return verdict_header(outcome.judgement, outcome.scenario.name, about, answer_of(outcome))


def _draw_facts(outcome: Outcome) -> str:
    faults = sum(count.fired for count in outcome.faults.values())
    felt = sum(count.felt for count in outcome.faults.values())
    met = sum(goal.met and goal.judged for goal in outcome.goals)
    unjudged = sum(not goal.judged for goal in outcome.goals)
    facts = [
        f"seed {outcome.seed}",
        f"{len(outcome.timeline.hosts)} hosts",
        f"{faults} {'fault' if faults == 1 else 'faults'}, {felt} with an effect",
    ]
    if outcome.goals:
        not_judged = f", {unjudged} not judged" if unjudged else ""
        facts.append(f"{met} of {len(outcome.goals)} goals met{not_judged}")
    if outcome.real_time:
        facts.append(f"{outcome.wall_s:.0f} seconds in real time")
    else:
        facts += [
            f"{outcome.virtual_s:.0f} virtual seconds",
            f"{outcome.events:,} messages",
            f"digest {outcome.digest[:12]}",
            outcome.detail_text,
        ]
    label = "Simulated: " if outcome.real_time else "Replay: "
    command = tag("p", label + tag("code", escape(outcome.again))) if outcome.replay else ""
    return tag("footer", tag("p", escape(" · ".join(facts)), class_="facts") + command)


def _draw_storm(outcome: Outcome) -> str:
    """Return the drawn faults and settings of the run as Python code."""
    knobs = outcome.scenario.topology.knobs
    settings = "".join(f"\n    {name!r}: {value!r}," for name, value in knobs)
    return outcome.scenario.plan.to_python() + (f"\n\nknobs={{{settings}\n}}" if knobs else "")


def _draw_legend() -> str:
    keys = [
        key("felt", "fault with an effect"),
        key("unfelt", "fault without effect"),
        key("shade", "time with any fault"),
        key("down", "host down"),
        key("paused", "host paused"),
        key("struck", "fault at this host"),
        key("asked", "goal is checked"),
        key("finding", "violation"),
    ]
    return tag("p", "".join(keys), class_="legend")


#: Events that are listed; `kactors run --json` has all.
MOST_EVENTS: Final = 500


def _event_list(axis: Axis, events: Sequence[RunEvent]) -> str:
    """Return the list of events, each with its relative position on the axis."""
    items = [_event_item(axis, event) for event in events[:MOST_EVENTS]]
    if len(events) > MOST_EVENTS:
        left = f"{len(events) - MOST_EVENTS} later events are left out: --json has all of them"
        items.append(tag("li", escape(left), class_="soft"))
    listed = tag("ol", "".join(items), id="events", tabindex=0, aria_label="Events")
    return tag("aside", tag("h2", "Events") + listed) + "\n"


def _event_item(axis: Axis, event: RunEvent) -> str:
    time = tag("time", f"{event.at_s:.1f} s")
    text = tag("span", escape(event.text))
    position = f"{axis.x(event.at_s) / WIDTH:.4f}"
    return tag("li", time + text, class_=f"e-{event.kind}", data_x=position)


def readout(axis: Axis, stretches: Sequence[Stretch]) -> str:
    """Return JSON for the page's script: pairs of a relative position and a text."""
    pairs = [
        [round(axis.x(stretch.end_s) / WIDTH, 4), _readout_text(stretch)] for stretch in stretches
    ]
    written = json.dumps(pairs, ensure_ascii=False, separators=(",", ":"))
    return written.replace("<", "\\u003c").replace("&", "\\u0026")


def _readout_text(stretch: Stretch) -> str:
    now = stretch.last
    term = max(now.terms.values(), default=0)
    pods = sum(count for phase, count in stretch.pods.items() if phase != "Ready")
    parts = [
        f"{stretch.end_s:g} s" if stretch.end_s >= 0 else "the cluster comes up",
        f"etcd {now.etcd or 'without a leader'}, term {term}",
        f"scheduler {now.scheduler or 'nobody'}",
        f"controllers {now.controllers or 'nobody'}",
        f"{stretch.nodes_ready} nodes ready",
        f"{stretch.pods.get('Ready', 0)} of {pods} pods ready",
    ]
    if (api := stretch.api) is not None:
        took = f", {api.p50_ms:.3g} / {api.p99_ms:.3g} ms" if api.p50_ms and api.p99_ms else ""
        failed = f", {api.failed} failed" if api.failed else ""
        unknown = f", {api.unknown} unknown" if api.unknown else ""
        parts.append(f"API {api.done} answered{took}{failed}{unknown}")
    for service, outcomes in sorted(stretch.calls.items()):
        counts = ", ".join(f"{count} {outcome}" for outcome, count in sorted(outcomes.items()))
        parts.append(f"{service}: {counts or 'no call ended'}")
    if stretch.load:
        parts += [
            f"{master} {usage.cpu:.0%} CPU, {usage.memory_gib:.1f} GiB"
            for master, usage in stretch.masters.items()
        ]
    return " · ".join(parts)
