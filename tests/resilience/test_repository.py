"""``kactors run ROOT --all``, and ``--from`` with a Git revision."""

import json
import os
import shutil
import subprocess
from pathlib import Path
from xml.etree import ElementTree as ET

import pytest
import yaml
from click.testing import CliRunner

from kactors.cli.main import main
from kactors.evidence.acceptance import Acceptance
from kactors.evidence.notice import Notice
from kactors.resilience.check import Check
from kactors.resilience.repository import summary
from kactors.resilience.repository.outcome import Entry, Outcome, Status
from kactors.resilience.repository.revision import export
from kactors.scenario.manifest_files import Origin
from tests.resilience.checkouts import (
    URL,
    application,
    flux_kustomization,
    helm_release,
    resource,
    run,
    write,
    write_chart,
)
from tests.resilience.releases import Web

pytestmark = pytest.mark.usefixtures("read")

QUICK = ("--event=rollout", "--no-fixes", "--fail-on=mistake")
SETTINGS = resource("ConfigMap", "settings", data={"a": "1"})
CLAIM = {
    "apiVersion": "v1",
    "kind": "PersistentVolumeClaim",
    "metadata": {"name": "data"},
    "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}},
}
PASSWORD = """
apiVersion: v1
kind: Secret
metadata: {name: login}
data: {url: {{ printf "db:%v/%s" .Values.port (randAlphaNum 16) | b64enc }} }
"""


def git(*arguments):
    identity = ("-c", "user.name=t", "-c", "user.email=t@git.invalid")
    command = ["git", *identity, "-c", "protocol.file.allow=always", *arguments]
    return subprocess.run(command, check=True, capture_output=True, text=True).stdout


def commit(files=None):
    write(files or {})
    git("add", "-A")
    git("commit", "-qm", "Change")


def replace(file, old, new):
    assert old in Path(file).read_text()
    Path(file).write_text(Path(file).read_text().replace(old, new))


def survey(*arguments, root="."):
    status, result = run(root, "--all", *QUICK, *arguments)
    return status, {entry["name"]: entry for entry in result["applications"]}, result


def changes(*arguments):
    """Return the exit status, and the status of each application that is not unchanged."""
    status, entries, _ = survey("--from=HEAD", *arguments)
    return status, {n: e["status"] for n, e in entries.items() if e["status"] != "unchanged"}


def ids_of(result):
    return [notice["id"] for notice in result["notices"] if not notice["accepted"]]


def refusal(*arguments):
    result = CliRunner().invoke(main, ["run", *arguments])
    assert result.exit_code == 2, result.output
    return " ".join(result.output.split())


def remote(name, **spec):
    """Return a HelmRelease whose chart is not to be had."""
    release = helm_release(name, interval="1h", **spec)
    release["spec"]["chart"]["spec"]["chart"] = "absent"
    return release


def write_clusters():
    files = {
        "base/kustomization.yaml": {"resources": ["source.yaml", "a/all.yaml", "b/all.yaml"]},
        "base/source.yaml": resource("HelmRepository", "r", url="https://charts.invalid"),
        "base/a/all.yaml": [
            remote("a", valuesFrom=[{"kind": "ConfigMap", "name": "values"}]),
            resource("ConfigMap", "values", data={"values.yaml": "replicas: 2"}),
        ],
        "base/b/all.yaml": [remote("b"), SETTINGS],
    }
    for name in ("prod", "test"):
        files[f"overlays/{name}/kustomization.yaml"] = {"resources": ["../../base"]}
        files[f"clusters/{name}/apps.yaml"] = flux_kustomization("apps", f"overlays/{name}")
        files[f"clusters/{name}/flux-system/kustomization.yaml"] = {"resources": ["sync.yaml"]}
        files[f"clusters/{name}/flux-system/sync.yaml"] = flux_kustomization(
            "flux-system", f"./clusters/{name}"
        )
    commit(files)


@pytest.fixture
def checks(monkeypatch):
    """Record each check with its objects."""
    made, real = [], Check.run

    def recorded(check, objects, progress=lambda _: False, on_table=lambda _: None):
        made.append((check, list(objects)))
        return real(check, objects, progress, on_table)

    monkeypatch.setattr(Check, "run", recorded)
    return made


@pytest.mark.slow
def test_each_cluster_has_its_own_entry_of_an_application_and_bases_have_none():
    write_clusters()
    status, entries, _ = survey("--from=HEAD")
    assert status == 0
    assert [*entries] == [f"{name}@clusters/{c}" for name in "ab" for c in ("prod", "test")]
    assert {entry["status"] for entry in entries.values()} == {"unchanged"}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("root", "names"),
    [
        ("overlays/prod", ["a@clusters/prod", "b@clusters/prod"]),
        ("base/a", ["a@clusters/prod", "a@clusters/test"]),
    ],
)
def test_a_folder_stands_for_the_applications_that_are_deployed_from_it(root, names):
    write_clusters()
    assert [*survey("--from=HEAD", root=root)[1]] == names


@pytest.mark.slow
@pytest.mark.reports("applications-checked")
@pytest.mark.parametrize(
    ("file", "old", "new", "names"),
    [
        ("base/a/all.yaml", "replicas: 2", "replicas: 3", "a"),
        ("base/b/all.yaml", "a: '1'", "a: '2'", "b"),
        ("base/source.yaml", "charts.invalid", "others.invalid", "ab"),
    ],
)
def test_a_missing_chart_matters_only_where_an_input_has_changed(file, old, new, names):
    write_clusters()
    replace(file, old, new)
    expected = {f"{name}@clusters/{c}": "not checked" for name in names for c in ("prod", "test")}
    assert changes() == (3, expected)


def test_the_children_of_a_parent_that_does_not_build_are_not_taken_for_removed():
    write_clusters()
    replace("overlays/prod/kustomization.yaml", "base", "bsae")
    names = ("a@clusters/prod", "apps@clusters/prod", "b@clusters/prod")
    assert changes() == (3, dict.fromkeys(names, "not checked"))


