"""Tests of StatefulSets before an apiserver."""

import pytest

from kactors.api.errors import ApiError, Forbidden
from kactors.api.objects import replaced
from kactors.api.requests import ApiRequest
from kactors.controllers.history import REVISIONS
from kactors.controllers.statefulset.controller import StatefulSetController
from tests.controllers.cluster import ControlPlane
from tests.controllers.objects import pod, template
from tests.controllers.statefulset.test_decisions import stateful_set


def images(plane: ControlPlane) -> list[str]:
    """Return the images of the pods by name."""
    return [obj["spec"]["containers"][0]["image"] for obj in plane.objects("pods").values()]


@pytest.mark.slow
def test_pods_in_order_with_volumes_and_history() -> None:
    """Pods come one by one with claims of their own; updates leave a history; claims stay."""
    claim = {"metadata": {"name": "data"}, "spec": {"accessModes": ["ReadWriteOnce"]}}
    with ControlPlane() as plane:
        plane.run(StatefulSetController)
        wanted = stateful_set(volumeClaimTemplates=[claim], revisionHistoryLimit=1)
        plane.create("statefulsets", wanted)
        plane.settle()
        assert plane.names("pods") == ["db-0"]
        for _ in range(3):
            plane.kubelet()
            plane.settle()
        assert plane.names("pods") == ["db-0", "db-1", "db-2"]
        assert plane.names("persistentvolumeclaims") == ["data-db-0", "data-db-1", "data-db-2"]
        for number in (2, 3, 4):
            plane.set("statefulsets", "default/db", template(f"web:{number}"), "spec", "template")
            for _ in range(10):
                plane.settle(2.0)
                plane.kubelet()
            plane.settle()
            assert images(plane) == [f"web:{number}"] * 3
        assert len(plane.names("controllerrevisions")) == 2
        status = plane.objects("statefulsets")["default/db"]["status"]
        assert status["currentRevision"] == status["updateRevision"]
        plane.update("statefulsets", "default/db", lambda it: replaced(it, 1, "spec", "replicas"))
        for _ in range(4):
            plane.settle(2.0)
            plane.kubelet()
        plane.settle()
        assert plane.names("pods") == ["db-0"]
        assert len(plane.names("persistentvolumeclaims")) == 3


def test_a_pod_that_is_leaving_keeps_its_name() -> None:
    """As long as a pod on a silent node has not gone, there is no other of its name."""
    with ControlPlane() as plane:
        plane.run(StatefulSetController)
        plane.create("statefulsets", stateful_set(replicas=1))
        plane.settle()
        plane.kubelet()
        plane.delete("pods", "default/db-0")
        plane.settle(400.0)
        (uid,) = [obj["metadata"]["uid"] for obj in plane.objects("pods").values()]
        plane.kubelet()
        plane.settle()
        (another,) = [obj["metadata"]["uid"] for obj in plane.objects("pods").values()]
        assert uid != another


def test_a_new_pod_waits_for_a_claim_that_goes_with_the_old_one() -> None:
    """Scaled down and up again, a replica begins with a volume of its own."""
    claim = {"metadata": {"name": "data"}, "spec": {"accessModes": ["ReadWriteOnce"]}}
    policy = {"whenScaled": "Delete", "whenDeleted": "Retain"}
    with ControlPlane() as plane:
        plane.run(StatefulSetController)
        plane.create("statefulsets", stateful_set(
            replicas=1, volumeClaimTemplates=[claim], persistentVolumeClaimRetentionPolicy=policy,
        ))  # fmt: skip
        plane.settle()
        plane.kubelet()
        plane.set("statefulsets", "default/db", 0, "spec", "replicas")
        plane.settle()
        (owner,) = plane.objects("persistentvolumeclaims")["default/data-db-0"]["metadata"][
            "ownerReferences"]  # fmt: skip
        assert (owner["kind"], owner["name"]) == ("Pod", "db-0")
        plane.kubelet()
        plane.set("statefulsets", "default/db", 1, "spec", "replicas")
        plane.settle()
        assert plane.names("pods") == []
        plane.delete("persistentvolumeclaims", "default/data-db-0")  # by the garbage collector
        plane.settle(30.0)
        assert plane.names("pods") == [], "as upstream, nothing wakes the controller"
        plane.set("statefulsets", "default/db", {"a": "b"}, "metadata", "annotations")
        plane.settle()
        assert plane.names("pods") == ["db-0"]
        (claim,) = plane.objects("persistentvolumeclaims").values()
        assert "ownerReferences" not in claim["metadata"]


def test_a_claim_that_a_pending_pod_lacks_is_created_again() -> None:
    """After a user has deleted it; a pod that runs has its volume, and needs none."""
    claim = {"metadata": {"name": "data"}, "spec": {"accessModes": ["ReadWriteOnce"]}}
    with ControlPlane() as plane:
        plane.run(StatefulSetController)
        plane.create("statefulsets", stateful_set(replicas=1, volumeClaimTemplates=[claim]))
        plane.settle()
        plane.delete("persistentvolumeclaims", "default/data-db-0")
        plane.settle()
        plane.set("pods", "default/db-0", {"why": "not scheduled"}, "metadata", "annotations")
        plane.settle()
        assert plane.names("persistentvolumeclaims") == ["data-db-0"]
        plane.kubelet()
        plane.settle()
        plane.delete("persistentvolumeclaims", "default/data-db-0")
        plane.set("pods", "default/db-0", {"why": "it runs"}, "metadata", "annotations")
        plane.settle()
        assert plane.names("persistentvolumeclaims") == []


