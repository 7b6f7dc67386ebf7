"""The rules by which an operator's reactions to changes of a spec are judged.

The state must depend on the spec alone, not on the way to it. So a change that is taken back leaves
no trace, and a change leads to the same state as creating the resource with it. Operators rightly
remember some things, such as the first members of a cluster, so a difference only counts if it can
be traced to the change, or if it is in a part that has no memory, such as a Service's ports.

Source: Acto (SOSP 2023), section 5.3: the consistency oracle and the differential oracles.
"""

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from typing import Final, Literal

import attrs

from kactors.operators.runs.diagnosis import UNFINISHED
from kactors.operators.runs.snapshots import EXISTS, Fact, Snapshot
from kactors.operators.specs.changes import Edit, SpecChange
from kactors.operators.specs.runs import Reaction

Rule = Literal[
    "crashes",
    "busy loop",
    "stays",
    "not applied",
    "no effect",
    "no recovery",
    "not recreated",
    "never up",
    "violation",
]

#: Objects that go on doing something if they are left behind. Secrets, ConfigMaps and PVCs are
#: often kept on purpose.
ACTIVE_KINDS: Final = frozenset((
    "CronJob", "DaemonSet", "Deployment", "HorizontalPodAutoscaler", "Ingress", "NetworkPolicy",
    "PodDisruptionBudget", "Service", "StatefulSet",
))  # fmt: skip
_CLAIM: Final = "PersistentVolumeClaim"
#: Fields that Kubernetes does not let an operator change, and ports that the cluster assigns.
_IMMUTABLE: Final = re.compile(
    r"spec\.(volumeClaimTemplates|podManagementPolicy|serviceName|selector\.match|ipFamil)"
)
#: Parts of objects in which operators keep state, versions and checksums.
_MAY_REMEMBER: Final = re.compile(r"labels\.|annotations\.|\.env\[|\.args\[|\.command\[|nodePort$")
#: Changes that operators make only when their database agrees.
_NEEDS_DATABASE: Final = re.compile(r"spec\.replicas$|\.image$|updateStrategy|spec\.selector")
_STATES: Final = ("status.phase", "status.state")
_HEALTHY: Final = ("status.conditions.Available", "status.conditions.Ready")
_NAMES: Final = re.compile(r"\[[^\]]*\]|probe\d{4}")
#: A list with all that follows it in a path. Containers have many fields, so these count singly.
_LIST: Final = re.compile(r"(?i)(?<!containers)\[.*|(containers\[[^\]]*\]\.\w+).*")
#: A creation that has made less than this share of the usual facts has stopped halfway.
_COMPLETE: Final = 0.7


@attrs.frozen
class Wrong:
    """A fact that should hold and does not, or the other way round."""

    fact: Fact
    is_wanted: bool

    @property
    def area(self) -> str:
        """The kind and the part of the object; one mistake usually affects all fields of one."""
        path = self.fact.path
        part = "" if path == EXISTS else "metadata" if "metadata." in path else "content"
        return f"{self.fact.kind} {part}"

    def __str__(self) -> str:
        fact = self.fact
        if fact.path == EXISTS:
            return f"{fact.title} {'is missing' if self.is_wanted else 'still exists'}"
        return f"{fact.title} {'lacks' if self.is_wanted else 'still has'} {fact.text}"


def crash_at(place: str) -> tuple[str, str]:
    """Return the key and the text of a crash; lines of one function usually lack the same check."""
    return re.sub(r":\d+ ", " ", place), f"The operator crashes ({place})"


def markers_of(change: SpecChange) -> list[str]:
    """Return the markers of all edits of a change."""
    return [marker for edit in change.edits for marker in edit.markers]


def _is_telling(wrong: Wrong, markers: Sequence[str], *, asked: bool) -> bool:
    """Return whether a difference cannot be explained by something that operators rightly do."""
    fact = wrong.fact
    if fact.kind == _CLAIM:
        return wrong.is_wanted and fact.path == "spec.resources.requests.storage"
    if fact.kind == "Job" or fact.path.startswith("status.") or _IMMUTABLE.match(fact.path):
        return False
    if asked and (fact.kind == "pod" or _NEEDS_DATABASE.search(fact.path)):
        return False
    if fact.path == EXISTS:
        return fact.kind in ACTIVE_KINDS or any(marker in fact.title for marker in markers)
    if any(map(fact.mentions, markers)):
        return True
    return fact.kind in ACTIVE_KINDS and not _MAY_REMEMBER.search(fact.path)


