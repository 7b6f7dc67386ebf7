"""Tests of Deployments before an apiserver, with the controller of ReplicaSets beside."""

from kactors.api.errors import Forbidden
from kactors.api.meta import annotations_of, get_condition, is_being_deleted
from kactors.api.objects import Object, replaced
from kactors.api.requests import ApiRequest, ApiResponse
from kactors.controllers.deployment.controller import DeploymentController
from kactors.controllers.deployment.revisions import REVISION, ROLLBACK_TO
from kactors.controllers.replicaset.controller import ReplicaSetController
from kactors.runtime import sleep
from tests.controllers.cluster import ControlPlane, LifecycleApiServer
from tests.controllers.objects import deployment, template


def images(plane: ControlPlane) -> dict[str, int]:
    """Return how many pods there are of each image."""
    found: dict[str, int] = {}
    for obj in plane.objects("pods").values():
        if not is_being_deleted(obj):
            image = obj["spec"]["containers"][0]["image"]
            found[image] = found.get(image, 0) + 1
    return found


def roll(plane: ControlPlane, *, rounds: int = 12, least: int = 0, most: int = 1000) -> None:
    """Let nodes work, and check how many pods there are on the way."""
    for _ in range(rounds):
        plane.settle(2.0)
        assert least <= sum(images(plane).values()) <= most
        plane.kubelet()
    plane.settle(2.0)


def with_image(image: str):  # type: ignore[no-untyped-def]
    """Return the change to another template."""
    return lambda it: replaced(it, template(image), "spec", "template")


def test_roll_out_and_back() -> None:
    """An update replaces all pods within its limits, and can be undone by annotation."""
    with ControlPlane() as plane:
        plane.run(DeploymentController, ReplicaSetController)
        plane.create("deployments", deployment("web", replicas=8))
        roll(plane, rounds=2)
        assert images(plane) == {"web:1": 8}
        plane.update("deployments", "default/web", with_image("web:2"))
        roll(plane, least=6, most=10)
        assert images(plane) == {"web:2": 8}
        found = plane.objects("deployments")["default/web"]
        assert found["status"]["updatedReplicas"] == found["status"]["availableReplicas"] == 8
        assert (get_condition(found, "Progressing") or {})["reason"] == "NewReplicaSetAvailable"
        assert annotations_of(found)[REVISION] == "2"

        def undo(it: Object) -> Object:
            return replaced(it, "1", "metadata", "annotations", ROLLBACK_TO)

        plane.update("deployments", "default/web", undo)
        roll(plane, least=6, most=10)
        assert images(plane) == {"web:1": 8}
        assert annotations_of(plane.objects("deployments")["default/web"])[REVISION] == "3"
        assert len(plane.names("replicasets")) == 2


def test_recreate() -> None:
    """Old and new pods are never there together, not even those that are leaving."""
    with ControlPlane() as plane:
        plane.run(DeploymentController, ReplicaSetController)
        plane.create("deployments", deployment("web", replicas=3, strategy={"type": "Recreate"}))
        roll(plane, rounds=2)
        plane.update("deployments", "default/web", with_image("web:2"))
        plane.settle(5.0)
        assert {obj["spec"]["containers"][0]["image"] for obj in plane.objects("pods").values()
                } == {"web:1"}  # fmt: skip
        roll(plane, rounds=3)
        assert images(plane) == {"web:2": 3}


def test_a_rollout_that_gets_nowhere_is_told() -> None:
    with ControlPlane() as plane:
        plane.run(DeploymentController, ReplicaSetController)
        plane.create("deployments", deployment("web", replicas=2, progressDeadlineSeconds=20))
        plane.settle(10.0)
        plane.kubelet(ready=False)
        plane.settle(30.0)
        found = plane.objects("deployments")["default/web"]
        assert (get_condition(found, "Progressing") or {})["reason"] == "ProgressDeadlineExceeded"


def test_a_refused_replica_set_is_reported() -> None:
    with ControlPlane() as plane:
        plane.run(DeploymentController)
        plane.settle()
        refusal = Forbidden("replicasets", "", "exceeded quota")
        for server in plane.all:
            server.before = lambda request: (
                refusal if (request.verb, request.resource) == ("create", "replicasets") else None
            )
        plane.create("deployments", deployment("web"))
        plane.settle()
        (condition,) = plane.objects("deployments")["default/web"]["status"]["conditions"]
        assert (condition["status"], condition["reason"]) == ("False", "ReplicaSetCreateError")
        assert {event["reason"] for event in plane.objects("events").values()} == {
            condition["reason"]
        }


def test_a_recreation_does_not_wait_for_a_pod_that_has_lost_its_labels() -> None:
    with ControlPlane() as plane:
        plane.run(DeploymentController, ReplicaSetController)
        plane.create("deployments", deployment("web", replicas=1, strategy={"type": "Recreate"}))
        roll(plane, rounds=2)
        plane.update("deployments", "default/web", with_image("web:2"))
        plane.settle()
        (leaving,) = plane.objects("pods")
        plane.set("pods", leaving, "debug", "metadata", "labels", "app")
        plane.settle()
        assert len(plane.objects("pods")) == 2


class LateResponses(LifecycleApiServer):
    """Answers only after its watches have reported the change."""

    async def carry_out(self, request: ApiRequest) -> ApiResponse:
        response = await super().carry_out(request)
        await sleep(0.1)
        return response


def test_scaling_is_reported_if_the_watch_is_faster_than_the_response() -> None:
    with ControlPlane(server=LateResponses) as plane:
        plane.run(DeploymentController)
        plane.create("deployments", deployment("web", replicas=1))
        plane.settle()
        plane.set("deployments", "default/web", 2, "spec", "replicas")
        plane.settle()
        assert any("from 1 to 2" in event["message"] for event in plane.objects("events").values())


def test_a_rollback_counts_a_template_without_a_replica_set_as_the_latest() -> None:
    with ControlPlane() as plane:
        plane.run(DeploymentController)
        plane.create("deployments", deployment("web"))
        plane.settle()
        plane.update(
            "deployments",
            "default/web",
            lambda it: with_image("web:2")(
                replaced(it, "0", "metadata", "annotations", ROLLBACK_TO)
            ),
        )
        plane.settle()
        assert plane.objects("deployments")["default/web"]["spec"]["template"] == template("web:1")
        sets = plane.objects("replicasets").values()
        assert sorted(annotations_of(found)[REVISION] for found in sets) == ["2", "3"]
