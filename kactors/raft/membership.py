"""Changes of the configuration, one at a time, by joint consensus.

Theory of operation
===================

A change takes effect on a member when the member learns that its entry is *committed*
(not when it is appended, as in the thesis, nor when the driver applies it, as in etcd).
That is safe because a leader appends a change only when the one before is committed, and
an append carries the leader's commit index: a member with the entry of a change knows that
the change before is committed, and has it in effect. So any two members that could win
an election or commit an entry are at most one change apart, and such quorums overlap.
A restarted member may have lost its commit index, but not that knowledge: every change
in its log except the last is committed (`implied_commit`).

A change that alters more than one voter passes through a joint configuration, in which both
halves must agree; the leader leaves it by itself unless it was asked not to.

Source: thesis, chapter 4; paper, section 6; learners and automatic leaving as in etcd/raft.
"""

from collections.abc import Sequence

from kactors.raft import election, replication, trace, transfer
from kactors.raft.configuration import ConfChange, Configuration, changed
from kactors.raft.errors import ConfChangeRefused, ConfRefusal
from kactors.raft.messages import Entry, TimeoutNow
from kactors.raft.progress import ProgressState
from kactors.raft.role import Role
lazy from kactors.raft.core import Raft


class Membership:
    """The active configuration, and the earlier ones that the log still refers to.

    Attributes:
        active_index: the index of the log entry that contains it.
        pending_index: no further change may be proposed before this index is committed.
    """

    __slots__ = ("_history", "active", "active_index", "pending_index")

    def __init__(self, index: int, configuration: Configuration) -> None:
        self.active = configuration
        self.active_index = index
        self.pending_index = 0
        self._history = [(index, configuration)]

    def enact(self, index: int, configuration: Configuration) -> None:
        """Activate ``configuration`` from ``index`` on."""
        self.active = configuration
        self.active_index = index
        self._history.append((index, configuration))

    def at(self, index: int) -> Configuration:
        """Return the configuration that was active at ``index``, which must not be compacted."""
        for since, configuration in reversed(self._history):
            if since <= index:
                return configuration
        raise AssertionError(f"the configuration at {index} is forgotten")

    def forget_before(self, index: int) -> None:
        """Discard configurations that were replaced before ``index``."""
        while len(self._history) > 1:
            replaced_at, _ = self._history[1]
            if replaced_at > index:
                break
            del self._history[0]


def implied_commit(change_indexes: Sequence[int]) -> int:
    """Return the commit index implied by a log with configuration changes at these indexes."""
    return change_indexes[-2] if len(change_indexes) > 1 else 0


# Proposing


def propose(raft: "Raft", change: ConfChange) -> int:
    """Append a configuration change as leader, and return its index.

    Raises:
        ProposalDropped: this member is not the leader, or is transferring leadership.
        ConfChangeRefused: the change is invalid.
    """
    replication.check_open(raft, 0)
    check_not_pending(raft)
    target = changed(raft.membership.active, change)
    check_caught_up(raft, change, target)
    return _append_change_entry(raft, change)


def check_not_pending(raft: "Raft") -> None:
    """Raise `ConfChangeRefused` if an earlier change may still be uncommitted."""
    pending = raft.membership.pending_index
    if pending <= raft.log.commit_index:
        return
    opening = pending == raft.opening_index
    raise ConfChangeRefused(
        f"entry {pending} must be committed first, {raft.log.commit_index} is",
        reason=ConfRefusal.TERM_NOT_COMMITTED if opening else ConfRefusal.PENDING,
    )


def check_caught_up(raft: "Raft", change: ConfChange, target: Configuration) -> None:
    """Raise `ConfChangeRefused` if a new voter has not caught up as a learner.

    It would weaken the quorum until it caught up (thesis, section 4.2.1), and a member whose disk
    was lost must know that it has no vote before it is given one.
    """
    for voter in target.voters:
        if voter in raft.membership.active.electorate:
            continue
        progress = raft.progress.get(voter)
        if (
            progress is None
            or progress.recovering
            or progress.match_index < raft.membership.active_index
        ):
            raise ConfChangeRefused(
                f"member {voter} is {progress or 'unknown'}, entry "
                f"{raft.membership.active_index} is needed: add it as a learner and retry "
                f"{change.changes}",
                reason=ConfRefusal.NOT_CAUGHT_UP,
            )


