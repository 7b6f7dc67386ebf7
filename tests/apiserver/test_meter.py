"""Requests cost a simulated API server about what they cost a real one."""

import pytest

from kactors.actors import RequestError
from kactors.api.requests import DISCARD, ApiRequest
from kactors.apiserver.messages import Health
from kactors.cluster import InvalidTopology, Machine, SimulatedCluster, Topology
from kactors.cluster.addresses import apiservers
from kactors.runtime import current_time, open_nursery, sleep
from kactors.scenario import deployment

pytestmark = pytest.mark.own_copy

CACHED = {"resourceVersion": "0"}


@pytest.fixture(scope="module")
def cluster():
    """Two cores, and four running pods on two nodes that stand for 5,000."""
    topology = Topology.of(
        1, 2, dns_replicas=0, master_machine=Machine(cores=2), stands_for={"pods": 1250}
    )
    with SimulatedCluster(topology) as cluster:
        cluster.wait_until_ready()
        cluster.apply(deployment("web", 4))
        cluster.world.run_for(10)
        yield cluster


async def send(system, cluster, query):
    token = cluster.client().session.config.token()
    request = ApiRequest("list", "", "v1", "pods", query=query, token=token)
    return await system.ref(apiservers(cluster.topology)[0]).request(request, timeout=600)


def timed(cluster, query):
    async def run(system):
        begun = current_time()
        response = await send(system, cluster, query)
        return (current_time() - begun) * 1000, len(response.items)

    return cluster.world.call("admin", run)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("query", "real_ms"),
    [
        ({**CACHED, DISCARD: "json"}, 265),
        ({**CACHED, DISCARD: "protobuf"}, 133),
        ({DISCARD: "json"}, 400 + 34),
        ({DISCARD: "json", "labelSelector": "app=none"}, 198 + 34),
    ],
)
def test_a_list_of_5000_pods_takes_as_long_as_on_a_real_server(cluster, query, real_ms) -> None:
    assert timed(cluster, query) == (pytest.approx(real_ms, rel=0.2), 0)


def test_a_list_with_its_objects_costs_as_much_as_one_without(cluster) -> None:
    assert timed(cluster, CACHED) == (pytest.approx(133, rel=0.2), 4)


def test_only_the_cache_has_an_index_by_node(cluster) -> None:
    of_node = {"fieldSelector": "spec.nodeName=n1"}

    assert timed(cluster, {**of_node, **CACHED})[0] < 10
    assert timed(cluster, of_node)[0] > 150


@pytest.mark.slow
@pytest.mark.parametrize(("per_second", "keeps_up"), [(6.5, True), (8.5, False)])
def test_two_cores_serve_seven_lists_a_second(cluster, per_second, keeps_up) -> None:
    took = []

    async def one(system):
        begun = current_time()
        await send(system, cluster, {**CACHED, DISCARD: "json"})
        took.append(current_time() - begun)

    async def run(system):
        async with open_nursery() as nursery:
            for _ in range(round(10 * per_second)):
                nursery.start_soon(one, system)
                await sleep(1 / per_second)

    cluster.world.call("admin", run)

    assert (max(took) < 0.4) if keeps_up else (max(took) > 1.5)


@pytest.mark.slow
def test_lists_hold_memory_and_make_health_checks_time_out(cluster) -> None:
    hardware = cluster.world.hardware["m1"]
    before = hardware.used_bytes

    async def run(system):
        async with open_nursery() as nursery:
            for _ in range(300):
                nursery.start_soon(send, system, cluster, {**CACHED, DISCARD: "json"})
            await sleep(3)
            assert hardware.used_bytes - before == pytest.approx(300 * 25e6, rel=0.05)
            with pytest.raises(RequestError):
                await system.ref(apiservers(cluster.topology)[0]).request(Health(), timeout=1.0)
            nursery.cancel_scope.cancel()
        await sleep(2)

    cluster.world.call("admin", run)

    assert hardware.used_bytes == pytest.approx(before, rel=0.01)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("make", "message"),
    [
        (lambda: Machine(cores=0), "cores is 0: give a number of at least 0.05"),
        (lambda: Machine(memory_gib="8Gi"), "memory_gib is '8Gi'"),
        (lambda: Topology(master_machine=8), "give Machine"),
        (lambda: Topology(stands_for={"pods": 0.5}), "a whole number"),
        (lambda: SimulatedCluster(Topology(stands_for={"pod": 5})), "the plural name"),
    ],
)
def test_an_impossible_size_is_refused(make, message) -> None:
    with pytest.raises(InvalidTopology, match=message):
        make()
