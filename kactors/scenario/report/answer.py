"""The answer of a run in words: one sentence, a result for each goal, and findings by cause.

The terminal and the HTML page both show these, in the same order.
"""

import re
from collections.abc import Sequence
from itertools import pairwise
from textwrap import shorten
from typing import Final

import attrs

from kactors.console.plain_text import counted, listed
from kactors.interpreter import classes
from kactors.scenario.runner.early_goals import SAME_TIME_S, has_seen
from kactors.scenario.runner.outcome import Outcome, Violation
from kactors.scenario.runner.timeline import FaultSpan, GoalOutcome, Sample, Timeline
from kactors.scenario.why.fault_periods import without_times

_NAMED_MAX: Final = 4
_SENTENCE_MAX: Final = 200


@classes.frozen
class Disturbance:
    """Faults of one kind that began together, such as those of a zone, or such steps.

    Attributes:
        text: such as ``Bounce m1, n1``.
        names: the faults or steps as explanations name them, such as ``Bounce('n1')``.
        count: the number of faults or steps.
    """

    at_s: float
    text: str
    names: tuple[str, ...] = ()
    count: int = 1


def disturbances_of(timeline: Timeline) -> list[Disturbance]:
    """Return the faults and steps of a run in the order of time."""
    groups: dict[tuple[float, str], list[tuple[str, tuple[str, ...]]]] = {}
    for span in timeline.faults:
        named = without_times(span.fault)
        groups.setdefault((span.begin_s, span.kind), []).append((named, _targets(span)))
    disturbances = [
        Disturbance(
            at_s,
            f"{kind} {listed([name for _, names in faults for name in names], _NAMED_MAX)}".strip(),
            tuple(named for named, _ in faults),
            len(faults),
        )
        for (at_s, kind), faults in groups.items()
    ]
    steps: dict[tuple[float, str], list[str]] = {}
    for step in timeline.steps:
        verb, _, target = (step.label or step.summary or step.step).partition(" ")
        steps.setdefault((step.begun_s, verb), []).append(target)
    disturbances += [
        Disturbance(
            at_s,
            f"{verb} {listed(targets, _NAMED_MAX)}".strip(),
            tuple(f"{verb} {target}".strip() for target in targets),
            len(targets),
        )
        for (at_s, verb), targets in steps.items()
    ]
    return sorted(disturbances, key=lambda disturbance: disturbance.at_s)


def _targets(span: FaultSpan) -> tuple[str, ...]:
    """Return what a fault has struck; for a partition, one text with its sides."""
    if span.kind != "Partition":
        return span.targets
    groups = re.findall(r"\(('[^()]*)\)", span.fault.partition("))")[0] + ")")
    sides = [listed(re.findall(r"'([^']*)'", group), _NAMED_MAX) for group in groups]
    return (f"of {' from '.join(sides)}",) if len(sides) > 1 else span.targets


def _until(disturbances: Sequence[Disturbance], at_s: float) -> list[Disturbance]:
    return [one for one in disturbances if one.at_s <= at_s + SAME_TIME_S]


def _seconds(value: float) -> str:
    return f"{round(value, 1) + 0:g} s"


def goal_timings(outcome: Outcome) -> list[str]:
    """Return `goal_timing` of each goal; a failed one is counted from its cause, if it has one."""
    disturbances = disturbances_of(outcome.timeline)
    causes = {
        violation.goal: [*filter(None, [_cause_of(violation, disturbances)])]
        for violation in outcome.violations
        if violation.explanation
    }
    return [goal_timing(goal, causes.get(goal.name, disturbances)) for goal in outcome.goals]


