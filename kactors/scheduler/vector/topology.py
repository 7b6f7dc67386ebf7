"""Topology domains and the number of pods in each, updated incrementally.

A `TopologyColumn` contains the domain of each row for one node label. `RowCounts` counts certain
pods on each row, and `MatchCounts` those that match a selector. `DomainCounts` adds these up by
domain, over the rows that count for one kind of pod.
"""

from collections.abc import Callable, Iterable, Sequence

import numpy as np
from numpy.typing import NDArray

from kactors.api.labels import LabelSelector, integer
from kactors.scheduler.node_info import NodeInfo
from kactors.scheduler.pod_info import PodInfo
from kactors.scheduler.vector.columns import Rearrangement


class TopologyColumn:
    """The domains of one topology key.

    Attributes:
        key: the node label.
        domain: the domain of each row; 0 for rows without the label.
        size: the number of domains, 0 included.
        complete: whether every row has the label.
        blank: the domain of the empty value; 0 if there is none.
    """

    def __init__(self, key: str, nodes: Sequence[NodeInfo]) -> None:
        self.key = key
        self._numbers: list[int | None] = [None]
        labels = [{} if node.facts is None else node.facts.labels for node in nodes]
        # `get` would cost a function call for each node.
        values = [label[key] if key in label else None for label in labels]
        distinct = [value for value in dict.fromkeys(values) if value is not None]
        self._known: dict[str, int] = {value: number for number, value in enumerate(distinct, 1)}
        known = self._known
        self._set_domains(
            np.array([0 if value is None else known[value] for value in values], np.intp)
        )

    def rearranged(self, change: Rearrangement) -> "TopologyColumn":
        """Return the domains for other rows; domains without nodes may remain."""
        other = TopologyColumn(self.key, ())
        other._known, other._numbers = self._known, self._numbers
        domain = self.domain[change.take]
        for row in change.fresh:
            domain[row] = other._domain_of(change.nodes[row])
        other._set_domains(domain)
        return other

    def changed(self, node: NodeInfo) -> "TopologyColumn":
        """Return the domains after a change of one node's labels."""
        other = TopologyColumn(self.key, ())
        other._known, other._numbers = self._known, self._numbers
        domain = self.domain.copy()
        domain[node.row] = other._domain_of(node)
        other._set_domains(domain)
        return other

    def among(self, values: Iterable[str]) -> NDArray[np.bool_]:
        """Return for each row whether it has the label with one of these values."""
        wanted = np.zeros(self.size, bool)
        for value in values:
            wanted[self._known.get(value, 0)] = True
        wanted[0] = False
        mask: NDArray[np.bool_] = wanted[self.domain]
        return mask

    def values(self) -> Iterable[str]:
        """Return the values of the label, in the order of their domains, from domain 1 on."""
        return self._known

    def present(self) -> NDArray[np.bool_]:
        """Return for each row whether it has the label."""
        mask: NDArray[np.bool_] = self.domain > 0
        return mask

    def compared(self, bound: int, sign: int) -> NDArray[np.bool_]:
        """Return for each row whether the label is a number above or below a bound.

        Args:
            sign: 1 for above, -1 for below.
        """
        numbers = self._numbers
        if len(numbers) <= len(self._known):
            numbers += [integer(text) for text in [*self._known][len(numbers) - 1 :]]
        wanted = np.array(
            [number is not None and sign * number > sign * bound for number in numbers]
        )
        mask: NDArray[np.bool_] = wanted[self.domain]
        return mask

    def _domain_of(self, node: NodeInfo) -> int:
        value = node.known.labels.get(self.key)
        return 0 if value is None else self._known.setdefault(value, len(self._known) + 1)

    def _set_domains(self, domain: NDArray[np.intp]) -> None:
        self.domain = domain
        self.size = len(self._known) + 1
        self.complete = bool(domain.all())
        self.blank = self._known.get("", 0)


class RowCounts:
    """The number of selected pods on each row.

    Attributes:
        log: rows and signs of all changes since the counts were made.
    """

    def __init__(self, counts: Sequence[int]) -> None:
        self.per_row: NDArray[np.int64] = np.array(counts, np.int64)
        self.log: list[tuple[int, int]] = []

    def add(self, row: int, sign: int) -> None:
        """Record that a selected pod was added to or removed from a row."""
        self.per_row[row] += sign
        self.log.append((row, sign))

    def rearrange(self, change: Rearrangement, count: Callable[[NodeInfo], int]) -> None:
        """Move the counts to the new rows of their nodes, and count the pods of new nodes."""
        self.per_row = self.per_row[change.take]
        for row in change.fresh:
            self.per_row[row] = count(change.nodes[row])
        self.log = []


