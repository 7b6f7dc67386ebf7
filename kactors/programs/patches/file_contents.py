"""Opens, writes and syncs the files of a program's host, through the faults of its disk."""

from __future__ import annotations

import errno
import fcntl
import io
import os
import shutil
import stat
import weakref
from contextlib import suppress
from functools import partial
from typing import Any, Final

from kactors.programs.current import current
from kactors.programs.files.host_files import HostFiles, named, os_error
from kactors.programs.files.open_files import on_machine
from kactors.programs.patches.file_calls import Call
from kactors.storage.disk_faults import DiskOperation
lazy from kactors.storage.medium import Content

_WRITING: Final = os.O_WRONLY | os.O_RDWR | os.O_CREAT | os.O_TRUNC
_LOCK_POLL_SECONDS: Final = 0.01


# -- opening ---------------------------------------------------------------------------------


def open_descriptor(
    call: Call, path: Any, flags: int, mode: int = 0o777, *, dir_fd: int | None = None
) -> int:
    """Implement `os.open`."""
    host = call.host
    follow = not flags & (os.O_NOFOLLOW | os.O_EXCL)
    name = call.to_change(path, dir_fd, follow=follow) if flags & _WRITING else ""
    if name:
        if flags & os.O_DIRECTORY:  # which is a part of Linux's O_TMPFILE
            host.mirror.announce(DiskOperation.CREATE, f"{name}/(unnamed)")
        elif flags & (os.O_TRUNC | os.O_EXCL):
            host.mirror.announce(DiskOperation.CREATE, name)
        elif flags & os.O_CREAT:
            host.mirror.announce_creation(name)
        with call.changing(path):
            number = _open_for_writing(host, name, flags, mode)
    else:
        with named(path):
            real = call.to_read(path, dir_fd, follow=follow)
            if real is not path and host.owns(call.locate(path, dir_fd, follow=follow)):
                host.mirror.check("read_error")
            with on_machine():
                number = os.open(real, flags, mode, dir_fd=dir_fd)
    about = os.fstat(number)
    descriptors, entry = call.files.descriptors, (call.spelled(path, dir_fd), about)
    host.readers.pop(number, None)
    if flags & _WRITING and not name:
        _note_shared(call, path, dir_fd, about)
    is_of_machine = stat.S_ISREG(about.st_mode) and not host.content_of(about)
    if is_of_machine or stat.S_ISDIR(about.st_mode) or host.content_of(about):
        descriptors[number] = entry
    if is_of_machine and (name := call.to_change(path, dir_fd, only_reads=True)):
        host.readers[number] = name, lambda: descriptors.get(number) is entry
    return number


def _note_shared(call: Call, path: Any, dir_fd: int | None, about: os.stat_result) -> None:
    """If a file that was opened for writing is shared, let the host's clock date its changes."""
    if stat.S_ISREG(about.st_mode) and call.host.shares(call.locate(path, dir_fd)):
        call.host.shared_files.add(_identity(about))
        if not about.st_size:  # it has been created or truncated
            call.date_shared(path, dir_fd)


def _identity(about: os.stat_result) -> tuple[int, int]:
    return about.st_dev, about.st_ino


def _is_shared(host: HostFiles, number: int) -> bool:
    return bool(host.shared_files) and _identity(os.fstat(number)) in host.shared_files


def _date_shared(host: HostFiles, number: int) -> None:
    if _is_shared(host, number):
        with on_machine(), suppress(PermissionError):  # it belongs to another user
            host.touch(number)


def _open_for_writing(host: HostFiles, name: str, flags: int, mode: int) -> int:
    real = host.claim(name)
    is_new = bool(flags & os.O_CREAT) and not os.path.lexists(real)
    if is_new:
        host.mirror.check_creation(name)
    number = os.open(real, flags, mode)
    if is_new:
        host.created(name)
    if (is_new or flags & os.O_TRUNC) and (content := host.content_of(os.fstat(number))):
        host.mirror.resize(content, 0)
        host.touch(number)
    return number


