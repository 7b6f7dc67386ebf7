"""Each property of Raft objects when it is broken, and is silent when it is not."""

from types import SimpleNamespace
from typing import Any

import attrs
import pytest

from kactors.checking.raft_invariants import RaftObserver
from kactors.checking.raft_view import Ack, MemberView, Role, Vote, holds
from kactors.checking.raft_violations import Invariant

VOTERS = (1, 2, 3)


@attrs.define
class Disk:
    """A disk, a log, and a member's memory in one; terms of the log from index 1 on."""

    terms: list[int] = attrs.field(factory=list)
    term: int = 1
    vote: int | None = None
    commit_index: int = 0
    payloads: dict[int, str] = attrs.field(factory=dict)

    @property
    def last_index(self) -> int:
        """The end of the log."""
        return len(self.terms)

    def entry(self, index: int) -> tuple[int, Any] | None:
        """Return an entry."""
        if not 0 < index <= len(self.terms):
            return None
        return self.terms[index - 1], self.payloads.get(index, "")


def view_of(disk: Disk, *, role: Role = Role.FOLLOWER, commit: int = 0) -> MemberView:
    """Return what a member over ``disk`` shows."""
    return MemberView(
        role,
        disk.term,
        disk.vote,
        commit,
        1,
        disk.last_index,
        disk.terms[-1] if disk.terms else 0,
        VOTERS,
    )


class Cluster:
    """Three members whose memory and disk are one."""

    def __init__(self, *logs: list[int], term: int = 1) -> None:
        self.observer = RaftObserver()
        self.disks = [Disk(list(log), term=term) for log in (*logs, [], [], [])[:3]]
        for member, disk in enumerate(self.disks, start=1):
            self.observer.started(member, view_of(disk), disk, disk)

    def step(self, member: int, *, role: Role = Role.FOLLOWER, commit: int = 0) -> None:
        """Show a member."""
        disk = self.disks[member - 1]
        self.observer.stepped(member, view_of(disk, role=role, commit=commit), disk)

    @property
    def broken(self) -> str | None:
        """Return the invariant that did not hold, if any."""
        violation = self.observer.broken
        return None if violation is None else violation.invariant


def test_an_ordinary_life_breaks_nothing() -> None:
    """A leader is elected, appends, commits on a majority, and another one takes over."""
    cluster = Cluster([1], [1], [1])
    one, two, three = cluster.disks

    one.term, one.vote = 2, 1
    one.terms.append(2)
    cluster.step(1, role=Role.LEADER)
    two.term = 2
    two.terms.append(2)
    cluster.step(2)
    cluster.step(1, role=Role.LEADER, commit=2)
    two.term = three.term = 3
    two.terms.append(3)
    cluster.step(2, role=Role.LEADER)
    three.terms.extend((2, 3))
    cluster.step(3)
    cluster.step(2, role=Role.LEADER, commit=3)

    assert cluster.broken is None
    assert cluster.observer.highest == 3
    assert cluster.observer.decided(2) == (2, "")
    assert cluster.observer.decided(4) is None


def test_election_safety() -> None:
    """Two leaders in one term."""
    cluster = Cluster([1], [1], term=2)

    cluster.step(1, role=Role.LEADER)
    assert cluster.broken is None
    cluster.step(2, role=Role.LEADER)

    assert cluster.broken == Invariant.ELECTION_SAFETY


def test_leader_append_only() -> None:
    """A leader replaces an entry of its own."""
    cluster = Cluster([1, 1], term=2)

    cluster.step(1, role=Role.LEADER)
    cluster.disks[0].terms[1] = 2
    cluster.step(1, role=Role.LEADER)

    assert cluster.broken == Invariant.LEADER_APPEND_ONLY


def test_a_follower_may_replace_entries() -> None:
    """Uncommitted entries may go."""
    cluster = Cluster([1, 1], term=2)

    cluster.disks[0].terms[1:] = [2, 2]
    cluster.step(1)

    assert cluster.broken is None


def test_log_matching_of_terms() -> None:
    """Equal entries follow different ones."""
    cluster = Cluster([1, 3], [2, 3], term=3)

    assert cluster.broken == Invariant.LOG_MATCHING


def test_log_matching_of_payloads() -> None:
    """Equal index and term, and another command."""
    cluster = Cluster([1])

    cluster.disks[1].terms.append(1)
    cluster.disks[1].payloads[1] = "x"
    cluster.step(2)

    assert cluster.broken == Invariant.LOG_MATCHING


