"""Definitions and their fields, loaded from ``structure.json`` on first use.

A type is a text: ``s`` string, ``i`` int32, ``l`` int64, ``f`` float64, ``b`` boolean, ``y`` bytes
in base64, ``q`` quantity, ``t`` time, ``u`` time with microseconds, ``x`` int or string, ``*``
anything, ``@name`` a definition, ``[T`` a list of T, ``{T`` a map to T.
"""

import json
from collections.abc import Callable, Iterable
from difflib import unified_diff
from functools import cache
from importlib.resources import files
from typing import Any, Final

import attrs

from kactors.api.errors import UnknownKind
from kactors.api.features import MINOR, validated_with
from kactors.api.objects import Object, deep_copy
from kactors.interpreter import classes


@classes.frozen
class Field:
    """One field of a definition.

    Attributes:
        type: the text of its type.
        required: whether every object has it.
        keys: the keys of a list, the fields that tell its items apart; ``("=",)`` if it is a set.
        atomic: whether a map, or an object, is replaced as a whole by server-side apply.
        merge_key: the merge key of a list, the field by which a strategic merge patch finds items.
        merge: whether a strategic merge patch merges the list instead of replacing it.
        retain_keys: whether such a patch says by ``$retainKeys`` which fields stay.
        replace: whether such a patch replaces the object instead of merging it.
        omitted: whether an empty text, a zero or ``false`` is the same as no value.
    """

    type: str
    required: bool = False
    keys: tuple[str, ...] = ()
    merge_key: str = ""
    merge: bool = False
    retain_keys: bool = False
    atomic: bool = False
    replace: bool = False
    omitted: bool = False

    @property
    def item(self) -> str:
        """The type of the items of a list or map."""
        return self.type[1:]

    @property
    def definition(self) -> "Definition | None":
        """The definition of the field's values or items; ``None`` if they are plain."""
        name = self.type.lstrip("[{")
        return definition(name[1:]) if name.startswith("@") else None


@classes.frozen
class Definition:
    """A kind, or a part of one.

    Attributes:
        name: such as ``core.v1.PodSpec``.
        atomic: whether server-side apply replaces it as a whole, unless a field says otherwise.
    """

    name: str
    fields: dict[str, Field] = attrs.field(hash=False)
    atomic: bool = False

    @property
    def go_name(self) -> str:
        """The name of upstream's type, as its decoder prints it."""
        return self.name.rpartition(".")[2]


@cache
def _structure() -> dict[str, Any]:
    text = (files("kactors.api.schema") / "structure.json").read_text(encoding="utf-8")
    structure: dict[str, Any] = json.loads(text)
    return structure


@cache
def _load_field_names(file: str) -> dict[str, str]:
    """Return a table with some fields of each definition, separated by spaces."""
    names: dict[str, str] = json.loads((files("kactors.api.schema") / file).read_text("utf-8"))
    return names


@cache
def removed_definitions() -> dict[str, Any]:
    """Return the entries of API versions that only older releases serve, by their names."""
    text = (files("kactors.api.schema") / "removed.json").read_text(encoding="utf-8")
    entries: dict[str, Any] = json.loads(text)
    return entries


@cache
def _load_previous_definitions() -> dict[str, Any]:
    """Return the entries that are different in the release before the newest."""
    text = (files("kactors.api.schema") / "previous.json").read_text(encoding="utf-8")
    entries: dict[str, Any] = json.loads(text)
    return entries


def _definition_entry(name: str, minor: int) -> Any:
    previous = _load_previous_definitions().get(name) if minor < MINOR else None
    return previous or _structure().get(name) or removed_definitions().get(name)


@cache
def definition(name: str, minor: int = MINOR) -> Definition:
    """Return the definition of this name in a release.

    Raises:
        UnknownKind: no definition has this name.
    """
    entry = _definition_entry(name, minor)
    if entry is None:
        raise UnknownKind(f"the structure of {name!r}")
    required = entry["r"]
    omitted = _load_field_names("omitted.json").get(name, entry.get("o", "")).split()
    return Definition(
        name,
        {
            key: _parse_field(written, required=key in required, omitted=key in omitted)
            for key, written in entry["p"].items()
        },
        "a" in entry,
    )


def _parse_field(written: Any, *, required: bool, omitted: bool) -> Field:
    if isinstance(written, str):
        return Field(written, required, atomic=_is_atomic(written), omitted=omitted)
    kind, keys, merge_key, strategy = written
    strategies = strategy.split(",")
    atomic = keys == ["!"] or (keys != ["+"] and _is_atomic(kind))
    return Field(
        kind,
        required,
        () if keys in _OF_MAPS else tuple(keys),
        merge_key,
        "merge" in strategies,
        "retainKeys" in strategies,
        atomic,
        "replace" in strategies,
    )


_OF_MAPS = (["!"], ["+"])


def _is_atomic(kind: str) -> bool:
    """Return whether a type is a definition that is always atomic."""
    return kind[0] == "@" and "a" in _definition_entry(kind[1:], MINOR)


_INTERNAL_EMPTY: Final = {"s": "", "i": 0, "b": False, "q": "0", "x": 0}
"""The internal value of a field that was left out, by type; other types have ``null``."""
_MOVED: Final = ("hostNetwork", "hostPID", "hostIPC", "shareProcessNamespace", "hostUsers")
"""Fields of a pod's spec that are in its security context internally, up to 1.36."""


_METADATA: Final = (
    "name", "generateName", "namespace", "uid", "resourceVersion", "generation",
    "creationTimestamp", "deletionTimestamp", "deletionGracePeriodSeconds", "labels", "annotations",
    "ownerReferences", "finalizers",
)  # fmt: skip
_WITH_METADATA: Final = {
    "core.PersistentVolumeClaimTemplate",
    "core.PodTemplateSpec",
    "resource.ResourceClaimTemplateSpec",
}


