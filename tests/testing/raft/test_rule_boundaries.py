"""The rules of elections and replication object at the first wrong step, and not before."""

import pytest

from kactors.checking.raft_view import MemberView, Role
from kactors.testing.raft import OURS, Knobs
from kactors.testing.raft.adapters.meanings import Append, AppendReply, VoteReply, VoteRequest
from kactors.testing.raft.checks.rules.elections import ElectionRules
from kactors.testing.raft.checks.rules.replication import Peer
from kactors.testing.raft.checks.rules.rulebook import Rulebook

FOLLOWER = MemberView(Role.FOLLOWER, 1, None, 0, 1, 5, 1, (1, 2, 3))
CANDIDATE = FOLLOWER._replace(role=Role.CANDIDATE, term=2, vote=1)
LEADER = CANDIDATE._replace(role=Role.LEADER)


@pytest.fixture
def book():
    return Rulebook(OURS, Knobs(pre_vote=False), lambda _: None)


@pytest.fixture
def elections(book):
    return ElectionRules(book, 1, lambda: False)


@pytest.fixture
def peer(book):
    return Peer(book, leader=1, member=2, term=2, tick=0)


def test_a_candidate_has_to_win_with_the_vote_that_makes_a_quorum(book, elections):
    elections.changed(FOLLOWER, CANDIDATE, None, told=True)
    elections.asked(2, VoteRequest(2, 5, 1), CANDIDATE)
    elections.answered(3, VoteReply(2, granted=False), CANDIDATE, CANDIDATE)
    assert book.broken is None

    elections.answered(2, VoteReply(2, granted=True), CANDIDATE, CANDIDATE)

    assert "did not win with the votes of members 1 and 2" in book.broken.text


def test_a_campaign_that_a_pre_vote_may_have_replaced_need_not_be_won(book, elections):
    elections.changed(FOLLOWER, CANDIDATE, None, told=True)
    elections.may_have_restarted()
    elections.asked(2, VoteRequest(2, 5, 1), CANDIDATE)

    elections.answered(2, VoteReply(2, granted=True), CANDIDATE, CANDIDATE)

    assert book.broken is None


def test_a_follower_has_to_campaign_after_two_timeouts(book, elections):
    for _ in range(2 * book.knobs.election_ticks):
        assert book.broken is None
        elections.ticked(FOLLOWER)
        elections.drained()

    assert "did not campaign" in book.broken.text


def test_a_member_that_is_behind_may_answer_three_heartbeats_in_vain(book, peer):
    peer.drained(LEADER, 0)
    for tick in range(1, 5):
        assert book.broken is None
        peer.replied_to_heartbeat(tick, recovering=False)
        peer.drained(LEADER, tick)

    assert "has since answered 4 heartbeats" in book.broken.text


def test_only_the_rejection_of_the_latest_append_demands_another(book, peer):
    peer.sent_append(Append(2, prev_index=4, prev_term=1, entries=1, commit_index=0))
    for index in (5, 4):
        assert book.broken is None
        peer.replied_to_append(AppendReply(2, success=False, index=index))
        peer.drained(LEADER, 1)

    assert "did not try again" in book.broken.text
