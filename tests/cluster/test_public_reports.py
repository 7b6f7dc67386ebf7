"""Public reports of wrong or surprising behaviour, each played on a small cluster.

Where upstream's answer surprises on purpose, so does ours; the docstring says so.
"""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Any

import pytest

from kactors.api.meta import finalizers_of, is_true, name_of, uid_of
from kactors.api.objects import Object, deep_copy
from kactors.cluster.addresses import ADMIN_HOST
from kactors.cluster.simulated import SimulatedCluster
from kactors.cluster.topology import Topology
from kactors.cluster.traffic import CallOutcome, TrafficTarget
from kactors.node.runtime.behaviour import PREFIX
from tests.cluster.manifests import deployment, service
from tests.cluster.running import ready_pods, run_until

pytestmark = pytest.mark.slow

PROBE = {"tcpSocket": {"port": 80}, "periodSeconds": 1}


@contextmanager
def small_cluster(nodes: int = 1, seed: int = 1) -> Iterator[SimulatedCluster]:
    """Give a cluster that is ready, with one master."""
    topology = Topology.of(masters=1, nodes=nodes, dns_replicas=0, detail="fast")
    with SimulatedCluster(topology, seed=seed) as cluster:
        cluster.wait_until_ready()
        cluster.world.run_for(3)  # service accounts follow their namespaces
        yield cluster


@pytest.fixture(scope="module")
def cluster() -> Iterator[SimulatedCluster]:
    with small_cluster() as made:
        yield made


def container(name: str = "web", image: str = "web:1", **more: Any) -> Object:
    """Return a container."""
    return {"name": name, "image": image, **more}


def template(behaviour: Mapping[str, str], *containers: Object, **spec: Any) -> Object:
    """Return the template of pods that behave so, with the label of ``web``."""
    annotations = {PREFIX + key: text for key, text in behaviour.items()}
    return {
        "metadata": {"labels": {"app": "web"}, "annotations": annotations},
        "spec": {"containers": [*containers] or [container()], **spec},
    }


def pod(behaviour: Mapping[str, str], *containers: Object, **spec: Any) -> Object:
    """Return the pod ``web``."""
    made = template(behaviour, *containers, **spec)
    made["metadata"] |= {"name": "web", "namespace": "default"}
    return {"apiVersion": "v1", "kind": "Pod", **made}


def job(made: Object, **spec: Any) -> Object:
    """Return the Job ``work``."""
    return {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"name": "work", "namespace": "default"},
        "spec": {"template": made, **spec},
    }


def workload(kind: str, made: Object, **spec: Any) -> Object:
    """Return a DaemonSet or StatefulSet ``web``."""
    return {
        "apiVersion": "apps/v1",
        "kind": kind,
        "metadata": {"name": "web", "namespace": "default"},
        "spec": {"selector": {"matchLabels": {"app": "web"}}, "template": made, **spec},
    }


def status(cluster: SimulatedCluster, resource: str, name: str) -> Object:
    """Return the status of an object in the default namespace."""
    found = cluster.observer.object(resource, name, "default")
    assert found is not None, f"there is no {name} among {resource}"
    value: Object = found.get("status") or {}
    return value


def with_phase(cluster: SimulatedCluster, phase: str) -> list[Object]:
    """Return the pods of the default namespace in a phase."""
    pods = cluster.observer.objects("pods", "default")
    return [pod for pod in pods if (pod.get("status") or {}).get("phase") == phase]


def patch(cluster: SimulatedCluster, resource: str, name: str, change: Object) -> None:
    """Change an object in the default namespace."""
    cluster.call(lambda client: client.resource(resource).patch(name, change, "default"))


def delete(cluster: SimulatedCluster, resource: str, name: str, namespace: str = "") -> None:
    """Delete an object."""
    cluster.call(lambda client: client.resource(resource).delete(name, namespace))


def test_a_job_that_waits_counts_what_has_failed() -> None:
    """kubernetes#139457: pods stayed, and the status was old, until the pause was over."""
    behaviour = {"run-seconds": "uniform(2,60)", "exit-code": "1"}
    with small_cluster(seed=4) as cluster:
        made = template(behaviour, restartPolicy="Never")
        cluster.apply(job(made, completions=2, parallelism=2))
        run_until(cluster, lambda: bool(with_phase(cluster, "Failed")), 70)
        cluster.world.run_for(2)
        found = status(cluster, "jobs", "work")
        assert len(with_phase(cluster, "Running")) == found["active"] == 1
        assert found["failed"] == 1
        assert not any(map(finalizers_of, with_phase(cluster, "Failed")))