def _is_about_members(fact: Fact) -> bool:
    return fact.path == "spec.replicas" or (fact.kind, fact.path) == ("pod", EXISTS)


def _telling(wrongs: Iterable[Wrong], change: SpecChange, *, asked: bool) -> list[Wrong]:
    """Return the telling differences, one for each field; of a whole object only that it exists."""
    markers = markers_of(change)
    ordered = sorted(
        wrongs,
        key=lambda wrong: (
            not any(map(wrong.fact.mentions, markers)),
            not wrong.is_wanted,
            wrong.fact,
        ),
    )
    whole = {wrong.fact.title for wrong in ordered if wrong.fact.path == EXISTS}
    # Until the database has agreed to another number of members, their other objects wait, too.
    facts = [one.fact for one in ordered if one.fact.title not in whole or one.fact.kind == "pod"]
    if asked and not change.edits[1:] and any(map(_is_about_members, facts)):
        return []
    fields: dict[tuple[str, str], Wrong] = {}
    for wrong in ordered:
        fact = wrong.fact
        is_part = fact.title in whole and fact.path != EXISTS
        if not is_part and _is_telling(wrong, markers, asked=asked):
            field = _LIST.sub(r"\1", fact.path)
            fields.setdefault((fact.kind, _NAMES.sub("", field)), wrong)
    return list(fields.values())


def left_over(change: SpecChange, forward: Reaction, back: Reaction, *, asked: bool) -> list[Wrong]:
    """Return what a change has done and taking it back has not undone."""
    stayed = [Wrong(fact, is_wanted=False) for fact in forward.added & back.added]
    lost = [Wrong(fact, is_wanted=True) for fact in forward.removed & back.removed]
    # A volume cannot shrink again.
    wrongs = (wrong for wrong in (*stayed, *lost) if wrong.fact.kind != _CLAIM)
    return _telling(wrongs, change, asked=asked)


def vanished(forward: Reaction, back: Reaction) -> list[str]:
    """Return the fields that are gone after a change was taken back, perhaps on purpose."""
    kept = {fact[:2] for fact in back.added}
    fields = set()
    for fact in forward.removed & back.removed:
        if fact[:2] in kept or fact.path.endswith("].name"):
            continue
        if fact.kind in ACTIVE_KINDS and _MAY_REMEMBER.search(fact.path):
            path = fact.path.removeprefix("spec.template.spec.").removesuffix(".value")
            fields.add(f"{path} of {fact.title}")
    return sorted(fields)


def not_applied(
    change: SpecChange,
    base: Snapshot,
    forward: Reaction,
    creations: tuple[Reaction, Reaction],
    *,
    asked: bool,
) -> list[Wrong]:
    """Return what a change does when the resource is created with it, but not afterwards.

    Args:
        base: the state before the change.
        creations: the creation without the change and that with it, both with another seed than
            ``base``. A value counts only if it is the same with both seeds.
    """
    usual, direct = (creation.added for creation in creations)
    touched = {fact[:2] for fact in forward.changed}
    varying = {fact[:2] for fact in usual - base}
    unnamed = {fact.kind for fact in usual - base if fact.path == EXISTS}  # they have random names
    gained = [Wrong(fact, is_wanted=True) for fact in direct - usual - base]
    is_complete = len(direct & usual) >= _COMPLETE * len(usual) and not any(
        fact.path.startswith("status.") for fact in usual - direct
    )
    lost = [Wrong(fact, is_wanted=False) for fact in (usual - direct) & base if is_complete]
    wrongs = (
        wrong
        for wrong in (*gained, *lost)
        if wrong.fact[:2] not in touched | varying and wrong.fact.kind not in unnamed
        if not _is_smaller_claim(wrong, change)
    )
    return _telling(wrongs, change, asked=asked)


def _is_smaller_claim(wrong: Wrong, change: SpecChange) -> bool:
    """Return whether a PVC may differ because the change asks for less, which cannot be done."""
    return wrong.fact.kind == _CLAIM and not any(
        edit.sort == "changed" and wrong.fact.value == edit.value for edit in change.edits
    )


