"""The end of a log on its disk: the segment that is being written, and how the next begins."""

from collections.abc import Collection, Iterable, Sequence
from contextlib import suppress
from typing import Final, Self

from kactors.runtime.disk import SECTOR_BYTES, Disk, File
from kactors.runtime.synchronization import Event
from kactors.storage.errors import join
from kactors.storage.recovery import FoundLog
from kactors.storage.segment import CUT, END, MARK, UNIT_BYTES, Framer, Record, SegmentHeader

TEMPORARY_SUFFIX: Final = ".tmp"


_ZEROS: Final = bytes(1 << 20)


class SegmentSupply:
    """Prepares files for the next segments of a log, filled with zeros.

    A sync of bytes that overwrite synced zeros is about twice as fast as one of bytes that make the
    file longer, for no metadata has to follow them. etcd's ``filePipeline`` prepares files for the
    same reason, but with ``fallocate``, which leaves part of the work for later.

    Args:
        directory: the directory of the log.
        filled_bytes: the number of zeros to write into a new file; 0 for none.
    """

    def __init__(self, disk: Disk, directory: str, *, filled_bytes: int) -> None:
        self._disk = disk
        self._directory = directory
        self._filled_bytes = filled_bytes
        self._files_made = 0
        self._ready: str | None = None
        self._taken = Event()
        self._turn = ObservableLock()

    async def clear(self) -> None:
        """Delete the unfinished files that a crash has left.

        Raises:
            OSError: the disk failed.
        """
        for name in await self._disk.list(self._directory):
            if name.endswith(TEMPORARY_SUFFIX):
                await self._disk.delete(join(self._directory, name))

    async def prepare(self) -> None:
        """Prepare a file, so that the next `take` is quick.

        Raises:
            OSError: the disk failed; no segment is ready.
        """
        async with self._turn:
            if self._ready is None:
                self._ready = await self._create_segment()

    async def keep_prepared(self) -> None:
        """Prepare a file whenever one was taken; runs until cancelled.

        After a disk error it does not retry before the next segment is taken: the log can still use
        the present one, and gets the error when it needs another.
        """
        while True:
            with suppress(OSError):
                await self.prepare()
            await self._taken.wait()

    async def take(self, header: SegmentHeader) -> tuple[File, int]:
        """Install a segment with this header; return the open file, and the seed of its frames.

        When this returns, the file, its header and its name are durable.

        Raises:
            OSError: the disk failed; the segment may exist.
            ValueError: see `SegmentHeader.encode`.
        """
        content, seed = header.encode()
        path = join(self._directory, header.name)
        async with self._turn:
            temporary = self._ready or await self._create_segment()
            self._ready = None
            async with await self._disk.open(temporary) as file:
                await file.write(0, content)
                await file.sync()
            # The header is durable before the name, so recovery never meets a segment without one.
            await self._disk.rename(temporary, path)
            await self._disk.sync_directory(self._directory)
        taken, self._taken = self._taken, Event()
        taken.set()
        return await self._disk.open(path), seed

    async def _create_segment(self) -> str:
        self._files_made += 1
        path = join(self._directory, f"next-{self._files_made}{TEMPORARY_SUFFIX}")
        async with await self._disk.open(path, create=True) as file:
            try:
                for offset in range(0, self._filled_bytes, len(_ZEROS)):
                    await file.write(offset, _ZEROS[: self._filled_bytes - offset])
                if self._filled_bytes:
                    await file.sync()
            except OSError:
                await self._disk.delete(path)  # it may have taken all the remaining space
                raise
        return path


