"""A release is installed, upgraded and rolled back as by Helm."""

import attrs
import pytest
from click.testing import CliRunner

from kactors.api.objects import deep_copy
from kactors.api.patch import apply_strategic_patch
from kactors.cli.main import main
from kactors.images import Images
from kactors.resilience.check import Check
from kactors.resilience.diagnosis.installs import diagnose_install
from kactors.resilience.diagnosis.untested import simulated_images, untested_parts
from kactors.resilience.diagnosis.upgrade_losses import losses_between
from kactors.resilience.diagnosis.upgrades import _kept, diagnose_upgrades
from kactors.resilience.fixes.proposals import fix_for
from kactors.resilience.inputs.intake import take_in
from kactors.resilience.inputs.lifecycle import Lifecycle, read_lifecycle
from kactors.resilience.report import page, text, wording
from kactors.resilience.report.sarif import sarif
from kactors.resilience.runs.assumptions import Assumptions
from kactors.resilience.runs.events import events_for
from kactors.resilience.runs.impact import Impact, Second
from kactors.resilience.runs.installation import Installation
from kactors.resilience.runs.sizing import sized_for
from kactors.resilience.runs.trial import Trial
from kactors.resilience.runs.upgrades import Upgrade
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.manifest_files import read_source
from kactors.scenario.manifest_rendering import ChartOptions, helm_major
from kactors.scenario.script.hooks import phases_of
from kactors.scenario.script.release_client import Failure
from kactors.wire.yaml_writer import yaml_text
from tests.resilience.passwords import with_passwords
from tests.resilience.releases import Web, accepting
from tests.resilience.small_cluster import small_cluster
from tests.resilience.test_contradictions import add_binding
from tests.scenario.test_helm import CHART, DEFINITION, needs_helm, plain
from tests.scenario.test_manifest_sources import write

BOTH = ("helm-upgrade", "helm-rollback")
CLAIM = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}


@small_cluster()
def check(web, *events, old=None, fixes=False):
    lifecycle = Lifecycle(previous=old and deep_copy(old.objects))
    return Check(events=events, lifecycle=lifecycle, fixes=fixes).run(deep_copy(web.objects))


def found(result):
    return [(f.severity, f.cause, *f.events) for f in result.findings]


def installation_of(objects, lifecycle=None):
    def take(given):
        return take_in(deep_copy(list(given)), namespace="default", minor=34, is_chart=True)

    intake = take(objects)
    release = intake.release
    lifecycle = lifecycle or Lifecycle(is_chart=True)
    lifecycle = lifecycle.taken_in(intake, take)
    return Installation(release, sized_for(release), Assumptions({}), lifecycle=lifecycle)


def without_a_run(objects, lifecycle=None, event="rollout"):
    """Return the severities and causes of what follows from the manifests of a chart alone."""
    trial = Trial(installation_of(objects, lifecycle), [event])
    return [
        f"{p.severity} {p.cause}" for p in (*diagnose_install(trial), *diagnose_upgrades(trial))
    ]


def add_job(web, name, *args, pod=None, **annotations):
    container = {"name": "job", "image": "web:1", "args": list(args)}
    container["resources"] = {"limits": {"memory": "16Mi"}}  # less than a simulated one's default
    spec = {"restartPolicy": "Never", "containers": [container], **(pod or {})}
    for volume in spec.get("volumes", ()):
        mount = {"name": volume["name"], "mountPath": f"/{volume['name']}"}
        container.setdefault("volumeMounts", []).append(mount)
    job = web.add("batch/v1", "Job", {"template": {"spec": spec}}, name)
    job["metadata"] = plain("Job", name, **annotations)["metadata"]


def versioned(version, key="version"):
    web = Web()
    web.container["image"] = f"web:{version}"
    web.spec["selector"] = {"matchLabels": {"app": "web", key: version}}
    web.spec["template"]["metadata"] = {"labels": {"app": "web", key: version}}
    return web


@pytest.mark.slow
@with_passwords("hook-order", "hook-fails")
def test_hooks_fail_without_later_objects_and_in_their_own_way_and_deleted_ones_are_no_rows():
    web, setup = Web(), Web("setup").workload
    policy = {"hook": "pre-install", "hook_delete_policy": "hook-succeeded"}
    setup["metadata"] = plain("Deployment", "setup", **policy)["metadata"]
    web.objects += [plain("ServiceAccount", "web"), setup]
    add_job(web, "migrate", pod={"serviceAccountName": "web"}, hook="pre-install")
    add_job(web, "seed", hook="post-install,post-upgrade", hook_delete_policy="hook-failed")
    result = check(web, "rollout", fixes=True)
    assert found(result) == [
        ("broken", "hook-order", "install"),
        ("broken", "hook-fails", "rollout"),
    ]
    assert "Job migrate needs ServiceAccount web" in result.findings[0].title
    assert all(finding.verified for finding in result.findings)
    assert [workload.label for workload in result.workloads] == ["web"]


@pytest.mark.slow
@with_passwords("immutable-field")
def test_a_changed_selector_is_a_finding_and_the_old_one_can_be_upgraded_and_rolled_back():
    old, new = versioned("1"), versioned("2")
    for web, version in ((old, "a"), (new, "b")):
        for labels in (web.spec["selector"], web.budget["selector"]):
            labels["matchLabels"]["line"] = version
        web.service["selector"]["line"] = version
        web.spec["template"]["metadata"]["labels"]["line"] = version
    result = check(new, *BOTH, old=old, fixes=True)
    assert result.trial.row("web")["helm-upgrade"].unending
    assert "until somebody steps in" in result.findings[0].diagnosis.effect
    assert "Service web and PodDisruptionBudget web" in result.findings[0].fix.summary
    assert found(result) == [("broken", "immutable-field", "helm-upgrade")]
    assert "spec.selector of Deployment web" in result.findings[0].title
    assert result.findings[0].verified
    assert "all fixes together, the selected events were run" in wording.outlook(result)
    for impact in map(result.fix_search.final.row("web").get, BOTH):
        assert (impact.calls > 100, impact.lost) == (True, 0)
        assert impact.explanation.blockers == ()


@pytest.mark.slow
@with_passwords("no-overlap")
def test_a_renamed_workload_is_down_in_the_upgrade():
    old, new = Web(), Web()
    new.workload["metadata"]["name"] = "site"
    assert found(check(new, "helm-upgrade", old=old)) == [("outage", "no-overlap", "helm-upgrade")]


