"""The values and the costs of policies' expressions, by the rows of upstream's own tests.

A row has expressions, what they see, and the value of each: a text is part of the error. Upstream's
tests are under the Apache License 2.0. Left out are those of earlier releases, and of authorizers
that fail.
"""

from pathlib import Path
from types import SimpleNamespace
from typing import Any

import attrs

from kactors.api.expressions import ExpressionError
from kactors.api.expressions.admission import Environment
from kactors.api.objects import Object
from kactors.api.registry import REGISTRY
from kactors.apiserver.admission.authorizer import rights_of
from kactors.apiserver.admission.matching import Budget, evaluate_named
from kactors.apiserver.admission.plugin import AdmissionRequest, Operation
from kactors.apiserver.admission.policies import BoundPolicy
from kactors.apiserver.authentication.user import User
from kactors.apiserver.authorization.attributes import Attributes
from tests.tables import rows

TABLE = Path(__file__).parent / "tables" / "expressions.jsonl"
USER = "someone"
ENDPOINTS = {
    "metadata": {"name": "endpoints1"},
    "subsets": [{"addresses": [{"ip": "127.0.0.0"}]}],
}
POD = {"metadata": {"name": "foo"}, "spec": {"nodeName": "testnode"}}
NAMESPACE = {
    "metadata": {"name": "test", "labels": {"env": "test"}, "annotations": {"annotation1": "a"}},
    "spec": {"finalizers": ["kubernetes"]},
    "status": {"phase": "Active"},
}


@attrs.frozen
class OneRight:
    """An authorizer that allows one thing.

    Attributes:
        allowed: the attributes of that.
    """

    allowed: Object
    rbac: Any = attrs.field(
        factory=lambda: SimpleNamespace(reason=lambda _: "", reason_for_path=lambda *_: "")
    )

    def allows(self, asked: Attributes) -> bool:
        """Return whether it is what is asked for."""
        found = {
            "user": asked.user.name,
            "group": asked.group,
            "resource": asked.resource,
            "subresource": asked.subresource,
            "namespace": asked.namespace,
            "name": asked.name,
            "fields": str(asked.fields),
            "verb": asked.verb,
        }
        wanted = {**dict.fromkeys(found, ""), "user": USER, **self.allowed}
        return found == wanted

    def allows_path(self, user: User, verb: str, path: str) -> bool:
        """Return whether it is the path that is asked for."""
        return user.name == USER and {"verb": verb, "path": path} == self.allowed


def known(given: Object, budget: Budget) -> dict[str, Any]:
    """Return the variables of a row's expressions."""
    deleted = given.get("object") == "deleted"
    obj = POD if given.get("object") == "pod" else ENDPOINTS
    request = AdmissionRequest(
        Operation.CREATE,
        User(USER),
        REGISTRY.by_name("endpoints"),
        "default",
        "endpoints1",
        given.get("subresource", ""),
        None if deleted else obj,
        obj if deleted else None,
    )
    authorizer: Any = OneRight(given.get("allowed", {}))
    variables = {
        "namespaceObject": NAMESPACE,
        "params": given.get("params"),
        **rights_of(authorizer, request),
    }
    named = [{"name": name, "expression": text} for name, text in given["variables"].items()]
    bound = BoundPolicy({"spec": {"variables": named}}, {}, request.resource, variables)
    found = bound.known(request, budget)
    assert found is not None
    return found


def values(expressions: list[str], given: Object, budget: Budget) -> list[Any]:
    """Return the value of each expression, or the text of its error."""
    given = {"variables": {}, **given}
    environment = Environment.of(params="params" in given, variables=True)
    faults = [environment.add(name, text) for name, text in given["variables"].items()]
    variables = known(given, budget)

    def value(text: str) -> Any:
        if fault := "".join(faults) or environment.find_fault(text):
            return fault
        try:
            return evaluate_named(text, variables, budget)
        except ExpressionError as problem:
            return str(problem)

    return [value(text) for text in expressions]


def test_values_and_costs_are_those_of_upstream() -> None:
    different = []
    for expressions, given, wanted in rows(TABLE):
        budget = Budget(given.get("budget", 10_000_000))
        found = values(expressions, given, budget)
        if isinstance(wanted[0], str) and "budget" in wanted[0]:
            found = found[-1:]  # the error is that of the policy
        same = all(
            text in actual if isinstance(text, str) and isinstance(actual, str) else text is actual
            for actual, text in zip(found, wanted, strict=True)
        )
        if not same or given.get("left", budget.left) != budget.left:
            different.append((expressions, wanted, found, budget.left))
    assert different == []
