"""The rules of a leader that has just committed a removal, of another member or of itself.

A removed member that is not told goes on campaigning, and the voters that a removed leader leaves
behind would wait for an election timeout. Source: thesis, sections 4.2.2 and 4.2.3.
"""

from kactors.checking.raft_view import MemberView, Role
from kactors.testing.raft.adapters import meanings
from kactors.testing.raft.adapters.meanings import Meaning
from kactors.testing.raft.checks.rules.replication import Peer
from kactors.testing.raft.checks.rules.rulebook import Rule, Rulebook


class Farewell:
    """What the next output of a leader owes after a change of its configuration.

    Args:
        peers: the other members before the change.
        before, view: the leader's state before and after the change.
    """

    def __init__(
        self,
        book: Rulebook,
        member: int,
        peers: dict[int, Peer],
        before: MemberView,
        view: MemberView,
    ) -> None:
        self._book = book
        self._member = member
        self._term = view.term
        self._has_left = view.role is not Role.LEADER
        index = view.commit_index
        self._index = index if book.history is None else book.history.changed_at(index)
        staying = () if self._has_left else (*view.voters, *view.outgoing, *view.learners)
        self._peers = {other: peer for other, peer in peers.items() if peer.is_reliable}
        self._untold = [
            other
            for other, peer in self._peers.items()
            if other not in staying
            and peer.is_flowing
            and peer.acknowledged >= max(self._index, before.first_index - 1)
        ]
        self._heirs = [
            other
            for other, peer in self._peers.items()
            if self._has_left and other in view.voters and peer.counted == view.last_index
        ]

    def _report(self, text: str) -> None:
        self._book.report(
            Rule.TELLS_REMOVED, self._member, f", leader of term {self._term}, {text}"
        )

    def sent(self, to: int, message: Meaning) -> None:
        """Check a message in the leader's output."""
        if isinstance(message, meanings.Append | meanings.Heartbeat):
            if to in self._untold and message.commit_index >= self._index:
                self._untold.remove(to)
        elif isinstance(message, meanings.TimeoutNow) and self._has_left:
            self._heirs.clear()
            if to in self._peers and self._peers[to].acknowledged < self._index:
                self._report(f"asked member {to} to campaign, which lacks entry {self._index}")

    def drained(self) -> None:
        """Check that the outputs so far have all that was due."""
        if self._untold:
            self._report(f"did not tell member {self._untold[0]} that its removal is committed")
        if self._heirs:
            self._report(
                f"left without handing over to member {self._heirs[0]}, which had caught up"
            )
