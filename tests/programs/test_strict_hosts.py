"""With stalls, clocks advance strictly and loopback takes no time."""

import _thread
import asyncio
import datetime as dt
import logging
import select
import signal
import socket
import threading
import time

import pytest

from kactors.actors import World
from kactors.transport.latency import Constant
from kactors.transport.link import LinkRule
from tests.programs.running import run


def on_host(main, seed=0, timing="stalls", rule=None, **settings):
    with World(seed, timing=timing, **settings) as world:
        world.add_host("a")
        if rule is not None:
            world.network.rules.set("test", "a", "a", rule)
        return run(world, main)


def now():
    return dt.datetime.now(dt.UTC).timestamp()


def ring(seconds):
    signal.signal(signal.SIGALRM, lambda *_: None)
    signal.setitimer(signal.ITIMER_REAL, seconds)
    signal.pause()


def connection(address="127.0.0.1"):
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    with socket.create_server((address, 0), family=family) as server:
        return socket.create_connection(server.getsockname()[:2]), server.accept()[0]


async def arrives_at_once(address="127.0.0.1"):
    one, other = connection(address)
    with one, other:
        one.send(b"x")
        return bool(select.select([other], [], [], 0)[0])


@pytest.mark.parametrize("clock", [time.time, time.monotonic, time.perf_counter_ns, now])
@pytest.mark.parametrize("timing", ["ideal", "varied", "stalls"])
def test_successive_readings_differ_only_with_stalls(clock, timing):
    async def main():
        return clock() < clock()

    assert on_host(main, timing=timing) == (timing == "stalls")


@pytest.mark.parametrize("clock", [time.time, time.monotonic, now])
@pytest.mark.parametrize(
    "wait",
    [time.sleep, ring, lambda s: threading.Event().wait(s), lambda s: select.select([], [], [], s)],
)
def test_a_wait_measures_at_least_its_timeout_even_after_many_readings(clock, wait):
    async def main():
        for seconds in (0.1, 0.2, 0.3, 0.05, 1e-6):
            began = max(clock() for _ in range(100))
            wait(seconds)
            assert seconds <= clock() - began < seconds + 0.001

    on_host(main)


@pytest.mark.parametrize("seed", range(5))
def test_equal_sleeps_of_tasks_end_in_the_order_of_their_beginning(seed):
    async def main():
        order = []

        async def job(number):
            await asyncio.sleep(0.01)
            order.append(number)

        await asyncio.gather(*map(job, range(100)))
        return order

    assert on_host(main, seed) == list(range(100))


def test_equal_sleeps_of_tasks_end_in_one_turn():
    async def main():
        sleeps = [asyncio.create_task(asyncio.sleep(0.01)) for _ in range(20)]
        return (await asyncio.wait(sleeps, return_when=asyncio.FIRST_COMPLETED))[1]

    assert not on_host(main)


def test_equal_sleeps_of_threads_end_in_order_unless_the_seed_switches_between_them():
    async def main():
        began, ended = [], []

        def job(number):
            began.append(number)
            time.sleep(0.01)
            ended.append(number)

        await asyncio.gather(*(asyncio.to_thread(job, number) for number in range(4)))
        return began == ended

    in_order = [on_host(main, seed) for seed in range(12)]

    assert in_order[0]
    assert in_order[1]
    assert not all(in_order)


def test_the_readings_of_two_hosts_keep_their_order():
    readings = []
    with World(timing="stalls") as world:
        for name in "ab":
            world.add_host(name).run_program(lambda: readings.extend(time.time() for _ in "123"))
        world.run_for(1)

    assert readings == sorted(set(readings))


def test_readings_during_an_import_leave_no_trace(tmp_path, monkeypatch):
    (tmp_path / "reads_the_clock.py").write_text("import time\nSTART = time.time()\n")
    monkeypatch.syspath_prepend(tmp_path)

    async def main():
        __import__("reads_the_clock")
        return time.monotonic_ns()

    assert on_host(main) == on_host(main)


def test_the_level_of_logging_does_not_change_a_run(caplog):
    async def main():
        logging.getLogger("service").debug("started")
        return time.monotonic_ns()

    quiet = on_host(main)
    caplog.set_level(logging.DEBUG, "service")

    assert on_host(main) == quiet
    assert caplog.messages == ["started"]


@pytest.mark.parametrize("address", ["127.0.0.1", "::1", "a"])
def test_loopback_delivers_within_the_call(address):
    async def main():
        family = socket.AF_INET6 if ":" in address else socket.AF_INET
        with socket.socket(family, socket.SOCK_DGRAM) as sock:
            sock.bind((address, 0))
            sock.sendto(b"x", sock.getsockname())
            return await arrives_at_once(address), sock.recv(1, socket.MSG_DONTWAIT)

    assert on_host(main, seed=3) == (True, b"x")


@pytest.mark.parametrize(
    "settings",
    [
        {"timing": "ideal"},
        {"timing": "varied"},
        {"latency_of": lambda _source, _target: Constant(0.01)},
        {"rule": LinkRule(loss=0.001)},
    ],
)
def test_loopback_keeps_a_latency_that_the_test_may_rely_on(settings):
    assert not on_host(arrives_at_once, **settings)


def test_loopback_works_after_a_crash_has_closed_its_connections():
    sizes = []

    def main():
        one, other = connection()
        with one, other:
            threading.Timer(0, one.sendall, [bytes(4_000_000)]).start()
            sizes.append(len(other.recv(4_000_000, socket.MSG_WAITALL)))
            time.sleep(9)

    with World(timing="stalls") as world:
        world.add_host("a").run_program(main)
        world.run_for(1)
        world.crash("a", power=False)
        world.hosts["a"].machine.restart()
        world.run_for(1)

    assert sizes == [4_000_000] * 2


def test_threads_that_answer_each_other_over_loopback_let_time_pass():
    def answer(sock):
        with sock:
            while (data := sock.recv(1)) and not stop.is_set():
                sock.send(data)

    async def main():
        ends = connection()
        ends[0].send(b"x")
        threading.Timer(0.003, stop.set).start()
        await asyncio.gather(*(asyncio.to_thread(answer, end) for end in ends))

    stop = threading.Event()

    on_host(main)


@pytest.mark.parametrize(("timing", "first"), [("varied", "starter"), ("stalls", "new")])
def test_a_new_thread_goes_on_before_its_starter_only_with_stalls(timing, first):
    async def main():
        order = []
        thread = threading.Thread(target=order.append, args=("new",))
        thread.start()
        order.append("starter")
        thread.join()
        return order[0]

    assert on_host(main, timing=timing) == first


def test_the_module_thread_does_not_wait_for_a_new_thread():
    async def main():
        order = []
        _thread.start_new_thread(order.append, ("new",))
        order.append("starter")
        await asyncio.sleep(1)
        return order

    assert on_host(main) == ["starter", "new"]
