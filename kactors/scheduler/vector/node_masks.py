"""Masks of nodes by labels, names and taints, which are shared by all pods.

Label conditions are evaluated on the columns of `TopologyColumn`, tolerations on those of
`TaintColumns`.
"""

from collections.abc import Callable, Iterable, Sequence
from typing import Final

import numpy as np
from numpy.typing import NDArray

from kactors.api.labels import Requirement, integer
from kactors.api.objects import Object
from kactors.api.placement import (
    PREFER_NO_SCHEDULE,
    NodeSelector,
    NodeSelectorTerm,
    hinders_scheduling,
)
from kactors.scheduler.node_info import NodeInfo
from kactors.scheduler.plugins.node_affinity import NodeAffinity
from kactors.scheduler.plugins.node_unschedulable import tolerates_cordon
from kactors.scheduler.plugins.taint_toleration import soft_tolerations
from kactors.scheduler.pod_info import PodInfo
from kactors.scheduler.vector.columns import Rearrangement
from kactors.scheduler.vector.topology import TopologyColumn

Ids = NDArray[np.int32]


_OPERATORS: Final = ("Equal", "Exists")


class TaintColumns:
    """The taints of each row.

    Equal taints have the same number; the last number means *no taint*, and fills rows with fewer
    taints than others.
    """

    def __init__(self, nodes: Sequence[NodeInfo]) -> None:
        self._numbers: dict[tuple[str, str, str], int] = {}
        self._texts: dict[str, int] = {"": 0}
        self._fields: list[tuple[int, int, int, bool, bool]] = []
        taint_rows = [
            (row, self._numbered(node))
            for row, node in enumerate(nodes)
            if node.facts is not None and node.facts.taints
        ]
        self._rows: Ids = np.full(
            (len(nodes), max([len(ids) for _, ids in taint_rows] or [0])), -1, np.int32
        )
        for row, ids in taint_rows:
            self._rows[row, : len(ids)] = ids
        self._table: NDArray[np.int64] | None = None

    def rearranged(self, change: Rearrangement) -> "TaintColumns":
        """Return the taints for other rows; only new nodes are parsed."""
        other = TaintColumns(())
        other._numbers, other._texts, other._fields = self._numbers, self._texts, self._fields
        other._rows = self._rows[change.take]
        for row in change.fresh:
            other._write_row(row, change.nodes[row])
        return other

    def changed(self, node: NodeInfo) -> "TaintColumns":
        """Return the taints after a change of one node."""
        other = TaintColumns(())
        other._numbers, other._texts, other._fields = self._numbers, self._texts, self._fields
        other._rows = self._rows.copy()
        other._write_row(node.row, node)
        return other

    def _write_row(self, row: int, node: NodeInfo) -> None:
        ids, rows = self._numbered(node), self._rows
        if len(ids) > rows.shape[1]:
            more = np.full((len(rows), len(ids) - rows.shape[1]), -1, rows.dtype)
            rows = self._rows = np.concatenate((rows, more), axis=1)
        rows[row] = -1
        rows[row, : len(ids)] = ids

    def tolerated(self, tolerations: Sequence[Object]) -> NDArray[np.bool_]:
        """Return for each row whether all NoSchedule and NoExecute taints are tolerated."""
        covered, table = self._covered(tolerations), self._kinds()
        mask: NDArray[np.bool_] = (covered | ~table[:, 3].astype(bool))[self._rows].all(axis=1)
        return mask

    def soft(self, tolerations: Sequence[Object]) -> NDArray[np.int64]:
        """Return for each row the number of untolerated PreferNoSchedule taints."""
        covered, table = self._covered(tolerations), self._kinds()
        counts: NDArray[np.int64] = (~covered & table[:, 4].astype(bool))[self._rows].sum(axis=1)
        return counts

    def _covered(self, tolerations: Sequence[Object]) -> NDArray[np.bool_]:
        """Return for each taint whether one of the tolerations tolerates it."""
        table = self._kinds()
        covered = np.zeros(len(table), bool)
        for toleration in tolerations:
            operator = toleration.get("operator") or "Equal"
            if operator not in _OPERATORS:
                continue
            suits = np.ones(len(table), bool)
            for column, name in ((0, "key"), (2, "effect")):
                if toleration.get(name):
                    suits &= table[:, column] == self._texts.get(toleration[name], -1)
            if operator == "Equal":
                suits &= table[:, 1] == self._texts.get(toleration.get("value") or "", -1)
            covered |= suits
        return covered

    def _kinds(self) -> NDArray[np.int64]:
        """Return the key, value and effect of each taint as numbers."""
        if self._table is None or len(self._table) != len(self._fields) + 1:
            self._table = np.array([*self._fields, (-1, -1, -1, 0, 0)], np.int64)
        return self._table

    def _numbered(self, node: NodeInfo) -> list[int]:
        """Return the numbers of a node's taints."""
        numbers = []
        for taint in node.known.taints:
            key = (taint.get("key") or "", taint.get("value") or "", taint.get("effect") or "")
            number = self._numbers.get(key)
            if number is None:
                number = self._numbers[key] = len(self._fields)
                texts = [self._texts.setdefault(text, len(self._texts)) for text in key]
                hard, soft = hinders_scheduling(taint), key[2] == PREFER_NO_SCHEDULE
                self._fields.append((*texts, hard, soft))  # type: ignore[arg-type]
            numbers.append(number)
        return numbers


Mask = NDArray[np.bool_]
Columns = Callable[[str], TopologyColumn]


