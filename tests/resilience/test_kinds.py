"""Each notice of the check of a release gives the exit status of its kind, and shows as that."""

import json
from pathlib import Path
from unittest.mock import patch
from xml.etree import ElementTree as ET

import pytest
from click.testing import CliRunner

from kactors.cli.main import main
from kactors.evidence.notice import Notice
from kactors.images import Image, Images
from kactors.resilience.check import Check
from kactors.resilience.diagnosis.baseline import Baseline
from kactors.resilience.inputs.lifecycle import Lifecycle
from kactors.scenario.script.release_client import Failure
from tests.resilience.checkouts import (
    CIPHERTEXT,
    application,
    flux_kustomization,
    helm_release,
    resource,
    run,
    write,
    write_chart,
)
from tests.resilience.releases import Web, accepting
from tests.resilience.small_cluster import small_cluster
from tests.resilience.test_check import dump_of
from tests.resilience.test_repository import CLAIM, SETTINGS, commit, git, ids_of, remote, replace
from tests.resilience.test_verdicts import check, simulated

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("read")]

STATUS = {"finding": 1, "gap": 3, "warning": 0}
QUICK = ("--event=rollout", "--no-fixes")
WEB = Web().objects
SOURCE = resource("HelmRepository", "r")
BOOTSTRAP = {"cluster/sync.yaml": flux_kustomization("flux-system", "./cluster")}
POD = {"restartPolicy": "Never", "containers": [{"name": "task", "image": "task:1"}]}
HOOK = "helm.sh/hook"
LACKING = {
    "env": [{"name": "A", "valueFrom": {"configMapKeyRef": {"name": "settings", "key": "b"}}}]
}


def named(kind, version="v1", name="extra", annotations=None, **fields):
    metadata = {"name": name, "annotations": annotations or {}}
    return {"apiVersion": version, "kind": kind, "metadata": metadata, **fields}


def web(edit=lambda _: None):
    edit(release := Web())
    return release.objects


def plain(*objects):
    return {"app/all.yaml": [*WEB, *objects]}


def chart(template):
    return {"app/Chart.yaml": {"apiVersion": "v2", "name": "web", "version": "1.0.0"}} | {
        "app/templates/web.yaml": WEB,
        "app/templates/more.yaml": template,
    }


def flux(*objects, **spec):
    """Return a cluster whose Kustomization `app` deploys web."""
    deployer = flux_kustomization("app", "web", **spec)
    return BOOTSTRAP | {"cluster/app.yaml": deployer, "web/all.yaml": [*WEB, *objects]}


def substituting(text, **post_build):
    post_build = {"substitute": {"A": "a"}} | post_build
    return flux(resource("ConfigMap", "text", data={"text": text}), postBuild=post_build)


def argo(**source):
    return {"app/app.yaml": application(path="web", **source), "web/all.yaml": WEB}


def release(*objects, **spec):
    return {"app/all.yaml": [helm_release(**spec), SOURCE, *objects]}


def with_spec(obj, **spec):
    return obj | {"spec": {key: value for key, value in (obj["spec"] | spec).items() if value}}


def two_charts(template):
    """Return two HelmReleases, of which the second has only a template."""
    other = helm_release("other")
    other["spec"]["chart"]["spec"]["chart"] = "other"
    return release(other) | {
        "../charts/other/Chart.yaml": {"apiVersion": "v2", "name": "other", "version": "1.0.0"},
        "../charts/other/templates/all.yaml": CONFIG % template,
    }


def rename_label(release):
    release.spec["selector"] = {"matchLabels": {"name": "web"}}
    release.spec["template"]["metadata"]["labels"] |= {"name": "web"}


def misspell(release):
    release.container["resources"] = {"limit": {"cpu": "1"}}


