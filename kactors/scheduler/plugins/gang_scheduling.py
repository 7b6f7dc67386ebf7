"""GangScheduling: the pods of a group wait for each other before they enter the queue.

That they then get their nodes together, or none of them does, is in
`kactors.scheduler.group_cycle`. The plugin is off unless a profile enables it.

Source: kubernetes pkg/scheduler/framework/plugins/gangscheduling/gangscheduling.go.
"""

from collections.abc import Sequence

from kactors.api.meta import name_of, namespace_of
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
from kactors.scheduler.pod_groups import (
    COMPOSITE,
    GroupTree,
    group_of,
    minimum_of,
    parent_of,
    topology_key_of,
)
from kactors.scheduler.pod_info import PodInfo


class GangScheduling(PreEnqueuePlugin):
    """Keeps pods out of the queue until enough pods of their group exist."""

    name = "GangScheduling"
    forms_gangs = True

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
        return group is not None and any(map(_binds_together, (group, *self._ancestors(group))))

    def tree_of(self, pod: PodInfo) -> GroupTree:
        """Return the groups that are scheduled together with that of a pod, which must exist."""
        group = self._group(pod)
        assert group is not None, "a pod whose group is unknown stays out of the queue"
        root = self._root(group)
        return self._handle.groups.tree_of("PodGroup" if root is group else COMPOSITE, root)

    def _root(self, group: Object) -> Object:
        """Return the highest ancestor that is a gang or has a topology, or else the group."""
        return next(filter(_binds_together, reversed(self._ancestors(group))), group)

    def _ancestors(self, group: Object) -> list[Object]:
        """Return the composite groups above a group; none if one is missing, or in a loop."""
        ancestors: list[Object] = []
        while name := parent_of(ancestors[-1] if ancestors else group):
            parent = self._handle.view.get(COMPOSITE, namespace_of(group), name)
            if parent is None or parent in ancestors:
                return []
            ancestors.append(parent)
        return ancestors

    def _group(self, pod: PodInfo) -> Object | None:
        name = group_of(pod)
        return self._handle.view.get("PodGroup", pod.namespace, name) if name else None

    def pre_enqueue(self, pod: PodInfo, /) -> Status | None:
        """Reject a pod whose group is unknown, or has too few pods."""
        name = group_of(pod)
        if not name:
            return None
        group = self._group(pod)
        if group is None:
            text = f'waiting for pods\'s pod group "{name}" to appear in scheduling queue'
        elif len(self._handle.groups.members(pod.namespace, name)) < self.minimum(pod):
            text = "waiting for minCount pods from a gang to appear in scheduling queue"
        elif not parent_of(group):
            return None
        elif not self._ancestors(group):
            text = f'waiting for the composite pod groups above "{name}" to appear'
        elif not self.tree_of(pod).is_complete:
            text = "waiting for minGroupCount groups of a composite pod group to have their pods"
        else:
            return None
        return Status(Code.UNSCHEDULABLE_AND_UNRESOLVABLE, (text,), self.name)

    def events_to_register(self) -> Sequence[PluginEvent]:
        """Subscribe to new pod groups, pods and topology domains."""
        group = ClusterEvent(EventResource.POD_GROUP, Action.ADD | Action.UPDATE)
        composite = ClusterEvent(EventResource.COMPOSITE_POD_GROUP, Action.ADD | Action.UPDATE)
        pod = ClusterEvent(EventResource.POD, Action.ADD)
        node = ClusterEvent(EventResource.NODE, Action.ADD | Action.UPDATE_NODE_LABEL)
        return (
            PluginEvent(group, self._after_group),
            PluginEvent(composite, self._after_group),
            PluginEvent(pod, self._after_pod),
            PluginEvent(node, self._after_node),
        )

    def _after_node(self, pod: PodInfo, _old: object, _new: object) -> Hint:
        """Queue the pod if its group needs a topology domain, which the node may add."""
        group = self._group(pod)
        groups = () if group is None else (group, *self._ancestors(group))
        return Hint.QUEUE if any(map(topology_key_of, groups)) else Hint.SKIP

    def _after_group(self, pod: PodInfo, _old: object, new: object) -> Hint:
        """Queue the pod if the group is its own, or may belong to its composite group."""
        if not isinstance(new, dict) or namespace_of(new) != pod.namespace:
            return Hint.SKIP
        is_related = name_of(new) == group_of(pod) or parent_of(self._group(pod) or {})
        return Hint.QUEUE if is_related else Hint.SKIP

    def _after_pod(self, pod: PodInfo, _old: object, new: object) -> Hint:
        """Queue the pod if another pod of its group, or of its composite group, was created."""
        if not isinstance(new, PodInfo) or new.namespace != pod.namespace:
            return Hint.SKIP
        if group_of(new) == group_of(pod):
            return Hint.QUEUE
        own = self._group(pod)
        other = self._group(new) if own is not None and parent_of(own) else None
        is_related = own is not None and other is not None and self._root(own) is self._root(other)
        return Hint.QUEUE if is_related else Hint.SKIP


def _binds_together(group: Object) -> bool:
    return bool(minimum_of(group) or topology_key_of(group))
