"""Decisions of the DaemonSet controller: which nodes get, keep or lose a pod.

Source: kubernetes pkg/controller/daemon/daemon_controller.go (podsShouldBeOnNode,
updateDaemonSetStatus), update.go (rollingUpdate).
"""

from collections.abc import Mapping, Sequence
from typing import Final

from kactors.api.meta import (
    annotations_of,
    creation_time_of,
    generation_of,
    is_being_deleted,
    labels_of,
    name_of,
)
from kactors.api.objects import Object, deep_copy, field, put, without
from kactors.api.placement import NO_EXECUTE, RequiredNodeAffinity, find_untolerated
from kactors.api.pods import is_terminal
from kactors.controllers.fields import scaled_value
from kactors.controllers.history import HASH_LABEL
from kactors.controllers.pods import is_available, is_ready, node_of, phase_of
from kactors.interpreter import classes

# On which nodes a daemon belongs, and how its pods are tied to them.
#
# Source: kubernetes pkg/controller/daemon/daemon_controller.go (NodeShouldRunDaemonPod,
# Predicates), util/daemonset_util.go.


_TOLERATED: Final = (
    ("node.kubernetes.io/not-ready", "NoExecute"),
    ("node.kubernetes.io/unreachable", "NoExecute"),
    ("node.kubernetes.io/disk-pressure", "NoSchedule"),
    ("node.kubernetes.io/memory-pressure", "NoSchedule"),
    ("node.kubernetes.io/pid-pressure", "NoSchedule"),
    ("node.kubernetes.io/unschedulable", "NoSchedule"),
)
GENERATION: Final = "deprecated.daemonset.template.generation"
GENERATION_LABEL: Final = "pod-template-generation"
_REQUIRED: Final = "requiredDuringSchedulingIgnoredDuringExecution"


@classes.frozen
class Fitness:
    """The decisions for a node: whether pods are created there, and whether they may stay."""

    should_run: bool
    may_stay: bool


def _tolerations(spec: Object) -> list[Object]:
    """Return the tolerations of a DaemonSet's pods, including those for unhealthy nodes."""
    added = [{"key": key, "operator": "Exists", "effect": effect} for key, effect in _TOLERATED]
    if spec.get("hostNetwork"):
        added.append(
            {
                "key": "node.kubernetes.io/network-unavailable",
                "operator": "Exists",
                "effect": "NoSchedule",
            }
        )
    # One of the template that differs only by a time limit loses that limit.
    own = [
        unlimited
        if (unlimited := without(toleration, "tolerationSeconds")) in added
        else toleration
        for toleration in spec.get("tolerations") or ()
    ]
    return [*own, *(toleration for toleration in added if toleration not in own)]


def fitness(daemon_set: Object, node: Object) -> Fitness:
    """Return whether a DaemonSet's pod should run on a node."""
    template: Object = daemon_set["spec"]["template"]
    spec: Object = template.get("spec") or {}
    name = name_of(node)
    if spec.get("nodeName") not in {None, "", name}:
        return Fitness(should_run=False, may_stay=False)
    if not RequiredNodeAffinity.of_pod(template).matches(labels_of(node), name):
        return Fitness(should_run=False, may_stay=False)
    taints: Sequence[Object] = field(node, "spec", "taints", default=())
    tolerations = _tolerations(spec) if taints else []
    evicted = find_untolerated(
        taints, tolerations, include=lambda taint: bool(taint.get("effect") == NO_EXECUTE)
    )
    kept_away = find_untolerated(taints, tolerations)
    return Fitness(should_run=kept_away is None, may_stay=evicted is None)


def pod_template_for(daemon_set: Object, node: str, labels: dict[str, str]) -> Object:
    """Return the pod template for one node, with a required node affinity.

    Args:
        labels: additional labels.
    """
    template: Object = deep_copy(daemon_set["spec"]["template"])
    put(template, {**labels_of(template), **labels}, "metadata", "labels")
    spec: Object = template["spec"]
    spec["tolerations"] = _tolerations(spec)
    match = {"key": "metadata.name", "operator": "In", "values": [node]}
    terms = [{"matchFields": [match]}]  # `fitness` has checked those of the template
    put(spec, {"nodeSelectorTerms": terms}, "affinity", "nodeAffinity", _REQUIRED)
    return template


def target_node(pod: Object) -> str:
    """Return the node of a DaemonSet's pod, even before it is scheduled; empty if there is none."""
    if bound := node_of(pod):
        return bound
    terms = field(
        pod, "spec", "affinity", "nodeAffinity", _REQUIRED, "nodeSelectorTerms", default=()
    )
    for term in terms:
        for requirement in term.get("matchFields") or ():
            if (
                requirement.get("key") == "metadata.name"
                and len(requirement.get("values") or ()) == 1
            ):
                name: str = requirement["values"][0]
                return name
    return ""


BURST_REPLICAS = 250
"""Maximum pods created or deleted in one sync."""


