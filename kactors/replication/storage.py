"""The storage of a member: its write-ahead log and its snapshots.

Theory of operation
===================

`ReplicaStorage.write` carries out step 1 of several `Ready` (see `kactors.raft.ready`) and returns
when all of it is durable, with one sync for everything: it is called by one task, and whatever
became ready meanwhile waits for the next call. A commit index that changed, and nothing else, is
not written for itself: it goes along with what is written next.

A snapshot's file is complete and in place before the log refers to it, and the log records that
entries are gone before segments are deleted. So after any crash the log determines which snapshots
may be used: `ReplicaStorage.open`.

Layout: ``wal/`` and ``snapshots/`` in one directory, which is the disk's root for etcd.
"""

from abc import ABC, abstractmethod
from bisect import bisect_right
from collections.abc import AsyncIterable, Callable, Sequence
from typing import Final, Protocol, Self

from crc32c import crc32c

from kactors.interpreter import classes
from kactors.raft.configuration import Configuration
from kactors.raft.messages import SnapshotMetadata
from kactors.raft.ready import Chunk, HardState, Ready
from kactors.raft.storage import BOOTSTRAP_INDEX, BOOTSTRAP_TERM, MemoryLog
from kactors.replication.errors import REPLACE_MEMBER, MemberFailed, SnapshotMalformed
from kactors.replication.log_records import (
    BOOT,
    CARRIED,
    HARD_STATE,
    POSITION,
    BatchPlace,
    Boot,
    LogHead,
    Position,
    SnapshotAt,
    entry_records,
    forget_after,
    replay,
)
from kactors.runtime.disk import Disk
from kactors.storage.errors import SnapshotCorruptError, SnapshotMissingError, WalBrokenError, join
from kactors.storage.log_end import TEMPORARY_SUFFIX
from kactors.storage.segment import Record
from kactors.storage.snapshot import SnapshotStore, SnapshotWriter
from kactors.storage.wal import Wal
from kactors.wire import decode, encode, evolve

WAL_DIRECTORY: Final = "wal"
SNAPSHOT_DIRECTORY: Final = "snapshots"
#: A start's number has 31 bits (`kactors.raft.read_index` puts 32 more behind it).
STARTS_MAX: Final = 1 << 30
_RECORD_BYTES_MAX: Final = 4 << 20
_QUICK_BYTES_MAX: Final = 64 << 10
_OVERHEAD_BYTES: Final = 1 << 10
"""Upper bound of the disk space of an entry or a hard state, besides its data."""


class SnapshotDecoder[ContentT](Protocol):
    """Decodes one snapshot of a state machine; both methods may raise `SnapshotMalformed`."""

    def feed(self, data: bytes) -> None:
        """Take the next bytes."""

    def finish(self) -> ContentT:
        """Return the content, after all bytes were passed to `feed`."""


@classes.frozen
class Installed[ContentT]:
    """A leader's snapshot that was written and loaded."""

    snapshot: SnapshotMetadata
    store: ContentT


