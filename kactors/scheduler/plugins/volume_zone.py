"""VolumeZone: a pod runs in the zones and regions that its volumes name in their labels.

Source: kubernetes pkg/scheduler/framework/plugins/volumezone/volume_zone.go.
"""

from collections.abc import Mapping, Sequence
from typing import Final

from kactors.api.meta import labels_of
from kactors.api.objects import Object
from kactors.api.volume_binding import class_of
from kactors.interpreter import classes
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
from kactors.scheduler.plugins.volume_restrictions import after_named_claim
from kactors.scheduler.pod_info import PodInfo

_SKIP = Status(Code.SKIP)


#: The names of labels that had others before.
STABLE_NAMES: Final = {
    "failure-domain.beta.kubernetes.io/zone": "topology.kubernetes.io/zone",
    "failure-domain.beta.kubernetes.io/region": "topology.kubernetes.io/region",
}


#: In the order in which they are compared.
TOPOLOGY_LABELS: Final = (*STABLE_NAMES, *STABLE_NAMES.values())


@classes.frozen
class VolumeTopologies:
    """The zones and regions of a pod's volumes.

    Attributes:
        pairs: labels with the values that a node may have.
    """

    pairs: tuple[tuple[str, frozenset[str]], ...]


class VolumeZone(PreFilterPlugin, FilterPlugin):
    """Rejects nodes outside of the zones and regions of the pod's volumes."""

    name = "VolumeZone"

    REFUSED: Final = Status(
        Code.UNSCHEDULABLE_AND_UNRESOLVABLE, ("node(s) had no available volume zone",), name
    )

    def __init__(self, handle: Handle) -> None:
        self._handle = handle

    def pre_filter(
        self, state: CycleState, pod: PodInfo, _nodes: Sequence[NodeInfo], /
    ) -> Status | None:
        """Read the topology labels of named claims' volumes; return Skip if there are none."""
        if pod.volumes is None:
            return _SKIP
        pairs: dict[tuple[str, frozenset[str]], None] = {}
        for use in pod.volumes.claims:
            volume = None if use.ephemeral else self._volume(pod, use.name)
            if isinstance(volume, Status):
                return volume
            labels = {} if volume is None else labels_of(volume)
            for key in TOPOLOGY_LABELS:
                values = frozenset((labels.get(key) or "").split("__"))
                if key in labels and "" not in values:
                    pairs[key, values] = None
        if not pairs:
            return _SKIP
        state.write(self.name, VolumeTopologies(tuple(pairs)))
        return None

    def _volume(self, pod: PodInfo, name: str) -> Object | Status | None:
        """Return the volume of a claim; None if the claim has delayed binding."""
        view = self._handle.view
        if not name:
            return _unresolvable_status("PersistentVolumeClaim had no name")
        claim = view.get("PersistentVolumeClaim", pod.namespace, name)
        if claim is None:
            return _unresolvable_status(f'persistentvolumeclaim "{name}" not found')
        volume_name = claim["spec"].get("volumeName")
        if not volume_name:
            class_name = class_of(claim)
            if not class_name:
                return _unresolvable_status(
                    "PersistentVolumeClaim had no pv name and storageClass name"
                )
            storage_class = view.get("StorageClass", "", class_name)
            if storage_class is None:
                return _unresolvable_status(f'storageclass.storage.k8s.io "{class_name}" not found')
            if storage_class.get("volumeBindingMode") == "WaitForFirstConsumer":
                return None
            return _unresolvable_status("PersistentVolume had no name")
        volume = view.get("PersistentVolume", "", volume_name)
        return volume or _unresolvable_status(f'persistentvolume "{volume_name}" not found')

    def filter(self, state: CycleState, pod: PodInfo, node: NodeInfo, /) -> Status | None:
        """Reject the node if its zone or region differs; accept it if it has no such labels."""
        # A profile may have disabled the PreFilter.
        if self.name not in state.written and (status := self.pre_filter(state, pod, ())):
            return None if status is _SKIP else status
        labels = node.known.labels
        if not any(key in labels for key in TOPOLOGY_LABELS):
            return None
        for key, values in state.read(self.name, VolumeTopologies).pairs:
            if node_value(labels, key) not in values:
                return self.REFUSED
        return None

    def events_to_register(self) -> Sequence[PluginEvent]:
        """Subscribe to changes of StorageClasses, claims, volumes and nodes."""
        changed = Action.ADD | Action.UPDATE
        node = Action.ADD | Action.UPDATE_NODE_LABEL
        return (
            PluginEvent(ClusterEvent(EventResource.STORAGE_CLASS, Action.ADD), _after_class),
            PluginEvent(ClusterEvent(EventResource.NODE, node)),
            PluginEvent(
                ClusterEvent(EventResource.PERSISTENT_VOLUME_CLAIM, changed), after_named_claim
            ),
            PluginEvent(ClusterEvent(EventResource.PERSISTENT_VOLUME, changed), _after_volume),
        )


def _after_class(_pod: PodInfo, _old: object, new: object) -> Hint:
    """Queue the pod if the new StorageClass has delayed binding."""
    waits = isinstance(new, dict) and new.get("volumeBindingMode") == "WaitForFirstConsumer"
    return Hint.QUEUE if waits else Hint.SKIP


def _after_volume(_pod: PodInfo, old: object, new: object) -> Hint:
    """Queue the pod if a volume is new, or its topology labels have changed."""
    if not isinstance(old, dict) or not isinstance(new, dict):
        return Hint.QUEUE
    before, after = labels_of(old), labels_of(new)
    same = all(before.get(key) == after.get(key) for key in TOPOLOGY_LABELS)
    return Hint.SKIP if same else Hint.QUEUE


def node_value(labels: Mapping[str, str], key: str) -> str | None:
    """Return the node's label that corresponds to a volume's, also under its deprecated name."""
    return labels.get(key, labels.get(STABLE_NAMES.get(key, key)))


def _unresolvable_status(reason: str) -> Status:
    return Status(Code.UNSCHEDULABLE_AND_UNRESOLVABLE, (reason,), VolumeZone.name)
