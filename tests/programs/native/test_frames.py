"""The points of a Python that runs as an executable know the lines of the user's code."""

import ast
import json
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from kactors.actors import World
from kactors.faults.points import Operation, Points
from kactors.forks.forked_process import in_copy
from kactors.programs.current import TracedFrame, current
from kactors.programs.native import cpython, frames
from tests.programs.native.accounts import Account, every_account, run_as
from tests.programs.native.pythons import program_with_stacks, python
from tests.seeds import for_seeds, usually

pytestmark = pytest.mark.slow

VERSIONS = [f"{major}.{minor}" for major, minor in cpython.LAYOUTS]
SYSTEM_PYTHON = Path("/usr/bin/python3")
WRITES = "open('/var/lib/file', 'w').close()\n"
Heard = list[tuple[Operation, tuple[TracedFrame, ...]]]


@pytest.fixture(autouse=True)
def _in_a_project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


@pytest.fixture
def world() -> Iterator[World]:
    with World(seed=1) as made:
        yield made


def listen(world: World) -> Heard:
    heard: Heard = []
    Points.of(world).listeners.append(lambda point: heard.append((point, current.traced_frames)))
    return heard


def run(world: World, code: str, command: str = f"{sys.executable} main.py"):
    Path("main.py").write_text(code, encoding="utf-8")
    program = world.add_host("a").run_program(
        f"env PYTHONDONTWRITEBYTECODE=1 {command}", name="main"
    )
    world.run_until(lambda: bool(program.exits), timeout=1000)
    assert program.exits[0].status == 0, program.output
    return program


def lines(heard: Heard) -> list[tuple[str, list[int]]]:
    """Return the kind of each point that the host ``a`` has made, with its lines."""
    return [
        (point.kind, [frame.line for frame in stack])
        for point, stack in heard
        if point.host == "a" and point.kind != "delivery"
    ]


def serve(world: World) -> None:
    """Let the host ``b`` answer what it receives on one connection."""
    Path("server.py").write_text(
        "import socket\n"
        "client = socket.create_server(('', 80)).accept()[0]\n"
        "while client.recv(1 << 20):\n"
        "    client.send(b'.')\n"
    )
    world.add_host("b").run_program("python server.py")
    world.run_for(1)


def test_the_python_that_runs_kactors_has_a_layout() -> None:
    assert sys.version_info[:2] in cpython.LAYOUTS


@pytest.mark.parametrize("version", VERSIONS)
@for_seeds(range(usually(1, nightly=30)))
def test_the_frames_are_those_that_python_itself_reports(seed: int, version: str) -> None:
    """This also shows that our own Python decodes the line tables of each version."""
    with World(seed=seed) as world:
        heard = listen(world)
        command = f"{python(version)} -W ignore main.py"
        program = run(world, program_with_stacks(seed), command)
        reported = [
            tuple(
                (file.replace("/home/program", str(Path.cwd())), line, function)
                for file, line, function in json.loads(stack)
                if file.startswith("/home/program/")
            )
            for stack in program.output.splitlines()
        ]

    assert len(reported) > 40
    assert [stack for _, stack in heard[1:]] == reported  # the first point creates the file


@pytest.mark.parametrize("version", VERSIONS)
def test_the_offsets_are_those_of_pythons_headers(version: str) -> None:
    headers = python(version).parents[1] / "include" / f"python{version}"
    if not (headers / "internal").exists() or not shutil.which("cc"):
        pytest.skip("needs the headers of this Python, and a compiler")
    source = Path(__file__).with_name("cpython_layout.c")
    subprocess.run(["cc", f"-I{headers}", "-o", "layout", source], check=True)

    printed = subprocess.run(["./layout"], capture_output=True, text=True, check=True).stdout

    layout, shared = map(ast.literal_eval, printed.splitlines())
    assert layout == cpython.LAYOUTS[3, int(version[2:])]
    assert shared == {name: getattr(cpython, name) for name in shared}


