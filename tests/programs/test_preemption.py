"""The seed switches threads where CPython can, so races show and correct programs stay correct."""

import asyncio
import atexit
import gc
import io
import logging
import os
import queue
import signal
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext, suppress
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from kactors.actors import Actor, Request, System, World, serves
from kactors.programs.current import current
from kactors.wire import message
from tests.actors.cast import Answer, Ask
from tests.seeds import for_seeds, usually

SEEDS = range(2, usually(14, nightly=300))
REAL_LOCK, REAL_REENTRANT_LOCK = threading.Lock(), threading.RLock()


def result(main: Callable[[], Any], seed: int, **options: Any) -> Any:
    """Return what a function returns as a program, or else its exit status."""
    results = []
    with World(seed, **options) as world:
        program = world.add_host("a").run_program(lambda: results.append(main()), may_fail=True)
        world.run_until(lambda: bool(program.exits), timeout=10)
        (end,) = program.exits
    if isinstance(end.error, Exception):
        raise end.error
    return results[0] if results else end.status


def together(*functions: Callable[[], Any]) -> None:
    """Run each function in a thread, and wait for all."""
    threads = [threading.Thread(target=function) for function in functions]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()


def plus_one(number: int) -> int:
    """Be a call between a read and a write."""
    return number + 1


# Each of these returns whether all went well. CPython shows its race unless it is `fixed`.


def _guard(*, fixed: bool) -> Any:
    return threading.Lock() if fixed else nullcontext()


def _update_across_a_call(*, fixed: bool) -> bool:
    guard, count = _guard(fixed=fixed), 0

    def add() -> None:
        nonlocal count
        for _ in range(3):
            with guard:
                count = plus_one(count)

    together(add, add)
    return count == 6


def _line_after_start(*, fixed: bool) -> bool:
    settings, seen = {"ready": fixed}, []
    thread = threading.Thread(target=lambda: seen.append(settings["ready"]))
    thread.start()
    settings["ready"] = True
    thread.join()
    return seen == [True]


def _line_after_release(*, fixed: bool) -> bool:
    lock, count, numbers = threading.Lock(), [0], set()

    def draw() -> None:
        with lock:
            own = count[0] = count[0] + 1
        numbers.add(own if fixed else count[0])

    together(draw, draw)
    return numbers == {1, 2}


def _check_of_a_queue_after_sleeps(*, fixed: bool) -> bool:
    guard, jobs, missed = _guard(fixed=fixed), queue.Queue(), []
    jobs.put(1)

    def take() -> None:
        time.sleep(0.001)
        with guard:
            try:
                jobs.empty() or jobs.get_nowait()
            except queue.Empty as error:
                missed.append(error)

    together(take, take)
    return not missed


def _messages_on_one_socket(*, fixed: bool) -> bool:
    guard, (sender, receiver) = _guard(fixed=fixed), socket.socketpair()

    def send(letter: bytes) -> None:
        with guard:
            sender.sendall(letter)
            sender.sendall(letter)

    with sender, receiver, receiver.makefile("rb") as stream:
        together(partial(send, b"a"), partial(send, b"b"))
        return stream.read(4) in {b"aabb", b"bbaa"}


def _loop_and_executor(*, fixed: bool) -> bool:
    guard, counts = _guard(fixed=fixed), {"jobs": 0}

    def add() -> None:
        with guard:
            counts["jobs"] = counts.get("jobs") + 1

    async def main() -> None:
        jobs = [asyncio.get_running_loop().run_in_executor(None, add) for _ in range(2)]
        add()
        await asyncio.gather(*jobs)

    asyncio.run(main())
    return counts["jobs"] == 3


RACES = [
    _update_across_a_call,
    _line_after_start,
    _line_after_release,
    _check_of_a_queue_after_sleeps,
    _messages_on_one_socket,
    _loop_and_executor,
]


