"""The part of a campaign that has faults: runs without them, and the plans that follow."""

from collections import deque
from collections.abc import Callable, Collection, Iterator
from functools import partial
from math import inf
from typing import Final, NamedTuple

import attrs

from kactors.api.meta import name_of, namespace_of
from kactors.evidence.notice import Notice
from kactors.faults.plan import FaultPlan
from kactors.operators.faults.moments import Rank
from kactors.operators.faults.plans import Perturbed, Planner
from kactors.operators.faults.references import best_reference, run_reference
from kactors.operators.faults.runs import FaultRuns, Prepared
from kactors.operators.inputs.workloads import Workload
from kactors.operators.results.ledger import Ledger
from kactors.operators.runs.component import component_of
from kactors.operators.runs.diagnosis import (
    lasting_error,
    waits_at_end,
)
from kactors.operators.runs.observation import Observed
from kactors.operators.runs.stage import Stages, Trial, second_replica
from kactors.scenario.scenario import Scenario
from kactors.scenario.script.steps import Patch
from kactors.search.runner import Job

_FRESH: Final = "never lists with resourceVersion=0, so no cache can show it an old state"
_STREAMS: Final = "streams its lists, which are never old: --kubernetes 1.33 tries old caches"


class _Planned(NamedTuple):
    """A plan with its place among those of its rank and workload, and the workload's number."""

    place: int
    number: int
    prepared: Prepared
    plan: Perturbed


