"""Resource metrics: what pods and nodes use, through the apiservers."""

from collections.abc import Iterator

import pytest

from kactors.api.errors import NotFound
from kactors.api.meta import name_of
from kactors.api.quantity import milli_value, value
from kactors.client.rest import Client
from kactors.cluster.simulated import SimulatedCluster
from kactors.cluster.topology import Topology
from tests.cluster.manifests import deployment
from tests.cluster.running import ready_pods, run_until

pytestmark = pytest.mark.own_copy

LOAD = "behaviour.kactors.dev/load-milli"


@pytest.fixture(scope="module")
def cluster() -> Iterator[SimulatedCluster]:
    """Give a cluster with a Deployment of four pods behind a Service with a load of 2 CPUs."""
    with SimulatedCluster(Topology.of(masters=1, nodes=2, dns_replicas=0), seed=3) as made:
        made.wait_until_ready()
        web = deployment("web", 4)
        selector = web["spec"]["selector"]["matchLabels"]
        made.apply(
            web,
            {
                "apiVersion": "v1",
                "kind": "Service",
                "metadata": {"name": "web", "annotations": {LOAD: "2000"}},
                "spec": {"selector": selector, "ports": [{"port": 80}]},
            },
        )
        run_until(made, lambda: len(ready_pods(made)) == 4, 60)
        made.world.run_for(3)
        yield made


def test_pods_share_the_load_of_their_service(cluster: SimulatedCluster) -> None:
    """Each uses 50 millicores of its own, and a quarter of 2,000."""

    async def read(client: Client) -> list[tuple[int, int]]:
        found = await client.resource("pods.metrics.k8s.io").list("default")
        usages = [obj["containers"][0]["usage"] for obj in found.items]
        return [(milli_value(usage["cpu"]), value(usage["memory"])) for usage in usages]

    assert cluster.call(read) == [(550, 19_999_744)] * 4


def test_nodes_use_what_their_pods_do(cluster: SimulatedCluster) -> None:
    """The sum over the nodes is that over the pods; selectors and names choose as they do there."""

    async def read(client: Client) -> tuple[dict[str, int], str, int]:
        nodes = client.resource("nodes.metrics.k8s.io")
        found = {
            name_of(obj): milli_value(obj["usage"]["cpu"]) for obj in (await nodes.list()).items
        }
        one = await nodes.get("n2")
        none = await client.resource("pods.metrics.k8s.io").list("default", label_selector="app=x")
        return found, name_of(one), len(none.items)

    found, one, none = cluster.call(read)
    assert sorted(found) == ["n1", "n2"]
    assert sum(found.values()) == 4 * 550
    assert (one, none) == ("n2", 0)


def test_there_are_no_metrics_of_a_pod_that_does_not_exist(cluster: SimulatedCluster) -> None:
    """404, as for any object."""

    async def read(client: Client) -> None:
        await client.resource("pods.metrics.k8s.io").get("nothing", "default")

    with pytest.raises(NotFound):
        cluster.call(read)


def test_a_node_that_is_down_has_no_metrics(cluster: SimulatedCluster) -> None:
    async def read(client: Client) -> list[str]:
        found = await client.resource("nodes.metrics.k8s.io").list()
        return [name_of(obj) for obj in found.items]

    cluster.world.crash("n2")
    assert cluster.call(read) == ["n1"]
