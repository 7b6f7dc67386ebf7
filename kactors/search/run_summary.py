"""Runs the schedules of a subject, and reduces each outcome to the summary that a search keeps."""

import os
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import reduce
from time import perf_counter, process_time  # noqa: TID251 - how long a run takes, which it cannot see
from typing import Any, Final

import attrs

from kactors.checking.availability import Availability
from kactors.evidence.acceptance import Acceptance
from kactors.evidence.notice import Notice, as_finding
from kactors.evidence.verdict import (
    Coverage,
    Evidence,
    fault_took_effect,
)
from kactors.faults.fault import Fault
from kactors.faults.injector import Counts, Injector, started_injectors
from kactors.faults.reasons import finds_no_target, unchecked_targets, why_missed
from kactors.faults.untested import gap_of, misses_of
from kactors.interpreter import classes
from kactors.search.cpu_limit import endless_loops_end
from kactors.search.subject import Subject, findings_of, plus

#: In fewer runs, as in a replay, a random fault or target may always miss by chance.
RUNS_MIN: Final = 3
#: The beginning of the keys in `Coverage.untested` of faults that have missed in every run.
MISSED: Final = "missed "


@classes.frozen
class FurtherViolation:
    """A violation of a run that differs from its first one; the attributes are those of `Run`."""

    signature: str
    text: str
    why: str = ""
    source: str = ""


@classes.frozen(kw_only=True)
class Run:
    """The summary of a run that a campaign stores.

    Attributes:
        scenario: name of the scenario, or of what else was tested.
        seed: random seed, or the number of the schedule in its series.
        signature: the signature of the failure; empty if there is none.
        text: the first violation; see `finding`.
        why: lines that explain the pods that the text names, from the fault to the pod.
        replay: token of a scenario's run.
        command: command that repeats the run; empty if ``kactors replay`` does.
        source: the source of the replay file; empty without a failure.
        virtual_s, wall_s: the virtual duration, and the real one.
        faults, probes: the results of the faults, and the hits of probes, by name.
        roles: the number of faults that started, for each role or actor that a fault has named.
        availability: the availability of Services and of the API.
        sums: further numbers, by name, of which a campaign has the sum.
        coverage: what the run has tested.
        detail: the level of detail of a cluster, such as ``fast, lean``; empty for other subjects.
        exact_because: why the run was exact although ``fast`` was asked for.
        further: the first violation with each other signature.
        accepted: known violations after which the run went on as if they had not happened.
        size: the measures by which one failing run is smaller than another, such as its faults.
        page: HTML page of a run that failed; empty if all held, or if it was not asked for.
        outcome: the whole outcome, if the run failed, to be shrunk and explained.
    """

    scenario: str
    seed: int
    signature: str
    text: str = ""
    replay: str = ""
    command: str = ""
    source: str = ""
    digest: str = ""
    virtual_s: float = 0.0
    wall_s: float = 0.0
    faults: dict[str, Counts] = attrs.field(factory=dict)
    probes: dict[str, int] = attrs.field(factory=dict)
    roles: dict[str, int] = attrs.field(factory=dict)
    availability: tuple[Availability, ...] = ()
    sums: dict[str, float] = attrs.field(factory=dict)
    why: str = ""
    coverage: Coverage = attrs.field(factory=Coverage)
    detail: str = ""
    exact_because: str = ""
    further: tuple[FurtherViolation, ...] = ()
    accepted: tuple[Notice, ...] = ()
    size: tuple[int, ...] = ()
    page: str = attrs.field(default="", eq=False, repr=False)
    outcome: Any = attrs.field(default=None, eq=False, repr=False)

    @property
    def finding(self) -> Notice:
        """The first violation of a failed run."""
        return as_finding(self.text, self.scenario, self.signature)

    @property
    def cause(self) -> tuple[str, str]:
        """The key by which failed runs are grouped: their scenario, and the id of their finding."""
        return self.scenario, self.finding.id

    def by_failure(self) -> list["Run"]:
        """Return the run once for each cause of its failures, which takes the first place."""
        if not self.signature:
            return []
        runs = {self.cause: self}
        for other in self.further:
            failed = attrs.evolve(self, further=(), **attrs.asdict(other))
            runs.setdefault(failed.cause, failed)
        return list(runs.values())

    def fails(self, acceptance: Acceptance) -> bool:
        """Return whether the run has a violation that is not accepted."""
        return not all(acceptance.accepts(failed.finding) for failed in self.by_failure())

    def until_it_fails(self, acceptance: Acceptance) -> "Run":
        """Return the run without the violations after the first one that is not accepted."""
        for kept in range(len(self.further)):
            shorter = attrs.evolve(self, further=self.further[:kept])
            if shorter.fails(acceptance):
                return shorter
        return self


