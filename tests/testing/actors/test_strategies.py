"""Drawn fault plans can be injected, end in time, and shrink to the fault that matters."""

import random  # noqa: TID251 - the seed of a search
from collections.abc import Callable
from typing import Any

import pytest
from hypothesis import HealthCheck, Phase, find, given, seed, settings
from hypothesis.database import InMemoryExampleDatabase
from hypothesis.errors import InvalidArgument

from kactors.faults import (
    At,
    Bounce,
    Crash,
    Cut,
    FaultPlan,
    For,
    Isolate,
    Kill,
    Partition,
    Point,
    Reboot,
    Reset,
    UntestedWarning,
    Until,
    When,
    from_json,
    to_json,
)
from kactors.faults.untested import report_pending
from kactors.testing.actors import (
    DEFAULT_KINDS,
    KINDS,
    WorldMachine,
    fault_plans,
    faults,
    seeds,
    simulation_settings,
)
from tests.actors.cast import Answer, Ask, ask, later, serve, small_world
from tests.seeds import usually

# The hosts of these tests are mostly idle.
pytestmark = pytest.mark.filterwarnings("ignore::kactors.faults.UntestedWarning")

HOSTS = ("b", "c", "d")


def smallest(condition: Callable[[FaultPlan], bool], seed: int, **options: Any) -> FaultPlan:
    search = settings(database=None, max_examples=1000, phases=(Phase.generate, Phase.shrink))
    return find(
        fault_plans(HOSTS, **options), condition, settings=search, random=random.Random(seed)
    )


@pytest.mark.slow
@given(fault_plans(HOSTS, kinds=[*KINDS, Reset], seconds=3, points=True))
def test_after_any_plan_the_world_is_whole_again(plan: FaultPlan) -> None:
    with small_world("a", *HOSTS) as world:
        serve(world)
        world.inject(plan)
        world.run_for(3.001)

        assert all(host.machine.up and not host.machine.paused for host in world.hosts.values())
        assert world.network.rules.owners() == ()
        assert ask(world, Ask(1)) == Answer(1)
    assert from_json(to_json(plan)) == plan


@pytest.mark.slow
def test_a_plan_shrinks_to_the_one_fault_that_loses_a_memory() -> None:
    """The server is asked at 4 s, and must remember that at 6 s."""

    def forgets(plan: FaultPlan) -> bool:
        with small_world("a", *HOSTS) as world:
            lives = serve(world, at="c/server")
            world.inject(plan)
            later(world, 4.05, lambda: lives.last.notes.append(1))
            world.run_for(6)
            return not lives.last.notes

    (fault,) = smallest(forgets, 0)

    assert type(fault).__name__ == "Reboot"
    assert fault.host == "c"
    assert round(fault.start.seconds + fault.end.seconds, 3) == 4.1


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(usually(1, nightly=2)))
def test_a_plan_shrinks_to_the_two_faults_that_are_needed(seed: int) -> None:
    def has_both(plan: FaultPlan) -> bool:
        bounced = any(isinstance(fault, Bounce) for fault in plan)
        return bounced and any(
            fault.start.seconds >= 5 for fault in plan if type(fault) is not Bounce
        )

    assert smallest(has_both, seed) == FaultPlan(
        (Bounce("b", start=At(0), end=For(0.1)), Isolate("b", start=At(5), end=For(0.1)))
    )


@given(faults(["only"]))
def test_one_host_is_enough(fault: Any) -> None:
    FaultPlan((fault,)).check(["only"])


@pytest.mark.parametrize(
    ("hosts", "options", "remedy"),
    [
        ([], {}, "at least one host"),
        ("abc", {}, "give a list"),
        (["a"], {"kinds": [Partition]}, "needs two hosts"),
        (["a"], {"kinds": [Crash]}, "no strategy for Crash: choose among Isolate"),
        (["a"], {"seconds": 0}, "give a positive number"),
        (["a"], {"min_faults": 3, "max_faults": 2}, "from 0 to max_faults"),
    ],
)
def test_impossible_arguments_are_refused(hosts: Any, options: Any, remedy: str) -> None:
    with pytest.raises(InvalidArgument, match=remedy):
        fault_plans(hosts, **options)


@pytest.mark.slow
@pytest.mark.parametrize("number", range(usually(1, nightly=3)))
def test_few_of_the_first_plans_are_empty(number: int) -> None:
    sizes = []

    @seed(number)
    @simulation_settings(database=None, max_examples=100)
    @given(seeds(), fault_plans(HOSTS))
    def draw(_seed: int, plan: FaultPlan) -> None:
        sizes.append(len(plan))

    draw()

    assert sizes[:40].count(0) <= 4


@pytest.mark.slow
def test_a_failure_that_needs_no_fault_shrinks_to_the_least_number() -> None:
    assert smallest(lambda _: True, 0) == FaultPlan()
    assert len(find(fault_plans(HOSTS, min_faults=2), lambda _: True)) == 2


@given(fault_plans(HOSTS, min_faults=9))
@settings(max_examples=5)
def test_a_least_number_above_the_usual_largest_one_is_kept(plan: FaultPlan) -> None:
    assert len(plan) >= 9


