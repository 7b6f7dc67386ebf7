"""The live world inside an asyncio program.

For asyncio programs whose actors use trio: trio runs in the same thread, alternating with the
asyncio loop (`trio.lowlevel.start_guest_run`). Other programs open a `LiveWorld` on asyncio itself.
"""

import asyncio
from collections.abc import Awaitable, Callable, Generator
from typing import Any, Protocol

import trio  # noqa: TID251 - live-only module

from kactors.runtime.aio.bridge import run_on_loop
from kactors.runtime.disk import Disk
from kactors.runtime.interface import AsyncFunction, current, name_of
from kactors.runtime.live.asyncio_backend import backend_of
from kactors.runtime.live.host import LiveHost
from kactors.runtime.live.world import IN_USE, run_on_first_host

GUEST_LOOP = trio.lowlevel.RunVar["asyncio.AbstractEventLoop | None"]("GUEST_LOOP", None)
"""Within a guest run, the asyncio loop that trio is a guest of."""


async def run_beside_guest(
    loop: asyncio.AbstractEventLoop, async_fn: AsyncFunction, *args: Any
) -> Any:
    """From a guest run, run ``async_fn(*args)`` as a task of the asyncio loop itself."""
    if not trio.lowlevel.in_trio_task():
        return await async_fn(*args)
    backend = backend_of(loop)
    IN_USE.add(backend)
    try:
        return await run_on_loop(backend.runtime, async_fn, *args)
    finally:
        IN_USE.remove(backend)


class TrioOutcome(Protocol):
    """The outcome of a trio run: a value or an exception."""

    def unwrap(self) -> Any:
        """Return the value, or raise the exception."""
        ...


class _LoopClock(trio.abc.Clock):
    """Gives trio the time of the asyncio loop, so that deadlines mean the same on both."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._now = backend_of(loop).clock()

    def start_clock(self) -> None:
        """Do nothing: the clock is running."""

    def current_time(self) -> float:
        """Return the loop's time."""
        return self._now()

    def deadline_to_sleep_time(self, deadline: float) -> float:
        """Return the seconds until a deadline."""
        return deadline - self._now()


class GuestRun:
    """A live world on an asyncio loop; await it to get the result of its main task.

    Awaiting it raises the exception of the main task, or `asyncio.CancelledError` after
    `cancel`. Await it before the loop ends, because trio has to clean up.
    """

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._scope = trio.CancelScope()
        self._over = False
        self._host: asyncio.Future[LiveHost] = loop.create_future()
        self._done: asyncio.Future[Any] = loop.create_future()

    def __await__(self) -> Generator[Any, None, Any]:
        return asyncio.shield(self._done).__await__()

    def cancel(self) -> None:
        """Cancel the main task, which ends the world."""
        self._scope.cancel()

    async def call[*ArgsT, ResultT](
        self, async_fn: Callable[[*ArgsT], Awaitable[ResultT]], *args: *ArgsT
    ) -> ResultT:
        """Run ``async_fn(*args)`` on the world's first host, from asyncio; return its result.

        Cancelling the calling asyncio task also cancels the call.

        Raises:
            Exception: the exception of ``async_fn``, which does not end the world.
            asyncio.CancelledError: the call or the world was cancelled.
        """
        host = await asyncio.shield(self._host)
        answer: asyncio.Future[ResultT] = self._loop.create_future()
        if self._over or not host.up:
            raise asyncio.CancelledError("the live world has ended")
        try:
            task = host.spawn(_answer, answer, async_fn, args, name=name_of(async_fn))
        except RuntimeError as error:
            raise asyncio.CancelledError("the live world is ending") from error
        try:
            await task.wait()
        finally:
            task.scope.cancel()
            answer.cancel()  # unless the function has ended by itself
        return answer.result()

    async def main(
        self,
        async_fn: AsyncFunction,
        args: tuple[Any, ...],
        host: str,
        disk: Disk | None,
        seed: int | None,
    ) -> Any:
        """Run the world within trio; called by `start_guest_run`."""

        async def first(*args: Any) -> Any:
            """Run the main function as the first task of the host."""
            live_host = current.runtime.current_host()
            assert isinstance(live_host, LiveHost)
            self._host.set_result(live_host)
            return await async_fn(*args)

        GUEST_LOOP.set(self._loop)
        try:
            with self._scope:
                return await run_on_first_host(first, args, host, disk, seed)
        finally:
            self._over = True

    def finish(self, result: TrioOutcome) -> None:
        """Store the result of the run; called by trio."""
        if not self._host.done():
            self._host.cancel()
        try:
            value = result.unwrap()
        except BaseException as error:  # noqa: BLE001 - it goes to the awaiting task
            self._done.set_exception(error)
            return
        if self._scope.cancelled_caught:
            self._done.cancel()
        else:
            self._done.set_result(value)


def start_guest_run(
    async_fn: AsyncFunction,
    *args: Any,
    host: str = "main",
    disk: Disk | None = None,
    seed: int | None = None,
) -> GuestRun:
    """Run ``async_fn(*args)`` on the first host of a live world, on the running asyncio loop.

    Args:
        host: the name of that host.
        disk: its disk, if it needs one.
        seed: the seed of the hosts' random streams; random by default.

    Raises:
        RuntimeError: no asyncio loop is running, or it already has a guest.
    """
    loop = asyncio.get_running_loop()
    guest = GuestRun(loop)
    trio.lowlevel.start_guest_run(
        guest.main,
        async_fn,
        args,
        host,
        disk,
        seed,
        run_sync_soon_threadsafe=loop.call_soon_threadsafe,
        run_sync_soon_not_threadsafe=loop.call_soon,
        done_callback=guest.finish,
        clock=_LoopClock(loop),
        host_uses_signal_set_wakeup_fd=True,
    )
    return guest


async def _answer(
    answer: asyncio.Future[Any], async_fn: AsyncFunction, args: tuple[Any, ...]
) -> None:
    """Run a function within trio, and return its result to asyncio."""
    try:
        result = await async_fn(*args)
    except Exception as error:  # noqa: BLE001 - it goes to the caller, whatever it is
        if not answer.done():
            answer.set_exception(error)
    else:
        if not answer.done():
            answer.set_result(result)
