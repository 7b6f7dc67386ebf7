"""Handlers await asyncio, with the same results in the simulation, on asyncio and on uvloop."""

import asyncio
import contextvars
import threading  # noqa: TID251 - to see that work runs in another thread
import time  # noqa: TID251 - as users' actors do
from collections.abc import Awaitable, Callable
from typing import Any

import anyio
import pytest

from kactors.actors import (
    Actor,
    ActorFailedError,
    DeadlineExceededError,
    NotRunningError,
    Request,
    System,
    World,
    handles,
    serves,
)
from kactors.actors.live_world import LiveWorld
from kactors.runtime import (
    Lock,
    StrayCancellationError,
    cancel_scope,
    current_effective_deadline,
    current_host,
    current_time,
    move_on_after,
    open_channel,
    open_nursery,
    sleep,
    sleep_forever,
)
from kactors.wire import message
from tests.actors.cast import Answer, Ask, Count, Note, Server, SlowAsk
from tests.loops import run_on_loop

Work = Callable[[Actor], Awaitable[Any]]
Client = Callable[[System], Awaitable[Any]]


@message("test.asyncio.do")
class Do(Request[Answer]):
    """Ask a `Worker` to do its work."""


class Worker(Actor):
    """Does some work for each request, and keeps the results."""

    def __init__(self, work: Work, results: list[Any]) -> None:
        self.work = work
        self.results = results

    @serves
    async def do(self, request: Do) -> Answer:
        self.results.append(await self.work(self))
        return Answer(len(self.results))


async def ask_once(system: System) -> Any:
    return await system.ref("b/worker").request(Do(), timeout=20)


class Stage:
    """Runs a client on host ``a``, a `Worker` on ``b`` and a `Server` on ``c``."""

    def __init__(self, kind: str) -> None:
        self.kind = kind
        self.results: list[Any] = []
        self.server = Server()

    def run(self, work: Work, client: Client = ask_once) -> Any:
        """Return the result of the client."""

        def deploy(world: World | LiveWorld) -> None:
            world.add_host("b").deploy(lambda: Worker(work, results), "worker")
            world.add_host("c").deploy(lambda: server, "server")
            world.add_host("a")

        async def live() -> Any:
            async with LiveWorld() as world:
                deploy(world)
                # A plain asyncio task, like a handler of a web server.
                return await asyncio.create_task(client(world.hosts["a"].system))

        results, server = self.results, self.server
        if self.kind != "sim":
            return run_on_loop(self.kind, live, jumping=True)
        with World(seed=1) as world:
            deploy(world)
            return world.call("a", client)

    def result_of(self, work: Work) -> Any:
        """Return the result of the work in a handler."""
        self.run(work)
        return self.results[0]


@pytest.fixture(params=["sim", "asyncio", "uvloop"])
def stage(request: pytest.FixtureRequest) -> Stage:
    if request.param == "uvloop":
        pytest.importorskip("uvloop")
    return Stage(request.param)


async def until(condition: Callable[[], object]) -> None:
    async with asyncio.timeout(20):
        while not condition():
            await asyncio.sleep(0.001)


def test_a_handler_gathers_requests_and_sleeps(stage: Stage) -> None:
    async def work(actor: Actor) -> Any:
        server = actor.ref("c/server")
        return await asyncio.gather(
            server.request(Ask(1)), asyncio.sleep(0.002, "slept"), server.request(SlowAsk(2, 0.001))
        )

    assert stage.result_of(work) == [Answer(1), "slept", Answer(2)]


def test_tasks_of_a_group_share_a_queue_and_a_lock(stage: Stage) -> None:
    async def work(actor: Actor) -> Any:
        queue: asyncio.Queue[int] = asyncio.Queue(1)
        lock = asyncio.Lock()

        async def produce(number: int) -> None:
            async with lock:
                await sleep(0.001)
                await queue.put(number)

        async with asyncio.TaskGroup() as group:
            for number in range(3):
                group.create_task(produce(number))
            return [await queue.get() for _ in range(3)], current_host().name

    assert stage.result_of(work) == ([0, 1, 2], "b")


