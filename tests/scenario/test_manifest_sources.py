"""Manifests come from files, folders, charts and kustomizations."""

import json
import shutil

import pytest

from kactors.scenario import manifests
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.manifest_files import read_source
from kactors.scenario.manifest_rendering import ChartOptions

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


def test_missing_dependencies_of_a_chart_have_a_remedy(chart, tmp_path, monkeypatch):
    fake_helm(tmp_path / "bin", monkeypatch, "echo 'but missing in charts/ directory' >&2; exit 1")
    with pytest.raises(InvalidScenario, match="helm dependency build"):
        manifests(chart)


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
