"""The buffered files that `socket.makefile` returns in programs.

Python's own have a lock in C, to which all simulated threads are the same thread. It would refuse
the second one as a reentrant call, so these files take simulated locks first.
"""

import io
import socket
import threading
from contextlib import suppress
from types import SimpleNamespace
from typing import Any, Final

from kactors.programs.current import current
from kactors.programs.patches.replacing import for_programs

_FILE_LOCKS: Final = {
    **dict.fromkeys(("peek", "read", "read1", "readinto", "readinto1", "readline"), ("_reading",)),
    **dict.fromkeys(("flush", "write"), ("_writing",)),
    "close": ("_writing", "_reading"),
}
"""The locks that each method of a buffered file holds."""


def _locking(method: Any, lock_names: tuple[str, ...]) -> Any:
    """Return a method that holds the first and the last of the named locks."""
    first, last = lock_names[0], lock_names[-1]

    def call_with_locks(file: Any, *arguments: Any) -> Any:
        if current.thread is None:  # the test would wait in real time, while no program runs
            return method(file, *arguments)
        with getattr(file, first), getattr(file, last):
            return method(file, *arguments)

    return call_with_locks


class _SocketFile:
    """A base class for the files of a program's socket, which may outlive the program."""

    def __del__(self: Any) -> None:
        # If the end of the process has closed the socket, Python would report that the buffer
        # cannot be written, at some later time and to whoever is running then.
        with suppress(AttributeError, ValueError):  # it was never completed, or is detached
            raw = getattr(self, "buffer", self).raw
            if not raw.closed and raw.fileno() < 0:
                with suppress(OSError):
                    self.close()
        super().__del__()  # type: ignore[misc] # that of the file's class


def _with_locks(base: Any) -> Any:
    """Return a replacement for a class of buffered files, for the threads of programs."""
    methods = {
        name: _locking(getattr(base, name), locks)
        for name, locks in _FILE_LOCKS.items()
        if hasattr(base, name)
    }
    locked = type(base.__name__, (_SocketFile, base), methods)

    def new_file(_: object, raw: socket.SocketIO, *arguments: Any) -> Any:
        file = locked(raw, *arguments)
        if base is io.BufferedRWPair:
            file.raw = raw  # as the other classes have it
        file._reading, file._writing = threading.RLock(), threading.RLock()
        return file

    return for_programs(base, new_file)


def replace_makefile() -> None:
    """Make `socket.makefile` give programs these files; the locks must already be replaced."""
    names = ("BufferedReader", "BufferedRWPair", "BufferedWriter")
    own = {name: _with_locks(getattr(io, name)) for name in names}
    text = type("TextIOWrapper", (_SocketFile, io.TextIOWrapper), {})
    own["TextIOWrapper"] = for_programs(io.TextIOWrapper, lambda _, *arguments: text(*arguments))
    vars(socket)["io"] = SimpleNamespace(**vars(io) | own)
