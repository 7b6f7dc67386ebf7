"""The combined results of many runs of any subject: failures by cause, faults, probes, sums."""

from collections import Counter
from collections.abc import Collection, Iterator
from pathlib import Path
from typing import Any, Final

import attrs

from kactors.checking.availability import Availability, merge
from kactors.console.plain_text import counted
from kactors.console.terminal_text import shell_command
from kactors.evidence.acceptance import Acceptance
from kactors.evidence.notice import Notice
from kactors.evidence.verdict import (
    Coverage,
    Judgement,
    accept_line,
    judge,
)
from kactors.faults.injector import Counts
from kactors.faults.names import name_of
from kactors.interpreter import classes
from kactors.runtime.probes import is_rare
from kactors.search.run_summary import RUNS_MIN, Run
from kactors.search.subject import plus
from kactors.system.signals import uninterrupted
lazy from kactors.faults.text import FAULTS

#: The number of a failure's seeds that a terminal shows.
_SEEDS_SHOWN: Final = 20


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
        more = ""
        if left_out > 0:
            more = f" and {left_out} more (all of them with --report or --json)"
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
        """Return a coverage with a gap for each role or other target that no fault has struck.

        `Coverage.combined` would take a run whose faults do not name a role for a test of it.
        """
        untested = {key: text for key, text in coverage.untested.items() if key not in self.roles}
        case = "drawn" if self.runs < RUNS_MIN else ""
        for role, started in sorted(self.roles.items()):
            if not started:
                text = (
                    f"no fault of {role!r} ever started: check that name, or make more runs or "
                    "longer ones"
                )
                untested[role] = Notice("fault-never-started", text, case=case, fault=role)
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

    def named_without_effect(self, names: Collection[str]) -> list[Notice]:
        """Return a gap for each class of faults in ``--fault`` that had no effect in any run."""
        if self.new_failures or not (names and self.runs and self.complete):
            return []
        effective = {kind for kind, counts in self.faults.items() if counts.felt}
        return [
            Notice(
                "fault-without-effect",
                f"the fault {name_of(kind)} never had an effect, so it was not tested: make more "
                "or longer runs, or leave it out of --fault",
                fault=kind.__name__,
            )
            for kind in FAULTS
            if {name_of(kind), kind.__name__} & {*names} and kind.__name__ not in effective
        ]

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
        """The number of cluster starts with a violation, as a phrase."""
        violated = self.starts - self.starts_held
        return (
            f"{violated:,} of {counted(self.starts, 'cluster boot')} led to a violation "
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
