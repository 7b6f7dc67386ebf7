"""The events of one member as the rules see them, with the rules of a follower."""

from collections.abc import Callable
from typing import Any, Final

from kactors.checking.raft_view import LogView, MemberView, Role
from kactors.testing.raft.adapters import meanings
from kactors.testing.raft.adapters.meanings import Meaning
from kactors.testing.raft.adapters.protocol import Change, Output, Storage
from kactors.testing.raft.adapters.traits import Trait
from kactors.testing.raft.checks.configurations import CONFIGURATION, describe_members, members_of
from kactors.testing.raft.checks.rules.disk import DiskRules
from kactors.testing.raft.checks.rules.elections import ElectionRules
from kactors.testing.raft.checks.rules.farewell import Farewell
from kactors.testing.raft.checks.rules.leadership import LeaderRules
from kactors.testing.raft.checks.rules.rulebook import Rule, Rulebook

_FROM_LEADERS: Final = frozenset({meanings.Append, meanings.Heartbeat, meanings.SnapshotPart})
_TO_LEADERS: Final = frozenset(
    {meanings.AppendReply, meanings.HeartbeatReply, meanings.SnapshotReply}
)


class MemberRules:
    """The rules of one member, from its start to its stop.

    Each event comes with the member's view after it. An answer is due when the driver has next
    taken all outputs, which `drained` reports.

    Args:
        on_snapshot: called with the sender, the index and the view after each part of a snapshot.

    Attributes:
        elections, disk: the rules of its elections and of its disk.
        leadership: the rules of its leadership; None unless it leads.
    """

    def __init__(
        self,
        book: Rulebook,
        member: int,
        log: LogView,
        storage: Storage,
        view: MemberView,
        on_snapshot: Callable[[int, int, MemberView], None],
    ) -> None:
        assert book.meaning is not None, "the rules need the meanings of messages"
        self._book = book
        self._meaning = book.meaning
        self._member = member
        self._log = log
        self._storage = storage
        self._view = view
        self._on_snapshot = on_snapshot
        self.elections = ElectionRules(book, member, self._is_installing)
        self.disk = DiskRules(book, member, storage)
        self.leadership: LeaderRules | None = None
        #: The leaders that wait for any answer, for a rejection, or for an acknowledgement.
        self._unanswered: dict[int, Meaning] = {}
        self._to_reject: dict[int, meanings.Append] = {}
        self._to_acknowledge: dict[int, int] = {}
        #: The highest index and heartbeat round that the member has confirmed in its term.
        self._acknowledged = self._round = 0
        self._has_written = True
        #: The reads of its clients that wait, and those that the next output has to give back.
        self._reads: set[Any] = set()
        self._orphans: set[Any] = set()
        self._farewell: Farewell | None = None
        self._check_configuration(view)
        self._check_pending_changes(view)

    def stopped(self) -> None:
        """Record that the member leads no more."""
        if self.leadership is not None:
            self._book.leaders.pop(self._view.term, None)
        self.leadership = None

    def _report(self, rule: Rule, text: str) -> None:
        self._book.report(rule, self._member, text)

    def _is_installing(self) -> bool:
        snapshot = self._storage.snapshot
        return (snapshot[0] if snapshot else 0) < self._view.first_index - 1

    # Events

    def ticked(self, view: MemberView) -> None:
        """Check the step after a tick."""
        self.elections.ticked(self._view)
        if self.leadership is not None:
            self.leadership.ticked()
        if view != self._view:
            self.stepped(view)

    def received(self, sender: int, original: Any, view: MemberView) -> None:
        """Check the step after a message."""
        message, before = self._meaning(original), self._view
        if type(message) is meanings.VoteRequest:
            self.elections.requested(sender, message, before, view)
        elif message.term > view.term:
            if type(message) in _FROM_LEADERS or not self.elections.backs_lease(before):
                text = f"ignored term {message.term} in a message of member {sender}"
                self._report(Rule.TERMS, text)
        elif type(message) is meanings.VoteReply:
            self.elections.answered(sender, message, before, view)
        elif type(message) is meanings.TimeoutNow:
            self.elections.told_to_campaign(message, before, view)
        elif self.leadership is not None and message.term == before.term:
            self.leadership.received(sender, message, view, len(self._reads))
        if view != before:
            self.stepped(view, message)
        if type(message) in _FROM_LEADERS:
            self._check_following(sender, message, before)

    def stepped(
        self, view: MemberView, cause: Meaning | None = None, *, told: bool = False
    ) -> None:
        """Check any step; ``told`` says that the driver has asked for a campaign."""
        before = self._view
        if view == before:
            return
        is_same_role = view.term == before.term and view.role is before.role
        leadership = self.leadership
        if not is_same_role:
            self.stopped()
        self._view = view
        if view.commit_index != before.commit_index or view[CONFIGURATION] != before[CONFIGURATION]:
            self._check_configuration(view)
            if (
                leadership is not None
                and view[CONFIGURATION] != before[CONFIGURATION]
                and view.term == before.term
            ):
                self._farewell = Farewell(self._book, self._member, leadership.peers, before, view)
        if view.term != before.term:
            self._acknowledged = self._round = 0
        elif view.last_index < self._acknowledged:
            self._report(
                Rule.KEEPS_ACKNOWLEDGED,
                f"cut its log back to entry {view.last_index}, after it had acknowledged entry "
                f"{self._acknowledged} in the same term",
            )
        if is_same_role:
            if leadership is not None:
                leadership.advanced(view)
            return
        if leadership is not None and view.term == before.term:
            leadership.stepped_down(view)
        self.elections.changed(before, view, cause, told=told)
        self._orphans |= self._reads
        if view.role is Role.LEADER:
            self._book.leaders[view.term] = self._may_have
            self.leadership = LeaderRules(self._book, self._member, self._log, before, view)

    def _check_configuration(self, view: MemberView) -> None:
        history = self._book.history
        if history is None or not (view.voters or view.commit_index):
            return
        history.extend(self._log, min(view.commit_index, view.last_index))
        expected = history.at(view.commit_index)
        # A view shows only these groups. It need not have sorted them, as `members_of` does.
        groups = expected.voters, expected.outgoing, expected.learners
        if (view.voters, view.outgoing, view.learners) == groups:
            return
        found = members_of(view)
        if (found.voters, found.outgoing, found.learners) != groups:
            self._report(
                Rule.CONFIGURATION,
                f"has {describe_members(found)} at commit index {view.commit_index}, "
                f"but the log up to there gives {describe_members(expected)}",
            )

    def _check_pending_changes(self, view: MemberView) -> None:
        """Check that a restarted member is at most one configuration behind its own log."""
        history = self._book.history
        if history is None:
            return
        changes = [
            index
            for index in range(view.commit_index + 1, view.last_index + 1)
            if (entry := self._log.entry(index)) and history.change_in(entry[1]) is not None
        ]
        if len(changes) > 1:
            self._report(
                Rule.CONFIGURATION,
                f"restarted without the change in entry {changes[-2]}, although the one in entry "
                f"{changes[-1]} proves that it is committed",
            )

    # Following

    def _check_following(self, leader: int, message: Meaning, before: MemberView) -> None:
        view = self._view
        if type(message) is not meanings.SnapshotPart or not self._is_installing():
            self._unanswered[leader] = message
        if message.term != view.term:
            return
        self.elections.heard(leader)
        if view.role is not Role.FOLLOWER:
            self._report(Rule.FOLLOWS, f"did not follow member {leader}, the leader of its term")
        commit_index = 0
        if type(message) is meanings.Heartbeat:
            self._round = max(self._round, message.round)
            may_differ = before.recovering and view.last_term != view.term
            if message.commit_index <= view.last_index and not may_differ:
                commit_index = message.commit_index
        elif type(message) is meanings.Append:
            commit_index = self._note_append(leader, message, before)
        elif type(message) is meanings.SnapshotPart:
            self._on_snapshot(leader, message.index, view)
        if view.commit_index < commit_index:
            text = f"did not commit entry {commit_index} when its leader said that it is committed"
            self._report(Rule.FOLLOWS, text)

    def _note_append(self, leader: int, append: meanings.Append, before: MemberView) -> int:
        """Note the answer that is due, and return the index that the member must commit."""
        end, commit_index = append.prev_index + append.entries, 0
        if append.prev_index < before.commit_index:
            # It may answer with its commit index instead, as etcd does.
            end = min(end, before.commit_index)
        elif append.prev_index == before.commit_index or self._has(
            append.prev_index, append.prev_term
        ):
            commit_index = min(append.commit_index, end)
        else:
            self._to_reject[leader] = append
            return 0
        self._to_acknowledge[leader] = max(end, self._to_acknowledge.get(leader, 0))
        return commit_index

    def _has(self, index: int, term: int) -> bool:
        entry = self._log.entry(index)
        return entry is not None and entry[0] == term

    def _may_have(self, index: int, term: int) -> bool:
        return index < self._view.first_index or self._has(index, term)

    # Requests

    def proposed(self, size_bytes: int, *, accepted: bool) -> None:
        """Check the decision about commands."""
        if self.leadership is not None:
            self.leadership.proposed(size_bytes, accepted=accepted)
        elif not accepted and self._book.knobs.forward and self.elections.hears_leader():
            self._report(Rule.ACCEPTS, "did not forward a command, although it hears its leader")

    def read_requested(self, context: Any, *, accepted: bool) -> None:
        """Check the decision about a read."""
        if Trait.READ_INDEX not in self._book.traits:
            return  # it has not said where and how it confirms reads
        leadership = self.leadership
        waiting = len(self._reads) + (0 if leadership is None else leadership.reads.forwarded)
        if accepted:
            self._reads.add(context)
            if leadership is not None:
                leadership.reads.requested(context)
        elif waiting < self._book.knobs.pending_reads and (
            leadership is not None or self.elections.hears_leader()
        ):
            text = f"refused a read, although it has a leader and only {waiting} reads wait"
            self._report(Rule.ACCEPTS, text)

    def change_requested(self, change: Change, *, accepted: bool) -> None:
        """Check the decision about a change of the members."""
        if self.leadership is not None:
            self.leadership.change_requested(change, accepted=accepted)

    def transfer_requested(self, to: int, *, accepted: bool) -> None:
        """Check the decision about a transfer of leadership."""
        if self.leadership is not None:
            self.leadership.transfer_requested(to, accepted=accepted)

    # Outputs

    def produced(self, output: Output) -> None:
        """Check an output when the driver takes it."""
        for to, message in (*output.messages_now, *output.messages):
            self._sent(to, self._meaning(message))
        for context, index in output.reads:
            self._reads.discard(context)
            if self.leadership is not None:
                self.leadership.answered(context, index)
        self._reads.difference_update(output.reads_dropped)
        if output.sync:
            self._has_written = True
        if len(output.committed) > 1:
            size_bytes = sum([len(command.data) for command in output.committed])
            if size_bytes > (limit := self._book.knobs.applying_bytes):
                text = f"handed out {size_bytes} bytes to apply at once; the limit is {limit}"
                self._report(Rule.LIMITS, text)

    def _sent(self, to: int, message: Meaning) -> None:
        view = self._view
        if self._farewell is not None:
            self._farewell.sent(to, message)
        if type(message) in _TO_LEADERS:
            self._unanswered.pop(to, None)
            self._check_reply(to, message)
        elif type(message) is meanings.VoteRequest:
            self.elections.asked(to, message, view)
        elif type(message) is meanings.VoteReply:
            self.elections.replied(to, message)
        elif type(message) is meanings.ReadRequest:
            key = self._member, message.term, message.request
            if key in self._book.read_requests:
                self._report(
                    Rule.CONFIRMS_READS,
                    f"used number {message.request} for a second request for a read index, so a "
                    "late answer to the first one would confirm it",
                )
            self._book.read_requests.add(key)
        elif self.leadership is not None and message.term == view.term:
            self.leadership.sent(to, message)

    def _check_reply(self, leader: int, reply: Meaning) -> None:
        is_current = reply.term == self._view.term
        if type(reply) is meanings.AppendReply:
            if not reply.success:
                self._to_reject.pop(leader, None)
                return
            if reply.index >= self._to_acknowledge.get(leader, 0):
                self._to_acknowledge.pop(leader, None)
            if is_current and reply.index > self._acknowledged:
                self._acknowledged = reply.index
                self._check_acknowledgement(reply.index)
        elif type(reply) is meanings.HeartbeatReply and is_current and reply.round > self._round:
            text = f"confirmed heartbeat {reply.round} of term {reply.term}, which it never got"
            self._report(Rule.CONFIRMS_READS, text)

    def _check_acknowledgement(self, index: int) -> None:
        leader_may_have = self._book.leaders.get(self._view.term)
        if leader_may_have is None or index <= self._view.commit_index:
            return
        own = self._log.entry(index)
        if own is not None and not leader_may_have(index, own[0]):
            text = f"acknowledged entry {index} of term {own[0]}, which its leader does not have"
            self._report(Rule.ACKNOWLEDGES_MATCH, text)

    def drained(self, *, is_written: bool, applied_index: int | None) -> None:
        """Check that the outputs so far have all that was due.

        Args:
            is_written: whether the driver has written all outputs.
            applied_index: the state machine's index; None while the driver has more to apply.
        """
        self.elections.drained()
        if self.leadership is not None:
            self.leadership.drained(is_written=is_written)
        if self._farewell is not None:
            self._farewell.drained()
            self._farewell = None
        if self._reads or self._orphans:
            self._check_waiting_reads()
        if self._unanswered or self._to_reject or self._to_acknowledge:
            self._report_missing_answers()
        if not is_written:
            return
        if self._has_written:
            self._has_written = False
            self.disk.compare(self._view)
        if applied_index is not None and applied_index < self._view.commit_index:
            text = f"did not hand out entry {applied_index + 1}, which is committed and on its disk"
            self._report(Rule.APPLIES, text)
        elif applied_index is not None and applied_index > self._view.commit_index:
            text = f"has applied entry {applied_index}, but does not know that it is committed"
            self._report(Rule.APPLIES_DURABLE, text)

    def _check_waiting_reads(self) -> None:
        if self._orphans & self._reads:
            self._report(Rule.DROPS_READS, "kept a read waiting when its term or role had changed")
        elif self._reads and self.elections.leader is not None and self.elections.has_lost_leader():
            text = "kept a read waiting, two election timeouts after it had last heard a leader"
            self._report(Rule.DROPS_READS, text)
        self._orphans.clear()

    def _report_missing_answers(self) -> None:
        for leader, append in self._to_reject.items():
            self._report(
                Rule.ANSWERS if leader in self._unanswered else Rule.REJECTS_GAPS,
                f"did not reject an append of member {leader}, although its log lacks entry "
                f"{append.prev_index} of term {append.prev_term}",
            )
        for leader, index in self._to_acknowledge.items():
            text = f"did not acknowledge entry {index} to member {leader}, although the append fits"
            self._report(Rule.FOLLOWS, f"{text} its log")
        for leader, message in self._unanswered.items():
            self._report(Rule.ANSWERS, f"did not answer {message} of member {leader}")
        self._to_reject.clear()
        self._to_acknowledge.clear()
        self._unanswered.clear()
