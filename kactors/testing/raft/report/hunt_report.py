"""The result of ``kactors raft hunt``, as JSON and as text."""

from collections.abc import Iterable
from itertools import count, groupby
from typing import Any, Final

import attrs

from kactors.evidence.acceptance import unmatched
from kactors.evidence.verdict import Judgement
from kactors.faults.injector import Counts
from kactors.plain_text import counted
from kactors.search.campaign import Campaign
from kactors.search.runner import Runner
from kactors.search.subject_hunt import untested_faults, verdict_text
from kactors.testing.raft.adapters.load import load_implementation
from kactors.testing.raft.adapters.protocol import Capability
from kactors.testing.raft.adapters.traits import traits_of
from kactors.testing.raft.checks.adapter_check import untested_sizes
from kactors.testing.raft.checks.coverage import possible_states
from kactors.testing.raft.hosted.implementation import HostedRaft
from kactors.testing.raft.run import ENDED_EARLY, KNOWN
from kactors.testing.raft.schedules.schedule import Kind
from kactors.testing.raft.source import RaftSource

#: The number of schedules within which most bugs of a Raft appear.
_SCHEDULES_MIN: Final = 100


def conclude(
    source: RaftSource,
    campaign: Campaign,
    runner: Runner,
    runs: int,
    explanation: str,
    doubt: str = "",
) -> tuple[dict[str, Any], Judgement]:
    """Return the JSON object and the verdict of a hunt.

    Afterwards the campaign counts its faults by their labels, for the reports that people read.

    Args:
        doubt: a reason from before the runs why the hunt cannot pass.
    """
    scope = source.scope
    tests_all = not (source.implementation or scope.specification or scope.faults)
    body = as_json(campaign, runner, runs, explanation, tests_all=tests_all, known=scope.known)
    tested = load_implementation(source.implementation)
    has_meanings = bool(traits_of(tested)) and hasattr(tested, "meaning")
    body |= states_json(campaign, tested.capabilities, has_meanings=has_meanings)
    campaign.faults = {Kind(kind).label: counts for kind, counts in campaign.faults.items()}
    unplanned = (kind for kind in scope.faults if not body["faults"][kind.value]["armed"])
    silent = (*map(Kind, body["never_felt"]), *unplanned)
    labels = [kind.label for kind in silent if source.can_affect(kind)]
    warnings = [*untested_faults(campaign, labels), *unmatched("--known", body["known"], "failure")]
    if any(result.seed >= 0 for result in campaign.results):  # and not only a failed first check
        warnings += untested_sizes(tested, scope.members)
    is_short = runner.out_of_time and campaign.runs < _SCHEDULES_MIN
    if is_short and isinstance(tested, HostedRaft) and not campaign.failures:
        warnings.append(
            f"the time limit allowed too few schedules ({campaign.runs}), because even common bugs "
            f"can take {_SCHEDULES_MIN} to appear: raise --max-time or --jobs"
        )
    # A cluster that does nothing is safe, and its liveness may have been left out.
    idle = "no write was ever committed" * bool(source.implementation and not body["acknowledged"])
    # The runs that are stuck take longest, so those that have reached a limit may be the failures.
    early = {name: runs for name, runs in campaign.probes.items() if name.startswith(ENDED_EARLY)}
    if early:
        idle = f"{sum(early.values()):,} of {campaign.runs:,} runs {next(iter(early))}"
    if idle := idle or doubt:
        campaign.coverage = {
            name: attrs.evolve(coverage, idle=idle) for name, coverage in campaign.coverage.items()
        }
    return body, runner.judge(campaign, warnings)


def as_json(
    campaign: Campaign,
    runner: Runner,
    schedules: int,
    explanation: str,
    *,
    tests_all: bool,
    known: Iterable[str] = (),
) -> dict[str, Any]:
    """Return the JSON object of ``--json``.

    Args:
        campaign: the runs until the first failure.
        runner: the state of the hunt.
        explanation: the explanation of the failure with its commands; may be empty.
        tests_all: every kind of fault is expected to have an effect. Another implementation may
            not offer all.
        known: the texts of ``--known``.
    """
    failure = next(iter(campaign.failures.values()), None)
    cpu_s = campaign.sums.get("cpu_s", 0.0)
    faults = {kind.value: campaign.faults.get(kind.value, Counts(0, 0, 0)) for kind in Kind}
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
        "known": {text: campaign.probes.get(KNOWN + text, 0) for text in known},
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
    lines = [verdict_text(judgement, explanation or _verdict(body))]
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
        f"Ignored as known in {count:,} of {counted(body['schedules'], 'schedule')}: {text}"
        for text, count in body["known"].items()
    )
    if any(counts["armed"] for counts in body["faults"].values()):
        lines.append(f"{'FAULT':22}{'PLANNED':>9}{'INJECTED':>10}{'EFFECTIVE':>11}")
    lines.extend(
        f"{Kind(kind).label:22}{counts['armed']:9}{counts['fired']:10}{counts['felt']:11}"
        for kind, counts in body["faults"].items()
        if counts["armed"]
    )
    lines.extend(_states_text(body))
    return "\n".join(lines)


def _verdict(body: dict[str, Any]) -> str:
    """Return the verdict if no schedule has failed."""
    schedules = counted(body["schedules"], "schedule")
    if body["out_of_time"]:
        return f"The time limit ended the hunt after {schedules}: no violation until then."
    return f"No violation in {schedules}."
