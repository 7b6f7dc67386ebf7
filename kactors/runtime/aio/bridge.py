"""Runs a function on an asyncio loop, for a task of the simulation or of trio."""

import asyncio
import math
from contextvars import copy_context
from typing import Any

from kactors.runtime.aio.runtime import AsyncioRuntime
from kactors.runtime.aio.task import stray_cancellation
from kactors.runtime.interface import AsyncFunction, current, name_of


async def run_on_loop(runtime: AsyncioRuntime, async_fn: AsyncFunction, *args: Any) -> Any:
    """Run ``async_fn(*args)`` as a task of the runtime's loop; return its result.

    Exceptions reach the caller. If the caller is cancelled, so is the task, and the caller waits
    until that has ended.
    """
    caller = current.resolve()
    scope = runtime.cancel_scope(deadline=math.inf, shield=False)

    async def run_in_scope() -> Any:
        with scope:
            return await async_fn(*args)

    async def wait_until_done() -> None:
        ended = caller.waiter()
        task.add_done_callback(ended.wake)
        await ended.wait()

    task = runtime.new_task(run_in_scope(), name_of(async_fn), copy_context())
    try:
        await wait_until_done()
    except caller.cancelled_class():
        scope.cancel()
        with caller.cancel_scope(deadline=math.inf, shield=True):
            await wait_until_done()
        if task.cancelled() or task.exception() is None:
            raise
    try:
        return task.result()
    except asyncio.CancelledError as cause:
        raise stray_cancellation(task) from cause
