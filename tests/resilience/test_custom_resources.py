"""Custom resources have the effects that the table gives them."""

import re
from pathlib import Path

import pytest

from kactors.api.objects import deep_copy
from kactors.resilience.check import Check
from kactors.resilience.diagnosis.services import untested_services
from kactors.resilience.inputs.application import why_not_application
from kactors.resilience.inputs.intake import take_in
from kactors.resilience.inputs.lifecycle import Lifecycle
from kactors.resilience.inputs.resource_table import read_table
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.manifest_files import keys_of, leaves_of
from tests.resilience.releases import Web
from tests.resilience.small_cluster import small_cluster
from tests.resilience.test_contradictions import add, add_ingress
from tests.resilience.test_whole_release import add_webhook, diagnoses_of, release_of

KEY, PAUSED = "tls.key", "autoscaling.keda.sh/paused"
EXTERNAL = ("external-secrets.io/v1", "ExternalSecret")
SECRETS = [
    ("cert-manager.io/v1", "Certificate", {"secretName": "web-login"}),
    ("bitnami.com/v1alpha1", "SealedSecret", {"encryptedData": {KEY: "AAAA"}}),
    (*EXTERNAL, {"data": [{"secretKey": KEY}]}),
    (*EXTERNAL, {"data": [{"secretKey": "other"}], "target": {"template": {"data": {KEY: "a"}}}}),
    ("isindir.github.com/v1alpha3", "SopsSecret",
     {"secretTemplates": [{"name": "web-login", "stringData": {KEY: "ENC[a]"}}]}),
    ("secrets-store.csi.x-k8s.io/v1", "SecretProviderClass",
     {"secretObjects": [{"secretName": "web-login", "data": [{"key": KEY}]}]}),
]  # fmt: skip


def routes_to(name):
    services = [{"name": name, "port": 80}]
    destination = {"destination": {"host": f"{name}.default.svc.cluster.local"}}
    return [
        ("gateway.networking.k8s.io/v1", "HTTPRoute", {"rules": [{"backendRefs": services}]}),
        ("traefik.io/v1alpha1", "IngressRoute", {"routes": [{"services": services}]}),
        ("projectcontour.io/v1", "HTTPProxy", {"routes": [{"services": services}]}),
        ("networking.istio.io/v1", "VirtualService", {"http": [{"route": [destination]}]}),
        ("route.openshift.io/v1", "Route", {"to": {"name": name}, "port": {"targetPort": "http"}}),
    ]


def intake_of(web, **options):
    return take_in(deep_copy(web.objects), namespace="default", minor=37, **options)


def causes_in(web, **options):
    return [(d.severity, d.cause) for d in diagnoses_of(intake_of(web, **options).release)]


def user_of(resource, name="web-login", key=KEY):
    web = Web()
    web.add(*resource, "web-login")
    source = {"secretKeyRef": {"name": name, "key": key}}
    web.container["env"] = [{"name": "A", "valueFrom": source}]
    return web


def scaled(annotations=None, **spec):
    web = Web()
    del web.spec["replicas"]
    scaler = web.add("keda.sh/v1alpha1", "ScaledObject", {"scaleTargetRef": {"name": "web"}} | spec)
    scaler["metadata"]["annotations"] = annotations
    return web


@pytest.mark.parametrize("resource", SECRETS)
def test_a_produced_secret_has_its_name_and_its_keys_and_no_others(resource):
    assert causes_in(user_of(resource)) == []
    assert f"Secret web-login from {resource[1]}" in intake_of(user_of(resource)).assumptions[0]
    assert causes_in(user_of(resource, key="other")) == [("broken", "container-config")]
    assert causes_in(user_of(resource, name="web-logins")) == [("broken", "missing-object")]


@pytest.mark.parametrize(
    "resource",
    [
        (*EXTERNAL, {"data": [{"secretKey": "a"}], "dataFrom": [{"extract": {"key": "b"}}]}),
        ("onepassword.com/v1", "OnePasswordItem", {}),
        ("isindir.github.com/v1alpha3", "SopsSecret", {"secretTemplates": [{"name": "ENC[a]"}]}),
        ("a.example/v1", "Login", {}),
    ],
)
def test_a_secret_whose_keys_are_unknown_may_have_any(resource):
    assert causes_in(user_of(resource)) == []


