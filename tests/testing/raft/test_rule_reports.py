"""The messages of Raft's rules, and the rules that need a disk, a history or a leader."""

from types import SimpleNamespace
from unittest.mock import Mock, call

import pytest

from kactors.testing.raft import Change
from kactors.testing.raft.adapters.meanings import (
    AppendReply,
    SnapshotPart,
    VoteReply,
)
from kactors.testing.raft.checks.configurations import History, Members, describe_members
from kactors.testing.raft.checks.rules import MemberRules, Rule
from kactors.testing.raft.checks.rules.disk import DiskRules
from kactors.testing.raft.checks.rules.elections import ElectionRules
from kactors.testing.raft.checks.rules.leadership import LeaderRules
from kactors.testing.raft.checks.rules.replication import Peer
from tests.testing.raft.test_rule_stories import (
    ACKED,
    ASKED,
    CANDIDATE,
    FITS,
    FOLLOWER,
    GAP,
    IDLE,
    LEADER,
    LOG,
    LOSER,
    OPENED,
    READ,
    SERVES,
    STANDS,
    VOTER,
    WRITTEN,
    book_with,
    canvass,
    change,
    commits,
    expect,
    hears,
    outputs,
    promotes,
    request,
    rests,
)


def said(book, rules, story):
    for name, arguments, options in story:
        getattr(rules, name)(*arguments, **options)
    return book.broken.text


def disk_of(**changes):
    fields = {"term": 1, "vote": None, "commit_index": 0, "last_index": 5, "snapshot": None}
    return SimpleNamespace(**fields | {"entry": LOG.entry} | changes)


@pytest.mark.parametrize(
    ("pre_vote", "story", "text"),
    [
        (
            False,
            [change(FOLLOWER, CANDIDATE._replace(voters=(2, 3)))],
            "campaigned although it is not a voter",
        ),
        (
            False,
            [change(FOLLOWER, CANDIDATE._replace(recovering=True))],
            "campaigned although it has lost its disk",
        ),
        (True, [STANDS], "began term 2 with the pre-votes of only member 1"),
        (False, [STANDS, change(CANDIDATE, LEADER)], "became leader of term 2 with the votes of"),
        (False, [STANDS, *canvass(forced=True)], "claimed that its leader had asked"),
        (
            False,
            [request(LOSER, LOSER), IDLE],
            "did not answer member 2's request for a vote in term 2",
        ),
    ],
)
def test_a_broken_rule_of_elections_says_what_the_member_did(pre_vote, story, text):
    book = book_with(pre_vote=pre_vote)

    assert said(book, ElectionRules(book, 1, lambda: False), story).startswith(f"Member 1 {text}")


@pytest.mark.parametrize(
    ("leases", "story", "text"),
    [
        (
            False,
            [call.transfer_requested(4, accepted=True)],
            "accepted a transfer to member 4, which is not a voter",
        ),
        (
            False,
            [call.transfer_requested(2, accepted=False)],
            "refused a transfer to member 2, a voter",
        ),
        (
            False,
            [promotes(2, accepted=True)],
            "before its last change and an entry of its term were committed",
        ),
        (False, [call.change_requested(Change(), accepted=True)], "with voters 1 2 3"),
        (False, [*OPENED, READ, SERVES], "no quorum had confirmed since it was requested"),
        (True, [*OPENED, READ, SERVES], "had confirmed a heartbeat of the last election timeout"),
        (True, [*OPENED, ASKED, READ, SERVES], "its request to campaign had ended its lease"),
    ],
)
def test_a_broken_rule_of_a_leader_says_what_it_did(leases, story, text):
    book = book_with(lease_reads=leases)

    whole = said(book, LeaderRules(book, 1, LOG, CANDIDATE, LEADER), story)

    assert whole.startswith("Member 1, leader of term 2, ")
    assert whole.endswith(f"{text}.")


