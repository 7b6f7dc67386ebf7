"""The part of a campaign that has faults: runs without them, the plans that follow, and results."""

from collections import deque
from collections.abc import Callable, Collection, Iterator
from functools import partial
from math import inf
from typing import Final, NamedTuple

import attrs

from kactors.api.meta import finalizers_of, is_being_deleted, kind_of, name_of, namespace_of
from kactors.evidence.notice import Notice
from kactors.faults.fault import Fault
from kactors.faults.plan import FaultPlan
from kactors.forks.forked_process import Death, in_copy
from kactors.operators.component import component_of
from kactors.operators.diagnosis import (
    awaits_replacement,
    lasting_error,
    may_still_come,
    waits_at_end,
)
from kactors.operators.findings import Found, Sighting, Tried, evidence_of, with_numbered_panics
from kactors.operators.ledger import Ledger
from kactors.operators.moments import Rank
from kactors.operators.observation import Observed
from kactors.operators.passed_violations import (
    NOTHING_PASSED,
    PassedViolations,
    ends_before_its_checks,
    has_made_its_checks,
)
from kactors.operators.plans import Perturbed, Planner
from kactors.operators.references import best_reference, run_reference
from kactors.operators.stage import Shortcuts, Stages, Trial, second_replica
from kactors.operators.workloads import Workload
from kactors.scenario.oracles.end_state import References, SameEnd
from kactors.scenario.runner.end_state import EndState
from kactors.scenario.scenario import Scenario
from kactors.scenario.script.steps import Patch
from kactors.search.delta_debugging import ddmin
from kactors.search.runner import Job

_WITHOUT_FAULTS: Final = Perturbed("none", "without faults", FaultPlan())
_FRESH: Final = "never lists with resourceVersion=0, so no cache can show it an old state"
_STREAMS: Final = "streams its lists, which are never old: --kubernetes 1.33 tries old caches"


@attrs.define(eq=False)
class Prepared:
    """A workload with its run without faults."""

    workload: Workload
    trial: Trial
    ends: list[EndState | None]
    plans: list[Perturbed] = attrs.Factory(list)

    @property
    def effects(self) -> set[tuple[str, str, str]]:
        """The kinds of changes and of objects, with the names of those that the component wrote."""
        events = (e for e in self.trial.observed.events if e.at_s >= self.workload.since_s)
        return {
            (event.effect, event.resource, event.family if event.write else "")
            for event in events
            if event.write or event.effect != "changed"
        }


class _Planned(NamedTuple):
    """A plan with its place among those of its rank and workload, and the workload's number."""

    place: int
    number: int
    prepared: Prepared
    plan: Perturbed


@attrs.define(eq=False)
class _EndedRun:
    """A run with faults that a violation has ended before its last checks.

    Attributes:
        index: that of its finding.
        passed: the violations that another run of its plan has to go past.
        may_go_on: whether such a run is possible, and has not begun.
    """

    index: int
    sightings: frozenset[Sighting]
    prepared: Prepared
    perturbed: Perturbed
    passed: PassedViolations
    may_go_on: bool


