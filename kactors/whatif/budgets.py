"""Disruption budgets in a dump, during evictions."""

from collections import Counter
from collections.abc import Iterable, Sequence
from typing import Final

from kactors.api.dumps.dump import Dump
from kactors.api.labels import LabelSelector
from kactors.api.meta import (
    annotations_of,
    get_condition,
    is_being_deleted,
    key_of,
    labels_of,
    namespace_of,
    owner_of_controller,
)
from kactors.api.objects import Object, field, replaced
from kactors.api.pods import is_terminal
from kactors.apiserver.subresources.eviction import is_exempt_from_budget
from kactors.controllers.deployment.revisions import HASH_LABEL
from kactors.controllers.disruption import budget, rule_of

_STATIC: Final = "kubernetes.io/config.mirror"


def owner_kind(pod: Object) -> str:
    """Return the kind of a pod's controller; empty if it has none."""
    return str((owner_of_controller(pod) or {}).get("kind", ""))


def belongs_to_node(pod: Object) -> bool:
    """Return whether a pod cannot leave its node: it is static, or belongs to a DaemonSet."""
    return _STATIC in annotations_of(pod) or owner_kind(pod) in {"DaemonSet", "Node"}


def movable_pods(dump: Dump) -> list[Object]:
    """Return the pods that need a successor if they leave their node."""
    return [pod for pod in dump.of("Pod") if not is_over(pod) and not belongs_to_node(pod)]


def is_over(pod: Object) -> bool:
    """Return whether a pod has ended or is replaced; only a StatefulSet waits until it is gone."""
    return is_terminal(pod) or (is_being_deleted(pod) and owner_kind(pod) != "StatefulSet")


def selects(pdb: Object, pod: Object) -> bool:
    """Return whether a budget covers a pod."""
    if namespace_of(pod) != namespace_of(pdb):
        return False
    return LabelSelector.from_object(pdb["spec"].get("selector")).matches(labels_of(pod))


class Budgets:
    """The budgets that cover some pods.

    Args:
        leaving: the pods to evict; budgets without any of them are ignored.

    Attributes:
        time_s: the present moment.
        ready_s: when the successor of each evicted pod is ready, by ``namespace/name``.
        never: the budgets that allow no eviction even when all pods are ready, with their rules.
    """

    def __init__(self, dump: Dump, leaving: Sequence[Object]) -> None:
        pods = movable_pods(dump)
        unscalable = [pod for pod in dump.of("Pod") if owner_kind(pod) in {"DaemonSet", "Job"}]
        self._failed: set[str] = set()
        self.time_s = 0.0
        self.ready_s: dict[str, float] = {}
        self._counts = Counter(_owner_of(pod) for pod in pods)
        self._replicas = dict(_replicas(dump))
        self._budgets: dict[str, tuple[Object, dict[str, Object]]] = {}
        self.never: dict[str, str] = {}
        for pdb in dump.of("PodDisruptionBudget"):
            if not any(selects(pdb, pod) for pod in leaving):
                continue
            selected = {key_of(pod): pod for pod in pods if selects(pdb, pod)}
            self._budgets[key_of(pdb)] = pdb, selected
            healthy = [_with_readiness(pod, True) for pod in selected.values()]
            status = budget(pdb, healthy, self._owner_and_replicas, 0).status
            has_spare = status["expectedPods"] > status["desiredHealthy"]  # once all are back
            if not status["disruptionsAllowed"] and not has_spare:
                self.never[key_of(pdb)] = rule_of(pdb)
            strays = [pod for pod in unscalable if selects(pdb, pod)]
            if stray := budget(pdb, strays, key_of, 0).problem:  # only if it asks for their scale
                self._failed.add(key_of(pdb))
                self.never[key_of(pdb)] = f"it selects {stray}, whose controller has no scale"
        for pod in leaving:
            if len(names := self._covering(pod)) > 1:
                self.never |= dict.fromkeys(names, f"{key_of(pod)} has several budgets")

    def _covering(self, pod: Object) -> list[str]:
        """Return the budgets that the eviction of a pod depends on."""
        if is_being_deleted(pod) or field(pod, "status", "phase") == "Pending":
            return []
        return [name for name, (_, selected) in self._budgets.items() if key_of(pod) in selected]

    def objecting(self, pod: Object) -> list[str]:
        """Return the budgets that forbid the eviction of a pod."""
        if len(names := self._covering(pod)) != 1:  # the API server refuses a pod with several
            return names
        pdb, selected = self._budgets[names[0]]
        counted = [
            _with_readiness(other, is_ready(other) and self.ready_s.get(key, 0.0) <= self.time_s)
            for key, other in selected.items()
        ]
        status = budget(pdb, counted, self._owner_and_replicas, 0).status
        pod = _with_readiness(pod, is_ready(pod))
        is_exempt = is_exempt_from_budget(pod, {**pdb, "status": status})
        allows = status["disruptionsAllowed"] and names[0] not in self._failed
        return [] if allows or is_exempt else names

    def lasting_objection(self, pod: Object) -> str:
        """Return why a pod can never be evicted; empty if it can."""
        name = next((name for name in self.objecting(pod) if name in self.never), "")
        return name and f"the budget {name} never allows an eviction ({self.never[name]})"

    def _owner_and_replicas(self, pod: Object) -> tuple[str, int]:
        owner = _owner_of(pod)
        # A Deployment counts once, although it has several ReplicaSets during a rollout.
        if owner.endswith(suffix := f"-{labels_of(pod).get(HASH_LABEL)}"):
            deployment = owner.removesuffix(suffix).replace("/ReplicaSet/", "/Deployment/")
            owner = deployment if deployment in self._replicas else owner
        return owner, self._replicas.get(owner, self._counts[owner])


def _owner_of(pod: Object) -> str:
    owner = owner_of_controller(pod)
    return "" if owner is None else f"{namespace_of(pod)}/{owner['kind']}/{owner['name']}"


def _replicas(dump: Dump) -> Iterable[tuple[str, int]]:
    """Yield the desired replicas of each controller in the dump."""
    for kind in ("Deployment", "ReplicaSet", "StatefulSet", "ReplicationController"):
        for workload in dump.of(kind):
            wanted = field(workload, "spec", "replicas", default=1)
            yield f"{namespace_of(workload)}/{kind}/{workload['metadata']['name']}", int(wanted)


def is_ready(pod: Object) -> bool:
    """Return whether a pod is ready; a running pod without conditions counts as ready."""
    if not pod["spec"].get("nodeName") or is_being_deleted(pod):
        return False
    if condition := get_condition(pod, "Ready"):
        return bool(condition.get("status") == "True")
    return bool(field(pod, "status", "phase") != "Pending")


def _with_readiness(pod: Object, ready: bool) -> Object:
    condition = {"type": "Ready", "status": "True" if ready else "False"}
    return replaced(pod, {"phase": "Running", "conditions": [condition]}, "status")
