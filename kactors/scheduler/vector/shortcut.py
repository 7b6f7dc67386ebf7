"""Results for all nodes during one attempt, for plugins that would compute them one by one."""

from collections.abc import Callable, Sequence
from functools import partial

import attrs
import numpy as np
from numpy.typing import NDArray

from kactors.scheduler.framework.cycle_state import CycleState
from kactors.scheduler.framework.framework import Framework
from kactors.scheduler.framework.plugin import Code, FilterPlugin, NodeStatuses, Status
from kactors.scheduler.node_info import ClusterSnapshot, NodeInfo
from kactors.scheduler.plugins.default_preemption import NOT_HELPFUL, DefaultPreemption
from kactors.scheduler.plugins.inter_pod_affinity import AffinityFilterState
from kactors.scheduler.plugins.node_volume_limits import NodeVolumeLimits
from kactors.scheduler.plugins.pod_topology_spread import FilterState
from kactors.scheduler.plugins.victims import NO_VICTIMS, Candidate
from kactors.scheduler.plugins.volume_restrictions import VolumeRestrictions
from kactors.scheduler.pod_info import PodInfo
from kactors.scheduler.vector.affinity import AffinityPlan
from kactors.scheduler.vector.columns import UNKNOWN, RowAnswers, RowStatuses, kinds_of
from kactors.scheduler.vector.constraints import Constraints, Rows
from kactors.scheduler.vector.demands import Demand, passes
from kactors.scheduler.vector.engine import Engine
from kactors.scheduler.vector.occupants import NOT_STARTED, more_beside, volume_count
from kactors.scheduler.vector.preemption import Tried, VictimSearch
from kactors.scheduler.vector.profile import VectorProfile
from kactors.scheduler.vector.rejections import Rejections
from kactors.scheduler.vector.spread import SpreadCounts

Mask = NDArray[np.bool_]

#: Plugins that refuse a node for its pods; those of other demands refuse it in any case.
_ABOUT_PODS = (NodeVolumeLimits, VolumeRestrictions)


