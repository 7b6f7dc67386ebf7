"""A cluster's requests, watches and calls meet the faults of links as they do over TCP."""

import pytest

from kactors.api.requests import ApiWatch
from kactors.client.errors import WriteOutcomeUnknown
from kactors.cluster import SimulatedCluster, Topology
from kactors.cluster.traffic import TrafficTarget
from kactors.faults import At, Constant, Cut, Delay, For, Loss, PodDelay, Reset
from tests.node.test_program_routes import pod, web_service

pytestmark = [pytest.mark.slow, pytest.mark.own_copy]

WHEN = {"start": At(0), "end": For(30)}
WEB = "10.96.1.1"


@pytest.fixture(scope="module", params=["exact", "fast"])
def cluster(request):
    topology = Topology.of(masters=3, nodes=3, dns_replicas=1, detail=request.param)
    with SimulatedCluster(topology, seed=1) as cluster:
        cluster.wait_until_ready()
        cluster.apply(pod("web-1", "n1"), pod("web-2", "n1"), web_service("web", clusterIP=WEB))
        cluster.world.run_for(15)
        yield cluster


def calls(cluster, name=WEB, host="n2", **options):
    return cluster.add_traffic(TrafficTarget(name=name, period_seconds=0.05, **options), [host])


def test_packet_loss_fails_no_kept_call_few_fresh_ones_and_many_lookups(cluster):
    (dns,) = cluster.observer.objects("pods", "kube-system")
    host = "n3" if dns["spec"]["nodeName"] == "n2" else "n2"
    kept, fresh = calls(cluster, host=host, keep_alive=True), calls(cluster, host=host)
    named = calls(cluster, "web", host)
    cluster.world.run_for(1)
    cluster.world.inject(Loss(host, "*", 0.1, **WHEN))
    cluster.world.run_for(25)
    kept_lost, fresh_lost, named_lost = (len(t.failures) / t.calls for t in (kept, fresh, named))
    assert kept_lost < 0.005 < fresh_lost < 0.07  # two handshakes in a row fail in 3.6 %
    assert 0.14 < named_lost < 0.28  # a query or its answer is lost in 19 %


def test_packet_loss_fails_no_write_and_causes_no_election(cluster):
    leader = cluster.observer.etcd_leader()
    cluster.world.inject(Loss("*", "*", 0.1, **WHEN))
    for number in range(20):
        began = cluster.world.time
        create(cluster, f"map-{number}")
        assert cluster.world.time - began < 2
    assert cluster.observer.etcd_leader() == leader


def test_a_leader_that_gets_no_acknowledgements_cannot_send_either(cluster):
    leader = cluster.observer.etcd_leader()
    cluster.world.inject(Cut("*", leader, one_way=True, **WHEN))
    cluster.world.run_for(2.5)  # 0.4 s until TCP stalls, and an election timeout of up to 2 s
    assert cluster.observer.etcd_leader() not in {None, leader}


def create(cluster, name):
    body = {"metadata": {"name": name, "namespace": "default"}}
    cluster.world.call("admin", lambda _: cluster.client().resource("configmaps").create(body))


@pytest.mark.parametrize(
    "fault",
    [Delay("n1", "n2", Constant(0.1), **WHEN), PodDelay("default/side=web", Constant(0.2), **WHEN)],
    ids=lambda fault: fault.kind,
)
def test_a_fresh_call_takes_two_round_trips_and_a_kept_one_takes_one(cluster, fault):
    kept, fresh = calls(cluster, keep_alive=True), calls(cluster)
    cluster.world.inject(fault)
    cluster.world.run_for(3)
    seconds = [traffic.latest[-1].seconds for traffic in (kept, fresh)]
    assert seconds == pytest.approx([0.2, 0.4], abs=0.02)


def test_after_a_reset_a_kept_call_connects_again(cluster):
    kept = calls(cluster, keep_alive=True)
    cluster.world.run_for(2)
    assert len(kept.served_by) == 1
    for _ in range(12):
        injector = cluster.world.inject(Reset("n1", "n2", start=At(0)))
        cluster.world.run_for(0.3)
    assert (len(kept.served_by), injector.counts()["Reset"].felt) == (2, 1)


@pytest.mark.parametrize(("peer", "has_effect"), [("*", True), ("n3", False)])
def test_a_reset_breaks_watches(cluster, peer, has_effect):
    system = cluster.world.hosts["n2"].system
    before = system.outgoing.sent[ApiWatch]
    injector = cluster.world.inject(Reset("n2", peer, start=At(0)))
    cluster.world.run_for(3)
    assert (system.outgoing.sent[ApiWatch] > before) == has_effect
    assert injector.counts()["Reset"].felt == has_effect


def test_a_reset_leaves_the_outcome_of_a_write_unknown(cluster):
    cluster.world.inject(Delay("admin", "*", Constant(0.5), **WHEN))
    cluster.world.inject(Reset("admin", "*", start=At(0.3)))
    with pytest.raises(WriteOutcomeUnknown, match="was reset"):
        create(cluster, "doubtful")
