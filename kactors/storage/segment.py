r"""Segments: the files of a log, their names and their headers.

A header takes whole sectors, so that a torn write of the first record cannot touch it::

    magic     8 bytes   b"kactwal\0"
    version   u32       1
    size      u32       of the header, a multiple of 512
    sequence  u64       1 for a log's first segment, then 2, 3, ...
    first     u64       the number of the first record
    previous  u64       where the records of the segment before end; 0 in the first
    chain     u32       the check of the last frame of the segment before
    lengths   2 x u32   of the metadata and of the carried records
    metadata            the caller's, the same in every segment
    carried             records from before this segment, each with type u8 and length u32
    seed      u32       CRC-32C of everything above: also what seeds the frames' checks

``previous``, ``first`` and ``chain`` describe the end of the previous segment: the number of its
records, and where the last one ends. It is complete if its records end exactly there.

``carried`` contains the latest earlier record of each type of which only the latest counts, so that
earlier segments can be deleted.
"""

import re
import struct
from collections.abc import Iterable, Iterator
from typing import Final, NamedTuple

from crc32c import crc32c

from kactors.interpreter import classes
from kactors.runtime.disk import SECTOR_BYTES
from kactors.storage.errors import WalCorruptError

UNIT_BYTES: Final = 16
HEADER_BYTES: Final = 16
PAYLOAD_BYTES_MAX: Final = (1 << 24) - 1


MARK: Final = 254
"""Marks how much is durable; carries nothing and has no number."""


END: Final = 255
"""Marks that the next segment exists; carries nothing and has no number."""


CUT: Final = 253
"""Marks that a torn tail is being cut, up to the offset in ``durable``; has no number.

It stands where the log ends while what follows is overwritten with zeros, and is itself
overwritten once they are durable. If that fails, the next recovery learns from it what to
overwrite, even if the page cache pretends that nothing is left.
"""


TYPE_MAX: Final = 252
"""Types from 1 to here are the caller's."""


_FIELDS: Final = struct.Struct("<III")
_HEADER: Final = struct.Struct("<IIII")
_CHECK: Final = struct.Struct("<I")
_PADDING: Final = tuple(bytes(-size % UNIT_BYTES) for size in range(UNIT_BYTES))


class Record(NamedTuple):
    """A record of the log: some bytes, and their type (1 to 252)."""

    type: int
    payload: bytes


class FrameHeader(NamedTuple):
    """A valid header of a frame.

    Attributes:
        check: seeds the next frame's ``body``.
        durable: the offset up to which the segment had been synced.
        end: the offset at which the frame ends, padding included.
    """

    check: int
    body: int
    durable: int
    type: int
    size: int
    end: int


class Framer:
    """Frames records one after another.

    A frame is a 16-byte header, the payload, and zeros up to a multiple of 16 bytes::

        check    u32  CRC-32C of the three fields below, seeded with the segment and the offset
        body     u32  CRC-32C of the payload, seeded with the check of the frame before
        durable  u32  16-byte units of this segment known to be synced when this was written
        kind     u32  the payload's length << 8 | the record's type

    All integers are little-endian. Recovery needs each of these properties:

    * A header begins at a multiple of 16, so that it never straddles a sector: a crash leaves it
      whole or all zeros. One that is neither has rotted.
    * ``check`` depends on the position, not on what comes before. A header can be recognised after
      a gap, and a frame that lies in the wrong position is rejected.
    * ``body`` chains each frame to the one before, as in etcd's log, so that a stale frame which
      happens to lie in the right place is noticed too.
    * ``durable`` proves, wherever it is found, that what lies before it had been synced and
      acknowledged: if that is damaged, it was no torn write.

    Attributes:
        seed: the seed of the segment's checks.
        chain: the check of the last frame, or the segment's chain before the first.
        end: the offset at which the next frame begins.
        durable: the offset up to which the segment is synced.
    """

    __slots__ = ("chain", "durable", "end", "seed")

    def __init__(self, seed: int, chain: int, end: int, durable: int) -> None:
        self.seed = seed
        self.chain = chain
        self.end = end
        self.durable = durable

    def frame(self, records: Iterable[tuple[int, bytes]]) -> bytes:
        """Return the frames of ``records`` and move `end` and `chain` behind them."""
        pieces: list[bytes] = []
        pack_fields, pack_check = _FIELDS.pack, _CHECK.pack
        seed, chain, unit, durable = self.seed, self.chain, self.end >> 4, self.durable >> 4
        for type_, payload in records:
            size = len(payload)
            fields = pack_fields(crc32c(payload, chain), durable, size << 8 | type_)
            chain = crc32c(fields, seed ^ unit)
            pieces += (pack_check(chain), fields, payload, _PADDING[size & 15])
            unit += 1 + (size + 15 >> 4)
        self.chain = chain
        self.end = unit << 4
        return b"".join(pieces)


