"""A release that Argo CD or Flux deploys follows their annotations, and not Helm's rules."""

import json

import pytest

from kactors.api.objects import deep_copy, put
from kactors.resilience.diagnosis.installs import diagnose_install
from kactors.resilience.diagnosis.services import _selected_jobs
from kactors.resilience.diagnosis.upgrades import diagnose_upgrades
from kactors.resilience.fixes.proposals import _recreate
from kactors.resilience.inputs.intake import take_in
from kactors.resilience.inputs.lifecycle import Lifecycle, read_lifecycle
from kactors.resilience.inputs.sync_rules import deployer_of, marked
from kactors.resilience.runs.assumptions import Assumptions
from kactors.resilience.runs.installation import Installation
from kactors.resilience.runs.sizing import sized_for
from kactors.resilience.runs.trial import Trial
from kactors.scenario import HelmUpgrade, deployment, manifests
from kactors.scenario.manifest_files import Source, read_source
from kactors.scenario.manifest_rendering import ChartOptions, Deployer
from kactors.scenario.script.hooks import (
    FLUX_FORCE,
    FLUX_PRUNE,
    HELM_RELEASE,
    RESOURCE_POLICY,
    SYNC_OPTIONS,
    is_replaced,
    phases_of,
)
from kactors.scenario.script.sync import waves_of
from tests.resilience.releases import Web
from tests.resilience.test_upgrades import CLAIM, add_job, check, found
from tests.scenario.test_helm import cluster_with, hook_job, plain


def argo(obj, **annotations):
    for key, value in annotations.items():
        put(obj, value, "metadata", "annotations", f"argocd.argoproj.io/{key.replace('_', '-')}")
    return obj


def synced(obj, **annotations):
    return marked(argo(obj, **annotations), Deployer.ARGO_CD)


def intake_of(objects, deployer):
    objects = deep_copy(list(objects))
    return take_in(objects, namespace="default", minor=34, is_chart=True, deployer=deployer)


def in_chart(obj, helm_release="web"):
    put(obj, helm_release, "metadata", "labels", HELM_RELEASE)
    return obj


def installation_of(web, deployer, old=None):
    intake = intake_of(web.objects, deployer)
    lifecycle = Lifecycle(is_chart=True, deployer=deployer, previous=old and old.objects)
    lifecycle = lifecycle.taken_in(intake, lambda objects: intake_of(objects, deployer))
    release = intake.release
    return Installation(release, sized_for(release), Assumptions({}), lifecycle=lifecycle)


def without_a_run(web, deployer=Deployer.ARGO_CD, old=None):
    trial = Trial(installation_of(web, deployer, old), ["rollout", "helm-upgrade"])
    return [*diagnose_install(trial), *diagnose_upgrades(trial)]


@pytest.mark.parametrize(
    ("helms", "own", "waves"),
    [
        ({}, {}, [(1, 0)]),
        ({}, {"hook": "PostSync, PreSync", "sync_wave": "-2"}, [(0, -2), (2, -2)]),
        ({"hook": "pre-upgrade", "hook_weight": "3"}, {"sync_wave": "late"}, [(0, 3)]),
        (
            {"hook": "post-install", "hook_weight": "3"},
            {"hook": "Sync", "sync_wave": "1"},
            [(1, 1)],
        ),
        ({"hook": "crd-install"}, {}, [(1, 0)]),
        ({"hook": "pre-rollback,test"}, {}, []),
        ({"hook": "pre-install"}, {"hook": "Skip"}, []),
        ({}, {"hook": "SyncFail,PostDelete,presync"}, []),
    ],
)
def test_helms_annotations_place_an_object_unless_argo_cds_do(helms, own, waves):
    assert waves_of(synced(plain("Secret", "a", **helms), **own)) == waves


def test_a_hook_is_replaced_by_default_or_if_its_name_is_generated(tmp_path):
    assert is_replaced(synced(hook_job("a"), hook="Sync", hook_delete_policy="unknown"))
    hook = synced(hook_job("a"), hook="Sync", hook_delete_policy="HookFailed")
    assert not is_replaced(hook)
    hook["metadata"]["generateName"] = "a"
    assert not is_replaced(hook)
    del hook["metadata"]["name"]
    (path := tmp_path / "hook.json").write_text(json.dumps(hook))
    assert is_replaced(*read_source(path).objects)
    assert "generateName" not in manifests(path)[0]["metadata"]


