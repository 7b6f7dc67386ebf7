"""Validation and merging of objects for server-side apply.

Source: structured-merge-diff ``typed/validate.go`` and ``typed/helpers.go``.
"""

from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final

from kactors.api.errors import ApiError
from kactors.api.go_text import literal, printed
from kactors.api.objects import Object
from kactors.api.patch.apply.managers import Path, element_of, print_path
from kactors.api.patch.apply.shapes import ATOMIC, Shape


def merge(shape: Shape, live: Any, config: Any) -> Any:
    """Return a live value merged with a configuration; fields that it lacks remain.

    Both arguments stay unchanged; the result shares parts with them.
    """
    if config is None:
        has_parts = isinstance(live, dict) or (isinstance(live, list) and shape.keys)
        return live if live and has_parts and not shape.atomic else None
    if shape.atomic or live is None:
        return config
    if shape.keys and isinstance(config, list) and isinstance(live, list):
        return list(_merged_items(shape, live, config))
    if not (isinstance(config, dict) and isinstance(live, dict)):
        return config
    merged = dict(live)
    for name, value in config.items():
        merged[name] = merge(shape.child(name) or ATOMIC, live.get(name), value)
    return merged


def _merged_items(shape: Shape, live: list[Any], config: list[Any]) -> Iterator[Any]:
    """Yield the items of both lists, ordered by the configuration where possible.

    Items that are only in the live list keep their position relative to their neighbours.
    """
    before = [(element_of(shape, item), item) for item in live]
    after = [(element_of(shape, item), item) for item in config]
    old: dict[str, Any] = {}
    for element, item in before:
        old[element] = None if element in old else item  # items that stand twice are replaced
    new = dict(after)
    shared = [element for element, _ in after if element in old]
    done: dict[str, None] = {}
    left = right = 0
    while left < len(before) or right < len(after):
        if left < len(before):
            element, item = before[left]
            if element not in new:
                yield item
                left += 1
                continue
            # A shared item waits for its turn in the configuration's order.
            if element in done or (shared and shared[0] != element):
                left += 1
                continue
        element, item = after[right]
        yield merge(shape.item, old.get(element), item)
        done[element] = None
        right += 1
        if shared and shared[0] == element:
            del shared[0]


def without_fields(
    shape: Shape, obj: Object, fields: Iterable[Path], *, nulls: bool = False
) -> Object:
    """Return an object without some fields; with ``nulls``, emptied maps and lists become null."""
    root: dict[str, Any] = {}
    for path in fields:
        node = root
        for element in path:
            node = node.setdefault(element, {})
        node["."] = None
    remaining: Object = _without_fields(shape, obj, root, nulls)
    return remaining


def _without_fields(shape: Shape, value: Any, gone: Mapping[str, Any], nulls: bool) -> Any:
    if shape.atomic:
        return value
    if isinstance(value, dict):
        remaining = {}
        for name, item in value.items():
            below = gone.get(f"f:{name}")
            if below is None:
                remaining[name] = item
            elif "." not in below:
                left = _without_fields(shape.child(name) or ATOMIC, item, below, nulls)
                remaining[name] = None if nulls and left in ({}, []) else left
        return remaining
    if isinstance(value, list) and shape.keys:
        items = []
        for item in value:
            below = gone.get(element_of(shape, item))
            if below is None:
                items.append(item)
            elif "." not in below:
                items.append(_without_fields(shape.item, item, below, nulls))
        return items
    return value


_GO_TYPES: Final = {
    bool: "bool",
    str: "string",
    list: "[]interface {}",
    dict: "map[string]interface {}",
}


def check_declared(shape: Shape, config: Object) -> None:
    """Raise an error if a configuration has unknown or mistyped fields.

    Raises:
        ApiError: the configuration has an unknown field, a value of a wrong type, or a duplicate
            item.
    """
    if fault := find_fault(shape, config):
        raise ApiError(f"failed to create typed patch object ({described(config)}): {fault}")


def described(config: Object) -> str:
    """Return the name and kind of a configuration for error messages."""
    group, _, version = str(config.get("apiVersion") or "").rpartition("/")
    meta = config.get("metadata") or {}
    namespace, name = (
        value if isinstance(value := meta.get(field), str) else ""
        for field in ("namespace", "name")
    )
    return f"{namespace}/{name}; {group}/{version}, Kind={config.get('kind') or ''}"


def find_fault(shape: Shape, config: Object) -> str:
    """Return the errors in a configuration, as upstream prints them; empty if there are none."""
    faults = list(_shape_faults(shape, config, ()))
    return faults[0] if len(faults) == 1 else "\n  ".join(["errors:", *faults]) if faults else ""


def _shape_faults(shape: Shape, value: Any, path: Path) -> Iterator[str]:
    if value is None or not shape.holds:
        return
    if problem := _mismatch(shape.holds, value):
        yield f"{print_path(path)}: {problem}" if path else problem
    elif shape.holds == "list":
        yield from _faults_in_list(shape, value, path)
    elif shape.holds == "map":
        for name, item in value.items():
            here = (*path, f"f:{name}")
            child = shape.child(name)
            if child is None:
                yield f"{print_path(here)}: field not declared in schema"
                return
            yield from _shape_faults(child, item, here)


def _mismatch(holds: str, value: Any) -> str:
    """Return the type error of a value; empty if there is none."""
    match holds:
        case "numeric":
            if isinstance(value, bool) or not isinstance(value, int | float):
                return f"expected numeric (int or float), got {_GO_TYPES[type(value)]}"
        case "string":
            if not isinstance(value, str):
                return f"expected string, got &value.valueUnstructured{{Value:{literal(value)}}}"
        case "boolean" | "scalar" | "list" | "map":
            wanted = {"boolean": bool, "list": list, "map": dict}.get(holds, str | int | float)
            if not isinstance(value, wanted):
                expected = "any scalar" if holds == "scalar" else holds
                return f"expected {expected}, got &{{{printed(value)}}}"
    return ""


def _faults_in_list(shape: Shape, items: list[Any], path: Path) -> Iterator[str]:
    seen: set[str] = set()
    for index, item in enumerate(items):
        if not shape.keys:
            yield from _shape_faults(shape.item, item, (*path, f"i:{index}"))
            continue
        if problem := _no_element(shape, item):
            yield f"{print_path(path)}: element {index}: {problem}"
            return
        element = element_of(shape, item)
        if element in seen:
            yield f"{print_path(path)}: duplicate entries for key {print_path((element,))}"
        seen.add(element)
        yield from _shape_faults(shape.item, item, (*path, element))


def _no_element(shape: Shape, item: Any) -> str:
    """Return why an item cannot be identified; empty if it can."""
    if shape.keys == ("=",):
        if isinstance(item, dict):
            return "associative list without keys has an element that's a map type"
        if isinstance(item, list):
            return "not supported: associative list with lists as elements"
        return (
            "associative list without keys has an element that's an explicit null"
            if item is None
            else ""
        )
    if item is None:
        return "associative list with keys may not have a null element"
    if not isinstance(item, dict):
        return "associative list with keys may not have non-map elements"
    if any(key in item or key in shape.defaults for key in shape.keys):
        return ""
    keys = " ".join(f'"{key}"' for key in shape.keys)
    return (
        f"associative list with keys has an element that omits all key fields [{keys}] (and "
        "doesn't have default values for any key fields)"
    )
