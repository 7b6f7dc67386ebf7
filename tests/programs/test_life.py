"""A program lives and dies with its host, and nothing that it does ends the run."""

import asyncio
import os
import signal
import sys
import time
from typing import Any

import pytest

from kactors.actors import World
from kactors.faults import At, FaultPlan, KillActor
from kactors.faults.injector import Injector
from kactors.faults.worlds import SimTarget
from kactors.programs import Program
from kactors.programs.imports import modules
from kactors.runtime.sim import NeverAwaitsError
from tests.work import tick_of_the_watchdog


def ended(program: Program) -> tuple[int, type[BaseException] | None]:
    """Return how the only life of a program has ended."""
    (found,) = program.exits
    return found.status, None if found.error is None else type(found.error)


def test_a_program_ends_with_what_its_main_coroutine_does(world: World) -> None:
    """0 if it returns."""

    async def main() -> None:
        await asyncio.sleep(1.5)

    program = world.hosts["a"].run_program(main)
    world.run_for(1.0)
    assert program.running
    world.run_for(1.0)
    assert ended(program) == (0, None)
    assert program.exits[0].at == pytest.approx(1.5, abs=0.001)


def test_a_program_that_fails_says_so_on_standard_error(
    world: World, capsys: pytest.CaptureFixture[str]
) -> None:
    """The run goes on."""

    async def main() -> None:
        raise ValueError("planted")

    program = world.hosts["a"].run_program(main)
    world.run_for(1.0)
    assert ended(program) == (1, ValueError)
    assert "ValueError: planted" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("leave", "status"),
    [
        (lambda: sys.exit(3), 3),
        (sys.exit, 0),
        (lambda: sys.exit("no"), 1),
        (lambda: os._exit(4), 4),
        (lambda: os.abort(), 134),  # noqa: PLW0108 - replaced later
        (lambda: os.kill(os.getpid(), signal.SIGKILL), 137),
        (lambda: os.kill(os.getpid(), signal.SIGTERM), 143),
        (lambda: signal.raise_signal(signal.SIGINT), 130),
    ],
)
def test_the_ways_out_end_the_program_and_not_the_run(
    world: World, leave: Any, status: int
) -> None:
    async def main() -> None:
        await asyncio.create_task(leaves())
        await asyncio.sleep(100.0)

    async def leaves() -> None:
        leave()

    program = world.hosts["a"].run_program(main)
    world.run_for(10.0)
    assert ended(program) == (status, None)


