"""VolumeBinding: binds a pod's claims to volumes that are accessible from its node.

Source: kubernetes pkg/scheduler/framework/plugins/volumebinding/volume_binding.go.
"""

from collections import Counter
from collections.abc import Iterable, Sequence
from typing import Final

import attrs

from kactors.api.features import enabled
from kactors.api.labels import LabelSelector
from kactors.api.meta import annotations_of, is_being_deleted, labels_of, name_of, namespace_of
from kactors.api.objects import Object, field, replaced
from kactors.api.placement import NodeSelector, NodeSelectorTerm
from kactors.api.quantity import value
from kactors.api.volume_binding import (
    SELECTED_NODE,
    bound_volume,
    class_of,
    is_bound_to,
    is_fully_bound,
    satisfies,
)
from kactors.interpreter import classes
from kactors.scheduler.cluster_view import ClusterView
from kactors.scheduler.effects import AwaitVolumes, Effect, PodName, WriteObject
from kactors.scheduler.framework.cluster_event import (
    Action,
    ClusterEvent,
    EventResource,
    Hint,
    PluginEvent,
)
from kactors.scheduler.framework.cycle_state import CycleState, Handle
from kactors.scheduler.framework.plugin import (
    Code,
    FilterPlugin,
    PreBindPlugin,
    PreFilterPlugin,
    PreScorePlugin,
    ReservePlugin,
    ScorePlugin,
    Status,
)
from kactors.scheduler.node_info import NodeFacts, NodeInfo
from kactors.scheduler.plugins.node_volume_limits import MIGRATED
from kactors.scheduler.plugins.resource_scores import RequestedToCapacityRatio
from kactors.scheduler.plugins.volume_restrictions import after_claim
from kactors.scheduler.pod_info import ClaimUse, PodInfo, not_owner

# Volumes for claims that wait for their pod's node: which node can have them, and which they are.
#
# Source: kubernetes pkg/scheduler/framework/plugins/volumebinding/binder.go, component-helpers
# storage/volume/pv_helpers.go (``FindMatchingVolume``).


NO_VOLUME: Final = "node(s) didn't find available persistent volumes to bind"
ELSEWHERE: Final = "node(s) didn't match PersistentVolume's node affinity"
NO_SPACE: Final = "node(s) did not have enough free storage"
LOST: Final = "node(s) unavailable due to one or more pvc(s) bound to non-existent pv(s)"
_NO_PROVISIONER: Final = ("", "kubernetes.io/no-provisioner")


@classes.frozen
class PodClaims:
    """The claims of a pod.

    Attributes:
        delayed: the claims whose volumes are chosen with the node, the smallest first.
        volumes: the suitable free volumes of each delayed claim.
    """

    bound: tuple[Object, ...] = ()
    delayed: tuple[Object, ...] = ()
    volumes: tuple[tuple[Object, ...], ...] = ()


@classes.frozen
class VolumeChoice:
    """The volumes chosen for a pod on one node.

    Attributes:
        bindings: volumes that are there, each with its claim.
        provisions: the claims whose volumes must be provisioned.
    """

    bindings: tuple[tuple[Object, Object], ...] = ()
    provisions: tuple[Object, ...] = ()


