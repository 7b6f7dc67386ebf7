"""The autoscaler's decisions: which group grows and by how much, and which node can go."""

from typing import Any

import pytest

from kactors.api.objects import Object
from kactors.api.times import parse_time
from kactors.cloud.messages import NodeGroup
from kactors.cluster.autoscaler.drainability import DrainContext, budgets_of
from kactors.cluster.autoscaler.scaling import (
    ClusterModel,
    GroupBackoff,
    best_growth,
    removable,
    template_node,
    utilization,
)
from kactors.wire import evolve

SMALL = (("cpu", "2"), ("memory", "4Gi"), ("pods", "110"))
LARGE = (("cpu", "8"), ("memory", "32Gi"), ("pods", "110"))
OWNER = {
    "apiVersion": "apps/v1",
    "kind": "ReplicaSet",
    "name": "web",
    "uid": "r",
    "controller": True,
}


def group(name: str, capacity: Any = SMALL, **more: Any) -> NodeGroup:
    """Return a node group."""
    return NodeGroup(name, most=more.pop("most", 10), capacity=capacity, **more)


def pod(name: str, cpu: str, node: str = "", owner: Object | None = OWNER, **spec: Any) -> Object:
    """Return a pod of a ReplicaSet."""
    metadata: Object = {"name": name, "namespace": "default", "uid": name}
    if owner is not None:
        metadata["ownerReferences"] = [owner]
    main = {"name": "main", "image": "web", "resources": {"requests": {"cpu": cpu}}}
    placed = {"nodeName": node} if node else {}
    return {
        "apiVersion": "v1", "kind": "Pod", "metadata": metadata, "status": {},
        "spec": {"containers": [main], "schedulerName": "default-scheduler", **placed, **spec},
    }  # fmt: skip


def model(*pods: Object, nodes: int = 0) -> ClusterModel:
    """Return a cluster of small nodes ``n0``, ``n1``, ..."""
    return ClusterModel(
        [template_node(group("n"), f"n{index}") for index in range(nodes)], pods, {}
    )


SEVEN = [pod(f"p{number}", "600m") for number in range(7)]


@pytest.mark.parametrize(
    ("groups", "expected"),
    [
        ([group("small")], ("small", 3, 7)),
        ([group("small", most=1)], ("small", 1, 3)),
        ([group("small"), group("large", LARGE)], ("large", 1, 7)),
        ([group("small", priority=1), group("large", LARGE)], ("small", 3, 7)),
        ([group("tiny", (("cpu", "500m"), ("memory", "1Gi"), ("pods", "9")))], None),
        ([group("tainted", taints=(("only", "gpu", "NoSchedule"),))], None),
        ([], None),
    ],
)
def test_the_group_that_helps_most_grows_by_what_the_pods_need(
    groups: list[NodeGroup], expected: tuple[str, int, int] | None
) -> None:
    """Priority comes first; a group whose nodes would not take the pods does not grow."""
    found = best_growth(model, groups, SEVEN)
    answer = None if found is None else (found.group.name, found.count, len(found.pods))
    assert answer == expected


def test_pods_that_want_to_be_apart_need_a_node_each() -> None:
    """The scheduler's own filters decide."""
    apart = {
        "podAntiAffinity": {
            "requiredDuringSchedulingIgnoredDuringExecution": [
                {"labelSelector": {}, "topologyKey": "kubernetes.io/hostname"}
            ]
        }
    }
    pods = [pod(f"p{number}", "100m", affinity=apart) for number in range(4)]
    found = best_growth(model, [group("small")], pods)
    assert found is not None
    assert found.count == 4


def test_nodes_go_whose_pods_find_a_place_elsewhere() -> None:
    """Empty ones, and little used ones as long as there is room."""
    pods = {
        "n0": [pod("a", "1500m", "n0")],
        "n1": [pod("b", "400m", "n1")],
        "n2": [pod("c", "400m", "n2")],
        "n3": [],
    }
    nodes = [template_node(group("n"), name) for name in pods]
    found = removable(
        lambda: model(*(pod for of in pods.values() for pod in of), nodes=4),
        nodes, lambda name: pods[name], tuple(pods), 0.5, DrainContext(0),
    )  # fmt: skip
    assert found == ["n3", "n1"]


def test_the_evictions_of_one_node_count_for_the_next() -> None:
    """A budget with one eviction lets one of two nodes go, and a node may say that it stays."""
    pods = {name: [pod(name, "100m", name)] for name in ("n0", "n1", "n2")}
    nodes = [template_node(group("n"), name) for name in pods]
    nodes[0]["metadata"]["annotations"] = {
        "cluster-autoscaler.kubernetes.io/scale-down-disabled": "true"
    }
    budget = {
        "metadata": {"namespace": "default"},
        "spec": {"selector": {}},
        "status": {"disruptionsAllowed": 1},
    }
    found = removable(
        lambda: model(*(pod for of in pods.values() for pod in of), nodes=3),
        nodes, lambda name: pods[name], tuple(pods), 0.5, DrainContext(0, budgets_of([budget])),
    )  # fmt: skip
    assert found == ["n1"]


def test_pods_that_should_have_ended_do_not_count() -> None:
    late = pod("late", "1")
    late["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z"
    node, pods = template_node(group("n"), "n0"), [pod("a", "500m"), late]
    deleted_ns = parse_time("2026-01-01T00:00:00Z")
    assert utilization(node, pods, deleted_ns) == 0.75
    assert utilization(node, pods, deleted_ns + 61 * 10**9) == 0.25


def test_a_group_that_fails_waits_longer_each_time() -> None:
    """Five minutes, ten, twenty, thirty; three hours without a failure are forgiven."""
    backoff, now, pauses = GroupBackoff(), 0.0, []
    for _ in range(5):
        backoff.fail("a", now)
        began = now
        while backoff.holds("a", now):
            now += 60
        pauses.append((now - began) / 60)
    assert pauses == [5, 10, 20, 30, 30]
    now += 10_800
    backoff.fail("a", now)
    assert backoff.holds("a", now + 299)
    assert not backoff.holds("a", now + 300)
    assert not backoff.holds("b", now)


def test_a_full_group_is_as_good_as_none() -> None:
    """The next one grows."""
    full = evolve(group("small", priority=9, most=1), instances=("n0",))
    found = best_growth(model, [full, group("large", LARGE)], SEVEN)
    assert found is not None
    assert found.group.name == "large"


def test_pods_of_other_schedulers_make_a_group_grow() -> None:
    assert best_growth(model, [group("small")], [pod("a", "1", schedulerName="mine")])


def test_a_nominated_pod_takes_room_on_its_node() -> None:
    nominated = {**pod("a", "2"), "status": {"nominatedNodeName": "n0"}}
    assert model(nominated, nodes=2).place(pod("b", "1")) == "n1"


def test_a_node_that_must_stay_keeps_no_other_node() -> None:
    pinned = pod("b", "100m", "n0", nodeSelector={"kubernetes.io/hostname": "n0"})
    pods = {"n0": [pod("a", "100m", "n0"), pinned], "n1": [pod(n, "100m", "n1") for n in "cd"]}
    nodes = [template_node(group("n"), name) for name in pods]
    cluster = model(*pods["n0"], *pods["n1"], nodes=2)
    found = removable(lambda: cluster, nodes, pods.__getitem__, tuple(pods), 0.5, DrainContext(0))
    assert found == ["n1"]
