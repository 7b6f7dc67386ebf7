r"""Reading a snapshot file, block by block, each checked as it is read.

A file consists of a header, blocks of data and a trailer::

    magic     8 bytes   b"kactsnp\0"
    version   u32       1
    block     u32       data bytes in every block but the last
    index     u64       the snapshot's
    length    u32       of the metadata
    metadata            the caller's
    seed      u32       CRC-32C of everything above

    check     u32       CRC-32C of the block's data, seeded with the seed and the block's number
    data                of the block; and so on

    size      u64       of all data
    digest    u32       CRC-32C of all the blocks' checks
    check     u32       CRC-32C of size and digest, seeded with the seed
    magic     8 bytes   b"kactend\0"

A block's check depends on its place, so that one which lies in the wrong place is noticed; the
digest notices one that is missing, and the trailer a file that was never finished.
"""

import struct
from collections.abc import AsyncGenerator
from typing import Final, Self

import attrs
from crc32c import crc32c

from kactors.interpreter import classes
from kactors.runtime.disk import Disk, File
from kactors.storage.errors import SnapshotCorruptError

MAGIC: Final = b"kactsnp\0"
END_MAGIC: Final = b"kactend\0"
VERSION: Final = 1
BLOCK_BYTES: Final = 64 * 1024
METADATA_BYTES_MAX: Final = 1 << 20


_HEAD: Final = struct.Struct("<8sIIQI")
_TRAILER: Final = struct.Struct("<QII8s")
_SIZE_AND_DIGEST: Final = struct.Struct("<QI")
_CRC: Final = struct.Struct("<I")


CRC_BYTES: Final = _CRC.size
TRAILER_BYTES: Final = _TRAILER.size


