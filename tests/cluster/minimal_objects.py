"""Generates small valid objects of every kind, in which one field is missing, empty or minimal.

A variant begins as the kind's valid example with one change. What validation then misses is added,
guided by its errors, so nothing here repeats the rules of a kind.
"""

import re
from collections.abc import Iterator
from typing import Any, NamedTuple

from kactors.api.errors import ApiError, Invalid
from kactors.api.field_errors import FieldError, FieldErrorType
from kactors.api.objects import Object, deep_copy
from kactors.api.registry import REGISTRY
from kactors.api.rest import before_update
from kactors.api.schema import definition
from tests.api.kinds.objects import VALID, created, received, sent

Path = tuple[str | int, ...]

#: The name that references get; the test has objects of this name.
NAME = "a"
_TIME = "2030-01-01T00:00:00Z"
_SAMPLES: dict[str, tuple[Any, ...]] = {
    "s": (NAME, "example.com/a", "/a", "10.0.0.1", "10.0.0.0/24", "true", "1", "metadata.name"),
    "i": (1,), "l": (1, 600), "f": (1,), "b": (True,), "y": ("YQ==",), "q": ("1",), "x": (1,),
    "t": (_TIME,), "u": (_TIME.replace("Z", ".000000Z"),), "*": ({},),
}  # fmt: skip
_ZEROS: dict[str, Any] = {"s": "", "i": 0, "l": 0, "b": False, "q": "0", "x": 0}
_RESOURCE_KEYS = ("cpu", "storage")
_REPAIRS_MAX = 12
_EXISTS = {"key": NAME, "operator": "Exists"}
_TARGET = {"type": "AverageValue", "averageValue": "1"}
_METRIC = {"metric": {"name": NAME}, "target": _TARGET}
#: Small values of definitions whose errors do not tell what is valid.
_STARTS: dict[str, Object] = {
    "@meta.v1.LabelSelectorRequirement": _EXISTS,
    "@core.v1.NodeSelectorRequirement": {
        "key": "metadata.name", "operator": "In", "values": ["n1"],
    },
    "@core.v1.Toleration": _EXISTS,
    "@core.v1.Taint": {"key": NAME, "effect": "NoExecute"},
    "@core.v1.VolumeMount": {"name": NAME, "mountPath": "/a"},
    "@core.v1.EphemeralContainer": {"name": "e", "image": "i"},
    "@core.v1.DownwardAPIVolumeFile": {"path": NAME, "fieldRef": {"fieldPath": "metadata.name"}},
    "@core.v1.ServiceAccountTokenProjection": {"path": NAME},
    "@core.v1.PodCondition": {"type": "Ready"},
    "@core.v1.ContainerResizePolicy": {"resourceName": "cpu", "restartPolicy": "NotRequired"},
    "@core.v1.ScopedResourceSelectorRequirement": {
        "scopeName": "PriorityClass", "operator": "Exists",
    },
    "@autoscaling.v2.ResourceMetricSource": {"name": "cpu", "target": _TARGET},
    "@autoscaling.v2.ContainerResourceMetricSource": {
        "name": "cpu", "container": "c", "target": _TARGET,
    },
    "@autoscaling.v2.PodsMetricSource": _METRIC,
    "@autoscaling.v2.ExternalMetricSource": _METRIC,
    "@autoscaling.v2.ObjectMetricSource": {
        **_METRIC, "describedObject": {"kind": "Service", "name": "web"},
    },
    "@core.v1.PersistentVolumeClaimTemplate": VALID["PersistentVolumeClaim"],
    "@core.v1.PersistentVolumeClaim": {
        "metadata": {"name": NAME}, **VALID["PersistentVolumeClaim"],
    },
    "@resource.v1.DeviceRequestAllocationResult": {
        "request": "r", "driver": "d.example.com", "pool": "p", "device": NAME,
    },
}  # fmt: skip
#: Changes of the examples, by which they refer to the test's node and objects.
_REFERENCES: dict[str, list[tuple[str, Any]]] = {
    "Pod": [("spec.volumes", [{"name": NAME}])],
    "Service": [("spec.type", "LoadBalancer")],
    "ResourceSlice": [("spec.nodeName", "n1"), ("spec.devices", [{"name": NAME}])],
    "VolumeAttachment": [("spec.nodeName", "n1"), ("spec.source.persistentVolumeName", NAME)],
    "MutatingAdmissionPolicyBinding": [("spec.policyName", NAME)],
    "ValidatingAdmissionPolicyBinding": [("spec.policyName", NAME)],
}