def test_each_kind_of_point_has_its_line(world: World) -> None:
    serve(world)
    heard = listen(world)

    run(
        world,
        """import os, socket
tcp = socket.create_connection(("b", 80))
tcp.send(b"1"); tcp.recv(1)
os.writev(tcp.fileno(), [b"2"]); tcp.recv(1)
socket.socket(type=socket.SOCK_DGRAM).sendto(b"3", (tcp.getpeername()[0], 9))
file = os.open("/var/lib/old", os.O_CREAT | os.O_WRONLY)
os.write(file, b"4")
os.fsync(file)
os.rename("/var/lib/old", "/var/lib/new")
os.unlink("/var/lib/new")
""",
    )

    kinds = ["connect", "send", "send", "send", "write", "write", "sync", "rename", "delete"]
    assert lines(heard) == [(kind, [line]) for line, kind in enumerate(kinds, 2)]
    assert not any(stack for point, stack in heard if point.host == "b" or point.kind == "delivery")
    assert current.traced_frames == ()


def test_sends_that_become_one_point_have_the_line_of_the_first(world: World) -> None:
    serve(world)
    heard = listen(world)

    run(
        world,
        """import socket
tcp = socket.create_connection(("b", 80))
tcp.send(b"head")
tcp.send(b"body")
tcp.recv(1)
""",
    )

    assert lines(heard) == [("connect", [2]), ("send", [3])]


def test_the_later_parts_of_a_send_that_has_to_wait_have_no_line(world: World) -> None:
    serve(world)
    heard = listen(world)

    run(
        world,
        "import socket\ntcp = socket.create_connection(('b', 80))\ntcp.sendall(bytes(9 << 20))",
    )

    _, first, *later = lines(heard)
    assert first == ("send", [3])
    assert later == [("send", [])] * len(later) != []


def test_a_library_in_c_writes_at_the_line_that_has_called_it(world: World) -> None:
    heard = listen(world)

    run(
        world,
        """import sqlite3
database = sqlite3.connect("/var/lib/db")
def migrate():
    database.execute("create table t (x)")
migrate()
""",
    )

    assert {stack for point, stack in heard if point.kind == "sync"} == {
        ((str(Path.cwd() / "main.py"), 5, "<module>"), (str(Path.cwd() / "main.py"), 4, "migrate"))
    }


def test_uvloop_connects_and_sends_at_the_lines_of_a_coroutine(world: World) -> None:
    pytest.importorskip("uvloop", minversion="0.24")
    serve(world)
    heard = listen(world)

    run(
        world,
        """import asyncio, uvloop
async def main():
    reader, writer = await asyncio.open_connection("b", 80)
    writer.write(b"1")
    await reader.read(1)
uvloop.run(main())
""",
    )

    assert lines(heard) == [("connect", [6, 3]), ("send", [6, 4])]


def test_a_thread_has_its_own_frames_while_others_wait(world: World) -> None:
    heard = listen(world)

    run(
        world,
        """import os, threading, time
def first(): time.sleep(1); os.mkdir("/var/lib/first")
def second(): time.sleep(2); os.mkdir("/var/lib/second")
def third(): time.sleep(3); os.mkdir("/var/lib/third")
for function in second, first, third:
    threading.Thread(target=function).start()
""",
    )

    assert lines(heard) == [("write", [2]), ("write", [3]), ("write", [4])]


def test_a_spawned_worker_has_only_the_users_frames(world: World) -> None:
    heard = listen(world)

    run(
        world,
        """import multiprocessing, os
def work():
    os.mkdir("/var/lib/made")
if __name__ == "__main__":
    multiprocessing.get_context("spawn").Process(target=work).start()
""",
    )

    assert lines(heard) == [("write", [3])]


def test_a_process_is_examined_anew_after_it_has_executed_another_program(world: World) -> None:
    heard = listen(world)
    code = "import os\nos.mkdir('/var/lib/b')\nos.execlp('mkdir', 'mkdir', '/var/lib/c')"

    run(world, code, f"sh -c ': > /var/lib/a; exec {sys.executable} main.py'")

    assert lines(heard) == [("write", []), ("write", [2]), ("write", [])]