CONFIG = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: more}\ndata: {a: '%s'}"
DEMAND = '{{ if %s }}{{ required "none" (lookup "v1" "Secret" "default" "more").data }}{{ end }}'
CRD = named(
    "CustomResourceDefinition",
    "apiextensions.k8s.io/v1",
    "things.a.io",
    spec={
        "group": "a.io",
        "scope": "Namespaced",
        "names": {"kind": "Thing", "plural": "things"},
        "versions": [
            {
                "name": "v1",
                "served": True,
                "storage": True,
                "schema": {"openAPIV3Schema": {"type": "object"}},
                "deprecation": True,
            }
        ],
    },
)
DENY = named("NetworkPolicy", "networking.k8s.io/v1", spec={"podSelector": {}})
BACKEND = {"defaultBackend": {"service": {"name": "web", "port": {"number": 80}}}}
METRICS = {"name": "metrics", "port": 9090, "targetPort": 8080}
UNSET = {"name": "text", "value": "$unset"}
SECRET_VALUES = [{"kind": "Secret", "name": "values"}]
SET = resource(
    "ApplicationSet", "all", generators=[{"clusters": {}}], template=application("{{name}}")
)
ROLLOUT = WEB[0] | {"apiVersion": "argoproj.io/v1alpha1", "kind": "Rollout"}
ROLLOUT["spec"] = ROLLOUT["spec"] | {"strategy": {"canary": {}}}
CLUSTER = "cluster/app.yaml"
APP = "app"

