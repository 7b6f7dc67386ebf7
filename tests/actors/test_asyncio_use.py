"""Actors that use asyncio are recognised by their code, and all others run without a loop."""

import asyncio
import functools
import json
import subprocess
import sys
from asyncio import sleep as nap
from types import ModuleType, SimpleNamespace
from typing import Any

import attrs
import httpx
import pytest
import trio  # noqa: TID251 - to be recognised

from kactors.actors import Actor, ActorFailedError, serves
from kactors.actors.asyncio_use import Use, find_use
from kactors.runtime import sleep
from tests.actors.cast import Answer, Ask, Server, ask, serve, small_world


async def helper() -> None:
    await nap(1)


@functools.cache
def cached_client() -> Any:
    return httpx.AsyncClient()


helpers = ModuleType("helpers")
helpers.wait = helper


class Direct(Actor):
    """Names asyncio itself."""

    async def on_start(self) -> None:
        await asyncio.sleep(1)


class Derived(Direct):
    """Inherits the use."""


class ThroughModule(Actor):
    """Calls a function of another module of the user."""

    async def on_start(self) -> None:
        await helpers.wait()


class ImportsLate(Actor):
    """Imports a library within a method."""

    async def on_start(self) -> None:
        import aiosqlite

        await aiosqlite.connect(":memory:")


class ThroughProperty(Actor):
    """Gets a client from a cached function."""

    @property
    def client(self) -> Any:
        return cached_client()


class Given(Actor):
    """Uses whatever it is given."""

    def __init__(self, given: Any) -> None:
        self.given = given


@attrs.define
class Settings:
    """An object of the user with slots."""

    hooks: Any


class Plain(Actor):
    """Uses libraries, but none for asyncio, in a module that imports asyncio."""

    async def on_start(self) -> None:
        with pytest.raises(ValueError, match="Expecting"):
            json.loads("")
        await sleep(attrs.asdict(Settings(1))["hooks"])


class Refuses(Direct):
    """Says that it needs no loop."""

    uses_asyncio = False


def given(value: Any) -> Any:
    return lambda: Given(value)


@pytest.mark.parametrize(
    "factory",
    [
        Direct,
        Derived,
        ThroughModule,
        ImportsLate,
        ThroughProperty,
        given(asyncio.Queue()),
        given(Settings({"before": [helper]})),
        given(SimpleNamespace(wait=helper)),
        functools.partial(Given, given=httpx.AsyncClient),
    ],
)
def test_a_use_of_asyncio_is_found(factory: Any) -> None:
    assert find_use(factory) & Use.ASYNCIO


@pytest.mark.parametrize("factory", [Plain, Server, Refuses, given(list(range(100_000)))])
def test_other_actors_use_nothing(factory: Any) -> None:
    assert find_use(factory) is Use.NOTHING


def test_trio_is_told_from_asyncio() -> None:
    assert find_use(given(trio.sleep)) is Use.TRIO


@pytest.mark.slow
def test_a_host_without_such_actors_has_no_loop() -> None:
    with small_world() as world:
        serve(world, Plain, at="a/plain")
        serve(world, Direct)

        assert world.simulation.hosts["a"].asyncio_process is None
        assert world.simulation.hosts["b"].asyncio_process is not None


@pytest.mark.parametrize("declared", [None, True])
def test_a_hidden_use_is_told_to_declare_itself(declared: bool | None) -> None:
    class Hidden(Actor):
        uses_asyncio = declared

        @serves
        async def ask(self, request: Ask) -> Answer:
            return await sys.modules["asyncio"].sleep(1, Answer(1))

    with small_world() as world:
        serve(world, Hidden)
        answer = ask(world, Ask(1))

    if declared:
        assert answer == Answer(1)
    else:
        assert isinstance(answer, ActorFailedError)
        assert "set `uses_asyncio = True`" in answer.problem


PROGRAM = """
import sys
from kactors.actors import Actor, World

class Idle(Actor):
    pass

def loaded():
    return [name for name in sys.modules if name in ("asyncio", "trio") or name.startswith(ABOVE)]

ABOVE = tuple(f"kactors.{name}" for name in ("api", "cluster", "images", "node", "programs.native"))
with World() as world:
    world.add_host("a").deploy(Idle, "idle")
    world.run_for(1)
    print(loaded())

    import asyncio, kactors.testing.actors
    from kactors.actors.live_world import LiveWorld
    world.call("a", lambda _: asyncio.sleep(1))
    print(sorted(loaded()))
"""


@pytest.mark.slow
@pytest.mark.ordinary_way("it runs in another process")
def test_the_framework_loads_asyncio_only_on_demand_and_kubernetes_never() -> None:
    done = subprocess.run(
        [sys.executable, "-c", PROGRAM], capture_output=True, text=True, check=True
    )

    assert done.stdout.splitlines() == ["[]", "['asyncio', 'trio']"]


def test_a_lazy_proxy_is_not_resolved() -> None:
    proxy = type("Proxy", (), {"__class__": property(lambda _: 1 / 0)})()

    assert find_use(lambda: proxy) is Use.NOTHING


@pytest.mark.parametrize(
    ("statement", "use"),
    [
        ("import asyncio as thing", Use.ASYNCIO),
        ("from asyncio import sleep as thing", Use.ASYNCIO),
        ("import what_is_not_installed as thing", Use.NOTHING),
    ],
)
def test_asyncio_is_found_behind_a_lazy_import(statement, use):
    namespace = {"__name__": "users"}
    exec(f"lazy {statement}\ndef work(): thing", namespace)
    assert find_use(namespace["work"]) is use
