"""The events of a run in chronological order."""

from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import pairwise
from typing import Final, Literal, get_args

from kactors.checking.availability import seconds
from kactors.interpreter import classes
from kactors.scenario.runner.outcome import Outcome
from kactors.scenario.runner.timeline import Overload, Sample, Timeline

Kind = Literal[
    "phase", "fault", "step", "host", "leader", "nodes", "warning", "clients", "goal", "violation"
]

_PHASES: Final = {
    "chaos": "the workload is ready; scenario time begins",
    "converge": "all faults are over; the cluster has to settle",
    "end": "the run ends",
}
#: Overload is sampled each second, so a shorter gap between two periods is none.
_AT_ONCE_S: Final = 2.0
#: The different warnings with one reason that are listed.
_WARNINGS_MAX: Final = 5
#: Events at the same instant: causes before their effects.
_ORDER: Final = get_args(Kind)


@classes.frozen
class RunEvent:
    """An event of a run.

    Attributes:
        at_s: scenario time.
        text: a phrase for people.
    """

    at_s: float
    kind: Kind
    text: str


def events_of(outcome: Outcome) -> list[RunEvent]:
    """Return the events from scenario time 0 on, in chronological order."""
    events = [
        *_phase_events(outcome),
        *_step_events(outcome),
        *cluster_events(outcome.timeline),
        *_node_events(outcome.timeline.samples),
        *_warnings(outcome.timeline),
        *_gaps(outcome),
        *_goals(outcome),
        *(RunEvent(broken.at_s, "violation", broken.text) for broken in outcome.violations),
    ]
    begun = "chaos" in outcome.timeline.phases
    events = [event for event in events if event.at_s >= 0 or not begun]
    return sorted(events, key=lambda event: (event.at_s, _ORDER.index(event.kind)))


def cluster_events(timeline: Timeline) -> Iterator[RunEvent]:
    """Yield the begin and end of faults and host failures, and the changes of leaders."""
    yield from _fault_events(timeline)
    yield from _host_events(timeline)
    yield from _overloads(timeline.overloads)
    yield from _leader_events(timeline)


def _phase_events(outcome: Outcome) -> Iterator[RunEvent]:
    for name, at_s in outcome.timeline.phases.items():
        if name == "converge" and outcome.scenario.core == "random":
            yield RunEvent(at_s, "phase", "the faults of the core are over; it has to settle")
        elif name in _PHASES:
            yield RunEvent(at_s, "phase", _PHASES[name])


def _fault_events(timeline: Timeline) -> Iterator[RunEvent]:
    for fault in timeline.faults:
        hosts = ", ".join(fault.targets[:6]) + (", ..." if len(fault.targets) > 6 else "")
        label = f"{fault.kind} {hosts}".strip()
        felt = "" if fault.felt else " (no effect)"
        if fault.end_s == fault.begin_s:
            yield RunEvent(fault.begin_s, "fault", label + felt)
            continue
        yield RunEvent(fault.begin_s, "fault", f"{label} begins{felt}")
        if fault.end_s is not None:
            yield RunEvent(fault.end_s, "fault", f"{label} ends")


def _step_events(outcome: Outcome) -> Iterator[RunEvent]:
    for step in outcome.timeline.steps:
        label = step.summary or step.step
        if not step.done:
            text = f"{label} not done after {seconds(step.ended_s - step.begun_s)}"
            yield RunEvent(step.ended_s, "step", f"{text}: {step.problem}")
        elif step.ended_s - step.begun_s < 1:
            yield RunEvent(step.begun_s, "step", label)
        else:
            yield RunEvent(step.begun_s, "step", f"{label} begins")
            yield RunEvent(step.ended_s, "step", f"{label} done")


def _host_events(timeline: Timeline) -> Iterator[RunEvent]:
    again = {"down": "up again", "paused": "resumed"}
    for span in timeline.host_spans:
        yield RunEvent(span.begin_s, "host", f"{span.host} {span.what}")
        if span.end_s is not None:
            yield RunEvent(span.end_s, "host", f"{span.host} {again[span.what]}")


def _overloads(overloads: Sequence[Overload]) -> Iterator[RunEvent]:
    """Yield the beginning of each overload, and its end unless the next one follows at once."""
    for overload in overloads:
        yield RunEvent(overload.begin_s, "host", overload.text)
        end_s = overload.end_s
        if end_s is not None and not any(
            other.host == overload.host and overload.begin_s < other.begin_s <= end_s + _AT_ONCE_S
            for other in overloads
        ):
            yield RunEvent(end_s, "host", f"{overload.host} is no longer overloaded")


def _leader_events(timeline: Timeline) -> Iterator[RunEvent]:
    parts = {"etcd": "etcd", "scheduler": "scheduler", "controller manager": "controllers"}
    for part, attribute in parts.items():
        for before, sample in pairwise(timeline.samples):
            if (leader := getattr(sample, attribute)) != getattr(before, attribute):
                text = f"{leader} leads" if leader else "no leader"
                yield RunEvent(sample.at_s, "leader", f"{part}: {text}")


def _node_events(samples: Sequence[Sample]) -> Iterator[RunEvent]:
    for before, sample in pairwise(samples):
        if sample.nodes_ready != before.nodes_ready:
            text = f"{sample.nodes_ready} nodes ready, {before.nodes_ready} before"
            yield RunEvent(sample.at_s, "nodes", text)


def _warnings(timeline: Timeline) -> Iterator[RunEvent]:
    """Yield the first few different warnings of Kubernetes for each reason, with their counts."""
    first_s: dict[tuple[str, str], float] = {}
    counts: dict[str, Counter[str]] = {}
    for sample in timeline.samples:
        for event in sample.events if sample.at_s > 0 or "chaos" not in timeline.phases else ():
            if event.is_warning:
                texts = counts.setdefault(event.reason, Counter())
                text = event.text if event.text in texts or len(texts) < _WARNINGS_MAX else ""
                texts[text] += event.count
                first_s.setdefault((event.reason, text), sample.at_s)
    for (reason, text), at_s in first_s.items():
        times = f" ({count} times)" if (count := counts[reason][text]) > 1 else ""
        yield RunEvent(at_s, "warning", f"{reason}{times}: {text or 'further Events'}")


def _gaps(outcome: Outcome) -> Iterator[RunEvent]:
    """Yield the start of each service's longest gap, if calls have failed."""
    for row in outcome.timeline.availability:
        if row.served < row.calls and row.gap_from:
            gap = f"{seconds(row.longest_gap_s)} without an answer to {row.gap_from}"
            yield RunEvent(row.gap_at_s, "clients", f"{row.service}: {gap} (longest gap)")


def _goals(outcome: Outcome) -> Iterator[RunEvent]:
    """Yield the results of goals, except for violations."""
    violated = {violation.goal for violation in outcome.violations}
    for goal in outcome.goals:
        if goal.at_s is not None and goal.name not in violated:
            verb = "met" if goal.met else "broken"
            at_s = goal.at_s if goal.false_since_s is None else goal.became_true_s
            yield RunEvent(at_s, "goal", f"goal {verb}: {goal.name}")
