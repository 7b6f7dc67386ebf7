"""The sources of the simulated metrics that autoscalers read."""

import pytest

from kactors.cluster.simulated import SimulatedCluster
from kactors.cluster.topology import Topology
from kactors.controllers.podautoscaler.metrics import METRIC
from tests.cluster.manifests import deployment
from tests.cluster.running import ready_pods, run_until


@pytest.mark.slow
@pytest.mark.parametrize(
    ("described", "metric", "key"),
    [("other", "queue", "queue"), ("default", "a.org|b|c:d", "a.org_b_c_d")],
)
def test_a_metric_is_read_from_the_own_namespace(described: str, metric: str, key: str) -> None:
    """Upstream ignores the name of a described Namespace; annotations allow few characters."""
    source = {
        "describedObject": {"apiVersion": "v1", "kind": "Namespace", "name": described},
        "metric": {"name": metric},
        "target": {"type": "AverageValue", "averageValue": "1"},
    }
    autoscaler = {
        "apiVersion": "autoscaling/v2",
        "kind": "HorizontalPodAutoscaler",
        "metadata": {"name": "web", "namespace": "default"},
        "spec": {
            "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"},
            "maxReplicas": 5,
            "metrics": [{"type": "Object", "object": source}],
        },
    }
    metadata = {"name": "default", "annotations": {METRIC + key: "2"}}
    namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": metadata}
    with SimulatedCluster(Topology.of(masters=1, nodes=1, dns_replicas=0), seed=1) as cluster:
        cluster.wait_until_ready()
        cluster.apply(namespace, deployment("web", 1), autoscaler)
        run_until(cluster, lambda: len(ready_pods(cluster)) == 2, 60)
