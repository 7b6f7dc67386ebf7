"""The configurations that a log leads to, computed without the implementation under test.

Source: thesis, chapter 4; learners and the ways to leave a joint configuration as in etcd/raft.
"""

from bisect import bisect_right
from collections.abc import Callable, Collection
from typing import Any, Final

from kactors.checking.raft_view import LogView, MemberView
from kactors.testing.raft.adapters.protocol import Change, Members

#: The fields ``voters``, ``outgoing`` and ``learners`` of a `MemberView`. They are compared after
#: every step of a member, and a slice does that without a call.
CONFIGURATION: Final = slice(
    MemberView._fields.index("voters"), MemberView._fields.index("learners") + 1
)


def after_change(members: Members, change: Change) -> Members | None:
    """Return the configuration after a change; None if the change is not allowed.

    Example:
        >>> after_change(Members((1, 2, 3)), Change(learners=(3,), style=2))
        Members(voters=(1, 2), outgoing=(1, 2, 3), learners=(), demoted=(3,), auto_leave=False)
    """
    if not (change.voters or change.learners or change.removed):
        learners = _ordered({*members.learners, *members.demoted})
        return Members(members.voters, learners=learners) if members.outgoing else None
    before = set(members.voters)
    voters = (before | set(change.voters)) - {*change.learners, *change.removed}
    others = {*members.learners, *change.learners} - voters - set(change.removed)
    if members.outgoing or not voters:
        return None
    if not change.style and len(before ^ voters) <= 1:
        return Members(_ordered(voters), learners=_ordered(others))
    return Members(
        _ordered(voters),
        members.voters,
        _ordered(others - before),
        _ordered(others & before),
        auto_leave=change.style != 2,
    )


def _ordered(members: Collection[int]) -> tuple[int, ...]:
    return tuple(sorted(members))


def is_voter(view: MemberView, member: int) -> bool:
    """Return whether ``member`` votes in either half of the configuration of ``view``."""
    return member in view.voters or member in view.outgoing


def has_quorum(view: MemberView | Members, members: Collection[int]) -> bool:
    """Return whether ``members`` are a majority of each half of a configuration."""
    return all(
        2 * sum([voter in members for voter in half]) > len(half)
        for half in (view.voters, view.outgoing)
        if half
    )


def agreed(view: MemberView, value_of: Callable[[int], int]) -> int:
    """Return the highest value that a majority of each half of a configuration has reached."""
    value = sorted(map(value_of, view.voters))[(len(view.voters) - 1) // 2]
    if view.outgoing:
        return min(value, sorted(map(value_of, view.outgoing))[(len(view.outgoing) - 1) // 2])
    return value


def members_of(view: MemberView) -> Members:
    """Return the part of a configuration that a view shows."""
    return Members(_ordered(view.voters), _ordered(view.outgoing), _ordered(view.learners))


def describe_members(members: Members) -> str:
    """Return a configuration as a phrase, such as ``voters 1 2 and 1 2 3, learners 4``."""
    voters, outgoing, learners, demoted = (" ".join(map(str, group)) for group in members[:4])
    return (
        f"voters {voters or 'none'}"
        + (f" and {outgoing}" if outgoing else "")
        + (f", learners {learners}" if learners else "")
        + (f", later learners {demoted}" if demoted else "")
        + (", to be left automatically" if members.auto_leave else "")
    )


class History:
    """The configuration at each committed index.

    Args:
        voters: the initial voters.
        change_in: returns the change in the payload of an entry, or None.
    """

    def __init__(self, voters: tuple[int, ...], change_in: Callable[[Any], Change | None]) -> None:
        self.change_in = change_in
        self.commit_index = 0
        self._indexes = [0]
        self._configurations = [Members(voters)]

    def extend(self, log: LogView, commit_index: int) -> None:
        """Read the entries that are committed for the first time."""
        for index in range(self.commit_index + 1, commit_index + 1):
            members = self._after_entry(self._configurations[-1], log, index)
            if members is not None:
                self._indexes.append(index)
                self._configurations.append(members)
        self.commit_index = max(self.commit_index, commit_index)

    def at(self, index: int) -> Members:
        """Return the configuration after the committed entry ``index``."""
        return self._configurations[bisect_right(self._indexes, index) - 1]

    def changed_at(self, index: int) -> int:
        """Return the index of the last change up to ``index``; 0 if there is none."""
        return self._indexes[bisect_right(self._indexes, index) - 1]

    def ahead(self, log: LogView, last_index: int) -> list[Members]:
        """Return the latest configuration, and those that the rest of a log would bring."""
        configurations = [self._configurations[-1]]
        for index in range(self.commit_index + 1, last_index + 1):
            if (members := self._after_entry(configurations[-1], log, index)) is not None:
                configurations.append(members)
        return configurations

    def _after_entry(self, members: Members, log: LogView, index: int) -> Members | None:
        entry = log.entry(index)
        change = None if entry is None else self.change_in(entry[1])
        return None if change is None else after_change(members, change)
