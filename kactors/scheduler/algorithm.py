"""The plain algorithm, which chooses a pod's node by testing one node after the other.

This is the specification. `kactors.scheduler.vector` computes the same results for all nodes at
once.

Source: kubernetes pkg/scheduler/schedule_one.go (``schedulePod``, ``findNodesThatFitPod``,
``numFeasibleNodesToFind``, ``prioritizeNodes``, ``selectHost``).
"""

from collections.abc import Generator, Mapping, Sequence
from typing import Any, Final, Protocol

from kactors.interpreter import classes
from kactors.runtime.random import Random
from kactors.scheduler.errors import SchedulerError
from kactors.scheduler.extenders import EXTENDER, ExtenderRequest, Extenders
from kactors.scheduler.framework.cycle_state import CycleState
from kactors.scheduler.framework.framework import Framework
from kactors.scheduler.framework.plugin import (
    Code,
    NodeRestriction,
    NodeStatuses,
    PostFilterResult,
    Status,
)
from kactors.scheduler.node_info import ClusterSnapshot, NodeInfo
from kactors.scheduler.plugins.default_preemption import preemption_of
from kactors.scheduler.pod_info import PodInfo
from kactors.scheduler.record import record

#: In clusters with fewer nodes, every node is checked.
MIN_FEASIBLE_NODES: Final = 100


@record
class Suggestion:
    """The node that was chosen for a pod.

    Attributes:
        evaluated: the number of nodes that were looked at.
    """

    node: str
    evaluated: int
    feasible: int


@classes.frozen
class Ranking:
    """The feasible nodes that were found, with their scores.

    Attributes:
        totals: the totals by the node's name, in the order of the scan; 0 for a node that is the
            only one,
            since nothing is scored then.
        evaluated: the number of nodes that were looked at.
    """

    totals: Mapping[str, int]
    evaluated: int


class FitError(SchedulerError):
    """A pod fits on no node at present.

    Attributes:
        statuses: the reason why each node is infeasible.
        rejected_by: plugins that refused.
        pending_by: plugins that wait for something.
        pre_filter_message: why, if a PreFilter refused the pod for all nodes.
    """

    def __init__(
        self,
        pod: PodInfo,
        node_count: int,
        statuses: NodeStatuses,
        *,
        rejected_by: frozenset[str],
        pending_by: frozenset[str] = frozenset(),
        pre_filter_message: str = "",
    ) -> None:
        self.pod = pod
        self.node_count = node_count
        self.statuses = statuses
        self.rejected_by = rejected_by
        self.pending_by = pending_by
        self.pre_filter_message = pre_filter_message
        super().__init__(self.text())

    @property
    def may_preempt(self) -> bool:
        """Whether PostFilter plugins may help: not if every node's rejection is final."""
        # Upstream runs them all the same, and so its message ends in a stray "not found", which is
        # an error of DynamicResources about its own state.
        filtered = not self.pre_filter_message or self.statuses.absent.code is Code.UNSCHEDULABLE
        return filtered and bool(self.node_count)

    def text(self) -> str:
        """Return upstream's message: the counts by reason, sorted."""
        if not self.node_count:
            return "no nodes available to schedule pods"
        start = f"0/{self.node_count} nodes are available"
        if self.pre_filter_message:
            return f"{start}: {self.pre_filter_message}."
        counts: dict[str, int] = {}
        for status, count in self.statuses.counts().items():
            for reason in status.reasons:
                counts[reason] = counts.get(reason, 0) + count
        absent = self.node_count - len(self.statuses)
        for reason in self.statuses.absent.reasons if absent else ():
            counts[reason] = counts.get(reason, 0) + absent
        listed = sorted(f"{count} {reason}" for reason, count in counts.items())
        return f"{start}: {', '.join(listed)}." if listed else f"{start}:"


class Algorithm(Protocol):
    """The interface of algorithms that choose a node."""

    def schedule(
        self, framework: Framework, state: CycleState, pod: PodInfo, snapshot: ClusterSnapshot
    ) -> Suggestion:
        """Return a node for the pod.

        Raises:
            FitError: no node is suitable.
            CycleError: a plugin answered with an error.
        """


