"""The binding of claims and volumes: matching, and the changes to both objects.

The controller binds claims; for those that wait for their first pod, the scheduler chooses the
volume.

Source: kubernetes pkg/controller/volume/persistentvolume/{index,pv_controller}.go,
component-helpers storage/volume/pv_helpers.go (FindMatchingVolume, GetBindVolumeToClaim);
kubernetes pkg/volume/util/storageclass.go (GetDefaultClass); kubernetes
pkg/volume/csi/csi_attacher.go (getAttachmentName), pkg/volume/util/util.go (GetUniqueVolumeName).
"""

from collections.abc import Iterable
from hashlib import sha256
from typing import Final

from kactors.api.labels import LabelSelector
from kactors.api.meta import (
    annotations_of,
    api_version_of,
    creation_time_of,
    is_being_deleted,
    labels_of,
    name_of,
    namespace_of,
    resource_version_of,
    uid_of,
)
from kactors.api.objects import Object, field, replaced
from kactors.api.quantity import value

BIND_COMPLETED: Final = "pv.kubernetes.io/bind-completed"
BOUND_BY_CONTROLLER: Final = "pv.kubernetes.io/bound-by-controller"
SELECTED_NODE: Final = "volume.kubernetes.io/selected-node"
_OLD_CLASS: Final = "volume.beta.kubernetes.io/storage-class"
#: The phases of a volume whose claim was deleted. No other claim can bind to it.
RELEASED_PHASES: Final = frozenset({"Released", "Failed"})
#: The CSI drivers that serve the classes of disks that Kubernetes once had built in.
MIGRATED_DRIVERS: Final = {
    "kubernetes.io/aws-ebs": "ebs.csi.aws.com",
    "kubernetes.io/azure-disk": "disk.csi.azure.com",
    "kubernetes.io/cinder": "cinder.csi.openstack.org",
    "kubernetes.io/gce-pd": "pd.csi.storage.gke.io",
    "kubernetes.io/portworx-volume": "pxd.portworx.com",
    "kubernetes.io/vsphere-volume": "csi.vsphere.vmware.com",
}


def class_of(obj: Object) -> str:
    """Return the name of a claim's or a volume's StorageClass; empty if it has none."""
    name: str = field(obj, "spec", "storageClassName") or ""
    return annotations_of(obj).get(_OLD_CLASS, name)


def _capacity_bytes(volume: Object) -> int:
    return value(field(volume, "spec", "capacity", "storage", default="0"))


def _requested_bytes(claim: Object) -> int:
    return value(field(claim, "spec", "resources", "requests", "storage", default="0"))


def _access_modes(obj: Object) -> frozenset[str]:
    return frozenset(field(obj, "spec", "accessModes", default=()))


def _volume_mode(obj: Object) -> str:
    mode: str = field(obj, "spec", "volumeMode") or "Filesystem"
    return mode


def _attributes_class(obj: Object) -> str:
    name: str = field(obj, "spec", "volumeAttributesClassName") or ""
    return name


def is_bound_to(volume: Object, claim: Object) -> bool:
    """Return whether a volume is reserved for this claim; without a uid, any claim of that name.

    Source: ``IsVolumeBoundToClaim``.
    """
    reference = field(volume, "spec", "claimRef")
    if reference is None:
        return False
    named = (reference.get("namespace"), reference.get("name"))
    return named == (namespace_of(claim), name_of(claim)) and reference.get("uid") in {
        None,
        "",
        uid_of(claim),
    }


def mismatch(volume: Object, claim: Object) -> str:
    """Return why a claim cannot be bound to a volume; empty if it can.

    Source: ``checkVolumeSatisfyClaim``.
    """
    if is_being_deleted(volume):
        return f'the volume is marked for deletion "{name_of(volume)}"'
    if _capacity_bytes(volume) < _requested_bytes(claim):
        return "requested PV is too small"
    if class_of(volume) != class_of(claim):
        return "storageClassName does not match"
    if _attributes_class(volume) != _attributes_class(claim):
        return "volumeAttributesClassName does not match"
    if _volume_mode(volume) != _volume_mode(claim):
        return "incompatible volumeMode"
    return "" if _access_modes(claim) <= _access_modes(volume) else "incompatible accessMode"


def satisfies(volume: Object, claim: Object) -> bool:
    """Return whether a volume satisfies a claim, apart from class, access modes and labels.

    The volume must not belong to another claim, and must have a sufficient size, and the same mode
    and attributes.
    """
    reference = field(volume, "spec", "claimRef")
    return not (
        is_being_deleted(volume)
        or (reference is not None and not is_bound_to(volume, claim))
        or _capacity_bytes(volume) < _requested_bytes(claim)
        or _volume_mode(volume) != _volume_mode(claim)
        or _attributes_class(volume) != _attributes_class(claim)
    )


def is_fully_bound(claim: Object) -> bool:
    """Return whether a claim is bound, and the controller has confirmed it."""
    return bool(field(claim, "spec", "volumeName")) and BIND_COMPLETED in annotations_of(claim)


