"""Workloads for the options of a sample that matter to faults, chosen by their effects.

`named_fields` knows a switch by its name. But a port or a whole section may also switch a part of
the application, which only an experiment with the spec shows.
"""

import re
from collections.abc import Iterable, Iterator, Sequence
from typing import Final

import attrs

from kactors.api.meta import name_of, namespace_of
from kactors.operators.inputs.field_values import FieldPath
from kactors.operators.inputs.named_fields import changes_of
from kactors.operators.inputs.workloads import Subject, Workload
from kactors.operators.runs.snapshots import EXISTS, Snapshot
from kactors.operators.specs.changes import SpecChange
from kactors.operators.specs.probes import Probe, Steps
from kactors.operators.specs.runs import Reaction
from kactors.scenario.script.steps import Apply, Delete, Step

#: The ends of the names of these workloads.
_NAMES: Final = ("off-and-on", "on-off-and-on", "switched-on", "recreate")
_DELETION: Final = re.compile(
    r"(?i)delete|deletion|finaliz|retain|retention|reclaim|clean.?up|keep|preserve|purge|wipe|orphan|prune"
    r"|destroy|terminationPolicy|owner"
)
#: A part of a name that may be a number, a hash or a marker.
_VARYING: Final = re.compile(r"[a-z]*\d[a-z\d]*")
_OTHER_SWITCHES: Final = "switches"


@attrs.define
class OptionWorkloads:
    """Derives workloads with faults from the experiments with one sample.

    Attributes:
        gap_s: the time between two steps.
    """

    subject: Subject
    steps: Steps
    gap_s: float
    _parts: set[frozenset[str]] = attrs.Factory(set)
    _switches: dict[FieldPath, SpecChange] = attrs.Factory(dict)
    _awaited: set[SpecChange] = attrs.Factory(set)

    def expect(self, changes: Iterable[SpecChange]) -> None:
        """Note the changes that will be made."""
        self._awaited.update(filter(_is_switch, changes))

    def is_candidate(self, change: SpecChange) -> bool:
        """Return whether a change is worth an experiment, because it may yield a workload."""
        stems = [_stem(change)]
        if _is_switch(change):
            stems.append(_OTHER_SWITCHES)
        names = (f"{stem}-{name}" for stem in stems for name in _NAMES)
        return change.edits[0].sort not in {"bad", "known"} and any(
            map(self.subject.is_wanted, names)
        )

    def after(self, probe: Probe, reactions: Sequence[Reaction]) -> Iterator[Workload]:
        """Yield the workloads for a change that was made and taken back."""
        if probe.mode != "there and back":
            return
        if reactions[1:] and not reactions[0].has_failed:
            yield from self._of_change(probe, *reactions)
        self._awaited.discard(probe.change)
        if self._switches and not self._awaited:
            # Switches may only be read at the deletion, which is too costly to try for each.
            edits = tuple(change.edits[0] for change in self._switches.values())
            self._switches = {}
            yield from self._recreation(_OTHER_SWITCHES, SpecChange(edits))

    def _of_change(self, probe: Probe, forward: Reaction, back: Reaction) -> Iterator[Workload]:
        change = probe.change
        if part := _objects_in(forward.changed):
            yield from self._switching(probe, part, forward, back)
        if change.edits[0].sort in {"bad", "known", "text"}:
            return
        if _DELETION.search(change.edits[0].field):
            yield from self._recreation(_stem(change), change)
        elif _is_switch(change) and not (part or forward.moved_pods or change.provides):
            self._switches.setdefault(change.edits[0].path, change)

    def _switching(
        self, probe: Probe, part: frozenset[str], forward: Reaction, back: Reaction
    ) -> Iterator[Workload]:
        """Yield a workload for a part, unless another field switches the same objects."""
        on, off = self.steps.experiment(probe).steps
        # Each workload ends with the part switched on, because it may rightly leave objects behind.
        if not _objects_in(forward.added):
            name, groups = "off-and-on", [on, off]
        elif _objects_in(forward.added & back.added):  # they have stayed
            name, groups = "switched-on", [on]
        else:
            name, groups = "on-off-and-on", [on, off, on]
        name, path = f"{_stem(probe.change)}-{name}", ("spec", *probe.change.edits[0].path)
        if part in self._parts or not self.subject.is_wanted(name):
            return
        self._parts.add(part)
        if all(named.path != path for named in changes_of(self.subject.stored)):
            yield attrs.evolve(self._workload(name, groups), undoes=True)

    def _recreation(self, stem: str, change: SpecChange) -> Iterator[Workload]:
        if not self.subject.is_wanted(name := f"{stem}-recreate"):
            return
        sample, stored = self.subject.sample, self.subject.stored
        spec = change.applied_to(stored.get("spec") or {})
        on, _ = self.steps.experiment(Probe("there and back", (change,), 0)).steps
        kind, namespace = self.subject.resource, namespace_of(sample)
        deletion = Delete(name_of(sample), kind=kind, namespace=namespace, at_s=0)
        creation = Apply({**sample, "apiVersion": stored["apiVersion"], "spec": spec}, at_s=0)
        workload = self._workload(name, [on, [deletion], [creation]])
        yield attrs.evolve(workload, since_s=workload.since_s + self.gap_s, is_variant=True)

    def _workload(self, name: str, groups: Sequence[Sequence[Step]]) -> Workload:
        steps = [
            attrs.evolve(step, at_s=1 + number * self.gap_s + step.at_s)
            for number, group in enumerate(groups)
            for step in group
        ]
        scenario = self.subject.scenario(name, steps, creates=False)
        return Workload(scenario, since_s=1, known=self.subject.created)


def _stem(change: SpecChange) -> str:
    return change.name.rpartition("-")[0]


def _is_switch(change: SpecChange) -> bool:
    """Return whether a change turns a boolean, or chooses another member of an enum."""
    edit = change.edits[0]
    is_choice = edit.sort == "changed" and isinstance(edit.value, str) and edit.value.isalpha()
    return edit.sort == "switched" or is_choice


def _objects_in(facts: Snapshot) -> frozenset[str]:
    """Return the objects that facts say exist, other than pods."""
    existing = (fact for fact in facts if fact.path == EXISTS and fact.kind != "pod")
    return frozenset(_VARYING.sub("*", fact.title) for fact in existing)
