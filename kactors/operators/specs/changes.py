"""The changes that users make to a custom resource, derived from its schema and from a sample.

Source: Acto (SOSP 2023), section 5.2, which generates such operations for every property.
"""

import json
import re
from collections import Counter
from collections.abc import Callable, Sequence
from typing import Any, Final, Literal

import attrs

from kactors.api.custom.validation import compile_schema
from kactors.api.objects import Object, deep_copy
from kactors.operators.inputs.field_values import (
    HUGE_CPU,
    MARKER,
    REFERENCE,
    SWITCH,
    FieldPath,
    guessed_properties,
    known_value,
    marker_for,
    minimal_value,
    other_numbers,
    other_texts,
    properties_of,
    references_in,
    shown_json,
)
from kactors.operators.inputs.manifests import root_schema
from kactors.scenario.manifest_files import leaves_of, texts_in

Sort = Literal["known", "switched", "removed", "bad", "empty", "added", "changed", "text"]
"""What an edit does: it sets a field of one of Kubernetes' types, turns a switch, removes a field,
sets a value with which no pod can run, sets an empty or zero value, adds an optional part, sets
another value, or sets an arbitrary text."""

#: Changes with lower numbers are tried first.
_PRIORITIES: Final[dict[Sort, float]] = {
    "known": 0, "switched": 0.5, "removed": 0.7, "bad": 1, "empty": 1.2, "added": 1.2,
    "changed": 1.2, "text": 2,
}  # fmt: skip
_DEPTH_MAX: Final = 7
_CHOICES_MAX: Final = 3
_SHOWN_MAX: Final = 80
_OLD_TEXT_MIN: Final = 6
#: Switches that tell the operator to stop working, so that nothing has to follow a change.
_STOPS: Final = re.compile(r"(?i)pause|suspend|unmanaged|stopped|maintenance|reconcil")
#: Descriptions of fields that need not follow a change, or need not have any effect.
_FIXED: Final = re.compile(
    r"(?i)immutable|can(no|')t be (changed|updated|modified)|only .{0,40}(creat|initial|bootstrap)"
    r"|deprecated|no longer|not (yet )?(used|supported|implemented)|unused|ignored"
)
#: Fields that only Kubernetes' large types have; their details are not the operator's concern.
_FOREIGN: Final = frozenset(
    (
        "awsElasticBlockStore",
        "configMapKeyRef",
        "matchExpressions",
        "mountPropagation",
        "postStart",
        "preferredDuringSchedulingIgnoredDuringExecution",
        "seLinuxOptions",
    )
)
_NOT_SET_BY_USERS: Final = ("apiVersion", "kind", "status", "dataSource", "dataSourceRef")


@attrs.frozen(eq=False)
class Edit:
    """A new value for one field of a spec.

    Attributes:
        value: None removes the field.
        markers: texts that show where the new value has arrived, or where the old one has stayed.
        parents: values for the objects around the field, which are used if the spec lacks them.
        switches: the switches around the field that are turned on with it.
        may_stay: whether the field's description says that it is immutable or has no effect.
        is_guess: whether the operator may not have such a field, which the CRD does not list.
        siblings: for each object around the field, the names of its fields.
    """

    sort: Sort
    path: FieldPath
    value: Any
    markers: tuple[str, ...] = ()
    parents: tuple[tuple[FieldPath, Any], ...] = ()
    switches: tuple[FieldPath, ...] = ()
    may_stay: bool = False
    is_guess: bool = False
    siblings: tuple[frozenset[str], ...] = ()

    @property
    def field(self) -> str:
        """The path as users write it, such as ``spec.nodes.0.size``."""
        return ".".join(map(str, ("spec", *self.path)))

    @property
    def references(self) -> list[str]:
        """The markers in the edit that may be names of Secrets or ConfigMaps."""
        text = json.dumps([self.path, self.value, self.parents])
        return list(dict.fromkeys(MARKER.findall(text))) if REFERENCE.search(text) else []

    def __str__(self) -> str:
        if self.value is None:
            return f"{self.field} is removed"
        text = shown_json(self.value, re.sub(r"\.\d+\b", "[]", self.field))
        if len(text) > _SHOWN_MAX:
            text = f"{text[:_SHOWN_MAX]}..."
        return f"{self.field} = {text}"