def find_volume(
    claim: Object, volumes: Iterable[Object], *, delayed: bool = False
) -> Object | None:
    """Return the volume for a claim: a reserved one, or else the smallest that fits.

    As upstream does, it prefers volumes with fewer access modes, even to a reserved one.

    Args:
        claim: the claim, which is not bound.
        delayed: whether the scheduler chooses the volume, so that only volumes reserved for the
            claim are considered.
    """
    wanted = field(claim, "spec", "selector")
    selector = LabelSelector.from_object(wanted) if wanted is not None else None
    fitting: list[Object] = []
    for volume in volumes:
        reference = field(volume, "spec", "claimRef")
        if not satisfies(volume, claim):
            continue
        if not _access_modes(claim) <= _access_modes(volume):
            continue
        if reference is not None:
            fitting.append(volume)
            continue
        free = field(volume, "status", "phase") == "Available"
        if delayed or not free or class_of(volume) != class_of(claim):
            continue
        if selector is None or selector.matches(labels_of(volume)):
            fitting.append(volume)
    return min(fitting, key=_preference, default=None)


def _preference(volume: Object) -> tuple[int, bool, int, str]:
    is_free = field(volume, "spec", "claimRef") is None
    return len(_access_modes(volume)), is_free, _capacity_bytes(volume), name_of(volume)


def _with_binding_annotations(obj: Object, **texts: str) -> Object:
    names = {"completed": BIND_COMPLETED, "controller": BOUND_BY_CONTROLLER}
    added = {names[key]: text for key, text in texts.items()}
    return replaced(obj, {**annotations_of(obj), **added}, "metadata", "annotations")


def bound_volume(volume: Object, claim: Object) -> Object | None:
    """Return a volume with its reference to a claim; ``None`` if it has that already.

    Source: ``GetBindVolumeToClaim``.
    """
    before = field(volume, "spec", "claimRef")
    if before is not None and before.get("uid") == uid_of(claim):
        return None
    reference = {
        "apiVersion": api_version_of(claim) or "v1",
        "kind": "PersistentVolumeClaim",
        "namespace": namespace_of(claim),
        "name": name_of(claim),
        "uid": uid_of(claim),
        "resourceVersion": resource_version_of(claim),
    }
    bound = replaced(volume, reference, "spec", "claimRef")
    return _with_binding_annotations(bound, controller="yes") if before is None else bound


def bound_claim(claim: Object, volume: Object) -> Object | None:
    """Return a claim with the name of its volume; ``None`` if it has that already.

    Source: ``bindClaimToVolume``.
    """
    named = field(claim, "spec", "volumeName")
    if named == name_of(volume) and BIND_COMPLETED in annotations_of(claim):
        return None
    bound = replaced(claim, name_of(volume), "spec", "volumeName")
    return _with_binding_annotations(
        bound, completed="yes", **({} if named else {"controller": "yes"})
    )


def bound_status(claim: Object, volume: Object) -> Object:
    """Return the status of a bound claim.

    Source: ``updateClaimStatus``.
    """
    before: Object = claim.get("status") or {}
    status = {
        **before,
        "phase": "Bound",
        "accessModes": volume["spec"]["accessModes"],
        "capacity": before.get("capacity") or volume["spec"]["capacity"],
    }
    if before.get("phase") == "Pending":  # later it is the resizer's
        status.pop("currentVolumeAttributesClassName", None)
        if attributes := volume["spec"].get("volumeAttributesClassName"):
            status["currentVolumeAttributesClassName"] = attributes
    return status


_DEFAULT: Final = (
    "storageclass.kubernetes.io/is-default-class",
    "storageclass.beta.kubernetes.io/is-default-class",
)


def default_storage_class(classes: Iterable[Object]) -> str | None:
    """Return the name of the default class; of several, the newest; None if there is none."""
    defaults = [
        storage_class
        for storage_class in classes
        if any(annotations_of(storage_class).get(name) == "true" for name in _DEFAULT)
    ]
    newest = min(
        defaults,
        key=lambda storage_class: (-creation_time_of(storage_class), name_of(storage_class)),
        default=None,
    )
    return None if newest is None else name_of(newest)


def names_storage_class(claim: Object) -> bool:
    """Return whether a claim specifies a storage class; an empty name means no class."""
    name = field(claim, "spec", "storageClassName")
    return name is not None or _OLD_CLASS in annotations_of(claim)


def attachment_name(handle: str, driver: str, node: str) -> str:
    """Return the name of the VolumeAttachment of a volume and a node.

    Example:
        >>> attachment_name("volume-1", "csi.example.org", "n1")[:12]
        'csi-f500ec1b'
    """
    return f"csi-{sha256(f'{handle}{driver}{node}'.encode()).hexdigest()}"


def attached_volume_name(volume: Object) -> str:
    """Return the name of a volume in a node's ``volumesAttached`` and ``volumesInUse``.

    It is empty for volumes that are not attached, because they have no storage driver.
    """
    driver: str = field(volume, "spec", "csi", "driver", default="")
    handle: str = field(volume, "spec", "csi", "volumeHandle", default="")
    return f"kubernetes.io/csi/{driver}^{handle}" if driver else ""
