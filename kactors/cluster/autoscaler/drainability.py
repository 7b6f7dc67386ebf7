"""Drainability: whether pods permit the removal of their node, and how they are treated.

The first rule with a decision counts; without any, the pod may be evicted. All flags of upstream's
autoscaler have their defaults: pods with local storage, system pods and pods of custom controllers
keep their node.

Source: kubernetes autoscaler cluster-autoscaler/simulator/drain.go, simulator/drainability/rules,
utils/drain/drain.go, core/scaledown/pdb/basic.go.
"""

from collections.abc import Callable, Iterable, Sequence
from enum import Enum, auto
from typing import Final

import attrs

from kactors.api.labels import LabelSelector
from kactors.api.meta import (
    annotations_of,
    deletion_time_of,
    labels_of,
    name_of,
    namespace_of,
    owner_of_controller,
)
from kactors.api.objects import Object, field
from kactors.api.times import parse_time

SAFE_TO_EVICT: Final = "cluster-autoscaler.kubernetes.io/safe-to-evict"
SAFE_VOLUMES: Final = "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes"
DAEMON_POD: Final = "cluster-autoscaler.kubernetes.io/daemonset-pod"
SYSTEM_POD_SECONDS: Final = 3600
"""``--bsp-disruption-timeout``: the time for which a system pod without a budget blocks a drain."""
OVERDUE_SECONDS: Final = 30
_MIRROR: Final = "kubernetes.io/config.mirror"
_SECOND: Final = 10**9
#: Kinds whose pods are created anew elsewhere, with the API group that the kind must have.
_REPLICATED: Final = {
    "ReplicationController": None,
    "Job": None,
    "ReplicaSet": None,
    "StatefulSet": "apps",
}


class Fate(Enum):
    """The treatment of a pod when its node is drained."""

    EVICTED = auto()
    LEFT_ALONE = auto()
    AWAITED = auto()
    """The pod runs to its end before the node may go."""


@attrs.define
class Budget:
    """A PodDisruptionBudget, with the disruptions that it still allows."""

    namespace: str
    selector: LabelSelector
    allowed: int

    def covers(self, pod: Object) -> bool:
        """Return whether the budget selects a pod."""
        return namespace_of(pod) == self.namespace and self.selector.matches(labels_of(pod))


def budgets_of(objects: Iterable[Object]) -> list[Budget]:
    """Return the budgets in the status of PodDisruptionBudgets."""
    return [
        Budget(
            namespace_of(pdb),
            LabelSelector.from_object(field(pdb, "spec", "selector")),
            field(pdb, "status", "disruptionsAllowed", default=0),
        )
        for pdb in objects
    ]


@attrs.frozen
class DrainContext:
    """The objects and the time that the rules depend on, in addition to the pod.

    Attributes:
        now_ns: nanoseconds since 1970.
        find: returns an object by kind, namespace and name; without it, owners are taken to exist.
    """

    now_ns: int
    budgets: Sequence[Budget] = ()
    find: Callable[[str, str, str], Object | None] | None = None


#: A rule's result: a fate, the reason why the pod blocks the drain, or ``None`` to abstain.
Answer = Fate | str | None


def is_daemon_pod(pod: Object) -> bool:
    """Return whether a pod belongs to a DaemonSet, or is annotated as such."""
    owner = owner_of_controller(pod)
    return (owner is not None and owner["kind"] == "DaemonSet") or (
        annotations_of(pod).get(DAEMON_POD) == "true"
    )


def _mirror_pod_rule(pod: Object, _: DrainContext) -> Answer:
    return Fate.LEFT_ALONE if _MIRROR in annotations_of(pod) else None


def is_overdue(pod: Object, now_ns: int) -> bool:
    """Return whether a terminating pod has exceeded its grace period by far."""
    deleted_ns = deletion_time_of(pod)
    if deleted_ns is None:
        return False
    grace: int = field(pod, "spec", "terminationGracePeriodSeconds", default=30)
    return deleted_ns + (grace + OVERDUE_SECONDS) * _SECOND < now_ns


def _long_terminating_rule(pod: Object, context: DrainContext) -> Answer:
    return Fate.LEFT_ALONE if is_overdue(pod, context.now_ns) else None


def _replica_count_rule(pod: Object, context: DrainContext) -> Answer:
    owner = owner_of_controller(pod)
    if owner is None or context.find is None:
        return None
    kind, group = owner["kind"], owner["apiVersion"].rpartition("/")[0]
    if kind in {"DaemonSet", "StatefulSet"}:
        if group != "apps":
            return None
    elif kind not in _REPLICATED:
        return None
    if context.find(kind, namespace_of(pod), owner["name"]) is None:
        return f"its {kind} {owner['name']} does not exist"
    return None


