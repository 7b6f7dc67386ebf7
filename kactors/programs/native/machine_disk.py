"""The disk of a host without an image: the machine's programs and users, but none of its state."""

from __future__ import annotations

import os
import stat
import weakref
from collections.abc import Iterator
from contextlib import suppress
from functools import cache, partial
from hashlib import sha256
from pathlib import Path
from typing import Any, Final

from kactors.programs.native.disk import HostFolder
from kactors.programs.native.mounts import Mount
from kactors.programs.native.sandbox import Sandbox
from kactors.programs.network.name_server import NAMESERVER
from kactors.system import platforms
lazy from kactors.programs.native.disk_copy import DiskCopy
lazy from kactors.programs.native.process import NativeProcess
lazy from kactors.runtime.sim import SimHost

HOME: Final = "/home/program"
"""The path at which programs see the folder in which kactors was started."""

SYSTEM: Final = tuple(
    Path("/", name)
    for name in ("bin", "etc", "gnu", "lib", "lib32", "lib64", "nix", "opt", "sbin", "usr")
)
"""The folders of the machine that every host sees."""

OWN_FOLDERS: Final = {
    **dict.fromkeys(("home", "home/program", "mnt", "run", "srv", "var"), 0o755),
    **dict.fromkeys(("var/cache", "var/lib", "var/log", "var/spool"), 0o755),
    **dict.fromkeys(("run/lock", "tmp", "var/tmp"), 0o1777),
    "root": 0o700,
}
"""The empty folders that every host begins with, and their modes."""

OWN_SETTINGS: Final = frozenset(
    f"/etc/{name}"
    for name in (
        *("group", "gshadow", "hostname", "hosts", "localtime", "machine-id", "nsswitch.conf"),
        *("passwd", "resolv.conf", "shadow"),
    )
)
"""The files that differ from the machine's on a new host."""

_LINKS: Final = {
    "etc/localtime": "/usr/share/zoneinfo/UTC",
    "var/lock": "../run/lock",
    "var/run": "../run",
}
_STATE: Final = ("var/cache", "var/lib", "var/log", "var/spool")
_WRITE_BACK_NS: Final = 30_000_000_000  # as in power.c
_MOST_ENDED: Final = 16
_disks: weakref.WeakKeyDictionary[SimHost, MachineDisk] = weakref.WeakKeyDictionary()