def test_a_job_that_has_succeeded_makes_no_more_pods() -> None:
    """kubernetes#130333: it replaced pods that failed when they were told to end."""
    behaviour = {"run-seconds": "uniform(5,60)", "term-exit-code": "1"}
    seen: set[str] = set()
    with small_cluster(seed=2) as cluster:

        def is_complete() -> bool:
            seen.update(map(uid_of, cluster.observer.objects("pods", "default")))
            found = cluster.observer.object("jobs", "work", "default")
            return is_true(found or {}, "Complete")

        made = template(behaviour, restartPolicy="Never")
        rules = {"rules": [{"succeededCount": 1}]}
        more = {"completions": 3, "parallelism": 3, "completionMode": "Indexed"}
        cluster.apply(job(made, successPolicy=rules, **more))
        run_until(cluster, is_complete, 90)
        for _ in range(20):
            cluster.world.run_for(1)
            assert is_complete()
        assert len(seen) == 3


def test_updates_that_never_get_ready_stop_at_one_node() -> None:
    """kubernetes#123232: each further one took another daemon, until none was ready."""
    with small_cluster(nodes=3) as cluster:
        for version, seconds in enumerate(("0", "never", "never", "never"), start=1):
            daemon = container(image=f"web:{version}", readinessProbe=PROBE)
            made = template({"ready-seconds": seconds}, daemon)
            cluster.apply(workload("DaemonSet", made))
            cluster.world.run_for(20)
            assert len(ready_pods(cluster)) == (3 if version == 1 else 2)


def test_pods_of_a_deleted_node_come_back() -> None:
    """kubernetes#128970: they stay as long as the Node is there, and no longer."""
    with small_cluster(nodes=2) as cluster:
        cluster.apply(workload("StatefulSet", template({}), serviceName="web", replicas=1))
        run_until(cluster, lambda: len(ready_pods(cluster)) == 1, 30)
        (before,) = ready_pods(cluster)
        cluster.world.crash(before["spec"]["nodeName"])
        delete(cluster, "nodes", before["spec"]["nodeName"])

        def is_replaced() -> bool:
            return [uid_of(pod) for pod in ready_pods(cluster)] not in ([], [uid_of(before)])

        run_until(cluster, is_replaced, 90)


@pytest.mark.own_copy
def test_a_container_restarts_beside_a_sidecar_after_the_kubelet_did(
    cluster: SimulatedCluster,
) -> None:
    """kubernetes#136910: it stayed down, since the sidecar's startup probe was forgotten."""
    sidecar = container("side", restartPolicy="Always", startupProbe=PROBE)
    behaviour = {"run-seconds.web": "20", "exit-code.web": "1"}
    cluster.apply(pod(behaviour, initContainers=[sidecar]))
    run_until(cluster, lambda: len(ready_pods(cluster)) == 1, 30)
    cluster.world.hosts["n1"].system.kill("kubelet", "a restart")

    def restarts(of: str) -> int:
        (found,) = status(cluster, "pods", "web")[of]
        return int(found["restartCount"])

    run_until(cluster, lambda: restarts("containerStatuses") == 1, 40)
    assert restarts("initContainerStatuses") == 0


@pytest.mark.own_copy
def test_a_pod_that_has_succeeded_stays_so_when_the_kubelet_restarts(
    cluster: SimulatedCluster,
) -> None:
    """kubernetes#126343: one that waited for a finalizer became a failed one."""
    waiting = pod({"run-seconds": "2"}, restartPolicy="Never")
    waiting["metadata"]["finalizers"] = ["example.org/wait"]
    cluster.apply(waiting)
    run_until(cluster, lambda: bool(with_phase(cluster, "Succeeded")), 30)
    delete(cluster, "pods", "web", "default")
    before = status(cluster, "pods", "web")["containerStatuses"]
    cluster.world.hosts["n1"].system.kill("kubelet", "a restart")
    cluster.world.run_for(30)
    assert with_phase(cluster, "Succeeded")
    assert status(cluster, "pods", "web")["containerStatuses"] == before


