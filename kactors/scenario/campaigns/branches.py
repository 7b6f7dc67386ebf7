"""Runs that go on from copies of one cluster, as far as they are alike.

The start of a cluster of three masters and ten nodes with sixty pods takes a third of the time of a
typical run. Neighbouring seeds have it in common (`kactors.scenario.runner.run_environment`), and
so have all candidates of a shrinking. So it is executed once, and each run continues in a copy of
the process.

Runs may have more in common: candidates of a shrinking the time until a fault that one of them
lacks, and the futures of a state all that came before it. So a run also leaves copies of itself at
seconds of the chaos phase, and later runs go on from the latest one that fits them. The result is
the same as without copies.
"""

from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from typing import Any, Protocol, Self

import attrs

from kactors.faults.plan import FaultPlan
from kactors.forks.forked_process import Death, in_copy
from kactors.forks.waiting_copy import CopyServer, WaitingCopy, leave_copy
from kactors.interpreter.preloading import preload
from kactors.scenario.assertions.cluster_predicates import Pending
from kactors.scenario.assertions.goals import Goal
from kactors.scenario.assertions.predicates import leaves_of
from kactors.scenario.build import build_id
from kactors.scenario.detail import at_needed_detail
from kactors.scenario.runner.convergence import core_of
from kactors.scenario.runner.outcome import Outcome
from kactors.scenario.runner.run import Course, Options, is_alike_until, prepare, resume
from kactors.scenario.runner.run_environment import RunEnvironment
from kactors.scenario.scenario import Scenario

__all__ = ["BranchPoint", "Branches", "Moments"]


class Moments(Protocol):
    """Decides at which seconds a run leaves a copy; can be pickled."""

    def wants(self, environment: RunEnvironment, second: int) -> Any:
        """Return a note for a copy at this second of the chaos phase; falsy for no copy."""
        ...


@attrs.frozen(eq=False)
class BranchPoint:
    """A waiting copy of a run, with its second and its note."""

    scenario: Scenario
    seed: int
    at_s: int
    about: Any
    copy: WaitingCopy[Any] = attrs.field(repr=False)


class Branches:
    """Runs scenarios from forked copies of earlier runs, with equal results; a context manager.

    Args:
        options: how the runs are watched.
        copies_max: how many copies of runs may wait at the same time.

    Attributes:
        places: where copies wait, the oldest first.
        is_last: whether this process ends after the next run, which then needs no copy of it.
    """

    def __init__(self, options: Options | None = None, copies_max: int = 0) -> None:
        self._options = options or Options()
        self._environment: RunEnvironment | None = None
        self._open = ExitStack()
        self._copies_max = copies_max
        self._server: CopyServer | None = None
        self.places: list[BranchPoint] = []
        self.is_last = False

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self._open.close()

    def run[T](
        self,
        scenario: Scenario,
        seed: int,
        keep: Callable[[Outcome], T],
        moments: Moments | None = None,
    ) -> T | Death:
        """Run a scenario, and return the summary of its outcome.

        If several runs share a start, its virtual and real time are counted for the first.

        Args:
            scenario: what is run.
            keep: called in the copy; what it returns can be pickled. A run that goes on from a
                copy of another one uses that one's function.
            moments: when to leave copies for later runs.

        Raises:
            InvalidTopology, InvalidScenario: the scenario asks for what cannot be.
            GoalRaised: a goal's predicate raised.
        """
        scenario = at_needed_detail(scenario.drawn(seed), self._options.oracles)
        environment, shared = self._environment, True
        if (
            environment is None
            or not environment.suits(scenario, seed)
            or _pending_goals(scenario) != _pending_goals(environment.scenario)
        ):
            environment, shared = self._boot_cluster(scenario, seed), False
        latest = self._latest_usable_copy(scenario, seed)
        if latest is not None:
            changes = _Changes(
                scenario.plan,
                scenario.later_seeds,
                tuple(goal.name for goal in scenario.goals),
                scenario.chaos_s,
                scenario.converge_s,
                moments,
            )
            outcome: T | Death = latest.copy.call(changes)
        else:
            go_on = partial(self._go_on, environment, scenario, seed, keep, moments, shared=shared)
            preload()
            outcome = go_on() if self.is_last else in_copy(go_on)
        self._accept(scenario, seed)
        return outcome

    def end(self, branch: BranchPoint) -> None:
        """End one waiting copy."""
        assert self._server is not None, "there are copies"
        self.places.remove(branch)
        self._server.end(branch.copy)

    def end_all(self) -> None:
        """End all waiting copies, except that of the started cluster."""
        for branch in tuple(self.places):
            self.end(branch)

    def _boot_cluster(self, scenario: Scenario, seed: int) -> RunEnvironment:
        self._open.close()  # one cluster at a time
        self.places.clear()
        if self._copies_max:
            self._server = self._open.enter_context(CopyServer())
        self._environment = environment = self._open.enter_context(
            prepare(scenario, seed, self._options)
        )
        environment.come_up()
        build_id()  # it reads all sources: once here, and not in each copy
        return environment

    def _latest_usable_copy(self, scenario: Scenario, seed: int) -> BranchPoint | None:
        """Return the latest copy from which a run can continue."""
        fitting = [
            branch
            for branch in self.places
            if branch.seed == seed
            and is_alike_until(branch.at_s, branch.scenario, scenario)
            and core_of(branch.scenario, seed) == core_of(scenario, seed)  # later faults decide it
        ]
        return max(fitting, key=lambda branch: branch.at_s, default=None)

    def _accept(self, scenario: Scenario, seed: int) -> None:
        """Add the copies that a run has left; end the oldest ones if there are too many."""
        if self._server is None:
            return
        for copy in self._server.accept():
            at_s, about = copy.about
            self.places.append(BranchPoint(scenario, seed, at_s, about, copy))
        while len(self.places) > self._copies_max:
            self.end(self.places[0])

    def _go_on[T](
        self,
        environment: RunEnvironment,
        scenario: Scenario,
        seed: int,
        keep: Callable[[Outcome], T],
        moments: Moments | None,
        *,
        shared: bool,
    ) -> T:
        """Run a scenario in the process that has started the cluster, or in a fork of it."""
        leaver = None
        if self._server is not None:
            self._server.forget()
            leaver = _Leaver(self._server.address, keep, moments)
        outcome = resume(environment, scenario, seed, leaver)
        if shared:
            outcome = _minus_elapsed(outcome, environment.begun_s, environment.wall_s)
        return keep(outcome)


