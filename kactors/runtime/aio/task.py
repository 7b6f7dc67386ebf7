"""The state that the runtime keeps for an asyncio task, and the delivery of its cancellation.

Theory of operation
===================

Two conventions meet in one task. The functions of `kactors.runtime` follow trio: inside a cancelled
scope every one of them raises. asyncio libraries expect a single `asyncio.CancelledError`, after
which they may await their cleanup, such as the rollback of a transaction. Each side gets what it
expects. A wait of the runtime checks the task's scope itself. Any other wait is interrupted by one
call of `asyncio.Task.cancel`, which is repeated only if the task is still in the cancelled scope
after `REPEAT_SECONDS`.

A cancellation that does not come from a scope, but from `asyncio.timeout` or a call of
`Task.cancel` by other code, is called *native* here. No scope catches it, and no shield stops it,
except one that was passed to `kactors.runtime.functions.uninterruptible`.
"""

from __future__ import annotations

import asyncio
from asyncio import CancelledError
from contextvars import Context
from typing import TYPE_CHECKING, Any, Final, Protocol

from kactors.runtime.errors import StrayCancellationError

if TYPE_CHECKING:
    from kactors.runtime.aio.scope import AsyncioCancelScope

REPEAT_SECONDS: Final = 5.0
"""How long a cancelled task may await asyncio libraries before it is cancelled again."""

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
        native_when_notified: the value of `native_requests` when that was last raised.
        deferred: a native cancellation that is still to be raised; see `defer`.
    """

    __slots__ = (
        "_handle",
        "_native_when_deferred",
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
        self._native_when_deferred = 0
        self._handle: asyncio.Handle | None = None
        # Not in a weak dictionary, whose lookup would slow down every wait.
        task._kactors_state = self  # type: ignore[attr-defined]  # tasks take new attributes

    def end(self, _task: object = None) -> None:
        """Release the task after it has ended."""
        del self.task._kactors_state  # type: ignore[attr-defined]  # as above
        self._call_off()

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
        """Start or stop the delivery of a cancellation, after the task's scope has changed."""
        if not self.scope.cancelled:
            self.forget_notification()
        elif self.wait is not None:
            self.wait.give_up()
        elif self._handle is None and not self.task.done():
            # Never at once: a task that runs now, or has not started, would get the exception at an
            # unknown later place, possibly outside of the scope.
            loop = self.task.get_loop()
            self._handle = (
                # In an empty context, or the timer would end with the actor that has cancelled.
                loop.call_later(REPEAT_SECONDS, self._deliver, context=Context())
                if self.notified
                else loop.call_soon(self._deliver)
            )

    def forget_notification(self) -> None:
        """Treat the next cancellation as news, to be delivered without delay."""
        self.notified = False
        self._call_off()

    def withdraw_requests(self, keep: int) -> None:
        """Withdraw the cancellation requests of scopes, except for the first ``keep``."""
        while self.requests > keep:
            self.requests -= 1
            self.task.uncancel()

    def _deliver(self) -> None:
        """Cancel the task if it awaits an asyncio library within a cancelled scope."""
        self._handle = None
        task: Any = self.task  # nothing public tells whether a request is still to be raised
        is_pending = task._must_cancel or (task._fut_waiter and task._fut_waiter.cancelled())
        if self.scope.cancelled and self.wait is None and task.cancel(MESSAGE):
            self.requests += 1
            self._note_notified()
            if is_pending:  # the exception stands for native requests too, so none is past
                self.native_when_notified = 0

    def _note_notified(self) -> None:
        self.notified = True
        self.native_when_notified = self.native_requests()
        self._call_off()
        self.follow_scope()

    def _call_off(self) -> None:
        if self._handle is not None:
            self._handle.cancel()
            self._handle = None

    # -- native cancellation ------------------------------------------------------------

    def defer(self, error: CancelledError, earlier: int) -> None:
        """Raise a native cancellation at the task's next wait instead of the present one.

        The present wait has succeeded already. It may have acquired a lock or taken an item from a
        channel, which would be lost if it raised. ``earlier`` is `Task.cancelling` before the wait:
        the error may stand for several requests, and is due until all of them are withdrawn.
        """
        if self.scope.defers_native and self.has_deferred():
            return  # the earlier request must outlast the withdrawal of this one
        self.deferred = error
        self._native_when_deferred = min(earlier + 1, self.task.cancelling()) - self.requests
        self.task.get_loop().call_soon(self._repeat_deferred)

    def has_deferred(self) -> bool:
        """Return whether a cancellation is deferred, and its `asyncio.timeout` block not left."""
        return self.deferred is not None and self.native_requests() >= self._native_when_deferred

    def _take_deferred(self) -> CancelledError | None:
        if self.scope.defers_native:
            return None
        error = self.deferred if self.has_deferred() else None
        self.deferred = None
        return error

    def _repeat_deferred(self) -> None:
        error = self._take_deferred()
        if error is not None and not self.task.done():
            self.task.uncancel()  # it is the same request, which must be counted once
            self.task.cancel(*error.args[:1])

    async def wait_uninterruptibly(self, future: asyncio.Future[Any]) -> None:
        """Wait until ``future`` is done; defer a native cancellation that came meanwhile."""
        native, earlier = None, self.task.cancelling()
        self.wait = UNINTERRUPTIBLE
        try:
            while not future.done():
                try:
                    await asyncio.wait((future,))
                except CancelledError as error:
                    native = error
        finally:
            self.wait = None
        self.follow_scope()
        if native is not None:
            self.defer(native, earlier)


def absorb_cancellation(error: BaseException) -> None:
    """Treat a native cancellation as a nursery treats that of a child, and let the task go on.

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
