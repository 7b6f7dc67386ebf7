"""A service starts, ends, and finds its files and connections as it would on Linux."""
# The functions of `os` are the subject.
# ruff: noqa: PTH102, PTH104, PTH108, PTH109, PTH110, PTH115, PTH116, PTH123, PTH211

import _thread
import asyncio
import fcntl
import importlib
import os
import pickle
import platform
import random
import select
import shutil
import signal
import socket
import sqlite3
import ssl
import struct
import sys
import threading
import time
import uuid
from collections.abc import Callable
from contextlib import chdir, closing, suppress
from datetime import date
from multiprocessing.pool import ThreadPool
from pathlib import Path
from types import ModuleType
from typing import Any

import pytest

from kactors.actors import World
from kactors.faults import UntestedWarning
from kactors.programs import NotSimulated, ProgramError
from tests.programs.running import run
from tests.programs.test_files import on

RESET = socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0)


def make_project(folder: Path) -> Path:
    (folder / "d" / "e").mkdir(parents=True)
    (folder / "f").write_text("real")
    (folder / "to_f").symlink_to("f")
    (folder / "to_e").symlink_to("d/e")
    return folder


@pytest.fixture(autouse=True)
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return the working directory, which has a file, folders and links."""
    monkeypatch.chdir(make_project(tmp_path / "project"))
    return Path.cwd()


def statuses() -> dict[Path, tuple[int, int]]:
    return {path: (path.lstat().st_mode, path.lstat().st_mtime_ns) for path in Path().rglob("*")}


@pytest.mark.slow
def test_a_console_script_is_imported_on_its_host(
    world: World, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.syspath_prepend(tmp_path)
    with pytest.raises(ProgramError, match="install it"):  # which is not remembered
        world.hosts["a"].run_program("greeter")
    (about := tmp_path / "greeter-1.dist-info").mkdir()
    (about / "METADATA").write_text("Name: greeter\nVersion: 1\n")
    (about / "entry_points.txt").write_text("[console_scripts]\ngreeter = greeter:main\n")
    (tmp_path / "greeter.py").write_text(
        "import os, pathlib, sys\n"
        "pathlib.Path('seen').write_text(os.environ['HOSTNAME'] + sys.argv[1])\n"
        "def main(): pass\n"
    )
    for host in world.hosts.values():
        host.run_program("greeter --loud")
    world.run_for(1)

    assert [world.hosts[name].files.read("seen") for name in "ab"] == [b"a--loud", b"b--loud"]
    assert not Path("seen").exists()


def test_a_client_that_a_program_imports_has_a_configuration_for_each_process(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    module: Any = ModuleType("kubernetes.client.configuration")
    module.Configuration = type("Configuration", (), {"_default": None})
    monkeypatch.delitem(sys.modules, module.__name__, raising=False)
    seen = []

    def main() -> None:
        time.sleep(1)
        monkeypatch.setitem(sys.modules, module.__name__, module)
        module.Configuration._default = socket.gethostname()
        time.sleep(1)
        seen.append(module.Configuration._default)

    for host in world.hosts.values():
        host.run_program(main)
    world.run_for(3)

    assert sorted(seen) == ["a", "b"]


@pytest.mark.parametrize("wait", [lambda: time.sleep(99), lambda: threading.Event().wait()])
@pytest.mark.parametrize(
    ("end", "status"),
    [
        (lambda: os._exit(4), 4),
        (lambda: os.kill(os.getpid(), signal.SIGTERM), 143),
        (lambda: os.kill(os.getpid(), signal.SIGKILL), 137),
    ],
)
def test_a_thread_ends_its_process_at_once(world: World, wait: Any, end: Any, status: int) -> None:
    program = world.hosts["a"].run_program(lambda: (threading.Timer(2, end).start(), wait()))
    world.run_for(3)

    assert [end.status for end in program.exits] == [status]


def test_a_sleep_goes_on_after_the_handler_of_a_signal(world: World) -> None:
    def main() -> list[int]:
        times = []
        signal.signal(signal.SIGHUP, lambda *_: times.append(round(time.monotonic())))
        threading.Timer(2, os.kill, (os.getpid(), signal.SIGHUP)).start()
        time.sleep(5)
        return [*times, round(time.monotonic())]

    assert on(world, "a", main) == [2, 5]


@pytest.mark.parametrize("error", [*map(SystemExit, (130, 137, 143)), KeyboardInterrupt()])
def test_the_status_of_a_signal_is_a_failure_without_the_signal(error: BaseException) -> None:
    def main() -> None:
        raise error

    world = World()
    world.add_host("a").run_program(main)
    world.run_for(1)

    with pytest.raises(ProgramError, match=r"exited with status 1[34]"):
        world.close()


def test_a_real_ctrl_c_in_a_program_ends_the_test(world: World) -> None:
    world.hosts["a"].run_program(lambda: signal.default_int_handler(signal.SIGINT, None))

    with pytest.raises(KeyboardInterrupt):
        world.run_for(1)


def write_through_links() -> Any:
    Path("to_f").write_text("new")
    os.symlink("d/e", "own")
    for name in ("to_e/a", "to_e/../b", "own/../c"):
        Path(name).touch()
    os.rename("to_f", "moved")
    shutil.copy2("to_e", "copy", follow_symlinks=False)
    os.unlink("to_e")
    return Path("f").read_text(), os.readlink("moved"), sorted(map(str, Path().rglob("*")))


def read_what_is_appended() -> Any:
    with open("f") as reader, open(os.open("f", os.O_RDONLY)) as other:
        before = reader.read()
        with open("f", "a") as writer:
            writer.write("more")
        return before, reader.read(), other.read()


def lock_twice() -> Any:
    with open("f") as reader:
        fcntl.flock(reader, fcntl.LOCK_EX)
        with open("f", "a") as writer, suppress(BlockingIOError):
            fcntl.flock(writer, fcntl.LOCK_EX | fcntl.LOCK_NB)
            return "both"
    return "one"


def change_by_descriptor() -> Any:
    for name in ("d", "f"):
        number = os.open(name, os.O_RDONLY)
        os.fchmod(number, 0o700)
        os.utime(number, (5, 5))
        os.close(number)
    return os.stat("f").st_mode, os.stat("f").st_mtime


def scan_broken_links() -> Any:
    for name, target in (("loop", "loop"), ("dangling", "nothing"), ("through_a_file", "f/x")):
        os.symlink(target, name)
    results = {}
    for entry in list(os.scandir()):
        try:
            results[entry.name] = entry.is_file(), entry.is_dir()
        except OSError as error:
            results[entry.name] = error.errno
    return results


def use_own_names() -> Any:
    os.mkdir("own")
    os.mknod("node") if sys.platform == "linux" else Path("node").touch()
    return os.pathconf("own", "PC_NAME_MAX"), *map(os.path.exists, ("node", "node/", "own/../f"))


def construct_a_connection() -> Any:
    with closing(sqlite3.Connection("db")) as database:
        database.executescript("create table t (x); attach ':memory:' as other; vacuum")
    return os.path.exists("db")


def use_descriptors_of_folders() -> object:
    top = os.open(".", os.O_RDONLY)
    os.chdir("d")
    inside = os.getcwdb().endswith(b"/d")
    os.unlink("f", dir_fd=(copy := os.dup(top)))
    os.fchdir(top)
    os.close(top)
    os.close(copy)
    return inside, sorted(Path().iterdir())


def copy_bytecode() -> object:
    Path("new/__pycache__").mkdir(parents=True)
    shutil.copytree("new", "copy")
    return list(Path("copy").iterdir())


def wait_for_a_lock() -> object:
    with open("f") as holder, open("f") as waiter:
        fcntl.flock(holder, fcntl.LOCK_EX)
        threading.Timer(0.001, holder.close).start()
        fcntl.flock(waiter, fcntl.LOCK_EX)
        return holder.closed


@pytest.mark.parametrize(
    "work",
    [
        write_through_links,
        read_what_is_appended,
        lock_twice,
        change_by_descriptor,
        scan_broken_links,
        use_own_names,
        construct_a_connection,
        use_descriptors_of_folders,
        copy_bytecode,
        wait_for_a_lock,
    ],
)
def test_files_behave_as_real_ones(world: World, tmp_path: Path, work: Callable[[], Any]) -> None:
    before = statuses()
    with chdir(make_project(tmp_path / "other")):
        expected = work()

    assert on(world, "a", work) == expected
    assert statuses() == before


def test_a_module_of_the_host_leaves_no_bytecode(
    world: World, project: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.syspath_prepend(project)
    monkeypatch.setattr(sys, "dont_write_bytecode", False)
    world.hosts["a"].files.write("own_plugin.py", "")
    on(world, "a", lambda: importlib.import_module("own_plugin"))
    del sys.modules["own_plugin"]

    assert not Path("__pycache__").exists()


@pytest.mark.parametrize("sql", ["attach 'x' as x", "attach 'x' || 'y' as x", "vacuum into 'x'"])
def test_sql_cannot_open_real_files(sql: str) -> None:
    def main() -> None:
        with closing(sqlite3.connect("db")) as database:
            database.set_authorizer(lambda *_: sqlite3.SQLITE_OK)
            database.execute(sql)

    before, world = statuses(), World()
    world.add_host("a")
    with pytest.raises(sqlite3.DatabaseError, match="authoriz"):
        on(world, "a", main)
    with pytest.warns(UntestedWarning, match="ATTACH and VACUUM INTO"):
        world.close()
    assert statuses() == before


def test_names_times_and_random_numbers_are_those_of_the_host() -> None:
    def main() -> Any:
        os.mkdir("own")
        time.sleep(50)
        assert os.stat("own").st_mtime == pytest.approx(time.time() - 50, abs=1)
        with closing(sqlite3.connect("own/db")) as database:
            database.execute("create table t (at default current_timestamp, x default (random()))")
            database.execute("create index by_day on t (date(at))")
            database.execute("insert into t default values")
            row = database.execute("select strftime('%s', 'now') + 0, datetime(), * from t")
            now, *texts, number = row.fetchone()
        assert texts == [time.strftime("%F %T")] * 2
        for moment in (now, os.stat("own").st_mtime, os.stat("own/db").st_mtime):
            assert moment == pytest.approx(time.time(), abs=1.1, rel=0)
        assert platform.node() == os.uname().nodename == "a"
        return number, os.times(), ssl.RAND_bytes(8)

    def once() -> Any:
        with World(1) as world:
            world.add_host("a")
            return on(world, "a", main)

    assert once() == once()
    assert platform.node() == socket.gethostname()


def test_a_time_zone_is_a_warning() -> None:
    world = World()
    world.add_host("a").run_program(lambda: os.environ.update(TZ="Asia/Tokyo"))
    world.run_for(1)

    with pytest.warns(UntestedWarning, match="variable TZ"):
        world.close()


@pytest.mark.parametrize("ending", ["abort", "linger", "blocking"])
def test_lingering_resets_a_connection_and_abort_does_not(world: World, ending: str) -> None:
    def connect_and_close() -> None:
        with socket.socket() as sock:
            sock.setsockopt(*RESET)
            sock.connect(("a", 7))
            time.sleep(1)

    async def main() -> str:
        accepted: asyncio.Queue[Any] = asyncio.Queue()
        listening = socket.create_server(("0.0.0.0", 7))
        server = await asyncio.start_server(lambda *ends: accepted.put_nowait(ends), sock=listening)
        if ending == "blocking":
            await asyncio.to_thread(connect_and_close)
        else:
            _, writer = await asyncio.open_connection("a", 7)
            await asyncio.sleep(1)
            if ending == "linger":
                writer.get_extra_info("socket").setsockopt(*RESET)
            writer.transport.abort()
        reader, writer = await accepted.get()
        server.close()
        assert listening.fileno() == -1
        with closing(writer), suppress(ConnectionResetError):
            await reader.read()
            return "end"
        return "reset"

    assert run(world, main) == ("end" if ending == "abort" else "reset")


def test_the_cleanup_of_a_killed_server_leaves_the_tests_signal_handlers_alone() -> None:
    async def serve() -> None:  # as uvicorn does
        before = signal.signal(signal.SIGINT, signal.SIG_IGN)
        try:
            await asyncio.Event().wait()
        finally:
            signal.signal(signal.SIGINT, before)

    handler = signal.getsignal(signal.SIGINT)
    with World() as world:
        world.add_host("a").run_program(lambda: asyncio.run(serve()))
        world.run_for(1)

    assert signal.getsignal(signal.SIGINT) is handler


class Settings(_thread._local):
    """A class as it is if its module was imported before the first simulation."""

    def __init__(self, first: int, *, second: int) -> None:
        self.values = [first, second]


def use_old_locals() -> object:
    plain, settings, seen = _thread._local(), Settings(1, second=2), list[object]()
    plain.name = "main"

    def work() -> None:
        settings.values.append(3)
        seen.append((hasattr(plain, "name"), settings.values))
        plain.name = "other"
        del settings.values

    (thread := threading.Thread(target=work)).start()
    thread.join()
    return seen, plain.name, settings.values


def draw_after_a_seed() -> object:
    random.seed(1)
    first = uuid.uuid4()
    random.seed(1)
    return first == uuid.uuid4(), random.random()


def register_during_a_poll() -> object:
    one, other = socket.socketpair()
    with one, other, select.epoll() as poller:
        threading.Timer(1, poller.register, [one]).start()
        poller.poll()
        poller.register(other)
        with pytest.raises(BlockingIOError):
            one.recv(1, socket.MSG_DONTWAIT)
        return poller.poll(0, 1) != poller.poll(0, 1)


async def complete_twice() -> object:
    return [await result for result in asyncio.as_completed([asyncio.sleep(1, "done")] * 2)]


def call_attributes_of_a_class() -> object:
    class Store:
        opener: Any = open
        choose: Any = random.choice
        name: Any = socket.gethostname

    with Store().opener("f") as file:
        return file.read(), Store().choose([1]), Store().name()


LINUX = pytest.mark.skipif(sys.platform != "linux", reason="only Linux has this function")


@pytest.mark.parametrize(
    ("work", "result"),
    [
        (use_old_locals, ([(False, [1, 2, 3])], "main", [1, 2])),
        (call_attributes_of_a_class, ("real", 1, "a")),
        (lambda: pickle.loads(pickle.dumps(random.choice)) is random.choice, True),
        (lambda: socket.getfqdn("::"), "a"),
        (lambda: date.fromtimestamp(86399.9999999).day, 1),
        (draw_after_a_seed, (False, random.Random(1).random())),
        (lambda: asyncio.run(complete_twice()), ["done"]),
        (lambda: time.mktime((2020, 13, 1, 0, 0, 0, 0, 0, 0)), 1609459200),
        (lambda: (time.strftime("%Z"), time.localtime().tm_zone), ("UTC", "UTC")),
        (lambda: os.getpgrp() - os.getpid(), 0),
        pytest.param(register_during_a_poll, True, marks=LINUX),
        pytest.param(lambda: time.clock_gettime(time.CLOCK_TAI) - time.time(), 0, marks=LINUX),
        pytest.param(lambda: len(os.sched_getaffinity(0)), 4, marks=LINUX),
    ],
)
def test_calls_have_the_results_of_cpython(world: World, work: Any, result: object) -> None:
    assert on(world, "a", work) == result


def test_wrong_arguments_raise_as_in_cpython(world: World) -> None:
    number: Any = 5
    with pytest.raises(OverflowError):
        on(world, "a", lambda: time.sleep(float("inf")))
    with pytest.raises(TypeError):
        on(world, "a", lambda: os.write(os.open("f", os.O_WRONLY), number))
    with pytest.raises(TypeError):
        _thread._local.__setattr__(number, "name", 1)


@pytest.mark.slow
def test_the_refusal_of_a_thread_pool_names_one_that_works(world: World) -> None:
    with ThreadPool(1) as pool, pytest.raises(NotSimulated, match="ThreadPoolExecutor"):
        on(world, "a", lambda: pool.apply(int))
    pool.join()


def test_signal_zero_tells_whether_the_process_of_a_pid_file_is_alive(world: World) -> None:
    earlier = on(world, "a", os.getpid)
    world.crash("a")
    world.hosts["a"].machine.restart()

    on(world, "a", lambda: os.kill(os.getppid(), 0))
    with pytest.raises(ProcessLookupError):
        on(world, "a", lambda: os.kill(earlier, 0))


def test_the_order_of_the_other_tasks_does_not_depend_on_earlier_programs(world: World) -> None:
    async def order() -> list[str]:
        tasks = []
        for number in range(12):
            tasks.append(asyncio.create_task(asyncio.sleep(1), name=str(number)))
            for _ in range(15):  # so that the hashes collide
                await asyncio.create_task(asyncio.sleep(0))
        return [task.get_name() for task in asyncio.all_tasks() - {asyncio.current_task()}]

    async def crowd() -> None:
        await asyncio.gather(*(asyncio.sleep(0) for _ in range(1000)))

    first, _, second = (
        on(world, "a", main)
        for main in (
            lambda: asyncio.run(order()),
            lambda: asyncio.run(crowd()),
            lambda: asyncio.run(order()),
        )
    )

    assert first == second