def goal_timing(goal: GoalOutcome, disturbances: Sequence[Disturbance]) -> str:
    """Return when a goal really became true or was broken, counted from the fault or step."""
    if not goal.judged or goal.at_s is None:
        return "" if goal.met or not goal.judged else "never became true"
    if not goal.met:
        return f"broken at {_seconds(goal.at_s)}{_after(disturbances, goal.at_s, goal.at_s)}"
    if goal.true_since_s is None:
        return f"true at its first check, at {_seconds(goal.at_s)}"
    if goal.false_since_s is None:
        return f"true throughout, until its check at {_seconds(goal.at_s)}"
    # What broke the condition is what came before it became false, and not a later fault. If it
    # was false from the start, as before a rollout, the latest step is what made it true.
    cause_s = goal.false_since_s if _until(disturbances, goal.false_since_s) else goal.true_since_s
    return (
        f"true at {_seconds(goal.true_since_s)}{_after(disturbances, cause_s, goal.true_since_s)}"
    )


def _after(disturbances: Sequence[Disturbance], cause_s: float, at_s: float) -> str:
    earlier = _until(disturbances, cause_s)
    if not earlier:
        return ""
    elapsed_s = max(0.0, at_s - earlier[-1].at_s)
    return f", {_seconds(elapsed_s) if round(elapsed_s, 1) else 'right'} after {earlier[-1].text}"


@classes.frozen
class FindingGroup:
    """The violations that have one cause.

    Attributes:
        cause: the fault or step that they followed; None if it is not known which one.
    """

    cause: Disturbance | None
    violations: tuple[Violation, ...]

    @property
    def headline(self) -> str:
        """The cause and what followed, as a sentence without a full stop."""
        first, *others = self.violations
        if self.cause is None:
            # The number comes first, as a long answer loses its last clauses.
            count = f"{len(self.violations)} failures have the same cause, starting with "
            return count + first.text if others else first.text
        after = f"After {self.cause.text} at {_seconds(self.cause.at_s)}"
        if not others:
            return f"{after}: {first.text}"
        names = [repr(one.signature.removeprefix("goal: ")) for one in self.violations]
        return f"{after}, {len(names)} goals failed: {listed(names, _NAMED_MAX)}"


def findings_of(outcome: Outcome) -> list[FindingGroup]:
    """Return the violations that are not accepted, grouped by their cause, the earliest first."""
    disturbances = disturbances_of(outcome.timeline)
    groups: dict[Disturbance | str | int, list[Violation]] = {}
    for number, violation in enumerate(outcome.new_violations):
        roots = [link.text for link in violation.explanation.links[:1]]
        cause = _cause_of(violation, disturbances) or next(iter(roots), number)
        groups.setdefault(cause, []).append(violation)
    return [
        FindingGroup(cause if isinstance(cause, Disturbance) else None, tuple(violations))
        for cause, violations in groups.items()
    ]


def _cause_of(violation: Violation, disturbances: Sequence[Disturbance]) -> Disturbance | None:
    """Return the fault or step with which the explanation of a failed goal begins.

    If nothing is known about the failure, that is the only one before it.

    A broken invariant is a bug of its own, whichever fault has brought it out.
    """
    if violation.by != "goal":
        return None
    earlier = _until(disturbances, violation.at_s)
    if not violation.explanation:
        return earlier[0] if len(earlier) == 1 else None
    origins = {origin.text for origin in violation.explanation.origins}
    named = [
        one for one in earlier if any(f" {name} " in text for name in one.names for text in origins)
    ]
    return named[-1] if named else None


def _shortened(headline: str) -> str:
    """Return a headline that fits, without its last clauses if it has some; details follow it."""
    while len(headline) > _SENTENCE_MAX and "; " in headline:
        headline = headline.rpartition("; ")[0]
    return shorten(headline, _SENTENCE_MAX, placeholder=" ...")


def _named(disturbances: Sequence[Disturbance]) -> str:
    if len(disturbances) > 2:
        return f"{sum(one.count for one in disturbances)} faults and steps"
    return " and ".join(one.text for one in disturbances)


