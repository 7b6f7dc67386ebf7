"""Takes steps in a started cluster, and records how the operator reacts to each.

These runs only raise suspicions, so they are as short as possible: a step ends when the cluster is
quiet, and the next experiment follows in the same copy unless the last one has left a trace that
could affect it. That saves repeating the executable's past. `spec_confirmations` confirms a
suspicion with an ordinary scenario.
"""

import json
import re
from collections.abc import Iterable, Sequence
from math import inf
from time import monotonic  # noqa: TID251 - only decides how many experiments share a copy
from typing import Any, Final

import attrs

from kactors.api.meta import is_true, name_of, namespace_of
from kactors.api.objects import Object, field
from kactors.operators.runs.logs import (
    PANIC,
    failed_handlers,
    is_error,
    panic_place,
    readable,
    shape_of,
)
from kactors.operators.runs.snapshots import EXISTS, Fact, Snapshot, Snapshots, unready_pods
from kactors.operators.runs.stage import Stage
from kactors.scenario.oracles.busy_loops import BUSY_LOOP
from kactors.scenario.runner.ground_truth import Change
from kactors.scenario.script.steps import Step

#: Operators often look again after half a minute.
_PATIENCE_S: Final = 35
_STEP_MAX_S: Final = 300
#: A pod that no node can take does not get better by waiting.
_HOPELESS_S: Final = 8
#: The time for which a sample is watched without any change, to learn what changes by itself.
IDLE_S: Final = 65
#: A copy returns after this virtual time, so that its suspicions are confirmed soon.
_COPY_MAX_S: Final = 700
#: The longest time that an operator gets for its first reaction, until it has shown a few.
_SILENCE_S: Final = 25
_DELAYS_MIN: Final = 3
#: The rolling updates that have to show that an operator does not wait for them.
_ROLLS_MIN: Final = 2
#: The fields of a `Reaction` that have facts.
_SNAPSHOTS: Final = ("added", "removed", "passing")
#: Words with which an operator declines a change on purpose.
_DECLINES: Final = re.compile(
    r"(?i)not (supported|allowed|permitted)|unsupported|ignoring|can(no|')t|immutable|invalid"
)
#: Errors that are not the operator's decision: races, its own requests that were refused, and
#: calls without an answer, which are counted separately.
_ACCIDENTS: Final = re.compile(
    r'has been modified|already exists|" is invalid: |Forbidden: updates|Precondition failed'
    r"|dial tcp|connection refused|\bEOF\b|i/o timeout|no such host|executable file not found"
    r"|command terminated with exit code|deadline exceeded|(?i:waiting for|not ready)"
)


@attrs.frozen
class Experiment:
    """Steps that are taken one after the other.

    Attributes:
        steps: groups of steps; each group begins when the cluster is quiet after the one before.
        least_s: the least time that each group gets.
        is_bad: whether pods are expected not to start after the first group.
        returns: whether the last group should lead back to the state before the first.
    """

    steps: tuple[tuple[Step, ...], ...]
    least_s: int = 0
    is_bad: bool = False
    returns: bool = True


def _as_snapshot(facts: Iterable[Fact]) -> Snapshot:
    return frozenset(facts)


