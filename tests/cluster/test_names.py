"""Services reached by name: from every node and from pods, through CoreDNS and kube-proxy."""

from collections.abc import Iterator
from functools import partial
from typing import Any
from unittest.mock import patch

import pytest

from kactors.api.meta import name_of, uid_of
from kactors.cluster.simulated import SimulatedCluster
from kactors.cluster.topology import Topology
from kactors.cluster.traffic import CallOutcome, TrafficTarget
from kactors.faults import At, DeletePods, FaultPlan, For, StopActor
from kactors.node.kubelet import Kubelet
from tests.cluster.manifests import deployment, service
from tests.cluster.running import all_run, ready_pods, run_until

pytestmark = [pytest.mark.slow, pytest.mark.own_copy]

REVISION = "deployment.kubernetes.io/revision"


@pytest.fixture(scope="module")
def cluster() -> Iterator[SimulatedCluster]:
    """Give a master and four nodes with a Service ``web`` before 8 pods."""
    with SimulatedCluster(Topology.of(masters=1, nodes=4, detail="fast"), seed=11) as made:
        made.wait_until_ready()
        made.apply(deployment("web", 8, **patient("web:1")), service("web"))
        run_until(made, lambda: len(ready_pods(made)) == 8, 60)
        spread_dns(made)
        made.world.run_for(3)
        yield made


def spread_dns(cluster: SimulatedCluster) -> None:
    """Move a DNS server, if both run on the node that was the first to be ready."""
    pods = sorted(cluster.observer.objects("pods", "kube-system"), key=name_of)
    if len({pod["spec"]["nodeName"] for pod in pods}) < len(pods):
        name = name_of(pods[0])
        cluster.call(lambda client: client.resource("pods").delete(name, "kube-system"))
        cluster.world.run_for(40)
    left = cluster.observer.objects("pods", "kube-system")
    assert len({pod["spec"]["nodeName"] for pod in left}) == 2


def patient(image: str) -> dict[str, Any]:
    """Return what makes pods serve as long as some proxy may send them calls, and not before."""
    pods = deployment("web", 8, image)["spec"]["template"]
    (container,) = pods["spec"]["containers"]
    container["readinessProbe"] = {"tcpSocket": {"port": 8080}, "periodSeconds": 1}
    container["lifecycle"] = {"preStop": {"sleep": {"seconds": 5}}}
    return {"template": pods}


@pytest.mark.nightly
def test_all_pods_are_reached_by_name_from_every_node() -> None:
    """From nothing to a Deployment behind a Service, whose name all nodes and pods resolve."""
    with SimulatedCluster(Topology.of(masters=1, nodes=5), seed=1) as cluster:
        cluster.wait_until_ready()
        cluster.apply(deployment("web", 15), service("web"))
        run_until(cluster, lambda: len(ready_pods(cluster)) == 15, 60)
        cluster.world.run_for(3)
        nodes = cluster.add_traffic(
            TrafficTarget(name="web.default.svc.cluster.local.", period_seconds=2)
        )
        pods = cluster.add_traffic(
            TrafficTarget(name="web", period_seconds=2, from_pods="default/web-")
        )
        cluster.world.run_for(10)

        stored = {uid_of(pod) for pod in ready_pods(cluster)}
        assert not nodes.failures
        assert not pods.failures
        assert {call.source for call in nodes.latest} == set(cluster.topology.node_names)
        assert len({call.source for call in pods.latest}) > 5
        assert {call.service for call in nodes.latest} == {"default/web"}
        assert set(nodes.served_by) <= stored
        assert len(nodes.served_by) > 5
        assert not cluster.world.given_up