@pytest.mark.slow
@with_passwords("immutable-field", "old-release")
def test_a_job_cannot_change_its_command_and_calls_that_old_pods_lose_are_not_the_new_ones_fault():
    old, new = Web(), Web()
    del old.container["lifecycle"]
    add_job(old, "migrate", "--to=1")
    add_job(new, "migrate", "--to=2")
    result = check(new, "helm-upgrade", old=old)
    job, calls = result.findings
    assert "(1 advice)" in wording.answer(attrs.evolve(result, findings=(calls,)))
    assert "spec.template of Job migrate" in job.title
    assert (calls.severity, calls.cause) == ("advice", "old-release")


@pytest.mark.slow
@with_passwords("replicas-reset")
def test_an_upgrade_resets_the_replicas_of_an_autoscaled_workload():
    web = Web()
    web.autoscale(3)
    assert without_a_run(web.objects) == []
    web.spec["replicas"] = 3
    assert without_a_run(web.objects) == ["advice replicas-reset"]
    web.spec["replicas"] = 1
    web.container["resources"] = {"requests": {"cpu": "100m"}}
    result = check(web, "rollout")
    assert found(result) == [("outage", "replicas-reset", "rollout")]
    assert "from 3 to 1" in result.findings[0].diagnosis.effect


@pytest.mark.slow
@with_passwords("no-recovery")
def test_only_a_parallel_stateful_set_recovers_from_a_bad_rollout():
    web = Web()
    web.as_kind("StatefulSet")
    result = check(web, "bad-rollout", fixes=True)
    assert found(result) == [("broken", "no-recovery", "bad-rollout")]
    assert result.findings[0].verified


@pytest.mark.parametrize(
    ("key", "value", "diagnoses"),
    [
        ("helm.sh/chart", "web-1.0.0", ["broken version-label"]),
        ("version", "1.2", ["advice version-label"]),
        ("version", "v1", []),
    ],
)
def test_a_version_in_a_selector_is_found_without_the_old_release(key, value, diagnoses):
    assert without_a_run(versioned(value, key).objects) == diagnoses


@pytest.mark.parametrize(("phase", "diagnoses"), [("post", ["broken hook-order"]), ("pre", [])])
def test_a_workload_cannot_wait_for_the_secret_of_a_post_install_hook(phase, diagnoses):
    web = Web()
    web.pod["volumes"] = [{"name": "tls", "secret": {"secretName": "web-tls"}}]
    web.container["volumeMounts"] = [{"name": "tls", "mountPath": "/tls"}]
    add_job(web, "certificate", "--secret-name=web-tls", hook=f"{phase}-install")
    rules = [{"apiGroups": [""], "resources": ["secrets"], "verbs": ["create"]}]
    role = plain("Role", "hook") | {"apiVersion": "rbac.authorization.k8s.io/v1", "rules": rules}
    assert without_a_run([*web.objects, role]) == diagnoses


@pytest.mark.parametrize(("phase", "diagnoses"), [("pre", ["advice hook-order"]), ("post", [])])
def test_a_pre_install_hook_cannot_reach_the_database_of_the_release(phase, diagnoses):
    db = Web("db")
    db.as_kind("StatefulSet")
    add_job(db, "migrate", "postgres://db:80/shop", hook=f"{phase}-install")
    assert without_a_run(db.objects) == diagnoses


@pytest.mark.parametrize(("major", "severity"), [(3, "broken"), (4, "advice")])
def test_helm_waits_in_vain_for_a_completed_pod_and_for_an_unused_claim(
    monkeypatch, major, severity
):
    monkeypatch.setattr("kactors.resilience.terms.helm_major", lambda: major)
    web = Web()
    web.mount("ReadWriteMany")
    assert without_a_run(web.objects) == []
    web.add("v1", "Pod", {"restartPolicy": "Never", "containers": [Web().container]}, "setup")
    web.add("v1", "PersistentVolumeClaim", CLAIM, "backups")
    assert without_a_run(web.objects) == [f"{severity} never-ready", "advice never-ready"]


@pytest.mark.parametrize(
    ("name", "diagnoses"),
    [
        ("data-web-1", []),
        ("data-web-2", ["advice never-ready"]),
        ("web-backup", ["advice never-ready"]),
    ],
)
def test_a_stateful_set_uses_only_the_claims_of_its_templates(name, diagnoses):
    web = Web()
    web.as_kind("StatefulSet")
    web.spec["volumeClaimTemplates"] = [{"metadata": {"name": "data"}, "spec": CLAIM}]
    web.add("v1", "PersistentVolumeClaim", CLAIM, name)
    assert without_a_run(web.objects) == diagnoses


VOLUME = {
    "capacity": {"storage": "1Gi"},
    "accessModes": ["ReadWriteOnce"],
    "hostPath": {"path": "/a"},
}


@pytest.mark.parametrize(
    ("version", "kind", "spec", "is_bound"),
    [
        ("monitoring.coreos.com/v1", "ServiceMonitor", {"jobLabel": "web"}, False),
        ("volsync.backube/v1alpha1", "ReplicationSource", {"sourcePVC": "web"}, True),
        ("example.com/v1", "Unknown", {"disk": "web"}, True),
        ("v1", "PersistentVolume", VOLUME, True),
        ("v1", "PersistentVolume", VOLUME | {"storageClassName": "nfs"}, False),
    ],
)
def test_a_claim_is_bound_only_by_what_may_mount_or_match_it(version, kind, spec, is_bound):
    web = Web()
    web.add("v1", "PersistentVolumeClaim", CLAIM)
    web.add(version, kind, spec, "other")
    add_job(web, "test-connection", "web:80", hook="test")
    assert without_a_run(web.objects) == ["advice never-ready"] * (not is_bound)


@pytest.mark.parametrize(("replicas", "diagnoses"), [(2, ["broken hook-order"]), (0, [])])
def test_a_workload_without_pods_waits_for_no_hook(replicas, diagnoses):
    web = Web()
    web.spec["replicas"] = replicas
    web.container["envFrom"] = [{"secretRef": {"name": "key"}}]
    assert without_a_run([*web.objects, plain("Secret", "key", hook="post-install")]) == diagnoses


def test_a_job_at_which_the_installation_fails_is_a_warning():
    web = Web()
    add_job(web, "migrate")
    failure = Failure("not-ready", "install", web.objects[-1], "it has failed")
    trial = Trial(installation_of(web.objects), failures=[("install", failure)])
    assert "Job migrate: it has failed" in "".join(untested_parts(trial, [], Check().events))