class VolumeBinder:
    """Chooses volumes for claims with delayed binding.

    Args:
        view: provides claims, volumes, classes and capacities.
    """

    def __init__(self, view: ClusterView) -> None:
        self._view = view

    def prepare(self, bound: Iterable[Object], delayed: Iterable[Object]) -> PodClaims:
        """Prepare the data that does not depend on the node."""
        ordered = sorted(delayed, key=size_of)
        volumes = tuple(
            ()
            if SELECTED_NODE in annotations_of(claim)
            else tuple(
                volume for volume in self._view.volumes_for(claim) if _would_do(volume, claim)
            )
            for claim in ordered
        )
        return PodClaims(tuple(bound), tuple(ordered), volumes)

    def choose(self, claims: PodClaims, node: NodeFacts) -> VolumeChoice | tuple[str, ...]:
        """Return the volumes for a pod on a node, or the reasons why that is impossible."""
        reasons = []
        for claim in claims.bound:
            volume = self._view.get("PersistentVolume", "", claim["spec"]["volumeName"])
            if volume is None:
                reasons.append(LOST)
                break
            if not _is_reachable_from(volume, node):
                reasons.append(ELSEWHERE)
                break
        bindings: list[tuple[Object, Object]] = []
        provisions: list[Object] = []
        taken: set[str] = set()
        for claim, volumes in zip(claims.delayed, claims.volumes, strict=True):
            selected = annotations_of(claim).get(SELECTED_NODE)
            if selected is not None and selected != node.name:
                return (*reasons, NO_VOLUME)
            volume = _smallest(volumes, claim, node, taken)
            if volume is None:
                provisions.append(claim)
            else:
                taken.add(name_of(volume))
                bindings.append((volume, claim))
        for claim in provisions:
            reason = self._cannot_provision(claim, node)
            if reason:
                reasons.append(reason)
                break
        return tuple(reasons) if reasons else VolumeChoice(tuple(bindings), tuple(provisions))

    def _cannot_provision(self, claim: Object, node: NodeFacts) -> str:
        """Return why no volume can be provisioned for a claim on a node; empty if one can."""
        storage_class = self._view.get("StorageClass", "", class_of(claim))
        if storage_class is None or not has_provisioner(storage_class):
            return NO_VOLUME
        topologies = storage_class.get("allowedTopologies") or ()
        if topologies and not any(
            all(
                node.labels.get(expression["key"]) in expression["values"]
                for expression in term.get("matchLabelExpressions") or ()
            )
            for term in topologies
        ):
            return NO_VOLUME
        return "" if self._has_space(claim, node) else NO_SPACE

    def _has_space(self, claim: Object, node: NodeFacts) -> bool:
        """Return whether a driver that reports its capacity has enough for a claim on a node."""
        return not self.reports_capacity(claim) or self.capacity_for(claim, node) is not None

    def reports_capacity(self, claim: Object) -> bool:
        """Return whether the driver that would provision a claim's volume reports its capacity."""
        storage_class = self._view.get("StorageClass", "", class_of(claim)) or {}
        driver = self._view.get("CSIDriver", "", storage_class.get("provisioner") or "")
        return bool(field(driver or {}, "spec", "storageCapacity") and size_of(claim))

    def capacity_for(self, claim: Object, node: NodeFacts) -> Object | None:
        """Return the first CSIStorageCapacity with enough space for a claim on a node."""
        size = size_of(claim)
        for capacity in self._view.all_of("CSIStorageCapacity"):
            most = capacity.get("maximumVolumeSize") or capacity.get("capacity")
            topology = capacity.get("nodeTopology")
            if (
                capacity.get("storageClassName") == class_of(claim)
                and most is not None
                and value(most) >= size
                and topology is not None
                and LabelSelector.from_object(topology).matches(node.labels)
            ):
                return capacity
        return None


def affinity_of(volume: Object) -> NodeSelector | None:
    """Return the selector of the nodes from which a volume is accessible; None for all."""
    required = field(volume, "spec", "nodeAffinity", "required")
    if required is None:
        return None
    # Upstream matches against a node without a name, for which ``matchFields`` always hold.
    terms = []
    for written in required.get("nodeSelectorTerms") or ():
        term = NodeSelectorTerm.from_stored(written)
        if term.names and not term.expressions:
            return None
        terms.append(NodeSelectorTerm(term.expressions) if term.names else term)
    return NodeSelector(tuple(terms))


def _is_reachable_from(volume: Object, node: NodeFacts) -> bool:
    selector = affinity_of(volume)
    return selector is None or selector.matches(node.labels)


def has_provisioner(of_class: Object) -> bool:
    """Return whether a StorageClass provisions volumes dynamically."""
    return (of_class.get("provisioner") or "") not in _NO_PROVISIONER


def size_of(claim: Object) -> int:
    """Return the requested size of a claim in bytes."""
    return value(field(claim, "spec", "resources", "requests", "storage", default="0"))


