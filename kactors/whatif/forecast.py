"""Estimated outage and drain times, for clusters that are too large for simulations.

The scheduler determines the new nodes of pods, and the rules of the controllers determine the
times: grace periods, eviction rates of zones, tolerations, disruption budgets.
`kactors.whatif.simulation` simulates the whole cluster instead.
"""

from collections import Counter, defaultdict
from collections.abc import Container, Mapping, Sequence
from math import inf
from typing import Final

import attrs

from kactors.api.dumps.dump import Dump
from kactors.api.meta import key_of, name_of, uid_of
from kactors.api.objects import Object, field, replaced
from kactors.api.placement import NO_EXECUTE, NO_SCHEDULE
from kactors.api.times import format_time
from kactors.console.plain_text import listed
from kactors.controllers.node_lifecycle.decisions import (
    UNREACHABLE,
    UNSCHEDULABLE,
    EvictionRates,
    Grace,
    ZoneState,
    zone_key,
    zone_state,
)
from kactors.controllers.taint_eviction import tolerated_for
from kactors.scheduler.core import SchedulerCore
from kactors.whatif.assumptions import Assumptions
from kactors.whatif.budgets import Budgets, is_ready, movable_pods, owner_kind
from kactors.whatif.reports import DrainReport, OutageReport, WorkloadOutage
from kactors.whatif.scheduling import (
    Placement,
    SchedulerFactory,
    place,
    scheduler_of,
    successor_of,
    unattempted,
)
from kactors.whatif.selection import nodes_of, pods_on, workload_of
from kactors.whatif.storage import free_devices, pods_with_attached_disks, with_new_claims

#: Time from a pod's creation until it is ready, if its image is present.
_START_S: Final = 3.0
#: The pause after which `kubectl drain` retries a refused eviction.
_EVICT_AGAIN_S: Final = 5.0
#: The toleration for unreachable nodes that admission adds by default.
_TOLERATED_S: Final = 300.0


def lose(
    dump: Dump, selector: str, seconds: float, scheduler: SchedulerFactory = scheduler_of
) -> OutageReport:
    """Estimate the effects of a loss of nodes; see `kactors.whatif.simulation.lose`."""
    lost = dict.fromkeys(nodes_of(dump, selector))
    given_up = _taint_times(dump, lost)
    assumptions = Assumptions(dump)
    pods = {key_of(pod): assumptions.completed(pod) for pod in movable_pods(dump)}
    due = {
        key: given_up.get(node, inf) + _stays_for(pod)
        for key, pod in pods.items()
        if (node := pod["spec"].get("nodeName")) in lost
    }
    missing_s = dict.fromkeys(due, seconds)  # unless a successor is ready earlier
    evicted = [
        pods[key]
        for key in sorted(due, key=due.__getitem__)
        if due[key] < seconds and owner_kind(pods[key]) != "StatefulSet"
    ]
    core, there = _without_nodes(dump, lost, UNREACHABLE, scheduler)
    # No kubelet confirms the end of a pod on a lost node, so it repels others and keeps its disks.
    for pod in evicted:
        terminating = {"uid": f"{uid_of(pod)}-", "deletionTimestamp": format_time(0)}
        core.pod_changed(None, replaced(pod, pod["metadata"] | terminating, "metadata"), 0)
        there[uid_of(pod)] = with_new_claims(core, pod)
    stuck = pods_with_attached_disks(dump, evicted)
    places: dict[str, Placement] = {}
    _replace(core, there, evicted, places)
    for key, placement in places.items():
        since_s = due.get(placement.evicted_for, 0.0)
        runs = placement.node and placement.node not in lost and key not in stuck
        missing_s[key] = (due.get(key, since_s) + _START_S if runs else seconds) - since_s
    recovers = all(owner_kind(pod) for key, pod in pods.items() if key in places)
    notes = [f"the disks of {listed(sorted(stuck))} stay attached to lost nodes"] if stuck else []
    return OutageReport(
        nodes=tuple(lost),
        pods=len(due),
        workloads=_outages([pod for pod in pods.values() if is_ready(pod)], missing_s),
        pending={key: placement.reason for key, placement in places.items() if placement.reason},
        recovered_s=seconds + _START_S if recovers else None,
        notes=(*assumptions.notes(), *notes),
    )


def _taint_times(dump: Dump, silent: Container[str]) -> dict[str, float]:
    """Return when each lost node gets a NoExecute taint; it may be never."""
    zones: defaultdict[str, list[str]] = defaultdict(list)
    for node in dump.nodes:
        zones[zone_key(node)].append(name_of(node))
    rates = EvictionRates()
    states = {}
    for zone, names in zones.items():
        unready = sum(name in silent for name in names)
        states[zone] = zone_state(len(names) - unready, unready, rates)
    if all(state is ZoneState.FULL_DISRUPTION for state in states.values()):
        return {}  # More likely the controller itself is cut off: nothing is evicted.
    times = {}
    for zone, names in zones.items():
        rate = rates.of_zone(states[zone], len(names))
        for number, name in enumerate(name for name in names if name in silent):
            if rate or not number:
                times[name] = Grace().monitor + (number / rate if rate else 0.0)
    return times