def test_an_operator_merges_keys_into_a_secret_of_the_release():
    web = user_of((*EXTERNAL, {"target": {"creationPolicy": "Merge"}}))
    add(web, "v1", "Secret", "web-login", stringData={"a": "b"})
    assert {*keys_of(release_of(web.objects).of_kind("Secret")[0])} == {"a", KEY}


@pytest.mark.parametrize(
    ("least", "annotations", "replicas", "warning"),
    [
        (3, None, 3, ""),
        (3, {PAUSED: "false"}, 3, ""),
        (3, {f"{PAUSED}-replicas": "2"}, 2, ""),
        (3, {f"{PAUSED}-replicas": "0"}, 3, "may scale to zero"),
        (3, {PAUSED: "true"}, 1, "is paused"),
        (0, None, 1, "may scale to zero"),
        ("many", None, 1, "no number"),
    ],
)
def test_a_scaled_object_sets_the_replicas(least, annotations, replicas, warning):
    web = scaled(annotations, minReplicaCount=least)
    intake = intake_of(web)
    assert (intake.release.workloads[0].replicas, causes_in(web)) == (replicas, [])
    assert (warning or "an autoscaler without load") in intake.warnings[0]


@pytest.mark.slow
@small_cluster()
def test_a_budget_does_not_block_the_drain_of_a_workload_that_keda_scales():
    web = scaled(minReplicaCount=3)
    web.budget |= {"maxUnavailable": None, "minAvailable": 2}
    assert not Check(events=("drain",), fixes=False).run(deep_copy(web.objects)).findings


@pytest.mark.slow
@small_cluster()
def test_the_fix_for_too_few_replicas_patches_the_scaled_object():
    (finding,) = Check(events=("drain",)).run(deep_copy(scaled(maxReplicaCount=1).objects)).findings
    (patch,) = (change.document for change in finding.changes)
    assert (finding.verified, patch["kind"]) == (True, "ScaledObject")
    assert patch["spec"] == {"minReplicaCount": 2, "maxReplicaCount": 2}
    assert finding.subject["kind"] == "ScaledObject"


@pytest.mark.parametrize(
    ("version", "backend", "severities", "words"),
    [
        ("postgresql.cnpg.io/v1", "web-db-rw", [], "pods of Cluster web-db did not"),
        ("postgresql.cnpg.io/v1", "web-db-main", ["outage"], "pods of Cluster web-db did not"),
        ("a.example/v1", "web-db-main", ["advice"], "effects are unknown"),
        ("a.example/v1", "web-http", ["outage"], "effects are unknown"),
    ],
)
def test_a_custom_resource_excuses_only_its_own_services(version, backend, severities, words):
    web = Web()
    web.add(version, "Cluster", {}, "web-db")
    add_ingress(web, backend, 80)
    assert causes_in(web) == [(severity, "missing-backend") for severity in severities]
    assert words in intake_of(web).warnings[0]


def test_one_warning_begins_with_all_custom_resources():
    web = scaled()
    web.add(*SECRETS[0])
    (warning,) = intake_of(web).warnings
    assert warning.startswith(
        "custom resources had no operator, so whatever it would create was not tested: "
        "ScaledObject web and Certificate web;"
    )


def test_an_unknown_kind_with_the_name_of_the_release_excuses_no_near_miss():
    web = user_of(SECRETS[1], name="web-logins")
    web.add("a.example/v1", "Backup", {})
    add_ingress(web, "web-http", 80)
    assert causes_in(web) == [("outage", "missing-backend"), ("broken", "missing-object")]


def test_a_database_adds_no_keys_to_the_secret_that_it_is_given():
    web = user_of(
        (*EXTERNAL, {"target": {"name": "db-app"}, "data": [{"secretKey": "a"}]}), "db-app"
    )
    bootstrap = {"initdb": {"secret": {"name": "db-app"}}}
    web.add("postgresql.cnpg.io/v1", "Cluster", {"bootstrap": bootstrap}, "db")
    assert causes_in(web) == [("broken", "container-config")]


def test_the_certificate_of_a_gateway_is_not_meant_for_a_pod():
    web = user_of(("cert-manager.io/v1", "Certificate", {"secretName": "site"}))
    listener = {"tls": {"certificateRefs": [{"name": "site"}]}}
    web.add("gateway.networking.k8s.io/v1", "Gateway", {"listeners": [listener]})
    assert causes_in(web) == [("advice", "missing-object")]