@pytest.mark.slow
def test_a_parent_that_does_not_render_comes_first_and_its_children_share_a_row():
    children = yaml.dump_all(application(name, path=f"apps/{name}") for name in "ab")
    files = {f"apps/{name}/all.yaml": SETTINGS for name in "ab"}
    files["root/Chart.yaml"] = {"apiVersion": "v2", "name": "root", "version": "1.0.0"}
    commit({**files, "root/templates/all.yaml": children})
    write({"root/templates/all.yaml": children + '{{ fail "a typo" }}'})
    write({"other/kustomization.yaml": {"resources": ["absent.yaml"]}})
    status, entries, _ = survey("--from=HEAD", "--markdown=../summary.md")
    assert (status, [*entries]) == (3, ["a@root", "b@root", "other", "root"])
    headline, *lines = Path("../summary.md").read_text().splitlines()
    reason, _, problem = headline.partition(" (root: ")
    assert reason.endswith(
        "not checked: root and other; correct the problem that is listed for each, and run the "
        "check again"
    )
    assert "a typo" in problem
    parent, rest, _ = [line for line in lines if "| not checked |" in line]
    assert "a typo" in parent
    assert rest == "| 2 applications that it deploys | not checked | |"


@pytest.mark.parametrize(("text", "line"), [('\n{{ fail "no" }}', 2), ("a: 1\nb: c: d", 1)])
def test_an_error_in_a_template_is_reported_there(text, line):
    write_chart("chart")
    write({"argo/web.yaml": application(path="chart"), "chart/templates/bad.yaml": text})
    entry = survey()[1]["web@argo"]
    assert (entry["file"], entry["line"]) == ("chart/templates/bad.yaml", line)


@pytest.mark.slow
@pytest.mark.parametrize("file", ["claim.yaml", "all.yaml"])
def test_a_deleted_object_is_reported_in_the_file_that_had_it_or_at_the_workload(file):
    files = {"web/all.yaml": Web().objects, "web/claim.yaml": CLAIM}
    commit({**files, "argo/web.yaml": application(path="web")})
    replace("web/claim.yaml", "name: data", "name: other")
    if file != "claim.yaml":
        Path("web/claim.yaml").unlink()
    survey("--from=HEAD", "--event=helm-upgrade", "--sarif=../out.sarif")
    results = json.loads(Path("../out.sarif").read_text())["runs"][0]["results"]
    (lost,) = (result for result in results if result["ruleId"] == "lost-data")
    assert lost["locations"][0]["physicalLocation"]["artifactLocation"]["uri"] == f"web/{file}"


@pytest.mark.slow
def test_the_row_of_a_removed_application_names_its_data():
    store = resource("ConfigMap", "db") | {"apiVersion": "apps/v1", "kind": "StatefulSet"}
    policy = {"whenDeleted": "Delete"}
    store["spec"] = {
        "volumeClaimTemplates": [CLAIM],
        "persistentVolumeClaimRetentionPolicy": policy,
    }
    write_clusters()
    commit({"db/all.yaml": [CLAIM, store], "config/all.yaml": SETTINGS})
    git("rm", "-rq", "db", "config")
    replace("base/kustomization.yaml", "- b/all.yaml\n", "")
    status, entries, _ = survey("--from=HEAD", "--markdown=../summary.md")
    assert status == 1
    assert "the PVC data and the PVCs of the StatefulSet db" in Path("../summary.md").read_text()
    assert "is unknown" in entries["b@clusters/prod"]["reason"]
    assert "data" not in entries["config"]["reason"]


@pytest.mark.slow
def test_an_application_that_is_switched_off_is_removed_although_its_files_stay():
    write_clusters()
    replace("base/kustomization.yaml", "- b/all.yaml\n", "")
    status, entries, result = survey("--from=HEAD")
    assert (status, entries["b@clusters/prod"]["status"]) == (3, "removed")  # its chart is absent
    assert "application-removed:b@clusters/prod" in ids_of(result)


@pytest.mark.parametrize("rest", ["# switched off", application("other", path="config")])
def test_a_folder_whose_file_loses_its_objects_is_removed(rest):
    commit({"web/all.yaml": Web().objects, "config/all.yaml": SETTINGS})
    write({"web/all.yaml": rest})
    assert changes()[1]["web"] == "removed"


def test_a_folder_that_becomes_a_base_is_not_removed():
    commit({"web/kustomization.yaml": {"resources": ["all.yaml"]}, "web/all.yaml": SETTINGS})
    write({"top/kustomization.yaml": {"resources": ["../web"]}})
    assert "removed" not in changes()[1].values()


def test_an_application_whose_files_leave_the_folder_is_followed():
    commit({"argo/web.yaml": application(path="apps/web"), "apps/web/all.yaml": SETTINGS})
    git("mv", "apps/web", "shop")
    write({"argo/web.yaml": application(path="shop"), "apps/README": "text"})
    replace("shop/all.yaml", "'1'", "'2'")
    assert survey("--from=HEAD", root="apps")[1]["web@argo"]["status"] == "without workloads"


def test_a_deployer_with_the_name_of_a_folder_has_its_own_entry():
    commit({"app.yaml": application(path="a"), "a/all.yaml": SETTINGS, "web/all.yaml": SETTINGS})
    replace("a/all.yaml", "'1'", "'2'")
    assert changes() == (0, {"web@app.yaml": "without workloads"})


@pytest.mark.slow
def test_a_link_that_leads_to_another_file_of_a_chart_is_a_change():
    write_chart("web")
    write({"web/on.yaml": {"replicas": 2}, "web/off.yaml": {"replicas": 0}})
    link = Path("web/values.yaml")
    link.unlink()
    link.symlink_to("on.yaml")
    commit()
    link.unlink()
    link.symlink_to("off.yaml")
    assert changes() == (1, {"web": "without workloads"})


@pytest.mark.nightly
@pytest.mark.slow
def test_a_link_that_leads_to_another_folder_of_a_chart_is_a_change():
    write_chart("web")
    write({"web/a/web.yaml": Web().objects, "web/b/web.yaml": SETTINGS})
    shutil.rmtree(link := Path("web/templates"))
    link.symlink_to("a")
    commit()
    link.unlink()
    link.symlink_to("b")
    assert changes() == (1, {"web": "without workloads"})


