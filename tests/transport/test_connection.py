"""One connection over a socket pair: beats, pings, silence, stalls, goodbyes.

Time passes by calling `beat`, so that no test waits for it.
"""

import socket
from collections.abc import AsyncIterator
from contextlib import aclosing, asynccontextmanager, closing

import attrs
import pytest

from kactors.runtime import fail_after, open_nursery
from kactors.transport.channel import Channel, Handshake, Hello
from kactors.transport.connection import Connection, SendQueue, Statistics, StreamOptions
from kactors.transport.envelope import Envelope
from kactors.transport.errors import EndpointChanged
from kactors.transport.framing import GOODBYE, PING, PONG, Control, FrameDecoder, FrameEncoder
from kactors.transport.streams.live import LiveStream
from tests.loops import settle
from tests.transport.envelopes import envelope
from tests.transport.stations import eventually, on_both_loops

pytestmark = pytest.mark.live

OPTIONS = StreamOptions(ping_seconds=1, silence_seconds=3)


@attrs.define
class Scene:
    """A running connection of host ``a``, and the bare other end, which is host ``b``."""

    connection: Connection
    other: LiveStream
    statistics: Statistics
    received: list[Envelope]
    decoder: FrameDecoder = attrs.field(factory=FrameDecoder)

    async def hear(self) -> Envelope | Control:
        """Return the frame that the connection sent next."""
        while (frame := self.decoder.next_frame()) is None:
            self.decoder.feed(bytes(await self.other.receive_some()))
        return frame

    async def wait_ended(self) -> str:
        """Return the reason for which the connection has ended."""
        await eventually(lambda: self.connection.why, lambda: "the connection goes on")
        assert self.connection.why is not None, "it was just there"
        return self.connection.why.reason


@asynccontextmanager
async def scene(*, early: bytes = b"") -> AsyncIterator[Scene]:
    """Run a connection; ``early`` came together with the peer's hello."""
    ours, theirs = socket.socketpair()
    statistics, received = Statistics(), list[Envelope]()
    decoder = FrameDecoder()
    decoder.feed(early)
    with closing(Channel(ours)) as channel:
        connection = Connection(
            channel,
            Handshake(Hello("b", 1, "a"), decoder),
            SendQueue(frames_max=1000, bytes_max=10**8),
            host="a",
            deliver=received.append,
            statistics=statistics,
            options=OPTIONS,
        )
        other = LiveStream(theirs, {})
        async with aclosing(other), open_nursery() as nursery:
            nursery.start_soon(connection.run)
            await settle()
            yield Scene(connection, other, statistics, received)
            nursery.cancel_scope.cancel()


@on_both_loops
async def test_a_silent_peer_is_asked_and_then_given_up() -> None:
    """After the first silent beat a ping goes out; after as many seconds as allowed, the end."""
    async with scene() as here:
        here.connection.beat(1)  # the handshake counts as heard
        here.connection.beat(1)
        assert await here.hear() is Control.PING

        here.connection.beat(1)
        assert here.connection.why is None
        here.connection.beat(1)

        assert await here.wait_ended() == "silent"


@on_both_loops
async def test_any_byte_is_a_sign_of_life() -> None:
    """A peer that answers pings, or sends anything at all, is kept."""
    async with scene() as here:
        for data in (PONG, PING, b"\x00") * 4:
            here.connection.beat(1)
            await here.other.send_all(data)
            await settle()
            if data == b"\x00":
                break  # half a frame: enough to be alive, but nothing may follow it here
            here.connection.beat(1)

        assert here.connection.why is None


@on_both_loops
async def test_a_ping_is_answered() -> None:
    async with scene() as here:
        await here.other.send_all(PING)

        assert await here.hear() is Control.PONG


@on_both_loops
async def test_a_flood_of_pings_is_answered_in_few_pongs() -> None:
    """Pongs do not pile up for a peer that asks faster than it listens."""
    async with scene() as here:
        await here.other.send_all(PING * 10_000)
        await settle()

        here.decoder.feed(bytes(await here.other.receive_some()))
        assert 0 < here.decoder.held_bytes < 1000 * len(PONG)


@on_both_loops
async def test_a_peer_that_takes_nothing_is_given_up() -> None:
    """A peer that sends but does not read stalls, and is not waited for for ever."""
    async with scene() as here:
        frame = FrameEncoder().encode(envelope("a", "b", payload=bytes(10**6)))
        while here.connection.send_queue.put(frame) and here.connection.send_queue.pending < 20:
            pass
        await settle()

        for _ in range(4):
            await here.other.send_all(PONG)
            await settle()
            here.connection.beat(1)

        assert await here.wait_ended() == "stalled"


@on_both_loops
async def test_a_slow_reader_is_not_stalled() -> None:
    """A peer that takes a little from time to time is kept."""
    async with scene() as here:
        frame = FrameEncoder().encode(envelope("a", "b", payload=bytes(10**6)))
        for _ in range(20):
            here.connection.send_queue.put(frame)
        await settle()

        for _ in range(6):
            await here.other.send_all(PONG)
            taken = 0
            while taken < 400_000:
                taken += len(await here.other.receive_some())
            await settle()
            here.connection.beat(1)

        assert here.connection.why is None


