"""The experiments with a sample's spec, their steps, and the suspicions that they raise."""

from collections.abc import Callable, Sequence
from itertools import pairwise
from typing import Final, Literal

import attrs

from kactors.api.meta import name_of, namespace_of
from kactors.api.objects import Object
from kactors.api.patch.merge_patch import apply_merge_patch, create_merge_patch
from kactors.api.registry import REGISTRY
from kactors.client.resources import MERGE_PATCH
from kactors.operators.inputs.provisions import keys_in, placeholder
from kactors.operators.runs.snapshots import Settled
from kactors.operators.specs.changes import SpecChange
from kactors.operators.specs.rules import Rule, Wrong
from kactors.operators.specs.runs import Experiment, Reaction
from kactors.scenario.assertions.predicates import Predicate
from kactors.scenario.script.steps import Apply, Delete, Patch, Step

Mode = Literal[
    "there and back", "at once", "in new part", "deleted", "created", "during creation", "corrected"
]

_AT_ONCE_S: Final = 0.3
_EARLY_S: Final = 2
#: The time in which the operator learns of placeholders, before a spec names them.
_PROVIDED_S: Final = 1
_MEANINGS: Final[dict[Mode, str]] = {
    "there and back": "{}, and then this is taken back",
    "at once": "{}, and this is taken back at once",
    "in new part": "an optional part is added, and only then {}",
    "created": "the resource is created, where {}",
    "during creation": "{} while the resource is being created",
    "corrected": "the resource is created, where {}, and then this is corrected",
    "deleted": "{} is deleted",
}


@attrs.frozen(eq=False)
class Probe:
    """An experiment that waits for its turn.

    Attributes:
        changes: usually one. Changes without any effect share one creation until it shows one.
        victim: the title of the object that is deleted, instead of a change.
        is_planned: whether it counts as a plan; experiments that follow from others do not.
        is_part: whether it narrows down an experiment with more edits or changes.
    """

    mode: Mode
    changes: tuple[SpecChange, ...]
    priority: float
    victim: str = ""
    is_planned: bool = False
    is_part: bool = False

    @property
    def change(self) -> SpecChange:
        """All changes as one."""
        edits = tuple(edit for change in self.changes for edit in change.edits)
        provides = any(change.provides for change in self.changes)
        return self.changes[0] if len(self.changes) == 1 else SpecChange(edits, 0, provides)

    @property
    def creates(self) -> bool:
        """True if the experiment begins without the resource."""
        return self.mode in {"created", "during creation", "corrected"}

    @property
    def name(self) -> str:
        """A short name for messages."""
        return self.victim or self.workload

    @property
    def workload(self) -> str:
        """The part of a workload's name that follows the sample's."""
        if self.changes:
            return self.change.name
        return "deleted" if self.victim else "unchanged"

    def __str__(self) -> str:
        return _MEANINGS[self.mode].format(self.victim or self.change)


@attrs.frozen
class Suspicion:
    """A violation of a rule that a short experiment has shown.

    Attributes:
        key: the place of a crash, or the part of the objects that is wrong.
        steps: the steps that should show it again, with their times.
        wrongs: the facts that are wrong; none if the operator crashes or the pods do not recover.
        has_control: whether the operator is known to do such work without its database.
        expected: what a correct operator brings about, if no single fact is wrong.
    """

    rule: Rule
    key: str
    probe: Probe
    steps: tuple[Step, ...]
    text: str
    wrongs: tuple[Wrong, ...] = ()
    has_control: Callable[[], bool] = lambda: True
    expected: Predicate = attrs.Factory(Settled)

    @property
    def cause(self) -> tuple[str, str]:
        """Equal for suspicions that are probably one bug."""
        # What is not removed shows both when a change is taken back and against a creation.
        stays = self.rule == "not applied" and not self.wrongs[0].is_wanted
        return "stays" if stays else self.rule, self.key

    @property
    def description(self) -> str:
        """The steps in words; an experiment may have gone wrong before its change is taken back."""
        if not self.steps:
            return "nothing is changed"
        patches = sum(isinstance(step, Patch) for step in self.steps)
        is_half = self.probe.mode == "there and back" and patches == 1
        return str(self.probe.change if is_half else self.probe)


