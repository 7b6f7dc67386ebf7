"""Preemption for many nodes at once: victims, and the harm of their eviction.

The specification is `kactors.scheduler.plugins.victims`.
"""

from collections.abc import Sequence

import attrs
import numpy as np
from numpy.typing import NDArray

from kactors.scheduler.plugins.victims import Candidate, Victims, by_importance
from kactors.scheduler.pod_info import PodInfo
from kactors.scheduler.vector.columns import Floats
from kactors.scheduler.vector.constraints import Constraints, Rows, domains_of
from kactors.scheduler.vector.occupants import More, Occupants, Table, more_beside
from kactors.scheduler.vector.pod_arrays import BudgetTable

Mask = NDArray[np.bool_]
Numbers = NDArray[np.int64]


@attrs.frozen(eq=False)
class Tried:
    """The victims on some nodes.

    Attributes:
        has_any: whether any less important pods exist.
        helps: whether the pod fits if these go.
        order: the order of each row, the places of the less important pods, as they are looked at.
        victims: the victims of each row, the places of the pods that must go.
        facts: the facts that explain why preemption does not help.
        harm: the damage by row; the smaller, the better, the first number counting most.
    """

    rows: Rows
    has_any: Mask
    helps: Mask
    order: NDArray[np.intp]
    victims: Mask
    harm: Numbers
    facts: list[Mask]

    def candidate(self, index: int, occupants: Occupants) -> Candidate:
        """Return one of the nodes as a candidate."""
        row = int(self.rows[index])
        pods, victims = occupants.pods[row], self.victims[index]
        chosen = [pods[slot] for slot in self.order[index].tolist() if victims[slot]]
        chosen_victims = Victims(tuple(by_importance(chosen)), int(self.harm[0, index]))
        return Candidate(occupants.nodes[row].name, chosen_victims)


@attrs.frozen(eq=False)
class _Removed:
    """The state of some nodes after all less important pods are removed.

    Attributes:
        slots: the kinds of their pods.
        lower: the places of the less important ones.
        order: the order in which they may come back.
        helps: the rows in which the pod fits after the removal.
    """

    rows: Rows
    slots: NDArray[np.int32]
    lower: Mask
    order: NDArray[np.intp]
    helps: Mask


class VictimSearch:
    """Finds the victims of one pod.

    Args:
        pod: the pod that needs room.
        constraints: the constraints of the pod on other pods.
        budgets: the disruption budgets; None if there are none.
        beside: the row and kind of each nominated pod that this one must not displace.
    """

    def __init__(
        self,
        pod: PodInfo,
        constraints: Constraints,
        occupants: Occupants,
        budgets: BudgetTable | None,
        beside: tuple[Numbers, Numbers],
    ) -> None:
        self._priority = pod.priority
        self._constraints = constraints
        self._occupants = occupants
        self._budgets = budgets
        self._beside = beside

    def try_rows(self, rows: Rows) -> Tried:
        """Return the victims on some nodes."""
        occupants, constraints = self._occupants, self._constraints
        slots = occupants.numbers[rows]
        width = int((slots >= 0).sum(axis=1).max(initial=0))
        slots = slots[:, :width]
        priorities = occupants.kinds.amounts("priority")[slots]
        there = slots >= 0
        lower = there & (priorities < self._priority)

        comes = more_beside(self._beside, rows, len(occupants.nodes))

        def more(table: Table) -> Numbers:
            """Return the change of the totals after the victims are removed."""
            removed: Numbers = np.where(lower, table[slots], 0).sum(axis=1)
            return comes(table) - removed

        taken: Numbers | int = 0
        if constraints.ports is not None:
            taken = np.where(there, constraints.ports[slots], 0).sum(axis=1)
        has_any: Mask = np.logical_or.reduce(lower, axis=1)
        rest = constraints.rest(rows, more)
        facts = [*(amount >= 0 for amount in rest), *constraints.others(rows, more, taken)]
        helps: Mask = np.logical_and.reduce([has_any, *facts])
        violating = np.zeros(lower.shape, bool)
        if self._budgets is not None:
            violating = self._budgets.violating(occupants, rows, lower)
        order = np.argsort(np.where(lower, ~violating, 2).astype(np.int8), axis=1, kind="stable")
        spared = self._spared(_Removed(rows, slots, lower, order, helps), rest, more)
        victims = lower & ~spared
        harm = self._harm(rows, victims, violating, priorities)
        return Tried(rows, has_any, helps, order, victims, harm, facts)

    def _spared(self, removed: "_Removed", rest: Sequence[Floats], more: More) -> Mask:
        """Keep victims one after the other, as long as the pod still fits."""
        constraints, rows, slots = self._constraints, removed.rows, removed.slots
        index, spared = np.arange(len(rows)), np.zeros(slots.shape, bool)
        barred = np.zeros(slots.shape, bool)
        if constraints.ports is not None:
            barred |= constraints.ports[slots] > 0
        for apart in constraints.apart:
            has_key = domains_of(apart.domains, rows)[0] > 0
            barred |= (apart.table[slots] > 0) & has_key[:, None]
        even = []
        for constraint in constraints.even:
            included = constraint.domains.includes(rows)
            counts = domains_of(constraint.domains, rows)[1] + more(constraint.table) * included
            even.append((constraint, counts, constraint.domains.least_elsewhere(rows), included))
        lower = removed.lower.sum(axis=1)
        for step in range(int(lower[removed.helps].max(initial=0))):
            slot = removed.order[:, step]
            kind = slots[index, slot]
            fits = removed.helps & (step < lower) & ~barred[index, slot]
            takes = [amount.table[kind] for amount in constraints.amounts]
            for left, taken in zip(rest, takes, strict=True):
                fits &= taken <= left
            for spread, counts, elsewhere, included in even:
                counted = spread.table[kind] * included
                fits &= (counted == 0) | spread.allows(counts + counted, elsewhere)
            for left, taken in zip(rest, takes, strict=True):
                left -= taken * fits
            for spread, counts, _, included in even:
                counts += spread.table[kind] * included * fits
            spared[index, slot] |= fits
        return spared

    def _harm(self, rows: Rows, victims: Mask, violating: Mask, priorities: Numbers) -> Numbers:
        """Return the columns of `kactors.scheduler.plugins.victims.Candidate.harm`."""
        if not victims.shape[1]:
            return np.zeros((5, len(rows)), np.int64)
        index, first = np.arange(len(rows)), victims.argmax(axis=1)
        return np.stack(
            (
                (victims & violating).sum(axis=1),
                priorities[index, first],
                np.where(victims, priorities + 2**31, 0).sum(axis=1),
                victims.sum(axis=1),
                -self._occupants.started[rows, first],
            )
        )

    def unsure(self, rows: Rows) -> Mask:
        """Return the rows where nominated pods have effects that `Constraints` do not cover."""
        more = more_beside(self._beside, rows, len(self._occupants.nodes))
        return self._constraints.unsure(rows, more)

    def nominated(self, rows: Rows) -> Numbers:
        """Return the number of nominated pods on each row that this one must not displace."""
        return np.bincount(self._beside[0], minlength=len(self._occupants.nodes))[rows]
