"""The parts of a scenario that are possible on a live cluster."""

from collections.abc import Collection, Iterator
from typing import Final

import attrs

from kactors.api.meta import name_of, namespace_of
from kactors.api.objects import Object
from kactors.api.registry import REGISTRY
from kactors.cluster.addresses import ADMIN_HOST
from kactors.cluster.live.machines.link_faults import has_live_form
from kactors.cluster.topology import Topology
from kactors.cluster.traffic import service_named
from kactors.faults import disk, host, network
from kactors.faults.fault import PEER, Fault
from kactors.faults.network_fault import NetworkFault
from kactors.faults.plan import FaultPlan
from kactors.faults.when import When
from kactors.scenario.assertions.absence import Gone, NoTwoLead
from kactors.scenario.assertions.client_predicates import FasterThan, Served
from kactors.scenario.assertions.container_predicates import Logged
from kactors.scenario.assertions.load_predicates import LoadServed, NoOutOfMemory
from kactors.scenario.assertions.predicates import Predicate, parts_of
from kactors.scenario.clients import Calls
from kactors.scenario.omissions import Harmless
from kactors.scenario.scenario import ROLES, Scenario
from kactors.scenario.script.etcd_steps import EtcdStep
from kactors.scenario.script.steps import Apply
from kactors.scenario.zones import initial_plan

#: The predicates that read the state of simulated components.
_SIMULATED_ONLY: Final = (NoTwoLead, NoOutOfMemory, LoadServed, Logged)
#: The settings of a topology that a live cluster does not take.
_FIXED: Final = (
    "pools",
    "zones",
    "dns_replicas",
    "cloud",
    "etcd_clients",
    "master_machine",
    "stands_for",
)
#: Those of them that decide where pods can run.
_OF_PLACEMENT: Final = ("pools", "zones", "cloud")


def _why_no_fault(fault: Fault, topology: Topology, *, containers: bool) -> str:
    """Return why a fault is impossible on a live cluster; empty if it is possible."""
    if isinstance(fault.start, When) or isinstance(fault.end, When):
        return "triggers exist only in a simulation"
    targets = (*topology.master_names, *topology.node_names, *ROLES)
    if others := [name for name in fault.hosts() if name.removeprefix(PEER) not in targets]:
        return f"faults can be aimed at {others[0]} only in a simulation"
    if isinstance(fault, disk.LoseDisk) and not containers and fault.host in topology.node_names:
        return f"the process of {fault.host} also has the disks of other hosts"
    return "" if fault.live else "the machine cannot do that"


def _what_is_missing(fault: Fault, *, containers: bool) -> str:
    """Return the effects of a fault that a live cluster lacks; empty if there are none."""
    if not containers:
        if isinstance(fault, network.Loss) and fault.probability < 1:
            return "whole messages are lost; TCP repeats them only with --runtime containerd"
        if isinstance(fault, network.Duplicate | network.Reorder):
            return "it affects whole messages, while TCP would deliver them once and in order"
        return ""
    if isinstance(fault, host.ClockJump | host.ClockDrift):
        return "the host's containers have the machine's clock"
    if isinstance(fault, NetworkFault) and not all(
        has_live_form(rule) for _, _, rule in fault.rules
    ):
        return "it affects the messages of components; packets of pods would need tc netem"
    return ""


def named_resources(scenario: Scenario) -> list[str]:
    """Return the built-in resources that the steps and goals of a scenario name."""
    predicates = (part for goal in scenario.goals for part in parts_of(goal.predicate))
    named = [getattr(part, "kind", "") for part in (*scenario.script, *predicates)]
    return [kind.plural for kind in REGISTRY if kind.plural in named and "watch" in kind.verbs]


def manifests_of(scenario: Scenario) -> list[Object]:
    """Return the objects that a scenario creates, before time 0 or in a step."""
    applied = (obj for step in scenario.script if isinstance(step, Apply) for obj in step.manifests)
    return [*scenario.workload, *scenario.setup, *applied]


def _can_be_made(calls: Calls, scenario: Scenario) -> bool:
    """Return whether calls are for a TCP port at the cluster IP of a Service."""
    key = service_named(calls.service)
    of_pod = service_named(calls.service.partition(".")[2])  # as in web-0.web
    for obj in manifests_of(scenario):
        if obj.get("kind") == "Service":
            own, spec = f"{namespace_of(obj) or 'default'}/{name_of(obj)}", obj.get("spec") or {}
            if own in (key, of_pod) and spec.get("clusterIP") == "None":
                return False
            protocols = [port.get("protocol", "TCP") for port in spec.get("ports") or ()]
            if own == key and (spec.get("type") == "ExternalName" or "TCP" not in protocols):
                return False
    return bool(key) and calls.protocol == "TCP"


