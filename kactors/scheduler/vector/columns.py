"""The columns of the vector form: allocatable and requested resources, one row for each node.

Amounts are float64: exact for integers below 2**53, and much faster to divide than int64.
``floor(100 * a / b)`` is exact as long as ``100 * a < 2**53`` and ``b < 2**46``: a quotient that is
not an integer differs from the next one by at least ``1 / b``, which is more than the rounding
error. `exact` is true if all amounts are within these limits (memory below 64 TiB).
"""

from collections.abc import Callable, Iterable, Sequence
from typing import Final, Self

import attrs
import numpy as np
from numpy.typing import NDArray

from kactors.api.pods import ANY_ADDRESS, HostPort
from kactors.scheduler.framework.plugin import Code, NodeStatuses, Status
from kactors.scheduler.node_info import ClusterSnapshot, NodeFacts, NodeInfo

Floats = NDArray[np.float64]
Rows = NDArray[np.intp]


#: The largest amount for which the arrays' quotients are exact.
AMOUNT_MAX: Final = 2**46


class Columns:
    """The allocatable and requested resources of all nodes.

    Attributes:
        exact: whether every amount is small enough for exact arithmetic.
        pods: the number of pods that a node takes.
        used_cpu, used_memory, used_ephemeral: the sums of the pods' requests.
        scored_cpu, scored_memory: the sums of the requests for scores.
    """

    #: Maximum cached images; the cache is cleared beyond it.
    IMAGES_MAX: Final = 256

    def __init__(self, nodes: Sequence[NodeInfo]) -> None:
        count = len(nodes)
        self.exact = True
        self._nodes = nodes
        self._dirty: dict[int, None] = {}
        self._scalars: dict[str, tuple[Floats, Floats]] = {}
        self._images: dict[str, NDArray[np.int64]] = {}
        # The rows that use each protocol and port, or did so; None until a pod has a port.
        self._port_rows: dict[tuple[str, int], set[int]] | None = None
        self._set_arrays(np.zeros((10, count)))
        self._write_rows(range(count))

    def _set_arrays(self, amounts: Floats) -> None:
        self._amounts = amounts
        self.cpu, self.memory, self.ephemeral, self.pods = amounts[:4]
        (
            self.used_cpu,
            self.used_memory,
            self.used_ephemeral,
            self.used_pods,
            self.scored_cpu,
            self.scored_memory,
        ) = amounts[4:]

    def rearranged(self, change: "Rearrangement") -> "Columns":
        """Return the columns for another order of the nodes."""
        self.refresh()
        other = Columns(())
        other._nodes = change.nodes
        other.exact = self.exact
        other._scalars = {
            name: (there[change.take], used[change.take])
            for name, (there, used) in self._scalars.items()
        }
        other._set_arrays(self._amounts[:, change.take])
        other._images = {name: sizes[change.take] for name, sizes in self._images.items()}
        other._write_rows(change.fresh)
        for row in change.fresh:
            other.read_images(row)
        return other

    def touch(self, row: int) -> None:
        """Record that a node has changed."""
        self._dirty[row] = None

    def refresh(self) -> None:
        """Update the rows of changed nodes."""
        if self._dirty:
            self._write_rows(row for row in self._dirty if self._nodes[row].facts is not None)
            self._dirty = {}

    def scalar(self, name: str) -> tuple[Floats, Floats]:
        """Return the allocatable and requested amounts of an extended resource."""
        column = self._scalars.get(name)
        if column is None:
            count = len(self._nodes)
            column = self._scalars[name] = (np.zeros(count), np.zeros(count))
            for row, node in enumerate(self._nodes):
                column[0][row] = node.known.allocatable.scalars.get(name, 0)
                column[1][row] = node.scalars.get(name, 0)
        return column

    def image(self, name: str) -> NDArray[np.int64]:
        """Return the size of an image on each node; 0 where it is absent."""
        column = self._images.get(name)
        if column is None:
            if len(self._images) >= self.IMAGES_MAX:
                self._images.clear()
            there = [{} if node.facts is None else node.facts.images for node in self._nodes]
            # `get` would cost a function call for each node.
            sizes = [images[name] if name in images else 0 for images in there]
            column = self._images[name] = np.array(sizes, np.int64)
        return column

    def read_images(self, row: int) -> None:
        """Record that the images of a node have changed."""
        images = self._nodes[row].known.images
        for name, sizes in self._images.items():
            sizes[row] = images.get(name, 0)

    def ports_taken(self, ports: Sequence[HostPort]) -> NDArray[np.bool_]:
        """Return for each row whether one of these host ports is in use."""
        self.refresh()
        nodes = self._nodes
        if self._port_rows is None:
            self._port_rows = {}
            self._read_ports(range(len(nodes)))
        taken = np.zeros(len(nodes), bool)
        for protocol, address, number in ports:
            rows = self._port_rows.get((protocol, number), set())
            rows -= {row for row in rows if (protocol, number) not in nodes[row].ports_in_use}
            on_all = address == ANY_ADDRESS  # any use conflicts, which saves a call for each node
            taken[[row for row in rows if on_all or nodes[row].conflicts(ports)]] = True
        return taken

    def _read_ports(self, rows: Iterable[int]) -> None:
        if self._port_rows is not None:
            for row in rows:
                for port in self._nodes[row].ports_in_use:
                    self._port_rows.setdefault(port, set()).add(row)

    def _write_rows(self, rows: Iterable[int]) -> None:
        chosen = [*rows]
        self._read_ports(chosen)
        values: list[int] = []
        for row in chosen:
            node = self._nodes[row]
            has = node.known.allocatable
            values += (
                has.cpu_milli,
                has.memory_bytes,
                has.ephemeral_bytes,
                has.pods,
                node.cpu_milli,
                node.memory_bytes,
                node.ephemeral_bytes,
                len(node.pods),
                node.scored_cpu_milli,
                node.scored_memory_bytes,
            )
            for name, (allocatable, requested) in self._scalars.items():
                allocatable[row] = has.scalars.get(name, 0)
                requested[row] = node.scalars.get(name, 0)
            amounts = (
                has.cpu_milli,
                has.memory_bytes,
                has.ephemeral_bytes,
                node.cpu_milli,
                node.memory_bytes,
                node.scored_memory_bytes,
            )
            if max(*amounts, *has.scalars.values()) >= AMOUNT_MAX:
                self.exact = False
        if len(chosen) == 1:
            self._amounts[:, chosen[0]] = values
        elif chosen:
            self._amounts[:, chosen] = np.array(values, float).reshape(len(chosen), -1).T


