"""A perturbation campaign: runs without faults, the fault plans that follow, and their results."""

import os
import re
from collections import Counter, deque
from collections.abc import Callable, Collection, Generator, Iterable, Iterator, Sequence
from contextlib import ExitStack, closing
from functools import partial
from itertools import chain, takewhile
from math import inf
from time import monotonic  # noqa: TID251 - the budget is real time, which no run sees
from typing import Any, Final

import attrs

from kactors.api.meta import name_of, namespace_of
from kactors.evidence.delta_debugging import ddmin
from kactors.evidence.forked_process import Death, in_copies, in_copy
from kactors.evidence.verdict import Coverage
from kactors.faults.fault import Fault
from kactors.faults.plan import FaultPlan
from kactors.operators.component import component_of
from kactors.operators.findings import (
    Found,
    Perturbation,
    evidence_of,
    lasting_error,
    readable,
)
from kactors.operators.moments import Rank
from kactors.operators.observation import Observed
from kactors.operators.plans import PATTERNS, Perturbed, Planner
from kactors.operators.stage import Stage, Trial, second_replica, started
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.oracles.end_state import VARIANTS, References
from kactors.scenario.runner.end_state import EndState
from kactors.scenario.runner.outcome import Outcome
from kactors.scenario.scenario import Scenario

_WITHOUT_FAULTS: Final = Perturbed("none", "without faults", FaultPlan())
_CANNOT_START: Final = " ends at every start"
_NO_OLD_CACHES: Final = "streams its lists, which are never old: --kubernetes 1.33 tries old caches"
_IDLE: Final = (
    "{} wrote nothing, so nothing of it was tested; it may be waiting for something, such as an "
    "answer from a simulated container"
)
_LAST_LINES: Final = 5
_REFUSAL: Final = re.compile(r"^Patch.*? is refused: (.*): make it fit the cluster$")


@attrs.frozen
class Workload:
    """A scenario to perturb.

    Attributes:
        since_s: earlier moments are not perturbed, because another workload has them, too.
        further: derives more workloads from the run without faults.
        needs_writes: whether it is an error if the component changes nothing without faults.
        known: the resources and names of objects whose creation another workload has, too.
        undoes: whether a component that misses a step and the next one has nothing new to do.
    """

    scenario: Scenario
    since_s: float = 0.0
    further: Callable[[Observed], Iterable["Workload"]] = lambda _: ()
    needs_writes: bool = False
    known: frozenset[tuple[str, str]] = frozenset()
    undoes: bool = False


@attrs.define(eq=False)
class _Prepared:
    """A workload that has run without faults."""

    workload: Workload
    observed: Observed
    ends: list[EndState | None]
    failed: list[str]
    plans: list[Perturbed] = attrs.Factory(list)


def perturb(
    scenario: Scenario | Sequence[Workload],
    name: str,
    *,
    seed: int = 0,
    patterns: Collection[str] = PATTERNS,
    processes: int = 1,
    progress: Callable[[int, int, Perturbed, Outcome | Death], None] | None = None,
    until: Callable[[Outcome], bool] = lambda _: False,
    budget_s: float = inf,
    on_found: Callable[[Found], None] = lambda _: None,
    on_note: Callable[[str], None] = lambda _: None,
) -> Perturbation:
    """Test one controller with stale caches, missed events and crashes, the likeliest first.

    Args:
        scenario: the scenario, whose own faults are ignored; or several workloads.
        name: the name of the controller, component or program.
        patterns: the patterns to try, from `PATTERNS`.
        processes: the maximum number of concurrent runs.
        progress: called after each run with its number, the expected total, its plan and its
            outcome.
        until: returns True to end the campaign after a run.
        budget_s: the real seconds after which no further run begins.
        on_found: called with the first finding of each kind, before it is made smaller.
        on_note: called with a sentence before and after each workload's run without faults.

    Raises:
        UnknownComponent: the component is unknown.
        InvalidScenario: the scenario fails even without faults; of several workloads, all do.
    """
    deadline = monotonic() + budget_s
    originals = [Workload(scenario)] if isinstance(scenario, Scenario) else scenario
    workloads = [
        attrs.evolve(workload, scenario=_comparable(workload.scenario)) for workload in originals
    ]
    began_cpu_s = _cpu_s()
    with ExitStack() as cluster:
        stage = cluster.enter_context(started(workloads[0].scenario, name, seed))
        limits = (patterns, processes, deadline, began_cpu_s)
        campaign = _Campaign(stage, cluster, deque(workloads), *limits, on_found, on_note)
        complete = True
        try:
            with closing(campaign.runs()) as runs:
                for perturbed, result in runs:
                    if progress is not None:
                        progress(campaign.done, campaign.expected, perturbed, result)
                    if not isinstance(result, Death) and until(result):
                        break
            campaign.shrink()
        except KeyboardInterrupt:
            complete = False
        if complete and campaign.skipped and not (campaign.prepared or campaign.findings):
            raise InvalidScenario(campaign.skipped[0])
        return campaign.result(complete=complete)


