"""The rows of a run's page: faults, steps, goals, violations, Events, hosts and leaders."""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from html import escape
from itertools import groupby, pairwise

from kactors.console.plain_text import counted
from kactors.interpreter import classes
from kactors.scenario.assertions.goals import Always, Goal
from kactors.scenario.report.axis import Axis
from kactors.scenario.report.markup import (
    WIDTH,
    heading,
    not_drawn,
    period_text,
    plot,
    rect,
    row,
    tag,
    text_at,
)
from kactors.scenario.runner.outcome import Outcome, Violation
from kactors.scenario.runner.timeline import FaultSpan, GoalOutcome, Sample, Timeline
from kactors.scenario.script.administrator import Performed

#: Maximum faults, and lanes of nodes, that are drawn; more would slow down a browser.
MOST_FAULTS = 200
MOST_NODES = 60
#: Maximum rows for the reasons of Events, marks in such a row, and lines in a mark's tooltip.
MOST_REASONS, _MARKS_MAX, _LINES_MAX = 30, 100, 5
#: Heights of a lane, of a line of labels and of the bar in it.
_HEIGHT = 20
_LINE = 19
_BAR = 15
#: Units that a letter takes where a page is narrow, and those between two labels.
_LETTER = 10.0
_GAP = 14.0
#: Units that a span must have to be named in it, and beyond which a label is at its event's left.
_NAMED = 70.0
_RIGHT = 750.0
#: Hosts that can be distinguished by colour.
_COLOURS = 7
#: Class of the mark of a goal, by that of its text.
_MARKS = {"good": "met", "bad": "broken", "soft": "open"}


@classes.frozen
class Label:
    """A labelled time span.

    Attributes:
        begin_s, end_s: scenario time; None is the end of the run.
        text: beside its beginning.
        title: the full text.
        look: class of its bar.
    """

    begin_s: float
    end_s: float | None
    text: str
    title: str
    look: str


def draw_labels(axis: Axis, labels: Iterable[Label]) -> str:
    """Return a chart of spans; overlapping ones are on separate lines."""
    lines: list[float] = []
    shapes, texts = [], []
    for label in sorted(labels, key=lambda label: (label.begin_s, label.text)):
        left, right = axis.x(label.begin_s), axis.x(label.end_s)
        room = len(label.text) * _LETTER
        # What begins near the right border is named at its left.
        before = left + room > WIDTH and left > room
        first = left - room if before else left
        last = right if before else max(right, left + room)
        line = next((at for at, taken in enumerate(lines) if taken <= first), len(lines))
        lines[line : line + 1] = [last + _GAP]
        top = line * _LINE + 2
        shapes.append(rect(left, right, top, top + _BAR, label.look, label.title))
        x = left - 4 if before else left + 5
        texts.append(text_at(x, top, label.text, "label", before=before, title=label.title))
    return plot(max(len(lines), 1) * _LINE + 2, shapes, texts)


def fault_rows(axis: Axis, faults: Sequence[FaultSpan]) -> Iterator[str]:
    """Yield a row for each kind of fault, in the order of their first occurrence."""
    kinds: dict[str, list[FaultSpan]] = {}
    for fault in faults[:MOST_FAULTS]:
        kinds.setdefault(fault.kind, []).append(fault)
    for kind, spans in kinds.items():
        yield row(kind, draw_labels(axis, [_fault_label(span) for span in spans]), look="fault")
    if len(faults) > MOST_FAULTS:
        left_out = not_drawn(len(faults) - MOST_FAULTS, "later fault")
        yield row("faults", plot(_HEIGHT, (), [text_at(4, 2, left_out, "soft")]))


def _fault_label(fault: FaultSpan) -> Label:
    hosts = " ".join(fault.targets[:4]) + (" …" if len(fault.targets) > 4 else "")
    mark = "" if fault.felt else "○ no effect"
    period = period_text(fault.begin_s, fault.end_s)
    title = f"{fault.fault}\n{period}; {mark[2:] or 'it had an effect'}"
    look = "felt" if fault.felt else "unfelt"
    return Label(fault.begin_s, fault.end_s, f"{hosts} {mark}".strip(), title, look)


def step_row(axis: Axis, steps: Sequence[Performed]) -> str:
    """Return the row of the administrator's steps."""
    return row("administrator", draw_labels(axis, [_step_label(step) for step in steps]))


def _step_label(step: Performed) -> Label:
    kind, _, rest = step.step.partition("(")
    target = rest.partition(",")[0].rstrip(")").strip("'\"")
    failed = "" if step.done else " ✗"
    tries = "once" if step.tries == 1 else f"in {step.tries} tries"
    result = f"done {tries}" if step.done else f"not done {tries}: {step.problem}"
    title = f"{step.step}\n{period_text(step.begun_s, step.ended_s)}, {result}"
    text = (step.summary or f"{kind} {target}")[:48] + failed
    return Label(step.begun_s, step.ended_s, text, title, "step" if step.done else "undone")


