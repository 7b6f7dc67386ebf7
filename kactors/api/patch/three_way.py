"""Three-way patches, from the manifest applied last, the new manifest and the live object.

Fields that only the earlier manifest contains are deleted, those of the present one are set, and
all other fields stay.

Source: kubernetes apimachinery pkg/util/strategicpatch/patch.go, ``CreateThreeWayMergePatch``; for
the annotation, kubectl pkg/util/apply.go.
"""

import json
from collections.abc import Hashable, Iterable
from typing import Any, Final

from kactors.api.errors import MalformedPatch, PatchConflict
from kactors.api.meta import annotations_of, name_of
from kactors.api.objects import Object, replaced, same, token, without
from kactors.api.patch.strategic import (
    DIRECTIVE,
    SET_ORDER,
    apply_strategic_patch,
)
from kactors.api.patch.two_way import create_strategic_patch
from kactors.api.schema.types import Definition, Field
from kactors.api.schema.types import definition as definition_of

LAST_APPLIED: Final = "kubectl.kubernetes.io/last-applied-configuration"
_PLACE: Final = ("metadata", "annotations", LAST_APPLIED)


def create_three_way_patch(
    original: Object,
    modified: Object,
    current: Object,
    definition: str,
    *,
    nulls: Iterable[tuple[str, ...]] = (),
    overwrite: bool = True,
) -> Object:
    """Return the strategic merge patch for the live object; empty if nothing changes.

    Args:
        original: the manifest that was applied last; empty for none.
        modified: the new manifest, without ``null``.
        definition: the structure of all, such as ``apps.v1.Deployment``.
        nulls: paths at which the live object must have no value, whoever has set it.
        overwrite: whether to overwrite changes that others have made since the last apply.

    Raises:
        PatchConflict: others have changed the same fields, and overwriting is not permitted.
    """
    deletions = create_strategic_patch(original, modified, definition)
    left = apply_strategic_patch(current, deletions, definition)
    for path in nulls:
        left = without(left, *path)
    additions = create_strategic_patch(left, modified, definition, deletes=False)
    wanted = apply_strategic_patch(left, additions, definition)
    patch = create_strategic_patch(current, wanted, definition)
    if not overwrite:
        changed, known = (
            create_strategic_patch(original, current, definition),
            definition_of(definition),
        )
        set_fields = create_strategic_patch(current, modified, definition, deletes=False)
        fields = _in_conflict(set_fields, changed, known)
        fields += _in_conflict(_only_deletions(deletions), changed, known)
        if fields:
            raise PatchConflict(sorted(set(fields)))
    return _with_orders_of(modified, patch, definition_of(definition))


def _only_deletions(patch: Object) -> Object:
    """Return the part of a patch that deletes fields and list items."""
    deletions: Object = {}
    for name, value in patch.items():
        if value is None:
            deletions[name] = None
        elif isinstance(value, dict) and (inner := _only_deletions(value)):
            deletions[name] = inner
        elif isinstance(value, list) and not name.startswith("$"):
            items = [
                item if DIRECTIVE in item else {**item, **_only_deletions(item)}
                for item in value
                if isinstance(item, dict) and (DIRECTIVE in item or _only_deletions(item))
            ]
            if items:
                deletions[name] = items
    return deletions


def _in_conflict(ours: Object, theirs: Object, definition: Definition | None) -> list[str]:
    """Return the fields that two patches change in different ways.

    Source: ``MergingMapsHaveConflicts``.
    """
    if ours.get(DIRECTIVE) != theirs.get(DIRECTIVE):
        return [""]
    conflicts = []
    for name in ours.keys() & theirs.keys():
        if name.startswith("$"):
            continue
        field, own, other = _field_of(definition, name), ours[name], theirs[name]
        inner: list[str] = []
        if isinstance(own, dict) and isinstance(other, dict):
            inner = [] if field.replace else _in_conflict(own, other, field.definition)
        elif field.merge and isinstance(own, list) and isinstance(other, list):
            if field.merge_key:
                changed = {
                    _identity_of(their_item, field.merge_key): their_item for their_item in other
                }
                for item in own:
                    if (key := _identity_of(item, field.merge_key)) in changed:
                        inner += _in_conflict(item, changed[key], field.definition)
        elif not same(own, other):
            inner = [""]
        conflicts += [f"{name}.{inner_path}".rstrip(".") for inner_path in inner]
    return sorted(conflicts)


def _with_orders_of(modified: Object, patch: Object, definition: Definition | None) -> Object:
    """Return a patch with a ``$setElementOrder`` directive for each changed list."""
    ordered_patch = dict(patch)
    for name, value in patch.items():
        field = _field_of(definition, name.removeprefix(SET_ORDER))
        modified_list = modified.get(name.removeprefix(SET_ORDER))
        if name.startswith(SET_ORDER) and isinstance(modified_list, list):
            known = {_identity_of(item, field.merge_key) for item in modified_list}
            ordered_patch[name] = [
                item for item in value if _identity_of(item, field.merge_key) in known
            ]
        elif isinstance(value, dict) and isinstance(modified_list, dict):
            ordered_patch[name] = _with_orders_of(modified_list, value, field.definition)
        elif (
            isinstance(value, list)
            and isinstance(modified_list, list)
            and field.merge
            and field.merge_key
        ):
            items = {_identity_of(item, field.merge_key): item for item in modified_list}
            ordered_patch[name] = [
                _with_orders_of(
                    items.get(_identity_of(item, field.merge_key), {}), item, field.definition
                )
                for item in value
            ]
    return ordered_patch


def _field_of(definition: Definition | None, name: str) -> Field:
    return (None if definition is None else definition.fields.get(name)) or Field("*")


def _identity_of(item: Any, merge_key: str) -> Hashable:
    return token(item.get(merge_key) if merge_key else item)


def with_last_applied(manifest: Object) -> Object:
    """Return a manifest that contains itself in the annotation ``last-applied-configuration``."""
    applied = without(manifest, *_PLACE)
    applied = (
        applied if annotations_of(applied) else replaced(applied, {}, "metadata", "annotations")
    )
    text = json.dumps(applied, sort_keys=True, separators=(",", ":")) + "\n"
    return replaced(applied, text, *_PLACE)


def last_applied(obj: Object) -> Object | None:
    """Return the manifest that was applied last; ``None`` if there is none.

    Raises:
        MalformedPatch: the annotation does not contain an object.
    """
    text = annotations_of(obj).get(LAST_APPLIED)
    if text is None:
        return None
    try:
        manifest = json.loads(text)
    except ValueError:
        manifest = None
    if not isinstance(manifest, dict):
        raise MalformedPatch(
            f"the annotation {LAST_APPLIED} of {name_of(obj)!r} holds no object: remove it"
        )
    return manifest