def test_a_thread_sees_the_context_variables_of_its_handler(stage: Stage) -> None:
    user: contextvars.ContextVar[str] = contextvars.ContextVar("user", default="nobody")

    def block() -> tuple[str, int]:
        time.sleep(0.001)
        return user.get(), threading.get_ident()

    async def work(actor: Actor) -> Any:
        before = user.get()
        user.set("ada")
        seen, thread = await asyncio.to_thread(block)
        return before, seen, thread != threading.get_ident()

    async def twice(system: System) -> None:
        await ask_once(system)
        await ask_once(system)

    stage.run(work, twice)

    assert stage.results == [("nobody", "ada", True)] * 2


@pytest.mark.slow
@pytest.mark.parametrize("how", ["timeout", "wait_for", "cancel", "group"])
def test_a_cancelled_request_cancels_the_work_for_it(stage: Stage, how: str) -> None:
    async def work(actor: Actor) -> Any:
        request = actor.ref("c/server").request(SlowAsk(7, 1000.0), timeout=2000)
        try:
            if how == "timeout":
                async with asyncio.timeout(0.02):
                    await request
            elif how == "wait_for":
                await asyncio.wait_for(request, 0.02)
            elif how == "cancel":
                task = asyncio.create_task(request)
                await until(lambda: server.asked)
                task.cancel()
                await asyncio.wait([task])
                assert task.cancelled()
            else:
                async with asyncio.TaskGroup() as group:
                    group.create_task(request)
                    await until(lambda: server.asked)
                    raise TimeoutError  # noqa: TRY301 - as a failing part of the group would
        except* TimeoutError:
            pass
        await until(lambda: server.cancelled)

    server = stage.server
    stage.run(work)

    assert server.cancelled == [7]


def test_a_deadline_cancels_an_asyncio_wait_once_so_that_cleanup_can_wait(stage: Stage) -> None:
    steps = []

    async def work(actor: Actor) -> None:
        steps.append(current_effective_deadline() - current_time() <= 0.05)
        try:
            async with asyncio.timeout(1000):
                await asyncio.sleep(1000)
        finally:
            await asyncio.sleep(0.002)
            steps.append("rolled back")

    async def impatient(system: System) -> None:
        with pytest.raises(DeadlineExceededError):
            await system.ref("b/worker").request(Do(), timeout=0.05)
        await until(lambda: len(steps) == 2)

    stage.run(work, impatient)

    assert steps == [True, "rolled back"]
    assert stage.results == []


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["sim", "asyncio"])
def test_a_swallowed_cancellation_is_repeated(kind: str) -> None:
    async def work(actor: Actor) -> Any:
        began = current_time()
        with move_on_after(1) as scope:
            await asyncio.gather(asyncio.sleep(1000), return_exceptions=True)
        with move_on_after(1):
            try:
                await asyncio.sleep(1000)
            except asyncio.CancelledError:
                await asyncio.sleep(1000)
        return (
            scope.cancelled_caught,
            round(current_time() - began),
            asyncio.current_task().cancelling(),
        )

    assert Stage(kind).result_of(work) == (True, 7, 0)


def test_scopes_and_timeouts_catch_only_their_own_cancellation(stage: Stage) -> None:
    async def work(actor: Actor) -> Any:
        with move_on_after(0.002) as outer:
            async with asyncio.timeout(1000):
                await sleep_forever()
        with pytest.raises(TimeoutError):
            async with asyncio.timeout(0.002), open_nursery() as nursery:
                nursery.start_soon(asyncio.sleep, 1000)
        with pytest.raises(TimeoutError):  # noqa: PT012 - both are due at the same time
            async with asyncio.timeout(0):
                with cancel_scope() as inner:
                    inner.cancel()
                    await asyncio.sleep(1000)
        await asyncio.sleep(0.002)
        return outer.cancelled_caught, inner.cancelled_caught

    assert stage.result_of(work) == (True, False)


def test_a_scope_works_after_a_task_group_has_failed(stage: Stage) -> None:
    async def fail() -> None:
        await asyncio.sleep(0.001)
        raise KeyError

    async def work(actor: Actor) -> Any:
        with cancel_scope() as scope:
            with pytest.raises(ExceptionGroup):
                async with asyncio.TaskGroup() as group:
                    group.create_task(fail())
            scope.cancel()
            await asyncio.sleep(1000)
        return scope.cancelled_caught

    assert stage.result_of(work)


def test_what_was_handed_over_is_not_lost_when_the_task_is_cancelled(stage: Stage) -> None:
    async def work(actor: Actor) -> Any:
        lock, received = Lock(), []
        sender, receiver = open_channel(0)

        async def take() -> None:
            async with lock:
                received.append(await receiver.receive())
                await asyncio.sleep(1000)

        task = asyncio.create_task(take())
        await asyncio.sleep(0.002)
        sender.send_nowait("item")
        task.cancel()
        await asyncio.wait([task])
        return received, task.cancelled(), lock.locked()

    assert stage.result_of(work) == (["item"], True, False)


