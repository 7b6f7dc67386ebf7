"""Finds the fields of a spec that have no effect, and those among them that should have one.

Many fields only matter to the database or to a backup, so the lack of an effect alone proves
nothing. It takes a witness: a similar field that does have an effect.
"""

import json
from collections.abc import Iterator
from typing import Final

import attrs

from kactors.api.objects import Object
from kactors.operators.inputs.field_values import MARKER, SWITCH
from kactors.operators.runs.snapshots import EXISTS, Fact
from kactors.operators.specs.changes import Edit, value_at
from kactors.operators.specs.rules import ACTIVE_KINDS
from kactors.scenario.manifest_files import leaves_of

#: Fields whose name alone says that they belong into a pod or its metadata.
_PLAIN_NAMES: Final = frozenset((
    "affinity", "annotations", "containerSecurityContext", "env", "hostAliases",
    "imagePullSecrets", "labels", "nodeSelector", "podAnnotations", "podLabels",
    "podSecurityContext", "priorityClassName", "resources", "securityContext", "tolerations",
    "topologySpreadConstraints",
))  # fmt: skip
#: Two parts of a spec are twins if they have this share of their fields in common.
_COMMON_MIN: Final = 0.8
_FIELDS_MIN: Final = 3


@attrs.define
class Effects:
    """The effects of the edits of one sample.

    Attributes:
        spec: the sample's spec.
        patched: for the edits that had an effect on the running resource, the facts that show it.
        created: the edits that had an effect when the resource was created with them.
        fleeting: the edits whose only effect has passed again, or is on a status or the operator.
        unanswered: the edits that had no effect on the running resource, and were not declined.
        ineffective: the edits that had no effect on a creation either.
    """

    spec: Object
    patched: dict[Edit, list[Fact]] = attrs.Factory(dict)
    created: list[Edit] = attrs.Factory(list)
    fleeting: set[Edit] = attrs.Factory(set)
    unanswered: list[Edit] = attrs.Factory(list)
    ineffective: list[Edit] = attrs.Factory(list)

    def without_effect(self) -> list[Edit]:
        """Return the edits that have changed nothing, neither in a creation nor later."""
        effective = {edit.path for edit in (*self.patched, *self.created, *self.fleeting)}
        return [
            edit
            for edit in self.ineffective
            if edit.path not in effective and not (edit.may_stay or edit.is_guess)
            if edit.sort not in {"added", "empty", "removed"}
        ]

    def ignored_fields(self, *, is_held_up: bool) -> Iterator[tuple[Edit, Edit]]:
        """Yield each field of one of Kubernetes' types that arrives nowhere, with a witness.

        Args:
            is_held_up: whether the operator may be waiting for its database. Then the witness has
                to show that it still changes the pods of the running resource.
        """
        candidates = [*self.patched, *self.created]
        if is_held_up:
            candidates = [edit for edit in self.patched if self._has_reached_pods(edit)]
        for edit in self.without_effect():
            if edit.sort != "known" or not edit.markers or self._is_overridden(edit):
                continue
            if edit.path[-1] in _PLAIN_NAMES or any(_is_twin(edit, other) for other in candidates):
                neighbours = (
                    other
                    for other in candidates
                    if other.sort == "known" and other.path[:-1] == edit.path[:-1]
                    if _is_metadata(other) <= _is_metadata(edit)  # labels arrive without any pod
                )
                if witness := next(neighbours, None):
                    yield edit, witness

    def ignored_switches(self) -> Iterator[tuple[Edit, Edit, str]]:
        """Yield each switch that creates nothing, with a twin, and the kind that this creates."""
        for edit in self.unanswered:
            if edit.may_stay or edit in self.fleeting or not _switches_on(edit):
                continue
            for twin, facts in self.patched.items():
                kinds = sorted({fact.kind for fact in facts if fact.path == EXISTS} & ACTIVE_KINDS)
                depth = _is_twin(edit, twin)
                if depth and kinds and _plain_value(twin) == _plain_value(edit):
                    part = edit.path[:depth]
                    inside = (other for other in self.patched if other.path[:depth] == part)
                    # Otherwise the whole part may be switched off, or may wait for another one.
                    if any(map(self._has_reached_pods, inside)):
                        yield edit, twin, kinds[0]

    def _has_reached_pods(self, edit: Edit) -> bool:
        return any(fact.is_of_pods for fact in self.patched[edit])

    def _is_overridden(self, edit: Edit) -> bool:
        """Return whether the spec has a more specific field of the same name, which may win."""
        beside = leaves_of(value_at(self.spec, edit.path[:-1]))
        return any(path[-1] == edit.path[-1] and len(path) > 1 for path, _ in beside)


def _is_twin(edit: Edit, other: Edit) -> int:
    """Return the depth of the two equal parts in which two edits set the same field; else 0."""
    if len(edit.path) != len(other.path):
        return 0
    depths = [
        n + 1
        for n, keys in enumerate(zip(edit.path, other.path, strict=True))
        if len(set(keys)) > 1
    ]
    if len(depths) != 1 or depths[0] >= min(len(edit.siblings), len(other.siblings)):
        return 0
    mine, theirs = edit.siblings[depths[0]], other.siblings[depths[0]]
    needed = max(_FIELDS_MIN, _COMMON_MIN * len(mine | theirs))
    return depths[0] if len(mine & theirs) >= needed else 0


def _switches_on(edit: Edit) -> bool:
    fields = edit.value if isinstance(edit.value, dict) else {edit.path[-1]: edit.value}
    return any(value is True and SWITCH.fullmatch(str(key)) for key, value in fields.items())


def _plain_value(edit: Edit) -> str:
    return MARKER.sub("", json.dumps(edit.value))


def _is_metadata(edit: Edit) -> bool:
    return str(edit.path[-1]).lower().endswith(("labels", "annotations"))