@pytest.mark.slow
@pytest.mark.parametrize("race", RACES)
def test_a_seed_finds_a_race_but_not_in_its_fix_or_with_ideal_timing(race: Any) -> None:
    racy = partial(race, fixed=False)
    seed = next(seed for seed in range(100) if not result(racy, seed))
    assert not result(racy, seed)
    assert result(racy, seed, timing="ideal")
    assert all(result(partial(race, fixed=True), other) for other in (seed, *SEEDS))


@for_seeds(SEEDS)
def test_an_addition_is_not_split_and_a_switch_takes_no_time(seed: int) -> None:
    def main() -> tuple[int, float]:
        counts, local, began = {(key := threading.Thread()): 0}, threading.local(), time.monotonic()

        def add() -> None:
            local.step = 1
            for _ in range(20):
                counts[key] += local.step
                plus_one(0)

        together(add, add, add)
        return counts[key], time.monotonic() - began

    assert result(main, seed) == (60, 0.0)


@pytest.mark.parametrize("lock", [REAL_LOCK, REAL_REENTRANT_LOCK], ids=["plain", "reentrant"])
@for_seeds(SEEDS)
def test_a_lock_from_outside_of_the_simulation_protects(lock: Any, seed: int) -> None:
    def main() -> int:
        count, inner = [0], threading.Lock()

        def add() -> None:
            for _ in range(5):
                with inner:
                    plus_one(0)
                with lock, inner:
                    count[0] = plus_one(count[0])

        together(add, add, add)
        return count[0]

    assert result(main, seed) == 15


class _Raw(io.RawIOBase):
    def writable(self) -> bool:
        return True

    def write(self, data: Any) -> int:
        return len(data)


@for_seeds(SEEDS)
def test_no_thread_is_interrupted_in_a_buffer_or_a_finalizer(seed: int) -> None:
    steps = []

    class Cycle:
        def __init__(self) -> None:
            self.own = self

        def __del__(self) -> None:
            steps.append("begins")
            steps.append("ends")

    def work(stream: Any) -> None:
        for _ in range(3):
            stream.write(b"more than the buffer")
            Cycle()
            gc.collect()

    def main() -> None:
        with io.BufferedWriter(_Raw(), 1) as stream:
            together(partial(work, stream), partial(work, stream))

    result(main, seed)
    assert steps == ["begins", "ends"] * 6


@pytest.mark.parametrize("spinner", range(3))
@for_seeds(SEEDS)
def test_a_thread_that_spins_lets_an_interrupted_one_go_on(spinner: int, seed: int) -> None:
    def main() -> str:
        flags, event = [], threading.Event()

        def without_calls() -> None:
            while not flags:
                pass

        def with_calls() -> None:
            while len(flags) < 1:
                pass

        def on_event() -> None:
            while not event.is_set():
                pass

        thread = threading.Thread(target=[without_calls, with_calls, on_event][spinner])
        thread.start()
        flags.append(plus_one(0))
        event.set()
        thread.join()
        return "ended"

    assert result(main, seed) == "ended"


@pytest.mark.parametrize(
    ("end", "status"),
    [(lambda: os._exit(3), 3), (lambda: os.kill(os.getpid(), signal.SIGTERM), 143)],
    ids=["exit", "signal"],
)
@for_seeds(SEEDS)
def test_a_thread_ends_the_process_while_others_are_interrupted(
    end: Any, status: int, seed: int
) -> None:
    def main() -> None:
        with ThreadPoolExecutor(3) as pool:
            for job in (partial(plus_one, 0), end, partial(plus_one, 0)):
                pool.submit(job)
            time.sleep(5)

    assert result(main, seed) == status


@for_seeds(SEEDS)
def test_an_interrupted_daemon_does_not_outlive_its_process(seed: int) -> None:
    steps = []

    def work() -> None:
        steps.extend(map(plus_one, range(50)))

    def main() -> None:
        atexit.register(steps.append, "end")
        threading.Thread(target=work, daemon=True).start()
        for _ in range(5):
            plus_one(0)

    result(main, seed)
    assert steps[-1] == "end"


