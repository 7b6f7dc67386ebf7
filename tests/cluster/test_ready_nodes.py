"""Nodes take pods only once their first taint is gone, and work is given to a cluster then."""

from collections import Counter

import pytest

from kactors.cluster.readiness import takes_pods
from kactors.cluster.simulated import SimulatedCluster
from kactors.cluster.topology import Topology
from tests.seeds import usually


def node(ready: str, *taints: str) -> dict:
    return {
        "spec": {"taints": [{"key": key, "effect": "NoSchedule"} for key in taints]},
        "status": {"conditions": [{"type": "Ready", "status": ready}]},
    }


def test_a_node_that_starts_takes_no_pods() -> None:
    assert takes_pods(node("True"))
    assert takes_pods(node("True", "dedicated"))
    assert not takes_pods(node("True", "node.kubernetes.io/not-ready"))
    assert not takes_pods(node("True", "node.cloudprovider.kubernetes.io/uninitialized"))
    assert not takes_pods(node("False"))


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(usually(1, nightly=4)))
def test_dns_servers_of_a_new_cluster_are_on_different_nodes(seed: int) -> None:
    with SimulatedCluster(Topology.of(masters=1, nodes=3), seed=seed) as cluster:
        cluster.wait_until_ready()
        pods = cluster.observer.objects("pods")
        places = Counter(pod["spec"]["nodeName"] for pod in pods)
        assert list(places.values()) == [1, 1]