@attrs.frozen(eq=False)
class SpecChange:
    """Edits that are made together.

    Attributes:
        priority: changes with a lower number are tried first.
        provides: whether the Secrets and ConfigMaps that the edits name are created first.
    """

    edits: tuple[Edit, ...]
    priority: float = 0.0
    provides: bool = False

    @property
    def name(self) -> str:
        """A name for workloads and files, such as ``service.annotations-set``."""
        first = self.edits[0]
        path = first.path if len(self.edits) == 1 else (*first.path[:-1], "fields")
        verb = first.sort if first.sort in {"removed", "bad", "empty"} else "set"
        return f"{'.'.join(map(str, path))}-{verb}"

    def __str__(self) -> str:
        provided = " (with placeholders for the objects that it names)" if self.provides else ""
        if len(self.edits) == 1:
            return f"{self.edits[0]}{provided}"
        return f"{', '.join(edit.field for edit in self.edits)} are changed{provided}"

    def overlaps(self, other: "SpecChange") -> bool:
        """Return whether one of two changes could hide the other, if they were made together."""
        return any(
            _reach(mine)[: len(_reach(theirs))] == _reach(theirs)[: len(_reach(mine))]
            for mine in self.edits
            for theirs in other.edits
        )

    def applied_to(self, spec: Object, *, only_parts: bool = False) -> Object:
        """Return a spec with the edits, or only with the parts that they add or switch on."""
        changed: Object = deep_copy(spec)
        for edit in self.edits:
            for path, value in edit.parents:
                if not value_at(changed, path):
                    _put(changed, path, deep_copy(value))
            for path in edit.switches:
                _put(changed, path, value=True)
            if not only_parts:
                _put(changed, edit.path, deep_copy(edit.value))
        return changed


def _reach(edit: Edit) -> FieldPath:
    """Return the part of a spec that an edit affects; a switch affects all fields beside it."""
    return edit.path[:-1] if SWITCH.fullmatch(str(edit.path[-1])) else edit.path


def value_at(spec: Any, path: FieldPath) -> Any:
    """Return the value at a path; None if there is none."""
    for key in path:
        is_member = isinstance(spec, list) and isinstance(key, int) and key < len(spec)
        if not (is_member or (isinstance(spec, dict) and key in spec)):
            return None
        spec = spec[key]
    return spec


def _put(spec: Object, path: FieldPath, value: Any) -> None:
    parent = value_at(spec, path[:-1])
    if parent is None:  # another edit of the same change has removed it
        return
    if value is None:
        parent.pop(path[-1], None)
    else:
        parent[path[-1]] = value


def spec_schema(definition: Object | None, api_version: str) -> Object:
    """Return the schema of the spec in one version of a CRD; empty if it has none."""
    root = root_schema(definition, api_version)
    return dict((root.get("properties") or {}).get("spec") or {})


def allowed_by(schema: Object, spec: Object) -> Callable[[Edit], bool]:
    """Return a function that tells whether a spec is valid with an edit."""
    validator = compile_schema(schema)
    # A sample that breaks its own schema is accepted by CRDs that predate validation.
    is_checked = not validator.errors(spec)

    def is_allowed(edit: Edit) -> bool:
        return not (is_checked and validator.errors(SpecChange((edit,)).applied_to(spec)))

    return is_allowed


def spec_changes(schema: Object, stored: Object, written: Object) -> list[SpecChange]:
    """Return the changes of a spec that its schema allows, the most promising first.

    Args:
        stored: the spec as the cluster has it, with its defaults.
        written: the spec as the sample has it.
    """
    walk = _SchemaWalk(stored, written)
    walk.visit_object((), schema, Edit("added", (), None))
    is_allowed = allowed_by(schema, stored)
    groups: dict[object, list[Edit]] = {}
    for edit in walk.edits:
        if edit.value != value_at(stored, edit.path) and is_allowed(edit):
            # Markers tell the harmless edits of one object apart, so one run tests them all.
            groups.setdefault(edit.path[:-1] if edit.sort == "known" else edit, []).append(edit)
    alike: Counter[object] = Counter()
    changes = []
    for edits in sorted(groups.values(), key=lambda edits: len(edits[0].path)):
        first = edits[0]
        # Large schemas repeat a few types, and the tenth use of one rarely shows a new bug.
        key = (first.sort, first.path[-1])
        # Kubernetes' types often lie deep in templates, where they matter just as much.
        # So do the values that a sample sets, which are the ones that users change.
        is_usual = first.sort == "changed" and value_at(written, first.path) is not None
        step = 0.1 if is_usual or first.sort in {"known", "bad"} else 0.4
        depth = len(first.path) - 1 + len(first.parents) * 0.75
        # But each part that the sample runs has code of its own for them.
        repetition = 0.1 if first.sort == "known" and not (first.parents or first.switches) else 0.4
        priority = _PRIORITIES[first.sort] + step * depth + repetition * min(alike[key], 6)
        alike[key] += 1
        provides = first.sort == "added" and bool(first.references)
        changes.append(SpecChange(tuple(edits), priority, provides))
    return sorted(changes, key=lambda change: change.priority)