def test_a_stream_is_read_between_asyncio_waits(stage: Stage) -> None:
    async def work(actor: Actor) -> Any:
        notes = []
        async with actor.ref("c/server").open_stream(Count(3)) as stream:
            async for note in stream:
                await asyncio.sleep(0.001)
                notes.append(note.number)
        return notes

    assert stage.result_of(work) == [1, 2, 3]


def test_an_error_of_a_library_is_supervised(stage: Stage) -> None:
    lives = []

    async def work(actor: Actor) -> None:
        lives.append(actor.life.number)
        if len(lives) == 1:
            await asyncio.wait_for(asyncio.sleep(1000), 0.001)

    async def client(system: System) -> Any:
        with pytest.raises(ActorFailedError, match="TimeoutError"):
            await ask_once(system)
        await asyncio.sleep(0.2)
        return await ask_once(system)

    assert stage.run(work, client) == Answer(1)
    assert lives == [1, 2]


def test_awaiting_a_cancelled_task_is_a_crash_and_not_a_silent_end(
    stage: Stage, caplog: pytest.LogCaptureFixture
) -> None:
    async def work(actor: Actor) -> None:
        task = asyncio.create_task(asyncio.sleep(1000))
        task.cancel()
        await task

    async def client(system: System) -> None:
        await asyncio.gather(ask_once(system), return_exceptions=True)
        await until(lambda: caplog.records)

    stage.run(work, client)

    assert "crashed: StrayCancellationError" in caplog.text
    assert "await task" in caplog.text


class Batcher(Actor):
    """Hands messages from a plain handler to a task, and closes a resource when it stops."""

    def __init__(self, steps: list[Any]) -> None:
        self.steps = steps
        self.loop = asyncio.get_running_loop()
        self.queue: asyncio.Queue[int | str] = asyncio.Queue()

    async def on_start(self) -> None:
        self.start_soon(self.drain)

    async def drain(self) -> None:
        while True:
            self.steps.append(await self.queue.get())

    @handles
    def note(self, note: Note) -> None:
        assert asyncio.get_running_loop() is self.loop
        self.queue.put_nowait(note.number)
        self.loop.call_later(0.001, self.queue.put_nowait, "later")

    async def on_stop(self) -> None:
        await asyncio.sleep(0.001)
        self.steps.append("closed")


def test_constructors_and_plain_handlers_have_the_loop(stage: Stage) -> None:
    steps: list[Any] = []

    async def work(actor: Actor) -> None:
        child = actor.spawn(lambda: Batcher(steps), "batcher")
        actor.send(child, Note(1))
        await until(lambda: len(steps) == 2)
        actor.stop_child("batcher")
        await until(lambda: len(steps) == 3)

    stage.run(work)

    assert steps == [1, "later", "closed"]


def test_cancelling_the_main_task_stops_the_actors_in_order() -> None:
    """As Ctrl-C does under `asyncio.run`."""
    steps: list[Any] = []

    async def serve() -> None:
        async with LiveWorld() as world:
            world.add_host("a").deploy(lambda: Batcher(steps), "batcher")
            await asyncio.Event().wait()

    async def main() -> None:
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(serve(), 1.0)
        assert len(asyncio.all_tasks()) == 1

    run_on_loop("asyncio", main, jumping=True)

    assert steps == ["closed"]


def test_a_world_may_be_opened_and_closed_by_different_tasks() -> None:
    """As an async fixture of pytest-asyncio does."""
    with asyncio.Runner() as runner:
        world = runner.run(LiveWorld().__aenter__())

        async def use() -> Answer:
            world.add_host("b").deploy(Server, "server")
            return await world.add_host("a").system.ref("b/server").request(Ask(1))

        assert runner.run(use()) == Answer(1)
        runner.run(world.__aexit__(None, None, None))


def test_a_bug_in_an_actor_cancels_the_body_of_the_world() -> None:
    class Buggy(Actor):
        async def on_start(self) -> None:
            raise AssertionError("a bug")

    async def main() -> None:
        async with LiveWorld() as world:
            world.add_host("a").deploy(Buggy, "buggy")
            await asyncio.Event().wait()

    with pytest.raises(AssertionError, match="a bug"):
        asyncio.run(main())