@attrs.define
class _Campaign:
    """The state of a campaign.

    Attributes:
        stage: the started cluster of the present workload.
        cluster: closes that cluster.
        waiting: the workloads that have not run without faults yet.
        findings: the first finding of each kind, with its workload.
        done: the number of finished runs with faults.
        coverage: what these runs have tested; None before the first.
        limits: the limits that the runs without faults have met.
        idle: the workloads in which the user's controller or program wrote nothing.
    """

    stage: Stage
    cluster: ExitStack
    waiting: deque[Workload]
    patterns: Collection[str]
    processes: int
    deadline: float
    began_cpu_s: float
    on_found: Callable[[Found], None]
    on_note: Callable[[str], None]
    prepared: list[_Prepared] = attrs.Factory(list)
    findings: dict[tuple[str, ...], tuple[Found, _Prepared]] = attrs.Factory(dict)
    skipped: list[str] = attrs.Factory(list)
    lost: list[str] = attrs.Factory(list)
    warnings: list[str] = attrs.Factory(list)
    done: int = 0
    coverage: Coverage | None = None
    limits: list[str] = attrs.Factory(list)
    idle: list[str] = attrs.Factory(list)

    @property
    def expected(self) -> int:
        """The number of plans, with an estimate for the workloads that have not run yet."""
        known = sum(len(prepared.plans) for prepared in self.prepared)
        return known + len(self.waiting) * known // max(1, len(self.prepared))

    def runs(self) -> Generator[tuple[Perturbed, Outcome | Death]]:
        """Execute the runs with faults, and yield their results in the order of completion."""
        plans = self._plans()
        for first in plans:
            yield from self._runs_of(filter(None, takewhile(bool, chain((first,), plans))))
            if self.prepared and monotonic() >= self.deadline:
                return

    def _runs_of(
        self, plans: Iterable[tuple[_Prepared, Perturbed]]
    ) -> Generator[tuple[Perturbed, Outcome | Death]]:
        begun: list[tuple[_Prepared, Perturbed]] = []

        def run_functions() -> Iterator[Callable[[], Trial]]:
            for prepared, perturbed in plans:
                if monotonic() >= self.deadline:
                    return
                begun.append((prepared, perturbed))
                yield partial(self._run_trial, prepared, perturbed)

        with closing(in_copies(run_functions(), self.processes)) as results:
            for number, trial in results:
                prepared, perturbed = begun[number]
                self.done += 1
                if isinstance(trial, Death):
                    self.lost.append(f"{perturbed.text}: its process {trial.why}")
                    yield perturbed, trial
                    continue
                tested = trial.outcome.coverage
                self.coverage = self.coverage.combined(tested) if self.coverage else tested
                prepared.ends = max(prepared.ends, trial.ends, key=len)
                if trial.outcome.violations:
                    self._note_failure(prepared, perturbed, trial)
                yield perturbed, trial.outcome

    def _plans(self) -> Iterator[tuple[_Prepared, Perturbed] | None]:
        """Yield all plans by rank; a workload runs without faults when its first plan is due.

        After None, all runs have to end, because their cluster is replaced.
        """
        while self.waiting and (monotonic() < self.deadline or not self.prepared):
            if not self._suits(self.waiting[0]):
                yield None
            prepared = self._prepare(self.waiting.popleft())
            if prepared is not None:
                yield from ((prepared, plan) for plan in prepared.plans if not plan.rank)
        for rank in tuple(Rank)[1:]:
            for prepared in self.prepared:
                plans = [(prepared, plan) for plan in prepared.plans if plan.rank == rank]
                if plans and not self._suits(prepared.workload):
                    yield None
                    self._start(prepared.workload)
                yield from plans
        for single in tuple(self.prepared) if "leaders" in self.patterns else ():
            double = _with_second_replica(single, self.stage.name)
            if double is not None and monotonic() < self.deadline:
                yield None
                prepared = self._prepare(double, replicas=True)
                yield from ((prepared, plan) for plan in prepared.plans) if prepared else ()

    def _suits(self, workload: Workload) -> bool:
        """Return whether a workload can continue from the started cluster."""
        return self.stage.environment.suits(workload.scenario, self.stage.seed)

    def _start(self, workload: Workload) -> None:
        """Replace the cluster, unless a workload begins as it did; no run may be under way."""
        if not self._suits(workload):
            self.cluster.close()
            stage = started(workload.scenario, self.stage.name, self.stage.seed)
            self.stage = self.cluster.enter_context(stage)

    def _prepare(self, workload: Workload, *, replicas: bool = False) -> _Prepared | None:
        """Run a workload without faults, and derive its plans; return None if it fails."""
        scenario = workload.scenario
        self.on_note(f"{scenario.name}: running without faults")
        try:
            self._start(workload)
            trial, ends = self._without_faults(workload, replicas=replicas)
        except InvalidScenario as problem:
            # These would be the same for each workload.
            is_general = not self.stage.environment.is_up or (
                _CANNOT_START in str(problem) and not self.prepared
            )
            if is_general or not (self.prepared or self.waiting or self.skipped):
                raise
            self.skipped.append(str(problem))
            self.on_note(str(problem))
            return None
        prepared = _Prepared(workload, trial.observed, ends, trial.failed)
        if trial.outcome.violations:
            self._note_failure(prepared, _WITHOUT_FAULTS, trial)
            return None
        component = component_of(scenario, self.stage.name)
        earlier = [plan for other in self.prepared for plan in other.plans if not plan.rank]
        context = (workload.since_s, workload.known, workload.undoes, earlier)
        planner = Planner(scenario, component, trial.observed, *context)
        plans = planner.leader_plans() if replicas else planner.plans()
        prepared.plans = [plan for plan in plans if plan.pattern in self.patterns]
        writes = sum(write.at_s >= workload.since_s for write, _ in trial.observed.writes)
        if workload.since_s < inf:
            self.on_note(f"{scenario.name}: {writes} writes, {len(prepared.plans)} plans")
        self._warn(scenario.name, trial)
        self.limits += trial.outcome.coverage.limits
        if workload.since_s < inf and not writes and component.sort != "built-in":
            self.idle.append(scenario.name)  # kube-proxy, for one, rightly never writes
        if trial.observed.streams_lists and not (trial.observed.reads_caches or self.prepared):
            self.on_note(f"note: {self.stage.name} {_NO_OLD_CACHES}")
        self.prepared.append(prepared)
        self.waiting += workload.further(trial.observed)
        return prepared

    def _warn(self, workload_name: str, trial: Trial) -> None:
        """Say once what is wrong in a run without faults; no comparison with it can show that."""
        texts = []
        if error := lasting_error(trial.observed):
            texts.append(
                f"{self.stage.name} repeats an error even without faults, so its later work may "
                f"be untested: {error}"
            )
        if (end := trial.ends[0]) and end.omissions.repeated:
            needless = "; ".join(map(" ".join, sorted(end.omissions.repeated)))
            texts.append(f"even without faults, {needless}")
        for text in texts:
            if not any(warning.endswith(text) for warning in self.warnings):
                self.warnings.append(f"{workload_name}: {text}")
                self.on_note(self.warnings[-1])

    def _without_faults(
        self, workload: Workload, *, replicas: bool
    ) -> tuple[Trial, list[EndState | None]]:
        """Return the run without faults, which may have a panic or a denial, and the known ends.

        Raises:
            InvalidScenario: the run is no standard for others.
        """
        stage, scenario, name = self.stage, workload.scenario, workload.scenario.name
        functions: list[Callable[[], Any]] = [partial(stage.run, scenario)]
        sure = not any(step.may_fail for step in scenario.script)
        if self.processes > 1 and scenario.programs and sure and not self.prepared:
            # Operators nearly always need them, and each concurrent run would make its own.
            functions += [
                partial(stage.end_without_faults, scenario, (), n) for n in range(1, VARIANTS)
            ]
        try:
            with closing(in_copies(functions, self.processes)) as runs:
                trial, *varied = (result for _, result in sorted(runs, key=lambda run: run[0]))
        except InvalidScenario as problem:
            text = str(problem)
            # A derived change is not the user's, who therefore has nothing to correct.
            if workload.since_s and (refusal := _REFUSAL.search(text)):
                text = f"left out, because its change is refused: {refusal[1][:300]}"
            raise InvalidScenario(f"{name}: {text}", literal=problem.literal) from problem
        if isinstance(trial, Death):
            raise InvalidScenario(f"the process of {name} without faults {trial.why}")
        # A sample that was accepted before may be denied when it is created again.
        denied = "liveness: step Apply" if 0 < workload.since_s < inf else ""
        if trial.outcome.signature not in {"", "program: panics", denied}:
            text = f"{name} does not hold even without faults: {trial.outcome.violations[0].text}"
            raise InvalidScenario(text + _log_tail(trial))
        if workload.needs_writes and not (trial.observed.writes or trial.outcome.violations):
            text = f"{stage.name} changes nothing in {name}: check its rights and its namespace"
            raise InvalidScenario(text + _log_tail(trial))
        if replicas and len({write.host for write, _ in trial.observed.writes}) > 1:
            raise InvalidScenario(f"both replicas in {name} write: they may have one identity")
        return trial, [*trial.ends, *(end if isinstance(end, EndState) else None for end in varied)]

    def _run_trial(self, prepared: _Prepared, perturbed: Perturbed) -> Trial:
        faultless = prepared.workload.scenario
        chaos_s = max(faultless.chaos_s, perturbed.chaos_s)
        scenario = attrs.evolve(faultless, faults=perturbed.plan, chaos_s=chaos_s)
        learned = max((other.ends for other in self.prepared), key=len)
        references = References(
            partial(self.stage.end_without_faults, faultless, prepared.failed),
            prepared.ends,
            related=tuple(filter(None, learned)),
        )
        return self.stage.run(scenario, references)

    def _note_failure(self, prepared: _Prepared, perturbed: Perturbed, trial: Trial) -> None:
        evidence = evidence_of(perturbed, trial, prepared.observed)
        finding = Found(perturbed, trial.outcome, 1, evidence, _cpu_s() - self.began_cpu_s)
        if finding.kind not in self.findings:
            self.findings[finding.kind] = (finding, prepared)
            self.on_found(finding)
            return
        first, _ = known = self.findings[finding.kind]
        simpler, its_workload = min(known, (finding, prepared), key=self._simplicity)
        simpler = attrs.evolve(simpler, count=first.count + 1, cpu_s=first.cpu_s)
        self.findings[finding.kind] = (simpler, its_workload)

    def _simplicity(self, failure: tuple[Found, _Prepared]) -> tuple[int, str, int]:
        """Return a sort key for findings that does not depend on the order of completion."""
        finding, prepared = failure
        position = [_WITHOUT_FAULTS, *prepared.plans].index(finding.perturbed)
        return len(finding.perturbed.plan), prepared.workload.scenario.name, position

    def shrink(self) -> None:
        """Leave out the faults that findings do not need."""
        for kind, (finding, prepared) in tuple(self.findings.items()):
            if len(finding.perturbed.plan) > 1 and monotonic() < self.deadline:
                self._start(prepared.workload)
                ddmin(finding.perturbed.plan.faults, partial(self._fails_with, kind))

    def _fails_with(self, kind: tuple[str, ...], faults: tuple[Fault, ...]) -> bool:
        finding, prepared = self.findings[kind]
        if monotonic() >= self.deadline or not faults:
            return False
        perturbed = attrs.evolve(finding.perturbed, plan=FaultPlan(faults))
        trial = in_copy(partial(self._run_trial, prepared, perturbed))
        if isinstance(trial, Death) or trial.outcome.signature != finding.outcome.signature:
            return False
        evidence = evidence_of(perturbed, trial, prepared.observed)
        smaller = attrs.evolve(finding, outcome=trial.outcome, evidence=evidence)
        if smaller.kind == kind:
            self.findings[kind] = (smaller, prepared)
        return smaller.kind == kind

    def result(self, *, complete: bool) -> Perturbation:
        """Return the result so far."""
        plans = Counter(plan.pattern for prepared in self.prepared for plan in prepared.plans)
        findings = (finding for finding, _ in self.findings.values())
        names = ", ".join(workload.scenario.name for workload in self.waiting)
        no_time = [f"no time was left for these workloads: {names}"] if names else []
        return Perturbation(
            self.stage.name,
            {pattern: plans[pattern] for pattern in self.patterns},
            tuple(sorted(findings, key=lambda finding: (-finding.count, finding.kind))),
            tuple(self.lost),
            complete,
            plans.total() - self.done,
            tuple(dict.fromkeys(prepared.workload.scenario.name for prepared in self.prepared)),
            (*self.skipped, *no_time),
            tuple(self.warnings),
            tuple(workload.scenario.name for workload in self.waiting),
            self._coverage(plans.total()),
        )

    def _coverage(self, plans: int) -> Coverage:
        coverage = self.coverage or Coverage(runs=0)
        # The plans are ours, not the user's, so a single one that did not strike is no news.
        untested = {
            key: text for key, text in coverage.untested.items() if not key.startswith("fault ")
        }
        name, idle = self.stage.name, coverage.idle
        untested |= {title: f"{title}: {name} wrote nothing in it" for title in self.idle}
        perturbed = [prepared for prepared in self.prepared if prepared.workload.since_s < inf]
        if self.idle and len(self.idle) == len(perturbed):
            idle = _IDLE.format(name)
        elif not (plans or self.waiting):
            idle = f"no plan was run, because {name} did nothing at which the patterns could aim"
        limits = (*self.limits, *coverage.limits)
        return attrs.evolve(coverage, idle=idle, untested=untested, limits=limits)


