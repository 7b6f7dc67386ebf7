"""Violations of the protocol by a peer, and their costs for it."""

from typing import Any

import pytest

from kactors.runtime import open_nursery, sim, sleep
from kactors.transport.http2 import frames as f
from kactors.transport.http2.connection import Http2Connection
from kactors.transport.http2.frames import (
    ACK_SECONDS,
    LITTLE_BYTES,
    ConnectionFault,
    ErrorCode,
    Http2Limits,
    LatePings,
    frame,
)
from kactors.transport.http2.headers import Headers, encode_headers
from kactors.transport.http2.stream import Stream

HELLO = f.PREFACE + f.settings_frame({})
HEADERS = encode_headers([(":method", "POST"), (":path", "/x")])


class Silent:
    """Takes everything and answers nothing."""

    def __init__(self) -> None:
        self.taken = 0

    def on_headers(self, headers: Headers, *, ended: bool) -> None:
        """Take headers."""

    def on_data(self, data: bytes, *, ended: bool) -> None:
        """Count data."""
        self.taken += len(data)

    def on_reset(self, code: int) -> None:
        """Take note of the end."""

    def on_room(self) -> None:
        """Take note of room."""


def server(**limits: int) -> tuple[Http2Connection, list[Stream]]:
    """Return a server's end that has been greeted, and where its streams will be."""
    streams: list[Stream] = []

    def accept(stream: Stream, _headers: Headers) -> Silent:
        streams.append(stream)
        return Silent()

    connection = Http2Connection(accept, Http2Limits(**limits))
    connection.feed(HELLO)
    connection.take_output()
    return connection, streams


def begun(number: int, *, end: bool = False) -> bytes:
    """Return the headers of a request."""
    return f.header_frames(number, HEADERS, end_stream=end)


FAULTS = {
    "a frame that is too long": (frame(f.DATA, 0, 1, bytes(16_385)), ErrorCode.FRAME_SIZE_ERROR),
    "data of no stream": (frame(f.DATA, 0, 1, b"x"), ErrorCode.PROTOCOL_ERROR),
    "a stream with an even number": (begun(2), ErrorCode.PROTOCOL_ERROR),
    "data after the end": (begun(1, end=True) + frame(f.DATA, 0, 1), ErrorCode.STREAM_CLOSED),
    "headers within headers": (
        frame(f.HEADERS, 0, 1, HEADERS) + begun(3),
        ErrorCode.PROTOCOL_ERROR,
    ),
    "headers without an end": (
        frame(f.HEADERS, 0, 1, b"") + frame(f.CONTINUATION, 0, 1, bytes(16_000)) * 5,
        ErrorCode.ENHANCE_YOUR_CALM,
    ),
    "headers that are none": (frame(f.HEADERS, 4, 1, b"\xff\xff"), ErrorCode.COMPRESSION_ERROR),
    "more padding than data": (
        begun(1) + frame(f.DATA, f.PADDED, 1, b"\x09x"),
        ErrorCode.PROTOCOL_ERROR,
    ),
    "a push": (frame(f.PUSH_PROMISE, 4, 1, bytes(4)), ErrorCode.PROTOCOL_ERROR),
    "a window that does not grow": (
        frame(f.WINDOW_UPDATE, 0, 0, bytes(4)),
        ErrorCode.PROTOCOL_ERROR,
    ),
    "a window that is too large": (
        frame(f.WINDOW_UPDATE, 0, 0, b"\x7f\xff\xff\xff"),
        ErrorCode.FLOW_CONTROL_ERROR,
    ),
    "a ping of seven bytes": (frame(f.PING, 0, 0, bytes(7)), ErrorCode.FRAME_SIZE_ERROR),
}


@pytest.mark.parametrize("what", FAULTS)
def test_who_breaks_the_protocol_hears_the_reason_and_is_cut_off(what: str) -> None:
    data, code = FAULTS[what]
    connection, _ = server()
    with pytest.raises(ConnectionFault) as caught:
        connection.feed(data)
    assert caught.value.code is code
    last = connection.take_output()
    assert f.HEAD.unpack_from(last)[2] == f.GOAWAY
    assert int.from_bytes(last[13:17], "big") == code


def test_who_speaks_http_1_is_told_what_this_port_speaks() -> None:
    """Browsers and scanners come by."""
    connection = Http2Connection(lambda _stream, _headers: Silent())
    with pytest.raises(ConnectionFault, match=r"speaks HTTP/2 \(gRPC\)"):
        connection.feed(b"GET / HTTP/1.1\r\nHost: m1\r\n\r\n")


