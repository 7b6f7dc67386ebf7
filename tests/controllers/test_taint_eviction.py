"""Tests of pods that nodes send away."""

import pytest

from kactors.api.errors import Forbidden
from kactors.api.meta import get_condition, is_being_deleted
from kactors.api.requests import ApiRequest
from kactors.controllers.taint_eviction import TaintEvictionController
from tests.controllers.cluster import ControlPlane
from tests.controllers.objects import node, pod

PATIENT = [{"key": "silent", "operator": "Exists", "tolerationSeconds": 60}]


def messages(plane: ControlPlane) -> list[str]:
    """Return what was said about evictions, and how often."""
    found = []
    for obj in plane.objects("events").values():
        found += [obj["message"].partition(" of")[0].partition(" Pod")[0]] * obj.get("count", 1)
    return sorted(found)


def test_evictions_are_announced_and_taken_back() -> None:
    """A pod waits for its time, unless another taint gives it none; one without taints stays."""
    silent, off = {"key": "silent", "effect": "NoExecute"}, {"key": "off", "effect": "NoExecute"}
    with ControlPlane() as plane:
        plane.run(TaintEvictionController)
        plane.create("nodes", node("n1"))
        plane.create("pods", pod("a", spec={"nodeName": "n1", "tolerations": PATIENT}))
        plane.settle()
        plane.set("nodes", "n1", [silent], "spec", "taints")
        plane.settle(30.0)
        assert messages(plane) == []
        plane.set("nodes", "n1", [], "spec", "taints")
        plane.settle()
        assert messages(plane) == ["Cancelling deletion"]
        plane.set("nodes", "n1", [silent], "spec", "taints")
        plane.settle(40.0)
        assert not is_being_deleted(plane.objects("pods")["default/a"])
        plane.set("nodes", "n1", [silent, off], "spec", "taints")
        plane.settle()
        found = plane.objects("pods")["default/a"]
        assert is_being_deleted(found)
        condition = get_condition(found, "DisruptionTarget")
        assert condition is not None
        assert condition["reason"] == "DeletionByTaintManager"
        assert messages(plane) == ["Cancelling deletion"] * 2 + ["Marking for deletion"]


def test_an_eviction_that_fails_is_given_up() -> None:
    """Five tries at once, none until the taints change: upstream has it so, too (k8s#140639)."""
    tries = 0

    def refuse(request: ApiRequest) -> Forbidden | None:
        nonlocal tries
        if request.verb == "delete" and request.resource == "pods":
            tries += 1
            return Forbidden("pods", "a", "a webhook denied the request")
        return None

    off, also = ({"key": key, "effect": "NoExecute"} for key in ("off", "also"))
    with ControlPlane() as plane:
        plane.all[0].before = refuse
        plane.run(TaintEvictionController)
        plane.create("nodes", node("n1"))
        plane.create("pods", pod("a", node="n1"))
        plane.set("nodes", "n1", [off], "spec", "taints")
        plane.settle(60.0)
        assert tries == 5
        plane.all[0].before = lambda _: None
        plane.settle(600.0)
        assert not is_being_deleted(plane.objects("pods")["default/a"])
        plane.set("nodes", "n1", [off, also], "spec", "taints")
        plane.settle()
        assert is_being_deleted(plane.objects("pods")["default/a"])


@pytest.mark.parametrize("seconds", [0, 10, 60, 600, None])
def test_another_tolerated_taint_keeps_the_time_of_an_eviction(seconds: int | None) -> None:
    """Only one that is tolerated for ever cancels it."""
    tolerations = [*PATIENT, {"key": "off", "operator": "Exists", "tolerationSeconds": seconds}]
    with ControlPlane() as plane:
        plane.run(TaintEvictionController)
        plane.create("nodes", node("n1"))
        plane.create("pods", pod("a", spec={"nodeName": "n1", "tolerations": tolerations}))
        for key in ("silent", "off"):
            plane.set("nodes", "n1", [{"key": key, "effect": "NoExecute"}], "spec", "taints")
            plane.settle(29.0)
        assert not is_being_deleted(plane.objects("pods")["default/a"])
        plane.settle()
        assert is_being_deleted(plane.objects("pods")["default/a"]) == (seconds is not None)
