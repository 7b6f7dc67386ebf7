"""The vector algorithm, which filters and scores all nodes at once with numpy.

`ScalarAlgorithm` is the *plain* algorithm of Kubernetes, which calls each plugin for each node.
`VectorAlgorithm` must choose exactly the same nodes, and calls the plain algorithm for any pod that
it cannot handle. As in Kubernetes, a *scan* goes round the list of nodes from where the previous
one stopped, and ends when it has found enough feasible nodes. Only those are scored.

This package uses these terms:

* A *row* is the index of a node in the snapshot, and in all arrays. A *mask* has a boolean for each
  row. Several rows are an array of indices, or a `slice` if they are consecutive, which avoids a
  copy.
* The `Engine` keeps the arrays up to date with the scheduler's cache.
* A `VectorProfile` has the enabled plugins of a scheduler profile, with their weights.
* A `Signature` caches the mask and the scores for all pods with equal requirements. It covers the
  plugins that need only the pod and one node. Topology spread and pod affinity are added to it.
* A *demand* is a filter plugin for volumes or devices, with its cached answer for each row. These
  filters are expensive, so unknown answers are computed only for rows that the scan reaches.
* *Users' plugins* are those that are not built in. They are asked about rows that pass the rest.
* A `RowShortcut` gives the arrays' results to plain plugins, such as preemption, that would
  otherwise compute them node by node. It also accounts for nominated pods.
* `Rejections` remember why a pod fitted nowhere, so that an equal pod fails without a scan.

This code runs for every pod, so it uses tuples and inline tests where further objects and calls
would be easier to read.
"""

from collections.abc import Sequence
from functools import partial
from typing import Final, NoReturn

import numpy as np
from numpy.typing import NDArray

from kactors.runtime.random import Random
from kactors.scheduler.algorithm import FitError, Ranking, ScalarAlgorithm, Suggestion
from kactors.scheduler.cache import Cache
from kactors.scheduler.errors import CycleError
from kactors.scheduler.framework.cycle_state import CycleState
from kactors.scheduler.framework.framework import Framework
from kactors.scheduler.framework.plugin import FilterPlugin
from kactors.scheduler.node_info import ClusterSnapshot, NodeInfo
from kactors.scheduler.plugins.node_affinity import pinned_nodes
from kactors.scheduler.pod_info import PodInfo
from kactors.scheduler.requirements import Requirements
from kactors.scheduler.vector.columns import Rows, RowStatuses
from kactors.scheduler.vector.demands import Demand, has_demands, passes
from kactors.scheduler.vector.device_scores import alternative_scores, resource_changes
from kactors.scheduler.vector.engine import Engine
from kactors.scheduler.vector.profile import VectorProfile
from kactors.scheduler.vector.refusals import find_refusals
from kactors.scheduler.vector.rejections import Rejections
from kactors.scheduler.vector.shortcut import RowShortcut
from kactors.scheduler.vector.signature import Signature
from kactors.scheduler.vector.user_plugins import passing_rows

Mask = NDArray[np.bool_]
Ints = NDArray[np.int64]

#: The highest score that a plugin gives to a node, before its weight is applied.
_MAX_SCORE: Final = 100


