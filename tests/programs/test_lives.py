"""Each life of a program is a new process: modules, files and exit functions are its own."""

import fcntl
import importlib
import os
import socket
import subprocess
import sys
import threading
import time
import warnings
from concurrent.futures import thread as executors
from contextlib import redirect_stdout
from importlib.metadata import EntryPoint
from pathlib import Path
from types import ModuleType, SimpleNamespace

import pytest
import yaml

from kactors.actors import World
from kactors.programs.imports.module_space import is_private

PACKAGE = {
    "__init__.py": "known = []\n\nclass Kept:\n    count = 0\n",
    "part.py": "from shop import Kept, known\nknown.append(1)\nKept.count += 1\n",
    "__main__.py": """
import fcntl, json, logging, sys, time
import shop.part
from shop import Kept, known

logging.basicConfig(level=logging.INFO, stream=sys.stdout, format="%(message)s")
log = open("PLACE/log", "a")
log.write(f"{len(known)} {Kept.count} {len(logging.root.handlers)} {hasattr(json, 'seen')}\\n")
log.flush()
log.write("never written\\n")
held = open("PLACE/lock", "w")
fcntl.flock(held, fcntl.LOCK_EX | fcntl.LOCK_NB)
known.append(2)
json.JSONEncoder.default = None
time.sleep(100.0)
""",
}


@pytest.mark.slow
@pytest.mark.parametrize("line", ["python -m shop", "python {}/start.py"])
def test_a_new_life_knows_nothing_of_the_last(
    world: World, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, line: str
) -> None:
    """Neither in modules and classes, nor in loggers; what it had not written is lost."""
    (tmp_path / "shop").mkdir()
    for name, text in PACKAGE.items():
        (tmp_path / "shop" / name).write_text(text.replace("PLACE", str(tmp_path)))
    (tmp_path / "start.py").write_text(PACKAGE["__main__.py"].replace("PLACE", str(tmp_path)))
    if "-m" in line:
        monkeypatch.syspath_prepend(tmp_path)

    program = world.hosts["a"].run_program(line.format(tmp_path))
    for _ in range(2):
        world.run_for(1.0)
        assert program.running
        world.crash("a")
        world.hosts["a"].machine.restart()
    world.run_for(1.0)

    assert (tmp_path / "log").read_text() == "1 1 1 False\n" * 3
    assert "shop" not in sys.modules
    with (tmp_path / "lock").open() as file:
        with pytest.raises(BlockingIOError):
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        world.crash("a")
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)


