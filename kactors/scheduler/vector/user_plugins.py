"""Runs users' plugins beside the vector form, only on the nodes that the built-in ones leave."""

from collections.abc import Callable, Sequence
from typing import Any

import attrs
import numpy as np
from numpy.typing import NDArray

from kactors.scheduler.errors import CycleError
from kactors.scheduler.framework.cycle_state import CycleState
from kactors.scheduler.framework.framework import PluginTable
from kactors.scheduler.framework.plugin import (
    MAX_NODE_SCORE,
    Code,
    FilterPlugin,
    Plugin,
    PreFilterPlugin,
    PreScorePlugin,
    ScorePlugin,
    Status,
)
from kactors.scheduler.node_info import NodeInfo
from kactors.scheduler.pod_info import PodInfo
from kactors.scheduler.vector.columns import Columns, Rows
from kactors.scheduler.vector.plugin import (
    NodeArrays,
    VectorFilterPlugin,
    VectorScorePlugin,
    whole_scores,
)

Mask = NDArray[np.bool_]


@attrs.frozen(eq=False)
class UserPlugins:
    """The plugins of a profile that are not built in, by extension point."""

    pre_filters: tuple[PreFilterPlugin, ...]
    filters: tuple[FilterPlugin, ...]
    pre_scores: tuple[PreScorePlugin, ...]
    scores: tuple[tuple[ScorePlugin, int], ...]
    table: PluginTable

    @classmethod
    def of(cls, table: PluginTable, is_users: Callable[[Plugin], bool]) -> "UserPlugins":
        """Select the users' plugins of a profile."""
        return cls(
            tuple(filter(is_users, table.pre_filter)),
            tuple(filter(is_users, table.filter)),
            tuple(filter(is_users, table.pre_score)),
            tuple(pair for pair in table.score if is_users(pair[0])),
            table,
        )

    def prepare(
        self, state: CycleState, pod: PodInfo, nodes: Sequence[NodeInfo]
    ) -> Sequence[FilterPlugin] | None:
        """Run PreFilter; return the filters that apply, or None if the plain form must decide."""
        skipped = []
        for plugin in self.pre_filters:
            answer = plugin.pre_filter(state, pod, nodes)
            if isinstance(answer, Status) and answer.code is Code.SKIP:
                skipped.append(plugin.name)
            elif answer is not None:
                return None
        return [plugin for plugin in self.filters if plugin.name not in skipped]

    def totals(
        self,
        state: CycleState,
        pod: PodInfo,
        nodes: Sequence[NodeInfo],
        columns: Columns,
        rows: Rows,
    ) -> Any:
        """Return the weighted sum of the scores of some rows, as `Framework.run_scores` does.

        Raises:
            CycleError: a plugin answered with an error, or with a score that is out of range.
        """
        chosen: list[NodeInfo] = []
        if self.pre_scores or not all(_needs_only_arrays(plugin) for plugin, _ in self.scores):
            chosen = [nodes[row] for row in rows.tolist()]
        skipped = []
        for preparing in self.pre_scores:
            status = preparing.pre_score(state, pod, chosen)
            if status is not None and status.code is not Code.SKIP:
                raise CycleError(f"PreScore {preparing.name} of {pod.key}: {status.message}")
            skipped += [preparing.name] if status is not None else []
        totals: Any = 0
        for plugin, weight in self.scores:
            if plugin.name in skipped:
                continue
            scores: Any
            if isinstance(plugin, VectorScorePlugin):
                scores = whole_scores(plugin, state, pod, NodeArrays(nodes, columns, rows))
                scores = scores if _needs_only_arrays(plugin) else scores.tolist()
            else:
                score = plugin.score
                scores = [score(state, pod, node) for node in chosen]
            scores = np.asarray(plugin.normalize_scores(state, pod, chosen, scores))
            valid = (scores >= 0) & (scores <= MAX_NODE_SCORE)
            if not valid.all():
                index = int(valid.argmin())
                raise CycleError(
                    f"Score {plugin.name} of {pod.key}: {scores[index]} for node "
                    f"{nodes[int(rows[index])].name}, allowed are 0 to {MAX_NODE_SCORE}"
                )
            self.table.record_scores(plugin, scores)
            totals = totals + weight * scores
        return totals


def _needs_only_arrays(plugin: ScorePlugin) -> bool:
    return (
        isinstance(plugin, VectorScorePlugin)
        and type(plugin).normalize_scores is ScorePlugin.normalize_scores
    )


def passing_rows(
    filters: Sequence[FilterPlugin],
    state: CycleState,
    pod: PodInfo,
    nodes: Sequence[NodeInfo],
    columns: Columns,
    *,
    rows: Rows,
    wanted: int,
) -> Mask | None:
    """Return a mask of the first ``wanted`` of some rows that pass all filters.

    Returns None if a filter answers with an error: the plain form knows whether it would have been
    asked about that node.
    """
    plain = []
    for plugin in filters:
        if isinstance(plugin, VectorFilterPlugin):
            passed = plugin.filter_nodes(state, pod, NodeArrays(nodes, columns, rows))
            rows = rows[np.broadcast_to(passed, len(rows)).astype(bool)]
        else:
            plain.append(plugin.filter)
    good: list[int] = []
    for row in rows.tolist() if plain else ():
        node = nodes[row]
        for check in plain:
            status = check(state, pod, node)
            if status is not None:
                if not status.rejected:
                    return None
                break
        else:
            good.append(row)
            if len(good) == wanted:
                break
    mask = np.zeros(len(nodes), bool)
    mask[good if plain else rows] = True
    return mask
