"""Pruning and defaulting of custom objects, prepared once for each schema.

Source: ``pkg/apiserver/schema/{pruning,defaulting,objectmeta}`` of k8s.io/apiextensions-apiserver;
``pkg/apiserver/schema/{listtype,objectmeta}/validation.go`` of k8s.io/apiextensions- apiserver.
"""

import json
from collections.abc import Iterator, Sequence
from contextlib import suppress
from functools import partial
from typing import Any, Final

from kactors.api.errors import BadRequest
from kactors.api.field_errors import FieldError, duplicate, invalid, required
from kactors.api.names import is_dns1035_label, is_path_segment_name
from kactors.api.objects import Object, deep_copy
from kactors.api.schema import conform
from kactors.api.validation.metadata import validate_object_meta

OF_EVERY_OBJECT: Final = ("apiVersion", "kind", "metadata")
_META: Final = "meta.v1.ObjectMeta"
_SCALARS: Final = frozenset({str, int, float, bool})


class Form:
    """Prunes and defaults the values of one schema.

    Args:
        is_lenient: whether malformed kinds and metadata of embedded objects are dropped instead of
            refused, because stored objects may be older than their schema.

    Attributes:
        has_defaults: whether there is a default anywhere in it.
    """

    __slots__ = (
        "_default",
        "_embedded",
        "_has_default",
        "_is_lenient",
        "_items",
        "_nullable",
        "_others",
        "_preserves",
        "_properties",
        "has_defaults",
    )

    def __init__(self, schema: Object, *, is_lenient: bool = False) -> None:
        self.has_defaults: bool
        self._is_lenient = is_lenient
        make = partial(Form, is_lenient=is_lenient)
        self._preserves = bool(schema.get("x-kubernetes-preserve-unknown-fields"))
        self._embedded = bool(schema.get("x-kubernetes-embedded-resource"))
        self._nullable = bool(schema.get("nullable"))
        self._default = schema.get("default")
        self._has_default = self._default is not None
        properties = schema.get("properties") or {}
        self._properties = {name: make(inner) for name, inner in properties.items()}
        others, items = schema.get("additionalProperties"), schema.get("items")
        # What may be there without a schema of its own is like a schema that specifies nothing.
        others = {"nullable": True} if isinstance(others, bool) else others
        self._others = None if others is None else make(others)
        self._items = make(items) if isinstance(items, dict) else None
        below = (*self._properties.values(), self._others, self._items)
        self.has_defaults = self._has_default or any(
            form is not None and form.has_defaults for form in below
        )

    def prune(
        self,
        value: Any,
        path: str,
        unknown: list[str],
        *,
        keeps: bool = False,
        drops_null: bool = True,
    ) -> Any:
        """Return a copy of a value with only the fields that its schema specifies.

        Args:
            unknown: receives the paths of removed fields.
            keeps: whether a surrounding value preserves unknown fields.
            drops_null: whether to remove ``null`` values that the schema does not allow.
        """
        keeps = keeps or self._preserves
        if isinstance(value, list):
            if self._items is None:
                if keeps:
                    return deep_copy(value)
                return [
                    _emptied(element, f"{path}[{at}]", unknown) for at, element in enumerate(value)
                ]
            return [
                self._items.prune(
                    item, f"{path}[{at}]", unknown, keeps=keeps, drops_null=drops_null
                )
                for at, item in enumerate(value)
            ]
        if not isinstance(value, dict):
            return value
        if self._embedded and self._is_lenient:
            value = _without_malformed(value)
        pruned: Object = {}
        for name, item in value.items():
            inner = self._properties.get(name, self._others)
            if self._embedded and name in OF_EVERY_OBJECT:
                coerced = _coerced(name, item, path, unknown) if drops_null else deep_copy(item)
                pruned[name] = coerced
            elif inner is not None and item.__class__ in _SCALARS:  # saves most calls
                pruned[name] = item
            elif inner is not None:
                if drops_null and inner._is_missing(item) and not inner._has_default:
                    continue
                here = _child_path(path, name)
                pruned[name] = inner.prune(item, here, unknown, drops_null=drops_null)
            elif keeps:
                pruned[name] = deep_copy(item)
            else:
                unknown.append(_child_path(path, name))
        return pruned

    def default(self, value: Any) -> None:
        """Set the defaults, also in place of ``null`` values that the schema does not allow."""
        if not self.has_defaults:
            return
        if isinstance(value, list):
            if self._items is not None:
                for at in range(len(value)):
                    self._items._fill(value, at)
        elif isinstance(value, dict):
            for name, inner in self._properties.items():
                if inner._has_default and name not in value:
                    value[name] = None
                    inner._fill(value, name, absent=True)
                elif inner.has_defaults and name in value:
                    inner._fill(value, name)
            if self._others is not None and self._others.has_defaults:
                for name in value:
                    if name not in self._properties:
                        self._others._fill(value, name)

    def _fill(self, around: Any, key: Any, *, absent: bool = False) -> None:
        """Set the defaults of a nested value."""
        if absent or (self._has_default and self._is_missing(around[key])):
            around[key] = deep_copy(self._default)
        self.default(around[key])

    def _is_missing(self, value: Any) -> bool:
        return value is None and not self._nullable


