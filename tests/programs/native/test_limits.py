"""A program cannot take the machine, and a run says which limits of the simulation it has met."""

import errno
import os
import signal
import subprocess
import sys
import tracemalloc
from contextlib import aclosing

import psutil
import pytest

from kactors.actors import World
from kactors.forks.forked_process import in_copy
from kactors.programs.native import NativeUnavailable, limits
from kactors.runtime import sleep
from kactors.transport.streams import connect

MIB = 1 << 20
KILLED = 128 + signal.SIGKILL
PLENTY = 1 << 40


@pytest.fixture
def share(monkeypatch):
    """Return a function that gives programs a small share of the machine."""

    def set_share(memory=PLENTY, files=PLENTY, reserve=0):
        monkeypatch.setattr(
            limits, "machine_share", lambda: limits.MachineShare(memory, files, reserve)
        )

    return set_share


def limits_of(program):
    """Return the limits that a program has met, of which its world then does not warn."""
    met = list(program.host.machine.limits_met)
    program.host.machine.limits_met.clear()
    return met


@pytest.mark.slow
@pytest.mark.parametrize("way", ["leak", "at_once", "populate", "shared"])
def test_a_program_is_killed_at_its_share_of_the_machine(run, c_program, share, way):
    share(memory=24 * MIB)

    modest, greedy = (run(f"{c_program('greedy')} {way} {size}") for size in (12, 400))

    assert (modest.exits[0].status, limits_of(modest)) == (0, [])
    assert greedy.exits[0].status == KILLED
    assert limits_of(greedy)[0].startswith("The program greedy was OOM-killed at 24 MiB")


def test_a_variable_sets_the_share_of_the_machine(monkeypatch):
    def memory_with(text):
        monkeypatch.setenv("KACTORS_MEMORY_SHARE", text)
        return limits.machine_share.__wrapped__().memory

    assert memory_with("0.5") // 2 == memory_with("")
    for text in ("0", "2", "half", "nan"):
        with pytest.raises(NativeUnavailable, match="give a fraction"):
            memory_with(text)


def test_a_leak_ends_at_the_same_time_in_each_run(run, c_program, share):
    share(memory=24 * MIB)

    first, second = (run(f"{c_program('greedy')} leak 400") for _ in range(2))

    assert (first.exits, limits_of(first)) == (second.exits, limits_of(second))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("arguments", "status"),
    [
        ("write 400 /dev/shm/file", errno.ENOSPC),
        ("write 400 /tmp/file", errno.ENOSPC),
        ("fallocate 400 /tmp/file", errno.ENOSPC),
        ("mapped 400 /tmp/file", KILLED),
    ],
)
def test_files_end_at_their_share_of_the_machine(run, c_program, share, arguments, status):
    share(files=16 * MIB)

    program = run(f"{c_program('greedy')} {arguments}")

    assert program.exits[0].status == status
    assert "at the 16 MiB of this machine's memory" in limits_of(program)[0]


def test_deleted_files_leave_room_for_others(run, c_program, share):
    share(files=32 * MIB)
    once = f"{c_program('greedy')} write 8 /tmp/file && rm /tmp/file"

    program = run(f"sh -ec '{'; '.join([once] * 6)}'")

    assert (program.exits[0].status, limits_of(program)) == (0, [])


def test_a_program_that_grows_while_the_machine_is_short_is_killed(run, c_program, share):
    share(reserve=PLENTY)

    program = run(f"{c_program('greedy')} leak 400")

    assert program.exits[0].status == KILLED
    assert "while this machine was short of memory" in limits_of(program)[0]


@pytest.mark.slow
def test_only_the_end_of_much_output_is_kept(c_program, monkeypatch):
    with open(os.devnull, "w") as nowhere, World(seed=1) as world:  # noqa: PTH123 - a device
        monkeypatch.setattr(sys, "stderr", nowhere)
        program = world.add_host("a").run_program(f"{c_program('greedy')} write 100")
        tracemalloc.start()
        world.run_for(1.0)
        peak = tracemalloc.get_traced_memory()[1]
        tracemalloc.stop()
        log = program.process._folder.log_of("greedy").stat()

        assert (log.st_size, len(program.output)) == (100 * MIB, 10 * MIB)
        assert max(peak, log.st_blocks * 512) < 50 * MIB


