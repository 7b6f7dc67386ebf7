"""Replication progress: how far the leader knows one member's log to match its own.

A member is in one of three states:

* *probe*: the match index is unknown; one message per heartbeat interval.
* *replicate*: the logs met; messages are pipelined, bounded by `Inflights`.
* *snapshot*: the entries it needs are compacted; nothing but chunks is sent.

Source: the idea and the states are etcd/raft's ``tracker`` package.
"""

from collections import deque
from enum import Enum
from typing import Final

from kactors.raft.messages import SnapshotMetadata

#: Ticks with an answered heartbeat that a member may take for a piece of a snapshot.
PATIENCE_MAX: Final = 32


class ProgressState(Enum):
    """The mode in which the leader replicates to the member."""

    PROBE = "probe"
    REPLICATE = "replicate"
    SNAPSHOT = "snapshot"


class Inflights:
    """The window of appends that were sent and not acknowledged yet.

    Attributes:
        bytes: the total size of the unacknowledged appends.
    """

    __slots__ = ("_window", "bytes", "bytes_max", "count_max")

    def __init__(self, *, count_max: int, bytes_max: int) -> None:
        self.count_max = count_max
        self.bytes_max = bytes_max
        self.bytes = 0
        #: (last index of a message, its bytes), in ascending order.
        self._window: deque[tuple[int, int]] = deque()

    def __len__(self) -> int:
        return len(self._window)

    @property
    def full(self) -> bool:
        """True if no further append may be sent before an acknowledgement."""
        return len(self._window) >= self.count_max or self.bytes >= self.bytes_max

    def add(self, last_index: int, size_bytes: int) -> None:
        """Record an append whose last entry is ``last_index``."""
        self._window.append((last_index, size_bytes))
        self.bytes += size_bytes

    def free_to(self, index: int) -> None:
        """Remove the appends that an acknowledgement of ``index`` covers."""
        window = self._window
        while window:
            last_index, size_bytes = window[0]
            if last_index > index:
                break
            window.popleft()
            self.bytes -= size_bytes

    def clear(self) -> None:
        """Remove all appends, when they will be sent again or are no longer needed."""
        self._window.clear()
        self.bytes = 0


class SnapshotTransfer:
    """The leader's state of a snapshot transfer to one member.

    Attributes:
        acked: the number of bytes that the member has acknowledged.
        next_offset: the chunk to ask the driver for next; chunks in
            ``[acked, next_offset)`` are on their way.
        stalled_at: the value of ``acked`` at the previous nudge.
        patience: how many nudges without progress count as loss. It grows with each loss and
            shrinks with progress, so that a slow member is not sent everything twice.
        stalled_for: the number of nudges without progress.
    """

    __slots__ = ("acked", "next_offset", "patience", "snapshot", "stalled_at", "stalled_for")

    def __init__(self, snapshot: SnapshotMetadata) -> None:
        self.snapshot = snapshot
        self.acked = 0
        self.next_offset = 0
        self.stalled_at = -1
        self.stalled_for = 0
        self.patience = 1

    def nudge(self) -> None:
        """Restart from the last acknowledged byte if there was no progress for too long."""
        if self.stalled_at != self.acked:
            self.stalled_at, self.stalled_for = self.acked, 0
            self.patience = max(1, self.patience - 1)
            return
        self.stalled_for += 1
        if self.stalled_for >= self.patience:
            self.patience = min(2 * self.patience, PATIENCE_MAX)
            self.rewind(self.acked)
            self.stalled_at = self.acked

    def rewind(self, offset: int) -> None:
        """Continue the transfer from ``offset``."""
        self.acked = offset
        self.next_offset = offset
        self.stalled_at = -1
        self.stalled_for = 0