def test_a_crash_ends_a_program_at_once_and_a_restart_begins_it_anew(
    world: World, capsys: pytest.CaptureFixture[str]
) -> None:
    """Nothing that its coroutines still do has an effect on the network."""
    served, log = [], []

    async def serve() -> None:
        async def take(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            served.append(await reader.read())
            writer.close()

        await (await asyncio.start_server(take, port=80)).serve_forever()

    async def main() -> None:
        log.append(int(time.monotonic()))
        _, writer = await asyncio.open_connection("b", 80)
        try:
            writer.write(b"hello")
            await asyncio.sleep(100.0)
        finally:
            log.append("finally")
            writer.write(b"goodbye")
            writer.close()
            await asyncio.sleep(1.0)
            log.append("never")

    world.hosts["b"].run_program(serve)
    world.run_for(1.0)
    program = world.hosts["a"].run_program(main)
    world.run_for(1.0)
    world.crash("a")
    assert not program.running
    world.run_for(5.0)
    assert served == []
    world.hosts["a"].machine.restart()
    world.run_for(1.0)
    assert log == [1, "finally", 7]
    assert program.running
    assert program.exits == []
    assert capsys.readouterr() == ("", "")


def test_a_killed_process_has_its_connections_closed(world: World) -> None:
    """By its host: what it has sent arrives, then the end."""
    served = []

    async def serve() -> None:
        async def take(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            served.append((await reader.read(), time.monotonic()))
            writer.close()

        await (await asyncio.start_server(take, port=80)).serve_forever()

    async def main() -> None:
        _, writer = await asyncio.open_connection("b", 80)
        writer.write(b"hello")
        await asyncio.sleep(100.0)

    world.hosts["b"].run_program(serve)
    world.run_for(1.0)
    program = world.hosts["a"].run_program(main)
    world.run_for(1.0)
    program.signal(signal.SIGKILL)
    world.run_for(1.0)
    assert [(data, round(at, 2)) for data, at in served] == [(b"hello", 2.0)]
    assert ended(program) == (137, None)


def test_a_fault_kills_a_program_by_its_name(world: World) -> None:
    """The supervisor starts it again, as systemd would."""
    begun = []

    async def main() -> None:
        begun.append(time.monotonic())
        await asyncio.sleep(100.0)

    world.hosts["a"].run_program(main, name="operator")
    Injector(SimTarget(world), FaultPlan((KillActor("a/operator", start=At(5.0)),))).start()
    world.run_for(10.0)
    assert begun == pytest.approx([0.0, 5.1], abs=0.1)


def test_a_program_is_restarted_if_that_is_asked_for(world: World) -> None:
    begun = []

    async def main() -> None:
        begun.append(time.monotonic())
        await asyncio.sleep(1.0)

    world.hosts["a"].run_program(main, restart_after=2.0)
    world.run_for(7.5)
    assert [round(at) for at in begun] == [0, 3, 6]


def test_a_paused_host_holds_its_programs(world: World) -> None:
    """Time goes on meanwhile."""
    seen = []

    async def main() -> None:
        while True:
            seen.append(int(time.monotonic()))
            await asyncio.sleep(1.0)

    world.hosts["a"].run_program(main)
    world.run_for(2.5)
    world.hosts["a"].machine.pause()
    world.run_for(3.0)
    world.hosts["a"].machine.resume()
    world.run_for(1.6)
    assert seen == [0, 1, 2, 5, 6]


def test_clock_faults_reach_programs(world: World) -> None:
    """A jump moves the wall clock only; a drift the timers, too."""
    seen: dict[str, Any] = {}

    async def main() -> None:
        wall, monotonic = time.time(), time.monotonic()
        await asyncio.sleep(10.0)
        seen["wall"], seen["monotonic"] = time.time() - wall, time.monotonic() - monotonic

    world.hosts["a"].run_program(main)
    world.run_for(1.0)
    world.hosts["a"].machine.clock.jump(3600 * 10**9)
    world.hosts["a"].machine.set_drift(1_000_000)  # twice as fast
    world.run_for(4.4)
    assert not seen
    world.run_for(0.2)
    assert seen["wall"] == pytest.approx(3610.0)
    assert seen["monotonic"] == pytest.approx(10.0)


def test_signals_reach_their_handlers(world: World) -> None:
    """Those of the loop, and those of the `signal` module."""
    got = []

    async def main() -> None:
        loop = asyncio.get_running_loop()
        loop.add_signal_handler(signal.SIGHUP, got.append, "loop")
        signal.signal(signal.SIGUSR1, lambda number, _: got.append(number))
        stop = asyncio.Event()
        loop.add_signal_handler(signal.SIGTERM, stop.set)
        await stop.wait()

    program = world.hosts["a"].run_program(main)
    for number in (signal.SIGHUP, signal.SIGUSR1, signal.SIGCHLD, signal.SIGTERM):
        world.run_for(1.0)
        program.signal(number)
    world.run_for(1.0)
    assert got == ["loop", signal.SIGUSR1]
    assert ended(program) == (0, None)


def test_an_endless_loop_ends_the_run_and_is_named() -> None:
    """Nothing else could go on beside it; in a task, where asyncio would keep the error."""

    async def main() -> None:
        async def spin() -> None:
            while True:
                tick_of_the_watchdog()

        await asyncio.create_task(spin())

    with World(seed=1, step_seconds_max=90.5) as world:
        world.add_host("a").run_program(main)
        with pytest.raises(NeverAwaitsError, match=r"for 90\.5 s .*test_life"):
            world.run_for(1.0)


def test_a_loop_that_waits_for_a_time_gets_there(world: World) -> None:
    """Looking at the clock takes a little time, and so does a turn of the loop."""

    async def main() -> None:
        begin = time.monotonic()
        while time.monotonic() < begin + 0.01:
            pass
        while time.monotonic() < begin + 0.02:
            await asyncio.sleep(0)

    program = world.hosts["a"].run_program(main)
    world.run_for(1.0)
    assert ended(program) == (0, None)


@pytest.mark.parametrize("power", [True, False])
def test_reading_a_file_that_has_escaped_a_power_failure_is_a_warning(world, tmp_path, power):
    state = tmp_path / "state"

    def main():
        state.write_text(state.read_text() + "+" if state.exists() else "")

    world.hosts["a"].run_program(main)
    world.run_for(1.0)
    world.crash("a", power=power)
    world.hosts["a"].machine.restart()
    world.run_for(1.0)

    assert state.read_text() == "+"
    assert ["missing fsync" in text for text in world.simulation.limits_met] == [True] * power


@pytest.mark.parametrize("factory", ["new_event_loop", "Loop"])
def test_a_process_forgets_a_loop_that_it_has_closed(world, factory):
    seen = []

    def main():
        loop = getattr(modules.uvloop(), factory)()
        loop.close()
        seen.append(loop in loop.process.loops)

    world.hosts["a"].run_program(main)
    world.run_for(1)

    assert seen == [False]


def test_a_redirection_in_a_command_gives_a_warning(tmp_path):
    (script := tmp_path / "empty.py").touch()
    with pytest.warns(UserWarning, match="gets > as an argument"), World() as world:
        world.add_host("a").run_program(f"python {script} > log")


def test_tasks_on_a_standard_loop_end_with_their_process(world, caplog):
    loops = []

    async def serve():
        try:
            await asyncio.sleep(10)
        finally:
            loops.append(type(asyncio.get_running_loop()))

    def main():
        with asyncio.Runner(loop_factory=asyncio.SelectorEventLoop) as runner:
            runner.run(serve())

    program = world.hosts["a"].run_program(main)
    world.run_for(1)
    program.signal(signal.SIGKILL)
    world.run_for(1)

    assert (loops, caplog.text) == ([asyncio.SelectorEventLoop], "")


def test_sets_of_tasks_on_a_standard_loop_have_the_same_order_in_each_run():
    orders = []

    async def note_order():
        tasks = [asyncio.create_task(asyncio.sleep(1)) for _ in range(20)]
        orders.append([tasks.index(task) for task in set(tasks)])

    def main():
        with asyncio.Runner(loop_factory=asyncio.SelectorEventLoop) as runner:
            runner.run(note_order())

    for _ in range(3):
        with World() as world:
            world.add_host("a").run_program(main)
            world.run_for(1)

    assert orders == [orders[0]] * 3