def test_what_is_not_virtual_is_a_warning(run, c_program):
    program = run(str(c_program("unheld")))

    assert program.process.unheld == ["a system call: kcmp"]
    assert "not simulated (a system call: kcmp)" in limits_of(program)[0]


@pytest.mark.slow
@pytest.mark.parametrize("reuses", [False, True])
def test_a_port_that_would_be_in_time_wait_is_a_warning(reuses):
    server = (
        f"import _socket as s; l = s.socket(); l.setsockopt(s.SOL_SOCKET, s.SO_REUSEADDR, {reuses})"
        '; l.bind(("", 7)); l.listen(); l._accept()'
    )

    async def wait_for_end(_system):
        async with aclosing(await connect("a", 7)) as stream:
            await stream.receive_some()

    with World(seed=1) as world:
        world.add_host("b")
        line = f"env {sys.executable} -S -c '{server}'"
        program = world.add_host("a").run_program(line, restart_after=1.0)
        world.run_for(1.0)
        world.call("b", wait_for_end)
        world.run_for(2.0)

        assert ["TIME_WAIT" in warning for warning in limits_of(program)] == [True] * (not reuses)


def test_a_request_that_waits_for_a_stopped_program_can_be_read_right_after_accept():
    server = (
        'import _socket as s, os; l = s.socket(); l.bind(("", 7)); l.listen(); c = l._accept()[0]'
        "; os.set_blocking(c, False); print(os.read(c, 9))"
    )

    async def send(_system):
        stream = await connect("a", 7)
        await stream.send_all(b"request")
        await sleep(1.0)

    with World(seed=1) as world:
        world.add_host("b")
        program = world.add_host("a").run_program(f"env {sys.executable} -S -c '{server}'")
        world.run_for(1.0)
        program.signal(signal.SIGSTOP)
        world.call("b", send)
        assert program.output == ""
        program.signal(signal.SIGCONT)
        world.run_for(1.0)

        assert program.output == "b'request'\n"


@pytest.mark.slow
def test_the_cpu_time_of_programs_in_a_forked_copy_is_counted():
    """The copy ends without closing its world, and the busy process is not the first one."""
    busy = "i=0; while [ $i -lt 200000 ]; do i=$((i + 1)); done; sleep 100"

    def measure():
        world.add_host("a").run_program(f"sh -c '({busy}) & exec sleep 100'")
        world.run_for(5.0)
        return max(sum(child.cpu_times()[:2]) for child in psutil.Process().children(True))

    with World(seed=1) as world:
        before = sum(os.times()[2:4])
        used = in_copy(measure)

    assert sum(os.times()[2:4]) - before >= used > 0.05


_INTERRUPTED = """
import os, signal
from kactors.actors import World
signals = []
signal.signal({number}, lambda *_: signals.append(1))
with World(seed=1) as world:
    program = world.add_host("a").run_program("sh -c 'while :; do sleep 1; done'")
    world.run_for(2.0)
    os.killpg(0, {number})
    world.run_for(2.0)
    print(signals, program.running)
"""


@pytest.mark.slow
@pytest.mark.parametrize(
    "number", [signal.SIGINT, pytest.param(signal.SIGTERM, marks=pytest.mark.nightly)]
)
def test_a_signal_to_the_process_group_reaches_only_the_simulator(number):
    command = [sys.executable, "-c", _INTERRUPTED.format(number=int(number))]

    done = subprocess.run(command, capture_output=True, check=False, start_new_session=True)

    assert (done.stdout, done.stderr) == (b"[1] True\n", b"")


def test_control_characters_of_a_program_do_not_reach_the_terminal(run, capsys):
    program = run(r"printf '\033[2J'")

    assert (program.output, capsys.readouterr().err) == ("\x1b[2J", r"\x1b[2J")
