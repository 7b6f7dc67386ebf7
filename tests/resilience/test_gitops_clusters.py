"""References lead to what a cluster builds, and objects are refused as their CRDs refuse them."""

import json
from pathlib import Path

import pytest

from kactors.resilience.inputs.gitops import chart_sources, kustomize
from kactors.resilience.inputs.lifecycle import lost_references
from kactors.resilience.inputs.reading import read_release
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.manifest_rendering import ChartOptions
from tests.resilience.checkouts import (
    CIPHERTEXT,
    URL,
    application,
    flux_kustomization,
    helm_release,
    named,
    resource,
    values_of,
    warnings_of,
    write,
    write_chart,
)
from tests.resilience.releases import Web

SETTINGS = {"substituteFrom": [{"kind": "ConfigMap", "name": "settings"}]}
GIT = {"kind": "GitRepository", "name": "flux-system"}
OCI = {"kind": "OCIRepository", "name": "web"}
OCI_SOURCE = resource("OCIRepository", url="oci://charts.invalid/web", ref={"tag": "1.0.0"})
ANY_HELM_RELEASE = resource("CustomResourceDefinition") | {
    "apiVersion": "apiextensions.k8s.io/v1",
    "spec": {
        "group": "helm.toolkit.fluxcd.io", "names": {"kind": "HelmRelease"},
        "versions": [{"name": "v2", "schema": {"openAPIV3Schema": {
            "type": "object", "x-kubernetes-preserve-unknown-fields": True,
        }}}],
    },
}  # fmt: skip


def sized(size):
    return resource("ConfigMap", "settings", data={"SIZE": size})


def overlay(size):
    patch = json.dumps([{"op": "replace", "path": "/data/SIZE", "value": size}])
    return {
        "resources": ["../base"],
        "patches": [{"target": {"kind": "ConfigMap"}, "patch": patch}],
    }


def cluster(name):
    return {
        f"clusters/{name}/apps.yaml": flux_kustomization("apps", "apps", postBuild=SETTINGS),
        f"clusters/{name}/config.yaml": flux_kustomization("config", f"config/{name}"),
    }


FLEET = cluster("prod") | {
    "apps/web.yaml": [
        helm_release(values={"replicas": "${SIZE}"}),
        resource("HelmRepository", "r"),
    ],
    "config/base/settings.yaml": sized("1"),
    "config/base/kustomization.yaml": {"resources": ["settings.yaml"]},
    "config/dev/kustomization.yaml": overlay("3"),
    "config/prod/kustomization.yaml": overlay("5"),
}


@pytest.mark.slow
def test_each_cluster_has_the_settings_that_its_own_overlay_builds(read):
    write(FLEET | cluster("dev"))
    for name, replicas in (("dev", 3), ("prod", 5)):
        reading = read(f"clusters/{name}", "apps/web")
        assert (values_of(reading), warnings_of(reading)) == ({"replicas": replicas}, "")
    assert "For Kustomization apps of clusters/prod" in warnings_of(read("apps/web.yaml"))


@pytest.mark.slow
@pytest.mark.parametrize(
    "files",
    [
        {"clusters/prod/sync.yaml": flux_kustomization("flux-system", "clusters/prod")},
        {"config/prod/kustomization.yaml": {
            "namePrefix": "set",
            "configMapGenerator": [{"name": "tings", "literals": ["SIZE=5"]}],
            "generatorOptions": {"disableNameSuffixHash": True},
        }},
        {
            "clusters/prod/config.yaml": flux_kustomization("later", "later"),
            "later/ks.yaml": flux_kustomization(
                "config", "plain", postBuild={"substitute": {"N": "5"}}
            ),
            "plain/settings.yaml": sized("${N}"),
        },
        {
            "clusters/prod/config.yaml": [],
            "apps/settings.yaml": sized("5"),
        },
    ],
    ids=["bootstrapped", "generated", "nested", "own"],
)  # fmt: skip
def test_settings_are_found_wherever_the_cluster_builds_them(read, files):
    write(FLEET | files)
    assert values_of(read("apps/web.yaml")) == {"replicas": 5}


@pytest.mark.slow
def test_the_kustomization_of_a_cluster_patches_those_that_it_shares(read):
    change = [{"op": "replace", "path": "/spec/path", "value": "config/dev"}]
    patches = [{"target": {"name": "config"}, "patch": json.dumps(change)}]
    write(FLEET | {
        "clusters/prod/kustomization.yaml": {"resources": ["apps.yaml", "config.yaml"]},
        "clusters/dev/kustomization.yaml": {"resources": ["../prod"], "patches": patches},
    })  # fmt: skip
    assert values_of(read("clusters/dev", "apps/web")) == {"replicas": 3}