@pytest.mark.parametrize(
    ("refused", "messages"),
    [
        ("pods", ["Create Pod db-0 in StatefulSet db failed error: "]),
        ("persistentvolumeclaims", [
            "Create Claim data-db-0 for Pod db-0 in StatefulSet db failed error: ",
            "Create Pod db-0 in StatefulSet db failed error: ",
        ]),
    ],
)  # fmt: skip
def test_what_cannot_be_created_is_reported(refused: str, messages: list[str]) -> None:
    """No pod without its claims; source: stateful_pod_control_test.go (CreatePod*Failure)."""
    claim = {"metadata": {"name": "data"}, "spec": {"accessModes": ["ReadWriteOnce"]}}
    with ControlPlane() as plane:

        def refuse(request: ApiRequest) -> ApiError | None:
            wrong = request.verb == "create" and request.resource == refused
            return Forbidden(refused, "", "a test") if wrong else None

        plane.run(StatefulSetController)
        plane.settle()
        for server in plane.all:
            server.before = refuse
        plane.create("statefulsets", stateful_set(replicas=1, volumeClaimTemplates=[claim]))
        plane.settle()
        assert plane.names("pods") == []
        failed = [obj["message"] for obj in plane.objects("events").values()
                  if obj["reason"] == "FailedCreate"]  # fmt: skip
        assert all(any(text.startswith(start) for text in failed) for start in messages)
        assert len(failed) == len(messages)


CLAIM = {"metadata": {"name": "data"}, "spec": {"accessModes": ["ReadWriteOnce"]}}
POLICY = "persistentVolumeClaimRetentionPolicy"


@pytest.mark.parametrize(
    ("management", "phase", "ready", "owned", "reported"),
    [
        ("OrderedReady", "Running", False, True, False),
        ("OrderedReady", "Running", True, False, True),
        ("OrderedReady", "Pending", False, False, False),
        ("Parallel", "Running", False, False, True),
    ],
)
def test_a_new_retention_policy_waits_for_an_unready_pod(management, phase, ready, owned, reported):
    spec = {"volumeClaimTemplates": [CLAIM], POLICY: {"whenDeleted": "Delete"}}
    with ControlPlane() as plane:
        plane.run(StatefulSetController)
        plane.create(
            "statefulsets", stateful_set(replicas=1, podManagementPolicy=management, **spec)
        )
        plane.settle()
        plane.kubelet(phase=phase, ready=ready)
        plane.set("statefulsets", "default/db", "Retain", "spec", POLICY, "whenDeleted")
        plane.settle()
        (claim,) = plane.objects("persistentvolumeclaims").values()
        assert bool(claim["metadata"].get("ownerReferences")) == owned
        reasons = [event["reason"] for event in plane.objects("events").values()]
        assert ("SuccessfulUpdate" in reasons) == reported


def test_an_adopted_pod_without_its_claims_blocks_the_later_batches() -> None:
    def refuse(request: ApiRequest) -> ApiError | None:
        is_update = (request.verb, request.resource) == ("update", "pods")
        return Forbidden("pods", "db-1", "volumes are immutable") if is_update else None

    with ControlPlane() as plane:
        labels = {"app": "web", "statefulset.kubernetes.io/pod-name": "db-1"}
        plane.create("pods", pod("db-1", labels=labels))
        for server in plane.all:
            server.before = refuse
        plane.run(StatefulSetController)
        wanted = stateful_set(
            replicas=4, podManagementPolicy="Parallel", volumeClaimTemplates=[CLAIM]
        )
        plane.create("statefulsets", wanted)
        plane.settle()
        assert plane.names("pods") == ["db-0", "db-1", "db-2"]
        assert "FailedUpdate" in [event["reason"] for event in plane.objects("events").values()]


def test_a_deleted_revision_returns_with_its_name() -> None:
    """Under another name, it would start an update."""
    with ControlPlane() as plane:
        plane.run(StatefulSetController)
        plane.create("statefulsets", stateful_set(replicas=1))
        plane.settle()
        (name,) = plane.names("controllerrevisions")
        plane.call(lambda client: client.resource(REVISIONS).delete(name, "default"))
        plane.settle()
        plane.kubelet()
        plane.settle()
        assert plane.names("controllerrevisions") == [name]


def test_a_pod_whose_update_is_blocked_still_counts_as_current() -> None:
    claim = {"metadata": {"name": "data"}, "spec": {"accessModes": ["ReadWriteOnce"]}}
    wanted = stateful_set(replicas=1, podManagementPolicy="Parallel", volumeClaimTemplates=[claim])
    with ControlPlane() as plane:
        plane.run(StatefulSetController)
        plane.create("statefulsets", wanted)
        plane.settle()
        plane.set("persistentvolumeclaims", "default/data-db-0", ["a/b"], "metadata", "finalizers")
        plane.delete("persistentvolumeclaims", "default/data-db-0")
        plane.settle()
        plane.set("statefulsets", "default/db", template("web:2"), "spec", "template")
        plane.settle()
        assert images(plane) == ["web:1"]
        assert plane.objects("statefulsets")["default/db"]["status"]["currentReplicas"] == 1
