"""Simulated locks for the parts of the library that have locks in C, and may wait within them.

To a lock in C, all simulated threads are the same thread. A buffered file would refuse the second
one as a reentrant call, and a reentrant lock would let it in.
"""

import functools
import io
import socket
import sys
import threading
from types import SimpleNamespace
from typing import Any, Final

from kactors.programs.current import current
from kactors.programs.patches.replacing import for_programs

_LOCKS: Final = {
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


def _with_locks(base: Any) -> Any:
    """Return a replacement for a class of buffered files, for the threads of programs."""
    methods = {
        name: _locking(getattr(base, name), locks)
        for name, locks in _LOCKS.items()
        if hasattr(base, name)
    }
    locked = type(base.__name__, (base,), methods)

    def new_file(_thread: object, *arguments: Any) -> Any:
        file = locked(*arguments)
        file._reading, file._writing = threading.RLock(), threading.RLock()
        return file

    return for_programs(base, new_file)


def replace_c_locks() -> None:
    """Change `socket.makefile` and `functools.cached_property`, after the locks of `threading`."""
    names = ("BufferedReader", "BufferedRWPair", "BufferedWriter")
    own = {name: _with_locks(getattr(io, name)) for name in names}
    vars(socket)["io"] = SimpleNamespace(**vars(io) | own)
    if sys.version_info < (3, 12):  # only there `cached_property` has a lock
        vars(functools)["RLock"] = threading.RLock
