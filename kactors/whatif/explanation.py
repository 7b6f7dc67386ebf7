"""Explains the scheduler's decision for one pod: the rejection or the scores of every node."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Final

import attrs

from kactors.api.meta import key_of, uid_of
from kactors.api.objects import Object, field, replaced
from kactors.api.placement import find_untolerated
from kactors.api.pods import is_terminal
from kactors.plain_text import listed
from kactors.scheduler.core import SchedulerCore
from kactors.scheduler.framework.cycle_state import CycleState
from kactors.scheduler.framework.framework import Framework
from kactors.scheduler.framework.plugin import Status
from kactors.scheduler.node_info import NodeInfo
from kactors.scheduler.pod_info import PodInfo
from kactors.scheduler.resources import Resources
from kactors.whatif.assumptions import Assumptions
from kactors.whatif.comparison import requested_on
from kactors.whatif.scheduling import Placement, place, released, scheduler_factory, unattempted
from kactors.whatif.table import Table

if TYPE_CHECKING:
    from kactors.whatif.cluster import DumpedCluster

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
        return [_refusal_verdict(node.name, allowed) for node in nodes]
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
            refused.append(
                _refusal_verdict(node.name, status, _objections(framework, state, info, node))
            )
    scores = framework.scores_by_plugin(state, info, feasible) if feasible else {}
    verdicts = []
    for index, node in enumerate(feasible):
        own = {name: values[index] for name, values in scores.items()}
        verdicts.append(NodeVerdict(node.name, sum(own.values()), own))
    return [*sorted(verdicts, key=lambda verdict: -(verdict.total or 0)), *refused]


def _refusal_verdict(
    node: str, status: Status, objections: tuple[tuple[str, str], ...] = ()
) -> NodeVerdict:
    first = (status.plugin, status.message)
    return NodeVerdict(
        node, refused_by=status.plugin, reason=status.message, objections=objections or (first,)
    )


def _objections(
    framework: Framework, state: CycleState, pod: PodInfo, node: NodeInfo
) -> tuple[tuple[str, str], ...]:
    """Return the rejections of all filters; a scheduling cycle would end at the first."""
    objections = []
    for plugin in framework.plugins.filter:
        if plugin.name not in state.skip_filter:
            status = plugin.filter(state, pod, node)
            if status is not None:
                objections.append((plugin.name, status.message))
    return tuple(objections)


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
    core.pod_changed(None, pod, 0)
    placement = next(
        (
            candidate
            for candidate in place(core, {uid_of(other): other for other in others})
            if candidate.pod == key
        ),
        Placement(key, reason=unattempted(core, pod)),
    )
    if placement.node:
        evicted = listed(placement.evicts)
        return f"{key} would go to {placement.node}, for which {evicted} would be evicted"
    if victims := _victims(core, pod, others):
        changes.append(f"give it a higher priority: then {listed(victims)} would be evicted")
    if not changes:
        return f"{key} stays pending: {placement.reason}"
    lines = "".join(f"\n  - {change}" for change in changes)
    return f"{key} would stay pending. One of these changes would help:{lines}"


def _victims(core: SchedulerCore, pod: Object, others: list[Object]) -> tuple[str, ...]:
    """Return the pods that would be preempted if the pod had the highest priority."""
    core.pod_changed(pod, None, 0)
    spec = {**pod["spec"], "priority": _HIGHEST, "preemptionPolicy": "PreemptLowerPriority"}
    important = replaced(pod, spec, "spec")
    core.pod_changed(None, important, 0)
    for placement in place(core, {uid_of(other): other for other in others}):
        if placement.pod == key_of(pod) and placement.node:
            return placement.evicts
    return ()


def remedies(
    pod: PodInfo, verdicts: Sequence[NodeVerdict], nodes: Mapping[str, NodeInfo]
) -> list[str]:
    """Return alternative changes that would make the pod schedulable, easiest first.

    Args:
        pod: the unschedulable pod.
        verdicts: the results of all nodes.
    """
    # Nodes without objections were ruled out beforehand, such as all but one for a daemon pod.
    verdicts = [verdict for verdict in verdicts if verdict.objections]
    fewest = min((len(verdict.objections) for verdict in verdicts), default=0)
    groups: defaultdict[tuple[str, ...], list[NodeVerdict]] = defaultdict(list)
    for verdict in verdicts:
        if len(verdict.objections) == fewest:
            node = nodes[verdict.node]
            keys = (_rejection_key(*objection, pod, node) for objection in verdict.objections)
            groups[tuple(keys)].append(verdict)
    remedies = []
    for group in groups.values():
        there = [nodes[verdict.node] for verdict in group]
        steps = [
            _remedies_for(plugin, reason, pod, there) for plugin, reason in group[0].objections
        ]
        remedies += steps[0] if len(steps) == 1 else [", and ".join(step[0] for step in steps)]
    if len(remedies) > _SHOWN_MAX:
        remedies[_SHOWN_MAX:] = [f"({len(remedies) - _SHOWN_MAX} further ways)"]
    return remedies


def _rejection_key(plugin: str, reason: str, pod: PodInfo, node: NodeInfo) -> str:
    """Return a key that is equal for rejections with the same reason."""
    if plugin == "TaintToleration":
        return _untolerated_taints(pod, node)
    return plugin if plugin == "NodeResourcesFit" else f"{plugin}: {reason}"


def _remedies_for(plugin: str, reason: str, pod: PodInfo, nodes: Sequence[NodeInfo]) -> list[str]:
    """Return alternative changes that would remove one rejection."""
    node_names = listed(node.name for node in nodes)
    if plugin == "NodeResourcesFit":
        return list(_resource_remedies(pod, nodes)) or [f"{reason} ({node_names})"]
    if plugin == "NodeUnschedulable":
        return [f"uncordon {node_names}"]
    if plugin == "TaintToleration":
        taints = _untolerated_taints(pod, nodes[0])
        return [f"tolerate {taints} of {node_names}", f"remove {taints} from {node_names}"]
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
    """Return the untolerated taints of a node, in kubectl's format."""
    texts = []
    for taint in node.known.taints:
        if find_untolerated([taint], pod.pod["spec"].get("tolerations") or ()):
            value = f"={taint['value']}" if taint.get("value") else ""
            texts.append(f"the taint {taint.get('key')}{value}:{taint.get('effect')}")
    return " and ".join(texts)