#: The files of a repository, and the arguments with which it gives a notice.
INPUTS = [
    pytest.param(
        flux() | {"other/sync.yaml": [flux_kustomization("flux-system", "./other"),
                                      flux_kustomization("app", "web")],
                  "web/more.yaml": resource("ConfigMap", "text", data={"text": "${A}"})},
        ["web"], marks=pytest.mark.reports("ambiguous-source"),
    ),
    pytest.param(plain(SET), [APP], marks=pytest.mark.reports("application-set-not-expanded")),
    pytest.param(
        chart(CONFIG % '{{ len (lookup "v1" "Secret" "default" "yours") }}'),
        [APP], marks=pytest.mark.reports("chart-lookup"),
    ),
    pytest.param(
        two_charts("{{ .Release.IsUpgrade }}"), [APP], marks=pytest.mark.reports("charts-combined")
    ),
    pytest.param(two_charts("same"), [APP], marks=pytest.mark.reports("charts-combined/assumed")),
    pytest.param(flux() | release(), [APP], marks=pytest.mark.reports("cluster-not-found")),
    pytest.param(
        release() | {"app/all.yaml": [with_spec(helm_release(), interval=None), SOURCE]},
        [APP], marks=pytest.mark.reports("crd-not-satisfied"),
    ),
    pytest.param(
        {"app/all.yaml": [helm_release() | {"apiVersion": "helm.toolkit.fluxcd.io/v9"}, SOURCE]},
        [APP], marks=pytest.mark.reports("crd-not-satisfied/version"),
    ),
    pytest.param(
        flux(dependsOn=[{"name": "app"}]), [CLUSTER], marks=pytest.mark.reports("dependency-cycle")
    ),
    pytest.param(
        chart(DEMAND % 'lookup "v1" "Namespace" "" "kube-system"'),
        [APP, "--accept=upgrade-not-rendered"], marks=pytest.mark.reports("empty-lookup"),
    ),
    pytest.param(
        {"app/all.yaml": web(misspell)}, [APP], marks=pytest.mark.reports("fields-dropped")
    ),
    pytest.param(
        {"app/all.yaml": web(misspell), "old/all.yaml": WEB},
        [APP, "--from=old", "--accept=refused"],
        marks=pytest.mark.reports("fields-dropped/diagnosed"),
    ),
    pytest.param(plain(CRD), [APP], marks=pytest.mark.reports("fields-dropped/schema")),
    pytest.param(
        {"app/all.yaml": web(lambda w: w.container.update(lifecycle={"preStop": {"sleep": {
            "seconds": 5}}}))},
        [APP, "--kubernetes=1.29"], marks=pytest.mark.reports("field-of-later-release"),
    ),
    pytest.param(
        flux() | {"web/notes.yaml": {"owner": "me"}},
        [CLUSTER], marks=pytest.mark.reports("files-not-read"),
    ),
    pytest.param(
        plain() | {"app/notes.yaml": {"owner": "me"}, "app/README.md": "Read me."},
        [APP], marks=pytest.mark.reports("files-not-read/unrelated"),
    ),
    pytest.param(
        release(install={"disableHooks": True}), [APP], marks=pytest.mark.reports("ignored-input")
    ),
    pytest.param(argo(), [APP, "--namespace=other"], marks=pytest.mark.reports("ignored-input")),
    pytest.param(
        release(serviceAccountName="flux", install={"disableWait": True}),
        [APP], marks=pytest.mark.reports("ignored-input/tuning"),
    ),
    pytest.param(
        plain(named("Ingress", "networking.k8s.io/v1", spec=BACKEND)),
        [APP], marks=pytest.mark.reports("ingress-not-called"),
    ),
    pytest.param(
        chart(named("Job", "batch/v1", annotations={HOOK: "pre-delete"}, spec={})),
        [APP], marks=pytest.mark.reports("invalid-hook"),
    ),
    pytest.param(
        plain(named("ConfigMap", annotations={HOOK: "pre-instal"})),
        [APP], marks=pytest.mark.reports("objects-left-out"),
    ),
    pytest.param(
        plain(*(named("ConfigMap", data={"a": text}) for text in "ab")),
        [APP], marks=pytest.mark.reports("objects-left-out"),
    ),
    pytest.param(
        plain(named("ConfigMap"), named("ConfigMap")),
        [APP], marks=pytest.mark.reports("objects-left-out/auxiliary"),
    ),
    pytest.param(
        argo() | {"app/budget.yaml": WEB[2]}, [APP], marks=pytest.mark.reports("objects-left-out")
    ),
    pytest.param(
        argo() | {"app/namespace.yaml": named("Namespace")},
        [APP], marks=pytest.mark.reports("objects-left-out/auxiliary"),
    ),
    pytest.param(
        {"app/ks.yaml": flux_kustomization("app", "app/web"), "app/web/all.yaml": WEB,
         "app/web/kustomization.yaml": {"resources": ["all.yaml"]}},
        [APP], marks=pytest.mark.reports("objects-left-out/auxiliary"),
    ),
    pytest.param(
        argo() | {"app/more/kustomization.yaml": {"resources": []}},
        [APP], marks=pytest.mark.reports("objects-left-out"),
    ),
    pytest.param(
        chart(CRD | {"apiVersion": "apiextensions.k8s.io/v1beta1"}),
        [APP, "--accept=refused"], marks=pytest.mark.reports("objects-left-out/diagnosed"),
    ),
    pytest.param(
        plain(named("Thing", "a.io/v1", spec={"template": {"spec": POD}})),
        [APP], marks=pytest.mark.reports("operator-not-run"),
    ),
    pytest.param(
        plain(named("ServiceMonitor", "monitoring.coreos.com/v1", spec={})),
        [APP], marks=pytest.mark.reports("operator-not-run/auxiliary"),
    ),
    pytest.param(
        plain() | {"app/more/kustomization.yaml": {"resources": []}},
        [APP], marks=pytest.mark.reports("package-not-read"),
    ),
    pytest.param(argo(plugin={"name": "mine"}), [APP], marks=pytest.mark.reports("part-not-built")),
    pytest.param(
        {"app/all.yaml": [ROLLOUT, *WEB[1:]]},
        [APP], marks=pytest.mark.reports("rollout-as-deployment"),
    ),
    pytest.param(
        plain(DENY), [APP, "--fail-on=mistake"], marks=pytest.mark.reports("service-not-called")
    ),
    pytest.param(
        plain(named("Service", spec={"selector": {"app": "web"}, "ports": [METRICS]})),
        [APP], marks=pytest.mark.reports("service-not-called/auxiliary"),
    ),
    pytest.param(
        flux(dependsOn=[{"name": "database"}]),
        [CLUSTER], marks=pytest.mark.reports("source-not-found"),
    ),
    pytest.param(
        {"app/all.yaml": helm_release()},
        [APP], marks=pytest.mark.reports("source-not-found/assumed"),
    ),
    pytest.param(argo(targetRevision="v1"), [APP], marks=pytest.mark.reports("source-replaced")),
    pytest.param(
        argo(repoURL="https://git.invalid/fork/config"),
        [APP], marks=pytest.mark.reports("source-replaced/assumed"),
    ),
    pytest.param(
        chart(DEMAND % ".Release.IsUpgrade" + "\n" + CONFIG.replace("more", "a") % "more"),
        [APP], marks=pytest.mark.reports("upgrade-not-rendered"),
    ),
    pytest.param(
        {"app/all.yaml": web(lambda w: w.spec["template"]["spec"].update(securityContext={
            "sysctls": [{"name": "net.core.somaxconn", "value": "1024"}]}))},
        [APP], marks=pytest.mark.reports("unsafe-sysctl"),
    ),
    pytest.param(
        release(resource("Secret", "values", stringData={"password": "abcdefgh"}),
                valuesFrom=[SECRET_VALUES[0] | {"valuesKey": "psasword", "targetPath": "a"}]),
        [APP], marks=pytest.mark.reports("values-not-read"),
    ),
    pytest.param(
        plain(resource("Secret", data={"a": CIPHERTEXT}, sops={})),
        [APP], marks=pytest.mark.reports("values-encrypted"),
    ),
    pytest.param(
        release(valuesFrom=SECRET_VALUES), [APP], marks=pytest.mark.reports("values-not-read")
    ),
    pytest.param(
        release(valuesFrom=[SECRET_VALUES[0] | {"targetPath": "password"}]),
        [APP], marks=pytest.mark.reports("values-not-read/assumed"),
    ),
    pytest.param(
        release() | {"../charts/web/values.schema.json": '{"$ref": "https://a.invalid/a.json"}'},
        [APP], marks=pytest.mark.reports("values-not-validated"),
    ),
    pytest.param(
        substituting("${B}"), [CLUSTER], marks=pytest.mark.reports("variable-not-resolved")
    ),
    pytest.param(
        substituting("${B}", substituteFrom=SECRET_VALUES),
        [CLUSTER], marks=pytest.mark.reports("variable-not-resolved/assumed"),
    ),
    pytest.param(
        substituting("${A^^}"),
        [CLUSTER], marks=pytest.mark.reports("variable-not-resolved/function"),
    ),
    pytest.param(
        plain(Web("idle").workload | {"spec": Web("idle").spec | {"replicas": 0}}),
        [APP], marks=pytest.mark.reports("workload-not-tested"),
    ),
    pytest.param(
        {"app/all.yaml": web(lambda w: w.spec.update(paused=True))},
        [APP], marks=pytest.mark.reports("workload-not-tested/no-rollout"),
    ),
]  # fmt: skip