@pytest.mark.slow
@pytest.mark.parametrize(
    "files",
    [
        {},
        {"web/kustomization.yaml": {"resources": ["all.yaml", "link.yaml"]}},
        {"flux.yaml": flux_kustomization("web", "web")},
        {"argo.yaml": application(path="web")},
    ],
)
def test_a_link_to_a_manifest_is_one_of_its_folder(files):
    commit({"web/all.yaml": SETTINGS, "shared.txt": resource("ConfigMap"), **files})
    Path("web/link.yaml").symlink_to("../shared.txt")
    # The old kustomization does not build without the link.
    assert changes("--accept=old-release-not-read") == (0, {"web": "without workloads"})


def test_a_file_on_which_flux_may_fail_is_a_change():
    commit({"flux.yaml": flux_kustomization("web", "web"), "web/all.yaml": SETTINGS})
    write({"web/values.yaml": {"replicas": 2}})
    assert changes() == (3, {"web": "without workloads"})


@pytest.mark.slow
def test_an_ingress_in_another_folder_is_checked_with_its_helm_release():
    backend = {"service": {"name": "web", "port": {"number": 80}}}
    ingress = resource("ConfigMap") | {"apiVersion": "networking.k8s.io/v1", "kind": "Ingress"}
    write_chart("../charts/web")
    commit({
        "flux.yaml": flux_kustomization("apps", "apps"),
        "apps/source.yaml": resource("HelmRepository", "r"),
        "apps/releases/all.yaml": [helm_release(), remote("other")],
        "apps/routes/web.yaml": ingress | {"spec": {"defaultBackend": backend}},
    })  # fmt: skip
    replace("apps/routes/web.yaml", "number: 80", "number: 81")
    assert changes() == (1, {"web": "checked"})


def test_apps_of_apps_sets_and_unclaimed_folders_are_found():
    generators = [{"git": {"repoURL": URL, "directories": [{"path": "teams/*"}]}}]
    template = application("{{path.basename}}", path="{{path}}")
    write_chart("charts/own")
    commit({
        "argo/root.yaml": application("root", path="argo"),
        "argo/shop.yaml": application("shop", path="shop"),
        "argo/teams.yaml": resource("ApplicationSet", generators=generators, template=template),
        "shop/all.yaml": Web().objects,
        "teams/blue/all.yaml": Web().objects,
        "plain/all.yaml": Web().objects,
        "top/kustomization.yaml": {"resources": ["../base"], "components": ["../part"]},
        "base/kustomization.yaml": {"resources": ["all.yaml"]},
        "base/all.yaml": Web().objects,
        "part/kustomization.yaml": {"kind": "Component"},
        ".github/workflows/ci.yaml": {"jobs": {}},
    })  # fmt: skip
    names = ["blue@argo", "charts/own", "plain", "shop@argo", "top"]
    assert [*survey("--from=HEAD")[1]] == names


def test_a_values_file_of_another_source_is_an_input():
    helm = {"valueFiles": ["$values/env/$ARGOCD_APP_NAME.yaml"]}
    chart = {"repoURL": "https://charts.invalid", "chart": "absent", "helm": helm}
    app = resource("Application", sources=[chart, {"repoURL": URL, "ref": "values"}])
    commit({"app.yaml": app, "env/web.yaml": {"replicas": 2}})
    assert changes() == (0, {})
    write({"env/web.yaml": {"replicas": 3}})
    assert changes() == (3, {"web": "not checked"})


@pytest.mark.slow
def test_variables_that_another_kustomization_generates_are_inputs():
    variables = {"substituteFrom": [{"kind": "ConfigMap", "name": "variables"}]}
    generator = {"name": "variables", "envs": ["env"], "options": {"disableNameSuffixHash": True}}
    commit({
        "cluster/all.yaml": [
            flux_kustomization("shared", "shared"),
            flux_kustomization("user", "user", postBuild=variables),
        ],
        "shared/kustomization.yaml": {"configMapGenerator": [generator]},
        "shared/env": "A=x",
        "user/all.yaml": resource("ConfigMap", data={"a": "${A}"}),
    })  # fmt: skip
    write({"shared/env": "A=y"})
    assert [*changes()[1]] == ["shared@cluster", "user@cluster"]


def test_a_missing_source_of_variables_is_a_change_of_the_releases_in_a_build():
    commit({"flux.yaml": flux_kustomization("apps", "apps"), "apps/all.yaml": remote("a")})
    variables = {"substituteFrom": [{"kind": "ConfigMap", "name": "absent"}]}
    write({"flux.yaml": flux_kustomization("apps", "apps", postBuild=variables)})
    assert changes() == (3, {"a": "not checked"})


def test_the_version_of_a_remote_resource_is_an_input():
    resources = ["all.yaml", "https://git.invalid/lib//base?ref=v1"]
    commit({
        "cluster/apps.yaml": flux_kustomization("apps", "apps"),
        "apps/kustomization.yaml": {"resources": resources},
        "apps/all.yaml": remote("a"),
    })  # fmt: skip
    assert changes() == (0, {})
    replace("apps/kustomization.yaml", "v1", "v2")
    assert changes() == (3, {"apps@cluster": "not checked"})


@pytest.mark.parametrize(
    "unknown",
    [
        resource("ApplicationSet", generators=[{"scmProvider": {}}], template=application()),
        application(path="program", plugin={"name": "cue"}),
    ],
)
def test_what_only_argo_cd_can_render_is_not_checked(unknown):
    write({"app.yaml": unknown, "program/main.cue": "a: 1"})
    status, entries, _ = survey()
    assert (status, entries["web"]["status"]) == (3, "not checked")


@pytest.mark.reports("file-not-deployed")
def test_a_changed_manifest_that_belongs_to_no_application_has_to_be_accepted():
    commit({
        "web/kustomization.yaml": {"resources": ["all.yaml"]},
        "web/all.yaml": Web().objects,
        "web/old.yaml": SETTINGS,
    })  # fmt: skip
    write({"web/forgotten.yaml": SETTINGS})
    assert changes() == (3, {"web/forgotten.yaml": "not checked"})
    assert changes("--accept=file-not-deployed:web/forgotten.yaml") == (0, {})


