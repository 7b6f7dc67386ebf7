"""The simulated provisioner: creates and deletes volumes like a CSI driver.

It serves every StorageClass with a provisioner. The class's annotation
``behaviour.kactors.dev/provision-seconds`` sets how long the creation of a volume takes.

A CSI driver's volume for one node is a disk in one zone: that of the pod's node, or, if the class
binds immediately, one that is chosen by the claim's name. The class's annotation
``behaviour.kactors.dev/zonal: "false"`` makes its volumes reachable from all zones.

Volumes have a finalizer, so that the storage is deleted even if a user deletes the volume before
its claim.

Source: kubernetes-sigs/sig-storage-lib-external-provisioner controller/controller.go
(provisionClaimOperation, shouldDelete, deleteVolumeOperation, syncVolumeFinalizer).
"""

from collections.abc import Iterator, Sequence
from typing import Final
from zlib import crc32

from kactors.api.errors import AlreadyExists, NotFound
from kactors.api.meta import (
    annotations_of,
    finalizers_of,
    is_being_deleted,
    key_of,
    labels_of,
    name_of,
    namespace_of,
    uid_of,
)
from kactors.api.objects import Object, field, replaced
from kactors.api.volume_binding import MIGRATED_DRIVERS, SELECTED_NODE, class_of
from kactors.client.events import NORMAL
from kactors.console.durations import parse_seconds
from kactors.controllers.object_controller import ObjectController
from kactors.controllers.persistentvolume.controller import PROVISIONED_BY, PROVISIONER
from kactors.evidence.notice import Notice
from kactors.runtime import sleep

FINALIZER: Final = "external-provisioner.volume.kubernetes.io/finalizer"

PROVISION_SECONDS: Final = "behaviour.kactors.dev/provision-seconds"
ZONAL: Final = "behaviour.kactors.dev/zonal"
_DEFAULT_SECONDS: Final = 1.0
_ZONE: Final = "topology.kubernetes.io/zone"
_HOSTNAME: Final = "kubernetes.io/hostname"
#: Provisioners whose volumes are on the disk of one node.
_LOCAL: Final = (
    "local.csi.openebs.io",
    "microk8s.io/hostpath",
    "openebs.io/local",
    "rancher.io/local-path",
    "topolvm.io",
    "zfs.csi.openebs.io",
)