def _stays_for(pod: Object) -> float:
    """Return the time that a pod stays on a node with a NoExecute taint."""
    tolerations: Sequence[Object] = field(pod, "spec", "tolerations", default=())
    if any(toleration.get("key") in {None, "", UNREACHABLE} for toleration in tolerations):
        return tolerated_for(pod, [{"key": UNREACHABLE, "effect": NO_EXECUTE}])
    return _TOLERATED_S


def _without_nodes(
    dump: Dump, closed: Container[str], taint_key: str, scheduler: SchedulerFactory
) -> tuple[SchedulerCore, dict[str, Object]]:
    """Return a scheduler for which some nodes are tainted, and all pods by uid."""
    nodes = [_tainted(node, taint_key) if name_of(node) in closed else node for node in dump.nodes]
    core = scheduler(attrs.evolve(dump, objects={**dump.objects, "Node": nodes}))
    return core, {uid_of(pod): pod for pod in map(Assumptions(dump).completed, dump.of("Pod"))}


def _replace(
    core: SchedulerCore, there: dict[str, Object], pods: list[Object], places: dict[str, Placement]
) -> None:
    """Evict pods; add their successors, and the pods that these preempt, to ``places``."""
    for pod in pods:
        core.pod_changed(pod, None, 0)
        key, successor = key_of(pod), successor_of(there.pop(uid_of(pod)))
        places[key] = Placement(key, reason=owner_kind(pod) and unattempted(core, successor))
        if owner_kind(pod):
            core.pod_changed(None, successor, 0)
    for placement in place(core, there):
        if placement.pod in places or placement.evicted_for in places:
            places[placement.pod] = placement


def _tainted(node: Object, key: str) -> Object:
    taints = [*field(node, "spec", "taints", default=()), {"key": key, "effect": NO_SCHEDULE}]
    return replaced(node, {"taints": taints, "unschedulable": key == UNSCHEDULABLE}, "spec")


def _outages(pods: Sequence[Object], missing_s: Mapping[str, float]) -> tuple[WorkloadOutage, ...]:
    """Return the affected workloads, whose pods count as missing at the same time."""
    there = Counter(map(workload_of, pods))
    missing: defaultdict[str, list[float]] = defaultdict(list)
    for pod in pods:
        if key_of(pod) in missing_s:
            missing[workload_of(pod)].append(missing_s[key_of(pod)])
    outages = [
        WorkloadOutage(name, there[name], there[name] - len(ends), max(ends))
        for name, ends in missing.items()
    ]
    return tuple(sorted(outages, key=lambda outage: (-outage.seconds, outage.workload)))


def drain(
    dump: Dump, node: str, scheduler: SchedulerFactory = scheduler_of, patience_s: float = 600.0
) -> DrainReport:
    """Estimate the course of a drain; see `kactors.whatif.simulation.drain`."""
    names = nodes_of(dump, node)
    left = leaving = pods_on(dump, node)
    core, there = _without_nodes(dump, set(names), UNSCHEDULABLE, scheduler)
    budgets = Budgets(dump, leaving)
    blocked: defaultdict[str, float] = defaultdict(float)
    places: dict[str, Placement] = {}
    while left and (time_s := budgets.time_s) < patience_s:
        evicted, objecting = [], []
        for pod in left:
            objecting += (objections := budgets.objecting(pod))
            if not objections:
                evicted.append(pod)
                free_devices(core, pod)
                budgets.ready_s[key_of(pod)] = inf
        _replace(core, there, evicted, places)
        for key, move in places.items():
            start_s = min(budgets.ready_s.get(key, inf), time_s + _START_S)
            budgets.ready_s[key] = start_s if move.node else inf
        if left := [pod for pod in left if key_of(pod) not in places and uid_of(pod) in there]:
            budgets.time_s = min(time_s + _EVICT_AGAIN_S, patience_s) if evicted else patience_s
            for name in dict.fromkeys(objecting):
                blocked[name] += budgets.time_s - time_s
    return DrainReport(
        node=names[0] if len(names) == 1 else node,
        pods=len(leaving),
        seconds=None if left else budgets.time_s + _START_S,
        blocked=dict(blocked),
        left=tuple(key_of(pod) for pod in left),
        pending={key: move.reason for key, move in places.items() if move.reason},
        moves={key: move.node for key, move in places.items()},
        never={name: rule for name, rule in budgets.never.items() if name in blocked},
    )
