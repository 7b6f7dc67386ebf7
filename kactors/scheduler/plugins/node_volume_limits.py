"""NodeVolumeLimits: enforces the maximum number of volumes that a node can attach.

Source: kubernetes pkg/scheduler/framework/plugins/nodevolumelimits/csi.go.
"""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from kactors.api.objects import Object, field
from kactors.api.volume_binding import MIGRATED_DRIVERS, class_of
from kactors.scheduler.cluster_view import ClusterView
from kactors.scheduler.framework.cluster_event import (
    Action,
    ClusterEvent,
    EventResource,
    Hint,
    PluginEvent,
)
from kactors.scheduler.framework.cycle_state import CycleState, Handle
from kactors.scheduler.framework.plugin import Code, FilterPlugin, PreFilterPlugin, Status
from kactors.scheduler.node_info import NodeInfo
from kactors.scheduler.plugins.volume_restrictions import after_claim
from kactors.scheduler.pod_info import PodInfo, not_owner

# Volumes that count against the limits of a storage driver on a node.
#
# Disks of kinds that Kubernetes had built in count for the driver that has replaced them.
#
# Sources: kubernetes pkg/scheduler/framework/plugins/nodevolumelimits/csi.go,
# staging/src/k8s.io/csi-translation-lib/plugins.


#: For each kind of built-in disk: its provisioner, and the field that names it.
_BUILT_IN: Final = {
    "awsElasticBlockStore": ("kubernetes.io/aws-ebs", "volumeID"),
    "azureDisk": ("kubernetes.io/azure-disk", "diskURI"),
    "cinder": ("kubernetes.io/cinder", "volumeID"),
    "gcePersistentDisk": ("kubernetes.io/gce-pd", "pdName"),
    "portworxVolume": ("kubernetes.io/portworx-volume", "volumeID"),
}
_BY_PROVISIONER: Final = {name: MIGRATED_DRIVERS[name] for name, _ in _BUILT_IN.values()}


#: The annotation of a CSINode that names the built-in kinds of disks which drivers serve there.
MIGRATED: Final = "storage.alpha.kubernetes.io/migrated-plugins"


def driver_of(disk: Object) -> str:
    """Return the CSI driver that replaces an in-tree volume type; empty if there is none."""
    for kind, (provisioner, _) in _BUILT_IN.items():
        if disk.get(kind) is not None:
            return MIGRATED_DRIVERS[provisioner]
    return ""


def limits_of(node: Object | None) -> Mapping[str, int]:
    """Return the volume limits of a CSINode by driver, without drivers that have none."""
    drivers = () if node is None else node["spec"].get("drivers") or ()
    limits = (
        (driver["name"], (driver.get("allocatable") or {}).get("count")) for driver in drivers
    )
    return {name: count for name, count in limits if count is not None}


def _drivers_of(node: Object | None) -> set[str]:
    return {driver["name"] for driver in field(node or {}, "spec", "drivers", default=())}


def requires_driver(view: ClusterView, driver: str) -> bool:
    """Return whether pods with a driver's volumes need a node on which it is registered."""
    return bool(
        field(view.get("CSIDriver", "", driver) or {}, "spec", "preventPodSchedulingIfMissing")
    )


def attached(pod: PodInfo, view: ClusterView, migrated: bool = True) -> Iterator[tuple[str, str]]:
    """Yield the driver and handle of each attachable volume of a pod.

    Args:
        view: provides claims, volumes and classes.
        migrated: whether in-tree disks count, as they do on every node that has a CSINode.
    """
    if pod.volumes is None:
        return
    for disk in pod.volumes.disks if migrated else ():
        yield from _migrated_csi_volumes(disk)
    for use in pod.volumes.claims:
        claim = view.get("PersistentVolumeClaim", pod.namespace, use.name)
        if claim is None:
            continue
        name = claim["spec"].get("volumeName")
        volume = view.get("PersistentVolume", "", name) if name else None
        if volume is None:
            yield from _to_come(claim, view, migrated)
            continue
        source = volume["spec"].get("csi")
        if source is None:
            yield from _migrated_csi_volumes(volume["spec"]) if migrated else ()
        elif source.get("driver") and source.get("volumeHandle"):
            yield source["driver"], source["volumeHandle"]


def still_attached(view: ClusterView, node: str) -> Iterator[tuple[str, str]]:
    """Yield the driver and handle of each volume attached to a node by a VolumeAttachment.

    A volume stays attached for a while after its last pod is gone, and counts until then.
    """
    for attachment in view.attachments_to(node):
        driver = attachment["spec"].get("attacher")
        name = (attachment["spec"].get("source") or {}).get("persistentVolumeName")
        volume = view.get("PersistentVolume", "", name) if driver and name else None
        source = None if volume is None else volume["spec"].get("csi")
        if source is not None:
            yield driver, source.get("volumeHandle") or ""


def _migrated_csi_volumes(source: Object) -> Iterator[tuple[str, str]]:
    for kind, (provisioner, handle) in _BUILT_IN.items():
        disk = source.get(kind)
        if disk is not None and disk.get(handle):
            yield MIGRATED_DRIVERS[provisioner], disk[handle]