def run_schedules(
    make: Callable[..., Subject[Any, Any]],
    arguments: tuple[Any, ...],
    seed: int,
    numbers: Iterable[int],
) -> Iterator[Run]:
    """Run schedules of a subject, in a worker.

    Args:
        make: creates the subject; must be importable by name.
        seed: the seed of the series of schedules.

    Raises:
        EndlessLoop: a run takes more CPU time than the subject allows.
    """
    subject = make(*arguments)
    for number in numbers:
        began_s, began_cpu_s = perf_counter(), cpu_s()
        try:
            with endless_loops_end(subject.limit_s), started_injectors() as injectors:
                outcome = subject.run(subject.draw(seed, number))
        except Exception as problem:
            problem.add_note(f"This happened in schedule {number} of --seed {seed}.")
            raise
        run = run_of(subject, number, outcome, injectors)
        # An outcome with its own coverage knows whether faults were wanted.
        if injectors and not (run.faults or run.signature or hasattr(outcome, "coverage")):
            run = _with_empty_plan(run)
        elif not (hasattr(outcome, "faults") or hasattr(outcome, "coverage")):
            run = _with_misses(run, injectors)
        sums = {**run.sums, "cpu_s": cpu_s() - began_cpu_s}
        yield attrs.evolve(run, wall_s=perf_counter() - began_s, sums=sums)


def _with_empty_plan(run: Run) -> Run:
    """Add a gap, which `Coverage.combined` keeps only if every passing run has it."""
    text = (
        "no run that passed had a fault, because each injected an empty plan: "
        "let your Subject put faults in the plans that it injects"
    )
    untested = {"plan": Notice("scenario-empty", text, scenario=run.scenario)}
    return attrs.evolve(run, coverage=attrs.evolve(run.coverage, untested=untested))


def _with_misses(run: Run, injectors: Sequence[Injector]) -> Run:
    """Add a gap for each fault without an effect, which `Coverage.combined` drops if it was drawn.

    Only a fault that the user has written is the same in every run.
    """
    untested = {
        f"{MISSED}{entry.fault.key}": gap_of(entry.fault, why_missed(entry, {}))
        for injector in injectors
        for entry in misses_of(injector)
        if not finds_no_target(entry)  # which the campaign reports for all faults of that target
    }
    return attrs.evolve(run, coverage=attrs.evolve(run.coverage, untested=untested))


def cpu_s() -> float:
    """Return the CPU time of this process, and of the programs that it has run and waited for."""
    return process_time() + sum(os.times()[2:4])


def run_of(
    subject: Subject[Any, Any],
    number: int,
    outcome: Any,
    injectors: Sequence[Injector] | None = None,
) -> Run:
    """Return the summary of a schedule's run for a campaign.

    Args:
        injectors: those of the run. They say what was tested if the outcome does not.
    """
    failed = outcome.violation is not None
    violations = [FurtherViolation(*pair) for pair in findings_of(subject, outcome).items()]
    first, *further = violations or [FurtherViolation("", "")]
    faults: dict[str, Counts] = getattr(outcome, "faults", {})
    roles: dict[str, int] = {}
    if injectors is not None and not hasattr(outcome, "faults"):
        planned = [item for parts in subject.parts for item in parts(outcome.schedule)[0]]
        faults, roles = _effects(injectors, planned)
    coverage = attrs.evolve(
        coverage_of_faults(faults),
        idle=getattr(outcome, "unfinished", ""),
        limits=tuple(getattr(outcome, "limits", ())),
        ended_early=failed,
    )
    return Run(
        scenario=subject.name,
        seed=number,
        signature=first.signature,
        text=first.text,
        further=tuple(further),
        accepted=getattr(outcome, "accepted_findings", ()),
        size=subject.size(outcome.schedule) if failed else (),
        virtual_s=getattr(outcome, "virtual_s", 0.0),
        faults=faults,
        roles=roles,
        probes=getattr(outcome, "probes", {}),
        coverage=getattr(outcome, "coverage", coverage),
        sums={name: getattr(outcome, name) for name in subject.sums},
        outcome=outcome if failed or subject.returns_outcome(number) else None,
    )


def coverage_of_faults(faults: Mapping[str, Counts]) -> Coverage:
    """Return the coverage of a run whose seed has chosen these faults."""
    return Coverage(
        faults_listed=sum(counts.armed for counts in faults.values()),
        faults_started=sum(counts.fired for counts in faults.values()),
        random_faults=True,
    )


def fault_evidence(faults: Mapping[str, Counts]) -> tuple[Evidence, ...]:
    """Return the evidence that a fault has taken effect; a test that plans none needs none."""
    if not any(counts.armed for counts in faults.values()):
        return ()
    return (fault_took_effect(observed=any(counts.felt for counts in faults.values())),)


def _effects(
    injectors: Sequence[Injector], planned: Sequence[object]
) -> tuple[dict[str, Counts], dict[str, int]]:
    """Return the counts of a run's faults by kind, and the number of started ones by target."""
    if not injectors:
        kinds = Counter(item.kind for item in planned if isinstance(item, Fault))
        return {kind: Counts(count, 0, 0) for kind, count in kinds.items()}, {}
    counts: dict[str, Counts] = reduce(plus, (injector.counts() for injector in injectors))
    missed = [entry for injector in injectors for entry in injector.without_effect()]
    faults = (fault for injector in injectors for fault in injector.plan)
    started = Counter(name for fault in faults for name in unchecked_targets(fault))
    unstarted = (entry.fault for entry in missed if not entry.began or finds_no_target(entry))
    started.subtract(name for fault in unstarted for name in unchecked_targets(fault))
    return counts, dict(started)