def test_annotations_choose_argo_cd_for_manifests_and_are_a_warning_in_a_chart():
    objects = [argo(plain("Secret", "a"), hook="SyncFail")]
    assert deployer_of(objects, Deployer.HELM, is_chart=False) is Deployer.ARGO_CD
    assert deployer_of(objects, Deployer.HELM, is_chart=True) is Deployer.HELM
    assert "Flux ignores Argo CD's annotations" in intake_of(objects, Deployer.FLUX).warnings[0]
    intake = intake_of(objects, Deployer.ARGO_CD)
    expected = "a successful sync does not apply them: Secret a; test them in a real cluster"
    assert expected in intake.warnings[0]
    assert intake.given == intake_of(objects, Deployer.HELM).given


def test_failures_that_only_helm_has_are_none_in_a_sync():
    web = Web()
    web.objects += [plain("Secret", "twice"), plain("Secret", "twice")]
    web.add("v1", "PersistentVolumeClaim", CLAIM)
    web.add("v1", "Pod", {"restartPolicy": "Never", "containers": [{"name": "a", "image": "a"}]})
    assert len(without_a_run(web, Deployer.HELM)) == 3
    assert without_a_run(web) == []
    assert [d.cause for d in without_a_run(web, Deployer.FLUX)] == ["refused"]


def test_a_claim_may_stay_pending_in_a_wave_before_that_of_its_pod():
    web = Web()
    web.mount("ReadWriteOnce")
    argo(web.objects[-1], sync_wave="-1")
    (diagnosis,) = without_a_run(web)
    assert diagnosis.effect.startswith("Argo CD's sync never ends if its StorageClass waits")
    argo(web.workload, sync_wave="-1")
    assert without_a_run(web) == []


def test_a_hook_waits_in_vain_for_the_secret_of_a_custom_resource_in_a_later_wave():
    web = Web()
    add_job(web, "migrate", pod={"volumes": [{"name": "tls", "secret": {"secretName": "tls"}}]})
    argo(web.objects[-1], hook="PreSync")
    certificate = web.add("cert-manager.io/v1", "Certificate", {"secretName": "tls"})
    (diagnosis,) = without_a_run(web)
    assert diagnosis.title.endswith("which Certificate web makes only in wave 0")
    assert diagnosis.workload == ""  # a Job has no row in the table
    argo(certificate, hook="PreSync")
    assert without_a_run(web) == []


def test_an_init_container_waits_in_vain_for_a_job_of_a_later_wave():
    web = Web()
    web.pod["initContainers"] = [{"name": "wait", "image": "wait", "args": ["job", "web-migrate"]}]
    add_job(web, "web-migrate")
    assert without_a_run(web) == []
    argo(web.objects[-1], sync_wave="1")
    assert [d.title for d in without_a_run(web)] == ["web waits for Job web-migrate in wave 1"]


@pytest.mark.parametrize(
    ("deployer", "annotations", "is_lost"),
    [
        (Deployer.ARGO_CD, {SYNC_OPTIONS: "Validate=false, Prune=false"}, False),
        (Deployer.ARGO_CD, {RESOURCE_POLICY: "keep"}, True),
        (Deployer.FLUX, {FLUX_PRUNE: "disabled"}, False),
        (Deployer.FLUX, {"kustomize.toolkit.fluxcd.io/reconcile": "disabled"}, False),
        (Deployer.FLUX, {RESOURCE_POLICY: "keep"}, True),
        (Deployer.HELM, {FLUX_PRUNE: "disabled", SYNC_OPTIONS: "Prune=false"}, True),
    ],
)
def test_only_the_annotation_of_its_deployer_keeps_a_claim(deployer, annotations, is_lost):
    old = Web()
    old.mount("ReadWriteMany")
    old.objects[-1]["metadata"]["annotations"] = annotations
    assert [d.cause for d in without_a_run(Web(), deployer, old)] == ["lost-data"] * is_lost


