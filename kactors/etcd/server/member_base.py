"""The base class of a member's services: access to its parts, and writes to the log."""

from collections.abc import Callable, Sequence
from typing import Any, ClassVar, Final, Protocol

from kactors.actors.actor import Actor
from kactors.actors.mailbox import MailboxPolicy
from kactors.actors.pending_reply import PendingReply
from kactors.actors.stream_writer import StreamWriter
from kactors.etcd.driver.driver import Driver
from kactors.etcd.errors import EtcdError, NoLeader, NoSpace, RequestTooLarge
from kactors.etcd.lease.keeper import LeaseKeeper
from kactors.etcd.member_url import MemberUrl
from kactors.etcd.messages.maintenance import Alarm, AlarmAction, AlarmType
from kactors.etcd.messages.watch import Watch, WatchResponse
from kactors.etcd.server.alarms import Quota
from kactors.etcd.server.applier import EntryResult, MemberUpdated
from kactors.etcd.server.config import MemberConfig
from kactors.etcd.server.reconfiguration import Reconfiguration
from kactors.etcd.server.store import Command, Store
from kactors.etcd.server.upkeep import Upkeep
from kactors.etcd.server.validation import TxnsReply
from kactors.etcd.server.watch_server import WatchServer
from kactors.interpreter import classes
from kactors.raft.status import Status as RaftStatus
from kactors.raft.status import status_of
from kactors.replication.applier import Proposer
from kactors.replication.reads import Reader
from kactors.runtime.hardware import UNLIMITED_PROCESS
from kactors.transport.envelope import Address
from kactors.wire import encode, maker

Log = Callable[[str], None]
"""Writes one line of a member's log for its operators."""

Learn = Callable[[MemberUrl], None]
"""Receives a member's address; in the live world, enters it into the transport's address book."""


class MemberLog(Protocol):
    """What the services need of a `Driver`, which documents the methods."""

    def leads(self) -> bool:
        """Return whether this member believes that it is the leader."""

    def not_leader(self) -> EtcdError:
        """Return the error for a request that requires the leader."""

    def submit(self, data: bytes, entered: object, proposer: Proposer) -> None:
        """Propose a log entry, and pass its result to ``proposer``."""

    async def propose(self, data: bytes, entered: object) -> EntryResult:
        """Propose a log entry, and return its result after it is applied."""

    def read_when_current(self, reader: Reader) -> None:
        """Wake ``reader`` once this member has applied everything committed before the call."""

    async def read_barrier(self) -> None:
        """Wait until this member has applied everything committed before the call."""


class MemberWatches(Protocol):
    """What the services need of a `WatchServer`, which documents the methods."""

    async def serve(self, request: Watch, out: StreamWriter[WatchResponse]) -> None:
        """Serve one watch."""

    def want_progress(self, reader: Address) -> None:
        """Send a progress response on every watch of ``reader``."""


@classes.frozen
class Parts:
    """The parts of a running member.

    Attributes:
        store: the replicated state.
        driver: runs the Raft core.
        leases: renews and expires leases.
        reconfiguration: changes the members of the cluster.
        upkeep: takes snapshots and removes compacted data.
    """

    store: Store
    driver: Driver
    leases: LeaseKeeper
    watches: WatchServer
    reconfiguration: Reconfiguration
    upkeep: Upkeep


@classes.frozen(eq=False, weakref_slot=False)
class Written:
    """A write request whose response is sent when the log entry is applied.

    Attributes:
        reply: the pending reply to the client's request.
        driver: provides the current leader, if another leader's entry has replaced this one.
    """

    reply: PendingReply[Any]
    driver: MemberLog

    def wake(self, outcome: EntryResult | None) -> None:
        """Send the result of the write."""
        if outcome is None:
            self.reply.refuse(self.driver.not_leader())
        elif isinstance(outcome, EtcdError):
            self.reply.refuse(outcome)
        else:
            self.reply.answer(outcome)


_make_written: Final = maker(Written)


