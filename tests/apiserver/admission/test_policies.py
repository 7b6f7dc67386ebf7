"""Tests of mutating policies, of parameters, and of the second pass of all that mutates."""

import base64
import json
from typing import Any

import pytest

from kactors.api.objects import Object
from kactors.runtime import sleep
from tests.apiserver.admission.test_webhooks import GROUP, RULE, configuration, run, webhook
from tests.apiserver.cluster import Api, config_map, refusal

pytestmark = pytest.mark.usefixtures("without_default_roles")

CREATED = {"resourceRules": [{**RULE, "operations": ["CREATE"]}]}


def mutating(name: str, *expressions: str, **more: Any) -> Object:
    """Return a policy with a mutation for each expression, a JSON patch if it is a list."""
    mutations = []
    for text in expressions:
        kind = "jsonPatch" if text.startswith("[") else "applyConfiguration"
        patch_type = "JSONPatch" if text.startswith("[") else "ApplyConfiguration"
        mutations.append({"patchType": patch_type, kind: {"expression": text}})
    spec = {
        "matchConstraints": CREATED,
        "reinvocationPolicy": "Never",
        "mutations": mutations,
        **more,
    }
    return {
        "apiVersion": GROUP,
        "kind": "MutatingAdmissionPolicy",
        "metadata": {"name": name},
        "spec": spec,
    }


def binding(policy: Object, **spec: Any) -> Object:
    """Return the binding of a policy."""
    name = policy["metadata"]["name"]
    return {
        "apiVersion": GROUP,
        "kind": f"{policy['kind']}Binding",
        "metadata": {"name": name},
        "spec": {"policyName": name, **spec},
    }


def test_a_mutating_policy_changes_objects() -> None:
    """By JSON patches and by configurations that are merged; not if a condition is false."""
    policy = mutating(
        "mark",
        '[JSONPatch{op: "add", path: "/data/" + jsonpatch.escapeKey("a.b"), value: variables.by}]',
        'Object{metadata: Object.metadata{labels: {"by": object.data["a.b"]}}}',
        variables=[{"name": "by", "expression": "request.userInfo.username"}],
        matchConditions=[{"name": "free", "expression": "request.name != 'free'"}],
    )

    async def story(api: Api) -> None:
        await api.create(policy)
        await api.create(binding(policy))
        made = await api.create(config_map("a", x="1"))
        free = await api.create(config_map("free", x="1"))

        assert made["data"] == {"x": "1", "a.b": "kubernetes-admin"}
        assert made["metadata"]["labels"] == {"by": "kubernetes-admin"}
        assert free["data"] == {"x": "1"}

    run(story)


@pytest.mark.parametrize("policy", ["Fail", "Ignore"])
def test_a_mutation_that_fails(policy: str) -> None:
    """It alone is left out, or the request is refused: in a real apiserver's words."""
    failing = mutating(
        "broken",
        '[JSONPatch{op: "add", path: "/data/y", value: "2"}]',
        '[JSONPatch{op: "remove", path: "/data/none"}]',
        '[JSONPatch{op: "add", path: "/data/z", value: "3"}]',
        failurePolicy=policy,
    )

    async def story(api: Api) -> None:
        await api.create(failing)
        await api.create(binding(failing))
        if policy == "Ignore":
            made = await api.create(config_map("a", x="1"))
            assert made["data"] == {"x": "1", "y": "2", "z": "3"}
            return
        problem = await refusal(api.create(config_map("a", x="1")))
        assert (problem.code, problem.reason) == (403, "Invalid")
        assert str(problem) == (
            "policy 'broken' with binding 'broken' denied request: JSON Patch: error in remove for "
            "path: '/data/none': Unable to remove nonexistent key: none: missing value"
        )

    run(story)


def test_a_policy_has_parameters() -> None:
    """Each selected object judges; one that is missing counts as the binding says."""
    policy = {
        "apiVersion": GROUP,
        "kind": "ValidatingAdmissionPolicy",
        "metadata": {"name": "most"},
        "spec": {
            "matchConstraints": CREATED,
            "paramKind": {"apiVersion": "v1", "kind": "Secret"},
            "validations": [{"expression": "size(object.data) <= size(params.data)"}],
        },
    }
    missing = {"name": "most", "namespace": "default", "parameterNotFoundAction": "Deny"}
    limit = {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": "most"},
        "data": {"a": "YQ=="},
    }

    async def story(api: Api) -> None:
        await api.create(policy)
        await api.create(binding(policy, validationActions=["Deny"], paramRef=missing))
        await sleep(0.1)
        without = await refusal(api.create(config_map("a", x="1")))
        allow = {"spec": {"paramRef": {"parameterNotFoundAction": "Allow"}}}
        await api.patch("validatingadmissionpolicybindings", "", "most", allow)
        await sleep(0.1)
        await api.create(config_map("a", x="1", y="1"))
        await api.create(limit)
        await sleep(0.1)
        await api.create(config_map("b", x="1"))
        above = await refusal(api.create(config_map("c", x="1", y="1")))

        assert "no params found for policy binding with `Deny`" in str(without)
        assert "failed expression: size(object.data) <= size(params.data)" in str(above)

    run(story)


