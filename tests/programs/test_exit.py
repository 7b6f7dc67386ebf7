"""A process ends as CPython does, and its end leaves the test's own interpreter alone."""

import _thread
import asyncio
import atexit
import logging
import os
import pickle
import signal
import socket
import sys
import threading
import time
import weakref
from contextlib import suppress

import pytest

from kactors.programs.processes.blocked import _WATCH


def test_a_process_lives_until_its_last_thread_has_ended(world):
    ticks = []

    def tick():
        ticks.append(round(time.monotonic()))
        if len(ticks) < 4:
            threading.Timer(1, tick).start()

    program = world.hosts["a"].run_program(tick)
    world.run_for(10)

    assert ticks == [0, 1, 2, 3]
    assert [(end.status, round(end.at)) for end in program.exits] == [(0, 3)]


def test_a_failure_is_printed_before_the_wait_for_threads(world):
    def main():
        threading.Timer(5, int).start()
        raise LookupError("planted")

    program = world.hosts["a"].run_program(main, may_fail=True)
    world.run_for(1)

    assert program.running
    assert program.output.endswith("LookupError: planted\n")


def test_a_hook_that_exits_sets_the_status_and_skips_no_exit_function(world):
    def main():
        sys.excepthook = lambda *_: sys.exit(8)
        atexit.register(print, "last")
        raise LookupError

    program = world.hosts["a"].run_program(main)
    world.run_for(1)

    assert ([end.status for end in program.exits], program.output) == ([8], "last\n")


def test_a_handler_that_exits_ends_the_wait_for_threads(world):
    def main():
        signal.signal(signal.SIGTERM, lambda *_: sys.exit(3))
        atexit.register(print, "last")
        threading.Timer(50, int).start()

    program = world.hosts["a"].run_program(main)
    world.run_for(1)
    program.signal()
    world.run_for(1)

    assert [end.status for end in program.exits] == [0]
    assert program.output.endswith("SystemExit: 3\nlast\n")


@pytest.mark.parametrize("command", ["python ends.py", "python -m ends"])
def test_the_main_module_outlives_its_code(world, tmp_path, monkeypatch, command):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "ends.py").write_text(
        "import atexit, pickle\n"
        "class State:\n"
        "    def __del__(self): print('deleted')\n"
        "state = State()\n"
        "atexit.register(lambda: print(pickle.dumps(state).hex()))\n"
    )
    program = world.hosts["a"].run_program(command)
    world.run_for(1)

    saved, last = program.output.split()
    assert (bytes.fromhex(saved)[-1:], last) == (pickle.STOP, "deleted")


def test_finalizers_find_the_other_variables_of_the_main_module(world, tmp_path):
    (tmp_path / "ends.py").write_text(
        "log = open('/dev/null')\n"
        "class State:\n"
        "    def __del__(self): print(NAME, log.closed)\n"
        "state, states, NAME = State(), [State()], 'deleted'\n"
    )
    program = world.hosts["a"].run_program(f"python {tmp_path}/ends.py")
    world.run_for(1)

    assert program.output == "deleted False\n" * 2


@pytest.mark.parametrize("is_killed", [False, True])
def test_only_the_finalizers_and_log_handlers_of_the_process_end_with_it(world, is_killed):
    calls, kept = [], []

    class Handler(logging.Handler):
        def close(self):
            calls.append("closed")

    def main():
        sys.excepthook = threading.excepthook = print
        kept.extend([Handler(), weakref.finalize(Handler, calls.append, "own")])
        if is_killed:
            os.abort()

    kept.extend([Handler(), weakref.finalize(Handler, calls.append, "of the test")])
    hooks = sys.excepthook, threading.excepthook
    world.hosts["a"].run_program(main, may_fail=True)
    world.run_for(1)

    assert calls == ([] if is_killed else ["own", "closed"])
    assert (kept[1].atexit, kept[3].atexit) == (True, False)
    assert hooks == (sys.excepthook, threading.excepthook)


def test_a_program_cannot_close_the_output_of_the_test(world):
    world.hosts["a"].run_program(lambda: sys.stdout.close())  # noqa: PLW0108 - the program's own
    world.run_for(1)

    assert not sys.stdout.closed


