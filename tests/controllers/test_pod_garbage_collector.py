"""Tests of pods that no other component would remove."""

import pytest

from kactors.api.meta import name_of
from kactors.api.objects import Object
from kactors.controllers.pod_garbage_collector import PodGarbageCollector, find_waste
from tests.controllers.cluster import ControlPlane
from tests.controllers.objects import node, pod


def waste(pods: list[Object], nodes: list[Object], *gone: str, threshold: int = 0) -> list[str]:
    """Return the names of pods to be removed."""
    return sorted(name_of(waste.pod) for waste in find_waste(pods, nodes, gone, threshold))


def test_the_oldest_that_have_ended_go() -> None:
    """Beyond the threshold, pods that have ended go, oldest first; others never."""
    pods = [pod(f"p{age}", phase="Succeeded", created=age) for age in range(5)]
    pods.append(pod("running", created=-1))
    assert waste(pods, [], threshold=3) == ["p0", "p1"]
    assert waste(pods, [], threshold=0) == []


@pytest.mark.parametrize(
    ("phases", "threshold", "removed"),
    [
        ("Failed Succeeded Failed", 1, "ab"),
        ("Failed Succeeded", 0, ""),
        ("Failed Succeeded", -1, ""),
        ("Running Succeeded Failed", 1, "b"),
        ("Failed Succeeded", 1, "a"),
        ("Failed Succeeded", 5, ""),
        ("Failed Succeeded Evicted", 1, "ac"),
        ("Running Succeeded Evicted", 1, "c"),
    ],
)
def test_evicted_pods_go_first(phases: str, threshold: int, removed: str) -> None:
    """The rows of upstream's ``TestGCTerminated``: pods a, b, c, from the oldest."""
    pods = [
        pod(name, created=age, phase="Failed" if phase == "Evicted" else phase,
            status={"reason": "Evicted"} if phase == "Evicted" else None)
        for age, (name, phase) in enumerate(zip("abc", phases.split(), strict=False))
    ]  # fmt: skip
    assert "".join(waste(pods, [], threshold=threshold)) == removed


@pytest.mark.parametrize(
    ("ready", "effect", "removed"),
    [
        ("False", None, ""),
        ("True", "NoExecute", ""),
        ("False", "NoExecute", "bfg"),
        ("False", "NoSchedule", "bfg"),
        ("False", "PreferNoSchedule", "bfg"),
    ],
)
def test_pods_that_leave_a_node_out_of_service_go(
    ready: str, effect: str | None, removed: str
) -> None:
    """The rows of upstream's ``TestGCTerminating``: of whatever effect the taint is."""
    taints = [{"key": "node.kubernetes.io/out-of-service", "effect": effect}] if effect else []
    status = {"conditions": [{"type": "Ready", "status": ready}]}
    found = node("worker", spec={"taints": taints}, status=status)
    pods = [
        *(pod(name, node="worker", phase=phase)
          for name, phase in zip("acde", ("Running", "Pending", "Unknown", "Failed"), strict=True)),
        *(pod(name, node="worker", phase=phase, deleted=True)
          for name, phase in zip("bfg", ("Running", "Failed", "Succeeded"), strict=True)),
    ]  # fmt: skip
    assert "".join(waste(pods, [found])) == removed


def test_pods_without_a_node() -> None:
    """Pods on nodes that are gone go, and pods that leave without ever having been on one."""
    lost, safe = pod("lost", node="gone"), pod("safe", node="there")
    leaving = pod("leaving", deleted=True)
    waiting = pod("waiting")
    assert waste([lost, safe, leaving, waiting], [node("there")], "gone") == ["leaving", "lost"]


def test_nodes_out_of_service() -> None:
    """Pods that leave a node which is off need not wait for its kubelet."""
    taint = {"key": "node.kubernetes.io/out-of-service", "effect": "NoExecute"}
    off = node("off", spec={"taints": [taint]}, status={})
    claimed = node("claimed", spec={"taints": [taint]})
    pods = [pod("a", node="off", deleted=True), pod("b", node="claimed", deleted=True),
            pod("c", node="off")]  # fmt: skip
    assert waste(pods, [off, claimed]) == ["a"]


def test_a_node_is_missed_for_a_while() -> None:
    """Pods of a deleted node stay for forty seconds at least, then fail and go."""
    with ControlPlane() as plane:
        plane.run(PodGarbageCollector)
        plane.create("nodes", node("n1"))
        plane.create("pods", pod("p", node="n1"))
        plane.create("pods", pod("q", node="never"))
        plane.settle(10.0)
        plane.delete("nodes", "n1")
        plane.settle(40.0)
        assert plane.names("pods") == ["p", "q"]
        plane.settle(45.0)
        assert plane.names("pods") == []


@pytest.mark.parametrize("start", [0.1, 7.3, 25.1, 30.7, 100.3, 110.9])
def test_a_new_collector_needs_forty_seconds_for_the_pods_of_a_deleted_node(start: float) -> None:
    with ControlPlane() as plane:
        plane.create("pods", pod("p", node="gone"))
        plane.settle(start)
        plane.run(PodGarbageCollector)
        plane.settle(39.0)
        assert plane.names("pods") == ["p"]
        plane.settle()
        assert plane.names("pods") == []
