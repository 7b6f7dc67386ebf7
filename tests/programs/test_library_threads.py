"""Code in C tells simulated threads apart, and stuck or misconfigured programs are reported."""

import _thread
import shutil
import socket
import sys
import threading
import time
import warnings
from textwrap import dedent
from unittest import mock

import attrs
import pytest

from kactors.actors import World
from kactors.console.screens import screening
from kactors.runtime.sim.findings import BackgroundError

pytestmark = pytest.mark.slow


@pytest.fixture
def run(tmp_path):
    def output_and_notices(source, **environment):
        (tmp_path / "main.py").write_text(f"import threading, time\n{dedent(source)}")
        findings = []
        with (
            screening(lambda error: findings.append(error) is None),
            warnings.catch_warnings(record=True, action="always") as warned,
            World() as world,
        ):
            host = world.add_host("a")
            program = host.run_program(f"python {tmp_path / 'main.py'}", environment=environment)
            world.run_for(60)
        notices = (*findings, *(warning.message for warning in warned))
        return program.output.strip(), "\n".join(map(str, notices))

    return output_and_notices


@pytest.mark.parametrize("mode", ["rb", "r", "rwb"])
def test_closing_the_file_of_a_socket_waits_for_its_reader(run, mode):
    source = f"""
        import socket
        server = socket.create_server(("127.0.0.1", 0))
        client = socket.create_connection(server.getsockname())
        peer, _ = server.accept()
        file = client.makefile({mode!r})
        threading.Thread(target=file.readline).start()
        threading.Timer(2, peer.sendall, [b"line\\n"]).start()
        time.sleep(1)
        begin = time.monotonic()
        file.close()
        print(round(time.monotonic() - begin))
    """
    assert run(source) == ("1", "")


def test_the_test_cannot_wait_for_the_reader_of_a_file(world):
    files = []

    def main():
        with socket.create_server(("", 7)), socket.create_connection(("a", 7)) as client:
            files.append(client.makefile("rb"))
            files[0].readline()

    world.hosts["a"].run_program(main)
    world.run_for(1)

    with pytest.raises(RuntimeError, match="reentrant"):
        files[0].readline()


@pytest.mark.parametrize("mode", ["wb", "rwb", "w", "rw"])
def test_the_buffer_of_a_killed_programs_socket_is_dropped_in_silence(world, monkeypatch, mode):
    files, errors = [], []

    def main():
        with socket.create_server(("", 7)), socket.create_connection(("a", 7)) as client:
            files.append(client.makefile(mode))
            files[0].write(b"unsent" if "b" in mode else "unsent")
            time.sleep(10)

    world.hosts["a"].run_program(main)
    world.run_for(1)
    world.hosts["a"].machine.crash()
    monkeypatch.setattr(sys, "unraisablehook", errors.append)

    files.clear()

    assert errors == []


def test_a_cached_property_has_no_lock(run):
    source = """
        import functools
        class Slow:
            @functools.cached_property
            def value(self):
                print("computed")
                time.sleep(1)
        slow = Slow()
        threading.Thread(target=lambda: slow.value).start()
        slow.value
    """
    assert run(source)[0].count("computed") == 2


@pytest.mark.parametrize("call", ["db.execute('select 1')", "cursor.execute('')", "db.close()"])
@pytest.mark.parametrize(("checks", "result"), [(True, "ProgrammingError"), (False, "NoneType")])
def test_sqlite_refuses_another_thread(run, call, checks, result):
    source = f"""
        import concurrent.futures, sqlite3
        db = sqlite3.connect(":memory:", check_same_thread={checks})
        cursor = db.cursor()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            print(type(pool.submit(lambda: {call}).exception()).__name__)
        db.close()
    """
    assert run(source) == (result, "")


