"""A cluster in a cloud: nodes are instances, load balancers admit clients from outside."""

from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from kactors.api.meta import labels_of, name_of, uid_of
from kactors.api.objects import Object, field
from kactors.cloud.node_controllers import is_uninitialised
from kactors.cluster.addresses import ADMIN_HOST
from kactors.cluster.errors import ClusterError
from kactors.cluster.simulated import SimulatedCluster
from kactors.cluster.topology import CloudOptions, Topology
from kactors.cluster.traffic import CallOutcome, TrafficTarget
from tests.cluster.manifests import deployment, service
from tests.cluster.running import ready_pods, run_until

pytestmark = pytest.mark.slow


@contextmanager
def in_the_cloud(masters: int, nodes: int, pods: int) -> Iterator[SimulatedCluster]:
    """Give a cluster of instances on which so many pods run."""
    topology = Topology.of(
        masters=masters, nodes=nodes, cloud=CloudOptions(region="moon"), detail="fast"
    )
    with SimulatedCluster(topology, seed=5) as made:
        made.wait_until_ready()
        made.apply(deployment("web", pods))
        run_until(made, lambda: len(ready_pods(made)) == pods, 60)
        yield made


@pytest.fixture
def cluster() -> Iterator[SimulatedCluster]:
    """Give three masters and four instances, on which eight pods run."""
    with in_the_cloud(3, 4, 8) as made:
        yield made


@pytest.fixture(scope="module")
def small() -> Iterator[SimulatedCluster]:
    """Give one master and two instances, on which four pods run."""
    with in_the_cloud(1, 2, 4) as made:
        yield made


def test_a_vanished_instance_is_forgotten_and_its_pods_run_elsewhere(
    cluster: SimulatedCluster,
) -> None:
    """Its Node goes a minute after it fell silent, not five; then its pods, and others come."""
    nodes = cluster.observer.objects("nodes")
    assert [labels_of(node)["topology.kubernetes.io/region"] for node in nodes] == ["moon"] * 4
    assert not any(is_uninitialised(node) for node in nodes)
    assert cluster.cloud is not None
    assert sorted(cluster.cloud.routes) == [f"pods-{name_of(node)}" for node in nodes]
    lost = {uid_of(pod) for pod in ready_pods(cluster) if pod["spec"]["nodeName"] == "n1"}
    assert lost

    cluster.terminate_instance("n1")
    run_until(cluster, lambda: cluster.observer.object("nodes", "n1") is None, 60)
    run_until(
        cluster,
        lambda: not lost & {uid_of(pod) for pod in cluster.observer.objects("pods", "default")},
        90,
    )
    run_until(cluster, lambda: len(ready_pods(cluster)) == 8, 30)

    assert {pod["spec"]["nodeName"] for pod in ready_pods(cluster)} == {"n2", "n3", "n4"}
    routes = cluster.cloud.routes
    run_until(cluster, lambda: sorted(routes) == ["pods-n2", "pods-n3", "pods-n4"], 20)
    assert not [pair for pair in cluster.world.given_up if pair[0] != "n1"]


@pytest.mark.own_copy
def test_an_instance_that_is_off_keeps_its_node(small: SimulatedCluster) -> None:
    """It is marked, so that no pods go there, and is a node like others when it is on again."""
    small.stop_instance("n1")
    run_until(small, lambda: "shutdown" in taints(small, "n1"), 70)

    small.start_instance("n1")
    run_until(small, lambda: not taints(small, "n1"), 30)
    run_until(small, lambda: len(ready_pods(small)) == 4, 60)


def taints(cluster: SimulatedCluster, name: str) -> set[str]:
    """Return the last words of the keys of a Node's taints."""
    node = cluster.observer.object("nodes", name)
    assert node is not None, f"there is no node {name}"
    return {taint["key"].rpartition("/")[2] for taint in field(node, "spec", "taints", default=())}


@pytest.mark.own_copy
def test_a_load_balancer_lets_in_who_is_outside(small: SimulatedCluster) -> None:
    """Calls to its address are served by the Service's pods; it goes when the Service goes."""
    ports = [{"port": 80, "targetPort": 8080, "nodePort": 30080}]
    small.apply(service("web", type="LoadBalancer", ports=ports))
    run_until(small, lambda: bool(ingress(small)), 20)
    small.world.run_for(3)

    traffic = small.add_traffic(
        TrafficTarget(name=ingress(small), period_seconds=0.2), [ADMIN_HOST]
    )
    small.world.run_for(10)
    stored = {uid_of(pod) for pod in ready_pods(small)}
    assert traffic.counts[CallOutcome.SERVED] == traffic.calls > 30
    assert set(traffic.served_by) == stored

    small.call(lambda client: client.resource("services").delete("web", "default"))
    run_until(small, lambda: small.observer.object("services", "web", "default") is None, 20)
    assert small.cloud is not None
    assert not small.cloud.load_balancers
    small.world.run_for(3)
    served = traffic.counts[CallOutcome.SERVED]
    small.world.run_for(5)
    assert traffic.counts[CallOutcome.SERVED] == served