def drawn_plans(strategy: Any, examples: int, use: Any = len) -> list[FaultPlan]:
    plans = []

    @simulation_settings(database=None, max_examples=examples)
    @given(seeds(), strategy)
    def draw(_seed: int, plan: FaultPlan) -> None:
        plans.append(plan)
        use(plan)

    draw()
    return plans


@pytest.mark.parametrize("count", [2, 4, pytest.param(120, marks=pytest.mark.slow)])
def test_the_first_plan_has_every_kind_and_restarts_every_host(count: int) -> None:
    hosts = [f"h{number}" for number in range(count)]

    (plan,) = drawn_plans(fault_plans(hosts, seconds=5), 1)

    assert {type(fault) for fault in plan} == set(DEFAULT_KINDS)
    assert {one.host for one in plan if type(one) in {Bounce, Kill, Reboot}} == set(hosts)


@pytest.mark.slow
@given(fault_plans([f"h{number}" for number in range(1000)]))
@settings(max_examples=1, suppress_health_check=[HealthCheck.too_slow])
def test_the_tour_of_very_many_hosts_is_cut_off_to_pass_the_health_check(plan: FaultPlan) -> None:
    assert len(plan) <= 200


@pytest.mark.slow
def test_a_fault_of_a_role_does_not_start_at_a_point() -> None:
    plans = drawn_plans(fault_plans(["@leader", "b"], kinds=[Kill], points=True), 30)

    assert {fault.host for plan in plans for fault in plan if fault.triggers()} == {"b"}


@pytest.mark.slow
@pytest.mark.parametrize(("least", "most"), [(0, 0), (0, 1), (2, 3), (20, 20)])
def test_tours_and_other_plans_keep_the_bounds(least: int, most: int) -> None:
    plans = drawn_plans(fault_plans(HOSTS, min_faults=least, max_faults=most), 30)

    assert all(least <= len(plan) <= most for plan in plans)


@pytest.mark.filterwarnings("error::kactors.faults.UntestedWarning")
def test_kinds_and_hosts_that_were_never_drawn_are_a_warning() -> None:
    def run(plan: FaultPlan) -> None:
        with small_world(*HOSTS) as world:
            world.inject(plan)
            world.run_for(11)

    drawn_plans(fault_plans(HOSTS, kinds=[Bounce, Kill]), 1, run)
    report_pending()
    drawn_plans(fault_plans(HOSTS[:2], kinds=[Bounce, Kill], max_faults=1), 1, run)
    with pytest.warns(UntestedWarning) as caught:
        report_pending()

    assert [line.partition(";")[0] for line in str(caught[0].message).splitlines()] == [
        "no fault of the kind Kill was ever drawn",
        "no fault of 'c' was ever drawn",
    ]


@pytest.mark.slow
def test_the_defaults_have_no_reset_and_no_point_which_live_worlds_refuse() -> None:
    plans = drawn_plans(fault_plans(HOSTS, kinds=KINDS), 40)

    assert not any(type(fault) is Reset or fault.triggers() for plan in plans for fault in plan)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("condition", "fault"),
    [
        (
            lambda fault: fault.triggers(),
            Cut("b", "c", start=When(Point("send", "b")), end=Until(0.1)),
        ),
        (
            lambda fault: getattr(fault, "one_way", False),
            Cut("b", "c", one_way=True, start=At(0), end=For(0.1)),
        ),
        (lambda fault: type(fault) is Reset, Reset("b", "c", start=At(0))),
    ],
)
def test_points_one_way_cuts_and_resets_are_drawn_and_shrink(condition: Any, fault: Any) -> None:
    plan = smallest(lambda plan: any(map(condition, plan)), 0, kinds=[Cut, Reset], points=True)

    assert plan == FaultPlan((fault,))


@pytest.mark.slow
@pytest.mark.parametrize("phases", [[Phase.generate], [Phase.generate, Phase.shrink]])
def test_a_failure_in_a_tour_is_replayed_from_the_database(phases: list[Phase]) -> None:
    def failing_plan(phases: list[Phase]) -> FaultPlan:
        @settings(database=database, phases=phases, derandomize=False, report_multiple_bugs=False)
        @given(fault_plans(HOSTS))
        def never_killed(plan: FaultPlan) -> None:
            if any(type(fault) is Kill for fault in plan):
                raise LookupError(plan)

        with pytest.raises(LookupError) as failure:
            never_killed()
        return failure.value.args[0]

    database = InMemoryExampleDatabase()
    plan = failing_plan(phases)

    assert (len(plan) == 1) == (Phase.shrink in phases)
    assert failing_plan([Phase.reuse]) == plan


def test_the_settings_for_simulations_leave_out_what_is_slow_and_take_changes() -> None:
    chosen = simulation_settings(max_examples=7)

    assert (chosen.deadline, chosen.max_examples) == (None, 7)
    assert Phase.shrink in chosen.phases
    assert Phase.explain not in chosen.phases
    assert type("Machine", (WorldMachine,), {}).TestCase.settings.phases == chosen.phases
