"""The interface through which monitors read the state of a Raft member, for any implementation.

Indexes are 1-based. An entry's payload is anything that can be compared: equal payloads are
the same command.
"""

from collections.abc import Sequence
from enum import StrEnum
from typing import Any, NamedTuple, Protocol, TypeAlias

import attrs


class Role(StrEnum):
    """The roles of a Raft member; a pre-candidate counts as a candidate.

    An adapter reports it in its `MemberView`. Each role is also a string.

    Example:
        >>> from kactors.testing.raft import Role
        >>> Role("leader") is Role.LEADER, Role.LEADER == "leader"
        (True, True)
    """

    FOLLOWER = "follower"
    CANDIDATE = "candidate"
    LEADER = "leader"


class MemberView(NamedTuple):
    """The state of a member in memory, which may not be durable yet.

    Attributes:
        first_index: the first entry that is not compacted.
        last_index, last_term: the index and the term of the last entry.
        voters: the voting members, according to this member.
        outgoing: the outgoing voters of a joint configuration.
        learners: the members that receive the log but do not vote.
        recovering: whether the member has lost its storage, so that it neither votes nor
            acknowledges entries.
    """

    role: Role
    term: int
    vote: int | None
    commit_index: int
    first_index: int
    last_index: int
    last_term: int
    voters: tuple[int, ...]
    outgoing: tuple[int, ...] = ()
    learners: tuple[int, ...] = ()
    recovering: bool = False


class LogView(Protocol):
    """Read access to a log."""

    def entry(self, index: int) -> tuple[int, Any] | None:
        """Return the term and the payload of an entry, or ``None`` if it does not exist."""


class DurableState(LogView, Protocol):
    """The state with which a member would restart now."""

    @property
    def term(self) -> int:
        """The durable term."""

    @property
    def vote(self) -> int | None:
        """The durable vote."""

    @property
    def commit_index(self) -> int:
        """The durable commit index; 0 if it is not stored."""

    @property
    def last_index(self) -> int:
        """The index of the last durable entry."""


@attrs.frozen
class Vote:
    """The promise to vote only for ``candidate`` in ``term``."""

    term: int
    candidate: int


@attrs.frozen
class Ack:
    """The promise that the sender's log equals that of ``term``'s leader up to ``index``."""

    term: int
    index: int


Promise: TypeAlias = Vote | Ack


def members_text(members: Sequence[int]) -> str:
    """Return a list of members as a phrase.

    Example:
        >>> members_text([2]), members_text([1, 2, 3]), members_text([])
        ('member 2', 'members 1, 2 and 3', 'no member')
    """
    if not members:
        return "no member"
    *others, last = map(str, members)
    return f"members {', '.join(others)} and {last}" if others else f"member {last}"


def is_majority(voters: Sequence[int], members: Sequence[int]) -> bool:
    """Return whether more than half of the voters are among the members."""
    return 2 * sum(voter in members for voter in voters) > len(voters)


def holds(disk: DurableState, index: int, term: int) -> bool:
    """Return whether a disk contains an entry, or a snapshot that covers it."""
    entry = disk.entry(index)
    # What is compacted was committed, and covered by a snapshot of the same history.
    return entry[0] == term if entry is not None else disk.last_index >= index
