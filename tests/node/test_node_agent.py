"""The registration of a Node that exists already."""

from tests.node.cluster import NodeCluster

ZONE = "topology.kubernetes.io/zone"


def test_a_new_kubelet_restores_only_the_standard_labels() -> None:
    with NodeCluster(labels={ZONE: "a", "pool": "web"}) as cluster:
        cluster.world.run_for(5)
        cluster.change("Node", "n1", {ZONE: "b", "pool": "spare"}, "metadata", "labels")
        cluster.world.hosts["n1"].system.stop("kubelet")
        cluster.world.run_for(5)
        cluster.start_kubelet()
        cluster.world.run_for(5)
        labels = (cluster.get("Node", "n1") or {})["metadata"]["labels"]
        assert (labels[ZONE], labels["pool"]) == ("a", "spare")