@classes.frozen
class Plan:
    """The pods to create and to delete.

    Attributes:
        create: names of nodes that get a pod.
        delete: pods that go, because they are not needed, or replaced.
        ended: pods that go because they have failed or succeeded. They come back, so failed ones
            should not be deleted too often.
    """

    create: tuple[str, ...] = ()
    delete: tuple[Object, ...] = ()
    ended: tuple[Object, ...] = ()

    @property
    def failed(self) -> tuple[Object, ...]:
        """The failed pods among ``ended``."""
        return tuple(pod for pod in self.ended if phase_of(pod) == "Failed")


def plan(
    daemon_set: Object,
    digest: str,
    nodes: Mapping[str, Fitness],
    pods: Sequence[Object],
    now_ns: int,
) -> Plan:
    """Return the next actions: those of `place`, or those of `update` if there are none.

    Args: those of `place`.

    Raises:
        MalformedPercentage: of maxSurge or maxUnavailable.
    """
    first = place(daemon_set, digest, nodes, pods, now_ns)
    return update(daemon_set, digest, nodes, pods, now_ns) if first == Plan() else first


def place(
    daemon_set: Object,
    digest: str,
    nodes: Mapping[str, Fitness],
    pods: Sequence[Object],
    now_ns: int,
) -> Plan:
    """Return the actions that give each suitable node exactly one pod, of any revision.

    Args:
        daemon_set: the DaemonSet, with defaults; not being deleted.
        digest: the hash of its template.
        pods: the pods that it controls.
        now_ns: nanoseconds since 1970.

    Source: ``podsShouldBeOnNode``, ``getUnscheduledPodsWithoutNode``.
    """
    step = _Step(daemon_set, digest, nodes, pods, now_ns)
    step.place()
    return step.plan()


def update(
    daemon_set: Object,
    digest: str,
    nodes: Mapping[str, Fitness],
    pods: Sequence[Object],
    now_ns: int,
) -> Plan:
    """Return the actions that replace outdated pods.

    Args: those of `place`.

    Raises:
        MalformedPercentage: of maxSurge or maxUnavailable.

    Source: ``rollingUpdate``.
    """
    strategy = daemon_set["spec"].get("updateStrategy") or {}
    if strategy.get("type", "RollingUpdate") != "RollingUpdate":
        return Plan()
    rolling = strategy.get("rollingUpdate") or {}
    step = _Step(daemon_set, digest, nodes, pods, now_ns)
    count = sum(fit.should_run for fit in nodes.values())
    if surge := scaled_value(rolling.get("maxSurge", 0), count, round_up=True):
        step.update_with_surge(surge, count)
    else:
        most = scaled_value(rolling.get("maxUnavailable", 1), count, round_up=True)
        step.update_in_place(most or min(1, count))
    return step.plan()


def _by_node(pods: Sequence[Object]) -> dict[str, list[Object]]:
    """Return the pods of each node, oldest first, with unscheduled ones last.

    A pod that has ended and is being deleted is ignored, because it does not prevent another one.
    So is a pod that is not bound to a particular node, which may have been adopted.

    Source: ``getNodesToDaemonPods``, ``podByCreationTimestampAndPhase``.
    """
    by_node: dict[str, list[Object]] = {}
    left = [pod for pod in pods if not (is_terminal(pod) and is_being_deleted(pod))]
    for pod in sorted(
        left, key=lambda pod: (not node_of(pod), creation_time_of(pod), name_of(pod))
    ):
        if name := target_node(pod):
            by_node.setdefault(name, []).append(pod)
    return by_node


def _is_updated(daemon_set: Object, digest: str, pod: Object) -> bool:
    """Return whether a pod has the hash or the generation of the template.

    So a DaemonSet may keep the orphans of a predecessor that had another template.

    Source: ``IsPodUpdated``.
    """
    labels, generation = labels_of(pod), annotations_of(daemon_set).get(GENERATION, "")
    return labels.get(HASH_LABEL) == digest or labels.get(GENERATION_LABEL) == generation


