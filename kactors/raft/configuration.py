"""Configurations of voters and learners as values, and the pure rules that change them.

A configuration is joint while ``outgoing`` is not empty: then every decision needs a
majority of ``voters`` *and* a majority of ``outgoing``.

Source: Raft thesis, chapter 4; learners, ``learners_next`` and the three ways to leave
follow etcd/raft's ``confchange`` package.
"""

from collections.abc import Iterable
from enum import IntEnum

from kactors.raft.errors import ConfChangeRefused, ConfRefusal
from kactors.wire import message


class Action(IntEnum):
    """The kind of change to one member."""

    ADD_VOTER = 1
    ADD_LEARNER = 2
    REMOVE = 3


class Transition(IntEnum):
    """The way in which a membership change enters and leaves a joint configuration."""

    #: Simple if at most one voter changes, else joint, left automatically.
    AUTO = 0
    #: Joint even if it need not be, left automatically.
    IMPLICIT = 1
    #: Joint even if it need not be, left by an explicit empty change.
    EXPLICIT = 2


@message("raft.member_change")
class MemberChange:
    """The change of one member's role; ``ADD_LEARNER`` of a voter demotes it."""

    action: Action
    member: int


@message("raft.conf_change")
class ConfChange:
    """A configuration change, as stored in a log entry.

    An empty ``changes`` leaves a joint configuration. ``context`` belongs to the
    driver (addresses of new members, a request to answer).
    """

    changes: tuple[MemberChange, ...] = ()
    transition: Transition = Transition.AUTO
    context: bytes = b""

    @property
    def leaves_joint(self) -> bool:
        """True if this change leaves a joint configuration."""
        return not self.changes


@message("raft.configuration")
class Configuration:
    """The voters and the learners; every tuple is sorted and without repetition.

    Invariants: learners never vote, neither in ``voters`` nor in ``outgoing``;
    ``learners_next`` are voters of ``outgoing`` that become learners when it is left.
    """

    voters: tuple[int, ...] = ()
    learners: tuple[int, ...] = ()
    outgoing: tuple[int, ...] = ()
    learners_next: tuple[int, ...] = ()
    auto_leave: bool = False

    @property
    def joint(self) -> bool:
        """True if the configuration is joint, so that decisions need two majorities."""
        return bool(self.outgoing)

    @property
    def electorate(self) -> tuple[int, ...]:
        """All voters, including the outgoing ones of a joint configuration."""
        return _sorted_unique((*self.voters, *self.outgoing)) if self.outgoing else self.voters

    @property
    def members(self) -> tuple[int, ...]:
        """All members to which the log is replicated."""
        return _sorted_unique((*self.voters, *self.outgoing, *self.learners))

    def is_voter(self, member: int) -> bool:
        """Return whether ``member`` votes in either half of the configuration."""
        return member in self.voters or member in self.outgoing

    def __str__(self) -> str:
        text = _members_text(self.voters)
        if self.outgoing:
            text += f"&&{_members_text(self.outgoing)}"
        if self.learners:
            text += f" learners={_members_text(self.learners)}"
        if self.learners_next:
            text += f" learners_next={_members_text(self.learners_next)}"
        return text + (" auto-leave" if self.auto_leave else "")


def changed(configuration: Configuration, change: ConfChange) -> Configuration:
    """Return the configuration after ``change``.

    Raises:
        ConfChangeRefused: the change breaks a rule of joint consensus.
    """
    if change.leaves_joint:
        return leave_joint(configuration)
    if configuration.joint:
        raise ConfChangeRefused(f"found {configuration}", reason=ConfRefusal.JOINT)
    target = _apply_changes(configuration, change.changes)
    if needs_joint(configuration, target, change.transition):
        return enter_joint(
            configuration, change, auto_leave=change.transition is not Transition.EXPLICIT
        )
    return target


def needs_joint(before: Configuration, after: Configuration, transition: Transition) -> bool:
    """Return whether changing from ``before`` to ``after`` requires a joint configuration."""
    return transition is not Transition.AUTO or _changed_voter_count(before, after) > 1


def enter_joint(
    configuration: Configuration, change: ConfChange, *, auto_leave: bool
) -> Configuration:
    """Return the joint configuration C(old,new) for ``change``.

    The present voters become ``outgoing``, the changed ones become ``voters``.
    """
    joint = Configuration(
        voters=configuration.voters,
        learners=configuration.learners,
        outgoing=configuration.voters,
        auto_leave=auto_leave,
    )
    return _apply_changes(joint, change.changes)


def leave_joint(configuration: Configuration) -> Configuration:
    """Return C(new), which follows a joint configuration; staged learners become learners.

    Raises:
        ConfChangeRefused: the configuration is not joint.
    """
    if not configuration.joint:
        raise ConfChangeRefused(f"found {configuration}", reason=ConfRefusal.NOT_JOINT)
    return Configuration(
        voters=configuration.voters,
        learners=_sorted_unique((*configuration.learners, *configuration.learners_next)),
    )


def _apply_changes(configuration: Configuration, changes: Iterable[MemberChange]) -> Configuration:
    voters, learners = list(configuration.voters), list(configuration.learners)
    staged = list(configuration.learners_next)
    for change in changes:
        member = change.member
        for group in (voters, learners, staged):
            if member in group:
                group.remove(member)
        match change.action:
            case Action.ADD_VOTER:
                voters.append(member)
            case Action.ADD_LEARNER:
                # A voter of the outgoing half cannot be a learner yet: it still votes there.
                (staged if member in configuration.outgoing else learners).append(member)
            case Action.REMOVE:
                pass
    if not voters:
        raise ConfChangeRefused(f"found {configuration}", reason=ConfRefusal.NO_VOTERS)
    return Configuration(
        voters=_sorted_unique(voters),
        learners=_sorted_unique(learners),
        outgoing=configuration.outgoing,
        learners_next=_sorted_unique(staged),
        auto_leave=configuration.auto_leave,
    )


def _changed_voter_count(before: Configuration, after: Configuration) -> int:
    return len(set(before.voters) ^ set(after.voters))


def _sorted_unique(members: Iterable[int]) -> tuple[int, ...]:
    return tuple(sorted(set(members)))


def _members_text(members: Iterable[int]) -> str:
    return f"({' '.join(map(str, members))})"
