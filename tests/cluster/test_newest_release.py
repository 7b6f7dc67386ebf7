"""Tests of the features of Kubernetes 1.37 in a whole cluster."""

from base64 import b64decode
from datetime import UTC, datetime, timedelta

import pytest
from cryptography import x509

from kactors.api.meta import get_condition, is_true, name_of, resource_version_of
from kactors.api.times import parse_time
from kactors.client.resources import MERGE_PATCH
from kactors.cluster import SimulatedCluster, Topology
from kactors.controllers.certificates.authority import BACKDATED, SigningAuthority
from tests.api.kinds.objects import sent
from tests.cluster.running import run_until
from tests.scheduler.test_storage import claim, is_running, pod, storage_class

pytestmark = pytest.mark.own_copy

SIGNER = SigningAuthority.from_seed(1)


@pytest.fixture(scope="module")
def cluster():
    with SimulatedCluster(Topology.of(1, 2, dns_replicas=0, detail="fast"), seed=1) as ready:
        ready.wait_until_ready()
        run_until(ready, lambda: bool(stored(ready, "serviceaccounts", "default", "default")), 10)
        ready.world.run_for(6)  # nodes are ready a moment before their taint is removed
        yield ready


def named(kind, name, *changes):
    return sent(kind, ("metadata.name", name), *changes)


def stored(cluster, resource, name, namespace=""):
    return cluster.observer.object(resource, name, namespace) or {}


def using(name):
    return pod(name, volumes=[{"name": "data", "persistentVolumeClaim": {"claimName": name}}])


def projecting(name, **source):
    mounts = [{"name": "files", "mountPath": "/files"}]
    return pod(
        name,
        containers=[{"name": "main", "image": "web:1", "volumeMounts": mounts}],
        volumes=[{"name": "files", "projected": {"sources": [source]}}],
    )


def patch(cluster, resource, name, change, namespace="", subresource=""):
    return cluster.call(
        lambda client: client.resource(resource).patch(
            name, change, namespace, content_type=MERGE_PATCH, subresource=subresource
        )
    )


@pytest.mark.slow
def test_a_claim_reports_when_its_last_pod_is_gone(cluster):
    def unused():
        data = stored(cluster, "persistentvolumeclaims", "data", "default")
        return (get_condition(data, "Unused") or {}).get("status")

    cluster.apply(storage_class("late", "disk.example.com"), claim("data", "late"), using("data"))
    run_until(cluster, lambda: is_running(cluster, "data") and unused() == "False", 60)
    cluster.call(lambda client: client.resource("pods").delete("data", "default"))
    run_until(cluster, lambda: unused() == "True", 60)


@pytest.mark.slow
def test_a_pod_goes_to_the_node_with_more_free_storage(cluster):
    def capacity(node, size):
        return named(
            "CSIStorageCapacity",
            node,
            ("storageClassName", "local"),
            ("capacity", size),
            ("nodeTopology", {"matchLabels": {"kubernetes.io/hostname": node}}),
        )

    cluster.apply(
        named("CSIDriver", "local.example.com", ("spec", {"storageCapacity": True})),
        storage_class("local", "local.example.com"),
        capacity("n1", "1100Mi"),
        capacity("n2", "100Gi"),
    )
    names = ("first", "second")
    for name in names:
        cluster.apply(claim(name, "local"), using(name))
    run_until(cluster, lambda: all(is_running(cluster, name) for name in names), 60)
    assert {stored(cluster, "pods", name, "default")["spec"]["nodeName"] for name in names} == {
        "n2"
    }


def test_a_pod_waits_for_a_driver_that_demands_it(cluster):
    def message():
        waiting = stored(cluster, "pods", "early", "default")
        return (get_condition(waiting, "PodScheduled") or {}).get("message", "")

    spec = {"preventPodSchedulingIfMissing": True}
    cluster.apply(
        named("CSIDriver", "absent.example.com", ("spec", spec)),
        storage_class("absent", "absent.example.com"),
        claim("early", "absent"),
    )
    cluster.world.run_for(1)
    cluster.apply(using("early"))
    run_until(cluster, lambda: "CSI driver is not installed" in message(), 10)


