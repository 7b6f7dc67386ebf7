"""The repairs, outages and goals of the phases after the faults, in a cluster that is not run."""

from contextlib import nullcontext
from itertools import count
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from kactors.checking.raft_view import MemberView, Role
from kactors.testing.raft import OURS, Calm, Change, Kind, Knobs, Trait
from kactors.testing.raft.checks import progress_phase, recovery_phase
from kactors.testing.raft.checks.configurations import History
from kactors.testing.raft.checks.progress_phase import Outage, Progress, ProgressPhase
from kactors.testing.raft.checks.recovery_phase import (
    Goal,
    RecoveryPhase,
    Tenures,
    end_slowness,
    hears_in_time,
    run_recovery_phase,
)
from kactors.testing.raft.schedules.schedule import Effect
from kactors.testing.raft.simulation.recorder import Recorder
from kactors.testing.raft.simulation.world import Broken, Ignored, World
from tests.testing.raft.test_progress_phase import Undeclared

MS = 1_000_000
PROMPT_GOALS = "ELECTS CATCHES_UP READS COMMITS CATCHES_UP TRANSFERS CHANGES CATCHES_UP"
VIEW = MemberView(Role.FOLLOWER, 2, None, 5, 1, 5, 2, (1, 2, 3))


def world_of(implementation=OURS, seed=0, **knobs):
    """Return a cluster whose time stands still, and in which member 1 claims to lead."""
    world = World(implementation, Knobs(**knobs), seed=seed, recorder=Recorder())
    for process in world.processes.values():
        process.start()
        process.view, process.do = VIEW._replace(voters=tuple(world.processes)), Mock()
    show(world, 1, role=Role.LEADER)
    world.clients = Mock()
    world.run_for = Mock(side_effect=lambda ns: setattr(world, "now_ns", world.now_ns + ns))
    return world


def show(world, member, **changes):
    world.processes[member].view = world.processes[member].view._replace(**changes)


def notes(world, kind):
    return [event.detail for event in world.recorder.happenings if event.kind == kind]


def test_disks_and_drivers_become_much_faster_than_a_tick():
    world = world_of(tick_ms=100, sync_ms=50, apply_ms=50, drain_ms=50)

    end_slowness(world)

    assert (world.sync_ns, world.apply_ns, world.drain_ns) == (10 * MS, 10 * MS, 5 * MS)
    assert notes(world, "calm") == ["The faults end."]


@pytest.mark.parametrize(
    "heal",
    [
        lambda world: RecoveryPhase(world, Calm.ALL).heal(),
        lambda world: ProgressPhase(world, list(world.processes.values())).begin(),
    ],
)
def test_healing_ends_the_faults_of_links_disks_and_processes(heal):
    world = world_of()
    world.network.cut(Effect(Kind.CUT), [(1, 2)])
    world.processes[2].slowness = 5
    world.processes[3].stop()

    heal(world)

    assert not world.network.link(1, 2).cuts
    assert [process.slowness for process in world.running] == [1, 1, 1]


def test_the_progress_phase_begins_without_old_messages_and_after_delayed_writes():
    world = world_of()
    world.transmit(1, 2, 1, "old")
    world.network.link(1, 2).last_ns = world.processes[1].sync_done_ns = 9000 * MS

    ProgressPhase(world, world.running).begin()

    assert (world.drop_messages(), world.network.link(1, 2).last_ns) == (0, 0)
    assert world.now_ns > 9000 * MS


@pytest.mark.parametrize(
    ("outage", "reaches", "hears", "is_up", "is_paused"),
    [
        (Outage.DOWN, 0, 0, False, False),
        (Outage.STOPPED, 0, 0, True, True),
        (Outage.ISOLATED, 0, 0, True, False),
        (Outage.MUTE, 0, 2, True, False),
        (Outage.DEAF, 2, 0, True, False),
        (Outage.BRIDGED, 1, 1, True, False),
    ],
)
@pytest.mark.parametrize("was_up", [False, True])
def test_a_member_outside_of_the_core_has_its_outage_and_no_other_fault(
    outage, reaches, hears, is_up, is_paused, was_up
):
    world = world_of()
    *core, other = world.running
    other.pauses.append(Effect(Kind.PAUSE))
    if not was_up:
        other.stop()
    phase = ProgressPhase(world, core)
    phase._dice = Mock(below=lambda bound: list(Outage).index(outage) % bound)

    phase.begin()

    link = world.network.link
    assert sum(not link(3, member).cuts for member in (1, 2)) == reaches
    assert sum(not link(member, 3).cuts for member in (1, 2)) == hears
    assert (other.up, other.gone, len(other.pauses)) == (is_up, not is_up, is_paused)
    assert notes(world, "fault") == [f"member 3 stays {outage}"]