class LogEnd:
    """Writes frames to the last segment and puts the next one in its place.

    It has no locks: only one method may run at a time, and none after one has failed.

    A sync after a file has grown also writes metadata. With ``ahead_bytes`` the file grows by that
    many zeros at a time, and most records overwrite some of them.

    Attributes:
        segments: every segment's header, the oldest first.
        written: the number of the last record handed to the disk.
        durable: the number of the last record that survives a crash.
        written_bytes: frames handed to the disk since the log was opened.
        syncs: syncs of records since the log was opened.
    """

    def __init__(
        self,
        supply: SegmentSupply,
        segments: Sequence[SegmentHeader],
        file: File,
        framer: Framer,
        *,
        records_end: int,
        proven_end: int,
        last: int,
        carried_types: Collection[int],
        ahead_bytes: int,
    ) -> None:
        self.segments = list(segments)
        self.written = self.durable = last
        self.written_bytes = self.syncs = 0
        self._supply = supply
        self._file = file
        self._framer = framer
        self._ahead_bytes = ahead_bytes
        self._records_end = records_end
        self._proven_end = proven_end  # frames on the disk prove that all before it is durable
        self._needs_proof = False  # rot in the frames since the last sync could look like a tear
        self._carried = {record.type: record for record in segments[-1].carried}
        # The log repeats these records itself. Metadata passed by the caller could be outdated in a
        # segment that begins right after a restart.
        self._carried_types = frozenset(carried_types).union(self._carried)

    @classmethod
    async def create(
        cls,
        supply: SegmentSupply,
        metadata: bytes,
        carried_types: Collection[int],
        *,
        ahead_bytes: int = 0,
    ) -> Self:
        """Create the first segment of a log.

        Raises:
            OSError: the disk failed.
        """
        header = SegmentHeader(sequence=1, first=1, previous=0, chain=0, metadata=metadata)
        file, seed = await supply.take(header)
        framer = Framer(seed, header.chain, header.size, header.size)
        end = header.size
        return cls(
            supply,
            [header],
            file,
            framer,
            records_end=end,
            proven_end=end,
            last=0,
            carried_types=carried_types,
            ahead_bytes=ahead_bytes,
        )

    @classmethod
    async def mend(
        cls,
        disk: Disk,
        directory: str,
        supply: SegmentSupply,
        log: FoundLog,
        carried_types: Collection[int],
        *,
        ahead_bytes: int = 0,
    ) -> Self:
        """Reopen a log at its end: make its records durable, and overwrite a torn write with zeros.

        Raises:
            OSError: the disk failed.
        """
        tail, framer = log.tail, log.tail.framer
        file = await disk.open(join(directory, log.segments[-1].name))
        try:
            await _mend_tail(file, log)
            proven_end, framer.durable = framer.durable, framer.end
            if _may_look_torn(proven_end, log.tail_data[proven_end : tail.records_end]):
                proven_end = framer.end
                await file.write(framer.end, framer.frame([Record(MARK, b"")]))
                await file.sync()
        except BaseException:
            await file.close()
            raise
        end = cls(
            supply,
            log.segments,
            file,
            framer,
            records_end=tail.records_end,
            proven_end=proven_end,
            last=log.segments[0].first + len(log.records) - 1,
            carried_types=carried_types,
            ahead_bytes=ahead_bytes,
        )
        end._carry(log.records)
        return end

    @property
    def offset(self) -> int:
        """The offset in the last segment at which the next frame begins."""
        return self._framer.end

    @property
    def empty(self) -> bool:
        """True if the last segment has no records."""
        return self.written < self.segments[-1].first

    async def write(self, records: Sequence[Record]) -> None:
        """Append records in one write, followed by zeros at the end of the file."""
        if records:
            await self._file.write(*self._framed(records))
            self._note_written(records)

    async def sync(self) -> None:
        """Make all writes durable."""
        if self.durable < self.written:
            await self._file.sync()
            if self._needs_proof:
                await self._file.write(*self._proof())
                await self._file.sync()
            self._note_synced()

    @property
    def quick(self) -> bool:
        """True if `write_through` may be called."""
        return self.durable == self.written and self._file.quick

    def write_through(self, records: Sequence[Record]) -> None:
        """Write and sync records without suspending."""
        self._file.write_through(*self._framed(records))
        self._note_written(records)
        if self._needs_proof:
            self._file.write_through(*self._proof())
        self._note_synced()

    def _framed(self, records: Sequence[Record]) -> tuple[int, bytes]:
        """Return the offset and the frames of records, with zeros after them at the file's end."""
        framer = self._framer
        offset, self._proven_end = framer.end, framer.durable
        data = framer.frame(records)
        self.written_bytes += len(data)
        self._needs_proof = self._needs_proof or _may_look_torn(offset, data)
        if framer.end > self._file.size:
            data += bytes(self._ahead_bytes)
        return offset, data

    def _proof(self) -> tuple[int, bytes]:
        """Return the offset and a frame that proves all others durable; they must be synced."""
        framer = self._framer
        self._proven_end = framer.durable = framer.end
        self._needs_proof = False
        return framer.end, framer.frame([Record(MARK, b"")])

    def _note_written(self, records: Sequence[Record]) -> None:
        self._records_end = self._framer.end
        self._carry(records)
        self.written += len(records)

    def _note_synced(self) -> None:
        self.syncs += 1
        self.durable = self.written
        self._framer.durable = self._framer.end

    async def begin_segment(self) -> None:
        """Close the last segment and put the next one in place."""
        await self.sync()
        before, framer = self._file, self._framer
        header = SegmentHeader(
            sequence=self.segments[-1].sequence + 1,
            first=self.written + 1,
            previous=framer.end,
            chain=framer.chain,
            metadata=self.segments[-1].metadata,
            carried=tuple(self._carried[type_] for type_ in sorted(self._carried)),
        )
        self._file, seed = await self._supply.take(header)
        self._framer = Framer(seed, header.chain, header.size, header.size)
        self._records_end = self._proven_end = header.size
        self.segments.append(header)
        # The announcement lets recovery notice if the new segment should ever be missing.
        async with before:
            await before.write(framer.end, framer.frame([Record(END, b"")]))
            if before.size > framer.end:
                await before.truncate(framer.end)
            await before.sync()

    async def mark(self) -> None:
        """Write a proof that everything is durable, unless later frames prove it already."""
        if self._proven_end < self._records_end:
            await self._file.write(*self._proof())
            await self._file.sync()

    async def close(self) -> None:
        """Close the last segment's file."""
        await self._file.close()

    def _carry(self, records: Iterable[Record]) -> None:
        """Remember the latest record of each type that the next header must carry."""
        if self._carried_types:
            for kind, payload in records:
                if kind in self._carried_types:
                    self._carried[kind] = Record(kind, payload)


