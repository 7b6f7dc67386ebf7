"""Tests of reading dumps."""

import bz2
import gzip
import json
import lzma
from compression import zstd
from io import BytesIO
from pathlib import Path
from typing import Any

import orjson
import pytest

from kactors.api.dumps.dump import Dump, read_dump
from kactors.whatif import BadDump
from tests.whatif.dumps import budget, node, pod, write_json, write_yaml


def test_yaml_and_json_hold_the_same_cluster(tmp_path: Path) -> None:
    items = [node("n1"), pod("web-1", "n1", "web"), pod("web-2", owner="web")]

    one = read_dump(write_yaml(tmp_path / "a.yaml", *items))
    other = read_dump(write_json(tmp_path / "a.json", *items))

    assert one.objects == other.objects == {"Node": items[:1], "Pod": items[1:]}


def test_pods_of_one_template_share_their_spec(tmp_path: Path) -> None:
    """Thousands of them cost little more than their names."""
    items = [pod(f"web-{number}", "n1", "web") for number in range(3)]

    for path in (write_yaml(tmp_path / "a.yaml", *items), write_json(tmp_path / "a.json", *items)):
        found = read_dump(path).of("Pod")

        assert found == items
        assert found[0]["spec"]["containers"] is found[2]["spec"]["containers"]


def test_secrets_are_passed_over_unread(tmp_path: Path) -> None:
    secret = {"apiVersion": "v1", "data": {"a": "c2VjcmV0"}, "kind": "Secret"}

    dump = read_dump(write_yaml(tmp_path / "a.yaml", node("n1"), secret | {"metadata": {}}))

    assert dump.left_out == {"Secret": 1}
    assert "c2VjcmV0" not in repr(dump)


def test_windows_line_ends_and_missing_parts_are_no_obstacle(tmp_path: Path) -> None:
    """A dump is taken for what is in it."""
    bare = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "bare"}}
    path = write_yaml(tmp_path / "a.yaml", node("n1"), bare)
    path.write_bytes(path.read_bytes().replace(b"\n", b"\r\n"))

    (found,) = read_dump(path).of("Pod")

    assert found["metadata"] == {"name": "bare", "namespace": "default", "uid": "default/bare"}
    assert found["spec"] == {}


@pytest.mark.parametrize(
    ("text", "why"),
    [
        ("", "the input has no objects: write a dump"),
        ("apiVersion: v1\nitems:\n- kind: Pod\nkind: List\n", "3: a Pod has no metadata.name"),
        ("apiVersion: v1\nitems:\n- kind: Pod\n  a: {\nkind: List\n", "5: this is not valid YAML"),
        ("hello", "1: this is the text 'hello', not a Kubernetes object"),
        ("apiVersion: v1", "this is not a Kubernetes object, as it has no kind"),
        ('{"kind": "Secret"}', "has no nodes or pods, only Secret"),
        ("apiVersion: v1\nitems:\n- kind: \xff\nkind: List\n", "3: this text is not UTF-8"),
        ("apiVersion: v1\nkind: pod", "1: there is no kind 'pod': write 'Pod'"),
        ("PK\x03\x04", "this file is a ZIP archive: unpack it first"),
        ("\x1f\x8b\x08", "the compressed file is damaged or cut off"),
    ],
)
def test_what_is_no_dump_is_refused_with_its_place(text: str, why: str) -> None:
    with pytest.raises(BadDump, match=why):
        read_dump(BytesIO(text.encode("latin-1")))


@pytest.mark.parametrize("write", [write_yaml, write_json])
def test_a_dump_that_was_cut_off_is_refused(tmp_path: Path, write: Any) -> None:
    """Wherever it was cut, even between two objects; what follows the objects does not matter."""
    path = write(tmp_path / "dump", node("n1"), node("n2"), pod("web-1", "n1", "web"))
    whole = path.read_bytes()
    lines = whole.splitlines(keepends=True)
    last = next(number for number, line in enumerate(lines) if b"kind" in line and b"List" in line)

    for count in range(1, last):
        with pytest.raises(BadDump):
            read_dump(BytesIO(b"".join(lines[:count])))
    for end in range(0, len(whole) - len(lines[-1]), 97):
        if b"List" not in whole[:end]:
            with pytest.raises(BadDump):
                read_dump(BytesIO(whole[:end]))


