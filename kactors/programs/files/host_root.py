"""The temporary folder that holds the files which a simulated host has changed.

Theory of operation
===================

This folder is the host's *root*. Its files are real, so that descriptors, locks, `mmap` and SQLite
work. Each change is also recorded in a `Mirror` on the host's simulated disk, which applies faults
and knows what is synced. After a power failure, a new root is built from what that disk has kept.

Code in C changes the root unobserved. Such changes are found by comparison, and count as synced.
"""

from __future__ import annotations

import fcntl
import gc
import os
import re
import shutil
import stat
import weakref
from collections.abc import Callable
from contextlib import suppress
from typing import Any

from kactors.evidence.notice import Notice
from kactors.programs.errors import AS_EXECUTABLE
from kactors.programs.files.open_files import (
    create_socket_file,
    on_machine,
    open_descriptors,
    read_bytes,
    temporary_folder,
    write_bytes,
)
from kactors.storage.medium import Content
from kactors.storage.mirror import Mirror
from kactors.storage.sim_disk import SimDisk
lazy from kactors.runtime.sim import SimHost


class HostRoot:
    """Keeps the root of a host consistent with its simulated disk.

    The subclass `kactors.programs.files.host_files.HostFiles` decides which paths are in the root.

    Attributes:
        limits: the warnings about what the simulation of these files could not test.
        mirror: the record of the root on the simulated disk.
    """

    def __init__(self, host: SimHost) -> None:
        self._temporary = temporary_folder()  # the machine's; a program may have another
        self.limits: dict[Notice, None] = {}
        self._host: Any = host
        self._disk = host.disk if isinstance(host.disk, SimDisk) else SimDisk(seed=host.seed)
        self._base = self._root = ""
        self._links: set[Content] = set()
        self._special: dict[Content, Callable[[str], None]] = {}  # how each is created
        self._by_inode: dict[tuple[int, int], Content] = {}
        self._about: dict[Content | str, os.stat_result] = {}
        self._unobserved: dict[str, None] = {}
        self._outdated = False
        self._descriptors: list[tuple[int, Content, int, int]] = []
        self.mirror = self._new_mirror()
        self._disk.on_power_failure.append(self._lose_power)
        if self._disk is not host.disk:
            network: Any = host.network
            host.on_crash.append(lambda: self._disk.crash(power=not network.stack.answers))

    @property
    def root(self) -> str:
        """The folder with the host's own paths; empty as long as it has none."""
        return self._root

    # -- contents ------------------------------------------------------------------------

    def content_of(self, about: os.stat_result) -> Content | None:
        """Return the mirror of the real file with this status; None if it is not the host's own."""
        if stat.S_ISDIR(about.st_mode):  # it may have the inode of a file that SQLite has deleted
            return None
        return self._by_inode.get((about.st_dev, about.st_ino))

    def forget(self, about: os.stat_result) -> None:
        """Note that a real file has lost a name, since its inode may be used again."""
        if about.st_nlink == 1:
            self._by_inode.pop((about.st_dev, about.st_ino), None)

    def created(self, path: str) -> None:
        """Record a name that is new in the root; it is not synced."""
        about = os.lstat(self._root + path)
        content = self.content_of(about) if about.st_nlink > 1 else None
        if content is None and not stat.S_ISDIR(about.st_mode):
            content = self._by_inode[about.st_dev, about.st_ino] = Content()
            if stat.S_ISSOCK(about.st_mode):
                self._special[content] = create_socket_file
            elif stat.S_ISFIFO(about.st_mode):
                self._special[content] = os.mkfifo
            elif stat.S_ISLNK(about.st_mode):
                self._links.add(content)
                content.write(0, os.fsencode(os.readlink(self._root + path)))
                content.settle(content.last_number)
        self.mirror.change(added=path, content=content)
        self.date_changes(path)

    def adopt(self, path: str) -> None:
        """Record what the root has at a path, as synced."""
        if not self.mirror.has(path):
            self.created(path)
        self.mirror.keep(path, bytes_of(self._root + path))

    def now_ns(self) -> int:
        """Return the time of the host's wall clock."""
        return int(self._host.clock.wall_ns())

    def touch(self, real: str | int) -> None:
        """Date a real file by the host's clock."""
        now_ns = self.now_ns()
        os.utime(real, ns=(now_ns, now_ns))

    def date_changes(self, path: str) -> None:
        """Date a name that has just been added or removed, and its folder."""
        self._date_if_changed(self._root + path)
        self._date_if_changed(self._root + os.path.dirname(path))

    @on_machine()
    def _date_if_changed(self, real: str) -> None:
        """Replace a modification time that the kernel has set, which equals the change time."""
        with suppress(OSError):
            about = os.lstat(real)
            if about.st_mtime_ns == about.st_ctime_ns:
                now_ns = self.now_ns()
                os.utime(real, ns=(now_ns, now_ns), follow_symlinks=False)

    def adopt_changes(self) -> dict[str, None]:
        """Record what has changed in the root unobserved; return the files that have."""
        changed: dict[str, None] = {}
        missing = self.mirror.entries()
        for folder, folders, files in os.walk(self._root):
            folders.sort()
            for real in (f"{folder}/{name}" for name in sorted((*folders, *files))):
                self._date_if_changed(real)
                path, about = real.removeprefix(self._root), os.lstat(real)
                data, content = bytes_of(real), missing.pop(path, None)
                if data is not None and (content is None or content.cache != data):
                    changed[path] = None
                if path in changed or not self.mirror.has(path):
                    self.adopt(path)
                self._about[self.mirror.file(path) or path] = about
        for path in reversed(missing):
            self.mirror.change(removed=path)
            self.mirror.keep(path)
        return changed

    def collect_garbage(self) -> None:
        """Close recently forgotten files once the thread waits, as other hosts have garbage too."""
        kernel = self._host.kernel
        kernel.call_at(kernel.now_ns, gc.collect, 0)

    # -- crashes -------------------------------------------------------------------------

    def report(self, text: Notice) -> None:
        """Record a limit of the simulation that may hide a bug."""
        self.limits[text] = None
        self._host.report_limit(text)

    @on_machine()
    def report_writes_without_points(self) -> None:
        """Report a file that code in C has written, except SQLite, whose commits are points."""
        if not self._root or self._outdated:
            return
        self._unobserved |= (changed := self.adopt_changes())
        for path in changed:
            content = self.mirror.file(re.sub("-(journal|wal|shm)$", "", path))
            if content and content.cache and not content.cache.startswith(b"SQLite format 3"):
                text = (
                    f"No fault came between the writes of {self._host.name} to "
                    f"{os.path.basename(path)}, which code in C (such as dbm or mmap) has made. "
                    f"To test faults there, run the program {AS_EXECUTABLE}."
                )
                self.report(Notice("no-faults-in-c", text, host=self._host.name))
                return

    @on_machine()
    def _lose_power(self) -> None:
        if not self._root or self._outdated:
            return
        self._unobserved |= self.adopt_changes()
        self.mirror.before_power_failure()
        self._outdated = True
        if self._unobserved:
            name = os.path.basename(next(iter(self._unobserved)))
            text = (
                f"The power failure of {self._host.name} has spared {name}, which code in C "
                "(SQLite, ctypes or mmap) has written or moved. That can hide a missing sync: run "
                f"the program {AS_EXECUTABLE}."
            )
            self.report(Notice("file-written-in-c", text, host=self._host.name))

    def _new_mirror(self) -> Mirror:
        return Mirror(self._disk, lambda: self._host.kernel.now_ns)

    def _new_root(self) -> dict[Content, str]:
        """Build a root from the mirror; return a real path of each file."""
        if not os.path.isdir(self._base):
            self._base = _new_folder(f"{self._temporary}/kactors-files-")
            self._host.on_close.append(self._close)
            self._remove: Callable[[], Any] = weakref.finalize(
                self, _remove, self._base, os.getpid()
            )
        self._root = _new_folder(f"{self._base}/")
        self._by_inode.clear()
        built: dict[Content, str] = {}
        for path, content in self.mirror.entries().items():
            real = self._root + path
            if content is None:
                os.mkdir(real)
            elif content in self._links:
                os.symlink(content.cache, real)
            elif content in built:
                os.link(built[content], real)
            else:
                built[content] = real
                if content in self._special:
                    self._special[content](real)
                else:
                    write_bytes(real, content.cache)
                now = os.stat(real)
                self._by_inode[now.st_dev, now.st_ino] = content
                self.touch(real)
        # Only now, because each new name has changed the time of its folder.
        for path, content in self.mirror.entries().items():
            if content not in self._links and (about := self._about.get(content or path)):
                real = self._root + path
                os.chmod(real, stat.S_IMODE(about.st_mode) | (0 if content else stat.S_IRWXU))
                os.utime(real, ns=(about.st_atime_ns, about.st_mtime_ns))
        return built

    @on_machine()
    def _close(self) -> None:
        if self._root and not self._outdated:
            self.adopt_changes()  # so that the test can still read the files
        shutil.rmtree(self._root, ignore_errors=True)  # in a fork, `_remove` does nothing
        self._remove()
        self._outdated = True

    # -- copies of the simulator's process, in which runs continue -----------------------

    def _before_fork(self) -> None:
        self._unobserved |= self.adopt_changes()
        self._descriptors.clear()
        for number, about in open_descriptors().items():
            if content := self.content_of(about):
                with suppress(OSError):  # a FIFO has no offset
                    flags = fcntl.fcntl(number, fcntl.F_GETFL)
                    offset = os.lseek(number, 0, os.SEEK_CUR)
                    self._descriptors.append((number, content, flags, offset))

    def _after_fork(self) -> None:
        built = self._new_root()
        for number, content, flags, offset in self._descriptors:
            if content in built:
                reopen(number, built[content], flags, offset)


def _new_folder(prefix: str) -> str:
    """Do without `tempfile.mkdtemp`, which calls functions that a test may have mocked."""
    os.mkdir(folder := prefix + os.urandom(8).hex(), 0o700)
    return folder


def reopen(number: int, real: str, flags: int, offset: int) -> None:
    """Make a descriptor refer to another file."""
    own = os.open(real, flags)
    os.lseek(own, offset, os.SEEK_SET)
    os.dup2(own, number, inheritable=False)
    os.close(own)


def bytes_of(real: str) -> bytes | None:
    """Return the content of a regular file; None for anything else."""
    return read_bytes(real) if stat.S_ISREG(os.lstat(real).st_mode) else None


def _remove(folder: str, owner: int) -> None:
    with on_machine():
        if os.getpid() == owner:  # copies of the process have their roots in it, too
            shutil.rmtree(folder, ignore_errors=True)
