"""Joins the files of a host's executables with those of `host.files` and of the interpreter.

Once a host has executables, their folder is its file system. What the test or Python programs have
written is carried into it, and `HostFiles` asks here before it answers. Paths are those of the
interpreter, in which the test's folder is not yet `HOME`.
"""

from __future__ import annotations

import errno
import os
import re
import shutil
import stat
from collections.abc import Iterable, Iterator
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any, Final

from kactors.programs.files.handover import Change
from kactors.programs.files.host_files import HostFiles
from kactors.programs.files.open_files import on_machine
from kactors.programs.native.disk_copy import DiskCopy
from kactors.programs.native.journal import Journal
from kactors.programs.native.keeper import keeper
from kactors.programs.native.machine_disk import HOME, OWN_SETTINGS, MachineDisk
lazy from kactors.programs.native.disk import HostFolder

_PATH: Final = re.compile(r"/[^\s,:;'\"=?]+")


class ExecutableFiles:
    """The files of a host's executables, as `HostFiles.executables`.

    Attributes:
        is_kept: whether they can be read after the world has ended, which costs a copy.
    """

    def __init__(self, host: Any, files: HostFiles) -> None:
        self._host = host
        self._files = files
        self._disk = MachineDisk.of(host)
        self.is_kept = False
        self._last: DiskCopy | None = None
        self._indexed: tuple[DiskCopy | None, dict[str, Any]] = None, {}
        self._has_ended = self._is_lost = False
        host.on_close.insert(1, self._close)  # after the programs' end, before the files' deletion

    @staticmethod
    def of(host: Any) -> ExecutableFiles:
        """Return those of a host; from the first call on, they are its file system."""
        files = HostFiles.of(host)
        if not isinstance(own := files.executables, ExecutableFiles):
            own = files.executables = ExecutableFiles(host, files)
            for attempt in tuple(files.attempts):
                attempt.meet_executables()
        return own

    @property
    def _folder(self) -> HostFolder | None:
        """The folder, unless no executable has run on this disk yet, or the world has ended."""
        return None if self._has_ended else self._disk.folder_after(self._host.disk.wipes)

    def _close(self) -> None:
        folder, self._has_ended = self._folder, True
        if folder is not None and not folder.copied and (self.is_kept or self._files.root):
            self._last = DiskCopy.of(folder.path, "")
        elif folder is not None:
            self._is_lost = True

    # -- reading -------------------------------------------------------------------------

    @on_machine()
    def content(self, path: str) -> bytes | list[str] | None:
        """Return the bytes of a file or the names in a folder; None if there is neither."""
        seen, self.is_kept = self._disk.path_on_host(path), True
        if (folder := self._folder) is None:
            return self._content_of_copy(seen)
        try:
            number = _open(folder, seen, "read")
        except OSError as error:
            return b"" if error.errno == errno.ENXIO else None  # a socket cannot be opened
        try:
            about = os.fstat(number)
            if stat.S_ISDIR(about.st_mode):
                return os.listdir(number)  # noqa: PTH208 - a descriptor
            return os.pread(number, about.st_size, 0) if about.st_size else b""
        finally:
            os.close(number)

    def _content_of_copy(self, seen: str) -> bytes | list[str] | None:
        if self._is_lost:
            raise FileNotFoundError(
                f"the files of {self._host.name} have ended with the world: read them before"
            )
        entry = self._entries().get(seen.rstrip("/"))
        if entry is not None and stat.S_ISREG(entry.mode):
            return bytes(entry.data.ljust(entry.size, b"\0"))
        if seen == "/" or (entry is not None and stat.S_ISDIR(entry.mode)):
            # An overlay hides a deleted file behind a device.
            names = (name for name, one in self._entries().items() if not stat.S_ISCHR(one.mode))
            return [Path(name).name for name in names if str(Path(name).parent) == seen]
        return None

    def _entries(self) -> dict[str, Any]:
        """Return the last or the prepared files, by their paths on the host."""
        if (copy := self._last or self._disk.prepared) is not self._indexed[0]:
            self._indexed = (
                copy,
                {f"/{entry.name}": entry for entry in copy.entries} if copy else {},
            )
        return self._indexed[1]

    @on_machine()
    def has_changed(self, path: str) -> bool:
        """Return whether a path was ever created, changed or deleted here."""
        seen = self._disk.path_on_host(path)
        if seen in OWN_SETTINGS:
            return False
        if (folder := self._folder) is None:
            return seen in self._entries()
        try:
            os.lstat(f"{folder.path}{seen}")
        except OSError as error:
            return isinstance(error, PermissionError)  # in the folder of another user
        return True

    # -- writing -------------------------------------------------------------------------

    @on_machine()
    def update(self) -> None:
        """Take over what `HostFiles` has, unless that has to wait for the first executable."""
        if (folder := self._folder) is not None:
            self.apply(folder, self._files.handover.take_changes())

    def apply(self, folder: HostFolder, changes: Iterable[Change]) -> None:
        """Make changes in the folder of the executables."""
        for change in changes:
            put(self._host, folder, change._replace(path=self._disk.path_on_host(change.path)))

    # -- shared folders ------------------------------------------------------------------

    def shared_paths(self, texts: Iterable[str]) -> list[Path]:
        """Return the paths in some texts that are real for programs in the interpreter."""
        mentions = (re.sub("^/+", "/", path) for text in texts for path in _PATH.findall(text))
        paths = dict.fromkeys(Path(os.path.normpath(path)) for path in mentions)
        return [path for path in paths if self._is_shared(path if path.is_dir() else path.parent)]

    def _is_shared(self, folder: Path) -> bool:
        return self._files.shares(f"{folder}/any") and folder.is_dir()

    def unshared_changes(self, texts: Iterable[str]) -> Iterator[Path]:
        """Yield the places of changes that a program in the interpreter would have made really.

        Args:
            texts: its words and variables. In a working directory only the paths in these count,
                because relative paths have never been shared.
        """
        named = self.shared_paths(texts)
        if (folder := self._folder) is None:
            return
        yield from filter(self._is_shared, folder.changed_mounts())
        for parent, folders, names in os.walk(folder.path):
            folders[:] = sorted(name for name in folders if name != "__pycache__")
            real = Path(parent.removeprefix(str(folder.path)) or "/")
            real = self._disk.start / real.relative_to(HOME) if real.is_relative_to(HOME) else real
            if not self._is_shared(real):
                continue
            is_working = any(
                map(real.is_relative_to, (self._disk.start, *self._disk.other_folders))
            )
            for path in (real / name for name in sorted(names)):
                counts = not is_working or any(map(path.is_relative_to, named))
                if (
                    counts
                    and self._files.shares(str(path))
                    and self._files.handover.differs_there(str(path))
                ):
                    yield path