class _Step:
    def __init__(
        self,
        daemon_set: Object,
        digest: str,
        nodes: Mapping[str, Fitness],
        pods: Sequence[Object],
        now_ns: int,
    ) -> None:
        self.daemon_set, self.digest = daemon_set, digest
        self.nodes = nodes
        self.now_ns = now_ns
        self.min_ready: int = field(daemon_set, "spec", "minReadySeconds", default=0)
        self.on_node = _by_node(pods)
        strategy = field(daemon_set, "spec", "updateStrategy", default={})
        surge = field(strategy, "rollingUpdate", "maxSurge", default=0)
        self.may_surge = strategy.get("type") != "OnDelete" and surge not in {0, "0%"}
        self.create: list[str] = []
        self.delete: list[Object] = []
        self.ended: list[Object] = []

    def plan(self) -> Plan:
        """Return the pods to create and to delete."""
        return Plan(tuple(self.create), tuple(self.delete), tuple(self.ended))

    def is_new(self, pod: Object) -> bool:
        return _is_updated(self.daemon_set, self.digest, pod)

    def is_available(self, pod: Object) -> bool:
        return is_available(pod, self.min_ready, self.now_ns)

    def staying(self, node: str) -> list[Object]:
        """Return a node's pods that are not being deleted."""
        return [pod for pod in self.on_node.get(node, ()) if not is_being_deleted(pod)]

    # -- one pod on each node --------------------------------------------------------------------

    def place(self) -> None:
        """Create missing pods, and delete unwanted and duplicate ones."""
        for name in self.on_node:
            if name not in self.nodes:
                # No scheduler binds these. What has run on a lost node is the pod collector's.
                self.delete.extend(pod for pod in self.staying(name) if not node_of(pod))
        for name, fit in self.nodes.items():
            if not fit.may_stay:
                self.delete.extend(self.staying(name))
            elif name in self.on_node:
                self._remove_surplus_pods(name, fit)
            elif fit.should_run:
                self.create.append(name)

    def _remove_surplus_pods(self, name: str, fit: Fitness) -> None:
        pods = self.staying(name)
        self.ended.extend(pod for pod in pods if is_terminal(pod))
        running = [pod for pod in pods if not is_terminal(pod)]
        if not self.may_surge:
            self.delete.extend(running[1:])
            return
        if not running and fit.should_run:
            self.create.append(name)
        # One old and one new may be there together, while the old one is ready and the new one not.
        new = [pod for pod in running if labels_of(pod).get(HASH_LABEL) == self.digest]
        old = [pod for pod in running if pod not in new]
        self.delete.extend([*new[1:], *old[1:]])
        if new and old and (not is_ready(old[0]) or self.is_available(new[0])):
            self.delete.append(old[0])

    # -- updates ---------------------------------------------------------------------------------

    def update_in_place(self, most: int) -> None:
        """Delete outdated pods, while at most ``most`` nodes lack an available one."""
        known = [name for name, fit in self.nodes.items() if fit.should_run or name in self.on_node]
        unavailable = 0
        candidates: list[Object] = []
        for name in dict.fromkeys([*known, *self.on_node]):
            pods = self.staying(name)
            if len(pods) != 1:
                unavailable += 1  # one is to come, or a failed one to go
            elif not self.is_available(pods[0]):
                unavailable += 1
                # What does not work can be replaced at once: it will not be missed.
                self.delete.extend(pod for pod in pods if not self.is_new(pod))
            elif not self.is_new(pods[0]):
                candidates.append(pods[0])
        self.delete.extend(candidates[: max(0, most - unavailable)])

    def update_with_surge(self, surge: int, wanted: int) -> None:
        """Create up to ``surge`` new pods beside old ones; ``wanted`` counts suitable nodes.

        If a taint prevents new pods on a node, its old pod is deleted when enough others are
        available.
        """
        under_way = available = 0
        candidates: list[str] = []
        dispensable: list[Object] = []
        for name, fit in self.nodes.items():
            pods = self.staying(name)
            new = [pod for pod in pods if self.is_new(pod)]
            old = [pod for pod in pods if not self.is_new(pod)]
            works = any(map(self.is_available, old or new))
            available += works
            if new and old:
                under_way += 1
            elif old and not fit.should_run:
                (dispensable if works else self.delete).extend(old)
            elif old:
                (candidates if works else self.create).append(name)
        self.create.extend(candidates[: max(0, surge - under_way)])
        self.delete.extend(dispensable[: max(0, available - wanted)])


def calculate_status(
    daemon_set: Object,
    digest: str,
    nodes: Mapping[str, Fitness],
    pods: Sequence[Object],
    now_ns: int,
    *,
    observed: bool = True,
) -> Object:
    """Return the status of a DaemonSet; see `place` for the arguments.

    Args:
        observed: whether the present generation was processed.
    """
    min_ready: int = field(daemon_set, "spec", "minReadySeconds", default=0)
    on_node = _by_node(pods)
    counts = dict.fromkeys(("desired", "current", "misplaced", "ready", "available", "updated"), 0)
    for name, fit in nodes.items():
        there = on_node.get(name, [])
        if not fit.should_run:
            counts["misplaced"] += bool(there)
            continue
        counts["desired"] += 1
        if not there:
            continue
        counts["current"] += 1
        oldest = there[0]
        counts["ready"] += is_ready(oldest)
        counts["available"] += is_available(oldest, min_ready, now_ns)
        counts["updated"] += _is_updated(daemon_set, digest, oldest)
    before: Object = daemon_set.get("status") or {}
    seen = generation_of(daemon_set) if observed else before.get("observedGeneration", 0)
    status: Object = {
        **before,
        "observedGeneration": seen,
        "desiredNumberScheduled": counts["desired"],
        "currentNumberScheduled": counts["current"],
        "numberMisscheduled": counts["misplaced"],
        "numberReady": counts["ready"],
        "numberAvailable": counts["available"],
        "numberUnavailable": counts["desired"] - counts["available"],
        "updatedNumberScheduled": counts["updated"],
    }
    return status