def _would_do(volume: Object, claim: Object) -> bool:
    """Return whether a volume satisfies a claim, apart from the node."""
    if not satisfies(volume, claim):
        return False
    if is_bound_to(volume, claim):
        return True
    wanted = field(claim, "spec", "selector")
    modes = field(volume, "spec", "accessModes", default=())
    return (
        field(volume, "status", "phase") == "Available"
        and (wanted is None or LabelSelector.from_object(wanted).matches(labels_of(volume)))
        and all(mode in modes for mode in field(claim, "spec", "accessModes", default=()))
    )


def _smallest(
    volumes: Sequence[Object], claim: Object, node: NodeFacts, taken: set[str]
) -> Object | None:
    """Return the volume reserved for a claim, or else the smallest one accessible from a node."""
    best: Object | None = None
    smallest = 0
    for volume in volumes:
        if name_of(volume) in taken:
            continue
        if is_bound_to(volume, claim):
            return volume if _is_reachable_from(volume, node) else None
        size = value(volume["spec"]["capacity"]["storage"])
        if (best is None or size < smallest) and _is_reachable_from(volume, node):
            best, smallest = volume, size
    return best


_SKIP = Status(Code.SKIP)
_CLAIM: Final = "PersistentVolumeClaim"
_MOST_SPACE: Final = ({"utilization": 0, "score": 10}, {"utilization": 100, "score": 0})


@classes.define(eq=False)
class VolumeClaims:
    """The state of VolumeBinding during one scheduling cycle.

    Attributes:
        choices: the volumes that it gets on nodes that would do.
        writes: objects that must be written before the pod is bound.
    """

    claims: PodClaims
    choices: dict[str, VolumeChoice] = attrs.field(factory=dict)
    writes: tuple[WriteObject, ...] = ()

    def clone(self) -> "VolumeClaims":
        """Return this state itself, because added and removed pods do not change it."""
        return self


