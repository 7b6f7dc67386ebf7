"""Creates, lists, renames and deletes the files of a program's host."""

from __future__ import annotations

import errno
import os
import stat
from collections.abc import Callable
from functools import partial
from typing import Any, Final, Self

from kactors.programs.current import current
from kactors.programs.files.host_files import named, os_error
from kactors.programs.files.surviving_files import note_open
from kactors.programs.patches.file_calls import OF_LINKS, Call
from kactors.storage.disk_faults import DiskOperation


def access(call: Call, path: Any, *rest: Any, **options: Any) -> Any:
    """Return whether a path can be used; unlike the other calls, raise no error for a bad one."""
    try:
        return call.pass_on(path, *rest, **options)
    except OSError:
        return False


def look(call: Call, path: Any, *rest: Any, **options: Any) -> Any:
    """Implement functions such as `os.stat`."""
    return call.pass_on(path, *rest, **options)


def list_attributes(call: Call, path: Any = None, **options: Any) -> Any:
    """Implement `os.listxattr`."""
    return call.pass_on("." if path is None else path, **options)


def of_descriptor(function: Callable[..., Any]) -> Callable[..., Any]:
    """Return an implementation whose first parameter is called ``fd``, as in `os.fchmod`."""
    return lambda call, fd, *rest, **options: function(call, fd, *rest, **options)  # noqa: PLW0108 - renames


def change_status(call: Call, path: Any, *rest: Any, **options: Any) -> Any:
    """Implement functions such as `os.chmod`."""
    follow = options.get("follow_symlinks", call.original.__name__ not in OF_LINKS)
    is_touch = call.original.__name__ == "utime" and not any((*rest, *map(options.get, _TIMES)))
    if isinstance(path, int):
        call.claim_descriptor(path)
        if (name := call.to_change(path)) and not call.host.owns(name):
            return None  # a folder of the machine, which keeps its status
        with call.changing(path):
            return call.host.touch(path) if is_touch else call.original(path, *rest, **options)
    if not (name := call.to_change(path, options.get("dir_fd"), follow=follow)):
        call.pass_on(path, *rest, **options)
        if is_touch:
            call.date_shared(path, options.get("dir_fd"))
        return None
    with call.changing(path):
        real = call.host.claim(name)
        return call.host.touch(real) if is_touch else call.original(real, *rest, **options)


_TIMES: Final = ("times", "ns")


def create(call: Call, path: Any, *rest: Any, **options: Any) -> None:
    """Implement `os.mkdir`, `os.mkfifo` and `os.mknod`."""
    if not (name := call.to_change(path, options.get("dir_fd"), follow=False)):
        call.pass_on(path, *rest, **options)
        call.date_shared(path, options.get("dir_fd"))
        return
    call.host.mirror.announce_creation(name)
    with call.changing(path):
        if os.path.lexists(call.host.real(name)):
            raise os_error(errno.EEXIST, name)
        real = call.host.claim(name)
        call.host.mirror.check_creation(name)
        call.original(real, *rest, **options)
        call.host.created(name)


def symlink(call: Call, src: Any, dst: Any, *_: Any, dir_fd: Any = None, **__: Any) -> None:
    """Implement `os.symlink`."""

    def add_name(real: Any, **options: Any) -> None:
        call.original(src, real, **options)

    create(call._replace(original=add_name), dst, dir_fd=dir_fd)


def link(call: Call, src: Any, dst: Any, **options: Any) -> None:
    """Implement `os.link`."""
    follow = options.get("follow_symlinks", True)
    old = call.to_change(src, options.get("src_dir_fd"), follow=follow)
    if not old and not call.to_change(dst, options.get("dst_dir_fd"), follow=False):
        call.original(call.to_read(src), call.to_read(dst), **options)
        return
    if not old or not call.to_change(dst, options.get("dst_dir_fd"), follow=False):
        raise os_error(errno.EXDEV, src)
    with call.changing(src):
        os.lstat(real := call.host.claim(old))  # raises if there is nothing
    add_name = partial(call.original, real, follow_symlinks=False)
    create(call._replace(original=add_name), call.spelled(dst, options.get("dst_dir_fd")))


def remove(call: Call, path: Any, *, dir_fd: int | None = None) -> None:
    """Implement `os.unlink` and `os.rmdir`."""
    if not (name := call.to_change(path, dir_fd, follow=False)):
        call.pass_on(path, dir_fd=dir_fd)
        call.date_shared(path, dir_fd)
        return
    host = call.host
    host.mirror.announce(DiskOperation.DELETE, name)
    with call.changing(path):
        os.lstat(host.real(name))  # raises if there is nothing
        is_rmdir = call.original.__name__ == "rmdir"
        real = host.claim_for_removal(name) if is_rmdir else host.claim(name)
        host.mirror.check("write_error", name)
        about = os.lstat(real)
        call.original(real)
        host.forget(about)
        host.mirror.change(removed=name)
        host.date_changes(name)


