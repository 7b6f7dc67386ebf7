"""Each host has its own files, which a power failure and the faults of its disk affect."""

import asyncio
import errno
import fcntl
import io
import os
import select
import shelve
import shutil
import socket
import sqlite3
import ssl
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import chdir, closing, suppress
from pathlib import Path
from typing import Any

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from kactors.actors import World
from kactors.faults import (
    At,
    DiskFull,
    DiskReadError,
    DiskSyncError,
    DiskWriteError,
    For,
    LoseDisk,
    StalledDisk,
    UntestedWarning,
)
from kactors.programs import ProgramError
from kactors.programs.current import current
from tests.programs.executables import need_executables
from tests.programs.running import run, status_of

STATE = Path("/var/lib/kactors-test/state")


@pytest.fixture(autouse=True)
def project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return the working directory, which has a file and a folder."""
    (tmp_path / "templates").mkdir()
    (tmp_path / "templates" / "page").write_text("page")
    (tmp_path / "config").write_text("real")
    monkeypatch.chdir(tmp_path)
    return tmp_path


def on(world: World, host: str, main: Callable[[], Any]) -> Any:
    """Return what a function returns as a program on a host."""
    results: list[Any] = []
    program = world.hosts[host].run_program(lambda: results.append(main()))
    world.run_until(lambda: bool(program.exits), timeout=100)
    world.hosts[host].undeploy(program.name)
    world.run_for(0.001)
    if error := program.exits[0].error:
        raise error
    return results[0]


def tree(top: str = ".") -> dict[str, str]:
    return {
        str(path.relative_to(top)): path.read_text() if path.is_file() else "/"
        for path in Path(top).rglob("*")
    }


@pytest.mark.parametrize(
    "name", ["data/x", "/var/lib/kactors-test/x", "/tmp/kactors-test/x", "~/x"]
)
def test_a_file_exists_only_on_the_host_that_wrote_it(world: World, name: str) -> None:
    def write() -> Path:
        path = Path(name).expanduser()
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text("a")
        return path

    path = on(world, "a", write)

    assert on(world, "a", path.read_text) == "a"
    assert not on(world, "b", path.exists)
    assert not path.exists()
    assert world.hosts["a"].files.read(path) == b"a"


_NAMES = st.sampled_from(["config", "templates", "templates/page", "d", "d/e", "d/e/f", "g"])
_STEPS: dict[str, Callable[[str, str], object]] = {
    "write": lambda path, other: Path(path).write_text(other),
    "append": lambda path, other: _append(path, other),
    "truncate": lambda path, _: os.truncate(path, 2),
    "mkdir": lambda path, _: os.makedirs(path),
    "unlink": lambda path, _: os.unlink(path),
    "rmdir": lambda path, _: os.rmdir(path),
    "rmtree": lambda path, _: shutil.rmtree(path),
    "copy": shutil.copy2,
    "copytree": lambda path, _: shutil.copytree(path, "copy"),
    "replace": lambda path, other: path == "templates" or os.replace(path, other),
}


def _append(path: str, text: str) -> None:
    with Path(path).open("a") as file:
        file.write(text)


@pytest.mark.slow
@settings(deadline=None, max_examples=40, suppress_health_check=list(HealthCheck))
@given(st.lists(st.tuples(st.sampled_from(list(_STEPS)), _NAMES, _NAMES), max_size=15))
def test_files_behave_as_real_ones_and_leave_the_project_alone(steps: list[Any]) -> None:
    def work() -> tuple[list[bool], dict[str, str]]:
        worked = []
        for step, *paths in steps:
            worked.append(False)
            with suppress(OSError):
                _STEPS[step](*paths)
                worked[-1] = True
        os.sync() if simulated else None
        return worked, tree()

    before, simulated = tree(), False
    with tempfile.TemporaryDirectory() as copy, chdir(shutil.copytree(".", f"{copy}/c")):
        expected = work()
    simulated = True
    with World() as world:
        world.add_host("a")
        assert on(world, "a", work) == expected
        world.crash("a")
        world.hosts["a"].machine.restart()
        assert on(world, "a", tree) == expected[1]
    assert tree() == before


def after_crashes(main: Callable[[], Any], *, power: bool = True, wait: float = 1) -> set[bytes]:
    """Return what becomes of a file that held "old", with many seeds."""
    found = set()
    for seed in range(30):
        with World(seed) as world:
            host = world.add_host("a")
            host.files.write(STATE, "old")
            host.run_program(main)
            world.run_for(wait)
            world.crash("a", power=power)
            found.add(host.files.read(STATE))
    return found


def replace(*, sync_file: bool = False, sync_folder: bool = False) -> None:
    with tempfile.NamedTemporaryFile("w", dir=STATE.parent, delete=False) as file:
        file.write("new")
        file.flush()
        if sync_file:
            os.fsync(file.fileno())
    Path(file.name).replace(STATE)
    if sync_folder:
        os.fsync(os.open(STATE.parent, os.O_RDONLY))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("main", "outcomes"),
    [
        (lambda: STATE.write_text("new"), {b"old", b"", b"new"}),
        (replace, {b"old", b"", b"new"}),
        (lambda: replace(sync_file=True), {b"old", b"new"}),
        (lambda: replace(sync_file=True, sync_folder=True), {b"new"}),
        (lambda: os.write(os.open(STATE, os.O_WRONLY | os.O_SYNC), b"new"), {b"new"}),
        (lambda: shutil.copyfile("config", STATE), {b"old", b"", b"real"}),
    ],
)
def test_a_power_failure_may_lose_what_is_not_synced(main: Any, outcomes: set[bytes]) -> None:
    assert after_crashes(main) == outcomes


@pytest.mark.slow
def test_old_changes_are_durable_without_a_sync() -> None:
    assert after_crashes(replace, wait=31) == {b"new"}


@pytest.mark.slow
def test_a_killed_process_loses_only_its_buffers_and_does_not_clean_up() -> None:
    def main() -> None:
        try:
            with STATE.open("a") as file:
                print(" flushed", file=file, flush=True)
                print("buffered", file=file)
                time.sleep(10)
        finally:
            STATE.unlink()

    assert after_crashes(main, power=False) == {b"old flushed\n"}


def test_the_cleanup_of_killed_tasks_does_not_reach_real_files(world: World) -> None:
    async def main() -> None:
        try:
            await asyncio.sleep(10)
        finally:
            Path("config").unlink()

    world.hosts["a"].run_program(main)
    world.run_for(1)
    world.crash("a")

    assert Path("config").read_text() == "real"


def test_a_folder_of_the_machine_is_renamed_only_for_the_host(world: World) -> None:
    on(world, "a", lambda: os.rename("templates", "pages"))
    assert on(world, "a", tree) == {"config": "real", "pages": "/", "pages/page": "page"}
    assert tree() == {"config": "real", "templates": "/", "templates/page": "page"}


@pytest.mark.parametrize(
    ("function", "paths", "code"),
    [
        (os.link, ("missing", "config"), errno.ENOENT),
        (os.rename, ("missing", "templates"), errno.ENOENT),
        (os.rename, ("missing", "config/inner"), errno.ENOTDIR),
        (os.rename, ("config", "templates"), errno.EISDIR),
        (os.rename, ("templates/page", "templates"), errno.ENOTEMPTY),
        (os.rename, ("templates", "templates/inner"), errno.EINVAL),
    ],
)
def test_new_names_fail_as_on_linux(world: World, function: Any, paths: Any, code: int) -> None:
    with pytest.raises(OSError, match=os.strerror(code)):
        on(world, "a", lambda: function(*paths))


def test_entries_follow_the_links_of_the_host_to_files_of_the_machine(world: World) -> None:
    def main() -> Any:
        os.symlink("config", "link")
        entry = next(entry for entry in os.scandir() if entry.name == "link")
        return entry.is_file(), entry.is_file(follow_symlinks=False), entry.stat().st_size

    assert on(world, "a", main) == (True, False, 4)


def test_links_directories_locks_and_dates_are_those_of_the_host(world: World) -> None:
    real = Path("config").absolute()
    world.hosts["a"].files.shared.clear()

    def main() -> None:
        os.symlink(real, "link")
        Path("link").write_text("own")
        os.link("config", "second")
        assert Path("second").read_text() == real.read_text() == "own"
        assert abs(real.stat().st_mtime - time.time()) < 1
        with tempfile.TemporaryDirectory() as folder, tempfile.NamedTemporaryFile(dir=folder):
            os.chdir(folder)
            assert (str(Path.cwd()), len(os.listdir())) == (folder, 1)
        assert not Path(folder).exists()
        with pytest.raises(FileNotFoundError, match="'/var/lib/missing/x'"):
            Path("/var/lib/missing/x").touch()

    def lock() -> None:
        fcntl.flock(os.open("lock", os.O_CREAT | os.O_RDWR), fcntl.LOCK_EX | fcntl.LOCK_NB)

    for program in (main, lock, lock):
        on(world, "a", program)
    assert tree() == {"config": "real", "templates": "/", "templates/page": "page"}
    assert world.hosts["a"].files.list() == ["config", "link", "lock", "second", "templates"]


@pytest.mark.parametrize(
    ("kind", "code"),
    [
        (DiskFull, errno.ENOSPC),
        (DiskWriteError, errno.EIO),
        (DiskSyncError, errno.EIO),
        (DiskReadError, errno.EIO),
    ],
)
def test_faults_of_the_disk_reach_the_files(world: World, kind: Any, code: int) -> None:
    def main() -> str:
        with STATE.open("a") as file:
            file.write("+")
            file.flush()
            os.fsync(file)
        return STATE.read_text()

    world.hosts["a"].files.write(STATE, "old")
    world.inject(kind("a", start=At(0), end=For(1)))

    with pytest.raises(OSError, match=os.strerror(code)):
        on(world, "a", main)
    world.run_for(1)
    assert on(world, "a", main).endswith("+")


def test_a_sync_waits_for_a_stalled_disk_and_a_lost_disk_is_empty(world: World) -> None:
    world.hosts["a"].files.write(STATE, "old")
    world.inject(StalledDisk("a", start=At(0), end=For(5)))
    on(world, "a", lambda: replace(sync_file=True))
    assert world.time > 5

    world.inject(LoseDisk("a", start=At(0), end=For(1)))
    world.run_for(2)
    assert not on(world, "a", STATE.exists)


@pytest.mark.parametrize("journal", ["delete", "wal"])
@pytest.mark.reports("file-written-in-c")
def test_sqlite_keeps_its_commits_on_the_host_and_that_is_reported(journal: str) -> None:
    counts = []

    def main() -> None:
        with closing(sqlite3.connect("app.db")) as database:
            database.execute(f"pragma journal_mode = {journal}")
            database.execute("create table if not exists t (x)")
            counts.append(database.execute("select count(*) from t").fetchone()[0])
            with database:
                database.execute("insert into t values (1)")
            try:
                database.execute("insert into t values (2)")
                time.sleep(10)
            finally:
                database.commit()

    with pytest.warns(UntestedWarning, match="spared app.db") as caught, World() as world:  # noqa: PT031
        for name in ("a", "b"):
            world.add_host(name).run_program(main)
        for power in (False, True):
            world.run_for(1)
            world.crash("a", power=power)
            world.hosts["a"].machine.restart()
        world.run_for(1)

    assert status_of(caught) == 3
    assert counts == [0, 0, 1, 2]
    assert not Path("app.db").exists()


def test_a_shelf_is_on_the_host(world: World) -> None:
    def count() -> int:
        with shelve.open("shelf") as shelf:
            shelf["count"] = shelf.get("count", 0) + 1
            return int(shelf["count"])

    assert [on(world, name, count) for name in "aab"] == [1, 2, 1]
    assert not list(Path().glob("shelf*"))


def test_shared_folders_are_real(world: World, project: Path) -> None:
    def publish(folder: Path) -> None:
        Path("draft").write_text("done")
        Path("draft").replace(folder / "result")

    with tempfile.TemporaryDirectory() as plain, tempfile.TemporaryDirectory("named") as other:
        world.hosts["a"].files.shared.append(other)
        for folder in (project, Path(plain), Path(other)):
            on(world, "a", lambda folder=folder: publish(folder))
            assert (folder / "result").read_text() == "done"


def test_temporary_names_repeat_and_the_files_outlive_the_world_only_in_memory() -> None:
    names = set()
    for _ in range(2):
        with World() as world:
            files = world.add_host("a").files
            names.add(name := on(world, "a", tempfile.mkdtemp))
            real = Path(files.real(name))
        assert not real.exists()
        assert files.list(name) == []
    assert len(names) == 1


@pytest.mark.slow
@pytest.mark.filterwarnings("ignore:unclosed database:ResourceWarning")
def test_forgotten_connections_to_sqlite_do_not_use_up_the_descriptors() -> None:
    def main() -> None:
        while True:
            with sqlite3.connect("app.db") as database:
                database.execute("select 1")
            time.sleep(0.001)

    before = len(os.listdir("/dev/fd"))
    with World() as world:
        world.add_host("a").run_program(main)
        world.run_for(0.5)

        assert 0 < len(os.listdir("/dev/fd")) - before < 100


def test_a_server_that_catches_its_kill_ends_at_its_next_poll() -> None:
    polled = []

    def main() -> None:
        with socket.create_server(("", 80)) as listener:
            poll = select.poll()
            poll.register(listener)
            with suppress(BaseException):  # as the server of xmlrpc does around a call
                time.sleep(10)
            polled.append(poll.poll(500))

    with World() as world:
        world.add_host("a").run_program(main)
        world.run_for(1)
        world.crash("a")

    assert polled == []


def test_a_task_that_is_killed_in_a_blocking_call_logs_no_error(caplog) -> None:
    async def block() -> None:
        time.sleep(10)

    async def main() -> None:
        tasks.append(asyncio.create_task(block()))
        await asyncio.sleep(20)

    tasks: list[Any] = []
    with World() as world:
        world.add_host("a").run_program(main)
        world.run_for(1)
        world.crash("a")
    tasks.pop().__del__()

    assert "never retrieved" not in caplog.text


def test_temporary_names_do_not_depend_on_an_earlier_run() -> None:
    names = set()
    for _ in range(2):
        with World() as world:
            world.add_host("a")
            names.add(on(world, "a", tempfile.mktemp))
    assert len(names) == 1


@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_a_fork_of_the_simulator_has_its_own_copy(world: World) -> None:
    def main() -> None:
        with Path("log").open("wb", buffering=0) as log:
            for _ in range(3):
                log.write(b"x")
                time.sleep(1)

    files = world.hosts["a"].files
    world.hosts["a"].run_program(main)
    world.run_for(0.5)
    if not (child := os.fork()):
        try:
            world.run_for(5)
            os._exit(len(files.read("log")))
        finally:
            os._exit(99)

    assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 3
    assert files.read("log") == b"x"


def cut_power(world: World) -> None:
    world.crash("a")
    world.hosts["a"].machine.restart()


def test_a_lock_on_a_shared_file_ends_with_its_process(world: World, project: Path) -> None:
    def lock() -> bool:
        fcntl.flock(os.open(project / "config", os.O_RDWR), fcntl.LOCK_EX | fcntl.LOCK_NB)
        return True

    assert on(world, "a", lock)
    assert on(world, "b", lock)


def test_a_lock_on_a_duplicate_ends_with_its_process(world: World) -> None:
    def lock() -> bool:
        with Path("lock").open("w") as file:
            fcntl.flock(os.dup(file.fileno()), fcntl.LOCK_EX | fcntl.LOCK_NB)
        return True

    assert on(world, "a", lock)
    assert on(world, "a", lock)


def test_reading_a_shared_file_is_no_change(world: World, project: Path) -> None:
    def read() -> str:
        (project / "config").read_text()
        os.close(os.open(project / "config", os.O_RDONLY))
        assert current.thread is not None
        return current.thread.process.files.changed_shared

    assert not on(world, "a", read)


def test_a_renamed_shared_file_that_escapes_a_power_failure_is_reported(
    world: World, project: Path
) -> None:
    state = on(world, "a", lambda: (project / "config").replace(project / "state"))
    cut_power(world)
    on(world, "a", lambda: _append(state, "more"))
    on(world, "a", state.read_text)

    assert "before a power failure" in "".join(world.simulation.limits_met)


def test_a_process_with_a_detached_file_ends(world: World) -> None:
    def detach() -> object:
        file = Path("config").open("w")  # noqa: SIM115 - it cannot be closed
        file.detach().close()
        return file

    assert on(world, "a", detach)


def test_a_folder_is_not_taken_for_the_file_whose_inode_it_has(world: World) -> None:
    files = world.hosts["a"].files
    files.write("journal", "")
    _, *rest = on(world, "a", Path("journal").stat)

    assert files.content_of(os.stat_result((Path().stat().st_mode, *rest))) is None


def test_read_errors_reach_an_open_descriptor(world: World) -> None:
    disk: Any = world.hosts["a"].machine.disk

    def read() -> None:
        number = os.open("config", os.O_RDWR)
        disk.faults.read_error_per_million = 1_000_000
        os.pread(number, 1, 0)

    with pytest.raises(OSError, match="Input/output"):
        on(world, "a", read)


def test_a_host_deletes_cached_bytecode_only_for_itself(world: World) -> None:
    bytecode = Path("package/__pycache__/module.pyc")
    bytecode.parent.mkdir(parents=True)
    bytecode.touch()
    on(world, "a", lambda: shutil.rmtree("package"))

    assert bytecode.exists()
    assert not on(world, "a", bytecode.exists)


def test_deleted_bytecode_is_not_listed(world: World) -> None:
    (folder := Path("__pycache__")).mkdir()
    (bytecode := folder / "module.pyc").touch()
    on(world, "a", bytecode.unlink)

    assert on(world, "a", lambda: [*folder.iterdir(), *folder.glob("*")]) == []


class _Blob(io.FileIO):
    pass


@pytest.mark.parametrize("kind", [io.FileIO, _Blob])
def test_a_raw_file_is_on_the_disk_of_its_host(world: World, kind: type[io.FileIO]) -> None:
    def write() -> None:
        with kind("blob", "w") as file:
            file.write(b"synced")
            os.sync()
            file.write(b" and lost")

    def read() -> bytes:
        with kind(file="blob") as file:
            return file.read()

    on(world, "a", write)
    world.crash("a")
    world.hosts["a"].machine.restart()

    assert on(world, "a", read) == b"synced"
    assert not Path("blob").exists()


def test_a_subclass_of_raw_files_keeps_its_methods_but_a_crash_does_not_call_them() -> None:
    class Loud(io.FileIO):
        def write(self, data: Any) -> int:
            return super().write(data.upper())

        def close(self) -> None:
            Path("closed").touch()

    def main() -> None:
        file = Loud("blob", "w")
        file.write(b"a")
        os.sync()
        io.FileIO.write(file, b"lost")
        time.sleep(9)

    with World() as world:
        world.add_host("a").run_program(main)
        world.run_for(1)
        world.crash("a")

    assert world.hosts["a"].files.read("blob") == b"A"
    assert not Path("closed").exists()


def test_a_temporary_file_is_not_announced_as_its_folder(world: World) -> None:
    paths: list[str] = []
    disk: Any = world.hosts["a"].machine.disk
    disk.observers.append(lambda _, path: paths.append(path))

    on(world, "a", lambda: tempfile.TemporaryFile(dir=".").close())

    assert Path(paths[0]).parent == Path.cwd()


@pytest.mark.filterwarnings("ignore::ResourceWarning")
def test_a_method_keeps_its_unbuffered_file_open(world: World) -> None:
    def main() -> bytes:
        Path("blob").open("wb", 0).write(b"abc")  # noqa: SIM115 - no other reference
        Path("blob").open("r+b", 0).truncate(2)  # noqa: SIM115 - no other reference
        return Path("blob").open("rb", 0).read()

    assert on(world, "a", main) == b"ab"


@pytest.mark.slow
def test_after_a_simulation_a_debugger_can_print_and_the_last_file_is_flushed() -> None:
    source = """
