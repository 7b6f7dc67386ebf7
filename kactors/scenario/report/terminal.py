"""The text that a terminal shows of a run, and of a hunt."""

from collections.abc import Iterable, Iterator, Sequence

import attrs

from kactors.checking.availability import Availability
from kactors.console.plain_text import counted
from kactors.evidence.verdict import Judgement, accept_line
from kactors.faults.injector import Counts
from kactors.scenario.report.answer import answer_of, findings_of, goal_timings
from kactors.scenario.runner.outcome import Outcome
from kactors.scenario.why.pods import fate_lines
from kactors.search.campaign import Campaign

#: Maximum missed probes that are named; a short hunt misses most.
_PROBES_SHOWN = 5
#: The next step for each code of a finding, if its explanation names no field to change.
_ADVICE = {
    "goal-violated": (
        "To see what led to this, repeat the run with --report FILE.html. Then change the "
        "workload, or relax the goal if this is acceptable."
    ),
    "not-settled": (
        "To see what a pod waits for, repeat the run with --why POD. If the cluster is only slow, "
        "give the scenario a longer come_up_s (at the start) or converge_s (after the faults)."
    ),
    "step-failed": (
        "Correct the step. If a fault is in its way, give it a longer patience_s, or may_fail if "
        "it is allowed to fail."
    ),
    "exception": (
        "Correct the code that raised this. If no code of yours takes part, report it as a bug in "
        "kactors, with the replay command."
    ),
    "invariant-violated": (
        "Repeat the run with --report FILE.html to see which program, controller or step of yours "
        "led to this, and correct it. If none did, report a bug in kactors, with the replay "
        "command."
    ),
}


def outcome_lines(outcome: Outcome) -> Iterator[str]:
    """Yield the outcome of a run: the answer, the tables, the findings, and how to repeat it."""
    judgement = outcome.judgement
    yield (f"{outcome.scenario.name}, seed {outcome.seed}: {judgement.headline}")
    yield from judgement.warning_lines()
    yield (f"  {answer_of(outcome)}")
    if outcome.summary:
        yield (f"  {outcome.summary}")
    for line in (*_table_lines(outcome), *_finding_lines(outcome)):
        yield (f"  {line}".rstrip())
    yield (f"  {fault_line(outcome.faults)}")
    if outcome.scenario.images:
        yield (f"  real containers: {', '.join(outcome.real_images) or 'none'}")
        if outcome.simulated_images:
            yield (f"  simulated containers: {', '.join(outcome.simulated_images)}")
    if outcome.real_time:
        yield (f"  {outcome.wall_s:.0f} s in real time")
        yield (f"  simulated: {outcome.again}")
        return
    yield (
        f"  {outcome.virtual_s:.0f} virtual s in {outcome.wall_s:.1f} s, {outcome.ratio:.0f} times "
        f"as fast; {outcome.events} messages, digest {outcome.digest}"
    )
    yield (f"  {outcome.detail_text}")
    yield (f"  replay: {outcome.again}")
    yield from (f"  {line}" for line in fate_lines(outcome.explanations, outcome.explanation))


def _table_lines(outcome: Outcome) -> Iterator[str]:
    """Yield the tables of availability and of goals."""
    rows = outcome.timeline.availability
    yield from availability_lines([attrs.evolve(row, problems={}) for row in rows])
    width = max((len(goal.name) for goal in outcome.goals if goal.at_s is not None), default=0)
    for goal, timing in zip(outcome.goals, goal_timings(outcome), strict=True):
        yield f"{goal.standing:>10}  {goal.name:<{width}}  {timing}"
    for step in outcome.timeline.steps:
        if step.may_fail and not step.done:
            yield f"{'failed':>10}  {step.summary}, as it may: {step.problem}"


