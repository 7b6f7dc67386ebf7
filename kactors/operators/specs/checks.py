"""Tests one sample with changes of its spec: chooses the experiments, and draws the conclusions.

Each change is made and taken back. Depending on the reaction, the resource is then also created
with the change, changed during its creation, or changed and changed back at once. A suspicion
becomes a finding only if an ordinary scenario with long timeouts shows it again.
"""

import json
from collections.abc import Callable, Sequence
from functools import partial
from typing import Final

import attrs

from kactors.operators.runs.snapshots import EXISTS, Fact, Mentioned, MoreThan, Snapshot
from kactors.operators.specs.changes import Edit, SpecChange
from kactors.operators.specs.order import DELAYS, URGENT, next_batch
from kactors.operators.specs.probes import Mode, Probe, Steps, Suspicion
from kactors.operators.specs.rules import (
    ACTIVE_KINDS,
    Rule,
    Wrong,
    arrived,
    by_area,
    controls,
    crash_at,
    has_control,
    is_effect,
    left_over,
    lost_readiness,
    markers_of,
    missed,
    missed_in_part,
    not_applied,
    vanished,
)
from kactors.operators.specs.runs import Baseline, Reaction
from kactors.operators.specs.silent_fields import Effects
from kactors.scenario.assertions.predicates import Predicate

#: Operators create these at once, but change them only when their database agrees.
_WORKLOAD_KINDS: Final = ("DaemonSet", "Deployment", "StatefulSet", "pod")


