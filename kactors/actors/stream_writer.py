"""The serving end of a stream.

Theory of operation
===================

Events are numbered from 1. The reader grants *credit* as a total: "up to event n". A grant is the
number of the last consumed event plus a fixed window, so it also acknowledges events, which the
writer then discards. It keeps later events, and sends them again when the reader misses them. While
any event is unacknowledged, the writer regularly sends a *heartbeat* with the number of its last
event, so that the reader also notices the loss of the last events. The final message, an end or an
error, is repeated until the reader has acknowledged it. An idle stream exchanges heartbeats and
replies to them, in one message for all streams between the same two actors
(`kactors.actors.stream_table`); a side that misses one sends them more often. A stream breaks when
no message from the other side has arrived for too long. No event is ever skipped.
"""

from itertools import chain
from typing import Any, Final, NamedTuple, NoReturn

import attrs

from kactors.actors.errors import PolicyError, StreamBrokenError
from kactors.actors.large_messages import ENVELOPE_BYTES_MAX, LARGE_LIMITS, EventPart, parts_of
from kactors.actors.supervision import above, at_least
from kactors.interpreter import classes
from kactors.runtime import CancelScope, Waiter, checkpoint, move_on_after, waiter
from kactors.transport.envelope import Address, Kind
from kactors.wire import EncodeError, encode
from kactors.wire.answers import encode_answer
lazy from kactors.actors.stream_table import StreamTable

KEPT_MAX: Final = 4096
"""The maximum number of events kept for one reader, however large a window it requests."""

KEPT_BYTES_MAX: Final = 8 * 2**20
"""The maximum size of the events kept for one reader; one event always is."""

# Looked up once: a member of an enumeration costs more than all else in a line.
_EVENT, _HEARTBEAT = Kind.STREAM_EVENT, Kind.STREAM_HEARTBEAT


def _check_silence(timing: StreamTiming, _: Any, silence: float) -> None:
    if not silence >= 2 * timing.heartbeat:
        raise PolicyError(
            f"StreamTiming.silence is {silence!r}: give at least two heartbeats of "
            f"{timing.heartbeat} s each, or one lost message breaks a stream"
        )


def _check_retry(timing: StreamTiming, _: Any, retry: float) -> None:
    if not 0 < retry <= timing.heartbeat / 2:
        raise PolicyError(
            f"StreamTiming.retry is {retry!r}: give a number above 0 and at most half a "
            f"heartbeat, which is {timing.heartbeat} s"
        )


@classes.frozen
class StreamTiming:
    """The timing of streams, in seconds of the host's monotonic clock.

    Attributes:
        heartbeat: the interval between the heartbeats of an idle end.
        silence: the time without a message after which the other end counts as gone; detected up
            to a heartbeat later.
        retry: the interval at which an end repeats unacknowledged messages.
        window: the number of events that may be on their way, or unread, at the same time.

    Raises:
        PolicyError: a number is out of range.
    """

    heartbeat: float = attrs.field(default=10.0, validator=above(0))
    silence: float = attrs.field(default=30.0, validator=_check_silence)
    retry: float = attrs.field(default=0.5, validator=_check_retry)
    window: int = attrs.field(default=64, validator=at_least(1))


class StreamKey(NamedTuple):
    """A stream's key on its serving host: the reader's host and incarnation, and a number."""

    host: str
    incarnation: int
    id: int


