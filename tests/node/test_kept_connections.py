"""A connection that a client keeps stays with its pod; a container that hangs answers none."""

from collections import Counter

import pytest

from kactors.cluster.traffic import CallOutcome, Traffic, TrafficClient, TrafficTarget
from kactors.faults import At, Bounce, For, Pause
from kactors.scenario import Calls
from kactors.scenario.errors import InvalidScenario
from tests.node.objects import container, pod
from tests.node.proxy.services import service
from tests.node.traffic import QUICK, TrafficCluster

IP = "10.96.0.10"


@pytest.fixture
def cluster():
    """Yield a client on n1 that keeps a connection to web-1; web-2 is the only endpoint by now."""
    with TrafficCluster("n1", "n2", "n3") as cluster:
        for name, node, more in (("web-1", "n2", {"hang-seconds": "60"}), ("web-2", "n3", {})):
            server = container(ports=[{"containerPort": 8080}])
            cluster.put(pod(name, nodeName=node, behaviour=QUICK | more, containers=[server]))
        cluster.until_ready("web-1", "web-2")
        cluster.put(service("web"))
        cluster.put(cluster.endpoints_of("web-1"))
        cluster.world.run_for(2)
        target = TrafficTarget(name=IP, period_seconds=0.5, timeout_seconds=1, keep_alive=True)
        cluster.traffic = traffic = Traffic(target, lambda: cluster.world.time, lambda _: True)
        cluster.world.hosts["n1"].deploy(
            lambda: TrafficClient(traffic, "n1", cluster.machines["n1"], cluster.underlay), "client"
        )
        cluster.world.run_for(2)
        cluster.put(cluster.endpoints_of("web-2"))
        cluster.world.run_for(3)
        yield cluster


def lost(cluster):
    return Counter(call.outcome for call in cluster.traffic.failures)


def last_pod(cluster):
    return cluster.traffic.latest[-1].pod.removeprefix("default/")


def test_a_pod_that_is_no_endpoint_any_more_serves_the_kept_connection(cluster):
    assert cluster.pods_reached("n1", IP, times=3) == {"web-2"}
    assert (last_pod(cluster), lost(cluster)) == ("web-1", {})


def test_a_pod_that_exits_closes_the_connection_and_no_call_is_lost(cluster):
    cluster.delete_pod("web-1")
    cluster.world.run_for(5)
    assert (last_pod(cluster), lost(cluster)) == ("web-2", {})


def test_a_reboot_between_two_calls_closes_the_connection(cluster):
    cluster.world.inject(Pause("n1", start=At(0), end=For(10)))
    cluster.world.inject(Bounce("n2", start=At(0), end=For(1)))
    cluster.world.run_for(13)
    assert last_pod(cluster) == "web-2"


def test_a_node_that_vanishes_costs_one_call(cluster):
    cluster.world.crash("n2")
    cluster.world.run_for(5)
    assert (last_pod(cluster), lost(cluster)) == ("web-2", {CallOutcome.TIMED_OUT: 1})


def test_a_container_that_hangs_lets_kept_and_new_connections_time_out(cluster):
    cluster.world.run_for(60)
    assert (last_pod(cluster), lost(cluster)) == ("web-2", {CallOutcome.TIMED_OUT: 1})
    address = cluster.status("web-1")["podIP"]
    assert cluster.connect("n1", address, 8080) == "timed out"
    assert cluster.connect("n1", address, 8081) == "refused"


def test_only_tcp_connections_can_be_kept():
    assert Calls("web", keep_alive=True).target.keep_alive
    with pytest.raises(InvalidScenario, match="only TCP"):
        Calls("web", protocol="UDP", keep_alive=True)
    with pytest.raises(InvalidScenario, match="without a path"):
        Calls("web", path="/", keep_alive=True)
    with pytest.raises(ValueError, match="only TCP"):
        TrafficTarget(name="web", protocol="UDP", keep_alive=True)
