"""The strategic merge patch that leads from one object to another.

Source: kubernetes apimachinery pkg/util/strategicpatch/patch.go, ``CreateTwoWayMergePatch``.
"""

from typing import Any

from kactors.api.objects import Object, deep_copy, same, token
from kactors.api.patch.strategic import (
    DELETE_FROM_LIST,
    DIRECTIVE,
    RETAIN_KEYS,
    SET_ORDER,
)
from kactors.api.schema.types import Definition, Field
from kactors.api.schema.types import definition as definition_of

_UNKNOWN = Field("*")


def create_strategic_patch(
    old: Object, new: Object, definition: str, *, deletes: bool = True
) -> Object:
    """Return the strategic merge patch from ``old`` to ``new``, which must not contain ``null``.

    If the merge key does not identify the items of a list, the whole list is replaced.

    Args:
        new: the desired object.
        definition: the structure of both, such as ``core.v1.Pod``.
        deletes: whether to delete fields that ``new`` lacks.
    """
    return _map_diff(old, new, definition_of(definition), deletes)


def _map_diff(old: Object, new: Object, definition: Definition | None, deletes: bool) -> Object:
    patch: Object = {key: None for key in old if key not in new} if deletes else {}
    for key, value in new.items():
        before = old.get(key)
        if key in old and same(before, value):
            continue
        field = _UNKNOWN if definition is None else definition.fields.get(key, _UNKNOWN)
        if isinstance(before, dict) and isinstance(value, dict) and not field.replace:
            patch[key] = _map_diff(before, value, field.definition, deletes)
            if field.retain_keys and value:
                patch[key][RETAIN_KEYS] = sorted(value)
        elif isinstance(before, list) and isinstance(value, list) and field.merge:
            patch |= _list_diff(key, before, value, field, deletes)
        else:
            patch[key] = deep_copy(value)
    return patch


def _list_diff(name: str, old: list[Any], new: list[Any], field: Field, deletes: bool) -> Object:
    if not field.merge_key:
        return _scalar_list_diff(name, old, new, deletes)
    if not _have_unique_keys(old, field.merge_key) or not _have_unique_keys(new, field.merge_key):
        return {name: [*deep_copy(new), {DIRECTIVE: "replace"}]}
    key = field.merge_key
    before = {item[key]: item for item in old}
    after = {item[key] for item in new}
    change: list[Any] = []
    for item in new:
        old_item = before.get(item[key])
        if old_item is None:
            change.append(deep_copy(item))
        elif (inner := _map_diff(old_item, item, field.definition, deletes)) or (
            field.retain_keys and old_item.keys() - item.keys()
        ):
            if field.retain_keys:
                inner[RETAIN_KEYS] = sorted(item)
            change.append({**inner, key: item[key]})
    if deletes:
        change += [{DIRECTIVE: "delete", key: item[key]} for item in old if item[key] not in after]
    old_item = {SET_ORDER + name: [{key: item[key]} for item in new]} if new else {}
    return {**old_item, name: change} if change else old_item


def _scalar_list_diff(name: str, old: list[Any], new: list[Any], deletes: bool) -> Object:
    known, wanted = set(map(token, old)), set(map(token, new))
    added = [item for item in new if token(item) not in known]
    removed = list({token(item): item for item in old if token(item) not in wanted}.values())
    patch: Object = {SET_ORDER + name: list(new)} if new else {}
    if added:
        patch[name] = added
    if removed and deletes:
        patch[DELETE_FROM_LIST + name] = removed
    return patch


def _have_unique_keys(items: list[Any], key: str) -> bool:
    if not all(isinstance(item, dict) and isinstance(item.get(key), str | int) for item in items):
        return False
    return len({(type(item[key]), item[key]) for item in items}) == len(items)
