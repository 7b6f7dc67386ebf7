"""Waiters on asyncio, on which all other waiting operations of the runtime are built."""

from __future__ import annotations

import asyncio
import math
from asyncio import CancelledError
from collections.abc import Coroutine
from typing import Any

lazy from kactors.runtime.aio.runtime import AsyncioRuntime
lazy from kactors.runtime.aio.timers import Timer
lazy from kactors.runtime.live.host import LiveHost

_NOTHING = sentinel("_NOTHING")
_GIVEN_UP = sentinel("_GIVEN_UP")
_LATE = sentinel("_LATE")


class _UncancellableFuture(asyncio.Future[None]):
    """A future whose task gets a native cancellation only after the result."""

    def cancel(self, msg: object = None) -> bool:  # noqa: ARG002 - asyncio passes it
        return False


class AsyncioWaiter:
    """A value that one task waits for, and that any code in the loop's thread can provide once."""

    __slots__ = ("_future", "_host", "_runtime", "_timed", "_timer", "_value")

    def __init__(self, runtime: AsyncioRuntime) -> None:
        self._runtime = runtime
        self._value: Any = _NOTHING
        self._future: asyncio.Future[None] | None = None
        self._timer: Timer | None = None
        self._timed = True
        self._host: LiveHost | None

    def wake(self, value: Any) -> bool:
        """Provide the value; return whether it was accepted, as only the first can be."""
        if self._value is not _NOTHING:
            return False
        future = self._future
        if future is not None:
            if future.done():  # by a native cancellation
                return False
            future.set_result(None)
        self._value = value
        return True

    @property
    def expects_value(self) -> bool:
        """True if `wake` would accept a value."""
        return self._value is _NOTHING and (self._future is None or not self._future.done())

    def give_up(self) -> None:
        """End the wait with a cancellation, unless it has its value already."""
        self.wake(_GIVEN_UP)

    def move_deadline(self, seconds: float) -> None:
        """End the running `wait_for` after ``seconds`` from now; do nothing if none is running."""
        if self._timed and self._future is not None:
            self._set_timer(seconds)

    def _set_timer(self, seconds: float) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        if seconds != math.inf:
            if self._host is not None and self._host.clock.skewed:
                seconds = self._host.clock.loop_seconds(seconds)
            self._timer = self._runtime.call_later(seconds, self._time_out)

    def _time_out(self) -> None:
        self.wake(_LATE)

    def wait(self) -> Coroutine[Any, Any, Any]:
        """Wait for the value and return it. Only one task may call this, and only once."""
        self._timed = False
        return self.wait_for(math.inf, None)

    async def wait_for(self, seconds: float, late: Any) -> Any:
        """Return the value, or ``late`` if there is none within ``seconds``.

        Raises:
            ValueError: ``seconds`` is negative or not a number.
        """
        if not seconds >= 0:
            raise ValueError(f"a wait takes a number of seconds from 0 on, not {seconds!r}")
        runtime = self._runtime
        state = runtime.state()
        if state.deferred is not None or state.scope.cancelled:  # to save the call
            state.check()
        host = self._host = runtime.live_host()
        if self._value is _NOTHING:
            loop, defers = runtime.loop, state.scope.defers_native
            self._future = _UncancellableFuture(loop=loop) if defers else loop.create_future()
            if host is not None and host.clock.skewed:
                self._set_timer(seconds)
            elif seconds != math.inf:
                self._timer = runtime.call_later(seconds, self._time_out)
            state.wait = self
            earlier = state.task.cancelling()
            try:
                await self._future
            except CancelledError as native:
                value: object = self._value
                if value is _NOTHING or value is _GIVEN_UP or (value is _LATE and not defers):
                    self._value = _GIVEN_UP
                    raise
                state.defer(native, earlier)
            finally:
                state.wait = self._future = None
                if self._timer is not None:
                    self._timer.cancel()
                    self._timer = None
                if state.scope.cancelled and not runtime.dead:
                    state.follow_scope()
        if host is not None and host.paused:
            await runtime.until_resumed()
        if self._value is _GIVEN_UP:
            raise state.cancellation()
        return late if self._value is _LATE else self._value
