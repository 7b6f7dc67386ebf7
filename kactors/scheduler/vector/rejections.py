"""The cache of rejections and of the harm of preemption, for pods that fit on no node.

In a full cluster, one pod after the other fails for the same reasons, and only the node of the last
preemption has changed. If no filter looks beyond the node itself, the others keep their results.
"""

import struct
from collections.abc import Callable
from typing import Final

import numpy as np

from kactors.scheduler.framework.cycle_state import CycleState
from kactors.scheduler.framework.framework import Framework
from kactors.scheduler.framework.plugin import Code, Status
from kactors.scheduler.node_info import ClusterSnapshot, NodeInfo
from kactors.scheduler.plugins.victims import Candidate, Room, Victims
from kactors.scheduler.pod_info import PodInfo
from kactors.scheduler.vector.columns import UNKNOWN, Rows, RowStatuses
from kactors.scheduler.vector.occupants import NOT_STARTED
from kactors.scheduler.vector.preemption import VictimSearch

#: With more changed rows, array operations are faster than a loop over rows.
_FEW: Final = 16
#: The numbers of `Candidate.harm` as bytes that sort as they do, so that one call finds the least.
_HARM: Final = struct.Struct(">5Q")
_OFFSET: Final = 2**63


class Rejections:
    """The rejection of each node, beside its nominated pods, for pods with equal requirements.

    Args:
        state: the state of an attempt that has failed.
        statuses: the rejections in that attempt.
    """

    def __init__(
        self, framework: Framework, state: CycleState, pod: PodInfo, statuses: RowStatuses
    ) -> None:
        assert statuses.rows is not None, "no plugin has changed them yet"
        self._framework = framework
        self._skipped = state.skip_filter
        self._room = Room.of(framework, state, pod)
        self._numbers, self._table = statuses.rows.copy(), statuses.table
        self._counts = statuses.counts()
        self._fitting = 0
        self._resolvable = statuses.mask_with(Code.UNSCHEDULABLE)
        self._helps = np.full(len(self._numbers), UNKNOWN, np.int8)
        self._harm = np.zeros(len(self._numbers), f"S{_HARM.size}")
        cache, nominator = framework.handle.cache, framework.handle.nominator
        self._age = (cache.snapshot().epoch, cache.forgotten, nominator.forgotten)
        self._positions = (len(cache.changes), len(cache.restarts), len(nominator.touched))

    def catch_up(self, pod: PodInfo, snapshot: ClusterSnapshot) -> bool:
        """Run the filters on the nodes that have changed; return False if they are too many."""
        cache, nominator = self._framework.handle.cache, self._framework.handle.nominator
        if self._age != (snapshot.epoch, cache.forgotten, nominator.forgotten):
            return False
        changes, restarts, touched = before = self._positions
        self._positions = (len(cache.changes), len(cache.restarts), len(nominator.touched))
        if sum(self._positions) - sum(before) > 16 * _FEW:
            return False
        nodes = {change.node: None for change in cache.changes[changes:]}
        for name in nominator.touched[touched:]:
            if (node := snapshot.get(name)) is not None:
                nodes[node] = None
        if len(nodes) > _FEW:
            return False
        for node in cache.restarts[restarts:]:
            if node.row >= 0:
                self._helps[node.row] = UNKNOWN
        state = CycleState()
        state.skip_filter = self._skipped
        for node in nodes:
            if node.row >= 0:
                self._put(node, self._framework.run_filters_with_nominated_pods(state, pod, node))
        return self._fitting <= _FEW

    def _put(self, node: NodeInfo, status: Status | None) -> None:
        row, counts = node.row, self._counts
        self._helps[row] = UNKNOWN
        before, number = self._numbers.item(row), -1
        if status is not None:
            number = self._table.number(status)
        if number == before:
            return
        self._numbers[row] = number
        self._resolvable[row] = status is not None and status.code is Code.UNSCHEDULABLE
        self._fitting += (number < 0) - (before < 0)
        if status is not None:
            counts[status] = counts.get(status, 0) + 1
        if before >= 0:
            old = self._table.known[before]
            counts[old] -= 1
            if not counts[old]:
                del counts[old]

    def statuses(self, state: CycleState, snapshot: ClusterSnapshot) -> RowStatuses | None:
        """Return the rejections, and do the work of PreFilter; None if the pod fits somewhere."""
        if self._fitting:
            return None
        state.skip_filter = self._skipped
        return RowStatuses(snapshot, self._numbers.copy(), self._table, dict(self._counts))

    def resolvable(self) -> Rows:
        """Return the rows on which the removal of pods may help."""
        return self._resolvable.nonzero()[0]

    def least_harm(
        self,
        state: CycleState,
        pod: PodInfo,
        rows: Rows,
        window: tuple[int, int],
        search: Callable[[], VictimSearch],
    ) -> Candidate | None:
        """Return the best candidate in a cluster without disruption budgets.

        None if there is no candidate, or if the pod needs more than resources.

        Args:
            rows: the result of `resolvable`.
            window: the index at which the search begins, and the number of candidates that end it.
            search: prepares the search for victims on many nodes.
        """
        if self._room is None:
            return None
        room = Room(self._framework, state, pod, self._room.fit)
        nodes, (start, wanted) = self._framework.handle.snapshot.nodes, window
        size = wanted + wanted // 4 + 8
        while True:
            size = min(size, len(rows))
            head = rows[start : start + size]
            if len(head) < size:
                head = np.concatenate((head, rows[: size - len(head)]))
            helps = self._helps[head]
            unknown = head[helps == UNKNOWN]
            if len(unknown) > _FEW:
                self._try_rows(search(), unknown)
            else:
                for row in unknown.tolist():
                    self._try_node(room, nodes[row])
            candidates = head[(self._helps[head] if len(unknown) else helps).view(bool)]
            if len(candidates) >= wanted or size == len(rows):
                break
            size *= 2
        if not len(candidates):
            return None
        node = nodes[candidates[self._harm.take(candidates[:wanted]).argmin()]]
        victims = room.select_victims(node, ())
        assert isinstance(victims, Victims), f"the plain form finds no victims on {node.name}"
        return Candidate(node.name, victims)

    def _try_rows(self, search: VictimSearch, rows: Rows) -> None:
        tried = search.try_rows(rows)
        self._helps[rows] = tried.helps
        unsigned = tried.harm.T.view(np.uint64) ^ np.uint64(_OFFSET)
        self._harm[rows] = unsigned.astype(">u8", order="C").view(self._harm.dtype)[:, 0]

    def _try_node(self, room: Room, node: NodeInfo) -> None:
        victims = room.victims(node, ())
        self._helps[node.row] = victims is not None
        if victims is not None:
            harm = Candidate(node.name, victims).harm
            self._harm[node.row] = _HARM.pack(*[max(part, -NOT_STARTED) + _OFFSET for part in harm])