def test_data_opens_the_window_again_and_more_than_it_allows_is_a_fault() -> None:
    """No stream has to ask for room."""
    connection, streams = server(stream_window=20_000)
    connection.feed(begun(1) + frame(f.DATA, 0, 1, bytes(15_000)))
    assert streams[0].credit == 20_000
    more = begun(3) + frame(f.DATA, 0, 3, bytes(9_000)) + frame(f.DATA, 0, 3, bytes(16_000))
    with pytest.raises(ConnectionFault) as caught:
        connection.feed(more)
    assert caught.value.code is ErrorCode.FLOW_CONTROL_ERROR


def test_who_begins_and_breaks_off_without_end_is_cut_off() -> None:
    connection, _ = server(resets=10)
    reset = [begun(number) + frame(f.RST_STREAM, 0, number, bytes(4)) for number in range(1, 99, 2)]
    with pytest.raises(ConnectionFault, match="too many streams were reset"):
        connection.feed(b"".join(reset))


def test_one_stream_too_many_is_refused_and_the_others_go_on() -> None:
    connection, streams = server(streams=2)
    connection.feed(begun(1) + begun(3) + begun(5))
    assert [stream.id for stream in streams] == [1, 3]
    assert f.HEAD.unpack_from(connection.take_output())[2:] == (f.RST_STREAM, 0, 5)
    assert len(connection) == 2


def test_data_waits_for_windows_and_trailers_wait_for_data() -> None:
    connection, streams = server()
    connection.feed(begun(1, end=True))
    streams[0].send_data(bytes(100_000))
    streams[0].end(HEADERS)
    assert (streams[0].waiting_bytes, connection.window) == (100_000 - 65_535, 0)
    connection.take_output()
    connection.feed(frame(f.WINDOW_UPDATE, 0, 1, f.U32.pack(50_000)))
    assert not connection.out
    connection.feed(frame(f.WINDOW_UPDATE, 0, 0, f.U32.pack(50_000)))
    sent = connection.take_output()
    assert HEADERS in sent[-len(HEADERS) :]
    assert (len(connection), connection.waiting_bytes) == (0, 0)


class Costly(bytes):
    """Counts the bytes that are copied out of it."""

    copied = 0

    def __getitem__(self, place: Any) -> Any:
        """Return a part that counts, too."""
        found = super().__getitem__(place)
        if isinstance(found, bytes):
            Costly.copied += len(found)
            return Costly(found)
        return found


def test_a_large_answer_is_cut_into_frames_without_copying_its_rest_each_time() -> None:
    """A megabyte has 64 frames; the cost grows with its size and not with their product."""
    connection, streams = server()
    room = f.U32.pack(1 << 24)
    connection.feed(begun(1, end=True))
    connection.feed(frame(f.WINDOW_UPDATE, 0, 0, room) + frame(f.WINDOW_UPDATE, 0, 1, room))
    streams[0].send_headers(b"")
    streams[0].send_data(Costly(1 << 20))
    assert len(connection.take_output()) > 1 << 20
    assert Costly.copied <= 2 << 20


def test_pings_are_answered_later_while_little_is_sent() -> None:
    """All of them together, in their order; at once when much is sent, or nobody waits for them."""
    pings = [frame(f.PING, 0, 0, b"%08d" % number) for number in range(3)]
    pongs = [frame(f.PING, f.ACK, 0, b"%08d" % number) for number in range(3)]

    async def story() -> None:
        late = LatePings()
        connection, streams = server()
        connection.feed(pings[0])
        assert connection.take_output() == pongs[0]
        connection.late_pings = late
        async with open_nursery() as nursery:
            nursery.start_soon(late.run)
            for ping in pings:
                connection.feed(ping)
            assert not connection.out
            await sleep(2 * ACK_SECONDS)
            assert connection.take_output() == b"".join(pongs)
            connection.feed(begun(1, end=True))
            streams[0].send_headers(b"")
            streams[0].send_data(bytes(2 * LITTLE_BYTES))
            connection.take_output()
            connection.feed(pings[0])
            assert connection.take_output() == pongs[0]
            nursery.cancel_scope.cancel()

    sim.run(story)


def test_a_larger_window_is_acknowledged_before_it_is_used() -> None:
    """Until the acknowledgement, grpcio and h2 hold their peer to the earlier window."""
    connection, streams = server()
    connection.feed(f.settings_frame({f.INITIAL_WINDOW_SIZE: 1}) + begun(1))
    streams[0].send_data(b"ab")
    connection.take_output()

    connection.feed(f.settings_frame({f.INITIAL_WINDOW_SIZE: 2}))

    assert connection.take_output() == frame(f.SETTINGS, f.ACK, 0) + frame(f.DATA, 0, 1, b"b")


def test_the_last_frame_of_headers_may_be_empty() -> None:
    connection, streams = server()
    connection.feed(frame(f.HEADERS, 0, 1, HEADERS) + frame(f.CONTINUATION, f.END_HEADERS, 1))
    assert len(streams) == 1