@pytest.mark.parametrize(("port", "causes"), [(8080, []), (8081, [("outage", "missing-backend")])])
def test_a_route_of_openshift_may_give_the_number_of_a_named_target_port(port, causes):
    web, spec = Web(), {"to": {"name": "web"}, "port": {"targetPort": port}}
    web.add("route.openshift.io/v1", "Route", spec)
    assert causes_in(web) == causes


@pytest.mark.parametrize("backend", [{"name": "nas"}, {"name": "web-auth", "namespace": "sso"}])
def test_a_route_that_leaves_the_release_is_only_advice(backend):
    web, external = Web(), {"type": "ExternalName", "externalName": "a.example"}
    web.add("v1", "Service", external | {"ports": [{"port": 443}]}, "nas")
    route = {"services": [backend | {"port": 80}]}
    web.add("traefik.io/v1alpha1", "IngressRoute", {"routes": [route]})
    assert causes_in(web) == [("advice", "missing-backend")]


def test_kinds_of_the_same_name_in_two_groups_are_no_duplicates():
    web = Web()
    web.add("serving.knative.dev/v1", "Service", {})
    intake = intake_of(web, is_chart=True)
    assert (len(intake.given), len(intake.release.left_out), intake.refusals) == (4, 1, ())


def test_beside_a_real_operator_the_kinds_of_other_projects_keep_their_stand_ins():
    web, schema = Web(), {"openAPIV3Schema": {"type": "object"}}
    spec = {"group": "a.example", "scope": "Namespaced", "names": {"kind": "A", "plural": "as"}}
    spec["versions"] = [{"name": "v1", "served": True, "storage": True, "schema": schema}]
    web.add("apiextensions.k8s.io/v1", "CustomResourceDefinition", spec, "as.a.example")
    web.add("a.example/v1", "A", {})
    web.add(*SECRETS[0])
    (left_out,) = intake_of(web, has_programs=True).release.left_out
    assert left_out["kind"] == "Certificate"


def test_a_scaled_object_with_an_invalid_target_has_no_effect():
    assert "names no workload" in intake_of(scaled(scaleTargetRef={"name": "a/web"})).warnings[0]


@pytest.mark.parametrize("namespace", [7, ["a"]], ids=str)
def test_a_namespace_that_is_no_string_is_an_error(namespace):
    web = Web()
    web.add(*SECRETS[0])["metadata"]["namespace"] = namespace
    with pytest.raises(InvalidScenario, match="namespace must be a string"):
        intake_of(web)


@pytest.mark.parametrize(("name", "count"), [("web", 0), ("web-http", 1)])
def test_a_route_to_a_service_that_the_release_lacks_is_an_outage(name, count):
    for route in routes_to(name):
        web = Web()
        web.add(*route)
        assert causes_in(web) == [("outage", "missing-backend")] * count


def add_caller(web, address):
    caller = Web("caller")
    caller.container["args"] = [address]
    web.objects.append(caller.workload)


API = {"service": {"namespace": "default", "name": "web", "port": 80}}
API |= {"group": "a.example", "version": "v1", "groupPriorityMinimum": 1, "versionPriority": 1}


@pytest.mark.parametrize(
    "add_client",
    [
        lambda web: add_ingress(web, "web", 80),
        lambda web: web.service.update(type="LoadBalancer"),
        lambda web: web.add("apiregistration.k8s.io/v1", "APIService", API, "v1.a.example"),
        lambda web: web.add("a.example/v1", "Tunnel", {"service": {"name": "web"}}),
        lambda web: add_caller(web, "--push=web.default.svc:80"),
        lambda web: add_caller(web, "http://web/push"),
        add_webhook,
        *(lambda web, route=route: web.add(*route) for route in routes_to("web")),
    ],
)
def test_a_port_with_a_client_is_called_whatever_its_name(add_client):
    web = Web()
    web.service["ports"][0]["name"] = "http-metrics"
    add_client(web)
    release = release_of(web.objects)
    assert (len(release.ports), why_not_application(release, release.workload("web"))) == (1, "")


