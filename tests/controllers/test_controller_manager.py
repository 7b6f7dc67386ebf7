"""Tests of the manager: one of two works, and the other takes over."""

from functools import partial

import pytest

from kactors.actors import Address, System
from kactors.client.config import ClientConfig
from kactors.client.controller import ControllerContext
from kactors.client.leader_election import LeaderElectionConfig
from kactors.controllers.controller_manager import (
    CONTROLLERS,
    NAME,
    ControllerManager,
    InspectManager,
    ManagerConfig,
    ManagerReport,
)
from tests.controllers.cluster import ControlPlane
from tests.controllers.objects import deployment

HOSTS = ("m1", "m2")


def start(plane: ControlPlane) -> None:
    """Start two managers."""
    election = LeaderElectionConfig(
        name=NAME, retry_period=0.5, renew_deadline=2.0, lease_duration=4.0
    )
    config = ManagerConfig(
        client=plane.config, as_account=lambda _: plane.config, election=election
    )
    for host in HOSTS:
        plane.world.add_host(host).deploy(partial(ControllerManager, config), NAME)


def report(plane: ControlPlane, host: str) -> ManagerReport:
    """Ask a manager what it does."""

    async def main(system: System) -> ManagerReport:
        return await system.ref(Address(host, NAME)).request(InspectManager())

    found: ManagerReport = plane.world.call("c", main)
    return found


def leaders(plane: ControlPlane) -> list[str]:
    """Return which managers lead."""
    return [host for host in HOSTS if plane.world.hosts[host].machine.up
            and report(plane, host).leading]  # fmt: skip


@pytest.mark.slow
def test_a_standby_takes_over() -> None:
    """Work goes on after the host of the leader has crashed, and when it is back, one leads."""
    with ControlPlane() as plane:
        start(plane)
        plane.settle(2.0)
        (first,) = leaders(plane)
        plane.create("deployments", deployment("web", replicas=3))
        plane.settle()
        assert len(plane.names("pods")) == 3
        plane.world.hosts[first].machine.crash()
        plane.set("deployments", "default/web", 5, "spec", "replicas")
        plane.settle(10.0)
        (second,) = leaders(plane)
        assert second != first
        assert len(plane.names("pods")) == 5
        plane.world.hosts[first].machine.restart()
        plane.settle(5.0)
        assert leaders(plane) == [second]
        assert report(plane, first).leader == report(plane, second).leader


@pytest.mark.slow
def test_a_leader_that_is_cut_off_stops_and_begins_anew() -> None:
    """Cut off from the apiservers a manager ends its term; later it leads again."""
    with ControlPlane() as plane:
        start(plane)
        plane.settle(2.0)
        (first,) = leaders(plane)
        (other,) = set(HOSTS) - {first}
        plane.world.hosts[other].machine.crash()
        plane.world.hosts["api-1"].machine.crash()
        plane.settle(10.0)
        assert leaders(plane) == []
        plane.world.hosts["api-1"].machine.restart()
        plane.settle(40.0)
        assert leaders(plane) == [first]
        assert report(plane, first).terms == 2
        plane.create("deployments", deployment("web", replicas=2))
        plane.settle(5.0)
        assert len(plane.names("pods")) == 2
        assert report(plane, first).unsynced == {}


def test_every_controller_is_there_under_upstreams_name() -> None:
    """Names are upstream's; most have an account of their own."""
    assert len(CONTROLLERS) == 46
    assert [name for name, kind in CONTROLLERS.items() if not kind.account] == [
        "serviceaccount-token-controller"
    ]


#: ``v1.EventSource{Component: ...}`` in kubernetes pkg/controller/*; the others tell nothing.
COMPONENTS = {
    "replicaset-controller": "replicaset-controller",
    "replicationcontroller-controller": "replication-controller",
    "deployment-controller": "deployment-controller",
    "statefulset-controller": "statefulset-controller",
    "daemonset-controller": "daemonset-controller",
    "job-controller": "job-controller",
    "cronjob-controller": "cronjob-controller",
    "node-lifecycle-controller": "node-controller",
    "taint-eviction-controller": "taint-eviction-controller",
    "device-taint-eviction-controller": "device-taint-eviction-controller",
    "endpointslice-controller": "endpoint-slice-controller",
    "endpointslice-mirroring-controller": "endpoint-slice-mirroring-controller",
    "endpoints-controller": "endpoint-controller",
    "garbage-collector-controller": "garbage-collector-controller",
    "disruption-controller": "controllermanager",
    "persistentvolume-binder-controller": "persistentvolume-controller",
    "horizontal-pod-autoscaler-controller": "horizontal-pod-autoscaler",
    "persistentvolume-attach-detach-controller": "attachdetach-controller",
    "resourceclaim-controller": "resource_claim",
    "storage-version-migrator-controller": "storage-version-migrator-controller",
}


