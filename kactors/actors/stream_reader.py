"""The reading end of a stream; see `kactors.actors.stream_writer` for how it works."""

from collections.abc import Callable
from math import inf
from typing import Any, Final, Self

from kactors.actors.errors import NotAliveError, StreamBrokenError
from kactors.actors.large_messages import LARGE_LIMITS, EventPart
from kactors.actors.stream_writer import KEPT_BYTES_MAX, StreamTiming
from kactors.runtime import EndOfChannel, Waiter, checkpoint, waiter
from kactors.transport.envelope import Address, Envelope, Kind
from kactors.wire import WireError, decode, encode
from kactors.wire.sharing import decode_shared
lazy from kactors.actors.stream_table import StreamTable

_NO_EVENT: Final[Any] = sentinel("_NO_EVENT")

NEVER_OPENED: Final = "the server has taken the request for a copy of an old one"
"""The problem of a stream whose request has arrived after thousands of later ones."""

GRANT_BYTES: Final = KEPT_BYTES_MAX // 4
"""Bytes that a reader consumes before it grants new credit, however few events they held."""

# Looked up once: a member of an enumeration costs more than all else in a line.
_EVENT, _HEARTBEAT = Kind.STREAM_EVENT, Kind.STREAM_HEARTBEAT
_CREDIT, _RESEND = Kind.STREAM_CREDIT, Kind.STREAM_RESEND


