"""The result of ``kactors raft hunt``, as JSON and as text."""

from collections import Counter
from collections.abc import Iterable, Sequence
from itertools import count, groupby
from typing import Any, Final

import attrs

from kactors.console.plain_text import counted
from kactors.evidence.notice import Notice
from kactors.evidence.verdict import Judgement
from kactors.faults.injector import Counts
from kactors.search.campaign import Campaign
from kactors.search.overruns import in_time
from kactors.search.runner import Runner
from kactors.search.subject_hunt import FailedSchedule, untested_faults, verdict_text
from kactors.testing.raft.adapters.load import load_implementation
from kactors.testing.raft.adapters.protocol import Capability
from kactors.testing.raft.adapters.traits import traits_of
from kactors.testing.raft.checks.adapter_check import hunt_evidence, untested_sizes
from kactors.testing.raft.checks.coverage import possible_states
from kactors.testing.raft.hosted.implementation import HostedRaft
from kactors.testing.raft.run import RaftOutcome, run_evidence
from kactors.testing.raft.schedules.fault_choice import can_affect, untested_named_kinds
from kactors.testing.raft.schedules.schedule import Kind
from kactors.testing.raft.source import RaftSource

#: The number of schedules within which most bugs of a Raft appear.
_SCHEDULES_MIN: Final = 100
_EXPLANATION: Final = "the explanation of the failure"


@attrs.define
class Explainer:
    """Explains the failures of a hunt; after Ctrl-C or the time limit, their violations remain."""

    source: RaftSource
    runner: Runner
    seed: int
    shrinks: bool
    #: The last explanation of each schedule, so that one that is not shrunk is explained only once.
    _explained: dict[int, tuple[FailedSchedule, str]] = attrs.field(init=False, factory=dict)

    def announce(self, failed: FailedSchedule) -> None:
        """Announce a failure as soon as it is saved, and its cause before it is shrunk."""
        violation, say = failed.outcome.violation.text, self.runner.display.say
        news = [violation] if failed.number >= 0 else []  # that of a check is printed already
        if failed.file:
            news.append(f"Saved in {failed.file}")
        with in_time(self.runner, _EXPLANATION):
            if news:
                say(" ".join(news))
        cause = self.document(failed).partition("\n\n")[0]
        if self.shrinks and not cause.startswith(violation):
            say(cause)

    def document(self, failed: FailedSchedule) -> str:
        """Write the diagram of a failure, and return its explanation."""
        earlier, earlier_text = self._explained.get(failed.number, (None, ""))
        if earlier == failed:
            return earlier_text
        text = str(failed.outcome.violation)
        if failed.command:
            text += f"\nAgain: {failed.command}"
        if earlier_text:
            text += f"\n\nBefore shrinking:\n{earlier_text}"
        if not self.runner.interrupted:
            with in_time(self.runner, _EXPLANATION):
                text = self.source.document(failed, self.seed)
        self._explained[failed.number] = failed, text
        return text


def conclude(
    source: RaftSource,
    campaign: Campaign,
    runner: Runner,
    runs: int,
    explanation: str,
    checks: Sequence[RaftOutcome] = (),
) -> tuple[dict[str, Any], Judgement]:
    """Return the JSON object and the verdict of a hunt.

    Args:
        checks: the outcomes of the first checks.
    """
    scope = source.scope
    tests_all = not (source.implementation or scope.specification or scope.faults)
    body = as_json(campaign, runner, runs, explanation, tests_all=tests_all)
    tested = load_implementation(source.implementation)
    has_meanings = bool(traits_of(tested)) and hasattr(tested, "meaning")
    body |= states_json(campaign, tested.capabilities, has_meanings=has_meanings)
    unplanned = (kind for kind in scope.faults if not body["faults"][kind.value]["armed"])
    silent = (*map(Kind, body["never_felt"]), *unplanned)
    labels = [kind.label for kind in silent if can_affect(kind, tested)]
    gaps = {gap.id: gap for gap in untested_named_kinds(scope.faults, campaign.faults)}
    warnings = [gaps.get(drawn.id, drawn) for drawn in untested_faults(campaign, labels)]
    if any(result.seed >= 0 for result in campaign.results):  # and not only a failed first check
        warnings += untested_sizes(tested, scope.members)
    is_short = runner.out_of_time and campaign.runs < _SCHEDULES_MIN
    if is_short and isinstance(tested, HostedRaft) and not campaign.failures:
        text = (
            f"the time limit allowed too few schedules ({campaign.runs}); even common bugs "
            f"can take {_SCHEDULES_MIN} to appear: raise --max-time or --jobs"
        )
        warnings.append(Notice("too-few-schedules", text))
    campaign.passed_over += [finding for check in checks for finding in check.accepted_findings]
    evidence = [needed for check in checks for needed in run_evidence(check)]
    evidence += hunt_evidence(tested, runner.acceptance, body["acknowledged"])
    return body, runner.judge(campaign, warnings, evidence)


