"""One replica of a user's state machine, as an actor.

The user writes a class with ``apply``, ``snapshot`` and ``restore``, and deploys a `Replica` of it
on several hosts. These *members* form a Raft *group*, and apply the same commands in the same
order. This module handles the messages of clients and other members, and connects these parts:

* `Startup` opens the disk. If that is empty, it *founds* a new group with the other first members,
  or joins the existing one. The *head* of the storage has the IDs of the group and of this member.
* `Raft` is the algorithm, without I/O. The `Driver` runs it with the disk and a clock, and calls
  back the replica, for example to send messages.
* `ReplicatedState` wraps the user's state machine. It also has the members' hosts, and the clients'
  *sessions*, by which a repeated command is recognized and applied only once.
* `Snapshotter` saves the state from time to time, so that the log can be cut.
* A `Comparer` detects a state that differs from the other replicas'. While it has an *objection*,
  the replica refuses clients.

A request that this replica cannot serve is refused with a `Redirect`, which tells the client to try
again, at the leader if that is known. A new member is a *learner*, without a vote, until it has
caught up.

The actor framework calls methods marked ``@handles`` for one-way messages and ``@serves`` for
requests, by the type of their argument. It restarts an actor that raises an exception, except for
`GaveUpError`. A host is either real ("live") or part of a simulation (`SimulatedHost`).
"""

import errno
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from typing import Final, cast

from kactors.actors.actor import Actor
from kactors.actors.errors import GaveUpError, leaves, text_of
from kactors.actors.handlers import handles, serves
from kactors.actors.supervision import RestartPolicy
from kactors.raft.config import Config
from kactors.raft.configuration import Action, ConfChange, MemberChange
from kactors.raft.core import Raft
from kactors.raft.errors import ConfChangeRefused
from kactors.raft.messages import Heartbeat, Message
from kactors.replication.addresses import AddressBook, set_address
from kactors.replication.comparison import Comparison
from kactors.replication.config import ELECTION_TICKS, ReplicaConfig, host_names
from kactors.replication.driver import Driver
from kactors.replication.driver_interface import DriverErrors
from kactors.replication.errors import (
    CommandFailed,
    LeadershipLost,
    MembershipRefused,
    Redirect,
    SessionExpired,
)
from kactors.replication.membership import due_change, keeps_majority
from kactors.replication.messages import (
    AddMember,
    Group,
    GroupMember,
    ListMembers,
    OpenSession,
    Query,
    RemoveMember,
    Result,
    Submit,
)
from kactors.replication.peer_batcher import batches
from kactors.replication.peer_messages import (
    AskFounding,
    CompareAt,
    Founding,
    RaftMessages,
    StateHash,
)
from kactors.replication.snapshots import Snapshotter
from kactors.replication.startup import Startup
from kactors.replication.state import (
    Comparer,
    MemberAddress,
    NewSession,
    ReplicatedState,
    StateApplier,
    StateMachine,
    StateStorage,
)
from kactors.replication.state_checker import SimulatedHost, StateChecker
from kactors.replication.values import COMMAND_LIMITS, unpack
from kactors.runtime import move_on_after, open_nursery, sleep
from kactors.storage.errors import WalBrokenError
from kactors.transport.envelope import Address
from kactors.transport.errors import EndpointError
from kactors.wire import WireError, encode, evolve

#: The parameters are the state, the result of an entry, and the errors that refuse a request.
_Driver = Driver[ReplicatedState, bytes | SessionExpired, Redirect | LeadershipLost]

#: A later member's ID is this plus the index of the entry that adds it, so no ID is used twice.
_ADDED_ID_BASE: Final = 1000
#: The size of the entries that a leader sends to one member without an acknowledgement.
_INFLIGHT_BYTES_MAX: Final = 8 << 20
#: The time for closing the log after a failure; the disk may not respond.
_CLOSE_SECONDS: Final = 1.0
#: The interval at which a removal looks whether enough members have answered.
_POLL_SECONDS: Final = 0.05
#: Errors of the disk that need an operator, unlike a lack of space.
_PERMANENT_ERRNOS: Final = (
    errno.EACCES,
    errno.EPERM,
    errno.EROFS,
    errno.ENOTDIR,
    errno.EISDIR,
    errno.ENOENT,
)


