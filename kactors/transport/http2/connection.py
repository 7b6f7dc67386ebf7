"""One end of an HTTP/2 connection, without I/O: bytes in, calls to owners and bytes out.

Theory of operation
===================

`Http2Connection.feed` parses the peer's bytes and calls the owners of streams;
`Http2Connection.take_output` returns those to send. Invalid input ends either the stream with an
error, or the connection with a `ConnectionFault`.

The flow-control window of a stream is large enough for a whole message, so that most streams need
no update of it. The connection's own window is restored as soon as data arrives; memory is limited
by the owners of the streams.

Source: RFC 9113, sections 5 to 7.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from kactors.transport.http2 import frames as f
from kactors.transport.http2.frames import (
    LITTLE_BYTES,
    ConnectionClosed,
    ConnectionFault,
    ErrorCode,
    Http2Limits,
    LatePings,
    frame,
    protocol_fault,
    unpadded,
)
from kactors.transport.http2.headers import HEADER_LIST_BYTES_MAX, HeaderDecoder, Headers
from kactors.transport.http2.stream import Stream, StreamOwner

_PONG_BYTES_MAX: Final = 256
_LEAST_REQUEST: Final = 2 * f.HEAD_BYTES

Accept = Callable[[Stream, Headers], StreamOwner]
"""Returns the owner of a new stream."""


class Http2Connection:
    """One end of a connection.

    Args:
        accept: called for each stream that the peer opens; None for a client.
        limits: the limits for the peer.

    Attributes:
        out: the bytes to write, in order.
        out_bytes: the number of these bytes.
        window: the number of bytes that all streams together may send.
        waiting_bytes: the number of bytes that wait for the peer's windows.
        on_output: called when there is something to write and there was nothing before.
        closing: the peer has asked for no more streams, or was asked.
        late_pings: answers pings later; None if they are answered at once.
        is_server: whether the peer opens the streams.
    """

    def __init__(self, accept: Accept | None = None, limits: Http2Limits | None = None) -> None:
        self.out: list[bytes] = []
        self.out_bytes = 0
        self.window = f.DEFAULT_WINDOW
        self.waiting_bytes = 0
        self.on_output: Callable[[], None] = _ignore
        self.closing = False
        self.late_pings: LatePings | None = None
        self.is_server = accept is not None
        self._accept = accept
        self._limits = limits or Http2Limits()
        self._decoder = HeaderDecoder()
        self._streams: dict[int, Stream] = {}
        self._blocked: dict[Stream, None] = {}
        self._next_id = 1
        self._last_id = 0  # of the peer's streams
        self._peer_window = f.DEFAULT_WINDOW  # of its new streams
        self._peer_streams_max = 2**31
        self._credit = self._limits.connection_window
        self._resets = 0
        self._pongs = b""  # owed answers to pings
        self._sent_bytes = 0  # since the last of them
        self._rest = b""
        self._preface_due = accept is not None
        self._settings_due = True
        self._block: tuple[int, bytearray, bool] | None = None  # headers that go on
        self._ways: Final = {
            f.DATA: self._on_data,
            f.HEADERS: self._on_headers,
            f.PRIORITY: self._on_priority,
            f.RST_STREAM: self._on_reset,
            f.SETTINGS: self._on_settings,
            f.PUSH_PROMISE: self._on_push,
            f.PING: self._on_ping,
            f.GOAWAY: self._on_goaway,
            f.WINDOW_UPDATE: self._on_window,
            f.CONTINUATION: self._on_continuation,
        }
        self._send_settings()

    def _send_settings(self) -> None:
        limits = self._limits
        settings = {
            f.INITIAL_WINDOW_SIZE: limits.stream_window,
            f.MAX_HEADER_LIST_SIZE: HEADER_LIST_BYTES_MAX,
        }
        if self._accept is None:
            self.write(f.PREFACE)
            settings[f.ENABLE_PUSH] = 0
        else:
            settings[f.MAX_CONCURRENT_STREAMS] = limits.streams
        self.write(f.settings_frame(settings))
        more = limits.connection_window - f.DEFAULT_WINDOW
        self.write(frame(f.WINDOW_UPDATE, 0, 0, f.U32.pack(more)))

    # -- sending ------------------------------------------------------------------------

    def write(self, data: bytes) -> None:
        """Buffer bytes for sending."""
        self.out.append(data)
        self.out_bytes += len(data)
        if len(self.out) == 1:
            self.on_output()

    def take_output(self) -> bytes:
        """Remove and return the buffered output."""
        data = self.out[0] if len(self.out) == 1 else b"".join(self.out)
        self._sent_bytes += len(data)
        self.out.clear()
        self.out_bytes = 0
        return data

    def put_back(self, data: bytes) -> None:
        """Take back output that could not be written yet."""
        self.out.insert(0, data)
        self.out_bytes += len(data)

    def open(self, headers: bytes, owner: StreamOwner) -> Stream:
        """Open a stream, as a client.

        Raises:
            ConnectionClosed: the server takes no more.
        """
        if self.closing or self._next_id >= 2**31 or len(self._streams) >= self._peer_streams_max:
            raise ConnectionClosed("the server takes no more requests over this connection")
        stream = Stream(self, self._next_id, self._peer_window, self._limits.stream_window)
        self._next_id += 2
        stream.owner = owner
        self._streams[stream.id] = stream
        stream.send_headers(headers)
        return stream

    def has(self, stream: Stream) -> bool:
        """Return whether a stream is still open."""
        return stream.id in self._streams

    def __len__(self) -> int:
        return len(self._streams)

    def wait_for_window(self, stream: Stream) -> None:
        """Resume a stream when the peer enlarges the window of the connection."""
        self._blocked[stream] = None

    def finish(self, stream: Stream) -> None:
        """Record that nothing more is sent on a stream."""
        if stream.remote_ended:
            self.forget(stream)
        elif self._accept is not None:  # answered early: the rest of the request is not wanted
            stream.reset(ErrorCode.NO_ERROR)

    def forget(self, stream: Stream) -> bool:
        """Remove a stream; return whether it existed."""
        if self._streams.pop(stream.id, None) is None:
            return False
        if stream.waiting_bytes:
            stream.drop()
        if self._blocked:
            self._blocked.pop(stream, None)
        return True

    def close(self, code: ErrorCode = ErrorCode.NO_ERROR, problem: str = "") -> None:
        """Send a GOAWAY with the reason; no further stream is accepted."""
        self.closing = True
        payload = f.U32.pack(self._last_id) + f.U32.pack(code) + problem.encode()[:512]
        self.write(frame(f.GOAWAY, 0, 0, payload))

    def lose(self) -> None:
        """End all streams, because the connection is lost."""
        self.closing = True
        if self.late_pings is not None:
            self.late_pings.remove(self)
        streams, self._streams = self._streams, {}
        for stream in streams.values():
            stream.drop()
            stream.owner.on_reset(f.CONNECTION_LOST)

    # -- receiving ----------------------------------------------------------------------

    def feed(self, data: bytes) -> None:
        """Process the bytes that have arrived.

        Raises:
            ConnectionFault: the peer has broken the protocol; a GOAWAY with the reason is in `out`.
        """
        try:
            self._parse_frames(self._rest + data if self._rest else data)
        except ConnectionFault as fault:
            self.close(fault.code, str(fault))
            raise

    def _parse_frames(self, data: bytes) -> None:
        at, end = 0, len(data)
        if self._preface_due:
            if not f.PREFACE.startswith(data[: len(f.PREFACE)]):
                raise ConnectionFault(ErrorCode.PROTOCOL_ERROR, "this port speaks HTTP/2 (gRPC)")
            if end < len(f.PREFACE):
                self._rest = data
                return
            at = len(f.PREFACE)
            self._preface_due = False
        unpack, ways = f.HEAD.unpack_from, self._ways
        while end - at >= f.HEAD_BYTES:
            high, low, kind, flags, number = unpack(data, at)
            if kind == f.HEADERS and self._accept is not None:
                before, at = at, self._take_whole_requests(data, at, end)
                if at != before:
                    continue
            size = high << 16 | low
            if size > f.FRAME_BYTES_MAX:
                raise ConnectionFault(ErrorCode.FRAME_SIZE_ERROR, f"a frame has {size} bytes")
            after = at + f.HEAD_BYTES + size
            if after > end:
                break
            payload = data[at + f.HEAD_BYTES : after]
            at = after
            if self._block is not None and kind != f.CONTINUATION:
                raise protocol_fault("headers were not finished")
            if self._settings_due:
                if kind != f.SETTINGS:
                    raise protocol_fault("the first frame is no SETTINGS")
                self._settings_due = False
            way = ways.get(kind)
            if way is not None:  # unknown frames are ignored
                way(flags, number & 0x7FFFFFFF, payload)
        self._rest = data[at:]

    def _take_whole_requests(self, data: bytes, at: int, end: int) -> int:
        """Serve, from offset ``at``, requests that consist of known headers and one data frame.

        gRPC clients send hardly anything else. All other frames are left to the methods for single
        frames.

        Returns:
            The place of the first frame that is left.
        """
        unpack, known, streams = f.HEAD.unpack_from, self._decoder.known, self._streams
        room = self._limits.connection_window // 2
        while end - at >= _LEAST_REQUEST and self._block is None and not self.closing:
            high, size, kind, flags, number = unpack(data, at)
            after = at + f.HEAD_BYTES + size
            if kind != f.HEADERS or flags != f.END_HEADERS or high or end - after < f.HEAD_BYTES:
                break
            headers = known.get(data[at + f.HEAD_BYTES : after])
            if headers is None or headers.serve is None:
                break
            high, size, kind, flags, same = unpack(data, after)
            after += f.HEAD_BYTES
            if (
                kind != f.DATA
                or flags != f.END_STREAM
                or high
                or size > f.FRAME_BYTES_MAX
                or end - after < size
                or same != number
                or number <= self._last_id
                or not number & 1
                or number >= 2**31
                or self._credit - size < room
                or len(streams) >= self._limits.streams
            ):
                break
            self._credit -= size
            self._last_id = number
            stream = streams[number] = Stream(
                self, number, self._peer_window, self._limits.stream_window
            )
            stream.remote_ended = True
            at = after + size
            headers.serve(stream, headers, data[after:at])
        return at

    def _on_data(self, flags: int, number: int, payload: bytes) -> None:
        size = len(payload)
        self._credit -= size
        if self._credit < 0:
            raise ConnectionFault(ErrorCode.FLOW_CONTROL_ERROR, "more data than allowed")
        limits = self._limits
        if self._credit < limits.connection_window // 2:
            more = limits.connection_window - self._credit
            self._credit = limits.connection_window
            self.write(frame(f.WINDOW_UPDATE, 0, 0, f.U32.pack(more)))
        stream = self._streams.get(number)
        if stream is None:
            self._check_known(number, "DATA")
            return
        if stream.remote_ended:
            raise ConnectionFault(ErrorCode.STREAM_CLOSED, f"data after the end of {number}")
        stream.credit -= size
        if stream.credit < 0:
            raise ConnectionFault(ErrorCode.FLOW_CONTROL_ERROR, f"too much data on {number}")
        if flags & f.PADDED:
            payload = unpadded(payload)
        ended = bool(flags & f.END_STREAM)
        if ended:
            stream.remote_ended = True
        else:
            stream.give_credit()
        stream.owner.on_data(payload, ended=ended)
        if ended and stream.local_ended and not stream.waiting_bytes:
            self.forget(stream)

    def _on_headers(self, flags: int, number: int, payload: bytes) -> None:
        if not number:
            raise protocol_fault("headers of no stream")
        if flags & f.PADDED:
            payload = unpadded(payload)
        if flags & f.PRIORITIZED:
            if len(payload) < 5:
                raise ConnectionFault(ErrorCode.FRAME_SIZE_ERROR, "HEADERS without its priority")
            payload = payload[5:]
        ended = bool(flags & f.END_STREAM)
        if flags & f.END_HEADERS:
            self._take_headers(number, payload, ended=ended)
        else:
            self._block = (number, bytearray(payload), ended)

    def _on_continuation(self, flags: int, number: int, payload: bytes) -> None:
        if self._block is None or self._block[0] != number:
            raise protocol_fault("CONTINUATION of nothing")
        _, block, ended = self._block
        block += payload
        if len(block) > HEADER_LIST_BYTES_MAX or not (payload or flags & f.END_HEADERS):
            raise ConnectionFault(ErrorCode.ENHANCE_YOUR_CALM, "the headers do not end")
        if flags & f.END_HEADERS:
            self._block = None
            self._take_headers(number, bytes(block), ended=ended)

    def _take_headers(self, number: int, block: bytes, *, ended: bool) -> None:
        headers = self._decoder.decode(block)
        stream = self._streams.get(number)
        if stream is None:
            if self._accept is None or number <= self._last_id:
                self._check_known(number, "HEADERS")
                return
            self._accept_stream(number, headers, ended=ended)
            return
        if stream.remote_ended:
            raise ConnectionFault(ErrorCode.STREAM_CLOSED, f"headers after the end of {number}")
        stream.remote_ended = ended
        stream.owner.on_headers(headers, ended=ended)
        if ended and stream.local_ended and not stream.waiting_bytes:
            self.forget(stream)

    def _accept_stream(self, number: int, headers: Headers, *, ended: bool) -> None:
        assert self._accept is not None, "only a server takes streams"
        if not number & 1:
            raise protocol_fault(f"a client began stream {number}")
        self._last_id = number
        if self.closing:
            return  # the GOAWAY has named the last stream that counts
        stream = Stream(self, number, self._peer_window, self._limits.stream_window)
        stream.remote_ended = ended
        if len(self._streams) >= self._limits.streams:
            self.write(frame(f.RST_STREAM, 0, number, f.U32.pack(ErrorCode.REFUSED_STREAM)))
            return
        self._streams[number] = stream
        stream.owner = self._accept(stream, headers)
        if ended and self.has(stream):
            stream.owner.on_data(b"", ended=True)

    def _on_reset(self, _flags: int, number: int, payload: bytes) -> None:
        if len(payload) != 4:
            raise ConnectionFault(ErrorCode.FRAME_SIZE_ERROR, "RST_STREAM has 4 bytes")
        stream = self._streams.get(number)
        if stream is None:
            self._check_known(number, "RST_STREAM")
            return
        self.forget(stream)
        if self._accept is not None and not stream.has_sent_headers:
            self._resets += 1
            if self._resets > self._limits.resets + self._last_id // 4:
                raise ConnectionFault(ErrorCode.ENHANCE_YOUR_CALM, "too many streams were reset")
        stream.owner.on_reset(f.U32.unpack(payload)[0])

    def _on_settings(self, flags: int, number: int, payload: bytes) -> None:
        if number:
            raise protocol_fault("SETTINGS of one stream")
        if len(payload) % f.SETTING.size or (flags & f.ACK and payload):
            raise ConnectionFault(ErrorCode.FRAME_SIZE_ERROR, "SETTINGS of a wrong length")
        if flags & f.ACK:
            return
        self.write(frame(f.SETTINGS, f.ACK, 0))  # peers accept no larger window before this
        for name, value in f.SETTING.iter_unpack(payload):
            if name == f.INITIAL_WINDOW_SIZE:
                self._resize_windows(value)
            elif name == f.MAX_CONCURRENT_STREAMS:
                self._peer_streams_max = value
            elif name == f.MAX_FRAME_SIZE and not f.FRAME_BYTES_MAX <= value < 2**24:
                raise protocol_fault(f"frames of {value} bytes")

    def _resize_windows(self, size: int) -> None:
        if size > f.WINDOW_MAX:
            raise ConnectionFault(ErrorCode.FLOW_CONTROL_ERROR, f"a window of {size} bytes")
        more, self._peer_window = size - self._peer_window, size
        for stream in tuple(self._streams.values()):
            self._grow_window(stream, more)

    def _grow_window(self, stream: Stream, more: int) -> None:
        stream.window += more
        if stream.window > f.WINDOW_MAX:
            raise ConnectionFault(ErrorCode.FLOW_CONTROL_ERROR, "a window is too large")
        if more > 0 and stream.waiting_bytes:
            stream.flush()

    def _on_window(self, _flags: int, number: int, payload: bytes) -> None:
        if len(payload) != 4:
            raise ConnectionFault(ErrorCode.FRAME_SIZE_ERROR, "WINDOW_UPDATE has 4 bytes")
        more = f.U32.unpack(payload)[0] & 0x7FFFFFFF
        if not more:
            raise protocol_fault("a window grows by nothing")
        if number:
            stream = self._streams.get(number)
            if stream is None:
                self._check_known(number, "WINDOW_UPDATE")
            else:
                self._grow_window(stream, more)
            return
        self.window += more
        if self.window > f.WINDOW_MAX:
            raise ConnectionFault(ErrorCode.FLOW_CONTROL_ERROR, "the window is too large")
        while self._blocked and self.window > 0:
            stream = next(iter(self._blocked))
            del self._blocked[stream]
            stream.flush()

    def _on_ping(self, flags: int, number: int, payload: bytes) -> None:
        if number:
            raise protocol_fault("PING of one stream")
        if len(payload) != 8:
            raise ConnectionFault(ErrorCode.FRAME_SIZE_ERROR, "PING has 8 bytes")
        if flags & f.ACK:
            return
        self._pongs += frame(f.PING, f.ACK, 0, payload)
        pings = self.late_pings
        if pings is None or self._sent_bytes > LITTLE_BYTES or len(self._pongs) > _PONG_BYTES_MAX:
            self.answer_pings()
        else:
            pings.add(self)

    def answer_pings(self) -> None:
        """Send the pending answers to pings."""
        pongs, self._pongs = self._pongs, b""
        self._sent_bytes = 0
        if pongs:
            self.write(pongs)

    def _on_goaway(self, _flags: int, number: int, payload: bytes) -> None:
        if number:
            raise protocol_fault("GOAWAY of one stream")
        if len(payload) < 8:
            raise ConnectionFault(ErrorCode.FRAME_SIZE_ERROR, "GOAWAY is too short")
        self.closing = True
        last = f.U32.unpack_from(payload)[0] & 0x7FFFFFFF
        if self._accept is None:
            for stream in [stream for stream in self._streams.values() if stream.id > last]:
                self.forget(stream)
                stream.owner.on_reset(ErrorCode.REFUSED_STREAM)

    def _on_push(self, _flags: int, _number: int, _payload: bytes) -> None:
        raise protocol_fault("nothing may be pushed here")

    def _on_priority(self, _flags: int, number: int, payload: bytes) -> None:
        if len(payload) != 5 or not number:
            raise ConnectionFault(ErrorCode.FRAME_SIZE_ERROR, "a malformed PRIORITY")

    def _check_known(self, number: int, frame: str) -> None:
        """Refuse a frame of a stream that never began; frames of ended streams are ignored.

        Raises:
            ConnectionFault: there never was such a stream.
        """
        last = self._next_id - 1 if self._accept is None else self._last_id
        if not number or number > last:
            raise protocol_fault(f"{frame} of stream {number}, which never began")


def _ignore() -> None:
    """Do nothing: a placeholder for a function that starts the sending."""
