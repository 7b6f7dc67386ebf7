"""Pods with claimed volumes in a whole cluster."""

import pytest

from kactors.api.objects import Object
from kactors.cluster.simulated import SimulatedCluster
from kactors.cluster.topology import Topology
from tests.cluster.running import ready_pods, run_until

pytestmark = pytest.mark.slow

STORAGE: tuple[Object, ...] = (
    {
        "apiVersion": "storage.k8s.io/v1",
        "kind": "StorageClass",
        "metadata": {"name": "fast"},
        "provisioner": "disks.example.org",
    },
    {
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {"name": "data", "namespace": "default"},
        "spec": {
            "storageClassName": "fast",
            "accessModes": ["ReadWriteOnce"],
            "resources": {"requests": {"storage": "1Gi"}},
        },
    },
)


def database(name: str) -> Object:
    """Return a pod that mounts the claim."""
    volume = {"name": "data", "persistentVolumeClaim": {"claimName": "data"}}
    main = {"name": "db", "image": "db", "volumeMounts": [{"name": "data", "mountPath": "/data"}]}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "namespace": "default"},
        "spec": {"containers": [main], "volumes": [volume]},
    }


def test_a_restarted_scheduler_places_pods_with_volumes() -> None:
    """It reads of storage what the first such pod needs, while it still waits for the others."""
    with SimulatedCluster(Topology.of(masters=1, nodes=1, dns_replicas=0), seed=1) as cluster:
        cluster.wait_until_ready()
        cluster.world.run_for(3)  # service accounts follow their namespaces
        cluster.apply(*STORAGE, database("one"))
        run_until(cluster, lambda: len(ready_pods(cluster)) == 1, 60)
        cluster.world.hosts["m1"].system.kill("kube-scheduler", "a test")
        cluster.world.run_for(5)
        cluster.apply(database("two"))
        run_until(cluster, lambda: len(ready_pods(cluster)) == 2, 60)
        assert cluster.world.given_up == []
