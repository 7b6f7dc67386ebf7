"""Compares how schedulers of different configurations would place all pods of a cluster."""

from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from statistics import median, pstdev
from typing import Any, Final

import attrs

from kactors.api.dumps.dump import Dump
from kactors.api.meta import is_being_deleted, key_of, labels_of, name_of, uid_of
from kactors.api.objects import Object
from kactors.api.pods import is_terminal
from kactors.bench.traces.results.fragmentation import fragmentation
from kactors.console.plain_text import listed
from kactors.scheduler.config import SchedulerConfig
from kactors.scheduler.framework.framework import Registry
from kactors.scheduler.node_info import NodeInfo
from kactors.scheduler.pod_info import PodInfo
from kactors.scheduler.requirements import ZONE
from kactors.whatif.assumptions import Assumptions
from kactors.whatif.scheduling import place, released, scheduler_of, unattempted
from kactors.whatif.selection import workload_of
from kactors.whatif.storage import free_devices
from kactors.whatif.table import Table
lazy from kactors.whatif.budgets import belongs_to_node, is_over, owner_kind


@attrs.frozen
class Arrangement:
    """The placement of all pods, with statistics; shares are between 0 and 1.

    Attributes:
        nodes: the node of each pod, by ``namespace/name``.
        pending: the reason of each pod without a node.
        nodes_used: the number of nodes with pods other than those of DaemonSets.
        cpu, memory: the requested share of what nodes have, over all of them.
        cpu_deviation, memory_deviation: of the nodes' own shares.
        fragmentation: the share of the free room that is of no use to a pod of median size, since
            it is spread over nodes that have too little of it each.
        zone_skew: the difference in pods between the fullest and the emptiest zone of a workload;
            the mean of all workloads.
        requested: the requested share of each resource besides CPU and memory, such as GPUs.
        fragmented: for each resource, the share of its free amount that is on nodes where a pod
            does not fit.
        notes: the assumptions.
    """

    nodes: Mapping[str, str]
    pending: Mapping[str, str]
    nodes_used: int
    cpu: float
    memory: float
    cpu_deviation: float
    memory_deviation: float
    fragmentation: float
    zone_skew: float
    requested: Mapping[str, float] = attrs.field(factory=dict)
    fragmented: Mapping[str, float] = attrs.field(factory=dict)
    notes: tuple[str, ...] = ()

    def figures(self) -> dict[str, float]:
        """Return all statistics by their names; `label_of` describes these."""
        return {
            **{name: getattr(self, name) for name in FIGURES},
            **{f"requested:{name}": share for name, share in self.requested.items()},
            **{f"fragmented:{name}": share for name, share in self.fragmented.items()},
        }

    def moved(self, other: "Arrangement") -> dict[str, tuple[str, str]]:
        """Return the pods whose node differs, with both nodes; empty for pending ones."""
        return {
            pod: (self.nodes.get(pod, ""), other.nodes.get(pod, ""))
            for pod in sorted(self.nodes.keys() | other.nodes.keys())
            if self.nodes.get(pod) != other.nodes.get(pod)
        }


def arrangement_of(dump: Dump) -> Arrangement:
    """Return the present arrangement."""
    pods = unfinished_pods(dump)
    nodes = {key_of(pod): pod["spec"]["nodeName"] for pod in pods if pod["spec"].get("nodeName")}
    pending = {key_of(pod): "it is pending" for pod in pods if not pod["spec"].get("nodeName")}
    return measured(dump, pods, nodes, pending, scheduler_of(dump).cache.snapshot().nodes)


