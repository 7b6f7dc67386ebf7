"""Tests of the warnings about expressions of ValidatingAdmissionPolicies."""

from typing import Any

import pytest

from kactors.api.objects import Object
from kactors.controllers.validating_admission_policy_status import (
    ValidatingAdmissionPolicyStatusController,
    checked_kinds,
    expression_warnings,
)
from tests.controllers.cluster import ControlPlane
from tests.controllers.objects import make


def rule(groups: str, versions: str, resources: str) -> Object:
    """Return a rule of a policy; lists are separated by blanks, ``-`` is the core group."""
    found = {"apiGroups": groups, "apiVersions": versions, "resources": resources}
    return {key: [word.strip("-") for word in text.split(" ")] for key, text in found.items()}


APPS = rule("apps", "v1", "deployments")


def policy(*rules: Object, **spec: Any) -> Object:
    """Return a policy."""
    spec = {"matchConstraints": {"resourceRules": list(rules)}, **spec}
    group = "admissionregistration.k8s.io/v1"
    return make(group, "ValidatingAdmissionPolicy", "p", namespace=None, spec=spec)


@pytest.mark.parametrize(
    ("rules", "kinds"),
    [
        ([], []),
        ([APPS], ["Deployment"]),
        ([rule("apps", "v1", "deployments deployments/status replicasets")],
         ["Deployment", "ReplicaSet"]),
        ([rule("apps -", "v1", "pods deployments")], ["Pod", "Deployment"]),
        ([rule("*", "v1", "pods")], []),
        ([rule("apps", "*", "deployments")], []),
        ([rule("apps", "v1", "*")], []),
        ([rule("apps", "v1", "unknown"), APPS, APPS], ["Deployment"]),
    ],
)  # fmt: skip
def test_the_kinds_of_plain_rules_are_checked(rules: list[Object], kinds: list[str]) -> None:
    """Upstream's ``TestExtractTypeNames``: wildcards and subresources name no kind."""
    assert [kind.kind for kind in checked_kinds(policy(*rules))] == kinds


@pytest.mark.parametrize(
    ("expression", "unknown"),
    [
        ("object.spec.replicas > 1", None),
        ("object.replicas > 1", (7, "replicas")),
        ("has(oldObject.spec.replica)", (4, "replica")),
        ("object.spec.template.spec.containers.all(c, c.unknown == 1)", (46, "unknown")),
        ("object.metadata.labels.app == 'x'", None),
        ("object.metadata.tags.app == 'x'", (16, "tags")),
        ("object.metadata.name.startsWith('object.foo')", None),
        ("variables.works.foo", None),  # a structure in a variable is dynamic
        ("request.object.foo", (8, "object")),
        ("variables.missing", (10, "missing")),
        ("params.data.max == '1' // object.foo", None),
        ("params.max == '1'", (7, "max")),
        ("object.spec.template.spec.containers[0].resources.limits.size() > 0", (50, "limits")),
        ("object.spec.strategy.rollingUpdate.maxSurge == '1%'", None),
        ("object.metadata.creationTimestamp < timestamp('2026-12-21T00:00:00Z')", None),
    ],
)
def test_fields_that_there_are_not_are_named(
    expression: str, unknown: tuple[int, str] | None
) -> None:
    """As in upstream's ``TestTypeCheck``, with the place in the expression."""
    kind = {"apiVersion": "v1", "kind": "ConfigMap"}
    variables = [{"name": "works", "expression": "object"}]
    found = policy(
        APPS, paramKind=kind, variables=variables, validations=[{"expression": expression}]
    )
    if unknown is None:
        assert expression_warnings(found) == []
        return
    column, name = unknown
    warning = (
        f"apps/v1, Kind=Deployment: ERROR: <input>:1:{column}: undefined field '{name}'\n"
        f" | {expression}\n | {'.' * (column - 1)}^\n"
    )
    place = "spec.validations[0].expression"
    assert expression_warnings(found) == [{"fieldRef": place, "warning": warning}]


@pytest.mark.parametrize(
    ("expression", "warning"),
    [
        (
            "object.spec.replicas == 'a'",
            "no matching overload for '_==_' applied to '(int, string)'",
        ),
        ("variables.two == object.metadata.name", "'_==_' applied to '(int, string)'"),
        ("variables.wrong == object.metadata.name", ""),
        ("authorizer.group('').resource('pods').check('create').allowed()", ""),
        ("authorizer.allowed()", "found no matching overload for 'allowed'"),
        ("params.x", "undeclared reference to 'params'"),
        ("1 + object.spec.replicas", ""),
    ],
)
def test_types_must_fit(expression: str, warning: str) -> None:
    """As in upstream's ``TestTypeCheck``; faults of variables are not reported."""
    variables = [{"name": "two", "expression": "2"}, {"name": "wrong", "expression": "2 + 'a'"}]
    found = policy(APPS, variables=variables, validations=[{"expression": expression}])
    said = "".join(warning["warning"] for warning in expression_warnings(found))
    assert warning in said
    assert bool(warning) == bool(said)


def test_an_expression_is_checked_against_each_kind() -> None:
    """Lines are counted from one; the message's expression is checked, too."""
    both = rule("apps", "v1", "deployments daemonsets")
    text = "true &&\n  object.spec.replicas > 1"
    found = policy(both, validations=[{"expression": "true", "messageExpression": text}])
    (warning,) = expression_warnings(found)
    assert warning["fieldRef"] == "spec.validations[0].messageExpression"
    assert warning["warning"].startswith("apps/v1, Kind=DaemonSet: ERROR: <input>:2:14: undefined")


def test_each_generation_is_checked_once() -> None:
    """The status says which."""
    with ControlPlane() as plane:
        plane.run(ValidatingAdmissionPolicyStatusController)
        validations = [{"expression": "object.spec.replicas > 1"}]
        plane.create("validatingadmissionpolicies", policy(APPS, validations=validations))
        plane.settle()
        status = plane.objects("validatingadmissionpolicies")["p"]["status"]
        assert status == {"observedGeneration": 1, "typeChecking": {}}
        wrong = [{"expression": "object.replicas > 1"}]
        plane.set("validatingadmissionpolicies", "p", wrong, "spec", "validations")
        plane.settle()
        status = plane.objects("validatingadmissionpolicies")["p"]["status"]
        assert status["observedGeneration"] == 2
        assert len(status["typeChecking"]["expressionWarnings"]) == 1
