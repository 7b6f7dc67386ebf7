"""The rules of reads at a leader: none is answered too early, and none is forgotten.

Source: thesis, sections 6.4 and 6.4.1.
"""

from collections.abc import Hashable
from typing import Final

from kactors.checking.raft_view import MemberView
from kactors.testing.raft.checks.configurations import agreed
from kactors.testing.raft.checks.rules.replication import NEVER, Peer
from kactors.testing.raft.checks.rules.rulebook import Rule, Rulebook

#: A leader confirms every round to itself.
_ALL_ROUNDS: Final = 1 << 62


class ReadRules:
    """The reads of one leader in one term.

    Args:
        peers: the other members; the leader's rules keep this dictionary up to date.
        opening_index: the first index of the leader's term.

    Attributes:
        has_lease: whether the leader may use a lease, which ends with a request to campaign.
        forwarded: at least the number of followers' reads that wait at the leader.
    """

    def __init__(
        self, book: Rulebook, member: int, peers: dict[int, Peer], opening_index: int
    ) -> None:
        self._book = book
        self._member = member
        self._peers = peers
        self._opening_index = opening_index
        self.has_lease = book.has_leases
        self.forwarded = self._round = self._confirmed = 0
        self._round_ticks: dict[int, int] = {}
        #: The last round before each read, which cannot confirm it.
        self._too_old: dict[Hashable, int] = {}
        #: The round that has to confirm each unanswered read; None until that is known.
        self._waiting: dict[Hashable, int | None] = {}

    def _report(self, rule: Rule, view: MemberView, text: str) -> None:
        self._book.report(rule, self._member, f", leader of term {view.term}, {text}")

    def sent_round(self, number: int, tick: int) -> None:
        """Record a heartbeat."""
        if number > self._round:
            self._round = number
            self._round_ticks[number] = tick

    def requested(self, read: Hashable, *, must_answer: bool = True) -> None:
        """Record a read of the leader itself, or of a follower."""
        self._too_old.setdefault(read, self._round)
        if must_answer:
            self._waiting.setdefault(read, None)

    def note_confirmed(self, view: MemberView) -> None:
        """Record the latest round that a quorum of the configuration in ``view`` has confirmed."""

        def round_of(voter: int) -> int:
            peer = self._peers.get(voter)
            if peer is None:
                return _ALL_ROUNDS
            return peer.round if peer.may_count else 0

        self._confirmed = max(self._confirmed, min(agreed(view, round_of), self._round + 1))

    def answered(self, read: Hashable, index: int, view: MemberView, tick: int) -> None:
        """Check the answer to a read."""
        self._waiting.pop(read, None)
        too_old = self._too_old.get(read)
        if too_old is None:
            return
        if index < self._opening_index:
            text = f"answered a read at entry {index}, before an entry of its term was committed"
            self._report(Rule.CONFIRMS_READS, view, text)
        self.note_confirmed(view)
        if self._confirmed > too_old:
            return
        text = "answered a read that no quorum had confirmed since it was requested"
        if self.has_lease:
            age = tick - self._round_ticks.get(self._confirmed, NEVER)
            if age < self._book.knobs.election_ticks or self._confirmed == self._round + 1:
                return
            text += ", and no quorum had confirmed a heartbeat of the last election timeout"
        elif self._book.has_leases:
            text += ", although its request to campaign had ended its lease"
        self._report(Rule.CONFIRMS_READS, view, text)

    def drained(self, view: MemberView, *, has_sent_round: bool) -> None:
        """Check that the outputs so far have all answers that were due."""
        if not self._waiting or view.commit_index < self._opening_index:
            return

        def round_of(voter: int) -> int:
            peer = self._peers.get(voter)
            if peer is None:
                return _ALL_ROUNDS
            return peer.counted_round if peer.is_reliable else 0

        confirmed = agreed(view, round_of)
        for read, number in self._waiting.items():
            if number is None:
                self._waiting[read] = self._round
                if not has_sent_round:
                    self._report(Rule.SENDS, view, "neither answered a read nor asked its quorum")
            if (self._round if number is None else number) <= confirmed:
                self._report(Rule.SERVES_READS, view, "did not answer a read that was confirmed")
            if number is not None and number > confirmed and self._is_last_known():
                break

    def _is_last_known(self) -> bool:
        return next(reversed(self._waiting.values())) is not None
