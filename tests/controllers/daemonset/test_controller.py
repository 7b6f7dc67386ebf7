"""Tests of DaemonSets before an apiserver."""

from itertools import pairwise

import pytest

from kactors.api.codec import decode_request
from kactors.api.errors import Forbidden
from kactors.api.meta import is_being_deleted
from kactors.api.requests import ApiRequest, ApiResponse
from kactors.controllers.daemonset.controller import DaemonSetController
from kactors.controllers.daemonset.decisions import target_node
from kactors.runtime import sleep
from tests.controllers.cluster import ControlPlane, LifecycleApiServer
from tests.controllers.daemonset.test_decisions import daemon_set
from tests.controllers.objects import node, template


def bind(plane: ControlPlane) -> None:
    """Let every pod run on the node that it is meant for."""
    for key, (body, _) in list(plane.store.objects.items()):
        if key[1] == "pods":
            pod = decode_request(body)
            if not pod["spec"].get("nodeName"):
                pod["spec"]["nodeName"] = target_node(pod)
                plane.store.write(key, pod)
    plane.kubelet()


def places(plane: ControlPlane) -> list[str]:
    """Return the nodes of pods that are not leaving."""
    return sorted(target_node(obj) for obj in plane.objects("pods").values()
                  if not is_being_deleted(obj))  # fmt: skip


def test_daemons_follow_nodes_and_templates() -> None:
    """Each node has one pod; nodes come and go; an update replaces one after the other."""
    with ControlPlane() as plane:
        plane.run(DaemonSetController)
        for name in ("a", "b", "c"):
            plane.create("nodes", node(name))
        plane.create("daemonsets", daemon_set())
        plane.settle()
        assert places(plane) == ["a", "b", "c"]
        bind(plane)
        plane.create("nodes", node("d"))
        plane.settle()
        bind(plane)
        assert places(plane) == ["a", "b", "c", "d"]
        plane.delete("nodes", "b")
        plane.settle()
        assert places(plane) == ["a", "b", "c", "d"]  # until the pod collector has been there
        (lost,) = (key for key, pod in plane.objects("pods").items() if target_node(pod) == "b")
        plane.delete("pods", lost)
        plane.settle()
        assert places(plane) == ["a", "c", "d"]
        plane.set("nodes", "c", [{"key": "own", "effect": "NoExecute"}], "spec", "taints")
        plane.settle()
        assert places(plane) == ["a", "d"]
        bind(plane)
        plane.set("daemonsets", "default/agent", template("web:2"), "spec", "template")
        for _ in range(8):
            plane.settle(2.0)
            assert len(places(plane)) >= 1
            bind(plane)
        plane.settle()
        images = {obj["spec"]["containers"][0]["image"] for obj in plane.objects("pods").values()}
        assert images == {"web:2"}
        status = plane.objects("daemonsets")["default/agent"]["status"]
        assert status["updatedNumberScheduled"] == status["numberAvailable"] == 2
        assert len(plane.names("controllerrevisions")) == 2


def test_a_taint_that_keeps_new_pods_away_leaves_the_counts() -> None:
    """As upstream, where such a change of a node has no daemon looked at."""
    with ControlPlane() as plane:
        plane.run(DaemonSetController)
        plane.create("nodes", node("a"))
        plane.create("daemonsets", daemon_set())
        plane.settle()
        bind(plane)
        plane.settle()
        before = plane.objects("daemonsets")["default/agent"]["status"]
        assert before["desiredNumberScheduled"] == 1
        plane.set("nodes", "a", [{"key": "wet", "effect": "NoSchedule"}], "spec", "taints")
        plane.settle()
        assert plane.objects("daemonsets")["default/agent"]["status"] == before
        away = [{"key": "own", "effect": "NoSchedule"}]
        plane.create("nodes", node("b", spec={"taints": away}))
        plane.settle()
        plane.delete("nodes", "b")
        plane.settle()
        assert plane.objects("daemonsets")["default/agent"]["status"] == before
        assert places(plane) == ["a"]


def test_pods_that_have_ended_go_though_no_others_may_come() -> None:
    """As upstream, which creates and deletes in one go, whatever becomes of either."""

    def quota(request: ApiRequest) -> Forbidden | None:
        if request.verb == "create" and request.resource == "pods":
            return Forbidden("pods", "", "exceeded quota")
        return None

    with ControlPlane() as plane:
        plane.run(DaemonSetController)
        plane.create("nodes", node("a"))
        plane.create("daemonsets", daemon_set())
        plane.settle()
        bind(plane)
        plane.all[0].before = quota
        plane.create("nodes", node("b"))
        plane.kubelet(phase="Succeeded")
        plane.settle()
        assert places(plane) == []
        plane.all[0].before = lambda _: None
        plane.kubelet()
        plane.settle(30.0)
        assert places(plane) == ["a", "b"]
        reasons = {obj["reason"] for obj in plane.objects("events").values()}
        assert {"SucceededDaemonPod", "FailedCreate"} <= reasons