def open_file(call: Call, *arguments: Any, **options: Any) -> Any:
    """Implement `open`, whose original calls `open_raw_file`."""
    opened = call.original(*arguments, **options)
    buffered = getattr(opened, "buffer", opened)
    call.files.wrapped(getattr(buffered, "raw", buffered), opened)
    return opened


def open_raw_file(
    call: Call, raw: Any, file: Any, mode: str = "r", closefd: bool = True, opener: Any = None
) -> None:
    """Implement the constructor of `io.FileIO`."""
    closefd = closefd and file not in (0, 1, 2)  # the standard streams belong to the test
    is_path = opener is None and not isinstance(file, int)
    only_reads = set(mode).isdisjoint("wax+")
    if is_path and (call.to_change(file, only_reads=only_reads) or call.to_read(file) is not file):
        opener = partial(os.open, mode=0o666)
    call.original(raw, file, mode, closefd, opener)
    number, reference = io.FileIO.fileno(raw), weakref.ref(raw)
    if closefd:
        name, is_open = call.host.readers.get(number, ("", bool))
        if is_open():  # from now on the file object knows that
            call.host.readers[number] = name, lambda: not getattr(reference(), "closed", True)
        if call.files.descriptors.pop(number, None):
            call.files.opened(raw)
    about = os.fstat(number)
    if call.host.content_of(about):
        raw._host_files = call.host
        if closefd:
            call.files.opened(raw)
    elif not only_reads:
        if is_path:
            _note_shared(call, file, None, about)
        if _is_shared(call.host, number):
            raw._host_files, raw._is_shared = call.host, True


class RawMethod:
    """A method of `io.FileIO` that leads the files of hosts through their disks.

    Other files get the method in C itself, so that no signal can separate a call from its result.
    That path uses no global or built-in name, because those are gone at Python's last flush.
    """

    def __init__(self, name: str) -> None:
        self._name, self._original = name, getattr(io.FileIO, name)

    def __get__(self, raw: Any, owner: type) -> Any:
        if raw is None:
            return lambda *arguments: self.__get__(arguments[0], owner)(*arguments[1:])
        if (host := raw.__dict__.get("_host_files")) is None:
            return self._original.__get__(raw, owner)
        return partial(self._call, host, raw)

    def _call(self, host: HostFiles, raw: io.FileIO, *arguments: Any) -> Any:
        if "_is_shared" in raw.__dict__:
            result = self._original(raw, *arguments)
            if not self._name.startswith("read"):
                _date_shared(host, raw.fileno())
            return result
        if self._name.startswith("read"):
            host.mirror.check("read_error")
        elif raw.writable():
            if self._name == "write":
                return _write_to(host, raw.fileno(), *arguments)
            size = raw.tell() if arguments in ((), (None,)) else arguments[0]
            _resize(host, raw.fileno(), size)
            return size
        return self._original(raw, *arguments)


def close(call: Call, fd: int) -> None:
    """Implement `os.close`."""
    call.files.descriptors.pop(fd, None)
    call.original(fd)


def duplicate(call: Call, number: int) -> int:
    """Implement `os.dup`."""
    copy: int = call.original(number)
    if number in call.files.descriptors or _content(call, copy):
        call.files.descriptors[copy] = call.spelled(number), os.fstat(copy)
    return copy


def read_descriptor(call: Call, number: int, *rest: Any) -> Any:
    """Implement functions such as `os.read`."""
    if _content(call, number) is not None:
        call.host.mirror.check("read_error")
    return call.original(number, *rest)


def lock(call: Call, fd: Any, operation: int) -> None:
    """Implement `fcntl.flock`; a lock on the machine's file would be one for all hosts."""
    if not operation & fcntl.LOCK_UN:
        call.files.has_locked = True
        call.claim_descriptor(fd if isinstance(fd, int) else fd.fileno())
    while (thread := current.thread) is not None and not operation & fcntl.LOCK_NB:
        with suppress(BlockingIOError):  # the holder could not run during a real wait
            call.original(fd, operation | fcntl.LOCK_NB)
            return
        thread.sleep(_LOCK_POLL_SECONDS)
    call.original(fd, operation | fcntl.LOCK_NB)


