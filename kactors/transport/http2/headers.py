"""Compressed headers: HPACK.

A client of gRPC sends the same header block for nearly every request. So decoded blocks are cached
for as long as the dynamic table that they refer to stays as it is. Blocks that are sent never refer
to that table, so each is encoded once.

The Huffman code and the static table are those of the ``hpack`` library, whose own decoder takes
ten times as long.

Source: RFC 7541.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Mapping
from typing import Final

from hpack.exceptions import HPACKError
from hpack.huffman_table import decode_huffman
from hpack.table import HeaderTable

from kactors.transport.http2.frames import ConnectionFault, ErrorCode
lazy from kactors.transport.http2.stream import Stream

Headers = Mapping[str, str]


class HeaderBlock(dict[str, str]):
    """The headers of a decoded block, kept to recognise equal blocks.

    Attributes:
        pairs: the names and values in their order, with repeated names apart.
        serve: takes requests that have these headers and arrive whole, if there is such a shortcut.
    """

    __slots__ = ("pairs", "serve")

    def __init__(self) -> None:
        super().__init__()
        self.pairs: list[tuple[str, str]] = []
        self.serve: Callable[[Stream, HeaderBlock, bytes], None] | None = None


HEADER_LIST_BYTES_MAX: Final = 64 * 1024
"""The maximum size of a list of headers, as RFC 9113 counts it."""

_STATIC: Final = tuple((name.decode(), value.decode()) for name, value in HeaderTable.STATIC_TABLE)
_TABLE_BYTES_MAX: Final = 4096
_ENTRY_BYTES: Final = 32  # what an entry counts beyond its text
_KNOWN_MAX: Final = 256
_KNOWN_BYTES_MAX: Final = 1024  # longer blocks are not remembered


def encode_headers(headers: Iterable[tuple[str, str]]) -> bytes:
    """Compress headers without any reference to what was sent before."""
    return b"".join(
        [
            b"\x00" + _encode_string(name.encode()) + _encode_string(value.encode())
            for name, value in headers
        ]
    )


def _encode_string(data: bytes) -> bytes:
    size = len(data)
    if size < 0x7F:
        return bytes([size]) + data
    size -= 0x7F
    head = bytearray([0x7F])
    while size >= 0x80:
        head.append(size & 0x7F | 0x80)
        size >>= 7
    head.append(size)
    return bytes(head) + data


class HeaderDecoder:
    """An HPACK decoder for one peer; repeated headers are joined by commas.

    Attributes:
        known: the headers of blocks that mean the same whenever they come.
    """

    def __init__(self) -> None:
        self._entries: deque[tuple[str, str]] = deque()
        self._bytes = 0
        self._bytes_max = _TABLE_BYTES_MAX
        self.known: dict[bytes, HeaderBlock] = {}
        self._changed = False

    def decode(self, block: bytes) -> Headers:
        """Return the headers of a block, which must not be changed.

        Raises:
            ConnectionFault: the block is malformed, which makes all later blocks unreadable.
        """
        known = self.known.get(block)
        if known is not None:
            return known
        self._changed = False
        try:
            headers = self._decode_block(block)
        except (HPACKError, UnicodeDecodeError, IndexError) as problem:
            raise ConnectionFault(ErrorCode.COMPRESSION_ERROR, str(problem)) from problem
        if self._changed:
            self.known.clear()
        elif len(block) <= _KNOWN_BYTES_MAX and len(self.known) < _KNOWN_MAX:
            self.known[block] = headers
        return headers

    def _decode_block(self, block: bytes) -> HeaderBlock:
        headers = HeaderBlock()
        at, end, listed = 0, len(block), 0
        while at < end:
            first = block[at]
            if first & 0x80:  # name and value are in a table
                index, at = _decode_integer(block, at, 0x7F)
                name, value = self._table_entry(index)
            elif first & 0x60 == 0x20:  # a new size of the table
                size, at = _decode_integer(block, at, 0x1F)
                self._resize_table(size)
                continue
            else:
                indexed = first & 0x40
                index, at = _decode_integer(block, at, 0x3F if indexed else 0x0F)
                if index:
                    name = self._table_entry(index)[0]
                else:
                    name, at = _decode_string(block, at)
                value, at = _decode_string(block, at)
                if indexed:
                    self._add_table_entry(name, value)
            listed += len(name) + len(value) + _ENTRY_BYTES
            if listed > HEADER_LIST_BYTES_MAX:
                raise ConnectionFault(ErrorCode.ENHANCE_YOUR_CALM, "the headers are too long")
            headers.pairs.append((name, value))
            headers[name] = f"{headers[name]},{value}" if name in headers else value
        return headers

    def _table_entry(self, index: int) -> tuple[str, str]:
        if index <= len(_STATIC):
            if not index:
                raise IndexError("a header has the index 0")
            return _STATIC[index - 1]
        return self._entries[index - len(_STATIC) - 1]

    def _add_table_entry(self, name: str, value: str) -> None:
        self._changed = True
        self._entries.appendleft((name, value))
        self._bytes += len(name.encode()) + len(value.encode()) + _ENTRY_BYTES
        self._evict_entries()

    def _resize_table(self, size: int) -> None:
        if size > _TABLE_BYTES_MAX:
            raise IndexError(f"a table of {size} bytes was never allowed")
        self._changed = True
        self._bytes_max = size
        self._evict_entries()

    def _evict_entries(self) -> None:
        while self._bytes > self._bytes_max:
            name, value = self._entries.pop()
            self._bytes -= len(name.encode()) + len(value.encode()) + _ENTRY_BYTES


def _decode_integer(block: bytes, at: int, mask: int) -> tuple[int, int]:
    """Decode an HPACK integer; return it with the offset after it."""
    value = block[at] & mask
    at += 1
    if value < mask:
        return value, at
    shift = 0
    while True:
        byte = block[at]
        at += 1
        value += (byte & 0x7F) << shift
        shift += 7
        if not byte & 0x80:
            return value, at
        if shift > 28:
            raise IndexError("an integer is too long")


def _decode_string(block: bytes, at: int) -> tuple[str, int]:
    coded = block[at] & 0x80
    size, at = _decode_integer(block, at, 0x7F)
    end = at + size
    if end > len(block):
        raise IndexError("a header ends too early")
    data = block[at:end]
    return (decode_huffman(data) if coded else data).decode(), end
