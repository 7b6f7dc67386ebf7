"""The part of a campaign that changes the specs of samples, and confirms what it suspects."""

from collections.abc import Iterator, Sequence
from functools import partial
from itertools import pairwise
from math import ceil
from typing import Final

import attrs

from kactors.api.meta import name_of, namespace_of
from kactors.evidence.verdict import Coverage
from kactors.faults.plan import FaultPlan
from kactors.faults.when import At
from kactors.forks.forked_process import Death, in_copy
from kactors.operators.component import component_of
from kactors.operators.diagnosis import unfinished_state
from kactors.operators.findings import Found, Tried, evidence_of, lasting_error
from kactors.operators.ledger import Job, Ledger
from kactors.operators.logs import PANIC, readable, shape_of
from kactors.operators.observation import Observed
from kactors.operators.plans import Perturbed
from kactors.operators.snapshots import Has, Mentioned, Settled, Snapshot, Snapshots
from kactors.operators.spec_changes import SpecChange, spec_changes
from kactors.operators.spec_checks import SpecChecks
from kactors.operators.spec_probes import Probe, Steps, Suspicion
from kactors.operators.spec_runs import Baseline, Experiment, Experimenter, Reaction
from kactors.operators.stage import Stage, Stages, Trial
from kactors.operators.workloads import Subject, Workload
from kactors.plain_text import listed
from kactors.scenario.assertions.container_predicates import Logged
from kactors.scenario.assertions.goals import Always, Eventually, Goal
from kactors.scenario.assertions.predicates import Not, Predicate
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.runner.run_environment import SHARED
from kactors.scenario.scenario import Scenario
from kactors.scenario.why.objects import thing

PATTERN: Final = "spec"
#: The time for which a sample is watched without any change, to learn what changes by itself.
_IDLE_S: Final = 150
#: The time that an operator gets in the run that confirms a suspicion, besides that for its pods.
_CONFIRM_S: Final = 100
_QUIET_S: Final = (4, 30)
#: The changes of a later sample wait this much longer; see `SpecChange.priority`.
_LATER_SAMPLE: Final = 0.8
_NAMED_MAX: Final = 8
_ALSO_MAX: Final = 20
_HEADLINES: Final = {
    "crashes": "the operator crashes",
    "stays": "a value stays after it was removed",
    "not applied": "a change is not applied",
    "no effect": "a field has no effect",
    "no recovery": "no recovery from a bad value",
    "not recreated": "a deleted object is not recreated",
}
_INTRODUCTIONS: Final = {
    "stays": "The change was taken back, but ",
    "not applied": "The state differs from that of a resource which is created with this spec: ",
    "not recreated": "Even after a restart of the operator, ",
    "no recovery": "The operator does not recover when the change is taken back: ",
}


@attrs.define(eq=False)
class _Sample:
    """A sample with its experiments; ``empty`` and ``full`` begin without it and with it."""

    subject: Subject
    checks: SpecChecks
    observed: Observed
    empty: Scenario
    full: Scenario
    delay: float
    is_watched: bool = False


