"""Evaluates the goals of a run in each second."""

from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from math import floor, inf
from typing import Final

import attrs

from kactors.evidence.notice import Notice
from kactors.interpreter import classes
from kactors.scenario.assertions.absence import Gone
from kactors.scenario.assertions.client_predicates import ApiAnswers, FasterThan, Served
from kactors.scenario.assertions.cluster_predicates import (
    Completed,
    Leads,
    NodesReady,
    Pending,
    Ready,
    RolloutFailed,
    Running,
    Waiting,
)
from kactors.scenario.assertions.goals import Always, Eventually, Goal
from kactors.scenario.assertions.predicates import (
    AllOf,
    PodPredicate,
    Predicate,
    Undecided,
    leaves_of,
)
from kactors.scenario.errors import GoalRaised
from kactors.scenario.runner.early_goals import SAME_TIME_S
from kactors.scenario.runner.known_objects import with_remedy
from kactors.scenario.runner.outcome import Violation
from kactors.scenario.runner.timeline import GoalOutcome
from kactors.scenario.runner.view import View
from kactors.scenario.why.explanation import Explanation

__all__ = ["GoalChecker"]

#: Predicates that only read the present state, or the latest calls.
_WITHOUT_MEMORY: Final = frozenset({
    ApiAnswers, Completed, FasterThan, Gone, Leads, NodesReady, Pending, Ready, RolloutFailed,
    Running, Served, Waiting,
})  # fmt: skip

#: A run goes on until a goal's ``until``, unless that is later: it then stands for "forever".
_UNTIL_MAX_S: Final = 86_400

#: The advice for a goal whose predicate was neither true nor false when the run ended.
_GIVE_MORE_TIME: Final = "check that what the goal measures occurs, or give a longer chaos_s"


@classes.define
class _Standing:
    """The state of one goal.

    Attributes:
        goal: as the scenario has it.
        held_once: its predicate was found to hold at least once.
        met_at_s, broken_at_s: scenario time; None as long as it was not met or broken.
        missing: the predicate's latest answer; empty if it held.
        unmatched: what the goal names and the run did not have; None until the goal is over.
        vacuous: whether nothing that the goal names has existed, so that it could not fail.
        true_since_s, false_since_s: as in `GoalOutcome`, but up to now.
        judged_s: for each of `_about_calls`, the time up to which it has seen the calls.
        awaits_calls: whether the goal's period has ended with calls that still hang.
    """

    goal: Goal
    held_once: bool = False
    met_at_s: float | None = None
    broken_at_s: float | None = None
    missing: str = ""
    unmatched: tuple[str, ...] | None = None
    vacuous: bool = False
    true_since_s: float | None = None
    false_since_s: float | None = None
    judged_s: dict[Served | FasterThan, float] = attrs.field(factory=dict)
    awaits_calls: bool = False

    def note(self, missing: str, now_s: float) -> None:
        """Record since when the predicate of an `Eventually` has held, or has not."""
        if not missing:
            self.true_since_s = now_s if self.true_since_s is None else self.true_since_s
        elif not isinstance(missing, Undecided) and (
            self.true_since_s is not None or self.false_since_s is None
        ):
            self.true_since_s, self.false_since_s = None, now_s

    def review(self, view: View) -> None:
        """Find out whether the goal has matched anything until now."""
        leaves = leaves_of(self.goal.predicate)
        self.unmatched = tuple(
            dict.fromkeys(filter(None, (leaf.unmatched(view) for leaf in leaves)))
        )
        self.vacuous = all(leaf.tests_nothing(view) for leaf in leaves)

    @property
    def is_over(self) -> bool:
        """True if the goal was broken, or has come about."""
        return self.met_at_s is not None or self.broken_at_s is not None

    @property
    def undecided(self) -> bool:
        """True if the goal's predicate was never decidable."""
        return bool(self.missing) and self.broken_at_s is None and not self.held_once

    @property
    def last_check_s(self) -> float:
        """The second up to which the run has to go on for an `Always`; 0 if any end will do."""
        until_s = getattr(self.goal, "until", None) or 0
        return 0 if self.is_over or until_s > _UNTIL_MAX_S else floor(until_s)


