"""Published bugs of other libraries that need a rule, a rare state or an early apply to show.

Each is planted in our core, and found by one fixed schedule of the default hunt.
"""

import pytest

from kactors.raft import Role, check_quorum, election, membership, snapshot
from kactors.raft.configuration import changed
from kactors.raft.log import RaftLog
from kactors.testing.raft import AIMED, nth_schedule, run
from kactors.testing.raft.checks.rules import Rule


def snapshot_keeps_a_dead_change(patch):
    """openraft#1808: a change that never committed outlives the snapshot that covers it."""
    install = snapshot.install

    def install_and_keep(raft, metadata, leader):
        pending = [raft.log.entry(index) for index in raft.log.change_indexes]
        is_dead = len(pending) == 1 and pending[0].term < raft.term
        dead = changed(raft.membership.active, pending[0].change) if is_dead else None
        install(raft, metadata, leader)
        if dead is not None:
            membership.restore(raft, metadata.index, dead)

    patch.setattr(snapshot, "install", install_and_keep)


def outgoing_voter_ignores_its_own_vote(patch):
    """scylladb#10618: a voter of only the old half campaigns, but does not count itself."""
    record_vote = election.record_vote

    def record_others(raft, voter, *, granted):
        if voter != raft.member or voter in raft.membership.active.voters:
            record_vote(raft, voter, granted=granted)

    patch.setattr(election, "record_vote", record_others)


def leader_votes_against_itself(patch):
    """braft#463: followers protect their leader, but the leader does not protect itself."""
    protects = check_quorum.protects
    patch.setattr(
        check_quorum,
        "protects",
        lambda raft, candidate: raft.role is not Role.LEADER and protects(raft, candidate),
    )


def entries_are_applied_before_they_are_written(patch):
    """rabbitmq/ra#562: after a power loss, the state machine is ahead of the log."""
    patch.setattr(RaftLog, "durable_commit_index", property(lambda log: log.commit_index))


CASES = [
    (snapshot_keeps_a_dead_change, Rule.CONFIGURATION, 471),
    (outgoing_voter_ignores_its_own_vote, Rule.COUNTS_VOTES, 15),
    (leader_votes_against_itself, Rule.PROTECTS, 11),
    (entries_are_applied_before_they_are_written, Rule.APPLIES_DURABLE, 1),
]


@pytest.mark.parametrize(("plant", "rule", "number"), CASES)
def test_the_failure_names_the_cause(plant, rule, number, monkeypatch):
    schedule = nth_schedule(0, number, scope=AIMED)
    assert run(schedule).violation is None

    plant(monkeypatch)

    assert run(schedule).violation.invariant == rule.text