class StreamReader[EventT]:
    """The events of one stream, in order and without a gap, until its end or its breaking.

    Use it with ``async with``, which requests the stream, and ``async for``. Leaving the block
    ends the stream at the server. One task reads.

    Attributes:
        target: the actor that serves it.
        heard: whether a message of the server has arrived since the last round.
        heard_at: the time of the server's last message, by the host's monotonic clock in seconds;
            before the first one, the time at which the stream was requested.

    Example:
        >>> from kactors.actors import Actor, StreamRequest, StreamWriter, World, message, streams
        >>> @message("example.count")
        ... class Count(StreamRequest[int]):
        ...     to: int
        >>> class Counter(Actor):
        ...     @streams
        ...     async def count(self, request: Count, out: StreamWriter[int]) -> None:
        ...         for number in range(1, request.to + 1):
        ...             await out.send(number)
        >>> async def read(system):
        ...     async with system.ref("a/counter").open_stream(Count(3)) as numbers:
        ...         return [number async for number in numbers]
        >>> with World() as world:
        ...     world.add_host("a").deploy(Counter, "counter")
        ...     world.call("a", read)
        [1, 2, 3]
    """

    __slots__ = (
        "_announced",
        "_arrived",
        "_asked",
        "_consumed",
        "_consumed_bytes",
        "_doubt",
        "_early",
        "_failure",
        "_granted",
        "_incarnation",
        "_last",
        "_on_answer",
        "_parts",
        "_received",
        "_request",
        "_source",
        "_streams",
        "_waiting",
        "_window",
        "heard",
        "heard_at",
        "id",
        "target",
    )

    def __init__(
        self,
        streams: "StreamTable",
        number: int,
        source: Address,
        target: Address,
        request: object,
    ) -> None:
        self.id = number
        self.target = target
        self.heard = True
        self.heard_at = 0.0
        self._doubt = False  # a message of the server is overdue
        self._streams = streams
        self._source = source
        self._request = encode(request)
        self._window = streams.timing.window
        self._incarnation = 0  # of the server, 0 until it has answered
        self._arrived: list[bytes] = []  # at most a window
        self._early: dict[int, bytes] = {}
        self._received = 0  # events that arrived without a gap
        self._announced = 0  # events that are known to have been sent
        self._consumed = 0
        self._consumed_bytes = 0  # since the latest grant
        self._parts = bytearray()  # of a large event
        self._granted = self._window
        self._last: int | None = None
        self._failure: Exception | None = None
        self._waiting: Waiter[None] | None = None
        self._asked = False  # for what is missing, since it was last looked after
        self._on_answer: Callable[[], None] | None = None  # set while a ping is unanswered

    def __repr__(self) -> str:
        return f"<stream {self.id} from {self.target}, {self._received} events received>"

    @property
    def was_accepted(self) -> bool:
        """True if any message of the server has arrived."""
        return self._incarnation > 0

    @property
    def unconfirmed(self) -> bool:
        """True if events are missing, a grant is owed, or the server may be gone."""
        doubtful = self._doubt and not self.heard
        return doubtful or not self._incarnation or self._has_missing_events or self._owes_credit

    @property
    def _has_missing_events(self) -> bool:
        return self._received < self._announced

    @property
    def _owes_credit(self) -> bool:
        return self._last is None and self._consumed + self._window != self._granted

    @property
    def _is_complete(self) -> bool:
        return self._last == self._received

    # -- methods for the reader ---------------------------------------------------------

    async def __aenter__(self) -> Self:
        if self._failure is None:
            self.heard_at = self._streams.now()
            self._streams.add_reader(self)
            self._send_open()
        return self

    async def __aexit__(self, *_: object) -> None:
        if self._failure is None:
            if not self._is_complete:
                self._send_to_writer(Kind.STREAM_LEAVE, 0)
            self._fail_as_broken("it was left")

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> EventT:
        try:
            return await self.receive()
        except EndOfChannel:
            raise StopAsyncIteration from None

    async def receive(self) -> EventT:
        """Wait for the next event and return it; ``async for`` calls this.

        There is no timeout: a handler that sends nothing keeps the reader waiting for as long as
        its host answers heartbeats. If the call is cancelled, no event is lost, and the stream
        stays open until its ``async with`` block is left.

        Events that the network loses are sent again. An error is raised after the events that have
        arrived in order, and ends the stream; later events are lost.

        Raises:
            EndOfChannel: the handler has returned, and all its events were read. With
                ``async for``, the loop ends instead.
            StreamBrokenError: nothing was heard from the other host for the ``silence`` of
                `StreamTiming`, that host has restarted, or the block was left. Silence is detected
                up to a ``heartbeat`` later, so by default after 30 to 40 seconds.
            NoSuchActorError, NotRunningError, UnhandledError, OverloadedError: the stream was
                refused, and the handler has not run.
            ActorFailedError: the handler raised an exception that is not a remote error, or its
                actor failed. A `remote_error` of the handler is raised as it is.
            ActorStoppedError: the handler's actor was stopped.
        """
        if self._arrived:
            await checkpoint()
        while (event := self._take_event(_NO_EVENT)) is _NO_EVENT:
            await self._wait_for_event(inf)
        return event

    async def receive_within(self, seconds: float) -> EventT | None:
        """Return the next event as `receive` does; None after ``seconds``, or after `interrupt`.

        It may also return None earlier, if only a part of a large event has arrived. Use
        `receive` in a cancel scope if None can be an event.
        """
        if self._arrived:
            await checkpoint()
        elif self._failure is None and self._last != self._received:
            await self._wait_for_event(seconds)
        return self._take_event(None)

    def move_deadline(self, seconds: float) -> None:
        """Move the deadline of a running `receive_within` to ``seconds`` from now."""
        if self._waiting is not None:
            self._waiting.move_deadline(seconds)

    def interrupt(self) -> None:
        """End a running `receive_within` now."""
        self._wake_receiver()

    def _take_event[T](self, otherwise: T) -> EventT | T:
        """Return the next event; ``otherwise`` if it has not arrived completely."""
        while self._arrived:
            event = self._decode_event(self._take())
            if not isinstance(event, EventPart):
                return event
            if not event.data:  # the sending of the earlier parts was cancelled
                self._parts.clear()
            self._parts += event.data
            if event.last or len(self._parts) > LARGE_LIMITS.size_bytes:
                parts, self._parts = self._parts, bytearray()
                return self._decode_event(bytes(parts))
        if self._failure is not None:
            raise self._failure
        if self._last == self._received:
            raise EndOfChannel(f"the stream from {self.target} is over")
        return otherwise

    def _take(self) -> bytes:
        """Return the next payload, and allow the server to send more."""
        payload = self._arrived.pop(0)
        self._consumed += 1
        self._consumed_bytes += len(payload)
        if self._last is None and self._failure is None:
            due = self._consumed + self._window - self._granted >= self._window // 2
            if due or self._consumed_bytes >= GRANT_BYTES:
                self._send_credit()
            else:
                self._streams.busy(self)  # the grant that is owed is made a little later
        return payload

    def _decode_event(self, payload: bytes) -> EventT:
        try:
            return decode_shared(payload, LARGE_LIMITS)  # type: ignore[return-value]  # or a part
        except WireError as problem:
            self._send_to_writer(Kind.STREAM_LEAVE, 0)
            self._arrived.clear()
            self._fail_as_broken(f"event {self._consumed} cannot be read: {problem}")
            raise self._failure from problem  # type: ignore[misc]  # it was set just now

    def ask_for_word(self, on_answer: Callable[[], None] = lambda: None) -> None:
        """Request a heartbeat from the server, without waiting for it.

        The request is repeated until a message arrives. Then `heard_at` is set, and ``on_answer``
        is called outside of any task.
        """
        if self._failure is None and not self._is_complete:
            self.heard, self._doubt, self._on_answer = False, True, on_answer
            if self._incarnation:  # or else the stream itself is still asked for
                self._ask_again()

    async def _wait_for_event(self, seconds: float) -> None:
        assert self._waiting is None, f"two tasks read {self!r}: let one read for both"
        if not self._incarnation and self._streams.reader_of(self.id) is None:
            raise NotAliveError(f"the stream from {self.target} is not open: use `async with`")
        waiting = self._waiting = waiter()
        try:
            await waiting.wait_for(seconds, None)
        finally:
            self._waiting = None

    # -- messages of the server ---------------------------------------------------------

    def on_envelope(self, envelope: Envelope) -> None:
        """Handle a message of the server."""
        kind, _, incarnation, _, _, _, number, _, payload = envelope
        pinged, is_first = self._on_answer is not None, not self._incarnation
        self._note_writer_alive(incarnation)
        if kind == _EVENT:
            self._on_event(number, payload)
        elif kind == _HEARTBEAT:
            # A server that answers a ping has just heard from this end, and needs no reply.
            if self._announce(number) and (not pinged or self._owes_credit):
                self._send_credit()
        elif kind != Kind.STREAM_END:
            self._send_to_writer(Kind.STREAM_CONFIRM, 0)
            if is_first and not payload:
                self._fail_as_broken(NEVER_OPENED)
            self._on_break(payload)
        elif number < self._received:
            self._fail_as_broken("the server has forgotten events that it has sent")
        else:
            self._last = self._announced = number
            self._on_progress()

    def on_heartbeat(self, incarnation: int, number: int) -> int | None:
        """Handle a heartbeat for several streams; return the grant that answers it, if any."""
        self._note_writer_alive(incarnation)
        return self._next_grant() if self._announce(number) else None

    def _note_writer_alive(self, incarnation: int) -> None:
        self.heard = True
        self.heard_at = self._streams.now()
        if not self._incarnation:
            self._incarnation = incarnation
        on_answer = self._on_answer
        if on_answer is not None:
            self._on_answer, self._asked = None, False
            if not self.unconfirmed:
                self._streams.settled(self)
            on_answer()

    def _announce(self, number: int) -> bool:
        """Record the number of events that were sent; return whether all have arrived."""
        self._announced = max(self._announced, number)
        if self._received < self._announced:
            self._ask_again()
            return False
        return True

    def on_life_over(self, host: str, last: int, what: str) -> None:
        """Break the stream if an ended incarnation of ``host`` served it."""
        if host == self.target.host and 0 < self._incarnation <= last:
            self._fail_as_broken(f"the server's host {what}")

    def _on_event(self, number: int, payload: bytes) -> None:
        if number <= self._received or number > self._granted:
            return
        self._announced = max(self._announced, number)
        if number > self._received + 1:
            self._early[number] = payload
            self._ask_again()
            return
        self._arrived.append(payload)
        self._received = number
        while self._received + 1 in self._early:
            self._arrived.append(self._early.pop(self._received + 1))
            self._received += 1
        self._on_progress()

    def _on_progress(self) -> None:
        if self._last == self._received:
            self._send_to_writer(Kind.STREAM_CONFIRM, self._received)
            self._streams.forget_reader(self)
        elif self._received < self._announced:
            self._ask_again()
        self._wake_receiver()

    def _on_break(self, payload: bytes) -> None:
        if payload:
            try:
                error = decode(payload)
            except WireError as problem:
                self._fail_as_broken(f"its error cannot be read: {problem}")
                return
            if isinstance(error, Exception):
                self._fail(error)
                return
        self._fail_as_broken("the server knows nothing of it any more")

    # -- timers ------------------------------------------------------------------

    def on_round(self, now: float, timing: StreamTiming) -> None:
        """Detect a silent server. The replies to its heartbeats show that this end is alive."""
        if self.heard:
            self.heard = self._doubt = False
        elif now - self.heard_at >= timing.silence:
            self._fail_as_broken(f"nothing was heard for {timing.silence} s")
        elif now - self.heard_at >= timing.heartbeat:
            self._doubt = True
            self._streams.busy(self)

    def on_retry(self) -> None:
        """Repeat unanswered messages, and send grants that are due."""
        self._asked = False
        if not self._incarnation:
            self._send_open()
        elif self._owes_credit and not self._has_missing_events:
            self._send_credit()
        else:
            self._ask_again()

    def on_lost(self, reason: str) -> None:
        """End the stream because its local end is gone."""
        self._fail_as_broken(reason)

    def _send_open(self) -> None:
        self._send_to_writer(Kind.STREAM_OPEN, self._window, self._request)

    def _ask_again(self) -> None:
        """Request missing events again, but not for every event that arrives out of order."""
        if not self._asked:
            self._asked = True
            self._send_to_writer(_RESEND, self._received + 1)
        self._streams.busy(self)

    def _send_credit(self) -> None:
        self._send_to_writer(_CREDIT, self._next_grant())

    def _next_grant(self) -> int:
        self._granted = self._consumed + self._window
        self._consumed_bytes = 0
        return self._granted

    def _fail_as_broken(self, problem: str) -> None:
        self._fail(StreamBrokenError(address=str(self.target), problem=problem))

    def _fail(self, error: Exception) -> None:
        if self._failure is None:
            self._failure = error
            self._streams.forget_reader(self)
            self._wake_receiver()

    def _wake_receiver(self) -> None:
        if self._waiting is not None:
            self._waiting.wake(None)

    def _send_to_writer(self, kind: Kind, number: int, payload: bytes = b"") -> None:
        self._streams.emit(
            kind, self._source, self.target, self._incarnation, self.id, number, payload
        )