class GoalChecker:
    """Evaluates the goals of one run.

    Args:
        goals: the goals of the scenario.
        liveness: whether an `Eventually` that is not met counts as a violation.
        report: called with each violation.
        began_s: the time from which the goals are evaluated; no deadline counts from earlier.
    """

    def __init__(
        self,
        goals: Iterable[Goal],
        report: Callable[[Violation], None],
        *,
        liveness: bool,
        began_s: float = 0.0,
    ) -> None:
        self._standings = [_Standing(goal) for goal in goals]
        self._liveness = liveness
        self._report = report
        self._began_s = self._now_s = began_s
        self._view: View | None = None

    @property
    def goals(self) -> tuple[Goal, ...]:
        """The goals, in the order of their `outcomes`."""
        return tuple(standing.goal for standing in self._standings)

    def keep(self, goals: Iterable[Goal]) -> None:
        """Evaluate only these of the goals from now on."""
        names = [goal.name for goal in goals]
        self._standings = [standing for standing in self._standings if standing.goal.name in names]

    def look(self, view: View) -> None:
        """Evaluate every goal.

        Raises:
            GoalRaised: a predicate raised.
        """
        now_s, self._view = view.now_s, view
        for standing in self._standings:
            match standing.goal:
                case Always() as goal:
                    if standing.broken_at_s is None and goal.after <= now_s:
                        self._check_always(standing, goal, view)
                case Eventually() as goal:
                    if not standing.is_over and goal.after <= now_s:
                        self._check_eventually(standing, goal, view)
                    elif now_s < goal.after and _can_be_asked_early(goal):
                        with suppress(GoalRaised):  # its custom resource may be defined later
                            standing.note(_evaluate_goal(goal, view, since_s=0.0), now_s)
            # An object that is created after a goal is over was not watched by it.
            until_s = getattr(standing.goal, "until", None)
            is_over = standing.is_over or (until_s is not None and now_s >= until_s)
            if is_over and standing.unmatched is None:
                standing.review(view)
        self._now_s = now_s

    def _check_always(self, standing: _Standing, goal: Always, view: View) -> None:
        missing, seen = _missing_in_late_calls(standing, goal, view)
        if not (missing or goal.applies(view.now_s)):
            return
        missing = missing or _evaluate_goal(goal, view)
        if isinstance(missing, Undecided):
            standing.missing = missing
        elif not missing:
            standing.held_once = True
        else:
            standing.broken_at_s, standing.missing = view.now_s, missing
            self._report_violation(goal, f"{goal.name}: {missing}", view.now_s, seen)

    def _check_eventually(self, standing: _Standing, goal: Eventually, view: View) -> None:
        # What was false at the deadline comes too late, even if it is true a second later.
        was_false = bool(standing.missing) and not isinstance(standing.missing, Undecided)
        was_due = self._now_s >= self._deadline_s(goal)
        if (missing := _evaluate_goal(goal, view)) or not (was_false and was_due):
            standing.missing = missing
        standing.note(standing.missing, view.now_s)
        if not standing.missing:
            standing.met_at_s = view.now_s
        elif view.now_s > self._deadline_s(goal):
            self._report_late(standing, goal, view.now_s, view)

    def _deadline_s(self, goal: Eventually) -> float:
        return inf if goal.within is None else max(goal.after, self._began_s) + goal.within

    def _report_late(
        self, standing: _Standing, goal: Eventually, now_s: float, view: View | None
    ) -> None:
        standing.broken_at_s = now_s
        span = "by the end" if goal.within is None else f"within {goal.within:g} s"
        if now_s < self._deadline_s(goal) < inf:
            span = "by the end, which came before its deadline (give the scenario more converge_s)"
        if self._liveness:
            self._report_violation(
                goal, f"{goal.name}: not {span}: {standing.missing}", now_s, view
            )

    def _report_violation(self, goal: Goal, text: str, at_s: float, view: View | None) -> None:
        why = Explanation()
        if view is not None and view.records is not None:
            why = goal.predicate.explanation(attrs.evolve(view, since_s=goal.after), view.records)
        self._report(Violation("goal", f"goal: {goal.name}", text, at_s, explanation=why))

    @property
    def last_check_s(self) -> float:
        """The second up to which the run has to go on, so that no goal is cut short."""
        return max((standing.last_check_s for standing in self._standings), default=0)

    @property
    def waits(self) -> str:
        """Return the name of a pending goal and what it lacks; empty if there is none."""
        for standing in self._standings:
            if isinstance(standing.goal, Always):
                waits = standing.undecided and standing.goal.applies(self._now_s)
                waits |= standing.awaits_calls and not standing.is_over
                waits |= self._now_s < standing.last_check_s - SAME_TIME_S
            else:
                waits = not standing.is_over
            if waits:
                return f"{standing.goal.name}: {standing.missing or 'it is too early'}"
        return ""

    def finish(self, now_s: float) -> None:
        """Report goals that were never met, or never decidable, at the end of the run."""
        self._now_s = now_s
        for standing in self._standings:
            goal = standing.goal
            if standing.undecided and isinstance(goal, Always) and self._liveness:
                standing.broken_at_s = min(now_s, goal.until or inf)
                text = f"{goal.name}: it could not be judged: {standing.missing}"
                self._report_violation(goal, text, standing.broken_at_s, None)
            if isinstance(goal, Eventually) and not standing.is_over:
                standing.missing = standing.missing or "the run ended before it was checked"
                self._report_late(standing, goal, now_s, self._view)

    def untested(
        self, view: View, *, ended_early: bool = False
    ) -> Iterator[tuple[str, Notice | None]]:
        """Yield a key and a gap for each goal that matched nothing, or was not judged.

        A goal that has tested nothing has the same key whatever the reason, so that a hunt keeps a
        gap for it even if its seeds differ in the reason.

        Args:
            ended_early: whether the run has ended before its time. Then only the goals that are
                over are described, since the others might have matched something later.
        """
        for standing in self._standings:
            goal, is_open = standing.goal, standing.unmatched is None
            key, subject = f"goal {goal.name}", f"the goal {goal.name!r}"
            for leaf in leaves_of(goal.predicate):
                if isinstance(leaf, PodPredicate) and (
                    text := view.known.ambiguity(leaf.namespace, leaf.prefix)
                ):
                    gap = Notice("goal-ambiguous", f"{subject} {text}", goal=goal.name)
                    yield f"{key} {leaf.prefix}", gap
            if is_open and ended_early:
                continue
            if is_open:
                standing.review(view)
            unmatched = standing.unmatched or ()
            if is_open:  # `play` asks again while the run goes on
                standing.unmatched = None
            for number, description in enumerate(unmatched):
                problem = "watched nothing" if standing.vacuous else "names what never existed"
                text = f"{subject} {problem}: {with_remedy(description, 'goal')}"
                yield f"{key} {number}", Notice("goal-unmatched", text, goal=goal.name)
            until_s = getattr(goal, "until", None) or 0
            if unmatched and standing.vacuous:
                yield key, None
            elif not unmatched and (reason := self._why_not_judged(standing)):
                yield key, _not_judged(goal, reason)
            elif is_open and not standing.vacuous and self._now_s + 1 <= until_s < inf:
                text = (
                    f"{subject} was checked only until the run ended at {self._now_s:g} s: "
                    "remove its `until`, or give an earlier one"
                )
                yield key, Notice("goal-cut-short", text, goal=goal.name)

    def excused(self) -> Iterator[Notice]:
        """Yield a gap for each `Eventually` that was not met, where that is no violation."""
        for standing in self._standings:
            if self._is_excused(standing) and not standing.unmatched:
                reason = (
                    f"it was not met, which is no violation with budget='beyond': "
                    f"{standing.missing}; remove the goal, or give the scenario another budget"
                )
                yield _not_judged(standing.goal, reason)

    def _is_excused(self, standing: _Standing) -> bool:
        goal = standing.goal
        is_unmet = isinstance(goal, Eventually) and standing.broken_at_s is not None
        return is_unmet and not self._liveness and goal.after <= self._now_s

    def _why_not_judged(self, standing: _Standing) -> str:
        goal = standing.goal
        if goal.after > self._now_s and (not standing.is_over or not self._liveness):
            return (
                f"it begins at {goal.after:g} s, and the run ended at {self._now_s:g} s; give an "
                "earlier `after`, or a longer chaos_s"
            )
        if isinstance(goal, Always):
            if standing.held_once or standing.is_over:
                return ""
            if standing.missing:
                return f"{standing.missing}; {_GIVE_MORE_TIME}"
            return (
                "goals are checked at whole seconds, and its period contains none; make it longer"
            )
        if standing.is_over or not standing.missing:
            return ""
        return f"{standing.missing}; {_GIVE_MORE_TIME}"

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
            judged = judged and not (met and standing.vacuous)
            outcome = GoalOutcome(standing.goal.name, met, at_s, judged)
            # A goal that was not asked before its first check may have become true long ago.
            is_known = standing.false_since_s is not None or _can_be_asked_early(standing.goal)
            if standing.met_at_s is not None and is_known:
                outcome = attrs.evolve(
                    outcome,
                    true_since_s=standing.true_since_s,
                    false_since_s=standing.false_since_s,
                )
            outcomes.append(outcome)
        return tuple(outcomes)


