"""GangScheduling: the pods of a group wait for each other before they enter the queue.

That they then get their nodes together, or none of them does, is in
`kactors.scheduler.group_cycle`. The plugin is off unless a profile enables it.

Source: kubernetes pkg/scheduler/framework/plugins/gangscheduling/gangscheduling.go.
"""

from collections.abc import Sequence

from kactors.api.objects import Object
from kactors.scheduler.framework.cluster_event import (
    Action,
    ClusterEvent,
    EventResource,
    Hint,
    PluginEvent,
)
from kactors.scheduler.framework.cycle_state import Handle
from kactors.scheduler.framework.plugin import (
    Code,
    PreEnqueuePlugin,
    Status,
)
from kactors.scheduler.pod_groups import group_of, minimum_of, topology_key_of
from kactors.scheduler.pod_info import PodInfo


class GangScheduling(PreEnqueuePlugin):
    """Keeps pods out of the queue until enough pods of their group exist."""

    name = "GangScheduling"

    def __init__(self, handle: Handle) -> None:
        self._handle = handle

    def minimum(self, pod: PodInfo) -> int:
        """Return the minimum number of pods in a pod's group; 0 for pods without a group."""
        group = self._group(pod)
        return 0 if group is None else minimum_of(group)

    def topology_key(self, pod: PodInfo) -> str:
        """Return the node label whose value all pods of a pod's group share; empty for none."""
        group = self._group(pod)
        return "" if group is None else topology_key_of(group)

    def needs_group_cycle(self, pod: PodInfo) -> bool:
        """Return whether a pod's node depends on those of the other pods in its group."""
        group = self._group(pod)
        return group is not None and bool(minimum_of(group) or topology_key_of(group))

    def _group(self, pod: PodInfo) -> Object | None:
        name = group_of(pod)
        return self._handle.view.get("PodGroup", pod.namespace, name) if name else None

    def pre_enqueue(self, pod: PodInfo, /) -> Status | None:
        """Reject a pod whose group is unknown, or has too few pods."""
        name = group_of(pod)
        if not name:
            return None
        if self._handle.view.get("PodGroup", pod.namespace, name) is None:
            text = f'waiting for pods\'s pod group "{name}" to appear in scheduling queue'
        elif len(self._handle.groups.members(pod.namespace, name)) < self.minimum(pod):
            text = "waiting for minCount pods from a gang to appear in scheduling queue"
        else:
            return None
        return Status(Code.UNSCHEDULABLE_AND_UNRESOLVABLE, (text,), self.name)

    def events_to_register(self) -> Sequence[PluginEvent]:
        """Subscribe to new pod groups, pods and topology domains."""
        group = ClusterEvent(EventResource.POD_GROUP, Action.ADD | Action.UPDATE)
        pod = ClusterEvent(EventResource.POD, Action.ADD)
        node = ClusterEvent(EventResource.NODE, Action.ADD | Action.UPDATE_NODE_LABEL)
        return (
            PluginEvent(group, _after_group),
            PluginEvent(pod, _after_pod),
            PluginEvent(node, self._after_node),
        )

    def _after_node(self, pod: PodInfo, _old: object, _new: object) -> Hint:
        """Queue the pod if its group needs a topology domain, which the node may add."""
        return Hint.QUEUE if self.topology_key(pod) else Hint.SKIP


def _after_group(pod: PodInfo, _old: object, new: object) -> Hint:
    """Queue the pod if the group is its own."""
    if not isinstance(new, dict):
        return Hint.SKIP
    group_key = (new["metadata"].get("namespace", ""), new["metadata"]["name"])
    return Hint.QUEUE if group_key == (pod.namespace, group_of(pod)) else Hint.SKIP


def _after_pod(pod: PodInfo, _old: object, new: object) -> Hint:
    """Queue the pod if another pod of its group was created."""
    same = (
        isinstance(new, PodInfo)
        and new.namespace == pod.namespace
        and group_of(new) == group_of(pod)
    )
    return Hint.QUEUE if same else Hint.SKIP
