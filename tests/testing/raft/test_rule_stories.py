"""Short stories for the rules of single steps, each with the rule that its last step breaks.

A story whose rule is None is legal. Most come in pairs that differ by one tick, entry or answer.
"""

from types import SimpleNamespace
from unittest.mock import Mock, call

import pytest

from kactors.checking.raft_view import MemberView, Role
from kactors.testing.raft import OURS, Change, Knobs
from kactors.testing.raft.adapters.meanings import (
    Append,
    AppendReply,
    Heartbeat,
    HeartbeatReply,
    Proposal,
    ReadReply,
    ReadRequest,
    SnapshotPart,
    SnapshotReply,
    TimeoutNow,
    TransferRequest,
    VoteReply,
    VoteRequest,
)
from kactors.testing.raft.checks.rules import MemberRules, Rule, Rulebook
from kactors.testing.raft.checks.rules.elections import ElectionRules
from kactors.testing.raft.checks.rules.farewell import Farewell
from kactors.testing.raft.checks.rules.leadership import LeaderRules
from kactors.testing.raft.checks.rules.reads import ReadRules
from kactors.testing.raft.checks.rules.replication import Peer

FOLLOWER = MemberView(Role.FOLLOWER, 1, None, 0, 1, 5, 1, (1, 2, 3))
PRE_CANDIDATE = FOLLOWER._replace(role=Role.CANDIDATE)
CANDIDATE = PRE_CANDIDATE._replace(term=2, vote=1)
#: Entry 6 is the first of its term.
LEADER = CANDIDATE._replace(role=Role.LEADER, last_index=6, last_term=2)
SETTLED = LEADER._replace(commit_index=6)
LOG = SimpleNamespace(entry=lambda index: (1, b"12345") if index <= 9 else None)


def book_with(**knobs):
    book = Rulebook(OURS, Knobs(**knobs), lambda _: None)
    book.meaning = lambda message: message
    return book


def expect(book, rules, story, rule):
    for name, arguments, options in story:
        assert book.broken is None
        getattr(rules, name)(*arguments, **options)
    assert (book.broken and book.broken.invariant) == (rule and rule.text)


def append(prev_index, entries=1, commit_index=0, size_bytes=0):
    return call.sent_append(Append(2, prev_index, 1, entries, commit_index, size_bytes))


def ack(index, success=True):
    return call.replied_to_append(AppendReply(2, success, index))


def drain(tick=0, **changes):
    return call.drained(LEADER._replace(**changes), tick)


def heartbeats(ticks):
    reply = call.replied_to_heartbeat(1, recovering=False)
    return [step for tick in ticks for step in (reply, drain(tick))]


SNAPSHOT = call.sent_snapshot(SnapshotPart(2, 4))
REJECTED = [append(4), ack(4, False)]
ANSWER = call.replied(0, recovering=False)


