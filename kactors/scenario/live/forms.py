"""The parts of a scenario that are possible on a live cluster."""

from collections.abc import Collection, Iterator
from typing import Any

import attrs

from kactors.cluster.live.machines.link_faults import has_live_form
from kactors.cluster.simulated import ADMIN_HOST
from kactors.cluster.topology import Machine
from kactors.faults import disk, host, network
from kactors.faults.fault import Fault
from kactors.faults.network_fault import NetworkFault
from kactors.faults.plan import FaultPlan
from kactors.faults.when import When
from kactors.scenario.assertions.absence import NoTwoLead
from kactors.scenario.assertions.client_predicates import FasterThan, Served
from kactors.scenario.assertions.container_predicates import Logged
from kactors.scenario.assertions.load_predicates import LoadServed, NoOutOfMemory
from kactors.scenario.assertions.predicates import parts_of
from kactors.scenario.scenario import Scenario
from kactors.scenario.script.etcd_steps import EtcdStep
from kactors.scenario.zones import initial_plan

#: The predicates that read the state of simulated components.
_SIMULATED_ONLY = {kind.__name__ for kind in (NoTwoLead, NoOutOfMemory, LoadServed, Logged)}


def _why_no_fault(fault: Fault, shared: Collection[str]) -> str:
    """Return why a fault is impossible on a live cluster; empty if it is possible.

    Args:
        shared: the hosts that share a process.
    """
    if isinstance(fault.start, When) or isinstance(fault.end, When):
        return "triggers exist only in a simulation"
    if isinstance(fault, disk.LoseDisk) and fault.host in shared:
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


def live_scenario(scenario: Scenario, *, containers: bool) -> tuple[Scenario, list[str]]:
    """Return the possible part of a scenario, and messages about the rest.

    Args:
        scenario: the scenario, with the faults drawn by its storm.
        containers: whether containers are real, so that Services can be called.
    """
    left_out = []
    faults = []
    for fault in initial_plan(scenario):
        why = _why_no_fault(fault, () if containers else scenario.topology.node_names)
        if not why:
            faults.append(fault)
            why = _what_is_missing(fault, containers=containers)
        if why:
            left_out.append(f"{fault!r}: {why}")
    goals = []
    for goal in scenario.goals:
        parts = [type(part).__name__ for part in parts_of(goal.predicate)]
        called = {calls.service for calls in scenario.calls} if containers else set()
        needs_calls = any(
            isinstance(part, Served | FasterThan) and part.service not in called
            for part in parts_of(goal.predicate)
        )
        if _SIMULATED_ONLY.intersection(parts) or needs_calls:
            left_out.append(f"goal {goal.name!r}: it can be checked only in a simulation")
        else:
            goals.append(goal)
    script = [step for step in scenario.script if not isinstance(step, EtcdStep)]
    left_out += [f"{step!r}: etcd is changed through its own interface" for step in scenario.script
                 if isinstance(step, EtcdStep)]  # fmt: skip
    left_out += list(_unsupported_parts(scenario))
    changes: dict[str, Any] = {
        "faults": FaultPlan(tuple(faults)), "goals": tuple(goals), "script": tuple(script),
        "controllers": (), "plugins": (), "programs": (), "clients": (), "load": (),
        "workload": (*scenario.workload, *scenario.setup), "setup": (),
        "topology": attrs.evolve(scenario.topology, controller_manager="", scheduler=""),
    }  # fmt: skip
    if not containers:
        changes |= {"calls": (), "images": ()}
        left_out += ["images: they need --runtime containerd"] if scenario.images else []
    return attrs.evolve(scenario, **changes), left_out


def _unsupported_parts(scenario: Scenario) -> Iterator[str]:
    for name in ("controllers", "plugins", "programs", "clients", "load"):
        if getattr(scenario, name):
            yield f"{name}: they run on simulated hosts"
    if any(calls.keep_alive for calls in scenario.calls):
        yield "keep_alive: live clients open a new connection for each call"
    if any(ADMIN_HOST in calls.hosts for calls in scenario.calls):
        yield "calls through a load balancer: live clients call the cluster IP"
    for name, line in scenario.topology.replaced.items():
        yield f"{line!r} as {name}: it runs on simulated hosts; the built-in one runs"
    if scenario.topology.master_machine != Machine() or scenario.topology.stands_for:
        yield "master_machine and stands_for: live masters use the real processor and memory"
    if scenario.topology.cloud is not None:
        yield "the cloud: it is simulated"
