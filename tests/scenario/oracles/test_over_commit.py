"""Over-commit: what is bound to a node is within what it has."""

import pytest

from kactors.api.objects import Object
from kactors.scenario.oracles.over_commit import OverCommit
from tests.scenario.oracles.stage import Stage, pod


def node(cpu: str = "2", pods: str = "3") -> Object:
    """Return a node."""
    room = {"cpu": cpu, "memory": "4Gi", "pods": pods}
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": "n1", "uid": "uid-of-n1"},
        "status": {"allocatable": room, "capacity": room},
    }


@pytest.fixture
def stage() -> Stage:
    """Give a stage with one node of two cores and three pods."""
    made = Stage(OverCommit)
    made.write(node())
    return made


def test_what_fits_is_no_matter(stage: Stage) -> None:
    """Two cores are two pods of one; a pod that nobody bound counts for nothing."""
    stage.write(pod("a", node="n1", cpu="1"), pod("b", node="n1", cpu="1000m"), pod("c", cpu="64"))

    assert stage.findings == []


def test_a_pod_too_many_is_objected_to(stage: Stage) -> None:
    """The finding names the node, what is asked for and what there is; once for each node."""
    for name in "abcd":
        stage.write(pod(name, node="n1", cpu="900m"))

    assert stage.signatures == ["a node is over-committed"]
    assert (
        "its 3 pods need 2.7 CPUs, but the node has 2 CPUs; the last one, pod c"
        in stage.findings[0].text
    )


def test_the_number_of_pods_is_a_resource(stage: Stage) -> None:
    """A fourth pod that asks for nothing is one too many."""
    stage.write(*(pod(name, node="n1") for name in "abcd"))

    assert stage.signatures == ["a node is over-committed"]
    assert "need 4 pods, but the node has 3 pods" in stage.findings[0].text


@pytest.mark.parametrize("phase", ["Succeeded", "Failed"])
def test_what_is_over_gives_its_room_back(stage: Stage, phase: str) -> None:
    first = pod("a", node="n1", cpu="2")
    stage.write(first, pod("a", node="n1", cpu="2", ready=True))
    stage.write(pod("a", node="n1", cpu="2", phase=phase), pod("b", node="n1", cpu="2"))
    stage.delete(pod("b"))
    stage.write(pod("c", node="n1", cpu="2"))

    assert stage.findings == []


def test_a_resize_beyond_the_room_is_for_the_kubelet_to_defer(stage: Stage) -> None:
    stage.write(pod("a", node="n1", cpu="1"), pod("b", node="n1", cpu="1"))
    stage.write(pod("b", node="n1", cpu="2"))

    assert stage.findings == []


def test_a_pod_is_not_blamed_for_a_resource_that_it_does_not_request(stage: Stage) -> None:
    stage.write(pod("a", node="n1", cpu="2"), node(cpu="1"), pod("b", node="n1"))
    assert stage.findings == []

    stage.write(pod("c", cpu="1"), pod("c", node="n1", cpu="1"))
    assert stage.signatures == ["a node is over-committed"]


@pytest.mark.parametrize("claimed", ["example.com/gpu", "example.com/other"])
def test_devices_of_a_resource_claim_are_not_the_nodes_own(stage: Stage, claimed: str) -> None:
    bound = pod("a", node="n1")
    bound["spec"]["containers"][0]["resources"]["requests"]["example.com/gpu"] = "1"
    mappings = [{"resourceName": claimed}]
    bound["status"]["extendedResourceClaimStatus"] = {"requestMappings": mappings}
    stage.write(bound)

    assert bool(stage.findings) == (claimed != "example.com/gpu")
