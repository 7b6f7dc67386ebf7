"""Tests of volumes that are attached to nodes, claims of pods' own, and volumes that grow."""

from typing import cast

import pytest

from kactors.actors import StreamWriter, streams
from kactors.api.errors import Forbidden
from kactors.api.objects import Object, field, replaced
from kactors.api.requests import ApiWatch, WatchBatch
from kactors.controllers.persistentvolume.attach_detach import (
    UNMOUNT_SECONDS,
    AttachDetachController,
    SimulatedAttacher,
    attachment,
    may_be_shared,
    may_detach,
    needs_volumes,
)
from kactors.controllers.persistentvolume.controller import PersistentVolumeBinder
from kactors.controllers.persistentvolume.ephemeral import EphemeralVolumeController
from kactors.controllers.persistentvolume.expander import (
    PersistentVolumeExpander,
    SimulatedResizer,
    grown,
)
from tests.controllers.cluster import ControlPlane, LifecycleApiServer
from tests.controllers.job.test_controller import Late
from tests.controllers.objects import make, node, pod

MOUNTED = "kubernetes.io/csi/disks^v"
#: Seconds after which a node that is not ready loses a volume.
LIMIT = UNMOUNT_SECONDS
OUT = {"taints": [{"key": "node.kubernetes.io/out-of-service", "effect": "NoExecute"}]}
CORDONED = {"taints": [{"key": "node.kubernetes.io/unreachable", "effect": "NoExecute"}]}


def volume(mode: str = "ReadWriteOnce") -> Object:
    """Return a volume of a driver, bound to the claim ``box``."""
    spec = {
        "accessModes": [mode],
        "capacity": {"storage": "1Gi"},
        "csi": {"driver": "disks", "volumeHandle": "v"},
        "claimRef": {"namespace": "default", "name": "box"},
    }
    found = make("v1", "PersistentVolume", "disk", namespace=None, spec=spec)
    return replaced(found, {"pv.kubernetes.io/provisioned-by": "disks"}, "metadata", "annotations")


def claim(size: str = "1Gi") -> Object:
    """Return the claim, bound."""
    spec = {"volumeName": "disk", "resources": {"requests": {"storage": size}}}
    status = {"phase": "Bound", "capacity": {"storage": "1Gi"}}
    return make("v1", "PersistentVolumeClaim", "box", spec=spec, status=status)


def user(name: str, on: str) -> Object:
    """Return a pod on a node that uses the claim."""
    used = {"name": "data", "persistentVolumeClaim": {"claimName": "box"}}
    return pod(name, spec={"nodeName": on, "volumes": [used], "containers": []})


def attached(plane: ControlPlane) -> dict[str, bool]:
    """Return the nodes that have the volume, and whether they can use it."""
    found = plane.objects("volumeattachments").values()
    return {
        attachment["spec"]["nodeName"]: bool(field(attachment, "status", "attached"))
        for attachment in found
    }


def use(plane: ControlPlane, *volumes: str) -> None:
    """Let the first node report volumes as mounted."""
    plane.update("nodes", "n1", lambda it: replaced(it, [*volumes], "status", "volumesInUse"),
                 status=True)  # fmt: skip


def ready(status: str) -> Object:
    """Return the conditions of a node."""
    return {"conditions": [{"type": "Ready", "status": status}]}


def attach_to_the_first_of_two_nodes(plane: ControlPlane) -> None:
    """Begin with a volume on ``n1``, where the pod ``a`` uses it."""
    plane.run(AttachDetachController, SimulatedAttacher)
    for name in ("n1", "n2"):
        plane.create("nodes", {**node(name), "status": ready("True")})
    plane.create("persistentvolumes", volume())
    plane.create("persistentvolumeclaims", claim())
    plane.create("pods", user("a", "n1"))
    plane.settle()


def test_a_volume_follows_its_pod() -> None:
    """It leaves a healthy node at once; two nodes have it only if it may be shared."""
    with ControlPlane() as plane:
        attach_to_the_first_of_two_nodes(plane)
        assert attached(plane) == {"n1": True}
        plane.create("pods", user("b", "n2"))
        plane.settle(10.0)
        assert attached(plane) == {"n1": True}
        messages = [obj["message"] for obj in plane.objects("events").values()]
        assert any(
            "Multi-Attach error" in message and "pod(s) a" in message for message in messages
        )
        plane.delete("pods", "default/a", gracePeriodSeconds=0)
        plane.settle(10.0)
        assert attached(plane) == {"n2": True}


