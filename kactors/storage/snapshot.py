"""Snapshot files: written aside, synced, put in place by a rename, checked when read."""

import re
from collections.abc import Callable
from contextlib import suppress
from typing import Final, Self

from kactors.runtime.disk import Disk, File
from kactors.runtime.errors import ClosedResourceError
from kactors.storage.errors import (
    SnapshotBusyError,
    SnapshotCorruptError,
    SnapshotMissingError,
    ancestors_of,
    join,
    parent_of,
)
from kactors.storage.snapshot_reader import (
    BLOCK_BYTES,
    CRC_BYTES,
    Snapshot,
    SnapshotHeader,
    SnapshotReader,
    add_to_digest,
    decode_block,
    read_header,
)


class SnapshotWriter:
    """A snapshot being written; created by `SnapshotStore`. An async context manager.

    Without `commit`, the data is kept for `SnapshotStore.resume`.

    Args:
        temporary: the path it has until it is whole.
        final: the path it gets.
        header: the header of the file.
        file: the file, which only contains the header.
        done: called once, when the writing is over.
        attempts: the store's latest attempt at each index, until it is durable or deleted.
    """

    def __init__(
        self,
        disk: Disk,
        temporary: str,
        final: str,
        *,
        header: SnapshotHeader,
        file: File,
        done: Callable[[], None],
        attempts: dict[int, SnapshotHeader],
    ) -> None:
        self._disk = disk
        self._temporary = temporary
        self._final = final
        self._header = header
        self._file = file
        self._done = done
        self._attempts = attempts
        self._blocks = 0
        self._digest = 0
        self._rest = b""
        self._closed = False

    @property
    def size(self) -> int:
        """The number of bytes of data so far, from which a transfer continues."""
        return self._blocks * self._header.block_bytes + len(self._rest)

    async def write(self, data: bytes) -> None:
        """Add data, in pieces of any size.

        Raises:
            OSError: the disk failed. The file is discarded, so that it does not fill the disk.
            ClosedResourceError: the writer was closed, or an earlier write did not finish.
        """
        self._check_open()
        data = self._rest + data
        size = self._header.block_bytes
        whole = len(data) // size * size
        self._rest = data[whole:]
        try:
            await self._add([data[begin : begin + size] for begin in range(0, whole, size)])
        except OSError:
            await self.abort()
            raise
        except BaseException:
            await self.close()  # the blocks are counted, but may not be in the file
            raise

    async def commit(self) -> Snapshot:
        """Sync the snapshot, rename it to its final name, and sync the directory.

        Raises:
            OSError: the disk failed. The file is discarded, because its content is unknown after a
                failed sync.
            ClosedResourceError: the writer was closed.
        """
        self._check_open()
        size = self.size
        rest, self._rest = self._rest, b""
        try:
            if rest:
                await self._add([rest])
            await self._file.append(self._header.encode_trailer(size, self._digest))
            await self._file.sync()
            await self._disk.rename(self._temporary, self._final)
        except OSError:
            await self.abort()
            raise
        finally:
            await self.close()
        await self._disk.sync_directory(parent_of(self._final))
        self._forget_attempt()
        return Snapshot(
            index=self._header.index,
            metadata=self._header.metadata,
            size=size,
            file=self._final,
        )

    async def abort(self) -> None:
        """Delete the unfinished file; may be called again.

        Raises:
            OSError: the disk failed; a later start of the transfer replaces the file.
        """
        await self.close()
        if self._attempts.get(self._header.index) is self._header:
            with suppress(FileNotFoundError):
                await self._disk.delete(self._temporary)
                self._forget_attempt()

    async def close(self) -> None:
        """Close the file, keeping its data for `SnapshotStore.resume`; may be called again."""
        if not self._closed:
            self._closed = True
            self._done()
            await self._file.close()

    async def take_over(self, old: File) -> None:
        """Copy the valid blocks of an interrupted attempt.

        They are copied because the earlier attempt may have ended with a failed sync, after which
        the cache contains blocks that no further sync would write.

        Raises:
            OSError: the disk failed.
        """
        header = self._header
        stride = CRC_BYTES + header.block_bytes
        while True:
            raw = await old.read(header.block_offset(self._blocks), stride)
            try:
                data = decode_block(old.name, header, self._blocks, raw, header.block_bytes)
            except SnapshotCorruptError:
                return  # from here on it was not written, or not completely
            await self._add([data])

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def _add(self, blocks: list[bytes]) -> None:
        """Write blocks, in one call."""
        pieces: list[bytes] = []
        for data in blocks:
            pieces.append(self._header.encode_block(self._blocks, data))
            self._digest = add_to_digest(
                self._digest, int.from_bytes(pieces[-1][:CRC_BYTES], "little")
            )
            self._blocks += 1
        if pieces:
            await self._file.append(b"".join(pieces))

    def _forget_attempt(self) -> None:
        if self._attempts.get(self._header.index) is self._header:
            del self._attempts[self._header.index]

    def _check_open(self) -> None:
        if self._closed:
            raise ClosedResourceError(f"the writer of {self._final!r} was closed: make another")


