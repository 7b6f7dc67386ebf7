"""The field manager, by the rows of upstream's own tests (Apache License 2.0).

Each row is a sequence of updates and applies, with what is refused, who owns what after each step,
and the object in the end.
"""

from pathlib import Path
from typing import Any

import attrs
import pytest

from kactors.api.errors import ApiError
from kactors.api.objects import Object, deep_copy
from kactors.api.patch.apply import ownership
from kactors.api.patch.apply.managers import Fields, fields_of
from kactors.api.patch.apply.shapes import Shape, shape_of
from kactors.api.registry import REGISTRY
from kactors.api.resource import Resource
from kactors.api.schema.types import fill_written
from kactors.apiserver.authentication.user import admin_user
from kactors.apiserver.registry.field_manager import FieldManager
from kactors.apiserver.registry.served_versions import ServedVersions
from tests.tables import rows

TABLE = Path(__file__).parent / "tables" / "managers.jsonl"
#: In the test of this name three managers that update are the most; in others it is upstream's ten.
FEW = "TestCap"


def _resource(named: str) -> Resource:
    """Return a resource whose status is a field like others: upstream's tests have no strategy."""
    version, kind = named.split()
    found = next(r for r in REGISTRY.served() if (r.api_version, r.kind) == (version, kind))
    return attrs.evolve(found, subresources=())


def _named(shape: Shape, fields: Fields) -> Fields:
    """Return fields without the structures that typed objects always have."""
    kept = set()
    for path in fields:
        here: Shape | None = shape
        for element in path[:-1]:
            if here is None:
                break
            here = here.child(element[2:]) if element[0] == "f" else here.item
        if here is None or path[-1][0] != "f" or path[-1][2:] not in here.present:
            kept.add(path)
    return frozenset(kept)


def _owners(shape: Shape, obj: Object) -> list[list[Any]]:
    """Return who owns what, and whether it is known since when."""
    entries = obj.get("metadata", {}).get("managedFields", ())
    found = []
    for entry in entries:
        who = [entry[name] for name in ("manager", "operation", "apiVersion")]
        fields = sorted(_named(shape, fields_of(entry["fieldsV1"])))
        found.append([*who, entry.get("subresource", ""), "time" in entry, fields])
    return sorted(found)


def _whole(resource: Resource, obj: Object) -> Object:
    """Return an object with what typed objects always have, and without its managers."""
    made: Object = deep_copy({"metadata": {}, **obj})
    fill_written(resource.schema, made)
    made["metadata"].pop("managedFields", None)
    return made


def _step(manager: FieldManager, live: Object | None, step: list[Any]) -> Object:
    """Return the object after a step; see the table."""
    operation, _, subresource, force, sent, *_ = step
    version, kind = manager.resource.api_version, manager.resource.kind
    before = live or {"apiVersion": version, "kind": kind, "metadata": {}}
    fill_written(manager.resource.schema, before)  # as a stored object is
    if operation == "Apply":
        return manager.apply(sent, before, force=force)
    made: Object = deep_copy(sent)
    meta = made.setdefault("metadata", {})
    manager.update(made, before if meta.get("managedFields") and not subresource else live)
    return made


def test_managers_are_those_of_upstreams_tests(monkeypatch: pytest.MonkeyPatch) -> None:
    """So are the errors, the conflicts, and the annotation of ``kubectl apply``."""
    wrong = []
    for name, named, steps, last in rows(TABLE):
        monkeypatch.setattr(ownership, "_UPDATERS_MAX", 3 if name.startswith(FEW) else 10)
        resource = _resource(named)
        shape = shape_of(resource.schema)
        versions = ServedVersions(resource, lambda _, found=resource: found)
        live: Object | None = None
        for second, step in enumerate(steps):
            _, author, subresource, *_, refusal, owners = step
            now = f"2030-01-01T00:00:{second:02}Z"
            manager = FieldManager(resource, subresource, author, admin_user(), now, True, versions)
            said = ""
            try:
                live = _step(manager, live, step)
            except ApiError as error:
                said = str(error)
            expected = sorted(
                [*who, sorted(_named(shape, fields_of(fields)))] for *who, fields in owners
            )
            if said != refusal or _owners(shape, live or {}) != expected:
                wrong.append((name, second, said, live))
        if live and _whole(resource, live) != _whole(resource, last):
            wrong.append((name, len(steps), "", live))
    assert not wrong
