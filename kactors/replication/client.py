"""The client of a replicated state machine: finds the leader, and repeats requests safely.

The user's state machine runs as a `kactors.replication.Replica` actor on each of several hosts.
These *members* form a Raft *group*. A *command* changes the state and goes through the leader's
log; a *query* only reads it.

One use of a method of `ReplicaClient` is a *call*, which has one deadline and consists of
*attempts*. Each attempt goes to one replica. If that cannot serve it, it answers with a `Redirect`,
which may name the leader; otherwise the client tries the next host. A call is *in doubt* once an
attempt to change something may have been executed without an answer. This decides the error at the
deadline: `OutcomeUnknown` if it is in doubt, and `ClusterUnavailable` if nothing has changed.

Repeating a command is safe because of *sessions* (Ongaro's thesis, 6.3). The client opens one with
its first command, and numbers its commands. The replicas remember the result for each number, and
return it for a repetition. They keep a limited number of sessions, so one can expire.
"""

from collections.abc import Iterable, Sequence
from typing import Any, Final, overload

import attrs

from kactors.actors.actor import Actor
from kactors.actors.errors import HOST_SHUTTING_DOWN, NOT_EXECUTED, NotRunningError, RequestError
from kactors.actors.request import Request
from kactors.actors.requester import HostRequester, Requester
from kactors.actors.system import System
from kactors.replication.addresses import AddressBook, addresses_of
from kactors.replication.config import host_names
from kactors.replication.errors import (
    ClusterUnavailable,
    CommandFailed,
    LeadershipLost,
    MembershipRefused,
    OutcomeUnknown,
    Redirect,
    ReplicaConfigError,
    SessionExpired,
)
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
from kactors.replication.values import COMMAND_LIMITS, RESULT_LIMITS, pack, unpack
from kactors.runtime import Lock, Semaphore, cancelled_class, current_time, move_on_at, sleep
from kactors.transport.envelope import Address

#: The pause between two attempts, and between two polls of the members.
_PAUSE_SECONDS: Final = 0.05
#: If an attempt is cancelled after this time without an answer, its replica may be down.
_SILENCE_SECONDS: Final = 0.02
#: The time for which a host that is about to exit is left out.
_AVOID_SECONDS: Final = 3.0
#: The limits of the calls in flight, for small and for large commands and queries. More would only
#: wait at the leader, time out there, and be sent again.
_SMALL_CALLS_MAX: Final = 256
_LARGE_CALLS_MAX: Final = 8
_SMALL_BYTES_MAX: Final = 16 << 10


@attrs.define
class _Session:
    """The client's side of a session.

    Attributes:
        id: the ID that the group has given it.
        group: the ID of that group. A group that was founded anew refuses the session.
        issued: the number of commands so far, which is the sequence number of the next one.
        waiting: the sequence numbers of the unanswered commands, as a set in ascending order.
    """

    id: int
    group: int
    issued: int = 0
    waiting: dict[int, None] = attrs.field(factory=dict)


@attrs.define
class _Call:
    """The state of one call of the client, over all its attempts.

    Attributes:
        in_doubt: whether an attempt to change something may have been executed.
        problems: why the latest attempt at each host has failed.
    """

    timeout: float
    deadline: float
    in_doubt: bool = False
    problems: dict[str, str] = attrs.field(factory=dict)