def rearranged(
    dump: Dump, config: SchedulerConfig, *, registry: Registry | None = None, seed: int = 0
) -> Arrangement:
    """Return the placement of all pods by a scheduler with this configuration, oldest first.

    Pods of DaemonSets, and those that no scheduler has assigned, stay on their nodes.
    """
    pods = sorted(
        unfinished_pods(dump), key=lambda pod: pod["metadata"].get("creationTimestamp") or ""
    )
    names = {profile.scheduler_name for profile in config.profiles}
    assumptions = Assumptions(dump)
    freed = [
        released(assumptions.completed(pod))
        if _scheduler_name(pod) in names and not belongs_to_node(pod) and not is_being_deleted(pod)
        else pod
        for pod in pods
    ]
    core = scheduler_of(dump, config, registry=registry, seed=seed, pods=freed)
    nodes = {key_of(pod): pod["spec"]["nodeName"] for pod in freed if pod["spec"].get("nodeName")}
    queued = [pod for pod in freed if key_of(pod) not in nodes]
    pending = {key_of(pod): unattempted(core, pod) for pod in queued}
    for pod in queued:
        free_devices(core, pod)
    for placement in place(core, {uid_of(pod): pod for pod in freed}):
        if placement.node:
            nodes[placement.pod] = placement.node
            pending.pop(placement.pod, None)
        else:
            nodes.pop(placement.pod, None)
            pending[placement.pod] = placement.reason
    for pod in freed:
        if is_over(pod) and core.cache.pod(uid_of(pod)) is None:  # preempted, without a successor
            nodes.pop(key_of(pod), None)
    assumptions.schedules_groups = any(profile.gangs for profile in core.frameworks.values())
    arrangement = measured(dump, pods, nodes, pending, core.cache.snapshot().nodes)
    notes = list(assumptions.notes())
    if others := sorted(set(map(_scheduler_name, pods)) - names):
        notes.append(f"the configuration has no profile for {listed(others)}, whose pods stay")
    return attrs.evolve(arrangement, notes=tuple(notes))


def unfinished_pods(dump: Dump) -> list[Object]:
    """Return the pods that have not ended."""
    return [pod for pod in dump.of("Pod") if not is_terminal(pod)]


def _scheduler_name(pod: Object) -> str:
    return str(pod["spec"].get("schedulerName") or "default-scheduler")


def measured(
    dump: Dump,
    pods: Sequence[Object],
    nodes: Mapping[str, str],
    pending: Mapping[str, str],
    infos: Sequence[NodeInfo],
) -> Arrangement:
    """Return a placement with its statistics.

    Args:
        nodes: the nodes of scheduled pods.
        pending: the reasons for which other pods are pending.
    """
    daemons = {key_of(pod) for pod in pods if belongs_to_node(pod)}
    others = _other_resources(infos)
    amounts = {
        name: [(requested_on(info, name), info.known.allocatable.get(name)) for info in infos]
        for name in ("cpu", "memory", *others)
    }
    cpu, memory = amounts["cpu"], amounts["memory"]
    return Arrangement(
        nodes=nodes,
        pending=pending,
        nodes_used=len({node for pod, node in nodes.items() if pod not in daemons}),
        cpu=_used_fraction(cpu),
        memory=_used_fraction(memory),
        cpu_deviation=pstdev([_used_fraction([pair]) for pair in cpu] or [0.0]),
        memory_deviation=pstdev([_used_fraction([pair]) for pair in memory] or [0.0]),
        fragmentation=_fragmentation(infos),
        zone_skew=_zone_skew(dump, nodes, pods),
        requested={name: _used_fraction(amounts[name]) for name in others},
        fragmented=_fragmented(amounts, pods),
    )


def _other_resources(infos: Sequence[NodeInfo]) -> list[str]:
    """Return the resources besides CPU and memory: all that nodes offer, and requested storage."""
    names = {name for info in infos for name in info.known.allocatable.scalars}
    if any(info.ephemeral_bytes for info in infos):
        names.add("ephemeral-storage")
    return sorted(names)


def requested_on(info: NodeInfo, name: str) -> int:
    """Return the amount of a resource that the pods of a node request."""
    native = {
        "cpu": info.cpu_milli,
        "memory": info.memory_bytes,
        "ephemeral-storage": info.ephemeral_bytes,
    }
    return native.get(name, info.scalars.get(name, 0))


def _fragmented(
    amounts: Mapping[str, Sequence[tuple[int, int]]], pods: Sequence[Object]
) -> dict[str, float]:
    """Return the fragmentation of each resource, for all pods including the pending ones."""
    free = [[there - used for used, there in node] for node in zip(*amounts.values(), strict=True)]
    requests = (PodInfo.of(pod).needs.requests for pod in pods)
    sizes = Counter(tuple(map(size.get, amounts)) for size in requests)
    return dict(zip(amounts, fragmentation(free, sizes, len(amounts)), strict=True))


def _used_fraction(amounts: Sequence[tuple[int, int]]) -> float:
    room = sum(available for _, available in amounts)
    return sum(used for used, _ in amounts) / room if room else 0.0


