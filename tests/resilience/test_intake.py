"""Any manifests give a release or an error with a message."""

from contextlib import suppress

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from kactors.api.objects import deep_copy
from kactors.resilience.diagnosis.services import broken_services
from kactors.resilience.inputs.intake import take_in
from kactors.resilience.inputs.release import Workload
from kactors.resilience.patches import as_yaml
from kactors.resilience.runs.assumptions import Assumptions
from kactors.resilience.runs.installation import Installation
from kactors.resilience.runs.sizing import sized_for
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.manifest_files import leaves_of, parse_source
from tests.resilience.releases import MISTAKES, Web
from tests.seeds import usually

VALUES = st.sampled_from([None, 0, -1, "", "x", "50%", True, [], {}, [{}], {"a": None}])


def in_old_versions():
    web = Web()
    web.workload["apiVersion"] = "extensions/v1beta1"
    del web.spec["selector"]
    web.add("extensions/v1beta1", "Ingress", {"backend": {"serviceName": "web", "servicePort": 80}})
    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}
    scaling = {"scaleTargetRef": target, "minReplicas": 3, "maxReplicas": 5}
    web.add("autoscaling/v2beta1", "HorizontalPodAutoscaler", scaling)
    hooks = web.add("admissionregistration.k8s.io/v1beta1", "MutatingWebhookConfiguration", None)
    del hooks["spec"]
    hooks["webhooks"] = [{"name": "a.example.com", "clientConfig": {"url": "https://example.com"}}]
    return deep_copy(web.objects)


@pytest.mark.parametrize(
    ("minor", "refused"),
    [
        (20, ["Deployment", "PodDisruptionBudget"]),
        (21, ["Deployment"]),
        (24, ["Deployment", "Ingress", "MutatingWebhookConfiguration"]),
    ],
)
def test_versions_that_the_cluster_lacks_are_refused_and_tested_in_their_present_form(
    minor, refused
):
    intake = take_in(in_old_versions(), namespace="default", minor=minor, is_chart=True)
    assert [refusal.subject["kind"] for refusal in intake.refusals] == refused
    (ingress,) = intake.release.of_kind("Ingress")
    assert ingress["spec"]["defaultBackend"]["service"] == {"name": "web", "port": {"number": 80}}
    assert intake.release.workload("web").replicas == 3
    assert intake.release.objects[-1]["webhooks"][0]["failurePolicy"] == "Ignore"


@pytest.mark.parametrize(
    ("minor", "count"),
    [(29, 1), (30, 0)],
)
def test_a_field_that_the_cluster_would_drop_is_reported(minor, count):
    web = Web()
    web.container["lifecycle"] = {"preStop": {"sleep": {"seconds": 5}}}
    warnings = take_in(deep_copy(web.objects), namespace="default", minor=minor).warnings
    assert ["preStop.sleep of Deployment web" in text for text in warnings] == [True] * count


@pytest.mark.slow
@settings(max_examples=usually(100, nightly=300), deadline=None)
@given(st.sampled_from(list(MISTAKES)) | st.none(), st.data())
def test_manifests_with_any_value_in_any_field_are_taken_in_or_refused(name, data):
    objects = MISTAKES[name].objects() if name else in_old_versions()
    *path, last = data.draw(st.sampled_from([path for path, _ in leaves_of(objects)]))
    owner = objects
    for key in path:
        owner = owner[key]
    owner[last] = deep_copy(data.draw(VALUES))
    with suppress(InvalidScenario):
        read = parse_source(as_yaml(objects).encode(), "the test").objects
        release = take_in(read, namespace="default", minor=37, is_chart=True).release
        installation = Installation(release, sized_for(release), Assumptions.parse((), release))
        list(broken_services(release))
        assert len(installation.scenario.workload) >= len(release.workloads)


@pytest.mark.slow
@given(st.text() | st.sampled_from(["y", "n", "1e3", "0o17", "1_000", "no", "~", "a\n b\n"]))
def test_texts_in_written_manifests_are_read_back_as_they_were(text):
    obj = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a"}, "data": {"k": text}}
    assert parse_source(as_yaml([obj]).encode(), "the test").objects == (obj,)


