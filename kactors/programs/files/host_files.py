"""The files of a simulated host, as its Python programs see them.

Theory of operation
===================

A host sees the machine's files until it changes one. Then the path becomes its *own*: it lies in a
temporary folder, the *root*, and hides the machine's path. This module decides which of the two a
path refers to. The base class, in `kactors.programs.files.host_root`, keeps the root consistent
with the host's simulated disk, and rebuilds it after a power failure.

Executables have a folder of another kind, to which `Handover` passes the changes of the root.
"""

from __future__ import annotations

import errno
import os
import shutil
import stat
import weakref
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from fnmatch import fnmatchcase
from functools import cache
from typing import Any, Final, NamedTuple

from kactors.programs.files.handover import Change, Executables, Handover
from kactors.programs.files.host_root import HostRoot, bytes_of, reopen
from kactors.programs.files.open_files import (
    on_machine,
    read_bytes,
    write_bytes,
)
from kactors.system.platforms import KERNEL_FOLDERS
lazy from kactors.programs.placement import Attempt
lazy from kactors.runtime.sim import SimHost

SHARED_VARIABLE: Final = "KACTORS_SHARED_FOLDERS"
"""The environment variable with further folders that all hosts share with the machine."""

_OF_PYTEST: Final = "*/pytest-of-*"
_IN_MKDTEMP: Final = "tmp????????/?*"
"""What is in a folder of `tempfile.mkdtemp`. A program's own such folder belongs to its host."""
_GIVEN: Final = frozenset({"/home/program", "/run", "/tmp", "/var/lib", "/var/log"})  # noqa: S108 - the host's
"""The folders that every host has, even if the machine lacks them."""
_LINKS_MAX: Final = 40

_of_host: Final[weakref.WeakValueDictionary[int, HostFiles]] = weakref.WeakValueDictionary()
"""By the identity of the host, whose hooks keep its files alive."""


def os_error(code: int, path: str) -> OSError:
    """Return the error that the operating system would raise."""
    return OSError(code, os.strerror(code), path)


class Earlier(NamedTuple):
    """The state of a path before a change; ``data`` is None unless it was a file of the host."""

    was_own: bool
    existed: bool = True
    data: bytes | None = None
    mode: int = 0