class StreamWriter[EventT]:
    """The sending end of one stream, passed to the handler that serves it.

    Attributes:
        reader: the address of the actor that requested it.
        scope: the handler's cancel scope; cancelled when the reader is gone.
        heard: whether a message of the reader has arrived since the last round.
        between: the serving actor, the reader, and the incarnation of the reader's host.
    """

    __slots__ = (
        "_broken",
        "_cutting",
        "_doubt",
        "_granted",
        "_has_unfinished_event",
        "_heard_at",
        "_kept_bytes",
        "_last_word",
        "_sent",
        "_source",
        "_spoke_lately",
        "_spoke_this_round",
        "_streams",
        "_unconfirmed_events",
        "_waiting",
        "_window",
        "between",
        "heard",
        "key",
        "reader",
        "scope",
    )

    def __init__(
        self,
        streams: "StreamTable",
        key: StreamKey,
        source: Address,
        reader: Address,
        scope: CancelScope,
        window: int,
    ) -> None:
        self.key = key
        self.reader = reader
        self.scope = scope
        self.between = (source, reader, key.incarnation)
        self.heard = True
        self._spoke_this_round = False
        self._spoke_lately = False
        self._heard_at = 0.0
        self._doubt = False  # a message of the reader is overdue
        self._streams = streams
        self._source = source
        self._window = max(1, window)
        self._granted = min(self._window, KEPT_MAX)
        self._sent = 0
        self._unconfirmed_events: list[bytes] = []  # the last one has the number `_sent`
        self._kept_bytes = 0
        self._cutting = False  # a task sends a large event in parts
        self._has_unfinished_event = False  # stays set if that task is cancelled
        self._waiting: dict[Waiter[None], None] = {}
        self._last_word: tuple[Kind, bytes] | None = None
        self._broken: str | None = None

    def __repr__(self) -> str:
        return f"<stream {self.key.id} to {self.reader}, {self._sent} events sent>"

    @property
    def sent(self) -> int:
        """The number of events that were sent."""
        return self._sent

    @property
    def broken(self) -> bool:
        """True if the reader is gone."""
        return self._broken is not None

    @property
    def unconfirmed(self) -> bool:
        """True if the reader has not confirmed everything yet, or may be gone."""
        doubtful = self._doubt and not self.heard
        return doubtful or self._last_word is not None or bool(self._unconfirmed_events)

    # -- methods for the handler --------------------------------------------------------

    async def send(self, event: EventT) -> None:
        """Send the next event, once the reader has room for it.

        This returns at once as long as there is room, so it does not mean that the event has
        arrived. Any number of tasks may send. If the call is cancelled while it waits for room, the
        event is not delivered. When the reader leaves, the whole handler is cancelled.

        Raises:
            StreamBrokenError: the reader is gone, or the handler has returned. The event was not
                sent.
            WireError: the event cannot be encoded. It was not sent, and the stream stays open.
        """
        while (self._full or self._cutting) and self._is_open:
            await self._wait_for_credit()
        try:
            payload = self._streams.encode(event, LARGE_LIMITS)
        except EncodeError:
            payload = encode_answer(event, LARGE_LIMITS)
        if len(payload) <= ENVELOPE_BYTES_MAX:
            if not self._put(payload):
                await self._raise_broken()
            return
        del payload  # a writer that waits for its turn holds no bytes
        self._cutting = True
        try:
            async with self._streams.large_events:
                await self._send_parts(encode_answer(event, LARGE_LIMITS))
        finally:
            self._cutting = False
            self._wake_senders()

    def try_send(self, event: EventT) -> bool:
        """Send the next event if that needs no waiting; return whether it was sent.

        Unlike `send`, this can be called outside of tasks.
        """
        if self._full or self._cutting:
            return False
        try:
            payload = self._streams.encode(event, LARGE_LIMITS)
        except EncodeError:
            payload = encode_answer(event, LARGE_LIMITS)
        return len(payload) <= ENVELOPE_BYTES_MAX and self._put(payload)

    @property
    def _full(self) -> bool:
        """True if the reader's window is full."""
        return self._sent >= self._granted or self._kept_bytes >= KEPT_BYTES_MAX

    @property
    def _is_open(self) -> bool:
        return self._broken is None and self._last_word is None

    def _put(self, payload: bytes) -> bool:
        """Send an event unless the stream is over; return whether it was sent."""
        if self._broken is not None or self._last_word is not None:
            return False
        self._sent += 1
        self._unconfirmed_events.append(payload)
        self._kept_bytes += len(payload)
        self._send_to_reader(_EVENT, self._sent, payload)
        self._streams.busy(self)
        return True

    async def _raise_broken(self) -> NoReturn:
        await checkpoint()
        raise StreamBrokenError(address=str(self.reader), problem=self._broken or "it has ended")

    async def _send_parts(self, payload: bytes) -> None:
        """Send a large event in parts; break the stream if the reader consumes nothing."""
        left = len(payload)
        patience = self._streams.timing.silence
        for part in chain([b""] if self._has_unfinished_event else [], parts_of(payload)):
            left -= len(part)
            while self._full and self._is_open:
                with move_on_after(patience) as scope:
                    await self._wait_for_credit()
                if scope.cancelled_caught:
                    self.on_break(f"nothing of a large event was read for {patience} s")
            if not self._put(encode(EventPart(part, last=not left))):
                await self._raise_broken()
            self._has_unfinished_event = left > 0

    async def _wait_for_credit(self) -> None:
        sleeper: Waiter[None] = waiter()
        self._waiting[sleeper] = None
        try:
            await sleeper.wait()
        finally:
            self._waiting.pop(sleeper, None)

    def welcome(self) -> None:
        """Send the first heartbeat, which opens the stream for the reader."""
        self._send_to_reader(Kind.STREAM_HEARTBEAT, self._sent)

    def end(self) -> None:
        """Send the end of the stream; events are kept until the reader has acknowledged all."""
        self._finish(Kind.STREAM_END, b"")

    def fail(self, payload: bytes) -> None:
        """End the stream with an encoded error; the reader may miss the latest events."""
        if self._finish(Kind.STREAM_BREAK, payload):
            self._unconfirmed_events.clear()
            self._kept_bytes = 0

    def _finish(self, kind: Kind, payload: bytes) -> bool:
        """Send the last message of the stream, unless it was sent, or the reader has gone."""
        open_still = self._is_open
        if open_still:
            self._last_word = (kind, payload)
            self._send_to_reader(kind, self._sent, payload)
            self._streams.busy(self)
            self._wake_senders()
        return open_still

    # -- messages of the reader ---------------------------------------------------------

    def on_credit(self, granted: int) -> None:
        """Handle a grant, which also confirms all events that are more than a window older."""
        consumed = granted - self._window
        confirmed = consumed - self._sent + len(self._unconfirmed_events)
        if confirmed > 0:
            self._kept_bytes -= sum(map(len, self._unconfirmed_events[:confirmed]))
            del self._unconfirmed_events[:confirmed]
        granted = min(granted, consumed + KEPT_MAX, self._sent + KEPT_MAX)
        if granted > self._granted:
            self._granted = granted
            if self._waiting:
                self._wake_senders()

    def on_resend(self, first: int) -> None:
        """Send again everything from event ``first`` on, and a heartbeat."""
        oldest = self._sent - len(self._unconfirmed_events) + 1
        for number in range(max(first, oldest), self._sent + 1):
            self._send_to_reader(
                Kind.STREAM_EVENT, number, self._unconfirmed_events[number - oldest]
            )
        self.repeat()

    def on_break(self, reason: str) -> None:
        """Stop: the reader is gone, or has left the stream."""
        self._broken = reason
        self._streams.forget_writer(self)
        self._wake_senders()
        self.scope.cancel(reason)

    # -- timers ------------------------------------------------------------------

    def on_round(self, now: float, timing: StreamTiming) -> bool:
        """Break the stream if the reader has been silent; return whether a heartbeat is due."""
        if self.heard:
            self.heard = self._doubt = False
            self._heard_at = now
        elif now - self._heard_at >= timing.silence:
            self.on_break(f"nothing was heard for {timing.silence} s")
            return False
        elif now - self._heard_at >= timing.heartbeat:
            self._doubt = True
            self._streams.busy(self)
        due = not self._spoke_this_round and self._last_word is None
        self._spoke_this_round = False
        return due

    @property
    def ending(self) -> bool:
        """True if the last message was sent; it is repeated until it is acknowledged."""
        return self._last_word is not None

    def announced(self) -> tuple[int, int]:
        """Return this stream's part of a heartbeat that several streams share."""
        self._spoke_this_round = self._spoke_lately = True
        return self.key.id, self._sent

    def repeat(self) -> None:
        """Send a heartbeat, or the last message once more."""
        if self._last_word is None:
            self._send_to_reader(_HEARTBEAT, self._sent)
        else:
            kind, payload = self._last_word
            self._send_to_reader(kind, self._sent, payload)

    def on_retry(self) -> None:
        """Send a heartbeat, unless a message was sent since this was last called."""
        if not self._spoke_lately:
            self.repeat()
        self._spoke_lately = False

    def _wake_senders(self) -> None:
        waiting, self._waiting = self._waiting, {}
        for sender in waiting:
            sender.wake(None)

    def _send_to_reader(self, kind: Kind, number: int, payload: bytes = b"") -> None:
        self._spoke_this_round = self._spoke_lately = True
        self._streams.emit(
            kind, self._source, self.reader, self.key.incarnation, self.key.id, number, payload
        )
