"""Scenarios install and upgrade charts as Helm does."""

import shutil

import pytest

from kactors.api.errors import TooManyRequests
from kactors.cluster import SimulatedCluster
from kactors.scenario import FaultPlan, HelmUpgrade, Topology, deployment, job, manifests
from kactors.scenario.loader import load
from kactors.scenario.manifest_files import read_source
from kactors.scenario.manifest_rendering import ChartOptions, Deployer, in_release
from kactors.scenario.runner.run import Options, prepare
from kactors.scenario.script.helm import HelmFailed
from kactors.scenario.script.hooks import DEPLOYER, hooks_in_order
from kactors.scenario.script.release_client import ReleaseClient, key_of
from tests.scenario.generated_charts import Draft
from tests.scenario.test_manifest_sources import CONFIG_MAP, write
from tests.scenario.tiny import tiny

needs_helm = pytest.mark.skipif(not shutil.which("helm"), reason="needs helm")
CHART = {"Chart.yaml": "apiVersion: v2\nname: shop\nversion: 1.0.0\n"}
DEFINITION = {
    "apiVersion": "apiextensions.k8s.io/v1",
    "kind": "CustomResourceDefinition",
    "metadata": {"name": "things.example.com"},
    "spec": {
        "group": "example.com",
        "scope": "Namespaced",
        "names": {"kind": "Thing", "plural": "things"},
        "versions": [
            {
                "name": "v1",
                "served": True,
                "storage": True,
                "schema": {"openAPIV3Schema": {"type": "object"}},
            }
        ],
    },
}


def plain(kind, name, **annotations):
    version = "example.com/v1" if kind == "Thing" else "v1"
    marks = {f"helm.sh/{key.replace('_', '-')}": value for key, value in annotations.items()}
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name, "annotations": marks}}


def hook_job(name, **annotations):
    return job(name, 1) | {"metadata": plain("Job", name, **annotations)["metadata"]}


def cluster_with(objects, **more):
    topology = Topology.of(1, 1, dns_replicas=0, detail="fast")
    workload = tuple(map(in_release, objects))
    scenario = tiny(topology=topology, workload=workload, faults=FaultPlan(()), goals=(), **more)
    return prepare(scenario, 0, Options(oracles=()))


def test_hooks_are_ordered_by_weight_and_then_by_name_and_a_bad_weight_is_0():
    weights = {"d": "-1", "c": "many", "b": "10", "a": "9", "e": "0"}
    hooks = [plain("Secret", n, hook="pre-install", hook_weight=w) for n, w in weights.items()]
    hooks.append(plain("Secret", "other", hook="post-install"))
    assert [hook["metadata"]["name"] for hook in hooks_in_order(hooks, "pre-install")] == [*"dceab"]


def test_a_hook_that_lists_a_phase_twice_runs_twice():
    hook = plain("Secret", "a", hook="pre-install, Pre-Install")
    assert hooks_in_order([hook], "pre-install") == [hook, hook]


@pytest.mark.slow
def test_a_release_is_installed_around_its_hooks_and_an_upgrade_deletes_what_it_lacks():
    old = [
        hook_job("after", hook="post-install"),
        plain("Thing", "thing", hook="pre-install"),
        deployment("web", 1),
        hook_job("before", hook="pre-install", hook_delete_policy="hook-succeeded"),
        plain("ConfigMap", "dropped"),
        plain("ConfigMap", "kept", resource_policy="keep"),
        plain("ConfigMap", "hooked"),
        DEFINITION,
    ]
    with cluster_with(old) as run:
        seen = []
        run.truth.on_change.append(seen.append)
        run.come_up()
        assert run.is_up
        turns = [
            f"{(change.after or change.before)['metadata']['name']} {bool(change.after)}"
            for change in seen
            if change.resource in {"jobs", "deployments"} and not (change.before and change.after)
        ]
        assert turns == ["before True", "before False", "web True", "after True"]
        hook = plain("ConfigMap", "hooked", hook="pre-upgrade", resource_policy="keep")
        run.admin.start([HelmUpgrade([deployment("web", 2), hook], previous=old, at_s=0)])
        while run.admin.pending:
            run.second()
        assert run.truth.get("deployments", "default", "web")["status"]["readyReplicas"] == 2
        assert run.truth.get("configmaps", "default", "kept")
        assert run.truth.get("configmaps", "default", "hooked")
        assert not run.truth.get("configmaps", "default", "dropped")


@pytest.mark.slow
def test_a_pending_claim_and_an_object_of_another_owner_fail_an_installation():
    claim = Draft("PersistentVolumeClaim", "data", flaw="unhealthy").manifest("old")
    foreign, own = plain("ConfigMap", "foreign"), plain("ConfigMap", "own")
    with SimulatedCluster(Topology(masters=1, pools=(), detail="fast")) as cluster:
        cluster.wait_until_ready()
        cluster.apply(foreign)
        for obj, text in ((claim, "is not ready"), (foreign, "list it in previous")):
            with pytest.raises(HelmFailed, match=text):
                cluster.call(HelmUpgrade([own, obj], at_s=0, timeout_s=5).perform)
        cluster.call(HelmUpgrade([own], at_s=0).perform)
        cluster.call(HelmUpgrade([foreign], at_s=0, keep_going=True).perform)


def test_a_hook_that_needs_an_ordinary_object_keeps_the_release_from_coming_up():
    migration = hook_job("migrate", hook="pre-install")
    migration["spec"]["template"]["spec"]["serviceAccountName"] = "web"
    with cluster_with([plain("ServiceAccount", "web"), migration], come_up_s=100) as run:
        run.come_up()
        assert "pre-install: Job migrate: it has not ended after 80 s" in run.violations[0].text


