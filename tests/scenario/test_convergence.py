"""The convergence of a cluster, and parts that cannot converge."""

import pytest

from kactors.api.objects import Object
from kactors.scenario.runner.convergence import held_up

SET: Object = {"metadata": {"name": "db", "uid": "1"}}


def pod(owner: str, node: str) -> Object:
    """Return a pod of a StatefulSet."""
    reference = {"kind": "StatefulSet", "name": "db", "uid": owner, "controller": True}
    return {"metadata": {"ownerReferences": [reference]}, "spec": {"nodeName": node}}


@pytest.mark.parametrize(
    ("pods", "expected"),
    [
        ([pod("1", "n1"), pod("1", "")], False),
        ([pod("1", "n1"), pod("1", "n2")], True),
        ([pod("2", "n2")], False),
    ],
)
def test_a_stateful_set_waits_for_its_pod_on_a_node_that_is_never_healed(
    pods: list[Object], expected: bool
) -> None:
    """Nobody may take its place, and no other set waits."""
    assert held_up(SET, pods, ("m1", "n1")) == expected


@pytest.mark.parametrize(("phase", "expected"), [("Running", True), ("Succeeded", False)])
def test_a_job_waits_only_for_a_pod_that_has_not_ended(phase: str, expected: bool) -> None:
    pods = [pod("1", "n2") | {"status": {"phase": phase}}]
    assert held_up(SET | {"kind": "Job"}, pods, ("m1", "n1")) == expected