def test_leader_completeness() -> None:
    """A leader of a later term lacks what was committed."""
    cluster = Cluster([1, 1], [1, 1], [1])
    cluster.step(1, role=Role.LEADER, commit=2)
    assert cluster.broken is None

    cluster.disks[2].term = 2
    cluster.step(3, role=Role.LEADER)

    assert cluster.broken == Invariant.LEADER_COMPLETENESS


def test_an_old_leader_need_not_have_what_came_later() -> None:
    """A candidate that wins an old term late is no danger to newer commits."""
    cluster = Cluster([1, 3], [1, 3], [1], term=3)
    cluster.step(1, role=Role.LEADER, commit=2)

    cluster.observer.stopped(3)
    late = Disk([1], term=2)
    cluster.observer.started(3, view_of(late), late, late)
    cluster.observer.stepped(3, view_of(late, role=Role.LEADER), late)

    assert cluster.broken is None


def test_state_machine_safety_of_commits() -> None:
    """Two members commit different entries at one index."""
    cluster = Cluster([1], [2], term=2)

    cluster.step(1, commit=1)
    cluster.step(2, commit=1)

    assert cluster.broken == Invariant.STATE_MACHINE_SAFETY


def test_commit_beyond_the_log() -> None:
    cluster = Cluster([1])

    cluster.step(1, commit=2)

    assert cluster.broken == Invariant.STATE_MACHINE_SAFETY


@pytest.mark.parametrize("role", [Role.FOLLOWER, Role.LEADER])
def test_monotone_commit(role: Role) -> None:
    """A commit index falls."""
    cluster = Cluster([1, 1], [1, 1])

    cluster.step(1, role=role, commit=2)
    cluster.step(1, role=role, commit=1)

    assert cluster.broken == Invariant.MONOTONE_COMMIT


def test_monotone_commit_on_disk() -> None:
    """A commit index on disk falls; one that a restart found no entries for may."""
    cluster = Cluster([1, 1])
    disk = cluster.disks[0]
    disk.commit_index = 2
    cluster.observer.wrote(1, disk)

    disk.terms.pop()
    cluster.observer.stopped(1)
    cluster.observer.started(1, view_of(disk, commit=1), disk, disk)
    disk.commit_index = 1
    cluster.observer.wrote(1, disk)
    assert cluster.broken is None
    disk.commit_index = 0
    cluster.observer.wrote(1, disk)

    assert cluster.broken == Invariant.MONOTONE_COMMIT


def test_a_restart_forgets_no_commit() -> None:
    """Entries that the disk has, and calls committed, are committed after a restart."""
    cluster = Cluster([1, 1])
    disk = cluster.disks[0]
    disk.commit_index = 2
    cluster.observer.wrote(1, disk)

    cluster.observer.started(1, view_of(disk, commit=1), disk, disk)

    assert cluster.broken == Invariant.MONOTONE_COMMIT


def test_monotone_term() -> None:
    """A term falls, in memory, on disk, or over a restart."""
    in_memory, on_disk, at_start = Cluster(term=2), Cluster(term=2), Cluster(term=2)
    for cluster in (on_disk, at_start):
        cluster.observer.wrote(1, cluster.disks[0])
    for cluster in (in_memory, on_disk, at_start):
        cluster.disks[0].term = 1

    in_memory.step(1)
    on_disk.observer.wrote(1, on_disk.disks[0])
    disk = at_start.disks[0]
    at_start.observer.started(1, view_of(disk), disk, disk)

    assert {in_memory.broken, on_disk.broken, at_start.broken} == {Invariant.MONOTONE_TERM}


def test_vote_once_in_memory_and_on_disk() -> None:
    """A vote is replaced in the same term."""
    in_memory, on_disk = Cluster(), Cluster()

    for vote in (2, 3):
        in_memory.disks[0].vote = on_disk.disks[0].vote = vote
        in_memory.step(1)
        on_disk.observer.wrote(1, on_disk.disks[0])

    assert in_memory.broken == on_disk.broken == Invariant.VOTE_ONCE


def test_vote_once_in_messages_even_over_a_lost_disk() -> None:
    """Two candidates hold a vote of one member in one term."""
    cluster = Cluster()
    disk = cluster.disks[0]
    disk.vote = 2
    cluster.observer.sent(1, (Vote(1, 2),), disk)

    cluster.observer.stopped(1)
    cluster.observer.wiped(1)
    empty = Disk(term=1, vote=3)
    cluster.observer.started(1, view_of(empty), empty, empty)
    cluster.observer.sent(1, (Vote(1, 3),), empty)

    assert cluster.broken == Invariant.VOTE_ONCE


