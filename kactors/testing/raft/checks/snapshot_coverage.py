"""The combinations of snapshots with restarts, elections and membership changes in a run.

Many published bugs need a member whose log is empty after a snapshot, so that everything it knows
about its last term and its configuration comes from there. The next entry hides them. Each state
therefore names a snapshot and what the member did before it got a further entry, such as
``snapshot installed, then restarted and elected``. Other states name what interrupts a transfer,
and the log at which a snapshot arrives too late.
"""

from enum import StrEnum
from typing import Final

import attrs

from kactors.checking.raft_view import MemberView, Role
from kactors.testing.raft.adapters.protocol import Capability
from kactors.testing.raft.checks.configurations import CONFIGURATION


class Origin(StrEnum):
    """The way in which a snapshot has become a member's whole log; several can apply."""

    TAKEN = "snapshot taken"
    TAKEN_JOINT = "snapshot taken in a joint configuration"
    INSTALLED = "snapshot installed"
    OVER_CONFLICT = "snapshot installed over conflicting entries"
    OTHER_MEMBERS = "snapshot installed with other members"
    INSTALLED_JOINT = "snapshot installed with a joint configuration"


class Sequel(StrEnum):
    """What a member does before it gets a further entry, or in the term that it then leads."""

    RESTARTED = "then restarted"
    VOTED = "then voted"
    ELECTED = "then elected"
    RESTARTED_AND_ELECTED = "then restarted and elected"
    PASSED_ON = "then elected and sent it"
    REPLACED = "then installed another"


class Interruption(StrEnum):
    """What happens after a member has received a part of a snapshot, and before it has all."""

    RECEIVER_RESTARTS = "snapshot in transfer, receiver restarted"
    SENDER_STOPS = "snapshot in transfer, sender stopped"
    ELECTION = "snapshot in transfer, leader elected"
    CHANGE = "snapshot in transfer, members changed"
    COMPACTION = "snapshot in transfer, sender took another"


class Lateness(StrEnum):
    """What a member has already when a snapshot arrives; only the meaning of a message tells."""

    UNCOMMITTED = "snapshot not needed, entries present"
    COMMITTED = "snapshot not needed, entries committed"
    OLDER = "snapshot not needed, newer one present"


_NEED_MEMBERSHIP: Final = (
    Origin.TAKEN_JOINT,
    Origin.OTHER_MEMBERS,
    Origin.INSTALLED_JOINT,
    Interruption.CHANGE,
)


def snapshot_states(capabilities: frozenset[Capability], *, has_meanings: bool) -> list[str]:
    """Return the names of the states that can be observed in such an implementation."""
    if Capability.SNAPSHOTS not in capabilities:
        return []
    impossible = () if Capability.MEMBERSHIP in capabilities else _NEED_MEMBERSHIP
    others = (*Interruption, *(Lateness if has_meanings else ()))
    return [
        *(f"{way}, {sequel}" for way in Origin if way not in impossible for sequel in Sequel),
        *(state.value for state in others if state not in impossible),
    ]


@attrs.define
class _EmptyLog:
    """A log that ends with the snapshot at ``index``, and what its member has done since."""

    index: int
    origins: list[Origin]
    has_restarted: bool = False
    is_elected: bool = False