def rename(
    call: Call, src: Any, dst: Any, *, src_dir_fd: Any = None, dst_dir_fd: Any = None
) -> None:
    """Implement `os.rename`."""
    host = call.host
    old = call.to_change(src, src_dir_fd, follow=False)
    new = call.to_change(dst, dst_dir_fd, follow=False)
    source = call.to_read(src, src_dir_fd, follow=False)
    target = call.to_read(dst, dst_dir_fd, follow=False)
    if not new and call.locate(dst, follow=False) and current.thread is not None:  # not bytecode
        note_open(current.thread.process, dst, "w")
    if not old and not new:
        call.original(source, target, src_dir_fd=src_dir_fd, dst_dir_fd=dst_dir_fd)
        call.date_shared(src, src_dir_fd)
        call.date_shared(dst, dst_dir_fd)
        return
    host.mirror.announce(DiskOperation.RENAME, old or new)
    with call.changing(src, dst):
        source = host.claim_tree(old) if old else source
        target = host.claim(new) if new else target
        if new and not host.owns(new):  # a folder of the machine, which looks empty in the root
            if not stat.S_ISDIR(os.lstat(source).st_mode) and not old.startswith(f"{new}/"):
                raise os_error(errno.EISDIR, old)
            host.claim_for_removal(new)
        host.mirror.check("write_error", old)
        if old and not host.mirror.has(old) and os.path.lexists(source):
            host.adopt(old)
        replaced = os.lstat(target) if os.path.lexists(target) else None
        if replaced is not None and old and new and _are_two_files(os.lstat(source), replaced):
            os.unlink(target)  # or ext4 would write the new file to the machine's disk at once
        call.original(source, target)
        if os.path.lexists(source):  # both are names of one file, so nothing has happened
            return
        for name in filter(None, (old, new)):
            host.date_changes(name)
        if replaced is not None:
            host.forget(replaced)
        if not old or not new:  # into a shared folder, or out of it
            host.adopt_changes()
        elif content := host.mirror.file(old):
            host.mirror.change(removed=old, added=new, content=content)
        else:
            host.mirror.move_directory(old, new)


def _are_two_files(one: os.stat_result, other: os.stat_result) -> bool:
    are_regular = stat.S_ISREG(one.st_mode) and stat.S_ISREG(other.st_mode)
    return are_regular and not os.path.samestat(one, other)


class _Entry:
    """An `os.DirEntry` with the path that the program knows."""

    def __init__(self, name: str, entry: os.DirEntry[str], folder: Any, on_host: str) -> None:
        self._entry = entry
        # The host's link may lead to a file of the machine, or vice versa.
        self._link = entry.is_symlink() and os.path.join(on_host, name)
        self.name: Any = os.fsencode(name) if isinstance(folder, bytes) else name
        self.path = self.name if isinstance(folder, int) else os.path.join(folder, self.name)

    def __fspath__(self) -> Any:
        return self.path

    def __getattr__(self, name: str) -> Any:
        method = getattr(self._entry, name)
        if not self._link or name not in _FOLLOWING:
            return method
        return lambda *, follow_symlinks=True: (
            _FOLLOWING[name](self._link) if follow_symlinks else method(follow_symlinks=False)
        )


def _leads_to(has_type: Callable[[int], bool], link: str) -> bool:
    """Test the type of a link's target; unlike `os.path.isdir`, raise unless it is just missing."""
    try:
        return has_type(os.stat(link).st_mode)
    except FileNotFoundError:
        return False


_FOLLOWING: Final[dict[str, Callable[..., Any]]] = {
    "is_dir": partial(_leads_to, stat.S_ISDIR),
    "is_file": partial(_leads_to, stat.S_ISREG),
    "stat": os.stat,
}


class _Entries:
    """The result of `os.scandir`."""

    def __init__(self, entries: list[_Entry]) -> None:
        self._entries = iter(entries)

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> _Entry:
        return next(self._entries)

    def __enter__(self) -> Self:
        return self

    def close(self, *_: object) -> None:
        """Do nothing, because the folder has been read."""

    __exit__ = close


def scan(call: Call, path: Any = None) -> Any:
    """Implement `os.scandir` and `os.listdir`."""
    folder = "." if path is None else path if isinstance(path, int) else os.fspath(path)
    name = call.locate(folder)
    if name and call.host.executables is not None:
        for entry in call.host.names_on_either_side(name):
            call.locate(os.path.join(name, entry), follow=False)  # which notices a difference
    mounted = _mounted_in(call, name)
    if not name or (call.to_read(folder) is folder and not call.host.differs(name) and not mounted):
        return call.original(path)
    with named(folder):
        if call.original.__name__ == "scandir":
            entries = {entry.name: entry for entry in call.host.scan(name)} | mounted
            return _Entries([_Entry(key, entries[key], folder, name) for key in sorted(entries)])
        names = sorted({*call.host.names(name), *mounted})
    return [*map(os.fsencode, names)] if isinstance(folder, bytes) else names


def _mounted_in(call: Call, folder: str) -> dict[str, os.DirEntry[str]]:
    """Return the real entries of the process's own files in a folder, by their names there."""
    return {
        os.path.basename(path): entry
        for path, file in call.files.mounts.items()
        if os.path.dirname(path) == folder and os.path.exists(file)
        for entry in call.host.scan(os.path.dirname(file))
        if entry.name == os.path.basename(file)
    }


def change_directory(call: Call, path: Any) -> None:
    """Implement `os.chdir`."""
    name = call.locate(path) or os.path.abspath(call.spelled(path))
    if not stat.S_ISDIR(os.stat(path).st_mode):
        raise os_error(errno.ENOTDIR, path)
    call.files.directory = name


def working_directory(call: Call) -> Any:
    """Implement `os.getcwd`."""
    return call.files.directory or call.original()