def test_a_chart_is_tested_without_its_invalid_ingress():
    web = Web()
    web.add("networking.k8s.io/v1", "Ingress", {"rules": None})
    intake = take_in(deep_copy(web.objects), namespace="default", minor=37, is_chart=True)
    assert [refusal.subject["kind"] for refusal in intake.refusals] == ["Ingress"]
    assert (len(intake.release.objects), intake.release.left_out) == (3, ())
    assert intake.given[-1]["kind"] == "Ingress"


def test_neither_defaults_nor_an_invalid_hook_of_the_deletion_fail_the_installation():
    web = Web()
    web.autoscale(2)
    web.objects[-1]["apiVersion"] = "autoscaling/v1"
    web.add("batch/v1", "Job", {})["metadata"]["annotations"] = {"helm.sh/hook": "pre-delete"}
    intake = take_in(deep_copy(web.objects), namespace="default", minor=37, is_chart=True)
    assert intake.refusals == ()
    assert "Job web is invalid" in intake.warnings[0]


@pytest.mark.parametrize(
    ("name", "is_made_up"), [("data-web-1", False), ("data-web-2", True), ("logs-web-0", True)]
)
def test_a_claim_that_a_stateful_set_creates_gets_no_stand_in(name, is_made_up):
    web, backup = Web(), Web("backup")
    web.as_kind("StatefulSet")
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    web.spec["volumeClaimTemplates"] = [{"metadata": {"name": "data"}, "spec": claim}]
    backup.pod["volumes"] = [{"name": "data", "persistentVolumeClaim": {"claimName": name}}]
    release = take_in([*web.objects, *backup.objects], namespace="default", minor=34).release
    assert len(release.of_kind("PersistentVolumeClaim")) == is_made_up


def test_a_custom_resource_before_its_crd_is_installed_for_programs():
    web = Web()
    web.add("example.com/v1", "Thing", {})
    version = {"name": "v1", "served": True, "storage": True}
    version["schema"] = {"openAPIV3Schema": {"type": "object"}}
    names = {"plural": "things", "kind": "Thing"}
    spec = {"group": "example.com", "scope": "Namespaced", "names": names, "versions": [version]}
    web.add("apiextensions.k8s.io/v1", "CustomResourceDefinition", spec, "things.example.com")
    assert take_in(web.objects, namespace="default", minor=34, has_programs=True).warnings == ()


@pytest.mark.parametrize(("policy", "count"), [("Always", 2), ("Never", 1)])
def test_only_an_init_container_that_always_restarts_keeps_running(policy, count):
    web = Web()
    web.pod["initContainers"] = [{"name": "first", "image": "first:1", "restartPolicy": policy}]
    assert len(Workload("web", web.workload).containers) == count


@pytest.mark.parametrize(
    ("fields", "fault"),
    [
        ({"clusterIP": "none"}, "spec.clusterIPs"),
        ({"clusterIP": "None", "type": "LoadBalancer"}, "spec.clusterIPs"),
        ({"ipFamilyPolicy": "DualStack"}, "spec.ipFamilyPolicy"),
        ({"healthCheckNodePort": 30000}, "spec.healthCheckNodePort"),
    ],
)
def test_the_addresses_of_a_service_are_validated_before_they_are_dropped(fields, fault):
    web = Web()
    web.service |= fields
    with pytest.raises(InvalidScenario, match=f"Service web is invalid: {fault}"):
        take_in(deep_copy(web.objects), namespace="default", minor=37)


@pytest.mark.parametrize(
    ("name", "fields"), [("a" * 64, {}), ("a", {"selector": {"matchLabels": {"app": "a"}}})]
)
def test_a_job_is_validated_with_its_generated_selector_and_labels(name, fields):
    web = Web()
    pod = {"restartPolicy": "Never", "containers": [{"name": "a", "image": "a:1"}]}
    template = {"metadata": {"labels": {"app": "a"}}, "spec": pod}
    web.add("batch/v1", "Job", {"template": template} | fields, name)
    with pytest.raises(InvalidScenario, match=f"Job {name} is invalid"):
        take_in(deep_copy(web.objects), namespace="default", minor=37)


def test_zero_replicas_turn_an_autoscaler_off():
    web = Web()
    web.autoscale(2)
    web.spec["replicas"] = 0
    assert take_in(web.objects, namespace="default", minor=37).release.workload("web").replicas == 0
