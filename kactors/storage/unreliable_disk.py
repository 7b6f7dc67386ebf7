"""A wrapper around any disk that fails on command, so that one fault plan serves both worlds.

It simulates the failures that a driver reports: operations fail, take longer, hang, or find no
space. Damage to stored data, such as torn and lost writes, requires the simulated disk.
"""

import errno
import os
from collections import Counter
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from typing import Self

from kactors.runtime import current_time, sleep
from kactors.runtime.disk import Disk, File
from kactors.runtime.random import Random
from kactors.storage.disk_faults import MILLION, DiskFaults


class UnreliableDisk:
    """A disk wrapper that injects faults; see `kactors.runtime.Disk` for the operations.

    Args:
        inner: the disk with the files.
        used_bytes: returns the size of all files together.
        chance: decides which operations fail.

    Attributes:
        faults: the faults from now on; those that concern what is beneath have no effect.
        felt: the number of operations that met each fault, by the names that `DiskFaults` has for
            them.
    """

    def __init__(self, inner: Disk, used_bytes: Callable[[], int], chance: Random) -> None:
        self.faults = DiskFaults()
        self.felt: Counter[str] = Counter()
        self._inner = inner
        self._used_bytes = used_bytes
        self._chance = chance

    @property
    def used_bytes(self) -> int:
        """The size of all files together."""
        return self._used_bytes()

    def wipe(self) -> None:
        """Raise an error, because the disk of a running host cannot be erased."""
        raise NotImplementedError("empty the directory when the host is down")

    @property
    def healthy(self) -> bool:
        """True if no fault is active."""
        faults = self.faults
        return faults.spares_writes and faults.slowdown == 1 and not faults.sync_error_per_million

    @asynccontextmanager
    async def operation(self, kind: str, name: str, growth: int = 0) -> AsyncIterator[None]:
        """Apply the present faults to an operation.

        Args:
            kind: ``read``, ``write`` or ``sync``.
            name: the name of the file.
            growth: bytes that it needs; 0 if it needs none.

        Raises:
            OSError: with ``EIO`` or ``ENOSPC``.
        """
        faults = self.faults
        if faults.stalled:
            self.felt["stalled"] += 1
            await faults.wait_resumed()
        rate: int = getattr(faults, f"{kind}_error_per_million")
        if rate and (rate == MILLION or self._chance.chance(rate / MILLION)):
            self.felt[f"{kind}_error"] += 1
            raise OSError(errno.EIO, os.strerror(errno.EIO), name)
        room = faults.capacity_bytes
        if growth > 0 and room is not None and self._used_bytes() + growth > room:
            self.felt["full"] += 1
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC), name)
        began = current_time()
        yield
        if faults.slowdown > 1:
            self.felt["slow"] += 1
            await sleep((current_time() - began) * (faults.slowdown - 1))

    async def open(self, name: str, *, create: bool = False) -> "UnreliableFile":
        """Open a file, or create it."""
        async with self.operation("write" if create else "read", name, growth=int(create)):
            return UnreliableFile(self, await self._inner.open(name, create=create))

    async def list(self, directory: str = "") -> tuple[str, ...]:
        """Return the names in a directory, sorted."""
        async with self.operation("read", directory):
            return await self._inner.list(directory)

    async def exists(self, name: str) -> bool:
        """Return whether a file or directory has this name."""
        async with self.operation("read", name):
            return await self._inner.exists(name)

    async def make_directory(self, name: str) -> None:
        """Create a directory and its parents; no error if it exists."""
        is_new = not await self._inner.exists(name)
        async with self.operation("write", name, growth=int(is_new)):
            await self._inner.make_directory(name)

    async def rename(self, old: str, new: str) -> None:
        """Rename the file ``old`` to ``new`` atomically, replacing an existing file."""
        async with self.operation("write", old):
            await self._inner.rename(old, new)

    async def delete(self, name: str) -> None:
        """Remove a file."""
        async with self.operation("write", name):
            await self._inner.delete(name)

    async def sync_directory(self, name: str = "") -> None:
        """Wait until creations, renames and deletions in a directory survive a crash."""
        async with self.operation("sync", name):
            await self._inner.sync_directory(name)


class UnreliableFile:
    """An open file of an `UnreliableDisk`. See `kactors.runtime.File`."""

    __slots__ = ("_disk", "_inner")

    def __init__(self, disk: UnreliableDisk, inner: File) -> None:
        self._disk = disk
        self._inner = inner

    @property
    def name(self) -> str:
        """The file's path on the disk."""
        return self._inner.name

    @property
    def size(self) -> int:
        """The file's length in bytes, including unsynced writes."""
        return self._inner.size

    async def append(self, data: bytes) -> int:
        """Write at the end; return the offset at which ``data`` begins."""
        if self._disk.healthy:
            return await self._inner.append(data)
        async with self._disk.operation("write", self.name, growth=len(data)):
            return await self._inner.append(data)

    async def write(self, offset: int, data: bytes) -> None:
        """Write at ``offset``, within the file or at its end."""
        if self._disk.healthy:
            await self._inner.write(offset, data)
            return
        growth = offset + len(data) - self.size
        async with self._disk.operation("write", self.name, growth=growth):
            await self._inner.write(offset, data)

    async def read(self, offset: int, size: int) -> bytes:
        """Return up to ``size`` bytes from ``offset``; fewer only at the end of the file."""
        async with self._disk.operation("read", self.name):
            return await self._inner.read(offset, size)

    async def sync(self) -> None:
        """Wait until everything written so far survives a crash."""
        if self._disk.healthy:
            await self._inner.sync()
            return
        async with self._disk.operation("sync", self.name):
            await self._inner.sync()

    @property
    def quick(self) -> bool:
        """True if `write_through` may be called now."""
        return self._disk.healthy and self._inner.quick

    def write_through(self, offset: int, data: bytes) -> None:
        """Write and sync without suspending; only while `quick`."""
        self._inner.write_through(offset, data)

    async def truncate(self, size: int) -> None:
        """Cut the file to ``size`` bytes, or extend it with zeros."""
        async with self._disk.operation("write", self.name, growth=size - self.size):
            await self._inner.truncate(size)

    async def close(self) -> None:
        """Close without syncing."""
        await self._inner.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self._inner.close()