def _daemon_set_rule(pod: Object, _: DrainContext) -> Answer:
    return Fate.EVICTED if is_daemon_pod(pod) else None


def _safe_to_evict_rule(pod: Object, _: DrainContext) -> Answer:
    return Fate.EVICTED if annotations_of(pod).get(SAFE_TO_EVICT) == "true" else None


def _terminal_rule(pod: Object, _: DrainContext) -> Answer:
    phase = field(pod, "status", "phase")
    succeeded = phase == "Succeeded" and field(pod, "spec", "restartPolicy") in {
        "Never",
        "OnFailure",
    }
    return Fate.EVICTED if succeeded or phase == "Failed" else None


def _on_completion_rule(pod: Object, _: DrainContext) -> Answer:
    return Fate.AWAITED if annotations_of(pod).get(SAFE_TO_EVICT) == "on-completion" else None


def _replicated_rule(pod: Object, _: DrainContext) -> Answer:
    owner = owner_of_controller(pod)
    if owner is not None and owner["kind"] in _REPLICATED:
        return None
    return "it is not replicated"


def _system_rule(pod: Object, context: DrainContext) -> Answer:
    if namespace_of(pod) != "kube-system" or any(budget.covers(pod) for budget in context.budgets):
        return None
    created = pod["metadata"].get("creationTimestamp")
    if created and parse_time(created) + SYSTEM_POD_SECONDS * _SECOND < context.now_ns:
        return Fate.EVICTED
    return "it is a system pod without a disruption budget"


def _not_safe_to_evict_rule(pod: Object, _: DrainContext) -> Answer:
    unsafe = annotations_of(pod).get(SAFE_TO_EVICT) == "false"
    return "it is annotated as not safe to evict" if unsafe else None


def _local_storage_rule(pod: Object, _: DrainContext) -> Answer:
    safe = annotations_of(pod).get(SAFE_VOLUMES, "").split(",")
    for volume in field(pod, "spec", "volumes", default=()) or ():
        scratch = volume.get("emptyDir")
        local = volume.get("hostPath") is not None or (
            scratch is not None and scratch.get("medium") != "Memory"
        )
        if local and volume["name"] not in safe:
            return f"its volume {volume['name']} is on the node"
    return None


def _disruption_budget_rule(pod: Object, context: DrainContext) -> Answer:
    if any(budget.allowed < 1 for budget in context.budgets if budget.covers(pod)):
        return "its disruption budget allows no eviction"
    return None


RULES: Final[dict[str, Callable[[Object, DrainContext], Answer]]] = {
    "mirror": _mirror_pod_rule,
    "longterminating": _long_terminating_rule,
    "replicacount": _replica_count_rule,
    "daemonset": _daemon_set_rule,
    "safetoevict": _safe_to_evict_rule,
    "terminal": _terminal_rule,
    "oncompletion": _on_completion_rule,
    "replicated": _replicated_rule,
    "system": _system_rule,
    "notsafetoevict": _not_safe_to_evict_rule,
    "localstorage": _local_storage_rule,
    "pdb": _disruption_budget_rule,
}
"""The rules in the order in which they are asked, under the names of upstream's packages."""


@attrs.frozen
class PodsToMove:
    """The pods of a node that is to be drained.

    Attributes:
        evicted: the pods that need another node.
        daemons: the pods of DaemonSets, which end with the node.
        awaited: the pods that must complete first.
        obstacle: the name of a pod that prevents the removal, and the reason; empty if there is
            none.
    """

    evicted: tuple[Object, ...] = ()
    daemons: tuple[Object, ...] = ()
    awaited: tuple[Object, ...] = ()
    obstacle: str = ""


def pods_to_move(pods: Iterable[Object], context: DrainContext) -> PodsToMove:
    """Return the treatment of a node's pods; if one blocks the drain, only those before it."""
    evicted: list[Object] = []
    daemons: list[Object] = []
    awaited: list[Object] = []
    obstacle = ""
    for pod in pods:
        answers = (rule(pod, context) for rule in RULES.values())
        answer = next((answer for answer in answers if answer is not None), Fate.EVICTED)
        if isinstance(answer, str):
            obstacle = f"{namespace_of(pod)}/{name_of(pod)}: {answer}"
            break
        if answer is Fate.AWAITED:
            awaited.append(pod)
        elif answer is Fate.EVICTED:
            (daemons if is_daemon_pod(pod) else evicted).append(pod)
    return PodsToMove(tuple(evicted), tuple(daemons), tuple(awaited), obstacle)
