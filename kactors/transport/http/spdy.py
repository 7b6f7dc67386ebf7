"""SPDY/3.1: many streams of bytes over one connection.

Kubernetes' clients still use it to forward ports, within a WebSocket; older clients also use it to
run commands, and so do the streaming servers of container runtimes. Like these, it has no flow
control.

Source: the draft "SPDY Protocol - Draft 3.1"; github.com/moby/spdystream.
"""

import struct
import zlib
from collections.abc import Awaitable, Callable, Iterator, Mapping
from typing import Final

import attrs

from kactors.runtime import (
    BrokenResourceError,
    EndOfChannel,
    Lock,
    ReceiveChannel,
    SendChannel,
    open_channel,
)
from kactors.transport.http.messages import MalformedMessage

_VERSION: Final = 0x8003
_SYN_STREAM, _SYN_REPLY, _RST_STREAM, _PING, _GOAWAY = 1, 2, 3, 6, 7
_FIN: Final = 1
_FRAME_MAX: Final = 4 << 20
_HEADERS_MAX: Final = 1 << 16
_DATA_MAX: Final = 65_536
#: Pieces that may wait for the reader of a stream.
_WAITING_MAX: Final = 64

#: The compression dictionary of header blocks: length-prefixed words, and a text.
_WORDS: Final = (
    "options head post put delete trace accept accept-charset accept-encoding accept-language "
    "accept-ranges age allow authorization cache-control connection content-base content-encoding "
    "content-language content-length content-location content-md5 content-range content-type date "
    "etag expect expires from host if-match if-modified-since if-none-match if-range "
    "if-unmodified-since last-modified location max-forwards pragma proxy-authenticate "
    "proxy-authorization range referer retry-after server te trailer transfer-encoding upgrade "
    "user-agent vary via warning www-authenticate method get status 200_OK version HTTP/1.1 url "
    "public set-cookie keep-alive origin"
)
_TEXT: Final = (
    "100101201202205206300302303304305306307402405406407408409410411412413414415416417502504505"
    "203 Non-Authoritative Information204 No Content301 Moved Permanently400 Bad Request"
    "401 Unauthorized403 Forbidden404 Not Found500 Internal Server Error501 Not Implemented"
    "503 Service UnavailableJan Feb Mar Apr May Jun Jul Aug Sept Oct Nov Dec 00:00:00 Mon, Tue, "
    "Wed, Thu, Fri, Sat, Sun, GMTchunked,text/html,image/png,image/jpg,image/gif,application/xml,"
    "application/xhtml+xml,text/plain,text/javascript,publicprivatemax-age=gzip,deflate,"
    "sdchcharset=utf-8charset=iso-8859-1,utf-,*,enq=0."
)
_DICTIONARY: Final = (
    b"".join(
        struct.pack(">I", len(word)) + word.replace("_", " ").encode() for word in _WORDS.split(" ")
    )
    + _TEXT.encode()
)

Send = Callable[[bytes], Awaitable[None]]
Receive = Callable[[], Awaitable[bytes]]


@attrs.define(eq=False)
class SpdyStream:
    """One stream of a SPDY connection.

    Attributes:
        headers: the headers with which it was opened, their names in lower case.
    """

    number: int
    headers: Mapping[str, str]
    _session: "SpdySession"
    _arriving: SendChannel[bytes]
    _arrived: ReceiveChannel[bytes]
    _ended: bool = False

    async def receive(self) -> bytes:
        """Return the next received bytes; empty at the end."""
        try:
            return await self._arrived.receive()
        except EndOfChannel:
            return b""

    async def send(self, data: bytes) -> None:
        """Send bytes, in frames of bounded size."""
        for start in range(0, len(data), _DATA_MAX):
            await self._session.send_data(self.number, data[start : start + _DATA_MAX])

    def ignore(self) -> None:
        """Ignore all further bytes."""
        self._arrived.close()

    async def end(self) -> None:
        """End this side's half of the stream."""
        if not self._ended:
            self._ended = True
            await self._session.send_data(self.number, b"", _FIN)


