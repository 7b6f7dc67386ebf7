"""NodeResourcesBalancedAllocation: prefers nodes whose resources the pod evens out.

Source: kubernetes pkg/scheduler/framework/plugins/noderesources/balanced_allocation.go.
"""

from collections.abc import Sequence

from kactors.api.features import MINOR, enabled
from kactors.api.objects import Object
from kactors.scheduler.framework.cycle_state import CycleState
from kactors.scheduler.framework.plugin import (
    Code,
    PreScorePlugin,
    ScorePlugin,
    Status,
)
from kactors.scheduler.node_info import NodeInfo
from kactors.scheduler.plugins.resource_scores import (
    NO_DEVICES,
    DeviceCounter,
    DeviceCounts,
    balance,
    scored_resources,
)
from kactors.scheduler.pod_info import PodInfo

_SKIP = Status(Code.SKIP)


class NodeResourcesBalancedAllocation(PreScorePlugin, ScorePlugin):
    """Prefers nodes whose resources are used in equal proportions.

    Attributes:
        resources: the resources that determine the score.
        counter: counts the devices of extended resources.
        scores_change: whether the score is the change of a node's balance. Before Kubernetes 1.36
            it was the balance with the pod.
    """

    name = "NodeResourcesBalancedAllocation"

    def __init__(
        self, args: Object | None = None, minor: int = MINOR, counter: DeviceCounter = NO_DEVICES
    ) -> None:
        self.counter = counter
        self.scores_change = enabled("BalanceChangeScoring", minor)
        self.resources = scored_resources((args or {}).get("resources"))

    def pre_score(
        self, _state: CycleState, pod: PodInfo, _nodes: Sequence[NodeInfo], /
    ) -> Status | None:
        """Return Skip for pods that request none of the scored resources."""
        return None if self.applies_to(pod) else _SKIP

    def applies_to(self, pod: PodInfo) -> bool:
        """Return whether the pod requests any of the resources."""
        requests = pod.needs.requests
        return any(requests.get(resource.name) for resource in self.resources)

    def score(self, _state: CycleState, pod: PodInfo, node: NodeInfo, /) -> int:
        """Return about 75 if the pod leaves the balance unchanged, up to 100 if it improves it."""
        return self.score_with(pod, node, self.counter.on_node(pod, node, self.resources))

    def score_with(self, pod: PodInfo, node: NodeInfo, devices: DeviceCounts | None = None) -> int:
        """Return the score of a node, given the counts of its devices."""
        allocatable, requests = node.known.allocatable, pod.needs.requests
        without: list[float] = []
        with_pod: list[float] = []
        for resource in self.resources:
            name = resource.name
            if name == "cpu":
                there, used, wanted = allocatable.cpu_milli, node.cpu_milli, requests.cpu_milli
            elif name == "memory":
                there, used = allocatable.memory_bytes, node.memory_bytes
                wanted = requests.memory_bytes
            elif name == "ephemeral-storage":
                there, used = allocatable.ephemeral_bytes, node.ephemeral_bytes
                wanted = requests.ephemeral_bytes
            elif devices and name in devices:
                (there, used), wanted = devices[name], requests.scalars[name]
            else:
                wanted = requests.scalars.get(name, 0)
                there = allocatable.scalars.get(name, 0) if wanted else 0
                used = node.scalars.get(name, 0)
            if there:
                without.append(min(used / there, 1.0))
                with_pod.append(min((used + wanted) / there, 1.0))
        if not self.scores_change:
            return balance(with_pod)
        return 50 + (50 + balance(with_pod) - balance(without)) // 2
