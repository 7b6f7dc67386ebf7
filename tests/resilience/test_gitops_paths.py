"""Each path to an application of Argo CD or Flux leads to the objects that are deployed."""

import shlex
from pathlib import Path

import pytest
from click.testing import CliRunner

from kactors.cli.main import main
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.manifest_files import read_source
from tests.resilience.checkouts import (
    application,
    flux_kustomization,
    helm_release,
    named,
    resource,
    run,
    values_of,
    warnings_of,
    write,
)
from tests.resilience.releases import Web


@pytest.mark.parametrize("path", ["apps/web", "apps/web/release.yaml"])
def test_a_folder_without_a_kustomization_gets_the_settings_of_flux(read, path):
    settings = {"targetNamespace": "shop", "postBuild": {"substitute": {"COUNT": "4"}}}
    write({
        "cluster.yaml": flux_kustomization("apps", "apps", **settings),
        "apps/web/release.yaml": helm_release(values={"replicas": "${COUNT:=1}"}),
        "apps/db/release.yaml": helm_release("db"),
    })  # fmt: skip
    reading = read(path)
    assert (reading.namespace, values_of(reading)) == ("shop", {"replicas": 4})


@pytest.mark.parametrize("index", ["resources: [api.yaml] # web.yaml", "resources: [old-web.yaml]"])
def test_a_helm_release_that_its_kustomization_omits_is_read_alone(read, index):
    write(dict.fromkeys(("api.yaml", "old-web.yaml"), Web("api").objects))
    write({"web.yaml": helm_release(), "kustomization.yaml": index})
    assert named(read("web.yaml"), "Deployment")


def test_a_named_helm_release_must_render_even_with_workloads_beside_it(read):
    write({"web.yaml": resource("HelmRelease"), "api.yaml": Web("api").objects})
    write({"kustomization.yaml": {"resources": ["./web.yaml", "api.yaml"]}})
    with pytest.raises(InvalidScenario, match=r"failed rule: .*chartRef"):
        read("web.yaml")


def test_the_choice_of_one_of_several_clusters_is_reported(read):
    write({f"{name}.yaml": flux_kustomization(name, "apps") for name in ("dev", "prod")})
    write({"apps/ks.yaml": flux_kustomization("web", "web"), "web/release.yaml": helm_release()})
    assert "as Kustomization web of dev.yaml deploys it" in warnings_of(read("web"))


def test_two_versions_of_a_helm_release_are_not_taken_for_one(read):
    write({f"web/{name}.yaml": helm_release() for name in ("dev", "prod")})
    with pytest.raises(InvalidScenario, match=r"(?s)run web/dev\.yaml.*run web/prod\.yaml"):
        read("web")


def test_a_name_chooses_an_application_anywhere_below_a_root(read):
    write({f"apps/{name}.yaml": application(name, chart="web") for name in "ab"})
    write({"apps/kustomization.yaml": {"resources": ["a.yaml", "b.yaml"]}})
    assert read(".", "b").options.release == "b"


@pytest.mark.slow
@pytest.mark.usefixtures("read")
def test_the_commands_for_an_app_of_apps_keep_its_values():
    write({
        "apps/Chart.yaml": {"apiVersion": "v2", "name": "apps", "version": "1.0.0"},
        "apps/templates/all.yaml": [application(n, path="{{ .Values.stage }}") for n in "ab"],
        "prod/all.yaml": Web().objects, "prod.yaml": {"stage": "prod"},
    })  # fmt: skip
    output = CliRunner().invoke(main, ["run", "apps", "-f", "prod.yaml"]).output
    assert run(*shlex.split(output.splitlines()[1])[2:], "--event=rollout", "--no-fixes")[0] == 0


def test_an_application_set_for_clusters_names_the_remedy(read):
    template = application("{{name}}", path="web")
    write(
        {"set.yaml": resource("ApplicationSet", generators=[{"clusters": {}}], template=template)}
    )
    assert "argocd appset generate" in warnings_of(read("set.yaml"))


def test_an_application_set_may_deploy_itself(read):
    generators, template = [{"list": {"elements": [{}]}}], application(path="apps")
    write({"apps/set.yaml": resource("ApplicationSet", generators=generators, template=template)})
    assert named(read("apps/set.yaml"), "ApplicationSet")


def test_shell_variables_change_nothing_in_a_repository_without_flux(read):
    write({"web/all.yaml": [*Web().objects, resource("ConfigMap", data={"a": "${HOME}"})]})
    write({"web/kustomization.yaml": {"resources": ["all.yaml"]}})
    assert read("web", charts=None).source == read_source(Path("web"))


@pytest.mark.slow
@pytest.mark.parametrize("path", ["k8s/web/ks.yaml", "k8s/web/app"])
def test_an_artifact_may_be_made_of_a_folder_of_the_repository(read, path):
    parent = flux_kustomization("web", "./web/app", targetNamespace="shop")
    parent["spec"]["sourceRef"]["kind"] = "OCIRepository"
    write({"k8s/web/ks.yaml": parent, "k8s/web/app/release.yaml": helm_release()})
    reading = read(path)
    assert reading.namespace == "shop"
    assert "k8s was taken for the artifact" in warnings_of(reading)


@pytest.mark.parametrize(
    "files",
    [
        {"web/release.yaml": resource("HelmRelease")},
        {"web/set.yaml": resource("ApplicationSet", generators="git")},
        {"ks.yaml": flux_kustomization("web", "web", components=["absent"])},
    ],
)
def test_workloads_stay_valid_if_an_application_around_them_fails(read, files):
    web = Web()
    web.container["env"] = [{"name": "PORT", "value": "${PORT:-8080}"}]
    write({"web/all.yaml": web.objects, **files})
    reading = read("web")
    (container,) = named(reading, "Deployment")["spec"]["template"]["spec"]["containers"]
    assert isinstance(container["env"][0]["value"], str)
    assert "was left out" in warnings_of(reading)


@pytest.mark.slow
@pytest.mark.parametrize("prefix", ["", "new-"])
def test_a_file_stands_only_for_its_own_helm_release(read, prefix):
    write({
        "web.yaml": [resource("HelmRepository", "db"), helm_release()],
        "db.yaml": helm_release("db"),
        "kustomization.yaml": {"namePrefix": prefix, "resources": ["web.yaml", "db.yaml"]},
    })  # fmt: skip
    assert read("web.yaml").options.release == f"{prefix}web"


@pytest.mark.slow
@pytest.mark.parametrize(("path", "is_left_out"), [("apps", False), ("api", True)])
def test_a_helm_release_that_its_namesake_does_not_deploy_is_a_warning(read, path, is_left_out):
    write({"apps/all.yaml": [helm_release(), flux_kustomization("web", path)]})
    write({"api/api.yaml": Web("api").objects})
    assert ("were left out: HelmRelease web" in warnings_of(read("apps"))) == is_left_out


@pytest.mark.slow
@pytest.mark.usefixtures("read")
def test_another_name_than_that_of_the_only_application_is_refused():
    write({"app.yaml": application(chart="web")})
    result = CliRunner().invoke(main, ["run", "app.yaml", "--release=shop", "--charts=../charts"])
    assert "app.yaml has no application shop" in result.output
