"""Tests of volumes and claims before an apiserver."""

from typing import Any

import pytest

from kactors.api.meta import is_being_deleted
from kactors.api.objects import Object, replaced
from kactors.controllers.persistentvolume.controller import PersistentVolumeBinder
from kactors.controllers.persistentvolume.protection import (
    ATTRIBUTES_FINALIZER,
    CLAIM_FINALIZER,
    AttributesClassProtectionController,
    ClaimProtectionController,
    VolumeProtectionController,
)
from kactors.controllers.persistentvolume.provisioner import SimulatedProvisioner
from tests.controllers.cluster import ControlPlane
from tests.controllers.objects import make, pod
from tests.controllers.persistentvolume.test_binding import claim, volume

ATTRIBUTES = "volumeattributesclasses"


def storage_class(provisioner: str = "kubernetes.io/no-provisioner", **fields: Any) -> Object:
    """Return the class ``disks``."""
    made = make("storage.k8s.io/v1", "StorageClass", "disks", provisioner=provisioner, **fields)
    return {**made, "metadata": {"name": "disks", "uid": "disks"}}


def phases(plane: ControlPlane) -> dict[str, str]:
    """Return the phase of each volume and claim."""
    found = {**plane.objects("persistentvolumes"), **plane.objects("persistentvolumeclaims")}
    return {key: obj["status"].get("phase", "") for key, obj in found.items()}


def reasons(plane: ControlPlane) -> set[str]:
    """Return the reasons of all events."""
    return {obj["reason"] for obj in plane.objects("events").values()}


def test_a_claim_waits_for_a_volume_and_releases_it() -> None:
    """A retained volume is not another's afterwards."""
    with ControlPlane() as plane:
        plane.run(PersistentVolumeBinder)
        plane.create("storageclasses", storage_class())
        plane.create("persistentvolumeclaims", claim())
        plane.settle()
        assert phases(plane) == {"default/box": "Pending"}
        assert "ProvisioningFailed" in reasons(plane)
        plane.create("persistentvolumes", volume("a", phase="Pending"))
        plane.settle(PersistentVolumeBinder.resync_seconds)
        assert phases(plane) == {"a": "Bound", "default/box": "Bound"}
        plane.delete("persistentvolumeclaims", "default/box")
        plane.settle()
        plane.create("persistentvolumeclaims", claim())
        plane.settle()
        assert phases(plane) == {"a": "Released", "default/box": "Pending"}


@pytest.mark.parametrize(("path", "phase"), [("/shelf", "Failed"), ("/tmp/shelf", None)])
def test_a_volume_to_be_deleted_goes_if_that_can_be_done(path: str, phase: str | None) -> None:
    """As upstream's deleter of host paths, which knows only temporary ones."""
    with ControlPlane() as plane:
        plane.run(PersistentVolumeBinder)
        spec = {"persistentVolumeReclaimPolicy": "Delete", "hostPath": {"path": path}}
        plane.create("persistentvolumes", volume("a", **spec))
        plane.create("persistentvolumeclaims", claim())
        plane.settle()
        plane.delete("persistentvolumeclaims", "default/box")
        plane.settle()
        assert phases(plane).get("a") == phase


def test_a_claim_whose_volume_is_gone_is_lost_until_it_returns() -> None:
    with ControlPlane() as plane:
        plane.run(PersistentVolumeBinder)
        plane.create("persistentvolumes", volume("a"))
        plane.create("persistentvolumeclaims", claim())
        plane.settle()
        plane.delete("persistentvolumes", "a")
        plane.settle()
        assert phases(plane) == {"default/box": "Lost"}
        assert "ClaimLost" in reasons(plane)
        plane.create("persistentvolumes", volume("a"))
        plane.settle(15.0)
        assert phases(plane) == {"a": "Bound", "default/box": "Bound"}


def test_a_class_with_a_provisioner_makes_volumes_and_deletes_them() -> None:
    with ControlPlane() as plane:
        plane.run(PersistentVolumeBinder)
        plane.run(SimulatedProvisioner)
        slow = {"behaviour.kactors.dev/provision-seconds": "20"}
        made = replaced(storage_class("csi.example.com"), slow, "metadata", "annotations")
        plane.create("storageclasses", made)
        plane.create("persistentvolumeclaims", claim(volumeAttributesClassName="fast"))
        plane.settle(15.0)
        assert phases(plane) == {"default/box": "Pending"}
        plane.settle(15.0)
        assert sorted(phases(plane).values()) == ["Bound", "Bound"]
        assert {"ExternalProvisioning", "ProvisioningSucceeded"} <= reasons(plane)
        plane.delete("persistentvolumeclaims", "default/box")
        plane.settle()
        assert phases(plane) == {}


def test_a_waiting_claim_without_a_class_gets_one_that_becomes_the_default() -> None:
    with ControlPlane() as plane:
        plane.run(PersistentVolumeBinder)
        plane.run(SimulatedProvisioner)
        plane.create("persistentvolumeclaims", claim(storageClassName=None))
        nothing = claim(storageClassName="")
        nothing["metadata"]["name"] = "none"
        plane.create("persistentvolumeclaims", nothing)
        plane.settle()
        assert phases(plane) == {"default/box": "Pending", "default/none": "Pending"}
        default = {"storageclass.kubernetes.io/is-default-class": "true"}
        made = replaced(storage_class("csi.example.com"), default, "metadata", "annotations")
        plane.create("storageclasses", made)
        plane.settle(PersistentVolumeBinder.resync_seconds + 5)
        found = plane.objects("persistentvolumeclaims")
        assert found["default/box"]["spec"]["storageClassName"] == "disks"
        assert found["default/box"]["status"]["phase"] == "Bound"
        assert found["default/none"]["status"]["phase"] == "Pending"


