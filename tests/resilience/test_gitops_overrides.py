"""The files ``.argocd-source*.yaml`` override the source of an Application, as in Argo CD."""

from pathlib import Path

import pytest

from kactors.resilience.inputs.gitops.flux import Flux
from kactors.resilience.inputs.gitops.repository import Repository
from kactors.resilience.inputs.gitops.workspace import Workspace, manifests_of
from kactors.resilience.repository.input_files import files_of_deployer
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.manifest_files import read_source
from kactors.scenario.manifest_rendering import ChartOptions
from tests.resilience.checkouts import (
    URL,
    application,
    named,
    resource,
    run,
    values_of,
    warnings_of,
    write,
    write_chart,
)
from tests.resilience.releases import Web

SHARED, OWN = "web/.argocd-source.yaml", "web/.argocd-source-web.yaml"
CHECK = ("app.yaml", "--fail-on=mistake", "--event=rollout", "--no-fixes")


def values(**pairs):
    return {"helm": {"valuesObject": pairs}}


def test_the_file_of_an_application_wins_over_the_shared_one(read):
    write_chart("web")
    write({
        "app.yaml": application(path="web", **values(a=1, b=1, c=1)),
        SHARED: values(b=2, c=2),
        OWN: values(c=3),
        "web/.argocd-source-other.yaml": values(a=4),
    })  # fmt: skip
    reading = read("app.yaml")
    assert values_of(reading) == {"a": 1, "b": 2, "c": 3, "replicas": 2}
    assert not warnings_of(reading)


def test_the_parameters_of_image_updater_replace_those_of_the_application(read):
    write_chart("web")
    write({
        "app.yaml": application(path="web", helm={"parameters": [{"name": "a", "value": "1"}]}),
        OWN: {"helm": {"parameters": [{"name": "tag", "value": "7", "forcestring": True}]}},
    })  # fmt: skip
    reading = read("app.yaml")
    assert (values_of(reading), warnings_of(reading)) == ({"replicas": 2, "tag": "7"}, "")


def test_null_removes_a_value_but_no_field(read):
    write_chart("web")
    write({
        "app.yaml": application(path="web", helm={"releaseName": "x", "valuesObject": {"a": 1}}),
        OWN: {"helm": {"releaseName": None, "valuesObject": {"a": None}}},
    })  # fmt: skip
    reading = read("app.yaml")
    assert (values_of(reading), reading.options.release) == ({"replicas": 2}, "x")


def test_a_file_with_the_namespace_replaces_the_one_without(read):
    write_chart("web")
    write({
        "app.yaml": application(path="web") | {"metadata": {"name": "web", "namespace": "team"}},
        OWN: values(a=1),
        "web/.argocd-source-team_web.yaml": values(b=2),
    })  # fmt: skip
    assert values_of(read("app.yaml")) == {"b": 2, "replicas": 2}


def test_each_source_has_its_own_overrides_and_keeps_its_path(read):
    sources = [{"repoURL": URL, "path": path} for path in ("web", "plain")]
    write({
        "app.yaml": resource("Application", sources=sources, destination={"namespace": "shop"}),
        "web/all.yaml": Web().objects,
        "web/kustomization.yaml": {"resources": ["all.yaml"]},
        OWN: {"path": "other", "kustomize": {"replicas": [{"name": "web", "count": 5}]}},
        "plain/below/map.yaml": resource("ConfigMap", "below"),
        "plain/.argocd-source.yaml": {"directory": {"recurse": True}},
    })  # fmt: skip
    reading = read("app.yaml")
    assert named(reading, "Deployment")["spec"]["replicas"] == 5
    assert named(reading, "ConfigMap", "below")
    assert not warnings_of(reading)


def test_a_warning_names_an_unknown_field(read):
    write_chart("web")
    write({"app.yaml": application(path="web"), OWN: {"helm": {"parameter": ["a"]}}})
    assert "helm.parameter" in warnings_of(read("app.yaml"))


@pytest.mark.parametrize(
    "text", ["helm: [", "- helm", "helm: 1", "helm: {parameters: [{name: a, value: 1}]}"]
)
def test_an_error_names_a_malformed_file(read, text):
    write_chart("web")
    write({"app.yaml": application(path="web"), OWN: text})
    with pytest.raises(InvalidScenario, match=OWN):
        read("app.yaml")


@pytest.mark.usefixtures("read")
def test_the_overrides_and_the_files_that_they_name_are_inputs(tmp_path):
    write({
        "app.yaml": application(path="web", directory={"include": "all.yaml"}),
        "web/all.yaml": Web().objects,
        "web/more.yaml": resource("ConfigMap"),
        SHARED: {"directory": {"include": "more.yaml"}},
        OWN: "helm: [",
    })  # fmt: skip
    flux = Flux(Workspace(Repository(Path()), tmp_path, None, ChartOptions()))
    (deployer,) = manifests_of(read_source(Path("app.yaml")))
    assert files_of_deployer(flux, deployer) == {*map(Path, (SHARED, OWN, "web/more.yaml"))}


@pytest.mark.slow
@pytest.mark.usefixtures("read")
@pytest.mark.parametrize("file", ["plain/job.yaml", "web/templates/job.yaml"])
@pytest.mark.parametrize(
    "policy",
    [
        pytest.param({}, marks=pytest.mark.nightly),
        {"argocd.argoproj.io/hook-delete-policy": "HookSucceeded"},
    ],
)
def test_a_hook_needs_only_a_prefix_for_its_name(file, policy):
    annotations = {"argocd.argoproj.io/hook": "PreSync"} | policy
    pod = {"restartPolicy": "Never", "containers": [{"name": "migrate", "image": "migrate:1"}]}
    job = {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"generateName": "migrate-", "annotations": annotations},
        "spec": {"template": {"spec": pod}},
    }
    write_chart("web")
    write({"plain/web.yaml": Web().objects, file: job})
    write({"app.yaml": application(path=file.partition("/")[0])})
    assert run(*CHECK)[0] == 0
