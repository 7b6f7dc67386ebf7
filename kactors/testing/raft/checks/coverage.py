"""The abstract states that a run reaches, and the moments at which faults can be aimed.

A state is a member's role, its place in its own configuration, and one circumstance, such as
``leader, outgoing voter, transferring``. There are few of them, so that a hunt can list those that
it never reached. `kactors.testing.raft.checks.snapshot_coverage` adds the states around snapshots.
"""

from enum import StrEnum
from functools import cache
from typing import Final

from kactors.checking.raft_view import MemberView, Role
from kactors.testing.raft.adapters.protocol import Capability
from kactors.testing.raft.checks.configurations import CONFIGURATION
from kactors.testing.raft.checks.snapshot_coverage import SnapshotCoverage, snapshot_states
from kactors.testing.raft.schedules.schedule import Moment


class Place(StrEnum):
    """A member's place in the configuration that it knows."""

    VOTER = "voter"
    BOTH_HALVES = "voter of both halves"
    INCOMING = "incoming voter"
    OUTGOING = "outgoing voter"
    LEARNER = "learner"
    OUTSIDE = "not a member"


class Circumstance(StrEnum):
    """What a member is doing, or what has happened to it."""

    CURRENT = "in the latest term"
    BEHIND = "one term behind"
    FAR_BEHIND = "several terms behind"
    RESTARTED = "restarted"
    TRUNCATING = "replacing entries"
    SNAPSHOT = "transferring a snapshot"
    TRANSFER = "transferring leadership"
    CHANGE = "proposing a change"


#: The circumstances that need a capability, and those that only some roles can be in.
_NEEDS: Final = {
    Circumstance.SNAPSHOT: Capability.SNAPSHOTS,
    Circumstance.TRANSFER: Capability.TRANSFER,
    Circumstance.CHANGE: Capability.MEMBERSHIP,
}
_ROLES: Final = {
    Circumstance.RESTARTED: (Role.FOLLOWER,),
    Circumstance.TRUNCATING: (Role.FOLLOWER,),
    Circumstance.SNAPSHOT: (Role.FOLLOWER, Role.LEADER),
    Circumstance.TRANSFER: (Role.LEADER,),
    Circumstance.CHANGE: (Role.LEADER,),
}
_MOMENTS: Final = {
    Circumstance.RESTARTED: Moment.RESTART,
    Circumstance.TRUNCATING: Moment.TRUNCATION,
    Circumstance.SNAPSHOT: Moment.SNAPSHOT,
}
_ROLE_MOMENTS: Final = {Role.CANDIDATE: Moment.CAMPAIGN, Role.LEADER: Moment.ELECTION}


def possible_states(
    capabilities: frozenset[Capability], *, has_meanings: bool = True
) -> tuple[str, ...]:
    """Return the names of all states that an implementation with these capabilities can be in.

    Args:
        has_meanings: whether the implementation tells what its messages mean.
    """
    places = tuple(Place) if Capability.MEMBERSHIP in capabilities else (Place.VOTER,)
    states = (
        _name(role, place, circumstance)
        for role in Role
        for place in places
        if role is Role.FOLLOWER or place not in (Place.LEARNER, Place.OUTSIDE)
        for circumstance in Circumstance
        if role in _ROLES.get(circumstance, Role)
        and (circumstance not in _NEEDS or _NEEDS[circumstance] in capabilities)
    )
    return (*states, *snapshot_states(capabilities, has_meanings=has_meanings))


@cache
def _name(role: Role, place: Place, circumstance: Circumstance) -> str:
    return f"{role}, {place}, {circumstance}"


def _place(member: int, view: MemberView) -> Place:
    if member in view.voters:
        if not view.outgoing:
            return Place.VOTER
        return Place.BOTH_HALVES if member in view.outgoing else Place.INCOMING
    if member in view.outgoing:
        return Place.OUTGOING
    return Place.LEARNER if member in view.learners else Place.OUTSIDE


def _kind_of(message: object) -> str:
    """Return a text that contains the name of a message: that of its class, or its strings."""
    if isinstance(message, dict):
        message = tuple(message.values())
    if type(message) is tuple:
        return " ".join(part for part in message if isinstance(part, str))
    return type(message).__name__


