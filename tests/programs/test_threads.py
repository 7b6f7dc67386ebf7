"""Code that blocks runs on simulated hosts: threads, sockets, polling; in virtual time."""

import asyncio
import errno
import gc
import os
import queue
import select
import socket
import threading
import time
import urllib.request
from concurrent import futures
from concurrent.futures import ThreadPoolExecutor
from contextvars import ContextVar, copy_context
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import anyio.from_thread
import anyio.to_thread
import psutil
import pytest

from kactors.actors import Actor, World
from kactors.programs import Program
from tests.programs.running import run


def ended(program: Program) -> None:
    """Raise what a program has not caught."""
    (found,) = program.exits
    if found.error is not None:
        raise found.error
    assert found.status == 0


class Answer(BaseHTTPRequestHandler):
    """Answers each request with its path, a second later."""

    def do_GET(self) -> None:
        """Answer."""
        time.sleep(1.0)
        self.send_response(200)
        self.end_headers()
        self.wfile.write(self.path.encode())

    def log_message(self, *_: Any) -> None:
        """Say nothing."""


def test_blocking_clients_reach_a_server_with_threads(world: World) -> None:
    """Requests of several threads are answered at the same time, and time out in virtual time."""
    found: dict[str, Any] = {}

    def ask(path: str, timeout: float) -> None:
        try:
            with urllib.request.urlopen(f"http://b:8000{path}", timeout=timeout) as answer:
                found[path] = answer.read().decode()
        except TimeoutError as problem:
            found[path] = str(problem)

    def main() -> None:
        began = time.monotonic()
        threads = [
            threading.Thread(target=ask, args=(path, timeout))
            for path, timeout in {"/one": 5.0, "/two": 5.0, "/late": 0.5}.items()
        ]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
            assert not thread.is_alive()
        found["seconds"] = round(time.monotonic() - began, 1)

    world.hosts["b"].run_program(lambda: ThreadingHTTPServer(("", 8000), Answer).serve_forever())
    world.run_for(1.0)
    program = world.hosts["a"].run_program(main)
    world.run_for(10.0)
    ended(program)
    assert found == {"/one": "/one", "/two": "/two", "/late": "timed out", "seconds": 1.0}


def test_threads_have_locks_queues_and_variables_of_their_own(world: World) -> None:
    seen: list[Any] = []

    def main() -> None:
        mine, results, lock = threading.local(), queue.Queue[Any](), threading.RLock()
        mine.value = "main"

        def work(number: int) -> None:
            with lock:
                time.sleep(1.0)
                results.put((number, hasattr(mine, "value"), threading.current_thread().name))

        for number in range(3):
            threading.Thread(target=work, args=(number,), name=f"t{number}").start()
        with pytest.raises(queue.Empty):
            results.get(timeout=0.5)
        seen.extend(results.get() for _ in range(3))
        with ThreadPoolExecutor(2) as executor:
            began = time.monotonic()
            list(executor.map(time.sleep, [1.0] * 4))
            seen.append(round(time.monotonic() - began, 3))

    program = world.hosts["a"].run_program(main)
    world.run_for(10.0)
    ended(program)
    assert sorted(seen[:3]) == [(number, False, f"t{number}") for number in range(3)]
    assert seen[3] == 2.0


def test_sockets_can_be_polled(world: World) -> None:
    """A listening one when a connection has come, another one when it has something to read."""
    seen: list[Any] = []

    def serve() -> None:
        with socket.create_server(("", 80)) as listening:
            seen.append(select.select([listening], [], [], 0.5)[0])
            assert select.select([listening], [], [], 10.0)[0] == [listening]
            connection, _ = listening.accept()
            poll = select.poll()
            poll.register(connection, select.POLLIN)
            seen.append(bool(poll.poll(5000)))
            seen.append(connection.recv(100))
            seen.append(connection.recv(100))
            connection.close()

    def main() -> None:
        with pytest.raises(ConnectionRefusedError):
            socket.create_connection(("b", 81))
        with socket.create_connection(("b", 80)) as connection:
            time.sleep(1.0)
            connection.sendall(b"hello")

    program = world.hosts["b"].run_program(serve)
    world.run_for(1.0)
    ended_first = world.hosts["a"].run_program(main)
    world.run_for(5.0)
    ended(ended_first)
    ended(program)
    assert seen == [[], True, b"hello", b""]


