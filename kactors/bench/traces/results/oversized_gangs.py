"""Finds the gangs that would not fit even if all nodes existed at once and were empty."""

from collections import Counter
from collections.abc import Sequence

from kactors.bench.traces.events import PodArrival, gang_of
from kactors.scheduler.resources import Resources

#: A number of pods, followed by the amounts of the trace's resources.
_Size = tuple[int, ...]
#: The size of a pod, and whether it needs a node of its own.
_Member = tuple[_Size, bool]
_Members = tuple[tuple[_Member, int], ...]


class OversizedGangs:
    """Counts such gangs. It may miss one of unequal pods, but never counts one that fits."""

    def __init__(self, resources: Sequence[str]) -> None:
        self._resources = resources
        self._nodes: dict[str, _Size] = {}
        # The gangs of the jobs that still have pods to come, each with its minimum.
        self._open: dict[str, dict[tuple[str, str], tuple[int, Counter[_Member]]]] = {}
        self._shapes: Counter[tuple[int, _Members]] = Counter()

    def add_node(self, name: str, capacity: Resources) -> None:
        """Record a new or resized node."""
        size = (capacity.pods, *map(capacity.get, self._resources))
        self._nodes[name] = tuple(map(max, size, self._nodes.get(name, size), strict=True))

    def add_pod(self, arrival: PodArrival, requests: Resources, *, ends_job: bool) -> None:
        """Record a pod; ``ends_job`` says whether it is the last one of its job."""
        if arrival.gang_size > 1:
            gangs = self._open.setdefault(arrival.job, {})
            _, members = gangs.setdefault(gang_of(arrival.pod), (arrival.gang_size, Counter()))
            members[(1, *map(requests.get, self._resources)), arrival.own_node] += 1
        for minimum, members in self._open.pop(arrival.job, {}).values() if ends_job else ():
            if members.total() >= minimum:
                self._shapes[minimum, tuple(members.items())] += 1

    def count(self) -> int:
        """Return the number of gangs that can never start."""
        nodes = Counter(self._nodes.values())
        return sum(gangs for shape, gangs in self._shapes.items() if not _may_fit(*shape, nodes))


def _may_fit(minimum: int, members: _Members, nodes: Counter[_Size]) -> bool:
    sizes = [size for (size, _), _ in members]
    least = tuple(map(min, zip(*sizes, strict=True))), all(apart for (_, apart), _ in members)
    placeable = sum(min(pods, _slots(member, nodes)) for member, pods in members)
    if min(placeable, _slots(least, nodes)) < minimum:
        return False
    return sum(pods for _, pods in members) > minimum or all(
        sum(size[column] * pods for (size, _), pods in members)
        <= sum(capacity[column] * alike for capacity, alike in nodes.items())
        for column in range(len(sizes[0]))
    )


def _slots(member: _Member, nodes: Counter[_Size]) -> int:
    """Return for how many such pods the nodes have room."""
    (size, own_node), total = member, 0
    for capacity, alike in nodes.items():
        slots = min(has // wanted for has, wanted in zip(capacity, size, strict=True) if wanted)
        total += alike * (min(slots, 1) if own_node else slots)
    return total