class HostFiles(HostRoot):
    """The files of a host; `WorldHost.files` returns them.

    A test can use `write`, `read`, `list` and `make_directory` at any time, without faults.
    Relative paths begin at the working directory.

    Attributes:
        shared: folders, or patterns of them, in which programs use the machine's real files if they
            give absolute paths. At first these are the test's temporary folders, of pytest and of
            `tempfile`, and those in the environment variable ``KACTORS_SHARED_FOLDERS``.
        limits: sentences about what the simulation of these files could not test.
        attempts: the programs that are running in the interpreter.
        executables: their files, once one has started here or has prepared the disk.
        handover: the changes that they have yet to get.
        shared_files: the devices and inodes of the shared files that were opened for writing.
        readers: for descriptors that read a file of the machine, its path and a function that
            tells whether the descriptor is still open.
        file_of_process: the latest path under a program's own ID in the machine's ``/proc`` that
            it has used; empty if there is none.
    """

    def __init__(self, host: SimHost) -> None:
        super().__init__(host)
        listed = os.environ.get(SHARED_VARIABLE, "").split(os.pathsep)
        of_test = _OF_PYTEST, os.path.join(self._temporary, _IN_MKDTEMP)
        self.shared: list[str | os.PathLike[str]] = [*of_test, *filter(None, listed)]
        self.attempts: dict[Attempt, None] = {}
        self.executables: Executables | None = None
        self.handover = Handover(self, _GIVEN)
        self.shared_files: set[tuple[int, int]] = set()
        self.readers: dict[int, tuple[str, Callable[[], bool]]] = {}
        self.file_of_process = ""
        self._folders = {*_GIVEN, *map(os.path.dirname, _GIVEN)}  # known not to be links
        self._wipes = self._disk.wipes  # to notice that the disk was replaced
        self._own: set[str] = set()

    @staticmethod
    def of(host: SimHost) -> HostFiles:
        """Return the files of a host."""
        return _of_host.get(id(host)) or _of_host.setdefault(id(host), HostFiles(host))

    # -- for tests -----------------------------------------------------------------------

    @on_machine()
    def write(self, path: str | os.PathLike[str], data: str | bytes) -> None:
        """Put a file on the host, with its folders; it is synced."""
        name = self._from_test(path)
        self._make_folder(os.path.dirname(name))
        write_bytes(self.claim(name), data.encode() if isinstance(data, str) else data)
        self.adopt(name)
        self.touch(self._root + name)
        if self.executables is not None:
            self.executables.update()

    @on_machine()
    def make_directory(self, path: str | os.PathLike[str]) -> None:
        """Create a folder on the host, with its parents, unless it exists."""
        self._make_folder(name := self._from_test(path))
        self.handover.want_folder(name)
        if self.executables is not None:
            self.executables.update()

    @on_machine()
    def apply(self, change: Change) -> None:
        """Put a file, a link, a folder or nothing at an absolute path; it is synced."""
        self.refresh()
        name = self.resolve(change.path, follow=False)
        if stat.S_ISDIR(change.mode) and os.path.isdir(self.real(name)):
            return
        if os.path.lexists(self.real(name)):
            self.claim(name)
        if self.owns(name):
            self._delete(name)
        if stat.S_ISDIR(change.mode):
            self.make_directory(name)
        elif stat.S_ISLNK(change.mode):
            os.symlink(change.data, self.claim(name))
            self.adopt(name)
        elif change.mode:
            self.write(name, change.data)
            # Without root, the simulator could not read a file that its owner may not read.
            os.chmod(self._root + name, stat.S_IMODE(change.mode) | stat.S_IRUSR)

    def _make_folder(self, path: str) -> None:
        if not os.path.isdir(self.real(path)):
            self._make_folder(os.path.dirname(path))
            os.mkdir(self.claim(path))
            self.adopt(path)

    @on_machine()
    def read(self, path: str | os.PathLike[str]) -> bytes:
        """Return a file as the host's programs would read it; raise `OSError` if there is none."""
        with named(path):
            name = self._from_test(path)
            if (content := self._content_there(name)) is None:
                return read_bytes(self.real(name))
            if not isinstance(content, bytes):
                raise os_error(errno.EISDIR, name)
            return content

    @on_machine()
    def list(self, path: str | os.PathLike[str] = ".") -> list[str]:
        """Return the names in a folder as the host's programs see them, sorted."""
        with named(path):
            name = self._from_test(path)
            if (content := self._content_there(name)) is None:
                return [entry.name for entry in self.scan(name)]
            if isinstance(content, bytes):
                raise os_error(errno.ENOTDIR, name)
            return [
                entry
                for entry in self.names_on_either_side(name)
                if entry in content or not self.handover.is_decided_there(os.path.join(name, entry))
            ]

    def _from_test(self, path: str | os.PathLike[str]) -> str:
        self.refresh()
        return self.resolve(os.path.join(os.getcwd(), path))

    def _content_there(self, path: str) -> bytes | Sequence[str] | None:
        """Return what the executables have at a path; None if the answer is here."""
        content = self.handover.content_there(path)
        if content is None and self.handover.is_decided_there(path):
            raise os_error(errno.ENOENT, path)
        return content

    @on_machine()
    def names_on_either_side(self, path: str) -> Sequence[str]:
        """Return the names that a folder has for the executables or in the interpreter."""
        there = self.executables.content(path) if self.executables else None
        here = self.scan(path) if os.path.isdir(self.real(path)) else ()
        return sorted({*(there if isinstance(there, list) else ()), *(one.name for one in here)})

    # -- names; all paths are absolute and resolved --------------------------------------

    def owns(self, path: str) -> bool:
        """Return whether the host has changed a path, or created or removed a folder above it."""
        while self._own and path:
            if path in self._own:
                return True
            path = path.rpartition("/")[0]
        return False

    def shares(self, path: str) -> bool:
        """Return whether a path lies in one of the `shared` folders."""
        patterns = (pattern for folder in self.shared for pattern in _patterns(os.fspath(folder)))
        return any(fnmatchcase(f"{path}/", pattern) for pattern in patterns) and not self.owns(path)

    def resolve(self, path: str, *, follow: bool = True) -> str:
        """Return a path without ``..`` and symbolic links, those of the host and of the machine."""
        done, rest, links = "", path.rstrip("/").split("/")[::-1], 0
        while rest:
            part = rest.pop()
            # Linux refuses `file/..` too, but SQLite resolves that by itself.
            if part == "." and self._is_file(done):
                raise os_error(errno.ENOTDIR, path)
            if part == "..":
                done = done.rpartition("/")[0]
            elif part in {"", "."}:
                continue
            elif (rest or follow) and (target := self._target_of(f"{done}/{part}")):
                if (links := links + 1) > _LINKS_MAX:
                    raise os_error(errno.ELOOP, path)
                done = "" if target.startswith("/") else done
                rest += target.split("/")[::-1]
            else:
                done = f"{done}/{part}"
        return done or "/"

    @on_machine()
    def _is_file(self, path: str) -> bool:
        return os.path.isfile(self._root + path if self.owns(path) else path)

    def _target_of(self, path: str) -> str:
        """Return the target of a symbolic link; an empty string for anything else."""
        if self.owns(path):
            link = self.mirror.file(path)
            return os.fsdecode(link.cache) if link is not None and link in self._links else ""
        if path not in self._folders and not path.startswith(KERNEL_FOLDERS):
            with on_machine(), suppress(OSError):
                mode = os.lstat(path).st_mode
                if stat.S_ISLNK(mode):
                    return os.readlink(path)
                if stat.S_ISDIR(mode):
                    self._folders.add(path)
        return ""

    def real(self, path: str) -> str:
        """Return the machine's path at which the host reads one of its paths."""
        if path in _GIVEN and not self.owns(path):
            with on_machine():
                if not os.path.isdir(path):
                    self._merge(path)
                    self._own.add(path)
        if not self.owns(path):
            return path
        self._date_if_changed(self._root + path)
        return self._root + path

    def differs(self, path: str) -> bool:
        """Return whether a folder can have other entries than on the machine."""
        return bool(self._root) and (self.owns(path) or self.mirror.has(path) or path == "/")

    @on_machine()
    def names(self, path: str) -> Sequence[str]:
        """Return the names of `scan` without its iterator in C, which blockbuster mocks."""
        names = os.listdir(self.real(path))
        if not self.owns(path) and self.differs(path):
            names = [name for name in names if os.path.join(path, name) not in self._own]
            own = os.listdir(self._root + path)
            names += (name for name in own if os.path.join(path, name) in self._own)
        return sorted(names)

    @on_machine()
    def scan(self, path: str) -> tuple[os.DirEntry[str], ...]:
        """Return the real entries of a folder, sorted."""
        entries = [*os.scandir(self.real(path))]
        if not self.owns(path) and self.differs(path):
            kept = [entry for entry in entries if os.path.join(path, entry.name) not in self._own]
            own = os.scandir(self._root + path)
            entries = kept + [entry for entry in own if os.path.join(path, entry.name) in self._own]
        for entry in entries:
            self.real(os.path.join(path, entry.name))  # dates what is the host's own
        return tuple(sorted(entries, key=lambda entry: entry.name))

    @on_machine()
    def claim(self, path: str) -> str:
        """Return the machine's path at which the host changes one of its paths.

        A file of the machine is copied there first. A folder of the machine stays visible.
        """
        if os.path.isdir(self.real(path)) and not self.owns(path) and not self._target_of(path):
            self._merge(path)
            return self._root + path
        self._note_claim(path)
        if not self.owns(path):
            parent = os.path.dirname(path)
            os.stat(f"{self.real(parent)}/")  # raises unless it is a folder
            if not self.owns(parent):
                self._merge(parent)
            self._own.add(path)
            if os.path.isfile(path) or os.path.islink(path):
                shutil.copy2(path, self._root + path, follow_symlinks=False)
                self.adopt(path)
                self._move_readers(path)
        return self._root + path

    def _note_claim(self, path: str) -> None:
        for attempt in self.attempts:
            attempt.note_claim(path)
        self.handover.note_change(path)

    def _move_readers(self, path: str) -> None:
        """Let the descriptors that read a file of the machine read the host's copy instead."""
        for number, (name, is_open) in tuple(self.readers.items()):
            if name == path and is_open():
                del self.readers[number]
                with suppress(OSError):  # code in C has closed it
                    if os.path.samestat(os.fstat(number), os.stat(path)):
                        offset = os.lseek(number, 0, os.SEEK_CUR)
                        reopen(number, self._root + path, os.O_RDONLY, offset)

    def claim_tree(self, path: str) -> str:
        """Like `claim`, but copy a folder of the machine with all that is in it."""
        real = self.claim(path)
        if not self.owns(path):
            if self._root.startswith(f"{path}/") or os.path.ismount(path):
                raise os_error(errno.EXDEV, path)
            self._note_claim(path)
            for entry in self.scan(path):
                self.claim_tree(f"{path}/{entry.name}")
            self._own.add(path)
        return real

    def claim_for_removal(self, path: str) -> str:
        """Like `claim`, but hide a folder of the machine, which must be empty for the host."""
        real = self.claim(path)
        if not self.owns(path):
            if self.scan(path):
                raise os_error(errno.ENOTEMPTY, path)
            self._note_claim(path)
            self._own.add(path)
        return real

    def _merge(self, folder: str) -> None:
        """Create a folder of the machine in the root as well."""
        if not self._root:
            self._new_root()
        if folder != "/" and not self.mirror.has(folder):
            self._merge(os.path.dirname(folder))
            os.mkdir(self._root + folder)
            self.adopt(folder)

    def state_of(self, path: str) -> Earlier | None:
        """Return what `restore` needs for a path; None if that could not bring it back."""
        real, was_own = self.real(path), path in self._own
        if not os.path.lexists(real):
            return Earlier(was_own, existed=False)
        if (data := bytes_of(real) if self.owns(path) else None) is not None:
            return Earlier(was_own, data=data, mode=stat.S_IMODE(os.stat(real).st_mode))
        return None if self.owns(path) or os.path.isdir(real) else Earlier(was_own)

    @on_machine()
    def restore(self, paths: dict[str, Earlier]) -> None:
        """Give paths their earlier states, in the order in which they were claimed."""
        for path, earlier in reversed(paths.items()):
            if self.owns(path):
                self._delete(path)
                if earlier.data is not None:
                    write_bytes(self._root + path, earlier.data)
                    os.chmod(self._root + path, earlier.mode)
                    self.adopt(path)
            if not earlier.was_own:
                self._own.discard(path)

    def _delete(self, path: str) -> None:
        """Remove what the root has at a path, also from the disk."""
        if os.path.lexists(real := self._root + path):
            if stat.S_ISDIR((about := os.lstat(real)).st_mode):
                for name in sorted(os.listdir(real)):
                    self._delete(f"{path}/{name}")
                os.rmdir(real)
            else:
                os.unlink(real)
                self.forget(about)
        if self.mirror.has(path):
            self.mirror.change(removed=path)
            self.mirror.keep(path)

    # -- changes from outside ------------------------------------------------------------

    def date_shared(self, path: str) -> None:
        """Date a name that was just added or removed in a shared folder, and its folder."""
        for changed in filter(self.shares, (path, os.path.dirname(path))):
            self._date_if_changed(changed)

    @on_machine()
    def refresh(self) -> None:
        """Let the root show what the disk has kept, if it has lost power or was replaced."""
        if self._wipes != self._disk.wipes:
            self._wipes, self._outdated = self._disk.wipes, bool(self._root)
            self._own.clear()
            self.handover.clear()
            self.mirror = self._new_mirror()
        if self._outdated:
            self._outdated = False
            self._unobserved.clear()
            self.mirror.write_back(everything=True)
            shutil.rmtree(self._root, ignore_errors=True)
            self._new_root()


@cache
@on_machine()
def _patterns(folder: str) -> set[str]:
    """Return the patterns for everything in a folder, whose path may contain symbolic links."""
    resolved = os.path.realpath(folder) if os.path.isabs(folder) else folder
    return {os.path.join(folder, "*"), os.path.join(resolved, "*")}


@contextmanager
def named(path: Any, other: Any = None) -> Iterator[None]:
    """Let errors name the paths that the program has given, instead of real ones."""
    try:
        yield
    except OSError as error:
        if error.filename is not None:
            error.filename = path if isinstance(path, int) else os.fspath(path)
        if error.filename2 is not None and other is not None:
            error.filename2 = os.fspath(other)
        raise


@on_machine()
def _at_fork(step: Callable[[HostFiles], None]) -> None:
    for files in tuple(_of_host.values()):
        if files._root and not files._outdated:
            step(files)


os.register_at_fork(
    before=lambda: _at_fork(HostFiles._before_fork),
    after_in_child=lambda: _at_fork(HostFiles._after_fork),
)
