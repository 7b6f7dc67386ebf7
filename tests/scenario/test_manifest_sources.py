"""Manifests come from files, folders, charts and kustomizations."""

import json
import shutil
import tarfile

import pytest

from kactors.scenario import manifests
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.manifest_files import parse_source, read_source
from kactors.scenario.manifest_rendering import ChartOptions, Deployer

CONFIG_MAP = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: %s}\n"


def write(folder, files):
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
    return folder


@pytest.fixture
def chart(tmp_path):
    template = CONFIG_MAP % '"{{ .Release.Name }}-{{ .Values.word }}-{{ .Release.Namespace }}"'
    files = {
        "Chart.yaml": "apiVersion: v2\nname: shop\nversion: 1.0.0\n",
        "values.yaml": "word: plain\n",
        "templates/config.yaml": template,
    }
    return write(tmp_path / "-chart", files)


def fake_helm(folder, monkeypatch, script):
    (write(folder, {"helm": f"#!/bin/sh\n{script}\n"}) / "helm").chmod(0o755)
    monkeypatch.setenv("PATH", str(folder))


def names(objects):
    return [obj["metadata"]["name"] for obj in objects]


@pytest.mark.slow
@pytest.mark.skipif(not shutil.which("helm"), reason="needs helm")
def test_a_chart_is_rendered_with_its_values(chart, tmp_path):
    values = write(tmp_path, {"mine.yaml": "word: mine\n"}) / "mine.yaml"
    assert names(manifests(chart)) == ["release-plain-default"]
    assert names(manifests(chart, values=values, namespace="shop")) == ["release-mine-shop"]
    values.write_text("word: wide\r\n", encoding="utf-16")
    assert names(manifests(chart, values=values)) == ["release-wide-default"]
    options = ChartOptions(values=[values], settings=["word=set"], release="r")
    assert names(read_source(chart / "Chart.yaml", options).objects) == ["r-set-default"]


@pytest.mark.skipif(not shutil.which("kubectl"), reason="needs kubectl")
def test_a_kustomization_is_rendered(tmp_path):
    files = {"kustomization.yaml": "namePrefix: dev-\nresources: [a.yaml]\n"}
    write(tmp_path, files | {"a.yaml": CONFIG_MAP % "a"})
    assert names(manifests(tmp_path)) == ["dev-a"]


def test_a_missing_helm_is_named_with_the_way_around_it(chart, monkeypatch):
    monkeypatch.setenv("PATH", "")
    with pytest.raises(InvalidScenario, match=r"needs `helm`.*file with the rendered manifests"):
        manifests(chart)


def test_an_older_helm_gets_one_version_in_each_option_and_names_no_chart_for_a_crd(
    chart, tmp_path, monkeypatch
):
    files = {"crds/a.yaml": "a", "shop/templates/config.yaml": "b"}
    output = "".join(f"---\n# Source: {file}\n{CONFIG_MAP % name}" for file, name in files.items())
    script = f"case $* in *'--api-versions=apps/v1 '*) echo '{output}';; esac"
    fake_helm(tmp_path / "bin", monkeypatch, script)
    source = read_source(chart, ChartOptions(deployer=Deployer.ARGO_CD))
    assert list(map(source.is_in_crds, source.objects)) == [True, False]


def test_missing_dependencies_of_a_chart_have_a_remedy(chart, tmp_path, monkeypatch):
    fake_helm(tmp_path / "bin", monkeypatch, "echo 'but missing in charts/ directory' >&2; exit 1")
    with pytest.raises(InvalidScenario, match="helm dependency build"):
        manifests(chart)


@pytest.mark.slow
@pytest.mark.skipif(not shutil.which("helm"), reason="needs helm")
def test_objects_without_a_namespace_are_installed_in_that_of_the_release(chart):
    write(chart, {"templates/other.yaml": CONFIG_MAP % "b, namespace: other"})
    objects = manifests(chart, namespace="shop")
    assert [obj["metadata"]["namespace"] for obj in objects] == ["shop", "other"]


def test_a_namespace_without_a_chart_is_warned_of(tmp_path):
    with pytest.warns(UserWarning, match="the namespace shop applies only to charts"):
        manifests(write(tmp_path, {"a.yaml": CONFIG_MAP % "a"}), namespace="shop")


def test_values_without_a_chart_are_refused(tmp_path):
    with pytest.raises(InvalidScenario, match="none of the paths is a Helm chart"):
        manifests(write(tmp_path, {"a.yaml": CONFIG_MAP % "a"}), values="values.yaml")


