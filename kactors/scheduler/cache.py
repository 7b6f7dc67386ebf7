"""The scheduler's cache: nodes, the pods on them, and pods assumed to be there.

A pod that was assigned to a node is *assumed*: it counts there from then on, long before the API
server reports it as bound. It is confirmed when the watch shows that it is bound, and forgotten if
the binding fails.

Source: kubernetes pkg/scheduler/backend/cache/cache.go.
"""

from collections.abc import Iterable, Iterator
from typing import Final

from kactors.api.labels import LabelSelector
from kactors.scheduler.errors import UnknownPodError
from kactors.scheduler.label_index import PodsByLabel
from kactors.scheduler.node_info import ClusterSnapshot, NodeFacts, NodeInfo, NodeTree
from kactors.scheduler.pod_info import PodInfo
from kactors.scheduler.record import record
from kactors.scheduler.requirements import Requirements


@record(eq=False)
class CacheChange:
    """A change of a node, which may not be in the snapshot.

    Attributes:
        pod: the pod that came or went; None if it was the node object.
        sign: 1 if the pod came, -1 if it went.
    """

    node: NodeInfo
    pod: PodInfo | None = None
    sign: int = 0


class Cache:
    """The nodes, and the pods on them that use resources.

    Attributes:
        changes: the log of changes, for derived data.
        restarts: nodes of pods whose start time has changed and nothing else, for derived data.
        forgotten: the number of times that `changes` and `restarts` were cleared, after which
            derived data must be rebuilt.
        affinity_nodes: nodes with pods that have terms of pod (anti-)affinity, by name.
        anti_affinity_nodes: the nodes with pods that have a required anti-affinity.
        holders: the number of pods with such terms on each node, by kind of pod.
        claims: for each PersistentVolumeClaim in use, ``namespace/name``, the pods on
            nodes that
            use it, by uid.
    """

    #: Maximum length of the list of changes, which is cleared beyond it.
    CHANGES_MAX: Final = 20_000
    #: Without effect: pods are found by an index. Programs may still read it.
    SCANS_MAX: Final = 8

    def __init__(self) -> None:
        self.changes: list[CacheChange] = []
        self.restarts: list[NodeInfo] = []
        self.forgotten = 0
        self.images: dict[str, int] = {}
        self.priorities: dict[int, int] = {}
        self.affinity_nodes: dict[str, NodeInfo] = {}
        self.anti_affinity_nodes: dict[str, NodeInfo] = {}
        self.holders: dict[Requirements, dict[NodeInfo, int]] = {}
        self.claims: dict[str, dict[str, PodInfo]] = {}
        self._by_label: PodsByLabel | None = None
        self._snapshot = ClusterSnapshot()
        self._tree = NodeTree()
        self._nodes: dict[str, NodeInfo] = {}
        self._node_count = 0  # without those of which only pods are known
        self._pods: dict[str, PodInfo] = {}
        self._assumed: dict[str, PodInfo] = {}
        self._stale = False

    # -- what there is ---------------------------------------------------------------------

    def snapshot(self) -> ClusterSnapshot:
        """Return the current state; it stays current until the cache changes."""
        if len(self.changes) + len(self.restarts) > self.CHANGES_MAX:
            self.forget_changes()
        if self._stale:
            self._stale = False
            self._snapshot.replace(self._nodes[name] for name in self._tree.order())
        return self._snapshot

    def forget_changes(self) -> None:
        """Clear the log of changes; derived data is rebuilt when it is needed next."""
        self.changes.clear()
        self.restarts.clear()
        self.forgotten += 1

    def pod(self, uid: str) -> PodInfo | None:
        """Return a pod that is on a node, or assumed there."""
        return self._pods.get(uid)

    def candidates(
        self, namespaces: Iterable[str] | None, selector: LabelSelector
    ) -> Iterator[tuple[PodInfo, NodeInfo]]:
        """Yield the pods on nodes that a selector may match, with their nodes.

        Args:
            namespaces: the namespaces of the pods; None for all.
        """
        if self._by_label is None:
            self._by_label = PodsByLabel(self._nodes.values())
        return self._by_label.candidates(namespaces, selector)

    def is_assumed(self, uid: str) -> bool:
        """Return whether the pod is assumed: assigned here, but not yet bound in the watch."""
        return uid in self._assumed

    @property
    def node_count(self) -> int:
        """The number of nodes."""
        return self._node_count

    @property
    def pod_count(self) -> int:
        """The number of pods on nodes, assumed ones included."""
        return len(self._pods)

    # -- assuming --------------------------------------------------------------------------

    def assume(self, pod: PodInfo) -> None:
        """Add a pod to the node that was chosen for it, before it is bound."""
        assert pod.node_name, f"pod {pod.key} was assumed without a node"
        self._add_pod_info(pod)
        self._assumed[pod.uid] = pod

    def forget(self, pod: PodInfo) -> None:
        """Forget an assumed pod: its binding has failed.

        Raises:
            UnknownPodError: the pod is not assumed: it was confirmed or deleted.
        """
        if self._assumed.pop(pod.uid, None) is None:
            raise UnknownPodError(pod.key, "assumed")
        self._take(pod.uid)

    # -- pods, as the watch shows them -----------------------------------------------------

    def add_pod(self, pod: PodInfo) -> None:
        """Add a pod on a node; this confirms an assumed pod, even if it is on another node."""
        self._assumed.pop(pod.uid, None)
        known = self._pods.get(pod.uid)
        if known is not None:
            if known.node_name == pod.node_name and _same_pod_usage(known, pod):
                self._swap(known, pod)
                return
            self._take(pod.uid)
        self._add_pod_info(pod)

    def remove_pod(self, uid: str) -> PodInfo | None:
        """Remove a deleted pod; return it if it was known."""
        self._assumed.pop(uid, None)
        return self._take(uid) if uid in self._pods else None

    # -- nodes -----------------------------------------------------------------------------

    def add_node(self, facts: NodeFacts) -> None:
        """Add a node; pods on it may have been added before."""
        node = self._nodes.setdefault(facts.name, NodeInfo(facts.name))
        if node.facts is not None:
            self.update_node(facts)
            return
        node.facts = facts
        node.version += 1
        self._node_count += 1
        self._tree.add(facts.name, facts.zone)
        self._count_images(facts, 1)
        self._index(node)
        self._stale = True

    def update_node(self, facts: NodeFacts) -> None:
        """Replace a node by its new state."""
        node = self._nodes.get(facts.name)
        if node is None or node.facts is None:
            self.add_node(facts)
            return
        old = node.facts
        if old.zone != facts.zone:
            self._tree.remove(old.name, old.zone)
            self._tree.add(facts.name, facts.zone)
            self._stale = True
        node.facts = facts
        node.version += 1
        if old.images != facts.images:
            self._count_images(old, -1)
            self._count_images(facts, 1)
        if not _same_node_facts(old, facts):
            self.changes.append(CacheChange(node))

    def remove_node(self, name: str) -> None:
        """Remove a node; its pods are kept until they are deleted as well."""
        node = self._nodes.get(name)
        if node is None or node.facts is None:
            return
        self._tree.remove(name, node.facts.zone)
        self._count_images(node.facts, -1)
        node.facts = None
        self._node_count -= 1
        node.version += 1
        self._index(node)
        self._stale = True
        if not node.pods:
            del self._nodes[name]

    # -- below -----------------------------------------------------------------------------

    def _add_pod_info(self, pod: PodInfo) -> None:
        node = self._nodes.get(pod.node_name)
        if node is None:
            node = self._nodes[pod.node_name] = NodeInfo(pod.node_name)
        node.add(pod)
        self._pods[pod.uid] = pod
        priority = pod.needs.priority
        self.priorities[priority] = self.priorities.get(priority, 0) + 1
        if pod.needs.has_affinity:
            self._index(node)
            held = self.holders.setdefault(pod.needs, {})
            held[node] = held.get(node, 0) + 1
        if self._by_label is not None:
            self._by_label.add(pod, node)
        if pod.volumes is not None:
            for use in pod.volumes.claims:
                self.claims.setdefault(f"{pod.namespace}/{use.name}", {})[pod.uid] = pod
        self.changes.append(CacheChange(node, pod, 1))

    def _take(self, uid: str) -> PodInfo:
        """Remove a pod from the cache, and return it."""
        pod = self._pods.pop(uid)
        node = self._nodes[pod.node_name]
        node.remove(uid)
        self.priorities[pod.needs.priority] -= 1
        if not self.priorities[pod.needs.priority]:
            del self.priorities[pod.needs.priority]
        if pod.needs.has_affinity:
            self._index(node)
            held = self.holders[pod.needs]
            held[node] -= 1
            if not held[node]:
                del held[node]
                if not held:
                    del self.holders[pod.needs]
        if self._by_label is not None:
            self._by_label.remove(pod)
        if pod.volumes is not None:
            for use in pod.volumes.claims:
                users = self.claims.get(f"{pod.namespace}/{use.name}", {})
                users.pop(uid, None)
                if not users:
                    self.claims.pop(f"{pod.namespace}/{use.name}", None)
        self.changes.append(CacheChange(node, pod, -1))
        if node.facts is None and not node.pods:
            del self._nodes[pod.node_name]
        return pod

    def _index(self, node: NodeInfo) -> None:
        """Update the indices after a change of a node.

        Nodes without an object are ignored, because no pod can be near them.
        """
        known = node.facts is not None
        for index, pods in (
            (self.affinity_nodes, node.pods_with_affinity),
            (self.anti_affinity_nodes, node.pods_with_required_anti_affinity),
        ):
            if pods and known:
                index[node.name] = node
            else:
                index.pop(node.name, None)

    def _swap(self, known: PodInfo, pod: PodInfo) -> None:
        """Replace a pod by a newer state with the same requests."""
        node = self._nodes[pod.node_name]
        self._pods[pod.uid] = node.pods[pod.uid] = pod
        node.version += 1
        if pod.started_ns != known.started_ns:
            self.restarts.append(node)
        if pod.needs.has_affinity or pod.volumes is not None:
            for index in (
                node.pods_with_affinity,
                node.pods_with_required_anti_affinity,
                node.pods_with_volumes,
            ):
                if known.uid in index:
                    index[pod.uid] = pod

    def _count_images(self, facts: NodeFacts, sign: int) -> None:
        for image in facts.images:
            count = self.images.get(image, 0) + sign
            if count:
                self.images[image] = count
            else:
                del self.images[image]


def _same_node_facts(old: NodeFacts, new: NodeFacts) -> bool:
    return (
        old.labels == new.labels
        and old.taints == new.taints
        and old.unschedulable == new.unschedulable
        and old.allocatable == new.allocatable
        and old.images == new.images
        and old.features == new.features
    )


def _same_pod_usage(known: PodInfo, pod: PodInfo) -> bool:
    return (
        known.needs is pod.needs
        and known.volumes == pod.volumes
        and known.terminating == pod.terminating
        and known.labels == pod.labels
    )
