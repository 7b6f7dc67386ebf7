"""Preemption victims: the selection of the pods to evict, and of the best node.

Sources: kubernetes pkg/scheduler/framework/plugins/defaultpreemption/default_preemption.go
(``SelectVictimsOnNode``, ``filterPodsWithPDBViolation``),
pkg/scheduler/framework/preemption/preemption.go (``pickOneNodeForPreemption``),
pkg/scheduler/util/utils.go (``MoreImportantPod``, ``GetEarliestPodStartTime``).
"""

import math
from collections.abc import Iterable, Sequence
from operator import attrgetter
from typing import Self

import attrs

from kactors.api.labels import LabelSelector
from kactors.api.objects import Object
from kactors.interpreter import classes
from kactors.scheduler.framework.cycle_state import CycleState
from kactors.scheduler.framework.framework import Framework
from kactors.scheduler.framework.plugin import Code, Status
from kactors.scheduler.node_info import NodeInfo
from kactors.scheduler.plugins.node_affinity import NodeAffinity
from kactors.scheduler.plugins.node_name import NodeName
from kactors.scheduler.plugins.node_ports import NodePorts
from kactors.scheduler.plugins.node_resources import NodeResourcesFit
from kactors.scheduler.plugins.node_unschedulable import NodeUnschedulable
from kactors.scheduler.plugins.taint_toleration import TaintToleration
from kactors.scheduler.pod_info import PodInfo
from kactors.scheduler.record import record


@record
class Victims:
    """The pods to evict from one node.

    Attributes:
        pods: the most important first.
        violations: the number of victims whose eviction violates a disruption budget.
    """

    pods: tuple[PodInfo, ...]
    violations: int


@record
class Candidate:
    """A node where preemption helps, with its victims.

    Attributes:
        victims: the victims that go from there.
        harm: the smaller, the better.
    """

    node: str
    victims: Victims
    harm: tuple[float, ...] = attrs.field(init=False, eq=False, repr=False)

    def __attrs_post_init__(self) -> None:
        """Compute `harm` once: candidates are compared again and again."""
        object.__setattr__(self, "harm", _harm(self.victims))


def select_victims(
    framework: Framework,
    state: CycleState,
    pod: PodInfo,
    node: NodeInfo,
    budgets: Sequence[Object],
) -> Victims | Status:
    """Return the fewest and least important victims that make room, or why it does not help.

    Args:
        framework: the framework whose filters decide.
        state: the state of the pod's cycle; a copy that may change.
        pod: the pod that needs room.
        node: a copy that may change.
        budgets: all ``PodDisruptionBudget`` objects.
    """
    lower = [other for other in node.pods.values() if other.priority < pod.priority]
    if not lower:
        return NO_VICTIMS
    for other in lower:
        _remove_from_node(framework, state, pod, other, node)
    status = framework.run_filters_with_nominated_pods(state, pod, node)
    if status is not None:
        return status
    violating, others = split_by_budgets(by_importance(lower), budgets)
    victims: list[PodInfo] = []
    violations = 0
    for number, other in enumerate((*violating, *others)):
        node.add(other)
        framework.run_add_pod(state, pod, other, node)
        if framework.run_filters_with_nominated_pods(state, pod, node) is None:
            continue
        _remove_from_node(framework, state, pod, other, node)
        victims.append(other)
        violations += number < len(violating)
    return Victims(tuple(by_importance(victims)), violations)


NO_VICTIMS = Status(
    Code.UNSCHEDULABLE_AND_UNRESOLVABLE, ("No preemption victims found for incoming pod",)
)


def _remove_from_node(
    framework: Framework, state: CycleState, pod: PodInfo, other: PodInfo, node: NodeInfo
) -> None:
    node.remove(other.uid)
    framework.run_remove_pod(state, pod, other, node)


def by_importance(pods: Iterable[PodInfo]) -> list[PodInfo]:
    """Return the pods by descending importance; of equal ones, the longest running first."""
    return sorted(pods, key=_importance_key)


def _importance_key(pod: PodInfo) -> tuple[float, float]:
    return (-pod.needs.priority, math.inf if pod.started_ns is None else pod.started_ns)


def split_by_budgets(
    pods: Iterable[PodInfo], budgets: Sequence[Object]
) -> tuple[list[PodInfo], list[PodInfo]]:
    """Return the pods whose eviction would violate a disruption budget, and the others."""
    if not budgets:
        return [], list(pods)
    allowed = [(budget.get("status") or {}).get("disruptionsAllowed", 0) for budget in budgets]
    violating: list[PodInfo] = []
    others: list[PodInfo] = []
    for pod in pods:
        violates = False
        for index, budget in enumerate(budgets):
            if _protects(budget, pod):
                allowed[index] -= 1
                violates = violates or allowed[index] < 0
        (violating if violates else others).append(pod)
    return violating, others


def _protects(budget: Object, pod: PodInfo) -> bool:
    """Return whether a budget covers a pod; an empty selector covers none here."""
    if not pod.labels or budget["metadata"].get("namespace", "") != pod.namespace:
        return False
    selector = LabelSelector.from_object((budget.get("spec") or {}).get("selector"))
    if selector.everything or not selector.matches(pod.labels):
        return False
    return pod.name not in ((budget.get("status") or {}).get("disruptedPods") or {})


def best_candidate(candidates: Sequence[Candidate]) -> Candidate:
    """Return the least harmful of the candidates; of equals, the first."""
    return min(candidates, key=_harm_of)


_harm_of = attrgetter("harm")


