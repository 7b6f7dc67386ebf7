"""Goals: judged in their span, and told once."""

from collections.abc import Callable
from types import SimpleNamespace
from typing import Any, cast

import attrs
import pytest

from kactors.scenario import AllOf, Always, AnyOf, Eventually, Gone, Not, Predicate, Undecided, View
from kactors.scenario.assertions.goals import Goal
from kactors.scenario.errors import GoalRaised, InvalidScenario
from kactors.scenario.runner.goal_checker import GoalChecker
from kactors.scenario.runner.known_objects import KnownObjects
from kactors.scenario.runner.outcome import Violation


@attrs.define
class Moment:
    """All of a view that these predicates look at."""

    now_s: float
    since_s: float = 0.0
    records: None = None


@attrs.frozen(repr=False)
class Later(Predicate):
    """It is late enough."""

    than_s: float

    def missing(self, view: View) -> str:
        """Return that it is not."""
        return "" if view.now_s > self.than_s else f"it is only {view.now_s:g}"


@attrs.frozen(repr=False)
class Broken(Predicate):
    """It cannot tell."""

    def missing(self, view: View) -> str:
        """Raise."""
        raise ZeroDivisionError("a bug in a scenario")


def judged(
    *goals: Goal, until: int, liveness: bool = True
) -> tuple[GoalChecker, list[Violation], Callable[[float], Any]]:
    """Return a judge that has looked at each second, and what it reported."""
    reported: list[Violation] = []
    judge = GoalChecker(goals, reported.append, liveness=liveness)
    for second in range(until + 1):
        judge.look(cast("View", Moment(float(second))))
    return judge, reported, judge.finish


def test_what_must_always_hold_is_judged_in_its_span_and_objected_to_once() -> None:
    early = Always("early", Not(Later(5)), until=5)
    late = Always("late", Later(3), after=4)
    broken = Always("broken", Not(Later(7)))
    judge, reported, _ = judged(early, late, broken, until=12)

    assert [(violation.signature, violation.at_s) for violation in reported] == [
        ("goal: broken", 8.0)
    ]
    assert [(outcome.met, outcome.at_s) for outcome in judge.outcomes()] == [
        (True, None),
        (True, None),
        (False, 8.0),
    ]


def test_a_goal_may_name_a_custom_resource_that_is_defined_before_it_begins() -> None:
    reported: list[Violation] = []
    judge = GoalChecker(
        [Eventually("gone", Gone("widgets"), after=1)], reported.append, liveness=True
    )
    known = KnownObjects()
    for second, stored in enumerate(({}, {"widgets": {}})):
        truth = SimpleNamespace(objects=stored.__getitem__, names=stored.keys)
        judge.look(cast("View", SimpleNamespace(now_s=second, truth=truth, known=known)))

    assert [outcome.met for outcome in judge.outcomes()] == [True]


def test_what_must_come_about_is_met_once_or_late() -> None:
    """The judge says what it waits for."""
    met = Eventually("met", Later(3), within=10)
    late = Eventually("late", Later(100), within=5, after=2)
    waits = Eventually("waits", Later(100))
    judge, reported, finish = judged(met, late, waits, until=9)

    assert judge.waits.startswith("waits: it is only 9")
    assert [(violation.signature, violation.at_s) for violation in reported] == [
        ("goal: late", 8.0)
    ]
    finish(9.0)
    assert [violation.signature for violation in reported] == ["goal: late", "goal: waits"]
    assert [(outcome.met, outcome.at_s) for outcome in judge.outcomes()] == [
        (True, 4.0),
        (False, None),
        (False, None),
    ]
    assert judge.waits == ""


@pytest.mark.parametrize(("within", "is_met"), [(5, False), (5.5, True), (6, True)])
def test_what_is_false_at_its_deadline_is_late(within: float, *, is_met: bool) -> None:
    judge, reported, _ = judged(Eventually("soon", Later(5), within=within), until=9)
    assert (judge.outcomes()[0].met, not reported) == (is_met, is_met)


