"""Real files under one directory, for the live world."""

import errno
import fcntl
import math
import os
import time  # noqa: TID251 - live only: measures the real disk
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Final, Self

from kactors.console.git_ignore import IGNORE_FILE, make_ignored_folder
from kactors.interpreter import classes
from kactors.runtime.errors import ClosedResourceError
from kactors.runtime.functions import uninterruptible
from kactors.runtime.live.backend import current_backend
from kactors.storage.errors import DiskInUseError, DiskPathError, check_directory, check_path
from kactors.system import platforms

LOCK_NAME: Final = ".kactors-lock"
_OWN_NAMES: Final = (LOCK_NAME, IGNORE_FILE)


INLINE_BYTES: Final = 256 * 1024
"""Writes up to this size go to the page cache at once: a thread would cost more than they do.
Syncs of more than this always run in a thread."""


_DATA_SYNC: Final = platforms.WRITE_DATA_SYNC
"""Makes a write return when its data are durable; Linux has it. A third less CPU than two calls."""


class LiveDisk:
    """The files below ``root``; see `kactors.runtime.Disk` for the operations.

    A lock file ensures that only one disk has the directory open. Reads, large writes and most
    syncs run in threads, so that other tasks continue. They cannot be interrupted: a cancelled task
    waits until they have ended.

    Args:
        root: the root directory, which is created if necessary, and then ignores itself in Git.
        inline_sync: whether syncs of little data run on the event loop itself, which saves
            two changes of thread but blocks all other tasks meanwhile. By default that
            depends on the latest sync times of the disk.

    Raises:
        DiskInUseError: another disk, probably another process, has the directory open.
        OSError: the directory cannot be made or the lock file not be opened.
    """

    def __init__(self, root: str | os.PathLike[str], *, inline_sync: bool | None = None) -> None:
        missing = [path for path in (Path(root), *Path(root).parents) if not path.exists()]
        make_ignored_folder(Path(root))
        for path in missing:
            sync_directory(path.parent)
        self._root = Path(root).resolve(strict=True)
        self._lock = _lock(self._root)
        seconds = LOOP_SECONDS if inline_sync is None else math.inf if inline_sync else 0.0
        self._sync_place = SyncExecutor(seconds)
        self._open: dict[LiveFile, None] = {}

    @property
    def root(self) -> Path:
        """The directory, as an absolute path without symbolic links."""
        return self._root

    def close(self) -> None:
        """Close every file and unlock the directory; closing twice does nothing."""
        for file in tuple(self._open):
            file._close_when_idle()
        if self._lock >= 0:
            os.close(self._lock)
            self._lock = -1

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    async def open(self, name: str, *, create: bool = False) -> "LiveFile":
        """Open a file, or create it."""
        path = self._path(check_path(name))
        flags = os.O_RDWR | os.O_CLOEXEC | os.O_NOFOLLOW
        if create:
            flags |= os.O_CREAT | os.O_EXCL
        descriptor = await _in_thread(lambda: os.open(path, flags, 0o600))
        file = LiveFile(self, name, descriptor)
        self._open[file] = None
        return file

    async def list(self, directory: str = "") -> tuple[str, ...]:
        """Return the names in a directory, sorted."""
        path = self._path(check_directory(directory))
        names = await _in_thread(lambda: [entry.name for entry in path.iterdir()])
        return tuple(sorted(name for name in names if directory or name not in _OWN_NAMES))

    async def exists(self, name: str) -> bool:
        """Return whether a file or directory has this name."""
        path = self._path(check_directory(name))
        return await _in_thread(lambda: os.path.lexists(path))

    async def make_directory(self, name: str) -> None:
        """Create a directory and its parents; no error if it exists."""
        path = self._path(check_directory(name))
        await _in_thread(lambda: path.mkdir(parents=True, exist_ok=True))

    async def rename(self, old: str, new: str) -> None:
        """Rename the file ``old`` to ``new`` atomically, replacing an existing file."""
        source, target = self._path(check_path(old)), self._path(check_path(new))

        def rename() -> None:
            if source.is_dir():
                raise OSError(errno.EISDIR, os.strerror(errno.EISDIR), old)
            source.replace(target)

        await _in_thread(rename)

    async def delete(self, name: str) -> None:
        """Remove a file."""
        path = self._path(check_path(name))
        await _in_thread(path.unlink)

    async def sync_directory(self, name: str = "") -> None:
        """Wait until creations, renames and deletions in a directory survive a crash."""
        path = self._path(check_directory(name))
        await _in_thread(lambda: sync_directory(path))

    def _path(self, name: str) -> Path:
        """Return the real path of ``name``, unless symbolic links lead out of the root.

        Raises:
            DiskPathError: the path leads out of the directory, or is one of the disk's own files.
            ClosedResourceError: the disk was closed.
        """
        if self._lock < 0:
            raise ClosedResourceError(f"the disk at {str(self._root)!r} was closed here")
        path = self._root / name
        if name in _OWN_NAMES:
            raise DiskPathError(f"{name!r} is the disk's own: choose another name")
        if name and not path.parent.resolve().is_relative_to(self._root):
            raise DiskPathError(f"{name!r} leads out of {str(self._root)!r} by a symbolic link")
        return path