def _comparable(scenario: Scenario) -> Scenario:
    """Return a scenario without its own faults, whose whole cluster has to settle."""
    return attrs.evolve(scenario, faults=FaultPlan(), core="everything", budget="recoverable")


def _with_second_replica(prepared: _Prepared, name: str) -> Workload | None:
    """Return a workload with two replicas of a program; None unless that elects a leader."""
    scenario = prepared.workload.scenario
    programs = {program.name: program for program in scenario.programs}
    if name not in programs or second_replica(name) in programs:
        return None
    if not prepared.observed.lease_s or prepared.workload.since_s == inf:
        return None
    first = programs[name]
    namespace, _, pod_name = first.pod.rpartition("/")
    pods = [
        {**pod, "metadata": {**pod["metadata"], "name": second_replica(pod_name)}}
        for pod in scenario.workload
        if (pod.get("kind"), name_of(pod)) == ("Pod", pod_name)
        and (namespace_of(pod) or "default") == (namespace or "default")
    ]
    pod = second_replica(first.pod) if pods else first.pod
    second = attrs.evolve(first, name=second_replica(name), pod=pod, aliases=())
    double = attrs.evolve(
        scenario, programs=(*scenario.programs, second), workload=(*scenario.workload, *pods)
    )
    return Workload(double, prepared.workload.since_s, known=prepared.workload.known)


def _log_tail(trial: Trial) -> str:
    return "".join(f"\n  {text[:300]}" for _, text in readable(trial.observed.log)[-_LAST_LINES:])


def _cpu_s() -> float:
    """Return the CPU time of this process and of its finished children."""
    return sum(os.times()[:4])