@pytest.mark.parametrize(
    ("story", "rule"),
    [
        ([drain()], None),
        ([ack(0), drain()], Rule.SENDS),
        ([append(4), drain()], None),
        ([append(4), ack(4), drain()], None),
        ([append(4), ack(5), drain()], Rule.SENDS),
        ([append(4), ack(5), drain(first_index=6)], Rule.SENDS),
        ([append(4), ack(5), drain(first_index=7)], None),
        ([append(4), ack(5), ack(2, False), drain()], None),
        ([append(4), ack(5), call.reported_unreachable(), drain()], None),
        ([append(4), ack(2), ack(4, False), drain()], None),
        ([append(5), ack(6), drain()], None),
        ([append(5), ack(6), drain(commit_index=1)], Rule.SENDS),
        ([append(5, commit_index=1), ack(6), drain(commit_index=1)], None),
        ([ack(4), *REJECTED, drain()], None),
        ([*REJECTED, drain(9)], Rule.SENDS),
        ([*REJECTED, drain(10), ANSWER, ack(4, False), drain()], None),
        ([*REJECTED, drain(first_index=2)], Rule.SENDS),
        ([*REJECTED, drain(first_index=3)], None),
        ([*REJECTED, SNAPSHOT, drain()], None),
        ([*REJECTED, ack(2), drain()], None),
        ([ack(3), drain(last_index=3), append(3), SNAPSHOT], None),
        ([ack(4), drain(last_index=4), SNAPSHOT], Rule.NO_WASTE),
        ([ack(4), drain(last_index=4), append(3)], Rule.NO_WASTE),
        ([call.replied(-20, recovering=False), SNAPSHOT], None),
        ([call.replied(-21, recovering=False), SNAPSHOT], Rule.NO_WASTE),
        ([SNAPSHOT, call.replied(-21, recovering=False), SNAPSHOT], None),
        ([append(index, 0) for index in range(8, 0, -1)], Rule.NO_WASTE),
        ([ack(0), *(append(index, 0) for index in range(8, 0, -1))], Rule.NO_WASTE),
        ([append(4, 0)] * 9, None),
        ([*heartbeats([1]), *[drain()] * 5], None),
        ([*heartbeats(range(3)), append(4), *heartbeats([3] * 4)], Rule.RETRIES),
        ([ack(6), *heartbeats(range(5))], None),
        ([SNAPSHOT, *heartbeats(range(41))], Rule.RETRIES),
        ([SNAPSHOT, *heartbeats([1] * 42)], None),
        ([append(0, 1, size_bytes=11), append(1, 2, size_bytes=10)], None),
        ([append(0, 2, size_bytes=11)], Rule.LIMITS),
        ([append(0, 3)], Rule.LIMITS),
        ([append(0)] * 4, Rule.LIMITS),
        ([ANSWER, *[append(0)] * 4], Rule.LIMITS),
        ([call.reported_unreachable(), *[append(0)] * 4], Rule.LIMITS),
        ([*map(append, range(3)), ANSWER, append(3)], Rule.LIMITS),
        ([*map(append, range(3)), ANSWER, ack(1), append(3), append(4)], Rule.LIMITS),
        ([append(0, size_bytes=50), append(1, size_bytes=19), append(2)], None),
        ([append(0), append(1, size_bytes=20), append(2)], Rule.LIMITS),
        ([append(1), append(2, size_bytes=20), SNAPSHOT, append(3)], None),
        ([SNAPSHOT, ack(3), drain()], None),
        ([*REJECTED, drain(10), ANSWER, drain()], None),
    ],
)
def test_a_leader_sends_all_that_is_needed_and_no_more(story, rule):
    book = book_with(append_entries=2, append_bytes=10, inflight=2, inflight_bytes=20)

    expect(book, Peer(book, leader=1, member=2, term=2, tick=0), story, rule)


REMOVAL = SETTLED._replace(voters=(1, 3))
DEPARTURE = SETTLED._replace(role=Role.FOLLOWER, voters=(2, 3))
TOLD, ASKED = call.sent(2, Heartbeat(2, 6)), call.sent(2, TimeoutNow(2))


@pytest.mark.parametrize(
    ("past", "view", "story", "rule"),
    [
        ([ack(6)], REMOVAL, [call.sent(2, Heartbeat(2, 5)), call.drained()], Rule.TELLS_REMOVED),
        ([ack(6)], REMOVAL, [TOLD, call.drained()], None),
        ([ack(5)], REMOVAL, [ASKED, call.drained()], None),
        ([ack(6)], SETTLED, [call.drained()], None),
        ([ack(6), call.reported_unreachable(), ack(5)], REMOVAL, [call.drained()], None),
        ([ack(6), ack(5)], REMOVAL, [call.drained()], Rule.TELLS_REMOVED),
        ([ack(6)], DEPARTURE, [TOLD, call.drained()], Rule.TELLS_REMOVED),
        ([ack(6)], DEPARTURE, [TOLD, ASKED, call.drained()], None),
        ([ack(5)], DEPARTURE, [call.drained(), ASKED], Rule.TELLS_REMOVED),
    ],
)
def test_a_farewell_is_owed_to_a_member_that_has_caught_up(past, view, story, rule):
    book = book_with()
    book.history, peer = None, Peer(book, leader=1, member=2, term=2, tick=0)
    expect(book, peer, past, None)

    expect(book, Farewell(book, 1, {2: peer}, LEADER, view), story, rule)


def ticks(count, view=FOLLOWER):
    return [call.ticked(view)] * count


def change(before, after, cause=None, told=False):
    return call.changed(before, after, cause, told=told)


