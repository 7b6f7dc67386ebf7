"""Clusters with the API versions of older releases."""

import json

import pytest

from kactors.api.errors import UnknownKind
from kactors.api.features import MINOR
from kactors.api.kinds.removed import REMOVED_VERSIONS
from kactors.api.objects import field
from kactors.api.releases import OLDEST_MINOR, internal_registry, public_registry
from kactors.api.schema import conform
from kactors.apiserver.http.protobuf import decode_protobuf
from kactors.apiserver.http.protobuf_answers import encode_protobuf
from kactors.cluster import SimulatedCluster, Topology
from kactors.cluster.errors import InvalidTopology
from kactors.runtime import sleep
from tests.api.kinds.objects import REQUEST, VALID, created, sent
from tests.apiserver.http.fronts import play

JSON = {"content_type": "application/json"}
PROTOBUF = "application/vnd.kubernetes.protobuf"
BUDGETS = "/apis/policy/{}/namespaces/default/poddisruptionbudgets"
STORED = [
    version
    for version in REMOVED_VERSIONS
    if version.resource.conversion is not None and version.resource.kind in VALID
]


def named(name, **fields):
    return {"metadata": {"name": name}, **fields}


def versions_of(minor, plural):
    served = public_registry(minor).served()
    return {resource.api_version for resource in served if resource.plural == plural}


@pytest.mark.parametrize(
    ("minor", "plural", "versions"),
    [
        (18, "poddisruptionbudgets", {"policy/v1beta1"}),
        (24, "poddisruptionbudgets", {"policy/v1beta1", "policy/v1"}),
        (25, "poddisruptionbudgets", {"policy/v1"}),
        (18, "ingresses", {"extensions/v1beta1", "networking.k8s.io/v1beta1"}),
        (22, "ingresses", {"networking.k8s.io/v1"}),
        (25, "horizontalpodautoscalers", {f"autoscaling/{v}" for v in ("v1", "v2", "v2beta2")}),
        (24, "podsecuritypolicies", {"policy/v1beta1"}),
        (33, "resourceclaims", set()),
    ],
)
def test_a_release_serves_the_versions_that_it_had(minor, plural, versions):
    assert versions_of(minor, plural) == versions


def test_no_release_lacks_a_kind_that_earlier_and_later_ones_have():
    for resource in public_registry(MINOR).served():
        has = [bool(versions_of(minor, resource.plural)) for minor in range(OLDEST_MINOR, MINOR)]
        assert has == sorted(has), resource.plural


def test_each_removed_version_keeps_an_object_whole_in_json_and_protobuf():
    for version in STORED:
        resource, conversion = version.resource, version.resource.conversion
        stored = created(resource.kind, registry=internal_registry(OLDEST_MINOR))
        old = conform(resource.schema, conversion.from_stored(stored))
        assert not old.unknown, resource.schema
        received = conform(resource.schema, decode_protobuf(encode_protobuf(old.obj))).obj
        again = conform(conversion.stored.schema, conversion.to_stored(received)).obj
        for name, value in conform(conversion.stored.schema, stored).obj.items():
            assert again.get(name, "") == value, resource.schema


@pytest.mark.slow
def test_clients_see_the_release_and_only_its_versions():
    async def story(http, _api):
        assert (await http.ask("GET", "/version"))[1]["gitVersion"].startswith("v1.18.0+")
        _, policy = await http.ask("GET", "/apis/policy")
        assert [version["version"] for version in policy["versions"]] == ["v1beta1"]
        assert (await http.send("GET", BUDGETS.format("v1"))).status == 404
        _, swagger = await http.ask("GET", "/openapi/v2")
        backend = swagger["definitions"]["io.k8s.api.extensions.v1beta1.IngressBackend"]
        assert "service" in backend["properties"]["serviceName"]["description"]

    play(story, minor=18)


@pytest.mark.slow
def test_an_empty_selector_of_a_beta_budget_selects_no_pod_and_clients_are_warned():
    async def story(http, _api):
        budget = named("b", apiVersion="policy/v1beta1", kind="PodDisruptionBudget")
        budget["spec"] = {"minAvailable": 1, "selector": {}}
        answer = await http.send(
            "POST", BUDGETS.format("v1beta1"), encode_protobuf(budget), content_type=PROTOBUF
        )
        assert json.loads(answer.body)["spec"]["selector"] == {}
        assert b"unavailable in v1.25+; use policy/v1 Pod" in dict(answer.headers)[b"warning"]
        _, stable = await http.ask("GET", BUDGETS.format("v1") + "/b")
        assert stable["spec"]["selector"]["matchExpressions"][0]["operator"] == "Exists"

    play(story, minor=24)


