"""A member that lost its disk, and one that never had any."""

import pytest

from kactors.raft import (
    Action,
    AppendEntries,
    AppendEntriesReply,
    ConfChange,
    Configuration,
    Entry,
    HardState,
    Heartbeat,
    HeartbeatReply,
    InstallSnapshot,
    InstallSnapshotReply,
    MemberChange,
    MemoryLog,
    PreVote,
    PreVoteReply,
    ReadIndex,
    ReadIndexReply,
    RequestVote,
    RequestVoteReply,
    SnapshotMetadata,
    StorageLost,
    TimeoutNow,
    recovery,
)
from tests.raft.solo import THREE, Solo, entries, member

_LEARNING = Configuration((2, 3), (1,))


def blank() -> Solo:
    """Return member 1 with an empty storage, allowed to join."""
    return Solo(MemoryLog(), {"joining": True})


def given(configuration: Configuration, index: int = 9) -> Solo:
    """Return a blank member that has installed a snapshot with ``configuration``."""
    one = blank()
    snapshot = SnapshotMetadata(index, 2, configuration)
    one.step(InstallSnapshot(3, snapshot, 0, b"", done=True))
    return one


def asked(one: Solo) -> int:
    """Let the member ask for the index of now; return the number of its question."""
    [message] = [message for _, message in one.tick() if isinstance(message, ReadIndex)]
    return message.request


def test_an_empty_storage_is_refused() -> None:
    """A member that should know something knows nothing."""
    with pytest.raises(StorageLost, match="the storage of member 1 is empty"):
        Solo(MemoryLog(), {})


def test_a_log_that_ends_before_what_was_applied_is_refused() -> None:
    """Entries were lost."""
    one = member(2, 2)

    with pytest.raises(StorageLost, match="has applied 9, but its log ends at 3"):
        type(one.raft)(one.raft.config, one.disk.log, applied_index=9)


def test_a_blank_member_is_recovering_and_writes_that_first() -> None:
    """Before anything else makes its storage look like that of an ordinary one."""
    one = blank()

    assert one.raft.recovering
    assert one.disk.log.hard_state == HardState(recovering=True, disk=1)
    one.start()
    assert one.raft.recovering


def test_a_recovering_member_is_in_no_quorum() -> None:
    """It grants no vote and no pre-vote, does not campaign, and its replies say so."""
    one = given(THREE)

    assert one.step(RequestVote(4, 99, 9, 1, 1)) == [(2, RequestVoteReply(4, False, 9, 2))]
    assert one.step(PreVote(5, 99, 9, 1, 1)) == [(2, PreVoteReply(4, 5, False, 9, 2))]
    assert one.step(TimeoutNow(4)) == []
    assert one.step(Heartbeat(4, 9, 1)) == [(2, HeartbeatReply(4, 1, disk=1))]
    assert one.step(AppendEntries(4, 9, 2, entries(4, after=9), 9)) == [
        (2, AppendEntriesReply(4, True, 10, disk=1))
    ]
    one.tick(100)
    assert one.raft.term == 4


def test_a_recovering_voter_stays_so() -> None:
    one = given(THREE)

    one.step(ReadIndexReply(3, asked(one), 9))

    assert one.raft.recovering


def test_a_member_without_a_vote_recovers_when_it_knows_the_configuration_of_now() -> None:
    one = given(_LEARNING)
    request = asked(one)
    assert one.raft.status().recovering

    one.step(ReadIndexReply(3, request, 9))
    one.settle()

    assert not one.raft.status().recovering
    assert not one.disk.log.hard_state.recovering
    assert one.step(Heartbeat(3, 9, 1)) == [(2, HeartbeatReply(3, 1, disk=-1))]


def test_nobody_says_that_it_has_recovered_before_that_is_durable() -> None:
    """The leader would promote it, and after a crash it would be a voter that cannot vote."""
    one = given(_LEARNING)

    one.raft.step(ReadIndexReply(3, asked(one), 9), 2)
    one.raft.step(Heartbeat(3, 9, 1), 2)
    ready = one.raft.ready()

    assert ready is not None
    assert ready.must_sync
    assert (2, HeartbeatReply(3, 1, disk=-1)) in ready.messages
    assert not ready.messages_now


