"""An error that nobody handles in a task, a callback or a thread is never a silent pass."""

import asyncio
import atexit
import gc
import signal
import socket
import socketserver
import threading
import time
import warnings
import weakref
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import pytest

from kactors.actors import World
from kactors.errors import UntestedWarning
from kactors.faults import At, For, Reboot
from kactors.programs import ProgramError
from kactors.runtime.sim.findings import BackgroundError

# pytest itself warns of the errors of threads and of `__del__`.
pytestmark = pytest.mark.filterwarnings(
    "ignore::pytest.PytestUnhandledThreadExceptionWarning",
    "ignore::pytest.PytestUnraisableExceptionWarning",
)


def fail(error):
    raise error


async def fail_after(seconds, error):
    await asyncio.sleep(seconds)
    fail(error)


def in_world(main, *, as_program=False, **options):
    """Run a coroutine function, keep its result alive, and go on for a while."""
    kept = []

    async def run(_system=None):
        kept.append(await main())
        await asyncio.sleep(2)

    with World(7) as world:
        host = world.add_host("a")
        if as_program:
            host.run_program(run, name="shop", **options)
            world.run_for(10)
        else:
            world.call("a", run)
    assert kept


def finding_of(main, **options):
    """Return the text of the finding, or an empty one if the world has no notice at all."""
    try:
        with warnings.catch_warnings(action="error", category=UntestedWarning):
            in_world(main, **options)
    except BackgroundError as error:
        return str(error)
    return ""


def case_of(main):
    """Return the case of the only warning of a program."""
    with warnings.catch_warnings(record=True, action="always") as caught:
        in_world(main, as_program=True)
    ((warning,),) = (one.message.args for one in caught if one.category is UntestedWarning)
    return warning.case


async def forgotten_task(error):
    asyncio.create_task(fail_after(1, error))  # noqa: RUF006 - the mistake under test


async def kept_task(error):
    return asyncio.create_task(fail_after(1, error))


async def cancelled_too_late(error):
    task = await kept_task(error)
    await asyncio.sleep(1.5)
    task.cancel()


async def direct_task(error):
    return asyncio.Task(fail_after(1, error))


async def task_of_factory(error):
    loop = asyncio.get_running_loop()
    loop.set_task_factory(lambda loop, coro, **options: asyncio.Task(coro, loop=loop, **options))
    return loop.create_task(fail_after(1, error))


async def eager_task(error):
    async def at_once():
        fail(error)

    asyncio.get_running_loop().set_task_factory(getattr(asyncio, "eager_task_factory", None))
    return asyncio.create_task(at_once())


async def task_group(error):
    async def run_group():
        async with asyncio.TaskGroup() as group:
            group.create_task(fail_after(1, error))

    return asyncio.create_task(run_group())


async def second_of_gather(error):
    with suppress(OSError):
        await asyncio.gather(fail_after(0, OSError()), fail_after(1, error))


async def unread_future(error):
    future = asyncio.Future()
    try:
        fail(error)
    except BaseException as caught:  # noqa: BLE001 - also that of `pytest.fail`
        future.set_exception(caught)
    return future


async def callback(error):
    asyncio.get_running_loop().call_soon(fail, error)


async def timer(error):
    asyncio.get_running_loop().call_later(1, fail, error)


async def say_hello(server):
    _, writer = await asyncio.open_connection("a", 7000)
    writer.write(b"hello")
    await asyncio.sleep(1)
    writer.close()
    server.close()


async def connection_handler(error):
    await say_hello(await asyncio.start_server(lambda *_: fail_after(0, error), port=7000))


async def protocol(error):
    class Failing(asyncio.Protocol):
        def data_received(self, _data):
            fail(error)

    await say_hello(await asyncio.get_running_loop().create_server(Failing, port=7000))


async def thread(error):
    threading.Timer(1, fail, (error,)).start()


async def forgotten_job(error):
    with ThreadPoolExecutor() as pool:
        pool.submit(fail, error)