def test_no_call_fails_while_pods_roll_over_and_back(cluster: SimulatedCluster) -> None:
    """Old pods serve until no table leads to them any more; then the calls go to new ones."""
    traffic = cluster.add_traffic(TrafficTarget(name="web.default", period_seconds=0.5))
    cluster.world.run_for(5)

    for image in ("web:2", "web:1"):
        cluster.apply(deployment("web", 8, **patient(image)))
        run_until(cluster, partial(all_run, cluster, 8, image), 90)
        cluster.world.run_for(2)
        new = {uid_of(pod) for pod in ready_pods(cluster)}
        cluster.world.run_for(5)
        assert {call.pod_uid for call in list(traffic.latest)[-10:]} <= new

    traffic.stop()
    assert traffic.counts[CallOutcome.SERVED] == traffic.calls > 200
    kept = cluster.observer.objects("replicasets", "default")
    revisions = [replica_set["metadata"]["annotations"][REVISION] for replica_set in kept]
    assert sorted(revisions) == ["2", "3"]


def test_names_are_answered_while_one_server_is_away(cluster: SimulatedCluster) -> None:
    """The node of one of two DNS servers dies: a part of the calls fails until that is known."""
    away = dns_node(cluster)
    traffic = cluster.add_traffic(
        TrafficTarget(name="web.default.svc.cluster.local.", period_seconds=1, timeout_seconds=12),
        [name for name in cluster.topology.node_names if name != away],
    )
    cluster.world.crash(away)
    cluster.world.run_for(40)
    assert 0.1 * traffic.calls < traffic.counts[CallOutcome.SERVED] < 0.9 * traffic.calls

    cluster.world.run_for(45)  # the endpoints on the dead node are not ready; earlier calls ended
    before = traffic.counts[CallOutcome.SERVED], traffic.calls
    cluster.world.run_for(20)
    assert traffic.counts[CallOutcome.SERVED] - before[0] == traffic.calls - before[1] > 10


def dns_node(cluster: SimulatedCluster) -> str:
    """Return the node of the first DNS server."""
    pods = cluster.observer.objects("pods", "kube-system")
    first: str = min(pods, key=name_of)["spec"]["nodeName"]
    return first


def test_what_is_not_there_is_told_apart(cluster: SimulatedCluster) -> None:
    """No such name, nobody behind a name, nobody at an address: each has an outcome of its own."""
    cluster.apply(service("empty", "10.96.0.30"))
    cluster.world.run_for(3)
    kinds = {
        "nobody": CallOutcome.NO_SUCH_HOST,
        "empty": CallOutcome.REFUSED,
        "10.0.1.250": CallOutcome.TIMED_OUT,
    }

    records = [cluster.add_traffic(TrafficTarget(name=name), ["n1"]) for name in kinds]
    cluster.world.run_for(8)

    for record, outcome in zip(records, kinds.values(), strict=True):
        record.stop()
        assert record.calls == record.counts[outcome] > 0


def test_names_come_back_after_somebody_deletes_dns(cluster: SimulatedCluster) -> None:
    """The masters see to it that CoreDNS and its Service are there."""
    cluster.call(lambda client: client.resource("services").delete("kube-dns", "kube-system"))
    cluster.call(lambda client: client.resource("deployments").delete("coredns", "kube-system"))
    traffic = cluster.add_traffic(TrafficTarget(name="web"))
    cluster.world.run_for(5)
    assert traffic.counts[CallOutcome.TIMED_OUT] > 0

    cluster.world.run_for(85)
    before = traffic.counts[CallOutcome.SERVED], traffic.calls
    cluster.world.run_for(5)
    traffic.stop()

    assert traffic.counts[CallOutcome.SERVED] - before[0] == traffic.calls - before[1] > 5


def test_a_container_starts_while_the_network_of_its_node_is_stopped(
    cluster: SimulatedCluster,
) -> None:
    """When a node shuts down, its network may stop before its kubelet."""
    stops = [StopActor(f"n{n}/network", start=At(0), end=For(10)) for n in range(1, 5)]
    cluster.world.inject(FaultPlan((*stops, DeletePods("kube-system/", grace=0, start=At(1)))))

    with patch.object(Kubelet, "on_start", autospec=True, side_effect=Kubelet.on_start) as restart:
        cluster.world.run_for(30)

    assert not restart.called
    assert len(ready_pods(cluster, "kube-system")) == 2
