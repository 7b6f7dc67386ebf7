"""Delivers the cancellation of kactors' cancel scopes to asyncio tasks.

Theory of operation
===================

`kactors.runtime` (here "the runtime") offers trio's *cancel scopes*: blocks of code that can be
cancelled, or *shielded* from the cancellation of the blocks around them. This package implements
them on asyncio, and keeps a `TaskState` for each task that uses them.

Two conventions meet in one task. The functions of the runtime follow trio: inside a cancelled scope
every one of them raises. asyncio libraries expect a single `asyncio.CancelledError`, after which
they may await their cleanup, such as the rollback of a transaction. Each side gets what it expects:

* A wait of the runtime checks the task's scope before it begins (`TaskState.check`), and is ended
  through `Wait.give_up` if the scope is cancelled meanwhile.
* Any other wait is interrupted by one call of `asyncio.Task.cancel`, which is repeated only if the
  task is still in the cancelled scope after `REPEAT_SECONDS`.

A cancellation that does not come from a scope, but from `asyncio.timeout` or a call of
`Task.cancel` by other code, is called *native* here. No scope catches it, and no shield stops it,
except one that was passed to `kactors.runtime.functions.uninterruptible`.

Both kinds raise the same exception, so they are told apart by counting. asyncio counts each call of
`Task.cancel` as a *request* in `Task.cancelling`, until `Task.uncancel` *withdraws* it. `TaskState`
counts the requests that it has made for scopes, and all others are native.
"""

from __future__ import annotations

import asyncio
from asyncio import CancelledError
from contextvars import Context
from typing import Any, Final, Protocol

from kactors.runtime.errors import StrayCancellationError
lazy from kactors.runtime.aio.scope import AsyncioCancelScope

REPEAT_SECONDS: Final = 5.0
"""The time for which a cancelled task may await asyncio libraries until it is cancelled again."""

MESSAGE: Final = "cancelled by a cancel scope of kactors"


class Wait(Protocol):
    """A wait of the runtime interface in which a task is suspended."""

    def give_up(self) -> None:
        """End the wait with a cancellation, if that is possible."""
        ...


class _Uninterruptible:
    """A wait that continues when its task is cancelled."""

    def give_up(self) -> None:
        """Do nothing."""


UNINTERRUPTIBLE: Final = _Uninterruptible()