@pytest.mark.slow
def test_waves_wait_for_health_and_hooks_are_deleted_only_at_the_end():
    hook = synced(hook_job("before", hook="pre-upgrade"), hook_delete_policy="HookSucceeded")
    old = [
        synced(hook_job("after"), hook="PostSync", sync_wave="-9"),
        synced(deployment("web", 1), sync_options="PruneLast=true"),
        synced(hook_job("seed"), sync_wave="-1"),
        hook,
    ]
    turns = []

    def note(change):
        if change.resource in {"jobs", "deployments"}:
            obj = change.after or change.before
            is_healthy = any(map(obj.get("status", {}).get, ("succeeded", "readyReplicas")))
            sign = "-" if not change.after else "=" if is_healthy else "+"
            turns.append(sign + obj["metadata"]["name"])

    with cluster_with(old) as run:
        run.truth.on_change.append(note)
        run.come_up()
        order = "+before =before +seed =seed +web =web +after =after -before"
        assert " ".join(dict.fromkeys(turns)) == order
        turns.clear()
        run.admin.start([HelmUpgrade([synced(deployment("new", 1))], previous=old, at_s=0)])
        while run.admin.pending:
            run.second()
        assert " ".join(dict.fromkeys(turns)) == "-seed +new =new -web"


@pytest.mark.slow
def test_a_wave_that_needs_a_later_one_never_ends_and_the_fixes_move_its_needs():
    web = Web()
    web.container["envFrom"] = [{"configMapRef": {"name": "web"}}]
    web.objects += [argo(plain("ConfigMap", "web"), sync_wave="1"), plain("ServiceAccount", "job")]
    add_job(web, "migrate", pod={"serviceAccountName": "job"})
    argo(web.objects[-1], hook="PreSync")
    result = check(web, fixes=True)
    assert found(result) == [("broken", "hook-order", "install")] * 2
    assert sorted(finding.title.partition(",")[0] for finding in result.findings) == [
        "Deployment web in wave 0 needs ConfigMap web",
        "Job migrate in PreSync wave 0 needs ServiceAccount job",
    ]
    assert all(finding.verified for finding in result.findings)
    assert any(sentence.startswith("Argo CD deploys") for sentence in result.assumptions)
    assert "Argo CD has failed" in str(result.judgement.evidence)


def with_jobs(version, jobs):
    web = Web()
    for name, annotations in jobs.items():
        add_job(web, name, version)
        web.objects[-1]["metadata"]["annotations"] = annotations
    return web


@pytest.mark.slow
@pytest.mark.parametrize(
    ("tool", "jobs"),
    [
        (
            "Argo CD's sync",
            {
                "hook": {"argocd.argoproj.io/hook": "PreSync"},
                "forced": {SYNC_OPTIONS: "Force=true"},
                "recreated": {SYNC_OPTIONS: "Force=true,Replace=true"},
                "patched": {SYNC_OPTIONS: "Replace=true"},
            },
        ),
        (
            "Flux's reconciliation",
            {
                "forced": {FLUX_FORCE: "Enabled"},
                "created": {"kustomize.toolkit.fluxcd.io/ssa": "IfNotPresent"},
                "patched": {"helm.sh/hook": "pre-upgrade"},
            },
        ),
    ],
)
def test_a_job_can_change_only_as_a_hook_or_by_force(tool, jobs):
    (finding,) = check(with_jobs("2", jobs), "helm-upgrade", old=with_jobs("1", jobs)).findings
    assert (finding.workload, finding.cause) == ("Job/patched", "immutable-field")
    assert finding.diagnosis.effect.startswith(tool)
    assert "helm" not in str(finding.diagnosis.fix).lower()


@pytest.mark.slow
def test_a_workload_that_each_sync_replaces_by_force_has_an_outage():
    web = Web()
    argo(web.workload, sync_options="Force=true,Replace=true")
    argo(web.objects[1], sync_options="Replace=true")
    assert found(check(web, "rollout")) == [("outage", "no-overlap", "rollout")]


@pytest.mark.parametrize("deployer", Deployer)
def test_only_helm_stumbles_over_old_api_versions_and_the_strategy_recreate(deployer):
    old, new = Web(), Web()
    new.spec["replicas"] = 1
    old.add("policy/v1beta1", "PodDisruptionBudget", old.budget, "old")
    installation = installation_of(new, deployer, old)
    fix = _recreate(installation, *installation.release.workloads)
    assert ("mapkubeapis" in str(installation.lifecycle.refusals)) == (deployer is Deployer.HELM)
    assert ("Helm" in fix.caveat) == (deployer is Deployer.HELM)