class ReplicaStorage[ContentT](ABC):
    """The log and the snapshots of one member; created by `open`.

    A subclass says how the snapshots of its state machine are decoded.

    Attributes:
        log: the durable part of the log, in the form that Raft's core reads.
        head: the metadata of the log as last written, except the hard state, which is in ``log``.
        store: the content of the snapshot with which the member starts.
        wal: the files of the log.
        unreadable_index: the index of the latest snapshot that could not be read, or 0.
    """

    def __init__(
        self,
        wal: Wal,
        snapshots: SnapshotStore,
        head: LogHead,
        log: MemoryLog,
        store: ContentT,
        numbers: list[BatchPlace],
    ) -> None:
        self.wal = wal
        self.log = log
        self.head = head
        self.store = store
        self.unreadable_index = 0
        self._snapshots = snapshots
        self._numbers = numbers
        self._hard_state = head.hard_state
        self._hard_state_owed = False
        self._incoming: _Incoming[ContentT] | None = None

    @staticmethod
    @abstractmethod
    def new_decoder() -> SnapshotDecoder[ContentT]:
        """Return a decoder for one snapshot."""

    @staticmethod
    @abstractmethod
    def empty_content() -> ContentT:
        """Return the content with which a member starts that has no snapshot yet."""

    # Opening ----------------------------------------------------------------------------------

    @staticmethod
    async def exists(disk: Disk, directory: str = "") -> bool:
        """Return whether the disk contains a member's log."""
        path = join(directory, WAL_DIRECTORY)
        names = await disk.list(path) if await disk.exists(path) else ()
        return any(not name.endswith(TEMPORARY_SUFFIX) for name in names)

    @classmethod
    async def create(
        cls,
        disk: Disk,
        head: LogHead,
        first: tuple[SnapshotMetadata, bytes] | None,
        *,
        segment_bytes: int,
        preallocate: bool,
        directory: str = "",
    ) -> None:
        """Initialize an empty disk, so that it can be opened.

        Args:
            disk: the empty disk.
            head: the initial metadata of the log.
            first: the initial snapshot and its bytes; None for a member that joins a cluster.
            segment_bytes: see `Wal.open`.
            preallocate: see `Wal.open`.
            directory: the place of the member's files on the disk.

        Raises:
            OSError: the disk has failed.
        """
        snapshots = await SnapshotStore.open(disk, join(directory, SNAPSHOT_DIRECTORY))
        if first is not None:
            metadata, data = first
            await snapshots.save(metadata.index, data, _file_metadata(metadata))
        wal, _ = await Wal.open(
            disk,
            join(directory, WAL_DIRECTORY),
            create=True,
            metadata=encode(head),
            carried_types=CARRIED,
            segment_bytes=segment_bytes,
            preallocate=preallocate,
        )
        await wal.close()

    @classmethod
    async def open(
        cls,
        disk: Disk,
        *,
        segment_bytes: int,
        preallocate: bool,
        ahead_bytes: int = 0,
        directory: str = "",
    ) -> Self:
        """Open the log and the newest valid snapshot.

        Raises:
            MemberFailed: the log and the snapshots do not match.
            WalMissingError, WalCorruptError: see `Wal.open`.
            OSError: the disk has failed.
        """
        wal, recovery = await Wal.open(
            disk,
            join(directory, WAL_DIRECTORY),
            carried_types=CARRIED,
            segment_bytes=segment_bytes,
            preallocate=preallocate,
            ahead_bytes=ahead_bytes,
        )
        replayed = replay(recovery)
        head = replayed.head
        log = MemoryLog(
            hard_state=head.hard_state,
            base=(head.start.index, head.start.term),
            entries=replayed.entries,
        )
        snapshots = await SnapshotStore.open(disk, join(directory, SNAPSHOT_DIRECTORY))
        if head.start.index:
            log.snapshot, store = await _newest(disk, snapshots, log, cls.new_decoder)
        else:
            store = cls.empty_content()
        head = evolve(head, boot=head.boot + 1)
        wal.append([Record(BOOT, encode(Boot(head.boot)))])
        try:
            await wal.sync()
        except WalBrokenError:
            await wal.close()  # with a full disk, each attempt would leave a file open
            raise
        return cls(wal, snapshots, head, log, store, replayed.numbers)

    # Writing ----------------------------------------------------------------------------------

    def note(self, ready: Ready) -> None:
        """Record a `Ready` that needs no sync: it changes the commit index at most."""
        if ready.hard_state is not None:
            self._hard_state = ready.hard_state
            self._hard_state_owed = True
            self.log.hard_state = ready.hard_state

    async def write(self, readies: Sequence[Ready]) -> list[Installed[ContentT]]:
        """Write several `Ready` in order, and wait until they are durable.

        Returns:
            The installed snapshots among them.

        Raises:
            WalBrokenError, OSError: the disk has failed; its content is unknown.
            SnapshotMalformed: a leader has sent a malformed snapshot.
        """
        installed: list[Installed[ContentT]] = []
        must_sync = False
        for ready in readies:
            must_sync |= ready.must_sync
            for chunk in ready.chunks:
                await self._take_chunk(chunk)
            records = self._hard_state_records(ready)
            if ready.snapshot is not None:
                installed.append(await self._finish_incoming(ready.snapshot))
                records.append(self._install_snapshot(ready.snapshot))
            self._add_entries(records, ready)
            if records:
                self.wal.append(records)
        if must_sync:
            await self.wal.sync()
        for ready in readies:
            self.log.save(ready)
        return installed

    def write_now(self, ready: Ready) -> bool:
        """Write one `Ready` as `write` does, but only if the disk can sync without waiting.

        Returns:
            Whether it was written.

        Raises:
            WalBrokenError: as `write`.
        """
        if ready.chunks or ready.snapshot is not None:
            return False
        if any(entry.change is not None for entry in ready.entries):
            return False
        room = _OVERHEAD_BYTES + sum(_OVERHEAD_BYTES + len(entry.data) for entry in ready.entries)
        if room > _QUICK_BYTES_MAX or not self.wal.quick(room):
            return False
        records = self._hard_state_records(ready)
        self._add_entries(records, ready)
        if records:
            self.wal.write_through(records)
        self.log.save(ready)
        return True

    def _hard_state_records(self, ready: Ready) -> list[Record]:
        """Return the hard state as a record, if the disk lacks it and a sync is to come."""
        if ready.hard_state is not None:
            self._hard_state = ready.hard_state
            self._hard_state_owed = True
        if not (self._hard_state_owed and ready.must_sync):
            return []
        self._hard_state_owed = False
        return [Record(HARD_STATE, encode(self._hard_state))]

    def _add_entries(self, records: list[Record], ready: Ready) -> None:
        """Add a `Ready`'s entries to the records to write, and note their positions."""
        if not ready.entries:
            return
        first = self.wal.last_number + len(records) + 1
        for position, (index, record) in enumerate(entry_records(ready.entries, _RECORD_BYTES_MAX)):
            forget_after(self._numbers, index)
            self._numbers.append(BatchPlace(index, first + position))
            records.append(record)

    def _install_snapshot(self, snapshot: SnapshotMetadata) -> Record:
        position = Position(snapshot.index, snapshot.term, replaces=True)
        self.head = evolve(self.head, start=position)
        self._numbers.clear()
        return Record(POSITION, encode(position))

    async def close(self) -> None:
        """Write all pending data and close the log.

        Raises:
            WalBrokenError: the disk has failed.
        """
        if self._incoming is not None:
            await self._incoming.writer.close()
        if self._hard_state_owed:
            record = Record(HARD_STATE, encode(self._hard_state))
            self.wal.append([record])
        await self.wal.close()

    # A leader's snapshot ----------------------------------------------------------------------

    async def _take_chunk(self, chunk: Chunk) -> None:
        if chunk.offset == 0:
            await self._discard_incoming()
            metadata = chunk.snapshot
            writer = await self._snapshots.create(metadata.index, _file_metadata(metadata))
            self._incoming = _Incoming(metadata.index, writer, self.new_decoder())
        incoming = self._incoming
        assert incoming is not None, "the first chunk of a snapshot comes first"
        assert chunk.offset == incoming.writer.size, f"the snapshot has a gap at {chunk.offset}"
        await incoming.take(chunk.data)

    async def _discard_incoming(self) -> None:
        incoming, self._incoming = self._incoming, None
        if incoming is not None:
            await incoming.writer.abort()

    async def _finish_incoming(self, snapshot: SnapshotMetadata) -> Installed[ContentT]:
        incoming, self._incoming = self._incoming, None
        assert incoming is not None, f"{snapshot} is complete, but no chunk has come"
        if incoming.checksum != snapshot.checksum:
            await incoming.writer.abort()
            raise SnapshotMalformed(
                f"the snapshot at {snapshot.index} has the checksum {incoming.checksum:#x}, its "
                f"sender said {snapshot.checksum:#x}"
            )
        await incoming.writer.commit()
        return Installed(snapshot, incoming.reader.finish())

    # The member's own snapshots ---------------------------------------------------------------

    async def save_snapshot(
        self, metadata: SnapshotMetadata, pieces: AsyncIterable[bytes]
    ) -> SnapshotMetadata:
        """Write a snapshot of the state machine; return its metadata with size and checksum.

        Raises:
            OSError: the disk has failed. The snapshot is discarded, and the member may continue.
        """
        if self._incoming is not None and self._incoming.index <= metadata.index:
            await self._discard_incoming()  # another leader has sent the entries instead
        size = checksum = 0
        async with await self._snapshots.create(metadata.index, _file_metadata(metadata)) as writer:
            async for piece in pieces:
                await writer.write(piece)
                size += len(piece)
                checksum = crc32c(piece, checksum)
            await writer.commit()
        return evolve(metadata, size_bytes=size, checksum=checksum)

    async def compact(self, snapshot: SnapshotMetadata, *, keep: int) -> None:
        """Remove the log entries that a saved snapshot covers.

        Args:
            snapshot: the metadata that `save_snapshot` has returned.
            keep: the number of covered entries to keep.

        Raises:
            WalBrokenError, OSError: the disk has failed.
        """
        log = self.log
        log.note_snapshot(snapshot)
        upto = snapshot.index - keep
        # A leader's snapshot may be on its way into the log: then the log begins after that one.
        if upto < log.first_index or upto <= self.head.start.index:
            await self._snapshots.purge()
            return
        log.compact(upto)
        term = log.term(upto)
        assert term is not None, "the log knows the term on which it stands"
        position = Position(upto, term)
        self.head = evolve(self.head, start=position)
        self.wal.append([Record(POSITION, encode(position))])
        marker = self.wal.last_number
        # Before the sync, because records that replace entries meanwhile may not be durable.
        needed = self._number_of(upto + 1, otherwise=marker)
        await self.wal.sync()
        await self.wal.release(needed)
        await self._snapshots.purge()

    def _number_of(self, index: int, *, otherwise: int) -> int:
        """Return the record that holds entry ``index``, or a marker if no entry is as late."""
        position = bisect_right(self._numbers, index, key=_log_index_of) - 1
        if position < 0:
            return self._numbers[0].record if self._numbers else otherwise
        del self._numbers[:position]
        return min(self._numbers[0].record, otherwise)

    async def read_snapshot(self, index: int, offset: int, size_bytes: int) -> bytes | None:
        """Return a part of a snapshot for another member; None if it is deleted or damaged.

        Raises:
            OSError: the disk has failed.
        """
        try:
            async with await self._snapshots.open_snapshot(index) as reader:
                return await reader.read(offset, size_bytes)
        except SnapshotMissingError, SnapshotCorruptError:
            self.unreadable_index = max(self.unreadable_index, index)
            return None


