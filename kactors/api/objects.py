"""Objects: JSON-shaped dicts, and how to read, copy and change them.

Objects must not be changed, because several callers may share them: change a copy instead.
`deep_copy` returns one that shares nothing; `replaced` and `without` return one that shares all
unchanged parts.
"""

import json
from collections.abc import Hashable
from typing import Any, TypeAlias

Object: TypeAlias = dict[str, Any]
"""A Kubernetes object, or a part of one: what JSON calls an object."""


def core_object(kind: str, name: str, **metadata: str) -> Object:
    """Return an object of the core group that has only metadata, such as a Namespace."""
    return {"apiVersion": "v1", "kind": kind, "metadata": {"name": name, **metadata}}


def field(obj: Object, *path: str, default: Any = None) -> Any:
    """Return the value at ``path``, or ``default`` if a part of the path is missing.

    ``null`` counts as missing, as in upstream's decoders.
    """
    value: Any = obj
    for name in path:
        if value.__class__ is not dict and not isinstance(value, dict):
            return default
        value = value.get(name)
    return default if value is None else value


def deep_copy(value: Any) -> Any:
    """Return a deep copy of a JSON-shaped value."""
    if isinstance(value, dict):
        return {
            key: deep_copy(item) if item.__class__ in _CONTAINERS else item
            for key, item in value.items()
        }
    if isinstance(value, list):
        return [deep_copy(item) if item.__class__ in _CONTAINERS else item for item in value]
    return value


_CONTAINERS = (dict, list)


def put(obj: Object, value: Any, *path: str) -> None:
    """Set the value at ``path`` in ``obj`` itself, and create missing dicts."""
    *parents, last = path
    for name in parents:
        inner = obj.get(name)
        if not isinstance(inner, dict):
            inner = obj[name] = {}
        obj = inner
    obj[last] = value


def take_field(target: Object, source: Object, name: str) -> None:
    """Give ``target`` the field of ``source``, without a copy; remove it if that has none."""
    if name in source:
        target[name] = source[name]
    else:
        target.pop(name, None)


def replaced(obj: Object, value: Any, *path: str) -> Object:
    """Return ``obj`` with ``value`` at ``path``; the other parts are shared, not copied."""
    first, *rest = path
    if rest:
        inner = obj.get(first)
        value = replaced(inner if isinstance(inner, dict) else {}, value, *rest)
    return {**obj, first: value}


def without(obj: Object, *path: str) -> Object:
    """Return ``obj`` without the value at ``path``; ``obj`` itself if there is none."""
    first, *rest = path
    if first not in obj:
        return obj
    if not rest:
        return {key: item for key, item in obj.items() if key != first}
    inner = obj[first]
    if not isinstance(inner, dict):
        return obj
    remaining = without(inner, *rest)
    return obj if remaining is inner else {**obj, first: remaining}


def same(first: Any, other: Any) -> bool:
    """Return whether two values are equal and have the same types, at every depth."""
    return bool(type(first) is type(other) and first == other and _same_types(first, other))


def _same_types(first: Any, other: Any) -> bool:
    """Return whether equal values also have the same types, at every depth."""
    if isinstance(first, dict):
        return all(_same_types(value, other[key]) for key, value in first.items())
    if isinstance(first, list):
        return all(_same_types(*pair) for pair in zip(first, other, strict=True))
    return type(first) is type(other)


def token(value: Any) -> Hashable:
    """Return a hashable key for a value; equal keys mean equal JSON values.

    Example:
        >>> token(1) == token(1.0), token({"a": [1]}) == token({"a": [1]})
        (False, True)
    """
    if isinstance(value, str):
        return value
    if isinstance(value, dict | list):
        return (json.dumps(value, sort_keys=True),)
    return type(value).__name__, value