@attrs.frozen
class Reaction:
    """The state after a group of steps, compared with that before the experiment.

    Attributes:
        seconds: the time until the cluster was quiet.
        refused: the error with which the API server or a webhook has refused a step.
        crash: the place or the text of the operator's crash.
        violation: the signature of the violation that has ended the run, such as a busy loop.
        waiting: what has not settled, such as a pod that is pending.
        objection: the log line, Event or status with which the operator has declined the change.
        asked: whether the operator has called something that cannot answer here.
        moved_pods: whether a pod was created or deleted, or a template has changed.
        spec: the resource's spec as it is stored, in JSON.
        started_pods: whether a pod has become ready.
        delay_s: the time from the step to the first change that does not merely follow from the
            start of pods; 0 if there was none.
        written_s: the time of the last such change.
        was_brief: whether the step has ended while its rolling update was still under way.
        passing: the facts that the operator's writes have added or removed only for a while, such
            as those of a Job that has ended.
    """

    added: Snapshot = attrs.field(converter=_as_snapshot)
    removed: Snapshot = attrs.field(converter=_as_snapshot)
    seconds: int = 0
    refused: str = ""
    crash: str = ""
    waiting: str = ""
    objection: str = ""
    asked: bool = False
    moved_pods: bool = False
    spec: str = ""
    started_pods: bool = False
    delay_s: int = 0
    written_s: int = 0
    was_brief: bool = False
    violation: str = ""
    passing: Snapshot = attrs.field(default=frozenset(), converter=_as_snapshot)

    @property
    def changed(self) -> Snapshot:
        """The facts that were added or removed."""
        return self.added | self.removed

    @property
    def has_failed(self) -> bool:
        """True if the step was refused or declined, or if the operator or its pods have failed."""
        return bool(self.refused or self.is_fatal or self.waiting or self.objection)

    @property
    def is_fatal(self) -> bool:
        """True if the operator has crashed, or a violation has ended the run."""
        return bool(self.crash or self.violation)

    @property
    def is_refused(self) -> bool:
        """True if the step was refused, and not just because it has made a webhook crash."""
        return bool(self.refused) and not self.is_fatal

    @property
    def effects(self) -> Snapshot:
        """The facts that have changed, for good or for a while."""
        return self.changed | self.passing

    @property
    def only_rolls(self) -> bool:
        """True if pod templates have changed, but not the number of pods or of other objects."""
        facts = [fact for fact in self.changed if not fact.follows]
        return any(fact.part != fact.title for fact in facts) and not any(
            fact.path in {EXISTS, "spec.replicas"} for fact in facts
        )

    @property
    def summary(self) -> str:
        """The reaction in a few words."""
        if self.violation == BUSY_LOOP:
            return "the operator enters a busy loop"
        if self.is_fatal:
            return "the operator crashes" if self.crash else self.violation
        if self.refused:
            return "refused"
        kinds = sorted({fact.kind for fact in self.effects if not fact.path.startswith("status.")})
        effect = f"changes {', '.join(kinds)}" if kinds else "no effect"
        if self.objection:
            effect += ", declined"
        if self.waiting:
            effect += ", does not settle"
        return effect

    def as_json(self) -> dict[str, Any]:
        """Return the form in which a campaign is saved for ``--resume``."""
        fields = attrs.asdict(self, recurse=False)
        return fields | {name: sorted(fields[name]) for name in _SNAPSHOTS}

    @classmethod
    def from_json(cls, fields: dict[str, Any]) -> "Reaction":
        """Return a reaction from the result of `as_json`."""
        facts = {name: [Fact(*fact) for fact in fields.get(name, ())] for name in _SNAPSHOTS}
        return cls(**{**fields, **facts})


@attrs.frozen
class Baseline:
    """What an operator does without any change.

    Attributes:
        sample: the resource that is changed, as it is stored after its creation.
        title: its kind and name.
        quiet_s: the time without changes after which the operator counts as done.
        start_s: the longest time in which nothing changes while a pod starts.
        log_shapes: the lines that it prints and the Events that it records anyway; see `shape_of`.
        drifting: the objects and paths whose values change by themselves.
        rewritten: those that the operator writes anyway, even if only for a moment.
        settles: whether the sample's pods become ready. If not, they are ignored: the operator
            may replace them again and again.
        delays: the times that its first reactions to changes have taken so far.
        late_rolls: for each rolling update so far, whether the operator has gone on writing in it.
    """

    sample: Object
    title: str
    quiet_s: int
    start_s: int
    log_shapes: frozenset[str] = frozenset()
    drifting: frozenset[tuple[str, str]] = frozenset()
    settles: bool = True
    delays: tuple[int, ...] = ()
    late_rolls: tuple[bool, ...] = ()
    rewritten: frozenset[tuple[str, str]] = frozenset()

    def patience_s(self, *, has_reacted: bool) -> int:
        """Return the time without changes after which a step is over.

        An operator reacts late if it polls, or if a call to its database blocks it for a while.
        """
        if not has_reacted and len(self.delays) < _DELAYS_MIN:
            return max(self.quiet_s, _SILENCE_S)
        return self.quiet_s + min(2 * (max(self.delays, default=1) - 1), _SILENCE_S)

    @property
    def is_prompt(self) -> bool:
        """True if the operator applies changes at once, and leaves rolling updates to Kubernetes.

        Such a change is taken back while its first pod is replaced, which saves most of its cost.
        """
        return len(self.late_rolls) >= _ROLLS_MIN and not any(self.late_rolls)

    def after(self, reaction: Reaction) -> "Baseline":
        """Return the baseline with what a reaction shows about the operator's timing."""
        if reaction.has_failed or not reaction.delay_s:
            return self
        learned = attrs.evolve(self, delays=(*self.delays, reaction.delay_s))
        if reaction.was_brief or not reaction.only_rolls:
            return learned
        is_late = reaction.written_s > learned.patience_s(has_reacted=True)
        return attrs.evolve(learned, late_rolls=(*self.late_rolls, is_late))


