"""Leads the functions that take paths or descriptors to the files of a program's host.

These replacements lie over the others, and exist only once a program has been started. Each gets
a `Call`, and passes it on unchanged if it concerns the real machine.
"""

from __future__ import annotations

import io
import os
import ssl
import sys
import tempfile
import weakref
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import cache, wraps
from importlib import import_module
from importlib.machinery import SourceFileLoader
from typing import Any, Final

from kactors.programs.current import current
from kactors.programs.dispatchers import dispatcher
from kactors.programs.files.open_files import ending
from kactors.programs.patches import file_contents, file_databases, file_names
from kactors.programs.patches.file_calls import Call
from kactors.programs.patches.in_place import allow_changes, copy_of
from kactors.programs.patches.replacing import Replacement, replace, replacements_in
from kactors.programs.processes.thread import ProgramThread
from kactors.runtime.mocks import without_mocks


def _load_certificates(call: Call, context: Any, *paths: Any, **options: Any) -> None:
    options |= {key: call.to_read(path) for key, path in options.items() if path and "file" in key}
    real = (call.to_read(path) if path else path for path in paths[:2])
    call.original(context, *real, *paths[2:], **options)


def _cache_bytecode(call: Call, loader: Any, source: str, *rest: Any) -> None:
    """Bytecode is cached on the machine, so only that of the machine's modules is."""
    if not call.host.owns(call.locate(source)):
        call.original(loader, source, *rest)


_OF_OS: Final[dict[Callable[..., Any], str]] = {
    file_contents.open_descriptor: "open",
    file_contents.close: "close",
    file_contents.duplicate: "dup",
    file_contents.read_descriptor: "read pread readv preadv",
    file_contents.write_descriptor: "write pwrite",
    file_contents.write_vector: "writev",
    file_contents.copy_in_kernel: "sendfile copy_file_range splice",
    file_contents.truncate: "truncate ftruncate",
    file_contents.sync: "fsync fdatasync",
    file_contents.sync_everything: "sync",
    file_names.look: "stat statx lstat readlink statvfs pathconf getxattr",
    file_names.access: "access",
    file_names.list_attributes: "listxattr",
    file_names.of_descriptor(file_names.change_status): "fchmod fchown",
    file_names.change_status: "chmod lchmod chown lchown utime setxattr removexattr",
    file_names.create: "mkdir mkfifo mknod",
    file_names.symlink: "symlink",
    file_names.link: "link",
    file_names.remove: "remove unlink rmdir",
    file_names.rename: "rename replace",
    file_names.scan: "listdir scandir",
    file_names.change_directory: "chdir",
    file_names.of_descriptor(file_names.change_directory): "fchdir",
    file_names.working_directory: "getcwd",
    lambda _: os.fsencode(os.getcwd()): "getcwdb",
}
_OF_OTHERS: Final[dict[str, dict[str, Callable[..., Any]]]] = {
    "io": {"open": file_contents.open_file},
    "posix": {"_fcopyfile": file_contents.copy_in_kernel},
    "pathlib._os": {"copyfileobj": file_contents.copy_by_writing},
    "fcntl": {"flock": file_contents.lock},
    "_dbm": {"open": file_databases.open_database},
    "_gdbm": {"open": file_databases.open_database},
}
_OF_CONNECTIONS: Final[dict[str, Callable[..., Any]]] = {
    "__init__": file_databases.connect,
    "set_authorizer": file_databases.set_authorizer,
}


def _for_programs(original: Any, simulated: Callable[..., Any]) -> Any:
    original = copy_of(original)

    @wraps(original)
    @dispatcher
    def dispatch_by_process(*arguments: Any, **options: Any) -> Any:
        thread = current.thread
        files = ending.files if thread is None else thread.process.files
        if files is None or files.host is None:
            return original(*arguments, **options)
        return simulated(Call(original, files, files.host), *arguments, **options)

    return dispatch_by_process


_NAMES: Final = tempfile._RandomNameSequence  # type: ignore[attr-defined]  # not in the stubs
_next_name: Final = _NAMES.__next__


def _temporary_name(thread: ProgramThread, names: Any) -> Any:
    # tempfile keeps its generator for a process ID, which a process of an earlier run had too.
    if getattr(names, "process", None) != (process := weakref.ref(thread.process)):
        names.process, names._rng_pid = process, None
    return _next_name(names)


def _temporary_folder(_thread: ProgramThread) -> str:
    """Choose the folder as Python does, but without its trial file, whose write may wait."""
    if (named := os.environ.get("TMPDIR")) and os.path.isdir(named):
        return os.path.abspath(named)
    return "/tmp"  # noqa: S108 - the host's


class _Umask:
    """The real process's umask, as a variable that is exchanged with a program's own."""

    @property
    def value(self) -> int:
        _real_umask(mask := _real_umask(0o077))
        return mask

    @value.setter
    def value(self, mask: int) -> None:
        _real_umask(mask)


_real_umask: Final = copy_of(os.umask)


def _umask(thread: ProgramThread, mask: int) -> int:
    variables, before = thread.process.globals.variables, _real_umask(mask)
    if not any(isinstance(owner, _Umask) for owner, _, _ in variables):
        variables.append((_Umask(), "value", before))
    return int(before)


def replacements() -> Iterator[Replacement]:
    """Yield replacements for the functions that take paths or descriptors."""
    of_os = {name: function for function, names in _OF_OS.items() for name in names.split()}
    of_ssl = dict.fromkeys(("load_cert_chain", "load_verify_locations"), _load_certificates)
    allow_changes(io.FileIO)
    for name in ("read", "readall", "readinto", "write", "truncate"):
        yield io.FileIO, name, file_contents.RawMethod(name)
    yield from (
        *replacements_in(io.FileIO, {"__init__": file_contents.open_raw_file}, _for_programs),
        *replacements_in(os, of_os, _for_programs),
        *replacements_in(ssl.SSLContext, {**of_ssl}, _for_programs),
        *replacements_in(SourceFileLoader, {"_cache_bytecode": _cache_bytecode}, _for_programs),
        *replacements_in(os, {"umask": _umask}),
        *replacements_in(tempfile, {"_get_default_tempdir": _temporary_folder}),
        *replacements_in(_NAMES, {"__next__": _temporary_name}),
    )
    with suppress(ImportError):
        connection = import_module("sqlite3").Connection
        allow_changes(connection)
        yield from replacements_in(connection, _OF_CONNECTIONS, _for_programs)
    for module, functions in _OF_OTHERS.items():
        with suppress(ImportError):  # Python was built without it
            yield from replacements_in(import_module(module), functions, _for_programs)


@cache
@without_mocks()
def install() -> None:
    """Install the replacements, once."""
    tempfile.gettempdir()  # its first call creates a file, which only one run would do
    # These keep the method in C, or a debugger would stop, and print, under the buffer's lock.
    for stream in (sys.__stdout__, sys.__stderr__):
        if type(raw := getattr(getattr(stream, "buffer", None), "raw", None)) is io.FileIO:
            vars(raw)["write"] = raw.write
    replace(list(replacements()), in_place=True)
    # That has changed the hashes of the functions, which `shutil` looks up in these sets.
    for name in ("dir_fd", "effective_ids", "fd", "follow_symlinks"):
        supporting = getattr(os, f"supports_{name}")
        members = [getattr(os, function.__name__) for function in supporting]
        supporting.clear()
        supporting.update(members)
