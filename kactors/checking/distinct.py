"""A fast linearizability check for registers in which every put writes a different value.

Theory of operation
===================

If no two puts write the same value, each get identifies the put that it read. A put and the gets
that read it are a *cluster*; in any linearization they stand together. One cluster has to come
before another if any of its operations precedes any of the other's: if its first return is before
the other's last call, or if a client goes from one to the other within an instant
(`Timeline.follows`). The history is linearizable exactly if no get precedes the put that it saw,
and the clusters can be sorted accordingly.

That takes O(n log n); the failing case finds its shortest prefix by bisection, because prefixes of
linearizable histories are linearizable.

Source: Gibbons and Korach, Testing Shared Memories, SIAM J. Comput. 26(4), 1997, section 4.
"""

from bisect import bisect_left
from collections.abc import Sequence
from heapq import heapify, heappop, heappush

import attrs

from kactors.checking.actions import Get, Put, Value
from kactors.checking.operation import Operation
from kactors.checking.timeline import NEVER, timeline

#: The value that the register holds before anything happens is "written" before time begins.
_ABSENT = -1


@attrs.frozen
class Decision:
    """The result of checking one part of a history.

    Attributes:
        order: the indices of operations in a valid order: of all completed ones if the
            part is linearizable, else of those before the blocked one.
        blocked: the index of the first operation (by return) for which no valid order exists;
            None if the part is linearizable.
    """

    order: tuple[int, ...]
    blocked: int | None


@attrs.define(eq=False)
class _Cluster:
    """A put and the gets that have read its value, as indices, with their positions in time.

    Attributes:
        followers: the clusters that come after it because of `Timeline.follows`.
        waits: the number of such precedences that lead to it from unplaced clusters.
    """

    put: int
    put_call: int = NEVER
    first_return: int = NEVER
    last_call: int = 0
    gets: list[int] = attrs.field(factory=list)
    followers: list["_Cluster"] = attrs.field(factory=list)
    waits: int = 0
    is_placed: bool = False


def decide(operations: Sequence[Operation]) -> Decision | None:
    """Check a history of one key; return None if values repeat or it has other actions."""
    values = [op.action.value for op in operations if isinstance(op.action, Put)]
    if len({None, *values}) <= len(values):  # a put of None repeats the initial value
        return None
    if not all(isinstance(op.action, Put | Get) for op in operations):
        return None
    history = _History(operations)
    order = history.order(NEVER)
    if order is not None:
        return Decision(order, None)
    ends = [position for position in sorted(history.time.returned) if position < NEVER]
    first_bad = bisect_left(ends, True, key=lambda end: history.order(end) is None)
    blocked = ~history.time.events[ends[first_bad] - 1]
    before = history.order(ends[first_bad] - 1)
    assert before is not None, "the prefix before the shortest bad one is good"
    return Decision(before, blocked)


class _History:
    def __init__(self, operations: Sequence[Operation]) -> None:
        self.operations = operations
        self.time = timeline(operations)

    def order(self, end: int) -> tuple[int, ...] | None:
        """Return a valid order for the events up to position ``end``, or None if there is none."""
        clusters = self._clusters(end)
        if clusters is None or (self.time.follows and not self._link(clusters, end)):
            return None
        in_order = _sorted_clusters(clusters)
        if in_order is None:
            return None
        order = []
        for cluster in in_order:
            if cluster.put != _ABSENT:
                order.append(cluster.put)
            order += sorted(cluster.gets, key=self.time.returned.__getitem__)
        return tuple(order)

    def _link(self, clusters: Sequence[_Cluster], end: int) -> bool:
        """Note the clusters' followers; return False if a put follows a get of its own value."""
        cluster_of = {index: c for c in clusters for index in (c.put, *c.gets)}
        returned = self.time.returned
        end = min(end, NEVER - 1)
        answered: dict[int, Sequence[int]] = {}
        for index, earlier in self.time.follows.items():
            # An operation that is pending at the end passes on those that it follows itself.
            answered[index] = [
                first
                for other in earlier
                for first in ((other,) if returned[other] <= end else answered.get(other, ()))
            ]
            cluster = cluster_of.get(index)
            if cluster is None:
                continue
            for other in answered[index]:
                if cluster_of[other] is not cluster:
                    cluster_of[other].followers.append(cluster)
                    cluster.waits += 1
                elif index == cluster.put:
                    return False
        return True

    def _clusters(self, end: int) -> list[_Cluster] | None:
        """Group the operations up to position ``end`` by their value.

        Returns None if a get has returned a value before its put was called.
        """
        call, returned = self.time.call, self.time.returned
        clusters: dict[Value | None, _Cluster] = {
            None: _Cluster(put=_ABSENT, put_call=0, first_return=0)
        }
        for index, operation in enumerate(self.operations):
            if isinstance(operation.action, Put) and call[index] <= end:
                back = returned[index] if returned[index] <= end else NEVER
                clusters[operation.action.value] = _Cluster(index, call[index], back, call[index])
        for index, operation in enumerate(self.operations):
            if isinstance(operation.action, Get) and returned[index] <= min(end, NEVER - 1):
                cluster = clusters.get(operation.result)  # type: ignore[call-overload]  # any object may be looked up
                if cluster is None or returned[index] < cluster.put_call:
                    return None
                cluster.gets.append(index)
                cluster.first_return = min(cluster.first_return, returned[index])
                cluster.last_call = max(cluster.last_call, call[index])
        return [c for c in clusters.values() if c.gets or (c.put >= 0 and c.first_return < NEVER)]


def _sorted_clusters(clusters: Sequence[_Cluster]) -> list[_Cluster] | None:
    """Sort clusters topologically; return None if they have a cycle.

    The precedences by time are too many to list. But only the earliest return among the other
    clusters can hold one back, so the next is the one that returns first or that is called first.
    """
    by_return = sorted(clusters, key=lambda cluster: -cluster.first_return)
    by_call = [(cluster.last_call, cluster) for cluster in clusters if not cluster.waits]
    heapify(by_call)  # positions are unique, so clusters are never compared
    result = []
    while by_return:
        chosen = by_return.pop()
        while by_return and by_return[-1].is_placed:
            by_return.pop()
        if chosen.waits or (by_return and by_return[-1].first_return < chosen.last_call):
            while by_call and by_call[0][1].is_placed:
                heappop(by_call)
            if not by_call or chosen.first_return < by_call[0][0]:
                return None
            by_return.append(chosen)
            chosen = heappop(by_call)[1]
        chosen.is_placed = True
        result.append(chosen)
        for follower in chosen.followers:
            follower.waits -= 1
            if not follower.waits:
                heappush(by_call, (follower.last_call, follower))
    return result
