"""Takes steps in a started cluster, and records how the operator reacts to each.

These runs only raise suspicions, so they are as short as possible: a step ends when the cluster is
quiet, and the next experiment follows in the same copy if the last one has left no trace. That
saves repeating the executable's past. `spec_checks` confirms a suspicion with an ordinary scenario.
"""

import json
import re
from collections.abc import Iterable, Sequence
from typing import Any, Final

import attrs

from kactors.api.meta import name_of, namespace_of
from kactors.api.objects import Object, field
from kactors.operators.logs import PANIC, is_error, panic_place, readable, shape_of
from kactors.operators.snapshots import Fact, Snapshot, Snapshots, unready_pods
from kactors.operators.stage import Stage
from kactors.scenario.runner.ground_truth import Change
from kactors.scenario.script.steps import Step

#: Operators often look again after half a minute.
_PATIENCE_S: Final = 35
_STEP_MAX_S: Final = 300
#: A pod that no node can take does not get better by waiting.
_HOPELESS_S: Final = 8
#: Words with which an operator declines a change on purpose.
_DECLINES: Final = re.compile(
    r"(?i)not (supported|allowed|permitted)|unsupported|ignoring|can(no|')t|immutable|invalid"
)
#: Errors that are not the operator's decision: races, its own requests that were refused, and
#: calls without an answer, which are counted separately.
_ACCIDENTS: Final = re.compile(
    r'has been modified|already exists|" is invalid: |Forbidden: updates|Precondition failed'
    r"|dial tcp|connection refused|\bEOF\b|i/o timeout|no such host|executable file not found"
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
        waiting: what has not settled, such as a pod that is pending.
        objection: the log line, Event or status with which the operator has declined the change.
        asked: whether the operator has called something that cannot answer here.
        moved_pods: whether a pod was created or deleted, or a template has changed.
        spec: the resource's spec as it is stored, in JSON.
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

    @property
    def changed(self) -> Snapshot:
        """The facts that were added or removed."""
        return self.added | self.removed

    @property
    def summary(self) -> str:
        """The reaction in a few words."""
        if self.refused or self.crash:
            return "refused" if self.refused else "the operator crashes"
        kinds = sorted({fact.kind for fact in self.changed if not fact.path.startswith("status.")})
        effect = f"changes {', '.join(kinds)}" if kinds else "no effect"
        return (
            effect + ", declined" * bool(self.objection) + ", does not settle" * bool(self.waiting)
        )

    def as_json(self) -> dict[str, Any]:
        """Return the form in which a campaign is saved for ``--resume``."""
        fields = attrs.asdict(self, recurse=False)
        return {**fields, "added": sorted(self.added), "removed": sorted(self.removed)}

    @classmethod
    def from_json(cls, fields: dict[str, Any]) -> "Reaction":
        """Return a reaction from the result of `as_json`."""
        facts = {name: [Fact(*fact) for fact in fields[name]] for name in ("added", "removed")}
        return cls(**{**fields, **facts})


@attrs.frozen
class Baseline:
    """What an operator does without any change.

    Attributes:
        title: the kind and name of the resource that is changed.
        quiet_s: the time without changes after which the operator counts as done.
        start_s: the longest time in which nothing changes while a pod starts.
        log_shapes: the lines that it prints and the Events that it records anyway; see `shape_of`.
        drifting: the objects and paths whose values change by themselves.
        status: the resource's status after its creation.
    """

    sample: Object
    title: str
    quiet_s: int
    start_s: int
    log_shapes: frozenset[str] = frozenset()
    drifting: frozenset[tuple[str, str]] = frozenset()
    status: Any = None

    @property
    def always_declines(self) -> bool:
        """True if the usual status already has words with which changes are declined."""
        return bool(_DECLINES.search(json.dumps(self.status)))


class Experimenter:
    """Runs experiments; this uses up the cluster, so create it in a copy of the process."""

    def __init__(self, stage: Stage, baseline: Baseline) -> None:
        self._stage = stage
        self._environment = environment = stage.environment
        self._baseline = baseline
        self._snapshots = Snapshots(environment.truth, baseline.title)
        self._pod_changes = self._pod_moves = 0
        self._resource: Object = {}
        self._warning = ""
        environment.truth.on_change.append(self._on_change)

    def _on_change(self, change: Change) -> None:
        sample, after = self._baseline.sample, change.after or {}
        if change.resource == "pods":
            self._pod_changes += 1
            self._pod_moves += change.before is None or change.after is None
        elif change.resource == "events":
            about = after.get("involvedObject") or {}
            if after.get("type") == "Warning" and about.get("kind") == sample["kind"]:
                self._warning = str(after.get("message"))
        elif (after.get("kind"), change.namespace, change.name) == (
            sample["kind"],
            namespace_of(sample),
            name_of(sample),
        ):
            self._resource = after

    def snapshot(self) -> Snapshot:
        """Return the present facts, without those that change by themselves."""
        drifting, facts = self._baseline.drifting, self._snapshots.take()
        return frozenset(fact for fact in facts if fact[:2] not in drifting) if drifting else facts

    def run(self, experiments: Sequence[Experiment]) -> list[list[Reaction]]:
        """Return the reactions to the experiments, up to the first that leaves a trace."""
        results = []
        with self._stage.observation.output_kept():
            for experiment in experiments:
                results.append(reactions := self._run_one(experiment))
                last = reactions[-1]
                if last.changed or last.crash or last.waiting or (last.refused and reactions[1:]):
                    break
        return results

    def _run_one(self, experiment: Experiment) -> list[Reaction]:
        before, reactions = self.snapshot(), list[Reaction]()
        for steps in experiment.steps:
            is_last = len(reactions) + 1 == len(experiment.steps)
            returns = is_last and experiment.returns
            reaction = self._react(steps, before, experiment, returns=returns)
            reactions.append(reaction)
            if reaction.crash or reaction.refused:
                break
        return reactions

    def _react(
        self, steps: Sequence[Step], before: Snapshot, experiment: Experiment, *, returns: bool
    ) -> Reaction:
        environment, observation = self._environment, self._stage.observation
        began_s, calls, moves = environment.clock.now_s, observation.calls_made(), self._pod_moves
        done, exits, self._warning = len(environment.timeline.steps), environment.programs.ends, ""
        environment.admin.start([attrs.evolve(step, may_fail=True) for step in steps])
        seconds, waiting = self._wait(before, experiment, returns=returns)
        log = observation.lines_since(began_s)
        crash = ""
        if environment.programs.ends > exits or any(PANIC.search(text) for _, text in log):
            crash = panic_place(log) or "it ends"
        after = self.snapshot()
        problems = (step.problem for step in environment.timeline.steps[done:] if not step.done)
        return Reaction(
            after - before,
            before - after,
            seconds,
            next(problems, ""),
            crash,
            waiting,
            self._objection(log),
            observation.calls_made() > calls,
            self._pod_moves > moves or any(fact.part != fact.title for fact in after ^ before),
            json.dumps(self._resource.get("spec"), sort_keys=True),
        )

    def _wait(self, before: Snapshot, experiment: Experiment, *, returns: bool) -> tuple[int, str]:
        """Run until the cluster is quiet; return the time and what has not settled."""
        environment, baseline = self._environment, self._baseline
        exits, waiting = environment.programs.ends, ""
        state, quiet_s, seconds = (self.snapshot(), self._pod_changes), 0, 0
        while seconds < _STEP_MAX_S and not environment.ends and environment.programs.ends == exits:
            view = environment.second()
            seconds += 1
            earlier, state = state, (self.snapshot(), self._pod_changes)
            quiet_s = quiet_s + 1 if state == earlier and not environment.admin.pending else 0
            if quiet_s < baseline.quiet_s or seconds < experiment.least_s:
                continue
            waiting = next(unready_pods(view), "")
            needed_s = _PATIENCE_S if returns and state[0] != before else 0
            if waiting:
                is_expected = experiment.is_bad and not returns and self._has_unplaced_pod()
                needed_s = _HOPELESS_S if is_expected else max(_PATIENCE_S, baseline.start_s)
            if quiet_s >= needed_s:
                break
        return seconds, waiting

    def _has_unplaced_pod(self) -> bool:
        pods = self._environment.truth.objects("pods").values()
        return any(not field(pod, "spec", "nodeName") for pod in pods)

    def _objection(self, log: Sequence[tuple[float, str]]) -> str:
        """Return the words with which the operator has declined a change, if it has."""
        usual = self._baseline.log_shapes
        texts = [
            text
            for _, text in readable(log)
            if (is_error(text) or _DECLINES.search(text)) and shape_of(text) not in usual
            if not _ACCIDENTS.search(text)
        ]
        status = json.dumps(self._resource.get("status"))
        texts += [self._warning] * (shape_of(self._warning) not in usual)
        texts += [status] * bool(_DECLINES.search(status) and not self._baseline.always_declines)
        return next(filter(None, texts), "")[-300:]
