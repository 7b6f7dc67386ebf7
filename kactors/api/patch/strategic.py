"""Strategic merge patches: merge patches with merge keys for lists, and with directives.

A list whose field has the merge strategy is merged item by item: items match if their merge keys
are equal, plain values if they are equal themselves. Other lists are replaced. The directives are
``$patch`` (replace or delete), ``$retainKeys``, ``$setElementOrder/list`` and
``$deleteFromPrimitiveList/list``.

Source: kubernetes apimachinery pkg/util/strategicpatch/patch.go; the design:
contributors/devel/sig-api-machinery/strategic-merge-patch.md.
"""

from collections.abc import Hashable, Sequence
from typing import Any, Final, TypeAlias

from kactors.api.errors import MalformedPatch, PatchFailed, UnknownDirective, UnmergeablePatch
from kactors.api.go_text import printed
from kactors.api.objects import Object, same, token
from kactors.api.schema.types import Definition, Field
from kactors.api.schema.types import definition as definition_of

DIRECTIVE = "$patch"
RETAIN_KEYS = "$retainKeys"
SET_ORDER = "$setElementOrder/"
DELETE_FROM_LIST = "$deleteFromPrimitiveList/"


_UNKNOWN = Field("*")


def apply_strategic_patch(obj: Object, patch: Any, definition: str) -> Object:
    """Return ``obj`` with a strategic merge patch applied; neither is changed.

    The result may share parts with both arguments.

    Args:
        obj: the object before the patch.
        patch: a partial object with directives.
        definition: the structure of ``obj``, such as ``core.v1.Pod``.

    Raises:
        MalformedPatch: the patch is not an object, or has invalid directives.
    """
    if not isinstance(patch, dict | None):
        type_name = type(patch).__name__
        raise MalformedPatch(f"a strategic merge patch is an object, {type_name} was found")
    return _merge_map(obj, patch or {}, definition_of(definition))


def _field(definition: Definition | None, name: str) -> Field:
    """Return the field of a definition; a field without one is merged as plain JSON."""
    return _UNKNOWN if definition is None else definition.fields.get(name, _UNKNOWN)


def _merge_map(original: Object, patch: Object, definition: Definition | None) -> Object:
    """Return ``original`` merged with ``patch``; neither is changed."""
    original, patch = {**original}, {**patch}
    match patch.pop(DIRECTIVE, None):
        case "replace":
            replacement: Object = _without_directives(patch)
            return replacement
        case "delete":
            return {}
        case None:
            pass
        case other:
            raise UnknownDirective(other, {**patch, DIRECTIVE: other})
    _retain_keys(original, patch)
    _set_orders(original, patch, definition)
    for key, value in patch.items():
        if key.startswith(DELETE_FROM_LIST):
            name = key.removeprefix(DELETE_FROM_LIST)
            present = original.get(name)
            if value is None:
                original.pop(name, None)
            elif isinstance(present, list) and isinstance(value, list):
                original[name] = _without_items(present, value)
        elif value is None:
            original.pop(key, None)
        elif key not in original and isinstance(value, dict):
            if DIRECTIVE not in value:
                original[key] = _without_directives(_without_directed_maps(value))
        else:
            original[key] = _merge_value(original.get(key), value, _field(definition, key))
    return original


def _without_directed_maps(new: Object) -> Object:
    """Return a new map without the maps in it that have ``$patch``, even to replace them."""
    return {
        key: _without_directed_maps(value) if isinstance(value, dict) else value
        for key, value in new.items()
        if not isinstance(value, dict) or DIRECTIVE not in value
    }


def _without_items(items: list[Any], unwanted: list[Any]) -> list[Any]:
    tokens = set(map(token, unwanted))
    return [item for item in items if token(item) not in tokens]


def _merge_value(before: Any, value: Any, field: Field) -> Any:
    if isinstance(value, dict):
        if isinstance(before, dict) and not field.replace:
            return _merge_map(before, value, field.definition)
        return _without_directives(value)
    if isinstance(value, list):
        if isinstance(before, list) and field.merge:
            return _merge_list(before, value, field)
        return _items_without_directives(value)
    return value