def test_a_deadline_after_the_end_of_the_run_is_not_said_to_be_missed() -> None:
    _, reported, finish = judged(Eventually("slow", Later(100), within=300), until=5)
    finish(5.0)
    assert "before its deadline (give the scenario more converge_s)" in reported[0].text


@pytest.mark.parametrize(
    ("until", "warns"),
    [
        (None, False),
        (5, False),
        (5.5, False),
        (6, True),
    ],
)
def test_a_period_that_outlasts_the_run_is_a_gap(until: float | None, *, warns: bool) -> None:
    judge, _, _ = judged(Always("long", Later(-1), until=until), until=5)
    texts = [text for _, text in judge.untested(cast("View", Moment(5.0)))]
    assert ["only until the run ended at 5 s" in text for text in texts] == [True] * warns


def test_a_goal_that_was_never_asked_is_not_met() -> None:
    """The run was shorter than its author thought."""
    _, reported, finish = judged(Eventually("far", Later(0), after=50), until=5)
    finish(5.0)
    assert "before it was checked" in reported[0].text


def test_where_liveness_is_not_judged_nothing_has_to_come_about() -> None:
    judge, reported, finish = judged(
        Eventually("never", Later(100), within=1), until=5, liveness=False
    )
    finish(5.0)
    assert reported == []
    assert not judge.outcomes()[0].met


def test_a_goal_that_raises_is_named() -> None:
    with pytest.raises(GoalRaised, match="'odd' raised ZeroDivisionError") as raised:
        judged(Always("odd", Broken()), until=0)
    assert isinstance(raised.value.__cause__, ZeroDivisionError)


def test_predicates_can_be_put_together() -> None:
    """The message names the missing part of each predicate."""
    view = cast("View", Moment(5.0))
    assert AllOf((Later(1), Later(2))).missing(view) == ""
    assert AllOf((Later(1), Later(7), Later(8))).missing(view) == "it is only 5; it is only 5"
    assert AnyOf((Later(7), Later(2))).missing(view) == ""
    assert AnyOf((Later(7), Later(8))).missing(view) == "it is only 5 and it is only 5"
    assert Not(Later(7)).missing(view) == ""
    assert Not(Later(1)).missing(view) == "Later(1) is true, but should be false"


def test_a_goal_asks_a_predicate_in_a_span() -> None:
    with pytest.raises(InvalidScenario, match="give a predicate"):
        Always("x", cast("Predicate", "web is up"))
    with pytest.raises(InvalidScenario, match="must not be before the start"):
        Always("x", Later(1), after=5, until=4)


@attrs.frozen(repr=False)
class Unclear(Predicate):
    """It is too early to say until a second."""

    until_s: float
    then: str = ""

    def missing(self, view: View) -> str:
        """Return what is to be said then."""
        return Undecided("too early") if view.now_s < self.until_s else self.then


def test_what_is_undecided_breaks_nothing_and_meets_nothing() -> None:
    """The run waits for it, and a goal that was never clear is not taken for kept."""
    held, broken = Always("held", Unclear(3)), Always("broken", Unclear(5, "it is not so"))
    met = Eventually("met", Unclear(4))
    never = Always("never", Unclear(1000))
    judge, reported, finish = judged(held, broken, met, never, until=9)

    assert [(violation.text, violation.at_s) for violation in reported] == [
        ("broken: it is not so", 5.0)
    ]
    assert [(outcome.standing, outcome.at_s) for outcome in judge.outcomes()] == [
        ("yes", None), ("no", 5.0), ("yes", 4.0), ("not judged", None)
    ]  # fmt: skip
    assert judge.waits == "never: too early"
    finish(9.0)
    assert reported[-1].text == "never: it could not be judged: too early"
    assert judge.outcomes()[-1].standing == "no"