def test_old_stories_do_not_count() -> None:
    """The log may tell of a time before it became the voter that it was."""
    one = given(_LEARNING)

    one.step(ReadIndexReply(3, asked(one), 11))
    assert one.raft.recovering
    promotion = Entry(10, 3, change=ConfChange((MemberChange(Action.ADD_VOTER, 1),)))
    one.step(AppendEntries(3, 9, 2, (promotion, Entry(11, 3)), 11))

    assert one.raft.log.commit_index == 11
    assert one.raft.recovering


def test_a_demotion_is_what_a_wiped_voter_waits_for() -> None:
    """Decided by the others, after its question."""
    one = given(THREE)
    one.step(ReadIndexReply(3, asked(one), 9))

    demotion = Entry(10, 3, change=ConfChange((MemberChange(Action.ADD_LEARNER, 1),)))
    one.step(AppendEntries(3, 9, 2, (demotion,), 10))

    assert not one.raft.recovering


def test_only_the_answer_to_the_latest_question_counts() -> None:
    one = given(_LEARNING)
    request = asked(one)

    one.step(ReadIndexReply(3, request - 1, 9))

    assert one.raft.recovering


def test_the_question_is_repeated_once_per_election_timeout() -> None:
    """Until it is answered, and only if there is a leader to ask."""
    one = given(_LEARNING)

    sent = []
    for _ in range(25):
        sent += one.tick() + one.step(Heartbeat(3, 9, 1))
    questions = [message for _, message in sent if isinstance(message, ReadIndex)]

    assert len(questions) == 3
    assert len({question.request for question in questions}) == 3
    one.tick(20)  # until the leader is forgotten
    assert one.tick(100) == []


def test_a_member_asks_again_while_it_has_not_reached_the_answer() -> None:
    """Another leader may never append that much; its own answer is as good."""
    one = given(_LEARNING)
    one.step(ReadIndexReply(3, asked(one), 12))
    assert one.raft.recovering

    one.tick(5)
    one.step(Heartbeat(4, 9, 1))
    one.tick(4)
    one.step(ReadIndexReply(4, asked(one), 9))

    assert not one.raft.recovering


def test_a_leader_forgets_what_a_lost_disk_acknowledged() -> None:
    """As soon as the member has answered the latest heartbeat with another one."""
    one = member().lead_and_commit()
    one.raft.propose(b"x")
    one.sent()
    one.acknowledge(3, 2)
    progress = one.raft.progress[2]

    one.step(HeartbeatReply(2, 5, disk=7), 2)
    wiped = progress.match_index
    one.step(AppendEntriesReply(2, True, 3, disk=7), 2)
    one.step(HeartbeatReply(2, 6, disk=8), 2)

    assert wiped == 0
    assert progress.match_index == 0
    assert progress.disk == 8


@pytest.mark.parametrize("late", [0, 7, -7])
def test_an_acknowledgement_from_before_the_disk_was_lost_does_not_count(late: int) -> None:
    """Whenever it comes; the member would be told of commits that it does not have, and stop."""
    one = member(configuration=Configuration((1, 2, 3), (4,))).lead_and_commit()
    progress = one.raft.progress[4]
    one.step(HeartbeatReply(2, 5, disk=late), 4)
    one.step(HeartbeatReply(2, 6, disk=9), 4)

    one.step(AppendEntriesReply(2, True, 2, disk=late), 4)
    assert progress.match_index == 0

    one.step(HeartbeatReply(2, 7, disk=-9), 4)
    one.step(AppendEntriesReply(2, True, 1, disk=-9), 4)
    one.step(AppendEntriesReply(2, True, 2, disk=late), 4)
    one.step(HeartbeatReply(2, 5, disk=late), 4)
    assert progress.match_index == 1
    assert progress.disk == -9


def test_a_member_that_has_recovered_counts_again() -> None:
    one = member(configuration=Configuration((1, 2, 3), (4,))).lead_and_commit()
    one.step(HeartbeatReply(2, 1, disk=7), 4)
    one.step(AppendEntriesReply(2, True, 2, disk=7), 4)

    one.step(AppendEntriesReply(2, True, 2, disk=-7), 4)

    assert not one.raft.progress[4].recovering
    assert one.raft.progress[4].match_index == 2
    assert one.raft.propose_conf_change(ConfChange((MemberChange(Action.ADD_VOTER, 4),))) == 3


