"""Single runs of a sweep in this process: their events, their faults and their end."""

import asyncio
import socket
import sys
import time  # noqa: TID251 - a simulated program's
import warnings
from contextlib import suppress
from functools import partial
from unittest.mock import Mock

import pytest

from kactors.actors import World
from kactors.errors import KactorsError, UntestedWarning
from kactors.testing.sweeps.aims import Aim
from kactors.testing.sweeps.calls import Call, Unfinished, run_to_end
from kactors.testing.sweeps.delays import TICKS, Delays
from kactors.testing.sweeps.run import Run
from kactors.testing.sweeps.sweep import _listed_hosts, _targets
from kactors.testing.sweeps.swept_test import Test as SweptTest
from kactors.testing.sweeps.timeline import Timeline
from tests.testing.sweeps import ledger

pytestmark = pytest.mark.slow


def outcome_of(*aims, bug="", workload=ledger.workload, check=ledger.check, number=1):
    test = SweptTest(partial(ledger.setup, bug), workload, check, 0, 5, 2, 60, number)
    return Run(test, aims, test.new_world()).outcome()


def at_answer(fault, number=1):
    return Aim(fault, "ledger", "send", "ledger", "client", number)


def remarks_in(outcome):
    return [(event.at_ns / 1e9, event.subject) for event in outcome.events if not event.kind]


def test_the_workload_begins_after_a_second_and_the_check_after_the_calm():
    times = []

    outcome = outcome_of(check=lambda world: times.append(world.time))

    (began_s, begins), (ended_s, ends) = remarks_in(outcome)
    assert (began_s, begins, ends) == (1, "begins the workload", "ends the workload")
    assert times == [pytest.approx(ended_s + 2, abs=0.01)]
    assert ended_s < 2


def test_a_delivery_has_the_lines_of_its_sender():
    events = [event for event in outcome_of().events if event.subject == "`ok`"]

    assert [(event.kind, event.functions) for event in events[:2]] == [
        ("send", "serve.answer"),
        ("delivery", "serve.answer"),
    ]


def test_the_calm_begins_when_the_last_fault_is_over():
    times = []

    def workload():
        with socket.create_connection(("ledger", 7000)) as connection:
            connection.sendall(b"1")

    outcome = outcome_of(
        at_answer("stop"),
        workload=workload,
        check=lambda world: times.append(world.time),
    )

    resumed_s = next(at_s for at_s, text in remarks_in(outcome) if text == "goes on")
    assert not outcome.missed
    assert resumed_s + 1.5 <= times[0] <= resumed_s + 2.5


@pytest.mark.parametrize(
    ("aims", "number", "fields"),
    [
        ([at_answer("bounce", 2)], 1, {"fault": "bounce"}),
        (
            [Aim("kill", "ledger", "write", "ledger", "", 1), at_answer("bounce", 2)],
            2,
            {"fault": "bounce", "phase": "recovery", "sweep": "sweep-2"},
        ),
    ],
)
def test_a_failure_is_named_by_its_last_fault_and_by_its_sweep(aims, number, fields):
    (failure,) = outcome_of(*aims, bug="no sync", number=number).failures

    found = failure.finding.fields
    assert {name: found[name] for name in ("fault", "phase", "sweep") if name in found} == fields


@pytest.mark.parametrize(("polls", "gives_up"), [(False, True), (True, False)])
def test_only_a_silent_workload_is_said_to_wait_for_a_dead_service(polls, gives_up):
    def workload():
        with socket.create_connection(("ledger", 7000)) as connection:
            connection.sendall(b"1")
            while polls:
                with socket.socket() as other:
                    other.connect_ex(("ledger", 1))
                time.sleep(2)
            connection.recv(9)

    outcome = outcome_of(Aim("bounce", "ledger", "sync", "ledger", "", 1), workload=workload)

    assert (bool(outcome.gave_up), not outcome.failures) == (gives_up, gives_up)


def test_a_service_that_fails_at_each_start_ends_the_run():
    (failure, *_) = outcome_of(at_answer("kill"), bug="cannot restart").failures

    assert "the ledger is locked" in failure.message
    assert failure.events[-1].at_ns < 30e9


@pytest.mark.parametrize(
    ("setup", "error"), [(sys.exit, KactorsError), (lambda _: 1 / 0, ZeroDivisionError)]
)
def test_a_setup_that_fails_ends_its_world(setup, error):
    ended = []

    def failing(world):
        world.on_end.append(ended.append)
        setup(0)

    with pytest.raises(error):
        SweptTest(failing, print, None, 0, 1, 0, 1, 1).new_world()

    assert len(ended) == 1


def test_a_fault_that_the_world_cannot_have_ends_it():
    test = SweptTest(lambda world: world.on_end.append(ended.append), print, None, 0, 1, 0, 1, 1)
    ended = []

    with pytest.raises(KactorsError, match="ledger"):
        Run(test, (at_answer("kill"),), test.new_world()).outcome()

    assert len(ended) == 1


def test_a_call_that_ends_after_its_wait_does_not_halt_the_world():
    with World() as world:
        world.add_host("client")
        call = Call(world, "test", lambda: time.sleep(5)).wait(1)
        world.run_for(9)

        assert (call.is_done, world.time) == (True, 10)


def test_a_coroutine_gets_the_system_and_may_not_return_a_generator():
    async def test(system):
        return (host for host in [system])

    with World() as world:
        world.add_host("client")
        with pytest.raises(KactorsError, match="has returned a generator"):
            Call(world, "test", test).wait(1).require_success()


