"""Tests of volumes that follow their pods through a whole cluster."""

import pytest

from kactors.api.meta import get_condition
from kactors.api.objects import Object, field
from kactors.client.rest import Client
from kactors.cluster import SimulatedCluster, Topology

pytestmark = pytest.mark.slow

CLASS = {
    "apiVersion": "storage.k8s.io/v1",
    "kind": "StorageClass",
    "metadata": {"name": "fast"},
    "provisioner": "disks.example.com",
    "volumeBindingMode": "WaitForFirstConsumer",
}
SIZE = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
DATABASE = {
    "apiVersion": "apps/v1",
    "kind": "StatefulSet",
    "metadata": {"name": "db", "namespace": "default"},
    "spec": {
        "replicas": 1,
        "selector": {"matchLabels": {"app": "db"}},
        "template": {
            "metadata": {"labels": {"app": "db"}},
            "spec": {
                "terminationGracePeriodSeconds": 1,
                "containers": [
                    {
                        "name": "main",
                        "image": "db:1",
                        "volumeMounts": [{"name": "data", "mountPath": "/data"}],
                    }
                ],
            },
        },
        "volumeClaimTemplates": [
            {"metadata": {"name": "data"}, "spec": {**SIZE, "storageClassName": "fast"}}
        ],
    },
}


def test_a_volume_moves_with_its_pod() -> None:
    """It is provisioned, attached and mounted; on another node it is so after the first let go."""

    async def pod(client: Client) -> Object | None:
        found = (await client.resource("pods").list("default")).items
        return found[0] if found else None

    async def attachments(client: Client) -> list[str]:
        found = (await client.resource("volumeattachments").list()).items
        return [
            attachment["spec"]["nodeName"]
            for attachment in found
            if attachment["status"]["attached"]
        ]

    async def cordon_and_delete(client: Client) -> None:
        node = field(await pod(client) or {}, "spec", "nodeName")
        await client.resource("nodes").patch(node, {"spec": {"unschedulable": True}})
        await client.resource("pods").delete("db-0", "default")

    with SimulatedCluster(Topology.of(1, 2, zones=("a",), dns_replicas=0), seed=5) as cluster:
        cluster.wait_until_ready()
        cluster.apply(CLASS, DATABASE)

        def runs_on() -> str:
            found = cluster.call(pod) or {}
            ready = (get_condition(found, "Ready") or {}).get("status") == "True"
            return field(found, "spec", "nodeName", default="") if ready else ""

        cluster.world.run_for(20.0)
        first = runs_on()
        assert first
        assert cluster.call(attachments) == [first]
        cluster.call(cordon_and_delete)
        cluster.world.run_for(40.0)
        second = runs_on()
        assert second not in {"", first}
        assert cluster.call(attachments) == [second]


def test_a_volume_without_a_driver_is_mounted() -> None:
    """Many provisioners have a slash in their names, which no driver may have."""
    disks = {**CLASS, "provisioner": "example.com/disk", "volumeBindingMode": "Immediate"}
    with SimulatedCluster(Topology.of(1, 1, dns_replicas=0), seed=5) as cluster:
        cluster.wait_until_ready()
        cluster.apply(disks, DATABASE)
        cluster.world.run_for(30.0)

        (pod,) = cluster.observer.objects("pods", "default")
        assert (get_condition(pod, "Ready") or {}).get("status") == "True"
