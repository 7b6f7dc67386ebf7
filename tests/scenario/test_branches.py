"""Branches: runs that begin alike go on from copies of one cluster, and are what they are alone."""

import os
import signal
from functools import cache
from pathlib import Path

import attrs
import pytest

from kactors.forks.forked_process import Death, in_copy
from kactors.scenario import (
    Always,
    At,
    FaultPlan,
    For,
    LoseDisk,
    Pending,
    Scale,
    Storm,
    Topology,
    deployment,
)
from kactors.scenario.campaigns.branches import Branches
from kactors.scenario.campaigns.seed_runs import run_file
from kactors.scenario.errors import BrokenFile
from kactors.scenario.runner.convergence import core_of
from kactors.scenario.runner.outcome import Outcome
from kactors.scenario.runner.run import Options, is_alike_until, prepare, resume, run
from kactors.scenario.runner.run_environment import SHARED, RunEnvironment, beginning_of
from kactors.search.run_summary import Run
from tests.scenario.tiny import QUICK_LINES, quick, tiny

pytestmark = pytest.mark.slow


def whole(outcome: Outcome) -> Outcome:
    """Keep everything."""
    return outcome


def made(branches: Branches, seed: int, **more: object) -> Outcome:
    """Return what became of a run, which has not died."""
    outcome = branches.run(tiny(**more), seed, whole)
    assert isinstance(outcome, Outcome)
    return outcome


@cache
def by_itself(seed: int) -> Outcome:
    """Return the outcome of a run that has started its own cluster."""
    return run(tiny(), seed)[0]


def test_a_branch_is_the_run_that_it_is_alone() -> None:
    """Only its starting time depends on earlier branches of the same cluster."""
    with Branches() as branches:
        first, second, third = (made(branches, seed) for seed in (0, 1, SHARED - 1))
        storm = made(branches, 5, faults=Storm(("pause", "clock-jump"), knobs=False))

    alone = by_itself(SHARED - 1)
    assert len({first.digest, second.digest, third.digest, storm.digest}) == 4
    assert third.digest == alone.digest
    assert third.timeline == alone.timeline
    assert (third.probes, third.faults) == (alone.probes, alone.faults)
    assert third.virtual_s == alone.virtual_s - _begun(alone)
    assert first.virtual_s == by_itself(0).virtual_s
    assert storm.digest == run(storm.scenario, 5)[0].digest


def _begun(outcome: Outcome) -> float:
    """Return how long a cluster took to come up."""
    return -outcome.timeline.phases["come up"]


def test_neighbours_begin_alike_and_part_at_time_0() -> None:
    """The history before time 0 is the same; after it, latencies and order depend on the seed."""
    one, other = by_itself(0), by_itself(SHARED - 1)
    stranger = by_itself(SHARED)

    assert beginning_of(2 * SHARED) == beginning_of(3 * SHARED - 1) != beginning_of(3 * SHARED)
    early = [sample for sample in one.timeline.samples if sample.at_s <= 0]
    assert early == [sample for sample in other.timeline.samples if sample.at_s <= 0]
    assert len({one.digest, other.digest, stranger.digest}) == 3


def test_what_begins_in_another_way_gets_a_cluster_of_its_own() -> None:
    scenario = tiny()
    stage = prepare(scenario, 1)
    assert stage.suits(tiny(script=(Scale("web", replicas=3, at_s=1),)), SHARED - 1)
    assert not stage.suits(scenario, SHARED)
    assert not stage.suits(tiny(workload=()), 1)
    with pytest.raises(AssertionError, match="begins in another way"):
        resume(stage, scenario, SHARED)
    with Branches() as branches:
        made(branches, 1)
        assert made(branches, SHARED).digest == by_itself(SHARED).digest


def test_a_script_without_faults_is_no_branch_of_one_with_later_faults() -> None:
    scenario = tiny(script=[Scale("web", replicas=count, at_s=0) for count in (3, 1)])
    assert not is_alike_until(1, scenario, attrs.evolve(scenario, faults=FaultPlan()))


def test_a_cluster_that_never_came_up_is_objected_to_in_every_branch() -> None:
    fields = {"come_up_s": 1.0}
    with Branches() as branches:
        signatures = [made(branches, seed, **fields).signature for seed in (1, 2)]
    assert signatures == ["liveness: never came up, apiservers"] * 2


