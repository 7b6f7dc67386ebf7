"""The functions of the runtime interface, which call the implementation of the running world."""

import math
from collections.abc import Awaitable, Generator
from contextlib import AbstractAsyncContextManager, contextmanager
from typing import Any

from kactors.runtime.errors import TooSlowError
from kactors.runtime.host import Host
from kactors.runtime.interface import CancelScope, Nursery, Waiter, current

_current = current


def sleep(seconds: float) -> Awaitable[None]:
    """Wait for ``seconds`` of the host's monotonic time."""
    return _current.runtime.sleep(seconds)


def sleep_until(deadline: float) -> Awaitable[None]:
    """Wait until the host's monotonic clock shows ``deadline``, in seconds."""
    return _current.runtime.sleep_until(deadline)


def sleep_forever() -> Awaitable[None]:
    """Wait until cancelled."""
    return _current.runtime.sleep_forever()


def checkpoint() -> Awaitable[None]:
    """Let other tasks run, and check for cancellation."""
    return _current.runtime.checkpoint()


def checkpoint_if_cancelled() -> Awaitable[None]:
    """Raise if the task is cancelled; otherwise continue without running other tasks."""
    return _current.runtime.checkpoint_if_cancelled()


def cancel_shielded_checkpoint() -> Awaitable[None]:
    """Let other tasks run, without checking for cancellation."""
    return _current.runtime.cancel_shielded_checkpoint()


def current_time() -> float:
    """Return the host's monotonic time in seconds."""
    return _current.runtime.current_time()


def current_time_ns() -> int:
    """Return the host's monotonic time in nanoseconds."""
    return _current.runtime.current_time_ns()


def current_effective_deadline() -> float:
    """Return the earliest deadline that applies to the task; ``-inf`` if it is cancelled."""
    return _current.runtime.current_effective_deadline()


def current_host() -> Host:
    """Return the host on which this task runs."""
    return _current.runtime.current_host()


def cancelled_class() -> type[BaseException]:
    """Return the exception that cancelled tasks get; after cleaning up, re-raise it."""
    return _current.runtime.cancelled_class()


def open_nursery() -> AbstractAsyncContextManager[Nursery]:
    """Open a nursery, whose context ends after its body and all child tasks have ended.

    Raises:
        BaseExceptionGroup: the exceptions of the body and the child tasks, even if there is only
            one.
    """
    return _current.runtime.open_nursery()


def cancel_scope(*, deadline: float = math.inf, shield: bool = False) -> CancelScope:
    """Return a cancel scope; ``deadline`` is in seconds of the host's monotonic clock."""
    return _current.runtime.cancel_scope(deadline=deadline, shield=shield)


def uninterruptible(shielded: CancelScope) -> CancelScope:
    """Let a shielded scope also put off asyncio's own cancellations until its end."""
    if hasattr(shielded, "defers_native"):  # a test of its class would import asyncio
        shielded.defers_native = True
    return shielded


def move_on_after(seconds: float, *, shield: bool = False) -> CancelScope:
    """Return a scope that cancels its body after ``seconds``, without raising an exception.

    Raises:
        ValueError: ``seconds`` is negative or not a number.
    """
    if not seconds >= 0:
        raise ValueError(f"a timeout is a number of seconds from 0 on, not {seconds!r}")
    return cancel_scope(deadline=current_time() + seconds, shield=shield)


def move_on_at(deadline: float, *, shield: bool = False) -> CancelScope:
    """Return a scope that cancels its body at ``deadline``, without raising an exception.

    ``deadline`` is in seconds of the host's monotonic clock.
    """
    return cancel_scope(deadline=deadline, shield=shield)


@contextmanager
def fail_after(seconds: float, *, shield: bool = False) -> Generator[CancelScope]:
    """Cancel the body after ``seconds``, and raise an exception.

    Raises:
        TooSlowError: the body was cancelled by this timeout.
        ValueError: ``seconds`` is negative or not a number.
    """
    with move_on_after(seconds, shield=shield) as scope:
        yield scope
    if scope.cancelled_caught:
        raise TooSlowError(f"not done within {seconds} s")


@contextmanager
def fail_at(deadline: float, *, shield: bool = False) -> Generator[CancelScope]:
    """Cancel the body at ``deadline``, on the host's monotonic clock, and raise an exception.

    Raises:
        TooSlowError: the body was cancelled by this deadline.
    """
    with move_on_at(deadline, shield=shield) as scope:
        yield scope
    if scope.cancelled_caught:
        raise TooSlowError(f"not done at {deadline} s of the host's monotonic clock")


def waiter() -> Waiter[Any]:
    """Return a new `Waiter`, with which one task waits for a value from any other."""
    return _current.runtime.waiter()