def standing(result):
    """Return the kind of each notice that is not accepted, by its code."""
    return {one["code"]: one["kind"] for one in result["notices"] if not one["accepted"]}


@pytest.mark.parametrize(
    ("files", "arguments"), INPUTS, ids=[row.marks[0].args[0] for row in INPUTS]
)
def test_a_notice_about_the_input_decides_the_status_until_it_is_accepted(
    files, arguments, request
):
    code = request.node.get_closest_marker("reports").args[0].partition("/")[0]
    write(files)
    with simulated():
        status, result = run(*arguments, *QUICK)
        assert status == STATUS[standing(result)[code]], result["notices"]
        if status:
            ids = [one["id"] for one in result["notices"] if one["code"] == code]
            assert run(*arguments, *QUICK, *(f"--accept={one}" for one in ids))[0] == 0


@pytest.mark.reports("cut-off")
def test_a_check_that_is_cut_off_without_a_finding_is_inconclusive():
    with patch("kactors.resilience.check.FixSearch.search", side_effect=KeyboardInterrupt):
        assert check(fixes=True).judgement.exit_status == 3


@pytest.mark.reports("single-zone")
def test_a_cluster_with_one_zone_passes():
    assert check(dump=dump_of("aaa", "2"), fail_on="broken").judgement.exit_status == 0


@pytest.mark.reports("containers-simulated", "image-unused", "image-unused/shared")
def test_a_container_may_lack_its_image_but_a_given_image_needs_a_container(quick):
    other = Web("other")
    other.container["image"] = "other:1"
    more = web(lambda release: release.container.update(image="other:1"))
    commit(plain(*other.objects) | {"more/all.yaml": more})
    for name, status in {"web:1": 0, "web:2": 3}.items():
        images = Images([Image(names=(name,), root="")])
        with patch("kactors.resilience.check.load_images", return_value=images):
            assert quick(APP, "--images=.")[0] == status
            assert quick(".", "--all", "--images=.")[0] == status


def test_a_pinned_revision_is_read_from_its_clone_and_a_branch_is_the_working_tree():
    commit(argo(targetRevision="v1"))
    git("tag", "v1")
    commit({"README.md": "Read me."})
    with simulated():
        assert run(APP, *QUICK)[0] == 3
        write({"../charts/config-v1/web/all.yaml": WEB})
        assert run("app/app.yaml", *QUICK)[1]["notices"] == []
        git("branch", "develop", "v1")
        write(argo(targetRevision="develop"))
        status, result = run("app/app.yaml", *QUICK)
    assert (status, standing(result)) == (0, {"source-replaced": "warning"})


# -- CronJobs and upgrades, in a simulated cluster -------------------------------------------------


