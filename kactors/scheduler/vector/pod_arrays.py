"""All pods on nodes as arrays, created on first use."""

from typing import Final

import numpy as np
from numpy.typing import NDArray

from kactors.api.labels import LabelSelector
from kactors.api.objects import Object
from kactors.scheduler.cache import Cache
from kactors.scheduler.cluster_view import ClusterView
from kactors.scheduler.label_index import SelectorIndex
from kactors.scheduler.node_info import ClusterSnapshot
from kactors.scheduler.pod_info import PodInfo
from kactors.scheduler.queue.nominator import Nominator
from kactors.scheduler.vector.columns import Rearrangement
from kactors.scheduler.vector.occupants import Nominations, Numbers, Occupants, PodKinds

Mask = NDArray[np.bool_]


_KIND: Final = "PodDisruptionBudget"


class BudgetTable:
    """The disruption budgets, and the pods that they cover.

    `kactors.scheduler.plugins.victims.split_by_budgets` is the specification.
    """

    def __init__(self, view: ClusterView, kinds: PodKinds) -> None:
        self._view = view
        self._kinds = kinds
        self._rebuild()

    def _rebuild(self) -> None:
        self._forgotten, self._position = self._view.forgotten, len(self._view.changes)
        self._selectors: SelectorIndex[tuple[int, str, LabelSelector]] = SelectorIndex()
        self._numbers: dict[tuple[str, str], int] = {}
        self._specs: list[Object | None] = []
        self._allowed: list[int] = []
        self._disrupted: dict[int, Object] = {}
        self._seen = 0
        self._layers: NDArray[np.int64] = np.full((1, 64), -1, np.int64)
        for budget in self._view.all_of(_KIND):
            self._update_budget(budget)

    def __len__(self) -> int:
        """Return the number of disruption budgets."""
        return len(self._numbers)

    def refresh(self) -> None:
        """Apply the changes of budgets since the last call."""
        view = self._view
        if view.forgotten != self._forgotten:
            self._rebuild()
        changes = view.changes
        for position in range(self._position, len(changes)):
            kind, budget = changes[position]
            if kind == _KIND and not self._see_again(budget):
                self._rebuild()
                return
        self._position = len(changes)

    def _update_budget(self, budget: Object) -> None:
        metadata = budget["metadata"]
        namespace, spec = metadata.get("namespace", ""), budget.get("spec") or {}
        number = self._numbers[namespace, metadata["name"]] = len(self._specs)
        self._specs.append(spec.get("selector"))
        self._allowed.append(0)
        selector = LabelSelector.from_object(spec.get("selector"))
        if not selector.everything:
            self._selectors.add((namespace,), selector, (number, namespace, selector))
        self._update_status(number, budget)

    def _see_again(self, budget: Object) -> bool:
        """Apply a budget's new status; return False if anything else may have changed."""
        metadata, spec = budget["metadata"], budget.get("spec") or {}
        namespace = metadata.get("namespace", "")
        number = self._numbers.get((namespace, metadata["name"]))
        known = self._view.get(_KIND, namespace, metadata["name"])
        if number is None or known is None or self._specs[number] != spec.get("selector"):
            return False
        self._update_status(number, known)
        return True

    def _update_status(self, number: int, budget: Object) -> None:
        status = budget.get("status") or {}
        self._allowed[number] = status.get("disruptionsAllowed", 0)
        if status.get("disruptedPods"):
            self._disrupted[number] = status["disruptedPods"]
        else:
            self._disrupted.pop(number, None)

    def violating(self, occupants: Occupants, rows: NDArray[np.intp], victims: Mask) -> Mask:
        """Return which victims would violate a budget if all were evicted, most important first.

        Args:
            victims: the positions of the victims on each of these rows.
        """
        violating = np.zeros(victims.shape, bool)
        layers = self._budgets_of_kinds()
        candidates, slots = victims.nonzero()
        budgets = layers[:, occupants.numbers[rows[candidates], slots]]
        layer, pod = (budgets >= 0).nonzero()
        if not len(pod):
            return violating
        budget_numbers = budgets[layer, pod]
        if self._disrupted:
            counts = [
                budget not in self._disrupted
                or occupants.pods[rows[candidates[index]]][slots[index]].name
                not in self._disrupted[budget]
                for budget, index in zip(budget_numbers.tolist(), pod.tolist(), strict=True)
            ]
            pod, budget_numbers = pod[counts], budget_numbers[counts]
        order = np.lexsort((pod, budget_numbers, candidates[pod]))
        pod, budget_numbers = pod[order], budget_numbers[order]
        first = np.ones(len(pod), bool)
        first[1:] = (budget_numbers[1:] != budget_numbers[:-1]) | (
            candidates[pod[1:]] != candidates[pod[:-1]]
        )
        position = np.arange(len(pod))
        before = position - np.maximum.accumulate(np.where(first, position, 0))
        breaks = pod[before >= np.array(self._allowed)[budget_numbers]]
        violating[candidates[breaks], slots[breaks]] = True
        return violating

    def _budgets_of_kinds(self) -> NDArray[np.int64]:
        """Return the budgets of each kind of pod, in several layers; -1 for none."""
        examples = self._kinds.examples
        for number in range(self._seen, len(examples)):
            pod = examples[number]
            matching = self._selectors.matching(pod.namespace, pod.labels) if pod.labels else ()
            budgets = [
                budget
                for budget, namespace, selector in matching
                if namespace == pod.namespace and selector.matches(pod.labels)
            ]
            depth, width = self._layers.shape
            if number >= width or len(budgets) > depth:
                more = ((0, max(len(budgets) - depth, 0)), (0, width if number >= width else 0))
                self._layers = np.pad(self._layers, more, constant_values=-1)
            self._layers[: len(budgets), number] = budgets
        self._seen = len(examples)
        return self._layers