def request(after=FOLLOWER, before=FOLLOWER, term=2, last_index=5, **flags):
    return call.requested(2, VoteRequest(term, last_index, 1, **flags), before, after)


def canvass(view=CANDIDATE, **flags):
    return [call.asked(voter, VoteRequest(2, 5, 1, **flags), view) for voter in (2, 3)]


def vote(voter, granted=True, after=CANDIDATE):
    return call.answered(voter, VoteReply(2, granted), CANDIDATE, after)


VOTER = FOLLOWER._replace(term=2, vote=2)
LOSER = CANDIDATE._replace(role=Role.FOLLOWER)
STANDS, HEARS, IDLE = change(FOLLOWER, CANDIDATE), call.heard(3), call.drained()
REFUSES, PRE_REFUSES = (call.replied(2, VoteReply(2, False, term)) for term in (0, 2))
PRE_GRANTS = call.replied(2, VoteReply(1, True, 2))
PRE_VOTE = call.answered(2, VoteReply(1, True, 2), PRE_CANDIDATE, PRE_CANDIDATE)
NEXT = CANDIDATE._replace(term=3)
AGAIN, ASKS_AGAIN = change(CANDIDATE, NEXT, told=True), call.asked(2, VoteRequest(3, 5, 1), NEXT)
GRANTS_AGAIN = call.answered(2, VoteReply(3, True), NEXT, NEXT)
LEASES, PRE_VOTES = {"lease_reads": True}, {"pre_vote": True}


