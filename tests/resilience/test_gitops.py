"""Applications of Argo CD, Flux and kustomize are read as their tools would render them."""

import json
import shlex
import shutil
import subprocess
import tarfile
import threading  # noqa: TID251 - the real helm needs a real server
from functools import partial
from http.server import HTTPServer, SimpleHTTPRequestHandler
from pathlib import Path

import attrs
import pytest
from hypothesis import given
from hypothesis import strategies as st

from kactors.resilience.inputs.gitops.repository import plain_url
from kactors.resilience.inputs.gitops.variables import Variables
from kactors.resilience.inputs.lifecycle import read_lifecycle
from kactors.resilience.inputs.reading import read_release
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.manifest_files import read_source
from kactors.scenario.manifest_rendering import ChartOptions, Deployer
from tests.resilience.checkouts import (
    CIPHERTEXT,
    THREE,
    URL,
    application,
    flux_kustomization,
    helm_release,
    named,
    resource,
    run,
    values_of,
    warnings_of,
    write,
    write_chart,
)
from tests.resilience.releases import Web
from tests.resilience.small_cluster import small_cluster
from tests.scenario.test_manifest_sources import fake_helm

DEFINITION = {
    "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
    "metadata": {"name": "things.example.com"},
    "spec": {"group": "example.com", "names": {"kind": "Thing"}, "versions": [{"name": "v1"}]},
}  # fmt: skip


def test_parameters_win_over_inline_values_and_those_over_files(read):
    helm = {
        "valueFiles": ["$git/values.yaml", "absent.yaml"], "ignoreMissingValueFiles": True,
        "values": "unused: 1", "valuesObject": {"b": 2, "c": 2}, "releaseName": "front",
        "parameters": [
            {"name": "c", "value": "$ARGOCD_APP_NAME,x"},
            {"name": "d\\.e", "value": "1", "forceString": True},
        ],
    }  # fmt: skip
    chart = {"repoURL": "charts.invalid", "chart": "web", "targetRevision": "v1.0.0", "helm": helm}
    sources = [chart, {"repoURL": URL, "ref": "git"}]
    app = resource("Application", sources=sources, destination={"namespace": "shop"})
    write({"app.yaml": app, "values.yaml": {"a": 1, "b": 1, "c": 1}})
    reading = read("app.yaml")
    assert values_of(reading) == {"a": 1, "b": 2, "c": "web,x", "d.e": "1", "replicas": 2}
    assert named(reading, "ConfigMap", "echo")["data"]["release"] == "shop/front"
    assert reading.options.deployer is Deployer.ARGO_CD
    assert warnings_of(reading).endswith(
        "were ignored: spec.sources[].helm.values; check their effect in a real cluster"
    )


@pytest.mark.parametrize(
    ("directory", "names"),
    [
        ({}, "ab"),
        ({"recurse": True, "exclude": "b.*"}, "ac"),
        ({"recurse": True, "include": "{b,*c}.yaml"}, "bc"),
    ],
)
def test_a_directory_has_the_files_that_its_patterns_choose(read, directory, names):
    write({f"web/{path}.yaml": resource("ConfigMap", path[-1]) for path in ("a", "b", "sub/c")})
    write({"app.yaml": application(path="web", directory=directory)})
    assert [o["metadata"]["name"] for o in read("app.yaml").source.objects] == list(names)


def test_an_application_overrides_its_kustomization(read):
    overrides = {"namePrefix": "new-", "images": ["web=hub:5000/web:2"], "patches": [THREE]}
    write({"app.yaml": application(path="web", kustomize=overrides), "web/all.yaml": Web().objects})
    write({"web/kustomization.yaml": {"namePrefix": "old-", "resources": ["all.yaml"]}})
    spec = named(read("app.yaml"), "Deployment", "new-web")["spec"]
    assert spec["replicas"] == 3
    assert spec["template"]["spec"]["containers"][0]["image"] == "hub:5000/web:2"