@attrs.define(eq=False)
class RowShortcut:
    """The results for all nodes during one attempt; implements `Shortcut`.

    Attributes:
        engine: arrays, up to date.
        framework: the profile.
        profile: the vector form of the profile.
        demands: the demands of volumes and devices.
        rejections: the results of earlier pods of this kind, up to date; None if none are kept.
    """

    engine: Engine
    framework: Framework
    profile: VectorProfile
    snapshot: ClusterSnapshot
    demands: Sequence[Demand] = ()
    rejections: Rejections | None = None

    @property
    def user_filters(self) -> Sequence[FilterPlugin]:
        """The filters of the profile that are not built in."""
        return () if self.profile.users is None else self.profile.users.filters

    def spread(self, pod: PodInfo) -> SpreadCounts | None:
        """Return the hard topology spread constraints."""
        return self.engine.spread(pod, self.profile.spread_filter, hard=True)

    def around(self, pod: PodInfo) -> AffinityPlan | None:
        """Return the affinity plan of the pod."""
        return self.engine.affinity(pod, self.profile) if self.profile.pods_filter else None

    def is_local(self, pod: PodInfo) -> bool:
        """Return whether the filters' results for a node depend only on it and on its pods."""
        users, fit = self.profile.users, self.profile.fit_filter
        if self.demands or (users is not None and (users.filters or users.pre_filters)):
            return False
        if self.spread(pod) is not None or (fit is not None and fit.devices(pod)):
            return False
        around = self.around(pod)
        return around is None or not around.matters()

    def constraints(self, pod: PodInfo) -> Constraints:
        """Return the pod's constraints that depend on other pods."""
        kinds = self.engine.pods.kinds
        spread, around = self.spread(pod), self.around(pod)
        return Constraints(pod, self.profile, self.engine.columns, kinds, spread, around)

    def own_place(self, state: CycleState, pod: PodInfo) -> tuple[int, bool] | None:
        """Return the row to which the pod is nominated, and whether it fits there; None if none."""
        name = self.framework.handle.nominator.node_of(pod.uid) or pod.nominated_node_name
        node = self.snapshot.get(name) if name else None
        if node is None:
            return None
        state.shortcut = self
        self.framework.run_pre_filter(state, pod, self.snapshot.nodes)
        status = self.framework.run_filters_with_nominated_pods(state, pod, node)
        return node.row, status is None

    def beside_nominated(
        self, state: CycleState, pod: PodInfo, feasible: Mask
    ) -> tuple[Mask, Sequence[Demand]]:
        """Return the feasible rows that remain if the nominated pods are taken into account.

        The second value is a check for some of these nodes, if sums and counts are not enough to
        decide.
        """
        beside = self.engine.pods.beside(self.framework.handle.nominator, pod, self.snapshot)
        rows = np.bincount(beside[0]).nonzero()[0]
        rows = rows[feasible[rows]]
        if not len(rows):
            return feasible, ()
        constraints = self.constraints(pod)
        more = more_beside(beside, rows, len(feasible))
        room = [left >= 0 for left in constraints.rest(rows, more)]
        good = np.logical_and.reduce([*room, *constraints.others(rows, more), feasible[rows]])
        result = feasible.copy()
        result[rows[~good]] = False
        unsure = constraints.unsure(rows, more)
        if any(isinstance(plugin, _ABOUT_PODS) for plugin, _ in self.demands):
            unsure[:] = True
        unsure &= np.logical_and.reduce(room) if room else True
        if not unsure.any():
            return result, ()
        result[rows[unsure]] = True
        answers = np.ones(len(feasible), np.int8)
        answers[rows[unsure]] = UNKNOWN
        state.shortcut = self
        self.framework.run_pre_filter(state, pod, self.snapshot.nodes)
        return result, ((_BesideNominated(self.framework), RowAnswers(answers)),)

    def spread_state(self, pod: PodInfo) -> Callable[[], FilterState] | None:
        """Return a factory for the state of PodTopologySpread; None without hard constraints."""
        spread = self.spread(pod)
        return None if spread is None else spread.filter_state

    def affinity_state(self, pod: PodInfo) -> Callable[[], AffinityFilterState] | None:
        """Return a factory for the state of InterPodAffinity; None if no pod matters."""
        around = self.around(pod)
        return around.filter_state if around is not None and around.matters() else None

    # -- preemption ------------------------------------------------------------------------

    def least_harm(
        self, plugin: DefaultPreemption, state: CycleState, pod: PodInfo, statuses: NodeStatuses
    ) -> Candidate | dict[str, int] | None:
        """Return the best node for preemption; see `Shortcut`."""
        if not isinstance(statuses, RowStatuses) or statuses.rows is None:
            return None
        known = self.rejections
        rows = known.resolvable() if known else statuses.mask_with(Code.UNSCHEDULABLE).nonzero()[0]
        handle, count = self.framework.handle, len(rows)
        hopeless = len(self.snapshot) - count
        failures = {NOT_HELPFUL: hopeless} if hopeless else {}
        if not count:
            return failures
        if all(priority >= pod.priority for priority in handle.cache.priorities):
            failures[NO_VICTIMS.message] = count  # There are no victims anywhere.
            return failures
        if any(user.name not in state.skip_filter for user in self.user_filters):
            return None  # Only the plugin can tell which pods are in its way.
        wanted = plugin.wanted(count)
        if not wanted:
            return None
        start = plugin.start(count)
        if known is not None and self.engine.pods.budgets(handle.view) is None:
            best = known.least_harm(state, pod, rows, (start, wanted), partial(self._search, pod))
            if best is not None:
                return best
        rows = np.concatenate((rows[start:], rows[:start]))
        search, occupants = self._search(pod), self.engine.pods.occupants(self.snapshot)
        ask = partial(self._ask, plugin, state, pod)
        choice = _Choice(wanted, ask)
        # A few more than are wanted: most nodes are candidates, but seldom all of them.
        position, size = 0, wanted + wanted // 4 + 8
        ruled_out = self._ruled_out(rows)
        rows, others = rows[~ruled_out], rows[ruled_out]
        while position < len(rows) and not choice.enough:
            tried = search.try_rows(rows[position : position + size])
            choice.add(tried, self._unsure(tried, state, pod, search))
            position, size = position + size, 2 * size
        if choice.best is None and len(others):
            tried = search.try_rows(others)
            choice.add(tried, self._unsure(tried, state, pod, search))
        if choice.best is not None:
            index, tried = choice.best
            return choice.asked.get(int(tried.rows[index])) or tried.candidate(index, occupants)
        for reason, number in choice.failures().items():
            failures[reason] = failures.get(reason, 0) + number
        return failures

    def _search(self, pod: PodInfo) -> VictimSearch:
        pods, handle = self.engine.pods, self.framework.handle
        occupants = pods.occupants(self.snapshot)
        beside = pods.beside(handle.nominator, pod, self.snapshot)
        budgets = pods.budgets(handle.view)
        return VictimSearch(pod, self.constraints(pod), occupants, budgets, beside)

    def _ask(
        self, plugin: DefaultPreemption, state: CycleState, pod: PodInfo, row: int
    ) -> Candidate | Status:
        """Find the victims on one node with the plain plugin."""
        budgets = self.framework.handle.view.all_of("PodDisruptionBudget")
        return plugin.candidate(state, pod, self.snapshot.nodes[row], budgets)

    def _ruled_out(self, rows: Rows) -> Mask:
        """Return the rows that volumes or devices make infeasible, whichever pods are evicted."""
        ruled_out = np.zeros(len(rows), bool)
        for plugin, answers in self.demands:
            if answers.open and not isinstance(plugin, _ABOUT_PODS):
                ruled_out |= answers.answers[rows] == 0
        return ruled_out

    def _unsure(self, tried: Tried, state: CycleState, pod: PodInfo, search: VictimSearch) -> Mask:
        """Return the nodes for which the plain plugin has to find the victims.

        Nodes that volumes or devices exclude are not considered further.
        """
        unsure = tried.helps & ~tried.victims.any(axis=1)
        unsure |= tried.has_any & search.unsure(tried.rows)
        if pod.needs.features or self.profile.reordered:
            # A lack of room may have hidden a later rejection, which no eviction removes.
            unsure |= tried.has_any & ~self.engine.signature(pod, self.profile).static[tried.rows]
        attachments = self.engine.demands.attachments
        for plugin, answers in self.demands:
            # The answers leave out the volumes of nominated pods, and those shared with victims.
            if type(plugin) is VolumeRestrictions and self.engine.pods.most_volumes:
                unsure |= tried.has_any & (search.nominated(tried.rows) > 0)
            elif type(plugin) is NodeVolumeLimits and attachments and attachments.room:
                coming = search.nominated(tried.rows) * self.engine.pods.most_volumes
                for room in attachments.room.values():
                    unsure |= tried.has_any & (room[tried.rows] < coming + volume_count(pod))
            if answers.open:
                chosen = tried.rows[tried.has_any]
                answers.ask(chosen, partial(passes, plugin, state, pod, self.snapshot.nodes))
                refused = answers.answers[tried.rows] == 0
                reasons_differ = answers.reasons is None and volume_count(pod) > 1
                if reasons_differ or isinstance(plugin, _ABOUT_PODS):
                    unsure |= refused & tried.has_any
                else:
                    tried.helps[refused] = False
                    tried.facts.append(refused)
                    if answers.reasons is not None and volume_count(pod) > 1:
                        reasons = answers.reasons[tried.rows]
                        tried.facts.extend(reasons == kind for kind in np.unique(reasons[refused]))
        return unsure


