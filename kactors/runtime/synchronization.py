"""Semaphores, locks and events, with the interface of trio's."""

from collections import OrderedDict
from typing import Self

from kactors.runtime.errors import WouldBlock
from kactors.runtime.functions import (
    cancel_shielded_checkpoint,
    checkpoint,
    checkpoint_if_cancelled,
    waiter,
)
from kactors.runtime.interface import Waiter


class Semaphore:
    """A counter that tasks decrement to acquire it, and increment to release it.

    It never becomes negative: tasks wait instead, and are served in order of arrival. An async
    context manager, equivalent to ``trio.Semaphore``.

    Raises:
        ValueError: the initial value is negative, or above ``max_value``.
    """

    __slots__ = ("_max_value", "_value", "_waiters")

    def __init__(self, initial_value: int, *, max_value: int | None = None) -> None:
        if initial_value < 0:
            raise ValueError(f"a semaphore begins at 0 or above, not at {initial_value}")
        if max_value is not None and max_value < initial_value:
            raise ValueError(
                f"a semaphore of at most {max_value} cannot begin at {initial_value}: "
                "give an initial value from 0 to the maximum"
            )
        self._value = initial_value
        self._max_value = max_value
        self._waiters: OrderedDict[Waiter[None], None] = OrderedDict()

    @property
    def value(self) -> int:
        """The number of tasks that can acquire the semaphore without waiting."""
        return self._value

    @property
    def tasks_waiting(self) -> int:
        """The number of tasks that wait."""
        return len(self._waiters)

    def acquire_nowait(self) -> None:
        """Decrement the value without waiting.

        Raises:
            WouldBlock: the value is zero.
        """
        if self._value < 1:
            raise WouldBlock("the semaphore stands at zero")
        self._value -= 1

    async def acquire(self) -> None:
        """Decrement the value; wait while it is zero. If cancelled, it was not decremented."""
        await checkpoint_if_cancelled()
        if self._value >= 1:
            self._value -= 1
            await cancel_shielded_checkpoint()
            return
        sleeper: Waiter[None] = waiter()
        self._waiters[sleeper] = None
        try:
            await sleeper.wait()
        finally:
            self._waiters.pop(sleeper, None)

    def release(self) -> None:
        """Increment the value, or let the longest waiting task acquire the semaphore.

        Raises:
            ValueError: the value is already ``max_value``.
        """
        while self._waiters:
            longest, _ = self._waiters.popitem(last=False)
            if longest.wake(None):
                return
        if self._value == self._max_value:
            raise ValueError(f"released too often: the semaphore is at its maximum, {self._value}")
        self._value += 1

    async def __aenter__(self) -> Self:
        await self.acquire()
        return self

    async def __aexit__(self, *_: object) -> None:
        self.release()


class Lock:
    """A mutual exclusion lock, equivalent to ``trio.Lock``; an async context manager.

    Unlike trio's it does not record its holder. So it cannot detect that another task
    releases it, nor that the holder acquires it again (which deadlocks).
    """

    __slots__ = ("_semaphore",)

    def __init__(self) -> None:
        self._semaphore = Semaphore(1, max_value=1)

    def locked(self) -> bool:
        """Return whether a task holds the lock."""
        return not self._semaphore.value

    @property
    def tasks_waiting(self) -> int:
        """The number of tasks that wait for the lock."""
        return self._semaphore.tasks_waiting

    def acquire_nowait(self) -> None:
        """Acquire the lock without waiting.

        Raises:
            WouldBlock: the lock is held.
        """
        if self.locked():
            raise WouldBlock("the lock is held")
        self._semaphore.acquire_nowait()

    async def acquire(self) -> None:
        """Acquire the lock, after all earlier callers. If cancelled, it was not acquired."""
        await self._semaphore.acquire()

    def release(self) -> None:
        """Release the lock; the longest waiting task acquires it.

        Raises:
            RuntimeError: the lock is not held.
        """
        if not self.locked():
            raise RuntimeError("a lock was released that is not held")
        self._semaphore.release()

    async def __aenter__(self) -> Self:
        await self.acquire()
        return self

    async def __aexit__(self, *_: object) -> None:
        self.release()


class Event:
    """An event that can be set once, and that tasks can wait for; equivalent to ``trio.Event``."""

    __slots__ = ("_set", "_waiters")

    def __init__(self) -> None:
        self._set = False
        self._waiters: dict[Waiter[None], None] = {}

    def is_set(self) -> bool:
        """Return whether `set` was called."""
        return self._set

    def set(self) -> None:
        """Set the event, and wake all waiting tasks."""
        if not self._set:
            self._set = True
            waiters, self._waiters = self._waiters, {}
            for waiting in waiters:
                waiting.wake(None)

    async def wait(self) -> None:
        """Wait until the event is set; return immediately if it is."""
        if self._set:
            await checkpoint()
            return
        sleeper: Waiter[None] = waiter()
        self._waiters[sleeper] = None
        try:
            await sleeper.wait()
        finally:
            self._waiters.pop(sleeper, None)
