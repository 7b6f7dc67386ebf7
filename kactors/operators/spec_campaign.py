"""The part of a campaign that changes the specs of samples, and confirms what it suspects."""

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from functools import partial
from itertools import pairwise
from math import ceil, inf
from time import monotonic  # noqa: TID251 - the budget is real time, which no run sees
from typing import Final

import attrs

from kactors.api.meta import name_of, namespace_of
from kactors.evidence.verdict import Coverage
from kactors.faults.plan import FaultPlan
from kactors.faults.when import At
from kactors.forks.forked_process import Death, in_copy
from kactors.node.runtime.access import SimulatedCall
from kactors.operators.component import component_of
from kactors.operators.diagnosis import is_held_up, possible_wait, unfinished_state
from kactors.operators.findings import Found, Sighting, Tried, evidence_of
from kactors.operators.ledger import Ledger
from kactors.operators.logs import PANIC, readable, shape_of
from kactors.operators.observation import Observed
from kactors.operators.option_workloads import OptionWorkloads
from kactors.operators.plans import Perturbed
from kactors.operators.snapshots import Has, Snapshot
from kactors.operators.spec_changes import SpecChange, spec_changes
from kactors.operators.spec_checks import SpecChecks
from kactors.operators.spec_order import DELAYS
from kactors.operators.spec_probes import Probe, Steps, Suspicion
from kactors.operators.spec_runs import IDLE_S, Baseline, Experiment, Experimenter, Reaction
from kactors.operators.stage import Stage, Stages, Trial
from kactors.operators.twin_samples import Twins
from kactors.operators.workloads import Subject, Workload
from kactors.plain_text import listed
from kactors.scenario.assertions.container_predicates import Logged
from kactors.scenario.assertions.goals import Always, Eventually, Goal
from kactors.scenario.assertions.predicates import Not
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.oracles.busy_loops import BUSY_LOOP
from kactors.scenario.runner.run_environment import SHARED
from kactors.scenario.scenario import Scenario
from kactors.scenario.script.steps import Apply
from kactors.scenario.why.objects import thing
from kactors.search.runner import Job

PATTERN: Final = "spec"
#: The time that an operator gets in the run that confirms a suspicion, besides that for its pods.
_CONFIRM_S: Final = 100
#: The time that the cluster and the operator get to start, if the sample's pods never get ready.
_UNSETTLED_S: Final = 60
_QUIET_S: Final = (4, 30)
_NAMED_MAX: Final = 8
_ALSO_MAX: Final = 40
_HEADLINES: Final = {
    "crashes": "the operator crashes",
    "busy loop": "the operator enters a busy loop",
    "stays": "a value stays after it was removed",
    "not applied": "a change is not applied",
    "no effect": "a field has no effect",
    "no recovery": "no recovery from a bad value",
    "not recreated": "a deleted object is not recreated",
    "never up": "a valid resource does not come up",
}
_INTRODUCTIONS: Final = {
    "stays": "The change was taken back, but ",
    "not applied": "The state differs from that of a resource which is created with this spec: ",
    "never up": "A resource that is created with this spec does not come up: ",
    "not recreated": "Even after a restart of the operator, ",
    "no recovery": "The operator does not recover when the change is taken back: ",
}


@attrs.define(eq=False)
class _Sample:
    """A sample with its experiments; ``empty`` and ``full`` begin without it and with it.

    Attributes:
        settles: whether its pods become ready.
        options: derives workloads with faults; None if the sample gets none.
        unjudged: the changes that are only made to find such workloads.
        is_watched: whether its first copy has returned; None until that has begun.
        refused: the changes that the API server or a webhook has refused.
    """

    subject: Subject
    checks: SpecChecks
    observed: Observed
    empty: Scenario
    full: Scenario
    delay: float
    settles: bool
    options: OptionWorkloads | None
    unjudged: set[SpecChange]
    is_watched: bool | None = None
    refused: list[str] = attrs.Factory(list)


@attrs.frozen
class _Batch:
    """The results of one copy; the first one of a sample also has what it does without a change.

    Attributes:
        loop: the busy loop that the operator has entered without any change.
    """

    reactions: list[list[Reaction]]
    watched: tuple[Baseline, Snapshot, Sequence[SimulatedCall]] | None = None
    loop: str = ""