class VolumeBinding(
    PreFilterPlugin, FilterPlugin, PreScorePlugin, ScorePlugin, ReservePlugin, PreBindPlugin
):
    """Rejects nodes that cannot reach the volumes, prefers those with space, and binds volumes.

    Attributes:
        binder: looks for volumes.
    """

    name = "VolumeBinding"
    needs_state = True

    def __init__(self, args: Object | None, handle: Handle) -> None:
        seconds = (args or {}).get("bindTimeoutSeconds")
        self.timeout_ns = (600 if seconds is None else seconds) * 1_000_000_000
        self._shape = RequestedToCapacityRatio((args or {}).get("shape") or _MOST_SPACE)
        self.binder = VolumeBinder(handle.view)
        self._handle = handle

    def pre_filter(
        self, state: CycleState, pod: PodInfo, _nodes: Sequence[NodeInfo], /
    ) -> Status | None:
        """Classify the claims; reject the pod if one is missing, or unexpectedly unbound."""
        if pod.volumes is None or not pod.volumes.claims:
            return _SKIP
        claims = []
        for use in pod.volumes.claims:
            claim = self._handle.view.get(_CLAIM, pod.namespace, use.name)
            text = self._claim_problem(pod, use, claim)
            if claim is None or text:
                return Status(Code.UNSCHEDULABLE_AND_UNRESOLVABLE, (text,), self.name)
            claims.append(claim)
        bound = [claim for claim in claims if is_fully_bound(claim)]
        waiting = [claim for claim in claims if not is_fully_bound(claim)]
        if any(claim["spec"].get("volumeName") or not self._is_delayed(claim) for claim in waiting):
            reason = "pod has unbound immediate PersistentVolumeClaims"
            return Status(Code.UNSCHEDULABLE_AND_UNRESOLVABLE, (reason,), self.name)
        state.write(self.name, VolumeClaims(self.binder.prepare(bound, waiting)))
        return None

    @staticmethod
    def _claim_problem(pod: PodInfo, use: ClaimUse, claim: Object | None) -> str:
        if claim is None:
            if use.ephemeral:
                return (
                    "waiting for ephemeral volume controller to create the persistentvolumeclaim "
                    f'"{use.name}"'
                )
            return f'persistentvolumeclaim "{use.name}" not found'
        if field(claim, "status", "phase") == "Lost":
            volume = claim["spec"].get("volumeName") or ""
            return (
                f'persistentvolumeclaim "{use.name}" bound to non-existent persistentvolume '
                f'"{volume}"'
            )
        if is_being_deleted(claim):
            return f'persistentvolumeclaim "{use.name}" is being deleted'
        return not_owner(pod.pod, claim) if use.ephemeral else ""

    def _is_delayed(self, claim: Object) -> bool:
        name = class_of(claim)
        storage_class = self._handle.view.get("StorageClass", "", name) if name else None
        return (
            storage_class is not None
            and storage_class.get("volumeBindingMode") == "WaitForFirstConsumer"
        )

    def filter(self, state: CycleState, _pod: PodInfo, node: NodeInfo, /) -> Status | None:
        """Reject the node if a volume is not accessible and cannot be provisioned there."""
        volume_claims = state.read(self.name, VolumeClaims)
        choice = self.binder.choose(volume_claims.claims, node.known)
        if isinstance(choice, VolumeChoice):
            volume_claims.choices[node.name] = choice
            return None
        return Status(Code.UNSCHEDULABLE_AND_UNRESOLVABLE, choice, self.name)

    def has_scores(self, state: CycleState) -> bool:
        """Return whether a claim may get an existing volume, or one of a known capacity."""
        volume_claims = state.find(self.name, VolumeClaims)
        if volume_claims is None or not enabled("StorageCapacityScoring", self._handle.minor):
            return False
        claims = volume_claims.claims
        return any(claims.volumes) or any(map(self.binder.reports_capacity, claims.delayed))

    def pre_score(
        self, state: CycleState, _pod: PodInfo, _nodes: Sequence[NodeInfo], /
    ) -> Status | None:
        """Return Skip if all nodes would have the same score."""
        return None if self.has_scores(state) else _SKIP

    def score(self, state: CycleState, _pod: PodInfo, node: NodeInfo, /) -> int:
        """Return the mean score of the shares that the claims take of each class's capacity."""
        choice = (
            state.read(self.name, VolumeClaims).choices.get(node.name)
            if self.has_scores(state)
            else None
        )
        if choice is None:
            return 0
        requested: Counter[str] = Counter()
        capacity: Counter[str] = Counter()
        for volume, claim in choice.bindings:
            requested[class_of(claim)] += size_of(claim)
            capacity[class_of(claim)] += value(volume["spec"]["capacity"]["storage"])
        for claim in () if choice.bindings else choice.provisions:
            space = self.binder.reports_capacity(claim) and self.binder.capacity_for(
                claim, node.known
            )
            if space:
                requested[class_of(claim)] += size_of(claim)
                capacity[class_of(claim)] = value(space.get("capacity") or "0")  # shared by claims
        scores = [self._shape(requested[name], capacity[name]) for name in requested]
        return int(sum(scores) / len(scores) + 0.5) if scores else 0

    def reserve(self, state: CycleState, _pod: PodInfo, node: str, /) -> Status | None:
        """Assume that the chosen volumes belong to the pod's claims."""
        volume_claims = state.find(self.name, VolumeClaims)
        if volume_claims is None or not volume_claims.claims.delayed:
            return None
        choice = volume_claims.choices.get(node)
        if choice is None:
            there = self._handle.snapshot.get(node)
            again = (
                ("the node is gone",)
                if there is None
                else self.binder.choose(volume_claims.claims, there.known)
            )
            if not isinstance(again, VolumeChoice):
                return Status(Code.UNSCHEDULABLE, again, self.name)
            choice = again
        writes = []
        for volume, claim in choice.bindings:
            bound = bound_volume(volume, claim)
            if bound is not None:
                writes.append(WriteObject("persistentvolumes", "PersistentVolume", bound))
        for claim in choice.provisions:
            notes = {**annotations_of(claim), SELECTED_NODE: node}
            selected = replaced(claim, notes, "metadata", "annotations")
            writes.append(WriteObject("persistentvolumeclaims", _CLAIM, selected))
        for write in writes:
            self._handle.view.assume(write.kind, write.obj)
        volume_claims.writes = tuple(writes)
        return None

    def unreserve(self, state: CycleState, _pod: PodInfo, _node: str, /) -> None:
        """Release the volumes that were reserved for the pod."""
        volume_claims = state.find(self.name, VolumeClaims)
        for write in () if volume_claims is None else volume_claims.writes:
            self._handle.view.restore(write.kind, namespace_of(write.obj), name_of(write.obj))

    def pre_bind(self, state: CycleState, pod: PodInfo, node: str, /) -> Sequence[Effect] | Status:
        """Return the writes of the assumed bindings, and the wait for their completion."""
        volume_claims = state.find(self.name, VolumeClaims)
        if volume_claims is None or not volume_claims.claims.delayed:
            return ()
        names = tuple(name_of(claim) for claim in volume_claims.claims.delayed)
        name = PodName(pod.namespace, pod.name, pod.uid)
        return (*volume_claims.writes, AwaitVolumes(name, node, names, self.timeout_ns))

    def events_to_register(self) -> Sequence[PluginEvent]:
        """Subscribe to changes of claims, volumes, classes, capacities, drivers and nodes."""
        changed = Action.ADD | Action.UPDATE
        node = Action.ADD | Action.UPDATE_NODE_LABEL
        capacity = ClusterEvent(EventResource.CSI_STORAGE_CAPACITY, changed)
        return (
            PluginEvent(ClusterEvent(EventResource.STORAGE_CLASS, changed), _after_class),
            PluginEvent(ClusterEvent(EventResource.PERSISTENT_VOLUME_CLAIM, changed), after_claim),
            PluginEvent(ClusterEvent(EventResource.PERSISTENT_VOLUME, changed)),
            PluginEvent(ClusterEvent(EventResource.NODE, node)),
            PluginEvent(ClusterEvent(EventResource.CSI_NODE, changed), _after_csi_node),
            PluginEvent(ClusterEvent(EventResource.CSI_DRIVER, Action.UPDATE), _after_driver),
            PluginEvent(capacity, _after_capacity),
        )


