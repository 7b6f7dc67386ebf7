"""The replicated state machine of etcd, which applies committed commands.

Each member has one `Store`. Raft decides the order of the log's entries, and the member passes each
committed entry to `Store.apply`. An entry contains one `Command`, and `_HANDLERS` at the end of
this module names the method for each type of command. Nothing here waits or does I/O.

Two counters must not be confused. The *index* numbers the entries of the Raft log. The *revision*
is etcd's version of the keys, which only entries that change a key increase.

The result depends only on the entries, so that every member has the same state at the same index;
only the headers of responses name the member itself. The applied index is part of the state: it
changes in the same call as the data and is part of the same snapshot, and an entry at or below it
is not applied again.

A command that cannot be executed changes nothing, and `Store.apply` returns an `EtcdError` instead
of raising it: a refusal is a regular result, which is the same on every member.

A member that starts calls `Store.adopt` with its newest snapshot (`kactors.etcd.server.snapshot`),
and then applies every entry after the snapshot's index.

Source: ``server/etcdserver/apply`` of etcd.
"""

from collections.abc import Callable
from typing import Any, Final, TypeAlias, get_args

from kactors.etcd.auth.errors import AuthOldRevision
from kactors.etcd.auth.state import AuthState
from kactors.etcd.errors import EtcdError
from kactors.etcd.key_range import KeyRange
from kactors.etcd.lease.lessor import Lessor
from kactors.etcd.messages.auth import AuthChanged, AuthCommand, Authorized
from kactors.etcd.messages.kv import (
    Compact,
    CompactResponse,
    DeleteRange,
    DeleteRangeResponse,
    Header,
    Put,
    PutResponse,
    Range,
    RangeResponse,
    Txn,
    TxnResponse,
)
from kactors.etcd.messages.lease import (
    LeaseCheckpoint,
    LeaseCheckpointed,
    LeaseExpire,
    LeaseExpired,
    LeaseGrant,
    LeaseGrantResponse,
    LeaseRevoke,
    LeaseRevokeResponse,
)
from kactors.etcd.messages.maintenance import AdvanceRevision, Alarm, AlarmResponse
from kactors.etcd.mvcc.kvstore import Mvcc
from kactors.etcd.mvcc.watchers import Watchers, WatchLimits
from kactors.etcd.server.alarms import Alarms
from kactors.etcd.server.membership import Membership
from kactors.etcd.server.txn import Writer, is_read_only
from kactors.wire import maker

#: A faster constructor of `Header`, which is needed for every response.
_make_header: Final = maker(Header)

#: The commands that a log entry can contain.
Command: TypeAlias = (
    Put
    | DeleteRange
    | Txn
    | Compact
    | LeaseGrant
    | LeaseRevoke
    | LeaseExpire
    | LeaseCheckpoint
    | Alarm
    | AdvanceRevision
    | AuthCommand
    | Authorized
)
#: The results of these commands.
Answer: TypeAlias = (
    PutResponse
    | DeleteRangeResponse
    | TxnResponse
    | CompactResponse
    | LeaseGrantResponse
    | LeaseRevokeResponse
    | LeaseExpired
    | LeaseCheckpointed
    | AlarmResponse
    | AuthChanged
    | EtcdError
)

#: The key that `AdvanceRevision` writes. Real etcd has no such key.
REVISION_KEY: Final = b"kactors/revision"