def test_a_file_that_the_cluster_does_not_build_is_named_and_not_used(read):
    write(FLEET | {"clusters/prod/config.yaml": []})
    warnings = warnings_of(read("apps/web.yaml"))
    assert "clusters/prod does not build, though it is in config/base/settings.yaml" in warnings


def test_without_a_cluster_a_source_in_another_folder_is_used_with_a_warning(read):
    write({"app/web.yaml": helm_release(chartRef=OCI), "sources/web.yaml": OCI_SOURCE})
    assert "only in sources/web.yaml, and no cluster's" in warnings_of(read("app/web.yaml"))
    Path("sources/web.yaml").rename("app/source.yaml")
    assert not warnings_of(read("app/web.yaml"))
    write({"app/kustomization.yaml": {"resources": ["web.yaml"]}})
    with pytest.raises(InvalidScenario, match=r"only in app/source\.yaml"):
        read("app/web.yaml")


@pytest.mark.slow
def test_a_source_that_the_cluster_lacks_still_has_the_url_of_a_chart(read, monkeypatch):
    urls = []
    monkeypatch.setattr(
        chart_sources, "_pulled", lambda url, *_: urls.append(url) or Path("../charts/web")
    )
    sources = [resource("HelmRepository", "r"), OCI_SOURCE]
    write(FLEET | {"apps/web.yaml": helm_release(), "sources/all.yaml": sources})
    assert "though it is in sources/all.yaml" in warnings_of(read("apps/web.yaml", charts=None))
    assert urls == ["https://charts.invalid"]
    write({"apps/web.yaml": helm_release(chartRef=OCI)})
    with pytest.raises(InvalidScenario, match="clusters/prod does not build"):
        read("apps/web.yaml")


@pytest.mark.slow
def test_a_reference_is_a_finding_if_it_dangles_only_since_a_change(read):
    write(FLEET)
    old = read("apps/web.yaml")
    write({"apps/web.yaml": helm_release(dependsOn=[{"name": "database"}])})
    new = read("apps/web.yaml")

    def lost(earlier):
        return [diagnosis.detail for diagnosis in lost_references(new.source, earlier)]

    assert lost(old.source) == ["HelmRelease database", "HelmRepository r"]
    assert lost(new.source) == lost(old.source.original) == []


@pytest.mark.slow
def test_a_flux_instance_joins_the_folders_of_its_cluster(read):
    instance = resource("FluxInstance", sync={"path": "clusters/prod"})
    write(FLEET | {
        "clusters/prod/apps.yaml": [], "clusters/prod/a/ks.yaml": FLEET["clusters/prod/apps.yaml"],
        "instance.yaml": instance | {"apiVersion": "fluxcd.controlplane.io/v1"},
    })  # fmt: skip
    assert values_of(read("apps")) == {"replicas": 5}


def test_an_application_that_no_cluster_deploys_is_a_warning(read):
    write(FLEET | {"retired/web.yaml": helm_release()})
    assert "no cluster deploys all of it (see clusters/prod)" in warnings_of(read("retired"))


def test_a_path_with_an_unknown_variable_may_deploy_an_application(read):
    write(FLEET | {"clusters/prod/apps.yaml": flux_kustomization("apps", "${FOLDER}")})
    assert "overlay-not-applied" in {warning.code for warning in read("apps").source.ignored}


@pytest.mark.slow
def test_a_kustomization_that_does_not_build_is_named_with_its_file(read):
    broken = flux_kustomization("apps", "apps", components=["missing"])
    write(FLEET | {"clusters/prod/apps.yaml": broken})
    text = "Kustomization apps in clusters/prod/apps.yaml was ignored: it does not build"
    assert text in warnings_of(read("apps/web.yaml"))


def test_the_choice_between_two_versions_of_a_source_is_reported(read):
    newer = resource("OCIRepository", url="oci://charts.invalid/web", ref={"tag": "2.0.0"})
    write({"web.yaml": helm_release(chartRef=OCI), "a.yaml": OCI_SOURCE, "b.yaml": newer})
    text = "of several versions of OCIRepository web, that in a.yaml was used"
    assert text in warnings_of(read("web.yaml"))


@pytest.mark.slow
def test_a_dependency_that_the_cluster_lacks_is_reported(read):
    def depend_on(name):
        apps = flux_kustomization("apps", "apps", postBuild=SETTINGS, dependsOn=[{"name": name}])
        write(FLEET | {"clusters/prod/apps.yaml": apps})
        return warnings_of(read("apps"))

    assert "refers to" not in depend_on("config")
    assert "refers to Kustomization storage, which the repository lacks" in depend_on("storage")
    with pytest.raises(InvalidScenario, match="has config: correct the name"):
        depend_on("configs")


@pytest.mark.slow
def test_the_applications_of_a_cluster_share_its_builds(read, monkeypatch):
    write(FLEET | {"apps/api.yaml": helm_release("api")})
    read("apps/web.yaml")
    monkeypatch.setattr(kustomize, "render_kustomization", None)
    assert read("apps/api.yaml").options.release == "api"


