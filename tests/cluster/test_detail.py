"""The level of detail ``fast`` is checked against ``exact`` by what the cluster writes.

Goals do not validate a model: a store that dropped every Event would meet them all. So one workload
meets the same faults at both levels, and the test compares the writes by resource, the objects at
the end, and the time for which each fault stops writes.
"""

from collections import Counter
from functools import cache
from itertools import pairwise
from statistics import mean

import attrs
import pytest

from kactors.cluster import SimulatedCluster
from kactors.cluster.fast_etcd.member import FastMember
from kactors.cluster.fast_etcd.quorum import Quorum
from kactors.cluster.topology import Topology
from kactors.errors import KactorsError
from kactors.etcd.errors import LeaseNotFound
from kactors.etcd.messages import LeaseGrant
from kactors.faults import At, Bounce, Cut, FaultPlan, For, Isolate, Loss, Partition, Pause
from kactors.faults.disk import SlowDisk
from kactors.faults.errors import UnsupportedFaultError
from kactors.runtime import move_on_after, sleep
from kactors.scenario import deployment, service
from kactors.scenario.runner.ground_truth import GroundTruth

MASTERS = ("m1", "m2", "m3")
#: Each fault lasts for eight seconds: less than the Leases of controllers and nodes.
WHEN = {"start": At(0), "end": For(8)}
PROBE_S = 0.5


def faults_for(leader):
    """Return the faults by name, given the host of etcd's leader."""
    first, second = (master for master in MASTERS if master != leader)
    return {
        "a follower crashes": (Bounce(first, **WHEN),),
        "the leader crashes": (Bounce(leader, **WHEN),),
        "the leader is paused": (Pause(leader, **WHEN),),
        "the leader is isolated": (Isolate(leader, **WHEN),),
        "nobody answers the leader": (Cut(first, leader, **WHEN), Cut(second, leader, **WHEN)),
        "the masters are cut apart": (Partition((("m1",), ("m2",), ("m3",)), **WHEN),),
        "links lose messages": (
            Loss(leader, first, 0.2, **WHEN),
            Loss(second, leader, 0.2, **WHEN),
        ),
    }


@attrs.frozen
class Observation:
    """What users could see of one run."""

    writes: Counter
    objects: dict
    outages_s: dict
    write_s: float


@attrs.define
class Prober:
    """Starts a write to etcd twice a second, each by a new client, and notes the answers."""

    cluster: SimulatedCluster
    answered: list = attrs.Factory(list)

    async def run(self):
        while True:
            self.cluster.world.hosts["admin"].machine.spawn(self._write)
            await sleep(PROBE_S)

    async def _write(self):
        world, client = self.cluster.world, self.cluster.etcd_client()
        client.session._next = len(self.answered) + int(world.time / PROBE_S)  # any member first
        with move_on_after(PROBE_S):
            try:
                await client.put(b"probe", b"")
            except KactorsError:
                return
            self.answered.append(world.time)

    def longest_gap_s(self, since_s):
        times = [since_s, *(at for at in self.answered if at > since_s), self.cluster.world.time]
        return max(later - earlier for earlier, later in pairwise(times))


async def mean_write_s(_system, cluster):
    """Return the time that etcd takes for a write."""
    world, client, times = cluster.world, cluster.etcd_client(), []
    for _ in range(50):
        began_s = world.time
        await client.put(b"timed", b"")
        times.append(world.time - began_s)
    return mean(sorted(times)[:-3])  # without the network's rare slow messages


def observe(detail, seed=1, only=()):
    with SimulatedCluster(Topology.of(3, 2, detail=detail, dns_replicas=1), seed) as cluster:
        world, writes = cluster.world, Counter()
        truth = GroundTruth(cluster)
        truth.on_change.append(lambda change: writes.update([change.resource]))
        cluster.wait_until_ready()
        cluster.apply(deployment("web", 8), service("web"))
        world.run_for(10)
        cluster.apply(deployment("web", 6, image="web:2"))
        write_s = world.call("admin", mean_write_s, cluster)
        world.run_for(30)
        # Under faults the numbers of writes depend on who leads, so they are counted until here.
        calm_writes = Counter(writes)
        prober, outages_s = Prober(cluster), {}
        world.hosts["admin"].machine.spawn(prober.run)
        for name in only or faults_for("m1"):
            began_s = world.time
            world.inject(FaultPlan(faults_for(cluster.observer.etcd_leader())[name]))
            world.run_for(13)
            outages_s[name] = prober.longest_gap_s(began_s)
        world.run_for(20)
        return Observation(calm_writes, final_objects(truth), outages_s, write_s)


