"""Answers for removals: removable nodes, drains, outages and evictions."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Final

import attrs

from kactors.api.dumps.errors import WhatIfError
from kactors.api.errors import ApiError
from kactors.api.meta import (
    annotations_of,
    get_condition,
    key_of,
    name_of,
    namespace_of,
    owner_of_controller,
)
from kactors.api.objects import Object, field, replaced
from kactors.client.errors import ClientError
from kactors.console.plain_text import listed
from kactors.controllers.node_lifecycle.decisions import UNSCHEDULABLE
from kactors.scheduler.node_info import NodeInfo
from kactors.whatif import forecast, simulation
from kactors.whatif.assumptions import Assumptions
from kactors.whatif.budgets import Budgets, is_ready, movable_pods
from kactors.whatif.comparison import measured, unfinished_pods
from kactors.whatif.reports import DrainReport, EvictedPod, EvictionReport, OutageReport
from kactors.whatif.scheduling import scheduler_factory, successor_of
from kactors.whatif.selection import find_pod, is_master, nodes_of, pods_on
from kactors.whatif.simulation import Progress
from kactors.whatif.table import Table
from kactors.whatif.trial import Trial
lazy from kactors.whatif.cluster import DumpedCluster

_SAFE: Final = "cluster-autoscaler.kubernetes.io/safe-to-evict"


def removable_nodes(cluster: DumpedCluster) -> Table:
    """Return the removable nodes; see `DumpedCluster.removable`.

    The emptiest nodes are tried first, as by the cluster autoscaler. The pods of each removed node
    use up space on the remaining ones, so that all returned nodes can be removed together.
    """
    dump = cluster.dump
    assumptions = Assumptions(dump)
    trial = Trial(scheduler_factory(cluster)(dump, assumptions=assumptions))
    pods: defaultdict[str, list[Object]] = defaultdict(list)
    movable = [assumptions.completed(pod) for pod in movable_pods(dump)]
    for pod in movable:
        name = pod["spec"].get("nodeName") or trial.placed_before.get(key_of(pod), "")
        pods[name].append(replaced(pod, name, "spec", "nodeName"))
    budgets = Budgets(dump, movable)
    load = {info.name: _utilization(info) for info in trial.core.cache.snapshot().nodes}
    rows = {}
    for node in sorted(dump.nodes, key=lambda node: (load.get(name_of(node), 0.0), name_of(node))):
        name = name_of(node)
        obstacle = _obstacle(node, pods[name], budgets) or _try_to_empty(trial, node, pods, name)
        rows[name] = {
            "node": name,
            "pods": len(pods[name]) if obstacle else 0,
            "requested": f"{load.get(name, 0.0):.0%}",
            "removable": "no" if obstacle else "yes",
            "reason": obstacle,
        }
    removable = [name for name, row in rows.items() if row["removable"] == "yes"]
    summary = f"{len(removable)} of {len(rows)} nodes could be removed together"
    conclusion = f"{summary}: {', '.join(removable)}" if removable else "no node could be removed"
    return Table(rows.values(), conclusion=conclusion, notes=assumptions.notes())


def _utilization(node: NodeInfo) -> float:
    """Return the utilization of a node: the higher one of CPU and memory."""
    room = node.known.allocatable
    return max(
        node.cpu_milli / max(1, room.cpu_milli), node.memory_bytes / max(1, room.memory_bytes)
    )


def _obstacle(node: Object, pods: list[Object], budgets: Budgets) -> str:
    """Return why a node cannot be removed, regardless of free resources; empty if it can."""
    if is_master(node):
        return "it runs the control plane"
    for pod in pods:
        if owner_of_controller(pod) is None:
            return f"{key_of(pod)} has no controller that would recreate it"
        if annotations_of(pod).get(_SAFE) == "false":
            return f"{key_of(pod)} is annotated as not safe to evict"
        if objection := budgets.lasting_objection(pod):
            return objection
    return ""


def _try_to_empty(
    trial: Trial, node: Object, pods: defaultdict[str, list[Object]], name: str
) -> str:
    """Move all pods of a node to others; if that is impossible, undo it and return why."""
    # A cordoned node would still take tolerant pods, and count in topology spread constraints.
    trial.core.node_changed(node, None, 0)
    taken = [(pod, trial.take(pod)) for pod in pods[name]]
    moved: list[Object] = []
    for pod in pods[name]:
        successor, placement = trial.put(successor_of(pod))
        if not placement.node:
            for moved_pod in moved:
                trial.take(moved_pod)
            trial.core.node_changed(None, node, 0)
            for taken_pod, claims in reversed(taken):
                trial.put_back(taken_pod, claims)
            return f"{key_of(pod)} fits nowhere else: {placement.reason}"
        moved.append(successor)
    for moved_pod in moved:
        pods[moved_pod["spec"]["nodeName"]].append(moved_pod)
    return ""


def drain_notes(pods: Sequence[Object]) -> Iterator[str]:
    """Yield sentences about pods that a drain would lose, with or without their data."""
    alone = [key_of(pod) for pod in pods if owner_of_controller(pod) is None]
    if alone:
        yield (
            f"no controller recreates {listed(alone)}: 'kubectl drain' needs --force, "
            "and deletes them permanently"
        )
    local = [key_of(pod) for pod in pods if _has_local_data(pod)]
    if local:
        yield (
            f"the emptyDir volumes of {listed(local)} are lost: 'kubectl drain' needs "
            "--delete-emptydir-data"
        )


def _has_local_data(pod: Object) -> bool:
    return any(volume.get("emptyDir") is not None for volume in pod["spec"].get("volumes") or ())


def lost(
    cluster: DumpedCluster, nodes: str, seconds: float, on_progress: Progress | None
) -> OutageReport:
    """Return the effects of a loss of nodes; see `DumpedCluster.lose`."""
    dump, notes = cluster.dump, []
    masters = {name_of(node) for node in dump.nodes if is_master(node)}
    if masters and 2 * len(masters.intersection(nodes_of(dump, nodes))) >= len(masters):
        notes.append(
            "the control plane is assumed to keep working, but it loses at least half of its "
            "nodes: if etcd runs on them, no pod is replaced until they are back"
        )
    report = None
    if _can_be_simulated(cluster, pods_on(dump, nodes)):
        with _noting_refusal(notes):
            report = simulation.lose(
                dump, nodes, seconds, seed=cluster.seed, on_progress=on_progress
            )
    report = report or forecast.lose(dump, nodes, seconds, scheduler_factory(cluster))
    return attrs.evolve(report, notes=(*report.notes, *notes))


def drained(
    cluster: DumpedCluster, node: str, patience_s: float, on_progress: Progress | None
) -> DrainReport:
    """Return the progress of a drain over time; see `DumpedCluster.drain`."""
    dump = cluster.dump
    assumptions = Assumptions(dump)
    for pod in movable_pods(dump):
        assumptions.completed(pod)
    leaving = pods_on(dump, node)
    notes = list(drain_notes(leaving))
    report = None
    if _can_be_simulated(cluster, leaving) and not Budgets(dump, leaving).never:
        with _noting_refusal(notes):
            report = simulation.drain(
                dump, node, patience_s=patience_s, seed=cluster.seed, on_progress=on_progress
            )
    report = report or forecast.drain(dump, node, scheduler_factory(cluster), patience_s)
    return attrs.evolve(report, notes=(*notes, *assumptions.notes()))


def _can_be_simulated(cluster: DumpedCluster, leaving: Sequence[Object]) -> bool:
    """Return whether a simulated copy would behave like the cluster.

    It has the default scheduler and no claims, its nodes and pods all become healthy, and pods
    that can end do so at once. A pending pod could take the room of one that starts after it.
    """
    dump = cluster.dump
    pods = unfinished_pods(dump)
    volumes = (volume for pod in leaving for volume in pod["spec"].get("volumes") or ())
    conditions = (get_condition(node, "Ready") for node in dump.nodes)
    taints = (taint for node in dump.nodes for taint in field(node, "spec", "taints", default=()))
    keys = {str(taint.get("key")) for taint in taints} - {UNSCHEDULABLE}
    return (
        not (cluster.is_large or cluster.config or cluster.registry)
        and all(map(is_ready, pods))
        and all(pod["spec"].get("restartPolicy", "Always") == "Always" for pod in pods)
        and all(condition.get("status") == "True" for condition in conditions if condition)
        and not any(key.startswith("node.kubernetes.io/") for key in keys)
        and not any(pod["spec"].get("resourceClaims") for pod in leaving)
        and not any("persistentVolumeClaim" in volume for volume in volumes)
    )


@contextmanager
def _noting_refusal(notes: list[str]) -> Iterator[None]:
    try:
        yield
    except (ApiError, ClientError, WhatIfError) as error:
        notes.append(f"the times are computed, since a simulated cluster refuses the dump: {error}")


def evicted(cluster: DumpedCluster, named: Sequence[str], namespace: str) -> EvictionReport:
    """Return the placement of evicted pods; see `DumpedCluster.evict`."""
    dump = cluster.dump
    running = [pod for pod in movable_pods(dump) if pod["spec"].get("nodeName")]
    chosen = [find_pod(dump, name, namespace) for name in named] or [
        pod for pod in running if not namespace or namespace_of(pod) == namespace
    ]
    assumptions = Assumptions(dump)
    trial = Trial(scheduler_factory(cluster)(dump, assumptions=assumptions))
    nodes = {key_of(pod): pod["spec"]["nodeName"] for pod in running}
    before = measured(dump, running, nodes, {}, trial.core.cache.snapshot().nodes)
    budgets = Budgets(dump, chosen)
    evicted = []
    for pod in chosen:
        key, here = key_of(pod), pod["spec"].get("nodeName") or ""
        if key not in nodes:
            evicted.append(EvictedPod(key, here, here, "it belongs to its node, or does not run"))
        elif reason := budgets.lasting_objection(pod):
            evicted.append(EvictedPod(key, here, here, reason))
        elif owner_of_controller(pod) is None:
            reason = "it has no controller that would recreate it"
            evicted.append(EvictedPod(key, here, here, reason))
        else:
            completed = assumptions.completed(pod)
            trial.take(completed)
            _, placed = trial.put(successor_of(completed))
            evicted.append(EvictedPod(key, here, placed.node, placed.reason))
            nodes[key] = placed.node
    there = {key: node for key, node in nodes.items() if node}
    after = measured(dump, running, there, {}, trial.core.cache.snapshot().nodes)
    notes = tuple(assumptions.notes())
    return EvictionReport(tuple(evicted), before.figures(), after.figures(), notes)