@pytest.mark.reports("change-not-tested")
def test_a_changed_application_without_workloads_is_pointed_out():
    commit({"config/all.yaml": SETTINGS})
    replace("config/all.yaml", "'1'", "'2'")
    status, entries, result = survey("--from=HEAD")
    assert (status, entries["config"]["status"]) == (0, "without workloads")
    assert ids_of(result) == ["change-not-tested:config"]


@pytest.mark.slow
@pytest.mark.reports("workloads-gone")
def test_an_application_that_loses_its_workloads_fails():
    commit({"web/all.yaml": Web().objects})
    replace("web/all.yaml", "replicas: 2", "replicas: 0")
    assert changes() == (1, {"web": "without workloads"})
    assert changes("--accept=workloads-gone:web")[0] == 0


@pytest.mark.reports("application-found")
def test_a_folder_without_applications_does_not_pass():
    assert survey()[:2] == (3, {})


@pytest.mark.parametrize("comment", ["", "# moved\n"])
def test_a_moved_application_is_unchanged(comment):
    commit({"web/all.yaml": Web().objects})
    git("mv", "web", "shop")
    replace("shop/all.yaml", "kind: Service\n", f"kind: Service\n{comment}")
    (entry,) = survey("--from=HEAD")[1].values()
    assert (entry["name"], entry["status"], entry["former_name"]) == ("shop", "unchanged", "web")


@pytest.mark.slow
@pytest.mark.parametrize(("values", "status"), [("# a remark", "unchanged"), ("", "checked")])
def test_a_random_password_neither_is_a_change_nor_hides_one(values, status):
    write_chart("web")
    commit({"web/templates/login.yaml": PASSWORD.replace(".Values.port", "5432")})
    write({"web/values.yaml": f"replicas: 2\n{values}"})
    if status == "checked":
        replace("web/templates/login.yaml", "5432", "5433")
    assert survey("--from=HEAD")[1]["web"]["status"] == status


def test_only_the_changed_application_is_checked_and_its_old_result_is_the_baseline(checks):
    commit({f"{name}/all.yaml": Web(name).objects for name in ("a", "b", "c")})
    web = Web("b")
    web.spec["replicas"] = 1
    write({"b/all.yaml": web.objects})
    files = ("--sarif=../out.sarif", "--markdown=../out.md", "--junit=../out.xml")
    assert changes("--event=drain", *files) == (1, {"b": "checked"})
    assert [(check.name, bool(check.baseline)) for check, _ in checks] == [
        ("b", False),
        ("b", True),
    ]

    results = json.loads(Path("../out.sarif").read_text())["runs"][0]["results"]
    errors = {r["ruleId"]: r for r in results if r["level"] == "error"}
    assert {*errors} == {"too-few-replicas", "worse-than-baseline"}
    for error in errors.values():
        place = error["locations"][0]["physicalLocation"]
        assert (place["artifactLocation"]["uri"], place["region"]["startLine"]) == ("b/all.yaml", 1)
        assert "Remedy" in error["message"]["text"]
    text = Path("../out.md").read_text()
    assert "| b | checked, violated |" in text
    assert "\n- In b/all.yaml:1.\n" in text
    assert "\nb: In b/all.yaml:1. Remedy" in text
    cases = ET.parse("../out.xml").find("testsuite[@name='applications']")
    assert [case[0].tag for case in cases] == ["skipped", "failure", "skipped"]


@pytest.mark.slow
def test_a_change_that_repairs_an_application_is_checked_like_a_new_one():
    commit({"web/kustomization.yaml": {"resources": ["al.yaml"]}, "web/all.yaml": Web().objects})
    replace("web/kustomization.yaml", "al.yaml", "all.yaml")
    status, entries, result = survey("--from=HEAD")
    assert (status, entries["web"]["verdict"]) == (3, "inconclusive")
    assert ids_of(result) == ["old-release-not-read"]
    assert changes("--accept=old-release-not-read") == (0, {"web": "checked"})
    assert "/kactors-" not in json.dumps(result)


@pytest.mark.slow
def test_a_setting_for_a_workload_applies_only_to_its_application(checks):
    write({f"{name}/all.yaml": Web(name).objects for name in ("a", "b")})
    settings = ("--assume=a.start=5s", "--max-outage=b=1m", "--max-lost=c=1%")
    status, entries, result = survey(*settings, "--accept=no-budget:a")
    assert status == 3
    assert [(c.assume, c.max_outage) for c, _ in checks] == [(["a.start=5s"], []), ([], ["b=1m"])]
    assert [entry["result"]["warnings"] for entry in entries.values()] == [[], []]
    assert [one.partition(":")[0] for one in ids_of(result)] == ["ignored-input", "unused-accept"]


@pytest.mark.slow
def test_an_earlier_result_replaces_the_checks_of_the_old_releases(checks):
    commit({"web/all.yaml": Web().objects})
    Path("../main.json").write_text(json.dumps(survey()[2]))
    replace("web/all.yaml", "web:1", "web:2")
    assert changes("--baseline=../main.json") == (0, {"web": "checked"})
    assert [bool(check.baseline and check.lifecycle.previous) for check, _ in checks] == [0, 1]


@pytest.mark.slow
def test_an_earlier_result_without_a_verdict_does_not_replace_the_old_release(checks):
    commit({"web/all.yaml": [*Web().objects, SETTINGS, SETTINGS]})  # the duplicate is a warning
    Path("../main.json").write_text(json.dumps(survey("--strict")[2]))
    replace("web/all.yaml", "web:1", "web:2")
    assert changes("--baseline=../main.json") == (0, {"web": "checked"})
    assert [bool(check.baseline) for check, _ in checks] == [False, False, True]


@pytest.mark.slow
def test_a_change_does_not_pass_if_a_run_of_the_old_release_is_lost(monkeypatch):
    commit({"web/all.yaml": Web().objects})
    replace("web/all.yaml", "web:1", "web:2")
    real = Check.run

    def with_a_loss(check, *arguments):
        result = real(check, *arguments)
        if not check.baseline:
            result.trial.lost.append(Notice("runs-lost", "its process was killed"))
        return result

    monkeypatch.setattr(Check, "run", with_a_loss)
    assert changes() == (3, {"web": "not checked"})
    assert run("web", "--from=HEAD", *QUICK)[0] == 3