@pytest.mark.parametrize("wiped", [[], [3]])
def test_members_are_readmitted_only_if_a_disk_was_lost(wiped):
    phase = RecoveryPhase(world := world_of(), Calm.ALL)
    world.wiped, phase.operator = wiped, Mock()

    phase.heal()

    assert phase.operator.readmit.called == bool(wiped)


def test_in_most_runs_the_leader_is_left_out_of_a_healed_majority():
    down = outside = 0
    for seed in range(60):
        world = world_of(seed=seed)
        down += RecoveryPhase(world, Calm.MAJORITY)._choose_members_to_stay_down() == [1]
        outside += world.processes[1] not in progress_phase._choose_core(world)

    # Chance alone would leave it out of a third.
    assert down > 30
    assert outside > 27


@pytest.mark.parametrize("place", ["storage", "core", "view"])
def test_the_core_is_a_quorum_of_any_configuration_that_a_member_has(place):
    for seed in range(6):
        world = world_of(seed=seed)
        world.rulebook.history = History(
            (1, 2, 3), lambda payload: payload if isinstance(payload, Change) else None
        )
        log = SimpleNamespace(
            entry=lambda index: (2, Change(removed=(3,))) if index == 5 else None, last_index=5
        )
        for member in (1, 2, 3):
            if place == "view":
                show(world, member, voters=(1, 2))
            else:
                setattr(world.processes[member], place, log)

        assert {1, 2} <= {process.member for process in progress_phase._choose_core(world)}


@pytest.mark.parametrize(("heartbeat_ticks", "is_in_time"), [(7, True), (8, False)])
def test_heartbeats_are_in_time_three_ticks_before_the_timeout(heartbeat_ticks, is_in_time):
    assert hears_in_time(world_of(heartbeat_ticks=heartbeat_ticks, election_ticks=10)) == is_in_time


@pytest.mark.parametrize(
    ("terms", "is_excused"),
    [([3, 3, 4, 4], True), ([3, 3, 3, 4], False), ([2, 2, 3, 3], False), ([0, 0, 0, 3, 4], True)],
)
def test_leaders_are_excused_if_two_were_elected_and_none_had_the_time(terms, is_excused):
    world = world_of(Undeclared(), heartbeat_ticks=9)
    world.check_logs = Mock()
    tenures = Tenures(world, lambda: 1)
    for world.now_ns, term in enumerate(terms):
        world.observer.leaders[term] = 1
        tenures.note(SimpleNamespace(view=VIEW._replace(term=term)) if term else None)

    with pytest.raises(Ignored) if is_excused else nullcontext():
        tenures.excuse(Goal.SERVES, 2)

    assert world.check_logs.called == is_excused


@pytest.mark.parametrize("goal", [Goal.CONVERGES, Goal.READS, Progress.COMMITS])
def test_a_missed_goal_of_replication_may_be_excused_by_the_leaders_seen(goal, monkeypatch):
    world, tenures = world_of(Undeclared()), Mock()
    for module in (recovery_phase, progress_phase):
        monkeypatch.setattr(module, "Tenures", lambda *_: tenures)
    recovery, progress = RecoveryPhase(world, Calm.ALL), ProgressPhase(world, world.running)
    wait, problem = (recovery.wait, str) if isinstance(goal, Goal) else (progress._wait, "idled")

    with pytest.raises(Broken):
        wait(goal, bool, problem)

    tenures.note.assert_called_with(world.leader())
    assert tenures.excuse.called == (goal is not Goal.READS)


def test_a_report_tells_a_member_that_is_down_from_one_that_cannot_be_read():
    world = world_of()
    world.processes[2].stop()
    world.processes[3].view = None
    members = r"member 1: leader.*; member 2: down; member 3: its state cannot be read\."

    with pytest.raises(Broken, match=members):
        recovery_phase.report(world, Goal.SERVES, "nothing works")


def test_members_that_have_caught_up_have_one_configuration():
    world = world_of()
    show(world, 3, learners=(4,))
    phase = ProgressPhase(world, world.running)
    phase._wait = Mock()
    text = "member 2 has voters 1 2 3, but member 3 has voters 1 2 3, learners 4"

    with pytest.raises(Broken, match=text):
        phase._catch_up()


