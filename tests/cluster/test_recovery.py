"""Components recover from failures of the control plane as slowly as upstream's."""

from contextlib import suppress

import pytest

from kactors.actors import RequestError
from kactors.api.meta import get_condition
from kactors.apiserver.messages import Health
from kactors.cluster import SimulatedCluster, Topology
from kactors.faults import At, Bounce, Crash, FaultPlan, For, StopActor
from kactors.scenario import deployment, service
from tests.cluster.running import ready_pods, run_until

pytestmark = pytest.mark.slow


def started(*faults, masters=1, nodes=3, detail="fast", **timing):
    """Return a ready cluster in which some faults begin now."""
    knobs = {f"timing.{name}": value for name, value in timing.items()}
    topology = Topology.of(
        masters=masters, nodes=nodes, dns_replicas=0, detail=detail, kubernetes="1.34", knobs=knobs
    )
    cluster = SimulatedCluster(topology, 1)
    cluster.wait_until_ready()
    run_until(cluster, lambda: cluster.observer.scheduler_leader() is not None, 5)
    cluster.world.inject(FaultPlan(faults))
    return cluster


def stopped(name, seconds):
    return StopActor(f"m1/{name}", start=At(0), end=For(seconds))


def seconds_until(cluster, holds):
    began = cluster.world.time
    run_until(cluster, holds, 150)
    return cluster.world.time - began


def seconds_until_routed(cluster):
    """Create a Service; return the sorted times at which the nodes have its rules."""
    began, times = cluster.world.time, {}
    cluster.apply(service("new"))

    def all_know():
        tables = cluster.observer.proxy_tables()
        for node, table in tables.items():
            if "default/new" in table.services:
                times.setdefault(node, cluster.world.time - began)
        return len(times) == len(tables)

    run_until(cluster, all_know, 150)
    return sorted(times.values())


@pytest.mark.parametrize("detail", [pytest.param("exact", marks=pytest.mark.nightly), "fast"])
def test_proxies_stay_blind_long_after_a_minute_of_refused_connections(detail):
    with started(stopped("etcd", 60), stopped("kube-apiserver", 60), detail=detail) as cluster:
        cluster.world.run_for(66)
        times = seconds_until_routed(cluster)
    assert 5 < times[0] < times[-1] < 120
    assert times[-1] > 20


def test_leaders_exit_during_an_outage_and_the_scheduler_is_the_last_to_return():
    with started(stopped("kube-apiserver", 60)) as cluster:
        observer = cluster.observer
        cluster.world.run_for(60)
        assert observer.apiservers() == []
        seconds_until(cluster, observer.apiservers)
        manager = seconds_until(cluster, observer.controller_manager_leader)
        scheduler = manager + seconds_until(cluster, observer.scheduler_leader)
    assert 14 < manager < 25
    assert 40 < scheduler < 70


def test_quick_timing_recovers_from_the_same_outage_within_seconds():
    with started(stopped("kube-apiserver", 60), quick=True) as cluster:
        cluster.world.run_for(60.5)
        assert cluster.observer.apiservers() == ["m1"]
        assert seconds_until_routed(cluster)[-1] < 10
        assert seconds_until(cluster, cluster.observer.scheduler_leader) < 5


@pytest.mark.parametrize(
    ("fault", "least", "most"),
    [(Crash("m1", start=At(0)), 15, 50), (stopped("kube-apiserver", 100), 0, 2)],
)
def test_proxies_leave_a_silent_master_late_and_a_refusing_one_at_once(fault, least, most):
    with started(fault, masters=3, nodes=9) as cluster:
        cluster.world.run_for(5)
        times = seconds_until_routed(cluster)
    assert times[0] < 2
    assert least <= times[-1] < most


@pytest.mark.parametrize("scale", [1, 3])
def test_an_apiserver_serves_some_seconds_after_it_has_power(scale):
    with started(Bounce("m1", start=At(0), end=For(1)), nodes=1, scale=scale) as cluster:
        cluster.world.run_for(1)
        assert 2 * scale < seconds_until(cluster, cluster.observer.apiservers) < 5.5 * scale


@pytest.mark.parametrize("name", ["kubelet", "kube-proxy"])
def test_containers_and_rules_outlast_a_stopped_process_of_their_node(name):
    with started(nodes=1) as cluster:
        cluster.apply(deployment("web", replicas=1), service("web"))
        run_until(cluster, lambda: bool(ready_pods(cluster)), 30)
        containers = cluster.observer.running()
        injector = cluster.world.inject(StopActor(f"n1/{name}", start=At(0), end=For(10)))
        for _ in range(2):
            cluster.world.run_for(8)
            assert cluster.observer.running() == containers
            assert "default/web" in cluster.observer.proxy_tables()["n1"].services
        assert not injector.without_effect()


def test_a_node_is_unknown_50_to_55_seconds_after_its_last_lease():
    with started(nodes=2) as cluster:
        observer = cluster.observer
        cluster.world.run_for(12)
        lease = observer.object("leases", "n1", "kube-node-lease")
        run_until(cluster, lambda: observer.object("leases", "n1", "kube-node-lease") != lease, 11)
        cluster.world.crash("n1")

        def is_unknown():
            return get_condition(observer.object("nodes", "n1"), "Ready")["status"] == "Unknown"

        assert 49.5 <= seconds_until(cluster, is_unknown) <= 55.5


async def is_answered(client):
    server = client.session.config.replicas[0]
    with suppress(RequestError):
        return bool(await client.session.requester.request(server, Health(), timeout=9))
    return False


@pytest.mark.parametrize(
    ("masters", "after_s", "waits"), [(1, 0, False), (1, 1, True), (3, 1, False)]
)
def test_the_only_api_server_lets_callers_wait_for_most_of_its_start(masters, after_s, waits):
    with started(stopped("kube-apiserver", 1), masters=masters, nodes=1) as cluster:
        cluster.world.run_for(1.05 + after_s)

        assert cluster.call(is_answered) == waits


def test_stopping_an_api_server_that_starts_refuses_its_waiting_callers():
    again = StopActor("m1/kube-apiserver", start=At(2), end=For(0.5))
    with started(stopped("kube-apiserver", 1), again, nodes=1) as cluster:
        cluster.world.run_for(1.8)

        assert not cluster.call(is_answered)