@classes.define
class _Inode:
    """The size of a file, writes under way included, which all its open handles share."""

    identity: tuple[int, int]
    size: int


class LiveFile:
    """An open file of a `LiveDisk`. See `kactors.runtime.File`."""

    __slots__ = ("_at_work", "_closed", "_descriptor", "_disk", "_inode", "_unsynced_bytes", "name")

    def __init__(self, disk: LiveDisk, name: str, descriptor: int) -> None:
        self.name = name
        self._disk = disk
        self._descriptor = descriptor
        self._at_work = 0  # threads that use the descriptor: it must not be closed under them
        self._closed = False
        status = os.fstat(descriptor)
        new = _Inode((status.st_dev, status.st_ino), status.st_size)
        shared = (file._inode for file in disk._open if file._inode.identity == new.identity)
        self._inode: _Inode = next(shared, new)
        self._unsynced_bytes = 0

    @property
    def size(self) -> int:
        """The file's length in bytes, including unsynced writes."""
        return self._inode.size

    async def append(self, data: bytes) -> int:
        """Write at the end; return the offset at which ``data`` begins."""
        offset = self._inode.size
        await self.write(offset, data)
        return offset

    async def write(self, offset: int, data: bytes) -> None:
        """Write at ``offset``, within the file or at its end."""
        self._check_offset(offset)
        self._inode.size = max(self._inode.size, offset + len(data))
        self._unsynced_bytes += len(data)
        try:
            if len(data) <= INLINE_BYTES:
                _write_all(self._descriptor, data, offset)
            else:
                # A cancellation would leave a hole, as later appends begin behind these bytes.
                with uninterruptible(current_backend().cancel_scope(shield=True)):
                    await self._in_thread(lambda: _write_all(self._descriptor, data, offset))
                await current_backend().checkpoint_if_cancelled()
        except OSError:
            self._inode.size = os.fstat(self._descriptor).st_size
            raise

    async def read(self, offset: int, size: int) -> bytes:
        """Return up to ``size`` bytes from ``offset``; fewer only at the end of the file."""
        return await self._in_thread(lambda: _read_all(self._descriptor, offset, size))

    async def sync(self) -> None:
        """Wait until everything written so far survives a crash."""
        self._check_open()
        descriptor, sync_place = self._descriptor, self._disk._sync_place
        # Reset before the sync, so that writes during it count for the next one.
        unsynced, self._unsynced_bytes = self._unsynced_bytes, 0
        if unsynced <= INLINE_BYTES and sync_place.on_loop():
            sync_place.note(_sync(descriptor))
            # The others have just waited for the disk; a turn for them here would cost a third of
            # what the thread did, and a task that syncs waits for its next message anyway.
            await current_backend().checkpoint_if_cancelled()
            return
        seconds = await self._in_thread(lambda: _sync(descriptor))
        if unsynced <= INLINE_BYTES:  # the time for much data does not predict that of small syncs
            sync_place.note(seconds)

    @property
    def quick(self) -> bool:
        """True if the disk confirms at once at present, and every write was synced."""
        return not self._unsynced_bytes and self._disk._sync_place.at_once()

    def write_through(self, offset: int, data: bytes) -> None:
        """Write and sync on the event loop; where the system can, in one call."""
        self._check_offset(offset)
        self._inode.size = max(self._inode.size, offset + len(data))
        began = time.perf_counter()
        try:
            _write_through(self._descriptor, data, offset)
        except OSError:
            self._inode.size = os.fstat(self._descriptor).st_size
            raise
        self._disk._sync_place.note(time.perf_counter() - began)

    async def truncate(self, size: int) -> None:
        """Cut the file to ``size`` bytes, or extend it with zeros."""
        await self._in_thread(lambda: os.ftruncate(self._descriptor, size))
        self._inode.size = size

    async def close(self) -> None:
        """Close without syncing; closing twice does nothing."""
        self._close_when_idle()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        self._close_when_idle()

    def _close_when_idle(self) -> None:
        self._closed = True
        self._disk._open.pop(self, None)
        if not self._at_work and self._descriptor >= 0:
            descriptor, self._descriptor = self._descriptor, -1
            os.close(descriptor)

    def _check_open(self) -> None:
        if self._closed:
            raise ClosedResourceError(f"{self.name!r} was closed here: open it again")

    def _check_offset(self, offset: int) -> None:
        self._check_open()
        if not 0 <= offset <= self._inode.size:
            raise ValueError(f"{self.name!r} has {self.size} bytes: nothing begins at {offset}")

    async def _in_thread[T](self, function: Callable[[], T]) -> T:
        """Call a blocking function in a thread; the file is not closed meanwhile."""
        self._check_open()
        self._at_work += 1
        try:
            return await _in_thread(function)
        finally:
            self._at_work -= 1
            if self._closed:
                self._close_when_idle()