def _what_held(outcome: Outcome) -> str:
    """Return the goals that held, and only those faults and steps that could have broken them."""
    timeline = outcome.timeline
    struck = [span for span in timeline.faults if span.has_struck]
    done = [step for step in timeline.steps if step.done]
    disturbances = disturbances_of(attrs.evolve(timeline, faults=struck, steps=done))
    met = [
        (goal, result)
        for goal, result in zip(outcome.scenario.goals, outcome.goals, strict=False)
        if result.met and result.judged
    ]
    count = len(outcome.goals)
    if len(met) < count:
        held = f"Nothing was violated, and {len(met)} of {count} goals held"
    else:
        held = {0: "Nothing was violated", 1: "The goal held"}.get(count, f"All {count} goals held")
    if not disturbances:
        return held
    # Without goals, the sentence is about the invariants, which are checked until the end.
    seen = [one for one in disturbances if not met or any(has_seen(*g, one.at_s) for g in met)]
    if not seen:
        return f"{held}, but only before {disturbances[0].text} could have an effect"
    early = sum(not has_seen(*pair, seen[0].at_s) for pair in met)
    if early:
        return f"{held}, {early} before and {len(met) - early} through {_named(seen)}"
    return f"{held} through {_named(seen)}"


def answer_of(outcome: Outcome) -> str:
    """Return the result of a run as one sentence."""
    if findings := findings_of(outcome):
        count = len(findings) - 1
        more = f" ({count} more {'finding' if count == 1 else 'findings'} below)" if count else ""
        text = _shortened(findings[0].headline) + more
        return text if text.endswith(".") else f"{text}."
    judgement = outcome.judgement
    if judgement.remarked_findings:
        return "The run violated nothing, but its input has a finding."
    if outcome.violations:
        return "Nothing was violated but what is accepted as known."
    required = (one for evidence in judgement.evidence.values() for one in evidence)
    if judgement.gaps and not outcome.interrupted and all(one.observed for one in required):
        gaps = counted(len(judgement.gaps), "gap")
        return f"{_what_held(outcome)}; this is inconclusive because of {gaps}."
    if judgement.reason:
        return f"Nothing was violated, but this is inconclusive, because {judgement.reason}."
    held = _what_held(outcome)
    rows = [row for row in outcome.timeline.availability if row.calls]
    if not rows:
        return f"{held}."
    worst = min(rows, key=lambda row: row.served / row.calls)
    if worst.served == worst.calls:
        return f"{held}, and every call was served."
    return f"{held}; the lowest share of served calls was {worst.percent}, for {worst.service}."


@classes.frozen
class WorkloadResult:
    """The ready pods of one of the user's workloads, from scenario time 0 on.

    Attributes:
        name: the kind and the name, such as ``Deployment web``.
        ready, desired: the pods at the end; zeros if the workload was deleted.
        fewest: the lowest number of ready pods since it first had all of them.
        down_s: the seconds in which it had no ready pod since then; all, if it never had one.
    """

    name: str
    ready: int
    desired: int
    fewest: int
    down_s: int


def workloads_of(samples: Sequence[Sample]) -> list[WorkloadResult]:
    """Return the result of each workload, those that were down longest first."""
    counts: dict[str, list[tuple[int, int]]] = {}
    spans: dict[str, list[float]] = {}
    # A sample holds until the next one, as in the chart.
    for sample, later in pairwise((*samples, *samples[-1:])):
        for name, pair in sample.workloads.items() if sample.at_s >= 0 else ():
            counts.setdefault(name, []).append(pair)
            is_down = pair[0] == 0 < pair[1]
            spans.setdefault(name, []).append(later.at_s - sample.at_s if is_down else 0.0)
    results = []
    for name, pairs in counts.items():
        # The first start of a workload is no outage.
        up = next((n for n, (ready, desired) in enumerate(pairs) if ready >= desired > 0), 0)
        down_s = round(sum(spans[name][up:]))
        end = samples[-1].workloads.get(name, (0, 0))
        results.append(WorkloadResult(name, *end, min(pairs[up:])[0], down_s))
    return sorted(results, key=lambda row: (-row.down_s, row.ready >= row.desired, row.name))
