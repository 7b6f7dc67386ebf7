"""Streams over healthy links: events without bytes, and no grants, pings or heartbeats.

Events keep their numbers, and the writer keeps them until they are consumed. So the stream's own
protocol can take over at any moment. On an open way the two ends simply tell each other what its
messages would have said.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final

from kactors.actors.request import StreamRequest
from kactors.actors.shortcuts.ways import ALWAYS, FITNESS, Shortcuts, Way, sealed
from kactors.actors.stream_reader import StreamReader
from kactors.actors.stream_table import StreamTable
from kactors.actors.stream_writer import StreamKey, StreamTiming, StreamWriter
from kactors.runtime import CancelScope
from kactors.transport.envelope import Address, Envelope, Kind
lazy from kactors.actors.system import System

# Looked up once: a member of an enumeration costs more than all else in a line.
_EVENT: Final = Kind.STREAM_EVENT
_new = tuple.__new__


class _Unencoded:
    """Stands for the payload of an event in the queues of both ends; it counts as no bytes."""

    __slots__ = ("event", "flow", "header")

    def __init__(self, header: Envelope, event: object) -> None:
        self.header = header
        self.event = event
        self.flow = 0

    def __len__(self) -> int:
        return 0


class ShortReader(StreamReader[Any]):
    """The reading end of a stream that may take shortcuts.

    Attributes:
        writer: the other end, once it exists.
    """

    __slots__ = ("writer",)

    def __init__(
        self, streams: StreamTable, number: int, source: Address, target: Address, request: object
    ) -> None:
        super().__init__(streams, number, source, target, request)
        self.writer: ShortWriter | None = None

    def is_level(self, sent: int) -> bool:
        """Return whether the stream is open here, and so many events have arrived."""
        return self._received == sent and self._incarnation > 0 and self._failure is None

    def take_short(self, number: int, unencoded: Any) -> bool:
        """Accept an event that has arrived, if it is the next one."""
        if self._early or not self.is_level(number - 1):
            return False
        self._note_writer_alive(self._incarnation)
        self._announced = max(self._announced, number)
        self._arrived.append(unencoded)
        self._received = number
        self._on_progress()
        return True

    def hear_heartbeat(self) -> int:
        """Act as if a heartbeat had arrived; return the latest grant, which may have been lost."""
        self._note_writer_alive(self._incarnation)
        return self._granted

    def _decode_event(self, payload: Any) -> Any:
        return payload.event if type(payload) is _Unencoded else super()._decode_event(payload)

    def _take_event(self, otherwise: Any) -> Any:
        arrived: list[Any] = self._arrived
        if not arrived or type(arrived[0]) is not _Unencoded:
            return super()._take_event(otherwise)
        writer = self.writer
        if writer is None or self._last is not None or not writer.is_connected():
            return self._decode_event(self._take())
        self._consumed += 1
        writer.take_grant(self._next_grant())
        return arrived.pop(0).event

    def ask_for_word(self, on_answer: Callable[[], None] = lambda: None) -> None:
        """See `StreamReader.ask_for_word`; on an open way the answer is there at once."""
        writer = self.writer
        if writer is not None and writer.is_connected() and self.is_level(writer.sent):
            self._on_answer = on_answer
            self.hear_heartbeat()
        else:
            super().ask_for_word(on_answer)


class ShortWriter(StreamWriter[Any]):
    """The serving end of a stream that may take shortcuts."""

    __slots__ = ("_incarnation", "_other_end", "_system", "_way")

    def connect(self, system: System, way: Way, other_end: ShortReader) -> None:
        """Get to know the reading end."""
        self._system = system
        self._incarnation = system.incarnation
        self._way = way
        self._other_end = other_end
        other_end.writer = self

    def is_connected(self) -> bool:
        """Return whether both ends live, and nothing but latency lies between them."""
        way = self._way
        _, readers_life, _ = self.key
        return (
            self._broken is None
            and self._last_word is None
            and way.is_open()
            and way.machine.incarnation == readers_life
            and not (self._system.sender.silent or way.back.machine.paused)
        )

    def take_grant(self, granted: int) -> None:
        """Act as if a grant had arrived."""
        self.heard = True
        self.on_credit(granted)

    async def send(self, event: Any) -> None:
        """See `StreamWriter.send`."""
        if not self._send_short(event):
            await super().send(event)

    def try_send(self, event: Any) -> bool:
        """See `StreamWriter.try_send`."""
        return self._send_short(event) or super().try_send(event)

    def _send_short(self, event: Any) -> bool:
        # An event with a body is encoded, so that it counts towards the bytes that a writer keeps.
        if self._full or self._cutting or FITNESS[type(event)] != ALWAYS or not self.is_connected():
            return False
        self._sent = number = self._sent + 1
        _, life, stream = self.key
        fields = (_EVENT, self._source, self._incarnation, self.reader, life, stream, number, -1)
        header = _new(Envelope, (*fields, b""))
        unencoded: Any = _Unencoded(header, event)
        self._unconfirmed_events.append(unencoded)
        unencoded.flow = self._way.carry(header, event, self._arrive, unencoded)
        return True

    def _arrive(self, unencoded: _Unencoded) -> None:
        way, header = self._way, unencoded.header
        is_same_life = way.machine.incarnation == header.target_incarnation
        if (
            is_same_life
            and way.is_received()
            and self._other_end.take_short(header.number, unencoded)
        ):
            unencoded.event = way.hand_over(header, unencoded.event, unencoded.flow)
            return
        if self._broken is None and not self._system.sender.silent:
            self._streams.busy(self)  # it may be lost now, and has to be repeated then
        way.route.arrive_as(sealed(header, unencoded.event), unencoded.flow)

    def _send_to_reader(self, kind: Kind, number: int, payload: Any = b"") -> None:
        if type(payload) is _Unencoded:  # it is sent again
            payload = sealed(payload.header, payload.event).payload
        super()._send_to_reader(kind, number, payload)

    def on_round(self, now: float, timing: StreamTiming) -> bool:
        """See `StreamWriter.on_round`; on an open way no heartbeat is due."""
        if self.is_connected() and self._other_end.is_level(self._sent):
            self.take_grant(self._other_end.hear_heartbeat())
            self._spoke_this_round = True
        return super().on_round(now, timing)


class ShortStreamTable(StreamTable):
    """A `StreamTable` whose streams take shortcuts where they can."""

    def __init__(self, shortcuts: Shortcuts, system: System, *arguments: Any) -> None:
        super().__init__(*arguments)
        self._shortcuts = shortcuts
        self._system = system

    def stream_reader(
        self, number: int, source: Address, target: Address, request: StreamRequest[Any]
    ) -> StreamReader[Any]:
        """See `StreamTable.stream_reader`."""
        if type(request) in self._shortcuts.messages:
            return ShortReader(self, number, source, target, request)
        return super().stream_reader(number, source, target, request)

    def new_writer(
        self, key: StreamKey, source: Address, reader: Address, scope: CancelScope, window: int
    ) -> StreamWriter[Any]:
        """Return a `ShortWriter` if the other end is a `ShortReader`."""
        way = self._shortcuts.way(source.host, key.host)
        if way is not None and way.world_host.system.incarnation == key.incarnation:
            other_end = way.world_host.system.streams.reader_of(key.id)
            if type(other_end) is ShortReader:
                writer = ShortWriter(self, key, source, reader, scope, window)
                writer.connect(self._system, way, other_end)
                return writer
        return super().new_writer(key, source, reader, scope, window)
