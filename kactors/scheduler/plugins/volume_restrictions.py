"""VolumeRestrictions: volumes for exclusive use."""

from collections.abc import Sequence
from typing import Final

from kactors.api.objects import Object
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
from kactors.scheduler.pod_info import PodInfo

_SKIP = Status(Code.SKIP)
_IN_USE: Final = (
    "node(s) unavailable due to PersistentVolumeClaim with ReadWriteOncePod access mode already "
    "in-use by another pod"
)
_RESTRICTED: Final = ("awsElasticBlockStore", "gcePersistentDisk", "iscsi", "rbd")


@classes.define
class _ClaimUses:
    """The pod's ReadWriteOncePod claims, and the number of other pods that use them."""

    claims: frozenset[str]
    uses: int

    def clone(self) -> "_ClaimUses":
        return _ClaimUses(self.claims, self.uses)


class VolumeRestrictions(PreFilterPlugin, FilterPlugin):
    """Rejects nodes where a volume that cannot be shared is in use."""

    name = "VolumeRestrictions"

    DISK: Final = Status(Code.UNSCHEDULABLE, ("node(s) had no available disk",), name)
    IN_USE: Final = Status(
        Code.UNSCHEDULABLE,
        (_IN_USE,),
        name,
    )

    def __init__(self, handle: Handle) -> None:
        self._handle = handle

    def pre_filter(
        self, state: CycleState, pod: PodInfo, _nodes: Sequence[NodeInfo], /
    ) -> Status | None:
        """Count the users of ReadWriteOncePod claims; return Skip without restricted volumes."""
        volumes = pod.volumes
        if volumes is None:
            return _SKIP
        once: dict[str, None] = {}
        for use in volumes.claims:
            claim = self._handle.view.get("PersistentVolumeClaim", pod.namespace, use.name)
            if claim is None:
                if use.ephemeral:
                    continue  # VolumeBinding waits for it.
                text = f'persistentvolumeclaim "{use.name}" not found'
                return Status(Code.UNSCHEDULABLE_AND_UNRESOLVABLE, (text,), self.name)
            if "ReadWriteOncePod" in (claim["spec"].get("accessModes") or ()):
                once[f"{pod.namespace}/{use.name}"] = None
        restricted = any(_restricted_volume_kind(volume) for volume in volumes.disks)
        if not once and not restricted:
            return _SKIP
        uses = sum(len(self._handle.cache.claims.get(claim_key, ())) for claim_key in once)
        state.write(self.name, _ClaimUses(frozenset(once), uses))
        return None

    def add_pod(self, state: CycleState, pod: PodInfo, added: PodInfo, _node: NodeInfo, /) -> None:
        """Add a pod to the counts again, because it is not preempted after all."""
        self._update_counts(state, pod, added, 1)

    def remove_pod(
        self, state: CycleState, pod: PodInfo, removed: PodInfo, _node: NodeInfo, /
    ) -> None:
        """Remove a pod that may be preempted from the counts."""
        self._update_counts(state, pod, removed, -1)

    def _update_counts(self, state: CycleState, pod: PodInfo, other: PodInfo, sign: int) -> None:
        counted = state.read(self.name, _ClaimUses)
        if other.volumes is not None and other.namespace == pod.namespace:
            used = {f"{other.namespace}/{use.name}" for use in other.volumes.claims}
            counted.uses += sign * len(used & counted.claims)

    def is_in_use(self, state: CycleState) -> bool:
        """Return whether another pod uses one of the ReadWriteOncePod claims."""
        return bool(state.read(self.name, _ClaimUses).uses)

    def filter(self, state: CycleState, pod: PodInfo, node: NodeInfo, /) -> Status | None:
        """Reject the node if a disk conflicts; reject all nodes if an exclusive claim is in use."""
        disks = () if pod.volumes is None else pod.volumes.disks
        for other in node.pods_with_volumes.values() if disks else ():
            other_disks = () if other.volumes is None else other.volumes.disks
            if any(_conflict(volume, another) for volume in disks for another in other_disks):
                return self.DISK
        return self.IN_USE if self.is_in_use(state) else None

    def events_to_register(self) -> Sequence[PluginEvent]:
        """Subscribe to deleted pods, new nodes and claims."""
        claim = ClusterEvent(EventResource.PERSISTENT_VOLUME_CLAIM, Action.ADD)
        return (
            PluginEvent(ClusterEvent(EventResource.POD, Action.DELETE), _after_delete),
            PluginEvent(ClusterEvent(EventResource.NODE, Action.ADD)),
            PluginEvent(claim, after_named_claim),
        )


def after_claim(pod: PodInfo, _old: object, new: object) -> Hint:
    """Queue the pod if the claim is one of its own."""
    return Hint.QUEUE if _uses_claim(pod, new, ephemeral=True) else Hint.SKIP


def after_named_claim(pod: PodInfo, _old: object, new: object) -> Hint:
    """Queue the pod if it names the claim; claims of ephemeral volumes are ignored."""
    return Hint.QUEUE if _uses_claim(pod, new, ephemeral=False) else Hint.SKIP


def _uses_claim(pod: PodInfo, claim: object, *, ephemeral: bool) -> bool:
    if not isinstance(claim, dict) or pod.volumes is None:
        return False
    metadata = claim["metadata"]
    return metadata.get("namespace", "") == pod.namespace and any(
        use.name == metadata["name"] and (ephemeral or not use.ephemeral)
        for use in pod.volumes.claims
    )


def _after_delete(pod: PodInfo, old: object, _new: object) -> Hint:
    """Queue the pod if the deleted pod used one of its claims, or a conflicting disk."""
    if not isinstance(old, PodInfo) or old.volumes is None or pod.volumes is None:
        return Hint.SKIP
    if old.namespace != pod.namespace:
        return Hint.SKIP
    names = {use.name for use in pod.volumes.claims if not use.ephemeral}
    shares = any(use.name in names for use in old.volumes.claims if not use.ephemeral)
    frees = any(_conflict(disk, other) for disk in pod.volumes.disks for other in old.volumes.disks)
    return Hint.QUEUE if shares or frees else Hint.SKIP


def _restricted_volume_kind(volume: Object) -> str:
    return next((kind for kind in _RESTRICTED if volume.get(kind) is not None), "")


def _conflict(volume: Object, other: Object) -> bool:
    """Return whether two volumes are the same disk, and cannot be used by two pods."""
    kind = _restricted_volume_kind(volume)
    if not kind or other.get(kind) is None:
        return False
    source, other_source = volume[kind], other[kind]
    if kind == "awsElasticBlockStore":
        return bool(source.get("volumeID") == other_source.get("volumeID"))
    if source.get("readOnly") and other_source.get("readOnly"):
        return False
    match kind:
        case "gcePersistentDisk":
            return bool(source.get("pdName") == other_source.get("pdName"))
        case "iscsi":
            return bool(source.get("iqn") == other_source.get("iqn"))
        case _:
            same = all(
                (source.get(field) or default) == (other_source.get(field) or default)
                for field, default in (("pool", "rbd"), ("image", ""))
            )
            monitors = source.get("monitors") or ()
            return same and any(
                monitor in monitors for monitor in other_source.get("monitors") or ()
            )
