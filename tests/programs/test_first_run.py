"""A run does not depend on the runs before it in the process, nor on addresses in memory."""

import asyncio
import functools
import importlib
import logging
import random
import sys
import threading
import time
import uuid
from collections.abc import Callable, Iterator
from concurrent import futures
from itertools import count
from pathlib import Path
from typing import Any
from unittest import mock

import pytest

from kactors.actors import World
from kactors.errors import UntestedWarning
from tests.programs.running import run, status_of

_numbers = count()
_IMPORTS = "import functools, os, random, socket, threading, time, uuid\n"
_CACHES = {
    "variable": "_kept = None\ndef get():\n global _kept\n _kept = _kept or {}\n return _kept",
    "function": "@functools.cache\ndef get(): return {}",
    "table": "_kept = dict()\ndef get():\n if not _kept: _kept[0] = {}\n return _kept[0]",
    "default": "_kept = dict()\ndef get(): return _kept.get(0) or _kept.setdefault(0, {})",
    "class": (
        "class Kept:\n value = None\n @classmethod\n def get(cls):\n"
        "  cls.value = cls.value or {}\n  return cls.value\nget = Kept.get"
    ),
}
Install = Callable[[str], str]


@pytest.fixture
def install(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Install]:
    """Return a function that installs a library with some source, and returns its name."""
    (folder := tmp_path / "site-packages").mkdir()
    monkeypatch.syspath_prepend(folder)
    name = f"library{next(_numbers)}"

    def write(source: str) -> str:
        (folder / f"{name}.py").write_text(_IMPORTS + source)
        return name

    yield write
    sys.modules.pop(name, None)


def result_of(function: Callable[[], Any], kind: str = "program", seed: int = 1) -> Any:
    """Return what a function returns in a new world, in one of the kinds of simulated code."""
    results = []

    async def plain(_: object) -> None:
        results.append(function())

    async def on_loop(_: object) -> None:
        await asyncio.sleep(0)
        results.append(function())

    with World(seed, timing="ideal") as world:
        host = world.add_host(f"host{seed}")
        world.run_for(seed)
        if kind == "program":
            host.run_program(lambda: results.append(function()))
            world.run_for(100.0)
        else:
            world.call(host.name, plain if kind == "plain" else on_loop)
    return results[0]


@pytest.mark.slow
@pytest.mark.parametrize("cache", _CACHES)
@pytest.mark.parametrize(
    ("kind", "value"),
    [
        ("plain", "uuid.uuid4()"),
        pytest.param("plain", "time.time()", marks=pytest.mark.nightly),
        pytest.param("loop", "random.random()", marks=pytest.mark.nightly),
        ("loop", "socket.gethostname()"),
        ("program", "time.monotonic()"),
        pytest.param("program", "os.uname().nodename", marks=pytest.mark.nightly),
    ],
)
def test_a_library_keeps_no_value_of_an_earlier_world(
    install: Install, cache: str, kind: str, value: str
) -> None:
    get = importlib.import_module(install(_CACHES[cache].format(value))).get
    first, other, again = (
        result_of(lambda: (get(), get(), random.random()), kind, seed) for seed in (1, 2, 1)
    )

    assert first == again
    assert other[0] != first[0] == first[1]


STAMPS = """
last, plugins = None, {}
def one():
    global last
    copy = {}
    last = copy[len(plugins)] = time.time()
def other():
    global last
    last = time.time()
"""


def test_only_what_a_library_has_stored_is_reset(install: Install) -> None:
    library = importlib.import_module(install(STAMPS))
    result_of(lambda: (library.one(), library.other(), library.plugins.update(late=1)))
    assert (library.last, library.plugins) == (None, {"late": 1})


def test_a_mock_in_a_library_does_not_come_back(install: Install) -> None:
    library = importlib.import_module(install(STAMPS))
    with World(1) as world, mock.patch.object(library, "last"):
        world.add_host("a").run_program(library.one)
        world.run_for(1.0)
    assert library.last is None


def test_what_a_late_import_has_set_stays(install: Install) -> None:
    name = install(f"started = time.time(){STAMPS}one()")
    stamp = result_of(lambda: importlib.import_module(name).last)
    assert sys.modules[name].last == stamp


@functools.cache
def own_identifier() -> uuid.UUID:
    return uuid.uuid4()


@functools.cache
def own_metric(make: Callable[[], object]) -> list[object]:
    logging.makeLogRecord({})
    return [make()]