@pytest.mark.own_copy
def test_policies_outlive_the_pods_of_a_namespace(cluster: SimulatedCluster) -> None:
    """kubernetes#126587 (CVE-2024-7598): pods that ended slowly could be reached meanwhile."""
    policy = {
        "apiVersion": "networking.k8s.io/v1",
        "kind": "NetworkPolicy",
        "metadata": {"name": "none", "namespace": "shop"},
        "spec": {"podSelector": {}},
    }
    cluster.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop"}})
    cluster.world.run_for(2)
    web = pod({"stop-seconds": "8"})
    web["metadata"]["namespace"] = "shop"
    cluster.apply(policy, web)
    run_until(cluster, lambda: len(ready_pods(cluster, "shop")) == 1, 30)
    delete(cluster, "namespaces", "shop")

    def is_open() -> bool:
        return not cluster.observer.objects("networkpolicies", "shop")

    run_until(cluster, is_open, 30)
    assert not [
        container for container in cluster.observer.running() if container.namespace == "shop"
    ]


@pytest.mark.own_copy
def test_the_garbage_collector_goes_on_beside_a_kind_that_cannot_be_listed(
    cluster: SimulatedCluster,
) -> None:
    """kubernetes#125796: a broken conversion webhook stopped it for all kinds."""
    anything = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
    versions = [
        {"name": name, "served": True, "storage": name == "v1",
         "schema": {"openAPIV3Schema": anything}}
        for name in ("v1", "v2")
    ]  # fmt: skip
    nobody = {"service": {"name": "nobody", "namespace": "default", "path": "/"}}
    webhook = {"conversionReviewVersions": ["v1"], "clientConfig": nobody}
    definition = {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": "things.example.org"},
        "spec": {
            "group": "example.org",
            "scope": "Namespaced",
            "names": {"plural": "things", "singular": "thing", "kind": "Thing"},
            "versions": versions,
            "conversion": {"strategy": "Webhook", "webhook": webhook},
        },
    }
    thing = {"apiVersion": "example.org/v1", "kind": "Thing"}
    cluster.apply(definition)
    cluster.world.run_for(5)
    cluster.apply({**thing, "metadata": {"name": "one", "namespace": "default"}})
    cluster.apply(deployment("web", 1))
    run_until(cluster, lambda: len(ready_pods(cluster)) == 1, 30)
    delete(cluster, "deployments", "web", "default")
    run_until(cluster, lambda: not cluster.observer.objects("pods", "default"), 90)


@pytest.mark.own_copy
def test_a_pod_with_a_new_deadline_counts_for_the_other_quota(cluster: SimulatedCluster) -> None:
    """kubernetes#130060: a quota of pods with a deadline could be passed by later updates."""

    def quota(name: str, scope: str) -> Object:
        return {
            "apiVersion": "v1",
            "kind": "ResourceQuota",
            "metadata": {"name": name, "namespace": "default"},
            "spec": {"hard": {"pods": "5"}, "scopes": [scope]},
        }

    cluster.apply(quota("long", "NotTerminating"), quota("short", "Terminating"), pod({}))
    run_until(cluster, lambda: len(ready_pods(cluster)) == 1, 30)
    assert status(cluster, "resourcequotas", "short")["used"] == {"pods": "0"}
    patch(cluster, "pods", "web", {"spec": {"activeDeadlineSeconds": 600}})
    assert status(cluster, "resourcequotas", "short")["used"] == {"pods": "1"}