def test_a_shared_volume_is_attached_everywhere() -> None:
    with ControlPlane() as plane:
        plane.run(AttachDetachController, SimulatedAttacher)
        plane.create("persistentvolumes", volume("ReadWriteMany"))
        plane.create("persistentvolumeclaims", claim())
        for name, on in (("a", "n1"), ("b", "n2")):
            plane.create("pods", user(name, on))
        plane.settle()
        assert attached(plane) == {"n1": True, "n2": True}


@pytest.mark.slow
@pytest.mark.parametrize("out_of_service", [False, True])
def test_a_silent_node_keeps_its_volume_for_six_minutes(*, out_of_service: bool) -> None:
    with ControlPlane() as plane:
        plane.run(AttachDetachController, SimulatedAttacher)
        lost = {**node("n1"), "status": {**ready("Unknown"), "volumesInUse": [MOUNTED]}}
        if out_of_service:
            taint = {"key": "node.kubernetes.io/out-of-service", "effect": "NoExecute"}
            lost = replaced(lost, [taint], "spec", "taints")
        plane.create("nodes", lost)
        plane.create("persistentvolumes", volume())
        plane.create("persistentvolumeclaims", claim())
        plane.create("pods", user("a", "n1"))
        plane.settle()
        plane.delete("pods", "default/a", gracePeriodSeconds=0)
        plane.settle(UNMOUNT_SECONDS - 10.0)
        assert attached(plane) == ({} if out_of_service else {"n1": True})
        plane.settle(20.0)
        assert attached(plane) == {}


@pytest.mark.parametrize(
    ("health", "mounted", "spec", "seconds", "free"),
    [
        ("True", False, {}, 0, True), ("True", True, {}, 0, False),
        ("True", True, {}, 9 * LIMIT, False), ("True", True, OUT, 0, True),
        ("Unknown", True, {}, LIMIT, False), ("Unknown", True, {}, LIMIT + 1, True),
        ("False", True, {}, LIMIT + 1, True), ("False", True, {}, LIMIT - 1, False),
        ("Unknown", False, {}, 0, True), ("Unknown", True, OUT, 0, True),
        ("Unknown", True, CORDONED, 0, False), (None, True, {}, 0, True),
    ],
)  # fmt: skip
def test_a_node_keeps_what_it_has_mounted(
    health: str | None, mounted: bool, spec: Object, seconds: float, free: bool
) -> None:
    """For six minutes if it is not ready, for ever if it is; an unknown one has nothing.

    Source: kubernetes reconciler_test.go (Test_Run_OneVolumeDetachOn*, Test_Run_Positive_*).
    """
    status = {**ready(health or ""), "volumesInUse": [MOUNTED] if mounted else []}
    found = None if health is None else {**node("n1"), "status": status, "spec": spec}
    assert may_detach(found, MOUNTED, seconds) is free


@pytest.mark.parametrize(
    ("phase", "deleted", "states", "needed"),
    [
        ("Pending", False, [], True), ("Running", False, ["running"], True),
        ("Running", False, ["terminated"], True), ("Succeeded", False, ["terminated"], False),
        ("Failed", False, ["running"], False), ("Running", True, ["running"], True),
        ("Running", True, ["terminated", "running"], True),
        ("Running", True, ["terminated", "waiting"], False), ("Pending", True, [], False),
    ],
)  # fmt: skip
@pytest.mark.parametrize("kind", ["container", "initContainer", "ephemeralContainer"])
def test_a_pod_needs_its_volumes_until_its_containers_have_ended(
    kind: str, phase: str, deleted: bool, states: list[str], needed: bool
) -> None:
    """Source: kubernetes attachdetach/util (DetermineVolumeAction), volume/util."""
    status = {f"{kind}Statuses": [{"name": "a", "state": {state: {}}} for state in states]}
    one = pod("a", phase=phase, node="n1", status=status, deleted=deleted)
    assert needs_volumes(one) is needed
    assert not needs_volumes(pod("a", phase=phase, status=status)), "it is on no node"


