"""`Reboot` stops the programs of a host as an init system does."""

import signal
import sys
import time  # noqa: TID251 - a program gets virtual time

import pytest

from kactors.actors import World
from kactors.faults import At, Crash, For, KillActor, Pause, Reboot

REBOOT = Reboot("a", start=At(1), end=For(5))


def story(seconds_to_stop, *faults, heal_at=99):
    """Return what happens to a host with two programs, one of which takes a while to stop."""
    events = []

    def stop(*_):
        time.sleep(seconds_to_stop)
        sys.exit(1)

    def slow():
        signal.signal(signal.SIGTERM, stop)
        time.sleep(1000)

    def quick():
        events.append(f"start {world.time:.0f}")
        time.sleep(1000)

    with World(1) as world:
        host = world.add_host("a")
        host.machine.on_change.append(lambda event: events.append(f"{event} {world.time:.0f}"))
        programs = [host.run_program(slow), host.run_program(quick, restart_after=0.1)]
        injectors = [world.inject(fault) for fault in faults]
        world.run_for(heal_at)
        for injector in injectors:
            injector.heal()
        world.run_for(99)
    assert [program.exits for program in programs] == [[], []]
    return ", ".join(events[1:])


@pytest.mark.parametrize(
    ("seconds_to_stop", "expected"),
    [
        (2, "crash 3, restart 6, start 6"),
        (8, "crash 9, restart 9, start 9"),
        (500, "crash 31, restart 31, start 31"),
    ],
)
def test_the_host_waits_up_to_30_seconds_for_its_programs(seconds_to_stop, expected):
    assert story(seconds_to_stop, REBOOT) == expected


@pytest.mark.parametrize(
    ("other", "expected"),
    [
        (Reboot("a", start=At(2), end=For(20)), "crash 9, restart 22, start 22"),
        (Crash("a", start=At(2)), "crash 2, restart 99, start 99"),
        (Crash("a", start=At(7)), "crash 7, restart 99, start 99"),
        (KillActor("a/slow", start=At(4)), "crash 4, restart 6, start 6"),
        (
            Pause("a", start=At(0.9), end=For(3)),
            "pause 1, resume 4, crash 12, restart 12, start 12",
        ),
        (Pause("a", start=At(0.9), end=For(50)), "pause 1, crash 31, restart 31, start 31"),
    ],
)
def test_other_faults_can_strike_during_the_shutdown(other, expected):
    assert story(8, REBOOT, other) == expected


def test_healing_lets_the_shutdown_finish():
    reboot = Reboot("a", start=At(1), forever=True)

    assert story(8, reboot, heal_at=2) == "crash 9, restart 9, start 9"
