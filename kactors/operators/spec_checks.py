"""Tests one sample with changes of its spec: chooses the experiments, and draws the conclusions.

Each change is made and taken back. Depending on the reaction, the resource is then also created
with the change, changed during its creation, or changed and changed back at once. A suspicion
becomes a finding only if an ordinary scenario with long timeouts shows it again.
"""

import json
import re
from collections.abc import Iterator, Sequence
from functools import partial
from typing import Final

import attrs

from kactors.operators.snapshots import EXISTS, Fact, Snapshot
from kactors.operators.spec_changes import Edit, SpecChange, value_at
from kactors.operators.spec_probes import Probe, Steps, Suspicion
from kactors.operators.spec_rules import (
    ACTIVE_KINDS,
    Rule,
    Wrong,
    arrived,
    by_area,
    left_over,
    missed,
    not_applied,
)
from kactors.operators.spec_runs import Baseline, Reaction
from kactors.scenario.manifest_files import leaves_of

#: The experiments that share one copy of the cluster, and the changes that share one creation.
_BATCH: Final = 12
#: Fields whose name alone says that they belong into a pod or its metadata.
_PLAIN_NAMES: Final = frozenset((
    "affinity", "annotations", "env", "imagePullSecrets", "labels", "nodeSelector",
    "podAnnotations", "podLabels", "podSecurityContext", "priorityClassName", "resources",
    "securityContext", "tolerations", "topologySpreadConstraints",
))  # fmt: skip


