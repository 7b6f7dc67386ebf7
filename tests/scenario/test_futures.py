"""Futures: runs that go on from copies of others are what they are alone."""

import os
import subprocess
import sys
from pathlib import Path

import attrs
import pytest

from kactors.forks.forked_process import Death
from kactors.scenario import Always, Running, Scale, Scenario, Storm, Topology, deployment
from kactors.scenario.campaigns.branches import Branches
from kactors.scenario.campaigns.futures import COPIES_MAX, run_with_futures
from kactors.scenario.campaigns.seed_runs import run_file
from kactors.scenario.campaigns.shrink import shrink
from kactors.scenario.campaigns.shrink_file import shrink_failure
from kactors.scenario.detail import with_detail
from kactors.scenario.errors import InvalidScenario
from kactors.scenario.loader import load
from kactors.scenario.runner.outcome import Outcome
from kactors.scenario.runner.run import run
from kactors.scenario.runner.run_environment import RunEnvironment
from kactors.scenario.token import Token, token_for
from kactors.search.run_summary import Run
from kactors.search.saved_runs import Smaller
from tests.scenario.tiny import quick, tiny
from tests.seeds import usually

#: A file whose storms often break its goal.
FILE = '''"""Nodes go and come."""

from kactors.scenario import Always, Running, Scenario, Storm, Topology, deployment

SCENARIO = Scenario(
    name="restless",
    topology=Topology.of(1, 2, dns_replicas=0),
    workload=(deployment("web", 2),),
    faults=Storm(("bounce", "isolate", "pause"), most=6, knobs=False),
    goals=(Always("all run", Running("web", 2)),),
    chaos_s=24,
    converge_s=90,
)
'''


def restless() -> Scenario:
    """Return the scenario of the file."""
    return Scenario(
        name="restless",
        topology=Topology.of(1, 2, dns_replicas=0),
        workload=(deployment("web", 2),),
        faults=Storm(("bounce", "isolate", "pause"), most=6, knobs=False),
        goals=(Always("all run", Running("web", 2)),),
        chaos_s=24,
        converge_s=90,
    )


def whole(outcome: Outcome) -> Outcome:
    """Keep everything."""
    return outcome


class Everywhere:
    """Leaves a copy at one second."""

    def __init__(self, second: int) -> None:
        self.second = second

    def wants(self, environment: RunEnvironment, second: int) -> bool:
        """Return whether it is that second."""
        return second == self.second


@pytest.mark.nightly
def test_a_failure_along_three_copies_is_repeated_by_its_token_in_a_new_process(
    tmp_path: Path,
) -> None:
    """Each copy is left by the run that went on from the one before."""
    path: list[tuple[int, int]] = []
    with Branches(copies_max=3) as branches:
        for at_s in (3, 6, 9):
            branches.run(attrs.evolve(restless(), later_seeds=path), 4, whole, Everywhere(at_s))
            path.append((at_s, 0))
        assert [place.at_s for place in branches.places] == [3, 6, 9]
        for seed in range(60):
            path[-1] = (9, seed)
            found = branches.run(attrs.evolve(restless(), later_seeds=path), 4, whole)
            assert isinstance(found, Outcome)
            if found.violations:
                break
    assert found.signature == "goal: all run"
    assert found.scenario.later_seeds == ((3, 0), (6, 0), (9, seed))

    (tmp_path / "restless.py").write_text(FILE)
    command = [sys.executable, "-m", "kactors", "replay", found.replay, "--json", "-"]
    environment = {**os.environ, "PYTHONHASHSEED": "5"}
    done = subprocess.run(
        [*command, "--scenarios", str(tmp_path)],
        env=environment, stdout=subprocess.PIPE, text=True, check=False,
    )  # fmt: skip
    assert f'"{found.digest}"' in done.stdout
    assert done.returncode == 1

    small = shrink(found.scenario, 4, runs_max=12)
    assert small is not None
    assert len(small.scenario.plan) <= len(found.scenario.plan)
    assert run(small.scenario, 4)[0].signature == found.signature


@pytest.mark.slow
def test_the_same_seed_has_the_same_futures() -> None:
    """Whether or not other seeds were run before; and each is what it is alone."""
    # A mild storm may lead to no new state, and so to no future; more pods always do.
    scenario = attrs.evolve(
        with_detail(restless(), usually("fast", nightly="exact")),
        goals=(),
        script=(Scale("web", replicas=4, at_s=1),),
        chaos_s=usually(12, nightly=24),
    )

    def futures(seed: int, count: int) -> list[Outcome]:
        found = []
        for future in run_with_futures(branches, scenario, seed, whole, count):
            assert isinstance(future, Outcome)
            found.append(future)
            assert len(branches.places) <= COPIES_MAX
        assert branches.places == []
        return found

    with Branches(copies_max=COPIES_MAX) as branches:
        first = futures(1, 3)
        futures(0, usually(1, nightly=3))
        again = futures(1, 3)
    assert len({outcome.digest for outcome in first}) == len(first) == 4
    assert [future.digest for future in again] == [outcome.digest for outcome in first]
    last = first[-1]
    assert last.scenario.later_seeds
    assert run(last.scenario, 1)[0].digest == last.digest


@pytest.mark.slow
def test_a_hunt_counts_a_run_and_its_futures_as_one(tmp_path: Path) -> None:
    """It has their sums; if a future fails, its signature and token, too."""
    # Of seed 5 only a future fails; the others are for the day on which that changes.
    path, seeds = str(tmp_path / "restless.py"), range(usually(5, nightly=0), 20)
    Path(path).write_text(FILE)
    for alone, found in zip(run_file(path, seeds), run_file(path, seeds, futures=4), strict=True):
        assert isinstance(alone, Run)
        assert isinstance(found, Run)
        assert found.virtual_s >= alone.virtual_s
        if found.signature and not alone.signature:
            break
    assert found.signature == "goal: all run"
    assert alone.signature == ""
    assert found.virtual_s > alone.virtual_s
    assert Token.parse(found.replay).later_seeds

    (small,) = shrink_failure(path, found.replay, "", [found.seed])
    assert isinstance(small, Smaller)
    assert small.signature == found.signature
    Path(path).write_text(small.source)
    again = load(Path(path))
    assert run(again.scenario, found.seed)[0].replay == small.replay


@pytest.mark.slow
def test_copies_end_with_their_branches() -> None:
    with Branches(copies_max=1) as branches:
        for second in (2, 4):
            assert not isinstance(branches.run(quick(), 1, whole, Everywhere(second)), Death)
        (place,) = branches.places
        assert place.at_s == 4, "the older one was ended"
        os.kill(place.copy.pid, 0)
    with pytest.raises(ProcessLookupError):
        os.kill(place.copy.pid, 0)


def test_a_token_has_the_later_seeds() -> None:
    token = token_for(tiny(later_seeds=((2, 345), (5, 6))), 7)
    assert ":7+2.345+5.6:" in str(token)
    assert Token.parse(str(token)) == token


@pytest.mark.parametrize("later", [((0, 1),), ((3, 1), (3, 2)), ((8, 1),), (5, 6)])
def test_later_seeds_have_ascending_times_in_chaos(later: object) -> None:
    with pytest.raises(InvalidScenario, match="later_seeds"):
        tiny(later_seeds=later)
