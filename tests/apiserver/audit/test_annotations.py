"""Annotations of audit events, made by what handles a request."""

import base64
import json
from typing import Any

import pytest

from kactors.api.objects import Object
from tests.apiserver.admission.test_policies import CREATED, binding
from tests.apiserver.admission.test_webhooks import GROUP, configuration, webhook
from tests.apiserver.audit.test_auditor import MAPS, recorded
from tests.apiserver.cluster import Api, config_map, pod, service_account
from tests.apiserver.http.fronts import Http
from tests.apiserver.test_custom_resources import define

BOXES = "/apis/example.com/v1beta1/namespaces/default/boxes"

CREATIONS = "- {level: %s, omitStages: [RequestReceived], verbs: [create]}"


def annotations(event: Any) -> dict[str, str]:
    """Return the annotations of an event but for those of authorization."""
    assert event["annotations"]["authorization.k8s.io/decision"] == "allow"
    found = event["annotations"].items()
    return {name: text for name, text in found if not name.startswith("authorization.k8s.io/")}


def policy(name: str, *validations: str, **notes: str) -> Object:
    """Return a policy about new ConfigMaps, with ``auditAnnotations``."""
    spec: Object = {"matchConstraints": CREATED}
    if validations:
        spec["validations"] = [{"expression": text} for text in validations]
    if notes:
        spec["auditAnnotations"] = [
            {"key": key, "valueExpression": text} for key, text in notes.items()
        ]
    metadata = {"name": name}
    return {
        "apiVersion": GROUP,
        "kind": "ValidatingAdmissionPolicy",
        "metadata": metadata,
        "spec": spec,
    }


def of(resource: str, events: list[Any]) -> list[dict[str, str]]:
    """Return the annotations of the events about a resource."""
    return [annotations(event) for event in events if event["objectRef"]["resource"] == resource]


def test_a_policy_annotates_what_it_sees() -> None:
    """With values of text alone; a failed validation is recorded if its binding wants that."""
    few = policy("few", "true", "size(object.data) < 2")
    told = policy(
        "told",
        keys="string(size(object.data)) + ' keys '",
        nothing="null",
        blank="'  '",
        wrong="string(object.data.none)",
    )
    told["spec"]["failurePolicy"] = "Ignore"

    async def story(http: Http, api: Api) -> None:
        for rules, actions in ((few, ["Warn", "Audit"]), (told, ["Deny"])):
            await api.create(rules)
            await api.create(binding(rules, validationActions=actions))
        assert (await http.ask("POST", MAPS, config_map("a", x="1")))[0] == 201
        assert (await http.ask("POST", MAPS, config_map("b", x="1", y="<")))[0] == 201

    one, two = of("configmaps", recorded(CREATIONS % "Metadata", story))
    assert one == {"told/keys": "1 keys"}
    assert two.pop("told/keys") == "2 keys"
    assert json.loads(two.pop("validation.policy.admission.k8s.io/validation_failure")) == [
        {
            "message": "failed expression: size(object.data) < 2",
            "policy": "few",
            "binding": "few",
            "expressionIndex": 1,
            "validationActions": ["Warn", "Audit"],
        }
    ]
    assert not two


@pytest.mark.slow
def test_an_annotation_without_a_value_denies() -> None:
    """Unless the policy may fail; what others have annotated is recorded, too."""
    wrong = policy("wrong", here="'yes'", none="string(object.data.none)")

    async def story(http: Http, api: Api) -> None:
        await api.create(wrong)
        await api.create(binding(wrong, validationActions=["Warn"]))
        status, answer = await http.ask("POST", MAPS, config_map("a", x="1"))
        assert (status, answer["reason"]) == (422, "Invalid")
        assert (
            "expression 'string(object.data.none)' resulted in error: no such key"
            in answer["message"]
        )

    assert of("configmaps", recorded(CREATIONS % "Metadata", story)) == [{"wrong/here": "yes"}]


