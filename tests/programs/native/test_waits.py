"""Executables wait, signal and tell the time as on Linux, and never hang without a word.

The checks in C also pass on a real kernel: ``STEP_MS=200 ./waits NAME``.
"""

import platform
import re
import shlex
import signal
import subprocess
from pathlib import Path
from typing import Any

import pytest

from kactors.actors import World
from kactors.programs import ProgramError
from kactors.programs.native import process
from tests.programs.native.conftest import SOURCES, Compile, Run

CHECKS = [
    (source, name)
    for source in ("pointers", "signals", "waits")
    for name in re.findall(r"^CHECK\((\w+)\)", (SOURCES / f"{source}.c").read_text(), re.MULTILINE)
]
LARGE = re.compile("hundreds|thousands")


@pytest.mark.slow
@pytest.mark.parametrize(("source", "name"), CHECKS, ids=[name for _, name in CHECKS])
def test_as_on_linux(run: Run, c_program: Compile, source: str, name: str) -> None:
    """Each check passes, and repeats."""
    line = f"{c_program(source)} {name}"
    program = run(line)

    assert program.output == ""
    assert [end.status for end in program.exits] == [0], program.process.waits()
    assert program.process.unheld == []
    if not LARGE.search(name):
        assert run(line).process.calls == program.process.calls


def test_a_jump_of_the_clock_ends_waits_for_a_time_of_day(c_program: Compile) -> None:
    with World(seed=1) as world:
        host = world.add_host("a")
        program = host.run_program(f"{c_program('neighbors')} waits_for_a_time_of_day")
        world.run_for(10.0)
        host.machine.clock.jump(3600 * 10**9)
        world.run_for(100.0)

    assert program.output == ""
    assert [end.status for end in program.exits] == [0]


@pytest.mark.slow
@pytest.mark.parametrize("part", ["looks_at_the_clock", "reads_its_own_figures"])
def test_the_clock_has_jitter_and_figures_have_none(
    run: Run, c_program: Compile, part: str
) -> None:
    """FIPS modules need the first; Redis reads the second in a faster way from the second time."""
    program = run(f"{c_program('neighbors')} {part}")

    assert (program.output, program.exits[0].status) == ("", 0)


@pytest.mark.slow
def test_the_status_of_a_process_has_the_counts_that_psutil_needs(run: Run) -> None:
    assert run("grep -c voluntary_ctxt_switches /proc/self/status").output == "2\n"


@pytest.mark.slow
@pytest.mark.skipif(platform.machine() != "x86_64", reason="sanitizers are supported on x86-64")
@pytest.mark.parametrize("sanitizer", ["address", "thread"])
def test_a_program_with_a_sanitizer_runs(run: Run, tmp_path: Path, sanitizer: str) -> None:
    command = ["cc", f"-fsanitize={sanitizer}", "-xc", "-", "-o", str(tmp_path / "checked")]
    if subprocess.run(command, input=b"int main(void) {}", check=False).returncode:
        pytest.skip("the compiler lacks this sanitizer")

    program = run(command[-1], environment={"ASAN_OPTIONS": "detect_leaks=0"})

    assert (program.output, program.exits[0].status) == ("", 0)


@pytest.mark.slow
def test_a_read_of_real_figures_is_reported(run: Run, c_program: Compile) -> None:
    program = run(f"{c_program('neighbors')} reads_its_figures_in_two_ways")

    assert program.process.unheld == ["a second way of reading /proc/self/stat"]


@pytest.mark.slow
@pytest.mark.parametrize("way", ["signal", "semaphore", "queue", "fifo"])
def test_programs_of_a_host_wake_each_other(c_program: Compile, way: str) -> None:
    with World(seed=1) as world:
        host = world.add_host("a")
        programs = [
            host.run_program(f"{c_program('neighbors')} {part}_{way}", name=part)
            for part in ("awaits", "uses")
        ]
        world.run_for(100.0)

    assert [program.output for program in programs] == ["", ""]
    assert [[end.status for end in program.exits] for program in programs] == [[0], [0]]


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGKILL])
def test_a_program_ends_another_one_of_its_host(number: int) -> None:
    with World(seed=1) as world:
        host = world.add_host("a")
        victim = host.run_program("sh -c 'echo $$ >/tmp/pid; exec sleep 1000'", name="victim")
        host.run_program(f"sh -c 'sleep 5; kill -{number} $(cat /tmp/pid); sleep 50'")
        world.run_for(100.0)

    assert [(end.status, round(end.at)) for end in victim.exits] == [(128 + number, 5)]


def test_a_daemon_outlives_its_first_process() -> None:
    """It gets the program's signals, and its status is the program's."""
    with World(seed=1) as world:
        daemon = "setsid -f sh -c 'trap \"exit 3\" TERM; while :; do echo serves; sleep 10; done'"
        program = world.add_host("a").run_program(daemon)
        world.run_for(25.0)
        assert program.running
        program.signal()
        world.run_for(25.0)

    assert program.output == "serves\n" * 3
    assert [end.status for end in program.exits] == [3]


def test_a_first_process_that_fails_ends_the_program(run: Run) -> None:
    program = run("sh -c 'sleep 1000 & exit 4'")

    assert [(end.status, round(end.at)) for end in program.exits] == [(4, 0)]


@pytest.mark.slow
def test_a_long_read_is_not_taken_for_computing(run: Run) -> None:
    """The halt for a look at a loop would cut it short."""
    assert "1+0 records in" in run("dd if=/dev/zero of=/dev/null bs=500M count=1").output


def test_a_program_that_stands_still_says_where(
    run: Run, capsys: pytest.CaptureFixture[str]
) -> None:
    line = "sleep 3; mkfifo /tmp/fifo; exec cat /tmp/fifo"
    program: Any = run(f"sh -c {shlex.quote(line)}", name="reader")

    (wait,) = program.process.waits()
    assert re.fullmatch(r"thread \d+ waits in (openat|system call 257) since 3\.00\d s", wait)
    assert f"reader on a stands still: {wait}\n" in capsys.readouterr().err


def test_a_loop_that_waits_for_ever_is_named_and_time_goes_on(
    run: Run, c_program: Compile, capsys: pytest.CaptureFixture[str]
) -> None:
    program = run(f"{c_program('neighbors')} spins_for_ever", name="spinner", seconds=1000)

    assert program.running
    (said,) = capsys.readouterr().err.splitlines()
    assert re.match(r"spinner on a: thread \d+ has waited in a loop for 10 virtual seconds", said)


def test_a_program_that_computes_for_ever_ends_the_run(
    run: Run, c_program: Compile, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(process, "COMPUTING_SECONDS", 0.2)

    with pytest.raises(
        ProgramError, match=r"counter on a: thread \d+ has computed .* at 10\.000 s"
    ):
        run(f"{c_program('neighbors')} counts_for_ever", name="counter")


@pytest.mark.slow
@pytest.mark.parametrize(
    "part",
    [
        "counts_until_an_alarm",
        "counts_atomically",
        "counts_in_a_global",
        "counts_in_an_array",
        "counts_in_a_short_of_its_thread",
    ],
)
def test_a_loop_that_counts_while_it_waits_is_interrupted_and_named(
    run: Run, c_program: Compile, monkeypatch: pytest.MonkeyPatch, part: str
) -> None:
    monkeypatch.setattr(process, "COMPUTING_SECONDS", 2.4)

    program = run(f"{c_program('neighbors')} {part}")

    assert [end.status for end in program.exits] == [0]
    assert program.process.unheld == ["a thread that computes for long beside others"]
