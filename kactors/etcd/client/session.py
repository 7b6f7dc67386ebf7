"""The session of a client: selects the members to send requests to, and retries.

Theory of operation
===================

A request is sent to one member at a time. Its result belongs to one of four groups:

* a response, or an error that every member would return: that is the result;
* *not executed* (no leader, not the leader, not started, overloaded): the request is sent to the
leader that
  the member has named, or after a short pause to the next member;
* *unknown* (no response in time, or the member has stopped or lost its leadership): a read is
repeated at
  another member. A write is not: it may have been applied, and repeating it could undo later writes
  of other clients;
* *final*: the timeout has passed, or the request itself is the cause, because it or its response is
  too large, or because it made the member fail. It is not sent to another member then.

Writes, and all other requests that only the leader serves, go to the last known leader, or to the
leader that a responding member names. Reads go to the members in turn. A member that has not
responded is *suspect* until it responds, and is tried last. From time to time a small status
request, sent beside a request to another member, probes a suspect; no request waits for the probe.
If the suspects are so many that they may be the quorum, a request that another member has not
executed goes to one of them next.
"""

from collections.abc import Callable, Sequence
from typing import Any, Final

from kactors.actors.errors import (
    ActorFailedError,
    AnswerTooLargeError,
    DeadlineExceededError,
    LifeOverError,
    MessageTooLargeError,
    NoSuchActorError,
    NotRunningError,
    OverloadedError,
    RequestError,
    UnhandledError,
    UnreadableError,
)
from kactors.actors.request import Request, StreamRequest
from kactors.actors.requester import Requester
from kactors.actors.stream_reader import StreamReader
from kactors.errors import KactorsError
from kactors.etcd.auth.errors import AuthOldRevision
from kactors.etcd.client_errors import BadUrl, ClusterUnavailable, OutcomeUnknown
from kactors.etcd.errors import (
    EtcdError,
    LeaderChanged,
    NoLeader,
    NotLeader,
    RequestTimedOut,
    Stopped,
    TimedOutApplying,
    TimedOutConnectionLost,
    TimedOutLeaderFailed,
    TooManyRequests,
    UnhealthyCluster,
)
from kactors.etcd.member_url import MemberUrl
from kactors.etcd.messages.cluster import MemberList
from kactors.etcd.messages.maintenance import Status
from kactors.runtime import current_time, open_nursery, sleep
from kactors.transport.envelope import Address

#: Errors after which it is certain that nothing was done.
_NOT_HERE: Final = (
    AuthOldRevision,
    NoLeader,
    NotLeader,
    TooManyRequests,
    UnhealthyCluster,
    NoSuchActorError,
    NotRunningError,
    OverloadedError,
    UnhandledError,
    UnreadableError,
)
#: Errors of a member that will not respond soon to any client.
_SILENCE: Final = (DeadlineExceededError, LifeOverError)
#: Errors that leave the outcome of a request unknown, as does every other `RequestError`.
_UNKNOWN: Final = (
    LeaderChanged,
    RequestTimedOut,
    Stopped,
    TimedOutApplying,
    TimedOutConnectionLost,
    TimedOutLeaderFailed,
)
_PAUSE_SECONDS: Final = 0.05
_PAUSE_SECONDS_MAX: Final = 0.5
#: Seconds after which a member that has not responded is probed again.
_SUSPICION_SECONDS: Final = 10.0
#: Less than this is no time at all: a clock counts nanoseconds, and sums of floats do not.
_MOMENT_SECONDS: Final = 1e-6


class _NoAnswer(KactorsError):
    """A member did not respond when it was asked for the leader."""