@pytest.mark.slow
@pytest.mark.reports("applications-judged")
def test_an_application_without_a_verdict_keeps_the_repository_from_passing():
    write({"web/all.yaml": [*Web().objects, SETTINGS, SETTINGS | {"data": {}}]})
    status, entries, result = survey()
    assert (status, entries["web"]["status"]) == (3, "checked")
    reason = entries["web"]["result"]["inconclusive"]
    assert "gaps" in reason
    assert result["inconclusive"] == f"no verdict for web (web: {reason})"


@pytest.mark.slow
def test_an_interrupt_keeps_the_results_and_leaves_the_rest_not_checked(monkeypatch):
    write({f"{name}/all.yaml": Web(name).objects for name in ("a", "b", "c")})
    real = Check.run

    def interrupted(check, *arguments):
        if check.name == "b":
            raise KeyboardInterrupt
        return real(check, *arguments)

    monkeypatch.setattr(Check, "run", interrupted)
    status, entries, result = survey()
    assert [entry["status"] for entry in entries.values()] == ["checked", *["not checked"] * 2]
    assert (status, result["inconclusive"]) == (3, "it was interrupted")


def test_another_folder_can_be_the_old_version():
    write({f"{top}/{name}/all.yaml": SETTINGS for top in ("old", "new") for name in "ab"})
    replace("new/b/all.yaml", "'1'", "'2'")
    entries = survey("--from=old", root="new")[1]
    assert [entry["status"] for entry in entries.values()] == ["unchanged", "without workloads"]


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ((".", "--all", "--set=a=1"), "--set is for a single application"),
        ((".", "--all", "--assume=start=soon"), "give a duration"),
        ((".", "--all", "--baseline=web/all.yaml"), "is not a result of"),
        (("web/all.yaml", "--all"), "--all is for folders"),
        ((".", "--all", "--from=mian"), "mian is no file or folder, and no commit"),
        (("web", "--from=--output=x"), "--output=x is no file or folder, and no commit"),
    ],
)
def test_bad_options_are_refused_before_any_check(arguments, message):
    commit({"web/all.yaml": Web().objects})
    assert message in refusal(*arguments)


def test_a_shallow_clone_is_named_as_the_cause(monkeypatch):
    commit({"web/all.yaml": Web().objects})
    commit({"README": "text"})
    git("clone", "-q", "--depth=1", Path.cwd().as_uri(), "../shallow")
    monkeypatch.chdir("../shallow")
    assert "This clone is shallow" in refusal("web", "--from=HEAD^")


@pytest.mark.slow
def test_a_single_chart_gets_the_values_file_of_the_revision(checks, monkeypatch):
    write_chart("deploy/web")
    commit({"deploy/prod.yaml": {"replicas": 3}})
    write({"deploy/prod.yaml": {"replicas": 4}})
    monkeypatch.chdir("deploy")
    Path("../charts").mkdir()
    status, result = run("web", "--values=prod.yaml", "--from=HEAD", *QUICK)
    replicas = [
        o["spec"]["replicas"]
        for _, objs in checks
        for o in objs
        if "replicas" in str(o.get("spec"))
    ]
    assert (status, replicas) == (0, [3, 4])
    assert "helm-upgrade" in result["events"]


def test_the_export_has_all_files_of_the_revision_and_leaves_the_repository_alone(tmp_path):
    git("init", "-q", "../lib")
    write({"../lib/file": "old", "../outside": "there"})
    git("-C", "../lib", "add", "-A")
    git("-C", "../lib", "commit", "-qm", "First")
    git("submodule", "add", "-q", str(tmp_path / "lib"), "lib")
    Path("inner").symlink_to(Path("hidden").absolute())
    Path("outer").symlink_to("../outside")
    commit({".gitattributes": "hidden export-ignore", "hidden": "old"})
    write({"hidden": "new", "lib/file": "new"})

    def state():
        return {file: file.stat().st_mtime_ns for file in Path().rglob("*")}

    before = state()
    tree = export(Path(), "HEAD", tmp_path / "scratch")
    assert state() == before
    texts = [(tree.top / name).read_text() for name in ("hidden", "inner", "lib/file", "outer")]
    assert texts == ["old", "old", "old", "there"]


def test_the_export_fills_in_large_files_and_downloaded_dependencies(tmp_path):
    digest = "2d711642b726b04401627ca9fbac32f5c8530fb1903cc4db02258717921a4881"  # of "x"
    dependency = {"name": "db", "version": "1.0.0", "repository": "https://charts.invalid"}
    commit({
        "large": f"version https://git-lfs.github.com/spec/v1\noid sha256:{digest}\nsize 1\n",
        "web/Chart.yaml": {"name": "web", "dependencies": [dependency]},
    })  # fmt: skip
    write({"large": "x", "web/charts/db-1.0.0.tgz": "archive"})
    top = export(Path(), "HEAD", tmp_path / "same").top
    assert (top / "large").read_text() == "x"
    assert (top / "web/charts/db-1.0.0.tgz").exists()
    replace("web/Chart.yaml", "1.0.0", "2.0.0")
    assert not (export(Path(), "HEAD", tmp_path / "other").top / "web/charts").exists()


@pytest.mark.slow
@pytest.mark.parametrize("has_baseline", [False, True])
def test_the_summary_folds_what_is_no_worse_than_the_baseline(has_baseline):
    write_chart("chart")
    commit({"chart/values.yaml": {"replicas": 1}})
    options = ["--from=HEAD"] * has_baseline
    run("chart", "--event=drain", "--no-fixes", "--markdown=../summary.md", *options)
    text = Path("../summary.md").read_text()
    assert ("no worse than the baseline" in text) == has_baseline
    assert ("**1\\. " in text) != has_baseline


def test_the_summary_fits_into_a_comment_and_shows_names_as_text():
    entries = [
        Entry(f"<b>|@{number}", Origin(Path("a")), Status.NOT_CHECKED, "ü\n" * 500)
        for number in range(500)
    ]
    outcome = Outcome(
        root=".", top=Path(), previous="", entries=entries, warnings=(), acceptance=Acceptance(),
        strict=False,
    )  # fmt: skip
    text = summary.markdown(outcome)
    assert len(text.encode()) < 65_536
    assert "| \\<b\\>\\|\\@0 | not checked | In a:1: ü" in text
    assert "GitHub has no room for" in text