@pytest.mark.parametrize(
    ("document", "message"),
    [
        (application(path="absent"), "there is no folder absent"),
        (application(path="../charts/web"), "is outside the repository"),
        (application(path="x", repoURL="https://u:pw@git.invalid/other"), "of git.invalid/other,"),
        (application(chart="db"), "needs the chart db, which is not in"),
        (
            application(chart="web", helm={"valueFiles": "a"}),
            "valueFiles in body must be of type array",
        ),
        (application(chart="web", helm={"valueFiles": ["a"]}), "there is no values file"),
        (resource("Application"), "add spec.source.repoURL"),
        (resource("HelmRelease"), "failed rule: .*chartRef"),
        (helm_release(chartRef={"kind": "OCIRepository", "name": "x"}), "add its manifest"),
    ],
)
def test_a_mistake_in_an_application_is_named(read, document, message):
    write({"app.yaml": document})
    with pytest.raises(InvalidScenario, match=message):
        read("app.yaml")


@pytest.mark.slow
@pytest.mark.parametrize(
    "path",
    [
        "apps/web/ks.yaml",
        pytest.param("apps/web", marks=pytest.mark.nightly),
        pytest.param("apps/web/app", marks=pytest.mark.nightly),
        "apps/web/app/release.yaml",
    ],
)
def test_a_helm_release_gets_what_the_kustomizations_above_it_add(read, path):
    holders = [{"kind": "ConfigMap", "name": "settings"}, {"kind": "Secret", "name": "settings"}]
    change = [{"op": "add", "path": "/spec/postBuild", "value": {"substituteFrom": holders}}]
    patch = {"target": {"kind": "Kustomization"}, "patch": json.dumps(change)}
    generator = {
        "name": "values",
        "files": ["values.yaml"],
        "options": {"disableNameSuffixHash": True},
    }
    write({
        "cluster/apps.yaml": flux_kustomization("apps", "./apps", patches=[patch]),
        "cluster/settings.yaml": [
            resource("ConfigMap", "settings", data={"COUNT": "4"}),
            resource("Secret", "settings", stringData={"DOMAIN": CIPHERTEXT}),
            resource("OCIRepository", url="oci://charts.invalid/web", ref={"tag": "1.0.0"}),
        ],
        "apps/kustomization.yaml": {"resources": ["web/ks.yaml"]},
        "apps/web/ks.yaml": flux_kustomization("web", "./apps/web/app", targetNamespace="shop"),
        "apps/web/app/kustomization.yaml": {
            "resources": ["release.yaml"], "configMapGenerator": [generator],
        },
        "apps/web/app/values.yaml": {"replicas": 1, "host": "web.${DOMAIN}"},
        "apps/web/app/release.yaml": helm_release(
            chartRef={"kind": "OCIRepository", "name": "web"}, values={"replicas": "${COUNT}"},
            valuesFrom=[{"kind": "ConfigMap", "name": "values"}],
        ),
    })  # fmt: skip
    reading = read(path)
    assert values_of(reading)["replicas"] == 4
    assert values_of(reading)["host"].endswith(".example.com")
    assert named(reading, "ConfigMap", "echo")["data"]["release"] == "shop/web"
    assert "got placeholders: DOMAIN" in warnings_of(reading)


def test_each_rendering_of_a_helm_release_has_its_post_renderers_and_siblings(read):
    release = helm_release(
        targetNamespace="shop", postRenderers=[{"kustomize": {"patches": [THREE]}}], suspend=True,
        valuesFrom=[{"kind": "Secret", "name": "web", "valuesKey": "a", "targetPath": "token"}],
    )  # fmt: skip
    write({"web.yaml": [release, resource("Secret", data={"a": CIPHERTEXT}, sops={})]})
    first = read("web.yaml")
    assert "were ignored: spec.suspend" in warnings_of(first)
    options = attrs.evolve(first.options, overrides=[{"b": 1}])
    again = first._replace(source=read_source(first.source.chart, options))
    assert values_of(again).keys() == {"b", "replicas", "token"}
    assert named(again, "ConfigMap", "echo")["data"]["release"] == "shop/shop-web"
    assert named(again, "Deployment")["spec"]["replicas"] == 3
    assert "ENC[" not in str(named(again, "Secret"))


