"""The volumes that a pod waits for, and the resources that it keeps."""

import pytest

from kactors.api.codec import decode
from kactors.api.meta import get_condition
from kactors.faults import At, FaultPlan, For, VolumeStuck
from tests.node.cluster import NodeCluster
from tests.node.objects import container
from tests.node.test_claimed_volumes import StorageCluster

MOUNTS = [{"name": "v", "mountPath": "/v"}]


@pytest.mark.parametrize(
    "source",
    [
        {"secret": {"secretName": "absent"}},
        {"configMap": {"name": "absent"}},
        {"projected": {"sources": [{"secret": {"name": "absent"}}]}},
        {"persistentVolumeClaim": {"claimName": "absent"}},
        {"ephemeral": {}},
    ],
)
def test_a_missing_volume_blocks_a_pod_only_if_a_container_uses_it(source):
    volumes, device = [{"name": "v", **source}], {"name": "v", "devicePath": "/dev/v"}
    users = {
        "none": {},
        "main": {"containers": [container(volumeMounts=MOUNTS)]},
        "init": {"initContainers": [container("init", volumeMounts=MOUNTS)]},
        "device": {"containers": [container(volumeDevices=[device])]},
    }
    with NodeCluster() as cluster:
        for name, spec in users.items():
            cluster.run_pod(name, volumes=volumes, **spec)
        cluster.world.run_for(30)
        assert [name for name in users if cluster.ready(name)] == ["none"]


def test_an_ephemeral_container_waits_for_a_volume_that_it_is_the_first_to_mount():
    with NodeCluster() as cluster:
        cluster.run_pod(volumes=[{"name": "v", "configMap": {"name": "late"}}])
        cluster.until_ready("web")
        debug = container("debug", volumeMounts=MOUNTS)
        cluster.change("Pod", "web", [debug], "spec", "ephemeralContainers")
        cluster.world.run_for(10)
        assert len(cluster.containers()) == 1
        meta = {"name": "late", "namespace": "default"}
        cluster.put({"apiVersion": "v1", "kind": "ConfigMap", "metadata": meta, "data": {"a": "1"}})
        cluster.until(lambda: len(cluster.containers()) == 2, 40)
        assert cluster.life().volumes["uid-of-web"]["v"].files == {"a": b"1"}


def test_a_downward_api_volume_follows_the_labels_at_once():
    item = {"path": "labels", "fieldRef": {"fieldPath": "metadata.labels"}}
    volume = {"name": "v", "downwardAPI": {"items": [item]}}
    with NodeCluster() as cluster:
        cluster.run_pod(containers=[container(volumeMounts=MOUNTS)], volumes=[volume])
        cluster.until_ready("web")
        cluster.change("Pod", "web", {"role": "leader"}, "metadata", "labels")
        cluster.world.run_for(3)
        assert cluster.life().volumes["uid-of-web"]["v"].files == {"labels": b'role="leader"'}


def test_a_pod_with_a_stuck_volume_gets_its_final_phase_and_makes_room():
    with StorageCluster(capacity={"cpu": "4", "memory": "8Gi", "pods": "1"}) as cluster:
        cluster.run("web")
        cluster.until_ready("web")
        cluster.world.inject(FaultPlan((VolumeStuck("default/data", start=At(0), end=For(60)),)))
        cluster.delete_pod("web")
        cluster.world.run_for(10)
        assert cluster.phase() == "Succeeded"
        cluster.run_pod("next")
        cluster.until_ready("next")


def asking(cpu):
    return [container(resources={"requests": {"cpu": cpu}})]


def is_deferred(cluster):
    return get_condition(cluster.get("Pod", "web"), "PodResizePending") is not None


@pytest.fixture
def resizing():
    """A full node, on which the pod ``web`` waits for another core."""
    with NodeCluster(capacity={"cpu": "4", "memory": "8Gi", "pods": "9"}) as cluster:
        for name in ("other", "web"):
            cluster.run_pod(name, containers=asking("2"))
        cluster.until_ready("other", "web")
        cluster.change("Pod", "web", asking("3"), "spec", "containers")
        cluster.until(lambda: is_deferred(cluster), 5)
        yield cluster


def test_after_a_reboot_a_pod_is_admitted_with_its_allocated_resources(resizing):
    resizing.world.crash("n1")
    resizing.world.run_for(5)
    resizing.world.hosts["n1"].machine.restart()
    resizing.world.run_for(30)
    assert (resizing.phase("other"), resizing.phase()) == ("Running", "Running")
    assert is_deferred(resizing)


def test_a_deferred_resize_happens_when_another_pod_shrinks(resizing):
    resizing.world.run_for(5)
    resizing.change("Pod", "other", asking("1"), "spec", "containers")
    resizing.until(lambda: not is_deferred(resizing), 12)


def test_a_pod_that_has_ended_has_no_pending_resize(resizing):
    resizing.change("Pod", "web", 1, "spec", "activeDeadlineSeconds")
    resizing.until(lambda: resizing.phase() == "Failed", 10)
    assert not is_deferred(resizing)


def test_a_passed_deadline_causes_an_event():
    with NodeCluster(events=True) as cluster:
        cluster.run_pod(activeDeadlineSeconds=5)
        cluster.world.run_for(20)
        objects = [decode(*stored) for stored in cluster.store.objects.values()]
        assert "DeadlineExceeded" in [obj.get("reason") for obj in objects]