@attrs.frozen
class Steps:
    """Makes the steps of experiments with one sample; for the attributes see `Subject`.

    Attributes:
        creation_s: the time that the sample's creation takes.
    """

    sample: Object
    stored: Object
    companions: tuple[Object, ...]
    resource: str
    creation_s: int

    def patch(self, change: SpecChange, at_s: float, *, back: bool = False) -> Patch:
        """Return the step that makes a change, or takes it back."""
        specs = [self.stored.get("spec") or {}]
        specs.insert(0 if back else 1, change.applied_to(specs[0]))
        return self._patch_between(specs[0], specs[1], at_s)

    def _patch_between(self, old: Object, new: Object, at_s: float = 0) -> Patch:
        has_spec = new or self.stored.get("spec") is not None  # an empty one would get defaults
        return Patch(
            name_of(self.stored),
            kind=self.resource,
            namespace=namespace_of(self.stored),
            patch={"spec": create_merge_patch(old, new) if has_spec else None},
            content_type=MERGE_PATCH,
            at_s=at_s,
        )

    def _creation(self, change: SpecChange) -> Apply:
        sample = self.sample
        if sample["apiVersion"] != self.stored["apiVersion"]:  # the changes are for this version
            sample = {**sample, **{key: self.stored.get(key) for key in ("apiVersion", "spec")}}
        spec = change.applied_to(self.stored.get("spec") or {})
        patch = create_merge_patch(self.stored.get("spec") or {}, spec)
        # Whole fields, because the sample may lack defaults that a changed part requires.
        changed = {key: spec.get(key) for key in patch}
        without = apply_merge_patch(sample, {"spec": dict.fromkeys(changed)})
        return Apply((*self.companions, apply_merge_patch(without, {"spec": changed})), at_s=0)

    def experiment(self, probe: Probe) -> Experiment:
        """Return the steps of a probe."""
        experiment, change = self._without_placeholders(probe), probe.change
        names = dict.fromkeys(name for edit in change.edits for name in edit.references)
        if not (change.provides and names):
            return experiment
        keys = (*names, *keys_in(self.stored.get("spec")))
        objects = [
            placeholder(kind, namespace_of(self.stored), name, keys)
            for name in names
            for kind in ("Secret", "ConfigMap")
        ]
        first, *later = experiment.steps
        delayed = (attrs.evolve(step, at_s=step.at_s + _PROVIDED_S) for step in first)
        return attrs.evolve(experiment, steps=((Apply(objects, at_s=0), *delayed), *later))

    def _without_placeholders(self, probe: Probe) -> Experiment:
        change = probe.change
        if probe.mode == "deleted":
            return Experiment(((self._deletion(probe.victim, 0),),))
        if probe.mode == "there and back":
            steps = ((self.patch(change, 0),), (self.patch(change, 0, back=True),))
            return Experiment(steps, is_bad=change.edits[0].sort == "bad")
        if probe.mode == "at once":
            return Experiment(((self.patch(change, 0), self.patch(change, _AT_ONCE_S, back=True)),))
        if probe.mode == "in new part":
            spec = self.stored.get("spec") or {}
            with_part = change.applied_to(spec, only_parts=True)
            specs = (spec, with_part, change.applied_to(spec), with_part, spec)
            return Experiment(tuple((self._patch_between(*pair),) for pair in pairwise(specs)))
        creation: tuple[Step, ...] = (self._creation(change),)
        if probe.mode == "corrected":
            correction = (self.patch(change, 0, back=True),)
            return Experiment((creation, correction), is_bad=True, returns=False)
        if probe.mode == "during creation":
            creation = (self._creation(SpecChange(())), self.patch(change, _EARLY_S))
        return Experiment((creation,), least_s=self.creation_s, returns=False)

    def _deletion(self, title: str, at_s: float) -> Delete:
        kind, _, key = title.partition(" ")
        namespace, _, name = key.rpartition("/")
        plural = REGISTRY.by_name(kind.lower()).plural
        return Delete(name, kind=plural, namespace=namespace or "default", at_s=at_s)

    def script(self, probe: Probe, reactions: Sequence[Reaction]) -> tuple[Step, ...]:
        """Return the steps of an experiment at the times at which they were taken."""
        steps, begin_s = list[Step](), 1
        for group, reaction in zip(self.experiment(probe).steps, reactions, strict=False):
            steps += (attrs.evolve(step, at_s=begin_s + step.at_s) for step in group)
            begin_s += reaction.seconds + 2
        return tuple(steps)