class _BesideNominated(FilterPlugin):
    """Runs all filters of a profile, with and without the pods nominated to a node."""

    name = "BesideNominated"

    def __init__(self, framework: Framework) -> None:
        self._framework = framework

    def filter(self, state: CycleState, pod: PodInfo, node: NodeInfo, /) -> Status | None:
        """Return the first rejection of a node."""
        return self._framework.run_filters_with_nominated_pods(state, pod, node)


class _Choice:
    """Collects candidates until there are enough, and remembers the best one.

    Attributes:
        best: index and nodes of the best one; None without any.
        asked: the results of the plain implementation by row.
    """

    def __init__(self, wanted: int, ask: Callable[[int], Candidate | Status]) -> None:
        self.enough = False
        self.best: tuple[int, Tried] | None = None
        self.asked: dict[int, Candidate] = {}
        self._refused: dict[str, int] = {}
        self._tried: list[tuple[Tried, Mask]] = []
        self._wanted = wanted
        self._ask = ask
        self._harmless = self._violating = 0

    def add(self, tried: Tried, unsure: Mask) -> None:
        """Add further nodes, in search order."""
        for index in np.flatnonzero(unsure).tolist():
            row = int(tried.rows[index])
            answer = self._ask(row)
            tried.helps[index] = isinstance(answer, Candidate)
            if isinstance(answer, Candidate):
                self.asked[row] = answer
                tried.harm[:, index] = [max(harm, -NOT_STARTED) for harm in answer.harm]
            else:
                self._count_refusals(answer, 1)
        self._tried.append((tried, unsure))
        violates = tried.harm[0] > 0
        harmless = self._harmless + np.cumsum(tried.helps & ~violates)
        violating = self._violating + np.cumsum(tried.helps & violates)
        enough = (harmless > 0) & (harmless + np.minimum(violating, self._wanted) >= self._wanted)
        last = int(enough.argmax()) if enough.any() else len(enough) - 1
        self.enough = bool(enough.any())
        counted = tried.helps & (~violates | (violating <= self._wanted))
        counted[last + 1 :] = False
        self._harmless, self._violating = int(harmless[last]), int(violating[last])
        if counted.any():
            index = _least(tried.harm, counted)
            if self.best is None or _victim_ranks(tried, index) < _victim_ranks(
                self.best[1], self.best[0]
            ):
                self.best = index, tried

    def _count_refusals(self, status: Status, count: int) -> None:
        for reason in status.reasons:
            self._refused[reason] = self._refused.get(reason, 0) + count

    def failures(self) -> dict[str, int]:
        """Return the number of nodes for each reason why preemption does not help.

        Nodes with the same data have the same reason, so the plugins are called for one of them.
        """
        for tried, unsure in self._tried:
            left = tried.has_any & ~unsure
            without = int(np.count_nonzero(~tried.has_any & ~unsure))
            if without:
                self._count_refusals(NO_VICTIMS, without)
            kinds = kinds_of(len(left), tried.facts)
            rows = tried.rows[left]
            _, examples, counts = np.unique(kinds[left], return_index=True, return_counts=True)
            for example, count in zip(rows[examples].tolist(), counts.tolist(), strict=True):
                status = self._ask(example)
                assert isinstance(status, Status), "the plain form finds victims there"
                self._count_refusals(status, count)
        return self._refused


def _least(harm: NDArray[np.int64], counted: Mask) -> int:
    """Return the index of the least harmful candidate among the counted nodes."""
    rows: Rows = np.flatnonzero(counted)
    for column in harm:
        values = column[rows]
        rows = rows[values == values.min()]
    return int(rows[0])


def _victim_ranks(tried: Tried, index: int) -> list[int]:
    harm: list[int] = tried.harm[:, index].tolist()
    return harm