class Store:
    """The replicated state of one member.

    Attributes:
        cluster_id: the cluster ID in response headers.
        member_id: the member ID in response headers.
        applied_index: the index of the last applied entry.
        applied_term: the Raft term of that entry.
        mvcc: the keys with their history. The changes of a command become a new revision when
            `Mvcc.commit` is called. Until then, ``mvcc.read_revision`` is the revision that they
            will get, and ``mvcc.revision`` is still the previous one.
        lessor: the leases, and the keys that are attached to them.
        alarms: the active alarms, such as NOSPACE, under which writes are refused.
        auth: users, roles and permissions.
        membership: the members of the cluster. The member's `Applier` changes them, not `apply`.
        watchers: the watches of this member, which are not replicated.
    """

    def __init__(
        self,
        *,
        cluster_id: int = 0,
        member_id: int = 0,
        watch_limits: WatchLimits | None = None,
    ) -> None:
        self.cluster_id = cluster_id
        self.member_id = member_id
        self.applied_index = 0
        self.applied_term = 0
        self.mvcc = Mvcc()
        self.lessor = Lessor()
        self.alarms = Alarms()
        self.auth = AuthState()
        self.membership = Membership()
        self.watchers = Watchers(self.mvcc, self.header, watch_limits)
        # Executes ranges, puts, deletions and transactions on the keys and the leases.
        self._writer = Writer(self.mvcc, self.lessor, self.header)

    def header(self, revision: int) -> Header:
        """Return a response header for ``revision``."""
        return _make_header(
            self.cluster_id, self.member_id, revision, self.applied_term, self.applied_index
        )

    # Reading ----------------------------------------------------------------------------------

    def range(self, request: Range) -> RangeResponse:
        """Read keys from the present state; the caller must ensure that it is recent enough.

        As in etcd, alarms do not affect reads: even data that may be corrupt can be read.

        Raises:
            FutureRevision, Compacted: the revision is not readable.
        """
        return self._writer.range(request)

    def read_txn(self, request: Txn) -> TxnResponse:
        """Execute a read-only transaction without the log; see `range`."""
        assert is_read_only(request), f"{request} writes: it has to go through the log"
        return self._writer.txn(request)

    # The log ----------------------------------------------------------------------------------

    def apply(
        self, index: int, term: int, command: Command, *, answered: bool = True
    ) -> Answer | None:
        """Apply the log entry at ``index``, which must follow the last applied one.

        Args:
            term: the Raft term of the entry.
            command: the content of the entry.
            answered: whether a client of this member waits for the response. If not, the response
                of a put or a transaction is not built, which saves time on followers.

        Returns:
            The response, or the error with which the command is refused. None if no response was
                built, or if the entry was already applied, possibly before a restart.
        """
        if index <= self.applied_index:
            return None
        self.skip(index, term)  # The index advances even if the command is refused.
        try:
            self.alarms.check_writable(command)
            answer: Answer | None = None
            if answered:
                answer = _HANDLERS[type(command)](self, command)
            elif isinstance(command, Txn):
                self._writer.txn_silently(command)
            elif isinstance(command, Put):
                self._writer.put_silently(command)
            else:
                answer = _HANDLERS[type(command)](self, command)
        except EtcdError as refusal:
            # A handler must refuse a command before it changes any key.
            assert self.mvcc.read_revision == self.mvcc.revision, f"half of {command} was done"
            # The error is a result from here on, and must not keep the stack frames alive.
            return refusal.with_traceback(None)
        changes = self.mvcc.commit()
        if changes:
            self.watchers.notify(changes)
        return answer

    def skip(self, index: int, term: int) -> None:
        """Advance the applied index without executing a command.

        The member calls this for entries that have no command, such as a configuration change.
        """
        if index <= self.applied_index:
            return
        assert index == self.applied_index + 1, (
            f"entry {index} comes after {self.applied_index}: entries between them are missing"
        )
        self.applied_index = index
        self.applied_term = term

    # Commands ---------------------------------------------------------------------------------

    def _apply_put(self, command: Put) -> PutResponse:
        return self._writer.put(command)

    def _apply_delete_range(self, command: DeleteRange) -> DeleteRangeResponse:
        return self._writer.delete_range(command)

    def _apply_txn(self, command: Txn) -> TxnResponse:
        return self._writer.txn(command)

    def _apply_compact(self, command: Compact) -> CompactResponse:
        self.mvcc.compact(command.revision)
        self.watchers.note_compaction()
        return CompactResponse(self.header(self.mvcc.revision))

    def _apply_lease_grant(self, command: LeaseGrant) -> LeaseGrantResponse:
        lease = self.lessor.grant(command.id, max(command.ttl, 1))
        return LeaseGrantResponse(self.header(self.mvcc.revision), lease.id, lease.ttl)

    def _apply_lease_revoke(self, command: LeaseRevoke) -> LeaseRevokeResponse:
        self._end_lease(command.id)
        # The deletions are not committed yet, and the response must have their revision.
        return LeaseRevokeResponse(self.header(self.mvcc.read_revision))

    def _apply_lease_expire(self, command: LeaseExpire) -> LeaseExpired:
        """Revoke expired leases, each at its own revision.

        The command is ignored if its entry has another term than the one in which the leases were
        found expired. The leader has changed in between, and a new leader extends all leases.
        """
        ended = 0
        if command.term == self.applied_term:
            for lease in command.ids:
                if lease in self.lessor:
                    self._end_lease(lease)
                    self.watchers.notify(self.mvcc.commit())
                    ended += 1
        return LeaseExpired(self.header(self.mvcc.revision), ended)

    def _end_lease(self, lease: int) -> None:
        """Remove a lease, and delete the keys that are attached to it."""
        for key in self.lessor.revoke(lease):
            self.mvcc.delete(KeyRange.of(key, b""))  # An empty end means this key alone.

    def _apply_lease_checkpoint(self, command: LeaseCheckpoint) -> LeaseCheckpointed:
        """Record the remaining time of leases, so that a new leader does not renew them fully."""
        for checkpoint in command.checkpoints:
            self.lessor.checkpoint(checkpoint)
        return LeaseCheckpointed(self.header(self.mvcc.revision))

    def _apply_alarm(self, command: Alarm) -> AlarmResponse:
        return AlarmResponse(self.header(self.mvcc.revision), self.alarms.handle(command))

    def _apply_advance_revision(self, command: AdvanceRevision) -> PutResponse:
        """Skip revisions after a restore from a backup, so that none is used a second time.

        A key is written so that watchers learn of the new revision.
        """
        self.mvcc.revision = max(self.mvcc.revision, command.revision)
        return self._writer.put(Put(REVISION_KEY, b"%d" % command.revision))

    def _apply_auth_change(self, command: AuthCommand) -> AuthChanged:
        self.auth.apply(command)
        return AuthChanged(self.header(self.mvcc.revision))

    def _apply_authorized(self, command: Authorized) -> Answer:
        """Apply the write inside ``command``, unless users or roles changed since it was checked.

        ``command.revision`` is the version of the users and roles, not a revision of the keys.
        """
        if command.revision != self.auth.revision:
            raise AuthOldRevision
        self.alarms.check_writable(command.command)
        answer: Answer = _HANDLERS[type(command.command)](self, command.command)
        return answer

    # Snapshots --------------------------------------------------------------------------------

    def adopt(self, other: "Store") -> None:
        """Replace the state with that of ``other``, from a snapshot; watches continue.

        Ignored if ``other`` is not newer, because a late snapshot must not revert the state.
        """
        if other.applied_index <= self.applied_index:
            return
        self.applied_index = other.applied_index
        self.applied_term = other.applied_term
        self.mvcc = other.mvcc
        # The lessor is kept, because it must record that the old leases have ended.
        self.lessor.replace(other.lessor)
        self.alarms = other.alarms
        self.auth = other.auth
        self.membership = other.membership
        self.watchers.replace(self.mvcc)
        self._writer = Writer(self.mvcc, self.lessor, self.header)


#: The method for each type of command. `AuthCommand` is a union, whose types share one method.
_HANDLERS: Final[dict[type, Callable[[Store, Any], Answer]]] = {
    Put: Store._apply_put,
    DeleteRange: Store._apply_delete_range,
    Txn: Store._apply_txn,
    Compact: Store._apply_compact,
    LeaseGrant: Store._apply_lease_grant,
    LeaseRevoke: Store._apply_lease_revoke,
    LeaseExpire: Store._apply_lease_expire,
    LeaseCheckpoint: Store._apply_lease_checkpoint,
    Alarm: Store._apply_alarm,
    AdvanceRevision: Store._apply_advance_revision,
    Authorized: Store._apply_authorized,
    **dict.fromkeys(get_args(AuthCommand), Store._apply_auth_change),
}