@pytest.mark.parametrize(
    ("order", "is_stuck"),
    [("b, a", True), ("a, b", False)],
)
def test_threads_that_wait_for_each_others_locks_are_reported(run, order, is_stuck):
    source = f"""
        a, b = threading.Lock(), threading.RLock()
        def take(first, second):
            with first:
                time.sleep(1)
                with second:
                    threading.Event().wait()
        threading.Thread(target=take, args=({order})).start()
        take(a, b)
    """
    warning = run(source)[1]
    assert ("wait for each other's locks" in warning) == is_stuck
    assert warning.count("main.py:7") == 2 * is_stuck


def test_a_crash_does_not_hide_a_deadlock():
    def take(first, second):
        with first:
            time.sleep(1)
            second.acquire()

    def main():
        a, b = threading.Lock(), threading.Lock()
        threading.Thread(target=take, args=(b, a)).start()
        take(a, b)

    world = World()
    world.add_host("a").run_program(main)
    world.run_for(5)
    world.crash("a")

    with pytest.raises(BackgroundError, match=r"wait for each other's locks.*\n.*second.acquire"):
        world.close()


@pytest.mark.parametrize("has_reader", [True, False])
def test_a_lock_that_is_passed_on_is_in_a_deadlock_only_if_no_other_thread_runs(run, has_reader):
    source = f"""
        resource, turn = threading.Lock(), threading.Lock()
        resource.acquire()
        threading.Thread(target=resource.release).start()
        resource.acquire()
        threading.Thread(target=lambda: turn.acquire() and resource.acquire()).start()
        if {has_reader}:
            threading.Timer(100, resource.release).start()
        time.sleep(1)
        turn.acquire()
    """
    assert ("wait for each other's locks" in run(source)[1]) != has_reader


def test_a_wait_with_a_timeout_is_no_deadlock(run):
    source = """
        a, b = threading.Lock(), threading.Lock()
        def take(first, second, timeout):
            with first:
                time.sleep(1)
                second.acquire(timeout=timeout)
        threading.Thread(target=take, args=(b, a, 100)).start()
        take(a, b, -1)
    """
    assert run(source) == ("", "")


def test_a_task_that_is_collected_while_it_waits_is_reported(run):
    source = """
        import asyncio, gc
        async def forgotten():
            await asyncio.Event().wait()
        async def main():
            asyncio.create_task(forgotten())
            await asyncio.sleep(1)
            gc.collect()
        asyncio.run(main())
    """
    assert "the task of forgotten was destroyed" in run(source)[1]


def test_a_shared_module_that_is_installed_below_the_pythonpath_is_a_warning(
    run, tmp_path, monkeypatch
):
    (tmp_path / "attrs.py").write_text("")
    monkeypatch.setattr("attrs.__file__", str(tmp_path / ".venv/attrs/__init__.py"))
    assert "no effect on the module attrs, because" in run("", PYTHONPATH=str(tmp_path))[1]


def test_a_command_imports_from_its_pythonpath_or_says_why_not(run, tmp_path):
    (folder := tmp_path / "old").mkdir()
    (folder / "old_library.py").write_text("print('the old one')")
    variables = {"PYTHONPATH": str(folder), "PYTHONUNBUFFERED": "1"}
    assert run("import old_library", **variables) == ("the old one", "")
    source = "import sys; print(len(sys.path))"
    assert run(source, PYTHONPATH="") == run(source)
    (folder / "attrs.py").write_text("")
    assert "no effect on the module attrs, because" in run("", PYTHONPATH=str(folder))[1]
    assert "PYTHONOPTIMIZE, which only a new interpreter" in run("", PYTHONOPTIMIZE="1")[1]


def test_a_copy_of_a_shared_package_is_a_warning_only_if_it_differs(run, tmp_path):
    copy = shutil.copytree(attrs.__path__[0], tmp_path / "lib/attrs")
    assert run("", PYTHONPATH=str(copy.parent)) == ("", "")
    (copy / "validators.py").write_text("")
    assert "no effect on the module attrs" in run("", PYTHONPATH=str(copy.parent))[1]


def test_the_class_of_locks_stays_usable_for_mocks_and_checkers(run):
    run("")

    assert type(threading.Lock()) is _thread.LockType
    with mock.MagicMock(spec=threading.Lock):
        assert mock.Mock(spec=threading.Lock).acquire()
