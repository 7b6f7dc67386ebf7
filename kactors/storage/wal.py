"""A write-ahead log: an append-only sequence of records that survives crashes, as etcd has one.

Theory of operation
===================

A *record* is a type number and a payload of bytes. On disk it is wrapped in a *frame* with a
checksum. The log is a directory of files called *segments*, so that old records can be *released*
by deleting whole files. A record is *durable* once it survives a power failure.

`Wal` queues records and decides when to write them. `LogEnd` does the writing, at the end of the
last segment, and `SegmentSupply` provides it with new files. The format is defined in
`kactors.storage.segment`, and `kactors.storage.recovery` reads an existing log. All of them use the
`Disk` interface, so the log works on both real and simulated disks.

`Wal.append` adds records in memory, `Wal.sync` makes them durable. The first task that calls `sync`
writes all appended records, of any task, in one call, and syncs once; tasks that call it meanwhile
wait, and the first of them does the same for all of them (*group commit*). Disk operations run one
after the other, and are never cancelled half way.

The records of one `Wal.append` are a *batch*. When a batch does not fit, the segment is closed and
the next one begins. Recovery relies on this order:

1. Everything in the old segment is made durable.
2. The new file gets its name, and that name is made durable.
3. Only then is anything written to it, and a last frame in the old segment announces it.

A write or a sync that fails *breaks* the log for good. The page cache may then show bytes that will
never reach the disk, and a repeated sync would succeed without writing them, so nothing is retried.
After a restart, `Wal.open` writes the part that may not be durable again.
"""

from collections.abc import Awaitable, Callable, Collection, Sequence
from typing import Final, NamedTuple, Self
from weakref import WeakValueDictionary

from kactors.interpreter import classes
from kactors.runtime.disk import Disk
from kactors.runtime.errors import ClosedResourceError, RuntimeInterfaceError
from kactors.runtime.functions import cancel_scope, uninterruptible
from kactors.storage.errors import (
    RecordTooLargeError,
    WalBrokenError,
    WalMissingError,
    ancestors_of,
    join,
)
from kactors.storage.log_end import LogEnd, ObservableLock, SegmentSupply
from kactors.storage.recovery import Recovery, read_log
from kactors.storage.segment import PAYLOAD_BYTES_MAX, TYPE_MAX, Record, SegmentHeader, framed_bytes

#: The default size of a segment, which is also that of etcd.
SEGMENT_BYTES: Final = 64 * 1000 * 1000


class _Batch(NamedTuple):
    """The records that one `append` has taken; they never straddle two segments."""

    records: Sequence[Record]
    framed_bytes: int


class _WriteCounter:
    """Counts the writes of all open `Wal` objects of one directory, to detect a second writer.

    Each `Wal` remembers the count after its own latest write. If the count differs at its next
    write, another one has written in between, and it fails instead of corrupting the log.
    """

    count = 0


#: The counters by the identity of the disk and by directory. A lock on the directory would not do:
#: a component that has failed does not close its log, and must be able to open it after a restart.
_WRITE_COUNTERS: Final[WeakValueDictionary[tuple[int, str], _WriteCounter]] = WeakValueDictionary()


@classes.frozen(kw_only=True)
class WalStatistics:
    """Statistics of a log since it was opened.

    Attributes:
        appended: records taken by `Wal.append`.
        written_bytes: the size of the frames that were handed to the disk.
        syncs: syncs of a segment's records; fewer than calls of `Wal.sync` if those came
            together.
        segments: the number of segments that the log has now.
    """

    appended: int
    written_bytes: int
    syncs: int
    segments: int