def test_a_load_balancer_leaves_nodes_out_that_have_no_endpoint() -> None:
    """Where traffic must stay on its node; its health checks find that within ten seconds."""
    with in_the_cloud(1, 2, 1) as cluster:
        ports = [{"port": 80, "targetPort": 8080, "nodePort": 30080}]
        local = service("web", type="LoadBalancer", ports=ports, externalTrafficPolicy="Local")
        cluster.apply(local)
        run_until(cluster, lambda: bool(ingress(cluster)), 20)
        cluster.world.run_for(15)
        assert cluster.cloud is not None
        (pod,) = ready_pods(cluster)
        (left_out,) = cluster.cloud.unhealthy.values()
        assert left_out == {"n1", "n2"} - {pod["spec"]["nodeName"]}
        traffic = cluster.add_traffic(
            TrafficTarget(name=ingress(cluster), period_seconds=0.2), [ADMIN_HOST]
        )
        cluster.world.run_for(10)
        assert traffic.counts[CallOutcome.SERVED] == traffic.calls > 30


def ingress(cluster: SimulatedCluster) -> str:
    """Return the address of the load balancer; empty if there is none yet."""
    found = cluster.observer.object("services", "web", "default")
    ingresses = field(found or {}, "status", "loadBalancer", "ingress", default=())
    return ingresses[0]["ip"] if ingresses else ""


@pytest.mark.own_copy
def test_another_instance_joins(small: SimulatedCluster) -> None:
    """A node that is launched later is initialised, gets a range and a route, and becomes ready."""
    name = small.add_node()
    small.wait_until_ready(30)

    node = small.observer.object("nodes", name)
    assert node is not None
    assert node["spec"]["providerID"].endswith("i-00003")
    assert small.cloud is not None
    routes = small.cloud.routes
    run_until(small, lambda: f"pods-{name}" in routes, 20)
    assert routes[f"pods-{name}"].cidr == node["spec"]["podCIDR"]


def test_only_instances_can_be_switched_off() -> None:
    """Without a cloud there is nobody to ask, and the message says what to change."""
    with (
        SimulatedCluster(Topology.of(masters=1, nodes=1)) as cluster,
        pytest.raises(ClusterError, match=r"give Topology\(cloud=True\)"),
    ):
        cluster.stop_instance("n1")


@pytest.mark.own_copy
@pytest.mark.parametrize("ranges", [[], ["192.0.2.0/24"]])
def test_a_call_for_a_page_passes_a_load_balancer_once(small, ranges):
    spec = {"externalTrafficPolicy": "Local", "loadBalancerSourceRanges": ranges}
    small.apply(service("web", type="LoadBalancer", **spec))
    small.world.run_for(10)
    traffic = small.add_traffic(TrafficTarget(name="web", page="/"), [ADMIN_HOST])
    small.world.run_for(8)

    assert {call.node for call in traffic.latest} == {"n1", "n2"}
    assert not traffic.failures


@pytest.mark.own_copy
def test_a_load_balancer_without_healthy_nodes_lets_no_program_in(small):
    small.apply(service("web", type="LoadBalancer"))
    small.world.run_for(10)
    outside = small.world.network.tcp.stack(ADMIN_HOST)
    assert outside.route(ingress(small), 80).target is not None

    small.cloud.unhealthy |= {name: {"n1", "n2"} for name in small.cloud.load_balancers}

    assert outside.route(ingress(small), 80).target is None


def test_a_cloud_controller_manager_that_loses_its_lease_starts_anew() -> None:
    with in_the_cloud(1, 1, 1) as made:

        def lease() -> Object:
            leases = made.observer.objects("leases", "kube-system")
            return next(found for found in leases if name_of(found) == "cloud-controller-manager")

        first = lease()["spec"]["holderIdentity"]
        metadata = {"name": name_of(lease()), "namespace": "kube-system"}
        spec = {"holderIdentity": "another", "leaseDurationSeconds": 20}
        made.apply({**lease(), "metadata": metadata, "spec": spec})
        run_until(made, lambda: lease()["spec"]["holderIdentity"] not in {first, "another"}, 60)
