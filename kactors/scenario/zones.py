"""Replaces the names of zones in the steps, calls and goals of a scenario by their hosts."""

from collections.abc import Iterator, Sequence
from typing import Any

import attrs

from kactors.cluster.topology import Topology
from kactors.faults.plan import FaultPlan
from kactors.faults.zones import Zones, hosts_of
from kactors.scenario.assertions.absence import Gone
from kactors.scenario.assertions.predicates import AllOf, Predicate, with_leaves
from kactors.scenario.errors import InvalidScenario
lazy from kactors.scenario.scenario import Scenario


def zones_of(topology: Topology, hosts: Sequence[str]) -> dict[str, tuple[str, ...]]:
    """Return which of some hosts are in each zone; a zone with the name of a host is left out."""
    wanted, taken = set(hosts), {*topology.master_names, *topology.node_names}
    return {
        zone: tuple(host for host in topology.hosts_in(zone) if host in wanted)
        for zone in topology.zones
        if zone not in taken
    }


def can_grow(topology: Topology) -> bool:
    """Return whether a cluster autoscaler can add nodes to the zones."""
    return topology.cloud is not None and any(pool.most for pool in topology.pools)


def initial_plan(scenario: "Scenario") -> FaultPlan:
    """Return the plan of a scenario with the initial hosts of each zone in its place."""
    return scenario.plan.of_hosts(zones_of(scenario.topology, scenario.hosts))


def names_nodes_of(scenario: "Scenario", nodes: Zones) -> bool:
    """Return whether a step, calls or a goal names one of these zones to mean its nodes."""
    values = (*scenario.script, *scenario.calls)
    return any([*for_each_host(value, nodes, {})] != [value] for value in values) or any(
        condition_of_hosts(goal.predicate, nodes) != goal.predicate for goal in scenario.goals
    )


def for_each_host(value: Any, nodes: Zones, masters: Zones) -> Iterator[Any]:
    """Yield a step or calls with hosts instead of a zone: one step for each, if it takes only one.

    Raises:
        InvalidScenario: the zone has no such hosts.
    """
    single = {"node": nodes, "host": masters}
    if getattr(value, "kind", "") in {"nodes", "node"}:
        single["name"] = nodes
    for name, zones in single.items():
        if isinstance(zone := getattr(value, name, None), str) and zone in zones:
            sort = "masters" if zones is masters else "nodes"
            for host in _members(value, (zone,), zones, sort):
                yield attrs.evolve(value, **{name: host})
            return
    for name in ("nodes", "hosts"):
        named = getattr(value, name, ())
        if isinstance(named, tuple) and any(zone in nodes for zone in named):
            value = attrs.evolve(value, **{name: _members(value, named, nodes, "nodes")})
    yield value


def _members(value: Any, names: Sequence[str], zones: Zones, sort: str) -> tuple[str, ...]:
    for name in names:
        if name in zones and not zones[name]:
            raise InvalidScenario(f"{value!r}: zone {name!r} has no {sort}", literal=name)
    return hosts_of(names, zones)


def condition_of_hosts(predicate: Predicate, nodes: Zones) -> Predicate:
    """Return a condition in which ``Gone("nodes", ZONE)`` is about each node of the zone."""

    def of_hosts(part: Predicate) -> Predicate:
        if isinstance(part, Gone) and part.kind == "nodes" and part.name in nodes:
            return AllOf(tuple(for_each_host(part, nodes, {})))
        return part

    return with_leaves(predicate, of_hosts)