@attrs.define
class FaultCampaign:
    """Yields the runs with faults, the likeliest first.

    Attributes:
        waiting: the workloads that have not run without faults yet.
        on_prepared: `SpecCampaign.add`, which gets each workload with its run without faults.
        limits: the limits that the runs without faults have met.
        idle: the workloads whose steps have had no effect, each with a sentence about that.
        writes: the number of the component's writes in all workloads.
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
    _doubles: deque[Workload] = attrs.Factory(deque)  # those that wait, with a second replica
    _origins: dict[int, Prepared] = attrs.Factory(dict)  # of each finding, by its index
    _damaged: list[Found] = attrs.Factory(list)  # the first run with each damage
    _ended: list[_EndedRun] = attrs.Factory(list)  # until another run has made their checks

    @property
    def unreached(self) -> tuple[str, ...]:
        """The names of the workloads whose plans are not known yet."""
        doubles = (f"{double.scenario.name} with two replicas" for double in self._doubles)
        return (*(workload.scenario.name for workload in self.waiting), *doubles)

    def findings(self) -> Iterator[Found]:
        """Yield the findings of both parts of the campaign, with the ids that they have now."""
        for index, finding in enumerate(with_numbered_panics(self.ledger.findings)):
            ended = (one for run in self._ended if run.index == index for one in run.sightings)
            yield attrs.evolve(finding, ended=frozenset(ended))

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
                    yield from (self._job(prepared, p) for p in prepared.plans if not p.rank)
                    later = self._in_order([*later, *self._later_plans(prepared)])
            elif later:
                planned = later.pop()
                yield self._job(planned.prepared, planned.plan)
            elif self._doubles:
                prepared = self._prepare_next(self._doubles)
                yield 0.0
                yield from (self._job(prepared, p) for p in prepared.plans) if prepared else ()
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
        return sorted(
            plans,
            key=lambda one: (one.plan.rank, one.place * takes_turns, one.number, one.place),
            reverse=True,
        )

    # -- runs without faults ---------------------------------------------------------------------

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
            self._note_failure(prepared, _WITHOUT_FAULTS, _explained(trial))
            ledger.skip(
                scenario.name,
                "fails",
                f"{scenario.name} was not tested any further: it fails without faults",
            )
            return None
        if workload.since_s < inf and (missing := _held_up_work(workload, observed)):
            self._warn(scenario.name, trial)
            ledger.skip(
                scenario.name,
                "waits",
                f"{scenario.name} was not tested: {name} {missing}, probably because it waits for "
                "a simulated container",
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
            warnings.append(Notice("repeated-error", f"{workload_name}: {lasting}: {error}"))
        if (end := trial.ends[0]) and end.omissions.repeated:
            repeated = sorted(end.omissions.repeated)
            text = f"{workload_name}: even without faults, {'; '.join(map(' '.join, repeated))}"
            objects = " ".join(title for title, *_ in repeated)
            warnings.append(Notice("needless-writes", text, objects=objects))
        for warning in warnings:
            if all(warning.id != earlier.id for earlier in ledger.warnings):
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
                    name, "replicas", f"both replicas in {name} write: they may have one identity"
                )
                return None
            return Prepared(reference.workload, trial, list(reference.ends))
        assert problem is not None, "it is the reason for the lack of a run"
        ledger.calls |= dict.fromkeys(trial.observed.calls if trial else ())
        is_sample = reference.is_unsettled and workload.needs_writes
        if is_sample and self.on_prepared(reference.workload, reference.observed, settles=False):
            ledger.skip(name, "down", f"{problem}\n  so it gets no faults, but its spec is changed")
            return None
        # These would be the same for each workload.
        is_general = not reference.is_up or reference.cannot_start
        if not (self.prepared or ledger.skipped) and (is_general or not self.waiting):
            raise problem
        ledger.skip(name, "no-reference", str(problem))
        return None

    # -- runs with faults ------------------------------------------------------------------------

    def _job(self, prepared: Prepared, perturbed: Perturbed) -> Job | float:
        ledger, scenario = self.ledger, prepared.workload.scenario
        key = f"{scenario.name}: {perturbed.text}: {perturbed.plan!r}"
        tried = Tried(scenario.name, perturbed.pattern, perturbed.text)
        if (coverage := ledger.checkpoint.coverage(key)) is not None:
            ledger.tried.append(tried)
            ledger.cover(coverage)
            return 0.0

        def finish(trial: Trial | Death) -> float:
            if isinstance(trial, Death):
                ledger.lose(perturbed.text, trial)
                ledger.tried.append(attrs.evolve(tried, is_judged=False))
                ledger.progress(len(ledger.tried), ledger.planned.total(), perturbed, trial)
                return 0.0
            is_judged = not self._warn_if_held_up(prepared, perturbed, trial)
            result = trial.outcome if is_judged else attrs.evolve(trial.outcome, violations=())
            ledger.tried.append(
                attrs.evolve(tried, signature=result.signature, is_judged=is_judged)
            )
            ledger.cover(result.coverage)
            prepared.ends = max(prepared.ends, trial.ends, key=len)
            if result.violations:
                self._note_failure(prepared, perturbed, trial)
            elif is_judged:  # --resume repeats the others, to get the finding or the warning again
                ledger.checkpoint.save(key, result.coverage)
            ledger.progress(len(ledger.tried), ledger.planned.total(), perturbed, result)
            ledger.is_stopped |= ledger.until(result)
            return result.timeline.phases["end"] * (1 + perturbed.rank)  # these give way sooner

        self.stages.of(scenario)  # here, and not in each copy
        known = self._known_damage(scenario, perturbed.pattern)
        shortcuts = Shortcuts(prepared.trial.waypoints, perturbed.chaos_s, known)
        run = partial(self._run_trial, prepared, perturbed, shortcuts)
        return Job(f"{scenario.name} ({perturbed.text})", run, finish)

    def next_continuation(self) -> Job | None:
        """Return a further run of a plan that goes past its accepted finding, if one is due."""
        acceptance = self.ledger.runner.acceptance
        if not acceptance.rules:
            return None
        findings = list(with_numbered_panics(self.ledger.findings))  # a later panic may renumber
        for ended in (run for run in self._ended if run.may_go_on):
            finding, scenario = findings[ended.index], ended.prepared.workload.scenario
            is_accepted = all(map(acceptance.accepts, map(finding.notice_of, ended.sightings)))
            if is_accepted and finding.may_hide_failure(ended.sightings, acceptance):
                ended.may_go_on = False
                self.stages.of(scenario)  # here, and not in the copy
                title = f"{scenario.name} ({ended.perturbed.text}, past an accepted finding)"
                run = partial(self._run_trial, ended.prepared, ended.perturbed, passed=ended.passed)
                return Job(title, run, partial(self._finish_continuation, title, ended))
        return None

    def _finish_continuation(self, title: str, ended: _EndedRun, trial: Trial | Death) -> float:
        """Note what an accepted finding has hidden; return 0, to keep the order of the plans."""
        ledger, prepared, perturbed = self.ledger, ended.prepared, ended.perturbed
        if isinstance(trial, Death):
            ledger.lose(title, trial)
            return 0.0
        outcome = trial.outcome
        prepared.ends = max(prepared.ends, trial.ends, key=len)
        # The warning about the end state is given once, for the runs that remain in `_ended`.
        limits = outcome.coverage.limits
        self.limits += (one for one in limits if one.fields.get("check") != SameEnd.name)
        if outcome.new_violations or has_made_its_checks(trial):
            self._ended.remove(ended)
        if not outcome.new_violations:
            ledger.on_note(f"{title}: no other violation")
        elif not self._warn_if_held_up(prepared, perturbed, trial):
            ledger.on_note(f"{title}: {outcome.signature}")
            self._note_failure(prepared, perturbed, trial, ended.passed)
            ledger.is_stopped |= ledger.until(outcome)
        return 0.0

    def _known_damage(self, scenario: Scenario, pattern: str) -> frozenset[tuple[str, str]]:
        similar = (one for one in self._damaged if one.shares_setting(scenario, pattern))
        return frozenset(place for finding in similar for place in finding.evidence.damage)

    def _warn_if_held_up(self, prepared: Prepared, perturbed: Perturbed, trial: Trial) -> bool:
        """Warn if the violation of a run is only work that may still come; return whether it is."""
        outcome, observations = trial.outcome, (trial.observed, prepared.trial.observed)
        if not outcome.violations:
            return False
        text, is_end = outcome.violations[0].text, outcome.violations[0].by == SameEnd.name
        if is_end and may_still_come(trial.differences, *observations, perturbed.at_s):
            text = trial.differences[0].text
        elif not awaits_replacement(outcome.violations[0].finding, *observations):
            return False
        message = (
            f"{outcome.scenario.name}: this was not judged, as {self.stages.name} may wait for its "
            f"database before it gets there: after a fault, {text}"
        )
        self.ledger.warn(
            Notice(
                "run-not-judged", message, workload=outcome.scenario.name, fault=perturbed.pattern
            )
        )
        return True

    def _run_trial(
        self,
        prepared: Prepared,
        perturbed: Perturbed,
        shortcuts: Shortcuts | None = None,
        passed: PassedViolations = NOTHING_PASSED,
    ) -> Trial:
        faultless = prepared.workload.scenario
        stage = self.stages.of(faultless)
        chaos_s = max(faultless.chaos_s, perturbed.chaos_s)
        scenario = attrs.evolve(faultless, faults=perturbed.plan, chaos_s=chaos_s)
        learned = max((other.ends for other in self.prepared), key=len)
        references = References(
            partial(stage.end_without_faults, faultless, prepared.trial.failed),
            prepared.ends,
            related=tuple(filter(None, learned)),
        )
        return passed.remainder_of(stage.run(scenario, references, shortcuts, passed.acceptance))

    def _note_failure(
        self,
        prepared: Prepared,
        perturbed: Perturbed,
        trial: Trial,
        passed: PassedViolations = NOTHING_PASSED,
    ) -> None:
        findings = self.ledger.findings
        evidence = evidence_of(perturbed, trial, prepared.trial.observed)
        name, signature = prepared.workload.scenario.name, f"{trial.outcome.signature}:"
        places = evidence.damage or {(evidence.subject, evidence.field or trial.loop)}
        seen = frozenset(Sighting.of(name, perturbed.pattern, signature, *one) for one in places)
        cpu_s = self.ledger.spent_cpu_s
        finding = Found(perturbed, trial.outcome, 1, evidence, cpu_s, sightings=seen, passed=passed)
        if not evidence.damage <= self._known_damage(trial.outcome.scenario, perturbed.pattern):
            self._damaged.append(finding)
        same = (n for n, other in enumerate(findings) if other.is_same_bug(finding))
        index = next(same, len(findings))
        if perturbed.plan and ends_before_its_checks(trial):
            # A program in a busy loop is paused for good, so all later damage would be ours.
            may_go_on = not trial.loop
            ended = _EndedRun(index, seen, prepared, perturbed, passed.plus(trial), may_go_on)
            self._ended.append(ended)
        if index == len(findings):
            self._origins[index] = prepared
            findings.append(finding)
            self.ledger.on_found(finding)
            return
        first = findings[index]
        is_here = first.outcome.scenario.name == name
        # The example is the simplest of its workload, whichever run has ended first.
        plans = [_WITHOUT_FAULTS, *prepared.plans]
        examples = [first, finding] if is_here and not trial.was_cut_short else [first]
        example = min(
            examples,
            key=lambda one: (
                len(one.perturbed.plan),
                one.perturbed in plans and plans.index(one.perturbed),
            ),
        )
        if example is finding:
            self._origins[index] = prepared
        also = first.also if is_here else tuple(dict.fromkeys((*first.also, name)))
        findings[index] = attrs.evolve(
            example,
            count=first.count + 1,
            cpu_s=first.cpu_s,
            also=also,
            sightings=first.sightings | seen,
        )

    def shrink(self) -> None:
        """Leave out the faults that findings do not need."""
        for index, finding in enumerate(self.ledger.findings):
            if len(finding.perturbed.plan) > 1 and not self.ledger.runner.is_late():
                prepared = self._origins[index]
                self.stages.of(prepared.workload.scenario)
                ddmin(finding.perturbed.plan.faults, partial(self._fails_with, index, prepared))
                self.stages.trim()

    def _fails_with(self, index: int, prepared: Prepared, faults: tuple[Fault, ...]) -> bool:
        finding = self.ledger.findings[index]
        if not faults or self.ledger.runner.is_late():
            return False
        perturbed = attrs.evolve(finding.perturbed, plan=FaultPlan(faults))
        trial = in_copy(partial(self._run_trial, prepared, perturbed, passed=finding.passed))
        if isinstance(trial, Death) or not trial.outcome.new_violations:
            return False
        if trial.outcome.signature != finding.outcome.signature:
            return False
        evidence = evidence_of(perturbed, trial, prepared.trial.observed)
        smaller = attrs.evolve(finding, outcome=trial.outcome, evidence=evidence)
        if smaller.kind == finding.kind:
            self.ledger.findings[index] = smaller
        return smaller.kind == finding.kind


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
    return "does not pass the change on to its pods" * bool(workload.affects and not has_arrived)


def _explained(trial: Trial) -> Trial:
    """Return a run with a better text if a resource could not be created again as it never left."""
    violation, observed = trial.outcome.violations[0], trial.observed
    stuck = [obj for obj in observed.custom if is_being_deleted(obj)]
    if violation.by != "liveness" or not stuck:
        return trial
    names = f"{kind_of(stuck[0])} {name_of(stuck[0])}", ", ".join(finalizers_of(stuck[0]))
    text = "{} cannot be deleted, because its finalizer {} is never removed".format(*names)
    violation = attrs.evolve(violation, text="; ".join((text, *observed.failed_calls[:2])))
    return attrs.evolve(trial, outcome=attrs.evolve(trial.outcome, violations=(violation,)))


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