def _harm(victims: Victims) -> tuple[float, ...]:
    """Return a candidate's sorting key: fewest violated budgets, least important victims, ..."""
    pods = victims.pods
    if not pods:
        return (victims.violations,)
    highest, total, started = pods[0].priority, 0, math.inf
    for pod in pods:
        priority = pod.needs.priority
        total += priority + 2**31
        if priority == highest and pod.started_ns is not None:
            started = min(started, pod.started_ns)
    return victims.violations, highest, total, len(pods), -started


#: Plugins that read the node object only: preemption cannot change their refusal.
_STATIC = (NodeAffinity, NodeName, NodeUnschedulable, TaintToleration)


@classes.frozen
class Room:
    """The nodes during one preemption attempt for a pod that only needs resources.

    Most pods are refused by `NodeResourcesFit` alone. Then whether one fits beside those that are
    nominated, or without those that are less important, is found by adding and subtracting.

    `Framework.run_filters_with_nominated_pods` and
    `kactors.scheduler.plugins.victims.select_victims` are the specification.

    Attributes:
        framework: the framework whose pods may be nominated.
        state: the state of the pod's cycle.
        fit: the only plugin that can refuse.
    """

    framework: Framework
    state: CycleState
    pod: PodInfo
    fit: NodeResourcesFit

    @classmethod
    def of(cls, framework: Framework, state: CycleState, pod: PodInfo) -> Self | None:
        """Return the state for a pod; None if its preemption depends on more than resources."""
        fit: NodeResourcesFit | None = None
        for plugin in framework.plugins.filter:
            if type(plugin) is NodeResourcesFit:
                fit = plugin
            elif plugin.name in state.skip_filter or (
                type(plugin) is NodePorts and not pod.needs.host_ports
            ):
                continue
            elif fit is not None or type(plugin) not in _STATIC:
                return None  # a node that is refused for its room may be refused for this as well
        if fit is None or fit.devices(pod):
            return None
        return cls(framework, state, pod, fit)

    def matters_alone(self, refusal: Status) -> bool:
        """Return whether a node was rejected only because of insufficient resources."""
        return refusal.plugin == self.fit.name

    def nominated(self, node: NodeInfo) -> list[PodInfo]:
        """Return the pods nominated to a node that this one must not displace."""
        pod = self.pod
        return [
            other
            for other in self.framework.handle.nominator.pods_of(node.name)
            if other.priority >= pod.priority and other.uid != pod.uid
        ]

    def select_victims(self, node: NodeInfo, budgets: Sequence[Object]) -> Victims | Status:
        """Return the same as the function `select_victims`, from the total requests of a node.

        Args:
            budgets: all ``PodDisruptionBudget`` objects.
        """
        victims = self.victims(node, budgets)
        if victims is not None:
            return victims
        lower = [other for other in node.pods.values() if other.priority < self.pod.priority]
        status = self._ask(node, self.nominated(node), lower) if lower else NO_VICTIMS
        assert status is not None, f"sums say that {self.pod.key} does not fit on {node.name}"
        return status

    def victims(self, node: NodeInfo, budgets: Sequence[Object]) -> Victims | None:
        """Return the victims on a node; None if preemption does not help there."""
        priority = self.pod.needs.priority
        lower = [other for other in node.pods.values() if other.needs.priority < priority]
        if not lower:
            return None
        wanted, there = self.pod.needs.requests, node.known.allocatable
        # The rest beside the pod; resources that it does not request are irrelevant.
        cpu: float = math.inf
        memory: float = math.inf
        ephemeral: float = math.inf
        if wanted.cpu_milli:
            cpu = there.cpu_milli - node.cpu_milli - wanted.cpu_milli
        if wanted.memory_bytes:
            memory = there.memory_bytes - node.memory_bytes - wanted.memory_bytes
        if wanted.ephemeral_bytes:
            ephemeral = there.ephemeral_bytes - node.ephemeral_bytes - wanted.ephemeral_bytes
        extended = {
            name: there.scalars.get(name, 0) - node.scalars.get(name, 0) - amount
            for name, amount in wanted.scalars.items()
            if not self.fit.ignores(name)
        }
        nominated = self.nominated(node)
        places = there.pods - len(node.pods) - 1 + len(lower) - len(nominated)
        for pods, sign in ((lower, 1), (nominated, -1)):
            for other in pods:
                has = other.needs.requests
                cpu += sign * has.cpu_milli
                memory += sign * has.memory_bytes
                ephemeral += sign * has.ephemeral_bytes
                for name in extended:
                    extended[name] += sign * has.scalars.get(name, 0)
        if min(cpu, memory, ephemeral, places, *extended.values()) < 0:
            return None
        violating, others = split_by_budgets(by_importance(lower), budgets)
        victims: list[PodInfo] = []
        violations = 0
        for number, other in enumerate((*violating, *others)):
            has = other.needs.requests
            if (
                has.cpu_milli <= cpu
                and has.memory_bytes <= memory
                and has.ephemeral_bytes <= ephemeral
                and places
                and not (extended and any(has.get(name) > extended[name] for name in extended))
            ):
                for name in extended:
                    extended[name] -= has.scalars.get(name, 0)
                cpu -= has.cpu_milli
                memory -= has.memory_bytes
                ephemeral -= has.ephemeral_bytes
                places -= 1
            else:
                victims.append(other)
                violations += number < len(violating)
        return Victims(tuple(by_importance(victims)), violations)

    def _ask(
        self, node: NodeInfo, more: Sequence[PodInfo], less: Sequence[PodInfo]
    ) -> Status | None:
        """Run the plugin's filter on a node with some pods added and some removed."""
        tried = node.clone()
        for other in less:
            tried.remove(other.uid)
        for other in more:
            tried.add(other)
        return self.fit.filter(self.state, self.pod, tried)
