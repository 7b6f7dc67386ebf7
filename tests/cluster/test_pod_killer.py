"""Faults of pods: they are deleted, or their containers killed."""

from collections.abc import Iterator

import pytest

from kactors.api.meta import name_of, uid_of
from kactors.cluster.simulated import SimulatedCluster
from kactors.cluster.topology import Topology
from kactors.faults import At, DeletePods, FaultPlan, For, KillContainers, KillProcess, OutOfMemory
from kactors.scenario.workload import deployment

pytestmark = [pytest.mark.slow, pytest.mark.own_copy]


@pytest.fixture(scope="module")
def cluster() -> Iterator[SimulatedCluster]:
    """Yield a cluster with two pods of one Deployment."""
    with SimulatedCluster(Topology.of(1, 1, dns_replicas=0), seed=1) as cluster:
        cluster.wait_until_ready()
        cluster.apply(deployment("web", 2))
        cluster.world.run_for(10)
        yield cluster


def test_as_many_pods_are_deleted_as_are_meant(cluster: SimulatedCluster) -> None:
    before = {uid_of(pod) for pod in cluster.observer.objects("pods", "default")}

    plan = FaultPlan((DeletePods("default/app=web?count=1", grace=0, start=At(0)),))
    injector = cluster.world.inject(plan)
    cluster.world.run_for(10)

    after = {uid_of(pod) for pod in cluster.observer.objects("pods", "default")}
    assert (len(before), len(after), len(before & after)) == (2, 2, 1)
    assert injector.counts()["DeletePods"].felt == 1


@pytest.mark.filterwarnings("ignore::kactors.faults.UntestedWarning")  # one is meant to miss
def test_containers_do_not_run_until_the_fault_ends(cluster: SimulatedCluster) -> None:
    """A kubelet starts them again; a fault of pods that there are not is never felt."""
    plan = FaultPlan(
        (
            KillContainers("default/app=web", start=At(0), end=For(30)),
            KillContainers("other/app=web", start=At(0), end=For(30)),
        )
    )
    injector = cluster.world.inject(plan)
    cluster.world.run_for(20)
    running = len(cluster.observer.running())
    cluster.world.run_for(60)

    assert (running, len(cluster.observer.running())) == (0, 2)
    assert injector.counts()["KillContainers"].felt == 1


@pytest.mark.own_copy
def test_the_first_container_can_be_killed_without_its_name(cluster: SimulatedCluster) -> None:
    meshed = deployment("meshed", 1)
    meshed["spec"]["template"]["spec"]["containers"].append({"name": "a-proxy", "image": "proxy"})
    cluster.apply(meshed)
    cluster.world.run_for(10)

    plan = FaultPlan((KillContainers("default/app=meshed", "#0", start=At(0), end=For(0.05)),))
    cluster.world.inject(plan)
    cluster.world.run_for(20)

    (pod,) = (pod for pod in cluster.observer.objects("pods") if name_of(pod).startswith("meshed"))
    restarts = {one["name"]: one["restartCount"] for one in pod["status"]["containerStatuses"]}
    assert restarts == {"meshed": 1, "a-proxy": 0}


@pytest.mark.filterwarnings("ignore::kactors.faults.UntestedWarning")  # one is meant to miss
def test_a_container_is_restarted_after_a_fault_of_its_process_or_memory(
    cluster: SimulatedCluster,
) -> None:
    """A function of time has no process with a name."""
    plan = FaultPlan(
        (
            OutOfMemory("default/app=web?count=1", start=At(0)),
            KillProcess("default/app=web", "nginx", start=At(0)),
        )
    )
    injector = cluster.world.inject(plan)
    cluster.world.run_for(20)

    pods = cluster.observer.objects("pods", "default")
    ends = [pod["status"]["containerStatuses"][0]["lastState"].get("terminated") for pod in pods]
    assert [(end["reason"], end["exitCode"]) for end in ends if end] == [("OOMKilled", 137)]
    counts = injector.counts()
    assert (counts["OutOfMemory"].felt, counts["KillProcess"].felt) == (1, 0)


def test_sigterm_ends_a_simulated_container_in_order(cluster: SimulatedCluster) -> None:
    fault = KillProcess("default/app=web?count=1", signal=15, start=At(0))
    cluster.world.inject(FaultPlan((fault,)))
    cluster.world.run_for(20)

    pods = cluster.observer.objects("pods", "default")
    ends = [pod["status"]["containerStatuses"][0]["lastState"].get("terminated") for pod in pods]
    assert [end["exitCode"] for end in ends if end] == [0]