def test_a_pod_starts_once_its_trust_bundle_exists(cluster):
    cluster.apply(projecting("trusting", clusterTrustBundle={"name": "x", "path": "ca.pem"}))
    cluster.world.run_for(5)
    assert not is_running(cluster, "trusting")
    cluster.apply(sent("ClusterTrustBundle"))
    run_until(cluster, lambda: is_running(cluster, "trusting"), 30)


@pytest.mark.slow
def test_a_pod_starts_once_its_certificate_is_issued(cluster):
    source = {"signerName": "example.com/s", "keyType": "ED25519", "keyPath": "key.pem"}
    cluster.apply(projecting("signed", podCertificate=source))
    run_until(cluster, lambda: bool(cluster.observer.objects("podcertificaterequests")), 10)
    assert not is_running(cluster, "signed")

    (request,) = cluster.observer.objects("podcertificaterequests")
    created = request["metadata"]["creationTimestamp"]
    now = datetime.fromtimestamp(parse_time(created) / 1e9, UTC)
    stub = x509.load_der_x509_csr(b64decode(request["spec"]["stubPKCS10Request"]))
    chain = SIGNER.sign(stub, (), serial=2, now=now + BACKDATED, lifetime=timedelta(hours=2))
    leaf = x509.load_pem_x509_certificate(chain.encode())
    times = {
        "notBefore": leaf.not_valid_before_utc,
        "notAfter": leaf.not_valid_after_utc,
        "beginRefreshAt": now + timedelta(hours=1),
    }
    issued = {"type": "Issued", "status": "True", "reason": "Ok", "lastTransitionTime": created}
    status = {name: time.isoformat() for name, time in times.items()}
    status |= {"certificateChain": chain, "conditions": [issued]}
    patch(
        cluster, "podcertificaterequests", name_of(request), {"status": status}, "default", "status"
    )
    run_until(cluster, lambda: is_running(cluster, "signed"), 30)


def test_a_taint_rule_evicts_the_users_of_a_shared_and_an_extended_device(cluster):
    """The claims and the rule's condition are those that the components of 1.37.3 write."""

    def progress():
        rule = stored(cluster, "devicetaintrules", "x")
        return (get_condition(rule, "EvictionInProgress") or {}).get("message")

    shared = {"allowMultipleAllocations": True, "capacity": {"memory": {"value": "4Gi"}}}
    devices = [{"name": "first", **shared}, {"name": "second"}]
    whole = {"name": "main", "image": "web:1", "resources": {"limits": {"example.com/gpu": "1"}}}
    cluster.apply(
        named(
            "DeviceClass", "c.example.com", ("spec", {"extendedResourceName": "example.com/gpu"})
        ),
        sent("ResourceSlice", ("spec.nodeName", "n1"), ("spec.devices", devices)),
        sent("ResourceClaim"),
        pod("training", resourceClaims=[{"name": "gpu", "resourceClaimName": "x"}]),
    )
    run_until(cluster, lambda: is_running(cluster, "training"), 30)
    cluster.apply(pod("serving", containers=[whole]))
    run_until(cluster, lambda: is_running(cluster, "serving"), 30)

    status = stored(cluster, "resourceclaims", "x", "default")["status"]
    assert status["allocation"]["devices"]["results"][0]["consumedCapacity"] == {"memory": "4Gi"}
    extended = stored(cluster, "pods", "serving", "default")["status"][
        "extendedResourceClaimStatus"
    ]
    assert extended["requestMappings"] == [
        {
            "containerName": "main",
            "resourceName": "example.com/gpu",
            "requestName": "container-0-request-0",
        }
    ]

    cluster.apply(
        sent("DeviceTaintRule", ("spec.deviceSelector", {}), ("spec.taint.effect", "NoExecute"))
    )
    run_until(cluster, lambda: progress() == "2 pods evicted since starting the controller.", 60)
    assert not any(is_running(cluster, name) for name in ("training", "serving"))


