"""Claimed volumes: bound, attached and mounted; they outlive pods, and fail as storage does."""

from typing import Any

import pytest

from kactors.api.objects import Object
from kactors.api.volume_binding import attached_volume_name, attachment_name
from kactors.faults import At, FaultPlan, For, VolumeLost, VolumeReadOnly, VolumeStuck
from kactors.faults.fault import Fault
from kactors.faults.injector import Counts
from kactors.node.errors import VolumeFailed
from tests.node.cluster import NodeCluster
from tests.node.objects import container

QUICK = {"pull-seconds": "1", "up-seconds": "0.1", "stop-seconds": "0.1"}
PATH = "/data/file"


def volume(size: str = "1Gi", mode: str = "ReadWriteOnce") -> Object:
    """Return a volume that is bound to the claim ``data``."""
    return {
        "apiVersion": "v1",
        "kind": "PersistentVolume",
        "metadata": {"name": "pv", "uid": "uid-of-pv"},
        "spec": {
            "capacity": {"storage": size},
            "accessModes": [mode],
            "csi": {"driver": "csi.example.org", "volumeHandle": "handle"},
            "claimRef": {"namespace": "default", "name": "data", "uid": "uid-of-data"},
        },
    }


def claim(phase: str = "Bound") -> Object:
    """Return the claim ``data``."""
    return {
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {"name": "data", "namespace": "default", "uid": "uid-of-data"},
        "spec": {"volumeName": "pv"},
        "status": {"phase": phase, "capacity": {"storage": "1Gi"}},
    }


class StorageCluster(NodeCluster):
    """A cluster with a claim that is bound to a volume."""

    def __init__(self, *nodes: str, **config: Any) -> None:
        super().__init__(*nodes, **{"controller_attach_detach": False, **config})
        self.put(volume())
        self.put(claim())
        store = next(iter(self.machines.values())).store
        self.world.services |= dict.fromkeys((VolumeLost, VolumeReadOnly, VolumeStuck), store)

    def run(self, name: str) -> None:
        """Run a pod that mounts the claim."""
        main = container(volumeMounts=[{"name": "data", "mountPath": "/data"}])
        source = {"persistentVolumeClaim": {"claimName": "data"}}
        self.run_pod(name, behaviour=QUICK, containers=[main], volumes=[{"name": "data", **source}])

    def files(self, name: str) -> Any:
        """Return the files of the pod's container."""
        runtime = self.life().runtime
        (found,) = runtime.containers(f"uid-of-{name}")
        return runtime.files(found.id)


def test_files_outlive_the_pod_that_wrote_them() -> None:
    """The next one finds them."""
    with StorageCluster() as cluster:
        cluster.run("one")
        cluster.until_ready("one")
        cluster.files("one").write(PATH, b"kept")
        cluster.delete_pod("one")
        cluster.until(lambda: cluster.get("Pod", "one") is None, 10)
        cluster.run("two")
        cluster.until_ready("two")
        assert cluster.files("two").read(PATH) == b"kept"


def test_a_pod_waits_for_its_claim_to_be_bound() -> None:
    with StorageCluster() as cluster:
        cluster.put(claim("Pending"))
        cluster.run("web")
        cluster.world.run_for(20)
        assert cluster.phase() == "Pending"
        cluster.put(claim())
        cluster.until_ready("web")


def test_a_pod_waits_for_its_volume_to_be_attached() -> None:
    """The node says which volumes must not be detached."""
    with StorageCluster(controller_attach_detach=True) as cluster:
        cluster.run("web")

        def complaints() -> int:
            reasons = [obj["reason"] for obj in cluster.objects("events").values()]
            return reasons.count("FailedMount")

        cluster.world.run_for(120)
        assert (cluster.phase(), complaints()) == ("Pending", 0), "so long that is no failure"
        cluster.world.run_for(10)
        assert complaints() == 1
        name = attachment_name("handle", "csi.example.org", "n1")
        cluster.put({"apiVersion": "storage.k8s.io/v1", "kind": "VolumeAttachment",
                     "metadata": {"name": name}, "status": {"attached": True}})  # fmt: skip
        cluster.until_ready("web")
        used = [attached_volume_name(volume())]

        def in_use() -> list[str]:
            node = cluster.get("Node", "n1") or {}
            return list(node["status"].get("volumesInUse") or ())

        cluster.until(lambda: in_use() == used, 15)
        cluster.delete_pod("web")
        cluster.until(lambda: in_use() == [], 30)


def test_a_volume_for_one_pod_is_not_shared() -> None:
    with StorageCluster() as cluster:
        cluster.put(volume(mode="ReadWriteOncePod"))
        cluster.run("one")
        cluster.until_ready("one")
        cluster.run("two")
        cluster.world.run_for(20)
        assert cluster.phase("two") == "Pending"
        cluster.delete_pod("one")
        cluster.until_ready("two")


def test_a_grown_volume_gives_its_claim_the_new_capacity() -> None:
    with StorageCluster(sync_seconds=5.0) as cluster:
        cluster.run("web")
        cluster.until_ready("web")
        cluster.put(volume("2Gi"))

        def capacity() -> str:
            found = cluster.get("PersistentVolumeClaim", "data") or {}
            return str(found["status"]["capacity"]["storage"])

        cluster.until(lambda: capacity() == "2Gi", 15)