class Progress:
    """The leader's record of one member's replication.

    Attributes:
        match_index: the logs are known to be equal up to here.
        next_index: the next entry to send. Invariant: ``match_index < next_index``.
        state: whether the leader probes, replicates or sends a snapshot.
        paused: no further append is sent until the member answers, except new entries.
        sent_commit: the highest commit index that is on its way, capped at what the
            member may have: ``sent_commit < next_index``.
        active_tick: the leader's tick at the member's last message.
        nudged_tick: the tick at which a snapshot transfer to it was last checked for progress.
        acked_round: the last heartbeat round it answered.
        disk: the disk that the member has announced; None before its first message.
        disk_round: the last heartbeat round that was open when the member announced it: only a
            reply to a later one can come from a later disk.
        inflights: the unacknowledged appends in state *replicate*.
        transfer: the snapshot transfer in state *snapshot*.
    """

    __slots__ = (
        "acked_round",
        "active_tick",
        "disk",
        "disk_round",
        "inflights",
        "match_index",
        "next_index",
        "nudged_tick",
        "paused",
        "sent_commit",
        "state",
        "transfer",
    )

    def __init__(self, *, next_index: int, inflights: Inflights, now: int) -> None:
        self.match_index = 0
        self.next_index = next_index
        self.state = ProgressState.PROBE
        self.paused = False
        self.sent_commit = 0
        self.active_tick = now
        self.nudged_tick = -1
        self.acked_round = 0
        self.disk: int | None = None
        self.disk_round = 0
        self.inflights = inflights
        self.transfer: SnapshotTransfer | None = None

    @property
    def recovering(self) -> bool:
        """True if the member has lost its disk and so counts in no quorum."""
        return self.disk is not None and self.disk > 0

    def _enter_state(self, state: ProgressState) -> None:
        self.state = state
        self.paused = False
        self.transfer = None
        self.inflights.clear()

    def become_probe(self, next_index: int | None = None) -> None:
        """Change to state *probe*, from ``next_index`` or the entry after the match index."""
        self._enter_state(ProgressState.PROBE)
        self.next_index = max(next_index or 0, self.match_index + 1)
        self.sent_commit = min(self.sent_commit, self.next_index - 1)

    def become_replicate(self) -> None:
        """Change to state *replicate*, in which entries are sent without waiting for replies."""
        self._enter_state(ProgressState.REPLICATE)
        self.next_index = self.match_index + 1
        self.sent_commit = min(self.sent_commit, self.match_index)

    def become_snapshot(self, snapshot: SnapshotMetadata) -> None:
        """Change to state *snapshot* and begin the transfer of ``snapshot``."""
        self._enter_state(ProgressState.SNAPSHOT)
        self.transfer = SnapshotTransfer(snapshot)

    def restart(self, next_index: int) -> None:
        """Reset the match index, because the member has lost its disk."""
        self.match_index = 0
        self.become_probe(next_index)

    def acknowledge(self, index: int) -> bool:
        """Record that the member's log matches up to ``index``; return False for an old reply."""
        if index <= self.match_index:
            return False
        self.match_index = index
        self.next_index = max(self.next_index, index + 1)
        return True

    def back_off(self, rejected: int, hint: int) -> bool:
        """Lower the next index after a rejected append; return False for an old reply.

        Args:
            rejected: the ``prev_log_index`` that was refused.
            hint: the largest index at which the logs may meet.
        """
        # Messages are reordered and repeated: a rejection at or below the match index is older than
        # an acknowledgement that the leader has.
        if self.state is ProgressState.REPLICATE:
            if rejected <= self.match_index:
                return False
            self.become_probe()
            return True
        # A prober has one guess on its way: an answer to another one is old.
        if rejected != self.next_index - 1:
            return False
        self.next_index = max(min(rejected, hint + 1), self.match_index + 1)
        self.sent_commit = min(self.sent_commit, self.next_index - 1)
        self.paused = False
        return True

    def note_sent(self, count: int, size_bytes: int, commit_index: int) -> None:
        """Record that an append with ``count`` entries was sent."""
        if count and self.state is ProgressState.REPLICATE:
            self.next_index += count
            self.inflights.add(self.next_index - 1, size_bytes)
        self.paused = True
        self.note_commit_sent(commit_index)

    def note_commit_sent(self, commit_index: int) -> None:
        """Record the commit index that was sent to the member."""
        self.sent_commit = min(max(self.sent_commit, commit_index), self.next_index - 1)

    def may_send_entries(self, last_index: int) -> bool:
        """Return whether there are entries to send and flow control permits it."""
        return self.next_index <= last_index and (
            self.state is ProgressState.PROBE or not self.inflights.full
        )

    def should_send(self, last_index: int, commit_index: int) -> bool:
        """Return whether to send an append now, with or without entries.

        An empty append carries a newer commit index, or probes a silent member: only a reply to it
        reveals that all earlier appends were lost.
        """
        if self.state is ProgressState.REPLICATE:
            if self.sent_commit < commit_index and self.sent_commit < self.next_index - 1:
                return True
            if self.match_index >= last_index:
                return False
            return not self.paused or (self.next_index <= last_index and not self.inflights.full)
        return self.state is ProgressState.PROBE and not self.paused

    def __str__(self) -> str:
        text = f"{self.state.value} match={self.match_index} next={self.next_index}"
        if self.recovering:
            text += " recovering"
        if self.paused and self.state is ProgressState.PROBE:
            text += " paused"
        if self.inflights:
            text += f" inflight={len(self.inflights)}"
        if self.inflights.full:
            text += " full"
        if self.transfer is not None:
            text += f" snapshot={self.transfer.snapshot.index} acked={self.transfer.acked}"
        return text
