"""An application grows from 3 to 30 pods with its load, and loses a zone, in a simulation."""

from pathlib import Path

from kactors.client import is_true, labels_of, name_of
from kactors.cluster import (
    CallOutcome,
    NodePool,
    SimulatedCluster,
    Topology,
    TrafficTarget,
    read_manifests,
)

pool = NodePool(name="web", count=3, least=3, most=12)
cluster = SimulatedCluster(Topology(masters=1, pools=(pool,), cloud=True), seed=1)
cluster.wait_until_ready()
manifests = [doc.obj for doc in read_manifests(str(Path(__file__).with_name("shop.yaml")), "shop")]


def wait_for(pods, seconds):
    """Run until so many pods are ready on machines that are there; return their zones."""
    until = cluster.world.time + seconds
    while cluster.world.time < until:
        cluster.world.run_for(5)
        nodes = {name_of(node): node for node in cluster.observer.objects("nodes")}
        up = [
            labels_of(nodes[pod["spec"]["nodeName"]])["topology.kubernetes.io/zone"]
            for pod in cluster.observer.objects("pods", "shop")
            if is_true(pod, "Ready") and cluster.world.hosts[pod["spec"]["nodeName"]].machine.up
        ]
        if len(up) == pods:
            return set(up)
    raise AssertionError(f"{len(up)} of {pods} pods are ready after {seconds} s")


cluster.apply(*manifests)
wait_for(3, seconds=60)

service = next(obj for obj in manifests if obj["kind"] == "Service")
service["metadata"]["annotations"] = {"behaviour.kactors.dev/load-milli": "15000"}
cluster.apply(service)
assert wait_for(30, seconds=180) == {"zone-a", "zone-b", "zone-c"}
assert len(cluster.observer.objects("nodes")) >= 8

calls = cluster.add_traffic(TrafficTarget(name="web.shop"), ["n1"])
for node in cluster.observer.objects("nodes"):
    if labels_of(node)["topology.kubernetes.io/zone"] == "zone-b":
        cluster.world.crash(name_of(node))
wait_for(30, seconds=240)
assert calls.counts[CallOutcome.SERVED] > calls.counts[CallOutcome.TIMED_OUT] > 0

calls = cluster.add_traffic(TrafficTarget(name="web.shop"), ["n1"])
cluster.world.run_for(10)
assert calls.counts[CallOutcome.SERVED] > 0.9 * calls.calls
cluster.world.close()