async def kept_job(error):
    with ThreadPoolExecutor() as pool:
        return pool.submit(fail, error)


async def callback_of_job(error):
    with ThreadPoolExecutor() as pool:
        pool.submit(int).add_done_callback(lambda _: fail(error))


async def job_of_loop(error):
    return asyncio.get_running_loop().run_in_executor(None, fail, error)


async def handler_of_socketserver(error):
    with socketserver.TCPServer(("", 7000), lambda *_: fail(error)) as server:
        socket.create_connection(("a", 7000)).close()
        await asyncio.to_thread(server.handle_request)


async def finalizer(error):
    type("Failing", (), {"__del__": lambda _: fail(error)})()


PLACES = [
    forgotten_task, kept_task, direct_task, task_of_factory, eager_task, task_group,
    second_of_gather, unread_future, callback, timer, connection_handler, protocol, thread,
    forgotten_job, kept_job, job_of_loop, handler_of_socketserver, finalizer, cancelled_too_late,
    callback_of_job,
]  # fmt: skip
both_ways = pytest.mark.parametrize("as_program", [False, True], ids=["call", "program"])


@pytest.mark.slow
@both_ways
@pytest.mark.parametrize("place", PLACES)
def test_an_assertion_or_another_error_fails_the_test_once(place, as_program):
    with pytest.raises(AssertionError, match=r"(?s)nobody has handled AssertionError.*planted"):
        in_world(lambda: place(AssertionError("planted")), as_program=as_program)

    text = finding_of(lambda: place(LookupError("planted")), as_program=as_program)

    assert text.count("nobody has handled") == 1
    assert "times" not in text
    assert "LookupError: planted" in text
    assert "raise error" in text


@pytest.mark.parametrize("place", [kept_task, task_group, callback, thread, kept_job])
def test_pytest_fail_is_an_assertion(place):
    with pytest.raises(AssertionError, match="nobody has handled Failed"):
        in_world(lambda: place(pytest.fail.Exception("planted")))


def test_a_wait_for_other_workers_does_not_excuse_a_bug():
    async def main():
        workers = fail_after(1, KeyError()), asyncio.sleep(100)
        return asyncio.gather(*workers, return_exceptions=True)

    assert "handled KeyError" in finding_of(main)


def test_cancelling_and_gathering_at_the_end_does_not_hide_an_assertion():
    async def main():
        task = await kept_task(AssertionError())
        await asyncio.sleep(2)
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)

    with pytest.raises(AssertionError, match="nobody has handled"):
        in_world(main)


def test_the_error_of_an_exit_function_is_reported():
    async def main():
        atexit.register(fail, LookupError())

    assert "handled LookupError" in finding_of(main, as_program=True)


def test_a_repeated_error_is_reported_once_with_its_count_and_its_first_time():
    async def main():
        kept = asyncio.create_task(fail_after(0.5, LookupError("first")))
        for _ in range(99):
            await forgotten_task(LookupError("later"))
        return kept

    heading, details, *_, last, advice = finding_of(main, as_program=True).splitlines()

    assert heading.startswith("nobody has handled LookupError at test_background_errors.py:")
    assert heading.endswith(" in fail (shop on a)")
    assert details.startswith("    100 times, first at 0.50")
    assert details.endswith(" s with seed 7:")
    assert last == "    LookupError: first"
    assert advice == "    Fix the cause of this error, or catch it in the program."


def test_the_report_does_not_depend_on_the_garbage_collector():
    async def main(*, collect):
        cycle = [await kept_task(LookupError())]
        cycle.append(cycle)
        del cycle
        await asyncio.sleep(1.5)
        if collect:
            gc.collect()

    assert finding_of(lambda: main(collect=True)) == finding_of(lambda: main(collect=False)) != ""


def test_a_failed_task_is_not_kept_alive():
    async def main():
        task = weakref.ref(await kept_task(LookupError()))
        await asyncio.sleep(1.5)
        gc.collect()
        assert task() is None

    assert finding_of(main)