@classes.frozen(kw_only=True)
class SnapshotHeader:
    """The header of a snapshot file. Attributes: see the module."""

    index: int
    metadata: bytes
    block_bytes: int
    seed: int = attrs.field(init=False)

    def __attrs_post_init__(self) -> None:
        if len(self.metadata) > METADATA_BYTES_MAX:
            raise ValueError(
                f"{len(self.metadata)} bytes of metadata do not fit into a snapshot's header: "
                f"keep them below {METADATA_BYTES_MAX}"
            )
        object.__setattr__(self, "seed", crc32c(self._packed_content()))

    @property
    def size(self) -> int:
        """The size of the header: the first block begins there."""
        return _HEAD.size + len(self.metadata) + CRC_BYTES

    def encode(self) -> bytes:
        """Return the header's bytes."""
        return self._packed_content() + _CRC.pack(self.seed)

    def block_offset(self, number: int) -> int:
        """Return the offset of block ``number``, counted from 0."""
        return self.size + number * (CRC_BYTES + self.block_bytes)

    def file_bytes(self, data_bytes: int) -> int:
        """Return the size of the whole file for a given size of data."""
        blocks = -(-data_bytes // self.block_bytes)
        return self.size + blocks * CRC_BYTES + data_bytes + TRAILER_BYTES

    def check(self, number: int, data: bytes) -> int:
        """Return the checksum of block ``number``."""
        return crc32c(data, crc32c(number.to_bytes(8, "little"), self.seed))

    def encode_block(self, number: int, data: bytes) -> bytes:
        """Return a block's bytes."""
        return _CRC.pack(self.check(number, data)) + data

    def encode_trailer(self, data_bytes: int, digest: int) -> bytes:
        """Return the trailer's bytes."""
        check = crc32c(_SIZE_AND_DIGEST.pack(data_bytes, digest), self.seed)
        return _TRAILER.pack(data_bytes, digest, check, END_MAGIC)

    def _packed_content(self) -> bytes:
        head = _HEAD.pack(MAGIC, VERSION, self.block_bytes, self.index, len(self.metadata))
        return head + self.metadata


def add_to_digest(digest: int, check: int) -> int:
    """Return the digest of the blocks so far and of one more."""
    return crc32c(_CRC.pack(check), digest)


async def read_header(file: File) -> SnapshotHeader:
    """Return the header at the beginning of ``file``.

    Raises:
        SnapshotCorruptError: the header is missing, damaged, or of another version.
        OSError: the disk failed.
    """
    data = await file.read(0, _HEAD.size)
    if len(data) == _HEAD.size:
        length = min(_HEAD.unpack(data)[-1], METADATA_BYTES_MAX)
        data += await file.read(_HEAD.size, length + CRC_BYTES)
    return decode_header(file.name, data)


def decode_header(path: str, data: bytes) -> SnapshotHeader:
    """Return the header at the beginning of ``data``.

    Raises:
        SnapshotCorruptError: the header is missing, damaged, or of another version.
    """
    if len(data) < _HEAD.size:
        raise SnapshotCorruptError(
            path, len(data), expected="a header", found="the end of the file"
        )
    magic, version, block_bytes, index, length = _HEAD.unpack_from(data)
    if magic != MAGIC or version != VERSION or not block_bytes:
        raise SnapshotCorruptError(
            path,
            0,
            expected=f"the magic {MAGIC!r} and version {VERSION}",
            found=f"{magic!r} and {version}",
        )
    end = _HEAD.size + length
    if length > METADATA_BYTES_MAX or len(data) < end + CRC_BYTES:
        raise SnapshotCorruptError(
            path, 24, expected=f"{length} bytes of metadata", found=f"{len(data)} bytes in all"
        )
    header = SnapshotHeader(
        index=index, metadata=bytes(data[_HEAD.size : end]), block_bytes=block_bytes
    )
    (stored,) = _CRC.unpack_from(data, end)
    if stored != header.seed:
        raise SnapshotCorruptError(
            path, end, expected=f"the CRC {header.seed:#010x}", found=f"{stored:#010x}"
        )
    return header


def decode_trailer(path: str, header: SnapshotHeader, data: bytes, offset: int) -> tuple[int, int]:
    """Return the data's size and the digest from a trailer read at ``offset``.

    Raises:
        SnapshotCorruptError: the trailer is damaged, or belongs to another file.
    """
    actual = "the end of the file"
    if len(data) == TRAILER_BYTES:
        size, digest, _, _ = _TRAILER.unpack(data)
        if header.encode_trailer(size, digest) == data:
            if header.file_bytes(size) == offset + TRAILER_BYTES:
                return size, digest
            actual = f"one of {size} bytes of data in a file of {offset + TRAILER_BYTES}"
        else:
            actual = data.hex()
    raise SnapshotCorruptError(path, offset, expected="the trailer of a whole file", found=actual)


def decode_block(path: str, header: SnapshotHeader, number: int, block: bytes, size: int) -> bytes:
    """Return the data of block ``number``, which should be ``size`` bytes.

    Raises:
        SnapshotCorruptError: the block is damaged.
    """
    data = block[CRC_BYTES:]
    if len(data) != size:
        raise SnapshotCorruptError(
            path,
            header.block_offset(number),
            expected=f"block {number} of {size} bytes",
            found=f"{len(data)} bytes",
        )
    (stored,) = _CRC.unpack_from(block)
    check = header.check(number, data)
    if stored != check:
        raise SnapshotCorruptError(
            path,
            header.block_offset(number),
            expected=f"block {number} with the CRC {check:#010x}",
            found=f"{stored:#010x}",
        )
    return data


_CHUNK_BYTES = 1 << 20


@classes.frozen(kw_only=True)
class Snapshot:
    """A committed snapshot file.

    Attributes:
        index: the index of the last log entry that it covers, which is also its name.
        metadata: the caller's metadata.
        size: the size of its data, in bytes.
        file: its path on the disk.
    """

    index: int
    metadata: bytes
    size: int
    file: str


class SnapshotReader:
    """An open snapshot; made by `SnapshotStore.open_snapshot`. An async context manager."""

    def __init__(self, file: File, header: SnapshotHeader, snapshot: Snapshot, digest: int) -> None:
        self.snapshot = snapshot
        self._file = file
        self._header = header
        self._digest = digest

    @classmethod
    async def open(cls, disk: Disk, path: str) -> Self:
        """Open a snapshot file, checking its header and its trailer.

        Raises:
            SnapshotCorruptError: the header or the trailer is missing, or belongs to another file.
            OSError: the disk failed.
        """
        file = await disk.open(path)
        try:
            header = await read_header(file)
            offset = max(header.size, file.size - TRAILER_BYTES)
            trailer = await file.read(offset, TRAILER_BYTES)
            size, digest = decode_trailer(path, header, trailer, offset)
        except BaseException:
            await file.close()
            raise
        snapshot = Snapshot(index=header.index, metadata=header.metadata, size=size, file=path)
        return cls(file, header, snapshot, digest)

    async def read(self, offset: int, size: int) -> bytes:
        """Return up to ``size`` bytes of data from ``offset``; fewer only at the end.

        Raises:
            SnapshotCorruptError: a block that holds some of them is damaged.
            OSError: the disk failed.
        """
        end = min(offset + size, self.snapshot.size)
        if offset >= end:
            return b""
        block_bytes = self._header.block_bytes
        first = offset // block_bytes
        data = b"".join(await self._blocks(first, -(-end // block_bytes)))
        return data[offset - first * block_bytes : end - first * block_bytes]

    async def chunks(self, chunk_bytes: int = _CHUNK_BYTES) -> AsyncGenerator[bytes]:
        """Yield all data in pieces of ``chunk_bytes``; see `read`."""
        for offset in range(0, self.snapshot.size, chunk_bytes):
            yield await self.read(offset, chunk_bytes)

    async def verify(self) -> None:
        """Read all blocks, and check them.

        Raises:
            SnapshotCorruptError: something is damaged.
            OSError: the disk failed.
        """
        header, size = self._header, self.snapshot.size
        count = -(-size // header.block_bytes)
        step = max(1, _CHUNK_BYTES // header.block_bytes)
        digest = 0
        for first in range(0, count, step):
            blocks = await self._blocks(first, min(first + step, count))
            for number, data in enumerate(blocks, first):
                digest = add_to_digest(digest, header.check(number, data))
        if digest != self._digest:
            raise SnapshotCorruptError(
                self.snapshot.file,
                header.file_bytes(size) - TRAILER_BYTES,
                expected=f"the digest {digest:#010x}",
                found=f"{self._digest:#010x}",
            )

    async def close(self) -> None:
        """Close the file; closing twice does nothing."""
        await self._file.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def _blocks(self, first: int, upto: int) -> list[bytes]:
        """Return the data of the blocks from ``first`` to before ``upto``."""
        header, size = self._header, self.snapshot.size
        begin = header.block_offset(first)
        stride = CRC_BYTES + header.block_bytes
        end = min(header.block_offset(upto), header.file_bytes(size) - TRAILER_BYTES)
        raw = await self._file.read(begin, end - begin)
        return [
            decode_block(
                self.snapshot.file,
                header,
                number,
                raw[(number - first) * stride : (number - first + 1) * stride],
                min(header.block_bytes, size - number * header.block_bytes),
            )
            for number in range(first, upto)
        ]