@pytest.mark.parametrize(
    ("modes", "shared"),
    [
        ([], True), (["ReadWriteOnce"], False), (["ReadWriteOncePod"], False),
        (["ReadWriteMany"], True), (["ReadOnlyMany"], True),
        (["ReadWriteOnce", "ReadOnlyMany"], True),
    ],
)  # fmt: skip
def test_access_modes_say_whether_several_nodes_may_have_a_volume(
    modes: list[str], shared: bool
) -> None:
    """Source: kubernetes volume/util (IsMultiAttachAllowed)."""
    assert may_be_shared(replaced(volume(), modes, "spec", "accessModes")) is shared


def test_a_volume_that_cannot_be_unmounted_stays_with_a_healthy_node() -> None:
    """One event reports a pod that waits for it elsewhere, which gets it when it is free."""
    with ControlPlane() as plane:
        attach_to_the_first_of_two_nodes(plane)
        use(plane, MOUNTED)
        plane.delete("pods", "default/a", gracePeriodSeconds=0)
        plane.create("pods", user("b", "n2"))
        plane.settle(2 * UNMOUNT_SECONDS)
        assert attached(plane) == {"n1": True}
        refused = [obj for obj in plane.objects("events").values()
                   if obj["reason"] == "FailedAttachVolume"]  # fmt: skip
        assert [event.get("count", 1) for event in refused] == [1]
        assert refused[0]["message"] == (
            'Multi-Attach error for volume "disk" Volume is already exclusively attached to one '
            "node and can't be attached to another"
        )
        use(plane)
        plane.settle(10.0)
        assert attached(plane) == {"n2": True}


def test_attachments_of_others_stay() -> None:
    """With or without their volume; the controller's own goes even when its volume has gone.

    Source: kubernetes attach_detach_controller.go (processVolumeAttachments),
    test/e2e/storage/volume_attachment.go.
    """
    with ControlPlane() as plane:
        attach_to_the_first_of_two_nodes(plane)
        for name, of in (("lost", "nowhere"), ("extra", "disk")):
            spec = {
                "attacher": "disks",
                "nodeName": "n2",
                "source": {"persistentVolumeName": of},
            }
            found = make("storage.k8s.io/v1", "VolumeAttachment", name, namespace=None, spec=spec)
            plane.create("volumeattachments", found)
        plane.settle(10.0)
        assert len(plane.objects("volumeattachments")) == 3
        plane.delete("persistentvolumes", "disk")
        plane.settle()
        plane.delete("pods", "default/a", gracePeriodSeconds=0)
        plane.settle(10.0)
        assert set(plane.objects("volumeattachments")) == {"lost", "extra"}


def test_a_claim_grows_with_its_volume() -> None:
    """The driver does it; what is large enough stays."""
    assert grown(claim()) is None
    assert grown(claim("2Gi")) == "2Gi"
    with ControlPlane() as plane:
        plane.run(PersistentVolumeExpander, SimulatedResizer)
        plane.create("persistentvolumes", volume())
        plane.create("persistentvolumeclaims", claim("2Gi"))
        plane.settle()
        assert plane.objects("persistentvolumes")["disk"]["spec"]["capacity"]["storage"] == "2Gi"
        found = plane.objects("persistentvolumeclaims")["default/box"]
        assert found["status"]["capacity"]["storage"] == "2Gi"


def test_a_pod_gets_the_claims_that_it_describes() -> None:
    """They belong to it; a claim of that name that is another's is left alone."""
    template = {"metadata": {"labels": {"a": "b"}}, "spec": {"accessModes": ["ReadWriteOnce"]}}
    own = {"name": "tmp", "ephemeral": {"volumeClaimTemplate": template}}
    with ControlPlane() as plane:
        plane.run(EphemeralVolumeController)
        plane.create(
            "persistentvolumeclaims", make("v1", "PersistentVolumeClaim", "b-tmp", spec={})
        )
        for name in ("a", "b"):
            plane.create("pods", pod(name, spec={"volumes": [own], "containers": []}))
        plane.settle()
        claims = plane.objects("persistentvolumeclaims")
        (owner,) = claims["default/a-tmp"]["metadata"]["ownerReferences"]
        assert (owner["kind"], owner["name"], owner["controller"]) == ("Pod", "a", True)
        assert claims["default/a-tmp"]["metadata"]["labels"] == {"a": "b"}
        assert "ownerReferences" not in claims["default/b-tmp"]["metadata"]
        (event,) = plane.objects("events").values()
        assert event["message"] == (
            "ephemeral volume tmp: PVC default/b-tmp was not created for pod default/b "
            "(pod is not owner)"
        )
        plane.delete("persistentvolumeclaims", "default/b-tmp")
        plane.settle()
        assert plane.names("persistentvolumeclaims") == ["a-tmp", "b-tmp"]


