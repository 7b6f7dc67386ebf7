"""Programs in a simulated cluster scrape the kubelets, directly and through the apiservers."""

import ssl

import pytest
from prometheus_client.parser import text_string_to_metric_families

from kactors.apiserver.authentication.user import User
from kactors.cluster import SimulatedCluster
from kactors.cluster.http_front import serve_http
from kactors.cluster.topology import Topology
from kactors.node.proxy.dataplane import NETWORK_ACTOR
from kactors.transport.http.client import HttpClient
from kactors.transport.http.messages import MalformedMessage
from kactors.transport.streams import StreamError, network_of

pytestmark = [pytest.mark.slow, pytest.mark.own_copy]

RBAC = "rbac.authorization.k8s.io"
PAGES = {
    "/metrics": "kubelet_running_pods",
    "/metrics/cadvisor": "container_memory_working_set_bytes",
    "/metrics/resource": "node_memory_working_set_bytes",
    "/metrics/probes": "process_start_time_seconds",
}


def grant(name, resource):
    common = {"apiVersion": f"{RBAC}/v1", "metadata": {"name": name}}
    rules = [{"apiGroups": [""], "resources": [resource], "verbs": ["get"]}]
    role = {"apiGroup": RBAC, "kind": "ClusterRole", "name": name}
    subjects = [{"apiGroup": RBAC, "kind": "User", "name": name}]
    return (
        {**common, "kind": "ClusterRole", "rules": rules},
        {**common, "kind": "ClusterRoleBinding", "roleRef": role, "subjects": subjects},
    )


@pytest.fixture(scope="module")
def cluster():
    with SimulatedCluster(Topology.of(1, 1), seed=1) as cluster:
        serve_http(cluster.world, cluster.blueprint)
        cluster.wait_until_ready()
        cluster.apply(*grant("direct", "nodes/metrics"), *grant("proxied", "nodes/proxy"))
        cluster.world.run_for(1)
        yield cluster


def get(cluster, user, path, server=None):
    [node] = cluster.observer.objects("nodes")
    port = node["status"]["daemonEndpoints"]["kubeletEndpoint"]["Port"]
    server = server or (node["status"]["addresses"][0]["address"], port)
    tls = ssl.create_default_context(cadata=cluster.blueprint.signing.pem)
    tls.verify_flags = 0x200000  # X509_V_FLAG_NO_CHECK_TIME: the time is virtual
    token = cluster.blueprint.authority.for_user(User(user, ())) if user else "invalid"

    async def request(system):
        client = HttpClient(network_of(system.host), *server, tls=tls)
        headers = [(b"authorization", f"Bearer {token}".encode())]
        try:
            return await client.request("GET", path, headers=headers, timeout=30)
        finally:
            await client.aclose()

    return cluster.world.call("admin", request)


def test_each_page_is_served_at_the_node_and_through_the_proxy(cluster):
    apiserver = ("kubernetes.default.svc", 443)
    for path, metric in PAGES.items():
        for answer in (
            get(cluster, "direct", path),
            get(cluster, "proxied", f"/api/v1/nodes/n1/proxy{path}", apiserver),
            get(cluster, "proxied", f"/api/v1/nodes/n1:10250/proxy{path}", apiserver),
        ):
            assert answer.status == 200, answer.body
            families = text_string_to_metric_families(answer.body.decode())
            assert metric in [family.name for family in families]


def test_a_request_needs_a_valid_token_and_the_permission_for_its_page(cluster):
    assert get(cluster, "", "/metrics").status == 401
    assert get(cluster, "proxied", "/metrics").status == 403
    assert get(cluster, "direct", "/pods").status == 403
    assert get(cluster, "direct", "/pods").body.endswith(b"subresource(s)=[pods proxy])\n")


def test_scrapes_resume_after_a_reboot_and_outlast_a_short_outage_of_the_apiservers(cluster):
    assert get(cluster, "direct", "/metrics").status == 200
    cluster.world.crash("n1")
    cluster.world.hosts["n1"].machine.restart()
    cluster.world.run_for(10)
    assert get(cluster, "direct", "/metrics").status == 200
    [node] = cluster.observer.objects("nodes")
    cluster.observer.objects = lambda _resource: [node]  # etcd will be down
    cluster.world.crash("m1")
    assert get(cluster, "direct", "/metrics").status == 200
    cluster.world.run_for(120)
    assert get(cluster, "direct", "/metrics").status == 401


@pytest.mark.parametrize("stopped", [None, "kubelet", NETWORK_ACTOR])
def test_a_client_without_tls_or_a_stopped_server_fails_only_the_request(cluster, stopped):
    async def plain(system):
        with pytest.raises((StreamError, MalformedMessage)):
            await HttpClient(network_of(system.host), "n1", 10250).request("GET", "/", timeout=9)

    assert get(cluster, "direct", "/metrics").status == 200
    if stopped:
        cluster.world.hosts["n1"].undeploy(stopped)
        cluster.world.run_for(1)
    cluster.world.call("admin", plain)
    if stopped != NETWORK_ACTOR:
        assert get(cluster, "direct", "/metrics").status == (500 if stopped else 200)
