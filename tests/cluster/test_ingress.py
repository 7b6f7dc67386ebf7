"""Requests from outside, through a load balancer and an Ingress controller, to pods."""

import pytest

from kactors.api.objects import Object, field, replaced
from kactors.cluster.addresses import ADMIN_HOST
from kactors.cluster.builtin_manifests import ingress_manifests
from kactors.cluster.simulated import SimulatedCluster
from kactors.cluster.topology import CloudOptions, Topology
from kactors.cluster.traffic import CallOutcome, TrafficTarget
from tests.cluster.manifests import deployment, service
from tests.cluster.running import ready_pods, run_until

SHOP: Object = {
    "apiVersion": "networking.k8s.io/v1",
    "kind": "Ingress",
    "metadata": {"name": "shop", "namespace": "default"},
    "spec": {
        "rules": [
            {
                "host": "shop.example.org",
                "http": {
                    "paths": [
                        {
                            "path": "/",
                            "pathType": "Prefix",
                            "backend": {"service": {"name": "web", "port": {"number": 80}}},
                        }
                    ]
                },
            }
        ]
    },
}


@pytest.mark.parametrize(
    ("spec", "annotations"),
    [({}, {}), ({"clusterIP": "None"}, {"kubernetes.io/ingress.class": "kactors"})],
)
def test_an_ingress_leads_from_outside_to_pods(spec: Object, annotations: Object) -> None:
    """By the host of the request; another host finds nothing."""
    topology = Topology.of(masters=1, nodes=2, dns_replicas=0, cloud=CloudOptions())
    web = service("web")
    web["spec"] |= spec
    manifests = ingress_manifests(1)
    if not spec:  # a role from an earlier release is enough for a Service with an address
        (role,) = [obj for obj in manifests if obj["kind"] == "ClusterRole"]
        role["rules"] = [rule for rule in role["rules"] if rule["resources"] != ["endpointslices"]]
    with SimulatedCluster(topology, seed=4) as cluster:
        cluster.wait_until_ready()
        ingress = replaced(SHOP, annotations, "metadata", "annotations")
        cluster.apply(*manifests, deployment("web", 2), web, ingress)

        def address(plural: str, name: str, namespace: str) -> str:
            found = cluster.observer.object(plural, name, namespace) or {}
            points = field(found, "status", "loadBalancer", "ingress", default=()) or ()
            return str(points[0]["ip"]) if points else ""

        run_until(cluster, lambda: len(ready_pods(cluster)) == 2, 60)
        run_until(cluster, lambda: len(ready_pods(cluster, "kube-system")) == 1, 60)
        run_until(cluster, lambda: bool(address("services", "ingress", "kube-system")), 60)
        cluster.world.run_for(5)
        balancer = address("services", "ingress", "kube-system")
        shop = TrafficTarget(name=balancer, host="shop.example.org", period_seconds=0.5)
        other = TrafficTarget(name=balancer, host="other.example.org", period_seconds=0.5)
        served, refused = (cluster.add_traffic(target, [ADMIN_HOST]) for target in (shop, other))
        cluster.world.run_for(20)
        assert served.counts[CallOutcome.SERVED] >= served.calls - 1 > 20
        assert len(served.served_by) == 2
        assert refused.counts[CallOutcome.REFUSED] >= refused.calls - 1 > 20
        run_until(cluster, lambda: address("ingresses", "shop", "default") == balancer, 20)
        cluster.apply(replaced(manifests[-1], "ClusterIP", "spec", "type"))
        run_until(cluster, lambda: not address("ingresses", "shop", "default"), 20)
