"""Recent features of Python work on simulated hosts, or are refused with advice."""

import asyncio
import ctypes
import importlib
import os
import threading
import time
import uuid
from concurrent import futures
from contextvars import ContextVar, copy_context
from pathlib import Path

import pytest

from kactors.actors import World
from kactors.actors.asyncio_use import Use, find_use
from kactors.forks.forked_process import in_copy
from kactors.programs.errors import NotSimulated
from kactors.programs.processes import blocked
from kactors.system import platforms
from tests.programs.running import run

COLOUR = ContextVar("colour", default="none")


@pytest.mark.parametrize("method", ["close_clients", "abort_clients"])
def test_a_server_ends_its_connections_and_only_closing_sends_the_rest(world, method):
    size, writers = 8_000_000, []

    async def main():
        server = await asyncio.start_server(lambda _, writer: writers.append(writer), port=80)
        reader, writer = await asyncio.open_connection("a", 80)
        await asyncio.sleep(1)
        writers[0].write(bytes(size))
        server.close()
        getattr(server, method)()
        received = await reader.read()
        await server.wait_closed()
        writer.close()
        return len(received)

    assert (run(world, main) == size) == (method == "close_clients")


def test_a_server_that_is_cancelled_closes_its_connections(world):
    writers = []

    async def main():
        server = await asyncio.start_server(lambda _, writer: writers.append(writer), port=80)
        reader, writer = await asyncio.open_connection("a", 80)
        with pytest.raises(TimeoutError):
            async with server, asyncio.timeout(1):
                await server.serve_forever()
        assert await reader.read() == b""
        writer.close()

    run(world, main)


def test_eager_tasks_start_at_once_and_have_hashes_that_repeat(world):
    async def main():
        started = []

        async def work():
            started.append(asyncio.current_task())
            await asyncio.sleep(1)

        asyncio.get_running_loop().set_task_factory(asyncio.eager_task_factory)
        tasks = [asyncio.create_task(work()) for _ in range(3)]
        assert started == tasks
        return [hash(task) - hash(tasks[0]) for task in reversed(tasks)]

    assert run(world, main) == [2, 1, 0]


def test_a_single_task_can_be_eager(world):
    async def main():
        return asyncio.create_task(asyncio.Lock().acquire(), eager_start=True).done()

    assert run(world, main)


@pytest.mark.parametrize("as_program", [True, False])
@pytest.mark.parametrize(
    ("name", "arguments"),
    [
        ("uuid1", (1, 2)),
        ("uuid6", ()),
        ("uuid7", ()),
    ],
)
def test_identifiers_of_one_instant_ascend_and_repeat_with_the_seed(name, arguments, as_program):
    async def main(*_):
        return [getattr(uuid, name)(*arguments) for _ in range(5)]

    def simulate():
        with World(seed=1) as world:
            world.add_host("a")
            return run(world, main) if as_program else world.call("a", main)

    first = simulate()
    assert first == sorted(set(first))
    assert first == simulate()


def test_a_thread_runs_in_the_context_that_it_is_given(world):
    async def main():
        context = copy_context()
        thread = threading.Thread(target=COLOUR.set, args=("red",), context=context)
        thread.start()
        thread.join()
        return context.get(COLOUR)

    assert run(world, main) == "red"


def test_a_pool_from_outside_of_the_world_keeps_its_initializer(world):
    async def main(_):
        return await asyncio.get_running_loop().run_in_executor(pool, COLOUR.get)

    with futures.ThreadPoolExecutor(initializer=COLOUR.set, initargs=("red",)) as pool:
        assert world.call("a", main) == "red"


def test_a_path_is_copied_on_the_host(world):
    async def main():
        Path("/data/one").copy("/data/other", preserve_metadata=True)

    world.hosts["a"].files.write("/data/one", b"content")
    run(world, main)
    assert world.hosts["a"].files.read("/data/other") == b"content"


def test_reloading_the_environment_does_not_bring_that_of_the_machine(world):
    async def main():
        before = dict(os.environ)
        os.reload_environ()
        return os.environ == before

    assert run(world, main)


def test_clearing_the_environment_leaves_that_of_the_machine(world, monkeypatch):
    async def main():
        os.environ.clear()
        return dict(os.environ)

    monkeypatch.setenv("COLOUR", "red")
    assert run(world, main) == {}
    assert ctypes.CDLL(None).getenv(b"COLOUR")


@pytest.mark.parametrize(
    ("module", "name", "advice"),
    [
        (os, "timerfd_create", "call_later"),
        (os, "chroot", "leave this call out"),
        (os, "setns", "leave this call out"),
        (os, "unshare", "leave this call out"),
        (time, "clock_settime", "ClockJump"),
        (time, "clock_settime_ns", "ClockJump"),
    ],
)
def test_a_call_that_would_reach_the_real_kernel_is_refused(world, module, name, advice):
    async def main():
        getattr(module, name)()  # Without arguments, the original would only raise a TypeError.

    if not hasattr(module, name):
        pytest.skip("this Python lacks it")
    with pytest.raises(NotSimulated, match=f"{name}.*{advice}"):
        run(world, main)


@pytest.mark.skipif(not hasattr(os, "splice"), reason="needs Linux")
@pytest.mark.parametrize(
    "copy",
    [
        lambda source, target: os.splice(source, target, 0),
        lambda source, target: os.splice(src=source, dst=target, count=0),
    ],
)
def test_the_kernel_does_not_copy_past_the_simulated_disk(world, copy):
    async def main():
        with Path("/data/one").open("rb") as source, Path("/data/other").open("wb") as target:
            copy(source.fileno(), target.fileno())  # Linux accepts any files for 0 bytes.

    world.hosts["a"].files.write("/data/one", b"content")
    with pytest.raises(OSError, match="Invalid argument"):
        run(world, main)


def test_other_interpreters_are_refused(world):
    async def main(_):
        with pytest.raises(NotSimulated, match="another interpreter"):
            importlib.import_module("concurrent.interpreters").create().close()
        with pytest.raises(NotSimulated, match="another interpreter"):
            await asyncio.get_running_loop().run_in_executor(pool, int)

    with futures.InterpreterPoolExecutor() as pool:
        world.call("a", main)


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


def test_a_copy_of_a_process_with_threads_gives_no_warning(recwarn):
    with futures.ThreadPoolExecutor() as pool:
        pool.submit(int)
        assert in_copy(int) == 0
    assert not recwarn.list


@pytest.mark.skipif(not platforms.IS_LINUX, reason="only Linux lists the threads")
def test_the_thread_that_watches_programs_is_gone_before_a_fork():
    for _ in range(50):
        blocked.watch()
        blocked._WATCH.end()
        assert not os.access(f"/proc/self/task/{blocked._WATCH.native_id}", os.F_OK)