@pytest.mark.parametrize(
    ("text", "value"),
    [
        ("${N}", 3), ("a${N}", "a3"), ("${Q}${N}${Q}", "3"), ("$N $${N}", "$N ${N}"),
        ("${X:=${N}}", 3), ("${N:-4}", 3), ("a${X}", "a"), ("${D/./-}", "a-b.c"), ("${D:2:1}", "b"),
    ],
)  # fmt: skip
def test_variables_are_substituted_as_by_flux(text, value):
    assert Variables({"N": "3", "Q": '"', "D": "a.b.c"}).substituted({"a": text}) == {"a": value}


@given(st.text("${}:=A \n"))
def test_doubled_dollars_keep_any_text(text):
    assert Variables().substituted({"a": text.replace("$", "$$")}) == {"a": text}


def test_a_placeholder_has_the_type_of_its_field():
    fields = {"port": "${A_PORT}", "value": "${A_PORT}", "storage": "${B}"}
    port, value, storage = Variables(is_complete=False).substituted(fields).values()
    assert (port, storage) == (int(value), "1Gi")
    assert isinstance(value, str)


def test_a_repository_is_the_same_with_any_protocol():
    assert plain_url("ssh://git@git.invalid:22/Team/config/") == plain_url(URL)


def test_an_overlay_patches_the_charts_of_its_base(read):
    chart = {"name": "web", "version": "1.1.0", "valuesFile": "v.yaml", "valuesInline": {"b": 2}}
    write({"base/kustomization.yaml": {"helmCharts": [chart]}, "base/v.yaml": {"a": 1, "b": 1}})
    write({"prod/kustomization.yaml": {"resources": ["../base"], "patches": [THREE]}})
    write_chart("../charts/newer", "2.0.0")
    reading = read("prod")
    assert values_of(reading) == {"a": 1, "b": 2, "replicas": 2}
    assert named(reading, "Deployment")["spec"]["replicas"] == 3
    assert "version 1.0.0 of the chart web from --charts was used in place of 1.1.0" in warnings_of(
        reading
    )


@pytest.mark.slow
def test_a_kustomization_with_a_chart_in_its_folder_needs_no_option(read):
    write_chart("app/charts/web")
    write({"app/kustomization.yaml": {"helmCharts": [{"name": "web", "releaseName": "web"}]}})
    origins = read("app", charts=None).source.origins
    assert origins["Deployment", "", "web"].file == Path("app/charts/web/templates/web.yaml")