class Coverage:
    """Watches the members of one run.

    Attributes:
        states: the names of the states so far, each with the count 1.
        awaited: the moment that the next fault waits for; None when it has come.
        term: the highest term so far.
        involved: the member to which the last awaited moment has happened.
        snapshots: watches the states around snapshots.
    """

    def __init__(self) -> None:
        self.states: dict[str, int] = {}
        self.awaited: Moment | None = None
        self.involved: int | None = None
        self._views: dict[int, MemberView] = {}
        self.term = 0
        self.snapshots = SnapshotCoverage(self.states)

    @property
    def is_waiting(self) -> bool:
        """True until the awaited moment has come."""
        return self.awaited is not None

    def moment(self, moment: Moment, member: int) -> None:
        """Record that something has just happened to a member."""
        if moment is self.awaited:
            self.awaited, self.involved = None, member

    def note(self, member: int, view: MemberView, circumstance: Circumstance) -> None:
        """Record that a member is in a circumstance."""
        name = _name(view.role, _place(member, view), circumstance)
        if name not in self.states:
            self.states[name] = 1
            self.moment(Moment.NEW_STATE, member)
        if circumstance is Circumstance.RESTARTED:
            self.snapshots.restarted(member, view)
        if circumstance in _MOMENTS and view.role is Role.FOLLOWER:
            self.moment(_MOMENTS[circumstance], member)

    def snapshot_part(self, member: int, sender: int, index: int, view: MemberView) -> None:
        """Record a member's view after a part of its leader's snapshot at ``index``."""
        before = self._views[member]
        if index > view.commit_index or view.first_index > before.first_index:
            self._note_transfer(member, sender)
        else:
            self.snapshots.received_late(index, before)

    def received(self, member: int, sender: int, message: object) -> None:
        """Record a message of unknown meaning, which may be a part of a snapshot by its name."""
        leader = self._views.get(sender)
        if (
            leader is not None
            and leader.first_index > self._views[member].commit_index + 1
            and leader.role is Role.LEADER
            and "snap" in _kind_of(message).lower()
        ):
            self._note_transfer(member, sender)

    def _note_transfer(self, member: int, sender: int) -> None:
        self.snapshots.received(member, sender)
        for party in (sender, member):
            if party in self._views:
                self.note(party, self._views[party], Circumstance.SNAPSHOT)

    def stopped(self, member: int) -> None:
        """Record that a member is in no state any more."""
        self._views.pop(member, None)
        self.snapshots.stopped(member)

    def stepped(self, member: int, view: MemberView) -> None:
        """Record a change of a member's view."""
        before = self._views.get(member, view)
        is_new = member not in self._views
        self._views[member] = view
        snapshots = self.snapshots
        if view.first_index > before.first_index:
            self._note_compaction(member, before, view)
        elif snapshots.senders or member in snapshots.empty_logs:
            snapshots.stepped(member, before, view)
        if self.awaited is not None:
            self._note_moments(member, before, view)
        if view.term > self.term:
            self.term = view.term
            for other, its_view in self._views.items():
                self._note_term(other, its_view)
        elif (
            is_new
            or view.role != before.role
            or view.term != before.term
            or view[CONFIGURATION] != before[CONFIGURATION]
        ):
            self._note_term(member, view)

    def _note_compaction(self, member: int, before: MemberView, view: MemberView) -> None:
        if self.snapshots.is_installation(member, before, view):
            # A transfer whose messages were not recognized shows only now.
            if member not in self.snapshots.senders:
                for sender, its_view in self._views.items():
                    if its_view.role is Role.LEADER and its_view.term == view.term:
                        self._note_transfer(member, sender)
            self.moment(Moment.INSTALLATION, member)
        self.snapshots.stepped(member, before, view)

    def _note_term(self, member: int, view: MemberView) -> None:
        gaps = (Circumstance.CURRENT, Circumstance.BEHIND, Circumstance.FAR_BEHIND)
        self.note(member, view, gaps[min(2, self.term - view.term)])

    def _note_moments(self, member: int, before: MemberView, view: MemberView) -> None:
        if view.role is not before.role and view.role in _ROLE_MOMENTS:
            self.moment(_ROLE_MOMENTS[view.role], member)
        if view.vote not in (None, member) and (
            view.term != before.term or view.vote != before.vote
        ):
            self.moment(Moment.VOTE, member)
        if view.role is Role.LEADER and view.commit_index > before.commit_index:
            self.moment(Moment.COMMIT, member)
        if view[CONFIGURATION] != before[CONFIGURATION]:
            self.moment(Moment.CONFIGURATION, member)