def final_objects(truth):
    """Return the objects without what chance decides: generated names, times and placement."""
    counts = {name: len(truth.objects(name)) for name in truth.names() if name != "events"}
    (web,) = truth.in_namespace("deployments", "default")
    return {
        **counts,
        "web": {name: value for name, value in web["status"].items() if name != "conditions"},
        "phases": Counter(pod["status"]["phase"] for pod in truth.objects("pods").values()),
        "reasons of pods' Events": {
            event["reason"]
            for event in truth.in_namespace("events", "default")
            if event["involvedObject"]["kind"] == "Pod"
        },
    }


def differences(exact, fast):
    """Return a sentence for each difference that another seed would not explain."""
    found = [
        f"writes of {name}: {fast.writes[name]} instead of {exact.writes[name]}"
        for name in sorted(exact.writes | fast.writes)
        if abs(exact.writes[name] - fast.writes[name]) > 2 + 0.2 * exact.writes[name]
        or not (exact.writes[name] and fast.writes[name])
    ]
    found += [
        f"{name} in the end: {fast.objects.get(name)} instead of {value}"
        for name, value in exact.objects.items()
        if fast.objects.get(name) != value
    ]
    # An election takes one to two seconds at either level, and one more if its votes are split.
    found += [
        f"outage when {name}: {seconds:.1f} s instead of {exact.outages_s[name]:.1f} s"
        for name, seconds in fast.outages_s.items()
        if abs(exact.outages_s[name] - seconds) > 2.0
    ]
    if not 0.8 < fast.write_s / exact.write_s < 1.25:
        found.append(f"a write takes {fast.write_s:.5f} s instead of {exact.write_s:.5f} s")
    return found


@cache
def exact():
    return observe("exact")


@pytest.mark.slow
def test_fast_writes_the_same_and_fails_for_as_long_as_exact():
    fast = observe("fast")
    assert differences(exact(), fast) == []
    assert fast.writes["events"] > 20
    assert fast.outages_s["the masters are cut apart"] > 8
    assert fast.outages_s["the leader crashes"] > 1 > fast.outages_s["a follower crashes"] - 1


@pytest.mark.slow
def test_the_comparison_objects_to_a_store_that_drops_events_and_needs_no_quorum(monkeypatch):
    def grant_none_for_events(member, command):
        if isinstance(command, LeaseGrant) and command.ttl > 600:
            raise LeaseNotFound
        return write(member, command)

    write = FastMember.write
    monkeypatch.setattr(FastMember, "write", grant_none_for_events)
    monkeypatch.setattr(Quorum, "one_way_ns", lambda *_: 400_000)
    found = "\n".join(differences(exact(), observe("fast", only=["the masters are cut apart"])))
    assert "writes of events: 0 instead of" in found
    assert "outage when the masters are cut apart" in found


@pytest.mark.slow
def test_a_lean_cluster_stores_no_events_and_no_status_of_a_pod_that_starts_quickly():
    with SimulatedCluster(Topology.of(1, 1, detail="fast", lean=True, dns_replicas=0)) as cluster:
        changes, unstored = [], []
        GroundTruth(cluster).on_change.append(changes.append)
        cluster.blueprint.on_unstored_event.append(unstored.append)
        cluster.wait_until_ready()
        stuck = deployment("stuck", 1)
        stuck["spec"]["template"]["spec"]["volumes"] = [
            {"name": "v", "secret": {"secretName": "x"}}
        ]
        stuck["spec"]["template"]["spec"]["containers"][0]["volumeMounts"] = [
            {"name": "v", "mountPath": "/v"}
        ]
        cluster.apply(deployment("web", 1), stuck)
        cluster.world.run_for(15)
    reported = {
        (change.name.partition("-")[0], change.after["status"]["phase"])
        for change in changes
        if change.resource == "pods" and "containerStatuses" in change.after["status"]
    }
    assert reported == {("web", "Running"), ("stuck", "Pending")}
    assert not [change for change in changes if change.resource == "events"]
    assert "Scheduled" in {event["reason"] for event in unstored}


def test_a_fault_on_the_disk_of_a_master_is_refused_at_fast():
    with SimulatedCluster(Topology.of(1, 0, detail="fast")) as cluster:
        with pytest.raises(UnsupportedFaultError, match="SlowDisk on a master: start it with"):
            cluster.world.inject(SlowDisk("m1", 10, **WHEN))
        cluster.world.inject(Bounce("m1", **WHEN))
        cluster.world.run_for(0.1)

        assert not cluster.world.hosts["m1"].machine.up


def test_a_setting_that_needs_real_members_makes_a_cluster_exact():
    topology = Topology.of(1, 0, detail="fast", knobs={"etcd.snapshot_entries": 50})
    with SimulatedCluster(topology) as cluster:
        assert cluster.topology.detail == "exact"