import os, sys
from kactors.actors import World
with World() as world:
    world.add_host("a").run_program(lambda: None)
    world.run_for(1)
sys.settrace(lambda *_: sys.stdout.flush())
print("traced", flush=True)
sys.settrace(None)
file = open("results", "w")
file.write("kept")
os.register_at_fork(before=file.flush)  # keeps the file beyond the end of all modules
"""
    environment = {**os.environ, "PYTHONUNBUFFERED": ""}
    subprocess.run([sys.executable, "-c", source], check=True, env=environment)

    assert Path("results").read_text() == "kept"


@pytest.mark.parametrize("path", ["config/.", "new/.", "config/./page"])
def test_a_file_has_no_dot_entry(world, path):
    def main():
        Path("new").touch()
        assert not os.access(path, os.F_OK)
        for call in (os.stat, os.mkdir):
            with pytest.raises(NotADirectoryError):
                call(path)

    on(world, "a", main)
    main()


def test_the_rename_of_a_folder_does_not_sync_its_files():
    def publish():
        Path("/var/lib/draft").mkdir()
        Path("/var/lib/draft/data").write_text("x")
        os.rename("/var/lib/draft", "/var/lib/final")

    def after_a_power_failure(seed):
        with World(seed=seed) as world:
            world.add_host("a")
            on(world, "a", publish)
            world.crash("a")
            world.hosts["a"].machine.restart()
            return on(world, "a", Path("/var/lib/final/data").read_text)

    assert {*map(after_a_power_failure, range(10))} != {"x"}


def test_all_functions_find_a_given_file_which_cannot_be_removed(project: Path) -> None:
    file, seen = Path("/etc/shop-certs/tls.crt"), []

    def main() -> None:
        [entry] = os.scandir(file.parent)
        seen.extend((entry.path, entry.is_file(), list(file.parent.iterdir()), file.stat().st_size))
        with suppress(ssl.SSLError):  # it was found, and is no certificate
            ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER).load_cert_chain(file)
        for remove in (file.unlink, lambda: file.rename("other")):
            with pytest.raises(OSError, match="busy"):
                remove()

    with World(1) as world:
        world.add_host("a").run_program(main, files={str(file): "config"})
        world.run_for(1)
    assert seen == [str(file), True, [file], 4]
    assert (project / "config").read_text() == "real"


def test_a_given_file_is_the_real_one_and_may_appear_later(project: Path) -> None:
    file, real = Path("state"), project / "later"

    def main() -> None:
        while not file.exists():
            time.sleep(1)
        file.write_text(f"{file.read_text()}, program")

    with World(1) as world:
        world.add_host("a").run_program(main, files={"state": str(real)})
        world.run_for(1)
        real.write_text("test")
        world.run_for(2)
    assert real.read_text() == "test, program"


def test_a_file_that_a_program_cannot_get_is_named() -> None:
    with World(1) as world:
        program = world.add_host("a").run_program(lambda: None, files={"config/a": "config"})
        world.run_for(1)
        assert "cannot get config/a" in str(program.exits[0].error)


def test_each_program_of_a_host_has_its_own_given_files() -> None:
    file, seen = Path("/etc/shop/token"), {}

    def main() -> None:
        time.sleep(1)
        seen[sys.argv[0]] = [path.read_text() for path in file.parent.iterdir()]

    with World(1) as world:
        host = world.add_host("a")
        host.run_program(main, name="first", files={str(file): "config"})
        host.run_program(main, name="second", files={str(file): "templates/page"})
        host.run_program(main, name="without")
        world.run_for(2)
    assert seen == {"first": ["real"], "second": ["page"], "without": []}


def test_executables_of_a_host_cannot_have_different_files_at_one_path() -> None:
    need_executables()

    def run_both() -> None:
        with World(1) as world:
            host = world.add_host("a")
            with pytest.raises(ProgramError, match=r"cannot get the file /a: .*absent"):
                host.run_program("true", files={"/a": "absent"})
            for file in ("config", "templates/page"):
                host.run_program("true", files={"/etc/shop": file})

    with pytest.warns(UntestedWarning, match="are given different files at /etc/shop"):
        run_both()


def test_a_synced_named_pipe_is_still_one_after_a_power_failure() -> None:
    seen: list[bool] = []

    def main() -> None:
        if not seen:
            os.mkfifo("control")
            os.link("control", "other")
            os.sync()
        seen.append(Path("control").is_fifo() and Path("other").is_fifo())

    with World(1) as world:
        host = world.add_host("a")
        host.run_program(main)
        world.run_for(1)
        world.crash("a")
        host.machine.restart()
        world.run_for(1)
    assert seen == [True, True]


def test_a_path_is_copied_on_the_host(world):
    async def main():
        Path("/data/one").copy("/data/other", preserve_metadata=True)

    world.hosts["a"].files.write("/data/one", b"content")
    run(world, main)
    assert world.hosts["a"].files.read("/data/other") == b"content"


@pytest.mark.skipif(not hasattr(os, "splice"), reason="needs Linux")
@pytest.mark.parametrize(
    "copy",
    [
        lambda source, target: os.splice(source, target, 0),
        lambda source, target: os.splice(src=source, dst=target, count=0),
    ],
)
def test_the_kernel_does_not_copy_past_the_simulated_disk(world, copy):
    async def main():
        with Path("/data/one").open("rb") as source, Path("/data/other").open("wb") as target:
            copy(source.fileno(), target.fileno())  # Linux accepts any files for 0 bytes.

    world.hosts["a"].files.write("/data/one", b"content")
    with pytest.raises(OSError, match="Invalid argument"):
        run(world, main)