def _retain_keys(original: Object, patch: Object) -> None:
    """Delete the fields that a ``$retainKeys`` directive does not list."""
    if RETAIN_KEYS not in patch:
        return
    retained = patch.pop(RETAIN_KEYS)
    if not isinstance(retained, list):
        raise MalformedPatch("invalid patch format of retainKeys")
    for key, value in patch.items():
        if value is not None and not key.startswith("$") and key not in retained:
            raise MalformedPatch("invalid patch format of retainKeys")
    for key in [key for key in original if key not in retained]:
        del original[key]


def _set_orders(original: Object, patch: Object, definition: Definition | None) -> None:
    """Merge and sort each list for which the patch has a ``$setElementOrder`` directive."""
    for directive in [key for key in patch if key.startswith(SET_ORDER)]:
        order = _list(patch.pop(directive))
        name = directive.removeprefix(SET_ORDER)
        field = _field(definition, name)
        before = original.get(name)
        change = _list(patch.pop(name)) if name in patch else None
        if before is not None:
            before = _list(before)
        if change is None and before is None:
            continue
        if change is None:
            merged = list(before or ())
        else:
            _check_order(change, order, field.merge_key)
            merged = _merge_value(before, change, field)
            if before and field.merge_key:
                before = _live_order(before, change, field.merge_key)
        original[name] = ordered(merged, order, before or [], field.merge_key)


def _live_order(before: list[Any], change: list[Any], merge_key: str) -> list[Any]:
    """Return the items that determine the position of those that only the live list has.

    Upstream deletes and adds items in the live list itself, without changing its length in between:
    an added item that takes the place of a deleted one comes after the others there.
    """
    directives = [item for item in change if DIRECTIVE in item]
    gone = {
        token(directive[merge_key]) for directive in directives if directive[DIRECTIVE] == "delete"
    }
    remaining = [item for item in before if token(item[merge_key]) not in gone]
    known = {token(item[merge_key]) for item in remaining}
    added = [item for item in change if DIRECTIVE not in item]
    new = [item for item in added if token(item[merge_key]) not in known]
    return [*remaining, *new][: len(before)]


def _check_order(change: list[Any], order: list[Any], merge_key: str) -> None:
    """Raise an error if a patch's list contradicts its ``$setElementOrder`` directive."""
    wanted = (_identity(entry, merge_key) for entry in order)
    for item in change if order else ():
        if isinstance(item, dict) and DIRECTIVE in item:
            continue
        identity = _identity(item, merge_key)
        if not any(same(identity, other) for other in wanted):  # goes on where it has stopped
            raise UnmergeablePatch(
                f"The order in patch list:\n{printed(change)}\n doesn't match "
                f"{SET_ORDER.rstrip('/')} list:\n{printed(order)}\n"
            )


def _identity(item: Any, merge_key: str) -> Any:
    """Return the merge key of a list item, or the item itself if it is a plain value.

    Raises:
        UnmergeablePatch: the item is an object without the merge key.
    """
    if not merge_key:
        return item
    if not isinstance(item, dict) or merge_key not in item:
        raise UnmergeablePatch(
            f"map: {printed(item)} does not contain declared merge key: {merge_key}"
        )
    return item[merge_key]


def _merge_list(original: list[Any], patch: list[Any], field: Field) -> list[Any]:
    _check_items(original, patch)
    if not field.merge_key:
        known = {token(value): value for value in (*patch, *original)}
        return ordered(list(known.values()), patch, original, "")
    original, patch = _obey_items(original, patch, field.merge_key)
    merged = list(original)
    places: dict[Hashable, int] = {}
    for index, existing in enumerate(merged):
        places.setdefault(token(_identity(existing, field.merge_key)), index)
    for item in patch:
        position = places.setdefault(token(_identity(item, field.merge_key)), len(merged))
        if position < len(merged):
            merged[position] = _merge_map(merged[position], item, field.definition)
        else:
            merged.append(_without_directives(item))
    return ordered(merged, patch, original, field.merge_key)


def _obey_items(
    original: list[Any], patch: list[Any], merge_key: str
) -> tuple[list[Any], list[Any]]:
    """Execute the directives among a patch's items; return both lists without them."""
    remaining: list[Any] = []
    replace = False
    for item in patch:
        match item.get(DIRECTIVE) if isinstance(item, dict) else None:
            case None:
                remaining.append(item)
            case "delete":
                unwanted = _identity(item, merge_key)
                original = [
                    existing for existing in original if _identity(existing, merge_key) != unwanted
                ]
            case "replace":
                replace = True
            case "merge":
                raise UnmergeablePatch("merging lists cannot yet be specified in the patch")
            case other:
                raise UnknownDirective(other, item)
    # A replaced list is as the patch has it: there is nothing left to merge.
    return (remaining, []) if replace else (original, remaining)


