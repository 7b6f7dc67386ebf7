"""Clusters of IPv6 alone, and load balancers of every family, from end to end."""

import asyncio
import socket
from collections.abc import Iterator
from contextlib import suppress
from typing import Any

import pytest

from kactors.api.objects import Object
from kactors.client.rest import Client
from kactors.cluster.addresses import ADMIN_HOST
from kactors.cluster.builtin_manifests import ingress_manifests
from kactors.cluster.errors import InvalidTopology
from kactors.cluster.simulated import SimulatedCluster
from kactors.cluster.topology import CloudOptions, Topology
from kactors.cluster.traffic import CallOutcome, Traffic, TrafficTarget
from tests.cluster.manifests import before_web, deployment
from tests.cluster.running import ready_pods, run_until, served

pytestmark = [pytest.mark.slow, pytest.mark.own_copy]


def addresses_of(cluster: SimulatedCluster, name: str) -> list[str]:
    """Return the addresses of a Service's load balancer."""
    found = cluster.observer.object("services", name, "default") or {}
    ingress = found["status"]["loadBalancer"].get("ingress") or ()
    assert {point["ipMode"] for point in ingress} <= {"VIP", "Proxy"}
    return [point["ip"] for point in ingress]


def call(
    cluster: SimulatedCluster, *targets: TrafficTarget, hosts: tuple[str, ...] | None = None
) -> list[Traffic]:
    """Return the records of clients that have called for five seconds."""
    calls = [cluster.add_traffic(target, hosts) for target in targets]
    cluster.world.run_for(5)
    for call in calls:
        call.stop()
    return calls


@pytest.fixture(scope="module")
def alone() -> Iterator[SimulatedCluster]:
    """A cluster in a cloud without any IPv4 address, with pods behind Services and an Ingress."""
    topology = Topology.of(masters=1, nodes=2, cloud=True, ip_families=["IPv6"])
    with SimulatedCluster(topology, seed=1) as cluster:
        cluster.wait_until_ready()
        cluster.apply(
            *ingress_manifests(),
            deployment("web", 2),
            before_web("web"),
            before_web("pods", clusterIP="None"),
            before_web("out", type="LoadBalancer", ipFamilyPolicy="PreferDualStack"),
            {
                "apiVersion": "networking.k8s.io/v1",
                "kind": "Ingress",
                "metadata": {"name": "shop", "namespace": "default"},
                "spec": {"defaultBackend": {"service": {"name": "web", "port": {"number": 80}}}},
            },
        )
        run_until(cluster, lambda: len(ready_pods(cluster)) == 2, 60)
        cluster.world.run_for(10)
        yield cluster


def test_a_cluster_of_ipv6_alone_has_no_other_addresses(alone: SimulatedCluster) -> None:
    """Neither Services, slices, pods nor nodes; the main address is the only one."""
    observer = alone.observer
    services = observer.objects("services")
    assert {tuple(service["spec"]["ipFamilies"]) for service in services} == {("IPv6",)}
    assert {obj["addressType"] for obj in observer.objects("endpointslices")} == {"IPv6"}
    kubernetes = observer.object("services", "kubernetes", "default") or {}
    assert kubernetes["spec"]["clusterIPs"] == ["fd00:10:96::1"]
    endpoints = observer.object("endpoints", "kubernetes", "default") or {}
    assert endpoints["subsets"][0]["addresses"] == [{"ip": "fd00:172:31::1"}]
    for pod in observer.objects("pods"):
        status = pod["status"]
        assert [{"ip": status["podIP"]}] == status["podIPs"]
        assert [{"ip": status["hostIP"]}] == status["hostIPs"]
        assert status["podIP"].startswith("fd00:10:")
        assert status["hostIP"].startswith("fd00:172:16::")
    for node in observer.objects("nodes"):
        assert [":" in cidr for cidr in node["spec"]["podCIDRs"]] == [True]


def test_ipv6_alone_carries_names_services_and_ingresses(alone: SimulatedCluster) -> None:
    """From pods, from nodes, and from outside through load balancer and Ingress controller."""
    (balanced,) = addresses_of(alone, "out")
    (front,) = (
        point["ip"]
        for point in (alone.observer.object("services", "ingress", "kube-system") or {})["status"][
            "loadBalancer"
        ]["ingress"]
    )
    out = alone.observer.object("services", "out", "default") or {}
    port = out["spec"]["ports"][0]["nodePort"]
    inside = call(
        alone,
        TrafficTarget(name="web"),
        TrafficTarget(name="pods", port=8080, from_pods="default/web-"),
        TrafficTarget(name=balanced),
        TrafficTarget(name="fd00:172:16::2", port=port),
    )
    outside = call(
        alone,
        TrafficTarget(name=balanced),
        TrafficTarget(name=front, host="shop"),
        hosts=(ADMIN_HOST,),
    )
    assert [served(traffic) for traffic in inside] == [True] * 4
    assert [traffic.counts[CallOutcome.SERVED] for traffic in outside] == [
        traffic.calls for traffic in outside
    ]


