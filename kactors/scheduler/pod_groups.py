"""Pod groups, whose pods are scheduled together or not at all.

A pod names its group in ``spec.schedulingGroup.podGroupName``, or in the label of the coscheduling
plugin. The PodGroup contains the minimum number of pods.

Sources: KEP-4671, kubernetes pkg/scheduler/framework/plugins/gangscheduling;
kubernetes-sigs/scheduler-plugins pkg/coscheduling.
"""

from collections.abc import Mapping
from typing import Final

from kactors.api.objects import Object, field
from kactors.scheduler.pod_info import PodInfo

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
    """Return the minimum number of pods in a group; 0 without gang scheduling."""
    gang = field(group, "spec", "schedulingPolicy", "gang")
    minimum = (gang or {}).get("minCount") or field(group, "spec", "minMember") or 0
    return int(minimum)


def topology_key_of(group: Object) -> str:
    """Return the node label that must be equal for all pods of a group; empty if there is none."""
    constraints = field(group, "spec", "schedulingConstraints", "topology", default=())
    return next((str(constraint.get("key") or "") for constraint in constraints), "")


class PodGroups:
    """The pods of each group."""

    def __init__(self) -> None:
        self._pods: dict[tuple[str, str], dict[str, PodInfo]] = {}
        self._of_pod: dict[str, tuple[str, str]] = {}

    def see(self, pod: PodInfo) -> None:
        """Add a pod, or replace its state."""
        name = group_of(pod)
        if name:
            key = (pod.namespace, name)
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