@attrs.define
class SpecCampaign:
    """Hands out the experiments of all samples, the most promising first.

    Attributes:
        on_workloads: gets the workloads with faults that follow from an experiment.
    """

    stages: Stages
    ledger: Ledger
    patterns: Collection[str]
    on_workloads: Callable[[Iterable[Workload]], None]
    samples: list[_Sample] = attrs.Factory(list)
    _twins: Twins = attrs.Factory(Twins)
    #: The index of the finding for each rule and key; None while it is being confirmed.
    _confirmed: dict[tuple[str, str], int | None] = attrs.Factory(dict)

    def add(self, workload: Workload, observed: Observed, *, settles: bool = True) -> bool:
        """Plan the changes of the sample that a workload creates; return whether there are any."""
        if (subject := workload.subject(observed)) is None:
            return False
        sample = subject.sample
        stored, written = (obj.get("spec") or {} for obj in (subject.stored, sample))
        possible = spec_changes(subject.schema, stored, written)
        is_wanted = subject.is_wanted if PATTERN in self.patterns else lambda _: False
        changes = [change for change in possible if is_wanted(change.name)]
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
            settles=settles,
            log_shapes=frozenset(shape_of(text) for _, text in readable(observed.log)),
        )
        steps = Steps(
            sample, subject.stored, subject.companions, subject.resource, ceil(full.setup_s)
        )
        state = unfinished_state(subject.stored)
        if state and settles and not observed.has_pods:
            self.ledger.warn(f"{baseline.title} keeps {state}, so the operator may not be done")
        elif state and settles:
            self.ledger.warn(
                f"{baseline.title} still has {state} when its pods are ready, so the operator "
                "probably waits for something that simulated containers do not do"
            )
        checks = SpecChecks(baseline, steps, asks=is_held_up(observed) or not settles)
        checks.may_wait = observed.has_pods or observed.delegates
        owned = [
            event.title
            for event in observed.events
            if event.effect == "created" and (event.write or event.resource == "pods")
        ]
        gone = {event.title for event in observed.events if event.effect == "deleted"}
        victims = [title for title in owned if title not in gone and is_wanted("deleted")]
        new, victims = self._twins.without_repetitions(subject.stored, observed, changes, victims)
        if repeated := len(changes) - len(new):
            self.ledger.on_note(
                f"{name_of(sample)}: {repeated} changes are only made to an earlier sample, "
                "for which the operator creates the same objects"
            )
        checks.plan(changes := new, victims)
        self.ledger.planned[PATTERN] += len(checks.queue)
        options, unjudged = None, []
        if settles and set(self.patterns) != {PATTERN}:
            options = OptionWorkloads(subject, steps, full.setup_s)
            unjudged = [one for one in possible if one not in changes and options.is_candidate(one)]
            checks.queue += (Probe("there and back", (one,), one.priority) for one in unjudged)
        if checks.queue:
            self.ledger.on_note(f"{name_of(sample)}: {len(checks.queue)} changes of its spec")
            delay = DELAYS["each later sample"] * len(self.samples)
            context = (workload.scenario, full, delay, settles, options, set(unjudged))
            self.samples.append(_Sample(subject, checks, observed, *context))
        return bool(checks.queue)

    def next_confirmation(self) -> Job | None:
        """Return a run that confirms a suspicion; None if there is none."""
        return next(filter(None, map(self._next_confirmation, self.samples)), None)

    def next_job(self) -> Job | float | None:
        """Return the next job, or the cost of work that is done already; None if there is none."""
        waiting = [one for one in self.samples if one.checks.queue and one.is_watched is not False]
        if not waiting:
            return None
        sample = min(
            waiting, key=lambda one: one.delay + min(probe.priority for probe in one.checks.queue)
        )
        checks = sample.checks
        first = min(checks.queue, key=lambda probe: probe.priority)
        if not sample.is_watched:
            return self._first_experiments(sample, [] if first.creates else checks.take())
        if first.mode == "created" and checks.usual is None:
            return self._create_as_usual(sample)
        return self._experiments(sample, checks.take())

    # -- experiments -----------------------------------------------------------------------------

    def _stage(self, sample: _Sample, *, creates: bool) -> Stage:
        # Another seed shows which values of a creation are random.
        if creates:
            return self.stages.of(sample.empty, SHARED)
        if sample.settles:
            return self.stages.of(sample.full)
        stage = self.stages.of(attrs.evolve(sample.full, come_up_s=_UNSETTLED_S))
        if not stage.environment.is_up and stage.environment.begin_unsettled():
            stage.environment.violations.clear()
        return stage

    def _give_up(self, sample: _Sample, reason: str) -> float:
        name = name_of(sample.subject.sample)
        self.ledger.skip(f"the spec of {name} was not changed any further, because {reason}")
        sample.checks.queue.clear()
        return 0.0

    def _first_experiments(self, sample: _Sample, probes: Sequence[Probe]) -> Job | float:
        """Return the job that watches a sample, and then begins with the experiments."""
        try:
            stage = self._stage(sample, creates=False)
        except InvalidScenario as problem:
            return self._give_up(sample, str(problem))
        if not stage.environment.is_up:
            return self._give_up(sample, stage.environment.violations[0].text)
        if any(self.ledger.checkpoint.get(self._key(sample, probe)) for probe in probes):
            sample.checks.queue += probes  # their results can only be judged afterwards
            probes = []
        sample.is_watched = False
        return self._batch(sample, probes, stage)

    def _create_as_usual(self, sample: _Sample) -> float:
        checks = sample.checks
        experiment = checks.steps.experiment(Probe("created", (SpecChange(()),), 0))
        stage = self._stage(sample, creates=True)
        batch = in_copy(partial(_run_experiments, stage, checks.baseline, [experiment]))
        if isinstance(batch, Death):
            return self._give_up(sample, f"the process that created it {batch.why}")
        checks.usual = batch.reactions[0][0]
        return checks.usual.seconds

    def _key(self, sample: _Sample, probe: Probe) -> str:
        return f"{self.samples.index(sample)} {sample.checks.steps.experiment(probe)!r}"

    def _experiments(self, sample: _Sample, probes: Sequence[Probe]) -> Job | float:
        saved = [self.ledger.checkpoint.get(self._key(sample, probe)) for probe in probes]
        if not any(saved):
            return self._batch(sample, probes, self._stage(sample, creates=probes[0].creates))
        for probe, reactions in zip(probes, saved, strict=True):
            if reactions:
                self._learn(sample, probe, [Reaction.from_json(fields) for fields in reactions])
            else:
                sample.checks.queue.append(probe)
        self._note_if_done(sample)
        return 0.0

    def _note_if_done(self, sample: _Sample) -> None:
        if sample.options and not sample.checks.queue:
            self.on_workloads(sample.options.last())

    def _batch(self, sample: _Sample, probes: Sequence[Probe], stage: Stage) -> Job:
        checks, ledger = sample.checks, self.ledger

        def finish(batch: _Batch | Death) -> float:
            if isinstance(batch, Death) and not sample.is_watched:
                return self._give_up(sample, f"the process that watched it {batch.why}")
            if isinstance(batch, Death):
                ledger.lost.append(f"{probes[0]}: its process {batch.why}")
                checks.queue += probes[1:]
                return 0.0
            if batch.watched:
                checks.baseline, checks.base, calls = batch.watched
                ledger.note_calls(checks.baseline.title, self.stages.name, calls)
                checks.asks |= bool(calls)
                sample.is_watched = True
            if batch.loop:
                unchanged = Probe("there and back", (), 0)
                checks.suspicions.append(Suspicion("busy loop", "", unchanged, (), batch.loop))
                return self._give_up(sample, "the operator enters a busy loop without any change")
            for probe, reactions in zip(probes, batch.reactions, strict=False):
                ledger.checkpoint.save(
                    self._key(sample, probe), [one.as_json() for one in reactions]
                )
                self._learn(sample, probe, reactions)
            checks.queue += probes[len(batch.reactions) :]
            self._note_if_done(sample)
            seconds = sum(one.seconds for reactions in batch.reactions for one in reactions)
            return seconds + IDLE_S * bool(batch.watched)

        experiments = [checks.steps.experiment(probe) for probe in probes]
        # Half of the remaining time, so that its suspicions can still be confirmed.
        deadline = monotonic() + ledger.runner.left_s / 2
        run = partial(_run_experiments, stage, checks.baseline, experiments, deadline)
        name = f"the changes of the spec of {name_of(sample.subject.sample)}"
        name += f", which began with {probes[0].name}," if probes else ""
        return Job(name, partial(run, watches=not sample.is_watched), finish)

    def _learn(self, sample: _Sample, probe: Probe, reactions: Sequence[Reaction]) -> None:
        if sample.options:
            self.on_workloads(sample.options.after(probe, reactions))
        if sample.unjudged.intersection(probe.changes):
            sample.checks.baseline = sample.checks.baseline.after(reactions[0])
            return
        ledger, first = self.ledger, reactions[0]
        planned = sum(one.is_planned for one in sample.checks.queue)
        sample.checks.learn(probe, reactions)
        ledger.planned[PATTERN] += sum(one.is_planned for one in sample.checks.queue) - planned
        if not probe.creates and (first.effects or first.is_fatal) and not first.is_refused:
            ledger.cover(Coverage())
        if not probe.is_planned:
            return
        workload = f"{name_of(sample.subject.sample)}-{PATTERN}"
        if first.is_refused:
            ledger.planned[PATTERN] -= 1
            ledger.on_note(f"{workload}: {probe.victim or probe.change} (refused)")
            if not probe.change.edits[1:]:  # else its edits are tried one by one
                sample.refused.append(probe.name)
        else:
            ledger.tried.append(tried := Tried(workload, PATTERN, f"{probe} ({first.summary})"))
            ledger.on_tried(len(ledger.tried), tried)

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
            also = first.also
            # One line for each difference, so that many ways to one do not crowd out the others.
            known = (first.outcome.violations[0].text, *also)
            if suspicion.rule == "crashes" or not any(suspicion.text in line for line in known):
                also = (*also, f"{suspicion.description}: {suspicion.text}")[:_ALSO_MAX]
            self.ledger.findings[index] = attrs.evolve(
                first,
                count=first.count + 1,
                also=also,
                sightings=first.sightings | _sightings(sample, suspicion),
            )
        return None

    def _confirmation(self, sample: _Sample, suspicion: Suspicion) -> Job:
        probe, key = suspicion.probe, suspicion.cause
        steps, creates, creation_s = suspicion.steps, probe.creates, ceil(sample.full.setup_s)
        if not (creates or sample.settles):  # a scenario's setup has to settle
            delayed = (attrs.evolve(step, at_s=step.at_s + creation_s) for step in steps)
            creation = (step for step in sample.empty.script if isinstance(step, Apply))
            steps, creates = (*creation, *delayed), True
        last_s = max((step.at_s for step in steps), default=0)
        # Until the operator has created the first pods, nothing is unsettled.
        after_s = ceil(last_s) + (creation_s if suspicion.rule == "never up" else 5)
        goals = self._goals(suspicion, after_s, _CONFIRM_S + 2 * creation_s)
        scenario = sample.subject.scenario(probe.workload, steps, goals, creates=creates)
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

        run = partial(self._stage(sample, creates=creates).run, scenario)
        return Job(scenario.name, run, finish)

    def _goals(self, suspicion: Suspicion, after_s: int, within_s: int) -> list[Goal]:
        """Return the goals that a correct operator meets."""
        if suspicion.rule == "busy loop":  # an oracle reports it, so the run only has to last
            return [
                Eventually("the cluster settles", suspicion.expected, after=after_s + _CONFIRM_S)
            ]
        if suspicion.rule == "crashes":
            no_panic = Not(Logged(self.stages.name, PANIC.pattern))
            # The second goal keeps the run going until a crash loop has shown itself.
            later = Eventually("no later panic", no_panic, after=after_s + _CONFIRM_S)
            return [Always("no panic", no_panic), later]
        predicate = suspicion.expected
        if suspicion.wrongs:
            wrong = suspicion.wrongs[0]
            predicate = Has(*wrong.fact) if wrong.is_wanted else Not(Has(*wrong.fact))
        return [Eventually("the state follows the spec", predicate, within_s, after=after_s)]

    def _note_finding(self, sample: _Sample, suspicion: Suspicion, trial: Trial) -> None:
        violation = trial.outcome.violations[0]
        if violation.signature == BUSY_LOOP:  # also if it has begun too late for the experiment
            suspicion = attrs.evolve(suspicion, rule="busy loop", text=violation.text, wrongs=())
        elif suspicion.rule == "busy loop" or (violation.by == "program") > (
            suspicion.rule == "crashes"
        ):
            return  # its experiment has shown something else, so this run is another matter
        perturbed = Perturbed(PATTERN, suspicion.description, trial.outcome.scenario.plan)
        perturbed = attrs.evolve(
            perturbed, at_s=max((step.at_s for step in trial.outcome.scenario.script), default=0)
        )
        about = suspicion.wrongs[0].fact.title if suspicion.wrongs else ""
        evidence = attrs.evolve(evidence_of(perturbed, trial, sample.observed, about), usual=())
        text = _INTRODUCTIONS.get(suspicion.rule, "") + suspicion.text
        if (suspicion.rule, suspicion.probe.mode) == ("not applied", "in new part"):
            text = f"The change only has an effect if it comes with its part: {suspicion.text}"
        if suspicion.rule == "crashes":
            panics = (line for _, line in evidence.log if PANIC.search(line))
            text = f"{text}: {next(panics, violation.text)[:300]}"
        signature = f"{PATTERN}: {_HEADLINES[suspicion.rule]}"
        violation = attrs.evolve(violation, signature=signature, text=text)
        outcome = attrs.evolve(trial.outcome, violations=(violation,))
        cpu_s, sightings = self.ledger.spent_cpu_s, _sightings(sample, suspicion)
        finding = Found(perturbed, outcome, 1, evidence, cpu_s, sightings=sightings)
        self._confirmed[suspicion.cause] = len(self.ledger.findings)
        self.ledger.findings.append(finding)
        self.ledger.on_found(finding)
        self.ledger.is_stopped |= self.ledger.until(outcome)

    def why_untested(self) -> str:
        """Return why the changes have tested nothing, given that none has had an effect."""
        if any(tried.pattern == PATTERN for tried in self.ledger.tried):
            return "no change of the spec has had an effect"
        is_refused = any(one.refused for one in self.samples) and not self.ledger.planned[PATTERN]
        return "every change of the spec was refused" * is_refused

    def warnings(self) -> Iterator[str]:
        """Yield a sentence for each kind of change that could not be judged."""
        for sample in self.samples:
            name, checks = name_of(sample.subject.sample), sample.checks
            if left := [one.name for one in checks.queue if sample.unjudged & set(one.changes)]:
                yield (
                    f"{name}: no time was left to see whether these changes need workloads with "
                    f"faults: {listed(left, _NAMED_MAX)}"
                )
            if sample.refused:
                names = listed(list(dict.fromkeys(sample.refused)), _NAMED_MAX)
                yield f"{name}: these changes were refused, and do not count as runs: {names}"
            if fields := [edit.field for edit in checks.effects.without_effect()]:
                names = listed(fields, _NAMED_MAX)
                yield f"{name}: these fields had no effect on any object: {names}"
            wait = possible_wait(sample.observed)
            for has_control, reason in (
                (True, "no time was left to confirm what these changes suggest"),
                (False, f"these changes were not judged, as the operator {wait}"),
            ):
                changes = [
                    one.probe.name for one in checks.suspicions if one.has_control() == has_control
                ]
                if changes:
                    yield f"{name}: {reason}: {listed(changes, _NAMED_MAX)}"


def _sightings(sample: _Sample, suspicion: Suspicion) -> frozenset[Sighting]:
    """Return each wrong field of a suspicion; without any, the place of the crash or the change."""
    probe, (rule, key) = suspicion.probe, suspicion.cause
    change = probe.workload
    fields = [f"{wrong.fact.title} {wrong.fact.path}" for wrong in suspicion.wrongs]
    places = fields or [key if rule == "crashes" else change]
    workload = f"{name_of(sample.subject.sample)}-{change}"
    return frozenset(Sighting.of(workload, PATTERN, f"{rule}:", place) for place in places)


def _run_experiments(
    stage: Stage,
    baseline: Baseline,
    experiments: Sequence[Experiment],
    deadline: float = inf,
    *,
    watches: bool = False,
) -> _Batch:
    experimenter = Experimenter(stage, baseline)
    watched = (*experimenter.watch(), stage.observation.result().calls) if watches else None
    if experimenter.loop:
        return _Batch([], watched, experimenter.loop)
    return _Batch(experimenter.run(experiments, deadline), watched)