@pytest.mark.parametrize("place", [kept_task, kept_job])
def test_a_crash_does_not_hide_an_earlier_error(place):
    async def main():
        _kept = await place(AssertionError())
        await asyncio.sleep(100)

    world = World()
    world.add_host("a").run_program(main)
    world.run_for(2)
    world.crash("a")

    with pytest.raises(AssertionError, match="main on a"):
        world.close()


def test_a_failure_of_the_test_gets_the_errors_as_a_note():
    async def main():
        await callback(AssertionError("the cause"))
        await asyncio.sleep(1)
        raise LookupError

    with pytest.raises(LookupError) as failure:
        in_world(main)

    assert "the cause" in failure.value.__notes__[-1]


async def read_later():
    tasks = [await place(AssertionError()) for place in (kept_task, job_of_loop, unread_future)]
    job = await kept_job(AssertionError())
    await asyncio.sleep(100)
    await asyncio.gather(*tasks, return_exceptions=True)
    with suppress(AssertionError):
        job.result()
    return tasks, job


async def read_after_gather():
    tasks = [asyncio.create_task(fail_after(0, OSError())), await kept_task(AssertionError())]
    with suppress(OSError):
        await asyncio.gather(*tasks)
    await asyncio.sleep(2)
    await asyncio.gather(*tasks, return_exceptions=True)


async def same_errors_in_gather():
    with suppress(LookupError):
        await asyncio.gather(fail_after(0, LookupError()), fail_after(1, LookupError()))


async def cancelled():
    task = await kept_task(AssertionError())
    task.cancel()
    read = await kept_task(AssertionError())
    with suppress(AssertionError):
        await read
    read.cancel()
    return task


async def abandoned_job():
    with suppress(TimeoutError):
        job = asyncio.to_thread(lambda: time.sleep(1) or fail(ConnectionResetError()))
        await asyncio.wait_for(job, 0.1)


async def unfinished_waits():
    async def await_in_turn(tasks):
        for task in tasks:
            with suppress(OSError):
                await task

    def start():
        calls = asyncio.sleep(100), fail_after(0, ConnectionError())
        return [asyncio.create_task(call) for call in calls]

    pool = ThreadPoolExecutor()
    jobs = [pool.submit(time.sleep, 100), pool.submit(fail, ConnectionError())]
    waits = (
        asyncio.gather(*start(), return_exceptions=True),
        asyncio.wait(start()),
        await_in_turn(start()),
        asyncio.to_thread(lambda: [job.exception() for job in jobs]),
    )
    return [asyncio.ensure_future(wait) for wait in waits]


async def cancelled_requests():
    task = await kept_task(ConnectionError())
    await asyncio.sleep(1.5)
    task.cancel()
    with ThreadPoolExecutor() as pool, suppress(ConnectionError):
        list(pool.map(lambda delay: time.sleep(delay) or fail(ConnectionError()), [1, 0, 2]))


async def reset_connection():
    server = await asyncio.start_server(lambda _, writer: writer.close(), port=7000)
    streams = await asyncio.open_connection("a", 7000)
    for _ in range(3):
        await asyncio.sleep(0.1)
        streams[1].write(b"hello")
    assert isinstance(streams[0].exception(), ConnectionError)
    server.close()
    return streams


async def own_hooks():
    asyncio.get_running_loop().set_exception_handler(lambda *_: None)
    hook, threading.excepthook = threading.excepthook, lambda _: None
    kept = [await place(LookupError()) for place in (forgotten_task, kept_task, timer, thread)]
    await asyncio.sleep(1.5)
    threading.excepthook = hook
    return kept


@pytest.mark.parametrize(
    "main",
    [
        read_later, read_after_gather, same_errors_in_gather, cancelled, abandoned_job,
        reset_connection, own_hooks, unfinished_waits, cancelled_requests,
    ],
)  # fmt: skip
def test_a_handled_or_ordinary_error_is_not_reported(main):
    assert not finding_of(main)


