"""Unmodified asyncio libraries run in actors, simulated and live."""

import asyncio
import gc
import queue
import random  # noqa: TID251 - as users' actors do
import threading  # noqa: TID251 - its classes are replaced
import time  # noqa: TID251 - as above
import uuid  # noqa: TID251 - as above
import weakref
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import aiohttp
import aiosqlite
import httpx
import pytest
import redis.asyncio
from aiohttp import web

from kactors.actors import (
    Actor,
    ActorFailedError,
    DeadlineExceededError,
    Request,
    System,
    World,
    serves,
)
from kactors.actors.live_world import LiveWorld
from kactors.errors import UntestedWarning
from kactors.faults import At, Cut, For
from kactors.programs.processes.garbage import own_garbage, series_of_worlds
from kactors.runtime import sleep, sleep_forever
from kactors.runtime.live import start_guest_run
from kactors.runtime.sim import DeadlockError
from kactors.wire import message
from tests.actors.cast import Answer, Ask, small_world
from tests.loops import run_on_loop


@message("test.library.text")
class Text:
    """The result of a `Use`."""

    text: str


@message("test.library.use")
class Use(Request[Text]):
    """Ask a `User` to call one of its methods."""

    method: str
    host: str = "backend"


@message("test.library.ports")
class Ports:
    """The ports at which a `Backend` listens."""

    http: int
    redis: int


@message("test.library.get-ports")
class GetPorts(Request[Ports]):
    """Ask a `Backend` for its ports."""