@pytest.mark.slow
def test_the_action_checks_a_shallow_checkout_against_the_base(tmp_path):
    steps = yaml.safe_load((Path(__file__).parents[2] / "action.yml").read_text())["runs"]["steps"]
    commit({"config/all.yaml": SETTINGS})
    base = git("rev-parse", "HEAD").strip()
    commit({"config/broken.yaml": "apiVersion: v1\nkind: ["})
    git("clone", "-q", "--depth=1", Path.cwd().as_uri(), "../shallow")
    files = {name: str(tmp_path / name) for name in ("GITHUB_OUTPUT", "GITHUB_STEP_SUMMARY")}
    inputs = {"ROOT": ".", "BASE": base, "ARGUMENTS": "--no-fixes\n--accept a:*"}
    result = subprocess.run(
        ["bash", "-eo", "pipefail", "-c", steps[-1]["run"]],
        cwd="../shallow",
        env={**os.environ, **files, **inputs, "RUNNER_TEMP": str(tmp_path)},
        check=False,
    )
    assert result.returncode == 3
    assert "| config | not checked |" in (tmp_path / "GITHUB_STEP_SUMMARY").read_text()
    outputs = dict(line.split("=") for line in (tmp_path / "GITHUB_OUTPUT").read_text().split())
    assert json.loads(Path(outputs["sarif"]).read_text())["runs"][0]["results"]


@pytest.mark.slow
def test_a_dependency_of_plain_manifests_that_a_change_leaves_dangling_fails():
    commit({"web/web.yaml": Web().objects, "cluster/web.yaml": flux_kustomization("web", "web")})
    write({"cluster/web.yaml": flux_kustomization("web", "web", dependsOn=[{"name": "database"}])})
    status, _, result = survey("--from=HEAD")
    assert status == 1
    assert any("missing-object" in identifier for identifier in ids_of(result))


@pytest.mark.slow
def test_an_application_is_checked_if_a_change_removes_what_it_depends_on():
    commit({
        "web/web.yaml": Web().objects, "infra/settings.yaml": SETTINGS,
        "cluster/web.yaml": flux_kustomization("web", "web", dependsOn=[{"name": "infra"}]),
        "cluster/infra.yaml": flux_kustomization("infra", "infra"),
    })  # fmt: skip
    git("rm", "-rq", "cluster/infra.yaml", "infra")
    status, _, result = survey("--from=HEAD")
    assert status == 1
    assert any("missing-object" in identifier for identifier in ids_of(result))


# -- references between applications ---------------------------------------------------------------


def ingress(service="web", port=80):
    backend = {"service": {"name": service, "port": {"number": port}}}
    heading = {"apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": {"name": "in"}}
    return heading | {"spec": {"defaultBackend": backend}}


def using_settings(**reference):
    web = Web()
    source = {"configMapKeyRef": {"name": "settings", "key": "a", **reference}}
    web.container["env"] = [{"name": "A", "valueFrom": source}]
    return web.objects


def mounting():
    web = Web()
    web.mount("ReadWriteMany")
    web.pod["volumes"][0]["persistentVolumeClaim"]["claimName"] = "data"
    web.spec |= {"replicas": 1, "strategy": {"type": "Recreate"}}
    return web.objects[:-1]


def calling(address):
    web = Web()
    web.container["env"] = [{"name": "URL", "value": address}]
    return web.objects


def service(name="db", port=5432, **metadata):
    heading = {"apiVersion": "v1", "kind": "Service", "metadata": {"name": name, **metadata}}
    return heading | {"spec": {"ports": [{"port": port}]}}


def with_ports(*numbers):
    return service() | {"spec": {"ports": [{"name": f"p{n}", "port": n} for n in numbers]}}


def commit_cluster(**applications):
    files = {f"{name}/all.yaml": objects for name, objects in applications.items()}
    deployers = [flux_kustomization(name, name) for name in applications]
    commit(files | {"cluster/all.yaml": deployers})


OTHER = resource("ConfigMap", "other", data={"b": "1"})
KEPT = {"annotations": {"kustomize.toolkit.fluxcd.io/prune": "disabled"}}
ALIAS = service() | {"spec": {"type": "ExternalName", "externalName": "db.invalid"}}
ACCOUNT = {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "bot"}}
BINDING = {
    "apiVersion": "rbac.authorization.k8s.io/v1",
    "kind": "RoleBinding",
    "metadata": {"name": "view"},
    "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "view"},
    "subjects": [{"kind": "ServiceAccount", "name": "bot", "namespace": "default"}],
}


@pytest.mark.parametrize(("name", "status"), [("wbe", 1), ("shop", 0)])
def test_a_misspelt_reference_fails_in_an_application_without_workloads(name, status):
    commit({"routes/all.yaml": ingress()})
    write({"routes/all.yaml": ingress(name)})
    assert changes("--sarif=../found.sarif") == (status, {"routes": "without workloads"})
    results = json.loads(Path("../found.sarif").read_text())["runs"][0]["results"]
    places = [one["locations"][0]["physicalLocation"]["artifactLocation"] for one in results]
    assert [place["uri"] for place in places] == ["routes/all.yaml"] * status