def with_cron_job(pod, **spec):
    job = {"spec": {"template": {"spec": POD | pod}}}
    return web(
        lambda w: w.add("batch/v1", "CronJob", {"schedule": "@daily", "jobTemplate": job} | spec)
    )


@small_cluster()
@pytest.mark.parametrize("spec", [{}, {"successfulJobsHistoryLimit": 0}])
def test_a_cron_job_runs_once_and_passes(spec):
    judgement = Check(events=("rollout",)).run(with_cron_job({}, **spec)).judgement
    assert (judgement.exit_status, judgement.warnings) == (0, ())


def test_a_pod_may_select_a_label_that_no_kubelet_can_set():
    selector = {"node-role.kubernetes.io/worker": ""}
    objects = web(lambda release: release.spec["template"]["spec"].update(nodeSelector=selector))
    assert Check(events=("rollout",)).run(objects).judgement.exit_status == 0


@small_cluster()
@pytest.mark.reports("job-not-finished")
def test_a_cron_job_whose_pod_fails_is_a_gap():
    objects = with_cron_job({"activeDeadlineSeconds": 1})
    judgement = Check(events=("rollout",), fixes=False).run(objects).judgement
    assert (judgement.exit_status, [gap.id for gap in judgement.gaps]) == (
        3,
        ["job-not-finished:web"],
    )


@pytest.mark.reports("job-not-finished/diagnosed")
def test_a_job_that_a_finding_explains_has_to_be_accepted_only_once():
    pod = POD | {"volumes": [{"name": "a", "persistentVolumeClaim": {"claimName": "No_Name"}}]}
    job = named("Job", "batch/v1", spec={"template": {"spec": pod}})
    trial = {"failures": [("install", Failure("not-ready", "install", job, "late"))]}
    assert check([*WEB, job], trial=trial, accept=["missing-object"]).judgement.exit_status == 0


@small_cluster()
def test_the_data_source_of_a_claim_does_not_matter_to_simulated_containers():
    objects = web(lambda release: release.mount("ReadWriteMany"))
    objects[-1]["spec"]["dataSourceRef"] = {"apiGroup": "a.io", "kind": "Backup", "name": "web"}
    judgement = Check(events=("rollout",)).run(objects).judgement
    assert (judgement.exit_status, judgement.warnings[0].code) == (0, "ignored-input")


@pytest.mark.reports("unrepeatable-chart")
def test_a_scenario_with_a_random_chart_passes():
    scenario = {"apiVersion": "kactors.dev/v1", "kind": "Scenario", "workload": ["app"]}
    goals = [{"always": {"ready": "web"}}]
    write(chart(CONFIG % "{{ randAlpha 9 }}"))
    write({"shop.yaml": scenario | {"goals": goals}})
    result = CliRunner().invoke(main, ["run", "shop.yaml"])
    assert result.exit_code == 0, result.output


def upgrade(old, new=WEB, **settings):
    lifecycle = Lifecycle(previous=old)
    with small_cluster():
        return Check(events=("helm-upgrade",), fixes=False, lifecycle=lifecycle, **settings).run(
            new
        )


def baseline_of(objects, **settings):
    return Baseline.parse(json.dumps(check(objects, **settings).as_json()), "baseline")


def with_ports(*numbers):
    ports = [{"name": f"p{number}", "port": number, "targetPort": "http"} for number in numbers]
    return web(lambda release: release.service.update(ports=ports))


@pytest.mark.reports("removed-by-upgrade", "removed-by-upgrade/diagnosed")
def test_a_port_that_an_upgrade_removes_fails_once_with_or_without_a_baseline():
    old, new = with_ports(80, 81), with_ports(80)
    result = upgrade(old, new)
    assert [one.id for one in result.judgement.findings] == [
        "removed-by-upgrade:web.default-81-TCP"
    ]
    acceptance = accepting("service-gone:Service/web:81")
    result = upgrade(old, new, baseline=baseline_of(old), acceptance=acceptance)
    assert result.judgement.exit_status == 0


@pytest.mark.reports("removed-by-upgrade/workload")
def test_a_workload_without_clients_may_be_removed():
    assert upgrade([*WEB, Web("worker").workload]).judgement.exit_status == 0