def test_a_cache_of_the_user_is_reset_only_if_it_asks_for_the_value_itself(
    install: Install,
) -> None:
    make = importlib.import_module(install("def make(): return time.time()")).make
    first, other = (result_of(lambda: (own_identifier(), own_metric(make)), seed=s) for s in (1, 2))

    assert first[0] != other[0]
    assert first[1] is other[1]


@pytest.mark.parametrize("kind", ["plain", "loop", "program"])
def test_a_value_that_a_library_hides_shifts_no_other_numbers(install: Install, kind: str) -> None:
    source = "def get(kept=[]): kept or kept.append(random.random())"
    get = importlib.import_module(install(source)).get

    assert len({result_of(lambda: (get(), random.random()), kind) for _ in range(2)}) == 1


def test_a_seed_of_the_program_holds_for_its_libraries(install: Install) -> None:
    get = importlib.import_module(install("def get(): return random.random()")).get
    assert result_of(lambda: random.seed(7) or get()) == random.Random(7).random()


@pytest.mark.parametrize("kind", ["loop", "program"])
def test_a_late_import_shifts_no_numbers(install: Install, kind: str) -> None:
    name = install("ID = uuid.uuid4(); lock = threading.Lock()")

    def draw() -> tuple[object, ...]:
        return importlib.import_module(name).ID, random.random(), uuid.uuid4()

    assert result_of(draw, kind) == result_of(draw, kind)


@pytest.mark.parametrize("kind", ["loop", "program"])
@pytest.mark.parametrize("source", ["time.sleep(1)", "threading.Timer(1, int).start()"])
@pytest.mark.reports("may-not-repeat")
def test_a_late_import_that_waits_or_starts_something_is_a_gap(
    install: Install, kind: str, source: str
) -> None:
    name = install(source)
    with pytest.warns(
        UntestedWarning, match=f"{name} waits, or starts .* may not repeat"
    ) as caught:
        result_of(lambda: importlib.import_module(name), kind)
    assert status_of(caught) == 3


def test_the_hardware_address_is_that_of_the_host() -> None:
    first, other, again = (result_of(uuid.getnode, seed=seed) for seed in (1, 2, 1))
    assert first == again != other


def test_a_thread_keeps_the_hash_that_it_had_before_its_initialization() -> None:
    workers = set()

    class Worker(threading.Thread):
        def __init__(self) -> None:
            workers.add(self)
            super().__init__()

    assert result_of(lambda: Worker() in workers)


def test_a_future_of_a_mocked_loop_has_a_hash() -> None:
    result_of(int)
    assert len({asyncio.Future(loop=mock.Mock()) for _ in range(2)}) == 2


def finished_futures() -> list[int]:
    with futures.ThreadPoolExecutor(8) as pool:
        jobs = [pool.submit(int, number) for number in range(20)]
    return [job.result() for job in (*futures.as_completed(jobs), *futures.wait(jobs).done)]


def workers_of_a_pool() -> list[str]:
    with futures.ThreadPoolExecutor(20) as pool:
        list(pool.map(time.sleep, [1] * 20))
    return [thread.name for thread in (*pool._threads, *{threading.Thread() for _ in range(9)})]


async def futures_of_no_factory() -> list[Any]:
    waits = [asyncio.Task(asyncio.sleep(0, number)) for number in range(9)]
    waits += [asyncio.gather(asyncio.sleep(0, number)) for number in range(9)]
    return [future.result() for future in (await asyncio.wait(waits))[0]]


async def names_of_tasks() -> list[str]:
    return [asyncio.ensure_future(asyncio.sleep(0)).get_name() for _ in range(2)]


def closed_generators() -> list[int]:
    closed = []

    async def numbers(number: int) -> Any:
        try:
            yield
        finally:
            closed.append(number)

    async def start() -> None:
        for generator in generators:
            await anext(generator)

    generators = [numbers(number) for number in range(20)]
    asyncio.run(start())
    return closed


@pytest.mark.parametrize(
    "function",
    [finished_futures, workers_of_a_pool, futures_of_no_factory, names_of_tasks, closed_generators],
)
def test_sets_and_counters_of_the_standard_library_repeat(function: Callable[[], Any]) -> None:
    kept = []

    def order() -> Any:
        # Occupies the addresses that the last run has freed.
        kept.extend(kind() for kind in (futures.Future, threading.Event) * 7)
        result = function()
        return asyncio.run(result) if asyncio.iscoroutine(result) else result

    first = result_of(order)
    assert first
    assert [result_of(order), result_of(order)] == [first, first]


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
