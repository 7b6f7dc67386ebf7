"""Tests of how far and how fast an autoscaler goes.

Source: kubernetes pkg/controller/podautoscaler/horizontal_test.go: TestConvertDesiredReplicasWithRules,
TestScalingWithRules, TestStabilizeRecommendation and their likes.
"""  # noqa: E501 - names of tests

import pytest

from kactors.api.objects import Object
from kactors.controllers.podautoscaler.scaling_rules import (
    ScaleEvent,
    ScalingHistory,
    limited,
    limited_by_behavior,
    message_of,
)
from kactors.controllers.pods import SECOND

NOW = 10_000 * SECOND


def ago(replicas: int, seconds: int) -> ScaleEvent:
    """Return what happened some seconds ago."""
    return ScaleEvent(replicas, NOW - seconds * SECOND)


@pytest.mark.parametrize(
    ("current", "desired", "replicas", "limit"),
    [
        (5, 7, 7, "DesiredWithinRange"),
        (3, 1, 2, "TooFewReplicas"),
        (1, 10, 4, "ScaleUpLimit"),  # the least that it may always grow to
        (3, 10, 6, "ScaleUpLimit"),  # at most twice as many
        (8, 30, 15, "TooManyReplicas"),
    ],
)
def test_without_behavior(current: int, desired: int, replicas: int, limit: str) -> None:
    """Between 2 and 15 replicas."""
    found = limited(ScalingHistory(), current, desired, 2, 15, NOW)
    assert (found.replicas, found.limit) == (replicas, limit)
    assert found.is_limited == (limit != "DesiredWithinRange")
    assert message_of(found.limit)


def test_it_shrinks_to_the_most_that_was_wanted_in_five_minutes() -> None:
    """Older wishes are forgotten, the new one is remembered."""
    history = ScalingHistory([ago(9, 301), ago(7, 299), ago(4, 10)])
    found = limited(history, 9, 3, 1, 15, NOW)
    assert (found.replicas, found.stabilized) == (7, "ScaleDownStabilized")
    assert history.recommendations[-1] == ScaleEvent(3, NOW)
    history.forget_before(NOW - 300 * SECOND)
    assert [recommendation.replicas for recommendation in history.recommendations] == [7, 4, 3]


def rules(select: str = "Max", window: int = 0, **policies: tuple[int, int]) -> Object:
    """Return the rules of one direction, with policies as value and period."""
    listed = [{"type": kind, "value": value, "periodSeconds": period}
              for kind, (value, period) in policies.items()]  # fmt: skip
    return {"selectPolicy": select, "stabilizationWindowSeconds": window, "policies": listed}


@pytest.mark.parametrize(
    ("direction", "desired", "replicas", "limit"),
    [
        (rules(Pods=(4, 60)), 30, 14, "ScaleUpLimit"),
        (rules(Percent=(25, 60)), 30, 13, "ScaleUpLimit"),
        (rules(Pods=(4, 60), Percent=(100, 60)), 30, 20, "ScaleUpLimit"),
        (rules("Min", Pods=(4, 60), Percent=(100, 60)), 30, 14, "ScaleUpLimit"),
        (rules("Disabled", Pods=(4, 60)), 30, 10, "ScaleUpLimit"),
        (rules(Pods=(100, 60)), 60, 50, "TooManyReplicas"),
        (rules(Pods=(4, 60)), 5, 6, "ScaleDownLimit"),
        (rules(Percent=(25, 60)), 5, 7, "ScaleDownLimit"),
        (rules(Pods=(1, 60), Percent=(50, 60)), 1, 5, "ScaleDownLimit"),
        (rules("Min", Pods=(1, 60), Percent=(50, 60)), 1, 9, "ScaleDownLimit"),
        (rules("Disabled", Pods=(1, 60)), 1, 10, "ScaleDownLimit"),
        (rules(Pods=(100, 60)), 1, 2, "TooFewReplicas"),
        (rules(Pods=(4, 60)), 12, 12, "DesiredWithinRange"),
    ],
)
def test_policies(direction: Object, desired: int, replicas: int, limit: str) -> None:
    """From 10 replicas, between 2 and 50."""
    behavior = {"scaleUp": direction, "scaleDown": direction}
    found = limited_by_behavior(behavior, ScalingHistory(), 10, desired, 2, 50, NOW)
    assert (found.replicas, found.limit) == (replicas, limit)


def test_what_was_added_in_the_period_counts() -> None:
    """So did what was removed: a policy looks at the number at the period's beginning."""
    history = ScalingHistory(added=[ago(3, 59), ago(9, 61)], removed=[ago(1, 30)])
    behavior = {"scaleUp": rules(Pods=(4, 60)), "scaleDown": rules(Pods=(4, 60))}
    assert limited_by_behavior(behavior, history, 10, 30, 1, 50, NOW).replicas == 12
    assert limited_by_behavior(behavior, history, 10, 1, 1, 50, NOW).replicas == 4


@pytest.mark.parametrize(
    ("recent", "desired", "replicas"),
    [([12, 20], 30, 12), ([12, 20], 11, 11), ([8, 5], 2, 8), ([12, 8], 30, 10)],
)
def test_windows_of_both_directions(recent: list[int], desired: int, replicas: int) -> None:
    """Up to the least, down to the most that was wanted lately; between them nothing changes."""
    free = rules(window=60, Pods=(100, 60))
    history = ScalingHistory([ago(change, 30) for change in recent])
    behavior = {"scaleUp": free, "scaleDown": free}
    found = limited_by_behavior(behavior, history, 10, desired, 1, 50, NOW)
    assert found.replicas == replicas


def test_a_percentage_errs_as_upstreams() -> None:
    """1.1 is a little more than it says."""
    behavior = {"scaleUp": rules(Percent=(10, 60)), "scaleDown": rules()}
    assert limited_by_behavior(behavior, ScalingHistory(), 100, 300, 1, 500, NOW).replicas == 111


def test_a_scaling_replaces_one_that_is_too_old_for_its_own_direction() -> None:
    """The longer period of the other direction then begins at 8 replicas, and not at 4."""
    behavior = {"scaleUp": rules(Pods=(4, 15)), "scaleDown": rules(Pods=(1, 600))}
    history = ScalingHistory()
    history.note_scaling(behavior, 4, 8, NOW - 60 * SECOND)
    history.note_scaling(behavior, 8, 12, NOW - 30 * SECOND)
    assert limited_by_behavior(behavior, history, 12, 1, 1, 50, NOW).replicas == 7
