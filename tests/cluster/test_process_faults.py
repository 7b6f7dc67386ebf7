"""Faults of processes and disks do to a cluster what they do on Linux."""

from collections.abc import Iterator

import pytest

from kactors.cluster.simulated import SimulatedCluster
from kactors.cluster.topology import Topology
from kactors.faults import At, Fault, FaultPlan, For, KillActor, Stop
from kactors.scenario import deployment

pytestmark = pytest.mark.slow


@pytest.fixture(params=["exact", "fast"])
def cluster(request: pytest.FixtureRequest) -> Iterator[SimulatedCluster]:
    topology = Topology.of(masters=1, nodes=1, dns_replicas=0, detail=request.param)
    with SimulatedCluster(topology, seed=1) as cluster:
        cluster.wait_until_ready()
        yield cluster


def strike(cluster: SimulatedCluster, fault: Fault, seconds: float) -> None:
    cluster.world.inject(FaultPlan((fault,)))
    cluster.world.run_for(seconds)


def nodes_of_pods(cluster: SimulatedCluster) -> list[str | None]:
    return [pod["spec"].get("nodeName") for pod in cluster.observer.objects("pods", "default")]


def test_a_killed_scheduler_waits_for_its_own_lease(cluster: SimulatedCluster) -> None:
    strike(cluster, KillActor("m1/kube-scheduler", start=At(0)), 0.1)
    cluster.apply(deployment("web", replicas=1))
    cluster.world.run_for(15.0)
    assert nodes_of_pods(cluster) == [None]
    cluster.world.run_for(8.0)
    assert nodes_of_pods(cluster) == ["n1"]


def test_the_only_leaders_go_on_after_a_pause(cluster: SimulatedCluster) -> None:
    strike(cluster, Stop("m1", start=At(1), end=For(25)), 28.0)
    cluster.apply(deployment("web", replicas=1))
    cluster.world.run_for(2.0)
    assert nodes_of_pods(cluster) == ["n1"]
