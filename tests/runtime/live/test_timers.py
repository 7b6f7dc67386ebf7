"""The timers of the asyncio runtime, of which the loop sees the long ones only later."""

import asyncio

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kactors.runtime.aio.timers import Timers
from tests.loops import run_on_loop

# Whole and half steps, so that no cancellation coincides with a call.
STEP = 0.125
steps = st.integers(0, 20)


@given(st.lists(st.tuples(steps, steps, steps), max_size=8))
def test_a_timer_is_called_when_it_is_due_unless_it_was_cancelled(plans):
    called = {}

    async def main():
        loop = asyncio.get_running_loop()
        timers = Timers(loop, loop.time)

        async def follow(number, begin, length, patience):
            await asyncio.sleep(begin * STEP)
            timer = timers.start(length * STEP, lambda: called.update({number: loop.time()}))
            await asyncio.sleep((patience + 0.5) * STEP)
            timer.cancel()

        await asyncio.gather(*(follow(number, *plan) for number, plan in enumerate(plans)))
        await asyncio.sleep(10)

    run_on_loop("asyncio", main, jumping=True)

    assert called == {
        number: pytest.approx((begin + length) * STEP)
        for number, (begin, length, patience) in enumerate(plans)
        if length <= patience
    }


def test_timeouts_that_are_cancelled_at_once_do_not_reach_the_loop():
    async def main():
        loop = asyncio.get_running_loop()
        timers = Timers(loop, loop.time)
        for _ in range(100):
            timers.start(10, pytest.fail).cancel()
        return len(loop._scheduled)

    assert run_on_loop("asyncio", main, jumping=True) == 1


def test_after_the_loop_was_blocked_long_timers_come_in_order_and_can_cancel_each_other():
    called = []

    async def main():
        loop = asyncio.get_running_loop()
        timers = Timers(loop, loop.time)
        third = timers.start(3, lambda: called.append(3))
        timers.start(2, lambda: (called.append(2), third.cancel()))
        timers.start(1, lambda: called.append(1))
        loop.call_later(4, called.append, 4)
        loop._jumping.now += 5
        await asyncio.sleep(1)

    run_on_loop("asyncio", main, jumping=True)

    assert called == [1, 2, 4]
