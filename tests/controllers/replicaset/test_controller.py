"""Tests of ReplicaSets before an apiserver."""

from itertools import pairwise

import pytest

from kactors.api.codec import decode_request
from kactors.api.errors import ApiError, Forbidden, InternalError
from kactors.api.meta import is_being_deleted, owner_of_controller
from kactors.api.objects import replaced, without
from kactors.api.requests import ApiRequest
from kactors.controllers.replicaset.controller import (
    ReplicaSetController,
    ReplicationControllerController,
)
from tests.controllers.cluster import ControlPlane
from tests.controllers.objects import pod, replica_set


def test_pods_come_and_go() -> None:
    """There are as many pods as asked for, after they were asked for, and after one is lost."""
    with ControlPlane() as plane:
        plane.run(ReplicaSetController)
        plane.create("replicasets", replica_set("web", replicas=5))
        plane.settle()
        assert len(plane.names("pods")) == 5
        plane.kubelet()
        plane.settle()
        status = plane.objects("replicasets")["default/web"]["status"]
        assert (status["replicas"], status["readyReplicas"], status["availableReplicas"]) == (
            5, 5, 5,
        )  # fmt: skip
        victim = plane.names("pods")[0]
        plane.delete("pods", f"default/{victim}", gracePeriodSeconds=0)
        plane.settle()
        assert len(plane.names("pods")) == 5
        assert victim not in plane.names("pods")
        plane.kubelet()
        plane.update("replicasets", "default/web", lambda it: replaced(it, 2, "spec", "replicas"))
        plane.settle()
        leaving = [key for key, pod in plane.objects("pods").items() if is_being_deleted(pod)]
        assert len(leaving) == 3
        plane.kubelet()
        plane.settle()
        assert len(plane.names("pods")) == 2


def test_orphans_are_adopted_and_strangers_released() -> None:
    """A pod that matches is taken; one that matches no more is let go and replaced."""
    with ControlPlane() as plane:
        plane.create("pods", pod("orphan", labels={"app": "web"}))
        plane.run(ReplicaSetController)
        plane.create("replicasets", replica_set("web", replicas=2))
        plane.settle()
        assert len(plane.names("pods")) == 2
        owner = owner_of_controller(plane.objects("pods")["default/orphan"])
        assert owner is not None
        assert owner["name"] == "web"
        plane.update("pods", "default/orphan", lambda it: without(it, "metadata", "labels"))
        plane.settle()
        assert owner_of_controller(plane.objects("pods")["default/orphan"]) is None
        assert len(plane.names("pods")) == 3


@pytest.mark.parametrize(
    "refusal",
    [
        Forbidden("pods", "", "exceeded quota"),
        InternalError('failed calling webhook "image-policy": service "image-policy" not found'),
    ],
    ids=lambda refusal: refusal.reason,
)
def test_a_refusal_is_told_and_overcome(refusal: ApiError) -> None:
    """While pods are refused the status says so; afterwards they are there, and no more of them."""
    refused = [0]

    def quota(request: ApiRequest) -> ApiError | None:
        if request.verb == "create" and request.resource == "pods":
            refused[0] += 1
            return refusal
        return None

    with ControlPlane() as plane:
        plane.all[0].before = quota
        plane.run(ReplicaSetController)
        plane.create("replicasets", replica_set("web", replicas=50))
        plane.settle(1.0)
        (condition,) = plane.objects("replicasets")["default/web"]["status"]["conditions"]
        assert condition["reason"] == "FailedCreate"
        assert refused[0] < 50
        plane.all[0].before = lambda _: None
        plane.settle(30.0)
        assert len(plane.names("pods")) == 50
        assert "conditions" not in plane.objects("replicasets")["default/web"]["status"]


def test_a_replication_controller_is_kept_in_the_same_way() -> None:
    """Its selector is a map of labels; pods that fit are adopted."""
    with ControlPlane() as plane:
        plane.run(ReplicationControllerController)
        plane.create("pods", pod("loose", labels={"app": "web"}))
        wanted = replica_set("web", replicas=3)
        selector = wanted["spec"]["selector"]["matchLabels"]
        wanted = {**replaced(wanted, selector, "spec", "selector"), "apiVersion": "v1",
                  "kind": "ReplicationController"}  # fmt: skip
        plane.create("replicationcontrollers", wanted)
        plane.settle()
        owners = [owner_of_controller(obj) for obj in plane.objects("pods").values()]
        assert [owner and owner["kind"] for owner in owners] == ["ReplicationController"] * 3
        assert "loose" in plane.names("pods")


def test_no_status_is_written_twice() -> None:
    """The controller decides nothing before its cache shows the status that it wrote last."""
    with ControlPlane() as plane:
        plane.run(ReplicaSetController)
        plane.create("replicasets", replica_set("web", replicas=20))
        plane.settle()
        plane.kubelet()
        plane.settle()
        (server,) = plane.servers.values()
        written = [decode_request(request.body)["status"] for request in server.requests
                   if request.subresource == "status"]  # fmt: skip
        assert written[-1]["availableReplicas"] == 20
        assert all(before != after for before, after in pairwise(written))


def test_a_set_without_a_controller_ignores_crowded_nodes() -> None:
    with ControlPlane() as plane:
        for name, node in (("a", "n1"), ("b", "n1"), ("young", "n2")):
            plane.settle(100)
            plane.create("pods", pod(name, node=node, labels={"app": "web"}))
            plane.kubelet()
        plane.run(ReplicaSetController)
        plane.create("replicasets", replica_set("web", replicas=2))
        plane.settle()
        plane.kubelet()
        assert plane.names("pods") == ["a", "b"]


def test_a_pod_that_has_ended_is_not_released() -> None:
    with ControlPlane() as plane:
        plane.run(ReplicaSetController)
        plane.create("replicasets", replica_set("web", replicas=1))
        plane.settle()
        (key,) = plane.objects("pods")
        plane.kubelet(phase="Failed")
        plane.set("pods", key, {}, "metadata", "labels")
        plane.settle()
        assert owner_of_controller(plane.objects("pods")[key]) is not None


def test_an_expected_pod_that_appears_during_an_adoption_is_not_created_again() -> None:
    class Expecting(ReplicaSetController):
        def on_leading(self) -> None:
            self.expectations.expect_creations("default/web", 1)

    with ControlPlane() as plane:
        owner = plane.create("replicasets", replica_set("web", replicas=2))
        plane.create("pods", pod("orphan", labels={"app": "web"}))
        created = []

        def arrive(request: ApiRequest) -> None:
            if (request.verb, request.resource) == ("get", "replicasets"):
                late = pod("late", labels={"app": "web"}, owner=owner)
                late = without(late, "metadata", "resourceVersion")
                plane.store.write(("", "pods", "default", "late"), late)
            elif (request.verb, request.resource) == ("create", "pods"):
                created.append(request)

        plane.all[0].before = arrive
        plane.run(Expecting)
        plane.settle()
        assert not created
        assert plane.names("pods") == ["late", "orphan"]