@pytest.mark.reports(
    "upgrade-not-tested", "upgrade-not-tested/assumed", "upgrade-not-tested/diagnosed"
)
def test_an_old_release_that_does_not_come_up_is_a_gap_unless_it_is_known_to_be_broken():
    broken = [*web(lambda release: release.container.update(LACKING)), SETTINGS]
    down = Notice("upgrade-not-tested", "it is down", reason="old-down", name="web")
    pending = Notice("upgrade-not-tested", "it may wait", case="assumed", reason="old-install")
    assert check(trial={"warnings": [down]}).judgement.exit_status == 3
    assert check(trial={"warnings": [down]}, baseline=baseline_of(WEB)).judgement.exit_status == 3
    repair = check(
        trial={"warnings": [down, pending]},
        baseline=baseline_of(broken, trial={"down": {"web": "it waits"}}),
    )
    assert repair.judgement.exit_status == 0


def test_an_untested_rollback_is_a_gap_unless_a_finding_explains_it():
    rollback = Notice("upgrade-not-tested", "the upgrade has failed", reason="rollback")
    assert check(trial={"warnings": [rollback]}).judgement.exit_status == 3
    with small_cluster():
        result = Check(
            events=("helm-upgrade", "helm-rollback"), fixes=False, lifecycle=Lifecycle(previous=WEB)
        ).run(web(rename_label))
    assert (result.judgement.exit_status, result.judgement.gaps) == (1, ())


# -- baselines, repositories and reports -----------------------------------------------------------


@pytest.fixture
def quick():
    """Return the command with `QUICK`, whose events are replaced by one without an outage."""
    with simulated():
        yield lambda *arguments: run(*arguments, *QUICK)


@pytest.mark.parametrize("arguments", [[CLUSTER], [".", "--all"]])
def test_a_finding_of_the_old_version_is_known_and_may_be_repaired_in_parts(quick, arguments):
    commit(substituting("${B} ${C}"))
    for text, status in {"${B}, ${C}": 0, "${C}": 0, "none": 0, "${B} ${D}": 1}.items():
        write(substituting(text))
        assert quick(*arguments, "--from=HEAD")[0] == status, text


def test_a_finding_that_only_the_old_release_has_does_not_count(quick):
    write({"app/app.yaml": application(path="web", helm={"parameters": [UNSET]})})
    write_chart("web")
    assert quick(APP)[0] == 1
    write({"new/app.yaml": application(path="web")})
    assert quick("new", "--from", APP)[0] == 0


def test_an_application_without_workloads_has_findings_which_a_baseline_knows(quick):
    files = substituting("${B}")
    files["web/all.yaml"] = files["web/all.yaml"][-1:]
    commit(files)
    status, result = quick(".", "--all")
    assert (status, ids_of(result)) == (1, ["variable-not-resolved:unset:B"])
    assert [one["verdict"] for one in result["applications"]] == ["violated"]
    Path("../baseline.json").write_text(json.dumps(result))
    assert quick(".", "--all", "--baseline=../baseline.json")[0] == 0
    other = flux_kustomization("other", "other", postBuild={"substitute": {"A": "a"}})
    write({"cluster/other.yaml": other, "other/all.yaml": [*WEB, *files["web/all.yaml"]]})
    assert quick(".", "--all", "--baseline=../baseline.json")[0] == 1


def test_a_baseline_does_not_know_the_data_of_a_removed_application(quick):
    commit(flux(CLAIM) | {"other/all.yaml": WEB})
    Path("../baseline.json").write_text(json.dumps(quick(".", "--all", "--fail-on=broken")[1]))
    git("rm", "-r", CLUSTER, "web")
    assert quick(".", "--all", "--baseline=../baseline.json")[0] == 3


def test_a_gap_blocks_only_the_changes_of_its_application(quick):
    commit(release(valuesFrom=SECRET_VALUES) | {"other/all.yaml": WEB})
    replace("other/all.yaml", "web:1", "web:2")
    assert quick(".", "--all", "--from=HEAD")[0] == 0
    write(release(valuesFrom=SECRET_VALUES, values={"replicas": 3}))
    assert quick(".", "--all", "--from=HEAD")[0] == 3


@pytest.mark.reports("old-release-not-read", "old-release-not-read/new")
def test_a_new_release_passes_and_one_whose_old_version_is_unreadable_does_not(quick):
    commit({"app/all.yaml": "apiVersion: v1\nkind: [\n"})
    write(plain() | {"new/all.yaml": WEB})
    git("add", "new")
    assert [quick(path, "--from=HEAD")[0] for path in ("new", APP)] == [0, 3]


