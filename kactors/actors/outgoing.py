"""Outgoing messages, requests and streams of a host's actors, and requests still unanswered."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Set
from math import inf
from typing import Any, Final, Protocol

from kactors.actors.errors import (
    DeadlineExceededError,
    LifeOverError,
    MessageTooLargeError,
    ResetError,
    UnreadableAnswerError,
)
from kactors.actors.large_messages import LARGE_LIMITS, FetchAnswer, LargeAnswer
from kactors.actors.pending_reply import DirectReply, ServingLife
from kactors.actors.system_messages import SYSTEM, Enqueue
from kactors.actors.turns import IN_TURN, TURN
from kactors.errors import KactorsError
from kactors.runtime.clock import NANOSECONDS
from kactors.runtime.interface import current
from kactors.transport.envelope import Address, Envelope, Kind
from kactors.wire import (
    DEFAULT_LIMITS,
    FrameTooLarge,
    Limits,
    WireError,
    encode,
    tag_of,
)
from kactors.wire.sharing import decode_shared
lazy from kactors.actors.request import Request, StreamRequest
lazy from kactors.actors.sender import Sender
lazy from kactors.actors.stream_reader import StreamReader
lazy from kactors.actors.stream_table import StreamTable

REQUEST_TIMEOUT: Final = 10.0
"""Seconds that a request waits for its response by default."""

_SECONDS_MAX: Final = 9e9  # an envelope has 63 bits for the nanoseconds of a deadline
_FAILURE: Final = Kind.FAILURE  # looked up once: it costs more than comparing


class _Waiting(Protocol):
    """A receiver of the envelope with a reply, such as a `Waiter`."""

    def wake(self, value: Envelope | None, /) -> bool:
        """Accept the envelope; return whether a reply was still expected."""
        ...


Pending = tuple[_Waiting, Address]
"""The waiter for an answer, and the address that owes it."""


class LocalServer(Protocol):
    """A handler on this host that takes requests without their being encoded."""

    @property
    def life(self) -> ServingLife:
        """The life of the handler's actor."""

    def take_directly(self, message: object, reply: DirectReply) -> None:
        """Serve a request."""