class Session:
    """The session of one client with a cluster.

    Args:
        requester: sends the requests.
        endpoints: the addresses of members, at least one.
        timeout: the timeout of a call in seconds, including retries.
        attempt_timeout: the timeout of one attempt that can be repeated, in seconds.
        learn: called with the addresses of members that were not among the endpoints.
        is_down: returns whether a host is known to be off; no request waits for its member.

    Attributes:
        timeout: the timeout of a call in seconds.
    """

    def __init__(
        self,
        requester: Requester,
        endpoints: Sequence[Address],
        *,
        timeout: float,
        attempt_timeout: float,
        learn: Callable[[MemberUrl], None] | None = None,
        is_down: Callable[[str], bool] | None = None,
    ) -> None:
        if not endpoints:
            raise ValueError("a client needs at least one endpoint: give the members' addresses")
        self.timeout = timeout
        self._requester = requester
        self._endpoints = list(dict.fromkeys(endpoints))
        self._attempt_timeout = attempt_timeout
        self._learn = learn
        self._is_down = is_down
        self._next = 0
        self._leader: Address | None = None
        self._term = 0  # in which it was found to lead
        # The last terms in which members that are gone were leaders. After a restart a member can
        # lead only in a later term; members that name it for an older one have stale information.
        self._lost: dict[Address, int] = {}
        self._suspects: dict[Address, float] = {}  # and when they are to be asked again
        self._members: dict[int, Address] = {}

    def open_stream(self, target: Address, message: StreamRequest[Any]) -> StreamReader[Any]:
        """Open a stream from one member."""
        return self._requester.open_stream(target, message)

    def endpoint(self) -> Address:
        """Return the next member to try; suspects come last."""
        first = self._next % len(self._endpoints)
        in_turn = self._endpoints[first:] + self._endpoints[:first]
        if not (self._suspects or self.is_off(in_turn[0])):
            return in_turn[0]
        return min(in_turn, key=lambda one: (self.is_off(one), self._suspects.get(one, 0.0)))

    def is_off(self, address: Address) -> bool:
        """Return whether the host of a member is known to be off."""
        return self._is_down is not None and self._is_down(address.host)

    def turn_away(self, address: Address, *, silent: bool = False) -> None:
        """Use another member from now on; a silent one is suspect until it responds."""
        if silent:
            self._suspects[address] = current_time() + _SUSPICION_SECONDS
        elif self.endpoint() == address:
            self._next += 1
        if self._leader == address:
            self._leader = None

    async def read[AnswerT](self, message: Request[AnswerT]) -> AnswerT:
        """Send a read to any member.

        Raises:
            ClusterUnavailable: no member has responded in time.
            AnswerTooLargeError: the response exceeds the maximum size.
            EtcdError: the cluster refuses the request.
        """
        self._next += 1
        return await self._request_with_retries(message, leader=False, repeatable=True)

    async def read_from_leader[AnswerT](self, message: Request[AnswerT]) -> AnswerT:
        """Send the leader a request that can safely be repeated. Raises as `read`."""
        return await self._request_with_retries(message, leader=True, repeatable=True)

    async def write[AnswerT](self, message: Request[AnswerT]) -> AnswerT:
        """Send the leader a request that must not be repeated automatically.

        Raises:
            OutcomeUnknown: the request may have been executed.
            ClusterUnavailable: the request was certainly not executed.
            EtcdError: the cluster refuses the request.
        """
        return await self._request_with_retries(message, leader=True, repeatable=False)

    async def ask_one[AnswerT](self, address: Address, message: Request[AnswerT]) -> AnswerT:
        """Send a request to one specific member.

        Raises:
            RequestError: the member has not responded.
            EtcdError: the member refuses the request.
        """
        return await self._requester.request(address, message, timeout=self.timeout)

    async def _request_with_retries[AnswerT](
        self, message: Request[AnswerT], *, leader: bool, repeatable: bool
    ) -> AnswerT:
        end = current_time() + self.timeout
        pause = _PAUSE_SECONDS
        problem: Exception | None = None
        detour: Address | None = None
        while (left := end - current_time()) > _MOMENT_SECONDS:
            if self._leader is not None and self.is_off(self._leader):
                self._leader = None
            address = (self._leader if leader else None) or detour or self.endpoint()
            detour = None
            patience = min(left, self._attempt_timeout)
            try:
                if leader and address != self._leader:
                    address = await self._find_leader(address, patience)
                if not repeatable:
                    patience = end - current_time()
                    if patience <= _MOMENT_SECONDS:
                        break  # finding the leader has taken all of the time
                answer = await self._request(address, message, patience)
            except (_NoAnswer, *_NOT_HERE) as raised:
                problem = raised
                self.turn_away(address, silent=isinstance(raised, _NoAnswer))
                if isinstance(raised, NotLeader) and await self._follow(
                    raised.leader_hint, address
                ):
                    continue
                if isinstance(raised, NoLeader | NoSuchActorError | NotRunningError):
                    detour = self._suspect_instead_of(address)
            except (RequestError, *_UNKNOWN) as raised:
                problem = raised
                self._note_doubt(raised, address, message, repeatable=repeatable)
                if isinstance(raised, ActorFailedError) and not raised.interrupted:
                    break  # the next member would fail over it, too
                continue
            else:
                self._suspects.pop(address, None)
                if leader:
                    self._leader = address
                return answer
            await sleep(min(pause, max(0.0, end - current_time())))
            pause = min(2 * pause, _PAUSE_SECONDS_MAX)
        raise ClusterUnavailable(
            f"nobody could serve {message!r:.200} within {self.timeout} s; the last said: {problem}"
        ) from problem

    def _suspect_instead_of(self, refuser: Address) -> Address | None:
        """Return the suspect to try next, if the suspects may have a quorum without ``refuser``."""
        others = [
            one
            for one in self._endpoints
            if one in self._suspects and one != refuser and not self.is_off(one)
        ]
        if 2 * len(others) < len(self._endpoints):
            return None
        suspect = min(others, key=self._suspects.__getitem__)
        self._suspects[suspect] = current_time() + _SUSPICION_SECONDS  # they take turns
        return suspect

    def _note_doubt(
        self, error: Exception, address: Address, message: object, *, repeatable: bool
    ) -> None:
        """Handle the unknown result of a request.

        Raises:
            OutcomeUnknown: the request cannot be repeated.
            MessageTooLargeError, AnswerTooLargeError: repeating the request would not help.
        """
        if isinstance(error, MessageTooLargeError):
            raise error
        if isinstance(error, LifeOverError):
            self._lost[address] = self._term
        self.turn_away(address, silent=isinstance(error, _SILENCE))
        if not repeatable:
            raise OutcomeUnknown(
                f"{message!r:.200} was sent to {address}, and then: {error}"
            ) from error
        if isinstance(error, AnswerTooLargeError):
            raise error

    async def _request[AnswerT](
        self, address: Address, message: Request[AnswerT], patience: float
    ) -> AnswerT:
        """Send a request to one member and return its response; probe a suspect that is due."""
        now = current_time()
        due = next((suspect for suspect, at in self._suspects.items() if at <= now), None)
        if due is None or due == address:
            return await self._requester.request(address, message, timeout=patience)
        self._suspects[due] = now + _SUSPICION_SECONDS
        outcome: AnswerT | KactorsError
        async with open_nursery() as nursery:
            nursery.start_soon(self._probe, due)
            try:
                outcome = await self._requester.request(address, message, timeout=patience)
            except KactorsError as problem:
                outcome = problem
            nursery.cancel_scope.cancel("the request has ended")
        if isinstance(outcome, KactorsError):
            raise outcome
        return outcome

    async def _probe(self, suspect: Address) -> None:
        """Send a status request to a suspect member."""
        try:
            await self._requester.request(suspect, Status(), timeout=self._attempt_timeout)
        except KactorsError:
            return
        self._suspects.pop(suspect, None)

    async def _follow(self, member: int, told_by: Address, term: int = 0) -> bool:
        """Record ``member`` as the leader; return whether its address is known.

        Args:
            member: the ID of the leader.
            told_by: the address of the member that has named it.
            term: the leader's term; 0 if unknown.
        """
        if member and member not in self._members:
            await self._discover(told_by)
        led_by = self._members.get(member)
        is_gone = led_by is None or term <= self._lost.get(led_by, -1) or self.is_off(led_by)
        self._leader = None if is_gone else led_by
        self._term = term
        return self._leader is not None

    async def _find_leader(self, address: Address, patience: float) -> Address:
        """Ask a member for the leader, so that writes are not sent to other members.

        Raises:
            _NoAnswer: the member has not responded.
        """
        try:
            status = await self._requester.request(address, Status(), timeout=patience)
        except RequestError as problem:
            raise _NoAnswer(problem) from problem
        if status.leader == status.header.member_id:
            self._leader, self._term = address, status.raft_term
        elif not await self._follow(status.leader, address, status.raft_term):
            raise NoLeader
        assert self._leader is not None, "somebody leads"
        return self._leader

    async def _discover(self, address: Address) -> None:
        """Ask one member for the addresses of the others."""
        try:
            listed = await self._requester.request(
                address, MemberList(linearizable=False), timeout=self._attempt_timeout
            )
        except RequestError, EtcdError:
            return
        for member in listed.members:
            for text in (*member.client_urls, *member.peer_urls)[:1]:
                try:
                    url = MemberUrl.parse(text)
                except BadUrl:
                    continue
                self._members[member.id] = url.address
                if url.address not in self._endpoints and self._learn is not None:
                    self._learn(url)
