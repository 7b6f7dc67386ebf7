"""The eviction of a pod is traced to the fault or the taint that has caused it, not to others."""

import pytest

from kactors.faults import At, Cut, Delay, For, Pause, StopActor
from kactors.scenario import Constant
from tests.scenario.why.planting import Clusters, fate
from tests.scenario.why.test_causes import BRIEFLY, HASTY, NOW, pod, taint

pytestmark = pytest.mark.slow

LATE = {"start": At(50), "end": For(1)}
PATIENT = [
    {"key": key, "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": seconds}
    for key, seconds in (("first", 4), ("second", 300))
]


@pytest.fixture(scope="module")
def clusters():
    with Clusters() as started:
        yield started


@pytest.mark.parametrize(
    ("cause", "bystanders"),
    [
        (Cut("n1", "m1", **NOW), (Pause("n1", **BRIEFLY), Pause("n1", **LATE))),
        (StopActor("n1/kubelet", **NOW), (Delay("n1", "m1", Constant(0.01), **LATE),)),
    ],
)
def test_a_brief_fault_is_not_blamed_for_the_loss_of_a_node(clusters, cause, bystanders):
    (text,) = clusters.answers(fate("db", pod(tolerations=HASTY), cause, *bystanders, until=70))

    assert f" s: the fault {type(cause).__name__}(" in text
    assert type(bystanders[0]).__name__ not in text


def test_a_later_taint_that_is_still_tolerated_is_not_blamed(clusters):
    steps = taint("first"), taint("first", "second", at_s=7)
    (text,) = clusters.answers(fate("db", pod(tolerations=PATIENT), *steps))

    assert "the taint first:NoExecute" in text
    assert "second" not in text
