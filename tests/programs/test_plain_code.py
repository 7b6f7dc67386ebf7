"""Users' code that does not mention asyncio sees nothing of the real machine either."""

import concurrent.futures
import multiprocessing
import os
import pickle
import queue
import random
import secrets
import socket
import subprocess
import sys
import threading
import time
import uuid
import zipfile
from collections.abc import Callable
from datetime import UTC, date, datetime
from functools import partial
from importlib import import_module
from pathlib import Path
from typing import Any

import pytest

from kactors.actors import Actor, World, serves
from kactors.programs import NotSimulated
from kactors.programs.patches.importing import when_imported
from kactors.runtime import sleep
from tests.actors.cast import Answer, Ask

EPOCH = datetime(2026, 1, 1, tzinfo=UTC).timestamp()

SOURCES: dict[str, Callable[[], Any]] = {
    "time": time.time,
    "monotonic": time.monotonic_ns,
    "now": datetime.now,
    "today": date.today,
    "uuid": uuid.uuid4,
    "random": random.random,
    "randint": partial(random.randint, 0, 10**12),
    "token": secrets.token_hex,
    "urandom": partial(os.urandom, 8),
    "generator": lambda: random.Random().random(),
}


def drawn(function: Callable[[], Any], seed: int = 1, host: str = "a") -> list[Any]:
    """Return what a function returns in each kind of code that an actor has."""
    seen = []

    class Office(Actor):
        uses_asyncio = False

        def __init__(self) -> None:
            seen.append(function())

        async def on_start(self) -> None:
            await sleep(1)
            seen.append(function())
            self.after(1, lambda: seen.append(function()))

        @serves
        def ask(self, _: Ask) -> Answer:
            seen.append(function())
            return Answer(1)

    async def visit(system: Any) -> None:
        await sleep(3)
        await system.ref(f"{host}/office").request(Ask(1))
        seen.append(function())

    with World(seed) as world:
        world.add_host(host).deploy(Office, "office")
        world.call(host, visit)
        assert world.simulation.hosts[host].asyncio_process is None
    assert len(seen) == 5
    return seen


@pytest.mark.parametrize("name", SOURCES)
def test_a_seed_repeats_clocks_and_random_numbers(name: str) -> None:
    assert drawn(SOURCES[name]) == drawn(SOURCES[name])


def test_time_is_virtual_within_the_simulation_only() -> None:
    assert [round(seconds - EPOCH) for seconds in drawn(time.time)] == [0, 1, 2, 3, 3]
    assert time.time_ns() != time.time_ns() or time.perf_counter_ns() != time.perf_counter_ns()
    for function in (time.time, datetime.timestamp):
        assert pickle.loads(pickle.dumps(function)) is function


def test_hosts_and_seeds_have_their_own_random_numbers() -> None:
    draws = [*drawn(uuid.uuid4), *drawn(uuid.uuid4, host="b"), *drawn(uuid.uuid4, seed=2)]

    assert len(set(draws)) == len(draws)


def test_each_host_has_its_own_clock_and_new_numbers_after_a_restart() -> None:
    async def look(_: Any) -> tuple[float, float]:
        return time.time() - EPOCH, random.random()

    with World(1) as world:
        world.add_host("a")
        world.add_host("b").machine.clock.jump(60 * 10**9)
        (at_a, first), (at_b, _) = world.call("a", look), world.call("b", look)
        world.hosts["a"].machine.restart()

        assert (at_a, at_b) == (0, 60)
        assert world.call("a", look)[1] != first


BOUND_EARLY = """
import dataclasses, datetime, functools, random, time, pydantic
from kactors.actors import World

@dataclasses.dataclass
class Job:
    at: float = dataclasses.field(default_factory=time.time)
    on: datetime.datetime = dataclasses.field(default_factory=datetime.datetime.now)
    chance: float = dataclasses.field(default_factory=random.random)
    dice: int = dataclasses.field(default_factory=functools.partial(random.randint, 1, 10**9))
    clock = time.monotonic

class Model(pydantic.BaseModel):
    on: datetime.datetime = pydantic.Field(default_factory=datetime.datetime.now)

async def make(_, clock=time.perf_counter):
    return Job(), Job().clock(), Model().on.isoformat(), clock()

def run():
    with World(1) as world:
        world.add_host("a")
        return world.call("a", make)

assert run() == run(), run()
assert run()[1:] == (0, "2026-01-01T00:00:00", 0), run()
assert Job() != Job()
"""


@pytest.mark.slow
def test_functions_that_were_stored_before_the_first_simulation_are_virtual_too() -> None:
    subprocess.run([sys.executable, "-c", BOUND_EARLY], check=True)


MOCKED_AT_FIRST = """
import datetime, random, subprocess, time
from unittest import mock
from kactors.actors import World

async def look(_):
    return time.time(), random.random(), random.uniform(0, 1), datetime.datetime.now()

def run():
    with World(1) as world:
        world.add_host("a")
        return world.call("a", look)

with (
    mock.patch("time.time", return_value=5), mock.patch("random.random", return_value=0.5),
    mock.patch("subprocess.Popen"), mock.patch("datetime.datetime"),
):
    assert run()[:2] == (5, 0.5), run()
assert run() == run(), run()
assert random.uniform(0, 1) != random.uniform(0, 1)
"""