def test_an_actor_whose_main_task_is_cancelled_stops(stage: Stage) -> None:
    class Quitter(Actor):
        async def on_start(self) -> None:
            self.start_soon(sleep_forever)

        @handles
        async def note(self, note: Note) -> None:
            asyncio.current_task().cancel()
            await asyncio.sleep(1000)

    async def work(actor: Actor) -> None:
        actor.send(actor.spawn(Quitter, "quitter"), Note(1))
        await until(lambda: "worker/quitter" not in actor.life.system.cells)

    assert stage.run(work) == Answer(1)


@pytest.mark.slow
@pytest.mark.parametrize("awake_max", [0, 128])
@pytest.mark.parametrize(
    ("make_group", "start_seconds", "problem"),
    [
        (asyncio.TaskGroup, 0, "ValueError: lost"),
        (anyio.create_task_group, 0, "ValueError: lost"),
        (asyncio.TaskGroup, 1, "RuntimeError: the actor was cancelled"),
        (open_nursery, 0, "RuntimeError"),
    ],
)
def test_an_actor_fails_with_a_task_of_the_group_that_on_start_has_entered(
    stage: Stage, make_group: Any, start_seconds: int, problem: str, awake_max: int
) -> None:
    class Keeper(Actor):
        async def on_start(self) -> None:
            self.group = await make_group().__aenter__()
            if make_group is asyncio.TaskGroup:
                self.group.create_task(self.fail())
            else:
                self.group.start_soon(self.fail)
            await asyncio.sleep(start_seconds)

        async def fail(self) -> None:
            await asyncio.sleep(0.01)
            raise ValueError("lost")

        async def on_stop(self) -> None:
            await self.group.__aexit__(None, None, None)

    async def work(actor: Actor) -> str:
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr("kactors.actors.cell.AWAKE_MAX", awake_max)
            keeper = actor.spawn(Keeper, "keeper")
        return await actor.life.system.cells[keeper.name].end_of_life()

    assert stage.result_of(work).startswith(f"failed: {problem}")


def test_a_failed_actor_answers_nothing_while_a_handler_cleans_up(stage: Stage) -> None:
    class Failing(Actor):
        @handles
        async def note(self, note: Note) -> None:
            self.after(0, int, "no number")
            try:
                await sleep_forever()
            finally:
                await asyncio.sleep(0.2)

        @serves
        def ask(self, request: Ask) -> Answer:
            return Answer(1)

    async def work(actor: Actor) -> str:
        failing = actor.spawn(Failing, "failing")
        actor.send(failing, Note(1))
        await asyncio.sleep(0.05)
        with pytest.raises(NotRunningError) as refusal:
            await actor.request(failing, Ask(1))
        return refusal.value.state

    assert stage.result_of(work) == "ending"


@pytest.mark.parametrize("in_body", [True, False])
def test_a_nursery_does_not_swallow_an_earlier_cancellation(stage: Stage, in_body: bool) -> None:
    async def cancel_itself() -> None:
        asyncio.current_task().cancel()
        async with open_nursery() as nursery:
            nursery.start_soon(sleep_forever)
            if in_body:
                await asyncio.sleep(1000)

    async def work(actor: Actor) -> bool:
        task = asyncio.create_task(cancel_itself())
        await asyncio.wait([task])
        return task.cancelled()

    assert stage.result_of(work)


def read_cancelled_future() -> Any:
    future = asyncio.get_running_loop().create_future()
    future.cancel()
    return future.result()


def test_a_stray_cancellation_in_a_plain_handler_crashes_only_its_actor(stage: Stage) -> None:
    class Reader(Actor):
        @serves
        def ask(self, request: Ask) -> Answer:
            return Answer(read_cancelled_future())

    async def work(actor: Actor) -> None:
        with pytest.raises(ActorFailedError, match="StrayCancellationError"):
            await actor.request(actor.spawn(Reader, "reader"), Ask(1))

    assert stage.run(work) == Answer(1)


def test_a_stray_cancellation_in_a_live_call_reaches_the_caller() -> None:
    async def read(system: System) -> None:
        read_cancelled_future()

    async def main() -> None:
        async with LiveWorld() as world:
            world.add_host("a")
            with pytest.raises(StrayCancellationError):
                await world.call("a", read)

    run_on_loop("asyncio", main, jumping=True)
