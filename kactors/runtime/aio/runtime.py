"""The implementation of the runtime interface on one asyncio event loop."""

from __future__ import annotations

import asyncio
import math
import time  # noqa: TID251 - the clock of loops that are not asyncio's own
from asyncio import CancelledError, current_task
from collections.abc import Callable, Coroutine
from contextvars import Context
from functools import partial
from typing import Any

from kactors.runtime.aio.nursery import AsyncioNursery
from kactors.runtime.aio.scope import AsyncioCancelScope
from kactors.runtime.aio.task import UNINTERRUPTIBLE, TaskState
from kactors.runtime.aio.timers import Timers
from kactors.runtime.aio.waiter import AsyncioWaiter
from kactors.runtime.batch import Batch
from kactors.runtime.clock import NANOSECONDS
from kactors.runtime.errors import NoRuntimeError, StrayCancellationError
from kactors.runtime.host import Host
from kactors.runtime.host_state import LIVE_HOST
from kactors.runtime.interface import Nursery
lazy from kactors.runtime.live.host import LiveHost


class AsyncioRuntime:
    """Implements the runtime interface for all tasks of a loop, whoever has created them.

    Args:
        loop: the event loop.
        follow_hosts: whether waits follow the clock and the pauses of the task's live host.

    Attributes:
        dead: whether the loop's simulated host has crashed; then every wait raises.
        now: returns the loop's time in seconds.
        call_later: calls a function after at least some seconds of the loop's time.
        live_host: returns the live host whose clock and pauses apply to the caller.
    """

    def __init__(self, loop: asyncio.AbstractEventLoop, *, follow_hosts: bool = True) -> None:
        self.loop = loop
        self.batch = Batch()
        self.dead = False
        coarse = not isinstance(loop, asyncio.BaseEventLoop)  # uvloop's clock counts milliseconds
        self.now: Callable[[], float] = time.monotonic if coarse else loop.time
        self.timers = Timers(loop, self.now)
        self.call_later = self.timers.start
        self.live_host: Callable[[], LiveHost | None] = (
            partial(LIVE_HOST.get, None) if follow_hosts else lambda: None
        )
        self._outermost = AsyncioCancelScope(self)

    # -- for scopes, nurseries and waiters ----------------------------------------------

    def state(self) -> TaskState:
        """Return the state of the running task.

        Raises:
            NoRuntimeError: the caller is no task of this loop.
        """
        if self.dead:
            raise CancelledError
        try:
            state: TaskState = current_task()._kactors_state  # type: ignore[union-attr]  # handled below
        except AttributeError, RuntimeError:
            return self._first_state()
        return state

    def _first_state(self) -> TaskState:
        """Create the state of a task that no nursery has started."""
        task = current_task() if self.in_task() else None
        if task is None:
            raise NoRuntimeError(
                "only a task on the event loop of the running world can wait for it: from another "
                "thread, use asyncio.run_coroutine_threadsafe"
            )
        state = TaskState(task, self._outermost)
        task.add_done_callback(state.end)
        return state

    def in_task(self) -> bool:
        """Return whether the caller is a task of this loop."""
        return asyncio._get_running_loop() is self.loop and current_task(self.loop) is not None

    def may_act_for(self, state: TaskState) -> bool:
        """Return whether the caller may leave a scope that a task has entered.

        Another task may do so after that one has ended: pytest-asyncio runs the two halves of a
        fixture in different tasks.
        """
        return not self.dead and (current_task(self.loop) is state.task or state.task.done())

    def new_task(
        self, coroutine: Coroutine[Any, Any, Any], name: str, context: Context
    ) -> asyncio.Task[Any]:
        """Create a task; not with the loop's factory, which might start it at once."""
        return asyncio.Task(coroutine, loop=self.loop, name=name, context=context)

    def call[T](self, function: Callable[..., T], *args: Any) -> T:
        """Call a plain function as the loop would; the caller need not run on the loop."""
        try:
            return function(*args)
        except CancelledError as cause:
            if self.dead:
                raise
            raise StrayCancellationError(
                "a plain function has raised CancelledError: it has probably read the result of a "
                "cancelled task or future, and should catch that error"
            ) from cause

    def seconds_until(self, deadline: float, host: LiveHost | None) -> float:
        """Return the loop's time until a host's monotonic clock shows ``deadline``."""
        return (deadline if host is None else host.clock.loop_deadline(deadline)) - self.now()

    async def until_resumed(self) -> None:
        """Wait while the caller's live host is paused."""
        host = self.live_host()
        if host is not None and host.paused:
            await self._wait_resumed(host)

    async def _wait_resumed(self, host: LiveHost) -> None:
        state = self.state()
        native, earlier = None, state.task.cancelling()
        while host.paused:
            try:
                await host.wait_resumed()
            except CancelledError as error:
                if state.scope.cancelled and state.notified:  # by a crash
                    raise
                native = error
        if native is not None:
            state.defer(native, earlier)

    # -- the interface ------------------------------------------------------------------

    async def sleep(self, seconds: float) -> None:
        """Wait for ``seconds`` of the host's monotonic time."""
        if not seconds >= 0:
            raise ValueError(f"a sleep takes a number of seconds from 0 on, not {seconds!r}")
        if seconds == 0:
            await self.checkpoint()
        else:
            await AsyncioWaiter(self).wait_for(seconds, None)

    async def sleep_until(self, deadline: float) -> None:
        """Wait until the host's monotonic clock shows ``deadline``, in seconds."""
        if math.isnan(deadline):
            raise ValueError(f"a deadline is a number of seconds, not {deadline!r}")
        await AsyncioWaiter(self).wait_for(max(0.0, deadline - self.current_time()), None)

    async def sleep_forever(self) -> None:
        """Wait until cancelled."""
        await AsyncioWaiter(self).wait()

    async def checkpoint(self) -> None:
        """Let other tasks run, and check for cancellation."""
        state = self.state()
        await self._pass_turn(state)
        state.check()

    async def checkpoint_if_cancelled(self) -> None:
        """Raise if the task is cancelled; otherwise continue."""
        self.state().check()

    async def cancel_shielded_checkpoint(self) -> None:
        """Let other tasks run, without checking for cancellation."""
        await self._pass_turn(self.state())

    async def _pass_turn(self, state: TaskState) -> None:
        state.wait = UNINTERRUPTIBLE
        earlier = state.task.cancelling()
        try:
            await asyncio.sleep(0)
        except CancelledError as native:
            state.defer(native, earlier)
        finally:
            state.wait = None
        if state.scope.cancelled:
            state.follow_scope()
        await self.until_resumed()

    def current_time_ns(self) -> int:
        """Return the host's monotonic time in nanoseconds."""
        host = self.live_host()
        return round(self.now() * NANOSECONDS) if host is None else host.clock.monotonic_ns()

    def current_time(self) -> float:
        """Return the host's monotonic time in seconds."""
        host = self.live_host()
        if host is None or not host.clock.skewed:
            return self.now()
        return host.clock.monotonic_ns() / NANOSECONDS

    def current_effective_deadline(self) -> float:
        """Return the earliest deadline that applies to the task, in seconds."""
        try:
            state = self.state()
        except NoRuntimeError:  # a plain function that the loop has called
            return math.inf
        if state.deferred is not None and state.has_deferred():
            return -math.inf
        return math.inf if state.scope is self._outermost else state.scope.effective_deadline()

    def current_host(self) -> Host:
        """Return the running task's host.

        Raises:
            NoRuntimeError: the task was not started by a host of the live world.
        """
        host = LIVE_HOST.get(None)
        if host is None:
            raise NoRuntimeError(
                "this task runs on no host: start it with the world's `call` or a host's `spawn`"
            )
        return host

    def open_nursery(self) -> AsyncioNursery:
        """Return a new nursery."""
        return AsyncioNursery(self)

    def cancel_scope(self, *, deadline: float, shield: bool) -> AsyncioCancelScope:
        """Return a new cancel scope."""
        scope = AsyncioCancelScope(self, deadline=deadline, shield=shield)
        if shield and (host := self.live_host()) is not None:
            host.note_shield(scope)
        return scope

    def waiter(self) -> AsyncioWaiter:
        """Return a new waiter."""
        return AsyncioWaiter(self)

    def waiting(self, nursery: Nursery) -> tuple[str, ...]:
        """Return where the child tasks of a nursery are suspended, one line each, oldest first."""
        assert isinstance(nursery, AsyncioNursery), f"{nursery!r} is a nursery of another world"
        return nursery.waiting()

    def cancelled_class(self) -> type[BaseException]:
        """Return `asyncio.CancelledError`."""
        return CancelledError