class PodArrays:
    """The pods on nodes and the nominated pods as arrays, with disruption budgets.

    Attributes:
        kinds: the kinds that the numbers in the arrays mean.
    """

    def __init__(self, cache: Cache) -> None:
        self.kinds = PodKinds()
        self._cache = cache
        self._occupants: Occupants | None = None
        self._nominations: Nominations | None = None
        self._budgets: BudgetTable | None = None

    def touch(self, row: int) -> None:
        """Record that a pod was added to or removed from a row."""
        if self._occupants is not None:
            self._occupants.touch(row)

    def rearrange(self, change: Rearrangement) -> None:
        """Move the results to the new rows of their nodes."""
        if self._occupants is not None:
            self._occupants.rearrange(change)

    def occupants(self, snapshot: ClusterSnapshot) -> Occupants:
        """Return the current pods on nodes."""
        if self._occupants is None:
            self._occupants = Occupants(self._cache, snapshot.nodes, self.kinds)
        self._occupants.refresh()
        return self._occupants

    def beside(
        self, nominator: Nominator, pod: PodInfo, snapshot: ClusterSnapshot
    ) -> tuple[Numbers, Numbers]:
        """Return the row and kind of each nominated pod that a pod must not displace."""
        if self._nominations is None or self._nominations.nominator is not nominator:
            self._nominations = Nominations(nominator, self.kinds)
        return self._nominations.beside(pod, snapshot)

    @property
    def most_volumes(self) -> int:
        """An upper bound for the volumes of each pod that `beside` has returned."""
        return 0 if self._nominations is None else self._nominations.most_volumes

    def budgets(self, view: ClusterView) -> BudgetTable | None:
        """Return the current disruption budgets; None if there are none."""
        if self._budgets is None:
            self._budgets = BudgetTable(view, self.kinds)
        self._budgets.refresh()
        return self._budgets if len(self._budgets) else None