def percent(part: Floats, whole: Floats) -> Floats:
    """Return ``100 * part // whole`` for amounts that are small enough; see the module."""
    percent: Floats = np.floor(part * 100.0 / whole)
    return percent


Numbers = NDArray[np.int32]


def kinds_of(count: int, facts: Sequence[NDArray[np.bool_]]) -> NDArray[np.int64]:
    """Number the rows so that rows with equal facts have equal numbers."""
    codes = np.zeros(count, np.int64)
    for number, fact in enumerate(facts, 1):
        codes = 2 * codes + fact
        if number % 40 == 0:  # the numbers would become too large
            codes = np.unique(codes, return_inverse=True)[1]
    return codes


class StatusTable:
    """Maps statuses to numbers, and equal statuses to the same number."""

    def __init__(self) -> None:
        self.known: list[Status] = []
        self._numbers: dict[Status, int] = {}

    def number(self, status: Status) -> int:
        """Return the number of a status."""
        number = self._numbers.get(status)
        if number is None:
            number = self._numbers[status] = len(self.known)
            self.known.append(status)
        return number


class RowStatuses(NodeStatuses):
    """The statuses of all nodes, stored as numbers by row.

    Attributes:
        rows: the number of each row's status; None once a status was changed by name.
    """

    def __init__(
        self,
        snapshot: ClusterSnapshot,
        rows: Numbers,
        table: StatusTable,
        counts: dict[Status, int] | None = None,
    ) -> None:
        self.rows: Numbers | None = rows
        self.table = table
        self._snapshot = snapshot
        super().__init__()
        self._by_name: dict[str, Status] | None = None
        self._counts = counts

    @property
    def _statuses(self) -> dict[str, Status]:
        if self._by_name is None:
            assert self.rows is not None, "they are read before they are given up"
            known = self.table.known
            self._by_name = {
                node.name: known[number]
                for node, number in zip(self._snapshot.nodes, self.rows.tolist(), strict=True)
            }
        return self._by_name

    @_statuses.setter
    def _statuses(self, statuses: dict[str, Status]) -> None:
        self._by_name = statuses

    def __len__(self) -> int:
        """Return the number of nodes."""
        return len(self.rows) if self.rows is not None else len(self._statuses)

    def get(self, node: str) -> Status:
        """Return the status of a node; that of absent nodes if it has none of its own."""
        node_info = self._snapshot.get(node)
        if self.rows is None or node_info is None:
            return super().get(node)
        return self.table.known[int(self.rows[node_info.row])]

    def set(self, node: str, status: Status) -> None:
        """Set the status of a node."""
        super().set(node, status)
        self.rows = None

    def discard(self, node: str) -> None:
        """Remove the status of a node; no error if it has none."""
        super().discard(node)
        self.rows = None

    def counts(self) -> dict[Status, int]:
        """Return how many nodes have each status."""
        if self._counts is None and self.rows is not None:
            counts = np.bincount(self.rows, minlength=len(self.table.known)).tolist()
            pairs = zip(self.table.known, counts, strict=True)
            self._counts = {status: count for status, count in pairs if count}
        return dict(super().counts())

    def mask_with(self, code: Code) -> NDArray[np.bool_]:
        """Return for each row whether its status has a code."""
        assert self.rows is not None, "no status was changed by name"
        has_code = np.array([status.code is code for status in self.table.known], bool)
        mask: NDArray[np.bool_] = has_code.take(self.rows)
        return mask


