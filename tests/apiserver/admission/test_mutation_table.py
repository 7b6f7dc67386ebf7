"""Mutations of policies make of objects what the rows of upstream's own tests say.

A row has mutations, an object, what becomes of it, or a part of the error, and what else the
expressions see. Upstream's tests are under the Apache License 2.0.
"""

from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from kactors.api.objects import Object
from kactors.api.registry import REGISTRY
from kactors.api.schema import conform
from kactors.api.validation.admission_policies import validate_mutating_policy
from kactors.apiserver.admission.authorizer import rights_of
from kactors.apiserver.admission.mutating_admission_policy import mutate
from kactors.apiserver.admission.plugin import AdmissionRequest, Operation
from kactors.apiserver.admission.policies import BoundPolicy
from kactors.apiserver.authentication.user import User
from tests.tables import rows

pytestmark = pytest.mark.slow

TABLE = Path(__file__).parent / "tables" / "mutations.jsonl"
DEPLOYMENTS = REGISTRY.by_name("deployments")
AUTHORIZER: Any = SimpleNamespace(allows=lambda _: True, rbac=SimpleNamespace(reason=lambda _: ""))


def whole(obj: Object) -> Object:
    """Return a Deployment."""
    given = {"apiVersion": "apps/v1", "kind": "Deployment", **obj}
    return conform(DEPLOYMENTS.schema, given).obj


def outcome(mutations: list[list[str]], obj: Object, given: Object) -> tuple[Object, str]:
    """Return what mutations make of an object, and what is wrong with them."""
    kinds = {"JSONPatch": "jsonPatch", "ApplyConfiguration": "applyConfiguration"}
    spec: Object = {
        "variables": [
            {"name": name, "expression": text} for name, text in given.get("variables", {}).items()
        ],
        "mutations": [
            {"patchType": kind, kinds[kind]: {"expression": text}} for kind, text in mutations
        ],
        "matchConstraints": {"resourceRules": []},
        "reinvocationPolicy": "Never",
    }
    if "params" in given:
        spec["paramKind"] = {"apiVersion": "v1", "kind": "ConfigMap"}
    faults = validate_mutating_policy({"metadata": {"name": "a"}, "spec": spec})
    said = [str(fault) for fault in faults if "mutations" in str(fault)]
    old = whole(given["old"]) if "old" in given else None
    request = AdmissionRequest(
        Operation.CREATE, User("a"), DEPLOYMENTS, "default", "a", "", whole(obj), old
    )
    known = {
        "namespaceObject": given.get("namespace"),
        "params": given.get("params"),
        **rights_of(AUTHORIZER, request),
    }
    if said:
        return {}, " ".join(said)
    made, problems = mutate(BoundPolicy({"spec": spec}, {}, DEPLOYMENTS, known), request)
    return made, " ".join(problems)


def test_mutations_make_what_upstreams_make() -> None:
    different = []
    for name, mutations, obj, wanted, given in rows(TABLE):
        made, problems = outcome(mutations, obj, given)
        if wanted not in problems if isinstance(wanted, str) else problems or made != whole(wanted):
            different.append((name, wanted, made, problems))
    assert different == []