@pytest.mark.slow
def test_a_changed_file_is_built_again(read):
    write(FLEET)
    read("apps/web.yaml")
    write({"config/prod/kustomization.yaml": overlay("7")})
    assert values_of(read("apps/web.yaml")) == {"replicas": 7}


@pytest.mark.parametrize(
    "post_build",
    [{"substitute": {"a-b": "c"}}, {"substituteFrom": [{"kind": "Secret", "name": "web"}]}],
)
def test_an_invalid_name_of_an_unused_variable_fails_the_kustomization(read, post_build):
    parent = flux_kustomization("web", "web", postBuild=post_build)
    write({"ks.yaml": [parent, resource("Secret", stringData={"a-b": "c"})]})
    write({"web/all.yaml": Web().objects})
    with pytest.raises(InvalidScenario, match="Flux refuses the variable a-b"):
        read("ks.yaml", "web")


@pytest.mark.parametrize(("strategy", "text"), [("Always", "b"), ("WithVariables", "${A:=b}")])
def test_without_variables_the_strategy_decides_about_defaults(read, strategy, text):
    parent = flux_kustomization("web", "web", postBuild={"substituteStrategy": strategy})
    write({"ks.yaml": parent, "web/all.yaml": resource("ConfigMap", data={"a": "${A:=b}"})})
    assert named(read("ks.yaml"), "ConfigMap")["data"] == {"a": text}


def test_a_config_map_must_have_the_key_with_the_values(read):
    release = helm_release(valuesFrom=[{"kind": "ConfigMap", "name": "web"}])
    write({"web.yaml": [release, resource("ConfigMap", data={"values.yml": "a: 1"})]})
    with pytest.raises(InvalidScenario, match=r"which has values\.yml: correct valuesKey"):
        read("web.yaml")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("settings", "flag", "version"),
    [
        (None, "", "1.0.0+0123456789ab"),
        (None, "DisableChartDigestTracking=true", "1.0.0"),
        ({}, "", "1.0.0"),
        ({"reconcileStrategy": "Revision"}, "", "1.0.0+0123456789ab"),
        ({"valuesFiles": ["web/values.yaml"]}, "", "1.0.0+1"),
    ],
)
def test_flux_appends_a_revision_to_the_version_of_a_chart(read, settings, flag, version):
    template = resource("ConfigMap", "version", data={"a": "{{ .Chart.Version }}"})
    write_chart("web")
    write({f"{chart}/templates/a.yaml": template for chart in ("web", "../charts/web")})
    release = helm_release(chartRef=OCI)
    if settings is not None:
        release = helm_release(chart={"spec": {"chart": "web", "sourceRef": GIT} | settings})
    write({"app.yaml": [release, OCI_SOURCE], "flags.yaml": {"args": [flag]}})
    reading = read("app.yaml")
    assert named(reading, "ConfigMap", "version")["data"] == {"a": version}
    assert ("Flux appends a digest" in warnings_of(reading)) == ("+" in version)


@pytest.mark.parametrize(
    ("documents", "message"),
    [
        (helm_release(createNamespace=True), "lacks: spec.createNamespace"),
        (helm_release() | {"values": {"a": 1}}, "lacks: values"),
        (
            helm_release(valuesFrom=[{"kind": "Secret", "name": "a", "namespace": "b"}]),
            r"lacks: spec.valuesFrom\[0\].namespace",
        ),
        (helm_release(interval="1d"), "spec.interval in body should match"),
        (helm_release(upgrade={"crds": "Replace"}), "Unsupported value"),
        (helm_release(chartRef=OCI, chart=helm_release()["spec"]["chart"]), "failed rule"),
        ([helm_release(), resource("HelmRepository", "r", secret="a")], "lacks: spec.secret"),
        (flux_kustomization("web", "web", namespace="a"), "lacks: spec.namespace"),
        (flux_kustomization("web", "web", postBuild={"substitute": {"A": 1}}), "of type string"),
        (application(chart="web", helm={"valuesFiles": []}), "lacks: spec.source.helm.valuesFiles"),
        (
            resource(
                "ApplicationSet", generators=[{"list": {"elements": [{}]}}],
                template=application(chart="web"), syncPolicy={"automated": {}},
            ),
            "lacks: spec.syncPolicy.automated",
        ),
    ],
)  # fmt: skip
def test_what_a_crd_refuses_is_an_error(read, documents, message):
    write({"app.yaml": documents, "web/all.yaml": Web().objects})
    with pytest.raises(InvalidScenario, match=message):
        read("app.yaml")


