"""Trace events of a member, in the vocabulary of etcd/raft's TLA+ trace specification.

`Raft` calls an observer, if it has one, with a `TraceEvent` for each step that the
specification knows. `ndjson` writes such an event as a line that ``Traceetcdraft.tla``
reads; lines of all members go to one file in the order in which they happened.

The specification knows neither pre-vote nor joint configurations nor chunks: a
pre-candidate appears as the follower it still is, and of a snapshot only the last chunk
appears. Traces to be validated are recorded with ``pre_vote`` off and simple changes.

Source: ``state_trace.go`` and ``tla/Traceetcdraft.tla`` of etcd-io/raft.
"""

import json
from collections.abc import Callable, Sequence
from typing import Any, Final, NamedTuple, TypeAlias

from kactors.interpreter import classes
from kactors.raft.configuration import Action, ConfChange, Configuration
from kactors.raft.messages import (
    AppendEntries,
    AppendEntriesReply,
    Entry,
    Heartbeat,
    HeartbeatReply,
    InstallSnapshot,
    Message,
    RequestVote,
    RequestVoteReply,
)
from kactors.raft.role import Role
lazy from kactors.raft.core import Raft


@classes.frozen
class TraceEvent:
    """One traced step of a member, and the member's state.

    Attributes:
        name: as in the specification, for instance ``BecomeLeader``.
        message, source, target: the message and its members, for events that send or receive.
        details: the values that the specification calls ``prop``.
    """

    name: str
    member: int
    role: Role
    term: int
    vote: int | None
    commit_index: int
    last_index: int
    configuration: Configuration
    message: Message | None = None
    source: int = 0
    target: int = 0
    details: dict[str, Any] | None = None


Observer: TypeAlias = Callable[[TraceEvent], None]

_ROLES: Final = {
    Role.FOLLOWER: "StateFollower",
    Role.PRE_CANDIDATE: "StateFollower",
    Role.CANDIDATE: "StateCandidate",
    Role.LEADER: "StateLeader",
}
_BECAME: Final = {
    Role.FOLLOWER: "BecomeFollower",
    Role.CANDIDATE: "BecomeCandidate",
    Role.LEADER: "BecomeLeader",
}


class _Names(NamedTuple):
    """The names of a message in etcd/raft and in its specification."""

    upstream: str
    specification: str


_TRACED: Final[dict[type[Message], _Names]] = {
    RequestVote: _Names("MsgVote", "RequestVoteRequest"),
    RequestVoteReply: _Names("MsgVoteResp", "RequestVoteResponse"),
    AppendEntries: _Names("MsgApp", "AppendEntriesRequest"),
    Heartbeat: _Names("MsgHeartbeat", "AppendEntriesRequest"),
    InstallSnapshot: _Names("MsgSnap", "AppendEntriesRequest"),
    AppendEntriesReply: _Names("MsgAppResp", "AppendEntriesResponse"),
    HeartbeatReply: _Names("MsgHeartbeatResp", "AppendEntriesResponse"),
}
_ACTIONS: Final = {
    Action.ADD_VOTER: "AddNewServer",
    Action.ADD_LEARNER: "AddLearner",
    Action.REMOVE: "RemoveServer",
}


# Called by the core


def emit(
    raft: "Raft",
    name: str,
    message: Message | None = None,
    *,
    source: int = 0,
    target: int = 0,
    details: dict[str, Any] | None = None,
) -> None:
    """Pass one step to the observer."""
    assert raft.observe is not None, f"{name} has no observer: ask before emitting"
    raft.observe(
        TraceEvent(
            name=name,
            member=raft.member,
            role=raft.role,
            term=raft.term,
            vote=raft.vote,
            commit_index=raft.log.commit_index,
            last_index=raft.log.last_index,
            configuration=raft.membership.active,
            message=message,
            source=source,
            target=target,
            details=details,
        )
    )


def init_state(raft: "Raft") -> None:
    """Trace the start of a member."""
    emit(raft, "InitState")


def became(raft: "Raft") -> None:
    """Trace a change of the member's role."""
    emit(raft, _BECAME[raft.role])


def ready(raft: "Raft") -> None:
    """Trace that a `Ready` was handed to the driver."""
    emit(raft, "Ready")


