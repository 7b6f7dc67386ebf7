"""The kinds of objects that the scheduler watches.

An informer costs a list and a watch in every run. Most pods have no volumes or devices, so the
scheduler starts the informers of `STORAGE` only when it sees a pod that `needs_storage`.
"""

from typing import Final

from kactors.api.objects import Object
from kactors.client.resources import GroupVersionResource
from kactors.scheduler.pod_info import volumes_of

#: Kinds besides pods and nodes that the plugins read, with their resources.
VIEWED: Final = {
    "Namespace": "namespaces",
    "PodDisruptionBudget": "poddisruptionbudgets",
    "ReplicaSet": "replicasets",
    "ReplicationController": "replicationcontrollers",
    "Service": "services",
    "StatefulSet": "statefulsets",
}

#: Kinds that only pods with volumes or devices need, with their resources.
STORAGE: Final = {
    "CSIDriver": "csidrivers",
    "CSINode": "csinodes",
    "CSIStorageCapacity": "csistoragecapacities",
    "DeviceClass": "deviceclasses",
    "DeviceTaintRule": "devicetaintrules",
    "PersistentVolume": "persistentvolumes",
    "PersistentVolumeClaim": "persistentvolumeclaims",
    "ResourceClaim": "resourceclaims",
    "ResourceSlice": "resourceslices",
    "StorageClass": "storageclasses",
    "VolumeAttachment": "volumeattachments",
}

#: The PodGroups of the coscheduling plugin, which users install.
POD_GROUPS: Final = GroupVersionResource("scheduling.x-k8s.io", "v1alpha1", "podgroups")

#: The field selector for pods. Those that have ended neither hold nor need resources.
LIVE_PODS: Final = "status.phase!=Succeeded,status.phase!=Failed"


def needs_storage(pod: Object) -> bool:
    """Return whether a pod has claims, disks or devices, possibly through extended resources."""
    spec = pod["spec"]
    if spec.get("resourceClaims"):
        return True
    if volumes_of(spec, "") is not None:
        return True
    return any(
        "/" in name  # also the implicit resource of a device class, which is in kubernetes.io
        for container in (*(spec.get("containers") or ()), *(spec.get("initContainers") or ()))
        for name in (container.get("resources") or {}).get("requests") or ()
    )
