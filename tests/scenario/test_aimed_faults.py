"""Faults are aimed at what a program did in a run without faults: one of each kind at first."""

from kactors.faults import At, Bounce, ConflictingWrites, Hold, Pause
from kactors.scenario.storms.aimed_faults import aimed_cases
from kactors.scenario.storms.program_faults import Writer
from kactors.scenario.storms.program_steps import ANSWER, GONE, ProgramStep

OPERATOR = Writer("operator", over_http=True)


def step(at_s, verb, resource, occurrence=1, host="operator"):
    return ProgramStep(at_s, host, verb, resource, occurrence)


def cases(*parts, replicas=False):
    return aimed_cases(parts, {"operator": OPERATOR}.get, replicas=replicas)


def test_the_first_cases_are_one_of_each_kind():
    """Crashes, lost answers, deletions that are missed, old caches, late watches, two leaders."""
    steps = [
        step(0.1, ANSWER, "shop"),
        step(0.2, "create", "pods"),
        step(0.3, "create", "secrets"),
        step(0.9, GONE, "deployments", host=""),
    ]
    texts = [case.text for case in cases(steps, replicas=True)[:6]]
    assert texts == [
        "operator crashes after create pods, number 1, before it has an answer",
        "operator crashes before it has answer 1 of shop",
        "operator is down while deployments are deleted",
        "operator restarts after create pods, number 1, and reads caches that do not have it",
        "the watches of operator are late from create pods, number 1 on",
        "operator stands still, and its create pods, number 1 arrives 22 s later",
    ]


def test_of_many_equal_writes_the_first_two_and_the_last_are_aimed_at():
    steps = [step(number / 10, "patch", "things", number) for number in range(1, 100)]
    crashes = [case for case in cases(steps) if isinstance(case.plan.faults[0], Bounce)]
    assert [crash.plan.faults[0].start.occurrence for crash in crashes] == [1, 2, 99]


def test_the_parts_of_a_test_take_turns():
    one = [step(0.1, "create", "pods"), step(0.2, "create", "secrets")]
    two = [step(0.1, "delete", "pods")]
    assert [case.part for case in cases(one, two)[:3]] == [0, 1, 0]


def test_each_kind_that_is_updated_meets_conflicts_in_one_run():
    steps = [
        step(0.1, "create", "pods"),
        step(0.2, "update", "pods"),
        step(3.0, "update", "pods", 2),
    ]
    found = [case for case in cases(steps) if isinstance(case.plan.faults[0], ConflictingWrites)]
    (case,) = found
    assert case.text == "another client changes pods right before each update by operator"
    assert case.lasts_s > 3.0


def test_a_write_is_on_its_way_while_its_writer_stands_still():
    (case,) = [
        case
        for case in cases([step(0.5, "create", "jobs")], replicas=True)
        if isinstance(case.plan.faults[-1], Pause)
    ]
    held, paused = case.plan.faults
    assert isinstance(held, Hold)
    assert held.start == At(0.498)
    assert held.end.seconds > paused.end.seconds > 15


def test_without_steps_there_is_nothing_to_aim_at():
    assert cases([]) == cases() == []