def test_a_simulated_init_container_among_real_programs_is_a_warning():
    web = Web()
    web.pod["initContainers"] = [{"name": "wait", "image": "wait:1"}]
    installation = attrs.evolve(installation_of(web.objects), is_real="web:1".__eq__)
    (warning,) = simulated_images(Trial(installation), Images(), are_shared=False)
    assert "--images lacks wait:1," in warning


def test_a_priority_class_of_the_cluster_needs_no_stand_in():
    web = Web()
    web.pod["priorityClassName"] = "low"
    low = {
        "apiVersion": "scheduling.k8s.io/v1",
        "kind": "PriorityClass",
        "metadata": {"name": "low"},
        "value": -5,
    }
    installation = installation_of(web.objects)
    cluster = attrs.evolve(installation.cluster, objects=(low,))
    objects = attrs.evolve(installation, cluster=cluster).scenario.workload
    assert [obj["value"] for obj in objects if obj["kind"] == "PriorityClass"] == [-5]


def test_a_startup_probe_is_enough_for_a_bad_rollout():
    web = Web()
    del web.objects[1]
    web.container["startupProbe"] = web.container.pop("readinessProbe")
    events = events_for(installation_of(web.objects), {"web": ["n1", "n2"]}, ())
    assert "bad-rollout" in [event.kind for event in events]


SECRET = "apiVersion: v1\nkind: Secret\nmetadata: {name: key}\ndata: {key: {{ %s }} }\n"
KEPT = '(lookup "v1" "Secret" "default" "key") | dig "data" "key" (randAlpha 9 | b64enc)'
STORED = """{{ with lookup "v1" "Service" "default" "web" }}
{{ $_ := required "" .spec.clusterIP }}{{ $_ := required "" .spec.sessionAffinity }}
{{ $_ := required "" (get .metadata.labels "app.kubernetes.io/managed-by") }}{{ end }}
"""
THING = yaml_text(DEFINITION, plain("Thing", "thing"))


@pytest.mark.slow
@needs_helm
@pytest.mark.parametrize(
    ("template", "diagnoses"),
    [
        (SECRET % "randAlpha 9 | b64enc", ["advice new-secret"]),
        (SECRET % KEPT, []),
        (STORED + SECRET % KEPT, []),
        (THING + '{{ if .Release.IsUpgrade }}{{ fail "no" }}{{ end }}', ["broken refused"] * 2),
    ],
    ids=["random", "kept", "stored", "refused"],
)
def test_a_chart_is_rendered_again_for_its_upgrade(tmp_path, template, diagnoses):
    web = Web()
    web.container["envFrom"] = [{"secretRef": {"name": "key"}}]
    files = {"templates/web.yaml": yaml_text(*web.objects), "templates/a.yaml": template}
    source = read_source(write(tmp_path, CHART | files))
    lifecycle = read_lifecycle(tmp_path, ChartOptions(), source, None)
    assert without_a_run(source.objects, lifecycle) == diagnoses


def test_a_patch_of_the_release_is_kept_in_its_upgrade():
    def config(**data):
        return plain("ConfigMap", "a") | {"data": data}

    hook = plain("Secret", "hook")
    lifecycle = Lifecycle(
        rendered=[config(a=1, b=1)], upgrades={"rollout": [config(a=2, b=1), hook]}
    )
    assert lifecycle.upgraded([config(a=1, c=3)], "rollout") == (config(a=2, c=3), hook)


@pytest.mark.parametrize(
    ("options", "message"),
    [
        (["--event", "helm-upgrade"], "needs the old release"),
        (["--from", "web.yaml", "--from-set", "a=b"], "need --from with a chart"),
        (["--from", "old.yaml"], "--from: Deployment web is invalid"),
    ],
)
def test_a_bad_old_release_is_a_usage_error(tmp_path, monkeypatch, options, message):
    old = Web()
    old.spec["replicas"] = -1
    files = {"web.yaml": yaml_text(*Web().objects), "old.yaml": yaml_text(*old.objects)}
    monkeypatch.chdir(write(tmp_path, files))
    result = CliRunner().invoke(main, ["run", "web.yaml", *options])
    assert result.exit_code == 2
    assert message in result.output


@pytest.mark.parametrize(
    ("policy", "hook", "diagnoses"),
    [
        ("", "pre-install", ["broken deleted-object"]),
        ("", "pre-install,pre-upgrade", ["broken deleted-object"]),
        ("", None, ["broken deleted-object"]),
        ("", "pre-install,post-upgrade", []),
        ("keep", "pre-install", []),
    ],
)
def test_an_upgrade_deletes_what_has_become_a_hook_or_was_dropped(policy, hook, diagnoses):
    web = Web()
    web.pod["serviceAccountName"] = "web"
    account = plain("ServiceAccount", "web")
    account["metadata"]["annotations"] = {"helm.sh/resource-policy": policy}
    new = [*web.objects, plain("ServiceAccount", "web", hook=hook)] if hook else web.objects
    assert without_a_run(new, Lifecycle(previous=[*web.objects, account]), BOTH[0]) == diagnoses


def test_a_fix_that_makes_the_upgrade_delete_an_object_is_not_verified(monkeypatch):
    def run_trial(installation, kinds, **_):
        """Stand in for the cluster, in which the hook fails unless its account is a hook, too."""
        trial, release = Trial(installation, kinds, is_complete=True), installation.release
        late = tuple(obj for obj in release.of_kind("ServiceAccount") if not phases_of(obj))
        failure = Failure("hook", "pre-install", release.jobs[0].manifest, "", missing=late)
        trial.failures += [("install", failure)] * len(late)
        return trial

    monkeypatch.setattr("kactors.resilience.check.run_trial", run_trial)
    old, new = Web(), Web()
    for web in (old, new):
        web.pod["serviceAccountName"] = "web"
        web.objects.append(plain("ServiceAccount", "web"))
    add_job(new, "migrate", pod={"serviceAccountName": "web"}, hook="pre-install")
    result = check(new, "helm-upgrade", old=old, fixes=True)
    order, deleted = result.findings
    assert (order.cause, order.verified, deleted.cause) == ("hook-order", False, "deleted-object")
    assert "as it causes finding 2" in wording.fix_text(result, [order])
    assert "resource-policy: keep" in order.fix.caveat


