"""Scores from requested and allocatable amounts.

Sources: kubernetes pkg/scheduler/framework/plugins/noderesources (``least_allocated.go``,
``most_allocated.go``, ``requested_to_capacity_ratio.go``, ``balanced_allocation.go``,
``resource_allocation.go``).
"""

import math
from collections.abc import Callable, Mapping, Sequence
from typing import Final

from kactors.api.objects import Object
from kactors.interpreter import classes
from kactors.scheduler.errors import ConfigurationError
from kactors.scheduler.framework.plugin import (
    MAX_NODE_SCORE,
)
from kactors.scheduler.node_info import NodeInfo
from kactors.scheduler.pod_info import PodInfo

DeviceCounts = Mapping[str, tuple[int, int]]
"""For extended resources that are devices on a node, how many it has and how many are in use."""

Strategy = Callable[[int, int], int]
"""Maps the requested and the allocatable amount of a resource to a score in 0..100."""


class RequestedToCapacityRatio:
    """A scoring strategy: a piecewise linear function of the utilization in percent.

    The result is the rounded mean over the resources, without those that score 0.

    Args:
        shape: the points of the function, with ``utilization`` and ``score`` (0 to 10); at least
            one.

    Attributes:
        line: the scores of 0 to 100 percent.

    Raises:
        ConfigurationError: ``shape`` is empty.
    """

    def __init__(self, shape: Sequence[Object]) -> None:
        points = [
            (point.get("utilization") or 0, (point.get("score") or 0) * 10) for point in shape
        ]
        if not points:
            raise ConfigurationError("requestedToCapacityRatio has no shape: give it points")
        self.line = tuple(_interpolate(points, at) for at in range(101))

    def __call__(self, requested: int, capacity: int) -> int:
        """Return the score of one resource."""
        full = capacity == 0 or requested > capacity
        return self.line[100 if full else requested * 100 // capacity]


@classes.frozen
class ScoredResource:
    """A resource that is scored, with its weight."""

    name: str
    weight: int


def scored_resources(resources: Sequence[Object] | None) -> tuple[ScoredResource, ...]:
    """Parse ``resources`` in a plugin's arguments; by default cpu and memory, equally weighted."""
    if not resources:
        return (ScoredResource("cpu", 1), ScoredResource("memory", 1))
    return tuple(
        ScoredResource(resource["name"], resource.get("weight") or 1) for resource in resources
    )


@classes.frozen
class DeviceCounter:
    """Counts the devices that stand for extended resources, for the plugins that score resources.

    Attributes:
        class_of: returns the device class that provides a resource; empty if there is none.
        count: returns how many such devices a node has, and how many of them are in use.
    """

    class_of: Callable[[str], str]
    count: Callable[[str, NodeInfo], tuple[int, int]]

    def scored(self, pod: PodInfo, resources: Sequence[ScoredResource]) -> list[str]:
        """Return those of some resources that a pod requests, and that device classes provide."""
        wanted = pod.needs.requests.scalars
        names = (resource.name for resource in resources) if wanted else ()
        return [name for name in names if wanted.get(name) and self.class_of(name)]

    def on_node(
        self, pod: PodInfo, node: NodeInfo, resources: Sequence[ScoredResource]
    ) -> DeviceCounts:
        """Return the counts of the scored resources that a node does not offer itself."""
        offered = node.known.allocatable.scalars
        names = self.scored(pod, resources)
        return {name: self.count(name, node) for name in names if not offered.get(name)}


NO_DEVICES: Final = DeviceCounter(lambda _resource: "", lambda _resource, _node: (0, 0))


def least_allocated(requested: int, capacity: int) -> int:
    """Return a higher score the more of a resource is free."""
    if capacity == 0 or requested > capacity:
        return 0
    return (capacity - requested) * MAX_NODE_SCORE // capacity


def most_allocated(requested: int, capacity: int) -> int:
    """Return a higher score the less of a resource is free; the highest above the capacity."""
    if capacity == 0:
        return 0
    return min(requested, capacity) * MAX_NODE_SCORE // capacity


def strategy_of(scoring: Object) -> Strategy:
    """Return the scoring strategy that ``scoringStrategy`` selects.

    Raises:
        ConfigurationError: the type is unknown, or its shape is missing.
    """
    match scoring.get("type") or "LeastAllocated":
        case "LeastAllocated":
            return least_allocated
        case "MostAllocated":
            return most_allocated
        case "RequestedToCapacityRatio":
            shape = (scoring.get("requestedToCapacityRatio") or {}).get("shape") or ()
            return RequestedToCapacityRatio(shape)
        case other:
            raise ConfigurationError(
                f"scoringStrategy.type was {other!r}: use LeastAllocated, MostAllocated or "
                f"RequestedToCapacityRatio"
            )


def _interpolate(points: Sequence[tuple[int, int]], at: int) -> int:
    before, score_before = points[0]
    if at <= before:
        return score_before
    for utilisation, score in points[1:]:
        if at <= utilisation:
            rise = (score - score_before) * (at - before)
            # Towards zero, as in the language of the original.
            return score_before + math.trunc(rise / (utilisation - before))
        before, score_before = utilisation, score
    return score_before


def weighted(
    pod: PodInfo,
    node: NodeInfo,
    resources: Sequence[ScoredResource],
    strategy: Strategy,
    devices: DeviceCounts | None = None,
) -> int:
    """Return the weighted mean of the resources' scores.

    Containers without requests for CPU and memory count with defaults. Resources that the node does
    not have are ignored, and so are scalar resources that the pod does not request.
    """
    total = weights = 0
    rounds = isinstance(strategy, RequestedToCapacityRatio)
    needs, allocatable = pod.needs, node.known.allocatable
    for resource in resources:
        name = resource.name
        if name == "cpu":
            capacity = allocatable.cpu_milli
            requested = node.scored_cpu_milli + needs.alone.cpu_milli
        elif name == "memory":
            capacity = allocatable.memory_bytes
            requested = node.scored_memory_bytes + needs.alone.memory_bytes
        elif devices and name in devices:
            capacity, in_use = devices[name]
            requested = in_use + needs.requests.scalars[name]
        else:
            capacity, requested = _allocatable_and_requested(pod, node, name)
        if capacity:
            score = strategy(requested, capacity)
            total += score * resource.weight
            if score or not rounds:
                weights += resource.weight
    if not weights:
        return 0
    return (2 * total + weights) // (2 * weights) if rounds else total // weights


def _allocatable_and_requested(pod: PodInfo, node: NodeInfo, name: str) -> tuple[int, int]:
    needs, allocatable = pod.needs.requests, node.known.allocatable
    if name == "ephemeral-storage":
        return allocatable.ephemeral_bytes, node.ephemeral_bytes + needs.ephemeral_bytes
    wanted = needs.scalars.get(name, 0)
    if not wanted:
        return 0, 0
    return allocatable.scalars.get(name, 0), node.scalars.get(name, 0) + wanted


def balance(fractions: Sequence[float]) -> int:
    """Return 100 for equal fractions, and less the more they differ."""
    count = len(fractions)
    if count == 2:
        deviation = abs((fractions[0] - fractions[1]) / 2)
    elif count > 2:
        total = 0.0
        for fraction in fractions:
            total += fraction
        mean = total / count
        squares = 0.0
        for fraction in fractions:
            squares += (fraction - mean) * (fraction - mean)
        deviation = math.sqrt(squares / count)
    else:
        deviation = 0.0
    return int((1 - deviation) * MAX_NODE_SCORE)
