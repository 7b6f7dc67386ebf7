"""Growing sets: ``broadcast``, in which nodes know their neighbours, and ``g-set``."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from math import ceil, sqrt
from typing import Any, Final

from kactors.checking.edn import plain
from kactors.evidence.notice import Notice
from kactors.testing.maelstrom.workloads.workload import Finding, OperationHistory, Workload
lazy from kactors.testing.maelstrom.clients import Client

Neighbours = dict[str, list[str]]


def _grid(nodes: Sequence[str]) -> Neighbours:
    """Arrange the nodes in a grid, with up to four neighbours for each."""
    side = ceil(sqrt(len(nodes)))
    places = {divmod(number, side): name for number, name in enumerate(nodes)}
    return {
        name: [
            places[near]
            for near in ((row + 1, column), (row - 1, column), (row, column + 1), (row, column - 1))
            if near in places
        ]
        for (row, column), name in places.items()
    }


def _line_topology(nodes: Sequence[str]) -> Neighbours:
    return {
        name: [*nodes[max(0, number - 1) : number], *nodes[number + 1 : number + 2]]
        for number, name in enumerate(nodes)
    }


def _total_topology(nodes: Sequence[str]) -> Neighbours:
    return {name: [other for other in nodes if other != name] for name in nodes}


def _tree_topology(branches: int, nodes: Sequence[str]) -> Neighbours:
    neighbours: Neighbours = {name: [] for name in nodes}
    for number, name in enumerate(nodes[1:], 1):
        parent = nodes[(number - 1) // branches]
        neighbours[name].append(parent)
        neighbours[parent].append(name)
    return neighbours


TOPOLOGIES: Final[Mapping[str, Callable[[Sequence[str]], Neighbours]]] = {
    "grid": _grid,
    "line": _line_topology,
    "total": _total_topology,
    "tree": partial(_tree_topology, 2),
    "tree2": partial(_tree_topology, 2),
    "tree3": partial(_tree_topology, 3),
    "tree4": partial(_tree_topology, 4),
}
_SHOWN_MAX = 5


class GrowOnlySet(Workload):
    """``g-set``: finally, every node returns all added elements."""

    reads_finally = True
    #: The request that adds, its field, and the field with the result of a read.
    add, add_field, read_field = "add", "element", "value"
    _added = -1

    def next(self) -> tuple[str, Any]:
        """Return an addition of a number, or a read."""
        if self.chance.chance(0.5):
            self._added += 1
            return self.add, self._added
        return "read", None

    async def invoke(self, client: Client, name: str, value: Any) -> Any:
        """Execute an operation."""
        if name == "read":
            fields: dict[str, Any] = {self.read_field: [int]}
            return (await client.call({"type": "read"}, **fields))[self.read_field] or []
        await client.call({"type": self.add, self.add_field: value})
        return value

    def check(self, history: OperationHistory) -> Finding:
        """Return missing, duplicate and unexpected elements."""
        asked = {event.value for event in history.events if event.f == self.add}
        acknowledged = {event.value for event in history.ended(self.add)}
        problems: dict[str, Notice] = {}
        final = list(history.final("read"))
        for read in history.ended("read"):
            seen = Counter(map(plain, read.value))
            made_up = [element for element in seen if element not in asked]
            repeated = [element for element, count in seen.items() if count > 1]
            if made_up:
                text = f"process {read.process} read {_join_first_few(made_up)}"
                problems.setdefault(
                    "made up", Notice("unsent-value", f"{text}, which was never sent")
                )
            if repeated:
                text = f"process {read.process} read {_join_first_few(repeated)} more than once"
                problems.setdefault("repeated", Notice("duplicate-value", text))
        for read in final:
            if missing := sorted(acknowledged.difference(map(plain, read.value))):
                text = (
                    f"lost: process {read.process} did not read {_join_first_few(missing)} after "
                    "the recovery, though acknowledged"
                )
                problems.setdefault("lost", Notice("lost-write", text))
        if not final:
            problems["unread"] = Notice("no-final-read", "no read was answered after the recovery")
        facts = {"elements": len(asked), "acknowledged": len(acknowledged)}
        return Finding(tuple(problems.values()), facts)


class Broadcast(GrowOnlySet):
    """``broadcast``: nodes forward every message to their neighbours."""

    add, add_field, read_field = "broadcast", "message", "messages"

    async def prepare(self, client: Client) -> None:
        """Send the topology to a node."""
        neighbours = TOPOLOGIES[self.settings.topology](self.settings.nodes)
        await client.call({"type": "topology", "topology": neighbours})


def _join_first_few(values: list[Any]) -> str:
    more = f" and {len(values) - _SHOWN_MAX} more" if len(values) > _SHOWN_MAX else ""
    return ", ".join(map(repr, values[:_SHOWN_MAX])) + more
