"""A copy in memory of the files of a host's executables, with their owners and modes."""

from __future__ import annotations

import os
import pickle
import stat
from collections.abc import Iterator
from contextlib import suppress
from functools import partial
from io import FileIO
from pathlib import Path
from tempfile import TemporaryFile
from typing import Final, NamedTuple

from kactors.programs.native.keeper import as_root
from kactors.system import platforms

_LONG_AGO: Final = 1_700_000_000  # as in files.h
_OVERLAY: Final = "user.overlay."
"""Of such attributes only ``opaque`` has a meaning in another mount."""


class _Entry(NamedTuple):
    """A file, folder, link or special file; ``same_as`` is an earlier name of the same file."""

    name: str
    mode: int
    owner: tuple[int, int]
    size: int
    data: bytes
    attributes: dict[str, bytes]
    same_as: str


class DiskCopy(NamedTuple):
    """The files of a host, parents first; ``address`` is the one that the host had."""

    entries: tuple[_Entry, ...]
    address: str

    @staticmethod
    def of(folder: Path, address: str) -> DiskCopy:
        """Return a copy of the folder of a host on which nothing runs."""
        # Through a file, because `as_root` may have to fork.
        with TemporaryFile() as file:

            def save() -> None:
                pickle.dump(tuple(_entries_of(folder, "", {})), file)
                file.flush()

            as_root(save)
            file.seek(0)
            return DiskCopy(pickle.load(file), address)  # noqa: S301 - written just above

    def restore(self, address: str, folder: Path) -> None:
        """Make the files in an empty folder, for a host with an address."""
        as_root(partial(self._restore, address, folder))

    def _restore(self, address: str, folder: Path) -> None:
        top = os.open(folder, platforms.O_PATH)
        try:
            for entry in self.entries:
                if entry.name == "etc/hosts" and stat.S_ISREG(entry.mode):
                    data = entry.data.replace(f"{self.address} ".encode(), f"{address} ".encode())
                    _create(top, entry._replace(data=data, size=len(data)))
                else:
                    _create(top, entry)
        finally:
            os.close(top)


def _entries_of(top: Path, folder: str, names: dict[int, str]) -> Iterator[_Entry]:
    """Yield all below a folder, without following links, which would lead to the machine."""
    for path in sorted((top / folder).iterdir()):
        name, about, data = f"{folder}{path.name}", path.lstat(), b""
        first = names.setdefault(about.st_ino, name)
        attributes = {}
        if stat.S_ISLNK(about.st_mode):
            data = os.fsencode(path.readlink())
        else:
            with suppress(OSError):  # the file system has none
                attributes = {
                    key: value
                    for key, value in platforms.extended_attributes(path).items()
                    if not key.startswith(_OVERLAY) or key == f"{_OVERLAY}opaque"
                }
        if stat.S_ISREG(about.st_mode):
            # Zeros that take space stay: a database relies on those of its log on a full disk.
            allocated = min(about.st_size, about.st_blocks * 512)
            data = path.read_bytes().rstrip(b"\0").ljust(allocated, b"\0")
        owner, same_as = (about.st_uid, about.st_gid), "" if first == name else first
        yield _Entry(name, about.st_mode, owner, about.st_size, data, attributes, same_as)
        if stat.S_ISDIR(about.st_mode):
            yield from _entries_of(top, f"{name}/", names)


def _create(top: int, entry: _Entry) -> None:
    name, mode, owner, size, data, attributes, same_as = entry
    if same_as:
        os.link(same_as, name, src_dir_fd=top, dst_dir_fd=top, follow_symlinks=False)
        return
    if stat.S_ISREG(mode):
        with FileIO(os.open(name, os.O_WRONLY | os.O_CREAT | os.O_EXCL, dir_fd=top), "w") as file:
            if file.write(data) != len(data):
                raise OSError(f"there is no room for {name}")
            if size > len(data):
                file.truncate(size)
        if name.endswith(".py"):  # programs see the real time of these
            os.utime(name, (_LONG_AGO, _LONG_AGO), dir_fd=top)
    elif stat.S_ISDIR(mode):
        os.mkdir(name, dir_fd=top)
    elif stat.S_ISLNK(mode):
        os.symlink(data, name, dir_fd=top)
    else:  # a pipe, a socket, or the device 0:0 by which an overlay hides a deleted file
        os.mknod(name, mode, dir_fd=top)
    os.chown(name, *owner, dir_fd=top, follow_symlinks=False)
    for key, value in attributes.items():
        platforms.set_extended_attribute(f"/proc/self/fd/{top}/{name}", key, value)
    if not stat.S_ISLNK(mode):
        os.chmod(name, stat.S_IMODE(mode), dir_fd=top)
