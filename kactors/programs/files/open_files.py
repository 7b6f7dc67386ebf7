"""The open files and the working directory of a simulated process."""

from __future__ import annotations

import os
import socket
import stat
import sys
import tempfile
from _thread import _local
from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager, suppress
from io import FileIO
from pathlib import Path
from typing import Any, Final
from weakref import WeakSet

from kactors.programs.current import current
from kactors.system import platforms
lazy from kactors.programs.files.host_files import HostFiles
lazy from kactors.programs.placement import Attempt


class _Ending(_local):
    """The files of the process that is being killed, whose cleanup runs outside of its threads."""

    files: OpenFiles | None = None


ending: Final = _Ending()


@contextmanager
def on_machine() -> Iterator[None]:
    """Let the standard library work on the real machine, also in a thread of a program."""
    before = current.thread, ending.files
    current.thread = ending.files = None
    try:
        yield
    finally:
        current.thread, ending.files = before


def temporary_folder() -> str:
    """Return `tempfile.gettempdir`, which itself calls functions that a test may have mocked."""
    return os.fsdecode(tempfile._gettempdir())  # type: ignore[attr-defined]  # not in the stubs


def read_bytes(path: str | os.PathLike[str]) -> bytes:
    """Return the content of a file without `open` and `pathlib`, which a test may have mocked."""
    with FileIO(path) as file:
        return file.readall()


def write_bytes(path: str, data: bytes | bytearray) -> None:
    """Replace the content of a file, as `read_bytes` reads it."""
    with FileIO(path, "w") as file:
        rest = memoryview(data)
        while rest:
            rest = rest[file.write(rest) :]


def open_descriptors() -> dict[int, os.stat_result]:
    """Return the descriptors of the real process, each with the status of its file."""
    statuses = {}
    for number in map(int, os.listdir("/dev/fd")):
        with suppress(OSError):  # that of the listing itself is closed by now
            statuses[number] = os.fstat(number)
    return statuses


@on_machine()
def create_socket_file(path: str) -> None:
    """Create the file of a Unix socket, at which nothing listens."""
    if platforms.IS_LINUX:
        os.mknod(path, stat.S_IFSOCK | 0o777)
    else:  # there, `mknod` is only for root
        with platforms.unix_address(Path(path)) as address, socket.socket(socket.AF_UNIX) as sock:
            sock.bind(address)


class OpenFiles:
    """The open files of a process.

    Attributes:
        host: the files of its host; None for actors, which use those of the machine.
        attempt: learns which of these it uses; None for actors.
        directory: the working directory, unless it is that of the test.
        first_directory: the one with which it has begun, likewise.
        descriptors: the paths and statuses of what it has opened with `os.open`.
        databases: its connections to SQLite.
        databases_opened: the number of those that it has ever made.
        has_locked: whether it has ever called `fcntl.flock`.
        changed_shared: the latest path that it has changed in a folder of `HostFiles.shared`.
        lost: True once the process has ended.
        mounts: the files that only this process finds at other paths, by those; all are resolved.
    """

    def __init__(self) -> None:
        self.host: HostFiles | None = None
        self.attempt: Attempt | None = None
        self.directory = self.first_directory = ""
        self.descriptors: dict[int, tuple[str, os.stat_result]] = {}
        self.databases: WeakSet[Any] = WeakSet()
        self.databases_opened = 0
        self.changed_shared = ""
        self.has_locked = self.lost = False
        self.mounts: Mapping[str, str] = {}
        self._files: WeakSet[Any] = WeakSet()

    def opened(self, file: Any) -> Any:
        """Register a file object, and return it."""
        self._files.add(file)
        return file

    def wrapped(self, raw: Any, file: Any) -> None:
        """Let a file object take the place of its raw file, if that is registered."""
        if raw in self._files:
            self._files.remove(raw)
            self._files.add(file)

    def flush(self, but: Collection[object]) -> None:
        """Flush the file objects, as Python does at exit, except for those that stay alive."""
        for file in self._open_by_descriptor():
            if not any(file is other for other in but):
                with suppress(OSError, ValueError):
                    file.flush()

    @contextmanager
    def ending(self) -> Iterator[None]:
        """Keep the finalizers of the killed process away from the machine's files."""
        before, ending.files = ending.files, self
        try:
            yield
        finally:
            ending.files = before

    @on_machine()
    def lose(self) -> None:
        """Close all files without flushing them, and release their locks."""
        self.lost = True
        for database in tuple(self.databases):
            with suppress(database.Error):
                # This rolls back, as the next process would; the method of a subclass may commit.
                sys.modules["sqlite3"].Connection.close(database)
        files = self._open_by_descriptor()
        if files:
            nowhere = os.open(os.devnull, os.O_RDWR)
            for file in files:
                # The RuntimeError is that of a buffer whose thread has died within a write.
                with suppress(OSError, ValueError, RuntimeError):
                    os.dup2(nowhere, file.fileno(), inheritable=False)
                    # The method of a subclass would run on the machine's files.
                    FileIO.close(file) if isinstance(file, FileIO) else file.close()
            os.close(nowhere)
        self._files.clear()
        while self.descriptors:
            number, (_, about) = self.descriptors.popitem()
            with suppress(OSError):
                if os.path.samestat(about, os.fstat(number)):  # or code in C has closed it
                    os.close(number)

    def forkable(self) -> Iterator[int]:
        """Yield the descriptors of which a fork of the simulator gets an exact copy of its own."""
        if self.host is not None and not self.has_locked:
            for number in (*self.descriptors, *(f.fileno() for f in self._open_by_descriptor())):
                with suppress(OSError):  # code in C has closed it
                    if self.host.content_of(os.fstat(number)) is not None:
                        yield number

    def _open_by_descriptor(self) -> list[Any]:
        numbered = []
        for file in self._files:
            with suppress(OSError, ValueError):  # it is closed or detached
                numbered.append((file.fileno(), file))
        return [file for _, file in sorted(numbered, key=lambda pair: pair[0])]
