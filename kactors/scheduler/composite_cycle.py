"""The scheduling cycle of a CompositePodGroup: enough of its groups get nodes, or none does.

The groups are placed one after the other, each as by `GroupCycle`, within the topology domains of
its ancestors. A group keeps the first place that fits, even if another would help its siblings.

Source: kubernetes staging/src/k8s.io/api/scheduling/v1alpha3/types.go.
"""

from collections.abc import Iterator, Mapping

from kactors.scheduler.framework.cycle_state import Handle
from kactors.scheduler.group_cycle import GroupCycle, Trial, domains_of, preemption_for
from kactors.scheduler.plugins.default_preemption import DefaultPreemption
from kactors.scheduler.pod_groups import GroupTree
from kactors.scheduler.pod_info import PodInfo
lazy from kactors.scheduler.schedule_one import SchedulingAttempt

#: The groups that have a place in the cache, in the order in which they got it.
_Placed = dict[GroupCycle, Trial]


class CompositeCycle:
    """One attempt to schedule the pending pods of a tree of groups.

    Args:
        cycles: the cycle of each PodGroup that has pending pods, by its name.
    """

    def __init__(self, handle: Handle, tree: GroupTree, cycles: Mapping[str, GroupCycle]) -> None:
        self._handle = handle
        self._tree = tree
        self._cycles = cycles
        self._own = {uid for leaf in tree.leaves() for uid in leaf.members}

    def run(self, now_ns: int) -> "Iterator[SchedulingAttempt]":
        """Yield the result for each pod."""
        cycles = list(self._cycles.values())
        placed = self._place(self._tree, {}, None)
        if placed:
            for cycle, trial in placed.items():
                yield from cycle.accept(trial, now_ns)
        elif preemption := preemption_for(cycles[0].framework, self._pending(self._tree)):
            placed = self._place(self._tree, {}, preemption) or {}
            _undo(placed)
            victims = tuple(uid for trial in placed.values() for uid in trial.victims)
            for cycle, trial in placed.items():
                yield from cycle.preempt(trial, preemption, victims, now_ns)
        text = f"the composite pod group {self._tree.name} has no room for enough of its groups"
        refused = [cycle for cycle in cycles if not placed or cycle not in placed]
        keeps_nodes = any(cycle.awaits_victims() for cycle in refused)
        for cycle in refused:
            yield from cycle.refuse(text, keeps_nodes, now_ns)

    def _place(
        self, tree: GroupTree, within: Mapping[str, str], preemption: DefaultPreemption | None
    ) -> _Placed | None:
        """Place a group in the cache; return None, and change nothing, if too little of it fits."""
        if not tree.is_composite:
            return self._place_leaf(tree, within, preemption)
        running, pending = self._running(tree), self._pending(tree)
        for domain in domains_of(self._handle, tree.key, within, running, pending):
            placed: _Placed = {}
            fitting = 0
            for child in tree.children:
                # A preemption takes only what the minimum needs.
                may_preempt = preemption if fitting < tree.minimum or not placed else None
                if (of_child := self._place(child, domain, may_preempt)) is not None:
                    placed |= of_child
                    fitting += 1
            if fitting >= max(tree.minimum, 1) and (placed or not pending):
                return placed
            _undo(placed)
        return {} if running and self._is_satisfied(tree) else None

    def _place_leaf(
        self, leaf: GroupTree, within: Mapping[str, str], preemption: DefaultPreemption | None
    ) -> _Placed | None:
        cycle = self._cycles.get(leaf.name)
        if cycle is not None and (trial := cycle.place(within, preemption, self._own)):
            return {cycle: trial}
        return {} if self._is_satisfied(leaf) else None

    def _is_satisfied(self, tree: GroupTree) -> bool:
        """Return whether enough of a group has nodes already."""
        have = (
            sum(map(self._is_satisfied, tree.children))
            if tree.is_composite
            else len(self._running(tree))
        )
        return have >= max(tree.minimum, 1)

    def _running(self, tree: GroupTree) -> list[PodInfo]:
        known = (self._handle.cache.pod(uid) for leaf in tree.leaves() for uid in leaf.members)
        return [pod for pod in known if pod is not None]

    def _pending(self, tree: GroupTree) -> list[PodInfo]:
        cycles = (self._cycles.get(leaf.name) for leaf in tree.leaves())
        return [pod for cycle in cycles if cycle is not None for pod in cycle.pods]


def _undo(placed: _Placed) -> None:
    for cycle, trial in reversed(placed.items()):
        cycle.undo(trial)
