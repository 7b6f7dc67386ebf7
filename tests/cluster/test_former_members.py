"""Calls that stale endpoints lead to a pod which the Service does not select."""

import pytest

from kactors.api.meta import name_of, uid_of
from kactors.cluster.addresses import ADMIN_HOST
from kactors.cluster.builtin_manifests import ingress_manifests
from kactors.cluster.simulated import SimulatedCluster
from kactors.cluster.topology import Topology
from kactors.cluster.traffic import TrafficTarget
from kactors.scenario import deployment, service
from tests.cluster.test_ingress import SHOP

WAYS = ["cluster IP", "node port", "balancer", "ingress", "headless ingress"]
pytestmark = [pytest.mark.slow, pytest.mark.own_copy, pytest.mark.parametrize("way", WAYS)]


@pytest.fixture(scope="module")
def cluster():
    with SimulatedCluster(Topology.of(1, 2, cloud=True, detail="fast"), seed=4) as made:
        made.wait_until_ready()
        made.apply(*ingress_manifests(1), SHOP, deployment("web", 1), deployment("green", 1))
        made.world.run_for(20)
        yield made


def start_calls(cluster, way):
    """Start calls that reach the Service ``web`` in one of the possible ways."""
    spec = {"clusterIP": "None"} if "headless" in way else {"type": "LoadBalancer"}
    (web,) = cluster.apply(service("web", **spec))
    cluster.world.run_for(10)
    target = {"name": "web", "period_seconds": 0.05}
    if "ingress" in way:
        target |= {"name": "ingress.kube-system", "host": "shop.example.org"}
    elif way == "node port":
        port = web["spec"]["ports"][0]["nodePort"]
        target |= {"name": cluster.observer.machine("n1").node_ip, "port": port}
    host = "n1" if way == "cluster IP" else ADMIN_HOST
    return cluster.add_traffic(TrafficTarget(**target), [host])


def test_the_old_pods_serve_after_a_switch_of_the_selector(cluster, way):
    traffic = start_calls(cluster, way)
    cluster.world.run_for(1)
    cluster.world.hosts["m1"].system.stop("kube-controller-manager")
    cluster.world.run_for(0.1)
    cluster.apply(service("web", selector={"app": "green"}))
    cluster.world.run_for(1)

    assert traffic.latest[-1].pod.startswith("default/web-")
    assert not traffic.failures


@pytest.mark.parametrize(("heir", "outcome"), [("web", "served"), ("green", "misrouted")])
def test_the_heir_of_an_address_serves_only_if_it_is_selected(cluster, way, heir, outcome):
    traffic = start_calls(cluster, way)
    pods = cluster.observer.objects("pods", "default")
    (pod,) = [pod for pod in pods if name_of(pod).startswith(heir)]
    gone = {"kind": "Pod", "name": "gone", "uid": "gone"}
    stale = {
        "apiVersion": "discovery.k8s.io/v1",
        "kind": "EndpointSlice",
        "metadata": {"name": name_of(cluster.observer.objects("endpointslices", "default")[-1])},
        "addressType": "IPv4",
        "endpoints": [{"addresses": [pod["status"]["podIP"]], "targetRef": gone}],
    }
    cluster.world.hosts["m1"].system.stop("kube-controller-manager")
    cluster.world.run_for(0.1)
    cluster.apply(stale)
    cluster.world.run_for(2)

    assert (traffic.latest[-1].pod_uid, traffic.latest[-1].outcome.value) == (uid_of(pod), outcome)