@pytest.mark.parametrize(
    ("behind", "text"),
    [
        ((), "member 1, the leader, has not applied all entries of its log"),
        ((2,), "member 2 has not reached the state of member 1, the leader"),
        ((2, 3), "members 2 and 3 have not reached the state of member 1, the leader"),
    ],
)
def test_the_members_that_differ_from_the_leader_are_named(behind, text):
    world = world_of()
    for member in behind:
        world.processes[member].machine = SimpleNamespace(index=7, digest=0)

    assert RecoveryPhase(world, Calm.ALL).not_converged(world.leader()) == text


@pytest.mark.parametrize(
    ("method", "changes", "writes"),
    [
        ("settled", {"last_term": 1}, 1),
        ("read", {"last_term": 1}, 1),
        ("converged", {"last_term": 1}, 0),
        ("read", {}, 0),
    ],
)
def test_a_leader_is_made_to_open_its_term_where_a_goal_needs_that(method, changes, writes):
    world = world_of()
    world.clients.readers.return_value = []
    show(world, 1, **changes)

    getattr(RecoveryPhase(world, Calm.ALL), method)()

    assert world.clients.write.call_count == writes


@pytest.mark.parametrize(("implementation", "opens"), [(OURS, False), (Undeclared(), True)])
def test_only_a_prompt_leader_has_to_open_its_term_by_itself(implementation, opens):
    world = world_of(implementation)
    show(world, 1, last_term=1)

    ProgressPhase(world, world.running)._wait(Progress.READS, lambda: world.now_ns > 0, "")

    assert world.clients.write.called == opens
    assert world.now_ns == (250 if opens else 100) * MS


@pytest.mark.parametrize(
    ("role", "problem"), [(Role.LEADER, "idled"), (Role.FOLLOWER, "elected no leader")]
)
def test_any_goal_that_is_missed_without_a_leader_blames_the_election(role, problem):
    world = world_of()
    show(world, 1, role=role)

    with pytest.raises(Broken, match=f"a connected quorum, {problem} in"):
        ProgressPhase(world, world.running)._wait(Progress.READS, bool, "idled")


def test_a_removed_member_is_gone_once_the_change_has_settled():
    world = world_of()
    show(world, 1, voters=(1, 2))

    assert RecoveryPhase(world, Calm.ALL).settled()
    assert world.processes[3].gone


@pytest.mark.parametrize(("commit_index", "core"), [(4, [1, 2, 3, 4]), (5, [1, 2, 4])])
def test_a_removed_member_leaves_the_core_when_all_is_committed_but_a_new_one_stays(
    commit_index, core
):
    world = world_of(pre_vote=False)
    show(world, 1, voters=(1, 2), commit_index=commit_index)
    phase = ProgressPhase(world, world.running)

    with pytest.raises(Broken, match=Progress.CHANGES):
        phase._change_members()

    assert [process.member for process in phase.core] == core
    assert (world.processes[3].up, world.processes[3].gone) == (3 in core, 3 not in core)


def goals_of_recovery(monkeypatch, world, calm):
    goals = []
    monkeypatch.setattr(RecoveryPhase, "wait", lambda _, goal, *__: goals.append(goal.name))
    monkeypatch.setattr(RecoveryPhase, "rests", lambda *_, **__: goals.append("RESTS"))
    monkeypatch.setattr(recovery_phase, "compare_configurations", lambda *_: goals.append("AGREES"))
    run_recovery_phase(world, calm)
    return " ".join(goals)


@pytest.mark.parametrize(
    ("calm", "goals"),
    [
        (Calm.ALL, "SERVES SETTLES CONVERGES AGREES READS TRANSFERS CONVERGES RESTS"),
        (Calm.BRIDGE, "SERVES SETTLES CONVERGES AGREES READS TRANSFERS CONVERGES RESTS RESTS"),
        (Calm.MAJORITY, "SERVES SETTLES CONVERGES AGREES READS SERVES TRANSFERS CONVERGES RESTS"),
    ],
)
def test_a_recovery_has_every_goal_that_applies(calm, goals, monkeypatch):
    monkeypatch.setattr(RecoveryPhase, "_choose_members_to_stay_down", lambda _: [3])
    world = world_of()

    assert goals_of_recovery(monkeypatch, world, calm) == goals
    assert world.resting