@pytest.mark.parametrize(("name", "port", "count"), [("web", 80, 0), ("web", 81, 1), ("a", 80, 1)])
def test_a_port_that_the_new_release_lacks_is_a_warning(name, port, count):
    new = Web()
    new.objects[1]["metadata"]["name"], new.service["ports"][0]["port"] = name, port
    upgrade = Upgrade(installation_of(new.objects, Lifecycle(previous=Web().objects)))
    assert ["lacks web.default:80" in warning for warning in upgrade.warnings()] == [True] * count


@pytest.mark.parametrize(("mode", "causes"), [("Once", ["hook-fails"]), ("Many", [])])
def test_a_hook_that_waits_for_the_disk_of_a_running_pod_is_the_fault_of_the_release(mode, causes):
    web = Web()
    web.mount(f"ReadWrite{mode}")
    add_job(web, "migrate", pod={"volumes": web.pod["volumes"]}, hook="pre-upgrade")
    trial = Trial(installation_of(web.objects))
    hook = trial.installation.release.jobs[0].manifest
    trial.failures.append(("rollout", Failure("hook", "pre-upgrade", hook, "it has not ended")))
    assert [diagnosis.cause for diagnosis in diagnose_install(trial)] == causes
    assert trial.is_at_fault(trial.failures[0][1]) == bool(causes)


def test_the_fix_of_a_service_removes_all_its_version_labels():
    web, versions = Web(), {"helm.sh/chart": "web-1.0.0", "app.kubernetes.io/version": "1.0"}
    web.spec["template"]["metadata"] = {"labels": {"app": "web", **versions}}
    web.service["selector"] |= versions
    (diagnosis,) = diagnose_upgrades(Trial(installation_of(web.objects), ["rollout"]))
    assert diagnosis.fix.changes[0].document["spec"]["selector"] == dict.fromkeys(versions)


@with_passwords("refused")
def test_each_invalid_object_of_a_chart_is_a_finding_in_every_format():
    web = Web()
    web.spec["replicas"], web.service["ports"][0]["port"] = -1, 0
    result = Check(lifecycle=Lifecycle(is_chart=True), assume=["web.start=1s"]).run(web.objects)
    assert found(result) == [("broken", "refused", "install")] * 2
    assert (result.judgement.verdict, result.trial.runs) == ("violated", [])
    for write_result in (page.draw, text.junit, text.markdown, sarif):
        assert "Service web is invalid" in write_result(result)


def test_a_removed_version_fails_the_installation_and_in_the_old_release_the_upgrade():
    old = Web()
    old.objects[2]["apiVersion"] = "policy/v1beta1"
    assert without_a_run(old.objects) == ["broken refused"]
    lifecycle = Lifecycle(previous=old.objects)
    assert without_a_run(Web().objects, lifecycle, "rollout") == []
    assert without_a_run(Web().objects, lifecycle, "helm-upgrade") == ["broken refused"]


def between(old, new):
    return without_a_run(new.objects, Lifecycle(previous=old.objects), "helm-upgrade")


def test_an_upgrade_loses_the_data_of_a_dropped_claim_unless_it_is_kept():
    old = Web()
    old.mount("ReadWriteMany")
    new = Web()
    add_job(new, "backup", pod={"volumes": old.pod["volumes"]}, hook="pre-upgrade")
    assert between(old, Web()) == between(old, new) == ["broken lost-data"]
    old.objects[-1]["metadata"]["annotations"] = {"helm.sh/resource-policy": "keep"}
    assert between(old, Web()) == []


def with_data(name="web", volume=None, **spec):
    web = Web()
    web.add("v1", "PersistentVolumeClaim", CLAIM | spec, name)
    web.objects[-1]["metadata"]["annotations"] = {"helm.sh/resource-policy": "keep"}
    web.pod["volumes"] = [
        {"name": name} | (volume or {"persistentVolumeClaim": {"claimName": name}})
    ]
    web.container["volumeMounts"] = [{"name": name, "mountPath": "/data"}]
    return web


def with_template(**spec):
    web = with_data("data")
    web.as_kind("StatefulSet")
    del web.pod["volumes"], web.objects[-1]
    web.spec["volumeClaimTemplates"] = [{"metadata": {"name": "data"}, "spec": CLAIM | spec}]
    return web


def with_sidecar(web):
    mount = {"name": "scratch", "mountPath": "/data"}
    web.pod["containers"].append({"name": "sidecar", "image": "log:1", "volumeMounts": [mount]})
    web.pod["volumes"].append({"name": "scratch", "emptyDir": {}})
    return web


@pytest.mark.parametrize(
    "new",
    [
        with_data("renamed"),
        with_data("renamed", selector={}),
        with_sidecar(with_data("renamed")),
        with_data(volume={"emptyDir": {}}),
        with_data(volume={"ephemeral": {"volumeClaimTemplate": {"spec": CLAIM}}}),
        with_template(),
    ],
)
def test_a_workload_that_gets_an_empty_volume_leaves_its_data_in_the_kept_claim(new):
    assert between(with_data(), new) == ["broken lost-data"]


def test_a_volume_that_may_get_the_old_data_or_serves_another_path_is_no_loss():
    clone = {"dataSource": {"kind": "PersistentVolumeClaim", "name": "web"}}
    old, elsewhere, copied = with_data(), with_data("logs"), with_data("renamed")
    elsewhere.container["volumeMounts"][0]["mountPath"] = "/logs"
    add_job(copied, "copy", pod={"volumes": old.pod["volumes"]}, hook="post-upgrade")
    adopted = with_template()
    adopted.add("v1", "PersistentVolumeClaim", CLAIM | clone, "data-web-0")
    clones = (with_sidecar(with_data("renamed", **clone)), with_template(**clone), adopted)
    versions = (old, elsewhere, copied, with_template(volumeName="old"), *clones)
    assert [between(old, new) for new in versions] == [[]] * len(versions)
    assert between(with_data("data-web-0"), with_template()) == []


def add_volume(web, owner):
    volume = {"capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteOnce"]}
    volume |= {"nfs": {"server": "nas", "path": "/"}, "claimRef": {"name": owner}}
    web.add("v1", "PersistentVolume", volume)


