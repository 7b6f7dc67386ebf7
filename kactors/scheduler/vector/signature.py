"""The signature of pods with equal requests: their feasible nodes, and the scores of these.

Only results that depend on the pod's spec and the node alone are stored here; those that depend on
other pods are in `kactors.scheduler.vector.spread`.
"""

from collections.abc import Sequence
from typing import Final

import numpy as np
from numpy.typing import NDArray

from kactors.scheduler.cache import CacheChange
from kactors.scheduler.framework.cycle_state import CycleState
from kactors.scheduler.node_info import NodeInfo
from kactors.scheduler.plugins.image_locality import LARGEST, SMALLEST
from kactors.scheduler.plugins.taint_toleration import intolerable_count, soft_tolerations
from kactors.scheduler.pod_info import PodInfo
from kactors.scheduler.vector.columns import (
    Columns,
    Numbers,
    Rearrangement,
    Rows,
    StatusTable,
    kinds_of,
)
from kactors.scheduler.vector.node_masks import NodeMasks
from kactors.scheduler.vector.profile import VectorProfile
from kactors.scheduler.vector.resource_columns import (
    balance_scores,
    fit_mask,
    fit_scores,
    shortages,
)

Mask = NDArray[np.bool_]
Ints = NDArray[np.int64]

_NO_STATE: Final = CycleState()


