"""The messages between members, in the paper's words; one class per message.

Every message carries the sender's ``term`` first. The sender itself is not in the
message: the transport knows it, and `Raft.step` takes it as an argument.

Indexes are 1-based; index 0 with term 0 is the position before the first entry.
"""

from typing import TypeAlias

from kactors.raft.configuration import ConfChange, Configuration
from kactors.wire import message

#: Approximate size of an entry on the wire beyond its data; used by byte limits.
ENTRY_OVERHEAD_BYTES = 16


@message("raft.entry")
class Entry:
    """One entry of the log.

    It contains a command (``data``), a configuration change (``change``), or neither: a leader
    begins its term with such an empty entry.
    """

    index: int
    term: int
    data: bytes = b""
    change: ConfChange | None = None


def entry_bytes(entry: Entry) -> int:
    """Return the size of ``entry`` as counted against the limits in bytes."""
    return len(entry.data) + ENTRY_OVERHEAD_BYTES


@message("raft.snapshot_metadata")
class SnapshotMetadata:
    """The last index and term that a snapshot covers, and the configuration there.

    Two snapshots with equal metadata must consist of the same bytes, because an interrupted
    transfer may continue from another sender. The driver computes ``checksum`` to ensure that.
    """

    index: int
    term: int
    configuration: Configuration
    size_bytes: int = 0
    checksum: int = 0


@message("raft.request_vote")
class RequestVote:
    """A candidate's request for a vote in ``term`` (paper, section 5.2).

    All four messages of an election carry a position that their sender knows to be committed. So a
    voter without the latest configuration learns it (`election.learn_commit`).

    Attributes:
        commit_index, commit_term: an entry that is committed.
        transfer: the leader itself asked for this election, so members do not protect it
            (thesis, section 4.2.3).
    """

    term: int
    last_log_index: int
    last_log_term: int
    commit_index: int
    commit_term: int
    transfer: bool = False


@message("raft.request_vote_reply")
class RequestVoteReply:
    """A vote, granted or not."""

    term: int
    granted: bool
    commit_index: int
    commit_term: int


@message("raft.pre_vote")
class PreVote:
    """A request for a non-binding vote in the term that the sender would begin (thesis, 9.6).

    It changes no member's term.
    """

    term: int
    last_log_index: int
    last_log_term: int
    commit_index: int
    commit_term: int


@message("raft.pre_vote_reply")
class PreVoteReply:
    """The non-binding reply to a `PreVote` for ``campaign_term``."""

    term: int
    campaign_term: int
    granted: bool
    commit_index: int
    commit_term: int


@message("raft.append_entries")
class AppendEntries:
    """Log entries from the leader, to be placed after ``prev_log_index`` (paper, section 5.3)."""

    term: int
    prev_log_index: int
    prev_log_term: int
    entries: tuple[Entry, ...]
    leader_commit: int


@message("raft.append_entries_reply")
class AppendEntriesReply:
    """The result of an `AppendEntries`, or of an installed snapshot.

    Attributes:
        index: if ``success``, the log equals the leader's up to here, durably; else the
            ``prev_log_index`` that did not fit.
        hint_index: if not ``success``, where the logs may meet: the largest index whose
            term, ``hint_term``, is not above the one asked for; ``hint_term`` 0 is unknown.
        disk: identifies the disk that the member refers to, see `kactors.raft.recovery`:
            positive while the member is in no quorum, 0 for a disk with which the cluster began.
    """

    term: int
    success: bool
    index: int
    hint_index: int = 0
    hint_term: int = 0
    disk: int = 0


@message("raft.heartbeat")
class Heartbeat:
    """The leader's heartbeat; each broadcast in a term has another ``round``."""

    term: int
    commit_index: int
    round: int


@message("raft.heartbeat_reply")
class HeartbeatReply:
    """The confirmation that the sender still followed ``term`` when it received that round."""

    term: int
    round: int
    disk: int = 0


@message("raft.install_snapshot")
class InstallSnapshot:
    """One chunk of a snapshot (paper, section 7; thesis, section 5.3)."""

    term: int
    snapshot: SnapshotMetadata
    offset: int
    data: bytes
    done: bool


@message("raft.install_snapshot_reply")
class InstallSnapshotReply:
    """The progress of a snapshot's receiver.

    Attributes:
        chunk_offset: the offset of the chunk that this answers.
        offset: the offset of the next chunk to send; all bytes before it were received.
        accepted: whether the chunk was the expected one.
        disk: as in `AppendEntriesReply`.
    """

    term: int
    index: int
    chunk_offset: int
    offset: int
    accepted: bool
    disk: int = 0


@message("raft.timeout_now")
class TimeoutNow:
    """The leader's request to an up-to-date member to campaign at once (thesis, section 3.10)."""

    term: int


@message("raft.transfer_leadership")
class TransferLeadership:
    """A request to transfer leadership to ``to``, forwarded to the leader."""

    term: int
    to: int


@message("raft.propose")
class Propose:
    """Proposals forwarded to the leader, which silently drops those that it cannot accept."""

    term: int
    proposals: tuple[bytes, ...]


@message("raft.read_index")
class ReadIndex:
    """A member's request to the leader for a read index (thesis, section 6.4).

    ``request`` is never used twice, not even by another incarnation of the requester.

    Attributes:
        recovering: the requester has lost its disk, see `kactors.raft.recovery`.
        disk: then, the number of its present disk.
    """

    term: int
    request: int
    recovering: bool = False
    disk: int = 0


@message("raft.read_index_reply")
class ReadIndexReply:
    """The read index: the requester may answer the read after it has applied ``index``."""

    term: int
    request: int
    index: int


Message: TypeAlias = (
    RequestVote
    | RequestVoteReply
    | PreVote
    | PreVoteReply
    | AppendEntries
    | AppendEntriesReply
    | Heartbeat
    | HeartbeatReply
    | InstallSnapshot
    | InstallSnapshotReply
    | TimeoutNow
    | TransferLeadership
    | Propose
    | ReadIndex
    | ReadIndexReply
)