class SpdySession:
    """A SPDY connection: a server accepts streams on it, a client opens them.

    Args:
        receive: returns bytes of the connection; empty at its end.
        send: sends some.
    """

    def __init__(self, receive: Receive, send: Send) -> None:
        self._receive = receive
        self._send_bytes = send
        self._sending = Lock()
        self._buffer = bytearray()
        self._open: dict[int, SpdyStream] = {}
        self._inflate = zlib.decompressobj(zdict=_DICTIONARY)
        self._deflate = zlib.compressobj(zdict=_DICTIONARY)
        self._next = 1  # number of the next stream that this side opens

    async def accept(self) -> SpdyStream | None:
        """Return the next stream; None at the end. Data is only received during this call.

        Raises:
            MalformedMessage: the client does not speak SPDY.
        """
        while (frame := await self._read_frame()) is not None:
            first, flags, body = frame
            if not first >> 31:
                await self._on_data(first, flags, body)
                continue
            if first >> 16 != _VERSION:
                raise MalformedMessage(400, f"this is SPDY/3.1, not {first >> 16:#x}")
            match first & 0xFFFF:
                case number if number == _SYN_STREAM:
                    return await self._on_stream(flags, body)
                case number if number == _RST_STREAM and len(body) >= 4:
                    self._close_stream(struct.unpack_from(">I", body)[0])
                case number if number == _PING:
                    await self._send(struct.pack(">HHI", _VERSION, _PING, len(body)) + body)
                case number if number == _GOAWAY:
                    break
        for stream in list(self._open):
            self._close_stream(stream)
        return None

    async def open(self, headers: Mapping[str, str]) -> SpdyStream:
        """Open a stream, as a client; its data arrives while a task calls `accept`."""
        number, self._next = self._next, self._next + 2
        arriving, arrived = open_channel[bytes](_WAITING_MAX)
        stream = self._open[number] = SpdyStream(number, headers, self, arriving, arrived)
        body = struct.pack(">IIH", number, 0, 0) + self._compress_headers(headers)
        await self._send(struct.pack(">HHI", _VERSION, _SYN_STREAM, len(body)) + body)
        return stream

    async def _send(self, frame: bytes) -> None:
        async with self._sending:  # the tasks of all streams send
            await self._send_bytes(frame)

    def _compress_headers(self, headers: Mapping[str, str]) -> bytes:
        texts = [text.encode("latin-1") for pair in headers.items() for text in pair]
        block = struct.pack(">I", len(headers))
        block += b"".join(struct.pack(">I", len(text)) + text for text in texts)
        return self._deflate.compress(block) + self._deflate.flush(zlib.Z_SYNC_FLUSH)

    async def _read_frame(self) -> tuple[int, int, bytes] | None:
        """Return the first word, the flags and the body of the next frame."""
        if not await self._fill_buffer(8):
            return None
        first, second = struct.unpack_from(">II", self._buffer)
        size = second & 0xFFFFFF
        if size > _FRAME_MAX:
            raise MalformedMessage(400, f"a frame of {size} bytes is too large")
        if not await self._fill_buffer(8 + size):
            return None
        body = bytes(self._buffer[8 : 8 + size])
        del self._buffer[: 8 + size]
        return first, second >> 24, body

    async def _fill_buffer(self, size: int) -> bool:
        while len(self._buffer) < size:
            data = await self._receive()
            if not data:
                return False
            self._buffer += data
        return True

    async def _on_data(self, number: int, flags: int, body: bytes) -> None:
        stream = self._open.get(number)
        if stream is None:
            return
        try:
            if body:
                await stream._arriving.send(body)
        except BrokenResourceError:
            pass
        if flags & _FIN:
            self._close_stream(number)

    def _close_stream(self, number: int) -> None:
        stream = self._open.pop(number, None)
        if stream is not None:
            stream._arriving.close()

    async def _on_stream(self, flags: int, body: bytes) -> SpdyStream:
        if len(body) < 10:
            raise MalformedMessage(400, "a stream is opened with too few bytes")
        (number,) = struct.unpack_from(">I", body)
        arriving, arrived = open_channel[bytes](_WAITING_MAX)
        stream = SpdyStream(
            number, dict(self._decompress_headers(body[10:])), self, arriving, arrived
        )
        self._open[number] = stream
        if flags & _FIN:
            self._close_stream(number)
        reply = struct.pack(">I", number) + self._compress_headers({})
        await self._send(struct.pack(">HHI", _VERSION, _SYN_REPLY, len(reply)) + reply)
        return stream

    def _decompress_headers(self, packed: bytes) -> Iterator[tuple[str, str]]:
        try:
            block = self._inflate.decompress(packed, _HEADERS_MAX)
            (count,) = struct.unpack_from(">I", block)
            offset = 4
            for _ in range(count):
                texts = []
                for _ in range(2):
                    (size,) = struct.unpack_from(">I", block, offset)
                    texts.append(block[offset + 4 : offset + 4 + size].decode("latin-1"))
                    offset += 4 + size
                yield texts[0].lower(), texts[1]
        except (zlib.error, struct.error) as problem:
            raise MalformedMessage(400, f"headers cannot be read: {problem}") from problem

    async def send_data(self, number: int, data: bytes, flags: int = 0) -> None:
        """Send bytes of a stream."""
        await self._send(struct.pack(">II", number, flags << 24 | len(data)) + data)