@pytest.mark.parametrize(
    ("file", "users"),
    [
        ("/home/program/shop/views.py", "{start}/shop/views.py"),
        ("/home/program/./bin/tool", "{start}/bin/tool"),
        ("/home/programs/editable.py", "/home/programs/editable.py"),
        ("/home/program/.venv/lib/python3.12/site-packages/django/db.py", ""),
        ("/home/program/.venv/bin/gunicorn", ""),
        ("/usr/lib/python3/dist-packages/flask/app.py", ""),
        ("/usr/lib64/python3.13/socket.py", ""),
        ("/usr/lib/python311.zip/socket.py", ""),
        ("<frozen runpy>", ""),
        ("<string>", ""),
        (frames.__file__, ""),
    ],
)
def test_only_the_users_files_count(file: str, users: str) -> None:
    Path(".venv/lib/python3.12").mkdir(parents=True)

    assert frames._users_file(file, str(Path.cwd())) == users.format(start=Path.cwd())


@pytest.mark.parametrize(
    ("version", "reason"),
    [
        ("3.6", "not CPython 3.11 to 3.15"),
        ("3.10", "not CPython 3.11 to 3.15"),
        ("3.14t", "free-threaded"),
        ("3.15t", "free-threaded"),
    ],
)
def test_another_python_has_no_lines_and_one_note(
    world: World, capsys, version: str, reason: str
) -> None:
    heard = listen(world)

    run(world, f"import os\nos.fork() and os.wait()\n{WRITES}", f"{python(version)} main.py")

    assert {stack for _, stack in heard} == {()}
    assert capsys.readouterr().err.count(reason) == 1
    assert not world.hosts["a"].machine.limits_met


@pytest.mark.parametrize(
    "field", ["first_interpreter", "first_thread", "frame_code", "frame_caller"]
)
def test_an_unexpected_layout_gives_no_lines(world: World, capsys, monkeypatch, field: str) -> None:
    layout = cpython.LAYOUTS[sys.version_info[:2]]
    wrong = layout._replace(**{field: getattr(layout, field) + 4})
    monkeypatch.setitem(cpython.LAYOUTS, sys.version_info[:2], wrong)
    heard = listen(world)

    run(world, f"def write():\n    {WRITES}write()\nwrite()")

    assert {stack for _, stack in heard} == {()}
    assert capsys.readouterr().err.count("main on a: reports may lack its lines") == 1


def test_nothing_is_read_while_no_one_listens(world: World, monkeypatch) -> None:
    monkeypatch.delattr(frames.FrameReader, "read")
    serve(world)

    run(world, "import os, socket\nsocket.create_connection(('b', 80)).send(b'1')\nos.sync()")


def test_reading_the_frames_changes_no_call_and_no_time(monkeypatch) -> None:
    def calls() -> tuple[bytes, int]:
        with World(seed=1) as world:
            serve(world)
            listen(world)
            code = f"import socket\nsocket.create_connection(('b', 80)).send(b'1')\n{WRITES}"
            return run(world, code).process.calls, world.simulation.kernel.now_ns

    with_frames = calls()
    monkeypatch.setattr("kactors.programs.native.process.WANTS_FRAMES", 0)

    assert calls() == with_frames


def test_a_copy_of_a_run_reads_the_frames_of_its_own_processes(world: World) -> None:
    heard = listen(world)
    Path("main.py").write_text(
        "import os, time\nos.mkdir('/var/lib/a')\ntime.sleep(9)\nos.mkdir('/var/lib/b')"
    )
    world.add_host("a").run_program(f"env {sys.executable} -B main.py")
    world.run_for(5)

    def rest() -> list[tuple[str, list[int]]]:
        world.run_for(10)
        return lines(heard)

    assert in_copy(rest) == rest() == [("write", [2]), ("write", [4])]


def _lines_after_giving_up_root(_: Path) -> list[tuple[str, list[int]]]:
    with World(seed=1) as world:
        heard = listen(world)
        code = "import os\nos.mkdir('/var/tmp/a')\nos.setuid(65534)\nos.mkdir('/var/tmp/b')"
        run(world, code, f"{SYSTEM_PYTHON} main.py")
        return lines(heard)


@every_account
def test_every_account_may_read_the_frames_of_a_worker_that_gives_up_root(account: Account) -> None:
    """The system's Python is readable for all, and often linked statically at a fixed address."""
    if SYSTEM_PYTHON.resolve().name.removeprefix("python") not in VERSIONS:
        pytest.skip(f"{SYSTEM_PYTHON} is missing or too old")
    own = _lines_after_giving_up_root(Path.cwd())

    assert run_as(account, _lines_after_giving_up_root) == own == [("write", [2]), ("write", [4])]