@pytest.fixture
def chart_repository(read, tmp_path, monkeypatch):
    """Package the chart, and serve it at a URL."""
    for name in ("HELM_CACHE_HOME", "HELM_CONFIG_HOME"):
        monkeypatch.setenv(name, str(tmp_path / "helm"))
    with tarfile.open("../charts/web-1.0.0.tgz", "w:gz") as archive:
        archive.add("../charts/web", "web")
    shutil.rmtree("../charts/web")
    subprocess.run(["helm", "repo", "index", "../charts"], check=True)
    handler = partial(SimpleHTTPRequestHandler, directory=tmp_path / "charts")
    with HTTPServer(("127.0.0.1", 0), handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


@pytest.mark.slow
def test_a_remote_chart_is_downloaded_and_has_its_manifest_as_origin(read, chart_repository):
    write(
        {
            "web.yaml": helm_release(),
            "r.yaml": resource("HelmRepository", "r", url=chart_repository),
        }
    )
    reading = read("web.yaml", charts=None)
    assert {reading.in_repository(o).file for o in reading.source.origins.values()} == {
        Path("web.yaml")
    }
    write({"app.yaml": application(chart="web", repoURL=chart_repository, targetRevision="2.x")})
    with pytest.raises(InvalidScenario, match=r"(?s)was not downloaded.*--charts"):
        read("app.yaml", charts=None)


@pytest.mark.parametrize(("charts", "version"), [(None, "1.x"), (Path("../charts"), "2.0.0")])
def test_an_umbrella_chart_gets_its_dependencies(read, chart_repository, charts, version):
    web = {"name": "web", "version": version, "repository": chart_repository, "alias": "front"}
    index = {"apiVersion": "v2", "name": "shop", "version": "1.0.0", "dependencies": [web]}
    write({"shop/Chart.yaml": index, "shop/values.yaml": {"front": {"replicas": 5}}})
    assert values_of(read("shop", charts=charts))["replicas"] == 5


def test_with_a_folder_of_charts_nothing_is_downloaded(read, chart_repository):
    write_chart("app/charts/web")
    write({"app/charts/web/values.schema.json": json.dumps({"$ref": f"{chart_repository}/absent"})})
    settings = {"helmCharts": [{"name": "web"}], "resources": [f"{chart_repository}/absent.yaml"]}
    write({"app/kustomization.yaml": settings})
    warnings = warnings_of(read("app"))
    assert "not validated against remote schemas" in warnings
    assert "a remote resource was left out" in warnings


@pytest.mark.slow
@pytest.mark.parametrize("path", ["set.yaml", "parent.yaml", "apps", "chart"])
def test_the_commands_that_a_root_suggests_work(read, path):
    children = [application(name, path=f"web/{name}") for name in "ab"]
    folders = [{"path": "web/*"}, {"path": "web/c", "exclude": True}]
    write({f"web/{name}/all.yaml": Web(name).objects for name in "abc"})
    write({
        "apps/all.yaml": children, "parent.yaml": application("parent", path="apps"),
        "chart/Chart.yaml": {"apiVersion": "v2", "name": "apps", "version": "1.0.0"},
        "chart/templates/all.yaml": children,
        "set.yaml": resource(
            "ApplicationSet", generators=[{"git": {"repoURL": URL, "directories": folders}}],
            template=application("{{ .path.basename }}", path="{{path}}"),
        ),
    })  # fmt: skip
    with pytest.raises(InvalidScenario, match="Check one of its applications") as refusal:
        read(path)
    for name, line in zip("ab", str(refusal.value).splitlines()[1:], strict=True):
        _, _, file, _, choice, *_ = shlex.split(line)
        assert named(read(file, choice), "Deployment", name)


def test_workloads_are_read_even_if_the_applications_beside_them_are_not(read):
    write({"web/all.yaml": [*Web().objects, application("a", path="x"), resource("HelmRelease")]})
    reading = read("web")
    assert named(reading, "Deployment")
    assert "kactors run web --release a" in warnings_of(reading)
    assert "HelmRelease web did not render" in warnings_of(reading)


@pytest.mark.slow
@pytest.mark.usefixtures("read")
def test_a_hook_of_a_helm_release_finds_the_objects_beside_that():
    container = {"name": "job", "image": "job:1", "envFrom": [{"secretRef": {"name": "web"}}]}
    pod = {"restartPolicy": "Never", "containers": [container]}
    job = Web("migrate").add("batch/v1", "Job", {"template": {"spec": pod}})
    job["metadata"]["annotations"] = {"helm.sh/hook": "pre-install"}
    write({"../charts/web/templates/job.yaml": job})
    write({"web.yaml": [helm_release(), resource("Secret", stringData={"a": "b"})]})
    assert run("web.yaml", "--event=rollout", "--no-fixes")[1]["findings"] == []


@pytest.mark.slow
@pytest.mark.usefixtures("read")
def test_the_fix_of_a_chart_is_a_value_and_that_of_a_sibling_a_patch():
    sibling = Web("api")
    sibling.service["selector"] = {"app": "apj"}
    write(
        {"web/release.yaml": helm_release(values={"replicas": 1}), "web/api.yaml": sibling.objects}
    )
    status, result = run("web", "--event=drain")
    files = {finding["cause"]: finding["file"] for finding in result["findings"]}
    assert files == {"too-few-replicas": "web/release.yaml", "service-selector": "web/api.yaml"}
    assert (status, result["values"]) == (1, {"replicas": 2})


@pytest.mark.usefixtures("read")
@pytest.mark.parametrize(
    "script", ["kill -KILL $$", "echo 'Error: Get \"/api\": context deadline exceeded' >&2; exit 1"]
)
def test_a_chart_whose_helm_does_not_finish_is_not_left_out(script, tmp_path, monkeypatch):
    write({"web/release.yaml": helm_release(), "web/api.yaml": Web("api").objects})
    fake_helm(tmp_path / "bin", monkeypatch, f"[ $1 = version ] && exit; {script}")
    status, result = run("web", "--event=drain", "--no-fixes")
    assert (status, result["inconclusive"]) == (
        3,
        (
            "no run finished, because a process has died or failed (the warning runs-lost "
            "says how): run the command again; if the process was killed by SIGKILL, free "
            "some memory first"
        ),
    )
    assert "`helm template` did not render" in result["warnings"][0]


@pytest.mark.usefixtures("read")
def test_an_application_is_upgraded_from_its_old_version():
    write({"web/all.yaml": Web().objects, "web/kustomization.yaml": {"resources": ["all.yaml"]}})
    new = application(path="web", kustomize={"commonLabels": {"team": "a"}})
    write({"old.yaml": application(path="web"), "new.yaml": new})
    _, result = run("new.yaml", "--from=old.yaml", "--event=helm-upgrade", "--no-fixes")
    assert "immutable-field" in {finding["cause"] for finding in result["findings"]}


@pytest.mark.parametrize(
    "parent",
    [
        application(path="web", kustomize={"images": ["web=hub/web:2"]}),
        flux_kustomization("web", "web", images=[{"name": "web", "newTag": "2"}]),
    ],
)
def test_an_image_replaces_the_entry_of_its_name_in_the_kustomization(read, parent):
    images = [{"name": "web", "newName": "hub/web", "digest": "sha256:0"}]
    write({"web/kustomization.yaml": {"resources": ["all.yaml"], "images": images}})
    write({"app.yaml": parent, "web/all.yaml": Web().objects})
    pod = named(read("app.yaml"), "Deployment")["spec"]["template"]["spec"]
    assert pod["containers"][0]["image"] == "hub/web:2"


def test_flux_may_ignore_missing_components(read):
    parent = flux_kustomization("web", "web", components=["../x"], ignoreMissingComponents=True)
    write({"ks.yaml": parent, "web/all.yaml": Web().objects})
    assert named(read("ks.yaml"), "Deployment")


def test_a_remote_patch_is_refused_with_a_folder_of_charts(read, chart_repository):
    write({"web/kustomization.yaml": {"patches": [{"path": f"{chart_repository}/a?token=x"}]}})
    with pytest.raises(InvalidScenario, match=r"needs 127\.0\.0\.1/a, .*leave out --charts"):
        read("web")


@pytest.mark.slow
@pytest.mark.usefixtures("read")
def test_a_finding_in_a_missing_dependency_points_to_the_chart_that_needs_it():
    web = {"name": "web", "version": "1.0.0"}
    index = {"apiVersion": "v2", "name": "shop", "version": "1.0.0", "dependencies": [web]}
    write({"shop/Chart.yaml": index, "shop/values.yaml": {"web": {"replicas": 1}}})
    _, result = run("shop", "--event=drain")
    assert result["values"] == {"web": {"replicas": 2}}
    assert {finding["file"] for finding in result["findings"]} == {"shop/Chart.yaml"}


def test_an_error_of_helm_does_not_quote_the_secret_with_the_values(read):
    write({
        "../charts/web/templates/check.yaml": "{{ fail .Values.account }}",
        "secret.yaml": resource("Secret", stringData={"values.yaml": "account: hunter2hunter2"}),
        "web.yaml": helm_release(valuesFrom=[{"kind": "Secret", "name": "web"}]),
    })  # fmt: skip
    with pytest.raises(InvalidScenario, match="<redacted"):
        read("web.yaml")


def test_an_optional_values_file_may_be_missing_in_a_fork(read):
    helm = {
        "valueFiles": ["$git/web/absent.yaml", "$git/web/a.yaml"],
        "ignoreMissingValueFiles": True,
    }
    sources = [{"repoURL": URL, "chart": "web", "helm": helm}, {"repoURL": f"{URL}2", "ref": "git"}]
    write({"app.yaml": resource("Application", sources=sources), "web/a.yaml": {"replicas": 5}})
    assert values_of(read("app.yaml")) == {"replicas": 5}


def test_inline_values_reach_the_chart_unchanged(read):
    values = {"replicas": 2, "y": ["on", "n", "1e3", "0o17", "1_0", "2020-01-01", "a\x7f\n", 0.5]}
    write({"web.yaml": json.dumps(helm_release(values=values))})
    assert values_of(read("web.yaml")) == values


@pytest.mark.slow
@pytest.mark.usefixtures("read")
def test_the_command_takes_the_effects_of_custom_resources_from_a_file():
    web = Web()
    web.add("example.com/v1", "Database", {}, "db")
    web.container["env"] = [
        {"name": "A", "valueFrom": {"secretKeyRef": {"name": "db", "key": "a"}}}
    ]
    entry = {
        "group": "example.com",
        "kind": "Database",
        "produces": [{"kind": "Secret", "keys": "b"}],
    }
    write({"web.yaml": web.objects, "kinds.yaml": [[entry]]})
    check = partial(run, "web.yaml", "--event=rollout", "--no-fixes")
    assert check()[1]["findings"] == []
    assert check("--custom-resources=kinds.yaml")[1]["findings"][0]["cause"] == "container-config"


def test_the_variables_of_argo_cd_get_valid_values(read):
    texts = {"tag": "${ARGOCD_APP_REVISION}", "text": "$$ARGOCD_APP_NAME$UNSET"}
    parameters = [{"name": name, "value": text} for name, text in texts.items()]
    write({"app.yaml": application(chart="web", helm={"parameters": parameters})})
    reading = read("app.yaml")
    assert values_of(reading)["tag"].startswith("placeholder-")
    assert values_of(reading)["text"] == "$ARGOCD_APP_NAME"
    assert "ARGOCD_APP_REVISION" in warnings_of(reading)


def test_argo_cd_replaces_variables_in_the_labels_and_images_of_kustomize(read):
    overrides = {"commonLabels": {"a": "$ARGOCD_APP_NAME"}, "images": ["web:$ARGOCD_APP_NAMESPACE"]}
    write({"web/all.yaml": Web().objects, "web/kustomization.yaml": {"resources": ["all.yaml"]}})
    write({"app.yaml": application(path="web", kustomize=overrides)})
    pod = named(read("app.yaml"), "Deployment")["spec"]["template"]
    assert pod["metadata"]["labels"]["a"] == "web"
    assert pod["spec"]["containers"][0]["image"] == "web:shop"


@pytest.mark.parametrize(
    ("directory", "names"), [({"include": "b.yaml"}, "b"), ({"recurse": True}, "ab")]
)
def test_a_source_with_a_directory_ignores_the_kustomization_in_it(read, directory, names):
    write({f"web/{name}.yaml": resource("ConfigMap", name) for name in "ab"})
    write({"web/kustomization.yaml": {"resources": ["a.yaml"]}})
    write({"app.yaml": application(path="web", directory=directory)})
    assert [obj["metadata"]["name"] for obj in read("app.yaml").source.objects] == list(names)


@pytest.mark.slow
@pytest.mark.usefixtures("read")
def test_the_last_source_with_an_object_wins():
    wrong = Web()
    wrong.service["selector"] = {"app": "other"}
    sources = [{"repoURL": URL, "path": path} for path in "ab"]
    write({"a/all.yaml": wrong.objects, "b/all.yaml": Web().objects})
    write({"app.yaml": resource("Application", sources=sources)})
    assert run("app.yaml", "--event=rollout", "--no-fixes")[1]["findings"] == []


def test_inline_values_win_over_a_target_path_only_at_the_top_level(read):
    references = [{"kind": "ConfigMap", "name": "web", "targetPath": p} for p in ("a", "b.c")]
    release = helm_release(valuesFrom=references, values={"a": 1, "b": {"c": 1}})
    write({"web.yaml": [release, resource("ConfigMap", data={"values.yaml": "3"})]})
    assert values_of(read("web.yaml")) == {"a": 1, "b": {"c": 3}, "replicas": 2}


@pytest.mark.slow
def test_a_later_file_of_values_wins_over_a_target_path(read):
    holder = {"kind": "ConfigMap", "name": "web"}
    targets = [holder | {"valuesKey": "number", "targetPath": path} for path in "ab"]
    data = {"number": "3", "values.yaml": "a: 1"}
    release = helm_release(valuesFrom=[*targets, holder])
    write({"web.yaml": [release, resource("ConfigMap", data=data)]})
    assert values_of(read("web.yaml")) == {"a": 1, "b": 3, "replicas": 2}


@pytest.mark.slow
def test_a_pattern_does_not_repeat_a_values_file_that_is_listed(read):
    write_chart("web")
    helm = {"valueFiles": ["values.yaml", "values*.yaml"]}
    write({"app.yaml": application(path="web", helm=helm), "web/values-a.yaml": {"replicas": 7}})
    assert values_of(read("app.yaml")) == {"replicas": 7}


def matrix(*generators):
    return {"matrix": {"generators": list(generators)}}


def elements(**parameters):
    return {"list": {"elements": [parameters]}}


def git_files(path):
    return {"git": {"files": [{"path": path}]}}


@pytest.mark.parametrize(
    "generator",
    [
        matrix(elements(stage="prod"), git_files("{{stage}}/one.json")),
        matrix(elements(values={"app": "a"}), elements(values={"app": "b"})),
        git_files("prod/one.json"),
        git_files("prod/list.json"),
    ],
)
def test_an_application_set_generates_as_argo_cd_does(read, generator):
    template = application("web", path="{{values.app}}")
    write({
        "set.yaml": resource("ApplicationSet", generators=[generator], template=template),
        "prod/one.json": '{"values": {"app": "a"}}', "prod/list.json": '[{"values": {"app": "a"}}]',
        "a/all.yaml": resource("ConfigMap", "a"),
    })  # fmt: skip
    assert named(read("set.yaml"), "ConfigMap", "a")


def test_no_pattern_of_directories_leads_through_several_folders(read):
    generators = [{"git": {"directories": [{"path": "apps/**"}]}}]
    template = application("{{path.basename}}", path="{{path}}")
    write({"set.yaml": resource("ApplicationSet", generators=generators, template=template)})
    write({f"apps/{name}/all.yaml": resource("ConfigMap") for name in ("web", "web/old")})
    assert named(read("set.yaml"), "ConfigMap")


@pytest.mark.slow
@pytest.mark.usefixtures("read")
@pytest.mark.parametrize(
    "document",
    [
        application(chart="web", helm={"parameters": [{"name": "db.url", "value": "old"}]}),
        helm_release(valuesFrom=[{"kind": "Secret", "name": "absent", "targetPath": "db.url"}]),
    ],
)
def test_the_values_of_the_command_win_over_those_of_the_application(document, tmp_path):
    write({"app.yaml": document, "better.yaml": {"db": {"url": "new"}}})
    options = ChartOptions(values=["better.yaml"])
    reading = read_release(Path("app.yaml"), options, "", Path("../charts"), lambda: tmp_path)
    assert values_of(reading)["db"] == {"url": "new"}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("lock", "version", "is_stale"),
    [
        ("1.0.0", "1.x", False),
        ("1.0.0", "2.0.0", True),
        ("1.0.0+up1", "1.x", False),
        ("1.0.0-rc.1", ">=0.0.0-0", False),
        ("1.0.0-rc.1", "1.0.0-rc.2", True),
        ("1.0.0-rc.1", "1.0.0", True),
    ],
)
def test_a_locked_version_that_the_chart_does_not_allow_is_a_warning(read, lock, version, is_stale):
    index = {"apiVersion": "v2", "name": "shop", "version": "1.0.0"}
    write({
        "shop/Chart.yaml": index | {"dependencies": [{"name": "web", "version": version}]},
        "shop/Chart.lock": {"dependencies": [{"name": "web", "version": lock}]},
    })  # fmt: skip
    assert ("as the lock file of shop" in warnings_of(read("shop"))) == is_stale