@attrs.define
class SpecChecks:
    """The experiments with one sample.

    Attributes:
        base: the facts after its creation.
        usual: its creation with another seed; None until that is needed.
        asks: whether the operator calls something that cannot answer here, even without a change.
        may_wait: whether it has pods or other resources, for which it may wait without any sign.
        vanished: the fields that were lost in a change, which the rules do not judge.
        amended: the changes after which a webhook or the operator has added to the spec.
        effects: what each edit has done.
        suspicions: those that have not been confirmed or dropped yet.
    """

    baseline: Baseline
    steps: Steps
    base: Snapshot = frozenset()
    usual: Reaction | None = None
    asks: bool = False
    may_wait: bool = True
    vanished: dict[str, None] = attrs.Factory(dict)
    amended: list[str] = attrs.Factory(list)
    queue: list[Probe] = attrs.Factory(list)
    suspicions: list[Suspicion] = attrs.Factory(list)
    effects: Effects = attrs.Factory(
        lambda self: Effects(self.steps.stored.get("spec") or {}), takes_self=True
    )
    _forward: dict[SpecChange, Reaction] = attrs.Factory(dict)
    _direct: dict[SpecChange, Reaction] = attrs.Factory(dict)
    _updated: set[str] = attrs.Factory(set)  # objects that have followed a change
    _restored: set[str] = attrs.Factory(set)  # and followed one back after pods were replaced
    _victims: set[str] = attrs.Factory(set)
    _corrections: int = 0
    _reported: set[Edit] = attrs.Factory(set)

    def plan(self, changes: Sequence[SpecChange], owned: Sequence[str]) -> None:
        """Queue changes, and the deletion of one of the operator's objects of each kind."""
        for change in changes:
            self.queue.append(Probe("there and back", (change,), change.priority, is_planned=True))
        for kind, title in {title.partition(" ")[0]: title for title in reversed(owned)}.items():
            if kind in {*ACTIVE_KINDS, "pod"}:
                self._victims.add(title)
                self.queue.append(Probe("deleted", (), DELAYS["deletion"], title, is_planned=True))

    def take(self) -> list[Probe]:
        """Remove and return the next experiments that can share a copy of the cluster."""
        self.queue.sort(key=lambda probe: probe.priority)
        probes = next_batch(self.queue, self._forward)
        self.queue = [probe for probe in self.queue if probe not in probes]
        if probes[0].creates and probes[1:]:
            changes = tuple(probe.change for probe in probes)
            return [Probe("created", changes, probes[0].priority)]
        return probes

    def _follow(
        self, cause: Probe, mode: Mode, change: SpecChange, reason: str, *, is_part: bool = False
    ) -> None:
        """Queue an experiment that follows from another; ``reason`` is a key of `DELAYS`."""
        self.queue.append(Probe(mode, (change,), cause.priority + DELAYS[reason], is_part=is_part))

    # -- conclusions -----------------------------------------------------------------------------

    def learn(self, probe: Probe, reactions: Sequence[Reaction]) -> None:
        """Draw the conclusions from an experiment: suspicions, and further experiments."""
        first, last = reactions[0], reactions[-1]
        if first.has_failed and probe.mode == "there and back" and len(probe.change.edits) > 1:
            # A refused change does not count as a run, so its edits do.
            self._split(probe, are_planned=probe.is_planned and first.is_refused)
        elif probe.changes[1:]:
            self._learn_shared_creation(probe, first)
        elif last.is_fatal:
            self.effects.fleeting.update(probe.change.edits)
            key, text = crash_at(last.crash) if last.crash else (last.violation, "")
            self._suspect("crashes" if last.crash else "violation", key, probe, reactions, text)
        elif first.refused:
            return
        elif probe.mode == "there and back":
            self._learn_change(probe, reactions)
            if not last.refused:
                self._learn_return(probe, reactions)
        elif probe.mode == "created":
            self._learn_creation(probe, first)
        elif probe.mode == "corrected":
            self._learn_correction(probe, reactions)
        elif probe.mode == "in new part":
            self._learn_change_in_part(probe, reactions)
        elif probe.mode == "deleted":
            self._learn_deletion(probe, first)
        elif not (first.objection or first.waiting):
            self._learn_hurried_change(probe, first)
        self._suspect_ignored_fields()

    def _split(self, probe: Probe, *, are_planned: bool = False) -> None:
        """Queue the edits of a change one by one, because one may have spoiled the others."""
        priority = probe.priority + DELAYS["edit of a failed change"]
        parts = (SpecChange((edit,), priority) for edit in probe.change.edits)
        self.queue += (
            Probe("there and back", (part,), priority, is_planned=are_planned) for part in parts
        )

    def _learn_change(self, probe: Probe, reactions: Sequence[Reaction]) -> None:
        change, forward = probe.change, reactions[0]
        self.baseline = self.baseline.after(forward)
        self._forward[change] = forward
        self._updated |= controls(change, forward.changed) - {self.baseline.title}
        effects = {edit: self._effects_of(edit, forward) for edit in change.edits}
        self.effects.patched |= {edit: facts for edit, facts in effects.items() if facts}
        silent = [edit for edit, facts in effects.items() if not facts]
        self.effects.fleeting.update(edit for edit in silent if is_effect(edit, forward.effects))
        sort = change.edits[0].sort
        if sort == "bad":
            # An operator that is held up may only read the field when it creates the pods.
            is_read = forward.changed or (self.asks and not change.edits[0].is_guess)
            if is_read and self.baseline.settles:
                self._corrections += 1
                priority = probe.priority + self._corrections * DELAYS["each correction"]
                priority += DELAYS["head start of corrections"]
                self.queue.append(Probe("corrected", (change,), priority))
            return
        absent = {edit.path for edit in silent if edit.is_guess}
        self.queue = [
            attrs.evolve(one, priority=one.priority + DELAYS["other value of a guessed field"])
            if one.changes and one.change.edits[0].path in absent
            else one
            for one in self.queue
        ]
        names_objects = not change.provides and any(edit.references for edit in change.edits)
        if names_objects and any(reaction.has_failed for reaction in reactions):
            provided = attrs.evolve(change, provides=True)
            self._follow(probe, "there and back", provided, "with placeholders")
        if forward.has_failed:
            return
        self.effects.unanswered += silent
        self._queue_other_ways(probe, forward, silent)

    def _queue_other_ways(self, probe: Probe, forward: Reaction, silent: Sequence[Edit]) -> None:
        """Queue further ways to the spec of a change; ``silent`` has its edits without effect."""
        change, sort = probe.change, probe.change.edits[0].sort
        if silent or not probe.is_part:
            is_ignored = sort != "text" and not all(edit.is_guess for edit in silent)
            is_promising = sort in {"switched", "removed"} or is_ignored
            reason = "promising creation" if is_promising else "other creation"
            reason = "creation with one edit" if probe.is_part else reason
            self._follow(probe, "created", change, reason)
        # The change has only shown how the objects of its part are created, not how they change.
        new_kinds = {fact.kind for fact in forward.added if fact.path == EXISTS}
        is_inside = any(edit.parents or edit.switches for edit in change.edits)
        if is_inside and new_kinds & ACTIVE_KINDS and not probe.is_part:
            self._follow(probe, "in new part", change, "in new part")
        # Operators that compare only some fields update all others together with one of these.
        parts = [SpecChange((edit,)) for edit in change.edits if edit not in silent]
        for part in parts if len(parts) > 1 else ():
            self._follow(probe, "there and back", part, "edit of an applied change", is_part=True)

    def _effects_of(self, edit: Edit, reaction: Reaction) -> list[Fact]:
        if edit.sort == "known":
            return [fact for fact in reaction.added if arrived(edit.markers, [fact])]
        return [fact for fact in reaction.changed if fact.title != self.baseline.title]

    def _learn_deletion(self, probe: Probe, reaction: Reaction) -> None:
        fact = Fact(probe.victim, EXISTS, "")
        if fact in reaction.removed:
            control = self._updated if reaction.asked or self.asks else None
            wrongs = [Wrong(fact, is_wanted=True)]
            if fact.kind != "pod":  # an operator may give a new pod another name
                self._suspect_facts("not recreated", probe, [reaction], wrongs, control)
        elif fact in self.base and fact.kind not in _WORKLOAD_KINDS:
            self._updated.add(probe.victim)  # the operator gets as far as this object

    def _learn_hurried_change(self, probe: Probe, reaction: Reaction) -> None:
        forward, asked = self._forward[probe.change], reaction.asked or self.asks
        if probe.mode == "at once":
            wrongs = left_over(probe.change, forward, reaction, asked=asked)
        else:
            direct = self._direct[probe.change]
            wrongs = missed(probe.change, forward, direct, reaction, asked=asked)
        rule: Rule = "stays" if probe.mode == "at once" else "not applied"
        self._suspect_facts(rule, probe, [reaction], wrongs, self._restored if asked else None)

    def _learn_change_in_part(self, probe: Probe, reactions: Sequence[Reaction]) -> None:
        change, steps = probe.change, reactions[:3]
        if len(steps) < 3 or any(one.has_failed for one in steps) or change.edits[0].may_stay:
            return
        asked = self.asks or any(one.asked for one in steps)
        lacking, stayed = missed_in_part(change, self._forward[change], steps, asked=asked)
        self._suspect_facts("not applied", probe, steps[:2], lacking)
        self._suspect_facts("stays", probe, steps, stayed)

    def _learn_correction(self, probe: Probe, reactions: Sequence[Reaction]) -> None:
        bad, corrected = reactions
        markers = markers_of(probe.change)
        is_stuck = bad.waiting and corrected.waiting and arrived(markers, bad.added)
        if not is_stuck or corrected.refused or corrected.objection:
            return
        kept = [
            Wrong(fact, is_wanted=False)
            for fact in sorted(corrected.added - self.base)
            if fact.is_of_pods and arrived(markers, [fact])
        ]
        if not kept:
            text = f"{corrected.waiting}, although the template is valid again"
            self._suspect("no recovery", "pods", probe, reactions, text)
            return
        # While no pod has started, a real database could not have answered either.
        may_wait = any(one.started_pods and (one.asked or self.asks) for one in reactions)
        control = self._restored if may_wait else None
        self._suspect_facts("no recovery", probe, reactions, kept[:1], control)

    def _learn_return(self, probe: Probe, reactions: Sequence[Reaction]) -> None:
        forward, back = reactions
        if back.spec != json.dumps(self.steps.stored.get("spec"), sort_keys=True):
            self.amended.append(probe.name)  # the additions rightly have effects
            return
        asked = self.asks or forward.asked or back.asked
        undone = {fact.part for fact in forward.changed - back.changed}
        if forward.moved_pods:
            self._restored |= controls(probe.change, forward.changed - back.changed)
        wrongs = left_over(probe.change, forward, back, asked=asked)
        self.vanished |= dict.fromkeys(vanished(forward, back))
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
        if not (asked or back.waiting):
            self._suspect_facts("no recovery", probe, reactions, lost_readiness(forward, back))
        if not (back.objection or back.waiting or probe.change.edits[0].may_stay):
            # Of all objects, operators hold back workloads until their database is well.
            got_far = any(part.endswith(" template") for part in undone)
            needs_control = asked and forward.moved_pods and not got_far
            self._suspect_facts(
                "stays", probe, reactions, wrongs, self._restored if needs_control else None
            )
            if forward.moved_pods and not (wrongs or forward.waiting or probe.is_part):
                self._follow(probe, "at once", probe.change, "taken back at once")

    def _learn_shared_creation(self, probe: Probe, direct: Reaction) -> None:
        assert self.usual is not None, "it is made before the first creation"
        changed = [fact for change in probe.changes for fact in self._forward[change].changed]
        asked, creations = self.asks or direct.asked, (self.usual, direct)
        wrongs = not_applied(probe.change, self.base, Reaction(changed, ()), creations, asked=asked)
        if not (direct.has_failed or wrongs):
            for change in probe.changes:
                self._note_creation(change, direct, probe.priority)
            return
        # It would be a waste to narrow down differences for which the operator cannot be blamed.
        facts = [wrong.fact for wrong in wrongs]
        is_judged = facts and (not asked or any(map(self._may_get_control, facts)))
        reason = (
            "half of a failed creation" if direct.has_failed else "half of an unjudged creation"
        )
        priority = max(probe.priority, 0) + DELAYS[reason]
        priority = URGENT if direct.is_fatal or (is_judged and not direct.has_failed) else priority
        middle = len(probe.changes) // 2
        parts = [probe.changes[:middle], probe.changes[middle:]]
        if traced := [change for change in probe.changes if arrived(markers_of(change), facts)]:
            others = tuple(change for change in probe.changes if change not in traced)
            parts = [(change,) for change in traced]
            if others:
                parts.append(others)
        self.queue += (Probe("created", part, priority, is_part=True) for part in parts)

    def _has_updated_anything(self) -> bool:
        """Return whether the operator follows changes at all; if not, it may be stuck unnoticed."""
        return bool(self._updated) or not self.may_wait

    def _may_get_control(self, fact: Fact) -> bool:
        is_deletable = fact.kind in ACTIVE_KINDS and fact.kind not in _WORKLOAD_KINDS
        return is_deletable or has_control("not applied", fact, self._updated)

    def _note_creation(self, change: SpecChange, direct: Reaction, priority: float) -> None:
        """Note which edits have had an effect on a creation that has shown nothing wrong."""
        forward, self._direct[change] = self._forward[change], direct
        for edit in change.edits:
            is_known = edit.sort == "known"
            # A value that the operator sets anyway cannot be traced.
            if self._effects_of(edit, forward) or (is_known and arrived(edit.markers, self.base)):
                continue
            if is_known and arrived(edit.markers, direct.added):
                self.effects.created.append(edit)
            elif is_known and arrived(edit.markers, direct.passing):
                self.effects.fleeting.add(edit)
            elif is_known or self._is_as_usual(direct):
                self.effects.ineffective.append(edit)
        if forward.changed:
            priority = max(priority, change.priority) + DELAYS["during creation"]
            self.queue.append(Probe("during creation", (change,), priority))

    def _is_as_usual(self, direct: Reaction) -> bool:
        """Return whether a creation has made the usual objects, apart from random values."""
        assert self.usual is not None, "it is made before the first creation"
        varying = {fact[:2] for fact in self.usual.added - self.base}
        lasting = {fact.title for fact in self.base}
        passing = (
            fact for fact in direct.passing ^ self.usual.passing if fact.title not in lasting
        )
        return all(fact[:2] in varying for fact in (*passing, *direct.added ^ self.usual.added))

    def _learn_creation(self, probe: Probe, direct: Reaction) -> None:
        assert self.usual is not None, "it is made before the first creation"
        change = probe.change
        forward, asked = self._forward[change], self.asks or direct.asked
        if direct.objection or self.usual.waiting:
            return
        if direct.waiting:
            has_run = forward.started_pods and not forward.was_brief
            is_plain = change.edits[0].sort in {"changed", "switched"}
            # While no pod has started, a real database could not have answered either.
            if has_run and is_plain and not (asked and direct.started_pods):
                text = f"{direct.waiting}, although the running resource accepts this change"
                self._suspect("never up", "", probe, [direct], text)
            return
        wrongs = not_applied(change, self.base, forward, (self.usual, direct), asked=asked)
        if not wrongs:
            self._note_creation(change, direct, probe.priority)
            return
        self.effects.created += (edit for edit in change.edits if self._effects_of(edit, direct))
        fixed = [marker for edit in change.edits if edit.may_stay for marker in edit.markers]
        changed = {fact.part for fact in forward.changed}
        is_blocked = not any(wrong.fact.part in changed for wrong in wrongs)
        facts = [wrong.fact for wrong in wrongs]
        if (
            is_blocked
            and change.edits[1:]
            and (not asked or any(map(self._may_get_control, facts)))
        ):
            self._split(probe)
        elif change.edits[1:] or not change.edits[0].may_stay:
            wrongs = [wrong for wrong in wrongs if not arrived(fixed, [wrong.fact])]
            control = self._updated if asked or forward.asked else None
            self._suspect_facts(
                "not applied", Probe("there and back", probe.changes, 0), [forward], wrongs, control
            )

    def _suspect_ignored_fields(self) -> None:
        for edit, witness in self.effects.ignored_fields(is_held_up=self.asks):
            self._suspect_ignored(edit, witness, Mentioned(edit.markers[0], self.baseline.title))
        for edit, witness, kind in self.effects.ignored_switches():
            count = sum((fact.kind, fact.path) == (kind, EXISTS) for fact in self.base)
            self._suspect_ignored(edit, witness, MoreThan(count, kind))

    def _suspect_ignored(self, edit: Edit, witness: Edit, expected: Predicate) -> None:
        if edit not in self._reported:
            self._reported.add(edit)
            probe = Probe("there and back", (SpecChange((edit,)),), 0)
            text = f"{edit.field} has no effect on any object, unlike {witness.field}"
            steps, key = (self.steps.patch(probe.change, 1),), type(expected).__name__
            self.suspicions.append(
                Suspicion("no effect", key, probe, steps, text, expected=expected)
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
            needed = attrs.evolve(probe.change, edits=tuple(edits))
            own = attrs.evolve(probe, changes=(needed,)) if edits else probe
            # An operator removes a StatefulSet only after its database has given up the data.
            holds_data = any(one.fact.kind == "StatefulSet" and not one.is_wanted for one in group)
            is_removal = fact.path == EXISTS and holds_data and self.asks
            is_judged: Callable[[], bool]
            is_judged = partial(has_control, rule, fact, set() if is_removal else control)
            if rule == "not applied" and control is None:
                is_judged = self._has_updated_anything
            is_open = rule == "not applied" and not is_judged() and self._may_get_control(fact)
            if is_open and fact.title not in self._victims:
                self._victims.add(fact.title)
                self.queue.append(Probe("deleted", (), URGENT, fact.title))
            steps, text = self.steps.script(own, reactions), "; ".join(map(str, group))
            key = "" if rule == "not recreated" else group[0].area
            self.suspicions.append(Suspicion(rule, key, own, steps, text, tuple(group), is_judged))
