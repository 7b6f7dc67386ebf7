"""Short descriptions of messages and log entries, for traces."""

from collections.abc import Callable
from typing import Any, Final

from kactors.raft.configuration import ConfChange
from kactors.raft.messages import (
    AppendEntries,
    AppendEntriesReply,
    Entry,
    Heartbeat,
    HeartbeatReply,
    InstallSnapshot,
    InstallSnapshotReply,
    Message,
    PreVote,
    PreVoteReply,
    Propose,
    ReadIndex,
    ReadIndexReply,
    RequestVote,
    RequestVoteReply,
    TimeoutNow,
    TransferLeadership,
)

_DATA_SHOWN = 24


def describe(message: Message) -> str:
    """Return a one-line description of ``message``: its class, its term and its main fields.

    Positions in a log are written ``index/term``.
    """
    kind = type(message)
    return f"{kind.__name__} term={message.term} {_DETAILS[kind](message)}".rstrip()


def describe_entry(entry: Entry) -> str:
    """Return a description of ``entry``: ``index/term`` and its content."""
    position = f"{entry.index}/{entry.term}"
    if entry.change is not None:
        return f"{position} {describe_change(entry.change)}"
    if not entry.data:
        return position
    data = entry.data[:_DATA_SHOWN].decode(errors="backslashreplace")
    if not data.isprintable():
        data = repr(entry.data[:_DATA_SHOWN])[2:-1]
    return f"{position} {data}{'...' if len(entry.data) > _DATA_SHOWN else ''}"


def describe_change(change: ConfChange) -> str:
    """Return a description of ``change``: the list of its operations."""
    if change.leaves_joint:
        return "leave-joint"
    parts = [
        f"{change.action.name.lower().replace('_', '-')}({change.member})"
        for change in change.changes
    ]
    return " ".join((*parts, change.transition.name.lower()))


def _describe_log_end(message: RequestVote | PreVote) -> str:
    last = f"last={message.last_log_index}/{message.last_log_term}"
    return f"{last} commit={message.commit_index}/{message.commit_term}"


def _describe_request_vote(message: RequestVote) -> str:
    return _describe_log_end(message) + (" transfer" if message.transfer else "")


def _describe_pre_vote_reply(message: PreVoteReply) -> str:
    return f"for={message.campaign_term} {_describe_vote_reply(message)}"


def _describe_vote_reply(message: RequestVoteReply | PreVoteReply) -> str:
    verdict = "granted" if message.granted else "refused"
    return f"{verdict} commit={message.commit_index}/{message.commit_term}"


def _describe_append(message: AppendEntries) -> str:
    entries = ", ".join(map(describe_entry, message.entries))
    position = f"prev={message.prev_log_index}/{message.prev_log_term}"
    return f"{position} commit={message.leader_commit} [{entries}]"


def _describe_append_reply(message: AppendEntriesReply) -> str:
    if message.success:
        return f"match={message.index}" + _recovering_suffix(message.disk)
    hint = f"refused={message.index} hint={message.hint_index}/{message.hint_term}"
    return hint + _recovering_suffix(message.disk)


def _describe_heartbeat(message: Heartbeat) -> str:
    return f"commit={message.commit_index} round={message.round}"


def _describe_heartbeat_reply(message: HeartbeatReply) -> str:
    return f"round={message.round}" + _recovering_suffix(message.disk)


def _describe_install_snapshot(message: InstallSnapshot) -> str:
    snapshot, end = message.snapshot, message.offset + len(message.data)
    text = f"snapshot={snapshot.index}/{snapshot.term} bytes=[{message.offset}, {end})"
    return text + (" done" if message.done else "")


def _describe_snapshot_reply(message: InstallSnapshotReply) -> str:
    verdict = "accepted" if message.accepted else "refused"
    return f"snapshot={message.index} chunk={message.chunk_offset} {verdict} want={message.offset}"


def _recovering_suffix(disk: int) -> str:
    return " recovering" if disk > 0 else ""


_DETAILS: Final[dict[type[Message], Callable[[Any], str]]] = {
    RequestVote: _describe_request_vote,
    RequestVoteReply: _describe_vote_reply,
    PreVote: _describe_log_end,
    PreVoteReply: _describe_pre_vote_reply,
    AppendEntries: _describe_append,
    AppendEntriesReply: _describe_append_reply,
    Heartbeat: _describe_heartbeat,
    HeartbeatReply: _describe_heartbeat_reply,
    InstallSnapshot: _describe_install_snapshot,
    InstallSnapshotReply: _describe_snapshot_reply,
    TimeoutNow: lambda _: "",
    TransferLeadership: lambda message: f"to={message.to}",
    Propose: lambda message: f"count={len(message.proposals)}",
    ReadIndex: lambda message: f"request={message.request}{_recovering_suffix(message.recovering)}",
    ReadIndexReply: lambda message: f"request={message.request} index={message.index}",
}