class MachineDisk:
    """The folder of a host's executables, through its reboots and the wipes of its disk.

    Attributes:
        start: the folder of the machine that is shown as `HOME`.
        image: a root file system that the host has instead of the machine's folders, if it is set
            before the first program starts.
        prepared: the files that it begins with, also after a wipe; see `prepared_disks`.
        prepared_by: identifies the commands that have made these.
        directory: the working directory of programs that name none.
        other_folders: the working directories that are folders of the machine outside of `start`.
        folders: the present one last, after those that were wiped.
    """

    def __init__(self) -> None:
        self.start = Path.cwd()
        self.image: Path | None = None
        self.prepared: DiskCopy | None = None
        self.prepared_by: object = None
        self.directory = HOME
        self.other_folders: dict[Path, None] = {}
        self.folders: list[HostFolder] = []
        self._wipes = self._incarnation = -1
        self._tracers: dict[NativeProcess, int | None] = {}
        """Programs in the order of their starts, with the world's time of their ends."""

    @staticmethod
    def of(host: SimHost) -> MachineDisk:
        """Return the disk of a host."""
        if host not in _disks:
            disk = _disks[host] = MachineDisk()
            host.on_crash.append(partial(disk._on_crash, host))
            host.on_close.insert(0, disk.end_tracers)  # before the files are deleted
        return _disks[host]

    def path_on_host(self, path: str) -> str:
        """Return the path at which executables find what has a path in the interpreter."""
        if self.start != self.start.parent and Path(path).is_relative_to(self.start):
            return str(HOME / Path(path).relative_to(self.start))
        return path

    def directory_for(self, directory: str) -> str:
        """Return the path on the host of a working directory, which the host shows from now on."""
        if not directory or self.image:
            return directory
        path = Path(self.path_on_host(directory))
        is_own = str(path)[1:] in ("", *OWN_FOLDERS) or path.parts[1] in ("run", "var")
        is_shown = any(map(path.is_relative_to, (Path(HOME), *SYSTEM)))
        if not is_own and not is_shown and path.is_dir():
            self.other_folders[path] = None
        return str(path)

    def folder_after(self, wipes: int) -> HostFolder | None:
        """Return the folder, if a program has started since so many wipes of the disk."""
        return self.folders[-1] if wipes == self._wipes else None

    def boot(self, host: SimHost, address: str, wipes: int) -> HostFolder:
        """Return the folder for a program that starts now."""
        if wipes != self._wipes:
            self.end_tracers()
            if self.folders:
                self.folders[-1].remove()
                self.folders[-1].sandbox.remove()
            sandbox = Sandbox(host, host.name, init=True)
            self.folders.append(
                _image_folder(host, sandbox, address, self.image)
                if self.image
                else machine_folder(host, sandbox, address, self.start, self.prepared)
            )
            for other in sorted(self.other_folders):
                # In place, so that a prepared disk keeps what is written there.
                if not any(parent in self.other_folders for parent in other.parents):
                    self.folders[-1].make_directory(str(other))
                    self.folders[-1].mount(Mount(str(other), other), in_place=True)
        elif host.incarnation != self._incarnation:
            self.folders[-1].sandbox.reboot()
        self._wipes, self._incarnation = wipes, host.incarnation
        return self.folders[-1]

    def note_start(self, process: NativeProcess) -> None:
        """Register a program, so that it is killed when its host crashes."""
        self._tracers[process] = None

    def note_end(self, process: NativeProcess) -> None:
        """Kill a program; keep its tracer while a power failure could still undo its writes."""
        now_ns = process.host.kernel.now_ns
        if process in self._tracers and self._tracers[process] is None:
            self._tracers[process] = now_ns
            if not process.retire():
                del self._tracers[process]
        ended = [(other, at_ns) for other, at_ns in self._tracers.items() if at_ns is not None]
        for index, (other, at_ns) in enumerate(ended):
            if now_ns - at_ns > _WRITE_BACK_NS or index < len(ended) - _MOST_ENDED:
                del self._tracers[other]
                other.end(power=False)

    def _on_crash(self, host: Any) -> None:
        # The host still answers, so only its processes have died and the page cache stays.
        if host.network.stack.answers:
            for process in tuple(self._tracers):
                self.note_end(process)
        else:
            self.end_tracers(power=True)

    def end_tracers(self, *, power: bool = False) -> None:
        """Kill all programs; what they have written is durable, unless the power has failed."""
        while self._tracers:  # the newest first: its writes may lie over those of others
            self._tracers.popitem()[0].end(power=power)


def machine_folder(
    host: SimHost, sandbox: Sandbox, address: str, start: Path, prepared: DiskCopy | None = None
) -> HostFolder:
    """Return a new root with the machine's programs, and with the folder ``start`` as `HOME`."""
    create = prepared.restore if prepared else partial(_create_initial_files, sandbox.hostname)
    folder = HostFolder(host, sandbox, partial(create, address))
    for path in _system_folders():
        folder.mount(Mount(str(path), path), in_place=True)
    folder.mount(Mount(HOME, start), in_place=True)
    return folder


def _image_folder(host: SimHost, sandbox: Sandbox, address: str, image: Path) -> HostFolder:
    """Return a new root with the files of an image, and those that a container runtime adds."""
    texts = _etc_files(sandbox.hostname, address)
    files = {f"/etc/{name}": texts[name].encode() for name in ("hostname", "hosts", "resolv.conf")}
    # Pods of images without this folder mount an emptyDir there.
    mounts = [] if (image / "tmp").exists() else [Mount("/tmp", None, size_bytes=1 << 30)]  # noqa: S108 - the host's
    return HostFolder(host, sandbox, image, mounts, files)


def disk_of(host: SimHost) -> Path | None:
    """Return the directory with the files of a host's executables; None if there were none.

    It exists until the world is closed.
    """
    disk = _disks.get(host)
    return disk.folders[-1].path if disk and disk.folders else None