@attrs.define
class _SchemaWalk:
    """Collects the edits for all fields of a schema."""

    stored: Object
    written: Object
    edits: list[Edit] = attrs.Factory(list)
    number: int = 0

    def visit_object(self, path: FieldPath, schema: Object, around: Edit) -> None:
        """Visit the fields of an object; ``around`` has what all their edits have in common."""
        present = value_at(self.stored, path)
        declared = properties_of(path, schema, present)
        fields = {**guessed_properties(schema, present), **declared}
        around = attrs.evolve(around, siblings=(*around.siblings, frozenset(fields)))
        if len(path) >= _DEPTH_MAX or (fields.keys() & _FOREIGN and path and not present):
            return
        off = [
            (*path, key)
            for key, field in fields.items()
            if field.get("type") == "boolean" and SWITCH.fullmatch(key)
            if not value_at(self.stored, (*path, key))
        ]
        for key, field in fields.items():
            if path and key in _NOT_SET_BY_USERS:
                continue
            # The fields of a part that is switched off can only have an effect together with it.
            switches = (*around.switches, *(switch for switch in off if switch[-1] != key))
            may_stay = around.may_stay or bool(_FIXED.search(field.get("description", "")[:300]))
            template = attrs.evolve(
                around,
                path=(*path, key),
                switches=switches,
                may_stay=may_stay,
                is_guess=key not in declared,
            )
            self._visit_field(template, field, is_required=key in (schema.get("required") or ()))

    def _visit_field(self, template: Edit, schema: Object, *, is_required: bool) -> None:
        path, kind = template.path, schema.get("type")
        key, present = str(path[-1]), value_at(self.stored, path)
        if _STOPS.search(key):
            return
        self.number += 1
        marker = marker_for(self.number)
        if not is_required and value_at(self.written, path) is not None:
            self._add(attrs.evolve(template, switches=()), "removed", None, self._own_texts(path))
        if known := known_value(path, schema, present, self.number):
            self._add(template, "known" if known.is_safe else "added", known.value, [known.marker])
            for value in known.bad:
                markers = [HUGE_CPU] if HUGE_CPU in texts_in([value]) else []
                self._add(template, "bad", value, markers)
        elif kind == "boolean":
            is_on = schema.get("default") if present is None else present
            self._add(template, "switched", not is_on)
        elif kind in {"integer", "number"}:
            for value in other_numbers(key, schema, present, self.number):
                markers = [str(value)] if key.lower().endswith("port") and value else []
                self._add(template, "changed" if value else "empty", value, markers)
        elif kind == "string" or schema.get("x-kubernetes-int-or-string"):
            self._visit_text(template, schema, present, marker)
        elif kind == "array":
            self._visit_list(template, schema.get("items") or {}, present, marker)
        elif kind == "object":
            self._visit_part(template, schema, present, marker)

    def _visit_text(self, template: Edit, schema: Object, present: Any, marker: str) -> None:
        if schema.get("type") != "string" and not schema.get("pattern"):
            self._add(template, "changed", present + 1 if isinstance(present, int) else 1)
            return
        for text in list(other_texts(template.path, schema, present, marker))[:_CHOICES_MAX]:
            is_arbitrary = text == marker and present is None
            self._add(template, "text" if is_arbitrary else "changed", text)

    def _visit_list(self, template: Edit, item: Object, present: Any, marker: str) -> None:
        key, members = str(template.path[-1]), present if isinstance(present, list) else []
        template = attrs.evolve(template, siblings=(*template.siblings, frozenset()))
        if members:
            self._add(template, "empty", [], self._own_texts(template.path))
        if members[1:]:
            self._add(template, "removed", members[:-1])
        new = minimal_value(key, item, marker, working=True)
        if members and isinstance(members[0], dict):
            if isinstance(members[0].get("name"), str):
                self._add(template, "added", [*members, {**members[0], "name": marker}])
            self.visit_object((*template.path, 0), item, template)
        elif item.get("type") and new not in members:
            self._add(template, "added", [*members, new])
            if item.get("properties") and not members:
                parents = (*template.parents, (template.path, [new]))
                self.visit_object(
                    (*template.path, 0), item, attrs.evolve(template, parents=parents)
                )

    def _visit_part(self, template: Edit, schema: Object, present: Any, marker: str) -> None:
        path = template.path
        others = schema.get("additionalProperties")
        if isinstance(others, dict) and others.get("type") == "string":
            self._add(template, "added", {**(present or {}), marker: marker}, [marker])
        if not present:
            working = minimal_value(str(path[-1]), schema, marker, working=True)
            bare = minimal_value(str(path[-1]), schema, marker)
            self._add(template, "added", working)
            if bare != working:
                self._add(template, "empty", bare)
            is_own = _FOREIGN.isdisjoint(schema.get("properties") or ())
            if is_own and (references := references_in(schema, marker)):
                self._add(template, "added", {**working, **references})
            template = attrs.evolve(template, parents=(*template.parents, (path, working)))
        self.visit_object(path, schema, template)

    def _own_texts(self, path: FieldPath) -> list[str]:
        """Return the texts below a path that occur nowhere else in the spec."""
        elsewhere = "\n".join(
            f"{other[-1]} {value}"
            for other, value in leaves_of(self.stored)
            if other[: len(path)] != path and not isinstance(value, dict | list)
        )
        texts = texts_in([value_at(self.stored, path)])
        return [text for text in texts if len(text) >= _OLD_TEXT_MIN and text not in elsewhere]

    def _add(self, template: Edit, sort: Sort, value: Any, markers: Sequence[str] = ()) -> None:
        traced = tuple(dict.fromkeys((*markers, *MARKER.findall(json.dumps(value)))))
        self.edits.append(attrs.evolve(template, sort=sort, value=value, markers=traced))