def violation_row(axis: Axis, violations: Sequence[Violation]) -> str:
    """Return the row of violations, the first of each finding, marked with its number."""
    labels = [
        Label(violation.at_s, violation.at_s, f"✗ {number}", violation.text, "broken")
        for number, violation in enumerate(violations, start=1)
    ]
    return row("violated", draw_labels(axis, labels), look="wrong")


def goal_rows(axis: Axis, goals: Sequence[Goal], outcome: Outcome) -> Iterator[str]:
    """Yield a row for each goal, with its time span and its result."""
    violated = [violation.goal for violation in outcome.violations]
    for goal, verdict in zip(goals, outcome.goals, strict=True):
        yield _goal_row(axis, goal, verdict, objected=goal.name in violated)


def _goal_row(axis: Axis, goal: Goal, outcome: GoalOutcome, *, objected: bool) -> str:
    always = isinstance(goal, Always)
    begin, end = axis.x(goal.after), axis.x(_deadline_s(goal))
    asked = f"{'always' if always else 'eventually'}: {goal.predicate}"
    text, look, at_s = _goal_result(axis, goal, outcome, objected=objected)
    shapes = [rect(begin, end, 8, 12, "asked", asked)]
    x = begin if at_s is None else axis.x(at_s)
    if always and (outcome.judged or at_s is not None):
        # A promise of safety is kept up to the instant at which it is broken.
        shapes.append(rect(begin, end if at_s is None else x, 8, 12, "kept", asked))
    if at_s is not None:
        shapes.append(rect(x - 2, x + 2, 3, 17, _MARKS[look], asked))
    before = x > _RIGHT
    label = text_at(x - 6 if before else x + 6, 2, text, f"{look} chip", before=before, title=asked)
    return row(outcome.name, plot(_HEIGHT, shapes, [label]), look="goal", title=asked)


def _deadline_s(goal: Goal) -> float | None:
    if isinstance(goal, Always):
        return goal.until
    return None if goal.within is None else goal.after + goal.within


def _goal_result(
    axis: Axis, goal: Goal, outcome: GoalOutcome, *, objected: bool
) -> tuple[str, str, float | None]:
    """Return the result of a goal, its CSS class and its time; None for the whole span.

    A goal that is not met is no failure if the run ended early, or if only safety is judged.
    """
    if not outcome.judged and (outcome.met or goal.after > axis.end_s):
        return "○ not judged", "soft", None
    if outcome.at_s is not None:
        at_s = outcome.at_s if outcome.false_since_s is None else outcome.became_true_s
        verb = "✓ met" if outcome.met else "✗ broken"
        return f"{verb}, {at_s:.6g} s", "good" if outcome.met else "bad", at_s
    if outcome.met:
        return "✓ held", "good", None
    mark, look = ("✗", "bad") if objected else ("○", "soft")
    deadline_s = _deadline_s(goal)
    if deadline_s is not None and deadline_s < axis.end_s:
        return f"{mark} not met by {deadline_s:.6g} s", look, deadline_s
    return f"{mark} not met when the run ended", look, axis.end_s


def event_rows(axis: Axis, samples: Sequence[Sample]) -> Iterator[str]:
    """Yield a row for each reason of Kubernetes' warnings, and a folded group of the others."""
    marks: dict[tuple[bool, str], dict[int, Counter[str]]] = {}
    for sample in samples:
        place = int(axis.x(sample.at_s) / WIDTH * _MARKS_MAX)
        for event in sample.events:
            of_reason = marks.setdefault((event.is_warning, event.reason), {})
            line = f"{sample.at_s:g} s: {event.text or 'others'}"
            of_reason.setdefault(place, Counter())[line] += event.count
    reasons = sorted(marks, key=lambda reason: not reason[0])
    rows = {reason: _event_row(*reason, marks[reason]) for reason in reasons[:MOST_REASONS]}
    if rows:
        yield heading("Events of Kubernetes")
    yield from (drawn for (is_warning, _), drawn in rows.items() if is_warning)
    if normal := [drawn for (is_warning, _), drawn in rows.items() if not is_warning]:
        summary = tag("summary", counted(len(normal), "normal reason"))
        yield tag("details", summary + "".join(normal), class_="fold") + "\n"
    if left_out := reasons[MOST_REASONS:]:
        yield tag("div", not_drawn(len(left_out), "more reason"), class_="fold quiet")