def _can_be_checked(predicate: Predicate, called: Collection[str]) -> bool:
    if isinstance(predicate, Served | FasterThan):
        return predicate.service in called
    if isinstance(predicate, Gone):  # the run refuses a built-in kind that is not a plural
        return any(predicate.kind.lower() in {kind.plural, kind.singular} for kind in REGISTRY)
    return not isinstance(predicate, _SIMULATED_ONLY)


def live_scenario(scenario: Scenario, *, containers: bool) -> tuple[Scenario, list[str]]:
    """Return the possible part of a scenario, and messages about the rest.

    Args:
        scenario: the scenario, with the faults drawn by its storm.
        containers: whether containers are real, so that Services can be called.
    """
    left_out: list[str] = []
    faults = []
    of_fault = Harmless if scenario.is_drawn else str  # the user has asked for no single one
    for fault in initial_plan(scenario):
        if why := _why_no_fault(fault, scenario.topology, containers=containers):
            left_out.append(of_fault(f"{fault!r}: {why}"))
            continue
        faults.append(fault)
        if why := _what_is_missing(fault, containers=containers):
            left_out.append(of_fault(f"the exact effect of {fault!r}: {why}"))
    made = [calls for calls in scenario.calls if containers and _can_be_made(calls, scenario)]
    goals, called = [], [calls.service for calls in made]
    for goal in scenario.goals:
        if all(_can_be_checked(part, called) for part in parts_of(goal.predicate)):
            goals.append(goal)
        else:
            left_out.append(f"goal {goal.name!r}: it can be checked only in a simulation")
    script = []
    for step in scenario.script:
        if isinstance(step, EtcdStep):
            left_out.append(f"{step!r}: etcd is changed through its own interface")
        elif step.named_roles():
            left_out.append(f"{step!r}: steps can be aimed at pods only in a simulation")
        else:
            script.append(step)
    possible = attrs.evolve(
        scenario,
        faults=FaultPlan(tuple(faults)),
        goals=goals,
        script=script,
        calls=made,
        controllers=(),
        plugins=(),
        programs=(),
        clients=(),
        load=(),
        workload=(*scenario.workload, *scenario.setup),
        setup=(),
        topology=attrs.evolve(scenario.topology, controller_manager="", scheduler=""),
        images=scenario.images if containers else (),
    )
    left_out += _unsupported_parts(scenario)
    if containers:
        left_out += _unsupported_calls(scenario, possible)
    else:
        # The goals about calls are listed above.
        given = (("calls", Harmless), ("images", str))
        left_out += (
            note(f"{name}: they need --runtime containerd")
            for name, note in given
            if getattr(scenario, name)
        )
    return possible, left_out


def _unsupported_calls(scenario: Scenario, possible: Scenario) -> Iterator[str]:
    for calls in scenario.calls:
        if calls not in possible.calls:
            why = "live clients call only TCP ports at the cluster IP of a Service"
            yield Harmless(f"{calls!r}: {why}")
    if any(calls.keep_alive for calls in possible.calls):
        yield "keep_alive: live clients open a new connection for each call"
    if any(ADMIN_HOST in calls.hosts for calls in possible.calls):
        yield "calls through a load balancer: live clients call the cluster IP"
    strikes_nodes = not set(possible.plan.hosts()).isdisjoint(scenario.topology.node_names)
    if any(calls.hosts or strikes_nodes for calls in possible.calls):
        yield Harmless("the hosts of calls: all live calls come from n1, and share its faults")


def _unsupported_parts(scenario: Scenario) -> Iterator[str]:
    for name in ("controllers", "plugins", "programs", "clients", "load"):
        if getattr(scenario, name):
            yield f"{name}: they run on simulated hosts"
    for name, line in scenario.topology.replaced.items():
        yield f"{line!r} as {name}: it runs on simulated hosts; the built-in one runs"
    plain = Topology.of(nodes=scenario.topology.nodes)
    for name in _FIXED:
        if getattr(scenario.topology, name) != getattr(plain, name):
            text = f"{name} of the topology: a live cluster has its own setting"
            yield text if name in _OF_PLACEMENT else Harmless(text)
