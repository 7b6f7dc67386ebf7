"""Field managers and the sets of fields that they own, as ``metadata.managedFields`` has them.

Source: structured-merge-diff ``merge/update.go``, `Converter`; kubernetes
staging/src/k8s.io/apimachinery/pkg/util/managedfields/internal/versionconverter.go.
"""

import json
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import lru_cache
from typing import Any, Final, NamedTuple, Protocol, TypeAlias

import attrs

from kactors.api.codec import Memo
from kactors.api.go_text import json_text, printed, quoted
from kactors.api.objects import Object
from kactors.api.patch.apply.shapes import Shape
from kactors.interpreter import classes

# Sets of fields, and their two forms: paths to compute with, and ``fieldsV1`` as objects have it.
#
# A path is a tuple of elements in the spelling of ``fieldsV1``: ``f:spec``, ``k:{"name":"web"}``
# for an item of a list that is identified by keys, ``v:"x"`` for an item of a set.
#
# Source: structured-merge-diff ``fieldpath/serialize.go`` and ``element.go``.


Path: TypeAlias = tuple[str, ...]
Fields: TypeAlias = frozenset[Path]


_SELF = "."
_parsed: Memo[Fields] = Memo(4096)


def fields_of(fields_v1: Mapping[str, Any]) -> Fields:
    """Return the set of fields in a ``fieldsV1``; elements of unknown types are left out.

    Raises:
        ValueError: an element is malformed.
    """
    key = _parsed.key_of(fields_v1)
    known = _parsed.get(key)
    if known is None:
        paths: list[Path] = []
        _collect_paths(fields_v1, (), paths)
        known = frozenset(paths)
        _parsed.put(key, known)
    return known


def _collect_paths(node: Mapping[str, Any], path: Path, paths: list[Path]) -> None:
    for name, below in node.items():
        if name == _SELF:
            paths.append(path)
            continue
        element = _element(name)
        if not element:
            continue
        here = (*path, element)
        if below:
            _collect_paths(below, here, paths)
        else:
            paths.append(here)


@lru_cache(maxsize=4096)
def _element(name: str) -> str:
    """Return a ``fieldsV1`` element in this module's notation; empty if its type is unknown.

    Raises:
        ValueError: the element is malformed.
    """
    kind, colon, rest = name.partition(":")
    senseless = f"no element of a path: {name!r}"
    if len(kind) != 1 or not colon:
        raise ValueError(senseless)
    try:
        if kind == "i":
            return f"i:{int(rest)}"
        if kind not in "vk":
            return name if kind == "f" else ""
        value = json.loads(rest)
        if kind == "k":
            value = dict(sorted(value.items()))
    except (AttributeError, ValueError) as problem:
        raise ValueError(senseless) from problem
    return f"{kind}:{json_text(value)}"


def to_fields_v1(fields: Fields) -> Object:
    """Convert a set of fields to a ``fieldsV1``; see `fields_of`."""
    root: Object = {}
    for path in sorted(fields):
        node = root
        for name in path:
            node = node.setdefault(name, {})
        node[_SELF] = {}
    return {name: _without_leaf_markers(node) for name, node in root.items()}


def _without_leaf_markers(node: Object) -> Object:
    if len(node) == 1 and _SELF in node:
        return {}
    return {
        name: below if name == _SELF else _without_leaf_markers(below)
        for name, below in node.items()
    }


def element_of(shape: Shape, item: Any) -> str:
    """Return the path element that identifies an item of a list."""
    if shape.keys == ("=",) or not isinstance(item, dict):
        return f"v:{json_text(item)}"
    key_values = {}
    for key in sorted(shape.keys):
        if key in item:
            key_values[key] = item[key]
        elif (value := shape.defaults.get(key)) is not None:
            key_values[key] = value
    return f"k:{json_text(key_values)}"