def test_eight_waits_of_an_unfinished_call_are_shown(monkeypatch):
    with World() as world:
        world.add_host("client")
        call = Call(world, "test", partial(asyncio.sleep, 9)).wait(1)
        monkeypatch.setattr(type(world.simulation), "waiting", lambda _: [*"abcdefghij"])

        with pytest.raises(Unfinished, match=r"\n    h\n    and 2 more$"):
            call.require_success()


@pytest.mark.parametrize(("kept", "made"), [(None, [TICKS]), ([TICKS], [TICKS]), ([], [])])
def test_ticks_are_a_decision_that_can_be_removed(kept, made):
    world = Mock()
    timing = world.simulation.kernel.timing

    assert Delays(world, kept).made == made
    assert bool(timing.tick_ns) == bool(made)


def test_a_removed_decision_takes_the_nearest_tick_or_no_delay():
    Delays(world := Mock(), [])
    number = world.simulation.kernel.timing.number

    assert (number(0, 0, "tick"), number(0, 0, "turn")) == (0.5, pytest.approx(1))


@pytest.mark.parametrize(
    ("hosts", "victims"), [(None, ["db", "api"]), ("db", ["db"]), ({"db", "api"}, ["api", "db"])]
)
def test_the_victims_are_the_given_hosts_or_all_but_the_client(hosts, victims):
    with World() as world:
        for name in ("db", "api", "client"):
            world.add_host(name)

        assert _targets(_listed_hosts(hosts), [], world).victims == victims


def test_a_reset_during_the_calm_begins_it_anew():
    times = []

    def knock():
        time.sleep(2)
        with suppress(OSError):
            ledger.ask_once("list")

    def setup(world):
        ledger.setup("", world)
        world.add_host("late").run_program(knock, may_exit=True)

    test = SweptTest(setup, lambda: None, lambda world: times.append(world.time), 0, 5, 2, 60, 1)
    Run(test, (Aim("reset", "late", "send", "late", "ledger", 1),), test.new_world()).outcome()

    assert 4 <= times[0] < 4.6


@pytest.mark.parametrize("timeout", [10, pytest.param(30, marks=pytest.mark.nightly), 600])
def test_late_work_is_seen_and_its_fault_is_followed_by_the_calm_with_any_timeout(timeout):
    times = []

    def knock():
        time.sleep(20)
        ledger.ask("list")

    def setup(world):
        ledger.setup("", world)
        world.add_host("late").run_program(knock, may_exit=True)

    def check(world):
        times.append(world.time)

    test = SweptTest(setup, lambda: None, check, 0, 40, 5, timeout, 1)
    Run(test.put_off(60), (), test.new_world()).outcome()
    Run(test, (Aim("stop", "late", "send", "late", "ledger", 1),), test.new_world()).outcome()

    assert times == pytest.approx([1 + 60 + 5, 20 + 40 + 5], abs=1)


def test_a_fault_whose_point_comes_only_in_the_check_does_not_strike():
    outcome = outcome_of(
        at_answer("kill"), workload=lambda: None, check=lambda: ledger.ask_once("list")
    )

    assert (outcome.missed, outcome.failures) == (True, ())


def test_each_fault_gives_the_world_new_random_numbers_but_no_other_seed_in_messages(monkeypatch):
    seeds, shown, reseed = [], [], World.reseed
    monkeypatch.setattr(
        World, "reseed", lambda world, seed: seeds.append(seed) or reseed(world, seed)
    )

    for number in (1, 2):
        outcome_of(
            at_answer("kill", number),
            check=lambda world: shown.append(world.simulation.kernel.shown_seed),
        )

    assert (len({*seeds}), shown) == (2, [0, 0])


@pytest.mark.parametrize(("fault", "reports"), [("kill", 1), ("bounce", 0)])
def test_only_a_kill_asks_for_the_writes_that_had_no_point(fault, reports, monkeypatch):
    reported = Mock()

    def check(world):
        monkeypatch.setattr(
            type(world.hosts["ledger"].files), "report_writes_without_points", reported
        )

    outcome_of(at_answer(fault), check=check)

    assert reported.call_count == reports


def test_a_supervisor_that_has_given_up_is_a_failure_in_the_background():
    test = SweptTest(print, lambda world: world.time, None, 0, 1, 0, 1, 1)
    world = test.new_world()
    world._given_up.append(("db", "it broke"))

    (failure,) = Run(test, (), world).outcome().background
    assert failure.finding.id == "supervisor-gave-up:db"


def test_a_warning_about_what_was_not_tested_is_returned_even_where_warnings_are_errors():
    def test():
        warnings.warn("idle", UntestedWarning, stacklevel=1)

    assert run_to_end(World(), test) == ([], ("idle",))


def test_a_call_whose_host_crashes_has_no_result():
    with World() as world:
        host = world.add_host("client")
        call = Call(world, "test", lambda: time.sleep(5)).wait(1)
        host.machine.crash()
        world.run_for(1)

        assert (call.is_done, call.error) == (False, None)


def test_a_timeline_has_the_crash_of_a_host_that_is_added_later():
    with World() as world:
        timeline = Timeline(world)
        world.add_host("late").machine.crash()

        assert [(event.host, event.subject) for event in timeline.events] == [("late", "is down")]


@pytest.mark.parametrize(
    ("name", "hosts", "problem"),
    [("db", "client", "client cannot get faults"), ("db[1]", None, "for a pattern")],
)
def test_a_victim_that_no_fault_can_name_is_refused(name, hosts, problem):
    with World() as world:
        for host in (name, "client"):
            world.add_host(host)

        with pytest.raises(KactorsError, match=problem):
            _targets(_listed_hosts(hosts), [], world)