@pytest.mark.slow
@pytest.mark.parametrize(
    ("user", "old", "new", "text"),
    [
        (using_settings(), SETTINGS, OTHER, "Deployment web needs ConfigMap settings,"),
        (using_settings(), SETTINGS, SETTINGS | {"data": {"b": "1"}}, "the key a of ConfigMap"),
        (ingress("db", 5432), service(), service("sql"), "Ingress in needs Service db,"),
        (ingress("db", 5432), service(), service(port=1), "the port 5432 of Service db"),
        (calling("db.data:5432"), service(namespace="data"), OTHER, "web needs Service db,"),
        (calling("https://db/"), with_ports(80, 443), with_ports(80), "the port 443 of"),
        (calling("db:81 db:82"), with_ports(81, 82), with_ports(81), "the port 82 of"),
        (BINDING, ACCOUNT, OTHER, "RoleBinding view needs ServiceAccount bot,"),
    ],
    ids=["object", "key", "backend", "port", "address", "scheme", "second port", "subject"],
)
def test_an_application_fails_if_a_change_takes_what_it_needs_from_another(user, old, new, text):
    commit_cluster(user=user, infra=old)
    write({"infra/all.yaml": new})
    status, entries, _ = survey("--from=HEAD")
    (finding,) = (f for f in entries["user@cluster"]["result"]["findings"] if not f["known"])
    assert (status, finding["file"]) == (1, "user/all.yaml")
    assert text in finding["title"]
    assert "infra@cluster" in finding["remedy"]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("user", "old", "files"),
    [
        (using_settings(optional=True), SETTINGS, {}),
        (using_settings(), SETTINGS, {"third/all.yaml": SETTINGS}),
        ([*using_settings(), SETTINGS], SETTINGS, {}),
        (using_settings(), SETTINGS | {"metadata": {"name": "settings", **KEPT}}, {}),
        (calling("db:5432"), service(namespace="data"), {}),
        (calling("db:5432"), service(), {"infra/all.yaml": ALIAS}),
        (calling("http://db/"), with_ports(80, 443), {"infra/all.yaml": with_ports(80)}),
        (calling("host=db 81 82"), with_ports(81, 82), {"infra/all.yaml": with_ports(81)}),
    ],
    ids=["optional", "moved", "own", "not pruned", "other namespace", "alias", "scheme", "port"],
)
def test_an_application_that_still_has_what_it_needs_stays_unchanged(user, old, files):
    commit_cluster(user=user, infra=old, third=resource("ConfigMap", "third"))
    write({"infra/all.yaml": OTHER} | files)
    status, statuses = changes()
    assert (status, "user@cluster" in statuses) == (0, False)


@pytest.mark.slow
def test_the_removal_of_an_application_fails_those_that_need_its_objects():
    commit_cluster(user=ingress("db", 5432), infra=service())
    write({"cluster/all.yaml": flux_kustomization("user", "user")})
    assert changes() == (1, {"user@cluster": "without workloads", "infra@cluster": "removed"})


def test_a_binding_loses_nothing_with_the_application_whose_account_it_names():
    commit_cluster(user=BINDING, infra=ACCOUNT)
    write({"cluster/all.yaml": flux_kustomization("user", "user")})
    assert changes() == (0, {"infra@cluster": "removed"})


@pytest.mark.parametrize(("name", "status"), [("in-cluster", 1), ("other", 0)])
def test_the_own_cluster_of_argo_cd_has_an_address_and_a_name(name, status):
    user, infra = (application(path, path=path) for path in ("user", "infra"))
    user["spec"]["destination"]["server"] = "https://kubernetes.default.svc"
    infra["spec"]["destination"]["name"] = name
    commit({"argo/a.yaml": [user, infra], "user/a.yaml": ingress("db"), "infra/a.yaml": service()})
    write({"infra/a.yaml": OTHER})
    assert changes()[0] == status


@pytest.mark.slow
def test_the_old_findings_of_a_dependent_outside_of_the_folder_are_known():
    web = Web()
    web.container["envFrom"] = [{"configMapRef": {"name": "settings"}}]
    del web.container["readinessProbe"]
    commit_cluster(user=web.objects, infra=SETTINGS)
    write({"infra/all.yaml": OTHER})
    entry = survey("--from=HEAD", root="infra")[1]["user@cluster"]
    assert [f["known"] for f in entry["result"]["findings"]].count(False) == 1
    assert entry["reason"] is None


@pytest.mark.slow
def test_the_error_of_a_possible_dependent_shows_no_secret():
    web = Web()
    web.container |= {"imagePullPolicy": "hunter2hunter2", "args": ["settings"]}
    login = resource("Secret", "login", stringData={"password": "hunter2hunter2"})
    commit_cluster(user=[*web.objects, login], infra=SETTINGS)
    write({"infra/all.yaml": OTHER})
    assert 'value: "<redacted' in survey("--from=HEAD")[1]["user@cluster"]["reason"]


@pytest.mark.slow
def test_the_objects_of_another_cluster_are_nothing_to_an_application():
    commit({
        "user/all.yaml": using_settings(), "prod/all.yaml": flux_kustomization("user", "user"),
        "infra/all.yaml": SETTINGS, "test/all.yaml": flux_kustomization("infra", "infra"),
    })  # fmt: skip
    write({"infra/all.yaml": OTHER})
    assert changes() == (0, {"infra@test": "without workloads"})


@pytest.mark.slow
def test_an_application_that_may_need_a_removed_object_and_lacks_its_chart_is_not_checked():
    source = resource("HelmRepository", "r")
    user = remote("user", values={"existingConfigMap": "settings"})
    commit_cluster(user=user, other=remote("other"), infra=[SETTINGS, source])
    write({"infra/all.yaml": source})
    assert changes() == (3, {"infra@cluster": "without workloads", "user@cluster": "not checked"})


@pytest.mark.slow
def test_an_application_that_only_the_baseline_has_is_pointed_out():
    commit({"web/all.yaml": Web().objects, "config/all.yaml": SETTINGS})
    Path("../main.json").write_text(json.dumps(survey()[2]))
    git("rm", "-rq", "web")
    assert ids_of(survey("--baseline=../main.json")[2]) == ["application-removed:web"]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("user", "moved", "status"),
    [
        (using_settings(), SETTINGS, 0),
        pytest.param(ingress("db", 5432), service(), 0, marks=pytest.mark.nightly),
        (mounting(), CLAIM, 1),
    ],
    ids=["ConfigMap", "Service", "PVC"],
)
def test_an_application_may_hand_an_object_without_data_to_another(user, moved, status):
    user = user if isinstance(user, list) else [user]
    commit_cluster(app=[*user, moved], infra=OTHER)
    write({"app/all.yaml": user, "infra/all.yaml": [OTHER, moved]})
    assert changes("--event=helm-upgrade")[0] == status


@pytest.mark.slow
@pytest.mark.parametrize(("name", "status"), [("front-end", 0), ("frontend", 1)])
def test_a_name_that_another_application_gets_in_the_same_change_is_no_typo(name, status):
    commit_cluster(app=ingress("frontend", 5432), infra=service("frontend"))
    write({"app/all.yaml": ingress("front-end", 5432), "infra/all.yaml": [service(name), OTHER]})
    assert changes()[0] == status