def test_a_rolling_update_grows_what_is_scaled_by_an_average() -> None:
    """kubernetes#138505: within the tolerance the surge becomes the size; upstream still does."""
    metric = {"name": "queue"}
    target = {"type": "AverageValue", "averageValue": "10"}
    autoscaler = {
        "apiVersion": "autoscaling/v2",
        "kind": "HorizontalPodAutoscaler",
        "metadata": {"name": "web", "namespace": "default"},
        "spec": {
            "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"},
            "minReplicas": 2,
            "maxReplicas": 20,
            "metrics": [{"type": "External", "external": {"metric": metric, "target": target}}],
        },
    }
    strategy = {"rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}}
    web = deployment("web", 10, strategy=strategy)
    with small_cluster(nodes=2) as cluster:
        queue = {"metadata": {"annotations": {PREFIX + "metric.queue": "100"}}}
        cluster.call(lambda client: client.resource("namespaces").patch("default", queue))
        cluster.apply(web, autoscaler)
        run_until(cluster, lambda: len(ready_pods(cluster)) == 10, 60)
        cluster.world.run_for(20)

        def size() -> int:
            found = cluster.observer.object("deployments", "web", "default")
            return int((found or {})["spec"]["replicas"])

        assert size() == 10
        slow = deep_copy(web["spec"]["template"])
        slow["metadata"]["annotations"] = {PREFIX + "ready-seconds": "20"}
        slow["spec"]["containers"][0]["readinessProbe"] = {**PROBE, "tcpSocket": {"port": 8080}}
        patch(cluster, "deployments", "web", {"spec": {"template": slow}})
        run_until(cluster, lambda: size() == 11, 60)


@pytest.mark.own_copy
def test_a_volume_that_is_deleted_before_its_claim_is_not_forgotten(
    cluster: SimulatedCluster,
) -> None:
    """kubernetes/enhancements#2644: the disk of a volume that had gone was left over."""
    storage_class = {
        "apiVersion": "storage.k8s.io/v1",
        "kind": "StorageClass",
        "metadata": {"name": "fast"},
        "provisioner": "disks.example.org",
    }
    claim = {
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {"name": "data", "namespace": "default"},
        "spec": {
            "storageClassName": "fast",
            "accessModes": ["ReadWriteOnce"],
            "resources": {"requests": {"storage": "1Gi"}},
        },
    }
    cluster.apply(storage_class, claim)

    def is_bound() -> bool:
        return status(cluster, "persistentvolumeclaims", "data").get("phase") == "Bound"

    run_until(cluster, is_bound, 30)
    (volume,) = cluster.observer.objects("persistentvolumes")
    delete(cluster, "persistentvolumes", name_of(volume))
    cluster.world.run_for(3)
    (volume,) = cluster.observer.objects("persistentvolumes")
    held = "external-provisioner.volume.kubernetes.io/finalizer"
    assert held in finalizers_of(volume)
    delete(cluster, "persistentvolumeclaims", "data", "default")
    run_until(cluster, lambda: not cluster.observer.objects("persistentvolumes"), 30)


def test_names_and_policies_outlive_the_masters() -> None:
    """kubernetes/kubeadm#2152: what is first asked when all masters are lost was read before."""
    policy = {
        "apiVersion": "networking.k8s.io/v1",
        "kind": "NetworkPolicy",
        "metadata": {"name": "closed"},
        "spec": {"podSelector": {"matchLabels": {"app": "closed"}}, "policyTypes": ["Ingress"]},
    }
    with SimulatedCluster(Topology.of(masters=1, nodes=2), seed=1) as cluster:
        cluster.wait_until_ready()
        cluster.world.run_for(5)
        cluster.apply(deployment("web", 1), service("web"), policy)
        cluster.apply(deployment("closed", 1), service("closed", "10.96.0.21"))
        run_until(cluster, lambda: len(ready_pods(cluster)) == 2, 30)
        cluster.world.run_for(5)
        cluster.world.crash("m1")
        cluster.world.run_for(20)
        names = ["web", "nobody", "closed"]
        traffic = [
            cluster.add_traffic(TrafficTarget(name=f"{name}.default.svc.cluster.local."))
            for name in names
        ]
        cluster.world.run_for(60)
        outcomes = [{outcome for outcome, count in calls.counts.items() if count}
                    for calls in traffic]  # fmt: skip
        assert outcomes[:2] == [{CallOutcome.SERVED}, {CallOutcome.NO_SUCH_HOST}]
        assert CallOutcome.TIMED_OUT in outcomes[2], "only its own node may connect"


def test_a_pod_serves_until_its_load_balancer_has_left_out_the_node() -> None:
    """kubernetes#50977: health checks count ready endpoints, traffic those that linger, too."""
    lingers = container(lifecycle={"preStop": {"sleep": {"seconds": 20}}})
    pods = []
    for number in (1, 2):
        made = pod({}, lingers, nodeSelector={"kubernetes.io/hostname": f"n{number}"})
        made["metadata"]["name"] = f"web-{number}"
        pods.append(made)
    topology = Topology.of(masters=1, nodes=2, dns_replicas=0, cloud=True)
    with SimulatedCluster(topology, seed=1) as cluster:
        cluster.wait_until_ready()
        cluster.world.run_for(5)
        wanted = {"type": "LoadBalancer", "externalTrafficPolicy": "Local"}
        cluster.apply(service("web", ports=[{"port": 80}], **wanted), *pods)
        run_until(cluster, lambda: len(ready_pods(cluster)) == 2, 30)
        cluster.world.run_for(20)
        (entry,) = status(cluster, "services", "web")["loadBalancer"]["ingress"]
        traffic = cluster.add_traffic(
            TrafficTarget(name=entry["ip"], period_seconds=0.2), [ADMIN_HOST]
        )
        cluster.world.run_for(5)
        delete(cluster, "pods", "web-1", "default")
        cluster.world.run_for(40)
        assert not traffic.failures
        assert len(traffic.served_by) == 2
