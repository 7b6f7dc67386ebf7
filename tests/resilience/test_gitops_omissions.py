"""An application does not pass in silence without its overlays or the objects that it needs."""

import pytest

from kactors.resilience.inputs.gitops.chart_sources import is_in_range
from kactors.resilience.inputs.gitops.variables import Variables
from kactors.scenario.errors import InvalidScenario
from tests.resilience.checkouts import (
    application,
    flux_kustomization,
    helm_release,
    resource,
    run,
    values_of,
    warnings_of,
    write,
    write_chart,
)
from tests.resilience.releases import Web

OVERLAY = {"resources": ["../../base"], "patches": [{"path": "../../patch.yaml"}]}
STAGES = {
    "base/web.yaml": [helm_release()],
    "base/source.yaml": resource("HelmRepository", "r"),
    "base/kustomization.yaml": {"resources": ["web.yaml", "source.yaml"]},
    "patch.yaml": resource("HelmRelease", values={"replicas": 5}),
    "apps/dev/kustomization.yaml": OVERLAY,
    "apps/prod/kustomization.yaml": OVERLAY,
}


@pytest.mark.slow
@pytest.mark.reports("overlay-not-applied")
def test_a_base_without_its_overlays_is_inconclusive(read):
    write(STAGES)
    status, result = run("base/web.yaml", "--fail-on=mistake", "--event=rollout", "--no-fixes")
    assert status not in {0, 1}
    assert "apps/prod. Check it as it is deployed, such as with `kactors run apps/" in str(result)
    assert not warnings_of(read("apps/dev", "web"))


def test_a_patch_leads_to_its_overlays(read):
    write(STAGES)
    with pytest.raises(InvalidScenario, match=r"(?s)only a patch.*run apps/prod --release web"):
        read("patch.yaml")


@pytest.mark.slow
def test_the_folder_of_a_cluster_sets_the_variables_in_paths(read):
    own = resource("Kustomization", "top", path="cluster", postBuild={"substitute": {"S": "prod"}})
    write(STAGES | {
        "cluster/all.yaml": [flux_kustomization("top", "x"), flux_kustomization("a", "apps/${S}")],
        "cluster/ks.yaml": own,
        "cluster/kustomization.yaml": {"resources": ["all.yaml"], "patches": [{"path": "ks.yaml"}]},
        "defaults.yaml": flux_kustomization("defaults", ""),
        "other/kustomization.yaml": {"patches": [{"path": "../defaults.yaml"}]},
    })  # fmt: skip
    for reading in (read("apps/prod"), read("cluster", "a/web")):
        assert (values_of(reading), warnings_of(reading)) == ({"replicas": 5}, "")


def test_a_missing_source_is_a_warning_and_a_misspelt_one_an_error(read):
    release = helm_release()
    release["spec"]["chart"]["spec"]["sourceRef"]["name"] = "stablee"
    write({"web.yaml": release})
    assert "HelmRepository stablee, which the repository lacks" in warnings_of(read("web.yaml"))
    write({"source.yaml": resource("HelmRepository", "stable")})
    with pytest.raises(InvalidScenario, match=r"source\.yaml has stable:"):
        read("web.yaml")


@pytest.mark.slow
def test_only_optional_values_may_miss_their_hash_suffix(read):
    reference = {"kind": "ConfigMap", "name": "values"}
    index = {"resources": ["web.yaml"], "configMapGenerator": [{"name": "values"}]}
    write({"kustomization.yaml": index, "web.yaml": helm_release(valuesFrom=[reference])})
    with pytest.raises(InvalidScenario, match=r"has values-\w+: set disableNameSuffixHash"):
        read("web.yaml")
    write({"web.yaml": helm_release(valuesFrom=[reference | {"optional": True}])})
    assert "values, which the repository lacks" in warnings_of(read("web.yaml"))


def test_a_secret_of_an_operator_is_not_taken_for_a_misspelt_one(read):
    write({"web.yaml": helm_release(valuesFrom=[{"kind": "Secret", "name": "values-1"}])})
    write({"all.yaml": [resource("SealedSecret", "values-1"), resource("Secret", "values-2")]})
    assert "values-1, which the repository lacks" in warnings_of(read("web.yaml"))


