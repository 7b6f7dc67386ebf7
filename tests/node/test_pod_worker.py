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
    resizing.until(lambda: not is_deferred(resizing), 2)


@pytest.mark.parametrize(
    ("priority", "limits", "winner"), [(0, False, "early"), (9, False, "late"), (0, True, "late")]
)
def test_deferred_resizes_get_room_by_priority_then_class_then_age(priority, limits, winner):
    def sized(cpu, *, limits):
        amounts = {"cpu": cpu, "memory": "1Gi"}
        return [container(resources={"requests": amounts, "limits": amounts if limits else {}})]

    with NodeCluster(capacity={"cpu": "4", "memory": "8Gi", "pods": "9"}) as cluster:
        cluster.run_pod("late", containers=sized("1", limits=limits), priority=priority)
        cluster.run_pod("early", containers=sized("1", limits=False))
        cluster.run_pod("big", containers=asking("2"))
        cluster.until_ready("late", "early", "big")
        cluster.change("Pod", "early", sized("3", limits=False), "spec", "containers")
        cluster.world.run_for(3)
        cluster.change("Pod", "late", sized("3", limits=limits), "spec", "containers")
        cluster.delete_pod("big")
        cluster.world.run_for(15)
        assert cluster.status(winner)["containerStatuses"][0]["allocatedResources"]["cpu"] == "3"


def resize(cluster, cpu, memory, **more):
    resources = {"requests": {"cpu": cpu, "memory": "1Mi"}, "limits": {"memory": memory}}
    containers = [container(resources=resources, **more)]
    if cluster.get("Pod", "web") is None:
        behaviour = {"stop-seconds": "5", "memory-bytes": "500000000"}
        cluster.run_pod(containers=containers, behaviour=behaviour)
        cluster.until_ready("web")
    else:
        cluster.change("Pod", "web", containers, "spec", "containers")
        cluster.world.run_for(1)


def resize_state(cluster):
    """Return the allocated CPU, the actual memory limit, the restarts, and the conditions."""
    status = cluster.status()
    (main,) = status["containerStatuses"]
    reasons = {
        it["type"]: it.get("reason") for it in status["conditions"] if "Resize" in it["type"]
    }
    limit = main["resources"]["limits"]["memory"]
    return main["allocatedResources"]["cpu"], limit, main["restartCount"], reasons


RESTARTING = [{"resourceName": "memory", "restartPolicy": "RestartContainer"}]


def test_a_resize_with_a_restart_completes_while_a_later_one_is_deferred():
    with NodeCluster(capacity={"cpu": "4", "memory": "8Gi", "pods": "9"}) as cluster:
        for cpu, memory in (("1", "1Gi"), ("1", "2Gi"), ("5", "2Gi")):
            resize(cluster, cpu, memory, resizePolicy=RESTARTING)
        cluster.world.run_for(15)
        assert resize_state(cluster) == ("1", "2Gi", 1, {"PodResizePending": "Deferred"})


def test_a_limit_below_the_usage_is_allocated_but_not_applied_until_it_is_raised():
    with NodeCluster() as cluster:
        resize(cluster, "1", "1Gi")
        resize(cluster, "2", "200Mi")
        cluster.world.run_for(30)
        assert resize_state(cluster) == ("2", "1Gi", 0, {"PodResizeInProgress": "Error"})
        resize(cluster, "2", "900Mi")
        assert resize_state(cluster) == ("2", "900Mi", 0, {})


def test_another_notation_of_an_amount_restarts_nothing():
    with NodeCluster() as cluster:
        resize(cluster, "1", "1Gi", resizePolicy=RESTARTING)
        resize(cluster, "2", "1073741824", resizePolicy=RESTARTING)
        cluster.world.run_for(15)
        assert resize_state(cluster) == ("2", "1073741824", 0, {})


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


def waiting_reason(cluster, name="web"):
    return cluster.status(name)["containerStatuses"][0]["state"].get("waiting", {}).get("reason")


def test_a_reference_to_the_resources_of_an_unknown_container_holds_a_pod_back():
    selector = {"resourceFieldRef": {"containerName": "mian", "resource": "limits.cpu"}}
    volume = {"name": "v", "downwardAPI": {"items": [{"path": "cpu", **selector}]}}
    with NodeCluster() as cluster:
        cluster.run_pod("file", containers=[container(volumeMounts=MOUNTS)], volumes=[volume])
        cluster.run_pod(containers=[container(env=[{"name": "CPU", "valueFrom": selector}])])
        cluster.world.run_for(30)
        assert waiting_reason(cluster, "file") == "ContainerCreating"
        assert waiting_reason(cluster) == "CreateContainerConfigError"


def test_a_changed_pod_gets_a_new_config_map_at_once_but_not_in_a_sub_path():
    mounts = [*MOUNTS, {"name": "v", "mountPath": "/a", "subPath": "a"}]
    volumes = [{"name": "v", "configMap": {"name": "c"}}]
    with NodeCluster() as cluster:
        meta = {"name": "c", "namespace": "default"}
        cluster.put({"apiVersion": "v1", "kind": "ConfigMap", "metadata": meta, "data": {"a": "1"}})
        cluster.run_pod(containers=[container(volumeMounts=mounts)], volumes=volumes)
        cluster.until_ready("web")
        cluster.change("ConfigMap", "c", "2", "data", "a")
        cluster.change("Pod", "web", {"certificate": "new"}, "metadata", "labels")
        cluster.world.run_for(2)
        files = cluster.life().runtime.files(cluster.containers()[0].id)
        assert (files.read("/a"), files.read("/v/a")) == (b"1", b"2")


def test_restarts_that_fail_prolong_the_back_off():
    secret = {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": "s", "namespace": "default"},
    }
    variable = {"name": "A", "valueFrom": {"secretKeyRef": {"name": "s", "key": "a"}}}
    with NodeCluster() as cluster:
        cluster.put({**secret, "data": {"a": "YQ=="}})
        cluster.run_pod(containers=[container(env=[variable])], behaviour={"run-seconds": "9"})
        cluster.until_ready("web")
        cluster.put(secret)
        for reason in ("CreateContainerConfigError", "CrashLoopBackOff") * 2:
            cluster.until(lambda reason=reason: waiting_reason(cluster) == reason, 120)


def test_an_image_that_is_never_pulled_does_not_wait_for_other_pulls():
    with NodeCluster() as cluster:
        cluster.run_pod("large", behaviour={"pull-seconds": "300"})
        cluster.world.run_for(5)
        local = container(image="local:1", imagePullPolicy="Never")
        cluster.run_pod(containers=[local], behaviour={"pull-seconds": "1"})
        cluster.world.run_for(20)
        assert waiting_reason(cluster) == "ErrImageNeverPull"


def test_a_pod_that_is_rejected_after_a_reboot_loses_its_conditions_and_containers():
    with NodeCluster() as cluster:
        cluster.run_pod()
        cluster.until_ready("web")
        cluster.world.crash("n1")
        cluster.change("Pod", "web", {"disk": "ssd"}, "spec", "nodeSelector")
        cluster.world.hosts["n1"].machine.restart()
        cluster.until(lambda: cluster.phase() == "Failed", 30)
        status = cluster.status()
        assert not any(map(status.get, ("conditions", "containerStatuses", "podIP", "podIPs")))