@pytest.mark.parametrize(
    ("annotations", "policy", "phase", "reference"),
    [
        ({"pv.kubernetes.io/provisioned-by": "x"}, "Delete", "Released", {"uid": "box"}),
        ({"pv.kubernetes.io/bound-by-controller": "yes"}, "Retain", "Available", None),
        ({}, "Retain", "Available", {}),
    ],
)
def test_a_volume_whose_claim_has_another_is_free(
    annotations: Object, policy: str, phase: str, reference: Object | None
) -> None:
    """Or goes, if it was made for that claim; what users have reserved stays reserved."""
    with ControlPlane() as plane:
        plane.run(PersistentVolumeBinder)
        plane.create("persistentvolumes", volume("a"))
        plane.create("persistentvolumeclaims", claim())
        plane.settle()
        uid = plane.objects("persistentvolumeclaims")["default/box"]["metadata"]["uid"]
        where = {"namespace": "default", "name": "box"}
        other = volume("b", claimRef={**where, "uid": uid}, persistentVolumeReclaimPolicy=policy)
        plane.create("persistentvolumes", replaced(other, annotations, "metadata", "annotations"))
        plane.settle()
        found = plane.objects("persistentvolumes")["b"]
        assert found["status"]["phase"] == phase
        kept = None if reference is None else where | (reference and {"uid": uid})
        assert found["spec"].get("claimRef") == kept


def test_what_is_in_use_stays() -> None:
    """A claim as long as a pod runs with it, a volume as long as it is bound."""
    with ControlPlane() as plane:
        plane.run(PersistentVolumeBinder)
        plane.run(ClaimProtectionController)
        plane.run(VolumeProtectionController)
        plane.create("persistentvolumes", volume("a"))
        plane.create("persistentvolumeclaims", claim())
        mounts = [{"name": "v", "persistentVolumeClaim": {"claimName": "box"}}]
        plane.create("pods", pod("user", node="n1", spec={"nodeName": "n1", "volumes": mounts}))
        plane.settle()
        plane.delete("persistentvolumeclaims", "default/box")
        plane.delete("persistentvolumes", "a")
        plane.settle()
        held = plane.objects("persistentvolumeclaims")["default/box"]
        assert is_being_deleted(held)
        assert held["metadata"]["finalizers"] == [CLAIM_FINALIZER]
        assert phases(plane) == {"a": "Bound", "default/box": "Bound"}
        plane.delete("pods", "default/user", gracePeriodSeconds=0)
        plane.settle()
        assert phases(plane) == {}


def test_a_class_of_attributes_stays_while_a_claim_has_it() -> None:
    """Its finalizer goes with the last claim or volume that names it."""
    with ControlPlane() as plane:
        plane.run(AttributesClassProtectionController)
        gold = make("storage.k8s.io/v1", "VolumeAttributesClass", "gold", driverName="d")
        plane.create(ATTRIBUTES, {**gold, "metadata": {"name": "gold", "uid": "gold"}})
        user = claim()
        user["spec"]["volumeAttributesClassName"] = "gold"
        plane.create("persistentvolumeclaims", user)
        plane.settle()
        assert plane.objects(ATTRIBUTES)["gold"]["metadata"]["finalizers"] == [ATTRIBUTES_FINALIZER]

        plane.delete(ATTRIBUTES, "gold")
        plane.settle()
        assert "gold" in plane.objects(ATTRIBUTES)

        plane.delete("persistentvolumeclaims", "default/box")
        plane.settle()
        assert "gold" not in plane.objects(ATTRIBUTES)


def test_a_volume_is_released_if_its_claim_goes_before_it_is_bound() -> None:
    with ControlPlane() as plane:
        plane.run(PersistentVolumeBinder)
        plane.create("persistentvolumeclaims", claim(accessModes=["ReadWriteOncePod"]))
        metadata = plane.objects("persistentvolumeclaims")["default/box"]["metadata"]
        reference = {key: metadata[key] for key in ("namespace", "name", "uid")}
        plane.create("persistentvolumes", volume("a", claimRef=reference))
        plane.settle()
        assert phases(plane)["default/box"] == "Pending"
        plane.delete("persistentvolumeclaims", "default/box")
        plane.settle(PersistentVolumeBinder.resync_seconds)
        assert phases(plane) == {"a": "Released"}


def test_the_seed_decides_which_waiting_claim_gets_a_new_volume() -> None:
    winners = set()
    for seed in range(6):
        with ControlPlane(seed=seed) as plane:
            plane.run(PersistentVolumeBinder)
            for name in ("early", "late"):
                plane.create(
                    "persistentvolumeclaims",
                    claim() | {"metadata": {"name": name, "namespace": "default"}},
                )
                plane.settle()
            plane.create("persistentvolumes", volume("a"))
            plane.settle(15.0)
            winners.add(plane.objects("persistentvolumes")["a"]["spec"]["claimRef"]["name"])
    assert winners == {"early", "late"}