def committed(raft: "Raft") -> None:
    """Trace that the leader's commit index rose."""
    emit(raft, "Commit")


def replicating(raft: "Raft", entries: Sequence[Entry]) -> None:
    """Trace that a leader appends entries; see `changing` for configuration changes."""
    for entry in entries:
        if entry.change is None:
            emit(raft, "Replicate")


def changing(raft: "Raft", change: ConfChange) -> None:
    """Trace that a leader appends a configuration change."""
    changes = [
        {"nid": str(change.member), "action": _ACTIONS[change.action]} for change in change.changes
    ]
    emit(raft, "ChangeConf", details={"cc": {"changes": changes}})


def conf_applied(raft: "Raft", configuration: Configuration) -> None:
    """Trace that a configuration becomes active."""
    voters = {"newconf": [str(voter) for voter in configuration.voters]}
    emit(raft, "ApplyConfChange", details={"cc": voters})


def sent(raft: "Raft", to: int, message: Message) -> None:
    """Trace a sent message; in the specification a leader sends to itself, too."""
    if is_traced(message):
        details = None
        if isinstance(message, AppendEntries) and to in raft.progress:
            progress = raft.progress[to]
            details = {"match": progress.match_index, "next": progress.next_index}
        name = "Send" + _TRACED[type(message)].specification
        emit(raft, name, message, source=raft.member, target=to, details=details)


def received(raft: "Raft", message: Message, sender: int) -> None:
    """Trace a received message before it is handled."""
    if is_traced(message):
        name = "Receive" + _TRACED[type(message)].specification
        emit(raft, name, message, source=sender, target=raft.member)


def is_traced(message: Message) -> bool:
    """Return whether the specification models this kind of message."""
    if isinstance(message, InstallSnapshot):
        return message.done
    return type(message) in _TRACED


# As JSON


def ndjson(event: TraceEvent) -> str:
    """Return ``event`` as one line of JSON, without a newline."""
    return json.dumps({"tag": "trace", "event": fields_of(event)}, separators=(",", ":"))


def fields_of(event: TraceEvent) -> dict[str, Any]:
    """Return ``event`` as a dictionary with the names of the trace specification."""
    body: dict[str, Any] = {
        "name": event.name,
        "nid": str(event.member),
        "state": {
            "term": event.term,
            "vote": str(event.vote or 0),
            "commit": event.commit_index,
        },
        "role": _ROLES[event.role],
        "log": event.last_index,
        "conf": [
            [str(voter) for voter in event.configuration.voters],
            [str(voter) for voter in event.configuration.outgoing],
        ],
    }
    if event.message is not None:
        body["msg"] = _trace_fields(event.message, event.source, event.target)
    if event.details is not None:
        body["prop"] = event.details
    return body


def _trace_fields(message: Message, source: int, target: int) -> dict[str, Any]:
    fields: dict[str, Any] = {
        "type": _TRACED[type(message)].upstream,
        "term": message.term,
        "from": str(source),
        "to": str(target),
        "entries": 0,
        "logTerm": 0,
        "index": 0,
        "commit": 0,
        "vote": "0",
        "reject": False,
        "rejectHint": 0,
    }
    match message:
        case RequestVote(last_log_index=index, last_log_term=log_term):
            fields.update(index=index, logTerm=log_term)
        case RequestVoteReply(granted=granted):
            fields.update(reject=not granted)
        case AppendEntries():
            # The specification caps the commit index at what is sent, as its receiver does.
            last_index = message.prev_log_index + len(message.entries)
            fields.update(
                index=message.prev_log_index,
                logTerm=message.prev_log_term,
                entries=len(message.entries),
                commit=min(message.leader_commit, last_index),
            )
        case AppendEntriesReply():
            fields.update(
                index=message.index,
                logTerm=message.hint_term,
                reject=not message.success,
                rejectHint=message.hint_index,
            )
        case HeartbeatReply(round=0):
            # The specification refuses heartbeats of older terms as it refuses appends.
            fields.update(type="MsgAppResp", reject=True)
        case Heartbeat(commit_index=commit_index):
            fields.update(commit=commit_index)
        case InstallSnapshot(snapshot=snapshot):
            fields.update(entries=snapshot.index)
        case _:
            pass
    return fields