def missed(
    change: SpecChange, forward: Reaction, direct: Reaction, early: Reaction, *, asked: bool
) -> list[Wrong]:
    """Return what a change does before and after the creation, but not during it."""
    lacking = [Wrong(fact, is_wanted=True) for fact in (forward.added & direct.added) - early.added]
    stayed = [
        Wrong(fact, is_wanted=False) for fact in (forward.removed & early.added) - direct.added
    ]
    wrongs = (wrong for wrong in (*lacking, *stayed) if wrong.fact.kind != _CLAIM)
    return _telling(wrongs, change, asked=asked)


def missed_in_part(
    change: SpecChange, forward: Reaction, reactions: Sequence[Reaction], *, asked: bool
) -> tuple[list[Wrong], list[Wrong]]:
    """Return what a change lacks if its part is there already, and what stays when it is undone.

    Args:
        forward: the reaction to the change together with its part.
        reactions: those to the part alone, to the change, and to taking the change back.
    """
    part, changed, back = (reaction.added for reaction in reactions)
    lacking = [Wrong(fact, is_wanted=True) for fact in forward.added - part - changed]
    stayed = [Wrong(fact, is_wanted=False) for fact in (changed - part) & back]
    # An operator that has just created a workload may still hold back its changes.
    judged = (
        [one for one in side if not (asked and one.fact.is_of_pods)] for side in (lacking, stayed)
    )
    first, second = (_telling(wrongs, change, asked=asked) for wrongs in judged)
    return first, [wrong for wrong in second if wrong.fact.kind != _CLAIM]


def lost_readiness(forward: Reaction, back: Reaction) -> list[Wrong]:
    """Return the part of a healthy status that a change has removed for good."""
    lost = sorted(
        fact for fact in forward.removed & back.removed if fact.path.startswith("status.")
    )
    is_unfinished = any(
        fact.path in _STATES and UNFINISHED.search(fact.value) for fact in back.added
    )
    return [
        Wrong(fact, is_wanted=True)
        for fact in lost
        if forward.objection or fact.path in _HEALTHY or (is_unfinished and fact.path in _STATES)
    ][:1]


def by_area(wrongs: Iterable[Wrong]) -> Iterator[list[Wrong]]:
    """Yield the differences in groups that probably have one cause."""
    groups = defaultdict(list)
    for wrong in wrongs:
        # Whole objects that are missing, or left behind, usually belong to one part of the spec.
        groups[EXISTS if wrong.fact.path == EXISTS else wrong.area].append(wrong)
    # So do the same labels or annotations on objects of several kinds.
    merged: dict[object, list[Wrong]] = defaultdict(list)
    for area, group in groups.items():
        entries = frozenset((wrong.fact.path, wrong.is_wanted) for wrong in group)
        merged[entries if area.endswith(" metadata") else area] += group
    yield from merged.values()


def arrived(markers: Sequence[str], facts: Iterable[Fact]) -> bool:
    """Return whether one of some markers is in the facts."""
    return any(fact.mentions(marker) for fact in facts for marker in markers)


def is_effect(edit: Edit, facts: Snapshot) -> bool:
    """Return whether some facts are an effect of an edit."""
    return arrived(edit.markers, facts) if edit.sort == "known" else bool(facts)


def controls(change: SpecChange, facts: Snapshot) -> set[str]:
    """Return the objects for which a change shows that the operator does not hold them back.

    For a pod template it takes an ordinary change: an operator that waits for its database may
    still make an exception, for example to mount certificates before the database needs them.
    """
    is_ordinary = change.edits[0].sort in {"bad", "changed", "known"}
    return {fact.part for fact in facts if is_ordinary or not fact.is_of_pods}


def has_control(rule: Rule, fact: Fact, changed: set[str] | None) -> bool:
    """Return whether the operator has done work like that which a wrong fact lacks."""
    if changed is None or fact.part in changed:
        return True
    if fact.kind == _CLAIM:  # nothing else changes one
        return any(part.endswith(" template") for part in changed)
    return fact.path == EXISTS and rule != "not recreated" and bool(changed)