def test_the_other_contents_of_a_folder_are_reported(chart, tmp_path):
    secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "b"}}
    files = {"a.yml": CONFIG_MAP % "a", "sub/b.JSON": json.dumps(secret), "ci.yaml": "jobs: {}"}
    write(tmp_path, files)
    (tmp_path / "sub" / "loop").symlink_to(tmp_path)
    source = read_source(tmp_path)
    assert names(source.objects) == ["a", "b"]
    assert "ci.yaml" in source.ignored[0]
    assert str(chart) in source.ignored[1]


def test_a_folder_of_charts_names_them(chart):
    with pytest.raises(InvalidScenario, match=r"give one of .*-chart"):
        read_source(chart.parent)


def test_a_malformed_file_in_a_folder_is_an_error_with_its_line(tmp_path):
    write(tmp_path, {"a.yaml": CONFIG_MAP % "a" + "---\nkind: Secret\n"})
    with pytest.raises(InvalidScenario, match=r"a.yaml:\d: an object needs apiVersion"):
        read_source(tmp_path)


needs_helm = pytest.mark.skipif(not shutil.which("helm"), reason="needs helm")
CHART = "apiVersion: v2\nname: %s\nversion: 1.0.0\n"
DEFINITION = """\
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: things.example.com}
spec: {group: example.com, names: {kind: Thing}, versions: [{name: v1}]}
"""
ASKED = ("policy/v1/PodDisruptionBudget", "policy/v1beta1", "example.com/v1/Thing")
ANSWERS = "data:\n  revision: '{{ .Release.Revision }} {{ .Release.IsUpgrade }}'\n" + "".join(
    f"  {number}: '{{{{ $.Capabilities.APIVersions.Has \"{name}\" }}}}'\n"
    for number, name in enumerate(ASKED)
)


@pytest.mark.slow
@needs_helm
@pytest.mark.parametrize(
    ("options", "answers"),
    [
        (ChartOptions(), ["1 false", "true", "false", "true"]),
        (ChartOptions(kubernetes="1.20", is_upgrade=True), ["2 true", "false", "true", "true"]),
    ],
)
def test_templates_see_the_apis_of_the_cluster_also_in_packaged_dependencies(
    chart, tmp_path, options, answers
):
    files = {"Chart.yaml": CHART % "db", "templates/a.yaml": CONFIG_MAP % "inner" + ANSWERS}
    write(chart, {"templates/config.yaml": CONFIG_MAP % "outer" + ANSWERS})
    write(chart, {"crds/things.yaml": DEFINITION, "charts/.keep": ""})
    with tarfile.open(chart / "charts" / "db-1.0.0.tgz", "w:gz") as archive:
        archive.add(write(tmp_path / "db", files), "db")
    source = read_source(chart, options)
    assert [list(obj["data"].values()) for obj in source.objects[1:]] == [answers, answers]
    assert [str(origin.file.relative_to(chart)) for origin in source.origins.values()] == [
        "crds/things.yaml",
        "charts/db/templates/a.yaml",
        "templates/config.yaml",
    ]


@pytest.mark.slow
@needs_helm
def test_a_values_file_may_have_any_name_and_overrides_win_over_settings(chart, tmp_path):
    values = write(tmp_path, {"a,b 100%.yaml": "word: mine\n"}) / "a,b 100%.yaml"
    assert names(manifests(chart, values=values)) == ["release-mine-default"]
    options = ChartOptions(settings=["a=1,word=set"], overrides=[{"word": "last"}])
    assert names(read_source(chart, options).objects) == ["release-last-default"]
    values.write_text("word: [")
    with pytest.raises(InvalidScenario, match=r"a,b 100%\.yaml"):
        manifests(chart, values=values)


@pytest.mark.parametrize(
    "output",
    [
        "Pulled: example.com/shop:1_0\nDigest: sha256:ab\nexample.com contains an underscore.\n%s",
        "Hang tight while we grab the latest from your chart repositories...\nSaving 1 charts\n%s",
        "NAME: shop\nLAST DEPLOYED: today\nHOOKS:\n---\nMANIFEST:\n%s\nNOTES:\nOpen it: a: b\n",
    ],
)
def test_the_messages_of_helm_around_its_manifests_are_skipped(output):
    text = output % ("---\n" + CONFIG_MAP % "a")
    assert names(parse_source(text.encode(), "helm").objects) == ["a"]


def test_an_object_of_a_file_has_its_line(tmp_path):
    file = write(tmp_path, {"a.yaml": CONFIG_MAP % "a" + "---\n" + CONFIG_MAP % "b"}) / "a.yaml"
    assert read_source(file).origins["ConfigMap", "", "b"] == (file, 5)