def test_a_released_member_is_free_again() -> None:
    """A wiped member that the others took in anew is bound by nothing of before."""
    cluster = Cluster()
    disk = cluster.disks[0]
    disk.vote = 2
    cluster.observer.sent(1, (Vote(1, 2),), disk)
    cluster.observer.stopped(1)
    cluster.observer.wiped(1)
    empty = Disk(term=1, vote=3)
    outside = view_of(empty)._replace(recovering=True)
    cluster.observer.started(1, outside, empty, empty)
    cluster.observer.stepped(1, view_of(empty), empty)

    cluster.observer.sent(1, (Vote(1, 3),), empty)

    assert cluster.broken is None


@pytest.mark.parametrize("has_all", [False, True])
def test_a_lost_disk_counts_until_its_member_may_vote_again(has_all: bool) -> None:
    """From then on a quorum must have what was committed, the member's new disk included."""
    cluster = Cluster([1], [], [1])
    cluster.observer.stopped(3)
    cluster.observer.wiped(3)
    empty = Disk([1] if has_all else [])
    outside = view_of(empty)._replace(recovering=True)
    cluster.observer.started(3, outside, empty, Disk())
    cluster.step(1, role=Role.LEADER, commit=1)
    assert cluster.broken is None

    cluster.observer.stepped(3, view_of(empty), empty)

    assert cluster.broken == (None if has_all else Invariant.COMMITTED_ON_QUORUM)


@pytest.mark.parametrize("promise", [Vote(2, 1), Vote(1, 2), Ack(2, 1), Ack(1, 2)])
def test_persisted_before_sent(promise: Vote | Ack) -> None:
    """A message promises what the disk does not hold."""
    cluster = Cluster([1])

    cluster.observer.sent(1, (promise,), cluster.disks[0])

    assert cluster.broken == Invariant.PERSISTED_BEFORE_SENT


def test_an_acknowledgement_of_an_older_term_may_leave_late() -> None:
    """The entries may have been replaced since by a newer leader."""
    cluster = Cluster([1], term=2)

    cluster.observer.sent(1, (Ack(1, 5), Vote(1, 3)), cluster.disks[0])

    assert cluster.broken is None


def test_committed_on_a_quorum() -> None:
    """A leader commits what only it has."""
    cluster = Cluster([1], [], [])

    cluster.step(1, role=Role.LEADER, commit=1)

    assert cluster.broken == Invariant.COMMITTED_ON_QUORUM


def test_committed_on_both_halves_of_a_joint_configuration() -> None:
    """A majority of the incoming voters alone is not enough."""
    cluster = Cluster([1], [1], [1])
    disk = cluster.disks[0]
    joint = view_of(disk, role=Role.LEADER)._replace(outgoing=(1, 4, 5))
    cluster.observer.stepped(1, joint, disk)

    cluster.observer.stepped(1, joint._replace(commit_index=1), disk)

    assert cluster.broken == Invariant.COMMITTED_ON_QUORUM


def test_exactly_once() -> None:
    """An entry is applied again, or left out."""
    again, left_out = RaftObserver(), RaftObserver()

    again.applied(1, 3, 4, "state")
    left_out.applied(1, 5, 4, "state")

    for observer in (again, left_out):
        assert observer.broken is not None
        assert observer.broken.invariant == Invariant.EXACTLY_ONCE


def test_state_machines_agree() -> None:
    """Two members are in different states after the same entry."""
    observer = RaftObserver()

    observer.applied(1, 3, 3, "this")
    observer.applied(2, 3, 3, "that")

    assert observer.broken is not None
    assert observer.broken.invariant == Invariant.STATE_MACHINE_SAFETY
    assert observer.broken.member == 2


def test_a_snapshot_is_the_state() -> None:
    """A snapshot differs from the state at its index."""
    observer = RaftObserver()

    observer.applied(1, 3, 3, "this")
    observer.restored(2, 3, "that")

    assert observer.broken is not None
    assert observer.broken.invariant == Invariant.SNAPSHOT_IS_STATE


