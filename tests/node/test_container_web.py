"""curl, wget and nslookup in simulated containers."""

from collections.abc import Iterator
from typing import Any

import pytest

from kactors.api.kubelet_requests import Execute
from kactors.cluster import SimulatedCluster, Topology
from kactors.controllers.endpoints import EndpointsController
from kactors.node.kubelet import Kubelet
from kactors.scenario import deployment, service
from tests.node.test_logs import Terminal

pytestmark = [pytest.mark.slow, pytest.mark.own_copy]


@pytest.fixture(scope="module")
def cluster() -> Iterator[SimulatedCluster]:
    """Give a cluster with a Service that answers."""
    shop: Any = deployment("shop", replicas=1)
    annotations = {"behaviour.kactors.dev/answer": "open all day"}
    shop["spec"]["template"]["metadata"]["annotations"] = annotations
    with SimulatedCluster(Topology.of(masters=1, nodes=2), seed=1) as made:
        made.wait_until_ready()
        made.apply(shop, service("shop"), deployment("client", replicas=1))
        made.world.run_for(30)
        yield made


def execute(cluster: SimulatedCluster, *command: str) -> tuple[int | None, str]:
    """Run a command in the client's container; return its exit status and what it prints."""
    pods = cluster.observer.objects("pods")
    pod = next(pod for pod in pods if pod["metadata"]["name"].startswith("client-"))
    node, terminal = pod["spec"]["nodeName"], Terminal()
    main = pod["spec"]["containers"][0]["name"]
    kubelet = cluster.world.hosts[node].system.cells["kubelet"].actor
    assert isinstance(kubelet, Kubelet)

    async def story(_: object) -> None:
        asked = Execute("1", pod["metadata"]["uid"], main, command, stdin=False)
        await kubelet.on_execute(asked, terminal)  # type: ignore[arg-type]  # in a stream's place

    cluster.world.call(node, story)
    return terminal.sent[-1].status, b"".join(output.data for output in terminal.sent).decode()


@pytest.mark.parametrize(
    ("command", "status", "printed"),
    [
        ("curl -s -m 3 http://shop/", 0, "open all day\n"),
        ("wget -qO- shop.default.svc.cluster.local", 0, "open all day\n"),
        ("curl --max-time 2 shop", 0, "open all day\n"),
        ("curl --retry-delay 2 http://shop", 0, "open all day\n"),
        ("curl nowhere", 6, "curl: (6) Could not resolve host: nowhere\n"),
        ("wget -O - http://nowhere", 1, "wget: bad address 'nowhere'\n"),
        ("curl https://shop", 1, "curl: simulated containers speak http alone, not https\n"),
        ("curl -s", 2, "curl: give a URL\n"),
        ("curl http://[shop", 3, "curl: http://[shop is no URL\n"),
        ("curl shop:http", 3, "curl: shop:http is no URL\n"),
    ],
)
def test_servers_are_reached_by_name(
    cluster: SimulatedCluster, command: str, status: int, printed: str
) -> None:
    """Through DNS and the Service, as a first try of a Service does; or the tool says why not."""
    assert execute(cluster, *command.split()) == (status, printed)


def test_names_are_looked_up(cluster: SimulatedCluster) -> None:
    """The address is the Service's."""
    found = cluster.observer.object("services", "shop", "default")
    assert found is not None
    status, printed = execute(cluster, "sh", "-c", "nslookup shop")
    assert status == 0
    assert printed.endswith(f"Name:\tshop\nAddress: {found['spec']['clusterIP']}\n")
    assert execute(cluster, "nslookup", "nowhere")[0] == 1


def test_a_command_takes_longer_than_a_ready_pod_needs_to_become_an_endpoint(
    cluster: SimulatedCluster,
) -> None:
    began_s = cluster.world.time
    assert execute(cluster, "true") == (0, "")
    assert cluster.world.time - began_s > EndpointsController.batch_seconds