@pytest.mark.parametrize(
    ("knobs", "story", "rule"),
    [
        ({}, [IDLE, HEARS, *ticks(9), STANDS], Rule.WAITS),
        ({}, [HEARS, *ticks(10), STANDS, IDLE], Rule.CAMPAIGNS),
        ({}, [HEARS, change(FOLLOWER, CANDIDATE, told=True), *canvass(), IDLE], None),
        ({}, [request(VOTER), change(VOTER, CANDIDATE._replace(term=3))], Rule.WAITS),
        ({}, [STANDS, change(CANDIDATE, CANDIDATE._replace(term=3))], Rule.WAITS),
        ({}, [*ticks(20), HEARS, IDLE], None),
        ({}, [*ticks(20), STANDS, *canvass(), IDLE], None),
        ({}, [*ticks(20, FOLLOWER._replace(recovering=True)), IDLE], None),
        ({}, [*ticks(9), IDLE, *ticks(1), canvass()[0]] * 11, Rule.RANDOM_TIMEOUTS),
        ({}, [*ticks(8), IDLE, *ticks(2), canvass()[0]] * 12, None),
        ({}, [*ticks(9), IDLE, canvass()[0]] * 12, None),
        ({}, [change(FOLLOWER, VOTER)], Rule.TERMS),
        ({}, [change(FOLLOWER, VOTER, Heartbeat(2, 0))], None),
        ({}, [STANDS, vote(2, False), change(CANDIDATE, LEADER)], Rule.ELECTED_BY_QUORUM),
        ({}, [STANDS, vote(2), change(CANDIDATE, LEADER)], None),
        ({}, [STANDS, *canvass(), *ticks(9), vote(2)], Rule.COUNTS_VOTES),
        ({}, [STANDS, *canvass(), *ticks(10), vote(2)], None),
        ({}, [STANDS, *ticks(10), *canvass(), vote(2)], None),
        ({}, [STANDS, *canvass(), vote(2, False), vote(2)], None),
        ({}, [STANDS, *canvass(), vote(2, False, LOSER)], Rule.COUNTS_VOTES),
        ({}, [STANDS, *canvass(), vote(3, False), vote(2, False, LOSER)], None),
        ({}, [STANDS, canvass(forced=True)[0]], Rule.TRANSFERS),
        ({}, [HEARS, change(FOLLOWER, CANDIDATE, TimeoutNow(1)), canvass()[0]], Rule.TRANSFERS),
        ({}, [call.told_to_campaign(TimeoutNow(1), FOLLOWER, FOLLOWER)], Rule.TRANSFERS),
        ({}, [call.told_to_campaign(TimeoutNow(0), FOLLOWER, FOLLOWER)], None),
        ({}, [HEARS, *ticks(9), request(), request(VOTER)], Rule.PROTECTS),
        ({}, [HEARS, *ticks(10), request()], Rule.TERMS),
        ({}, [HEARS, *ticks(10), request(VOTER)], None),
        ({}, [HEARS, request(VOTER._replace(vote=None))], Rule.PROTECTS),
        ({}, [HEARS, request(VOTER, forced=True), request(forced=True)], Rule.TERMS),
        ({}, [request(LEADER, LEADER, term=3), IDLE], None),
        ({"check_quorum": False}, [HEARS, request(pre_vote=True), IDLE, request()], Rule.TERMS),
        (LEASES, [*ticks(9), request(), *ticks(1), request()], Rule.TERMS),
        ({}, [request(VOTER, last_index=4)], Rule.VOTES_FOR_CURRENT_LOG),
        ({}, [request(term=1), REFUSES, IDLE], Rule.GRANTS_VOTES),
        ({}, [request(VOTER, VOTER), REFUSES, IDLE], Rule.GRANTS_VOTES),
        ({}, [request(LOSER, LOSER), REFUSES, IDLE], None),
        ({}, [request(LOSER, LOSER), IDLE], Rule.ANSWERS),
        ({}, [*ticks(20), request(VOTER), call.replied(2, VoteReply(2, True)), IDLE], None),
        ({}, [HEARS, request(FOLLOWER._replace(vote=2), term=1)], None),
        (
            {},
            [STANDS, vote(2), AGAIN, change(NEXT, LEADER._replace(term=3))],
            Rule.ELECTED_BY_QUORUM,
        ),
        ({}, [STANDS, vote(2, False), AGAIN, ASKS_AGAIN, GRANTS_AGAIN], Rule.COUNTS_VOTES),
        (
            PRE_VOTES,
            [
                request(pre_vote=True),
                PRE_GRANTS,
                IDLE,
                request(pre_vote=True, last_index=4),
                PRE_GRANTS,
            ],
            Rule.VOTES_FOR_CURRENT_LOG,
        ),
        ({}, [call.may_have_restarted(), STANDS, *canvass(), vote(2)], Rule.COUNTS_VOTES),
        (PRE_VOTES, [STANDS], Rule.ASKS_FIRST),
        (PRE_VOTES, [PRE_VOTE, STANDS], None),
        (PRE_VOTES, [*canvass(PRE_CANDIDATE, pre_vote=True), PRE_VOTE], Rule.COUNTS_VOTES),
        (PRE_VOTES, [request(VOTER, pre_vote=True)], Rule.PRE_VOTE_IS_FREE),
        (PRE_VOTES, [request(pre_vote=True), PRE_REFUSES, IDLE], Rule.GRANTS_VOTES),
        (PRE_VOTES, [request(*[PRE_CANDIDATE] * 2, pre_vote=True), PRE_REFUSES, IDLE], None),
        (PRE_VOTES, [request(pre_vote=True, last_index=4), PRE_GRANTS], Rule.VOTES_FOR_CURRENT_LOG),
    ],
)
def test_a_member_campaigns_and_votes_when_it_is_due(knobs, story, rule):
    book = book_with(**{"pre_vote": False} | knobs)

    expect(book, ElectionRules(book, 1, lambda: False), story, rule)


def gets(message, sender=2, own_reads=0):
    return call.received(sender, message, LEADER, own_reads)


def commits(index, **changes):
    return call.advanced(LEADER._replace(commit_index=index, **changes))


def beat(number):
    return call.sent(2, Heartbeat(2, 6, number))


def promotes(*voters, accepted):
    return call.change_requested(Change(voters=voters), accepted=accepted)


TICK, WRITTEN = call.ticked(), call.drained(is_written=True)
UNWRITTEN, RESIGNS = call.drained(is_written=False), call.stepped_down(LOSER)
ACKED, TRANSFER = gets(AppendReply(2, True, 6)), gets(TransferRequest(2, 2))
BEATS = [call.sent(member, Heartbeat(2, 0)) for member in (2, 3, 4)]
OPENED = [ACKED, commits(6), beat(1), WRITTEN]
READ, SERVES = gets(ReadRequest(2, 7)), call.sent(2, ReadReply(2, 7, 6))
TEN_BYTES = [commits(0, last_index=7), commits(0, last_index=8)]
LEARNER = [*OPENED, commits(6, learners=(4,))]