def test_linearizable_reads() -> None:
    """A read is answered at an index below what was committed when it was asked."""
    lawful, observer = RaftObserver(), RaftObserver()

    lawful.answered(1, 4, 4)
    observer.answered(1, 3, 4)

    assert lawful.broken is None
    assert observer.broken is not None
    assert observer.broken.invariant == Invariant.LINEARIZABLE_READ
    assert "answered a read from its state after entry 3" in str(observer.broken)


def test_the_first_violation_stays() -> None:
    observer = RaftObserver()

    observer.note("first", "a", 1)
    observer.note("second", "b", 2)

    assert str(observer.broken) == "a Violated: first."


def test_a_member_that_starts_as_a_leader_counts_as_one() -> None:
    cluster = Cluster([1], [1], [1])
    cluster.step(1, role=Role.LEADER)
    disk = cluster.disks[1]
    cluster.observer.started(2, view_of(disk, role=Role.LEADER), disk, disk)

    assert cluster.broken == Invariant.ELECTION_SAFETY


@pytest.mark.parametrize(
    ("votes", "leader", "text"),
    [
        ((1, 2), None, "Member 1 voted for itself and for member 2 in term 1."),
        ((2, None), None, "Member 1 voted for member 2 in term 1, and then forgot its vote."),
        ((2, None), 2, "Member 1 voted for member 2 in term 1, and then forgot its vote."),
        ((2, 1), 3, "Member 1 voted for member 2 and for itself in term 1."),
        ((2, None), 3, None),
        ((2, 3), 3, None),
    ],
)
def test_only_a_vote_for_a_loser_may_be_cleared_or_go_to_the_winner(votes, leader, text):
    cluster = Cluster()
    if leader:
        cluster.step(leader, role=Role.LEADER)

    for vote in votes:
        cluster.disks[0].vote = vote
        cluster.step(1)

    assert (cluster.observer.broken and cluster.observer.broken.text) == text


@pytest.mark.parametrize(
    ("term", "payload", "is_replaced"),
    [(1, "x", False), (1, "", False), (1, "y", True), (2, "", True)],
)
def test_a_committed_entry_may_lose_its_command_and_nothing_else(term, payload, is_replaced):
    observer, disk = RaftObserver(), Disk([1, 1], payloads={1: "x"})
    observer.started(1, view_of(disk, commit=2), disk, disk)
    disk.terms[0], disk.payloads[1] = term, payload

    observer.recheck_committed(1, disk)

    assert bool(observer.broken) == is_replaced


def test_after_the_logs_are_forgotten_members_may_show_empty_ones():
    cluster = Cluster([1], [1])
    cluster.step(1, commit=1)
    cluster.observer.forget_logs()
    cluster.disks[0].terms.clear()

    cluster.step(1)

    assert (cluster.broken, cluster.observer.decided(1)) == (None, None)


@pytest.mark.parametrize(
    ("is_back", "broken"), [(False, None), (True, Invariant.COMMITTED_ON_QUORUM)]
)
def test_an_unseen_member_may_hold_any_entry_until_it_is_seen(is_back, broken):
    cluster = Cluster([1])
    cluster.observer.unseen.add(2)
    if is_back:
        disk = cluster.disks[1]
        cluster.observer.started(2, view_of(disk), disk, disk)

    cluster.step(1, role=Role.LEADER, commit=1)

    assert cluster.broken == broken


def test_a_wiped_member_need_not_have_the_term_that_it_had_saved():
    cluster, empty = Cluster(term=3), Disk(term=0)
    cluster.observer.wrote(1, cluster.disks[0])
    cluster.observer.wiped(1)

    cluster.observer.started(1, view_of(empty), empty, empty)

    assert cluster.broken is None


def test_a_member_is_released_from_its_votes_only_once_for_each_lost_disk():
    cluster = Cluster()
    cluster.observer.wiped(1)
    for vote in (2, 3):
        disk = Disk(vote=vote)
        cluster.observer.started(1, view_of(disk)._replace(recovering=True), disk, disk)
        cluster.observer.stepped(1, view_of(disk), disk)
        cluster.observer.sent(1, (Vote(1, vote),), disk)

    assert cluster.broken == Invariant.VOTE_ONCE


def test_a_leader_that_goes_straight_to_the_next_term_is_its_leader():
    cluster = Cluster()
    cluster.step(1, role=Role.LEADER)
    cluster.disks[0].term = 2

    cluster.step(1, role=Role.LEADER)

    assert cluster.observer.leaders == {1: 1, 2: 1}


