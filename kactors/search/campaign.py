"""The combined results of many runs of any subject: failures by cause, faults, probes, sums."""

import os
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import reduce
from pathlib import Path
from time import perf_counter, process_time  # noqa: TID251 - how long a run takes, which it cannot see
from typing import Any, Final

import attrs

from kactors import classes
from kactors.checking.availability import Availability, merge
from kactors.evidence.acceptance import Acceptance
from kactors.evidence.notice import Notice, as_finding
from kactors.evidence.verdict import (
    Coverage,
    Evidence,
    Judgement,
    accept_line,
    fault_took_effect,
    judge,
)
from kactors.faults.fault import SYMBOL, Fault
from kactors.faults.injector import Counts, Injector, started_injectors
from kactors.plain_text import counted
from kactors.runtime.probes import is_rare
from kactors.safe_output import shell_command
from kactors.search.cpu_limit import endless_loops_end
from kactors.search.subject import Subject, findings_of, plus
from kactors.signals import uninterrupted

#: The number of a failure's seeds that a terminal shows.
_SEEDS_SHOWN: Final = 20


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
        roles: the number of faults that started, for each role that a fault has named.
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
        sums = {**run.sums, "cpu_s": cpu_s() - began_cpu_s}
        yield attrs.evolve(run, wall_s=perf_counter() - began_s, sums=sums)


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
        outcome=outcome if failed or subject.returns_outcomes else None,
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
    """Return the counts of a run's faults by kind, and the number of started ones by role."""
    if not injectors:
        kinds = Counter(item.kind for item in planned if isinstance(item, Fault))
        return {kind: Counts(count, 0, 0) for kind, count in kinds.items()}, {}
    counts: dict[str, Counts] = reduce(plus, (injector.counts() for injector in injectors))
    missed = [entry for injector in injectors for entry in injector.without_effect()]
    named = Counter(name for injector in injectors for f in injector.plan for name in f.hosts())
    named.subtract(name for entry in missed if not entry.began for name in entry.fault.hosts())
    return counts, {name: started for name, started in named.items() if name.startswith(SYMBOL)}


@classes.frozen
class Result:
    """The short result of one run.

    Attributes:
        signature: the signature of the failure; empty if there is none.
        virtual_s, wall_s: the virtual duration, and the real one.
        findings: its violations, one for each cause.
        detail, exact_because, accepted: as in `Run`.
    """

    scenario: str
    seed: int
    signature: str
    virtual_s: float
    wall_s: float
    findings: tuple[Notice, ...] = ()
    detail: str = ""
    exact_because: str = ""
    accepted: tuple[Notice, ...] = ()


@classes.define
class Failure:
    """Runs that failed for the same cause.

    Attributes:
        run: the smallest of them; among equals, the first in the order of the campaign.
        count: the number of these runs.
        starts: numbers of the different starts of the cluster among them.
        file: the replay file; None if it is not written.
        shrunk_faults: the number of remaining faults, if the run was shrunk.
        seeds: the seeds of the runs, or the numbers of their schedules.
        commands: a command that repeats the run, by its seed.
        options: the options that ``kactors replay`` needs to reach the failure.
    """

    run: Run
    count: int = 1
    starts: set[int] = attrs.field(factory=set)
    file: Path | None = None
    shrunk_faults: int | None = None
    seeds: list[int] = attrs.field(factory=list)
    commands: dict[int, str] = attrs.field(factory=dict)
    options: tuple[str, ...] = ()
    is_accepted: bool = False

    @property
    def again(self) -> str:
        """The command that repeats the run."""
        source = self.file or self.run.replay
        return self.run.command or (
            shell_command("kactors", "replay", source, *self.options) if source else ""
        )

    @property
    def id_line(self) -> str:
        """The line with its id, and whether that is accepted."""
        finding = self.run.finding
        return f"Accepted as known: {finding.id}" if self.is_accepted else accept_line(finding)

    def other_runs(self, unit: str) -> Iterator[str]:
        """Yield lines with the seeds of several runs, and with the command for one of them."""
        if len(self.seeds) < 2:
            return
        seeds, left_out = sorted(self.seeds), len(self.seeds) - _SEEDS_SHOWN
        more = f" and {left_out} more (all of them with --report or --json)" * (left_out > 0)
        yield f"{unit}s: {', '.join(map(str, seeds[:_SEEDS_SHOWN]))}{more}"
        for seed in seeds:
            if seed != self.run.seed and seed in self.commands:
                yield f"to open another {unit}, such as {seed}: {self.commands[seed]}"
                return

    def as_json(self) -> dict[str, Any]:
        """Return the JSON object of one failure."""
        return {
            "id": self.run.finding.id,
            "code": self.run.finding.code,
            "accepted": self.is_accepted,
            "scenario": self.run.scenario,
            "seed": self.run.seed,
            "signature": self.run.signature,
            "text": self.run.text,
            "why": self.run.why.splitlines(),
            "runs": self.count,
            "seeds": sorted(self.seeds),
            "command": self.again or None,
            "commands": {str(seed): self.commands[seed] for seed in sorted(self.commands)},
            "starts": len(self.starts),
            "replay": self.run.replay,
            "detail": self.run.detail or None,
            "file": None if self.file is None else str(self.file),
            "shrunk_faults": self.shrunk_faults,
        }