def test_after_a_transfer_to_a_dead_member_only_a_new_write_counts():
    phase = RecoveryPhase(world := world_of(), Calm.ALL)
    world.processes[3].gone = True
    world.clients.write.side_effect = count()
    world.clients.is_acknowledged = {0}.__contains__
    phase.serves()

    with pytest.raises(Broken, match=Goal.SERVES):
        phase.outlive_heir()

    assert world.leader().do.call_args.args[-1] == 3


def test_a_transfer_is_repeated_during_writes_until_the_heir_leads():
    world = world_of(members=2)

    with pytest.raises(Broken, match="has not handed leadership over to member 2"):
        RecoveryPhase(world, Calm.ALL).hand_over()

    assert world.clients.write.call_count == world.leader().do.call_count > 1


def test_reads_count_once_all_of_one_round_are_served():
    phase = RecoveryPhase(world := world_of(), Calm.ALL)
    world.clients.readers = list

    assert [phase.read(), phase.read()] == [False, True]


def test_a_rest_lasts_its_timeouts():
    RecoveryPhase(world := world_of(), Calm.ALL).rests(timeouts=4, tries=2)

    assert world.now_ns == 4000 * MS


@pytest.mark.parametrize(
    ("implementation", "knobs", "goals"),
    [
        (
            OURS,
            {"forward": True},
            f"{PROMPT_GOALS} COMMITS CATCHES_UP",
        ),
        (OURS, {"pre_vote": False}, PROMPT_GOALS),
        (Undeclared(), {}, "ELECTS COMMITS CATCHES_UP READS TRANSFERS"),
    ],
)
def test_a_quorum_has_every_goal_that_its_traits_promise(implementation, knobs, goals):
    phase = ProgressPhase(world := world_of(implementation, **knobs), world.running)
    phase._wait = Mock()

    phase.run()

    assert [asked.args[0].name for asked in phase._wait.call_args_list] == goals.split()


@pytest.mark.parametrize("chance", [0, 1])
def test_in_half_of_the_runs_a_leader_has_to_write_after_two_transfers_to_a_broken_voter(chance):
    world = world_of(Undeclared())
    phase = ProgressPhase(world, world.running[:2])
    phase.outages[3], phase._wait = Outage.DOWN, Mock()
    phase._dice = Mock(below=lambda bound: chance % bound)

    phase.run()

    goals = [asked.args[0] for asked in phase._wait.call_args_list]
    heirs = [asked.args[-1] for asked in world.leader().do.call_args_list]
    expected = (1, [], 0) if chance else (2, [3, 3], 800 * MS)
    assert (goals.count(Progress.COMMITS), heirs, world.now_ns) == expected


@pytest.mark.parametrize(("implementation", "is_forwarded"), [(OURS, True), (Undeclared(), False)])
def test_only_prompt_followers_have_to_forward_a_transfer(implementation, is_forwarded):
    phase = ProgressPhase(world := world_of(implementation), world.running)
    phase._dice = Mock(below=lambda bound: bound - 1)

    with pytest.raises(Broken, match=Progress.TRANSFERS):
        phase._transfer()

    assert world.processes[3].do.called == is_forwarded


def test_a_majority_can_be_healed_without_a_leader():
    for seed in range(4):
        show(world := world_of(seed=seed), 1, role=Role.FOLLOWER)

        assert len(RecoveryPhase(world, Calm.MAJORITY)._choose_members_to_stay_down()) == 1


def test_pre_vote_and_check_quorum_alone_promise_to_cope_with_a_deaf_member():
    world = world_of(Undeclared())
    world.rulebook.traits = {Trait.PRE_VOTE, Trait.CHECK_QUORUM}
    phase = ProgressPhase(world, world.running[:2])
    phase._dice = Mock(below=lambda bound: list(Outage).index(Outage.DEAF) % bound)

    phase.begin()

    assert phase.outages == {3: Outage.DEAF}


@pytest.mark.parametrize(
    ("implementation", "goal", "ms"),
    [
        (OURS, Progress.READS, 2100),
        (Undeclared(), Progress.READS, 80_250),
        (OURS, Goal.READS, 80_000),
    ],
)
def test_a_goal_is_given_up_at_the_first_look_after_its_time(implementation, goal, ms):
    world = world_of(implementation)
    recovery, progress = RecoveryPhase(world, Calm.ALL), ProgressPhase(world, world.running)
    recovery._backlog_ns = progress._backlog_ns = int
    wait, problem = (recovery.wait, str) if isinstance(goal, Goal) else (progress._wait, "idled")

    with pytest.raises(Broken):
        wait(goal, bool, problem)

    assert world.now_ns == ms * MS
