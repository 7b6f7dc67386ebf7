"""A fault of a pod's network strikes that pod, and neither its node nor its neighbours."""

import pytest

from kactors.api.meta import is_true
from kactors.cluster import SimulatedCluster, Topology
from kactors.cluster.traffic import TrafficTarget
from kactors.faults import At, Constant, For, PodDelay, PodLoss, PodPartition, PodThrottle
from kactors.node.proxy.obstacle import Stop
from kactors.scenario.chaos_manifests import read_chaos_manifests
from tests.node.test_program_routes import Network, pod

pytestmark = [pytest.mark.slow, pytest.mark.own_copy]

WHEN = {"start": At(0), "end": For(30)}
EXPERIMENT = """
apiVersion: chaos-mesh.org/v1alpha1
kind: NetworkChaos
metadata: {name: deaf-cart}
spec: {action: loss, mode: all, selector: {labelSelectors: {side: cart}}, loss: {loss: "100"}}
"""


def probed(name, probe):
    manifest = pod(name, "n1")
    manifest["spec"]["containers"][0]["readinessProbe"] = {**probe, "periodSeconds": 2}
    return manifest


@pytest.fixture(scope="module")
def network():
    with SimulatedCluster(Topology.of(masters=1, nodes=2, dns_replicas=0), seed=1) as cluster:
        cluster.wait_until_ready()
        cluster.world.run_for(5)
        http = {"httpGet": {"port": 80}}
        cluster.apply(
            pod("cart", "n1"),
            probed("cart-http", http),
            probed("cart-exec", {"exec": {"command": ["true"]}}),
            probed("neighbour", http),
            pod("far", "n2"),
        )
        network = Network(cluster)
        cluster.world.run_for(20)
        assert not unready(network)
        yield network


def unready(network):
    observer = network.cluster.observer
    objects = [*observer.objects("pods", "default"), *observer.objects("nodes")]
    return {obj["metadata"]["name"] for obj in objects if not is_true(obj, "Ready")}


def calls(network, source, target):
    """Return the share of the simulated calls that are served, and the time of the slowest."""
    wanted = TrafficTarget(
        name=network.address(target), from_pods=f"default/{source}", period_seconds=0.1
    )
    traffic = network.cluster.add_traffic(wanted)
    network.world.run_for(3)
    traffic.stop()
    network.world.run_for(2.5)
    return 1 - len(traffic.failures) / traffic.calls, traffic.slowest


def reaches(network, source, target):
    """Return whether a real program's request is answered; a simulated call must agree."""
    answered = network.get(source, target) == target
    assert calls(network, source, target)[0] == answered
    return answered


def test_total_loss_spares_the_node_the_neighbour_and_commands(network):
    network.world.inject(read_chaos_manifests(EXPERIMENT, ("m1", "n1", "n2"), 90).plan)
    network.world.run_for(70)
    assert unready(network) == {"cart-http"}
    assert not reaches(network, "neighbour", "cart")
    assert reaches(network, "far", "neighbour")
    network.world.run_for(15)
    assert not unready(network)
    assert reaches(network, "far", "cart")


def test_a_partition_with_peers_leaves_other_connections_and_probes_alone(network):
    network.world.inject(PodPartition("default/side=cart", peers="default/far", **WHEN))
    network.world.run_for(1)
    assert not reaches(network, "far", "cart")
    assert not reaches(network, "cart-http", "far")
    assert reaches(network, "neighbour", "cart")
    assert not unready(network)


def test_a_call_that_times_out_records_the_fault_as_its_cause(network):
    network.world.inject(PodPartition("default/cart", start=At(0), end=For(5)))
    traffic = network.cluster.add_traffic(
        TrafficTarget(name=network.address("cart"), from_pods="default/far")
    )
    network.world.run_for(2)
    traffic.stop()
    network.world.run_for(5)
    assert {call.attempt.obstacle.stop for call in traffic.failures} == {Stop.POD_NETWORK}


def test_a_partition_like_a_network_policy_lets_probes_pass(network):
    network.world.inject(PodPartition("default/side=cart", spare_node=True, **WHEN))
    network.world.run_for(12)
    assert not unready(network)
    assert not reaches(network, "neighbour", "cart")


def test_one_pod_and_one_peer_with_the_same_labels_are_two_pods(network):
    one = "default/side=cart?count=1"
    network.world.inject(PodPartition(one, peers=one, **WHEN))
    network.world.run_for(1)
    assert network.get("cart-exec", "cart") != "cart"
    assert network.get("cart-http", "cart") == "cart"


def test_a_delay_slows_calls_and_fails_a_probe_only_beyond_its_timeout(network):
    network.world.inject(PodDelay("default/side=cart", Constant(0.3), **WHEN))
    assert calls(network, "far", "cart") == (1, pytest.approx(0.6, abs=0.02))  # with the handshake
    assert calls(network, "far", "neighbour")[1] < 0.02
    assert not unready(network)
    network.world.inject(PodDelay("default/side=cart", Constant(0.4), **WHEN))
    network.world.run_for(12)
    assert unready(network) == {"cart-http"}


def test_a_lost_packet_is_sent_again_until_the_call_times_out(network):
    network.world.inject(PodLoss("default/cart", 0.5, **WHEN))
    share, slowest = calls(network, "far", "cart")
    assert 0.55 < share < 0.95
    assert round(slowest, 1) in {1.2, 1.4, 1.8}  # a second for the handshake, the rest for data


def test_a_small_bandwidth_slows_the_answers_of_the_pod(network):
    network.world.inject(PodThrottle("default/cart", 50, **WHEN))
    network.world.run_for(1)
    assert network.get("far", "cart") != "cart"
    assert network.get("far", "cart", seconds=25) == "cart"


def test_a_pod_that_comes_later_is_not_struck(network):
    network.world.inject(PodPartition("default/side=cart", **WHEN))
    network.world.run_for(1)
    network.cluster.apply(pod("cart-new", "n1"))
    network.world.run_for(15)
    assert reaches(network, "far", "cart-new")