@pytest.mark.parametrize(
    ("members", "text"),
    [
        (Members((1, 2)), "voters 1 2"),
        (
            Members((1,), (1, 2), (3,), (2,), auto_leave=True),
            "voters 1 and 1 2, learners 3, later learners 2, to be left automatically",
        ),
    ],
)
def test_a_configuration_is_described_by_the_groups_that_it_has(members, text):
    assert describe_members(members) == text


def test_only_rules_of_progress_are_called_liveness():
    assert {rule.text.startswith("liveness: ") == rule.is_of_progress for rule in Rule} == {True}


@pytest.mark.parametrize(
    ("entry_term", "snapshot_term", "rule"),
    [(1, 2, None), (2, 1, Rule.WRITES_IN_ORDER), (None, 1, None), (None, 2, Rule.WRITES_IN_ORDER)],
)
def test_a_term_is_on_disk_before_the_last_entry_or_snapshot_of_it(entry_term, snapshot_term, rule):
    book = book_with()
    disk = disk_of(
        entry=lambda _: entry_term and (entry_term, b""),
        snapshot=(5, b""),
        snapshot_metadata=lambda: (snapshot_term, Members((1, 2, 3))),
    )

    expect(book, DiskRules(book, 1, disk), [call.wrote_part()], rule)


@pytest.mark.parametrize(("term", "rule"), [(1, None), (2, Rule.SNAPSHOT_METADATA)])
def test_a_snapshot_has_the_term_of_its_entry(term, rule):
    book = book_with()
    book.committed = LOG.entry
    disk = disk_of(snapshot=(5, b""), snapshot_metadata=lambda: (term, Members((1, 2, 3))))

    expect(book, DiskRules(book, 1, disk), [call.wrote()], rule)


def with_changes(book, **changes):
    """Return a log whose entries, such as ``at_7``, change the members."""
    book.history = History((1, 2, 3), lambda payload: payload or None)
    return SimpleNamespace(entry=lambda index: (1, changes.get(f"at_{index}")))


ADD, ADD_ANOTHER = Change(learners=(4,)), Change(learners=(5,))


@pytest.mark.parametrize(
    ("changes", "view", "rule"),
    [
        ({"at_4": ADD}, FOLLOWER, None),
        ({"at_4": ADD, "at_5": ADD_ANOTHER}, FOLLOWER, Rule.CONFIGURATION),
        ({"at_4": ADD}, FOLLOWER._replace(commit_index=4), Rule.CONFIGURATION),
    ],
)
def test_a_member_starts_at_most_one_uncommitted_change_behind_its_log(changes, view, rule):
    book = book_with()

    expect(
        book, MemberRules(book, 1, with_changes(book, **changes), disk_of(), view, Mock()), [], rule
    )


def test_a_committed_change_has_to_take_effect():
    book = book_with()
    rules = MemberRules(book, 1, with_changes(book, at_4=ADD), disk_of(), FOLLOWER, Mock())

    expect(book, rules, [call.stepped(FOLLOWER._replace(commit_index=4))], Rule.CONFIGURATION)


def test_a_leader_appends_no_change_while_another_is_pending():
    book = book_with()
    rules = LeaderRules(book, 1, with_changes(book, at_7=ADD, at_8=ADD_ANOTHER), CANDIDATE, LEADER)

    expect(book, rules, [commits(0, last_index=7), commits(0, last_index=8)], Rule.ONE_CHANGE)


def test_a_leader_leaves_a_joint_configuration_as_soon_as_its_term_is_open():
    book = book_with()
    log = with_changes(book, at_5=Change(removed=(3,), style=1))
    book.history.extend(log, 5)
    joint = {"voters": (1, 2), "outgoing": (1, 2, 3)}
    rules = LeaderRules(book, 1, log, CANDIDATE, LEADER._replace(commit_index=5, **joint))
    story = [WRITTEN, ACKED, commits(6, **joint), *OPENED[2:]]

    expect(book, rules, story, Rule.LEAVES_JOINT)


def elected(book, view=LEADER):
    rules = MemberRules(book, 1, LOG, disk_of(term=2, vote=1, snapshot=(5, b"")), CANDIDATE, Mock())
    rules.received(2, VoteReply(2, True), view)
    return rules


