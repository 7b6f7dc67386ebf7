"""In a plain world, roles name replicas, and a fault without an effect is never silent."""

import asyncio
from types import SimpleNamespace

import attrs
import pytest

from kactors.actors import LiveWorld, World
from kactors.evidence.verdict import Judgement
from kactors.faults import (
    At,
    Bounce,
    Crash,
    Cut,
    Drop,
    FaultPlan,
    For,
    Isolate,
    KillActor,
    Loss,
    Messages,
    ProbeHit,
    Restart,
    Sent,
    StopActor,
    UnknownHostError,
    UntestedWarning,
    Until,
    When,
)
from kactors.faults.untested import report_pending
from kactors.replication import Replica
from kactors.search import Subject, items_of
from kactors.search.campaign import Campaign
from kactors.search.run_summary import run_schedules
from tests.replication.group import HOSTS, Journal

pytestmark = pytest.mark.filterwarnings("error::kactors.faults.UntestedWarning")

NOW = At(0)


def world_with(*groups, **options):
    world = World(1, **options)
    for name in HOSTS:
        host = world.add_host(name)
        for group in groups:
            host.deploy(lambda: Replica(Journal, HOSTS), group)
    world.run_for(5)
    return world


def leaders(world, group="journal"):
    return [name for name in HOSTS if world.hosts[name].system.cells[group].actor.leads]


def down(world):
    return [name for name in HOSTS if not world.hosts[name].machine.up]


def warning_of(fault, *groups):
    world = world_with(*groups)
    world.inject(fault)
    world.run_for(3)
    with pytest.warns(UntestedWarning) as caught:
        world.close()
    (warning,) = caught
    assert warning.filename == __file__
    return str(warning.message)


@pytest.mark.parametrize(("role", "place"), [("@leader", 0), ("@follower", 1), ("@follower:2", 2)])
def test_a_role_names_a_replica(role, place):
    with world_with("journal") as world:
        (leader,) = leaders(world)
        world.inject(Crash(role, start=NOW))
        world.run_for(1)

        assert down(world) == [sorted(HOSTS, key=lambda name: name != leader)[place]]


def test_a_paused_leader_of_an_earlier_term_is_not_the_leader():
    with world_with("journal") as world:
        (old,) = leaders(world)
        world.hosts[old].machine.pause()
        world.run_for(5)
        (new,) = set(leaders(world)) - {old}
        world.inject(Crash("@leader", start=NOW))
        world.run_for(0.1)

        assert down(world) == [new]


def test_one_of_several_groups_has_to_be_named():
    text = warning_of(Crash("@leader", start=NOW), "orders", "stock")
    assert "'@leader:orders' or '@leader:stock'" in text

    with world_with("orders", "stock") as world:
        expected = leaders(world, "stock")
        world.inject(Crash("@leader:stock", start=NOW))
        world.run_for(0.1)

        assert down(world) == expected


@pytest.mark.parametrize(
    ("role", "remedy"),
    [("@leeder", "did you mean '@leader'"), ("@peer", "'@peer:...'"), ("@own:1", "write '@own'")],
)
def test_a_role_that_nobody_defines_is_refused(role, remedy):
    with world_with() as world:
        world.roles["@own"] = lambda: "a"
        with pytest.raises(UnknownHostError, match=remedy):
            world.inject(Crash(role, start=NOW))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("fault", "reason"),
    [
        (Crash("a", start=At(60)), "the world ended"),
        (Crash("a", start=When(Sent("nothing"))), "never occurred"),
        (Crash("@follower:3", start=NOW), "no host was @follower:3"),
        (Restart("a", start=NOW), "when a was up"),
        (KillActor("a/journals", start=NOW), "there are journal"),
        (KillActor("@leader/journals", start=NOW), "there are journal"),
        (Loss("*", "*", 1e-6, start=NOW, end=For(1)), "chance spared"),
        (Crash("a", start=When(Sent(), delay=60)), "too late for its delay"),
        (StopActor("a/journal", start=When(Sent(), delay=2), end=Until(1)), "too late"),
        (
            FaultPlan(
                (Crash("a", start=NOW), Bounce("a", start=When(Sent(), delay=1), end=Until(9)))
            ),
            "a was down",
        ),
        (Drop(Messages("nothing"), start=NOW, end=For(1)), "no message matched"),
    ],
    ids=repr,
)
def test_a_fault_without_an_effect_is_reported_with_the_reason(fault, reason):
    assert reason in warning_of(fault, "journal")


def test_without_replicas_there_is_no_leader():
    assert "define world.roles['@leader']" in warning_of(Crash("@leader", start=NOW))


def test_a_world_that_fails_gives_no_warning():
    def fail():
        with world_with() as world:
            world.inject(Crash("a", start=At(60)))
            raise KeyError

    with pytest.raises(KeyError):
        fail()


def test_a_world_that_is_never_closed_is_reported_too():
    world = World()
    world.add_host("a")
    world.inject(Crash("a", start=At(60)))
    with pytest.warns(UntestedWarning, match="never started"):
        report_pending()
    world.close()


@pytest.mark.live
def test_a_live_world_reports_only_the_fault_that_missed():
    async def main():
        async with LiveWorld(faults=True) as world:
            host = world.add_host("a")
            world.inject(FaultPlan((Crash("a", start=NOW), Crash("@leader", start=NOW))))
            crashed = asyncio.Event()
            host.machine.on_crash.append(crashed.set)
            await crashed.wait()

    with pytest.warns(UntestedWarning, match=r"^the fault Crash\('@leader'[^\n]*$"):
        asyncio.run(main())