@pytest.mark.slow
@needs_helm
def test_a_scenario_sets_values_and_warns_of_a_chart_that_renders_differently_each_time(tmp_path):
    template = CONFIG_MAP % "{{ .Values.word }}" + "data: {key: {{ randAlpha 9 }} }"
    write(tmp_path / "chart", CHART | {"templates/a.yaml": template})
    text = """\
apiVersion: kactors.dev/v1
kind: Scenario
workload: [{path: chart, set: [word=old]}]
script:
  - helmUpgrade: {path: chart, set: [word=new], upgrade: true}
    previous: {path: chart, set: [word=old]}
    at: 5s
"""
    loaded = load(write(tmp_path, {"shop.yaml": text}) / "shop.yaml")
    (step,) = loaded.scenario.script
    assert [obj["metadata"]["name"] for obj in (*step.previous, *step.manifests)] == ["old", "new"]
    assert "renders differently each time" in loaded.scenario.notices[0]


@pytest.mark.slow
@needs_helm
def test_lookup_finds_the_installed_objects(tmp_path):
    template = """\
{{/* a lookup ") }} */}}
{{- $old := lookup "v1" "Secret" .Release.Namespace (printf "%s-|)" "db" | trunc 2) -}}
apiVersion: v1
kind: ConfigMap
metadata: {name: a}
data:
  found: "{{ dig "data" "key" "bm8=" $old | b64dec }} in a lookup"
  absent: "{{ if not (lookup "v1" "Secret" "other" "db") }}none{{ end }}"
  all: "{{ lookup "v1" "Secret" "" "" | dig "items" list | len }}"
"""
    chart = write(tmp_path, CHART | {"templates/a.yaml": template})
    secret = plain("Secret", "db") | {"stringData": {"key": "{{ é }}"}}
    secret["metadata"]["namespace"] = "default"
    (found,) = read_source(chart, ChartOptions(installed=[secret])).objects
    assert found["data"] == {"found": "{{ é }} in a lookup", "absent": "none", "all": "1"}
    assert manifests(chart)[0]["data"]["found"] == "no in a lookup"


@pytest.mark.slow
def test_a_three_way_merge_drops_an_unknown_field():
    old = plain("ConfigMap", "a")
    new = old | {"unknown": 1, "data": {"key": "new"}}
    with SimulatedCluster(Topology(masters=1, pools=(), detail="fast")) as cluster:
        cluster.wait_until_ready()
        cluster.apply(old)
        cluster.call(HelmUpgrade([new], previous=[old], at_s=0).perform)
        assert cluster.observer.object("configmaps", "a", "default")["data"] == new["data"]


@pytest.mark.slow
def test_a_hook_fails_although_its_job_is_deleted_as_soon_as_it_has_ended():
    def upgrade(deployer, exit_code):
        hook = hook_job("migrate", hook="pre-install")
        hook["metadata"]["annotations"][DEPLOYER] = deployer
        hook["spec"] |= {"backoffLimit": 0, "ttlSecondsAfterFinished": 0}
        behaviour = hook["spec"]["template"]["metadata"]["annotations"]
        behaviour["behaviour.kactors.dev/exit-code"] = exit_code
        return HelmUpgrade([hook], at_s=0).perform

    with SimulatedCluster(Topology.of(1, 1, dns_replicas=0, detail="fast")) as cluster:
        cluster.wait_until_ready()
        for deployer in (Deployer.HELM, Deployer.ARGO_CD):
            cluster.call(upgrade(deployer.value, "0"))
            with pytest.raises(HelmFailed, match="Job migrate: it has failed"):
                cluster.call(upgrade(deployer.value, "1"))


@pytest.mark.slow
def test_the_namespace_of_a_cluster_scoped_object_does_not_make_it_another_one():
    new = plain("ClusterRole", "a") | {"apiVersion": "rbac.authorization.k8s.io/v1"}
    old = new | {"metadata": {"name": "a", "namespace": "shop"}}
    with SimulatedCluster(Topology(masters=1, pools=(), detail="fast")) as cluster:
        cluster.wait_until_ready()
        cluster.call(HelmUpgrade([old], at_s=0).perform)
        cluster.call(HelmUpgrade([new], previous=[old], at_s=0).perform)
        assert cluster.observer.object("clusterroles", "a")


def test_kinds_of_one_name_in_two_groups_are_different_objects():
    old, moved, other = (
        plain("Gateway", "a") | {"apiVersion": version}
        for version in ("istio.io/v1beta1", "istio.io/v1", "gateway.networking.k8s.io/v1")
    )
    assert key_of(old) == key_of(moved) != key_of(other)
    ingresses = (
        plain("Ingress", "a") | {"apiVersion": version}
        for version in ("extensions/v1beta1", "networking.k8s.io/v1")
    )
    assert len(set(map(key_of, ingresses))) == 1


@pytest.mark.slow
@pytest.mark.parametrize("server_side", [False, True])
def test_an_overloaded_api_server_does_not_refuse_a_release(monkeypatch, server_side):
    async def send(*_):
        raise TooManyRequests("try again")

    monkeypatch.setattr(ReleaseClient, "_send", send)
    step = HelmUpgrade([plain("ConfigMap", "a")], server_side=server_side, at_s=0)
    with SimulatedCluster(Topology(masters=1, pools=(), detail="fast")) as cluster:
        cluster.wait_until_ready()
        with pytest.raises(TooManyRequests):  # after which the step is repeated
            cluster.call(step.perform)