@pytest.mark.slow
def test_each_transformer_in_a_file_finds_its_patch(read):
    head = {"apiVersion": "builtin", "kind": "PatchTransformer", "target": THREE["target"]}
    write({
        "web/both.yaml": [head | {"metadata": {"name": n}, "path": f"{n}.yaml"} for n in "ab"],
        "web/a.yaml": THREE["patch"], "web/b.yaml": THREE["patch"], "web/all.yaml": Web().objects,
        "web/kustomization.yaml": {"resources": ["all.yaml"], "transformers": ["both.yaml"]},
    })  # fmt: skip
    assert named(read("web"), "Deployment")["spec"]["replicas"] == 3


def test_a_generator_without_applications_is_reported(read):
    write({"set.yaml": resource("ApplicationSet", generators=[git_files("absent/*.json")])})
    assert "generator 1 of ApplicationSet web yields nothing" in warnings_of(read("set.yaml"))


@pytest.mark.parametrize(
    ("text", "is_noted"),
    [("${a.b}", True), ("${1}", True), ("${N-1}", True), ("$${a.b}", False), ("${N:=1}", False)],
)
def test_an_expression_that_is_no_variable_is_a_warning(text, is_noted):
    variables = Variables({"N": "3"})
    variables.substituted(resource("ConfigMap", data={"a": text}))
    assert list(variables.notes.values()) == [["ConfigMap web"]] * is_noted


