"""The store of the level of detail ``fast`` passes the checks of the real one, in the same storms.

The checks are those of ``kactors.testing.etcd``: linearizability, the guarantees of watches, leases
that end neither early nor late, and progress after the faults.
"""

from contextlib import closing

import attrs
import pytest

from kactors.actors.requester import HostRequester
from kactors.cluster.fast_etcd.member import FastMember
from kactors.cluster.fast_etcd.quorum import Quorum
from kactors.cluster.fast_etcd.shared_store import SharedStore
from kactors.cluster.fast_etcd.watches import LaggingWatches
from kactors.etcd.client import EtcdClient
from kactors.etcd.client_errors import OutcomeUnknown
from kactors.etcd.errors import LeaseNotFound
from kactors.etcd.messages import Put, Range, Txn, Watch
from kactors.etcd.server.member import MEMBER_POLICY
from kactors.faults import FaultPlan
from kactors.faults.disk import DiskFault, LoseDisk
from kactors.raft.messages import Entry
from kactors.runtime import sleep
from kactors.testing.etcd.cluster import Cluster
from kactors.testing.etcd.knobs import Knobs
from kactors.testing.etcd.run import run
from kactors.testing.etcd.schedule import CLIENT_HOST, Work
from kactors.testing.etcd.subject import nth_schedule
from kactors.transport.latency import Constant
from kactors.transport.link import LinkRule
from kactors.wire import encode
from tests.seeds import usually


class ObservedStore(SharedStore):
    """Tells the reference model of every entry, as the members of a real cluster do."""

    def observe(self, truth):
        self.truth = truth
        truth.began("store", self.store)

    def _apply(self, write, term):
        outcome = super()._apply(write, term)
        self._report(term, encode(write.command))
        return outcome

    def _publish(self, leader):
        if self.store.applied_index > self.truth.last_index:  # the entry that opens a term
            self._report(leader.term, b"")
        super()._publish(leader)

    def _report(self, term, data):
        entry = Entry(index=self.store.applied_index, term=term, data=data)
        self.truth.applied("store", [entry], self.store)


class FastCluster(Cluster):
    """Members of one shared store, whose clients take shortcuts."""

    shortcuts = (Put, Range, Txn, Watch)
    shared = None

    def _start(self, config, limits):
        if self.shared is None:
            self.shared = ObservedStore(self.world, config)
            self.shared.store.watchers.limits = limits
            self.shared.observe(self.truth)

        def make_member():
            member = self._members[config.name] = FastMember(config, self.shared)
            return member

        self.world.add_host(config.name).deploy(make_member, "etcd", policy=MEMBER_POLICY)


def outcome_of(number):
    """Run a storm of the real store's hunt, without its disk faults and transfers of leadership."""
    schedule = nth_schedule(0, number)
    faults = [fault for fault in schedule.plan if not isinstance(fault, DiskFault | LoseDisk)]
    workers = tuple(worker for worker in schedule.workers if worker.work is not Work.MOVE)
    return run(attrs.evolve(schedule, plan=FaultPlan(tuple(faults)), workers=workers), FastCluster)


@pytest.mark.slow
@pytest.mark.parametrize("number", range(usually(5, nightly=20)))
def test_the_shared_store_keeps_the_promises_of_etcd_in_a_storm(number):
    outcome = outcome_of(number)
    assert outcome.violation is None
    assert outcome.answered > 0


@pytest.fixture
def cluster():
    cluster = FastCluster(Knobs(), seed=1)
    cluster.world.run_for(5)
    yield cluster
    cluster.close()


@pytest.mark.parametrize(("direction", "is_applied"), [("to", True), ("from", False)])
def test_a_write_with_an_unknown_outcome_survives_if_it_has_reached_the_next_leader(
    cluster, direction, is_applied
):
    leader = cluster.leader()
    others = [name for name in cluster.names if name != leader]

    async def write(system):
        client = EtcdClient(HostRequester(system), cluster.addresses())
        await client.put(b"before", b"")
        link = (others, leader) if direction == "to" else (leader, others)
        cluster.world.network.rules.set("test", *link, LinkRule(cut=True))
        with pytest.raises(OutcomeUnknown):
            await client.put(b"key", b"")

    cluster.world.call(CLIENT_HOST, write)
    cluster.world.run_for(5)
    assert cluster.leader() in others
    assert (cluster.shared.store.mvcc.get(b"key") is not None) == is_applied


def test_a_leader_that_is_stopped_in_order_hands_over_without_an_election_timeout(cluster):
    leader = cluster.leader()
    cluster.world.hosts[leader].undeploy("etcd")
    cluster.world.run_for(0.2)
    assert cluster.leader() not in {leader, None}


def first_violation():
    outcomes = map(outcome_of, range(20))
    return next((outcome.violation for outcome in outcomes if outcome.violation), None)


@pytest.mark.slow
def test_the_checks_object_to_reads_from_the_past_of_a_member_that_is_cut_off(monkeypatch):
    monkeypatch.setattr(SharedStore, "confirm", lambda _s, _a, _since, reader: reader.wake(True))
    assert "nothing is older" in str(first_violation())


def test_the_checks_object_to_watches_that_skip_events(monkeypatch):
    def skip_events(watches):
        for stream in watches._streams:
            stream.watcher.next_revision += watches._seat.revision % 5 == 0
        follow(watches)

    follow = LaggingWatches.follow
    monkeypatch.setattr(LaggingWatches, "follow", skip_events)
    assert "watch" in str(first_violation()).lower()


@pytest.mark.slow
def test_the_checks_object_to_a_store_that_never_elects_a_second_leader(monkeypatch):
    wins = Quorum._wins
    monkeypatch.setattr(
        Quorum,
        "_wins",
        lambda quorum, seat, forced: not quorum.term and wins(quorum, seat, forced=forced),
    )
    assert "after the last fault" in str(first_violation())


def test_a_keep_alive_waits_for_a_pending_checkpoint(cluster):
    async def story(system):
        client = EtcdClient(HostRequester(system), cluster.addresses())
        await client.grant(400, 1)
        await sleep(300.2)
        await client.keep_alive_once(1)
        await sleep(1)

    cluster.shared._sync_ns = 400_000_000
    cluster.world.call(CLIENT_HOST, story)
    assert cluster.shared.store.lessor.get(1).remaining_ttl == 0


def test_a_keep_alive_waits_for_a_pending_expiry(cluster):
    async def story(system):
        client = EtcdClient(HostRequester(system), cluster.addresses())
        await client.grant(3, 1)
        await sleep(3.2)
        with pytest.raises(LeaseNotFound):
            await client.keep_alive_once(1)
        assert 1 not in cluster.shared.store.lessor

    cluster.shared._sync_ns = 400_000_000
    cluster.world.call(CLIENT_HOST, story)


@pytest.mark.parametrize("kind", [Cluster, FastCluster])
def test_a_follower_behind_a_slow_link_keeps_its_leader_and_learns_of_writes(kind):
    with closing(kind(Knobs(), seed=1)) as cluster:
        cluster.world.run_for(5)
        leader = cluster.leader()
        name, slow = next(pair for pair in cluster.running() if pair[0] != leader)
        cluster.world.network.rules.set("test", leader, name, LinkRule(latency=Constant(3)))
        cluster.world.run_for(5)
        before = slow.raft_status.applied_index

        async def write(system):
            await EtcdClient(HostRequester(system), cluster.addresses()).put(b"key", b"")

        cluster.world.call(CLIENT_HOST, write)
        cluster.world.run_for(5)
        assert slow.raft_status.leader is not None
        assert slow.raft_status.applied_index > before
