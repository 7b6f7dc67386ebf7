"""Explains the scheduler's decision for one pod: the rejection or the scores of every node."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from math import ceil, floor
from typing import Any, Final

import attrs

from kactors.api.meta import key_of, uid_of
from kactors.api.objects import Object, field, replaced
from kactors.api.placement import find_untolerated
from kactors.api.pods import is_terminal
from kactors.console.plain_text import listed
from kactors.controllers.node_lifecycle.decisions import UNSCHEDULABLE
from kactors.scheduler.core import SchedulerCore
from kactors.scheduler.framework.cycle_state import CycleState
from kactors.scheduler.framework.plugin import Status
from kactors.scheduler.node_info import NodeInfo
from kactors.scheduler.pod_info import PodInfo
from kactors.scheduler.resources import Resources
from kactors.whatif.assumptions import Assumptions
from kactors.whatif.comparison import requested_on
from kactors.whatif.scheduling import Placement, place, released, scheduler_factory, unattempted
from kactors.whatif.storage import free_devices
from kactors.whatif.table import Table
lazy from kactors.whatif.cluster import DumpedCluster

#: The highest priority that users' classes may have.
_HIGHEST: Final = 1_000_000_000
_SHOWN_MAX: Final = 5
_UNITS = ("Ki", "Mi", "Gi", "Ti", "Pi")


@attrs.frozen
class NodeVerdict:
    """The result of one node for a pod.

    Attributes:
        total: the sum of its weighted scores; None if it is refused.
        scores: the weighted scores by plugin.
        refused_by: the first filter that refuses the node.
        reason: the reason that this filter gives.
        objections: every filter that refuses the node, with its reason.
    """

    node: str
    total: int | None = None
    scores: Mapping[str, int] = attrs.field(factory=dict)
    refused_by: str = ""
    reason: str = ""
    objections: tuple[tuple[str, str], ...] = ()


def explain(core: SchedulerCore, pod: Object) -> list[NodeVerdict]:
    """Return the results of all nodes: feasible ones by score, then the others.

    Args:
        core: a scheduler that knows the cluster without the pod.
        pod: the pod to schedule.
    """
    info = PodInfo.of(replaced(pod, {**pod["spec"], "nodeName": ""}, "spec"))
    framework = core.frameworks[info.needs.scheduler_name]
    nodes, state = core.cache.snapshot().nodes, CycleState()
    allowed = framework.run_pre_filter(state, info, nodes)
    if isinstance(allowed, Status):
        objection = allowed.plugin, allowed.message
        return [NodeVerdict(node.name, None, {}, *objection, (objection,)) for node in nodes]
    feasible, refused = [], []
    for node in nodes:
        if allowed is not None and node.name not in allowed.names:
            reason = f"node(s) didn't satisfy plugin(s) [{' '.join(allowed.plugins)}]"
            refused.append(NodeVerdict(node.name, refused_by=allowed.plugins[0], reason=reason))
            continue
        status = framework.run_filters_with_nominated_pods(state, info, node)
        if status is None:
            feasible.append(node)
        else:
            first = status.plugin, status.message
            rejections = framework.rejections(state, info, node)
            objections = tuple((one.plugin, one.message) for one in rejections) or (first,)
            refused.append(NodeVerdict(node.name, None, {}, *first, objections))
    scores = framework.scores_by_plugin(state, info, feasible) if feasible else {}
    verdicts = []
    for index, node in enumerate(feasible):
        own = {name: values[index] for name, values in scores.items()}
        verdicts.append(NodeVerdict(node.name, sum(own.values()), own))
    return [*sorted(verdicts, key=lambda verdict: -(verdict.total or 0)), *refused]


def explained(cluster: DumpedCluster, chosen: Object) -> Table:
    """Return the explanation; see `DumpedCluster.explain`."""
    here = chosen["spec"].get("nodeName") or ""
    others = [
        other
        for other in cluster.dump.of("Pod")
        if other is not chosen and other["spec"].get("nodeName")
    ]
    assumptions = Assumptions(cluster.dump)
    core = scheduler_factory(cluster)(cluster.dump, pods=others, assumptions=assumptions)
    free_devices(core, chosen)
    pod = released(assumptions.completed(chosen))
    name = pod["spec"].get("schedulerName") or "default-scheduler"
    notes = list(assumptions.notes())
    if is_terminal(chosen):
        notes.append(f"{key_of(chosen)} has ended: the answer is for another pod like it")
    if name not in core.frameworks:
        conclusion = f"{key_of(pod)} is not placed here: {unattempted(core, pod)}"
        return Table(notes=notes, conclusion=conclusion)
    verdicts = explain(core, pod)
    rows = []
    for verdict in verdicts:
        row: dict[str, Any] = {"node": verdict.node, "here": "*" if verdict.node == here else ""}
        row |= {"total": verdict.total, **verdict.scores}
        rows.append(row | {"refused_by": verdict.refused_by, "reason": verdict.reason})
    return Table(rows, notes=notes, conclusion=_conclusion(core, pod, verdicts, here, others))


def _conclusion(
    core: SchedulerCore, pod: Object, verdicts: list[NodeVerdict], here: str, others: list[Object]
) -> str:
    """Return where the pod would be scheduled, or the necessary changes."""
    key = key_of(pod)
    if pod["spec"].get("schedulingGates"):
        return f"{key} stays pending: {unattempted(core, pod)}"
    highest = verdicts[0].total if verdicts else None
    best = [
        verdict.node for verdict in verdicts if highest is not None and verdict.total == highest
    ]
    if here and here in best:
        best.remove(here)
        same = f"; {listed(best)} would be equally good" if best else ""
        return f"{key} would stay on {here}{same}"
    if len(best) > 1:
        return f"{key} would go to one of {listed(best)}, which are equally good"
    if best:
        return f"{key} would go to {best[0]}" + (
            f", and not to {here}, where it is" if here else ""
        )
    nodes = {node.name: node for node in core.cache.snapshot().nodes}
    changes = remedies(PodInfo.of(pod), verdicts, nodes)
    placement = _placement(core, pod, others)
    if placement.node:
        evicted = listed(placement.evicts)
        return f"{key} would go to {placement.node}, for which {evicted} would be evicted"
    core.pod_changed(pod, None, 0)
    spec = {**pod["spec"], "priority": _HIGHEST, "preemptionPolicy": "PreemptLowerPriority"}
    urgent = _placement(core, replaced(pod, spec, "spec"), others)
    if urgent.node and urgent.evicts:
        changes.append(f"give it a higher priority: then {listed(urgent.evicts)} would be evicted")
    if not changes:
        return f"{key} stays pending: {placement.reason}"
    lines = "".join(f"\n  - {change}" for change in changes)
    return f"{key} would stay pending. One of these changes would help:{lines}"


def _placement(core: SchedulerCore, pod: Object, others: list[Object]) -> Placement:
    """Schedule a pod, which may preempt the others."""
    core.pod_changed(None, pod, 0)
    for placement in place(core, {uid_of(other): other for other in others}):
        if placement.pod == key_of(pod):
            return placement
    return Placement(key_of(pod), reason=unattempted(core, pod))


def remedies(
    pod: PodInfo, verdicts: Sequence[NodeVerdict], nodes: Mapping[str, NodeInfo]
) -> list[str]:
    """Return alternative changes that would make the pod schedulable, easiest first.

    Args:
        pod: the unschedulable pod.
        verdicts: the results of all nodes.
    """
    groups: defaultdict[tuple[tuple[str, str], ...], list[NodeInfo]] = defaultdict(list)
    for verdict in verdicts:
        # Nodes without any were ruled out beforehand, such as all but one for a daemon pod.
        if obstacles := tuple(_obstacles(verdict, pod, nodes[verdict.node])):
            groups[obstacles].append(nodes[verdict.node])
    fewest = min(map(len, groups), default=0)
    remedies = []
    for obstacles, there in groups.items():
        if len(obstacles) == fewest:
            steps = [_remedies_for(plugin, reason, pod, there) for plugin, reason in obstacles]
            remedies += steps[0] if fewest == 1 else [", and ".join(step[0] for step in steps)]
    if len(remedies) > _SHOWN_MAX:
        remedies[_SHOWN_MAX:] = [f"({len(remedies) - _SHOWN_MAX} further ways)"]
    return remedies


def _obstacles(verdict: NodeVerdict, pod: PodInfo, node: NodeInfo) -> Iterator[tuple[str, str]]:
    """Yield the filters that refuse a node, with reasons that are equal if the remedies are."""
    for plugin, reason in verdict.objections:
        if plugin != "TaintToleration":
            yield plugin, "too little room" if plugin == "NodeResourcesFit" else reason
        elif taints := _untolerated_taints(pod, node):
            yield plugin, taints


def _remedies_for(plugin: str, reason: str, pod: PodInfo, nodes: Sequence[NodeInfo]) -> list[str]:
    """Return alternative changes that would remove one rejection."""
    node_names = listed(node.name for node in nodes)
    if plugin == "NodeResourcesFit" and (changes := list(_resource_remedies(pod, nodes))):
        return changes
    if plugin == "NodeUnschedulable":
        return [f"uncordon {node_names}"]
    if plugin == "TaintToleration":
        return [f"tolerate {reason} of {node_names}", f"remove {reason} from {node_names}"]
    if plugin == "NodeAffinity":
        wanted = ", ".join(
            f"{key}={value}" for key, value in (pod.pod["spec"].get("nodeSelector") or {}).items()
        )
        rule = f"node selector {wanted}" if wanted else "node affinity"
        if wanted and field(pod.pod, "spec", "affinity", "nodeAffinity"):
            rule += " or its node affinity"
        return [f"change the pod's {rule}", f"label {node_names} accordingly"]
    if plugin == "NodePorts":
        return [f"free the host port on {node_names}"]
    return [f"change what refuses {node_names}: {reason}"]


def _untolerated_taints(pod: PodInfo, node: NodeInfo) -> str:
    """Return the untolerated taints of a node, in kubectl's format, but for that of a cordon."""
    texts, tolerations = [], pod.pod["spec"].get("tolerations") or ()
    for taint in node.known.taints:
        if taint.get("key") != UNSCHEDULABLE and find_untolerated([taint], tolerations):
            value = f"={taint['value']}" if taint.get("value") else ""
            texts.append(f"the taint {taint.get('key')}{value}:{taint.get('effect')}")
    return " and ".join(texts)