def test_of_random_faults_only_what_never_had_an_effect_is_reported():
    for start in range(3):
        with world_with("journal", random_faults=True) as world:
            world.add_host("idle")
            times = {"start": At(start), "end": For(1)}
            late = Bounce("a", start=At(start * 10), end=For(1))
            plan = (late, Isolate("b", **times), Isolate("idle", **times), Crash("c", start=At(50)))
            world.inject(FaultPlan((*plan, Crash("c", start=At(3.5)))))
            world.run_for(4)

    with pytest.warns(UntestedWarning) as caught:
        report_pending()

    target, constant = str(caught[0].message).splitlines()
    assert target.startswith("no fault of 'idle' ever had an effect")
    assert constant.startswith("in all 3 runs, the fault Crash('c', start=At(50))")


@pytest.mark.parametrize(
    ("drawn", "kind"),
    [
        (lambda **times: Isolate("idle", **times), "warning"),
        (lambda **times: KillActor("b/jrnal", start=times["start"]), "gap"),
        (lambda **times: Drop(Messages("no.such.tag"), **times), "gap"),
    ],
    ids=["a host without traffic", "a misspelt actor", "a misspelt tag"],
)
def test_random_faults_without_an_effect_are_a_gap_only_if_their_target_is_unknown(drawn, kind):
    for start in (0.1, 0.2, 0.3):
        with world_with("journal", random_faults=True) as world:
            world.add_host("idle")
            times = {"start": At(start), "end": For(1)}
            world.inject(FaultPlan((Isolate("b", **times), drawn(**times))))
            world.run_for(2)

    with pytest.warns(UntestedWarning) as caught:
        report_pending()

    assert [notice.kind for notice in caught[0].message.args] == [kind]


def test_a_link_from_a_role_to_its_own_host_is_a_fault_that_never_starts():
    def cut_the_leader_from_itself():
        with world_with("journal") as world:
            world.inject(Cut("@leader", *leaders(world), start=NOW, end=For(1)))
            world.run_for(2)

    with pytest.warns(UntestedWarning, match="no other host was @leader"):
        cut_the_leader_from_itself()


@attrs.frozen
class Schedule:
    """The faults of a run."""

    plan: FaultPlan


class Journals(Subject):
    """A subject whose outcomes say nothing about their faults."""

    parts = (items_of("plan"),)

    def __init__(self, faults, injects):
        self.plan, self.injects = FaultPlan(faults), injects

    def draw(self, seed, number):
        return Schedule(self.plan)

    def run(self, schedule):
        with world_with("journal") as world:
            if self.injects:
                world.inject(schedule.plan)
            world.run_for(1)
        return SimpleNamespace(schedule=schedule, violation=None)


def hunted(*faults, injects=True):
    campaign = Campaign()
    for run in run_schedules(Journals, (faults, injects), 0, range(3)):
        campaign.add(run)
    return campaign.judgement


@pytest.mark.slow
@pytest.mark.reports("fault-never-started")
def test_a_hunt_in_a_subject_reports_the_faults_that_never_started():
    struck = Crash("@leader", start=NOW)

    assert hunted(struck) == Judgement("held")
    assert hunted(struck, injects=False).reason == (
        "none of the faults started: check their starts and targets. A planned fault "
        "needs a `start` before the end of the run, and a host or a pod that exists at "
        "that time; random faults need a longer run"
    )
    assert hunted(Crash("a", start=At(100))).reason == (
        "none of the faults started: check their starts and targets. A planned fault "
        "needs a `start` before the end of the run, and a host or a pod that exists at "
        "that time; random faults need a longer run"
    )
    assert hunted(struck, Crash("@follower:3", start=NOW)).warnings == (
        "no fault of '@follower:3' ever started: check that name, or make more runs or longer ones",
    )
    for dead in (KillActor("a/jrnal", start=NOW), Crash("b", start=At(100))):
        assert hunted(struck, dead).exit_status == 3
    with pytest.raises(UnknownHostError, match=r"did you mean '@leader'(?s:.*)schedule 0"):
        hunted(Crash("@leeder", start=NOW))


@pytest.mark.slow
def test_a_hunt_reports_a_missed_role_that_only_some_schedules_name():
    def warnings(*plans):
        campaign = Campaign()
        for faults in plans:
            campaign.add(*run_schedules(Journals, (faults, True), 0, [0]))
        return campaign.judgement.warnings

    other, late = [Crash("a", start=NOW)], [Crash("@leader", start=At(100))]

    assert warnings(other, late, other) == (
        "no fault of '@leader' ever started: check that name, or make more runs or longer ones",
    )
    assert warnings(late, [Crash("@leader", start=NOW)], late) == ()


def test_an_end_that_never_comes_is_a_warning():
    end = When(Sent(tag="no.such.message"))

    assert "never ended: its trigger" in warning_of(
        Isolate(HOSTS[0], start=NOW, end=end), "journal"
    )


def test_a_fault_of_the_links_of_a_crashed_host_is_a_warning():
    isolate = Isolate(HOSTS[0], start=At(0.1), end=For(2))

    warning = warning_of(FaultPlan((Crash(HOSTS[0], start=NOW), isolate)), "journal")

    assert f"{HOSTS[0]} was down all the while" in warning
    with world_with("journal") as world:  # and none if it returns in time
        world.inject(FaultPlan((Bounce(HOSTS[0], start=NOW, end=For(0.5)), isolate)))
        world.run_for(3)


def test_a_fault_at_a_probe_says_that_the_world_needs_probes():
    assert "give the world `probes=" in warning_of(Crash(HOSTS[0], start=When(ProbeHit("*"))))
