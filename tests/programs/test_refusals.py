"""Everything that would leave the simulated world is refused, with advice."""

import asyncio
import importlib
import os
import signal
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from concurrent import futures
from pathlib import Path
from typing import Any

import pytest

from kactors.actors import World
from kactors.actors.live_world import LiveWorld
from kactors.programs import ProgramError
from kactors.programs.errors import NotSimulated
from kactors.programs.imports import modules
from kactors.runtime import live
from kactors.transport.memory import MemoryHub
from tests.programs.running import catches_a_refusal, run


def receive_ancillary_data() -> None:
    """Use `recvmsg`."""
    with socket.socket(type=socket.SOCK_DGRAM) as ours:
        ours.recvmsg(1)


def address_from_a_pair() -> None:
    """Let an end of a pair send to a socket in the file system."""
    one, other = socket.socketpair(type=socket.SOCK_DGRAM)
    with one, other:
        one.sendmsg([b"x"], [], 0, "/dev/null/socket")


def address_from_a_stream() -> None:
    """Give an address to a socket of another kind than ``SOCK_DGRAM``."""
    with socket.socket(socket.AF_UNIX) as ours:
        ours.sendto(b"x", "/dev/null/socket")


@pytest.mark.parametrize(
    ("action", "advice"),
    [
        (receive_ancillary_data, "use `recv` or `recvfrom`"),
        (address_from_a_stream, "use `send`"),
        (address_from_a_pair, "use `send`"),
        (lambda: subprocess.run(["true"], check=False), "as a command"),
        (lambda: os.system("true"), "as a command"),
        (lambda: os.fork(), "as a command"),  # noqa: PLW0108 - replaced later
        (lambda: os.kill(2**30, signal.SIGTERM), "only signal itself"),  # no process has this ID
        (lambda: signal.setitimer(signal.ITIMER_PROF, 1), "ITIMER_REAL"),
    ],
)
@catches_a_refusal
def test_a_program_cannot_leave(world: World, action: Callable[[], Any], advice: str) -> None:
    """The message says what to do instead."""

    async def main() -> str:
        with pytest.raises(OSError) as caught:  # noqa: PT011 - urllib wraps what it meets
            action()
        return str(caught.value)

    assert advice in run(world, main)


@pytest.mark.parametrize(
    ("call", "advice"),
    [
        (lambda loop: loop.add_reader(0, print), "use streams"),
        (lambda loop: loop.subprocess_exec(asyncio.SubprocessProtocol, "true"), "run_program"),
        (lambda loop: loop.connect_read_pipe(asyncio.Protocol, None), "use streams"),
    ],
)
@catches_a_refusal
def test_a_loop_says_what_it_has_not(world: World, call: Callable[[Any], Any], advice: str) -> None:
    """It is a `NotImplementedError`, as libraries expect."""

    async def main() -> str:
        with pytest.raises(NotImplementedError) as caught:
            await call(asyncio.get_running_loop())
        return str(caught.value)

    assert advice in run(world, main)