def feasible_wanted(nodes: int, percentage: int) -> int:
    """Return the number of feasible nodes after which the search ends.

    Args:
        percentage: the percentage of nodes to find; 0 for a default that falls from 50 to 5 as the
            cluster grows.
    """
    if nodes < MIN_FEASIBLE_NODES:
        return nodes
    if percentage == 0:
        percentage = max(50 - nodes // 125, 5)
    return max(nodes * min(percentage, 100) // 100, MIN_FEASIBLE_NODES)


def pick(totals: Sequence[int], chance: Random | None) -> int:
    """Return the index of the largest total; of equal ones the first, or a random one."""
    largest = max(totals)
    if chance is None:
        return totals.index(largest)
    best = [index for index, total in enumerate(totals) if total == largest]
    return best[chance.below(len(best))] if len(best) > 1 else best[0]


class ScalarAlgorithm:
    """Runs every plugin on one node after the other, until enough nodes are feasible.

    Attributes:
        next_start: the row at which the next scan begins.
        extenders_choose: whether extenders filter or score the nodes that are found.
    """

    def __init__(self, percentage_of_nodes_to_score: int = 0, chance: Random | None = None) -> None:
        """Create the algorithm for the profiles of a scheduler.

        Args:
            percentage_of_nodes_to_score: the default for profiles without one.
            chance: chooses among equally good nodes; without it, the first one is taken.
        """
        self.next_start = 0
        self.extenders_choose = False
        self.percentage = percentage_of_nodes_to_score
        self._chance = chance
        self._wanted: dict[tuple[int, int], int] = {}

    def schedule(
        self, framework: Framework, state: CycleState, pod: PodInfo, snapshot: ClusterSnapshot
    ) -> Suggestion:
        """Return a node for the pod.

        Raises:
            FitError: no node is suitable.
            CycleError: a plugin answered with an error.
        """
        ranking = self.rank(framework, state, pod, snapshot)
        names = list(ranking.totals)
        best = pick(list(ranking.totals.values()), self._chance)
        return Suggestion(names[best], ranking.evaluated, len(names))

    def rank(
        self, framework: Framework, state: CycleState, pod: PodInfo, snapshot: ClusterSnapshot
    ) -> Ranking:
        """Return feasible nodes with their scores; the next search starts behind them.

        Raises:
            FitError: no node is suitable.
            CycleError: a plugin answered with an error.
        """
        statuses = NodeStatuses()
        feasible = self.find_feasible(framework, state, pod, snapshot, statuses)
        if not feasible:
            plugins = (statuses.absent.plugin, *(status.plugin for _, status in statuses))
            raise FitError(pod, len(snapshot), statuses, rejected_by=frozenset(plugins) - {""})
        scored = len(feasible) > 1
        totals = framework.run_scores(state, pod, feasible) if scored else [0]
        return Ranking(
            {node.name: total for node, total in zip(feasible, totals, strict=True)},
            len(feasible) + len(statuses),
        )

    def find_feasible(
        self,
        framework: Framework,
        state: CycleState,
        pod: PodInfo,
        snapshot: ClusterSnapshot,
        statuses: NodeStatuses,
        *,
        nominated_first: bool = True,
    ) -> list[NodeInfo]:
        """Return feasible nodes, and record why others are not.

        Raises:
            FitError: a PreFilter refused the pod.
        """
        nodes = snapshot.nodes
        answer = framework.run_pre_filter(state, pod, nodes)
        if isinstance(answer, Status):
            statuses.absent = answer
            pending = answer.code is Code.PENDING
            plugins = frozenset((answer.plugin,))
            raise FitError(
                pod,
                len(nodes),
                statuses,
                rejected_by=frozenset() if pending else plugins,
                pending_by=plugins if pending else frozenset(),
                pre_filter_message=answer.message,
            )
        nominated = framework.handle.nominator.node_of(pod.uid) or pod.nominated_node_name
        if nominated and nominated_first:
            node = snapshot.get(nominated)
            if node is not None and (answer is None or nominated in answer.names):
                status = framework.run_filters_with_nominated_pods(state, pod, node)
                if status is None:
                    return [node]
                statuses.set(nominated, status)
        return self._scan(framework, state, pod, snapshot, answer, statuses)

    def _scan(
        self,
        framework: Framework,
        state: CycleState,
        pod: PodInfo,
        snapshot: ClusterSnapshot,
        restriction: NodeRestriction | None,
        statuses: NodeStatuses,
    ) -> list[NodeInfo]:
        """Test one node after the other, beginning where the last search ended."""
        nodes = snapshot.nodes
        if restriction is not None:
            named = (snapshot.get(name) for name in sorted(restriction.names))
            nodes = [node for node in named if node is not None]
            reason = f"node(s) didn't satisfy plugin(s) [{' '.join(restriction.plugins)}]"
            statuses.absent = Status(
                Code.UNSCHEDULABLE_AND_UNRESOLVABLE, (reason,), restriction.plugins[0]
            )
        count = len(nodes)
        if not count:
            return []
        wanted = self.wanted(framework, count)
        feasible: list[NodeInfo] = []
        looked_at = 0
        for offset in range(count):
            node = nodes[(self.next_start + offset) % count]
            looked_at += 1
            status = framework.run_filters_with_nominated_pods(state, pod, node)
            if status is not None:
                statuses.set(node.name, status)
                continue
            feasible.append(node)
            if len(feasible) == wanted:
                break
        self.next_start = (self.next_start + looked_at) % len(snapshot)
        return feasible

    def wanted(self, framework: Framework, nodes: int) -> int:
        """Return the number of feasible nodes to find; 1 if nothing chooses among them."""
        if not framework.plugins.score and not self.extenders_choose:
            return 1
        own = framework.percentage_of_nodes_to_score
        key = (nodes, self.percentage if own is None else own)
        count = self._wanted.get(key)
        if count is None:
            count = self._wanted[key] = feasible_wanted(*key)
        return count


class ExtendedCycle:
    """Chooses nodes with the help of extenders, which are separate programs.

    Source: kubernetes pkg/scheduler/schedule_one.go (``findNodesThatPassExtenders``,
    ``prioritizeNodes``), pkg/scheduler/framework/preemption/preemption.go (``callExtenders``).

    Args:
        extenders: the extenders that are interested in the pod.
        algorithm: the plain algorithm, which remembers where the last search ended.
        chance: chooses among equally good nodes; without it, the first one is taken.
    """

    def __init__(
        self, extenders: Extenders, algorithm: ScalarAlgorithm, chance: Random | None
    ) -> None:
        self.extenders = extenders
        self._algorithm = algorithm
        self._chance = chance

    def schedule(
        self, framework: Framework, state: CycleState, pod: PodInfo, snapshot: ClusterSnapshot
    ) -> Generator[ExtenderRequest, Any, Suggestion]:
        """Return a node for the pod.

        Raises:
            FitError: no node is suitable.
            CycleError: a plugin or an extender answered with an error.
        """
        statuses = NodeStatuses()
        nominated = framework.handle.nominator.node_of(pod.uid) or pod.nominated_node_name
        for first in (True, False):  # again if extenders reject the nominated node
            feasible = self._algorithm.find_feasible(
                framework, state, pod, snapshot, statuses, nominated_first=first
            )
            evaluated = len(feasible) + len(statuses)
            nodes = yield from self.extenders.filter(pod, feasible, statuses)
            if nodes or [node.name for node in feasible] != [nominated]:
                break
        if not nodes:
            plugins = [statuses.absent.plugin, *(status.plugin for _, status in statuses)]
            plugins += [EXTENDER] if feasible else []  # they need not give reasons
            raise FitError(pod, len(snapshot), statuses, rejected_by=frozenset(plugins) - {""})
        if len(nodes) == 1:
            return Suggestion(nodes[0].name, evaluated, 1)
        totals = framework.run_scores(state, pod, nodes)
        added = yield from self.extenders.prioritize(pod, nodes)
        totals = [
            total + added.get(node.name, 0) for node, total in zip(nodes, totals, strict=True)
        ]
        return Suggestion(nodes[pick(totals, self._chance)].name, evaluated, len(nodes))

    def make_room(
        self, framework: Framework, state: CycleState, pod: PodInfo, statuses: NodeStatuses
    ) -> Generator[ExtenderRequest, Any, PostFilterResult]:
        """Run the PostFilter plugins; extenders may spare the victims of preemption."""
        preemption = preemption_of(framework)
        if preemption is None:
            return framework.run_post_filters(state, pod, statuses)
        result = preemption.find(state, pod, statuses)
        if not isinstance(result, list):
            return framework.run_post_filters(state, pod, statuses)
        candidates = yield from self.extenders.preempt(pod, result)
        if not candidates:
            return PostFilterResult(None, message="preemption: no candidate node for preemption")
        return preemption.decide(pod, candidates)