WHOLE: Final = ".snap"
PARTIAL: Final = ".part"
RESUMED: Final = ".rest"
CORRUPT: Final = ".corrupt"


_SUFFIXES: Final = (WHOLE, PARTIAL, RESUMED, CORRUPT)


class SnapshotStore:
    """The snapshots in one directory, identified by their index.

    Created by `SnapshotStore.open`. A file with the suffix ``.snap`` is complete, unless the disk
    has damaged it since; ``.part`` is incomplete; ``.corrupt`` was complete once.
    """

    def __init__(self, disk: Disk, directory: str, *, keep: int, block_bytes: int) -> None:
        self._disk = disk
        self._directory = directory
        self._keep = keep
        self._block_bytes = block_bytes
        self._writing: dict[int, None] = {}
        self._attempts: dict[int, SnapshotHeader] = {}

    @classmethod
    async def open(
        cls, disk: Disk, directory: str, *, keep: int = 2, block_bytes: int = BLOCK_BYTES
    ) -> Self:
        """Open the store in ``directory``, which is made if it is not there.

        Args:
            directory: the directory, which only contains snapshots.
            keep: the number of snapshots that `purge` keeps, at least 1.
            block_bytes: the size of blocks in new snapshots, which are read and checked as a whole.

        Raises:
            ValueError: ``keep`` or ``block_bytes`` is not positive.
            OSError: the disk failed.
        """
        if keep < 1 or block_bytes < 1:
            raise ValueError(f"keep is {keep}, block_bytes is {block_bytes}: give at least 1")
        await disk.make_directory(directory)
        # After a crash of the process alone, names can be visible that are not durable yet.
        for above in (*ancestors_of(directory), directory):
            await disk.sync_directory(above)
        return cls(disk, directory, keep=keep, block_bytes=block_bytes)

    async def create(self, index: int, metadata: bytes = b"") -> SnapshotWriter:
        """Start writing a snapshot; discard an interrupted attempt at the same one.

        Raises:
            SnapshotBusyError: the snapshot is being written.
            ValueError: the metadata is too large for a header.
            OSError: the disk failed.
        """
        return await self._open_writer(index, metadata, resume=False)

    async def resume(self, index: int, metadata: bytes = b"") -> SnapshotWriter:
        """Continue an interrupted attempt from the end of its last complete block.

        `SnapshotWriter.size` is the offset at which to continue; it is 0 if there was no earlier
        attempt with the same metadata.

        Raises:
            SnapshotBusyError: the snapshot is being written.
            ValueError: the metadata is too large for a header.
            OSError: the disk failed.
        """
        return await self._open_writer(index, metadata, resume=True)

    async def save(self, index: int, data: bytes, metadata: bytes = b"") -> Snapshot:
        """Write a whole snapshot. Raises: as `create` and `SnapshotWriter.commit`."""
        async with await self.create(index, metadata) as writer:
            await writer.write(data)
            return await writer.commit()

    async def indices(self) -> tuple[int, ...]:
        """Return the indices of the committed snapshots, ascending, without reading them.

        Raises:
            OSError: the disk failed.
        """
        return tuple(index for index, suffix in await self._files() if suffix == WHOLE)

    async def newest(self) -> tuple[Snapshot | None, tuple[SnapshotCorruptError, ...]]:
        """Return the newest valid snapshot, and the errors of newer ones.

        Every byte is checked. Corrupt snapshots are renamed, with the suffix ``.corrupt``. A caller
        that uses an older snapshot must ensure that the log still begins early enough.

        Raises:
            OSError: the disk failed.
        """
        damaged: list[SnapshotCorruptError] = []
        latest: Snapshot | None = None
        for index in reversed(await self.indices()):
            try:
                async with await self.open_snapshot(index) as reader:
                    await reader.verify()
                    latest = reader.snapshot
                    break
            except SnapshotCorruptError as error:
                damaged.append(error)
                await self._disk.rename(self._path_of(index, WHOLE), self._path_of(index, CORRUPT))
        if damaged:
            await self._disk.sync_directory(self._directory)
        return latest, tuple(damaged)

    async def open_snapshot(self, index: int) -> SnapshotReader:
        """Open a snapshot to read it in pieces, each checked as it is read.

        Raises:
            SnapshotMissingError: no snapshot has this index.
            SnapshotCorruptError: its header or its trailer is damaged, or is another's.
            OSError: the disk failed.
        """
        path = self._path_of(index, WHOLE)
        try:
            reader = await SnapshotReader.open(self._disk, path)
        except FileNotFoundError:
            raise SnapshotMissingError(
                f"there is no snapshot {index} in {self._directory!r}: see indices()"
            ) from None
        if reader.snapshot.index != index:
            await reader.close()
            raise SnapshotCorruptError(
                path, 16, expected=f"index {index}", found=f"index {reader.snapshot.index}"
            )
        return reader

    async def purge(self) -> tuple[int, ...]:
        """Delete all but the newest snapshots, and leftovers from before them.

        Returns:
            The indices of the snapshots that were deleted, ascending.

        Raises:
            OSError: the disk failed; the next purge deletes the remaining files.
        """
        files = await self._files()
        retained = [index for index, suffix in files if suffix == WHOLE][-self._keep :]
        if not retained:
            return ()
        if self._attempts.keys() & retained:  # a commit has not synced its new name
            await self._disk.sync_directory(self._directory)
        deleted: list[int] = []
        for index, suffix in files:
            obsolete = index < retained[0] or (
                suffix in {PARTIAL, RESUMED} and index <= retained[-1]
            )
            if obsolete and index not in self._writing:
                self._attempts.pop(index, None)
                await self._disk.delete(self._path_of(index, suffix))
                if suffix == WHOLE:
                    deleted.append(index)
        await self._disk.sync_directory(self._directory)
        return tuple(deleted)

    async def _open_writer(self, index: int, metadata: bytes, *, resume: bool) -> SnapshotWriter:
        header = SnapshotHeader(index=index, metadata=metadata, block_bytes=self._block_bytes)
        if index in self._writing:
            raise SnapshotBusyError(f"snapshot {index} is being written: wait for its writer")
        self._writing[index] = None
        self._attempts[index] = header
        try:
            return await self._make_writer(header, resume=resume)
        except BaseException:
            del self._writing[index]
            raise

    async def _make_writer(self, header: SnapshotHeader, *, resume: bool) -> SnapshotWriter:
        """Create a writer on a new file, with the valid part of an older attempt."""
        disk, index = self._disk, header.index
        partial, resumed = self._path_of(index, PARTIAL), self._path_of(index, RESUMED)
        if await disk.exists(partial):
            # If there are both, the older attempt is the one that had come further.
            if resume and not await disk.exists(resumed):
                await disk.rename(partial, resumed)
            else:
                await disk.delete(partial)
        file = await disk.open(partial, create=True)
        writer = SnapshotWriter(
            disk,
            partial,
            self._path_of(index, WHOLE),
            header=header,
            file=file,
            done=lambda: self._writing.pop(index, None),
            attempts=self._attempts,
        )
        try:
            await file.write(0, header.encode())
            if await disk.exists(resumed):
                if resume:
                    await self._take_over(writer, header, resumed)
                await disk.delete(resumed)
        except BaseException:
            await file.close()
            raise
        return writer

    async def _take_over(self, writer: SnapshotWriter, header: SnapshotHeader, path: str) -> None:
        """Copy the blocks of the same snapshot from an interrupted attempt."""
        async with await self._disk.open(path) as old:
            try:
                if await read_header(old) != header:
                    return
            except SnapshotCorruptError:
                return  # the attempt had not even come that far
            await writer.take_over(old)

    async def _files(self) -> list[tuple[int, str]]:
        """Return ``(index, suffix)`` of every snapshot file, ascending."""
        files: list[tuple[int, str]] = []
        for name in await self._disk.list(self._directory):
            stem, dot, suffix = name.rpartition(".")
            if dot + suffix in _SUFFIXES and re.fullmatch(r"[0-9a-f]{16}", stem):
                files.append((int(stem, 16), dot + suffix))
        return sorted(files)

    def _path_of(self, index: int, suffix: str) -> str:
        return join(self._directory, f"{index:016x}{suffix}")
