"""Leaves out the work of a simulated cluster that cannot affect the release.

The shortcuts are applied only when a scenario is run. So the scenarios that users export, and to
which they may add other clients and faults, describe the whole cluster.
"""

from collections.abc import Collection, Iterable
from typing import Final

import attrs

from kactors.api.objects import Object
from kactors.cluster.dns import node_local_dns_manifests
from kactors.cluster.topology import EXACT
from kactors.resilience.inputs.release import Release
from kactors.scenario.manifest_files import leaves_of
from kactors.scenario.runner.run_environment import RunEnvironment
from kactors.scenario.scenario import Scenario
from kactors.scenario.script.hooks import phases_of

#: The only master has no rival, and is lost for longer than a watch needs to notice it.
_QUIET_KNOBS: Final = {
    "election.renews": False,
    "client.ping": 30.0,
    "apiserver.watch.bookmark_seconds": 600.0,
}
#: The resources in a rule of admission that include Leases.
_LEASES: Final = frozenset({"leases", "leases/*", "*", "*/*"})


def allows_shortcuts(scenario: Scenario) -> bool:
    """Return whether work may be left out; a real program may read anything, and fail any call."""
    return not scenario.images and scenario.topology.detail != EXACT


def with_shortcuts(scenario: Scenario, releases: Collection[Release]) -> Scenario:
    """Return the scenario of an installation without the work that nobody would notice.

    Args:
        releases: all that will be installed in its cluster.
    """
    if not allows_shortcuts(scenario):
        return scenario
    if not any(map(_needs_dns, releases)):
        # The Service stays, since it occupies a name and an address.
        servers = [obj for obj in node_local_dns_manifests() if obj["kind"] == "DaemonSet"]
        workload = [obj for obj in scenario.workload if obj not in servers]
        scenario = attrs.evolve(scenario, workload=workload)
    if any(_may_refuse_leases(release.objects) for release in releases):
        return scenario
    knobs = dict(scenario.topology.knobs) | _QUIET_KNOBS
    # The size of the user's masters is unknown, and no finding is about their load.
    topology = attrs.evolve(scenario.topology, knobs=knobs, lean=True, master_machine=None)
    return attrs.evolve(scenario, topology=topology)


def spare_nodes(environment: RunEnvironment, struck: Collection[str]) -> None:
    """Let the nodes that an event does not strike send no heartbeats, if the cluster is lean."""
    blueprint = environment.cluster.blueprint
    if blueprint.topology.lean:
        blueprint.spared_nodes.update({*blueprint.topology.node_names}.difference(struck))


def _needs_dns(release: Release) -> bool:
    """Return whether a client looks up a Service, or a pod is placed by the servers of DNS.

    Clients call an address if there is one when the event begins, which a hook may lack.
    """
    is_looked_up = any(port.is_headless or phases_of(port.service) for port in release.ports)
    affinities = [owner.spec.get("affinity") for owner in (*release.workloads, *release.jobs)]
    return is_looked_up or "kube-dns" in str(affinities)


def _may_refuse_leases(objects: Iterable[Object]) -> bool:
    """Return whether a webhook or a policy sees renewals, and so could stop leaders and nodes."""
    return any(
        _LEASES.intersection(rule.get("resources") or ())
        for obj in objects
        if obj["apiVersion"].startswith("admissionregistration.k8s.io/")
        for _, rule in leaves_of(obj)
        if isinstance(rule, dict) and "operations" in rule
    )
