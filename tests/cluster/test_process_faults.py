"""Faults of processes and disks do to a cluster what they do on Linux."""

from collections.abc import Iterator
from types import SimpleNamespace
from typing import cast

import pytest

from kactors.client import LeaderElector
from kactors.cluster.simulated import SimulatedCluster
from kactors.cluster.topology import Topology
from kactors.faults import (
    At,
    DiskFull,
    DiskSyncError,
    DiskWriteError,
    Fault,
    FaultPlan,
    For,
    Kill,
    KillActor,
    Reboot,
    Stop,
)
from kactors.runtime import sleep
from kactors.scenario import NoTwoLead, View, deployment
from tests.seeds import usually

pytestmark = pytest.mark.slow


LEVELS = ["exact", "fast"]
#: For tests in which etcd plays no part.
at_one_level = pytest.mark.parametrize("cluster", usually(["fast"], nightly=LEVELS), indirect=True)


@pytest.fixture(params=LEVELS)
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


@at_one_level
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


@pytest.mark.parametrize(("kind", "is_released"), [(Reboot, True), (Kill, False)])
@at_one_level
def test_only_a_reboot_releases_a_lease_and_only_that_of_the_scheduler(
    cluster: SimulatedCluster, kind: type[Reboot | Kill], *, is_released: bool
) -> None:
    strike(cluster, kind("m1", start=At(1), end=For(5)), 2.0)

    assert not cluster.world.hosts["m1"].machine.up
    assert (cluster.observer.lease_holder("kube-scheduler") == "") is is_released
    assert cluster.observer.lease_holder("kube-controller-manager")


def test_the_watches_of_a_killed_host_break_at_once(cluster: SimulatedCluster) -> None:
    streams = cluster.world.hosts["n1"].system.streams
    cluster.world.run_for(3.0)
    assert streams.count > 0
    strike(cluster, Kill("m1", start=At(0), end=For(5)), 0.1)
    assert streams.count == 0


@pytest.mark.parametrize("cluster", ["exact"], indirect=True)
@pytest.mark.parametrize("kind", [DiskWriteError, DiskSyncError])
def test_etcd_exits_alone_when_its_disk_fails(
    cluster: SimulatedCluster, kind: type[DiskWriteError | DiskSyncError]
) -> None:
    strike(cluster, kind("m1", start=At(0), end=For(20)), 35.0)
    cells = cluster.world.hosts["m1"].system.cells

    assert (cells["etcd"].lives > 2, cells["kube-apiserver"].lives) == (True, 1)
    assert cluster.apply(deployment("web", replicas=1))


@at_one_level
def test_a_full_disk_evicts_pods_and_taints_its_node(cluster: SimulatedCluster) -> None:
    def taints() -> list[str]:
        (node,) = cluster.observer.objects("nodes")
        return [taint["key"] for taint in node["spec"].get("taints") or ()]

    def states() -> list[str]:
        pods = cluster.observer.objects("pods", "default")
        return sorted(pod["status"].get("reason") or pod["status"]["phase"] for pod in pods)

    cluster.apply(deployment("web", replicas=2))
    cluster.world.run_for(15.0)
    strike(cluster, DiskFull("n1", start=At(0), end=For(20)), 305.0)
    assert taints() == ["node.kubernetes.io/disk-pressure"]
    assert states() == ["Evicted"] * 2 + ["Pending"] * 2
    cluster.world.run_for(45.0)
    assert (taints(), states()) == ([], ["Evicted"] * 2 + ["Running"] * 2)


@pytest.mark.parametrize("is_stubborn", [False, True])
def test_a_leader_that_was_paused_is_excused_only_until_its_next_renewal(
    monkeypatch: pytest.MonkeyPatch, *, is_stubborn: bool
) -> None:
    async def never_give_up(elector: LeaderElector, _term: object) -> None:
        while True:
            await elector._renew()
            await sleep(2)

    if is_stubborn:
        monkeypatch.setattr(LeaderElector, "_keep_lease", never_give_up)
    topology = Topology.of(masters=3, nodes=1, dns_replicas=0, detail="fast")
    with SimulatedCluster(topology, seed=1) as cluster:
        cluster.wait_until_ready()
        leader = cluster.observer.controller_manager_leader()
        assert leader is not None
        strike(cluster, Stop(leader, start=At(0), end=For(40)), 40.0)
        view, objections = cast("View", SimpleNamespace(cluster=cluster)), []
        for _ in range(130):
            cluster.world.run_for(0.1)
            objections.append(NoTwoLead().missing(view))

    assert any(objections) is is_stubborn


@pytest.mark.parametrize("action", ["stop_instance", "terminate_instance"])
def test_the_end_of_a_fault_starts_no_instance_that_the_cloud_has_switched_off(action: str) -> None:
    with SimulatedCluster(Topology.of(masters=1, nodes=1, cloud=True), seed=1) as cluster:
        strike(cluster, Kill("n1", start=At(0.1), end=For(1)), 0.5)
        getattr(cluster, action)("n1")
        cluster.world.run_for(1)

        assert not cluster.world.hosts["n1"].machine.up