class Replica[MachineT: StateMachine](Actor):
    """One replica of a state machine. Deploy it under the same name on each host of its group.

    The replica keeps its log and snapshots on its host's disk, in the directory ``replica-NAME``.
    Use a `kactors.replication.ReplicaClient` to send it commands.

    While its disk is full or fails, the replica is restarted again and again. If it can never serve
    again, because its state differs from the others' or it cannot read its log, its host gives up.

    Args:
        machine: returns the `StateMachine` in its initial state; usually its class.
        members: the hosts of the group's first members. It matters only while the disk is empty:
            a new group starts when all of them are up, and a replica that was added later or has
            lost its disk asks them how to join.
        config: timing and limits.

    Raises:
        ReplicaConfigError: ``members`` is not a list of hosts, or the state machine lacks a method.

    Example:
        >>> from kactors.actors import World
        >>> from kactors.replication import Replica, ReplicaClient
        >>> class Total:
        ...     value = 0
        ...
        ...     def apply(self, amount):
        ...         self.value += amount
        ...         return self.value
        ...
        ...     def snapshot(self):
        ...         return self.value
        ...
        ...     def restore(self, snapshot):
        ...         self.value = snapshot
        >>> hosts = ["a", "b", "c"]
        >>> async def add_twice(system):
        ...     client = ReplicaClient(system, "total", hosts)
        ...     return [await client.apply(2), await client.apply(3)]
        >>> with World() as world:
        ...     for name in hosts:
        ...         world.add_host(name).deploy(lambda: Replica(Total, hosts), "total")
        ...     world.call("a", add_twice)
        [2, 5]
    """

    # Practically no limit on restarts: a full disk may have room again at any time.
    restart_policy = RestartPolicy(intensity=1_000_000, backoff_max=5.0)

    def __init__(
        self,
        machine: Callable[[], MachineT],
        members: Iterable[str],
        config: ReplicaConfig | None = None,
    ) -> None:
        self._first_hosts = host_names(members)
        self._config = config or ReplicaConfig()
        self._state = ReplicatedState(machine, lambda problem: self.logger.exception("%s", problem))
        self._driver: _Driver | None = None
        #: The hosts of the members, and of senders that this replica's log does not name yet.
        self._peers: dict[int, str] = {}
        #: The hosts of the present members, and their network addresses as (host, address). Both
        #: go to clients with each result and redirect, so that they follow changes of the group.
        self._hosts: tuple[str, ...] = ()
        self._addresses: tuple[tuple[str, str], ...] = ()
        self._address_book = AddressBook()
        #: The same object as `_comparer` on a live host, where it needs messages; else None.
        self._comparison: Comparison | None = None
        self._warned_of_other_id = False
        self._has_handed_over = False

    @property
    def machine(self) -> MachineT:
        """This replica's state machine, which may lag behind the leader's; do not change it."""
        return cast("MachineT", self._state.machine)

    @property
    def leads(self) -> bool:
        """True if this replica believes that it is the leader."""
        return self._driver is not None and self._driver.leads()

    @property
    def term(self) -> int:
        """The latest term of Raft that this replica knows; 0 until it has opened its disk."""
        return 0 if self._driver is None else self._driver.raft.term

    async def on_start(self) -> None:
        """Open the disk and start Raft in the background; requests are redirected until then."""
        self._state.raises_assertions = isinstance(self.host, SimulatedHost)
        self._startup = Startup(self, self._first_hosts, self._state)
        self.start_soon(self._run, name="replica")

    async def on_stop(self) -> None:
        """Transfer the leadership, write pending data and close the disk."""
        if (driver := self._driver) is not None:
            await self._hand_over()
            await driver.close()

    async def _hand_over(self) -> None:
        """Transfer the leadership to another member, if this replica leads."""
        if self._running_driver().hand_over():
            await sleep(self._config.tick_seconds / 2)  # the messages need a moment to leave

    async def _run(self) -> None:
        """Open the storage and serve; after a failure, decide whether a restart can help."""
        storage = None
        try:
            storage = await self._startup.open_storage()
            await self._serve(storage)
        except Exception as error:
            self._driver = None
            if storage is not None and not isinstance(self.host, SimulatedHost):
                with suppress(WalBrokenError, OSError), move_on_after(_CLOSE_SECONDS):
                    await storage.wal.close()  # otherwise each restart would leak an open file
            _give_up_unless_transient(error)
            raise

    async def _serve(self, storage: StateStorage) -> None:
        """Restore the state, build Raft and its driver, and run them until the replica stops."""
        state = self._state
        # A state machine's class sets this attribute if deleted data must leave the disk soon.
        storage.cuts_log_at_snapshots = getattr(type(state.machine), "cuts_log_at_snapshots", False)
        if storage.store is not None:  # the content of the latest snapshot
            state.restore(storage.store)
            storage.store = None  # it would keep a second copy of the state in memory
        raft = Raft(
            Config(
                member=storage.head.member_id,
                boot=storage.head.boot,
                chance=lambda term, attempt: self.random("election", term, attempt),
                joining=True,  # the startup has decided whether the storage may be empty
                election_ticks=ELECTION_TICKS,
                max_inflight_bytes=_INFLIGHT_BYTES_MAX,
                forward_proposals=False,
            ),
            storage.log,
            applied_index=state.applied_index,
        )
        self._comparer = self._new_comparer(raft, storage)
        self._comparer.restored()
        errors: DriverErrors[Redirect | LeadershipLost] = DriverErrors(
            not_leader=self._redirect,
            overloaded=lambda: self._busy("too many entries are uncommitted"),
            leader_changed=LeadershipLost,
        )
        driver = self._driver = Driver(
            raft,
            storage,
            StateApplier(state, self._comparer),
            self,
            tick_seconds=self._config.tick_seconds,
            errors=errors,
        )
        self._snapshots = Snapshotter(
            driver,
            self._config.snapshots,
            dump=state.dump,
            size=lambda: (0, state.snapshot_bytes),
            log=self.logger.info,
            warn=self.logger.warning,
        )
        self.applied()  # take over the members from the restored state
        async with open_nursery() as nursery:
            nursery.start_soon(driver.run, name="driver")
            nursery.start_soon(self._snapshots.run, name="snapshots")
            nursery.start_soon(self._maintain_voters, name="voters")
            if self._comparison is not None:
                # If the state turns out to differ, record that on disk and stop for good.
                await self._comparison.differs.wait()
                failure = await self._startup.forbid_restart(self._comparison.objection)
                await self._hand_over()
                raise failure

    def _new_comparer(self, raft: Raft, storage: StateStorage) -> Comparer:
        """Return the comparer: simulated replicas share a process, and live ones send hashes."""
        host, state, group = self.host, self._state, storage.head.cluster_id
        if isinstance(host, SimulatedHost):
            return StateChecker(state, host, group, storage.log.term)
        self._comparison = Comparison(self, raft, state, group, self._config)
        return self._comparison

    def _running_driver(self) -> _Driver:
        """Return the driver; raise `Redirect` if the replica has not started yet."""
        if self._driver is None:
            raise self._busy(self._startup.status)
        return self._driver

    def _redirect(self, leader: int | None) -> Redirect:
        """Return the refusal that sends a client to the leader with this ID, if there is one."""
        host = None if leader is None else self._peers.get(leader)
        reason = f"its leader is {host}" if host else "it has no leader"
        return Redirect(host, self._hosts, reason, self._addresses)

    def _busy(self, reason: str) -> Redirect:
        """Return a refusal that names no leader, so that the client tries the next host."""
        return Redirect(None, self._hosts, reason, self._addresses)

    def _refuse_if_state_is_disputed(self) -> None:
        if self._comparer.objection:
            raise self._busy(self._comparer.objection)

    # Callbacks of the driver ------------------------------------------------------------------

    def send_to_member(self, member: int, messages: Sequence[Message]) -> None:
        """Send Raft messages to another member."""
        host = self._peers.get(member)
        if host is not None:
            head = self._running_driver().storage.head
            for batch in batches(messages):
                self.send(
                    Address(host, self.name),
                    RaftMessages(head.cluster_id, head.member_id, member, batch),
                )

    def role_changed(self) -> None:
        """Log the new role."""
        raft = self._running_driver().raft
        leader = self._redirect(raft.leader)  # only for its text, which names the leader
        self.logger.info("%s in term %d; %s", raft.role.value, raft.term, leader)

    def applied(self) -> None:
        """Take a snapshot if one is due, and follow changes of the members."""
        driver = self._running_driver()
        self._snapshots.follow()
        if driver.applier.members_changed:
            driver.applier.members_changed = False
            self._peers.update(self._state.hosts)
            self._hosts = tuple(self._state.hosts.values())
            self._addresses = tuple(self._state.addresses.items())
            self._address_book.learn(self.life.system, self._addresses)
            self.logger.info("the members are %s", ", ".join(self._hosts) or "not known yet")
            if self._first_hosts == (self.host.name,) and len(self._hosts) > 1:
                self.logger.warning(
                    "with an empty disk this replica would found a second group: list the other "
                    "hosts in its members before its next start"
                )

    def ticked(self) -> None:
        """Let another member lead while this one cannot serve the others; compare states."""
        driver = self._running_driver()
        if driver.disk_hangs():
            driver.hand_over()
        # A host that shuts down refuses requests long before it stops this actor, so hand over
        # early. Do it only once: the next leader may be shutting down too, and hand it back.
        elif self.life.system.shutdown_deadline is not None and not self._has_handed_over:
            self._has_handed_over = driver.hand_over()
        self._comparer.ticked()

    # Messages of other replicas ---------------------------------------------------------------

    @handles
    def on_raft_messages(self, batch: RaftMessages, sender: Address) -> None:
        """Pass messages of another member of this group to Raft."""
        if self._driver is None:
            return
        head = self._driver.storage.head
        if (batch.group, batch.target) != (head.cluster_id, head.member_id):
            # The messages are for another group or member, and are dropped. If a leader outside
            # this group counts this replica as its member, then this one was founded by mistake.
            is_claimed = batch.target == head.member_id and sender.host not in self._hosts
            if is_claimed and any(isinstance(message, Heartbeat) for message in batch.messages):
                raise GaveUpError(
                    f"this replica has founded a second group beside the one that {sender.host} "
                    "leads: move its directory away, and list that group's hosts in its members"
                )
            if not self._warned_of_other_id:
                self._warned_of_other_id = True
                self.logger.warning(
                    "%s takes this replica for another member. If this host was removed and added "
                    "again, stop it, delete the replica's directory, and list present members.",
                    sender.host,
                )
        elif self._peers.setdefault(batch.sender, sender.host) == sender.host:
            # An unknown sender was just noted, so that it can be answered. A known ID from
            # another host is ignored.
            try:
                self._driver.step(batch.messages, batch.sender)
            except Exception as error:
                _give_up_unless_transient(error)
                raise

    @handles
    def on_compare_at(self, request: CompareAt) -> None:
        """Take part in a comparison of the states."""
        if self._comparison is not None:
            self._comparison.compare_at(request)

    @handles
    def on_state_hash(self, report: StateHash) -> None:
        """Compare the state of another member with this one's."""
        if self._comparison is not None:
            self._comparison.receive(report)

    @serves
    def on_ask_founding(self, _request: AskFounding) -> Founding:
        """Answer a starting replica whether, and with whom, this one has founded a group."""
        if self._startup.founding is None:
            raise self._busy(self._startup.status)
        return self._startup.founding

    # Requests of clients ----------------------------------------------------------------------

    @serves
    async def on_open_session(self, _request: OpenSession) -> Result:
        """Open a session through the log."""
        group = self._running_driver().storage.head.cluster_id
        return evolve(await self._propose(NewSession(self._config.sessions_max)), group=group)

    @serves
    async def on_submit(self, request: Submit) -> Result:
        """Apply a command through the log."""
        self._decoded(request.command)  # a command that no replica can decode would stop them all
        if self.leads:
            self._refuse_if_state_is_disputed()
        if request.group != self._running_driver().storage.head.cluster_id:
            raise SessionExpired  # in this group, its ID may be that of another client's session
        return await self._propose(request)

    async def _propose(self, command: NewSession | MemberAddress | Submit) -> Result:
        """Append a command to the log as leader, and return its result when it is applied."""
        value = await self._running_driver().propose(encode(command), command)
        assert isinstance(value, bytes), "the driver raises results that are errors"
        return Result(value, self._hosts, self._addresses)

    @serves
    async def on_query(self, request: Query) -> Result:
        """Answer a query after everything that was committed before it is applied here."""
        await self._running_driver().read_barrier()
        self._refuse_if_state_is_disputed()
        result = self._state.query(self._decoded(request.query))
        self._comparer.queried(request.query, result)
        return Result(result, self._hosts, self._addresses)

    def _decoded(self, data: bytes) -> object:
        """Return a client's command or query; only the leader refuses one that it cannot read."""
        try:
            return unpack(data, COMMAND_LIMITS)
        except WireError as problem:
            if not self.leads:
                raise self._running_driver().not_leader() from problem
            raise CommandFailed(
                f"{self.host.name} cannot read the command, and has not applied it ({problem}): "
                "upgrade all replicas before clients send it"
            ) from problem

    @serves
    async def on_list_members(self, _request: ListMembers) -> Group:
        """Return the present members."""
        await self._running_driver().read_barrier()
        return self._group()

    @serves
    async def on_add_member(self, request: AddMember) -> Group:
        """Add a host as a learner; `_maintain_voters` promotes it."""
        raft = await self._confirm_leadership()
        if request.address and request.address != self._state.addresses.get(request.host):
            try:
                set_address(self.life.system, request.host, request.address)
            except EndpointError as problem:
                raise MembershipRefused(str(problem)) from problem
            await self._propose(MemberAddress(request.host, request.address))
            raft = await self._confirm_leadership()
        if request.host not in self._hosts:
            step = MemberChange(Action.ADD_LEARNER, _ADDED_ID_BASE + raft.log.last_index + 1)
            await self._change(ConfChange((step,), context=request.host.encode()))
        return self._group()

    @serves
    async def on_remove_member(self, request: RemoveMember) -> Group:
        """Remove a member, unless the others could not continue without it."""
        raft = await self._confirm_leadership()
        # Only answers from now on count: a new leader takes every member for active at first.
        since = raft.now + 1
        while (host := self._state.hosts.get(request.id)) is not None:
            # Remove it once a majority of the remaining voters has answered. Refuse if not even
            # those that seemed active before are a majority. Otherwise wait for more answers.
            if keeps_majority(raft, request.id, since):
                await self._change(ConfChange((MemberChange(Action.REMOVE, request.id),)))
                break
            if not keeps_majority(raft, request.id):
                raise MembershipRefused(
                    f"without {host}, the members that are up would not be a majority: start the "
                    "others, or remove those that are down first"
                )
            await sleep(_POLL_SECONDS)  # a whole tick may outlast the client's attempt
            raft = await self._confirm_leadership()
        return self._group()

    async def _confirm_leadership(self) -> Raft:
        """Return Raft's core, after making sure that this replica leads and knows the members."""
        driver = self._running_driver()
        await driver.read_barrier()
        if not driver.leads():
            raise driver.not_leader()
        if driver.raft.membership.active_index > self._state.applied_index:
            raise self._busy("it is applying another change of members")
        return driver.raft

    async def _change(self, change: ConfChange) -> None:
        """Commit a change of the members; if Raft refuses it for now, make the client retry."""
        try:
            await self._running_driver().change_configuration(change)
        except ConfChangeRefused as refused:
            raise self._busy(refused.reason.value) from refused

    def _group(self) -> Group:
        driver = self._running_driver()
        raft = driver.raft
        members = [
            GroupMember(
                host,
                member,
                raft.membership.active.is_voter(member),
                member == raft.leader,
                self._state.addresses.get(host),
            )
            for member, host in self._state.hosts.items()
        ]
        return Group(driver.storage.head.cluster_id, tuple(members))

    async def _maintain_voters(self) -> None:
        """As leader, give a vote to members that were added or have lost their disks."""
        driver = self._running_driver()
        while True:
            await sleep(self._config.tick_seconds)
            step = due_change(driver.raft) if driver.leads() else None
            if step is not None:
                with suppress(Redirect, LeadershipLost):  # the leader tries again
                    await self._change(ConfChange((step,)))


def _give_up_unless_transient(error: Exception) -> None:
    """Raise `GaveUpError` for an error that a restart cannot cure.

    For a transient error of the disk this returns, and the caller raises the error itself. The same
    goes for an `AssertionError`, which must reach a test unchanged.
    """
    for cause in leaves(error):  # the error may be an exception group
        if isinstance(cause, GaveUpError):
            raise cause
        is_transient = isinstance(cause, OSError) and cause.errno not in _PERMANENT_ERRNOS
        if not (is_transient or isinstance(cause, WalBrokenError | AssertionError)):
            raise GaveUpError(text_of(cause)) from cause
