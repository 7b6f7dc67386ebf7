"""The first rejection of each node, for pods without a feasible node."""

from functools import partial

import numpy as np
from numpy.typing import NDArray

from kactors.scheduler.framework.cycle_state import CycleState
from kactors.scheduler.framework.plugin import FilterPlugin, Status
from kactors.scheduler.plugins.inter_pod_affinity import InterPodAffinity
from kactors.scheduler.plugins.node_declared_features import NodeDeclaredFeatures
from kactors.scheduler.plugins.node_ports import NodePorts
from kactors.scheduler.plugins.node_resources import NodeResourcesFit
from kactors.scheduler.plugins.pod_topology_spread import PodTopologySpread
from kactors.scheduler.pod_info import PodInfo
from kactors.scheduler.vector import affinity, spread
from kactors.scheduler.vector.columns import Numbers, RowStatuses, StatusTable, kinds_of
from kactors.scheduler.vector.demands import passes
from kactors.scheduler.vector.occupants import more_beside
from kactors.scheduler.vector.plugin import NodeArrays, VectorFilterPlugin
from kactors.scheduler.vector.resource_columns import shortages
from kactors.scheduler.vector.shortcut import RowShortcut
from kactors.scheduler.vector.signature import Signature

Rows = NDArray[np.intp]

#: Filters whose answers may be others when more pods are on a node; the others come first.
_ABOUT_PODS = frozenset({NodePorts.name, NodeResourcesFit.name})


def find_refusals(
    shortcut: RowShortcut, state: CycleState, pod: PodInfo, signature: Signature
) -> RowStatuses:
    """Return why each node rejects a pod without a feasible node.

    Args:
        shortcut: the current attempt.
        state: the state of the pod's cycle, after the PreFilter plugins.
        signature: the feasible rows and scores of the pod.
    """
    rows, table = signature.objections(shortcut.engine.topology.masks)
    left = rows < 0
    if pod.needs.features:
        left |= rows == table.number(NodeDeclaredFeatures.REFUSED)
    remaining = np.flatnonzero(left)
    for plugin in shortcut.profile.late:
        if len(remaining):
            numbers = _objections(plugin, remaining, shortcut, state, pod, table)
            rows[remaining] = numbers
            remaining = remaining[numbers < 0]
    for plugin in shortcut.user_filters:
        if plugin.name not in state.skip_filter:
            rows[remaining] = _of_user(plugin, remaining, shortcut, state, pod, table)
            remaining = remaining[rows[remaining] < 0]
    _see_nominated(rows, table, shortcut, state, pod)
    assert (rows >= 0).all(), f"the plain form would put {pod.key} on a node"
    return RowStatuses(shortcut.snapshot, rows, table)


def _objections(
    plugin: FilterPlugin,
    rows: Rows,
    shortcut: RowShortcut,
    state: CycleState,
    pod: PodInfo,
    table: StatusTable,
) -> Numbers:
    """Return the status numbers of a plugin's rejections for some rows; -1 for none."""
    match plugin:
        case PodTopologySpread():
            hard = shortcut.spread(pod)
            if hard is not None:
                return _status_numbers(spread.OBJECTIONS, table)[hard.objections(pod)[rows]]
        case InterPodAffinity():
            around = shortcut.around(pod)
            if around is not None:
                return _status_numbers(affinity.OBJECTIONS, table)[around.objections()[rows]]
        case NodeDeclaredFeatures():
            featured = shortcut.engine.topology.masks.featured(pod)
            if featured is not None:
                number = table.number(plugin.REFUSED)
                return np.where(featured[rows], -1, number).astype(np.int32)
        case _:
            return _of_demand(plugin, rows, shortcut, state, pod, table)
    return np.full(len(rows), -1, np.int32)


def _status_numbers(statuses: tuple[Status | None, ...], table: StatusTable) -> Numbers:
    return np.array(
        [-1 if status is None else table.number(status) for status in statuses], np.int32
    )


