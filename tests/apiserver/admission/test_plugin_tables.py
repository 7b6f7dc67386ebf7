"""Admission plugins, by the rows of upstream's own tests (Apache License 2.0).

Each row is a request to one plugin, with the objects that it can look up, and what it says to the
request, or what it makes of the object.
"""

import json
import re
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from kactors.api.errors import ApiError
from kactors.api.objects import Object
from kactors.api.registry import REGISTRY
from kactors.api.resource import Resource
from kactors.apiserver.admission.chain import PLUGINS
from kactors.apiserver.admission.plugin import AdmissionRequest, Operation, Plugin
from kactors.apiserver.authentication.user import User
from tests.apiserver.authorization.world import Objects
from tests.tables import rows

TABLE = Path(__file__).parent / "tables" / "plugins.jsonl"
BY_NAME = {plugin.__name__: plugin for plugin in PLUGINS}


class Known:
    """The objects that a plugin can look up."""

    registry = REGISTRY
    chance = SimpleNamespace(below=lambda _: 0)

    def __init__(self, objects: list[Object]) -> None:
        world = Objects(objects)
        self.caches, self.authorizer = world.caches, world.authorizer

    async def find(self, resource: Resource, namespace: str, name: str) -> Object | None:
        """Return an object."""
        entry = self.caches.of(resource.group, resource.plural).get(namespace, name)
        return None if entry is None else entry.object


def _answer(plugin: Plugin, phase: str, request: AdmissionRequest) -> str | Object | None:
    """Return the refusal of a request, or the object that is admitted."""
    coroutine = getattr(plugin, phase)(request)
    try:
        coroutine.send(None)
    except StopIteration:
        return request.object
    except ApiError as error:
        return str(error)
    raise AssertionError("nothing here takes time")


def _tidy(obj: Any) -> Any:
    """Return an object with one name for all volumes of tokens."""
    return json.loads(re.sub("kube-api-access-[a-z0-9]+", "kube-api-access-x", json.dumps(obj)))


def test_plugins_admit_and_refuse_as_upstreams_do(monkeypatch: pytest.MonkeyPatch) -> None:
    """Refusals have upstream's words, and admitted objects what upstream adds."""
    # The plugins are called without a runtime, so they cannot wait.
    monkeypatch.setattr("kactors.apiserver.admission.service_account._PAUSES", ())
    objects, wrong, count = {}, [], 0
    for first, *row in rows(TABLE):
        if first == "object":
            objects[row[0]] = row[1]
            continue
        phase, user, operation, group, what, namespace, name, new, old, known, expected = row
        plural, _, part = what.partition("/")
        kind = BY_NAME[first]
        request = AdmissionRequest(
            Operation(operation),
            User(user, groups=("system:nodes",) if user.startswith("system:node:") else ()),
            REGISTRY.get(group, "v1", plural),
            namespace,
            name,
            part,
            new,
            old,
        )
        full = f"{plural}.{group}" if group else plural
        concerned = not kind.resources or (f"{full}/{part}" if part else full) in kind.resources
        before = json.loads(json.dumps(new))
        found: Any = new
        if concerned and request.operation in kind.operations:
            backend: Any = Known([objects[key] for key in known])
            found = _answer(kind(backend), phase, request)
        count += 1
        if _tidy(found) != (before if expected is None else expected):
            wrong.append((first, row, found))
    assert not wrong
    assert count > 400
