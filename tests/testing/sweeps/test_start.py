"""Runs from one start share nothing, and are the same however they are made."""

# ruff: noqa: T201 - the programs' output is their result

import fcntl
import gc
import os
import sqlite3
import sys
import sysconfig
import tempfile
import threading  # noqa: TID251 - no thread is started
import time  # noqa: TID251 - within simulated programs
from contextlib import closing
from functools import partial
from itertools import count
from pathlib import Path
from unittest.mock import Mock

import pytest

from kactors.actors import World
from kactors.errors import KactorsError, UntestedWarning
from kactors.faults import At, Crash
from kactors.programs.native import NativeUnavailable, check_available
from kactors.testing.sweeps.start import Start
from tests.guides.programs import GUIDES

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("young_garbage_only")]

PACKAGE = """
import os, random
TOKEN, MODE, LIVES = random.random(), os.environ["MODE"], []
"""
SERVICE = """
import sys, time
was_ready = "library" in sys.modules
import library, extra
library.LIVES.append(1)
print(was_ready, library.MODE, len(library.LIVES), getattr(extra, "SEEN", None), library.TOKEN)
time.sleep(1000)
"""


def test_a_run_that_never_ends_is_killed(monkeypatch):
    with closing(Start(World)) as start:
        start.warm_up(lambda world: world.close())
        monkeypatch.setattr(start, "_longest_s", 0.01)

        assert start.in_copy(lambda _: threading.Event().wait()).why.startswith("has not ended")


def world_of(program, **options):
    world = World(seed=5)
    world.add_host("a").run_program(program, **options)
    world.run_for(0.5)
    return world


def output_after(world, restarts=0):
    with world:
        host = world.hosts["a"]
        for _ in range(restarts):
            host.files.write("/var/lib/state", "new")
            world.crash("a")
            host.machine.restart()
            world.run_for(0.5)
        world.run_for(1.0)
        return host.programs[0].output


@pytest.fixture
def service(tmp_path):
    """Return a function that makes a start with a service, given the source of its `extra`."""
    packages = tmp_path / "site-packages"
    packages.mkdir()
    (packages / "library.py").write_text(PACKAGE)
    Path("service.py").write_text(SERVICE)

    def start_with(extra):
        (packages / "extra.py").write_text(extra)
        environment = {"MODE": "own", "PYTHONPATH": str(packages)}
        return closing(Start(partial(world_of, "python service.py", environment=environment)))

    return start_with


def test_the_setup_runs_once_and_runs_share_no_variables():
    calls = []

    def run(world):
        with world:
            calls.append("run")
            return calls

    with closing(Start(lambda: calls.append("setup") or World())) as start:
        assert start.in_copy(run) == start.in_copy(run) == start.in_place(run) == ["setup", "run"]
        with pytest.raises(KactorsError, match="used up"):
            start.in_copy(run)


def test_two_restarts_find_fresh_modules_and_all_ways_give_the_same_run(service):
    run = partial(output_after, restarts=3)
    with service("") as start, service("") as other:
        start.warm_up(output_after)
        output = start.in_copy(run)
        start.close()
        assert other.in_place(run) == output

    lives = [line.split() for line in output.splitlines()]
    assert [life[:3] for life in lives] == [["True", "own", "1"]] * 3 + [["False", "own", "1"]]
    assert len({life[-1] for life in lives}) == 4
    assert "library" not in sys.modules


@pytest.mark.parametrize(
    "extra",
    [
        "import os; SEEN = os.path.exists('/var/lib/state')",
        "import threading; SEEN = threading.Timer(99, print); SEEN.start(); SEEN = True",
        "import os; os.environ['X'] = '1'; SEEN = True",
        "import os; SEEN = os.getpid() > 200",
        "import random; random.seed(1); SEEN = True",
        "import logging; logging.basicConfig(); SEEN = True",
        "print(end='>'); SEEN = True",
    ],
)
def test_an_import_with_effects_is_made_by_each_life(service, extra):
    with service(extra) as start:
        output = start.in_copy(partial(output_after, restarts=1))
        spares = [spare for spares in start._spares.values() for spare in spares]

    assert output.splitlines()[1].split()[3] == "True"
    assert not any("extra" in spare.modules for spare in spares)


def test_uvicorn_has_spares_although_the_command_pytest_searches_the_folder_of_scripts(monkeypatch):
    monkeypatch.syspath_prepend(sysconfig.get_path("scripts"))
    monkeypatch.chdir(GUIDES / "services")

    with closing(Start(partial(world_of, "uvicorn wallet:app"))) as start:
        start.in_copy(id)
        (spares,) = start._spares.values()

    assert [{"fastapi", "uvicorn"} <= {*spare.modules} for spare in spares] == [True, True]


def test_a_stream_that_a_spare_module_has_stored_leads_to_the_output(service):
    extra = "import sys; OUT = sys.stdout\ndef __getattr__(name): OUT.write(f'{name} ')"
    with service(extra) as start:
        assert start.in_copy(partial(output_after, restarts=1)).count("SEEN True") == 2


def with_log():
    with Path("/var/log/x").open("a+", buffering=1) as log:
        time.sleep(1)
        log.write("line\n")
        print(Path("/var/log/x").read_text().count("line"))


def with_deleted_file():
    with tempfile.TemporaryFile(buffering=0) as file:
        time.sleep(1)
        file.write(b"x")
        print(file.tell())


def with_database():
    with closing(sqlite3.connect("/var/lib/x.db", isolation_level=None)) as database:
        database.executescript("pragma journal_mode = wal; create table t (x)")
        time.sleep(1)
        database.execute("insert into t values (1)")
        with closing(sqlite3.connect("/var/lib/x.db")) as other:
            print(*other.execute("select count(*) from t").fetchone())