class TaskState:
    """The cancel scope of one asyncio task, and what the task knows of its cancellation.

    Attributes:
        scope: the innermost scope that the task is in.
        wait: the wait of the runtime in which the task is suspended; None while it runs or awaits
            something else.
        notified: whether the cancellation of ``scope`` was raised in the task.
        requests: how many of the task's cancellation requests were made by scopes.
        native_when_notified: the value of `native_requests` when the cancellation of the scope was
            last raised. The scope catches the exception only if the value is still the same.
            Otherwise a native request has come since, and its author must get the exception.
        deferred: a native cancellation that is still to be raised; see `defer`.
    """

    __slots__ = (
        "_deferred_threshold",
        "_delivery",
        "deferred",
        "native_when_notified",
        "notified",
        "requests",
        "scope",
        "task",
        "wait",
    )

    def __init__(self, task: asyncio.Task[Any], scope: AsyncioCancelScope) -> None:
        self.task = task
        self.scope = scope
        self.wait: Wait | None = None
        self.notified = False
        self.requests = 0
        self.native_when_notified = 0
        self.deferred: CancelledError | None = None
        # `deferred` is valid while at least this many native requests are not withdrawn.
        self._deferred_threshold = 0
        self._delivery: asyncio.Handle | None = None  # the scheduled call of `_deliver`
        # The state is stored on the task, because a weak dictionary would slow down every wait.
        task._kactors_state = self  # type: ignore[attr-defined]  # tasks take new attributes

    def end(self, _task: object = None) -> None:
        """Release the task after it has ended; usable as its done callback."""
        del self.task._kactors_state  # type: ignore[attr-defined]  # as above
        self._cancel_delivery()

    def native_requests(self) -> int:
        """Return the number of native cancellation requests that were not withdrawn."""
        return self.task.cancelling() - self.requests

    # -- cancellation by scopes ---------------------------------------------------------

    def check(self) -> None:
        """Raise if the running task is cancelled."""
        if self.deferred is not None and (error := self._take_deferred()) is not None:
            raise error
        if self.scope.cancelled:
            raise self.cancellation()

    def cancellation(self) -> CancelledError:
        """Return the exception for the cancelled scope, which the caller has to raise."""
        self._note_notified()
        return CancelledError(MESSAGE)

    def follow_scope(self) -> None:
        """Start or stop the delivery of a cancellation, after the task's scope has changed.

        That is, the task has entered or left a scope, or its scope was cancelled or shielded.
        """
        if not self.scope.cancelled:
            self.forget_notification()
        elif self.wait is not None:
            self.wait.give_up()  # only wakes the task, which then raises from its wait
        elif self._delivery is None and not self.task.done():
            # `Task.cancel` is never called from here. A task that runs now, or has not started,
            # would get the exception at an unknown later place, possibly outside of the scope.
            loop = self.task.get_loop()
            if self.notified:
                # kactors cancels the timers of an actor when that ends, and knows their actor by
                # their context. The caller may be another actor than the task's, so this timer gets
                # an empty context. `call_soon` below creates no timer.
                self._delivery = loop.call_later(REPEAT_SECONDS, self._deliver, context=Context())
            else:
                self._delivery = loop.call_soon(self._deliver)

    def forget_notification(self) -> None:
        """Treat the next cancellation as a first one, which is delivered without delay."""
        self.notified = False
        self._cancel_delivery()

    def withdraw_requests(self, keep: int) -> None:
        """Withdraw the cancellation requests of scopes, except for the first ``keep``."""
        while self.requests > keep:
            self.requests -= 1
            self.task.uncancel()

    def _deliver(self) -> None:
        """Cancel the task if it awaits an asyncio library within a cancelled scope."""
        self._delivery = None
        # Only private attributes tell whether an earlier request has yet to be raised in the task.
        task: Any = self.task
        is_pending = task._must_cancel or (task._fut_waiter and task._fut_waiter.cancelled())
        if self.scope.cancelled and self.wait is None and task.cancel(MESSAGE):
            self.requests += 1
            self._note_notified()
            if is_pending:
                # asyncio raises one exception for both requests. If the scope caught it, the native
                # request would be lost. With 0, every native request counts as having come since.
                self.native_when_notified = 0

    def _note_notified(self) -> None:
        """Record that the scope's cancellation is being raised, and schedule its repetition."""
        self.notified = True
        self.native_when_notified = self.native_requests()
        self._cancel_delivery()
        self.follow_scope()

    def _cancel_delivery(self) -> None:
        if self._delivery is not None:
            self._delivery.cancel()
            self._delivery = None

    # -- native cancellation ------------------------------------------------------------

    def defer(self, error: CancelledError, earlier: int) -> None:
        """Raise a native cancellation at the task's next wait instead of the present one.

        The present wait has succeeded already. It may have acquired a lock or taken an item from a
        channel, which would be lost if it raised.

        Args:
            error: the cancellation. It may stand for several requests that came during the wait,
                and is dropped only if all of them are withdrawn before the next wait.
            earlier: the value of `Task.cancelling` before the wait.
        """
        # In an `uninterruptible` scope, several cancellations may be deferred. The first is kept.
        if self.scope.defers_native and self.has_deferred():
            # The first one's threshold stays, so withdrawing this request does not drop the first.
            return
        self.deferred = error
        # The first request that came during the wait has raised the count to `earlier + 1`. The
        # count is lower if the error is not due to a new request: one was made before the wait, or
        # the awaited future was cancelled.
        count_with_first = min(earlier + 1, self.task.cancelling())
        self._deferred_threshold = count_with_first - self.requests  # only native ones count
        self.task.get_loop().call_soon(self._repeat_deferred)

    def has_deferred(self) -> bool:
        """Return whether a cancellation is deferred, and its request has not been withdrawn.

        `asyncio.timeout`, for example, withdraws its request when its block is left.
        """
        return self.deferred is not None and self.native_requests() >= self._deferred_threshold

    def _take_deferred(self) -> CancelledError | None:
        """Remove and return the deferred cancellation, if it is to be raised now."""
        if self.scope.defers_native:  # It stays deferred until the `uninterruptible` scope ends.
            return None
        error = self.deferred if self.has_deferred() else None
        self.deferred = None
        return error

    def _repeat_deferred(self) -> None:
        """Cancel the task again, unless it has raised the deferred cancellation meanwhile.

        A wait of the runtime raises it through `check`, but a wait of an asyncio library does not.
        """
        error = self._take_deferred()
        if error is not None and not self.task.done():
            self.task.uncancel()  # it is the same request, which must be counted once
            self.task.cancel(error.args[0] if error.args else None)  # with the same message

    async def wait_uninterruptibly(self, future: asyncio.Future[Any]) -> None:
        """Wait until ``future`` is done; defer a native cancellation that came meanwhile."""
        native = None
        earlier = self.task.cancelling()
        self.wait = UNINTERRUPTIBLE
        try:
            while not future.done():
                try:
                    await asyncio.wait((future,))  # Unlike `await future`, this never cancels it.
                except CancelledError as error:
                    native = error
        finally:
            self.wait = None
        self.follow_scope()
        if native is not None:
            self.defer(native, earlier)


def absorb_cancellation(error: BaseException) -> None:
    """Withdraw a native cancellation that the running task has caught, so that it can continue.

    The cancellation then ends only the work that it has interrupted, just as the cancellation of a
    child task ends only that child, and not its task group.

    Raises:
        StrayCancellationError: nobody has asked for the cancellation.
    """
    task = asyncio.current_task()
    assert task is not None, "only a task can be cancelled"
    if not task.cancelling():
        raise stray_cancellation(task) from error
    task.uncancel()


def stray_cancellation(task: asyncio.Task[Any]) -> StrayCancellationError:
    """Return the error for a task that has raised a cancellation which nobody has asked for."""
    return StrayCancellationError(
        f"the task {task.get_name()!r} was not cancelled, but has raised CancelledError: it has "
        "probably awaited a cancelled task or future, and should catch that error"
    )