def _fragmentation(infos: Sequence[NodeInfo]) -> float:
    """Return the share of free resources that pods of median size cannot use."""
    sizes = [pod.needs.requests for node in infos for pod in node.pods.values()]
    cpu = max(1, int(median([size.cpu_milli for size in sizes] or [1])))
    memory = max(1, int(median([size.memory_bytes for size in sizes] or [1])))
    free = [
        (
            max(0, node.known.allocatable.cpu_milli - node.cpu_milli),
            max(0, node.known.allocatable.memory_bytes - node.memory_bytes),
        )
        for node in infos
    ]
    at_best = min(sum(room[0] for room in free) // cpu, sum(room[1] for room in free) // memory)
    fit = sum(min(room[0] // cpu, room[1] // memory) for room in free)
    return 1 - fit / at_best if at_best else 0.0


def _zone_skew(dump: Dump, nodes: Mapping[str, str], pods: Sequence[Object]) -> float:
    zones = {name_of(node): labels_of(node).get(ZONE, "") for node in dump.nodes}
    names = {zone for zone in zones.values() if zone}
    counts: defaultdict[tuple[str, str], Counter[str]] = defaultdict(Counter)
    for pod in pods:
        if node := nodes.get(key_of(pod)):
            counts[owner_kind(pod), workload_of(pod)][zones.get(node, "")] += 1
    skews = [
        max(count[zone] for zone in names) - min(count[zone] for zone in names)
        for count in counts.values()
        if names and count.total() > 1
    ]
    return sum(skews) / len(skews) if skews else 0.0


#: The label and the unit of each figure: nodes, pods, or a percentage.
FIGURES: Final[Mapping[str, tuple[str, str]]] = {
    "nodes_used": ("nodes with pods", "nodes"),
    "cpu": ("CPU requested", "%"),
    "memory": ("memory requested", "%"),
    "cpu_deviation": ("deviation of nodes' CPU", "%"),
    "memory_deviation": ("deviation of nodes' memory", "%"),
    "fragmentation": ("fragmented free capacity", "%"),
    "zone_skew": ("skew of zones in pods", "pods"),
}


def label_of(figure: str) -> tuple[str, str]:
    """Return the label and the unit of a figure.

    Example:
        >>> label_of("requested:nvidia.com/gpu")
        ('nvidia.com/gpu requested', '%')
    """
    measure, _, resource = figure.partition(":")
    return FIGURES.get(figure) or (f"{'CPU' if resource == 'cpu' else resource} {measure}", "%")


def figure_text(value: float, unit: str) -> str:
    """Return a figure with its unit.

    Example:
        >>> [figure_text(*pair) for pair in [(0.125, "%"), (3, "nodes"), (1.5, "pods")]]
        ['12.5 %', '3 nodes', '1.5 pods']
    """
    if unit == "%":
        return f"{100 * value:.3g} %"
    number = f"{value:,.0f}" if value >= 100 else f"{value:.3g}"
    return f"{number} {unit.removesuffix('s') if value == 1 else unit}"


class Comparison(Table):
    """The statistics of two placements, and the pods whose node differs."""

    def __str__(self) -> str:
        """Return the statistics and the moved pods as text."""
        moved = Table(self[-1]["moved"])
        return f"{self.statistics()}\n\n{moved}" if moved else str(self.statistics())

    def statistics(self) -> Table:
        """Return the statistics with their units."""
        return Table(
            {"figure": row["figure"]}
            | {side: figure_text(row[side], row["unit"]) for side in ("against", "config")}
            for row in self
        )


def compared(first: Arrangement, other: Arrangement) -> Comparison:
    """Return the comparison of two placements."""
    against, config = other.figures(), first.figures()
    rows: list[dict[str, Any]] = [
        {
            "figure": label_of(name)[0],
            "against": against.get(name, 0.0),
            "config": config.get(name, 0.0),
            "unit": label_of(name)[1],
        }
        for name in against | config
    ]
    pending = {"against": len(other.pending), "config": len(first.pending)}
    # The rows of resources come after this one, whose place programs may rely on.
    rows.insert(len(FIGURES), {"figure": "pending pods", **pending, "unit": "pods"})
    moved = [
        {"pod": pod, "from": there or "(pending)", "to": here or "(pending)"}
        for pod, (here, there) in first.moved(other).items()
    ]
    rows.append(
        {
            "figure": "pods on another node",
            "against": 0,
            "config": len(moved),
            "unit": "pods",
            "moved": moved,
        }
    )
    return Comparison(rows, notes=first.notes)
