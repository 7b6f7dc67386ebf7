"""Adds the OpenAPI v2 documents of extension servers to that of the apiserver.

Source: ``pkg/aggregator/aggregator.go`` of k8s.io/kube-openapi,
`MergeSpecsIgnorePathConflictRenamingDefinitionsAndParameters`.
"""

from collections.abc import Iterator, Mapping
from itertools import count
from typing import Any, Final

from kactors.api.objects import Object

_PARTS: Final = ("definitions", "parameters")
_KINDS: Final = "x-kubernetes-group-version-kind"


def merge_specs(whole: Object, spec: Object, prefix: str) -> Object:
    """Return an OpenAPI v2 document with the paths of another one, and their references.

    A definition or a parameter whose name is taken by another one gets a new name.

    Args:
        whole: the document of the apiserver.
        spec: the document of an extension server.
        prefix: the beginning of the paths to add, such as ``/apis/metrics.example.com/v1/``.

    Example:
        >>> own = {"paths": {"/a": {}}, "definitions": {"Pot": {"type": "object"}}}
        >>> pot = {"$ref": "#/definitions/Pot"}
        >>> tea = {"paths": {"/b/1": pot, "/c": {}}, "definitions": {"Pot": {"type": "string"}}}
        >>> merge_specs(own, tea, "/b/")
        {'paths': {'/a': {}, '/b/1': {'$ref': '#/definitions/Pot_v2'}}, 'definitions': \
{'Pot': {'type': 'object'}, 'Pot_v2': {'type': 'string'}}}
    """
    known = whole.get("paths") or {}
    paths = {
        path: item
        for path, item in (spec.get("paths") or {}).items()
        if path.startswith(prefix) and path not in known
    }
    used = _used(spec, paths)
    names: dict[str, str] = {}
    added: dict[str, Object] = {part: {} for part in _PARTS}
    for reference, value in used.items():
        part, _, name = reference.removeprefix("#/").partition("/")
        taken = whole.get(part) or {}
        chosen = _free_name(name, value, taken, spec.get(part) or {})
        names[reference] = f"#/{part}/{chosen}"
        if chosen not in taken:
            added[part][chosen] = value
    merged = {**whole, "paths": {**known, **_renamed(paths, names)}}
    for part, values in added.items():
        if values:
            merged[part] = {**(whole.get(part) or {}), **_renamed(values, names)}
    return merged


def _used(spec: Object, paths: Object) -> dict[str, Any]:
    """Return the definitions and parameters that paths refer to, directly or not."""
    reachable: dict[str, Any] = {}
    left = list(_find_references(paths))
    while left:
        reference = left.pop()
        part, _, name = reference.removeprefix("#/").partition("/")
        values = spec.get(part) if part in _PARTS else None
        if reference not in reachable and isinstance(values, dict) and name in values:
            reachable[reference] = values[name]
            left += _find_references(values[name])
    return dict(sorted(reachable.items()))


def _find_references(value: Any) -> Iterator[str]:
    if isinstance(value, list):
        for item in value:
            yield from _find_references(item)
    elif isinstance(value, dict):
        for name, item in value.items():
            if name == "$ref" and isinstance(item, str):
                yield item
            else:
                yield from _find_references(item)


def _free_name(name: str, value: Any, taken: Mapping[str, Any], others: Mapping[str, Any]) -> str:
    """Return a name that is unused, or that already has this value."""
    if name not in taken or _same(taken[name], value):
        return name
    for number in count(2):
        chosen = f"{name}_v{number}"
        if chosen in taken and _same(taken[chosen], value):
            return chosen
        if chosen not in taken and chosen not in others:
            return chosen
    raise AssertionError("numbers do not end")


def _same(first: Any, other: Any) -> bool:
    """Return whether two definitions are equal but for the kinds that they name."""
    if not (isinstance(first, dict) and isinstance(other, dict)):
        return bool(first == other)
    return {**first, _KINDS: None} == {**other, _KINDS: None}


def _renamed(value: Any, names: Mapping[str, str]) -> Any:
    """Return a value whose references have their new names."""
    if isinstance(value, list):
        return [_renamed(item, names) for item in value]
    if not isinstance(value, dict):
        return value
    return {
        name: names.get(item, item)
        if name == "$ref" and isinstance(item, str)
        else _renamed(item, names)
        for name, item in value.items()
    }
