"""The scores that depend on devices: alternatives of ``firstAvailable``, and extended resources.

Devices change without their nodes, so a signature's scores leave them out. They are kept here for
each kind of pod, and computed again only for the rows that have changed.
"""

from collections.abc import Sequence
from functools import partial

import numpy as np
from numpy.typing import NDArray

from kactors.scheduler.framework.cycle_state import CycleState
from kactors.scheduler.node_info import NodeInfo
from kactors.scheduler.plugins.balanced_allocation import NodeResourcesBalancedAllocation
from kactors.scheduler.plugins.dynamic_resources import DeviceClaims, DynamicResources
from kactors.scheduler.plugins.node_resources import NodeResourcesFit
from kactors.scheduler.pod_info import PodInfo
from kactors.scheduler.vector.columns import Floats, Rows, ask_examples
from kactors.scheduler.vector.engine import Engine
from kactors.scheduler.vector.resource_columns import balance_scores, fit_scores

Ints = NDArray[np.int64]
Scorer = NodeResourcesFit | NodeResourcesBalancedAllocation

#: With more changed rows, array operations are faster than a loop over rows.
_FEW = 4


def alternative_scores(
    engine: Engine,
    plugin: DynamicResources,
    state: CycleState,
    pod: PodInfo,
    nodes: Sequence[NodeInfo],
    rows: Rows,
) -> Ints:
    """Return `DynamicResources.score` for some feasible rows."""
    claims = state.read(plugin.name, DeviceClaims)

    def compute(unknown: Rows) -> Sequence[int] | Ints:
        alike = engine.demands.alike(plugin, claims)
        return ask_examples(unknown, alike, lambda row: plugin.score(state, pod, nodes[row]))

    return engine.demands.scores(plugin, (claims.kind, *claims.extended), rows, compute)


def resource_changes(
    engine: Engine,
    plugin: DynamicResources,
    scorer: Scorer,
    pod: PodInfo,
    nodes: Sequence[NodeInfo],
    rows: Rows,
) -> Ints | int:
    """Return by how much the devices that stand for extended resources change a plugin's scores."""
    names = scorer.counter.scored(pod, scorer.resources)
    if not names:
        return 0

    def of_node(node: NodeInfo) -> int:
        devices = scorer.counter.on_node(pod, node, scorer.resources)
        return scorer.score_with(pod, node, devices) - scorer.score_with(pod, node)

    def compute(unknown: Rows) -> Sequence[int] | Floats:
        if len(unknown) <= _FEW:
            return [of_node(nodes[row]) for row in unknown.tolist()]
        engine.columns.refresh()
        devices = {name: engine.demands.device_counts(plugin, name, unknown) for name in names}
        if isinstance(scorer, NodeResourcesFit):
            scores = partial(fit_scores, scorer, pod.needs, engine.columns, unknown)
        else:
            scores = partial(balance_scores, scorer, pod.needs, engine.columns, unknown)
        return scores(devices) - scores()

    return engine.demands.scores(plugin, (scorer, pod.needs), rows, compute)