def test_a_webhook_sees_what_was_changed_after_it() -> None:
    """It is called again if it wants to be, once; one that does not is called once in all."""
    calls: list[tuple[str, Object]] = []

    def judge(request: Object) -> Object:
        data = request["object"]["data"]
        calls.append((request["name"], data))
        key = "first" if "first" not in data else "second"
        patch = [{"op": "add", "path": f"/data/{key}", "value": "1"}]
        encoded = base64.b64encode(json.dumps(patch).encode()).decode()
        return {"allowed": True, "patch": encoded, "patchType": "JSONPatch"}

    async def story(api: Api) -> None:
        hooks = configuration("MutatingWebhookConfiguration", reinvocationPolicy="IfNeeded")
        (hook,) = hooks["webhooks"]
        hooks["webhooks"].append({**hook, "name": "b.example.com", "reinvocationPolicy": "Never"})
        await api.create(hooks)
        async with webhook(judge):
            await api.create(config_map("a", x="1"))
        assert [len(data) for _, data in calls] == [1, 2, 3]

    run(story)


def test_a_webhook_is_called_where_its_conditions_hold() -> None:
    """One false condition is enough, even if another has no value."""
    called = []

    def judge(request: Object) -> Object:
        called.append(request["name"])
        return {"allowed": True}

    async def story(api: Api) -> None:
        conditions = [
            {
                "name": "broken",
                "expression": "object.data.missing == 'x' || object.data.x == 'yes'",
            },
            {"name": "wanted", "expression": "object.data.x == 'yes'"},
        ]
        await api.create(
            configuration("ValidatingWebhookConfiguration", matchConditions=conditions)
        )
        async with webhook(judge):
            await api.create(config_map("a", x="no"))
            await api.create(config_map("b", x="yes", missing=""))
        assert called == ["b"]

    run(story)


def test_a_policy_selects_namespaces_by_their_own_labels() -> None:
    """A namespace is in itself, also while it is created."""
    rule = {**RULE, "resources": ["namespaces"], "operations": ["CREATE"]}
    constraints = {
        "resourceRules": [rule],
        "namespaceSelector": {"matchLabels": {"kept": "yes"}},
    }
    policy = {
        "apiVersion": GROUP,
        "kind": "ValidatingAdmissionPolicy",
        "metadata": {"name": "never"},
        "spec": {"matchConstraints": constraints, "validations": [{"expression": "false"}]},
    }

    def namespace(name: str, **labels: str) -> Object:
        metadata = {"name": name, "labels": labels}
        return {"apiVersion": "v1", "kind": "Namespace", "metadata": metadata}

    async def story(api: Api) -> None:
        await api.create(policy)
        await api.create(binding(policy, validationActions=["Deny"]))
        await api.create(namespace("a"))
        assert "failed expression" in str(await refusal(api.create(namespace("b", kept="yes"))))

    run(story)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("expression", "message", "expected"),
    [
        ("'  '", " own text ", "own text"),
        ("string(object.data.none)", "", "failed expression: object.data.x != '1'"),
        ("'a\\nb'", "", "failed expression: object.data.x != '1'"),
        ("'  a b  '", "", "a b"),
    ],
)
def test_what_a_failed_validation_says(expression: str, message: str, expected: str) -> None:
    """As a real apiserver does: what an expression cannot say, the policy's own text does."""
    validation = {"expression": "object.data.x != '1'", "messageExpression": expression}
    if message:
        validation["message"] = message
    policy = {
        "apiVersion": GROUP,
        "kind": "ValidatingAdmissionPolicy",
        "metadata": {"name": "p"},
        "spec": {
            "failurePolicy": "Ignore",
            "matchConstraints": CREATED,
            "validations": [validation],
        },
    }

    async def story(api: Api) -> None:
        await api.create(policy)
        await api.create(binding(policy, validationActions=["Deny"]))
        problem = await refusal(api.create(config_map("a", x="1")))
        assert str(problem) == (
            "configmaps \"a\" is forbidden: ValidatingAdmissionPolicy 'p' with binding 'p' denied "
            f"request: {expected}"
        )

    run(story)


