"""The streams that end on one host, whichever end it is."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable
from itertools import chain
from typing import Any, Final

from kactors.actors.request import StreamRequest
from kactors.actors.stream_reader import StreamReader
from kactors.actors.stream_writer import StreamKey, StreamTiming, StreamWriter
from kactors.runtime import CancelScope, Semaphore, Waiter, waiter
from kactors.transport.envelope import Address, Envelope, Kind
from kactors.wire import DEFAULT_LIMITS, Limits, WireError, encode
from kactors.wire.encoding import pack
from kactors.wire.limits import unpack

Emit = Callable[[Kind, Address, Address, int, int, int, bytes], None]


LARGE_EVENTS_MAX: Final = 4
"""The number of streams that may send a large event at a time; others wait for their turn."""


FROM_SERVER: Final = {
    Kind.STREAM_EVENT,
    Kind.STREAM_END,
    Kind.STREAM_BREAK,
    Kind.STREAM_HEARTBEAT,
}

# Looked up once: a member of an enumeration costs more than all else in a line.
_HEARTBEAT, _CREDIT, _RESEND = Kind.STREAM_HEARTBEAT, Kind.STREAM_CREDIT, Kind.STREAM_RESEND

_MOMENT: Final = 1e-6
"""A clock counts nanoseconds, and sums of floats do not: it may be so early after a wait."""


class StreamTable:
    """Routes envelopes to the ends of streams, and runs their timers.

    Args:
        emit: sends (kind, source, target, target's incarnation, id, number, payload).
        now: reads the host's monotonic clock, in seconds.
        encode: encodes events.

    Attributes:
        large_events: taken by a stream while it sends a large event in parts.
    """

    def __init__(
        self,
        emit: Emit,
        now: Callable[[], float],
        timing: StreamTiming,
        encode: Callable[[object, Limits], bytes] = encode,
    ) -> None:
        self.emit = emit
        self.encode = encode
        self.timing = timing
        self.now = now
        self.large_events = Semaphore(LARGE_EVENTS_MAX)
        self._writers: dict[tuple[str, int, int], StreamWriter[Any]] = {}
        self._readers: dict[int, StreamReader[Any]] = {}
        self._busy: dict[StreamWriter[Any] | StreamReader[Any], None] = {}
        self._timer: Waiter[None] | None = None
        self._retry_at = self._round_at = math.inf

    @property
    def count(self) -> int:
        """The number of ends of streams."""
        return len(self._writers) + len(self._readers)

    @property
    def ends(self) -> tuple[StreamWriter[Any] | StreamReader[Any], ...]:
        """All ends of streams: the serving ones first, each kind in the order of its opening."""
        return (*self._writers.values(), *self._readers.values())

    def stream_reader(
        self, number: int, source: Address, target: Address, request: StreamRequest[Any]
    ) -> StreamReader[Any]:
        """Create the reading end of a stream."""
        return StreamReader(self, number, source, target, request)

    def stream_writer(
        self, key: StreamKey, source: Address, reader: Address, scope: CancelScope, *, window: int
    ) -> StreamWriter[Any]:
        """Create the serving end of a stream, and confirm the stream to the reader."""
        stream_writer = self._writers[key] = self.new_writer(key, source, reader, scope, window)
        stream_writer.welcome()
        self._start_heartbeats()
        return stream_writer

    def new_writer(
        self, key: StreamKey, source: Address, reader: Address, scope: CancelScope, window: int
    ) -> StreamWriter[Any]:
        """Return the object for the serving end of a stream."""
        return StreamWriter(self, key, source, reader, scope, window)

    def reader_of(self, number: int) -> StreamReader[Any] | None:
        """Return the reading end of an open stream."""
        return self._readers.get(number)

    def add_reader(self, stream_reader: StreamReader[Any]) -> None:
        """Register a reader for its incoming messages."""
        self._readers[stream_reader.id] = stream_reader
        self._start_heartbeats()
        self.busy(stream_reader)

    def forget_reader(self, stream_reader: StreamReader[Any]) -> None:
        """Ignore further messages to a reader."""
        self._readers.pop(stream_reader.id, None)
        self._busy.pop(stream_reader, None)

    def forget_writer(self, stream_writer: StreamWriter[Any]) -> None:
        """Ignore further messages to a writer."""
        self._writers.pop(stream_writer.key, None)
        self._busy.pop(stream_writer, None)

    def busy(self, end: StreamWriter[Any] | StreamReader[Any]) -> None:
        """Check an end of a stream more often, until everything that it has sent is confirmed."""
        self._busy[end] = None
        if self._retry_at == math.inf:
            now = self.now()
            self._retry_at = now + self.timing.retry
            self._set_timer(now)

    def settled(self, end: StreamWriter[Any] | StreamReader[Any]) -> None:
        """Check an end of a stream only in rounds, because it waits for no answer."""
        self._busy.pop(end, None)
        if not self._busy and self._retry_at != math.inf:
            self._retry_at = math.inf
            self._set_timer(self.now())

    # -- incoming messages --------------------------------------------------------------

    def deliver(self, envelope: Envelope) -> None:
        """Pass an envelope of a stream to its reader or writer."""
        kind, source, _, _, _, stream, _, _, _ = envelope
        if kind not in FROM_SERVER:
            self._on_reader_envelope(envelope)
            return
        if stream == SEVERAL and kind == _HEARTBEAT:
            self._on_heartbeats(envelope)
            return
        stream_reader = self._readers.get(stream)
        if stream_reader is not None and stream_reader.target == source:
            stream_reader.on_envelope(envelope)
        else:
            self.refuse(envelope)

    def _on_heartbeats(self, envelope: Envelope) -> None:
        """Handle the heartbeats of several streams, and answer them with one message."""
        grants = []
        for number, sent in numbers_in(envelope):
            stream_reader = self._readers.get(number)
            if stream_reader is None or stream_reader.target != envelope.source:
                self._send_reply(Kind.STREAM_LEAVE, envelope._replace(id=number))
                continue
            grant = stream_reader.on_heartbeat(envelope.source_incarnation, sent)
            if grant is not None:
                grants.append((number, grant))
        if grants:
            source, target = envelope.target, envelope.source
            incarnation = envelope.source_incarnation
            payload = payload_of(grants)
            self.emit(_CREDIT, source, target, incarnation, SEVERAL, 0, payload)

    def _on_reader_envelope(self, envelope: Envelope) -> None:
        kind, (host, _), incarnation, _, _, stream, number, _, _ = envelope
        if stream == SEVERAL and kind == _CREDIT:
            self._on_credits(envelope)
            return
        stream_writer = self._writers.get((host, incarnation, stream))
        if stream_writer is None:
            self.refuse(envelope)
            return
        stream_writer.heard = True
        if kind == _CREDIT:
            stream_writer.on_credit(number)
        elif kind == _RESEND:
            stream_writer.on_resend(number)
        elif kind == Kind.STREAM_OPEN:
            stream_writer.welcome()
        elif kind == Kind.STREAM_CONFIRM and stream_writer.ending:  # not that of an old refusal
            self.forget_writer(stream_writer)
        else:
            stream_writer.on_break("the reader has left")

    def _on_credits(self, envelope: Envelope) -> None:
        """Handle the grants of several streams."""
        host, incarnation = envelope.source.host, envelope.source_incarnation
        for stream, granted in numbers_in(envelope):
            stream_writer = self._writers.get((host, incarnation, stream))
            if stream_writer is None:
                self.refuse(envelope._replace(id=stream, number=granted))
            else:
                stream_writer.heard = True
                stream_writer.on_credit(granted)

    def refuse(self, envelope: Envelope) -> None:
        """Reply that the stream has ended, or acknowledge its final message once again."""
        match envelope.kind:
            case Kind.STREAM_END | Kind.STREAM_BREAK:
                self._send_reply(Kind.STREAM_CONFIRM, envelope)
            case Kind.STREAM_EVENT | Kind.STREAM_HEARTBEAT:
                self._send_reply(Kind.STREAM_LEAVE, envelope)
            case Kind.STREAM_OPEN | Kind.STREAM_CREDIT | Kind.STREAM_RESEND:
                self._send_reply(Kind.STREAM_BREAK, envelope)

    def refuse_for_earlier_life(self, envelope: Envelope) -> None:
        """Reply that the stream has ended, because this host has restarted.

        Each life of a reader numbers its streams and requests from the beginning, so an answer with
        the number of an earlier life's stream could be mistaken for that of a present one. So the
        reply has no number; that it arrives is all the server needs.
        """
        self.refuse(envelope._replace(id=0) if envelope.kind in FROM_SERVER else envelope)

    def _send_reply(self, kind: Kind, envelope: Envelope) -> None:
        self.emit(
            kind,
            envelope.target,
            envelope.source,
            envelope.source_incarnation,
            envelope.id,
            envelope.number,
            b"",
        )

    def on_new_life(self, host: str, incarnation: int) -> None:
        """Break the streams of a host's earlier incarnations, after a message of a later one."""
        self._end_streams_of_host(host, incarnation - 1, "has restarted")

    def on_life_over(self, host: str, incarnation: int) -> None:
        """Break the streams of an ended incarnation of a host, and of earlier ones."""
        self._end_streams_of_host(host, incarnation, "is gone")

    def _end_streams_of_host(self, host: str, last: int, change: str) -> None:
        for stream_writer in tuple(self._writers.values()):
            if stream_writer.key.host == host and stream_writer.key.incarnation <= last:
                stream_writer.on_break(f"the reader's host {change}")
        for stream_reader in tuple(self._readers.values()):
            stream_reader.on_life_over(host, last, change)

    def on_reset(self, is_parted: Callable[[str], bool]) -> bool:
        """Break the streams from and to some hosts; return whether there were any."""
        writers = [writer for writer in self._writers.values() if is_parted(writer.key.host)]
        readers = [reader for reader in self._readers.values() if is_parted(reader.target.host)]
        for writer in writers:
            writer.on_break("the connection was reset")
        for reader in readers:
            reader.on_lost("the connection was reset")
        return bool(writers or readers)

    def close(self, reason: str) -> None:
        """Break every stream that is read here: the host's actors are being stopped."""
        for stream_reader in tuple(self._readers.values()):
            stream_reader.on_lost(reason)

    # -- timers ------------------------------------------------------------------

    async def keep(self) -> None:
        """Check all ends until cancelled: the busy ones often, the others once per round."""
        while True:
            timer = self._timer = waiter()
            await timer.wait_for(max(0.0, min(self._retry_at, self._round_at) - self.now()), None)
            now = self.now()
            if now >= self._retry_at - _MOMENT:
                self._maintain_busy_streams()
                self._retry_at = now + self.timing.retry if self._busy else math.inf
            if now >= self._round_at - _MOMENT:
                self._round(now)
                self._round_at = math.inf
                if self.count:
                    self._start_heartbeats()

    def _start_heartbeats(self) -> None:
        if self._round_at == math.inf:
            now = self.now()
            # Two rounds for each heartbeat: an end that has spoken lately is passed over once.
            self._round_at = now + self.timing.heartbeat / 2
            self._set_timer(now)

    def _set_timer(self, now: float) -> None:
        if self._timer is not None:
            self._timer.move_deadline(min(self._retry_at, self._round_at) - now)

    def _round(self, now: float) -> None:
        """Check all readers and writers once, and send the heartbeats that are due.

        One heartbeat contains those of all streams between the same two actors, which keeps them in
        step.
        """
        timing = self.timing
        due: dict[object, list[StreamWriter[Any]]] = {}
        for stream_writer in tuple(self._writers.values()):
            if stream_writer.on_round(now, timing):
                due[stream_writer.between] = []
        for stream_reader in tuple(self._readers.values()):
            stream_reader.on_round(now, timing)
        for stream_writer in self._writers.values():
            together = due.get(stream_writer.between)
            if together is not None and not stream_writer.ending:
                together.append(stream_writer)
        for together in due.values():
            for first in range(0, len(together), SEVERAL_MAX):
                self._send_heartbeats(together[first : first + SEVERAL_MAX])

    def _send_heartbeats(self, writers: list[StreamWriter[Any]]) -> None:
        """Send the heartbeats of streams between the same actors in one message."""
        if len(writers) == 1:
            writers[0].repeat()
            return
        source, reader, incarnation = writers[0].between
        payload = payload_of([writer.announced() for writer in writers])
        self.emit(_HEARTBEAT, source, reader, incarnation, SEVERAL, 0, payload)

    def _maintain_busy_streams(self) -> None:
        for end in tuple(self._busy):
            if end.unconfirmed:
                end.on_retry()
            else:
                self._busy.pop(end, None)


SEVERAL: Final = 0
"""The stream number of an envelope that is about several streams."""


SEVERAL_MAX: Final = 1000
"""The maximum number of streams that one envelope is about."""


def payload_of(numbers: Iterable[tuple[int, int]]) -> bytes:
    """Return the payload for (stream, number) pairs; see `Envelope.number` for the latter.

    Most streams of a cluster are idle watches, dozens of them between two actors. Their heartbeats,
    and the grants that answer these, would be most of the messages of an idle cluster. So they
    share an envelope, whose stream number is 0, which no stream has.
    """
    return pack([*chain.from_iterable(numbers)])


def numbers_in(envelope: Envelope) -> list[tuple[int, int]]:
    """Return the pairs of `payload_of`; empty if the payload has another form."""
    try:
        flat = unpack(envelope.payload, DEFAULT_LIMITS)
    except WireError:
        return []
    if type(flat) is not list or {*map(type, flat)} != {int} or min(flat) < 0:
        return []
    return list(zip(flat[::2], flat[1::2], strict=False))