def _may_look_torn(offset: int, frames: bytes) -> bool:
    """Return whether one flipped bit could leave these frames with a sector of zeros.

    Recovery would take that for a torn write, unless a later frame proves it durable. A frame has
    at least one unit in each of its sectors, so it is enough to look at the first.
    """
    return any(
        int.from_bytes(frames[begin : begin + UNIT_BYTES]).bit_count() <= 1
        for begin in range(-offset % SECTOR_BYTES, len(frames), SECTOR_BYTES)
    )


async def _mend_tail(file: File, log: FoundLog) -> None:
    """Rewrite the frames that are not proven durable, and zero the bytes after them.

    After a failed sync, the page cache contains data that no further sync would write, so frames
    that may not be durable are written again. While the rest is overwritten with zeros, a note
    after the log's end marks it.
    """
    framer = log.tail.framer
    doubtful, end = framer.durable, framer.end
    again = log.tail_data[doubtful:end]
    if log.debris_end > end:
        cut_end = log.debris_end + -log.debris_end % UNIT_BYTES  # a frame would round it down
        note = Framer(framer.seed, framer.chain, end, cut_end).frame([Record(CUT, b"")])
        await file.write(doubtful, again + note.ljust(log.debris_end - end, b"\0"))
        await file.sync()
        await file.write(end, bytes(len(note)))
    elif again:
        await file.write(doubtful, again)
    await file.sync()  # also if nothing was written: an earlier recovery may have died here


class ObservableLock:
    """A lock whose release tasks can also wait for without acquiring it.

    Group commit needs this. A task that finds a sync in progress waits for its end, and then checks
    whether its own records are durable; only if they are not, it takes the next turn.
    """

    __slots__ = ("_busy", "_over")

    def __init__(self) -> None:
        self._busy = False
        self._over: Event | None = None  # created by the first task that waits

    @property
    def busy(self) -> bool:
        """True if a task holds the lock."""
        return self._busy

    async def wait_over(self) -> None:
        """Wait until the present holder, if any, releases the lock."""
        if self._busy:
            if self._over is None:
                self._over = Event()
            await self._over.wait()

    def begin(self) -> None:
        """Acquire the lock, which must be free; `end` must follow."""
        assert not self._busy, "one task at a time: wait until the turn is over"
        self._busy = True

    def end(self) -> None:
        """Release the lock to the next task."""
        self._busy = False
        over, self._over = self._over, None
        if over is not None:
            over.set()

    async def __aenter__(self) -> None:
        while self._busy:
            await self.wait_over()
        self._busy = True

    async def __aexit__(self, *_: object) -> None:
        self.end()
