"""Manifests: many objects, one after the other; what is none is named with its line."""

import io
from pathlib import Path

import pytest

from kactors.api.meta import name_of, namespace_of
from kactors.cluster.live.kubectl.manifests import BadManifest, Manifest, read_manifests

MAP = "{apiVersion: v1, kind: ConfigMap, metadata: {name: %s}}"


def read(directory: Path, text: str, namespace: str = "") -> list[Manifest]:
    """Return the objects in a text."""
    file = directory / "file.yaml"
    file.write_text(text)
    return list(read_manifests(str(file), namespace))


def test_many_documents(tmp_path: Path) -> None:
    """Each with the line in which it begins; empty ones hold nothing."""
    found = read(tmp_path, f"---\n{MAP % 'a'}\n---\n---\n# b\n{MAP % 'b'}\n")
    assert [
        (name_of(manifest.obj), manifest.location.rpartition(":")[2]) for manifest in found
    ] == [
        ("a", "2"),
        ("b", "6"),
    ]
    assert [manifest.label for manifest in found] == ["configmap/a", "configmap/b"]


def test_lists(tmp_path: Path) -> None:
    text = f"{{apiVersion: v1, kind: List, items: [{MAP % 'a'}, {MAP % 'b'}]}}"
    assert [name_of(manifest.obj) for manifest in read(tmp_path, text)] == ["a", "b"]


def test_json_is_yaml(tmp_path: Path) -> None:
    text = '{"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}}'
    assert [manifest.label for manifest in read(tmp_path, text)] == ["deployment.apps/web"]


def test_directories_and_standard_input(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Files in the order of their names; others than manifests do not count."""
    (tmp_path / "2.yaml").write_text(MAP % "b")
    (tmp_path / "1.json").write_text(
        '{"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a"}}'
    )
    (tmp_path / "README").write_text("read me")
    assert [name_of(manifest.obj) for manifest in read_manifests(str(tmp_path), "")] == ["a", "b"]

    monkeypatch.setattr("sys.stdin", io.StringIO(MAP % "c"))
    (only,) = read_manifests("-", "")
    assert only.location == "standard input:1"


def test_namespaces(tmp_path: Path) -> None:
    """The object's own counts, then the option, then default; cluster-wide kinds have none."""
    said = "{apiVersion: v1, kind: ConfigMap, metadata: {name: a, namespace: mine}}"
    node = "{apiVersion: v1, kind: Node, metadata: {name: a}}"
    for text, asked, expected in (
        (said, "", "mine"),
        (said, "mine", "mine"),
        (MAP % "a", "theirs", "theirs"),
        (MAP % "a", "", "default"),
        (node, "theirs", ""),
    ):
        (found,) = read(tmp_path, text, asked)
        assert namespace_of(found.obj) == expected
    with pytest.raises(
        BadManifest, match='names the namespace "mine", but "theirs" was requested: request'
    ):
        read(tmp_path, said, "theirs")


def test_values_are_those_of_json(tmp_path: Path) -> None:
    """Text that looks like a date is text, and ``null`` is an absent value."""
    (found,) = read(
        tmp_path,
        "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a, labels: null}\n"
        "data: {day: 2020-01-01, nothing: null}\n",
    )
    assert found.obj["data"] == {"day": "2020-01-01"}
    assert "labels" not in found.obj["metadata"]


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("\n- 1\n", r"file\.yaml:2: an object needs .* this is a list"),
        ("a: 1\n", r":1: an object needs .*: add apiVersion and kind and metadata.name"),
        (
            "apiVersion: v1\nkind: Nothing\nmetadata: {name: a}\n",
            r':1: there is no kind "Nothing" in version "v1"',
        ),
        ("apiVersion: v1\nkind: Pod\n", r":1: an object needs .*: add metadata\.name"),
        ("apiVersion: v1\nkind: Pod\nkind: Pod\n", r":3: duplicate key 'kind'"),
        ("a: {b: 1\n", r"file\.yaml:2: this is not valid YAML: .*expected ',' or '}'"),
        ("? [a]\n: 1\n", r":1: a key is text: quote it"),
        ("a: \x00\n", r"file\.yaml:1: .* control character U\+0000"),
    ],
)
def test_what_is_no_object(tmp_path: Path, text: str, said: str) -> None:
    """The message begins with where it is."""
    with pytest.raises(BadManifest, match=said):
        read(tmp_path, text)


def test_directories_without_manifests(tmp_path: Path) -> None:
    """Are an error: nothing would happen."""
    with pytest.raises(BadManifest, match=r"has no manifests \(\*\.json.*: give the files"):
        list(read_manifests(str(tmp_path), ""))