class ReplicaClient:
    """Sends commands and queries to a group of `kactors.replication.Replica` actors.

    The client finds the leader, follows changes of the members, and repeats a request until it is
    answered or its time is up. A command is applied once however often it is repeated. Several
    tasks may share one client; their commands are then applied in any order. Beyond 256 commands
    and queries at a time, or 8 of over 16 KiB, calls wait in the client for their turn.

    Args:
        requester: the actor that uses the client, or the actor system of a host.
        name: the name under which the replicas are deployed.
        members: the hosts of the replicas; one that is up is enough.
        timeout: the seconds after which a call gives up, unless the call names another limit.
        attempt_seconds: the time to wait for one replica before the next one is asked.

    Raises:
        ReplicaConfigError: ``members`` is not a list of hosts, or a time is not positive.
    """

    def __init__(
        self,
        requester: Requester | System,
        name: str,
        members: Iterable[str],
        *,
        timeout: float = 30.0,
        attempt_seconds: float = 1.0,
    ) -> None:
        if not (timeout > 0 and attempt_seconds > 0):
            raise ReplicaConfigError(
                f"timeout is {timeout} and attempt_seconds is {attempt_seconds}: give more than 0"
            )
        self._requester = HostRequester(requester) if isinstance(requester, System) else requester
        self._owner = requester
        self._address_book = AddressBook()
        self._name = name
        self._hosts = host_names(members)
        #: The host for the next attempt, which all calls share; usually the leader.
        self._target = self._hosts[0]
        self._avoided_until: dict[str, float] = {}
        self._timeout = timeout
        self._attempt_seconds = attempt_seconds
        self._session: _Session | None = None
        self._opening_lock = Lock()
        self._small_slots = Semaphore(_SMALL_CALLS_MAX)
        self._large_slots = Semaphore(_LARGE_CALLS_MAX)

    @overload
    async def apply[ResultT](
        self, command: Request[ResultT], *, timeout: float | None = None
    ) -> ResultT: ...

    @overload
    async def apply(self, command: object, *, timeout: float | None = None) -> Any: ...

    async def apply(self, command: object, *, timeout: float | None = None) -> Any:
        """Apply a command exactly once, and return the result of the state machine's ``apply``.

        When this returns, a majority of the replicas has the command on disk. Until the time is up,
        the client repeats the command after lost messages, crashes and changes of the leader, so it
        raises no `kactors.actors.RequestError`. But each call is a new command: if you call this
        again after `OutcomeUnknown`, the change may be applied twice.

        A client opens a *session* with the group before its first command. If no majority is up,
        a client without a session has sent no command, and raises `ClusterUnavailable`. One with a
        session raises `OutcomeUnknown`, because a silent replica may have received the command.

        If the call is cancelled, the client stops repeating the command, but cannot take it back.
        As after `OutcomeUnknown`, it is applied once or not at all, possibly later.

        An exception of ``apply`` that is declared with `kactors.wire.remote_error` is raised here.
        Nothing is rolled back: what ``apply`` has changed before any exception remains.

        Args:
            timeout: the seconds for all attempts together; by default the client's, which is 30
                seconds unless it was given another.

        Raises:
            ClusterUnavailable: the time is up, and the command was certainly not applied. It is
                safe to send it again.
            OutcomeUnknown: the time is up after an attempt that may have arrived, or the client's
                session has expired after one. The command is applied once or not at all.
            CommandFailed: ``apply`` has raised an undeclared exception, and the replicas continue
                with what it has changed. Or the leader cannot read the command, which was then not
                applied.
            WireError: the command has a part that cannot be encoded, or is larger than 1 MiB. It
                was not sent.
        """
        data = pack(command, COMMAND_LIMITS)
        call = self._new_call(timeout)
        slots = await self._wait_for_slot(data, call)
        try:
            return await self._submit(data, call)
        finally:
            slots.release()

    async def _submit(self, data: bytes, call: _Call) -> Any:
        """Send a packed command; repeat it in a new session if the old one has expired."""
        while True:
            session = await self._open_session(call)
            sequence = session.issued
            session.issued += 1
            session.waiting[sequence] = None
            # The replicas may forget the results of all commands before the oldest unanswered one.
            oldest = next(iter(session.waiting))
            request = Submit(session.id, sequence, oldest, data, session.group)
            try:
                return _value_of(await self._request(request, call, writes=True))
            except SessionExpired as expired:
                if self._session is session:  # unless another task has opened a new one
                    self._session = None
                if call.in_doubt:
                    raise OutcomeUnknown(
                        "the client's session has expired, so it is unknown whether the command "
                        "was applied: use fewer clients, or raise ReplicaConfig.sessions_max"
                    ) from expired
            finally:
                del session.waiting[sequence]

    @overload
    async def query[ResultT](
        self, query: Request[ResultT], *, timeout: float | None = None
    ) -> ResultT: ...

    @overload
    async def query(self, query: object = None, *, timeout: float | None = None) -> Any: ...

    async def query(self, query: object = None, *, timeout: float | None = None) -> Any:
        """Return the result of the state machine's ``query``, as a linearizable read.

        The state includes every command that was answered before this call began. Nothing is
        written to the log, so a timeout or a cancellation leaves nothing behind, and this never
        raises `OutcomeUnknown`. An exception of ``query`` that is declared with
        `kactors.wire.remote_error` is raised here.

        Args:
            timeout: the seconds for all attempts together; by default the client's.

        Raises:
            ClusterUnavailable: no replica could confirm in time that its state is current, as when
                a majority is down.
            CommandFailed: ``query`` is missing, or has raised an undeclared exception.
            WireError: the query cannot be encoded, or is larger than 1 MiB.
        """
        data = pack(query, COMMAND_LIMITS)
        call = self._new_call(timeout)
        slots = await self._wait_for_slot(data, call)
        try:
            return _value_of(await self._request(Query(data), call))
        finally:
            slots.release()

    async def members(self, *, timeout: float | None = None) -> tuple[GroupMember, ...]:
        """Return the present members of the group.

        Raises:
            ClusterUnavailable: no replica has answered in time.
        """
        return (await self._request(ListMembers(), self._new_call(timeout))).members

    async def add_member(
        self, host: str, address: str | None = None, *, timeout: float | None = None
    ) -> None:
        """Add a host to the group, and wait until its replica has caught up and votes.

        Deploy the replica there before or while this waits. Adding a member again does no harm.

        Args:
            host: the name of the host.
            address: its endpoint, such as ``10.0.0.4:7000``, which the group keeps and tells to the
                transports of members and clients. It replaces the address of a present member.

        Raises:
            MembershipRefused: the leader's transport takes addresses of another form.
            ClusterUnavailable: the time is up, and the host was not added.
            OutcomeUnknown: the time is up. If the host was added, it gets its vote when it has
                caught up, and it counts in no majority until then.
        """
        host_names([host])  # raises an error if the name is invalid
        call = self._new_call(timeout)
        group = await self._request(AddMember(host, address), call, writes=True)
        if address and (host, address) not in addresses_of(group):
            raise OutcomeUnknown(
                f"{host} is a member, but the leader runs a release of kactors that keeps no "
                "addresses: upgrade all replicas, and call add_member again"
            )
        # The host is a member, so a timeout from here on must not say that nothing was changed.
        call.in_doubt = True
        while not any(member.host == host and member.votes for member in group.members):
            call.problems = {host: "it was added, but has not caught up; is its replica deployed?"}
            await sleep(_PAUSE_SECONDS)
            group = await self._request(ListMembers(), call)

    async def remove_member(self, host: str, *, timeout: float | None = None) -> None:
        """Remove a host from the group. Afterwards its replica can be stopped.

        Raises:
            MembershipRefused: the host is no member, or the others would have no majority.
            ClusterUnavailable, OutcomeUnknown: the time is up.
        """
        call = self._new_call(timeout)
        members = (await self._request(ListMembers(), call)).members
        ids = {member.host: member.id for member in members}
        if host not in ids:
            raise MembershipRefused(f"{host!r} is no member; the members are {', '.join(ids)}")
        # By ID, so that a delayed request cannot remove the host after it was added again.
        await self._request(RemoveMember(ids[host]), call, writes=True)

    def avoid(self, host: str) -> None:
        """Avoid a host that is about to exit, for three seconds.

        In that time it is asked only if it is named as the leader, or if all hosts are avoided.
        """
        self._avoided_until[host] = current_time() + _AVOID_SECONDS
        if self._target == host:
            self._target = self._host_after(host)

    def _new_call(self, timeout: float | None) -> _Call:
        seconds = self._timeout if timeout is None else timeout
        return _Call(seconds, current_time() + seconds)

    async def _wait_for_slot(self, data: bytes, call: _Call) -> Semaphore:
        """Wait until a call may be sent; return the semaphore that it must release."""
        slots = self._small_slots if len(data) <= _SMALL_BYTES_MAX else self._large_slots
        if not slots.value:
            call.problems["this client"] = "the call has had to wait for earlier ones"
        if not await acquire_slot(slots, call.deadline):
            raise self._time_is_up(call)
        return slots

    async def _open_session(self, call: _Call) -> _Session:
        """Return the client's session, which the first command opens for all."""
        if self._session is not None:
            return self._session
        with move_on_at(call.deadline):
            async with self._opening_lock:
                if self._session is None:
                    opened = await self._request(OpenSession(), call)
                    self._session = _Session(_value_of(opened), opened.group)
                return self._session
        raise self._time_is_up(call)

    async def _request[AnswerT: Result | Group](
        self, request: Request[AnswerT], call: _Call, *, writes: bool = False
    ) -> AnswerT:
        """Send a request to one replica after the other, until one of them executes it.

        Args:
            writes: whether a lost answer to this request puts the call in doubt.
        """
        attempts = 0
        while (remaining := call.deadline - current_time()) > 0:
            host, began = self._target, current_time()
            leader: str | None = None
            try:
                answer = await self._requester.request(
                    Address(host, self._name),
                    request,
                    timeout=min(remaining, self._attempt_seconds),
                )
            except Redirect as redirect:
                call.problems[host] = redirect.reason
                leader = redirect.leader
                # A replica that lags may list earlier members, so no host is forgotten here.
                self._hosts = tuple(dict.fromkeys((*self._hosts, *redirect.hosts)))
                self._learn_addresses(redirect.addresses)
            except CommandFailed as refusal:
                # This leader cannot decode the command, but an earlier one may have accepted it.
                if not call.in_doubt:
                    raise
                raise OutcomeUnknown(f"{refusal}. Another leader may have it.") from refusal
            except (RequestError, LeadershipLost) as error:
                call.problems[host] = str(error)
                if writes and not isinstance(error, NOT_EXECUTED):
                    call.in_doubt = True
                if isinstance(error, NotRunningError) and error.state == HOST_SHUTTING_DOWN:
                    self.avoid(host)
            except cancelled_class():
                # Move on to the next host. Otherwise a caller that always cancels before the
                # attempt times out would ask the same dead replica for ever.
                if self._target == host and current_time() - began > _SILENCE_SECONDS:
                    self._target = self._host_after(host)
                raise
            else:
                self._hosts = _hosts_in(answer)
                self._learn_addresses(
                    addresses_of(answer) if isinstance(answer, Group) else answer.addresses
                )
                return answer
            if self._target == host:  # unless another task has moved on already
                self._target = leader or self._host_after(host)
            attempts += 1
            if attempts > 1:  # the first retry goes at once, as it usually follows a redirect
                await sleep(_PAUSE_SECONDS)
        raise self._time_is_up(call)

    def _learn_addresses(self, addresses: Sequence[tuple[str, str]]) -> None:
        """Give the host's transport the network addresses that a replica has reported."""
        owner = self._owner
        if addresses and isinstance(owner, Actor | System):
            self._address_book.learn(
                owner.life.system if isinstance(owner, Actor) else owner, addresses
            )

    def _host_after(self, host: str) -> str:
        """Return the next host in round-robin order, skipping those that are avoided."""
        position = self._hosts.index(host) + 1 if host in self._hosts else 0
        order = self._hosts[position:] + self._hosts[:position]
        # Hosts that are not avoided tie at `now`, so the first of them wins. If all are avoided, as
        # in a quick rolling restart, the one that has exited first is likely to be back first.
        now = current_time()
        return min(order, key=lambda one: max(now, self._avoided_until.get(one, now)))

    def _time_is_up(self, call: _Call) -> OutcomeUnknown | ClusterUnavailable:
        """Return the error for a call whose deadline has passed."""
        problems = "; ".join(f"{host}: {text}" for host, text in sorted(call.problems.items()))
        text = f"no result from the replicas of {self._name!r} within {call.timeout:g} s"
        if problems:
            text += f" ({problems})"
        if call.in_doubt:
            return OutcomeUnknown(f"{text}. The request may still take effect.")
        return ClusterUnavailable(f"{text}. Nothing was changed.")


async def acquire_slot(slots: Semaphore, deadline: float) -> bool:
    """Acquire a semaphore, without a task switch if it is free; return False at the deadline."""
    if slots.value:
        slots.acquire_nowait()
        return True
    with move_on_at(deadline):
        await slots.acquire()
        return True
    return False


def _hosts_in(answer: Result | Group) -> tuple[str, ...]:
    if isinstance(answer, Result):
        return answer.hosts
    return tuple([member.host for member in answer.members])


def _value_of(result: Result) -> Any:
    """Return the state machine's result, or raise its exception."""
    value = unpack(result.value, RESULT_LIMITS, strict=False)
    if isinstance(value, Exception):
        raise value
    return value
