"""One simulated file: its cached bytes, those on the medium, and the pending writes.

Theory of operation
===================

A write changes the cache at once and is added to a queue. A sync writes the queue to the medium.
After a power failure, the medium contains a part of the queue, by three rules:

1. A sector (512 bytes) is atomic: it never contains half of a write.
2. Writes to one sector reach it in order; writes to different sectors in any order.
3. A resize is a barrier: later writes survive only if it does.

A failed sync is worse than a crash: a part of the queue has reached the medium, the rest never
will, and the cache still shows all of it (Rebello et al., "Can Applications Recover from fsync
Failures?", ATC 2020). A write may also be *lost* (the disk reports success anyway) or *misdirected*
(to another sector); the cache shows neither.
"""

from collections.abc import Iterator, Sequence
from compression.zstd import compress, decompress
from typing import Final

from kactors.interpreter import classes
from kactors.runtime.disk import SECTOR_BYTES
from kactors.storage.disk_faults import Chance
from kactors.wire import maker

BLOCK_BYTES: Final = 1 << 20
"""Large files are compressed in blocks of this size, a multiple of a sector's."""

_NOTHING, _EVERYTHING, _A_PART = range(3)


@classes.frozen(weakref_slot=False)
class PendingWrite:
    """A pending write of whole sectors, with the bytes that they had in the cache.

    Attributes:
        number: counts the operations on this file.
        offset: the offset of the first of them.
        landing: the offset at which they are written, usually ``offset``; None if they are lost.
    """

    number: int
    offset: int
    data: bytes
    landing: int | None

    def sectors(self) -> Iterator[tuple[int, int, bytes]]:
        """Yield ``(sector, offset, bytes)`` of each sector that is hit."""
        if self.landing is None:
            return
        begin, end = 0, len(self.data)
        while begin < end:
            offset = self.landing + begin
            sector = offset // SECTOR_BYTES
            upto = min(end, (sector + 1) * SECTOR_BYTES - self.landing)
            yield sector, offset, self.data[begin:upto]
            begin = upto


@classes.frozen
class Resize:
    """A pending truncation, or extension by zeros."""

    number: int
    size: int


_make_write: Final = maker(PendingWrite)