@lru_cache(maxsize=4096)
def print_path(path: Path) -> str:
    """Return a path as error messages show it: ``.spec.containers[name="web"].image``."""
    parts = []
    for element in path:
        kind, _, rest = element.partition(":")
        if kind == "f":
            parts.append(f".{rest}")
        elif kind == "k":
            keys = json.loads(rest)
            parts.append(f"[{','.join(f'{key}={_print(keys[key])}' for key in keys)}]")
        elif kind == "i":
            parts.append(f"[{rest}]")
        else:
            parts.append(f"[={_print(json.loads(rest))}]")
    return "".join(parts)


def _print(value: Any) -> str:
    """Return a value as paths show it. Source: ``value/value.go``, `ToString`."""
    if isinstance(value, dict):
        return "".join(f"{name}={_print(item)}" for name, item in value.items())
    if isinstance(value, list):
        return f"[{','.join(map(_print, value))}]"
    if isinstance(value, str):
        return quoted(value)
    return "null" if value is None else printed(value)


def order_of(path: Path) -> tuple[Any, ...]:
    """Return the sort key of a path; a field comes before the fields in it.

    Source: ``fieldpath/set.go``, `Iterate`.
    """
    last = len(path) - 1
    return tuple((depth < last, *_rank(element)) for depth, element in enumerate(path))


def _rank(element: str) -> tuple[Any, ...]:
    """Return the sort key of a path element; numbers are compared by value."""
    kind, _, rest = element.partition(":")
    if kind == "k":
        return (kind, *((key, *_value_rank(value)) for key, value in json.loads(rest).items()))
    return (kind, _value_rank(json.loads(rest))) if kind == "v" else (kind, rest)


def _value_rank(value: Any) -> tuple[int, Any]:
    """Return the sort key of a value. Source: ``value/value.go``, `Compare`."""
    if isinstance(value, int | float) and not isinstance(value, bool):
        return 0, value
    kinds = (str, bool, list, dict)
    kind = next((at for at, kind in enumerate(kinds, 1) if isinstance(value, kind)), 5)
    return kind, value if isinstance(value, str | bool) else json_text(value)


def with_named(fields: Iterable[Path], shape: Shape) -> Fields:
    """Return the fields with the structures that contain them, but not maps and list items.

    Source: ``fieldpath/set.go``, `EnsureNamedFieldsAreMembers`.
    """
    named = set(fields)
    for path in fields:
        here: Shape | None = shape
        for depth, element in enumerate(path[:-1], 1):
            if here is None:
                break
            if element.startswith("f:"):
                if here.names(element[2:]):
                    named.add(path[:depth])
                here = here.child(element[2:])
            else:
                here = here.item
    return frozenset(named)


def below(fields: Sequence[Path] | Fields, top: str) -> Fields:
    """Return the fields at and below a top-level field, such as ``f:status``."""
    return frozenset(path for path in fields if path[0] == top)


APPLIED: Final = "Apply"
UPDATED: Final = "Update"


class Manager(NamedTuple):
    """The identity of a field manager: its name, operation, version and subresource.

    Attributes:
        operation: `APPLIED` or `UPDATED`.
        api_version: the API version of the objects that it updates; empty if it applies.
        subresource: the subresource through which it writes.
    """

    operation: str
    name: str
    api_version: str
    subresource: str

    def __str__(self) -> str:
        text = f'"{self.name}"'
        if self.subresource:
            text += f' with subresource "{self.subresource}"'
        return f"{text} using {self.api_version}" if self.operation == UPDATED else text


@classes.frozen
class Owned:
    """The fields that one manager owns.

    Attributes:
        api_version: the API version in which their paths are spelled.
        time: the time of the last write that added fields.
    """

    fields: Fields
    api_version: str
    time: str = ""