@pytest.mark.parametrize(
    ("story", "rule"),
    [
        ([call.proposed(1, accepted=False)], Rule.ACCEPTS),
        ([call.change_requested(ADD, accepted=True)], Rule.ONE_CHANGE),
        ([call.transfer_requested(4, accepted=True)], Rule.TRANSFERS),
        (
            [call.read_requested("read", accepted=True), outputs(reads=[("read", 6)])],
            Rule.CONFIRMS_READS,
        ),
    ],
)
def test_the_requests_to_a_member_that_has_won_are_judged_as_a_leaders(story, rule):
    book = book_with()

    expect(book, elected(book), story, rule)


@pytest.mark.parametrize(
    ("first_index", "is_stopped", "commit_index", "rule"),
    [
        (5, False, 0, Rule.ACKNOWLEDGES_MATCH),
        (6, False, 0, None),
        (5, True, 0, None),
        (5, False, 5, None),
    ],
)
def test_an_acknowledged_entry_is_compared_while_the_leader_has_it(
    first_index, is_stopped, commit_index, rule
):
    book = book_with()
    leader = elected(book, LEADER._replace(first_index=first_index))
    if is_stopped:
        leader.stopped()
    other_log = SimpleNamespace(entry=lambda _: (2, b""))
    view = VOTER._replace(commit_index=commit_index)
    follower = MemberRules(book, 2, other_log, disk_of(), view, Mock())

    expect(book, follower, [outputs(AppendReply(2, True, 5))], rule)


def test_an_acknowledgement_is_compared_with_the_leaders_log_only_when_it_is_new():
    book = book_with()
    book.leaders[VOTER.term] = leader_may_have = Mock(return_value=True)
    log = SimpleNamespace(entry=lambda _: (2, b""))
    follower = MemberRules(book, 2, log, disk_of(), VOTER._replace(commit_index=0), Mock())

    expect(book, follower, [outputs(AppendReply(2, True, index)) for index in (4, 4, 5, 4)], None)

    assert leader_may_have.call_args_list == [call(4, 2), call(5, 2)]


def test_an_old_reply_does_not_count_again_after_its_member_has_said_that_it_recovers():
    peer = Peer(book_with(), leader=1, member=2, term=2, tick=0)
    for _ in range(2):
        peer.replied(0, recovering=True)
        peer.replied_to_append(AppendReply(2, True, 5))
        peer.replied_to_heartbeat(1, recovering=False)

    assert (peer.counted, peer.counted_round) == (0, 0)


def test_an_accepted_lack_of_a_farewell_is_not_reported_again():
    book = book_with()
    book.history, book.excuses = None, Mock(return_value=True)
    rules = elected(book)
    rules.received(2, AppendReply(2, True, 6), LEADER._replace(commit_index=6, voters=(1, 3)))
    for _ in range(2):
        rules.drained(is_written=False, applied_index=None)

    rules_broken = [asked.args[0].invariant for asked in book.excuses.call_args_list]
    assert rules_broken.count(Rule.TELLS_REMOVED.text) == 1


def test_each_part_of_a_snapshot_is_passed_on():
    rules = MemberRules(book_with(), 1, LOG, disk_of(), FOLLOWER, on_snapshot := Mock())

    rules.received(2, SnapshotPart(1, 9), FOLLOWER)

    on_snapshot.assert_called_once_with(2, 9, FOLLOWER)


@pytest.mark.parametrize("lapse", [FITS, GAP, hears(request().args[1], term=2, vote=2)])
def test_an_accepted_missing_answer_is_not_reported_again(lapse):
    book = book_with()
    book.excuses = Mock(return_value=True)
    rules = MemberRules(book, 1, LOG, disk_of(), FOLLOWER, Mock())
    expect(book, rules, [lapse, rests()], None)
    book.excuses.assert_called()
    book.excuses.return_value = False

    expect(book, rules, [rests()], None)