class _Incoming[ContentT]:
    """A snapshot that is being received from the leader; it is written and parsed at once."""

    def __init__(
        self, index: int, writer: SnapshotWriter, reader: SnapshotDecoder[ContentT]
    ) -> None:
        self.index = index
        self.writer = writer
        self.reader = reader
        self.checksum = 0

    async def take(self, data: bytes) -> None:
        """Check a chunk of the snapshot, and write it."""
        self.reader.feed(data)
        self.checksum = crc32c(data, self.checksum)
        await self.writer.write(data)


async def _newest[ContentT](
    disk: Disk,
    snapshots: SnapshotStore,
    log: MemoryLog,
    new_decoder: Callable[[], SnapshotDecoder[ContentT]],
) -> tuple[SnapshotMetadata, ContentT]:
    """Return the metadata and the content of the newest snapshot that the log refers to.

    Snapshots unknown to the log are deleted: the member has crashed before installing them.
    """
    problems: list[str] = []
    for index in reversed(await snapshots.indices()):
        try:
            async with await snapshots.open_snapshot(index) as reader:
                at = decode(reader.snapshot.metadata)
                assert isinstance(at, SnapshotAt), f"snapshot {index} is another program's"
                if log.term(index) != at.term:
                    await disk.delete(reader.snapshot.file)
                    continue
                parser = new_decoder()
                checksum = 0
                async for piece in reader.chunks():
                    parser.feed(piece)
                    checksum = crc32c(piece, checksum)
                size = reader.snapshot.size
                return SnapshotMetadata(
                    index, at.term, at.configuration, size, checksum
                ), parser.finish()
        except (SnapshotCorruptError, SnapshotMalformed) as problem:
            problems.append(str(problem))
    raise MemberFailed(
        f"no snapshot fits the log, which begins after entry {log.first_index - 1} "
        f"({'; '.join(problems) or 'none is there'}): {REPLACE_MEMBER}"
    )


