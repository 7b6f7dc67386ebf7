"""Every command reads manifests in the same way."""

import pytest

from kactors.api.manifests import MalformedManifest, manifest_entries
from kactors.cluster import read_manifests
from kactors.errors import KactorsError
from kactors.scenario import manifests
from kactors.whatif.additions import read_objects

CONFIG_MAP = "{apiVersion: v1, kind: ConfigMap, metadata: {name: a}}"
READERS = {
    "scenario": lambda path: list(manifests(path)),
    "apply": lambda path: [manifest.obj for manifest in read_manifests(str(path), "")],
}


@pytest.mark.parametrize("reader", READERS.values(), ids=READERS)
@pytest.mark.parametrize(
    "text",
    [
        CONFIG_MAP,
        "{apiVersion: v1, kind: ConfigMapList, items: [{metadata: {name: a}}]}",
        f"---\n# nothing\n---\n{{}}\n---\n{CONFIG_MAP}\n---\n",
        f"kind: List\nitems: [{CONFIG_MAP}]",
        f"apiVersion: v1\nkind: ConfigMapList\nitems: [{{kind: List, items: [{CONFIG_MAP}]}}]",
    ],
)
def test_lists_are_unpacked_and_empty_documents_are_skipped(tmp_path, reader, text):
    (tmp_path / "a.yaml").write_text(text)

    assert [obj["metadata"]["name"] for obj in reader(tmp_path / "a.yaml")] == ["a"]


@pytest.mark.parametrize(
    "reader",
    [*READERS.values(), lambda path: read_objects([path], "", {})],
    ids=[*READERS, "whatif"],
)
@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("\napiVersion: v1\nkind: Pod\n", r"a\.yaml:2: an object needs .*: add metadata\.name"),
        ("{apiVersion: v1, kind: Pod, metadata: {name: 2048}}", "put it in quotes"),
        ("- 1\n", r"a\.yaml:1: an object needs .*; this is a list"),
        ("kind: List\nitems: 3\n", r"a\.yaml:1: the field items is a single value: make it a list"),
        ("services:\n  web: {image: nginx}\n", r"a\.yaml: .*Compose"),
    ],
)
def test_a_mistake_is_reported_in_the_same_words(tmp_path, reader, text, message):
    (tmp_path / "a.yaml").write_text(text)

    with pytest.raises(KactorsError, match=message):
        reader(tmp_path / "a.yaml")


def test_a_custom_resource_whose_kind_ends_in_list_is_an_object():
    text = "{apiVersion: a.io/v1, kind: AllowList, metadata: {name: a}, items: [x]}"

    assert [entry.obj["kind"] for entry in manifest_entries(text, "text")] == ["AllowList"]


def test_two_objects_without_a_separator_are_refused_even_if_not_strict():
    text = "apiVersion: v1\nkind: Service\nmetadata: {name: a}\n"

    assert len(list(manifest_entries(f"{text}---\n{text}", "t", strict=False))) == 2
    with pytest.raises(MalformedManifest, match="t:4: another object begins here"):
        list(manifest_entries(text * 2, "t", strict=False))


def test_duplicate_keys_are_refused_only_if_strict():
    text = "apiVersion: v1\nkind: Pod\nkind: Secret\nmetadata: {name: a}\n"

    assert [entry.obj["kind"] for entry in manifest_entries(text, "t", strict=False)] == ["Secret"]
    with pytest.raises(MalformedManifest, match="t:3"):
        list(manifest_entries(text, "t"))
