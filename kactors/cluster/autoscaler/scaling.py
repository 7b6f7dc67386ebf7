"""Decisions to add and remove nodes, by the scheduler's own filters on a model cluster.

Source: kubernetes autoscaler cluster-autoscaler/core/scaleup/orchestrator/orchestrator.go,
estimator/binpacking_estimator.go, expander/priority/priority.go, expander/waste/waste.go;
kubernetes autoscaler cluster-autoscaler/core/scaledown/planner/planner.go, its neighbour
eligibility/eligibility.go, simulator/cluster.go, simulator/utilization/info.go.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Final

import attrs

from kactors.api.meta import annotations_of, labels_of, name_of, uid_of
from kactors.api.objects import Object, field, replaced
from kactors.api.pods import amount_of, total_requests
from kactors.cloud.messages import NodeGroup
from kactors.cluster.autoscaler.drainability import DrainContext, is_overdue, pods_to_move
from kactors.controllers.daemonset.decisions import fitness
from kactors.scheduler.core import SchedulerCore
from kactors.scheduler.errors import CycleError
from kactors.scheduler.framework.cycle_state import CycleState
from kactors.scheduler.framework.framework import Framework
from kactors.scheduler.framework.plugin import Status
from kactors.scheduler.pod_info import PodInfo


def template_node(group: NodeGroup, name: str) -> Object:
    """Return the expected Node for a new instance of a group."""
    capacity = dict(group.capacity)
    labels = {"kubernetes.io/hostname": name, **dict(group.labels)}
    taints = [{"key": key, "value": value, "effect": effect} for key, value, effect in group.taints]
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": name, "labels": labels, "uid": name},
        "spec": {"taints": taints} if taints else {},
        "status": {"capacity": capacity, "allocatable": capacity},
    }


class ClusterModel:
    """A model of the cluster, in which the scheduler's filters are run.

    Args:
        pods: all pods, of which those with a node are used.
        others: the other objects that the filters read, by kind.
        daemon_sets: the DaemonSets, whose pods take room on new nodes.
    """

    def __init__(
        self,
        nodes: Iterable[Object],
        pods: Iterable[Object],
        others: Mapping[str, Iterable[Object]],
        daemon_sets: Sequence[Object] = (),
    ) -> None:
        self._daemon_sets = daemon_sets
        self._core = SchedulerCore()
        for kind, objects in others.items():
            for obj in objects:
                self._core.object_changed(kind, None, obj)
        for node in nodes:
            self._core.node_changed(None, node, 0)
        for pod in pods:
            if name := pod["spec"].get("nodeName") or field(pod, "status", "nominatedNodeName"):
                self.put(pod, name)

    def add_node(self, node: Object) -> None:
        """Add a new node, with the pods that DaemonSets will run on it."""
        self._core.node_changed(None, node, 0)
        for daemon_set in self._daemon_sets:
            if fitness(daemon_set, node).should_run:
                pod, uid = daemon_set["spec"]["template"], f"{uid_of(daemon_set)}-{name_of(node)}"
                metadata = {**daemon_set["metadata"], "uid": uid, "labels": labels_of(pod)}
                self.put({**pod, "metadata": metadata}, name_of(node))

    def put(self, pod: Object, node: str) -> None:
        """Move a pod to a node, whether it fits or not."""
        self._core.cache.remove_pod(uid_of(pod))
        self._core.pod_changed(None, replaced(pod, node, "spec", "nodeName"), 0)

    def place(self, pod: Object, *, nodes: Iterable[str] | None = None) -> str:
        """Place a pod on the first suitable node; return its name, or an empty text.

        Args:
            pod: the pod; its present node is ignored.
            nodes: the nodes to try; all by default.
        """
        core = self._core
        info = PodInfo.of(replaced(pod, {**pod["spec"], "nodeName": ""}, "spec"))
        (framework,) = core.frameworks.values()  # whichever scheduler the pod names
        before = core.cache.remove_pod(info.uid)  # it must not be in its own way
        try:
            node_name = self._first_fitting_node(framework, info, nodes)
        except CycleError:
            node_name = ""  # a plugin cannot tell yet, as while a claim is being bound
        if node_name:
            core.cache.assume(info.assigned_to(node_name))
        elif before is not None:
            core.cache.add_pod(before)
        return node_name

    def _first_fitting_node(
        self, framework: Framework, info: PodInfo, nodes: Iterable[str] | None
    ) -> str:
        core = self._core
        snapshot, state = core.cache.snapshot(), CycleState()
        allowed = framework.run_pre_filter(state, info, snapshot.nodes)
        if isinstance(allowed, Status):
            return ""
        names = [node.name for node in snapshot.nodes] if nodes is None else nodes
        for name in names:
            node = snapshot.get(name)
            if node is None or (allowed is not None and name not in allowed.names):
                continue
            if framework.run_filters(state, info, node) is None:
                return name
        return ""


#: The most nodes that one decision adds.
NODES_MAX: Final = 1000


@attrs.frozen
class Growth:
    """An enlargement of a node group, and the pods that would fit.

    Attributes:
        pods: uids.
    """

    group: NodeGroup
    count: int
    pods: tuple[str, ...]


def estimate(model: ClusterModel, group: NodeGroup, pods: Iterable[Object]) -> Growth:
    """Return how many nodes of a group the pods need; the largest requests are placed first."""
    room = min(NODES_MAX, group.most - len(group.instances))
    added: list[str] = []
    helped: list[str] = []

    def size_key(pod: Object) -> tuple[int, int]:
        requests = total_requests(pod["spec"])
        return -requests.get("cpu", 0), -requests.get("memory", 0)

    empty = ""
    for pod in sorted(pods, key=size_key):
        if added and model.place(pod, nodes=added):
            helped.append(uid_of(pod))
        elif len(added) < room:
            if not empty:
                empty = f"{group.name}-template-{len(added)}"
                model.add_node(template_node(group, empty))
            if model.place(pod, nodes=[empty]):
                helped.append(uid_of(pod))
                added.append(empty)
                empty = ""
    return Growth(group, len(added), tuple(helped))


def best_growth(
    new_model: Callable[[], ClusterModel], groups: Sequence[NodeGroup], pods: Sequence[Object]
) -> Growth | None:
    """Return the growth of the highest-priority group that helps any pod; ``None`` without one.

    If several groups are possible, the one that helps most pods is chosen, then the one with the
    fewest nodes.

    Args:
        new_model: returns a model of the present cluster.
        groups: the groups that may grow.
        pods: the unschedulable pods.
    """
    estimates = [estimate(new_model(), group, pods) for group in groups]
    useful = [option for option in estimates if option.pods]
    return min(
        useful,
        key=lambda option: (
            -option.group.priority,
            -len(option.pods),
            option.count,
            option.group.name,
        ),
        default=None,
    )


DISABLED: Final = "cluster-autoscaler.kubernetes.io/scale-down-disabled"


def utilization(node: Object, pods: Iterable[Object], now_ns: int = 0) -> float:
    """Return the utilization of a node: the higher one of CPU and memory requests.

    Pods that should have terminated long ago do not count.
    """
    allocatable: Mapping[str, str] = field(node, "status", "allocatable", default={}) or {}
    requests = [total_requests(pod["spec"]) for pod in pods if not is_overdue(pod, now_ns)]
    shares = [0.0]
    for name in ("cpu", "memory"):
        capacity = amount_of(name, allocatable.get(name, "0"))
        if capacity:
            shares.append(sum(request.get(name, 0) for request in requests) / capacity)
    return max(shares)


def removable(
    new_model: Callable[[], ClusterModel],
    candidates: Sequence[Object],
    pods_of: Callable[[str], Sequence[Object]],
    nodes: Sequence[str],
    threshold: float,
    context: DrainContext,
) -> list[str]:
    """Return the nodes whose pods would fit on other nodes, with empty nodes first.

    The evictions for one node are subtracted from the disruption budgets before the next node is
    considered.

    Args:
        new_model: returns a model of the present cluster.
        candidates: the nodes of groups that may shrink.
        nodes: all nodes that accept pods.
        threshold: the utilization above which nodes are kept.
        context: the context for the drainability rules.
    """
    dispensable: list[str] = []
    receives: set[str] = set()
    model = None
    moves = {name_of(node): pods_to_move(pods_of(name_of(node)), context) for node in candidates}
    for node in sorted(candidates, key=lambda node: len(moves[name_of(node)].evicted)):
        name = name_of(node)
        if name in receives or annotations_of(node).get(DISABLED) == "true":
            continue
        if utilization(node, pods_of(name), context.now_ns) > threshold:
            continue
        move = pods_to_move(pods_of(name), context)
        if move.obstacle:
            continue
        if move.evicted:
            model = model or new_model()
            others = [other for other in nodes if other != name and other not in dispensable]
            places = [model.place(pod, nodes=others) for pod in move.evicted]
            if not all(places):
                for pod in move.evicted:
                    model.put(pod, name)
                continue
            receives.update(places)
        for budget in context.budgets:
            budget.allowed -= sum(map(budget.covers, move.evicted))
        dispensable.append(name)
    return dispensable


FIRST_SECONDS: Final = 300.0
LONGEST_SECONDS: Final = 1800.0
FORGET_SECONDS: Final = 10_800.0


@attrs.define
class _Entry:
    seconds: float
    until: float
    failed_at: float


@attrs.define
class GroupBackoff:
    """The backoff of node groups: 5 minutes, doubled up to 30, and reset after three hours.

    Source: kubernetes autoscaler cluster-autoscaler/utils/backoff/exponential_backoff.go.
    """

    _entries: dict[str, _Entry] = attrs.field(factory=dict, init=False)

    def fail(self, group: str, now: float) -> None:
        """Record that a group has failed to grow."""
        entry = self._entries.get(group)
        seconds = FIRST_SECONDS
        if entry is not None and now - entry.failed_at < FORGET_SECONDS:
            seconds = entry.seconds
            if entry.until <= now:
                seconds = min(2 * seconds, LONGEST_SECONDS)
        self._entries[group] = _Entry(seconds, now + seconds, now)

    def holds(self, group: str, now: float) -> bool:
        """Return whether the backoff of a group is still running."""
        entry = self._entries.get(group)
        return entry is not None and now < entry.until