def test_the_cleanup_of_a_killed_program_is_not_reported():
    async def wait():
        try:
            await asyncio.sleep(100)
        finally:
            fail(AssertionError())

    async def main():
        await asyncio.gather(wait(), wait(), asyncio.to_thread(time.sleep, 100))

    with World() as world:
        world.add_host("a").run_program(main)
        world.run_for(1)
        world.crash("a")
        assert world.simulation.limits_met == []


def test_an_error_that_is_about_to_reach_its_task_is_not_lost():
    async def crash_and_fail():
        asyncio.get_running_loop().call_soon(world.crash, "a")
        fail(LookupError())

    async def main():
        with suppress(LookupError):
            await asyncio.create_task(crash_and_fail())

    with World() as world:
        host = world.add_host("a")
        host.run_program(main)
        world.run_for(1)
        assert (host.machine.up, world.simulation.limits_met) == (False, [])


@pytest.mark.parametrize("place", [forgotten_task, kept_task, callback])
def test_an_exception_handler_does_not_excuse_an_assertion(place):
    async def main():
        asyncio.get_running_loop().set_exception_handler(lambda *_: None)
        return await place(AssertionError())

    with pytest.raises(AssertionError, match="nobody has handled"):
        in_world(main)


def test_an_error_that_a_handler_passes_on_is_reported():
    async def main():
        loop = asyncio.get_running_loop()
        loop.set_exception_handler(type(loop).default_exception_handler)
        await callback(LookupError())

    assert "handled LookupError" in finding_of(main)


def test_an_error_in_a_server_of_a_command_is_reported(tmp_path):
    script = tmp_path / "shop.py"
    script.write_text(
        "import socket, socketserver\n"
        "with socketserver.TCPServer(('', 80), lambda *_: 1 / 0) as server:\n"
        "    socket.create_connection(('a', 80)).close()\n"
        "    server.handle_request()\n"
    )
    world = World()
    world.add_host("a").run_program(f"python {script}")
    world.run_for(2)

    with pytest.raises(BackgroundError, match=r"ZeroDivisionError at shop.py:2 .* \(shop on a\)"):
        world.close()


@pytest.mark.parametrize("restart_after", [None, 1])
@pytest.mark.parametrize("is_read", [False, True])
def test_an_assertion_that_ends_a_program_fails_a_test_that_ignores_it(restart_after, is_read):
    world = World()
    world.add_host("b")
    program = world.add_host("a").run_program(
        lambda: fail_after(2, AssertionError()), restart_after=restart_after
    )
    world.crash("b")  # which would excuse another failure
    world.run_for(4)

    if is_read:
        assert program.exits
        world.close()
    else:
        with pytest.raises((AssertionError, ProgramError), match="AssertionError"):
            world.close()


def test_an_exception_of_the_code_that_a_reboot_runs_is_reported():
    def main():
        signal.signal(signal.SIGTERM, lambda *_: fail(LookupError()))
        time.sleep(100)

    world = World()
    world.add_host("a").run_program(main)
    world.inject(Reboot("a", start=At(1), end=For(1)))
    world.run_for(3)

    with pytest.raises(BackgroundError, match="nobody has handled LookupError"):
        world.close()


class Wrapped(Exception):
    """The error of a library for any failure of the network."""


def fail_wrapped(*_):
    try:
        fail(ConnectionResetError())
    except OSError:
        raise Wrapped from None


async def thread_of_connection(error):
    with (
        socket.create_server(("", 7000)) as server,
        socket.create_connection(("a", 7000)),
        server.accept()[0] as connection,
    ):
        threading.Thread(target=lambda _connection: fail(error), args=(connection,)).start()
        await asyncio.sleep(1)


async def task_of_connection(error):
    class Session:
        def __init__(self, _reader, writer):
            self.writer = writer
            self.task = asyncio.create_task(self.run())

        async def run(self):
            self.writer.close()
            fail(error)

    await say_hello(await asyncio.start_server(Session, port=7000))


HANDLERS = [connection_handler, handler_of_socketserver, thread_of_connection, task_of_connection]


