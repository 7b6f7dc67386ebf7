"""Tests of how long a pod stays where it should not."""

from math import inf

import pytest

from kactors.api.objects import Object
from kactors.controllers.taint_eviction import no_execute_taints, tolerated_for
from tests.controllers.objects import node, pod


def taint(key: str) -> Object:
    """Return a taint that sends pods away."""
    return {"key": key, "effect": "NoExecute"}


def toleration(key: str, seconds: int | None = None) -> Object:
    """Return a toleration, for some time or for ever."""
    found: Object = {"key": key, "operator": "Exists"}
    return found if seconds is None else {**found, "tolerationSeconds": seconds}


@pytest.mark.parametrize(
    ("tolerations", "expected"),
    [
        ([], 0.0),
        ([toleration("a")], 0.0),
        ([toleration("a"), toleration("b")], inf),
        ([toleration("a", 300), toleration("b", 60)], 60.0),
        ([toleration("a", 300), toleration("b")], 300.0),
        ([toleration("a", -5), toleration("b")], 0.0),
    ],
)
def test_the_shortest_time_counts(tolerations: list[Object], expected: float) -> None:
    """Every taint must be tolerated; of the times, the shortest counts."""
    assert tolerated_for(pod(spec={"tolerations": tolerations}), [taint("a"), taint("b")]) == (
        expected
    )


def test_without_taints_a_pod_stays() -> None:
    """Taints of other effects send nobody away."""
    assert tolerated_for(pod(), no_execute_taints(node("n"))) == inf
    blocked = node("n", spec={"taints": [{"key": "a", "effect": "NoSchedule"}, taint("b")]})
    assert no_execute_taints(blocked) == [taint("b")]


def test_the_first_toleration_of_a_taint_counts() -> None:
    """One that covers it as well, for another time, is not looked at."""
    tolerations = [toleration("a", 300), toleration("a", 60)]
    assert tolerated_for(pod(spec={"tolerations": tolerations}), [taint("a")]) == 300.0


ONE, TWO = {**taint("one"), "value": "1"}, {**taint("two"), "value": "2"}


def tolerating(of: Object, seconds: int | None = None) -> Object:
    """Return the toleration of one taint and its value."""
    return of if seconds is None else {**of, "tolerationSeconds": seconds}


@pytest.mark.parametrize(
    ("taints", "tolerations", "expected"),
    [
        ([], [], inf),
        ([ONE], [], 0.0),
        ([ONE], [tolerating(ONE, 100)], 100.0),
        ([ONE], [tolerating(ONE)], inf),
        ([ONE], [tolerating(TWO)], 0.0),
        ([ONE], [{**ONE, "value": "2"}], 0.0),
        ([ONE, TWO], [tolerating(ONE, 100)], 0.0),
        ([ONE, TWO], [tolerating(ONE, 1), tolerating(TWO, 100)], 1.0),
    ],
)
def test_taints_are_tolerated_with_their_values(
    taints: list[Object], tolerations: list[Object], expected: float
) -> None:
    """Rows of upstream's ``TestCreatePod`` and ``TestUpdateNode`` for taint evictions."""
    assert tolerated_for(pod(spec={"tolerations": tolerations}), taints) == expected