class Outgoing:
    """The three kinds of communication: one-way messages, requests, streams.

    Args:
        sender: the way out.
        streams: the table of this host's streams.
        now: reads the host's monotonic clock, in seconds.
        start_soon: runs a task as long as the host's actors live.
        find_server: finds the handler of an actor of this host that takes requests of a type
            directly, if there is one.

    Attributes:
        pending: the requests that have no answer yet, by number.
        sent: the number of messages that were sent, by type.
    """

    def __init__(
        self,
        sender: Sender,
        streams: StreamTable,
        now: Callable[[], float],
        start_soon: Callable[..., None],
        find_server: Callable[[Address, type], LocalServer | None],
    ) -> None:
        self.pending: dict[int, Pending] = {}
        self.sent: defaultdict[type, int] = defaultdict(int)
        self._sender = sender
        self._encode = sender.encode
        self._find_server = find_server
        self._streams = streams
        self._now = now
        self._start_soon = start_soon
        self._numbers = 0

    def send(self, source: Address, target: Address, message: object) -> None:
        """Send a one-way message, delivered at most once; one that is too large is dropped."""
        try:
            payload = self._encode(message)
        except FrameTooLarge:
            self._sender.drop("too large", target, tag_of(type(message)))
            return
        self.sent[type(message)] += 1
        self._sender.send(source, target, payload)

    @property
    def next_number(self) -> int:
        """The number that the next request will have."""
        return self._numbers + 1

    async def enqueue(
        self, source: Address, target: Address, message: object, timeout: float | None
    ) -> None:
        """Send a one-way message, and wait until it has found room; raises as `request` does."""
        try:
            request = Enqueue(target.name, encode(message))
            await self.request(source, Address(target.host, SYSTEM), request, timeout=timeout)
        except FrameTooLarge as problem:
            raise _too_large_error(target, type(message), problem) from problem
        except DeadlineExceededError as late:
            raise DeadlineExceededError(str(target), tag_of(type(message)), late.seconds) from None

    async def request[AnswerT](
        self,
        source: Address,
        target: Address,
        message: Request[AnswerT],
        *,
        timeout: float | None = None,
    ) -> AnswerT:
        """Send a request and wait for the response.

        The deadline travels with the request: it is the earlier of ``timeout`` (seconds,
        `REQUEST_TIMEOUT` by default, ``math.inf`` for none) and that of the requester's scope. If
        the requester is cancelled, so is the work for it at the other actor. For an answer in
        several parts (`kactors.actors.large_messages`) ``timeout`` applies to each part.

        Raises:
            DeadlineExceededError: no answer came in time.
            LifeOverError: no response will come, because the life of the target host is over.
            MessageTooLargeError: the request does not fit into an envelope.
            RequestError: there was no response; the class gives the reason.
            KactorsError: the error of the handler, if it is a remote error.
            ValueError: the timeout is negative or not a number.
        """
        runtime = current.runtime
        seconds = REQUEST_TIMEOUT if timeout is None else timeout
        if not seconds >= 0:
            raise ValueError(f"a timeout is a non-negative number of seconds, not {seconds!r}")
        deadline = runtime.current_effective_deadline()
        if deadline == inf:
            allowed = seconds
        else:
            if deadline == -inf:
                await runtime.checkpoint()  # which raises: this work is cancelled already
            allowed = min(seconds, max(0.0, deadline - self._now()))
        deadline_ns = -1 if allowed > _SECONDS_MAX else int(allowed * NANOSECONDS)
        kind = type(message)
        try:
            payload = self._encode(message)
        except FrameTooLarge as problem:
            raise _too_large_error(target, kind, problem) from problem
        self.sent[kind] += 1
        self._numbers = number = self._numbers + 1
        waiting = runtime.waiter()
        self.pending[number] = (waiting, target)
        if (turn := TURN.get()) is None:
            self._sender.ask(source, target, number, deadline_ns, payload)
        else:
            turn[number] = (source, target)
            self._sender.ask(source, target, number, deadline_ns, payload, IN_TURN)
        try:
            # A deadline of the work around is left to cancel it: that is whose it is.
            answer = await (
                waiting.wait_for(seconds, None) if allowed == seconds != inf else waiting.wait()
            )
        except runtime.cancelled_class():
            self._sender.cancel(source, target, number)
            raise
        finally:
            del self.pending[number]
            if turn is not None:
                del turn[number]
        if answer is None:
            raise DeadlineExceededError(str(target), tag_of(kind), seconds)
        result: AnswerT = decode_answer(answer, answer.payload, DEFAULT_LIMITS)
        if type(result) is LargeAnswer:
            result = await self._fetch(source, answer, seconds, tag_of(kind))
        return result

    async def _fetch(self, source: Address, answer: Envelope, seconds: float, tag: str) -> Any:
        """Fetch an answer that was too large for an envelope, in parts."""
        parts: list[bytes] = []
        scope = current.runtime.cancel_scope(deadline=self._now() + seconds, shield=False)
        server = Address(answer.source.host, SYSTEM)
        with scope:
            async with self.open_stream(source, server, FetchAnswer(answer.id)) as stream:
                async for part in stream:
                    parts.append(part.data)
                    scope.deadline = self._now() + seconds
        if scope.cancelled_caught:
            raise DeadlineExceededError(str(answer.source), tag, seconds)
        return decode_answer(answer, b"".join(parts), LARGE_LIMITS)

    def request_later[AnswerT](
        self,
        source: Address,
        target: Address,
        message: Request[AnswerT],
        take: Callable[[AnswerT | Exception], None],
    ) -> int:
        """Send a request; ``take`` is called with the response or the error, and no task waits.

        There is no deadline: the requester measures the time itself, and calls `withdraw`. An actor
        of this host may have answered before this method returns.

        Returns:
            The number of the request.

        Raises:
            MessageTooLargeError: the request does not fit into an envelope.
        """
        kind = type(message)
        try:
            payload = self._encode(message)
        except FrameTooLarge as problem:
            raise _too_large_error(target, kind, problem) from problem
        self.sent[kind] += 1
        self._numbers = number = self._numbers + 1

        def fetch(answer: Envelope, take: Callable[[Any], None]) -> None:
            self._start_soon(self._fetch_later, source, answer, take, name="large answer")

        self.pending[number] = (_ReplyCallback(self.pending, number, take, fetch), target)
        self._sender.ask_at_once(source, target, number, payload)
        return number

    def request_directly[AnswerT](
        self,
        source: Address,
        target: Address,
        message: Request[AnswerT],
        take: Callable[[AnswerT | Exception], None],
    ) -> int:
        """Work like `request_later`, but pass the message unencoded if ``target`` is local.

        Then nothing is encoded. If that is not possible, the request is sent as usual.
        """
        kind = type(message)
        server = self._find_server(target, kind)
        if server is None:
            return self.request_later(source, target, message, take)
        self.sent[kind] += 1
        self._numbers = number = self._numbers + 1
        pending = self.pending
        reply = DirectReply(server.life, source, pending, number, take)
        pending[number] = (reply, target)
        server.take_directly(message, reply)
        return number

    async def _fetch_later(
        self, source: Address, answer: Envelope, take: Callable[[Any], None]
    ) -> None:
        try:
            result = await self._fetch(source, answer, REQUEST_TIMEOUT, "large answer")
        except KactorsError as error:
            result = error
        take(result)

    def withdraw(self, source: Address, number: int) -> None:
        """Stop waiting for the response to a `request_later`; harmless if it has arrived."""
        waiting = self.pending.pop(number, None)
        if waiting is not None:
            _, target = waiting
            self._sender.cancel(source, target, number)

    def time_out(self, number: int) -> None:
        """Make a `request` fail now as if its time were up; harmless if it has its answer."""
        if number in self.pending:
            self.pending[number][0].wake(None)

    def open_stream[EventT](
        self, source: Address, target: Address, message: StreamRequest[EventT]
    ) -> StreamReader[EventT]:
        """Create the reading end of a stream; the stream is requested when it is entered.

        Raises:
            MessageTooLargeError: the request does not fit into an envelope.
        """
        self._numbers += 1
        try:
            reader = self._streams.stream_reader(self._numbers, source, target, message)
        except FrameTooLarge as problem:
            raise _too_large_error(target, type(message), problem) from problem
        self.sent[type(message)] += 1
        return reader

    def on_life_over(self, host: str, waiting: Set[int]) -> None:
        """Fail the requests to a host that has gone down, except those not sent yet.

        Otherwise they would wait until their deadlines.
        """
        self._fail_requests(LifeOverError, lambda to, number: to == host and number not in waiting)

    def on_reset(self, is_parted: Callable[[str], bool]) -> bool:
        """Fail the requests to some hosts; return whether there were any."""
        return self._fail_requests(ResetError, lambda host, _: is_parted(host))

    def _fail_requests(
        self, error_of: Callable[[str], Exception], is_chosen: Callable[[str, int], bool]
    ) -> bool:
        had_requests = False
        for number, (waiter, target) in tuple(self.pending.items()):
            if is_chosen(target.host, number):
                had_requests, error = True, encode(error_of(str(target)))
                waiter.wake(Envelope(_FAILURE, target, 0, target, 0, number, 0, -1, error))
        return had_requests