def _append_change_entry(raft: "Raft", change: ConfChange) -> int:
    if raft.observe is not None:
        trace.changing(raft, change)
    index = raft.log.last_index + 1
    raft.membership.pending_index = index
    replication.append(raft, (Entry(index, raft.term, change=change),), 0)
    return index


def leave_joint_if_due(raft: "Raft") -> None:
    """Propose to leave a joint configuration after it is committed, unless a change is pending.

    Called after every commit and every aborted transfer. The proposal itself is then the pending
    change, so it is made only once. Any commit will do, because the leader that entered the joint
    configuration may be gone (https://github.com/etcd-io/etcd/issues/12136).
    """
    if (
        raft.membership.active.auto_leave
        and raft.membership.pending_index <= raft.log.commit_index
        and raft.transferee is None
    ):
        _append_change_entry(raft, ConfChange())


# Taking effect


def activate(raft: "Raft", entry: Entry) -> None:
    """Activate the committed configuration change in ``entry``."""
    assert entry.change is not None, f"entry {entry.index} changes nothing"
    before = raft.membership.active
    after = changed(before, entry.change)
    if raft.observe is not None:
        trace.conf_applied(raft, after)
    raft.membership.enact(entry.index, after)
    raft.membership.forget_before(raft.log.first_index - 1)
    raft.ready_builder.configuration_changed = True
    if raft.role is Role.LEADER:
        track(raft, before, after)
        if not after.is_voter(raft.member):
            step_down_removed(raft)


def track(raft: "Raft", before: Configuration, after: Configuration) -> None:
    """Start tracking added members, and stop tracking removed ones."""
    for member in before.members:
        if member not in after.members and member != raft.member:
            say_goodbye(raft, member)
            gone = raft.progress.pop(member)
            # If the member is added again, a late acknowledgement of its lost disk must still be
            # recognised.
            raft.disks_of_removed[member] = gone.disk, gone.disk_round
    for member in after.members:
        if member not in raft.progress:
            progress = raft.progress[member] = raft.new_progress()
            progress.disk, progress.disk_round = raft.disks_of_removed.pop(member, (None, 0))
    raft.others = tuple(member for member in after.members if member != raft.member)
    if raft.transferee is not None and not after.is_voter(raft.transferee):
        transfer.abort(raft)


def say_goodbye(raft: "Raft", member: int) -> None:
    """Send a removed member the commit index of its removal, so that it does not campaign."""
    progress = raft.progress[member]
    if progress.state is ProgressState.REPLICATE:
        replication.send_append(raft, member, progress)


def step_down_removed(raft: "Raft") -> None:
    """Step down as leader of a configuration without this member (thesis, section 4.2.2).

    First all members receive its commit index; then the most up-to-date voter is asked to
    campaign, which saves an election timeout.
    """
    replication.flush(raft)
    heir = best_voter(raft)
    term = raft.term
    election.become_follower(raft, term, None)
    if heir is not None:
        raft.send(heir, TimeoutNow(term))


def best_voter(raft: "Raft") -> int | None:
    """Return the voter that has acknowledged most; the rest of the log is on its way to it."""
    progress = raft.progress
    voters = [voter for voter in raft.membership.active.voters if not progress[voter].recovering]
    return max(voters, key=lambda voter: progress[voter].match_index, default=None)


def restore(raft: "Raft", index: int, configuration: Configuration) -> None:
    """Activate the configuration of a snapshot."""
    if raft.observe is not None:
        trace.conf_applied(raft, configuration)
    raft.membership = Membership(index, configuration)
    raft.ready_builder.configuration_changed = True