def test_a_file_that_flux_cannot_decode_is_reported(read):
    write({"ks.yaml": flux_kustomization("web", "web"), "web/all.yaml": Web().objects})
    write({"web/values.yaml": {"a": 1}, "web/data.json": "{}"})
    assert warnings_of(read("ks.yaml")).endswith(
        "no manifests: web/values.yaml; move them, or list the manifests in a kustomization.yaml"
    )


@pytest.mark.slow
def test_a_chart_finds_the_crds_and_namespaces_beside_its_helm_release(read):
    namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "jobs"}}
    thing = {"apiVersion": "example.com/v1", "kind": "Thing", "metadata": {"name": "a"}}
    hook = resource("ConfigMap", "hook")
    hook["metadata"] |= {"namespace": "jobs", "annotations": {"helm.sh/hook": "pre-install"}}
    write({"../charts/web/templates/more.yaml": [thing, hook]})
    write({"web.yaml": [helm_release(), DEFINITION, namespace]})
    source, options, *_ = read("web.yaml")
    lifecycle = read_lifecycle(source.chart, options, source, None)
    assert (lifecycle.refusals, lifecycle.diagnoses) == ([], [])


@pytest.mark.slow
def test_flux_adopts_a_crd_that_becomes_a_template(read):
    write_chart("../old/web")
    write({"../old/web/crds/a.yaml": DEFINITION, "../charts/web/templates/a.yaml": DEFINITION})
    write({"web.yaml": helm_release()})
    old, new = read("web.yaml", charts=Path("../old")), read("web.yaml")
    assert read_lifecycle(new.source.chart, new.options, new.source, old.source).diagnoses == []