def _of_demand(
    plugin: FilterPlugin,
    rows: Rows,
    shortcut: RowShortcut,
    state: CycleState,
    pod: PodInfo,
    table: StatusTable,
) -> Numbers:
    """Return the rejections of a plugin for volumes or devices."""
    numbers, nodes = np.full(len(rows), -1, np.int32), shortcut.snapshot.nodes
    for demanding, answers in shortcut.demands:
        if demanding is not plugin:
            continue
        answers.ask(rows, partial(passes, plugin, state, pod, nodes))
        refused = np.flatnonzero(answers.answers[rows] == 0)
        kinds = rows if answers.reasons is None else answers.reasons[rows]
        _, examples, example_of = np.unique(kinds[refused], return_index=True, return_inverse=True)
        of_examples = []
        for row in rows[refused[examples]].tolist():
            status = plugin.filter(state, pod, nodes[row])
            assert status is not None, f"{plugin.name} has refused {nodes[row].name}"
            of_examples.append(table.number(status.named(plugin.name)))
        numbers[refused] = np.array(of_examples, np.int32)[example_of]
    return numbers


def _of_user(
    plugin: FilterPlugin,
    rows: Rows,
    shortcut: RowShortcut,
    state: CycleState,
    pod: PodInfo,
    table: StatusTable,
) -> list[int]:
    """Return the rejections of a user's filter."""
    nodes = shortcut.snapshot.nodes
    if isinstance(plugin, VectorFilterPlugin):
        passed = plugin.filter_nodes(state, pod, NodeArrays(nodes, shortcut.engine.columns, rows))
        number = table.number(plugin.rejection)
        return [-1 if good else number for good in np.broadcast_to(passed, len(rows)).tolist()]
    statuses = (plugin.filter(state, pod, nodes[row]) for row in rows.tolist())
    return [
        -1 if status is None else table.number(status.named(plugin.name)) for status in statuses
    ]


def _see_nominated(
    rows: Numbers, table: StatusTable, shortcut: RowShortcut, state: CycleState, pod: PodInfo
) -> None:
    """Correct the rejections of nodes with nominated pods of at least equal importance."""
    framework, nodes = shortcut.framework, shortcut.snapshot.nodes
    if not framework.handle.nominator.highest:
        return
    beside = shortcut.engine.pods.beside(framework.handle.nominator, pod, shortcut.snapshot)
    wanted = np.bincount(beside[0]).nonzero()[0]
    late = [plugin.name for plugin in (*shortcut.profile.late, *shortcut.user_filters)]
    about = np.array(
        [refusal.plugin in _ABOUT_PODS or refusal.plugin in late for refusal in table.known]
    )
    if len(about) and not shortcut.profile.reordered:
        wanted = wanted[about[rows[wanted]] | (rows[wanted] < 0)]
    if not len(wanted):
        return
    constraints = shortcut.constraints(pod)
    more = more_beside(beside, wanted, len(nodes))
    short = [number < 0 for number in constraints.rest(wanted, more)]
    facts = [
        *short,
        *(shortage[wanted] for shortage in shortages(pod.needs, shortcut.engine.columns)),
    ]
    if constraints.ports is not None:
        facts += [more(constraints.ports) > 0, rows[wanted] == table.number(NodePorts.REFUSED)]
    if shortcut.profile.reordered:  # any of the present rejections may still come first
        facts += [rows[wanted] == number for number in range(len(table.known))]
    kinds = kinds_of(len(wanted), facts)
    # Where there is room nevertheless, the other plugins have to be asked about each node.
    lacks = np.logical_or.reduce(short) if short else np.zeros(len(wanted), bool)
    kinds = np.where(lacks, kinds, -1 - np.arange(len(wanted)))
    _, examples, example_of = np.unique(kinds, return_index=True, return_inverse=True)
    of_examples = []
    for row in wanted[examples].tolist():
        status = framework.run_filters_with_nominated_pods(state, pod, nodes[row])
        assert status is not None, f"the plain form would put {pod.key} on {nodes[row].name}"
        of_examples.append(table.number(status))
    rows[wanted] = np.array(of_examples, np.int32)[example_of]