def _resource_remedies(pod: PodInfo, nodes: Sequence[NodeInfo]) -> Iterator[str]:
    """Yield changes that would provide the missing resources, for the closest node."""
    needs = pod.needs.requests

    def shortage(node: NodeInfo) -> float:
        return max((1 - free / needs.get(name) for name, free in _lacking(needs, node)), default=0)

    best = min(nodes, key=shortage)
    room, missing = best.known.allocatable, list(_lacking(needs, best))
    steps = []
    if len(best.pods) >= room.pods:
        steps.append(f"remove a pod from {best.name}, which is at its pod limit")
    if not missing:
        yield from steps
        return
    asked = " and ".join(amount_text(name, needs.get(name)) for name, _ in missing)
    if all(free for _, free in missing):
        most = " and ".join(amount_text(name, free, floor) for name, free in missing)
        smaller = f"request at most {most} instead of {asked}: this is free on {best.name}"
        yield ", and ".join([*steps, smaller])
    if all(needs.get(name) <= room.get(name) for name, _ in missing):
        more = " and ".join(amount_text(name, needs.get(name) - free) for name, free in missing)
        yield ", and ".join([*steps, f"free {more} on {best.name}"])
    yield f"add a node on which {asked} are free"


def amount_text(resource: str, amount: int, rounded: Callable[[float], int] = ceil) -> str:
    """Return an amount with its unit.

    Args:
        resource: such as ``cpu``, in thousandths; ``memory``, in bytes; or ``nvidia.com/gpu``.
        amount: the amount in the scheduler's units.
        rounded: rounds bytes in the direction in which the advice stays true.

    Example:
        >>> [amount_text(*pair) for pair in [("cpu", 2500), ("memory", 3 << 29), ("pods", 1)]]
        ['2.5 CPU', '1.5Gi memory', '1 pods']
    """
    if resource == "cpu":
        return f"{amount / 1000:g} CPU"
    if resource not in {"memory", "ephemeral-storage"}:
        return f"{amount:,} {resource}"
    size, unit = float(amount), ""
    for larger in _UNITS:
        if size < 1024:
            break
        size, unit = size / 1024, larger
    return f"{rounded(100 * size) / 100:g}{unit} {resource}"


def _lacking(needs: Resources, node: NodeInfo) -> Iterator[tuple[str, int]]:
    """Yield each insufficient resource on a node, with its free amount."""
    for name in ("cpu", "memory", "ephemeral-storage", *needs.scalars):
        free = max(0, node.known.allocatable.get(name) - requested_on(node, name))
        if needs.get(name) > free:
            yield name, free
