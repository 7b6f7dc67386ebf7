"""The seconds and the calls that belong to a goal, and the warnings about one that saw none."""

from unittest.mock import Mock

import attrs
import pytest

from kactors.scenario import (
    AllOf,
    Always,
    Eventually,
    FasterThan,
    Leads,
    Predicate,
    Running,
    Served,
    Undecided,
)
from kactors.scenario.runner.goal_checker import GoalChecker
from tests.scenario.test_goal_checker import Later, Moment, Unclear, judged


def times_of(answers, monkeypatch, after):
    """Return since when a goal was false and then true; an answer is `+`, `-` or `?`."""
    texts = {"+": "", "-": "no", "?": Undecided("maybe")}
    monkeypatch.setattr(Leads, "missing", lambda _, view: texts[answers[int(view.now_s)]])
    checker, _, _ = judged(Eventually("led", Leads("etcd"), after=after), until=len(answers) - 1)
    (outcome,) = checker.outcomes()
    return outcome.false_since_s, outcome.true_since_s


@pytest.mark.parametrize(
    ("answers", "after", "times"),
    [
        ("+++", 2, (None, 0)),
        ("+--++", 4, (1, 3)),
        ("-+-+", 3, (2, 3)),
        ("?-?+-", 0, (1, 3)),
        ("--", 0, (None, None)),
    ],
)
def test_a_recovery_is_timed_from_the_last_change_before_the_goal_is_met(
    answers, after, times, monkeypatch
):
    assert times_of(answers, monkeypatch, after) == times


def test_a_predicate_of_a_user_is_not_asked_early_so_its_recovery_is_unknown():
    checker, _, _ = judged(Eventually("own", Later(0), after=3), until=4)

    assert (checker.outcomes()[0].at_s, checker.outcomes()[0].true_since_s) == (3, None)


def test_a_predicate_counts_from_the_start_of_its_goal_unless_it_is_asked_early(monkeypatch):
    starts = []
    monkeypatch.setattr(Leads, "missing", lambda _, view: starts.append(view.since_s) or "no")

    judged(Eventually("led", Leads("etcd"), after=1), until=1)

    assert starts == [0, 1]


def test_goals_that_are_not_kept_are_not_judged():
    kept, dropped = Always("kept", Later(-1)), Always("dropped", Later(9))
    checker = GoalChecker([kept, dropped], Mock(), liveness=True)

    checker.keep([kept])

    assert checker.goals == (kept,)


def test_a_run_that_ends_at_the_deadline_has_not_ended_too_early():
    _, reported, finish = judged(Eventually("slow", Later(9), within=5), until=5)
    finish(5)

    assert reported[0].text == "slow: not within 5 s: it is only 5"


@attrs.frozen(repr=False)
class Born(Predicate):
    """It always holds, and names an object that is created at some time."""

    at_s: float

    def missing(self, _view):
        return ""

    def unmatched(self, view):
        return "no such thing" * (view.now_s < self.at_s)


def warnings_of(checker, now_s, **options):
    return [str(text) for _, text in checker.untested(Moment(now_s), **options) if text]


NOT_JUDGED = "the goal 'g' was not judged"
ADVICE = "check that what the goal measures occurs, or give a longer chaos_s"
UNMATCHED = "no such thing; check the names and the namespace in the goal"


@pytest.mark.parametrize(
    ("goal", "is_judged", "warnings"),
    [
        (Always("g", Born(2), until=2), True, []),
        (Always("g", Born(3), until=2), False, [f"the goal 'g' watched nothing: {UNMATCHED}"]),
        (Always("g", Born(9)), False, [f"the goal 'g' watched nothing: {UNMATCHED}"]),
        (
            Always("g", AllOf([Born(0), Born(9)])),
            True,
            [f"the goal 'g' names what never existed: {UNMATCHED}"],
        ),
        (Always("g", Unclear(9), after=4), False, [f"{NOT_JUDGED}: too early; {ADVICE}"]),
        (Eventually("g", Later(9)), False, [f"{NOT_JUDGED}: it is only 4; {ADVICE}"]),
        (Eventually("g", Later(9), within=1), True, []),
    ],
)
def test_a_goal_has_watched_only_what_existed_within_its_period(goal, is_judged, warnings):
    checker, _, _ = judged(goal, until=4)

    assert warnings_of(checker, 4) == warnings
    assert checker.outcomes()[0].judged == is_judged


def test_an_open_goal_may_still_match_something_later():
    checker, _, _ = judged(Always("g", Born(9)), until=4)

    assert warnings_of(checker, 4, ended_early=True) == []
    assert [len(warnings_of(checker, now_s)) for now_s in (4, 9)] == [1, 0]


def test_a_goal_after_the_end_is_told_when_the_run_has_ended():
    checker, _, finish = judged(Always("g", Later(0), after=9), until=4)
    finish(4.5)

    assert warnings_of(checker, 4.5)[0].endswith(
        "it begins at 9 s, and the run ended at 4.5 s; give an earlier `after`, or a longer chaos_s"
    )


def test_a_prefix_that_selects_two_workloads_gets_a_warning():
    checker = GoalChecker([Always("g", Running("db", 1))], Mock(), liveness=True)
    view = Mock(known=Mock(ambiguity=lambda *_: "selects two"))

    assert [text for _, text in checker.untested(view, ended_early=True)] == [
        "the goal 'g' selects two"
    ]


@attrs.define
class Calls:
    """A view in which the calls of `web` are decided up to some time."""

    now_s: float
    decided_s: float
    since_s: float = 0
    until_s: float | None = None
    histories: tuple = ()
    records: None = None

    @property
    def traffic(self):
        return {"web": self}

    @property
    def cluster(self):
        return Mock(world=Mock(time=self.now_s))


@pytest.mark.parametrize(
    ("predicate", "until", "now_s", "ends"),
    [
        (Served("web", over_s=4), None, 10, [4, 8]),
        (Served("web", over_s=4), 7, 10, [4, 6]),
        (FasterThan("web", 2, over_s=4), 7, 10, [4, 5]),
        (Served("web", over_s=4), 11, 12, [4, 8, 10]),
    ],
)
def test_calls_that_are_decided_late_are_judged_window_by_window(
    predicate, until, now_s, ends, monkeypatch
):
    seen = []
    monkeypatch.setattr(type(predicate), "missing", lambda _, view: seen.append(view.until_s) or "")
    checker = GoalChecker([Always("g", predicate, until=until)], Mock(), liveness=True)

    for view in (Calls(0, 0), Calls(now_s, 10)):
        checker.look(view)

    assert [end for end in seen if end is not None] == ends


@pytest.mark.parametrize(
    ("answer", "standing"), [("lost", "no"), (Undecided("too few"), "not judged")]
)
def test_late_calls_may_break_a_goal_after_its_period_or_leave_it_open(
    answer, standing, monkeypatch
):
    monkeypatch.setattr(
        Served, "missing", lambda _, view: answer if view.until_s else Undecided("early")
    )
    checker = GoalChecker([Always("g", Served("web"), until=5)], reported := Mock(), liveness=True)

    for view in (Calls(0, 0), Calls(9, 9)):
        checker.look(view)
    assert checker.outcomes()[0].standing == standing
    checker.finish(9)

    assert reported.call_args.args[0].text.endswith(answer)
