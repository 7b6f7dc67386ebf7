"""The interface of a disk: files that grow, are synced, renamed and deleted.

What was written but not synced may be lost, wholly or in part, in a crash. A file's
name is durable when its directory was synced after the file was created, renamed or
deleted. Both rules are POSIX's, and the simulated disk enforces them.
"""

from types import TracebackType
from typing import Any, Final, Protocol, Self

from kactors.runtime.errors import RuntimeInterfaceError

SECTOR_BYTES: Final = 512


class File(Protocol):
    """An open file; an async context manager that closes it.

    Every method may raise `OSError` with ``EIO`` or ``ENOSPC``, `ClosedResourceError` after
    `close`, and `BrokenResourceError` after a crash of the host. A write that fails may have
    written a part. After a `sync` that failed, it is unknown what is durable, and another one
    that succeeds does not change that: reads may return bytes that will never become durable.
    """

    @property
    def name(self) -> str:
        """The path on the disk, with parts separated by ``/``."""
        ...

    @property
    def size(self) -> int:
        """The length in bytes, including writes that are not synced yet."""
        ...

    async def append(self, data: bytes) -> int:
        """Write ``data`` at the end; return the offset at which it begins."""
        ...

    async def write(self, offset: int, data: bytes) -> None:
        """Write ``data`` at ``offset``, which must not be beyond the end (`ValueError`)."""
        ...

    async def read(self, offset: int, size: int) -> bytes:
        """Return up to ``size`` bytes from ``offset``; fewer only at the end of the file."""
        ...

    async def sync(self) -> None:
        """Wait until everything written so far survives a crash (``fdatasync``)."""
        ...

    @property
    def quick(self) -> bool:
        """True if `write_through` may be called: the disk syncs at once, and no sync is pending."""
        ...

    def write_through(self, offset: int, data: bytes) -> None:
        """Write and sync without waiting; allowed only while `quick` is true."""
        ...

    async def truncate(self, size: int) -> None:
        """Cut the file to ``size`` bytes, or extend it with zeros."""
        ...

    async def close(self) -> None:
        """Close without syncing."""
        ...

    async def __aenter__(self) -> Self: ...

    async def __aexit__(
        self,
        exc_type: type[BaseException] | None,
        exc: BaseException | None,
        traceback: TracebackType | None,
    ) -> None: ...


class Disk(Protocol):
    """The files of a host. Paths are relative, with ``/`` as the separator.

    Every method may raise `OSError` with ``EIO``, ``ENOSPC``, ``ENOENT``, ``EEXIST``,
    ``ENOTDIR`` or ``EISDIR``, and a `ValueError` for a path outside of the disk.
    """

    async def open(self, name: str, *, create: bool = False) -> File:
        """Open a file, or create it if ``create`` is true (``EEXIST`` if it exists)."""
        ...

    async def list(self, directory: str = "") -> tuple[str, ...]:
        """Return the names in a directory, sorted."""
        ...

    async def exists(self, name: str) -> bool:
        """Return whether a file or directory exists."""
        ...

    async def make_directory(self, name: str) -> None:
        """Create a directory and its parents; no error if it exists."""
        ...

    async def rename(self, old: str, new: str) -> None:
        """Rename ``old`` to ``new`` atomically, replacing an existing file."""
        ...

    async def delete(self, name: str) -> None:
        """Delete a file."""
        ...

    async def sync_directory(self, name: str = "") -> None:
        """Wait until creations, renames and deletions in a directory survive a crash."""
        ...


class NoDisk:
    """A replacement for the disk of a host without one; every operation raises an error."""

    def __getattr__(self, name: str) -> Any:
        raise RuntimeInterfaceError(
            f"the host has no disk for {name!r}: give it one with add_host(disk=...); in real "
            "time, that is a kactors.replication.LiveDisk"
        )