@pytest.mark.parametrize(("deployer", "count"), [(Deployer.HELM, 0), (Deployer.ARGO_CD, 1)])
def test_a_pre_install_hook_takes_calls_from_a_running_workload_only_in_a_sync(deployer, count):
    web = Web()
    web.service["ports"][0]["targetPort"] = 8080
    add_job(web, "migrate", hook="pre-install")
    put(web.objects[-1], web.service["selector"], "spec", "template", "metadata", "labels")
    release = intake_of(web.objects, deployer).release
    assert len(list(_selected_jobs(release, *release.ports))) == count


def test_the_sync_options_of_a_crd_do_not_choose_argo_cd():
    crd = argo(plain("CustomResourceDefinition", "a"), sync_options="ServerSideApply=true")
    assert deployer_of([crd], Deployer.HELM, is_chart=False) is Deployer.HELM


def test_hooks_of_the_same_name_keep_the_phases_of_both():
    twins = [argo(plain("Secret", "a"), hook=phase) for phase in ("PreSync", "PostSync")]
    assert waves_of(*intake_of(twins, Deployer.ARGO_CD).release.objects) == [(0, 0), (2, 0)]


def test_a_hook_runs_although_helm_skips_another_of_the_same_name():
    twins = [plain("Secret", "a", hook=phase) for phase in ("crd-install", "pre-install")]
    assert phases_of(*intake_of(twins, Deployer.HELM).release.objects) == ["pre-install"]


def test_an_init_container_does_not_wait_for_a_cron_job():
    web = Web()
    web.pod["initContainers"] = [{"name": "restore", "image": "a", "args": ["web-backup"]}]
    add_job(web, "web-backup")
    spec = {"schedule": "@daily", "jobTemplate": {"spec": web.objects.pop()["spec"]}}
    argo(web.add("batch/v1", "CronJob", spec, "web-backup"), sync_wave="1")
    assert without_a_run(web) == []


def test_flux_tells_apart_two_protocols_of_a_port_in_plain_manifests():
    old, new = Web(), Web()
    for web in (old, new):
        web.service["ports"][0]["name"] = "tcp"
    new.service["ports"].append(new.service["ports"][0] | {"name": "udp", "protocol": "UDP"})
    assert without_a_run(new, Deployer.HELM, old)
    assert not without_a_run(new, Deployer.FLUX, old)


@pytest.mark.slow
def test_a_claim_in_an_early_wave_is_only_advice_even_if_a_later_object_is_named_like_its_class():
    web = Web()
    web.mount("ReadWriteOnce")
    web.spec["replicas"] = 1
    argo(web.objects[-1], sync_wave="-1")["spec"]["storageClassName"] = "web"
    web.objects.append(plain("ConfigMap", "web"))
    result = check(web, "helm-upgrade", old=web)
    assert found(result) == [("advice", "never-ready", "install")]
    assert "the old release may not install" in result.warnings[-1]


@pytest.mark.slow
@pytest.mark.parametrize(("owner", "causes"), [("database", []), ("web", ["hook-order"])])
def test_a_hook_finds_the_secret_of_another_helm_release(owner, causes):
    web = Web()
    put(web.workload, "enabled", "metadata", "annotations", FLUX_FORCE)
    pod = {"volumes": [{"name": "login", "secret": {"secretName": "login"}}]}
    add_job(web, "migrate", pod=pod, hook="pre-install")
    in_chart(web.objects[-1])
    web.objects.append(in_chart(plain("Secret", "login"), owner))
    assert [finding.cause for finding in check(web).findings] == causes


def test_a_bare_chart_keeps_its_hooks_as_the_old_release_of_flux(tmp_path):
    old = Source((plain("Secret", "a", hook="pre-install"),), chart=tmp_path)
    lifecycle = read_lifecycle(tmp_path, ChartOptions(deployer=Deployer.FLUX), Source(()), old)
    assert phases_of(marked(*lifecycle.previous, Deployer.FLUX)) == ["pre-install"]


@pytest.mark.slow
def test_a_workload_that_flux_never_updates_is_still_restarted():
    web = Web()
    web.spec["strategy"] = {"type": "Recreate"}
    put(web.workload, "IfNotPresent", "metadata", "annotations", "kustomize.toolkit.fluxcd.io/ssa")
    put(web.workload, "disabled", "metadata", "annotations", FLUX_PRUNE)
    web.objects.append(in_chart(plain("Secret", "a", hook="pre-upgrade")))
    assert found(check(web, "rollout")) == [("outage", "update-strategy", "rollout")]
