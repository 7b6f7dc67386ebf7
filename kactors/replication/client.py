"""The client of a replicated state machine: finds the leader, and repeats requests safely."""

from collections.abc import Iterable, Sequence
from typing import Any, Final, TypeVar, overload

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

ResultT = TypeVar("ResultT")
AnswerT = TypeVar("AnswerT", bound=Result | Group)

_PAUSE_SECONDS: Final = 0.05
#: An attempt that is cancelled sooner says nothing about its replica.
_SILENCE_SECONDS: Final = 0.02
#: The time for which a host that is about to exit is left out.
_AVOID_SECONDS: Final = 3.0
#: The calls in flight. More would only wait at the leader, time out there, and be sent again.
_SMALL_CALLS_MAX: Final = 256
_LARGE_CALLS_MAX: Final = 8
_SMALL_BYTES_MAX: Final = 16 << 10


@attrs.define
class _Session:
    """The client's side of a session; ``waiting`` has the numbers of its unanswered commands."""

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
        self._book = AddressBook()
        self._name = name
        self._hosts = host_names(members)
        self._target = self._hosts[0]
        self._avoided_until: dict[str, float] = {}
        self._timeout = timeout
        self._attempt_seconds = attempt_seconds
        self._session: _Session | None = None
        self._opening = Lock()
        self._small, self._large = Semaphore(_SMALL_CALLS_MAX), Semaphore(_LARGE_CALLS_MAX)

    @overload
    async def apply(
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
        call = self._begin(timeout)
        places = await self._take_place(data, call)
        try:
            return await self._submit(data, call)
        finally:
            places.release()

    async def _submit(self, data: bytes, call: _Call) -> Any:
        while True:
            session = await self._open_session(call)
            sequence, session.issued = session.issued, session.issued + 1
            session.waiting[sequence] = None
            request = Submit(session.id, sequence, next(iter(session.waiting)), data, session.group)
            try:
                return _value_of(await self._request(request, call, writes=True))
            except SessionExpired as expired:
                if self._session is session:
                    self._session = None
                if call.in_doubt:
                    raise OutcomeUnknown(
                        "the client's session has expired, so it is unknown whether the command "
                        "was applied: use fewer clients, or raise ReplicaConfig.sessions_max"
                    ) from expired
            finally:
                del session.waiting[sequence]

    @overload
    async def query(self, query: Request[ResultT], *, timeout: float | None = None) -> ResultT: ...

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
        call = self._begin(timeout)
        places = await self._take_place(data, call)
        try:
            return _value_of(await self._request(Query(data), call))
        finally:
            places.release()

    async def members(self, *, timeout: float | None = None) -> tuple[GroupMember, ...]:
        """Return the present members of the group.

        Raises:
            ClusterUnavailable: no replica has answered in time.
        """
        return (await self._request(ListMembers(), self._begin(timeout))).members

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
        host_names([host])
        call = self._begin(timeout)
        group = await self._request(AddMember(host, address), call, writes=True)
        if address and (host, address) not in addresses_of(group):
            raise OutcomeUnknown(
                f"{host} is a member, but the leader runs a release of kactors that keeps no "
                "addresses: upgrade all replicas, and call add_member again"
            )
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
        call = self._begin(timeout)
        members = (await self._request(ListMembers(), call)).members
        ids = {member.host: member.id for member in members}
        if host not in ids:
            raise MembershipRefused(f"{host!r} is no member; the members are {', '.join(ids)}")
        # By ID, so that a delayed request cannot remove the host after it was added again.
        await self._request(RemoveMember(ids[host]), call, writes=True)

    def avoid(self, host: str) -> None:
        """For three seconds, ask a host that is about to exit only if it leads, or none is left."""
        self._avoided_until[host] = current_time() + _AVOID_SECONDS
        if self._target == host:
            self._target = self._host_after(host)

    def _begin(self, timeout: float | None) -> _Call:
        seconds = self._timeout if timeout is None else timeout
        return _Call(seconds, current_time() + seconds)

    async def _take_place(self, data: bytes, call: _Call) -> Semaphore:
        """Wait until a call may be sent; return the semaphore that it must release."""
        places = self._small if len(data) <= _SMALL_BYTES_MAX else self._large
        if not places.value:
            call.problems["this client"] = "the call has had to wait for earlier ones"
        if not await take_place(places, call.deadline):
            raise self._time_is_up(call)
        return places

    async def _open_session(self, call: _Call) -> _Session:
        """Return the client's session, which the first command opens for all."""
        if self._session is not None:
            return self._session
        with move_on_at(call.deadline):
            async with self._opening:
                if self._session is None:
                    opened = await self._request(OpenSession(), call)
                    self._session = _Session(_value_of(opened), opened.group)
                return self._session
        raise self._time_is_up(call)

    async def _request(
        self, request: Request[AnswerT], call: _Call, *, writes: bool = False
    ) -> AnswerT:
        """Send a request to one replica after the other, until one of them executes it."""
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
                self._learn(redirect.addresses)
            except CommandFailed as refusal:
                if not call.in_doubt:
                    raise
                raise OutcomeUnknown(f"{refusal}. Another leader may have it.") from refusal
            except (RequestError, LeadershipLost) as error:
                call.problems[host] = str(error)
                call.in_doubt |= writes and not isinstance(error, NOT_EXECUTED)
                if isinstance(error, NotRunningError) and error.state == HOST_SHUTTING_DOWN:
                    self.avoid(host)
            except cancelled_class():
                # Or callers that give up before an attempt does would ask a dead replica for ever.
                if self._target == host and current_time() - began > _SILENCE_SECONDS:
                    self._target = self._host_after(host)
                raise
            else:
                self._hosts = _hosts_in(answer)
                self._learn(addresses_of(answer) if isinstance(answer, Group) else answer.addresses)
                return answer
            if self._target == host:  # unless another task has moved on already
                self._target = leader or self._host_after(host)
            attempts += 1
            if attempts > 1:
                await sleep(_PAUSE_SECONDS)
        raise self._time_is_up(call)

    def _learn(self, addresses: Sequence[tuple[str, str]]) -> None:
        owner = self._owner
        if addresses and isinstance(owner, Actor | System):
            self._book.learn(owner.life.system if isinstance(owner, Actor) else owner, addresses)

    def _host_after(self, host: str) -> str:
        position = self._hosts.index(host) + 1 if host in self._hosts else 0
        order = self._hosts[position:] + self._hosts[:position]
        # If all are avoided, as in a quick rolling restart, the first to exit is back first.
        now = current_time()
        return min(order, key=lambda one: max(now, self._avoided_until.get(one, now)))

    def _time_is_up(self, call: _Call) -> OutcomeUnknown | ClusterUnavailable:
        problems = "; ".join(f"{host}: {text}" for host, text in sorted(call.problems.items()))
        text = f"no result from the replicas of {self._name!r} within {call.timeout:g} s"
        text += f" ({problems})" if problems else ""
        if call.in_doubt:
            return OutcomeUnknown(f"{text}. The request may still take effect.")
        return ClusterUnavailable(f"{text}. Nothing was changed.")


async def take_place(places: Semaphore, deadline: float) -> bool:
    """Acquire a semaphore, without a checkpoint if it is free; return False at the deadline."""
    if places.value:
        places.acquire_nowait()
        return True
    with move_on_at(deadline):
        await places.acquire()
        return True
    return False


def _hosts_in(answer: Result | Group) -> tuple[str, ...]:
    if isinstance(answer, Result):
        return answer.hosts
    return tuple([member.host for member in answer.members])


def _value_of(result: Result) -> Any:
    value = unpack(result.value, RESULT_LIMITS, strict=False)
    if isinstance(value, Exception):
        raise value
    return value