class Content:
    """The bytes of one simulated file.

    Large files are compressed in blocks, except for their end, because logs are seldom read again
    and contain repetitions. A read decompresses copies of the necessary blocks. A write to a block
    decompresses all of them, and the file is compressed again when its size has doubled.

    The medium equals the cache without the pending writes, so only the data that these replace is
    stored separately. After a fault that makes the two differ, the medium has its own data.

    Attributes:
        pending: the pending writes in order.
        last_number: the number of the latest operation; `settle` and `abandon` take it.
    """

    __slots__ = (
        "_apart",
        "_base",
        "_blocks",
        "_cache",
        "_replaced",
        "_unpacked_bytes",
        "last_number",
        "pending",
    )

    def __init__(self) -> None:
        self._blocks: list[bytes] = []  # each holds BLOCK_BYTES, but compressed
        self._base = 0  # how many bytes the blocks hold
        self._cache = bytearray()  # what follows them
        self._unpacked_bytes = 0  # the size of the file when its blocks were unpacked last
        self.pending: list[PendingWrite | Resize] = []
        self.last_number = 0
        #: The medium behind the blocks, if it does not follow from the cache and ``_replaced``.
        self._apart: bytearray | None = None
        #: (size before, offset, bytes before) of each operation that is pending.
        self._replaced: list[tuple[int, int, bytes]] = []

    @property
    def cache(self) -> bytes:
        """The bytes that reads see."""
        return self.read(0, self.size)

    @property
    def size(self) -> int:
        """The number of bytes that reads see."""
        return self._base + len(self._cache)

    @property
    def medium(self) -> bytes:
        """The bytes that are left when the power fails and all pending writes are lost."""
        return self._head(0, self._base) + self._medium()

    def read(self, offset: int, size: int) -> bytes:
        """Return up to ``size`` bytes from ``offset`` as reads see them."""
        begin, end = offset - self._base, offset + size - self._base
        if begin >= 0:
            return bytes(self._cache[begin:end])
        return self._head(offset, min(offset + size, self._base)) + self._cache[: max(0, end)]

    def write(self, offset: int, data: bytes, shift: int | None = 0) -> None:
        """Change the cache, and queue the sectors that have changed.

        Args:
            offset: the offset of the bytes, at most the size of the file.
            shift: the number of sectors by which they miss their place on the medium; None if they
                never get there.
        """
        if offset < self._base or shift:
            self._unpack()
        if shift != 0:
            self._part()
        cache, base = self._cache, self._base
        start = offset - base
        end = start + len(data)
        if self._apart is None:
            self._replaced.append((base + len(cache), offset, bytes(cache[start:end])))
        _write_at(cache, start, data)
        self.last_number = number = self.last_number + 1
        begin = start // SECTOR_BYTES * SECTOR_BYTES
        sectors = bytes(memoryview(cache)[begin : -(-end // SECTOR_BYTES) * SECTOR_BYTES])
        landing = None if shift is None else base + begin + shift * SECTOR_BYTES
        self.pending.append(_make_write(number, base + begin, sectors, landing))

    def resize(self, size: int) -> None:
        """Cut or extend the cache and queue the same for the medium."""
        if size < self._base:
            self._unpack()
        if self._apart is None:
            self._replaced.append((self.size, size, bytes(self._cache[size - self._base :])))
        _resize_buffer(self._cache, size - self._base)
        self.last_number += 1
        self.pending.append(Resize(self.last_number, size))

    def rest(self) -> None:
        """Save memory: store equal bytes of cache and medium once, and compress large files."""
        if self.pending:
            return
        if self._apart == self._cache:
            self._apart = None
        if self._apart is None and len(self._cache) >= max(BLOCK_BYTES, 2 * self._unpacked_bytes):
            self._pack()

    def _pack(self) -> None:
        """Compress all whole blocks; nothing may be pending."""
        packed = len(self._cache) // BLOCK_BYTES * BLOCK_BYTES
        for begin in range(0, packed, BLOCK_BYTES):
            self._blocks.append(compress(self._cache[begin : begin + BLOCK_BYTES], level=1))
        del self._cache[:packed]
        self._base += packed
        self._unpacked_bytes = 0

    def _unpack(self) -> None:
        """Decompress all blocks."""
        if self._blocks:
            head = self._head(0, self._base)
            self._cache[:0] = head
            if self._apart is not None:
                self._apart[:0] = head
            self._blocks, self._base = [], 0
            self._unpacked_bytes = len(self._cache)

    def _head(self, begin: int, end: int) -> bytes:
        """Return bytes of the compressed blocks."""
        if begin >= end:
            return b""
        first = begin // BLOCK_BYTES
        blocks = self._blocks[first : -(-end // BLOCK_BYTES)]
        start = first * BLOCK_BYTES
        return b"".join(map(decompress, blocks))[begin - start : end - start]

    def _medium(self) -> bytearray:
        """Return the bytes on the medium, as opposed to those in the cache."""
        if self._apart is not None:
            return self._apart
        if not self.pending:
            return self._cache
        base, medium = self._base, bytearray(self._cache)
        for size, offset, before in reversed(self._replaced):
            medium[offset - base : offset - base + len(before)] = before
            del medium[size - base :]
        return medium

    def _part(self) -> None:
        """Give the medium its own copy of the bytes, which are about to differ from the cache."""
        if self._apart is None:
            self._apart = self._medium() if self.pending else bytearray(self._cache)
            self._replaced.clear()

    def pending_bytes(self) -> int:
        """Return the number of bytes that a sync would have to transfer."""
        return sum([len(op.data) for op in self.pending if type(op) is PendingWrite])

    def settle(self, number: int) -> None:
        """Move everything up to operation ``number`` to the medium: a sync has succeeded."""
        pending = self.pending
        if self._apart is not None:
            for operation in self._take_pending_up_to(number):
                self._apply(self._apart, operation)
        elif pending and pending[-1].number <= number:
            pending.clear()
            self._replaced.clear()
            if len(self._cache) >= 2 * max(BLOCK_BYTES, self._unpacked_bytes):
                self._pack()
        else:
            del self._replaced[: len(self._take_pending_up_to(number))]

    def abandon(self, number: int, chance: Chance, *, torn: bool) -> bool:
        """Drop the operations up to ``number``; a random part of them reaches the medium.

        The cache stays unchanged. Returns whether a write was torn.
        """
        self._part()
        return self._survive(self._take_pending_up_to(number), chance, torn=torn)

    def crash(self, chance: Chance, *, torn: bool) -> bool:
        """Drop all pending operations but a random part, and reset the cache to the medium.

        Returns whether a write was torn.
        """
        if self.pending:
            self._part()
        if self._apart is None:
            return False
        was_torn = self._survive(self._take_pending_up_to(self.last_number), chance, torn=torn)
        self._cache, self._apart = self._apart, None
        return was_torn

    def rot(self, offset: int, bit: int) -> None:
        """Flip one bit, both on the medium and in the cache."""
        if offset < self._base:
            self._unpack()
        self._part()
        position = offset - self._base
        for copy in (self._cache, self._apart):
            if copy is not None and position < len(copy):
                copy[position] ^= 1 << bit

    def _take_pending_up_to(self, number: int) -> list[PendingWrite | Resize]:
        taken = [operation for operation in self.pending if operation.number <= number]
        del self.pending[: len(taken)]
        return taken

    def _apply(self, medium: bytearray, operation: PendingWrite | Resize) -> None:
        """Apply an operation to the bytes of the medium that are not compressed."""
        base = self._base
        if isinstance(operation, Resize):
            _resize_buffer(medium, operation.size - base)
            return
        if operation.landing == operation.offset:
            _write_at(medium, operation.offset - base, operation.data)
            return
        end = operation.offset + len(operation.data) - base
        if len(medium) < end:  # the size is metadata: it is right even if the data is not
            _resize_buffer(medium, end)
        if operation.landing is not None:
            _write_at(medium, operation.landing - base, operation.data)

    def _survive(
        self, queue: Sequence[PendingWrite | Resize], chance: Chance, *, torn: bool
    ) -> bool:
        """Apply a random part of the queue; return whether a write was torn."""
        medium = self._apart
        if not queue or medium is None:
            return False
        mode = chance.below(3)
        if mode == _A_PART and torn:
            return self._apply_torn_writes(medium, queue, chance)
        if mode != _NOTHING:
            survivors = len(queue) if mode == _EVERYTHING else chance.below(len(queue) + 1)
            for operation in queue[:survivors]:
                self._apply(medium, operation)
        return False

    def _apply_torn_writes(
        self, medium: bytearray, queue: Sequence[PendingWrite | Resize], chance: Chance
    ) -> bool:
        barriers = [at for at, operation in enumerate(queue) if isinstance(operation, Resize)]
        passed = chance.below(len(barriers) + 1)
        reached = queue[: barriers[passed]] if passed < len(barriers) else queue
        hits: dict[int, int] = {}
        for operation in reached:
            if isinstance(operation, PendingWrite):
                for sector, _, _ in operation.sectors():
                    hits[sector] = hits.get(sector, 0) + 1
        left = {sector: chance.below(count + 1) for sector, count in hits.items()}
        torn = False
        for operation in reached:
            if isinstance(operation, Resize):
                self._apply(medium, operation)
                continue
            fates: list[bool] = []
            for sector, offset, data in operation.sectors():
                fates.append(left[sector] > 0)
                if left[sector]:
                    left[sector] -= 1
                    _write_at(medium, offset - self._base, data)
            torn = torn or (any(fates) and not all(fates))
        return torn


def sector_count(size: int) -> int:
    """Return the number of sectors for ``size`` bytes."""
    return -(-size // SECTOR_BYTES)


def _write_at(buffer: bytearray, offset: int, data: bytes) -> None:
    if len(buffer) < offset:
        buffer.extend(bytes(offset - len(buffer)))
    buffer[offset : offset + len(data)] = data


def _resize_buffer(buffer: bytearray, size: int) -> None:
    if size < len(buffer):
        del buffer[size:]
    else:
        buffer.extend(bytes(size - len(buffer)))