def test_worker_threads_of_asyncio_and_anyio_take_virtual_time(world: World) -> None:
    """All at the same time; and a program sees the statistics of a process."""
    seen: list[Any] = []

    async def main() -> None:
        loop = asyncio.get_running_loop()
        began = loop.time()
        with ThreadPoolExecutor(1) as executor:
            await asyncio.gather(
                asyncio.to_thread(time.sleep, 1.0),
                anyio.to_thread.run_sync(time.sleep, 1.0),
                loop.run_in_executor(None, time.sleep, 1.0),
                loop.run_in_executor(executor, time.sleep, 1.0),
            )
        seen.append(round(loop.time() - began, 3))
        seen.append(await anyio.to_thread.run_sync(anyio.from_thread.run, asyncio.sleep, 1.0, 7))
        seen.append(round(loop.time() - began, 3))
        assert psutil.Process().memory_info().rss > 0

    program = world.hosts["a"].run_program(main)
    world.run_for(10.0)
    ended(program)
    assert seen == [1.0, 7, 2.0]


def test_a_thread_outside_of_the_simulation_is_not_taken_for_the_program(world: World) -> None:
    running: list[bool] = []
    seen: list[tuple[int, int | None]] = []

    def ask() -> None:
        while not running:
            pass
        seen.append((threading.get_ident(), outside.ident))

    def main() -> None:
        running.append(True)
        while not seen:
            pass

    outside = threading.Thread(target=ask)
    outside.start()
    program = world.hosts["a"].run_program(main)
    world.run_for(1.0)
    outside.join()

    ended(program)
    ((identity, real),) = seen
    assert identity == real


@pytest.mark.slow
@pytest.mark.parametrize("channel", ["pair", "closed pair", "pipe"])
@pytest.mark.parametrize("waiting", ["select", "poll", "recv"])
def test_a_thread_wakes_another_through_a_local_descriptor(world, channel, waiting):
    waited = []

    def main():
        reader, writer = socket.socketpair()
        descriptor, wake = reader.fileno(), lambda: writer.send(b"x")
        if channel == "closed pair":
            wake = writer.close
        elif channel == "pipe" and waiting != "recv":
            descriptor, other = os.pipe()
            wake = lambda: (os.write(other, b"x"), os.close(other))  # noqa: E731
        begun = time.monotonic()
        threading.Timer(0.5, wake).start()
        if waiting == "select":
            select.select([descriptor], [], [], 5)
        elif waiting == "poll":
            poller = select.poll()
            poller.register(descriptor, select.POLLIN)
            poller.poll(5000)
        else:
            reader.recv(1)
        waited.append(time.monotonic() - begun)
        if descriptor != reader.fileno():
            os.close(descriptor)
        reader.close()
        writer.close()

    program = world.add_host("threads").run_program(main)
    world.run_until(lambda: bool(program.exits), timeout=10)

    ended(program)
    assert waited == [pytest.approx(0.5, abs=0.01)]


@pytest.mark.parametrize("paused_after_s", [0.0002, 0.0012])
def test_a_thread_whose_connection_is_refused_during_a_pause_wakes_afterwards(
    world: World, paused_after_s: float
) -> None:
    errors = []

    def connect() -> None:
        for _ in range(3):
            with socket.socket() as sock:
                errors.append(sock.connect_ex(("closed", 80)))

    world.add_host("closed")
    host = world.add_host("threads")
    host.run_program(connect)
    world.run_for(paused_after_s)
    host.machine.pause()
    world.run_for(1.9)
    assert len(errors) < 3
    host.machine.resume()
    world.run_for(1.0)

    assert errors == [errno.ECONNREFUSED] * 3