@pytest.mark.slow
def test_an_ingress_is_one_object_in_both_groups():
    async def story(http, _api):
        old = "/apis/extensions/v1beta1/namespaces/default/ingresses"
        ingress = named("i", apiVersion="extensions/v1beta1", kind="Ingress")
        path = {"path": "/", "backend": {"serviceName": "web", "servicePort": "http"}}
        ingress["spec"] = {"rules": [{"http": {"paths": [path]}}]}
        apply = {"content_type": "application/apply-patch+yaml"}
        assert (await http.send("PATCH", f"{old}/i?fieldManager=a", ingress, **apply)).status == 201
        change = {"spec": {"backend": {"serviceName": "other", "servicePort": 80}}}
        merge = {"content_type": "application/strategic-merge-patch+json"}
        assert (await http.send("PATCH", f"{old}/i", change, **merge)).status == 200
        assert (await http.send("PATCH", f"{old}/i?fieldManager=a", ingress, **apply)).status == 200
        _, listed = await http.ask("GET", "/apis/networking.k8s.io/v1/ingresses")
        return listed["items"][0]["spec"]

    spec = play(story, minor=20)

    assert spec["defaultBackend"] == {"service": {"name": "other", "port": {"number": 80}}}
    assert spec["rules"][0]["http"]["paths"][0] == {
        "path": "/",
        "pathType": "ImplementationSpecific",
        "backend": {"service": {"name": "web", "port": {"name": "http"}}},
    }


@pytest.mark.slow
@pytest.mark.parametrize(
    "schema", [None, {"properties": {"spec": {"properties": {"size": {"minimum": 1}}}}}]
)
def test_a_beta_definition_needs_no_structural_schema_and_keeps_unknown_fields(schema):
    async def story(http, _api):
        spec = {
            "group": "example.com",
            "version": "v1",
            "names": {"kind": "Box", "plural": "boxes"},
            "subresources": {"status": {}},
            "additionalPrinterColumns": [{"name": "S", "type": "string", "JSONPath": ".spec.a"}],
            **({"validation": {"openAPIV3Schema": schema}} if schema else {}),
        }
        definitions = "/apis/apiextensions.k8s.io/v1beta1/customresourcedefinitions"
        sent = named("boxes.example.com", spec=spec)
        status, definition = await http.ask("POST", definitions, sent, **JSON)
        assert status == 201, definition
        assert all(definition["spec"][name] == spec[name] for name in spec.keys() - {"names"})
        await sleep(1)
        boxes = "/apis/example.com/v1/namespaces/default/boxes"
        box = named("b", apiVersion="example.com/v1", kind="Box", spec={"size": 1, "a": [{"b": 2}]})
        assert (await http.ask("POST", boxes, box, **JSON))[1]["spec"] == box["spec"]
        small = {**box, **named("small", spec={"size": 0})}
        assert (await http.send("POST", boxes, small, **JSON)).status == (422 if schema else 201)
        assert (await http.send("GET", "/openapi/v2")).status == 200

    play(story, minor=18)


@pytest.mark.slow
def test_beta_versions_have_their_own_defaults_and_fields():
    async def create(http, path, obj):
        status, answer = await http.ask("POST", f"/apis/{path}", obj, **JSON)
        assert status == 201, answer
        return answer

    async def story(http, _api):
        hook = {"name": "a.example.com", "clientConfig": {"url": "https://a.example.com"}}
        path = "admissionregistration.k8s.io/v1beta1/validatingwebhookconfigurations"
        (hook,) = (await create(http, path, named("w", webhooks=[hook])))["webhooks"]
        assert (hook["failurePolicy"], hook["sideEffects"]) == ("Ignore", "Unknown")

        path = "certificates.k8s.io/v1beta1/certificatesigningrequests"
        request = await create(http, path, named("c", spec={"request": REQUEST}))
        assert request["spec"]["signerName"] == "kubernetes.io/legacy-unknown"

        asked = {"group": ["system:masters"], "resourceAttributes": {"verb": "get"}}
        path = "authorization.k8s.io/v1beta1/subjectaccessreviews"
        review = await create(http, path, {"spec": asked})
        assert (review["spec"], review["status"]["allowed"]) == (asked, True)

        metric = {"type": "Pods", "pods": {"metricName": "m", "targetAverageValue": "5"}}
        target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}
        spec = {"scaleTargetRef": target, "maxReplicas": 3, "metrics": [metric]}
        path = "autoscaling/{}/namespaces/default/horizontalpodautoscalers"
        await create(http, path.format("v2beta1"), named("h", spec=spec))
        _, newer = await http.ask("GET", f"/apis/{path.format('v2beta2')}/h")
        amount = field(newer["spec"]["metrics"][0], "pods", "target")
        assert amount == {"type": "AverageValue", "averageValue": "5"}

        policy = named("p", spec={"privileged": True})
        await create(http, "policy/v1beta1/podsecuritypolicies", policy)

    play(story, minor=21)