class _ReplyCallback:
    """Passes a reply to a callback, once; a large reply after it was fetched."""

    __slots__ = ("_fetch", "_number", "_pending", "_take")

    def __init__(
        self,
        pending: dict[int, Pending],
        number: int,
        take: Callable[[Any], None],
        fetch: Callable[[Envelope, Callable[[Any], None]], None],
    ) -> None:
        self._pending = pending
        self._number = number
        self._take = take
        self._fetch = fetch

    def wake(self, answer: Envelope | None, /) -> bool:
        """Pass the reply to the callback; return whether it was still expected."""
        if answer is None or self._pending.pop(self._number, None) is None:
            return False
        try:
            result = decode_answer(answer, answer.payload, DEFAULT_LIMITS)
        except Exception as error:  # noqa: BLE001 - it is the answer
            result = error
        if type(result) is LargeAnswer:
            self._fetch(answer, self._take)
        else:
            self._take(result)
        return True


def _too_large_error(target: Address, kind: type, problem: FrameTooLarge) -> MessageTooLargeError:
    size, limit = problem.size_bytes, problem.limit_bytes
    return MessageTooLargeError(str(target), tag_of(kind), size, limit)


def decode_answer(answer: Envelope, payload: bytes, limits: Limits) -> Any:
    """Decode the payload of an answer.

    Raises:
        KactorsError: the error that was sent instead.
        UnreadableAnswerError: the answer cannot be decoded.
    """
    try:
        result = decode_shared(payload, limits)
    except WireError as error:
        raise UnreadableAnswerError(f"{answer.source} has answered, but: {error}") from error
    if answer.kind == _FAILURE:
        if not isinstance(result, Exception):
            kind = type(result).__qualname__
            raise UnreadableAnswerError(
                f"{answer.source} has failed with a {kind}, which is no error"
            )
        raise result
    return result
