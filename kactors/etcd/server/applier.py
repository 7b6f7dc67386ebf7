"""The applier of etcd: applies committed entries to the store and to its list of members."""

from enum import IntEnum
from typing import Any

from kactors.etcd.messages.cluster import Member, MembersResponse
from kactors.etcd.server.store import Answer, Command, Store
from kactors.raft.messages import Entry
from kactors.replication import applier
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


class Applier(applier.Applier[Store, EntryResult]):
    """Applies log entries to etcd's store."""

    def apply_entry(self, entry: Entry, entered: Any, *, answered: bool) -> EntryResult | None:
        """Apply one committed entry, and return its result."""
        if entry.data:
            if entered is None:
                entered = _decode_command(entry.data)
            if isinstance(entered, MemberUpdated):
                return self._apply_member_update(entry.index, entry.term, entered.member)
            return self.store.apply(entry.index, entry.term, entered, answered=answered)
        if entry.change is not None:
            return self._apply_conf_change(entry)
        self.store.skip(entry.index, entry.term)
        return None

    def adopt(self, store: Store) -> None:
        """Replace the store's state with a leader's snapshot."""
        self.store.adopt(store)
        self.members_changed = True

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