class Change(NamedTuple):
    """A value at a path in the example of a kind; ``...`` removes what is there."""

    kind: str
    path: Path
    value: Any

    @property
    def subresource(self) -> str:
        """The subresource through which the change is written; empty for none."""
        if self.path[:2] == ("spec", "ephemeralContainers"):
            return "ephemeralcontainers"
        has_status = REGISTRY.by_name(self.kind).subresource("status") is not None
        return "status" if self.path[0] == "status" and has_status else ""

    def __str__(self) -> str:
        return f"{self.kind}.{'.'.join(map(str, self.path))} = {self.value!r}"


def example_of(kind: str) -> Object:
    """Return the valid object of a kind that variants begin as."""
    return sent(kind, *_REFERENCES.get(kind, ()))


def changes_of(kind: str) -> Iterator[Change]:
    """Yield the changes for every field of a kind."""
    yield Change(kind, ("metadata", "labels"), {"app": "web"})
    yield Change(kind, ("metadata", "finalizers"), ["example.com/a"])
    for owner in ("Node", "ReplicaSet", "StatefulSet", "DaemonSet", "Job", "CronJob", "Pod"):
        version = REGISTRY.by_name(owner).api_version
        reference = {"apiVersion": version, "kind": owner, "name": NAME, "uid": NAME}
        yield Change(kind, ("metadata", "ownerReferences"), [{**reference, "controller": True}])
    for path, value in field_values(REGISTRY.by_name(kind).schema, example_of(kind)):
        yield Change(kind, path, value)


def field_values(schema: str, example: Object) -> Iterator[tuple[Path, Any]]:
    """Yield the path of each field with its smallest values, apart from the metadata."""
    for path, type_ in _paths(f"@{schema}", (), ()):
        if path[0] in {"apiVersion", "kind", "metadata"}:
            continue
        if _value_at(example, path) is not None:
            yield path, ...
        if type_[0] in "@{[":
            yield path, [] if type_[0] == "[" else {}
        else:
            yield path, _SAMPLES[type_][0]
            if type_ in _ZEROS:
                yield path, _ZEROS[type_]


def _paths(type_: str, path: Path, around: tuple[str, ...]) -> Iterator[tuple[Path, str]]:
    """Yield the paths in a type, with their types; pod specs are varied only in pods."""
    if type_ in around or (type_ == "@core.v1.PodSpec" and len(path) > 1):
        return
    for key, inner in _parts(type_):
        yield (*path, key), inner
        yield from _paths(inner, (*path, key), (*around, type_) if type_[0] == "@" else around)


def _parts(type_: str) -> list[tuple[str | int, str]]:
    """Return the fields of a type, or one key of its items, with their types."""
    match type_[0]:
        case "@" if type_ == "@meta.v1.ObjectMeta":
            return [("labels", "{s")]
        case "@":
            return [(key, field.type) for key, field in definition(type_[1:]).fields.items()]
        case "[":
            return [(0, type_[1:])]
        case "{":
            return [(key, type_[1:]) for key in (_RESOURCE_KEYS if type_ == "{q" else (NAME,))]
    return []


def _value_at(value: Any, path: Path) -> Any:
    for key in path:
        try:
            value = value[key]
        except LookupError, TypeError:
            return None
    return value


def with_value(obj: Any, path: Path, value: Any) -> Any:
    """Return a copy with a value at a path."""
    if not path:
        return value
    key = path[0]
    inner = with_value(_value_at(obj, (key,)), path[1:], value)
    if isinstance(key, int):
        return [] if inner is ... else [inner]
    others = {name: item for name, item in (obj or {}).items() if name != key}
    return others if inner is ... else {**others, key: inner}


def variant(change: Change, choice: int) -> Object | None:
    """Return a valid object with a change; None if none was found.

    Args:
        choice: decides among the values of enumerations.
    """
    obj, type_ = example_of(change.kind), f"@{REGISTRY.by_name(change.kind).schema}"
    for depth, key in enumerate(change.path, 1):
        type_ = dict(_parts(type_)).get(key, "*")
        if type_ in _STARTS and _value_at(example_of(change.kind), change.path[:depth]) is None:
            obj = with_value(obj, change.path[:depth], _STARTS[type_])
    if change.value != {} or type_ not in _STARTS:
        obj = with_value(obj, change.path, change.value)
    errors = _errors(obj, change)
    for _ in range(_REPAIRS_MAX):
        if not errors:
            return obj
        for repaired in _repairs(obj, errors[0], change, choice):
            left = _errors(repaired, change)
            if _is_progress(errors, left):
                obj, errors = repaired, left
                break
        else:
            return None
    return None