def test_replaced_functions_of_shared_libraries_end_with_the_program(
    world: World, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """Those that the test has replaced are the program's, too, and stay."""
    script = tmp_path / "replaces.py"
    script.write_text(
        "import time, yaml\n"
        f"open({str(tmp_path / 'out')!r}, 'a').write(f'{{yaml.dump}} {{yaml.load}} ')\n"
        "yaml.load = 'of the program'\n"
        "time.sleep(100)\n"
    )
    load = yaml.load
    monkeypatch.setattr(yaml, "dump", lambda: "of the test")
    world.hosts["a"].run_program(f"python {script}")
    for _ in range(2):
        world.run_for(1.0)
        world.crash("a")
        world.hosts["a"].machine.restart()

    assert yaml.load is load
    assert (tmp_path / "out").read_text() == f"{yaml.dump} {load} " * 2


@pytest.mark.parametrize("end", ["os.kill(os.getpid(), signal.SIGKILL)", "sys.exit()"])
def test_no_threads_and_filters_of_a_program_are_left(
    world: World, monkeypatch: pytest.MonkeyPatch, tmp_path: Path, end: str
) -> None:
    """Python would wait for the threads in the end, though a library still knows them."""
    script = tmp_path / "works.py"
    script.write_text(
        "import os, signal, sys, time, warnings\n"
        "from concurrent.futures import ThreadPoolExecutor\n"
        "warnings.simplefilter('error')\n"
        "time.known = ThreadPoolExecutor(2)\n"
        "time.known.submit(time.sleep, 1)\n"
        f"time.sleep(2)\n{end}\n"
    )
    monkeypatch.setattr(time, "known", None, raising=False)
    filters, threads = list(warnings.filters), len(executors._threads_queues)
    program = world.hosts["a"].run_program(f"python {script}")
    world.run_for(1.5)
    assert len(executors._threads_queues) == threads + 1

    world.run_for(1.0)
    assert len(program.exits) == 1
    assert len(executors._threads_queues) == threads
    assert warnings.filters == filters


def test_modules_that_the_test_imports_later_are_not_those_of_the_program(
    world: World, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.syspath_prepend(tmp_path)
    for name in ("first", "second"):
        (tmp_path / f"{name}.py").write_text("")
    script = tmp_path / "waits.py"
    script.write_text(
        "import sys, time, first\n"
        "for _ in range(4):\n"
        "    time.sleep(1)\n"
        f"    open({str(tmp_path / 'out')!r}, 'a').write(f\"{'second' in sys.modules} \")\n"
        "import second\n"
        "time.sleep(100)\n"
    )
    world.hosts["a"].run_program(f"python {script}")
    world.run_for(2.5)
    second = importlib.import_module("second")
    monkeypatch.setitem(sys.modules, "second", second)
    world.run_for(3.0)

    assert (tmp_path / "out").read_text() == "False " * 4
    assert sys.modules["second"] is second
    assert "first" not in sys.modules


def test_scripts_of_kopf_are_private_and_libraries_are_shared(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    script = ModuleType("script")
    script.__file__ = str(tmp_path / "main.py")
    name = f"__kopf_script_0__{script.__file__}"
    monkeypatch.setitem(sys.modules, name, script)

    assert is_private(name)
    assert [name for name in ("asyncio", "numpy", "kactors.api", "yaml") if is_private(name)] == []


def test_commands_have_one_copy_of_their_framework(
    world: World, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    made = tmp_path / "site-packages" / "planted"
    made.mkdir(parents=True)
    (made / "__init__.py").write_text("handlers = []\n")
    (made / "cli.py").write_text(
        "import sys, runpy, planted\n"
        "def main():\n"
        "    runpy.run_path(sys.argv[1])\n"
        f"    open({str(tmp_path / 'out')!r}, 'a').write(f'{{planted.handlers}} ')\n"
    )
    (tmp_path / "script.py").write_text("import planted\nplanted.handlers.append(1)\n")
    monkeypatch.syspath_prepend(made.parent)
    outside = importlib.import_module("planted")
    monkeypatch.setitem(sys.modules, "planted", outside)
    command = EntryPoint("planted", "planted.cli:main", "console_scripts")
    monkeypatch.setattr("kactors.programs.command.entry_points", lambda **_: (command,))

    for host in ("a", "b"):
        world.hosts[host].run_program(f"planted {tmp_path / 'script.py'}")
        world.run_for(1.0)

    assert (tmp_path / "out").read_text() == "[1] [1] "
    assert outside.handlers == []
    assert "planted.cli" not in sys.modules


def test_exit_functions_run_when_the_program_ends_by_itself(world: World, tmp_path: Path) -> None:
    script = tmp_path / "ends.py"
    script.write_text(
        "import atexit\n"
        f"file = open({str(tmp_path / 'out')!r}, 'w')\n"
        "atexit.register(file.write, 'last')\n"
        "file.write('first ')\n"
    )
    program = world.hosts["a"].run_program(f"python {script}")
    world.run_for(1.0)
    assert [ending.status for ending in program.exits] == [0]
    assert (tmp_path / "out").read_text() == "first last"


def test_programs_of_one_host_have_their_own_ids_and_default_timeouts(world: World) -> None:
    timeouts = {}

    def main() -> None:
        timeouts[os.getpid()] = socket.getdefaulttimeout()
        socket.setdefaulttimeout(3)
        time.sleep(1)
        assert socket.getdefaulttimeout() == 3

    for _ in range(2):
        world.hosts["a"].run_program(main)
    world.run_for(2)

    assert [*timeouts.values(), socket.getdefaulttimeout()] == [None] * 3


@pytest.mark.parametrize("line", ["{}/python_job.py", "python {}/manage"])
def test_a_script_may_have_any_name(world: World, tmp_path: Path, line: str) -> None:
    (tmp_path / Path(line).name).write_text("print('ran')")
    program = world.hosts["a"].run_program(line.format(tmp_path))
    world.run_for(1)

    assert program.output == "ran\n"


def test_all_output_is_kept_while_the_stream_of_the_test_waits(world: World) -> None:
    def main() -> None:
        for _ in range(3):
            threading.Thread(target=lambda: sys.stdout.write("x")).start()

    with redirect_stdout(SimpleNamespace(write=lambda _: time.sleep(0.1))):
        program = world.hosts["a"].run_program(main)
        world.run_for(1)

    assert program.output == "xxx"


def test_an_import_that_waits_holds_up_no_other_program(world: World, tmp_path: Path) -> None:
    (tmp_path / "waiting.py").write_text("import time\nprint('began')\ntime.sleep(9)")
    (tmp_path / "starter.py").write_text("import waiting")
    programs = [
        world.hosts["a"].run_program("python -m starter", environment={"PYTHONPATH": tmp_path})
        for _ in range(2)
    ]
    world.run_for(1)

    assert [program.output for program in programs] == ["began\n"] * 2


@pytest.mark.slow
def test_python_exits_quietly_if_a_world_with_a_pool_was_not_closed():
    """A time limit or Ctrl-C can interrupt the closing."""
    script = (
        "import asyncio, time\n"
        "from kactors.actors import World\n"
        "async def main(): await asyncio.to_thread(time.sleep, 100)\n"
        "world = World().__enter__()\n"
        "world.add_host('a').run_program(main)\n"
        "world.run_for(1)\n"
    )

    done = subprocess.run([sys.executable, "-c", script], capture_output=True, check=True)

    assert done.stderr.decode() == ""