def framed_bytes(payload_bytes: int) -> int:
    """Return the size on disk of a record with a payload of this size."""
    return HEADER_BYTES + payload_bytes + -payload_bytes % UNIT_BYTES


def read_frames(
    data: bytes, offset: int, upto: int, seed: int, chain: int
) -> Iterator[tuple[int, bytes, int, int, int]]:
    """Yield ``(type, payload, end, check, durable)`` of frames, up to the first unreadable one.

    The time to open a log depends on this loop, so it contains the code of `read_header` and of the
    checksum instead of calling them.

    Args:
        data: the segment from its beginning.
        upto: the end of the data to read.
        seed: the seed of the segment's checks.
        chain: the check of the frame before.
    """
    unpack, checksum, padding = _HEADER.unpack_from, crc32c, _PADDING
    while offset + HEADER_BYTES <= upto:
        check, body, durable, kind = unpack(data, offset)
        begin = offset + HEADER_BYTES
        if not kind or checksum(data[offset + 4 : begin], seed ^ offset >> 4) != check:
            return
        size = kind >> 8
        offset = begin + (size + 15 & -16)
        payload = data[begin : begin + size]
        if (
            offset > upto
            or checksum(payload, chain) != body
            or data[begin + size : offset] != padding[size & 15]
        ):
            return
        chain = check
        yield kind & 0xFF, payload, offset, check, durable << 4


def read_header(data: bytes, offset: int, seed: int) -> FrameHeader | None:
    """Return the header at ``offset``, or None if there is no valid one.

    Args:
        data: the segment from its beginning.
        offset: a multiple of 16, with at least 16 bytes left.
        seed: the seed of the segment's checks.
    """
    check, body, durable, kind = _HEADER.unpack_from(data, offset)
    if not kind or crc32c(data[offset + 4 : offset + 16], seed ^ offset >> 4) != check:
        return None
    size = kind >> 8
    return FrameHeader(check, body, durable << 4, kind & 0xFF, size, offset + framed_bytes(size))


MAGIC: Final = b"kactwal\0"
VERSION: Final = 1
SUFFIX: Final = ".wal"
METADATA_BYTES_MAX: Final = 1 << 20


_HEAD: Final = struct.Struct("<8sIIQQQIII")
_SEED: Final = struct.Struct("<I")
_CARRIED: Final = struct.Struct("<BI")
_NAME: Final = re.compile(r"([0-9a-f]{16})-([0-9a-f]{16})\.wal")


