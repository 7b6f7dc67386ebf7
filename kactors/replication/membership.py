"""The leader's decisions about members: which changes are safe, and which are due."""

from typing import Final

from kactors.raft import snapshot
from kactors.raft.configuration import Action, MemberChange
from kactors.raft.core import Raft

#: A learner is promoted when it has at least nine tenths of the leader's log, as with etcd.
_CAUGHT_UP: Final = (9, 10)


def is_active(raft: Raft, member: int, since: int = 0) -> bool:
    """Return whether a member has its disk, and has answered lately and since a tick."""
    if member == raft.member:
        return True
    progress = raft.progress[member]
    has_answered = progress.active_tick >= since and snapshot.is_active(raft, progress)
    return has_answered and not progress.recovering


def has_caught_up(raft: Raft, learner: int) -> bool:
    """Return whether a learner has enough of the leader's log to become a voter."""
    progress = raft.progress.get(learner)
    share, whole = _CAUGHT_UP
    return progress is not None and progress.match_index * whole >= raft.log.last_index * share


def keeps_majority(raft: Raft, leaving: int, since: int = 0) -> bool:
    """Return whether the active voters are still a majority after a member is removed."""
    remaining = [voter for voter in raft.membership.active.voters if voter != leaving]
    return sum([is_active(raft, voter, since) for voter in remaining]) > len(remaining) // 2


def due_change(raft: Raft) -> MemberChange | None:
    """Return the next step towards a group in which every member votes, if one is possible.

    A voter that has lost its disk must become a learner before it may vote again; see
    `kactors.raft.recovery`. A learner becomes a voter when it has caught up.
    """
    configuration = raft.membership.active
    for voter in configuration.voters:
        if voter != raft.member and raft.progress[voter].recovering:
            return MemberChange(Action.ADD_LEARNER, voter)
    for learner in configuration.learners:
        if has_caught_up(raft, learner) and is_active(raft, learner):
            return MemberChange(Action.ADD_VOTER, learner)
    return None
