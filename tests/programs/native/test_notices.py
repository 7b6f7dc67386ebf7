"""Timers, signals, changed files and locks reach executables in virtual time."""

import shlex

import pytest

from kactors.actors import World
from tests.programs.native.conftest import Compile, Run

SAID = """\
signal 42 at 10
thread 7 at 30
thread 7 at 60
24 s left
locked -1 after 59 and 119
new 100 0 after 30
new 40 1 after 30
newer 80 1 after 30
1: signal 17 after 20
1: signal 14 after 50
rounds 900
"""


@pytest.mark.slow
def test_a_program_is_told_when_something_happens(run: Run, c_program: Compile) -> None:
    """By timer_create, flock, fcntl, inotify and signalfd; and then it runs 300 threads."""
    first, again = [run(str(c_program("notices"))) for _ in range(2)]

    assert first.output == SAID
    assert first.process.unheld == []
    assert again.process.calls == first.process.calls


def test_programs_of_a_host_wait_for_each_other() -> None:
    """One has a lock that the other one wants, and then changes a file that it looks after."""
    holder = (
        "import fcntl, time; file = open('/var/lib/lock', 'w'); fcntl.flock(file, fcntl.LOCK_EX)\n"
        "time.sleep(30); file.close(); time.sleep(30); open('/var/lib/made', 'w').close()"
    )
    waiter = (
        "import ctypes, fcntl, os, time; time.sleep(1); file = open('/var/lib/lock', 'w')\n"
        "fcntl.flock(file, fcntl.LOCK_EX); print(round(time.monotonic()) - 1000)\n"
        "notices = ctypes.CDLL(None); watch = notices.inotify_init()\n"
        "notices.inotify_add_watch(watch, b'/var/lib', 0x100)\n"
        "print(os.read(watch, 100)[16:20], round(time.monotonic()) - 1000)"
    )
    with World(seed=1) as world:
        host = world.add_host("a")
        host.run_program(f"env python3 -c {shlex.quote(holder)}", name="holder")
        waiting = host.run_program(f"env python3 -c {shlex.quote(waiter)}", name="waiter")
        world.run_for(200.0)

    assert waiting.output == "30\nb'made' 60\n"
