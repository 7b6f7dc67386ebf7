"""The additional components of masters and nodes with real containers."""

import os
import ssl
from collections.abc import Callable

import attrs

from kactors.api.service_addresses import IPV6, family_of
from kactors.apiserver.authentication.user import admin_user, service_account_user
from kactors.cluster.addresses import dns_ip, pod_cidrs, service_cidr
from kactors.cluster.dns import COREDNS_NAME
from kactors.cluster.http_front import HTTP_FRONT, http_front
from kactors.cluster.live.containers.services import SERVICE_FORWARDER
from kactors.cluster.live.cri.client import CriClient
from kactors.cluster.live.cri.configurations import NodeSettings
from kactors.cluster.live.cri.node_filesystem import NodeFilesystem
from kactors.cluster.live.cri.runtime import CriRuntime
from kactors.cluster.live.data_directory import DataDirectory
from kactors.cluster.live.machines.containerd import PAUSE, SOCKET, TIDYING, Tidying
from kactors.cluster.live.machines.plan import addresses_of, number_of
from kactors.cluster.live.network.dns import NODE_DNS, NodeDns
from kactors.cluster.live.network.policies import POLICY_RULES, PolicyRules
from kactors.cluster.live.network.proxy import (
    HEALTH_CHECKS,
    SERVICE_RULES,
    ContainerForwarder,
    ServiceHealthChecks,
    ServiceRules,
)
from kactors.cluster.live.network.service_rules import NodeView, write_ranges
from kactors.cluster.plan import ActorPlan, Blueprint, HostPlan
from kactors.node.machine import MakeRuntime
from kactors.node.proxy.dataplane import NETWORK_ACTOR
from kactors.node.proxy.table import ServiceTable
from kactors.node.proxy.variables import variables_for
from kactors.node.runtime.simulated import SimulatedRuntime
from kactors.runtime import Host
from kactors.runtime.live import LiveHost

_PORT_FOR_PODS = 6443


def containers(data: DataDirectory, machine: int) -> Callable[[str], MakeRuntime]:
    """Return a factory for the runtime of a node with real containers.

    Args:
        machine: the first process of the node's machine.
    """
    settings, guest = data.settings(), data.settings().cri_socket
    memory = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES")

    def runtime_of(node: str) -> MakeRuntime:
        label = node
        if guest:
            base, claimed, archives = (
                str(folder.resolve()) for folder in (data.node(node), data.volumes, data.images)
            )
            filesystem = NodeFilesystem(machine, base, claimed, archives, cgroup="")
            label = f"{node}{data.groups}".replace("/", ".")
        else:
            filesystem = NodeFilesystem(
                machine, "/run/node", "/run/volumes", "/run/images", f"{data.groups}/{node}"
            )

        def set_ranges(cidr: str) -> None:
            if not guest:  # which has plugins with ranges of their own
                write_ranges(filesystem.seen("/run/node/cni"), cidr)

        def make_runtime(host: Host, node_ip: str, services: ServiceTable) -> SimulatedRuntime:
            assert isinstance(host, LiveHost), "real containers are for clusters in real time"
            return CriRuntime(
                host,
                node_ip,
                client=CriClient(host, guest or str(filesystem.seen(SOCKET))),
                filesystem=filesystem,
                settings=NodeSettings(label, (dns_ip(settings.topology),), memory),
                services=services,
                variables=variables_for,
                set_ranges=set_ranges,
                pinned=() if guest else (PAUSE,),
            )

        return make_runtime

    return runtime_of


def with_network(blueprint: Blueprint, plan: HostPlan, *, guest: bool = False) -> HostPlan:
    """Return the plan of a node with a real network instead of the simulated one.

    Args:
        guest: whether the node uses an existing runtime; see `guest`.
    """
    machine, topology = plan.machine, blueprint.topology
    assert machine is not None, f"{plan.name} is no node"
    address = dns_ip(topology)
    view = NodeView(
        pods=tuple(pod_cidrs(topology, number_of(plan.name))),
        services=tuple(service_cidr(topology).split(",")),
        own=(address,),
        masquerade=guest,
    )
    client = blueprint.client_of(service_account_user("kube-system", COREDNS_NAME))
    actors = [actor for actor in plan.actors if actor.name != NETWORK_ACTOR]
    actors.append(ActorPlan(SERVICE_RULES, lambda: ServiceRules(machine, view)))
    actors.append(ActorPlan(HEALTH_CHECKS, lambda: ServiceHealthChecks(machine)))
    actors.append(ActorPlan(NODE_DNS, lambda: NodeDns(client, address)))
    reader = blueprint.client_of(admin_user("system:network-policies"))
    actors.append(ActorPlan(POLICY_RULES, lambda: PolicyRules(plan.name, machine, reader)))
    if number_of(plan.name) == 1:
        actors.append(ActorPlan(SERVICE_FORWARDER, lambda: ContainerForwarder(machine)))
    if guest:  # the first to begin is the last to end
        actors.insert(0, ActorPlan(TIDYING, lambda: Tidying(machine)))
    return attrs.evolve(plan, actors=tuple(actors))


def front_for_pods(
    blueprint: Blueprint, master: str, tls: ssl.SSLContext, log: Callable[[str], None]
) -> ActorPlan:
    """Return the HTTP front end of a master's apiserver in the cluster's own network."""
    ip = addresses_of(blueprint.topology, master)[0]
    endpoint = f"[{ip}]:{_PORT_FOR_PODS}" if family_of(ip) == IPV6 else f"{ip}:{_PORT_FOR_PODS}"
    plan = http_front(blueprint, master, endpoint, tls, log)
    return attrs.evolve(plan, name=f"{HTTP_FRONT}-for-pods")
