"""The isolation check for transactions: finds the strongest isolation level that holds.

Each level forbids certain cycles of dependencies; see `kactors.checking.transactions`.
"""

from bisect import bisect_left
from collections import deque
from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from typing import Any, Final

import attrs

from kactors.checking.events import Invocation
from kactors.checking.transactions import (
    Anomaly,
    Dependency,
    Graph,
    Transaction,
    add_real_time,
    dependencies,
    transactions_of,
)

LEVELS: Final = (
    "read-uncommitted",
    "read-committed",
    "snapshot-isolation",
    "serializable",
    "strict-serializable",
)
"""The levels, the weakest first; each includes those before it."""
LEVEL_OF: Final[Mapping[str, str]] = {
    **{level: level for level in LEVELS},
    # Without predicates, repeatable reads forbid the same cycles as serializability.
    "repeatable-read": "serializable",
    "conflict-serializable": "serializable",
    "strong-serializable": "strict-serializable",
}
"""Names of consistency models that Elle knows, and the levels that decide about them."""

#: Maximum transactions of a component from which the shortest cycle is searched.
_STARTS_MAX: Final = 200
#: The nodes are pairs: a transaction, and whether an ``rw`` dependency that counts has led to it.
_Edges = Mapping[Any, Iterable[Any]]


@attrs.frozen
class Isolation:
    """The result of `check_isolation`.

    Attributes:
        committed: the number of transactions that were certainly committed.
        anomalies: one anomaly of each kind that was found, the most severe first.
    """

    transactions: int
    committed: int
    anomalies: tuple[Anomaly, ...]

    def broken(self, level: str) -> tuple[Anomaly, ...]:
        """Return the anomalies that a level forbids."""
        highest = LEVELS.index(level)
        return tuple(
            anomaly for anomaly in self.anomalies if LEVELS.index(anomaly.breaks) <= highest
        )

    def holds(self, level: str) -> bool:
        """Return whether no anomaly violates a level."""
        return not self.broken(level)

    @property
    def strongest(self) -> str:
        """The strongest isolation level that holds; empty if none does."""
        return next((level for level in reversed(LEVELS) if self.holds(level)), "")


def strongest_of(models: Iterable[str]) -> str:
    """Return the weakest isolation level that implies all of the given consistency models."""
    return max((LEVEL_OF[model] for model in models), key=LEVELS.index)


def check_isolation(invocations: Sequence[Invocation], *, all_levels: bool = False) -> Isolation:
    """Find the anomalies in a history of transactions.

    Args:
        all_levels: whether to look for the cycles of stronger levels after a level is broken.

    Raises:
        MalformedHistory: a transaction is not a list of reads, appends and writes.
    """
    transactions = transactions_of(invocations)
    graph = dependencies(transactions)
    anomalies = {anomaly.name: anomaly for anomaly in reversed(graph.anomalies)}
    by_number = {transaction.number: transaction for transaction in transactions}
    for name, breaks, edges_of in _SEARCHES:
        if not all_levels and any(
            LEVELS.index(anomaly.breaks) <= LEVELS.index(breaks) for anomaly in anomalies.values()
        ):
            continue  # A weaker level is broken, which says more.
        if breaks == "strict-serializable":
            add_real_time(transactions, graph)
        edges = edges_of(graph)
        if cycle := [number for number, _ in _shortest_cycle(edges)]:
            steps = tuple(
                (by_number[first], graph.edges[first][other])
                for first, other in zip(cycle, [*cycle[1:], cycle[0]], strict=True)
            )
            unseen = sum(dependency.kind == "rw" for _, dependency in steps)
            shown = "G-nonadjacent" if breaks == "snapshot-isolation" and unseen > 1 else name
            anomalies[shown] = Anomaly(shown, _cycle_text(steps), breaks, steps)
            # The stronger levels forbid these cycles, too, and would report them again.
            for component in _strong_components(edges):
                for number, _ in component:
                    graph.edges[number].clear()
    order = sorted(anomalies.values(), key=lambda anomaly: LEVELS.index(anomaly.breaks))
    committed = sum(transaction.outcome == "ok" for transaction in transactions)
    return Isolation(len(transactions), committed, tuple(order))


