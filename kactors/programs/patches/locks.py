"""Locks and queues of programs, which block in virtual time."""

import _thread
import queue
import threading
from collections.abc import Iterator
from typing import Any, Final

from kactors.programs.current import current
from kactors.programs.patches.replacing import Replacement
from kactors.programs.processes import real_locks
from kactors.programs.processes.real_locks import acquire_real
lazy from kactors.programs.processes.thread import ProgramThread

_allocate: Final[Any] = threading._allocate_lock  # type: ignore[attr-defined]


class ProgramLock:
    """A lock that lets virtual time pass while it is held by another thread."""

    __slots__ = ("__weakref__", "_lock", "_owner", "_waiting", "is_passed_on")

    def __init__(self) -> None:
        self._lock = _allocate()
        self._owner = 0  # a number, which keeps no process alive
        self._waiting: list[ProgramThread] = []
        self.is_passed_on = False  # whether a thread has released it that had not taken it

    def acquire(self, blocking: bool = True, timeout: float = -1) -> bool:
        """Acquire the lock; return whether that succeeded."""
        thread = current.thread
        if thread is None:
            return acquire_real(self._lock, blocking, timeout)
        if timeout != -1:
            acquire_real(_allocate(), blocking, timeout)  # raises Python's error for a wrong value
        if acquire_real(self._lock, False) or (blocking and self._wait(thread, timeout)):
            self._owner = thread.number
            return True
        return False

    def _wait(self, thread: "ProgramThread", timeout: float) -> bool:
        self._waiting.append(thread)
        before = thread.wanted, thread.gives_up  # a signal's handler may wait within a wait
        thread.wanted, thread.gives_up = self, timeout >= 0
        try:
            return thread.wait_until(lambda: acquire_real(self._lock, False), timeout)
        finally:
            thread.wanted, thread.gives_up = before
            self._waiting.remove(thread)
            if self._waiting and not self.locked():  # a signal's handler has ended this wait
                self._waiting[0].wake()

    def promise_to(self, thread: "ProgramThread") -> "ProgramThread | None":
        """Make a waiting thread the next to get the lock; return the thread that has taken it."""
        self._waiting.sort(key=lambda other: other is not thread)
        if not self.locked():
            thread.wake()
            return thread
        return self.holder_for(thread)

    def holder_for(self, thread: "ProgramThread") -> "ProgramThread | None":
        """Return the thread of the same process that has last taken the lock."""
        return next((one for one in thread.process.threads if one.number == self._owner), None)

    def release(self) -> None:
        """Release the lock."""
        self._lock.release()
        if (thread := current.thread) is not None and thread.number != self._owner:
            self.is_passed_on = True
        if self._waiting:
            self._waiting[0].wake()

    def locked(self) -> bool:
        """Return whether the lock is held."""
        held: bool = self._lock.locked()
        return held

    def _at_fork_reinit(self) -> None:
        self._lock = _allocate()

    def __enter__(self) -> bool:
        return self.acquire()

    def __exit__(self, *_: object) -> None:
        self.release()


class _ProgramRLock(threading._RLock):  # type: ignore[misc]  # final only in the stubs
    """Python's own reentrant lock, with the checks and the result of that in C."""

    def acquire(self, blocking: bool = True, timeout: float = -1) -> bool:
        if timeout != -1:
            acquire_real(_allocate(), blocking, timeout)
        return bool(super().acquire(blocking, timeout))


def deadlocked(threads: "list[ProgramThread]") -> "list[ProgramThread]":
    """Return the threads that wait in a cycle for each other's locks, without a timeout."""
    holders = {
        thread: holder
        for thread in threads
        # A condition's waiter waits for a lock that it has taken itself.
        if thread.wanted is not None
        and not thread.gives_up
        and thread.wanted.locked()
        and (holder := thread.wanted.holder_for(thread)) is not thread
    }
    while outside := [thread for thread, holder in holders.items() if holder not in holders]:
        for thread in outside:
            del holders[thread]
    # A lock that is passed on, as among the readers of a readers-writer lock, may be released by
    # any thread that can still run.
    if any(thread.wanted is not None and thread.wanted.is_passed_on for thread in holders):
        others = (thread for thread in threads if thread not in holders)
        if any(thread.wanted is None or thread.gives_up for thread in others):
            return []
    return list(holders)


def _is_outside() -> bool:
    return current.thread is None and not (current.preparing or current.simulates_locks)


class _Either(type):
    """The type of a replacement class whose calls return an instance of one of its ``kinds``."""

    kinds: tuple[type, ...]

    def __instancecheck__(cls, instance: object) -> bool:
        if "kinds" in vars(cls):
            return isinstance(instance, cls.kinds)
        return super().__instancecheck__(instance)  # a user's subclass


class _Lock(metaclass=_Either):
    """Replaces `threading.Lock`; a class like the original, for use in annotations."""

    kinds = (_thread.LockType, ProgramLock)

    def __new__(cls) -> Any:
        """Return a simulated lock for programs and their modules; otherwise a real one."""
        return real_locks.note(_allocate()) if _is_outside() else ProgramLock()


for _name in ("acquire", "release", "locked", "__enter__", "__exit__"):
    setattr(_Lock, _name, getattr(_thread.LockType, _name))  # for `Mock(spec=threading.Lock)`


def _new_inner_lock() -> Any:
    """Return a lock like `_Lock`, but untracked: real threads keep these while they wait."""
    return _allocate() if _is_outside() else ProgramLock()


_original_rlock: Final[Any] = threading.RLock


def _new_rlock() -> Any:
    return real_locks.note(_original_rlock()) if _is_outside() else _ProgramRLock()


# If this module is imported again, `queue.SimpleQueue` is already its earlier replacement.
_RealQueue: Final[Any] = queue.SimpleQueue.__mro__[-2]
_PythonQueue: Final[Any] = queue._PySimpleQueue  # type: ignore[attr-defined]


class _SimpleQueue(_RealQueue, metaclass=_Either):  # type: ignore[misc]  # the base is Any
    """Replaces `queue.SimpleQueue`; a class, because libraries subscript it and derive from it."""

    kinds = (_RealQueue, _PythonQueue)

    def __new__(cls, *arguments: Any, **options: Any) -> Any:
        if cls is _SimpleQueue:
            return _RealQueue() if _is_outside() else _PythonQueue()
        return super().__new__(cls, *arguments, **options)


def is_real_queue(candidate: object) -> bool:
    """Return whether an object is a `queue.SimpleQueue` that blocks in real time."""
    return isinstance(candidate, _RealQueue)


def replacements() -> Iterator[Replacement]:
    """Yield replacements for locks, on which conditions and queues are based."""
    real_locks.find_existing()
    yield threading, "_allocate_lock", _new_inner_lock
    yield threading, "Lock", _Lock
    yield threading, "RLock", _new_rlock
    yield queue, "SimpleQueue", _SimpleQueue