def _pending_goals(scenario: Scenario) -> list[Goal]:
    """Return the goals that may tell the start of the cluster not to wait for some pods."""
    return [
        goal
        for goal in scenario.goals
        if any(isinstance(leaf, Pending) for leaf in leaves_of(goal.predicate))
    ]


def _minus_elapsed(outcome: Outcome, virtual_s: float, wall_s: float) -> Outcome:
    return attrs.evolve(
        outcome, virtual_s=outcome.virtual_s - virtual_s, wall_s=outcome.wall_s - wall_s
    )


@attrs.frozen
class _Changes:
    """Settings of a run that differ from those of the copy that it continues."""

    plan: FaultPlan
    later_seeds: tuple[tuple[int, int], ...]
    goals: tuple[str, ...]
    chaos_s: float
    converge_s: float
    moments: Moments | None

    def made_to(self, scenario: Scenario) -> Scenario:
        """Return the scenario with the changes."""
        return attrs.evolve(
            scenario,
            faults=self.plan,
            later_seeds=self.later_seeds,
            goals=tuple(goal for goal in scenario.goals if goal.name in self.goals),
            chaos_s=self.chaos_s,
            converge_s=self.converge_s,
        )


class _Leaver:
    """Forks copies of a run at the requested seconds."""

    def __init__(
        self, address: str, keep: Callable[[Outcome], Any], moments: Moments | None
    ) -> None:
        self._address = address
        self._keep = keep
        self._moments = moments
        self._since_s = -1

    def __call__(self, course: Course, second: int) -> None:
        """Fork a copy if one is requested, unless this run has just continued from one."""
        moments = self._moments
        if moments is None or second <= self._since_s:
            return
        if about := moments.wants(course.environment, second):
            leave_copy(self._address, (second, about), partial(self._go_on, course, second))

    def _go_on(self, course: Course, second: int, changes: _Changes) -> Any:
        """Continue with another run from here, in a fork of the copy."""
        self._moments, self._since_s = changes.moments, second
        virtual_s = course.environment.world.time
        course.replace(changes.made_to(course.scenario))
        return self._keep(_minus_elapsed(course.go_on(), virtual_s, course.environment.wall_s))