def _create_initial_files(hostname: str, address: str, disk: Path) -> None:
    """Create a new host's files; without pathlib, which would double the time."""
    top = os.open(disk, platforms.O_PATH)
    try:
        folders, links = _initial_folders()
        for name, mode, user, group in folders:
            os.mkdir(name, dir_fd=top)
            os.chmod(name, mode, dir_fd=top)
            try:
                if user or group:
                    os.chown(name, user, group, dir_fd=top)
            except OSError:  # an ordinary user cannot give it away, and its package writes to it
                os.chmod(name, 0o777, dir_fd=top)  # noqa: S103 - within a private folder
        for name, target in links.items():
            os.symlink(target, name, dir_fd=top)
        for name, text in _etc_files(hostname, address).items():
            file = os.open(f"etc/{name}", os.O_WRONLY | os.O_CREAT, dir_fd=top)
            os.fchmod(file, 0o644)
            os.write(file, os.fsencode(text))
            os.close(file)
    finally:
        os.close(top)


def _etc_files(hostname: str, address: str) -> dict[str, str]:
    return {
        "hostname": f"{hostname}\n",
        "hosts": f"127.0.0.1 localhost\n{address} {hostname}\n",
        "machine-id": f"{sha256(hostname.encode()).hexdigest()[:32]}\n",
        "nsswitch.conf": "passwd: files\ngroup: files\nshadow: files\nhosts: files dns\n",
        "resolv.conf": f"nameserver {NAMESERVER}\noptions ndots:1\n",
        **_account_files(),
    }


@cache
def _initial_folders() -> tuple[list[tuple[str, int, int, int]], dict[str, str]]:
    """Return the folders of a new host with their modes, users and groups; and its links."""
    modes = {path.name: 0o755 for path in _system_folders()} | OWN_FOLDERS
    folders = [(name, mode, 0, 0) for name, mode in modes.items()]
    for name, about in _state_folders().items():
        if name not in modes:
            folders.append((name, stat.S_IMODE(about.st_mode), about.st_uid, about.st_gid))
    links = {path.name: str(path.readlink()) for path in SYSTEM if path.is_symlink()}
    return folders, links | _LINKS


@cache
def _system_folders() -> list[Path]:
    return [path for path in SYSTEM if path.is_dir() and not path.is_symlink()]


def _state_folders() -> dict[str, os.stat_result]:
    """Return the folders in which the machine's packages keep state, such as /var/lib/nginx."""
    folders = {
        f"{parent}/{folder.name}": about
        for parent in _STATE
        for folder, about in _subfolders(Path("/", parent))
        if about.st_uid or Path("/etc", folder.name).is_dir()
    }
    # Not from the machine's /run, which depends on the services that run at the moment.
    for name, about in tuple(folders.items()):
        if name.startswith("var/lib/") and about.st_uid:
            folders[name.replace("var/lib", "run", 1)] = about
    return folders


def _subfolders(parent: Path) -> Iterator[tuple[Path, os.stat_result]]:
    with suppress(OSError):
        for entry in sorted(parent.iterdir()):
            if stat.S_ISDIR((about := entry.lstat()).st_mode):
                yield entry, about


@cache
def _account_files() -> dict[str, str]:
    """Return the files of users and groups: those of the machine's packages, without passwords."""
    users = _system_accounts(
        "passwd",
        "root:x:0:0:root:/root:/bin/sh",
        f"program:x:1000:1000::{HOME}:/bin/sh",
        "nobody:x:65534:65534:nobody:/nonexistent:/usr/sbin/nologin",
    )
    groups = _system_accounts("group", "root:x:0:", "program:x:1000:", "nogroup:x:65534:")
    return {
        "passwd": "".join(f"{line}\n" for line in users.values()),
        "group": "".join(f"{line}\n" for line in groups.values()),
        "shadow": "".join(f"{name}:*:19000:0:99999:7:::\n" for name in users),
        "gshadow": "".join(f"{name}:*::\n" for name in groups),
    }


def _system_accounts(database: str, *required: str) -> dict[str, str]:
    """Return the lines by name, without regular users (IDs from 1000 to 59999)."""
    lines: list[str] = []
    with suppress(OSError):
        lines = os.fsdecode(Path("/etc", database).read_bytes()).splitlines()
    accounts: dict[str, str] = {}
    for line in (*lines, *required):
        name, _, number, *_ = (*line.split(":"), "", "")
        if line in required or (number.isdigit() and int(number) not in range(1000, 60_000)):
            accounts.setdefault(name, line)
    return accounts
