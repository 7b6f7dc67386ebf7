"""Volumes, and the folders of the machine that are shown on simulated hosts."""

from __future__ import annotations

import os
import re
import shutil
import stat
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from functools import lru_cache
from hashlib import sha256
from pathlib import Path
from typing import Final

import attrs

from kactors.programs.native.journal import Journal
from kactors.programs.native.keeper import as_root, keeper
lazy from kactors.runtime.sim import SimHost

_KERNEL_FOLDERS: Final = (Path("/dev"), Path("/proc"), Path("/sys"))
_SMALL_BYTES: Final = 65_536


class Volume:
    """A folder that containers of any host of a world can mount.

    It outlives power failures, which take back the writes that were not synced. Each copy of a
    run has its own.

    Args:
        host: any host of the world.
        mode: the permissions of the folder.
    """

    def __init__(self, host: SimHost, mode: int = 0o777) -> None:
        self._journal = Journal.of(host)
        self._number = self._journal.new_folder()
        self.name = f"{self._number}/files"
        self._journal.do(lambda: make_folder(self._journal.base / self.name, mode))

    @property
    def path(self) -> Path:
        """The folder on the machine, for reading. Programs may have put links in it."""
        self._journal.catch_up()
        return self._journal.base / self.name

    def change(self, function: Callable[[Path], object]) -> None:
        """Call a function with `path`, through `as_root`, now and in each later copy of the run.

        The function must not follow links that programs may have made: they lead to the machine.
        """

        def change_as_root() -> None:
            path = self.path
            as_root(lambda: function(path))

        self._journal.do(change_as_root)

    def clear(self) -> None:
        """Delete the contents of the folder."""
        self._journal.do(lambda: keeper().request("clear", self.name))

    def remove(self) -> None:
        """Delete the folder."""
        self._journal.remove_folder(self._number)


@attrs.frozen
class Mount:
    """A file or folder that a host has in addition to those of its image.

    Attributes:
        path: where the programs see it; made if it is missing. Links in it are the image's.
        source: a volume; a file of the machine, which is read-only; a folder of the machine, whose
            changes stay on the host's disk; or None for an empty folder in memory.
        sub_path: the file or folder of a volume to mount; a folder is made if it is missing.
        read_only: whether writes are refused.
        size_bytes: the capacity of a folder in memory.
        device: the folder of the `Volume` that programs see as a device of its own.
        in_memory: whether programs see a volume as tmpfs, which disk faults spare, or as ext4.
    """

    path: str
    source: Volume | Path | None = None
    sub_path: str = ""
    read_only: bool = False
    size_bytes: int = 1 << 30
    device: str = ""
    in_memory: bool = False


def make_folder(path: Path, mode: int = 0o755) -> None:
    """Make a folder with permissions that do not depend on the umask."""
    path.mkdir()
    path.chmod(mode)


def copy_ownership(about: os.stat_result, path: Path | str, more_access: int = 0) -> None:
    """Give a file or folder of a host the owner, group and mode of one of the machine."""
    # An ordinary user is root on the hosts, and the machine's other users have no numbers there.
    if not os.getuid() and keeper().has_all_users:
        with suppress(OSError):  # in a rootless container, some have none either
            os.chown(path, about.st_uid, about.st_gid)
    Path(path).chmod(stat.S_IMODE(about.st_mode) | more_access)


def bytecode_layer(folder: Path, files: Mapping[Path, bytes], layer: Path) -> Path:
    """Return a layer that adds files to a folder of the machine; make it unless it exists."""
    if not layer.exists():
        for parent in sorted({parent for path in files for parent in path.parents}):
            make_folder(layer / parent)
        for path, content in files.items():
            (layer / path).write_bytes(content)
            (layer / path).chmod(0o644)
        for parent in {parent for path in files for parent in path.parents}:
            with suppress(OSError):  # the machine has no such __pycache__
                copy_ownership((folder / parent).stat(), layer / parent)
    return layer


def layers_of(folder: Path) -> Iterator[tuple[str, Path]]:
    """Yield the mount sources that together show a real folder, each with its path in it.

    That is the folder itself, unless there are mounts in it, such as ``/etc/hosts`` in containers:
    in a user namespace, the kernel refuses it as a layer of an overlay. Nor may a layer contain
    the hosts' own files.
    """
    folder = folder.resolve()
    points = _mount_points(Path("/proc/self/mounts").read_bytes())
    return _overlay_layers(folder, "", [str(keeper().location), *points])


@lru_cache(maxsize=1)
def _mount_points(table: bytes) -> tuple[str, ...]:
    points = (line.split(b" ")[1] for line in table.splitlines())
    return tuple(os.fsdecode(re.sub(rb"\\(\d{3})", _unescape_octal, point)) for point in points)


def _unescape_octal(match: re.Match[bytes]) -> bytes:
    return bytes([int(match[1], 8)])


def _overlay_layers(source: Path, path: str, obstacles: list[str]) -> Iterator[tuple[str, Path]]:
    prefix = os.path.join(source, "")  # noqa: PTH118 - one slash at the end, also for /
    if not any(obstacle.startswith(prefix) for obstacle in obstacles):
        yield path, source
        return
    # A copy of all is cheaper than a mount for each of the hundred folders in /etc.
    whole = source == Path("/etc")
    entries = () if whole else sorted(source.iterdir())
    version = sha256(os.fsencode(source))
    for entry in entries:
        with suppress(OSError):
            if not entry.is_dir() and (about := entry.lstat()).st_size <= _SMALL_BYTES:
                version.update(ascii((entry.name, about.st_size, about.st_ctime_ns)).encode())
    copy = keeper().base / f"copy-{version.hexdigest()[:16]}"
    if not copy.exists():
        _copy(source, copy, whole=whole)
    yield path, copy
    for entry in entries:
        is_ours = entry.parent == keeper().location.parent and entry.name.startswith("kactors-")
        if entry in _KERNEL_FOLDERS or is_ours or os.path.lexists(copy / entry.name):
            continue
        if (entry.is_dir() and os.access(entry, os.R_OK | os.X_OK)) or entry.is_file():
            yield from _overlay_layers(entry, f"{path}/{entry.name}", obstacles)


def _copy(source: Path, copy: Path, *, whole: bool) -> None:
    """Copy the links and small files of a folder, or all its files and folders."""
    make_folder(copy, stat.S_IMODE(source.stat().st_mode) | stat.S_IRWXU)
    for entry in source.iterdir():
        with suppress(OSError):  # an ordinary user cannot read all
            about = entry.lstat()
            is_copied = stat.S_ISREG(about.st_mode) and (whole or about.st_size <= _SMALL_BYTES)
            if is_copied or stat.S_ISLNK(about.st_mode):
                shutil.copy2(entry, copy / entry.name, follow_symlinks=False)
            elif whole and stat.S_ISDIR(about.st_mode):
                _copy(entry, copy / entry.name, whole=True)
            os.lchown(copy / entry.name, about.st_uid, about.st_gid)
