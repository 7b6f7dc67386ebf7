"""Static pods: they run without an apiserver, and show in the API when there is one."""

from kactors.api.errors import NotFound, ServiceUnavailable
from kactors.api.meta import annotations_of, uid_of
from kactors.api.objects import Object
from kactors.node.runtime.behaviour import PREFIX
from kactors.node.static_pods import MIRROR, static_pod
from tests.node.cluster import NodeCluster
from tests.node.objects import container
from tests.node.test_server import get

MANIFEST: Object = {
    "metadata": {
        "name": "proxy",
        "annotations": {f"{PREFIX}pull-seconds": "1", f"{PREFIX}up-seconds": "0.1"},
    },
    "spec": {"containers": [container()]},
}


def test_a_static_pod_runs_while_no_apiserver_answers() -> None:
    """Its mirror pod appears later, with the status that it has."""
    with NodeCluster(static_pods=(MANIFEST,)) as cluster:
        cluster.world.run_for(1e-6)
        for server in cluster.all:
            server.before = lambda _: ServiceUnavailable("a test")
        cluster.world.run_for(10)
        assert [container.running for container in cluster.containers()] == [True]
        assert cluster.get("Pod", "proxy-n1") is None
        for server in cluster.all:
            server.before = lambda _: None
        cluster.until(lambda: cluster.ready("proxy-n1"), 30)
        mirror = cluster.get("Pod", "proxy-n1") or {}
        assert annotations_of(mirror)[MIRROR] == cluster.containers()[0].pod_uid
        assert [reference["kind"] for reference in mirror["metadata"]["ownerReferences"]] == [
            "Node"
        ]


def test_a_deleted_mirror_pod_comes_back_and_the_container_goes_on() -> None:
    with NodeCluster(static_pods=(MANIFEST,)) as cluster:
        cluster.until(lambda: cluster.ready("proxy-n1"), 30)
        before, runs = uid_of(cluster.get("Pod", "proxy-n1") or {}), cluster.containers()
        cluster.delete_pod("proxy-n1")

        def back() -> bool:
            found = cluster.get("Pod", "proxy-n1")
            return found is not None and uid_of(found) != before and cluster.ready("proxy-n1")

        cluster.until(back, 60)
        assert cluster.containers() == runs


def test_a_static_pod_requests_its_limits() -> None:
    limited = container(resources={"limits": {"cpu": "1"}})
    pod = static_pod({**MANIFEST, "spec": {"containers": [limited]}}, "n1")
    assert pod["spec"]["containers"][0]["resources"]["requests"] == {"cpu": "1"}
    assert "requests" not in limited["resources"]


def test_a_refused_mirror_pod_does_not_hold_up_the_others() -> None:
    refused = {**MANIFEST, "metadata": {"name": "first", "namespace": "missing"}}
    with NodeCluster(static_pods=(refused, MANIFEST)) as cluster:
        cluster.world.run_for(1e-6)
        error = NotFound("namespaces", "missing")
        for server in cluster.all:
            server.before = lambda request: error if request.namespace == "missing" else None
        cluster.until_ready("proxy-n1")


def test_a_static_pod_is_on_the_pages_of_its_kubelet() -> None:
    with NodeCluster(static_pods=(MANIFEST,)) as cluster:
        cluster.until_ready("proxy-n1")
        for path in ("stats/summary", "metrics/resource", "metrics/cadvisor", "logs/pods"):
            assert b"proxy-n1" in get(cluster, path).body