@catches_a_refusal
def test_clients_in_c_are_refused_and_another_one_is_named(
    world: World, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """Functions and classes, imported before or later; the test run can use them."""
    (tmp_path / "psycopg2.py").write_text("def connect(name):\n    return name\n")
    (tmp_path / "confluent_kafka.py").write_text(
        "class Producer:\n    def __init__(self, name):\n        self.name = name\n"
    )
    monkeypatch.syspath_prepend(tmp_path)

    async def main() -> list[str]:
        refusals = []
        for module, name in (("psycopg2", "connect"), ("confluent_kafka", "Producer")):
            with pytest.raises(NotImplementedError) as caught:
                getattr(importlib.import_module(module), name)("database")
            refusals.append(str(caught.value).rpartition(" calls ")[2].partition(", or run")[0])
        return refusals

    why = "which is written in C and would reach real addresses: use"
    assert run(world, main) == [
        f"psycopg2.connect, {why} asyncpg or pg8000",
        f"confluent_kafka.Producer, {why} aiokafka",
    ]
    assert importlib.import_module("psycopg2").connect("real") == "real"
    assert importlib.import_module("confluent_kafka").Producer("real").name == "real"
    for name in ("psycopg2", "confluent_kafka"):
        monkeypatch.delitem(sys.modules, name)


def test_outside_of_programs_all_is_as_before(world: World) -> None:
    """The same functions serve the test run itself."""

    async def main() -> None:
        await asyncio.sleep(1.0)

    run(world, main)
    with socket.socket() as ours:
        ours.bind(("127.0.0.1", 0))
    thread = threading.Thread(target=lambda: None)
    thread.start()
    thread.join()
    assert subprocess.run([sys.executable, "-c", ""], check=False).returncode == 0


@pytest.mark.parametrize(
    ("line", "advice"),
    [
        ("", "names no program"),
        ("nowhere.py", "there is no file"),
        ("nowhere -l", "nor an executable"),
        ("A=1", "names no program"),
    ],
)
def test_what_is_no_program_is_refused(world: World, line: str, advice: str) -> None:
    with pytest.raises(ProgramError, match=advice):
        world.hosts["a"].run_program(line)


def test_a_live_host_runs_no_programs() -> None:
    async def main() -> None:
        async with LiveWorld() as alive:
            host = alive.add_host("a", lambda _: MemoryHub().transport("a"))
            with pytest.raises(ProgramError, match="process of its own"):
                host.run_program("kopf run")

    live.run(main)


def test_programs_that_ask_for_uvloop_get_the_simulated_loop(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    """If it is installed; the test run finds it again."""
    monkeypatch.setitem(sys.modules, "uvloop", signal)
    monkeypatch.setattr(modules, "_is_installed", lambda _: True)

    async def main() -> str:
        import uvloop

        uvloop.install()
        return type(uvloop.new_event_loop()).__name__

    assert run(world, main) == "ProgramLoop"
    assert sys.modules["uvloop"] is signal
    monkeypatch.delitem(sys.modules, "uvloop")
    monkeypatch.setattr(modules, "_is_installed", lambda _: False)
    with pytest.raises(ImportError):
        run(world, main, host="b")
    assert "uvloop" not in sys.modules


@pytest.mark.slow
def test_a_program_that_really_waits_is_interrupted_and_told_what_to_do(world: World) -> None:
    """Here for a pipe that never has anything; the rest of the world goes on."""

    def block() -> None:
        reader, writer = os.pipe()
        try:
            os.read(reader, 1)
        finally:
            os.close(reader)
            os.close(writer)

    program = world.hosts["a"].run_program(block)
    world.run_for(1.0)

    assert f"has waited for five real seconds in {__file__}:" in str(program.exits[0].error)
    assert "wait with asyncio" in str(program.exits[0].error)


@pytest.mark.parametrize(
    ("module", "name", "advice"),
    [
        (os, "timerfd_create", "call_later"),
        (os, "chroot", "leave this call out"),
        (os, "setns", "leave this call out"),
        (os, "unshare", "leave this call out"),
        (time, "clock_settime", "ClockJump"),
        (time, "clock_settime_ns", "ClockJump"),
    ],
)
def test_a_call_that_would_reach_the_real_kernel_is_refused(world, module, name, advice):
    async def main():
        getattr(module, name)()  # Without arguments, the original would only raise a TypeError.

    if not hasattr(module, name):
        pytest.skip("this Python lacks it")
    with pytest.raises(NotSimulated, match=f"{name}.*{advice}"):
        run(world, main)


def test_other_interpreters_are_refused(world):
    async def main(_):
        with pytest.raises(NotSimulated, match="another interpreter"):
            importlib.import_module("concurrent.interpreters").create().close()
        with pytest.raises(NotSimulated, match="another interpreter"):
            await asyncio.get_running_loop().run_in_executor(pool, int)

    with futures.InterpreterPoolExecutor() as pool:
        world.call("a", main)