@pytest.mark.parametrize(("owner", "severity"), [("renamed", "advice"), ("media", "broken")])
def test_a_volume_of_the_chart_may_have_the_data_unless_it_is_reserved(owner, severity):
    new = with_data("renamed")
    add_volume(new, owner)
    assert between(with_data(), new) == [f"{severity} lost-data"]


def test_a_renamed_container_is_followed_if_it_is_alone_or_keeps_its_image():
    alone, second = with_data("renamed"), with_sidecar(with_data("renamed"))
    alone.container |= {"name": "server", "image": "other:2"}
    second.container["name"] = "server"
    second.pod["containers"].reverse()
    assert between(with_data(), alone) == between(with_data(), second) == ["broken lost-data"]
    second.container["image"] = "other:2"
    assert between(with_data(), second) == []


@pytest.mark.parametrize("step", [1, -1])
@pytest.mark.parametrize(
    ("spec", "diagnoses"),
    [
        ({"storageClassName": "fast"}, ["broken lost-data"]),
        ({}, ["advice lost-data"]),
        ({"volumeName": "old"}, []),
    ],
)
def test_a_container_that_is_split_loses_its_data_only_if_no_part_gets_it(spec, diagnoses, step):
    new = with_sidecar(with_data("renamed", **spec))
    add_volume(new, "renamed")
    new.container["name"], new.pod["containers"][1]["image"] = "server", "web:1"
    new.pod["containers"] = new.pod["containers"][::step]
    assert between(with_data(), new) == diagnoses


def test_a_sidecar_that_stays_is_not_the_heir_of_a_container_that_goes():
    old, new = with_sidecar(with_data()), with_sidecar(with_data())
    del new.pod["containers"][0], new.pod["volumes"][0]
    new.pod["containers"][0]["image"] = "web:2"
    assert between(old, new) == []


def renamed_with_logs(web):
    web.workload["metadata"]["name"] = "main"
    web.spec["volumeClaimTemplates"].append({"metadata": {"name": "logs"}, "spec": CLAIM})
    return web


def test_a_renamed_stateful_set_that_may_get_its_data_may_also_get_a_further_disk():
    clone = with_template(dataSource={"kind": "PersistentVolumeClaim", "name": "data-web-0"})
    assert between(with_template(), renamed_with_logs(clone)) == []
    new = renamed_with_logs(with_template())
    add_volume(new, "data-main-0")
    assert between(with_template(), new) == ["advice lost-data"]
    new.objects[-1]["spec"]["claimRef"]["name"] = "logs-main-0"
    assert between(with_template(), new) == ["broken lost-data"]


def test_a_renamed_stateful_set_loses_its_disks_although_it_keeps_a_shared_claim():
    old, new = with_template(), renamed_with_logs(with_template())
    new.container["volumeMounts"][0]["mountPath"] = "/srv"
    for web in (old, new):
        web.mount("ReadWriteMany")
        web.pod["volumes"][0]["name"] = "backup"
    assert between(old, new) == ["broken lost-data"]


def test_a_stateful_set_keeps_its_disks_when_the_removal_of_its_templates_is_refused():
    new = with_template()
    del new.spec["volumeClaimTemplates"]
    new.pod["volumes"] = [{"name": "data", "emptyDir": {}}]
    assert between(with_template(), new) == []


@pytest.mark.parametrize(("name", "severity"), [("fast", "advice"), ("", "broken")])
def test_a_class_that_a_claim_gets_may_be_the_default_one_unless_it_is_empty(name, severity):
    old, new = with_data(), with_data(storageClassName=name)
    trial = Trial(installation_of(new.objects, Lifecycle(previous=old.objects)))
    claim, fields = trial.installation.release.objects[-1], ("spec.storageClassName",)
    trial.failures.append(("helm-upgrade", Failure("immutable", "upgrade", claim, "", fields)))
    assert [diagnosis.severity for diagnosis in diagnose_upgrades(trial)] == [severity]


def test_a_renamed_stateful_set_loses_its_disks():
    old, new = Web("db"), Web("main")
    for web in (old, new):
        web.as_kind("StatefulSet")
        web.spec["volumeClaimTemplates"] = [{"metadata": {"name": "data"}, "spec": CLAIM}]
    assert (between(old, old), between(old, new)) == ([], ["broken lost-data"])
    assert between(old, Web("diskless")) == []
    deployment = Web("db")
    deployment.mount("ReadWriteMany")
    assert between(old, deployment) == ["broken lost-data"]


@pytest.mark.slow
def test_an_upgrade_without_a_common_workload_fails_for_the_lost_port():
    result = check(Web("site"), "helm-upgrade", old=Web())
    assert [finding.code for finding in result.judgement.findings] == ["removed-by-upgrade"]
    assert any("the upgrade removes web" in warning for warning in result.warnings)


@pytest.mark.slow
@with_passwords("duplicate-key")
def test_a_disk_may_grow_and_a_new_protocol_loses_no_calls_but_confuses_helm(monkeypatch):
    monkeypatch.setattr("kactors.resilience.terms.helm_major", lambda: 3)
    old, new = Web(), Web()
    for web in (old, new):
        web.mount("ReadWriteMany")
        web.service["ports"][0]["name"] = "tcp"
    new.objects[-1]["spec"]["resources"]["requests"]["storage"] = "2Gi"
    new.container["ports"].append({"containerPort": 80, "protocol": "UDP"})
    new.service["ports"].append({"name": "udp", "port": 80, "protocol": "UDP"})
    result = check(new, "helm-upgrade", old=old)
    assert found(result) == [("broken", "duplicate-key", "helm-upgrade")]
    assert (between(new, new), between(new, old)) == ([], ["advice duplicate-key"])
    old.service["ports"].append(new.service["ports"][1] | {"targetPort": 81})
    assert between(old, new) == ["broken duplicate-key"]


@pytest.mark.parametrize(
    ("hook", "diagnoses"),
    [("pre-install,pre-upgrade", ["outage revoked-token"]), ("pre-install", [])],
)
def test_an_account_that_each_upgrade_recreates_loses_its_tokens(hook, diagnoses):
    web = Web()
    add_binding(web, "default")
    web.objects[3] = plain("ServiceAccount", "web", hook=hook)
    assert without_a_run(web.objects) == diagnoses
    web.pod["automountServiceAccountToken"] = False
    assert without_a_run(web.objects) == []