def _finding_lines(outcome: Outcome) -> Iterator[str]:
    """Yield the violations by their cause, and why calls were not served."""
    groups = findings_of(outcome)
    for group in groups:
        if len(group.violations) > 1 and len(groups) > 1:  # a single one is the first sentence
            yield group.headline
        shown: list[list[str]] = []
        for violation in group.violations:
            yield f"{violation.at_s:8.1f} s  {violation.text}"
            if (details := violation.details()) not in shown:
                shown.append(details)
                yield from (" " * 12 + line for line in details)
        has_edits = any(violation.explanation.edits for violation in group.violations)
        if not has_edits and not outcome.real_time:  # a live run has no --why and no replay
            codes = dict.fromkeys(violation.finding.code for violation in group.violations)
            yield from (_ADVICE[code] for code in codes if code in _ADVICE)
        yield from dict.fromkeys(map(accept_line, map(outcome.finding_of, group.violations)))
    for row in outcome.timeline.availability:
        yield from _problem_lines(row.service, row)


def _problem_lines(name: str, row: Availability) -> Iterator[str]:
    """Yield the most frequent reasons for lost calls, and the number of the other ones."""
    for problem, count in row.problems.items():
        yield f"{name}: {count} not served: {problem}"
    if row.problems and (others := row.calls - row.served - sum(row.problems.values())) > 0:
        yield f"{name}: {others} not served for rarer reasons"


def fault_line(faults: dict[str, Counts]) -> str:
    """Return the number of faults of each kind, as one line."""
    counts = ", ".join(
        f"{kind} {count.felt}/{count.fired}/{count.armed}" for kind, count in sorted(faults.items())
    )
    return f"faults with effect/started/planned: {counts}" if counts else "faults: none"


def availability_lines(rows: Sequence[Availability], names: Sequence[str] = ()) -> Iterable[str]:
    """Return the availability table as lines; empty without clients.

    Args:
        rows: the rows of one run or of many.
        names: the name of each row; by default that of the service.
    """
    if not rows:
        return
    table = [("clients of", "calls", "served", "longest gap", "not served")]
    labels = list(names) or [row.service for row in rows]
    for name, row in zip(labels, rows, strict=True):
        table.append((name, str(row.calls), row.percent, row.gap, row.losers or "-"))
    widths = [max(map(len, column)) for column in zip(*table, strict=True)]
    for name, calls, served, gap, lost in table:
        yield (
            f"{name:<{widths[0]}}  {calls:>{widths[1]}}  {served:>{widths[2]}}  "
            f"{gap:<{widths[3]}}  {lost}"
        ).rstrip()
    for name, row in zip(labels, rows, strict=True):
        yield from _problem_lines(name, row)


def campaign_lines(campaign: Campaign, wall_s: float, judgement: Judgement) -> Iterator[str]:
    """Yield the result of a hunt: its verdict, its failures, and what it has tested."""
    failed = campaign.runs - campaign.held
    counts = f"{counted(campaign.runs, 'run')}: {campaign.held} held, {failed} violated"
    if failed and not judgement.findings:
        counts = f"{judgement.headline} ({counts}, but only as accepted)"
    elif judgement.verdict != "held" and not failed:
        counts = f"{judgement.headline} ({counted(campaign.runs, 'run')}, none violated)"
    yield ("\n".join((counts, *judgement.warning_lines())))
    if campaign.starts:
        yield (campaign.starts_text)
    yield from campaign.detail_lines()
    for failure in campaign.failures.values():
        run = failure.run
        runs = (
            f"{counted(failure.count, 'run')} from {counted(len(failure.starts), 'cluster boot')}"
        )
        yield (f"  {run.scenario}, seed {run.seed}, {runs}: {run.signature}")
        yield (f"    {run.text}")
        for line in run.why.splitlines():
            yield (f"      {line}")
        yield (f"    {failure.again}")
        yield from (f"    {line}" for line in failure.other_runs(campaign.unit))
        yield f"    {failure.id_line}"
    rows = sorted(campaign.availability.items())
    names = [f"{scenario}: {service}" for (scenario, service), _ in rows]
    yield from availability_lines([row for _, row in rows], names)
    yield (fault_line(campaign.faults))
    missed = campaign.probes_never_hit
    yield (f"probes never hit: {len(missed) or 'none'}")
    for probe in missed[:_PROBES_SHOWN]:
        yield (f"  {probe}")
    if len(missed) > _PROBES_SHOWN:
        yield ("  ... (all of them with --report or --json)")
    ratio = campaign.virtual_s / wall_s if wall_s else 0.0
    yield (f"{campaign.virtual_s:.0f} virtual s in {wall_s:.0f} s: {ratio:.1f} times as fast")
