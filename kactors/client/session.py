"""One request to the apiservers: the choice of the replica, and retries.

Theory of operation
===================

The result of a request belongs to one of four groups:

* a response, or a refusal that every replica would return: that is the result. So is 500 for a
  write, for instance because an admission webhook cannot be called;
* *not executed*: the replica did not run, or answered 429 or 503 with a time after which to retry.
  Reads and writes are sent again, to another replica if possible, or else after that time;
* *unknown*: no response in time, the replica ended, or answered 502 or 504. A read is retried at
  another replica, even after 500. A write is not: it may have been executed, and a retry could undo
  later writes;
* *final*: the timeout has passed, or the request itself is the cause, because it or its response is
  too large, or because it made the replica fail. It is not sent to another replica then.

With `ClientConfig.client_go`, a call also ends once every replica has refused it, and after ten
retries that the apiserver has asked for. Its caller then backs off by its own rules.

Two additional requests may be sent during a request, and end with it (`_accompanied`):

* probes of suspect replicas, see `kactors.client.balancer`: a read that a replica answers from
  memory. Any response, even a refusal, proves that the replica works;
* a second copy of a read, to another replica, if the first one does not answer. This costs a task
  for each read, so it is done only if no message from the first replica has arrived right before.
  The first response counts. The second copy does not cancel the first, so a slow read does not
  become slower.

Source: client-go ``rest/request.go`` and ``rest/with_retry.go`` for what is repeated; that a write
whose fate is unknown is an error of its own is ours.
"""

from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from math import inf
from typing import Final, TypeAlias

import attrs

from kactors.actors.errors import (
    ActorFailedError,
    AnswerTooLargeError,
    DeadlineExceededError,
    MessageTooLargeError,
    NoSuchActorError,
    NotRunningError,
    OverloadedError,
    RequestError,
    UnhandledError,
    UnreadableError,
)
from kactors.actors.requester import Requester
from kactors.actors.system_messages import SYSTEM, WatchActor
from kactors.api.codec import decode
from kactors.api.errors import ApiError, from_status
from kactors.api.requests import CALLS_WEBHOOKS, WRITE_SECONDS_MAX, ApiRequest, ApiResponse
from kactors.client.balancer import MOMENT, Attempt, Balancer, Probe
from kactors.client.config import ClientConfig
from kactors.client.errors import Unavailable, WriteOutcomeUnknown
from kactors.client.rate_limiter import Backoff, BucketRateLimiter
from kactors.errors import KactorsError
from kactors.runtime import cancelled_class, current_time, move_on_after, open_nursery, sleep
from kactors.transport.envelope import Address
from kactors.wire import evolve

Guard = Callable[[], float]
"""Asked right before a write leaves: for how many seconds may it be carried out? May raise."""

_Settle: TypeAlias = Callable[[ApiResponse | Exception], None]
_Companion: TypeAlias = Callable[[_Settle], Awaitable[None]]

READS: Final = frozenset({"get", "list", "watch"})

#: Errors after which it is certain that nothing was done.
_NOT_CARRIED_OUT: Final = (
    NoSuchActorError,
    NotRunningError,
    OverloadedError,
    UnhandledError,
    UnreadableError,
)
#: Errors for which the request itself is to blame: it would fare no better elsewhere.
_AT_FAULT: Final = (ActorFailedError, AnswerTooLargeError, MessageTooLargeError)
#: Status codes after which the outcome of a write is unknown.
UNKNOWN_CODES: Final = (502, 504)
#: The request by which a session connects anew.
DIAL: Final = WatchActor("")
_PAUSE_FIRST: Final = 0.05
_PAUSE_LONGEST: Final = 1.0
#: client-go repeats a request so often if the answer has ``Retry-After``.
RETRIES_MAX: Final = 10
#: Linux reports "no route to host" after three unanswered ARP requests.
_NO_ROUTE_SECONDS: Final = 3.0
#: A component of a real cluster needs so much longer for a write than the simulated messages take.
#: The writes of a rollout follow each other, so this decides how long a proxy's rules are stale.
_WRITE_SECONDS: Final = 0.02
#: The query of a read that is served from the cache.
_BY_HEART: Final = {"resourceVersion": "0"}