CRON_JOB = named("tick", apiVersion="batch/v1beta1", kind="CronJob", **VALID["CronJob"])


@pytest.mark.slow
def test_the_controllers_act_on_objects_of_removed_versions():
    every_minute = {**CRON_JOB, "spec": {**CRON_JOB["spec"], "schedule": "* * * * *"}}
    with SimulatedCluster(Topology.of(1, 1, dns_replicas=0, kubernetes="v1.18.20")) as cluster:
        cluster.wait_until_ready()
        cluster.apply(every_minute)
        cluster.world.run_until(lambda: bool(cluster.observer.objects("jobs")), timeout=70.0)

        assert (
            cluster.observer.objects("nodes")[0]["status"]["nodeInfo"]["kubeletVersion"][:7]
            == "v1.18.0"
        )


@pytest.mark.slow
def test_a_removed_version_is_refused_with_the_releases_that_have_it():
    with SimulatedCluster(Topology.of(1, 0)) as cluster:
        cluster.wait_until_ready()
        with pytest.raises(UnknownKind, match=r'use batch/v1, or .*kubernetes="1\.24"'):
            cluster.apply(CRON_JOB)


@pytest.mark.parametrize("release", ["1.15", "1.99", "2.0", "", "latest", 1.2])
def test_an_unknown_release_is_refused(release):
    with pytest.raises(InvalidTopology, match=r"kubernetes is .*: give "):
        Topology(kubernetes=release)


def test_a_warning_names_only_a_replacement_that_its_release_serves():
    advice = {}
    for minor in range(OLDEST_MINOR, MINOR):
        resources = public_registry(minor).served()
        served = {"", *(f"{resource.api_version} {resource.kind}" for resource in resources)}
        for resource in resources:
            replacement = resource.deprecated.partition("; use ")[2]
            assert replacement in served
            advice[minor, resource.kind, resource.version] = replacement.partition("/")[2]
    assert advice[24, "FlowSchema", "v1beta1"] == "v1beta2 FlowSchema"
    assert advice[28, "FlowSchema", "v1beta2"] == "v1beta3 FlowSchema"
    assert advice[22, "HorizontalPodAutoscaler", "v2beta1"] == "v2beta2 HorizontalPodAutoscaler"
    assert advice[23, "HorizontalPodAutoscaler", "v2beta1"] == "v2 HorizontalPodAutoscaler"
    assert advice[24, "RuntimeClass", "v1beta1"] == advice[24, "Event", "v1beta1"] == ""


@pytest.mark.slow
@pytest.mark.parametrize(("minor", "warns"), [(32, False), (33, True)])
def test_endpoints_are_deprecated_from_1_33_on(minor, warns):
    async def story(http, _api):
        answer = await http.send("GET", "/api/v1/namespaces/default/endpoints")
        assert (answer.status, b"warning" in dict(answer.headers)) == (200, warns)

    play(story, minor=minor)


@pytest.mark.slow
def test_the_warning_of_a_definition_is_sent_whatever_release_it_names():
    text = "v1 Box is deprecated in v1.35+"
    changes = ("spec.versions.0.deprecated", True), ("spec.versions.0.deprecationWarning", text)

    async def story(http, api):
        await api.create(sent("CustomResourceDefinition", *changes))
        await sleep(2)
        answer = await http.send("GET", "/apis/example.com/v1/boxes")
        assert text.encode() in dict(answer.headers)[b"warning"]

    play(story, minor=34)
