"""Evaluates the goals of a run in each second."""

from collections.abc import Callable, Iterable

import attrs

from kactors.scenario.assertions.goals import Always, Eventually, Goal
from kactors.scenario.assertions.predicates import Undecided
from kactors.scenario.errors import GoalRaised
from kactors.scenario.runner.outcome import Violation
from kactors.scenario.runner.timeline import GoalOutcome
from kactors.scenario.runner.view import View

__all__ = ["GoalChecker"]


@attrs.define
class _Standing:
    """The state of one goal.

    Attributes:
        goal: as the scenario has it.
        held_once: its predicate was found to hold at least once.
        met_at_s, broken_at_s: scenario time; None as long as it was not met or broken.
        missing: the predicate's latest answer; empty if it held.
    """

    goal: Goal
    held_once: bool = False
    met_at_s: float | None = None
    broken_at_s: float | None = None
    missing: str = ""

    @property
    def undecided(self) -> bool:
        """True if the goal's predicate was never decidable."""
        return bool(self.missing) and self.broken_at_s is None and not self.held_once


class GoalChecker:
    """Evaluates the goals of one run.

    Args:
        goals: the goals of the scenario.
        liveness: whether an `Eventually` that is not met counts as a violation.
        report: called with each violation.
    """

    def __init__(
        self, goals: Iterable[Goal], report: Callable[[Violation], None], *, liveness: bool
    ) -> None:
        self._standings = [_Standing(goal) for goal in goals]
        self._liveness = liveness
        self._report = report
        self._now_s = 0.0

    def keep(self, goals: Iterable[Goal]) -> None:
        """Evaluate only these of the goals from now on."""
        names = [goal.name for goal in goals]
        self._standings = [standing for standing in self._standings if standing.goal.name in names]

    def look(self, view: View) -> None:
        """Evaluate every goal.

        Raises:
            GoalRaised: a predicate raised.
        """
        self._now_s = now_s = view.now_s
        for standing in self._standings:
            match standing.goal:
                case Always() as goal:
                    if standing.broken_at_s is None and goal.applies(now_s):
                        self._check_always(standing, goal, view)
                case Eventually() as goal:
                    if standing.met_at_s is None and goal.after <= now_s:
                        self._check_eventually(standing, goal, view)

    def _check_always(self, standing: _Standing, goal: Always, view: View) -> None:
        missing = _evaluate_goal(goal, view)
        if isinstance(missing, Undecided):
            standing.missing = missing
        elif not missing:
            standing.held_once = True
        else:
            standing.broken_at_s, standing.missing = view.now_s, missing
            self._report_violation(goal, f"{goal.name}: {missing}", view.now_s)

    def _check_eventually(self, standing: _Standing, goal: Eventually, view: View) -> None:
        if standing.broken_at_s is not None:
            return
        standing.missing = _evaluate_goal(goal, view)
        if not standing.missing:
            standing.met_at_s = view.now_s
        elif goal.is_late(view.now_s):
            self._report_late(standing, goal, view.now_s)

    def _report_late(self, standing: _Standing, goal: Eventually, now_s: float) -> None:
        standing.broken_at_s = now_s
        if self._liveness:
            span = "by the end" if goal.within is None else f"within {goal.within:g} s"
            self._report_violation(goal, f"{goal.name}: not {span}: {standing.missing}", now_s)

    def _report_violation(self, goal: Goal, text: str, at_s: float) -> None:
        self._report(Violation("goal", f"goal: {goal.name}", text, at_s))

    @property
    def waits(self) -> str:
        """Return the name of a pending goal and what it lacks; empty if there is none."""
        for standing in self._standings:
            if isinstance(standing.goal, Always):
                waits = standing.undecided and standing.goal.applies(self._now_s)
            else:
                waits = standing.met_at_s is None and standing.broken_at_s is None
            if waits:
                return f"{standing.goal.name}: {standing.missing or 'it is too early'}"
        return ""

    def finish(self, now_s: float) -> None:
        """Report goals that were never met, or never decidable, at the end of the run."""
        for standing in self._standings:
            goal = standing.goal
            if standing.undecided and isinstance(goal, Always) and self._liveness:
                standing.broken_at_s = now_s
                text = f"{goal.name}: it could not be judged: {standing.missing}"
                self._report_violation(goal, text, now_s)
            if not isinstance(goal, Eventually) or standing.met_at_s is not None:
                continue
            if standing.broken_at_s is None:
                standing.missing = standing.missing or "the run ended before it was asked"
                self._report_late(standing, goal, now_s)

    def outcomes(self) -> tuple[GoalOutcome, ...]:
        """Return the outcome of each goal."""
        outcomes = []
        for standing in self._standings:
            broken = standing.broken_at_s is not None
            if isinstance(standing.goal, Always):
                met, at_s, judged = not broken, standing.broken_at_s, broken or standing.held_once
            else:
                met, at_s = standing.met_at_s is not None, standing.met_at_s
                judged = met or broken
            outcomes.append(GoalOutcome(standing.goal.name, met, at_s, judged))
        return tuple(outcomes)


def _evaluate_goal(goal: Goal, view: View) -> str:
    view.since_s = goal.after
    try:
        return goal.predicate.missing(view)
    except Exception as problem:
        raise GoalRaised(
            f"the goal {goal.name!r} raised {type(problem).__name__}: {problem}"
        ) from problem