class Session:
    """A client's connection to the apiservers, which may be shared within a program.

    Args:
        requester: sends the requests.
        config: the apiservers and the timeouts.
        balancer: chooses the replica for each request; by default a new one.

    Attributes:
        waits_for_webhooks: whether writes that call admission webhooks may exceed the timeouts.
    """

    def __init__(
        self, requester: Requester, config: ClientConfig, balancer: Balancer | None = None
    ) -> None:
        self.requester = requester
        self.config = config
        self.waits_for_webhooks = True
        self.balancer = balancer or Balancer(
            config.replicas,
            requester.random("client", "balancer"),
            silence=config.silence,
            ping=config.ping,
            keeps_connections=config.client_go,
            is_down=config.is_down,
        )
        self._jitter = requester.random("client", "retries")
        self._limiter = BucketRateLimiter(config.qps, config.burst) if config.qps else None

    def impatient(self, seconds: float) -> "Session":
        """Return a session with a time limit for each call, and half of it for each replica.

        With `ClientConfig.client_go` one replica has all the time, because no other would be
        tried. The calls are not delayed by client-side rate limits.
        """
        patience = seconds if self.config.client_go else seconds / 2
        config = attrs.evolve(
            self.config, timeout=seconds, read_timeout=patience, write_timeout=patience, qps=0.0
        )
        session = Session(self.requester, config, self.balancer)
        session.waits_for_webhooks = False
        return session

    async def call(self, request: ApiRequest, guard: Guard | None = None) -> ApiResponse:
        """Send a request, and retry it as long as that is safe and there is time.

        Args:
            guard: called before each attempt, if it is a write.

        Raises:
            ApiError: the request was refused.
            WriteOutcomeUnknown: the request is a write that may have been executed.
            Unavailable: no replica has responded in time; the request was not executed.
        """
        config, reads = self.config, request.verb in READS
        config.on_request(request)
        wait = 0.0 if self._limiter is None else max(0.0, self._limiter.when(request))
        if wait := wait + (_WRITE_SECONDS if config.client_go and not reads else 0.0):
            await sleep(wait)
        end = current_time() + config.timeout
        backoff: Backoff | None = None
        problem: Exception | None = None
        refusals = retries = 0
        longest = config.read_timeout if reads else config.write_timeout
        while (left := end - current_time()) > MOMENT:
            patience = min(left, longest)
            if guard is not None and not reads:
                # A leader's write must not outlast its lease.
                patience = min(patience, guard())
            attempt = self.balancer.begin()
            try:
                patience = await self._connect(attempt, patience) if config.client_go else patience
                response = await self._send(attempt, request, patience, reads=reads)
                if response.code == CALLS_WEBHOOKS:
                    response = await self._send_patiently(request, guard)
                return response  # noqa: TRY300 - either request may have to be repeated
            except _Again as again:
                pause, wanted = again.pause, _retry_after(again.problem)
                if isinstance(again.problem, ApiError) or not isinstance(problem, ApiError):
                    problem = again.problem  # an apiserver's error is more useful than a timeout
                if again.has_waited:
                    continue
                retries += wanted > 0
                is_late = isinstance(again.problem, DeadlineExceededError)
                refusals += not (wanted or is_late)
                # client-go would still wait for the answer, so a slow read must get through.
                longest *= 2 if is_late and config.client_go else 1
            if config.client_go and (retries > RETRIES_MAX or refusals >= len(config.replicas)):
                break
            if self.balancer.all_suspected():
                # No back-off while another replica is left: failing over should be immediate.
                backoff = backoff or Backoff(self._jitter, _PAUSE_FIRST, _PAUSE_LONGEST)
                until_free = self.balancer.stuck_seconds() or inf
                pause = max(pause, min(backoff.next(), until_free), wanted)
            pause = max(pause, self._limiter.when(request) if wanted and self._limiter else 0.0)
            if pause >= end - current_time():
                break
            if pause:
                await sleep(pause)
        if isinstance(problem, ApiError):
            raise problem
        is_refused = config.client_go and refusals >= len(config.replicas)
        within = "" if is_refused else f" within {config.timeout:g} s"
        raise Unavailable(
            f"{_name(request)}: no replica has served it{within}; the last problem: {problem}"
        ) from problem

    async def _connect(self, attempt: Attempt, patience: float) -> float:
        """Return the time that an attempt has on client-go's connection.

        Raises:
            _Again: there is no connection, and the replica's host is off or does not answer.
        """
        if attempt.connection.lost_at > attempt.sent_at + MOMENT:
            return min(patience, self.balancer.stuck_seconds() or patience)
        if not self.config.is_down(attempt.address.host):
            return (
                await self._dial(attempt, patience) if self.balancer.all_suspected() else patience
            )
        attempt.failed()
        if all(self.config.is_down(replica.host) for replica in self.config.replicas):
            await sleep(min(patience, _NO_ROUTE_SECONDS / len(self.config.replicas)))
        raise _Again(Unavailable(f"no route to host {attempt.address.host}"))

    async def _dial(self, attempt: Attempt, patience: float) -> float:
        """Wait until the replica's host can be reached; return what is left of the time.

        The opening of a stream is repeated like a SYN, and costs the apiserver nothing. So a call
        gets through within a second after a partition, not only after its own timeout.

        Raises:
            _Again: the host has not answered.
        """
        host = Address(attempt.address.host, SYSTEM)
        try:
            with move_on_after(patience) as scope, suppress(RequestError):
                async with self.requester.open_stream(host, DIAL) as answers:
                    await answers.receive()
        except cancelled_class():
            attempt.abandoned()
            raise
        if scope.cancelled_caught:
            attempt.failed(silently=True)
            raise _Again(DeadlineExceededError(host.host, "connect", patience), has_waited=True)
        attempt.connection.answered(current_time())
        return max(MOMENT, attempt.sent_at + patience - current_time())

    async def _send(
        self, attempt: Attempt, request: ApiRequest, patience: float, *, reads: bool
    ) -> ApiResponse:
        """Send a request once, and probes of suspect replicas beside it."""
        probes = self.balancer.probes(attempt)
        doubtful = reads and attempt.unheard
        if not probes and not doubtful:
            return await self._attempt(attempt, request, patience, reads=reads)
        send = partial(self._attempt, attempt, request, patience, reads=reads)
        beside: list[_Companion] = [partial(self._probe, probe) for probe in probes]
        if doubtful:
            beside.append(partial(self._send_copy, attempt, request, patience))
        return await _accompanied(send, beside)

    async def _send_patiently(self, request: ApiRequest, guard: Guard | None) -> ApiResponse:
        """Send a write again, with the time that the apiserver allows for its webhooks."""
        if guard is not None:
            # A leader's write cannot end within its Lease here; upstream's need not, either.
            guard()
        request = evolve(request, can_wait=False)
        return await self._send(self.balancer.begin(), request, WRITE_SECONDS_MAX + 1, reads=False)

    async def _probe(self, probe: Probe, _: _Settle) -> None:
        """Probe a suspect replica by a read that it answers from memory."""
        question = ApiRequest(
            verb="get",
            group="",
            version="v1",
            resource="namespaces",
            name="default",
            query=_BY_HEART,
            token=self.config.token(),
        )
        patience = self.balancer.silence
        try:
            response = await self.requester.request(probe.address, question, timeout=patience)
        except KactorsError:
            return
        if response.code < 500:
            probe.passed()

    async def _send_copy(
        self, first: Attempt, request: ApiRequest, patience: float, settle: _Settle
    ) -> None:
        """Send a read to a second replica if the first does not answer in time."""
        while (seconds := first.silent_in) > MOMENT:
            await sleep(seconds)
        if self.balancer.all_suspected():
            return
        second = self.balancer.begin()
        try:
            settle(await self._attempt(second, request, patience, reads=True))
        except _Again:
            return
        except KactorsError as refusal:
            settle(refusal)

    async def _attempt(
        self, attempt: Attempt, request: ApiRequest, patience: float, *, reads: bool
    ) -> ApiResponse:
        """Send the request to one replica.

        Raises:
            _Again: the request can be repeated.
            ApiError, WriteOutcomeUnknown: the request cannot be repeated.
        """
        try:
            response = await self.requester.request(attempt.address, request, timeout=patience)
        except _NOT_CARRIED_OUT as problem:
            attempt.failed()
            raise _Again(problem) from problem
        except RequestError as problem:
            attempt.failed(silently=isinstance(problem, DeadlineExceededError))
            is_bystander = isinstance(problem, ActorFailedError) and problem.interrupted
            if reads and isinstance(problem, _AT_FAULT) and not is_bystander:
                raise Unavailable(f"{_name(request)} cannot be served: {problem}") from problem
            if reads:
                raise _Again(problem) from problem
            raise _outcome_unknown_error(request, attempt, problem) from problem
        except cancelled_class():
            attempt.given_up()
            raise
        except BaseException:
            attempt.abandoned()
            raise
        if response.code < 400:
            attempt.answered()
            return response
        error = from_status(decode(response.body))
        error.warnings = response.warnings
        faulty = error.code == 503 or error.code in UNKNOWN_CODES or (reads and error.code == 500)
        if faulty:  # also if a write may not be repeated: those that follow fare better elsewhere
            attempt.failed()
        else:
            attempt.answered()
        if error.code == 429 and error.retry_after_s:
            raise _Again(error, pause=float(error.retry_after_s))
        if faulty and (reads or (error.code == 503 and error.retry_after_s)):
            raise _Again(error)
        if error.code in UNKNOWN_CODES:
            raise _outcome_unknown_error(request, attempt, error)
        raise error