class SnapshotCoverage:
    """Watches the snapshots of one run, and adds the states that it sees to ``states``.

    Attributes:
        empty_logs: the members that have had no entry since their snapshot.
        senders: the sender of each unfinished transfer, by its receiver.
    """

    def __init__(self, states: dict[str, int]) -> None:
        self._states = states
        self._taken: dict[int, int] = {}
        self.empty_logs: dict[int, _EmptyLog] = {}
        self.senders: dict[int, int] = {}

    def took(self, member: int, index: int) -> None:
        """Record that a member is asked to compact its log up to ``index``."""
        if index > self._taken.get(member, 0) and member in self.senders.values():
            self._states[Interruption.COMPACTION.value] = 1
        self._taken[member] = index

    def is_installation(self, member: int, before: MemberView, view: MemberView) -> bool:
        """Return whether a step has replaced entries by a snapshot of another member."""
        # A member can commit entries and compact them in one step.
        own = max(before.commit_index, self._taken.get(member, 0))
        return view.first_index > own + 1

    def received(self, member: int, sender: int) -> None:
        """Record that a member gets a part of a snapshot that it needs."""
        self.senders[member] = sender
        log = self.empty_logs.get(sender)
        if log is not None and log.is_elected:
            self._note(log, Sequel.PASSED_ON)

    def received_late(self, index: int, before: MemberView) -> None:
        """Record that a member gets the snapshot at ``index``, whose entries it has."""
        if index > before.commit_index:
            lateness = Lateness.UNCOMMITTED
        else:
            lateness = Lateness.OLDER if index + 1 < before.first_index else Lateness.COMMITTED
        self._states[lateness.value] = 1

    def stopped(self, member: int) -> None:
        """Record that a member has stopped."""
        self._taken.pop(member, None)
        if member in self.senders.values():
            self._states[Interruption.SENDER_STOPS.value] = 1

    def restarted(self, member: int, view: MemberView) -> None:
        """Record that a member has started again."""
        if member in self.senders:
            self._states[Interruption.RECEIVER_RESTARTS.value] = 1
        log = self.empty_logs.get(member)
        if log is not None and view.first_index == view.last_index + 1 and not log.is_elected:
            log.has_restarted = True
            self._note(log, Sequel.RESTARTED)
        else:
            self.empty_logs.pop(member, None)

    def stepped(self, member: int, before: MemberView, view: MemberView) -> None:
        """Record a change of a member's view."""
        if self.senders:
            self._watch_transfers(member, before, view)
        log = self.empty_logs.get(member)
        if view.first_index > before.first_index:
            self._note_snapshot(member, before, view)
        elif log is None:
            return
        elif view.role is Role.LEADER and before.role is not Role.LEADER:
            log.is_elected = True
            self._note(log, Sequel.ELECTED)
            if log.has_restarted:
                self._note(log, Sequel.RESTARTED_AND_ELECTED)
        elif view.last_index != log.index and not (log.is_elected and view.role is Role.LEADER):
            del self.empty_logs[member]
        elif view.vote not in (None, member) and (
            view.term != before.term or view.vote != before.vote
        ):
            self._note(log, Sequel.VOTED)

    def _watch_transfers(self, member: int, before: MemberView, view: MemberView) -> None:
        if view.commit_index > before.commit_index:
            self.senders.pop(member, None)
        if self.senders and view.role is Role.LEADER:
            if before.role is not Role.LEADER:
                self._states[Interruption.ELECTION.value] = 1
            elif view[CONFIGURATION] != before[CONFIGURATION]:
                self._states[Interruption.CHANGE.value] = 1

    def _note_snapshot(self, member: int, before: MemberView, view: MemberView) -> None:
        earlier = self.empty_logs.pop(member, None)
        if self.is_installation(member, before, view):
            if earlier is not None and not earlier.is_elected:
                self._note(earlier, Sequel.REPLACED)
            ways = {
                Origin.INSTALLED: True,
                Origin.OVER_CONFLICT: view.last_index <= before.last_index,
                Origin.OTHER_MEMBERS: view[CONFIGURATION] != before[CONFIGURATION],
                Origin.INSTALLED_JOINT: bool(view.outgoing),
            }
        else:
            ways = {Origin.TAKEN: True, Origin.TAKEN_JOINT: bool(view.outgoing)}
        if view.first_index > view.last_index:
            origins = [origin for origin, applies in ways.items() if applies]
            self.empty_logs[member] = _EmptyLog(view.last_index, origins)

    def _note(self, log: _EmptyLog, sequel: Sequel) -> None:
        for origin in log.origins:
            self._states[f"{origin}, {sequel}"] = 1
