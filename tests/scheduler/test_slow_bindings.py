"""Pods that wait for volumes or devices before their binding are nominated to their node."""

import pytest

from kactors.api.objects import field, replaced
from kactors.api.volume_binding import SELECTED_NODE
from kactors.cluster.simulated import SimulatedCluster
from kactors.cluster.topology import Topology
from kactors.scheduler.config import DEFAULT_PLUGINS, PluginChoice, Profile, SchedulerConfig
from kactors.scheduler.core import SchedulerCore
from kactors.scheduler.framework.plugin import PermitPlugin, Wait
from kactors.scheduler.plugins.registry import default_registry
from tests.cluster.running import run_until
from tests.scheduler.making import node
from tests.scheduler.plugins.test_dynamic_resources import DRIVER, offer, wish
from tests.scheduler.test_storage import claim, pod, storage_class

LARGE = [{"name": "main", "image": "web:1", "resources": {"requests": {"cpu": "3"}}}]


@pytest.fixture
def cluster():
    with SimulatedCluster(Topology.of(masters=1, nodes=1, dns_replicas=0), seed=1) as made:
        made.wait_until_ready()
        made.world.run_for(5)
        yield made


def place_of(cluster, name):
    """Return the node of a pod, and the one that it is nominated to."""
    stored = cluster.observer.object("pods", name, "default")
    return field(stored, "spec", "nodeName"), field(stored, "status", "nominatedNodeName")


def wait_for_volume(cluster, name):
    """Create a large pod whose volume takes a minute."""
    slowly = {"behaviour.kactors.dev/provision-seconds": "60"}
    slow = replaced(storage_class("slow", "disk.example.com"), slowly, "metadata", "annotations")
    volumes = [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]
    cluster.apply(slow, claim("data", "slow"), pod(name, containers=LARGE, volumes=volumes))
    cluster.world.run_for(10)


@pytest.mark.slow
def test_a_restarted_scheduler_keeps_the_room_of_a_pod_that_waits_for_its_volume(cluster):
    wait_for_volume(cluster, "db")
    assert place_of(cluster, "db") == (None, "n1")

    cluster.world.hosts["m1"].system.kill("kube-scheduler", "a restart")
    cluster.apply(pod("another", containers=LARGE))
    cluster.world.run_for(90)

    assert (place_of(cluster, "db"), place_of(cluster, "another")) == (("n1", None), (None, None))


@pytest.mark.slow
@pytest.mark.parametrize("waits_for", ["volume", "device"])
def test_a_victim_in_pre_bind_returns_to_the_queue_at_once(cluster, waits_for):
    if waits_for == "volume":
        wait_for_volume(cluster, "p")
    else:
        wait_for_device(cluster, containers=LARGE)
    high = {"apiVersion": "scheduling.k8s.io/v1", "kind": "PriorityClass", "value": 9}
    cluster.apply({**high, "metadata": {"name": "high"}})

    cluster.apply(pod("vital", containers=LARGE, priorityClassName="high"))
    cluster.world.run_for(0.9)

    assert (place_of(cluster, "vital"), place_of(cluster, "p")) == (("n1", None), (None, None))
    messages = [event["message"] for event in cluster.observer.objects("events", "default")]
    assert "preempted by DefaultPreemption" in messages


async def delete_node(client):
    await client.resource("nodes").delete("n1")


async def refuse_node(client):
    patch = {"metadata": {"annotations": {SELECTED_NODE: None}}}
    await client.resource("persistentvolumeclaims").patch("data", patch, "default")


async def provision_elsewhere(client):
    term = {"matchExpressions": [{"key": "elsewhere", "operator": "Exists"}]}
    spec = {
        "capacity": {"storage": "1Gi"},
        "accessModes": ["ReadWriteOnce"],
        "storageClassName": "slow",
        "local": {"path": "/disk"},
        "claimRef": {"namespace": "default", "name": "data"},
        "nodeAffinity": {"required": {"nodeSelectorTerms": [term]}},
    }
    volume = {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "far"}}
    await client.resource("persistentvolumes").create({**volume, "spec": spec})


@pytest.mark.slow
@pytest.mark.parametrize(
    ("change", "message"),
    [
        (delete_node, 'failed to get node "n1"'),
        (refuse_node, 'provisioning failed for PVC "data"'),
        (provision_elsewhere, "node affinity doesn't match node"),
    ],
)
def test_the_wait_for_a_volume_ends_when_the_node_cannot_get_it(cluster, change, message):
    wait_for_volume(cluster, "db")

    cluster.call(change)
    cluster.world.run_for(20)

    assert any(
        message in event["message"] for event in cluster.observer.objects("events", "default")
    )


@pytest.mark.slow
def test_the_wait_for_a_static_volume_ends_when_its_claim_ref_is_reset(cluster):
    spec = {
        "capacity": {"storage": "1Gi"},
        "accessModes": ["ReadWriteOnce"],
        "storageClassName": "local",
        "hostPath": {"path": "/disk"},
    }
    volume = {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "disk"}}
    local = storage_class("local", "kubernetes.io/no-provisioner")
    cluster.apply(local, {**volume, "spec": spec}, claim("data", "local"))
    cluster.world.run_for(5)
    cluster.world.hosts["m1"].system.kill("kube-controller-manager", "a restart")
    cluster.apply(
        pod("db", volumes=[{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}])
    )
    cluster.world.run_for(1)

    reset = {"spec": {"claimRef": None}}
    cluster.call(lambda client: client.resource("persistentvolumes").patch("disk", reset))
    cluster.world.run_for(60)

    assert place_of(cluster, "db") == ("n1", None)


