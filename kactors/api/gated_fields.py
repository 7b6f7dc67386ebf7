"""Kinds and fields about scheduling that belong to feature gates that are off by default.

A cluster with such a gate off does not serve the kind, and drops the field without a word.

Source: kubernetes pkg/features/kube_features.go, and the ``dropDisabledFields`` of each kind.
"""

from collections.abc import Container, Iterator, Sequence
from typing import Any, Final

from kactors.api.objects import Object

_KINDS: Final = {
    "CompositePodGroup": "CompositePodGroup",
    "PodGroup": "GenericWorkload",
    "Workload": "GenericWorkload",
}
_POD_SPECS: Final = {
    "CronJob": "spec.jobTemplate.spec.template.spec",
    "DaemonSet": "spec.template.spec",
    "Deployment": "spec.template.spec",
    "Job": "spec.template.spec",
    "Pod": "spec",
    "ReplicaSet": "spec.template.spec",
    "ReplicationController": "spec.template.spec",
    "StatefulSet": "spec.template.spec",
}
_CLAIM_SPECS: Final = {"ResourceClaim": "spec", "ResourceClaimTemplate": "spec.spec"}
#: Kind, path and gate. A path leads through lists, and ``*`` stands for all keys of a mapping.
_FIELDS: Final = (
    *((kind, f"{spec}.schedulingGroup", "GenericWorkload") for kind, spec in _POD_SPECS.items()),
    *(
        (kind, f"{spec}.devices.requests.{form}.derivedAttributes", "DRADerivedAttributes")
        for kind, spec in _CLAIM_SPECS.items()
        for form in ("exactly", "firstAvailable")
    ),
    *(
        ("ResourceSlice", f"spec.devices.attributes.*.{name}", "DRAListTypeAttributes")
        for name in ("bools", "ints", "strings", "versions")
    ),
    *(
        ("ResourceSlice", f"spec.devices.{name}", "DRANodeAllocatableResources")
        for name in ("nodeAllocatableResourceMappings", "nodeAllocatableResources")
    ),
    (
        "ResourceSlice",
        "spec.devices.consumesCounters.compatibilityGroups",
        "DRADeviceCompatibilityGroups",
    ),
    ("ResourceSlice", "spec.partitionTypeAttribute", "DRAPartitionableDevicesType"),
    ("ResourceSlice", "spec.skipNodeOperations", "DRAOptionalNodeOperations"),
    ("CompositePodGroup", "spec.preemptionPolicy", "PodGroupPreemptionPolicy"),
    ("CompositePodGroup", "spec.schedulingConstraints", "TopologyAwareWorkloadScheduling"),
    ("Job", "spec.scheduling", "WorkloadWithJob"),
    ("CronJob", "spec.jobTemplate.spec.scheduling", "WorkloadWithJob"),
    ("Node", "spec.podPreemptionPolicy", "InPlacePodVerticalScalingSchedulerPreemption"),
    ("PodGroup", "spec.parentCompositePodGroupName", "CompositePodGroup"),
    ("PodGroup", "spec.preemptionPolicy", "PodGroupPreemptionPolicy"),
    ("PodGroup", "spec.resourceClaims", "DRAWorkloadResourceClaims"),
    ("PodGroup", "spec.schedulingConstraints", "TopologyAwareWorkloadScheduling"),
)


def gated_input(obj: Object, open_gates: Container[str] = ()) -> Iterator[tuple[str, str]]:
    """Yield what a cluster ignores of an object, each with the gate that it needs.

    Example:
        >>> list(gated_input({"kind": "Pod", "spec": {"schedulingGroup": {"podGroupName": "a"}}}))
        [('spec.schedulingGroup of a Pod', 'GenericWorkload')]
    """
    kind = str(obj.get("kind"))
    is_built_in = str(obj.get("apiVersion")).startswith("scheduling.k8s.io/")
    if kind in _KINDS and is_built_in and _KINDS[kind] not in open_gates:
        yield f"the kind {kind}", _KINDS[kind]
        return
    for path, gate in _closed_fields(obj, open_gates):
        if _without(obj, path.split(".")) != obj:
            yield f"{path} of a {kind}", gate


def without_gated_fields(obj: Object, open_gates: Container[str] = ()) -> Object:
    """Return an object without the fields of closed gates."""
    for path, _ in _closed_fields(obj, open_gates):
        obj = _without(obj, path.split("."))
    return obj


def _closed_fields(obj: Object, open_gates: Container[str]) -> list[tuple[str, str]]:
    kind = obj.get("kind")
    return [
        (path, gate) for owner, path, gate in _FIELDS if owner == kind and gate not in open_gates
    ]


def _without(value: Any, keys: Sequence[str]) -> Any:
    if isinstance(value, list):
        return [_without(item, keys) for item in value]
    if not isinstance(value, dict):
        return value
    if len(keys) == 1:
        return {key: item for key, item in value.items() if key != keys[0] or not item}
    return {
        key: _without(item, keys[1:]) if keys[0] in {key, "*"} else item
        for key, item in value.items()
    }