@attrs.define
class SpecCampaign:
    """Hands out the experiments of all samples, the most promising first."""

    stages: Stages
    ledger: Ledger
    samples: list[_Sample] = attrs.Factory(list)
    #: The index of the finding for each rule and key; None while it is being confirmed.
    _confirmed: dict[tuple[str, str], int | None] = attrs.Factory(dict)

    def add(self, workload: Workload, observed: Observed) -> None:
        """Plan the changes of the sample that a workload creates, if it does."""
        if (subject := workload.subject(observed)) is None:
            return
        sample = subject.sample
        changes = [
            change
            for change in spec_changes(
                subject.schema, subject.stored.get("spec") or {}, sample.get("spec") or {}
            )
            if subject.is_wanted(change.name)
        ]
        full = subject.scenario("", (), creates=False)
        first_write_s = min((write.at_s for write, _ in observed.writes), default=0.0)
        reaction_s = ceil(first_write_s - min(step.at_s for step in workload.scenario.script))
        times = [event.at_s for event in observed.events if event.at_s <= observed.quiet_s]
        baseline = Baseline(
            sample,
            thing("", namespace_of(sample), name_of(sample), sample),
            quiet_s=min(_QUIET_S[0] + max(0, reaction_s - 1) * 2, _QUIET_S[1]),
            start_s=ceil(max((later - at_s for at_s, later in pairwise(times)), default=0)) + 15,
            status=subject.stored.get("status"),
            log_shapes=frozenset(shape_of(text) for _, text in readable(observed.log)),
        )
        steps = Steps(
            sample, subject.stored, subject.companions, subject.resource, ceil(full.setup_s)
        )
        if state := unfinished_state(subject.stored):
            self.ledger.warn(
                f"{baseline.title} still has {state} when its pods are ready, so the operator "
                "probably waits for something that simulated containers do not do"
            )
        is_held_up = state or observed.calls or observed.failed_calls or lasting_error(observed)
        checks = SpecChecks(baseline, steps, asks=bool(is_held_up))
        owned = [event.title for _, event in observed.writes if event.effect == "created"]
        gone = {event.title for event in observed.events if event.effect == "deleted"}
        checks.plan(
            changes,
            [title for title in owned if title not in gone and subject.is_wanted("deleted")],
        )
        self.ledger.planned[PATTERN] += len(checks.queue)
        if checks.queue:
            self.ledger.on_note(f"{name_of(sample)}: {len(checks.queue)} changes of its spec")
            delay = _LATER_SAMPLE * len(self.samples)
            self.samples.append(_Sample(subject, checks, observed, workload.scenario, full, delay))

    def next_job(self) -> Job | float | None:
        """Return the next job, or the cost of work that is done already; None if there is none."""
        for sample in self.samples:
            if job := self._next_confirmation(sample):
                return job
        waiting = [sample for sample in self.samples if sample.checks.queue]
        if not waiting:
            return None
        sample = min(
            waiting, key=lambda one: one.delay + min(probe.priority for probe in one.checks.queue)
        )
        if not sample.is_watched:
            return self._watch(sample)
        probes = sample.checks.take()
        if probes[0].creates and sample.checks.usual is None:
            sample.checks.queue += sample.checks.parts_of(probes)
            return self._create_as_usual(sample)
        return self._experiments(sample, probes)

    # -- experiments -----------------------------------------------------------------------------

    def _stage(self, sample: _Sample, *, creates: bool) -> Stage:
        # Another seed shows which values of a creation are random.
        return self.stages.of(sample.empty, SHARED) if creates else self.stages.of(sample.full)

    def _give_up(self, sample: _Sample, reason: str) -> float:
        name = name_of(sample.subject.sample)
        self.ledger.skip(f"the spec of {name} was not changed any further, because {reason}")
        sample.checks.queue.clear()
        return 0.0

    def _watch(self, sample: _Sample) -> float:
        """Learn the state of a sample, and what changes by itself."""
        checks, sample.is_watched = sample.checks, True
        try:
            stage = self._stage(sample, creates=False)
        except InvalidScenario as problem:
            return self._give_up(sample, str(problem))
        if not stage.environment.is_up:
            return self._give_up(sample, stage.environment.violations[0].text)
        watched = in_copy(partial(_idle, stage, checks.baseline.title))
        if isinstance(watched, Death):
            return self._give_up(sample, f"the process that watched it {watched.why}")
        base, drifting, observed = watched
        self.ledger.note_calls(checks.baseline.title, self.stages.name, observed.calls)
        checks.asks |= bool(observed.calls)
        shapes = {shape_of(text) for _, text in readable(observed.log)}
        events = stage.environment.truth.objects("events").values()
        shapes |= {shape_of(str(event.get("message"))) for event in events}
        log_shapes = checks.baseline.log_shapes | shapes
        checks.baseline = attrs.evolve(checks.baseline, drifting=drifting, log_shapes=log_shapes)
        checks.base = frozenset(fact for fact in base if fact[:2] not in drifting)
        return _IDLE_S

    def _create_as_usual(self, sample: _Sample) -> float:
        checks = sample.checks
        experiment = checks.steps.experiment(Probe("created", (SpecChange(()),), 0))
        stage = self._stage(sample, creates=True)
        results = in_copy(partial(_run_experiments, stage, checks.baseline, [experiment]))
        if isinstance(results, Death):
            return self._give_up(sample, f"the process that created it {results.why}")
        checks.usual = results[0][0]
        return checks.usual.seconds

    def _experiments(self, sample: _Sample, probes: Sequence[Probe]) -> Job | float:
        checks, checkpoint = sample.checks, self.ledger.checkpoint
        experiments = [checks.steps.experiment(probe) for probe in probes]
        keys = [f"{self.samples.index(sample)} {experiment!r}" for experiment in experiments]
        if any(checkpoint.get(key) for key in keys):
            for probe, key in zip(probes, keys, strict=True):
                if saved := checkpoint.get(key):
                    self._learn(sample, probe, [Reaction.from_json(fields) for fields in saved])
                else:
                    checks.queue.append(probe)
            return 0.0

        def finish(results: list[list[Reaction]] | Death) -> float:
            if isinstance(results, Death):
                self.ledger.lost.append(f"{probes[0]}: its process {results.why}")
                checks.queue += probes[1:]
                return 0.0
            for probe, key, reactions in zip(probes, keys, results, strict=False):
                checkpoint.save(key, [reaction.as_json() for reaction in reactions])
                self._learn(sample, probe, reactions)
            checks.queue += probes[len(results) :]
            return sum(reaction.seconds for reactions in results for reaction in reactions)

        stage = self._stage(sample, creates=probes[0].creates)
        return Job(partial(_run_experiments, stage, checks.baseline, experiments), finish)

    def _learn(self, sample: _Sample, probe: Probe, reactions: Sequence[Reaction]) -> None:
        sample.checks.learn(probe, reactions)
        if probe.is_planned:
            first, workload = reactions[0], f"{name_of(sample.subject.sample)}-{PATTERN}"
            tried = Tried(workload, PATTERN, f"{probe} ({first.summary})")
            self.ledger.tried.append(tried)
            self.ledger.on_tried(len(self.ledger.tried), tried)
            if first.changed or first.crash:
                self.ledger.cover(Coverage())

    # -- confirmations ---------------------------------------------------------------------------

    def _next_confirmation(self, sample: _Sample) -> Job | None:
        suspicions = sample.checks.suspicions
        for suspicion in tuple(suspicions):
            key = suspicion.cause
            index = self._confirmed.get(key)
            if not suspicion.has_control() or (key in self._confirmed and index is None):
                continue
            suspicions.remove(suspicion)
            if index is None:
                self._confirmed[key] = None
                return self._confirmation(sample, suspicion)
            first = self.ledger.findings[index]
            also = (*first.also, f"{suspicion.description}: {suspicion.text}")[:_ALSO_MAX]
            self.ledger.findings[index] = attrs.evolve(first, count=first.count + 1, also=also)
        return None

    def _confirmation(self, sample: _Sample, suspicion: Suspicion) -> Job:
        probe, key = suspicion.probe, suspicion.cause
        last_s = max(step.at_s for step in suspicion.steps)
        within_s = _CONFIRM_S + 2 * ceil(sample.full.setup_s)
        goals = self._goals(suspicion, ceil(last_s), within_s)
        name = "deleted" if probe.victim else probe.change.name
        scenario = sample.subject.scenario(name, suspicion.steps, goals, creates=probe.creates)
        plan = FaultPlan()
        if suspicion.rule == "not recreated":  # many operators do not watch all that they own
            plan = FaultPlan((component_of(scenario, self.stages.name).restarted(At(last_s + 1)),))
        scenario = attrs.evolve(scenario, faults=plan, chaos_s=scenario.chaos_s + 2 * len(plan))

        def finish(trial: Trial | Death) -> float:
            del self._confirmed[key]
            if isinstance(trial, Death):
                self.ledger.lost.append(f"{probe}: its process {trial.why}")
                return 0.0
            if trial.outcome.violations and trial.outcome.violations[0].by in {"goal", "program"}:
                self._note_finding(sample, suspicion, trial)
            return trial.outcome.timeline.phases["end"]

        return Job(partial(self._stage(sample, creates=probe.creates).run, scenario), finish)

    def _goals(self, suspicion: Suspicion, last_s: int, within_s: int) -> list[Goal]:
        """Return the goals that a correct operator meets."""
        if suspicion.rule == "crashes":
            no_panic = Always("no panic", Not(Logged(self.stages.name, PANIC.pattern)))
            return [no_panic, Eventually("settled", Settled(), after=last_s + _CONFIRM_S)]
        predicate: Predicate = Settled()
        if suspicion.wrongs:
            wrong = suspicion.wrongs[0]
            predicate = Has(*wrong.fact) if wrong.is_wanted else Not(Has(*wrong.fact))
        elif suspicion.rule == "no effect":
            predicate = Mentioned(suspicion.probe.change.edits[0].markers[0], suspicion.subject)
        return [Eventually("the state follows the spec", predicate, within_s, after=last_s + 5)]

    def _note_finding(self, sample: _Sample, suspicion: Suspicion, trial: Trial) -> None:
        violation = trial.outcome.violations[0]
        if (violation.by == "program") > (suspicion.rule == "crashes"):
            return  # its experiment has shown no crash, so this run is another matter
        perturbed = Perturbed(PATTERN, suspicion.description, trial.outcome.scenario.plan)
        perturbed = attrs.evolve(perturbed, at_s=max(step.at_s for step in suspicion.steps))
        about = suspicion.wrongs[0].fact.title if suspicion.wrongs else ""
        evidence = attrs.evolve(evidence_of(perturbed, trial, sample.observed, about), usual=())
        text = _INTRODUCTIONS.get(suspicion.rule, "") + suspicion.text
        if suspicion.rule == "crashes":
            panics = (line for _, line in evidence.log if PANIC.search(line))
            text = f"{text}: {next(panics, violation.text)[:300]}"
        signature = f"{PATTERN}: {_HEADLINES[suspicion.rule]}"
        violation = attrs.evolve(violation, signature=signature, text=text)
        outcome = attrs.evolve(trial.outcome, violations=(violation,))
        finding = Found(perturbed, outcome, 1, evidence, self.ledger.spent_cpu_s)
        self._confirmed[suspicion.cause] = len(self.ledger.findings)
        self.ledger.findings.append(finding)
        self.ledger.on_found(finding)
        self.ledger.is_stopped |= self.ledger.until(outcome)

    def warnings(self) -> Iterator[str]:
        """Yield a sentence for each kind of change that could not be judged."""
        for sample in self.samples:
            name, checks = name_of(sample.subject.sample), sample.checks
            if fields := [edit.field for edit in checks.without_effect()]:
                names = listed(fields, _NAMED_MAX)
                yield f"{name}: these fields had no effect on any object: {names}"
            for has_control, reason in (
                (True, "no time was left to confirm what these changes suggest"),
                (False, "these changes were not judged, as the operator may wait for its database"),
            ):
                changes = [
                    one.probe.name for one in checks.suspicions if one.has_control() == has_control
                ]
                if changes:
                    yield f"{name}: {reason}: {listed(changes, _NAMED_MAX)}"


def _run_experiments(
    stage: Stage, baseline: Baseline, experiments: Sequence[Experiment]
) -> list[list[Reaction]]:
    return Experimenter(stage, baseline).run(experiments)


def _idle(stage: Stage, title: str) -> tuple[Snapshot, frozenset[tuple[str, str]], Observed]:
    """Return the facts at the start, the fields that change later, and the observations."""
    snapshots = Snapshots(stage.environment.truth, title)
    base, drifting = snapshots.take(), set[tuple[str, str]]()
    with stage.observation.output_kept():
        for _ in range(_IDLE_S):
            stage.environment.second()
            drifting.update(fact[:2] for fact in snapshots.take() ^ base)
    return base, frozenset(drifting), stage.observation.result()
