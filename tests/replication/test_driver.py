"""The driver answers the proposers of entries that have left its log."""

from types import SimpleNamespace

from kactors.raft.messages import SnapshotMetadata
from kactors.replication.applier import PendingProposal
from kactors.replication.errors import LeadershipLost
from kactors.replication.state import SavedState
from kactors.replication.storage import Installed
from kactors.wire import decode
from tests.replication.group import Group


def test_the_outcome_of_an_entry_that_a_snapshot_covers_is_unknown() -> None:
    group = Group()
    driver = group.replicas[group.leader()]._driver
    state, raft = driver.applier.store, driver.raft
    outcomes = []
    proposer = SimpleNamespace(wake=outcomes.append)
    driver.applier.pending |= {
        index: PendingProposal(raft.term, None, proposer) for index in (100, 101)
    }
    snapshot = SnapshotMetadata(100, raft.term + 1, raft.membership.active, 0, 0)

    driver._install(Installed(snapshot, decode(b"".join(state.dump()), SavedState)))

    assert [type(outcome) for outcome in outcomes] == [LeadershipLost]
    assert list(driver.applier.pending) == [101]


def test_a_member_that_leads_again_answers_the_proposers_of_entries_that_it_has_lost() -> None:
    group = Group()
    leader = group.replicas[group.leader()]._driver
    drivers = [replica._driver for replica in group.replicas.values()]
    successor = next(driver for driver in drivers if driver is not leader)
    outcomes = []
    successor.applier.pending[100] = PendingProposal(0, None, SimpleNamespace(wake=outcomes.append))

    leader.raft.transfer_leadership(successor.raft.member)
    assert group.world.run_until(successor.leads, timeout=1)
    group.world.run_for(1)

    assert [type(outcome) for outcome in outcomes] == [LeadershipLost]


def test_an_idle_leader_hands_over_to_a_member_that_is_up() -> None:
    group = Group()
    leader = group.leader()
    down, other = (host for host in group.replicas if host != leader)
    group.world.run_for(1)
    group.world.crash(down)
    group.world.run_for(2)

    assert group.replicas[leader]._driver.hand_over()
    assert group.world.run_until(lambda: group.replicas[other].leads, timeout=0.5)