def test_the_delay_for_one_container_keeps_the_hook_of_another():
    web = Web()
    web.container["lifecycle"] = {"preStop": {"exec": {"command": ["quit", "--wait"]}}}
    web.pod["containers"].append({"name": "admin", "image": "a", "ports": [{"containerPort": 81}]})
    web.service["ports"] = [{"name": "a", "port": 8080}, {"name": "b", "port": 81}]
    installation = installation_of(web.objects)
    fix = fix_for("stops-too-early", installation, installation.release.workload("web"))
    (container,) = fix.changes[0].document["spec"]["template"]["spec"]["containers"]
    assert container["name"] == "admin"


@pytest.mark.parametrize(
    ("fields", "copies", "severities"),
    [
        ({"colour": None}, 1, {3: "advice", 4: "broken"}),
        ({"env": [{"name": "A"}] * 2}, 1, {3: "advice", 4: "broken"}),
        ({}, 2, {3: "broken", 4: "advice"}),
    ],
)
def test_what_only_one_helm_refuses_is_advice_with_the_other(
    monkeypatch, fields, copies, severities
):
    web = Web()
    web.container |= fields
    for major, severity in severities.items():
        monkeypatch.setattr("kactors.resilience.terms.helm_major", lambda m=major: m)
        assert without_a_run([web.workload] * copies) == [f"{severity} refused"]


@needs_helm
def test_the_version_of_the_real_helm_is_known():
    assert helm_major() >= 3


def test_helm_4_cannot_leave_a_rolling_update_with_default_limits():
    old, new = Web(), Web()
    new.spec["strategy"] = {"type": "Recreate"}
    assert between(old, new) == ["advice refused"]
    assert between(new, new) == []
    old.roll(maxSurge=1)
    assert between(old, new) == []


@pytest.mark.nightly
def test_a_spread_that_strands_the_pods_of_installed_disks_is_not_verified():
    db = Web("db")
    db.as_kind("StatefulSet")
    db.spec["volumeClaimTemplates"] = [{"metadata": {"name": "data"}, "spec": CLAIM}]
    db.pod["tolerations"] = [{"key": "node.kubernetes.io/unreachable", "operator": "Exists"}]
    del db.pod["topologySpreadConstraints"]
    result = check(db, "node-loss", "helm-upgrade", old=db, fixes=True)
    spread, stuck = result.findings
    assert not any("topologySpread" in content for content in result.patched_files().values())
    assert "leave it out" in wording.fix_text(result, [spread]) + wording.caveats(result, [spread])
    assert (spread.cause, spread.verified, spread.brings) == ("not-spread", False, stuck)
    assert stuck.cause != "no-room-for-surge"


@pytest.mark.parametrize(("target", "causes"), [(9000, []), (9001, ["no-overlap"])])
def test_only_a_service_that_changes_is_blamed_for_leaving_its_pods(target, causes):
    old, new = Web(), Web()
    for web, port in ((old, 9000), (new, target)):
        web.container["args"], web.service["ports"][0]["targetPort"] = [f"--port={port}"], port
    impact = Impact(event="helm-upgrade", seconds=(Second(1, down=False, calls=1, lost=1),))
    installation = installation_of(new.objects, Lifecycle(previous=old.objects))
    trial = Trial(installation, runs=[(None, {"web": impact})])
    assert [diagnosis.cause for diagnosis in diagnose_upgrades(trial)] == causes


@pytest.mark.parametrize(
    ("hook", "keeper", "is_deleted"),
    [
        ("pre-install", "old", False),
        ("pre-install", "new", True),
        ("pre-install,pre-upgrade", "old", True),
        ("pre-install,pre-upgrade", "new", False),
        ("pre-upgrade", "new", False),
    ],
)
def test_the_stored_object_decides_whether_helm_keeps_what_becomes_a_hook(hook, keeper, is_deleted):
    sides = {"old": Web(), "new": Web()}
    for side, web in sides.items():
        notes = {"hook": hook} if side == "new" else {}
        notes |= {"resource_policy": "keep"} if side == keeper else {}
        web.objects.append(plain("ConfigMap", "settings", **notes))
        web.container["envFrom"] = [{"configMapRef": {"name": "settings"}}]
    assert between(*sides.values()) == ["broken deleted-object"] * is_deleted


def test_an_object_that_is_rendered_only_for_the_installation_is_deleted():
    web = Web()
    web.container["envFrom"] = [{"secretRef": {"name": "password"}}]
    secret = plain("Secret", "password") | {"stringData": {"password": "x"}}
    lifecycle = Lifecycle(is_chart=True, upgrades={"rollout": web.objects})
    assert without_a_run([*web.objects, secret], lifecycle) == ["broken deleted-object"]


@pytest.mark.slow
def test_a_hook_gets_no_key_that_its_upgrade_adds_and_a_shared_claim_no_other_class():
    old, new = Web(), Web()
    for web, key in ((old, "user"), (new, "url")):
        web.mount("ReadWriteMany")
        web.objects[-1]["spec"]["storageClassName"] = f"nfs-{key}"
        web.objects.append(plain("ConfigMap", "db") | {"data": {key: "x"}})
    source = {"name": "db", "items": [{"key": "url", "path": "url"}]}
    add_job(
        new, "migrate", pod={"volumes": [{"name": "db", "configMap": source}]}, hook="pre-upgrade"
    )
    result = check(new, "helm-upgrade", old=old)
    hook, claim = sorted(finding.title for finding in result.findings)
    assert "Job migrate needs the key url, which ConfigMap db gets later" in hook
    assert "changes spec.storageClassName of PersistentVolumeClaim web" in claim
    assert len(result.marks_in("web", "helm-upgrade")) == 2


@pytest.mark.slow
def test_a_failure_of_helm_without_a_cause_is_inconclusive_unless_it_is_accepted():
    web = Web()
    add_job(web, "migrate", pod={"activeDeadlineSeconds": 1}, hook="post-install")
    web.container["env"] = [{"name": "PHASE", "value": "post-install"}]  # masked in the warning
    result = check(web, "rollout")
    assert result.judgement.verdict == "inconclusive"
    assert attrs.evolve(result, acceptance=accepting("deployer-failed")).judgement.verdict == "held"


def test_helm_4_updates_a_hook_that_is_left_over_and_runs_nothing(monkeypatch):
    monkeypatch.setattr("kactors.resilience.terms.helm_major", lambda: 4)
    trial = Trial(installation_of(Web().objects))
    hook = plain("ConfigMap", "settings", hook="pre-upgrade")
    trial.failures.append(("rollout", Failure("exists", "pre-upgrade", hook, "it exists")))
    assert [diagnosis.severity for diagnosis in diagnose_install(trial)] == ["advice"]