def _without_directives(value: Any) -> Any:
    """Return a new value of a patch without its directives and without null."""
    if isinstance(value, list):
        return _items_without_directives(value)
    if not isinstance(value, dict):
        return value
    return {
        key: _without_directives(item)
        for key, item in value.items()
        if item is not None and not _is_directive(key)
    }


def _items_without_directives(items: list[Any]) -> list[Any]:
    return [
        _without_directives(item)
        for item in items
        if not isinstance(item, dict) or item.get(DIRECTIVE) not in ("delete", "replace")
    ]


def _is_directive(key: str) -> bool:
    return key in {DIRECTIVE, RETAIN_KEYS} or key.startswith((SET_ORDER, DELETE_FROM_LIST))


def _check_items(original: list[Any], patch: list[Any]) -> None:
    """Raise an error unless all items of both lists have the same type, and none is a list.

    Raises:
        PatchFailed: the items are lists.
        UnmergeablePatch: the items have different types.
    """
    types = {type(item) for item in (*original, *patch)}
    if list in types:
        raise PatchFailed("lists of lists are not supported")
    if len(types) > 1:
        raise UnmergeablePatch(
            f"list element types are not identical: {printed([original, patch])}"
        )


def _list(value: Any) -> list[Any]:
    """Return ``value`` if it is a list. Raises: UnmergeablePatch."""
    if not isinstance(value, list):
        raise UnmergeablePatch(
            f"expected a []interface {{}}, but received a {_GO_TYPES[type(value)]}"
        )
    return value


_GO_TYPES: Final = {
    bool: "bool",
    int: "int64",
    float: "float64",
    str: "string",
    dict: "map[string]interface {}",
    type(None): "%!s(<nil>)",
}


Ranks: TypeAlias = dict[Hashable, int]


def ordered(
    merged: Sequence[Any], by_patch: Sequence[Any], before: Sequence[Any], merge_key: str
) -> list[Any]:
    """Return the merged items in the right order.

    Items that the patch names keep the order in which it names them, others that of the list
    before; the two are interleaved as the list before was, as far as that is possible.

    Source: kubernetes apimachinery pkg/util/strategicpatch/patch.go, ``normalizeElementOrder`` and
    ``mergeSortedSlice``.

    Args:
        merged: the items to sort.
        by_patch: the items of the patch in order, or only their keys.
        before: the list before the patch.
        merge_key: the field that identifies an item; empty for plain values.
    """
    patch_rank, before_rank = _ranks(by_patch, merge_key), _ranks(before, merge_key)
    named = [item for item in merged if _identity_of(item, merge_key) in patch_rank]
    others = [item for item in merged if _identity_of(item, merge_key) not in patch_rank]
    named.sort(key=lambda item: patch_rank[_identity_of(item, merge_key)])
    others.sort(key=lambda item: before_rank.get(_identity_of(item, merge_key), len(before)))
    return _interleaved(others, named, before_rank, merge_key)


def _ranks(items: Sequence[Any], merge_key: str) -> Ranks:
    """Return the first position of each item, by its key."""
    ranks: Ranks = {}
    for position, item in enumerate(items):
        ranks.setdefault(_identity_of(item, merge_key), position)
    return ranks


def _interleaved(
    others: list[Any], named: list[Any], before_rank: Ranks, merge_key: str
) -> list[Any]:
    """Insert each item of ``others`` before the first of ``named`` that it preceded."""
    merged: list[Any] = []
    left, right = 0, 0
    while left < len(others) and right < len(named):
        left_rank = before_rank.get(_identity_of(others[left], merge_key))
        other = before_rank.get(_identity_of(named[right], merge_key))
        if left_rank is not None and other is not None and left_rank < other:
            merged.append(others[left])
            left += 1
        else:
            merged.append(named[right])
            right += 1
    return [*merged, *others[left:], *named[right:]]


def _identity_of(item: Any, merge_key: str) -> Hashable:
    return token(item.get(merge_key) if merge_key and isinstance(item, dict) else item)
