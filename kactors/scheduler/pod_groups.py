"""Pod groups, whose pods are scheduled together or not at all.

A pod names its group in ``spec.schedulingGroup.podGroupName``, or in the label of the coscheduling
plugin. The PodGroup contains the minimum number of pods.

Sources: KEP-4671, kubernetes pkg/scheduler/framework/plugins/gangscheduling;
kubernetes-sigs/scheduler-plugins pkg/coscheduling.
"""

from collections.abc import Iterator, Mapping
from typing import Final

from kactors.api.meta import name_of, namespace_of
from kactors.api.objects import Object, field
from kactors.interpreter import classes
from kactors.scheduler.pod_info import PodInfo

COMPOSITE: Final = "CompositePodGroup"
_LABELS: Final = ("scheduling.x-k8s.io/pod-group", "pod-group.scheduling.sigs.k8s.io")


def group_of(pod: PodInfo) -> str:
    """Return the name of a pod's group; empty if it has none."""
    return group_named_by(pod.counted, pod.labels)


def group_named_by(spec: Object, labels: Mapping[str, str]) -> str:
    """Return the group that a pod's spec or its labels name; empty if they name none."""
    group = spec.get("schedulingGroup")
    if group:
        name: str = group.get("podGroupName") or ""
        return name
    return next((labels[label] for label in _LABELS if label in labels), "") if labels else ""


def minimum_of(group: Object) -> int:
    """Return how many pods of a group, or groups of a composite one, must fit; 0 for any."""
    gang = field(group, "spec", "schedulingPolicy", "gang") or {}
    minimum = gang.get("minCount") or gang.get("minGroupCount") or field(group, "spec", "minMember")
    return int(minimum or 0)


def parent_of(group: Object) -> str:
    """Return the name of the CompositePodGroup that contains a group; empty if there is none."""
    return str(field(group, "spec", "parentCompositePodGroupName") or "")


def topology_key_of(group: Object) -> str:
    """Return the node label that must be equal for all pods of a group; empty if there is none."""
    constraints = field(group, "spec", "schedulingConstraints", "topology", default=())
    return next((str(constraint.get("key") or "") for constraint in constraints), "")


@classes.frozen
class GroupTree:
    """A PodGroup with its pods, or a CompositePodGroup with its groups.

    Attributes:
        minimum, key: see `minimum_of` and `topology_key_of`.
        members: the pods of a PodGroup, by UID.
    """

    name: str
    is_composite: bool
    minimum: int
    key: str
    members: Mapping[str, PodInfo]
    children: "tuple[GroupTree, ...]"

    @property
    def is_complete(self) -> bool:
        """Whether enough pods, or enough complete groups, exist."""
        have = sum(child.is_complete for child in self.children) + len(self.members)
        return have >= max(self.minimum, 1)

    def leaves(self) -> "Iterator[GroupTree]":
        """Yield the PodGroups."""
        if not self.is_composite:
            yield self
        for child in self.children:
            yield from child.leaves()


class PodGroups:
    """The pods of each group, and the groups of each composite group."""

    def __init__(self) -> None:
        self._pods: dict[tuple[str, str], dict[str, PodInfo]] = {}
        self._of_pod: dict[str, tuple[str, str]] = {}
        self._children: dict[tuple[str, str], dict[tuple[str, str], Object]] = {}

    def group_changed(self, kind: str, old: Object | None, new: Object | None) -> None:
        """Record the parent of a new, changed or deleted PodGroup or CompositePodGroup."""
        if old is not None and (key := (namespace_of(old), parent_of(old))) in self._children:
            self._children[key].pop((kind, name_of(old)), None)
            if not self._children[key]:
                del self._children[key]
        if new is not None and (parent := parent_of(new)):
            self._children.setdefault((namespace_of(new), parent), {})[kind, name_of(new)] = new

    def tree_of(self, kind: str, group: Object) -> GroupTree:
        """Return a group with all that is below it; it must not be its own ancestor."""
        namespace, name, is_composite = namespace_of(group), name_of(group), kind == COMPOSITE
        children = self._children.get((namespace, name), {}) if is_composite else {}
        return GroupTree(
            name,
            is_composite,
            minimum_of(group),
            topology_key_of(group),
            {} if is_composite else self.members(namespace, name),
            tuple(self.tree_of(child_kind, child) for (child_kind, _), child in children.items()),
        )

    def see(self, pod: PodInfo) -> None:
        """Add a pod, or replace its state; a pending pod that is being deleted is in no group."""
        leaves = pod.terminating and not pod.node_name
        name = "" if leaves else group_named_by(pod.counted, pod.labels)
        key = (pod.namespace, name)
        if pod.uid in self._of_pod and self._of_pod[pod.uid] != key:
            self.forget(pod.uid)
        if name:
            self._pods.setdefault(key, {})[pod.uid] = pod
            self._of_pod[pod.uid] = key

    def forget(self, uid: str) -> None:
        """Remove a pod; no error if it is unknown."""
        key = self._of_pod.pop(uid, None)
        if key is not None:
            del self._pods[key][uid]
            if not self._pods[key]:
                del self._pods[key]

    def members(self, namespace: str, name: str) -> dict[str, PodInfo]:
        """Return the pods of a group by uid, in the order of their arrival."""
        return self._pods.get((namespace, name), {})
