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
from kactors.whatif.selection import nodes_of, workload_of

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
    places = _replacements(dump, lost, UNREACHABLE, evicted, scheduler)
    for key, placement in places.items():
        since_s = due.get(placement.evicted_for, 0.0)
        runs = placement.node and placement.node not in lost
        missing_s[key] = (due.get(key, since_s) + _START_S if runs else seconds) - since_s
    recovers = all(owner_kind(pod) for key, pod in pods.items() if key in places)
    return OutageReport(
        nodes=tuple(lost),
        pods=len(due),
        workloads=_outages([pod for pod in pods.values() if is_ready(pod)], missing_s),
        pending={key: placement.reason for key, placement in places.items() if placement.reason},
        recovered_s=seconds + _START_S if recovers else None,
        notes=tuple(assumptions.notes()),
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


def _replacements(
    dump: Dump,
    closed: Container[str],
    taint_key: str,
    evicted: Sequence[Object],
    scheduler: SchedulerFactory,
) -> dict[str, Placement]:
    """Return the placement of the successor of each evicted pod, and of each that they preempt."""
    nodes = [_tainted(node, taint_key) if name_of(node) in closed else node for node in dump.nodes]
    left = attrs.evolve(dump, objects={**dump.objects, "Node": nodes})
    places = {key_of(pod): Placement(key_of(pod)) for pod in evicted}
    completed = Assumptions(dump).completed
    staying = [completed(pod) for pod in dump.of("Pod") if key_of(pod) not in places]
    # No kubelet confirms the end of a pod on a lost node, so it still repels others.
    for pod in evicted if taint_key == UNREACHABLE else ():
        terminating = {"uid": f"{uid_of(pod)}-", "deletionTimestamp": format_time(0)}
        staying.append(replaced(pod, pod["metadata"] | terminating, "metadata"))
    successors = [successor_of(pod) for pod in evicted if owner_kind(pod)]
    core = scheduler(left, pods=[*staying, *successors])
    for pod in successors:
        places[key_of(pod)] = Placement(key_of(pod), reason=unattempted(core, pod))
    for placement in place(core, {uid_of(pod): pod for pod in staying}):
        if placement.pod in places or placement.evicted_for in places:
            places[placement.pod] = placement
    return places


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
    drained = set(names)
    assumptions = Assumptions(dump)
    pods = [assumptions.completed(pod) for pod in movable_pods(dump)]
    leaving = [pod for pod in pods if pod["spec"].get("nodeName") in drained]
    places = _replacements(dump, drained, UNSCHEDULABLE, leaving, scheduler)
    budgets = Budgets(dump, pods, leaving)
    blocked: Counter[str] = Counter()
    time_s, left, starting = 0.0, leaving, [0.0]
    while left and time_s < patience_s:
        refused = []
        for pod in left:
            if objecting := budgets.objecting(pod):
                refused.append((pod, objecting))
                continue
            starting.append(time_s + _START_S if places[key_of(pod)].node else inf)
            budgets.take(pod, starting[-1])
        left = [pod for pod, _ in refused]
        if left:
            later = [start_s for start_s in starting if start_s > time_s and start_s < inf]
            until = min(time_s + _EVICT_AGAIN_S if later else patience_s, patience_s)
            for name in dict.fromkeys(name for _, names in refused for name in names):
                blocked[name] += until - time_s  # type: ignore[assignment]
            time_s = until
            budgets.time_s = time_s
    staying = set(map(key_of, left))
    moved = [move for key, move in places.items() if staying.isdisjoint((key, move.evicted_for))]
    return DrainReport(
        node=names[0] if len(names) == 1 else node,
        pods=len(leaving),
        seconds=None if left else time_s + _START_S,
        blocked=dict(blocked),
        left=tuple(key_of(pod) for pod in left),
        pending={move.pod: move.reason for move in moved if move.reason},
        moves={move.pod: move.node for move in moved},
    )
