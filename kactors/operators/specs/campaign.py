"""The part of a campaign that changes the specs of samples."""

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from functools import partial
from itertools import pairwise
from math import ceil, inf
from time import monotonic  # noqa: TID251 - the budget is real time, which no run sees
from typing import Final

import attrs

from kactors.api.meta import name_of, namespace_of
from kactors.console.plain_text import listed
from kactors.evidence.notice import Notice
from kactors.forks.forked_process import Death, in_copy
from kactors.node.runtime.access import SimulatedCall
from kactors.operators.inputs.workloads import Workload
from kactors.operators.results.findings import Tried
from kactors.operators.results.ledger import Ledger
from kactors.operators.runs.diagnosis import is_held_up, possible_wait, unfinished_state
from kactors.operators.runs.logs import readable, shape_of
from kactors.operators.runs.observation import Observed
from kactors.operators.runs.snapshots import Snapshot
from kactors.operators.runs.stage import Stage, Stages
from kactors.operators.specs.changes import SpecChange, spec_changes
from kactors.operators.specs.checks import SpecChecks
from kactors.operators.specs.confirmations import PATTERN, Confirmations
from kactors.operators.specs.option_workloads import OptionWorkloads
from kactors.operators.specs.order import DELAYS
from kactors.operators.specs.probes import Probe, Steps, Suspicion
from kactors.operators.specs.runs import IDLE_S, Baseline, Experiment, Experimenter, Reaction
from kactors.operators.specs.sample import Sample
from kactors.operators.specs.twin_samples import Twins
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.why.objects import thing
from kactors.search.runner import Job

__all__ = ["PATTERN", "SpecCampaign"]

_QUIET_S: Final = (4, 30)
_NAMED_MAX: Final = 8
_NOT_JUDGED: Final = {
    "not-tried": (
        "no time was left to see whether these changes need workloads with faults: {names}; "
        "raise --max-time"
    ),
    "refused": (
        "these changes were refused, and do not count as runs: {names}; check that the refusals "
        "are intended"
    ),
    "no-effect": (
        "these fields had no effect on any object: {names}; check that the operator implements them"
    ),
    "vanished": (
        "these were gone after a change was taken back, which is a bug unless they only serve "
        "the creation: {names}; check whether they should come back"
    ),
    "amended": (
        "the operator or a webhook has added to the spec, so it was not judged what stays of "
        "these changes: {names}; check by hand that they can be undone"
    ),
    "not-confirmed": (
        "no time was left to confirm what these changes suggest: {names}; raise --max-time"
    ),
    "waits": (
        "these changes were not judged, as the operator {wait}: {names}; supply what it lacks, "
        "for example with --images"
    ),
}


@attrs.frozen
class _Batch:
    """The results of one copy; the first one of a sample also has what it does without a change.

    Attributes:
        violation: the signature of a violation that has come without any change.
    """

    reactions: list[list[Reaction]]
    watched: tuple[Baseline, Snapshot, Sequence[SimulatedCall]] | None = None
    violation: str = ""