def with_lock():
    with Path("/run/x").open("w") as held:
        fcntl.flock(held, fcntl.LOCK_EX)
        time.sleep(1)
        with Path("/run/x").open() as other, pytest.raises(BlockingIOError):
            fcntl.flock(other, fcntl.LOCK_EX | fcntl.LOCK_NB)
        print(1)


@pytest.mark.parametrize("program", [with_log, with_deleted_file, with_database, with_lock])
def test_runs_share_no_open_files(program):
    with closing(Start(partial(world_of, program))) as start:
        assert [start.in_copy(output_after) for _ in range(2)] == ["1\n", "1\n"]
        assert (start._world is not None) == (program is with_log)


def test_a_real_file_that_runs_share_is_a_warning(tmp_path):
    def store():
        sqlite3.connect(tmp_path / "x.db").close()

    with closing(Start(partial(world_of, store))) as start:  # noqa: SIM117 - only the run warns
        with pytest.warns(UntestedWarning, match=r"store on a changes a real file(.|\n)*x\.db"):
            start.in_place(output_after)


def test_each_run_has_executables_of_its_own():
    try:
        check_available()
    except NativeUnavailable as reason:
        pytest.skip(str(reason))

    def new_world():
        world = World()
        host = world.add_host("a")
        host.prepare_disk("sh -c 'echo prepared > /srv/x'")
        host.run_program("sh -c 'echo setup >> /srv/x; sleep 1; cat /srv/x; echo run >> /srv/x'")
        world.run_for(0.5)
        return world

    with closing(Start(new_world)) as start:
        outputs = [start.in_copy(output_after), start.in_copy(output_after)]
        assert [*outputs, start.in_place(output_after)] == ["prepared\nsetup\n"] * 3


def test_an_error_of_the_setup_has_its_own_traceback():
    def broken_setup():
        raise KeyError("port")

    with closing(Start(broken_setup)) as start, pytest.raises(KeyError) as error:
        start.in_copy(print)

    assert error.traceback[-1].name == "broken_setup"


def test_closing_is_silent_and_leaves_nothing():
    def new_world():
        world = world_of(with_log)
        world.add_host("b").run_program(lambda: sys.exit(3))
        world.inject(Crash("a", start=At(99)))
        world.run_for(0.1)
        return world

    descriptors = os.listdir("/dev/fd")  # noqa: PTH208 - only the names
    with closing(Start(new_world)) as start:
        assert start.in_copy(lambda world: world.time) == pytest.approx(0.6)

    assert os.listdir("/dev/fd") == descriptors  # noqa: PTH208 - only the names
    assert gc.isenabled()


def test_the_silent_streams_of_a_fork_have_a_mode():
    with closing(Start(World)) as start:
        assert start.in_copy(lambda _: (sys.stdout.mode, sys.stderr.mode)) == ("w", "w")


def test_a_fork_is_silent_and_stops_at_no_breakpoint(monkeypatch, capfd):
    tracers = []
    monkeypatch.setattr(sys, "settrace", tracers.append)
    monkeypatch.setattr(sys, "breakpointhook", partial(os._exit, 1))

    def new_world():
        print("setup", flush=True)
        return World()

    def run(world):
        with world:
            print("run", flush=True)
            sys.breakpointhook()
            return tracers

    with closing(Start(new_world)) as start:
        assert start.in_copy(run) == [None]

    assert capfd.readouterr().out == "setup\n"


def test_a_warm_up_imports_here_what_its_run_has_imported(monkeypatch):
    monkeypatch.delitem(sys.modules, "colorsys", raising=False)

    with closing(Start(World)) as start:
        start.warm_up(lambda _: __import__("colorsys").__name__)

    assert "colorsys" in sys.modules


def test_what_the_setup_imports_is_loaded_here_even_if_each_run_repeats_the_setup(monkeypatch):
    monkeypatch.delitem(sys.modules, "colorsys", raising=False)
    monkeypatch.setattr(threading, "active_count", partial(next, count()))
    calls = []

    with closing(Start(lambda: calls.append(__import__("colorsys")) or World())) as start:
        start.in_copy(id)

    assert ("colorsys" in sys.modules, calls) == (True, [])


def test_a_world_without_further_threads_is_built_only_once():
    calls = []

    with closing(Start(lambda: calls.append("setup") or World())) as start:
        start.in_copy(id)

    assert calls == ["setup"]


def test_a_setup_that_fails_in_its_trial_is_repeated_in_this_process():
    calls = []

    with (
        closing(Start(lambda: calls.append("setup") or 1 / 0)) as start,
        pytest.raises(ZeroDivisionError),
    ):
        start.in_copy(print)

    assert calls == ["setup"]


def test_a_setup_that_fails_when_it_is_called_again_is_told_why(tmp_path):
    with (
        closing(Start(lambda: (tmp_path / "config").mkdir() or World())) as start,
        pytest.raises(FileExistsError, match="calls it several times"),
    ):
        start.in_copy(print)


def test_older_objects_are_spared_collections_only_until_the_end_of_a_run(monkeypatch):
    collector = Mock(isenabled=lambda: False)
    monkeypatch.setattr(sys.modules[Start.__module__], "gc", collector)

    def run(world):
        with world:
            return [step[0] for step in collector.mock_calls]

    with closing(Start(World)) as start:
        assert start.in_place(run) == ["collect", "freeze"]

    collector.unfreeze.assert_called_once()