@classes.frozen(kw_only=True)
class SegmentHeader:
    """The header of a segment. Attributes: see the module."""

    sequence: int
    first: int
    previous: int
    chain: int
    metadata: bytes
    carried: tuple[Record, ...] = ()

    @property
    def name(self) -> str:
        """The segment's file name: sequence and first record number, as etcd's."""
        return segment_name(self.sequence, self.first)

    @property
    def size(self) -> int:
        """The size of the header: records begin there."""
        return _header_bytes(len(self.metadata) + len(_pack_carried(self.carried)))

    def encode(self) -> tuple[bytes, int]:
        """Return the header's bytes, and the seed of the segment's frames.

        Raises:
            ValueError: the metadata exceeds `METADATA_BYTES_MAX`.
        """
        if len(self.metadata) > METADATA_BYTES_MAX:
            raise ValueError(
                f"{len(self.metadata)} bytes of metadata do not fit into a segment's header: "
                f"keep them below {METADATA_BYTES_MAX}"
            )
        carried = _pack_carried(self.carried)
        head = _HEAD.pack(
            MAGIC,
            VERSION,
            self.size,
            self.sequence,
            self.first,
            self.previous,
            self.chain,
            len(self.metadata),
            len(carried),
        )
        content = head + self.metadata + carried
        seed = crc32c(content)
        return (content + _SEED.pack(seed)).ljust(self.size, b"\0"), seed


def _header_bytes(content_bytes: int) -> int:
    return -(-(_HEAD.size + content_bytes + _SEED.size) // SECTOR_BYTES) * SECTOR_BYTES


def _pack_carried(carried: tuple[Record, ...]) -> bytes:
    return b"".join(_CARRIED.pack(type_, len(payload)) + payload for type_, payload in carried)


def _unpack_carried(data: bytes) -> tuple[Record, ...]:
    carried: list[Record] = []
    offset = 0
    while offset < len(data):
        type_, length = _CARRIED.unpack_from(data, offset)
        offset += _CARRIED.size
        carried.append(Record(type_, data[offset : offset + length]))
        offset += length
    return tuple(carried)


def segment_name(sequence: int, first: int) -> str:
    """Return a segment's file name.

    Example:
        >>> segment_name(2, 4711)
        '0000000000000002-0000000000001267.wal'
    """
    return f"{sequence:016x}-{first:016x}{SUFFIX}"


def parse_name(name: str) -> tuple[int, int] | None:
    """Return ``(sequence, first)`` of a segment's file name; None if it is not one."""
    match = _NAME.fullmatch(name)
    return (int(match[1], 16), int(match[2], 16)) if match else None


def decode_header(path: str, data: bytes) -> tuple[SegmentHeader, int]:
    """Return the header at the beginning of ``data``, and the seed of its frames.

    Args:
        path: the path of the segment, whose last part must agree with the header.
        data: the beginning of the segment, at least the whole header.

    Raises:
        WalCorruptError: the header is damaged, has another version, or belongs to another segment.
    """
    named = parse_name(path.rpartition("/")[2])
    assert named is not None, f"{path!r} was taken for a segment"
    named_sequence, named_first = named

    def corruption_error(offset: int, expected: str, actual: str) -> WalCorruptError:
        return WalCorruptError(path, offset, number=named_first, expected=expected, found=actual)

    if len(data) < _HEAD.size:
        raise corruption_error(
            len(data), f"a header of at least {_HEAD.size} bytes", "the end of the file"
        )
    magic, version, size, sequence, first, previous, chain, *lengths = _HEAD.unpack_from(data)
    if magic != MAGIC:
        raise corruption_error(0, f"the magic {MAGIC!r}", repr(magic))
    length = sum(lengths)
    if size != _header_bytes(length) or len(data) < size:
        raise corruption_error(
            8, f"a header of {_header_bytes(length)} bytes", f"{len(data)} bytes"
        )
    content = data[: _HEAD.size + length]
    seed = crc32c(content)
    (stored,) = _SEED.unpack_from(data, len(content))
    if seed != stored:
        raise corruption_error(len(content), f"the CRC {seed:#010x}", f"{stored:#010x}")
    if version != VERSION:
        raise corruption_error(8, f"version {VERSION}", f"version {version}")
    if named != (sequence, first):
        raise corruption_error(
            16, f"segment {named_sequence} from record {named_first}", f"{sequence}, {first}"
        )
    header = SegmentHeader(
        sequence=sequence,
        first=first,
        previous=previous,
        chain=chain,
        metadata=content[_HEAD.size : _HEAD.size + lengths[0]],
        carried=_unpack_carried(content[_HEAD.size + lengths[0] :]),
    )
    return header, seed
