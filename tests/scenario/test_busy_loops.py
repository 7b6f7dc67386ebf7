"""A program that must pause is reported in a busy loop, but not for much or frequent work."""

import itertools
import shutil
import socket
import time  # noqa: TID251 - programs get virtual time

import pytest

from kactors.programs.native import NativeUnavailable, check_available, process
from kactors.runtime.sim.kernel import Kernel
from kactors.scenario import CustomProgram, FaultPlan, Scenario, Topology
from kactors.scenario.oracles.busy_loops import BUSY_LOOP, Streak
from kactors.scenario.runner.run import run

#: The time of one request.
CALL_MS = 2


def is_loop(key_of, pause_ms=lambda _: 0, calls=25_000):
    streak, now_ms = Streak(), 1000
    for number in range(calls):
        now_ms += CALL_MS + pause_ms(number)
        if streak.add(now_ms * 1_000_000, "get", key_of(number)):
            return True
    return False


@pytest.mark.parametrize("objects", [1, 5, 100, 1000, 10**9])
def test_calls_without_a_pause_are_a_loop_in_spite_of_rare_delays(objects):
    assert is_loop(lambda number: number % objects, lambda number: 50 * (number % 200 == 0))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("objects", "pause_ms"),
    [
        (1, 10),
        pytest.param(1, 18, marks=pytest.mark.nightly),
        pytest.param(5, 20, marks=pytest.mark.nightly),
        (20, 50),
        pytest.param(300, 100, marks=pytest.mark.nightly),
        (1000, 1000),
    ],
)
def test_rounds_of_calls_with_a_pause_between_them_are_no_loop(objects, pause_ms):
    assert not is_loop(lambda n: n % objects, lambda n: pause_ms * (n % objects == 0))


def test_a_burst_that_reads_its_resource_again_for_each_of_many_objects_is_no_loop():
    assert not is_loop(lambda number: number if number % 4 == 0 else "owner", calls=4 * 2000)


def test_the_timers_of_many_objects_are_no_loop_although_they_leave_no_pause():
    assert not is_loop(lambda number: number % 200, lambda _: 3)


def violations(program, *, must_pause=True):
    scenario = Scenario(
        name="loop",
        topology=Topology.of(masters=1, nodes=0, dns_replicas=0),
        programs=(CustomProgram(program, name="operator", must_pause=must_pause),),
        faults=FaultPlan(),
        chaos_s=1,
        converge_s=30,
    )
    return run(scenario)[0].violations


def prints(count):
    for number in itertools.islice(itertools.count(), count):
        print("still waiting", number)  # noqa: T201 - the log of a program
    time.sleep(1000)


@pytest.mark.slow
def test_printing_without_a_pause_is_a_violation_only_for_a_program_that_must_pause(monkeypatch):
    monkeypatch.setattr("kactors.scenario.oracles.busy_loops._LINES_MAX", 100)
    (violation,) = violations(lambda: prints(None))

    assert violation.signature == BUSY_LOOP
    assert violation.text.endswith("100 lines without a pause, the last: still waiting 99")
    assert violations(lambda: prints(200), must_pause=False) == ()


def computes():
    while True:
        pass


@pytest.mark.slow
def test_an_endless_computation_is_reported_with_its_place(monkeypatch):
    monkeypatch.setitem(Kernel.__init__.__kwdefaults__, "step_seconds_max", 0.4)
    (violation,) = violations(computes)

    assert (violation.signature, " in computes" in violation.text) == (BUSY_LOOP, True)


def takes_steps():
    while True:
        time.sleep(0)


@pytest.mark.slow
def test_endless_steps_at_one_instant_are_a_busy_loop(monkeypatch):
    monkeypatch.setitem(Kernel.__init__.__kwdefaults__, "steps_at_one_instant_max", 500)
    (violation,) = violations(takes_steps)

    assert (violation.signature, "without letting any time" in violation.text) == (BUSY_LOOP, True)


@pytest.mark.slow
@pytest.mark.skipif(not shutil.which("awk"), reason="needs awk")
def test_an_executable_that_computes_between_its_system_calls_is_reported(monkeypatch):
    try:
        check_available()
    except NativeUnavailable as problem:
        pytest.skip(str(problem))
    monkeypatch.setattr(process, "COMPUTING_SECONDS", 2.0)
    (violation,) = violations("awk 'BEGIN { for (;;) { for (i = 0; i < 1e6; i++); srand() } }'")

    assert (violation.signature, "has computed" in violation.text) == (BUSY_LOOP, True)


@pytest.mark.slow
def test_connections_that_succeed_are_a_loop_too():
    def calls_itself():
        with socket.create_server(("127.0.0.1", 7000)) as server:
            while True:
                with socket.create_connection(("127.0.0.1", 7000)):
                    server.accept()[0].close()

    (violation,) = violations(calls_itself)

    assert "without a pause: a connection to 127.0.0.1:7000" in violation.text