def _to_come(claim: Object, view: ClusterView, migrated: bool) -> Iterator[tuple[str, str]]:
    """Yield a unique placeholder for the volume that will be provisioned for a claim."""
    storage_class = view.get("StorageClass", "", class_of(claim)) if class_of(claim) else None
    provisioner = "" if storage_class is None else storage_class.get("provisioner") or ""
    if provisioner in _BY_PROVISIONER:
        if not migrated:
            return
        provisioner = _BY_PROVISIONER[provisioner]
    if provisioner:
        metadata = claim["metadata"]
        yield provisioner, f"\0{metadata.get('namespace', '')}/{metadata['name']}"


_SKIP = Status(Code.SKIP)


class NodeVolumeLimits(PreFilterPlugin, FilterPlugin):
    """Rejects nodes that would exceed their volume limits."""

    name = "NodeVolumeLimits"

    REFUSED: Final = Status(Code.UNSCHEDULABLE, ("node(s) exceed max volume count",), name)

    def __init__(self, handle: Handle) -> None:
        self._handle = handle

    def pre_filter(
        self, _state: CycleState, pod: PodInfo, _nodes: Sequence[NodeInfo], /
    ) -> Status | None:
        """Return Skip for pods without attachable volumes."""
        return _SKIP if pod.volumes is None else None

    def filter(self, _state: CycleState, pod: PodInfo, node: NodeInfo, /) -> Status | None:
        """Reject the node if the pod's additional volumes exceed a limit."""
        view = self._handle.view
        storage = view.get("CSINode", "", node.name)
        objection = self._objection(pod)
        if objection is not None:
            return objection
        new = dict.fromkeys(attached(pod, view, storage is not None))
        for driver, _ in new:
            if requires_driver(view, driver) and driver not in _drivers_of(storage):
                reason = f"{driver} CSI driver is not installed on the node"
                return Status(Code.UNSCHEDULABLE, (reason,), self.name)
        limits = limits_of(storage)
        if not new or not limits:
            return None
        there: dict[tuple[str, str], None] = {}
        for other in node.pods_with_volumes.values():
            there.update(dict.fromkeys(attached(other, view)))
        counts = Counter(
            driver for driver, _ in {**there, **dict.fromkeys(still_attached(view, node.name))}
        )
        more = Counter(driver for driver, handle in new if (driver, handle) not in there)
        for driver, count in more.items():
            if driver in limits and counts[driver] + count > limits[driver]:
                return self.REFUSED
        return None

    def _objection(self, pod: PodInfo) -> Status | None:
        """Return a rejection if one of the pod's claims does not exist."""
        for use in () if pod.volumes is None else pod.volumes.claims:
            claim = self._handle.view.get("PersistentVolumeClaim", pod.namespace, use.name)
            text = ""
            if claim is None:
                missing = f'persistentvolumeclaim "{use.name}" not found'
                text = f"looking up PVC {pod.namespace}/{use.name}: {missing}"
            elif use.ephemeral:
                text = not_owner(pod.pod, claim)
            if text:
                return Status(Code.UNSCHEDULABLE_AND_UNRESOLVABLE, (text,), self.name)
        return None

    def events_to_register(self) -> Sequence[PluginEvent]:
        """Subscribe to new drivers on nodes, deleted pods with volumes, and claims."""
        claim = ClusterEvent(EventResource.PERSISTENT_VOLUME_CLAIM, Action.ADD)
        attachment = ClusterEvent(EventResource.VOLUME_ATTACHMENT, Action.DELETE)
        return (
            PluginEvent(ClusterEvent(EventResource.CSI_NODE, Action.ADD)),
            PluginEvent(ClusterEvent(EventResource.CSI_NODE, Action.UPDATE), _after_limits),
            PluginEvent(ClusterEvent(EventResource.CSI_DRIVER, Action.UPDATE | Action.DELETE)),
            PluginEvent(ClusterEvent(EventResource.POD, Action.DELETE), _after_delete),
            PluginEvent(claim, after_claim),
            PluginEvent(attachment, _after_detach),
        )


def _after_delete(_pod: PodInfo, old: object, _new: object) -> Hint:
    """Queue the pod if the deleted pod had volumes that may have been attached."""
    if not isinstance(old, PodInfo) or old.volumes is None or not old.has_place:
        return Hint.SKIP
    has_any = old.volumes.claims or any(driver_of(disk) for disk in old.volumes.disks)
    return Hint.QUEUE if has_any else Hint.SKIP


def _after_limits(_pod: PodInfo, old: object, new: object) -> Hint:
    """Queue the pod if a volume limit of the node was raised, or the node has a new driver."""
    if not isinstance(old, dict) or not isinstance(new, dict):
        return Hint.SKIP
    before = limits_of(old)
    grown = any(count > before.get(name, 0) for name, count in limits_of(new).items())
    return Hint.QUEUE if grown or _drivers_of(new) - _drivers_of(old) else Hint.SKIP


def _after_detach(pod: PodInfo, old: object, _new: object) -> Hint:
    """Queue the pod if a volume of a relevant driver was detached."""
    if not isinstance(old, dict) or pod.volumes is None:
        return Hint.SKIP
    driver = old["spec"].get("attacher")
    named = any(not use.ephemeral for use in pod.volumes.claims)
    same = any(driver_of(disk) == driver for disk in pod.volumes.disks)
    return Hint.QUEUE if named or same else Hint.SKIP