def test_a_metrics_port_beside_a_routed_one_gets_no_calls_and_the_guess_is_printed():
    web = Web()
    web.service["ports"] = [{"name": "http", "port": 8080}, {"name": "metrics", "port": 9090}]
    add_ingress(web, "web", 8080)
    add_caller(web, "http://web:8080")
    *_, warning = untested_services(release_of(web.objects))
    assert "web:9090: it serves metrics, to judge by its name" in warning


@pytest.mark.slow
@pytest.mark.parametrize(
    "value",
    [
        None,
        pytest.param(7, marks=pytest.mark.nightly),
        pytest.param("[", marks=pytest.mark.nightly),
        [[]],
        pytest.param({"a": None}, marks=pytest.mark.nightly),
    ],
    ids=str,
)
def test_a_wrong_type_in_any_field_of_a_custom_resource_gives_a_result(value):
    scaler = ("keda.sh/v1alpha1", "ScaledObject", scaled(minReplicaCount=2).objects[-1]["spec"])
    for version, kind, spec in (*SECRETS, *routes_to("web"), scaler):
        for path, _ in leaves_of({"spec": spec}):
            web = user_of((version, kind, deep_copy(spec)))
            parent = web.objects[-1]
            for key in path[:-1]:
                parent = parent[key]
            parent[path[-1]] = value
            assert len(causes_in(web)) <= 2


def test_the_table_in_the_guide_adds_a_kind_and_a_later_file_overrides_it(tmp_path):
    guide = (Path(__file__).parents[2] / "docs/reference/custom_resources.md").read_text()
    first, second = tmp_path / "first.yaml", tmp_path / "second.yaml"
    first.write_text(re.findall(r"(?s)```yaml\n(.*?)```", guide)[0])
    second.write_text("{group: example.com, kind: Database}")
    web = user_of(("example.com/v1", "Database", {}))
    assert causes_in(web, table=read_table([first])) == [("broken", "container-config")]
    assert causes_in(web, table=read_table([first, second])) == [("advice", "missing-object")]


@pytest.mark.parametrize(
    ("text", "words"),
    [
        (None, "cannot read"),
        ("", "is empty"),
        ("- [", "line"),
        ("- Database", "entry 1: expected a map"),
        ("- {kind: A}", "group is missing"),
        ("- {group: a.io, kind: A.a.io}", "as in a manifest"),
        ("- {group: a.io/v1, kind: A}", "without a version"),
        ("- {group: a.io, kind: A, creates: []}", "no field 'creates'"),
        ("- {group: a.io, kind: A, produces: {kind: Deployment}}", "Pod for a workload"),
        ("- {group: a.io, kind: A, calls: {name: {spec.name}}}", "template in quotes"),
    ],
)
def test_a_wrong_table_is_an_error_with_its_file_and_its_cause(tmp_path, text, words):
    path = tmp_path / "kinds.yaml"
    if text is not None:
        path.write_text(text)
    with pytest.raises(InvalidScenario, match=words) as error:
        read_table([path])
    assert str(path) in str(error.value)


@pytest.mark.slow
@pytest.mark.parametrize("order", [1, -1])
@small_cluster()
def test_an_upgrade_may_hand_a_secret_to_an_operator_or_take_it_back(order):
    plain, operated = user_of(SECRETS[2]), user_of(SECRETS[2])
    plain.objects.pop()
    add(plain, "v1", "Secret", "web-login", stringData={KEY: "a"})
    operated.container["image"] = "web:2"
    old, new = deep_copy([plain.objects, operated.objects][::order])
    events = ("helm-upgrade", "helm-rollback")
    assert (
        not Check(events=events, fixes=False, lifecycle=Lifecycle(previous=old)).run(new).findings
    )


@pytest.mark.slow
@small_cluster()
def test_keda_scales_a_workload_up_that_an_upgrade_sets_to_zero():
    web = scaled()
    web.spec["replicas"] = 0
    lifecycle = Lifecycle(previous=deep_copy(web.objects))
    check = Check(events=("helm-upgrade",), fixes=False, lifecycle=lifecycle)
    assert not check.run(deep_copy(web.objects)).findings


def test_a_pod_that_names_the_certificate_instead_of_its_secret_is_broken():
    web = user_of(("cert-manager.io/v1", "Certificate", {"secretName": "site"}))
    assert causes_in(web) == [("broken", "missing-object")]