@pytest.mark.slow
@pytest.mark.parametrize(
    ("policy", "old_version", "is_refused"),
    [
        ("Skip", "", True), ("Create", "", False), ("Create", "v0", True),
        ("CreateReplace", "v0", False),
    ],
)  # fmt: skip
def test_flux_upgrades_the_folder_crds_by_its_policy(read, policy, old_version, is_refused):
    write_chart("../old/web")
    if old_version:
        spec = DEFINITION["spec"] | {"versions": [{"name": old_version}]}
        write({"../old/web/crds/a.yaml": DEFINITION | {"spec": spec}})
    thing = {"apiVersion": "example.com/v1", "kind": "Thing", "metadata": {"name": "a"}}
    write({"../charts/web/crds/a.yaml": DEFINITION, "../charts/web/templates/a.yaml": thing})
    write({"web.yaml": helm_release(upgrade={"crds": policy})})
    old, new = read("web.yaml", charts=Path("../old")), read("web.yaml")
    lifecycle = read_lifecycle(new.source.chart, new.options, new.source, old.source)
    assert len(lifecycle.diagnoses) == is_refused


@pytest.mark.slow
@pytest.mark.usefixtures("read")
@small_cluster()
def test_flux_adopts_a_hook_that_becomes_an_ordinary_object():
    write_chart("../charts/web-0.9.0", "0.9.0")
    hook = resource("ConfigMap", "settings")
    hook["metadata"]["annotations"] = {"helm.sh/hook": "pre-install"}
    old = helm_release()
    old["spec"]["chart"]["spec"]["version"] = "0.9.0"
    write({
        "../charts/web-0.9.0/templates/a.yaml": hook, "old/web.yaml": old,
        "../charts/web/templates/a.yaml": resource("ConfigMap", "settings"),
        "new/web.yaml": helm_release(),
    })  # fmt: skip
    _, result = run("new/web.yaml", "--from=old/web.yaml", "--event=helm-upgrade", "--no-fixes")
    assert result["findings"] == []
    assert "helm-upgrade" in result["workloads"][0]["events"]