class Backend(Actor):
    """Serves HTTP with aiohttp, and a little of Redis's protocol with asyncio's streams."""

    def __init__(self, events: list[str]) -> None:
        self.events = events

    async def on_start(self) -> None:
        application = web.Application()
        application.router.add_get("/{seconds}", self.hello)
        self.runner = web.AppRunner(application, handler_cancellation=True)
        await self.runner.setup()
        await web.TCPSite(self.runner, self.interface(), 0).start()
        self.redis = await asyncio.start_server(self.answer_redis, self.interface(), 0)

    def interface(self) -> str:
        return "0.0.0.0" if hasattr(self.host, "kernel") else "127.0.0.1"

    async def on_stop(self) -> None:
        self.redis.close()
        await self.runner.cleanup()

    @serves
    def ports(self, request: GetPorts) -> Ports:
        return Ports(self.runner.addresses[0][1], self.redis.sockets[0].getsockname()[1])

    async def hello(self, request: web.Request) -> web.Response:
        # A handler of the web server asks an actor directly.
        answer = await self.ref("app/user").request(Ask(42))
        try:
            await asyncio.sleep(float(request.match_info["seconds"]))
        except asyncio.CancelledError:
            self.events.append("the client has gone")
            raise
        return web.Response(text=str(answer.number))

    async def answer_redis(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        while head := await reader.readline():
            lines = [await reader.readline() for _ in range(2 * int(head[1:]))]
            writer.write(b"$2\r\n42\r\n" if lines[1] == b"GET\r\n" else b"+OK\r\n")
        writer.close()


class User(Actor):
    """Uses one library for each request."""

    def __init__(self) -> None:
        self.executor = ThreadPoolExecutor(1)

    async def on_stop(self) -> None:
        self.executor.shutdown()

    @serves
    def echo(self, request: Ask) -> Answer:
        return Answer(request.number)

    @serves
    async def use(self, request: Use) -> Text:
        ports = await self.ref("backend/backend").request(GetPorts())
        return Text(str(await getattr(self, request.method)(request.host, ports)))

    async def with_aiohttp(self, host: str, ports: Ports, seconds: float = 0.001) -> str:
        url = f"http://{host}:{ports.http}/{seconds}"
        async with aiohttp.ClientSession() as session, session.get(url) as response:
            return await response.text()

    async def with_slow_aiohttp(self, host: str, ports: Ports) -> str:
        return await self.with_aiohttp(host, ports, 100)

    async def with_httpx(self, host: str, ports: Ports) -> str:
        async with httpx.AsyncClient(verify=False, trust_env=False) as client:
            return (await client.get(f"http://{host}:{ports.http}/0.001")).text

    async def with_redis(self, host: str, ports: Ports) -> int:
        async with redis.asyncio.Redis(host=host, port=ports.redis, protocol=2) as client:
            return int(await client.get("answer"))

    async def with_aiosqlite(self, *_: object) -> int:
        async with aiosqlite.connect(":memory:") as database:
            await database.execute("create table numbers (number)")
            await database.executemany("insert into numbers values (?)", [(40,), (2,)])
            return (await database.execute_fetchall("select sum(number) from numbers"))[0][0]

    async def with_executor(self, *_: object) -> int:
        return await asyncio.get_running_loop().run_in_executor(self.executor, int, "42")

    async def with_chance(self, *_: object) -> Any:
        began = time.monotonic()
        await asyncio.sleep(random.random())
        return uuid.uuid4(), time.monotonic() - began, time.time()


LIBRARIES = ("with_aiohttp", "with_httpx", "with_redis", "with_aiosqlite", "with_executor")


def deploy(world: World | LiveWorld) -> list[str]:
    events: list[str] = []
    world.add_host("backend").deploy(lambda: Backend(events), "backend")
    world.add_host("app").deploy(User, "user")
    world.add_host("client")
    return events


async def use(system: System, method: str, host: str = "backend", timeout: float = 20) -> str:
    return (await system.ref("app/user").request(Use(method, host), timeout=timeout)).text


async def use_all(system: System, host: str) -> list[str]:
    return [await use(system, method, host) for method in LIBRARIES]


@pytest.mark.slow
def test_libraries_run_in_the_simulation_and_the_seed_decides_everything() -> None:
    def run(seed: int) -> Any:
        with World(seed) as world:
            deploy(world)
            assert world.call("client", use_all, "backend") == ["42"] * len(LIBRARIES)
            return world.call("client", use, "with_chance"), world.digest, world.time

    assert run(1) == run(1) != run(2)
    assert gc.isenabled()


@pytest.mark.slow
@pytest.mark.live
@pytest.mark.parametrize("loop", ["asyncio", "uvloop"])
def test_libraries_run_live(loop: str) -> None:
    async def main() -> Any:
        async with LiveWorld() as world:
            deploy(world)
            return await world.call("client", use_all, "127.0.0.1")

    assert run_on_loop(loop, main) == ["42"] * len(LIBRARIES)


@pytest.mark.live
def test_libraries_run_in_a_guest_run() -> None:
    class Sleeper(Actor):
        @serves
        async def ask(self, request: Ask) -> Answer:
            await asyncio.sleep(0.001)
            async with aiosqlite.connect(":memory:") as database:
                return Answer((await database.execute_fetchall("select 42"))[0][0])

    async def guest() -> Any:
        async with LiveWorld() as world:
            world.add_host("backend").deploy(lambda: Backend([]), "backend")
            world.add_host("app").deploy(Sleeper, "user")
            system = world.add_host("client").system
            ports = await system.ref("backend/backend").request(GetPorts())
            return await world.call("client", fetch, ports)

    async def fetch(system: System, ports: Ports) -> str:
        url = f"http://127.0.0.1:{ports.http}/0"
        async with aiohttp.ClientSession() as session, session.get(url) as response:
            return await response.text()

    async def main() -> Any:
        return await start_guest_run(guest)

    assert asyncio.run(main()) == "42"


def test_on_trio_alone_the_error_names_the_remedy() -> None:
    class Sleeper(Actor):
        @serves
        async def ask(self, request: Ask) -> Answer:
            return await asyncio.sleep(1, Answer(1))

    async def main() -> None:
        async with LiveWorld() as world:
            host = world.add_host("a")
            host.deploy(Sleeper, "sleeper")
            with pytest.raises(ActorFailedError, match=r"open LiveWorld under asyncio\.run"):
                await host.system.ref("a/sleeper").request(Ask(1))

    run_on_loop("trio", main)


def test_the_timeout_of_a_caller_closes_the_http_connection_of_the_handler() -> None:
    with World(seed=1) as world:
        events = deploy(world)
        with pytest.raises(DeadlineExceededError):
            world.call("client", use, "with_slow_aiohttp", "backend", 3)
        world.run_for(0.1)

        assert events == ["the client has gone"]
        assert world.time < 4


def test_http_meets_the_faults_of_the_simulated_network() -> None:
    with World(seed=1) as world:
        deploy(world)
        world.inject(Cut("app", "backend", start=At(50), end=For(100)))

        assert world.call("client", use, "with_slow_aiohttp", "backend", 280) == "42"
        assert 150 < world.time < 280


class Ticker(Actor):
    """Notes the time every second, and tries to leave a trace when it is ended."""

    def __init__(self, ticks: list[Any]) -> None:
        self.ticks = ticks

    async def on_start(self) -> None:
        self.database = await aiosqlite.connect(":memory:")
        self.task = asyncio.create_task(self.tick())

    async def tick(self) -> None:
        try:
            while True:
                await asyncio.sleep(1)
                await self.database.execute("select 1")
                self.ticks.append((self.host.incarnation, round(time.monotonic())))
        finally:
            await asyncio.sleep(0.1)
            self.ticks.append("cleaned up")

    @serves
    async def crash_own_host(self, request: Ask) -> Answer:
        self.host.crash()
        await sleep(0.1)
        self.ticks.append("survived")
        return Answer(0)


def test_pauses_and_crashes_of_a_host_reach_its_asyncio_tasks() -> None:
    ticks: list[Any] = []
    with small_world() as world:
        world.hosts["b"].deploy(lambda: Ticker(ticks), "ticker")
        machine = world.hosts["b"].machine
        for act in (machine.pause, machine.resume, machine.crash, machine.restart, machine.crash):
            world.run_for(2.2)
            act()

    assert ticks == [(1, 1), (1, 2), (1, 4), (1, 5), (1, 6), (2, 10), (2, 11)]


@pytest.mark.slow
def test_an_actor_on_the_loop_can_crash_its_own_host_or_another() -> None:
    async def crash_both(system: System) -> None:
        with pytest.raises(DeadlineExceededError):
            await system.ref("b/ticker").request(Ask(1), timeout=0.5)
        world.crash("c")
        await asyncio.sleep(5)

    ticks: list[Any] = []
    with own_garbage():  # or the collection would go through all objects of pytest
        with small_world("a", "b", "c") as world:
            for name in "bc":
                world.hosts[name].deploy(lambda: Ticker(ticks), "ticker")
            world.call("a", crash_both)

        world = None
        gc.collect()  # the databases would warn now if they had outlived their processes
    assert ticks == []
    assert gc.isenabled()


def test_a_host_may_crash_before_the_first_turn_of_its_loop() -> None:
    with small_world() as world:
        machine = world.simulation.hosts["b"]
        world.hosts["b"].deploy(lambda: Ticker([]), "ticker")
        assert world.run_until(lambda: machine.asyncio_process is not None)
        world.crash("b")

        assert gc.isenabled()


def test_an_idle_loop_lets_the_world_find_a_deadlock() -> None:
    async def wait(_: System) -> None:
        await asyncio.sleep(1)
        await sleep_forever()

    with small_world() as world, pytest.raises(DeadlockError):
        world.call("a", wait)


def test_a_plain_handler_that_blocks_is_told_what_to_do() -> None:
    class Blocker(Actor):
        uses_asyncio = True

        @serves
        def ask(self, request: Ask) -> Answer:
            time.sleep(1)
            return Answer(1)

    async def ask(system: System) -> None:
        await system.ref("b/blocker").request(Ask(1))

    with small_world() as world:
        world.hosts["b"].deploy(Blocker, "blocker")
        with pytest.raises(ActorFailedError, match="make it `async def`"):
            world.call("a", ask)


def test_a_global_pool_and_a_lazy_generator_do_not_tie_one_run_to_another() -> None:
    pool, generators = ThreadPoolExecutor(2), []

    async def work(_: System) -> Any:
        if not generators:
            generators.append(random.Random())
        loop = asyncio.get_running_loop()
        await asyncio.gather(*(loop.run_in_executor(pool, time.sleep, 1) for _ in range(4)))
        return round(time.monotonic()), random.random()

    def run() -> Any:
        with small_world() as world:
            return world.call("a", work)

    first = run()

    assert first[0] == 2
    assert run() == first


def test_an_error_of_a_task_that_nobody_awaits_is_a_warning() -> None:
    class Careless(Actor):
        async def on_start(self) -> None:
            self.task = asyncio.create_task(asyncio.wait_for(asyncio.sleep(5), 1))

    world = small_world()
    world.hosts["a"].deploy(Careless, "careless")
    world.run_for(2)

    with pytest.warns(UntestedWarning, match="nobody has handled TimeoutError"):
        world.close()


def test_replaced_classes_of_the_standard_library_remain_classes() -> None:
    """Libraries that are imported later subscript them, and use them in annotations."""
    with small_world() as world:
        inside = world.call("a", lambda _: asyncio.to_thread(queue.SimpleQueue))

    assert isinstance(inside, queue.SimpleQueue)
    assert isinstance(queue.SimpleQueue[int](), queue.SimpleQueue)
    assert isinstance(threading.Lock(), threading.Lock | None)


@pytest.mark.slow
@pytest.mark.ordinary_way("it sends no request")
def test_closed_worlds_are_collected_when_memory_has_grown(monkeypatch: pytest.MonkeyPatch) -> None:
    """Otherwise a hypothesis test would keep every one of its worlds."""

    def run() -> Any:
        with small_world() as world:
            world.call("a", lambda _: asyncio.sleep(1))
            return weakref.ref(world)

    first = run()
    monkeypatch.setattr("kactors.programs.processes.garbage._Garbage.blocks", 1)
    run()

    assert first() is None


@pytest.mark.ordinary_way("it sends no request")
def test_in_a_series_each_world_is_collected_when_the_next_one_begins() -> None:
    def run() -> Any:
        with small_world() as world:
            world.call("a", lambda _: asyncio.sleep(1))
            return weakref.ref(world)

    with series_of_worlds():
        run()  # its imports may be exempted, and the next world with them
        run()
        world = run()
        run()
        assert world() is None
    assert not gc.get_freeze_count()
