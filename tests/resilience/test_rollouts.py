"""An Argo Rollout is checked as a Deployment, and its findings and patches are the Rollout's."""

from pathlib import Path

import pytest

from kactors.api.objects import field
from kactors.resilience.check import Check
from kactors.resilience.diagnosis.references import wrong_references
from kactors.resilience.diagnosis.services import broken_services
from kactors.resilience.fixes.search import changed
from kactors.resilience.inputs.intake import take_in
from kactors.resilience.inputs.lifecycle import Lifecycle
from kactors.resilience.inputs.rollouts import retarget
from kactors.resilience.patches import patch_of
from kactors.resilience.runs.events import CHANGES
from kactors.resilience.terms import Severity
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.manifest_files import read_source
from tests.resilience.checkouts import run, write
from tests.resilience.releases import Web
from tests.resilience.small_cluster import small_cluster

PROBE = {"name": "web", "startupProbe": {"tcpSocket": {"port": 8080}}}
OF_PODS = {"spec": {"template": {"spec": {"containers": [PROBE]}}}}


def rollout(**strategy):
    web = Web()
    web.workload |= {"apiVersion": "argoproj.io/v1alpha1", "kind": "Rollout"}
    web.spec["strategy"] = strategy or {"canary": {"steps": [{"setWeight": 20}]}}
    return web


def referring(name="web", replicas=0, **reference):
    web = Web()
    web.spec["replicas"] = replicas
    reference |= {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}
    spec = {"replicas": 3, "workloadRef": reference, "strategy": {"canary": {}}}
    web.add("argoproj.io/v1alpha1", "Rollout", spec, name)
    web.objects.reverse()
    return web


def intake_of(web):
    return take_in(web.objects, namespace="default", minor=37)


def redirected(release, fields):
    return release.custom.redirected(patch_of(release.workloads[0].manifest, fields))


@pytest.mark.parametrize(
    ("strategy", "limits"),
    [
        ({"canary": {}}, ["25%", "25%"]),
        ({"canary": {"maxSurge": 0, "maxUnavailable": 1}}, [0, 1]),
        ({"canary": {"maxSurge": "1", "maxUnavailable": "0"}}, ["1%", "0%"]),
        ({"canary": {"trafficRouting": {"istio": {}}}}, ["100%", 0]),
        ({"blueGreen": {"activeService": "web"}}, ["100%", 0]),
    ],
)
def test_a_rollout_replaces_pods_within_the_limits_of_its_strategy(strategy, limits):
    intake = intake_of(rollout(**strategy))
    given = intake.release.workloads[0].manifest["spec"]["strategy"]["rollingUpdate"]
    assert [given["maxSurge"], given["maxUnavailable"]] == limits
    assert [warning.id for warning in intake.warnings] == ["rollout-as-deployment:web"]
    assert "Deployment" not in {obj["kind"] for obj in intake.given}


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        ({"strategy": {"type": "RollingUpdate"}}, "either canary or blueGreen"),
        ({"selector": {"matchLabels": {"app": "wbe"}}}, "does not match"),
    ],
)
def test_an_invalid_rollout_is_refused_by_its_own_name(fields, message):
    web = rollout()
    web.spec |= fields
    with pytest.raises(InvalidScenario, match=f"Rollout web is invalid: .*{message}"):
        intake_of(web)


@pytest.mark.parametrize(
    ("web", "replicas"),
    [
        (referring(), {"web": 3}),
        (referring("canary"), {"canary": 3}),
        (referring(replicas=2, scaleDown="onsuccess"), {"web": 3}),
        (referring("canary", replicas=2), {"web": 2, "canary": 3}),
    ],
)
def test_the_deployment_with_the_template_runs_only_if_it_keeps_replicas(web, replicas):
    assert {w.label: w.replicas for w in intake_of(web).release.workloads} == replicas


def test_a_rollout_beside_a_running_namesake_is_reported_as_untested():
    assert intake_of(referring(replicas=2)).release.custom.workloads == ["Rollout web"]


@pytest.mark.parametrize(("kind", "replicas"), [("Rollout", 4), ("Deployment", 1)])
def test_an_autoscaler_scales_a_rollout_only_if_it_names_that_kind(kind, replicas):
    web = rollout()
    web.autoscale(4)
    web.objects[-1]["spec"]["scaleTargetRef"]["kind"] = kind
    release = intake_of(web).release
    assert release.workloads[0].replicas == replicas
    retarget(web.objects[-1] | {"metadata": {"namespace": "default"}}, release.objects)
    assert (web.objects[-1]["spec"]["scaleTargetRef"]["kind"] == "Deployment") == (replicas == 4)


def test_services_may_select_the_labels_that_the_controller_adds():
    roles = {f"{role}Metadata": {"labels": {"role": role}} for role in ("stable", "canary")}
    web = rollout(canary=roles)
    web.service["selector"]["role"] = "stable"
    web.add("v1", "Service", web.service | {"selector": {"app": "web", "role": "canary"}}, "next")
    release = intake_of(web).release
    assert [port.host for port in release.ports] == ["web.default"]
    assert not [*broken_services(release)]