@pytest.mark.parametrize(
    ("knobs", "story", "rule"),
    [
        ({"heartbeat_ticks": 2}, [TICK, WRITTEN, TICK, WRITTEN], Rule.HEARTBEATS),
        ({}, [TICK, *BEATS, WRITTEN] * 21, Rule.STEPS_DOWN),
        (
            {},
            [*[TICK] * 15, commits(0, learners=(4,)), *[TICK, *BEATS, WRITTEN] * 11],
            Rule.STEPS_DOWN,
        ),
        ({}, [*[TICK] * 9, RESIGNS], Rule.STAYS),
        ({}, [*[TICK] * 10, RESIGNS, gets(SnapshotReply(2)), RESIGNS], Rule.STAYS),
        ({}, [*[TICK] * 10, READ, gets(ReadRequest(2, 8, recovering=True)), RESIGNS], None),
        ({}, [gets(AppendReply(2, True, 5)), commits(6)], Rule.COMMITS_BY_QUORUM),
        ({}, [gets(AppendReply(2, True, 6, recovering=True)), commits(6)], Rule.COMMITS_BY_QUORUM),
        ({}, [ACKED, commits(5)], Rule.COMMITS_BY_QUORUM),
        ({}, [ACKED, UNWRITTEN, WRITTEN], Rule.COMMITS),
        ({}, [WRITTEN, ACKED, WRITTEN], Rule.COMMITS),
        ({}, [gets(HeartbeatReply(2)), WRITTEN] * 4, Rule.RETRIES),
        ({}, [*OPENED, commits(6, last_index=7), UNWRITTEN], Rule.SENDS),
        ({}, [commits(0, voters=(2, 3))], Rule.VOTERS_LEAD),
        ({}, [ASKED], Rule.TRANSFERS),
        ({"check_quorum": False}, [*[TICK] * 10, RESIGNS], Rule.STAYS),
        ({}, [*[TICK] * 10, READ, RESIGNS], None),
        ({}, [ACKED, gets(ReadRequest(2, 8, recovering=True)), WRITTEN], None),
        ({}, [ACKED, READ, WRITTEN], Rule.COMMITS),
        (
            {},
            [TICK, call.sent(2, Append(2, 5, 1, 1, 0)), call.sent(3, SnapshotPart(2, 4)), WRITTEN],
            None,
        ),
        ({}, [TRANSFER, commits(0, voters=(1, 3)), commits(0, voters=(1, 3), last_index=7)], None),
        (
            {},
            [TRANSFER, commits(0, learners=(4,)), call.proposed(1, accepted=True)],
            Rule.TRANSFERS,
        ),
        ({}, [commits(6, voters=(1,))], None),
        (
            {},
            [
                commits(0, last_index=7),
                ACKED,
                gets(AppendReply(2, True, 7)),
                commits(7, last_index=7),
                call.proposed(9, accepted=False),
            ],
            Rule.ACCEPTS,
        ),
        (
            {},
            [*OPENED, READ, beat(2), gets(HeartbeatReply(2, 2)), commits(6, voters=(1, 3)), SERVES],
            None,
        ),
        (
            LEASES,
            [*OPENED, *[TICK] * 10, beat(1), gets(HeartbeatReply(2, 1)), READ, SERVES],
            Rule.CONFIRMS_READS,
        ),
        ({}, [*OPENED, TRANSFER, WRITTEN], Rule.TRANSFERS),
        ({}, [*OPENED, TRANSFER, ASKED, TRANSFER, WRITTEN], None),
        ({}, [*OPENED, TRANSFER, gets(TransferRequest(2, 1)), WRITTEN], None),
        ({}, [TRANSFER, *[TICK] * 9, commits(0), commits(0, last_index=7)], Rule.TRANSFERS),
        ({}, [TRANSFER, *[TICK] * 10, commits(0, last_index=7)], None),
        ({}, [call.transfer_requested(4, accepted=True)], Rule.TRANSFERS),
        ({}, [gets(Proposal(2)), gets(Proposal(2, 99))], Rule.ACCEPTS),
        ({}, [*TEN_BYTES, *(call.proposed(n, accepted=False) for n in (3, 2))], Rule.ACCEPTS),
        ({}, [*TEN_BYTES, *(call.proposed(n, accepted=True) for n in (7, 8))], Rule.LIMITS),
        ({}, [promotes(2, accepted=False), promotes(2, accepted=True)], Rule.ONE_CHANGE),
        ({}, [*OPENED, promotes(2, accepted=False)], Rule.ACCEPTS),
        ({}, [*LEARNER, promotes(4, accepted=False), promotes(2, 4, accepted=True)], Rule.PROMOTES),
        ({}, [*LEARNER, gets(AppendReply(2, True, 1), 4), promotes(4, accepted=True)], None),
        (
            {},
            [*LEARNER, gets(AppendReply(2, True, 6), 4), promotes(4, accepted=False)],
            Rule.ACCEPTS,
        ),
        ({}, [READ, WRITTEN], None),
        ({}, [*OPENED, READ, WRITTEN], Rule.SENDS),
        ({"pending_reads": 1}, [*OPENED, gets(ReadRequest(2, 7), own_reads=1), WRITTEN], None),
        (
            {},
            [*OPENED, READ, beat(2), WRITTEN, gets(HeartbeatReply(2, 2)), WRITTEN],
            Rule.SERVES_READS,
        ),
        ({}, [*OPENED, READ, beat(2), WRITTEN, gets(ReadRequest(2, 8)), WRITTEN], Rule.SENDS),
        ({}, [*OPENED, READ, beat(2), gets(HeartbeatReply(2, 2)), SERVES], None),
        ({}, [*OPENED, READ, beat(2), gets(HeartbeatReply(2, 1)), SERVES], Rule.CONFIRMS_READS),
        (
            LEASES,
            [*OPENED, gets(HeartbeatReply(2, 1)), *[TICK, READ, SERVES] * 10],
            Rule.CONFIRMS_READS,
        ),
        (LEASES, [*OPENED, gets(HeartbeatReply(2, 1)), ASKED, READ, SERVES], Rule.CONFIRMS_READS),
    ],
)
def test_a_leader_acts_on_exactly_what_a_quorum_has_confirmed(knobs, story, rule):
    book = book_with(**{"uncommitted_bytes": 12} | knobs)

    expect(book, LeaderRules(book, 1, LOG, CANDIDATE, LEADER), story, rule)