def _resource_remedies(pod: PodInfo, nodes: Sequence[NodeInfo]) -> Iterator[str]:
    """Yield changes that would provide the missing resources, for the closest node."""
    needs = pod.needs.requests

    def shortage(node: NodeInfo) -> float:
        missing = lacking(needs, node)
        return max(
            ((needs.get(name) - free) / max(1, needs.get(name)) for name, free, _ in missing),
            default=0.0,
        )

    best = min(nodes, key=shortage, default=None)
    if best is None:
        return
    missing = [shortage for shortage in lacking(needs, best) if shortage[0] != "pods"]
    if len(missing) < len(list(lacking(needs, best))):
        yield f"remove a pod from {best.name}, which is at its pod limit"
    asked = " and ".join(amount_text(name, needs.get(name)) for name, _, _ in missing)
    free = " and ".join(amount_text(name, free) for name, free, _ in missing)
    if missing and all(free for _, free, _ in missing):
        yield f"request at most {free} instead of {asked}: this is free on {best.name}"
    if missing and all(needs.get(name) <= room for name, _, room in missing):
        more = " and ".join(amount_text(name, needs.get(name) - free) for name, free, _ in missing)
        yield f"free {more} on {best.name}"
    if missing:
        yield f"add a node on which {asked} are free"


def amount_text(resource: str, amount: int) -> str:
    """Return an amount with its unit.

    Args:
        resource: such as ``cpu``, in thousandths; ``memory``, in bytes; or ``nvidia.com/gpu``.
        amount: the amount in the scheduler's units.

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
    return f"{size:.4g}{unit} {resource}"


def lacking(needs: Resources, node: NodeInfo) -> Iterator[tuple[str, int, int]]:
    """Yield each insufficient resource on a node: name, free amount and total amount."""
    room = node.known.allocatable
    for name in ("cpu", "memory", "ephemeral-storage", *needs.scalars):
        free = max(0, room.get(name) - requested_on(node, name))
        if needs.get(name) > free:
            yield name, free, room.get(name)
    if len(node.pods) >= room.pods:
        yield "pods", 0, room.pods