@pytest.mark.slow
@needs_helm
@pytest.mark.parametrize(
    ("old", "new", "diagnoses"),
    [
        ("crds", "crds", []),
        ("", "crds", ["broken refused"]),
        ("crds", "templates", ["broken refused"]),
        ("templates", "crds", ["broken lost-data"]),
        ("templates", "templates/crds", []),
        ("templates", "", ["advice lost-data"]),
    ],
)
def test_an_upgrade_ignores_the_folder_crds_and_owns_only_templates(tmp_path, old, new, diagnoses):
    sources = []
    for name, folder in (("old", old), ("new", new)):
        files = CHART | {"templates/one.yaml": yaml_text(plain("ConfigMap", "one"))}
        if folder:
            files[f"{folder}/crd.yaml"] = yaml_text(DEFINITION)
            files["templates/one.yaml"] = yaml_text(plain("Thing", "one"))
        write(tmp_path / name, files)
        sources.append(read_source(tmp_path / name))
    lifecycle = read_lifecycle(tmp_path / "new", ChartOptions(), sources[1], sources[0])
    assert [f"{p.severity} {p.cause}" for p in lifecycle.diagnoses] == diagnoses


@pytest.mark.slow
@needs_helm
@pytest.mark.parametrize(("phase", "refusals"), [("pre-install", 1), ("post-install", 0)])
def test_a_hook_cannot_precede_the_template_of_its_crd(tmp_path, phase, refusals):
    text = yaml_text(DEFINITION, plain("Thing", "one", hook=phase))
    source = read_source(write(tmp_path, CHART | {"templates/a.yaml": text}))
    assert len(read_lifecycle(tmp_path, ChartOptions(), source, None).refusals) == refusals


@pytest.mark.slow
@needs_helm
def test_lookup_finds_the_versions_of_a_crd_and_bears_invalid_objects(tmp_path):
    lookup = 'lookup "apiextensions.k8s.io/v1" "CustomResourceDefinition" "" "things.example.com"'
    service = {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "a", "labels": "a:b"}}
    text = yaml_text(service | {"spec": [1]})
    text += f"{{{{ with {lookup} }}}}version: {{{{ (first .spec.versions).name }}}}{{{{ end }}}}"
    files = {"crds/a.yaml": yaml_text(DEFINITION), "templates/a.yaml": text}
    source = read_source(write(tmp_path, CHART | files))
    lifecycle = read_lifecycle(tmp_path, ChartOptions(), source, None)
    assert lifecycle.upgrades["rollout"][-1]["version"] == "v1"


@needs_helm
def test_lookup_finds_the_labels_of_helm_in_place_of_those_of_the_chart(tmp_path):
    settings = plain("ConfigMap", "a")
    settings["metadata"]["labels"] = {"app.kubernetes.io/managed-by": "me", "app": "web"}
    lookup = '{{ with lookup "v1" "ConfigMap" "default" "a" }}'
    text = yaml_text(settings) + lookup + "data: {{ toJson .metadata.labels }}{{ end }}"
    source = read_source(write(tmp_path, CHART | {"templates/a.yaml": text}))
    (upgraded,) = read_lifecycle(tmp_path, ChartOptions(), source, None).upgrades["rollout"]
    assert upgraded["data"] == {"app.kubernetes.io/managed-by": "Helm", "app": "web"}


def in_shop(**annotations):
    web = Web()
    for obj in web.objects:
        obj["metadata"]["namespace"] = "shop"
    web.objects.append(plain("Namespace", "shop", **annotations))
    return web


@pytest.mark.slow
@with_passwords("deleted-object")
def test_an_upgrade_deletes_a_namespace_that_has_left_the_release_or_is_one_of_its_hooks():
    new = in_shop()
    new.objects.pop()
    assert found(check(new, *BOTH, old=in_shop())) == [("broken", "deleted-object", *BOTH)]
    assert between(in_shop(resource_policy="keep"), new) == []
    assert without_a_run(in_shop(hook="pre-install,pre-upgrade").objects) == ["broken lost-data"]
    assert without_a_run(in_shop(hook="pre-install").objects) == []


def beside_shop(content, **annotations):
    web = Web()
    content["metadata"]["namespace"] = "shop"
    web.objects += [content, plain("Namespace", "shop", **annotations)]
    return web


def test_a_namespace_without_workloads_loses_its_objects_if_each_upgrade_creates_it_anew():
    old = beside_shop(plain("ConfigMap", "a"))
    new = beside_shop(plain("ConfigMap", "a"), hook="pre-install,pre-upgrade")
    assert between(old, new) == between(new, new) == ["broken lost-data"]


@pytest.mark.parametrize(
    ("hook", "diagnoses"),
    [("pre-install", ["broken deleted-object"]), ("test", [])],
)
def test_a_deleted_namespace_takes_the_hooks_along_that_were_left_in_it(hook, diagnoses):
    old, new = (beside_shop(plain("Secret", "once", hook=hook)) for _ in range(2))
    new.objects.pop()
    assert between(old, new) == diagnoses


@pytest.mark.parametrize(
    ("annotations", "count"), [({}, 1), ({"hook": "pre-install"}, 0)], ids=["ordinary", "hook"]
)
def test_a_job_is_lost_with_its_namespace_unless_it_is_a_finished_hook(annotations, count):
    old, new = Web(), Web()
    for web in (old, new):
        add_job(web, "import", **annotations)
        web.objects[-1]["metadata"]["namespace"] = "shop"
    old.objects.append(plain("Namespace", "shop"))
    assert between(old, new).count("broken deleted-object") == count


@pytest.mark.slow
@needs_helm
@pytest.mark.parametrize(
    ("annotations", "namespace", "diagnoses"),
    [
        ({}, "", ["broken hook-order"]),
        ({}, "shop", []),
        ({"hook": "pre-install", "hook_weight": "-1"}, "", []),
        ({"hook": "pre-install", "hook_weight": "1"}, "", ["broken hook-order"]),
    ],
)
def test_a_hook_needs_its_namespace_to_come_first(tmp_path, annotations, namespace, diagnoses):
    web = in_shop(**annotations)
    add_job(web, "migrate", hook="pre-install")
    web.objects[-1]["metadata"]["namespace"] = "shop"
    source = read_source(write(tmp_path, CHART | {"templates/a.yaml": yaml_text(*web.objects)}))
    lifecycle = read_lifecycle(tmp_path, ChartOptions(namespace=namespace), source, None)
    assert without_a_run(source.objects, lifecycle) == diagnoses