@pytest.mark.parametrize(("index", "rule"), [(5, Rule.CONFIRMS_READS), (6, None)])
def test_a_single_voter_may_read_from_the_first_entry_of_its_term_on(index, rule):
    book, alone = book_with(), SETTLED._replace(voters=(1,))
    story = [call.requested("read"), call.answered("read", index, alone, 0)]

    expect(book, ReadRules(book, 1, {}, 6), story, rule)


def hears(message, **changes):
    return call.received(2, message, FOLLOWER._replace(**changes))


def outputs(*messages, sync=False, reads=(), committed=()):
    output = SimpleNamespace(
        messages_now=[(2, message) for message in messages],
        messages=(),
        reads=reads,
        reads_dropped=(),
        sync=sync,
        committed=[SimpleNamespace(data=data) for data in committed],
    )
    return call.produced(output)


def rests(applied_index=None):
    return call.drained(is_written=True, applied_index=applied_index)


FITS, GAP = hears(Append(1, 4, 1, 1, 0)), hears(Append(1, 4, 7, 1, 0))
TAKES, GROWS = outputs(AppendReply(1, True, 5)), call.stepped(FOLLOWER._replace(last_index=6))
FOLLOWS = [hears(Heartbeat(1, 0, 3)), outputs(HeartbeatReply(1, 3))]
READS, NEW_TERM = call.read_requested("read", accepted=True), hears(SnapshotReply(2), term=2)