def test_a_release_that_was_moved_or_is_not_in_git_is_not_new(quick):
    commit(plain())
    git("mv", APP, "moved")
    write({"rendered/all.yaml": WEB})
    assert [quick(path, "--from=HEAD")[0] for path in ("moved", "rendered")] == [3, 3]


@pytest.mark.reports("source-not-found/diagnosed", "dependency-cycle/diagnosed")
def test_a_reference_that_a_change_breaks_has_to_be_accepted_only_once(quick):
    commit(flux())
    write(flux(dependsOn=[{"name": "app"}, {"name": "database"}]))
    assert quick(CLUSTER, "--from=HEAD")[0] == 1
    assert quick(CLUSTER, "--from=HEAD", "--accept=missing-object")[0] == 0


def stateful(**policy):
    spec = {"volumeClaimTemplates": [CLAIM], "persistentVolumeClaimRetentionPolicy": policy}
    return Web("db").workload | {"kind": "StatefulSet", "spec": Web("db").spec | spec}


KEPT = CLAIM | {
    "metadata": {"name": "data", "annotations": {"kustomize.toolkit.fluxcd.io/prune": "disabled"}}
}


@pytest.mark.parametrize(
    ("files", "status"),
    [
        pytest.param(flux(CLAIM), 1, marks=pytest.mark.reports("application-removed")),
        (flux(stateful(whenDeleted="Delete")), 1),
        pytest.param(flux(), 0, marks=pytest.mark.reports("application-removed/no-data")),
        (flux(KEPT), 0),
        (flux(stateful()), 0),
        pytest.param(
            flux() | {"web/all.yaml": [remote("web"), SOURCE]},
            3,
            marks=pytest.mark.reports("application-removed/unknown"),
        ),
    ],
)
def test_a_removal_fails_if_pruning_deletes_data(quick, files, status):
    commit(files | {"other/all.yaml": WEB})
    git("rm", "-r", CLUSTER, "web")
    assert quick(".", "--all", "--from=HEAD")[0] == status
    assert quick(".", "--all", "--from=HEAD", "--accept=application-removed")[0] == 0


def reports(*arguments):
    """Return the status, the terminal's text, Markdown, SARIF's results, and JUnit's failures."""
    files = [f"--{name}=../{name}" for name in ("markdown", "sarif", "junit")]
    with simulated():
        result = CliRunner().invoke(main, ["run", *arguments, *QUICK, "--charts=../charts", *files])
    (sarif,) = json.loads(Path("../sarif").read_text())["runs"]
    assert {one["ruleId"] for one in sarif["results"]} <= {
        rule["id"] for rule in sarif["tool"]["driver"]["rules"]
    }
    failures = [one.get("message") for one in ET.parse("../junit").iter("failure")]
    markdown = Path("../markdown").read_text().replace("\\", "")
    return result.exit_code, " ".join(result.stdout.split()), markdown, sarif["results"], failures


def test_renaming_the_kustomization_of_a_helm_release_with_data_fails_in_every_report():
    commit(flux() | {"web/all.yaml": [helm_release(), SOURCE, CLAIM]})
    replace(CLUSTER, "name: app", "name: shop")
    status, text, markdown, (error,), failures = reports(".", "--all", "--from=HEAD")
    assert (status, error["ruleId"], error["level"]) == (1, "application-removed", "error")
    for report in (text, markdown, error["message"]["text"], *failures[:1]):
        assert "finding: Kustomization app is deleted" in report
        assert "the PVC data" in report
    assert len(failures) == 1


@pytest.mark.parametrize("arguments", [[APP, "--report=../page.html"], [".", "--all"]])
def test_a_finding_outside_of_the_table_is_in_every_report(arguments):
    write({"app/all.yaml": web(misspell)})
    status, text, markdown, (error,), failures = reports(*arguments)
    assert status == 1
    assert "The check fails for fields-dropped: 1 finding (1 mistake)." in text
    assert "finding: unknown fields were dropped" in text
    assert "**Finding:** unknown fields were dropped" in markdown.partition("<details>")[0]
    place = error["locations"][0]["physicalLocation"]["artifactLocation"]["uri"]
    assert (error["ruleId"], error["level"], place) == ("fields-dropped", "error", "app/all.yaml")
    assert any("unknown fields were dropped" in failure for failure in failures)
    if APP in arguments:
        assert "<b>Finding:</b> unknown fields" in Path("../page.html").read_text()