def _emptied(value: Any, path: str, unknown: list[str]) -> Any:
    """Return a value without its fields, because the schema specifies none."""
    if isinstance(value, list):
        return [_emptied(element, f"{path}[{at}]", unknown) for at, element in enumerate(value)]
    if not isinstance(value, dict):
        return value
    unknown += [f"{path}.{name}" for name in value]
    return {}


def _without_malformed(obj: Object) -> Object:
    """Return an embedded object without the fields that `_coerced` would refuse."""
    kept = {
        name: item
        for name, item in obj.items()
        if name not in OF_EVERY_OBJECT or isinstance(item, dict if name == "metadata" else str)
    }
    if isinstance(obj.get("metadata"), dict):
        kept["metadata"] = {}
        for name, item in obj["metadata"].items():
            with suppress(BadRequest):
                kept["metadata"] |= conform(_META, {name: item}).obj
    return kept


def _coerced(name: str, value: Any, path: str, unknown: list[str]) -> Any:
    """Return ``apiVersion``, ``kind`` or ``metadata`` of an embedded object in its proper form.

    Raises:
        BadRequest: the value has another type.
    """
    here = _child_path(path, name)
    if name != "metadata":
        if not isinstance(value, str):
            raise BadRequest(f"{here}: Invalid value: {value!r}: must be a string")
        return value
    if not isinstance(value, dict | None):
        raise BadRequest(f"{here}: Invalid value: {value!r}: must be an object")
    known = conform(_META, value or {})
    unknown += [f"{here}.{unknown_path}" for unknown_path in known.unknown]
    return known.obj


_SEVERAL: Final = ("set", "map")


def _child_path(path: str, name: str, *, key: bool = False) -> str:
    if key:
        return f"{path}[{name}]"
    return f"{path}.{name}" if path else name