def provisioned_volume(claim: Object, storage_class: Object, place: str = "") -> Object:
    """Return the volume that a driver makes for a claim.

    Provisioners with a slash in their name, such as ``rancher.io/local-path``, are not drivers.
    Their volumes are directories, which need not be attached. In-tree provisioners give disks.

    Args:
        claim: the claim, with the provisioner in an annotation.
        storage_class: the StorageClass of the claim.
        place: the volume's zone, or a local volume's host; empty for all that the class allows.
    """
    provisioner = _provisioner_of(storage_class)
    handle = f"volume-{uid_of(claim)}"
    source: Object = {"csi": {"driver": provisioner, "volumeHandle": handle}}
    if "/" in provisioner:
        source = {"nfs": {"server": provisioner.partition("/")[0], "path": f"/{handle}"}}
    spec: Object = {
        "capacity": {"storage": claim["spec"]["resources"]["requests"]["storage"]},
        "accessModes": claim["spec"]["accessModes"],
        "volumeMode": claim["spec"].get("volumeMode") or "Filesystem",
        "storageClassName": name_of(storage_class),
        "persistentVolumeReclaimPolicy": storage_class.get("reclaimPolicy") or "Delete",
        **source,
        "claimRef": {
            "apiVersion": "v1",
            "kind": "PersistentVolumeClaim",
            "namespace": namespace_of(claim),
            "name": name_of(claim),
            "uid": uid_of(claim),
        },
    }
    if attributes := claim["spec"].get("volumeAttributesClassName"):
        spec["volumeAttributesClassName"] = attributes
    if options := storage_class.get("mountOptions"):
        spec["mountOptions"] = options
    if place:
        key = _place_label(storage_class)
        topologies = [{"matchLabelExpressions": [{"key": key, "values": [place]}]}]
    else:
        topologies = storage_class.get("allowedTopologies") or []
    if topologies:
        terms = [
            {
                "matchExpressions": [
                    {**label, "operator": "In"} for label in _label_expressions(topology)
                ]
            }
            for topology in topologies
        ]
        spec["nodeAffinity"] = {"required": {"nodeSelectorTerms": terms}}
    metadata = {"name": f"pvc-{uid_of(claim)}", "annotations": {PROVISIONED_BY: provisioner}}
    volume = {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": metadata, "spec": spec}
    return _with_finalizer(volume) if _is_held(volume) else volume


def zone_by_name(claim_name: str, zones: Sequence[str]) -> str:
    """Return the zone for a claim whose pod is not known; round-robin for a StatefulSet.

    Source: kubernetes-csi/external-provisioner pkg/controller/topology.go
    (getPVCNameHashAndIndexOffset).
    """
    stem, _, ordinal = claim_name.rpartition("-")
    if stem and ordinal.isdigit():
        # Without the name of the claim template, so that all claims of one pod share a zone.
        name, offset = stem.rpartition("-")[2], int(ordinal)
    else:
        name, offset = claim_name, 0
    return sorted(zones)[(crc32(name.encode()) + offset) % len(zones)]


def _provisioner_of(storage_class: Object) -> str:
    name: str = storage_class["provisioner"]
    return MIGRATED_DRIVERS.get(name, name)


def _place_label(storage_class: Object) -> str:
    """Return the label of nodes that tells whether they can use a volume of a class."""
    waits = storage_class.get("volumeBindingMode") == "WaitForFirstConsumer"
    return _HOSTNAME if waits and storage_class["provisioner"] in _LOCAL else _ZONE


def _differences(claim: Object, storage_class: Object) -> Iterator[Notice]:
    """Yield a warning for each way in which a claim's volume differs from a real one."""
    if claim["spec"].get("dataSourceRef") or claim["spec"].get("dataSource"):
        text = (
            f"the PVC {key_of(claim)} got an empty volume, because its dataSource is ignored. If "
            "its pods need the data, write it with an init container"
        )
        yield Notice("ignored-input", text, input="dataSource", of=key_of(claim))
    if storage_class["provisioner"] in _LOCAL and _place_label(storage_class) != _HOSTNAME:
        yield Notice(
            "not-simulated",
            f"volumes of the StorageClass {name_of(storage_class)} can move to other nodes, unlike "
            "real ones. To keep them on one, give it `volumeBindingMode: WaitForFirstConsumer`",
            feature="local-volumes",
            of=name_of(storage_class),
        )


def _label_expressions(topology: Object) -> Sequence[Object]:
    return topology.get("matchLabelExpressions") or ()


def _zone_of(node: Object) -> tuple[str, ...]:
    zone = labels_of(node).get(_ZONE)
    return (zone,) if zone else ()


def _is_held(volume: Object) -> bool:
    """Return whether the driver deletes a volume, and protects it by a finalizer until then."""
    return "csi" in volume["spec"] and _is_deleted_with_claim(volume)


def _is_deleted_with_claim(volume: Object) -> bool:
    return bool(field(volume, "spec", "persistentVolumeReclaimPolicy") == "Delete")


def _with_finalizer(volume: Object) -> Object:
    return replaced(volume, [*finalizers_of(volume), FINALIZER], "metadata", "finalizers")


def _without_finalizer(volume: Object) -> Object:
    others = [finalizer for finalizer in finalizers_of(volume) if finalizer != FINALIZER]
    return replaced(volume, others, "metadata", "finalizers")


class SimulatedProvisioner(ObjectController):
    """Provisions and deletes volumes."""

    def setup(self) -> None:
        """Watch claims, volumes and StorageClasses."""
        self.claims = self.reconciles("persistentvolumeclaims").lister
        self.volumes = self.observes("persistentvolumes", lambda obj: (key_of(obj),)).lister
        self.classes = self.observes("storageclasses", lambda _: ()).lister
        nodes = self.observes("nodes", lambda _: (), indexes={_ZONE: _zone_of})
        self.nodes, self._zones = nodes.lister, nodes.indexer

    async def reconcile(self, key: str) -> float | None:
        """Create a volume for a claim, or delete a released volume."""
        if "/" not in key:
            await self._look_after(self.volumes.get_by_key(key))
        elif (claim := self.claims.get_by_key(key)) is not None:
            await self._provision_volume(claim)
        return None

    async def _provision_volume(self, claim: Object) -> None:
        storage_class = self.classes.get(class_of(claim))
        provisioner = annotations_of(claim).get(PROVISIONER)
        if storage_class is None or provisioner != storage_class["provisioner"]:
            return
        if field(claim, "spec", "volumeName") or self.volumes.get(f"pvc-{uid_of(claim)}"):
            return
        self.recorder.event(
            claim,
            NORMAL,
            "Provisioning",
            f'External provisioner is provisioning volume for claim "{key_of(claim)}"',
        )
        seconds = parse_seconds(annotations_of(storage_class).get(PROVISION_SECONDS, ""))
        await sleep(_DEFAULT_SECONDS if seconds is None else seconds)
        volume = provisioned_volume(claim, storage_class, self._place_for(claim, storage_class))
        try:
            await self.client.resource("persistentvolumes").create(volume)
        except AlreadyExists:
            return
        message = f"Successfully provisioned volume {name_of(volume)}"
        self.recorder.event(claim, NORMAL, "ProvisioningSucceeded", message)
        for difference in _differences(claim, storage_class):
            self.host.report_limit(difference)

    def _place_for(self, claim: Object, storage_class: Object) -> str:
        """Return the zone or host of a claim's new volume; empty if it is not bound to one."""
        modes, key = claim["spec"]["accessModes"], _place_label(storage_class)
        if "ReadWriteMany" in modes or annotations_of(storage_class).get(ZONAL) == "false":
            return ""
        if node := self.nodes.get(annotations_of(claim).get(SELECTED_NODE, "")):
            return labels_of(node).get(key, "")
        if key != _ZONE or "ReadOnlyMany" in modes or "/" in _provisioner_of(storage_class):
            return ""
        topologies = storage_class.get("allowedTopologies")
        allowed = {
            zone
            for topology in topologies or ()
            for label in _label_expressions(topology)
            if label["key"] == _ZONE
            for zone in label["values"]
        }
        zones = list(allowed) if topologies else self._zones.index_values(_ZONE)
        return zone_by_name(name_of(claim), zones) if zones else ""

    async def _look_after(self, volume: Object | None) -> None:
        """Delete a released volume; add the driver's finalizer to others."""
        if volume is None or PROVISIONED_BY not in annotations_of(volume):
            return
        if field(volume, "status", "phase") == "Released" and _is_deleted_with_claim(volume):
            await self._delete_volume(volume)
        elif is_being_deleted(volume) or _is_held(volume) == (FINALIZER in finalizers_of(volume)):
            return
        else:
            change = _with_finalizer if _is_held(volume) else _without_finalizer
            await self.client.resource("persistentvolumes").update(change(volume))

    async def _delete_volume(self, volume: Object) -> None:
        volumes = self.client.resource("persistentvolumes")
        try:
            if not is_being_deleted(volume):
                volume = await volumes.delete(name_of(volume))
            if FINALIZER in finalizers_of(volume):
                await volumes.update(_without_finalizer(volume))
        except NotFound:
            return