def _after_class(_pod: PodInfo, old: object, new: object) -> Hint:
    """Queue the pod if a StorageClass is new, or its allowed topologies have changed."""
    if not isinstance(old, dict) or not isinstance(new, dict):
        return Hint.QUEUE
    same = (old.get("allowedTopologies") or []) == (new.get("allowedTopologies") or [])
    return Hint.SKIP if same else Hint.QUEUE


def _after_csi_node(_pod: PodInfo, old: object, new: object) -> Hint:
    """Queue the pod if a node has a new driver, or another volume type was migrated to CSI."""
    if not isinstance(old, dict) or not isinstance(new, dict):
        return Hint.QUEUE
    same = annotations_of(old).get(MIGRATED) == annotations_of(new).get(MIGRATED)
    return Hint.SKIP if same else Hint.QUEUE


def _after_driver(pod: PodInfo, old: object, new: object) -> Hint:
    """Queue the pod if the driver of one of its inline volumes stopped reporting capacity."""
    if not isinstance(old, dict) or not isinstance(new, dict):
        return Hint.SKIP
    volumes = pod.pod["spec"].get("volumes") or ()
    uses = any((volume.get("csi") or {}).get("driver") == name_of(new) for volume in volumes)
    ends = field(old, "spec", "storageCapacity") and not field(new, "spec", "storageCapacity")
    return Hint.QUEUE if uses and ends else Hint.SKIP


def _after_capacity(_pod: PodInfo, old: object, new: object) -> Hint:
    """Queue the pod if the capacity for new volumes has grown somewhere."""
    if not isinstance(old, dict) or not isinstance(new, dict):
        return Hint.QUEUE
    before, after = (
        capacity.get("maximumVolumeSize") or capacity.get("capacity") for capacity in (old, new)
    )
    grown = after is not None and (before is None or value(after) > value(before))
    return Hint.QUEUE if grown else Hint.SKIP