def test_a_killed_process_prints_nothing_more(world, capsys):
    def main():
        try:
            time.sleep(9)
        finally:
            sys.stdout.write("unwound")

    program = world.hosts["a"].run_program(main)
    world.run_for(1)
    program.signal()
    world.run_for(1)

    assert ([end.status for end in program.exits], capsys.readouterr().out) == ([143], "")


def test_a_thread_that_catches_everything_ends_with_its_process(world):
    def retry():
        while True:
            with suppress(BaseException):
                time.sleep(1)

    def main():
        threading.Thread(target=retry, daemon=True).start()
        time.sleep(2)

    program = world.hosts["a"].run_program(main)
    world.hosts["b"].run_program(retry)
    world.run_for(3)
    world.crash("b")

    assert [end.status for end in program.exits] == [0]


@pytest.mark.parametrize("caught", [Exception, BaseException])
def test_a_task_that_retries_is_killed_on_its_own_host(world, caught):
    names = set()

    async def retry():
        while True:
            with suppress(caught):
                try:
                    await asyncio.sleep(9)
                finally:
                    names.add(socket.gethostname())
                    await asyncio.sleep(1)

    world.hosts["a"].run_program(retry)
    world.run_for(1)
    world.crash("a")

    assert names == {"a"}


@pytest.mark.slow
@pytest.mark.parametrize(
    "code",
    [
        "sys.stdout.buffer.write(b'last')",
        "sys.stdout = io.TextIOWrapper(sys.stdout.buffer); print('last')",
        "sys.stdout = io.TextIOWrapper(sys.stdout.detach()); print('last')",
        "os.fdopen(sys.stdout.fileno(), 'w').close(); print('last', flush=True)",
        "def lines():\n try: yield\n finally: print(*words)\nwords = ['last']; next(g := lines())",
        "class A:\n def __del__(self): self is a or print('last')\na, b = A(), A()",
        (
            "class Tee(list):\n write, out = list.append, sys.stdout\n"
            " def flush(self): self.out.writelines(self)\nsys.stdout = Tee(); print('last')"
        ),
        "with sys.stdout as file: file.write('last')",
        "os.chdir(os.path.dirname(__file__)); print('last')",
        "class State:\n def __del__(self): print('last')\n(lambda state: sys.exit())(State())",
        (
            "(timer := threading.Timer(0.001, print, ['last'])).start()\n"
            "while timer.is_alive(): time.sleep(0)"
        ),
    ],
)
def test_a_script_comes_to_its_last_output(world, tmp_path, monkeypatch, code):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "ends.py").write_text(f"import io, os, sys, threading, time\n{code}")
    program = world.hosts["a"].run_program("python ends.py")
    world.run_for(1)

    assert program.output.strip() == "last"
    assert os.fstat(1)


def test_finalizers_and_plain_tasks_are_killed_on_their_own_host(world):
    seen = []

    class Client:
        def __del__(self):
            seen.append(socket.gethostname())
            seen.append(threading.Event().wait(0.01))

    async def serve():
        client = Client()
        client.cycle = client
        try:
            await asyncio.sleep(9)
        finally:
            seen.append(os.environ.get("HOSTNAME"))

    async def main():
        await asyncio.Task(serve())

    world.hosts["a"].run_program(main)
    world.run_for(1)
    world.crash("a")

    assert seen == ["a", "a"]


def test_a_finalizer_of_a_killed_program_starts_no_real_thread(world):
    deleted, started = [], threading.Event()

    class Client:
        def __del__(self):
            deleted.append(True)
            _thread.start_new_thread(started.set, ())

    def main():
        _client = Client()
        time.sleep(9)

    world.hosts["a"].run_program(main)
    world.run_for(1)
    world.crash("a")

    assert deleted
    assert not started.wait(0.05)


def test_the_detector_of_blocked_programs_can_start_during_a_kill(world):
    world.hosts["a"].run_program(lambda: time.sleep(9))
    world.run_for(1)
    _WATCH.end()  # as before a fork
    signal.signal(signal.SIGURG, signal.SIG_DFL)
    world.crash("a")

    assert callable(signal.getsignal(signal.SIGURG))
    _WATCH.end()  # which would wait forever for a thread that has not started


def test_a_failure_without_stderr_runs_the_exit_functions(world):
    seen = []

    def main():
        atexit.register(seen.append, "exit")
        sys.stderr = None
        sys.exit("failed")

    program = world.hosts["a"].run_program(main)
    world.run_for(1)

    assert (seen, program.exits[0].status) == (["exit"], 1)
