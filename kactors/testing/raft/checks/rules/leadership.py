"""The rules of a leader: commits, check-quorum, proposals, transfers and changes of the members.

Source: paper, Figure 2 and section 5.4.2; thesis, sections 3.10, 4.1, 4.2 and 6.2.
"""

from collections import deque

from kactors.checking.raft_view import LogView, MemberView, members_text
from kactors.testing.raft.adapters import meanings
from kactors.testing.raft.adapters.meanings import Meaning
from kactors.testing.raft.adapters.protocol import Change
from kactors.testing.raft.adapters.traits import Trait
from kactors.testing.raft.checks.configurations import (
    CONFIGURATION,
    after_change,
    agreed,
    describe_members,
    has_quorum,
    is_voter,
    members_of,
)
from kactors.testing.raft.checks.rules.reads import ReadRules
from kactors.testing.raft.checks.rules.replication import Peer
from kactors.testing.raft.checks.rules.rulebook import Rule, Rulebook


class LeaderRules:
    """One leader, from its election until it steps down.

    Args:
        before, view: the member's state before and after its election.

    Attributes:
        peers: the other members of its configuration.
        reads: the rules of its reads.
    """

    def __init__(
        self, book: Rulebook, member: int, log: LogView, before: MemberView, view: MemberView
    ) -> None:
        self._book = book
        self._member = member
        self._log = log
        self._view = view
        self._timeout = book.knobs.election_ticks
        self._opening_index = before.last_index + 1
        self._ticks = self._durable_index = self._change_index = self._changed_at = 0
        self._drained_index = view.last_index
        self._has_ticked = self._has_sent_round = False
        self._has_news = True
        #: ``(last index, bytes)`` of each accepted batch of commands that is not committed.
        self._uncommitted: deque[tuple[int, int]] = deque()
        self._uncommitted_bytes = 0
        self._heir: int | None = None
        self._transfer_from = 0
        self._is_heir_asked = False
        self.peers: dict[int, Peer] = {}
        self.reads = ReadRules(book, member, self.peers, self._opening_index)
        self._track_members(view)

    def _report(self, rule: Rule, text: str) -> None:
        self._book.report(rule, self._member, f", leader of term {self._view.term}, {text}")

    def _track_members(self, view: MemberView) -> None:
        self._changed_at = self._ticks
        members = sorted({*view.voters, *view.outgoing, *view.learners} - {self._member})
        for member in [member for member in self.peers if member not in members]:
            del self.peers[member]
        for member in members:
            if member not in self.peers:
                self.peers[member] = Peer(self._book, self._member, member, view.term, self._ticks)
        if self._heir is not None and not is_voter(view, self._heir):
            self._heir = None

    # Events

    def ticked(self) -> None:
        """Count a tick."""
        self._ticks += 1
        self._has_ticked = True
        if self._heir is not None and self._ticks - self._transfer_from >= self._timeout:
            self._heir, self._has_news = None, True

    def received(self, sender: int, message: Meaning, view: MemberView, own_reads: int) -> None:
        """Record a message of the leader's term.

        Args:
            view: the state after the message.
            own_reads: the number of reads of its own clients that wait.
        """
        book, peer = self._book, self.peers.get(sender)
        if peer is not None and type(message) is meanings.HeartbeatReply:
            peer.replied(self._ticks, recovering=message.recovering)
            peer.replied_to_heartbeat(message.round, recovering=message.recovering)
            if peer.acknowledged < view.last_index:
                self._has_news = True
        elif peer is not None and type(message) is meanings.AppendReply:
            peer.replied(self._ticks, recovering=message.recovering)
            peer.replied_to_append(message)
            self._has_news = True
        elif peer is not None and type(message) is meanings.SnapshotReply:
            peer.replied(self._ticks, recovering=message.recovering)
        elif type(message) is meanings.ReadRequest:
            has_room = own_reads + self.reads.forwarded < book.knobs.pending_reads
            self.reads.forwarded += 1
            must_answer = has_room and not message.recovering and Trait.READ_INDEX in book.traits
            self.reads.requested((sender, message.request), must_answer=must_answer)
            if peer is not None and message.recovering:
                peer.replied(self._ticks, recovering=True)
        elif type(message) is meanings.TransferRequest:
            self.transfer_requested(message.to, accepted=is_voter(view, message.to))
        elif type(message) is meanings.Proposal and message.size_bytes:
            self.proposed(message.size_bytes, accepted=view.last_index > self._view.last_index)

    def advanced(self, view: MemberView) -> None:
        """Check a new state of the leader, in the same term."""
        before, self._view, self._has_news = self._view, view, True
        if view.last_index > before.last_index:
            self._note_entries(before.last_index + 1, view.last_index)
        if view.commit_index > before.commit_index:
            self._check_commit(before, view)
            while self._uncommitted and self._uncommitted[0][0] <= view.commit_index:
                self._uncommitted_bytes -= self._uncommitted.popleft()[1]
        if view[CONFIGURATION] != before[CONFIGURATION]:
            self.reads.note_confirmed(before)
            self._track_members(view)
            if not is_voter(view, self._member):
                self._report(Rule.VOTERS_LEAD, "did not step down when its removal was committed")
        if view.last_index > before.last_index and self._heir is not None:
            self._report(
                Rule.TRANSFERS, f"appended an entry during the transfer to member {self._heir}"
            )

    def _note_entries(self, first: int, last: int) -> None:
        history, size_bytes = self._book.history, 0
        for index in range(first, last + 1):
            _, payload = self._log.entry(index) or (0, b"")
            if isinstance(payload, bytes):
                size_bytes += len(payload)
            if history is not None and history.change_in(payload) is not None:
                if self._change_index > self._view.commit_index:
                    text = f"appended a change while that in entry {self._change_index} was pending"
                    self._report(Rule.ONE_CHANGE, text)
                self._change_index = index
        if size_bytes:
            self._uncommitted.append((last, size_bytes))
            self._uncommitted_bytes += size_bytes

    def _check_commit(self, before: MemberView, view: MemberView) -> None:
        def index_of(voter: int) -> int:
            peer = self.peers.get(voter)
            if peer is None:
                return view.last_index if voter == self._member else 0
            return peer.acknowledged if peer.may_count else 0

        index = view.commit_index
        if index < self._opening_index:
            text = f"committed entry {index} of an earlier term by counting its copies"
            self._report(Rule.COMMITS_BY_QUORUM, text)
        # The entry itself may have brought the present configuration.
        elif index > agreed(before, index_of) and index > agreed(view, index_of):
            text = f"committed entry {index}, which no quorum had acknowledged"
            self._report(Rule.COMMITS_BY_QUORUM, text)

    def stepped_down(self, view: MemberView) -> None:
        """Check that the leader has a reason to step down without a newer term."""
        if not is_voter(view, self._member):
            return
        active = [self._member] + [
            member
            for member, peer in self.peers.items()
            if peer.is_reliable and self._ticks - peer.heard_at < self._timeout
        ]
        if not self._book.check_quorum:
            self._report(Rule.STAYS, "stepped down, although check-quorum is off or not declared")
        elif has_quorum(view, active):
            self._report(
                Rule.STAYS,
                f"stepped down, although {members_text(sorted(active))}, a quorum, had answered or "
                "joined within an election timeout",
            )

    # Requests

    def proposed(self, size_bytes: int, *, accepted: bool) -> None:
        """Check the decision about commands, before their entries are looked at."""
        limit, held = self._book.knobs.uncommitted_bytes, self._uncommitted_bytes
        if self._heir is not None:
            if accepted:
                text = f"accepted a command during the transfer to member {self._heir}"
                self._report(Rule.TRANSFERS, text)
        elif accepted:
            # The oldest batch may be committed in part.
            held -= self._uncommitted[0][1] if held else 0
            if size_bytes and held and held + size_bytes > limit:
                text = f"accepted a command with {held} bytes uncommitted; the limit is {limit}"
                self._report(Rule.LIMITS, text)
        elif not size_bytes or not held or held + size_bytes <= limit:
            self._report(
                Rule.ACCEPTS,
                f"refused a command of {size_bytes} bytes, although no transfer was under way and "
                f"only {held} of {limit} bytes were uncommitted",
            )

    def transfer_requested(self, to: int, *, accepted: bool) -> None:
        """Check the decision about a transfer; one to the leader itself ends the present one."""
        self._has_news = True
        if to == self._member:
            self._heir = None
        elif accepted != is_voter(self._view, to):
            kind = "which is not a voter" if accepted else "a voter"
            verb = "accepted" if accepted else "refused"
            self._report(Rule.TRANSFERS, f"{verb} a transfer to member {to}, {kind}")
        elif accepted and to != self._heir:
            self._heir, self._transfer_from, self._is_heir_asked = to, self._ticks, False

    def change_requested(self, change: Change, *, accepted: bool) -> None:
        """Check the decision about a change of the members, before its entry is looked at."""
        history, view = self._book.history, self._view
        needed, is_valid = 1, False
        if history is not None:
            needed = max(1, history.changed_at(view.commit_index))
            target = after_change(history.at(view.commit_index), change)
            is_free = view.commit_index >= max(self._opening_index, self._change_index)
            is_valid = target is not None and is_free
            if accepted and not is_valid:
                reason = "before its last change and an entry of its term were committed"
                reason = reason if target else f"with {describe_members(members_of(view))}"
                self._report(Rule.ONE_CHANGE, f"accepted {change} {reason}")
        for voter in change.voters:
            if is_voter(view, voter):
                continue
            peer = self.peers.get(voter)
            acknowledged = peer.acknowledged if peer is not None and peer.may_count else 0
            if accepted and (peer is None or acknowledged < needed):
                text = f"promoted member {voter}, which had not acknowledged entry {needed}"
                self._report(Rule.PROMOTES, text)
            if peer is None or not peer.is_reliable or peer.counted < view.commit_index:
                is_valid = False
        if not accepted and is_valid and self._heir is None:
            text = f"refused {change}, although it is valid and no change or transfer was under way"
            self._report(Rule.ACCEPTS, text)

    # Outputs

    def sent(self, to: int, message: Meaning) -> None:
        """Check a message of the leader's term in its output."""
        peer = self.peers.get(to)
        if type(message) is meanings.ReadReply:
            self.reads.forwarded -= 1
            self.answered((to, message.request), message.index)
        elif peer is None:
            return
        elif type(message) is meanings.Heartbeat:
            peer.sent_at, self._has_sent_round = self._ticks, True
            peer.told(message.commit_index)
            self.reads.sent_round(message.round, self._ticks)
        elif type(message) is meanings.Append:
            peer.sent_at = self._ticks
            peer.sent_append(message)
        elif type(message) is meanings.SnapshotPart:
            peer.sent_at = self._ticks
            peer.sent_snapshot(message)
        elif type(message) is meanings.TimeoutNow:
            self.reads.has_lease = False
            self._is_heir_asked = self._is_heir_asked or to == self._heir
            if peer.acknowledged < self._drained_index:
                self._report(
                    Rule.TRANSFERS,
                    f"asked member {to} to campaign, which had acknowledged only entry "
                    f"{peer.acknowledged} of {self._drained_index}",
                )

    def answered(self, read: object, index: int) -> None:
        """Check the answer to a read."""
        self.reads.answered(read, index, self._view, self._ticks)

    def drained(self, *, is_written: bool) -> None:
        """Check that the outputs so far have all that was due."""
        view = self._view
        if is_written and self._durable_index != view.last_index:
            self._durable_index, self._has_news = view.last_index, True
        if self._has_ticked:
            self._has_ticked = False
            self._check_contacts(view)
        self.reads.drained(view, has_sent_round=self._has_sent_round)
        self._has_sent_round = False
        if not self._has_news:
            return
        self._has_news, self._drained_index = False, view.last_index
        for peer in self.peers.values():
            peer.drained(view, self._ticks)
        if view.commit_index < view.last_index:
            self._check_commit_is_made(view)
        if self._heir is not None:
            heir = self.peers[self._heir]
            if heir.is_reliable and heir.counted == view.last_index and not self._is_heir_asked:
                text = f"did not ask member {self._heir} to campaign when it had caught up"
                self._report(Rule.TRANSFERS, text)
        elif view.outgoing and self._book.history is not None:
            is_free = view.commit_index >= max(self._opening_index, self._change_index)
            if is_free and self._book.history.at(view.commit_index).auto_leave:
                self._report(Rule.LEAVES_JOINT, "did not propose to leave the joint configuration")

    def _check_contacts(self, view: MemberView) -> None:
        ticks, interval = self._ticks, self._book.knobs.heartbeat_ticks
        for member, peer in self.peers.items():
            if ticks - peer.sent_at >= interval:
                text = f"sent nothing to member {member} for {ticks - peer.sent_at} ticks"
                self._report(Rule.HEARTBEATS, f"{text}; heartbeats are due every {interval}")
        # If a change takes its quorum away, a leader notices that only at its next check.
        if ticks - self._changed_at > self._timeout and self._book.check_quorum:
            active = [self._member] + [
                member
                for member, peer in self.peers.items()
                if ticks - peer.seen_at <= 2 * self._timeout
            ]
            if not has_quorum(view, active):
                self._report(
                    Rule.STEPS_DOWN,
                    f"still leads, although only {members_text(sorted(active))} took part in the "
                    f"last two election timeouts; it has {describe_members(members_of(view))}",
                )

    def _check_commit_is_made(self, view: MemberView) -> None:
        def index_of(voter: int) -> int:
            peer = self.peers.get(voter)
            if peer is None:
                return self._durable_index
            return peer.counted if peer.is_reliable else 0

        index = agreed(view, index_of)
        if index > view.commit_index and index >= self._opening_index:
            self._report(
                Rule.COMMITS,
                f"did not commit entry {index}, which a quorum has stored and acknowledged; it has "
                f"{describe_members(members_of(view))}",
            )