class SelectorMasks:
    """Masks of the nodes that selectors match; valid as long as the label columns."""

    KEPT_MAX: Final = 256

    def __init__(self, nodes: Sequence[NodeInfo], column: Columns) -> None:
        """Create an empty cache of masks.

        Args:
            nodes: the nodes by row.
            column: returns the values of a label.
        """
        self._nodes = nodes
        self._column = column
        self._known: dict[NodeSelector, Mask] = {}
        self._rows: dict[str, int] | None = None

    def of(self, selector: NodeSelector) -> Mask:
        """Return for each row whether its node matches."""
        mask = self._known.get(selector)
        if mask is None:
            if len(self._known) >= self.KEPT_MAX:
                self._known.clear()
            mask = np.zeros(len(self._nodes), bool)
            for term in selector.terms:
                mask |= self.term(term)
            self._known[selector] = mask
        return mask

    def term(self, term: NodeSelectorTerm) -> Mask:
        """Return for each row whether its node matches a term; an empty term matches none."""
        if term.empty:
            return np.zeros(len(self._nodes), bool)
        mask = self.all_of(term.expressions)
        for name in term.names:
            mask &= self._named(name)
        return mask

    def among(self, key: str, values: Iterable[str]) -> Mask:
        """Return for each row whether it has a label with one of these values."""
        return self._column(key).among(values)

    def all_of(self, requirements: Iterable[Requirement]) -> Mask:
        """Return for each row whether its labels meet all requirements, as a new array."""
        mask = np.ones(len(self._nodes), bool)
        for requirement in requirements:
            mask &= self._requirement_mask(requirement)
        return mask

    def _requirement_mask(self, requirement: Requirement) -> Mask:
        column = self._column(requirement.key)
        match requirement.operator:
            case "in" | "=" | "==":
                return column.among(requirement.values)
            case "notin" | "!=":
                return ~column.among(requirement.values)
            case "exists":
                return column.present()
            case "!":
                return ~column.present()
        bound = integer(requirement.values[0])
        if bound is None:
            return np.zeros(len(self._nodes), bool)
        return column.compared(bound, 1 if requirement.operator == "gt" else -1)

    def _named(self, requirement: Requirement) -> Mask:
        """Return for each row whether its node's name meets a requirement."""
        if self._rows is None:
            self._rows = {node.name: row for row, node in enumerate(self._nodes)}
        mask = np.zeros(len(self._nodes), bool)
        for name in requirement.values:
            if name in self._rows:
                mask[self._rows[name]] = True
        return ~mask if requirement.operator == "notin" else mask


Counts = NDArray[np.int64]


class NodeMasks:
    """Masks of feasible nodes for parts of pod specs, cached for all pods.

    Returned arrays are shared and must not be changed.

    Attributes:
        taints: the taints of all nodes; None until they are asked for.
    """

    KEPT_MAX: Final = 256

    def __init__(self, nodes: Sequence[NodeInfo], column: Columns) -> None:
        """Create an empty cache of masks.

        Args:
            nodes: the node of each row.
            column: returns the values of a label.
        """
        self._nodes = nodes
        self.selectors = SelectorMasks(nodes, column)
        self.taints: TaintColumns | None = None
        self._open: Mask | None = None
        self._tolerated: dict[str, Mask] = {}
        self._soft: dict[str, Counts] = {}

    def uncordoned(self, pod: PodInfo) -> Mask | None:
        """Return the rows that NodeUnschedulable accepts; None for all."""
        if tolerates_cordon(pod):
            return None
        if self._open is None:
            is_open = [node.facts is None or not node.facts.unschedulable for node in self._nodes]
            self._open = np.array(is_open, bool)
        return self._open

    def featured(self, pod: PodInfo) -> Mask | None:
        """Return the rows that NodeDeclaredFeatures accepts; None for all."""
        features = pod.needs.features
        if not features:
            return None
        return np.array(
            [node.facts is not None and features <= node.facts.features for node in self._nodes],
            bool,
        )

    def tolerated(self, pod: PodInfo) -> Mask:
        """Return the rows that TaintToleration accepts."""
        key = repr(pod.needs.tolerations)
        mask = self._tolerated.get(key)
        if mask is None:
            if len(self._tolerated) >= self.KEPT_MAX:
                self._tolerated.clear()
            mask = self._tolerated[key] = self._taint_columns().tolerated(pod.needs.tolerations)
        return mask

    def soft_taints(self, pod: PodInfo) -> Counts:
        """Return the raw scores of TaintToleration."""
        key = repr(soft_tolerations(pod))
        counts = self._soft.get(key)
        if counts is None:
            if len(self._soft) >= self.KEPT_MAX:
                self._soft.clear()
            counts = self._soft[key] = self._taint_columns().soft(soft_tolerations(pod))
        return counts

    def _taint_columns(self) -> TaintColumns:
        if self.taints is None:
            self.taints = TaintColumns(self._nodes)
        return self.taints

    def affinity(self, plugin: NodeAffinity, pod: PodInfo) -> Mask:
        """Return the rows that NodeAffinity accepts."""
        mask, added = self.selected(pod), plugin.added.selector
        return mask if added is None else mask & self.selectors.of(added)

    def selected(self, pod: PodInfo) -> Mask:
        """Return the rows that match the pod's node selector and required affinity."""
        required = pod.needs.required_nodes
        mask = self.selectors.all_of(required.labels.requirements)
        return mask if required.selector is None else mask & self.selectors.of(required.selector)

    def preferences(self, plugin: NodeAffinity, pod: PodInfo) -> Counts:
        """Return the raw scores of NodeAffinity, as a new array."""
        total = np.zeros(len(self._nodes), np.int64)
        for weight, term in (*pod.needs.preferred_nodes.terms, *plugin.added_preferences.terms):
            total += weight * self.selectors.term(term)
        return total