def founding_state(
    cluster_id: int, member_id: int, voters: Sequence[int], data: bytes
) -> tuple[LogHead, tuple[SnapshotMetadata, bytes]]:
    """Return what `ReplicaStorage.create` writes for an initial member of a new cluster.

    Args:
        voters: the IDs of all initial members, sorted.
        data: the first snapshot of the state machine.
    """
    snapshot = SnapshotMetadata(
        BOOTSTRAP_INDEX, BOOTSTRAP_TERM, Configuration(tuple(voters)), len(data), crc32c(data)
    )
    head = LogHead(
        cluster_id,
        member_id,
        0,
        HardState(term=BOOTSTRAP_TERM, commit_index=BOOTSTRAP_INDEX),
        Position(BOOTSTRAP_INDEX, BOOTSTRAP_TERM),
    )
    return head, (snapshot, data)


def joining_state(cluster_id: int, member_id: int, starts: int) -> LogHead:
    """Return what `ReplicaStorage.create` writes for a member that joins an existing cluster.

    Args:
        starts: the initial number of its starts, below `STARTS_MAX`. It must be random, because a
            lost disk may have counted starts before, and no number may be used twice.
    """
    return LogHead(cluster_id, member_id, starts, HardState(), Position(0, 0))


def _file_metadata(snapshot: SnapshotMetadata) -> bytes:
    return encode(SnapshotAt(snapshot.index, snapshot.term, snapshot.configuration))


def _log_index_of(place: BatchPlace) -> int:
    return place.first_index
