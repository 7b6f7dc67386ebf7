"""The variables of etcd/raft's TLA+ specification, for `kactors.checking.raft_specification`."""

from collections.abc import Hashable, Iterable, Mapping
from typing import Any, Final

import attrs

FOLLOWER: Final = "StateFollower"
CANDIDATE: Final = "StateCandidate"
LEADER: Final = "StateLeader"
NOBODY: Final = "0"
Key = tuple[Hashable, ...]
"""The fields that identify a message."""


class Refused(Exception):
    """A transition is not enabled; the message contains the reason."""


@attrs.frozen
class SpecEntry:
    """A log entry; ``voters`` and ``learners`` are set if it changes the configuration."""

    term: int
    voters: frozenset[str] | None = None
    learners: frozenset[str] = frozenset()


@attrs.frozen
class Durable:
    """The durable state of a member, which remains after a restart.

    Attributes:
        number: the number of writes so far.
    """

    number: int
    term: int
    vote: str
    log: tuple[SpecEntry, ...]
    commit: int
    voters: frozenset[str]
    learners: frozenset[str]


@attrs.define
class SpecMember:
    """The variables of the specification that belong to one member."""

    name: str
    term: int = 0
    role: str = FOLLOWER
    vote: str = NOBODY
    log: list[SpecEntry] = attrs.field(factory=list)
    commit: int = 0
    voters: frozenset[str] = frozenset()
    learners: frozenset[str] = frozenset()
    granted: set[str] = attrs.field(factory=set)
    match: dict[str, int] = attrs.field(factory=dict)
    pending_change: int = 0
    unsent: dict[Key, tuple[SpecEntry, ...]] = attrs.field(factory=dict)
    durable: list[Durable] = attrs.field(factory=list)
    written: int = 0
    relied_on: int = 0
    begun: bool = False
    made_follower: bool = False
    led: bool = False
    undecided: tuple[Mapping[str, Any], tuple[SpecEntry, ...]] | None = None

    def persist(self) -> None:
        """Make the present state durable."""
        self.written += 1
        self.durable = [durable for durable in self.durable if durable.number >= self.relied_on]
        state = (self.term, self.vote, tuple(self.log), self.commit, self.voters, self.learners)
        self.durable.append(Durable(self.written, *state))

    def last_term(self) -> int:
        """Return the term of the last log entry."""
        return self.log[-1].term if self.log else 0

    def term_at(self, index: int) -> int:
        """Return the term of the entry at ``index``; 0 if it does not exist."""
        return self.log[index - 1].term if 0 < index <= len(self.log) else 0

    def has_quorum(self, members: Iterable[str]) -> bool:
        """Return whether ``members`` contain a majority of the voters."""
        return 2 * len(self.voters.intersection(members)) > len(self.voters)

    def follow(self, term: int) -> None:
        """Become a follower in ``term``."""
        if term != self.term:
            self.vote, self.led = NOBODY, False
        self.term, self.role = term, FOLLOWER

    def commit_to(self, index: int) -> None:
        """Raise the commit index."""
        self.commit = max(self.commit, index)


def need(holds: bool, why: str) -> None:
    """Raise `Refused` unless a condition of a transition holds."""
    if not holds:
        raise Refused(why)