@classes.define
class Campaign:
    """The results of a campaign so far; runs must be added in its order.

    Attributes:
        alike: the number of neighbouring seeds that share the start of their cluster.
        unit: the meaning of the runs' numbers, if they are not seeds.
        results: a line for each run.
        failures: the failures by `Run.cause`, including the accepted ones.
        faults: the faults of all runs together, by kind.
        probes, roles, sums: the probes, roles and sums of all runs together.
        complete: whether it was not interrupted, and no run was lost.
        availability: the availability over all runs, by scenario and service.
        coverage: what all runs together have tested, by scenario.
        passed_over: the findings after which runs, or the checks before them, went on.
    """

    alike: int = 1
    unit: str = "seed"
    results: list[Result] = attrs.field(factory=list)
    failures: dict[tuple[str, str], Failure] = attrs.field(factory=dict)
    faults: dict[str, Counts] = attrs.field(factory=dict)
    probes: dict[str, int] = attrs.field(factory=dict)
    sums: dict[str, float] = attrs.field(factory=dict)
    complete: bool = True
    availability: dict[tuple[str, str], Availability] = attrs.field(factory=dict)
    coverage: dict[str, Coverage] = attrs.field(factory=dict)
    roles: dict[str, int] = attrs.field(factory=dict)
    acceptance: Acceptance = attrs.field(factory=Acceptance)
    passed_over: list[Notice] = attrs.field(factory=list)

    @uninterrupted()  # or a failed run could be counted without its failure
    def add(self, run: Run) -> Failure | None:
        """Add a run; return its first failure with a new cause."""
        line = Result(
            run.scenario,
            run.seed,
            run.signature,
            run.virtual_s,
            run.wall_s,
            tuple(failed.finding for failed in run.by_failure()),
            run.detail,
            run.exact_because,
            run.accepted,
        )
        self.results.append(line)
        self.passed_over += run.accepted
        self.faults = plus(self.faults, run.faults)
        self.probes = plus(self.probes, run.probes)
        self.sums = plus(self.sums, run.sums)
        earlier = self.coverage.get(run.scenario)
        coverage = earlier.combined(run.coverage) if earlier else run.coverage
        self.roles = plus(self.roles, run.roles)
        self.coverage[run.scenario] = self._with_missed_roles(coverage) if self.roles else coverage
        for row in run.availability:
            seeded = attrs.evolve(row, gap_from=row.gap_from and f"{row.gap_from}, seed {run.seed}")
            key = run.scenario, row.service
            before_it = self.availability.get(key)
            self.availability[key] = merge([before_it, seeded] if before_it else [seeded])
        new = []
        for failed in run.by_failure():
            key = failed.cause
            if key not in self.failures:
                is_accepted = self.acceptance.accepts(failed.finding)
                self.failures[key] = Failure(failed, count=0, is_accepted=is_accepted)
                new.append(self.failures[key])
            failure = self.failures[key]
            if failed.size < failure.run.size:
                failure.run = failed
            failure.count += 1
            failure.starts.add(run.seed // self.alike)
            failure.seeds.append(run.seed)
        return new[0] if new else None

    def _with_missed_roles(self, coverage: Coverage) -> Coverage:
        """Return a coverage with a warning for each role that no fault has struck so far.

        `Coverage.combined` would take a run whose faults do not name a role for a test of it.
        """
        untested = {key: text for key, text in coverage.untested.items() if key not in self.roles}
        for role, started in sorted(self.roles.items()):
            if not started:
                text = f"no fault of {role!r} ever started"
                untested[role] = Notice("fault-never-started", text, fault=role)
        return attrs.evolve(coverage, untested=untested)

    def failures_of(self, run: Run) -> list[Failure]:
        """Return the failures of a run that was added."""
        return [self.failures[failed.cause] for failed in run.by_failure()]

    @property
    def findings(self) -> list[Notice]:
        """The findings of all causes, accepted or not."""
        return [*(failure.run.finding for failure in self.failures.values()), *self.passed_over]

    @property
    def new_failures(self) -> list[Failure]:
        """The failures that are not accepted."""
        return [failure for failure in self.failures.values() if not failure.is_accepted]

    @property
    def judgement(self) -> Judgement:
        """The verdict by the runs alone; a command also knows why runs are missing."""
        return judge(
            self.coverage,
            findings=self.findings,
            acceptance=self.acceptance,
            interrupted=not self.complete,
        )

    @property
    def faults_without_effect(self) -> list[str]:
        """The kinds of faults that were planned, and had no effect in any run."""
        return [kind for kind, counts in self.faults.items() if counts.armed and not counts.felt]

    @property
    def runs(self) -> int:
        """The number of runs."""
        return len(self.results)

    @property
    def held(self) -> int:
        """The number of runs that held."""
        return sum(not result.signature for result in self.results)

    @property
    def starts(self) -> int:
        """The number of different cluster starts."""
        return len({self._shared_start_key(result) for result in self.results})

    @property
    def starts_held(self) -> int:
        """The number of cluster starts without a failed run."""
        return self.starts - len(
            {self._shared_start_key(result) for result in self.results if result.signature}
        )

    def _shared_start_key(self, result: Result) -> tuple[str, int]:
        return result.scenario, result.seed // self.alike

    @property
    def starts_text(self) -> str:
        """The number of cluster starts without a violation, as a phrase."""
        return (
            f"{self.starts_held:,} of {counted(self.starts, 'cluster boot')} led to no violation "
            f"(up to {self.alike} neighbouring seeds share one)"
        )

    @property
    def details(self) -> Counter[str]:
        """The number of runs at each level of detail."""
        return Counter(sorted(result.detail for result in self.results if result.detail))

    @property
    def exact_reasons(self) -> Counter[str]:
        """The number of runs that were exact although ``fast`` was asked for, by the reason."""
        return Counter(sorted(filter(None, (result.exact_because for result in self.results))))

    def detail_lines(self) -> Iterator[str]:
        """Yield the numbers of runs at each level of detail, and the reasons for exact ones."""
        details = self.details
        if details:
            if all(name.startswith("fast") for name in details):
                details["exact"] = 0
            yield "runs by detail: " + "; ".join(f"{runs} {name}" for name, runs in details.items())
        for reason, runs in self.exact_reasons.items():
            yield f"{runs} exact because {reason}"

    @property
    def virtual_s(self) -> float:
        """The virtual time of all runs together."""
        return sum(result.virtual_s for result in self.results)

    def by_scenario(self) -> dict[str, list[Result]]:
        """Return the results of each scenario, sorted by its name."""
        by_scenario: dict[str, list[Result]] = {}
        for result in sorted(self.results, key=lambda result: (result.scenario, result.seed)):
            by_scenario.setdefault(result.scenario, []).append(result)
        return by_scenario

    @property
    def probes_never_hit(self) -> list[str]:
        """The probes that no run has hit, sorted, without those declared as rare."""
        return sorted(name for name, hits in self.probes.items() if not hits and not is_rare(name))

    def as_json(self, wall_s: float) -> dict[str, Any]:
        """Return the JSON object of ``kactors hunt --json``; see the manual."""
        return {
            "runs": self.runs,
            "held": self.held,
            "violated": self.runs - self.held,
            "starts": self.starts,
            "starts_held": self.starts_held,
            "details": dict(self.details),
            "exact_because": dict(self.exact_reasons),
            "failures": [failure.as_json() for failure in self.failures.values()],
            "scenarios": {
                name: {
                    "runs": len(results),
                    "held": sum(not result.signature for result in results),
                    "virtual_s": round(sum(result.virtual_s for result in results), 3),
                    "wall_s": round(sum(result.wall_s for result in results), 3),
                }
                for name, results in self.by_scenario().items()
            },
            "availability": [
                {"scenario": scenario, **row.as_json()}
                for (scenario, _), row in sorted(self.availability.items())
            ],
            "virtual_s": round(self.virtual_s, 3),
            "wall_s": round(wall_s, 3),
            "ratio": round(self.virtual_s / wall_s, 1) if wall_s else 0.0,
            "faults": {kind: attrs.asdict(self.faults[kind]) for kind in sorted(self.faults)},
            "probes": {name: self.probes[name] for name in sorted(self.probes)},
            "probes_never_hit": self.probes_never_hit,
            "complete": self.complete,
        }