@pytest.mark.parametrize("place", HANDLERS)
def test_the_handler_of_a_connection_may_end_with_an_error_of_the_network_only(place):
    assert case_of(lambda: place(ConnectionResetError())) == "connection"
    assert "handled KeyError" in finding_of(lambda: place(KeyError()))


@pytest.mark.parametrize("place", [forgotten_task, kept_task, thread, timer])
def test_other_work_must_survive_an_error_of_the_network(place):
    assert "handled ConnectionResetError" in finding_of(lambda: place(ConnectionResetError()))


def test_a_library_may_wrap_an_error_of_the_network_but_a_mistake_in_its_handling_is_a_finding():
    async def serve(handle):
        async def handler(*_):
            handle()

        await say_hello(await asyncio.start_server(handler, port=7000))

    def mishandle():
        try:
            fail(ConnectionResetError())
        except OSError:
            {}.pop("connection")

    assert case_of(lambda: serve(fail_wrapped)) == "connection"
    assert "handled KeyError" in finding_of(lambda: serve(mishandle))


async def awaits_later():
    task = await kept_task(LookupError())
    await asyncio.sleep(100)
    await task


async def gathers_later():
    tasks = [await kept_task(LookupError())]
    await asyncio.sleep(100)
    await asyncio.gather(*tasks)


async def cancels_later():
    task = await kept_task(LookupError())
    await asyncio.sleep(100)
    task.cancel()
    await task


async def only_keeps():
    tasks = [await kept_task(LookupError())]
    await asyncio.sleep(100)
    tasks.clear()


@pytest.mark.parametrize(
    ("main", "cases"),
    [
        (awaits_later, ["pending"]),
        (gathers_later, ["pending"]),
        (cancels_later, [""]),
        (only_keeps, [""]),
    ],
)
@pytest.mark.parametrize("crashes", [False, True])
def test_an_error_is_no_finding_if_the_program_was_going_to_read_it(main, cases, crashes):
    with World() as world:
        world.simulation.unhandled.silence()
        world.add_host("a").run_program(main)
        world.run_for(2)
        if crashes:
            world.crash("a")

        assert [error.case for error in world.simulation.unhandled.so_far()] == cases


@pytest.mark.parametrize(
    ("error", "crashes", "case"),
    [(KeyError, False, ""), (KeyError, True, ""), (OSError, False, ""), (OSError, True, "pending")],
)
def test_a_dead_worker_is_a_finding_although_the_shutdown_would_await_it(error, crashes, case):
    async def main():
        worker = await kept_task(error())
        await asyncio.Event().wait()
        await worker

    with World() as world:
        world.simulation.unhandled.silence()
        world.add_host("a").run_program(main)
        world.run_for(5)
        if crashes:
            world.crash("a")

        assert [error.case for error in world.simulation.unhandled.so_far()] == [case]


def test_a_lost_timeout_is_a_finding_if_it_has_cut_short_the_programs_own_work():
    async def work():
        await asyncio.sleep(100)

    async def wait_for(awaitable):
        task = asyncio.create_task(asyncio.wait_for(awaitable, 0.1))
        await asyncio.sleep(1)
        assert task.done()

    assert "handled TimeoutError" in finding_of(lambda: wait_for(work()))
    assert case_of(lambda: wait_for(asyncio.sleep(100))) == "connection"


def test_the_loop_that_accepts_connections_is_not_the_handler_of_its_latest_one():
    class Server:
        def serve(self, listener):
            self.connection = listener.accept()[0]
            with self.connection:
                fail(ConnectionResetError())

    async def main():
        with socket.create_server(("", 7000)) as listener, socket.create_connection(("a", 7000)):
            threading.Thread(target=Server().serve, args=(listener,)).start()
            await asyncio.sleep(1)

    assert "handled ConnectionResetError" in finding_of(main)


def test_may_fail_expects_all_errors_of_a_program():
    assert not finding_of(lambda: kept_task(AssertionError()), as_program=True, may_fail=True)