def test_a_number_stays_with_its_disk() -> None:
    """Also when the member has recovered: what an earlier disk acknowledged must not look alike."""
    one = given(_LEARNING)
    assert recovery.announced(one.raft) == 1
    one.step(ReadIndexReply(3, asked(one), 9))
    assert recovery.announced(one.raft) == -1

    one.start()

    assert one.raft.config.boot == 2
    assert recovery.announced(one.raft) == -1
    assert recovery.announced(member().raft) == 0


@pytest.mark.parametrize("kind", ["append", "heartbeat", "chunk"])
def test_an_earlier_life_is_not_taken_for_a_later_one(kind: str) -> None:
    """The leader met the new disk first; replies of the old one are about earlier heartbeats."""
    one = member(configuration=Configuration((1, 2, 3), (4,))).lead()
    progress = one.raft.progress[4]
    one.raft.tick()
    one.step(AppendEntriesReply(2, False, 2, disk=9), 4)

    one.step(HeartbeatReply(2, one.raft.reads.round), 4)
    one.step(
        {
            "append": AppendEntriesReply(2, True, 2),
            "heartbeat": HeartbeatReply(2, 1, disk=7),
            "chunk": InstallSnapshotReply(2, 1, 0, 5, accepted=True, disk=7),
        }[kind],
        4,
    )

    assert progress.disk == 9
    assert progress.match_index == 0


def test_a_member_that_was_removed_and_added_again_is_known() -> None:
    """Its removal does not let an acknowledgement of an earlier disk count."""
    one = member(configuration=Configuration((1, 2, 3), (4,))).lead_and_commit()
    one.step(HeartbeatReply(2, 1, disk=-9), 4)
    for action in (Action.REMOVE, Action.ADD_LEARNER):
        index = one.raft.propose_conf_change(ConfChange((MemberChange(action, 4),)))
        one.settle()
        one.acknowledge(index, 2)

    one.step(AppendEntriesReply(2, True, 3), 4)

    assert one.raft.progress[4].match_index == 0


def test_a_recovering_member_is_answered_when_its_disk_is_known() -> None:
    one = member(configuration=Configuration((1, 2, 3), (4,))).lead_and_commit()
    one.step(HeartbeatReply(2, 1), 4)

    def answers(request: int) -> list[int]:
        one.step(ReadIndex(2, request, recovering=True, disk=9), 4)
        sent = one.answer_heartbeats(2, 3)
        return [message.request for _, message in sent if isinstance(message, ReadIndexReply)]

    assert answers(77) == []
    one.step(HeartbeatReply(2, one.raft.reads.round + 1, disk=9), 4)
    assert answers(78) == [78]


def test_a_heartbeat_for_the_lost_disk_commits_no_entries_of_a_deposed_leader() -> None:
    one = given(THREE)
    one.step(AppendEntries(3, 9, 2, entries(3, 3, after=9), 9))

    one.step(Heartbeat(4, 11, 1), 3)
    assert one.applied_entries == []

    one.step(AppendEntries(4, 9, 2, entries(4, 4, after=9), 9), 3)
    one.step(Heartbeat(4, 11, 2), 3)
    assert [entry.term for entry in one.applied_entries] == [4, 4]


@pytest.mark.parametrize("by_snapshot", [False, True])
def test_a_recovery_ends_only_when_the_demotion_is_durable(*, by_snapshot: bool) -> None:
    """After a torn write, the member would vote with the log from before its demotion."""
    one = given(THREE)
    one.step(ReadIndexReply(3, asked(one), 9))
    demotion = Entry(10, 3, change=ConfChange((MemberChange(Action.ADD_LEARNER, 1),)))
    snapshot = InstallSnapshot(3, SnapshotMetadata(10, 3, _LEARNING), 0, b"", done=True)

    one.raft.step(snapshot if by_snapshot else AppendEntries(3, 9, 2, (demotion,), 10), 2)
    one.take()

    assert one.persist().hard_state is None
    one.settle()
    assert one.disk.log.hard_state == HardState(3, commit_index=10, disk=1)