@pytest.mark.slow
@pytest.mark.parametrize(
    ("user", "old", "new"),
    [
        ([ingress("db", 5432)], service(), service(port=1)),
        (using_settings(), SETTINGS, SETTINGS | {"data": {"b": "1"}}),
    ],
    ids=["port", "key"],
)
def test_a_move_fails_if_the_object_loses_a_part_that_its_old_application_needs(user, old, new):
    commit_cluster(app=[*user, old], infra=OTHER)
    write({"app/all.yaml": user, "infra/all.yaml": [OTHER, new]})
    assert changes()[0] == 1


@pytest.mark.slow
@pytest.mark.parametrize(("shift", "status"), [(0, 0), (1, 1)])
def test_a_called_service_may_move_to_another_application_with_its_port(shift, status):
    workload, own_service, budget = Web().objects
    commit_cluster(app=[workload, own_service, budget], infra=OTHER)
    own_service["spec"]["ports"][0]["port"] += shift
    write({"app/all.yaml": [workload, budget], "infra/all.yaml": [OTHER, own_service]})
    assert changes()[0] == status


@pytest.mark.slow
def test_an_invalid_application_that_renders_as_before_hides_no_loss_of_the_others():
    commit_cluster(user=ingress("db", 5432), infra=service(), odd=service("odd", port="http"))
    write({"infra/all.yaml": OTHER, "odd/all.yaml": Path("odd/all.yaml").read_text() + "# a\n"})
    assert changes()[0] == 1


@pytest.mark.parametrize(
    ("folder", "cluster", "status"), [("argo", "other", 1), ("more", "in-cluster", 0)]
)
def test_an_application_takes_its_objects_along_to_another_cluster(folder, cluster, status):
    user, infra = (application(path, path=path) for path in ("user", "infra"))
    commit({"argo/a.yaml": [user, infra], "user/a.yaml": ingress(), "infra/a.yaml": Web().objects})
    infra["spec"]["destination"]["name"] = cluster
    write({"argo/a.yaml": user, f"{folder}/b.yaml": infra})
    assert changes()[0] == status


@pytest.mark.slow
@pytest.mark.parametrize(
    ("old", "new", "text"),
    [
        (ingress("db", 5432), ingress("db", 80), "the port 80 of Service db, which it lacks in"),
        (OTHER, ingress("db", 80), "the port 80 of Service db, which it lacks in"),
        (using_settings(), using_settings(key="zone"), "the key zone of ConfigMap settings, which"),
        (calling("db.default.svc"), calling("db.data.svc"), "Service db in data, but infra@"),
        (calling("db"), calling("db.default.svc.cluster.local:80"), "the port 80 of Service db"),
        (OTHER, ingress("db", 5432), ""),
        (calling("db"), calling("db.data.svc"), ""),
        (using_settings(), using_settings(key="zone", optional=True), ""),
    ],
    ids=["port", "route", "key", "namespace", "address", "right port", "new address", "optional"],
)
def test_a_new_reference_fails_if_another_application_contradicts_it(old, new, text):
    commit_cluster(user=old, infra=[service(), SETTINGS])
    write({"user/all.yaml": new})
    status, entries, _ = survey("--from=HEAD")
    findings = (entries["user@cluster"]["result"] or {"findings": []})["findings"]
    assert (status, [text in f["title"] for f in findings]) == (bool(text), [True] * bool(text))
    assert entries["infra@cluster"]["status"] == "unchanged"


def test_a_name_in_a_comment_or_in_the_deployer_of_another_application_is_no_reference():
    commit_cluster(settings=SETTINGS, other=[remote("other"), resource("HelmRepository", "r")])
    commit({"other/all.yaml": Path("other/all.yaml").read_text() + "# settings\n"})
    write({"settings/all.yaml": OTHER})
    assert changes() == (0, {"settings@cluster": "without workloads"})


@pytest.mark.slow
@pytest.mark.parametrize(("objects", "count"), [(CLAIM, 1), (SETTINGS, 0)])
def test_the_data_of_a_renamed_kustomization_is_a_finding(objects, count):
    commit_cluster(app=[*Web().objects, objects])
    write({"cluster/all.yaml": flux_kustomization("shop", "app")})
    status, _, result = survey("--from=HEAD")
    assert (status, ids_of(result).count("application-removed:app@cluster")) == (count, count)


@pytest.mark.slow
def test_a_new_cycle_of_dependencies_fails():
    def deployers(**needs):
        return [
            flux_kustomization(n, n, **({"dependsOn": [{"name": needs[n]}]} if n in needs else {}))
            for n in "abcd"
        ]

    commit_cluster(**{name: resource("ConfigMap", name) for name in "abcd"})
    commit({"cluster/all.yaml": deployers(a="b", b="c")})
    for needed, status in (("a", 1), ("c", 1), ("d", 0)):
        write({"cluster/all.yaml": deployers(a="b", b="c", c=needed)})
        assert changes()[0] == status, needed


def test_a_cycle_fails_that_is_closed_by_a_deployer_of_deployers():
    app = flux_kustomization("app", "app", dependsOn=[{"name": "top"}])
    commit({
        "cluster/all.yaml": [app, flux_kustomization("top", "top")], "app/all.yaml": OTHER,
        "top/all.yaml": flux_kustomization("infra", "infra"), "infra/all.yaml": SETTINGS,
    })  # fmt: skip
    top = flux_kustomization("top", "top", dependsOn=[{"name": "app"}])
    write({"cluster/all.yaml": [app, top]})
    assert changes()[0] == 1


@pytest.mark.slow
@pytest.mark.parametrize(
    ("namespace", "others", "status"), [("shop", [], 1), ("shop", Web().objects, 1), ("a", [], 0)]
)
def test_the_deletion_of_a_namespace_fails_if_objects_stay_in_it(namespace, others, status):
    shop = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop"}}
    settings = SETTINGS | {"metadata": {"name": "settings", "namespace": namespace}}
    commit_cluster(app=[shop, settings, *others])
    write({"app/all.yaml": [settings, *others]})
    assert changes("--event=helm-upgrade")[0] == status
