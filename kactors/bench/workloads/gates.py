"""The feature gates of Kubernetes that workloads use, and the input that they make us ignore.

Source: kubernetes pkg/features/kube_features.go.
"""

from collections.abc import Iterable, Iterator, Mapping
from typing import Final

from kactors.api.gated_fields import gated_input
from kactors.api.objects import Object, field
from kactors.bench.notices import needless, omission
from kactors.evidence.notice import Notice

#: Gates whose feature is always on here; turning one off has no effect.
HONOURED: Final = frozenset(
    {
        "ClearingNominatedNodeNameAfterBinding",
        "DRAAdminAccess",
        "DRAConsumableCapacity",
        "DRADeviceBindingConditions",
        "DRADeviceTaintRules",
        "DRADeviceTaints",
        "DRAExtendedResource",
        "DRAFractionalCapacityRange",
        "DRAPartitionableDevices",
        "DRAPrioritizedList",
        "DRAResourceClaimDeviceStatus",
        "DynamicResourceAllocation",
        "InPlacePodLevelResourcesVerticalScaling",
        "InPlacePodVerticalScaling",
        "MatchLabelKeysInPodTopologySpread",
        "NodeDeclaredFeatures",
        "NodeInclusionPolicyInPodTopologySpread",
        "NominatedNodeNameForExpectation",
        "PodLevelResources",
        "SchedulerAsyncAPICalls",
        "SchedulerAsyncPreemption",
        "SchedulerPopFromBackoffQ",
        "SchedulerQueueingHints",
        "StorageCapacityScoring",
        "VolumeLimitScaling",
    }
)
#: Gates that are off by default, and that a workload can turn on.
OPTIONAL: Final = frozenset(
    {
        "CompositePodGroup",
        "DRADerivedAttributes",
        "DRADeviceCompatibilityGroups",
        "DRAListTypeAttributes",
        "DRAWorkloadResourceClaims",
        "GenericWorkload",
        "TopologyAwareWorkloadScheduling",
    }
)
#: Gates of earlier releases whose features GenericWorkload includes in 1.37.
_OF_GROUPS: Final = frozenset({"GangScheduling", "WorkloadAwarePreemption"})


def open_gates(gates: Mapping[str, bool]) -> frozenset[str]:
    """Return the optional features that a workload has turned on."""
    return frozenset(name for name in OPTIONAL if gates.get(name))


def without_effect(gates: Mapping[str, bool]) -> list[str]:
    """Return the gates in ``gates`` that have no effect here, with their values."""
    working = HONOURED | open_gates(gates)
    if "GenericWorkload" in working:
        working |= _OF_GROUPS
    return [
        f"{name}={str(on).lower()}"
        for name, on in sorted(gates.items())
        if on is not (name in working)
    ]


def ignored_input(objects: Iterable[Object], opened: frozenset[str]) -> Iterator[Notice]:
    """Yield a warning for each kind and field of some objects that has no effect."""
    for obj in objects:
        for subject, gate in gated_input(obj, opened):
            reason = (
                "is off: turn it on in featureGates" if gate in OPTIONAL else "is not supported"
            )
            text = f"{subject} is ignored, because the feature gate {gate} {reason}"
            yield omission(f"gate-{gate}", text)
        if obj["kind"] in {"PodGroup", "CompositePodGroup"} and "GenericWorkload" in opened:
            for name in ("priority", "priorityClassName", "disruptionMode"):
                if field(obj, "spec", name) is not None:
                    yield omission(
                        f"{obj['kind']}.{name}",
                        f"spec.{name} of a {obj['kind']} is ignored: each pod has its own "
                        "priority, and is preempted on its own; set priorityClassName in the "
                        "pods instead",
                    )
        if obj["kind"] == "ResourceSlice":
            devices = field(obj, "spec", "devices", default=())
            if any(device.get("bindingConditions") for device in devices):
                text = (
                    "no driver sets the bindingConditions of devices, so no pod waits for them; "
                    "expect longer waits in a real cluster; this needs no action"
                )
                yield needless("bindingConditions", text)
