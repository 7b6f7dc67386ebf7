"""Adapts the pods of a workload to the scheduler that is to take them.

Schedulers differ in the name by which pods ask for them, and in how they learn of gangs.
"""

from collections.abc import Iterable
from typing import Final

from kactors.api.meta import name_of, namespace_of
from kactors.api.objects import Object

VOLCANO: Final = "scheduling.volcano.sh/v1beta1"
COSCHEDULING: Final = "scheduling.x-k8s.io/v1alpha1"
#: Volcano's scheduler creates this queue, but takes pods only after a controller has opened it.
VOLCANO_QUEUE: Final = {"apiVersion": VOLCANO, "kind": "Queue", "metadata": {"name": "default"}}
OPEN_QUEUE: Final = {"status": {"state": "Open"}}
_PROBE: Final = "kactors-probe"


class PodAdapter:
    """Returns pods for one scheduler, with the PriorityClasses and PodGroups that they need.

    Args:
        scheduler_name: the ``spec.schedulerName`` of the pods.
        manifests: the scheduler's own objects; its CRDs tell which PodGroups it knows.
        prefix: the beginning of the names of PriorityClasses.

    Attributes:
        group_version: the API version of the scheduler's PodGroups; empty if it has none.
    """

    def __init__(self, scheduler_name: str, manifests: Iterable[Object], prefix: str) -> None:
        names = {name_of(obj) for obj in manifests if obj["kind"] == "CustomResourceDefinition"}
        versions = [
            version
            for version in (VOLCANO, COSCHEDULING)
            if f"podgroups.{version.partition('/')[0]}" in names
        ]
        if VOLCANO in versions and len(versions) > 1 and "volcano" not in scheduler_name:
            versions.remove(VOLCANO)  # the manifests are those of several schedulers
        self.group_version = next(iter(versions), "")
        self._scheduler_name = scheduler_name
        self._prefix = prefix

    def adapted(self, pod: Object, gang_size: int = 0) -> tuple[Object, list[Object]]:
        """Return a pod for the scheduler, and the objects that must exist before it.

        Args:
            gang_size: how many pods of its ``spec.schedulingGroup`` must start together.
        """
        metadata, spec = dict(pod["metadata"]), dict(pod["spec"])
        spec["schedulerName"] = self._scheduler_name
        needed = []
        if spec.get("priority") and not spec.get("priorityClassName"):
            # Admission refuses a priority without a class, and Volcano reads only the class.
            needed.append(self._priority_class(spec))
            spec["priorityClassName"] = name_of(needed[-1])
        gang = (spec.pop("schedulingGroup", None) or {}).get("podGroupName")
        group_spec: Object = {"minMember": max(gang_size, 1)}
        if self.group_version == VOLCANO:
            # Volcano ignores pods without a group, which its controller would create for them.
            gang = gang or f"group-of-{metadata['name']}"
            notes = metadata.get("annotations") or {}
            metadata["annotations"] = {**notes, "scheduling.k8s.io/group-name": gang}
            group_spec |= {"queue": "default", "priorityClassName": spec.get("priorityClassName")}
        elif self.group_version and gang:
            labels = metadata.get("labels") or {}
            metadata["labels"] = {**labels, "scheduling.x-k8s.io/pod-group": gang}
        if self.group_version and gang:
            group = self.group(namespace_of(pod), gang)
            needed.append({**group, "spec": {k: v for k, v in group_spec.items() if v}})
        return {**pod, "metadata": metadata, "spec": spec}, needed

    def group(self, namespace: str, name: str) -> Object:
        """Return a PodGroup of the scheduler's kind, without its spec."""
        metadata = {"name": name, "namespace": namespace}
        return {"apiVersion": self.group_version, "kind": "PodGroup", "metadata": metadata}

    def _priority_class(self, spec: Object) -> Object:
        policy = spec.get("preemptionPolicy") or "PreemptLowerPriority"
        name = f"{self._prefix}-{spec['priority']}{'-never' if policy == 'Never' else ''}"
        return {
            "apiVersion": "scheduling.k8s.io/v1",
            "kind": "PriorityClass",
            "metadata": {"name": name},
            "value": spec["priority"],
            "preemptionPolicy": policy,
        }


def probe_objects(namespace: str) -> tuple[Object, Object]:
    """Return a node and a pod for it, whose binding shows that a scheduler is at work."""
    amounts = {"cpu": "4", "memory": "8Gi", "pods": "110"}
    label = {"kubernetes.io/hostname": _PROBE}
    node = {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": _PROBE, "labels": label},
        "status": {
            "capacity": amounts,
            "allocatable": amounts,
            "conditions": [{"type": "Ready", "status": "True"}],
        },
    }
    container = {"name": "main", "image": "probe", "resources": {"requests": {"cpu": "100m"}}}
    pod = {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": _PROBE, "namespace": namespace},
        "spec": {"containers": [container], "nodeSelector": label},
    }
    return node, pod
