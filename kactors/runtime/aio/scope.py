"""Cancel scopes on asyncio.

The scopes form the same tree as those of `kactors.runtime.sim.cancel`. How a cancellation reaches a
task is described in `kactors.runtime.aio.task`.
"""

from __future__ import annotations

import asyncio
import math
from asyncio import CancelledError
from types import TracebackType
from typing import Self

from kactors.runtime.aio.task import MESSAGE, TaskState
from kactors.runtime.errors import raise_as_it_was, require_not_nan
lazy from kactors.runtime.aio.runtime import AsyncioRuntime
lazy from kactors.runtime.aio.timers import Timer


class AsyncioCancelScope:
    """A cancel scope; used once, as a context manager.

    Attributes:
        cancelled: whether work directly in this scope has to stop.
        defers_native: whether a native cancellation directly in this scope waits for its end.
        members: the child tasks, if this is the scope of a nursery.
        state: the task that has entered the scope.
    """

    __slots__ = (
        "__weakref__",
        "_cancel_called",
        "_deadline",
        "_host",
        "_left",
        "_native_before",
        "_notified_before",
        "_requests_before",
        "_runtime",
        "_shield",
        "_timer",
        "cancelled",
        "cancelled_caught",
        "children",
        "defers_native",
        "members",
        "parent",
        "state",
    )

    def __init__(
        self, runtime: AsyncioRuntime, *, deadline: float = math.inf, shield: bool = False
    ) -> None:
        self._runtime = runtime
        self._host = runtime.live_host()
        self._deadline = require_not_nan(deadline)
        self._shield = shield
        self._cancel_called = self._left = self.cancelled = self.cancelled_caught = False
        self._timer: Timer | None = None
        self._notified_before = self.defers_native = False
        self._native_before = self._requests_before = 0
        self.parent: AsyncioCancelScope | None = None
        self.children: dict[AsyncioCancelScope, None] = {}
        self.members: dict[asyncio.Task[object], TaskState] | None = None
        self.state: TaskState | None = None

    def __enter__(self) -> Self:
        state = self._runtime.state()
        if self.state is not None:
            raise RuntimeError("a task enters a cancel scope for the second time: make another")
        self.state = state
        self._host = self._runtime.live_host()
        self._notified_before = state.notified
        self._requests_before = state.requests
        self._native_before = state.native_requests()
        parent = self.parent = state.scope
        parent.children[self] = None
        state.scope = self
        if self._deadline != math.inf:
            self._arm()
        self.cancelled = self._cancel_called or (parent.cancelled and not self._shield)
        if self.cancelled or parent.cancelled:
            if self._shield:
                state.forget_notification()
            state.follow_scope()
        return self

    def __exit__(
        self,
        exc_type: type[BaseException] | None,
        exc: BaseException | None,
        traceback: TracebackType | None,
    ) -> bool:
        remaining = self.leave(exc)
        if self.defers_native and remaining is None and self.state is not None:
            remaining = self.state._take_deferred()
        if remaining is exc:
            return False
        if remaining is None:
            return True
        try:
            raise_as_it_was(remaining)
        finally:
            del remaining, exc  # they refer to this frame: let no cycle keep them

    def leave(self, exc: BaseException | None) -> BaseException | None:
        """Close the scope; return ``exc`` without this scope's own cancellation."""
        state, parent = self.state, self.parent
        assert state is not None, "a cancel scope is left that was never entered"
        assert parent is not None
        if state.scope is not self or not self._runtime.may_act_for(state):
            return self._leave_out_of_order(state, parent, exc)
        self._detach(state, parent)
        if not (self.cancelled or parent.cancelled or state.requests):
            return exc
        # As in trio, the outermost cancelled scope catches the cancellation.
        if parent.cancelled and not self._shield:
            state.follow_scope()
            return exc
        notified = state.notified
        state.withdraw_requests(keep=self._requests_before)
        state.forget_notification()
        state.notified = self._notified_before
        state.follow_scope()
        if exc is None or not self.cancelled:
            return exc
        if isinstance(exc, BaseExceptionGroup):
            own, rest = exc.split(lambda error: self._catches(state, error, notified))
            self.cancelled_caught = own is not None
            return exc if own is None else rest
        self.cancelled_caught = self._catches(state, exc, notified)
        return None if self.cancelled_caught else exc

    def _catches(self, state: TaskState, error: BaseException, notified: bool) -> bool:
        """Return whether an exception is a cancellation that only cancel scopes have asked for."""
        if not isinstance(error, CancelledError) or not (notified or error.args == (MESSAGE,)):
            return False
        native = state.native_requests()
        if native <= self._native_before:
            return True
        # Code that catches a cancellation may never withdraw the request with `uncancel`. So
        # an earlier request counts only if its exception is still on its way.
        cause: BaseException | None = error
        while isinstance(cause, CancelledError):
            if cause.args != (MESSAGE,):
                return False
            cause = cause.__context__
        return native == state.native_when_notified

    def _leave_out_of_order(
        self, state: TaskState, parent: AsyncioCancelScope, exc: BaseException | None
    ) -> BaseException | None:
        """Handle scopes that were left out of order, which ``with`` blocks alone cannot cause."""
        if self._left or self._runtime.dead or not self._runtime.in_task():
            # The coroutine is closed by a crash or by the garbage collector, or an outer scope was
            # left before this one, which has been reported.
            self._cancel_timer()
            return exc
        name = f"the task {state.task.get_name()!r}"
        if self._runtime.may_act_for(state):
            by = f"by {name} before the scopes inside it"
            scope = state.scope
            while scope is not self and scope.parent is not None:
                scope._left = True
                scope = scope.parent
            self._detach(state, parent)
            self.cancel("left before the scopes inside it")
        else:
            by = f"by another task, but was entered by {name}"
        error = RuntimeError(
            f"a cancel scope or nursery is left {by}: use `with` blocks, and do not yield "
            "inside of one, except from a context manager"
        )
        error.__context__ = exc
        return error

    def _detach(self, state: TaskState, parent: AsyncioCancelScope) -> None:
        self._left = True
        state.scope = parent
        parent.children.pop(self, None)
        self._cancel_timer()

    @property
    def cancel_called(self) -> bool:
        """True if `cancel` was called or the deadline has passed."""
        pending = not (self._cancel_called or self._left) and self._deadline != math.inf
        if pending and self._runtime.seconds_until(self._deadline, self._host) <= 0:
            self.cancel("deadline")
        return self._cancel_called

    @property
    def deadline(self) -> float:
        """The time at which the scope cancels itself: seconds of the host's monotonic clock."""
        return self._deadline

    @deadline.setter
    def deadline(self, value: float) -> None:
        self._deadline = require_not_nan(value)
        self._cancel_timer()
        if self.state is not None and not self._left:
            self._arm()
            self.refresh()

    @property
    def shield(self) -> bool:
        """True if cancellation of enclosing scopes does not affect this one."""
        return self._shield

    @shield.setter
    def shield(self, value: bool) -> None:
        self._shield = value
        self.refresh()

    def cancel(self, reason: str | None = None) -> None:  # noqa: ARG002 - the interface has it
        """Cancel the work inside; calling it again changes nothing."""
        if not self._cancel_called:
            self._cancel_called = True
            self._cancel_timer()
            self.refresh()

    def effective_deadline(self) -> float:
        """Return the earliest deadline from here up to the first shield."""
        if self.cancelled:
            return -math.inf
        scope: AsyncioCancelScope | None = self
        earliest = math.inf
        while scope is not None:
            if scope._deadline < earliest:
                earliest = scope._deadline
            scope = None if scope._shield else scope.parent
        return earliest

    def _arm(self) -> None:
        """Schedule the cancellation at the deadline; mark it as called if that has passed."""
        if self._cancel_called or self._deadline == math.inf:
            return
        seconds = self._runtime.seconds_until(self._deadline, self._host)
        if seconds <= 0:
            self._cancel_called = True
        else:
            self._timer = self._runtime.call_later(seconds, self.cancel)

    def _cancel_timer(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None

    def refresh(self) -> None:
        """Apply changes of outer scopes here and in inner ones, and tell the tasks in them."""
        todo = [self]
        while todo and not self._runtime.dead:  # not recursive: the depth has no limit
            scope = todo.pop()
            parent, state = scope.parent, scope.state
            above = parent is not None and parent.cancelled and not scope._shield
            cancelled = scope._cancel_called or above
            if cancelled == scope.cancelled:
                continue
            scope.cancelled = cancelled
            if state is not None and state.scope is scope:
                state.follow_scope()
            for member in (scope.members or {}).values():
                if member.scope is scope:
                    member.follow_scope()
            todo.extend(reversed(scope.children))