class MemberBase(Actor):
    """The base class of a member's services.

    Requests and watches count together; `MemberConfig.watches_max` leaves room for the former.

    Args:
        learn: called with the addresses of other members.
        log: called with each log message.

    Attributes:
        process: the process to which the member charges its work.
        on_applied: called with the store after the member has started, and after each change; a
            hook for observers in the same process.
    """

    mailbox: ClassVar[MailboxPolicy] = MailboxPolicy(requests_max=100_000)

    def __init__(
        self, config: MemberConfig, *, learn: Learn | None = None, log: Log | None = None
    ) -> None:
        self.config = config
        self._quota = Quota(config.quota_bytes)
        self._learn = learn or _ignore
        self._log = log or _ignore
        self._parts: Parts | None = None
        self.process = UNLIMITED_PROCESS
        self.on_applied: list[Callable[[Store], None]] = []

    @property
    def parts(self) -> Parts:
        """The parts of the member.

        Raises:
            NoLeader: the member has not started yet; the request was not executed.
        """
        if self._parts is None:
            raise NoLeader
        return self._parts

    @property
    def store(self) -> Store:
        """The replicated state; raises as `parts`."""
        return self.parts.store

    @property
    def driver(self) -> MemberLog:
        """The way into the log; raises as `parts`."""
        return self.parts.driver

    @property
    def watches(self) -> MemberWatches:
        """The server of watches; raises as `parts`."""
        return self.parts.watches

    @property
    def raft_status(self) -> RaftStatus | None:
        """The status of this member's Raft core; None before it has started."""
        return None if self._parts is None else status_of(self._parts.driver.raft)

    @property
    def leads(self) -> bool:
        """True if this member believes that it is the leader."""
        return self._parts is not None and self._parts.driver.leads()

    async def wait_scrubbed(self) -> None:
        """Wait until all compacted data is removed."""
        await self.parts.upkeep.wait_scrubbed()

    def check_rights(self, request: object, sender: Address) -> None:
        """Check a client's permissions; without the service for authentication, all have all."""

    async def write(self, command: Command) -> EntryResult:
        """Write a command to the log; return its result after it is applied.

        Raises:
            EtcdError: the command was refused; the class gives the reason, and whether the result
                is known.
        """
        if not self._has_room_for(command):
            await self._raise_alarm()
            raise NoSpace
        return await self.driver.propose(self._encode_within_limit(command), command)

    def write_for(self, reply: PendingReply[Any], command: Command) -> None:
        """Write a command to the log; its result is sent to ``reply``.

        Raises:
            EtcdError: as `write`, if the error is known immediately.
        """
        if self._has_room_for(command):
            driver = self.driver
            entered = self.entered_for(reply.source, command)
            # What came as bytes enters the log as these bytes.
            data = reply.payload if entered is command else None
            if data is None or len(data) > self.config.request_bytes_max:
                data = self._encode_within_limit(entered)
            driver.submit(data, entered, _make_written(reply, driver))
        else:
            self.start_soon(self._refuse_for_space, reply, name="no space")

    def write_all_for(
        self, reply: PendingReply[Any], encoded: Sequence[bytes], commands: Sequence[Command]
    ) -> None:
        """Write several commands to the log in order; `TxnsReply` answers ``reply``.

        Raises:
            EtcdError: as `write`, if the error is known immediately; then no command was written.
        """
        if not all(map(self._has_room_for, commands)):
            self.start_soon(self._refuse_for_space, reply, name="no space")
            return
        driver = self.driver
        entries = []
        for data, command in zip(encoded, commands, strict=True):
            entered = self.entered_for(reply.source, command)
            as_sent = entered is command and len(data) <= self.config.request_bytes_max
            entries.append((data if as_sent else self._encode_within_limit(entered), entered))
        whole = TxnsReply(reply, len(entries), driver.not_leader)
        for (data, entered), part in zip(entries, whole.parts, strict=True):
            try:
                driver.submit(data, entered, part)
            except EtcdError:  # the leadership was lost over one of those before
                part.wake(None)

    def entered_for(self, source: Address, command: Command) -> Command:
        """Return a command as it is written to the log for a client."""
        del source
        return command

    async def _refuse_for_space(self, reply: PendingReply[Any]) -> None:
        try:
            await self._raise_alarm()
        except EtcdError as error:
            reply.refuse(error)
        else:
            reply.refuse(NoSpace())

    def _has_room_for(self, command: Command) -> bool:
        """Return whether the quota allows a command; raise `EtcdError` if not the leader."""
        driver, store = self.driver, self.store
        if not driver.leads():
            raise driver.not_leader()
        return self._quota.allows(command, store.mvcc.file_bytes)

    async def enter(self, update: MemberUpdated) -> EntryResult:
        """Write an update of a member to the log; return its result. Raises as `write`."""
        return await self.driver.propose(self._encode_within_limit(update), update)

    def _encode_within_limit(self, entered: Command | MemberUpdated) -> bytes:
        data = encode(entered)
        if len(data) > self.config.request_bytes_max:
            raise RequestTooLarge
        return data

    async def _raise_alarm(self) -> None:
        """Activate the alarm NOSPACE once."""
        if not self.store.alarms.is_on(AlarmType.NOSPACE):
            self._log(f"the store is full: more than {self.config.quota_bytes} bytes")
            member = self.store.member_id
            alarm = Alarm(AlarmAction.ACTIVATE, member, AlarmType.NOSPACE)
            await self.driver.propose(encode(alarm), alarm)


def _ignore(_: object) -> None:
    """Do nothing; the default of an optional callback."""
