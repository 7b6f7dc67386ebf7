"""asyncio's own cancellation is not lost, whatever else happens in the same turn of the loop."""

import asyncio
from contextlib import suppress
from itertools import permutations, product
from typing import Any

import pytest

from kactors.runtime import Lock, cancel_scope, current_host, open_nursery, sleep, waiter
from tests.loops import run_live, settle


async def is_cancelled(events: tuple[str, ...], in_library: bool) -> bool:
    """Return whether a task ends as cancelled after some events in one turn."""
    loop = asyncio.get_running_loop()
    scope, timeout, future, value = (
        cancel_scope(),
        asyncio.timeout(9),
        loop.create_future(),
        waiter(),
    )

    async def work() -> None:
        with scope, suppress(TimeoutError):
            async with timeout:
                await (future if in_library else value.wait())
        await sleep(1)

    def answer() -> None:
        value.wake(None)
        if not future.done():
            future.set_result(None)

    task = asyncio.create_task(work())
    await settle()
    for event in events:
        if event == "timeout":
            timeout.reschedule(0)
        else:
            calls: dict[str, Any] = {"scope": scope.cancel, "answer": answer, "cancel": task.cancel}
            loop.call_soon(calls[event])
    await asyncio.wait([task])
    return task.cancelled()


@pytest.mark.parametrize("count", [2, 3, 4])
def test_a_task_ends_as_cancelled_exactly_if_that_was_requested(count: int) -> None:
    async def main() -> None:
        orders = permutations(("scope", "answer", "timeout", "cancel"), count)
        for events, in_library in product(orders, (False, True)):
            assert await is_cancelled(events, in_library) == ("cancel" in events), events

    run_live("asyncio", main, jumping=True)


def test_a_timeout_outlasts_the_handled_error_of_a_nursery() -> None:
    async def fail_in_cleanup() -> None:
        try:
            await sleep(9)
        finally:
            raise KeyError

    async def main() -> None:
        async with asyncio.timeout(1):
            with suppress(ExceptionGroup):
                async with open_nursery() as nursery:
                    nursery.start_soon(fail_in_cleanup)
            await sleep(9)

    with pytest.raises(TimeoutError):
        run_live("asyncio", main, jumping=True)


def test_a_timeout_during_a_pause_does_not_lose_a_lock() -> None:
    async def use(lock: Lock) -> None:
        with pytest.raises(TimeoutError):
            async with asyncio.timeout(2), lock:
                await sleep(0.5)

    async def main() -> None:
        host: Any = current_host()
        other, lock = host.world.add_host("other"), Lock()
        async with lock:
            task = other.spawn(use, lock)
            await sleep(1)
            other.pause()
        await sleep(2)
        assert not task.done
        other.resume()
        await task.wait()
        assert not lock.locked()

    run_live("asyncio", main, jumping=True)