class Wal:
    """A write-ahead log; made by `Wal.open`. An async context manager that closes.

    Records are numbered from 1, through all segments. Each segment's header repeats the log's
    metadata, and the latest earlier record of each type that is carried over, so that earlier
    segments can be deleted.
    """

    def __init__(
        self, disk: Disk, directory: str, supply: SegmentSupply, end: LogEnd, segment_bytes: int
    ) -> None:
        self._disk = disk
        self._directory = directory
        self._supply = supply
        self._end = end
        self._segment_bytes = segment_bytes
        self._queue: list[_Batch] = []  # appended, but not yet written
        # The number of the last appended record. Always `end.durable <= end.written <= _last`.
        self._last = end.written
        self._last_at_open = end.written
        # A task can wait until such a lock is released (`wait_over`) without acquiring it.
        self._write_lock = ObservableLock()  # held while `end` writes or syncs
        self._release_lock = ObservableLock()  # held while segments are deleted
        self._failure: BaseException | None = None  # the error that has broken the log
        self._closed = False
        self._writes = _WriteCounter()  # `open` replaces it by the shared one
        self._known_writes = 0

    @classmethod
    async def open(
        cls,
        disk: Disk,
        directory: str,
        *,
        create: bool = False,
        metadata: bytes = b"",
        carried_types: Collection[int] = (),
        segment_bytes: int = SEGMENT_BYTES,
        preallocate: bool = False,
        ahead_bytes: int = 0,
    ) -> tuple[Self, Recovery]:
        """Open the log in ``directory``; return it with its contents.

        Args:
            directory: holds the log and nothing else.
            create: whether to create a missing log. Otherwise a missing log is an error, so that a
                member that has lost its disk does not continue as a new one.
            metadata: the metadata of a new log, such as its owner. An existing log keeps its
                metadata.
            carried_types: record types of which only the latest record counts, such as a member's
                hard state. That record remains when its segment is released. Earlier carried types
                of a log remain carried.
            segment_bytes: begin the next segment rather than exceed this, except for a
                single batch that is larger.
            preallocate: fill segments with zeros before they are used, so that syncs are
                faster; see `keep_prepared`.
            ahead_bytes: the number of zeros by which the last segment is extended at a time. This
                is nearly as fast as ``preallocate``, and needs no preparation.

        Raises:
            WalMissingError: the log does not exist, and ``create`` is False.
            WalCorruptError: something that was synced is missing or damaged.
            OSError: the disk failed.
        """
        if create:
            await disk.make_directory(directory)
        elif not await disk.exists(directory):
            raise _missing_error(directory)
        # After a crash of only the process, names can be visible that are not durable yet.
        for above in (*ancestors_of(directory), directory):
            await disk.sync_directory(above)
        writes = _WRITE_COUNTERS.setdefault((id(disk), directory), _WriteCounter())
        known_writes = writes.count  # before reading, so that a write during recovery is detected
        existing = await read_log(disk, directory)
        if existing is None and not create:
            raise _missing_error(directory)
        filled_bytes = segment_bytes if preallocate else 0
        supply = SegmentSupply(disk, directory, filled_bytes=filled_bytes)
        await supply.clear()  # removes the unfinished files of an earlier run
        if existing is None:
            end = await LogEnd.create(supply, metadata, carried_types, ahead_bytes=ahead_bytes)
            recovery = Recovery(created=True, metadata=metadata)
        else:
            # This also cuts off a last write that a crash has left incomplete ("torn").
            end = await LogEnd.mend(
                disk, directory, supply, existing, carried_types, ahead_bytes=ahead_bytes
            )
            recovery = Recovery(
                records=existing.records,
                first_number=existing.segments[0].first,
                metadata=existing.segments[0].metadata,
                carried=existing.segments[0].carried,
                cut_bytes=existing.torn_bytes,
            )
        wal = cls(disk, directory, supply, end, segment_bytes)
        wal._writes, wal._known_writes = writes, known_writes
        return wal, recovery

    @property
    def last_number(self) -> int:
        """The number of the last record appended; 0 if there has never been one."""
        return self._last

    @property
    def durable_number(self) -> int:
        """The number of the last record that survives a crash."""
        return self._end.durable

    @property
    def segments(self) -> tuple[SegmentHeader, ...]:
        """The headers of the segments, the oldest first."""
        return tuple(self._end.segments)

    def statistics(self) -> WalStatistics:
        """Return the log's counters since it was opened."""
        return WalStatistics(
            appended=self._last - self._last_at_open,
            written_bytes=self._end.written_bytes,
            syncs=self._end.syncs,
            segments=len(self._end.segments),
        )

    def append(self, records: Sequence[Record]) -> int:
        """Queue records in memory; return the number of the last one. Never waits.

        All records of one call are in the same segment. They are not atomic: a crash before `sync`
        returns may keep only the first of them.

        Args:
            records: types from 1 to 252, with their payloads.

        Raises:
            RecordTooLargeError: a payload exceeds the limit; no record was added.
            ValueError: a type is reserved; no record was added.
            WalBrokenError: a write or a sync has failed before.
            ClosedResourceError: the log was closed.
        """
        self._check_usable()
        records = tuple(records)
        size = _framed_bytes(records)
        for record in records:
            # A mutable payload is copied, because the caller may change it before it is written.
            # A record may be a plain tuple, so its payload is taken by position.
            if type(record[1]) is not bytes:
                records = tuple(Record(type_, bytes(payload)) for type_, payload in records)
                break
        self._queue.append(_Batch(records, size))
        self._last += len(records)
        return self._last

    def quick(self, size_bytes: int) -> bool:
        """True if `write_through` may be called now for this size, without waiting.

        The conditions are: the disk confirms at once (`kactors.runtime.disk.File.quick`), no task
        uses it, nothing else waits to be written, and no new segment is needed.
        """
        return (
            not (self._queue or self._write_lock.busy or self._closed or self._failure is not None)
            and self._end.offset + size_bytes <= self._segment_bytes
            and self._end.quick
        )

    def write_through(self, records: Sequence[Record]) -> int:
        """Append and sync records without suspending, only while `quick`; return the last number.

        Raises:
            RecordTooLargeError, ValueError: as `append`; no record was added.
            WalBrokenError: the disk failed.
        """
        _framed_bytes(records)  # called only for its checks
        # The size is not checked again, because the caller's estimate cannot include the frames.
        assert self.quick(0), "ask `quick` first: this would have to wait"
        self._last += len(records)
        try:
            self._count_write()
            self._end.write_through(records)
        except (OSError, RuntimeInterfaceError) as error:
            raise self._mark_broken(error) from error
        except BaseException as error:
            self._failure = error  # a bug: it is unknown what was written
            raise
        return self._last

    async def flush(self) -> None:
        """Write the appended records without syncing: they survive only a crash of the process.

        Raises:
            WalBrokenError: the disk failed, now or before.
            ClosedResourceError: the log was closed.
        """
        self._check_usable()
        number = self._last
        while self._end.written < number:
            if self._write_lock.busy:
                await self._write_lock.wait_over()
            else:
                await self._run_exclusively(self._write)
            self._check_unbroken()

    async def sync(self) -> None:
        """Wait until everything appended so far survives a crash.

        Tasks that call this while a sync is under way share the next one. A cancellation does not
        interrupt the task that writes; it takes effect when that task next waits elsewhere, or at
        the end of the sync if it comes from asyncio.

        Raises:
            WalBrokenError: the disk has failed; records that were not durable may be lost.
            ClosedResourceError: the log was closed.
        """
        self._check_usable()
        number = self._last
        # Group commit: the sync that is under way may cover these records. If it does not, the
        # first task that wakes up syncs for all who have waited.
        while self._end.durable < number:
            if self._write_lock.busy:
                await self._write_lock.wait_over()
            else:
                await self._run_exclusively(self._write_and_sync)
            self._check_unbroken()

    async def cut(self) -> None:
        """Make everything durable and begin a new segment.

        Raises:
            WalBrokenError: the disk failed, now or before.
            ClosedResourceError: the log was closed.
        """
        self._check_usable()

        async def write_and_cut() -> None:
            await self._write_and_sync()
            self._count_write()
            await self._end.begin_segment()

        await self._run_exclusively(write_and_cut)

    async def release(self, number: int) -> None:
        """Delete the segments that hold only records before ``number``, never the last.

        Raises:
            WalBrokenError: the disk failed, now or before.
            ClosedResourceError: the log was closed.
        """
        self._check_usable()

        async def delete() -> None:
            segments = self._end.segments
            # The oldest segment ends just before the first record of the next one.
            while len(segments) > 1 and segments[1].first <= number:
                await self._disk.delete(join(self._directory, segments[0].name))
                # After each file, oldest first: a crash must not leave a gap between segments.
                await self._disk.sync_directory(self._directory)
                del segments[0]

        # With a lock of its own, so that appends need not wait for deletions.
        await self._run_exclusively(delete, self._release_lock)

    async def keep_prepared(self) -> None:
        """Keep a next segment prepared, until cancelled.

        Run it as a child task if segments are preallocated. Otherwise the first batch of each
        segment has to wait until the zeros are written.
        """
        await self._supply.keep_prepared()

    async def close(self) -> None:
        """Sync the log, mark it as cleanly closed, and close it; may be called again.

        After that, recovery can distinguish later damage from a torn write even in the last
        records.

        Raises:
            WalBrokenError: the disk failed now; a log that was broken before just closes.
        """
        self._closed = True
        try:
            if self._failure is not None:
                return
            with uninterruptible(cancel_scope(shield=True)):
                while self._write_lock.busy:
                    await self._write_lock.wait_over()
                self._check_unbroken()
                await self._run_exclusively(self._write_and_sync)
                # Recovery knows that a record was durable from a later frame, so one is added after
                # the last records. If another `Wal` has written since, it would overwrite its data.
                if self._writes.count == self._known_writes:
                    await self._run_exclusively(self._end.mark)
        finally:
            await self._end.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    def _check_usable(self) -> None:
        if self._closed:
            raise ClosedResourceError(f"the log in {self._directory!r} was closed: open it again")
        self._check_unbroken()

    def _check_unbroken(self) -> None:
        if self._failure is not None:
            raise WalBrokenError(
                f"the log in {self._directory!r} has failed before: close it and open it again"
            ) from self._failure

    async def _run_exclusively(
        self, work: Callable[[], Awaitable[None]], lock: ObservableLock | None = None
    ) -> None:
        """Run disk work exclusively and without cancellation; a failure breaks the log."""
        if lock is None:
            lock = self._write_lock
        while lock.busy:
            await lock.wait_over()
            self._check_usable()
        # The batch has records of other tasks, which the cancellation of this one must not lose.
        with uninterruptible(cancel_scope(shield=True)):
            lock.begin()
            try:
                await work()
            except (OSError, RuntimeInterfaceError) as error:
                raise self._mark_broken(error) from error
            except BaseException as error:
                self._failure = error  # a bug, or the host's end: it is unknown what was written
                raise
            finally:
                lock.end()

    def _count_write(self) -> None:
        """Record a write that is about to begin; raise if another `Wal` has written meanwhile."""
        if self._writes.count != self._known_writes:
            raise OSError("another `Wal` has written there, but each needs its own directory")
        self._writes.count = self._known_writes = self._known_writes + 1

    def _mark_broken(self, error: Exception) -> WalBrokenError:
        self._failure = error
        return WalBrokenError(
            f"the log in {self._directory!r} has failed ({error}): what was not durable "
            "may be lost; close it and open it again"
        )

    async def _write(self) -> None:
        """Write the queued records, starting new segments as needed."""
        queue, end = self._queue, self._end
        # Batches that are appended meanwhile do not prolong the loop. Otherwise a steady stream of
        # appends would delay the sync after it forever.
        waiting = len(queue)
        while waiting > 0:
            self._count_write()
            if end.offset + queue[0].framed_bytes > self._segment_bytes and not end.empty:
                await end.begin_segment()
            if waiting == 1:  # the usual case, which needs no list of records
                await end.write(queue.pop(0).records)
                return
            batches = self._take_fitting()
            waiting -= len(batches)
            await end.write([record for batch in batches for record in batch.records])

    def _take_fitting(self) -> list[_Batch]:
        """Remove and return the first batch, and the following ones that fit into the segment."""
        room = self._segment_bytes - self._end.offset
        count = size = 0
        for batch in self._queue:
            size += batch.framed_bytes
            if count > 0 and size > room:
                break
            count += 1
        batches = self._queue[:count]
        del self._queue[:count]
        return batches

    async def _write_and_sync(self) -> None:
        if self._queue:
            await self._write()
        await self._end.sync()


def _framed_bytes(records: Sequence[Record]) -> int:
    """Return the size of records on disk; raises as `Wal.append` if they are invalid."""
    size = 0
    for type_, payload in records:
        if not 1 <= type_ <= TYPE_MAX:
            raise ValueError(f"a record's type is from 1 to {TYPE_MAX}, not {type_}")
        if len(payload) > PAYLOAD_BYTES_MAX:
            raise RecordTooLargeError(
                f"a payload of {len(payload)} bytes does not fit into a record: "
                f"split it into pieces of at most {PAYLOAD_BYTES_MAX}"
            )
        size += framed_bytes(len(payload))
    return size


def _missing_error(directory: str) -> WalMissingError:
    return WalMissingError(
        f"there is no log in {directory!r}: pass create=True if this is its first start"
    )