def as_json(
    campaign: Campaign,
    runner: Runner,
    schedules: int,
    explanation: str,
    *,
    tests_all: bool,
) -> dict[str, Any]:
    """Return the JSON object of ``--json``.

    Args:
        campaign: the runs until the first failure.
        runner: the state of the hunt.
        explanation: the explanation of the failure with its commands; may be empty.
        tests_all: every kind of fault is expected to have an effect. Another implementation may
            not offer all.
    """
    failure = next(iter(campaign.failures.values()), None)
    cpu_s = campaign.sums.get("cpu_s", 0.0)
    faults = {kind.value: campaign.faults.get(kind.value, Counts(0, 0, 0)) for kind in Kind}
    known = Counter(finding.id for result in campaign.results for finding in result.accepted)
    return {
        "schedules": campaign.runs,
        "schedules_requested": schedules,
        "violated": campaign.runs - campaign.held,
        "failures": [group.as_json() for group in campaign.failures.values()],
        "violation": None if failure is None else failure.run.text,
        "explanation": explanation or None,
        "replay": None if failure is None else failure.again,
        "file": None if failure is None or failure.file is None else str(failure.file),
        "virtual_h": round(campaign.virtual_s / 3600, 3),
        "cpu_s": round(cpu_s, 3),
        "wall_s": round(runner.wall_s, 3),
        "schedules_per_cpu_s": round(campaign.runs / cpu_s, 2) if cpu_s else None,
        **{name: campaign.sums.get(name, 0) for name in ("steps", "acknowledged", "served")},
        "faults": {kind: attrs.asdict(counts) for kind, counts in faults.items()},
        "never_felt": [
            kind
            for kind, counts in faults.items()
            if not counts.felt and (tests_all or counts.armed)
        ],
        "known": dict(known),
        "interrupted": runner.interrupted,
        "out_of_time": runner.out_of_time,
        "lost": _ranges(number for _, number in runner.lost),
    }


def states_json(
    campaign: Campaign, capabilities: frozenset[Capability], *, has_meanings: bool = True
) -> dict[str, Any]:
    """Return the fields of ``--json`` about the abstract states that the schedules have reached."""
    names = possible_states(capabilities, has_meanings=has_meanings)
    states = {name: campaign.probes.get(name, 0) for name in names}
    never = [name for name, schedules in states.items() if not schedules]
    return {"states": states, "states_never_reached": never}


def _states_text(body: dict[str, Any]) -> list[str]:
    """Return the number of states that were reached, and the others by role and place."""
    total, never = len(body["states"]), body["states_never_reached"]
    lines = [f"States reached: {total - len(never)} of {total}."]
    if never and not body["violated"]:
        lines[0] += " Never reached:"
        for member, names in groupby(never, lambda name: name.rpartition(", ")[0]):
            lines.append(f"  {member}: {', '.join(name.rpartition(', ')[2] for name in names)}")
    return lines


def _ranges(numbers: Iterable[int]) -> list[list[int]]:
    """Return the ranges of consecutive numbers as ``[start, stop]`` pairs."""
    places = count()
    runs = (list(run) for _, run in groupby(sorted(numbers), lambda number: number - next(places)))
    return [[run[0], run[-1] + 1] for run in runs]


def as_text(body: dict[str, Any], explanation: str, judgement: Judgement) -> str:
    """Return the result as text: verdict, explanation and statistics."""
    lines = [verdict_text(judgement, explanation or _verdict(body, judgement))]
    lines.append("")
    rate = body["schedules_per_cpu_s"]
    lines.append(
        f"{counted(body['schedules'], 'schedule')}, {body['virtual_h']:,} hours of virtual time, "
        f"{body['cpu_s']:,.1f} s of CPU time"
        + (f" ({rate:,} schedules per second)" if rate else "")
        + ", not counting setup, shrinking and explanations"
    )
    lines.append(
        f"Client requests answered: {body['acknowledged']:,} writes, {body['served']:,} reads"
    )
    lines.extend(
        f"Ignored as known in {count:,} of {counted(body['schedules'], 'schedule')}: {known}"
        for known, count in body["known"].items()
    )
    if any(counts["armed"] for counts in body["faults"].values()):
        lines.append(f"{'FAULT':22}{'PLANNED':>9}{'INJECTED':>10}{'EFFECTIVE':>11}")
    lines.extend(
        f"{kind:22}{counts['armed']:9}{counts['fired']:10}{counts['felt']:11}"
        for kind, counts in body["faults"].items()
        if counts["armed"]
    )
    lines.extend(_states_text(body))
    return "\n".join(lines)


def _verdict(body: dict[str, Any], judgement: Judgement) -> str:
    """Return the verdict if no schedule has failed."""
    schedules = counted(body["schedules"], "schedule")
    violation = "new violation" if judgement.accepted_findings else "violation"
    if body["out_of_time"]:
        return f"The time limit ended the hunt after {schedules}: no {violation} until then."
    return f"No {violation} in {schedules}."