def stored_claim(cluster):
    return cluster.observer.object("resourceclaims", "c", "default")


def wait_for_device(cluster, **spec):
    """Create a pod whose device has binding conditions."""
    conditions = {"bindingConditions": ["Attached"], "bindingFailureConditions": ["Broken"]}
    objects = {
        "DeviceClass": {"metadata": {"name": "gpu"}, "spec": {}},
        "ResourceSlice": offer("n1", {"name": "gpu-0", **conditions}),
        "ResourceClaim": {**wish(), "metadata": {"name": "c", "namespace": "default"}},
    }
    for kind, obj in objects.items():
        cluster.apply({"apiVersion": "resource.k8s.io/v1", "kind": kind, **obj})
    cluster.apply(pod("p", resourceClaims=[{"name": "c", "resourceClaimName": "c"}], **spec))
    cluster.world.run_for(12)


def report(cluster, condition):
    """Set a condition of the device, as its driver does."""
    since = "2026-01-01T00:00:00Z"
    true = {"type": condition, "status": "True", "reason": "Driver", "lastTransitionTime": since}
    status = {"driver": DRIVER, "pool": "n1", "device": "gpu-0", "conditions": [true]}
    changed = replaced(stored_claim(cluster), [status], "status", "devices")
    cluster.call(
        lambda client: client.resource("resourceclaims").update(changed, subresource="status")
    )


@pytest.mark.slow
def test_a_pod_is_bound_when_the_binding_conditions_of_its_device_are_true(cluster):
    wait_for_device(cluster)
    assert place_of(cluster, "p") == (None, "n1")

    report(cluster, "Attached")

    run_until(cluster, lambda: place_of(cluster, "p") == ("n1", None), 10)


def test_a_failure_condition_releases_the_device_for_another_attempt(cluster):
    wait_for_device(cluster)

    report(cluster, "Broken")
    cluster.world.run_for(20)

    messages = [event["message"] for event in cluster.observer.objects("events", "default")]
    assert "binding rejected: device binding failed" in messages
    assert not stored_claim(cluster)["status"].get("devices")
    assert place_of(cluster, "p") == (None, "n1")


@pytest.mark.slow
def test_a_device_that_is_not_ready_in_time_is_released():
    profile = Profile(plugin_args={"DynamicResources": {"bindingTimeout": "30s"}})
    knobs = {"scheduler.profiles": (profile,)}
    with SimulatedCluster(
        Topology.of(masters=1, nodes=1, dns_replicas=0, knobs=knobs), 1
    ) as cluster:

        def has_timed_out():
            events = cluster.observer.objects("events", "default")
            return any("device binding timeout" in event["message"] for event in events)

        cluster.wait_until_ready()
        cluster.world.run_for(5)
        wait_for_device(cluster)
        cluster.world.run_for(12)
        assert not has_timed_out()

        run_until(cluster, has_timed_out, 15)

        assert place_of(cluster, "p")[0] is None


def test_a_pod_is_nominated_while_a_permit_plugin_delays_it():
    class Delay(PermitPlugin):
        name = "Delay"

        def permit(self, _state, _pod, _node, /):
            return Wait(10)

    profile = Profile(multi_point=(*DEFAULT_PLUGINS, PluginChoice("Delay")))
    registry = default_registry() | {"Delay": lambda _args, _handle: Delay()}
    core = SchedulerCore(SchedulerConfig(profiles=(profile,)), registry=registry)
    core.node_changed(None, node("n1"), 0)
    core.pod_changed(None, pod("p"), 0)

    assert [effect.nominated_node for effect in core.schedule_one(0).effects] == ["n1"]
    assert core.cycles.expire(10)[0].effects[-1].nominated_node == ""


@pytest.mark.slow
def test_pods_that_share_a_claim_are_bound_without_a_backoff(cluster):
    objects = {
        "DeviceClass": {"metadata": {"name": "gpu"}, "spec": {}},
        "ResourceSlice": offer("n1", {"name": "gpu-0"}),
        "ResourceClaim": {**wish(), "metadata": {"name": "c", "namespace": "default"}},
    }
    uses = [{"name": "c", "resourceClaimName": "c"}]
    cluster.apply(*(pod(name, resourceClaims=uses) for name in "pqr"))
    cluster.world.run_for(2)

    for kind, obj in objects.items():
        cluster.apply({"apiVersion": "resource.k8s.io/v1", "kind": kind, **obj})
    cluster.world.run_for(0.9)

    assert [place_of(cluster, name)[0] for name in "pqr"] == ["n1"] * 3
    assert len(stored_claim(cluster)["status"]["reservedFor"]) == 3
    assert stored_claim(cluster)["metadata"]["finalizers"]
