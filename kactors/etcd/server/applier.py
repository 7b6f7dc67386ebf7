"""The applier: applies committed entries to the store, and returns the results to their proposers.

A proposer waits for an entry with a certain index *and* term. If another leader's entry is
committed at that index, its own entry will certainly never be committed.
"""

from collections.abc import Sequence
from enum import IntEnum
from typing import Protocol

import attrs

from kactors.etcd.errors import EtcdError
from kactors.etcd.messages.cluster import Member, MembersResponse
from kactors.etcd.server.store import Answer, Command, Store
from kactors.raft.messages import Entry
from kactors.runtime.interface import current
from kactors.wire import decode, message
from kactors.wire.sharing import decode_shared


class MemberAction(IntEnum):
    """The kind of a configuration change, by its effect on the list of members."""

    ADD = 1
    REMOVE = 2
    PROMOTE = 3


@message("etcd.log.member_change")
class MemberChange:
    """The context of a configuration change, with the data for the list of members."""

    action: MemberAction
    member: Member


@message("etcd.log.member_update")
class MemberUpdated:
    """A log entry with new URLs or the published name of a member."""

    member: Member


#: The contents of an entry of a member's log.
Entered = Command | MemberUpdated
EntryResult = Answer | MembersResponse


class Proposer(Protocol):
    """Waits for the result of a proposal; for example a `kactors.runtime.Waiter`."""

    def wake(self, outcome: EntryResult | None, /) -> object:
        """Receive the result of the entry; None if it will never be committed."""


@attrs.frozen(weakref_slot=False)
class PendingProposal:
    """A proposed entry with its waiting proposer."""

    term: int
    entered: Entered | None
    proposer: Proposer


class Applier:
    """Applies log entries to the store in order.

    Attributes:
        store: the replicated state.
        pending: the waiting proposers by log index.
        applied_bytes: the size of all entries applied since the member has started.
        members_changed: whether the list of members has changed; reset by the reader.
    """

    def __init__(self, store: Store) -> None:
        self.store = store
        self.pending: dict[int, PendingProposal] = {}
        self.applied_bytes = 0
        self.members_changed = True

    def apply(self, entries: Sequence[Entry]) -> None:
        """Apply committed entries, and send their responses together."""
        batch = current.runtime.batch
        batch.begin()
        try:
            self._apply(entries)
        finally:
            batch.end()

    def _apply(self, entries: Sequence[Entry]) -> None:
        """Apply committed entries, and wake their proposers."""
        store, waiting = self.store, self.pending
        for entry in entries:
            index, term = entry.index, entry.term
            pending = waiting.pop(index, None) if waiting else None
            proposed_here = pending is not None and pending.term == term
            answer: EntryResult | None = None
            if entry.data:
                self.applied_bytes += len(entry.data)
                if pending is not None and proposed_here and pending.entered is not None:
                    entered = pending.entered  # what was encoded here need not be decoded here
                else:
                    entered = _decode_command(entry.data)
                if isinstance(entered, MemberUpdated):
                    answer = self._apply_member_update(index, term, entered.member)
                else:
                    answer = store.apply(index, term, entered, answered=proposed_here)
            elif entry.change is not None:
                answer = self._apply_conf_change(entry)
            else:
                store.skip(index, term)
            if pending is not None:
                pending.proposer.wake(answer if proposed_here else None)

    def adopt(self, store: Store) -> None:
        """Replace the store's state with a leader's snapshot."""
        self.store.adopt(store)
        self.members_changed = True
        for index in [index for index in self.pending if index <= store.applied_index]:
            self.pending.pop(index).proposer.wake(None)

    def fail_pending(self, answer: EtcdError) -> None:
        """Answer all waiting proposers with the same error."""
        pending, self.pending = self.pending, {}
        for proposal in pending.values():
            proposal.proposer.wake(answer)

    def members_response(self) -> MembersResponse:
        """Return the present members as a response."""
        store = self.store
        return MembersResponse(store.header(store.mvcc.revision), store.membership.members)

    def _apply_member_update(self, index: int, term: int, member: Member) -> MembersResponse:
        membership = self.store.membership
        self.store.skip(index, term)
        before = membership.get(member.id)
        if before is not None:
            # Only configuration changes decide which members vote.
            membership.put(
                Member(
                    member.id,
                    member.name,
                    member.peer_urls,
                    member.client_urls,
                    is_learner=before.is_learner,
                )
            )
        self.members_changed = True
        return self.members_response()

    def _apply_conf_change(self, entry: Entry) -> MembersResponse:
        assert entry.change is not None, f"entry {entry.index} changes nothing"
        self.store.skip(entry.index, entry.term)
        if entry.change.context:
            change = decode(entry.change.context)
            assert isinstance(change, MemberChange), f"{change!r} is no change of members"
            membership = self.store.membership
            match change.action:
                case MemberAction.ADD:
                    membership.put(change.member)
                case MemberAction.REMOVE:
                    membership.remove(change.member.id)
                case MemberAction.PROMOTE:
                    membership.promote(change.member.id)
            self.members_changed = True
        return self.members_response()


def _decode_command(data: bytes) -> Entered:
    entered = decode_shared(data)
    assert isinstance(entered, Entered), f"the log holds {entered!r}, which is no command"
    return entered
