"""The meanings of Raft's messages, in which the rules of single steps are written.

An adapter's ``meaning(message)`` translates each of its own messages to one of these. ``term`` is
the sender's term, except in a request for a pre-vote, where it is the term that the sender would
begin. ``recovering`` marks a member that has lost its disk and counts for no quorum yet.
"""

from typing import TypeAlias

import attrs


@attrs.define
class VoteRequest:
    """A request for a vote or a pre-vote; it is ``forced`` if the leader asked for the election."""

    term: int
    last_index: int
    last_term: int
    pre_vote: bool = False
    forced: bool = False


@attrs.define
class VoteReply:
    """The answer to a candidate; ``pre_vote_for`` is the term of a pre-vote, and 0 for a vote."""

    term: int
    granted: bool
    pre_vote_for: int = 0


@attrs.define
class Append:
    """A number of entries that follow ``prev_index``, with ``size_bytes`` of commands in all."""

    term: int
    prev_index: int
    prev_term: int
    entries: int
    commit_index: int
    size_bytes: int = 0


@attrs.define
class AppendReply:
    """The answer to entries or to a whole snapshot; on success, the logs match up to ``index``."""

    term: int
    success: bool
    index: int
    recovering: bool = False


@attrs.define
class Heartbeat:
    """A heartbeat that is not an append; each broadcast of a term has a higher ``round``."""

    term: int
    commit_index: int
    round: int = 0


@attrs.define
class HeartbeatReply:
    """The answer to the heartbeat of a round."""

    term: int
    round: int = 0
    recovering: bool = False


@attrs.define
class SnapshotPart:
    """A part of the snapshot at ``index``, or all of it."""

    term: int
    index: int


@attrs.define
class SnapshotReply:
    """The answer to a part of a snapshot."""

    term: int
    recovering: bool = False


@attrs.define
class TimeoutNow:
    """The leader's request to campaign at once."""

    term: int


@attrs.define
class TransferRequest:
    """A follower's request to transfer leadership to the member ``to``."""

    term: int
    to: int


@attrs.define
class ReadRequest:
    """A follower's request for a read index, under a number of its choice."""

    term: int
    request: int
    recovering: bool = False


@attrs.define
class ReadReply:
    """The read index for a follower's request."""

    term: int
    request: int
    index: int


@attrs.define
class Proposal:
    """Commands that a follower passes on to the leader."""

    term: int
    size_bytes: int = 0


@attrs.define
class Other:
    """Any other message; ``term`` is 0 if it has none."""

    term: int = 0


Meaning: TypeAlias = (
    VoteRequest
    | VoteReply
    | Append
    | AppendReply
    | Heartbeat
    | HeartbeatReply
    | SnapshotPart
    | SnapshotReply
    | TimeoutNow
    | TransferRequest
    | ReadRequest
    | ReadReply
    | Proposal
    | Other
)