def test_a_missing_field_is_reported_and_a_placeholder_no_fault(read):
    release = helm_release(timeout="${TIMEOUT}")
    del release["spec"]["interval"]
    write({"web.yaml": release})
    assert "unless a patch or a policy adds spec.interval" in warnings_of(read("web.yaml"))


@pytest.mark.parametrize(("path", "choice"), [("root.yaml", "root/web"), ("apps/web.yaml", "")])
def test_only_a_sync_on_the_server_refuses_an_unknown_field(read, path, choice):
    root = application("root", path="apps")
    write({"root.yaml": root, "apps/web.yaml": application(chart="web", helm={"value": "a: 1"})})
    assert "spec.source.helm.value. Argo CD's sync drops them" in warnings_of(read(path, choice))
    root["spec"]["syncPolicy"] = {"syncOptions": ["ServerSideApply=true"]}
    write({"root.yaml": root})
    with pytest.raises(InvalidScenario, match="Correct or remove them"):
        read(path, choice)


def test_a_crd_anywhere_in_the_repository_may_allow_a_newer_field(read):
    write({"web.yaml": helm_release(new=True)})
    with pytest.raises(InvalidScenario, match="add the CRD to the repository"):
        read("web.yaml")
    write({"crds/flux.yaml": ANY_HELM_RELEASE})
    assert "were ignored: spec.new" in warnings_of(read("web.yaml"))


@pytest.mark.slow
def test_the_crd_that_a_cluster_builds_wins_over_the_known_one(read):
    write(FLEET | {"clusters/prod/crd.yaml": ANY_HELM_RELEASE})
    write({"apps/web.yaml": helm_release(new=True)})
    assert "were ignored: spec.new" in warnings_of(read("apps"))
    write({"apps/web.yaml": helm_release() | {"apiVersion": "helm.toolkit.fluxcd.io/v2beta2"}})
    with pytest.raises(InvalidScenario, match="lacks the version v2beta2: use v2"):
        read("apps")


@pytest.mark.slow
@pytest.mark.parametrize("charts", [None, "../charts"])
@pytest.mark.parametrize(("choice", "workload"), [("shop", "shop"), ("prod", "janitor")])
def test_a_name_chooses_the_child_of_a_chart_that_has_workloads(read, charts, choice, workload):
    write({
        "root/Chart.yaml": {"apiVersion": "v2", "name": "root", "version": "1.0.0"},
        "root/templates/all.yaml": [*Web("janitor").objects, application("shop", path="shop")],
        "shop/all.yaml": Web("shop").objects,
    })  # fmt: skip
    objects = read("root", choice, charts and Path(charts)).source.objects
    assert [o["metadata"]["name"] for o in objects if o["kind"] == "Deployment"] == [workload]


@pytest.mark.usefixtures("read")
def test_names_lead_through_a_chart_to_the_child_of_its_child():
    write({
        "root/Chart.yaml": {"apiVersion": "v2", "name": "root", "version": "1.0.0"},
        "root/templates/all.yaml": application("team", path="team"),
        "team/all.yaml": [application(name, path="shop") for name in ("shop", "blog")],
        "shop/all.yaml": Web().objects,
    })  # fmt: skip
    options = ChartOptions(release="team/shop")
    reading = read_release(Path("root"), options, "team/shop", None, lambda: Path("..").resolve())
    assert reading.application == "team/shop"


@pytest.mark.slow
@pytest.mark.parametrize(
    "spec",
    [
        {"values": None, "dependsOn": None, "install": {"remediation": None}},
        {"install": {"remediation": {"retries": "${RETRY_COUNT}"}}, "maxHistory": "${KEEP_COUNT}"},
        {"suspend": "${IS_OFF}", "timeout": "${MINUTES}m", "upgrade": {"force": "${FORCE:=true}"}},
        {"values": {"password": CIPHERTEXT}, "timeout": CIPHERTEXT},
    ],
    ids=["null", "numbers", "variables", "encrypted"],
)
def test_a_crd_does_not_refuse_what_only_the_cluster_knows(read, spec):
    write({"web.yaml": helm_release(**spec) | {"sops": {"version": "3.9.0"}}})
    assert named(read("web.yaml"), "Deployment")


@pytest.mark.parametrize("path", ["apps/*", "overlay"])
def test_the_parent_that_drops_a_field_may_have_a_generator_or_an_overlay(read, path):
    generator = {"git": {"repoURL": URL, "revision": "HEAD", "directories": [{"path": path}]}}
    template = application("{{path.basename}}", path="{{path}}")
    write({
        "root.yaml": resource("ApplicationSet", "root", generators=[generator], template=template),
        "overlay/kustomization.yaml": {"resources": ["../apps/shop/web.yaml"]},
        "apps/shop/web.yaml": application(chart="web", helm={"value": "a: 1"}),
    })  # fmt: skip
    assert "Argo CD's sync drops them" in warnings_of(read("apps/shop/web.yaml"))