@pytest.mark.slow
@with_passwords("refused")
@small_cluster()
def test_the_events_go_on_without_a_service_that_the_cluster_refuses():
    web = Web()
    web.service |= {"type": "NodePort", "ports": [{"port": 8080, "nodePort": 30080}]}
    web.add("v1", "Service", web.service, "twin")
    lifecycle = Lifecycle(is_chart=True, previous=deep_copy(web.objects))
    events = ["rollout", "helm-upgrade"]
    result = Check(events=events, lifecycle=lifecycle, fixes=False).run(deep_copy(web.objects))
    assert found(result) == [("broken", "refused", "install", "helm-upgrade")]
    assert "port is already allocated" in result.findings[0].title
    with pytest.raises(InvalidScenario, match=r"^Apply Service \w+ is refused: .* allocated"):
        check(web, "rollout")


@pytest.mark.slow
@needs_helm
@pytest.mark.parametrize(
    "origin",
    [
        pytest.param("https://example.com/crd.yaml", marks=pytest.mark.nightly),
        "operator/templates/crds.yaml",
    ],
)
def test_a_comment_with_the_origin_of_a_crd_is_not_taken_for_its_file(tmp_path, origin):
    other = DEFINITION | {"metadata": {"name": "others.example.com"}}
    crds = f"# Source: {origin}\n" + yaml_text(DEFINITION, other)
    template = "# Source: crds/b.yaml\n" + yaml_text(plain("ConfigMap", "b"))
    source = read_source(
        write(tmp_path, CHART | {"crds/a.yaml": crds, "templates/b.yaml": template})
    )
    assert list(map(source.is_in_crds, source.objects)) == [True, True, False]


def test_a_claim_that_becomes_a_hook_which_is_not_replaced_is_lost_unless_it_is_kept():
    old, new = Web(), Web()
    for web in (old, new):
        web.mount("ReadWriteMany")
    notes = {"hook": "pre-install,pre-upgrade", "hook_delete_policy": "hook-failed"}
    new.objects[-1]["metadata"] = plain("PersistentVolumeClaim", "web", **notes)["metadata"]
    assert between(old, new) == ["broken deleted-object"]
    new.objects[-1]["metadata"]["annotations"]["helm.sh/resource-policy"] = "keep"
    assert between(old, new) == []


@pytest.mark.slow
def test_an_upgrade_takes_over_the_stand_in_for_an_object_that_the_old_release_lacks():
    old, new = Web(), Web()
    for web in (old, new):
        web.pod["volumes"] = [{"name": "key", "secret": {"secretName": "key"}}]
        web.container["volumeMounts"] = [{"name": "key", "mountPath": "/key"}]
    new.objects.append(plain("Secret", "key") | {"type": "example.com/key"})
    assert found(check(new, "helm-upgrade", old=old)) == []


def test_a_workload_that_moves_to_another_namespace_loses_only_its_own_data():
    store, cache = Web("store"), Web("cache")
    for web in (store, cache):
        web.as_kind("StatefulSet")
        web.container |= {"image": "redis:8", "volumeMounts": [{"name": "data", "mountPath": "/d"}]}
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    store.spec["volumeClaimTemplates"] = [{"metadata": {"name": "data"}, "spec": claim}]
    cache.pod["volumes"] = [{"name": "data", "emptyDir": {}}]
    old, new = (
        take_in(deep_copy([store.workload, cache.workload]), namespace=name, minor=34).release
        for name in "ab"
    )
    assert [diagnosis.title for diagnosis in losses_between(old, new, "helm-upgrade")] == [
        "store replaces StatefulSet store of the namespace a, and gets other PVCs"
    ]


def test_the_fix_restores_an_immutable_map_that_the_new_release_lacks() -> None:
    new = {"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": {"name": "a"}}
    old = new | {"parameters": {"type": "ssd"}}
    fix = _kept(new, old, ["parameters"])
    assert fix is not None
    assert apply_strategic_patch(new, fix.changes[0].document, "storage.v1.StorageClass") == old


def steps_between(old, new):
    lifecycle = Lifecycle(is_chart=True, previous=tuple(deep_copy(old.objects)))
    return Upgrade(installation_of(new.objects, lifecycle)).steps(0)


def test_a_made_up_secret_keeps_the_keys_that_the_rollback_needs():
    old, new = Web(), Web()
    for web, key in ((old, "password"), (new, "db-password")):
        source = {"secretKeyRef": {"name": "existing", "key": key}}
        web.container["env"] = [{"name": "PASSWORD", "valueFrom": source}]
    (secret,) = steps_between(old, new)[0].manifests
    assert secret["data"].keys() == {"password", "db-password"}


def test_an_upgrade_does_not_change_the_job_that_a_cron_job_has_run():
    old, new = Web(), Web()
    for web, image in ((old, "backup:1"), (new, "backup:2")):
        pod = {"restartPolicy": "Never", "containers": [{"name": "job", "image": image}]}
        template = {"metadata": {"labels": {"app": "web"}}, "spec": pod}
        spec = {"schedule": "0 * * * *", "jobTemplate": {"spec": {"template": template}}}
        web.add("batch/v1", "CronJob", spec, "backup")
    assert [type(step).__name__ for step in steps_between(old, new)] == ["HelmUpgrade"]


@pytest.mark.slow
def test_a_failed_hook_is_explained_by_its_own_pod_and_not_by_one_with_a_similar_name():
    web = Web()
    term = {"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": {"a": "b"}}}
    affinity = {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    add_job(web, "web", pod={"affinity": affinity}, hook="pre-install")
    ((_, failure),) = check(web).trial.failures
    assert "didn't match pod affinity rules" in failure.text


@pytest.mark.slow
@small_cluster()
def test_a_claim_may_grow_but_not_shrink():
    old, new = Web(), Web()
    for web in (old, new):
        web.mount("ReadWriteMany")
    old.objects[-1]["spec"]["resources"]["requests"]["storage"] = "2Gi"
    (finding,) = check(new, "helm-upgrade", old=old).findings
    assert finding.title == (
        "the upgrade lowers spec.resources.requests.storage of PersistentVolumeClaim web, which "
        "can only grow"
    )
