"""Every test of the contract runs in the simulation, on trio and on asyncio.

The live loops have a clock that jumps to the next deadline when all tasks wait: the same code as in
real time, without the waiting. A few tests in ``tests/runtime/live`` use the machine's clock.
"""

from functools import partial
from typing import Any

import pytest

from kactors.runtime import live, sim
from kactors.runtime.interface import AsyncFunction
from tests.loops import run_live, run_on_loop
from tests.runtime.contract.worlds import Run, RunWorld


def _world_sim(async_fn: AsyncFunction) -> Any:
    with sim.Simulation(seed=1) as simulation:
        main = simulation.add_host("main")
        return simulation.run_until_done(main.spawn(async_fn, simulation))


def _world_live(loop: str, async_fn: AsyncFunction) -> Any:
    async def main() -> Any:
        async with live.LiveHostGroup(seed=1) as world:
            return await world.add_host("main").spawn(async_fn, world).wait()

    return run_on_loop(loop, main, jumping=True)


@pytest.fixture
def run(world_kind: str) -> Run:
    """Run an async function on the only host of a world; return its result."""
    return sim.run if world_kind == "sim" else partial(run_live, world_kind, jumping=True)


@pytest.fixture
def run_world(world_kind: str) -> RunWorld:
    """Run an async function on host ``main``; its argument is the world, to add hosts to."""
    return _world_sim if world_kind == "sim" else partial(_world_live, world_kind)