def test_missing_parameters_deny_whatever_the_actions_are() -> None:
    """An expression without a value only warns, if the binding says so."""
    policy = {
        "apiVersion": GROUP,
        "kind": "ValidatingAdmissionPolicy",
        "metadata": {"name": "p"},
        "spec": {
            "matchConstraints": CREATED,
            "paramKind": {"apiVersion": "v1", "kind": "Secret"},
            "validations": [{"expression": "object.data.none == 'a'"}],
        },
    }
    missing = {"name": "none", "namespace": "default", "parameterNotFoundAction": "Deny"}

    async def story(api: Api) -> None:
        await api.create(policy)
        await api.create(binding(policy, validationActions=["Warn"]))
        answer = await api.ask("create", "configmaps", "default", body=config_map("a", x="1"))
        (warning,) = answer.warnings
        assert warning == (
            "Validation failed for ValidatingAdmissionPolicy 'p' with binding 'p': expression "
            "'object.data.none == 'a'' resulted in error: no such key: none"
        )
        other = binding(policy, validationActions=["Warn"], paramRef=missing)
        other["metadata"]["name"] = "other"
        await api.create(other)
        await sleep(0.1)
        problem = await refusal(api.create(config_map("b", x="1")))
        assert str(problem).endswith(
            "with binding 'other' denied request: failed to configure binding: no params found for "
            "policy binding with `Deny` parameterNotFoundAction"
        )

    run(story)


@pytest.mark.slow
@pytest.mark.default_roles
def test_policies_ask_for_rights() -> None:
    """Those of the request's user, and those of service accounts."""
    rights = [
        "authorizer.group('').resource('secrets').namespace('default').check('create').allowed()",
        "authorizer.requestResource.check('update').allowed()",
        "authorizer.path('/healthz').check('get').allowed()",
        "!authorizer.serviceAccount('default', 'a').path('/api').check('get').allowed()",
        "!authorizer.group('').resource('pods').check('get').errored()",
        "object.data.x != '1'",
    ]
    policy = {
        "apiVersion": GROUP,
        "kind": "ValidatingAdmissionPolicy",
        "metadata": {"name": "p"},
        "spec": {
            "matchConstraints": CREATED,
            "validations": [{"expression": right} for right in rights],
        },
    }

    async def story(api: Api) -> None:
        await api.create(policy)
        await api.create(binding(policy, validationActions=["Deny"]))
        await api.create(config_map("a", x="2"))
        problem = await refusal(api.create(config_map("b", x="1")))
        assert str(problem).endswith("failed expression: object.data.x != '1'")

    run(story)


def denying(**more: Any) -> Object:
    """Return a policy that denies whatever it matches."""
    spec = {"matchConstraints": CREATED, "validations": [{"expression": "false"}], **more}
    kind = "ValidatingAdmissionPolicy"
    return {"apiVersion": GROUP, "kind": kind, "metadata": {"name": "no"}, "spec": spec}


@pytest.mark.parametrize(
    ("spec", "bound", "problem"),
    [
        ({"paramKind": {"apiVersion": "v1", "kind": "No"}}, {}, "paramKind: '/v1, Kind=No'"),
        (
            {"paramKind": {"apiVersion": "v1", "kind": "Node"}},
            {"paramRef": {"name": "a", "namespace": "b", "parameterNotFoundAction": "Allow"}},
            "paramRef.namespace must not be provided",
        ),
        (
            {"matchConditions": [{"name": "a", "expression": "namespaceObject == null"}]},
            {},
            "failed expression",
        ),
    ],
)
def test_an_odd_policy_denies_as_upstream(spec: Object, bound: Object, problem: str) -> None:
    async def story(api: Api) -> None:
        policy = await api.create(denying(**spec))
        await api.create(binding(policy, validationActions=["Deny"], **bound))
        assert problem in str(await refusal(api.create(config_map("a"))))

    run(story)


def test_a_request_has_no_name_before_it_is_generated() -> None:
    policy = mutating("mark", 'Object{data: {"named": string(has(request.name))}}')

    async def story(api: Api) -> None:
        await api.create(policy)
        await api.create(binding(policy))
        made = await api.create(config_map("a") | {"metadata": {"generateName": "a-"}})
        assert made["data"] == {"named": "false"}

    run(story)
