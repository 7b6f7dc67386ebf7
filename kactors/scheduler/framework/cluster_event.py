"""Cluster events, to which plugins subscribe.

Source: kubernetes staging/src/k8s.io/kube-scheduler/framework/types.go (``ActionType``,
``EventResource``, ``ClusterEvent``, ``ClusterEventWithHint``).
"""

import enum
from collections.abc import Callable

from kactors.interpreter import classes
lazy from kactors.scheduler.pod_info import PodInfo


class Action(enum.IntFlag):
    """Types of changes to an object; they can be combined."""

    ADD = enum.auto()
    DELETE = enum.auto()
    UPDATE_NODE_ALLOCATABLE = enum.auto()
    UPDATE_NODE_LABEL = enum.auto()
    UPDATE_NODE_TAINT = enum.auto()
    UPDATE_NODE_CONDITION = enum.auto()
    UPDATE_NODE_ANNOTATION = enum.auto()
    UPDATE_POD_LABEL = enum.auto()
    UPDATE_POD_SCALE_DOWN = enum.auto()
    UPDATE_POD_TOLERATION = enum.auto()
    UPDATE_POD_SCHEDULING_GATES_ELIMINATED = enum.auto()
    UPDATE = enum.auto()
    UPDATE_NODE_DECLARED_FEATURE = enum.auto()
    UPDATE_POD_GENERATED_RESOURCE_CLAIM = enum.auto()


class EventResource(enum.StrEnum):
    """The kind of object in an event; it distinguishes three kinds of pods, as upstream does."""

    POD = "Pod"
    ASSIGNED_POD = "AssignedPod"
    UNSCHEDULABLE_POD = "UnschedulablePod"
    TARGET_POD = "TargetPod"
    NODE = "Node"
    SERVICE = "Service"
    NAMESPACE = "Namespace"
    PERSISTENT_VOLUME = "PersistentVolume"
    PERSISTENT_VOLUME_CLAIM = "PersistentVolumeClaim"
    STORAGE_CLASS = "StorageClass"
    CSI_NODE = "CSINode"
    CSI_DRIVER = "CSIDriver"
    CSI_STORAGE_CAPACITY = "CSIStorageCapacity"
    VOLUME_ATTACHMENT = "VolumeAttachment"
    RESOURCE_CLAIM = "ResourceClaim"
    RESOURCE_SLICE = "ResourceSlice"
    DEVICE_CLASS = "DeviceClass"
    DEVICE_TAINT_RULE = "DeviceTaintRule"
    POD_GROUP = "PodGroup"
    COMPOSITE_POD_GROUP = "CompositePodGroup"
    POD_DISRUPTION_BUDGET = "PodDisruptionBudget"
    WILDCARD = "*"


@classes.frozen
class ClusterEvent:
    """A change that may make an unschedulable pod schedulable.

    Attributes:
        resource: the kind of the object.
        action: the actions; an event that has occurred contains all of its actions.
        label: the name in logs and metrics.
    """

    resource: EventResource
    action: Action
    label: str = ""

    def matches(self, happened: "ClusterEvent") -> bool:
        """Return whether this registered event covers ``happened``."""
        if self.resource is EventResource.WILDCARD or happened.resource is EventResource.WILDCARD:
            return True
        if self.resource is not happened.resource and not self._includes_pod_resource(
            happened.resource
        ):
            return False
        if Action.UPDATE in self.action and happened.action & ~(Action.ADD | Action.DELETE):
            return True  # It stands for every kind of update.
        return bool(self.action & happened.action)

    def _includes_pod_resource(self, resource: EventResource) -> bool:
        return self.resource is EventResource.POD and resource in _PODS


_PODS = (EventResource.ASSIGNED_POD, EventResource.UNSCHEDULABLE_POD, EventResource.TARGET_POD)


class Hint(enum.Enum):
    """A plugin's answer to the question whether an event may help a pod that it rejected."""

    SKIP = "skip"
    QUEUE = "queue"


HintFunction = Callable[["PodInfo", object, object], Hint]
"""From the rejected pod, the old and the new object (either may be None) to a `Hint`.

The objects are the scheduler's own view: `PodInfo` for pods, `NodeFacts` for nodes.
"""


@classes.frozen
class PluginEvent:
    """An event for which a plugin registers a queueing hint.

    Attributes:
        hint: decides; None means that every such event is worth another attempt.
    """

    event: ClusterEvent
    hint: HintFunction | None = None
