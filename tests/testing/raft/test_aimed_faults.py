"""Faults that wait for a moment, and faults of processes, clocks and disks."""

import pytest

from kactors.testing.raft import (
    AIMED,
    OURS,
    Calm,
    Kind,
    Knobs,
    Moment,
    RaftFault,
    Schedule,
    Target,
    nth_schedule,
    run,
)
from kactors.testing.raft.checks.coverage import possible_states
from kactors.testing.raft.simulation.injector import Injector
from kactors.testing.raft.simulation.recorder import Recorder
from kactors.testing.raft.simulation.world import World

MS = 1_000_000


def world_of(seed=4, **knobs):
    world = World(OURS, Knobs(**knobs), seed=seed)
    world.begin()
    world.run_for(3000 * MS)
    return world


def test_a_fault_strikes_the_member_at_its_moment():
    fault = RaftFault(Kind.LONG_BOUNCE, Target.INVOLVED, span_ms=500, when=Moment.VOTE)
    recorder = Recorder()

    run(Schedule(faults=(fault,), warm_up_ms=0, calm=Calm.NONE), recorder=recorder)

    events = list(recorder.happenings)
    stop = next(event for event in events if event.kind == "stop")
    vote = next(
        event
        for event in events
        if event.kind == "view" and event.detail.vote not in (None, event.member)
    )
    assert (stop.member, stop.at_ns) == (vote.member, vote.at_ns)


def test_a_fault_waits_at_most_three_timeouts():
    fault = RaftFault(Kind.REBOOT, when=Moment.INSTALLATION)

    outcome = run(Schedule(faults=(fault,), warm_up_ms=0, wind_down_ms=0, calm=Calm.NONE))

    assert outcome.virtual_ns == 3000 * MS
    assert outcome.faults["reboot"].fired == 1


@pytest.mark.slow
def test_a_few_aimed_storms_reach_many_of_the_listed_states():
    reached = {
        state
        for number in range(1, 30, 2)
        for state in run(nth_schedule(0, number, scope=AIMED)).probes
    }

    assert len(reached & set(possible_states(OURS.capabilities))) > 30
    assert len(possible_states(frozenset())) == 11


@pytest.mark.slow
@pytest.mark.parametrize(("kind", "outcomes"), [(Kind.PAUSE, {True}), (Kind.STOP, {True, False})])
def test_waiting_input_races_with_timers_only_after_a_stop(kind, outcomes, monkeypatch):
    is_tick_first = set()
    for seed in range(6):
        world = world_of(seed)
        process, steps = world.leader(), []
        Injector(world).inject(RaftFault(kind, span_ms=500))
        process.do(steps.append, "input")
        monkeypatch.setattr(process.core, "tick", lambda steps=steps: steps.append("tick"))
        world.rulebook.traits = frozenset()
        world.run_for(500 * MS)
        is_tick_first.add(steps[0] == "tick")

    assert is_tick_first == outcomes


def test_a_process_whose_lease_counts_ticks_is_not_stopped():
    assert not Injector(world_of(lease_reads=True)).inject(RaftFault(Kind.STOP, span_ms=500))


@pytest.mark.parametrize(("members", "left"), [(3, 1), (4, 1), (5, 2)])
def test_a_majority_loses_power_with_the_target(members, left):
    world = world_of(members=members)

    Injector(world).inject(RaftFault(Kind.BOUNCE_MAJORITY, span_ms=500))

    assert len(world.running) == left
    assert world.leader() is None


def test_a_member_stops_at_its_first_failed_write_and_returns_afterwards():
    world = world_of(load_ms=0)
    leader = world.leader()
    Injector(world).inject(RaftFault(Kind.DISK_ERROR, span_ms=1000))
    world.run_for(500 * MS)
    assert leader.up

    world.clients.write(leader)

    assert not leader.up
    world.run_for(500 * MS)
    assert leader.up


def test_a_clock_that_is_set_back_gives_no_tick_until_it_has_caught_up():
    world = world_of(load_ms=0)
    core = world.leader().core.raft
    before = core.now

    Injector(world).inject(RaftFault(Kind.CLOCK_BACK, span_ms=500))
    world.run_for(800 * MS)

    assert core.now == before + 3


def test_the_last_acknowledger_has_the_latest_entry():
    world = world_of(load_ms=0)
    follower, cut_off = (process for process in world.running if not process.leads)
    cut_off.crash(power=True)
    world.clients.write(world.leader())
    world.run_for(50 * MS)

    assert Injector(world).victim(RaftFault(Kind.REBOOT, Target.LAST_ACKNOWLEDGER)) is follower