def put(host: Any, folder: HostFolder, change: Change) -> None:
    """Make a change whose path is that of the executables, taken from ``/``."""
    path, now_ns = Path("/", change.path), int(host.clock.wall_ns())
    Journal.of(host).do(partial(_replace, folder, path, change.mode, change.data, now_ns))


def _open(folder: HostFolder, path: str, use: str) -> int:
    return keeper().open(folder.path.parent.name, path, use)


def _replace(folder: HostFolder, path: Path, mode: int, data: bytes, now_ns: int) -> None:
    """Put a file, a folder, a symbolic link or nothing at a path."""
    if stat.S_ISREG(mode):
        with os.fdopen(_open(folder, str(path), "write"), "wb") as file:
            file.write(data)
            file.flush()
            os.utime(file.fileno(), ns=(now_ns, now_ns))  # Python sees the real time of a module
            os.fchmod(file.fileno(), stat.S_IMODE(mode))
            folder.note_replaced(os.fstat(file.fileno()), now_ns)
        return
    if stat.S_ISDIR(mode):
        os.close(_open(folder, str(path), "folder"))
        return
    parent = _open(folder, str(path.parent), "folder")
    try:
        with suppress(FileNotFoundError):
            is_folder = stat.S_ISDIR(os.lstat(path.name, dir_fd=parent).st_mode)
            (shutil.rmtree if is_folder else os.unlink)(path.name, dir_fd=parent)
        if stat.S_ISLNK(mode):
            os.symlink(data, path.name, dir_fd=parent)
    finally:
        os.close(parent)
