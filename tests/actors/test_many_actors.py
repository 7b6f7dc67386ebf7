"""Many actors: an idle one is small, watches have no limit, and an ended one leaves nothing."""

import gc
import tracemalloc
from contextlib import AsyncExitStack
from functools import partial

import anyio
import pytest

from kactors.actors import (
    Actor,
    Address,
    Inspect,
    LiveWorld,
    RestartCondition,
    RestartPolicy,
    World,
    peers,
)
from kactors.actors import system as systems
from kactors.evidence import digest, supervision_log
from kactors.transport.link import LinkRule
from tests.actors.cast import Fail, Idle, Server, SlowAsk, ask, now, serve, small_world
from tests.loops import every_world, run_on_loop

pytestmark = [pytest.mark.slow, pytest.mark.ordinary_way("shortcuts keep nothing for an actor")]

TEMPORARY = RestartPolicy(RestartCondition.TEMPORARY)


def spawn_all(parent: Actor, numbers: range, make=Server) -> None:
    for number in numbers:
        parent.spawn(make, str(number), policy=TEMPORARY)


def watch_all(watcher: Actor, numbers: range) -> None:
    for number in numbers:
        watcher.watch(Address("b", f"parent/{number}"))


async def ask_all(system, numbers: range) -> None:
    for number in numbers:
        await system.ref(f"b/parent/{number}").request(SlowAsk(1, 0))


@every_world
def test_an_idle_actor_takes_less_than_3_kib():
    world = small_world()
    parent = serve(world, Idle, at="b/parent").last
    now(world, partial(spawn_all, parent, range(200)))
    numbers = range(200, 700)

    tracemalloc.start()
    try:
        now(world, partial(spawn_all, parent, numbers, Idle))
        world.run_for(2)
        gc.collect()
        size_bytes, _ = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()

    assert size_bytes / len(numbers) < 3 * 1024


def test_each_of_many_actors_can_keep_a_task_group_from_on_start_to_on_stop():
    closed = []

    class Keeper(Server):
        async def on_start(self):
            self.stack = AsyncExitStack()
            await self.stack.enter_async_context(anyio.create_task_group())

        async def on_stop(self):
            await self.stack.aclose()
            closed.append(self.name)

    class Parent(Server):
        async def on_start(self):
            spawn_all(self, range(200), Keeper)

    async def main():
        async with LiveWorld() as world:
            host = world.add_host("b")
            host.deploy(Parent, "parent")
            await host.system.ref("b/parent").request(SlowAsk(1, 0))
            await world.call("b", ask_all, range(190, 200))

    run_on_loop("asyncio", main, jumping=True)
    assert len(closed) == 200


def reachable(world: World) -> int:
    """Count the references between all objects that can be reached from a world's instances."""
    seen, count, todo = {id(world)}, 0, [world]
    while todo:
        for other in gc.get_referents(todo.pop()):
            count += 1
            is_shared = isinstance(other, type) or (type(other) is dict and "__name__" in other)
            if id(other) not in seen and not is_shared:
                seen.add(id(other))
                todo.append(other)
    return count


@every_world
def test_nothing_is_kept_for_actors_that_have_ended(monkeypatch):
    monkeypatch.setenv(supervision_log.VARIABLE, "0")  # pytest keeps log records
    monkeypatch.setattr(digest, "_NAMES_MAX", 16)
    monkeypatch.setattr(peers, "GENERATION", 16)  # so that the bounded tables are full at once
    world = small_world()
    parent = serve(world, Idle, at="b/parent").last
    watcher = serve(world, Idle, at="a/watcher").last

    def live_and_end(numbers: range) -> int:
        now(world, partial(spawn_all, parent, numbers))
        for observer in (parent, watcher):
            now(world, partial(watch_all, observer, numbers))
        world.call("a", ask_all, numbers)
        for number in numbers:
            if number % 50:
                parent.stop_child(str(number))
            else:
                ask(world, Fail("undeclared"), to=f"b/parent/{number}")
        world.run_for(60)
        assert len(parent.downs) == len(watcher.downs) == len(numbers)
        parent.downs.clear()
        watcher.downs.clear()
        return reachable(world)

    live_and_end(range(200))
    before = live_and_end(range(200, 400))
    after = live_and_end(range(400, 1000))

    assert after - before < 600  # less than one reference for each actor


def test_an_actor_draws_other_numbers_after_its_name_was_forgotten(monkeypatch):
    monkeypatch.setattr(systems, "NAMES_MAX", 1)
    world, numbers = small_world(), []
    for name in "xyxyxx":
        numbers.append(serve(world, at=f"b/{name}").last.random().random())
        world.hosts["b"].undeploy(name)
        world.run_for(0)

    assert len(set(numbers)) == len(numbers)


def test_more_actors_than_any_limit_can_be_watched_and_inspected():
    numbers = range(10_100)
    world = small_world()
    parent = serve(world, Idle, at="b/parent").last
    watcher = serve(world, Idle, at="a/watcher").last
    now(world, partial(spawn_all, parent, numbers, Actor))
    world.network.rules.set("loss", "a", "b", LinkRule(loss=0.01))

    for observer in (parent, watcher):
        now(world, partial(watch_all, observer, numbers))
    world.run_for(3)
    world.network.rules.clear("loss")

    assert parent.downs == watcher.downs == []
    assert len(ask(world, Inspect(), to="b/system").actors) == len(numbers) + 2
    world.hosts["b"].undeploy("parent")
    world.run_for(3)
    assert [reason for _, reason in watcher.downs] == ["stopped"] * len(numbers)
