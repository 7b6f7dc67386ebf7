"""The addresses of actors, nodes and pods.

=========  ==================================  ==================================
what       IPv4                                IPv6
=========  ==================================  ==================================
nodes      172.16.0.0/16                       fd00:172:16::/64
masters    172.31.0.0/16                       fd00:172:31::/64
pods       10.0.0.0/8, a /24 for each node     fd00:10::/48, a /64 for each node
Services   10.96.0.0/12, as with kubeadm       fd00:10:96::/112
=========  ==================================  ==================================

Pods leave out what is the Services'.
"""

from collections.abc import Callable, Mapping
from ipaddress import ip_network
from typing import Final

from kactors.api.service_addresses import IPV4, IPV6, SERVICE_CIDR
from kactors.cluster.errors import InvalidTopology
from kactors.cluster.topology import Topology
from kactors.transport.envelope import Address
lazy from kactors.node.proxy.dataplane import StaticUnderlay

ETCD: Final = "etcd"
APISERVER: Final = "kube-apiserver"
SCHEDULER: Final = "kube-scheduler"
CONTROLLER_MANAGER: Final = "kube-controller-manager"
KUBELET: Final = "kubelet"
#: The host of administrators' clients, outside of the cluster.
ADMIN_HOST: Final = "admin"

#: The tenth of the Services' addresses, as with kubeadm.
DNS_IP: Final = "10.96.0.10"
_DNS_PLACE: Final = 10


#: The range from which a cloud controller manager allocates pod CIDRs; below the Services'.
PODS_CIDR: Final = "10.0.0.0/10"
_PODS: Final = {IPV4: PODS_CIDR, IPV6: "fd00:10::/48"}
_SERVICES: Final = {IPV4: SERVICE_CIDR, IPV6: "fd00:10:96::/112"}
_SERVICES_FIRST: Final = 96
_SERVICES_RANGES: Final = 16


def etcd_members(topology: Topology) -> tuple[Address, ...]:
    """Return the addresses of all members of etcd."""
    return tuple(Address(name, ETCD) for name in topology.master_names)


def apiservers(topology: Topology) -> tuple[Address, ...]:
    """Return the addresses of all replicas of the apiserver."""
    return tuple(Address(name, APISERVER) for name in topology.master_names)


def master_ip(number: int) -> str:
    """Return the IPv4 address of a master, whose number counts from 1."""
    return f"172.31.0.{number}"


def node_ip(number: int) -> str:
    """Return the IPv4 address of a node, whose number counts from 1."""
    return f"172.{16 + (number >> 16)}.{number >> 8 & 255}.{number & 255}"


def pod_cidr(number: int) -> str:
    """Return the range of a node's pods' IPv4 addresses; the node's number counts from 1."""
    second = number >> 8
    if second >= _SERVICES_FIRST:
        second += _SERVICES_RANGES
    return f"10.{second}.{number & 255}.0/24"


_Numbered = Mapping[str, Callable[[int], str]]
_MASTER: Final[_Numbered] = {IPV4: master_ip, IPV6: "fd00:172:31::{:x}".format}
_NODE: Final[_Numbered] = {IPV4: node_ip, IPV6: "fd00:172:16::{:x}".format}
_NODE_PODS: Final[_Numbered] = {IPV4: pod_cidr, IPV6: "fd00:10:0:{:x}::/64".format}


def master_ips(topology: Topology, number: int) -> tuple[str, ...]:
    """Return the addresses of a master, one for each IP family, the primary one first."""
    return tuple([_MASTER[family](number) for family in topology.ip_families])


def node_ips(topology: Topology, number: int) -> tuple[str, ...]:
    """Return the addresses of a node, one for each IP family, the primary one first."""
    return tuple([_NODE[family](number) for family in topology.ip_families])


def pod_cidrs(topology: Topology, number: int) -> tuple[str, ...]:
    """Return the pod CIDRs of a node, one for each IP family."""
    return tuple([_NODE_PODS[family](number) for family in topology.ip_families])


def pods_cidr(topology: Topology) -> str:
    """Return the ranges of all pods, separated by a comma if there are two IP families."""
    return ",".join([_PODS[family] for family in topology.ip_families])


def service_cidr(topology: Topology) -> str:
    """Return the ranges of Services, which the knob ``apiserver.service_cidr`` can change."""
    chosen: str | None = topology.knobs_of("apiserver").get("service_cidr")
    return chosen or ",".join([_SERVICES[family] for family in topology.ip_families])


def dns_ip(topology: Topology) -> str:
    """Return the address of the DNS Service: the tenth in the primary Service range.

    Source: kubernetes cmd/kubeadm/app/constants/constants.go (GetDNSIP).

    Raises:
        InvalidTopology: the range has no tenth address.
    """
    cidr = service_cidr(topology).partition(",")[0]
    try:
        return str(ip_network(cidr)[_DNS_PLACE])
    except (IndexError, ValueError) as problem:
        raise InvalidTopology(
            f"apiserver.service_cidr is {cidr!r}, which has no tenth address for DNS: give a "
            f"larger network, such as {SERVICE_CIDR}, or dns_replicas=0"
        ) from problem


def wires(topology: Topology) -> StaticUnderlay:
    """Return the routes between nodes, by node address and pod CIDR."""
    underlay = StaticUnderlay()
    for number, name in enumerate(topology.node_names, 1):
        connect(underlay, number, name, topology)
    return underlay


def connect(
    underlay: StaticUnderlay, number: int, name: str, topology: Topology | None = None
) -> None:
    """Add the routes to a node.

    Args:
        underlay: the routes between nodes.
        topology: the topology, which defines the IP families; by default only IPv4.
    """
    topology = topology or Topology()
    for ip in node_ips(topology, number):
        underlay.add_node(ip, name)
    for cidr in pod_cidrs(topology, number):
        underlay.add_range(cidr, name)
