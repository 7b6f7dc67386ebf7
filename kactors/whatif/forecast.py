"""Estimated outage and drain times, for clusters that are too large for simulations.

The scheduler determines the new nodes of pods, and the rules of the controllers determine the
times: grace periods, eviction rates of zones, tolerations, disruption budgets.
`kactors.whatif.simulation` simulates the whole cluster instead.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Sequence
from math import inf
from typing import Final

import attrs

from kactors.api.dumps.dump import Dump
from kactors.api.meta import key_of, name_of, namespace_of, owner_of_controller, uid_of
from kactors.api.objects import Object, field, replaced
from kactors.controllers.node_lifecycle.decisions import (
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
from kactors.whatif.scheduling import SchedulerFactory, place, released, scheduler_of, unattempted
from kactors.whatif.selection import nodes_of

#: Time from a pod's creation until it is ready, if its image is present.
_START_S: Final = 3.0
#: The pause after which `kubectl drain` retries a refused eviction.
_EVICT_AGAIN_S: Final = 5.0
#: The toleration for unreachable nodes that admission adds by default.
_TOLERATED_S: Final = 300.0
_UNREACHABLE: Final = {"key": "node.kubernetes.io/unreachable", "effect": "NoExecute"}


def lose(
    dump: Dump, selector: str, seconds: float, scheduler: SchedulerFactory = scheduler_of
) -> OutageReport:
    """Estimate the effects of a loss of nodes; see `kactors.whatif.simulation.lose`."""
    lost = dict.fromkeys(nodes_of(dump, selector))
    given_up = _taint_times(dump, lost)
    gone: dict[str, float] = {}
    evicted: list[tuple[float, Object]] = []
    assumptions = Assumptions(dump)
    pods = [assumptions.completed(pod) for pod in movable_pods(dump)]
    for pod in pods:
        node = pod["spec"].get("nodeName") or ""
        if node not in lost:
            continue
        due = given_up.get(node, inf) + _stays_for(pod)
        gone[uid_of(pod)] = seconds  # unless a successor is ready earlier
        if due < seconds and owner_kind(pod) not in {"", "StatefulSet"}:
            evicted.append((due, pod))
    evicted.sort(key=lambda pair: pair[0])
    replacements = _replacements(dump, lost, [pod for _, pod in evicted], scheduler)
    pending = {}
    for due, pod in evicted:
        node, reason = replacements[key_of(pod)]
        if node:
            gone[uid_of(pod)] = due + _START_S
        else:
            pending[key_of(pod)] = reason
    return OutageReport(
        nodes=tuple(lost),
        pods=len(gone),
        workloads=_outages([pod for pod in pods if is_ready(pod)], gone),
        pending=pending,
        recovered_s=max([seconds, *gone.values()]) + _START_S,
        notes=tuple(assumptions.notes()),
    )


def _taint_times(dump: Dump, lost: Iterable[str]) -> dict[str, float]:
    """Return when each lost node gets a NoExecute taint; it may be never."""
    silent = set(lost)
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
    if any(toleration.get("key") in {None, "", _UNREACHABLE["key"]} for toleration in tolerations):
        return tolerated_for(pod, [_UNREACHABLE])
    return _TOLERATED_S


def _replacements(
    dump: Dump, closed: Iterable[str], evicted: Sequence[Object], scheduler: SchedulerFactory
) -> dict[str, tuple[str, str]]:
    """Return the node of each evicted pod's replacement, or why there is none."""
    shut = set(closed)
    nodes = [
        replaced(node, True, "spec", "unschedulable") if name_of(node) in shut else node
        for node in dump.nodes
    ]
    left = attrs.evolve(dump, objects={**dump.objects, "Node": nodes})
    leaving = {key_of(pod): pod for pod in evicted}
    staying = [pod for pod in dump.of("Pod") if key_of(pod) not in leaving]
    core = scheduler(left, pods=[*staying, *map(released, filter(owner_kind, evicted))])
    places = {key: ("", unattempted(core, pod)) for key, pod in leaving.items() if owner_kind(pod)}
    for placement in place(core, {uid_of(pod): pod for pod in staying}):
        if placement.pod in places:
            places[placement.pod] = placement.node, placement.reason
    return places


def _outages(pods: Sequence[Object], gone: Mapping[str, float]) -> tuple[WorkloadOutage, ...]:
    """Return the affected workloads, whose pods count as missing from the beginning."""
    there: Counter[str] = Counter()
    missing: defaultdict[str, list[float]] = defaultdict(list)
    for pod in pods:
        owner = owner_of_controller(pod)
        name = f"{namespace_of(pod)}/{name_of(pod) if owner is None else owner['name']}"
        there[name] += 1
        if uid_of(pod) in gone:
            missing[name].append(gone[uid_of(pod)])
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
    places = _replacements(dump, names, leaving, scheduler)
    budgets = Budgets(dump, pods, leaving)
    blocked: Counter[str] = Counter()
    time_s, left, starting = 0.0, leaving, [0.0]
    moves: dict[str, str] = {}
    pending: dict[str, str] = {}
    while left and time_s < patience_s:
        refused = []
        for pod in left:
            if objecting := budgets.objecting(pod):
                refused.append((pod, objecting))
                continue
            new_node, reason = places.get(key_of(pod), ("", ""))
            budgets.take(pod, time_s + _START_S if new_node else inf)
            starting.append(time_s + _START_S if new_node else inf)
            moves[key_of(pod)] = new_node
            if reason:
                pending[key_of(pod)] = reason
        left = [pod for pod, _ in refused]
        if left:
            later = [start_s for start_s in starting if start_s > time_s and start_s < inf]
            until = min(time_s + _EVICT_AGAIN_S if later else patience_s, patience_s)
            for name in dict.fromkeys(name for _, names in refused for name in names):
                blocked[name] += until - time_s  # type: ignore[assignment]
            time_s = until
            budgets.time_s = time_s
    return DrainReport(
        node=names[0] if len(names) == 1 else node,
        pods=len(leaving),
        seconds=None if left else time_s + _START_S,
        blocked=dict(blocked),
        left=tuple(key_of(pod) for pod in left),
        pending=pending,
        moves=moves,
    )
