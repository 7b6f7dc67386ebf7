"""A program that dies unnoticed fails the test, with its output."""

import asyncio
import os
import signal
import sys
import time
from concurrent import futures
from contextlib import suppress
from pathlib import Path
from types import ModuleType
from typing import Any

import pytest

from kactors.actors import World
from kactors.faults import UntestedWarning
from kactors.forks.forked_process import in_copy
from kactors.programs import ProgramError
from kactors.programs.current import current
from kactors.programs.processes import blocked
from kactors.system import platforms

SERVER = """
import argparse, asyncio
argparse.ArgumentParser().parse_args()
async def main():
    await (await asyncio.start_server(print, "0.0.0.0", 80)).serve_forever()
asyncio.run(main())
"""


@pytest.fixture(autouse=True)
def _scripts(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "server.py").write_text(SERVER)
    (tmp_path / "broken.py").write_text("print('starting')\nimport not_installed\n")
    monkeypatch.chdir(tmp_path)


def start(*programs: Any, **options: Any) -> World:
    world = World()
    host = world.add_host("a")
    for program in programs:
        host.run_program(program, **options)
    return world


def fail_later() -> None:
    time.sleep(5)
    sys.exit("out of luck")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("lines", "output"),
    [
        (
            ["python -u broken.py"],
            'starting\n.*\n *File "broken.py", line 2.*\n.*\n.*not_installed',
        ),
        (["python -m sevrer"], "No module named sevrer"),
        (["python server.py --prot"], "unrecognized arguments: --prot"),
        (["python server.py"] * 2, "(?i)in use"),
    ],
)
@pytest.mark.parametrize("restart_after", [None, 0.3])
def test_a_failure_at_the_start_fails_the_test(lines, output, restart_after) -> None:
    world = start(*lines, restart_after=restart_after)
    world.run_for(1)

    with pytest.raises(ProgramError, match=output) as raised:
        world.close()
    assert "at its start" in str(raised.value)


@pytest.mark.slow
@pytest.mark.parametrize("retries", [False, True])
def test_a_client_reports_the_failure_and_does_not_wait_forever(retries: bool) -> None:
    async def connect(_system: Any) -> None:
        while True:
            await asyncio.sleep(1)
            with suppress(*[ConnectionError] * retries):
                await asyncio.open_connection("a", 80)

    with start("python broken.py") as world, pytest.raises(ProgramError, match="not_installed"):
        world.call("a", connect)


def test_a_later_failure_is_an_error_even_if_a_fault_may_explain_it() -> None:
    with (
        pytest.raises(ProgramError, match=r"after 5.000 s:\n +out of luck"),
        start(fail_later) as w,
    ):
        w.run_for(10)

    world = start(fail_later)
    world.crash(world.add_host("b").name)
    world.run_for(10)
    with pytest.raises(ProgramError, match=r"out of luck\n +A fault may have caused this"):
        world.close()


def test_an_exit_without_a_failure_is_a_note_of_a_failed_test() -> None:
    world = start(lambda: None)
    world.run_for(1)

    with pytest.raises(KeyError, match="exited with status 0 at its start"), world:
        raise KeyError


def test_a_server_for_its_own_host_is_a_note_of_a_failed_test() -> None:
    Path("local.py").write_text(SERVER.replace("0.0.0.0", "localhost"))
    world = start("python local.py")
    world.run_for(1)

    with pytest.raises(KeyError, match=r"listens at 127\.0\.0\.1:80"), world:
        raise KeyError


def test_a_library_that_writes_real_files_is_a_gap(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "lmdb", ModuleType("lmdb"))

    with pytest.warns(UntestedWarning, match="lmdb is written in C"):
        start(fail_later).close()


def test_failures_that_the_test_expects_are_no_errors() -> None:
    with start(fail_later, restart_after=2) as world:
        host = world.hosts["a"]
        host.run_program("python broken.py", may_fail=True)
        checked, stopped = host.run_program(fail_later), host.run_program("python server.py")
        world.run_for(6)
        stopped.signal()
        world.run_for(0.1)
        assert checked.exits[0].status == 1
        assert checked.output == "out of luck\n"


def test_a_signal_that_a_program_survives_excuses_no_later_failure() -> None:
    world = start(fail_later)
    world.run_for(1)
    world.hosts["a"].programs[0].signal(signal.SIGWINCH)
    world.run_for(9)

    with pytest.raises(ProgramError, match="out of luck"):
        world.close()


def test_a_failure_at_the_start_ends_a_wait_that_begins_much_later() -> None:
    async def wait(_system: Any) -> None:
        await asyncio.sleep(100)

    with start("python broken.py") as world:
        world.run_for(61)
        with pytest.raises(ProgramError, match="not_installed"):
            world.call("a", wait)


def test_a_variable_that_is_no_string_is_refused(world: World) -> None:
    with pytest.raises(ProgramError, match="PORT of fail_later is 80"):
        world.hosts["a"].run_program(fail_later, environment={"PORT": 80})


@pytest.mark.parametrize(("module", "status"), [("pdb", 0), ("service", 1)])
def test_only_a_debugger_may_wait_in_real_time(world: World, module: str, status: int) -> None:
    def main() -> None:
        blocked._WATCH.blocked = current.turn
        blocked._interrupt(0, eval("sys._getframe()", {"__name__": module, "sys": sys}))

    program = world.hosts["a"].run_program(main)
    world.run_for(1)

    assert [end.status for end in program.exits] == [status]


@pytest.mark.parametrize("program", ["python 'open.py", {"python": "a.py"}, lambda: (yield)])
def test_a_malformed_program_is_refused(world: World, program: Any) -> None:
    with pytest.raises(ProgramError, match=r"No closing quotation|is no program"):
        world.hosts["a"].run_program(program)


def test_a_copy_of_a_process_with_threads_gives_no_warning(recwarn):
    with futures.ThreadPoolExecutor() as pool:
        pool.submit(int)
        assert in_copy(int) == 0
    assert not recwarn.list


@pytest.mark.skipif(not platforms.IS_LINUX, reason="only Linux lists the threads")
def test_the_thread_that_watches_programs_is_gone_before_a_fork():
    for _ in range(50):
        blocked.watch()
        blocked._WATCH.end()
        assert not os.access(f"/proc/self/task/{blocked._WATCH.native_id}", os.F_OK)