class _Again(Exception):  # control flow within this module; never seen outside
    """The request had no effect, so it may be sent again."""

    def __init__(self, problem: Exception, *, pause: float = 0.0, has_waited: bool = False) -> None:
        super().__init__(problem)
        self.has_waited = has_waited
        self.problem = problem
        self.pause = pause


async def _accompanied(
    work: Callable[[], Awaitable[ApiResponse]], companions: list[_Companion]
) -> ApiResponse:
    """Return the response of ``work``, or of a companion task that finishes earlier.

    Raises: as ``work``, not in a group.
    """
    results: list[ApiResponse | Exception] = []
    async with open_nursery() as nursery:

        def settle(result: ApiResponse | Exception) -> None:
            """Store the result, and cancel the other task."""
            results.append(result)
            nursery.cancel_scope.cancel("the request has ended")

        for companion in companions:
            nursery.start_soon(companion, settle)
        try:
            settle(await work())
        except (_Again, KactorsError) as problem:
            settle(problem)
    result = results[0]
    if isinstance(result, Exception):
        raise result
    return result


def _retry_after(problem: Exception) -> float:
    """Return the seconds that a replica asks for before a retry; 0 if it does not."""
    return float(problem.retry_after_s) if isinstance(problem, ApiError) else 0.0


def _outcome_unknown_error(
    request: ApiRequest, attempt: Attempt, problem: Exception
) -> WriteOutcomeUnknown:
    return WriteOutcomeUnknown(
        f"{_name(request)} was sent to {attempt.address}, and then: {problem}"
    )


def _name(request: ApiRequest) -> str:
    """Name a request for messages: ``update apps/deployments default/web status``."""
    resource = f"{request.group}/{request.resource}" if request.group else request.resource
    path = "/".join(part for part in (request.namespace, request.name) if part)
    return " ".join(part for part in (request.verb, resource, path, request.subresource) if part)