@pytest.mark.parametrize(
    ("port", "error", "later"), [(7, 0, errno.EISCONN), (8, errno.ECONNREFUSED, errno.EINPROGRESS)]
)
def test_connect_without_blocking_is_called_again_for_its_result(world, port, error, later):
    """As in kafka-python. The socket is writable only when there is a result."""
    results = []

    def serve():
        with socket.create_server(("", 7)):
            time.sleep(10)

    def connect():
        time.sleep(1)
        with socket.socket() as client:
            client.setblocking(False)
            results.extend(client.connect_ex(("b", port)) for _ in range(2))
            results.extend(bool(select.select([], [client], [], wait)[1]) for wait in (0, 5))
            results.append(client.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR))
            results.extend(client.connect_ex(("b", port)) for _ in range(2))

    world.hosts["b"].run_program(serve)
    program = world.hosts["a"].run_program(connect)
    world.run_for(3)

    ended(program)
    result = error and errno.ECONNABORTED  # reading SO_ERROR has cleared it
    assert results == [errno.EINPROGRESS, errno.EALREADY, False, True, error, result, later]


def test_time_passes_while_threads_hand_work_to_each_other_until_a_deadline(world):
    def main():
        deadline = time.monotonic() + 0.0005
        with ThreadPoolExecutor(1) as pool:
            while min(time.monotonic() for _ in range(20)) < deadline:
                pool.submit(int).result()

    program = world.hosts["a"].run_program(main)
    world.run_for(1)

    ended(program)


@pytest.mark.slow
def test_a_loop_that_polls_the_clock_takes_ever_longer_steps(world):
    readings = []

    def main():
        deadline = time.monotonic() + 0.1
        readings.append(sum(1 for _ in iter(lambda: time.monotonic() < deadline, False)))

    world.hosts["a"].run_program(main)
    world.run_for(1)

    assert 100_000 < readings[0] < 200_000


@pytest.mark.slow
@pytest.mark.parametrize("as_program", [False, True])
@pytest.mark.parametrize("in_thread", [False, True])
def test_code_that_crashes_its_own_host_leaves_no_thread_behind(world, as_program, in_thread):
    ended = []

    def wait():
        try:
            time.sleep(100)
        finally:
            ended.append("thread")

    async def main(*_):
        threading.Thread(target=wait).start()
        try:
            await asyncio.sleep(1)
            if in_thread:
                await asyncio.to_thread(world.crash, "a")
            else:
                world.crash("a")
            await asyncio.sleep(100)
        finally:
            ended.append("main")

    class Crashing(Actor):
        on_start = main

    if as_program:
        world.hosts["a"].run_program(main)
    else:
        world.hosts["a"].deploy(Crashing, "crashing")
    world.run_for(5)
    assert sorted(ended) == ["main", "thread"]
    assert gc.isenabled()


@pytest.mark.parametrize("as_program", [True, False])
def test_the_default_executor_has_eight_threads_on_any_machine(world, as_program):
    ends = []

    async def main():
        async def work():
            await asyncio.to_thread(time.sleep, 1)
            ends.append(round(time.monotonic()))

        await asyncio.gather(*(work() for _ in range(9)))

    run(world, main) if as_program else world.call("a", lambda _: main())

    assert ends == [1] * 8 + [2]


@pytest.mark.parametrize("made_outside", [True, False])
def test_a_default_executor_with_one_thread_does_one_job_at_a_time(world, made_outside):
    outside = ThreadPoolExecutor(1)

    async def main():
        pool = outside if made_outside else ThreadPoolExecutor(1)
        asyncio.get_running_loop().set_default_executor(pool)
        await asyncio.gather(*(asyncio.to_thread(time.sleep, 1) for _ in range(3)))
        return round(time.monotonic())

    assert [run(world, main), run(world, main)] == [3, 6]


def test_the_waiting_jobs_of_a_killed_process_never_begin(world, caplog):
    begun = []

    def main():
        pool = ThreadPoolExecutor(1)
        pool.submit(lambda: (time.sleep(1), os._exit(3)))
        pool.submit(begun.append, "job")

    program = world.hosts["a"].run_program(main)
    world.run_for(2)

    assert ([end.status for end in program.exits], begun, caplog.text) == ([3], [], "")


def test_threads_and_pools_are_numbered_in_each_process_anew(world):
    async def main():
        with ThreadPoolExecutor() as pool:
            return threading.Thread().name, pool.submit(threading.current_thread).result().name

    assert run(world, main) == run(world, main) == ("Thread-1", "ThreadPoolExecutor-0_0")


COLOUR = ContextVar("colour", default="none")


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