def test_policies_count_for_ipv6(alone: SimulatedCluster) -> None:
    """A block of IPv6 addresses admits its own; one of IPv4 addresses admits none."""
    policy: dict[str, Any] = {
        "apiVersion": "networking.k8s.io/v1",
        "kind": "NetworkPolicy",
        "metadata": {"name": "web", "namespace": "default"},
        "spec": {"podSelector": {"matchLabels": {"app": "web"}}, "ingress": []},
    }
    outcomes = []
    for cidr in ("0.0.0.0/0", "fd00:172:16::/64"):
        policy["spec"]["ingress"] = [{"from": [{"ipBlock": {"cidr": cidr}}]}]
        alone.apply(policy)
        alone.world.run_for(2)
        (found,) = call(alone, TrafficTarget(name="web", timeout_seconds=1.0), hosts=("n1",))
        outcomes.append({call.node for call in found.latest if call.outcome is CallOutcome.SERVED})
    # A node reaches its own pods whatever the policy.
    assert outcomes == [{"n1"}, {"n1", "n2"}]

    async def remove(client: Client) -> None:
        await client.resource("networkpolicies").delete("web", "default")

    alone.call(remove)


def test_programs_connect_by_ipv6(alone: SimulatedCluster) -> None:
    """Names have addresses of that family alone, as sockets have them."""
    found: list[Any] = []

    async def main() -> None:
        loop = asyncio.get_running_loop()
        for family in (socket.AF_INET6, socket.AF_UNSPEC):
            found.extend(await loop.getaddrinfo("m1", 6443, family=family))
        with suppress(socket.gaierror):
            found.extend(await loop.getaddrinfo("m1", 6443, family=socket.AF_INET))
        reader, writer = await asyncio.open_connection("fd00:172:31::1", 6443)
        writer.write(b"GET /version HTTP/1.1\r\nhost: m1\r\n\r\n")
        found.append(await reader.readline())
        writer.close()

    alone.run_program(main)
    alone.world.run_for(2)
    address = ("fd00:172:31::1", 6443, 0, 0)
    one = (socket.AF_INET6, socket.SOCK_STREAM, socket.IPPROTO_TCP, "", address)
    assert found == [one, one, b"HTTP/1.1 200 OK\r\n"]


@pytest.mark.parametrize("mode", ["VIP", "Proxy"])
def test_a_load_balancer_follows_the_families_of_its_service(mode: str) -> None:
    """A second address comes and goes with the policy; the first one stays, and all lead there."""
    cloud = CloudOptions(ip_mode=mode)
    topology = Topology.of(
        masters=1, nodes=2, dns_replicas=0, cloud=cloud, ip_families="IPv4,IPv6", detail="fast"
    )
    with SimulatedCluster(topology, seed=1) as cluster:
        cluster.wait_until_ready()
        cluster.world.run_for(3)
        cluster.apply(
            deployment("web", 2),
            before_web("out", type="LoadBalancer"),
            before_web(
                "six", type="LoadBalancer", ipFamilies=["IPv6"], externalTrafficPolicy="Local"
            ),
        )
        run_until(cluster, lambda: len(ready_pods(cluster)) == 2, 30)
        cluster.world.run_for(3)
        (first,), (six,) = addresses_of(cluster, "out"), addresses_of(cluster, "six")
        assert (":" in first, ":" in six) == (False, True)

        def change(policy: str) -> list[str]:
            async def patch(client: Client) -> Object:
                body = {"spec": {"ipFamilyPolicy": policy}}
                return await client.resource("services").patch("out", body, "default")

            cluster.call(patch)
            cluster.world.run_for(3)
            return addresses_of(cluster, "out")

        both = change("RequireDualStack")
        assert both[0] == first
        assert ":" in both[1]
        calls = call(
            cluster, *(TrafficTarget(name=name) for name in (*both, six)), hosts=(ADMIN_HOST,)
        )
        calls += call(cluster, *(TrafficTarget(name=name) for name in (*both, six)))
        assert [call.counts[CallOutcome.SERVED] for call in calls] == [call.calls for call in calls]
        assert all(call.calls > 2 for call in calls)

        assert change("SingleStack") == [first]
        kept, gone = call(cluster, TrafficTarget(name=first), TrafficTarget(name=both[1]))
        assert served(kept)
        assert gone.counts[CallOutcome.SERVED] == 0

        cluster.world.crash("n2")
        cluster.world.run_for(16)  # two health checks
        (left,) = call(cluster, TrafficTarget(name=six), hosts=(ADMIN_HOST,))
        assert left.counts[CallOutcome.SERVED] == left.calls > 2
        assert {call.node for call in left.latest} == {"n1"}


@pytest.mark.parametrize("families", [(), "IPv5", ["IPv6", "IPv6"]])
def test_other_families_are_refused(families: Any) -> None:
    """The message names those that there are."""
    with pytest.raises(InvalidTopology, match="give IPv4, IPv6, or both"):
        Topology(ip_families=families)
