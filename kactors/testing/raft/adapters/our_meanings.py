"""Translates the messages and changes of `kactors.raft` for the rules of single steps."""

from collections.abc import Callable
from typing import Any, Final

from kactors.raft import Action, ConfChange, Transition, messages
from kactors.testing.raft.adapters import meanings
from kactors.testing.raft.adapters.meanings import Meaning
from kactors.testing.raft.adapters.protocol import Change

_STYLES: Final = {Transition.AUTO: 0, Transition.IMPLICIT: 1, Transition.EXPLICIT: 2}
_TRANSLATIONS: Final[dict[type, Callable[[Any], Meaning]]] = {
    messages.RequestVote: lambda request: meanings.VoteRequest(
        request.term, request.last_log_index, request.last_log_term, forced=request.transfer
    ),
    messages.PreVote: lambda request: meanings.VoteRequest(
        request.term, request.last_log_index, request.last_log_term, pre_vote=True
    ),
    messages.RequestVoteReply: lambda reply: meanings.VoteReply(reply.term, reply.granted),
    messages.PreVoteReply: lambda reply: meanings.VoteReply(
        reply.term, reply.granted, reply.campaign_term
    ),
    messages.AppendEntries: lambda append: meanings.Append(
        append.term,
        append.prev_log_index,
        append.prev_log_term,
        len(append.entries),
        append.leader_commit,
        sum([len(entry.data) for entry in append.entries]),
    ),
    messages.AppendEntriesReply: lambda reply: meanings.AppendReply(
        reply.term, reply.success, reply.index, reply.disk > 0
    ),
    messages.Heartbeat: lambda beat: meanings.Heartbeat(beat.term, beat.commit_index, beat.round),
    messages.HeartbeatReply: lambda reply: meanings.HeartbeatReply(
        reply.term, reply.round, reply.disk > 0
    ),
    messages.InstallSnapshot: lambda part: meanings.SnapshotPart(part.term, part.snapshot.index),
    messages.InstallSnapshotReply: lambda reply: meanings.SnapshotReply(
        reply.term, (reply.disk or 0) > 0
    ),
    messages.TimeoutNow: lambda request: meanings.TimeoutNow(request.term),
    messages.TransferLeadership: lambda request: meanings.TransferRequest(request.term, request.to),
    messages.ReadIndex: lambda request: meanings.ReadRequest(
        request.term, request.request, request.recovering
    ),
    messages.ReadIndexReply: lambda reply: meanings.ReadReply(
        reply.term, reply.request, reply.index
    ),
    messages.Propose: lambda request: meanings.Proposal(
        request.term, sum(map(len, request.proposals))
    ),
}


def meaning(message: Any) -> Meaning:
    """Return the meaning of a message of the core."""
    return _TRANSLATIONS[type(message)](message)


def change_in(payload: Any) -> Change | None:
    """Return the change of the members in the payload of an entry; None for a command."""
    if not isinstance(payload, ConfChange):
        return None
    voters, learners, removed = (
        tuple(change.member for change in payload.changes if change.action is action)
        for action in (Action.ADD_VOTER, Action.ADD_LEARNER, Action.REMOVE)
    )
    return Change(voters, learners, removed, _STYLES[payload.transition])