class VectorAlgorithm:
    """Chooses the same nodes as `ScalarAlgorithm`, but faster.

    Attributes:
        scalar: the plain algorithm. Both use its ``next_start``, the row at which the next scan
            begins, so that they can take turns.
        counted: statistics: the number of attempts that the arrays have placed (``vector``) or
            found unschedulable (``failed``), or that were left to the plain algorithm (``scalar``).
        engine: the arrays that are derived from the cache.
    """

    #: The maximum number of distinct pods whose rejections are kept; the oldest are dropped.
    REMEMBERED_MAX: Final = 16

    def __init__(
        self, cache: Cache, percentage_of_nodes_to_score: int = 0, chance: Random | None = None
    ) -> None:
        """Create the algorithm; see `ScalarAlgorithm` for the arguments."""
        self.scalar = ScalarAlgorithm(percentage_of_nodes_to_score, chance)
        self.counted = {"vector": 0, "scalar": 0, "failed": 0}
        self._chance = chance
        self.engine = Engine(cache)
        # By the name of the profile; None for one that has no vector form.
        self._profiles: dict[str, VectorProfile | None] = {}
        self._rejections: dict[tuple[VectorProfile, Requirements], Rejections] = {}

    def schedule(
        self, framework: Framework, state: CycleState, pod: PodInfo, snapshot: ClusterSnapshot
    ) -> Suggestion:
        """Return a node for the pod.

        Raises:
            FitError: no node is suitable.
            CycleError: a plugin answered with an error.
        """
        feasible = self._feasible(framework, state, pod, snapshot)
        if feasible is None:
            return self.scalar.schedule(framework, state, pod, snapshot)
        profile, signature, rows, evaluated = feasible
        if isinstance(rows, slice):
            first, count = rows.start, rows.stop - rows.start
        else:
            first, count = 0, len(rows)
        # A single feasible node needs no scores.
        index = 0
        if signature is not None and count > 1:
            index = self._best(self._total_scores(state, pod, snapshot, profile, signature, rows))
        row = first + index if isinstance(rows, slice) else int(rows[index])
        return Suggestion(snapshot.nodes[row].name, evaluated, count)

    def rank(
        self, framework: Framework, state: CycleState, pod: PodInfo, snapshot: ClusterSnapshot
    ) -> Ranking:
        """Return feasible nodes with their scores; the next scan continues after them.

        Raises:
            FitError: no node is suitable.
            CycleError: a plugin answered with an error.
        """
        feasible = self._feasible(framework, state, pod, snapshot)
        if feasible is None:
            return self.scalar.rank(framework, state, pod, snapshot)
        profile, signature, rows, evaluated = feasible
        nodes = [snapshot.nodes[row] for row in np.arange(len(snapshot))[rows]]
        totals = [0]
        if signature is not None and len(nodes) > 1:
            # Without any taints, every node has the full score for them, which the totals omit.
            omitted = _MAX_SCORE * profile.taint_score if signature.taints is None else 0
            totals = (
                self._total_scores(state, pod, snapshot, profile, signature, rows) + omitted
            ).tolist()
        return Ranking(
            {node.name: total for node, total in zip(nodes, totals, strict=True)}, evaluated
        )

    def _feasible(
        self, framework: Framework, state: CycleState, pod: PodInfo, snapshot: ClusterSnapshot
    ) -> tuple[VectorProfile, Signature | None, Rows | slice, int] | None:
        """Filter the nodes, and advance the start of the next scan.

        Returns:
            None if the plain algorithm is needed. Otherwise the profile, the pod's signature, the
                rows that the scan has found, and the number of nodes that it has evaluated. The
                signature is None if the pod fits on its nominated node, since nothing is scored
                then.

        Raises:
            FitError: no node is suitable.
        """
        profile = self._profiles.get(framework.name) or self._profile_of(framework)
        # `filters` are users' plugins. If they, the demands or the profile are None, the pod needs
        # the plain algorithm.
        demands: Sequence[Demand] | None = None
        filters: Sequence[FilterPlugin] | None = None
        if profile is not None and snapshot.nodes and not pod.node_name:
            self.engine.refresh(snapshot)
            demands = self._demands(profile, framework, state, pod, snapshot)
            filters = profile.users.prepare(state, pod, snapshot.nodes) if profile.users else ()
        if profile is None or demands is None or filters is None:
            self.counted["scalar"] += 1
            return None
        shortcut = None  # created only when it is needed
        nominated_row: int | None = None
        # `highest` has an entry for each node to which some pod is nominated.
        if self._rejections or pod.nominated_node_name or framework.handle.nominator.highest:
            shortcut = RowShortcut(self.engine, framework, profile, snapshot, demands)
            nomination = shortcut.own_place(state, pod)
            nominated_row, fits_nominated = (None, False) if nomination is None else nomination
            if nominated_row is None:
                self._fail_if_known(shortcut, state, pod)
            elif fits_nominated:
                # As in Kubernetes, a pod takes its nominated node without a scan if it fits there.
                self.counted["vector"] += 1
                return profile, None, slice(nominated_row, nominated_row + 1), 1
        signature = self.engine.signature(pod, profile)
        feasible = self._filter_by_other_pods(profile, pod, signature.feasible)
        if shortcut is not None and framework.handle.nominator.highest:
            # Nominated pods keep their room. Where the arrays cannot decide whether enough is left,
            # a further demand asks the plugins.
            feasible, undecided = shortcut.beside_nominated(state, pod, feasible)
            demands = [*demands, *undecided]
        if filters:
            shortcut = shortcut or RowShortcut(self.engine, framework, profile, snapshot, demands)
            passing = self._filter_by_users_plugins(
                filters, shortcut, state, pod, feasible, demands
            )
            if passing is None:
                self.counted["scalar"] += 1
                return None
            feasible = passing
        if demands:
            rows, evaluated = self._scan_with_demands(
                demands, framework, state, pod, snapshot, signature, feasible
            )
        else:
            rows, evaluated = self._scan(framework, signature, feasible)
        if not isinstance(rows, slice) and not len(rows):
            self.counted["failed"] += 1
            shortcut = shortcut or RowShortcut(self.engine, framework, profile, snapshot, demands)
            self._fail(shortcut, state, pod, signature)
        self.counted["vector"] += 1
        start, count = self.scalar.next_start, len(feasible)
        # Kept as the plain algorithm would, so that both choose the same nodes for later pods.
        self.scalar.next_start = (start + evaluated) % count
        if nominated_row is not None and (nominated_row - start) % count >= evaluated:
            evaluated += 1  # The nominated node was evaluated too, outside of the scan.
        return profile, signature, rows, evaluated

    def _demands(
        self,
        profile: VectorProfile,
        framework: Framework,
        state: CycleState,
        pod: PodInfo,
        snapshot: ClusterSnapshot,
    ) -> Sequence[Demand] | None:
        """Return the results for volumes and devices; None if the plain algorithm is needed."""
        engine = self.engine
        if not engine.columns.exact:  # Some quantity is too large for the arrays' arithmetic.
            return None
        required = pod.needs.required_nodes
        if required.selector is not None and pinned_nodes(required) is not None:
            # The pod names its nodes, as a DaemonSet's does. The plain algorithm checks only these,
            # and the shortcut saves it from counting the pods of all nodes.
            state.shortcut = RowShortcut(engine, framework, profile, snapshot)
            return None
        if not (profile.demanding and has_demands(pod)):
            return ()
        return engine.demands.of(
            profile.demanding, framework, state, pod, engine.topology, engine.columns
        )

    def _filter_by_other_pods(self, profile: VectorProfile, pod: PodInfo, feasible: Mask) -> Mask:
        """Return the feasible rows that also satisfy spread constraints and pod affinity."""
        hard = self.engine.spread(pod, profile.spread_filter, hard=True)
        if hard is not None:
            feasible = hard.feasible(pod, feasible)
        affinity = self.engine.affinity(pod, profile) if profile.pods_filter else None
        return feasible if affinity is None else affinity.feasible(feasible)

    def _filter_by_users_plugins(
        self,
        filters: Sequence[FilterPlugin],
        shortcut: RowShortcut,
        state: CycleState,
        pod: PodInfo,
        feasible: Mask,
        demands: Sequence[Demand],
    ) -> Mask | None:
        """Return enough of the feasible rows that also pass users' filters; see `passing_rows`."""
        framework, nodes = shortcut.framework, shortcut.snapshot.nodes
        if framework.handle.nominator.highest:
            # Users' filters must see the nominated pods, too, so these nodes take the plain way.
            nominator = framework.handle.nominator
            nominated_rows, _ = self.engine.pods.beside(nominator, pod, shortcut.snapshot)
            state.shortcut, feasible = shortcut, feasible.copy()
            framework.run_pre_filter(state, pod, nodes)
            for row in np.unique(nominated_rows).tolist():
                if feasible[row]:
                    status = framework.run_filters_with_nominated_pods(state, pod, nodes[row])
                    feasible[row] = status is None
        rows = np.flatnonzero(feasible)
        first = np.searchsorted(rows, self.scalar.next_start % len(nodes))
        # Volumes and devices are checked afterwards, and may reject any number of the rows.
        may_reject_more = any(answers.open for _, answers in demands)
        wanted = len(nodes) if may_reject_more else self.scalar.wanted(framework, len(nodes))
        rows = np.concatenate((rows[first:], rows[:first]))  # in the order of the scan
        columns = self.engine.columns
        return passing_rows(filters, state, pod, nodes, columns, rows=rows, wanted=wanted)

    def _profile_of(self, framework: Framework) -> VectorProfile | None:
        if framework.name not in self._profiles:
            self._profiles[framework.name] = VectorProfile.of(framework)
        return self._profiles[framework.name]

    def _scan(
        self, framework: Framework, signature: Signature, feasible: Mask
    ) -> tuple[Rows | slice, int]:
        """Return the feasible rows that a scan finds, in its order, and how many it evaluates."""
        count = len(feasible)
        wanted = self.scalar.wanted(framework, count)
        start = self.scalar.next_start % count
        end = start + wanted
        # An upper bound on the number of infeasible rows. The scan ends within `wanted + closed`
        # rows, so the rest of the mask need not be read.
        closed = signature.closed if feasible is signature.feasible else count
        if end <= count and (not closed or feasible[start:end].all()):
            return slice(start, end), wanted
        rows = feasible[start : end + closed].nonzero()[0]
        rows += start
        if len(rows) < wanted:  # The scan wraps around to the first row.
            rows = np.concatenate((rows, feasible[: min(start, wanted + closed)].nonzero()[0]))
        if len(rows) < wanted:  # It has evaluated all nodes.
            return rows, count
        rows = rows[:wanted]
        return rows, (int(rows[-1]) - start) % count + 1

    def _scan_with_demands(
        self,
        demands: Sequence[Demand],
        framework: Framework,
        state: CycleState,
        pod: PodInfo,
        snapshot: ClusterSnapshot,
        signature: Signature,
        feasible: Mask,
    ) -> tuple[Rows | slice, int]:
        """Return the same as `_scan`, for rows that also satisfy the demands.

        A demand's answer is 1 (accepted), 0 (rejected) or unknown, and the demand is *open* unless
        all are 1. Unknown rows are assumed to be feasible. The plugins are then asked about the
        rows that the scan has found, and it is repeated without those that they reject.
        """
        nodes = snapshot.nodes
        for _, demand in demands:
            if demand.open:
                feasible = feasible & (demand.answers != 0)
        while True:
            rows, evaluated = self._scan(framework, signature, feasible)
            chosen = np.arange(rows.start, rows.stop) if isinstance(rows, slice) else rows
            accepted = np.ones(len(chosen), bool)
            for plugin, demand in demands:
                if demand.open:
                    demand.ask(chosen[accepted], partial(passes, plugin, state, pod, nodes))
                    accepted &= demand.answers[chosen] != 0
            if accepted.all():
                return rows, evaluated
            feasible = feasible.copy()
            feasible[chosen[~accepted]] = False

    def _total_scores(
        self,
        state: CycleState,
        pod: PodInfo,
        snapshot: ClusterSnapshot,
        profile: VectorProfile,
        signature: Signature,
        rows: Rows | slice,
    ) -> Ints:
        """Return the weighted sums of all scores, as `Framework.run_scores` does.

        A score that is the same for all nodes is omitted, such as that for taints if no node has
        any.
        """
        # This may be a view of the cached scores, so `+=` must not be used on it.
        totals: Ints = signature.local[rows]
        if state.written:  # empty for most pods; the plugin for devices writes to it
            totals = totals + self._device_scores(state, pod, snapshot.nodes, profile, rows)
        if signature.taints is not None:
            raw = signature.taints[rows]
            totals = totals + profile.taint_score * (_MAX_SCORE - _normalised(raw))
        if signature.preferences is not None and profile.affinity_score:
            if error := pod.needs.preferred_nodes.error:
                raise CycleError(f"PreScore NodeAffinity of {pod.key}: {error}")
            raw = signature.preferences[rows]
            _, weight = profile.affinity_score
            totals = totals + weight * _normalised(raw)
        if profile.spread_score:
            plugin, weight = profile.spread_score
            soft = self.engine.spread(pod, plugin, hard=False)
            if soft is not None:
                totals = totals + weight * soft.scores(rows)
        if profile.pods_score:
            affinity = self.engine.affinity(pod, profile)
            if affinity is not None:
                _, weight = profile.pods_score
                totals = totals + weight * affinity.scores(rows)
        if profile.users is not None:
            chosen = np.arange(rows.start, rows.stop) if isinstance(rows, slice) else rows
            columns = self.engine.columns
            totals = totals + profile.users.totals(state, pod, snapshot.nodes, columns, chosen)
        return totals

    def _device_scores(
        self,
        state: CycleState,
        pod: PodInfo,
        nodes: Sequence[NodeInfo],
        profile: VectorProfile,
        rows: Rows | slice,
    ) -> Ints | int:
        """Return the weighted sum of the scores that depend on devices."""
        plugin = profile.devices
        if plugin is None or plugin.name not in state.written:
            return 0
        total: Ints | int = 0
        chosen = np.arange(rows.start, rows.stop) if isinstance(rows, slice) else rows
        if profile.devices_score and plugin.has_scores(state):
            raw = alternative_scores(self.engine, plugin, state, pod, nodes, chosen)
            total = profile.devices_score * _normalised(raw)
        for scorer in (profile.fit_score, profile.balance_score):
            if scorer is not None:
                score_plugin, weight = scorer
                change = resource_changes(self.engine, plugin, score_plugin, pod, nodes, chosen)
                total += weight * change
        return total

    def _best(self, totals: Ints) -> int:
        """Return the index of the largest total, breaking ties as the plain algorithm does."""
        first = int(totals.argmax())
        if self._chance is None:
            return first
        best = (totals == totals[first]).nonzero()[0]
        return int(best[self._chance.below(len(best))]) if len(best) > 1 else first

    def _fail(
        self, shortcut: RowShortcut, state: CycleState, pod: PodInfo, signature: Signature
    ) -> NoReturn:
        """Raise `FitError` with the plugins' reasons for all nodes.

        Raises:
            FitError: with these reasons.
        """
        framework, snapshot = shortcut.framework, shortcut.snapshot
        if not shortcut.profile.ordered:
            # A node's reason is that of the first filter that rejects it. With filters in an
            # unusual order, only the plain algorithm finds that one, and raises the error.
            ranking = self.scalar.rank(framework, state, pod, snapshot)
            raise AssertionError(f"the plain form would put {pod.key} on one of {ranking.totals}")
        state.shortcut = shortcut
        framework.run_pre_filter(state, pod, snapshot.nodes)
        statuses = find_refusals(shortcut, state, pod, signature)
        key = (shortcut.profile, pod.needs)
        # The reasons can be reused only if each depends on nothing but one node and its pods.
        if not framework.handle.nominator.node_of(pod.uid) and shortcut.is_local(pod):
            self._rejections.pop(key, None)
            if len(self._rejections) >= self.REMEMBERED_MAX:
                del self._rejections[next(iter(self._rejections))]
            self._rejections[key] = Rejections(framework, state, pod, statuses)
        raise self._fit_error(pod, statuses)

    def _fail_if_known(self, shortcut: RowShortcut, state: CycleState, pod: PodInfo) -> None:
        """Raise `FitError` if an equal pod fitted nowhere, and no change since has made room."""
        key = (shortcut.profile, pod.needs)
        known = self._rejections.get(key)
        if known is None or not shortcut.is_local(pod):
            return
        if not known.catch_up(pod, shortcut.snapshot):  # Too many nodes have changed.
            del self._rejections[key]
        elif (statuses := known.statuses(state, shortcut.snapshot)) is not None:
            self.counted["failed"] += 1
            state.shortcut, shortcut.rejections = shortcut, known
            raise self._fit_error(pod, statuses)

    def _fit_error(self, pod: PodInfo, statuses: RowStatuses) -> FitError:
        self.scalar.next_start %= len(statuses)  # as after the plain form's scan of all nodes
        plugins = frozenset(status.plugin for status in statuses.counts())
        return FitError(pod, len(statuses), statuses, rejected_by=plugins)


def _normalised(raw: Ints) -> Ints:
    """Scale scores as `kactors.scheduler.plugins.node_affinity.normalised` does."""
    largest = int(raw.max())
    return raw if largest == 0 else _MAX_SCORE * raw // largest
