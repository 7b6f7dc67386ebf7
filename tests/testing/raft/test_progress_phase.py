"""A connected quorum has to reach each goal, while the other members stay broken."""

from types import SimpleNamespace

import pytest

from kactors.raft import Raft
from kactors.testing.raft import OURS, Calm, Capability, Change, Knobs
from kactors.testing.raft.adapters.ours import OurMember, Ours
from kactors.testing.raft.checks.configurations import History, has_quorum
from kactors.testing.raft.checks.progress_phase import (
    Outage,
    Progress,
    ProgressPhase,
    run_progress_phase,
)
from kactors.testing.raft.simulation import requests
from kactors.testing.raft.simulation.world import Broken, World

MS = 1_000_000


class Undeclared(Ours):
    """Our core as an adapter without traits."""

    traits = frozenset()
    capabilities = OURS.capabilities - {Capability.UNDISTURBED}


def world_of(members=3, *, seed=6, implementation=OURS):
    """Return a cluster at work, without the rules of single steps, which would object first."""
    world = World(implementation, Knobs(members=members), seed=seed, liveness=False)
    world.begin()
    world.run_for(3000 * MS)
    return world


def phase_without_the_leader(world):
    phase = ProgressPhase(world, [process for process in world.running if not process.leads])
    phase.begin()
    return phase


def refuse(*_):
    return False


def accept_and_forget(*_):
    return True


@pytest.mark.slow
@pytest.mark.parametrize(
    ("implementation", "outages"),
    [(OURS, set(Outage)), (Undeclared(), set(Outage) - {Outage.DEAF, Outage.BRIDGED})],
)
def test_only_declared_features_have_to_cope_with_half_connected_members(implementation, outages):
    survived = set()
    for seed in range(16):
        world = world_of(5, seed=seed, implementation=implementation)
        phase = ProgressPhase(world, world.running[:3])
        phase.begin()
        phase.run()
        survived |= set(phase.outages.values())

    assert survived == outages


@pytest.mark.parametrize(
    ("goal", "owner", "method", "replacement"),
    [
        pytest.param(
            Progress.ELECTS,
            OurMember,
            "receive",
            refuse,
            marks=pytest.mark.objects(Progress.ELECTS),
        ),
        pytest.param(
            Progress.COMMITS,
            OurMember,
            "propose",
            accept_and_forget,
            marks=pytest.mark.objects(Progress.COMMITS),
        ),
        pytest.param(
            Progress.READS,
            OurMember,
            "read",
            accept_and_forget,
            marks=pytest.mark.objects(Progress.READS),
        ),
        pytest.param(
            Progress.TRANSFERS,
            Raft,
            "transfer_leadership",
            accept_and_forget,
            marks=pytest.mark.objects(Progress.TRANSFERS),
        ),
        pytest.param(
            Progress.CHANGES,
            OurMember,
            "change",
            refuse,
            marks=pytest.mark.objects(Progress.CHANGES),
        ),
    ],
)
def test_a_missed_goal_is_reported_long_before_80_timeouts(
    goal, owner, method, replacement, monkeypatch
):
    world = world_of()
    phase = phase_without_the_leader(world)
    monkeypatch.setattr(owner, method, replacement)

    with pytest.raises(Broken, match="a connected quorum") as caught:
        phase.run()

    assert caught.value.violation.invariant == goal
    assert world.now_ns < 25_000 * MS


@pytest.mark.objects(Progress.CATCHES_UP)
def test_a_member_that_does_not_catch_up_is_reported(monkeypatch):
    world = world_of()
    follower = next(process for process in world.running if not process.leads)
    monkeypatch.setattr(follower.applier, "add", refuse)
    monkeypatch.setattr(follower.core, "applied", refuse)
    world.clients.write(world.leader())
    phase = ProgressPhase(world, world.running)
    phase.begin()

    with pytest.raises(Broken, match=Progress.CATCHES_UP):
        phase.run()


@pytest.mark.objects(Progress.KEEPS_LEADER)
def test_a_leader_that_is_deposed_without_cause_is_reported():
    world = world_of()
    phase = ProgressPhase(world, world.running)
    phase.begin()
    leader = world.leader()
    world.after(1000 * MS, leader.do, requests.transfer, leader, 1 + leader.member % 3)

    with pytest.raises(Broken, match=Progress.KEEPS_LEADER):
        phase._keep_leader()


@pytest.mark.parametrize("seed", range(4))
def test_the_core_of_a_joint_configuration_is_a_majority_of_both_halves(seed, monkeypatch):
    world = world_of(5, seed=seed)
    leader = world.leader()
    others = tuple(member for member in world.processes if member != leader.member)
    leader.do(requests.change, leader, Change(removed=others[:3], style=2))
    world.run_for(500 * MS)
    joint, cores = leader.view, []
    monkeypatch.setattr(ProgressPhase, "run", lambda phase: cores.append(phase.core))

    assert run_progress_phase(world, Calm.QUORUM)

    assert joint.outgoing
    assert has_quorum(joint, [process.member for process in cores[0]])


def test_there_is_no_progress_phase_if_the_quorum_is_unknown():
    world = world_of(implementation=Undeclared())
    world.changes = 1

    assert not run_progress_phase(world, Calm.QUORUM)


def test_each_change_that_is_not_committed_builds_on_the_one_before():
    log = SimpleNamespace(entry=lambda index: (1, Change(voters=(index + 1,))))
    history = History((1,), lambda change: change)
    history.extend(log, 1)

    ahead = history.ahead(log, 3)

    assert [members.voters for members in ahead] == [(1, 2), (1, 2, 3), (1, 2, 3, 4)]


@pytest.mark.parametrize(("implementation", "timeouts"), [(OURS, 12), (Undeclared(), 80)])
def test_a_missed_goal_says_how_long_it_was_awaited(implementation, timeouts, monkeypatch):
    monkeypatch.setattr(OurMember, "receive", refuse)
    phase = phase_without_the_leader(world_of(implementation=implementation))

    with pytest.raises(Broken, match=f"elected no leader in {timeouts} election timeouts"):
        phase.run()