@cache
def _load_internal_structs(is_newest: bool) -> dict[str, list[tuple[str, str, str]]]:
    structs: dict[str, str] = {}
    for file in ("internal.json",) if is_newest else ("internal.json", "previous_internal.json"):
        structs |= json.loads((files("kactors.api.schema") / file).read_text(encoding="utf-8"))
    return {
        name: [_parse_internal_field(written) for written in fields.split()]
        for name, fields in structs.items()
    }


def _parse_internal_field(text: str) -> tuple[str, str, str]:
    go_name, _, rest = text.partition(":")
    name, _, kind = rest.partition(":")
    return go_name, name or go_name[0].lower() + go_name[1:], kind


def as_internal(name: str, obj: Object | None) -> Any:
    """Return a part of an object in upstream's internal form, such as ``core.PodSpec``.

    Upstream checks objects in an internal form. Errors that show a part of one print its Go
    structs: all fields, in their order, by their Go names. ``internal.json`` has these, for the
    structs that messages show: the name in Go, the name in an object, and the type.

    Source: kubernetes pkg/apis/*/types.go; apimachinery pkg/util/diff/diff.go.
    """
    if obj is None:
        return None
    if name == "core.PodSpec":
        moved = {key: obj[key] for key in _MOVED if key in obj}
        obj = {**obj, "securityContext": {**(obj.get("securityContext") or {}), **moved}}
    fields = _load_internal_structs(validated_with("InternalStructs"))[name]
    shown = {go_name: _shown(kind, obj.get(key)) for go_name, key, kind in fields}
    if name not in _WITH_METADATA:
        return shown
    meta: Object = obj.get("metadata") or {}
    return {key: _shown("", meta[key]) for key in _METADATA if key in meta} | shown


def _shown(kind: str, value: Any) -> Any:
    """Return a field's value in upstream's internal form."""
    if kind[:1] == "@":  # a struct that is always there
        return as_internal(kind[1:], value or {})
    if value is None:
        return _INTERNAL_EMPTY.get(kind)
    if kind[:1] == "*":
        return as_internal(kind[1:], value)
    if kind[:1] == "[":
        return [as_internal(kind[1:], item) for item in value]
    if isinstance(value, dict) and all(isinstance(item, str) for item in value.values()):
        return dict(sorted(value.items()))
    return value


def internal_diff(name: str, old: Object | None, new: Object | None) -> str:
    """Return the line-by-line difference of two structs, with three lines of context."""
    before, after = (
        json.dumps(as_internal(name, obj), indent=1, ensure_ascii=False).splitlines(keepends=True)
        for obj in (old, new)
    )
    before[-1] += "\n"
    after[-1] += "\n"
    return "".join(list(unified_diff(before, after))[2:])


_RECURSIVE: Final = "apiextensions.v1.JSONSchemaProps"
_EMPTY: Final = {"s": "", "i": 0, "l": 0, "f": 0, "b": False, "q": "0", "x": 0}
#: An empty list does not survive upstream's storage.
_MISSING: Final[tuple[Any, ...]] = (None, [], ())


#: It takes all structs of a field at once, because calls are most of the cost, and the values that
#: count as missing.
Filler = Callable[[Iterable[Object], tuple[Any, ...]], None]


def fill_written(name: str, obj: Object, minor: int = MINOR, *, keeps_lists: bool = False) -> None:
    """Add the fields that upstream always writes to ``obj``, which the caller may change.

    Upstream's objects are Go structs: what is no pointer, and not marked ``omitempty``, has a value
    always, and scripts rely on it: ``status: {}``, ``status.replicas: 0``, ``rules: null``. The
    OpenAPI definitions do not tell pointers from values, hence ``written.json``.

    Source: kubernetes staging/src/k8s.io/api/*/v1/types.go.

    Args:
        keeps_lists: whether empty lists stay, as they do until upstream stores the object.
    """
    if (fill := _filler(name, minor)) is not None:
        fill((obj,), (None,) if keeps_lists else _MISSING)


@cache
def written_fields(name: str, minor: int = MINOR) -> tuple[tuple[str, Any], ...]:
    """Return the fields that a definition always writes, with zero values that must not change."""
    listed = _load_field_names("written.json").get(name, "").split()
    return tuple(
        (key, _empty(field.type) if key in listed else None)
        for key, field in definition(name, minor).fields.items()
        if key in listed or f"*{key}" in listed
    )


def _empty(kind: str) -> Any:
    """Return the zero value of a type, as Go writes it."""
    if kind[0] != "@":
        return _EMPTY.get(kind)
    empty: Object = {}
    fill_written(kind[1:], empty)
    return empty


@cache
def _filler(name: str, minor: int) -> Filler | None:
    """Return a function that adds the fields a definition always writes; None if there are none."""
    if name == _RECURSIVE:
        return None
    written, parts = written_fields(name, minor), {}
    for key, field in definition(name, minor).fields.items():
        inner = field.type.lstrip("[{")
        if inner[0] == "@" and (fill := _filler(inner[1:], minor)) is not None:
            parts[key] = (field.type[0], fill)
    if not written and not parts:
        return None

    def fill_in(objects: Iterable[Object], missing: tuple[Any, ...]) -> None:
        for obj in objects:
            for key, empty in written:
                if not (value := obj.get(key)) and value in missing:
                    obj[key] = deep_copy(empty) if isinstance(empty, dict) else empty
            for key in obj if parts else ():
                if key in parts and (value := obj[key]) is not None:
                    shape, fill = parts[key]
                    inner = (value,) if shape == "@" else value if shape == "[" else value.values()
                    fill(inner, missing)

    return fill_in
