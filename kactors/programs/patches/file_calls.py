"""Finds the file that a program means by a path: one of its host, or one of the machine."""

from __future__ import annotations

import errno
import os
import stat
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext, suppress
from typing import Any, Final, NamedTuple

from greenlet import GreenletExit

from kactors.programs.current import current
from kactors.programs.files.host_files import HostFiles, named, os_error
from kactors.programs.files.open_files import OpenFiles, on_machine
from kactors.programs.patches.in_place import copy_of
from kactors.system.platforms import KERNEL_FOLDERS, is_of_process

_first_directory: Final = copy_of(os.getcwd)
_REMOVING: Final = frozenset({"unlink", "remove", "rename", "replace"})


class Call(NamedTuple):
    """A call of a function of the library by a program."""

    original: Callable[..., Any]
    files: OpenFiles
    host: HostFiles

    def spelled(self, path: Any, dir_fd: int | None = None) -> str:
        """Return a path with the folder to which it is relative; empty if that is unknown."""
        if isinstance(path, int):
            return self.files.descriptors.get(path, ("",))[0]
        name = os.fsdecode(path)
        folder = self.files.directory if dir_fd is None else self.spelled(dir_fd)
        known = name and (dir_fd is None or folder or name.startswith("/"))
        return os.path.join(folder, name) if known else ""

    def locate(self, path: Any, dir_fd: int | None = None, *, follow: bool = True) -> str:
        """Return the absolute path on the host; empty if the machine has to answer."""
        spelled = self.spelled(path, dir_fd)
        if not spelled:
            return ""
        if sys.pycache_prefix and spelled.startswith(sys.pycache_prefix):
            return ""
        absolute = spelled if spelled.startswith("/") else os.path.join(_first_directory(), spelled)
        # Cached bytecode belongs to the machine, or the first run would differ from later ones.
        if "__pycache__" in spelled and not self.host.owns(os.path.normpath(absolute)):
            # But a host deletes it only for itself, and then no longer finds it in the folder.
            function, ends = self.original.__name__, ("__pycache__", "__pycache__/")
            reads_folder = spelled.endswith(ends) and function in {"open", "listdir", "scandir"}
            if not (reads_folder or function in {"unlink", "remove", "rmdir"}):
                return ""
        name = self.host.resolve(absolute, follow=follow)
        if name in self.files.mounts:
            if self.original.__name__ in _REMOVING:  # as for a file that is mounted on Linux
                raise os_error(errno.EBUSY, spelled)
            name = self.files.mounts[name]
        is_memory = name.startswith("/dev/shm/")  # noqa: S108 - the host's
        if name.startswith(KERNEL_FOLDERS) and not is_memory:
            if current.thread is not None and is_of_process(name, current.thread.process.number):
                self.host.file_of_process = name
            return ""
        if self.files.attempt is not None and not self.files.lost:
            self.files.attempt.note_look(name)
        return name

    def to_read(self, path: Any, dir_fd: int | None = None, *, follow: bool = True) -> Any:
        """Return the real path that stands for a path; it is absolute if it differs."""
        if isinstance(path, int) or not (name := self.locate(path, dir_fd, follow=follow)):
            return path
        real, given = self.host.real(name), os.fsdecode(path)
        if real == os.path.abspath(given) and not self.files.directory and ".." not in given:
            return path
        if given.endswith("/"):
            real += "/"
        return os.fsencode(real) if isinstance(path, bytes) else real

    def to_change(
        self, path: Any, dir_fd: int | None = None, *, follow: bool = True, only_reads: bool = False
    ) -> str:
        """Return the absolute path on the host; empty if the real file is to be changed."""
        name, host = self.locate(path, dir_fd, follow=follow), self.host
        if name and not host.owns(name):
            is_chosen = self._is_absolute(path, dir_fd) or name in self.files.mounts.values()
            if is_chosen and host.shares(name):
                if not only_reads:
                    self.files.changed_shared = name
                return ""
            with on_machine(), suppress(OSError):
                if stat.S_ISFIFO(os.stat(name).st_mode):
                    return ""
        return name

    def _is_absolute(self, path: Any, dir_fd: int | None) -> bool:
        """Return whether the program has chosen the place of a file, and not left it to chance."""
        if self.files.directory != self.files.first_directory or dir_fd is not None:
            return self.spelled(path, dir_fd).startswith("/")
        return (self.spelled(path) if isinstance(path, int) else os.fsdecode(path)).startswith("/")

    def date_shared(self, path: Any, dir_fd: int | None = None) -> None:
        """Give a path that has just been changed in a shared folder the time of the host."""
        if (name := self.locate(path, dir_fd, follow=False)) and self.host.shares(name):
            self.host.date_shared(name)

    def claim_descriptor(self, number: int) -> None:
        """If a descriptor reads a file of the machine, make that file the host's own."""
        name, is_open = self.host.readers.get(number, ("", bool))
        if is_open():
            with self.changing(number):
                self.host.claim(name)

    @contextmanager
    def changing(self, path: Any, other: Any = None) -> Iterator[None]:
        """Work on the host's root, unless the process has been killed."""
        if self.files.lost:
            if current.thread is not None:
                current.thread.unwind()
            raise GreenletExit
        attempt = self.files.attempt
        with (
            attempt.changing_files() if attempt else nullcontext(),
            on_machine(),
            named(path, other),
        ):
            yield

    def pass_on(self, path: Any, *rest: Any, **options: Any) -> Any:
        """Call the original function with the real path."""
        follow = options.get("follow_symlinks", self.original.__name__ not in OF_LINKS)
        real = self.to_read(path, options.get("dir_fd"), follow=follow)
        with nullcontext() if real is path else named(path):
            return self.original(real, *rest, **options)


OF_LINKS: Final = frozenset(
    {"lstat", "readlink", "lchmod", "lchown", "unlink", "remove", "rmdir", "mkdir"}
)