def _is_progress(before: list[FieldError], after: list[FieldError]) -> bool:
    """Return whether the first error is gone, and no value has become invalid or forbidden."""
    known = {(error.field, error.type) for error in before[1:]}
    first = before[0].field, before[0].type
    new = [error for error in after if (error.field, error.type) not in known]
    return all((error.field, error.type) != first for error in after) and all(
        (error.type is not FieldErrorType.INVALID or not error.value)
        and error.type is not FieldErrorType.FORBIDDEN
        for error in new
    )


def _errors(obj: Object, change: Change) -> list[FieldError]:
    """Return the errors of an object; if its status is changed, those of that update."""
    resource = REGISTRY.by_name(change.kind)
    try:
        first = example_of(change.kind) if change.subresource else obj
        stored = created(change.kind, *((key, first.get(key)) for key in sent(change.kind) | first))
        if change.subresource:
            new = received({**obj, "metadata": stored["metadata"]})
            is_status = change.subresource == "status"
            before_update(resource, new, stored, status=is_status, subresource=change.subresource)
    except Invalid as refusal:
        return list(refusal.errors)
    except ApiError as refusal:
        return [FieldError(FieldErrorType.FORBIDDEN, "", str(refusal))]
    return []


def _repairs(obj: Object, error: FieldError, change: Change, choice: int) -> Iterator[Object]:
    """Yield objects that may not have an error: with a value at its path, or without a rival."""
    path, type_ = _locate(error.field, change)
    is_exact = bool(path) and error.field.rstrip("]").endswith(str(path[-1]))
    supported = re.findall(r'"([^"]+)"', error.detail)
    if path[-1:] == ("type",) and len(change.path) >= len(path):  # it may name the changed field
        member = str(change.path[len(path) - 1])
        yield with_value(obj, path, member[0].upper() + member[1:])
    if type_ in {"s", "[s"} and supported:
        value = supported[choice % len(supported)]
        yield with_value(obj, path, value if type_ == "s" else [value])
    for depth in range(len(path), 0, -1):
        # Of fields that exclude each other, the example has one, and the change adds another.
        if path[: depth - 1] == change.path[: depth - 1] and len(change.path) >= depth:
            rivals = _value_at(example_of(change.kind), path[: depth - 1])
            inner = _value_at(example_of(change.kind), path) if depth == len(path) else None
            for place, parts in ((path, inner), (path[: depth - 1], rivals)):
                for key in parts if isinstance(parts, dict) and place else ():
                    if (*place, key) != change.path[: len(place) + 1]:
                        yield with_value(obj, (*place, key), ...)
    if path and is_exact:
        for inner_path, value in _fillings(type_, path, depth=2):
            is_free = inner_path == path and type_ in _SAMPLES
            if is_free or not _value_at(obj, inner_path):
                yield with_value(obj, inner_path, deep_copy(value))


def _fillings(type_: str, path: Path, depth: int) -> Iterator[tuple[Path, Any]]:
    """Yield small values for a path, and for the paths a little below it."""
    if type_ in _STARTS:
        yield path, _STARTS[type_]
    elif type_ in _SAMPLES:
        yield from ((path, sample) for sample in _SAMPLES[type_])
    elif type_[0] == "@":
        yield path, {}
    for key, inner in _parts(type_) if depth else ():
        yield from _fillings(inner, (*path, key), depth - 1)


def _locate(text: str, change: Change) -> tuple[Path, str]:
    """Return the path that an error names, as far as it exists, and its type."""
    path: Path = ()
    type_ = f"@{REGISTRY.by_name(change.kind).schema}"
    for word in re.findall(r"[^.\[\]]+", text):
        if type_[0] == "[" and not word.isdecimal():  # some errors leave out the index
            path, type_ = (*path, 0), type_[1:]
        key = 0 if word.isdecimal() else word
        inner = type_[1:] if type_[0] == "{" else dict(_parts(type_)).get(key)
        if inner is not None:
            path, type_ = (*path, key), inner
    return path, type_