def _event_row(is_warning: bool, reason: str, marks: dict[int, Counter[str]]) -> str:
    shapes, step = [], WIDTH / _MARKS_MAX
    for place, texts in marks.items():
        lines = [text if count == 1 else f"{text} ({count} times)" for text, count in texts.items()]
        title = "\n".join(lines if len(lines) <= _LINES_MAX else [*lines[:_LINES_MAX], "…"])
        look = "pending" if is_warning else "open"
        shapes.append(rect(place * step, (place + 1) * step - 1, 3, _HEIGHT - 3, look, title))
    total = sum(texts.total() for texts in marks.values())
    details = tag("small", counted(total, "warning" if is_warning else "time"))
    return row(reason, plot(_HEIGHT, shapes), details=details, look="host")


def host_rows(axis: Axis, timeline: Timeline, masters: Sequence[str]) -> Iterator[str]:
    """Yield the rows of masters, and an expandable group for affected nodes."""
    for host in timeline.hosts:
        if host in masters:
            yield _host_lane(axis, timeline, host)
    nodes = [host for host in timeline.hosts if host not in masters]
    concerned = {span.host for span in timeline.host_spans}
    concerned |= {host for fault in timeline.faults for host in fault.hosts}
    struck = [host for host in nodes if host in concerned]
    if not nodes:
        return
    quiet = len(nodes) - len(struck)
    affected = f"{len(struck)} affected, {quiet} not" if quiet else "all affected"
    summary = f"{len(nodes)} {'node' if len(nodes) == 1 else 'nodes'}: " + (
        affected if struck else "none affected"
    )
    lanes = "".join(_host_lane(axis, timeline, host) for host in struck[:MOST_NODES])
    if len(struck) > MOST_NODES:
        left_out = not_drawn(len(struck) - MOST_NODES, "more affected node")
        lanes += row("…", plot(_HEIGHT, (), [text_at(4, 2, left_out, "soft")]))
    if not lanes:
        yield tag("div", escape(summary), class_="fold quiet") + "\n"
        return
    folded = {} if len(struck) > 12 else {"open": "open"}
    yield tag("details", tag("summary", escape(summary)) + lanes, class_="fold", **folded) + "\n"


def _host_lane(axis: Axis, timeline: Timeline, host: str) -> str:
    middle = _HEIGHT / 2
    struck = [fault for fault in timeline.faults if host in fault.hosts]
    shapes = [rect(0, WIDTH, middle - 1, middle + 1, "alive")]
    for fault in struck:
        left, right = axis.x(fault.begin_s), axis.x(fault.end_s)
        shapes.append(rect(left, right, 0, _HEIGHT, "struck", fault.fault))
    texts = []
    for span in timeline.host_spans:
        if span.host == host:
            left, right = axis.x(span.begin_s), axis.x(span.end_s)
            title = f"{host} {span.what}, {period_text(span.begin_s, span.end_s)}"
            shapes.append(rect(left, right, 3, _HEIGHT - 3, span.what, title))
            if right - left > _NAMED:
                texts.append(text_at(left + 5, 2, span.what, f"in-{span.what}"))
    zone = timeline.zones.get(host, "")
    details = tag("small", escape(zone)) if zone else ""
    return row(host, plot(_HEIGHT, shapes, texts), details=details, look="host")


def leader_rows(axis: Axis, timeline: Timeline) -> Iterator[str]:
    """Yield a row for each component with a leader, in the colours of the hosts."""
    lanes: list[tuple[str, Callable[[Sample], tuple[str, int]]]] = [
        ("etcd leader", lambda sample: (sample.etcd, max(sample.terms.values(), default=0))),
        ("scheduler", lambda sample: (sample.scheduler, 0)),
        ("controller manager", lambda sample: (sample.controllers, 0)),
    ]
    for name, leader_of in lanes:
        changes = [next(group) for _, group in groupby(timeline.samples, leader_of)]
        times = [axis.begin_s, *(sample.at_s for sample in changes[1:]), axis.end_s]
        shapes, texts = [], []
        for sample, (begin_s, end_s) in zip(changes, pairwise(times), strict=False):
            leader, term = leader_of(sample)
            left, right = axis.x(begin_s), axis.x(end_s)
            text = (leader or "nobody") + (f" · term {term}" if term else "")
            title = f"{text}, {period_text(begin_s, end_s)}"
            look = f"h{timeline.hosts.index(leader) % _COLOURS}" if leader else "nobody"
            shapes.append(rect(left, right, 3, _HEIGHT - 3, look, title))
            fitting = [one for one in (text, leader) if len(one) * _LETTER + 8 <= right - left]
            if any(fitting):
                look = "on" if leader else "soft"
                texts.append(text_at(left + 5, 3, fitting[0], look, title=title))
        yield row(name, plot(_HEIGHT, shapes, texts))