class Signature:
    """The feasible rows and the scores for pods with the same signature.

    Attributes:
        feasible: rows that pass every filter that looks at the node alone.
        static: rows that pass the filters which read only the node object, and not its pods.
        local: for the feasible rows the weighted sum of the scores that need no normalisation.
        taints: raw scores of TaintToleration; None while they are 0 everywhere.
        preferences: raw scores of NodeAffinity; None without preferences.
        closed: the number of rows that are not feasible.
        position: the number of changes of the cache that are included.
        image_version: the version of the images when `local` was computed.
    """

    #: With more changed rows, array operations are faster than a loop over rows.
    FEW: Final = 48
    #: The same limit for rows whose results are unlikely to be cached.
    FEW_UNCACHED: Final = 4
    #: Maximum cached states of a node's resources.
    STATES_MAX: Final = 1000

    def __init__(
        self,
        pod: PodInfo,
        profile: VectorProfile,
        nodes: Sequence[NodeInfo],
        columns: Columns,
        image_version: int,
        masks: NodeMasks,
    ) -> None:
        self._pod = pod
        self._profile = profile
        self._nodes = nodes
        self._columns = columns
        self._soft = soft_tolerations(pod)
        balance = profile.balance_score
        self._balance = balance if balance and balance[0].applies_to(pod) else None
        has_ports = profile.ports_filter is not None and pod.needs.host_ports
        self._ports = profile.ports_filter if has_ports else None
        self._images = profile.image_score if pod.needs.images else None
        self.position = 0
        self.image_version = image_version
        # Cached results of the plugins by a node's amounts of resources: nodes of one size fill
        # up with pods of few sizes, so most results are found here.
        self._states: dict[tuple[int, ...], tuple[bool, int]] = {}
        self._extended = tuple(pod.needs.requests.scalars)
        self.static = self._static_mask(masks)
        self.taints: Ints | None = None
        if profile.taint_score:
            taints = masks.soft_taints(pod)
            self.taints = taints.copy() if taints.any() else None
        self.preferences: Ints | None = None
        preferred = profile.affinity_score
        if preferred and (pod.needs.preferred_nodes.terms or preferred[0].added_preferences.terms):
            self.preferences = masks.preferences(preferred[0], pod)
        self.feasible: Mask = np.zeros(len(nodes), bool)
        self.closed = len(nodes)
        self.local: Ints = np.zeros(len(nodes), np.int64)
        self._image_scores = self._score_images()
        self._status_numbers: Numbers | None = None
        self._statuses = StatusTable()
        self._outdated: dict[NodeInfo, None] = {}
        self._compute_rows(slice(None))

    def objections(self, masks: NodeMasks) -> tuple[Numbers, StatusTable]:
        """Return the number of each row's rejection, and the statuses; -1 for feasible rows.

        Only nodes that have changed since the last call are evaluated again.
        """
        numbers = self._status_numbers
        if numbers is None:
            numbers = self._status_numbers = self._first_refusals(masks)
        else:
            for node in self._outdated:
                row = node.row
                if row >= 0:
                    numbers[row] = -1 if self.feasible[row] else self._refusal(node)
        self._outdated = {}
        return numbers.copy(), self._statuses

    def _first_refusals(self, masks: NodeMasks) -> Numbers:
        """Run the filters on one node of each group that is rejected for the same reason."""
        numbers = np.full(len(self._nodes), -1, np.int32)
        rows = np.flatnonzero(~self.feasible)
        if len(rows) <= self.FEW_UNCACHED:
            numbers[rows] = [self._refusal(self._nodes[row]) for row in rows.tolist()]
            return numbers
        kinds = self._kinds(masks)[rows]
        _, examples, example_of = np.unique(kinds, return_index=True, return_inverse=True)
        nodes = self._nodes
        of_examples = [self._refusal(nodes[row]) for row in rows[examples].tolist()]
        numbers[rows] = np.array(of_examples, np.int32)[example_of]
        return numbers

    def _kinds(self, masks: NodeMasks) -> Ints:
        """Number the rows so that rows with equal numbers have the same rejection."""
        pod, plugin = self._pod, self._profile.affinity_filter
        answers = [masks.uncordoned(pod), masks.tolerated(pod), masks.selected(pod)]
        answers.append(masks.featured(pod))
        if plugin is not None and plugin.added.selector is not None:
            answers.append(masks.selectors.of(plugin.added.selector))
        if self._ports is not None:
            answers.append(self._columns.ports_taken(pod.needs.host_ports))
        self._columns.refresh()
        facts = (*answers, *shortages(pod.needs, self._columns))
        return kinds_of(len(self._nodes), [fact for fact in facts if fact is not None])

    def _refusal(self, node: NodeInfo) -> int:
        """Return the number of the first rejection of an infeasible node."""
        for plugin in self._profile.alone:
            status = plugin.filter(_NO_STATE, self._pod, node)
            if status is not None:
                return self._statuses.number(status.named(plugin.name))
        raise AssertionError(f"the plain form would put {self._pod.key} on {node.name}")

    def see_images(self, version: int) -> None:
        """Update the scores for images if the images, or the number of nodes, have changed."""
        if self.image_version != version:
            self.image_version = version
            before = 0 if self._image_scores is None else self._image_scores
            self._image_scores = self._score_images()
            self.local += (0 if self._image_scores is None else self._image_scores) - before

    def catch_up(self, changes: Sequence[CacheChange]) -> None:
        """Apply the changes since the last call."""
        rows: dict[int, None] = {}
        for index in range(self.position, len(changes)):
            change = changes[index]
            row = change.node.row
            if row < 0:
                continue
            self._outdated[change.node] = None
            if change.pod is None:
                self.update_node(row)
            else:
                rows[row] = None
        if len(rows) <= self.FEW:
            for row in rows:
                self._update_row(row)
        else:
            self._compute_rows(np.fromiter(rows, np.intp, len(rows)))

    def rearrange(self, change: Rearrangement, columns: Columns) -> None:
        """Move the results to the new rows of their nodes, and compute those of new nodes."""
        self._nodes, self._columns = change.nodes, columns
        take = change.take
        self.static = self.static[take]
        self.feasible = self.feasible[take]
        self.local = self.local[take]
        self._count_closed()
        if self.taints is not None:
            self.taints = self.taints[take]
        if self.preferences is not None:
            self.preferences = self.preferences[take]
        if self._image_scores is not None:
            self._image_scores = self._image_scores[take]
        if self._status_numbers is not None:
            self._status_numbers = self._status_numbers[take]
        for row in change.fresh:
            self._outdated[change.nodes[row]] = None
            self.update_node(row)

    def update_node(self, row: int) -> None:
        """Update a row after its node object has changed."""
        pod, profile, node = self._pod, self._profile, self._nodes[row]
        self.static[row] = all(
            plugin is None or plugin.filter(_NO_STATE, pod, node) is None
            for plugin in (
                profile.cordon_filter,
                profile.taint_filter,
                profile.affinity_filter,
                profile.features_filter,
            )
        )
        if profile.taint_score:
            count = intolerable_count(node.known.taints, self._soft)
            if count and self.taints is None:
                self.taints = np.zeros(len(self._nodes), np.int64)
            if self.taints is not None:
                self.taints[row] = count
        if self.preferences is not None and profile.affinity_score:
            self.preferences[row] = profile.affinity_score[0].score(_NO_STATE, pod, node)
        self._update_row(row)

    def _static_mask(self, masks: NodeMasks) -> Mask:
        pod, profile = self._pod, self._profile
        answers = (
            masks.uncordoned(pod) if profile.cordon_filter else None,
            masks.tolerated(pod) if profile.taint_filter else None,
            masks.affinity(profile.affinity_filter, pod) if profile.affinity_filter else None,
            masks.featured(pod) if profile.features_filter else None,
        )
        mask = np.ones(len(self._nodes), bool)
        for answer in answers:
            if answer is not None:
                mask &= answer
        return mask

    def _compute_rows(self, rows: Rows | slice) -> None:
        pod, profile, columns = self._pod, self._profile, self._columns
        needs = pod.needs
        columns.refresh()
        mask = self.static[rows].copy()
        if profile.fit_filter:
            mask &= fit_mask(profile.fit_filter, needs, columns, rows)
        if self._ports is not None:
            if isinstance(rows, slice):
                mask &= ~columns.ports_taken(needs.host_ports)
            else:
                mask &= [not self._nodes[row].conflicts(needs.host_ports) for row in rows]
        self.feasible[rows] = mask
        self._count_closed()
        if len(self.feasible) - self.closed <= self.FEW_UNCACHED:
            for row in np.flatnonzero(self.feasible).tolist():
                self._update_row(row)
            return
        total = np.zeros(len(mask))
        if profile.fit_score:
            total += profile.fit_score[1] * fit_scores(profile.fit_score[0], needs, columns, rows)
        if self._balance:
            total += self._balance[1] * balance_scores(self._balance[0], needs, columns, rows)
        self.local[rows] = total
        if self._image_scores is not None:
            self.local[rows] += self._image_scores[rows]

    def _update_row(self, row: int) -> None:
        """Update one row with the plain plugins, which is faster for few rows."""
        node = self._nodes[row]
        fits, total = self._resources(node)
        would_do = (
            fits
            and bool(self.static[row])
            and (self._ports is None or self._ports.filter(_NO_STATE, self._pod, node) is None)
        )
        if would_do != self.feasible[row]:
            self.feasible[row] = would_do
            self.closed += -1 if would_do else 1
        if would_do:
            if self._image_scores is not None:
                total += int(self._image_scores[row])
            self.local[row] = total

    def _resources(self, node: NodeInfo) -> tuple[bool, int]:
        """Return whether a node has enough free resources, and its weighted resource scores."""
        states = self._states
        there = node.known.allocatable
        key: tuple[int, ...] = (
            node.cpu_milli,
            node.memory_bytes,
            node.scored_cpu_milli,
            node.scored_memory_bytes,
            node.ephemeral_bytes,
            len(node.pods),
            there.cpu_milli,
            there.memory_bytes,
            there.ephemeral_bytes,
            there.pods,
        )
        for name in self._extended:
            key += (node.scalars.get(name, 0), there.scalars.get(name, 0))
        state = states.get(key)
        if state is None:
            if len(states) >= self.STATES_MAX:
                states.clear()
            state = states[key] = self._ask_about_resources(node)
        return state

    def _ask_about_resources(self, node: NodeInfo) -> tuple[bool, int]:
        pod, profile = self._pod, self._profile
        fits = profile.fit_filter
        if fits is not None and fits.filter(_NO_STATE, pod, node) is not None:
            return False, 0
        total = 0
        if profile.fit_score:  # without devices, which `device_scores` adds for each pod
            total = profile.fit_score[1] * profile.fit_score[0].score_with(pod, node)
        if self._balance:
            total += self._balance[1] * self._balance[0].score_with(pod, node)
        return True, total

    def _count_closed(self) -> None:
        self.closed = len(self.feasible) - int(np.count_nonzero(self.feasible))

    def _score_images(self) -> Ints | None:
        """Return the weighted scores of ImageLocality; None if all are 0."""
        if self._images is None:
            return None
        plugin, weight = self._images
        known, needs, count = plugin.image_counts(), self._pod.needs, len(self._nodes)
        images = [image for image in needs.images if image in known]
        if not images:
            return None
        sizes = np.zeros(count, np.int64)
        for image in images:
            # The same steps as in `spread_size`, so that the results are the same.
            sizes += (self._columns.image(image) * (known[image] / count)).astype(np.int64)
        largest = LARGEST * needs.image_sources
        scores: Ints = 100 * (sizes.clip(SMALLEST, largest) - SMALLEST) // (largest - SMALLEST)
        return weight * scores