def test_nothing_is_attached_while_the_driver_does_not_require_it() -> None:
    spec = {"attachRequired": False}
    driver = make("storage.k8s.io/v1", "CSIDriver", "disks", namespace=None, spec=spec)
    with ControlPlane() as plane:
        plane.run(AttachDetachController)
        plane.create("csidrivers", driver)
        plane.create("persistentvolumes", volume())
        plane.create("persistentvolumeclaims", claim())
        plane.create("pods", user("a", "n1"))
        plane.settle()
        assert not attached(plane)
        plane.delete("csidrivers", "disks")
        plane.settle()
        assert list(attached(plane)) == ["n1"]


@pytest.mark.parametrize("mounted", [False, True])
def test_a_deleted_node_keeps_what_it_had_mounted_for_six_minutes(*, mounted: bool) -> None:
    """As with Kubernetes 1.34. A deletion that fails does not start that time again."""
    with ControlPlane() as plane:
        attach_to_the_first_of_two_nodes(plane)
        use(plane, *[MOUNTED] * mounted)
        plane.delete("nodes", "n1")
        plane.delete("pods", "default/a", gracePeriodSeconds=0)
        errors = iter([Forbidden("volumeattachments", "disk", "not now")])
        plane.all[0].before = lambda asked: next(errors, None) if asked.verb == "delete" else None
        plane.settle(UNMOUNT_SECONDS - 10.0)
        assert bool(attached(plane)) is mounted
        plane.settle(20.0)
        assert not attached(plane)


def test_a_volume_is_detached_as_soon_as_its_node_has_unmounted_it() -> None:
    with ControlPlane() as plane:
        attach_to_the_first_of_two_nodes(plane)
        use(plane, MOUNTED)
        plane.delete("pods", "default/a", gracePeriodSeconds=0)
        plane.settle(1.0)
        assert attached(plane)
        use(plane)
        plane.settle(0.2)
        assert not attached(plane)


def test_a_retained_volume_is_not_attached_for_a_new_claim_of_the_same_name() -> None:
    with ControlPlane() as plane:
        plane.create("persistentvolumes", volume())
        plane.create("persistentvolumeclaims", replaced(claim(), "new", "spec", "volumeName"))
        plane.create("pods", user("a", "n1"))
        plane.run(AttachDetachController)
        plane.settle()
        assert not attached(plane)


@pytest.mark.parametrize("reference", [{"name": "box"}, {"namespace": "default"}, {}])
def test_a_volume_with_an_incomplete_claim_reference_is_available(reference: Object) -> None:
    with ControlPlane() as plane:
        plane.run(AttachDetachController, PersistentVolumeBinder)
        plane.settle()
        plane.all[0].requests.clear()
        plane.create("persistentvolumes", replaced(volume(), reference, "spec", "claimRef"))
        plane.settle()
        assert field(plane.objects("persistentvolumes")["disk"], "status", "phase") == "Available"
        assert "list" not in {asked.verb for asked in plane.all[0].requests}, "none has restarted"


class LateAttachments(LifecycleApiServer):
    """Reports changes of VolumeAttachments two seconds late."""

    @streams
    async def tell(self, request: ApiWatch, out: StreamWriter[WatchBatch]) -> None:
        """Send the events of a watch."""
        late = cast("StreamWriter[WatchBatch]", Late(out))
        await super().tell(request, late if request.resource == "volumeattachments" else out)


def test_a_disk_gets_no_second_node_while_the_cache_lacks_its_attachment() -> None:
    with ControlPlane(server=LateAttachments) as plane:
        plane.run(AttachDetachController)
        plane.create("persistentvolumes", volume())
        plane.create("persistentvolumeclaims", claim())
        plane.settle(10.0)
        plane.create("pods", user("b", "n1"))
        plane.settle(0.5)
        plane.create("pods", user("a", "n2"))
        plane.settle(10.0)
        assert list(attached(plane)) == ["n1"]


def test_ten_volumes_are_attached_at_the_same_time() -> None:
    with ControlPlane() as plane:
        for number in range(11):
            plane.create("volumeattachments", attachment(volume(), f"n{number}"))
        plane.run(SimulatedAttacher)
        plane.settle(0.9)
        assert sum(attached(plane).values()) == 10
