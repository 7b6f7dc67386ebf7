"""Pods with volumes and devices in a whole cluster: bound, provisioned, allocated."""

from collections.abc import Iterator

import pytest

from kactors.api.meta import annotations_of
from kactors.api.objects import Object, field
from kactors.cluster.simulated import SimulatedCluster
from kactors.cluster.topology import Topology
from tests.cluster.running import run_until

pytestmark = [pytest.mark.slow, pytest.mark.own_copy]

STORAGE = {"storage": "1Gi"}


@pytest.fixture(scope="module")
def cluster() -> Iterator[SimulatedCluster]:
    """Give a cluster that is ready."""
    with SimulatedCluster(Topology.of(masters=1, nodes=3), seed=3) as made:
        made.wait_until_ready()
        yield made


def pod(name: str, **spec: object) -> Object:
    """Return a pod."""
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "namespace": "default"},
        "spec": {"containers": [{"name": "main", "image": "web:1"}], **spec},
    }


def claim(name: str, of_class: str) -> Object:
    """Return a claim of a volume."""
    return {
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {"name": name, "namespace": "default"},
        "spec": {
            "accessModes": ["ReadWriteOnce"],
            "resources": {"requests": STORAGE},
            "storageClassName": of_class,
        },
    }


def storage_class(name: str, provisioner: str) -> Object:
    """Return a class whose volumes wait for the first pod."""
    return {
        "apiVersion": "storage.k8s.io/v1",
        "kind": "StorageClass",
        "metadata": {"name": name},
        "provisioner": provisioner,
        "volumeBindingMode": "WaitForFirstConsumer",
    }


def is_running(cluster: SimulatedCluster, name: str) -> bool:
    """Return whether a pod runs."""
    found = cluster.observer.object("pods", name, "default")
    return found is not None and field(found, "status", "phase") == "Running"


def test_a_volume_is_made_where_the_pod_goes(cluster: SimulatedCluster) -> None:
    """The claim gets the node's name, then its volume, and then the pod is bound."""
    cluster.apply(storage_class("late", "disk.example.com"))
    cluster.apply(claim("data", "late"))
    uses = [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]
    cluster.apply(pod("writer", volumes=uses))

    run_until(cluster, lambda: is_running(cluster, "writer"), 60)

    writer = cluster.observer.object("pods", "writer", "default")
    data = cluster.observer.object("persistentvolumeclaims", "data", "default")
    assert writer is not None
    assert data is not None
    selected = annotations_of(data)["volume.kubernetes.io/selected-node"]
    assert selected == writer["spec"]["nodeName"]
    assert data["status"]["phase"] == "Bound"


def test_a_local_volume_draws_the_pod_to_its_node(cluster: SimulatedCluster) -> None:
    """Of three nodes the pod gets the one that has the volume, and the volume is its claim's."""
    node = sorted(obj["metadata"]["name"] for obj in cluster.observer.objects("nodes"))[1]
    cluster.apply(storage_class("local", "kubernetes.io/no-provisioner"))
    here = {"key": "kubernetes.io/hostname", "operator": "In", "values": [node]}
    spec = {
        "capacity": STORAGE,
        "accessModes": ["ReadWriteOnce"],
        "storageClassName": "local",
        "local": {"path": "/disk"},
        "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [here]}]}},
    }
    volume = {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "disk-1"}}
    cluster.apply({**volume, "spec": spec})
    cluster.apply(claim("mine", "local"))
    uses = [{"name": "data", "persistentVolumeClaim": {"claimName": "mine"}}]
    cluster.apply(pod("local", volumes=uses))

    run_until(cluster, lambda: is_running(cluster, "local"), 60)

    found = cluster.observer.object("pods", "local", "default")
    disk = cluster.observer.object("persistentvolumes", "disk-1")
    assert found is not None
    assert disk is not None
    assert found["spec"]["nodeName"] == node
    assert disk["spec"]["claimRef"]["name"] == "mine"


def test_a_device_is_allocated(cluster: SimulatedCluster) -> None:
    """The claim says which device the pod has; a second pod finds none and waits."""
    node = sorted(obj["metadata"]["name"] for obj in cluster.observer.objects("nodes"))[2]
    group = "resource.k8s.io/v1"
    selectors = [{"cel": {"expression": 'device.driver == "gpu.example.com"'}}]
    gpu = {"apiVersion": group, "kind": "DeviceClass", "metadata": {"name": "gpu"}}
    cluster.apply({**gpu, "spec": {"selectors": selectors}})
    devices = {
        "driver": "gpu.example.com",
        "pool": {"name": node, "generation": 1, "resourceSliceCount": 1},
        "nodeName": node,
        "devices": [{"name": "gpu-0"}],
    }
    slices = {"apiVersion": group, "kind": "ResourceSlice", "metadata": {"name": "gpus"}}
    cluster.apply({**slices, "spec": devices})
    request = {"name": "one", "exactly": {"deviceClassName": "gpu"}}
    for name in ("first", "second"):
        made = {"apiVersion": group, "kind": "ResourceClaim"}
        metadata = {"name": name, "namespace": "default"}
        cluster.apply({**made, "metadata": metadata, "spec": {"devices": {"requests": [request]}}})

    cluster.apply(pod("first", resourceClaims=[{"name": "gpu", "resourceClaimName": "first"}]))
    run_until(cluster, lambda: is_running(cluster, "first"), 60)
    cluster.apply(pod("second", resourceClaims=[{"name": "gpu", "resourceClaimName": "second"}]))
    cluster.world.run_for(5)

    found = cluster.observer.object("resourceclaims", "first", "default")
    waits = cluster.observer.object("pods", "second", "default")
    assert found is not None
    assert waits is not None
    (result,) = found["status"]["allocation"]["devices"]["results"]
    assert (result["pool"], result["device"]) == (node, "gpu-0")
    assert [consumer["name"] for consumer in found["status"]["reservedFor"]] == ["first"]
    (condition,) = waits["status"]["conditions"]
    assert "cannot allocate all claims" in condition["message"]