def _cycle_text(steps: Sequence[tuple[Transaction, Dependency]]) -> str:
    """Return a text diagram of a cycle."""
    lines = []
    for number, (transaction, dependency) in enumerate(steps):
        following = steps[(number + 1) % len(steps)][0]
        arrow = "back to" if number == len(steps) - 1 else "to"
        lines += [str(transaction), f"  | {dependency.why}"]
        lines.append(f"  +-{dependency.kind}-> {arrow} T{following.number}")
    return "\n".join(lines)


# Cycles -----------------------------------------------------------------------------------------


def _of_kinds(*kinds: str) -> Callable[[Graph], _Edges]:
    """Return a function that selects the given kinds of dependencies."""

    def select(graph: Graph) -> _Edges:
        return {
            (source, False): [
                (other, False) for other, edge in others.items() if edge.kind in kinds
            ]
            for source, others in graph.edges.items()
        }

    return select


def _without_two_unseen(graph: Graph) -> _Edges:
    """Return the paths without two adjacent ``rw`` dependencies, for snapshot isolation."""
    edges: dict[tuple[int, bool], list[tuple[int, bool]]] = {}
    for source, others in graph.edges.items():
        for unseen in (False, True):
            edges[source, unseen] = [
                (other, edge.kind == "rw")
                for other, edge in others.items()
                if edge.kind in {"ww", "wr"} or (edge.kind == "rw" and not unseen)
            ]
    return edges


_SEARCHES: Final[Sequence[tuple[str, str, Callable[[Graph], _Edges]]]] = (
    ("G0 (dirty write)", "read-uncommitted", _of_kinds("ww")),
    ("G1c (circular information flow)", "read-committed", _of_kinds("ww", "wr")),
    ("G-single (read skew)", "snapshot-isolation", _without_two_unseen),
    ("G2 (write skew)", "serializable", _of_kinds("ww", "wr", "rw")),
    ("stale order", "strict-serializable", _of_kinds("ww", "wr", "rw", "rt")),
)


def _shortest_cycle(edges: _Edges) -> list[Any]:
    """Return a short cycle; empty if there is none."""
    best: list[Any] = []
    for knot in _strong_components(edges):
        members = set(knot)
        for start in knot[:_STARTS_MAX]:
            cycle = _cycle_through(edges, members, start)
            if cycle and (not best or len(cycle) < len(best)):
                best = cycle
            if len(best) == 2:
                return best
    return best


def _cycle_through(edges: _Edges, members: set[Hashable], start: Any) -> list[Any]:
    came_from: dict[Any, Any] = {start: None}
    waiting = deque([start])
    while waiting:
        current = waiting.popleft()
        for other in edges.get(current, ()):
            if other == start:
                way = []
                while current is not None:
                    way.append(current)
                    current = came_from[current]
                return way[::-1]
            if other in members and other not in came_from:
                came_from[other] = current
                waiting.append(other)
    return []


def _strong_components(edges: _Edges) -> Iterator[list[Any]]:
    """Yield the strongly connected components with at least two nodes (Tarjan, not recursive)."""
    index: dict[Any, int] = {}
    low: dict[Any, int] = {}
    stack: list[Any] = []
    there: set[Any] = set()
    for root in edges:
        if root in index:
            continue
        work = [(root, iter(edges.get(root, ())))]
        index[root] = low[root] = len(index)
        stack.append(root)
        there.add(root)
        while work:
            node, others = work[-1]
            for other in others:
                if other not in index:
                    index[other] = low[other] = len(index)
                    stack.append(other)
                    there.add(other)
                    work.append((other, iter(edges.get(other, ()))))
                    break
                if other in there:
                    low[node] = min(low[node], index[other])
            else:
                work.pop()
                if work:
                    low[work[-1][0]] = min(low[work[-1][0]], low[node])
                if low[node] == index[node]:
                    start = bisect_left(stack, index[node], key=index.__getitem__)
                    knot, stack[start:] = stack[start:], []
                    there.difference_update(knot)
                    if len(knot) > 1:
                        yield knot
