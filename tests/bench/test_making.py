"""Objects that operations create."""

from pathlib import Path

import attrs

from kactors.bench.workloads import making
from kactors.bench.workloads.operations import (
    CreateDriver,
    CreateNamespaces,
    CreateNodes,
    CreatePods,
    NodeLabel,
)
from kactors.bench.workloads.template import Template


def test_nodes_have_their_names_as_labels_and_room() -> None:
    """The allocatable resources follow from the capacity, as in the API."""
    first, second = making.nodes(CreateNodes(index=3, count=2))

    assert first["metadata"]["name"] == "node-3-00000"
    assert second["metadata"]["labels"] == {"kubernetes.io/hostname": "node-3-00001"}
    assert first["status"]["allocatable"] == {"cpu": "4", "memory": "32Gi", "pods": "110"}


def test_labels_go_round_or_are_unique() -> None:
    """Three nodes and two values: the third has the first value again."""
    turns = CreateNodes(index=0, count=3, label=NodeLabel("zone", ("a", "b")))
    unique = CreateNodes(index=0, count=2, label=NodeLabel("rack"))

    assert [node["metadata"]["labels"]["zone"] for node in making.nodes(turns)] == ["a", "b", "a"]
    both = (*making.nodes(unique), *making.nodes(attrs.evolve(unique, index=1)))
    assert len({node["metadata"]["labels"]["rack"] for node in both}) == 4


def test_pods_of_different_steps_have_different_names() -> None:
    first = list(making.pods(CreatePods(index=1, count=2, namespace="x")))
    second = list(making.pods(CreatePods(index=2, count=2, namespace="x")))

    names = [obj["metadata"]["name"] for obj in first + second]
    assert len(set(names)) == 4
    assert {obj["metadata"]["namespace"] for obj in first} == {"x"}


def test_a_name_in_the_template_is_kept() -> None:
    fixed = {"kind": "Node", "metadata": {"name": "mine"}}
    template = Template(Path("n.yaml"), "", fixed)

    (found,) = making.nodes(CreateNodes(index=0, count=1, template=template))

    assert found["metadata"]["name"] == "mine"
    assert fixed == {"kind": "Node", "metadata": {"name": "mine"}}


def test_namespaces_are_numbered() -> None:
    """prefix-0, prefix-1."""
    found = making.namespaces(CreateNamespaces(index=0, prefix="ns", count=2))

    assert [obj["metadata"]["name"] for obj in found] == ["ns-0", "ns-1"]


def test_a_claim_keeps_the_annotations_of_its_template() -> None:
    template = Template(Path("v.yaml"), "", {"metadata": {"annotations": {"a": "b"}}, "spec": {}})
    step = CreatePods(index=0, count=1, namespace="x", volume=template, claim=template)

    _, claim = making.volume_and_claim(step, making.pod(step, 0)) or ()

    assert claim["metadata"]["annotations"]["a"] == "b"


def test_a_drivers_devices_have_what_upstreams_selectors_can_ask_for() -> None:
    driver = CreateDriver(index=0, driver="d", nodes="*", devices=2)

    _, device = making.device_slice(driver, "n")["spec"]["devices"]

    assert device["attributes"]["dra.example.com/numa"] == {"int": 1}
    assert device["capacity"] == {"memory": {"value": "1Gi"}}