@pytest.mark.slow
def test_mocks_in_the_first_test_hold_there_and_do_not_affect_the_next() -> None:
    subprocess.run([sys.executable, "-c", MOCKED_AT_FIRST], check=True)


OTHER_LAYOUT = """
import random, sqlite3, time, types, warnings
from kactors.actors import World

types.BuiltinFunctionType = type("Longer", (), {"__slots__": tuple("abcdefgh")})

async def look(_):
    return time.time(), random.random(), sqlite3.connect(":memory:").busy_seconds

def run():
    with World(1) as world:
        world.add_host("a")
        return world.call("a", look)

with warnings.catch_warnings(record=True) as caught:
    assert run() == run(), run()
assert "does not know the function objects" in str(caught[0].message)
"""


@pytest.mark.slow
def test_functions_of_an_unknown_layout_are_replaced_by_name_with_a_warning() -> None:
    subprocess.run([sys.executable, "-c", OTHER_LAYOUT], check=True)


def test_local_time_is_utc_in_whatever_zone_the_machine_is() -> None:
    def offsets() -> list[float]:
        now = datetime.now()
        return [
            now.timestamp() - time.time(),
            (datetime.fromtimestamp(time.time()) - now).total_seconds(),
            (date.fromtimestamp(time.time()) - date.today()).days,
            time.mktime(time.localtime()) - time.time(),
            now.astimezone().hour - now.hour,
            now.astimezone().timestamp() - time.time(),
        ]

    try:
        with pytest.MonkeyPatch.context() as patch:
            patch.setenv("TZ", "WEST+8")
            time.tzset()
            assert all(abs(offset) < 1 for seen in drawn(offsets) for offset in seen)
            assert datetime.fromtimestamp(0).hour == 16
    finally:
        time.tzset()


def test_a_sleep_of_no_time_is_allowed() -> None:
    assert drawn(partial(time.sleep, 0)) == [None] * 5


def test_folders_and_archives_with_the_name_of_a_patched_module_can_be_imported(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "a_folder").mkdir()
    with zipfile.ZipFile(tmp_path / "all.zip", "w") as archive:
        archive.writestr("archived_first.py", "")
        archive.writestr("archived_second.py", "")
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.syspath_prepend(tmp_path / "all.zip")
    changed: list[Any] = []
    when_imported("a_folder", changed.append)
    when_imported("archived_first", changed.append)

    modules = [import_module(name) for name in ("a_folder", "archived_first", "archived_second")]

    assert changed == [modules[1]]


def start_process(method: str) -> None:
    multiprocessing.get_context(method).Process(target=print).start()  # type: ignore[attr-defined]


def use_process_pool() -> None:
    with concurrent.futures.ProcessPoolExecutor(1) as pool:
        pool.submit(print)


def connect() -> None:
    with socket.socket() as ours:
        ours.connect(("127.0.0.1", 0))


PROCESSES: list[Callable[[], Any]] = [
    *(partial(start_process, method) for method in ("fork", "spawn", "forkserver")),
    use_process_pool,
    lambda: subprocess.run(["true"], check=False),
    partial(os.system, "true"),
    partial(os.posix_spawnp, "true", ["true"], {}),
    partial(os.popen, "true"),
]


def refusal(action: Callable[[], Any], *, on_loop: bool) -> str:
    """Return the error that an actor gets for an action."""
    errors = []

    class Trying(Actor):
        uses_asyncio = on_loop

        async def on_start(self) -> None:
            try:
                action()
            except NotSimulated as error:
                errors.append(str(error))

    with World(1) as world:
        world.add_host("a").deploy(Trying, "trying")
        world.run_for(1)
    return "".join(errors)


@pytest.mark.parametrize("on_loop", [False, True])
@pytest.mark.parametrize("action", PROCESSES)
def test_no_real_process_starts(action: Callable[[], Any], on_loop: bool) -> None:
    assert "a real process would run outside" in refusal(action, on_loop=on_loop)


@pytest.mark.parametrize(
    ("action", "advice"),
    [
        (partial(time.sleep, 1), "kactors.runtime.sleep"),
        (lambda: threading.Thread(target=print).start(), "uses_asyncio = True"),
        (lambda: concurrent.futures.ThreadPoolExecutor().submit(print), "uses_asyncio = True"),
        (lambda: queue.Queue().get(timeout=1), "uses_asyncio = True"),
        (connect, "uses_asyncio = True"),
        (lambda: socket.getaddrinfo("localhost", 0), "uses_asyncio = True"),
    ],
)
def test_what_needs_a_loop_is_refused(action: Callable[[], Any], advice: str) -> None:
    assert advice in refusal(action, on_loop=False)


@pytest.mark.slow
def test_time_machine_can_be_imported_after_the_clocks_were_replaced() -> None:
    script = """
from datetime import UTC, datetime
from kactors.actors import World

def print_year():
    import time_machine
    with time_machine.travel(0):
        print(datetime.now(UTC).year)

with World() as world:
    world.add_host("host").run_program(print_year, may_exit=True)
    world.run_for(1)
print_year()
"""
    output = subprocess.check_output([sys.executable, "-c", script], text=True, timeout=60)

    assert output.split() == ["2026", "1970"]
