"""A cluster of both families: Services, pods, nodes and names have IPv6 addresses, too."""

from collections.abc import Iterator

import pytest

from kactors.api.objects import Object
from kactors.client.rest import Client
from kactors.cluster.simulated import SimulatedCluster
from kactors.cluster.topology import Topology
from kactors.cluster.traffic import CallOutcome, TrafficTarget
from tests.cluster.manifests import before_web, deployment
from tests.cluster.running import ready_pods, run_until, served

pytestmark = pytest.mark.slow


@pytest.fixture
def cluster() -> Iterator[SimulatedCluster]:
    """Two nodes, and two pods behind several Services."""
    with SimulatedCluster(
        Topology.of(masters=1, nodes=2, ip_families="IPv4,IPv6"), seed=1
    ) as found:
        found.wait_until_ready()
        found.apply(
            deployment("web", 2),
            before_web("both", ipFamilyPolicy="PreferDualStack"),
            before_web("six", ipFamilies=["IPv6"]),
            before_web("outside", type="NodePort", ipFamilyPolicy="RequireDualStack"),
        )
        run_until(found, lambda: len(ready_pods(found)) == 2, 30)
        found.world.run_for(3)
        yield found


def test_both_families_lead_to_the_pods_until_one_is_given_up(cluster: SimulatedCluster) -> None:
    """By name, by each address, and at the ports of nodes; a released address is free."""
    observer = cluster.observer
    node = observer.object("nodes", "n1")
    assert node is not None
    assert node["spec"]["podCIDRs"] == ["10.0.1.0/24", "fd00:10:0:1::/64"]
    addresses = [address["address"] for address in node["status"]["addresses"]]
    assert addresses == ["172.16.0.1", "fd00:172:16::1", "n1"]
    families = {
        (obj["metadata"]["labels"]["kubernetes.io/service-name"], obj["addressType"])
        for obj in observer.objects("endpointslices", "default")
    }
    assert {("both", "IPv4"), ("both", "IPv6"), ("six", "IPv6")} <= families
    assert ("six", "IPv4") not in families

    stored = {name: observer.object("services", name, "default") for name in ("both", "outside")}
    four, six = (stored["both"] or {})["spec"]["clusterIPs"]
    port = (stored["outside"] or {})["spec"]["ports"][0]["nodePort"]
    targets = [
        TrafficTarget(name="both.default"), TrafficTarget(name="six.default"),
        TrafficTarget(name=four), TrafficTarget(name=six),
        TrafficTarget(name="172.16.0.2", port=port),
        TrafficTarget(name="fd00:172:16::2", port=port),
    ]  # fmt: skip
    calls = [cluster.add_traffic(target) for target in targets]
    cluster.world.run_for(5)
    assert [served(call) for call in calls] == [True] * len(targets)
    for traffic in calls:
        traffic.stop()

    async def give_up(client: Client) -> Object:
        patch = {"spec": {"ipFamilyPolicy": "SingleStack"}}
        return await client.resource("services").patch("both", patch, "default")

    assert cluster.call(give_up)["spec"]["clusterIPs"] == [four]
    cluster.world.run_for(3)
    assert observer.object("ipaddresses", six) is None
    after = [cluster.add_traffic(TrafficTarget(name=name)) for name in (four, six)]
    cluster.world.run_for(5)
    assert served(after[0])
    assert after[1].counts[CallOutcome.SERVED] == 0


def test_a_cloud_gives_and_routes_ranges_of_both_families() -> None:
    """Pods on other nodes are reached by their IPv6 addresses, too."""
    topology = Topology.of(masters=1, nodes=2, dns_replicas=0, cloud=True, ip_families="IPv4,IPv6")
    with SimulatedCluster(topology, seed=1) as cluster:
        cluster.wait_until_ready()
        cluster.world.run_for(3)
        cluster.apply(deployment("web", 2), before_web("six", ipFamilies=["IPv6"]))
        run_until(cluster, lambda: len(ready_pods(cluster)) == 2, 30)
        cluster.world.run_for(3)
        (node, _) = cluster.observer.objects("nodes")
        assert [":" in cidr for cidr in node["spec"]["podCIDRs"]] == [False, True]
        found = cluster.observer.object("services", "six", "default")
        assert found is not None
        traffic = cluster.add_traffic(TrafficTarget(name=found["spec"]["clusterIP"]))
        cluster.world.run_for(5)
        assert served(traffic)
        assert {call.node for call in traffic.latest} == {"n1", "n2"}