#: How many objects are worked on at a time: ``--concurrent-*-syncs`` of kube-controller-manager,
#: and what cmd/kube-controller-manager/app/core.go gives the others. All others have 5.
WORKERS = {
    "daemonset-controller": 2,
    "disruption-controller": 1,
    "garbage-collector-controller": 20,
    "kube-apiserver-serving-clustertrustbundle-publisher-controller": 1,
    "namespace-controller": 10,
    "node-lifecycle-controller": 8,
    "persistentvolume-binder-controller": 2,
    "persistentvolume-expander-controller": 10,
    "persistentvolume-protection-controller": 1,
    "persistentvolumeclaim-protection-controller": 1,
    "podcertificaterequest-cleaner-controller": 1,
    "resourceclaim-controller": 10,
    "root-ca-certificate-publisher-controller": 1,
    "serviceaccount-controller": 1,
    "simulated-volume-attacher": 10,
    "taint-eviction-controller": 8,
}


def test_controllers_have_as_many_workers_as_upstream() -> None:
    context = ControllerContext(config=ClientConfig(replicas=[Address("a", "apiserver")]))
    workers = {name: kind.factory(context).workers for name, kind in CONTROLLERS.items()}

    assert {name: count for name, count in workers.items() if count != 5} == WORKERS


def test_events_come_from_upstreams_components() -> None:
    """Events name the controllers as upstream does, not as our actors."""
    context = ControllerContext(config=ClientConfig(replicas=[Address("a", "apiserver")]))
    named = {name: kind.factory(context).component for name, kind in CONTROLLERS.items()}

    assert {name: component for name, component in named.items() if component} == COMPONENTS


@pytest.mark.slow
def test_a_controller_in_the_manager_tells_events_under_its_own_name() -> None:
    with ControlPlane() as plane:
        start(plane)
        plane.settle(2.0)
        plane.create("deployments", deployment("web", replicas=1))
        plane.settle()
        events = plane.objects("events").values()
        told = {(event["source"]["component"], event["reason"]) for event in events}

    assert ("deployment-controller", "ScalingReplicaSet") in told
    assert ("replicaset-controller", "SuccessfulCreate") in told
    assert all(event["reportingComponent"] == event["source"]["component"] for event in events)


def test_some_controllers_make_more_requests() -> None:
    """The limits of the collector and of namespaces are multiples of that of all others."""
    limited = ClientConfig(replicas=(Address("a", "apiserver"),), qps=20.0, burst=30)
    config = ManagerConfig(client=limited, as_account=lambda _: limited)
    found = {name: config.config_of(kind) for name, kind in CONTROLLERS.items()}
    others = {(limit.qps, limit.burst) for name, limit in found.items()
              if name not in {"garbage-collector-controller", "namespace-controller"}}  # fmt: skip
    assert others == {(20.0, 30)}
    assert found["garbage-collector-controller"].qps == 40.0
    namespaces = found["namespace-controller"]
    assert (namespaces.qps, namespaces.burst) == (400.0, 3000)


PAUSES = {
    "job-controller": (1.0, 60.0),
    "endpointslice-controller": (1.0, 1000.0),
    "endpointslice-mirroring-controller": (1.0, 100.0),
    "namespace-controller": (0.005, 60.0),
    "certificatesigningrequest-signing-controller": (0.2, 1000.0),
    "certificatesigningrequest-approving-controller": (0.2, 1000.0),
    "horizontal-pod-autoscaler-controller": (15.0, 15.0),
}
"""The controllers whose first and longest pause after failures are not 5 ms and 1000 s."""


def test_failures_are_followed_by_upstreams_pauses() -> None:
    async def main(system: System) -> dict[str, tuple[float, float]]:
        del system
        found = {}
        for name, kind in CONTROLLERS.items():
            controller = kind.factory(
                ControllerContext(config=ClientConfig(replicas=(Address("a", "b"),)))
            )
            limiter = controller.rate_limiter()
            pauses = [limiter.when("x") for _ in range(30)]
            found[name] = (pauses[0], pauses[-1])
        return found

    with ControlPlane() as plane:
        found = plane.world.call("c", main)
    assert found == {name: PAUSES.get(name, (0.005, 1000.0)) for name in CONTROLLERS}
