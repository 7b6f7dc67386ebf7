"""The load of a dumped cluster's control plane: what uses it, what it bears, and what growth does.

This is arithmetic with the costs that simulated clusters charge, and no simulation.
"""

from collections.abc import Mapping
from math import prod
from typing import Final

import attrs

from kactors.api import costs
from kactors.api.dumps.dump import Dump
from kactors.api.dumps.errors import WhatIfError
from kactors.api.errors import MalformedQuantity
from kactors.api.objects import Object, field
from kactors.api.quantity import milli_value
from kactors.cluster.topology import Machine
from kactors.whatif.demand import Demand, guessed_demand, measured_demand, replacement
from kactors.whatif.metrics import CPU, Metrics
from kactors.whatif.reports import Consumer, Headroom, LoadCase, LoadReport
from kactors.whatif.selection import is_master

_GIB: Final = 2**30
#: The factors of the cluster's sizes in each case. DaemonSets grow with the nodes.
_CASES: Final[Mapping[str, Mapping[str, int]]] = {
    "today": {},
    "10 x nodes": {"nodes": 10, "agents": 10},
    "10 x pods": {"pods": 10},
    "10 x agents": {"agents": 10},
}


@attrs.frozen
class _ControlPlane:
    """The number of masters, and the size of each."""

    masters: int
    cores: float
    memory_gib: float


def _control_plane(
    dump: Dump, masters: int | None, cores: float | None, memory_gib: float | None
) -> tuple[_ControlPlane, list[str]]:
    """Return the masters as given, or else as in the dump, or else usual ones with a note."""
    for name, value in (("masters", masters), ("cores", cores), ("memory_gib", memory_gib)):
        if value is not None and not 0 < value < 10**6:
            raise WhatIfError(f"{name} is {value!r}: give a number above 0")
    nodes = [node for node in dump.nodes if is_master(node)]
    least_cores = _smallest_capacity(nodes, "cpu")
    least_gib = _smallest_capacity(nodes, "memory") / _GIB
    usual = Machine()
    plane = _ControlPlane(
        masters or len(nodes) or 3,
        cores or least_cores or usual.cores,
        memory_gib or round(least_gib, 1) or usual.memory_gib,
    )
    if (masters or nodes) and (cores or least_cores) and (memory_gib or least_gib):
        return plane, []
    return plane, ["the dump shows no masters: describe them with --masters, --cores, --memory-gib"]


def _smallest_capacity(nodes: list[Object], resource: str) -> float:
    """Return the smallest capacity of some nodes in a resource; 0 if it is unknown."""
    quantities = [
        field(node, "status", "capacity", resource)
        or field(node, "status", "allocatable", resource, default=0)
        for node in nodes
    ]
    try:
        return min((milli_value(quantity) / 1000 for quantity in quantities), default=0.0)
    except MalformedQuantity as problem:
        raise WhatIfError(f"a master's {resource} cannot be read: {problem}") from problem


def load_report(
    dump: Dump,
    metrics: Metrics | None = None,
    *,
    masters: int | None = None,
    cores: float | None = None,
    memory_gib: float | None = None,
) -> LoadReport:
    """Return the load of the control plane; see `DumpedCluster.control_plane_load`."""
    plane, notes = _control_plane(dump, masters, cores, memory_gib)
    measured_cores = None
    if metrics is None:
        demand = guessed_demand(dump, plane.masters)
    else:
        demand = measured_demand(dump, plane.masters, metrics)
        measured_cores = sum(value for _, value in metrics.of(CPU)) * plane.masters or None
    notes += [*demand.notes, f"pods are assumed to have {costs.POD_SIZE / 1000:g} KB as JSON"]
    cases = tuple(_scaled_case(name, factors, demand, plane) for name, factors in _CASES.items())
    return LoadReport(
        masters=plane.masters,
        cores=plane.cores,
        memory_gib=plane.memory_gib,
        consumers=_consumers(demand),
        cases=cases,
        headroom=_headroom(demand, plane, cases[0]),
        apiserver_cores=sum(part.per_second * part.api_s for part in demand.parts),
        measured_apiserver_cores=measured_cores,
        notes=tuple(notes),
    )


def _consumers(demand: Demand) -> tuple[Consumer, ...]:
    """Return the parts of the work by name, the largest first."""
    sums: dict[str, tuple[float, float]] = {}
    for part in demand.parts:
        per_second, cores = sums.get(part.name, (0.0, 0.0))
        sums[part.name] = per_second + part.per_second, cores + part.cores
    total = sum(cores for _, cores in sums.values())
    consumers = [
        Consumer(name, per_second, cores, cores / total)
        for name, (per_second, cores) in sums.items()
        if cores
    ]
    return tuple(sorted(consumers, key=lambda consumer: (-consumer.cores, consumer.name)))


def _scaled_case(
    name: str, factors: Mapping[str, int], demand: Demand, plane: _ControlPlane
) -> LoadCase:
    """Return the load of the cluster with its sizes multiplied by some factors."""
    more_nodes, more_pods, more_agents = (
        factors.get(key, 1) for key in ("nodes", "pods", "agents")
    )
    cores = sum(
        part.cores * prod(factors.get(size, 1) for size in part.grows_with) for part in demand.parts
    )
    nodes, pods = demand.nodes * more_nodes, demand.pods * more_pods
    used_bytes = (
        costs.APISERVER_BYTES
        + costs.ETCD_BYTES
        + costs.SCHEDULER_BYTES
        + costs.MANAGER_BYTES
        + costs.cache_bytes(nodes + pods + demand.other_objects, costs.POD_SIZE)
        + pods * costs.SCHEDULER_POD_BYTES
        + demand.watches * more_nodes / plane.masters * costs.WATCH_BYTES
    )
    informers = demand.pod_informers * more_agents / plane.masters
    restart_bytes = used_bytes + informers * costs.list_cost(pods).memory_bytes
    share = cores / (plane.masters * plane.cores)
    share_one_lost = share * plane.masters / (plane.masters - 1) if plane.masters > 1 else None
    limit_bytes = plane.memory_gib * _GIB
    problems = {
        "out of memory": used_bytes > limit_bytes,
        "overloaded": share >= 1,
        "overloaded if a master is lost": (share_one_lost or 0) >= 1,
        "out of memory if all informers list at once": restart_bytes > limit_bytes,
    }
    return LoadCase(
        case=name,
        nodes=nodes,
        pods=pods,
        agents=demand.agents * more_agents,
        cores=cores,
        cpu_share=share,
        cpu_share_one_lost=share_one_lost,
        memory_gib=used_bytes / _GIB,
        restart_memory_gib=restart_bytes / _GIB,
        verdict=next((text for text, applies in problems.items() if applies), "holds"),
    )


def _headroom(demand: Demand, plane: _ControlPlane, today: LoadCase) -> Headroom:
    spare_cores = max(0.0, plane.masters * plane.cores - today.cores)
    spare_bytes = max(0.0, plane.memory_gib - today.memory_gib) * _GIB
    one_list = costs.list_cost(max(1, demand.pods))
    lists_per_second = spare_cores / one_list.seconds
    per_pod = replacement(demand.nodes, plane.masters, demand.pod_informers)
    return Headroom(
        lists_per_second=lists_per_second,
        concurrent_lists=int(spare_bytes / one_list.memory_bytes),
        agent_period_s=demand.nodes / lists_per_second if lists_per_second else None,
        pods_per_second=spare_cores / sum(part.cores for part in per_pod),
    )
