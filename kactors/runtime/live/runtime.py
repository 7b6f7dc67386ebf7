"""The implementation of the runtime interface on trio."""

import math
from collections.abc import Callable
from typing import Any

import trio  # noqa: TID251 - live-only module

from kactors.runtime.batch import Batch
from kactors.runtime.clock import NANOSECONDS
from kactors.runtime.errors import NoRuntimeError
from kactors.runtime.interface import Nursery
from kactors.runtime.live.backend import trio_backend
from kactors.runtime.live.clock import LiveClock
from kactors.runtime.live.host import HOST, LiveHost, until_resumed
from kactors.runtime.live.nursery import LiveNursery
from kactors.runtime.live.scope import LiveCancelScope
lazy from kactors.runtime.live.world import IN_USE

_NOTHING = sentinel("_NOTHING")
_GIVEN_UP = sentinel("_GIVEN_UP")


class LiveWaiter:
    """A value that one task waits for, and that any code in trio's thread can provide once.

    This includes synchronous callbacks, and in a guest run those of the asyncio loop.
    """

    __slots__ = ("_clock", "_scope", "_task", "_value")

    def __init__(self) -> None:
        self._value: Any = _NOTHING
        self._task: trio.lowlevel.Task | None = None
        self._scope: trio.CancelScope | None = None
        self._clock: LiveClock | None = None

    def wake(self, value: Any) -> bool:
        """Provide the value; return whether it was accepted, as only the first can be."""
        if self._value is not _NOTHING:
            return False
        self._value = value
        task, self._task = self._task, None
        if task is not None:
            trio.lowlevel.reschedule(task)
        return True

    async def wait(self) -> Any:
        """Wait for the value and return it. Only one task may call this, and only once."""
        await until_resumed(self._wait())
        return self._value

    async def wait_for(self, seconds: float, late: Any) -> Any:
        """Return the value, or ``late`` if there is none within ``seconds``.

        Raises:
            ValueError: ``seconds`` is negative or not a number.
        """
        self._clock = _skewed_clock()
        return await until_resumed(self._wait_for(seconds, late))

    def move_deadline(self, seconds: float) -> None:
        """End the running `wait_for` after ``seconds`` from now; do nothing if none is running."""
        if self._task is not None and self._scope is not None:
            self._scope.deadline = self._deadline_after(seconds)

    def _deadline_after(self, seconds: float) -> float:
        clock = self._clock
        return trio.current_time() + (seconds if clock is None else clock.loop_seconds(seconds))

    async def _wait_for(self, seconds: float, late: Any) -> Any:
        if not seconds >= 0:
            raise ValueError(f"a wait takes a number of seconds from 0 on, not {seconds!r}")
        with trio.CancelScope(deadline=self._deadline_after(seconds)) as self._scope:
            await self._wait()
        if self._value is _NOTHING or self._value is _GIVEN_UP:
            self._value = late
        return self._value

    async def _wait(self) -> None:
        await trio.lowlevel.checkpoint_if_cancelled()
        if self._value is _NOTHING:
            self._task = trio.lowlevel.current_task()
            await trio.lowlevel.wait_task_rescheduled(self._abort_wait)

    def _abort_wait(self, _: object) -> trio.lowlevel.Abort:
        self._task = None
        self._value = _GIVEN_UP
        return trio.lowlevel.Abort.SUCCEEDED


class LiveRuntime:
    """Implements the runtime interface on trio. It has no state, so all runs share one instance.

    Tasks that trio has started without a host can use it, too; their time is trio's.
    """

    __slots__ = ("batch",)

    def __init__(self) -> None:
        self.batch = Batch()

    def acquire(self) -> None:
        """Become a current runtime, as when a live world is entered on trio."""
        IN_USE.add(trio_backend())

    def release(self) -> None:
        """Undo one call of `acquire`."""
        IN_USE.remove(trio_backend())

    def call(self, function: Callable[..., Any], *args: Any) -> Any:
        """Call a plain function, as `kactors.runtime.aio.runtime.AsyncioRuntime.call` does."""
        return function(*args)

    async def sleep(self, seconds: float) -> None:
        """Wait for ``seconds`` of the host's monotonic time."""
        if not seconds >= 0:
            raise ValueError(f"a sleep takes a number of seconds from 0 on, not {seconds!r}")
        clock = _skewed_clock()
        if clock is not None and 0 < seconds < math.inf:
            await self.sleep_until(self.current_time() + seconds)
        else:
            await until_resumed(trio.sleep(seconds))

    async def sleep_until(self, deadline: float) -> None:
        """Wait until the host's monotonic clock shows ``deadline``, in seconds."""
        clock = _skewed_clock()
        if clock is not None:
            deadline = clock.loop_deadline(deadline)
        await until_resumed(trio.sleep_until(deadline))

    async def sleep_forever(self) -> None:
        """Wait until cancelled."""
        await until_resumed(trio.sleep_forever())

    async def checkpoint(self) -> None:
        """Let other tasks run, and check for cancellation."""
        await until_resumed(trio.lowlevel.checkpoint())

    async def checkpoint_if_cancelled(self) -> None:
        """Raise if the task is cancelled; otherwise continue."""
        await trio.lowlevel.checkpoint_if_cancelled()

    async def cancel_shielded_checkpoint(self) -> None:
        """Let other tasks run, without checking for cancellation."""
        await until_resumed(trio.lowlevel.cancel_shielded_checkpoint())

    def current_time_ns(self) -> int:
        """Return the host's monotonic time in nanoseconds."""
        host = HOST.get(None)
        if host is None:
            return round(trio.current_time() * NANOSECONDS)
        return host.clock.monotonic_ns()

    def current_time(self) -> float:
        """Return the host's monotonic time in seconds."""
        clock = _skewed_clock()
        return trio.current_time() if clock is None else clock.monotonic_ns() / NANOSECONDS

    def current_effective_deadline(self) -> float:
        """Return the earliest deadline that applies to the task, in seconds."""
        deadline = trio.current_effective_deadline()
        clock = _skewed_clock()
        return deadline if clock is None else clock.local_deadline(deadline)

    def current_host(self) -> LiveHost:
        """Return the running task's host.

        Raises:
            NoRuntimeError: the task was not started by a host of the live world.
        """
        host = HOST.get(None)
        if host is None:
            raise NoRuntimeError(
                "this task runs on no host: start it with live.run(...) or a host's `spawn`"
            )
        return host

    def open_nursery(self) -> LiveNursery:
        """Return a new nursery."""
        return LiveNursery()

    def cancel_scope(self, *, deadline: float, shield: bool) -> LiveCancelScope:
        """Return a new cancel scope."""
        host = HOST.get(None)
        clock = None if host is None else host.clock
        if clock is not None:
            deadline = clock.loop_deadline(deadline)
        scope = LiveCancelScope(trio.CancelScope(deadline=deadline, shield=shield), clock)
        if shield and host is not None:
            host.note_shield(scope)
        return scope

    def waiter(self) -> LiveWaiter:
        """Return a new waiter."""
        return LiveWaiter()

    def waiting(self, nursery: Nursery) -> tuple[str, ...]:
        """Return where the child tasks of a nursery are suspended, one line each, oldest first."""
        assert isinstance(nursery, LiveNursery), f"{nursery!r} is a nursery of another world"
        return nursery.waiting()

    def cancelled_class(self) -> type[BaseException]:
        """Return ``trio.Cancelled``."""
        return trio.Cancelled


RUNTIME: LiveRuntime = LiveRuntime()


def _skewed_clock() -> LiveClock | None:
    host = HOST.get(None)
    return None if host is None or not host.clock.skewed else host.clock
