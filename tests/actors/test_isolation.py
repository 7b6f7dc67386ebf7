"""Context variables stay with their actor, and a life leaves nothing behind on an asyncio loop."""

import asyncio
import ssl
from collections.abc import Callable
from contextlib import suppress
from contextvars import ContextVar
from typing import Any

import aiohttp
import pytest
import trio  # noqa: TID251 - one of the live loops
import trustme
import uvloop
from aiohttp import web

from kactors.actors import Actor, LiveWorld, World, handles, serves
from kactors.runtime import sleep
from kactors.transport.streams import network_of
from tests.actors.cast import Answer, Ask, Note, SlowAsk
from tests.actors.test_sender import until

USER: ContextVar[str] = ContextVar("USER", default="nobody")


def run_in(kind: str, build: Callable[[Any], None], main: Callable[..., Any]) -> Any:
    """Build a world, and return the result of ``main(system, world)`` on its host ``client``."""

    async def live() -> Any:
        async with LiveWorld() as world:
            build(world)
            world.add_host("client")
            return await world.call("client", main, world)

    if kind == "trio":
        return trio.run(live)
    if kind in ("asyncio", "uvloop"):
        return (asyncio if kind == "asyncio" else uvloop).run(live())
    with World(1) as world:
        build(world)
        world.add_host("client")
        return world.call("client", main, world)


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["kernel", "simulated loop", "asyncio", "uvloop", "trio"])
def test_no_context_variable_reaches_another_host_request_or_the_test(kind: str) -> None:
    seen = []

    def look() -> None:
        seen.append(USER.get())
        USER.set("somebody")

    class Desk(Actor):
        uses_asyncio = kind == "simulated loop"

        async def on_start(self) -> None:
            self.after(0, look)
            look()

        @serves
        def ask(self, _: Ask) -> Answer:
            look()
            return Answer(1)

        @serves
        async def slow_ask(self, _: SlowAsk) -> Answer:
            look()
            await sleep(0)
            assert USER.get() == "somebody"
            return Answer(1)

        @handles
        def note(self, _: Note) -> None:
            look()

    async def main(system: Any, world: Any) -> str:
        USER.set("caller")
        await until(lambda: len(seen) >= 2)
        world.hosts["a"].deploy(Desk, "desk")
        world.hosts["b"].machine.restart()
        await until(lambda: len(seen) >= 6)
        for host in "abab":
            system.ref(f"{host}/desk").send(Note(1))
            await system.ref(f"{host}/desk").request(Ask(1))
            await system.ref(f"{host}/desk").request(SlowAsk(1, 0))
        return USER.get()

    def build(world: Any) -> None:
        world.add_host("a")
        world.add_host("b").deploy(Desk, "desk")

    assert run_in(kind, build, main) == "caller"
    assert seen == ["nobody"] * 18
    assert USER.get() == "nobody"


LOOPS = pytest.mark.parametrize("kind", ["simulated loop", "asyncio", "uvloop"])


@pytest.mark.slow
@LOOPS
@pytest.mark.parametrize("end", ["kill", "stop"])
def test_the_tasks_and_timers_of_a_life_end_with_it(kind: str, end: str) -> None:
    started: list[Any] = []

    class Busy(Actor):
        async def on_start(self) -> None:
            started.append(asyncio.create_task(asyncio.sleep(1000)))
            started.append(asyncio.get_running_loop().call_later(1000, print))

    async def main(_: Any, world: Any) -> list[bool]:
        await until(lambda: len(started) == 4)
        system = world.hosts["a"].system
        system.kill("one", "a test") if end == "kill" else system.stop("one")
        await until(lambda: any(thing.cancelled() for thing in started[:4:2]))
        return sorted(thing.cancelled() for thing in started[:4])

    def build(world: Any) -> None:
        host = world.add_host("a")
        host.deploy(Busy, "one")
        host.deploy(Busy, "other")

    assert run_in(kind, build, main) == [False, False, True, True]


def test_a_cancellation_is_repeated_after_the_actor_that_caused_it_has_ended() -> None:
    ended = []

    class Deaf(Actor):
        async def on_start(self) -> None:
            with suppress(asyncio.CancelledError):
                await asyncio.sleep(1000)
            try:
                await asyncio.sleep(1000)
            finally:
                ended.append("deaf")

    class Killer(Actor):
        async def on_start(self) -> None:
            await asyncio.sleep(1)
            host.system.kill("deaf", "a test")
            await asyncio.sleep(1)
            host.system.stop("killer")

    with World(1) as world:
        host = world.add_host("a")
        host.deploy(Deaf, "deaf")
        host.deploy(Killer, "killer")
        world.run_for(10)

        assert ended == ["deaf"]


@pytest.mark.slow
@LOOPS
@pytest.mark.parametrize("scheme", ["http", "https"])
def test_a_restarted_actor_binds_its_port_again_and_the_old_one_is_silent(
    kind: str, scheme: str
) -> None:
    ports = [0]
    tls = None
    if scheme == "https":
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        trustme.CA().issue_cert("127.0.0.1").configure_cert(tls)

    class Site(Actor):
        async def on_start(self) -> None:
            life = len(ports)

            async def answer(_: web.BaseRequest) -> web.Response:
                return web.Response(text=str(life))

            runner = web.ServerRunner(web.Server(answer))
            await runner.setup()
            await web.TCPSite(runner, "127.0.0.1", ports[-1], ssl_context=tls).start()
            ports.append(runner.addresses[0][1])

    async def main(_: Any, world: Any) -> list[str]:
        answers = []
        world.hosts["client"].deploy(Site, "site")
        async with aiohttp.ClientSession() as session:  # it keeps its connection open
            for life in (1, 2):
                await until(lambda life=life: len(ports) > life)  # type: ignore[misc]
                response = await session.get(f"{scheme}://127.0.0.1:{ports[1]}", ssl=False)
                answers.append(await response.text())
                world.hosts["client"].system.kill("site", "a test")
        return answers

    assert run_in(kind, lambda _: None, main) == ["1", "2"]


@pytest.mark.parametrize("kind", ["kernel", "asyncio", "trio"])
def test_a_listener_for_byte_streams_ends_with_the_life_too(kind: str) -> None:
    ports = [0]

    class Listens(Actor):
        uses_asyncio = False

        async def on_start(self) -> None:
            self.listener = await network_of(self.host).listen(ports[-1])
            ports.append(self.listener.port)
            if len(ports) == 2:
                raise RuntimeError("the first life ends")

    async def main(_: Any, world: Any) -> None:
        world.hosts["client"].deploy(Listens, "listens")
        await until(lambda: len(ports) >= 3)

    run_in(kind, lambda _: None, main)

    assert ports[1] == ports[2]
