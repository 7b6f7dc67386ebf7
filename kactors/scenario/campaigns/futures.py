"""Explores several futures of the states that the run of a seed has reached.

Theory of operation
===================

Much of a run is what other runs had before: its first faults lead to states that are known. So
whenever a run reaches a state that is new, it leaves a copy of itself there
(`kactors.scenario.campaigns.branches`), and further runs go on from the copy with another seed, and
so with other faults and another order of simultaneous events. Their new states have copies, too.

A future is an ordinary run: its scenario has the seeds and their times in `later_seeds`, so that it
repeats without any copy. Which futures are run follows from the scenario, the seed and their number
alone, not from other seeds, the number of processes, or how long anything takes.
"""

from collections.abc import Callable, Generator
from typing import Final

import attrs

from kactors.forks.forked_process import Death
from kactors.runtime.random import derive_seed
from kactors.scenario.campaigns.branches import Branches, BranchPoint
from kactors.scenario.campaigns.states import Feature, features_of
from kactors.scenario.runner.outcome import Outcome
from kactors.scenario.runner.run_environment import RunEnvironment
from kactors.scenario.scenario import Scenario

__all__ = ["COPIES_MAX", "run_with_futures"]


#: Copies of a cluster that wait at the same time; each may take as much memory as the run.
COPIES_MAX: Final = 6
#: Copies that one run leaves at most, and the seconds between them.
_EACH: Final = 3
_APART_S: Final = 3
#: Later seeds are below this, so that tokens are short.
_SEEDS: Final = 10**6


@attrs.frozen
class _New:
    """The new features of a state at which a run leaves a copy.

    Attributes:
        features: those that are new in it.
        known: all features that were looked at so far, these too.
    """

    features: frozenset[Feature]
    known: frozenset[Feature]


@attrs.define
class _NewStates:
    """Leaves a copy at each state with a feature that the earlier runs did not have.

    Attributes:
        known: the features of earlier runs; empty before the first run, which learns those of
            its beginning.
        left: how many copies may still be left.
        latest_s: the second of the latest copy.
    """

    known: frozenset[Feature]
    left: int = _EACH
    latest_s: int = 0

    def wants(self, environment: RunEnvironment, second: int) -> _New | None:
        """Return the new features of this state, if a copy is to be forked."""
        if not self.known:
            self.known = features_of(environment)
        if not self.left or second < self.latest_s + _APART_S:
            return None
        new = features_of(environment) - self.known
        if not new:
            return None
        self.known |= new
        self.left -= 1
        self.latest_s = second
        return _New(new, self.known)


@attrs.define(eq=False)
class _ForkedState:
    """A state at which a copy waits.

    Attributes:
        place: the place of the copy.
        found: how many features were new in it.
        brought: how many were new in its futures.
        tried: how many futures there were.
    """

    place: BranchPoint
    found: int
    brought: int = 0
    tried: int = 0

    @property
    def rank(self) -> float:
        """The priority of the state: productive and rarely tried ones come first."""
        return (self.found + self.brought) / (1 + self.tried) ** 2


def run_with_futures[T](
    branches: Branches,
    scenario: Scenario,
    seed: int,
    keep: Callable[[Outcome], T],
    futures: int,
) -> Generator[T | Death]:
    """Yield the result of a seed's run, and then those of futures of the states it reached.

    Args:
        branches: makes the runs; with copies of at least one run.
        scenario: the scenario.
        seed: the seed with which all of the runs begin.
        keep: returns what is kept of an outcome.
        futures: how many there are; fewer if no run reaches a new state.
    """
    known: frozenset[Feature] = frozenset()
    states: list[_ForkedState] = []
    chosen: _ForkedState | None = None
    following = scenario
    try:
        for _ in range(1 + futures):
            before = set(branches.places)
            yield branches.run(following, seed, keep, _NewStates(known))
            for branch in branches.places:
                if branch not in before:
                    known |= branch.about.known
                    new = len(branch.about.features)
                    states.append(_ForkedState(branch, new))
                    if chosen is not None:
                        chosen.brought += new
            states = [state for state in states if state.place in branches.places]
            if not states:
                return
            chosen = max(states, key=lambda state: state.rank)
            following = _future(scenario, chosen)
            chosen.tried += 1
    finally:
        branches.end_all()


def _future(scenario: Scenario, state: _ForkedState) -> Scenario:
    """Return the next future of a state."""
    branch = state.place
    earlier = tuple(pair for pair in branch.scenario.later_seeds if pair[0] < branch.at_s)
    seed = derive_seed(branch.seed, "future", repr(earlier), branch.at_s, state.tried) % _SEEDS
    return attrs.evolve(scenario, later_seeds=(*earlier, (branch.at_s, seed)))
