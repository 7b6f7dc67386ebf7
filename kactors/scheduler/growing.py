"""The plain algorithm for small clusters, which changes to the vector algorithm when that pays."""

from typing import Final

from kactors.runtime.random import Random
from kactors.scheduler.algorithm import Algorithm, ScalarAlgorithm, Suggestion
from kactors.scheduler.cache import Cache
from kactors.scheduler.framework.cycle_state import CycleState
from kactors.scheduler.framework.framework import Framework
from kactors.scheduler.node_info import ClusterSnapshot
from kactors.scheduler.pod_info import PodInfo
lazy from kactors.scheduler.vector.algorithm import VectorAlgorithm

#: The plain algorithm tests so many nodes, in all attempts together, faster than numpy is loaded.
PLAIN_NODES_MAX: Final = 300


class GrowingAlgorithm:
    """Uses first the one algorithm and then the other; both choose the same nodes."""

    def __init__(self, cache: Cache, percentage: int, chance: Random | None) -> None:
        self._cache = cache
        self._chance = chance
        self._plain = ScalarAlgorithm(percentage, chance)
        self._present: Algorithm = self._plain
        self._tested = 0

    def schedule(
        self, framework: Framework, state: CycleState, pod: PodInfo, snapshot: ClusterSnapshot
    ) -> Suggestion:
        """Return a node for the pod; see `Algorithm`."""
        if self._present is self._plain:
            self._tested += len(snapshot)
            if self._tested > PLAIN_NODES_MAX:
                vector = VectorAlgorithm(self._cache, self._plain.percentage, self._chance)
                vector.scalar.next_start = self._plain.next_start
                self._present = vector
        return self._present.schedule(framework, state, pod, snapshot)