class Managers(dict[Manager, Owned]):
    """All managers of an object, with their fields."""

    @classmethod
    def read(cls, entries: Sequence[Object]) -> "Managers":
        """Return the managers in ``metadata.managedFields``; none if it is invalid."""
        try:
            return cls.decode(entries)
        except ValueError:
            return cls()

    @classmethod
    def decode(cls, entries: Sequence[Object]) -> "Managers":
        """Return the managers in ``metadata.managedFields``. Raises an error if it is invalid.

        Raises:
            ValueError: an entry is malformed; the text is upstream's.
        """
        managers = cls()
        for index, entry in enumerate(entries):
            operation: str = entry.get("operation") or ""
            version = entry.get("apiVersion") or ""
            if operation not in {APPLIED, UPDATED}:
                raise ValueError("operation must be `Apply` or `Update`")
            if not version:
                raise ValueError("apiVersion must not be empty")
            if not (kind := entry.get("fieldsType")):
                raise ValueError(f"missing fieldsType in managed fields entry {index}")
            if kind != "FieldsV1":
                raise ValueError(
                    f"invalid fieldsType {quoted(kind)} in managed fields entry {index}"
                )
            manager = Manager(
                operation,
                entry.get("manager") or "",
                version if operation == UPDATED else "",
                entry.get("subresource") or "",
            )
            try:
                fields = fields_of(entry.get("fieldsV1") or {})
            except AttributeError as problem:
                raise ValueError("error decoding set") from problem
            managers[manager] = Owned(fields, version, entry.get("time") or "")
        return managers

    def entries(self) -> list[Object]:
        """Return the entries for ``metadata.managedFields``, in upstream's order."""
        return [
            _managed_fields_entry(manager, owned)
            for manager, owned in sorted(self.items(), key=_manager_sort_key)
        ]

    def own(self, path: Path) -> bool:
        """Return whether a field has an owner."""
        return any(path in owned.fields for owned in self.values())

    def take(self, fields: Fields, others: Iterable[Manager]) -> None:
        """Remove these fields from other managers; managers without fields are removed."""
        for manager in tuple(others):
            owned = self[manager]
            left = owned.fields - fields
            if not left:
                del self[manager]
            elif len(left) < len(owned.fields):
                self[manager] = attrs.evolve(owned, fields=left)

    def owners(self, fields: Fields, apart_from: Manager) -> Iterator[tuple[Manager, Fields]]:
        """Yield the other managers that own any of these fields, with those fields."""
        for manager, owned in self.items():
            if manager != apart_from and (shared := owned.fields & fields):
                yield manager, shared


def _manager_sort_key(item: tuple[Manager, Owned]) -> tuple[Any, ...]:
    manager, owned = item
    return (manager.operation, owned.time, manager.name, owned.api_version, manager.subresource)


def _managed_fields_entry(manager: Manager, owned: Owned) -> Object:
    entry: Object = {
        "manager": manager.name,
        "operation": manager.operation,
        "apiVersion": owned.api_version,
        "time": owned.time,
        "fieldsType": "FieldsV1",
        "fieldsV1": to_fields_v1(owned.fields),
    }
    if not owned.time:
        del entry["time"]
    if manager.subresource:
        entry["subresource"] = manager.subresource
    return entry


class MissingVersion(Exception):
    """A version is no longer served; managers that used it lose their fields."""


class Versions(Protocol):
    """The versions in which the objects of a kind are served."""

    def shape(self, version: str) -> Shape:
        """Return the shape of objects in a version. Raises: MissingVersion."""
        ...

    def convert(self, obj: Object, old: str, new: str) -> Object:
        """Return an object of one version in another one. Raises: MissingVersion."""
        ...


@classes.frozen
class OneForm:
    """The only version of a kind whose objects are the same in all versions."""

    form: Shape

    def shape(self, version: str) -> Shape:
        """Return the shape of objects, which is the same in all versions."""
        del version
        return self.form

    def convert(self, obj: Object, old: str, new: str) -> Object:
        """Return the object as it is."""
        del old, new
        return obj