def test_files_in_any_usual_form_hold_the_same_cluster(tmp_path: Path) -> None:
    """Compressed, with a byte-order mark, several documents, and both formats in one."""
    items = [node("n1"), pod("web-1", "n1", "web"), pod("web-2", owner="web")]
    expected = read_dump(write_yaml(tmp_path / "a.yaml", *items)).objects
    yaml_text = (tmp_path / "a.yaml").read_bytes()
    json_text = write_json(tmp_path / "a.json", *items).read_bytes()
    nodes = write_json(tmp_path / "n.json", items[0]).read_bytes()
    pods = write_yaml(tmp_path / "p.yaml", *items[1:]).read_bytes()
    single = b"---\n".join(json.dumps(obj).encode() + b"\n" for obj in items)

    for data in (
        gzip.compress(yaml_text), bz2.compress(json_text), lzma.compress(yaml_text),
        zstd.compress(yaml_text), yaml_text.decode().encode("utf-16"),
        b"\xef\xbb\xbf" + yaml_text, b"\xef\xbb\xbf" + json_text, json_text.replace(b"\n", b"\r\n"),
        nodes + b"---\n" + pods, nodes + write_json(tmp_path / "q", *items[1:]).read_bytes(),
        orjson.dumps(json.loads(json_text)), single, single.replace(b"---\n", b""),
        yaml_text.replace(b"\n", b"\n\n", 1), b"---\n" + yaml_text + b"---\n" + pods,
    ):  # fmt: skip
        assert read_dump(BytesIO(data)).objects == expected, data[:60]


def test_kinds_are_told_apart_by_their_group(tmp_path: Path) -> None:
    """Longhorn has nodes of its own; a summary says what was not used."""
    other = {
        "apiVersion": "longhorn.io/v1beta2", "kind": "Node", "metadata": {"name": "n1"},
    }  # fmt: skip
    for path in (
        write_yaml(tmp_path / "a", node("n1"), other),
        write_json(tmp_path / "b", node("n1"), other),
    ):
        dump = read_dump(path)

        assert len(dump.nodes) == 1
        assert list(dump.summary()) == [
            "not used, since scheduling does not depend on them: 1 Node (longhorn.io)"
        ]


def test_objects_of_old_versions_are_read_as_those_of_today() -> None:
    """An empty selector of a budget in policy/v1beta1 selected nothing."""
    old = budget("web", 1) | {"apiVersion": "policy/v1beta1"}
    empty = {**old, "metadata": {"name": "none"}, "spec": {"selector": {}}}
    labels = {"app": "web"}
    deployment = {
        "apiVersion": "extensions/v1beta1", "kind": "Deployment", "metadata": {"name": "web"},
        "spec": {"template": {"metadata": {"labels": labels}}},
    }  # fmt: skip
    requests = [{"name": "gpu", "deviceClassName": "gpu.example.com", "count": 2}]
    claim = {
        "apiVersion": "resource.k8s.io/v1beta1", "kind": "ResourceClaim",
        "metadata": {"name": "gpu"}, "spec": {"devices": {"requests": requests}},
    }  # fmt: skip
    dump = Dump()
    for obj in (old, empty, deployment, claim):
        dump.add(obj)

    first, second = dump.of("PodDisruptionBudget")
    assert (first["apiVersion"], first["spec"]) == ("policy/v1", old["spec"])
    assert second["spec"] == {}
    (found,) = dump.of("Deployment")
    assert found["apiVersion"] == "apps/v1"
    assert found["spec"]["selector"] == {"matchLabels": labels}
    (found,) = dump.of("ResourceClaim")
    assert found["spec"]["devices"]["requests"] == [
        {"name": "gpu", "exactly": {"deviceClassName": "gpu.example.com", "count": 2}}
    ]


def test_an_object_that_is_there_twice_counts_once(tmp_path: Path) -> None:
    """The last one is the newest, as in files that were written one after the other."""
    one = write_yaml(tmp_path / "a.yaml", node("n1"), node("n2"))
    other = write_json(tmp_path / "b.json", node("n1", cpu="8"))

    dump = read_dump(one, other)

    assert [node["status"]["allocatable"]["cpu"] for node in dump.nodes] == ["8", "4"]
    assert list(dump.summary()) == ["1 object is in the input more than once: the last one counts"]
