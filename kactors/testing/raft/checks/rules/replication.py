"""The rules of a leader towards one member: what it must send, and what it must not.

Source: paper, Figure 2 and section 5.3; thesis, section 10.2; the limits of etcd/raft.
"""

from collections import deque
from typing import Final

from kactors.checking.raft_view import MemberView
from kactors.testing.raft.adapters.meanings import Append, AppendReply, SnapshotPart
from kactors.testing.raft.checks.rules.rulebook import Rule, Rulebook

#: Heartbeats that a member may answer before it is sent what it lacks. A leader may wait much
#: longer for a part of a snapshot, which is expensive to repeat.
_RETRY_AFTER: Final = 3
_RETRY_SNAPSHOT_AFTER: Final = 40
#: The tick of something that never happened.
NEVER: Final = -(1 << 30)


class Peer:
    """What a leader has sent to one member, and has heard from it.

    Attributes:
        acknowledged, round: the highest index and heartbeat round that the member has confirmed.
        may_count: whether the leader may count these for a quorum.
        counted, counted_round: the index and the round that the leader must count.
        heard_at: the tick of the last reply that the leader must count.
        is_flowing: whether its last reply to an append says that the logs match.
        seen_at, sent_at: the ticks of the last message from and to the member.
    """

    def __init__(self, book: Rulebook, leader: int, member: int, term: int, tick: int) -> None:
        self._book = book
        self._leader, self._member, self._term = leader, member, term
        self.acknowledged = self.round = self.counted = self.counted_round = 0
        self.may_count = self.is_flowing = False
        self.heard_at = self.seen_at = self.sent_at = tick
        #: `acknowledged` at the previous output: a message may be older than a later reply.
        self._known = 0
        self._sent_to = self._told_commit = 0
        #: Whether the member has acknowledged all that it was sent.
        self._is_waiting = False
        self._retry_after, self._idle_at = _RETRY_AFTER, NEVER
        self._unanswered = self._idle_heartbeats = self._probes = self._probed = 0
        self._has_heartbeat_reply = self._is_probe_open = self._is_probe_rejected = False
        #: ``(last index, bytes)`` of consecutive appends that are not acknowledged.
        self._window: deque[tuple[int, int]] = deque()

    @property
    def is_reliable(self) -> bool:
        """False if the member has lost a disk in this term, so that any reply may be obsolete."""
        return self._book.wiped_in.get(self._member, 0) < self._term

    def _report(self, rule: Rule, text: str) -> None:
        if self.is_reliable:
            self._book.report(rule, self._leader, f", leader of term {self._term}, {text}")

    # Replies

    def replied(self, tick: int, *, recovering: bool) -> None:
        """Record any reply."""
        self.seen_at, self._unanswered = tick, 0
        if recovering:
            self.heard_at, self.counted, self.counted_round = NEVER, 0, 0
        else:
            self.heard_at, self.may_count = tick, True

    def replied_to_append(self, reply: AppendReply) -> None:
        """Record an acknowledgement or a rejection."""
        if not reply.success:
            self._is_waiting = self.is_flowing = False
            if self._is_probe_open and reply.index == self._probed > self.acknowledged:
                self._is_probe_open, self._is_probe_rejected = False, True
            return
        if reply.index > self.acknowledged:
            self.acknowledged = reply.index
            self.counted = 0 if reply.recovering else reply.index
        self._probes, self._is_probe_open, self._is_probe_rejected = 0, False, False
        self.is_flowing = self.is_flowing or reply.index == self.acknowledged
        if reply.index == self.acknowledged >= self._sent_to:
            self._is_waiting = True
        while self._window and self._window[0][0] <= reply.index:
            self._window.popleft()

    def replied_to_heartbeat(self, number: int, *, recovering: bool) -> None:
        """Record the reply to the heartbeat of a round."""
        self._has_heartbeat_reply = True
        if number > self.round:
            self.round = number
            self.counted_round = 0 if recovering else number

    def reported_unreachable(self) -> None:
        """Record the driver's hint, after which the leader may probe."""
        self._is_waiting, self.is_flowing, self._unanswered = False, False, 0

    # Messages of the leader

    def told(self, commit_index: int) -> None:
        """Record the commit index in a message."""
        self._told_commit = max(self._told_commit, commit_index)

    def sent_append(self, append: Append) -> None:
        """Check an append."""
        end = append.prev_index + append.entries
        self.told(min(append.commit_index, end))
        self._sent_to = end
        self._is_waiting, self._idle_heartbeats, self._retry_after = False, 0, _RETRY_AFTER
        self._probes += append.prev_index < self._probed
        self._probed, self._is_probe_open, self._is_probe_rejected = append.prev_index, True, False
        if append.prev_index < self._known:
            self._report(
                Rule.NO_WASTE,
                f"went back to entry {append.prev_index + 1} for member {self._member}, which had "
                f"acknowledged entry {self._known}",
            )
        elif self._probes > self._term + 4 and not self._known:
            self._report(
                Rule.NO_WASTE,
                f"went back {self._probes} times in search of the end of member {self._member}'s "
                "log, which is more than once for each term",
            )
        if append.entries:
            self._check_limits(append)

    def _check_limits(self, append: Append) -> None:
        knobs, window = self._book.knobs, self._window
        if append.entries > knobs.append_entries or (
            append.entries > 1 and append.size_bytes > knobs.append_bytes
        ):
            self._report(
                Rule.LIMITS,
                f"sent {append.entries} entries with {append.size_bytes} bytes in one message; the "
                f"limits are {knobs.append_entries} and {knobs.append_bytes}",
            )
        if window and window[-1][0] != append.prev_index:
            window.clear()
        self._unanswered += 1
        # The first one may have been a probe, which is outside of the window.
        messages = max(len(window), self._unanswered - 1)
        size_bytes = sum([size for _, size in window]) - window[0][1] if window else 0
        if messages > knobs.inflight or size_bytes >= knobs.inflight_bytes:
            self._report(
                Rule.LIMITS,
                f"sent more entries to member {self._member} while {messages} appends were "
                f"unanswered; the window is {knobs.inflight} appends or {knobs.inflight_bytes} "
                "bytes",
            )
        window.append((append.prev_index + append.entries, append.size_bytes))

    def sent_snapshot(self, part: SnapshotPart) -> None:
        """Check a part of a snapshot."""
        silence = self.sent_at - self.seen_at
        is_first = self._retry_after != _RETRY_SNAPSHOT_AFTER
        if is_first and silence > 2 * self._book.knobs.election_ticks:
            text = f"began to send a snapshot to member {self._member}, silent for {silence} ticks"
            self._report(Rule.NO_WASTE, text)
        self.is_flowing = self._is_probe_open = self._is_probe_rejected = False
        self._is_waiting, self._idle_heartbeats = False, 0
        self._retry_after = _RETRY_SNAPSHOT_AFTER
        self._sent_to = part.index
        self._window.clear()
        if self._known >= part.index:
            self._report(
                Rule.NO_WASTE,
                f"sent the snapshot of entry {part.index} to member {self._member}, which had "
                f"acknowledged entry {self._known}",
            )

    def drained(self, view: MemberView, ticks: int) -> None:
        """Check that the outputs up to the leader's tick ``ticks`` have all that was due."""
        known = self._known = self.acknowledged
        if self._retry_after == _RETRY_SNAPSHOT_AFTER and self._idle_at == ticks:
            self._has_heartbeat_reply = False  # reads may cause many heartbeats in one tick
        if self._has_heartbeat_reply:
            self._has_heartbeat_reply, self._idle_at = False, ticks
            self._idle_heartbeats = self._idle_heartbeats + 1 if known < view.last_index else 0
            if self._idle_heartbeats > self._retry_after:
                self._report(
                    Rule.RETRIES,
                    f"sent neither entries nor a snapshot to member {self._member}, which has "
                    f"acknowledged entry {known} of {view.last_index} and has since answered "
                    f"{self._idle_heartbeats} heartbeats",
                )
        # Without the entry before the next one, a leader may have stopped probing. And after a
        # stop the member seems silent, so that it gets no snapshot until it answers again.
        is_heard = ticks - self.seen_at < self._book.knobs.election_ticks
        if self._is_probe_rejected and is_heard and max(known, 1) >= view.first_index - 1:
            text = f"did not try again when member {self._member} had rejected its latest append"
            self._report(Rule.SENDS, text)
        self._is_probe_rejected = False
        if not self._is_waiting or known < view.first_index - 1:
            return
        if known < view.last_index:
            missing = f"entry {known + 1}"
        elif self._told_commit < view.commit_index:
            missing = f"commit index {view.commit_index}"
        else:
            return
        self._report(
            Rule.SENDS,
            f"did not send {missing} to member {self._member}, which had acknowledged all that it "
            "was sent",
        )
