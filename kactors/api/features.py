"""The newest release, and the behaviour that differs between it and the one before.

All such differences are rows of `SINCE`. Corrections of bugs are not: they apply to every release.

Source: kubernetes pkg/features/kube_features.go.
"""

from contextvars import ContextVar
from typing import Final

MINOR: Final = 37
"""The second number of the newest release."""

PATCHES: Final = {36: 2, 37: 3}
"""The releases whose fields and behaviour are simulated, with their third numbers."""

SINCE: Final = {
    "AllowUnsafeMalformedObjectDeletion": 37,
    "ClearingNominatedNodeNameAfterBinding": 35,
    "ClusterTrustBundle": 37,
    "DRADeviceTaintRules": 37,
    "HPAGeneration": 37,
    "HPAScaleToZero": 37,
    "HugepageAwareEviction": 37,
    "InPlacePodVerticalScalingInitContainers": 36,
    "MatchLabelKeysInPodTopologySpreadSelectorMerge": 34,
    "MaxUnavailableStatefulSet": 37,
    "MutableSchedulingDirectivesForSuspendedJobs": 36,
    "NodeControllerLeaseCircuitBreaker": 37,
    "NominatedNodeNameForExpectation": 35,
    "PLEGOnDemandRelist": 36,
    "PersistentVolumeClaimUnusedSinceTime": 37,
    "PodCertificateRequest": 37,
    "PodLevelResourcesFixDefaulting": 37,
    "PodTopologyLabelsAdmission": 35,
    "SELinuxMount": 37,
    "StaleControllerConsistency": 36,  # a gate each for Job, ReplicaSet and StatefulSet
    "StorageCapacityScoring": 37,
    "StorageVersionMigrator": 37,
    "VolumeLimitScaling": 37,
    # Upstream has no feature gates for the following.
    "BackOffExpiration": 35,
    "BalanceChangeScoring": 36,
    "BindingIsNoDeletion": 35,
    "BindingRetries": 37,
    "BindingValidation": 37,
    "CSINodeStatus": 37,
    "CompoundSetWarning": 37,
    "DeclarativeMessages": 37,
    "DefinitionColumns": 37,
    "EffectiveDefaultClass": 37,
    "EvictionCauses": 37,
    "EvictionQuotesCondition": 35,
    "ImageVolumesInTemplates": 37,
    "InternalStructs": 37,
    "JobLabelUpdates": 37,
    "KeepManagersOnFailure": 37,
    "KeepProbeResults": 35,  # the opposite of the gate ChangeContainerStatusOnKubeletRestart
    "ListEquality": 37,
    "ObjectMetricMessage": 37,
    "OnDeleteCompletesUpdates": 37,
    "PatchMessages": 37,
    "PeriodicBackoffReset": 36,
    "PodStatusValidation": 37,
    "PreFiltersForResizes": 37,
    "PreemptionInMemory": 36,
    "PreemptionMessage": 37,
    "PullSecretEventOnFailure": 37,
    "RuleErrorsShowValues": 35,
    "SandboxConditionReason": 37,
    "SchedulerDeviceMessages": 37,
    "SkipTerminatingVictims": 35,
    "TimelyStatefulSetAvailability": 35,
}
"""The release from which a feature gate of upstream is on by default."""

VALIDATED_MINOR: Final = ContextVar("validated_minor", default=MINOR)
"""The release of the object that is being validated; set by `kactors.api.rest`.

As an argument it would have to pass through hundreds of functions for the few that need it.
"""


def enabled(feature: str, minor: int) -> bool:
    """Return whether a release has a feature of `SINCE`.

    Example:
        >>> enabled("HPAScaleToZero", 36), enabled("HPAScaleToZero", 37)
        (False, True)
    """
    return minor >= SINCE[feature]


def validated_with(feature: str) -> bool:
    """Return whether the release of the object that is being validated has a feature."""
    return enabled(feature, VALIDATED_MINOR.get())