class Experimenter:
    """Runs experiments; this uses up the cluster, so create it in a copy of the process."""

    def __init__(self, stage: Stage, baseline: Baseline) -> None:
        self._stage = stage
        self._environment = environment = stage.environment
        self._baseline = baseline
        self._snapshots = Snapshots(environment.truth, baseline.title)
        self._pod_changes = self._pod_moves = self._pod_starts = 0
        self._resource = baseline.sample  # a patch that changes nothing is not stored
        self._original: Object = {}  # the resource before its first change in this copy
        self._warning = ""
        self._written: set[Fact] = set()  # in the present step
        environment.truth.on_change.append(self._on_change)

    def _on_change(self, change: Change) -> None:
        sample, after = self._baseline.sample, change.after or {}
        if self._stage.observation.has_caused(change):
            self._written |= self._snapshots.changed_by(change)
        if change.resource == "pods":
            self._pod_changes += self._baseline.settles
            self._pod_moves += change.before is None or change.after is None
            self._pod_starts += is_true(after, "Ready") > is_true(change.before or {}, "Ready")
        elif change.resource == "events":
            about = after.get("involvedObject") or {}
            if after.get("type") == "Warning" and about.get("kind") == sample["kind"]:
                self._warning = str(after.get("message"))
        elif (after.get("kind"), change.namespace, change.name) == (
            sample["kind"],
            namespace_of(sample),
            name_of(sample),
        ):
            self._resource, self._original = after, self._original or change.before or {}

    @property
    def violation(self) -> str:
        """The signature of the violation that has ended the run; empty if there is none."""
        return next((one.signature for one in self._environment.violations), "")

    def snapshot(self) -> Snapshot:
        """Return the present facts, without those that change by themselves."""
        drifting, facts = self._baseline.drifting, self._snapshots.take()
        if not self._baseline.settles:
            facts = frozenset(fact for fact in facts if fact.kind != "pod" and not fact.follows)
        return frozenset(fact for fact in facts if fact[:2] not in drifting) if drifting else facts

    def watch(self) -> tuple[Baseline, Snapshot]:
        """Do nothing for a while; return what that has shown, and the facts that have stayed."""
        environment, baseline = self._environment, self._baseline
        base, drifting = self._snapshots.take(), set[tuple[str, str]]()
        with self._stage.observation.output_kept():
            for _ in range(IDLE_S):
                view = environment.second()
                drifting.update(fact[:2] for fact in self._snapshots.take() ^ base)
                if self.violation:
                    break
        texts = [text for _, text in readable(self._stage.observation.lines_since(-inf))]
        texts += (str(event.get("message")) for event in view.truth.objects("events").values())
        self._baseline = attrs.evolve(
            baseline,
            drifting=frozenset(drifting),
            rewritten=frozenset((*drifting, *(fact[:2] for fact in self._written))),
            log_shapes=baseline.log_shapes | set(map(shape_of, texts)),
        )
        return self._baseline, self.snapshot()

    def run(self, experiments: Sequence[Experiment], deadline: float = inf) -> list[list[Reaction]]:
        """Return the reactions to the experiments, up to the first that spoils the cluster.

        Args:
            deadline: the real time after which only the first experiment may begin.
        """
        results: list[list[Reaction]] = []
        until_s = self._environment.clock.now_s + _COPY_MAX_S
        with self._stage.observation.output_kept():
            for experiment in experiments:
                began_s = self._environment.clock.now_s
                results.append(reactions := self._run_one(experiment))
                if failed_handlers(self._stage.observation.lines_since(began_s)):
                    break  # the operator ignores the next changes until it retries
                last = reactions[-1]
                is_spoiled = last.is_fatal or last.waiting or (last.refused and reactions[1:])
                spec = self._resource.get("spec")
                is_amended = self._original and self._original.get("spec") != spec
                is_late = self._environment.clock.now_s > until_s or monotonic() > deadline
                if is_spoiled or is_amended or is_late or not all(map(_is_inert, last.changed)):
                    break
        return results

    def _run_one(self, experiment: Experiment) -> list[Reaction]:
        before, reactions = self.snapshot(), list[Reaction]()
        for steps in experiment.steps:
            is_last = len(reactions) + 1 == len(experiment.steps)
            reaction = self._react(steps, before, experiment, is_last=is_last)
            reactions.append(reaction)
            if experiment.returns and len(reactions) == 1 and not is_last:
                self._baseline = self._baseline.after(reaction)
            if reaction.is_fatal or reaction.refused:
                break
        return reactions

    def _react(
        self, steps: Sequence[Step], before: Snapshot, experiment: Experiment, *, is_last: bool
    ) -> Reaction:
        environment, observation = self._environment, self._stage.observation
        began_s, calls = environment.clock.now_s, observation.calls_made()
        moves, starts = self._pod_moves, self._pod_starts
        done, exits, self._warning = len(environment.timeline.steps), environment.programs.ends, ""
        self._written.clear()
        environment.admin.start([attrs.evolve(step, may_fail=True) for step in steps])
        reaction = self._wait(before, experiment, is_last=is_last)
        log = observation.lines_since(began_s)
        crash = ""
        if environment.programs.ends > exits or any(PANIC.search(text) for _, text in log):
            crash = panic_place(log) or "it ends"
        problems = (step.problem for step in environment.timeline.steps[done:] if not step.done)
        has_new_template = any(fact.part != fact.title for fact in reaction.changed)
        asked = observation.calls_made() > calls
        return attrs.evolve(
            reaction,
            refused=next(problems, ""),
            crash=crash,
            violation=self.violation,
            passing=frozenset(
                fact
                for fact in self._written - reaction.changed
                if fact[:2] not in self._baseline.rewritten and fact.title != self._baseline.title
            ),
            objection=self._objection(log, only_explicit=asked and has_new_template),
            asked=asked,
            moved_pods=self._pod_moves > moves or has_new_template,
            spec=json.dumps(self._resource.get("spec"), sort_keys=True),
            started_pods=self._pod_starts > starts,
        )

    def _wait(self, before: Snapshot, experiment: Experiment, *, is_last: bool) -> Reaction:
        """Run until the cluster is quiet; return the new state, and what has not settled."""
        environment, baseline = self._environment, self._baseline
        exits, waiting = environment.programs.ends, ""
        is_bad = experiment.is_bad and not is_last
        may_be_brief = baseline.is_prompt and experiment.returns and not (is_last or is_bad)
        facts, pod_changes = self.snapshot(), self._pod_changes
        seen = {facts}  # some operators alternate between two states for ever
        # After a change without effect, there is nothing to wait for when it is taken back.
        is_idle = is_last and len(experiment.steps) > 1 and facts == before
        seconds = changed_s = written_s = stepped_s = delay_s = 0
        while seconds < _STEP_MAX_S and not environment.ends and environment.programs.ends == exits:
            view = environment.second()
            seconds += 1
            earlier, facts = facts, self.snapshot()
            news = facts ^ earlier if facts not in seen else ()
            seen.add(facts)
            if environment.admin.pending:
                changed_s = written_s = stepped_s = seconds
            elif not all(fact.follows for fact in news):
                changed_s = written_s = seconds
                delay_s = delay_s or seconds - stepped_s
            elif news or self._pod_changes != pod_changes:
                changed_s = seconds
            pod_changes = self._pod_changes
            if environment.busy_loops and environment.busy_loops.waits():
                changed_s = written_s = seconds
            quiet_s = baseline.patience_s(has_reacted=bool(delay_s) or is_idle)
            if may_be_brief and seconds - written_s >= quiet_s:
                reaction = Reaction(facts - before, before - facts, seconds, delay_s=delay_s)
                if reaction.only_rolls:
                    return attrs.evolve(reaction, was_brief=True)
                may_be_brief = False
            if seconds - changed_s < quiet_s or seconds < experiment.least_s:
                continue
            needed_s = _PATIENCE_S if is_last and experiment.returns and facts != before else 0
            waiting = next(unready_pods(view), "") if baseline.settles else ""
            if waiting:
                is_expected = is_bad and self._has_unplaced_pod()
                needed_s = _HOPELESS_S if is_expected else max(_PATIENCE_S, baseline.start_s)
            if seconds - changed_s >= needed_s:
                break
        reaction = Reaction(facts - before, before - facts, seconds, waiting=waiting)
        return attrs.evolve(reaction, delay_s=delay_s, written_s=written_s)

    def _has_unplaced_pod(self) -> bool:
        pods = self._environment.truth.objects("pods").values()
        return any(not field(pod, "spec", "nodeName") for pod in pods)

    def _objection(self, log: Sequence[tuple[float, str]], *, only_explicit: bool) -> str:
        """Return the words with which the operator has declined a change, if it has.

        Args:
            only_explicit: whether other errors do not count. An operator that has changed a pod
                template often goes on to call its database, and fails there.
        """
        usual = self._baseline.log_shapes
        texts = [
            text
            for _, text in readable(log)
            if _DECLINES.search(text) or (is_error(text) and not only_explicit)
            if shape_of(text) not in usual and not _ACCIDENTS.search(text)
        ]
        before, status = (
            json.dumps(obj.get("status")) for obj in (self._baseline.sample, self._resource)
        )
        is_meant = not only_explicit or bool(_DECLINES.search(self._warning))
        if is_meant and shape_of(self._warning) not in usual:
            texts.append(self._warning)
        if _DECLINES.search(status) and not _DECLINES.search(before):
            texts.append(status)
        return self._environment.redactor.mask(next(filter(None, texts), ""))[-300:]


def _is_inert(fact: Fact) -> bool:
    """Return whether a fact that an experiment has left behind cannot affect the next ones."""
    return fact.kind == "PersistentVolumeClaim" or "metadata.annotations." in fact.path