# -- writing and syncing ---------------------------------------------------------------------


def _write_to(host: HostFiles, number: int, data: Any, offset: int | None = None) -> int:
    content = host.content_of(os.fstat(number))
    if content is None:  # deleted, or closed by a crash
        return os.write(number, data)
    host.mirror.announce(DiskOperation.WRITE, content)
    flags, data = fcntl.fcntl(number, fcntl.F_GETFL), bytes(memoryview(data))
    start = os.lseek(number, 0, os.SEEK_CUR) if offset is None else offset
    start = os.fstat(number).st_size if flags & os.O_APPEND else start
    data = data[: host.mirror.room_for(content, start, len(data))]
    with on_machine():
        count = os.write(number, data) if offset is None else os.pwrite(number, data, offset)
        host.touch(number)
    host.mirror.write(content, start, data[:count])
    if flags & os.O_DSYNC:  # without a wait, because the caller may hold the lock of a buffer
        host.mirror.sync(content, None)
    return count


def write_descriptor(call: Call, number: int, data: Any, *offset: int) -> Any:
    """Implement `os.write` and `os.pwrite`."""
    if _content(call, number) is None:
        count = call.original(number, data, *offset)
        _date_shared(call.host, number)
        return count
    return _write_to(call.host, number, data, *offset)


def write_vector(call: Call, number: int, parts: Any) -> Any:
    """Implement `os.writev`."""
    if _content(call, number) is None:
        count = call.original(number, parts)
        _date_shared(call.host, number)
        return count
    return _write_to(call.host, number, b"".join(parts))


def copy_in_kernel(call: Call, *arguments: Any, **options: Any) -> Any:
    """Refuse as some file systems do, so that callers such as `shutil` write instead."""
    named = [options[name] for name in ("src", "dst", "in_fd", "out_fd") if name in options]
    if any(_content(call, number) for number in (*arguments[:2], *named)):
        raise os_error(errno.EINVAL, "")
    count = call.original(*arguments, **options)
    place = 0 if call.original.__name__ == "sendfile" else 1  # of the target
    if len(arguments) > place:
        _date_shared(call.host, arguments[place])
    return count


def copy_by_writing(_: Call, source_f: Any, target_f: Any) -> None:
    """Copy for `Path.copy`, which would clone the file, or give up after `copy_in_kernel`."""
    shutil.copyfileobj(source_f, target_f)


def _content(call: Call, number: Any) -> Content | None:
    """Return the mirror of an open file, if it is one of the host's own."""
    return call.host.content_of(os.fstat(number if isinstance(number, int) else number.fileno()))


def _resize(host: HostFiles, number: int, size: int) -> None:
    if (content := host.content_of(os.fstat(number))) is not None:
        host.mirror.announce(DiskOperation.TRUNCATE, content)
    with on_machine():
        if content is not None:
            host.mirror.room_for(content, content.size, size - content.size)
        os.ftruncate(number, size)
        if content is not None:
            host.mirror.resize(content, size)
            host.touch(number)
    _date_shared(host, number)


def truncate(call: Call, path: Any, length: int) -> None:
    """Implement `os.truncate`."""
    with io.FileIO(path, "r+", closefd=not isinstance(path, int)) as file:
        _resize(call.host, file.fileno(), length)


def sync(call: Call, fd: Any) -> None:
    """Implement `os.fsync`."""
    thread, content = current.thread, _content(call, fd)
    if thread is None or call.files.lost:
        return
    if content is not None:
        call.host.mirror.sync(content, thread.sleep)
    elif isinstance(fd, int) and (folder := call.to_change(fd)):
        call.host.mirror.sync_directory(folder, thread.sleep)
    else:
        call.original(fd)


def sync_everything(call: Call) -> None:
    """Implement `os.sync`."""
    if not call.files.lost:
        call.host.mirror.write_back(everything=True)
