"""Nurseries on asyncio, equivalent to ``trio.Nursery`` with strict groups.

A nursery is left in three steps. If its body has raised, the children are cancelled. Then it waits
for all of them. Finally it raises the errors and any cancellation, of which its cancel scope
removes its own.

A *foreign* cancellation is one that no cancel scope has caused, such as that of `asyncio.timeout`.
No scope may remove it, and it takes precedence over a scope's cancellation of the body.
"""

from __future__ import annotations

import asyncio
from asyncio import CancelledError
from collections.abc import Callable
from contextvars import copy_context
from types import TracebackType
from typing import Any, Final, Self

from kactors.runtime.aio.scope import AsyncioCancelScope
from kactors.runtime.aio.task import MESSAGE, UNINTERRUPTIBLE, TaskState, stray_cancellation
from kactors.runtime.contexts import context_for_child
from kactors.runtime.errors import raise_as_it_was
from kactors.runtime.frames import where
from kactors.runtime.interface import AsyncFunction, name_of
lazy from kactors.runtime.aio.runtime import AsyncioRuntime

_GROUP_MESSAGE: Final = "exceptions from a nursery"


class AsyncioNursery:
    """An async context manager that owns child tasks and waits for all of them."""

    __slots__ = (
        "_child_cancelled",
        "_emptied",
        "_errors",
        "_home",
        "_members",
        "_open",
        "_runtime",
        "_starting",
        "cancel_scope",
    )

    def __init__(self, runtime: AsyncioRuntime) -> None:
        self._runtime = runtime
        self._home = copy_context()
        self.cancel_scope = AsyncioCancelScope(runtime)
        self._members: dict[asyncio.Task[Any], TaskState] = {}
        self.cancel_scope.members = self._members
        self._errors: list[BaseException] = []
        self._child_cancelled = self._open = False
        self._starting = 0  # children that have not called `started` yet
        self._emptied: asyncio.Future[None] | None = None

    async def __aenter__(self) -> Self:
        self.cancel_scope.__enter__()
        self._open = True
        return self

    async def __aexit__(
        self,
        exc_type: type[BaseException] | None,
        exc: BaseException | None,
        traceback: TracebackType | None,
    ) -> bool:
        runtime, scope = self._runtime, self.cancel_scope
        if runtime.dead or not runtime.in_task():  # its coroutine is closed, and cannot wait
            self._open = False
            scope.leave(None)
            return False
        if exc is not None:
            self._body_raised(exc)
        state = runtime.state()
        foreign = exc if isinstance(exc, CancelledError) and not state.notified else None
        foreign = await self._wait_for_children(state) or foreign
        remaining = scope.leave(self._exception_at_exit(state, foreign or exc)) or foreign
        if foreign and remaining is not foreign and state.native_requests() > scope._native_before:
            # Errors take its place, and the task may handle them and go on.
            state.defer(foreign, scope._native_before + state.requests)
        await runtime.until_resumed()
        if remaining is None or remaining is exc:
            return remaining is not exc
        try:
            raise_as_it_was(remaining)
        finally:
            del remaining, exc, foreign  # they refer to this frame

    def _body_raised(self, exc: BaseException) -> None:
        """Record an error of the body, and cancel the children."""
        if not isinstance(exc, CancelledError):
            self._errors.append(exc)
        elif self.cancel_scope.cancelled:
            return
        self.cancel_scope.cancel("the body of the nursery raised")

    def _exception_at_exit(
        self, state: TaskState, of_parent: BaseException | None
    ) -> BaseException | None:
        """Return the exception of the nursery, given that of its own task."""
        parent_cancelled = isinstance(of_parent, CancelledError)
        errors, self._errors = self._errors, []
        if parent_cancelled or (self._child_cancelled and self.cancel_scope.cancelled):
            if not errors:  # no group, because asyncio recognises only a bare cancellation
                return of_parent if parent_cancelled else state.cancellation()
            errors.append(state.cancellation())  # as in trio, an outer scope has to find it there
        return BaseExceptionGroup(_GROUP_MESSAGE, errors) if errors else None

    async def _wait_for_children(self, state: TaskState) -> CancelledError | None:
        """Wait until no child is left; return a native cancellation that came meanwhile."""
        native = None
        waited = False  # as in trio, leaving a nursery always lets other tasks run
        state.wait = UNINTERRUPTIBLE
        try:
            while self._members or self._starting or not waited:
                waited = True
                try:
                    if self._members or self._starting:
                        self._emptied = self._runtime.loop.create_future()
                        await self._emptied
                    else:
                        await asyncio.sleep(0)
                except CancelledError as error:
                    native = error
                    self.cancel_scope.cancel("the task of the nursery was cancelled")
        finally:
            state.wait = self._emptied = None
            self._open = False
        return native

    def start_soon(self, async_fn: AsyncFunction, *args: Any, name: str | None = None) -> None:
        """Start ``async_fn(*args)`` as a child task, without waiting for it.

        Raises:
            RuntimeError: the nursery is closed.
            TypeError: ``async_fn`` is not an async function.
        """
        self._spawn(async_fn(*args), name or name_of(async_fn))

    def _spawn(self, coroutine: Any, name: str) -> TaskState:
        if not asyncio.iscoroutine(coroutine):
            raise TypeError(f"{name} returned {coroutine!r}: a task has to be an async function")
        if not self._open or self._runtime.dead:
            coroutine.close()
            raise RuntimeError(f"{name} cannot start: its nursery is not open; start it in another")
        task = self._runtime.new_task(coroutine, name, context_for_child(self._home))
        state = TaskState(task, self.cancel_scope)
        self._adopt(state)
        return state

    def _adopt(self, state: TaskState) -> None:
        self._members[state.task] = state
        state.task.add_done_callback(self._child_done)
        if state.scope.cancelled:
            state.follow_scope()

    def call[T](self, function: Callable[..., T], *args: Any) -> T:
        """Call a function in a copy of the nursery's context; deadlines are the calling task's."""
        return self._home.copy().run(self._runtime.call, function, *args)

    async def start(self, async_fn: AsyncFunction, *args: Any, name: str | None = None) -> Any:
        """Start a child task, and return the value that it passes to ``task_status.started``.

        Raises:
            RuntimeError: the child has ended without calling it, or the nursery is closed.
        """
        label = name or name_of(async_fn)
        if not self._open:
            raise RuntimeError(f"{label} cannot start: its nursery was left; start it in another")
        self._starting += 1
        try:
            async with AsyncioNursery(self._runtime) as first:
                status = _Starting(first, self)
                status.state = first._spawn(async_fn(*args, task_status=status), label)
        except BaseExceptionGroup as group:
            if len(group.exceptions) > 1:
                raise
            raise_as_it_was(group.exceptions[0])  # as if the child were awaited here
        finally:
            self._starting -= 1
            self._wake_if_empty()
        if not status.called:
            raise RuntimeError(f"{label} ended without calling task_status.started()")
        return status.value

    def waiting(self) -> tuple[str, ...]:
        """Return where the child tasks are suspended, one line each, oldest first."""
        return tuple(f"{task.get_name()} at {where(task.get_coro())}" for task in self._members)

    def _child_done(self, task: asyncio.Task[Any]) -> None:
        """Record the end of a child task; if it has failed, cancel the others."""
        state = self._members.pop(task)
        state.end()
        error = self._error_of_cancelled(task) if task.cancelled() else task.exception()
        if error is not None:
            self._errors.append(error)
            self.cancel_scope.cancel("a child has raised")
        self._wake_if_empty()

    def _error_of_cancelled(self, task: asyncio.Task[Any]) -> Exception | None:
        """Return an error if a task has ended with a cancellation that nobody has asked for."""
        if self.cancel_scope.cancelled or task.cancelling():
            self._child_cancelled = True
            return None
        error = stray_cancellation(task)
        try:
            task.result()
        except CancelledError as cause:
            if cause.args == (MESSAGE,):
                return None
            error.__cause__ = cause
        return error

    def _wake_if_empty(self) -> None:
        emptied = self._emptied
        if emptied is not None and not (self._members or self._starting or emptied.done()):
            emptied.set_result(None)


class _Starting:
    """The ``task_status`` of a child task, which is in a separate nursery until `started`."""

    def __init__(self, first: AsyncioNursery, final: AsyncioNursery) -> None:
        self._first = first
        self._final = final
        self.state: TaskState | None = None
        self.called = False
        self.value: Any = None

    def started(self, value: Any = None) -> None:
        """Move the child to its nursery and let `AsyncioNursery.start` return ``value``."""
        if self.called:
            raise RuntimeError("task_status.started() was called twice: call it once")
        self.called, self.value = True, value
        state, old, new = self.state, self._first.cancel_scope, self._final.cancel_scope
        assert state is not None
        # The child stays, as in trio: its cancellation would find no scope to catch it.
        if old.cancelled or state.task.done():
            return
        del self._first._members[state.task]
        state.task.remove_done_callback(self._first._child_done)
        if state.scope is old:
            state.scope = new
        else:
            scope = state.scope
            while scope.parent is not old:
                assert scope.parent is not None
                scope = scope.parent
            del old.children[scope]
            scope.parent = new
            new.children[scope] = None
            scope.refresh()
        self._final._adopt(state)
        self._first._wake_if_empty()