@pytest.mark.slow
@pytest.mark.parametrize("path", [".", "base"])
def test_a_patch_may_miss_its_target_only_if_that_may_be_remote(read, path):
    index = {"resources": ["web.yaml"], "patches": [{"path": "patch.yaml"}]}
    write({"base/web.yaml": Web().objects, "base/patch.yaml": Web("agent").objects})
    write({"base/kustomization.yaml": index, "kustomization.yaml": {"resources": ["base"]}})
    with pytest.raises(InvalidScenario, match="no matches"):
        read(path)
    index["resources"].append("https://git.invalid/agent.yaml")
    write({"base/kustomization.yaml": index})
    reading = read(path)
    assert {obj["metadata"]["name"] for obj in reading.source.objects} == {"web"}
    assert "Deployment agent may be remote" in warnings_of(reading)


@pytest.mark.slow
@pytest.mark.usefixtures("read")
@pytest.mark.parametrize(("path", "suffix"), [("all.yaml", " --release b"), ("../charts/web", "")])
def test_a_result_names_the_chosen_application(path, suffix):
    write({"all.yaml": [application(name, chart="web") for name in "ab"]})
    assert run(path, "--release=b", "--event=rollout", "--no-fixes")[1]["release"] == path + suffix


def test_a_range_takes_its_newest_version_without_a_warning(read):
    write_chart("../charts/newer", "2.0.0")
    write({"app.yaml": application(chart="web", targetRevision=">=1.0.0")})
    reading = read("app.yaml")
    assert (reading.source.chart.name, warnings_of(reading)) == ("newer", "")


def test_a_version_is_only_in_the_ranges_that_contain_it():
    inside = ["*", "1.x", "~1.2.1", "^1.0.0", ">= 1.0.0-0, <2", "<=1.2", "3.x || 1.2.*"]
    outside = ["", "main", "1.2.4", "1.2.3-rc.1", "~1.1", "^0.2", ">1.2", ">=1 <1.2.3"]
    assert [text for text in inside + outside if is_in_range("1.2.3", text)] == inside


def test_variables_in_the_descriptions_of_a_crd_cause_no_warning():
    variables = Variables()
    variables.substituted(resource("CustomResourceDefinition", description="${var}"))
    assert not variables.notes


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "other", "namespace"),
    [
        ("team-a-charts", "team-b-charts", "shop"),
        ("registry1", "registry2", "shop"),
        ("prometheus-community", "prometheus-community-oci", "shop"),
        ("team-chart", "team-charts", "bank"),
    ],
)
def test_a_source_of_another_repository_may_resemble_a_local_one(read, name, other, namespace):
    release, source = helm_release(), resource("HelmRepository", other)
    release["spec"]["chart"]["spec"]["sourceRef"] |= {"name": name, "namespace": "shop"}
    source["metadata"]["namespace"] = namespace
    write({"web.yaml": release, "source.yaml": source})
    assert f"{name}, which the repository lacks" in warnings_of(read("web.yaml"))


@pytest.mark.slow
def test_a_patch_that_only_mentions_a_helm_release_is_not_its_overlay(read):
    write(STAGES | {"patch.yaml": resource("HelmRelease", "api", dependsOn=[{"name": "web"}])})
    assert not warnings_of(read("base/web.yaml"))


@pytest.mark.slow
def test_a_helm_release_that_a_cluster_deletes_is_not_replaced_by_its_sibling(read):
    write(STAGES | {
        "base/api.yaml": helm_release("api"),
        "base/kustomization.yaml": {"resources": ["web.yaml", "api.yaml"]},
        "patch.yaml": resource("HelmRelease") | {"$patch": "delete"},
        "dev.yaml": flux_kustomization("apps", "apps/dev"),
    })  # fmt: skip
    reading = read("base/web.yaml")
    assert reading.options.release == "web"
    assert "so the check is incomplete" in warnings_of(reading)


@pytest.mark.parametrize("holders", [[], [resource("ConfigMap")]])
def test_an_optional_value_that_is_missing_gets_no_placeholder(read, holders):
    reference = {"kind": "ConfigMap", "name": "web", "targetPath": "count", "optional": True}
    write({"web.yaml": [helm_release(valuesFrom=[reference], values={"replicas": 1}), *holders]})
    assert values_of(read("web.yaml")) == {"replicas": 1}


def test_the_warning_about_a_folder_with_one_application_names_the_rest(read):
    write({"web/ks.yaml": flux_kustomization("web", "web/app")})
    write(
        {
            "web/app/all.yaml": Web().objects,
            "web/app/kustomization.yaml": {"resources": ["all.yaml"]},
        }
    )
    assert "also has web/app: run `kactors run web/app`" in warnings_of(read("web"))