def test_an_entry_that_comes_back_after_it_was_removed_is_compared_again():
    cluster = Cluster([1, 1, 1], term=2)
    disk = cluster.disks[0]
    del disk.terms[1:]
    cluster.step(1)
    assert cluster.observer.rewritten(1) == range(2, 4)

    disk.terms.append(1)
    disk.payloads[2] = "x" * 100
    cluster.step(1)

    assert f"is '{'x' * 59}... in the log of member 1, but '' in" in cluster.observer.broken.text


def test_the_term_before_an_entry_is_learnt_from_the_first_log_that_has_it():
    observer = RaftObserver()
    for member, (terms, first) in enumerate([([1, 3], 2), ([1, 3], 1), ([2, 3], 1)], start=1):
        assert observer.broken is None
        disk = Disk(terms, term=3)
        observer.started(member, view_of(disk)._replace(first_index=first), disk, disk)

    assert observer.broken.invariant == Invariant.LOG_MATCHING


def test_a_snapshot_may_replace_the_entry_before_the_first():
    cluster = Cluster([1], [2, 3], term=3)
    disk = cluster.disks[0]
    disk.terms[:] = [2, 3]

    cluster.observer.stepped(1, view_of(disk)._replace(first_index=2), disk)

    assert cluster.broken is None


@pytest.mark.parametrize(
    ("logs", "changes", "ending"),
    [
        ([[1]], {}, "only member 1 has stored; a majority of members 1, 2 and 3 is needed."),
        ([[]], {}, "no member has stored; a majority of members 1, 2 and 3 is needed."),
        (
            [[1], [1]],
            {"voters": (1, 2, 3, 4)},
            "only members 1 and 2 have stored; a majority of members 1, 2, 3 and 4 is needed.",
        ),
        (
            [[1]],
            {"outgoing": (4,)},
            (
                "only member 1 has stored; a majority of members 1, 2 and 3 and one of member 4 "
                "are needed."
            ),
        ),
    ],
)
def test_an_early_commit_names_who_has_the_entry_and_who_is_needed(logs, changes, ending):
    observer, memory = Cluster(*logs).observer, Disk([1])
    view = view_of(memory, role=Role.LEADER)._replace(**changes)
    observer.stepped(1, view, memory)

    observer.stepped(1, view._replace(commit_index=1), memory)

    assert observer.broken.text.endswith(f"committed entry 1, which {ending}")


def test_a_snapshot_that_ends_with_an_entry_holds_it():
    compacted = SimpleNamespace(entry=lambda _: None, last_index=4)

    assert [holds(compacted, index, 1) for index in (4, 5)] == [True, False]


@pytest.mark.parametrize("term", [1, 2])
def test_a_lost_entry_of_an_earlier_term_than_its_commit_gets_the_hint_of_figure_8(term):
    cluster = Cluster([term], [term], term=2)
    cluster.step(1, role=Role.LEADER, commit=1)
    cluster.disks[2].term = 3

    cluster.step(3, role=Role.LEADER)

    assert ("section 5.4.2" in cluster.observer.broken.text) == (term == 1)


@pytest.mark.parametrize(("vote", "text"), [(None, "no vote"), (3, "a vote for member 3")])
def test_an_unsaved_vote_is_reported_with_the_saved_one(vote, text):
    observer = RaftObserver()

    observer.sent(1, (Vote(1, 2),), Disk(vote=vote))

    assert f"its disk has {text} in term 1" in observer.broken.text


def test_the_last_saved_entry_may_be_acknowledged():
    observer = RaftObserver()

    observer.sent(1, (Ack(1, 1),), Disk([1]))

    assert observer.broken is None


def test_an_entry_that_is_known_to_be_committed_needs_no_quorum_of_a_later_configuration():
    cluster = Cluster([1], [1])
    cluster.step(1, role=Role.LEADER, commit=1)
    disk = cluster.disks[1]
    disk.term = 2
    later = view_of(disk, role=Role.LEADER)._replace(voters=(2, 4, 5))

    for view in (later, later._replace(commit_index=1)):
        cluster.observer.stepped(2, view, disk)

    assert cluster.broken is None


def test_a_command_of_sixty_characters_is_shown_in_full():
    cluster = Cluster([1])
    cluster.disks[1].terms, cluster.disks[1].payloads = [1], {1: "x" * 58}

    cluster.step(2)

    assert f"is '{'x' * 58}' in the log" in cluster.observer.broken.text
