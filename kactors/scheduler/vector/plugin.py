"""Base classes for users' plugins that evaluate many nodes at once, with numpy.

Such a plugin implements one method on arrays. Its plain form, for single nodes, follows from that.
"""

import abc
from collections.abc import Sequence
from typing import Any, ClassVar

import numpy as np
from numpy.typing import NDArray

from kactors.scheduler.errors import CycleError
from kactors.scheduler.framework.cycle_state import CycleState
from kactors.scheduler.framework.plugin import Code, FilterPlugin, ScorePlugin, Status
from kactors.scheduler.node_info import NodeInfo
from kactors.scheduler.pod_info import PodInfo
from kactors.scheduler.vector.columns import Columns, Floats, Rows


class NodeArrays:
    """Some nodes as arrays, with one element for each. The arrays are copies.

    Amounts are in millicores for ``cpu``, in bytes for ``memory`` and ``ephemeral-storage``, and in
    pieces for ``pods`` and extended resources.
    """

    def __init__(self, nodes: Sequence[NodeInfo], columns: Columns, rows: Rows) -> None:
        columns.refresh()
        self._nodes = nodes
        self._columns = columns
        self._rows = rows

    @classmethod
    def of(cls, nodes: Sequence[NodeInfo]) -> "NodeArrays":
        """Return new arrays for these nodes."""
        return cls(nodes, Columns(nodes), np.arange(len(nodes)))

    @property
    def rows(self) -> Rows:
        """The places of these nodes in the list from which they were taken."""
        return self._rows

    def __len__(self) -> int:
        return len(self._rows)

    def __getitem__(self, selection: Any) -> "NodeArrays":
        """Return some of the nodes, selected as the elements of an array are."""
        return NodeArrays(self._nodes, self._columns, self._rows[selection])

    def names(self) -> NDArray[np.str_]:
        """Return the name of each node."""
        nodes = self._nodes
        return np.array([nodes[row].name for row in self._rows.tolist()], str)

    def allocatable(self, resource: str) -> Floats:
        """Return how much of a resource each node has for pods."""
        return self._amounts(resource)[0][self._rows]

    def requested(self, resource: str) -> Floats:
        """Return the sum of the requests of the pods on each node."""
        return self._amounts(resource)[1][self._rows]

    def free(self, resource: str) -> Floats:
        """Return how much of a resource is not requested on each node."""
        return self.allocatable(resource) - self.requested(resource)

    def label(self, key: str) -> NDArray[np.str_]:
        """Return the value of a label on each node; empty where it is missing."""
        nodes = self._nodes
        return np.array([nodes[row].known.labels.get(key, "") for row in self._rows.tolist()], str)

    def _amounts(self, resource: str) -> tuple[Floats, Floats]:
        columns = self._columns
        match resource:
            case "cpu":
                return columns.cpu, columns.used_cpu
            case "memory":
                return columns.memory, columns.used_memory
            case "ephemeral-storage":
                return columns.ephemeral, columns.used_ephemeral
            case "pods":
                return columns.pods, columns.used_pods
            case _ if "/" in resource or resource.startswith(("hugepages-", "attachable-volumes-")):
                return columns.scalar(resource)
            case _:
                raise CycleError(
                    f"a plugin asks for {resource!r}, which is not a resource: use its name in "
                    "Kubernetes, such as cpu, memory or nvidia.com/gpu"
                )


class VectorScorePlugin(ScorePlugin):
    """A plugin that scores many nodes at once."""

    @abc.abstractmethod
    def score_nodes(self, state: CycleState, pod: PodInfo, nodes: NodeArrays, /) -> NDArray[Any]:
        """Return the score of each node, as `score` does; fractions are cut off.

        A node's score must not depend on the other nodes; `normalize_scores` is for that.
        """

    def score(self, state: CycleState, pod: PodInfo, node: NodeInfo, /) -> int:
        """Return the score of one node."""
        return int(whole_scores(self, state, pod, NodeArrays.of([node]))[0])


def whole_scores(
    plugin: VectorScorePlugin, state: CycleState, pod: PodInfo, nodes: NodeArrays
) -> NDArray[np.int64]:
    """Return a plugin's scores without their fractions; raise `CycleError` if one is not finite."""
    scores = np.broadcast_to(plugin.score_nodes(state, pod, nodes), len(nodes))
    if scores.dtype.kind == "f" and not (finite := np.isfinite(scores)).all():
        index = finite.argmin()
        raise CycleError(
            f"Score {plugin.name} of {pod.key}: {scores[index]} for node {nodes.names()[index]}, "
            "which is not a finite number"
        )
    return scores.astype(np.int64)


class VectorFilterPlugin(FilterPlugin):
    """A plugin that filters many nodes at once."""

    #: Why a node is rejected, for the pod's status.
    reason: ClassVar[str] = "node(s) were rejected by a plugin"

    @abc.abstractmethod
    def filter_nodes(
        self, state: CycleState, pod: PodInfo, nodes: NodeArrays, /
    ) -> NDArray[np.bool_]:
        """Return for each node whether the pod may run there, whatever the other nodes are."""

    def filter(self, state: CycleState, pod: PodInfo, node: NodeInfo, /) -> Status | None:
        """Return why the pod cannot run on one node; None if it can."""
        passed = self.filter_nodes(state, pod, NodeArrays.of([node]))
        return None if np.all(passed) else self.rejection

    @property
    def rejection(self) -> Status:
        """The status of the nodes that do not pass."""
        return Status(Code.UNSCHEDULABLE, (self.reason,), self.name)
