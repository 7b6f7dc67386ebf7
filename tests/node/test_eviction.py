"""Evictions by the kubelet: their causes, and the choice of pods."""

from kactors.node.pods.pressure import SYSTEM_CRITICAL
from tests.node.cluster import NodeCluster
from tests.node.test_pressure import QUICK, asking

SMALL = {"cpu": "4", "memory": "1Gi", "pods": "10"}


def test_pods_cannot_use_reserved_memory() -> None:
    with NodeCluster(capacity=SMALL, reserved={"memory": "300Mi"}) as cluster:
        cluster.run_pod(behaviour=QUICK | {"memory-bytes": "700000000"})
        cluster.until(lambda: cluster.phase() == "Failed", 30)


def test_a_greedy_pod_is_the_victim_even_if_it_is_terminating() -> None:
    with NodeCluster(capacity=SMALL) as cluster:
        cluster.run_pod(
            "old", behaviour=QUICK | {"memory-bytes": "700000000", "stop-seconds": "200"}
        )
        cluster.until_ready("old")
        cluster.delete_pod("old", grace=300)
        modest = QUICK | {"memory-bytes": "300000000"}
        cluster.run_pod("new", behaviour=modest, containers=[asking("400Mi")])
        cluster.world.run_for(40)
        assert cluster.phase("new") == "Running"


def test_a_critical_pod_that_is_rejected_anyway_preempts_nothing() -> None:
    with NodeCluster(capacity=SMALL) as cluster:
        large = [asking("600Mi")]
        cluster.run_pod(behaviour=QUICK, containers=large)
        cluster.until_ready("web")
        cluster.run_pod(
            "agent", containers=large, priority=SYSTEM_CRITICAL, nodeSelector={"a": "b"}
        )
        cluster.world.run_for(10)
        assert (cluster.phase(), cluster.status("agent").get("reason")) == (
            "Running",
            "NodeAffinity",
        )


def test_a_pod_that_was_deleted_by_force_leaves_its_room_at_once() -> None:
    """The scheduler gives that room away, although the containers still run."""
    with NodeCluster(capacity=SMALL) as cluster:
        large = [asking("600Mi")]
        cluster.run_pod("old", behaviour=QUICK | {"stop-seconds": "20"}, containers=large)
        cluster.until_ready("old")
        cluster.store.write(cluster.key("Pod", "old"), None)
        cluster.run_pod("new", behaviour=QUICK, containers=large)
        cluster.world.run_for(10)
        assert cluster.phase("new") == "Running"