@attrs.frozen(eq=False)
class Rearrangement:
    """The change from one order of the nodes to another.

    Attributes:
        nodes: the nodes in the new order.
        take: for each new row, the old one; any for rows that are fresh.
        fresh: new rows of nodes that had none, or of which nothing old is to be kept.
    """

    nodes: Sequence[NodeInfo]
    take: Rows
    fresh: dict[int, None]

    @classmethod
    def of(
        cls, old: Sequence[NodeInfo], facts: Sequence[NodeFacts], nodes: Sequence[NodeInfo]
    ) -> Self:
        """Return the change between two orders of nodes.

        Args:
            old: the nodes in the old order.
            facts: the properties of nodes that are compared.
            nodes: the nodes in the new order.
        """
        rows = {node: row for row, node in enumerate(old)}
        take = [rows.get(node, -1) for node in nodes]
        # A node that has come anew, or looks different, is looked at anew.
        fresh = {
            row: None
            for row, before in enumerate(take)
            if before < 0 or facts[before] is not nodes[row].facts
        }
        return cls(nodes, np.array(take, np.intp), fresh)


UNKNOWN: Final = -1


Answers = NDArray[np.int8]


class RowAnswers:
    """The results of a check for each row: 1 if accepted, 0 if rejected, or `UNKNOWN`.

    Attributes:
        answers: the answer for each row.
        open: whether any of them is unknown or 0; false saves the look at them.
        reasons: rows with one number are refused for the same reason; None if each has its own.
        alike: rows with one number have the same answer; None if each has its own.
    """

    def __init__(
        self, answers: Answers | NDArray[np.bool_], reasons: NDArray[np.int64] | None = None
    ) -> None:
        self.reasons = reasons
        self.alike: NDArray[np.int64] | None = None
        self.answers: Answers = answers.astype(np.int8)
        self.open = not bool((self.answers == 1).all())

    @classmethod
    def unknown(cls, count: int, reasons: NDArray[np.int64] | None = None) -> "RowAnswers":
        """Return results that are all unknown."""
        return cls(np.full(count, UNKNOWN, np.int8), reasons)

    def forget(self, row: int | slice = slice(None)) -> None:
        """Reset one row, or all, to unknown."""
        self.answers[row] = UNKNOWN
        self.open = True

    def rearrange(self, change: Rearrangement) -> None:
        """Move the results to the new rows of their nodes."""
        self.answers = self.answers[change.take]
        if self.reasons is not None:
            self.reasons = self.reasons[change.take]
        for row in change.fresh:
            self.answers[row] = UNKNOWN
        self.open = True

    def ask(self, rows: Rows, question: Callable[[int], bool]) -> None:
        """Run the check for those of the rows that are unknown."""
        unknown = rows[self.answers[rows] == UNKNOWN]
        if len(unknown):
            self.answers[unknown] = ask_examples(unknown, self.alike, question)


def ask_examples(
    rows: Rows, alike: NDArray[np.int64] | None, question: Callable[[int], int]
) -> list[int] | NDArray[np.int64]:
    """Return the answer for each row; of rows with one number in ``alike``, only one is asked."""
    if alike is None or len(rows) == 1:
        return [question(row) for row in rows.tolist()]
    _, examples, example_of = np.unique(alike[rows], return_index=True, return_inverse=True)
    return np.array([question(row) for row in rows[examples].tolist()], np.int64)[example_of]