@attrs.define
class FaultCampaign:
    """Yields the runs with faults, the likeliest first.

    Attributes:
        waiting: the workloads that have not run without faults yet.
        on_prepared: `SpecCampaign.add`, which gets each workload with its run without faults.
        limits: the limits that the runs without faults have met.
        idle: the workloads whose steps have had no effect, each with a sentence about that.
        writes: the number of the component's writes in all workloads.
        runs: runs the plans, and has their findings.
    """

    stages: Stages
    ledger: Ledger
    waiting: deque[Workload]
    patterns: Collection[str]
    processes: int
    on_prepared: Callable[..., bool]
    prepared: list[Prepared] = attrs.Factory(list)
    limits: list[Notice] = attrs.Factory(list)
    idle: dict[str, str] = attrs.Factory(dict)
    writes: int = 0
    runs: FaultRuns = attrs.Factory(
        lambda self: FaultRuns(self.stages, self.ledger, self.prepared), takes_self=True
    )
    _doubles: deque[Workload] = attrs.Factory(deque)  # those that wait, with a second replica

    @property
    def unreached(self) -> tuple[str, ...]:
        """The names of the workloads whose plans are not known yet."""
        doubles = (f"{double.scenario.name} with two replicas" for double in self._doubles)
        return (*(workload.scenario.name for workload in self.waiting), *doubles)

    def jobs(self) -> Iterator[Job | float | None]:
        """Yield all plans by rank; a workload runs without faults when its first plan is due.

        A number stands for work that is already done, in virtual seconds. None means that there is
        nothing to do until another workload waits.
        """
        later: list[_Planned] = []
        while True:
            if self.waiting:
                prepared = self._prepare_next(self.waiting)
                yield prepared.trial.outcome.timeline.phases["end"] if prepared else 0.0
                if prepared:
                    yield from (self.runs.job(prepared, p) for p in prepared.plans if not p.rank)
                    later = self._in_order([*later, *self._later_plans(prepared)])
            elif later:
                planned = later.pop()
                yield self.runs.job(planned.prepared, planned.plan)
            elif self._doubles:
                prepared = self._prepare_next(self._doubles)
                yield 0.0
                yield from (self.runs.job(prepared, p) for p in prepared.plans) if prepared else ()
            else:
                yield None

    def _later_plans(self, prepared: Prepared) -> Iterator[_Planned]:
        for rank in tuple(Rank)[1:]:
            for place, plan in enumerate(p for p in prepared.plans if p.rank == rank):
                yield _Planned(place, self.prepared.index(prepared), prepared, plan)

    def _in_order(self, plans: list[_Planned]) -> list[_Planned]:
        """Return plans with the next one last."""
        starts = [(p.workload.scenario.setup, p.workload.scenario.workload) for p in self.prepared]
        # Each workload's next plan comes before any workload's next but one, unless changing
        # clusters would cost too much.
        takes_turns = len({starts.index(start) for start in starts}) <= self.stages.size

        def order(planned: _Planned) -> tuple[int, ...]:
            turn = planned.place if takes_turns else 0
            return planned.plan.rank, turn, planned.number, planned.place

        return sorted(plans, key=order, reverse=True)

    def _prepare_next(self, queue: deque[Workload]) -> Prepared | None:
        workload = queue.popleft()
        try:
            return self._prepare(workload, replicas=queue is self._doubles)
        except KeyboardInterrupt:  # also a limit, so that it is named as not reached
            queue.appendleft(workload)
            raise

    def _prepare(self, workload: Workload, *, replicas: bool) -> Prepared | None:
        """Run a workload without faults, and derive its plans; return None if it fails."""
        ledger, name = self.ledger, self.stages.name
        if (prepared := self._without_faults(workload, replicas=replicas)) is None:
            return None
        workload, trial, observed = prepared.workload, prepared.trial, prepared.trial.observed
        scenario = workload.scenario
        if trial.outcome.violations:
            self.runs.note_failure_without_faults(prepared)
            ledger.skip(
                scenario.name,
                "fails",
                f"{scenario.name} was not tested any further: it fails without faults; correct "
                "that failure first",
                case="accepted",  # The failure is a finding, which decides until it is accepted.
            )
            return None
        if workload.since_s < inf and (missing := _held_up_work(workload, observed)):
            self._warn(scenario.name, trial)
            ledger.skip(
                scenario.name,
                "waits",
                f"{scenario.name} was not tested: {name} {missing}, probably because it waits for "
                "a simulated container; give that container's image with --images",
            )
            return None
        if workload.is_variant and prepared.effects in (one.effects for one in self.prepared):
            ledger.on_note(f"{scenario.name}: {name} does nothing new in it")
            return None
        component = component_of(scenario, name)
        if component.sort != "built-in" and observed.writes:  # any replica may be the leader
            component = attrs.evolve(component, host=observed.writes[0][0].host)
        earlier = [plan for other in self.prepared for plan in other.plans if not plan.rank]
        context = (workload.since_s, workload.known, workload.undoes, earlier)
        planner = Planner(scenario, component, observed, *context)
        plans = planner.leader_plans() if replicas else planner.plans()
        prepared.plans = [plan for plan in plans if plan.pattern in self.patterns]
        ledger.planned.update(plan.pattern for plan in prepared.plans)
        writes = sum(write.at_s >= workload.since_s for write, _ in observed.writes)
        if workload.since_s < inf:
            ledger.on_note(f"{scenario.name}: {writes} writes, {len(prepared.plans)} plans")
        self._warn(scenario.name, trial)
        self.limits += trial.outcome.coverage.limits
        self.writes += writes
        if workload.since_s < inf and component.sort != "built-in":  # kube-proxy never writes
            self._note_if_idle(prepared, writes)
        wants_caches = "stale" in self.patterns and component.sort == "program"
        if wants_caches and not (observed.reads_caches or self.prepared):
            ledger.on_note(f"note: {name} {_STREAMS if observed.streams_lists else _FRESH}")
        self.prepared.append(prepared)
        if "leaders" in self.patterns and (double := _with_second_replica(prepared, name)):
            self._doubles.append(double)
        if set(self.patterns) != {"spec"}:
            # Before the next sample, which matters less.
            self.waiting.extendleft(reversed(list(workload.further(observed))))
        self.on_prepared(workload, observed)
        return prepared

    def _note_if_idle(self, prepared: Prepared, writes: int) -> None:
        scenario, name = prepared.workload.scenario, self.stages.name
        patched = {step.name for step in scenario.script if isinstance(step, Patch)}
        is_derived = scenario.setup and all(isinstance(step, Patch) for step in scenario.script)
        others = (
            event
            for _, event in prepared.trial.observed.writes
            if not (event.is_custom and event.family in patched)
        )
        if not writes:
            self.idle[scenario.name] = f"{name} wrote nothing in it"
        elif is_derived and not any(event.at_s >= prepared.workload.since_s for event in others):
            self.idle[scenario.name] = f"{name} changed nothing in it but the resource itself"

    def _warn(self, workload_name: str, trial: Trial) -> None:
        """Say once what is wrong in a run without faults; no comparison with it can show that."""
        ledger, name = self.ledger, self.stages.name
        ledger.note_calls(workload_name, name, trial.observed.calls)
        lasting = f"{name} repeats an error even without faults, so its later work may be untested"
        warnings = []
        if error := lasting_error(trial.observed):
            if trial.observed.calls or trial.observed.failed_calls:
                case, advice = "unanswered", "let its calls be answered, with --images"
            else:
                case, advice = "", "correct that error first"
            text = f"{workload_name}: {lasting}: {error}; {advice}"
            warnings.append(Notice("repeated-error", text, case=case))
        if (end := trial.ends[0]) and end.omissions.repeated:
            repeated = sorted(end.omissions.repeated)
            text = (
                f"{workload_name}: even without faults, {'; '.join(map(' '.join, repeated))}; "
                "change the controller so that it avoids such writes"
            )
            objects = " ".join(title for title, *_ in repeated)
            warnings.append(Notice("needless-writes", text, objects=objects))
        for warning in warnings:
            if (warning.id, warning.kind) not in {(one.id, one.kind) for one in ledger.warnings}:
                ledger.warn(warning)

    def _without_faults(self, workload: Workload, *, replicas: bool) -> Prepared | None:
        """Run a workload without faults; return None if that is no standard for other runs.

        Raises:
            InvalidScenario: nothing at all can be tested.
        """
        ledger, name = self.ledger, workload.scenario.name
        ledger.on_note(f"{name}: running without faults")
        # Operators nearly always need the varied runs, and each concurrent run would make its own.
        run = partial(run_reference, self.stages, processes=1 if self.prepared else self.processes)
        ledger.runner.begin(title := f"{name} without faults")
        reference = best_reference(workload, run, ledger.warn)
        ledger.runner.end(title)
        trial, problem = reference.trial, reference.problem
        if trial and not problem:
            if replicas and len({write.host for write, _ in trial.observed.writes}) > 1:
                ledger.skip(
                    name,
                    "replicas",
                    f"both replicas in {name} write: they may have one identity; check that "
                    "leader election is on, and that each replica has its own identity, such "
                    "as its pod's name",
                )
                return None
            return Prepared(reference.workload, trial, list(reference.ends))
        assert problem is not None, "it is the reason for the lack of a run"
        ledger.calls |= dict.fromkeys(trial.observed.calls if trial else ())
        is_sample = reference.is_unsettled and workload.needs_writes
        if is_sample and self.on_prepared(reference.workload, reference.observed, settles=False):
            ledger.skip(
                name,
                "down",
                f"{problem}\n  so it gets no faults, but its spec is changed; to have faults "
                "tested too, make its pods become ready",
            )
            return None
        # These would be the same for each workload.
        is_general = not reference.is_up or reference.cannot_start
        if not (self.prepared or ledger.skipped) and (is_general or not self.waiting):
            raise problem
        if workload.since_s and problem.refusal:
            case, advice = "drawn", "if the refusal is intended, no action is needed"
        else:
            case, advice = "", "correct that to have this workload tested"
        ledger.skip(name, "no-reference", f"{problem}\n  {advice}", case)
        return None


