"""The objects of a cluster's DNS."""

import pytest

from kactors.api.meta import is_true
from kactors.api.registry import REGISTRY
from kactors.cluster import SimulatedCluster, Topology
from kactors.cluster.addresses import DNS_IP
from kactors.cluster.dns import dns_manifests
from kactors.node.dns.server import COREDNS


def test_dns_is_as_kubeadm_has_it() -> None:
    """An account, its settings, a Service at the tenth address, and as many pods as wanted."""
    manifests = dns_manifests(3)

    assert [manifest["kind"] for manifest in manifests] == [
        "ServiceAccount", "ConfigMap", "Service", "Deployment",
    ]  # fmt: skip
    assert all(REGISTRY.of_object(manifest).namespaced for manifest in manifests)
    _, _, service, deployment = manifests
    assert service["spec"]["clusterIP"] == DNS_IP
    template = deployment["spec"]["template"]
    assert deployment["spec"]["replicas"] == 3
    assert service["spec"]["selector"] == template["metadata"]["labels"]
    assert template["spec"]["containers"][0]["image"].startswith(COREDNS + ":")


@pytest.mark.slow
def test_the_servers_answer_if_their_image_has_a_digest() -> None:
    image = f"{COREDNS}:v1.12.1@sha256:{'0' * 64}"
    patch = {"spec": {"template": {"spec": {"containers": [{"name": "coredns", "image": image}]}}}}
    with SimulatedCluster(Topology.of(1, 1)) as cluster:
        cluster.wait_until_ready()
        cluster.call(
            lambda client: client.resource("deployments").patch("coredns", patch, "kube-system")
        )
        cluster.world.run_for(90)
        pods = cluster.observer.objects("pods", "kube-system")
        assert {pod["spec"]["containers"][0]["image"] for pod in pods} == {image}
        stack = cluster.world.network.tcp.stack("n1")
        assert stack.router.lookup(stack, "kube-dns.kube-system.svc.cluster.local") == [DNS_IP]


@pytest.mark.slow
def test_a_server_is_not_ready_until_it_has_read_the_api() -> None:
    """So a rollout without rights gets stuck, and an old pod goes on answering."""
    restart = {"spec": {"template": {"metadata": {"annotations": {"restarted": "1"}}}}}
    with SimulatedCluster(Topology.of(1, 1, detail="fast")) as cluster:
        cluster.wait_until_ready()
        cluster.call(
            lambda api: api.resource("clusterroles").patch("system:coredns", {"rules": []})
        )
        cluster.call(
            lambda api: api.resource("deployments").patch("coredns", restart, "kube-system")
        )
        cluster.world.run_for(40)
        states = [
            ("restarted" in pod["metadata"]["annotations"], is_true(pod, "Ready"))
            for pod in cluster.observer.objects("pods", "kube-system")
        ]
        assert sorted(states) == [(False, True), (True, False), (True, False)]
