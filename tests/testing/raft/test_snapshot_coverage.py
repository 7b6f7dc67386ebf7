"""The states around snapshots, and the moments of a transfer, with and without traits."""

from types import SimpleNamespace

import attrs
import pytest

from kactors.testing.raft import (
    AIMED,
    OURS,
    Calm,
    Capability,
    Kind,
    Knobs,
    Moment,
    RaftFault,
    Target,
    nth_schedule,
    run,
)
from kactors.testing.raft.checks.coverage import possible_states
from kactors.testing.raft.simulation.injector import Injector
from kactors.testing.raft.simulation.world import World

MS = 1_000_000
PARTS = ("name", "capabilities", "bootstrap", "empty", "start", "promises", "describe")
WITHOUT_TRAITS = SimpleNamespace(**{part: getattr(OURS, part) for part in PARTS})
with_and_without_traits = pytest.mark.parametrize(
    "implementation", [OURS, WITHOUT_TRAITS], ids=["traits", "no traits"]
)


def world_that_needs_a_snapshot(implementation=OURS, *, conflicting=False):
    """Return a healed world, and the member that has missed what its leader has compacted."""
    world = World(implementation, Knobs(load_ms=0, chunk_bytes=5, chunk_window=1), seed=4)
    world.begin()
    world.run_for(3000 * MS)
    injector = Injector(world)
    target = Target.LEADER if conflicting else Target.MOST_BEHIND
    behind = injector.victim(RaftFault(Kind.ISOLATE, target))
    injector.inject(RaftFault(Kind.ISOLATE, target, span_ms=5000))
    injector.inject(RaftFault(Kind.BURST, pick=2))
    world.run_for(4000 * MS)
    injector.inject(RaftFault(Kind.COMPACT))
    injector.inject(RaftFault(Kind.HEAL))
    return world, behind


def states_of(world, beginning):
    return {state for state in world.coverage.states if state.startswith(beginning)}


@with_and_without_traits
def test_the_moment_of_a_snapshot_comes_during_its_transfer(implementation):
    world, behind = world_that_needs_a_snapshot(implementation)

    world.run_until(Moment.SNAPSHOT, 3000 * MS)

    assert world.coverage.involved == behind.member
    assert behind.core.raft.incoming is not None
    assert "leader, voter, transferring a snapshot" in world.coverage.states
    assert not states_of(world, "snapshot in transfer")
    world.leader().crash(power=True)
    assert states_of(world, "snapshot in transfer") == {"snapshot in transfer, sender stopped"}


def test_a_snapshot_in_messages_of_unknown_names_shows_at_its_installation(monkeypatch):
    monkeypatch.setattr("kactors.testing.raft.checks.coverage._kind_of", lambda _message: "Part")
    world, behind = world_that_needs_a_snapshot(WITHOUT_TRAITS)

    world.run_until(Moment.SNAPSHOT, 3000 * MS)

    assert world.coverage.involved == behind.member
    assert behind.view.first_index == world.leader().view.first_index


@with_and_without_traits
def test_an_installation_over_a_longer_log_is_a_moment_and_a_state(implementation):
    world, behind = world_that_needs_a_snapshot(implementation, conflicting=True)

    world.run_until(Moment.INSTALLATION, 3000 * MS)
    assert world.coverage.involved == behind.member
    behind.crash(power=True)
    behind.start()

    assert states_of(world, "snapshot installed") == {
        "snapshot installed, then restarted",
        "snapshot installed over conflicting entries, then restarted",
    }


@pytest.mark.parametrize("gets_entry", [False, True])
def test_a_restart_and_an_election_count_only_before_the_next_entry(gets_entry):
    world, behind = world_that_needs_a_snapshot()
    world.run_until(Moment.INSTALLATION, 3000 * MS)
    if gets_entry:
        world.clients.write(world.leader())
    world.run_for(500 * MS)

    behind.crash(power=True)
    behind.start()
    Injector(world).inject(RaftFault(Kind.TRANSFER, Target.INVOLVED))
    world.run_for(500 * MS)

    assert behind.leads
    sequels = () if gets_entry else ("restarted", "elected", "restarted and elected")
    assert states_of(world, "snapshot installed") == {
        f"snapshot installed, then {sequel}" for sequel in sequels
    }


def test_a_member_that_commits_and_compacts_in_one_step_installs_nothing():
    world = World(OURS, Knobs(snapshot_every=1, snapshot_keep=0, members=1), seed=4)
    world.begin()

    world.run_until(Moment.INSTALLATION, 4000 * MS)

    assert world.leader().view.first_index > 2
    assert world.coverage.involved is None


def test_only_states_that_can_be_observed_are_listed():
    states = possible_states(frozenset({Capability.SNAPSHOTS}), has_meanings=False)

    assert "snapshot installed, then elected" in states
    assert not [state for state in states if "joint" in state or "not needed" in state]


@pytest.mark.slow
@with_and_without_traits
def test_aimed_storms_elect_a_member_that_has_restarted_with_only_a_snapshot(implementation):
    wanted = "snapshot installed over conflicting entries, then restarted and elected"
    schedules = (nth_schedule(0, number, implementation, AIMED) for number in range(1, 400, 2))
    aimed = (drawn for drawn in schedules if Moment.INSTALLATION in {f.when for f in drawn.faults})
    outcomes = (run(attrs.evolve(drawn, calm=Calm.NONE), implementation) for drawn in aimed)

    assert any(wanted in outcome.probes for outcome in outcomes)