def test_the_end_of_a_branch_is_compared_with_that_of_its_own_seed_without_faults() -> None:
    with Branches(Options(reference=True)) as branches:
        outcomes = [made(branches, seed, topology=quick().topology) for seed in (1, 2)]
    assert [outcome.violations for outcome in outcomes] == [(), ()]


def test_runs_of_a_file_are_what_they_are_one_by_one(tmp_path: Path) -> None:
    path = tmp_path / "tiny.py"
    path.write_text(QUICK_LINES.replace('Eventually("up again", Ready("web"), after=5)',
                                        'Always("all run", Running("web", 2))')
                    .replace("Eventually, ", "Always, Running, "))  # fmt: skip
    first, second = run_file(str(path), (0, 1))
    (alone,) = run_file(str(path), (1,), in_worker=True)  # and so without a copy

    assert isinstance(first, Run)
    assert isinstance(second, Run)
    assert isinstance(alone, Run)
    assert second.signature == "goal: all run"
    assert attrs.evolve(second, virtual_s=0, wall_s=0) == attrs.evolve(alone, virtual_s=0, wall_s=0)
    assert first.virtual_s > second.virtual_s


def test_a_goal_that_raises_is_located_from_a_copy(tmp_path: Path) -> None:
    path = tmp_path / "raises.py"
    path.write_text(
        QUICK_LINES.replace('Ready("web")', "Broken()").replace(
            "SCENARIO = ",
            "from kactors.scenario import Predicate\n\nclass Broken(Predicate):\n"
            "    def missing(self, view):\n        raise ValueError('no')\n\nSCENARIO = ",
        )
    )
    with pytest.raises(BrokenFile, match="the goal 'up again' raised ValueError: no"):
        list(run_file(str(path), (0, 1)))


def test_a_copy_changes_nothing_here() -> None:
    here = [1]

    def change() -> int:
        here.append(2)
        return len(here)

    assert in_copy(change) == 2
    assert here == [1]


def test_the_death_of_a_copy_is_told() -> None:
    assert in_copy(lambda: os.kill(os.getpid(), signal.SIGKILL)) == Death("was killed by SIGKILL")


def test_what_a_copy_raises_is_raised_here() -> None:
    def fail() -> None:
        raise ValueError("on purpose")

    with pytest.raises(ValueError, match="on purpose") as caught:
        in_copy(fail)
    assert "in fail" in caught.value.__notes__[0]


def test_a_start_that_excused_pending_pods_is_not_used_without_their_goal() -> None:
    big = deployment("big", 1, container={"resources": {"requests": {"cpu": "900"}}})
    waits = quick(workload=(big,), goals=(Always("waits", Pending("big")),), come_up_s=20)

    with Branches(Options(each_second=lambda environment: environment.is_up)) as branches:
        signatures = [
            branches.run(scenario, 0, lambda outcome: outcome.signature)
            for scenario in (waits, attrs.evolve(waits, goals=()))
        ]

    assert signatures == ["", "liveness: never came up, deployments"]


class FirstSecond:
    """Asks for a copy at the first second."""

    def wants(self, _environment: RunEnvironment, second: int) -> bool:
        """See `Moments`."""
        return second == 1


def test_a_run_from_a_copy_has_the_core_of_its_own_faults() -> None:
    first = tiny(topology=Topology.of(3, 0), workload=(), faults=FaultPlan(), core="random")
    seed = next(seed for seed in range(SHARED) if len(core_of(first, seed)) == 2)
    emptied = LoseDisk(core_of(first, seed)[0], start=At(5), end=For(1))
    second = attrs.evolve(first, faults=FaultPlan((emptied,)))
    cores = []

    def note_core(environment: RunEnvironment) -> bool:
        cores.append(environment.scene.core)
        return environment.is_up and environment.clock.now_s >= 2

    with Branches(Options(each_second=note_core), copies_max=1) as branches:
        branches.run(first, seed, lambda _: cores[-1], FirstSecond())
        assert branches.places
        core = branches.run(second, seed, lambda _: cores[-1])

    assert core == core_of(second, seed) != core_of(first, seed)
