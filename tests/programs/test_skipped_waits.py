"""A thread that waits alone advances the time itself, and nobody can tell."""

import asyncio
import time

import pytest

from kactors.actors import World
from kactors.programs.processes.thread import ProgramThread
from tests.seeds import for_seeds, usually


def _history(seed, timing, run):
    """Return what two programs have seen, and the kernel's counters."""
    seen = []

    async def nap(name, seconds):
        for _ in range(8):
            await asyncio.wait_for(asyncio.sleep(seconds), seconds + 0.06)
            seen.append((name, time.monotonic()))

    async def naps():
        await asyncio.gather(nap("short", 0.0004), nap("long", 0.005))

    def block():
        for _ in range(8):
            time.sleep(0.0025)
            seen.append(("blocking", time.monotonic()))

    with World(seed, timing=timing) as world:
        world.add_host("a").run_program(naps)
        world.add_host("b").run_program(block)
        for _ in range(20):
            run(world, 0.007)
            seen.append("end of a run")
        return seen, world.simulation.kernel.sequence, world.simulation.kernel.steps


@pytest.mark.parametrize("timing", ["varied", "stalls"])
@for_seeds(range(1, usually(4, nightly=100)))
def test_a_run_is_the_same_whether_waits_are_skipped_or_not(seed, timing):
    def with_condition(world, seconds):  # which has to be checked after every wait
        end_ns = world.simulation.kernel.now_ns + int(seconds * 1e9)
        world.run_until(lambda: False, timeout=seconds)
        world.simulation.kernel.now_ns = end_ns

    assert _history(seed, timing, World.run_for) == _history(seed, timing, with_condition)


def _count_sleeps(naps):
    for _ in range(100):
        time.sleep(1.0)
        naps.append(time.monotonic())


def test_a_program_that_sleeps_alone_is_not_left_for_each_sleep(monkeypatch):
    def switch(*arguments):
        switches.append(original(*arguments))

    naps, switches, original = [], [], ProgramThread._switch
    monkeypatch.setattr(ProgramThread, "_switch", switch)
    with World(seed=1) as world:
        world.add_host("a").run_program(lambda: _count_sleeps(naps))
        world.run_for(50.5)

        assert len(naps) == 50
        assert len(switches) < 5


def test_a_condition_is_checked_after_each_sleep():
    naps = []
    with World(seed=1) as world:
        world.add_host("a").run_program(lambda: _count_sleeps(naps))
        world.run_until(lambda: len(naps) >= 3)

        assert len(naps) == 3
