"""The runs with faults of a campaign, and the findings that they lead to."""

from collections.abc import Iterator, Sequence
from functools import partial
from typing import Final

import attrs

from kactors.api.meta import finalizers_of, is_being_deleted, kind_of, name_of
from kactors.evidence.notice import Notice
from kactors.faults.fault import Fault
from kactors.faults.plan import FaultPlan
from kactors.forks.forked_process import Death, in_copy
from kactors.operators.faults.passed_violations import (
    NOTHING_PASSED,
    PassedViolations,
    ends_before_its_checks,
    has_made_its_checks,
)
from kactors.operators.faults.plans import Perturbed
from kactors.operators.inputs.workloads import Workload
from kactors.operators.results.findings import (
    Found,
    Sighting,
    Tried,
    evidence_of,
    with_numbered_panics,
)
from kactors.operators.results.ledger import Ledger
from kactors.operators.runs.diagnosis import (
    awaits_replacement,
    may_still_come,
)
from kactors.operators.runs.stage import Shortcuts, Stages, Trial
from kactors.scenario.oracles.end_state import References, SameEnd
from kactors.scenario.runner.end_state import EndState
from kactors.scenario.scenario import Scenario
from kactors.search.delta_debugging import ddmin
from kactors.search.runner import Job

_WITHOUT_FAULTS: Final = Perturbed("none", "without faults", FaultPlan())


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
class FaultRuns:
    """Runs plans, merges their violations into findings, and makes those smaller.

    Attributes:
        prepared: the workloads that have plans so far.
        limits: the limits that the runs past accepted findings have met.
    """

    stages: Stages
    ledger: Ledger
    prepared: Sequence[Prepared]
    limits: list[Notice] = attrs.Factory(list)
    _origins: dict[int, Prepared] = attrs.Factory(dict)  # of each finding, by its index
    _damaged: list[Found] = attrs.Factory(list)  # the first run with each damage
    _ended: list[_EndedRun] = attrs.Factory(list)  # until another run has made their checks

    def findings(self) -> Iterator[Found]:
        """Yield the findings of both parts of the campaign, with the ids that they have now."""
        for index, finding in enumerate(with_numbered_panics(self.ledger.findings)):
            ended = (one for run in self._ended if run.index == index for one in run.sightings)
            yield attrs.evolve(finding, ended=finding.ended.union(ended))

    def job(self, prepared: Prepared, perturbed: Perturbed) -> Job | float:
        """Return the run of a plan; 0 if the checkpoint has its result."""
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
        # A baseline starts no such run: the campaign that wrote it has made none, so an unchanged
        # operator would fail against it.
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
            f"{outcome.scenario.name}: a run was not judged, as {self.stages.name} may wait for "
            f"its database before it repairs this difference: after a fault, {text}; run the "
            "database with --images to have this judged"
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

    def note_failure_without_faults(self, prepared: Prepared) -> None:
        """Make a finding of the violation in a workload's own run."""
        self._note_failure(prepared, _WITHOUT_FAULTS, _explained(prepared.trial))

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
