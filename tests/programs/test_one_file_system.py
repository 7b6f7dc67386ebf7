"""The test, Python programs and executables see the same files on a host."""

import os
import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from kactors.actors import World, WorldHost
from kactors.errors import UntestedWarning
from kactors.programs.placement import real_processes
from tests.programs.running import needs_executables

pytestmark = [pytest.mark.slow, needs_executables]

Run = Callable[..., Any]

INSERT = """
with sqlite3.connect("/var/lib/queue.db") as queue:
    queue.execute("create table if not exists jobs (n)")
    queue.execute("insert into jobs values (1)")
    print(*queue.execute("select count(*) from jobs").fetchone())
"""
BIND = f"""{sys.executable} -Sc 'from _socket import *; socket(AF_UNIX).bind("/run/socket")'"""
TALK = "socket.socket(type=socket.SOCK_DGRAM).sendto(b'', ('a', 9))\n"


@pytest.fixture
def world(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[World]:
    (tmp_path / "project").mkdir()
    monkeypatch.chdir(tmp_path / "project")
    with World(seed=1) as made:
        yield made


@pytest.fixture
def host(world: World) -> WorldHost:
    return world.add_host("a")


@pytest.fixture
def python(world: World, host: WorldHost) -> Run:
    """Return a function that runs a source as a Python command for a second."""

    def run(source: str, name: str = "service", **options: Any) -> Any:
        Path(f"{name}.py").write_text(f"import os, socket, sqlite3, time\n{source}")
        program = host.run_program(f"python {name}.py", **options)
        world.run_for(1)
        return program

    return run


@pytest.fixture
def shell(world: World, host: WorldHost) -> Run:
    """Return a function that runs a script as an executable, and returns its output."""

    def run(script: str) -> str:
        program = host.run_program(["sh", "-c", script])
        world.run_for(1)
        return str(program.output)

    return run


def test_programs_share_a_database_whichever_way_they_run(world: World, python: Run) -> None:
    first = python(INSERT, "first")
    second = python(f"os.system('true')\n{INSERT}", "second")
    third = python(INSERT, "third")

    assert (first.output, second.output, third.output) == ("1\n", "2\n", "3\n")
    assert real_processes(world) == {("a", "second"), ("a", "third")}


@pytest.mark.parametrize(
    ("script", "look", "found"),
    [
        ("echo x > /run/new", "open('/run/new').read().strip()", "x"),
        ("echo x > new", "'new' in os.listdir()", "True"),
        (BIND, "os.path.exists('/run/socket')", "True"),
        ("rm old", "os.path.exists('old')", "False"),
        ("rm /run/given", "os.path.exists('/run/given')", "False"),
    ],
)
def test_a_command_sees_what_an_executable_has_changed(
    host: WorldHost, python: Run, shell: Run, script: str, look: str, found: str
) -> None:
    Path("old").touch()
    host.files.write("/run/given", "")
    shell(script)

    assert python(f"print({look})").output == f"{found}\n"


def test_a_command_that_only_reads_unchanged_files_stays_in_the_interpreter(
    world: World, host: WorldHost, python: Run, shell: Run
) -> None:
    host.files.write("/etc/app.conf", "same")
    shell("echo x > /var/log/other")
    source = "import json\nopen('/etc/hosts').close()\nos.makedirs('/tmp', exist_ok=True)\n"

    assert python(f"{source}print(open('/etc/app.conf').read())").output == "same\n"
    assert not real_processes(world)


def test_executables_get_what_an_ended_program_has_left(python: Run, shell: Run) -> None:
    Path("old").touch()
    python(
        "os.makedirs('/var/lib/x/y')\nopen('/var/lib/x/y/f', 'w').write('data')\n"
        "os.rename('/var/lib/x', '/var/lib/z')\nos.symlink('/var/lib/z/y/f', 'link')\n"
        "os.remove('old')"
    )

    assert shell("cat link; ls -d old /var/lib/x 2>/dev/null; true") == "data"


def test_executables_get_what_has_replaced_another_kind_of_file(python: Run, shell: Run) -> None:
    Path("file").touch()
    Path("folder").mkdir()
    Path("target").write_text("1")
    Path("link").symlink_to("target")
    python(
        "os.remove('file'); os.mkdir('file'); os.rmdir('folder'); os.remove('link')\n"
        "for name in 'file/new', 'folder', 'link':\n"
        "    with open(name, 'w') as file: file.write('2')\n"
        "os.chmod('link', 0o750)"
    )

    assert shell("cat target file/new folder link; stat -c ' %a' link") == "1222 750\n"


def test_a_deletion_is_undone_when_the_first_executable_starts(
    host: WorldHost, python: Run, shell: Run
) -> None:
    host.files.write("/run/job", "")
    worker = python("os.remove('/run/job')\ntime.sleep(1.5)\nos.system('true')")
    shell("true")
    shell("true")

    assert [end.status for end in worker.exits] == [0]


def test_a_file_that_comes_back_after_the_first_executable_is_not_missed(
    python: Run, shell: Run
) -> None:
    touch = "open('/run/lock.pid', 'w').close()\n"
    python(f"{touch}os.remove('/run/lock.pid')\ntime.sleep(1.5)\n{touch}time.sleep(9)")
    for _ in range(4):
        found = shell("ls /run")

    assert "lock.pid" in found


def test_a_running_writer_begins_again_when_the_first_executable_starts(
    python: Run, shell: Run
) -> None:
    source = "with open('/var/log/app', 'a', buffering=1) as log:\n"
    writer = python(
        f"{source} log.write('1\\n'); time.sleep(1.5); log.write('2\\n'); time.sleep(9)"
    )
    shell("true")
    shell("true")

    assert writer.running
    assert shell("cat /var/log/app") == "1\n2\n"


@pytest.mark.parametrize(
    "source",
    ["open('/run/own', 'w').close()", "time.sleep(1.5)\nos.path.exists('/run/new')"],
)
def test_a_command_that_cannot_begin_again_gets_a_warning(
    world: World, python: Run, shell: Run, source: str
) -> None:
    program = python(f"{TALK}{source}\ntime.sleep(9)")
    shell("touch /run/new")

    assert program.running
    assert real_processes(world) == {("a", "service")}
    with pytest.warns(UntestedWarning, match="executables of a have files of their own.*`env`"):
        world.close()


def test_a_function_gets_a_warning(world: World, host: WorldHost, shell: Run) -> None:
    shell("touch /run/new")
    host.run_program(lambda: Path("/run/new").exists())
    world.run_for(1)

    assert not real_processes(world)
    with pytest.warns(UntestedWarning, match="looks at /run/new.*as a command"):
        world.close()


def test_the_test_reads_and_writes_the_files_of_executables(
    world: World, host: WorldHost, shell: Run
) -> None:
    host.files.write("/var/lib/app/early", "1")
    host.files.write("/var/lib/app/gone", "")
    shell("cd /var/lib/app; echo 2 >> early; rm gone; sync")
    host.files.write("late", "3")
    host.files.make_directory("/var/lib/app/folder")
    assert shell("cat late > /var/lib/app/folder/copy; sync") == ""

    ends: list[Callable[[], object]] = [lambda: None, lambda: world.crash("a"), world.close]
    for end in ends:
        end()
        assert host.files.list("/var/lib/app") == ["early", "folder"]
        assert host.files.read("/var/lib/app/early") == b"12\n"
        assert host.files.read("/var/lib/app/folder/copy") == host.files.read("late") == b"3"
        with pytest.raises(FileNotFoundError, match="gone"):
            host.files.read("/var/lib/app/gone")


@pytest.mark.parametrize("path", ["/var/lib/settings", "settings"])
@pytest.mark.parametrize("has_existed", [True, False])
def test_a_file_that_the_test_replaces_has_a_new_time_and_is_synced(
    world: World, host: WorldHost, shell: Run, path: str, has_existed: bool
) -> None:
    machine: Any = host.machine
    machine.disk.faults.loses_all_unsynced = True
    host.files.write(path if has_existed else "/var/lib/other", "old")
    before = shell(f"echo program > {path}; stat -c %Y {path}; sleep 9")

    host.files.write(path, "test")

    assert int(shell(f"stat -c %Y {path}")) == int(before) + 1
    world.crash("a")
    assert host.files.read(path) == b"test"


def test_a_module_that_is_carried_over_has_the_time_of_its_host(
    host: WorldHost, python: Run
) -> None:
    host.files.write("settings.py", "")
    program = python(
        "os.system('true')\nprint(round(time.time() - os.stat('settings.py').st_mtime))"
    )

    assert program.output == "0\n"


def test_a_prepared_disk_is_part_of_it(host: WorldHost, python: Run) -> None:
    host.files.write("/var/lib/schema", "1")
    host.prepare_disk("sh -c 'echo 2 >> /var/lib/schema; mkdir /srv/db; touch /srv/db/data'")
    host.files.write("/srv/db/settings", "")

    assert host.files.list("/srv/db") == ["data", "settings"]
    assert host.files.read("/var/lib/schema") == b"12\n"
    assert python("print(open('/var/lib/schema').read(), end='')").output == "12\n"


def test_the_files_of_a_switched_command_outlast_the_world(
    world: World, host: WorldHost, python: Run
) -> None:
    python("os.system('echo x > result')")
    world.close()

    assert host.files.read("result") == b"x\n"
    assert host.files.list() == ["result", "service.py"]


@pytest.mark.parametrize("folder", ["records", "project"])
def test_a_switched_command_reads_a_shared_folder_and_is_warned_if_it_writes(
    world: World, host: WorldHost, python: Run, tmp_path: Path, folder: str
) -> None:
    (tmp_path / folder).mkdir(exist_ok=True)
    (record := tmp_path / folder / "record").write_text("1")
    source = "os.system('true')\nwith open(os.environ['RECORD'], 'a') as file: file.write('2')"
    python(source, environment={"RECORD": os.fspath(record)})

    assert (record.read_text(), host.files.read(record)) == ("1", b"12")
    with pytest.warns(UntestedWarning, match="do not see the changes of a in a shared folder"):
        world.close()