@pytest.mark.slow
def test_an_autoscaler_scales_to_zero_and_back_by_the_metric_of_an_object(cluster):
    def state():
        autoscaler = stored(cluster, "horizontalpodautoscalers", "x", "default")
        replicas = stored(cluster, "deployments", "x", "default")["spec"]["replicas"]
        return replicas, (get_condition(autoscaler, "ScaledToZero") or {}).get("reason")

    def problem():
        autoscaler = stored(cluster, "horizontalpodautoscalers", "x", "default")
        return (get_condition(autoscaler, "ScalingActive") or {}).get("message")

    def report(hits):
        annotations = {"behaviour.kactors.dev/metric.hits": hits}
        patch(cluster, "deployments", "x", {"metadata": {"annotations": annotations}}, "default")

    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "x"}
    source = {
        "describedObject": target,
        "metric": {"name": "hits"},
        "target": {"type": "AverageValue", "averageValue": "10"},
    }
    spec = {
        "scaleTargetRef": target,
        "minReplicas": 0,
        "maxReplicas": 4,
        "metrics": [{"type": "Object", "object": source}],
        "behavior": {"scaleDown": {"stabilizationWindowSeconds": 0}},
    }
    cluster.apply(sent("Deployment"), sent("HorizontalPodAutoscaler", ("spec", spec)))
    run_until(cluster, problem, 5)
    assert problem() == (
        "the HPA was unable to compute the replica count: unable to get metric hits on Deployment "
        "default/x: unable to fetch metrics from custom metrics API: the server could not find the "
        "requested resource (get deployments.apps.custom.metrics.k8s.io x)"
    )
    report("0")
    run_until(cluster, lambda: state() == (0, "ScaledToZero"), 20)
    report("25")
    run_until(cluster, lambda: state() == (3, "NotScaledToZero"), 20)


def test_a_migration_stores_custom_objects_in_the_new_version(cluster):
    def versions(stored_version):
        schema = {"openAPIV3Schema": {"type": "object"}}
        return [
            {"name": name, "served": True, "storage": name == stored_version, "schema": schema}
            for name in ("v1", "v2")
        ]

    def definition():
        return stored(cluster, "customresourcedefinitions", "boxes.example.com")

    cluster.apply(sent("CustomResourceDefinition", ("spec.versions", versions("v1"))))
    cluster.world.run_for(2)
    box = {"apiVersion": "example.com/v1", "kind": "Box", "metadata": {"name": "b"}}
    (before,) = cluster.apply(box)
    cluster.apply(sent("CustomResourceDefinition", ("spec.versions", versions("v2"))))
    cluster.world.run_for(2)
    assert definition()["status"]["storedVersions"] == ["v1", "v2"]

    target = {"group": "example.com", "resource": "boxes"}
    cluster.apply(sent("StorageVersionMigration", ("spec.resource", target)))
    run_until(cluster, lambda: definition()["status"]["storedVersions"] == ["v2"], 30)
    assert is_true(stored(cluster, "storageversionmigrations", "x"), "Succeeded")
    (after,) = cluster.apply(box)  # a write, too, unless the stored version is the new one
    succeeded = stored(cluster, "storageversionmigrations", "x")
    first, migrated, last = (int(resource_version_of(obj)) for obj in (before, after, succeeded))
    assert first < migrated < last


@pytest.mark.slow
@pytest.mark.parametrize(("release", "is_new"), [("1.36", False), ("1.37", True)])
def test_roles_and_controllers_follow_the_release(release, is_new):
    with SimulatedCluster(Topology.of(1, 1, dns_replicas=0, kubernetes=release)) as cluster:
        cluster.wait_until_ready()
        cluster.world.run_for(3)
        role = stored(cluster, "clusterroles", "system:controller:podcertificaterequestcleaner")
        assert bool(role) == bool(cluster.observer.objects("clustertrustbundles")) == is_new
        cluster.apply(pod("lost", nodeSelector={"no": "where"}))
        cluster.world.run_for(1)
        refusal = get_condition(stored(cluster, "pods", "lost", "default"), "PodScheduled")
        assert ("no new claims to deallocate" not in refusal["message"]) == is_new