@pytest.mark.parametrize("kind", [VolumeLost, VolumeReadOnly])
def test_a_volume_that_fails_refuses_its_container(kind: type[Fault]) -> None:
    """Until the fault is over; nothing of the files is lost."""
    with StorageCluster() as cluster:
        cluster.run("web")
        cluster.until_ready("web")
        files = cluster.files("web")
        files.write(PATH, b"before")
        fault = kind("default/data", start=At(0), end=For(10))  # type: ignore[call-arg]
        injector = cluster.world.inject(FaultPlan((fault,)))
        cluster.world.run_for(1)
        with pytest.raises(VolumeFailed):
            files.write(PATH, b"meanwhile")
        cluster.world.run_for(10)
        assert files.read(PATH) == b"before"
        assert injector.counts()[kind.__name__] == Counts(1, 1, 1)


def test_a_stuck_volume_holds_up_its_pod() -> None:
    with StorageCluster() as cluster:
        cluster.run("web")
        cluster.until_ready("web")
        cluster.world.inject(FaultPlan((VolumeStuck("default/data", start=At(0), end=For(60)),)))
        cluster.delete_pod("web")
        assert 58 < cluster.until(lambda: cluster.get("Pod", "web") is None, 90) < 65


def test_a_pod_does_not_wait_if_the_driver_requires_no_attachment() -> None:
    with StorageCluster(controller_attach_detach=True) as cluster:
        driver = {"metadata": {"name": "csi.example.org"}, "spec": {"attachRequired": False}}
        cluster.put({"apiVersion": "storage.k8s.io/v1", "kind": "CSIDriver", **driver})
        cluster.run("web")
        cluster.world.run_for(20)
        assert cluster.phase() == "Running"
        assert not (cluster.get("Node", "n1") or {})["status"].get("volumesInUse")


def attach_and_run(cluster: StorageCluster) -> None:
    """Run the pod ``web`` with an attached volume, until it is ready."""
    name = attachment_name("handle", "csi.example.org", "n1")
    cluster.put({"apiVersion": "storage.k8s.io/v1", "kind": "VolumeAttachment",
                 "metadata": {"name": name}, "status": {"attached": True}})  # fmt: skip
    cluster.run("web")
    cluster.until_ready("web")


def is_in_use(cluster: StorageCluster) -> bool:
    return bool((cluster.get("Node", "n1") or {})["status"].get("volumesInUse"))


@pytest.mark.parametrize("seed", range(3))
def test_a_volume_is_reported_in_use_before_its_pod_is_ready(seed: int) -> None:
    """Otherwise it would be detached without the usual wait if the node crashed then."""
    with StorageCluster(controller_attach_detach=True, seed=seed) as cluster:
        attach_and_run(cluster)
        assert is_in_use(cluster)


def test_a_volume_stays_in_use_while_its_kubelet_restarts() -> None:
    with StorageCluster(controller_attach_detach=True) as cluster:
        attach_and_run(cluster)
        cluster.world.run_for(15)
        cluster.world.inject(FaultPlan((VolumeStuck("default/data", start=At(0), end=For(60)),)))
        cluster.delete_pod("web")
        cluster.world.hosts["n1"].system.stop("kubelet")
        cluster.world.run_for(5)
        cluster.start_kubelet()
        assert cluster.until(lambda: not is_in_use(cluster), 120) > 55


def test_a_new_kubelet_unmounts_for_a_vanished_pod_that_had_no_sandbox() -> None:
    with StorageCluster(controller_attach_detach=True, pod_cidr="") as cluster:
        name = attachment_name("handle", "csi.example.org", "n1")
        cluster.put({"apiVersion": "storage.k8s.io/v1", "kind": "VolumeAttachment",
                     "metadata": {"name": name}, "status": {"attached": True}})  # fmt: skip
        cluster.run("web")
        cluster.world.run_for(15)
        assert is_in_use(cluster)
        cluster.world.hosts["n1"].system.stop("kubelet")
        cluster.world.run_for(5)
        cluster.store.write(cluster.key("Pod", "web"), None)
        cluster.start_kubelet()
        cluster.until(lambda: not is_in_use(cluster), 15)


def test_the_files_of_a_claim_are_no_ephemeral_storage() -> None:
    with StorageCluster() as cluster:
        main = container(
            volumeMounts=[{"name": "data", "mountPath": "/data"}],
            resources={"limits": {"ephemeral-storage": "1Ki"}},
        )
        data = {"name": "data", "persistentVolumeClaim": {"claimName": "data"}}
        cluster.run_pod(behaviour=QUICK, containers=[main], volumes=[data])
        cluster.until_ready("web")
        cluster.files("web").write(PATH, bytes(2000))
        cluster.world.run_for(30)
        assert cluster.phase() == "Running"


def test_a_volume_that_is_being_detached_is_not_mounted() -> None:
    with StorageCluster(controller_attach_detach=True) as cluster:
        name = attachment_name("handle", "csi.example.org", "n1")
        metadata = {"name": name, "deletionTimestamp": "2025-01-01T00:00:00Z"}
        cluster.put({"apiVersion": "storage.k8s.io/v1", "kind": "VolumeAttachment",
                     "metadata": metadata, "status": {"attached": True}})  # fmt: skip
        cluster.run("web")
        cluster.world.run_for(15)
        assert cluster.phase() == "Pending"
        cluster.change("VolumeAttachment", name, {"name": name}, "metadata")
        cluster.until_ready("web")