async def _in_thread[T](function: Callable[[], T]) -> T:
    return await current_backend().run_in_thread(function)


def _lock(root: Path) -> int:
    """Lock the directory and record the holder; return the lock's descriptor."""
    descriptor = os.open(root / LOCK_NAME, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        holder = os.pread(descriptor, 32, 0).decode(errors="replace") or "unknown"
        os.close(descriptor)
        raise DiskInUseError(
            f"{str(root)!r} is open in process {holder}: stop that one, or use another directory"
        ) from None
    with suppress(OSError):  # a full disk must open, too; only the message above needs the holder
        os.ftruncate(descriptor, 0)
        os.pwrite(descriptor, str(os.getpid()).encode(), 0)
    return descriptor


def sync_directory(path: Path) -> None:
    """Make the names in a directory durable."""
    descriptor = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        platforms.sync_file(descriptor)
    finally:
        os.close(descriptor)


def _sync(descriptor: int) -> float:
    """Wait until all writes are durable; return the duration in seconds."""
    began = time.perf_counter()
    platforms.sync_data(descriptor)
    return time.perf_counter() - began


def _write_all(descriptor: int, data: bytes, offset: int) -> None:
    """Write all bytes, repeating partial writes."""
    written = os.pwrite(descriptor, data, offset)
    while written < len(data):
        written += os.pwrite(descriptor, memoryview(data)[written:], offset + written)


def _write_through(descriptor: int, data: bytes, offset: int) -> None:
    """Write everything and wait until it is durable; in one call if the system can."""
    if _DATA_SYNC:
        try:
            if os.pwritev(descriptor, (data,), offset, _DATA_SYNC) == len(data):
                return
        except OSError as error:
            if error.errno != errno.EOPNOTSUPP:  # not every file system has it
                raise
    _write_all(descriptor, data, offset)
    platforms.sync_data(descriptor)


def _read_all(descriptor: int, offset: int, size: int) -> bytes:
    """Read up to the end of the file, repeating partial reads."""
    size = min(size, os.fstat(descriptor).st_size)  # `pread` allocates all that it is asked for
    pieces = [os.pread(descriptor, size, offset)]
    left = size - len(pieces[0])
    while left and pieces[-1]:
        pieces.append(os.pread(descriptor, left, offset + size - left))
        left -= len(pieces[-1])
    return b"".join(pieces)


LOOP_SECONDS: Final = 0.01
"""Syncs run on the loop while they take no longer than this on average: a tenth of the time
between two heartbeats of a leader. That is far more than a fast disk needs, since a machine
that is busy makes every disk look slow, and changes of thread take longer there, too."""


AT_ONCE_SECONDS: Final = 0.001
"""While syncs take no longer than this on average, it pays to save a change of tasks, too; if they
take longer, it pays more to share the next one."""


_STALL: Final = 5.0
_WATCHED: Final = 64
_WEIGHT: Final = 1 / 16


class SyncExecutor:
    """Decides where the syncs of one disk run, event loop or thread, by their duration.

    Syncs run on the event loop only after the disk has proved to be fast. A single sync that takes
    five times the allowed average moves the next 64 to a thread, and then the disk has to prove it
    again. So a disk that stalls repeatedly blocks the event loop at most once in 65 syncs.

    A sync in a thread takes two changes of thread, which cost more than the sync itself on a disk
    that confirms within a fraction of a millisecond. On the loop it costs nothing besides, but
    everything else waits meanwhile, and no system call can be given a bound. So the disk's recent
    past decides.

    Args:
        loop_seconds: the longest average duration of syncs on the loop; 0 for no syncs there,
            ``math.inf`` for all.
    """

    __slots__ = ("_loop_seconds", "_mean", "_watched")

    def __init__(self, loop_seconds: float) -> None:
        self._loop_seconds = loop_seconds
        self._mean = 0.0
        self._watched = 0 if loop_seconds == math.inf else _WATCHED

    def on_loop(self) -> bool:
        """Return whether the next sync should run on the event loop."""
        return self._watched == 0 and self._mean <= self._loop_seconds

    def at_once(self) -> bool:
        """Return whether syncs are short enough to run on the loop unnoticed."""
        return self._mean <= AT_ONCE_SECONDS and self.on_loop()

    def note(self, seconds: float) -> None:
        """Record how long a sync has taken, wherever it ran."""
        self._mean += (seconds - self._mean) * _WEIGHT
        if seconds > _STALL * self._loop_seconds:
            self._watched = _WATCHED
        elif self._watched:
            self._watched -= 1
