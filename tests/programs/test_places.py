"""The errors that end a simulation point to the user's lines."""

import asyncio
import json
import operator
import threading
from typing import Any

import pytest

from kactors.actors import Actor, World
from kactors.runtime import Event, sleep
from kactors.runtime.sim import DeadlockError, LivelockError, NeverAwaitsError
from tests.work import tick_of_the_watchdog


class OnKernel(Actor):
    """Waits without asyncio."""

    async def on_start(self) -> None:
        await Event().wait()


def blocks() -> None:
    threading.Event().wait()


async def on_loop(_: Any) -> None:
    await asyncio.gather(asyncio.to_thread(blocks), asyncio.Queue().get())


def test_a_deadlock_lists_the_lines_of_tasks_and_threads(world: World) -> None:
    world.hosts["a"].deploy(OnKernel, "waiting")

    with pytest.raises(DeadlockError) as caught:
        world.call("a", on_loop)

    _, *lines, others = str(caught.value).splitlines()
    assert sorted(line.partition(".py:")[2].partition(" in ")[2] for line in lines) == [
        "OnKernel.on_start: await Event().wait()",
        "blocks: threading.Event().wait()",
        "on_loop: await asyncio.gather(asyncio.to_thread(blocks), asyncio.Queue().get())",
    ]
    assert "in kactors and libraries" in others


def test_a_livelock_names_the_line_that_spins() -> None:
    async def spin(_: Any) -> None:
        while True:
            await sleep(0)

    with World(steps_at_one_instant_max=100) as world:
        world.add_host("a")
        with pytest.raises(LivelockError, match=r"test_places.py:\d+ in .*spin: await sleep\(0\)"):
            world.call("a", spin)


def test_an_endless_loop_is_found_in_the_users_code_not_in_a_library() -> None:
    async def spin(_: Any) -> None:
        while True:
            json.dumps([tick_of_the_watchdog], indent=1, default=operator.call)

    with World() as world:
        world.add_host("a")
        with pytest.raises(NeverAwaitsError, match=r"test_places.py:\d+ in .*spin"):
            world.call("a", spin)