@pytest.mark.slow
def test_webhooks_annotate() -> None:
    """What they say themselves, whether they have changed the object, and how."""
    patch = [{"value": "<yes>", "op": "add", "path": "/data/seen"}]
    encoded = base64.b64encode(json.dumps(patch).encode()).decode()

    def judge(_: Object) -> Object:
        said = {"allowed": True, "auditAnnotations": {"mood": "good"}}
        return {**said, "patch": encoded, "patchType": "JSONPatch"}

    async def story(http: Http, api: Api) -> None:
        await api.create(configuration("MutatingWebhookConfiguration", failurePolicy="Ignore"))
        deaf = configuration("ValidatingWebhookConfiguration", failurePolicy="Ignore")
        deaf["webhooks"][0]["clientConfig"]["url"] = "https://client:8444/"
        await api.create(deaf)
        async with webhook(judge):
            assert (await http.ask("POST", MAPS, config_map("a", x="1")))[0] == 201
        assert (await http.ask("POST", MAPS, config_map("b", x="1")))[0] == 201

    (asked, failed) = of("configmaps", recorded(CREATIONS % "Request", story))
    name = "judge.example.com"
    told = '{"configuration":"judge","webhook":"judge.example.com",'
    first = "webhook.admission.k8s.io/round_0_index_0"
    assert asked == {
        f"{name}/mood": "good",
        f"mutation.{first}": told + '"mutated":true}',
        f"patch.{first}": told
        + '"patch":[{"op":"add","path":"/data/seen","value":"\\u003cyes\\u003e"}],'
        '"patchType":"JSONPatch"}',
        f"failed-open.validating.{first}": name,
    }
    assert failed == {
        f"mutation.{first}": told + '"mutated":false}',
        f"failed-open.mutation.{first}": name,
        f"failed-open.validating.{first}": name,
    }
    assert not any(
        "patch" in annotation
        for annotation in of("configmaps", recorded(CREATIONS % "Metadata", story))[0]
    )


@pytest.mark.slow
def test_pods_are_annotated_by_the_security_standards() -> None:
    """With the level that is enforced, and with what breaks the level of the label ``audit``."""
    prefix = "pod-security.kubernetes.io/"

    async def story(http: Http, api: Api) -> None:
        for name, labels in (("plain", {}), ("strict", {f"{prefix}audit": "baseline"})):
            metadata = {"name": name, "labels": labels}
            await api.create({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata})
            await api.create(service_account(namespace=name))
            path = f"/api/v1/namespaces/{name}/pods"
            assert (await http.ask("POST", path, pod("p", name, hostNetwork=True)))[0] == 201

    events = recorded(CREATIONS % "Metadata", story)
    plain, strict = [
        annotations(event) for event in events if event["objectRef"]["resource"] == "pods"
    ]
    assert plain == {f"{prefix}enforce-policy": "privileged:latest"}
    assert strict == {
        **plain,
        f"{prefix}audit-violations": 'would violate PodSecurity "baseline:latest": host namespaces '
        "(hostNetwork=true)",
    }


@pytest.mark.slow
def test_tokens_and_deprecated_versions_are_named() -> None:
    """The id of a new token is that of its bearer in later events."""

    async def story(http: Http, api: Api) -> None:
        await api.create(service_account())
        path = "/api/v1/namespaces/default/serviceaccounts/default/token"
        assert (await http.ask("POST", path, {"spec": {}}))[0] == 201
        await define(api)
        assert (await http.ask("GET", f"{BOXES}/none"))[0] == 404

    rules = "- {level: Metadata, omitStages: [RequestReceived], verbs: [create, get]}"
    events = recorded(rules, story)
    (token,) = [event for event in events if event["objectRef"].get("subresource") == "token"]
    assert annotations(token)["authentication.kubernetes.io/issued-credential-id"][:4] == "JTI="
    assert annotations(events[-1]) == {"k8s.io/deprecated": "true"}
