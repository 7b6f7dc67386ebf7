"""Merge patches: an object that is laid over another; ``null`` deletes, lists are replaced.

Source: RFC 7386.
"""

from typing import Any

from kactors.api.errors import MalformedPatch
from kactors.api.objects import Object, deep_copy, same


def apply_merge_patch(obj: Object, patch: Any) -> Object:
    """Return ``obj`` with a merge patch applied; neither is changed.

    Raises:
        MalformedPatch: the patch is not an object.
    """
    if not isinstance(patch, dict):
        raise MalformedPatch("Invalid JSON Patch")
    return _merge_values(obj, patch)


def _merge_values(target: Any, patch: Object) -> Object:
    merged = dict(target) if isinstance(target, dict) else {}
    for key, value in patch.items():
        if value is None:
            merged.pop(key, None)
        elif isinstance(value, dict):
            merged[key] = _merge_values(merged.get(key), value)
        else:
            merged[key] = deep_copy(value)
    return merged


def create_merge_patch(old: Object, new: Object) -> Object:
    """Return the smallest merge patch from ``old`` to ``new``, which must not contain ``null``."""
    patch: Object = {key: None for key in old if key not in new}
    for key, value in new.items():
        before = old.get(key)
        if isinstance(value, dict) and isinstance(before, dict):
            if inner := create_merge_patch(before, value):
                patch[key] = inner
        elif key not in old or not same(value, before):
            patch[key] = deep_copy(value)
    return patch