class MatchCounts(RowCounts):
    """The number of pods in each row that match a selector.

    Attributes:
        namespace: only pods in it count.
    """

    def __init__(
        self,
        namespace: str,
        selector: LabelSelector,
        rows: int,
        candidates: Iterable[tuple[PodInfo, NodeInfo]],
    ) -> None:
        """Count the matching pods on all nodes.

        Args:
            candidates: the pods that may match, with their nodes.
        """
        self.namespace = namespace
        self._selector = selector
        self._known: dict[tuple[tuple[str, str], ...], bool] = {}
        counts = [0] * rows
        for pod, node in candidates:
            if node.row >= 0 and pod.namespace == namespace and self._counts(pod):
                counts[node.row] += 1
        super().__init__(counts)

    def count(self, node: NodeInfo) -> int:
        """Return the number of matching pods on a node."""
        return sum(
            1 for pod in node.pods.values() if pod.namespace == self.namespace and self._counts(pod)
        )

    def change(self, pod: PodInfo, row: int, sign: int) -> None:
        """Record that a pod was added to or removed from a row."""
        if pod.namespace == self.namespace and self._counts(pod):
            self.add(row, sign)

    def _counts(self, pod: PodInfo) -> bool:
        """Return whether pods with these labels match; the result is cached."""
        if pod.terminating or self._selector.everything:
            return False
        key = tuple(pod.labels.items())
        counts = self._known.get(key)
        if counts is None:
            if len(self._known) >= 1000:
                self._known.clear()
            counts = self._known[key] = self._selector.matches(pod.labels)
        return counts


class DomainCounts:
    """The number of matching pods in each domain, without excluded rows.

    Attributes:
        counts: the number of pods in each domain; domain 0 has those on rows without the label.
        real: whether at least one row of a domain counts.
    """

    def __init__(
        self, column: TopologyColumn, matches: RowCounts, included: NDArray[np.bool_]
    ) -> None:
        self.column = column
        self._matches = matches
        self._included = included
        self._position = len(matches.log)
        weights = np.where(included, matches.per_row, 0)
        self.counts: NDArray[np.int64] = np.bincount(
            column.domain, weights, minlength=column.size
        ).astype(np.int64)
        present = np.bincount(column.domain[included], minlength=column.size) > 0
        present[0] = False
        self.real: NDArray[np.bool_] = present
        self.real_count = int(present.sum())
        self._largest = np.iinfo(np.int64).max
        # Counts of real domains; others are so large that they are never the least.
        self._comparable: NDArray[np.int64] = np.where(present, self.counts, self._largest)
        self._least: int | None = None

    def refresh(self) -> None:
        """Update the counts after changes of pods and nodes."""
        log = self._matches.log
        if self._position == len(log):
            return
        for position in range(self._position, len(log)):
            row, sign = log[position]
            if self._included[row]:
                domain = self.column.domain[row]
                self.counts[domain] += sign
                if self.real[domain]:
                    self._comparable[domain] += sign
                    self._least = None
        self._position = len(log)

    def taken(self) -> NDArray[np.bool_]:
        """Return for each domain whether it has any of the pods; False for domain 0."""
        self.refresh()
        mask: NDArray[np.bool_] = self.counts > 0
        mask[0] = False
        return mask

    def by_value(self) -> dict[str, int]:
        """Return the counts of the included domains by the value of the label."""
        self.refresh()
        counts, real = self.counts[1:].tolist(), self.real[1:].tolist()
        return {
            value: count
            for value, count, is_real in zip(self.column.values(), counts, real, strict=True)
            if is_real
        }

    def least_elsewhere(self, rows: NDArray[np.intp]) -> NDArray[np.int64]:
        """Return for each row the smallest count among all other domains."""
        self.refresh()
        if len(self._comparable) < 2:
            return np.full(len(rows), self._largest)
        smallest, second = np.partition(self._comparable, 1)[:2]
        first = int(self._comparable.argmin())
        least: NDArray[np.int64] = np.where(self.column.domain[rows] == first, second, smallest)
        return least

    def includes(self, rows: NDArray[np.intp]) -> NDArray[np.bool_]:
        """Return for each row whether its pods are counted."""
        mask: NDArray[np.bool_] = self._included[rows]
        return mask

    def least(self, min_domains: int) -> int:
        """Return the smallest count of a domain; 0 if there are fewer than ``min_domains``."""
        if self.real_count < min_domains:
            return 0
        if self._least is None:
            self._least = int(self._comparable.min())
        return self._least