def _held_up_work(workload: Workload, observed: Observed) -> str:
    """Return what an operator leaves undone while it waits for simulated containers, if anything.

    Such a run is no standard for others: one with a fault may get further, and would differ.
    """
    last_s = max((step.at_s for step in workload.scenario.script), default=-inf)
    if not (waits_at_end(observed) and observed.writes):
        return ""
    if all(write.at_s < last_s for write, _ in observed.writes):
        return f"writes nothing after the step at {last_s:g} s"
    # Another operator may run the pods, so other custom resources count, too.
    has_arrived = any(
        event.resource in workload.affects or (event.is_custom and "spec" in str(event.fields))
        for _, event in observed.writes
    )
    if workload.affects and not has_arrived:
        return "does not pass the change on to its pods"
    return ""


def comparable(scenario: Scenario) -> Scenario:
    """Return a scenario without its own faults, whose whole cluster has to settle."""
    return attrs.evolve(scenario, faults=FaultPlan(), core="everything", budget="recoverable")


def _with_second_replica(prepared: Prepared, name: str) -> Workload | None:
    """Return a workload with two replicas of a program; None unless that elects a leader."""
    scenario = prepared.workload.scenario
    programs = {program.name: program for program in scenario.programs}
    if name not in programs or second_replica(name) in programs:
        return None
    if not prepared.trial.observed.lease_s or prepared.workload.since_s == inf:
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