@attrs.define
class SpecCampaign:
    """Hands out the experiments of all samples, the most promising first.

    Attributes:
        on_workloads: gets the workloads with faults that follow from an experiment.
        effective: the number of changes that have had an effect; only these count as runs.
    """

    stages: Stages
    ledger: Ledger
    patterns: Collection[str]
    on_workloads: Callable[[Iterable[Workload]], None]
    samples: list[Sample] = attrs.Factory(list)
    effective: int = 0
    _twins: Twins = attrs.Factory(Twins)
    _confirmations: Confirmations = attrs.Factory(
        lambda self: Confirmations(self.stages, self.ledger), takes_self=True
    )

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
            subject.stored,
            thing("", namespace_of(sample), name_of(sample), sample),
            quiet_s=min(_QUIET_S[0] + max(0, reaction_s - 1) * 2, _QUIET_S[1]),
            start_s=ceil(max((later - at_s for at_s, later in pairwise(times)), default=0)) + 15,
            settles=settles,
            log_shapes=frozenset(shape_of(text) for _, text in readable(observed.log)),
        )
        steps = Steps(
            sample, subject.stored, subject.companions, subject.resource, ceil(full.setup_s)
        )
        state = unfinished_state(subject.stored)
        if state and settles and not observed.has_pods:
            message = (
                f"{baseline.title} keeps {state}, so the operator may not be done: check whether "
                "the sample needs something that is missing, such as a Secret, and give its "
                "manifest with --samples"
            )
            self.ledger.warn(Notice("sample-not-ready", message, sample=baseline.title))
        elif state and settles:
            message = (
                f"{baseline.title} still has {state} when its pods are ready, so the operator "
                "probably waits for something that simulated containers do not do: give their "
                "images or stubs with --images"
            )
            self.ledger.warn(Notice("sample-not-ready", message, sample=baseline.title))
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
        checks.plan(new, victims)
        self.ledger.planned[PATTERN] += len(checks.queue)
        options, unjudged = None, []
        if settles and set(self.patterns) != {PATTERN}:
            options = OptionWorkloads(subject, steps, full.setup_s)
            unjudged = [one for one in possible if one not in changes and options.is_candidate(one)]
            checks.queue += (Probe("there and back", (one,), one.priority) for one in unjudged)
            options.expect((*new, *unjudged))
        if checks.queue:
            self.ledger.on_note(f"{name_of(sample)}: {len(checks.queue)} changes of its spec")
            delay = DELAYS["each later sample"] * len(self.samples)
            context = (workload.scenario, full, delay, settles, options, set(unjudged))
            self.samples.append(Sample(subject, checks, observed, *context))
        return bool(checks.queue)

    def next_confirmation(self) -> Job | None:
        """Return a run that confirms a suspicion; None if there is none."""
        return next(filter(None, map(self._confirmations.next_job, self.samples)), None)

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

    def _give_up(self, sample: Sample, reason: str) -> float:
        name = name_of(sample.subject.sample)
        self.ledger.skip(
            name,
            "spec",
            f"the spec of {name} was not changed any further, because {reason}; correct that, "
            "and run the command again",
        )
        sample.checks.queue.clear()
        return 0.0

    def _first_experiments(self, sample: Sample, probes: Sequence[Probe]) -> Job | float:
        """Return the job that watches a sample, and then begins with the experiments."""
        try:
            stage = sample.stage(self.stages, creates=False)
        except InvalidScenario as problem:
            return self._give_up(sample, str(problem))
        if not stage.environment.is_up:
            return self._give_up(sample, stage.environment.violations[0].text)
        if any(self.ledger.checkpoint.get(self._key(sample, probe)) for probe in probes):
            sample.checks.queue += probes  # their results can only be judged afterwards
            probes = []
        sample.is_watched = False
        return self._batch(sample, probes, stage)

    def _create_as_usual(self, sample: Sample) -> float:
        checks = sample.checks
        experiment = checks.steps.experiment(Probe("created", (SpecChange(()),), 0))
        stage = sample.stage(self.stages, creates=True)
        batch = in_copy(partial(_run_experiments, stage, checks.baseline, [experiment]))
        if isinstance(batch, Death):
            return self._give_up(sample, f"the process that created it {batch.why}")
        if batch.violation:
            return self._give_up(sample, f"another cluster did not start ({batch.violation})")
        checks.usual = batch.reactions[0][0]
        return checks.usual.seconds

    def _key(self, sample: Sample, probe: Probe) -> str:
        experiment = sample.checks.steps.experiment(probe)
        return repr((self.samples.index(sample), sample.subject.sample, experiment))

    def _experiments(self, sample: Sample, probes: Sequence[Probe]) -> Job | float:
        saved = [self.ledger.checkpoint.get(self._key(sample, probe)) for probe in probes]
        if not any(saved):
            return self._batch(sample, probes, sample.stage(self.stages, creates=probes[0].creates))
        for probe, reactions in zip(probes, saved, strict=True):
            if reactions:
                self._learn(sample, probe, [Reaction.from_json(fields) for fields in reactions])
            else:
                sample.checks.queue.append(probe)
        return 0.0

    def _batch(self, sample: Sample, probes: Sequence[Probe], stage: Stage) -> Job:
        checks, ledger = sample.checks, self.ledger

        def finish(batch: _Batch | Death) -> float:
            if isinstance(batch, Death) and not sample.is_watched:
                return self._give_up(sample, f"the process that watched it {batch.why}")
            if isinstance(batch, Death):
                ledger.lose(probes[0], batch)
                checks.queue += probes[1:]
                return 0.0
            if batch.watched:
                checks.baseline, checks.base, calls = batch.watched
                ledger.note_calls(checks.baseline.title, self.stages.name, calls)
                checks.asks |= bool(calls)
                sample.is_watched = True
            if signature := batch.violation:
                unchanged = Probe("there and back", (), 0)
                checks.suspicions.append(Suspicion("violation", signature, unchanged, (), ""))
                return self._give_up(sample, f"its run fails without any change ({signature})")
            for probe, reactions in zip(probes, batch.reactions, strict=False):
                ledger.checkpoint.save(
                    self._key(sample, probe), [one.as_json() for one in reactions]
                )
                self._learn(sample, probe, reactions)
            checks.queue += probes[len(batch.reactions) :]
            seconds = sum(one.seconds for reactions in batch.reactions for one in reactions)
            return seconds + IDLE_S if batch.watched else seconds

        experiments = [checks.steps.experiment(probe) for probe in probes]
        # Half of the remaining time, so that its suspicions can still be confirmed.
        deadline = monotonic() + ledger.runner.left_s / 2
        run = partial(_run_experiments, stage, checks.baseline, experiments, deadline)
        name = f"the changes of the spec of {name_of(sample.subject.sample)}"
        name += f", which began with {probes[0].name}," if probes else ""
        return Job(name, partial(run, watches=not sample.is_watched), finish)

    def _learn(self, sample: Sample, probe: Probe, reactions: Sequence[Reaction]) -> None:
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
            self.effective += 1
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

    # -- results ---------------------------------------------------------------------------------

    @property
    def has_work(self) -> bool:
        """True if an experiment or a confirmation waits."""
        return any(
            sample.checks.queue or any(one.has_control() for one in sample.checks.suspicions)
            for sample in self.samples
        )

    def why_untested(self) -> str:
        """Return why the changes have tested nothing, given that none has had an effect."""
        if any(tried.pattern == PATTERN for tried in self.ledger.tried):
            return (
                "no change of the spec has had an effect: check that the operator reacts to "
                "updates of the sample, or give a sample with more fields with --samples"
            )
        refused = [change for sample in self.samples for change in sample.refused]
        if not refused or self.ledger.planned[PATTERN]:
            return ""
        return (
            f"every change of the spec was refused ({listed(refused, _NAMED_MAX)}): check that "
            "the CRD's validation rules and the webhooks allow updates, or give a sample with "
            "fields that may change with --samples"
        )

    def warnings(self) -> Iterator[Notice]:
        """Yield a sentence for each kind of change that could not be judged."""
        for sample in self.samples:
            name, checks = name_of(sample.subject.sample), sample.checks
            wait = possible_wait(sample.observed)
            suspected = [(one.probe.name, one.has_control()) for one in checks.suspicions]
            names_by_reason = {
                "not-tried": [
                    one.name for one in checks.queue if sample.unjudged & set(one.changes)
                ],
                "refused": sample.refused,
                "no-effect": [edit.field for edit in checks.effects.without_effect()],
                "vanished": list(checks.vanished),
                "amended": checks.amended,
                "not-confirmed": [change for change, is_judged in suspected if is_judged],
                "waits": [change for change, is_judged in suspected if not is_judged],
            }
            for reason, names in names_by_reason.items():
                if names:
                    why = _NOT_JUDGED[reason].format(wait=wait, names=listed(names, _NAMED_MAX))
                    text = f"{name}: {why}"
                    # kactors has made up the changes, but a wait keeps all of them from a verdict.
                    case = "" if reason == "waits" else "drawn"
                    yield Notice("change-not-judged", text, case=case, sample=name, reason=reason)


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
    if experimenter.violation:
        return _Batch([], watched, experimenter.violation)
    return _Batch(experimenter.run(experiments, deadline), watched)
