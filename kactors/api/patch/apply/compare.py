"""Comparison of two states of an object: which fields were added, changed and removed.

Source: structured-merge-diff ``typed/compare.go`` and ``typed/tofieldset.go``.
"""

from collections.abc import Callable
from typing import Any

import attrs

from kactors.api.objects import Object
from kactors.api.patch.apply.managers import Fields, Path, element_of
from kactors.api.patch.apply.shapes import ATOMIC, Shape
from kactors.interpreter import classes

#: Stands for a missing value, as opposed to ``null``.
_ABSENT = sentinel("_ABSENT")


@classes.define
class FieldDifferences:
    """The fields that differ between two states."""

    added: set[Path] = attrs.field(factory=set)
    modified: set[Path] = attrs.field(factory=set)
    removed: set[Path] = attrs.field(factory=set)

    def __bool__(self) -> bool:
        return bool(self.added or self.modified or self.removed)

    @property
    def everything(self) -> Fields:
        """All fields that differ."""
        return frozenset(self.added | self.modified | self.removed)

    def keep(self, wanted: Callable[[Path], bool]) -> None:
        """Keep only the differences in ``wanted``."""
        for paths in (self.added, self.modified, self.removed):
            paths -= {path for path in paths if not wanted(path)}

    def note(self, old: Any, new: Any, path: Path) -> None:
        """Record the difference of an atomic value, if there is one."""
        if old is _ABSENT:
            self.added.add(path)
        elif new is _ABSENT:
            self.removed.add(path)
        elif old != new:
            self.modified.add(path)


def compare(shape: Shape, old: Object, new: Object) -> FieldDifferences:
    """Return the fields that differ between two objects of a shape."""
    comparison = FieldDifferences()
    _compare_values(shape, old, new, (), comparison)
    return comparison


def _compare_values(
    shape: Shape, old: Any, new: Any, path: Path, comparison: FieldDifferences
) -> None:
    if old == new:
        return
    both_empty = _is_empty(old) and _is_empty(new)
    if shape.atomic or both_empty or not (_has_parts(old) or _has_parts(new)):
        comparison.note(old, new, path)
        return
    if shape.keys:
        _compare_items(shape, _list_or_empty(old), _list_or_empty(new), path, comparison)
    elif isinstance(old, list) or isinstance(new, list):
        comparison.note(old, new, path)  # a list without a schema
        if isinstance(old, dict) or isinstance(new, dict):
            _compare_fields(shape, old, new, path, comparison)
        return
    elif not (_is_map(old) and _is_map(new)):
        # A map has taken the place of a scalar, or the other way round.
        comparison.modified.add(path)
        _compare_fields(shape, old, new, path, comparison)
        return
    else:
        _compare_fields(shape, old, new, path, comparison)
    if old is _ABSENT:
        comparison.added.add(path)
    elif new is _ABSENT:
        comparison.removed.add(path)


def _compare_fields(
    shape: Shape, old: Any, new: Any, path: Path, comparison: FieldDifferences
) -> None:
    before, after = _dict_or_empty(old), _dict_or_empty(new)
    for name in (*before, *(added for added in after if added not in before)):
        left, right = before.get(name, _ABSENT), after.get(name, _ABSENT)
        if name in shape.present:
            # It is there, and empty, wherever the structure around it is there.
            left = _absent_as_empty(left, old)
            right = _absent_as_empty(right, new)
        _compare_values(shape.child(name) or ATOMIC, left, right, (*path, f"f:{name}"), comparison)


def _absent_as_empty(value: Any, around: Any) -> Any:
    return {} if value is _ABSENT and isinstance(around, dict) else value


def _compare_items(
    shape: Shape, old: list[Any], new: list[Any], path: Path, comparison: FieldDifferences
) -> None:
    before, after = _group_by_element(shape, old), _group_by_element(shape, new)
    for element in {**before, **after}:
        here = (*path, element)
        left, right = before.get(element, []), after.get(element, [])
        if len(left) > 1 and len(right) > 1:
            if left != right:
                comparison.modified.add(here)
            continue
        # Items that cannot be told apart have one owner together.
        old_item = left[0] if len(left) == 1 else _ABSENT
        other = right[0] if len(right) == 1 else _ABSENT
        if old_item is not _ABSENT or other is not _ABSENT:
            _compare_values(shape.item, old_item, other, here, comparison)
        if len(left) > 1:
            comparison.removed.add(here)
        elif len(right) > 1:
            comparison.added.add(here)


def _group_by_element(shape: Shape, items: list[Any]) -> dict[str, list[Any]]:
    groups: dict[str, list[Any]] = {}
    for item in items:
        groups.setdefault(element_of(shape, item), []).append(item)
    return groups


def _is_empty(value: Any) -> bool:
    return value is _ABSENT or value is None or value in ({}, [])


def _is_map(value: Any) -> bool:
    """Return whether a value is a map or null, which counts as an empty map."""
    return isinstance(value, dict) or value is _ABSENT or value is None


def _has_parts(value: Any) -> bool:
    return isinstance(value, dict | list)


def _dict_or_empty(value: Any) -> Object:
    return value if isinstance(value, dict) else {}


def _list_or_empty(value: Any) -> list[Any]:
    return value if isinstance(value, list) else []


def fields_in(shape: Shape, obj: Object) -> Fields:
    """Return the set of fields in an object."""
    paths: set[Path] = set()
    _collect_paths(shape, obj, (), paths)
    return frozenset(paths)


def _collect_paths(shape: Shape, value: Any, path: Path, paths: set[Path]) -> None:
    if (
        shape.atomic
        or not isinstance(value, dict | list)
        or (isinstance(value, list) and not shape.keys)
    ):
        paths.add(path)
        return
    if isinstance(value, list):
        for element, items in _group_by_element(shape, value).items():
            here = (*path, element)
            if len(items) == 1:
                _collect_paths(shape.item, items[0], here, paths)
            paths.add(here)
        return
    for name, item in value.items():
        here = (*path, f"f:{name}")
        _collect_paths(shape.child(name) or ATOMIC, item, here, paths)
        if not shape.names(name) or item is None or item == {}:
            paths.add(here)
