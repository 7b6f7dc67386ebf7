"""The nominator: pods that have preempted others on a node, and are not scheduled yet.

Source: kubernetes pkg/scheduler/backend/queue/nominator.go.
"""

from collections.abc import Iterable
from typing import Final

from kactors.interpreter import classes
from kactors.scheduler.pod_info import PodInfo


class Nominator:
    """The nominated pods of each node.

    Attributes:
        versions: the versions of nodes with nominated pods; another one whenever these have
            changed.
        highest: the priority of the most important pod that waits for a node.
        changes: for derived data, each pod with the node that it waits for from then
            on, and None
            for one that waits no more.
        touched: the node of each of these changes.
        forgotten: the number of times that `changes` and `touched` were cleared, after which
            derived data must be rebuilt.
    """

    #: Maximum length of the list of changes, which is cleared beyond it.
    CHANGES_MAX: Final = 10_000

    def __init__(self) -> None:
        self.versions: dict[str, int] = {}
        self.highest: dict[str, int] = {}
        self.changes: list[tuple[PodInfo, str | None]] = []
        self.touched: list[str] = []
        self.forgotten = 0
        self._versions = 0
        self._by_node: dict[str, dict[str, PodInfo]] = {}
        self._node_of: dict[str, str] = {}

    def __bool__(self) -> bool:
        """Return whether there are nominated pods."""
        return bool(self._node_of)

    def nominate(self, pod: PodInfo, node: str | None = None) -> None:
        """Add a pod for the given node, or for the one in its status."""
        if self._node_of:
            self.withdraw(pod.uid)
        name = pod.nominated_node_name if node is None else node
        if name:
            self._node_of[pod.uid] = name
            self._by_node.setdefault(name, {})[pod.uid] = pod
            self._record_change(name, pod, name)

    def withdraw(self, uid: str) -> None:
        """Remove a pod."""
        node = self._node_of.pop(uid, None)
        if node is None:
            return
        pods = self._by_node[node]
        pod = pods.pop(uid)
        if pods:
            self._record_change(node, pod, None)
        else:
            self.changes.append((pod, None))
            self.touched.append(node)
            del self._by_node[node], self.versions[node], self.highest[node]

    def _record_change(self, node: str, pod: PodInfo, nominated_node: str | None) -> None:
        if len(self.changes) >= self.CHANGES_MAX:
            self.changes.clear()
            self.touched.clear()
            self.forgotten += 1
        self.changes.append((pod, nominated_node))
        self.touched.append(node)
        self._versions += 1
        self.versions[node] = self._versions
        self.highest[node] = max(pod.priority for pod in self._by_node[node].values())

    def update(self, pod: PodInfo, old: PodInfo | None = None) -> None:
        """Replace a pod by its new state.

        A nomination that the pod's status does not show yet is kept; one that was removed from the
        status ends.
        """
        was_told = old is not None and old.nominated_node_name
        previous_node = None if was_told else self._node_of.get(pod.uid)
        self.nominate(pod, pod.nominated_node_name or previous_node)

    def node_of(self, uid: str) -> str:
        """Return the node that a pod is nominated to; empty if there is none."""
        return self._node_of.get(uid, "")

    def pods_of(self, node: str) -> Iterable[PodInfo]:
        """Return the pods nominated to a node, in the order of their nomination."""
        return self._by_node.get(node, {}).values()

    def nodes(self) -> Iterable[str]:
        """Return all nodes with nominated pods."""
        return self._by_node


@classes.define(eq=False)
class QueuedPod:
    """A pod with the history of its attempts; times are in nanoseconds.

    Source: kubernetes pkg/scheduler/framework/types.go (``QueuedPodInfo``).

    Attributes:
        pod: its newest known state.
        added_ns: when it was first seen.
        timestamp_ns: when it came into a queue last.
        unschedulable_count: the number of attempts that ended without a node.
        error_count: the number of attempts that ended in an error since one last did not.
        rejected_by: plugins that refused it in the last attempt.
        pending_by: the plugins that returned Pending, whose events let the pod skip the backoff.
        gated_by: the plugin that keeps it from being queued; empty if none does.
        backoff_until_ns: when it may be tried again; None until it is asked for.
    """

    pod: PodInfo
    added_ns: int
    timestamp_ns: int
    attempts: int = 0
    unschedulable_count: int = 0
    error_count: int = 0
    rejected_by: frozenset[str] = frozenset()
    pending_by: frozenset[str] = frozenset()
    gated_by: str = ""
    backoff_until_ns: int | None = None