@pytest.mark.parametrize(("name", "count"), [("web", 0), ("active", 1)])
def test_the_service_of_a_strategy_must_be_among_those_of_the_release(name, count):
    release = intake_of(rollout(blueGreen={"activeService": name})).release
    severities = [diagnosis.severity for diagnosis in wrong_references(release)]
    assert severities == [Severity.OUTAGE] * count


def test_the_patch_of_a_container_has_the_whole_list_without_defaults():
    web = rollout()
    release = intake_of(web).release
    change = redirected(release, OF_PODS)
    assert change.document["kind"] == "Rollout"
    assert change.document["spec"] == {
        "template": {"spec": {"containers": [web.container | PROBE]}}
    }
    assert "startupProbe" in changed(release, [change], 37).workloads[0].containers[0]


@pytest.mark.parametrize("name", ["web", "canary"])
def test_with_a_reference_only_the_patches_of_pods_go_to_the_deployment(name):
    release = intake_of(referring(name)).release
    changes = [redirected(release, fields) for fields in (OF_PODS, {"spec": {"replicas": 5}})]
    targets = [(c.document["kind"], c.document["metadata"]["name"]) for c in changes]
    assert targets == [("Deployment", "web"), ("Rollout", name)]
    (workload,) = changed(release, changes, 37).workloads
    assert (workload.replicas, "startupProbe" in workload.containers[0]) == (5, True)


def test_limits_are_patched_into_a_canary_and_no_other_strategy_is_offered():
    limits = {"maxSurge": 0, "maxUnavailable": 1}
    patch = {"spec": {"strategy": {"type": "RollingUpdate", "rollingUpdate": limits}}}
    change = redirected(intake_of(rollout()).release, patch)
    assert change.document["spec"] == {"strategy": {"canary": limits}}
    with pytest.raises(InvalidScenario):
        redirected(intake_of(rollout(blueGreen={"activeService": "web"})).release, patch)


@pytest.mark.slow
@pytest.mark.usefixtures("read")
def test_findings_point_to_the_rollout_and_kustomize_applies_their_patches():
    web = rollout()
    del web.container["lifecycle"], web.pod["topologySpreadConstraints"]
    write({"service.yaml": web.objects[1:], "web.yaml": web.workload})
    _, result = run(".", "--event=rollout", "--event=node-loss", "--patches=../fixed")
    findings = {f["cause"]: (f["file"], f["verified"]) for f in result["findings"]}
    assert findings == dict.fromkeys(("not-spread", "stops-too-early"), ("web.yaml", True))
    assert result["workloads"][0]["kind"] == "Rollout"
    (fixed,) = (obj for obj in read_source(Path("../fixed")).objects if obj["kind"] == "Rollout")
    pod = field(fixed, "spec", "template", "spec")
    assert pod["containers"] == [
        web.container | {"lifecycle": {"preStop": {"sleep": {"seconds": 5}}}}
    ]
    assert pod["topologySpreadConstraints"][0]["matchLabelKeys"] == ["rollouts-pod-template-hash"]


def upgrade_between(old, new):
    check = Check(events=CHANGES, fixes=False, lifecycle=Lifecycle(previous=tuple(old.objects)))
    return check.run(new.objects)


def autoscaled(web):
    web.autoscale(2)
    web.objects[-1]["spec"]["scaleTargetRef"] |= {
        key: web.workload[key] for key in ("apiVersion", "kind")
    }
    return web


@pytest.mark.slow
@pytest.mark.parametrize(
    ("old", "new", "title"),
    [
        (Web(), rollout(), "Rollout web replaces Deployment web, and"),
        (autoscaled(rollout()), autoscaled(Web()), "Deployment web replaces Rollout web, and"),
        (Web(), referring(replicas=2, scaleDown="onsuccess"), ""),
        (rollout(), rollout(), ""),
    ],
    ids=["to a Rollout", "back", "by reference", "unchanged"],
)
@small_cluster()
def test_a_rollout_does_not_take_over_the_pods_of_a_deleted_deployment(old, new, title):
    result = upgrade_between(old, new)
    assert [f.title[: len(title)] for f in result.findings] == [title] * bool(title)
    assert result.trial.row("web")["helm-upgrade"].nodes[1:]
    assert result.new_assumptions == []


def test_the_unknown_fields_of_a_strategy_are_reported():
    intake = intake_of(rollout(canary={"maxUnavalable": 0, "maxSurge": 1}, type="Canary"))
    paths = [path for _, path in intake.unknown_fields]
    assert paths == ["spec.strategy.canary.maxUnavalable", "spec.strategy.type"]


def test_an_unknown_field_is_not_new_in_a_rollout_or_in_a_hook_that_never_runs():
    old, new = Web(), rollout()
    old.container["resource"] = new.container["resource"] = {}
    test = new.add("v1", "Pod", {"containers": [{"name": "a", "image": "a", "tyy": 1}]}, "test")
    test["metadata"]["annotations"] = {"helm.sh/hook": "test"}
    lifecycle = Lifecycle(previous=old.objects).taken_in(intake_of(new), lambda _: intake_of(old))
    assert lifecycle.diagnoses == []