@pytest.mark.slow
def test_failed_pods_are_replaced_less_and_less_often() -> None:
    """A kubelet that rejects each of them is left alone for ever longer, until all has been well.

    Upstream's pause doubles from one second, and begins anew half an hour after the last.
    """
    seconds: list[float] = []

    def watch(request: ApiRequest) -> None:
        if request.verb == "delete" and request.resource == "pods":
            seconds.append(plane.world.time)

    def reject(rounds: int) -> None:
        for _ in range(rounds):
            bind(plane)
            plane.kubelet(phase="Failed")
            plane.settle(0.25)

    with ControlPlane() as plane:
        plane.run(DaemonSetController)
        plane.all[0].before = watch
        plane.create("nodes", node("a"))
        plane.create("daemonsets", daemon_set())
        plane.settle()
        reject(40)
        assert [round(later - before) for before, later in pairwise(seconds)] == [1, 2, 4]
        plane.settle(10.0)
        bind(plane)
        plane.settle(1801.0)
        seconds.clear()
        reject(8)
        assert len(seconds) == 2
        events = plane.objects("events").values()
        assert "FailedDaemonPod" in {event["reason"] for event in events}


def test_a_deleted_revision_is_stored_again() -> None:
    with ControlPlane() as plane:
        plane.run(DaemonSetController)
        plane.create("daemonsets", daemon_set())
        plane.settle()
        (key,) = plane.objects("controllerrevisions")
        plane.delete("controllerrevisions", key)
        plane.settle()
        assert list(plane.objects("controllerrevisions")) == [key]


def test_the_seed_decides_on_which_node_an_update_begins() -> None:
    def spared(seed: int) -> str:
        with ControlPlane(seed=seed) as plane:
            plane.run(DaemonSetController)
            for name in "ab":
                plane.create("nodes", node(name))
            plane.create("daemonsets", daemon_set())
            plane.settle()
            bind(plane)
            plane.settle()
            plane.set("daemonsets", "default/agent", template("web:2"), "spec", "template")
            plane.settle()
            return "".join(places(plane))

    assert set(map(spared, range(8))) == {"a", "b"}


def test_the_pod_of_a_deleted_namesake_hides_that_a_node_has_become_suitable() -> None:
    with ControlPlane() as plane:
        plane.run(DaemonSetController)
        plane.create("nodes", node("a"))
        plane.create("daemonsets", daemon_set())
        plane.settle()
        bind(plane)
        plane.delete("daemonsets", "default/agent")
        plane.set("nodes", "a", [{"key": "own", "effect": "NoSchedule"}], "spec", "taints")
        plane.create("daemonsets", daemon_set())
        plane.settle()
        plane.set("nodes", "a", [], "spec", "taints")
        plane.settle()
        assert places(plane) == ["a"]
        plane.create("nodes", node("b"))
        plane.settle()
        assert places(plane) == ["a", "a", "b"]


def test_a_node_that_registers_again_with_a_taint_loses_its_daemon() -> None:
    with ControlPlane() as plane:
        plane.run(DaemonSetController)
        plane.create("nodes", node("a"))
        plane.create("daemonsets", daemon_set())
        plane.settle()
        bind(plane)
        plane.settle()
        plane.delete("nodes", "a")
        plane.create("nodes", node("a", spec={"taints": [{"key": "own", "effect": "NoExecute"}]}))
        plane.settle()
        assert places(plane) == []


class SlowRevisions(LifecycleApiServer):
    """Takes a second to store a ControllerRevision."""

    async def carry_out(self, request: ApiRequest) -> ApiResponse:
        if (request.verb, request.resource) == ("create", "controllerrevisions"):
            await sleep(1.0)
        return await super().carry_out(request)


def test_a_pod_that_goes_while_the_revision_is_stored_counts_as_unavailable() -> None:
    for seed in range(3):
        with ControlPlane(seed, SlowRevisions) as plane:
            plane.run(DaemonSetController)
            for name in "abc":
                plane.create("nodes", node(name))
            plane.create("daemonsets", daemon_set())
            plane.settle()
            bind(plane)
            plane.settle()
            plane.set("daemonsets", "default/agent", template("web:2"), "spec", "template")
            plane.settle(0.5)
            plane.delete("pods", next(iter(plane.objects("pods"))))
            plane.settle()
            assert len(places(plane)) == 2