@on_both_loops
async def test_a_ping_overtakes_what_waits() -> None:
    """A sign of life is asked for before a long queue, not behind it."""
    async with scene() as here:
        frame = FrameEncoder().encode(envelope("a", "b", payload=bytes(10**6)))
        for _ in range(20):
            here.connection.send_queue.put(frame)
        await settle()
        here.connection.beat(1)
        here.connection.beat(1)

        before = 0
        while await here.hear() is not Control.PING:
            before += 1

        assert before < 10


@on_both_loops
async def test_goodbye_comes_after_what_waits() -> None:
    """A connection says goodbye once, after the last frame, and ends when the peer closes."""
    async with scene() as here:
        frame = FrameEncoder().encode(envelope("a", "b", 5))
        here.connection.send_queue.put(frame)
        here.connection.send_queue.put(frame)
        here.connection.say_goodbye()
        here.connection.say_goodbye()

        heard = [await here.hear() for _ in range(3)]
        assert heard == [envelope("a", "b", 5)] * 2 + [Control.GOODBYE]
        here.connection.say_goodbye()
        await settle()
        await here.other.send_eof()

        assert await here.wait_ended() == "goodbye"
        assert here.decoder.held_bytes == 0


@on_both_loops
async def test_a_goodbye_is_answered_by_closing() -> None:
    """Messages that the peer sent before its goodbye are delivered, none after it."""
    async with scene() as here:
        frame = FrameEncoder().encode(envelope("b", "a"))
        await here.other.send_all(frame + GOODBYE + frame)

        assert await here.wait_ended() == "goodbye"
        assert here.received == [envelope("b", "a")]


@on_both_loops
async def test_what_came_with_the_hello_is_delivered() -> None:
    """Frames that arrived in one piece with the hello are not left lying."""
    async with scene(early=FrameEncoder().encode(envelope("b", "a"))) as here:
        await eventually(lambda: here.received, lambda: "nothing was delivered")

        assert here.statistics.counts["received"] == 1


@on_both_loops
async def test_the_first_reason_counts() -> None:
    """A connection ends once."""
    async with scene() as here:
        await here.other.send_all(GOODBYE)
        await here.wait_ended()
        first = here.connection.why
        for _ in range(10):
            here.connection.beat(1)

        assert here.connection.why is first


@on_both_loops
async def test_a_broken_pipe_found_while_sending_ends_it() -> None:
    """Sending never raises: a connection found broken ends, and its frame is counted as lost."""
    async with scene() as here:
        await here.other.aclose()
        here.connection.send_queue.put(FrameEncoder().encode(envelope("a", "b")))

        assert await here.wait_ended() in ("reset", "end of stream")
        await eventually(lambda: here.connection.send_queue.pending <= 1, lambda: "still pending")


@on_both_loops
async def test_frames_in_a_burst_go_together(monkeypatch: pytest.MonkeyPatch) -> None:
    """Of many frames put at once the first goes alone, the others in one write."""
    monkeypatch.setattr("kactors.transport.connection.BURST_SECONDS", 60.0)  # on any machine
    async with scene() as here:
        frame = FrameEncoder().encode(envelope("a", "b"))

        for _ in range(100):
            here.connection.send_queue.put(frame)
        assert 0 < here.connection.send_queue.pending < 100
        await settle()

        assert here.connection.send_queue.pending == 0
        assert here.statistics.counts["sent"] == 100


@on_both_loops
async def test_after_a_burst_frames_wait_until_one_has_come_alone(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    async with scene() as here:
        frame, waiting = FrameEncoder().encode(envelope("a", "b")), []

        for seconds, count in [(60, 5), (0, 5), (0, 1), (0, 1)]:
            monkeypatch.setattr("kactors.transport.connection.BURST_SECONDS", seconds)
            for _ in range(count):
                here.connection.send_queue.put(frame)
            waiting.append(here.connection.send_queue.pending)
            await settle()

        assert waiting[1:] == [5, 1, 0]


@on_both_loops
async def test_the_sender_of_a_slow_frame_gets_signs_of_life() -> None:
    async with scene(early=FrameEncoder().encode(envelope("b", "a"))[:-1]) as here:
        here.connection.beat(1)

        with fail_after(5):
            assert await here.hear() is Control.PONG


@on_both_loops
async def test_no_peer_is_silent_before_it_was_pinged() -> None:
    async with scene() as here:
        here.connection.beat(10)
        here.connection.beat(10)

        assert here.connection.why is None
        assert await here.hear() is Control.PING


@on_both_loops
async def test_an_ended_connection_leaves_frames_to_the_next() -> None:
    async with scene() as here:
        here.connection._wake_writer()  # as a burst does
        here.connection.end(EndpointChanged("the peer has moved"))
        here.connection.send_queue.put(FrameEncoder().encode(envelope("a", "b")))
        await settle()

        assert len(here.connection.send_queue) == 1


@on_both_loops
async def test_a_failed_write_does_not_lose_what_has_arrived() -> None:
    async with scene() as here:
        last = envelope("b", "a", payload=bytes(100_000))  # more than one read
        await here.other.send_all(PING + FrameEncoder().encode(last))
        here.other.close()
        here.connection.send_queue.put(FrameEncoder().encode(envelope("a", "b")))

        await here.wait_ended()
        assert here.received == [last]