def _not_judged(goal: Goal, reason: str) -> Notice:
    text = f"the goal {goal.name!r} was not judged: {reason}"
    return Notice("goal-not-judged", text, goal=goal.name)


def _about_calls(predicate: Predicate) -> Iterator[Served | FasterThan]:
    """Yield the predicates about calls that must hold for a predicate to hold."""
    if isinstance(predicate, AllOf):
        for part in predicate.predicates:
            yield from _about_calls(part)
    elif isinstance(predicate, Served | FasterThan):
        yield predicate


def _missing_in_late_calls(standing: _Standing, goal: Always, view: View) -> tuple[str, View]:
    """Judge the calls that a goal's check in each second would miss; return the view of a failure.

    A call may hang until the period is over, or until it has left the predicate's window.
    """
    until_s, standing.awaits_calls = inf if goal.until is None else goal.until, False
    for part in _about_calls(goal.predicate):
        if (traffic := view.traffic.get(part.service)) is None:
            continue
        # A later call does not hang yet when the period ends, and a fault after that may strike it.
        last_s = until_s - max(1, part.seconds if isinstance(part, FasterThan) else 0)
        decided_s = traffic.decided_s - view.cluster.world.time + view.now_s
        standing.awaits_calls |= decided_s < last_s and until_s <= view.now_s
        end_s = standing.judged_s.get(part, decided_s)
        judged_s = standing.judged_s[part] = min(decided_s, last_s)
        while end_s < judged_s:
            end_s = min(end_s + max(part.over_s, 1), judged_s)
            if end_s < decided_s or not goal.applies(view.now_s):
                earlier = attrs.evolve(view, since_s=goal.after, until_s=end_s)
                missing = part.missing(earlier)
                if missing and not isinstance(missing, Undecided):
                    return missing, earlier
                standing.missing = missing or standing.missing
    return "", view


def _can_be_asked_early(goal: Goal) -> bool:
    """Return whether a goal's predicate can be evaluated before the goal begins.

    A user's own predicate may rely on its ``after``, and those of logs and restarts count from it.
    """
    return all(type(leaf) in _WITHOUT_MEMORY for leaf in leaves_of(goal.predicate))


def _evaluate_goal(goal: Goal, view: View, since_s: float | None = None) -> str:
    view.since_s = goal.after if since_s is None else since_s
    try:
        return goal.predicate.missing(view)
    except Exception as problem:
        raise GoalRaised(
            f"the goal {goal.name!r} raised {type(problem).__name__}: {problem}"
        ) from problem
