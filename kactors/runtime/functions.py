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
    """Wait for ``seconds`` of the host's monotonic time, which is virtual in a simulation.

    This is a checkpoint even for 0 seconds, and a cancellation ends the wait at once.

    Raises:
        ValueError: ``seconds`` is negative or not a number.
        NoRuntimeError: no world is running.

    Example:
        >>> from kactors.actors import World
        >>> from kactors.runtime import current_time, sleep
        >>> async def main(system):
        ...     await sleep(86_400)  # a day, which takes no real time
        ...     return round(current_time())
        >>> with World() as world:
        ...     world.call(world.add_host("a").name, main)
        86400
    """
    return _current.runtime.sleep(seconds)


def sleep_until(deadline: float) -> Awaitable[None]:
    """Wait until the host's monotonic clock shows ``deadline``, in seconds.

    A deadline in the past is no error: the call is then only a checkpoint.
    """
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
    """Return the exception that cancelled tasks get; after cleaning up, re-raise it.

    The class depends on the runtime, so write ``except cancelled_class():``. It is never a subclass
    of `Exception`, so ``except Exception`` does not catch it.
    """
    return _current.runtime.cancelled_class()


def open_nursery() -> AbstractAsyncContextManager[Nursery]:
    """Open a nursery, whose ``async with`` block ends after its body and all child tasks.

    If the body or a child raises an exception, all the others are cancelled, and the block waits
    for them to end. A cancel scope around the block cancels the children too. To end the block
    early without an exception, call ``nursery.cancel_scope.cancel()``.

    Raises:
        BaseExceptionGroup: the exceptions of the body and the child tasks, even if there is only
            one. It is an `ExceptionGroup` if all are ordinary exceptions. Catch them with
            ``except*``.

    Example:
        >>> from kactors.actors import World
        >>> from kactors.runtime import current_time, open_nursery, sleep
        >>> async def fail():
        ...     await sleep(1)
        ...     raise KeyError("missing")
        >>> async def main(system):
        ...     try:
        ...         async with open_nursery() as nursery:
        ...             nursery.start_soon(sleep, 60)
        ...             nursery.start_soon(fail)
        ...     except* KeyError:
        ...         print("failed after", round(current_time()), "s")
        >>> with World() as world:
        ...     world.call(world.add_host("a").name, main)
        failed after 1 s
    """
    return _current.runtime.open_nursery()


def cancel_scope(*, deadline: float = math.inf, shield: bool = False) -> CancelScope:
    """Return a new `CancelScope`, for one ``with`` block.

    Args:
        deadline: the time, as of `current_time`, at which the scope is cancelled.
        shield: whether to protect the block from the cancellation of the scopes around it.

    Raises:
        ValueError: ``deadline`` is not a number.
    """
    return _current.runtime.cancel_scope(deadline=deadline, shield=shield)


def uninterruptible(shielded: CancelScope) -> CancelScope:
    """Let a shielded scope also put off asyncio's own cancellations until its end."""
    if hasattr(shielded, "defers_native"):  # a test of its class would import asyncio
        shielded.defers_native = True
    return shielded


def move_on_after(seconds: float, *, shield: bool = False) -> CancelScope:
    """Return a scope that cancels its body after ``seconds``, without raising an exception.

    The time counts from this call. The body is interrupted only at a checkpoint, and what it has
    done until then is not undone. The code after the ``with`` block then runs, and
    `CancelScope.cancelled_caught` tells whether the body was interrupted.

    Args:
        shield: whether to protect the body from the cancellation of the scopes around it. Cleanup
            code in a cancelled task needs this in order to wait for anything.

    Raises:
        ValueError: ``seconds`` is negative or not a number.

    Example:
        >>> from kactors.actors import World
        >>> from kactors.runtime import current_time, move_on_after, sleep
        >>> async def main(system):
        ...     with move_on_after(5) as scope:
        ...         try:
        ...             await sleep(60)
        ...         finally:
        ...             with move_on_after(10, shield=True):
        ...                 await sleep(2)  # cleanup
        ...     return scope.cancelled_caught, round(current_time())
        >>> with World() as world:
        ...     world.call(world.add_host("a").name, main)
        (True, 7)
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
    """Cancel the body after ``seconds`` as `move_on_after` does, and then raise an exception.

    The exception is raised at the end of the ``with`` block, so catch it outside of the block.
    There is none if the body ends without reaching a checkpoint after the deadline, or if it is a
    scope further out that has cancelled the body.

    Raises:
        TooSlowError: the body was interrupted by this timeout, or by `CancelScope.cancel` of this
            scope. It may have done any part of its work.
        ValueError: ``seconds`` is negative or not a number.

    Example:
        >>> from kactors.actors import World
        >>> from kactors.runtime import TooSlowError, fail_after, sleep
        >>> async def main(system):
        ...     try:
        ...         with fail_after(5):
        ...             await sleep(60)
        ...     except TooSlowError as error:
        ...         return str(error)
        >>> with World() as world:
        ...     world.call(world.add_host("a").name, main)
        'not done within 5 s'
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