@attrs.define
class SpecChecks:
    """The experiments with one sample.

    Attributes:
        base: the facts after its creation.
        usual: its creation with another seed; None until that is needed.
        asks: whether the operator calls something that cannot answer here, even without a change.
        suspicions: those that have not been confirmed or dropped yet.
    """

    baseline: Baseline
    steps: Steps
    base: Snapshot = frozenset()
    usual: Reaction | None = None
    asks: bool = False
    queue: list[Probe] = attrs.Factory(list)
    suspicions: list[Suspicion] = attrs.Factory(list)
    _forward: dict[SpecChange, Reaction] = attrs.Factory(dict)
    _direct: dict[SpecChange, Reaction] = attrs.Factory(dict)
    _updated: set[str] = attrs.Factory(set)  # objects that have followed a change
    _restored: set[str] = attrs.Factory(set)  # and followed one back after pods were replaced
    _effective: list[Edit] = attrs.Factory(list)
    _ineffective: list[Edit] = attrs.Factory(list)
    _reported: set[Edit] = attrs.Factory(set)

    def plan(self, changes: Sequence[SpecChange], owned: Sequence[str]) -> None:
        """Queue changes, and the deletion of one of the operator's objects of each kind."""
        for change in changes:
            self.queue.append(Probe("there and back", (change,), change.priority, is_planned=True))
        for kind, title in {title.partition(" ")[0]: title for title in reversed(owned)}.items():
            if kind in ACTIVE_KINDS:
                self.queue.append(Probe("deleted", (), 1.5, title, is_planned=True))

    def take(self) -> list[Probe]:
        """Remove and return the next experiments that can share a copy of the cluster."""
        self.queue.sort(key=lambda probe: probe.priority)
        first = self.queue[0]
        if first.creates:
            alike = [probe for probe in self.queue if self._may_share(probe, first)][:_BATCH]
            probes = alike or [first]
        else:
            near = (probe for probe in self.queue if probe.priority <= first.priority + 0.5)
            probes = [probe for probe in near if not probe.creates][:_BATCH]
        self.queue = [probe for probe in self.queue if probe not in probes]
        if first.creates and probes[1:]:
            changes = tuple(probe.change for probe in probes)
            return [Probe("created", changes, first.priority)]
        return probes

    @staticmethod
    def parts_of(probes: Sequence[Probe]) -> list[Probe]:
        """Return the probes that `take` has joined, to put them back."""
        return [
            attrs.evolve(probe, changes=(change,)) for probe in probes for change in probe.changes
        ]

    def _may_share(self, *probes: Probe) -> bool:
        return all(
            probe.mode == "created"
            and len(probe.changes) == 1
            and probe.priority >= 0  # the parts of a split creation are not joined again
            and not self._forward[probe.change].changed
            and probe.change.edits[0].sort in {"changed", "switched", "text"}
            for probe in probes
        )

    # -- conclusions -----------------------------------------------------------------------------

    def learn(self, probe: Probe, reactions: Sequence[Reaction]) -> None:
        """Draw the conclusions from an experiment: suspicions, and further experiments."""
        first, last = reactions[0], reactions[-1]
        failed = first.refused or first.crash or first.waiting or first.objection
        if failed and probe.mode == "there and back" and len(probe.change.edits) > 1:
            self._split(probe)
        elif probe.changes[1:]:
            self._learn_shared_creation(probe, first)
        elif last.crash:
            text = f"The operator crashes ({last.crash})"
            # Several lines of one function usually lack the same check.
            self._suspect("crashes", re.sub(r":\d+ ", " ", last.crash), probe, reactions, text)
        elif first.refused:
            return
        elif probe.mode == "there and back":
            self._learn_change(probe, first)
            if not last.refused:
                self._learn_return(probe, reactions)
        elif probe.mode == "created":
            self._learn_creation(probe, first)
            self._suspect_ignored_fields()
        elif probe.mode == "deleted":
            fact = Fact(probe.victim, EXISTS, "")
            if fact in first.removed:
                control = self._updated if first.asked or self.asks else None
                wrongs = [Wrong(fact, is_wanted=True)]
                self._suspect_facts("not recreated", probe, reactions, wrongs, control)
        elif not (first.objection or first.waiting):
            forward, asked = self._forward[probe.change], first.asked or self.asks
            if probe.mode == "at once":
                wrongs = left_over(probe.change, forward, first, asked=asked)
            else:
                wrongs = missed(
                    probe.change, forward, self._direct[probe.change], first, asked=asked
                )
            rule: Rule = "stays" if probe.mode == "at once" else "not applied"
            self._suspect_facts(rule, probe, reactions, wrongs, self._restored if asked else None)

    def _split(self, probe: Probe) -> None:
        """Queue the edits of a change one by one, because one may have spoiled the others."""
        parts = (SpecChange((edit,), probe.priority + 0.3) for edit in probe.change.edits)
        self.queue += (Probe("there and back", (part,), part.priority) for part in parts)

    def _learn_change(self, probe: Probe, forward: Reaction) -> None:
        change = probe.change
        self._forward[change] = forward
        self._updated |= {fact.part for fact in forward.changed} - {self.baseline.title}
        silent = [edit for edit in change.edits if not self._has_effect(edit, forward)]
        self._effective += (edit for edit in change.edits if edit not in silent)
        sort = change.edits[0].sort
        if sort != "bad" and not (forward.objection or forward.waiting):
            is_promising = sort in {"switched", "removed"} or (silent and sort != "text")
            priority = probe.priority + (0.3 if is_promising else 1.2)
            self.queue.append(Probe("created", (change,), priority))

    def _has_effect(self, edit: Edit, reaction: Reaction) -> bool:
        if edit.sort == "known":
            return arrived(edit.markers, reaction.added)
        return any(fact.title != self.baseline.title for fact in reaction.changed)

    def _learn_return(self, probe: Probe, reactions: Sequence[Reaction]) -> None:
        forward, back = reactions
        if back.spec != json.dumps(self.steps.stored.get("spec"), sort_keys=True):
            return  # a webhook or the operator has added to the spec, which rightly has effects
        asked = self.asks or forward.asked or back.asked
        undone = {fact.part for fact in forward.changed - back.changed}
        if forward.moved_pods:
            self._restored |= undone
        wrongs = left_over(probe.change, forward, back, asked=asked)
        if forward.waiting and back.waiting:
            kept = [wrong for wrong in wrongs if wrong.fact.part not in undone]
            if kept:
                self._suspect_facts(
                    "no recovery", probe, reactions, kept[:1], self._restored if asked else None
                )
            elif not (wrongs or back.objection) and probe.change.edits[0].sort == "bad":
                text = f"{back.waiting}, although the template is valid again"
                self._suspect("no recovery", "pods", probe, reactions, text)
            return
        failed = [
            fact
            for fact in sorted(forward.removed & back.removed)
            if fact.path.startswith("status.")
        ]
        if failed and forward.objection and not (asked or back.waiting):
            self._suspect_facts("no recovery", probe, reactions, [Wrong(failed[0], is_wanted=True)])
        if not (back.objection or back.waiting or probe.change.edits[0].may_stay):
            # Of all objects, operators hold back workloads until their database is well.
            got_far = any(part.endswith(" template") for part in undone)
            needs_control = asked and forward.moved_pods and not got_far
            self._suspect_facts(
                "stays", probe, reactions, wrongs, self._restored if needs_control else None
            )
            if forward.moved_pods and not wrongs and not forward.waiting:
                self.queue.append(Probe("at once", probe.changes, probe.priority + 2.5))

    def _learn_shared_creation(self, probe: Probe, direct: Reaction) -> None:
        assert self.usual is not None, "it is made before the first creation"
        has_failed = direct.refused or direct.crash or direct.waiting or direct.objection
        if has_failed or not_applied(
            probe.change, self.base, Reaction((), ()), (self.usual, direct), asked=False
        ):
            middle = len(probe.changes) // 2
            halves = (probe.changes[:middle], probe.changes[middle:])
            self.queue += (Probe("created", half, -1) for half in halves)
        elif self._is_as_usual(direct):
            self._ineffective += probe.change.edits

    def _is_as_usual(self, direct: Reaction) -> bool:
        """Return whether a creation has made the usual objects, apart from random values."""
        assert self.usual is not None, "it is made before the first creation"
        varying = {fact[:2] for fact in self.usual.added - self.base}
        return all(fact[:2] in varying for fact in direct.added ^ self.usual.added)

    def _learn_creation(self, probe: Probe, direct: Reaction) -> None:
        assert self.usual is not None, "it is made before the first creation"
        change = probe.change
        forward, asked = self._forward[change], self.asks or direct.asked
        self._direct[change] = direct
        if direct.objection or direct.waiting or self.usual.waiting:
            return
        for edit in change.edits:
            # A value that the operator sets anyway cannot be traced.
            is_traceable = edit.sort != "known" or not arrived(edit.markers, self.base)
            if is_traceable and not self._has_effect(edit, forward):
                is_known = edit.sort == "known"
                is_silent = (
                    not arrived(edit.markers, direct.added)
                    if is_known
                    else self._is_as_usual(direct)
                )
                (self._ineffective if is_silent else self._effective).append(edit)
        wrongs = not_applied(change, self.base, forward, (self.usual, direct), asked=asked)
        fixed = [marker for edit in change.edits if edit.may_stay for marker in edit.markers]
        changed = {fact.part for fact in forward.changed}
        is_blocked = wrongs and not any(wrong.fact.part in changed for wrong in wrongs)
        if is_blocked and change.edits[1:]:
            self._split(probe)
        elif change.edits[1:] or not change.edits[0].may_stay:
            wrongs = [wrong for wrong in wrongs if not arrived(fixed, [wrong.fact])]
            control = self._updated if asked or forward.asked else None
            self._suspect_facts(
                "not applied", Probe("there and back", probe.changes, 0), [forward], wrongs, control
            )
        if forward.changed and not wrongs:
            self.queue.append(Probe("during creation", probe.changes, probe.priority + 1.5))

    def without_effect(self) -> list[Edit]:
        """Return the edits that have changed nothing, neither in a creation nor later."""
        effective = {edit.path for edit in self._effective}
        return [
            edit
            for edit in self._ineffective
            if edit.path not in effective and not edit.may_stay
            if edit.sort not in {"added", "empty", "removed"}
        ]

    def _suspect_ignored_fields(self) -> None:
        """Raise a suspicion for each field without effect whose neighbours show that it needs one.

        Many fields only matter to the database or to a backup, so the lack of an effect alone
        proves nothing.
        """
        for edit in self.without_effect():
            if edit not in self._reported and (witness := next(self._witnesses(edit), None)):
                self._reported.add(edit)
                probe = Probe("there and back", (SpecChange((edit,)),), 0)
                text = f"{edit.field} has no effect on any object, unlike {witness.field}"
                steps = (self.steps.patch(probe.change, 1),)
                self.suspicions.append(
                    Suspicion("no effect", "", probe, steps, text, subject=self.baseline.title)
                )

    def _witnesses(self, edit: Edit) -> Iterator[Edit]:
        """Yield the effective edits of a neighbour of a field, or of the same field elsewhere."""
        path, spec = edit.path, self.steps.stored.get("spec")
        # An operator that is held up may not have come to the object that the field is for.
        if self.asks or edit.sort != "known" or not edit.markers:
            return
        # A more specific field of the same name may rightly override this one.
        if any(
            other[-1] == path[-1] and other != path
            for other, _ in leaves_of(value_at(spec, path[:-1]))
        ):
            return
        if path[-1] in _PLAIN_NAMES or self._has_twin(edit):
            yield from (
                other
                for other in self._effective
                if other.sort == "known" and other.path[:-1] == path[:-1]
                if _is_metadata(other) <= _is_metadata(edit)  # labels arrive without any pod
            )

    def _has_twin(self, edit: Edit) -> bool:
        """Return whether the same field has an effect in an equal part beside this one."""
        path = edit.path
        return any(
            other.path[:-2] == path[:-2] and other.path[-1] == path[-1] and other.path != path
            for other in self._effective
        )

    def _suspect(
        self, rule: Rule, key: str, probe: Probe, reactions: Sequence[Reaction], text: str
    ) -> None:
        self.suspicions.append(
            Suspicion(rule, key, probe, self.steps.script(probe, reactions), text)
        )

    def _suspect_facts(
        self,
        rule: Rule,
        probe: Probe,
        reactions: Sequence[Reaction],
        wrongs: Sequence[Wrong],
        control: set[str] | None = None,
    ) -> None:
        """Raise suspicions for wrong facts.

        Args:
            control: if the operator may be waiting for its database, the objects that it has
                changed in such a situation. A suspicion about another object has to wait.
        """
        for group in by_area(wrongs):
            fact = group[0].fact
            # The change that is reported has only the edit that is needed.
            edits = [edit for edit in probe.change.edits if arrived(edit.markers, [fact])][:1]
            own = attrs.evolve(probe, changes=(SpecChange(tuple(edits)),)) if edits else probe

            has_control = partial(_has_control, rule, fact, control)
            steps, text = self.steps.script(own, reactions), "; ".join(map(str, group))
            key = "" if rule == "not recreated" else group[0].area
            self.suspicions.append(
                Suspicion(rule, key, own, steps, text, tuple(group), has_control)
            )


def _has_control(rule: Rule, fact: Fact, changed: set[str] | None) -> bool:
    """Return whether the operator has done work like that which a wrong fact lacks."""
    if changed is None or fact.part in changed:
        return True
    if fact.kind == "PersistentVolumeClaim":  # nothing else changes one
        return any(part.endswith(" template") for part in changed)
    return fact.path == EXISTS and rule != "not recreated" and bool(changed)


def _is_metadata(edit: Edit) -> bool:
    return str(edit.path[-1]).lower().endswith(("labels", "annotations"))