@message("test.preemption.move")
class Move(Request[Answer]):
    """Ask an `_Account` to move money."""


class _Account(Actor):
    """Moves money in a callback of its loop, while threads run."""

    def __init__(self) -> None:
        self.halves = [0, 0]

    @serves
    async def move(self, _request: Move) -> Answer:
        jobs = [asyncio.get_running_loop().run_in_executor(None, plus_one, 0) for _ in range(2)]
        for _ in range(5):
            self.halves[0] += 1
            self.halves[1] = plus_one(self.halves[1])
        await asyncio.gather(*jobs)
        return Answer(0)

    @serves
    def difference(self, _request: Ask) -> Answer:
        return Answer(self.halves[0] - self.halves[1])


@pytest.mark.slow
@for_seeds(SEEDS)
def test_no_plain_handler_runs_within_a_callback_of_its_loop(seed: int) -> None:
    async def client(system: System) -> list[Any]:
        return await asyncio.gather(*map(system.ref("a/account").request, [Move(), Ask(0)] * 5))

    with World(seed, timing="stalls") as world:
        world.add_host("a").deploy(_Account, "account")
        world.add_host("b")
        assert world.call("b", client) == [Answer(0)] * 10


@for_seeds(SEEDS)
def test_an_observer_sees_no_update_half_made(seed: int) -> None:
    halves, seen = [0, 0], set()

    class Observer:
        timer_slack = 0.0

        def stepped(self) -> None:
            seen.add(halves[0] - halves[1])

    def main() -> None:
        current.thread.process.observer = Observer()
        outer, inner = threading.Lock(), threading.Lock()

        def update() -> None:
            with inner:
                plus_one(0)
            with outer:
                halves[0] += 1
                with inner:
                    halves[1] = plus_one(halves[1])

        together(update, update, update)

    result(main, seed)
    assert seen == {0}


def test_a_profiler_stays_installed_and_is_reported() -> None:
    def profiler(*_: object) -> None:
        pass

    with World(3) as world:
        host = world.add_host("a")
        program = host.run_program(partial(_update_across_a_call, fixed=False))
        sys.setprofile(profiler)
        try:
            world.run_until(lambda: bool(program.exits), timeout=1)
            assert sys.getprofile() is profiler
        finally:
            sys.setprofile(None)
        assert any("profiler" in limit for limit in world.simulation.limits_met)


def _schedule() -> str:
    """Return the order of the steps of threads that import modules and fill caches."""
    steps = []

    def work(name: str) -> None:
        from urllib.parse import urlsplit

        for _ in range(4):
            import imported_by_threads

            steps.append(name * imported_by_threads.LENGTH)
            logging.getLogger(name).debug(urlsplit(f"http://{name}/"))
            with suppress(ValueError):
                time.strptime(name, "%Y")

    together(*(partial(work, name) for name in "abc"))
    return "".join(steps)


_REPEAT = """
import os, sys
from tests.programs.test_preemption import _schedule, result
for seed in range(2, 8):
    if not os.fork():  # each is the first run of its process
        print(*(result(_schedule, seed) for _ in range(2)), end=" ", flush=True)
        sys.settrace(lambda *_: None)
        print(result(_schedule, seed), flush=True)
        os._exit(0)
    os.wait()
"""


@pytest.mark.slow
def test_the_first_run_later_ones_and_traced_ones_have_one_schedule(tmp_path: Path) -> None:
    (tmp_path / "imported_by_threads.py").write_text("LENGTH = min(abs(n) for n in range(1, 50))")
    paths = os.pathsep.join([str(tmp_path), str(Path(__file__).parents[2])])
    command = [sys.executable, "-c", _REPEAT]
    output = subprocess.check_output(command, env={**os.environ, "PYTHONPATH": paths}, text=True)
    runs = [line.split() for line in output.splitlines()]
    assert [len(set(schedules)) for schedules in runs] == [1] * 6
    assert any(name * 4 not in schedules[0] for schedules in runs for name in "abc")