class _Below:
    """Checks the values of one schema and their parts; parts without any rule are skipped."""

    __slots__ = ("_items", "_others", "_properties", "concerns", "schema")

    def __init__(self, schema: Object) -> None:
        self.schema = schema
        self.concerns: bool
        make = type(self)
        properties = schema.get("properties") or {}
        checks = {name: make(inner) for name, inner in properties.items()}
        self._properties = {name: check for name, check in checks.items() if check.concerns}
        others, items = schema.get("additionalProperties"), schema.get("items")
        self._others = make(others) if isinstance(others, dict) else None
        self._items = make(items) if isinstance(items, dict) else None
        below = (self._others, self._items)
        self.concerns = bool(
            self.own or self._properties or any(check and check.concerns for check in below)
        )

    @property
    def own(self) -> bool:
        """True if values of this schema itself are checked, not only their parts."""
        raise NotImplementedError  # each subclass has its own

    def here(self, value: Any, path: str) -> Iterator[FieldError]:
        """Yield the errors of a value itself."""
        raise NotImplementedError  # each subclass has its own

    def errors(self, value: Any, path: str = "") -> Iterator[FieldError]:
        """Yield the errors of a value and of all its parts."""
        if not self.concerns:
            return
        if self.own:
            yield from self.here(value, path)
        if isinstance(value, list):
            if self._items is not None and self._items.concerns:
                for at, item in enumerate(value):
                    yield from self._items.errors(item, f"{path}[{at}]")
        elif isinstance(value, dict):
            for name, item in value.items():
                if name in self._properties:
                    yield from self._properties[name].errors(item, _child_path(path, name))
                elif self._others is not None and self._others.concerns:
                    yield from self._others.errors(item, _child_path(path, name, key=True))


class ListCheck(_Below):
    """Finds duplicate items in lists of type ``set`` or ``map``."""

    __slots__ = ()

    @property
    def own(self) -> bool:
        """True if lists of this schema must have unique items."""
        return self.schema.get("x-kubernetes-list-type") in _SEVERAL

    def here(self, value: Any, path: str) -> Iterator[FieldError]:
        """Yield an error for each duplicate item."""
        if not isinstance(value, list):
            return
        if self.schema["x-kubernetes-list-type"] == "set":
            yield from _duplicate_errors(value, path)
            return
        for at, item in enumerate(value):
            if item is not None and not isinstance(item, dict):
                detail = "must be an object for an array of list-type map"
                yield invalid(f"{path}[{at}]", item, detail)
                return
        names = self.schema.get("x-kubernetes-list-map-keys") or ()
        keys = [{name: item[name] for name in names if name in (item or {})} for item in value]
        yield from _duplicate_errors(keys, path)


def _duplicate_errors(items: Sequence[Any], path: str) -> Iterator[FieldError]:
    plain = all(item.__class__ is str for item in items)
    if plain and len(set(items)) == len(items):
        return
    counts: dict[str, int] = {}
    for at, item in enumerate(items):
        key = item if plain else json.dumps(item, sort_keys=True)
        counts[key] = counts.get(key, 0) + 1
        if counts[key] == 2:
            yield duplicate(f"{path}[{at}]", item)


class EmbeddedCheck(_Below):
    """Checks embedded objects (``x-kubernetes-embedded-resource``)."""

    __slots__ = ()

    @property
    def own(self) -> bool:
        """True if the values are embedded objects."""
        return bool(self.schema.get("x-kubernetes-embedded-resource"))

    def here(self, value: Any, path: str) -> Iterator[FieldError]:
        """Yield the errors in the kind, the version and the metadata."""
        if not isinstance(value, dict):
            return
        for name in ("apiVersion", "kind"):
            if name not in value:
                yield required(_child_path(path, name))
        for name in ("apiVersion", "kind"):
            if name in value and (fault := _name_fault(name, value[name])):
                yield invalid(_child_path(path, name), value[name], fault)
        if isinstance(value.get("metadata"), dict):
            meta = value["metadata"]
            obj = {"metadata": {**meta, "name": meta.get("name") or "fakename"}}
            yield from validate_object_meta(
                obj,
                is_path_segment_name,
                namespaced=bool(meta.get("namespace")),
                path=_child_path(path, "metadata"),
            )


def _name_fault(name: str, value: Any) -> str:
    if not isinstance(value, str):
        return "must be a string"
    if not value:
        return "must not be empty"
    if name == "kind":
        faults = ",".join(is_dns1035_label(value.lower()))
        return f"may have mixed case, but should otherwise match: {faults}" if faults else ""
    return f"unexpected GroupVersion string: {value}" if value.count("/") > 1 else ""