@pytest.mark.parametrize(
    ("story", "rule"),
    [
        ([hears(Heartbeat(2, 0))], Rule.TERMS),
        ([hears(TimeoutNow(1))], Rule.TRANSFERS),
        ([hears(Heartbeat(1, 0), role=Role.CANDIDATE)], Rule.FOLLOWS),
        ([call.stepped(FOLLOWER._replace(recovering=True)), hears(Heartbeat(1, 3))], Rule.FOLLOWS),
        ([hears(Append(1, 0, 0, 5, 0)), outputs(AppendReply(1, True, 0)), rests()], Rule.FOLLOWS),
        (
            [call.proposed(1, accepted=False), *FOLLOWS, call.proposed(1, accepted=False)],
            Rule.ACCEPTS,
        ),
        (
            [*FOLLOWS, READS, *[call.ticked(FOLLOWER._replace(recovering=True))] * 20, rests()],
            Rule.DROPS_READS,
        ),
        ([READS, rests(), NEW_TERM, outputs(reads=[("read", 0)]), rests(), READS, rests()], None),
        ([hears(Heartbeat(0, 3)), rests()], Rule.ANSWERS),
        ([hears(Heartbeat(1, 6)), hears(Heartbeat(1, 5), commit_index=4)], Rule.FOLLOWS),
        ([hears(Append(1, 4, 1, 1, 9), commit_index=4)], Rule.FOLLOWS),
        ([hears(Append(1, 4, 1, 1, 9), commit_index=5), TAKES, rests(5), rests(4)], Rule.APPLIES),
        ([rests(0), rests(1)], Rule.APPLIES_DURABLE),
        ([FITS, outputs(AppendReply(1, True, 4)), rests()], Rule.FOLLOWS),
        ([GAP, rests()], Rule.ANSWERS),
        ([GAP, TAKES, rests()], Rule.REJECTS_GAPS),
        ([GAP, outputs(AppendReply(1, False, 4)), rests()], None),
        ([FITS, TAKES, GROWS, FITS, hears(Heartbeat(1, 0), last_index=4)], Rule.KEEPS_ACKNOWLEDGED),
        ([*FOLLOWS, outputs(HeartbeatReply(1, 4))], Rule.CONFIRMS_READS),
        ([*FOLLOWS, NEW_TERM, outputs(HeartbeatReply(2, 1))], Rule.CONFIRMS_READS),
        ([outputs(ReadRequest(1, 7))] * 2, Rule.CONFIRMS_READS),
        ([GROWS, rests()], Rule.DISK_IS_MEMORY),
        ([rests(), GROWS, outputs(), rests(), outputs(sync=True), rests()], Rule.DISK_IS_MEMORY),
        ([call.stepped(FOLLOWER._replace(learners=(4,)))], Rule.CONFIGURATION),
        ([outputs(committed=data) for data in (["abc"], ["a", "b"], ["a", "bc"])], Rule.LIMITS),
        ([*FOLLOWS, call.read_requested("other", accepted=False)], Rule.ACCEPTS),
        ([*FOLLOWS, READS, call.read_requested("other", accepted=False)], None),
        ([READS, rests(), NEW_TERM, rests()], Rule.DROPS_READS),
        ([READS, rests(), NEW_TERM, outputs(reads=[("read", 0)]), rests()], None),
    ],
)
def test_a_follower_answers_keeps_and_applies_what_it_gets(story, rule):
    book = book_with(applying_bytes=2, pending_reads=1, forward=True)
    disk = SimpleNamespace(term=1, vote=None, last_index=5, snapshot=None, entry=LOG.entry)

    expect(book, MemberRules(book, 1, LOG, disk, FOLLOWER, Mock()), story, rule)


@pytest.mark.parametrize(
    ("leases", "message", "rule"),
    [
        (True, SnapshotReply(2), None),
        (False, SnapshotReply(2), Rule.TERMS),
        (True, Heartbeat(2, 0), Rule.TERMS),
    ],
)
def test_a_lease_excuses_ignoring_a_newer_term_unless_it_is_a_leaders(leases, message, rule):
    book = book_with(lease_reads=leases)

    expect(book, MemberRules(book, 1, LOG, Mock(), FOLLOWER, Mock()), [hears(message)], rule)


@pytest.mark.parametrize(("room", "rule"), [(1, None), (2, Rule.SENDS)])
def test_a_forwarded_read_takes_one_place_until_it_is_answered(room, rule):
    book = book_with(pending_reads=room)
    story = [*OPENED, READ, beat(2), gets(HeartbeatReply(2, 2)), SERVES]
    story += [gets(ReadRequest(2, 8)), beat(3), WRITTEN, gets(ReadRequest(2, 9)), WRITTEN]

    expect(book, LeaderRules(book, 1, LOG, CANDIDATE, LEADER), story, rule)
