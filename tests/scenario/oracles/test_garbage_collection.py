"""Garbage collection: what the collector takes has no owner that lives."""

import pytest

from kactors.api.objects import Object
from kactors.api.requests import ApiRequest, ApiResponse
from kactors.apiserver.authentication.user import User, service_account_user
from kactors.apiserver.server import ApiServer
from kactors.scenario.oracles.garbage_collection import GarbageCollection
from tests.scenario.oracles.stage import Stage, pod

COLLECTOR = service_account_user("kube-system", "generic-garbage-collector")
POD = pod("a", owner=("ReplicaSet", "web"))


def owner(*, deleted: bool = False) -> Object:
    """Return the pod's ReplicaSet."""
    metadata: Object = {"name": "web", "namespace": "default", "uid": "uid-of-web"}
    if deleted:
        metadata["deletionTimestamp"] = "2030-01-01T00:00:00Z"
    return {"apiVersion": "apps/v1", "kind": "ReplicaSet", "metadata": metadata}


class Deleting(Stage):
    """A stage with an apiserver whose audit names the user of each deletion."""

    def __init__(self) -> None:
        super().__init__(GarbageCollection)
        self.cluster.world.run_for(0.001)
        ((_, self.server),) = self.cluster.observer.of_kind(ApiServer)

    def deleted_by(self, user: User, code: int = 200, group: str = "") -> None:
        """Let a user have asked for the deletion of the pod."""
        request = ApiRequest("delete", group, "v1", "pods", "default", "a")
        for listener in self.server.audit:
            listener(user, request, ApiResponse(code))


@pytest.fixture
def stage() -> Deleting:
    """Give a stage with a pod and its owner."""
    made = Deleting()
    made.write(owner(), POD)
    return made


def test_what_nobody_owns_may_be_taken(stage: Deleting) -> None:
    stage.write(owner(deleted=True))
    stage.deleted_by(COLLECTOR)
    stage.delete(owner())
    stage.delete(POD)
    stage.deleted_by(COLLECTOR)

    assert stage.findings == []


def test_taking_what_is_owned_is_objected_to(stage: Deleting) -> None:
    """The oracle objects to pods that are gone, and to those that are only marked."""
    stage.deleted_by(COLLECTOR)
    stage.delete(POD)
    stage.deleted_by(COLLECTOR)

    assert stage.signatures == ["the collector deletes what is owned"] * 2
    assert "deleted pod a, though its owner ReplicaSet web still exists" in stage.findings[0].text


def test_others_may_delete_what_is_owned(stage: Deleting) -> None:
    stage.deleted_by(service_account_user("kube-system", "replicaset-controller"))
    stage.deleted_by(COLLECTOR, code=409)

    assert stage.findings == []


def test_orphans_in_the_end_are_objected_to(stage: Deleting) -> None:
    """An object whose owner is gone must have gone as well; while faults last it may stay."""
    stage.oracle.finish(converged=True)
    stage.delete(owner())
    stage.oracle.finish(converged=False)
    assert stage.findings == []

    stage.oracle.finish(converged=True)

    assert stage.signatures == ["an orphan is left"]


@pytest.mark.parametrize(
    "kept",
    [pod("b", owner=("ReplicaSet", "gone"), deleted=True), pod("b", owner=("Rollout", "gone"))],
    ids=["it is being deleted", "the kind of its owner is not served"],
)
def test_what_no_collector_can_remove_is_no_orphan(stage: Deleting, kept: Object) -> None:
    stage.write(kept)
    stage.oracle.finish(converged=True)

    assert stage.findings == []


def test_an_owner_in_another_namespace_is_named_as_the_cause(stage: Deleting) -> None:
    elsewhere = owner()
    elsewhere["metadata"]["namespace"] = "shop"
    stage.delete(owner())
    stage.write(elsewhere)
    stage.deleted_by(COLLECTOR)

    assert "ReplicaSet web is in namespace shop" in stage.findings[0].text


def test_a_namespaced_owner_of_a_cluster_scoped_object_is_named_as_the_cause(
    stage: Deleting,
) -> None:
    metadata = {"name": "n", "uid": "n", "ownerReferences": POD["metadata"]["ownerReferences"]}
    stage.write({"apiVersion": "v1", "kind": "Node", "metadata": metadata})
    stage.delete(POD)
    stage.delete(owner())
    stage.oracle.finish(converged=True)

    assert "cluster-scoped" in stage.findings[0].text


def test_a_run_goes_on_while_the_collector_has_work_left(stage: Deleting) -> None:
    assert not stage.oracle.waits()
    stage.delete(owner())
    assert stage.oracle.waits()
    stage.delete(POD)
    assert not stage.oracle.waits()


@pytest.mark.parametrize(
    ("deletions", "idle_s", "is_busy"),
    [
        (10, 0, True),
        (9, 0, False),
        (10, 6, False),
    ],
)
def test_a_collector_that_is_still_at_work_is_not_blamed_for_an_orphan(
    stage: Deleting, deletions: int, idle_s: int, is_busy: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    stage.delete(owner())
    for _ in range(deletions):
        stage.deleted_by(COLLECTOR)
    monkeypatch.setattr(type(stage.scene), "now_ns", stage.scene.now_ns + idle_s * 10**9)
    stage.oracle.finish(converged=True)

    assert (len(stage.scene.limits_met), len(stage.findings)) == (is_busy, not is_busy)


def custom_orphan(stage: Stage) -> Object:
    """Define a kind with the plural ``pods``, and return an object of it with the pod's name."""
    version = {"name": "v1", "served": True, "storage": True}
    spec = {
        "group": "example.com",
        "scope": "Namespaced",
        "names": {"kind": "Peapod", "plural": "pods"},
        "versions": [version | {"schema": {"openAPIV3Schema": {"type": "object"}}}],
    }
    metadata = {"name": "pods.example.com", "uid": "uid-of-definition"}
    kind = {"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition"}
    stage.write(kind | {"metadata": metadata, "spec": spec})
    metadata = pod("a", owner=("ReplicaSet", "gone"), uid="uid-of-peapod")["metadata"]
    return {"apiVersion": "example.com/v1", "kind": "Peapod", "metadata": metadata}


def test_a_custom_object_can_be_an_orphan(stage: Deleting) -> None:
    stage.write(custom_orphan(stage))
    stage.oracle.finish(converged=True)

    assert stage.findings[0].text.startswith("Peapod a still exists")


def test_a_deletion_is_not_taken_for_that_of_a_namesake_in_another_group(stage: Deleting) -> None:
    stage.write(custom_orphan(stage))
    stage.deleted_by(COLLECTOR, group="example.com")

    assert stage.findings == []


def test_an_event_is_no_orphan_because_the_collector_ignores_events(stage: Deleting) -> None:
    stage.write(pod("b", owner=("ReplicaSet", "gone")) | {"kind": "Event"})
    stage.oracle.finish(converged=True)

    assert stage.findings == []
